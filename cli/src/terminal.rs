//! What a person sees and answers in the terminal.
//! Spec: §11

pub(crate) mod pager;
pub(crate) mod progress;
pub(crate) mod prompt;
pub(crate) mod qr;
pub(crate) mod render;
pub(crate) mod screen;
pub(crate) mod untrusted;
