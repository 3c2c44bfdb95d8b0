//! Folds chat messages and queries for search.
//! Spec: §6.8

use messaging_core::search;
use messaging_store::{StoreError, StoreTx};

use crate::store::lines::{self, ChatMessageRow, ChatSearchTerms};

/// Returns a query's terms, if it has any.
pub(crate) fn fold_query(query: &str) -> Option<ChatSearchTerms> {
    ChatSearchTerms::of(&fold(query))
}

/// Folds a message's text and the names of its files.
pub(crate) fn fold_message(row: &ChatMessageRow) -> String {
    let names = row.files.iter().map(|file| file.name.as_untrusted());
    let texts: Vec<&str> = [row.text.as_str()].into_iter().chain(names).collect();
    fold(&texts.join("\n"))
}

/// Migrates the index entries of some more messages to today's folding. Returns whether there may be more.
pub(crate) fn reindex_next_batch(tx: &mut StoreTx<'_>) -> Result<bool, StoreError> {
    lines::reindex_next_batch(tx, fold_message)
}

fn fold(text: &str) -> String {
    // The tokenizer stops at a NUL.
    search::fold(&text.replace('\0', " "))
}
