//! The identity store: private keys are in `identity.json`, or in a keychain item that the file points to.
//!
//! Spec: §3, §12 "Key storage"
//!
//! An item is never changed in place. A save adds a second item, switches the pointer in one rename, and then deletes the first
//! item. So the pointer names a complete set of keys wherever the process is interrupted. A copied home reads the original's
//! item until its first save, and never changes it.

mod file;
mod keychain;
mod pointer;
mod secret_service;
mod security;

use std::path::Path;
use std::time::Duration;

use messaging_core::code::{Code, Failure};
use messaging_core::ids::MachineId;
use messaging_daemon_engine::identity::{IdentityFile, KeychainChoice};
use serde_json::{Value, json};
use zeroize::Zeroizing;

use crate::exit::DaemonStartError;
use crate::home::DaemonHome;
use crate::lock::HomeLock;
use file::IdentityFileContents;
pub(crate) use file::{clear_leftovers, erase_pairing, load_pairing, save_pairing};
use keychain::KeychainBackend;
pub use keychain::KeychainError;
use pointer::KeychainItemPointer;
use secret_service::SecretService;
use security::MacosKeychain;

/// The time that a person has to answer a keychain's dialog.
const PATIENT: Duration = Duration::from_secs(120);
/// The time for a save, during which a running daemon is blocked.
const BRIEF: Duration = Duration::from_secs(10);

fn system_keychain(patience: Duration) -> Box<dyn KeychainBackend + Send> {
    match MacosKeychain::new(patience) {
        security if cfg!(target_os = "linux") && !security.exists() => {
            Box::new(SecretService { patience })
        }
        security => Box::new(security),
    }
}

/// Saves the identity of one home. The caller holds the home's lock.
pub(crate) struct IdentityStore<K = Box<dyn KeychainBackend + Send>> {
    home: DaemonHome,
    keychain: K,
    /// Where to store a new identity. `None` means the file.
    for_new: Option<KeychainChoice>,
    held: KeyStorageLocation,
}

/// Where the keys are now.
enum KeyStorageLocation {
    Nowhere,
    InFile(MachineId),
    InKeychain(KeychainItemPointer),
}

/// Opens the store for a daemon, and reads the identity if the home has one.
///
/// Errors: as [`IdentityStore::open`].
pub(crate) fn open(
    home: &DaemonHome,
    for_new: Option<KeychainChoice>,
) -> Result<(IdentityStore, Option<IdentityFile>), DaemonStartError> {
    let (store, identity) = IdentityStore::open(home, system_keychain(PATIENT), for_new)?;
    Ok((IdentityStore { keychain: system_keychain(BRIEF), ..store }, identity))
}

/// Checks that a daemon that started now could read the home's keys. It changes nothing.
///
/// Errors: the same as at startup.
pub(crate) fn check_readable(home: &DaemonHome) -> Result<(), DaemonStartError> {
    if let Some(IdentityFileContents::Pointer(pointer)) = file::load(home)? {
        // The running daemon has corrected a pointer that named the wrong item.
        read(&system_keychain(BRIEF), &pointer)?;
    }
    Ok(())
}

/// Moves the keys of a stopped daemon to a keychain, or to the file for `None`. Returns a report without secrets.
///
/// Errors: the same as at startup.
pub(crate) fn migrate(path: &Path, to: Option<KeychainChoice>) -> Result<Value, DaemonStartError> {
    let home = DaemonHome::open(path)?;
    let lock = HomeLock::take(&home)?;
    let migration_result =
        clear_leftovers(&home).and_then(|()| migrate_with(&home, system_keychain(PATIENT), to));
    drop(lock);
    migration_result
}

/// Deletes the items that a stopped daemon's home has made, for itself and for the teams that it has archived.
///
/// Errors: the same as at startup.
pub(crate) fn delete_items(path: &Path) -> Result<Value, DaemonStartError> {
    let home = DaemonHome::open(path)?;
    let _lock = HomeLock::take(&home)?;
    let keychain = system_keychain(PATIENT);
    let archives = std::fs::read_dir(home.root().join("archive")).into_iter().flatten().flatten();
    let mut count = 0;
    for file in
        archives.map(|archive| archive.path().join("identity.json")).chain([home.identity_path()])
    {
        let value = std::fs::read(file)
            .ok()
            .and_then(|bytes| serde_json::from_slice(&Zeroizing::new(bytes)).ok());
        if let Some(Ok(pointer)) = value.as_ref().map(KeychainItemPointer::read)
            && pointer.belongs_to(home.root())
        {
            keychain.delete(&pointer.other_item())?;
            keychain.delete(&pointer)?;
            count += 1;
        }
    }
    Ok(json!({"deleted": count}))
}

