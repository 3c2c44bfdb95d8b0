//! Loads the selected conversation or task, and searches. Nothing here marks a message as read.

use std::collections::HashMap;
use std::path::PathBuf;

use messaging_client::{Client, ClientError, Place};
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::json::utf16_cut;
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::archive::{HeldMail, SearchMail};
use messaging_ipc::methods::conv::{ChatPage, ConvPage, PageCursor, Read, Search};
use messaging_ipc::methods::inbox::OneSent;
use messaging_ipc::methods::people::{AgentRead, OneMessage, ReadAgent};
use messaging_ipc::methods::task::GetAny;
use messaging_ipc::scalars::{Conversation, Count, Room, Str};
use messaging_ipc::shapes::{
    A2aObject, ChatLine, ConvEntry, CopySource, EntryCursor, TaskRecord, Worker,
};
use messaging_worker::ChangesByFile;

use crate::calls::ActionError;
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
    Mail { entries: Vec<(ConvEntry, Vec<DisplayedBody>)>, more: bool },
    Task(Box<TaskRecord>),
    Output(Ulid, String),
    Diff(ChangesByFile),
}

/// The displayed part of a message or an artifact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DisplayedBody {
    pub role: DisplayedBodyKind,
    pub text: String,
    pub is_cut: bool,
    pub attachments: Vec<String>,
}

/// What a body is to its entry in a conversation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DisplayedBodyKind {
    /// A message, or a task's request.
    Message,
    /// The person's question that the message answers, on one line.
    Question,
    /// An artifact of a task.
    Result,
    /// A task's status message.
    Status,
}

/// A search result.
#[derive(Clone, Debug)]
pub struct MessageSearchHit {
    pub thread: ConversationRef,
    /// Where its conversation ends when opened: three messages after this chat message, or just after this mail.
    pub before: PageCursor,
    pub at: Ms,
    pub text: PeerText,
    pub copied_from: Option<CopySource>,
}

/// A cache of the shown conversation's message bodies, by ID and time of last change. Fetching a
/// body costs one call.
pub type MessageBodyCache = HashMap<(Ulid, Ms), Vec<DisplayedBody>>;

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

    fn of_mail(message: &A2aObject) -> Self {
        let mut body = Self::of(message);
        body.text = question::with_short_commit(&body.text);
        body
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
                && let Some(index) = entries.iter().position(|(entry, _)| entry.cursor().id == *id)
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

    let mut cached_bodies = std::mem::take(bodies);
    let mut entries = Vec::new();
    for entry in listed_entries {
        let key = (entry.cursor().id, entry.changed_at());
        let entry_bodies = match cached_bodies.remove(&key).or_else(|| bodies.get(&key).cloned()) {
            Some(found) => found,
            None => match load_bodies(client, &entry).await {
                // It was deleted after it was listed.
                Err(error) if error.code() == Code::NotFound => Vec::new(),
                found => found?,
            },
        };
        bodies.insert(key, entry_bodies.clone());
        entries.push((entry, entry_bodies));
    }
    Ok(LoadedContent::Mail { entries, more: has_more })
}

/// Loads a message, or a task's request, first artifacts and status message.
async fn load_bodies(
    client: &Client,
    entry: &ConvEntry,
) -> Result<Vec<DisplayedBody>, ClientError> {
    Ok(match *entry {
        ConvEntry::Mail { id, .. } => {
            let mail = client.call::<call::AgentsMessage>(&OneMessage { id }).await?;
            let question = load_question(client, &mail).await;
            let body = mail.message.as_ref().map(DisplayedBody::of_mail);
            question.into_iter().chain(body).collect()
        }
        ConvEntry::Task { id, .. } => {
            let task = load_task(client, id).await?;
            let body = |role| move |object| DisplayedBody { role, ..DisplayedBody::of(object) };
            let results = task.artifacts.iter().take(RESULTS).map(body(DisplayedBodyKind::Result));
            let status = task.status.message.as_ref().map(body(DisplayedBodyKind::Status));
            [DisplayedBody::of(&task.request)].into_iter().chain(results).chain(status).collect()
        }
    })
}

/// Loads the question that an answer to or from the person's mailbox replies to.
async fn load_question(client: &Client, answer: &HeldMail) -> Option<DisplayedBody> {
    if answer.session.as_str() != MAILBOX {
        return None;
    }
    let id = answer.reply_to?;
    let asked = client.call::<call::AgentsMessage>(&OneMessage { id }).await.ok()?;
    // The sender chooses `replyTo`, and must not borrow another conversation's question.
    if asked.peer.person != answer.peer.person || asked.direction == answer.direction {
        return None;
    }

    let text = question::summarise(&asked.message?.text());
    Some(DisplayedBody {
        role: DisplayedBodyKind::Question,
        text,
        is_cut: false,
        attachments: Vec::new(),
    })
}

/// Searches chat messages and agents' mail. The newest hit comes first.
pub async fn search(
    client: &Client,
    query: Str<1, 256>,
) -> Result<Vec<MessageSearchHit>, ClientError> {
    let limit = Count::clamped(PAGE);
    let chat_search_params =
        Search { query: query.clone(), conversation: None, limit, copies: true };
    let lines =
        client.call::<call::Search>(&chat_search_params).await?.hits.into_iter().map(|line| {
            MessageSearchHit {
                before: PageCursor::Line(line.seq),
                at: line.at,
                thread: ConversationRef::Room(line.conversation),
                text: line.text,
                copied_from: line.copied_from,
            }
        });
    let mut hits: Vec<MessageSearchHit> = lines.collect();
    let mut mail_search_params = SearchMail { query, with: None, since: None, cursor: None, limit };
    let mut mail_hits = Vec::new();
    while mail_hits.len() < limit.as_usize() {
        let page = client.call::<call::MailSearch>(&mail_search_params).await?;
        mail_hits.extend(page.hits);
        mail_search_params.cursor = page.cursor.and_then(|cursor| Str::new(cursor).ok());
        if mail_search_params.cursor.is_none() {
            break;
        }
    }
    // Mail between two sessions of this device is found on both sides. Keep the person's side.
    mail_hits.sort_by_key(|mail| (mail.id, mail.session.as_str() != MAILBOX));
    mail_hits.dedup_by_key(|mail| mail.id);
    hits.extend(mail_hits.into_iter().filter_map(|mail| {
        let session = mail.session;
        let person = mail.peer.person;
        let agent = mail.peer.agent?;
        Some(MessageSearchHit {
            thread: ConversationRef::Mail { session, person, agent },
            before: PageCursor::Entry(EntryCursor { at: mail.at.plus(1), id: mail.id }),
            at: mail.at,
            text: mail.excerpt?,
            copied_from: None,
        })
    }));
    hits.sort_by_key(|hit| std::cmp::Reverse(hit.at));
    Ok(hits)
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
