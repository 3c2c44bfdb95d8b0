//! Searches the person's mail, and exports mail and chat in order.
//! Spec: §8.2, docs/decisions/0013-sent-text-is-kept.md
//!
//! One call scans a limited number of messages, so that the daemon stays responsive. The caller
//! continues from the cursor.

use messaging_core::b64;
use messaging_core::ids::Ulid;
use messaging_core::json::{self, utf16_cut};
use messaging_core::peer_text::PeerText;
use messaging_core::search::{fold, unfolded_offset};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::line::LINE_BYTES;
use messaging_ipc::methods::archive::{Held, HeldMail, HeldPage, MailHits};
use messaging_ipc::scalars::Target;
use messaging_ipc::shapes::Direction;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde_json::Value;

use crate::access::Permit;
use crate::agents::tasks::view;
use crate::clients::views;
use crate::people::chats::{self, ChannelNameCache};
use crate::store::archive::{self, ALL, ArchiveCursor, ArchiveFilter, ArchiveTable, MAIL};
use crate::store::lines::ChatTable;
use crate::store::mail_copies;
use crate::store::{channels, inbox, lines, mail_index, sent_text};

/// Builds the filter of a call. `None` means that nothing can match, as for an unknown channel.
pub(crate) fn build_filter<'a>(
    view: &StoreReader<'_>,
    with: Option<&'a Target>,
    since: Option<Ms>,
) -> Result<Option<ArchiveFilter<'a>>, StoreError> {
    let since = since.unwrap_or_default();
    Ok(Some(match with {
        None => ArchiveFilter { since, ..ArchiveFilter::default() },
        Some(Target::Person(person)) => {
            ArchiveFilter { since, person: Some(person), ..ArchiveFilter::default() }
        }
        Some(Target::Agent(address)) => ArchiveFilter {
            since,
            person: Some(&address.person),
            agent: Some(&address.session),
            label: address.label.as_ref(),
            ..ArchiveFilter::default()
        },
        Some(Target::Channel(name)) => match channels::by_local_name(view, name)? {
            Some(held) => {
                ArchiveFilter { since, channel: Some(held.record.id), ..ArchiveFilter::default() }
            }
            None => return Ok(None),
        },
    }))
}

/// Finds mail that contains every word of `query`, newest first.
pub(crate) fn search(
    view: &StoreReader<'_>,
    query: &str,
    filter: &ArchiveFilter<'_>,
    mut from: Option<ArchiveCursor>,
    limit: usize,
) -> Result<MailHits, StoreError> {
    let words: Vec<String> = fold(query).split_whitespace().map(str::to_owned).collect();
    let ids = mail_index::candidates(view, &words)?.map(|ids| Value::from(ids).to_string());
    let filter = &ArchiveFilter { ids: ids.as_deref(), ..*filter };
    let mut hits = Vec::new();
    let mut scanned_count = 0;
    let mut bytes = 0;
    loop {
        let cursors = archive::list_cursors(view, MAIL, filter, true, from.as_ref(), STEP)?;
        let is_last_batch = cursors.len() < STEP;
        for place in cursors {
            if hits.len() == limit || scanned_count >= LOOKS || bytes >= LOOK_BYTES {
                return Ok(MailHits { hits, cursor: encode_cursor(from.as_ref()) });
            }
            if let Some((mut mail, message)) = load(view, &place)? {
                let text = message.as_ref().map(views::message_text).unwrap_or_default();
                scanned_count += 1;
                bytes += text.len();
                if let Some(excerpt) = excerpt(&text, &words) {
                    mail.history = None;
                    mail.excerpt = Some(PeerText::new(excerpt));
                    hits.push(mail);
                }
            }
            from = Some(place);
        }
        if is_last_batch {
            return Ok(MailHits { hits, cursor: None });
        }
    }
}

/// Indexes some more mail for [`search`], and returns whether any is left.
pub(crate) fn index_next_batch(tx: &mut StoreTx<'_>) -> Result<bool, StoreError> {
    mail_index::index_next_batch(tx, |message| {
        views::message_text(&serde_json::from_str(message).unwrap_or_default())
    })
}

