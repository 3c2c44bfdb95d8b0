//! Reads settings files, replaces them atomically, and backs them up.
//!
//! Spec: §11
//!
//! Backups go to the home's private folder `setup`, because settings files may contain keys. If a
//! file is unchanged since setup wrote it, removing the settings restores its original bytes.

use std::fs;
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use messaging_runtime::access;
use messaging_runtime::files::{self as disk, IoResultExt as _, PathError};
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use tempfile::Builder;

use super::options::AddedSettingNames;
use super::recorded_options::RecordedSetupOptions;

/// The maximum size of a settings file to edit, in bytes.
const LARGEST: u64 = 64 * 1024 * 1024;

/// Why a file could not be read or written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingsFileError {
    /// An operation on the file or its backup failed.
    Io(PathError),
    /// The path names a folder, a FIFO, a socket or a device.
    NotRegular,
    /// The file is too large to edit.
    TooLarge,
    /// The file is not text.
    NotText,
    /// The file changed after it was read.
    Changed,
    /// The file is a broken symbolic link.
    Dangling,
    /// The file is read-only.
    Locked,
}

impl From<PathError> for SettingsFileError {
    fn from(error: PathError) -> Self {
        Self::Io(error)
    }
}

/// Reads a file's text, or returns `None` if it does not exist.
pub(crate) fn read(path: &Path) -> Result<Option<String>, SettingsFileError> {
    let mut bytes = Vec::new();
    match fs::metadata(path) {
        Ok(found) if !found.is_file() => return Err(SettingsFileError::NotRegular),
        Ok(found) if found.len() > LARGEST => return Err(SettingsFileError::TooLarge),
        Ok(_) => {}
        Err(error) if error.kind() == ErrorKind::NotFound => {
            // Creating a file here would replace the person's symbolic link.
            let link = fs::symlink_metadata(path).is_ok();
            return if link { Err(SettingsFileError::Dangling) } else { Ok(None) };
        }
        Err(error) => return Err(PathError::new("read", path, error).into()),
    }
    let file = fs::File::open(path).with_path("read", path)?;
    file.take(LARGEST).read_to_end(&mut bytes).with_path("read", path)?;
    // UTF-16 without a byte-order mark is valid UTF-8 with zero bytes.
    String::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains('\0'))
        .map(Some)
        .ok_or(SettingsFileError::NotText)
}

/// Whether a text holds no settings.
pub(crate) fn is_blank(text: &str) -> bool {
    ["", "{}"].contains(&text.trim_start_matches('\u{feff}').trim())
}

/// Whether a file is read-only. This must be checked, because a rename could still replace it.
pub(crate) fn is_read_only(path: &Path) -> bool {
    fs::metadata(path).is_ok_and(|found| found.permissions().readonly())
}

/// Replaces or removes a file, if its text is still `before`. Creates missing folders, and returns
/// them.
pub(crate) fn replace_if_unchanged(
    path: &Path,
    before: Option<&str>,
    after: Option<&str>,
) -> Result<Vec<PathBuf>, SettingsFileError> {
    if read(path)?.as_deref() != before {
        return Err(SettingsFileError::Changed);
    }
    // Write to a symbolic link's target, so that the link is kept.
    let real_path = disk::real(path).unwrap_or_else(|_| path.to_path_buf());
    let Some(new_text) = after else {
        fs::remove_file(&real_path).with_path("remove", &real_path)?;
        return Ok(Vec::new());
    };
    let folder = disk::folder_of(&real_path);
    let mut created_folders = Vec::new();
    let missing_folders = folder.ancestors().take_while(|folder| !folder.exists());
    created_folders.extend(missing_folders.map(Path::to_path_buf));
    fs::create_dir_all(folder).with_path("create", folder)?;
    let kept = fs::metadata(&real_path).ok().map(|found| found.permissions());
    let mut builder = Builder::new();
    // On systems without file modes, the new file inherits its folder's access list.
    access::permissions(0o666).map(|usual| builder.permissions(kept.clone().unwrap_or(usual)));
    let mut file = builder.tempfile_in(folder).with_path("write", &real_path)?;
    let write_result = file.write_all(new_text.as_bytes()).and_then(|()| {
        // Restore the permission bits that the umask removed.
        kept.map_or(Ok(()), |kept| file.as_file().set_permissions(kept))?;
        file.as_file().sync_all()
    });
    write_result.with_path("write", &real_path)?;
    disk::persist(file, &real_path).with_path("write", &real_path)?;
    Ok(created_folders)
}

/// The backup and undo data of one edited file.
#[derive(Clone, Debug)]
pub struct SettingsBackup {
    folder: PathBuf,
}

/// A file's state before setup first edited it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OriginalSettingsFile {
    /// The original text, or `None` if the file did not exist.
    pub(crate) text: Option<String>,
    /// The folders that were created for the file, innermost first.
    pub(crate) made: Vec<PathBuf>,
}

/// The content of `undo.json`.
#[derive(Deserialize)]
struct SetupUndoRecord {
    #[serde(default)]
    path: PathBuf,
    existed: bool,
    /// The hash of the text that setup wrote.
    sha256: String,
    #[serde(default)]
    made: Vec<PathBuf>,
}

