//! Takes unread mail away from an agent when its sender loses a permission, and returns it once it is allowed.
//! Spec: §6.9 "Enforcement"
//!
//! Mail can wait in an inbox for days, so it is checked again when a permission changes or expires, and when another
//! conversation takes the agent's address. `access::reading` decides, and this module applies the result. An item stays
//! readable (perhaps guarded, or without its approval), is *withheld* until the person decides, or is *refused* for
//! good. A lost permission does not affect an item that the agent has already read.
//!
//! For example, Ada asks a question and Bob approves it, but he types `/clear` before the agent answers. His approval
//! was for the old conversation, so the question is withheld, and Ada is not told. The agent gets it back if Bob allows
//! it again or resumes the old conversation. If he blocks Ada instead, it is refused. If he does nothing, it expires
//! after a week.
//!
//! A withheld or refused item moves to an ended session with the agent's address. No client can attach to an ended
//! session, so no IPC method can give the item to the agent. The person can
//! still read it with `messaging log`.

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_core::receipt::Receipt;
use messaging_core::stage::Stage;
use messaging_ipc::shapes::{A2aObject, HoldCause, TaskRole, TypedIn};
use messaging_store::StoreError;
use serde_json::Value;

use crate::access::Permit;
use crate::access::reading::{ItemRights, was_taken_up};
use crate::agents::tasks::{endings, executor};
use crate::agents::{open_requests, wake};
use crate::clients::sessions::shares::add_ended_beside;
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::store::conversations::ConversationId;
use crate::store::inbox::{InboxRow, ItemEvent, ItemKind};
use crate::store::sessions::SessionRow;
use crate::store::tasks::TaskRow;
use crate::store::{
    conversations, inbox, news, reminders, request_approvals, sessions, tasks, waiting_mail,
};
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// Checks all waiting mail again, if a rule has changed or if trust has expired.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.consent.recheck_at.take_if(|at| *at <= cx.wall()).is_some() {
        recheck_all(engine, cx)?;
        engine.consent.recheck_at = waiting_mail::next_lapse(cx.tx, cx.wall())?;
    }
    Ok(())
}

/// Applies the current rules to unread and withheld mail. Alerts the person about newly refused mail, unless they have
/// blocked its sender.
pub(crate) fn recheck_all(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    engine.shares.is_due = true;
    let mut refused = BTreeMap::new();
    for item in waiting_mail::unread(cx.tx, engine.home.machine.as_ref())? {
        let session = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
        let rights = engine.rules(cx).rights_of(&item, &session)?;
        if rights != ItemRights::UNCHANGED && !was_taken_up(cx.tx, &item, &session)? {
            apply_rights(engine, cx, &item, rights)?;
            *refused.entry(item.from_person).or_insert(0) +=
                u64::from(rights == ItemRights::Refused);
        }
    }
    recheck_withheld(engine, cx, None)?;

    // A mistyped list must not end somebody's work unnoticed.
    for (person, count) in refused {
        if count > 0 && !engine.rules(cx).is_blocked(&person)? {
            let name = notices::verified_name(&engine.realm, &person);
            let text = format!(
                "A list of agents has refused {count} of the waiting messages and tasks from {name}. \
                 `messaging log` shows them. If that was a mistake, correct the list and ask for them again."
            );
            let source = format!("excluded_{}", cx.ulid());
            notices::alert(engine, cx, NewAlert::new(source, text, cx.wall()))?;
        }
    }
    Ok(())
}

/// Checks a session's unfinished mail when it gets another conversation. This includes open requests that the previous
/// conversation had read, because the new one has not read them.
pub(crate) fn on_conversation_changed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<(), StoreError> {
    conversations::take_waiting_approvals(cx.tx, session)?;
    let unanswered = reminders::record_interruption(cx.tx, session.id, cx.now.wall)?;
    for item in waiting_mail::unfinished(cx.tx, session.id, cx.wall())? {
        let rights = engine.rules(cx).rights_of(&item, session)?;
        if rights != ItemRights::UNCHANGED
            && !(item.stage != Stage::Read && inbox::was_answered(cx.tx, &item)?)
        {
            apply_rights(engine, cx, &item, rights)?;
        }
    }
    open_requests::show_again(engine, cx, session, &unanswered)?;
    recheck_withheld(engine, cx, Some(&session.name))
}

