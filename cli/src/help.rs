//! Help, manual pages and shell completion, and the tests that check each advised command.
//! Spec: §11

#[cfg(test)]
#[cfg(unix)]
mod advice_tests;
pub(crate) mod complete;
pub(crate) mod groups;
#[cfg(test)]
#[cfg(unix)]
mod manual_tests;
pub(crate) mod reference;
pub(crate) mod shell_completion;
