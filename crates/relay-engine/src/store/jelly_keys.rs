//! The table `dir_jelly_keys`: the account service keys fetched so far, stored so that a restart
//! needs no network.
//! Spec: §15.10 "Admission", §7

use messaging_core::directory::{ArchivedKey, JellyKey, KeyWindow};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::{IdColumn, saturating_i64};

pub(crate) fn all(view: &StoreReader<'_>) -> Result<Vec<(String, ArchivedKey)>, StoreError> {
    view.rows(
        "SELECT kid, x, nbf, retired_at, revoked_at, checked_at FROM dir_jelly_keys ORDER BY kid",
        (),
        |row| {
            let read_seconds = |index| {
                let seconds = row.get::<_, Option<i64>>(index)?;
                Ok::<_, rusqlite::Error>(seconds.and_then(|seconds| u64::try_from(seconds).ok()))
            };
            let retired_at = read_seconds(3)?;
            let revoked_at = read_seconds(4)?;
            let window = read_seconds(2)?.map(|nbf| KeyWindow { nbf, retired_at, revoked_at });
            let IdColumn(x) = row.get(1)?;
            let checked_at = Ms::from_i64(row.get(5)?);
            Ok((row.get(0)?, ArchivedKey { key: JellyKey::new(x, window), checked_at }))
        },
    )
}

pub(crate) fn put(tx: &mut StoreTx<'_>, kid: &str, held: &ArchivedKey) -> Result<(), StoreError> {
    let window = held.key.window;
    tx.execute(
        "INSERT INTO dir_jelly_keys(kid, x, nbf, retired_at, revoked_at, checked_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6)
         ON CONFLICT(kid) DO UPDATE SET x = excluded.x, nbf = excluded.nbf, retired_at = excluded.retired_at,
             revoked_at = excluded.revoked_at, checked_at = excluded.checked_at",
        params![
            kid,
            held.key.x.as_str(),
            window.map(|window| saturating_i64(window.nbf)),
            window.and_then(|window| window.retired_at).map(saturating_i64),
            window.and_then(|window| window.revoked_at).map(saturating_i64),
            held.checked_at.as_i64(),
        ],
    )?;
    Ok(())
}
