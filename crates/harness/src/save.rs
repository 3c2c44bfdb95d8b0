//! Saves the parts of a message as files: all of them or none, and never over an existing file.
//! Spec: §11, §6.10
//!
//! Each file is written under a hidden name, and renamed once all files are complete and verified.
//! An interrupted download keeps its hidden file, and the next attempt resumes it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_client::files::{self, Error, Observer};
use messaging_core::code::Code;
use messaging_core::file::{Hex, Layout, SEGMENT_BYTES, StoredFile, size_text};
use messaging_core::ids::Ulid;
use messaging_core::peer_text::{one_line, terminal_safe};
use messaging_core::{b64, output, random};
use messaging_ipc::shapes::{A2aObject, Content, Part};
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::files::{IoResultExt as _, PathError};
use messaging_runtime::{access, files as disk};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// The maximum length of a file name in bytes, which leaves room for [`DEFUSED`].
const NAME_BYTES: usize = 249;
const RAW: &str = "read it with --raw instead.";

/// An open folder. Names are resolved relative to its handle, so a symlink that is swapped in later
/// has no effect.
#[derive(Debug)]
pub struct SaveFolder {
    handle: disk::FolderHandle,
    /// The path for error messages.
    path: PathBuf,
}

/// A file to be saved.
#[derive(Debug)]
pub struct FileToSave {
    /// The sanitized file name.
    pub name: String,
    /// Whether the part is a file, and not a text, a link or data.
    pub is_file: bool,
    body: FileToSaveContent,
}

/// The extensions that no tool automatically runs or loads as instructions. Any other name gets
/// [`DEFUSED`].
const INERT: [&str; 16] = [
    "bin", "csv", "diff", "gif", "gz", "jpeg", "jpg", "log", "patch", "pdf", "png", "tar", "tgz",
    "txt", "webp", "zip",
];
/// The suffix that keeps tools from finding a file by its name, such as `conftest.py` or
/// `AGENTS.md`.
const DEFUSED: &str = ".saved";

/// Renames entries so that no tool loads them automatically because of their name. This is needed
/// because an agent saves files that its person has not seen.
pub fn rename_autoloaded_files(entries: &mut [FileToSave]) {
    let has_inert_extension = |name: &str| {
        name.rsplit_once('.').is_some_and(|(_, end)| INERT.contains(&&*end.to_lowercase()))
    };
    for entry in entries.iter_mut().filter(|entry| !has_inert_extension(&entry.name)) {
        entry.name += DEFUSED;
    }
}

#[derive(Debug)]
enum FileToSaveContent {
    Inline(Vec<u8>),
    Stored(StoredFile),
}

/// Names each part by its `filename`, with `part-N-` before a duplicate. A part without a safe name
/// becomes `part-N` with an extension for its kind.
///
/// Errors: `invalid_request` for an inline part that is not base64.
pub fn plan_files(message: &A2aObject) -> Result<Vec<FileToSave>, Error> {
    let mut entries = Vec::new();
    let mut used_names = BTreeSet::new();
    for ((content, part), number) in message.parts().zip(1..) {
        let (ending, body) = match (content, StoredFile::of_part(part)) {
            (_, Some(file)) => ("bin", FileToSaveContent::Stored(file)),
            (Content::Text(text), _) => ("txt", FileToSaveContent::Inline(text.into())),
            (Content::Raw(raw), _) => (
                "bin",
                FileToSaveContent::Inline(
                    b64::decode_standard(raw)
                        .map_err(|_| invalid_request_error("a part is not base64", RAW))?,
                ),
            ),
            (Content::Url(url), _) => ("url", FileToSaveContent::Inline(url.into())),
            (Content::Data(data), _) => {
                ("json", FileToSaveContent::Inline(data.to_string().into()))
            }
        };
        let sender_file_name = part
            .get("filename")
            .and_then(Value::as_str)
            .filter(|name| is_safe_file_name(name))
            .map(disk::plain_name);
        let numbered_names = (number..).map(|number| match &sender_file_name {
            Some(name) => format!("part-{number}-{}", output::tail(name, 200)),
            None => format!("part-{number}.{ending}"),
        });
        let name = sender_file_name
            .clone()
            .into_iter()
            .chain(numbered_names)
            .find(|name| used_names.insert(name.to_lowercase()))
            .unwrap_or_default();
        entries.push(FileToSave { name, is_file: ending == "bin", body });
    }
    Ok(entries)
}

/// The folder of saved files, below the working folder. Most build and test tools skip a dot-folder.
pub const SAVED: &str = ".messaging-files";

