//! Loads the selected conversation or task. Nothing here marks a message as read.

use std::collections::HashMap;
use std::path::PathBuf;

use messaging_client::{Client, ClientError, Place};
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::conv::{ChatPage, ConvPage, PageCursor, Read};
use messaging_ipc::methods::inbox::OneSent;
use messaging_ipc::methods::people::{AgentRead, OneMessage, ReadAgent};
use messaging_ipc::methods::task::GetAny;
use messaging_ipc::scalars::{Conversation, Count, Room};
use messaging_ipc::shapes::{A2aObject, ChatLine, ConvEntry, TaskRecord, TaskRole, Worker};
use messaging_worker::ChangesByFile;

use crate::calls::ActionError;
use crate::exchange::{ExchangeMessage, ExchangeReader, MessageAuthor};
use crate::names::DisplayNames;
use crate::overview::MAILBOX;
use crate::{chat_text, question, wording, workers};

/// A conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConversationRef {
    /// A direct conversation or a channel.
    Room(Room),
    /// The messages between a session of this device and one other agent.
    Mail { session: SessionName, person: PersonId, agent: SessionName },
}

/// The content that the screen asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ContentRequest {
    /// The last `pages` pages of a conversation, or those that end with a search hit.
    Thread {
        thread: ConversationRef,
        before: Option<PageCursor>,
        pages: usize,
    },
    /// One message of a conversation, or the conversation's last page if the message is older.
    Answer(ConversationRef, Ulid),
    Task(Ulid),
    /// The log of the worker with this task.
    Output(Ulid),
    Diff(DiffRequest),
}

/// Selects a worker's changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiffRequest {
    /// A folder in its worktree.
    pub cwd: String,
    /// The file whose patch is wanted, if not the first.
    pub file: Option<PathBuf>,
    /// A text to look for in every file's changed lines; empty for none.
    pub search: String,
}

impl DiffRequest {
    /// Selects the first file of a worker that has a worktree.
    pub fn of(worker: &Worker) -> Option<Self> {
        worker.branch.as_ref()?;
        Some(Self { cwd: worker.cwd.clone()?, file: None, search: String::new() })
    }
}

/// Loaded content. Messages are oldest first; `more` says that older ones exist, and `notes`
/// which ones this device lacks.
#[derive(Clone, Debug, PartialEq)]
pub enum LoadedContent {
    Lines { lines: Vec<ChatLine>, more: bool, notes: Vec<String> },
    Mail { entries: Vec<ConversationEntry>, more: bool },
    Task(Box<TaskRecord>),
    Output(Ulid, String),
    Diff(ChangesByFile),
}

/// A message or a task in a conversation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConversationEntry {
    pub entry: ConvEntry,
    pub bodies: Vec<DisplayedBody>,
    /// A message's place in its exchange. A task has none, so this is the default.
    pub message: ExchangeMessage,
}

/// The displayed part of a message or an artifact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisplayedBody {
    pub role: DisplayedBodyKind,
    /// A person's text is shown as typed, and only an agent's as Markdown.
    pub author: MessageAuthor,
    pub text: String,
    pub is_cut: bool,
    pub attachments: Vec<String>,
}

/// What a body is to its entry in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisplayedBodyKind {
    /// A message, or a task's request.
    Message,
    /// An artifact of a task.
    Result,
    /// A task's status message.
    Status,
}

/// A cache of the shown conversation's messages, by ID and time of last change. Fetching one
/// costs one or two calls.
pub type MessageBodyCache = HashMap<(Ulid, Ms), (Vec<DisplayedBody>, ExchangeMessage)>;

/// The number of messages in a page.
pub const PAGE: u64 = 50;
/// The maximum length of a message's displayed text, in UTF-16 units. Wrapping more would delay the
/// response to keys.
const SHOWN: usize = 20_000;
/// How many of a task's artifacts a conversation shows. The task's own view has them all.
const RESULTS: usize = 3;

impl ConversationRef {
    /// Returns the other party of the conversation, in the form that the daemon uses.
    pub fn to_conversation(&self) -> Conversation {
        match self {
            Self::Room(room) => Conversation::Room(room.clone()),
            Self::Mail { person, agent, .. } => {
                Conversation::Agent { person: person.clone(), agent: agent.clone() }
            }
        }
    }
}

impl DisplayedBody {
    /// Lists a chat message's files.
    pub fn of_chat_files(line: &ChatLine) -> Self {
        let mut body = Self::of(&line.attachments());
        for (index, attachment) in body.attachments.iter_mut().enumerate() {
            *attachment += &chat_text::file_expiry_suffix(line, index);
        }
        body
    }

    fn of_mail(message: &A2aObject, author: MessageAuthor) -> Self {
        let body = Self::of(message);
        Self { author, text: question::with_short_commit(&body.text), ..body }
    }

