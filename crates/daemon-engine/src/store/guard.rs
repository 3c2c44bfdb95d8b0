//! The columns that say which mail guards a turn, and which call the guard denied.
//! Spec: §11 "Guarded turns"

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{Address, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::latest::{GuardExemption, GuardedSender};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::guard_rule::ItemApproval::{self, ToAct};
use super::guard_rule::ItemAwaited::{self, AnsweredCall, AwaitedAnswer};
use super::guard_rule::ItemOutcome::Declined;
use super::guard_rule::{IS_GUARDED, ItemConsent};
use super::inbox::{self, COLUMNS, InboxRow};
use super::sessions::SessionId;
use super::stalled::OPEN;
use crate::store::session_kind::SessionKind;

/// Whether an item is the answer to a question that its agent asked while it was not guarded.
fn awaited_sql() -> String {
    format!(
        "(inbox.awaited = {AwaitedAnswer} AND CASE WHEN inbox.task_id IS NULL
    THEN EXISTS (SELECT 1 FROM sent WHERE sent.id = inbox.reply_to AND NOT sent.guarded)
    ELSE EXISTS (SELECT 1 FROM inbox AS request WHERE request.session_id = inbox.session_id
      AND request.task_id = inbox.task_id AND request.kind = 'task' AND request.approved = {ToAct}) END)"
    )
}

/// What the guard needs to know of a guarded sender's item.
pub(crate) struct GuardFacts {
    pub(crate) may_wake: bool,
    pub(crate) exemption: Option<GuardExemption>,
}

/// Describes an item, if its sender is guarded.
pub(crate) fn facts_for_item(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<GuardFacts>, StoreError> {
    let sql = format!(
        "SELECT approved, awaited, wake_hint, {} FROM inbox WHERE id = ?1 AND consent = 'guarded'",
        awaited_sql()
    );
    let row: Option<(u8, u8, bool, bool)> =
        view.row(&sql, params![id.as_str()], |row| row.try_into())?;
    let Some((approval, awaited, wake_hint, is_awaited)) = row else { return Ok(None) };

    let item = ItemConsent {
        class: Some(ConsentClass::Guarded),
        approval: *ItemApproval::ALL.get(usize::from(approval)).ok_or(StoreError::Corrupt)?,
        awaited: *ItemAwaited::ALL.get(usize::from(awaited)).ok_or(StoreError::Corrupt)?,
        wake_hint,
    };
    let exemption = if item.is_guarded() {
        is_awaited.then_some(GuardExemption::Awaited)
    } else {
        Some(GuardExemption::Act)
    };
    Ok(Some(GuardFacts { may_wake: item.may_wake(), exemption }))
}

/// Whether a task that a session executes has a request or a follow-up that starts a guard.
pub(crate) fn has_guarded_text(
    view: &StoreReader<'_>,
    session: SessionId,
    task: &Ulid,
) -> Result<bool, StoreError> {
    let sql = format!(
        "SELECT 1 FROM inbox WHERE session_id = ?1 AND task_id = ?2 AND {IS_GUARDED} AND NOT {}",
        awaited_sql()
    );
    Ok(view.row(&sql, params![session.0, task.as_str()], |_| Ok(()))?.is_some())
}

/// Records that a guarded turn sent a message.
pub(crate) fn set_sent_under_guard(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE sent SET guarded = 1 WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Whether a message is known to have been sent outside a guarded turn.
pub(crate) fn was_sent_unguarded(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent WHERE id = ?1 AND NOT guarded";
    Ok(view.row(sql, params![id.as_str()], |_| Ok(()))?.is_some())
}

/// Selects the unexpired items of running agents that the person can still tell them to carry out. `?1` is the time.
pub(super) fn actionable_condition_sql() -> String {
    let has_conversation = SessionKind::sql(SessionKind::has_conversation);
    format!(
        "{IS_GUARDED} AND exp > ?1
         AND session_id IN (SELECT id FROM sessions WHERE closed_at IS NULL AND {has_conversation})
         AND (task_id IS NULL OR task_id IN (SELECT id FROM tasks WHERE role = 'executor' AND {OPEN}))"
    )
}

/// Lists the latest 100 such items, or only those with a denied call.
pub(crate) fn latest_actionable(
    view: &StoreReader<'_>,
    needs_denial: bool,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    view.rows(&latest_actionable_sql(needs_denial), params![now.as_i64()], inbox::read)
}

pub(super) fn latest_actionable_sql(needs_denial: bool) -> String {
    // Every `status` asks for the denied calls. Left alone, SQLite reads all mail of the running agents.
    let filter =
        if needs_denial { "INDEXED BY inbox_denied WHERE denied IS NOT NULL AND" } else { "WHERE" };
    format!(
        "SELECT {COLUMNS} FROM inbox {filter} {} ORDER BY seq DESC LIMIT 100",
        actionable_condition_sql()
    )
}

/// Returns one such item.
pub(crate) fn actionable_by_id(
    view: &StoreReader<'_>,
    id: &Ulid,
    now: Ms,
) -> Result<Option<InboxRow>, StoreError> {
    let sql =
        format!("SELECT {COLUMNS} FROM inbox WHERE id = ?2 AND {}", actionable_condition_sql());
    view.row(&sql, params![now.as_i64(), id.as_str()], inbox::read)
}

/// Returns the sender's item that a session has most recently read, was pointed to or was woken for, unless the person has declined it.
pub(crate) fn latest_shown(
    view: &StoreReader<'_>,
    session: SessionId,
    sender: &GuardedSender,
    now: Ms,
) -> Result<Option<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE reported <> {Declined} AND seq = (
           SELECT seq FROM inbox WHERE session_id = ?2 AND from_person = ?3 AND (?4 IS NULL OR from_agent = ?4)
           AND (stage <> 'delivered' OR pointed OR awaited = {AnsweredCall}) AND NOT {} AND {}
           ORDER BY coalesce(read_at, arrived_at) DESC, seq DESC LIMIT 1)",
        awaited_sql(),
        actionable_condition_sql()
    );
    let guest = sender.guest.as_ref().map(|name| name.as_str());
    view.row(&sql, params![now.as_i64(), session.0, sender.person.as_str(), guest], inbox::read)
}

/// Lists the messages from an address that a session has seen and not answered, newest first: its guarded questions, or else those that it is to carry out.
pub(crate) fn unanswered_from(
    view: &StoreReader<'_>,
    session: SessionId,
    from: &Address,
    is_guarded: bool,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    let filter = if is_guarded {
        format!("INDEXED BY inbox_asks WHERE {IS_GUARDED} AND require_reply IS NOT NULL")
    } else {
        format!("INDEXED BY inbox_act WHERE approved = {ToAct}")
    };
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox {filter} AND session_id = ?1
           AND from_person = ?2 AND from_agent = ?3 AND exp > ?4 AND task_id IS NULL AND NOT reported
           AND (stage <> 'delivered' OR pointed) AND NOT EXISTS (SELECT 1 FROM sent WHERE sent.reply_to = inbox.id AND NOT automatic)
         ORDER BY seq DESC"
    );
    view.rows(
        &sql,
        params![session.0, from.person.as_str(), from.session.as_str(), now.as_i64()],
        inbox::read,
    )
}

/// Returns the call that the guard last denied for an item, until the person answers.
pub(crate) fn denied_call(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<String>, StoreError> {
    let sql = "SELECT denied FROM inbox WHERE id = ?1";
    Ok(view.row(sql, params![id.as_str()], |row| ColumnReader::of(row).text_or_none())?.flatten())
}
