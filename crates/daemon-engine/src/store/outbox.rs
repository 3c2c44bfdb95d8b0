//! `outbox`: sealed envelopes that the relay has not accepted yet, oldest first.
//! Spec: §7 "send"
//!
//! A resend is the identical envelope, unless it was dated by a wrong clock. For that case, a row
//! keeps the keys needed to decrypt and reseal it.

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::envelope::{Class, SealedType};
use messaging_core::ids::{EncKey, MachineId, PersonId, Ulid};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult, to_db_integer};

/// A queued envelope, without its text.
#[derive(Clone, Debug)]
pub(crate) struct OutboxRow {
    pub(crate) seq: i64,
    pub(crate) id: Ulid,
    pub(crate) to_device: MachineId,
    pub(crate) to_person: PersonId,
    /// Whether it is a message request.
    pub(crate) asks: bool,
    pub(crate) bytes: u64,
    /// How many times the relay asked for a retry.
    pub(crate) attempts: u64,
    /// The last retryable rejection.
    pub(crate) code: Option<Code>,
    pub(crate) exp: Ms,
    /// Whether the envelope was sealed using a directory record of the recipient that is too old
    /// for a first message. The recipient is then looked up again before sending.
    pub(crate) fresh_needed: bool,
    /// Whether the clock may have been wrong when the envelope was sealed.
    pub(crate) misdated: bool,
    /// Whether an earlier envelope with the same id may be at the relay.
    pub(crate) resealed: bool,
}

/// The keys with which a sender decrypts its own envelope.
#[derive(Clone, Copy)]
pub(crate) struct SealKeys {
    /// The ephemeral X25519 secret, or the key of an X-Wing envelope.
    pub(crate) secret: [u8; 32],
    pub(crate) recipient: EncKey,
}

impl SealKeys {
    fn encode(&self) -> String {
        format!("{}.{}", b64::encode(&self.secret), self.recipient)
    }

    fn parse(text: &str) -> Option<Self> {
        let (secret, recipient) = text.split_once('.')?;
        let secret = b64::decode(secret).ok()?.try_into().ok()?;
        Some(Self { secret, recipient: recipient.parse().ok()? })
    }
}

/// A new envelope.
pub(crate) struct NewOutboxRow<'a> {
    pub(crate) id: &'a Ulid,
    pub(crate) to_device: &'a MachineId,
    pub(crate) to_person: &'a PersonId,
    pub(crate) r#type: SealedType,
    pub(crate) class: Class,
    pub(crate) created_at: Ms,
    pub(crate) exp: Ms,
    pub(crate) envelope: &'a str,
    /// As in [`OutboxRow`].
    pub(crate) fresh_needed: bool,
    /// As in [`OutboxRow`].
    pub(crate) misdated: bool,
    pub(crate) keys: &'a SealKeys,
}

const COLUMNS: &str = "seq, id, to_device, to_person, class = 'request', bytes, attempts, code, \
                       exp, fresh_needed, misdated, resealed";

fn read(row: &Row<'_>) -> ColumnResult<OutboxRow> {
    let mut columns = ColumnReader::of(row);
    Ok(OutboxRow {
        seq: columns.row_id()?,
        id: columns.parse_text()?,
        to_device: columns.parse_text()?,
        to_person: columns.parse_text()?,
        asks: columns.flag()?,
        bytes: columns.count()?,
        attempts: columns.count()?,
        code: columns.variant_or_none(Code::parse)?,
        exp: columns.ms()?,
        fresh_needed: columns.flag()?,
        misdated: columns.flag()?,
        resealed: columns.flag()?,
    })
}

/// Puts a device's newest row, which takes `message` back, before those that wait for its full queue. It never overtakes that message.
pub(crate) fn send_retraction_first(
    tx: &mut StoreTx<'_>,
    device: &MachineId,
    message: &Ulid,
) -> Result<(), StoreError> {
    let sql = "UPDATE outbox SET seq = (SELECT min(seq) - 1 FROM outbox)
               WHERE seq = (SELECT max(seq) FROM outbox WHERE to_device = ?1)
                 AND EXISTS (SELECT 1 FROM outbox WHERE to_device = ?1 AND code = 'rate_limited')
                 AND NOT EXISTS (SELECT 1 FROM outbox WHERE id = ?2)";
    tx.execute(sql, [device.as_str(), message.as_str()]).map(drop)
}

