//! Builds the text that the search indexes hold, in which older versions also find their words.
//! Spec: §8.8, docs/decisions/0014-chat-search-index.md

use messaging_core::search;

/// Appends the folded form of each word of `text` that an older version, with `older_fold`, spells differently.
pub(crate) fn with_both_folds(text: &str, older_fold: fn(&str) -> String) -> String {
    // The tokenizer stops at a NUL.
    let text = text.replace('\0', " ");
    let mut indexed = older_fold(&text);
    for word in text.split_whitespace().filter(|word| !word.is_ascii()) {
        let folded = search::fold(word);
        if folded != older_fold(word) {
            indexed.extend(["\n", &folded]);
        }
    }
    indexed
}
