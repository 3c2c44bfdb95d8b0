//! Sends a reply on behalf of a session: an automatic one for an agent that did not reply, or the answer of a share or of the person.
//! Spec: §11 "After-tool delivery"

use messaging_core::code::Code;
use messaging_core::ids::{Address, SessionAddress};
use messaging_core::json;
use messaging_ipc::methods::msg::Send;
use messaging_ipc::scalars::{SessionKey, Target};
use messaging_ipc::shapes::REPLY_EXTENSION;
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::draft::MailDraft;
use super::{MessageTaskRelation, causal_links};
use crate::access::outgoing::MailPurpose;
use crate::clients::{causal_budget, subscriptions};
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::inbox::InboxRow;
use crate::store::reminders::AnswerDelayReason;
use crate::store::sessions::SessionRow;
use crate::store::{news, reminders};
use crate::transport::outbound;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Replies to an item as the session. The reply counts towards loop protection like any other.
///
/// Errors: as `msg.send`.
pub(in crate::handlers) fn reply(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    item: &InboxRow,
    parts: Value,
    wakes: bool,
) -> CallResult<()> {
    send_reply(engine, cx, session, item, parts, ReplyKind::Automatic { wakes, delay: None })
}

/// Sends a model's answer to an item as the session.
///
/// Errors: as `msg.send`.
pub(in crate::handlers) fn answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    item: &InboxRow,
    parts: Value,
) -> CallResult<()> {
    send_reply(engine, cx, session, item, parts, ReplyKind::Answer)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::handlers) enum ReplyKind {
    Automatic { wakes: bool, delay: Option<AnswerDelayReason> },
    Denial,
    Answer,
    Person,
}

pub(in crate::handlers) fn send_reply(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    item: &InboxRow,
    parts: Value,
    kind: ReplyKind,
) -> CallResult<()> {
    let Some(agent) = item.from_agent.clone() else { return Ok(()) };
    let recipient = EnvelopeRecipient {
        person: item.from_person.clone(),
        device: engine.realm.successor(&item.from_device).unwrap_or(item.from_device),
        label: item.from_label.clone(),
        agent: Some(agent.clone()),
    };
    let full_address = SessionAddress::new(&recipient.person, &agent, &recipient.label);
    let address = Address {
        person: recipient.person.clone(),
        session: agent,
        label: Some(recipient.label.clone()),
    };
    let invalid_reply_error =
        |_| CallError::refused(Code::Internal, "the automatic reply is invalid");
    // A draft does not read the key.
    let key = SessionKey::parse(&session.key_hash).map_err(|_| StoreError::Corrupt)?;
    let (wakes, metadata) = match kind {
        ReplyKind::Automatic { wakes, delay } => {
            let mut notice = json!({"automatic": true});
            if let Some(delay) = delay {
                notice["delay"] = delay.as_str().into();
            }
            (wakes, Some(json!({REPLY_EXTENSION: notice})))
        }
        ReplyKind::Denial => {
            (true, Some(json!({REPLY_EXTENSION: {"automatic": true, "denied": true}})))
        }
        ReplyKind::Answer => (true, None),
        ReplyKind::Person => (true, Some(json!({REPLY_EXTENSION: {"byPerson": true}}))),
    };
    let params = Send {
        reply_to: Some(item.id),
        wake: Some(wakes),
        metadata: metadata
            .map(|value| json::decode(&value))
            .transpose()
            .map_err(invalid_reply_error)?,
        ..Send::new(key, Target::Agent(address), json::decode(&parts).map_err(invalid_reply_error)?)
    };
    let position = causal_budget::chain_position(
        &engine.config,
        cx,
        session,
        &recipient,
        &causal_links(&params, &MessageTaskRelation::Nothing),
    )?;
    let context_id = Some(item.context_id.clone());
    let mut draft = MailDraft::new(
        cx,
        session,
        &recipient,
        &params,
        &MessageTaskRelation::Nothing,
        (context_id, None),
        position,
    );
    let is_answer = matches!(kind, ReplyKind::Answer | ReplyKind::Person);
    if !is_answer {
        draft.purpose = MailPurpose::Automatic;
    }
    let prepared_mail = outbound::prepare(engine, cx, &draft.to_outgoing_mail(&draft.payload()))?;
    let sent_row = outbound::send(engine, cx, prepared_mail)?;
    // The agent did not write this reply, so it is not notified of a rejection.
    news::forget_sent(cx.tx, &sent_row)?;
    if session.is_cli() || kind == ReplyKind::Person {
        super::to_person::record_persons_mail(engine, cx, &sent_row)?;
    }
    if is_answer {
        super::ask_judge(engine, cx, &draft, &sent_row, &full_address)?;
    } else {
        reminders::set_automatic(cx.tx, &sent_row.id)?;
    }
    subscriptions::emit_agent_event(&engine.ipc, cx, &session.name);
    Ok(())
}
