//! Final checks for persons: their devices agree, no refused message is stored, and a channel that
//! is changed sequentially is the same for everyone.
//! Spec: §6.8 "Receiver rules", "Delivery", §6.9 "Merging", "Signers"

use super::super::SimScenario;
use super::super::chat::SimChatOutcome;
use super::{RelayChainSnapshot, SimRequestPurpose, texts};
use crate::world::{StoredGrantSnapshot, restricting};
use messaging_core::limits::DIR_FRESH_FIRST_MS;
use messaging_store::params;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The channel that is only changed sequentially.
const CALM: &str = "calm";

/// Each person's view of the members of the `CALM` channel. Empty for a person who is not in the
/// channel.
type ChannelMemberViews = BTreeMap<String, BTreeSet<String>>;

impl SimScenario {
    /// Checks grants, chat messages and channels.
    pub(super) fn verify_persons(&self, chain: &RelayChainSnapshot, found: &mut Vec<String>) {
        if self.profile.circle {
            self.verify_grants(chain, found);
            self.verify_lines(found);
            self.verify_history(&self.machines(chain), found);
            self.verify_channels(chain, found);
        }
    }

    /// Returns each person's member devices.
    fn machines(&self, chain: &RelayChainSnapshot) -> BTreeMap<String, Vec<usize>> {
        let mut machines: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for (number, device) in self.devices.iter().enumerate() {
            if chain.is_member(device.machine.as_deref()) {
                machines.entry(device.person.clone()).or_default().push(number);
            }
        }
        machines
    }

    fn grants(&self, device: usize) -> BTreeMap<String, StoredGrantSnapshot> {
        self.rows(device).map(|rows| StoredGrantSnapshot::all(&rows)).unwrap_or_default()
    }

    /// Checks that all of a person's devices have the same grants. The latest grant must win, but
    /// if a removed device set it, only its restrictions remain.
    fn verify_grants(&self, chain: &RelayChainSnapshot, found: &mut Vec<String>) {
        let machines = self.machines(chain);
        for (person, devices) in &machines {
            let Some(first) = devices.first().copied() else { continue };
            let grants = self.grants(first);
            for other in devices.iter().skip(1) {
                let others = self.grants(*other);
                if grants != others {
                    found.push(format!(
                        "{person}'s machines {first} and {other} differ: {grants:?} and {others:?}"
                    ));
                }
            }
            for (subject, grant) in &grants {
                if !chain.is_member(Some(&grant.by)) {
                    found.push(format!("{person}: {subject} is said by nobody of theirs"));
                }
            }
        }
        for ((person, subject), said) in self.world.watch.persons.said() {
            let Some(devices) = machines.get(person) else { continue };
            let Some(first) = devices.first().copied() else { continue };
            let held = self.grants(first).remove(subject);
            for (place, said) in said {
                let is_lost =
                    said.origin.as_ref().is_some_and(|by| !chain.is_or_has_member_successor(by));
                let survives = held.as_ref().filter(|held| held.place == *place);
                if is_lost && survives.is_some_and(|held| held.levels != restricting(&held.levels))
                {
                    found.push(format!("{person}: {subject} is let in by a removed machine"));
                }
            }
            let known = |said: &&crate::world::SimConsentGrant| {
                said.holders.iter().any(|device| devices.contains(device)) && said.origin.is_some()
            };
            let Some((place, last)) = said.iter().rev().find(|(_, said)| known(said)) else {
                continue;
            };
            let is_lost =
                !last.origin.as_ref().is_some_and(|by| chain.is_or_has_member_successor(by));
            let stays = if is_lost { restricting(&last.levels) } else { last.levels.clone() };
            let holds = held.as_ref().filter(|held| held.place == *place);
            let is_fair = match holds {
                Some(held) => held.levels == stays,
                // Nothing remains of the latest grant. The grant that it replaced may apply again,
                // but only to restrict, never to allow.
                None => {
                    let older = held.as_ref();
                    // An empty grant of a replaced device is not signed again either.
                    !chain.is_member(last.origin.as_deref())
                        && stays.is_empty()
                        && older.is_none_or(|held| held.levels == restricting(&held.levels))
                }
            };
            if !is_fair {
                found.push(format!(
                    "{person}: {subject} should be {stays:?} of {place:?}, and is {held:?}"
                ));
            }
        }
    }

