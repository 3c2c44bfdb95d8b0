//! The actions that the person can choose.

use std::path::PathBuf;

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::stage::Stage;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{ConvEntry, Direction, TmuxPane};
use messaging_tau::Address;
use messaging_worker::WorkerHarness;
use serde::{Deserialize, Serialize};

use crate::content::{ConversationRef, LoadedContent};
use crate::overview::MAILBOX;
use crate::review::WorkerReviewStep;

/// An action that the backend performs for the person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserAction {
    /// Fetches the sentence that describes what this answer to a request would do.
    Preview(Ulid, Answer),
    Answer(Ulid, Answer),
    /// Approves a request once, and tells its agent to carry it out.
    Instruct(Ulid),
    /// Has a model draft the answer to a question. Without the sentence that the person has confirmed, it returns that.
    Draft(Ulid, Option<String>),
    /// Has a worker do a task in a copy of its agent's checkout. Without the confirmed sentence, it returns that.
    Copy(Ulid, Option<String>),
    /// Sends a held message as it is.
    SendHeld(Ulid),
    DiscardHeld(Ulid),
    /// Answers the questions of a permission prompt with what the person typed.
    AnswerQuestions(Ulid, String),
    /// Accepts, declines or blocks a contact request from the tau network.
    Tau(Address, Answer),
    /// Acknowledges an alert.
    Dismiss(String),
    Send(MessageDestination, String),
    ReadRoom(Room, u64),
    /// Marks single messages as read, in a chat whose copies put the sequence numbers out of order.
    ReadLines(Room, Vec<u64>),
    /// Marks mail in the person's own mailbox as read.
    ReadMail(Vec<Ulid>),
    /// Takes answers and refusals off the person's list.
    DismissOutcomes(Vec<Ulid>),
    /// Allows a permission prompt. The text is the success message.
    Allow(Ulid, String),
    /// Allows a worker's call, and its later identical ones.
    AllowAlways(Ulid),
    /// Denies a permission prompt. The texts are the reason and the success message.
    Deny(Ulid, String, String),
    Spawn(WorkerHarness, PathBuf, Option<SessionName>, String),
    Review(WorkerReviewStep),
    Jump(TmuxPane),
    Stop(SessionName),
    Cancel(Ulid),
    Search(String),
    Save(AttachmentSource, String),
}

/// Where a message goes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MessageDestination {
    Room {
        room: Room,
        thread: Option<Ulid>,
    },
    Agent {
        address: String,
        reply_to: Option<Ulid>,
        task: Option<Ulid>,
    },
    /// The agent at this address, as a new task.
    Task(String),
    /// The sender of this request, as the person's own answer.
    Answer(Ulid),
    /// The recipient of this held message, in place of its text.
    Held(Ulid),
    /// Every running agent of this device.
    All,
}

/// What is saved to a folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AttachmentSource {
    Mail(Ulid),
    /// A chat message's files.
    Line(Ulid),
    /// A held message's files.
    Held(Ulid),
    /// A task's artifacts.
    Task(Ulid),
}

/// Returns the action that marks a shown conversation as read. An agent's mail stays unread for that agent.
pub fn mark_read_action(thread: &ConversationRef, content: &LoadedContent) -> Option<UserAction> {
    match (thread, content) {
        (ConversationRef::Room(room), LoadedContent::Lines { lines, more, .. }) => {
            // A cursor could pass a message that was never shown, such as a late one above these pages.
            if *more
                || lines.iter().any(|line| line.copied_from.is_some())
                || !lines.is_sorted_by_key(|line| line.seq)
            {
                let seqs: Vec<_> =
                    lines.iter().filter(|line| line.unread).map(|line| line.seq).collect();
                return (!seqs.is_empty()).then(|| UserAction::ReadLines(room.clone(), seqs));
            }
            let up_to = lines
                .iter()
                .filter(|line| line.direction == Direction::In)
                .map(|line| line.seq)
                .max()?;
            Some(UserAction::ReadRoom(room.clone(), up_to))
        }
        (ConversationRef::Mail { session, .. }, LoadedContent::Mail { entries, .. })
            if session.as_str() == MAILBOX =>
        {
            let unread = entries.iter().map(|shown| &shown.entry).filter(|entry| is_unread(entry));
            let ids: Vec<_> = unread.map(|entry| entry.cursor().id).collect();
            (!ids.is_empty()).then_some(UserAction::ReadMail(ids))
        }
        (ConversationRef::Mail { .. }, LoadedContent::Mail { entries, .. }) => {
            let ids = list_outcomes(entries.iter().map(|shown| &shown.entry));
            (!ids.is_empty()).then_some(UserAction::DismissOutcomes(ids))
        }
        _ => None,
    }
}

/// Whether an entry is received mail that has not been read.
pub const fn is_unread(entry: &ConvEntry) -> bool {
    matches!(
        entry,
        ConvEntry::Mail {
            direction: Direction::In,
            stage: Stage::Delivered | Stage::HandedToAgent,
            ..
        }
    )
}

/// Lists the unread answers and the denied messages in an agent's conversation.
pub fn list_outcomes<'a>(entries: impl Iterator<Item = &'a ConvEntry>) -> Vec<Ulid> {
    let outcome_id = |entry: &ConvEntry| match *entry {
        ConvEntry::Mail {
            id,
            direction: Direction::In,
            stage: Stage::Delivered,
            reply_to: Some(_),
            ..
        }
        | ConvEntry::Mail { id, code: Some(Code::Declined), .. } => Some(id),
        _ => None,
    };
    entries.filter_map(outcome_id).collect()
}