/// Appends an envelope.
pub(crate) fn insert(tx: &mut StoreTx<'_>, new: &NewOutboxRow<'_>) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO outbox (id, to_device, to_person, type, class, bytes, created_at, exp, envelope, fresh_needed,
           misdated, seal_keys)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)",
        params![
            new.id.as_str(),
            new.to_device.as_str(),
            new.to_person.as_str(),
            new.r#type.as_str(),
            new.class.as_str(),
            to_db_integer(new.envelope.len() as u64),
            new.created_at.as_i64(),
            new.exp.as_i64(),
            new.envelope,
            new.fresh_needed,
            new.misdated,
            new.keys.encode()
        ],
    )?;
    Ok(())
}

/// Returns the first row whose timestamp came from a wrong clock or is later than `latest`, and all
/// rows after it.
pub(crate) fn rows_from_first_misdated(
    view: &StoreReader<'_>,
    latest: Ms,
) -> Result<Vec<OutboxRow>, StoreError> {
    let first_misdated_sql = "SELECT min(seq) FROM outbox WHERE misdated OR created_at > ?1";
    let sql =
        format!("SELECT {COLUMNS} FROM outbox WHERE seq >= ({first_misdated_sql}) ORDER BY seq");
    view.rows(&sql, params![latest.as_i64()], read)
}

/// Returns the keys that decrypt the envelope at `seq`, or `None` for a row from an older version.
pub(crate) fn seal_keys(view: &StoreReader<'_>, seq: i64) -> Result<Option<SealKeys>, StoreError> {
    let sql = "SELECT seal_keys FROM outbox WHERE seq = ?1";
    Ok(view
        .row(sql, params![seq], |row| ColumnReader::of(row).variant_or_none(SealKeys::parse))?
        .flatten())
}

/// Replaces the text and the keys of an envelope whose dates stay.
pub(crate) fn set_envelope(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    envelope: &str,
    keys: &SealKeys,
) -> Result<(), StoreError> {
    let sql =
        "UPDATE outbox SET envelope = ?2, bytes = octet_length(?2), seal_keys = ?3 WHERE id = ?1";
    tx.execute(sql, params![id.as_str(), envelope, keys.encode()]).map(drop)
}

/// Records that an earlier envelope with this id may be at the relay.
pub(crate) fn set_resealed(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    tx.execute("UPDATE outbox SET resealed = 1 WHERE id = ?1", params![id.as_str()]).map(drop)
}

/// Sets whether a row must be sealed again.
pub(crate) fn set_misdated(
    tx: &mut StoreTx<'_>,
    seq: i64,
    misdated: bool,
) -> Result<(), StoreError> {
    tx.execute("UPDATE outbox SET misdated = ?2 WHERE seq = ?1", params![seq, misdated]).map(drop)
}

/// Replaces a row's envelope with one that has new timestamps, and updates its delivery records to
/// match.
pub(crate) fn replace(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    (ts, exp): (Ms, Ms),
    envelope: &str,
    keys: &SealKeys,
) -> Result<(), StoreError> {
    let id = id.as_str();
    let ts = ts.as_i64();
    let exp = exp.as_i64();
    tx.execute(
        "UPDATE outbox SET created_at = ?2, exp = ?3, envelope = ?4, bytes = ?5, seal_keys = ?6, misdated = 0,
           resealed = 1, next_at = 0 WHERE id = ?1",
        params![id, ts, exp, envelope, to_db_integer(envelope.len() as u64), keys.encode()],
    )?;
    tx.execute("UPDATE sent SET ts = ?2, exp = ?3 WHERE id = ?1", params![id, ts, exp])?;
    tx.execute("UPDATE line_copies SET exp = ?2 WHERE envelope_id = ?1", params![id, exp])?;
    tx.execute(
        "UPDATE unconfirmed SET made_at = ?2 WHERE envelope_id = ?1 AND tries = 0 AND abs(made_at \
         - ?2) > ?3",
        params![id, ts, Ms(2 * CLOCK_SKEW_MS).as_i64()],
    )?;
    Ok(())
}

