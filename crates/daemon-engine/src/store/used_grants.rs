//! Table `spent`: the host's grants that were used, so that none is used twice. The sweep deletes the
//! expired ones.
//! Spec: §8.11 "Action grants"

use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreTx, params};

/// Marks a grant as used until `until`. Returns whether it was unused before.
pub(crate) fn spend(tx: &mut StoreTx<'_>, jti: &str, until: Ms) -> Result<bool, StoreError> {
    let rows = tx.execute(
        "INSERT INTO spent (jti, exp) VALUES (?1, ?2) ON CONFLICT (jti) DO NOTHING",
        params![jti, until.as_i64()],
    )?;
    Ok(rows == 1)
}
