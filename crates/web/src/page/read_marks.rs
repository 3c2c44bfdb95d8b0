//! Marks single messages as read. The page returns a message's mark once that message has been on the screen.

use messaging_actions::action::{self, UserAction};
use messaging_actions::overview::{DeviceOverview, MAILBOX};
use messaging_core::ids::{SessionName, Ulid};
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::ConvEntry;
use serde::{Deserialize, Serialize};

/// Names an unread message.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum WebReadMark {
    /// A chat message, by its sequence number.
    Line(Room, u64),
    /// Mail in the person's mailbox.
    Mail(Ulid),
    /// An answer or a refusal for one of the person's agents. It stays unread for that agent.
    Outcome(Ulid),
}

impl WebReadMark {
    /// Returns the mark of an entry in a conversation of `session`, unless the person has seen it.
    pub(super) fn of_entry(
        overview: &DeviceOverview,
        session: &SessionName,
        entry: &ConvEntry,
    ) -> Option<Self> {
        if session.as_str() == MAILBOX {
            return action::is_unread(entry).then(|| Self::Mail(entry.cursor().id));
        }

        let id = action::list_outcomes([entry].into_iter()).pop()?;
        let mut exchanges = overview.attention.exchanges.iter();
        exchanges
            .any(|open| open.next_step().is_some() && open.answer.unwrap_or(open.id) == id)
            .then_some(Self::Outcome(id))
    }
}

/// Joins marks into as few actions as their order allows.
pub(super) fn to_actions(marks: Vec<WebReadMark>) -> Vec<UserAction> {
    let mut actions = Vec::new();
    for mark in marks {
        match (actions.last_mut(), mark) {
            (Some(UserAction::ReadLines(last, seqs)), WebReadMark::Line(room, seq))
                if *last == room =>
            {
                seqs.push(seq)
            }
            (Some(UserAction::ReadMail(ids)), WebReadMark::Mail(id))
            | (Some(UserAction::DismissOutcomes(ids)), WebReadMark::Outcome(id)) => ids.push(id),
            (_, WebReadMark::Line(room, seq)) => {
                actions.push(UserAction::ReadLines(room, vec![seq]))
            }
            (_, WebReadMark::Mail(id)) => actions.push(UserAction::ReadMail(vec![id])),
            (_, WebReadMark::Outcome(id)) => actions.push(UserAction::DismissOutcomes(vec![id])),
        }
    }
    actions
}
