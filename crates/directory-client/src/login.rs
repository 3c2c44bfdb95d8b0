//! A sign-in through the browser as others see it.
//! Spec: §8.2 `device.login`, §15.9 "Signing in through the browser"

use messaging_core::code::Failure;

use crate::{Done, Shown};

/// Where the last sign-in stands. It lives in memory: a restart cancels it.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum LoginState {
    /// There was none.
    #[default]
    Idle,
    /// The account service is asked for a code.
    Starting {
        /// What it is for.
        purpose: LoginPurpose,
    },
    /// The code waits for its person.
    Pending {
        /// What it is for.
        purpose: LoginPurpose,
        /// The page and the code.
        shown: Shown,
    },
    /// The person approved it, and what it was for is done.
    Done {
        /// What it was for.
        purpose: LoginPurpose,
        /// What came of it.
        done: Done,
    },
    /// It failed.
    Failed {
        /// What it was for.
        purpose: LoginPurpose,
        /// Why.
        failure: Failure,
    },
    /// Another one took its place, or nobody wanted it any more.
    Cancelled {
        /// What it was for.
        purpose: LoginPurpose,
    },
}

/// What a sign-in is for, in a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginPurpose {
    /// Binding this device.
    Bind,
    /// Vouching for it again.
    Attest,
    /// Removing another one.
    Remove,
    /// Replacing this one.
    Replace,
    /// Erasing the person.
    Erase,
}

impl LoginState {
    /// What the last sign-in is for, or was.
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
