//! Builds arbitrary envelopes for tests, signed or unsigned.

use messaging_core::domain::Domain;
use messaging_core::envelope::{End, SealedType};
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_core::presence::PresencePayload;
use messaging_core::random;
use messaging_core::realm::Anchor;
use messaging_core::seal::testing::seal_bytes;
use messaging_core::seal::{PresenceRequest, SealRequest, presence, seal};
use messaging_core::testing::SeededRandom;
use messaging_wire::text;
use serde_json::{Value, json};

use super::fixture::DaemonEngineFixture;

/// The contents of a forged envelope.
pub(crate) struct ForgedEnvelope {
    pub(crate) kind: SealedType,
    pub(crate) from_agent: Option<&'static str>,
    pub(crate) to_agent: Option<&'static str>,
    pub(crate) reply_to: Option<Ulid>,
    pub(crate) payload: Value,
    /// The envelope's age, in ms.
    pub(crate) age_ms: u64,
}

/// Builds mail between two agents.
pub(crate) fn mail(to: &'static str, text: &str) -> ForgedEnvelope {
    ForgedEnvelope {
        kind: SealedType::Message,
        from_agent: Some("api"),
        to_agent: Some(to),
        reply_to: None,
        payload: json!({"kind": "message", "message": message(text)}),
        age_ms: 0,
    }
}

/// Builds an envelope with no agent at either end.
pub(crate) fn personal(kind: SealedType, payload: Value) -> ForgedEnvelope {
    ForgedEnvelope { kind, from_agent: None, to_agent: None, reply_to: None, payload, age_ms: 0 }
}

pub(crate) fn message(text: &str) -> Value {
    json!({"messageId": "01HF7YAT00AAAAAAAAAAAAAAAA", "role": "ROLE_USER", "parts": [{"text": text}]})
}

/// Builds a receipt for `id`.
pub(crate) fn receipt(id: &str, stage: &str) -> ForgedEnvelope {
    personal(SealedType::Receipt, json!({"ref": id, "stage": stage}))
}

impl DaemonEngineFixture {
    /// Seals and signs an envelope from one member's device to another's, with a unique id.
    pub(crate) fn forge(&mut self, from: usize, to: usize, forged: ForgedEnvelope) -> Value {
        self.relay.forged += 1;
        let mut rng = SeededRandom::new(900 + self.relay.forged);
        let agent = |name: Option<&str>| name.map(|name| SessionName::parse(name).unwrap());
        let end = |at: usize, name| End {
            person: self.person(at),
            device: self.machine(at),
            agent: agent(name),
        };
        let sender = end(from, forged.from_agent);
        let recipient = end(to, forged.to_agent);
        let ts = self.now.wall.minus(forged.age_ms);
        let request = SealRequest {
            id: random::ulid(ts, &mut rng),
            kind: forged.kind,
            realm: *self.engine(to).realm.id().unwrap(),
            from: &sender,
            to: &recipient,
            ts,
            exp: ts.plus(TTL_MS),
            anchor: match &self.directory {
                Some(_) => self.engine(to).realm.anchor().unwrap(),
                None => Anchor::from(self.relay.roster.head().unwrap()),
            },
            reply_to: forged.reply_to,
            payload: &forged.payload,
            recipient: match &self.directory {
                Some(_) => *self.daemons[to].keys.identity.enc.public(),
                None => self.relay.roster.member(&self.machine(to)).unwrap().enc,
            },
            identity: &self.daemons[from].keys.identity.signing,
        };
        seal(&request, random::bytes(&mut rng), random::bytes(&mut rng)).unwrap().envelope
    }

    /// Forges an envelope and delivers it to its recipient. Returns the envelope.
    pub(crate) fn deliver_forged(
        &mut self,
        from: usize,
        to: usize,
        forged: ForgedEnvelope,
    ) -> Value {
        let env = self.forge(from, to, forged);
        self.deliver(to, &env);
        env
    }

    /// Signs a presence as a member's device.
    pub(crate) fn forge_presence(&mut self, from: usize, payload: &PresencePayload) -> Value {
        self.relay.forged += 1;
        let ts = self.now.wall;
        let sender = End { person: self.person(from), device: self.machine(from), agent: None };
        let request = PresenceRequest {
            id: random::ulid(ts, &mut SeededRandom::new(self.relay.forged)),
            realm: *self.relay.roster.team_id().unwrap(),
            from: &sender,
            ts,
            exp: ts.plus(TTL_MS),
            anchor: Anchor::from(self.relay.roster.head().unwrap()),
            payload,
        };
        presence(&request, &self.daemons[from].keys.identity.signing).unwrap().envelope
    }

