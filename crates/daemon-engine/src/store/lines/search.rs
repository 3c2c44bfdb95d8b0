//! Searches chat messages: every term must occur somewhere in the folded text.
//! Spec: §8.2 `search`, §6.8
//!
//! A term of three or more characters is looked up in the trigram index as a quoted phrase, so that
//! nothing in it is parsed as query syntax. For a shorter term, the newest messages are scanned
//! directly. If the term is rare, the index is then queried for the trigrams that start with it:
//! indexed text ends with two line feeds, so every character starts a trigram. A small room is
//! scanned in full. Each scan stops at the per-call limit, and the caller is then told that there
//! is more.

use std::collections::BTreeSet;

use messaging_core::ids::Ulid;
use messaging_store::{Row, StoreError, StoreReader, params};

use super::{ChatMessageRow, ChatTable, read};
use crate::store::channels;
use crate::store::columns::{ColumnResult, to_db_integer};
use crate::store::rooms::RoomKey;
use crate::store::trigrams::{quote_phrase, short_word_query};

/// Returns a folded text in its indexed form.
pub(super) fn to_index_form(fold: &str) -> String {
    format!("{fold}\n\n")
}

/// The folded, non-empty search terms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChatSearchTerms(Vec<String>);

impl ChatSearchTerms {
    /// Splits a folded query on whitespace. Returns `None` if it has no terms.
    pub(crate) fn of(fold: &str) -> Option<Self> {
        let terms: Vec<String> = fold.split_whitespace().map(str::to_owned).collect();
        (!terms.is_empty()).then_some(Self(terms))
    }

    /// Whether every term occurs in a folded text.
    pub(crate) fn all_occur_in(&self, fold: &str) -> bool {
        self.0.iter().all(|term| fold.contains(term.as_str()))
    }

    /// Builds the index query, or `None` if no term is long enough for the index.
    fn index_query(&self) -> Option<String> {
        let indexable_terms = self.0.iter().filter(|term| term.chars().count() >= TRIGRAM);
        let phrases: Vec<String> = indexable_terms.map(|term| quote_phrase(term)).collect();
        (!phrases.is_empty()).then(|| phrases.join(" AND "))
    }

    /// Returns the longest term.
    fn longest(&self) -> &str {
        self.0.iter().max_by_key(|term| term.chars().count()).map_or("", String::as_str)
    }
}

/// The limits of one scan.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ChatScanBudget {
    pub(crate) lines: u32,
    /// The maximum bytes of text. The last message may exceed the limit.
    pub(crate) bytes: usize,
}

impl ChatScanBudget {
    /// The limits for one call, which keep the daemon responsive.
    pub(crate) const ONE_CALL: Self = Self { lines: 20_000, bytes: 8 << 20 };

    /// Charges a message of `bytes` bytes to the limits. Returns false if they are exhausted.
    fn take(&mut self, bytes: usize) -> bool {
        if self.lines == 0 || self.bytes == 0 {
            return false;
        }
        self.lines -= 1;
        self.bytes = self.bytes.saturating_sub(bytes);
        true
    }
}

/// Finds at most `limit` messages that contain every term, newest first, optionally in one room.
/// Also returns whether some messages were left unscanned.
pub(crate) fn find(
    view: &StoreReader<'_>,
    table: ChatTable,
    terms: &ChatSearchTerms,
    room: Option<&RoomKey>,
    limit: usize,
    looks: ChatScanBudget,
) -> Result<(Vec<ChatMessageRow>, bool), StoreError> {
    let channels = channels::ids(view)?;
    let mut search_state =
        ChatSearchState { view, table, terms, room, channels, limit, looks, found: Vec::new() };
    let is_small_room = match room {
        Some(room) => !is_large_room(view, table, room)?,
        None => false,
    };
    let index_query = terms.index_query();
    let unscanned_below_seq = match &index_query {
        Some(_) if !is_small_room => Some(u64::MAX),
        _ => search_state.scan(u64::MAX, if is_small_room { u32::MAX } else { RECENT })?,
    };
    let is_incomplete = match (unscanned_below_seq, index_query) {
        (None, _) => false,
        (Some(unscanned_below_seq), Some(index_query)) => {
            search_state.query_index(&index_query, unscanned_below_seq)?
        }
        (Some(unscanned_below_seq), None) => {
            match short_word_query(view, table.name(), terms.longest())? {
                Some(trigrams) if trigrams.is_empty() => false,
                Some(trigrams) => search_state.query_index(&trigrams, unscanned_below_seq)?,
                // Too many trigrams start with the term, so it is common enough to scan for.
                None => search_state.scan(unscanned_below_seq, u32::MAX)?.is_some(),
            }
        }
    };
    Ok((search_state.found, is_incomplete))
}

/// The state of a search in progress.
struct ChatSearchState<'v> {
    view: &'v StoreReader<'v>,
    table: ChatTable,
    terms: &'v ChatSearchTerms,
    room: Option<&'v RoomKey>,
    /// The existing channels. Messages of other channels are being deleted.
    channels: BTreeSet<Ulid>,
    limit: usize,
    looks: ChatScanBudget,
    found: Vec<ChatMessageRow>,
}

