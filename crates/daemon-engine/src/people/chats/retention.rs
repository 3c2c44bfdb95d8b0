//! Limits the age and the size of the stored chats and the kept mail, and warns the person before a limit that they did not choose deletes any.
//! Spec: §6.8 "Transcript", §8.5

use std::collections::BTreeSet;

use messaging_core::ids::PersonId;
use messaging_store::StoreError;

use crate::config::ChatRetention;
use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::store::lines::{self, ChatMessageRow, ChatTable, ChatUsage};
use crate::store::sweep::SweepBatchResult;
use crate::store::{self, kept_mail, kv};
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

const DAY_MS: u64 = 86_400_000;
/// The time between the warning and the first deletion.
const WARNING_MS: u64 = 7 * DAY_MS;
/// The number of messages that one turn deletes.
const BATCH: usize = 500;
/// The limit for one person's messages, and for one linked device's copies.
const SENDER_LIMIT: ChatUsage = ChatUsage { messages: 200_000, bytes: 128 << 20 };

/// Asks for the stored setting if a message is about to expire. The person may have changed it without restarting the daemon.
pub(crate) fn request_retention(
    running: ChatRetention,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if let Some(days) = running.days()
        && let Some(oldest) =
            lines::oldest_time(cx.tx)?.into_iter().chain(kept_mail::oldest_time(cx.tx)?).min()
        && oldest.plus(u64::from(days) * DAY_MS) <= cx.wall().plus(WARNING_MS)
    {
        cx.emit(DaemonEffect::ReadChatRetention);
    } else if !matches!(running, ChatRetention::Unset(_)) {
        withdraw_warning(cx)?;
    }
    Ok(())
}

/// Returns the age in days beyond which a copy is not stored. The default limit applies only once its warning has run out.
pub(crate) fn enforced_days(
    running: ChatRetention,
    cx: &TurnContext<'_, '_>,
) -> Result<Option<u16>, StoreError> {
    let is_pending =
        matches!(running, ChatRetention::Unset(_)) && has_warning_run_out(cx)? != Some(true);
    Ok(if is_pending { None } else { running.days() })
}

/// Whether the person has had time to act on the warning. `None` if there was none.
fn has_warning_run_out(cx: &TurnContext<'_, '_>) -> Result<Option<bool>, StoreError> {
    let warned_at = kv::get_number(cx.tx, kv::CHAT_WARNED_AT)?;
    Ok((warned_at > 0).then_some(warned_at.saturating_add(WARNING_MS) <= cx.wall().0))
}

/// Deletes a batch of the messages that both the running and the stored setting let expire.
pub(crate) fn apply_retention(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    stored: ChatRetention,
) -> Result<SweepBatchResult, StoreError> {
    // The person of a supervised home cannot change the setting.
    let may_delete = match stored {
        ChatRetention::Unset(days) if !engine.has_host() => warn_once(engine, cx, days)?,
        _ => withdraw_warning(cx).map(|()| true)?,
    };
    let (true, Some(stored), Some(running)) =
        (may_delete, stored.days(), engine.config.retention.chats.days())
    else {
        return Ok(SweepBatchResult::default());
    };

    let before = cx.wall().minus(u64::from(stored.max(running)) * DAY_MS);
    let rows = lines::forget_old(cx.tx, before, BATCH, cx.now.wall)?
        + kept_mail::forget_old(cx.tx, before, BATCH)?;
    Ok(SweepBatchResult { rows, more: rows >= BATCH, kept_for: Vec::new() })
}

/// Warns of the default limit, unless that was done. Returns whether the person has had time to act.
fn warn_once(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    days: u16,
) -> Result<bool, StoreError> {
    if let Some(has_run_out) = has_warning_run_out(cx)? {
        return Ok(has_run_out);
    }

    kv::set(cx.tx, kv::CHAT_WARNED_AT, &cx.now.wall.0.to_string())?;
    let text = format!(
        "This device deletes chat messages and mail older than {days} days, from seven days after this alert first appeared. To keep them, run `messaging config set retention.transcriptDays 0`."
    );
    notices::alert(engine, cx, NewAlert::new("chat_age".to_owned(), text, cx.wall()))?;
    Ok(false)
}

fn withdraw_warning(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    if kv::take(cx.tx, kv::CHAT_WARNED_AT)?.is_some() {
        store::notices::delete(cx.tx, "a_chat_age")?;
    }
    Ok(())
}

/// Applies the size limit to the sender of a message that was just stored, and warns at 90% of it.
pub(crate) fn enforce_limit(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &ChatMessageRow,
) -> Result<(), StoreError> {
    match &row.copied_from {
        Some(source) => trim_and_warn(
            engine,
            cx,
            ChatTable::Copies,
            source.device.as_str(),
            &format!("copied from {}", source.label),
        ),
        None => enforce_persons_limit(engine, cx, &row.person),
    }
}

/// Applies the size limit to the people whose mail a sweep has kept, and tells an upgraded home once that it now does so.
pub(crate) fn on_mail_kept(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    persons: &[PersonId],
) -> Result<(), StoreError> {
    if !persons.is_empty() && kv::take(cx.tx, kv::MAIL_UPGRADED)?.is_some() {
        let text = "This version keeps the mail and tasks that you exchange with other people as long as your chats. To delete them after 14 and 30 days as before, set `retention.readDays`, `retention.sentDays` and `retention.taskDays`, and restart the daemon.";
        notices::alert(
            engine,
            cx,
            NewAlert::new("mail_kept".to_owned(), text.to_owned(), cx.wall()),
        )?;
    }

    for person in BTreeSet::from_iter(persons) {
        enforce_persons_limit(engine, cx, person)?;
    }
    Ok(())
}

fn enforce_persons_limit(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let origin = format!("and old mail from {}", notices::verified_name(&engine.realm, person));
    trim_and_warn(engine, cx, ChatTable::Originals, person.as_str(), &origin)
}

fn trim_and_warn(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    table: ChatTable,
    sender: &str,
    origin: &str,
) -> Result<(), StoreError> {
    // Mail gets the room that chats leave, so that a busy agent never pushes out what its person wrote.
    let chats = lines::trim_to_limits(cx.tx, table, sender, SENDER_LIMIT, cx.now.wall)?;
    let usage = kept_mail::trim_to_limits(cx.tx, sender, chats, SENDER_LIMIT)?;
    let warning =
        ChatUsage { messages: SENDER_LIMIT.messages / 10 * 9, bytes: SENDER_LIMIT.bytes / 10 * 9 };
    if !usage.exceeds(warning) {
        return Ok(());
    }

    let text = format!(
        "The chat messages {origin} are near the limit of 200,000 or 128 MiB, above which the oldest are deleted. Save them with `messaging export`."
    );
    notices::alert(engine, cx, NewAlert::new(format!("chat_size_{sender}"), text, cx.wall()))
}
