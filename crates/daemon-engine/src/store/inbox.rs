//! `inbox`: the mail and task requests accepted for this device's sessions.
//! Spec: §8.2 "Inbox", §5, §8.8
//!
//! Each row is an *item*: one message for one session. [`insert`] and [`message`] take a [`Permit`], so the access
//! rules run before a message is stored or given to an agent. A request that is held on arrival waits in the table
//! `held` instead. Every update of an item is a named event, such as [`ItemEvent::Approved`].
//!
//! For example, Ada asks Bob's agent a question, and Bob approves it. The question is stored as a guarded item at the
//! stage `delivered`, and is marked as approved. It can then wake the agent, and advances to `handed_to_agent` and
//! `read`. If Bob takes the approval back before the agent has read the question, the item moves to an ended session,
//! where no agent can find it.
//!
//! An item is *unread* until its stage is `read`. It is *unseen* while the agent has been shown neither the item nor a
//! *pointer*, which is a note that the item exists. The agent's hooks report unseen items to it as *news*.

mod events;
mod state;

pub(crate) use events::{InboxEvent, ItemEvent, apply, apply_to_many};
pub(crate) use state::ItemState;

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{Label, MachineId, PersonId, SessionName, Ulid};
use messaging_core::prefilter::Flag;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Kinship, REPLY_EXTENSION};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde_json::Value;

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::item_rules::{IS_GUARDED, MAY_WAKE};
use super::sessions::SessionId;
use crate::access::Permit;
use crate::store::sessions::SessionRow;

/// The kind of an inbox item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ItemKind {
    /// Mail, or a task follow-up.
    Message,
    /// A task request.
    Task,
}

impl ItemKind {
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Message => "message",
            Self::Task => "task",
        }
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        [Self::Message, Self::Task].into_iter().find(|kind| kind.as_str() == text)
    }
}

/// An item, without its message.
#[derive(Clone, Debug)]
pub(crate) struct InboxRow {
    /// The order of arrival; 0 in a row that is not stored yet.
    pub(crate) seq: i64,
    /// The envelope's id.
    pub(crate) id: Ulid,
    pub(crate) from_device: MachineId,
    pub(crate) from_person: PersonId,
    pub(crate) from_label: Label,
    pub(crate) from_agent: Option<SessionName>,
    pub(crate) session: SessionId,
    pub(crate) session_name: SessionName,
    pub(crate) kind: ItemKind,
    pub(crate) message_id: String,
    pub(crate) context_id: String,
    pub(crate) task_id: Option<Ulid>,
    pub(crate) reply_to: Option<Ulid>,
    /// The start of its text, as the peer wrote it.
    pub(crate) preview: String,
    /// The number of non-text parts.
    pub(crate) attachments: u64,
    /// The sender's consent class.
    pub(crate) consent: Option<ConsentClass>,
    /// Whether the item wakes its session, which requires a wake hint and a push session.
    pub(crate) wake: bool,
    /// Whether the sender requested a wake, regardless of the session's tier.
    pub(crate) wake_hint: bool,
    /// The summary of a task's delegation chain, as JSON.
    pub(crate) chain: Option<Value>,
    /// `delivered`, `handed_to_agent` or `read`; `rejected` after [`ItemEvent::Excluded`].
    pub(crate) stage: Stage,
    /// The size counted against the sender's quota.
    pub(crate) bytes: u64,
    /// When the sender wrote it.
    pub(crate) ts: Ms,
    pub(crate) arrived_at: Ms,
    pub(crate) exp: Ms,
    /// The sender's position in the recipient's tree of workers.
    pub(crate) relation: Option<Kinship>,
    /// The recipient worker's steer key. Set only on messages from that worker's parent.
    pub(crate) steer_key: Option<String>,
    /// `Some(true)` if the sender requires a reply, `Some(false)` if it only asks for one.
    pub(crate) require_reply: Option<bool>,
    /// The pre-filter's warnings, if another person sent it.
    pub(crate) flags: Vec<Flag>,
    /// The final state of its task, once that has ended. Read from the task, never written.
    pub(crate) task_ended: Option<TaskState>,
    pub(crate) state: ItemState,
}

