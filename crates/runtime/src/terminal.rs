//! The terminal's size, echo and waiting input.
//! Spec: §11

pub use crate::os::terminal::{KEYBOARD, Quiet, enable_escapes, has_input, size};
