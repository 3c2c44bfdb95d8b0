//! Everything that the lists show, read from the daemon in one pass.

mod conversations;

use std::collections::BTreeMap;
use std::path::Path;

use messaging_client::{Client, ClientError};
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::call::{self, Call};
use messaging_ipc::methods::activity::{Approvals, Attention};
use messaging_ipc::methods::consent::{ListRequests, RequestText};
use messaging_ipc::methods::conv::ListConversations;
use messaging_ipc::methods::exchange::ExchangeState;
use messaging_ipc::methods::notice::{Counts, ListNotices};
use messaging_ipc::methods::people::{AgentRead, AgentView, ListAgents, ReadAgent};
use messaging_ipc::methods::task::ListAll;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Conversation, Count, List, Room};
use messaging_ipc::shapes::{
    Approval, Binding, ChatLine, DaemonHealth, DaemonStatus, DirectoryEntry, Edit, InboxItem,
    Notice, NoticeCategory, RealmKind, RequestView, TaskListItem, WorkState, Worker,
};
use messaging_tau::contact::TauContactState;
use messaging_tau_hub::{TauContact, TauEnvironment, TauNode};
use messaging_worker::offer::OfferConfig;
use messaging_worker::{WorkerAwaitingReview, WorkerRunRecord};

use crate::content::ConversationRef;
use crate::held_text;
use crate::local::LocalOverviewSource;
use crate::names::DisplayNames;
use crate::namesakes::WorkerNamesakes;
use crate::wording;

/// The state of the person's device at one moment.
#[derive(Clone, Debug)]
pub struct DeviceOverview {
    pub status: DaemonStatus,
    pub counts: Counts,
    pub alarms: Vec<String>,
    pub alerts: Vec<Notice>,
    pub requests: Vec<RequestView>,
    /// The full text of each message and task in `requests`, and of each question in the mailbox.
    pub request_texts: BTreeMap<Ulid, RequestText>,
    /// This device's offers, while a request waits.
    pub offers: BTreeMap<SessionName, OfferConfig>,
    /// The agents' permission prompts.
    pub approvals: Approvals,
    pub attention: Attention,
    /// The running workers.
    pub running: Vec<WorkerRunRecord>,
    /// The ended workers that wait for the person.
    pub waiting: Vec<WorkerAwaitingReview>,
    /// The peers on the tau network that ask to become contacts.
    pub tau_requests: Vec<TauContact>,
    /// The sessions of this device, including the person's mailboxes.
    pub sessions: Vec<AgentView>,
    /// The sessions of every device.
    pub directory: Vec<DirectoryEntry>,
    /// The conversations, newest first, followed by the people with no conversation yet.
    pub threads: Vec<ConversationListEntry>,
    /// The newest tasks, and older ones that wait for input.
    pub tasks: Vec<TaskListItem>,
    pub names: DisplayNames,
}

/// A conversation in a list.
#[derive(Clone, Debug)]
pub struct ConversationListEntry {
    pub thread: ConversationRef,
    /// Messages that the person has not read. An agent's unread mail does not count.
    pub unread: u64,
    pub last_at: Option<Ms>,
    /// A chat's newest message.
    pub last: Option<ChatLine>,
}

impl ConversationListEntry {
    /// Creates the entry of a conversation without messages.
    pub const fn new(thread: ConversationRef) -> Self {
        Self { thread, unread: 0, last_at: None, last: None }
    }
}

/// The states in which a task waits for its requester.
pub(crate) const ASKING: [TaskState; 2] = [TaskState::InputRequired, TaskState::AuthRequired];
/// How many of the most recently active sessions have their conversations listed.
const SESSIONS: usize = 64;

