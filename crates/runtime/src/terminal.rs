//! The terminal's size, echo and pending input.
//! Spec: §11

pub use crate::os::terminal::{
    EchoOffGuard, MARKS_PASTES, discard_typed, enable_escapes, has_input, is_foreground_command,
    open_keyboard, reads_pipe, size,
};
