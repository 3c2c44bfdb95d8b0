//! The views of the phone page, and the fixed list of its actions.
//! Spec: §11 "The phone page"
//!
//! The page draws these types and knows nothing of the daemon's. Every text in them may be a
//! peer's, so [`WebPageLoader::read`] writes out invisible characters, and the page sets them only as text.

mod cards;
mod chat;
mod detail;
mod diff;
mod held_file;
mod item;
mod links;
mod mail;
mod markdown;
mod read_marks;
mod rows;
mod search;
mod work;

use std::sync::Arc;

use messaging_actions::action::{MessageDestination, UserAction};
use messaging_actions::calls::{self, ActionError};
use messaging_actions::content::{ConversationRef, MessageBodyCache};
use messaging_actions::copy;
use messaging_actions::draft::{self, DraftOutcome};
use messaging_actions::local::LocalOverviewSource;
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::text::safe_with_tabs;
use messaging_actions::{spelling, wording};
use messaging_client::{Client, Place};
use messaging_core::ids::{PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::methods::conv::PageCursor;
use messaging_ipc::methods::session::Register;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Printable, Room};
pub use messaging_worker::set_git_path;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use markdown::MarkdownNode;
pub use read_marks::WebReadMark;
pub(crate) use search::WebSearchRequest;
pub use work::WebReviewAction;

/// What the page shows in place of a list.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum WebDetailTarget {
    /// A chat.
    Room(Room),
    /// The person's conversation with an agent.
    Agent(SessionAddress),
    /// A conversation of a session of this device with an agent.
    Mail(SessionName, PersonId, SessionName),
    /// A task.
    Task(Ulid),
    /// The work of an ended worker, by its task.
    Review(Ulid),
    /// A conversation, up to the search hit with this id.
    Hit(Box<Self>, PageCursor, Ulid),
}

impl From<ConversationRef> for WebDetailTarget {
    fn from(thread: ConversationRef) -> Self {
        match thread {
            ConversationRef::Room(room) => Self::Room(room),
            ConversationRef::Mail { session, person, agent } => Self::Mail(session, person, agent),
        }
    }
}

/// Everything that a paired browser can do.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum WebAction {
    /// Allows a permission prompt.
    Allow(Ulid),
    /// Allows a worker's call, and its later identical ones.
    Always(Ulid),
    /// Denies a permission prompt. The text is the reason.
    Deny(Ulid),
    /// Answers the questions of a permission prompt with the text.
    Answer(Ulid),
    /// Answers a colleague's request in place of its agent.
    Reply(Ulid),
    /// Answers the only question of a permission prompt with an option's number.
    Choose(Ulid, String),
    /// Approves a request once, for an answer.
    Once(Ulid),
    /// Approves a request once, and tells its agent to carry it out.
    Act(Ulid),
    /// Has a model draft the answer to a question, once the person has confirmed the sentence that describes it.
    Draft(Ulid, Option<String>),
    /// Has a worker do a task in a copy, once the person has confirmed the sentence that describes it.
    Copy(Ulid, Option<String>),
    /// Sends a held message as it is.
    SendHeld(Ulid),
    /// Sends the text in place of a held message's.
    EditHeld(Ulid),
    /// Discards a held message.
    DiscardHeld(Ulid),
    /// Downloads a held message's file, by its index.
    HeldFile(Ulid, usize),
    /// Declines a request.
    Decline(Ulid),
    /// Writes to a chat.
    Chat(Room),
    /// Replies to a message in a chat.
    ChatReply(Room, Ulid),
    /// Writes to an agent, in reply to a message or not.
    Write(SessionAddress, Option<Ulid>),
    /// Gives an agent a task.
    Task(SessionAddress),
    /// Follows up a task.
    FollowUp(SessionAddress, Ulid),
    /// Cancels a task.
    Cancel(Ulid),
    /// Stops a worker.
    Stop(SessionName),
    /// Continues, merges or discards an ended worker.
    Review(Ulid, Box<WebReviewAction>),
    /// Marks the messages that were on the screen as read.
    Read(Vec<WebReadMark>),
    /// Takes answers and refusals off the person's list.
    DismissOutcomes(Vec<Ulid>),
}

