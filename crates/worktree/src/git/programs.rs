//! Makes git run the person's filters and merge drivers in their checkout, and no others.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use super::Git;
use messaging_runtime::program::quoted;

/// The start of a command that [`in_checkout`] has moved.
const LEAVE: &str =
    "unset GIT_DIR GIT_COMMON_DIR GIT_WORK_TREE GIT_INDEX_FILE; messaging_from=$PWD; ";

/// The git settings that name a program to run, by key.
pub(crate) type Programs = BTreeMap<String, String>;

impl Git<'_> {
    /// Reads the filters, merge drivers and configured hooks.
    pub(crate) fn programs(&self) -> io::Result<Programs> {
        let entries = self.list(["config", "--list", "-z"])?;
        let pairs = entries.iter().map(|entry| entry.split_once('\n').unwrap_or((entry, "true")));
        let programs = pairs.filter(|(key, _)| {
            let is_driver = key.starts_with("merge.") && key.ends_with(".driver");
            is_driver || key.starts_with("filter.") || key.starts_with("hook.")
        });
        Ok(programs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    /// Allows only the `trusted` programs, [`running`](Self::running) them in `checkout`, and no
    /// network.
    pub(crate) fn trusting(self, trusted: &Programs, checkout: &Path) -> io::Result<Self> {
        let mut programs = self.programs()?;
        programs.values_mut().for_each(String::clear);
        programs.extend(trusted.clone());
        Ok(self.running(&programs, checkout)?.offline())
    }

    /// Runs these filters and merge drivers in `checkout`, so that a relative path refers to the
    /// person's file, and turns these hooks off.
    ///
    /// Errors: a program has a name that `-c` cannot express.
    pub(crate) fn running(mut self, programs: &Programs, checkout: &Path) -> io::Result<Self> {
        for (key, value) in programs {
            if key.contains(['=', char::REPLACEMENT_CHARACTER]) {
                return Err(io::Error::other(
                    "git's configuration has a filter or hook with an unusual name",
                ));
            }
            let moved = in_checkout(key, value, checkout);
            let value =
                if key.ends_with(".command") { ":" } else { moved.as_ref().unwrap_or(value) };
            self = self.with_setting(key, value);
        }
        Ok(self)
    }
}

/// Rewrites the command of a filter or a merge driver to run in `checkout`. Returns `None` for a
/// setting that needs no change.
pub(crate) fn in_checkout(key: &str, command: &str, checkout: &Path) -> Option<String> {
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
    let mut quote = None;
    let mut rest = command.chars();
    while let Some(next) = rest.next() {
        if next == '%' && rest.as_str().starts_with(['O', 'A', 'B']) {
            text.extend(quote);
            text += "\"$messaging_from\"/";
            text.extend(quote);
        }
        text.push(next);
        match (next, quote) {
            ('%', _) if rest.as_str().starts_with('%') => text.extend(rest.next()),
            ('\\', None | Some('"')) => text.extend(rest.next()),
            ('"' | '\'', None) => quote = Some(next),
            _ if quote == Some(next) => quote = None,
            _ => {}
        }
    }
    text
}