/// Lists the paths at which [`save_attachments`] saves the parts of a message, relative to its `root`.
///
/// Errors: as [`plan_files`].
pub fn attachment_paths(id: &Ulid, message: &A2aObject) -> Result<Vec<String>, Error> {
    Ok(attachment_entries(message)?
        .iter()
        .map(|entry| format!("{SAVED}/{id}/{}", entry.name))
        .collect())
}

/// Saves every part but the texts for an agent that works in `root`, where git ignores them. Files
/// that an earlier call saved are kept.
///
/// Errors: as [`plan_files`] and [`SaveFolder::save`].
pub fn save_attachments(
    root: &Path,
    id: &Ulid,
    message: &A2aObject,
    place: &Place,
) -> Result<(), Error> {
    let mut entries = attachment_entries(message)?;
    if entries.is_empty() {
        return Ok(());
    }
    let folder = SaveFolder::for_agent(root, id)?;
    entries.retain(|entry| !folder.handle.has(&entry.name));
    folder.save(&entries, place, &mut |_| {})
}

fn attachment_entries(message: &A2aObject) -> Result<Vec<FileToSave>, Error> {
    let parts = plan_files(message)?.into_iter().zip(message.parts());
    let non_text_parts = parts.filter(|(_, (content, _))| !matches!(content, Content::Text(_)));
    let mut entries: Vec<_> = non_text_parts.map(|(entry, _)| entry).collect();
    rename_autoloaded_files(&mut entries);
    Ok(entries)
}

/// Whether a sender's file name is safe to use: a single printable name that file systems accept,
/// with no leading dot, and no leading dash that a command could read as an option.
fn is_safe_file_name(name: &str) -> bool {
    Part::is_file_name(name)
        && name.len() <= NAME_BYTES
        && !name.starts_with(['.', '-', '~'])
        && terminal_safe(name) == name
}

impl SaveFolder {
    /// Opens a folder that the caller chose, and creates it if it is missing.
    pub fn open(path: &Path) -> Result<Self, Error> {
        Self::new(disk::FolderHandle::open(path), path.to_owned())
    }

    /// Like [`Self::open`], but git ignores a folder that this creates.
    pub fn open_for_person(path: &Path) -> Result<Self, Error> {
        let is_new = disk::is_gone(path);
        let folder = Self::open(path)?;
        if is_new {
            folder.hide_from_git()?;
        }
        Ok(folder)
    }

    /// Opens the folder for the files of a message to an agent that works in `root`. Git ignores it.
    pub fn for_agent(root: &Path, id: &Ulid) -> Result<Self, Error> {
        let saved = Self::open(root)?.open_subfolder(SAVED)?;
        saved.hide_from_git()?;
        saved.open_subfolder(id.as_str())
    }

    /// Makes git ignore all of it, unless it has a `.gitignore` already.
    pub fn hide_from_git(&self) -> Result<(), Error> {
        let (name, content) = disk::GIT_IGNORE;
        if self.handle.has(name) {
            return Ok(());
        }
        self.write_new(name, content)
    }

    /// Writes a file of our own. Errors: the name is taken, or the disk fails.
    pub fn write_new(&self, name: &str, content: &[u8]) -> Result<(), Error> {
        let written = self.handle.file(name).and_then(|mut file| file.write_all(content));
        written.map_err(|error| self.write_error(error))
    }

    /// Opens or creates a folder in this one. A symbolic link is refused.
    pub fn open_subfolder(&self, name: &str) -> Result<Self, Error> {
        Self::new(self.handle.child(&disk::plain_name(name)), self.path.join(name))
    }

    fn new(opened: io::Result<disk::FolderHandle>, path: PathBuf) -> Result<Self, Error> {
        match opened.with_path("open or create", &path) {
            Ok(handle) => Ok(Self { handle, path }),
            Err(error) => Err(invalid_request_error(error.to_string(), error.remedy())),
        }
    }

    /// Describes a failed write. It names only the folder, because the sender chose the file's name.
    fn write_error(&self, cause: io::Error) -> Error {
        let error = PathError::new("write a file in", &self.path, cause);
        Error::new(Code::Internal, error.to_string(), error.remedy())
    }