impl InboxRow {
    /// Whether it is withheld, and the person can still decide about it.
    pub(crate) fn awaits_person(&self, now: Ms) -> bool {
        self.state.withheld.is_some() && self.task_ended.is_none() && now < self.exp
    }
}

pub(super) const COLUMNS: &str = "seq, id, from_device, from_person, from_label, from_agent, session_id, session_name, kind,
  message_id, context_id, task_id, reply_to, preview, attachments, consent, wake, chain, iif(reported = 3, 'rejected', stage),
    bytes, ts, arrived_at, exp, wake_hint, relation, steer_key, require_reply, flags,
  (SELECT state FROM tasks WHERE tasks.id = inbox.task_id AND role = 'executor'),
  approved, awaited, reported, fetched, withheld";

pub(super) fn read(row: &Row<'_>) -> ColumnResult<InboxRow> {
    let mut columns = ColumnReader::of(row);
    Ok(InboxRow {
        seq: columns.row_id()?,
        id: columns.parse_text()?,
        from_device: columns.parse_text()?,
        from_person: columns.parse_text()?,
        from_label: columns.parse_text()?,
        from_agent: columns.parse_text_or_none()?,
        session: SessionId(columns.row_id()?),
        session_name: columns.parse_text()?,
        kind: columns.variant(ItemKind::parse)?,
        message_id: columns.text()?,
        context_id: columns.text()?,
        task_id: columns.parse_text_or_none()?,
        reply_to: columns.parse_text_or_none()?,
        preview: columns.text()?,
        attachments: columns.count()?,
        consent: columns.variant_or_none(ConsentClass::parse)?,
        wake: columns.flag()?,
        chain: columns.json_or_none()?,
        stage: columns.variant(Stage::parse)?,
        bytes: columns.count()?,
        ts: columns.ms()?,
        arrived_at: columns.ms()?,
        exp: columns.ms()?,
        wake_hint: columns.flag()?,
        relation: columns.variant_or_none(Kinship::parse)?,
        steer_key: columns.text_or_none()?,
        require_reply: columns.row_id_or_none()?.map(|flag| flag != 0),
        flags: columns.json_or_none()?.unwrap_or_default(),
        task_ended: columns.variant_or_none(TaskState::parse)?.filter(|state| state.is_terminal()),
        state: ItemState::read(&mut columns)?,
    })
}

/// A message, and the session that may have it.
pub(crate) struct AdmittedMail {
    pub(crate) session: SessionRow,
    pub(crate) class: ConsentClass,
    /// The message, with its verified sender.
    pub(crate) message: Value,
    /// `message`, serialized as JSON.
    pub(crate) json: String,
    /// Whether it is a reply that needs no approval.
    pub(crate) is_free_reply: bool,
    /// Whether it is a reply that counts as a question, which the agent needs a turn to answer.
    pub(crate) asks: bool,
    /// Whether to send a `delivered` receipt. Mail that the person answers gets none, because its sender would read the
    /// receipt as an approval.
    pub(crate) sends_receipt: bool,
}