/// Returns the task that a row updates, and the latest time of that task's earlier updates.
pub(crate) fn previous_update(
    view: &StoreReader<'_>,
    row: &OutboxRow,
) -> Result<Option<(Ulid, Ms)>, StoreError> {
    let sql = "SELECT task_id, ts FROM sent
               WHERE task_id = (SELECT task_id FROM sent WHERE id = ?1) AND type IN ('task.status', 'task.artifact')
                 AND id NOT IN (SELECT id FROM outbox WHERE seq >= ?2) ORDER BY ts DESC LIMIT 1";
    view.row(sql, params![row.id.as_str(), row.seq], |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.parse_text()?, columns.ms()?))
    })
}

/// Returns the task updates queued for a person's devices, each with its task.
pub(crate) fn task_updates(
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<Vec<(Ulid, Ulid)>, StoreError> {
    let sql = "SELECT o.id, s.task_id FROM outbox AS o JOIN sent AS s ON s.id = o.id
               WHERE o.to_person = ?1 AND o.type IN ('task.status', 'task.artifact') ORDER BY o.seq";
    view.rows(sql, params![person.as_str()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.parse_text()?, columns.parse_text()?))
    })
}

/// Returns the envelope `id`, if it is still queued.
pub(crate) fn by_id(view: &StoreReader<'_>, id: &Ulid) -> Result<Option<OutboxRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM outbox WHERE id = ?1"), params![id.as_str()], read)
}

/// Calls `see` for each row that may be sent now, oldest first, until it returns `false`.
///
/// A row waits behind a deferred row for the same device, and behind one in `held`, so that mail
/// keeps its order. A device for which `gets_one` is true gets only its first row.
pub(crate) fn for_each_due(
    view: &StoreReader<'_>,
    now: Ms,
    mut held: Vec<(MachineId, i64)>,
    gets_one: impl Fn(&MachineId) -> bool,
    mut see: impl FnMut(OutboxRow) -> bool,
) -> Result<(), StoreError> {
    let sql = "SELECT to_device, min(seq) FROM outbox INDEXED BY outbox_deferred WHERE next_at > \
               0 AND next_at > ?1 GROUP BY to_device";
    held.extend(view.rows(sql, params![now.as_i64()], read_device_and_seq)?);

    let sql = format!("SELECT {COLUMNS} FROM outbox NOT INDEXED WHERE exp > ?1 ORDER BY seq");
    view.for_each_row(&sql, params![now.as_i64()], |row| {
        // Thousands of rows may wait for an absent device, so those are not parsed.
        let seq: i64 = row.get(0)?;
        let device = row.get_ref(2)?.as_str()?;
        if held.iter().any(|(other, first)| other.as_str() == device && *first <= seq) {
            return Ok(true);
        }

        let row = read(row)?;
        if gets_one(&row.to_device) {
            held.push((row.to_device, row.seq));
        }
        Ok(see(row))
    })
}

fn read_device_and_seq(row: &Row<'_>) -> ColumnResult<(MachineId, i64)> {
    let mut columns = ColumnReader::of(row);
    Ok((columns.parse_text()?, columns.row_id()?))
}

/// Returns the text of the envelope at `seq`.
pub(crate) fn envelope(view: &StoreReader<'_>, seq: i64) -> Result<Option<String>, StoreError> {
    view.row("SELECT envelope FROM outbox WHERE seq = ?1", params![seq], |row| row.get(0))
}

/// Returns when the next deferred row may be sent.
pub(crate) fn next_retry(view: &StoreReader<'_>, now: Ms) -> Result<Option<Ms>, StoreError> {
    let next_retry_at = view.row(
        "SELECT min(next_at) FROM outbox WHERE next_at > 0 AND next_at > ?1",
        params![now.as_i64()],
        |row| ColumnReader::of(row).ms_or_none(),
    )?;
    Ok(next_retry_at.flatten())
}

/// Returns the number and total size of the queued rows.
pub(crate) fn load(view: &StoreReader<'_>) -> Result<(u64, u64), StoreError> {
    let row = view.row("SELECT count(*), coalesce(sum(bytes), 0) FROM outbox", (), |row| {
        let mut columns = ColumnReader::of(row);
        Ok((columns.count()?, columns.count()?))
    })?;
    Ok(row.unwrap_or_default())
}

