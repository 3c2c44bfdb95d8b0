//! Decides who may read each message, and issues the [`Permit`] that is needed to send, store or show it.
//! Spec: §6.9 "Enforcement", §8.3, §11 "Workers", "Offers", "Shares"
//!
//! In these modules, *the person* is the owner of this device, and *mail* is a message or a task for a session, as
//! opposed to a chat message. Delivered mail has a consent class: own, trusted or guarded. Guarded mail comes from
//! somebody whom the person does not trust, and its agent is told so.
//!
//! For example, Ada asks Bob's agent `shop` a question. Bob has given her no permission, so the question waits until he
//! hands it over. It then enters the inbox of `shop` as guarded mail. The answer of `shop` waits too, until Bob has read
//! it ([`send_grants`]). The rules run again when `shop` reads the question, when it answers, and when the answer
//! leaves the outbox. If Bob blocks Ada in between, the next step is refused.
//!
//! A [`Flow`] describes one step of a message, and [`decide`] applies the rules to it:
//!
//! | Step | Module |
//! |---|---|
//! | sealing an envelope, and handing it to the relay | [`outgoing`] |
//! | storing mail in an agent's inbox | [`incoming`] |
//! | storing a chat message | [`chats`] |
//! | giving stored mail to an agent, or to a share's run | [`reading`] |
//! | starting a worker for an offer's task | [`offered`] |
//!
//! Storing and reading mail both start from [`sender_access`]. The other modules hold the rules that several steps
//! share. The simulator's scenarios `access` and `stories` compare all of this with the manual.

mod agent_list;
pub(crate) mod chats;
pub(crate) mod folders;
pub(crate) mod holding;
pub(crate) mod incoming;
pub(crate) mod judge;
pub(crate) mod offered;
pub(crate) mod outgoing;
pub(crate) mod permissions;
pub(crate) mod reading;
pub(crate) mod reply;
mod rules;
pub(crate) mod saved_conversations;
pub(crate) mod sender_access;
pub(crate) mod share_list;

use messaging_store::StoreError;

use std::marker::PhantomData;
use std::ops::Deref;

pub(crate) use self::rules::AccessRules;
use crate::turn::ctx::TurnContext;

/// Proof that the rules allow a message to reach a reader. `T` holds both.
///
/// A permit borrows the engine's turn (the handling of one input), so it cannot be kept for later. Code that queues a
/// message has to ask again when it acts, because the rules may have changed.
pub(crate) struct Permit<'turn, T> {
    allowed: T,
    turn: PhantomData<&'turn ()>,
}

impl<'turn, T> Permit<'turn, T> {
    fn new(_: &TurnContext<'turn, '_>, allowed: T) -> Self {
        Self { allowed, turn: PhantomData }
    }

    /// Lets a test fill a database without an engine.
    #[cfg(test)]
    pub(crate) fn for_test(allowed: T) -> Self {
        Self { allowed, turn: PhantomData }
    }
}

impl<T> Deref for Permit<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.allowed
    }
}

/// One step of a message towards a reader, such as entering an inbox. Only `access` implements this trait.
pub(crate) trait Flow {
    /// The value that the permit holds if the step is allowed.
    type Allowed;
    /// The reason why the step is not allowed.
    type Denied;

    fn check(self, rules: &AccessRules<'_>) -> AccessResult<Self::Allowed, Self::Denied>;
}

/// A decision, or a failure to read the rules.
pub(crate) type AccessResult<Allowed, Denied> = Result<Result<Allowed, Denied>, StoreError>;

/// Applies the current rules to a flow. Writes nothing.
pub(crate) fn decide<'turn, F: Flow>(
    rules: &AccessRules<'_>,
    cx: &TurnContext<'turn, '_>,
    flow: F,
) -> AccessResult<Permit<'turn, F::Allowed>, F::Denied> {
    Ok(flow.check(rules)?.map(|allowed| Permit::new(cx, allowed)))
}
