//! Notifies the person once of each active alarm.
//! Spec: §8.2, §8.9

use messaging_store::StoreError;

use super::NewAlert;
use crate::engine::DaemonEngine;
use crate::realm;
use crate::realm::home::{MemberStatus, RESTORED, TWO_HISTORIES};
use crate::store::{kv, notices};
use crate::turn::ctx::TurnContext;

/// Notifies once of a new alarm, and forgets a cleared one so that it can notify again.
pub(crate) fn sync_alarm_notices(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let keys_missing = engine.member_status() == MemberStatus::KeysMissing;
    let is_directory_inconsistent =
        engine.realm.directory().is_some_and(realm::DirectoryRealmState::has_contradicted_itself);
    let alarms = [
        (keys_missing, kv::KEYS_MISSING_AT, "keys_missing", KEYS_MISSING),
        (engine.is_restored(), kv::RESTORED_AT, "restored", RESTORED),
        (is_directory_inconsistent, kv::DIRECTORY_AT, "directory", TWO_HISTORIES),
        (engine.link.has_duplicate_instance(cx.mono()), kv::TWIN_AT, "twin", TWIN),
    ];
    for (stands, key, name, text) in alarms {
        let notified_at = kv::get(cx.tx, key)?;
        if stands && notified_at.is_none() {
            let at = cx.wall();
            kv::set(cx.tx, key, &at.0.to_string())?;
            let alert_source = format!("{name}_{}", at.0);
            let alert = NewAlert {
                source: alert_source,
                person: None,
                device: None,
                text: text.to_owned(),
                at,
            };
            super::alert(engine, cx, alert)?;
        } else if !stands && let Some(at) = notified_at {
            kv::delete(cx.tx, key)?;
            // The advice is outdated. A second copy may have been a thief's, so that alert stays.
            if key != kv::TWIN_AT {
                notices::ack(cx.tx, &format!("a_{name}_{at}"), cx.now.wall)?;
            }
        }
    }
    Ok(())
}

const KEYS_MISSING: &str =
    "This device's keys are missing. Restore identity.json or replace this device.";
const TWIN: &str = "Another copy of this device is running with the same keys. Stop one of them: mail reaches only one.";