/// Whether the outbox has any rows.
pub(crate) fn has_rows(view: &StoreReader<'_>) -> Result<bool, StoreError> {
    let row = view.row("SELECT 1 FROM outbox LIMIT 1", (), |_| Ok(()))?;
    Ok(row.is_some())
}

/// Whether any envelope queued for a person concerns a task that existed at `at`.
pub(crate) fn is_about_task_of(
    view: &StoreReader<'_>,
    person: &PersonId,
    at: Ms,
) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM outbox AS o JOIN sent AS s ON s.id = o.id JOIN tasks AS t ON t.id = s.task_id
               WHERE o.to_person = ?1 AND t.created_at <= ?2 LIMIT 1";
    Ok(view.row(sql, params![person.as_str(), at.as_i64()], |_| Ok(()))?.is_some())
}

/// Defers a row until `next_at`, after the relay answered `code`.
pub(crate) fn defer(
    tx: &mut StoreTx<'_>,
    seq: i64,
    code: Code,
    next_at: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE outbox SET attempts = attempts + 1, code = ?2, next_at = ?3 WHERE seq = ?1",
        params![seq, code.as_str(), next_at.as_i64()],
    )?;
    Ok(())
}

/// Defers every row until `next_at` at least, with `code`.
pub(crate) fn defer_all(tx: &mut StoreTx<'_>, code: Code, next_at: Ms) -> Result<(), StoreError> {
    let sql = "UPDATE outbox SET code = ?1, next_at = ?2 WHERE next_at < ?2";
    tx.execute(sql, params![code.as_str(), next_at.as_i64()]).map(drop)
}

/// A selection of the queued envelopes.
#[derive(Clone, Copy, Debug)]
pub(crate) enum OutboxFilter<'a> {
    All,
    To(&'a PersonId),
    /// The envelopes of a message or a chat message.
    Of(&'a Ulid),
}

/// Returns the devices that some queued envelopes are for.
pub(crate) fn recipients(
    view: &StoreReader<'_>,
    among: OutboxFilter<'_>,
) -> Result<Vec<MachineId>, StoreError> {
    let (filter, key) = match among {
        OutboxFilter::All => ("?1 = ''", ""),
        OutboxFilter::To(person) => ("to_person = ?1", person.as_str()),
        OutboxFilter::Of(id) => (
            "id IN (SELECT ?1 UNION ALL SELECT envelope_id FROM line_copies WHERE line_id = ?1)",
            id.as_str(),
        ),
    };
    let sql = format!("SELECT DISTINCT to_device FROM outbox WHERE {filter}");
    view.rows(&sql, [key], |row| ColumnReader::of(row).parse_text())
}

/// Makes the rows deferred with `code` due now.
pub(crate) fn release_deferred(
    tx: &mut StoreTx<'_>,
    code: Code,
    now: Ms,
) -> Result<usize, StoreError> {
    tx.execute(
        "UPDATE outbox SET next_at = ?2 WHERE code = ?1 AND next_at > ?2",
        params![code.as_str(), now.as_i64()],
    )
}

/// Makes a person's rows deferred with `code` due now.
pub(crate) fn release_to(
    tx: &mut StoreTx<'_>,
    person: &PersonId,
    code: Code,
    now: Ms,
) -> Result<usize, StoreError> {
    tx.execute(
        "UPDATE outbox SET next_at = ?3 WHERE to_person = ?1 AND code = ?2 AND next_at > ?3",
        params![person.as_str(), code.as_str(), now.as_i64()],
    )
}

/// For each queued envelope of a mail or chat message, returns the rejection code and retry time
/// that hold it back, if any. They may belong to the envelope itself or to an older one for the
/// same device.
pub(crate) fn deferrals(
    view: &StoreReader<'_>,
    id: &Ulid,
    now: Ms,
) -> Result<Vec<Option<(Code, Ms)>>, StoreError> {
    let sql = "SELECT b.code, b.next_at FROM outbox AS o LEFT JOIN outbox AS b ON b.seq = (
                 SELECT min(seq) FROM outbox WHERE to_device = o.to_device AND seq <= o.seq AND next_at > ?2)
               WHERE o.id IN (SELECT ?1 UNION ALL SELECT envelope_id FROM line_copies WHERE line_id = ?1
                 UNION ALL SELECT id FROM sent WHERE first_copy = ?1)";
    view.rows(sql, params![id.as_str(), now.as_i64()], |row| {
        let mut columns = ColumnReader::of(row);
        Ok(columns.variant_or_none(Code::parse)?.zip(columns.ms_or_none()?))
    })
}

