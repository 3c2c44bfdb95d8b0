//! Lists the saved conversations on this computer, and selects those of one repository.
//! Spec: §11 "Answers"

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use memchr::memmem::Finder;
use messaging_harness::provider::{HOME, Variables};
use messaging_harness::setup::SettingsBackup;
use messaging_runtime::files;
use messaging_share::ShareHarness;
use messaging_worktree::repository::Repository;
use serde::Deserialize;
use serde_json::Value;

use crate::records::RecordLines;

const MAX_DEPTH: usize = 6;
/// How far into a transcript its folder is looked for.
const HEADER_BYTES: u64 = 32 << 20;
const FOLDER_MEMBER: &str = "\"cwd\":";

/// The folder with one account's settings and conversations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SettingsFolder {
    /// Whose it is.
    pub harness: ShareHarness,
    /// Where it is.
    pub path: PathBuf,
}

/// One conversation. Its id and its folder come from its transcript, and are untrusted.
#[derive(Clone, Debug)]
pub struct SavedConversation {
    /// Where it is stored.
    pub settings: SettingsFolder,
    /// The harness's id for it.
    pub id: String,
    /// Where it worked.
    pub folder: PathBuf,
    /// Whether that folder is gone, so that only matching lines can tie it to a repository.
    pub(crate) is_unplaced: bool,
    pub(crate) files: Vec<TranscriptFile>,
}

#[derive(Clone, Debug)]
pub(crate) struct TranscriptFile {
    pub(crate) path: PathBuf,
    pub(crate) is_subagent: bool,
}

/// The transcripts on this computer.
#[derive(Debug, Default)]
pub struct TranscriptCatalog {
    by_folder: BTreeMap<String, Vec<(SettingsFolder, PathBuf)>>,
    pub(crate) unreadable: BTreeSet<PathBuf>,
}

impl SettingsFolder {
    /// Lists the folders that the variables name, the default ones, and those that `setup` has changed.
    #[must_use]
    pub fn all(variables: &Variables, home: &Path) -> Vec<Self> {
        let changed_files = SettingsBackup::changed_paths(home);
        let mut folders = Vec::<Self>::new();
        for (harness, file_name) in
            [(ShareHarness::ClaudeCode, ".claude.json"), (ShareHarness::Codex, "config.toml")]
        {
            let (variable, usual) = folder_names(harness);
            let user = variables.get(HOME).map(Path::new);
            // A project's settings are in a folder with the usual name, where an agent can write.
            let set_up = changed_files
                .iter()
                .filter(|file| file.ends_with(file_name))
                .filter_map(|file| file.parent());
            let set_up = set_up
                .filter(|folder| !folder.ends_with(".codex") && Some(*folder) != user)
                .map(Path::to_owned);

            for path in variables
                .get(variable)
                .map(PathBuf::from)
                .into_iter()
                .chain(user.map(|user| user.join(usual)))
                .chain(set_up)
            {
                if path.is_absolute()
                    && folders.iter().all(|known| {
                        known.harness != harness
                            || files::destination(&known.path) != files::destination(&path)
                    })
                {
                    folders.push(Self { harness, path });
                }
            }
        }
        folders
    }

    /// Returns the variable that selects this folder, and its value. It must be unset for the default folder.
    #[must_use]
    pub fn selecting_variable(&self, variables: &Variables) -> (&'static str, Option<String>) {
        let (variable, usual) = folder_names(self.harness);
        let is_default =
            variables.get(HOME).is_some_and(|user| Path::new(user).join(usual) == self.path);
        let is_named = variables.get(variable).is_some_and(|path| Path::new(path) == self.path);
        (variable, (is_named || !is_default).then(|| self.path.to_string_lossy().into_owned()))
    }
}

const fn folder_names(harness: ShareHarness) -> (&'static str, &'static str) {
    match harness {
        ShareHarness::ClaudeCode => ("CLAUDE_CONFIG_DIR", ".claude"),
        ShareHarness::Codex => ("CODEX_HOME", ".codex"),
    }
}

impl TranscriptCatalog {
    /// Reads the start of each transcript.
    #[must_use]
    pub fn read(folders: &[SettingsFolder]) -> Self {
        let mut catalog = Self::default();
        for settings in folders {
            let names: &[&str] = match settings.harness {
                ShareHarness::ClaudeCode => &["projects"],
                ShareHarness::Codex => &["sessions", "archived_sessions"],
            };
            for name in names {
                catalog.add_folder(settings, &settings.path.join(name), 0);
            }
        }
        catalog
    }

