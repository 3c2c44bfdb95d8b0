//! Writes the entries that are shown whole: a parent's messages, and mail and results of workers.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use messaging_core::ids::Ulid;
use messaging_core::peer_text::{FenceKind, fence, neutral};
use messaging_core::random::Random;
use messaging_ipc::results::news::NewsEntry;
use messaging_ipc::shapes::{
    EndReason, InboxItem, Kinship, TaskListItem, TaskOrMessage, WorkerResult,
};

use super::{address, fenced, item_head, left_out, task_head};

/// The most bytes of a note that holds a steer, or that holds a stop.
pub(crate) const BYTES: usize = 20_480;
/// The most ids of unread messages that a result names.
const UNREAD: usize = 10;

/// The whole texts of inbox items, by id. Untrusted.
pub(crate) type Bodies = BTreeMap<Ulid, String>;

/// Whether an entry is a message of the agent's parent.
pub(crate) fn is_steer(entry: &NewsEntry) -> bool {
    matches!(entry, NewsEntry::Item { item, .. } if item.steer_key.is_some())
}

/// Whether an entry is mail or a result from one of the agent's workers.
pub(crate) fn is_from_worker(entry: &NewsEntry) -> bool {
    match entry {
        NewsEntry::Item { item, .. } => item.relation == Some(Kinship::Child),
        NewsEntry::Task { worker, .. } => worker.is_some(),
        NewsEntry::Undelivered { .. } | NewsEntry::Line { .. } => false,
    }
}

/// An entry with more text than a preview holds.
pub(super) enum Long<'a> {
    Mail { item: &'a InboxItem, from_terminal: bool, text: &'a str },
    HandBack { task: &'a TaskListItem, result: &'a WorkerResult },
}

impl<'a> Long<'a> {
    pub(super) fn of(entry: &'a NewsEntry, bodies: &'a Bodies) -> Option<Self> {
        match entry {
            NewsEntry::Item { item, from_terminal } if item.task_ended.is_none() => {
                let text = bodies.get(&item.id)?;
                Some(Self::Mail { item, from_terminal: *from_terminal, text })
            }
            NewsEntry::Task { task, worker: Some(worker), .. } => {
                Some(Self::HandBack { task, result: worker.result.as_ref()? })
            }
            _ => None,
        }
    }

    /// Returns the entry's line, and whether it leaves nothing to read. A line longer than `room`
    /// is cut with `may_cut`, and is otherwise `None`.
    pub(super) fn write(
        &self,
        room: usize,
        may_cut: bool,
        rng: &mut (impl Random + ?Sized),
    ) -> Option<(String, bool)> {
        let mut most = room;
        loop {
            let (line, is_cut) = self.line(most, rng);
            if !may_cut && (is_cut || line.len() > room) {
                return None;
            }
            if line.len() <= room || most == 0 {
                let is_plain = matches!(self, Self::Mail { item, .. }
                    if item.attachments == 0 && item.kind == TaskOrMessage::Message);
                return Some((line, is_plain && !is_cut));
            }
            // Fencing can make a text several times as long.
            most = most * 7 / 8;
        }
    }

    /// Writes the line with at most `most` bytes of each text. Also returns whether one was cut.
    fn line(&self, most: usize, rng: &mut (impl Random + ?Sized)) -> (String, bool) {
        match *self {
            Self::Mail { item, from_terminal, text } => {
                let start = (0..=most.min(text.len()))
                    .rev()
                    .find_map(|end| text.get(..end))
                    .unwrap_or_default();
                let is_cut = start.len() < text.len();
                let text = fenced(item, start, FenceKind::Message, &left_out(is_cut, item), rng);
                (format!("{}: {text}", item_head(item, from_terminal)), is_cut)
            }
            Self::HandBack { task, result } => hand_back(task, result, most, rng),
        }
    }
}

fn hand_back(
    task: &TaskListItem,
    result: &WorkerResult,
    most: usize,
    rng: &mut (impl Random + ?Sized),
) -> (String, bool) {
    let mut line = format!("{}: the worker {}", task_head(task), result.summary());
    let status = result.exit.filter(|_| result.reason != EndReason::Exited);
    line.extend(status.map(|status| format!(" (exit status {status})")));
    line.push('.');
    line.extend(result.branch.as_ref().map(|name| format!(" Its branch is {}.", neutral(name))));
    if !result.unread.is_empty() {
        let ids: Vec<&str> = result.unread.iter().take(UNREAD).map(Ulid::as_str).collect();
        let count = result.unread.len();
        line.push_str(&format!(" It never saw {count} of your messages: {}.", ids.join(", ")));
    }
    let output = if result.cut { "The end of its output" } else { "Its output" };
    let mut is_cut = false;
    for (label, text) in [(output, &result.output), ("Its standard error", &result.stderr)] {
        let text = text.as_untrusted().trim_end();
        let from = text.len() - messaging_core::output::tail(text, most).len();
        is_cut |= from > 0;
        if let Some(end) = text.get(from..).filter(|end| !end.is_empty()) {
            let end = fence(end, address(&task.peer), FenceKind::Artifact, rng);
            line.push_str(&format!(" {label}: {end}"));
        }
    }
    if is_cut {
        line.push_str(" Truncated: messaging_read shows all.");
    }
    (line, is_cut)
}