impl DeviceOverview {
    /// Reads only what [`attention_items`](Self::attention_items) and [`agent_states`](Self::agent_states) use, besides the status and health.
    ///
    /// Errors: the daemon cannot be used.
    pub async fn read_needs(
        client: &Client,
        home: &Path,
        known: (DaemonStatus, DaemonHealth),
    ) -> Result<Self, ClientError> {
        let mut names = DisplayNames::default();
        let mut overview =
            Self::read_core(client, async { Ok(known) }, ListAgents::CURRENT, &[&ASKING]).await?;
        overview.load_display_names(client, &mut names).await;
        LocalOverviewSource::new(home.to_owned()).add_needs(&mut overview).await;
        if !overview.waiting.is_empty() {
            let known_workers = overview.attention.workers.clone();
            let namesakes =
                WorkerNamesakes::new(messaging_client::Place::home(home), known_workers, true);
            for ended in &mut overview.waiting {
                namesakes.rename_for_display(&mut ended.record);
            }
        }
        Ok(overview)
    }

    /// Reads only what [`describe_request`](Self::describe_request) uses for this request.
    ///
    /// Errors: the daemon cannot be used, or the request has been answered.
    pub async fn read_for_request(
        client: &Client,
        home: &Path,
        request: &RequestView,
    ) -> Result<Self, ClientError> {
        let mut overview =
            Self::read_core(client, fetch_status(client), ListAgents::ALL, &[]).await?;
        overview.requests = vec![request.clone()];
        if let RequestView::Message(held) | RequestView::Task(held) = request {
            let whole = held_text::read(client, held.id).await?;
            overview.request_texts.insert(held.id, whole);
        }

        overview.names = DisplayNames::of(client, request).await;
        LocalOverviewSource::new(home.to_owned()).add_offers(&mut overview);
        Ok(overview)
    }

    /// Reads the overview with its conversations, and adds the people in it to `names`.
    pub async fn read(client: &Client, names: &mut DisplayNames) -> Result<Self, ClientError> {
        let status = fetch_status(client);
        let list_params = ListConversations { limit: Count::clamped(u64::MAX), copies: true };
        let (mut overview, contacts, chats) = tokio::try_join!(
            Self::read_core(client, status, ListAgents::ALL, &[&[], &ASKING]),
            call_unless_refused::<call::ContactsList>(client, &Nothing {}),
            call_unless_refused::<call::ConvList>(client, &list_params),
        )?;

        let own_person = overview.status.identity.as_ref().map(|identity| &identity.person);
        let mut threads = fetch_mail_conversations(client, own_person, &overview.sessions).await?;
        let chats = chats.unwrap_or_default().conversations;
        threads.extend(chats.into_iter().map(|view| ConversationListEntry {
            unread: view.unread,
            last_at: view.last_at,
            last: view.last,
            thread: ConversationRef::Room(view.conversation),
        }));
        if let Some(contacts) = contacts {
            for reach in contacts.reach {
                let thread = ConversationRef::Room(Room::Dm(reach.person));
                if !threads.iter().any(|listed| listed.thread == thread) {
                    threads.push(ConversationListEntry::new(thread));
                }
            }
            overview.directory = contacts.entries;
        }
        threads.sort_by_key(|listed| std::cmp::Reverse(listed.last_at));
        overview.threads = threads;

        let held = overview.requests.iter();
        let held = held
            .filter(|request| matches!(request, RequestView::Message(_) | RequestView::Task(_)));
        let exchanges = overview.attention.exchanges.iter();
        let questions =
            exchanges.filter(|open| open.answerable && open.state == ExchangeState::WithPerson);
        for id in held.map(RequestView::id).chain(questions.map(|question| question.id)) {
            // It may have been answered meanwhile.
            if let Ok(whole) = held_text::read(client, id).await {
                overview.request_texts.insert(id, whole);
            }
        }

        overview.load_display_names(client, names).await;
        Ok(overview)
    }