/// An action, with what the person typed for it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WebActionRequest {
    action: WebAction,
    #[serde(default)]
    text: String,
    /// Makes a repeated send do nothing.
    key: Printable<1, 64>,
}

/// How an action ended.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum WebActionResponse {
    /// The sentence that reports it.
    Done(String),
    /// The next step, which the person must confirm.
    Ask(WebButton),
    /// A file for the browser to save.
    File { name: String, base64: String },
}

impl WebActionRequest {
    /// Whether it sends a text in answer to something that can be answered only once. The daemon has no key for these.
    pub(crate) const fn is_single_answer(&self) -> bool {
        matches!(self.action, WebAction::Deny(_) | WebAction::Answer(_) | WebAction::EditHeld(_))
    }

    /// Performs the action as the person, and returns its report or a further question.
    ///
    /// Errors: the daemon's refusal, or git's.
    pub async fn run(
        self,
        client: &Client,
        place: Place,
        mailbox: &Register,
    ) -> Result<Value, ActionError> {
        let shorten_error_paths = |failure: ActionError| ActionError {
            why: spelling::abbreviate_home_paths(&failure.why).into(),
            ..failure
        };
        let mut reply =
            json!(self.perform(client, place, mailbox).await.map_err(shorten_error_paths)?);
        escape(&mut reply);
        Ok(reply)
    }

    async fn perform(
        self,
        client: &Client,
        place: Place,
        mailbox: &Register,
    ) -> Result<WebActionResponse, ActionError> {
        let Self { action, text, key } = self;
        let send = async |to| {
            if text.trim().is_empty() {
                Err(ActionError::new("the text is empty"))
            } else {
                calls::send(client, mailbox, &to, &text, key.as_str())
                    .await
                    .map(WebActionResponse::Done)
            }
        };
        let agent_destination = |address: SessionAddress, reply_to, task| {
            MessageDestination::Agent { address: address.to_string(), reply_to, task }
        };

        let user_action = match action {
            WebAction::Chat(room) => {
                return send(MessageDestination::Room { room, thread: None }).await;
            }
            WebAction::ChatReply(room, message) => {
                return send(MessageDestination::Room { room, thread: Some(message) }).await;
            }
            WebAction::Write(to, reply_to) => {
                return send(agent_destination(to, reply_to, None)).await;
            }
            WebAction::FollowUp(to, task) => {
                return send(agent_destination(to, None, Some(task))).await;
            }
            WebAction::Reply(id) => return send(MessageDestination::Answer(id)).await,
            WebAction::Task(to) => return send(MessageDestination::Task(to.to_string())).await,
            WebAction::Review(task, verdict) => {
                let mailbox_key = calls::register_mailbox(client, mailbox).await?;
                return verdict.run(client, mailbox_key, place, task, text.clone()).await;
            }
            WebAction::EditHeld(id) => return send(MessageDestination::Held(id)).await,
            WebAction::HeldFile(id, index) => {
                return held_file::load(client, place, id, index).await;
            }
            WebAction::Draft(id, confirmed) => {
                let outcome = draft::confirm_and_run(client, &place, id, confirmed.as_deref());
                return Ok(respond(outcome.await?, "Draft", |shown| WebAction::Draft(id, shown)));
            }
            WebAction::Copy(id, confirmed) => {
                let outcome = copy::confirm_and_start(client, &place, id, confirmed.as_deref());
                return Ok(respond(outcome.await?, "Start", |shown| WebAction::Copy(id, shown)));
            }
            WebAction::Allow(id) => {
                UserAction::Allow(id, answer_confirmation(client, id, true).await?)
            }
            WebAction::Always(id) => UserAction::AllowAlways(id),
            WebAction::Deny(id) => {
                UserAction::Deny(id, text.clone(), answer_confirmation(client, id, false).await?)
            }
            WebAction::Answer(id) => UserAction::AnswerQuestions(id, text.clone()),
            WebAction::Choose(id, number) => UserAction::AnswerQuestions(id, number),
            WebAction::SendHeld(id) => UserAction::SendHeld(id),
            WebAction::DiscardHeld(id) => UserAction::DiscardHeld(id),
            WebAction::Act(id) => UserAction::Instruct(id),
            WebAction::Once(id) => UserAction::Answer(id, Answer::Once),
            WebAction::Decline(id) => UserAction::Answer(id, Answer::Decline),
            WebAction::Cancel(id) => UserAction::Cancel(id),
            WebAction::Stop(name) => UserAction::Stop(name),
            WebAction::Read(marks) => {
                for action in read_marks::to_actions(marks) {
                    calls::run(client, mailbox, &action).await?;
                }
                return Ok(WebActionResponse::Done(String::new()));
            }
            WebAction::DismissOutcomes(ids) => UserAction::DismissOutcomes(ids),
        };
        calls::run(client, mailbox, &user_action).await.map(WebActionResponse::Done)
    }
}

