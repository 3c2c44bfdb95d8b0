//! Builds the lists of "Agents" and "Conversations".

use messaging_actions::content::ConversationRef;
use messaging_actions::needs::AgentDisplayState;
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_actions::wording;
use messaging_core::task::TaskState;
use messaging_ipc::params::offer::OFFER_CLIENT;
use messaging_ipc::shapes::{Activity, DirectoryEntry, SessionState, WorkState};

use super::{WebBadge, WebColorTone, WebDetailTarget, WebListRow, WebListSection, spelling};

/// How many tasks are listed.
const TASKS: usize = 20;

pub(super) fn agents(overview: &DeviceOverview) -> Vec<WebListSection> {
    let mut entries =
        Vec::from_iter(overview.directory.iter().filter(|entry| entry.client.as_str() != MAILBOX));
    entries.sort_by_key(|entry| &entry.address);
    let rows = |is_own: bool| {
        let listed = entries.iter().filter(|entry| entry.own.is_some() == is_own);
        listed.map(|entry| agent(overview, entry)).collect()
    };
    vec![
        WebListSection {
            title: "On this computer",
            empty: "No agent is running.",
            rows: rows(true),
        },
        WebListSection { title: "On other devices", empty: "None.", rows: rows(false) },
    ]
}

pub(super) fn agent(overview: &DeviceOverview, entry: &DirectoryEntry) -> WebListRow {
    let local = if entry.own.is_some() { overview.session(&entry.agent) } else { None };
    let activity = local.and_then(|_| overview.attention.activities.get(&entry.agent));
    let is_offer = entry.client.as_str() == OFFER_CLIENT;
    let kind = if is_offer { "Starts a worker for each task" } else { entry.client.as_str() };
    let tag = match local.map(|session| overview.state(session)) {
        _ if entry.online && is_offer => WebBadge::new("offer", WebColorTone::Good),
        Some(state) => state_tag(state),
        None if entry.online && entry.state == SessionState::Busy => {
            state_tag(AgentDisplayState::Busy)
        }
        None => WebBadge::new(wording::presence(entry), WebColorTone::Plain),
    };
    let said = local.and_then(|agent| {
        agent.status.as_ref().and_then(|status| status.note.clone()).or(agent.title.clone())
    });
    let doing = activity.and_then(Activity::call).or(said).or(entry.doing.clone());
    let note = doing.map_or_else(|| kind.to_owned(), |text| text.one_line(200));
    WebListRow {
        title: spelling::address(overview, &entry.address),
        note: if local.is_some() { spelling::paths(&note) } else { note },
        tag: Some(tag),
        at: None,
        open: WebDetailTarget::Agent(entry.address.clone()),
    }
}

fn state_tag(state: AgentDisplayState) -> WebBadge {
    let tone = match state {
        AgentDisplayState::Failed => WebColorTone::Bad,
        AgentDisplayState::Approval | AgentDisplayState::Declared(WorkState::Blocked) => {
            WebColorTone::Warn
        }
        AgentDisplayState::Working
        | AgentDisplayState::Busy
        | AgentDisplayState::Declared(WorkState::Working) => WebColorTone::Busy,
        AgentDisplayState::Declared(_) | AgentDisplayState::Idle | AgentDisplayState::Closed => {
            WebColorTone::Plain
        }
    };
    WebBadge::new(state.as_str(), tone)
}

pub(super) fn conversations(overview: &DeviceOverview) -> Vec<WebListSection> {
    let threads = overview.threads.iter().map(|listed| WebListRow {
        title: spelling::thread(overview, &listed.thread),
        note: String::new(),
        tag: (listed.unread > 0)
            .then(|| WebBadge::new(format!("{} new", listed.unread), WebColorTone::Busy)),
        at: listed.last_at,
        open: match listed.thread.clone() {
            ConversationRef::Room(room) => WebDetailTarget::Room(room),
            ConversationRef::Mail { session, person, agent } => {
                WebDetailTarget::Mail(session, person, agent)
            }
        },
    });
    let tasks = overview.tasks.iter().take(TASKS).map(|task| {
        let (from, to) = spelling::parties(overview, task);
        WebListRow {
            title: task.title.one_line(120),
            note: format!("{from} → {to}"),
            tag: Some(task_tag(wording::progress(task.status.state, task.delivery.as_ref()))),
            at: Some(task.updated_at),
            open: WebDetailTarget::Task(task.id),
        }
    });
    vec![
        WebListSection {
            title: "Messages",
            empty: "No conversations yet.",
            rows: threads.collect(),
        },
        WebListSection { title: "Recent tasks", empty: "No tasks yet.", rows: tasks.collect() },
    ]
}

pub(super) fn task_tag(state: TaskState) -> WebBadge {
    let tone = match state {
        TaskState::Submitted | TaskState::Working => WebColorTone::Busy,
        TaskState::InputRequired | TaskState::AuthRequired => WebColorTone::Warn,
        TaskState::Completed => WebColorTone::Good,
        TaskState::Failed | TaskState::Rejected => WebColorTone::Bad,
        TaskState::Canceled => WebColorTone::Plain,
    };
    WebBadge::new(wording::task_state(state), tone)
}