/// Stores the permit's message in the inbox of the permit's session. The consent class also comes from the permit, and
/// the other columns from `row`.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    permit: &Permit<'_, AdmittedMail>,
    row: &InboxRow,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO inbox (id, from_device, from_person, from_label, from_agent, session_id, session_name, kind,
           message_id, context_id, task_id, reply_to, preview, attachments, consent, wake, chain, stage, bytes, ts,
           arrived_at, exp, message, wake_hint, relation, steer_key, require_reply, flags)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12, ?13, ?14, ?15, ?16, ?17, ?18, ?19, ?20, ?21, ?22,
           ?23, ?24, ?25, ?26, ?27, ?28)",
        params![
            row.id.as_str(),
            row.from_device.as_str(),
            row.from_person.as_str(),
            row.from_label.as_str(),
            row.from_agent.as_ref().map(SessionName::as_str),
            permit.session.id.0,
            permit.session.name.as_str(),
            row.kind.as_str(),
            row.message_id,
            row.context_id,
            row.task_id.as_ref().map(Ulid::as_str),
            row.reply_to.as_ref().map(Ulid::as_str),
            row.preview,
            to_db_integer(row.attachments),
            permit.class.as_str(),
            row.wake,
            row.chain.as_ref().map(Value::to_string),
            row.stage.as_str(),
            to_db_integer(row.bytes),
            row.ts.as_i64(),
            row.arrived_at.as_i64(),
            row.exp.as_i64(),
            permit.json,
            row.wake_hint,
            row.relation.map(Kinship::as_str),
            row.steer_key,
            row.require_reply,
            (!row.flags.is_empty()).then(|| serde_json::json!(row.flags).to_string())
        ],
    )?;
    Ok(())
}

/// Returns the item with envelope `id`, in any session.
pub(crate) fn by_id(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<InboxRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM inbox WHERE id = ?1"), params![id.as_str()], read)
}

/// Whether a session's item has not yet been handed to an agent.
pub(crate) fn is_awaiting_handover(
    view: &StoreReader<'_>,
    session: SessionId,
    id: &Ulid,
) -> Result<bool, StoreError> {
    let row = view.row(
        "SELECT 1 FROM inbox WHERE id = ?1 AND session_id = ?2 AND stage = 'delivered'",
        params![id.as_str(), session.0],
        |_| Ok(()),
    )?;
    Ok(row.is_some())
}

/// Returns an item's message.
pub(crate) fn message(
    view: &StoreReader<'_>,
    item: &Permit<'_, &InboxRow>,
) -> Result<Option<Value>, StoreError> {
    view.row("SELECT message FROM inbox WHERE seq = ?1", params![item.seq], |row| {
        ColumnReader::of(row).any_json()
    })
}

/// Lists the messages of a session's latest items, without a worker's own prompt.
pub(crate) fn latest_messages(
    view: &StoreReader<'_>,
    session: SessionId,
    limit: usize,
) -> Result<Vec<Value>, StoreError> {
    view.rows(
        "SELECT message FROM inbox WHERE seq IN (
           SELECT seq FROM inbox WHERE session_id = ?1 ORDER BY seq DESC LIMIT ?2)
         AND NOT (kind = 'task' AND task_id IN (SELECT task FROM workers WHERE session_id = ?1))",
        params![session.0, to_db_integer(limit as u64)],
        |row| ColumnReader::of(row).any_json(),
    )
}

