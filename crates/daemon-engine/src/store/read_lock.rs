//! Runs many small queries under one read lock.
//! Spec: §8.8

use messaging_store::{StoreError, StoreReader};

/// Runs `read` while a statement stays open. Before a turn's first write, each query would otherwise lock and unlock the file.
pub(crate) fn with_read_lock<T>(
    view: &StoreReader<'_>,
    read: impl Fn() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    view.row("SELECT 1 FROM kv", (), |_| Ok(read()))?.unwrap_or_else(read)
}
