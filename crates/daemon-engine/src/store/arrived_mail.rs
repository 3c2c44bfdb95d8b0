//! `arrived_mail`: the ids of received mail that its sender may renew, so that it arrives only once.
//! Spec: §8.4 "Mail between people"

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;
use super::tombstones::LIFETIME_MS;

pub(crate) struct ArrivedMail {
    /// The code with which it was refused later, such as the person's denial.
    pub(crate) refusal: Option<Code>,
}

pub(crate) fn add(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    sender: &PersonId,
    now: Ms,
) -> Result<(), StoreError> {
    let sql = "INSERT OR IGNORE INTO arrived_mail (id, person, until) VALUES (?1, ?2, ?3)";
    tx.execute(sql, params![id.as_str(), sender.as_str(), now.plus(LIFETIME_MS).as_i64()]).map(drop)
}

pub(crate) fn get(
    view: &StoreReader<'_>,
    id: &Ulid,
    sender: &PersonId,
) -> Result<Option<ArrivedMail>, StoreError> {
    let sql = "SELECT refusal FROM arrived_mail WHERE id = ?1 AND person = ?2";
    view.row(sql, [id.as_str(), sender.as_str()], |row| {
        Ok(ArrivedMail { refusal: ColumnReader::of(row).variant_or_none(Code::parse)? })
    })
}

pub(crate) fn set_refusal(
    tx: &mut StoreTx<'_>,
    id: &Ulid,
    sender: &PersonId,
    code: Code,
) -> Result<(), StoreError> {
    let sql = "UPDATE arrived_mail SET refusal = ?3 WHERE id = ?1 AND person = ?2";
    tx.execute(sql, [id.as_str(), sender.as_str(), code.as_str()]).map(drop)
}
