//! Starts, signals and watches process groups: the operating system's part of a worker.
//! Spec: §11 "Workers"

pub use crate::os::group::{Group, signal_of};
pub use crate::program::{detach, is_executable, on_path, this_program, withhold_open_files};

/// Replaces this process by a command. Returns only if that fails.
pub fn replace_with(command: &mut std::process::Command) -> std::io::Error {
    crate::program::become_command(command, || {})
}
