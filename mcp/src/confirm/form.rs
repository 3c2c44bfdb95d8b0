//! Shows a held message in Codex's form, from within the call that wrote it.
//! Spec: §11 "Confirming in the window"
//!
//! Each page asks for a random letter, which only the field's title names. Codex cuts long text silently, and the title
//! first, so a person who knows the letter has seen the page. With full access it accepts a form without fields unseen,
//! and a stray digit answers a list.

use messaging_core::b64;
use messaging_core::random;
use messaging_ipc::methods::held::HeldText;
use messaging_runtime::entropy::SystemRandom;
use messaging_tools::ToolCallResult;
use rmcp::model::InputRequiredResult;
use serde_json::{Value, json};

use super::{HeldMessage, OpenConfirmations};
use crate::conversations::SessionTools;
use crate::line_wrap::wrap;

/// The name of the form, and of its only field.
pub(crate) const FIELD: &str = "letter";
/// Leaves out the letters that people type for yes and no, and those that look like digits.
const CODES: &[u8] = b"abcdefghjkmpqrstuvwxz";

/// Codex ends a call that asks more often.
const MAX_FORMS: usize = 9;
/// These fit a terminal of 80 by 24.
const ROWS_PER_PAGE: usize = 12;
const COLUMNS: usize = 72;
/// Starts each line of the agent's text, so that none can pass for ours.
const QUOTE: &str = "> ";

/// The forms that wait for an answer.
#[derive(Default)]
pub(crate) struct ConfirmationForms(OpenConfirmations<OpenForm>);

struct OpenForm {
    held: HeldMessage,
    progress: FormProgress,
    token: String,
}

/// The part of a message that the person has yet to confirm.
struct FormProgress {
    /// The open page, and those after it.
    pages: Vec<String>,
    code: char,
    forms_left: usize,
}

/// What follows the answer to a page.
pub(crate) enum NextStep {
    Ask(InputRequiredResult),
    Finish(Option<ToolCallResult>),
}

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Ask,
    Send,
    KeepHolding,
}

impl ConfirmationForms {
    /// Returns the first page, or `None` if the message is too long.
    pub(crate) fn open(&self, held: HeldMessage) -> Option<InputRequiredResult> {
        let progress = FormProgress::new(&held.text)?;
        Some(self.ask(held, progress))
    }

    /// Takes the answer to a page. Returns `None` if no such page is open.
    pub(crate) async fn respond(
        &self,
        tools: &SessionTools,
        token: &str,
        answer: &Value,
    ) -> Option<NextStep> {
        let OpenForm { held, mut progress, .. } = self.0.take(|form| form.token == token)?;
        Some(match progress.decide(answer) {
            Decision::Ask => NextStep::Ask(self.ask(held, progress)),
            Decision::Send => NextStep::Finish(held.send(tools).await),
            Decision::KeepHolding => NextStep::Finish(held.call.run(tools).await),
        })
    }

    fn ask(&self, held: HeldMessage, progress: FormProgress) -> InputRequiredResult {
        let action = if progress.pages.len() > 1 { "for the next page" } else { "to send" };
        let title = format!("Type {} and Enter {action}", progress.code);
        let requests = json!({FIELD: {"method": "elicitation/create", "params": {
            "mode": "form",
            "message": progress.pages.first(),
            "requestedSchema": {
                "type": "object", "required": [FIELD], "properties": {FIELD: {"type": "string", "title": title}},
            },
        }}});

        let token = b64::encode(&random::bytes::<16>(&mut SystemRandom));
        self.0.add(OpenForm { held, progress, token: token.clone() });
        InputRequiredResult::new(serde_json::from_value(requests).ok(), Some(token))
    }
}

impl FormProgress {
    fn new(held: &HeldText) -> Option<Self> {
        let pages = split(held);
        let forms_left = MAX_FORMS - 1;
        (pages.len() <= MAX_FORMS).then(|| Self { pages, code: random_code(), forms_left })
    }

