//! `messaging_read` of a task: the texts from both sides, each with its author.
//! Spec: §11 "Authors"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::FenceKind;
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::call::InboxGet;
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::shapes::{
    A2aObject, ConsentClass, TaskDelivery, TaskListItem, TaskRecord, TaskRole,
};
use serde_json::Value;

use crate::arguments::state_word;
use crate::error::ToolError;
use crate::fencing::{TextAuthor, consent_of, from_of};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::{OutputBudget, fitting_prefix};
use crate::parts::{AuthoredParts, PartReadPosition};
use crate::results::Notes;
use crate::results::tasks::{
    FollowUpOutput, SectionHeader, TaskHeader, TaskOutput, TaskRequester, TaskSection, TaskSummary,
};
use crate::{AgentTools, notes};

/// The byte limit for a task's status text in its summary. Reading the task shows the complete text
/// separately.
pub(crate) const MAX_STATUS_BYTES: usize = 1_200;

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
fn describe_delivery_stage(state: TaskState, delivery: Option<&TaskDelivery>) -> Option<String> {
    let delivery = delivery?;
    (state == TaskState::Submitted).then(|| match delivery.stage {
        // The stage is the same before and after the approval.
        Stage::Held => notes::TASK_HELD.to_owned(),
        stage => notes::stage_note(stage, delivery.code),
    })
}

/// Adds the notes that only a task's full view has.
fn add_task_notes(task_notes: &mut Notes, record: &TaskRecord, start: PartReadPosition) {
    let has_ended = record.status.state.is_terminal();
    let unread_count = unread_follow_up_count(record);

    if record.role == TaskRole::Executor && !has_ended {
        task_notes.extend(record.request.approved().map(notes::approval_note));
    }
    if has_ended && unread_count > 0 {
        task_notes.push(notes::unread_follow_ups(unread_count));
    }
    if let Some(late) = &record.late {
        task_notes.push(notes::late_result(&state_word(late.state)));
    }
    if start.as_of > 0 && start.as_of != record.updated_at.0 {
        task_notes.push(notes::CHANGED);
    }
}

fn list_item(record: &TaskRecord) -> TaskListItem {
    TaskListItem {
        id: record.id,
        context_id: record.context_id.clone(),
        role: record.role,
        session: record.session.clone(),
        peer: record.peer.clone(),
        title: record.title.clone(),
        status: record.status.clone(),
        request_id: record.request_id,
        delivery: record.delivery.clone(),
        chain: record.chain.clone(),
        created_at: record.created_at,
        updated_at: record.updated_at,
    }
}

/// Counts the unread follow-ups.
fn unread_follow_up_count(record: &TaskRecord) -> usize {
    let follow_ups = record.follow_ups.as_deref().unwrap_or_default();
    follow_ups.iter().filter(|follow_up| !was_read(follow_up.stage)).count()
}

/// Converts a section index to a number for a cursor that stays valid when sections are added. A
/// task has two growing lists of sections (request messages and artifacts). The `first_len` sections
/// of the list shown first get odd numbers, and those of the other list get even numbers.
const fn stable_section_number(number: usize, first_len: usize) -> usize {
    match number.checked_sub(first_len) {
        None | Some(0) => number.saturating_mul(2).saturating_sub(1),
        Some(second) => second.saturating_mul(2),
    }
}

