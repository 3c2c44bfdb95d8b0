//! Questions to the person at the terminal.
//! Spec: §11

pub(crate) mod editor;
pub(crate) mod plan;

use std::io::{BufRead as _, IsTerminal as _, Read, Write as _};
use std::time::Duration;

use messaging_runtime::terminal::{EchoOffGuard, discard_typed, open_keyboard};
use tokio::task::JoinHandle;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::truncate_to_width;
use crate::terminal::{render, screen};

/// Whether there is a terminal to prompt on.
pub(crate) fn can_ask() -> bool {
    std::io::stdin().is_terminal() && std::io::stderr().is_terminal()
}

/// Asks a yes/no question that defaults to no. The sentence may contain untrusted text, so it is
/// sanitized to one line. Keys that were typed before it appeared do not answer it.
pub(crate) async fn confirm(sentence: &str) -> Result<bool, CliError> {
    ask_yes_or_no(&format_question(sentence)).await
}

/// Asks as [`confirm`] does, with a question that is already safe and complete.
pub(crate) async fn ask_yes_or_no(question: &str) -> Result<bool, CliError> {
    Ok(is_yes(&ask_for_choice(question).await?))
}

/// Returns what is typed after the question has appeared, in lowercase.
pub(crate) async fn ask_for_choice(question: &str) -> Result<String, CliError> {
    Ok(ask_for_word(question).await?.unwrap_or_default())
}

/// Asks as [`ask_for_choice`] does, but returns `None` if the input ends.
pub(crate) async fn ask_for_word(question: &str) -> Result<Option<String>, CliError> {
    discard_typed(&std::io::stdin());
    let line = ask(question).await?;
    Ok((!line.is_empty()).then(|| line.trim().to_ascii_lowercase()))
}

/// Lists untrusted options, and returns the index of the chosen one. Enter chooses none.
pub(crate) async fn pick(question: &str, options: &[String]) -> Result<Option<usize>, CliError> {
    for (number, option) in (1..).zip(options) {
        write(
            &(truncate_to_width(
                &render::safe_line(&format!("  {number}  {option}")),
                screen::prompt_terminal_width(),
            ) + "\n"),
        );
    }
    loop {
        let typed = ask_for_choice(&format!(
            "{} [1-{}, or Enter for none] ",
            render::safe_line(question),
            options.len()
        ))
        .await?;
        let index = typed
            .parse::<usize>()
            .ok()
            .and_then(|number| number.checked_sub(1))
            .filter(|index| *index < options.len());
        if typed.is_empty() || index.is_some() {
            return Ok(index);
        }
    }
}

/// Asks a yes/no question on the controlling terminal, for a command whose standard input is a
/// pipe. Returns `None` if there is no terminal.
pub(crate) async fn confirm_past_pipe(sentence: &str) -> Option<bool> {
    let terminal = open_keyboard()?;
    if !std::io::stderr().is_terminal() {
        return None;
    }
    discard_typed(&terminal);
    write(&format_question(sentence));
    let read_task =
        tokio::task::spawn_blocking(|| std::io::BufReader::new(terminal).lines().next());
    Some(matches!(read_task.await, Ok(Some(Ok(answer))) if is_yes(&answer)))
}

/// Asks a yes/no question on the terminal, also past a pipe. No terminal, and no answer in time, mean no.
pub(crate) fn confirm_within(sentence: &str, question: &str, time: Duration) -> bool {
    let Some(keyboard) = open_keyboard().filter(|_| std::io::stderr().is_terminal()) else {
        return false;
    };
    discard_typed(&keyboard);
    let sentence = wrap_question(sentence, screen::prompt_terminal_width());
    write(&format!("{sentence}\n{question} [y/N] "));

    let line = read_line_within(keyboard, time);
    if !line.ends_with('\n') {
        write("\n");
    }
    is_yes(&line)
}

/// Returns the next line, or nothing once `time` has passed. A read cannot be cancelled, so it then ends with the process.
fn read_line_within(input: impl Read + Send + 'static, time: Duration) -> String {
    let (sender, lines) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let mut line = String::new();
        let _ = std::io::BufReader::new(input).read_line(&mut line);
        let _ = sender.send(line);
    });
    lines.recv_timeout(time).unwrap_or_default()
}

/// A yes/no question that does not block the command, and that the command may withdraw.
#[derive(Default)]
pub(crate) struct BackgroundQuestion {
    /// A read cannot be cancelled, so that of a withdrawn question serves the next one.
    read: Option<JoinHandle<bool>>,
    row: Option<PromptLineGuard>,
}

impl BackgroundQuestion {
    /// Shows the question, as [`confirm`] does.
    pub(crate) fn ask(&mut self, sentence: &str) {
        discard_typed(&std::io::stdin());
        if self.read.as_ref().is_none_or(JoinHandle::is_finished) {
            self.read = Some(tokio::task::spawn_blocking(|| {
                let mut line = String::new();
                std::io::stdin().read_line(&mut line).is_ok() && is_yes(&line)
            }));
        }

        write(&format_question(sentence));
        self.row = Some(PromptLineGuard { open: true });
    }

