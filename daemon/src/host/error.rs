//! Startup errors under a host, with messages for the host's operator.
//!
//! Spec: §8.1, §8.11

use std::fmt;

use messaging_core::code::{Code, Failure};

use crate::exit::status;

/// A problem between a home and its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostSetupError {
    /// A host variable is missing or invalid.
    Variable {
        /// The variable's name.
        name: &'static str,
        /// A description of the valid values.
        wants: &'static str,
    },
    /// A host variable is set, but flags were given too, or `JELLY_ACTION_KEY` is missing.
    Mixed(&'static str),
    /// The socket folder's path is too long for a socket's address, in bytes.
    RunTooLong {
        /// The length of the absolute path.
        bytes: usize,
        /// The maximum length.
        limit: usize,
    },
    /// The sockets are for a group that the daemon's user is not in.
    NotInGroup,
    /// The action key file is missing or has no valid key.
    ActionKey(Failure),
    /// The home is managed by a host, but the daemon was started without one.
    Unnamed,
    /// The home is in a different realm than the host specifies.
    OtherRealm {
        /// The realm field that differs.
        member: &'static str,
        /// Its value in the home.
        home: String,
        /// The value that the host specifies.
        host: String,
    },
    /// The directory did not confirm that it serves the host's realm.
    NoRealm(Failure),
}

impl HostSetupError {
    pub(crate) fn exit_status(&self) -> u8 {
        match self {
            Self::Variable { .. } | Self::Mixed(_) | Self::RunTooLong { .. } => status::USAGE,
            Self::NotInGroup => status::FORBIDDEN,
            Self::ActionKey(_) | Self::Unnamed | Self::OtherRealm { .. } => status::CONFIG,
            Self::NoRealm(_) => status::TRY_AGAIN,
        }
    }

    pub(crate) fn code(&self) -> Code {
        match self {
            Self::Variable { .. } | Self::Mixed(_) | Self::RunTooLong { .. } => {
                Code::InvalidRequest
            }
            Self::NotInGroup => Code::Forbidden,
            Self::ActionKey(failure) | Self::NoRealm(failure) => failure.code,
            Self::Unnamed | Self::OtherRealm { .. } => Code::InvalidState,
        }
    }

    /// Returns the suggested fix.
    pub(crate) fn remedy(&self) -> String {
        match self {
            Self::Variable { name, .. } => format!("configure the host to set {name}"),
            Self::Mixed(name) => {
                format!("unset {name}, or start with --deployment jelly and the host's other flags")
            }
            Self::RunTooLong { .. } => "use a shorter path for the socket folder".into(),
            Self::NotInGroup => "add the daemon's user to that group, or use another group".into(),
            Self::ActionKey(_) => {
                "configure the host to write its public Ed25519 key there, as a JWK".into()
            }
            Self::Unnamed => {
                "let the host start the daemon, or use another folder with --home".into()
            }
            Self::OtherRealm { .. } => {
                "use the folder's own realm, or another messaging folder: a messaging folder cannot change realms".into()
            }
            Self::NoRealm(_) => {
                "nothing was written; start again when the directory is reachable".into()
            }
        }
    }
}

impl fmt::Display for HostSetupError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable { name, wants } => write!(f, "{name} must be {wants}"),
            Self::Mixed(name) => {
                write!(
                    f,
                    "{name} is set, but configuring a host by environment requires JELLY_ACTION_KEY and no flags"
                )
            }
            Self::RunTooLong { bytes, limit } => write!(
                f,
                "the socket folder's path is {bytes} bytes long, but a Unix socket address allows only {limit}"
            ),
            Self::NotInGroup => f.write_str("the daemon's user is not in the sockets' group"),
            Self::ActionKey(failure) => write!(f, "the host's action key: {}", failure.at),
            Self::Unnamed => f.write_str(
                "this messaging folder is managed by a host, and needs the host's action key",
            ),
            // Neither value is a secret, and unusual characters are escaped.
            Self::OtherRealm { member, home, host } => {
                write!(
                    f,
                    "the folder's realm has the {member} {home:?}, but the host specifies {host:?}"
                )
            }
            Self::NoRealm(failure) => {
                write!(f, "the directory's /.well-known/messaging.json: {}", failure.at)
            }
        }
    }
}
