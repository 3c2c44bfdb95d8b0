//! Takes mail away from agents that have not seen it yet, once a list or a block excludes its sender.
//! Spec: §6.9 "Enforcement"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::receipt::Receipt;
use messaging_store::StoreError;

use crate::access::reading::ReadingItem;
use crate::agents::tasks::{endings, executor};
use crate::clients::subscriptions;
use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::store::inbox::{InboxRow, ItemEvent};
use crate::store::tasks::TaskRow;
use crate::store::{inbox, sessions, tasks};
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;
use crate::{access, clients};

/// Refuses every waiting item that would get no permit now. The person's log keeps its text.
pub(crate) fn refuse_all(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    engine.shares.is_due = true;

    let mut counts = BTreeMap::new();
    for waiting in inbox::waiting_from_others(cx.tx)? {
        if access::decide(&engine.rules(cx), cx, ReadingItem(&waiting))?.is_err() {
            refuse(engine, cx, &waiting)?;
            *counts.entry(waiting.from_person).or_insert(0_u64) += 1;
        }
    }

    // A mistyped list must not end somebody's work unnoticed.
    for (person, count) in counts {
        if !engine.rules(cx).is_blocked(&person)? {
            let name = notices::verified_name(&engine.realm, &person);
            let text = format!(
                "A list of agents has refused {count} of the waiting messages and tasks from {name}. `messaging log` shows them. If that was a mistake, correct the list and ask for them again."
            );
            let source = format!("excluded_{}", cx.ulid());
            notices::alert(engine, cx, NewAlert::new(source, text, cx.wall()))?;
        }
    }
    Ok(())
}

fn refuse(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<(), StoreError> {
    // No client can attach to this session, so no method finds the item for the agent any more.
    let agent = sessions::get(cx.tx, item.session)?.ok_or(StoreError::Corrupt)?;
    let holder = clients::sessions::shares::add_ended_beside(cx, &agent)?.id;
    inbox::apply(cx.tx, &item.id, ItemEvent::Moved(holder))?;

    cx.mark_session_changed(item.session);
    subscriptions::emit_agent_event(&engine.ipc, cx, &item.session_name);

    match item.task_id.map(|id| executor::load_task(cx, &id)).transpose()?.flatten() {
        Some(task) if task.request_id == item.id => {
            tasks::move_to_session(cx.tx, &task, holder)?;
            executor::cancel(
                engine,
                cx,
                TaskRow { session: holder, ..task },
                Some(endings::BY_PERSON),
            )?;
        }
        task => {
            task.iter()
                .try_for_each(|task| tasks::remove_follow_up(cx.tx, task, &item.message_id))?;
            receipts::send(
                engine,
                cx,
                &item.from_device,
                &Receipt::rejected(item.id, Code::Refused),
            )?;
        }
    }

    inbox::apply(cx.tx, &item.id, ItemEvent::Excluded(cx.now.wall))
}
