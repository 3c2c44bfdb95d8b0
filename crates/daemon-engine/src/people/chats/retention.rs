//! Deletes chats and kept mail after the period that the person has set, and limits the room that each colleague can fill.
//! Spec: §6.8 "Transcript", §8.5
//!
//! Nothing is deleted to make room. At the limit, the colleague's new messages are refused.

use messaging_core::ids::PersonId;
use messaging_store::StoreError;

use crate::config::ChatRetention;
use crate::engine::DaemonEngine;
use crate::people::consent::confirming;
use crate::people::notices::{self, NewAlert};
use crate::realm::RealmDevice;
use crate::store::lines::{self, ChatTable, ChatUsage};
use crate::store::sweep::SweepBatchResult;
use crate::store::{self, kept_mail, kv};
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

const DAY_MS: u64 = 86_400_000;
/// The number of messages that one turn deletes.
const BATCH: usize = 500;
/// The limit for the chat messages and the kept mail of one other person.
const SENDER_LIMIT: ChatUsage = ChatUsage { messages: 200_000, bytes: 128 << 20 };

/// Asks for the stored setting if a message has expired. The person may have changed it without restarting the daemon.
pub(crate) fn request_retention(
    running: ChatRetention,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if let Some(days) = running.days()
        && let Some(oldest) =
            lines::oldest_time(cx.tx)?.into_iter().chain(kept_mail::oldest_time(cx.tx)?).min()
        && oldest.plus(u64::from(days) * DAY_MS) <= cx.wall()
    {
        cx.emit(DaemonEffect::ReadChatRetention);
    }
    Ok(())
}

/// Deletes a batch of the messages that both the running and the stored setting let expire.
pub(crate) fn apply_retention(
    running: ChatRetention,
    stored: ChatRetention,
    cx: &mut TurnContext<'_, '_>,
) -> Result<SweepBatchResult, StoreError> {
    let Some((running, stored)) = running.days().zip(stored.days()) else {
        return Ok(SweepBatchResult::default());
    };
    let before = cx.wall().minus(u64::from(stored.max(running)) * DAY_MS);
    let rows = lines::forget_old(cx.tx, before, BATCH, cx.now.wall)?
        + kept_mail::forget_old(cx.tx, before, BATCH)?;
    Ok(SweepBatchResult { rows, more: rows >= BATCH, kept_for: Vec::new() })
}

/// Whether a device's next message must be refused. Measuring takes long, so it is done here only near the limit.
pub(crate) fn is_full(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
) -> Result<bool, StoreError> {
    Ok(kv::get(cx.tx, &near_limit_key(&sender.person))?.is_some()
        && !engine.rules(cx).is_own_device(&sender.machine)
        && measure(engine, cx, &sender.person)?)
}

/// Measures what a person has sent, and raises an alert at 90% of the limit and another at the limit. Returns whether it
/// has been reached.
pub(crate) fn measure(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<bool, StoreError> {
    if engine.rules(cx).is_own(person)
        && confirming::unconfirmed_of(&engine.realm, person).next().is_none()
    {
        return Ok(false);
    }
    let chats = lines::usage(cx.tx, ChatTable::Originals, person.as_str())?;
    let mail = kept_mail::usage(cx.tx, person)?;
    let reaches_tenths = |tenths| {
        chats.messages + mail.messages >= SENDER_LIMIT.messages / 10 * tenths
            || chats.bytes + mail.bytes >= SENDER_LIMIT.bytes * tenths / 10
    };
    let [near_source, full_source] = ["size", "full"].map(|kind| format!("chat_{kind}_{person}"));
    if !reaches_tenths(9) {
        if kv::take(cx.tx, &near_limit_key(person))?.is_some() {
            for source in [near_source, full_source] {
                store::notices::delete(cx.tx, &format!("a_{source}"))?;
            }
        }
        return Ok(false);
    }

    kv::set(cx.tx, &near_limit_key(person), "1")?;
    let is_full = reaches_tenths(10);
    let name = notices::verified_name(&engine.realm, person);
    let (source, state) = if is_full {
        (full_source, "have reached the limit of 200,000 or 128 MiB, so new ones are refused")
    } else {
        (near_source, "are near the limit of 200,000 or 128 MiB, at which new ones are refused")
    };
    let text = format!(
        "The messages from {name} {state}. To make room, save them with `messaging export`, and run `messaging delete --chat {name}`. \
         To delete old mail and channel posts too, set `retention.transcriptDays`."
    );
    notices::alert(engine, cx, NewAlert::new(source, text, cx.wall()))?;
    Ok(is_full)
}

fn near_limit_key(person: &PersonId) -> String {
    format!("{}{person}", kv::NEAR_LIMIT)
}
