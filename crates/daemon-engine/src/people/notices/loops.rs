//! Tells the person that loop protection or a quota has stopped an agent's messages.
//! Spec: §8.3 "Loop guard"

use messaging_core::ids::{PersonId, SessionName};
use messaging_core::limits::LOOP_GUARD_WINDOW_MS;
use messaging_store::StoreError;

use super::NewAlert;
use crate::engine::DaemonEngine;
use crate::realm::RealmDevice;
use crate::store::notices;
use crate::turn::ctx::TurnContext;

/// Raises an alert about an agent of this device, which wrote too much or got too much from an agent of
/// `sender`. An agent has one such alert, and gets a new one ten minutes after that was seen.
pub(crate) fn alert_loop_stopped(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    agent: &SessionName,
    sender: Option<&PersonId>,
) -> Result<(), StoreError> {
    let alert_source = format!("loop_{agent}");
    let at = cx.wall();
    notices::forget_seen_before(
        cx.tx,
        &format!("a_{alert_source}"),
        at.minus(LOOP_GUARD_WINDOW_MS),
    )?;

    let traffic_description = match sender {
        Some(person) => format!("messages from an agent of {person} to {agent}"),
        None => format!("the messages of {agent} to other agents"),
    };
    let text = format!(
        "Loop protection stopped {traffic_description}. `messaging agents read {agent}` lists its \
         conversations. To go on, write to {agent}; two agents may also need a pause of ten \
         minutes."
    );
    super::alert(
        engine,
        cx,
        NewAlert { source: alert_source, person: sender.cloned(), device: None, text, at },
    )
}

/// Raises an alert that an inbox quota has refused a device's mail. A device has one such alert, and gets a new one a day
/// after that was seen.
pub(crate) fn alert_quota_full(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    sender: &RealmDevice,
    agent: &SessionName,
    unread: u64,
) -> Result<(), StoreError> {
    let source = format!("quota_{}", sender.machine);
    notices::forget_seen_before(cx.tx, &format!("a_{source}"), cx.now.wall.minus(86_400_000))?;

    let cause = match engine.config.quota.items {
        Some(limit) if unread >= limit => {
            format!(
                "{unread} messages from there are unread. `messaging agents` shows who has them; \
                 or raise `inbound.quota.items`"
            )
        }
        _ => "its stored mail is too large. Raise `inbound.quota.bytes`, or lower \
              `retention.readDays`"
            .to_owned(),
    };
    let person = super::verified_name(&engine.realm, &sender.person);
    let text = format!(
        "Mail for {agent} from {person}'s device {} was refused, because {cause}.",
        sender.label
    );
    super::alert(engine, cx, NewAlert::new(source, text, cx.wall()))
}
