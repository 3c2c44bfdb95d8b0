//! Files of settings on disk: read whole, written at once, and kept as they were.
//!
//! Spec: §11
//!
//! What a file was before is kept in the folder `setup` of the home, which is private: such files hold keys. While a file
//! is still what was written, taking the settings out gives back its former bytes.

use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};

use messaging_runtime::access;
use messaging_runtime::files as disk;
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tempfile::Builder;

use super::options::Added;

/// The largest file of settings that is edited, bytes.
const LARGEST: u64 = 64 * 1024 * 1024;

/// Why a file could not be read or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Problem {
    /// It is no ordinary file, too large, or not to be read.
    Unreadable,
    /// It holds something else than text.
    NotText,
    /// It, or the folder of what it was, cannot be written.
    Unwritable,
    /// It changed while the person was asked.
    Changed,
    /// It is a link that leads nowhere.
    Dangling,
    /// Its mode lets nobody write it.
    Locked,
}

/// The text of a file; `None` when there is none.
pub(crate) fn read(path: &Path) -> Result<Option<String>, Problem> {
    let mut bytes = Vec::new();
    match fs::metadata(path) {
        Ok(found) if found.is_file() && found.len() <= LARGEST => {}
        Ok(_) => return Err(Problem::Unreadable),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            // A file in its place would cut what the person linked.
            let link = fs::symlink_metadata(path).is_ok();
            return if link { Err(Problem::Dangling) } else { Ok(None) };
        }
        Err(_) => return Err(Problem::Unreadable),
    }
    let file = fs::File::open(path).map_err(|_| Problem::Unreadable)?;
    file.take(LARGEST).read_to_end(&mut bytes).map_err(|_| Problem::Unreadable)?;
    // UTF-16 without a byte-order mark is valid UTF-8 with zero bytes.
    String::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains('\0'))
        .map(Some)
        .ok_or(Problem::NotText)
}

/// Whether somebody made a file read-only. Another could still be put in its place.
pub(crate) fn is_locked(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().readonly())
}

/// Puts a file's new text in its place, or removes the file, if it is still what it was. The folders that it needs are
/// made; those made are given back.
pub(crate) fn replace(
    path: &Path,
    before: Option<&str>,
    after: Option<&str>,
) -> Result<Vec<PathBuf>, Problem> {
    if read(path)?.as_deref() != before {
        return Err(Problem::Changed);
    }
    // People keep links to the files where they really are.
    let real = disk::real(path).unwrap_or_else(|_| path.to_path_buf());
    let Some(after) = after else {
        fs::remove_file(&real).map_err(|_| Problem::Unwritable)?;
        return Ok(Vec::new());
    };
    let folder = real.parent().ok_or(Problem::Unwritable)?;
    let mut made = Vec::new();
    let missing = folder.ancestors().take_while(|folder| !folder.exists());
    made.extend(missing.map(Path::to_path_buf));
    fs::create_dir_all(folder).map_err(|_| Problem::Unwritable)?;
    let kept = fs::metadata(&real).ok().map(|found| found.permissions());
    let mut builder = Builder::new();
    // Where files have no modes, the new one inherits its folder's access list.
    access::permissions(0o666).map(|usual| builder.permissions(kept.clone().unwrap_or(usual)));
    let mut file = builder.tempfile_in(folder).map_err(|_| Problem::Unwritable)?;
    let written = file.write_all(after.as_bytes()).and_then(|()| {
        // The umask has taken bits away that the old file had.
        kept.map_or(Ok(()), |kept| file.as_file().set_permissions(kept))?;
        file.as_file().sync_all()
    });
    written.map_err(|_| Problem::Unwritable)?;
    disk::persist(file, &real).map_err(|_| Problem::Unwritable)?;
    Ok(made)
}

/// What is kept about one edited file.
#[derive(Clone, Debug)]
pub(crate) struct Kept {
    folder: PathBuf,
}

