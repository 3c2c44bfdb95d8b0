//! `sent`: the delivery state of each message that this device sent. Its content, if kept, is in
//! `sent_text`.
//! Spec: §8.4

use messaging_core::code::Code;
use messaging_core::envelope::SealedType;
use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};

use super::columns::{ColumnReader, ColumnResult};
use super::mail_copies;
use super::sessions::SessionId;

/// A delivery stage that was reached, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StageChange {
    pub(crate) stage: Stage,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    pub(crate) at: Ms,
}

/// A message that this device sent.
#[derive(Clone, Debug)]
pub(crate) struct SentRow {
    pub(crate) id: Ulid,
    /// The sending session, or `None` if the daemon or the person sent the message.
    pub(crate) session: Option<SessionId>,
    pub(crate) session_name: Option<SessionName>,
    pub(crate) to_person: PersonId,
    pub(crate) to_device: MachineId,
    pub(crate) to_label: Label,
    pub(crate) to_agent: Option<SessionName>,
    pub(crate) r#type: SealedType,
    pub(crate) message_id: String,
    pub(crate) context_id: String,
    pub(crate) task_id: Option<Ulid>,
    pub(crate) reply_to: Option<Ulid>,
    pub(crate) stage: Stage,
    pub(crate) code: Option<Code>,
    /// One step for each stage reached, in order.
    pub(crate) history: Vec<StageChange>,
    pub(crate) ts: Ms,
    pub(crate) exp: Ms,
    /// The id by which clients know the message, if several devices got a copy of it.
    pub(crate) first_copy: Option<Ulid>,
}

pub(super) const COLUMNS: &str =
    "id, session_id, session_name, to_person, to_device, to_label, to_agent, type, message_id,
  context_id, task_id, reply_to, stage, code, history, ts, exp, first_copy";

pub(super) fn read(row: &Row<'_>) -> ColumnResult<SentRow> {
    let mut columns = ColumnReader::of(row);
    Ok(SentRow {
        id: columns.parse_text()?,
        session: columns.row_id_or_none()?.map(SessionId),
        session_name: columns.parse_text_or_none()?,
        to_person: columns.parse_text()?,
        to_device: columns.parse_text()?,
        to_label: columns.parse_text()?,
        to_agent: columns.parse_text_or_none()?,
        r#type: columns.variant(SealedType::parse)?,
        message_id: columns.text()?,
        context_id: columns.text()?,
        task_id: columns.parse_text_or_none()?,
        reply_to: columns.parse_text_or_none()?,
        stage: columns.variant(Stage::parse)?,
        code: columns.variant_or_none(Code::parse)?,
        history: columns.json()?,
        ts: columns.ms()?,
        exp: columns.ms()?,
        first_copy: columns.parse_text_or_none()?,
    })
}

/// Adds a message that was just accepted.
pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &SentRow) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO sent (id, session_id, session_name, to_person, to_device, to_label, to_agent, type, message_id,
           context_id, task_id, reply_to, stage, code, history, ts, exp)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17)",
        params![
            row.id.as_str(),
            row.session.map(|session| session.0),
            row.session_name.as_ref().map(SessionName::as_str),
            row.to_person.as_str(),
            row.to_device.as_str(),
            row.to_label.as_str(),
            row.to_agent.as_ref().map(SessionName::as_str),
            row.r#type.as_str(),
            row.message_id,
            row.context_id,
            row.task_id.as_ref().map(Ulid::as_str),
            row.reply_to.as_ref().map(Ulid::as_str),
            row.stage.as_str(),
            row.code.map(Code::as_str),
            history_to_json(&row.history)?,
            row.ts.as_i64(),
            row.exp.as_i64()
        ],
    )?;
    Ok(())
}

/// Returns the message that was sent as envelope `id`.
pub(crate) fn get(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<SentRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM sent WHERE id = ?1"), params![id.as_str()], read)
}

