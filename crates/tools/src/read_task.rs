//! `messaging_read` of a task: the texts from both sides, each with its author.
//! Spec: §11 "Authors"

use messaging_core::code::Code;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::peer_text::FenceKind;
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::current::call::InboxGet;
use messaging_ipc::params::inbox::GetItem;
use messaging_ipc::shapes::{
    A2aObject, ConsentClass, PeerRef, TaskDelivery, TaskRecord, TaskRole, TaskStatus,
};
use serde_json::{Map, Value, json};

use crate::arguments::state_word;
use crate::error::ToolError;
use crate::fencing::{TextAuthor, consent_of, from_of, insert_if_some};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::{OutputBudget, fitting_prefix};
use crate::parts::{AuthoredParts, PartReadPosition};
use crate::{AgentTools, notes};

/// The byte limit for a task's status text in its summary. Reading the task shows the complete text
/// separately.
pub(crate) const STATUS: usize = 1_200;

/// The authors of a task's texts. They are derived from this session's role, never from the peer's
/// claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TaskTextAuthors {
    /// The author of the title, the request and the follow-ups.
    pub(crate) request: TextAuthor,
    /// The author of the artifacts.
    pub(crate) report: TextAuthor,
    /// The author of the status text.
    pub(crate) status: TextAuthor,
}

impl TaskTextAuthors {
    pub(crate) const fn of(role: TaskRole, state: TaskState) -> Self {
        let (request, report) = match role {
            TaskRole::Requester => (TextAuthor::Ours, TextAuthor::Peer),
            TaskRole::Executor => (TextAuthor::Peer, TextAuthor::Ours),
        };
        // Fence a canceled task's status on both sides, because it may be the requester's reason.
        let status = if matches!(state, TaskState::Canceled) { TextAuthor::Peer } else { report };
        Self { request, report, status }
    }
}

/// Returns the tools' name for a session's role in a task.
pub(crate) const fn role_word(role: TaskRole) -> &'static str {
    match role {
        TaskRole::Requester => "mine",
        TaskRole::Executor => "asked",
    }
}

/// Describes the request's delivery stage, for a task that has not started.
pub(crate) fn describe_delivery_stage(
    state: TaskState,
    delivery: Option<&TaskDelivery>,
) -> Option<String> {
    let delivery = delivery?;
    (state == TaskState::Submitted).then(|| match delivery.stage {
        // The stage is the same before and after the approval.
        Stage::Held => notes::TASK_HELD.to_owned(),
        stage => notes::stage_note(stage, delivery.code),
    })
}

/// Counts the unread follow-ups.
fn unread_follow_up_count(record: &TaskRecord) -> usize {
    let follow_ups = record.follow_ups.as_deref().unwrap_or_default();
    follow_ups.iter().filter(|one| !was_read(one.stage)).count()
}

/// Converts a section index to a number for a cursor that stays valid when sections are added. A
/// task has two growing lists of sections (request messages and artifacts). The `border` sections
/// of the list shown first get odd numbers, and those of the other list get even numbers.
const fn stable_section_number(number: usize, border: usize) -> usize {
    match number.checked_sub(border) {
        None | Some(0) => number.saturating_mul(2).saturating_sub(1),
        Some(second) => second.saturating_mul(2),
    }
}

/// Converts a stable cursor number back to the current section index.
const fn current_section_index(lasting: usize, border: usize) -> usize {
    match lasting {
        0 => 0,
        _ if lasting % 2 == 1 => lasting.div_ceil(2),
        _ => border.saturating_add(lasting / 2),
    }
}