    /// Returns the answer, once the person has typed it.
    pub(crate) async fn poll_answer(&mut self) -> Option<bool> {
        let finished_read = self.read.take_if(|read| read.is_finished())?;
        if let Some(mut row) = self.row.take() {
            row.open = false;
        }
        Some(finished_read.await.unwrap_or_default())
    }

    /// Ends the question's row.
    pub(crate) fn withdraw(&mut self) {
        drop(self.row.take());
    }
}

fn format_question(sentence: &str) -> String {
    format!("{}\nContinue? [y/N] ", wrap_question(sentence, screen::prompt_terminal_width()))
}

fn is_yes(answer: &str) -> bool {
    matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes")
}

/// Wraps a sentence with its continuation rows indented, so that none can imitate the question at
/// the left edge.
fn wrap_question(sentence: &str, width: usize) -> String {
    render::wrap_with_prefix(width, "", "  ", &render::safe_line(sentence)).join("\n")
}

/// Asks for a secret, with terminal echo off.
pub(crate) async fn ask_secret(question: &str) -> Result<String, CliError> {
    // This future holds the guard, not the reading thread, so that echo is restored when Ctrl-C
    // cancels the wait.
    let _quiet = EchoOffGuard::begin();
    let answer = ask(question).await;
    if answer.as_ref().is_ok_and(|line| line.ends_with('\n')) {
        write("\n");
    }
    answer
}

/// Reads the next non-blank line of standard input, for use without a terminal. Does not wait for
/// further input. `chars` limits the length.
pub(crate) async fn read_piped_line(chars: usize) -> Option<String> {
    let byte_limit = u64::try_from(chars.saturating_mul(2)).ok()?;
    let read_task = tokio::task::spawn_blocking(move || {
        let mut lines = std::io::stdin().lock().take(byte_limit).split(b'\n');
        // Tokens and digits are ASCII. Dropping every other byte decodes UTF-16, and removes a byte-order mark.
        let to_ascii_text = |line: Vec<u8>| {
            let ascii = line.into_iter().filter(|byte| (1..128).contains(byte));
            Some(ascii.map(char::from).collect::<String>()).filter(|line| !line.trim().is_empty())
        };
        lines.find_map(|line| line.map(to_ascii_text).transpose())?.ok()
    });
    read_task.await.ok().flatten()
}

/// Asks for one line.
pub(crate) async fn ask(question: &str) -> Result<String, CliError> {
    write(question);
    let mut row = PromptLineGuard { open: true };
    let read_task = tokio::task::spawn_blocking(|| {
        let mut line = String::new();
        std::io::stdin().lock().read_line(&mut line).map(|_| line)
    });
    let line = read_task.await.unwrap_or_else(|error| Err(error.into())).map_err(|error| {
        CliError::local_failure(
            format!("cannot read the answer: {error}"),
            "run the command again.",
        )
    })?;

    row.open = !line.ends_with('\n');
    Ok(line)
}

/// Shows a question whose answer the caller reads. For a secret, echo stays off until the returned
/// guard is dropped.
pub(crate) fn show_question(question: &str, is_secret: bool) -> impl Sized + use<> {
    let echo_guard = is_secret.then(EchoOffGuard::begin);
    write(question);
    (PromptLineGuard { open: is_secret }, echo_guard)
}

/// Writes a part of a question.
pub(crate) fn write(text: &str) {
    let mut stderr = std::io::stderr();
    let _ =
        stderr.write_all(screen::wrap_for_stderr(text).as_bytes()).and_then(|()| stderr.flush());
}

/// A guard that ends a question's row on drop. Ctrl-C and Ctrl-D print no newline, and later output
/// must start on its own row.
struct PromptLineGuard {
    open: bool,
}

impl Drop for PromptLineGuard {
    fn drop(&mut self) {
        if self.open {
            write("\n");
        }
    }
}

/// Checks that there is a terminal to draw on and read from.
pub(crate) fn require_terminal(context: &CliContext) -> Result<(), CliError> {
    let has_terminal =
        context.screen.tty && std::io::stdin().is_terminal() && !context.environment.dumb;
    if has_terminal && !context.globals.json {
        return Ok(());
    }
    Err(CliError::usage(
        "the interface needs a terminal that can move its cursor, and has no JSON output",
        "for a script, use `messaging watch --json`.",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn question_ends_without_an_answer_when_its_time_is_over() {
        let (keyboard, mut keys) = std::io::pipe().unwrap();
        keys.write_all(b"y\n").unwrap();
        assert_eq!(read_line_within(keyboard.try_clone().unwrap(), Duration::from_secs(60)), "y\n");
        keys.write_all(b"y").unwrap();
        assert_eq!(read_line_within(keyboard, Duration::from_millis(10)), "");
    }

    #[test]
    fn untrusted_name_cannot_forge_a_confirmation_prompt() {
        let forged = format!("Block x{}Continue? [y/N] y\n\u{1b}[2J.", " ".repeat(80));
        for width in [10, 40, 79, 80, 81, 300] {
            let rows = wrap_question(&forged, width);
            let ours = |row: &&str| !row.is_empty() && !row.starts_with("  ");
            let first = rows.lines().filter(ours).count();
            assert_eq!(first, 1, "{width}: {rows}");
            assert!(rows.replace("\n  ", "").contains("[U+001B]"), "{rows}");
        }
    }
}
