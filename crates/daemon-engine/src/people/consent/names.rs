//! Makes the permissions granted to a name lapse when its last device leaves the team, because they
//! were meant for the holder of those keys.
//! Spec: §6.9
//!
//! This is needed because an admin can admit any keys under any name. Each of the granting person's
//! devices applies the rule independently, from the roster.

use std::collections::BTreeMap;

use messaging_core::consent::{Subject, VerifiedGrant};
use messaging_core::ids::PersonId;
use messaging_core::roster::{Op, Roster};
use messaging_core::time::Ms;
use messaging_store::StoreError;

use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::realm::RealmDevice;
use crate::store::{channel_members, grants, send_grants};
use crate::turn::ctx::TurnContext;

/// Makes a person's permissions lapse if this was their last device.
pub(crate) fn on_device_left(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
) -> Result<(), StoreError> {
    if engine.realm.team_roster().is_none() || engine.realm.has_current_device(&device.person) {
        return Ok(());
    }
    let subject = Subject::Person(device.person.clone());
    if send_grants::get(cx.tx, &subject)?.is_some() {
        let person = &device.person;
        let text = format!(
            "{person} left the team, so your agents' messages to that name wait for you again. See `messaging grant review`."
        );
        alert(engine, cx, format!("send{}", device.machine), person, text)?;
    }
    match grants::get(cx.tx, &subject)? {
        Some(grant) => suspend_permissions(engine, cx, &grant),
        None => Ok(()),
    }
}

/// Makes a grant lapse if it was made before its subject last left the team. Another device may
/// have sent such a grant late, or an older version may have kept it.
pub(super) fn lapse_departed_grants(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let departures = engine.realm.team_roster().map(last_departure_times).unwrap_or_default();
    for (person, left_at) in departures {
        let is_absent = !engine.realm.has_current_device(&person);
        let grant = grants::get(cx.tx, &Subject::Person(person))?;
        if let Some(grant) = grant.filter(|grant| is_absent || grant.ts < left_at) {
            suspend_permissions(engine, cx, &grant)?;
        }
    }
    Ok(())
}

/// Warns the person when a device is added under a name that left the team earlier, or under a name
/// that the person trusts.
pub(crate) fn on_device_added(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    device: &RealmDevice,
) -> Result<(), StoreError> {
    let Some(roster) = engine.realm.team_roster() else { return Ok(()) };
    let RealmDevice { person, label, machine, .. } = device;
    let grant = grants::get(cx.tx, &Subject::Person(person.clone()))?;
    let text = if engine.realm.devices_of(person).count() == 1
        && last_departure_times(roster).contains_key(person)
    {
        let channels = channel_members::take_former(cx.tx, person)?;
        let commands: Vec<_> = channels
            .iter()
            .map(|name| format!("`messaging channel invite {name} {person}`"))
            .collect();
        let advice = if commands.is_empty() {
            String::new()
        } else {
            format!(" To add them to their channels again, run {}.", commands.join(", "))
        };
        format!(
            "{person} is in the team again, with new keys on '{label}'. Check that it is the same person before you allow them anything.{advice}"
        )
    } else if grant.is_some_and(|grant| grant.trusts_until(cx.wall()).is_some()) {
        let effect = if engine.realm.is_confirmed(machine) {
            "Its agents are trusted too."
        } else {
            "Somebody else invited it, so it is not trusted until you run `messaging device confirm`."
        };
        format!("{person}, whom you trust, has a new device '{label}'. {effect}")
    } else {
        return Ok(());
    };
    alert(engine, cx, format!("came{machine}"), person, text)
}

/// Returns when each name last lost its final device.
pub(crate) fn last_departure_times(roster: &Roster) -> BTreeMap<PersonId, Ms> {
    let mut members = BTreeMap::new();
    let mut departures = BTreeMap::new();
    for entry in roster.entries() {
        if let Some(member) = entry.op().admits() {
            members.insert(member.machine, &member.person);
        } else if let Op::MemberRemove { machine } = entry.op()
            && let Some(person) = members.remove(machine)
            && !members.values().any(|other| *other == person)
        {
            departures.insert(PersonId::from(person), entry.ts());
        }
    }
    departures
}

/// Moves the permissions that a grant gives a departed person to the review list.
fn suspend_permissions(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    grant: &VerifiedGrant,
) -> Result<(), StoreError> {
    let Subject::Person(person) = &grant.subject else { return Ok(()) };
    if !super::grants::move_to_review(engine, cx, grant)? {
        return Ok(());
    }
    let text = format!(
        "{person} left the team, so the permissions that you gave them have lapsed. See `messaging grant review`."
    );
    alert(engine, cx, format!("left{}", grant.id), person, text)
}

fn alert(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    source: String,
    person: &PersonId,
    text: String,
) -> Result<(), StoreError> {
    let at = cx.wall();
    notices::alert(
        engine,
        cx,
        NewAlert { source, person: Some(person.clone()), device: None, text, at },
    )
}
