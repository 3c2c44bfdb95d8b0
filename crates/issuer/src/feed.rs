//! Account events: what happened to accounts, page by page.
//! Spec: §15.10 "Jelly ID's deletion feed", §15.2

use messaging_core::ids::AccountId;
use messaging_core::time::Ms;
use serde_json::{Value, json};

use crate::answer::Answer;

/// Every event, the oldest first. A cursor is a place in them, and of the time before they were last forgotten.
#[derive(Debug, Default)]
pub struct Feed {
    events: Vec<Event>,
    times_forgotten: usize,
}

#[derive(Debug)]
struct Event {
    kind: &'static str,
    account: AccountId,
    at: u64,
}

impl Feed {
    /// Appends an event.
    pub fn add(&mut self, kind: &'static str, account: &AccountId, now: Ms) {
        self.events.push(Event { kind, account: account.clone(), at: now.0 / 1_000 });
    }

    /// Every cursor that was given out is too old from now on.
    pub fn forget_cursors(&mut self) {
        self.times_forgotten = self.times_forgotten.saturating_add(1);
    }

    /// The page after a cursor, or the first one.
    pub(crate) fn page(&self, cursor: &str, issuer: &str, most: usize) -> Answer {
        let start = if cursor.is_empty() { Some((self.times_forgotten, 0)) } else { read(cursor) };
        let Some((times, start)) = start.filter(|(_, start)| *start <= self.events.len()) else {
            return Answer::refusal(400, "invalid_request");
        };
        if times != self.times_forgotten {
            return Answer::refusal(410, "cursor_expired");
        }
        let page: Vec<Value> = self
            .events
            .iter()
            .skip(start)
            .take(most)
            .map(|event| {
                json!({"kind": event.kind, "iss": issuer, "sub": event.account, "at": event.at})
            })
            .collect();
        let end = start.saturating_add(page.len());
        let cursor = format!("{times}.{end}");
        Answer::json(
            200,
            json!({"events": page, "cursor": cursor, "more": end < self.events.len()}),
        )
    }
}

fn read(cursor: &str) -> Option<(usize, usize)> {
    let (times, start) = cursor.split_once('.')?;
    Some((times.parse().ok()?, start.parse().ok()?))
}