    /// Returns a task's request, or one of its follow-ups.
    pub(crate) fn of_task_request(task: &TaskRecord, message: &A2aObject) -> Self {
        let author = match (task.role, &task.peer.agent) {
            (TaskRole::Requester, _) if task.session.as_str() == MAILBOX => MessageAuthor::You,
            (TaskRole::Executor, Some(agent)) if agent.as_str() == MAILBOX => {
                MessageAuthor::Colleague(task.peer.person.clone())
            }
            _ => MessageAuthor::Agent,
        };
        Self { author, ..Self::of(message) }
    }

    /// Returns a task's status message, which is the answer if a person gave that.
    pub fn of_task_status(task: &TaskRecord) -> Option<Self> {
        let message = task.status.message.as_ref()?;
        let author = match task.role {
            _ if !message.is_persons_answer() => MessageAuthor::Agent,
            TaskRole::Requester => MessageAuthor::Colleague(task.peer.person.clone()),
            TaskRole::Executor => MessageAuthor::You,
        };
        Some(Self { role: DisplayedBodyKind::Status, author, ..Self::of(message) })
    }

    /// Returns the heading of a task's status message.
    pub fn status_heading(&self, names: &DisplayNames) -> String {
        let name = self.author.person_name(names);
        name.map_or("Status".to_owned(), |name| format!("Answer from {name}"))
    }

    pub fn of(message: &A2aObject) -> Self {
        let full_text = message.text();
        let text = utf16_cut(&full_text, SHOWN).to_owned();
        let attachments =
            wording::describe_attachments(message).into_iter().map(|(_, mut words)| {
                // The file name reads better in front of the size.
                words.truncate(2);
                words.reverse();
                words.join(", ")
            });
        Self {
            role: DisplayedBodyKind::Message,
            author: MessageAuthor::Agent,
            is_cut: text.len() < full_text.len(),
            text,
            attachments: attachments.collect(),
        }
    }
}

/// Loads what the screen asks for.
pub async fn load(
    client: &Client,
    place: &Place,
    wanted: &ContentRequest,
    bodies: &mut MessageBodyCache,
) -> Result<LoadedContent, ActionError> {
    let loaded = match wanted {
        &ContentRequest::Output(task) => {
            let socket_location = place.clone();
            Ok(LoadedContent::Output(
                task,
                workers::run_blocking(move || workers::read_log_tail(&socket_location, &task))
                    .await?,
            ))
        }
        ContentRequest::Diff(request) => {
            let request = request.clone();
            let place = place.clone();
            Ok(LoadedContent::Diff(
                workers::run_blocking(move || workers::read_worktree_changes(&place, &request))
                    .await?,
            ))
        }
        ContentRequest::Task(id) => {
            Ok(LoadedContent::Task(Box::new(load_task(client, *id).await?)))
        }
        ContentRequest::Answer(thread, id) => {
            let page = ContentRequest::Thread { thread: thread.clone(), before: None, pages: 1 };
            let mut content = Box::pin(load(client, place, &page, bodies)).await?;
            if let LoadedContent::Mail { entries, .. } = &mut content
                && let Some(index) = entries.iter().position(|shown| shown.entry.cursor().id == *id)
            {
                *entries = vec![entries.swap_remove(index)];
            }
            Ok(content)
        }
        ContentRequest::Thread { thread: ConversationRef::Room(room), before, pages } => {
            load_chat_lines(client, room, before.clone(), *pages).await
        }
        ContentRequest::Thread {
            thread: thread @ ConversationRef::Mail { session, .. },
            before,
            pages,
        } => {
            let before = match before {
                Some(PageCursor::Entry(cursor)) => Some(cursor.clone()),
                _ => None,
            };
            let agent = session.clone();
            let conversation = Some(thread.to_conversation());
            let read_params =
                ReadAgent { agent, conversation, before, limit: Count::clamped(PAGE) };
            load_agent_mail(client, read_params, *pages, bodies).await
        }
    };
    Ok(loaded?)
}

/// Loads a task by its id, or by the id of its request.
pub async fn load_task(client: &Client, task_id: Ulid) -> Result<TaskRecord, ClientError> {
    Ok(client.call::<call::AgentsTask>(&GetAny { task_id }).await?.task)
}

