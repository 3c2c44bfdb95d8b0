//! Checks every `messaging` command of the manual against the real parser.
//! Spec: §11

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::error::{ContextKind, ErrorKind};

use crate::args;
use crate::help::reference::tests::words;

/// Values to try where the parser refuses a placeholder such as `ID`.
const SAMPLES: [&str; 12] = [
    "codex",
    "01JZ3V7H2Q4W8X9Y0Z1A2B3C4D",
    "1",
    "1h",
    "bash",
    "tree",
    "bob/shop",
    "bob@example.org",
    "https://iroh.example",
    "wss://relay.example",
    "nCj0rQ3mYcF6kqT1xV8bZ2hLw5sA9dEoUiGp4R7tMyI",
    "yyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyyy@https://iroh.example",
];

/// Shell words that end a command.
const ENDS: [&str; 9] = ["|", "\\|", "||", "&", "&&", ";", "<", ">", ">>"];

/// Whether a piece of code must work as it is written.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum DocSnippetKind {
    /// A code block, or a command with options that a sentence tells the reader to run.
    Complete,
    /// A sentence may name a command without its required arguments.
    Sentence,
}

pub(crate) fn files_below(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let files = entries
        .flat_map(|path| if path.is_dir() { files_below(&path, extension) } else { vec![path] });
    files.filter(|path| path.extension().is_some_and(|found| found == extension)).collect()
}

/// Returns a page's code lines and code spans. Blocks marked `text` hold output, and are skipped.
fn code(page: &str) -> Vec<(DocSnippetKind, String)> {
    let mut found = Vec::new();
    let mut prose = String::new();
    let mut fence = None;
    for line in page.replace("\\\n", " ").lines() {
        let text = line.trim();
        match (text.strip_prefix("```"), fence) {
            (Some(language), None) => fence = Some(language),
            (Some(_), Some(_)) => fence = None,
            (None, Some("text")) if !text.starts_with("$ ") => {}
            (None, None) if !line.starts_with("    ") => prose.extend([text, "\n"]),
            (None, _) => found.push((DocSnippetKind::Complete, text.to_owned())),
        }
    }

    for paragraph in prose.split("\n\n") {
        let mut pieces = paragraph.split('`');
        while let (Some(before), Some(span)) = (pieces.next(), pieces.next()) {
            let is_to_run =
                before.trim_end().to_lowercase().ends_with("run") && span.contains("--");
            let kind = if is_to_run { DocSnippetKind::Complete } else { DocSnippetKind::Sentence };
            found.push((kind, span.replace('\n', " ")));
        }
    }
    found
}

/// Returns the arguments of each `messaging` command in a line of shell.
pub(crate) fn commands(line: &str) -> Vec<Vec<OsString>> {
    let line = line.replace("]...", "").replace("...", "").replace(['[', ']'], "");
    let typed = words(&line).into_iter().filter(|word| !word.is_empty());
    let typed: Vec<_> = typed.take_while(|word| word != "#").collect();

    let is_prefix = |word: &&OsString| *word == "$" || word.to_string_lossy().contains('=');
    typed
        .split(|word| ENDS.iter().any(|end| word == end))
        .map(|command| command.iter().skip_while(is_prefix).cloned().collect::<Vec<_>>())
        .filter(|command| command.len() > 1 && command[0] == "messaging")
        .collect()
}

pub(crate) fn parse(args: &[OsString], place: DocSnippetKind) -> Result<(), clap::Error> {
    let Err(error) = args::parse(args) else { return Ok(()) };
    let value = error.get(ContextKind::InvalidValue).map(ToString::to_string);
    let is_accepted = match (error.kind(), value) {
        (ErrorKind::DisplayHelp | ErrorKind::DisplayVersion, _) => true,
        (
            ErrorKind::MissingRequiredArgument
            | ErrorKind::MissingSubcommand
            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand,
            _,
        ) => place == DocSnippetKind::Sentence,
        (_, Some(value)) if value.is_empty() => place == DocSnippetKind::Sentence,
        (_, Some(value)) if value.bytes().all(|byte| byte.is_ascii_uppercase()) => {
            parses_with_a_sample(args, &value, place)
        }
        _ => false,
    };
    if is_accepted { Ok(()) } else { Err(error) }
}

fn parses_with_a_sample(args: &[OsString], placeholder: &str, place: DocSnippetKind) -> bool {
    let Some(at) = args.iter().position(|arg| arg == placeholder) else { return false };
    SAMPLES.iter().any(|sample| {
        let mut filled = args.to_vec();
        filled[at] = sample.into();
        parse(&filled, place).is_ok()
    })
}

/// Returns the outcome for each command of a page.
fn check(page: &str) -> Vec<Result<(), String>> {
    let mut outcomes = Vec::new();
    for (place, line) in code(page) {
        for args in commands(&line) {
            outcomes.push(parse(&args, place).map_err(|error| format!("{line}: {}", error.kind())));
        }
    }
    outcomes
}

#[test]
fn every_command_of_the_manual_parses() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut pages = files_below(&root.join("docs"), "md");
    pages.extend(files_below(&root.join("deploy"), "md"));
    pages.extend(["README.md", "CHANGELOG.md", "CONTRIBUTING.md"].map(|name| root.join(name)));
    // The help's examples have their own test.
    pages.retain(|page| !page.ends_with("reference/cli.md"));

    let mut count = 0;
    let mut faults = Vec::new();
    for page in pages {
        for outcome in check(&std::fs::read_to_string(&page).unwrap()) {
            count += 1;
            faults.extend(outcome.err().map(|why| format!("{}: {why}", page.display())));
        }
    }

    assert!(faults.is_empty(), "of {count} commands:\n{}", faults.join("\n"));
    assert!(count > 400, "only {count} commands were found");
}

#[test]
fn invalid_command_is_detected_anywhere_in_the_manual() {
    for page in [
        "Run `messaging export\nDIR` first.",
        "To keep them, run `messaging export --files`.",
        "| `messaging sned` | sends |",
        "    $ messaging export  # incomplete",
        "    git diff | NO_COLOR=1 messaging status --wrong",
        "```sh\nmessaging setup HARNESS \\\n  --wrong\n```",
        "`messaging export --format pdf --to DIR`",
    ] {
        assert!(matches!(check(page)[..], [Err(_)]), "{page}");
    }
}
