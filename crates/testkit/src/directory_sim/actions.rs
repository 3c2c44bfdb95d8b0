//! Simulated device management actions.

use super::{DirectorySim, process::RELAY};
use messaging_core::directory::{
    Authority, DeviceKind, KeysSeq, LinkDraft, LogEntry, LogHead, LogOp, StatementDraft,
    UnbindReason, sign_log_entry,
};
use messaging_core::ids::{EncKey, HostedPerson, Label, MachineId};
use messaging_core::keys::SigningKey;
use messaging_core::random;
use messaging_core::relay_auth::{Challenge, HostedHello};
use messaging_relay_engine::ConnId;
use serde_json::{Value, json};

/// An operation by one device on another device, or on itself.
struct SimDeviceOperation<'a> {
    op: LogOp,
    about: &'a MachineId,
    authority: Authority,
    by: &'a MachineId,
}

impl DirectorySim {
    /// Performs a random action as a random person.
    pub(super) fn random_action(&mut self) {
        let Some(at) = self.rng.index(self.citizens.len()) else { return };
        let Some(citizen) = self.citizens.get(at).filter(|citizen| !citizen.leaves) else { return };
        let account = citizen.account.clone();
        let person = citizen.person.clone();
        let devices = self.process.devices(&person);
        let vouched: Vec<MachineId> =
            devices.iter().filter(|(_, vouched)| *vouched).map(|(device, _)| *device).collect();
        let one = self.rng.pick(&vouched).copied();
        let other = self.rng.pick(&devices).map(|(device, _)| *device);
        match (self.rng.below(100), one, other) {
            (0..30, ..) | (_, None, _) => self.bind(&account, &person),
            (30..45, Some(one), _) => self.link(&person, &one),
            (45..55, Some(one), _) => {
                let op = LogOp::Attest { label: None, kind: None };
                let authority = self.token(&account, &one);
                self.append(&person, SimDeviceOperation { op, about: &one, authority, by: &one });
            }
            (55..70, _, Some(other)) => self.publish(&person, &other),
            (70..80, Some(one), Some(other)) if one != other => {
                let reasons = [UnbindReason::Removed, UnbindReason::Lost, UnbindReason::Replaced];
                let reason = self.rng.pick(&reasons).copied().unwrap_or(UnbindReason::Removed);
                let authority = self.token(&account, &one);
                let op = LogOp::Unbind { reason };
                self.append(&person, SimDeviceOperation { op, about: &other, authority, by: &one });
            }
            (80..86, _, Some(other)) => {
                let op = LogOp::Unbind { reason: UnbindReason::Itself };
                let authority = Authority::Itself;
                self.append(
                    &person,
                    SimDeviceOperation { op, about: &other, authority, by: &other },
                );
            }
            (86..88, Some(one), _) => self.erase(at, &one),
            (88..90, ..) => {
                self.note(&format!("the account of {account} is deleted"));
                self.outside.deleted.push(account);
                self.leaves(at);
            }
            _ => {}
        }
    }

    fn leaves(&mut self, at: usize) {
        if let Some(citizen) = self.citizens.get_mut(at) {
            citizen.leaves = true;
        }
    }

    fn new_device(&mut self) -> MachineId {
        let key = SigningKey::from_seed(&random::bytes(&mut self.rng));
        let device = *key.machine();
        self.keys.insert(device, key);
        device
    }

    fn token(&self, account: &str, device: &MachineId) -> Authority {
        Authority::Jelly { token: self.outside.issuer().host_token(account, device, self.now.wall) }
    }

    /// Builds the log entry for an operation, following `head`.
    fn entry(
        &self,
        person: &HostedPerson,
        head: Option<&LogHead>,
        act: &SimDeviceOperation<'_>,
    ) -> Option<LogEntry> {
        let key = self.keys.get(act.by)?;
        let done = (&act.op, act.about, act.authority.clone());
        sign_log_entry(&self.realm, person, head, done, self.now.wall, key).ok()
    }

    /// Binds a new device with a token from the account service.
    pub(super) fn bind(&mut self, account: &str, person: &HostedPerson) {
        let device = self.new_device();
        let authority = self.token(account, &device);
        let Some(op) = bind_op() else { return };
        let head = self.head_of(person);
        let act = SimDeviceOperation { op, about: &device, authority, by: &device };
        let Some(entry) = self.entry(person, head.as_ref(), &act) else { return };
        let conn = self.open();
        self.submit_entry(conn, person, "dir.bind", &entry);
        self.disconnect(conn);
    }

    /// Binds a new device with another device's approval.
    fn link(&mut self, person: &HostedPerson, approver: &MachineId) {
        let device = self.new_device();
        let Some(LogOp::Bind { label, kind }) = bind_op() else { return };
        let draft = LinkDraft {
            realm: self.realm,
            enc: EncKey::from_bytes(&random::bytes(&mut self.rng)),
            label: &label,
            kind,
            nonce: random::bytes(&mut self.rng),
            ts: self.now.wall,
        };
        let Some(Ok(link)) = self.keys.get(&device).map(|key| draft.sign(key)) else { return };
        let authority = Authority::Device { approver: *approver, link: Box::new(link) };
        let op = LogOp::Bind { label: label.clone(), kind };
        self.append(person, SimDeviceOperation { op, about: &device, authority, by: approver });
    }