    /// Saves the entries with mode 0600, and fetches the stored files among them from the daemon at `place`.
    ///
    /// Errors: `invalid_request` for a name that is taken; `internal` for a disk that fails; those of [`files::fetch`].
    pub fn save(
        &self,
        entries: &[FileToSave],
        place: &Place,
        observer: Observer<'_>,
    ) -> Result<(), Error> {
        if let Some(entry) = entries.iter().find(|entry| self.handle.has(&entry.name)) {
            return Err(already_exists_error(&entry.name));
        }

        let unwritable_error = |error| self.write_error(error);
        // The hidden name of each file, and the open handle that holds its lock.
        let mut staged_files = Vec::new();
        let mut stage_file = |(entry, number): (&FileToSave, u32)| {
            let id = match &entry.body {
                FileToSaveContent::Stored(file) => file.id,
                FileToSaveContent::Inline(_) => Hex(random::bytes(&mut SystemRandom)),
            };
            let name = format!(".{id}.{number}.part");
            let file = self.lock_partial_file(&name)?;
            let write_result = match &entry.body {
                FileToSaveContent::Stored(stored) => download(self, &file, stored, place, observer)
                    .map_err(|error| error.about(&entry.name)),
                FileToSaveContent::Inline(bytes) => {
                    (&file).write_all(bytes).map_err(unwritable_error)
                }
            };
            let sync_result = write_result.and_then(|()| file.sync_all().map_err(unwritable_error));
            staged_files.push((name, file));
            sync_result
        };

        let save_result = entries
            .iter()
            .zip(1..)
            .try_for_each(&mut stage_file)
            .and_then(|()| self.rename_staged_files(entries, &staged_files));

        let may_resume = save_result.as_ref().is_err_and(|error| {
            matches!(error.code, Code::RelayUnavailable | Code::DaemonUnavailable)
        });
        for ((name, _), entry) in staged_files.iter().zip(entries) {
            if !(may_resume && matches!(entry.body, FileToSaveContent::Stored(_))) {
                let _ = self.handle.remove(name);
            }
        }
        save_result
    }

    /// Opens and locks a hidden file for resuming. Fails if another process has locked it, or if it
    /// is not a regular file with a single link.
    fn lock_partial_file(&self, name: &str) -> Result<File, Error> {
        let unwritable_error = |error| self.write_error(error);
        let file = self.handle.file(name).map_err(unwritable_error)?;
        if !file.metadata().map_err(unwritable_error)?.is_file()
            || disk::number_and_links(&file).map_err(unwritable_error)?.1 != 1
        {
            return Err(already_exists_error(name));
        }
        if matches!(file.try_lock(), Err(std::fs::TryLockError::WouldBlock)) {
            return Err(Error::new(
                Code::InvalidState,
                "this file is already being saved there",
                "wait until that has finished.",
            ));
        }
        // Some file systems have no modes.
        let _ = access::permissions(0o600).map(|mode| file.set_permissions(mode));
        Ok(file)
    }

    /// Renames all staged files to their final names, or none of them.
    fn rename_staged_files(
        &self,
        entries: &[FileToSave],
        staged: &[(String, File)],
    ) -> Result<(), Error> {
        for (done, (entry, (hidden, _))) in entries.iter().zip(staged).enumerate() {
            if let Err(why) = self.handle.rename_new(hidden, &entry.name) {
                for entry in entries.iter().take(done) {
                    let _ = self.handle.remove(&entry.name);
                }
                return Err(if why.kind() == io::ErrorKind::AlreadyExists {
                    already_exists_error(&entry.name)
                } else {
                    self.write_error(why)
                });
            }
        }
        self.handle.sync().map_err(|error| self.write_error(error))
    }
}

/// Downloads the rest of a hidden file, and checks its hash.
fn download(
    folder: &SaveFolder,
    mut file: &File,
    stored: &StoredFile,
    place: &Place,
    observer: Observer<'_>,
) -> Result<(), Error> {
    let unwritable_error = |error| folder.write_error(error);
    let layout = Layout(stored.size);
    let downloaded_bytes = file.metadata().map_err(unwritable_error)?.len().min(stored.size);
    let first_segment = u32::try_from(downloaded_bytes / SEGMENT_BYTES).unwrap_or(0);
    let mut hash = Sha256::new();
    let mut write_offset = layout.offset(first_segment);
    let mut read_buffer = vec![0; 1 << 16];

    file.set_len(write_offset).and_then(|()| file.rewind()).map_err(unwritable_error)?;
    if let Some(free) = folder.handle.free_bytes().filter(|free| *free < stored.size - write_offset)
    {
        let message =
            format!("it has {}, and the disk has {} free", size_text(stored.size), size_text(free));
        return Err(Error::new(
            Code::Internal,
            message,
            "free some disk space, or choose another folder.",
        ));
    }
    while let length @ 1.. = file.read(&mut read_buffer).map_err(unwritable_error)? {
        hash.update(&read_buffer[..length]);
    }

    let write = |bytes: &[u8]| {
        hash.update(bytes);
        file.write_all(bytes).map_err(unwritable_error)?;
        write_offset += bytes.len() as u64;
        if write_offset.is_multiple_of(SEGMENT_BYTES) {
            disk::start_writeback(
                file,
                write_offset.saturating_sub(SEGMENT_BYTES),
                layout.length(0),
            );
        }
        Ok(())
    };
    files::fetch(place, stored, first_segment, write, observer)?;

    if Hex(hash.finalize().into()) == stored.sha256 {
        Ok(())
    } else if first_segment > 0 {
        // A crash may have corrupted the part kept from an earlier attempt, so download the whole
        // file again.
        file.set_len(0)
            .map_err(unwritable_error)
            .and_then(|()| download(folder, file, stored, place, observer))
    } else {
        Err(Error::new(
            Code::BadSignature,
            "its hash is not the one in the message, so it was not saved",
            "ask the sender to send it again.",
        ))
    }
}

