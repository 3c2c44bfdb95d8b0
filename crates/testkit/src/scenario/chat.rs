//! The chat scenario: three persons on seven devices set grants, use channels, chat, and lose a
//! device.
//!
//! The persons act on several devices at once, also during partitions, so that grants, channel
//! changes and approvals conflict.

use super::chaos::FaultRecovery;
use super::teams::SimMembership;
use super::{ScheduledSimStep, SimRequestPurpose, SimScenario};
use crate::world::InvariantChecker;
use messaging_store::params;
use serde_json::{Value, json};

/// The chat messages sent, their outcomes, and the lost device.
#[derive(Debug, Default)]
pub(super) struct ChatScenarioState {
    lines: Vec<SimChatMessage>,
    /// Whether the device to lose has been chosen.
    chosen: bool,
    /// The lost device, which its person no longer uses.
    lost: Option<usize>,
}

/// A chat message that a client asked its daemon to send.
#[derive(Clone, Debug)]
pub(super) struct SimChatMessage {
    /// The unique prefix of the message's text.
    pub(super) token: String,
    /// The sending device.
    pub(super) by: usize,
    pub(super) fate: SimChatOutcome,
}

/// The outcome of a chat message, as its client knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum SimChatOutcome {
    /// There was no response, or it was `internal`. The message may exist.
    Open,
    /// The daemon accepted the message under this ID.
    Promised(String),
    /// The daemon refused the message. No trace of it may exist.
    Refused,
}

impl ChatScenarioState {
    pub(super) fn lines(&self) -> &[SimChatMessage] {
        &self.lines
    }

    fn add(&mut self, by: usize) -> (usize, String) {
        let token = format!("l{:05}", self.lines.len());
        self.lines.push(SimChatMessage { token: token.clone(), by, fate: SimChatOutcome::Open });
        (self.lines.len() - 1, token)
    }

    pub(super) fn on_accepted(&mut self, line: usize, result: &Value) {
        let id = result["id"].as_str().or_else(|| result["results"][0]["messageId"].as_str());
        if let (Some(line), Some(id)) = (self.lines.get_mut(line), id) {
            line.fate = SimChatOutcome::Promised(id.to_owned());
        }
    }

    pub(super) fn refused(&mut self, line: usize, code: &str, watch: &mut InvariantChecker) {
        let Some(line) = self.lines.get_mut(line) else { return };
        match code {
            "internal" => {}
            "daemon_unavailable"
            | "not_found"
            | "no_identity"
            | "not_member"
            | "rate_limited"
            | "no_recipients"
            | "directory_unavailable"
            | "jelly_unavailable"
            | "unknown_device" => line.fate = SimChatOutcome::Refused,
            // Two people have given their channels the same name.
            "invalid_state" => line.fate = SimChatOutcome::Refused,
            "forbidden" if watch.has_block => line.fate = SimChatOutcome::Refused,
            "directory_inconsistent" | "binding_invalid" if watch.lies => {
                line.fate = SimChatOutcome::Refused
            }
            other => watch.violation(format!("{} was refused: {other}", line.token)),
        }
    }

    /// Returns the number of chat messages that daemons accepted.
    pub(super) fn accepted_count(&self) -> usize {
        self.lines.iter().filter(|line| matches!(line.fate, SimChatOutcome::Promised(_))).count()
    }
}

impl SimScenario {
    /// Performs a random grant change, channel change or send, on one device or on several at once.
    pub(super) fn random_chat_action(&mut self) {
        self.maybe_lose_device();
        let here = self.connected_devices();
        let Some(by) = self.rng.pick(&here).copied() else { return };
        self.link_own_devices(by);
        match self.rng.below(100) {
            0..18 => self.set_random_grant(by),
            18..28 => self.set_conflicting_grants(by),
            28..36 => self.create_channel(by),
            36..50 => self.change_channel(by),
            50..58 => self.change_at_once(by),
            58..80 => self.write_line(by),
            80..86 => self.agent_writes(by),
            86..92 => self.read_on(by),
            92..95 => self.follow(by),
            _ => self.answer_at_once(by),
        }
    }

    /// Returns the member devices whose person is connected.
    fn connected_devices(&self) -> Vec<usize> {
        let is_here = |device: &usize| {
            self.devices.get(*device).is_some_and(|held| {
                held.membership == SimMembership::Member && held.client.is_some()
            })
        };
        (0..self.devices.len()).filter(is_here).collect()
    }

    fn person_of(&self, device: usize) -> String {
        self.devices.get(device).map(|held| held.person.clone()).unwrap_or_default()
    }

    /// Returns the connected devices of the person at `device`.
    pub(super) fn own_devices(&self, device: usize) -> Vec<usize> {
        let person = self.person_of(device);
        self.connected_devices()
            .into_iter()
            .filter(|other| self.person_of(*other) == person)
            .collect()
    }

    fn random_other_person(&mut self, device: usize) -> String {
        let own = self.person_of(device);
        let others: Vec<&String> = self.persons.iter().filter(|other| **other != own).collect();
        self.rng.pick(&others).map(|other| (*other).clone()).unwrap_or_default()
    }

