//! The cases that seeds draw from: a message, the place where it waits, and the limit that is set meanwhile.
//!
//! A case does not say what should happen. The oracle does.

use super::endpoint::{ALICE, CLEO, DESK, Endpoint, Flow, LAPTOP, MessageKind};
use super::oracle::{Limit, Scope};
use crate::rng::SimRng;

/// Any run of this many consecutive seeds plays every case.
pub const SEEDS_FOR_ALL_CASES: u64 = 20;

/// Where a message is when the limit is set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Unwritten,
    /// Its author's device is offline.
    Outbox,
    /// It is in the desk's outbox, and the connection has died unnoticed.
    DeadLink,
    /// The desk is offline.
    Relay,
    /// The desk's disk is full when it arrives.
    FullDisk,
    /// It waits for approval, because of `ask: request`.
    Held,
    AtJudge,
    HeldByJudge,
    /// It waits for a closed window, a busy share or an offer's server.
    Queued,
    Read,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Case {
    pub(super) flow: Flow,
    pub(super) place: Place,
    pub(super) limit: Limit,
}

/// The limits that a seed adds to any case at random.
pub(super) const EXTRA_LIMITS: [Limit; 9] = [
    Limit::Untrusted,
    Limit::AskRequest,
    Limit::AskNo,
    Limit::NoAgentMail,
    Limit::Blocked,
    Limit::Unlisted(Endpoint::Shop),
    Limit::Unlisted(Endpoint::Lead),
    Limit::OnlyIn,
    Limit::OnlyOut,
];

/// Returns a seed's share of the cases in random order. A removal from the team is last, because it cannot be undone.
pub(super) fn for_seed(seed: u64, rng: &mut SimRng) -> Vec<Case> {
    let numbered = (0..SEEDS_FOR_ALL_CASES).cycle().zip(all());
    let mut cases: Vec<_> = numbered
        .filter(|(share, _)| *share == seed % SEEDS_FOR_ALL_CASES)
        .map(|(_, case)| case)
        .collect();
    cases.sort_by_cached_key(|case| (case.limit == Limit::OffTeam, rng.roll()));
    cases
}

/// Returns any case that can be undone.
pub(super) fn random(rng: &mut SimRng) -> Option<Case> {
    rng.pick(&all()).copied().filter(|case| case.limit != Limit::OffTeam)
}

