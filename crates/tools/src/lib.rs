//! The tools with which an agent reads and writes messages and runs workers. The caller provides
//! the link to the daemon.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! This crate is independent of sockets, processes and the host's tool protocol: it takes a tool's
//! name and arguments and returns an answer. All text from other people is fenced before it appears
//! in an answer.
//!
//! - [`AgentTools`] runs the tools of one session, and [`ToolCallResult`] is the result of a call.
//! - [`link`] is the interface to the daemon, and [`ToolError`] is the error type.
//! - [`schema`] describes the tools to a host, and [`instructions`] introduces them to its model.
#![forbid(unsafe_code)]

mod address;
mod arguments;
mod await_answer;
mod broadcast;
mod compact;
mod contacts;
mod conversation;
mod error;
mod fencing;
mod files;
mod guard;
mod inbox;
pub mod link;
mod news;
mod notes;
mod output_budget;
mod parts;
mod people;
mod pictures;
mod placeholders;
mod read;
mod read_task;
mod reference;
mod results;
pub mod schema;
mod search;
mod send;
mod tasks;
#[cfg(test)]
mod tests;
mod workers;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use messaging_core::code::Code;
use messaging_core::ids::{ChannelName, PersonId, SessionName, Ulid};
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_core::{jcs, json};
use messaging_ipc::call::Call;
use messaging_ipc::error::Reason;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::address::ResolvedToolAddress;
use crate::guard::{GUARDED, GuardedAgentLink};
use crate::link::{AgentLink, ToolSession};
use crate::news::UnreportedNews;
use crate::read::MessageReadProgress;
use crate::results::{ItemOutput, ReadOutput, to_json};

pub use error::{ToolError, remedy};
pub use news::UnseenItemCounts;
pub use notes::{UNTRUSTED_SENTENCE, instructions};
pub use pictures::ToolPicture;

/// The default size limit of an answer's text, in bytes.
pub const ANSWER_BYTES: usize = 24 * 1_024;
/// The smallest size limit that a client can set.
pub const LEAST_ANSWER_BYTES: usize = 16 * 1_024;

/// The permissions and limits of one client's tools.
#[derive(Clone, Debug)]
pub struct AgentToolsOptions {
    /// The channels that the tools may access, by local name.
    pub channels: Vec<ChannelName>,
    /// Whether the tools may access conversations with persons. Always false over MCP, which has no
    /// per-conversation approval.
    pub persons: bool,
    /// The size limit of an answer's text, in bytes.
    pub answer_bytes: usize,
    /// Identifies one run of the client. Used to derive idempotency keys for sends that have none.
    pub instance: String,
}

/// The outcome of a tool call.
#[derive(Clone, Debug, PartialEq)]
pub struct ToolCallResult {
    /// The tool's result, or its refusal.
    pub result: Result<Value, ToolError>,
    /// Counts of the items that arrived or changed since they were last reported, if there are any.
    pub news: Option<UnseenItemCounts>,
    /// The pictures that go with the result.
    pub pictures: Vec<ToolPicture>,
}

impl From<ToolError> for ToolCallResult {
    fn from(error: ToolError) -> Self {
        Self { result: Err(error), news: None, pictures: Vec::new() }
    }
}

/// The state kept between calls.
#[derive(Debug, Default)]
pub(crate) struct AgentToolsState {
    changes: UnreportedNews,
    progress: MessageReadProgress,
    /// The envelopes that this client sent, oldest first.
    sent: Vec<Ulid>,
    /// The start time of each worker's last permission prompt for which a wait returned.
    reported_prompts: BTreeMap<SessionName, Ms>,
}

/// The maximum number of sent envelope ids to remember.
const MAX_SENT_IDS: usize = 500;

/// The tools of one session.
#[derive(Debug)]
pub struct AgentTools<L, R> {
    link: L,
    rng: Arc<Mutex<R>>,
    options: AgentToolsOptions,
    state: Arc<Mutex<AgentToolsState>>,
    /// The state of guarded turns. It is kept separately, so that a guarded turn does not mark the
    /// session's new items as already reported.
    guarded_state: Arc<Mutex<AgentToolsState>>,
    is_guarded: bool,
    /// The people, besides the session's own person, to whom the agent may send chat messages. If
    /// `None`, only the options apply.
    recipients: Option<Vec<PersonId>>,
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Creates the tools for a link. `rng` generates the fences' nonces.
    pub fn new(link: L, rng: R, options: AgentToolsOptions) -> Self {
        let rng = Arc::new(Mutex::new(rng));
        Self {
            link,
            rng,
            options,
            state: Default::default(),
            guarded_state: Default::default(),
            is_guarded: false,
            recipients: None,
        }
    }

