//! Tickets, cards and links from an argument, a pipe or the terminal.
//! Spec: §11, §4 "Invites"

use std::io::{BufRead as _, IsTerminal as _, Read as _};
use std::time::Duration;

use messaging_core::directory::LinkRequest;
use messaging_core::input::{self, PasteError};
use messaging_core::limits::TICKET_CHARS;
use messaging_core::ticket::{AdmitCard, InviteTicket, TeamCard, TextForm};
use messaging_ipc::scalars::Secret;
use messaging_runtime::terminal;

use crate::error::CliError;
use crate::terminal::prompt;

/// Each kind's prefix, its name, and the command that reads it.
const KINDS: [(&str, &str, &str); 4] = [
    (InviteTicket::PREFIX, "invite ticket", "team join"),
    (TeamCard::PREFIX, "team card", "team pair"),
    (AdmitCard::PREFIX, "device card", "team add"),
    (LinkRequest::PREFIX, "device link", "approve"),
];

/// The maximum number of input bytes searched for a ticket. It leaves room for an email around the
/// ticket.
const MOST_BYTES: usize = 16 * TICKET_CHARS;

/// The maximum number of lines searched. The whole input is searched again after each line, so this limits the time.
const MOST_LINES: usize = 1_000;

/// The longest pause between the parts of one paste.
const PASTE_GAP: Duration = Duration::from_millis(100);

/// Pasted input. It may contain a secret, so it has no `Debug`.
pub(crate) struct PastedInput(Vec<u8>);

impl PastedInput {
    /// Wraps a command-line argument.
    pub(crate) fn of(text: &str) -> Self {
        Self(text.into())
    }

    /// Reads lines of standard input until they contain a complete `T`, without waiting for more.
    /// On a terminal, empty lines also end the input.
    pub(crate) async fn read<T: TextForm>(question: &str, is_secret: bool) -> Self {
        let _asking = prompt::can_ask().then(|| prompt::show_question(question, is_secret));
        let read_task = tokio::task::spawn_blocking(|| read_pasted_lines(T::PREFIX));
        let text = read_task.await.unwrap_or_default();

        // The shell would run the lines that were pasted after the ticket.
        if prompt::can_ask() {
            terminal::discard_typed(&std::io::stdin());
        }
        Self(text)
    }

    /// Whether the input is not empty and no longer than the longest ticket.
    pub(crate) fn has_plausible_size(&self) -> bool {
        (1..=TICKET_CHARS).contains(&self.0.trim_ascii().len()) && !self.is_at_limit()
    }

    fn is_at_limit(&self) -> bool {
        self.0.len() >= MOST_BYTES || self.0.split(|byte| *byte == b'\n').count() > MOST_LINES
    }

    fn is_blank(&self) -> bool {
        self.0.trim_ascii().is_empty()
    }

    /// Extracts the `T` as one line. Errors: a usage error that names the cause but quotes none of
    /// the input.
    fn extract_line<T: TextForm>(&self) -> Result<String, CliError> {
        let prefix = T::PREFIX;
        let name = kind_name::<T>();
        let paste_whole_hint = format!("paste the whole {name}, starting with `{prefix}`");
        find_pasted(&self.0, prefix).map_err(|error| {
            let other_kind = KINDS.iter().find(|(other, ..)| find_pasted(&self.0, other).is_ok());
            match (error, other_kind) {
                _ if self.is_at_limit() => CliError::usage(
                    format!("there is no whole {name} in the first {MOST_LINES} lines or {} KiB of the input", MOST_BYTES / 1_024),
                    paste_whole_hint,
                ),
                (PasteError::Incomplete, _) => CliError::usage(
                    format!("the {name} is incomplete or damaged"),
                    paste_whole_hint,
                ),
                (PasteError::Missing, Some((_, other_kind, command))) => CliError::usage(
                    format!("wrong input: expected the {name}, found the {other_kind}"),
                    format!(
                        "give the {other_kind} to `messaging {command}`, or {paste_whole_hint}"
                    ),
                ),
                (PasteError::Missing, None) if self.is_blank() => CliError::usage(
                    format!("there is no {name} on standard input"),
                    paste_whole_hint,
                ),
                (PasteError::Missing, None) => CliError::usage(
                    format!("the {name} is missing or incomplete"),
                    paste_whole_hint,
                ),
            }
        })
    }

    /// Extracts the `T` as a secret for the daemon. Errors: as `line`.
    pub(crate) fn extract_secret<T: TextForm>(&self) -> Result<Secret<TICKET_CHARS>, CliError> {
        Secret::parse(&self.extract_line::<T>()?).map_err(|_| damaged_input_error::<T>())
    }

    /// Decodes every complete `T`.
    pub(crate) fn decode_all<T: TextForm>(&self) -> Vec<T> {
        let decode = |part: &str| Self::of(&format!("{}{part}", T::PREFIX)).decode().ok();
        let text = lowercase_prefix(&self.0, T::PREFIX);
        String::from_utf8_lossy(&text).split(T::PREFIX).skip(1).filter_map(decode).collect()
    }

