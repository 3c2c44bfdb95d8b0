//! Applies named events to the inbox. No other module updates that table, which `cargo xtask tidy` checks.
//! Spec: §8.2 "Inbox"

use messaging_core::delegation::PROVENANCE;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Approved, HoldCause, TypedIn};
use messaging_store::{StoreError, StoreTx, params};
use serde_json::{Value, json};

use crate::store::exchanges::UNANSWERED;
use crate::store::item_rules::IS_GUARDED;
use crate::store::item_rules::ItemApproval::{ToAct, ToAnswer, Unapproved};
use crate::store::item_rules::ItemOutcome::{Declined, Excluded, Open, Reported};
use crate::store::item_rules::TurnInterruption::{self, Uninterrupted, Unmentioned};
use crate::store::reminders::AnswerDelayReason;
use crate::store::sessions::SessionId;
use crate::store::stalled::OPEN;
use crate::store::workers::WorkerRow;

/// Something that happens to one item.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ItemEvent<'a> {
    /// It has reached a later stage at this time.
    Advanced(Stage, Ms),
    /// Its delivery to the model was not confirmed, so it goes back to this stage.
    Retracted(Stage),
    /// The agent was told that it exists, so it no longer counts as unseen.
    PointerShown,
    /// The model may have missed the pointer, so the item is unseen again.
    PointerRetracted,
    /// A client was given its text, and it stays unread.
    Fetched,
    /// It becomes unseen again, and its reminders start over.
    Reopened,
    /// Another session at the same address gets it.
    Moved(SessionId),
    /// The person typed it, in this place.
    Typed(TypedIn),
    /// It is an answer that its agent asked for.
    Awaited,
    Approved(Approved),
    ApprovalRevoked,
    /// It becomes guarded, for example because its sender is no longer trusted.
    TrustLost,
    /// It is withheld from its agent for this reason, and does not expire before this time.
    Withheld(HoldCause, Ms),
    /// It is no longer withheld.
    Released,
    /// The person has read it in place of its agent, for whom it stays unread.
    ShownToPerson,
    /// The person was notified that it needs approval.
    Notified,
    /// The agent was reminded to answer it. The text is what the agent has said so far.
    Reminded(&'a str),
    /// The turn that was shown it has ended before its time.
    Interrupted,
    /// Its sender was told of a delay, or the delay is over.
    Delayed(Option<AnswerDelayReason>),
    /// It needs no further reminder.
    Reported,
    /// The person has denied it after its delivery.
    Declined,
    /// It was refused unread. It counts as read, which frees its place in the sender's quota.
    Excluded(Ms),
    /// It is now kept only as a record, for as long as chats are, and no longer counts against its sender's quota.
    Archived,
    /// A share has started this many runs for it.
    ShareRunsCounted(u32),
}

/// Something that happens to several items.
#[derive(Clone, Copy)]
pub(crate) enum InboxEvent<'a> {
    /// The session's conversation has ended, so the items that it saw only as pointers are unseen again.
    ConversationEnded(SessionId),
    /// A new session takes over the address. It gets the unread items, the messages of open tasks, and the open
    /// questions that expire after `since`.
    TakenOver {
        from: SessionId,
        to: SessionId,
        since: Ms,
    },
    TaskMoved {
        task: &'a Ulid,
        from: SessionId,
        to: SessionId,
    },
    /// The agent has asked for input on a task. That counts as its answer to the task's request, and to the task's
    /// messages that it has seen.
    InputRequested {
        session: SessionId,
        task: &'a Ulid,
    },
    /// A worker's next run gets the person's own unread messages. Other people's messages stay behind, because the next
    /// run may have a narrower scope.
    WorkerContinued {
        last: &'a WorkerRow,
        next: &'a WorkerRow,
    },
    /// A device has new keys, so its items now name its new id.
    SenderReplaced {
        old: &'a MachineId,
        new: &'a MachineId,
    },
}

