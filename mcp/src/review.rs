//! The unlisted tool `review`, which asks the person about a request in Claude Code's form.
//! Spec: §11 "Requests in the window"
//!
//! A hook calls it, and Claude Code repeats the call with the answer to each page. The daemon decides
//! whether this process may have a form, and whether an answer counts.

mod pages;

use messaging_client::ClientError;
use messaging_core::peer_text::terminal_safe;
use messaging_harness::form::{self, FIELD};
use messaging_harness::session_facts::SessionFact;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_ipc::answer::AnswerText;
use messaging_ipc::current::call::{FormAnswer, FormOpen};
use messaging_ipc::window::{AgentWindow, AnswerForm, AnsweredForm, FormChoice, RequestForm};
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, InputRequiredResult,
    RequestMetaObject,
};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::link::McpDaemonLink;

/// The lowest terminal that shows a page and the choices.
#[cfg(unix)]
const MIN_ROWS: u16 = 24;

/// Claude Code shows one row of a description, which has 62 columns in a window of 80.
const ALLOW_RISK: &str = "Best-effort guard: the sender may see all this agent can read";
const KEPT: &str = "`messaging answer` offers your text again.";

/// The form that this server's window shows, if any.
#[derive(Default)]
pub(crate) struct RequestReview(Mutex<Option<PagedForm>>);

struct PagedForm {
    request: RequestForm,
    /// The open page, and those after it.
    pages: Vec<String>,
    /// The narrowest terminal that shows the pages whole.
    columns: usize,
    /// Whether the last page is shown again, with a text field.
    is_writing: bool,
}

impl RequestReview {
    /// Returns a page, or else a hook's output. That is never an error, which the window would report as a broken hook.
    pub(crate) async fn respond(
        &self,
        link: &McpDaemonLink,
        call: CallToolRequestParams,
        meta: &RequestMetaObject,
    ) -> CallToolResponse {
        let mut open_form = self.0.lock().await;

        let next_form = match call.input_responses {
            Some(mut responses) => {
                let form = open_form.take_if(|form| {
                    call.request_state.as_deref() == Some(form.request.token.as_str())
                });
                let result = responses.remove(FIELD).unwrap_or_default();
                match form {
                    Some(form) => form.submit(link, &result).await,
                    None => Err(ignored("the form is no longer open")),
                }
            }
            None if shows_forms(meta) => {
                let obstacle = link.facts().and_then(|facts| {
                    facts.set(SessionFact::FitsForm, fits_form());
                    facts.form_obstacle()
                });
                let keeps_open =
                    call.arguments.is_some_and(|args| args.contains_key(form::KEEPS_OPEN));
                match (PagedForm::open(link, keeps_open).await, obstacle) {
                    (Some(form), _)
                        if form.unsent(link).is_some_and(|kept| kept.load().is_some()) =>
                    {
                        let _ = form.send_answer(link, FormChoice::Unfit, None).await;
                        return hook_output(
                            &json!({"systemMessage": format!("Messaging: your answer was not sent. {KEPT}")}),
                        );
                    }
                    (Some(form), Some(why)) => {
                        let _ = form.send_answer(link, FormChoice::Unfit, None).await;
                        return hook_output(
                            &json!({"systemMessage": format!("Messaging shows no form in this window, because {why}.")}),
                        );
                    }
                    (form, _) => Ok(form),
                }
            }
            None => Ok(None),
        };

        let output = match next_form {
            Ok(Some(form)) => return open_form.insert(form).render().into(),
            Ok(None) => json!({}),
            Err(message) => json!({"systemMessage": message}),
        };
        hook_output(&output)
    }
}

impl PagedForm {
    async fn open(link: &McpDaemonLink, keeps_open: bool) -> Option<Self> {
        let client = link.client().await.ok()?;
        let mut window = AgentWindow::new(link.key());
        window.keeps_form_open = keeps_open;
        let opened = match client.call::<FormOpen>(&window).await {
            // The daemon of 0.6.0 does not know that parameter.
            Err(_) if keeps_open => client.call::<FormOpen>(&AgentWindow::new(link.key())).await,
            opened => opened,
        };
        let request = opened.ok()?.form?;

        let heading = format!(
            "{} asks {}",
            request.sender,
            if request.for_person { "you" } else { "this agent" }
        );
        let pages = pages::split(&heading, &request.text, terminal_columns()).unwrap_or_default();
        let form =
            Self { request, columns: pages::columns_needed(&pages), pages, is_writing: false };
        if form.pages.is_empty() {
            let _ = form.send_answer(link, FormChoice::Unfit, None).await;
            return None;
        }
        Some(form)
    }