/// Returns how many replies to a message have skipped approval.
pub(crate) fn count_unapproved_replies(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<u64, StoreError> {
    let sql = "SELECT replies FROM sent WHERE id = ?1";
    let count = view.row(sql, params![id.as_str()], |row| ColumnReader::of(row).count())?;
    Ok(count.unwrap_or_default())
}

/// Adds to that number.
pub(crate) fn add_unapproved_replies(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    count: u32,
) -> Result<(), StoreError> {
    let sql = "UPDATE sent SET replies = replies + ?2 WHERE id = ?1";
    tx.execute(sql, params![id.as_str(), count]).map(drop)
}

/// Stores a row's stage, code and history, and the time at which its delivery settled.
pub(crate) fn set_stage(
    tx: &mut StoreTx<'_>,
    row: &SentRow,
    settled_at: Option<Ms>,
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE sent SET stage = ?2, code = ?3, history = ?4 WHERE id = ?1",
        params![
            row.id.as_str(),
            row.stage.as_str(),
            row.code.map(Code::as_str),
            history_to_json(&row.history)?
        ],
    )?;
    // Update this column only if it changed: two indexes cover it, and most stages leave it
    // unchanged.
    tx.execute(
        "UPDATE sent SET settled_at = ?2 WHERE id = ?1 AND settled_at IS NOT ?2",
        params![row.id.as_str(), settled_at.map(Ms::as_i64)],
    )?;
    Ok(())
}

