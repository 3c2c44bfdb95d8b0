//! Decides whether an agent may be shown its person's saved conversations.
//! Spec: §11 "Answers"
//!
//! A colleague may get text from those conversations only through `messaging answer`, where the person sees what is
//! sent. The agent is therefore refused whenever a colleague's message could be steering it.

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_ipc::methods::why::WhyRefusal;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::AccessRules;
use crate::store::conversation_purposes::{self, PurposeEvent};
use crate::store::inbox::InboxRow;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::{SessionId, SessionRow};
use crate::store::{conversations, lines, session_origins, sessions, tasks};

impl AccessRules<'_> {
    /// Returns the reason why a session may not use `messaging_why`, or `None` if it may.
    pub(crate) fn why_refusal(
        &self,
        session: &SessionRow,
    ) -> Result<Option<WhyRefusal>, StoreError> {
        let origin = session_origins::get(self.view, session.id)?;
        let is_own_window = session.kind() == SessionKind::Agent
            && session.tree.parent.is_none()
            && session.tree.scope.is_none()
            && origin.choosers.is_empty()
            && origin.started_by.is_none();

        let purpose = conversation_purposes::get(self.view, session.id)?;
        Ok(if !is_own_window {
            Some(WhyRefusal::NotOwnWindow)
        } else if !session.hooks || conversations::current(self.view, session.id)?.is_placeholder()
        {
            Some(WhyRefusal::Unknown)
        } else if purpose.has_colleagues_text {
            Some(WhyRefusal::UntrustedText)
        } else if purpose.serves_colleague {
            Some(WhyRefusal::ColleaguesTurn)
        } else {
            None
        })
    }
}

/// Records that an agent was shown a colleague's item or told that it exists, which blocks `messaging_why`.
pub(crate) fn record_shown_item(
    tx: &mut StoreTx<'_>,
    this_device: Option<&MachineId>,
    session: &SessionRow,
    item: &InboxRow,
) -> Result<(), StoreError> {
    let is_guarded = item.consent == Some(ConsentClass::Guarded);
    let is_colleagues = is_guarded || item.consent == Some(ConsentClass::Trusted);
    if !session.kind().has_conversation()
        || !(is_colleagues || is_passed_on(tx, this_device, item)?)
    {
        return Ok(());
    }

    // An answer that the agent asked for is part of the person's own work, so it blocks only the current turn.
    let is_untrusted_request = is_guarded && !item.state.is_awaited;
    conversation_purposes::apply(
        tx,
        session.id,
        PurposeEvent::ColleaguesMessageShown { is_untrusted_request },
    )
}

/// Records that an agent was shown the task or chat message with this id, if another person is behind it.
pub(crate) fn record_shown_task_or_post(
    tx: &mut StoreTx<'_>,
    is_own: impl Fn(&PersonId, &MachineId) -> bool,
    session: &SessionRow,
    id: &Ulid,
) -> Result<(), StoreError> {
    let mut authors = Vec::from_iter(lines::get(tx, id)?.map(|post| (post.person, post.device)));
    for role in [TaskRole::Requester, TaskRole::Executor] {
        authors.extend(tasks::get(tx, id, role)?.map(|task| (task.peer_person, task.peer_device)));
    }

    let has_colleague = authors.iter().any(|(person, device)| !is_own(person, device));
    if session.kind().has_conversation() && has_colleague {
        let event = PurposeEvent::ColleaguesMessageShown { is_untrusted_request: false };
        conversation_purposes::apply(tx, session.id, event)?;
    }
    Ok(())
}

/// Whether an item comes from another agent of this device that is serving a colleague.
fn is_passed_on(
    view: &StoreReader<'_>,
    this_device: Option<&MachineId>,
    item: &InboxRow,
) -> Result<bool, StoreError> {
    if this_device != Some(&item.from_device) {
        return Ok(false);
    }

    let Some(name) = &item.from_agent else { return Ok(false) };
    let Some(sender) = sessions::by_name(view, name)? else { return Ok(false) };
    Ok(conversation_purposes::get(view, sender.id)?.serves_colleague)
}

/// Records whether a new worker works for a colleague: it does if its parent is an offer, serves a colleague or has
/// read a colleague's request.
pub(crate) fn record_worker(
    tx: &mut StoreTx<'_>,
    parent: &SessionRow,
    worker: SessionId,
) -> Result<(), StoreError> {
    let purpose = conversation_purposes::get(tx, parent.id)?;
    let is_for_colleague =
        parent.is_offer() || purpose.has_colleagues_text || purpose.serves_colleague;
    conversation_purposes::apply(tx, worker, PurposeEvent::WorkerStarted { is_for_colleague })
}
