//! Searches chat messages and mail, for the terminal interface and the phone page.

use messaging_client::{Client, ClientError};
use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_core::search::{fold, unfolded_offset};
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::archive::SearchMail;
use messaging_ipc::methods::conv::{PageCursor, Search};
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::{CopySource, EntryCursor};

use crate::content::{ConversationRef, PAGE};
use crate::overview::MAILBOX;

/// What a view says if [`MessageSearchResults::more`] is set.
pub const MORE_HITS: &str = "There are more results. Add a word to narrow the search.";
/// How many characters an excerpt has before the match. A narrow list shows few.
const BEFORE_CHARS: usize = 12;

/// The hits of a search, newest first.
#[derive(Clone, Debug)]
pub struct MessageSearchResults {
    pub hits: Vec<MessageSearchHit>,
    /// Whether older messages match too, or were not searched.
    pub more: bool,
}

/// A search result.
#[derive(Clone, Debug)]
pub struct MessageSearchHit {
    pub id: Ulid,
    pub thread: ConversationRef,
    /// Where its conversation ends when opened: three messages after this chat message, or just after this mail.
    pub before: PageCursor,
    pub at: Ms,
    /// Its text, from just before the match.
    pub text: PeerText,
    pub copied_from: Option<CopySource>,
}

/// Searches chat messages and agents' mail.
pub async fn search(
    client: &Client,
    query: Str<1, 256>,
) -> Result<MessageSearchResults, ClientError> {
    let limit = Count::clamped(PAGE);
    let chat_params = Search { query: query.clone(), conversation: None, limit, copies: true };
    let chats = client.call::<call::Search>(&chat_params).await?;
    let lines = chats.hits.into_iter().map(|line| MessageSearchHit {
        id: line.id,
        before: PageCursor::Line(line.seq),
        at: line.at,
        thread: ConversationRef::Room(line.conversation),
        text: excerpt(&line.text, &query),
        copied_from: line.copied_from,
    });
    let mut hits: Vec<MessageSearchHit> = lines.collect();

    let mut mail_params =
        SearchMail { query: query.clone(), with: None, since: None, cursor: None, limit };
    let mut mail_hits = Vec::new();
    while mail_hits.len() < limit.as_usize() {
        let page = client.call::<call::MailSearch>(&mail_params).await?;
        mail_hits.extend(page.hits);
        mail_params.cursor = page.cursor.and_then(|cursor| Str::new(cursor).ok());
        if mail_params.cursor.is_none() {
            break;
        }
    }
    // Mail between two sessions of this device is found on both sides. Keep the person's side.
    mail_hits.sort_by_key(|mail| (mail.id, mail.session.as_str() != MAILBOX));
    mail_hits.dedup_by_key(|mail| mail.id);
    hits.extend(mail_hits.into_iter().filter_map(|mail| {
        let session = mail.session;
        let person = mail.peer.person;
        let agent = mail.peer.agent?;
        Some(MessageSearchHit {
            id: mail.id,
            thread: ConversationRef::Mail { session, person, agent },
            before: PageCursor::Entry(EntryCursor { at: mail.at.plus(1), id: mail.id }),
            at: mail.at,
            text: excerpt(&mail.excerpt?, &query),
            copied_from: None,
        })
    }));

    hits.sort_by_key(|hit| std::cmp::Reverse(hit.at));
    Ok(MessageSearchResults { hits, more: chats.more || mail_params.cursor.is_some() })
}

/// Drops the start of a text, up to just before the first of the query's words that it has.
fn excerpt(text: &PeerText, query: &str) -> PeerText {
    let text = text.as_untrusted();
    let folded = fold(text);
    let found = fold(query).split_whitespace().find_map(|word| folded.find(word));
    let before = found.and_then(|at| text.get(..unfolded_offset(text, at))).unwrap_or_default();
    match before.char_indices().nth_back(BEFORE_CHARS - 1) {
        Some((start, _)) if start > 0 => format!("…{}", &text[start..]).into(),
        _ => text.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn excerpt_has_the_match_near_its_start() {
        let long = format!("{}the Café is shut", "Grüße. ".repeat(200));
        for (text, query, expected) in [
            (long.as_str(), "CAFÉ", "… Grüße. the Café is shut"),
            ("the Café is shut", "café", "the Café is shut"),
            ("see the attached file", "notes.txt", "see the attached file"),
        ] {
            assert_eq!(excerpt(&text.into(), query).as_untrusted(), expected);
        }
    }
}