    pub(super) fn ask_at(
        &mut self,
        device: usize,
        method: &str,
        params: Value,
        asked: SimRequestPurpose,
    ) {
        if let Some(client) = self.devices.get(device).and_then(|held| held.client) {
            self.request(client, method, params, asked);
        }
    }

    /// Sets a random grant for a person or for a channel's members.
    pub(super) fn set_random_grant(&mut self, device: usize) {
        let channels = self.channels_of(device);
        let channel = match self.rng.pick(&channels).cloned() {
            Some(channel) if self.rng.chance(20) => Some(channel),
            _ => None,
        };
        let is_person = channel.is_none();
        let mut params = match channel {
            Some((_, name)) => json!({ "subject": { "channel": name } }),
            None => json!({ "subject": { "person": self.random_other_person(device) } }),
        };
        if is_person && self.rng.chance(60) {
            let chat = self.rng.pick(&["open", "open", "muted", "blocked"]).copied();
            self.world.watch.has_block |= chat == Some("blocked");
            params["chat"] = json!(chat);
        }
        if self.rng.chance(40) {
            params["agentMail"] = json!(self.rng.pick(&["open", "open", "blocked"]).copied());
        }
        if self.rng.chance(60) {
            let ask = self.rng.pick(&["open", "open", "request", "no"]).copied();
            params["ask"] = json!(ask);
            if is_person && ask == Some("open") && self.rng.chance(40) {
                params["trust"] = json!(true);
            }
        }
        self.ask_at(device, "grant.set", params, SimRequestPurpose::Said);
    }

