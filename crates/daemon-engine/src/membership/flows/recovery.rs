//! Recovers a device whose home has `identity.json` and `config.json`, but no database.
//! Spec: §8.9
//!
//! The device sends the relay a hello with its keys, and verifies the roster from its first entry,
//! as after an interrupted join. The roster is checked against the team id in the settings, so the
//! relay cannot substitute another team.

use messaging_core::ids::PersonId;
use messaging_store::StoreError;

use super::intent::JoinIntent;
use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::realm::home::MemberStatus;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// Saves the team's id in the settings.
pub(crate) fn record_team(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let team = engine.realm.team_roster().and(engine.realm.id()).copied();
    if let Some(team) = team.filter(|team| engine.config.team_id != Some(*team)) {
        engine.config.team_id = Some(team);
        cx.emit(DaemonEffect::SaveTeam { team });
    }
}

/// Whether the home has keys and settings for a team on a relay, but its database has no team.
pub(super) fn is_needed(engine: &DaemonEngine) -> bool {
    engine.member_status() == MemberStatus::Outside
        && engine.home.keys.is_some()
        && engine.config.relay.is_some()
        && engine.config.person.is_some()
}

/// Builds the intent from the membership recorded in the settings.
pub(super) fn intent_from_settings(engine: &DaemonEngine) -> Option<JoinIntent> {
    let config = &engine.config;
    Some(JoinIntent {
        relay: config.relay.clone()?,
        relay_access: config.relay_access.clone(),
        team: config.team_id?,
        person: PersonId::from(config.person.as_ref()?),
        label: config.label.clone()?,
        machine: *engine.home.keys.as_ref()?.machine(),
    })
}

/// Notifies the person of the data that recovery could not restore.
pub(super) fn alert_lost_data(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let text = "This device was recovered from the relay. Its earlier mail, tasks and permissions, blocks included, were in \
                the lost database. Check `messaging grant list`.";
    let alert_source = "recovered".to_owned();
    let at = cx.wall();
    notices::alert(
        engine,
        cx,
        NewAlert { source: alert_source, person: None, device: None, text: text.into(), at },
    )
}
