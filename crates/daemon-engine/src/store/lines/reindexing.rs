//! Migrates the index entries of chat messages to today's folding, in small steps.
//! Spec: §8.8

use messaging_store::{StoreError, StoreTx, params};

use super::search::{FOLD, to_index_form};
use super::{ChatMessageRow, ChatTable, read};
use crate::store::columns::to_db_integer;
use crate::store::kv;

/// The bytes of text that one step checks in a table.
const STEP_BYTES: usize = 512 << 10;
/// What reading a row costs beside its text, in bytes.
const ROW_BYTES: usize = 128;
/// How many times dearer it is to replace an entry than to check it.
const REPLACEMENT_FACTOR: usize = 16;

/// Indexes the next messages again, if `fold_of` differs from their entry. Returns whether there may be more.
pub(crate) fn reindex_next_batch(
    tx: &mut StoreTx<'_>,
    fold_of: fn(&ChatMessageRow) -> String,
) -> Result<bool, StoreError> {
    let mut has_more = false;
    for table in ChatTable::BOTH {
        let progress_key = format!("{}{}", kv::SEARCH_SEQ_PREFIX, table.name());
        let sql = format!(
            "SELECT {}, fold FROM {} WHERE seq > ?1 ORDER BY seq",
            table.columns(),
            table.name()
        );
        let mut outdated = Vec::new();
        let mut last_seq = None;
        let mut cost = 0;
        tx.for_each_row(&sql, params![to_db_integer(kv::get_number(tx, &progress_key)?)], |row| {
            // A damaged row must not stop the daemon's timers.
            let Ok(message) = read(row) else { return Ok(true) };
            let fold = fold_of(&message);
            let is_current = row.get_ref(FOLD)?.as_bytes()? == to_index_form(&fold).as_bytes();
            cost += (ROW_BYTES + fold.len()) * if is_current { 1 } else { REPLACEMENT_FACTOR };
            last_seq = Some(message.seq);
            outdated.extend((!is_current).then_some((message, fold)));
            Ok(cost < STEP_BYTES)
        })?;
        has_more |= cost >= STEP_BYTES;

        for (message, fold) in outdated {
            replace_entry(tx, &message, &fold)?;
        }
        let Some(last_seq) = last_seq else { continue };
        kv::set(tx, &progress_key, &last_seq.to_string())?;
    }
    Ok(has_more)
}

/// Indexes a message under `fold`, instead of its stored one.
pub(super) fn replace_entry(
    tx: &mut StoreTx<'_>,
    row: &ChatMessageRow,
    fold: &str,
) -> Result<(), StoreError> {
    let table = row.table().name();
    let seq = to_db_integer(row.seq);
    let indexed_text = to_index_form(fold);

    tx.execute(
        &format!(
            "INSERT INTO {table}_found ({table}_found, rowid, fold) SELECT 'delete', seq, fold \
             FROM {table} WHERE seq = ?1"
        ),
        params![seq],
    )?;
    tx.execute(
        &format!("UPDATE {table} SET fold = ?2 WHERE seq = ?1"),
        params![seq, indexed_text],
    )?;
    tx.execute(
        &format!("INSERT INTO {table}_found (rowid, fold) VALUES (?1, ?2)"),
        params![seq, indexed_text],
    )?;
    Ok(())
}