/// Returns the number of one device's unread items, and the total size of all its items, without those in `kept_mail`.
pub(crate) fn usage_by_device(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<(u64, u64), StoreError> {
    let sql = "SELECT (SELECT count(*) FROM inbox INDEXED BY inbox_unread WHERE from_device = ?1 AND stage <> 'read'),
        coalesce(sum(bytes), 0) FROM inbox WHERE from_device = ?1 AND bytes > 0";
    Ok(view.row(sql, params![device.as_str()], items_and_bytes)?.unwrap_or_default())
}

/// Returns the number and total size of a session's unread items from one sending session.
pub(crate) fn unread_usage_from(
    view: &StoreReader<'_>,
    session: SessionId,
    device: &MachineId,
    agent: &SessionName,
) -> Result<(u64, u64), StoreError> {
    let sql = "SELECT count(*), coalesce(sum(bytes), 0) FROM inbox INDEXED BY inbox_session
               WHERE session_id = ?1 AND stage IN ('delivered', 'handed_to_agent')
                 AND from_device = ?2 AND from_agent = ?3";
    let row =
        view.row(sql, params![session.0, device.as_str(), agent.as_str()], items_and_bytes)?;
    Ok(row.unwrap_or_default())
}

fn items_and_bytes(row: &Row<'_>) -> ColumnResult<(u64, u64)> {
    let mut columns = ColumnReader::of(row);
    Ok((columns.count()?, columns.count()?))
}

/// Whether a session that still exists has an item that was not handed over.
pub(crate) fn any_waiting(view: &StoreReader<'_>) -> Result<bool, StoreError> {
    let row = view.row(
        "SELECT 1 FROM sessions AS s JOIN inbox AS i ON i.session_id = s.id AND i.stage = 'delivered'
         WHERE s.closed_at IS NULL LIMIT 1",
        (),
        |_| Ok(()),
    )?;
    Ok(row.is_some())
}

/// Returns a page of a session's items, the last stored first. Their times would give another
/// order after the clock has stepped back.
pub(crate) fn page(
    view: &StoreReader<'_>,
    session: SessionId,
    unread_only: bool,
    before: Option<(Ms, &Ulid)>,
    limit: usize,
) -> Result<Vec<InboxRow>, StoreError> {
    let (at, id) = match before {
        Some((at, id)) => (at.as_i64(), Some(id.as_str())),
        None => (i64::MAX, None),
    };
    // SQLite reads at most `limit` entries of the index for each listed stage.
    let other_stages = if unread_only { "" } else { ", 'read', 'rejected'" };

    // A cursor whose item was deleted still works by its timestamp.
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM inbox INDEXED BY inbox_session
             WHERE session_id = ?1 AND stage IN ('delivered', 'handed_to_agent'{other_stages})
               AND seq <= coalesce((SELECT seq - 1 FROM inbox WHERE id = ?3),
                 (SELECT min(seq) - 1 FROM inbox INDEXED BY inbox_page WHERE session_id = ?1 AND arrived_at >= ?2),
                 (SELECT max(seq) FROM inbox))
             ORDER BY seq DESC LIMIT ?4"
        ),
        params![session.0, at, id, i64::try_from(limit).unwrap_or(i64::MAX)],
        read,
    )
}

/// Like [`page`], but the last written comes first. A person's mail can arrive weeks after a later message.
pub(crate) fn page_by_writing(
    view: &StoreReader<'_>,
    session: SessionId,
    unread_only: bool,
    before: Option<(Ms, &Ulid)>,
    limit: usize,
) -> Result<Vec<InboxRow>, StoreError> {
    let (ts, seq) = match before {
        Some((at, id)) => {
            by_id(view, id)?.map_or((at.as_i64(), 0), |item| (item.ts.as_i64(), item.seq))
        }
        None => (i64::MAX, 0),
    };
    let selection = if unread_only {
        "inbox_session WHERE stage IN ('delivered', 'handed_to_agent') AND"
    } else {
        "inbox_written WHERE"
    };
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox INDEXED BY {selection} session_id = ?1 AND (ts, seq) < (?2, ?3)
         ORDER BY ts DESC, seq DESC LIMIT ?4"
    );
    view.rows(&sql, params![session.0, ts, seq, i64::try_from(limit).unwrap_or(i64::MAX)], read)
}

/// Returns those of the items that [`page`] lists whose id, or whose task's id, ends with `suffix`.
pub(crate) fn with_id_suffix(
    view: &StoreReader<'_>,
    session: SessionId,
    suffix: &str,
    limit: usize,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE {} AND +session_id = ?2
           AND +stage IN ('delivered', 'handed_to_agent', 'read', 'rejected') ORDER BY +seq DESC LIMIT ?3",
        super::columns::mail_with_id_suffix("inbox")
    );
    view.rows(&sql, params![suffix, session.0, i64::try_from(limit).unwrap_or(i64::MAX)], read)
}

/// Whether a session has an unread item that arrived after this time.
pub(crate) fn has_unread_since(
    view: &StoreReader<'_>,
    session: SessionId,
    since: Ms,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM inbox WHERE session_id = ?1 AND stage = 'delivered' AND arrived_at > \
               ?2 LIMIT 1";
    Ok(view.row(sql, params![session.0, since.as_i64()], |_| Ok(()))?.is_some())
}