    /// Passes a page's result to the daemon. Returns the rest of the form, or a message that says why the answer does not count.
    async fn submit(
        mut self,
        link: &McpDaemonLink,
        result: &Value,
    ) -> Result<Option<Self>, String> {
        let answer = form::PageAnswer::decode(result)
            .filter(|answer| answer.text.is_some() == self.is_writing);
        if let Some(form::PageAnswer { choice, text: Some(text), .. }) = answer {
            return match self.send_answer(link, choice, Some(text.clone())).await {
                Ok(_) => Ok(None),
                Err(error) => Err(self.keep_unsent(link, &text, &error)),
            };
        }

        let choice = answer.map(|answer| answer.choice);
        let choice =
            choice.filter(|choice| self.choices().iter().any(|(offered, _)| offered == choice));
        let choice = choice.unwrap_or(FormChoice::Later);

        if choice == FormChoice::Later {
            let _ = self.send_answer(link, choice, None).await;
            return Ok(None);
        }
        if choice != FormChoice::Deny && terminal_columns() < self.columns {
            let _ = self.send_answer(link, FormChoice::Later, None).await;
            return Err(ignored("the window cut off the text"));
        }

        let answered = self
            .send_answer(link, choice, None)
            .await
            .map_err(|error| ignored(&error.message()))?;
        let Some(token) = answered.token else { return Ok(None) };
        self.request.token = token;
        self.is_writing = choice == FormChoice::Write;
        if !self.is_writing {
            self.pages.remove(0);
        }
        Ok(Some(self))
    }

    fn unsent(&self, link: &McpDaemonLink) -> Option<UnsentAnswer> {
        UnsentAnswer::of(link.place(), self.request.request?)
    }

    /// Saves a text that was not sent, and returns a message that says where it is.
    fn keep_unsent(&self, link: &McpDaemonLink, text: &str, error: &ClientError) -> String {
        let cause = error.message();
        let kept = match self.unsent(link).filter(|file| file.save(text).is_ok()) {
            // A question that has ended is no longer offered.
            Some(file) => format!("{KEPT} It is also in {}.", file.path.display()),
            None => format!("You wrote: {}", terminal_safe(text)),
        };
        // Claude Code cuts the line short.
        format!("Not sent. {kept} The cause: {cause}.")
    }

    async fn send_answer(
        &self,
        link: &McpDaemonLink,
        choice: FormChoice,
        text: Option<AnswerText>,
    ) -> Result<AnsweredForm, ClientError> {
        let mut answer = AnswerForm::new(link.key(), self.request.token, choice);
        answer.text = text;
        link.client().await?.call::<FormAnswer>(&answer).await
    }

    /// Lists the open page's choices. Each title starts with a bracket, or typing "add a test" would select "Allow".
    /// Claude Code cuts off a title that is much longer than these.
    fn choices(&self) -> Vec<(FormChoice, &'static str)> {
        let later = if self.request.for_person {
            "(Later)"
        } else {
            "(Later: `answer` and `allow --fresh` are safer)"
        };
        let mut choices = vec![(FormChoice::Later, later)];
        if self.pages.len() > 1 {
            choices.push((FormChoice::Next, "(Next page)"));
        } else {
            if self.request.answerable {
                choices.push((FormChoice::Write, "(Write an answer)"));
            }
            if self.request.offers_follow_ups {
                choices
                    .push((FormChoice::FollowUps, "(Allow with follow-ups: 10 in the next hour)"));
            }
            if !self.request.for_person {
                choices.push((FormChoice::Once, "(Allow once: only this question)"));
            }
        }
        choices.push((FormChoice::Deny, "(Deny)"));
        choices
    }

    fn render(&self) -> InputRequiredResult {
        let token = self.request.token;
        let to_option =
            |(choice, title)| json!({"const": form::encode_answer(token, choice), "title": title});
        let description = match (self.is_writing, self.request.for_person) {
            (true, _) => "Only this text is sent. Your agent does not see it.",
            (_, true) => "`messaging answer` in a terminal also finds your conversation.",
            _ => ALLOW_RISK,
        };

        let mut field = json!({"type": "string", "title": "Answer", "description": description});
        let name = if self.is_writing { &form::text_field(token) } else { FIELD };
        if !self.is_writing {
            field["oneOf"] = self.choices().into_iter().map(to_option).collect();
        }

        let requests = json!({FIELD: {"method": "elicitation/create", "params": {
            "mode": "form",
            "message": self.pages.first(),
            "requestedSchema": {"type": "object", "required": [name], "properties": {name: field}},
        }}});
        InputRequiredResult::new(serde_json::from_value(requests).ok(), Some(token.to_string()))
    }
}

/// Returns the width of the window's terminal, which is this process's too. It is 0 without one, or if a page would be folded away.
fn terminal_columns() -> usize {
    #[cfg(unix)]
    if let Ok(terminal) = std::fs::File::open("/dev/tty")
        && let Ok(size) = rustix::termios::tcgetwinsize(terminal)
        && size.ws_row >= MIN_ROWS
    {
        return size.ws_col.into();
    }
    0
}

fn ignored(cause: &str) -> String {
    format!("Messaging ignored the answer: {cause}. See `messaging status`.")
}

fn hook_output(document: &Value) -> CallToolResponse {
    CallToolResult::success(vec![ContentBlock::text(document.to_string())]).into()
}

/// Whether a request could be answered with a form. Only MCP 2026-07-28 has capabilities in each request.
pub(crate) fn shows_forms(meta: &RequestMetaObject) -> bool {
    meta.client_capabilities().is_some_and(|client| client.elicitation.is_some())
}

pub(crate) fn fits_form() -> bool {
    terminal_columns() >= pages::MIN_COLUMNS
}