    fn add_folder(&mut self, settings: &SettingsFolder, folder: &Path, depth: usize) {
        let entries = fs::read_dir(folder);
        if entries.as_ref().is_err_and(|error| error.kind() != io::ErrorKind::NotFound) {
            self.unreadable.insert(folder.to_owned());
        }

        for entry in entries.into_iter().flatten().flatten() {
            let path = entry.path();
            let kind = entry.file_type().ok();
            if kind.is_some_and(|kind| kind.is_dir()) && depth < MAX_DEPTH {
                self.add_folder(settings, &path, depth + 1);
            } else if path.extension().is_some_and(|extension| extension == "jsonl") {
                match kind.is_some_and(|kind| kind.is_file()).then(|| working_folder(&path)) {
                    Some(Ok(Some(folder))) => {
                        self.by_folder.entry(folder).or_default().push((settings.clone(), path))
                    }
                    Some(Ok(None)) => {}
                    Some(Err(_)) | None => _ = self.unreadable.insert(path),
                }
            } else if path.to_string_lossy().ends_with(".jsonl.zst") {
                self.unreadable.insert(path);
            }
        }
    }

    /// Lists the folders in which agents have worked.
    pub fn folders(&self) -> impl Iterator<Item = &Path> {
        self.by_folder.keys().map(Path::new)
    }

    /// Lists the conversations in the checkouts of a repository and in folders that are gone, newest first.
    pub(crate) fn conversations_in(&self, repository: &Repository) -> Vec<SavedConversation> {
        let mut checkouts = BTreeMap::new();
        let mut transcripts = Vec::new();
        for (folder, found) in &self.by_folder {
            let folder = Path::new(folder);
            let is_inside = Repository::root_of(folder).is_some_and(|root| {
                *checkouts.entry(root).or_insert_with(|| repository.shares_history_with(root))
            });
            if is_inside || files::is_gone(folder) {
                transcripts.extend(
                    found.iter().map(|(settings, path)| (settings, path, folder, !is_inside)),
                );
            }
        }
        transcripts.sort_by_cached_key(|(_, path, ..)| {
            Reverse(path.metadata().and_then(|file| file.modified()).ok())
        });

        let mut conversations = Vec::<SavedConversation>::new();
        let mut positions = BTreeMap::new();
        for (settings, path, folder, is_unplaced) in transcripts {
            let Some((id, is_subagent)) = conversation_id(settings.harness, path) else { continue };
            let position =
                *positions.entry((&settings.path, id.clone())).or_insert(conversations.len());
            if position == conversations.len() {
                conversations.push(SavedConversation {
                    settings: settings.clone(),
                    id,
                    folder: folder.to_owned(),
                    is_unplaced,
                    files: Vec::new(),
                });
            }

            let conversation = &mut conversations[position];
            conversation.files.push(TranscriptFile { path: path.clone(), is_subagent });
            if !is_subagent {
                folder.clone_into(&mut conversation.folder);
                conversation.is_unplaced = is_unplaced;
            }
        }
        conversations
    }
}

/// Returns `None` for a conversation that has no message yet.
fn working_folder(path: &Path) -> io::Result<Option<String>> {
    let find = |bytes: &[u8]| {
        let start = memchr::memmem::find(bytes, FOLDER_MEMBER.as_bytes())? + FOLDER_MEMBER.len();
        let folder =
            String::deserialize(&mut serde_json::Deserializer::from_slice(&bytes[start..])).ok()?;
        // Looking at a Windows network path would connect to its host.
        (Path::new(&folder).is_absolute() && !folder.replace('\\', "/").starts_with("//"))
            .then_some(folder)
    };

    // Most transcripts belong to other projects, and this is all that is read of them.
    let mut start = [0; 4096];
    let length = File::open(path)?.read(&mut start)?;
    if let Some(folder) = find(&start[..length]) {
        return Ok(Some(folder));
    }
    match read_header(path, find)? {
        None if length == start.len() || (length > 0 && start[0] != b'{') => {
            Err(io::ErrorKind::InvalidData.into())
        }
        folder => Ok(folder),
    }
}

/// Parses the first record that names a folder.
fn read_header<T>(path: &Path, parse: impl Fn(&[u8]) -> Option<T>) -> io::Result<Option<T>> {
    let mut lines = RecordLines::new(File::open(path)?.take(HEADER_BYTES), 1 << 13);
    Ok(lines.next_with(Some(&Finder::new(FOLDER_MEMBER)))?.and_then(parse))
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TranscriptHeader {
    payload: Option<Box<Self>>,
    #[serde(alias = "sessionId")]
    id: String,
    /// Codex's id of the conversation that the person began.
    session_id: Option<String>,
    source: Value,
}

/// Returns the id of a transcript's conversation, and whether a subagent of that wrote it.
fn conversation_id(harness: ShareHarness, path: &Path) -> Option<(String, bool)> {
    let name = path.file_stem()?.to_str()?;
    if harness == ShareHarness::ClaudeCode && !name.starts_with("agent-") {
        return Some((name.to_owned(), false));
    }

    let header: TranscriptHeader =
        read_header(path, |line| serde_json::from_slice(line).ok()).ok()??;
    let Some(thread) = header.payload else { return Some((header.id, true)) };
    let Some(subagent) = thread.source.get("subagent") else { return Some((thread.id, false)) };
    let parent = subagent["thread_spawn"]["parent_thread_id"].as_str().map(str::to_owned);
    Some((thread.session_id.filter(|root| *root != thread.id).or(parent)?, true))
}
