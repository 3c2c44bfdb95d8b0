//! Resends the updates and cancels that a task's other side missed, as after a restore.
//! Spec: §6.3
//!
//! Without them, a requester would wait for ever, and an executor would go on with a canceled task.

use messaging_ipc::shapes::TaskRole;
use messaging_store::StoreError;

use super::{executor, requester};
use crate::engine::DaemonEngine;
use crate::store::{sent, tasks};
use crate::transport::receipts::resend_at;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Resends what has waited long enough, or whose recipient has a new key.
pub(crate) fn resend(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for role in [TaskRole::Executor, TaskRole::Requester] {
        for (task, sent_at) in sent::tasks_with_lost_updates(cx.tx, role)? {
            let Some(row) = tasks::get(cx.tx, &task, role)? else { continue };
            let has_new_key =
                engine.realm.last_rekey(&row.peer_device).is_some_and(|rekey| rekey.at > sent_at);
            if !has_new_key && cx.wall() < resend_at(row.updated_at, sent_at) {
                continue;
            }

            let resend_result = match role {
                TaskRole::Executor => executor::resend::resend_task_state(engine, cx, &row),
                TaskRole::Requester => requester::resend_cancel(engine, cx, &row),
            };
            if split_refusal(resend_result)?.is_ok() {
                sent::delete_lost(cx.tx, &task, role)?;
            }
        }
    }
    Ok(())
}
