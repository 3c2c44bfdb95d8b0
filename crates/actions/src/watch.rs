//! Turns consecutive overviews into events, for `messaging watch`. No event contains the text of a
//! message.

use messaging_ipc::methods::people::AgentView;
use messaging_ipc::shapes::{Activity, ActivityState, Approval, RequestView, TaskRole};
use serde_json::{Value, json};

use crate::content::ConversationRef;
use crate::needs::{AgentDisplayState, AttentionItemSummary};
use crate::overview::DeviceOverview;
use crate::wording::{self, count_with_noun};

/// One state change, as JSON and as text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OverviewChange {
    /// The JSON event. It has `type`, and `id` where there are several of a type.
    pub json: Value,
    /// One sentence.
    pub text: String,
}

/// Remembers what was reported.
#[derive(Debug, Default)]
pub struct OverviewWatcher {
    known: Option<Vec<OverviewChange>>,
    is_connected: Option<bool>,
}

impl OverviewWatcher {
    /// Reports the differences from the last overview. `None` means that the daemon is unreachable.
    ///
    /// Everything in the first overview is reported, except for ended tasks and conversations
    /// without unread messages.
    pub fn changes_since_last(&mut self, overview: Option<&DeviceOverview>) -> Vec<OverviewChange> {
        let mut changes = Vec::new();
        let connected = overview.is_some();
        if self.is_connected.replace(connected) != Some(connected) {
            let text = if connected { "connected" } else { "away" };
            changes.push(build_change(json!({"type": "daemon", "connected": connected}), text));
        }
        let Some(overview) = overview else { return changes };
        let (now, quiet): (Vec<_>, Vec<_>) = item_states(overview).into_iter().unzip();
        match &self.known {
            None => changes.extend(
                now.iter().zip(quiet).filter(|(_, quiet)| !quiet).map(|(state, _)| state.clone()),
            ),
            Some(known) => {
                changes.extend(
                    now.iter()
                        .filter(|state| !known.iter().any(|old| old.json == state.json))
                        .cloned(),
                );
                changes.extend(known.iter().filter_map(|old| removal_event(old, &now)));
            }
        }
        self.known = Some(now);
        changes
    }
}

/// Reports the end of a request, a prompt, an alarm, an alert, an agent or a need. Tasks and conversations only drop off their lists.
fn removal_event(old: &OverviewChange, now: &[OverviewChange]) -> Option<OverviewChange> {
    let kind = &old.json["type"];
    let id = &old.json["id"];
    let can_end = matches!(
        kind.as_str(),
        Some("request" | "approval" | "alarm" | "alert" | "agent" | "need")
    );
    let is_still_present =
        || now.iter().any(|state| state.json["type"] == *kind && state.json["id"] == *id);
    let text = format!("{} is gone", id.as_str().unwrap_or_default());
    (can_end && !is_still_present())
        .then(|| build_change(json!({"type": kind, "id": id, "gone": true}), &text))
}