/// Returns the sentence for after an answer. It is made first, because the answer ends the prompt.
async fn answer_confirmation(
    client: &Client,
    id: Ulid,
    allow: bool,
) -> Result<String, ActionError> {
    let approvals = client.call::<call::ApprovalList>(&Nothing {}).await?.approvals;
    Ok(approvals
        .iter()
        .find(|approval| approval.id == id)
        .map(|approval| wording::describe_answer(approval, allow))
        .unwrap_or_default())
}

/// What the server has found in a home's files and worktrees. All requests share it.
pub type SharedLocalSource = Arc<Mutex<LocalOverviewSource>>;

/// Reads the page's state repeatedly, with caches that last as long as one connection.
#[derive(Debug, Default)]
pub struct WebPageLoader {
    local: Option<SharedLocalSource>,
    names: DisplayNames,
    bodies: MessageBodyCache,
}

impl WebPageLoader {
    /// Creates a reader that also looks at a home's files and worktrees.
    #[must_use]
    pub fn with_local(local: SharedLocalSource) -> Self {
        Self { local: Some(local), ..Self::default() }
    }

    /// Reads the lists, and the last `pages` pages of what is open, for a browser that was paired
    /// at `paired_at`.
    ///
    /// Errors: the daemon cannot be used.
    pub async fn read(
        &mut self,
        client: &Client,
        open: Option<&WebDetailTarget>,
        pages: usize,
        paired_at: Ms,
    ) -> Result<Value, ActionError> {
        let mut overview = DeviceOverview::read(client, &mut self.names).await?;
        if let Some(local) = &self.local {
            local.lock().await.add_needs(&mut overview).await;
        }

        let detail = match open {
            Some(open) => {
                Some(detail::load(client, &overview, open, pages, &mut self.bodies).await?)
            }
            None => None,
        };
        let mut state = json!(WebPageState { detail, ..WebPageState::of(&overview, paired_at) });
        escape(&mut state);
        Ok(state)
    }
}

/// Writes out control and invisible characters in every text, as the terminal does.
fn escape(value: &mut Value) {
    match value {
        Value::String(text) => *text = safe_with_tabs(text),
        Value::Array(items) => {
            for item in items.iter_mut() {
                escape(item);
            }
        }
        Value::Object(members) => {
            for member in members.values_mut() {
                escape(member);
            }
        }
        _ => {}
    }
}

/// Everything that the page draws.
#[derive(Serialize)]
pub struct WebPageState {
    device: Option<String>,
    needs: Vec<WebCard>,
    /// How many conversations have unread messages.
    unread: usize,
    agents: Vec<WebListSection>,
    conversations: Vec<WebListSection>,
    detail: Option<WebDetailView>,
}

impl WebPageState {
    /// Builds the views of an overview.
    pub fn of(overview: &DeviceOverview, paired_at: Ms) -> Self {
        Self {
            device: overview.status.identity.as_ref().map(|me| me.label.to_string()),
            needs: cards::needs_you(overview, paired_at),
            unread: overview.threads.iter().filter(|thread| thread.unread > 0).count(),
            agents: rows::agent_sections(overview),
            conversations: rows::conversation_sections(overview),
            detail: None,
        }
    }
}

