//! Takes back the access that the person gave while a guard checked their agents' tool calls.
//! Spec: §11 "Held messages"
//!
//! Before 0.8.0, `--ask open` and a plain approval gave a request to an agent that could only read tracked files. Now
//! that agent has all its tools, so the person has to choose again.

use messaging_core::consent::{AskLevel, ConsentClass, Levels};
use messaging_ipc::shapes::{Approved, HoldCause};
use messaging_store::StoreError;

use crate::access::permissions::levels_at;
use crate::agents::withholding;
use crate::engine::DaemonEngine;
use crate::people::consent::grants::{sign_replacement_grant, store_and_announce};
use crate::people::notices::{self, NewAlert};
use crate::store::grants::{self, LapsedGrantRow, LapsedLevels};
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::request_approvals::{self, EndedApprovals};
use crate::store::{kv, sessions, shares, waiting_mail};
use crate::turn::ctx::{TurnContext, split_refusal};

/// Runs once after the upgrade, as soon as this device can sign.
pub(crate) fn take_back_guarded_access(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.active_member().is_err() || kv::take(cx.tx, kv::GUARD_REMOVED)?.is_none() {
        return Ok(());
    }

    let mut requests = shares::take_fresh_questions(cx.tx)?;
    for session in sessions::open(cx.tx)?.iter().filter(|session| session.kind().has_conversation())
    {
        let items = waiting_mail::unfinished(cx.tx, session.id, cx.wall())?;
        requests.extend(items.into_iter().filter(relied_on_guard));
    }
    for request in &requests {
        request_approvals::end(cx.tx, EndedApprovals::Request(&request.id))?;
        inbox::apply(cx.tx, &request.id, ItemEvent::ApprovalRevoked)?;
        withholding::withhold(engine, cx, request, HoldCause::LostRight)?;
    }
    // One that was allowed for a cleared conversation would return to it when that is resumed.
    for request in waiting_mail::withheld(cx.tx, None)? {
        if request.state.withheld == Some(HoldCause::OtherConversation) && relied_on_guard(&request)
        {
            request_approvals::end(cx.tx, EndedApprovals::Request(&request.id))?;
            inbox::apply(cx.tx, &request.id, ItemEvent::ApprovalRevoked)?;
            inbox::apply(
                cx.tx,
                &request.id,
                ItemEvent::Withheld(HoldCause::LostRight, request.exp),
            )?;
        }
    }
    send_open_grants_to_review(engine, cx)
}

fn relied_on_guard(item: &InboxRow) -> bool {
    item.consent == Some(ConsentClass::Guarded)
        && item.state.approved != Some(Approved::Act)
        && !item.state.is_awaited
        && item.task_ended.is_none()
}

fn send_open_grants_to_review(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let mut has_lapsed_any = false;
    for grant in grants::all(cx.tx)? {
        let levels = levels_at(&grant, cx.wall());
        if levels.ask != Some(AskLevel::Open) || levels.trusted_until.is_some() {
            continue;
        }

        // The sender may still ask, as they could before, even where the default refuses that.
        let kept = Levels { ask: Some(AskLevel::Request), ..levels };
        match split_refusal(sign_replacement_grant(engine, cx, &grant.subject, kept))? {
            Ok(replacement) => store_and_announce(engine, cx, &replacement)?,
            Err(_) => grants::delete(cx.tx, &grant.subject)?,
        }
        let levels = Levels { ask: Some(AskLevel::Open), ..Levels::default() };
        let said = LapsedLevels { ts: grant.ts, id: grant.id, levels };
        grants::add_to_review(
            cx.tx,
            &LapsedGrantRow { subject: grant.subject.clone(), said, at: cx.wall() },
        )?;
        has_lapsed_any = true;
    }
    if !has_lapsed_any {
        return Ok(());
    }

    let text = "Since this upgrade, an agent has all its tools for a request that reaches it. So the requests of people \
                with `--ask open` wait for you again. See `messaging grant review`.";
    notices::alert(engine, cx, NewAlert::new("open_grants".to_owned(), text.to_owned(), cx.wall()))
}