/// Returns the next page of all mail and chat messages, oldest first.
pub(crate) fn page(
    view: &StoreReader<'_>,
    filter: &ArchiveFilter<'_>,
    mut from: Option<ArchiveCursor>,
    limit: usize,
    with_copies: bool,
) -> Result<HeldPage, StoreError> {
    let tables: Vec<_> =
        ALL.iter().copied().chain(with_copies.then_some(ArchiveTable::Copies)).collect();
    let cursors = archive::list_cursors(view, &tables, filter, false, from.as_ref(), limit)?;
    let mut channel_names = ChannelNameCache::default();
    let mut is_page_full = cursors.len() == limit;
    let mut entries = Vec::new();
    let mut bytes_left = PAGE_BYTES;
    for place in cursors {
        if let Some(entry) = load_entry(view, &mut channel_names, &place)? {
            let bytes = messaging_ipc::line::print(&entry).len();
            if bytes > bytes_left && !entries.is_empty() {
                is_page_full = true;
                break;
            }
            bytes_left = bytes_left.saturating_sub(bytes);
            entries.push(entry);
        }
        from = Some(place);
    }
    let page = HeldPage {
        entries,
        cursor: if is_page_full { encode_cursor(from.as_ref()) } else { None },
    };
    Ok(page)
}

/// Loads the whole entry at a cursor; `None` if retention has deleted it.
fn load_entry(
    view: &StoreReader<'_>,
    names: &mut ChannelNameCache,
    place: &ArchiveCursor,
) -> Result<Option<Held>, StoreError> {
    let table = match place.table {
        ArchiveTable::Inbox | ArchiveTable::Sent => {
            return Ok(load_with_message(view, place)?.map(Held::Mail));
        }
        ArchiveTable::Lines => ChatTable::Originals,
        ArchiveTable::Copies => ChatTable::Copies,
    };

    let row =
        lines::with_id(view, &[table], &place.id)?.into_iter().find(|row| row.filed_at == place.at);
    let Some(row) = row else { return Ok(None) };
    let room = names.resolve_room(view, &row.room)?;
    Ok(room.map(|room| Held::Line(chats::to_chat_line(row, room))))
}

/// Returns an agent's message with its content. Looks in received mail first, then in sent mail.
pub(crate) fn message(view: &StoreReader<'_>, id: Ulid) -> Result<Option<HeldMail>, StoreError> {
    let load_from_table = |table| load_with_message(view, &ArchiveCursor { at: Ms(0), id, table });
    load_from_table(ArchiveTable::Inbox)?
        .map_or_else(|| load_from_table(ArchiveTable::Sent), |mail| Ok(Some(mail)))
}

fn load_with_message(
    view: &StoreReader<'_>,
    place: &ArchiveCursor,
) -> Result<Option<HeldMail>, StoreError> {
    let Some((mut mail, message)) = load(view, place)? else { return Ok(None) };
    mail.message = message.as_ref().map(view::to_a2a_object).transpose()?;
    Ok(Some(mail))
}

/// Loads a message and, if stored, its content; `None` if retention has deleted it.
fn load(
    view: &StoreReader<'_>,
    place: &ArchiveCursor,
) -> Result<Option<(HeldMail, Option<Value>)>, StoreError> {
    match place.table {
        ArchiveTable::Inbox => {
            let Some(row) = inbox::by_id(view, &place.id)? else { return Ok(None) };
            let message = inbox::message(view, &Permit::for_person(&row))?;
            let peer = views::peer(
                &row.from_person,
                row.from_device,
                &row.from_label,
                row.from_agent.as_ref(),
            );
            let mail = HeldMail {
                id: row.id,
                at: row.arrived_at,
                direction: Direction::In,
                session: row.session_name,
                peer,
                message_id: PeerText::new(row.message_id),
                context_id: PeerText::new(row.context_id),
                task_id: row.task_id,
                reply_to: row.reply_to,
                stage: if row.state.withheld.is_some() { Stage::Held } else { row.stage },
                code: None,
                sent_at: row.ts,
                history: None,
                excerpt: None,
                message: None,
            };
            Ok(Some((mail, message)))
        }
        ArchiveTable::Sent => {
            let Some(row) = mail_copies::message(view, &place.id)? else { return Ok(None) };
            let history = views::stage_history(&row);
            let peer =
                views::peer(&row.to_person, row.to_device, &row.to_label, row.to_agent.as_ref());
            let Some(session) = row.session_name else { return Ok(None) };
            let mail = HeldMail {
                id: row.id,
                at: row.ts,
                direction: Direction::Out,
                session,
                peer,
                message_id: PeerText::new(row.message_id),
                context_id: PeerText::new(row.context_id),
                task_id: row.task_id,
                reply_to: row.reply_to,
                stage: row.stage,
                code: row.code,
                sent_at: row.ts,
                history: Some(history),
                excerpt: None,
                message: None,
            };
            Ok(Some((mail, sent_text::get(view, &place.id)?)))
        }
        ArchiveTable::Lines | ArchiveTable::Copies => Ok(None),
    }
}