    /// Checks that refused messages are stored nowhere and confirmed messages are stored.
    fn verify_lines(&self, found: &mut Vec<String>) {
        for line in self.circle.lines().iter().filter(|line| line.fate == SimChatOutcome::Refused) {
            for device in 0..self.devices.len() {
                if self.line_at(device, &line.token).is_some() {
                    found.push(format!("machine {device} shows {}, which was refused", line.token));
                }
            }
        }
        for line in self.circle.lines() {
            let SimChatOutcome::Promised(id) = &line.fate else { continue };
            let Some(rows) = self.rows(line.by) else { continue };
            let sql =
                "SELECT c.device, c.state, coalesce(c.code, ''), l.room_kind FROM line_copies AS c
                       JOIN lines AS l ON l.id = c.line_id WHERE c.line_id = ?1";
            let copies = rows.rows(sql, params![id], |row| {
                Ok((
                    row.get::<_, String>(0)?,
                    row.get::<_, String>(1)?,
                    row.get::<_, String>(2)?,
                    row.get::<_, String>(3)?,
                ))
            });
            for (device, state, code, kind) in copies.unwrap_or_default() {
                let Some(to) =
                    self.devices.iter().position(|s| s.machine.as_ref() == Some(&device))
                else {
                    continue;
                };
                let is_there = self.line_at(to, &line.token).is_some();
                // A device may have stored the message before it left. A non-member of a channel
                // stores nothing from it.
                let has_left = matches!(code.as_str(), "not_member" | "unknown_device");
                if state == "rejected" && !has_left && is_there {
                    found
                        .push(format!("machine {to} filed {}, and refused it: {code}", line.token));
                }
                if state == "delivered" && !is_there && kind == "dm" {
                    found.push(format!("machine {to} lost {}", line.token));
                }
            }
        }
    }

    /// Checks that every copy of a channel has the same identity, and that its members are valid
    /// and include the device's own person.
    fn verify_channels(&self, chain: &RelayChainSnapshot, found: &mut Vec<String>) {
        let machines = self.machines(chain);
        let mut known: BTreeMap<String, (String, String)> = BTreeMap::new();
        for device in machines.values().flatten().copied() {
            let Some(rows) = self.rows(device) else { continue };
            let channels = rows.rows(
                "SELECT id, name, creator, persons FROM channels WHERE persons <> '[]'",
                (),
                |row| {
                    let names = (row.get::<_, String>(1)?, row.get::<_, String>(2)?);
                    Ok((row.get::<_, String>(0)?, names, row.get::<_, String>(3)?))
                },
            );
            let left: BTreeSet<String> =
                texts(&rows, "SELECT id FROM channels_left").into_iter().collect();
            for (id, names, persons) in channels.unwrap_or_default() {
                let persons: Vec<String> = serde_json::from_str(&persons).unwrap_or_default();
                if *known.entry(id.clone()).or_insert_with(|| names.clone()) != names {
                    found.push(format!("machine {device} holds {id} as another channel"));
                }
                let own =
                    self.devices.get(device).map(|held| held.person.clone()).unwrap_or_default();
                if !persons.contains(&own) {
                    found.push(format!("machine {device} holds {id}, and its person is not in it"));
                }
                let distinct: BTreeSet<&String> = persons.iter().collect();
                if distinct.len() != persons.len() {
                    found.push(format!("machine {device} holds {id} with somebody twice"));
                }
                // In a directory, a person without devices still exists.
                let is_there = |person: &String| {
                    machines.contains_key(person) || chain.logs.contains_key(person)
                };
                if let Some(gone) = persons.iter().find(|person| !is_there(person)) {
                    found.push(format!("machine {device} holds {id} with {gone}, who is gone"));
                }
                if left.contains(&id) {
                    found.push(format!("machine {device} holds {id}, which it left"));
                }
            }
        }
    }

