//! Chooses the news that a turn is shown, so that it serves either the person or one guarded sender.

use messaging_core::consent::ConsentClass;
use messaging_ipc::latest::{GuardExemption, GuardedMail, GuardedSender};
use messaging_ipc::results::news::NewsEntry;

/// When news is shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NewsDeliveryPoint {
    /// The turn goes on with the work that it has.
    MidTurn,
    /// A wake, or the end of a turn: the work may change sides.
    Boundary,
}

/// What happens to the guard before the news is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GuardChange {
    /// It stays as it is.
    Keep,
    /// It starts for this sender.
    Start(GuardedSender),
    /// It ends.
    End,
}

/// Who is behind an entry.
#[derive(Clone, Copy)]
enum NewsOrigin<'a> {
    /// The person's own side, or a trusted person.
    Own,
    /// The daemon, whose notes any turn may see.
    Daemon,
    /// A channel, or a sender whom the daemon calls neither trusted nor guarded. Such news waits for a guard's end.
    Other,
    Guarded(&'a GuardedMail),
}

/// A conversation's guard, and the daemon's word on its news.
#[derive(Clone, Copy)]
pub(super) struct NewsSchedule<'a> {
    /// Whose turn it is, if it is guarded.
    pub(super) active: Option<&'a GuardedSender>,
    /// The entries that guarded senders wrote.
    pub(super) guarded: &'a [GuardedMail],
}

impl<'a> NewsSchedule<'a> {
    /// Keeps the entries that are shown now. The others stay news.
    pub(super) fn retain_entries_to_show(
        self,
        entries: &mut Vec<NewsEntry>,
        occasion: NewsDeliveryPoint,
    ) -> GuardChange {
        let change = self.decide_guard_change(entries, occasion);
        let active_guard = match &change {
            GuardChange::Keep => self.active,
            GuardChange::Start(sender) => Some(sender),
            GuardChange::End => None,
        };
        entries.retain(|entry| NewsSchedule { active: active_guard, ..self }.may_show(entry));
        change
    }

    fn decide_guard_change(
        self,
        entries: &[NewsEntry],
        occasion: NewsDeliveryPoint,
    ) -> GuardChange {
        let mut is_own_work = false;
        let mut waking_senders = Vec::new();
        for entry in entries {
            match self.origin_of(entry) {
                NewsOrigin::Own => is_own_work = true,
                NewsOrigin::Guarded(mail) if mail.exemption == Some(GuardExemption::Act) => {
                    if Some(&mail.sender) == self.active {
                        return GuardChange::End;
                    }
                    is_own_work = true;
                }
                // An answer ends no guard, because a guarded person wrote it.
                NewsOrigin::Guarded(mail) if mail.exemption.is_some() && self.active.is_none() => {
                    is_own_work = true
                }
                NewsOrigin::Guarded(mail) if mail.may_wake => waking_senders.push(&mail.sender),
                NewsOrigin::Guarded(_) | NewsOrigin::Daemon | NewsOrigin::Other => {}
            }
        }

        match waking_senders.first() {
            _ if occasion == NewsDeliveryPoint::MidTurn => GuardChange::Keep,
            _ if is_own_work && self.active.is_some() => GuardChange::End,
            Some(first) if !is_own_work && self.active != Some(first) => {
                GuardChange::Start((*first).clone())
            }
            _ => GuardChange::Keep,
        }
    }

    fn may_show(self, entry: &NewsEntry) -> bool {
        match (self.origin_of(entry), self.active) {
            (NewsOrigin::Guarded(mail), None) => mail.exemption.is_some() || !mail.may_wake,
            (NewsOrigin::Daemon, _) | (_, None) => true,
            (NewsOrigin::Guarded(mail), Some(active)) => mail.sender == *active,
            (NewsOrigin::Own, Some(_)) => {
                matches!(entry, NewsEntry::Item { from_terminal: true, .. })
            }
            (NewsOrigin::Other, Some(_)) => false,
        }
    }

    fn origin_of(self, entry: &NewsEntry) -> NewsOrigin<'a> {
        let class = match entry {
            NewsEntry::Undelivered { .. } => return NewsOrigin::Daemon,
            NewsEntry::Line { .. } => return NewsOrigin::Other,
            NewsEntry::Item { item, .. } => item.consent,
            NewsEntry::Task { consent, .. } => Some(*consent),
        };
        match (self.guarded.iter().find(|mail| mail.id == entry.id()), class) {
            (Some(mail), _) => NewsOrigin::Guarded(mail),
            (None, Some(ConsentClass::Own | ConsentClass::Trusted)) => NewsOrigin::Own,
            (None, _) => NewsOrigin::Other,
        }
    }
}