    fn append(&mut self, person: &HostedPerson, act: SimDeviceOperation<'_>) {
        let Some(conn) = self.line_of(person, act.by) else { return };
        let head = self.head_of(person);
        let Some(entry) = self.entry(person, head.as_ref(), &act) else { return };
        self.submit_entry(conn, person, "dir.append", &entry);
    }

    /// Submits an entry. If the directory accepts it, it must end up in the log.
    fn submit_entry(&mut self, conn: ConnId, person: &HostedPerson, t: &str, entry: &LogEntry) {
        let Ok(raw) = entry.to_value() else { return };
        let reply = self.ask(conn, json!({"t": t, "entry": raw}));
        self.note(&format!("{person} {t} {}: {}", entry.seq().0, describe_reply(reply.as_ref())));
        if reply.is_some_and(|reply| reply["t"] == "dir.ok") {
            let before = self.promised.insert((person.clone(), entry.seq().0), *entry.hash());
            if before.is_some_and(|before| before != *entry.hash()) {
                self.violation(&format!("{person}: two entries {} were taken", entry.seq().0));
            }
        }
    }

    pub(super) fn publish(&mut self, person: &HostedPerson, device: &MachineId) {
        let Some(conn) = self.line_of(person, device) else { return };
        let draft = StatementDraft {
            realm: self.realm,
            person,
            enc: EncKey::from_bytes(&random::bytes(&mut self.rng)),
            // Sequence numbers come from the clock, so a lost statement only leaves a gap.
            seq: KeysSeq(self.now.wall.0),
            ts: self.now.wall,
        };
        let Some(Ok(statement)) = self.keys.get(device).map(|key| draft.sign(key)) else { return };
        let reply = self.ask(conn, json!({"t": "dir.keys", "stmt": statement}));
        self.note(&format!("{person} publishes: {}", describe_reply(reply.as_ref())));
    }

    /// A person asks to be forgotten.
    fn erase(&mut self, at: usize, by: &MachineId) {
        let Some(citizen) = self.citizens.get(at) else { return };
        let account = citizen.account.clone();
        let person = citizen.person.clone();
        let Some(conn) = self.line_of(&person, by) else { return };
        let mut devices: Vec<MachineId> =
            self.process.devices(&person).into_iter().map(|(device, _)| device).collect();
        // Remove the signing device last, because afterwards it could not sign the other removals.
        devices.sort_by_key(|device| device == by);
        let mut head = self.head_of(&person);
        let mut entries = Vec::new();
        for device in &devices {
            let (reason, authority) = if device == by {
                (UnbindReason::Itself, Authority::Itself)
            } else {
                (UnbindReason::Removed, self.token(&account, by))
            };
            let act =
                SimDeviceOperation { op: LogOp::Unbind { reason }, about: device, authority, by };
            let Some(entry) = self.entry(&person, head.as_ref(), &act) else { return };
            head = Some(entry.head());
            entries.extend(entry.to_value().ok());
        }
        let Authority::Jelly { token } = self.token(&account, by) else { return };
        let reply = self.ask(conn, json!({"t": "dir.erase", "entries": entries, "token": token}));
        self.note(&format!("{person} asks to be forgotten: {}", describe_reply(reply.as_ref())));
        if reply.is_some_and(|reply| reply["t"] == "dir.ok") {
            self.leaves(at);
        }
    }

    /// Returns a device's connection, opening one with `hello` if needed.
    pub(super) fn line_of(&mut self, person: &HostedPerson, device: &MachineId) -> Option<ConnId> {
        let open = self.process.lines.iter().find(|(_, line)| line.device == Some(*device));
        if let Some((conn, _)) = open {
            return Some(*conn);
        }
        let conn = self.open();
        let nonce = self.process.lines.get(&conn)?.nonce;
        let challenge = Challenge { relay: RELAY.to_owned(), nonce };
        let key = self.keys.get(device)?;
        let hello = HostedHello::sign(&challenge, &self.realm, person, self.now.wall, key).ok()?;
        let mut hello = json!(hello);
        hello["t"] = json!("hello");
        let welcome = self
            .send_and_wait(conn, &hello, |said| said["t"] == "welcome" || said["t"] == "error")?;
        if welcome["t"] != "welcome" {
            self.disconnect(conn);
            return None;
        }
        self.process.lines.get_mut(&conn)?.device = Some(*device);
        Some(conn)
    }

    /// Sends a request and waits for the response. Returns `None` if the process died or did not
    /// respond.
    pub(super) fn ask(&mut self, conn: ConnId, mut frame: Value) -> Option<Value> {
        let req = json!(self.next_request()?);
        frame["req"] = req.clone();
        self.send_and_wait(conn, &frame, |said| {
            said["req"] == req || (said["t"] == "nack" && said["id"] == req)
        })
    }
}

fn bind_op() -> Option<LogOp> {
    Some(LogOp::Bind { label: Label::parse("desk").ok()?, kind: DeviceKind::Laptop })
}

fn describe_reply(reply: Option<&Value>) -> String {
    match reply {
        Some(reply) if reply["t"] == "nack" => reply["code"].to_string(),
        Some(reply) => reply["t"].to_string(),
        None => "no answer".to_owned(),
    }
}
