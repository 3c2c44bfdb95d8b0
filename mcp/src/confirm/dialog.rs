//! `messaging_confirm`, which Claude Code runs only after its person has accepted a dialog with the arguments.
//! Spec: §11 "Confirming in the window"
//!
//! No rule, mode or hook can answer that dialog, so the call's arrival is the yes.

use std::sync::Arc;

use messaging_core::peer_text::terminal_safe;
use messaging_ipc::methods::held::CONFIRM_TOOL;
use messaging_tools::{ToolCallResult, ToolError};
use rmcp::model::{MetaObject, RequestMetaObject, Tool, ToolAnnotations};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::{HeldMessage, OpenConfirmations, SendCall, set_note};
use crate::conversations::SessionTools;
use crate::line_wrap::{terminal_size, wrap};

/// Makes Claude Code show the dialog in every mode.
const NEEDS_PERSON: &str = "anthropic/requiresUserInteraction";
/// Set in the `_meta` of a model's call. A hook of the type `mcp_tool` calls a tool without it, and without a dialog.
const MODELS_CALL: &str = "claudecode/toolUseId";

/// The rows and columns that the dialog keeps for itself.
const FRAME_ROWS: usize = 12;
const FRAME_COLUMNS: usize = 12;
/// The dialog hides a line of more than 4,096 UTF-16 units, however large the window is. All the arguments together stay below that.
const MOST_UNITS: usize = 4_000;

/// The arguments that the person must have seen. The others are those of `messaging_send`.
#[derive(Deserialize)]
struct ConfirmArgs {
    to: String,
    text: String,
    /// Names the team, or the folder that sending adds to it.
    note: Option<String>,
}

/// The held messages for which the model was told to call the tool.
#[derive(Default)]
pub(crate) struct ConfirmationDialogs(OpenConfirmations<HeldMessage>);

pub(crate) fn definition() -> Tool {
    let schema = Map::from_iter([
        ("type".to_owned(), json!("object")),
        ("required".to_owned(), json!(["to", "text"])),
        (
            "properties".to_owned(),
            json!({
                "to": {"type": "string"}, "text": {"type": "string"}, "note": {"type": "string"},
                "replyTo": {"type": "string"}, "ask": {"type": "boolean"}, "wait": {"type": "integer"},
            }),
        ),
    ]);
    let marks = [NEEDS_PERSON, "anthropic/alwaysLoad"].map(|mark| (mark.to_owned(), json!(true)));
    Tool::new(
        CONFIRM_TOOL,
        "Sends this held message to a colleague, as messaging_send has asked.",
        Arc::new(schema),
    )
    .with_annotations(ToolAnnotations::with_title("Send to a colleague"))
    .with_meta(MetaObject(Map::from_iter(marks)))
}

impl ConfirmationDialogs {
    /// Tells the model to call the tool, if the dialog can show its message.
    pub(crate) fn offer(&self, held: HeldMessage, result: &mut ToolCallResult) {
        let to = json!(held.text.to.as_untrusted());
        let mut arguments = json!({"to": to, "text": held.call.arguments["text"]});
        let mut named = format!("to {to}");
        if let Some(note) = &held.text.note {
            arguments["note"] = note.as_untrusted().into();
            named += &format!(", note {}", arguments["note"]);
        }
        if is_shown_whole(&arguments, terminal_size()) {
            set_note(
                result,
                format!(
                    "Not sent yet. Call {CONFIRM_TOOL} now with {named} and the same text. That shows it to your person, sends it \
                     if they agree, and keeps your other arguments. If they decline, do not send it again."
                ),
            );
            self.0.add(held);
        }
    }

