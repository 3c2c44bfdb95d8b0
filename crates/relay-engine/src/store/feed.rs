//! The table `dir_feed`: how far the account service's deletions were read.
//! Spec: §15.10 "Erasure", §7

use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader, StoreTx, params};

/// How far the feed was read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FeedCursor {
    /// The cursor to resume from, or `None` before the first page.
    pub(crate) cursor: Option<String>,
    /// When a page was last read.
    pub(crate) last_ok: Option<Ms>,
    /// When the feed outage began. After a long outage it is kept until the sweep has finished.
    pub(crate) gap_from: Option<Ms>,
    /// The account service does not know this relay.
    pub(crate) unauthorized: bool,
    /// The polling interval that the account service requested, in ms, if any.
    pub(crate) poll_ms: Option<u64>,
}

const GET: &str = "SELECT cursor, last_ok_at, gap_from, unauthorized, (SELECT value FROM meta \
                   WHERE key = 'feed_poll_ms') FROM dir_feed";

pub(crate) fn get(view: &StoreReader<'_>) -> Result<FeedCursor, StoreError> {
    let feed_position = view.row(GET, (), |row| {
        let read_time = |index: usize| {
            Ok::<_, rusqlite::Error>(row.get::<_, Option<i64>>(index)?.map(Ms::from_i64))
        };
        Ok(FeedCursor {
            cursor: row.get(0)?,
            last_ok: read_time(1)?,
            gap_from: read_time(2)?,
            unauthorized: row.get(3)?,
            poll_ms: row.get::<_, Option<String>>(4)?.and_then(|ms| ms.parse().ok()),
        })
    })?;
    Ok(feed_position.unwrap_or_default())
}

pub(crate) fn put(tx: &mut StoreTx<'_>, place: &FeedCursor) -> Result<(), StoreError> {
    tx.execute(
        "INSERT INTO dir_feed(id, cursor, last_ok_at, gap_from, unauthorized) VALUES (1, ?1, ?2, ?3, ?4)
         ON CONFLICT(id) DO UPDATE SET cursor = excluded.cursor, last_ok_at = excluded.last_ok_at,
         gap_from = excluded.gap_from, unauthorized = excluded.unauthorized",
        params![
            place.cursor,
            place.last_ok.map(Ms::as_i64),
            place.gap_from.map(Ms::as_i64),
            place.unauthorized
        ],
    )?;
    tx.execute(
        "INSERT INTO meta(key, value) VALUES ('feed_poll_ms', ?1) ON CONFLICT(key) DO UPDATE SET \
         value = excluded.value",
        [place.poll_ms.map(|ms| ms.to_string()).unwrap_or_default()],
    )?;
    Ok(())
}
