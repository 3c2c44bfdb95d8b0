//! Startup errors, with their messages and exit statuses.
//!
//! Spec: §8.1

use std::io;

use messaging_core::code::{Code, Failure};
use messaging_runtime::access::HAS_MODES;
use messaging_store::{IncompatibleStoreError, StoreError};

pub use crate::host::HostSetupError;
pub use crate::keys::KeychainError;

/// The exit statuses of `messagingd`.
pub mod status {
    /// Stopped as asked.
    pub const DONE: u8 = 0;
    /// A second signal while stopping.
    pub const INTERRUPTED: u8 = 1;
    /// Bad flag or variable.
    pub const USAGE: u8 = 64;
    /// This version cannot open the store.
    pub const STORE_REFUSED: u8 = 65;
    /// Another daemon owns the home.
    pub const ALREADY_OWNED: u8 = 69;
    /// An internal error or a system failure.
    pub const FATAL: u8 = 70;
    /// The first start under a supervising host could not confirm the host's realm. The next start
    /// tries again.
    pub const TRY_AGAIN: u8 = 75;
    /// The home, `run/` or a key file is not private, or the daemon's user is not in the configured
    /// group.
    pub const FORBIDDEN: u8 = 77;
    /// `config.json` or the identity is invalid.
    pub const CONFIG: u8 = 78;
}

/// Why the daemon did not start. Only the steps of §8.1 before the failure took effect.
#[derive(Debug, thiserror::Error)]
pub enum DaemonStartError {
    /// An environment variable has an invalid value.
    #[error("{0} has an invalid value")]
    BadVariable(&'static str),
    /// No home was given, and the user has no home folder.
    #[error("cannot find your home directory")]
    NoHome,
    /// The home's path is too long for a local socket's address, in bytes.
    #[error(
        "the path of messaging's folder is {bytes} bytes long, but a Unix socket address allows \
         only {limit}"
    )]
    HomeTooLong {
        /// The length of the home's absolute path.
        bytes: usize,
        /// The maximum length.
        limit: usize,
    },
    /// A file or folder that must be private to this user is not.
    #[error("{what} {}", .rule.text())]
    NotPrivate {
        /// The file or folder: `home`, `run`, `logs`, `identity.json`, ...
        what: &'static str,
        /// The rule that it breaks.
        rule: PrivacyRule,
    },
    /// `ipc.agentGroup` names a group this user is not in.
    #[error("the daemon's user is not in the group of ipc.agentGroup")]
    NotInGroup,
    /// Another daemon holds the home's lock.
    #[error(
        "another daemon owns this messaging folder{}",
        pid.map(|pid| format!(" (pid {pid})")).unwrap_or_default()
    )]
    Owned {
        /// Its pid, when the pid file names one.
        pid: Option<u32>,
    },
    /// The home is on a shared file system, and a daemon elsewhere may be using it.
    #[error("messaging's folder is on a shared file system, and a daemon on {host} owns it")]
    Claimed {
        /// That daemon's computer.
        host: String,
    },
    /// The store is from another generation or implementation, or needs a newer version.
    #[error("messaging.db: {0}")]
    StoreRefused(IncompatibleStoreError),
    /// `config.json` breaks a rule; the failure names the key.
    #[error("config.json: {}", .0.at)]
    Config(Failure),
    /// `config.json` has this key twice.
    #[error("config.json has the key \"{0}\" twice")]
    DuplicateKey(String),
    /// `config.json` is not JSON.
    #[error("config.json is not JSON: line {line}, column {column}")]
    NotJson {
        /// The line of the syntax error, counted from 1.
        line: usize,
        /// The byte position in that line, counted from 1.
        column: usize,
    },
    /// The identity breaks a rule or does not belong to this store.
    #[error("identity.json: {}", .0.at)]
    Identity(Failure),
    /// The pending keys in `pairing.json` are invalid.
    #[error("pairing.json: {}", .0.at)]
    Pairing(Failure),
    /// `network.json` is unreadable or invalid.
    #[error("network.json: {0}")]
    Network(io::ErrorKind),
    /// The system refused an operation on `what`.
    #[error("{what}: {}", .error.kind())]
    System {
        /// The file or folder concerned, relative to the home.
        what: &'static str,
        /// The system's error. Only its kind is shown.
        error: io::Error,
    },
    /// The store cannot be read or written, or contains a roster that fails verification.
    #[error("{}", match .0 {
        StoreError::Corrupt => "messaging.db is damaged".to_owned(),
        error => format!("messaging.db: {error}"),
    })]
    Store(StoreError),
    /// A repair of the store was interrupted.
    #[error("a repair of messaging.db was interrupted")]
    HalfRepaired,
    /// A repair found no readable data in the store.
    #[error("no data in messaging.db is readable")]
    Beyond,
    /// A problem between the home and its supervising host.
    #[error("{0}")]
    Host(HostSetupError),
    /// The keychain did not store or return the private keys.
    #[error("{0}")]
    Keychain(KeychainError),
}