    /// Sends the held message with this recipient and text, or else a new one.
    pub(crate) async fn respond(
        &self,
        tools: &SessionTools,
        mut call: SendCall,
        meta: &RequestMetaObject,
    ) -> Option<ToolCallResult> {
        let Ok(ConfirmArgs { to, text, note }) = ConfirmArgs::deserialize(&call.arguments) else {
            let error = ToolError::invalid_field("to", "needed with text, also in a reply");
            return Some(error.into());
        };
        let offered = self.0.take(|held| {
            held.call.arguments["text"] == text
                && (held.text.to.as_untrusted() == to
                    || held.address == to
                    || held.call.arguments["to"] == to)
        });
        let was_seen =
            meta.get(MODELS_CALL).is_some() && is_shown_whole(&call.arguments, terminal_size());
        call.arguments.as_object_mut().and_then(|arguments| arguments.remove("note"));
        let call = offered.map_or(call, |held| held.call);

        let mut result = call.run(tools).await?;
        let lacks_note = |held: &HeldMessage| {
            held.text.note.as_ref().is_some_and(|due| Some(due.as_untrusted()) != note.as_deref())
        };
        match HeldMessage::of(tools, call, &result).await {
            Some(held) if lacks_note(&held) => {
                self.offer(held, &mut result);
                Some(result)
            }
            Some(held) if was_seen => held.send(tools).await,
            Some(held) => {
                self.0.add(held);
                Some(result)
            }
            None => Some(result),
        }
    }
}

/// Whether the dialog shows every character of these arguments at once. Of a longer text it shows the end, and Enter
/// would send the rest unseen.
fn is_shown_whole(arguments: &Value, (columns, rows): (usize, usize)) -> bool {
    let Some(arguments) = arguments.as_object() else { return false };
    if columns <= 2 * FRAME_COLUMNS {
        return false;
    }
    let width = columns - FRAME_COLUMNS;
    let mut rows_needed = FRAME_ROWS;
    let mut units = 0;
    for (name, value) in arguments {
        let text = match value {
            Value::String(text) => format!("{name}: {text}").replace('\t', "        "),
            Value::Bool(_) | Value::Number(_) => format!("{name}: {value}"),
            _ => return false,
        };
        if terminal_safe(&text) != text {
            return false;
        }
        units += text.encode_utf16().count();
        rows_needed += text.split('\n').map(|line| wrap(line, width).len()).sum::<usize>();
    }
    rows_needed <= rows && units <= MOST_UNITS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_with_anything_that_the_dialog_hides_is_not_confirmed_there() {
        let fits = |text: &str, size| is_shown_whole(&json!({"to": "bob", "text": text}), size);
        for shown in ["Which port?", "a\n\tb", "世界 ❤️", &"word ".repeat(100), &"x\n".repeat(9)]
        {
            assert!(fits(shown, (80, 24)) && !fits(shown, (0, 0)), "{shown:?}");
        }
        for long in ["x".repeat(800), "secret".to_owned() + &"\n".repeat(12)] {
            assert!(!fits(&long, (80, 24)) && fits(&long, (80, 50)), "{long:?}");
        }
        for hidden in ["a\u{200b}b", "a\u{e0041}", "secret\rport", "\u{1b}[8msecret", "a\u{202e}b"]
        {
            assert!(!fits(hidden, (80, 24)), "{hidden:?}");
        }
    }

    #[test]
    fn no_window_is_large_enough_for_a_text_that_the_dialog_may_cut() {
        let fits = |text: String| is_shown_whole(&json!({"to": "bob", "text": text}), (500, 200));
        assert!(fits("x".repeat(3_900)));
        for long in ["x".repeat(4_097), "word ".repeat(820), "𝑥".repeat(2_049), "\t".repeat(513)]
        {
            assert!(!fits(long));
        }
    }

    #[test]
    fn no_other_argument_can_push_the_text_off_the_screen() {
        for padding in [json!("\n".repeat(30)), json!(vec![0; 30])] {
            assert!(!is_shown_whole(
                &json!({"to": "bob", "text": "secret", "z": padding}),
                (80, 24)
            ));
        }
    }
}
