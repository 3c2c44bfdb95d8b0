//! Builds the lists of "Agents" and "Conversations".

use messaging_actions::detail::task_tone;
use messaging_actions::needs::AgentDisplayState;
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_actions::worker_rows::{StateTone, WorkerRow};
use messaging_actions::{chat_text, wording};
use messaging_core::task::TaskState;
use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::shapes::{Activity, DirectoryEntry, SessionState};

use super::{WebBadge, WebColorTone, WebDetailTarget, WebListRow, WebListSection, spelling};

/// How many tasks are listed.
const TASKS: usize = 20;

pub(super) fn agent_sections(overview: &DeviceOverview) -> Vec<WebListSection> {
    let mut entries: Vec<_> =
        overview.directory.iter().filter(|entry| entry.client.as_str() != MAILBOX).collect();
    entries.sort_by_key(|entry| &entry.address);
    let workers: Vec<_> =
        overview.worker_rows().iter().filter_map(|row| worker_row(overview, row)).collect();
    entries.retain(|entry| {
        entry.own.is_none() || workers.iter().all(|row| row.title != entry.agent.as_str())
    });

    let rows = |is_own: bool| {
        let section_entries = entries.iter().filter(|entry| entry.own.is_some() == is_own);
        section_entries.map(|entry| agent_row(overview, entry)).collect()
    };
    let agents = [
        WebListSection {
            title: "On this computer",
            empty: "No agent is running.",
            rows: rows(true),
        },
        WebListSection { title: "On other devices", empty: "None.", rows: rows(false) },
    ];
    let workers = (!workers.is_empty()).then_some(WebListSection {
        title: "Workers",
        empty: "",
        rows: workers,
    });
    workers.into_iter().chain(agents).collect()
}

fn worker_row(overview: &DeviceOverview, row: &WorkerRow) -> Option<WebListRow> {
    let detail_target = if row.is_running {
        WebDetailTarget::Agent(overview.directory_entry(&row.name)?.address.clone())
    } else {
        WebDetailTarget::Review(row.task)
    };
    let files = row.files.map(|count| wording::count_with_noun(count, "file"));
    let check = row.check.map(|check| format!("check {}", check.as_str()));
    let facts: Vec<_> = [row.repository.clone()].into_iter().chain(files).chain(check).collect();

    Some(WebListRow {
        title: row.name.to_string(),
        note: format!("{}\n{}", facts.join(" · "), spelling::abbreviate_home_paths(&row.report)),
        tag: Some(state_badge(row.state, row.tone)),
        at: Some(row.since),
        open: detail_target,
    })
}

pub(super) fn state_badge(state: &str, tone: StateTone) -> WebBadge {
    let tone = match tone {
        StateTone::Plain => WebColorTone::Plain,
        StateTone::Busy => WebColorTone::Busy,
        StateTone::Good => WebColorTone::Good,
        StateTone::Warn => WebColorTone::Warn,
        StateTone::Bad => WebColorTone::Bad,
    };
    WebBadge::new(state, tone)
}

fn agent_row(overview: &DeviceOverview, entry: &DirectoryEntry) -> WebListRow {
    let local_session = if entry.own.is_some() { overview.session(&entry.agent) } else { None };
    let activity = local_session.and_then(|_| overview.attention.activities.get(&entry.agent));
    let is_offer = entry.client.as_str() == OFFER_CLIENT;
    let kind = if is_offer { "Starts a worker for each task" } else { entry.client.as_str() };
    let tag = match local_session.map(|session| overview.agent_state(session)) {
        _ if entry.online && is_offer => WebBadge::new("offer", WebColorTone::Good),
        Some(state) => state_tag(state),
        None if entry.online && entry.state == SessionState::Busy => {
            state_tag(AgentDisplayState::Busy)
        }
        None => WebBadge::new(wording::presence_label(entry), WebColorTone::Plain),
    };
    let status_text = local_session.and_then(|agent| {
        agent.status.as_ref().and_then(|status| status.note.clone()).or(agent.title.clone())
    });
    let activity_text = activity.and_then(Activity::call).or(status_text).or(entry.doing.clone());
    let note = activity_text.map_or_else(|| kind.to_owned(), |text| text.one_line(200));
    WebListRow {
        title: spelling::format_address(overview, &entry.address),
        note: if local_session.is_some() { spelling::abbreviate_home_paths(&note) } else { note },
        tag: Some(tag),
        at: None,
        open: WebDetailTarget::Agent(entry.address.clone()),
    }
}

fn state_tag(state: AgentDisplayState) -> WebBadge {
    state_badge(state.as_str(), state.tone())
}

pub(super) fn conversation_sections(overview: &DeviceOverview) -> Vec<WebListSection> {
    let threads = overview.listed_conversations(None).into_iter().map(|listed| WebListRow {
        title: spelling::format_thread(overview, &listed.thread),
        note: listed
            .last
            .as_ref()
            .map(|last| chat_text::excerpt_line(&overview.names, last))
            .unwrap_or_default(),
        tag: (listed.unread > 0)
            .then(|| WebBadge::new(format!("{} new", listed.unread), WebColorTone::Busy)),
        at: listed.last_at,
        open: listed.thread.clone().into(),
    });
    let tasks = overview.tasks.iter().take(TASKS).map(|task| {
        let (from, to) = spelling::task_addresses(overview, task);
        WebListRow {
            title: task.title.one_line(120),
            note: format!("{from} → {to}"),
            tag: Some(task_tag(wording::displayed_task_state(
                task.status.state,
                task.delivery.as_ref(),
            ))),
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
    state_badge(wording::task_state(state), task_tone(state))
}