impl SetupUndoRecord {
    fn read(folder: &Path) -> Option<Self> {
        serde_json::from_str(&read(&folder.join("undo.json")).ok()??).ok()
    }
}

impl SettingsBackup {
    /// Returns the home's backup record for a file.
    pub(crate) fn of(home: &Path, path: &Path) -> Self {
        let name = HEXLOWER.encode(&Sha256::digest(path.as_os_str().as_encoded_bytes())[..8]);
        Self { folder: home.join("setup").join(name) }
    }

    /// Returns the path of the file's latest backup.
    pub(crate) fn backup_path(&self) -> PathBuf {
        self.folder.join("backup")
    }

    /// Returns the path of the last backup from before the file was emptied or deleted.
    pub(crate) fn rescue_backup_path(&self) -> PathBuf {
        self.folder.join("rescued")
    }

    /// Whether the file held settings of the person's at the last setup, and holds none `now`.
    pub(crate) fn has_lost(&self, now: Option<&str>) -> bool {
        let undo_text = read(&self.folder.join("undo")).ok().flatten();
        now.is_none_or(is_blank)
            && undo_text.is_some_and(|text| !is_blank(&text))
            && self.backup_path().exists()
    }

    /// Returns the file's original state, if `now` is still the text that setup wrote.
    pub(crate) fn original_state(&self, now: &str) -> Option<OriginalSettingsFile> {
        let undo = SetupUndoRecord::read(&self.folder).filter(|undo| undo.sha256 == sha256(now))?;
        let text = if undo.existed { Some(read(&self.folder.join("undo")).ok()??) } else { None };
        Some(OriginalSettingsFile { text, made: undo.made })
    }

    /// Returns the folders that were made for a file, if setup created the file.
    pub(crate) fn created_folders(&self) -> Option<Vec<PathBuf>> {
        let undo = SetupUndoRecord::read(&self.folder)?;
        (!undo.existed).then_some(undo.made)
    }

    /// Lists the files that setup has changed and not restored.
    pub fn changed_paths(home: &Path) -> Vec<PathBuf> {
        let folders = fs::read_dir(home.join("setup")).into_iter().flatten().flatten();
        folders.filter_map(|folder| Some(SetupUndoRecord::read(&folder.path())?.path)).collect()
    }

    /// Saves the file's current text and its original state, before it changes to `after`.
    pub(crate) fn save_backup(
        &self,
        path: &Path,
        now: Option<&str>,
        former: &OriginalSettingsFile,
        after: &str,
    ) -> Result<(), SettingsFileError> {
        disk::create_private_folders(&self.folder).with_path("create", &self.folder)?;
        // The backup may be the last copy of the person's settings, so no later one replaces it.
        if self.has_lost(now) {
            fs::rename(self.backup_path(), self.rescue_backup_path())
                .with_path("rename", self.backup_path())?;
        }
        if let Some(now) = now {
            write_private(&self.backup_path(), now)?;
        }
        write_private(&self.folder.join("undo"), former.text.as_deref().unwrap_or_default())?;
        let created_folders: Vec<&str> =
            former.made.iter().filter_map(|folder| folder.to_str()).collect();
        let undo_record = json!({
            "path": path.to_string_lossy(), "existed": former.text.is_some(), "sha256": sha256(after), "made": created_folders,
        });
        write_private(&self.folder.join("undo.json"), &format!("{undo_record}\n"))
    }

    /// Returns the optional settings that setup added to the file.
    pub(crate) fn added_settings(&self) -> AddedSettingNames {
        let text = read(&self.folder.join("added.json")).ok().flatten();
        text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Records the optional settings that setup added to the file. Call it after `keep`.
    pub(crate) fn record_added_settings(
        &self,
        added: &AddedSettingNames,
    ) -> Result<(), SettingsFileError> {
        write_private(&self.folder.join("added.json"), &format!("{}\n", json!(added)))
    }

    pub(crate) fn recorded_options(&self) -> Option<RecordedSetupOptions> {
        serde_json::from_str(&read(&self.folder.join("chosen.json")).ok()??).ok()
    }

    /// Records the options of the setup, if it has ever changed this file.
    pub(super) fn record_options(&self, chosen: &RecordedSetupOptions) {
        // Without the record, the options are read from the harness's files.
        let _ = write_private(&self.folder.join("chosen.json"), &format!("{}\n", json!(chosen)));
    }

    /// Deletes the undo data after it was applied. The backup is kept.
    pub(crate) fn delete_undo_data(&self) {
        for name in ["undo.json", "undo", "added.json", "chosen.json"] {
            // Ignore errors: leftover data is harmless, because it refers to a text that no longer
            // exists.
            let _ = fs::remove_file(self.folder.join(name));
        }
    }
}

/// Returns a text's SHA-256 in lowercase hex.
pub fn sha256(text: &str) -> String {
    HEXLOWER.encode(&Sha256::digest(text.as_bytes()))
}

fn write_private(path: &Path, text: &str) -> Result<(), SettingsFileError> {
    Ok(disk::replace(path, text.as_bytes()).with_path("write", path)?)
}
