//! Makes a snapshot's unfinished mail wait for the person, because it may have been withdrawn or finished since.
//! Spec: §8.2 "Backups"

use messaging_core::envelope::SealedType;
use messaging_core::limits::TTL_MS;
use messaging_core::task::TaskState;
use messaging_ipc::shapes::{HoldCause, TaskRole};
use messaging_store::StoreError;

use crate::agents::withholding;
use crate::engine::DaemonEngine;
use crate::people::consent::outgoing::{self, OutgoingHold};
use crate::people::notices::{self, NewAlert};
use crate::store::inbox::ItemEvent;
use crate::store::news::NewsRowKind;
use crate::store::request_approvals::EndedApprovals;
use crate::store::unconfirmed::{self, UnconfirmedKind};
use crate::store::{
    held, held_sends, inbox, news, notices as notice_rows, outbox, request_approvals, sent,
    sessions, tasks, waiting_mail,
};
use crate::turn::ctx::TurnContext;

const ALERT: &str = "restored_mail";

pub(super) fn hold_all(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    request_approvals::end(cx.tx, EndedApprovals::All)?;
    if held_sends::renew_all(cx.tx, cx.now.wall)? > 0 {
        let text = "Some of your agents' messages wait in `messaging status` since before the backup. \
                    You may already have sent or discarded them.";
        let source = format!("restored_sends_{}", cx.wall().0);
        notices::alert(engine, cx, NewAlert::new(source, text.to_owned(), cx.wall()))?;
    }

    let count = hold_received(engine, cx)? + hold_unsent(engine, cx)? + held::mark_restored(cx.tx)?;
    if count == 0 {
        return Ok(());
    }

    let text = format!(
        "Since the restore, {count} of the backup's messages and tasks wait for you, because they \
         may have been withdrawn or finished. To review and release them, run `messaging allow --restored`."
    );
    notice_rows::delete(cx.tx, &format!("a_{ALERT}"))?;
    notices::alert(engine, cx, NewAlert::new(ALERT.to_owned(), text, cx.wall()))
}

/// Stops sending the chat messages that had not left, because they may have been withdrawn since. They stay in their chats.
pub(super) fn keep_unsent_chats_here(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let mut has_any = false;
    for row in outbox::all(cx.tx)? {
        if unconfirmed::get(cx.tx, &row.id)?.is_some_and(|copy| copy.kind == UnconfirmedKind::Chat)
        {
            has_any = true;
            crate::transport::outbox::give_up(engine, cx, &row)?;
        }
    }
    if !has_any {
        return Ok(());
    }

    let text = "The backup had unsent chat messages, which you may have sent or withdrawn since. They are not sent now. \
                `messaging chat` marks them as unconfirmed, so write again what still matters.";
    let source = format!("restored_chats_{}", cx.wall().0);
    notices::alert(engine, cx, NewAlert::new(source, text.to_owned(), cx.wall()))
}

/// Withdraws the alert once nothing from the snapshot waits.
pub(crate) fn clear_alert_if_done(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    let alert = format!("a_{ALERT}");
    if notice_rows::seq_of(cx.tx, &alert)?.is_none() {
        return Ok(());
    }

    let withheld =
        waiting_mail::withheld(cx.tx, None)?.into_iter().filter_map(|item| item.state.withheld);
    let held = held::open(cx.tx, None, cx.wall())?.into_iter().filter_map(|row| row.shown?.cause);
    if withheld.chain(held).all(|cause| cause != HoldCause::Restored) {
        notice_rows::delete(cx.tx, &alert)?;
    }
    Ok(())
}

fn hold_received(engine: &DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<usize, StoreError> {
    // What was withheld before gets another week too.
    for item in waiting_mail::withheld(cx.tx, None)? {
        if let Some(cause) = item.state.withheld {
            inbox::apply(cx.tx, &item.id, ItemEvent::Withheld(cause, cx.now.wall.plus(TTL_MS)))?;
        }
    }

    let mut items = Vec::new();
    for session in sessions::open(cx.tx)?
        .into_iter()
        .filter(|session| !session.is_cli() && !session.is_share())
    {
        for item in waiting_mail::unfinished(cx.tx, session.id, cx.wall())? {
            let task = item
                .task_id
                .map(|id| tasks::get(cx.tx, &id, TaskRole::Executor))
                .transpose()?
                .flatten();
            // An offer finds out by itself what became of a worker that it had started.
            let has_worker =
                session.is_offer() && task.is_some_and(|task| task.state != TaskState::Submitted);
            if !has_worker
                && item.task_ended.is_none()
                && sent::answers_to(cx.tx, &item.id)?.iter().all(|answer| answer.task_id.is_some())
            {
                items.push(item);
            }
        }
        // A post stays in its channel, but is no longer shown to agents as new.
        for entry in news::pending_entries(cx.tx, session.id)? {
            if entry.kind == NewsRowKind::Line {
                news::delete(cx.tx, entry.seq)?;
            }
        }
    }

    for item in &items {
        withholding::withhold(engine, cx, item, HoldCause::Restored)?;
    }
    Ok(waiting_mail::withheld(cx.tx, None)?
        .iter()
        .filter(|item| item.state.withheld == Some(HoldCause::Restored))
        .count())
}

fn hold_unsent(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<usize, StoreError> {
    let mut count = 0;
    for row in outbox::all(cx.tx)? {
        let is_agent_mail = sent::get(cx.tx, &row.id)?
            .is_some_and(|mail| mail.r#type == SealedType::Message && mail.exp > cx.wall());
        if is_agent_mail && !crate::store::reminders::is_automatic(cx.tx, &row.id)? {
            count += usize::from(outgoing::hold(engine, cx, &row.id, OutgoingHold::Restored)?);
        }
    }
    Ok(count)
}