    fn decide(&mut self, answer: &Value) -> Decision {
        // `codex -a never` declines a form unseen, so that is not the person's no.
        if answer["action"] != "accept" {
            return Decision::KeepHolding;
        }
        let typed = answer["content"][FIELD].as_str().unwrap_or_default();
        if typed.trim().eq_ignore_ascii_case(&self.code.to_string()) {
            self.pages.remove(0);
        }

        match self.pages.len() {
            0 => Decision::Send,
            pages if pages > self.forms_left => Decision::KeepHolding,
            _ => {
                self.forms_left -= 1;
                self.code = random_code();
                Decision::Ask
            }
        }
    }
}

fn random_code() -> char {
    let [byte] = random::bytes(&mut SystemRandom);
    CODES[usize::from(byte) % CODES.len()].into()
}

/// Returns the pages, with invisible characters escaped, because Codex would drop them.
fn split(held: &HeldText) -> Vec<String> {
    let heading = format!("To {}:", held.to.terminal_safe());
    let text = held.text.terminal_safe();
    let quoted = text.split('\n').flat_map(|line| wrap(line, COLUMNS - QUOTE.len()));
    let note = held.note.as_ref().map(|note| note.one_line(usize::MAX));
    let own_rows = note.iter().chain([&heading]).flat_map(|line| wrap(line, COLUMNS));
    let rows: Vec<_> =
        (own_rows.map(str::to_owned)).chain(quoted.map(|line| format!("{QUOTE}{line}"))).collect();
    rows.chunks(ROWS_PER_PAGE).map(|rows| rows.join("\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(text: &str) -> HeldText {
        HeldText { to: "bob".into(), text: text.into(), note: None }
    }

    fn typed(text: impl ToString) -> Value {
        json!({"action": "accept", "content": {FIELD: text.to_string()}})
    }

    #[test]
    fn pages_show_every_character_or_the_message_gets_no_form() {
        for piece in ["x", "word ", "世", "a\n", "\u{1b}[2K\r", "a\u{200b}", "To ada:\n"] {
            let held = message(&piece.repeat(40));
            let pages = FormProgress::new(&held).unwrap().pages;
            assert!(pages.iter().all(|page| page.lines().count() <= ROWS_PER_PAGE), "{piece:?}");

            let rows = pages.iter().flat_map(|page| page.lines()).skip(1);
            let shown: String = rows.map(|row| row.strip_prefix(QUOTE).unwrap()).collect();
            assert_eq!(shown, held.text.terminal_safe().replace('\n', ""));
            assert!(FormProgress::new(&message(&piece.repeat(8_000))).is_none(), "{piece:?}");
        }
    }

    #[test]
    fn only_the_code_of_each_page_sends() {
        let mut form = FormProgress::new(&message(&"line\n".repeat(20))).unwrap();
        for stray in ["", "1", "y", "fix the tests"] {
            assert_eq!(form.decide(&typed(stray)), Decision::Ask);
        }
        assert_eq!(form.decide(&typed(form.code)), Decision::Ask);
        assert_eq!(form.decide(&typed(form.code.to_ascii_uppercase())), Decision::Send);
    }

    #[test]
    fn a_declined_form_and_too_many_wrong_answers_keep_the_message() {
        let new_form = || FormProgress::new(&message("Which port?")).unwrap();
        for action in ["decline", "cancel"] {
            let mut form = new_form();
            let answer = json!({"action": action, "content": {FIELD: form.code}});
            assert_eq!(form.decide(&answer), Decision::KeepHolding);
        }

        let mut form = new_form();
        let decisions: Vec<_> = (0..MAX_FORMS).map(|_| form.decide(&typed("?"))).collect();
        assert!(decisions[..MAX_FORMS - 1].iter().all(|decision| *decision == Decision::Ask));
        assert_eq!(decisions.last(), Some(&Decision::KeepHolding));
    }
}