/// The rule that a file or folder breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PrivacyRule {
    /// It is a symbolic link or not a folder.
    NotDirectory,
    /// It is a symbolic link or not a plain file.
    NotRegular,
    /// Another user owns it.
    ForeignOwner,
    /// A group or everyone may write it.
    WritableByOthers,
    /// A group or everyone may read it.
    ReadableByOthers,
    /// Its disk did not keep the access list that it was given.
    Unprotected,
}

impl PrivacyRule {
    fn text(self) -> &'static str {
        match self {
            PrivacyRule::NotDirectory => "is not a real folder (symbolic links are not allowed)",
            PrivacyRule::NotRegular => "is not a regular file (symbolic links are not allowed)",
            PrivacyRule::ForeignOwner => "belongs to another user",
            PrivacyRule::WritableByOthers => "can be written by its group or by everyone",
            PrivacyRule::ReadableByOthers => "can be read by its group or by everyone",
            PrivacyRule::Unprotected => {
                "cannot be made private: its disk does not keep access lists"
            }
        }
    }

    fn remedy(self, what: &str) -> String {
        match self {
            PrivacyRule::NotDirectory => {
                format!("replace {what} with a real folder, or use another messaging folder")
            }
            PrivacyRule::NotRegular => format!("replace {what} with a regular file"),
            PrivacyRule::ForeignOwner => {
                format!("run as the owner of {what}, or use another folder with --home")
            }
            PrivacyRule::Unprotected => {
                "use a messaging folder on a local NTFS disk, with --home".into()
            }
            PrivacyRule::WritableByOthers | PrivacyRule::ReadableByOthers if !HAS_MODES => {
                format!("close {what} to other users; `messaging doctor` shows the command")
            }
            PrivacyRule::WritableByOthers if what == "home" => {
                "run chmod go-w on messaging's folder".into()
            }
            // A name that starts with "the" describes something outside the home, at a path that
            // the caller chose.
            PrivacyRule::WritableByOthers if what.starts_with("the ") => {
                format!("run chmod go-w on {what}")
            }
            PrivacyRule::WritableByOthers => {
                format!("run in messaging's folder: chmod go-w {what}")
            }
            PrivacyRule::ReadableByOthers => format!("run in messaging's folder: chmod 600 {what}"),
        }
    }
}

impl DaemonStartError {
    /// Returns the text for standard error: the code, the message and the next step.
    #[must_use]
    pub fn report(&self) -> String {
        format!("{}: {self}\nNext: {}\n", self.code(), self.remedy())
    }

    /// The process's exit status. Spec: §8.1
    #[must_use]
    pub fn exit_status(&self) -> u8 {
        match self {
            DaemonStartError::BadVariable(_)
            | DaemonStartError::NoHome
            | DaemonStartError::HomeTooLong { .. } => status::USAGE,
            DaemonStartError::NotPrivate { .. } | DaemonStartError::NotInGroup => status::FORBIDDEN,
            DaemonStartError::Owned { .. } | DaemonStartError::Claimed { .. } => {
                status::ALREADY_OWNED
            }
            DaemonStartError::StoreRefused(_) => status::STORE_REFUSED,
            DaemonStartError::Config(_)
            | DaemonStartError::DuplicateKey(_)
            | DaemonStartError::NotJson { .. }
            | DaemonStartError::Identity(_)
            | DaemonStartError::Network(_)
            | DaemonStartError::Pairing(_) => status::CONFIG,
            DaemonStartError::System { .. }
            | DaemonStartError::Store(_)
            | DaemonStartError::HalfRepaired
            | DaemonStartError::Beyond => status::FATAL,
            DaemonStartError::Host(fault) => fault.exit_status(),
            DaemonStartError::Keychain(error) => error.exit_status(),
        }
    }

    /// The code of §13 that the message starts with.
    #[must_use]
    pub fn code(&self) -> Code {
        match self {
            DaemonStartError::BadVariable(_)
            | DaemonStartError::NoHome
            | DaemonStartError::HomeTooLong { .. }
            | DaemonStartError::DuplicateKey(_)
            | DaemonStartError::Network(_)
            | DaemonStartError::NotJson { .. } => Code::InvalidRequest,
            DaemonStartError::NotPrivate { .. } | DaemonStartError::NotInGroup => Code::Forbidden,
            DaemonStartError::Owned { .. }
            | DaemonStartError::Claimed { .. }
            | DaemonStartError::StoreRefused(_) => Code::InvalidState,
            DaemonStartError::Config(failure)
            | DaemonStartError::Identity(failure)
            | DaemonStartError::Pairing(failure) => failure.code,
            DaemonStartError::HalfRepaired => Code::InvalidState,
            DaemonStartError::System { .. }
            | DaemonStartError::Store(_)
            | DaemonStartError::Beyond => Code::Internal,
            DaemonStartError::Host(fault) => fault.code(),
            DaemonStartError::Keychain(error) => error.code(),
        }
    }

