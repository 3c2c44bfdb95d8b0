//! An untrusting client of the directory. It verifies that each tree head extends the previous one,
//! and that each person's log only grows.

use super::{DirectorySim, external_services};
use messaging_core::bounded::List;
use messaging_core::directory::{
    Adopted, At, CommittedPerson, DirectoryRealm, EpochProof, JellyKey, JellyKeyArchive, KeptHeads,
    KeyWindow, LogRules, PersonHead, PersonState, PersonView, TreeHead, adopt_tree_head,
    verify_person_head, verify_person_view,
};
use messaging_core::ids::{Hash, HostedPerson, MachineId};
use messaging_core::json;
use messaging_relay_engine::ConnId;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) struct DirectorySimVerifier {
    realm: DirectoryRealm,
    epoch_key: MachineId,
    adopted: Option<(Adopted, EpochProof)>,
    kept: KeptHeads,
    persons: BTreeMap<HostedPerson, PersonState>,
}

impl DirectorySimVerifier {
    pub(super) fn new(realm: Hash, epoch_key: MachineId) -> Self {
        let issuer = external_services::ISSUER.to_owned();
        let resource = external_services::RESOURCE.to_owned();
        Self {
            realm: DirectoryRealm { realm, issuer, resource },
            epoch_key,
            adopted: None,
            kept: KeptHeads::new(),
            persons: BTreeMap::new(),
        }
    }

    pub(super) fn is_erased(&self, person: &HostedPerson) -> bool {
        matches!(self.persons.get(person), Some(PersonState::Erased))
    }

    /// Verifies and adopts a tree head that extends the last one.
    fn adopt(&mut self, reply: &Value) -> Result<(), String> {
        let failed = |what| move |failure| format!("{what}: {failure:?}");
        let sth = TreeHead::read(&reply["sth"]).map_err(failed("tree head"))?;
        let head = EpochProof::read(&reply["head"]).map_err(failed("last leaf"))?;
        let held = self.adopted.as_ref().map(|(adopted, _)| &adopted.sth);
        let path = match reply.get("consistency") {
            Some(path) => {
                Some(json::decode::<List<Hash, 0, 64>>(path).map_err(|_| "no path".to_owned())?)
            }
            None => None,
        };
        let realm = &self.realm.realm;
        let adopted = adopt_tree_head(realm, &self.epoch_key, held, &sth, path.as_ref(), &[]);
        let adopted = adopted.map_err(failed("a tree head that does not continue"))?;
        sth.verify_last(&head).map_err(failed("a last leaf that is not there"))?;
        self.kept.keep(&sth);
        self.adopted = Some((adopted, head));
        Ok(())
    }

    /// Verifies and records the directory's view of a person.
    fn verify_and_record(
        &mut self,
        who: &HostedPerson,
        reply: &Value,
        keys: &Value,
    ) -> Result<(), String> {
        let Some((adopted, head)) = &self.adopted else { return Err("no tree head".to_owned()) };
        let at = At { sth: &adopted.sth, head, kept: &self.kept };
        let view =
            PersonView::read(&reply["persons"][0]).map_err(|failure| format!("{failure:?}"))?;
        let archive = archive(keys);
        let epoch_keys = [self.epoch_key];
        let rules = LogRules { realm: &self.realm, keys: &archive, epoch_keys: &epoch_keys };
        let state = verify_person_view(&view, who, at, self.persons.get(who), &rules);
        let state = state.map_err(|failure| format!("{failure:?}"))?;
        self.persons.insert(who.clone(), state);
        Ok(())
    }

