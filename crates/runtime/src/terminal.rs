//! The terminal's size, echo and pending input.
//! Spec: §11

pub use crate::os::terminal::{
    KEYBOARD, MARKS_PASTES, Quiet, discard_typed, enable_escapes, has_input, size,
};