const fn was_read(stage: Stage) -> bool {
    matches!(stage, Stage::Read | Stage::Replied)
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Returns the consent class that the daemon gave an incoming task's request. Returns `None` if
    /// the request is gone or this session is the requester.
    pub(crate) async fn request_consent_class(
        &self,
        session: &ToolSession,
        role: TaskRole,
        request: Ulid,
    ) -> Result<Option<ConsentClass>, ToolError> {
        if role == TaskRole::Requester {
            return Ok(None);
        }
        let params = GetItem { key: session.key.clone(), id: request, message: false };
        match self.call_daemon::<InboxGet>(&params).await {
            Ok(entry) => Ok(entry.item.consent),
            Err(error) if error.code == Code::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Renders the fields that are common to a task's list entry and its full view.
    #[allow(
        clippy::too_many_arguments,
        reason = "the two records have these in common and no type"
    )]
    pub(crate) fn render_task_header(
        &self,
        session: &ToolSession,
        id: &Ulid,
        role: TaskRole,
        peer: &PeerRef,
        title: &str,
        status: &TaskStatus,
        decided: Option<ConsentClass>,
    ) -> Map<String, Value> {
        let authors = TaskTextAuthors::of(role, status.state);
        let from = from_of(peer);
        let mut fields = Map::new();
        fields.insert("taskId".into(), id.as_str().into());
        fields.insert("role".into(), role_word(role).into());
        fields.insert("with".into(), self.render_peer(peer));
        fields.insert("state".into(), state_word(status.state).into());
        fields.insert(
            "title".into(),
            self.fence_or_sanitize(title, authors.request, from, FenceKind::Task).into(),
        );
        fields.insert("titleAuthor".into(), authors.request.as_str().into());
        let text = status.message.as_ref().map(A2aObject::text).filter(|text| !text.is_empty());
        if let Some(text) = text {
            let (start, whole) = fitting_prefix(&text, STATUS);
            let status_prefix =
                self.fence_or_sanitize(start, authors.status, from, FenceKind::Status);
            fields.insert("status".into(), status_prefix.into());
            fields.insert("statusAuthor".into(), authors.status.as_str().into());
            if !whole {
                fields.insert("statusTruncated".into(), true.into());
            }
        }
        // Consent applies only to incoming tasks, because outgoing ones run on the peer's side.
        if role == TaskRole::Executor {
            fields.insert("consent".into(), consent_of(session, &peer.person, decided));
        }
        fields
    }

    /// Renders the full view of a task, starting at position `start`.
    pub(crate) fn render_task(
        &self,
        session: &ToolSession,
        record: &TaskRecord,
        decided: Option<ConsentClass>,
        start: PartReadPosition,
    ) -> Value {
        self.mark_task_shown(&record.id);
        let authors = TaskTextAuthors::of(record.role, record.status.state);
        let from = from_of(&record.peer).to_owned();
        let mut fields = self.render_task_header(
            session,
            &record.id,
            record.role,
            &record.peer,
            record.title.as_untrusted(),
            &record.status,
            decided,
        );
        fields.insert("kind".into(), "task".into());
        let requester = match record.role {
            TaskRole::Requester => {
                let mut own_identity = Map::new();
                insert_if_some(
                    &mut own_identity,
                    "address",
                    session.address.as_ref().map(SessionAddress::as_str),
                );
                Value::Object(own_identity)
            }
            TaskRole::Executor => self.render_peer(&record.peer),
        };
        fields.insert("from".into(), requester);
        insert_if_some(
            &mut fields,
            "chain",
            self.render_delegation_chain(record.chain.as_ref(), &from),
        );
        insert_if_some(&mut fields, "followUps", self.render_follow_ups(record, &from));
        insert_if_some(
            &mut fields,
            "note",
            describe_delivery_stage(record.status.state, record.delivery.as_ref()),
        );
        let is_open_assignment =
            record.role == TaskRole::Executor && !record.status.state.is_terminal();
        if is_open_assignment {
            insert_if_some(
                &mut fields,
                "note",
                record.request.approved().map(notes::approval_note),
            );
        }
        let unread_count = unread_follow_up_count(record);
        if record.status.state.is_terminal() && unread_count > 0 {
            fields.insert("note".into(), notes::unread_follow_ups(unread_count).into());
        }
        if let Some(late) = &record.late {
            fields.insert("note".into(), notes::late_result(&state_word(late.state)).into());
        }
        if start.as_of > 0 && start.as_of != record.updated_at.0 {
            let before = fields.get("note").and_then(Value::as_str);
            let existing_note = before.map(|note| format!("{note} ")).unwrap_or_default();
            fields.insert("note".into(), format!("{existing_note}{}", notes::CHANGED).into());
        }
        fields.insert("createdAt".into(), record.created_at.0.into());
        fields.insert("updatedAt".into(), record.updated_at.0.into());
        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        output_budget.reserve(&Value::Object(fields.clone()));

        let empty_message = A2aObject::default();
        let status = record.status.message.as_ref().unwrap_or(&empty_message);
        let mut history_sections = Vec::new();
        for message in &record.history {
            let mut section_header = Map::new();
            section_header.insert("author".into(), authors.request.as_str().into());
            section_header.insert("from".into(), "requester".into());
            let kind = FenceKind::Task;
            history_sections.push(AuthoredParts {
                lineage: None,
                author: authors.request,
                from: &from,
                kind,
                object: message,
                beside: section_header,
            });
        }
        let mut artifact_sections = Vec::new();
        for artifact in &record.artifacts {
            let beside = self.render_artifact_header(artifact, authors.report, &from);
            let kind = FenceKind::Artifact;
            artifact_sections.push(AuthoredParts {
                lineage: None,
                author: authors.report,
                from: &from,
                kind,
                object: artifact,
                beside,
            });
        }
        // The requester already knows the request, so show them the results first.
        let is_requester = record.role == TaskRole::Requester;
        let (first, second) = if is_requester {
            (artifact_sections, history_sections)
        } else {
            (history_sections, artifact_sections)
        };
        let first_group_len = first.len();
        let mut sections = vec![AuthoredParts {
            lineage: None,
            author: authors.status,
            from: &from,
            kind: FenceKind::Status,
            object: status,
            beside: Map::new(),
        }];
        sections.extend(first);
        sections.extend(second);
        let section_headers: Vec<Map<String, Value>> =
            sections.iter().map(|section| section.beside.clone()).collect();
        let section = current_section_index(start.section, first_group_len);
        let start = PartReadPosition { section, as_of: record.updated_at.0, ..start };
        let page = self.render_page(&sections, start, &mut output_budget);
        let mut history = Vec::new();
        let mut artifacts = Vec::new();
        for (number, parts) in page.shown {
            if number == 0 {
                if fields.contains_key("statusTruncated") {
                    fields.insert("statusParts".into(), parts.into());
                }
                continue;
            }
            let mut members = section_headers.get(number).cloned().unwrap_or_default();
            members.insert("parts".into(), parts.into());
            let is_in_first_group = number <= first_group_len;
            let target_list =
                if is_in_first_group == is_requester { &mut artifacts } else { &mut history };
            target_list.push(Value::Object(members));
        }
        fields.insert("history".into(), history.into());
        fields.insert("artifacts".into(), artifacts.into());
        if let Some(next) = page.next {
            fields.insert("truncated".into(), true.into());
            let next = PartReadPosition {
                section: stable_section_number(next.section, first_group_len),
                ..next
            };
            fields.insert("cursor".into(), next.cursor().into());
        }
        Value::Object(fields)
    }

    fn render_artifact_header(
        &self,
        artifact: &A2aObject,
        author: TextAuthor,
        from: &str,
    ) -> Map<String, Value> {
        let member = |name| artifact.members().get(name).and_then(Value::as_str);
        let mut fields = Map::new();
        fields.insert("author".into(), author.as_str().into());
        let id = member("artifactId").unwrap_or_default();
        fields.insert("id".into(), self.a2a_id_text(id, from).into());
        for name in ["name", "description"] {
            let text = member(name).map(|text| {
                let (start, _) = fitting_prefix(text, 2_000);
                self.fence_or_sanitize(start, author, from, FenceKind::Name)
            });
            insert_if_some(&mut fields, name, text);
        }
        fields
    }

    fn render_follow_ups(&self, record: &TaskRecord, from: &str) -> Option<Vec<Value>> {
        let all_follow_ups = record.follow_ups.as_ref()?;
        let rendered_follow_ups = all_follow_ups.iter().map(|one| {
            json!({
                "id": one.envelope_id.as_str(),
                "messageId": self.render_a2a_id(&one.message_id, from),
                "at": one.at.0,
                "stage": one.stage,
                "unread": !was_read(one.stage),
            })
        });
        Some(rendered_follow_ups.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_number_stays_stable_when_sections_are_added() {
        for border in 0..4 {
            for number in 0..9 {
                assert_eq!(
                    current_section_index(stable_section_number(number, border), border),
                    number,
                    "{border}"
                );
            }
        }
        assert_eq!(
            current_section_index(stable_section_number(2, 2), 3),
            2,
            "the second of the first kind"
        );
        assert_eq!(
            current_section_index(stable_section_number(3, 2), 3),
            4,
            "the first of the second kind"
        );
    }
}
