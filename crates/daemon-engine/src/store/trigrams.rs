//! Builds the queries for the trigram indexes of chats and mail.
//! Spec: §8.8

use messaging_store::{StoreError, StoreReader, params};

/// The maximum number of trigrams in one query.
const MOST_TRIGRAMS: u32 = 400;

/// Quotes a text as a literal phrase.
pub(super) fn quote_phrase(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}

/// Builds the query for a word of one or two letters, from the trigrams of `table` that start with it. Each indexed
/// text is padded, so that its last letters start one too.
///
/// The query is empty if no text has the word, and `None` if the word is so common that a scan finds it sooner.
pub(super) fn short_word_query(
    view: &StoreReader<'_>,
    table: &str,
    word: &str,
) -> Result<Option<String>, StoreError> {
    let sql = format!(
        "SELECT term FROM {table}_terms WHERE term >= ?1 AND term < ?1 || char(1114111) LIMIT ?2"
    );
    let phrases = view.rows(&sql, params![word, MOST_TRIGRAMS + 1], |row| {
        Ok(quote_phrase(&row.get::<_, String>(0)?))
    })?;
    Ok((phrases.len() <= MOST_TRIGRAMS as usize).then(|| phrases.join(" OR ")))
}
