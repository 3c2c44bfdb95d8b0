//! Works out what a shell command wrote into the files that it names.
//! Spec: §11 "Answers"
//!
//! Only the text that a command writes counts. `grep LINE a.py > hits` and `sed -i 's/LINE/other/' a.py` both have the line,
//! and neither wrote it.

use std::path::{Path, PathBuf};

use messaging_harness::shell::{ShellCommand, ShellLine};

use super::{FileEdit, script};
use crate::diff::FileDiff;
use crate::records::CommandRun;

/// The words that can stand before a program's name.
const WRAPPERS: [&str; 12] =
    ["sudo", "env", "command", "exec", "time", "do", "then", "else", "if", "{", "uv", "run"];
/// Git's commands that bring lines which were written elsewhere.
const GIT_MOVES: [&str; 14] = [
    "checkout",
    "switch",
    "restore",
    "reset",
    "stash",
    "pull",
    "merge",
    "rebase",
    "cherry-pick",
    "revert",
    "am",
    "apply",
    "mv",
    "worktree",
];
/// The same among other programs.
const FILE_MOVES: [&str; 8] = ["cp", "mv", "rsync", "tar", "unzip", "patch", "jj", "gh"];
/// A command without any of these writes no file, and need not be split.
const WRITING_SIGNS: [&str; 10] =
    [">", "<<", "tee ", "sed ", "perl ", "write", "patch", "apply", "-Content", "Out-File"];
/// What shells and editing programs print when a write fails. A later command can hide the status, as in `sed …; ls`.
const FAILURE_SIGNS: [&str; 11] = [
    "command not found",
    "error: corrupt patch",
    "hunk failed",
    "hunks failed",
    "no space left on device",
    "no such file or directory",
    "operation not permitted",
    "patch does not apply",
    "permission denied",
    "read-only file system",
    "traceback (most recent call last)",
];
/// How many edits one command can have, which keeps the time linear.
const MAX_EDITS: usize = 64;

/// Lists a command's edits, with paths relative to the conversation's folder. Of a command that may have failed, only the
/// changes that the harness saw count.
pub(crate) fn edits_of_command(run: &CommandRun) -> Vec<FileEdit> {
    if run.observed_edits.is_empty() && !WRITING_SIGNS.iter().any(|sign| run.text.contains(sign)) {
        return Vec::new();
    }

    let commands = ShellLine::split(&run.text).into_commands();
    let has_scratch = run.text.contains("mktemp");
    let mut folder = PathBuf::from(&run.folder);
    let mut edits = Vec::new();
    for (index, command) in commands.iter().enumerate() {
        let (program, arguments) = split_program(command);
        if let ("cd" | "pushd", [target]) = (program, arguments) {
            folder = resolve(&folder, target, has_scratch);
        }

        let piped = if command.is_piped { commands[..index].last() } else { None };
        let input = piped.map(printed_text).unwrap_or_default() + &command.input;
        for mut edit in written_by(command, &input).into_iter().take(MAX_EDITS - edits.len()) {
            edit.path = resolve(&folder, &edit.path, has_scratch).to_string_lossy().into_owned();
            edits.push(edit);
        }
    }

    if !edits.is_empty() && !has_succeeded(run) {
        edits.clear();
    }
    // What the harness saw is exact, but it also has the lines that `git checkout` or `cp` only brought there.
    if !commands.iter().any(moves_lines) {
        let is_observed = |edit: &FileEdit| {
            run.observed_edits.iter().any(|seen| Path::new(&seen.path) == Path::new(&edit.path))
        };
        edits.retain(|edit| !is_observed(edit));
        edits.extend(run.observed_edits.iter().cloned());
    }
    edits
}

pub(crate) fn runs_git_commit(run: &CommandRun) -> bool {
    run.text.contains("commit")
        && ShellLine::split(&run.text)
            .into_commands()
            .iter()
            .any(|command| git_verb(command) == Some("commit"))
}

fn has_succeeded(run: &CommandRun) -> bool {
    let reports_failure = |line: &str| {
        line.starts_with("sed: ") || FAILURE_SIGNS.iter().any(|sign| line.contains(sign))
    };
    run.exit_status == Some(0) && !run.output.to_ascii_lowercase().lines().any(reports_failure)
}

