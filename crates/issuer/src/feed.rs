//! The paginated feed of account events.
//! Spec: §15.10 "Jelly ID's deletion feed", §15.2

use messaging_core::ids::AccountId;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use crate::answer::IssuerServiceResponse;
use crate::browser_sessions::digest;

/// The polling interval for a directory, chosen so that a deletion takes effect within a minute.
const POLL_SECONDS: u64 = 20;

/// Every event, the oldest first.
///
/// A cursor contains a position and a hash of all events before it. It therefore expires when a
/// restore changes those events, and the reader starts over.
#[derive(Debug, Default)]
pub struct AccountEventFeed {
    events: Vec<AccountFeedEvent>,
    times_forgotten: usize,
}

#[derive(Debug)]
struct AccountFeedEvent {
    kind: String,
    subject: String,
    at: u64,
    /// The hash of this event and all before it.
    hash: String,
}

impl AccountEventFeed {
    /// Appends an event about an account.
    pub fn add(&mut self, kind: &'static str, account: &AccountId, now: Ms) {
        self.push(kind, account.as_str(), now);
    }

    pub(crate) fn push(&mut self, kind: &str, subject: &str, now: Ms) {
        let previous_hash = self.events.last().map_or("", |last| &last.hash);
        let hash = digest(&[previous_hash, kind, subject, &now.0.to_string()]);
        self.events.push(AccountFeedEvent {
            kind: kind.to_owned(),
            subject: subject.to_owned(),
            at: now.0 / 1_000,
            hash,
        });
    }

    /// Expires all cursors issued so far.
    pub fn forget_cursors(&mut self) {
        self.times_forgotten = self.times_forgotten.saturating_add(1);
    }

    /// Returns the page after `cursor`, or the first page for an empty cursor.
    pub(crate) fn page(&self, cursor: &str, issuer: &str, most: usize) -> IssuerServiceResponse {
        let start = if cursor.is_empty() {
            Some(0)
        } else {
            cursor.split('.').nth(1).and_then(|place| place.parse().ok())
        };
        let Some(start) = start else {
            return IssuerServiceResponse::refusal(400, "invalid_request");
        };
        if !cursor.is_empty() && (start > self.events.len() || cursor != self.cursor(start)) {
            return IssuerServiceResponse::refusal(410, "cursor_expired");
        }
        let page: Vec<Value> = self
            .events
            .iter()
            .skip(start)
            .take(most)
            .map(|event| json!({"kind": event.kind, "iss": issuer, "sub": event.subject, "at": event.at}))
            .collect();
        let end = start.saturating_add(page.len());
        let has_more = end < self.events.len();
        IssuerServiceResponse::json(
            200,
            json!({"events": page, "cursor": self.cursor(end), "more": has_more, "poll_seconds": POLL_SECONDS}),
        )
    }

    fn cursor(&self, place: usize) -> String {
        let last = place.checked_sub(1).and_then(|last| self.events.get(last));
        format!("{}.{place}.{}", self.times_forgotten, last.map_or("", |last| &last.hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::IssuerResponseBody;

    fn feed(accounts: &[&str]) -> AccountEventFeed {
        let mut feed = AccountEventFeed::default();
        for account in accounts {
            feed.push("account.deleted", account, Ms(1));
        }
        feed
    }

    #[test]
    fn a_cursor_holds_only_while_the_events_before_it_are_the_same() {
        let IssuerResponseBody::Json(page) = feed(&["a", "b"]).page("", "", 10).body else {
            panic!("not JSON")
        };
        let status = |accounts: &[&str]| {
            feed(accounts).page(page["cursor"].as_str().unwrap(), "", 10).status
        };
        assert_eq!([status(&["a", "b"]), status(&["a", "b", "c"])], [200; 2]);
        assert_eq!([status(&["a"]), status(&["a", "c"]), status(&["c", "b", "a"])], [410; 3]);
        assert_eq!(feed(&["a"]).page("0.1", "", 10).status, 410, "a cursor of version 0.1.0");
    }
}
