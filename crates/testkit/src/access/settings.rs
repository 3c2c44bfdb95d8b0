//! Sets and lifts limits, both in the oracle and on the desk.

use serde_json::{Value, json};

use super::AccessSim;
use super::clients::{ANNOUNCE, SETTLE};
use super::endpoint::{ALICE, CLEO, DESK, Endpoint, LAPTOP};
use super::oracle::Limit;

/// The id of the share's settings.
const ANY_ID: &str = "01JZ3V7H2Q4W8X9Y0Z1A2B3C4D";

impl AccessSim {
    pub(super) fn set_limit(&mut self, limit: Limit) {
        let opposite = match limit {
            Limit::OnlyIn => Some(Limit::OnlyOut),
            Limit::OnlyOut => Some(Limit::OnlyIn),
            _ => None,
        };
        self.ledger.oracle.limits.retain(|other| Some(*other) != opposite);
        if self.ledger.oracle.limits.insert(limit) {
            self.configure(limit);
        }
    }

    pub(super) fn lift_limit(&mut self, limit: Limit) {
        // Nothing can be granted to a person who has left the team.
        if !self.ledger.oracle.has(Limit::OffTeam) && self.ledger.oracle.limits.remove(&limit) {
            self.configure(limit);
        }
    }

    pub(super) fn set_judge(&mut self, is_on: bool) {
        if std::mem::replace(&mut self.has_judge, is_on) != is_on {
            let judge = if is_on {
                json!({"argv": ["/judge"], "mode": "enforce", "holdOutgoing": true})
            } else {
                json!({})
            };
            self.world.configure(DESK, &json!({"judge": judge}));
            self.restart_desk();
        }
    }

    /// Makes the setting to which `limit` belongs agree with the oracle.
    pub(super) fn configure(&mut self, limit: Limit) {
        let oracle = &self.ledger.oracle;
        let is_set = oracle.has(limit);
        let (method, params) = match limit {
            Limit::Untrusted
            | Limit::AskRequest
            | Limit::AskNo
            | Limit::NoAgentMail
            | Limit::Blocked => ("grant.set", self.grant()),
            Limit::Unlisted(_) | Limit::OnlyIn | Limit::OnlyOut => {
                ("grant.agents.set", self.agent_list())
            }
            Limit::Scoped(_) => return self.configure_scopes(),
            Limit::OffShare => {
                let people = if is_set { json!(["cleo"]) } else { json!(["cleo", "alice"]) };
                (
                    "share.set",
                    json!({"name": Endpoint::Share.name(), "settings": ANY_ID, "people": people}),
                )
            }
            Limit::OffOffer | Limit::NoOfferAgents => {
                let device = self.device_id(if oracle.has(Limit::OffOffer) { CLEO } else { ALICE });
                let agents = !oracle.has(Limit::NoOfferAgents);
                (
                    "offer.set",
                    json!({"offerKey": Endpoint::Offer.key(), "name": Endpoint::Offer.name(), "devices": [device], "agents": agents, "max": 16}),
                )
            }
            Limit::OffChannel if is_set => {
                ("channel.remove", json!({"name": self.channel(), "persons": ["alice"]}))
            }
            // Each post has a channel of its own, and the judge reads its verdict from the oracle.
            Limit::OffChannel | Limit::JudgeHolds | Limit::JudgeRefuses => return,
            Limit::Unlinked => {
                ("history.set", json!({"device": self.device_id(LAPTOP), "linked": !is_set}))
            }
            Limit::OffTeam => ("team.remove", json!({"machine": self.device_id(ALICE)})),
        };

        let device = if limit == Limit::OffTeam { CLEO } else { DESK };
        self.must(Endpoint::Person(device), method, params);
        // A worker is an agent, whose mail would wait for Bob. A block ends this grant.
        if method == "grant.set" {
            let grant = json!({"subject": {"person": "alice"}, "open": true});
            self.must(Endpoint::Person(DESK), "grant.send.set", grant);
        }
        self.advance(SETTLE);
    }

    fn configure_scopes(&mut self) {
        let scope = self
            .ledger
            .oracle
            .scope()
            .map_or("team".to_owned(), |scope| format!("{scope:?}").to_lowercase());
        for worker in [Endpoint::Worker, Endpoint::Subworker] {
            if self.clients.contains_key(&worker) {
                self.must(
                    Endpoint::Person(DESK),
                    "worker.scope",
                    json!({"name": worker.name(), "scope": scope}),
                );
            }
        }
        self.advance(ANNOUNCE);
    }

    fn grant(&self) -> Value {
        let oracle = &self.ledger.oracle;
        let mut grant = json!({"subject": {"person": "alice"}, "ask": "open", "chat": "open", "agentMail": "open", "trust": oracle.trusts_alice()});
        for (limit, level, value) in [
            (Limit::AskRequest, "ask", "request"),
            (Limit::AskNo, "ask", "no"),
            (Limit::NoAgentMail, "agentMail", "blocked"),
            (Limit::Blocked, "chat", "blocked"),
        ] {
            if oracle.has(limit) {
                grant[level] = value.into();
            }
        }
        grant
    }

    fn agent_list(&self) -> Value {
        let oracle = &self.ledger.oracle;
        let mut list = json!({"person": "alice", "direction": "both"});
        for (limit, direction) in [(Limit::OnlyIn, "in"), (Limit::OnlyOut, "out")] {
            if oracle.has(limit) {
                list["direction"] = direction.into();
            }
        }

        let listed = Endpoint::LISTABLE
            .into_iter()
            .filter(|endpoint| !oracle.has(Limit::Unlisted(*endpoint)));
        let names: Vec<_> = listed.map(Endpoint::name).collect();
        if names.len() < Endpoint::LISTABLE.len() {
            list["agents"] = names.into();
        }
        list
    }
}
