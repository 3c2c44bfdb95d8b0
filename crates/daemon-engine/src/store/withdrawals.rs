//! `withdrawals`: what each device has answered to a withdrawal from this one.
//! Spec: §6.8 "Withdrawing and deleting"

use messaging_core::code::Code;
use messaging_core::ids::{Label, MachineId, PersonId, Ulid};
use messaging_ipc::methods::deletion::{DeviceWithdrawal, WithdrawalState};
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;

pub(crate) fn insert(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    device: &MachineId,
    person: &PersonId,
    label: &Label,
) -> Result<(), StoreError> {
    let sql =
        "INSERT OR REPLACE INTO withdrawals (id, device, person, label) VALUES (?1, ?2, ?3, ?4)";
    tx.execute(sql, params![id.as_str(), device.as_str(), person.as_str(), label.as_str()])
        .map(drop)
}

/// Records a device's refusal, or with `None` its confirmation.
pub(crate) fn set_answer(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    device: &MachineId,
    refusal: Option<Code>,
) -> Result<(), StoreError> {
    let sql =
        "UPDATE withdrawals SET confirmed = ?3 IS NULL, code = ?3 WHERE id = ?1 AND device = ?2";
    tx.execute(sql, params![id.as_str(), device.as_str(), refusal.map(Code::as_str)]).map(drop)
}

/// Lists the devices that were asked to withdraw a message.
pub(crate) fn list(view: &StoreReader<'_>, id: &Ulid) -> Result<Vec<DeviceWithdrawal>, StoreError> {
    let sql = "SELECT confirmed, EXISTS (SELECT 1 FROM unconfirmed WHERE unconfirmed.device = withdrawals.device
                   AND kind = 'change' AND content ->> '$.conv.message' = withdrawals.id), code, person, device, label
               FROM withdrawals WHERE id IN (SELECT ?1 UNION ALL SELECT id FROM sent WHERE first_copy = ?1) ORDER BY person, label";
    view.rows(sql, params![id.as_str()], |row| {
        let mut columns = ColumnReader::of(row);
        let is_confirmed = columns.flag()?;
        let is_tracked = columns.flag()?;
        let code = columns.variant_or_none(Code::parse)?;

        let state = match code {
            _ if is_confirmed => WithdrawalState::Withdrawn,
            _ if is_tracked => WithdrawalState::Waiting,
            Some(Code::Expired) => WithdrawalState::TooLate,
            Some(Code::InvalidRequest) => WithdrawalState::OlderVersion,
            _ => WithdrawalState::Failed,
        };
        Ok(DeviceWithdrawal::new(
            columns.parse_text()?,
            columns.parse_text()?,
            columns.parse_text()?,
            state,
            code,
        ))
    })
}