    /// Signs a modified envelope again, as a member's device.
    pub(crate) fn sign(&self, by: usize, mut env: Value) -> Value {
        env.as_object_mut().unwrap().remove("sig");
        let key = &self.daemons[by].keys.identity.signing;
        let sig = key.sign_value(Domain::Envelope, &env).unwrap();
        env["sig"] = json!(sig);
        env
    }

    /// Seals another payload under an envelope's header, unchecked, and signs it.
    pub(crate) fn reseal(&self, by: usize, to: usize, mut env: Value, payload: &Value) -> Value {
        let header = env.as_object_mut().unwrap();
        for member in ["body", "sig", "epk", "nonce"] {
            header.remove(member);
        }
        let recipient = self.daemons[to].keys.identity.enc.public();
        let signing = &self.daemons[by].keys.identity.signing;
        let text = payload.to_string().into_bytes();
        seal_bytes(header.clone(), text, recipient, signing, [5; 32], [6; 12]).unwrap().envelope
    }

    /// Delivers an envelope, as the relay would.
    pub(crate) fn deliver(&mut self, to: usize, env: &Value) {
        self.frame(to, &text::deliver(&env.to_string()));
    }

    /// Whether a daemon acknowledged an envelope.
    pub(crate) fn acked(&self, at: usize, env: &Value) -> bool {
        self.relay.acks_by(at).iter().any(|id| id == env["id"].as_str().unwrap())
    }

    /// Decrypts an envelope addressed to a member's device.
    pub(crate) fn opened(&self, to: usize, env: &Value) -> Value {
        payload(&self.daemons[to].keys, env).unwrap()
    }

    /// Decrypts an envelope that a daemon sent, with its recipient's key.
    pub(crate) fn open(&self, env: &Value) -> Value {
        let to = super::relay::device(env, "to");
        let keys =
            self.daemons.iter().map(|daemon| &daemon.keys).find(|keys| *keys.machine() == to);
        payload(keys.unwrap(), env).unwrap()
    }

    /// Returns `(ref, stage, code)` for each receipt that a daemon sent to `to`.
    pub(crate) fn receipts(&self, from: usize, to: usize) -> Vec<(String, String)> {
        let keys = &self.daemons[to].keys;
        let opened = |env: Value| {
            let opened = payload(keys, &env)?;
            let stage = opened.get("stage")?.as_str()?.to_owned();
            let code = opened.get("code").and_then(Value::as_str);
            let id = opened.get("ref")?.as_str()?.to_owned();
            Some((id, code.map_or(stage.clone(), |code| format!("{stage} {code}"))))
        };
        let to: MachineId = self.machine(to);
        let sent = self.relay.sent_by(from).into_iter();
        sent.filter(|env| super::relay::device(env, "to") == to).filter_map(opened).collect()
    }

    /// Returns the single receipt for an envelope, or `None` if there was none.
    pub(crate) fn answer_to(&self, from: usize, to: usize, env: &Value) -> Option<String> {
        let id = env["id"].as_str().unwrap();
        let mut answers: Vec<String> = self
            .receipts(from, to)
            .into_iter()
            .filter(|(about, _)| about == id)
            .map(|(_, stage)| stage)
            .collect();
        assert!(answers.len() < 2, "answered twice: {answers:?}");
        answers.pop()
    }

    /// Whether a daemon has marked an envelope as seen.
    pub(crate) fn is_seen(&self, at: usize, env: &Value) -> bool {
        let id = env["id"].as_str().unwrap();
        self.count(at, &format!("SELECT count(*) FROM seen WHERE id = '{id}'")) == 1
    }
}

/// Decrypts an envelope with a device's current key.
fn payload(keys: &crate::identity::IdentityFile, env: &Value) -> Option<Value> {
    let checked = messaging_core::envelope::Checked::read(env.clone()).ok()?;
    let enc = &keys.identity.enc;
    let seed = keys.xwing.get(enc.public());
    let opened =
        messaging_core::seal::testing::open_hybrid_unverified(&checked, &[enc], seed.as_slice());
    opened.ok().map(|opened| opened.raw)
}
