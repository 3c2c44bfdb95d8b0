//! Finds the files that a shell line reads, if it does nothing else.
//! Spec: §11 "Guarded turns"

use super::rules::{GuardRefusalReason, ToolCallReadPaths};
use super::strict_line::{self, PlainShellCommand, ShellLineNotPlainError};

/// The options that a command may have.
struct AllowedShellOptions {
    /// The letters that take no value.
    switches: &'static str,
    /// The letters that take a number.
    counts: &'static str,
    /// The long options, separated by spaces. One that ends with `=` takes any value.
    long: &'static str,
}

const NO_OPTIONS: AllowedShellOptions = AllowedShellOptions { switches: "", counts: "", long: "" };
const LONG_SEARCH: &str = "--line-number --ignore-case --fixed-strings --word-regexp --count --files-with-matches --invert-match --color=never";
const HEAD: AllowedShellOptions = AllowedShellOptions { counts: "nc", ..NO_OPTIONS };
const GREP: AllowedShellOptions =
    AllowedShellOptions { switches: "EFHIchilnovwx", counts: "ABCm", long: LONG_SEARCH };
const RIPGREP: AllowedShellOptions = AllowedShellOptions { switches: "FHNScilnovwx", ..GREP };
const GIT_GREP: AllowedShellOptions = AllowedShellOptions { switches: "EFHIPWchilnopvw", ..GREP };
const GIT_STATUS: AllowedShellOptions =
    AllowedShellOptions { switches: "bs", counts: "", long: "--branch --porcelain --short" };
const GIT_LOG: AllowedShellOptions = AllowedShellOptions {
    switches: "i",
    counts: "n",
    long: "--author= --date= --decorate --follow --format= --graph --grep= --max-count= --name-only --name-status --no-merges --oneline \
           --pretty= --reverse --since= --stat --until=",
};

/// A command's operands.
#[derive(Default)]
struct ShellOperands<'a> {
    before_dashes: Vec<&'a str>,
    after_dashes: Vec<&'a str>,
    /// Whether `-e` gave the pattern.
    has_pattern: bool,
}

impl<'a> ShellOperands<'a> {
    fn all(self) -> Vec<&'a str> {
        [self.before_dashes, self.after_dashes].concat()
    }

    fn without_pattern(mut self) -> Result<Self, GuardRefusalReason> {
        if !self.has_pattern {
            let first = if self.before_dashes.is_empty() {
                &mut self.after_dashes
            } else {
                &mut self.before_dashes
            };
            first.first().ok_or(GuardRefusalReason::NeedsApproval)?;
            first.remove(0);
        }
        Ok(self)
    }
}

pub(super) fn reads(line: &str) -> Result<ToolCallReadPaths, GuardRefusalReason> {
    let commands = strict_line::split(line).map_err(|why| match why {
        ShellLineNotPlainError::Glob => GuardRefusalReason::Search,
        ShellLineNotPlainError::Background => GuardRefusalReason::StartsTurn,
        ShellLineNotPlainError::Other => GuardRefusalReason::NeedsApproval,
    })?;

    let mut reads = ToolCallReadPaths::default();
    for command in &commands {
        add_command(command, &mut reads)?;
    }
    Ok(reads)
}

fn add_command(
    command: &PlainShellCommand,
    reads: &mut ToolCallReadPaths,
) -> Result<(), GuardRefusalReason> {
    let words = Vec::from_iter(command.words.iter().map(String::as_str));
    let switches = |switches| AllowedShellOptions { switches, ..NO_OPTIONS };
    let files = match words[..] {
        ["pwd"] | ["echo", ..] => return Ok(()),
        ["cd" | "pushd" | "find" | "fd" | "tree", ..] => return Err(GuardRefusalReason::Search),
        ["grep" | "ls", ref rest @ ..] if is_recursive(rest, words.first() == Some(&"grep")) => {
            return Err(GuardRefusalReason::Search);
        }
        ["ls", ref rest @ ..] => {
            reads.places.extend(
                operands(rest, &switches("1AFadhlrt"))?.all().into_iter().map(str::to_owned),
            );
            return Ok(());
        }
        ["git", "--no-pager", ref rest @ ..] | ["git", ref rest @ ..] => {
            return add_git(rest, reads);
        }
        ["cat", ref rest @ ..] => operands(rest, &switches("bn"))?.all(),
        ["head" | "tail", ref rest @ ..] => operands(rest, &HEAD)?.all(),
        ["nl", "-ba", ref rest @ ..] | ["nl", ref rest @ ..] => operands(rest, &NO_OPTIONS)?.all(),
        ["wc", ref rest @ ..] => operands(rest, &switches("clmw"))?.all(),
        ["sed", "-n", script, ref rest @ ..] if prints_lines(script) => {
            operands(rest, &NO_OPTIONS)?.all()
        }
        ["grep", ref rest @ ..] => operands(rest, &GREP)?.without_pattern()?.all(),
        ["rg", ref rest @ ..]
            if rest.iter().any(|word| ["--files", "-g", "--glob"].contains(word)) =>
        {
            return Err(GuardRefusalReason::Search);
        }
        ["rg", ref rest @ ..] => match operands(rest, &RIPGREP)?.without_pattern()?.all() {
            files if files.is_empty() && !command.is_piped => {
                return Err(GuardRefusalReason::Search);
            }
            files => files,
        },
        _ => return Err(GuardRefusalReason::NeedsApproval),
    };

    if files.is_empty() && !command.is_piped {
        return Err(GuardRefusalReason::NeedsApproval);
    }
    reads.files.extend(files.into_iter().map(str::to_owned));
    Ok(())
}

