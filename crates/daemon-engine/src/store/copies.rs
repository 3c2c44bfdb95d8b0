//! `line_copies`: the delivery state of each envelope that carries a chat message or a channel
//! change to one device.
//! Spec: §6.8 "Delivery"

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{Row, StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, ColumnResult};

/// A copy's delivery state. It settles only once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChatCopyState {
    /// In transit.
    Sent,
    /// Waiting for the recipient's approval.
    Held,
    /// Stored by the recipient's device.
    Delivered,
    /// Refused, with a code.
    Rejected,
    /// Expired before delivery.
    Expired,
}

impl ChatCopyState {
    const ALL: [Self; 5] = [Self::Sent, Self::Held, Self::Delivered, Self::Rejected, Self::Expired];

    const fn as_str(self) -> &'static str {
        match self {
            Self::Sent => "sent",
            Self::Held => "held",
            Self::Delivered => "delivered",
            Self::Rejected => "rejected",
            Self::Expired => "expired",
        }
    }

    fn of(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.as_str() == word)
    }

    /// Whether the state is final.
    pub(crate) const fn is_settled(self) -> bool {
        matches!(self, Self::Delivered | Self::Rejected | Self::Expired)
    }

    /// Whether the device does not have the message and will not get it.
    pub(crate) const fn has_failed(self) -> bool {
        matches!(self, Self::Rejected | Self::Expired)
    }
}

/// A chat message's copy for one device.
#[derive(Clone, Debug)]
pub(crate) struct ChatCopyRow {
    pub(crate) envelope: Ulid,
    pub(crate) line: Ulid,
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) state: ChatCopyState,
    pub(crate) code: Option<Code>,
    pub(crate) exp: Ms,
}

const COLUMNS: &str = "envelope_id, line_id, person, device, state, code, exp";

fn read(row: &Row<'_>) -> ColumnResult<ChatCopyRow> {
    let mut columns = ColumnReader::of(row);
    Ok(ChatCopyRow {
        envelope: columns.parse_text()?,
        line: columns.parse_text()?,
        person: columns.parse_text()?,
        device: columns.parse_text()?,
        state: columns.variant(ChatCopyState::of)?,
        code: columns.variant_or_none(Code::parse)?,
        exp: columns.ms()?,
    })
}

/// Records a copy.
pub(crate) fn insert(tx: &mut StoreTx<'_>, row: &ChatCopyRow) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO line_copies (envelope_id, line_id, person, device, state, code, exp)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)",
        params![
            row.envelope.as_str(),
            row.line.as_str(),
            row.person.as_str(),
            row.device.as_str(),
            row.state.as_str(),
            row.code.map(Code::as_str),
            row.exp.as_i64()
        ],
    )?;
    Ok(())
}

/// Returns the copy that an envelope carries.
pub(crate) fn get(
    view: &StoreReader<'_>,
    envelope: &Ulid,
) -> Result<Option<ChatCopyRow>, StoreError> {
    view.row(
        &format!("SELECT {COLUMNS} FROM line_copies WHERE envelope_id = ?1"),
        params![envelope.as_str()],
        read,
    )
}

/// Stores a copy's delivery state.
pub(crate) fn set_state(tx: &mut StoreTx<'_>, row: &ChatCopyRow) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE line_copies SET state = ?2, code = ?3, exp = ?4 WHERE envelope_id = ?1",
        params![
            row.envelope.as_str(),
            row.state.as_str(),
            row.code.map(Code::as_str),
            row.exp.as_i64()
        ],
    )?;
    Ok(())
}

/// Returns a chat message's copies, grouped by person.
pub(crate) fn for_chat_message(
    view: &StoreReader<'_>,
    line: &Ulid,
) -> Result<Vec<ChatCopyRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM line_copies WHERE line_id = ?1 ORDER BY person, envelope_id"
        ),
        params![line.as_str()],
        read,
    )
}

/// Returns the unsettled copies addressed to a device.
pub(crate) fn open_to(
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<Vec<ChatCopyRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM line_copies WHERE state IN ('sent', 'held') AND device = ?1 ORDER BY envelope_id"
        ),
        params![device.as_str()],
        read,
    )
}

/// Returns the unconfirmed copies that expired at or before `before`, oldest first.
pub(crate) fn overdue(
    view: &StoreReader<'_>,
    before: Ms,
    limit: u32,
) -> Result<Vec<ChatCopyRow>, StoreError> {
    view.rows(
        &format!(
            "SELECT {COLUMNS} FROM line_copies WHERE state IN ('sent', 'held') AND exp <= ?1 ORDER BY exp LIMIT ?2"
        ),
        params![before.as_i64(), limit],
        read,
    )
}

/// Moves a copy to the envelope of its next try.
pub(crate) fn set_envelope(tx: &mut StoreTx<'_>, old: &Ulid, new: &Ulid) -> Result<(), StoreError> {
    tx.execute(
        "UPDATE line_copies SET envelope_id = ?2 WHERE envelope_id = ?1",
        params![old.as_str(), new.as_str()],
    )
    .map(drop)
}

pub(crate) fn delete(tx: &mut StoreTx<'_>, envelope: &Ulid) -> Result<(), StoreError> {
    tx.execute("DELETE FROM line_copies WHERE envelope_id = ?1", params![envelope.as_str()])
        .map(drop)
}
