//! `kept_mail`: the mail and tasks that have outlived the limits for mail and now age like chats.
//! Spec: §8.5
//!
//! They stay in their own tables. They are only a record, and no longer give anybody a right to reply.

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};
use super::lines::ChatUsage;
use super::{erasure, sent};
use crate::config::RetentionConfig;
use crate::store::inbox::{self, ItemEvent};

/// The table of a kept row.
#[derive(Clone, Copy, Debug)]
pub(crate) enum MailTable {
    Inbox,
    Sent,
    Tasks,
}

impl MailTable {
    const ALL: [Self; 3] = [Self::Inbox, Self::Sent, Self::Tasks];

    const fn name(self) -> &'static str {
        match self {
            Self::Inbox => "inbox",
            Self::Sent => "sent",
            Self::Tasks => "tasks",
        }
    }

    /// Returns the SQL for a row's other person, size and time.
    const fn columns(self) -> &'static str {
        match self {
            Self::Inbox => "from_person, octet_length(message), arrived_at",
            Self::Sent => {
                "to_person, coalesce((SELECT octet_length(message) FROM sent_text WHERE \
                 sent_text.id = sent.id), 0), ts"
            }
            Self::Tasks => "peer_person, bytes, updated_at",
        }
    }
}

/// Deletes or keeps up to `limit` rows of each kind that have reached their limit. Returns their
/// number, and adds the people whose mail it kept to `persons`. Unless `is_full`, it looks only at the unread mail of ended
/// sessions, because the other conditions read all kept mail.
pub(super) fn expire(
    tx: &mut StoreTx<'_>,
    config: &RetentionConfig,
    unkept: Option<&PersonId>,
    is_full: bool,
    now: Ms,
    limit: u32,
    persons: &mut Vec<PersonId>,
) -> Result<usize, StoreError> {
    let mut count = 0;
    let rules = [
        (
            MailTable::Inbox,
            config.orphaned_days,
            config.keeps_read && config.keeps_orphaned,
            "stage <> 'read' AND withheld IS NULL AND session_id IN (SELECT id FROM sessions \
             WHERE closed_at <= ?1)",
        ),
        (
            MailTable::Inbox,
            config.read_days,
            config.keeps_read,
            "stage = 'read' AND read_at <= ?1 AND withheld IS NULL",
        ),
        (
            MailTable::Sent,
            config.sent_days,
            config.keeps_sent,
            "type = 'message' AND coalesce(settled_at, exp) <= ?1",
        ),
        (
            MailTable::Sent,
            config.sent_days,
            false,
            "type <> 'message' AND coalesce(settled_at, exp) <= ?1",
        ),
        (
            MailTable::Tasks,
            config.task_days,
            config.keeps_tasks,
            "updated_at <= ?1
               AND state IN ('TASK_STATE_COMPLETED', 'TASK_STATE_FAILED', 'TASK_STATE_CANCELED', 'TASK_STATE_REJECTED')",
        ),
    ];
    for (table, days, keeps, condition) in
        rules.into_iter().take(if is_full { rules.len() } else { 1 })
    {
        let name = table.name();
        let sql = format!(
            "SELECT rowid, id, {} FROM {name} WHERE {condition}
               AND NOT (?2 AND EXISTS (SELECT 1 FROM kept_mail WHERE source = '{name}' AND kept_mail.id = {name}.id)) LIMIT ?3",
            table.columns()
        );
        let before = now.minus(u64::from(days) * 86_400_000);
        let rows = tx.rows(&sql, params![before.as_i64(), keeps, limit], |row| {
            let mut columns = ColumnReader::of(row);
            Ok((
                columns.row_id()?,
                columns.text()?.parse::<Ulid>().ok(),
                columns.text()?.parse::<PersonId>().ok(),
            ))
        })?;
        count += rows.len();

        for (rowid, id, person) in rows {
            match person.filter(|person| keeps && Some(person) != unkept) {
                Some(person) => {
                    keep(tx, table, rowid, now)?;
                    persons.push(person);
                }
                None => match (table, id) {
                    (MailTable::Sent, Some(id)) => sent::delete(tx, &id)?,
                    _ => tx
                        .execute(&format!("DELETE FROM {name} WHERE rowid = ?1"), [rowid])
                        .map(drop)?,
                },
            }
        }
    }
    Ok(count)
}

