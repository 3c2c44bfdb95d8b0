//! Reads and changes a repository through git.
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

pub use messaging_git::{
    CancelCheckFn, GitRunner, LOCAL_VARIABLES, confine_search_paths, find_trusted,
    is_among_worktrees, is_object_id, path_without_checkouts, set_git_path, trusted_folders,
};
pub(crate) use messaging_git::{
    GitProgramSettings, WORKTREES_FOLDER, capture_output_tail, checkout_of, command_in_checkout,
    nul_terminated, path_from_bytes, relocated_to, stopped_error, user_search_path, write_git_dir,
    write_plain_git_dir,
};
