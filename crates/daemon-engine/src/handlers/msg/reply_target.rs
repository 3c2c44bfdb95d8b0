//! The message that a reply answers, and the device that the reply must reach.
//! Spec: §3 "Resolution"

use messaging_core::code::Code;
use messaging_core::ids::{Address, Ulid};
use messaging_store::{StoreError, StoreReader};

use crate::agents::addresses;
use crate::engine::DaemonEngine;
use crate::handlers::invalid_field_error;
use crate::realm::EnvelopeRecipient;
use crate::store::inbox::InboxRow;
use crate::store::mail_copies;
use crate::store::sessions::SessionRow;
use crate::store::{guarded_mail, inbox};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// An item of a session's inbox, or an envelope that the session sent.
pub(super) struct RepliedToMessage {
    pub(super) context: String,
    /// The message's peer agent.
    peer: EnvelopeRecipient,
}

impl RepliedToMessage {
    /// Errors: `not_found` if `reply_to` matches no message of this session.
    pub(super) fn find(
        cx: &TurnContext<'_, '_>,
        session: &SessionRow,
        reply_to: Option<&Ulid>,
    ) -> CallResult<Option<Self>> {
        let Some(id) = reply_to else { return Ok(None) };
        if let Some(item) = inbox::by_id(cx.tx, id)?.filter(|item| item.session == session.id) {
            let person = item.from_person;
            let device = item.from_device;
            let label = item.from_label;
            let peer = EnvelopeRecipient { person, device, label, agent: item.from_agent };

            return Ok(Some(Self { context: item.context_id, peer }));
        }
        super::super::inbox::check_not_taken_away(cx.tx, session, id)?;
        let Some(row) =
            mail_copies::message(cx.tx, id)?.filter(|row| row.session == Some(session.id))
        else {
            return Err(CallError::refused(
                Code::NotFound,
                "replyTo matches no message in this session",
            ));
        };
        let person = row.to_person;
        let device = row.to_device;
        let label = row.to_label;
        let peer = EnvelopeRecipient { person, device, label, agent: row.to_agent };
        Ok(Some(Self { context: row.context_id, peer }))
    }

    /// Pins a reply to the original peer's device, so that it never reaches an agent of the same
    /// name elsewhere. Returns `None` if the reply is addressed to a different agent.
    ///
    /// Errors: `no_recipients` when the device was removed; `invalid_request` when the address names another device.
    pub(super) fn pinned_recipient(
        &self,
        engine: &DaemonEngine,
        address: &Address,
    ) -> CallResult<Option<EnvelopeRecipient>> {
        let peer = &self.peer;
        if address.person != peer.person || Some(&address.session) != peer.agent.as_ref() {
            return Ok(None);
        }
        let machine = engine.realm.successor(&peer.device).unwrap_or(peer.device);
        let Some(device) = engine.realm.device(&machine) else {
            let error_message = "the device that sent the original message was removed; send a new message instead of a reply";
            return Err(CallError::refused(Code::NoRecipients, error_message));
        };
        if address
            .label
            .as_ref()
            .is_some_and(|label| ![&device.label, &peer.label].contains(&label))
        {
            return Err(invalid_field_error(
                "to",
                "a reply must go to the device that sent the original message",
            ));
        }
        Ok(Some(EnvelopeRecipient::of(device, peer.agent.clone())))
    }
}

/// Returns the request from `address` that a message without `replyTo` answers, if it is a guarded sender's or was allowed with `--act`.
///
/// Errors: `invalid_request` if it could answer several questions.
pub(super) fn request_being_answered(
    cx: &TurnContext<'_, '_>,
    session: &SessionRow,
    address: &Address,
) -> CallResult<Option<Ulid>> {
    let is_from_device =
        |item: &InboxRow| address.label.as_ref().is_none_or(|label| *label == item.from_label);
    let mut requests = guarded_mail::unanswered_from(cx.tx, session.id, address, cx.wall())?;
    requests.retain(is_from_device);
    if requests.iter().filter(|item| item.require_reply.is_some()).count() > 1 {
        return Err(invalid_field_error(
            "replyTo",
            "several questions from this address are open; give the id of the one that you answer",
        ));
    }

    Ok(requests.first().map(|item| item.id))
}

/// Whether a terminal's message to `to` replies to the answer of another person's agent. Its recipient then treats it as a question.
pub(super) fn replies_to_answer(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
    to: &EnvelopeRecipient,
    reply_to: Option<Ulid>,
) -> Result<bool, StoreError> {
    let Some(answer) = reply_to.map(|id| inbox::by_id(view, &id)).transpose()?.flatten() else {
        return Ok(false);
    };
    Ok(answer.reply_to.is_some()
        && answer.require_reply.is_none()
        && answer.from_agent == to.agent
        && answer.from_device == to.device
        && engine.own_device().is_some_and(|own| own.person != to.person)
        && !addresses::find_recipient_session(engine, view, to)?
            .is_some_and(|known| known.is_terminal()))
}