/// Lists the state of every item, each with whether the initial report omits it.
fn item_states(overview: &DeviceOverview) -> Vec<(OverviewChange, bool)> {
    let mut states = Vec::new();
    let mut add_state =
        |json, text: &str, is_quiet| states.push((build_change(json, text), is_quiet));

    let relay = match &overview.status {
        status if status.relay.url.is_none() => "none",
        status if status.is_offline() => "offline",
        _ => "connected",
    };
    add_state(json!({"type": "relay", "state": relay}), relay, false);
    for alarm in &overview.alarms {
        add_state(json!({"type": "alarm", "id": alarm}), alarm, false);
    }
    for alert in &overview.alerts {
        let text = alert.line.as_deref().unwrap_or_default();
        add_state(json!({"type": "alert", "id": alert.id, "text": text}), text, false);
    }

    for request in &overview.requests {
        let (kind, from, to) = match request {
            RequestView::Message(held) => ("message", held.address.as_str(), Some(&held.to)),
            RequestView::Task(held) => ("task", held.address.as_str(), Some(&held.to)),
            RequestView::Contact { person, .. } => ("contact", person.as_str(), None),
            RequestView::Suggestion { agent, .. } => ("suggestion", agent.as_str(), None),
        };
        let id = request.id();
        let text = format!(
            "{id}: {kind} from {} is waiting for approval",
            overview.names.with_person_name(from)
        );
        add_state(
            json!({"type": "request", "id": id, "kind": kind, "from": from, "to": to}),
            &text,
            false,
        );
    }
    for approval in &overview.approvals.approvals {
        let Approval { id, agent, device, tool, .. } = approval;
        let json =
            json!({"type": "approval", "id": id, "agent": agent, "device": device, "tool": tool});
        add_state(
            json,
            &format!("{id}: {} asks to use {}", approval.asker(), tool.as_untrusted()),
            false,
        );
    }
    for from in overview.tau_requests.iter().map(|contact| &contact.address) {
        let json = json!({"type": "request", "id": from, "kind": "tau", "from": from, "to": null});
        add_state(json, &format!("{from} asks to become a tau contact"), false);
    }

    for agent in overview.agents() {
        let AgentView { agent: id, unread, .. } = agent;
        // `status` and the line keep their documented word.
        let json_state_name = |state: AgentDisplayState| {
            if state == AgentDisplayState::Closed { "closed" } else { state.as_str() }
        };
        let status = json_state_name(AgentDisplayState::from_declared_state(agent));
        let display_state = overview.agent_state(agent).as_str();
        let activity = overview.attention.activities.get(id);
        let json = json!({"type": "agent", "id": id, "status": status, "state": display_state, "unread": unread, "parent": agent.parent, "activity": activity});
        let state = match activity {
            Some(activity) if activity.state == ActivityState::Approval => "waiting for approval",
            _ => json_state_name(overview.agent_state(agent)),
        };
        let tool_call_suffix =
            activity.and_then(Activity::call).map(|call| format!(": {}", call.as_untrusted()));
        add_state(
            json,
            &format!("{id} is {state}, {unread} unread{}", tool_call_suffix.unwrap_or_default()),
            false,
        );
    }
    for task in &overview.tasks {
        let state = wording::task_state(task.status.state);
        let is_requester = task.role == TaskRole::Requester;
        let own_name = overview.own_session_name(&task.session);
        let peer = match &task.peer.agent {
            Some(agent) => overview.agent_name(&task.peer.person, agent),
            None => overview.names.typeable_name(&task.peer.person),
        };
        let (from, to) = if is_requester { (own_name, peer) } else { (peer, own_name) };
        let json = json!({
            "type": "task", "id": task.id, "state": state, "agent": task.session, "peer": task.peer.address,
            "role": if is_requester { "requester" } else { "executor" },
        });
        add_state(
            json,
            &format!("{}: {from} → {to} is {state}", task.id),
            task.status.state.is_terminal(),
        );
    }
    for listed in overview.threads.iter().filter(|listed| listed.last_at.is_some()) {
        let agent = match &listed.thread {
            ConversationRef::Room(_) => None,
            ConversationRef::Mail { session, .. } => Some(session),
        };
        let id = listed.thread.to_conversation();
        let unread = listed.unread;
        let json = json!({"type": "conversation", "id": id, "agent": agent, "unread": unread, "lastAt": listed.last_at});
        add_state(
            json,
            &format!("{}, {unread} unread", overview.conversation_title(&listed.thread)),
            unread == 0,
        );
    }

    let attention_items = overview.attention_items();
    for AttentionItemSummary { kind, id, command, .. } in
        attention_items.iter().map(|need| need.summary(overview))
    {
        let kind = kind.as_str();
        let id = format!("{kind}:{id}");
        let json = json!({"type": "need", "id": id, "kind": kind, "command": command});
        add_state(json, &format!("{kind}: {command}"), false);
    }
    let attention_count = attention_items.len();
    let unread = overview.counts.unread + overview.counts.mail;
    let json = json!({"type": "summary", "needsYou": attention_count, "requests": overview.requests.len() + overview.tau_requests.len(), "unread": unread});
    add_state(
        json,
        &format!(
            "{attention_count} waiting for you, {}",
            count_with_noun(unread, "unread message")
        ),
        false,
    );
    states
}

fn build_change(json: Value, text: &str) -> OverviewChange {
    OverviewChange { json, text: crate::text::safe_line(text) }
}
