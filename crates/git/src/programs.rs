//! Makes git run the person's filters and merge drivers in their checkout, and no others.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use messaging_runtime::program::quoted;

use crate::GitRunner;

/// The start of a command that [`command_in_checkout`] has moved.
const LEAVE: &str = "unset GIT_DIR GIT_COMMON_DIR GIT_WORK_TREE GIT_INDEX_FILE GIT_OBJECT_DIRECTORY \
    GIT_CONFIG_GLOBAL GIT_CONFIG_NOSYSTEM; messaging_from=$PWD; ";

/// The git settings that name a program to run, by key.
pub type GitProgramSettings = BTreeMap<String, String>;

impl GitRunner<'_> {
    /// Runs these filters and merge drivers in `checkout`, so that a relative path refers to the
    /// person's file, and turns these hooks off.
    ///
    /// Errors: a program has a name that `-c` cannot express.
    pub fn with_programs(
        mut self,
        programs: &GitProgramSettings,
        checkout: &Path,
    ) -> io::Result<Self> {
        for (key, value) in relocated_to(programs, checkout) {
            if key.contains(['=', char::REPLACEMENT_CHARACTER]) {
                return Err(io::Error::other(
                    "git's configuration has a filter or hook with an unusual name",
                ));
            }
            self = self.with_setting(&key, &value);
        }
        Ok(self)
    }
}

/// Returns these programs with the filters and merge drivers running in `checkout`, and the hooks off.
pub fn relocated_to(programs: &GitProgramSettings, checkout: &Path) -> GitProgramSettings {
    let relocate = |(key, command): (&String, &String)| {
        if key.ends_with(".command") {
            (key.clone(), ":".to_owned())
        } else {
            (
                key.clone(),
                command_in_checkout(key, command, checkout).unwrap_or_else(|| command.clone()),
            )
        }
    };
    programs.iter().map(relocate).collect()
}

/// Rewrites the command of a filter or a merge driver to run in `checkout`. Returns `None` for a
/// setting that needs no change.
pub fn command_in_checkout(key: &str, command: &str, checkout: &Path) -> Option<String> {
    // Git LFS reads the file whose path it is given, so it keeps running in the worktree. A worker's
    // own workers inherit commands that are moved already.
    if command.is_empty() || command.starts_with("git-lfs ") || command.starts_with(LEAVE) {
        return None;
    }
    let enter = format!("cd {}", quoted(&checkout.to_string_lossy()));
    let (enter, command) = match key.rsplit('.').next()? {
        "process" => (enter, command.to_owned()),
        "clean" | "smudge" => (enter.replace('%', "%%"), command.to_owned()),
        "driver" => (enter.replace('%', "%%"), with_absolute_files(command)),
        _ => return None,
    };
    Some(format!("{LEAVE}{enter} || exit; {command}"))
}

/// Puts git's own folder before each of a driver's three files, within any kind of quotes.
fn with_absolute_files(command: &str) -> String {
    let mut text = String::new();
    let mut open_quote = None;
    let mut chars = command.chars();
    while let Some(next) = chars.next() {
        if next == '%' && chars.as_str().starts_with(['O', 'A', 'B']) {
            text.extend(open_quote);
            text += "\"$messaging_from\"/";
            text.extend(open_quote);
        }
        text.push(next);
        match (next, open_quote) {
            ('%', _) if chars.as_str().starts_with('%') => text.extend(chars.next()),
            ('\\', None | Some('"')) => text.extend(chars.next()),
            ('"' | '\'', None) => open_quote = Some(next),
            _ if open_quote == Some(next) => open_quote = None,
            _ => {}
        }
    }
    text
}