/// Counts a session's unread items.
pub(crate) fn count_unread(view: &StoreReader<'_>, session: SessionId) -> Result<u64, StoreError> {
    let row = view.row(
        "SELECT count(*) FROM inbox WHERE session_id = ?1 AND stage IN ('delivered', \
         'handed_to_agent')",
        params![session.0],
        |row| ColumnReader::of(row).count(),
    )?;
    Ok(row.unwrap_or_default())
}

/// Which of a session's unseen items a query covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UnseenItemFilter<'a> {
    /// All unseen items.
    All,
    /// The items that are not reserved for a peer turn, which is a separate turn for a guarded
    /// sender's requests.
    Session,
    /// The items that run in this person's guarded peer turn.
    Peer(&'a PersonId),
}

impl<'a> UnseenItemFilter<'a> {
    /// Returns `Peer` if `peer` is set, else `Session` if the session has peer turns, else `All`.
    pub(crate) const fn of(peer: Option<&'a PersonId>, peer_turns: bool) -> Self {
        match peer {
            Some(peer) => Self::Peer(peer),
            None if peer_turns => Self::Session,
            None => Self::All,
        }
    }

    /// Returns the values of `?2` and `?3` in [`audience_sql`].
    pub(super) fn sql_params(self) -> (Option<bool>, Option<&'a str>) {
        match self {
            Self::All => (None, None),
            Self::Session => (Some(false), None),
            Self::Peer(person) => (Some(true), Some(person.as_str())),
        }
    }
}

/// Selects the items that session `?1` has not been shown. It skips a device whose backlog is still arriving, because
/// the rest of the backlog may withdraw them.
const UNSEEN: &str = "session_id = ?1 AND stage = 'delivered' AND NOT pointed
  AND from_device NOT IN (SELECT device FROM backlogs)";

/// Selects the items for a peer turn: a guarded sender's tasks, new mail and approved follow-ups.
///
/// These stay in the agent's own conversation: an answer that it asked for, and a request allowed with `--act`.
pub(super) fn for_peer_turn_sql() -> String {
    format!(
        "({IS_GUARDED} AND (task_id IS NOT NULL
          OR (wake_hint AND (reply_to IS NULL OR (approved AND require_reply IS NOT NULL AND NOT awaited)))))"
    )
}

/// Selects the items of an [`UnseenItemFilter`].
pub(super) fn audience_sql() -> String {
    format!("(?2 IS NULL OR ?2 = {}) AND (?3 IS NULL OR from_person = ?3)", for_peer_turn_sql())
}

/// Returns the first unseen items: those from `terminals` (a JSON array of `device/agent`), then
/// those from unguarded senders, then the rest. Each group is oldest first.
pub(crate) fn unseen(
    view: &StoreReader<'_>,
    session: SessionId,
    audience: UnseenItemFilter<'_>,
    terminals: &str,
    limit: u64,
) -> Result<Vec<InboxRow>, StoreError> {
    let (peer_turn, person) = audience.sql_params();
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM inbox WHERE {UNSEEN} AND {}
             ORDER BY from_device || '/' || from_agent IN (SELECT value FROM json_each(?4)) DESC,
               consent IS 'guarded', seq LIMIT ?5",
            audience_sql()
        ),
        params![session.0, peer_turn, person, terminals, to_db_integer(limit)],
        read,
    )
}

/// Counts the unseen items.
pub(crate) fn count_unseen(
    view: &StoreReader<'_>,
    session: SessionId,
    audience: UnseenItemFilter<'_>,
) -> Result<u64, StoreError> {
    let (peer_turn, person) = audience.sql_params();
    let sql = format!("SELECT count(*) FROM inbox WHERE {UNSEEN} AND {}", audience_sql());
    let row =
        view.row(&sql, params![session.0, peer_turn, person], |row| ColumnReader::of(row).count());
    Ok(row?.unwrap_or_default())
}

