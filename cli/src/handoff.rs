//! Hands a conversation and its code to a colleague or another computer, and continues it there.
//! Spec: §11 "Handoffs"

pub(crate) mod clone;
pub(crate) mod conversation;
pub(crate) mod files;
pub(crate) mod preview;
pub(crate) mod receiving;
pub(crate) mod sending;
pub(crate) mod waiting;

use std::io;

use messaging_core::code::Code;
use messaging_core::peer_text::one_line;

use crate::error::CliError;

/// Words the failure of a step that has changed nothing. Its cause may name another person's files.
pub(crate) fn step_error(what: &'static str) -> impl Fn(io::Error) -> CliError {
    move |error| {
        let why = format!("cannot {what}: {}", one_line(&error.to_string(), 600));
        CliError::new(Code::InvalidState, why)
            .with_remedy("fix the cause, and run the command again.")
    }
}