fn written_by(command: &ShellCommand, input: &str) -> Vec<FileEdit> {
    let (program, arguments) = split_program(command);
    let write = |file: &str, text: &str| {
        vec![FileEdit { overwrites: !command.appends, ..FileEdit::writing(file, text) }]
    };
    let operands = || arguments.iter().filter(|word| !word.starts_with('-'));
    match (
        program.trim_end_matches(|last: char| last.is_ascii_digit() || last == '.'),
        &command.output_file,
    ) {
        ("echo" | "printf", Some(file)) => write(file, &printed_text(command)),
        ("cat", Some(file)) => write(file, input),
        ("tee", _) => {
            let overwrites = !arguments.iter().any(|word| word == "-a" || word == "--append");
            FileEdit { overwrites, ..FileEdit::writing("", input) }.in_files(operands())
        }
        ("Set-Content" | "Add-Content" | "Out-File", _) => {
            let text = operands().skip(1).fold(input.to_owned(), |text, word| text + "\n" + word);
            operands().take(1).map(|file| FileEdit::writing(file, &text)).collect()
        }
        ("sed" | "gsed" | "perl", _) if is_in_place(arguments) => script::edits_of_sed(arguments),
        ("python" | "node" | "ruby" | "bun" | "perl", _) => {
            script::edits_of_program(&format!("{}\n{input}", arguments.join("\n")))
        }
        ("apply_patch", _) => {
            FileEdit::parse_codex_patch(&format!("{}\n{input}", arguments.join("\n")))
        }
        _ if program == "patch" || git_verb(command) == Some("apply") => {
            let is_undone = arguments
                .iter()
                .any(|word| ["-R", "--reverse", "--check"].contains(&word.as_str()));
            let files = if is_undone { Vec::new() } else { FileDiff::parse_all(input) };
            files.into_iter().map(|file| FileEdit::of_hunks(&file.path, file.hunks)).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns what a command prints, if its line says so.
fn printed_text(command: &ShellCommand) -> String {
    match split_program(command) {
        ("echo", words) => {
            let words: Vec<_> =
                words.iter().skip_while(|word| word.starts_with('-')).map(String::as_str).collect();
            // Some shells expand `\n`, and others do not.
            let text = words.join(" ");
            if text.contains("\\n") { format!("{text}\n{}", script::unescape(&text)) } else { text }
        }
        ("printf", words) => script::unescape(&words.join("\n")),
        ("cat", _) => command.input.clone(),
        // A here-string of PowerShell.
        _ if command.words[0].starts_with('@') => command.words.join(" "),
        _ => String::new(),
    }
}

/// Returns a command's program without its folder, and its arguments.
fn split_program(command: &ShellCommand) -> (&str, &[String]) {
    let is_before_program = |word: &String| WRAPPERS.contains(&word.as_str()) || word.contains('=');
    match command.words.iter().position(|word| !is_before_program(word)) {
        Some(index) => (
            command.words[index].rsplit('/').next().unwrap_or_default(),
            &command.words[index + 1..],
        ),
        None => ("", &[]),
    }
}

fn git_verb(command: &ShellCommand) -> Option<&str> {
    let ("git", mut arguments) = split_program(command) else { return None };
    while let [flag, rest @ ..] = arguments
        && flag.starts_with('-')
    {
        arguments = rest.get(usize::from(flag == "-C" || flag == "-c")..)?;
    }
    arguments.first().map(String::as_str)
}

fn moves_lines(command: &ShellCommand) -> bool {
    FILE_MOVES.contains(&split_program(command).0)
        || git_verb(command).is_some_and(|verb| {
            GIT_MOVES.contains(&verb) || (verb == "show" && command.output_file.is_some())
        })
}

fn is_in_place(arguments: &[String]) -> bool {
    arguments.iter().any(|word| {
        word.starts_with("--in-place")
            || (word.starts_with('-') && !word.starts_with("--") && word.contains('i'))
    })
}

/// Joins a path to a folder. A variable at its start most often stands for that folder, unless the command uses a temporary one.
fn resolve(folder: &Path, path: &str, has_scratch: bool) -> PathBuf {
    let (first, rest) = path.split_once('/').unwrap_or((path, ""));
    match std::env::home_dir() {
        Some(home) if ["~", "$HOME"].contains(&first) => home.join(rest),
        _ if first.starts_with('$') && (has_scratch || first.to_lowercase().contains("tmp")) => {
            std::env::temp_dir().join(rest)
        }
        _ if first.starts_with('$') => folder.join(rest),
        _ => folder.join(path),
    }
}