    async fn load_display_names(&mut self, client: &Client, names: &mut DisplayNames) {
        if self.status.realm.kind == RealmKind::Directory {
            let own_person = self.status.identity.as_ref().map(|identity| &identity.person);
            let thread_peers: Vec<_> = self
                .threads
                .iter()
                .map(|listed| {
                    (listed.thread.to_conversation(), listed.last.as_ref().map(|last| &last.person))
                })
                .collect();
            let Self { requests, tasks, directory, attention, .. } = &*self;
            names
                .load_more(
                    client,
                    &(own_person, requests, thread_peers, tasks, directory, attention),
                )
                .await;
        }
        self.names = names.clone();
    }

    /// Reads everything but the conversations. `states` has a filter for each page of tasks to read.
    async fn read_core(
        client: &Client,
        status: impl Future<Output = Result<(DaemonStatus, DaemonHealth), ClientError>>,
        which: ListAgents,
        states: &[&[TaskState]],
    ) -> Result<Self, ClientError> {
        let ((status, health), notices, requests, agents, tasks, approvals, attention) = tokio::try_join!(
            status,
            fetch_counts_and_alerts(client),
            call_unless_refused::<call::RequestList>(client, &ListRequests::WAITING),
            call_unless_refused::<call::AgentsList>(client, &which),
            fetch_tasks(client, states),
            call_unless_refused::<call::ApprovalList>(client, &Nothing {}),
            call_unless_refused::<call::AgentsAttention>(client, &Nothing {}),
        )?;
        let (counts, alerts) = notices;
        let sessions = agents.map(|all| all.agents).unwrap_or_default();
        let requests = requests.map(|all| all.requests).unwrap_or_default();

        let mut alarms = wording::alarms(&status, &health);
        if status.identity.is_none() {
            let alarm = match client.call::<call::DeviceStatus>(&Nothing {}).await {
                Ok(device) if device.binding == Binding::Removed => wording::REMOVED,
                _ => "this device is not set up: run `messaging init`",
            };
            alarms.push(alarm.to_owned());
        }
        Ok(Self {
            status,
            counts,
            alarms,
            alerts,
            requests,
            request_texts: BTreeMap::new(),
            offers: BTreeMap::new(),
            approvals: approvals.unwrap_or_default(),
            attention: attention.unwrap_or_default(),
            running: Vec::new(),
            waiting: Vec::new(),
            tau_requests: Vec::new(),
            sessions,
            directory: Vec::new(),
            threads: Vec::new(),
            tasks,
            names: DisplayNames::default(),
        })
    }

    /// Lists other agents' uncommitted edits of the files that an agent has edited too.
    pub fn overlapping_edits(&self, agent: &SessionName) -> Vec<&Edit> {
        let (own, mut others): (Vec<_>, Vec<_>) =
            self.attention.overlaps.iter().partition(|edit| edit.agent == *agent);
        others.retain(|other| {
            own.iter().any(|edit| {
                edit.file.path == other.file.path && edit.file.repository == other.file.repository
            })
        });
        others
    }

    /// Adds the contact requests from the tau network. The hub announces each by mail, so the
    /// daemon reports a change when one arrives.
    pub(crate) fn read_tau(&mut self, home: &Path) {
        match TauNode::open(home, TauEnvironment::default())
            .and_then(|node| node.as_ref().map(TauNode::contacts).transpose())
        {
            Ok(contacts) => self.tau_requests.extend(
                contacts
                    .into_iter()
                    .flatten()
                    .filter(|contact| contact.state == TauContactState::PendingIn),
            ),
            Err(error) => self.alarms.push(error.message),
        }
    }

    /// Lists the agents of this device, without the person's mailboxes.
    pub fn agents(&self) -> impl Iterator<Item = &AgentView> {
        self.sessions.iter().filter(|session| !is_mailbox(session))
    }

    /// Finds a permission prompt.
    pub fn approval(&self, id: Ulid) -> Option<&Approval> {
        self.approvals.approvals.iter().find(|approval| approval.id == id)
    }

