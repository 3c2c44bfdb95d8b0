//! Finds the programs that a harness's settings name.
//! Spec: §11

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_harness::hook;
use messaging_runtime::program;

use super::on_path;
use crate::context::CliContext;
use crate::error::CliError;

/// Returns a program's path. Prefers the first match on PATH, which survives a package upgrade,
/// over the one beside this program.
pub(crate) fn find_program(context: &CliContext, name: &str) -> Result<String, CliError> {
    // Look for the executable's exact file name, because harnesses cannot start the batch files
    // that npm puts on PATH on Windows.
    let file = program::file_name(name);
    let sibling_program_path =
        || Some(program::stable_path(None, name).ok()?.with_file_name(&file));
    let program_path =
        on_path(context, &file).or_else(|| sibling_program_path().filter(|file| file.is_file()));
    program_path.and_then(|file| file.to_str().map(str::to_owned)).ok_or_else(|| {
        CliError::new(Code::NotFound, format!("{name} is neither on PATH nor beside this program"))
            .with_remedy("install it, or put it on PATH.")
    })
}

/// Returns the small program for hooks, if it is installed beside `messaging` and has this version. A project's settings
/// name no folder, and must also work for a colleague who has only `messaging`.
pub(crate) fn hook_program(messaging: &str) -> String {
    let small = small_program_beside(messaging);
    match small.to_str() {
        Some(path) if small.is_absolute() && has_this_version(&small) => path.to_owned(),
        _ => messaging.to_owned(),
    }
}

/// Whether a set-up names the small program of this installation, and an upgrade has left that behind. Any other
/// path in a harness's settings is not run, because an agent may have written it.
pub(crate) fn is_stale_hook_program(context: &CliContext, named: &Path) -> bool {
    find_program(context, "messaging")
        .is_ok_and(|messaging| small_program_beside(&messaging) == named)
        && named.is_file()
        && !has_this_version(named)
}

/// Whether the small program beside this one runs, and has this version.
pub(crate) fn is_hook_program_intact() -> bool {
    std::env::current_exe().is_ok_and(|own| has_this_version(&small_program_beside(own)))
}

fn small_program_beside(messaging: impl AsRef<Path>) -> PathBuf {
    messaging.as_ref().with_file_name(program::file_name(hook::command::PROGRAM))
}

fn has_this_version(path: &Path) -> bool {
    program::command(path.as_os_str()).arg("--version").output().is_ok_and(|output| {
        output.stdout.trim_ascii().ends_with(concat!(" ", env!("CARGO_PKG_VERSION")).as_bytes())
    })
}