/// Returns the text around the first search word, if the text contains all the words.
fn excerpt(text: &str, words: &[String]) -> Option<String> {
    let folded_text = fold(text);
    let first_word = words.first()?;
    if !words.iter().all(|word| folded_text.contains(word.as_str())) {
        return None;
    }

    let match_offset = unfolded_offset(text, folded_text.find(first_word.as_str())?);
    let chars_before_match = text.get(..match_offset)?.chars().count();
    let excerpt_start = chars_before_match.saturating_sub(BEFORE_CHARS);
    let excerpt_text: String = text.chars().skip(excerpt_start).collect();
    let leading_ellipsis = if excerpt_start > 0 { "…" } else { "" };
    Some(format!("{leading_ellipsis}{}", utf16_cut(&excerpt_text, views::PREVIEW_UNITS)))
}

/// Encodes a position as a cursor string for callers.
fn encode_cursor(place: Option<&ArchiveCursor>) -> Option<String> {
    let text = serde_json::to_vec(place?).ok()?;
    Some(b64::encode(&text))
}

/// Decodes a caller's cursor string. Returns `None` if it is invalid.
pub(crate) fn decode_cursor(cursor: &str) -> Option<ArchiveCursor> {
    json::decode(&json::parse(&b64::decode(cursor).ok()?, CURSOR_BYTES).ok()?).ok()
}

/// The size limit of a cursor's JSON, with some headroom.
const CURSOR_BYTES: usize = 128;
/// The number of positions read per query.
const STEP: usize = 200;
/// The maximum number of messages that one search scans.
const LOOKS: usize = 2_000;
/// The maximum bytes of text that one search scans. The last message may exceed the limit.
const LOOK_BYTES: usize = 8 << 20;
/// The size limit of a page, in bytes: the limit of one IPC line, minus room for the rest of the
/// response.
const PAGE_BYTES: usize = LINE_BYTES - 1_048_576;
/// Characters that an excerpt shows before the match.
const BEFORE_CHARS: usize = 40;

#[cfg(test)]
mod tests {
    use messaging_core::ids::Ulid;

    use super::*;

    #[test]
    fn excerpt_contains_the_match_for_any_query_words() {
        let words = |query: &str| -> Vec<String> {
            fold(query).split_whitespace().map(str::to_owned).collect()
        };
        let text =
            format!("{} the İstanbul build-server* is \"green\" again 🌱 שלום", "x ".repeat(60));
        for query in ["GREEN", "build-server* green", "\"green\"", "🌱", "שלום", "istanbul-no-more"]
        {
            let found = excerpt(&text, &words(query));
            assert_eq!(found.is_some(), query != "istanbul-no-more", "{query}");
        }
        let found = excerpt(&text, &words("green")).unwrap();
        assert!(found.starts_with('…') && found.contains("green"));
        assert_eq!(excerpt("short", &words("short")).unwrap(), "short");
        assert_eq!(excerpt("", &words("x")), None);
    }

    #[test]
    fn cursor_round_trips_and_malformed_cursors_are_rejected() {
        let id = Ulid::parse("01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
        for table in [ArchiveTable::Inbox, ArchiveTable::Sent, ArchiveTable::Lines] {
            let at = ArchiveCursor { at: Ms(5), id, table };
            assert_eq!(decode_cursor(&encode_cursor(Some(&at)).unwrap()), Some(at));
        }
        let twice = format!(r#"{{"at":5,"at":6,"id":"{id}","table":"s"}}"#);
        assert_eq!(
            decode_cursor(&b64::encode(twice.as_bytes())),
            None,
            "not what JSON is on the wire"
        );
        assert_eq!(decode_cursor("x"), None);
        assert_eq!(decode_cursor(&b64::encode(b"{}")), None);
    }
}
