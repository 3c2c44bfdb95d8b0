//! Sends this device's X-Wing companion, and keeps those of other devices.
//! Spec: §15.4

use std::collections::BTreeMap;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{KeysStatement, PersonState, XWingCompanion};
use messaging_core::ids::{EncKey, Hash, HostedPerson, MachineId};
use messaging_core::keys::SigningKey;
use messaging_core::xwing::{XWingKey, XWingSecret};
use messaging_wire::ClientFrame;
use messaging_wire::directory::{DirAsk, DirReply, DirRequest, text};
use serde_json::Value;

use crate::client::DirectoryClient;

/// Why nothing is sealed to a person.
pub const MISSING_COMPANION: Failure = Failure::new(
    Code::DirectoryUnavailable,
    "the key directory has not supplied that person's post-quantum key",
);

/// The X-Wing key of each of this device's encryption keys that has one.
pub type XWingSeeds = BTreeMap<EncKey, XWingSecret>;

/// The verified companions, and what the relay last said about companions.
#[derive(Debug, Default)]
pub(crate) struct CompanionCache {
    verified: BTreeMap<HostedPerson, BTreeMap<MachineId, (XWingCompanion, XWingKey)>>,
    /// The unverified companions that came with the latest views, by statement.
    candidates: BTreeMap<Hash, XWingCompanion>,
    /// Whether the latest `welcome` lacked the member `xwing`.
    pub(crate) relay_is_classical: bool,
}

impl CompanionCache {
    /// Replaces the candidates with a JSON list. A malformed companion counts as missing.
    pub(crate) fn set_candidates(&mut self, list: &Value) {
        let companions =
            list.as_array().into_iter().flatten().filter_map(|raw| XWingCompanion::read(raw).ok());
        self.candidates =
            companions.map(|companion| (*companion.statement_hash(), companion)).collect();
    }

    /// Keeps a companion for each of a person's marked statements. Returns whether a candidate was added.
    ///
    /// A verified one stays as long as its statement, whatever the relay sends later.
    pub(crate) fn update(&mut self, person: &HostedPerson, state: &PersonState) -> bool {
        let mut earlier = self.verified.remove(person).unwrap_or_default();
        let PersonState::Live(state) = state else { return false };

        let mut has_added = false;
        for statement in state.keys.values().filter(|statement| statement.seq.is_marked()) {
            let Ok(hash) = statement.hash() else { continue };
            let kept = earlier
                .remove(&statement.device)
                .filter(|(companion, _)| *companion.statement_hash() == hash);
            let found = kept.or_else(|| {
                let companion = self.candidates.remove(&hash)?;
                let key = companion.verify(statement).ok()?;
                has_added = true;
                Some((companion, key))
            });
            self.verified
                .entry(person.clone())
                .or_default()
                .extend(found.map(|found| (statement.device, found)));
        }
        has_added
    }

    pub(crate) fn forget(&mut self, person: &HostedPerson) {
        self.verified.remove(person);
    }

    /// Returns a person's companions as a JSON list.
    pub(crate) fn to_text(&self, person: &HostedPerson) -> String {
        let companions = self.verified.get(person).into_iter().flat_map(BTreeMap::values);
        text::json(&companions.map(|(companion, _)| companion).collect::<Vec<_>>())
    }
}

impl DirectoryClient {
    /// Takes what a message from the directory says about X-Wing keys.
    pub(crate) fn read_companions(&mut self, reply: &DirReply) {
        match reply {
            DirReply::Welcome { xwing, .. } => self.companions.relay_is_classical = !xwing,
            DirReply::Persons(reply) => self.companions.set_candidates(&reply.xwing),
            _ => {}
        }
    }

    /// Returns the X-Wing key of a device's current statement.
    #[must_use]
    pub fn xwing_key(&self, person: &HostedPerson, device: &MachineId) -> Option<&XWingKey> {
        self.companions.verified.get(person)?.get(device).map(|(_, key)| key)
    }

    /// Whether a person's device, other than this one, has a marked statement without a companion.
    #[must_use]
    pub fn lacks_companion(&self, person: &HostedPerson) -> bool {
        let statements = self
            .view
            .iter()
            .filter_map(|view| view.person(person))
            .flat_map(|state| state.keys.values());
        statements
            .filter(|statement| {
                statement.seq.is_marked() && self.own.device != Some(statement.device)
            })
            .any(|statement| self.xwing_key(person, &statement.device).is_none())
    }

    /// Whether the relay would drop a companion, as one that follows only the specification does.
    #[must_use]
    pub fn is_relay_classical(&self) -> bool {
        self.companions.relay_is_classical
    }

    /// Whether a new statement would take this device's post-quantum key away.
    #[must_use]
    pub fn would_lose_xwing(&self) -> bool {
        self.is_relay_classical() && self.published_key().is_some_and(|(_, seq)| seq.is_marked())
    }
}

/// Whether `enc` is the X25519 half of its X-Wing key. In a team the two are independent.
pub(crate) fn is_hybrid(seeds: Option<&XWingSeeds>, enc: &EncKey) -> bool {
    seeds.and_then(|seeds| seeds.get(enc)).is_some_and(|seed| seed.x25519_half().public() == enc)
}

/// Prints a request. A marked statement gets its companion.
#[must_use]
pub fn print_request(mut request: DirRequest, keys: Option<(&SigningKey, &XWingSeeds)>) -> String {
    let sign_companion = |raw: &Value| {
        let (signing, seeds) = keys?;
        let statement =
            KeysStatement::read(raw).ok().filter(|statement| statement.seq.is_marked())?;
        XWingCompanion::sign(&statement, &seeds.get(&statement.enc)?.public(), signing).ok()
    };
    if let DirAsk::Keys { stmt, xwing } = &mut request.ask {
        *xwing = sign_companion(stmt).map(|companion| serde_json::json!(companion));
    }
    ClientFrame::Directory(Box::new(request)).print()
}
