//! `held`: mail and task requests that wait for the person or the judge, each with its envelope and
//! decrypted payload.
//! Spec: §6.9 "Holds"

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{MachineId, PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::prefilter::Flag;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{DelegationSummary, HoldCause};
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::columns::{ColumnReader, ColumnResult};
use super::inbox::ItemKind;
use super::sessions::SessionId;

/// A held request, without its contents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct HeldRequestRow {
    /// The sending device.
    pub(crate) device: MachineId,
    /// The envelope id.
    pub(crate) id: Ulid,
    /// The addressed session at the time of arrival.
    pub(crate) session: Option<SessionId>,
    /// The requesting person.
    pub(crate) person: PersonId,
    pub(crate) kind: ItemKind,
    /// The task that the message requests or follows up.
    pub(crate) task: Option<Ulid>,
    /// The summary shown to the person. `None` if it is damaged.
    pub(crate) shown: Option<HeldRequestSummary>,
    /// When the request arrived.
    pub(crate) at: Ms,
    /// When the request expires.
    pub(crate) exp: Ms,
    /// The request's consent class. Set only while it waits for the judge rather than for the
    /// person.
    pub(crate) judged_in: Option<ConsentClass>,
}

impl HeldRequestRow {
    /// Whether it is this device's own message, which a restored snapshot had not sent.
    pub(crate) fn is_restored_send(&self) -> bool {
        self.shown.as_ref().is_some_and(|shown| {
            shown.outgoing_to.is_some() && shown.cause == Some(HoldCause::Restored)
        })
    }
}

/// A held request's summary, stored so that listing requests needs no payloads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HeldRequestSummary {
    /// The sending agent.
    pub(crate) from: SessionName,
    /// The receiving agent.
    pub(crate) to: SessionName,
    /// The context id.
    pub(crate) context: String,
    /// The start of its text.
    pub(crate) preview: String,
    /// Whether it has anything but text.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_attachments: bool,
    /// Whether it replies to its agent, and asks for no answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_reply: bool,
    /// The request's verified delegation chain.
    pub(crate) chain: Option<DelegationSummary>,
    /// The pre-filter's warnings.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) flags: Vec<Flag>,
    /// Whether the person approved it before the judge read it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) approved: bool,
    /// Whether they also told the agent to carry it out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) acts: bool,
    /// Why the judge held it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reason: Option<String>,
    /// The recipient of a message that the judge held on its way to another person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outgoing_to: Option<SessionAddress>,
    /// The passages that the judge proposes to remove.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) redactions: Vec<String>,
    /// Why the daemon itself holds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cause: Option<HoldCause>,
}

const COLUMNS: &str = "device, id, session_id, person, kind, task, shown, at, exp, judged_in";

fn read(row: &Row<'_>) -> ColumnResult<HeldRequestRow> {
    let mut columns = ColumnReader::of(row);
    Ok(HeldRequestRow {
        device: columns.parse_text()?,
        id: columns.parse_text()?,
        session: columns.row_id_or_none()?.map(SessionId),
        person: columns.parse_text()?,
        kind: columns.variant(ItemKind::parse)?,
        task: columns.parse_text_or_none()?,
        shown: columns.json_if_valid()?,
        at: columns.ms()?,
        exp: columns.ms()?,
        judged_in: columns.variant_or_none(ConsentClass::parse)?,
    })
}

/// Stores a held request.
pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    row: &HeldRequestRow,
    envelope: &Value,
    payload: &Value,
) -> Result<(), StoreError> {
    let summary_json = serde_json::to_string(&row.shown).map_err(|_| StoreError::Other)?;
    tx.execute(
        "INSERT INTO held (device, id, envelope, payload, session_id, person, kind, task, shown, at, exp, judged_in)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11, ?12)",
        params![
            row.device.as_str(),
            row.id.as_str(),
            envelope.to_string(),
            payload.to_string(),
            row.session.map(|session| session.0),
            row.person.as_str(),
            row.kind.as_str(),
            row.task.as_ref().map(Ulid::as_str),
            summary_json,
            row.at.as_i64(),
            row.exp.as_i64(),
            row.judged_in.map(ConsentClass::as_str)
        ],
    )?;
    Ok(())
}

