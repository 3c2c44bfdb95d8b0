//! Tests the person's conversations: chat messages, their delivery, channels and reading.
//! Spec: §6.8, §8.2 "Chats"

mod absence;
mod channels;
mod delivery;
mod history;
mod kept_mail;
mod lines;
mod missed_changes;
mod rate_limits;
mod reading;
mod receiving;
mod repair;
mod retention;
mod search;
mod unread_counts;
mod withdrawal;

use messaging_core::envelope::SealedType;
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::random;
use messaging_core::testing::SeededRandom;
use messaging_ipc::shapes::Direction;
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, TestSessionHandle};
use super::forge::{ForgedEnvelope, personal};
use crate::store::lines::{self as rows, ChatMessageRow};

/// Two persons with two devices each, and one person with one device.
const TEAM: [(&str, &str); 5] =
    [("alice", "laptop"), ("alice", "pad"), ("bob", "desk"), ("bob", "phone"), ("carol", "pc")];
/// The devices' indexes in the bench.
const ALICE: usize = 0;
const ALICE_PAD: usize = 1;
const BOB: usize = 2;
const BOB_PHONE: usize = 3;
const CAROL: usize = 4;

fn engines() -> DaemonEngineFixture {
    let mut engines = DaemonEngineFixture::connected(&TEAM);
    for at in 0..TEAM.len() {
        engines.admin(at);
    }
    engines
}

/// Sends a chat message as a daemon's person.
fn say(
    engines: &mut DaemonEngineFixture,
    at: usize,
    room: &str,
    text: &str,
) -> Result<Value, String> {
    engines.call(at, CONN, "person.send", json!({"conversation": room, "text": text}))
}

/// Sends a chat message as a session.
fn post_as_agent(
    engines: &mut DaemonEngineFixture,
    from: &TestSessionHandle,
    to: &str,
    text: &str,
) -> Result<Value, String> {
    engines.ask(from, "msg.send", json!({"to": to, "parts": [{"text": text}]}))
}

/// Returns a room's messages, oldest first.
fn lines(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> Vec<Value> {
    let page = engines.call(at, CONN, "conv.read", json!({"conversation": room, "limit": 100}));
    page.map(|page| page["lines"].as_array().unwrap().clone()).unwrap_or_default()
}

fn texts(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> Vec<String> {
    lines(engines, at, room).iter().map(|line| line["text"].as_str().unwrap().to_owned()).collect()
}

/// Returns one conversation from `conv.list`.
fn room(engines: &mut DaemonEngineFixture, at: usize, room: &str) -> Value {
    let list = engines.call(at, CONN, "conv.list", json!({})).unwrap();
    let rooms = list["conversations"].as_array().unwrap();
    rooms.iter().find(|found| found["conversation"] == room).cloned().unwrap_or(Value::Null)
}

/// Returns the messages that a daemon sent, without receipts and presence: each with its
/// recipient's label and decrypted payload.
fn said(engines: &DaemonEngineFixture, at: usize) -> Vec<(String, Value, Value)> {
    let sent = engines.relay.sent_by(at).into_iter();
    sent.filter(|env| env["type"] == "message")
        .map(|env| {
            let to = super::relay::device(&env, "to");
            let at = (0..TEAM.len()).find(|at| engines.machine(*at) == to).unwrap();
            let label = TEAM[at].1.to_owned();
            let payload = engines.open(&env);
            (label, env, payload)
        })
        .collect()
}

/// Returns the sorted labels of the recipient devices.
fn labels(said: &[(String, Value, Value)]) -> Vec<&str> {
    let mut labels: Vec<&str> = said.iter().map(|(label, _, _)| label.as_str()).collect();
    labels.sort_unstable();
    labels
}

/// Creates a channel as a daemon's person.
fn found(engines: &mut DaemonEngineFixture, at: usize, name: &str, persons: &[&str]) -> Value {
    let params = json!({"name": name, "persons": persons});
    let channel = engines.call(at, CONN, "channel.create", params).unwrap();
    engines.advance(1_000);
    channel["channel"].clone()
}

/// Builds a chat message's payload, with an id derived from `n`.
pub(super) fn line(n: u64, text: &str) -> Value {
    json!({"kind": "message", "message": {
        "messageId": id(n), "role": "ROLE_USER", "parts": [{"text": text}]}})
}

/// Builds a channel operation's payload.
fn op(n: u64, conv: Value) -> Value {
    let mut payload = line(n, conv["op"].as_str().unwrap());
    payload["conv"] = conv;
    payload["conv"]["kind"] = json!("channel");
    payload
}

fn id(n: u64) -> Ulid {
    random::ulid(super::fixture::START.wall, &mut SeededRandom::new(5_000 + n))
}

/// Delivers a payload forged by a member's device, and returns the answer.
fn arrives(
    engines: &mut DaemonEngineFixture,
    from: usize,
    to: usize,
    agent: Option<&'static str>,
    payload: Value,
) -> String {
    let forged = ForgedEnvelope { from_agent: agent, ..personal(SealedType::Message, payload) };
    let env = engines.deliver_forged(from, to, forged);
    engines.answer_to(to, from, &env).unwrap_or_default()
}

/// Inserts a chat message from Bob directly into the database, with no other effects.
fn filed(tx: &mut messaging_store::StoreTx<'_>, n: u64, text: &str) -> Result<(), StoreError> {
    filed_in(tx, "dm:bob", n, text, text)
}

/// Inserts a chat message from Bob into a room, indexed under `fold`.
fn filed_in(
    tx: &mut messaging_store::StoreTx<'_>,
    room: &str,
    n: u64,
    text: &str,
    fold: &str,
) -> Result<(), StoreError> {
    let seq = rows::next_seq(tx)?;
    let row = ChatMessageRow {
        files: Vec::new(),
        id: id(n),
        seq,
        change_seq: seq,
        room: room.parse().unwrap(),
        person: "bob".parse().unwrap(),
        device: MachineId::from_bytes(&[1; 32]),
        label: None,
        agent: None,
        direction: Direction::In,
        text: text.to_owned(),
        thread: None,
        notice: false,
        truncated: false,
        state: None,
        refused: Vec::new(),
        at: super::fixture::START.wall,
        filed_at: super::fixture::START.wall,
        read_seq: None,
        copied_from: None,
        is_late: false,
        code: None,
    };
    rows::insert(tx, &crate::access::Permit::for_test(row), fold)
}
