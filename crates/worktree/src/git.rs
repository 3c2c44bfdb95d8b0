//! Reads and changes a repository through git. It also offers all of [`messaging_git`].
//! Spec: §11 "Workers"

pub(crate) mod attributes;
pub(crate) mod blobs;
pub(crate) mod changes;
pub(crate) mod checkout;
pub(crate) mod config;
pub(crate) mod hooks;
pub(crate) mod letter_case;
pub(crate) mod mirror;
pub(crate) mod pager;
pub(crate) mod pinned;
pub(crate) mod private_git;
pub(crate) mod reflog;
pub(crate) mod target;
pub(crate) mod trial_merge;

pub use messaging_git::*;