impl ChatSearchState<'_> {
    /// Adds a matching message to the results, if its room is being searched.
    fn add_match(&mut self, row: &Row<'_>) -> ColumnResult<()> {
        let line = read(row)?;
        let is_searched_room = match (self.room, &line.room) {
            (Some(room), of) => of == room,
            (None, RoomKey::Channel(id)) => self.channels.contains(id),
            (None, RoomKey::Dm(_)) => true,
        };
        if is_searched_room {
            self.found.push(line);
        }
        Ok(())
    }

    /// Scans up to `lines` messages before sequence number `below`. If a limit stopped the scan,
    /// returns the number to continue from.
    fn scan(&mut self, below: u64, lines: u32) -> Result<Option<u64>, StoreError> {
        let mut scan_budget = ChatScanBudget { lines: lines.min(self.looks.lines), ..self.looks };
        let mut last_scanned_seq = below;
        let mut scanned_all = true;
        let kind = self.room.map(RoomKey::kind);
        let id = self.room.map(RoomKey::id);
        let room_filter =
            if self.room.is_some() { "room_kind = ?2 AND room_id = ?3 AND" } else { "" };
        self.view.for_each_row(
            &format!(
                "SELECT {}, fold FROM {} WHERE {} AND {room_filter} seq < ?1 AND (?2 IS NULL OR ?3 IS NOT NULL)
                 ORDER BY seq DESC",
                self.table.columns(),
                self.table.name(),
                self.table.visible()
            ),
            params![to_db_integer(below), kind, id],
            |row| {
                let folded_text = row.get_ref(FOLD)?.as_str()?;
                scanned_all = scan_budget.take(folded_text.len());
                if !scanned_all {
                    return Ok(false);
                }
                last_scanned_seq = u64::try_from(row.get::<_, i64>(SEQ)?).unwrap_or(0);
                if self.terms.all_occur_in(folded_text) {
                    self.add_match(row)?;
                }
                Ok(self.found.len() < self.limit)
            },
        )?;
        Ok((!scanned_all).then_some(last_scanned_seq))
    }

    /// Queries the index for messages before sequence number `below`. Returns whether a limit left
    /// some candidates unscanned.
    fn query_index(&mut self, query: &str, below: u64) -> Result<bool, StoreError> {
        let mut scan_budget = self.looks;
        let mut scanned_all = true;
        self.view.for_each_row(
            &format!(
                "SELECT {}, {name}.fold FROM {name}_found JOIN {name} ON seq = {name}_found.rowid
                 WHERE {name}_found MATCH ?1 AND {name}_found.rowid < ?2 AND {} ORDER BY {name}_found.rowid DESC",
                self.table.columns(),
                self.table.visible(),
                name = self.table.name()
            ),
            params![query, to_db_integer(below)],
            |row| {
                let folded_text = row.get_ref(FOLD)?.as_str()?;
                scanned_all = scan_budget.take(folded_text.len());
                // Recheck all terms: a text may match one term's trigrams but lack the short terms.
                if scanned_all && self.terms.all_occur_in(folded_text) {
                    self.add_match(row)?;
                }
                Ok(scanned_all && self.found.len() < self.limit)
            },
        )?;
        Ok(!scanned_all)
    }
}

/// Whether scanning a room costs more than querying the index.
fn is_large_room(
    view: &StoreReader<'_>,
    table: ChatTable,
    room: &RoomKey,
) -> Result<bool, StoreError> {
    let row_past_threshold = view.row(
        &format!(
            "SELECT 1 FROM {} WHERE room_kind = ?1 AND room_id = ?2 LIMIT 1 OFFSET ?3",
            table.name()
        ),
        params![room.kind(), room.id(), SMALL_ROOM],
        |_| Ok(()),
    )?;
    Ok(row_past_threshold.is_some())
}

/// The index of the sequence number in [`ChatTable::columns`].
const SEQ: usize = 1;
/// The index of the folded text, which follows [`ChatTable::columns`].
pub(super) const FOLD: usize = 24;
/// The number of recent messages scanned for a short term before the index is queried.
const RECENT: u32 = 2_000;
/// The number of characters in an index entry.
const TRIGRAM: usize = 3;
/// The maximum number of messages in a room that is scanned in full.
const SMALL_ROOM: u32 = 5_000;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folded_text_column_index_follows_the_listed_columns() {
        let columns = ChatTable::Copies.columns();
        let columns: Vec<&str> = columns.split(',').map(str::trim).collect();
        assert_eq!((columns.len(), columns[SEQ]), (FOLD, "seq"));
    }

    #[test]
    fn search_terms_are_always_quoted() {
        let phrases = |fold: &str| ChatSearchTerms::of(fold).unwrap().index_query();
        assert_eq!(
            phrases("one-two \"or\" not*").as_deref(),
            Some("\"one-two\" AND \"\"\"or\"\"\" AND \"not*\"")
        );
        assert_eq!(phrases("日本 ab"), None);
        assert_eq!(ChatSearchTerms::of(" \t"), None);
    }
}