fn add_git(words: &[&str], reads: &mut ToolCallReadPaths) -> Result<(), GuardRefusalReason> {
    match words {
        ["grep", rest @ ..] => {
            let found = operands(rest, &GIT_GREP)?;
            // Git skips a `--` before the pattern, and reads revisions after it.
            if !found.has_pattern && found.before_dashes.is_empty() {
                return Err(GuardRefusalReason::NeedsApproval);
            }
            // An operand that is no path would be a revision, such as a stash with untracked files.
            reads
                .places
                .extend(found.without_pattern()?.before_dashes.into_iter().map(str::to_owned));
        }
        ["ls-files", rest @ ..] => drop(operands(rest, &NO_OPTIONS)?),
        ["status", rest @ ..] => drop(operands(rest, &GIT_STATUS)?),
        // `%G`, also with a modifier, starts the program that checks signatures.
        ["log", rest @ ..] if !rest.iter().any(|word| word.contains('%') && word.contains('G')) => {
            drop(operands(rest, &GIT_LOG)?)
        }
        _ => return Err(GuardRefusalReason::NeedsApproval),
    }
    Ok(())
}

fn is_recursive(words: &[&str], is_grep: bool) -> bool {
    let letters: &[char] = if is_grep { &['r', 'R'] } else { &['R'] };
    words.iter().any(|word| match word.strip_prefix("--") {
        Some(long) => long.ends_with("recursive"),
        None => word.starts_with('-') && word.contains(letters),
    })
}

/// Whether a script of sed is `Np`, `N,Mp` or `N,$p`.
fn prints_lines(script: &str) -> bool {
    script
        .strip_suffix('p')
        .is_some_and(|range| range.splitn(2, ',').all(|line| line == "$" || is_number(line)))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Errors: an option is not allowed.
fn operands<'a>(
    words: &[&'a str],
    allowed: &AllowedShellOptions,
) -> Result<ShellOperands<'a>, GuardRefusalReason> {
    let mut found = ShellOperands::default();
    let mut words = words.iter().copied();
    while let Some(word) = words.next() {
        let is_allowed = match word.strip_prefix('-') {
            None => {
                found.before_dashes.push(word);
                true
            }
            Some("-") => {
                found.after_dashes.extend(words.by_ref());
                true
            }
            Some(long) if long.starts_with('-') => {
                let mut names = allowed.long.split(' ');
                names.any(|name| name == word || (name.ends_with('=') && word.starts_with(name)))
            }
            // After an operand, a program without GNU's parser takes the pattern for a file.
            Some("e") if allowed.long == LONG_SEARCH && found.before_dashes.is_empty() => {
                found.has_pattern = true;
                words.next().is_some()
            }
            Some(count) if is_number(count) => !allowed.counts.is_empty(),
            Some(letters) => {
                let rest = letters.trim_start_matches(|letter| allowed.switches.contains(letter));
                match rest.strip_prefix(|letter| allowed.counts.contains(letter)) {
                    Some("") => {
                        words.next().is_some_and(|count| is_number(count.trim_start_matches('+')))
                    }
                    Some(count) => is_number(count),
                    None => rest.is_empty() && !letters.is_empty(),
                }
            }
        };
        if !is_allowed {
            return Err(GuardRefusalReason::NeedsApproval);
        }
    }
    Ok(found)
}