/// Loads the last pages of a chat with its copies, or the pages that end with the message at `last`.
pub async fn load_chat_lines(
    client: &Client,
    room: &Room,
    last: Option<PageCursor>,
    pages: usize,
) -> Result<LoadedContent, ClientError> {
    let mut lines = Vec::new();
    if let Some(PageCursor::Line(seq)) = last {
        // A chat is ordered by time, so no `before` is known to include this message.
        let after = Some(PageCursor::Line(seq.saturating_sub(1)));
        lines = read_chat_page(client, Read { after, ..chat_params(room, 1) }).await?.lines;
        lines.retain(|line| line.seq == seq);

        // A search result is often a question, so its next messages are shown too.
        let params = Read { after: last.clone(), by_time: true, ..chat_params(room, 3) };
        if let ConvPage::Lines(next) = client.call::<call::ConvRead>(&params).await? {
            lines.extend(next.lines);
        }
    }

    let mut before = last;
    let mut more = true;
    let mut notes = Vec::new();
    for _ in 0..pages {
        let page = read_chat_page(client, Read { before, ..chat_params(room, PAGE) }).await?;
        before = page.lines.first().map(|line| PageCursor::Line(line.seq));
        notes = chat_text::missing_message_notes(&page);
        more = page.more;
        lines.splice(..0, page.lines);
        if !more {
            break;
        }
    }
    Ok(LoadedContent::Lines { lines, more, notes })
}

fn chat_params(room: &Room, limit: u64) -> Read {
    let conversation = Conversation::Room(room.clone());
    let limit = Some(Count::clamped(limit));
    Read {
        key: None,
        conversation,
        thread: None,
        before: None,
        after: None,
        limit,
        copies: true,
        from_unread: false,
        by_time: false,
    }
}

async fn read_chat_page(client: &Client, params: Read) -> Result<ChatPage, ClientError> {
    let params = Read { by_time: params.after.is_none(), ..params };
    match client.call::<call::ConvRead>(&params).await? {
        ConvPage::Lines(page) => Ok(page),
        _ => Err(ClientError::Unreadable),
    }
}

/// Loads the last pages of a conversation between two agents.
pub async fn load_agent_mail(
    client: &Client,
    mut read: ReadAgent,
    pages: usize,
    bodies: &mut MessageBodyCache,
) -> Result<LoadedContent, ClientError> {
    let mut listed_entries = Vec::new();
    let mut has_more = true;
    for _ in 0..pages {
        let AgentRead::Entries { entries, more, .. } =
            client.call::<call::AgentsRead>(&read).await?
        else {
            return Err(ClientError::Unreadable);
        };
        read.before = entries.first().map(ConvEntry::cursor);
        listed_entries.splice(..0, entries);
        has_more = more;
        if !more {
            break;
        }
    }
    show_approved_as_delivered(client, &mut listed_entries).await;

    let reader = ExchangeReader::new(client);
    let mut cached_bodies = std::mem::take(bodies);
    let mut entries = Vec::new();
    for entry in crate::exchange::in_order_of_writing(&listed_entries) {
        let key = (entry.cursor().id, entry.changed_at());
        let loaded = match cached_bodies.remove(&key).or_else(|| bodies.get(&key).cloned()) {
            Some(found) => found,
            None => match load_bodies(client, &reader, &entry).await {
                // It was deleted after it was listed.
                Err(error) if error.code() == Code::NotFound => Default::default(),
                found => found?,
            },
        };
        bodies.insert(key, loaded.clone());
        entries.push(ConversationEntry { entry, bodies: loaded.0, message: loaded.1 });
    }
    Ok(LoadedContent::Mail { entries, more: has_more })
}

/// Loads a message, or a task's request, first artifacts and status message.
async fn load_bodies(
    client: &Client,
    reader: &ExchangeReader<'_>,
    entry: &ConvEntry,
) -> Result<(Vec<DisplayedBody>, ExchangeMessage), ClientError> {
    Ok(match *entry {
        ConvEntry::Mail { id, .. } => {
            let mail = client.call::<call::AgentsMessage>(&OneMessage { id }).await?;
            let message = reader.describe(&mail).await?;
            let body =
                mail.message.map(|kept| DisplayedBody::of_mail(&kept, message.author.clone()));
            (Vec::from_iter(body), message)
        }
        ConvEntry::Task { id, .. } => {
            let task = load_task(client, id).await?;
            let results = task.artifacts.iter().take(RESULTS).map(|artifact| DisplayedBody {
                role: DisplayedBodyKind::Result,
                ..DisplayedBody::of(artifact)
            });
            let request = DisplayedBody::of_task_request(&task, &task.request);
            let bodies =
                [request].into_iter().chain(results).chain(DisplayedBody::of_task_status(&task));
            (bodies.collect(), ExchangeMessage::default())
        }
    })
}

/// Corrects the stage of approved mail for display. It stays `held` in the daemon until its agent gets it.
pub async fn show_approved_as_delivered(client: &Client, entries: &mut [ConvEntry]) {
    for entry in entries {
        if let ConvEntry::Mail { id, stage: stage @ Stage::Held, .. } = entry
            && client
                .call::<call::OutboxStatus>(&OneSent { id: *id })
                .await
                .is_ok_and(|state| state.approved)
        {
            *stage = Stage::Delivered;
        }
    }
}
