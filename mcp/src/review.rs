//! The unlisted tool `review`, which asks the person about a request in Claude Code's form.
//! Spec: §11 "Requests in the window"
//!
//! A hook calls it, and Claude Code repeats the call with the answer to each page. The daemon decides
//! whether this process may have a form, and whether an answer counts.

mod pages;

use messaging_client::ClientError;
use messaging_harness::form::{self, FIELD};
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

/// The form that this server's window shows, if any.
#[derive(Default)]
pub(crate) struct RequestReview(Mutex<Option<PagedForm>>);

struct PagedForm {
    request: RequestForm,
    /// The open page, and those after it.
    pages: Vec<String>,
    /// The narrowest terminal that shows the pages whole.
    columns: usize,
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
        // Only MCP 2026-07-28 has capabilities in a call, and no earlier version can return a form.
        let shows_forms =
            meta.client_capabilities().is_some_and(|client| client.elicitation.is_some());

        let next_form = match call.input_responses {
            Some(mut responses) => {
                let form = open_form.take_if(|form| {
                    call.request_state.as_deref() == Some(form.request.token.as_str())
                });
                let result = responses.remove(FIELD).unwrap_or_default();
                match form {
                    Some(form) => form.submit(link, &result).await,
                    None => Err("the form is no longer open".to_owned()),
                }
            }
            None if shows_forms => Ok(PagedForm::open(link).await),
            None => Ok(None),
        };

        let output = match next_form {
            Ok(Some(form)) => return open_form.insert(form).render().into(),
            Ok(None) => json!({}),
            Err(cause) => {
                json!({"systemMessage": format!("Messaging ignored the answer: {cause}. See `messaging status`.")})
            }
        };
        CallToolResult::success(vec![ContentBlock::text(output.to_string())]).into()
    }
}

impl PagedForm {
    async fn open(link: &McpDaemonLink) -> Option<Self> {
        let client = link.client().await.ok()?;
        let request = client.call::<FormOpen>(&AgentWindow::new(link.key())).await.ok()?.form?;

        let pages =
            pages::split(&request.sender, &request.text, terminal_columns()).unwrap_or_default();
        let form = Self { request, columns: pages::columns_needed(&pages), pages };
        if form.pages.is_empty() {
            let _ = form.send_choice(link, FormChoice::Unfit).await;
            return None;
        }
        Some(form)
    }

    /// Passes a page's result to the daemon. Returns the rest of the form, or why the answer does not count.
    async fn submit(
        mut self,
        link: &McpDaemonLink,
        result: &Value,
    ) -> Result<Option<Self>, String> {
        let choice = form::decode_answer(result).map(|(_, choice)| choice);
        let choice =
            choice.filter(|choice| self.choices().iter().any(|(offered, _)| offered == choice));
        let choice = choice.unwrap_or(FormChoice::Later);

        if choice == FormChoice::Later {
            let _ = self.send_choice(link, choice).await;
            return Ok(None);
        }
        if choice != FormChoice::Deny && terminal_columns() < self.columns {
            let _ = self.send_choice(link, FormChoice::Later).await;
            return Err("the window cut off the text".to_owned());
        }

        let answered =
            self.send_choice(link, choice).await.map_err(|error| error.message().into_owned())?;
        let Some(token) = answered.token else { return Ok(None) };
        self.request.token = token;
        self.pages.remove(0);
        Ok(Some(self))
    }

    async fn send_choice(
        &self,
        link: &McpDaemonLink,
        choice: FormChoice,
    ) -> Result<AnsweredForm, ClientError> {
        link.client()
            .await?
            .call::<FormAnswer>(&AnswerForm::new(link.key(), self.request.token, choice))
            .await
    }

    /// Lists the open page's choices. Each title starts with a bracket, or typing "add a test" would select "Allow".
    fn choices(&self) -> Vec<(FormChoice, &'static str)> {
        let mut choices = vec![(FormChoice::Later, "(Later)")];
        if self.pages.len() > 1 {
            choices.push((FormChoice::Next, "(Next page)"));
        } else {
            if self.request.offers_follow_ups {
                choices
                    .push((FormChoice::FollowUps, "(Allow, with 10 follow-ups in the next hour)"));
            }
            choices.push((FormChoice::Once, "(Allow only this question)"));
        }
        choices.push((FormChoice::Deny, "(Deny)"));
        choices
    }

    fn render(&self) -> InputRequiredResult {
        let token = self.request.token;
        let to_option =
            |(choice, title)| json!({"const": form::encode_answer(token, choice), "title": title});
        let field = json!({
            "type": "string",
            "title": "Answer",
            "description": "Your agent can quote tracked files and this conversation.",
            "oneOf": self.choices().into_iter().map(to_option).collect::<Value>(),
        });
        let requests = json!({FIELD: {"method": "elicitation/create", "params": {
            "mode": "form",
            "message": self.pages.first(),
            "requestedSchema": {"type": "object", "required": [FIELD], "properties": {FIELD: field}},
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