    /// Returns the suggested fix.
    #[must_use]
    pub fn remedy(&self) -> String {
        match self {
            DaemonStartError::BadVariable(name) => {
                format!("set {name} to a value listed in messagingd --help")
            }
            DaemonStartError::NoHome => "set one with --home or MESSAGING_HOME".into(),
            DaemonStartError::HomeTooLong { .. } => {
                "use a shorter path with --home or MESSAGING_HOME".into()
            }
            DaemonStartError::NotPrivate { what, rule } => rule.remedy(what),
            DaemonStartError::NotInGroup => "add the daemon's user to that group, or remove \
                                             ipc.agentGroup from config.json"
                .into(),
            DaemonStartError::Claimed { .. } => {
                "give each computer a messaging folder on its own disk, with MESSAGING_HOME; if \
                 that daemon no longer runs, delete run/messagingd.owner in messaging's folder"
                    .into()
            }
            DaemonStartError::Owned { .. } => {
                "use the running daemon, or stop it with: messaging daemon stop".into()
            }
            DaemonStartError::StoreRefused(_) => {
                "stop the daemon, move messaging's folder aside, and set it up again".into()
            }
            DaemonStartError::Config(_) => "correct config.json, then start again; `messaging \
                                            config check` lists the valid values"
                .into(),
            DaemonStartError::DuplicateKey(_) => "merge the two into one, then start again".into(),
            DaemonStartError::NotJson { .. } => {
                "fix the syntax of config.json, then start again".into()
            }
            DaemonStartError::Identity(failure) if failure.at.ends_with("xwingKey") => {
                "copy that member from a backup, or delete it, which rejects the messages for that \
                 key; then start again"
                    .into()
            }
            DaemonStartError::Identity(_) => "keep a copy of identity.json; correct it or restore \
                                              your newest backup, then start again"
                .into(),
            DaemonStartError::Pairing(_) => "move pairing.json aside, start again, and repeat \
                                             `messaging team prepare` or `messaging team pair`"
                .into(),
            DaemonStartError::Network(_) => {
                "run `messaging init`, which replaces or removes it".into()
            }
            DaemonStartError::System { what, .. } => {
                format!("check the disk and the permissions of {what}")
            }
            DaemonStartError::Store(StoreError::Corrupt) | DaemonStartError::HalfRepaired => {
                "run: messaging daemon repair".into()
            }
            DaemonStartError::Beyond => "restore messaging.db from a snapshot, or move \
                                         messaging's folder aside and set it up again"
                .into(),
            DaemonStartError::Store(_) => {
                "check the disk and the permissions of messaging.db".into()
            }
            DaemonStartError::Host(fault) => fault.remedy(),
            DaemonStartError::Keychain(error) => error.remedy().into(),
        }
    }
}

impl From<KeychainError> for DaemonStartError {
    fn from(error: KeychainError) -> Self {
        Self::Keychain(error)
    }
}

impl From<HostSetupError> for DaemonStartError {
    fn from(fault: HostSetupError) -> Self {
        Self::Host(fault)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_reason_has_the_status_of_the_table() {
        let cases: [(DaemonStartError, u8); 9] = [
            (DaemonStartError::HomeTooLong { bytes: 200, limit: 92 }, 64),
            (DaemonStartError::NotPrivate { what: "run", rule: PrivacyRule::ForeignOwner }, 77),
            (DaemonStartError::NotInGroup, 77),
            (DaemonStartError::Owned { pid: Some(7) }, 69),
            (DaemonStartError::StoreRefused(IncompatibleStoreError::Generation), 65),
            (DaemonStartError::Config(Failure::invalid("relay")), 78),
            (DaemonStartError::Identity(Failure::invalid("machine")), 78),
            (DaemonStartError::Pairing(Failure::invalid("purpose")), 78),
            (
                DaemonStartError::System { what: "run", error: io::ErrorKind::StorageFull.into() },
                70,
            ),
        ];
        for (error, status) in cases {
            assert_eq!(error.exit_status(), status, "{error}");
            assert!(!error.remedy().is_empty());
        }
    }

    #[test]
    fn the_message_starts_with_the_code_and_names_no_path() {
        let error =
            DaemonStartError::NotPrivate { what: "home", rule: PrivacyRule::WritableByOthers };
        assert!(
            error
                .report()
                .starts_with("forbidden: home can be written by its group or by everyone\n")
        );
        assert_eq!(
            DaemonStartError::Owned { pid: Some(12) }.to_string(),
            "another daemon owns this messaging folder (pid 12)"
        );
    }
}