/// Returns the senders of unseen items that have a wake hint, earliest first. If `peer_turn` is
/// `Some(true)`, these are the guarded senders. Otherwise they are the senders of own, trusted and
/// approved mail, and of awaited answers. Pass `None` for a session without peer turns. Items of ended tasks are skipped.
pub(crate) fn waking_senders(
    view: &StoreReader<'_>,
    session: SessionId,
    peer_turn: Option<bool>,
) -> Result<Vec<PersonId>, StoreError> {
    view.rows(
        &format!(
            "SELECT from_person FROM inbox WHERE {UNSEEN} AND {} 
               AND ({MAY_WAKE} OR (wake_hint AND ?2))
               AND NOT EXISTS (SELECT 1 FROM tasks WHERE tasks.id = inbox.task_id AND role = 'executor' AND state IN
                 ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED'))
             GROUP BY from_person ORDER BY min(seq)",
            audience_sql()
        ),
        params![session.0, peer_turn, None::<&str>],
        |row| ColumnReader::of(row).parse_text(),
    )
}

/// Whether the agent has been shown neither the item nor a pointer to it (a note that the item
/// exists).
pub(crate) fn is_unseen(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM inbox WHERE id = ?1 AND stage = 'delivered' AND NOT pointed";
    Ok(view.row(sql, params![id.as_str()], |_| Ok(()))?.is_some())
}

/// Whether an agent might already know an item's text, even if the item still counts as unseen.
pub(crate) fn may_be_known(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM inbox WHERE id = ?1 AND (stage <> 'delivered' OR pointed OR fetched)";
    Ok(view.row(sql, params![id.as_str()], |_| Ok(()))?.is_some())
}

/// Whether the session answered an item, or finished the task that the item requests. The daemon's own notice, for example
/// that a turn has failed, is no answer.
pub(crate) fn was_answered(view: &StoreReader<'_>, item: &InboxRow) -> Result<bool, StoreError> {
    let row = view.row(
        "SELECT 1 FROM sent WHERE session_id = ?1 AND reply_to = ?2 AND NOT automatic
         UNION ALL SELECT 1 FROM tasks WHERE id = ?3 AND role = 'executor' AND request_id = ?2
           AND state IN ('TASK_STATE_COMPLETED', 'TASK_STATE_REJECTED')",
        params![item.session.0, item.id.as_str(), item.task_id.as_ref().map(Ulid::as_str)],
        |_| Ok(()),
    )?;
    Ok(row.is_some())
}

/// Lists the oldest 20 unexpired items that ask for a reply, have none, and come from the session's
/// own person or a trusted one. Messages of an ended task count as answered. Those from an ended
/// worker are skipped, because it cannot receive a reply.
pub(crate) fn unanswered(
    view: &StoreReader<'_>,
    session: SessionId,
    own: Option<&MachineId>,
    now: Ms,
) -> Result<Vec<InboxRow>, StoreError> {
    let sql = format!(
        "SELECT {COLUMNS} FROM inbox WHERE session_id = ?1 AND require_reply IS NOT NULL AND exp > ?2
           AND consent IN ('self', 'trusted')
           AND (from_device IS NOT ?3 OR from_agent IN (SELECT name FROM sessions WHERE closed_at IS NULL))
           AND NOT EXISTS (SELECT 1 FROM sent WHERE sent.session_id = ?1 AND sent.reply_to = inbox.id)
         ORDER BY seq"
    );
    let rows =
        view.rows(&sql, params![session.0, now.as_i64(), own.map(MachineId::as_str)], read)?;
    Ok(rows.into_iter().filter(|row| row.task_ended.is_none()).take(20).collect())
}

/// Whether an item is marked as an automatic notice from a daemon. The sender sets that mark.
pub(crate) fn is_automatic(view: &StoreReader<'_>, id: &Ulid) -> Result<bool, StoreError> {
    let path = format!("$.metadata.\"{REPLY_EXTENSION}\".automatic");
    let sql = "SELECT 1 FROM inbox WHERE id = ?1 AND json_type(message, ?2) = 'true'";
    Ok(view.row(sql, [id.as_str(), &path], |_| Ok(()))?.is_some())
}
