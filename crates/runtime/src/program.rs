//! Finds programs, and starts them under a name, in a shell or in the background.
//! Spec: §11 "Workers", §8.10

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::os::program::{self as os, files_of};
pub use crate::os::program::{
    detach, disable_file_inheritance, exec_command, in_background, input_file, is_executable, run,
    will_detach,
};

/// The variable with which a script says that it acts for the person. No command that is built here inherits it,
/// because we also start agents and their code.
pub const AS_PERSON: &str = "MESSAGING_AS_PERSON";

/// Returns a command that runs our multi-call executable under another name.
#[must_use]
pub fn named(executable: &Path, name: impl AsRef<OsStr>) -> Command {
    not_as_person(os::named(executable, name))
}

/// Returns a command that runs this program again, on Unix even if an upgrade has replaced its file.
///
/// Errors: the path of this program cannot be determined.
pub fn this_program() -> std::io::Result<Command> {
    os::this_program().map(not_as_person)
}

/// Returns a command that runs a command line in the system's shell.
#[must_use]
pub fn shell(line: &OsStr) -> Command {
    not_as_person(os::shell(line))
}

/// Returns a command for a program, found as a shell would find it.
#[must_use]
pub fn command(program: &OsStr) -> Command {
    not_as_person(os::command(program))
}

fn not_as_person(mut command: Command) -> Command {
    command.env_remove(AS_PERSON);
    command
}

/// Looks a program up in the absolute folders of a `PATH` value.
#[must_use]
pub fn on_path(path: &OsStr, name: &str) -> Option<PathBuf> {
    let folders = std::env::split_paths(path).filter(|folder| folder.is_absolute());
    folders.flat_map(|folder| files_of(folder.join(name))).find(|file| file.is_file())
}

/// Finds the file that would run in `folder`: by its path, or by its name on this process's `PATH`.
#[must_use]
pub fn find(program: &OsStr, folder: &Path) -> Option<PathBuf> {
    find_in(&std::env::var_os("PATH").unwrap_or_else(|| "/usr/bin:/bin".into()), program, folder)
}

/// Does the same as [`find`], with another value of `PATH`.
#[must_use]
pub fn find_in(path: &OsStr, program: &OsStr, folder: &Path) -> Option<PathBuf> {
    let folders = match Path::new(program).components().count() {
        2.. => vec![folder.to_owned()],
        // An empty entry is the working folder on Unix, and only a stray semicolon on Windows.
        _ => std::env::split_paths(path)
            .filter(|listed| cfg!(unix) || !listed.as_os_str().is_empty())
            .map(|listed| folder.join(listed))
            .collect(),
    };
    folders
        .into_iter()
        .flat_map(|folder| files_of(folder.join(program)))
        .find(|file| is_executable(file))
}

/// Returns a path to this program that survives an upgrade. Prefers a link to the program that is
/// on `path` or was used to start it, and falls back to the program's own file. Homebrew and Nix
/// keep that file in a folder that is named after the version.
///
/// Errors: the path of this program cannot be determined.
pub fn stable_path(path: Option<&OsStr>, name: &str) -> std::io::Result<PathBuf> {
    let current_exe = std::env::current_exe()?;
    let real_exe = crate::files::real(&current_exe)?;
    let path_folders =
        path.into_iter().flat_map(std::env::split_paths).filter(|folder| folder.is_absolute());
    let invoked_path = std::env::args_os().next().and_then(|first| std::path::absolute(first).ok());
    let mut candidates =
        path_folders.map(|folder| folder.join(file_name(name))).chain(invoked_path);
    let is_link = |file: &PathBuf| {
        *file != real_exe && crate::files::real(file).is_ok_and(|target| target == real_exe)
    };
    Ok(candidates.find(is_link).unwrap_or(current_exe))
}

/// Returns the path by which this process was started, which may be a link.
#[must_use]
pub fn executed_path() -> Option<PathBuf> {
    // systemd starts the daemon under another name, so there the first argument is no path.
    #[cfg(target_os = "linux")]
    return rustix::param::linux_execfn().to_str().ok().map(PathBuf::from);
    #[cfg(not(target_os = "linux"))]
    std::env::args_os().next().map(PathBuf::from)
}

/// Returns the file name of a native program: `name`, with `.exe` on Windows.
#[must_use]
pub fn file_name(name: &str) -> String {
    format!("{name}{}", std::env::consts::EXE_SUFFIX)
}

/// Quotes a word for a POSIX shell, if it needs quotes.
#[must_use]
pub fn quoted(word: &str) -> String {
    let is_safe_char = |c: char| c.is_ascii_alphanumeric() || "/._-+@:,=".contains(c);
    if !word.is_empty() && word.chars().all(is_safe_char) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_is_quoted_for_a_shell_when_it_must_be() {
        assert_eq!(quoted("/usr/bin/messaging"), "/usr/bin/messaging");
        assert_eq!(quoted("/my tools/it's"), r"'/my tools/it'\''s'");
        assert_eq!(quoted(""), "''");
    }
}