pub(crate) fn apply(
    tx: &mut StoreTx<'_>,
    item: &Ulid,
    event: ItemEvent<'_>,
) -> Result<(), StoreError> {
    let id = item.as_str();
    let set = |columns: &str| format!("UPDATE inbox SET {columns} WHERE id = ?1");
    let reminded = TurnInterruption::Reminded;
    let shown =
        || format!("interrupted = iif(interrupted = {Unmentioned}, {Uninterrupted}, interrupted)");
    match event {
        ItemEvent::Advanced(stage, at) => tx.execute(
            &set(&format!("stage = ?2, read_at = iif(?2 = 'read', ?3, read_at), {}", shown())),
            params![id, stage.as_str(), at.as_i64()],
        ),
        ItemEvent::Retracted(stage) => {
            tx.execute(&set("stage = ?2, read_at = NULL, fetched = 1"), [id, stage.as_str()])
        }
        ItemEvent::PointerShown => tx.execute(&set(&format!("pointed = 1, {}", shown())), [id]),
        ItemEvent::PointerRetracted => tx.execute(&set("pointed = 0"), [id]),
        ItemEvent::Fetched => {
            tx.execute(&(set("fetched = 1") + " AND stage = 'delivered' AND NOT fetched"), [id])
        }
        ItemEvent::Reopened => {
            tx.execute("DELETE FROM news WHERE id = ?1", [id])?;
            let columns = format!(
                "fetched = fetched OR pointed OR stage <> 'delivered', stage = 'delivered',
                 read_at = NULL, pointed = 0, reported = {Open}, reminders = 0, said = NULL,
                 interrupted = {Uninterrupted}"
            );
            tx.execute(&set(&columns), [id])
        }
        ItemEvent::Moved(session) => tx.execute(&set("session_id = ?2"), params![id, session.0]),
        ItemEvent::Typed(place) => {
            set_provenance(tx, id, TypedIn::MEMBER, Some(json!(place)))?;
            tx.execute(&set("typed = 1"), [id])
        }
        ItemEvent::Awaited => tx.execute(&set("awaited = 1"), [id]),
        ItemEvent::Approved(approved) => {
            set_provenance(tx, id, Approved::MEMBER, Some(json!(approved)))?;
            let level = if approved == Approved::Act { ToAct } else { ToAnswer };
            tx.execute(&set(&format!("approved = {level}")), [id])
        }
        ItemEvent::ApprovalRevoked => {
            set_provenance(tx, id, Approved::MEMBER, None)?;
            tx.execute(&set(&format!("approved = {Unapproved}, notified = 0")), [id])
        }
        ItemEvent::TrustLost => tx.execute(&set("consent = 'guarded', notified = 0"), [id]),
        ItemEvent::Withheld(cause, until) => tx.execute(
            &set("withheld = ?2, exp = max(exp, ?3)"),
            params![id, json!(cause).to_string(), until.as_i64()],
        ),
        ItemEvent::Released => tx.execute(&set("withheld = NULL"), [id]),
        ItemEvent::ShownToPerson => tx.execute(&set("shown_to_person = 1"), [id]),
        ItemEvent::Notified => tx.execute(&set("notified = 1"), [id]),
        ItemEvent::Reminded(said) => {
            let columns = format!(
                "reminders = reminders + 1, said = ?2,
                 interrupted = iif(interrupted = {Uninterrupted}, interrupted, {reminded})"
            );
            tx.execute(&set(&columns), [id, said])
        }
        ItemEvent::Interrupted => tx.execute(
            &set(&format!(
                "said = iif(interrupted = {reminded}, NULL, said), interrupted = {Unmentioned}"
            )),
            [id],
        ),
        ItemEvent::Delayed(delay) => tx.execute(
            &(set("told = ?2") + " AND told IS NOT ?2"),
            params![id, delay.map(AnswerDelayReason::as_str)],
        ),
        ItemEvent::Reported => {
            tx.execute(&set(&format!("reported = {Reported}, said = NULL")), [id])
        }
        ItemEvent::Declined => tx.execute(&set(&format!("reported = {Declined}")), [id]),
        ItemEvent::Excluded(at) => tx.execute(
            &set(&format!("reported = {Excluded}, stage = 'read', read_at = ?2, withheld = NULL")),
            params![id, at.as_i64()],
        ),
        ItemEvent::Archived => tx.execute(&set("bytes = 0"), [id]),
        ItemEvent::ShareRunsCounted(count) => {
            tx.execute(&set("share_runs = ?2"), params![id, count])
        }
    }
    .map(drop)
}

