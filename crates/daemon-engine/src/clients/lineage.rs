//! Finds how sessions are related in a tree of workers, and checks their scopes.
//! Spec: §11 "Workers"
//!
//! Scopes restrain cooperative agents. They are not a sandbox.

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::shapes::{Kinship, WorkerScope};
use messaging_store::{StoreError, StoreReader};

use crate::store::sessions::{self, SessionId, SessionRow};
use crate::store::{allowed, session_origins};
use crate::turn::ctx::CallError;

/// The other end of a message.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MessageCounterpart<'a> {
    /// The session's own person: one of their terminals, or their own conversation.
    Person,
    /// An agent on this device.
    Local(&'a SessionRow),
    /// An agent of the same person on another device.
    Own,
    /// Another person, their agent, or a channel.
    Other,
}

/// Lists a session's ancestors, nearest first.
pub(crate) fn ancestors(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Vec<SessionId>, StoreError> {
    let mut ancestor_ids = Vec::new();
    let mut current_session = session;
    // A repaired store could hold a cycle.
    while let Some(parent) =
        sessions::parent(view, current_session)?.filter(|id| !ancestor_ids.contains(id))
    {
        ancestor_ids.push(parent);
        current_session = parent;
    }
    Ok(ancestor_ids)
}

/// Lists the agents below whose processes a session or one of its ancestors was registered, and
/// those that chose their names in turn. The list is empty for a window that the person opened.
pub(crate) fn name_choosers(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Vec<SessionName>, StoreError> {
    let mut choosers = session_origins::get(view, session)?.choosers;
    for ancestor in ancestors(view, session)? {
        choosers.extend(session_origins::get(view, ancestor)?.choosers);
    }
    Ok(choosers.into_iter().collect())
}

/// Whether `session` descends from `ancestor`.
pub(crate) fn is_descendant(
    view: &StoreReader<'_>,
    session: SessionId,
    ancestor: SessionId,
) -> Result<bool, StoreError> {
    Ok(ancestors(view, session)?.contains(&ancestor))
}

/// Returns the sender's relation to the recipient.
pub(crate) fn kinship(
    view: &StoreReader<'_>,
    from: &SessionRow,
    to: &SessionRow,
) -> Result<Option<Kinship>, StoreError> {
    Ok(if to.tree.parent == Some(from.id) && to.tree.is_worker {
        Some(Kinship::Parent)
    } else if to.tree.parent.is_some() && is_descendant(view, to.id, from.id)? {
        Some(Kinship::Ancestor)
    } else if from.tree.parent.is_some() && is_descendant(view, from.id, to.id)? {
        Some(Kinship::Child)
    } else {
        None
    })
}

/// Returns the session's scope if it excludes the counterpart.
pub(crate) fn blocking_scope(
    view: &StoreReader<'_>,
    session: &SessionRow,
    other: MessageCounterpart<'_>,
) -> Result<Option<WorkerScope>, StoreError> {
    let Some(scope) = session.tree.scope else { return Ok(None) };
    let root_of = |id| ancestors(view, id).map(|all| all.last().copied().unwrap_or(id));
    let required_scope = match other {
        MessageCounterpart::Person => WorkerScope::None,
        MessageCounterpart::Local(other) if other.is_guest => WorkerScope::Team,
        MessageCounterpart::Local(other) if allowed::has(view, session.id, other.id)? => {
            WorkerScope::None
        }
        MessageCounterpart::Local(other) if session.tree.parent == Some(other.id) => {
            WorkerScope::Parent
        }
        MessageCounterpart::Local(other) if is_descendant(view, other.id, session.id)? => {
            WorkerScope::Parent
        }
        MessageCounterpart::Local(other) if root_of(other.id)? == root_of(session.id)? => {
            WorkerScope::Tree
        }
        MessageCounterpart::Local(_) | MessageCounterpart::Own => WorkerScope::Own,
        MessageCounterpart::Other => WorkerScope::Team,
    };
    Ok((scope < required_scope).then_some(scope))
}

/// Checks that a session may start an exchange. The scope of each end on this device must allow it,
/// unless an ancestor writes to its descendant. A reply is not checked here, if [`held_name_at`]
/// holds for both ends.
///
/// Errors: `forbidden`, naming the scope.
pub(crate) fn check_send(
    view: &StoreReader<'_>,
    from: &SessionRow,
    to: MessageCounterpart<'_>,
) -> Result<(), CallError> {
    if let MessageCounterpart::Local(to) = to {
        if from.is_cli() || (to.tree.parent.is_some() && is_descendant(view, to.id, from.id)?) {
            return Ok(());
        }
        check_end(view, to, MessageCounterpart::Local(from))?;
    }
    check_end(view, from, to)
}

/// Whether the agent that has a session's name now also had it at the time of a message. Only then
/// does a reply to that message pass the scopes.
pub(crate) fn held_name_at(
    view: &StoreReader<'_>,
    session: &SessionRow,
    at: Ms,
) -> Result<bool, StoreError> {
    Ok(sessions::name_held_since(view, session.id)? <= at)
}

/// Checks the scope at one end of an exchange.
pub(crate) fn check_end(
    view: &StoreReader<'_>,
    session: &SessionRow,
    other: MessageCounterpart<'_>,
) -> Result<(), CallError> {
    let Some(scope) = blocking_scope(view, session, other)? else { return Ok(()) };
    let error_message = format!(
        "worker {} has the scope \"{}\", which does not allow this message",
        session.name,
        scope.as_str()
    );
    Err(Refusal::new(Code::Forbidden, error_message).because(Reason::OutOfScope).into())
}