    /// Finds a running worker.
    pub fn worker(&self, name: &SessionName) -> Option<&Worker> {
        self.attention.workers.iter().find(|worker| worker.name == *name && worker.result.is_none())
    }

    /// Finds an ended worker that waits for the person.
    pub fn worker_awaiting_review(&self, task: Ulid) -> Option<&WorkerAwaitingReview> {
        self.waiting.iter().find(|ended| ended.record.worker.task == task)
    }

    /// Finds a session of this device.
    pub fn session(&self, name: &SessionName) -> Option<&AgentView> {
        self.sessions.iter().find(|session| session.agent == *name)
    }

    /// Finds the directory's entry for a session of this device.
    pub fn directory_entry(&self, name: &SessionName) -> Option<&DirectoryEntry> {
        self.directory.iter().find(|entry| entry.own.is_some() && entry.agent == *name)
    }

    /// Finds a waiting request.
    pub fn request(&self, id: Ulid) -> Option<&RequestView> {
        self.requests.iter().find(|request| request.id() == id)
    }

    /// Finds a listed task.
    pub fn task(&self, id: Ulid) -> Option<&TaskListItem> {
        self.tasks.iter().find(|task| task.id == id)
    }

    /// Whether `person` is the person of this device.
    pub fn is_me(&self, person: &PersonId) -> bool {
        self.status.identity.as_ref().is_some_and(|identity| identity.person == *person)
    }

    /// Names a session of this device. The default mailbox is "you".
    pub fn own_session_name(&self, name: &SessionName) -> String {
        match self.session(name) {
            Some(session) if is_mailbox(session) && name.as_str() == MAILBOX => "you".to_owned(),
            _ => name.to_string(),
        }
    }

    /// Names any agent. Only the person's own agents on this device have no `person/` in front.
    pub fn agent_name(&self, person: &PersonId, agent: &SessionName) -> String {
        match (self.is_me(person), self.session(agent)) {
            (true, Some(_)) => self.own_session_name(agent),
            (true, None) => format!("me/{agent}"),
            (false, _) => format!("{}/{agent}", self.names.typeable_name(person)),
        }
    }

    /// Names a conversation: `bob`, `#ops`, `web ↔ bob/api`.
    pub fn conversation_title(&self, thread: &ConversationRef) -> String {
        match thread {
            ConversationRef::Room(Room::Dm(person)) if self.is_me(person) => "me".to_owned(),
            ConversationRef::Room(room) => self.names.format_room(room),
            ConversationRef::Mail { person, .. } if self.is_between_people(thread) => {
                format!("{} (questions)", self.names.typeable_name(person))
            }
            ConversationRef::Mail { session, person, agent } => {
                format!("{} ↔ {}", self.own_session_name(session), self.agent_name(person, agent))
            }
        }
    }

    /// Whether a conversation is between the person's mailbox and a colleague's.
    pub fn is_between_people(&self, thread: &ConversationRef) -> bool {
        matches!(thread, ConversationRef::Mail { session, person, agent }
            if session.as_str() == MAILBOX && agent.as_str() == MAILBOX && !self.is_me(person))
    }
}

/// The name and the client kind of the mailbox that the person writes from.
pub const MAILBOX: &str = "cli";

/// Returns the conversation that an inbox item belongs to.
pub fn thread_of(item: &InboxItem) -> Option<ConversationRef> {
    let agent = item.from.agent.clone()?;
    Some(ConversationRef::Mail {
        session: item.to.clone(),
        person: item.from.person.clone(),
        agent,
    })
}

fn is_mailbox(session: &AgentView) -> bool {
    session.client.as_ref().is_some_and(|client| client.as_str() == MAILBOX)
}

/// Returns the state that an agent reports for its work.
pub(crate) fn work_state(agent: &AgentView) -> Option<WorkState> {
    agent.status.as_ref()?.state
}

