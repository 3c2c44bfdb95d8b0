//! Says when an inbox item is guarded, and when it may wake its agent. Each rule stands here twice:
//! as a function, and as an SQL condition for queries that cannot load every row.
//! Spec: §11 "Guarded turns"

use std::fmt;

use messaging_core::consent::ConsentClass;

/// What the person has allowed for an item: the column `approved`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemApproval {
    Unapproved = 0,
    /// The agent may answer, under the guard.
    ToAnswer = 1,
    /// The agent is to carry it out, with its own permissions.
    ToAct = 2,
}

/// Why an agent waits for an item: the column `awaited`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemAwaited {
    NotAwaited = 0,
    /// It answers the agent's question.
    AwaitedAnswer = 1,
    /// The person has answered a call that the guard stopped. This wakes, but exempts nothing.
    AnsweredCall = 2,
}

/// Whether an item still needs its agent: the column `reported`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ItemOutcome {
    Open = 0,
    /// It needs no further reminder.
    Reported = 1,
    /// The person or the guard has ended it after its delivery.
    Declined = 2,
    /// It was refused unread.
    Excluded = 3,
}

impl ItemApproval {
    /// The variants, in the order of their stored values.
    pub(super) const ALL: [Self; 3] = [Self::Unapproved, Self::ToAnswer, Self::ToAct];
}

impl ItemAwaited {
    /// The variants, in the order of their stored values.
    pub(super) const ALL: [Self; 3] = [Self::NotAwaited, Self::AwaitedAnswer, Self::AnsweredCall];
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

impl fmt::Display for ItemAwaited {
    /// Writes the stored value, for use in SQL.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (*self as u8).fmt(f)
    }
}

/// The columns of an item on which the rules depend.
#[derive(Clone, Copy, Debug)]
pub(super) struct ItemConsent {
    pub(super) class: Option<ConsentClass>,
    pub(super) approval: ItemApproval,
    pub(super) awaited: ItemAwaited,
    pub(super) wake_hint: bool,
}

/// The SQL of [`ItemConsent::is_guarded`].
pub(super) const IS_GUARDED: &str = "(consent IS 'guarded' AND approved < 2)";

/// The SQL of [`ItemConsent::may_wake`].
pub(super) const MAY_WAKE: &str = "(awaited OR approved = 2
    OR (wake_hint AND (approved OR consent IS 'self' OR consent IS 'trusted')))";

impl ItemConsent {
    /// Whether the item comes from a guarded sender, and the person has not made it their own instruction.
    pub(super) fn is_guarded(self) -> bool {
        self.class == Some(ConsentClass::Guarded) && self.approval != ItemApproval::ToAct
    }

    /// Whether the item may start a turn in the agent's own conversation.
    pub(super) fn may_wake(self) -> bool {
        let is_trusted = matches!(self.class, Some(ConsentClass::Own | ConsentClass::Trusted));
        match self.approval {
            _ if self.awaited != ItemAwaited::NotAwaited => true,
            ItemApproval::ToAct => true,
            ItemApproval::ToAnswer => self.wake_hint,
            ItemApproval::Unapproved => self.wake_hint && is_trusted,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sql_agrees_with_the_functions_for_every_combination() {
        let database = rusqlite::Connection::open_in_memory().unwrap();
        let check = |item: ItemConsent| {
            let ItemConsent { class, approval, awaited, wake_hint } = item;
            let sql = format!(
                "SELECT {IS_GUARDED}, {MAY_WAKE}
                 FROM (SELECT ?1 AS consent, {approval} AS approved, {awaited} AS awaited, {wake_hint} AS wake_hint)"
            );
            let found =
                database.query_row(&sql, [class.map(ConsentClass::as_str)], |row| row.try_into());
            assert_eq!(found, Ok((item.is_guarded(), item.may_wake())), "{item:?}");
        };

        for class in ["", "self", "trusted", "guarded"].map(ConsentClass::parse) {
            for approval in ItemApproval::ALL {
                for awaited in ItemAwaited::ALL {
                    check(ItemConsent { class, approval, awaited, wake_hint: false });
                    check(ItemConsent { class, approval, awaited, wake_hint: true });
                }
            }
        }
    }
}