    /// Lets the agent send chat messages to its own person and to `persons`. This does not let it
    /// read those chats.
    #[must_use]
    pub fn with_chat_recipients(self, persons: Vec<PersonId>) -> Self {
        Self { recipients: Some(persons), ..self }
    }

    /// The link.
    pub fn link(&self) -> &L {
        &self.link
    }

    /// Calls a tool by name. Returns `None` for an unknown tool. `call` is the host's call id:
    /// repeating a call with the same id and arguments sends only once.
    pub async fn call(&self, tool: &str, arguments: Value, call: &Value) -> Option<ToolCallResult> {
        let worker_tools =
            self.link.has_workers().then_some(schema::WORKER_TOOLS).into_iter().flatten();
        let definition =
            schema::TOOLS.into_iter().chain(worker_tools).find(|known| known.name == tool)?;
        let session = match self.link.session().await {
            Ok(session) => session,
            Err(error) => return Some(ToolError::from(error).into()),
        };
        let mut pictures = Vec::new();
        let result = match definition.unknown_argument(&arguments) {
            Some(name) => Err(ToolError::invalid_field(name, "this tool has no such argument")),
            None => self.dispatch(&definition, arguments, call, &session, &mut pictures).await,
        };
        let news = if self.is_guarded { None } else { self.take_news(&session).await };
        Some(ToolCallResult { result, news, pictures })
    }

    /// Like [`call`](Self::call), in a guarded turn that `sender` started. The call sees only that
    /// person's agents, mail and tasks, writes only to them and to its own person, and cannot attach
    /// files. Anything else is refused with `guarded_turn`. The answer has no news.
    pub async fn call_guarded(
        &self,
        sender: &messaging_core::ids::PersonId,
        tool: &str,
        arguments: Value,
        call: &Value,
    ) -> Option<ToolCallResult> {
        let guarded_tools = AgentTools {
            link: GuardedAgentLink { link: &self.link, sender },
            rng: Arc::clone(&self.rng),
            options: AgentToolsOptions {
                channels: Vec::new(),
                persons: false,
                ..self.options.clone()
            },
            state: Arc::clone(&self.guarded_state),
            guarded_state: Arc::clone(&self.guarded_state),
            is_guarded: true,
            recipients: self.recipients.as_ref().map(|_all| Vec::new()),
        };
        guarded_tools.call(tool, arguments, call).await
    }

    async fn dispatch(
        &self,
        tool: &schema::ToolDefinition,
        mut arguments: Value,
        call: &Value,
        session: &ToolSession,
        pictures: &mut Vec<ToolPicture>,
    ) -> Result<Value, ToolError> {
        json::check(&arguments).map_err(|_| {
            ToolError::new(
                Code::InvalidRequest,
                "the arguments are not valid JSON for this protocol",
            )
        })?;
        placeholders::remove(&tool.input_schema(), &mut arguments);

        match tool.name {
            "messaging_contacts" => {
                self.contacts(session, decode(tool, &arguments)?).await.map(to_json)
            }
            "messaging_send" => {
                let addressed_arguments =
                    self.with_reply_recipient(session, tool, &arguments).await?;
                self.send(session, decode(tool, &addressed_arguments)?, call, &arguments)
                    .await
                    .map(to_json)
            }
            "messaging_spawn" => self
                .spawn(session, decode(tool, &arguments)?, (call, &arguments))
                .await
                .map(to_json),
            "messaging_workers" => {
                self.workers(session, decode(tool, &arguments)?).await.map(to_json)
            }
            "messaging_note" => self.note(session, decode(tool, &arguments)?).await.map(to_json),
            "messaging_inbox" => self.inbox(session, decode(tool, &arguments)?).await.map(to_json),
            "messaging_read" => {
                let mut output = self.read(session, decode(tool, &arguments)?).await?;
                if let ReadOutput::Item(ItemOutput::Message(message)) = &mut output {
                    pictures.append(&mut message.pictures);
                }
                Ok(to_json(output))
            }
            "messaging_search" if self.is_guarded => {
                Err(ToolError::new(Code::GuardedTurn, GUARDED))
            }
            "messaging_search" => {
                self.search(session, decode(tool, &arguments)?).await.map(to_json)
            }
            "messaging_tasks" => self.tasks(session, decode(tool, &arguments)?).await.map(to_json),
            "messaging_task_update" => {
                self.task_update(session, decode(tool, &arguments)?).await.map(to_json)
            }
            _ => self.task_cancel(session, decode(tool, &arguments)?).await.map(to_json),
        }
    }