/// Returns the held request with envelope `id`, from any sender. Ids are random, and a duplicate id
/// is rejected.
pub(crate) fn by_id(
    view: &StoreReader<'_>,
    id: &Ulid,
) -> Result<Option<HeldRequestRow>, StoreError> {
    view.row(&format!("SELECT {COLUMNS} FROM held WHERE id = ?1"), params![id.as_str()], read)
}

/// Returns a device's held requests for one task.
pub(crate) fn of_task(
    view: &StoreReader<'_>,
    device: &MachineId,
    task: &Ulid,
) -> Result<Vec<HeldRequestRow>, StoreError> {
    view.rows(
        &format!("SELECT {COLUMNS} FROM held WHERE device = ?1 AND task = ?2"),
        params![device.as_str(), task.as_str()],
        read,
    )
}

/// Lists the requests held for a session.
pub(crate) fn for_session(
    view: &StoreReader<'_>,
    session: SessionId,
) -> Result<Vec<HeldRequestRow>, StoreError> {
    view.rows(
        &format!("SELECT {COLUMNS} FROM held WHERE session_id = ?1"),
        params![session.0],
        read,
    )
}

/// Returns a held request's envelope and payload.
pub(crate) fn contents(
    view: &StoreReader<'_>,
    row: &HeldRequestRow,
) -> Result<Option<(Value, Value)>, StoreError> {
    view.row(
        "SELECT envelope, payload FROM held WHERE device = ?1 AND id = ?2",
        params![row.device.as_str(), row.id.as_str()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.any_json()?, columns.any_json()?))
        },
    )
}

/// Replaces a held request's payload.
pub(crate) fn set_payload(
    tx: &mut StoreTx<'_>,
    row: &HeldRequestRow,
    payload: &Value,
) -> Result<(), StoreError> {
    let sql = "UPDATE held SET payload = ?3 WHERE device = ?1 AND id = ?2";
    tx.execute(sql, params![row.device.as_str(), row.id.as_str(), payload.to_string()]).map(drop)
}

/// Returns the unexpired requests that await the person, oldest first, from one sender or from all.
pub(crate) fn open(
    view: &StoreReader<'_>,
    person: Option<&PersonId>,
    now: Ms,
) -> Result<Vec<HeldRequestRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM held WHERE exp > ?1 AND judged_in IS NULL
               AND (?2 IS NULL OR person = ?2) ORDER BY at, rowid"
        ),
        params![now.as_i64(), person.map(PersonId::as_str)],
        read,
    )
}

/// Counts the requests that await the person: from one sender, and in total.
pub(crate) fn sender_and_total_counts(
    view: &StoreReader<'_>,
    person: &PersonId,
) -> Result<(u64, u64), StoreError> {
    let row = view.row(
        "SELECT count(*) FILTER (WHERE person = ?1), count(*) FROM held WHERE judged_in IS NULL",
        params![person.as_str()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.count()?, columns.count()?))
        },
    )?;
    Ok(row.unwrap_or_default())
}

/// Deletes an answered request.
pub(crate) fn delete(tx: &mut StoreTx<'_>, row: &HeldRequestRow) -> Result<(), StoreError> {
    tx.execute(
        "DELETE FROM held WHERE device = ?1 AND id = ?2",
        params![row.device.as_str(), row.id.as_str()],
    )?;
    Ok(())
}

/// Deletes the requests that expired unanswered, without notifying anyone. Returns their senders and ids.
pub(crate) fn expire(tx: &mut StoreTx<'_>, now: Ms) -> Result<Vec<(MachineId, Ulid)>, StoreError> {
    let expired =
        tx.rows("SELECT device, id FROM held WHERE exp <= ?1", params![now.as_i64()], |row| {
            let mut columns = ColumnReader::of(row);
            Ok((columns.parse_text()?, columns.parse_text()?))
        })?;
    tx.execute("DELETE FROM held WHERE exp <= ?1", params![now.as_i64()])?;
    Ok(expired)
}

/// Makes the mail that the judge has yet to pass wait for the person afterwards. Returns how much that is.
pub(crate) fn mark_restored(tx: &mut StoreTx<'_>) -> Result<usize, StoreError> {
    let sql = "UPDATE held SET shown = json_set(shown, '$.cause', json(?1))
               WHERE judged_in IS NOT NULL AND json_valid(shown)";
    tx.execute(sql, [serde_json::json!(HoldCause::Restored).to_string()])
}
