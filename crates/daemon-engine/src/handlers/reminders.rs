//! `news.endTurn`: reminds an agent of unanswered items, and notifies the sender once the reminders
//! are used up.
//! Spec: §11 "After-tool delivery"

use messaging_core::consent::ConsentClass;
use messaging_core::output;
use messaging_core::task::TaskState;
use messaging_ipc::params::news::EndTurn;
use messaging_ipc::results::news::TurnEnded;
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::msg::automatic;
use super::{Answer, Call, Handled};
use crate::agents::tasks::executor::{self, DAEMON, Report};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::store::inbox::Audience;
use crate::store::tasks::TaskRow;
use crate::store::{reminders, workers};
use crate::turn::ctx::Ctx;
use crate::turn::ctx::split_refusal;

/// Lists the items that are due a reminder. If an item's reminders are used up, tells its sender
/// that the agent did not answer.
pub(super) fn end_turn(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    call: &Call,
    params: EndTurn,
) -> Handled<TurnEnded> {
    let session = call.session()?;
    let audience = Audience::of(params.peer.as_ref(), params.peer_turns);
    let mut ended = TurnEnded::default();
    for row in reminders::owed(cx.tx, session.id, audience, cx.wall())? {
        if reminders::waits(cx.tx, session.id, row.arrived_at)? {
            continue;
        }
        let item = views::item(&row);
        let (count, before) = reminders::given(cx.tx, &row.id)?;
        let is_required =
            item.require_reply == Some(true) && item.consent != Some(ConsentClass::Guarded);
        let is_due = count < if is_required { REQUIRED_REMINDERS } else { 1 };
        // Check the consent class rather than the sender's person, because a guest's mail also
        // counts as coming from this device's person.
        let text = params.text.as_deref().filter(|_| item.consent == Some(ConsentClass::Own));
        let said = joined(&before, &output::clean(text.unwrap_or_default()));
        ended.remind.extend(is_due.then_some(item));
        if params.dry_run {
            continue;
        }
        if is_due {
            reminders::add(cx.tx, &row.id, &said)?;
            continue;
        }
        reminders::set_reported(cx.tx, &row.id)?;
        let task = match &row.task_id {
            Some(id) if workers::by_task(cx.tx, id)?.is_none() => executor::of(cx, id)?,
            _ => None,
        };
        match task {
            Some(task) => stall(engine, cx, task, parts(UNREPORTED, &said))?,
            // Ignore a refusal, such as for a sender who has left: there is nobody to notify.
            None => {
                let reply = parts(UNANSWERED, &said);
                split_refusal(automatic::reply(engine, cx, (session, &params.key), &row, reply))?
                    .ok();
            }
        }
    }
    Ok(Answer::Now(ended))
}

/// Moves a task to `input_required`. Never completes it, because nothing confirms that the work was
/// done.
fn stall(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    mut task: TaskRow,
    parts: Value,
) -> Result<(), StoreError> {
    // A task that is already `input_required` can re-enter that state only through `working`.
    let resumed =
        (!task.state.may_become(TaskState::InputRequired)).then_some((TaskState::Working, None));
    for state in resumed.into_iter().chain([(TaskState::InputRequired, Some(parts))]) {
        let report = Report { state: Some(state), ..Report::default() };
        let reported = split_refusal(executor::report(engine, cx, task.clone(), report, DAEMON))?;
        task = reported.unwrap_or(task);
    }
    Ok(())
}

/// Returns the fixed notice, and the model's text if there is any.
fn parts(notice: &str, said: &str) -> Value {
    match said {
        "" => json!([{"text": notice}]),
        _ => json!([{"text": format!("{notice} It said:")}, {"text": said}]),
    }
}

/// Joins the model's texts from before and after a reminder. A harness may repeat the first text in
/// the second, so repetition is removed.
fn joined(before: &str, after: &str) -> String {
    let after = after.trim();
    let after = after.strip_prefix(before).unwrap_or(after).trim();
    let after = if before.ends_with(after) { "" } else { after };
    format!("{before}\n\n{after}").trim().to_owned()
}

/// The number of reminders when the agent's own person or a trusted sender requires a reply.
const REQUIRED_REMINDERS: u64 = 3;
const UNANSWERED: &str = "[automatic] The agent ended its turn without sending a reply.";
const UNREPORTED: &str = "[automatic] The agent ended its turn without reporting a result.";
