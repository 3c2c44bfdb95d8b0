//! The public state of a browser sign-in.
//! Spec: §8.2 `device.login`, §15.9 "Signing in through the browser"

use messaging_core::code::Failure;

use crate::{DirectoryOpOutput, SignInPrompt};

/// The state of the last sign-in. It is kept in memory only, so a restart cancels it.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum LoginState {
    /// No sign-in was started.
    #[default]
    Idle,
    /// A code is being requested from the account service.
    Starting {
        /// The sign-in's purpose.
        purpose: LoginPurpose,
    },
    /// Waiting for the person to enter the code.
    Pending {
        /// The sign-in's purpose.
        purpose: LoginPurpose,
        /// The page and the code.
        shown: SignInPrompt,
    },
    /// The person approved the sign-in, and its operation is done.
    Done {
        /// The sign-in's purpose.
        purpose: LoginPurpose,
        /// The operation's result.
        done: DirectoryOpOutput,
    },
    /// The sign-in or its operation failed.
    Failed {
        /// The sign-in's purpose.
        purpose: LoginPurpose,
        /// The error.
        failure: Failure,
    },
    /// The sign-in was cancelled, or replaced by a newer one.
    Cancelled {
        /// The sign-in's purpose.
        purpose: LoginPurpose,
    },
}

/// The purpose of a sign-in, without its details.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginPurpose {
    /// Binding this device.
    Bind,
    /// Vouching for this device again.
    Attest,
    /// Removing another device.
    Remove,
    /// Replacing this device.
    Replace,
    /// Erasing the person.
    Erase,
}

impl LoginState {
    /// Returns the purpose of the last sign-in.
    #[must_use]
    pub fn purpose(&self) -> Option<LoginPurpose> {
        match self {
            Self::Idle => None,
            Self::Starting { purpose }
            | Self::Pending { purpose, .. }
            | Self::Done { purpose, .. }
            | Self::Failed { purpose, .. }
            | Self::Cancelled { purpose } => Some(*purpose),
        }
    }
}
