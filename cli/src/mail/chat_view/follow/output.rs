//! Prints a followed conversation as JSON, for a pipe or in a terminal.
//! Spec: §11

use std::io::Write as _;

use messaging_core::jcs;
use messaging_ipc::event::Event;
use messaging_ipc::shapes::ChatLine;
use messaging_ui::editor::LineEditor;
use serde_json::{Value, json};

use super::ChatFollowEnd;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::mail::chat_view::live::{LiveChatView, terminal_height};
use crate::mail::chat_view::transcript::ChatRenderer;
use crate::terminal::screen::{self, TextStyle};

/// The output mode.
pub(super) enum ChatOutputMode {
    Json,
    Pipe(Box<ChatRenderer>),
    Terminal(Box<LiveChatView>, Box<LineEditor>),
}

impl ChatOutputMode {
    /// Reads the terminal's width again, in case it was resized.
    pub(super) fn refresh_width(&mut self) {
        if let Self::Terminal(live, _) = self
            && let Some((width, _)) = screen::size()
        {
            live.set_width(width);
        }
    }

    /// Loads the display names of the people in `lines`.
    pub(super) async fn load_names(&mut self, link: &DaemonLink<'_>, lines: &[ChatLine]) {
        match self {
            Self::Json => {}
            Self::Pipe(transcript) => transcript.load_names(link, lines).await,
            Self::Terminal(live, _) => live.load_names(link, lines).await,
        }
    }

    pub(super) fn print_message(
        &mut self,
        context: &CliContext,
        line: &ChatLine,
    ) -> Result<(), ChatFollowEnd> {
        let text = match self {
            Self::Json => event_line(context, "line", line),
            Self::Pipe(transcript) => {
                context.escape_for_output(&transcript.tab_separated_row(line)).into_owned()
            }
            Self::Terminal(live, editor) => live.render_arrival(line, editor),
        };
        write(&text)
    }

    pub(super) fn print_delivery_state(
        &mut self,
        context: &CliContext,
        line: &ChatLine,
    ) -> Result<(), ChatFollowEnd> {
        match self {
            Self::Json => write(&event_line(context, "state", line)),
            // In a pipe, each message is printed once, without later state changes.
            Self::Pipe(_) => Ok(()),
            Self::Terminal(live, editor) => {
                write(&live.render_delivery_state(line, terminal_height(), editor))
            }
        }
    }

    pub(super) fn end_history(&mut self) -> Result<(), ChatFollowEnd> {
        match self {
            Self::Json | Self::Pipe(_) => Ok(()),
            Self::Terminal(live, editor) => {
                live.end_history();
                write(&live.render_input_line(editor))
            }
        }
    }

    pub(super) fn show_note(&mut self, note: &str) -> Result<(), ChatFollowEnd> {
        match self {
            Self::Json => Ok(()),
            Self::Pipe(_) => Ok(writeln!(std::io::stderr(), "{note}")?),
            Self::Terminal(live, editor) => write(&live.render_note(note, editor)),
        }
    }

    pub(super) fn print_connection_change(
        &mut self,
        context: &CliContext,
        back: bool,
    ) -> Result<(), ChatFollowEnd> {
        let text = if back {
            "Reconnected to the daemon."
        } else {
            "Lost the connection to the daemon; waiting to reconnect."
        };
        match self {
            Self::Json => {
                write(&json_line(context, &json!({"change": "daemon", "connected": back})))
            }
            Self::Pipe(_) => {
                let _ = writeln!(std::io::stderr(), "{text}");
                Ok(())
            }
            Self::Terminal(live, editor) => {
                let style = if back { TextStyle::Good } else { TextStyle::Warn };
                write(&live.render_status(text, style, editor))
            }
        }
    }

    pub(super) fn show_removed_note(
        &mut self,
        context: &CliContext,
        event: &Event,
        with: &str,
    ) -> Result<(), ChatFollowEnd> {
        let text =
            format!("You are no longer in {with}; its messages were deleted from this device.");
        match self {
            Self::Json => write(&json_line(context, &jcs::to_value(event).unwrap_or_default())),
            Self::Pipe(_) => {
                let _ = writeln!(std::io::stderr(), "{text}");
                Ok(())
            }
            Self::Terminal(live, editor) => {
                write(&live.render_status(&text, TextStyle::Warn, editor))
            }
        }
    }

    pub(super) fn print_send_failure(
        &mut self,
        text: &str,
        fault: &CliError,
    ) -> Result<(), ChatFollowEnd> {
        let Self::Terminal(live, editor) = self else { return Ok(()) };
        let error_message = format!("not sent: {}: {}", fault.code, fault.message);
        let status_text = live.render_status(&error_message, TextStyle::Bad, editor);
        editor.restore_text(text);
        write(&(status_text + &live.render_input_line(editor)))
    }
}

fn event_line(context: &CliContext, change: &str, line: &ChatLine) -> String {
    let line = jcs::to_value(line).unwrap_or_default();
    json_line(context, &json!({"change": change, "line": line}))
}

fn json_line(context: &CliContext, value: &Value) -> String {
    context.format_json(value, false) + "\n"
}

pub(super) fn write(text: &str) -> Result<(), ChatFollowEnd> {
    let mut stdout = std::io::stdout();
    stdout.write_all(text.as_bytes())?;
    Ok(stdout.flush()?)
}
