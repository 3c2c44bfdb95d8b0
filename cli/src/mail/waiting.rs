//! Reports messages that wait on this device for the person, or because the relay defers them.
//! Spec: §15.10 "Pacing"

use std::time::Duration;

use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::inbox::{OneSent, OutboxState};
use messaging_ipc::shapes::{Cause, Delay, Waiting};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::context::DaemonLink;
use crate::remedy::explain_relay_failure;
use crate::terminal::render::{CliOutput, format_future_time};
use crate::terminal::screen::OutputSettings;

pub(crate) const DISCARD_REMEDY: &str =
    "Next: do not send it again unless your person asks you to.";

/// How long a send waits for the relay's answer.
const ANSWER: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(10);

/// If the relay deferred the message that was just sent, returns why it is waiting and
/// until when. In a team, it waits for the relay's answer only if a refusal is likely.
pub(crate) async fn deferral_after_send(
    link: &DaemonLink<'_>,
    id: Ulid,
) -> Option<(Waiting, Delay)> {
    let state = fetch_state_after_send(link, id, link.is_in_directory().await).await?;
    Some((
        state.waiting.filter(|waiting| *waiting != Waiting::FOR_PERSON)?,
        state.delay.unwrap_or_default(),
    ))
}

/// Returns a new message's state. Waits briefly for the relay's answer if `always_waits`, or if a refusal is likely.
pub(crate) async fn fetch_state_after_send(
    link: &DaemonLink<'_>,
    id: Ulid,
    always_waits: bool,
) -> Option<OutboxState> {
    let deadline = Instant::now() + ANSWER;
    loop {
        let state = link.call::<call::OutboxStatus>(&OneSent { id }).await.ok()?;
        let should_keep_polling = state.pending && (always_waits || state.delay.is_some());
        if state.waiting.is_some() || !should_keep_polling || Instant::now() >= deadline {
            return Some(state);
        }
        sleep(POLL).await;
    }
}

/// Whether an agent's message waits until its person has seen it.
pub(crate) async fn is_held_for_person(link: &DaemonLink<'_>, id: Ulid) -> bool {
    let state = link.call::<call::OutboxStatus>(&OneSent { id }).await;
    state.is_ok_and(|state| state.waiting == Some(Waiting::FOR_PERSON))
}

/// Whether the person has sent a message that was held.
pub(crate) async fn has_left_hold(link: &DaemonLink<'_>, id: Ulid) -> bool {
    let state = link.call::<call::OutboxStatus>(&OneSent { id }).await;
    state.is_ok_and(|state| state.waiting != Some(Waiting::FOR_PERSON) && !state.discarded)
}

/// Whether the person has discarded an agent's message.
pub(crate) async fn is_discarded(link: &DaemonLink<'_>, id: Ulid) -> bool {
    link.call::<call::OutboxStatus>(&OneSent { id }).await.is_ok_and(|state| state.discarded)
}

/// Words a send that waits for the person. `to` is the recipient.
pub(crate) fn report_held_send(mut sent: CliOutput, to: &str, id: Ulid) -> CliOutput {
    sent.json["waiting"] = json!(Waiting::FOR_PERSON);
    let details = sent.text.split_once('\n').map_or("", |(_, rest)| rest);
    let text = format!("not sent yet to {to}: it waits until your person has seen it\n{details}");
    CliOutput { text, ..sent }.with_note(format!(
        "Next: your person runs `messaging allow {id}` in a terminal. Do not send it again."
    ))
}

/// Whether this device's judge held a message for its person.
pub(crate) async fn is_held_here(link: &DaemonLink<'_>, id: Ulid) -> bool {
    link.call::<call::OutboxStatus>(&OneSent { id })
        .await
        .is_ok_and(|state| state.held_for.is_some())
}

/// Asks why a message is waiting.
pub(crate) async fn fetch_delay_cause(link: &DaemonLink<'_>, id: Ulid) -> Delay {
    let state = link.call::<call::OutboxStatus>(&OneSent { id }).await;
    state.ok().and_then(|state| state.delay).unwrap_or_default()
}

/// Returns what ends a delay.
pub(crate) const fn remedy(delay: Delay) -> &'static str {
    match delay {
        Delay::Suspended => explain_relay_failure(Cause::Suspended).2,
        Delay::SignInLapsed => explain_relay_failure(Cause::SignInLapsed).2,
        Delay::RelayFailing | Delay::RelayFull | Delay::SenderQuota => {
            "tell the relay's operator. Your messages wait for up to 7 days."
        }
        Delay::RecipientFull => "ask the recipient to connect their device.",
        Delay::Unanswered => "wait until they write to you, or until tomorrow.",
        _ => "wait; the daemon keeps trying.",
    }
}

/// Describes why a message is waiting, and until when.
pub(crate) fn describe_delay(screen: &OutputSettings, waiting: &Waiting, delay: Delay) -> String {
    let retry = waiting.retry_at.map(|at| format!("; next try {}", format_future_time(screen, at)));
    format!(
        "waiting ({}): {}{}. Next: {}",
        waiting.code,
        delay.meaning(),
        retry.unwrap_or_default(),
        remedy(delay)
    )
}

/// Builds the report of a deferred send. `head` is the recipient.
pub(crate) fn report_deferred_send(
    screen: &OutputSettings,
    mut sent: CliOutput,
    head: &str,
    (waiting, delay): &(Waiting, Delay),
) -> CliOutput {
    if let Some(members) = sent.json.as_object_mut() {
        members.insert("waiting".into(), json!(waiting));
        members.insert("delay".into(), json!(delay));
    }
    let remaining_lines = sent.text.split_once('\n').map_or("", |(_, rest)| rest);
    let text = format!(
        "accepted to {head}, {}\n{remaining_lines}",
        describe_delay(screen, waiting, *delay)
    );
    CliOutput { text, ..sent }
}
