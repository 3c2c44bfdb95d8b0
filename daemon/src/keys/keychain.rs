//! What the identity store needs from a keychain, and how a keychain fails.
//!
//! Spec: §3, §12 "Key storage"

use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::time::Duration;

use messaging_core::code::Code;
use messaging_daemon_engine::identity::IDENTITY_BYTES;
use zeroize::Zeroizing;

use super::pointer::KeychainItemPointer;
use crate::exit::status;

/// A keychain that can add, read and delete the item that a pointer names.
pub(crate) trait KeychainBackend {
    /// Adds an item that does not exist yet. The secret is printable ASCII.
    fn add(&self, item: &KeychainItemPointer, secret: &str) -> Result<(), KeychainError>;
    /// Reads an item's secret.
    fn read(&self, item: &KeychainItemPointer) -> Result<Zeroizing<Vec<u8>>, KeychainError>;
    /// Deletes an item. Succeeds if there is none.
    fn delete(&self, item: &KeychainItemPointer) -> Result<(), KeychainError>;
}

impl KeychainBackend for Box<dyn KeychainBackend + Send> {
    fn add(&self, item: &KeychainItemPointer, secret: &str) -> Result<(), KeychainError> {
        self.as_ref().add(item, secret)
    }

    fn read(&self, item: &KeychainItemPointer) -> Result<Zeroizing<Vec<u8>>, KeychainError> {
        self.as_ref().read(item)
    }

    fn delete(&self, item: &KeychainItemPointer) -> Result<(), KeychainError> {
        self.as_ref().delete(item)
    }
}

/// Runs a keychain's program, and returns its exit status and output. Standard error is discarded: it can quote the input.
pub(super) fn run_program(
    command: &mut Command,
    input: &str,
    patience: Duration,
) -> Result<(Option<i32>, Zeroizing<Vec<u8>>), KeychainError> {
    let spawn_error = |_| KeychainError::Failed(None);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = command.spawn().map_err(spawn_error)?;
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    // One line fits the pipe's buffer. A program that did not read it fails with a status.
    let _ = stdin.map(|mut stdin| stdin.write_all(input.as_bytes()));
    let (done, output) = mpsc::channel();
    // If the thread does not start, the channel closes and the child is killed.
    let _ = std::thread::Builder::new().spawn(move || {
        // Allocated once, so that no copy of the keys is left in freed memory.
        let mut bytes = Zeroizing::new(Vec::with_capacity(2 * IDENTITY_BYTES));
        let read_result = stdout.map(|out| out.take(IDENTITY_BYTES as u64).read_to_end(&mut bytes));
        done.send(read_result.transpose().map(|_| bytes)).is_ok()
    });
    let Ok(output) = output.recv_timeout(patience) else {
        let _ = child.kill().and_then(|()| child.wait());
        return Err(KeychainError::TimedOut);
    };
    Ok((child.wait().map_err(spawn_error)?.code(), output.map_err(spawn_error)?))
}

/// Why a keychain did not store or return the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeychainError {
    /// This system has no keychain, or its keychain lacks the chosen option.
    #[error("{}", if cfg!(target_os = "linux") {
        "a keychain file and a prompt are available only on macOS"
    } else {
        "the keychain is available only on macOS and Linux"
    })]
    Unsupported,
    /// Linux's Secret Service does not answer.
    #[error("the Secret Service does not answer")]
    NoService,
    /// Its default collection is missing, or ends at logout.
    #[error("the Secret Service has no default keyring that outlasts a logout")]
    NotLasting,
    /// That collection is locked.
    #[error("the keyring is locked")]
    Locked,
    /// The item was not found. macOS reports the same for a missing or unreadable keychain file.
    #[error("the keychain item with this device's keys was not found")]
    NotFound,
    /// The keychain to write to does not exist.
    #[error("the keychain does not exist")]
    NoKeychain,
    /// The keychain is locked and cannot show its dialog, or the person denied access.
    #[error("the keychain is locked, or access was denied")]
    Denied,
    /// Nobody answered the keychain's dialog in time.
    #[error("the keychain did not answer in time")]
    TimedOut,
    /// The item does not hold this device's keys.
    #[error("the keychain item does not contain this device's keys")]
    Damaged,
    /// The keys and the keychain's path do not fit one input line of `security`.
    #[error("the keychain's path is too long")]
    TooLong,
    /// The keychain's program failed with this exit status, or could not be run.
    #[error("the keychain's program {}", match .0 {
        Some(status) => format!("failed with status {status}"),
        None => "could not be run".to_owned(),
    })]
    Failed(Option<i32>),
}

impl KeychainError {
    pub(crate) fn exit_status(self) -> u8 {
        match self {
            Self::Denied | Self::TimedOut | Self::Failed(_) | Self::Locked | Self::NoService => {
                status::FATAL
            }
            _ => status::CONFIG,
        }
    }

    pub(crate) fn code(self) -> Code {
        match self {
            Self::Unsupported
            | Self::NoKeychain
            | Self::TooLong
            | Self::NoService
            | Self::NotLasting => Code::InvalidRequest,
            _ => Code::InvalidState,
        }
    }

    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::Unsupported => {
                "keep the keys in identity.json; to bring messaging's folder from a Mac, first run there: messaging identity migrate --to file"
            }
            Self::NoService => {
                "install secret-tool and gdbus, and log in to a desktop with a keyring; to move messaging's folder, first run where it was: messaging identity migrate --to file"
            }
            Self::NotLasting => {
                "make a keyring with a password the default, for example in Passwords and Keys"
            }
            Self::Locked => {
                "unlock the keyring, for example by logging in to the desktop; then try again"
            }
            Self::TimedOut | Self::Failed(_) if cfg!(target_os = "linux") => {
                "check that the keyring is running and unlocked; then try again"
            }
            Self::NotFound | Self::Damaged => {
                "restore the keychain from a backup, or a copy of identity.json that contains the keys"
            }
            Self::NoKeychain | Self::TooLong => {
                "use another keychain file; to list them, run: security list-keychains"
            }
            Self::Denied | Self::TimedOut => {
                "allow access in the dialog, or run: security unlock-keychain; then try again"
            }
            Self::Failed(_) => "check the keychain with: security show-keychain-info",
        }
    }
}
