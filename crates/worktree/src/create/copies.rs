//! Copies the untracked files that a worktree or the stage needs, and keeps them out of commits.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use messaging_core::input;
use messaging_runtime::files::{self, IoResultExt as _};

#[cfg(unix)]
use crate::create::links;
use crate::git::GitRunner;

/// The file whose patterns select the untracked files to copy.
pub(crate) const INCLUDE: &str = ".worktreeinclude";

/// Lists the untracked files of a checkout that [`INCLUDE`] matches.
pub(crate) fn included_files(checkout: &GitRunner<'_>) -> io::Result<Vec<String>> {
    let file = checkout.folder().join(INCLUDE);
    if !file.is_file() {
        return Ok(Vec::new());
    }
    let bytes = fs::read(&file).with_path("read", &file)?;
    let text = input::text(&bytes)
        .map_err(|_| io::Error::other(format!("{INCLUDE} is not a text file")))?;
    let patterns = tempfile::NamedTempFile::new()?;
    fs::write(&patterns, text.replace("\r\n", "\n").replace('\r', "\n"))
        .with_path("write", &patterns)?;

    let ls_files_args =
        ["ls-files", "-z", "--others", "--ignored", "--exclude-from"].map(OsStr::new);
    let mut names =
        checkout.list(ls_files_args.into_iter().chain([patterns.path().as_os_str()]))?;
    names.retain(|name| !crate::git::is_among_worktrees(Path::new(name)));
    Ok(names)
}

/// Lists the [`included_files`] files of `source` whose place no file in the index of `copy` takes.
pub(crate) fn included_files_to_copy(
    copy: &GitRunner<'_>,
    source: &GitRunner<'_>,
) -> io::Result<Vec<String>> {
    let mut names = included_files(source)?;
    if names.is_empty() {
        return Ok(names);
    }

    let tracked: BTreeSet<PathBuf> =
        copy.run_for_paths(["ls-files", "-z"], &[])?.into_iter().collect();
    let is_taken = |path: &Path| {
        let next_tracked = tracked.range(path.to_owned()..).next();
        next_tracked.is_some_and(|file| file.starts_with(path))
            || path.ancestors().any(|above| tracked.contains(above))
    };
    names.retain(|name| !is_taken(Path::new(name)));
    Ok(names)
}

/// Copies a regular file or a link from one checkout to another, and returns the copy's stamp.
/// Returns `None` for anything else.
pub(crate) fn copy(
    source: &Path,
    top: &Path,
    name: &str,
    keeps_link: bool,
) -> io::Result<Option<[i64; 4]>> {
    let from = source.join(name);
    let to = top.join(name);
    let is_link = cfg!(unix) && keeps_link && from.is_symlink() && !to.exists();
    if !(is_link || from.is_file()) || is_behind_link(top, name) {
        return Ok(None);
    }

    let write = || {
        fs::create_dir_all(files::folder_of(&to))?;
        #[cfg(unix)]
        if is_link {
            return std::os::unix::fs::symlink(links::copied_target(name, source, top)?, &to);
        }
        fs::copy(&from, &to).map(drop)
    };
    write().map_err(|error| io::Error::other(format!("cannot copy {name}: {error}")))?;
    Ok(Some(files::stamp(&to.symlink_metadata()?)))
}

/// Whether a committed link could lead a write to `name` out of a checkout.
fn is_behind_link(top: &Path, name: &str) -> bool {
    top.join(name).ancestors().take_while(|path| *path != top).any(Path::is_symlink)
}

/// Writes an exclude file with the person's global ignore patterns, followed by a pattern for each
/// untracked file in the new worktree.
pub(crate) fn write_excludes(git: &GitRunner<'_>, file: &Path) -> io::Result<()> {
    let copies = git.list(["ls-files", "-z", "--others", "--exclude-standard"])?;
    if copies.is_empty() {
        return Ok(());
    }

    let config = std::env::var_os("XDG_CONFIG_HOME")
        .map(PathBuf::from)
        .or_else(|| Some(std::env::home_dir()?.join(".config")));
    let global = git.run(["config", "--path", "core.excludesFile"]).ok().map(PathBuf::from);
    let global_excludes = global.or(config.map(|folder| folder.join("git/ignore")));
    let text = global_excludes.and_then(|path| fs::read_to_string(path).ok()).unwrap_or_default();
    fs::write(file, text + &ignore_patterns(&copies))
}

/// Returns lines that make git ignore exactly these paths.
pub(crate) fn ignore_patterns(names: &[String]) -> String {
    let escape_char = |character: char| {
        if character == '/' { String::from(character) } else { format!("\\{character}") }
    };
    let lines = names
        .iter()
        .map(|name| format!("\n/{}", name.chars().map(escape_char).collect::<String>()));
    lines.into_iter().collect::<String>() + "\n"
}
