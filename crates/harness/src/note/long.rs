//! Formats the entries that are shown in full: messages from the agent's person and their other
//! agents, requests from trusted senders, and results.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use messaging_core::consent::ConsentClass;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::{FenceKind, Lineage, fence, fence_with, neutral};
use messaging_core::random::Random;
use messaging_ipc::methods::news::NewsEntry;
use messaging_ipc::shapes::{
    Approved, EndReason, InboxItem, Kinship, TaskListItem, TaskOrMessage, TypedIn, WorkerResult,
};

use super::MOST_BYTES;
use super::row::{
    address, consent_class_of, expected_action_hint, fence_item_text, is_preview_truncated,
    item_heading, omission_note, task_heading,
};

/// The size limit in bytes for a note with one long entry, and for a note that keeps a turn from
/// ending.
pub(crate) const BYTES: usize = 20_480;
/// The maximum number of unread messages whose IDs a worker's result lists.
const UNREAD: usize = 10;

/// The full messages of inbox items, and the reports of what each worker was observed to do, by
/// item or task ID.
pub(crate) type FullMessagesById = BTreeMap<Ulid, FullInboxMessage>;

/// The whole message of an inbox item.
pub(crate) struct FullInboxMessage {
    /// The message text, which is untrusted.
    pub(crate) text: String,
    /// Where the agent's person typed it, if they did.
    pub(crate) typed_in: Option<TypedIn>,
    /// How the agent's person approved it, if it is a guarded sender's request.
    pub(crate) approved: Option<Approved>,
}

/// Whether an entry needs its full message, because the preview is not enough.
pub(crate) fn needs_body(entry: &NewsEntry) -> bool {
    let NewsEntry::Item { item, from_terminal } = entry else { return false };
    let is_shown_whole = match consent_class_of(item) {
        ConsentClass::Own => true,
        ConsentClass::Trusted => is_request(item),
        ConsentClass::Guarded => false,
    };
    is_shown_whole && (is_preview_truncated(item) || *from_terminal || item.relation.is_some())
}

/// Whether an entry is a guarded sender's request that is still open, which the person may have approved.
pub(crate) fn may_be_approved(entry: &NewsEntry) -> bool {
    matches!(entry, NewsEntry::Item { item, .. } if consent_class_of(item) == ConsentClass::Guarded && item.task_ended.is_none())
}

fn is_request(item: &InboxItem) -> bool {
    item.task_id.is_some() || item.require_reply.is_some()
}

/// Whether an entry is a message of the agent's parent.
pub(crate) fn is_from_parent(entry: &NewsEntry) -> bool {
    matches!(entry, NewsEntry::Item { item, .. } if item.steer_key.is_some())
}

/// Whether an entry is mail or a result from one of the agent's workers.
pub(crate) fn is_from_worker(entry: &NewsEntry) -> bool {
    match entry {
        NewsEntry::Item { item, .. } => item.relation == Some(Kinship::Child),
        NewsEntry::Task { worker, .. } => worker.is_some(),
        NewsEntry::Undelivered { .. }
        | NewsEntry::Reviewed { .. }
        | NewsEntry::Files { .. }
        | NewsEntry::Line { .. } => false,
    }
}

