//! Runs git, and finds other programs, without trusting anything that an agent can write.
//! Spec: §11 "Workers"
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
#![forbid(unsafe_code)]

mod log;
mod new_dir;
mod programs;
mod runner;
mod search_path;
mod worktree_folder;

pub use new_dir::{write_git_dir, write_plain_git_dir};
pub use programs::{GitProgramSettings, command_in_checkout, relocated_to};
pub use runner::{
    CancelCheckFn, GitRunner, LOCAL_VARIABLES, capture_output_tail, is_object_id, nul_terminated,
    path_from_bytes, stopped_error,
};
pub use search_path::{
    confine_search_paths, find_trusted, path_without_checkouts, set_git_path, trusted_folders,
    user_search_path,
};
pub use worktree_folder::{WORKTREES_FOLDER, checkout_of, is_among_worktrees};