/// Returns the messages that were still undelivered or unapproved when they expired, at or before
/// `before`, oldest first.
pub(crate) fn overdue(
    view: &StoreReader<'_>,
    before: Ms,
    limit: usize,
) -> Result<Vec<Ulid>, StoreError> {
    view.rows(
        "SELECT id FROM sent WHERE settled_at IS NULL AND exp <= ?1
           AND (stage IN ('relayed', 'held') OR (stage = 'accepted' AND id IN (SELECT id FROM withdrawals))) ORDER BY exp LIMIT ?2",
        params![before.as_i64(), i64::try_from(limit).unwrap_or(i64::MAX)],
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// Returns the messages that wait for a device: for its approval, for its answer, or as mail for a person for its receipt.
pub(crate) fn waiting_on(
    view: &StoreReader<'_>,
    device: &MachineId,
    now: Ms,
) -> Result<Vec<Ulid>, StoreError> {
    let sql = "SELECT id FROM sent WHERE settled_at IS NULL AND to_device = ?1
          AND (stage = 'held' AND NOT was_approved OR id IN (SELECT id FROM renewals))
        UNION SELECT id FROM sent INDEXED BY sent_exchanges WHERE (asks AND wakes > 0 OR stage = 'held' OR outcome_unread)
          AND exp > ?2 AND to_device = ?1 AND asks AND wakes > 0 AND task_id IS NULL AND stage <> 'replied'";
    view.rows(sql, params![device.as_str(), now.as_i64()], |row| ColumnReader::of(row).parse_text())
}

/// Whether a message to a device is neither delivered nor refused, as far as this device knows.
pub(crate) fn awaits_receipt(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<bool, StoreError> {
    let sql =
        "SELECT 1 FROM sent WHERE settled_at IS NULL AND stage IN ('accepted', 'relayed', 'held')
               AND type = 'message' AND to_device = ?1 LIMIT 1";
    Ok(view.row(sql, [device.as_str()], |_| Ok(()))?.is_some())
}

/// Returns the tasks for which an update expired at `at`.
pub(crate) fn tasks_with_expired_update(
    view: &StoreReader<'_>,
    at: Ms,
) -> Result<Vec<Ulid>, StoreError> {
    view.rows(
        "SELECT DISTINCT task_id FROM sent
         WHERE settled_at = ?1 AND stage = 'expired' AND type IN ('task.status', 'task.artifact')
         ORDER BY task_id",
        params![at.as_i64()],
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// Matches the envelopes that were rejected with a code for a wrong key. Spec: §4
const UNDECRYPTED: &str = "stage = 'rejected' AND code IN ('bad_signature', 'roster_conflict')";

/// Matches what one side of a task must resend. Expired updates are found by [`tasks_with_expired_update`].
fn lost_updates_sql(role: TaskRole) -> String {
    match role {
        TaskRole::Executor => format!("type IN ('task.status', 'task.artifact') AND {UNDECRYPTED}"),
        TaskRole::Requester => {
            format!("type = 'task.cancel' AND (stage = 'expired' OR {UNDECRYPTED})")
        }
    }
}

/// Returns the tasks with lost updates or cancels, each with the first one's time.
pub(crate) fn tasks_with_lost_updates(
    view: &StoreReader<'_>,
    role: TaskRole,
) -> Result<Vec<(Ulid, Ms)>, StoreError> {
    let sql = format!(
        "SELECT task_id, min(ts) FROM sent WHERE task_id IS NOT NULL AND {} GROUP BY task_id",
        lost_updates_sql(role)
    );
    view.rows(&sql, (), |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.parse_text()?, columns.ms()?))
    })
}

/// Deletes a task's [`tasks_with_lost_updates`] envelopes, once a resend has replaced them.
pub(crate) fn delete_lost(
    tx: &mut StoreTx<'_>,
    task: &Ulid,
    role: TaskRole,
) -> Result<(), StoreError> {
    let sql = format!("DELETE FROM sent WHERE task_id = ?1 AND {}", lost_updates_sql(role));
    tx.execute(&sql, params![task.as_str()]).map(drop)
}

/// Whether the requester could not decrypt an artifact, or has not confirmed one from before its rekey.
pub(crate) fn has_doubtful_artifact(
    view: &StoreReader<'_>,
    task: &Ulid,
    rekeyed_at: Ms,
) -> Result<bool, StoreError> {
    let sql = format!(
        "SELECT 1 FROM sent WHERE task_id = ?1 AND type = 'task.artifact'
           AND ({UNDECRYPTED} OR (settled_at IS NULL AND ts <= ?2)) LIMIT 1"
    );
    Ok(view.row(&sql, params![task.as_str(), rekeyed_at.as_i64()], |_| Ok(()))?.is_some())
}

/// Whether an update of a task is dated later than `since`.
pub(crate) fn has_update_since(
    view: &StoreReader<'_>,
    task: &Ulid,
    since: Ms,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent
               WHERE task_id = ?1 AND type IN ('task.status', 'task.artifact') AND ts > ?2 LIMIT 1";
    Ok(view.row(sql, params![task.as_str(), since.as_i64()], |_| Ok(()))?.is_some())
}

/// Whether a task status sent at `since` or later has arrived or may still arrive.
pub(crate) fn has_live_status_since(
    view: &StoreReader<'_>,
    task: &Ulid,
    since: Ms,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent
               WHERE task_id = ?1 AND type = 'task.status' AND ts >= ?2 AND stage NOT IN ('expired', 'rejected') LIMIT 1";
    Ok(view.row(sql, params![task.as_str(), since.as_i64()], |_| Ok(()))?.is_some())
}

/// Returns a page of a session's messages to agents, newest first. With `unanswered`, returns only
/// those that the recipient was shown but has not replied to. A task's message counts as answered
/// once the executor next reports a status.
pub(crate) fn page(
    view: &StoreReader<'_>,
    session: SessionId,
    unanswered: bool,
    before: Option<(Ms, &Ulid)>,
    limit: usize,
) -> Result<Vec<SentRow>, StoreError> {
    let (at, id) = match before {
        Some((at, id)) => (at.as_i64(), Some(id.as_str())),
        None => (i64::MAX, None),
    };
    let is_furthest = mail_copies::is_furthest_sql();
    // A cursor whose message was deleted still works by its timestamp.
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM sent WHERE session_id = ?1 AND type = 'message' AND to_agent IS NOT NULL AND {is_furthest}
               AND (?2 = 0 OR (stage IN ('handed_to_agent', 'read') AND (task_id IS NULL OR EXISTS (
                 SELECT 1 FROM tasks WHERE tasks.id = sent.task_id AND role = 'requester' AND touched_at < sent.ts
                   AND state NOT IN
                     ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED')))))
               AND (ts < ?3 OR (ts = ?3 AND rowid < (SELECT rowid FROM sent WHERE id = ?4)))
             ORDER BY ts DESC, rowid DESC LIMIT ?5"
        ),
        params![session.0, unanswered, at, id, i64::try_from(limit).unwrap_or(i64::MAX)],
        |row| read(row).map(|copy| SentRow { id: copy.first_copy.unwrap_or(copy.id), ..copy }),
    )
}

/// Returns the messages that a session sent to agents whose id, or whose task's id, ends with `suffix`.
pub(crate) fn with_id_suffix(
    view: &StoreReader<'_>,
    session: SessionId,
    suffix: &str,
    limit: usize,
) -> Result<Vec<SentRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM sent WHERE {} AND +session_id = ?2 AND type = 'message' AND to_agent IS NOT NULL
           AND coalesce(first_copy, id) = id ORDER BY +ts DESC LIMIT ?3",
        super::columns::mail_with_id_suffix("sent")
    );
    view.rows(&sql, params![suffix, session.0, i64::try_from(limit).unwrap_or(i64::MAX)], read)
}

/// Returns the follow-ups that a local session sent for a task, newest first.
pub(crate) fn follow_ups(
    view: &StoreReader<'_>,
    task: &Ulid,
    request: &Ulid,
    limit: usize,
) -> Result<Vec<SentRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM sent WHERE task_id = ?1 AND id <> ?2 AND type = 'message'
             ORDER BY ts DESC, rowid DESC LIMIT ?3"
        ),
        params![task.as_str(), request.as_str(), i64::try_from(limit).unwrap_or(i64::MAX)],
        read,
    )
}