fn keep(tx: &mut StoreTx<'_>, table: MailTable, rowid: i64, now: Ms) -> Result<(), StoreError> {
    let name = table.name();
    tx.execute(
        &format!(
            "INSERT OR REPLACE INTO kept_mail SELECT '{name}', id, {} FROM {name} WHERE rowid = ?1",
            table.columns()
        ),
        [rowid],
    )?;

    let MailTable::Inbox = table else { return Ok(()) };
    let sql = "SELECT id, stage <> 'read' FROM inbox WHERE rowid = ?1";
    let item = tx.row(sql, [rowid], |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.text()?.parse::<Ulid>(), columns.flag()?))
    })?;
    let Some((Ok(id), is_unread)) = item else { return Ok(()) };
    // Its session may be resumed, and an old instruction must not run then.
    if is_unread {
        inbox::apply(tx, &id, ItemEvent::Excluded(now))?;
    }
    inbox::apply(tx, &id, ItemEvent::Archived)
}

/// Forgets the entries whose row was deleted.
pub(super) fn prune(tx: &mut StoreTx<'_>) -> Result<(), StoreError> {
    for name in MailTable::ALL.map(MailTable::name) {
        tx.execute(
            &format!(
                "DELETE FROM kept_mail WHERE source = '{name}' AND id NOT IN (SELECT id FROM \
                 {name})"
            ),
            (),
        )?;
    }
    Ok(())
}

pub(crate) fn contains(
    view: &StoreReader<'_>,
    table: MailTable,
    id: &Ulid,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM kept_mail WHERE source = ?1 AND id = ?2";
    Ok(view.row(sql, params![table.name(), id.as_str()], |_| Ok(()))?.is_some())
}

pub(crate) fn oldest_time(view: &StoreReader<'_>) -> Result<Option<Ms>, StoreError> {
    Ok(view
        .row("SELECT min(at) FROM kept_mail", (), |row| ColumnReader::of(row).ms_or_none())?
        .flatten())
}

/// Reads `source, id`.
fn read(row: &Row<'_>) -> ColumnResult<(MailTable, Ulid)> {
    let mut columns = ColumnReader::of(row);
    let table =
        columns.variant(|name| MailTable::ALL.into_iter().find(|table| table.name() == name))?;
    Ok((table, columns.parse_text()?))
}

fn forget(tx: &mut StoreTx<'_>, table: MailTable, id: &Ulid) -> Result<(), StoreError> {
    match table {
        MailTable::Inbox => erasure::erase_received(tx, id),
        MailTable::Sent => erasure::erase_sent(tx, id),
        MailTable::Tasks => erasure::erase_task(tx, id),
    }
}

/// Deletes at most `limit` rows from `before` or earlier.
pub(crate) fn forget_old(
    tx: &mut StoreTx<'_>,
    before: Ms,
    limit: usize,
) -> Result<usize, StoreError> {
    let sql = "SELECT source, id FROM kept_mail WHERE at <= ?1 LIMIT ?2";
    let rows = tx.rows(sql, params![before.as_i64(), to_db_integer(limit as u64)], read)?;
    for (table, id) in &rows {
        forget(tx, *table, id)?;
    }
    Ok(rows.len())
}

/// Measures the mail from a person, and the tasks exchanged with them.
pub(crate) fn usage(view: &StoreReader<'_>, person: &PersonId) -> Result<ChatUsage, StoreError> {
    let sql = "SELECT count(*), coalesce(sum(bytes), 0) FROM kept_mail WHERE person = ?1 AND source <> 'sent'";
    let usage = view.row(sql, [person.as_str()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(ChatUsage { messages: columns.count()?, bytes: columns.count()? })
    })?;
    Ok(usage.unwrap_or_default())
}