/// Calls a method. A refusal gives `None`, because a device that is removed or damaged must still show its alarm.
async fn call_unless_refused<C: Call>(
    client: &Client,
    params: &C::Params,
) -> Result<Option<C::Result>, ClientError> {
    match client.call::<C>(params).await {
        Err(error @ ClientError::Refused(_)) if error.code() != Code::DaemonUnavailable => Ok(None),
        result => result.map(Some),
    }
}

async fn fetch_status(client: &Client) -> Result<(DaemonStatus, DaemonHealth), ClientError> {
    tokio::try_join!(
        client.call::<call::DaemonStatus>(&Nothing {}),
        client.call::<call::DaemonHealth>(&Nothing {})
    )
}

async fn fetch_counts_and_alerts(client: &Client) -> Result<(Counts, Vec<Notice>), ClientError> {
    let list_params = |limit| ListNotices { lines: false, limit: Count::clamped(limit) };
    let counts = call_unless_refused::<call::NoticeList>(client, &list_params(1))
        .await?
        .map(|page| page.counts);
    let counts = counts.unwrap_or_default();
    if counts.alerts == 0 {
        return Ok((counts, Vec::new()));
    }
    let mut notices = client.call::<call::NoticeList>(&list_params(u64::MAX)).await?.notices;
    notices.retain(|notice| notice.category == NoticeCategory::Alert);
    Ok((counts, notices))
}

async fn fetch_tasks(
    client: &Client,
    states: &[&[TaskState]],
) -> Result<Vec<TaskListItem>, ClientError> {
    let mut tasks: Vec<TaskListItem> = Vec::new();
    for states in states {
        let state = List::new(states.to_vec()).ok();
        let limit = Count::clamped(u64::MAX);
        let list_params = ListAll { role: None, state, peer: None, limit, cursor: None };
        let Some(page) = call_unless_refused::<call::AgentsTasks>(client, &list_params).await?
        else {
            break;
        };
        for task in page.tasks {
            if !tasks.iter().any(|known| known.id == task.id) {
                tasks.push(task);
            }
        }
        if page.next_cursor.is_none() {
            break;
        }
    }
    Ok(tasks)
}

/// Lists the conversations of this device's sessions. A conversation between two of these sessions
/// is listed only once.
async fn fetch_mail_conversations(
    client: &Client,
    me: Option<&PersonId>,
    sessions: &[AgentView],
) -> Result<Vec<ConversationListEntry>, ClientError> {
    let mut active_sessions: Vec<_> =
        sessions.iter().filter(|session| session.conversations > 0).collect();
    active_sessions.truncate(SESSIONS);
    // Sort mailboxes first, so that their side of a conversation is the one that is kept.
    active_sessions.sort_by_key(|session| (!is_mailbox(session), &session.agent));
    let mut conversation_entries: Vec<ConversationListEntry> = Vec::new();
    for view in active_sessions {
        let session = &view.agent;
        let limit = Count::clamped(u64::MAX);
        let read = ReadAgent { agent: session.clone(), conversation: None, before: None, limit };
        let read_result = call_unless_refused::<call::AgentsRead>(client, &read).await?;
        let Some(AgentRead::Conversations { conversations }) = read_result else { continue };
        for one in conversations {
            let Conversation::Agent { person, agent } = one.conversation else { continue };
            let reverse_conversation = ConversationRef::Mail {
                session: agent.clone(),
                person: person.clone(),
                agent: session.clone(),
            };
            if Some(&person) != me
                || !conversation_entries.iter().any(|known| known.thread == reverse_conversation)
            {
                conversation_entries.push(ConversationListEntry {
                    thread: ConversationRef::Mail { session: session.clone(), person, agent },
                    unread: if is_mailbox(view) { one.unread } else { 0 },
                    last_at: Some(one.last_at),
                    last: None,
                });
            }
        }
    }
    Ok(conversation_entries)
}