/// Returns withheld mail to the conversation for which it was approved, when that conversation is resumed or first
/// reports its id.
pub(crate) fn on_conversation_continued(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<(), StoreError> {
    conversations::take_waiting_approvals(cx.tx, session)?;
    // Mail that the model may have missed is unread again, so its rights need another check.
    engine.consent.recheck_mail();
    recheck_withheld(engine, cx, Some(&session.name))
}

/// Records that a session has gone on to a conversation whose id is not known yet.
pub(crate) fn on_conversation_left(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
) -> Result<(), StoreError> {
    let next = ConversationId::placeholder(cx.ulid());
    conversations::set(cx.tx, session.id, &next)?;
    on_conversation_changed(engine, cx, session)
}

/// Checks the withheld items of one agent or of all. Drops those that have expired or whose task has ended, and refuses
/// those that the rules now refuse. With `agent`, it also releases those whose approved conversation is back.
fn recheck_withheld(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    agent: Option<&SessionName>,
) -> Result<(), StoreError> {
    for item in waiting_mail::withheld(cx.tx, agent)? {
        if !item.awaits_person(cx.wall()) {
            if engine.clock.may_expire() {
                exclude(engine, cx, &item)?;
            }
            continue;
        }

        let Some(session) = sessions::by_name(cx.tx, &item.session_name)? else { continue };
        match engine.rules(cx).rights_of(&item, &session)? {
            ItemRights::Refused => refuse(engine, cx, &item)?,
            ItemRights::Withheld(cause @ HoldCause::RemovedDevice)
                if item.state.withheld != Some(cause) =>
            {
                inbox::apply(cx.tx, &item.id, ItemEvent::Withheld(cause, item.exp))?
            }
            ItemRights::UNCHANGED
                if item.state.withheld == Some(HoldCause::OtherConversation)
                    && agent.is_some()
                    && request_approvals::get(cx.tx, &item.id)?
                        .map_or(Ok(item.state.is_awaited), |approval| {
                            approval.is_for(cx.tx, &session)
                        })? =>
            {
                release(engine, cx, &item, &session)?
            }
            _ => {}
        }
    }
    Ok(())
}

fn apply_rights(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    rights: ItemRights,
) -> Result<(), StoreError> {
    match rights {
        ItemRights::Readable { loses_trust, loses_approval } => {
            if loses_trust {
                inbox::apply(cx.tx, &item.id, ItemEvent::TrustLost)?;
            }
            if loses_approval {
                inbox::apply(cx.tx, &item.id, ItemEvent::ApprovalRevoked)?;
            }
            cx.mark_session_changed(item.session);
            Ok(())
        }
        ItemRights::Withheld(cause) => withhold(engine, cx, item, cause),
        ItemRights::Refused => refuse(engine, cx, item),
    }
}

/// Takes an item from its agent, and keeps it for a week for the person to decide. The person is notified if the cause
/// is a lost permission. The sender is not told.
pub(crate) fn withhold(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    cause: HoldCause,
) -> Result<(), StoreError> {
    if withhold_quietly(engine, cx, item, cause)?
        && cause == HoldCause::LostRight
        && item.task_ended.is_none()
    {
        notices::record_request_notice(
            engine,
            cx,
            &item.id,
            &item.from_person,
            item.from_agent.as_ref(),
        )?;
    }
    Ok(())
}

/// Like [`withhold`], but without a notification. Returns false if the agent no longer had the item.
pub(crate) fn withhold_quietly(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    cause: HoldCause,
) -> Result<bool, StoreError> {
    let was_taken = take_from_agent(engine, cx, item)?;
    if was_taken {
        inbox::apply(cx.tx, &item.id, ItemEvent::Withheld(cause, cx.now.wall.plus(TTL_MS)))?;
    }
    Ok(was_taken)
}

/// Withholds the unread mail that the person typed on an approver device or in a browser that they have since removed.
pub(crate) fn withhold_typed(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    place: TypedIn,
    device: Option<&MachineId>,
) -> Result<(), StoreError> {
    for item in waiting_mail::unread(cx.tx, None)? {
        if item.stage == Stage::Delivered
            && Some(&item.from_device) == device
            // A browser's tasks are canceled separately, by their ids.
            && !(place == TypedIn::Browser && item.kind == ItemKind::Task)
            && let Some(Value::Object(message)) = inbox::message(cx.tx, &Permit::for_person(&item))?
            && A2aObject::new(message).typed_in() == Some(place)
            && item.task_id.map_or(Ok(true), |task| {
                crate::store::workers::by_task(cx.tx, &task)
                    .map(|worker| worker.is_none() || item.kind == ItemKind::Message)
            })?
        {
            withhold(engine, cx, &item, HoldCause::LostRight)?;
        }
    }
    Ok(())
}

/// Gives a withheld item, with its task, to the session that has its address now.
pub(crate) fn release(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    session: &SessionRow,
) -> Result<(), StoreError> {
    inbox::apply(cx.tx, &item.id, ItemEvent::Released)?;
    inbox::apply(cx.tx, &item.id, ItemEvent::Moved(session.id))?;
    if let Some(task) = requested_task(cx, item)? {
        tasks::move_to_session(cx.tx, &task, session.id)?;
    } else if let Some(task) =
        item.task_id.map(|id| executor::load_task(cx, &id)).transpose()?.flatten()
    {
        // A follow-up returns to its task's record.
        tasks::remove_follow_up(cx.tx, &task, &item.message_id)?;
        let mut follow_ups = tasks::contents(cx.tx, &task)?.follow_ups;
        follow_ups.extend(inbox::message(cx.tx, &Permit::for_person(item))?);
        tasks::set_follow_ups(cx.tx, &task, &follow_ups)?;
    }
    sessions::delete_if_unused(cx.tx, item.session)?;

    notices::ack_request_notice(cx, &item.id)?;
    // The task's follow-ups may have lost trust meanwhile.
    engine.consent.recheck_mail();
    announce(engine, cx, &item.id)
}

/// Notifies a session's clients of a delayed item, and may wake the agent, as if the item had just arrived.
pub(crate) fn announce(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
) -> Result<(), StoreError> {
    let Some(item) = inbox::by_id(cx.tx, id)? else { return Ok(()) };
    let session = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
    cx.mark_session_changed(session.id);
    if item.stage != Stage::Delivered || session.is_share() {
        return Ok(());
    }

    subscriptions::emit_inbox_event(engine, cx, &item)?;
    if let Some(task) = requested_task(cx, &item)? {
        subscriptions::emit_task_event(engine, cx, &task, None, None)?;
    }
    wake::on_item_arrived(engine, cx, &item, &session)
}

/// Takes an item from its agent for good, and tells its sender.
fn refuse(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<(), StoreError> {
    exclude(engine, cx, item)?;
    match requested_task(cx, item)? {
        Some(task) => executor::cancel(engine, cx, task, Some(endings::BY_PERSON)),
        None => receipts::send(
            engine,
            cx,
            &item.from_device,
            &Receipt::rejected(item.id, Code::Refused),
        ),
    }
}

/// Takes an item from its agent for good, without telling its sender.
pub(crate) fn exclude(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<(), StoreError> {
    take_from_agent(engine, cx, item)?;
    notices::ack_request_notice(cx, &item.id)?;
    inbox::apply(cx.tx, &item.id, ItemEvent::Excluded(cx.now.wall))
}

/// Moves an item to an ended session, where its agent cannot read it. Returns false if the agent no longer had the
/// item, for example because it has already moved with its task.
fn take_from_agent(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<bool, StoreError> {
    if let Some(window) = sessions::by_name(cx.tx, &item.session_name)? {
        cx.mark_session_changed(window.id);
    }
    subscriptions::emit_agent_event(&engine.ipc, cx, &item.session_name);
    if inbox::by_id(cx.tx, &item.id)?
        .is_none_or(|stored| stored.session != item.session || stored.state.withheld.is_some())
    {
        return Ok(false);
    }

    let agent = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
    let holder = add_ended_beside(cx, &agent)?.id;
    inbox::apply(cx.tx, &item.id, ItemEvent::Moved(holder))?;
    match item.task_id.map(|id| executor::load_task(cx, &id)).transpose()?.flatten() {
        Some(task) if task.request_id == item.id => tasks::move_to_session(cx.tx, &task, holder)?,
        Some(task) => tasks::remove_follow_up(cx.tx, &task, &item.message_id)?,
        None => {}
    }
    Ok(true)
}

/// Hides a removed device's task results from the agents that have not seen them yet, and alerts the person.
pub(crate) fn take_unseen_results(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    removed: &MachineId,
) -> Result<(), StoreError> {
    for session in sessions::open(cx.tx)?.iter().filter(|session| session.kind().has_conversation())
    {
        for entry in news::pending_entries(cx.tx, session.id)? {
            let Some(task) = tasks::get(cx.tx, &entry.id, TaskRole::Requester)? else { continue };
            if task.peer_device != *removed
                || task.ended_here
                || !crate::store::exchanges::is_outcome_unread(cx.tx, &task.request_id)?
            {
                continue;
            }

            let holder = add_ended_beside(cx, session)?.id;
            tasks::move_to_session(cx.tx, &task, holder)?;
            let text = format!(
                "{} does not get the result of a task, because the device that sent it was removed. \
                 To read it, run `messaging task show {}`.",
                session.name, task.id
            );
            notices::alert(
                engine,
                cx,
                NewAlert::new(format!("result_{}", task.id), text, cx.wall()),
            )?;
        }
    }
    Ok(())
}

fn requested_task(
    cx: &TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<Option<TaskRow>, StoreError> {
    match item.task_id {
        Some(id) if item.kind == ItemKind::Task => executor::load_task(cx, &id),
        _ => Ok(None),
    }
}
