//! The devices that the person has confirmed, and those that this device knew before version 0.8.0, in `kv`.
//! Spec: §4 "Confirmed devices"

use std::collections::BTreeSet;

use messaging_core::ids::MachineId;
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::columns::ColumnReader;
use super::kv;

/// The prefix of a key. The device's id follows.
const PREFIX: &str = "device.confirmed.";
const STATED: &str = "stated";

pub(crate) fn stated(view: &StoreReader<'_>) -> Result<BTreeSet<MachineId>, StoreError> {
    with_value(view, STATED)
}

pub(crate) fn known_at_upgrade(view: &StoreReader<'_>) -> Result<BTreeSet<MachineId>, StoreError> {
    with_value(view, "known")
}

pub(crate) fn add(tx: &mut StoreTx<'_>, device: &MachineId) -> Result<(), StoreError> {
    kv::set(tx, &format!("{PREFIX}{device}"), STATED)
}

fn with_value(view: &StoreReader<'_>, value: &str) -> Result<BTreeSet<MachineId>, StoreError> {
    let sql = "SELECT substr(key, length(?1) + 1) FROM kv WHERE key > ?1 AND key < ?1 || '~' AND value = ?2";
    let devices = view.rows(sql, [PREFIX, value], |row| ColumnReader::of(row).parse_text())?;
    Ok(devices.into_iter().collect())
}