fn migrate_with(
    home: &DaemonHome,
    keychain: impl KeychainBackend,
    to: Option<KeychainChoice>,
) -> Result<Value, DaemonStartError> {
    let (mut store, identity) = IdentityStore::open(home, keychain, None)?;
    let identity = identity.ok_or_else(|| match store.pointer() {
        Some(_) => KeychainError::NotFound.into(),
        None => {
            DaemonStartError::Identity(Failure::new(Code::NoIdentity, "the file does not exist"))
        }
    })?;
    let shared_item = store.pointer().filter(|old| !old.belongs_to(home.root())).cloned();
    let needs_move =
        shared_item.is_some() || store.pointer().map(|pointer| &pointer.choice) != to.as_ref();
    let mut leftover_item = None;
    if needs_move {
        let old = match to {
            Some(choice) => store.write_item(&identity, choice, true)?,
            None => {
                let old_keychain_item = store.write_file(&identity)?;
                match file::load(home)? {
                    Some(IdentityFileContents::Keys(read))
                        if file::has_same_keys(&read, &identity) =>
                    {
                        old_keychain_item
                    }
                    _ => {
                        return Err(DaemonStartError::Identity(Failure::invalid(
                            "changed on disk",
                        )));
                    }
                }
            }
        };
        // The keys have already moved, so a failure to delete the old item is only a warning:
        // running the command again would not find that item.
        leftover_item = old.filter(|old| store.keychain.delete(old).is_err());
    }
    let mut report =
        store.pointer().map_or_else(|| json!({"store": "file"}), KeychainItemPointer::to_value);
    if let Some(members) = report.as_object_mut() {
        members.insert("migrated".into(), needs_move.into());
        members.extend(shared_item.map(|old| ("shared".to_owned(), old.to_value())));
        members.extend(leftover_item.map(|old| ("leftover".to_owned(), old.to_value())));
    }
    Ok(report)
}

impl<K: KeychainBackend> IdentityStore<K> {
    /// Reads the identity, and deletes any item left by an interrupted save.
    ///
    /// Errors: [`DaemonStartError::NotPrivate`] and [`DaemonStartError::Identity`] for the file. [`DaemonStartError::Keychain`] if the file is a
    /// pointer and its keys cannot be read: that is not reported as "no identity", which would invite new keys. The exception
    /// is a keychain that was reset, in a home with a database. That knows its device, so it reports `keys_missing`.
    fn open(
        home: &DaemonHome,
        keychain: K,
        for_new: Option<KeychainChoice>,
    ) -> Result<(Self, Option<IdentityFile>), DaemonStartError> {
        let (held, identity) = match file::load(home)? {
            None => (KeyStorageLocation::Nowhere, None),
            Some(IdentityFileContents::Keys(identity)) => {
                (KeyStorageLocation::InFile(*identity.machine()), Some(*identity))
            }
            Some(IdentityFileContents::Pointer(pointer)) => {
                match read_pointed_keys(home, &keychain, (*pointer).clone()) {
                    // The file stays, so the keys are found again if the keychain is restored.
                    Err(DaemonStartError::Keychain(KeychainError::NotFound))
                        if home.store_path().exists() =>
                    {
                        (KeyStorageLocation::InKeychain(*pointer), None)
                    }
                    Err(error) => return Err(error),
                    Ok((pointer, identity)) => {
                        if pointer.belongs_to(home.root()) {
                            // A failure is harmless here: the next save deletes that item first.
                            let _ = keychain.delete(&pointer.other_item());
                        }
                        (KeyStorageLocation::InKeychain(pointer), Some(identity))
                    }
                }
            }
        };
        Ok((Self { home: home.clone(), keychain, for_new, held }, identity))
    }

