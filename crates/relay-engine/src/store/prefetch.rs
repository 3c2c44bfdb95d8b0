//! What a turn's `send` and `recv.ack` frames need to know, read from PostgreSQL in one round trip. Their writes can then be
//! deferred to the commit.
//! Spec: §7 "Group commit"

use std::collections::BTreeSet;

use messaging_core::ids::Ulid;
use messaging_store::{StoreError, StoreReader};

use super::IdColumn;
use super::queue::QueuePosition;

/// Prefetched lookup results. Code that changes a row removes its result here; a row without one is
/// read or written as usual.
#[derive(Debug, Default)]
pub(crate) struct PrefetchedRows {
    /// IDs that are not in `seen` for any sender.
    pub(crate) new_ids: BTreeSet<Ulid>,
    /// Positions that exist in `queue`.
    pub(crate) queued: BTreeSet<QueuePosition>,
}

impl PrefetchedRows {
    pub(crate) fn read(
        view: &StoreReader<'_>,
        ids: BTreeSet<Ulid>,
        places: &[QueuePosition],
    ) -> Result<Self, StoreError> {
        let lists = [
            ids.iter().map(Ulid::as_str).collect::<Vec<_>>().join(","),
            places.iter().map(QueuePosition::to_string).collect::<Vec<_>>().join(","),
        ];
        let mut prefetched = Self { new_ids: ids, queued: BTreeSet::new() };
        if lists.iter().all(String::is_empty) {
            return Ok(prefetched);
        }
        view.for_each_row(
            "SELECT id, NULL::bigint FROM seen WHERE id = ANY(string_to_array(?1, ','))
             UNION ALL SELECT NULL, pos FROM queue WHERE pos = ANY(string_to_array(?2, ',')::bigint[])",
            lists,
            |row| {
                match row.get::<_, Option<IdColumn<Ulid>>>(0)? {
                    Some(IdColumn(id)) => prefetched.new_ids.remove(&id),
                    None => prefetched.queued.insert(row.get(1)?),
                };
                Ok(true)
            },
        )?;
        Ok(prefetched)
    }
}
