//! Finds the conversation and the person behind a line of code.
//! Spec: §11

pub(crate) mod authors;
pub(crate) mod earlier_questions;
pub(crate) mod history_retention;
pub(crate) mod passages;
pub(crate) mod why_page;