    /// Changes one channel step by step after the system has settled. Everyone who has not blocked
    /// a change's author must end up with the same view, and every message must reach the right
    /// readers.
    pub(in crate::scenario) fn check_sequential_changes(&mut self) {
        if !self.profile.circle {
            return;
        }
        if self.profile.directory {
            // A device may still have cached that a person was absent.
            self.run_then_settle(DIR_FRESH_FIRST_MS);
        }

        let machines = self.machines(&self.chain());
        for device in machines.values().flatten() {
            self.link_own_devices(*device);
        }
        let present: Vec<String> =
            self.persons.iter().filter(|name| machines.contains_key(*name)).cloned().collect();
        let [founder, second, rest @ ..] = &present[..] else { return };
        let third = rest.first().unwrap_or(second);
        let mut views = ChannelMemberViews::new();
        let steps: [(&String, ChannelTestStep<'_>); 9] = [
            (founder, ChannelTestStep::Create(second)),
            (second, ChannelTestStep::Post),
            (founder, ChannelTestStep::Invite(third)),
            (third, ChannelTestStep::Post),
            (founder, ChannelTestStep::Remove(second)),
            (third, ChannelTestStep::Post),
            (founder, ChannelTestStep::Post),
            (third, ChannelTestStep::Leave),
            (founder, ChannelTestStep::Post),
        ];
        for (by, step) in steps {
            let blocks = self.blocked(&machines, by);
            let Some(device) = self.connected_device(&machines, by) else { continue };
            let before = views.clone();
            if !step.apply(by, &mut views, &blocks) {
                continue;
            }
            let token = self.take_step(device, &step);
            self.run_then_settle(10_000);
            self.compare(&machines, &views, &format!("{by} {step:?}"));
            if let Some(token) = token {
                let readers = readers(by, &before, &blocks);
                self.compare_line(&machines, (device, by), &token, &before, &readers);
            }
        }
    }

    fn connected_device(
        &mut self,
        machines: &BTreeMap<String, Vec<usize>>,
        person: &str,
    ) -> Option<usize> {
        let devices: Vec<usize> = machines
            .get(person)?
            .iter()
            .copied()
            .filter(|device| self.devices.get(*device).is_some_and(|held| held.client.is_some()))
            .collect();
        self.rng.pick(&devices).copied()
    }

    /// Returns the persons who block `by`.
    fn blocked(&self, machines: &BTreeMap<String, Vec<usize>>, by: &str) -> BTreeSet<String> {
        let blocks = |device: usize| {
            self.grants(device)
                .get(&format!("person:{by}"))
                .is_some_and(|grant| grant.levels.get("chat") == Some(&json!("blocked")))
        };
        let persons = machines
            .iter()
            .filter(|(_, devices)| devices.first().is_some_and(|device| blocks(*device)));
        persons.map(|(person, _)| person.clone()).collect()
    }

    fn take_step(&mut self, device: usize, step: &ChannelTestStep<'_>) -> Option<String> {
        let (method, params) = match step {
            ChannelTestStep::Create(person) => {
                ("channel.create", json!({ "name": CALM, "persons": [person] }))
            }
            ChannelTestStep::Invite(person) => {
                ("channel.invite", json!({ "name": CALM, "persons": [person] }))
            }
            ChannelTestStep::Remove(person) => {
                ("channel.remove", json!({ "name": CALM, "persons": [person] }))
            }
            ChannelTestStep::Leave => ("channel.leave", json!({ "name": CALM })),
            ChannelTestStep::Post => return Some(self.write(device, &format!("channel:{CALM}"))),
        };
        self.ask_at(device, method, params, SimRequestPurpose::Said);
        None
    }

    /// Checks that every device's copy of the `CALM` channel matches its person's expected view.
    fn compare(
        &mut self,
        machines: &BTreeMap<String, Vec<usize>>,
        views: &ChannelMemberViews,
        step: &str,
    ) {
        let mut found = Vec::new();
        for (person, devices) in machines {
            for device in devices {
                let Some(rows) = self.rows(*device) else { continue };
                let held = texts(
                    &rows,
                    "SELECT persons FROM channels WHERE name = 'calm' AND persons <> '[]'",
                );
                let held: Vec<Value> =
                    held.iter().filter_map(|text| serde_json::from_str(text).ok()).collect();
                let held: Vec<BTreeSet<String>> = held
                    .iter()
                    .map(|persons| {
                        let names = persons.as_array().into_iter().flatten();
                        names.filter_map(|name| name.as_str().map(str::to_owned)).collect()
                    })
                    .collect();
                let expected: Vec<BTreeSet<String>> =
                    views.get(person).cloned().into_iter().collect();
                if held != expected {
                    found.push(format!(
                        "after {step}, machine {device} of {person} sees {held:?} and should see {expected:?}"
                    ));
                }
            }
        }
        for what in found {
            self.world.watch.violation(what);
        }
    }

    /// Checks that exactly the intended readers stored a message, and that the sender shows the
    /// right state.
    fn compare_line(
        &mut self,
        machines: &BTreeMap<String, Vec<usize>>,
        (device, by): (usize, &str),
        token: &str,
        views: &ChannelMemberViews,
        readers: &BTreeSet<String>,
    ) {
        let mut found = Vec::new();
        for (person, devices) in machines {
            for other in devices {
                let is_there = self.line_at(*other, token).is_some();
                if is_there != readers.contains(person) {
                    found.push(format!(
                        "machine {other} of {person}: {token} of {by} is there: {is_there}"
                    ));
                }
            }
        }
        let members = views.get(by).cloned().unwrap_or_default();
        let expected = if members.len() < 2 {
            // The message has no recipients.
            None
        } else if members.is_subset(readers) {
            Some("delivered")
        } else {
            // A member who does not know the channel or its author yet is sent the message again.
            Some("sent")
        };
        let state = self.line_at(device, token).flatten();
        // A block or a removal ends that at once.
        let is_refused = expected == Some("sent") && state.as_deref() == Some("refused");
        if state.as_deref() != expected && !is_refused {
            found.push(format!("{token} of {by} is {state:?}, and should be {expected:?}"));
        }
        for what in found {
            self.world.watch.violation(what);
        }
    }
}

/// One operation on the `CALM` channel.
#[derive(Clone, Copy, Debug)]
enum ChannelTestStep<'a> {
    Create(&'a String),
    Invite(&'a String),
    Remove(&'a String),
    Leave,
    Post,
}

impl ChannelTestStep<'_> {
    /// Updates everyone's expected view. Returns `false` if `by` cannot perform this step.
    fn apply(
        &self,
        by: &String,
        views: &mut ChannelMemberViews,
        blocks: &BTreeSet<String>,
    ) -> bool {
        if let ChannelTestStep::Create(other) = self {
            let members: BTreeSet<String> = [by.clone(), (*other).clone()].into();
            for person in members.iter().filter(|person| !blocks.contains(*person)) {
                views.insert(person.clone(), members.clone());
            }
            return true;
        }
        let Some(members) = views.get(by).cloned() else { return false };
        // A change reaches the members who do not block its author and consider the author a
        // member.
        let hears = |person: &&String| {
            *person == by
                || (!blocks.contains(*person)
                    && views.get(*person).is_some_and(|members| members.contains(by)))
        };
        let hear: Vec<&String> = members.iter().filter(hears).collect();
        match self {
            ChannelTestStep::Create(_) | ChannelTestStep::Post => {}
            ChannelTestStep::Invite(other) => {
                if members.contains(*other) {
                    return false;
                }
                let mut whole = members.clone();
                whole.insert((*other).clone());
                for person in hear {
                    views.entry(person.clone()).or_default().insert((*other).clone());
                }
                if !blocks.contains(*other) && !views.contains_key(*other) {
                    views.insert((*other).clone(), whole);
                }
            }
            ChannelTestStep::Remove(other) => {
                if !members.contains(*other) {
                    return false;
                }
                for person in hear {
                    let view = views.entry(person.clone()).or_default();
                    if person == *other {
                        views.remove(person);
                    } else {
                        view.remove(*other);
                    }
                }
            }
            ChannelTestStep::Leave => {
                for person in hear {
                    if person == by {
                        views.remove(person);
                    } else {
                        views.entry(person.clone()).or_default().remove(by);
                    }
                }
            }
        }
        true
    }
}

/// Returns the persons who should store a message from `by`.
fn readers(by: &str, views: &ChannelMemberViews, blocks: &BTreeSet<String>) -> BTreeSet<String> {
    let Some(members) = views.get(by) else { return BTreeSet::new() };
    let reads = |person: &&String| {
        *person == by
            || (!blocks.contains(*person)
                && views.get(*person).is_some_and(|members| members.contains(by)))
    };
    members.iter().filter(reads).cloned().collect()
}
