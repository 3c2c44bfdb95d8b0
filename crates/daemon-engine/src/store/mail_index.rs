//! `inbox_found` and `sent_text_found`: the trigram indexes of each message's folded text.
//! Spec: §8.8
//!
//! Messages are indexed in the background, so that delivery does not wait for indexing. The highest
//! indexed row marks the progress, and a search scans all later rows.

use std::collections::BTreeSet;

use messaging_store::{StoreError, StoreReader, StoreTx, params};

use super::columns::{ColumnReader, to_db_integer};
use super::trigrams::{quote_phrase, short_word_query};

const TABLES: [&str; 2] = ["inbox", "sent_text"];
/// The maximum messages and bytes indexed in one step.
const STEP: (u32, usize) = (1_000, 1 << 20);
/// With more candidates than this, matches are so frequent that scanning the messages in order
/// finds them sooner.
const MOST_CANDIDATES: usize = 5_000;

/// Marks the entries that have this version's folding. No folded or lowercase text contains it.
const CURRENT_MARK: &str = "V12";

fn indexed_up_to(view: &StoreReader<'_>, table: &str) -> Result<i64, StoreError> {
    let sql = format!("SELECT rowid FROM {table}_found(?1) ORDER BY rowid DESC LIMIT 1");
    Ok(view.row(&sql, [CURRENT_MARK], |row| row.get(0))?.unwrap_or(0))
}

/// Migrates an index that has entries with an earlier folding, by emptying it. Replacing single entries would start a scrubbing at every step.
fn clear_if_outdated(tx: &mut StoreTx<'_>, table: &str) -> Result<(), StoreError> {
    let sql = format!("SELECT rowid FROM {table}_found ORDER BY rowid DESC LIMIT 1");
    let last_entry: i64 = tx.row(&sql, (), |row| row.get(0))?.unwrap_or(0);
    if last_entry > indexed_up_to(tx, table)? {
        tx.execute(
            &format!("INSERT INTO {table}_found ({table}_found) VALUES ('delete-all')"),
            (),
        )?;
    }
    Ok(())
}

/// Indexes the next messages, with `text_of` reading each one's JSON. Returns whether any are left.
pub(crate) fn index_next_batch(
    tx: &mut StoreTx<'_>,
    text_of: impl Fn(&str) -> String,
) -> Result<bool, StoreError> {
    let (most_rows, most_bytes) = STEP;
    let mut has_more = false;
    for table in TABLES {
        clear_if_outdated(tx, table)?;

        let mut texts = Vec::new();
        let mut bytes = 0;
        let sql =
            format!("SELECT rowid, message FROM {table} WHERE rowid > ?1 ORDER BY rowid LIMIT ?2");
        tx.for_each_row(&sql, params![indexed_up_to(tx, table)?, most_rows], |row| {
            let mut columns = ColumnReader::of(row);
            let rowid = columns.row_id()?;
            let message = columns.text().unwrap_or_default();
            bytes += message.len();
            // The tokenizer stops at a NUL.
            let text = messaging_core::search::fold(&text_of(&message).replace('\0', " "));
            texts.push((rowid, format!("{text}\n\n{CURRENT_MARK}")));
            Ok(bytes < most_bytes)
        })?;
        has_more |= bytes >= most_bytes || texts.len() == most_rows as usize;
        for (rowid, text) in texts {
            tx.execute(
                &format!("INSERT INTO {table}_found (rowid, text) VALUES (?1, ?2)"),
                params![rowid, text],
            )?;
        }
    }
    Ok(has_more)
}

/// Removes up to `limit` deleted messages from each index. Returns the larger count.
pub(crate) fn prune_deleted(tx: &mut StoreTx<'_>, limit: u32) -> Result<usize, StoreError> {
    let mut max_removed = 0;
    for table in TABLES {
        // Newest first, because `sent_text` may reuse its highest row ids.
        let sql = format!(
            "DELETE FROM {table}_found WHERE rowid IN (SELECT found.rowid FROM {table}_found AS found
               WHERE NOT EXISTS (SELECT 1 FROM {table} WHERE {table}.rowid = found.rowid) ORDER BY found.rowid DESC LIMIT ?1)"
        );
        max_removed = max_removed.max(tx.execute(&sql, params![limit])?);
    }
    Ok(max_removed)
}

/// Rewrites some pages of each index that still has the words of a deleted message. Returns whether any had.
///
/// These indexes cannot use `secure-delete`, because they do not know a deleted row's text. FTS5 lists
/// such rows in records with ids from 2^53, until a merge drops them.
pub(crate) fn scrub_next_batch(tx: &mut StoreTx<'_>) -> Result<bool, StoreError> {
    let mut has_scrubbed = false;
    for table in TABLES {
        let sql = format!("SELECT 1 FROM {table}_found_data WHERE id >= 1 << 53 LIMIT 1");
        if tx.row(&sql, (), |_| Ok(()))?.is_some() {
            tx.execute(
                &format!("INSERT INTO {table}_found ({table}_found, rank) VALUES ('merge', -1000)"),
                (),
            )?;
            has_scrubbed = true;
        }
    }
    Ok(has_scrubbed)
}

/// Lists the ids of the messages that may contain every folded word. `None` if the index does
/// not narrow the search.
pub(crate) fn candidates(
    view: &StoreReader<'_>,
    words: &[String],
) -> Result<Option<Vec<String>>, StoreError> {
    let mut trigrams = BTreeSet::new();
    for word in words.iter().flat_map(|word| word.split('\0')) {
        trigrams.extend(word.chars().collect::<Vec<_>>().windows(3).map(String::from_iter));
    }
    let phrases: Vec<_> = trigrams.iter().take(64).map(|trigram| quote_phrase(trigram)).collect();
    let longest =
        words.iter().flat_map(|word| word.split('\0')).max_by_key(|word| word.chars().count());

    let mut ids = BTreeSet::new();
    for table in TABLES {
        let query = match longest {
            Some(word) if phrases.is_empty() => short_word_query(view, table, word)?,
            _ => Some(phrases.join(" AND ")),
        };
        let Some(query) = query else { return Ok(None) };
        let sql = format!(
            "SELECT id FROM {table}_found(?1) AS found CROSS JOIN {table} ON {table}.rowid = found.rowid
             UNION ALL SELECT id FROM {table} WHERE rowid > ?2 LIMIT ?3"
        );
        // An empty phrase matches nothing, whereas an empty query is an error.
        let query = if query.is_empty() { quote_phrase("") } else { query };
        let values =
            params![query, indexed_up_to(view, table)?, to_db_integer(MOST_CANDIDATES as u64)];
        ids.extend(view.rows(&sql, values, |row| row.get::<_, String>(0))?);
    }
    Ok((ids.len() < MOST_CANDIDATES).then(|| ids.into_iter().collect()))
}