    /// Verifies a person's entry in the map. Unless the person was erased, it must be consistent
    /// with what was seen before.
    fn verify_map_entry(&mut self, who: &HostedPerson, reply: &Value) -> Result<(), String> {
        let Some((adopted, head)) = &self.adopted else { return Err("no tree head".to_owned()) };
        let at = At { sth: &adopted.sth, head, kept: &self.kept };
        let theirs =
            PersonHead::read(&reply["persons"][0]).map_err(|failure| format!("{failure:?}"))?;
        verify_person_head(&theirs, at).map_err(|failure| format!("{failure:?}"))?;
        if theirs.person != *who {
            return Err("somebody else's head".to_owned());
        }
        if matches!(theirs.committed, CommittedPerson::Erased { .. }) {
            self.persons.insert(who.clone(), PersonState::Erased);
        }
        Ok(())
    }
}

/// The account service's keys, as a verifier archives them.
fn archive(keys: &Value) -> JellyKeyArchive {
    let keys = keys["keys"].as_array().into_iter().flatten().filter_map(|key| {
        let x = key["x"].as_str()?.parse().ok()?;
        Some((key["kid"].as_str()?.to_owned(), JellyKey::new(x, Some(KeyWindow::default()))))
    });
    JellyKeyArchive::new(keys)
}

impl DirectorySim {
    /// Looks up a random person, over any device's connection.
    pub(super) fn read_random_person(&mut self) {
        if let Some(at) = self.rng.index(self.citizens.len()) {
            self.read(at);
        }
    }

    pub(super) fn read(&mut self, at: usize) {
        let Some(who) = self.citizens.get(at).map(|citizen| citizen.person.clone()) else { return };
        let Some(conn) = self.any_line() else { return self.read_unauthenticated(&who) };
        let Some(size) = self.adopt(conn) else { return };
        let known = match self.reader.persons.get(&who) {
            Some(PersonState::Live(held)) => held.log.head().map(|head| head.seq),
            _ => None,
        };
        let mut asked = json!({"person": who});
        if let Some(known) = known {
            asked["knownSeq"] = json!(known);
        }
        let ask = json!({"t": "dir.lookup", "persons": [asked], "size": size});
        let Some(reply) = self.ask(conn, ask).filter(|reply| reply["t"] == "dir.persons") else {
            return;
        };
        // A person who was erased since this epoch is omitted until the next epoch records the
        // erasure.
        if reply["persons"].as_array().is_some_and(Vec::is_empty) {
            return;
        }
        let keys = self.outside.keys();
        if let Err(why) = self.reader.verify_and_record(&who, &reply, &keys) {
            self.violation(&format!("{who} is not to be believed: {why}"));
        }
    }

    /// Reads the public data without a `hello`, for when no person has a device left.
    fn read_unauthenticated(&mut self, who: &HostedPerson) {
        let conn = self.open();
        if let Some(size) = self.adopt(conn) {
            let ask = json!({"t": "dir.heads", "persons": [who], "size": size});
            let reply = self.ask(conn, ask).filter(|reply| reply["t"] == "dir.headsAre");
            if let Some(Err(why)) = reply.map(|reply| self.reader.verify_map_entry(who, &reply)) {
                self.violation(&format!("the head of {who} is not to be believed: {why}"));
            }
        }
        self.disconnect(conn);
    }

    /// Fetches and adopts the latest tree head. Returns its size.
    fn adopt(&mut self, conn: ConnId) -> Option<Value> {
        let held = self.reader.adopted.as_ref().map(|(adopted, _)| adopted.sth.size);
        let mut ask = json!({"t": "dir.sth"});
        if let Some(held) = held {
            ask["from"] = json!(held);
        }
        let reply = self.ask(conn, ask).filter(|reply| reply["t"] == "dir.sthIs")?;
        if let Err(why) = self.reader.adopt(&reply) {
            self.violation(&format!("{why}, after {held:?}"));
            return None;
        }
        Some(reply["sth"]["size"].clone())
    }

    /// Returns a connection of any bound device.
    fn any_line(&mut self) -> Option<ConnId> {
        for at in 0..self.citizens.len() {
            let person = self.citizens.get(at)?.person.clone();
            for (device, _) in self.process.devices(&person) {
                if let Some(conn) = self.line_of(&person, &device) {
                    return Some(conn);
                }
            }
        }
        None
    }
}
