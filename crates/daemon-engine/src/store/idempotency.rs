//! `idempotency`: the first result of a call that may be repeated.
//! Spec: §6.1

use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::ColumnReader;

/// The first use of an idempotency key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IdempotencyRecord {
    /// The hash of the call's parameters.
    pub(crate) hash: String,
    /// The result, as JSON text.
    pub(crate) result: String,
}

/// Returns the first use of `key` within `scope`, unless it has expired.
pub(crate) fn get(
    view: &StoreReader<'_>,
    scope: &str,
    key: &str,
    now: Ms,
) -> Result<Option<IdempotencyRecord>, StoreError> {
    view.row(
        "SELECT hash, result FROM idempotency WHERE scope = ?1 AND key = ?2 AND until > ?3",
        params![scope, key, now.as_i64()],
        |row| {
            let mut columns = ColumnReader::of(row);
            Ok(IdempotencyRecord { hash: columns.text()?, result: columns.text()? })
        },
    )
}

/// Records the first use of `key`.
pub(crate) fn put(
    tx: &mut StoreTx<'_>,
    scope: &str,
    key: &str,
    used: &IdempotencyRecord,
    until: Ms,
) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO idempotency (scope, key, hash, result, until) VALUES (?1, ?2, ?3, ?4, ?5)
         ON CONFLICT (scope, key) DO UPDATE SET hash = excluded.hash, result = excluded.result, until = excluded.until",
        params![scope, key, used.hash, used.result, until.as_i64()],
    )?;
    Ok(())
}
