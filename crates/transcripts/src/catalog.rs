//! Lists the saved conversations on this computer.
//! Spec: §11 "Answers"

mod file;
mod settings_folder;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::time::Ms;
use messaging_harness::table::ShareHarness;
use messaging_harness::teams::TeamTable;
use messaging_runtime::files;
use messaging_runtime::home_file::HomeFileError;

pub(crate) use self::file::{TranscriptFile, is_network_path};
pub use self::settings_folder::SettingsFolder;

const MAX_DEPTH: usize = 6;
/// How many files and folders are listed. A link could lead to a whole disk.
const MAX_ENTRIES: usize = 500_000;

/// One conversation. Its id and its folder come from its transcript, and are untrusted.
#[derive(Clone, Debug)]
pub struct SavedConversation {
    /// Where it is stored.
    pub settings: SettingsFolder,
    /// The harness's id for it.
    pub id: String,
    /// Where it began.
    pub folder: PathBuf,
    /// Its own transcripts come first, and then its subagents'. Each kind starts with the oldest.
    pub(crate) files: Vec<TranscriptFile>,
}

/// The conversations on this computer.
#[derive(Debug, Default)]
pub struct TranscriptCatalog {
    pub(crate) conversations: Vec<SavedConversation>,
    pub(crate) unreadable: BTreeSet<PathBuf>,
}

/// Collects the transcripts of one settings folder.
struct FolderWalker<'a> {
    harness: ShareHarness,
    by_conversation: BTreeMap<String, Vec<TranscriptFile>>,
    /// The real paths of the folders that have been listed, so that a link adds none twice.
    visited: BTreeSet<PathBuf>,
    entry_count: usize,
    unreadable: &'a mut BTreeSet<PathBuf>,
}

impl TranscriptCatalog {
    /// Reads the start of each transcript.
    #[must_use]
    pub fn read(folders: &[SettingsFolder]) -> Self {
        let mut catalog = Self::default();
        for settings in folders {
            let mut walker = FolderWalker {
                harness: settings.harness,
                by_conversation: BTreeMap::new(),
                visited: BTreeSet::new(),
                entry_count: 0,
                unreadable: &mut catalog.unreadable,
            };
            let names: &[&str] = match settings.harness {
                ShareHarness::ClaudeCode => &["projects"],
                ShareHarness::Codex => &["sessions", "archived_sessions"],
            };
            for name in names {
                walker.add_folder(&settings.path.join(name), 0);
            }

            for (id, mut files) in walker.by_conversation {
                files.sort_by_key(|file| (file.is_subagent, file.started_at));
                let folder = files[0].folder.clone();
                catalog.conversations.push(SavedConversation {
                    settings: settings.clone(),
                    id,
                    folder,
                    files,
                });
            }
        }
        catalog
    }

    /// Like [`read`](Self::read), but without the conversations that began in a folder of another team than `home`'s.
    pub fn read_for_team(folders: &[SettingsFolder], home: &Path) -> Result<Self, HomeFileError> {
        let mut catalog = Self::read(folders);
        let foreign = TeamTable::foreign_folders(home, catalog.folders())?;
        catalog.conversations.retain(|saved| !foreign.contains(&saved.folder));
        Ok(catalog)
    }

    /// Removes the conversations that may not be searched, and returns them.
    pub fn remove_unless(
        &mut self,
        may_search: impl Fn(&SavedConversation) -> bool,
    ) -> Vec<SavedConversation> {
        self.conversations.extract_if(.., |saved| !may_search(saved)).collect()
    }

    /// Lists the folders in which agents have worked.
    pub fn folders(&self) -> impl Iterator<Item = &Path> {
        let folders = self.conversations.iter().map(|saved| saved.folder.as_path());
        folders.collect::<BTreeSet<_>>().into_iter()
    }

    /// Lists the conversations of one account. No other's text may join theirs.
    pub(crate) fn of_settings<'a>(
        &'a self,
        settings: &'a SettingsFolder,
    ) -> impl Iterator<Item = &'a SavedConversation> {
        self.conversations.iter().filter(move |saved| saved.settings == *settings)
    }
}

impl SavedConversation {
    /// Lists the providers that its transcripts name. Only Codex records them.
    pub fn providers(&self) -> impl Iterator<Item = &str> {
        self.files
            .iter()
            .filter(|file| !file.is_subagent)
            .filter_map(|file| file.provider.as_deref())
    }

    pub(crate) fn started_at(&self) -> Ms {
        self.files.iter().map(|file| file.started_at).min().unwrap_or(Ms(0))
    }

    /// Returns a time after its last record.
    pub(crate) fn ended_at(&self) -> Ms {
        self.files.iter().map(TranscriptFile::ended_at).max().unwrap_or(Ms(0))
    }

    pub(crate) fn last_used_at(&self) -> Ms {
        self.own_files().map(TranscriptFile::last_used_at).max().unwrap_or(Ms(0))
    }

    pub(crate) fn own_files(&self) -> impl DoubleEndedIterator<Item = &TranscriptFile> {
        self.files.iter().filter(|file| !file.is_subagent)
    }
}

impl FolderWalker<'_> {
    fn add_folder(&mut self, folder: &Path, depth: usize) {
        if !self.visited.insert(files::destination(folder)) {
            return;
        }
        let entries = fs::read_dir(folder);
        if entries.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::NotFound) {
            self.unreadable.insert(folder.to_owned());
        }

        for entry in entries.into_iter().flatten().flatten() {
            self.entry_count += 1;
            if self.entry_count > MAX_ENTRIES {
                self.unreadable.insert(folder.to_owned());
                return;
            }

            let path = entry.path();
            let kind = match entry.file_type() {
                Ok(kind) if kind.is_symlink() => path.metadata().map(|target| target.file_type()),
                kind => kind,
            };
            match kind {
                Ok(kind) if kind.is_dir() && depth < MAX_DEPTH => self.add_folder(&path, depth + 1),
                Ok(_) if !file::is_transcript(&path) => {}
                Ok(kind) if kind.is_file() => self.add_file(path),
                // Opening a pipe or a device could wait for ever. A broken link may have been a folder of transcripts.
                Ok(_) | Err(_) => _ = self.unreadable.insert(path),
            }
        }
    }

    fn add_file(&mut self, path: PathBuf) {
        match TranscriptFile::read(self.harness, &path) {
            Ok(Some(file)) => {
                self.by_conversation.entry(file.conversation.clone()).or_default().push(file);
            }
            Ok(None) => {}
            Err(_) => _ = self.unreadable.insert(path),
        }
    }
}
