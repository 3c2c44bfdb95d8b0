//! The unlisted tool `review`, which asks the person about a request in Claude Code's form.
//! Spec: §11 "Requests in the window"
//!
//! A hook calls it, and Claude Code repeats the call with the answer to each page. The daemon decides
//! whether this process may have a form, and whether an answer counts.

mod draft;
mod pages;

use messaging_client::ClientError;
use messaging_core::peer_text::{PeerText, one_line, terminal_safe};
use messaging_harness::form::{self, FIELD};
use messaging_harness::session_facts::SessionFact;
use messaging_harness::unsent_answer::UnsentAnswer;
use messaging_ipc::call::{FormAnswer, FormOpen};
use messaging_ipc::methods::answer::AnswerText;
use messaging_ipc::methods::window::{
    AgentWindow, AnswerForm, AnsweredForm, FormChoice, RequestForm,
};
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, InputRequiredResult,
    RequestMetaObject,
};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::link::McpDaemonLink;

/// The lowest terminal that shows a page and the choices.
const MIN_ROWS: usize = 24;

const KEPT: &str = "`messaging answer` offers your text again.";
const DRAFT_WAITS: &str = "The draft is not sent. Run `messaging allow` in a terminal to read it.";

/// The form that this server's window shows, if any.
#[derive(Default)]
pub(crate) struct RequestReview(Mutex<Option<PagedForm>>);

struct PagedForm {
    request: RequestForm,
    /// The open page, and those after it.
    pages: Vec<String>,
    /// The narrowest terminal that shows the pages whole.
    columns: usize,
    step: FormStep,
}

/// What a form's pages show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FormStep {
    Request,
    /// The request's last page again, with a text field.
    Writing,
    Draft,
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
                    // This process has replaced the one that opened the form.
                    None => {
                        Err(match form::PageAnswer::decode(&result).and_then(|page| page.text) {
                            Some(text) => format!(
                                "Not sent, because the form is no longer open. You wrote: {}",
                                terminal_safe(&text)
                            ),
                            None => ignored("the form is no longer open"),
                        })
                    }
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
        let request = client.call::<FormOpen>(&window).await.ok()?.form?;

        let pages = request_pages(&request, terminal_columns());
        let columns = pages::columns_needed(&pages);
        let form = Self { request, columns, pages, step: FormStep::Request };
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
            .filter(|answer| answer.text.is_some() == (self.step == FormStep::Writing));
        if let Some(form::PageAnswer { choice, text: Some(text), .. }) = answer {
            return match self.send_answer(link, choice, Some(text.clone())).await {
                Ok(_) => Ok(None),
                Err(error) => Err(self.keep_unsent(link, &text, &error)),
            };
        }

        let choice = answer.map(|answer| answer.choice);
        let offered = list_choices(&self.request, self.step, self.pages.len() > 1);
        let choice = choice.filter(|choice| offered.iter().any(|(offered, _)| offered == choice));
        let choice = choice.unwrap_or(FormChoice::Later);

        if choice == FormChoice::Later {
            let _ = self.send_answer(link, choice, None).await;
            return if self.step == FormStep::Draft {
                Err(DRAFT_WAITS.to_owned())
            } else {
                Ok(None)
            };
        }
        if !matches!(choice, FormChoice::Deny | FormChoice::Discard)
            && terminal_columns() < self.columns
        {
            let _ = self.send_answer(link, FormChoice::Later, None).await;
            return Err(ignored("the window cut off the text"));
        }

        let answered = self
            .send_answer(link, choice, None)
            .await
            .map_err(|error| ignored(&error.message()))?;
        let Some(token) = answered.token else { return Ok(None) };
        self.request.token = token;
        match choice {
            FormChoice::Draft => return self.show_draft(link).await.map(Some),
            FormChoice::Write => self.step = FormStep::Writing,
            _ => drop(self.pages.remove(0)),
        }
        Ok(Some(self))
    }

    /// Runs the draft that the person has chosen, has the daemon hold it, and turns to its first page.
    async fn show_draft(mut self, link: &McpDaemonLink) -> Result<Self, String> {
        let text = match draft::run(link, &self.request).await {
            Ok(text) => text,
            Err(cause) => {
                let _ = self.send_answer(link, FormChoice::Unfit, None).await;
                let cause = one_line(&cause, 400);
                return Err(format!(
                    "No draft. Run `messaging answer` in a terminal. The cause: {cause}"
                ));
            }
        };
        let held = self.send_answer(link, FormChoice::Draft, Some(text.clone())).await;
        let held = held.map_err(|error| self.keep_unsent(link, &text, &error))?;
        self.request.token = held.token.ok_or(DRAFT_WAITS)?;

        let heading = format!("Draft for {}", self.request.sender);
        let Some(pages) = pages::split(&heading, &PeerText::new(&*text), terminal_columns()) else {
            let _ = self.send_answer(link, FormChoice::Later, None).await;
            return Err(DRAFT_WAITS.to_owned());
        };
        Ok(Self { columns: pages::columns_needed(&pages), pages, step: FormStep::Draft, ..self })
    }

    fn unsent(&self, link: &McpDaemonLink) -> Option<UnsentAnswer> {
        UnsentAnswer::of(link.place(), self.request.request)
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

    fn render(&self) -> InputRequiredResult {
        let token = self.request.token;
        let to_option =
            |(choice, title)| json!({"const": form::encode_answer(token, choice), "title": title});
        // Claude Code shows one row of a description, which has 62 columns in a window of 80.
        let description = match self.step {
            FormStep::Writing => "Only this text is sent. Your agent does not see it.",
            FormStep::Draft => "To edit it, choose Later and run `messaging allow`.",
            FormStep::Request if self.request.is_reply => "Your agent sees it only if you show it.",
            FormStep::Request => "Your agent does not get it. You read a draft before it leaves.",
        };

        let is_writing = self.step == FormStep::Writing;
        let mut field = json!({"type": "string", "title": "Answer", "description": description});
        let name = if is_writing { &form::text_field(token) } else { FIELD };
        if !is_writing {
            let choices = list_choices(&self.request, self.step, self.pages.len() > 1);
            field["oneOf"] = choices.into_iter().map(to_option).collect();
        }

        let requests = json!({FIELD: {"method": "elicitation/create", "params": {
            "mode": "form",
            "message": self.pages.first(),
            "requestedSchema": {"type": "object", "required": [name], "properties": {name: field}},
        }}});
        InputRequiredResult::new(serde_json::from_value(requests).ok(), Some(token.to_string()))
    }
}

