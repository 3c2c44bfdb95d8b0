//! `msg.check`: runs the checks of `msg.send` for several recipients, so that a client can send to
//! all or to none.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::code::Code;
use messaging_core::ids::Address;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::msg::Check;
use messaging_ipc::shapes::Done;

use super::reply_target::RepliedToMessage;
use super::{MessageTaskRelation, prepare_own, resolve_recipient, to_person};
use crate::access::outgoing::{MailPurpose, OutgoingContent};
use crate::clients::causal_budget::{self, CausalLinks};
use crate::engine::DaemonEngine;
use crate::handlers::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::membership::key_directory;
use crate::store::{inbox, sessions};
use crate::transport::outbox;
use crate::turn::ctx::{CallError, TurnContext};

pub(in crate::handlers) fn check(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Check,
) -> HandlerResult<Done> {
    let session = call.session()?;
    RepliedToMessage::find(cx, session, params.reply_to.as_ref())?;
    let links = CausalLinks { reply_to: params.reply_to.as_ref(), ..CausalLinks::default() };

    let mut local_recipient_count = 0;
    for address in &params.to {
        let address = Address::parse(address.as_str())?;
        key_directory::check_records_fresh(engine, cx, [&address.person])?;
        prepare_own(engine, cx, &address, false)?;
        let mailbox = to_person::mailboxes(engine, cx, &address)?.into_iter().next();
        let (to, _) = resolve_recipient(
            engine,
            cx,
            (&address, mailbox),
            &MessageTaskRelation::Nothing,
            false,
            None,
        )?;
        OutgoingContent::Mail {
            from: session,
            purpose: MailPurpose::Message,
            reply_to: params.reply_to,
        }
        .check(&engine.rules(cx), &to)?;

        let chain_position =
            causal_budget::chain_position(&engine.config, cx, session, &to, &links)?;
        chain_position.check_room(
            cx,
            engine.config.causal_limit,
            session,
            params.to.len() as u64,
        )?;
        if !engine.is_this_device(&to.device) {
            outbox::check_open(&engine.link, cx.tx)?;
            continue;
        }

        local_recipient_count += 1;
        let recipient = sessions::by_name(cx.tx, &address.session)?;
        let recipient = recipient.ok_or(Refusal::code(Code::UnknownSession))?;
        let unread = inbox::unread_usage_from(cx.tx, recipient.id, &to.device, &session.name)?;
        if !recipient.is_guest && engine.config.quota.is_exceeded(unread, params.bytes) {
            return Err(CallError::with_reason(Code::RateLimited, Reason::InboxFull));
        }
        let rate_limit_wait_ms =
            engine.budgets.wait_pair((&session.name, &recipient.name), cx.mono());
        if rate_limit_wait_ms > 0 {
            let refusal = Refusal::Call {
                code: Code::LoopGuard,
                message: Code::LoopGuard.meaning().into(),
                field: None,
                retry_after_ms: Some(rate_limit_wait_ms),
                kind: None,
            };
            return Err(refusal.into());
        }
    }

    match engine.budgets.wait_local(&session.name, local_recipient_count, cx.mono()) {
        0 => Ok(HandlerResponse::Now(Done::OK)),
        wait => Err(Refusal::rate_limited(wait).into()),
    }
}
