//! Decides whether an agent may be shown its person's saved conversations.
//! Spec: §11 "Answers"
//!
//! A colleague must get such text only from `messaging answer`, where its owner sees what leaves. So the agent is refused
//! whenever a colleague's words could be steering it.

use messaging_core::consent::ConsentClass;
use messaging_ipc::why::WhyRefusal;
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::AccessRules;
use crate::store::conversation_purposes::{self, PurposeEvent};
use crate::store::inbox::InboxRow;
use crate::store::session_kind::SessionKind;
use crate::store::sessions::{SessionId, SessionRow};
use crate::store::{conversations, guarded_senders, session_origins};

impl AccessRules<'_> {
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

        Ok(if !is_own_window {
            Some(WhyRefusal::NotOwnWindow)
        } else if !self.config.enforces_guard {
            Some(WhyRefusal::GuardAdvises)
        } else if !session.hooks || conversations::current(self.view, session.id)?.is_placeholder()
        {
            Some(WhyRefusal::Unknown)
        } else if has_colleagues_text(self.view, session.id)? {
            Some(WhyRefusal::UntrustedText)
        } else if conversation_purposes::get(self.view, session.id)?.serves_colleague {
            Some(WhyRefusal::ColleaguesTurn)
        } else {
            None
        })
    }
}

/// Notes that an agent is shown an item, or told that it exists.
pub(crate) fn record_shown_item(
    tx: &mut StoreTx<'_>,
    session: &SessionRow,
    item: &InboxRow,
) -> Result<(), StoreError> {
    let is_guarded = item.consent == Some(ConsentClass::Guarded);
    if !session.kind().has_conversation()
        || !(is_guarded || item.consent == Some(ConsentClass::Trusted))
    {
        return Ok(());
    }
    // An answer that the agent has asked for is part of the person's own work, and so marks only its turn.
    let is_untrusted_request = is_guarded && !item.state.is_awaited;
    conversation_purposes::apply(
        tx,
        session.id,
        PurposeEvent::ColleaguesMessageShown { is_untrusted_request },
    )
}

/// Notes for whom a new worker works.
pub(crate) fn record_worker(
    tx: &mut StoreTx<'_>,
    parent: &SessionRow,
    worker: SessionId,
) -> Result<(), StoreError> {
    let is_for_colleague = parent.is_offer()
        || has_colleagues_text(tx, parent.id)?
        || conversation_purposes::get(tx, parent.id)?.serves_colleague;
    conversation_purposes::apply(tx, worker, PurposeEvent::WorkerStarted { is_for_colleague })
}

fn has_colleagues_text(view: &StoreReader<'_>, session: SessionId) -> Result<bool, StoreError> {
    Ok(conversation_purposes::get(view, session)?.has_colleagues_text
        || !guarded_senders::list(view, session)?.is_empty())
}
