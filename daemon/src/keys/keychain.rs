//! What the identity store needs from a keychain, and how a keychain fails.
//!
//! Spec: §3, §12 "Key storage"

use std::fmt;

use messaging_core::code::Code;
use zeroize::Zeroizing;

use super::pointer::Pointer;
use crate::exit::status;

/// A keychain that can add, read and delete the item that a pointer names.
pub(crate) trait Keychain {
    /// Adds an item that does not exist yet. The secret is printable ASCII.
    fn add(&self, item: &Pointer, secret: &str) -> Result<(), KeychainError>;
    /// Reads an item's secret.
    fn read(&self, item: &Pointer) -> Result<Zeroizing<Vec<u8>>, KeychainError>;
    /// Deletes an item. Succeeds if there is none.
    fn delete(&self, item: &Pointer) -> Result<(), KeychainError>;
}

/// Why a keychain did not store or return the keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeychainError {
    /// This system is not macOS.
    Unsupported,
    /// The item was not found. macOS reports the same for a missing or unreadable keychain file.
    NotFound,
    /// The keychain to write to does not exist.
    NoKeychain,
    /// The keychain is locked and cannot show its dialog, or the person denied access.
    Denied,
    /// Nobody answered the keychain's dialog in time.
    TimedOut,
    /// The item does not hold this device's keys.
    Damaged,
    /// The keys and the keychain's path do not fit one input line of `security`.
    TooLong,
    /// `security` failed with this exit status, or could not be run.
    Failed(Option<i32>),
}

impl KeychainError {
    pub(crate) fn exit_status(self) -> u8 {
        match self {
            Self::Denied | Self::TimedOut | Self::Failed(_) => status::FATAL,
            _ => status::CONFIG,
        }
    }

    pub(crate) fn code(self) -> Code {
        match self {
            Self::Unsupported | Self::NoKeychain | Self::TooLong => Code::InvalidRequest,
            _ => Code::InvalidState,
        }
    }

    pub(crate) fn remedy(self) -> &'static str {
        match self {
            Self::Unsupported => {
                "keep the keys in identity.json; to bring a home from a Mac, first run there: messaging identity migrate --to file"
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

impl fmt::Display for KeychainError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Unsupported => "the keychain is available only on macOS",
            Self::NotFound => "the keychain item with this device's keys was not found",
            Self::NoKeychain => "the keychain does not exist",
            Self::Denied => "the keychain is locked, or access was denied",
            Self::TimedOut => "the keychain did not answer in time",
            Self::Damaged => "the keychain item does not contain this device's keys",
            Self::TooLong => "the keychain's path is too long",
            Self::Failed(None) => "/usr/bin/security could not be run",
            Self::Failed(Some(status)) => {
                return write!(f, "/usr/bin/security failed with status {status}");
            }
        })
    }
}

impl std::error::Error for KeychainError {}