/// Whether any row is still deferred with `code`.
pub(crate) fn has_put_off(view: &StoreReader<'_>, code: Code, now: Ms) -> Result<bool, StoreError> {
    let row = view.row(
        "SELECT 1 FROM outbox WHERE code = ?1 AND next_at > ?2 LIMIT 1",
        params![code.as_str(), now.as_i64()],
        |_| Ok(()),
    )?;
    Ok(row.is_some())
}

/// Whether any row is deferred past `latest`.
pub(crate) fn any_deferred_past(view: &StoreReader<'_>, latest: Ms) -> Result<bool, StoreError> {
    let sql = "SELECT 1 FROM outbox WHERE next_at > 0 AND next_at > ?1 LIMIT 1";
    Ok(view.row(sql, params![latest.as_i64()], |_| Ok(()))?.is_some())
}

/// Makes the rows deferred past `latest` due now.
pub(crate) fn release_past(tx: &mut StoreTx<'_>, latest: Ms, now: Ms) -> Result<usize, StoreError> {
    tx.execute(
        "UPDATE outbox SET next_at = ?2 WHERE next_at > ?1",
        params![latest.as_i64(), now.as_i64()],
    )
}

/// Deletes a row.
pub(crate) fn delete(tx: &mut StoreTx<'_>, seq: i64) -> Result<(), StoreError> {
    tx.execute("DELETE FROM outbox WHERE seq = ?1", params![seq])?;
    Ok(())
}

/// Returns the expired rows, oldest first.
pub(crate) fn expired(view: &StoreReader<'_>, now: Ms) -> Result<Vec<OutboxRow>, StoreError> {
    view.rows(
        &format!("SELECT {COLUMNS} FROM outbox INDEXED BY outbox_exp WHERE exp <= ?1 ORDER BY seq"),
        params![now.as_i64()],
        read,
    )
}

/// Returns all rows, oldest first.
pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<OutboxRow>, StoreError> {
    view.rows(&format!("SELECT {COLUMNS} FROM outbox ORDER BY seq"), (), read)
}

/// Returns the first queued post to a channel for each device.
pub(crate) fn first_posts(view: &StoreReader<'_>) -> Result<Vec<(MachineId, i64)>, StoreError> {
    let sql = "SELECT to_device, min(outbox.seq) FROM outbox CROSS JOIN line_copies ON envelope_id = outbox.id
               CROSS JOIN lines ON lines.id = line_id WHERE room_kind = 'channel' AND NOT notice GROUP BY to_device";
    view.rows(sql, (), read_device_and_seq)
}

/// Queues a kept envelope again. Its row has no keys, so nothing can renew it.
pub(crate) fn requeue_unconfirmed(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    class: Class,
) -> Result<(), StoreError> {
    let sql = "INSERT OR IGNORE INTO outbox (id, to_device, to_person, type, class, bytes, created_at, exp, envelope)
               SELECT ?1, device, content ->> '$.to.person', content ->> 'type', ?2, octet_length(content), made_at, content ->> 'exp', content
               FROM unconfirmed WHERE envelope_id = ?1";
    tx.execute(sql, params![id.as_str(), class.as_str()])?;
    tx.execute(
        "UPDATE unconfirmed SET state = 'queued', tries = tries + 1 WHERE envelope_id = ?1",
        params![id.as_str()],
    )
    .map(drop)
}

/// Puts a row before all others. Its number may be negative, which no new row's is.
pub(crate) fn move_to_front(tx: &mut StoreTx<'_>, id: &Ulid) -> Result<(), StoreError> {
    let sql = "UPDATE outbox SET seq = (SELECT min(seq) - 1 FROM outbox) WHERE id = ?1";
    tx.execute(sql, params![id.as_str()]).map(drop)
}
