//! Says when an inbox item is guarded, and when it may wake its agent.
//! Spec: §11 "Peer turns"

use std::fmt;

/// What the person has allowed for an item: the column `approved`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemApproval {
    Unapproved = 0,
    /// The agent gets it, marked as guarded.
    ToAnswer = 1,
    /// The agent is to carry it out, with its own permissions.
    ToAct = 2,
}

/// Whether an item still needs its agent: the column `reported`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemOutcome {
    Open = 0,
    /// It needs no further reminder.
    Reported = 1,
    /// The person has ended it after its delivery.
    Declined = 2,
    /// It was refused unread.
    Excluded = 3,
}

/// Whether the turn that was shown an item has ended before its time: the column `interrupted`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TurnInterruption {
    #[default]
    Uninterrupted = 0,
    /// No later turn has been shown the item.
    Unmentioned = 1,
    /// A later turn was reminded of it. What that turn said before the reminder is about something else.
    Reminded = 2,
}

impl fmt::Display for TurnInterruption {
    /// Writes the stored value, for use in SQL.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (*self as u8).fmt(f)
    }
}

impl fmt::Display for ItemApproval {
    /// Writes the stored value, for use in SQL.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (*self as u8).fmt(f)
    }
}

impl fmt::Display for ItemOutcome {
    /// Writes the stored value, for use in SQL.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (*self as u8).fmt(f)
    }
}

/// Selects the items of a guarded sender that the person has not made their own instruction.
pub(super) const IS_GUARDED: &str = "(consent IS 'guarded' AND approved < 2)";

/// Selects the items that may start a turn in the agent's own conversation.
pub(super) const MAY_WAKE: &str = "(awaited OR approved = 2
    OR (wake_hint AND (approved OR consent IS 'self' OR consent IS 'trusted')))";
