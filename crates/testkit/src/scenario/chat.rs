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
        let Some(by) = self.dice.pick(&here).copied() else { return };
        self.link_own_devices(by);
        match self.dice.below(100) {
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
        let is_here = |seat: &usize| {
            self.seats
                .get(*seat)
                .is_some_and(|held| held.standing == SimMembership::Member && held.client.is_some())
        };
        (0..self.seats.len()).filter(is_here).collect()
    }

    fn person_of(&self, seat: usize) -> String {
        self.seats.get(seat).map(|held| held.person.clone()).unwrap_or_default()
    }

    /// Returns the connected devices of the person at `seat`.
    pub(super) fn own_devices(&self, seat: usize) -> Vec<usize> {
        let person = self.person_of(seat);
        self.connected_devices()
            .into_iter()
            .filter(|other| self.person_of(*other) == person)
            .collect()
    }

    fn random_other_person(&mut self, seat: usize) -> String {
        let own = self.person_of(seat);
        let others: Vec<&String> = self.persons.iter().filter(|other| **other != own).collect();
        self.dice.pick(&others).map(|other| (*other).clone()).unwrap_or_default()
    }

    pub(super) fn ask_at(
        &mut self,
        seat: usize,
        method: &str,
        params: Value,
        asked: SimRequestPurpose,
    ) {
        if let Some(client) = self.seats.get(seat).and_then(|held| held.client) {
            self.request(client, method, params, asked);
        }
    }

    /// Sets a random grant for a person or for a channel's members.
    pub(super) fn set_random_grant(&mut self, seat: usize) {
        let channels = self.channels_of(seat);
        let channel = match self.dice.pick(&channels).cloned() {
            Some(channel) if self.dice.chance(20) => Some(channel),
            _ => None,
        };
        let is_person = channel.is_none();
        let mut params = match channel {
            Some((_, name)) => json!({ "subject": { "channel": name } }),
            None => json!({ "subject": { "person": self.random_other_person(seat) } }),
        };
        if is_person && self.dice.chance(60) {
            let chat = self.dice.pick(&["open", "open", "muted", "blocked"]).copied();
            self.world.watch.has_block |= chat == Some("blocked");
            params["chat"] = json!(chat);
        }
        if self.dice.chance(40) {
            params["agentMail"] = json!(self.dice.pick(&["open", "open", "blocked"]).copied());
        }
        if self.dice.chance(60) {
            let ask = self.dice.pick(&["open", "open", "request", "no"]).copied();
            params["ask"] = json!(ask);
            if is_person && ask == Some("open") && self.dice.chance(40) {
                params["trust"] = json!(true);
            }
        }
        self.ask_at(seat, "grant.set", params, SimRequestPurpose::Said);
    }

    /// Sets conflicting grants on a person's devices while they are partitioned.
    fn set_conflicting_grants(&mut self, seat: usize) {
        let seats = self.own_devices(seat);
        for seat in &seats {
            if self.profile.misfortune > 0 && self.dice.chance(60) {
                self.world.set_cut_off(*seat, true);
                let lasts = self.dice.tail(5_000, 60_000);
                self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Join(*seat)));
            }
        }
        for seat in seats {
            for _ in 0..self.dice.between(1, 2) {
                self.set_random_grant(seat);
            }
        }
    }

    /// Returns the IDs and local names of a device's channels.
    pub(super) fn channels_of(&self, seat: usize) -> Vec<(String, String)> {
        let Some(rows) = self.world.daemons().get(seat).and_then(|daemon| daemon.rows()) else {
            return Vec::new();
        };
        rows.rows("SELECT id, local_name FROM channels ORDER BY id", (), |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?))
        })
        .unwrap_or_default()
    }

    fn create_channel(&mut self, seat: usize) {
        let name = self.dice.pick(&["eng", "ops", "all"]).copied().unwrap_or("eng");
        let own = self.person_of(seat);
        let persons: Vec<&String> =
            self.persons.iter().filter(|person| **person != own && self.dice.chance(60)).collect();
        let params = json!({ "name": name, "persons": persons });
        self.ask_at(seat, "channel.create", params, SimRequestPurpose::Said);
    }

    fn change_channel(&mut self, seat: usize) {
        let channels = self.channels_of(seat);
        let Some((_, name)) = self.dice.pick(&channels).cloned() else {
            return self.create_channel(seat);
        };
        self.change(seat, &name);
    }

    fn change(&mut self, seat: usize, name: &str) {
        let person = self.random_other_person(seat);
        let members = json!({ "name": name, "persons": [person] });
        let (method, params) = match self.dice.below(100) {
            0..55 => ("channel.invite", members),
            55..85 => ("channel.remove", members),
            _ => ("channel.leave", json!({ "name": name })),
        };
        self.ask_at(seat, method, params, SimRequestPurpose::Said);
    }

    /// Changes one channel on several devices concurrently.
    fn change_at_once(&mut self, seat: usize) {
        let channels = self.channels_of(seat);
        let Some((id, _)) = self.dice.pick(&channels).cloned() else {
            return self.create_channel(seat);
        };
        for seat in self.connected_devices() {
            let held = self.channels_of(seat).into_iter().find(|(other, _)| *other == id);
            if let Some((_, name)) = held
                && self.dice.chance(50)
            {
                self.change(seat, &name);
            }
        }
    }

    fn room_for(&mut self, seat: usize) -> String {
        let channels = self.channels_of(seat);
        match self.dice.pick(&channels).cloned() {
            Some((_, name)) if self.dice.chance(60) => format!("channel:{name}"),
            _ if self.dice.chance(10) => format!("dm:{}", self.person_of(seat)),
            _ => format!("dm:{}", self.random_other_person(seat)),
        }
    }

    fn write_line(&mut self, seat: usize) {
        let room = self.room_for(seat);
        self.write(seat, &room);
    }

    /// Sends a chat message as the device's person. Returns the token that identifies it.
    pub(super) fn write(&mut self, seat: usize, room: &str) -> String {
        let (line, token) = self.circle.add(seat);
        let params =
            json!({ "conversation": room, "text": format!("{token} hello"), "clientId": token });
        self.ask_at(seat, "person.send", params, SimRequestPurpose::Line(line));
        token
    }

    /// Sends a message from an agent to a person or a channel.
    fn agent_writes(&mut self, seat: usize) {
        let room = self.room_for(seat);
        let to = match room.split_once(':') {
            Some(("channel", name)) => format!("#{name}"),
            Some((_, person)) => person.to_owned(),
            None => return,
        };
        let agent = self.agents.iter().find(|agent| agent.seat == seat);
        let Some((client, key)) = agent.and_then(super::agents::ScenarioAgent::line) else {
            return;
        };
        let (line, token) = self.circle.add(seat);
        let params = json!({
            "key": key, "to": to, "parts": [{ "text": format!("{token} hello") }], "idempotencyKey": token,
        });
        self.request(client, "msg.send", params, SimRequestPurpose::Line(line));
    }

    /// Moves a person's read cursor in a conversation, possibly to an earlier position.
    fn read_on(&mut self, seat: usize) {
        let room = self.room_for(seat);
        let up_to = self.dice.below(60);
        let params = json!({ "conversation": room, "upTo": up_to });
        self.ask_at(seat, "conv.markRead", params, SimRequestPurpose::Said);
    }

    /// Subscribes a person to conversation changes, sometimes including past ones.
    fn follow(&mut self, seat: usize) {
        let params =
            if self.dice.chance(50) { json!({}) } else { json!({ "since": self.dice.below(40) }) };
        self.ask_at(seat, "conv.subscribe", params, SimRequestPurpose::Said);
    }

    /// Lists the pending requests on all of a person's devices, each of which then answers
    /// independently.
    fn answer_at_once(&mut self, seat: usize) {
        for seat in self.own_devices(seat) {
            self.ask_at(seat, "request.list", json!({}), SimRequestPurpose::Requests(seat));
        }
    }

    /// Halfway through a run, picks a device to lose. It sets a few more grants and is then
    /// removed.
    fn maybe_lose_device(&mut self) {
        if self.circle.chosen || self.acts_left > self.profile.actions / 2 {
            return;
        }
        let spare = |least: usize| -> Vec<usize> {
            let is_spare = |seat: &usize| *seat != 0 && self.own_devices(*seat).len() >= least;
            self.connected_devices().into_iter().filter(is_spare).collect()
        };
        // Prefer a person with two remaining devices, so that one can learn of the removal while
        // the other does not.
        let spare = if spare(3).is_empty() { spare(2) } else { spare(3) };
        let Some(seat) = self.dice.pick(&spare).copied() else { return };
        self.circle.chosen = true;
        let others: Vec<usize> =
            self.own_devices(seat).into_iter().filter(|other| *other != seat).collect();
        // The other devices set grants first. Then one of them is partitioned.
        for other in &others {
            self.set_random_grant(*other);
        }
        let away = self.dice.pick(&others).copied();
        if let Some(away) = away
            && self.profile.misfortune > 0
            && self.dice.chance(60)
        {
            self.schedule(2_000, ScheduledSimStep::Part(away));
        }
        for turn in 0..self.dice.between(1, 4) {
            self.schedule(3_000 + 1_000 * turn, ScheduledSimStep::Say(seat));
        }
        let delay = 6_000 + self.dice.tail(2_000, 20_000);
        self.schedule(delay, ScheduledSimStep::Lose(seat));
    }

    /// Partitions a device for long enough to miss the other devices' updates.
    pub(super) fn partition(&mut self, seat: usize) {
        if !self.healed {
            self.world.set_cut_off(seat, true);
            let lasts = self.dice.between(30_000, 90_000);
            self.schedule(lasts, ScheduledSimStep::Heal(FaultRecovery::Join(seat)));
        }
    }

    /// Removes the device, possibly while its person sets a grant elsewhere or other devices are
    /// partitioned.
    pub(super) fn lose(&mut self, seat: usize) {
        let others: Vec<usize> =
            self.own_devices(seat).into_iter().filter(|other| *other != seat).collect();
        if self.healed || others.is_empty() || self.circle.lost.is_some() {
            return;
        }
        if self.dice.chance(40) {
            self.set_conflicting_grants(seat);
        }
        let other = !self.profile.directory && self.dice.chance(70);
        let by = if other { 0 } else { self.dice.pick(&others).copied().unwrap_or(0) };
        let client = self.seats.get(by).and_then(|held| held.client);
        let (Some((method, params)), Some(client)) = (self.removal(by, seat), client) else {
            return self.schedule(2_000, ScheduledSimStep::Lose(seat));
        };
        self.circle.lost = Some(seat);
        self.ledger.may_be_removed(seat);
        self.request(client, method, params, SimRequestPurpose::Remove { target: seat });
    }

    /// Returns the state of the chat message that starts with `token`, or `None` if the device has
    /// no such message.
    pub(super) fn line_at(&self, seat: usize, token: &str) -> Option<Option<String>> {
        let rows = self.world.daemons().get(seat).and_then(|daemon| daemon.rows())?;
        let sql = "SELECT state FROM lines WHERE text LIKE ?1 AND notice = 0";
        let state = rows.row(sql, params![format!("{token} %")], |row| row.get(0));
        state.ok().flatten()
    }
}