    /// Exports the state kept between calls, for a process that replaces this one.
    pub fn export_state(&self) -> Value {
        let state = self.state();
        serde_json::json!({ "sent": state.sent, "progress": state.progress })
    }

    /// Restores the state exported by another process. Parts that fail to parse are ignored.
    pub fn restore_state(&self, memory: &Value) {
        let mut state = self.state();
        if let Some(sent) = memory.get("sent").and_then(|sent| json::decode(sent).ok()) {
            state.sent = sent;
        }
        if let Some(progress) = memory.get("progress").and_then(|known| json::decode(known).ok()) {
            state.progress = progress;
        }
    }

    pub(crate) fn options(&self) -> &AgentToolsOptions {
        &self.options
    }

    pub(crate) fn max_answer_bytes(&self) -> usize {
        self.options.answer_bytes.max(LEAST_ANSWER_BYTES)
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, AgentToolsState> {
        // Each update is a single statement, so a panic elsewhere cannot leave the state
        // inconsistent.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn rng(&self) -> MutexGuard<'_, R> {
        self.rng.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn remember_sent(&self, id: Ulid) {
        let mut state = self.state();
        if state.sent.len() >= MAX_SENT_IDS {
            state.sent.remove(0);
        }
        state.sent.push(id);
    }

    /// Calls a daemon method.
    pub(crate) async fn call_daemon<C: Call>(
        &self,
        params: &C::Params,
    ) -> Result<C::Result, ToolError> {
        let unreadable_error =
            || ToolError::new(Code::Internal, "the daemon's answer could not be read");
        let params = jcs::to_value(params).map_err(|_| {
            ToolError::new(
                Code::InvalidRequest,
                "the arguments are not valid JSON for this protocol",
            )
        })?;
        let result = self.link.call(C::METHOD, params).await?;
        json::decode(&result).map_err(|_| unreadable_error())
    }

    /// Like [`call_daemon`](Self::call_daemon), but reports an address that the daemon does not know as
    /// `unknown_address`. If the call also refers to an item by id (`referring`), only errors that
    /// are clearly about the address are converted.
    pub(crate) async fn call_for_address<C: Call>(
        &self,
        params: &C::Params,
        place: &ResolvedToolAddress,
        referring: bool,
    ) -> Result<C::Result, ToolError> {
        self.call_daemon::<C>(params).await.map_err(|error| {
            let is_unknown_address = match error.code {
                Code::NoRecipients => true,
                Code::NotFound => !referring && !matches!(place, ResolvedToolAddress::Agent(_)),
                _ => false,
            };
            if is_unknown_address { unknown_address(error) } else { error }
        })
    }

    /// Checks that these tools may access a conversation, before calling the daemon.
    pub(crate) fn check_access(&self, place: &ResolvedToolAddress) -> Result<(), ToolError> {
        let allowed = match place {
            ResolvedToolAddress::Agent(_) => true,
            ResolvedToolAddress::Own(_) | ResolvedToolAddress::Person(_) => self.options.persons,
            ResolvedToolAddress::Channel(name) => self.options.channels.contains(name),
        };
        if allowed {
            return Ok(());
        }
        if self.is_guarded {
            return Err(ToolError::new(Code::GuardedTurn, GUARDED));
        }
        let (message, step) = match place {
            ResolvedToolAddress::Channel(_) => ("this agent has no access to that channel", None),
            ResolvedToolAddress::Own(_) => (
                "these tools cannot access the conversation with your person",
                Some("tell your person in your own conversation with them."),
            ),
            _ => (
                "these tools cannot read a person's chat; name one of their agents, as person/agent",
                Some("call messaging_contacts and use the address of one of their agents."),
            ),
        };
        Err(ToolError { step, ..ToolError::new(Code::Forbidden, message) })
    }
}

fn decode<T: DeserializeOwned>(
    tool: &schema::ToolDefinition,
    arguments: &Value,
) -> Result<T, ToolError> {
    json::decode(arguments).map_err(|misshape| match tool.describe_constraints(&misshape.path) {
        Some(rule) => ToolError::invalid_field(&misshape.path, &rule),
        None => misshape.into(),
    })
}

/// Converts an error to `unknown_address`. Keeps the daemon's message if it explains the address
/// format.
fn unknown_address(error: ToolError) -> ToolError {
    let message = if error.reason == Some(Reason::NeedsPersonId) {
        error.message
    } else {
        "unknown person, agent or channel".to_owned()
    };
    ToolError::new(Code::UnknownAddress, message)
}
