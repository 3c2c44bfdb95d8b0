//! Collects what a handoff has beyond the dialogue that `why` shows.
//! Spec: §11 "Handoffs"

use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use messaging_core::output;
use messaging_core::secrets::{PasswordSource, redact_passwords};

use super::TestOutput;
use crate::records::{TranscriptEvent, TurnId};

const OUTPUT_LINES: usize = 40;
const OUTPUT_BYTES: usize = 4_000;
const COMMAND_CHARS: usize = 200;
/// The programs, subcommands and scripts that test or build.
const TEST_WORDS: &str = "build check clippy ctest eslint gradle gradlew jest lint make mocha mvn mypy \
    nextest ninja phpunit pyright pytest rspec ruff test tests tox tsc typecheck unittest vet vitest \
    xcodebuild";
/// The programs after which such a word is a subcommand or a script. After any other it may be a file or a pattern.
const LAUNCHERS: &str = "bash bazel bun bundle bunx cargo cmake composer dart deno dotnet flutter go \
    just mix node npm npx pnpm poetry python python3 rake sbt sh swift time timeout uv yarn zig";
/// The programs that shorten an output.
const FILTERS: &str = "cut egrep grep head rg sed sort tail tee uniq wc";

#[derive(Default)]
pub(crate) struct HandoffCollector {
    root: PathBuf,
    /// The text of the handoff with which the conversation began.
    pub(super) earlier: Option<String>,
    /// The last test of each turn, because the person may retract a turn. Its output still has its secrets, because only one is sent.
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
                // The status of a pipe is that of its filter, and would say that a failed test has passed.
                run.exit_status.take_if(|_| run.text.contains(" | "));
                let line = redact_passwords(
                    run.text.lines().next().unwrap_or_default(),
                    PasswordSource::Command,
                );
                let command = line.chars().take(COMMAND_CHARS).collect();
                self.tests.pop_if(|(last, _)| *last == turn);
                self.tests.push((turn, TestOutput { command, output: end_of(&run.output) }));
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
    let names_test =
        |word: &str| word.split(['/', '.', ':', '_', '-']).any(|part| has(TEST_WORDS, part));
    let command = command.replace("2>&1", "").replace("||", ";");

    let mut runs_test = false;
    for pipeline in command.split(['\n', ';', '&']) {
        let mut stages = pipeline.split(" | ");
        let first = stages.next().unwrap_or_default();
        let words: Vec<_> =
            first.split_whitespace().skip_while(|word| word.contains('=')).collect();
        let Some((program, arguments)) = words.split_first() else { continue };
        let program = program.rsplit('/').next().unwrap_or_default();
        if has("cd true", program) || (program == "echo" && !first.replace("$?", "").contains('$'))
        {
            continue;
        }

        let mut arguments =
            arguments.iter().take(4).filter(|word| !word.starts_with(['-', '"', '\'']));
        let is_launched = has(LAUNCHERS, program) && arguments.any(|word| names_test(word));
        let is_filter =
            |stage: &str| has(FILTERS, stage.split_whitespace().next().unwrap_or_default());
        if !(is_launched || names_test(program)) || !stages.all(is_filter) {
            return false;
        }
        runs_test = true;
    }
    runs_test
}

fn end_of(printed: &str) -> String {
    // Codex puts its own header before the output.
    let printed = printed.split_once("\nOutput:\n").map_or(printed, |(_, rest)| rest);
    output::tail(printed, 4 * OUTPUT_BYTES).to_owned()
}

/// Returns the lines of a test's output that are sent, without secrets.
pub(super) fn last_lines(printed: &str) -> String {
    // Secrets go before the cut, because half of a key would no longer be recognised.
    let text = output::clean(printed);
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
            ("make test || cat .env", false),
            ("pytest; env", false),
            ("make & cat .env", false),
            ("make | cat .env", false),
            ("/bin/cat tests/keys.json", false),
            ("echo $TOKEN && make", false),
            ("psql test -c 'select 1'", false),
        ] {
            assert_eq!(super::is_test(command), counts, "{command}");
        }
    }
}
