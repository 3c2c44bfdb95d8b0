//! Collects what a handoff has beyond the dialogue that `why` shows.
//! Spec: §11 "Handoffs"

use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use messaging_core::output;
use messaging_share::redact_secrets;

use super::TestOutput;
use crate::records::{TranscriptEvent, TurnId};

const OUTPUT_LINES: usize = 40;
const OUTPUT_BYTES: usize = 4_000;
const COMMAND_CHARS: usize = 200;
/// The programs, subcommands and scripts that test or build.
const TEST_WORDS: &str = "build check clippy ctest eslint gradle gradlew jest lint make mocha mvn mypy \
    nextest ninja phpunit pyright pytest rspec ruff test tests tox tsc typecheck unittest vet vitest \
    xcodebuild";
/// The programs for which such a word is only a file or a pattern, and whose output may be anything.
const READERS: &str = "[ awk bat cat cd chmod cp curl diff echo fd find gh git grep head jq less ls \
    messaging mkdir mv nl printf rg rm sed tail test touch tree wc which";

#[derive(Default)]
pub(crate) struct HandoffCollector {
    root: PathBuf,
    /// The text of the handoff with which the conversation began.
    pub(super) earlier: Option<String>,
    /// The last test of each turn, because the person may retract a turn.
    pub(super) tests: Vec<(TurnId, TestOutput)>,
}

impl HandoffCollector {
    pub(crate) fn for_checkout(root: &Path) -> Self {
        Self { root: root.to_owned(), ..Self::default() }
    }

    /// Takes what it needs of an event, and leaves of a command only what matters on another computer.
    pub(crate) fn observe(&mut self, turn: TurnId, event: &mut TranscriptEvent) {
        match event {
            TranscriptEvent::Handoff(text) => self.earlier = Some(std::mem::take(text)),
            TranscriptEvent::Command(run) => {
                run.text = with_relative_paths(without_leading_cd(&run.text), &self.root);
                if !is_test(&run.text) {
                    return;
                }
                let line = redact_secrets(run.text.lines().next().unwrap_or_default());
                let command = line.chars().take(COMMAND_CHARS).collect();
                self.tests.pop_if(|(last, _)| *last == turn);
                self.tests.push((turn, TestOutput { command, output: last_lines(&run.output) }));
            }
            _ => {}
        }
    }
}

/// Writes the paths in a text relative to the checkout, or else to the home folder.
pub(super) fn with_relative_paths(text: &str, root: &Path) -> String {
    let below = |folder: &Path| format!("{}{MAIN_SEPARATOR}", folder.display());
    let text = text.replace(&below(root), "");
    match std::env::home_dir().filter(|home| home.parent().is_some()) {
        Some(home) => text.replace(&below(&home), &below(Path::new("~"))),
        None => text,
    }
}

fn without_leading_cd(command: &str) -> &str {
    match command.trim().split_once('\n') {
        Some((first, rest)) if first.starts_with("cd ") && !first.contains(['&', ';']) => rest,
        _ => command,
    }
}

/// Whether a command line runs a test or a build, and prints nothing else but what a pipe makes of that.
fn is_test(command: &str) -> bool {
    let has = |list: &str, word: &str| list.split(' ').any(|listed| listed == word);
    let mut runs_test = false;
    for pipeline in command.split(['\n', ';']).flat_map(|line| line.split("&&")) {
        let first = pipeline.split('|').next().unwrap_or_default();
        let words: Vec<_> =
            first.split_whitespace().skip_while(|word| word.contains('=')).collect();
        match words.first() {
            None | Some(&("cd" | "echo")) => {}
            Some(program) if has(READERS, program) => return false,
            Some(_) => {
                let names = words.iter().take(5).filter(|word| !word.starts_with(['-', '"', '\'']));
                let mut parts = names.flat_map(|name| name.split(['/', '.', ':', '_', '-']));
                runs_test |= parts.any(|part| has(TEST_WORDS, part));
            }
        }
    }
    runs_test
}

fn last_lines(printed: &str) -> String {
    // Codex puts its own header before the output.
    let printed = printed.split_once("\nOutput:\n").map_or(printed, |(_, rest)| rest);
    // Secrets go before the cut, because half of a key would no longer be recognised.
    let text = redact_secrets(&output::clean(output::tail(printed, 4 * OUTPUT_BYTES)));
    let lines: Vec<_> = output::tail(text.trim_end(), OUTPUT_BYTES).lines().collect();
    lines[lines.len().saturating_sub(OUTPUT_LINES)..].join("\n")
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_a_command_that_just_tests_or_builds_counts() {
        for (command, counts) in [
            ("cargo test -p shop 2>&1 | tail -20", true),
            ("cd web && CI=1 npm run test:unit; echo done", true),
            ("python3 -m pytest -q", true),
            ("./run_tests.sh", true),
            ("cat tests/secrets.json", false),
            ("rg check src", false),
            ("make; cat .env", false),
            ("python3 -c 'check = 1'", false),
            ("env", false),
        ] {
            assert_eq!(super::is_test(command), counts, "{command}");
        }
    }
}
