//! Folds chat messages and queries for search, and updates what older versions have indexed.
//! Spec: §6.8

use messaging_core::search;
use messaging_store::{StoreError, StoreTx};
use unicode_normalization::UnicodeNormalization as _;

use crate::store::indexed_text;
use crate::store::lines::{self, ChatMessageRow, ChatSearchTerms};

/// Returns a query's terms. A second set, if any, finds the messages that still wait to be indexed again.
pub(crate) fn fold_query(query: &str) -> Vec<ChatSearchTerms> {
    let query = query.replace('\0', " ");
    let mut folds = vec![search::fold(&query), older_fold(&query)];
    folds.dedup();
    folds.iter().filter_map(|fold| ChatSearchTerms::of(fold)).collect()
}

/// Folds a message's text and the names of its files.
pub(crate) fn fold_message(row: &ChatMessageRow) -> String {
    let names = row.files.iter().map(|file| file.name.as_untrusted());
    let texts: Vec<&str> = [row.text.as_str()].into_iter().chain(names).collect();
    indexed_text::with_both_folds(&texts.join("\n"), older_fold)
}

/// Indexes some more of the messages that an older version has stored. Returns whether there may be more.
pub(crate) fn reindex_next_batch(tx: &mut StoreTx<'_>) -> Result<bool, StoreError> {
    lines::reindex_next_batch(tx, fold_message)
}

/// Folds as the versions before schema 11 do.
fn older_fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let lowercase = text.nfkc().flat_map(char::to_lowercase);
    lowercase.map(|c| if c == 'ς' { 'σ' } else { c }).nfkc().collect()
}