/// An entry with more text than a preview holds.
pub(super) enum LongNewsEntry<'a> {
    Mail { item: &'a InboxItem, body: &'a FullInboxMessage, key: Option<&'a str> },
    Status { task: &'a TaskListItem, text: String },
    HandBack { task: &'a TaskListItem, result: &'a WorkerResult, observed: &'a str },
}

impl<'a> LongNewsEntry<'a> {
    pub(super) fn of(
        entry: &'a NewsEntry,
        bodies: &'a FullMessagesById,
        key: Option<&'a str>,
    ) -> Option<Self> {
        match entry {
            NewsEntry::Item { item, .. } if item.task_ended.is_none() => {
                Some(Self::Mail { item, body: bodies.get(&item.id)?, key })
            }
            NewsEntry::Task { task, worker: None, consent: ConsentClass::Own } => {
                let text = task.status.message.as_ref()?.text();
                (!text.is_empty()).then_some(Self::Status { task, text })
            }
            NewsEntry::Task { task, worker: Some(worker), .. } => {
                let observed_text = bodies.get(&task.id).map_or("", |body| body.text.trim_end());
                Some(Self::HandBack {
                    task,
                    result: worker.result.as_ref()?,
                    observed: observed_text,
                })
            }
            _ => None,
        }
    }

    /// Returns the entry's line, and whether it is complete. A line longer than `room` is truncated
    /// if `may_cut` is set, and otherwise gives `None`.
    pub(super) fn write(
        &self,
        room: usize,
        may_cut: bool,
        rng: &mut (impl Random + ?Sized),
    ) -> Option<(String, bool)> {
        let mut byte_limit = match self {
            Self::Mail { item, body, .. }
                if body.typed_in.is_some() || item.steer_key.is_some() || is_request(item) =>
            {
                room
            }
            Self::HandBack { .. } => room,
            Self::Mail { .. } | Self::Status { .. } => room.min(MOST_BYTES),
        };
        loop {
            let (line, is_cut) = self.render_line(byte_limit, rng);
            if !may_cut && (is_cut || line.len() > room) {
                return None;
            }
            if line.len() <= room || byte_limit == 0 {
                let is_plain = matches!(self, Self::Mail { item, .. }
                    if item.attachments == 0 && item.kind == TaskOrMessage::Message);
                return Some((line, is_plain && !is_cut));
            }
            // Escaping a text for its tags can make it several times as long, so shrink the limit
            // until the line fits.
            byte_limit = byte_limit * 7 / 8;
        }
    }

    /// Writes the line with at most `most` bytes of each text. Also returns whether one was cut.
    fn render_line(&self, most: usize, rng: &mut (impl Random + ?Sized)) -> (String, bool) {
        match *self {
            Self::Mail { item, body, key } => render_mail(item, body, key, most, rng),
            Self::Status { task, ref text } => {
                let fenced_status = fence(
                    truncate_to_bytes(text, most),
                    address(&task.peer),
                    FenceKind::Status,
                    rng,
                );
                let next_step_hint = if task.status.state.is_terminal() {
                    "messaging_read shows all."
                } else {
                    "messaging_send (replyTo) continues it."
                };
                (
                    format!("{}: {fenced_status} {next_step_hint}", task_heading(task)),
                    text.len() > most,
                )
            }
            Self::HandBack { task, result, observed } => {
                write_worker_result(task, result, observed, most, rng)
            }
        }
    }
}

/// Returns the first `most` bytes of a text, up to a character boundary.
fn truncate_to_bytes(text: &str, most: usize) -> &str {
    (0..=most.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default()
}

fn render_mail(
    item: &InboxItem,
    body: &FullInboxMessage,
    key: Option<&str>,
    most: usize,
    rng: &mut (impl Random + ?Sized),
) -> (String, bool) {
    let text = truncate_to_bytes(&body.text, most);
    let is_truncated = text.len() < body.text.len();
    let omission_suffix = omission_note(is_truncated, item);
    let line = match (body.typed_in, key) {
        (Some(place), Some(key)) => {
            // If the person is a worker's parent, use the parent's key, which the worker knows from
            // its prompt.
            let parent_lineage =
                item.steer_key.as_deref().map(|key| Lineage { relation: "parent", key: Some(key) });
            let lineage = parent_lineage.unwrap_or(Lineage { relation: "person", key: Some(key) });
            let text =
                fence_with(text, address(&item.from), FenceKind::Message, Some(lineage), rng);
            let origin_description = match place {
                TypedIn::Approver => "your person, typed on another of their devices",
                TypedIn::Browser => "your person's paired browser",
                _ => "your person's terminal",
            };
            let id = match item.task_id {
                Some(task) if item.kind == TaskOrMessage::Task => task,
                _ => item.id,
            };
            format!(
                "- from {origin_description}, id {id}: {text}{omission_suffix} {}",
                expected_action_hint(item, true)
            )
        }
        _ => format!(
            "{}: {}",
            item_heading(item, None),
            fence_item_text(item, text, FenceKind::Message, &omission_suffix, rng)
        ),
    };
    (line, is_truncated)
}

fn write_worker_result(
    task: &TaskListItem,
    result: &WorkerResult,
    observed: &str,
    most: usize,
    rng: &mut (impl Random + ?Sized),
) -> (String, bool) {
    let mut line = format!("{}: the worker {}", task_heading(task), result.summary());
    if result.reason != EndReason::Exited
        && let Some(status) = result.exit
    {
        line += &format!(" (exit status {status})");
    }
    line.push('.');

    if observed.is_empty() {
        line.extend(
            result.branch.as_ref().map(|name| format!(" Its branch is {}.", neutral(name))),
        );
    } else {
        let fenced_facts =
            fence(truncate_to_bytes(observed, most), address(&task.peer), FenceKind::Status, rng);
        line.push_str(&format!(" Observed: {fenced_facts}"));
    }
    line.extend(result.describe_held().map(|held| format!(" {held}")));
    if !result.unread.is_empty() {
        let unread_ids: Vec<&str> = result.unread.iter().take(UNREAD).map(Ulid::as_str).collect();
        let unread_count = result.unread.len();
        line.push_str(&format!(
            " It never saw {unread_count} of your messages: {}.",
            unread_ids.join(", ")
        ));
    }

    let output_label = if result.cut { "The end of its output" } else { "Its output" };
    let mut is_truncated = false;
    for (label, text) in [(output_label, &result.output), ("Its standard error", &result.stderr)] {
        let text = text.as_untrusted().trim_end();
        let tail_start = text.len() - messaging_core::output::tail(text, most).len();
        is_truncated |= tail_start > 0;
        if let Some(end) = text.get(tail_start..).filter(|end| !end.is_empty()) {
            let fenced_tail = fence(end, address(&task.peer), FenceKind::Artifact, rng);
            line.push_str(&format!(" {label}: {fenced_tail}"));
        }
    }
    if is_truncated {
        line.push_str(" Truncated: messaging_read shows all.");
    }
    (line, is_truncated)
}