#[rustfmt::skip]
fn all() -> Vec<Case> {
    use {Limit::*, MessageKind::*, Endpoint::*, Place::*};

    let mut cases = Vec::new();
    let mut add = |from, kind, to, places: &[Place], limits: &[Limit]| {
        let flow = Flow { from, kind, to };
        for &place in places {
            cases.extend(limits.iter().map(|&limit| Case { flow, place, limit }));
        }
    };
    let alice = Remote(ALICE);

    // These are adjacent, so that no seed gets two removals.
    add(alice, Mail, Shop, &[Relay, Held, AtJudge], &[OffTeam]);
    add(alice, Mail, Share, &[Queued], &[OffTeam]);
    add(alice, Task, Offer, &[Queued], &[OffTeam]);
    add(Shop, Mail, alice, &[Unwritten, Outbox, AtJudge, HeldByJudge], &[OffTeam]);
    add(Share, ShareAnswer, alice, &[Unwritten], &[OffTeam]);
    add(Shop, TaskResult, alice, &[Unwritten], &[OffTeam]);

    for kind in [Mail, Task] {
        add(alice, kind, Shop, &[Outbox, Held, AtJudge, Queued], &[Blocked, Unlisted(Shop), OnlyOut]);
        add(alice, kind, Shop, &[Outbox], &[AskNo, AskRequest, JudgeHolds, JudgeRefuses]);
        add(Shop, kind, alice, &[Unwritten, Outbox, AtJudge], &[Unlisted(Shop), OnlyIn]);
    }
    for (kind, to) in [(Mail, Shop), (Task, Shop), (Mail, Share), (Task, Offer)] {
        add(alice, kind, to, &[FullDisk], &[Blocked, Untrusted]);
    }
    add(alice, Mail, Shop, &[HeldByJudge, Read], &[Blocked, Unlisted(Shop)]);
    add(alice, Mail, Shop, &[Queued], &[AskNo, OnlyIn]);
    add(alice, Mail, Terminal, &[Unwritten], &[Blocked, Unlisted(Shop)]);
    add(Shop, Mail, alice, &[Unwritten], &[JudgeHolds, JudgeRefuses, OnlyOut]);
    add(Shop, Mail, alice, &[HeldByJudge], &[Unlisted(Shop), Blocked]);
    add(Terminal, Mail, alice, &[Outbox], &[Unlisted(Shop), Blocked]);
    add(Remote(CLEO), PassedOn, Shop, &[Unwritten, HeldByJudge, Queued], &[Unlisted(Shop), OnlyOut]);
    add(Remote(CLEO), PassedOn, Shop, &[HeldByJudge], &[Unlisted(Lead)]);

    add(alice, Reply(0), Shop, &[Unwritten, Queued], &[Blocked, Unlisted(Shop), OnlyOut]);
    add(alice, Reply(0), Shop, &[Unwritten], &[AskRequest, JudgeRefuses]);
    add(alice, Reply(1), Shop, &[Outbox], &[Blocked, AskNo]);
    add(alice, Reply(1), Shop, &[Unwritten], &[AskRequest]);
    add(alice, Reply(5), Terminal, &[Unwritten], &[AskRequest]);
    add(Shop, Reply(0), alice, &[Unwritten, Outbox], &[Unlisted(Shop), OnlyIn]);
    add(alice, FollowUp, Shop, &[Unwritten, Queued], &[Unlisted(Shop)]);
    add(alice, FollowUp, Shop, &[Unwritten], &[AskRequest, JudgeHolds]);
    add(Shop, TaskResult, alice, &[Outbox], &[Blocked, Unlisted(Shop)]);

    add(alice, Mail, Share, &[Outbox, Queued], &[Blocked, AskNo, Unlisted(Share), OnlyOut, OffShare]);
    add(alice, Mail, Share, &[AtJudge], &[OffShare, AskRequest, JudgeRefuses]);
    add(Share, ShareAnswer, alice, &[Unwritten, Outbox, HeldByJudge], &[Blocked, Unlisted(Share)]);
    add(Share, ShareAnswer, alice, &[Unwritten], &[AskNo, OffShare, OnlyIn, JudgeRefuses]);
    add(alice, Task, Offer, &[Unwritten, Queued], &[Unlisted(Offer), Untrusted, OffOffer, NoOfferAgents]);
    add(alice, Task, Offer, &[Queued], &[Blocked, AskNo, OnlyOut, OnlyIn]);

    for below in [Worker, Subworker, Child, TerminalWorker] {
        add(below, Mail, alice, &[Unwritten], &[Unlisted(Lead)]);
        add(alice, Mail, below, &[Unwritten], &[Unlisted(Lead)]);
    }
    for (other, narrow, wide) in [(Lead, Scope::None, Scope::Parent), (Child, Scope::Parent, Scope::Tree), (Shop, Scope::Tree, Scope::Own)] {
        add(Worker, Mail, other, &[Unwritten], &[Scoped(narrow), Scoped(wide)]);
        add(other, Mail, Worker, &[Unwritten], &[Scoped(narrow), Scoped(wide)]);
    }
    add(Worker, Mail, Terminal, &[Unwritten], &[Scoped(Scope::None)]);
    add(Worker, Mail, alice, &[Unwritten, Outbox, AtJudge], &[Scoped(Scope::Own)]);
    add(Worker, Reply(0), alice, &[Outbox], &[Scoped(Scope::None)]);
    add(alice, Mail, Worker, &[Outbox], &[Scoped(Scope::Own)]);
    add(Worker, Mail, Remote(LAPTOP), &[Outbox], &[Scoped(Scope::Tree), Scoped(Scope::Own)]);
    add(Remote(LAPTOP), Mail, Worker, &[Outbox], &[Scoped(Scope::Tree), Scoped(Scope::Own)]);

    for (kind, other) in [(Mail, Shop), (Task, Shop), (Mail, alice), (Mail, Remote(LAPTOP))] {
        add(Guest, kind, other, &[Unwritten], &[Unlisted(Lead)]);
        add(other, kind, Guest, &[Relay], &[Unlisted(Lead)]);
    }
    add(Guest, Chat, Person(ALICE), &[Unwritten], &[Unlisted(Lead)]);

    add(alice, Chat, Person(DESK), &[Outbox], &[NoAgentMail, Blocked, AskNo]);
    add(Person(ALICE), Chat, Person(DESK), &[Outbox], &[NoAgentMail, Blocked]);
    add(Shop, Chat, Person(ALICE), &[Unwritten, Outbox], &[Unlisted(Shop), OnlyIn]);
    add(Person(ALICE), Post, Person(DESK), &[Outbox], &[OffChannel, Blocked]);
    add(Person(CLEO), Post, Person(DESK), &[Outbox], &[OffChannel]);
    add(Person(DESK), Post, Person(ALICE), &[Unwritten, Outbox], &[OffChannel]);
    add(Person(DESK), HistoryCopy, Person(LAPTOP), &[Unwritten, Outbox, DeadLink], &[Unlinked, OnlyIn]);
    add(Person(LAPTOP), HistoryCopy, Person(DESK), &[Unwritten, Relay], &[Unlinked]);
    add(alice, Reply(0), Shop, &[AtJudge], &[Blocked, Unlisted(Shop)]);
    add(Worker, Chat, Person(ALICE), &[Unwritten, Outbox], &[Scoped(Scope::Own)]);
    add(alice, ReplyToShare, Shop, &[Unwritten], &[Unlisted(Lead)]);
    add(Guest, Mail, Share, &[Unwritten], &[Unlisted(Lead)]);
    cases
}