pub(crate) fn apply_to_many(tx: &mut StoreTx<'_>, event: InboxEvent<'_>) -> Result<(), StoreError> {
    match event {
        InboxEvent::ConversationEnded(session) => tx.execute(
            "UPDATE inbox SET pointed = 0
             WHERE session_id = ?1 AND stage = 'delivered' AND pointed",
            [session.0],
        ),
        InboxEvent::TakenOver { from, to, since } => {
            // Move the questions that were read but not answered, because their senders still wait. A guarded one
            // becomes unread, because the person approves it for the new conversation.
            let questions = format!(
                "UPDATE inbox SET session_id = ?2, stage = iif({IS_GUARDED}, 'delivered', stage),
                   pointed = 0, fetched = 1
                 WHERE session_id = ?1 AND stage = 'read' AND exp > ?3 AND {UNANSWERED}"
            );
            tx.execute(&questions, params![from.0, to.0, since.as_i64()])?;

            // An open task's messages say what to do and how it may run, so they move even if they were read.
            let rest = format!(
                "UPDATE inbox SET session_id = ?2 WHERE session_id = ?1
                   AND (stage <> 'read' OR task_id IN (SELECT id FROM tasks
                     WHERE session_id = ?1 AND role = 'executor' AND {OPEN}))"
            );
            tx.execute(&rest, [from.0, to.0])
        }
        InboxEvent::TaskMoved { task, from, to } => tx.execute(
            "UPDATE inbox SET session_id = ?3 WHERE session_id = ?2 AND task_id = ?1",
            params![task.as_str(), from.0, to.0],
        ),
        InboxEvent::InputRequested { session, task } => tx.execute(
            &format!(
                "UPDATE inbox SET reported = max(reported, {Reported}), said = NULL
                 WHERE session_id = ?1 AND task_id = ?2
                   AND (stage <> 'delivered' OR pointed OR kind = 'task')"
            ),
            params![session.0, task.as_str()],
        ),
        InboxEvent::WorkerContinued { last, next } => tx.execute(
            "UPDATE inbox SET session_id = ?3, task_id = NULL, pointed = 0,
               session_name = (SELECT name FROM sessions WHERE id = ?3),
               steer_key = iif(steer_key IS NULL, NULL, ?4)
             WHERE session_id = ?1 AND stage = 'delivered' AND kind = 'message'
               AND consent = 'self' AND (task_id IS NULL OR task_id = ?2)",
            params![last.session.0, last.task.as_str(), next.session.0, next.steer_key],
        ),
        InboxEvent::SenderReplaced { old, new } => tx.execute(
            "UPDATE inbox SET from_device = ?2 WHERE from_device = ?1",
            [old.as_str(), new.as_str()],
        ),
    }
    .map(drop)
}

/// Sets or removes a member of the provenance of an item, and of the task that it requests.
fn set_provenance(
    tx: &mut StoreTx<'_>,
    id: &str,
    member: &str,
    value: Option<Value>,
) -> Result<(), StoreError> {
    let patch = json!({"metadata": {PROVENANCE: {member: value}}}).to_string();
    for sql in [
        "UPDATE inbox SET message = json_patch(message, ?2) WHERE id = ?1",
        "UPDATE tasks SET request = json_patch(request, ?2) WHERE role = 'executor'
           AND id = (SELECT task_id FROM inbox WHERE id = ?1) AND request_id = ?1",
    ] {
        tx.execute(sql, [id, &patch])?;
    }
    Ok(())
}
