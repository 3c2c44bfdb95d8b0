//! Checks every `messaging` command that an error, a hint or a note advises against the real parser.
//! Spec: §11

use std::ffi::OsString;
use std::path::Path;

use clap::error::{ContextKind, ErrorKind};

use crate::args::build_clap_command;
use crate::help::manual_tests::{self, DocSnippetKind, commands, files_below};
use crate::input::typo::visible_subcommands;
use crate::usage::command_name_from_args;

/// Stands for a word that `format!` fills in.
const VALUE: &str = "VALUE";

/// Returns a Rust file without its comments and tests, and with each string on one line.
fn shipped_code(source: &str) -> String {
    let code = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
    lines.collect::<Vec<_>>().join("\n").replace("\\\n", "").replace("\\\"", "'")
}

/// Replaces each placeholder that starts a word with [`VALUE`]. One at a word's end may add flags, and is left out.
fn fill_placeholders(template: &str) -> String {
    let mut pieces = template.split('{');
    let mut filled = pieces.next().unwrap().to_owned();
    for piece in pieces {
        if filled.ends_with([' ', '/', '@', '=', '#', '\'']) {
            filled += VALUE;
        }
        filled += piece.split_once('}').map_or("", |(_, rest)| rest);
    }
    filled
}

/// Lists the commands in backticks, and the strings that are nothing but a command.
fn advice(code: &str, root: &clap::Command) -> Vec<(DocSnippetKind, String)> {
    let mut found = Vec::new();
    for (at, _) in code.match_indices("messaging ") {
        let (before, rest) = code.split_at(at);
        let ends = ["`", "\"", "\n", "\\n", ", ", ": "].iter().filter_map(|end| rest.find(end));
        let text = &rest[..ends.min().unwrap_or(rest.len())];
        let names_command =
            text.split(' ').nth(1).is_some_and(|word| root.find_subcommand(word).is_some());

        if before.to_lowercase().ends_with("run `") {
            found.push((DocSnippetKind::Complete, fill_placeholders(text)));
        } else if before.ends_with('`') || (before.ends_with('"') && names_command) {
            found.push((DocSnippetKind::Sentence, fill_placeholders(text)));
        }
    }
    found
}

/// Whether some values make a command valid. A placeholder may also stand for a subcommand, or for flags.
fn can_parse(args: &[OsString], kind: DocSnippetKind, root: &clap::Command) -> bool {
    let Err(error) = manual_tests::parse(args, kind) else { return true };
    let Some(at) = args.iter().position(|arg| arg == VALUE) else { return false };

    let mut changed = args.to_vec();
    if error.get(ContextKind::InvalidSubcommand).is_some_and(|word| word.to_string() == VALUE) {
        let name = command_name_from_args(&args[..at]);
        let parent =
            name.split(' ').skip(1).try_fold(root, clap::Command::find_subcommand).unwrap();
        return visible_subcommands(parent).any(|verb| {
            changed[at] = verb.into();
            can_parse(&changed, DocSnippetKind::Sentence, root)
        });
    }

    // The last placeholder may stand for the flags that are missing, or for nothing.
    let ends_in_placeholder = changed.pop().is_some_and(|last| last == VALUE);
    ends_in_placeholder
        && (error.kind() == ErrorKind::MissingRequiredArgument || can_parse(&changed, kind, root))
}

/// Returns each command of a file, and whether it parses.
fn check(source: &str, root: &clap::Command) -> Vec<(String, bool)> {
    let mut outcomes = Vec::new();
    for (kind, line) in advice(&shipped_code(source), root) {
        outcomes
            .extend(commands(&line).iter().map(|args| (line.clone(), can_parse(args, kind, root))));
    }
    outcomes
}

#[test]
fn every_advised_command_parses() {
    let root = build_clap_command();
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let folders = ["cli", "crates", "daemon", "mcp", "relay"];

    let mut count = 0;
    let mut faults = Vec::new();
    for file in folders.iter().flat_map(|folder| files_below(&repository.join(folder), "rs")) {
        let name = file.strip_prefix(&repository).unwrap().to_string_lossy();
        if name.contains("test") {
            continue;
        }
        for (line, parses) in check(&std::fs::read_to_string(&file).unwrap(), &root) {
            count += 1;
            faults.extend((!parses).then(|| format!("{name}: {line}")));
        }
    }

    assert!(faults.is_empty(), "of {count} commands:\n{}", faults.join("\n"));
    assert!(count > 400, "only {count} commands were found");
}

#[test]
fn faulty_advice_is_detected() {
    let root = build_clap_command();
    for source in [
        r#""run `messaging team remove`.""#,
        r#""see `messaging sned {name}`.""#,
        r#"format!("`messaging request {verb} {id} --wrong` does it")"#,
        "\"Next: `messaging withdraw {id} \\\n    TEXT`\"",
        r#"format!("messaging allow {id} --wrong{flag}")"#,
    ] {
        assert!(matches!(check(source, &root)[..], [(_, false)]), "{source}");
    }
}
