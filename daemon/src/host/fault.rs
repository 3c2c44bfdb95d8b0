//! Why a start under a host ends, in words for whoever runs the host.
//!
//! Spec: §8.1, §8.11

use std::fmt;

use messaging_core::code::{Code, Failure};

use crate::exit::status;

/// What is wrong between a home and its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostFault {
    /// A variable of the host's is missing, or holds something else.
    Variable {
        /// Its name.
        name: &'static str,
        /// What it must hold.
        wants: &'static str,
    },
    /// A variable that only a host sets is there, and the start is not by the environment.
    Mixed(&'static str),
    /// The path of the folder for the sockets leaves no room for a socket's address (bytes).
    RunTooLong {
        /// The length of the absolute path.
        bytes: usize,
        /// The longest that fits.
        limit: usize,
    },
    /// The sockets are for a group that the daemon's user is not in.
    NotInGroup,
    /// The file of the action key holds no such key.
    ActionKey(Failure),
    /// The home is a host's, and nobody named the host.
    Unnamed,
    /// The home is in another realm than the host says.
    OtherRealm {
        /// The member of the realm that differs.
        member: &'static str,
        /// Its value in the home.
        home: String,
        /// Its value by the host.
        host: String,
    },
    /// The directory did not say that it serves the host's realm.
    NoRealm(Failure),
}

impl HostFault {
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

    /// The one step that helps.
    pub(crate) fn remedy(&self) -> String {
        match self {
            Self::Variable { name, .. } => format!("have the host set {name}"),
            Self::Mixed(name) => {
                format!("unset {name}, or start with --deployment jelly and the host's other flags")
            }
            Self::RunTooLong { .. } => "name a shorter folder for the sockets".into(),
            Self::NotInGroup => "add the daemon's user to that group, or name another one".into(),
            Self::ActionKey(_) => {
                "have the host write its public Ed25519 key there, as a JWK".into()
            }
            Self::Unnamed => "let the host start it, or name another home with --home".into(),
            Self::OtherRealm { .. } => {
                "name the home's own realm, or another home: a home stays in its realm".into()
            }
            Self::NoRealm(_) => {
                "nothing was written: start again once the directory answers".into()
            }
        }
    }
}

impl fmt::Display for HostFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Variable { name, wants } => write!(f, "{name} must hold {wants}"),
            Self::Mixed(name) => {
                write!(
                    f,
                    "{name} is set, and a host's environment has JELLY_ACTION_KEY and no flags"
                )
            }
            Self::RunTooLong { bytes, limit } => write!(
                f,
                "the path of the sockets' folder is {bytes} bytes long, and a local socket's address leaves room for {limit}"
            ),
            Self::NotInGroup => f.write_str("the daemon's user is not in the sockets' group"),
            Self::ActionKey(failure) => write!(f, "the host's action key: {}", failure.at),
            Self::Unnamed => f.write_str("a host runs this home, and only with its action key"),
            // Neither is a secret; whatever is odd in them is escaped.
            Self::OtherRealm { member, home, host } => {
                write!(f, "the home's realm has the {member} {home:?}, and the host names {host:?}")
            }
            Self::NoRealm(failure) => {
                write!(f, "the directory's /.well-known/messaging.json: {}", failure.at)
            }
        }
    }
}
