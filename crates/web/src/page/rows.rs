//! Builds the lists of "Agents" and "Conversations".

use messaging_actions::content::ConversationRef;
use messaging_actions::needs::AgentDisplayState;
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_actions::words;
use messaging_core::task::TaskState;
use messaging_ipc::params::offer::OFFER_CLIENT;
use messaging_ipc::shapes::{Activity, DirectoryEntry, SessionState, WorkState};

use super::{Open, Row, Section, Tag, Tone, spelling};

/// How many tasks are listed.
const TASKS: usize = 20;

pub(super) fn agents(overview: &DeviceOverview) -> Vec<Section> {
    let mut entries =
        Vec::from_iter(overview.directory.iter().filter(|entry| entry.client.as_str() != MAILBOX));
    entries.sort_by_key(|entry| &entry.address);
    let rows = |is_own: bool| {
        let listed = entries.iter().filter(|entry| entry.own.is_some() == is_own);
        listed.map(|entry| agent(overview, entry)).collect()
    };
    vec![
        Section { title: "On this computer", empty: "No agent is running.", rows: rows(true) },
        Section { title: "On other devices", empty: "None.", rows: rows(false) },
    ]
}

pub(super) fn agent(overview: &DeviceOverview, entry: &DirectoryEntry) -> Row {
    let local = if entry.own.is_some() { overview.session(&entry.agent) } else { None };
    let activity = local.and_then(|_| overview.attention.activities.get(&entry.agent));
    let is_offer = entry.client.as_str() == OFFER_CLIENT;
    let kind = if is_offer { "Starts a worker for each task" } else { entry.client.as_str() };
    let tag = match local.map(|session| overview.state(session)) {
        _ if entry.online && is_offer => Tag::new("offer", Tone::Good),
        Some(state) => state_tag(state),
        None if entry.online && entry.state == SessionState::Busy => {
            state_tag(AgentDisplayState::Busy)
        }
        None => Tag::new(words::presence(entry), Tone::Plain),
    };
    let said = local.and_then(|agent| {
        agent.status.as_ref().and_then(|status| status.note.clone()).or(agent.title.clone())
    });
    let doing = activity.and_then(Activity::call).or(said).or(entry.doing.clone());
    let note = doing.map_or_else(|| kind.to_owned(), |text| text.one_line(200));
    Row {
        title: spelling::address(overview, &entry.address),
        note: if local.is_some() { spelling::paths(&note) } else { note },
        tag: Some(tag),
        at: None,
        open: Open::Agent(entry.address.clone()),
    }
}

fn state_tag(state: AgentDisplayState) -> Tag {
    let tone = match state {
        AgentDisplayState::Failed => Tone::Bad,
        AgentDisplayState::Approval | AgentDisplayState::Declared(WorkState::Blocked) => Tone::Warn,
        AgentDisplayState::Working
        | AgentDisplayState::Busy
        | AgentDisplayState::Declared(WorkState::Working) => Tone::Busy,
        AgentDisplayState::Declared(_) | AgentDisplayState::Idle | AgentDisplayState::Closed => {
            Tone::Plain
        }
    };
    Tag::new(state.as_str(), tone)
}

pub(super) fn conversations(overview: &DeviceOverview) -> Vec<Section> {
    let threads = overview.threads.iter().map(|listed| Row {
        title: spelling::thread(overview, &listed.thread),
        note: String::new(),
        tag: (listed.unread > 0).then(|| Tag::new(format!("{} new", listed.unread), Tone::Busy)),
        at: listed.last_at,
        open: match listed.thread.clone() {
            ConversationRef::Room(room) => Open::Room(room),
            ConversationRef::Mail { session, person, agent } => Open::Mail(session, person, agent),
        },
    });
    let tasks = overview.tasks.iter().take(TASKS).map(|task| {
        let (from, to) = spelling::parties(overview, task);
        Row {
            title: task.title.one_line(120),
            note: format!("{from} → {to}"),
            tag: Some(task_tag(words::progress(task.status.state, task.delivery.as_ref()))),
            at: Some(task.updated_at),
            open: Open::Task(task.id),
        }
    });
    vec![
        Section { title: "Messages", empty: "No conversations yet.", rows: threads.collect() },
        Section { title: "Recent tasks", empty: "No tasks yet.", rows: tasks.collect() },
    ]
}

pub(super) fn task_tag(state: TaskState) -> Tag {
    let tone = match state {
        TaskState::Submitted | TaskState::Working => Tone::Busy,
        TaskState::InputRequired | TaskState::AuthRequired => Tone::Warn,
        TaskState::Completed => Tone::Good,
        TaskState::Failed | TaskState::Rejected => Tone::Bad,
        TaskState::Canceled => Tone::Plain,
    };
    Tag::new(words::task_state(state), tone)
}
