//! Tells the person when a post-quantum key in the directory ends, is withheld, or cannot be rotated.
//! Spec: §15.4

use messaging_core::ids::PersonId;
use messaging_store::StoreError;

use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::realm::RealmDevice;
use crate::store;
use crate::turn::ctx::TurnContext;

/// Raises an alert for each of these devices whose statement was marked, and no longer is.
pub(super) fn alert_downgrades(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    earlier: &[RealmDevice],
) -> Result<(), StoreError> {
    let current = earlier
        .iter()
        .filter(|device| device.is_marked)
        .filter_map(|device| engine.realm.device(&device.machine));
    for device in current.filter(|device| !device.is_marked) {
        let text = format!(
            "{} lost its post-quantum key: it published a classical key. `messaging doctor` shows whether it has a new one.",
            engine.realm.describe_device(device)
        );
        set_alert(engine, cx, format!("classical_{}", device.enc), Some(text))?;
    }
    Ok(())
}

/// Keeps an alert while a person's companion is missing.
pub(super) fn update_for_person(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
) -> Result<(), StoreError> {
    let text = engine.realm.lacks_companion(person).then(|| {
        let name = engine.realm.profile(person).email.map_or(person.to_string(), |email| email.one_line(254));
        format!(
            "Nothing can be sent to {name}, and their mail waits, because the relay has not supplied their post-quantum key. Ask its operator for a relay that stores such keys."
        )
    });
    set_alert(engine, cx, format!("xwing_{person}"), text)
}

/// Keeps an alert while the relay's version pauses this device's rotation.
pub(super) fn update_for_relay(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let text = "The relay no longer stores post-quantum keys, so new contacts cannot write to you and your key is not rotated. \
        Ask its operator to upgrade it, or choose a classical key with `messaging identity rotate-enc`.";
    set_alert(
        engine,
        cx,
        "xwing_relay".to_owned(),
        engine.realm.would_lose_xwing().then(|| text.to_owned()),
    )
}

/// Raises an alert once, or withdraws it if there is no text.
fn set_alert(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    source: String,
    text: Option<String>,
) -> Result<(), StoreError> {
    let at = cx.wall();
    match text {
        Some(text) => {
            notices::alert(engine, cx, NewAlert { source, person: None, device: None, text, at })
        }
        None => store::notices::delete(cx.tx, &format!("a_{source}")),
    }
}
