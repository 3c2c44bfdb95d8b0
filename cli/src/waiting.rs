//! Reports messages that wait on this device because of the relay's rate limit.
//! Spec: §15.10 "Pacing"

use std::time::Duration;

use messaging_core::ids::Ulid;
use messaging_ipc::latest::call;
use messaging_ipc::params::inbox::OneSent;
use messaging_ipc::shapes::Waiting;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::context::Link;
use crate::render::{Report, until};
use crate::screen::Screen;

/// How long a send waits for the relay's answer.
const ANSWER: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(10);

/// If a directory's relay deferred the message that was just sent, returns why it is waiting and
/// until when.
pub(crate) async fn after_send(link: &Link<'_>, id: Ulid) -> Option<Waiting> {
    if !link.is_in_directory().await {
        return None;
    }
    let end = Instant::now() + ANSWER;
    loop {
        let state = link.call::<call::OutboxStatus>(&OneSent { id }).await.ok()?;
        if state.waiting.is_some() || !state.pending || Instant::now() >= end {
            return state.waiting;
        }
        sleep(POLL).await;
    }
}

/// Describes why a message is waiting, and until when.
pub(crate) fn reason(screen: &Screen, waiting: &Waiting) -> String {
    let code = waiting.code;
    let next = until(screen, waiting.retry_at);
    format!(
        "waiting ({code}): the relay limits messages to a person who has not answered or whose queue is full. \
         It is sent when they write to you; next try {next}"
    )
}

/// Builds the report of a deferred send. `head` is the recipient.
pub(crate) fn report(screen: &Screen, mut sent: Report, head: &str, waiting: &Waiting) -> Report {
    if let Some(members) = sent.json.as_object_mut() {
        members.insert("waiting".into(), json!(waiting));
    }
    let rest = sent.text.split_once('\n').map_or("", |(_, rest)| rest);
    let text = format!("accepted to {head}, {}\n{rest}", reason(screen, waiting));
    Report { text, ..sent }
}
