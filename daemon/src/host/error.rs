//! Startup errors under a host, with messages for the host's operator.
//!
//! Spec: §8.1, §8.11

use messaging_core::code::{Code, Failure};

use crate::exit::status;

/// A problem between a home and its host.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostSetupError {
    /// A host variable is missing or invalid.
    #[error("{name} must be {wants}")]
    Variable {
        /// The variable's name.
        name: &'static str,
        /// A description of the valid values.
        wants: &'static str,
    },
    /// A host variable is set, but flags were given too, or `JELLY_ACTION_KEY` is missing.
    #[error(
        "{0} is set, but configuring a host by environment requires JELLY_ACTION_KEY and no flags"
    )]
    Mixed(&'static str),
    /// The socket folder's path is too long for a socket's address, in bytes.
    #[error(
        "the socket folder's path is {bytes} bytes long, but a Unix socket address allows only \
         {limit}"
    )]
    RunTooLong {
        /// The length of the absolute path.
        bytes: usize,
        /// The maximum length.
        limit: usize,
    },
    /// The sockets are for a group that the daemon's user is not in.
    #[error("the daemon's user is not in the sockets' group")]
    NotInGroup,
    /// The action key file is missing or has no valid key.
    #[error("the host's action key: {}", .0.at)]
    ActionKey(Failure),
    /// The home is managed by a host, but the daemon was started without one.
    #[error("this messaging folder is managed by a host, and needs the host's action key")]
    Unnamed,
    /// The home is in a different realm than the host specifies.
    // Neither value is a secret, and unusual characters are escaped.
    #[error("the folder's realm has the {member} {home:?}, but the host specifies {host:?}")]
    OtherRealm {
        /// The realm field that differs.
        member: &'static str,
        /// Its value in the home.
        home: String,
        /// The value that the host specifies.
        host: String,
    },
    /// The directory did not confirm that it serves the host's realm.
    #[error("the directory's /.well-known/messaging.json: {}", .0.at)]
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
            Self::OtherRealm { .. } => "use the folder's own realm, or another messaging folder: \
                                        a messaging folder cannot change realms"
                .into(),
            Self::NoRealm(_) => {
                "nothing was written; start again when the directory is reachable".into()
            }
        }
    }
}
