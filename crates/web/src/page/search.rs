//! Searches chats and agents' mail for the page.

use messaging_actions::calls::ActionError;
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::{chat_text, search, spelling};
use messaging_client::Client;
use messaging_ipc::scalars::Str;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{WebBadge, WebColorTone, WebDetailTarget, WebListRow, WebListSection, escape};

/// The body of `POST /api/search`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WebSearchRequest {
    query: Str<1, 256>,
}

#[derive(Serialize)]
struct WebSearchResults {
    #[serde(flatten)]
    section: WebListSection,
    /// Says that there are more hits.
    note: Option<&'static str>,
}

impl WebSearchRequest {
    /// Returns the hits as a list, newest first.
    pub(crate) async fn run(self, client: &Client) -> Result<Value, ActionError> {
        let results = search::search(client, self.query).await?;
        let overview = DeviceOverview::read(client, &mut DisplayNames::default()).await?;
        let rows = results.hits.into_iter().map(|hit| WebListRow {
            title: spelling::format_thread(&overview, &hit.thread),
            note: hit.text.one_line(200),
            tag: hit
                .copied_from
                .map(|source| WebBadge::new(chat_text::copy_mark(&source), WebColorTone::Plain)),
            at: Some(hit.at),
            open: WebDetailTarget::Hit(Box::new(hit.thread.into()), hit.before, hit.id),
        });
        let section = WebListSection {
            title: "Search results",
            empty: "Nothing found.",
            rows: rows.collect(),
        };
        let mut reply =
            json!(WebSearchResults { section, note: results.more.then_some(search::MORE_HITS) });
        escape(&mut reply);
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_has_1_to_256_characters() {
        for (length, is_valid) in [(0, false), (1, true), (256, true), (257, false)] {
            let body = json!({"query": "a".repeat(length)});
            assert_eq!(serde_json::from_value::<WebSearchRequest>(body).is_ok(), is_valid);
        }
    }
}