/// Converts a stable cursor number back to the current section index.
const fn current_section_index(stable_number: usize, first_len: usize) -> usize {
    match stable_number {
        0 => 0,
        _ if stable_number % 2 == 1 => stable_number.div_ceil(2),
        _ => first_len.saturating_add(stable_number / 2),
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
    pub(crate) fn render_task_summary(
        &self,
        session: &ToolSession,
        task: &TaskListItem,
        consent: Option<ConsentClass>,
    ) -> TaskSummary {
        let authors = TaskTextAuthors::of(task.role, task.status.state);
        let from = from_of(&task.peer);
        let status = task.status.message.as_ref().map(A2aObject::text).unwrap_or_default();
        let (status_prefix, is_whole) = fitting_prefix(&status, MAX_STATUS_BYTES);
        let status_author = (!status.is_empty()).then_some(authors.status);
        let delivery_note = describe_delivery_stage(task.status.state, task.delivery.as_ref());

        TaskSummary {
            task_id: task.id,
            role: role_word(task.role),
            with: self.render_peer(&task.peer),
            state: state_word(task.status.state),
            title: self.fence_or_sanitize(
                task.title.as_untrusted(),
                authors.request,
                from,
                FenceKind::Task,
            ),
            title_author: authors.request,
            status: status_author.map(|author| {
                self.fence_or_sanitize(status_prefix, author, from, FenceKind::Status)
            }),
            status_author,
            status_truncated: !is_whole,
            // Consent applies only to incoming tasks, because outgoing ones run on the peer's side.
            consent: (task.role == TaskRole::Executor)
                .then(|| consent_of(session, &task.peer.person, consent)),
            chain: self.render_delegation_chain(task.chain.as_ref(), from),
            created_at: task.created_at,
            updated_at: task.updated_at,
            notes: delivery_note.map(Notes::one).unwrap_or_default(),
        }
    }

    /// Renders the full view of a task, starting at position `start`.
    pub(crate) fn render_task(
        &self,
        session: &ToolSession,
        record: &TaskRecord,
        consent: Option<ConsentClass>,
        start: PartReadPosition,
    ) -> TaskOutput {
        self.mark_task_shown(&record.id);
        let authors = TaskTextAuthors::of(record.role, record.status.state);
        let from = from_of(&record.peer).to_owned();

        let mut summary = self.render_task_summary(session, &list_item(record), consent);
        add_task_notes(&mut summary.notes, record, start);
        let requester = match record.role {
            TaskRole::Requester => TaskRequester::Own { address: session.address.clone() },
            TaskRole::Executor => TaskRequester::Peer(self.render_peer(&record.peer)),
        };
        let header = TaskHeader {
            summary,
            from: requester,
            follow_ups: self.render_follow_ups(record, &from),
        };
        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        output_budget.reserve(&header);

        let empty_message = A2aObject::default();
        let status = record.status.message.as_ref().unwrap_or(&empty_message);
        let mut history_sections = Vec::new();
        for message in &record.history {
            let kind = FenceKind::Task;
            history_sections.push(AuthoredParts {
                lineage: None,
                author: authors.request,
                from: &from,
                kind,
                object: message,
                header: SectionHeader::Request { author: authors.request, from: "requester" },
            });
        }
        let mut artifact_sections = Vec::new();
        for artifact in &record.artifacts {
            let header = self.render_artifact_header(artifact, authors.report, &from);
            let kind = FenceKind::Artifact;
            artifact_sections.push(AuthoredParts {
                lineage: None,
                author: authors.report,
                from: &from,
                kind,
                object: artifact,
                header,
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
            header: SectionHeader::Empty {},
        }];
        sections.extend(first);
        sections.extend(second);

        let section = current_section_index(start.section, first_group_len);
        let start = PartReadPosition { section, as_of: record.updated_at.0, ..start };
        let page = self.render_page(&sections, start, &mut output_budget);

        let mut status_parts = None;
        let mut history = Vec::new();
        let mut artifacts = Vec::new();
        for (number, parts) in page.shown {
            if number == 0 {
                status_parts = header.summary.status_truncated.then_some(parts);
                continue;
            }
            let Some(section) = sections.get(number) else { continue };
            let is_in_first_group = number <= first_group_len;
            let target_list =
                if is_in_first_group == is_requester { &mut artifacts } else { &mut history };
            target_list.push(TaskSection { header: section.header.clone(), parts });
        }

        let cursor = page.next.map(|next| {
            let section = stable_section_number(next.section, first_group_len);
            PartReadPosition { section, ..next }.cursor()
        });
        TaskOutput { header, status_parts, history, artifacts, truncated: cursor.is_some(), cursor }
    }

    fn render_artifact_header(
        &self,
        artifact: &A2aObject,
        author: TextAuthor,
        from: &str,
    ) -> SectionHeader {
        let member = |name| artifact.members().get(name).and_then(Value::as_str);
        let render_member = |name| {
            let (prefix, _) = fitting_prefix(member(name)?, 2_000);
            Some(self.fence_or_sanitize(prefix, author, from, FenceKind::Name))
        };
        SectionHeader::Artifact {
            author,
            id: self.a2a_id_text(member("artifactId").unwrap_or_default(), from),
            name: render_member("name"),
            description: render_member("description"),
        }
    }

    fn render_follow_ups(&self, record: &TaskRecord, from: &str) -> Option<Vec<FollowUpOutput>> {
        let all_follow_ups = record.follow_ups.as_ref()?;
        let rendered_follow_ups = all_follow_ups.iter().map(|follow_up| FollowUpOutput {
            id: follow_up.envelope_id,
            message_id: self.render_a2a_id(&follow_up.message_id, from),
            at: follow_up.at,
            stage: follow_up.stage,
            unread: !was_read(follow_up.stage),
        });
        Some(rendered_follow_ups.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn section_number_stays_stable_when_sections_are_added() {
        for first_len in 0..4 {
            for number in 0..9 {
                assert_eq!(
                    current_section_index(stable_section_number(number, first_len), first_len),
                    number,
                    "{first_len}"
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
