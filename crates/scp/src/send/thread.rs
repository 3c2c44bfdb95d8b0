//! Finds a message's thread, and the message that it answers.

use messaging_core::time::Ms;
use messaging_ipc::scalars::Printable;

use super::draft::ScpMessageDraft;
use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpResult};
use crate::inbox;
use crate::protocol::{derived_id, new_id};
use crate::store::{ScpDelivery, ScpParticipant, ScpThreadPosition};

/// Returns the message that `reply_to` names: a received one, or any other in the sender's threads.
pub(super) fn replied_to_message(
    broker: &ScpBroker,
    me: &ScpParticipant,
    reference: &str,
    received: Option<&ScpDelivery>,
) -> ScpResult<ScpThreadPosition> {
    if let Some(ScpDelivery { head, .. }) = received {
        return Ok(ScpThreadPosition {
            id: head.id.clone(),
            thread: head.thread.clone(),
            hop: head.hop,
        });
    }
    inbox::resolve_in_threads(broker, me, reference)?.ok_or_else(ScpError::no_message)
}

/// Returns the thread for a message that is not a reply.
pub(super) fn thread_for_new_message(
    broker: &ScpBroker,
    me: &ScpParticipant,
    draft: &ScpMessageDraft,
) -> ScpResult<String> {
    let Some(name) = &draft.thread else {
        // Derive the thread from `client_id`, because a repeated call must use the same thread,
        // even after a crash.
        return Ok(draft.client_id.as_ref().map_or_else(
            || new_id("thr"),
            |id| derived_id("thr", Ms(0), &format!("{} {id}", me.id)),
        ));
    };
    if broker.db.thread_length(name)? > 0 {
        return Ok(name.clone());
    }
    match inbox::resolve_in_threads(broker, me, name)? {
        Some(posted) => Ok(posted.thread),
        None if name.starts_with("msg_") => Err(ScpError::no_message()),
        None => Printable::<1, 64>::parse(name)
            .map(|_| name.clone())
            .map_err(|_| ScpError::invalid("thread has 1 to 64 printable ASCII characters")),
    }
}