/// A word that names a kind or a state, and its colour.
#[derive(Clone, Default, Serialize)]
struct WebBadge {
    text: String,
    tone: WebColorTone,
}

#[derive(Clone, Copy, Default, Serialize)]
#[serde(rename_all = "camelCase")]
enum WebColorTone {
    #[default]
    Plain,
    Good,
    Busy,
    Warn,
    Bad,
}

impl WebBadge {
    fn new(text: impl Into<String>, tone: WebColorTone) -> Self {
        Self { text: text.into(), tone }
    }
}

/// One thing that the person reads whole, and may answer.
#[derive(Default, Serialize)]
struct WebCard {
    id: String,
    tag: WebBadge,
    title: String,
    at: Option<Ms>,
    /// Times, each after its label.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    times: Vec<(&'static str, Ms)>,
    /// Short values, each after its label.
    facts: Vec<(&'static str, String)>,
    warnings: Vec<String>,
    /// Long texts, each below its label.
    texts: Vec<(String, MarkdownNode)>,
    /// Whether the texts are commands or paths.
    code: bool,
    /// Whether the person or their agent wrote it, in a conversation.
    mine: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    chat: Option<chat::WebChatMarks>,
    /// One line of the message that it replies to.
    #[serde(skip_serializing_if = "Option::is_none")]
    quote: Option<String>,
    /// What marks it as read, while it is unread.
    #[serde(skip_serializing_if = "Option::is_none")]
    read: Option<WebReadMark>,
    buttons: Vec<WebButton>,
    open: Option<WebDetailTarget>,
}

#[derive(Serialize)]
struct WebButton {
    label: String,
    action: WebAction,
    tone: WebColorTone,
    /// The question to ask first.
    confirm: Option<String>,
    /// The label of an optional text that is asked for with the question.
    input: Option<&'static str>,
    /// What that text starts as.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<String>,
}

impl WebButton {
    fn new(label: &str, action: WebAction, tone: WebColorTone) -> Self {
        Self { label: label.to_owned(), action, tone, confirm: None, input: None, text: None }
    }

    fn with_confirmation(self, question: impl Into<String>) -> Self {
        Self { confirm: Some(question.into()), ..self }
    }
}

#[derive(Serialize)]
struct WebListSection {
    title: &'static str,
    /// The text that is shown when there is no row.
    empty: &'static str,
    rows: Vec<WebListRow>,
}

#[derive(Serialize)]
struct WebListRow {
    title: String,
    note: String,
    tag: Option<WebBadge>,
    at: Option<Ms>,
    open: WebDetailTarget,
}

/// An open conversation, task or review.
#[derive(Default, Serialize)]
struct WebDetailView {
    title: String,
    head: Option<WebCard>,
    /// Which messages this device lacks.
    notes: Vec<String>,
    messages: Vec<WebCard>,
    /// Whether there are older messages.
    more: bool,
    /// The diff of a review.
    files: Vec<diff::WebFileDiff>,
    /// The ways to end a review.
    verdicts: Vec<WebButton>,
    /// The ways to send a typed text.
    sends: Vec<WebButton>,
    /// Whether some of the older messages are unread.
    #[serde(rename = "moreUnread")]
    more_unread: bool,
    /// The message that a search has found.
    hit: Option<Ulid>,
}

/// Reports a draft or a copy, or offers the button that confirms it.
fn respond(
    outcome: DraftOutcome,
    label: &'static str,
    to_action: impl Fn(Option<String>) -> WebAction,
) -> WebActionResponse {
    match outcome {
        DraftOutcome::Done(text) => WebActionResponse::Done(text),
        DraftOutcome::Ask(question) => {
            let button =
                WebButton::new(label, to_action(Some(question.clone())), WebColorTone::Good);
            WebActionResponse::Ask(button.with_confirmation(question))
        }
    }
}