    /// Extracts and decodes the `T`. Errors: as `line`.
    pub(crate) fn decode<T: TextForm>(&self) -> Result<T, CliError> {
        T::decode(&self.extract_line::<T>()?).map_err(|_| damaged_input_error::<T>())
    }
}

fn damaged_input_error<T: TextForm>() -> CliError {
    let message = format!("the {} is damaged, or from another version", kind_name::<T>());
    CliError::usage(message, "ask for a new one.")
}

/// Reads a card from the arguments, or else from standard input. An unquoted, line-wrapped card
/// arrives as several arguments.
pub(crate) async fn read_card<T: TextForm>(words: &[String]) -> Result<T, CliError> {
    match words.join(" ").as_str() {
        "" | "-" => PastedInput::read::<T>("Card: ", false).await.decode(),
        text => PastedInput::of(text).decode(),
    }
}

fn kind_name<T: TextForm>() -> &'static str {
    KINDS.iter().find(|(prefix, ..)| *prefix == T::PREFIX).map_or("text", |(_, name, _)| name)
}

/// Finds the text with this prefix, even between Markdown's underscores, which are also base64 characters.
fn find_pasted(text: &[u8], prefix: &str) -> Result<String, PasteError> {
    let text = lowercase_prefix(text, prefix);

    // A space marks a place where the text may end.
    let parts: Vec<_> = text.split(|byte| *byte == b'_').collect();
    input::pasted(&parts.join(b" _".as_slice()), prefix)
}

/// Restores each prefix that a phone or a chat program capitalised. Drops the zero bytes of UTF-16, which would hide one.
fn lowercase_prefix(text: &[u8], prefix: &str) -> Vec<u8> {
    let mut text: Vec<u8> = text.iter().copied().filter(|byte| *byte != 0).collect();
    for part in text.split_inclusive_mut(|byte| *byte == b'.') {
        let (_, ending) = part.split_at_mut(part.len().saturating_sub(prefix.len()));
        if ending.eq_ignore_ascii_case(prefix.as_bytes()) {
            ending.make_ascii_lowercase();
        }
    }
    text
}

/// Whether no more of a paste follows. A terminal turns each pasted CRLF into a line and an empty one.
fn is_input_idle() -> bool {
    if !terminal::has_input() {
        std::thread::sleep(PASTE_GAP);
    }
    !terminal::has_input()
}

/// Whether to stop waiting for a ticket. A greeting and an empty line may come before one.
fn has_paste_ended(text: &[u8]) -> bool {
    let is_other_kind = KINDS.iter().any(|(prefix, ..)| find_pasted(text, prefix).is_ok());
    let mut last_lines = text.split_inclusive(|byte| *byte == b'\n').rev().take(2);
    is_other_kind || (last_lines.all(|line| line.trim_ascii().is_empty()) && is_input_idle())
}

fn read_pasted_lines(prefix: &str) -> Vec<u8> {
    let is_terminal = std::io::stdin().is_terminal();
    let mut stdin = std::io::stdin().lock().take(MOST_BYTES as u64);
    let mut text = Vec::new();
    for _ in 0..MOST_LINES {
        let line_start = text.len();
        let buffered = stdin.fill_buf().map_or(0, <[u8]>::len);
        // A read error ends the input. The caller then reports a missing or incomplete text.
        if !matches!(stdin.read_until(b'\n', &mut text), Ok(1..)) {
            return text;
        }
        let is_blank = text.get(line_start..).is_some_and(|line| line.trim_ascii().is_empty());
        match find_pasted(&text, prefix) {
            // The next line may be the answer to a question.
            Ok(_) if prefix != InviteTicket::PREFIX => return text,
            Ok(_) => {
                // The rest of the paste may have a second ticket. Reading only what has arrived cannot block.
                let mut is_buffered = buffered > text.len() - line_start;
                while (std::mem::take(&mut is_buffered) || terminal::has_input())
                    && let Ok(rest @ [_, ..]) = stdin.fill_buf()
                {
                    text.extend_from_slice(rest);
                    let length = rest.len();
                    stdin.consume(length);
                }
                return text;
            }
            Err(PasteError::Missing) if is_terminal && has_paste_ended(&text) => return text,
            Err(PasteError::Missing) if is_terminal && line_start == 0 => {
                prompt::write(
                    "\nPaste the remaining lines, or press Enter twice if there are none: ",
                );
            }
            Err(PasteError::Incomplete) if is_terminal && is_blank && is_input_idle() => {
                return text;
            }
            Err(PasteError::Incomplete) if is_terminal && line_start == 0 => {
                prompt::write("\nPaste the remaining lines, or press Enter if there are none: ");
            }
            Err(_) => {}
        }
    }
    text
}