/// What a file was before anything was written into it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Former {
    /// Its text; `None` when there was no file.
    pub(crate) text: Option<String>,
    /// The folders that were made for it, the innermost first.
    pub(crate) made: Vec<PathBuf>,
}

/// The content of `undo.json`.
#[derive(Deserialize)]
struct Undo {
    #[serde(default)]
    path: PathBuf,
    existed: bool,
    /// The hash of the text that setup wrote.
    sha256: String,
    #[serde(default)]
    made: Vec<PathBuf>,
}

impl Undo {
    fn read(folder: &Path) -> Option<Self> {
        serde_json::from_str(&read(&folder.join("undo.json")).ok()??).ok()
    }
}

impl Kept {
    /// What the home keeps about a file.
    pub(crate) fn of(home: &Path, path: &Path) -> Self {
        let mut name = String::new();
        for byte in Sha256::digest(path.as_os_str().as_encoded_bytes()).iter().take(8) {
            name += &format!("{byte:02x}");
        }
        Self { folder: home.join("setup").join(name) }
    }

    /// Where the file's last text is kept.
    pub(crate) fn backup(&self) -> PathBuf {
        self.folder.join("backup")
    }

    /// What the file was, if `now` is what was written then.
    pub(crate) fn former(&self, now: &str) -> Option<Former> {
        let undo = Undo::read(&self.folder).filter(|undo| undo.sha256 == sha256(now))?;
        let text = match undo.existed {
            true => Some(read(&self.folder.join("undo")).ok()??),
            false => None,
        };
        Some(Former { text, made: undo.made })
    }

    /// Returns the folders that were made for a file, if setup created the file.
    pub(crate) fn created(&self) -> Option<Vec<PathBuf>> {
        let undo = Undo::read(&self.folder)?;
        (!undo.existed).then_some(undo.made)
    }

    /// Lists the files that setup has changed and not restored.
    pub(crate) fn paths(home: &Path) -> Vec<PathBuf> {
        let folders = fs::read_dir(home.join("setup")).into_iter().flatten().flatten();
        folders.filter_map(|folder| Some(Undo::read(&folder.path())?.path)).collect()
    }

    /// Keeps what a file is now and what it was, before it becomes `after`.
    pub(crate) fn keep(
        &self,
        path: &Path,
        now: Option<&str>,
        former: &Former,
        after: &str,
    ) -> Result<(), Problem> {
        disk::create_private_folders(&self.folder).map_err(|_| Problem::Unwritable)?;
        if let Some(now) = now {
            private(&self.backup(), now)?;
        }
        private(&self.folder.join("undo"), former.text.as_deref().unwrap_or_default())?;
        let made: Vec<&str> = former.made.iter().filter_map(|folder| folder.to_str()).collect();
        let list = json!({
            "path": path.to_string_lossy(), "existed": former.text.is_some(), "sha256": sha256(after), "made": made,
        });
        private(&self.folder.join("undo.json"), &format!("{list}\n"))
    }

    /// The optional settings that setup added to the file.
    pub(crate) fn added(&self) -> Added {
        let text = read(&self.folder.join("added.json")).ok().flatten();
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Records the optional settings that setup added to the file. Call it after `keep`.
    pub(crate) fn keep_added(&self, added: &Added) -> Result<(), Problem> {
        private(&self.folder.join("added.json"), &format!("{}\n", json!(added)))
    }

    /// Forgets how to go back: it was done. The backup stays.
    pub(crate) fn forget(&self) {
        for name in ["undo.json", "undo", "added.json"] {
            // What is left over is of no use to anybody: it names a text that is gone.
            let _ = fs::remove_file(self.folder.join(name));
        }
    }
}

pub(crate) fn sha256(text: &str) -> String {
    Sha256::digest(text.as_bytes()).iter().map(|byte| format!("{byte:02x}")).collect()
}

fn private(path: &Path, text: &str) -> Result<(), Problem> {
    disk::replace(path, text.as_bytes()).map_err(|_| Problem::Unwritable)
}
