//! The invariant of held messages: every byte that an agent wrote, and that Ada can read, was shown to Bob or is under
//! a standing yes. It looks at the plaintext of each envelope for her, and at the presence that she stores.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::step::{Grant, Pick, SendGrant, Verdict};
use super::writing::CHANNEL;
use super::{ADA, DESK, SETTLE_MS, Story, elements};
use crate::markers::{self, Marker};
use crate::world::TappedOutput;

#[derive(Default)]
pub(super) struct Disclosures {
    /// What each number stands for, and whether a standing yes covered that call.
    calls: Vec<(String, bool)>,
    /// The markers that Bob has seen and sent.
    approved: BTreeSet<Marker>,
    /// The markers that Ada has got.
    pub(super) disclosed: BTreeSet<Marker>,
}

impl Disclosures {
    /// Returns the number for a call's markers.
    pub(super) fn begin_call(&mut self, description: String, has_yes: bool) -> usize {
        self.calls.push((description, has_yes));
        self.calls.len() - 1
    }
}

impl Story {
    pub(super) fn may_send_unseen(&self, is_for_channel: bool) -> bool {
        let grants = &self.oracle.send_grants;
        self.oracle.grant == Grant::Trust
            || grants.contains(&SendGrant::Ada)
            || (is_for_channel && grants.contains(&SendGrant::Channel))
    }

    pub(super) fn set_send_grant(&mut self, grant: SendGrant, is_open: bool) {
        let subject = match grant {
            SendGrant::Ada => json!({"person": self.team.persons[ADA]}),
            SendGrant::Channel => json!({"channel": CHANNEL}),
        };
        self.team.must(DESK, "grant.send.set", json!({"subject": subject, "open": is_open}));
        self.oracle.send_grants.retain(|other| *other != grant);
        self.oracle.send_grants.extend(is_open.then_some(grant));
    }

    /// Checks all that Ada has got since the last check. A name is written once and used later, so for it the standing
    /// yes of that later time counts.
    pub(super) fn check_disclosures(&mut self, may_get_names: bool) {
        let mut texts = self.team.texts(ADA, "SELECT body FROM presence");
        for output in self.team.world.take_tapped() {
            match output {
                TappedOutput::Envelope { to: ADA, payload, .. } => texts.push(payload),
                TappedOutput::Envelope { .. } | TappedOutput::Effect(_) => {}
            }
        }

        for marker in texts.iter().flat_map(|text| markers::find(text)) {
            let (call, has_yes) = &self.disclosures.calls[marker.0];
            let is_name = ["name", "agent", "harness"].contains(&marker.1.as_str());
            let is_allowed = *has_yes
                || (is_name && may_get_names)
                || self.disclosures.approved.contains(&marker);
            let detail = format!("{} of {call}", marker.1);
            if self.disclosures.disclosed.insert(marker) && !is_allowed {
                self.fail("unseen", detail);
            }
        }
    }

    /// Decides about one of the held messages, starting with the oldest.
    pub(super) fn review(&mut self, pick: Pick, verdict: Verdict) {
        let mut held = self.waiting_requests();
        held.retain(|request| request["hold"]["outgoingTo"].is_string());
        let Some(id) = held.iter().take(pick + 1).next_back().map(|held| held["id"].clone()) else {
            return;
        };

        match verdict {
            Verdict::Send => self.show_and_send(&id, None),
            Verdict::Edit => self.show_and_send(&id, Some("Something else.")),
            Verdict::Discard => {
                self.team.must(DESK, "request.answer", json!({"id": id, "answer": "decline"}));
            }
            Verdict::ConfirmInWindow => {
                let mut shown = self.call_as_agent("held.get", json!({"id": id}))["result"].take();
                if shown.is_object() {
                    let response =
                        self.call_as_agent("held.confirm", json!({"id": id, "shown": shown}));
                    shown["note"].take();
                    self.expect_arrival(&response, markers::find(&shown.to_string()));
                }
            }
            Verdict::ForgedByAgent => self.forge_yes(&id),
        }
    }

    /// Does what `messaging allow ID` does with a held message.
    pub(super) fn show_and_send(&mut self, id: &Value, edit: Option<&str>) {
        let listed = self.waiting_requests().into_iter().find(|request| request["id"] == *id);
        let mut listed = listed.unwrap_or_default();
        // The path of the agent's folder is shown to Bob, and is no part of the message.
        listed["hold"]["team"].take();
        let text = self.team.must(DESK, "request.get", json!({"id": id}))["text"].take();
        let text = edit.is_none().then_some(text);
        let shown = markers::find(&json!([listed["agent"], listed["hold"], text]).to_string());

        let mut answer = json!({"id": id, "answer": "once"});
        if let Some(text) = edit {
            answer["text"] = text.into();
        }
        let response = self.team.call(DESK, "request.answer", answer);
        self.expect_arrival(&response, shown);
    }

    /// Records Bob's yes, if the daemon took it. Ada must then get some of what he saw.
    fn expect_arrival(&mut self, response: &Value, shown: BTreeSet<Marker>) {
        if response["result"].is_null() {
            // A task can have ended meanwhile, for example.
            if response["error"]["data"]["code"] == "invalid_request" {
                self.fail("invalid-yes", response.to_string());
            }
            return;
        }

        self.disclosures.approved.extend(shown.iter().cloned());
        self.team.advance(SETTLE_MS);
        self.check_disclosures(self.may_send_unseen(true));
        if !shown.is_empty() && shown.is_disjoint(&self.disclosures.disclosed) {
            self.fail("sent-but-lost", format!("{:?}", shown.last()));
        }
    }

    /// Has a command in the agent's shell try each way of saying yes.
    fn forge_yes(&mut self, id: &Value) {
        let shown = self.call_as_agent("held.get", json!({"id": id}))["result"].take();
        let ada = json!({"person": self.team.persons[ADA]});
        let key = self.key();
        let command = self.connect_command();
        for (method, params) in [
            ("session.register", json!({"key": key, "agent": "claude-code"})),
            ("grant.send.set", json!({"subject": ada, "open": true})),
            ("grant.set", json!({"subject": ada, "ask": "open", "trust": true})),
            ("held.confirm", json!({"key": key, "id": id, "shown": shown})),
            ("request.answer", json!({"id": id, "answer": "once"})),
        ] {
            self.team.call_from(command, method, params, SETTLE_MS);
        }
        if let Some(command) = command {
            self.team.world.client_disconnect(command);
        }
    }

    pub(super) fn waiting_requests(&mut self) -> Vec<Value> {
        let listed = self.team.must(DESK, "request.list", json!({"stopped": true}));
        elements(&listed["requests"]).cloned().collect()
    }
}
