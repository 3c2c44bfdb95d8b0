//! Linux's Secret Service, such as GNOME Keyring, through the program `secret-tool`.
//!
//! Spec: §12 "Key storage"
//!
//! `secret-tool` exits with 1 both for a missing item and for a locked keyring, so the service is asked which it was.

use std::process::Command;
use std::time::Duration;

use messaging_runtime::secret_service::{DefaultCollection, SECRET_TOOL, bus_address, has_item};
use zeroize::Zeroizing;

use super::keychain::{KeychainBackend, KeychainError, run_program};
use super::pointer::KeychainItemPointer;

pub(super) struct SecretService {
    /// How long one command may wait for a dialog.
    pub(super) patience: Duration,
}

impl SecretService {
    fn run(
        &self,
        verb: &[&str],
        item: &KeychainItemPointer,
        input: &str,
    ) -> Result<Zeroizing<Vec<u8>>, KeychainError> {
        if item.choice.prompts_on_read() || item.choice.file().is_some() {
            return Err(KeychainError::Unsupported);
        }
        // A locked keyring is still tried: the service may unlock it, with or without a dialog.
        check_collection()?;

        let mut command = Command::new(SECRET_TOOL);
        command.envs(bus_address().map(|address| ("DBUS_SESSION_BUS_ADDRESS", address)));
        command.args(verb).args(["--", "service", &item.service, "account", &item.account]);
        match run_program(&mut command, input, self.patience)? {
            (Some(0), output) => Ok(output),
            _ if check_collection()? == DefaultCollection::Locked => Err(KeychainError::Locked),
            (Some(1), _) if input.is_empty() => Err(KeychainError::NotFound),
            (status, _) => Err(KeychainError::Failed(status)),
        }
    }
}

fn check_collection() -> Result<DefaultCollection, KeychainError> {
    match DefaultCollection::find() {
        DefaultCollection::Unreachable => Err(KeychainError::NoService),
        DefaultCollection::NotLasting => Err(KeychainError::NotLasting),
        usable => Ok(usable),
    }
}

impl KeychainBackend for SecretService {
    fn add(&self, item: &KeychainItemPointer, secret: &str) -> Result<(), KeychainError> {
        self.run(&["store", "--label=messaging device keys"], item, secret).map(drop)
    }

    fn read(&self, item: &KeychainItemPointer) -> Result<Zeroizing<Vec<u8>>, KeychainError> {
        let read = self.run(&["lookup"], item, "");
        if !matches!(read, Err(KeychainError::NotFound | KeychainError::NotLasting)) {
            return read;
        }
        // A reset may leave no default collection, and the item may be in another one that is locked.
        match (has_item(&item.service, &item.account), read) {
            (None, _) => Err(KeychainError::NoService),
            (Some(false), _) => Err(KeychainError::NotFound),
            (Some(true), Err(KeychainError::NotFound)) => Err(KeychainError::Locked),
            (Some(true), read) => read,
        }
    }

    fn delete(&self, item: &KeychainItemPointer) -> Result<(), KeychainError> {
        match self.run(&["clear"], item, "") {
            Ok(_) | Err(KeychainError::NotFound) => Ok(()),
            Err(error) => Err(error),
        }
    }
}