fn invalid_request_error(message: impl Into<String>, next: &str) -> Error {
    Error::new(Code::InvalidRequest, message, next)
}

fn already_exists_error(name: &str) -> Error {
    invalid_request_error(
        format!("{} already exists and will not be overwritten", one_line(name, 80)),
        "choose another folder, or move the file.",
    )
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;

    fn save(folder: &Path, message: &A2aObject) -> Result<Vec<String>, Error> {
        let entries = plan_files(message)?;
        SaveFolder::open(folder)?.save(&entries, &Place::home(folder), &mut |_| {})?;
        Ok(entries.into_iter().map(|entry| entry.name).collect())
    }

    fn message(parts: Value) -> A2aObject {
        A2aObject::new(json!({"parts": parts}).as_object().unwrap().clone())
    }

    #[test]
    fn parts_become_files_byte_for_byte() {
        let folder = tempfile::tempdir().unwrap();
        let into = folder.path().join("new");
        let bytes = b64::encode_standard(&[0, 255, 10, 13]);
        let saved = save(
            &into,
            &message(json!([
                {"text": "a\r\n\0`$HOME`"}, {"raw": bytes, "filename": "x.bin"}, {"data": {"k": 1}}, {"url": "https://x"}
            ])),
        )
        .unwrap();
        assert_eq!(saved, ["part-1.txt", "x.bin", "part-3.json", "part-4.url"]);
        assert_eq!(fs::read(into.join("part-1.txt")).unwrap(), b"a\r\n\0`$HOME`");
        assert_eq!(fs::read(into.join("x.bin")).unwrap(), [0, 255, 10, 13]);
        assert_eq!(fs::read(into.join("part-3.json")).unwrap(), b"{\"k\":1}");
    }

    #[test]
    fn save_never_overwrites_and_a_failure_leaves_no_files() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("b"), "old").unwrap();
        let parts = json!([{"text": "1", "filename": "a"}, {"text": "2", "filename": "b"}]);
        let fault = save(folder.path(), &message(parts)).unwrap_err();
        assert!(fault.message.starts_with("b already exists"));
        assert!(!folder.path().join("a").exists());
        assert_eq!(fs::read(folder.path().join("b")).unwrap(), b"old");
    }

    #[test]
    #[cfg(unix)]
    fn a_link_is_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let target = folder.path().join("target");
        std::os::unix::fs::symlink(&target, folder.path().join("a")).unwrap();
        assert!(save(folder.path(), &message(json!([{"text": "1", "filename": "a"}]))).is_err());
        assert!(!target.exists());
    }

    #[test]
    fn an_unsafe_or_repeated_name_is_replaced_for_inline_and_stored_files_alike() {
        let folder = tempfile::tempdir().unwrap();
        for name in ["../x", "a/b", "..", ".bashrc", "-rf", "~", "a\u{202e}b", "", "a\nb", "C:\\x"]
        {
            let parts = json!([{"raw": "AA==", "filename": name}]);
            assert_eq!(plan_files(&message(parts)).unwrap()[0].name, "part-1.bin", "{name:?}");
            let file = StoredFile {
                id: Hex([0; 16]),
                key: Hex([0; 32]),
                size: 0,
                sha256: Hex([0; 32]),
                name: name.to_owned().into(),
                media_type: None,
            };
            assert_eq!(
                plan_files(&message(json!([file.to_part()]))).unwrap()[0].name,
                "part-1.bin"
            );
        }
        let long = "é".repeat(124);
        let names = ["A", "part-3-a", "a", "done ✔️", &long, &long];
        let parts = json!(names.map(|name| json!({"text": "1", "filename": name})));
        assert_eq!(
            save(folder.path(), &message(parts)).unwrap()[..4],
            ["A", "part-3-a", "part-4-a", "done ✔️"]
        );
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), names.len());
    }
}
