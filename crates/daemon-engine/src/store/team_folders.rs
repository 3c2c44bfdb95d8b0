//! The folders that the person has added to the team, and those whose windows have said how to do that, in `kv`.
//! Spec: §11 "Folders of a team"

use std::path::{Path, PathBuf};

use messaging_ipc::methods::folders::{MOST_TEAM_FOLDERS, TeamFolder};
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::kv;

const FOLDERS: &str = "folders.team";
const ADVISED: &str = "folders.advised";

/// Whether a list has been stored. A database from before version 0.9.0 has none.
pub(crate) fn exists(view: &StoreReader<'_>) -> Result<bool, StoreError> {
    Ok(kv::get(view, FOLDERS)?.is_some())
}

pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<TeamFolder>, StoreError> {
    read(view, FOLDERS)
}

pub(crate) fn set(tx: &mut StoreTx<'_>, folders: &[TeamFolder]) -> Result<(), StoreError> {
    write(tx, FOLDERS, folders)
}

/// Adds a folder. Returns false if the list is full.
pub(crate) fn add(tx: &mut StoreTx<'_>, folder: TeamFolder) -> Result<bool, StoreError> {
    let mut folders = all(tx)?;
    let has_room = folders.len() < MOST_TEAM_FOLDERS;
    match folders.iter_mut().find(|known| known.path == folder.path) {
        Some(known) => known.below |= folder.below,
        None if has_room => folders.push(folder),
        None => return Ok(false),
    }
    set(tx, &folders).map(|()| true)
}

/// Records that a window in this folder has shown the advice. Returns false if one had done so before.
pub(crate) fn mark_advised(tx: &mut StoreTx<'_>, folder: &Path) -> Result<bool, StoreError> {
    let mut advised: Vec<PathBuf> = read(tx, ADVISED)?;
    if advised.iter().any(|known| known == folder) {
        return Ok(false);
    }
    advised.insert(0, folder.to_owned());
    advised.truncate(MOST_TEAM_FOLDERS);
    write(tx, ADVISED, &advised).map(|()| true)
}

fn read<T: DeserializeOwned>(view: &StoreReader<'_>, key: &str) -> Result<Vec<T>, StoreError> {
    serde_json::from_str(kv::get(view, key)?.as_deref().unwrap_or("[]"))
        .or(Err(StoreError::Corrupt))
}

fn write(tx: &mut StoreTx<'_>, key: &str, list: &[impl Serialize]) -> Result<(), StoreError> {
    kv::set(tx, key, &serde_json::to_string(list).or(Err(StoreError::Other))?)
}