    /// Replaces the identity. Once this returns `Ok`, the new keys are durable and the replaced ones are erased.
    ///
    /// Keys stay in the store they are in. The settings choose only for a new identity.
    pub(crate) fn save(&mut self, identity: &IdentityFile) -> Result<(), DaemonStartError> {
        let choice = match &self.held {
            KeyStorageLocation::InKeychain(pointer) => Some(pointer.choice.clone()),
            KeyStorageLocation::InFile(machine) if machine == identity.machine() => None,
            KeyStorageLocation::InFile(_) | KeyStorageLocation::Nowhere => self.for_new.clone(),
        };
        let old = match choice {
            Some(choice) => {
                // Skip the read-back if reading shows a dialog, because a scheduled key rotation
                // must not wait for one.
                let should_read_back = !choice.prompts_on_read();
                self.write_item(identity, choice, should_read_back)?
            }
            None => self.write_file(identity)?,
        };
        Ok(old.map_or(Ok(()), |old| self.keychain.delete(&old))?)
    }

    /// Writes the keys into the file. Returns the item that held them before.
    fn write_file(
        &mut self,
        identity: &IdentityFile,
    ) -> Result<Option<KeychainItemPointer>, DaemonStartError> {
        file::save(&self.home, identity.to_value())?;
        Ok(self.switch_location(KeyStorageLocation::InFile(*identity.machine())))
    }

    /// Writes the keys into a new item and points the file to it. Returns the item that held them before.
    fn write_item(
        &mut self,
        identity: &IdentityFile,
        choice: KeychainChoice,
        read_back: bool,
    ) -> Result<Option<KeychainItemPointer>, DaemonStartError> {
        let new_pointer = match self.pointer() {
            Some(old) if old.machine == *identity.machine() && old.belongs_to(self.home.root()) => {
                old.next_item(identity, choice)
            }
            _ => KeychainItemPointer::first(self.home.root(), identity, choice),
        };
        security::check_room(&new_pointer, identity)?;
        self.keychain.delete(&new_pointer)?;
        let write_result =
            self.keychain.add(&new_pointer, &file::to_keychain_secret(identity)).and_then(|()| {
                let differs = read_back
                    && !file::has_same_keys(&read(&self.keychain, &new_pointer)?, identity);
                if differs { Err(KeychainError::Damaged) } else { Ok(()) }
            });
        if let Err(error) = write_result {
            // Nothing points to the new item. The first error is the one to report.
            let _ = self.keychain.delete(&new_pointer);
            return Err(error.into());
        }
        // Both items stay if this fails: the rename may have happened.
        file::save(&self.home, new_pointer.to_value())?;
        Ok(self.switch_location(KeyStorageLocation::InKeychain(new_pointer)))
    }

    /// Returns the item that held the keys before, if this home may delete it.
    fn switch_location(&mut self, held: KeyStorageLocation) -> Option<KeychainItemPointer> {
        match std::mem::replace(&mut self.held, held) {
            KeyStorageLocation::InKeychain(old) => old.belongs_to(self.home.root()).then_some(old),
            KeyStorageLocation::InFile(_) | KeyStorageLocation::Nowhere => None,
        }
    }

    fn pointer(&self) -> Option<&KeychainItemPointer> {
        match &self.held {
            KeyStorageLocation::InKeychain(pointer) => Some(pointer),
            KeyStorageLocation::InFile(_) | KeyStorageLocation::Nowhere => None,
        }
    }
}

/// Reads the keys that `pointer` names. A pointer restored from a backup may name an item that a
/// later save deleted. The keys are then in the other of the two items, and the file is corrected.
fn read_pointed_keys(
    home: &DaemonHome,
    keychain: &impl KeychainBackend,
    pointer: KeychainItemPointer,
) -> Result<(KeychainItemPointer, IdentityFile), DaemonStartError> {
    match read(keychain, &pointer) {
        Ok(identity) => Ok((pointer, identity)),
        Err(KeychainError::NotFound) => {
            let identity = read(keychain, &pointer.other_item())?;
            let current_pointer = pointer.next_item(&identity, pointer.choice.clone());
            file::save(home, current_pointer.to_value())?;
            Ok((current_pointer, identity))
        }
        Err(error) => Err(error.into()),
    }
}

fn read(
    keychain: &impl KeychainBackend,
    pointer: &KeychainItemPointer,
) -> Result<IdentityFile, KeychainError> {
    let identity = file::parse(&keychain.read(pointer)?, IdentityFile::read).ok();
    identity.filter(|keys| *keys.machine() == pointer.machine).ok_or(KeychainError::Damaged)
}

#[cfg(test)]
mod tests;