/// Returns a request's pages, or none if it does not fit. A follow-up comes after the exchange that it continues.
fn request_pages(request: &RequestForm, columns: usize) -> Vec<String> {
    let RequestForm { sender, text, earlier, .. } = request;
    let heading = match (request.is_reply, request.for_person) {
        (true, _) => format!("{sender} replies to this agent"),
        (_, true) => format!("{sender} asks you"),
        _ => format!("{sender} asks this agent"),
    };
    let asked = format!("{sender} asked earlier");
    let earlier = earlier.last().into_iter().flat_map(|earlier| {
        [(asked.as_str(), &earlier.question), ("The answer was", &earlier.answer)]
    });
    let pages = earlier.chain([(heading.as_str(), text)]);
    let pages = pages.map(|(heading, text)| pages::split(heading, text, columns));
    let pages = pages.collect::<Option<Vec<_>>>().unwrap_or_default().concat();
    if pages.len() <= pages::MAX_PAGES { pages } else { Vec::new() }
}

/// Lists a page's choices. Each title starts with a bracket, or typing "send a test" would select "Send".
/// Claude Code cuts off a title that is much longer than these.
fn list_choices(
    request: &RequestForm,
    step: FormStep,
    has_next_page: bool,
) -> Vec<(FormChoice, &'static str)> {
    let is_draft = step == FormStep::Draft;
    let is_answerable = request.answerable && !has_next_page && !is_draft;
    let choices = [
        (true, FormChoice::Later, "(Later)"),
        (has_next_page, FormChoice::Next, "(Next page)"),
        (
            request.is_reply && !has_next_page && !is_draft,
            FormChoice::Show,
            "(Show it to this agent)",
        ),
        (is_answerable, FormChoice::Draft, "(Have a copy of this agent draft the answer)"),
        (is_answerable, FormChoice::Write, "(Write an answer)"),
        (is_draft && !has_next_page, FormChoice::Send, "(Send the draft)"),
        (is_draft, FormChoice::Discard, "(Discard the draft)"),
        (!is_draft, FormChoice::Deny, "(Deny)"),
    ];
    let offered = choices.into_iter().filter(|(is_offered, ..)| *is_offered);
    offered.map(|(_, choice, title)| (choice, title)).collect()
}

/// Returns the width of the window's terminal, which is this process's too. It is 0 without one, or if a page would be folded away.
fn terminal_columns() -> usize {
    let (columns, rows) = crate::line_wrap::terminal_size();
    if rows >= MIN_ROWS { columns } else { 0 }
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

#[cfg(test)]
mod tests {
    use super::*;

    fn request(more: Value) -> RequestForm {
        let id = "01JZ3V7H2Q4W8X9Y0Z1A2B3C4D";
        let mut form = json!({
            "token": id, "request": id, "sender": "ada", "owner": "bob", "text": "And production?",
            "earlier": [], "answerable": true, "forPerson": false, "isReply": false,
        });
        for (name, value) in more.as_object().unwrap() {
            form[name] = value.clone();
        }
        serde_json::from_value(form).unwrap()
    }

    #[test]
    fn only_the_last_page_offers_a_yes() {
        use FormChoice::{Deny, Discard, Draft, Later, Next, Send, Show, Write};

        let reply = json!({"isReply": true});
        for (more, step, has_next_page, expected) in [
            (json!({}), FormStep::Request, false, &[Later, Draft, Write, Deny][..]),
            (reply.clone(), FormStep::Request, false, &[Later, Show, Draft, Write, Deny]),
            (reply.clone(), FormStep::Request, true, &[Later, Next, Deny]),
            (reply.clone(), FormStep::Draft, true, &[Later, Next, Discard]),
            (reply, FormStep::Draft, false, &[Later, Send, Discard]),
        ] {
            let choices = list_choices(&request(more), step, has_next_page);
            assert_eq!(choices.iter().map(|(choice, _)| *choice).collect::<Vec<_>>(), expected);
        }
    }

    #[test]
    fn follow_up_comes_after_the_last_answer_or_needs_a_terminal() {
        let follow_up = |answer: &str| {
            request(json!({"earlier": [{"question": "Which port?", "answer": answer}]}))
        };
        let pages = request_pages(&follow_up("9443"), 80);
        let texts: Vec<_> = pages.iter().filter_map(|page| page.lines().nth(1)).collect();
        assert_eq!(texts, ["> Which port?", "> 9443", "> And production?"]);
        assert!(request_pages(&follow_up(&"line\n".repeat(12)), 80).is_empty());
    }
}