fn history_to_json(history: &[StageChange]) -> Result<String, StoreError> {
    serde_json::to_string(history).map_err(|_| StoreError::Other)
}

/// Records that the recipient has approved a held message.
pub(crate) fn set_approved(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE sent SET was_approved = 1 WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Whether the recipient is known to have approved a held message.
pub(crate) fn was_approved(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM sent WHERE id = ?1 AND was_approved";
    Ok(view.row(sql, params![id.as_str()], |_| Ok(()))?.is_some())
}

/// Selects what was sent after a row of `unconfirmed`, and what that must not follow: a message to
/// the same agent, the cancel of its task, or a later status. Mail for a person may arrive in any order.
const LATER: &str = "SELECT 1 FROM sent AS first JOIN sent AS later ON later.rowid > first.rowid AND later.to_device = first.to_device
               WHERE first.id = unconfirmed.envelope_id AND first.id NOT IN (SELECT id FROM renewals) AND (later.to_agent = first.to_agent OR (later.task_id = first.task_id
                 AND (later.type = 'task.cancel' OR (later.type = 'task.status' AND first.type = later.type))))";

/// Whether an unconfirmed envelope must not be sent again, because of a later one.
pub(crate) fn is_superseded(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = format!(
        "SELECT 1 FROM unconfirmed WHERE envelope_id = ?1 AND (content IS NULL OR EXISTS \
         ({LATER}))"
    );
    Ok(view.row(&sql, params![id.as_str()], |_| Ok(()))?.is_some())
}

/// Like [`is_superseded`], but counts only a cancel, and a later envelope that is known to have arrived.
pub(crate) fn is_overtaken(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = format!(
        "SELECT 1 FROM unconfirmed WHERE envelope_id = ?1 AND (content IS NULL OR EXISTS ({LATER}
           AND (later.type = 'task.cancel' OR later.stage NOT IN ('accepted', 'relayed', 'rejected', 'expired'))))"
    );
    Ok(view.row(&sql, params![id.as_str()], |_| Ok(()))?.is_some())
}

/// Deletes a record. The envelopes that it supersedes lose their content, so that they stay superseded.
pub(super) fn delete(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    let sql = format!(
        "UPDATE unconfirmed SET content = NULL WHERE device = (SELECT to_device FROM sent WHERE id = ?1)
           AND kind = 'sealed' AND EXISTS ({LATER} AND later.id = ?1)"
    );
    tx.execute(&sql, params![id.as_str()])?;
    super::renewals::delete(tx, id)?;
    tx.execute("DELETE FROM sent WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Lists an agent's own replies to an item.
pub(crate) fn answers_to(view: &StoreReader<'_>, item: &Ulid) -> Result<Vec<SentRow>, StoreError> {
    let sql = format!("SELECT {COLUMNS} FROM sent WHERE reply_to = ?1 AND NOT automatic");
    view.rows(&sql, [item.as_str()], read)
}
