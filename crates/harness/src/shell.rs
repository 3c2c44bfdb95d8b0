//! Writes a command line for the shell in which a harness runs hooks, and splits the lines that agents run.
//! Spec: §11

mod line;

use messaging_runtime::program::quoted;

pub(crate) use self::line::ShellLinePart;
pub use self::line::{ShellCommand, ShellLine};

/// A shell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookShell {
    /// `sh`.
    Posix,
    /// Git Bash, which Claude Code uses on Windows.
    GitBash,
    /// PowerShell, which Codex, Gemini CLI and Cursor use on Windows.
    PowerShell,
}

impl HookShell {
    /// Returns the shell of Claude Code, or of the other harnesses, on this system.
    #[must_use]
    pub const fn of(is_claude_code: bool) -> Self {
        match (cfg!(windows), is_claude_code) {
            (false, _) => Self::Posix,
            (true, true) => Self::GitBash,
            (true, false) => Self::PowerShell,
        }
    }

    /// Joins a program and its arguments. On Windows, paths get forward slashes, so that most need
    /// no quotes and work in both Git Bash and PowerShell.
    #[must_use]
    pub fn command_line(self, words: &[String]) -> String {
        let quote_word = |word: &String| match self {
            Self::Posix => quoted(word),
            Self::GitBash => quoted(&word.replace('\\', "/")),
            Self::PowerShell => quote_for_powershell(&word.replace('\\', "/")),
        };
        let line = words.iter().map(quote_word).collect::<Vec<_>>().join(" ");
        // PowerShell would print a quoted program instead of running it.
        if self == Self::PowerShell && line.starts_with('\'') { format!("& {line}") } else { line }
    }

    /// Writes a line that does nothing, and succeeds, where its program is missing.
    ///
    /// A program without a folder is a project's, whose files other systems read too. Its line works
    /// in both `sh` and PowerShell, as does one for Git Bash, which may not be installed.
    pub(crate) fn line_if_installed(self, words: &[String]) -> String {
        let program = words.get(..1).unwrap_or_default();
        let is_on_path = !program.concat().contains(['/', '\\']);
        let posix_shell = if self == Self::Posix { self } else { Self::GitBash };
        let existence_check = if is_on_path {
            format!("command -v {} >/dev/null", posix_shell.command_line(program))
        } else {
            format!("[ -x {} ]", posix_shell.command_line(program))
        };
        let posix_line = format!("{existence_check}{SH_GUARD}{}", posix_shell.command_line(words));
        let powershell = format!("{POWERSHELL_GUARD}{}", Self::PowerShell.command_line(words));

        let fits_comment = !posix_line.contains("#>") && !posix_line.contains('\n');
        if (is_on_path || self == Self::GitBash) && fits_comment {
            // PowerShell skips from `<#` to `#>`, and `sh` skips from `#>` to the end.
            return format!("echo `# <#` >/dev/null; {posix_line} #> | Out-Null; {powershell}");
        }
        if self == Self::PowerShell { powershell } else { posix_line }
    }

    /// Returns what follows the check for a missing program, if the line has one.
    pub(crate) fn strip_guard(line: &str) -> Option<&str> {
        line.strip_prefix(POWERSHELL_GUARD).or_else(|| Some(line.split_once(SH_GUARD)?.1))
    }

    /// Returns the program that the start of a line names, whichever shell it is for.
    #[must_use]
    pub fn parse_program(start: &str) -> String {
        let line_start = Self::strip_guard(start).unwrap_or(start);
        let Some(powershell_call) = line_start.strip_prefix("& ") else {
            return line_start.trim_matches(['\'', '"']).replace(r"'\''", "'");
        };
        let unquoted_program = powershell_call.trim_matches(['\'', '"']).to_owned();
        QUOTES.iter().fold(unquoted_program, |text, quote| {
            text.replace(&format!("{quote}{quote}"), &quote.to_string())
        })
    }
}

/// What follows the test for the program in `sh`. `exec` keeps the harness as the hook's parent.
const SH_GUARD: &str = " || exit 0; exec ";

/// Ends PowerShell silently when it cannot find the program.
const POWERSHELL_GUARD: &str = "trap { exit 0 }; ";
/// The characters that PowerShell treats as a single quote.
const QUOTES: [char; 5] = ['\'', '‘', '’', '‚', '‛'];

fn quote_for_powershell(word: &str) -> String {
    if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "/._-:".contains(c)) {
        return word.to_owned();
    }
    let escaped_chars =
        word.chars().flat_map(|c| std::iter::repeat_n(c, 1 + usize::from(QUOTES.contains(&c))));
    format!("'{}'", escaped_chars.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_windows_path_is_one_word_in_each_shell_and_is_read_back() {
        for (path, bash, powershell) in [
            (r"C:\bin\messaging.exe", "C:/bin/messaging.exe", "C:/bin/messaging.exe"),
            (r"C:\My $tools\m.exe", "'C:/My $tools/m.exe'", "& 'C:/My $tools/m.exe'"),
            (r"C:\O'Neil’s\m.exe", r"'C:/O'\''Neil’s/m.exe'", "& 'C:/O''Neil’’s/m.exe'"),
            (r"C:\a,b\m.exe", "C:/a,b/m.exe", "& 'C:/a,b/m.exe'"),
        ] {
            for (shell, start) in [(HookShell::GitBash, bash), (HookShell::PowerShell, powershell)]
            {
                assert_eq!(
                    shell.command_line(&[path.to_owned(), "hook".to_owned()]),
                    format!("{start} hook")
                );
                assert_eq!(HookShell::parse_program(start), path.replace('\\', "/"));

                let guarded = shell.line_if_installed(&[path.to_owned(), "hook".to_owned()]);
                let (guarded_start, _) = guarded.split_once(" hook").unwrap();
                assert_eq!(
                    HookShell::parse_program(guarded_start),
                    HookShell::parse_program(start)
                );
            }
        }
    }
}