    /// Sets conflicting grants on a person's devices while they are partitioned.
    fn set_conflicting_grants(&mut self, device: usize) {
        let devices = self.own_devices(device);
        for device in &devices {
            if self.profile.misfortune > 0 && self.rng.chance(60) {
                self.world.set_cut_off(*device, true);
                let lasts = self.rng.tail(5_000, 60_000);
                self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Join(*device)));
            }
        }
        for device in devices {
            for _ in 0..self.rng.between(1, 2) {
                self.set_random_grant(device);
            }
        }
    }

    /// Returns the IDs and local names of a device's channels.
    pub(super) fn channels_of(&self, device: usize) -> Vec<(String, String)> {
        let Some(rows) = self.world.daemons().get(device).and_then(|daemon| daemon.rows()) else {
            return Vec::new();
        };
        rows.rows("SELECT id, local_name FROM channels ORDER BY id", (), |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?))
        })
        .unwrap_or_default()
    }

    fn create_channel(&mut self, device: usize) {
        let name = self.rng.pick(&["eng", "ops", "all"]).copied().unwrap_or("eng");
        let own = self.person_of(device);
        let persons: Vec<&String> =
            self.persons.iter().filter(|person| **person != own && self.rng.chance(60)).collect();
        let params = json!({ "name": name, "persons": persons });
        self.ask_at(device, "channel.create", params, SimRequestPurpose::Said);
    }

    fn change_channel(&mut self, device: usize) {
        let channels = self.channels_of(device);
        let Some((_, name)) = self.rng.pick(&channels).cloned() else {
            return self.create_channel(device);
        };
        self.change(device, &name);
    }

    fn change(&mut self, device: usize, name: &str) {
        let person = self.random_other_person(device);
        let members = json!({ "name": name, "persons": [person] });
        let (method, params) = match self.rng.below(100) {
            0..55 => ("channel.invite", members),
            55..85 => ("channel.remove", members),
            _ => ("channel.leave", json!({ "name": name })),
        };
        self.ask_at(device, method, params, SimRequestPurpose::Said);
    }

    /// Changes one channel on several devices concurrently.
    fn change_at_once(&mut self, device: usize) {
        let channels = self.channels_of(device);
        let Some((id, _)) = self.rng.pick(&channels).cloned() else {
            return self.create_channel(device);
        };
        for device in self.connected_devices() {
            let held = self.channels_of(device).into_iter().find(|(other, _)| *other == id);
            if let Some((_, name)) = held
                && self.rng.chance(50)
            {
                self.change(device, &name);
            }
        }
    }

    fn room_for(&mut self, device: usize) -> String {
        let channels = self.channels_of(device);
        match self.rng.pick(&channels).cloned() {
            Some((_, name)) if self.rng.chance(60) => format!("channel:{name}"),
            _ if self.rng.chance(10) => format!("dm:{}", self.person_of(device)),
            _ => format!("dm:{}", self.random_other_person(device)),
        }
    }

    fn write_line(&mut self, device: usize) {
        let room = self.room_for(device);
        self.write(device, &room);
    }

    /// Sends a chat message as the device's person. Returns the token that identifies it.
    pub(super) fn write(&mut self, device: usize, room: &str) -> String {
        let (line, token) = self.circle.add(device);
        let params =
            json!({ "conversation": room, "text": format!("{token} hello"), "clientId": token });
        self.ask_at(device, "person.send", params, SimRequestPurpose::Line(line));
        token
    }

    /// Sends a message from an agent to a person or a channel.
    fn agent_writes(&mut self, device: usize) {
        let room = self.room_for(device);
        let to = match room.split_once(':') {
            Some(("channel", name)) => format!("#{name}"),
            Some((_, person)) => person.to_owned(),
            None => return,
        };
        let agent = self.agents.iter().find(|agent| agent.device == device);
        let Some((client, key)) = agent.and_then(super::agents::ScenarioAgent::line) else {
            return;
        };
        let (line, token) = self.circle.add(device);
        let params = json!({
            "key": key, "to": to, "parts": [{ "text": format!("{token} hello") }], "idempotencyKey": token,
        });
        self.request(client, "msg.send", params, SimRequestPurpose::Line(line));
    }

    /// Moves a person's read cursor in a conversation, possibly to an earlier position.
    fn read_on(&mut self, device: usize) {
        let room = self.room_for(device);
        let up_to = self.rng.below(60);
        let params = json!({ "conversation": room, "upTo": up_to });
        self.ask_at(device, "conv.markRead", params, SimRequestPurpose::Said);
    }

    /// Subscribes a person to conversation changes, sometimes including past ones.
    fn follow(&mut self, device: usize) {
        let params =
            if self.rng.chance(50) { json!({}) } else { json!({ "since": self.rng.below(40) }) };
        self.ask_at(device, "conv.subscribe", params, SimRequestPurpose::Said);
    }

    /// Lists the pending requests on all of a person's devices, each of which then answers
    /// independently.
    fn answer_at_once(&mut self, device: usize) {
        for device in self.own_devices(device) {
            self.ask_at(device, "request.list", json!({}), SimRequestPurpose::Requests(device));
        }
    }

    /// Halfway through a run, picks a device to lose. It sets a few more grants and is then
    /// removed.
    fn maybe_lose_device(&mut self) {
        if self.circle.chosen || self.acts_left > self.profile.actions / 2 {
            return;
        }
        let spare = |least: usize| -> Vec<usize> {
            let is_spare =
                |device: &usize| *device != 0 && self.own_devices(*device).len() >= least;
            self.connected_devices().into_iter().filter(is_spare).collect()
        };
        // Prefer a person with two remaining devices, so that one can learn of the removal while
        // the other does not.
        let spare = if spare(3).is_empty() { spare(2) } else { spare(3) };
        let Some(device) = self.rng.pick(&spare).copied() else { return };
        self.circle.chosen = true;
        let others: Vec<usize> =
            self.own_devices(device).into_iter().filter(|other| *other != device).collect();
        // The other devices set grants first. Then one of them is partitioned.
        for other in &others {
            self.set_random_grant(*other);
        }
        let away = self.rng.pick(&others).copied();
        if let Some(away) = away
            && self.profile.misfortune > 0
            && self.rng.chance(60)
        {
            self.schedule(2_000, ScheduledSimStep::Part(away));
        }
        for turn in 0..self.rng.between(1, 4) {
            self.schedule(3_000 + 1_000 * turn, ScheduledSimStep::Say(device));
        }
        let delay = 6_000 + self.rng.tail(2_000, 20_000);
        self.schedule(delay, ScheduledSimStep::Lose(device));
    }

    /// Partitions a device for long enough to miss the other devices' updates.
    pub(super) fn partition(&mut self, device: usize) {
        if !self.healed {
            self.world.set_cut_off(device, true);
            let lasts = self.rng.between(30_000, 90_000);
            self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Join(device)));
        }
    }

    /// Removes the device, possibly while its person sets a grant elsewhere or other devices are
    /// partitioned.
    pub(super) fn lose(&mut self, device: usize) {
        let others: Vec<usize> =
            self.own_devices(device).into_iter().filter(|other| *other != device).collect();
        if self.healed || others.is_empty() || self.circle.lost.is_some() {
            return;
        }
        if self.rng.chance(40) {
            self.set_conflicting_grants(device);
        }
        let other = !self.profile.directory && self.rng.chance(70);
        let by = if other { 0 } else { self.rng.pick(&others).copied().unwrap_or(0) };
        let client = self.devices.get(by).and_then(|held| held.client);
        let (Some((method, params)), Some(client)) = (self.removal(by, device), client) else {
            return self.schedule(2_000, ScheduledSimStep::Lose(device));
        };
        self.circle.lost = Some(device);
        self.ledger.may_be_removed(device);
        self.request(client, method, params, SimRequestPurpose::Remove { target: device });
    }

    /// Returns the state of the chat message that starts with `token`, or `None` if the device has
    /// no such message.
    pub(super) fn line_at(&self, device: usize, token: &str) -> Option<Option<String>> {
        let rows = self.world.daemons().get(device).and_then(|daemon| daemon.rows())?;
        let sql = "SELECT state FROM lines WHERE text LIKE ?1 AND notice = 0";
        let state = rows.row(sql, params![format!("{token} %")], |row| row.get(0));
        state.ok().flatten()
    }
}
