//! Persons of one directory, and the devices of one person, write to each other.
//! Spec: §15.9 "Messaging", "Freshness when sending"

use messaging_core::code::Code;
use serde_json::{Value, json};

use crate::fixture::HostedWorldFixture;
use crate::linking::linked;

/// A session of a home.
struct HostedTestAgent {
    home: usize,
    key: String,
    address: String,
}

impl HostedTestAgent {
    fn new(fixture: &mut HostedWorldFixture, home: usize, name: &str) -> Self {
        let key = format!("key-of-{name:-<20}-{home}");
        let params = json!({"key": key, "agent": "opencode", "name": name});
        let session = fixture.ask(home, "session.register", params);
        Self { home, key, address: session["address"].as_str().unwrap().to_owned() }
    }

    /// Calls a method of an agent.
    fn call(
        &self,
        fixture: &mut HostedWorldFixture,
        method: &str,
        mut params: Value,
    ) -> Result<Value, Value> {
        params["key"] = json!(self.key);
        fixture.call(self.home, method, params)
    }

    fn ask(&self, fixture: &mut HostedWorldFixture, method: &str, params: Value) -> Value {
        self.call(fixture, method, params).unwrap()
    }

    /// Sends a message and returns the immediate result.
    fn send(&self, fixture: &mut HostedWorldFixture, to: &str, text: &str, more: Value) -> Value {
        let mut params = json!({"to": to, "parts": [{"text": text}]});
        params.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.ask(fixture, "msg.send", params)["results"][0].clone()
    }

    /// Returns a sent message's stage and error code.
    fn fate(&self, fixture: &mut HostedWorldFixture, sent: &Value) -> (String, Value) {
        let item = self.ask(fixture, "item.read", json!({"id": sent["envelopeId"]}));
        (item["stage"].as_str().unwrap().to_owned(), item["code"].clone())
    }

    /// Returns the agent's inbox items, oldest first.
    fn inbox(&self, fixture: &mut HostedWorldFixture) -> Vec<Value> {
        let list = self.ask(fixture, "inbox.list", json!({}));
        let mut items = list["items"].as_array().unwrap().clone();
        items.reverse();
        items
    }
}

/// Creates two persons who allow each other's requests, and returns an agent of each.
fn two(fixture: &mut HostedWorldFixture) -> (HostedTestAgent, HostedTestAgent) {
    let alice = fixture.settled("alice");
    let bob = fixture.settled("bob");
    fixture.welcome(alice, bob);
    fixture.welcome(bob, alice);
    (HostedTestAgent::new(fixture, alice, "ada"), HostedTestAgent::new(fixture, bob, "ben"))
}

/// Sends a chat message as the home's person.
fn write(fixture: &mut HostedWorldFixture, home: usize, conversation: &str, text: &str) {
    fixture.ask(home, "person.send", json!({"conversation": conversation, "text": text}));
}

/// Returns the texts of a conversation on a home, without change notices.
fn lines(fixture: &mut HostedWorldFixture, home: usize, conversation: &str) -> Vec<String> {
    let read = fixture.ask(home, "conv.read", json!({"conversation": conversation}));
    let lines = read["lines"].as_array().unwrap().iter();
    let said = lines.filter(|line| line.get("notice").is_none());
    said.map(|line| line["text"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn agents_of_two_persons_exchange_mail_and_get_delivery_receipts() {
    let mut fixture = HostedWorldFixture::new();
    let (ada, ben) = two(&mut fixture);
    let sent = ada.send(&mut fixture, &ben.address, "hello", json!({}));
    assert_eq!((&sent["stage"], sent.get("code")), (&json!("accepted"), None));
    fixture.pass(10_000);
    assert_eq!(ada.fate(&mut fixture, &sent).0, "delivered");
    let item = ben.inbox(&mut fixture).remove(0);
    assert_eq!(
        (&item["preview"], &item["from"]["address"]),
        (&json!("hello"), &json!(ada.address))
    );
    ben.ask(&mut fixture, "item.read", json!({"id": item["id"]}));
    fixture.pass(10_000);
    assert_eq!(ada.fate(&mut fixture, &sent).0, "read");
    let answer = json!({"replyTo": item["id"]});
    let answer = ben.send(&mut fixture, &ada.address, "and to you", answer);
    fixture.pass(10_000);
    assert_eq!(ada.fate(&mut fixture, &sent).0, "replied");
    assert_eq!(ada.inbox(&mut fixture)[0]["replyTo"], sent["envelopeId"]);
    assert_eq!(ben.fate(&mut fixture, &answer).0, "delivered");
}

#[test]
fn task_to_another_person_follows_their_replacement_device() {
    let (mut fixture, alice) = HostedWorldFixture::with_alice();
    let bob = fixture.host();
    fixture.bind(bob, "bob");
    let ada = HostedTestAgent::new(&mut fixture, alice, "ada");
    let ben = HostedTestAgent::new(&mut fixture, bob, "ben");
    fixture.welcome(bob, alice);
    let sent = ada.send(&mut fixture, &ben.address, "count", json!({"kind": "task"}));
    fixture.pass(10_000);
    let task = json!({"taskId": sent["taskId"]});
    let update = |state: &str| json!({"taskId": sent["taskId"], "state": state});
    ben.ask(&mut fixture, "task.update", update("TASK_STATE_WORKING"));
    fixture.pass(10_000);
    let held = ada.ask(&mut fixture, "task.get", task.clone());
    assert_eq!(held["task"]["status"]["state"], "TASK_STATE_WORKING");
    fixture.replace_hosted(bob, "bob");
    fixture.pass(30_000);
    ben.ask(&mut fixture, "task.update", update("TASK_STATE_COMPLETED"));
    fixture.pass(30_000);
    let held = ada.ask(&mut fixture, "task.get", task);
    assert_eq!(held["task"]["status"]["state"], "TASK_STATE_COMPLETED");
    // The address is the same, and now leads to the new device.
    let sent = ada.send(&mut fixture, &ben.address, "thanks", json!({}));
    fixture.pass(10_000);
    assert_eq!(ada.fate(&mut fixture, &sent).0, "delivered");
}

/// Completes one of the two sign-ins that replace a home's keys, and waits for the following
/// epochs.
fn sign_in_to_replace(fixture: &mut HostedWorldFixture, home: usize, account: &str) {
    let start = fixture.ask(home, "identity.replace", json!({}));
    fixture.decide(&start, Some(account));
    fixture.look_until(home, "device.login.status", |status| status["state"] == "done");
    fixture.pass(20_000);
}

#[test]
fn task_update_from_new_keys_arrives_once_the_old_keys_are_removed() {
    for reads_late in [false, true] {
        let mut fixture = HostedWorldFixture::new();
        let (ada, ben) = two(&mut fixture);
        let task = ada.send(&mut fixture, &ben.address, "count", json!({"kind": "task"}))["taskId"]
            .clone();
        fixture.pass(10_000);
        sign_in_to_replace(&mut fixture, ben.home, "bob");
        let sent = ben.send(&mut fixture, &ada.address, "other mail does not wait", json!({}));
        fixture.pass(10_000);
        assert_eq!(ben.fate(&mut fixture, &sent).0, "delivered");
        for state in ["TASK_STATE_WORKING", "TASK_STATE_COMPLETED"] {
            ben.ask(&mut fixture, "task.update", json!({"taskId": task, "state": state}));
        }
        fixture.pass(10_000);
        fixture.restart(ben.home);
        fixture.pass(70_000);
        if reads_late {
            // Make the task updates arrive while the requester is still fetching the account
            // service's key, which it needs to verify the removal.
            let now = fixture.world.true_time();
            let accounts = &mut fixture.world.outside_mut().unwrap().accounts;
            accounts.replace_key(false, now);
            accounts.faults.slow_ms = 3_000;
        }
        sign_in_to_replace(&mut fixture, ben.home, "bob");
        let held = ada.ask(&mut fixture, "task.get", json!({"taskId": task}));
        assert_eq!(held["task"]["status"]["state"], "TASK_STATE_COMPLETED", "{reads_late}");
    }
}

#[test]
fn held_task_can_be_cancelled_by_the_requesters_replacement_device() {
    let mut fixture = HostedWorldFixture::new();
    let alice = fixture.host();
    let bob = fixture.settled("bob");
    fixture.bind(alice, "alice");
    let ada = HostedTestAgent::new(&mut fixture, alice, "ada");
    let ben = HostedTestAgent::new(&mut fixture, bob, "ben");
    let sent = ada.send(&mut fixture, &ben.address, "count", json!({"kind": "task"}));
    fixture.pass(10_000);
    assert_eq!(ada.fate(&mut fixture, &sent).0, "held");
    fixture.replace_hosted(alice, "alice");
    fixture.pass(30_000);
    let task = json!({"taskId": sent["taskId"]});
    ada.ask(&mut fixture, "task.cancel", task.clone());
    fixture.pass(10_000);
    assert_eq!(fixture.ask(bob, "request.list", json!({}))["requests"], json!([]));
    assert_eq!(
        ada.ask(&mut fixture, "task.get", task)["task"]["status"]["state"],
        "TASK_STATE_CANCELED"
    );
}

#[test]
fn the_devices_of_one_person_share_their_lines_and_their_agents_write_to_each_other() {
    let (mut fixture, desk) = HostedWorldFixture::with_alice();
    let bob = fixture.settled("bob");
    let server = linked(&mut fixture, desk);
    fixture.pass(10_000);
    let alices = format!("dm:{}", fixture.person(desk));
    let bobs = format!("dm:{}", fixture.person(bob));
    write(&mut fixture, desk, &bobs, "from the desk");
    fixture.pass(10_000);
    write(&mut fixture, server, &bobs, "from the server");
    fixture.pass(10_000);
    write(&mut fixture, bob, &alices, "to both");
    fixture.pass(10_000);
    let said = ["from the desk", "from the server", "to both"];
    assert_eq!(lines(&mut fixture, bob, &alices), said);
    // An outgoing message is stored only on the sending device, and an incoming one on every
    // device.
    assert_eq!(lines(&mut fixture, desk, &bobs), [said[0], said[2]]);
    assert_eq!(lines(&mut fixture, server, &bobs), [said[1], said[2]]);
    let ada = HostedTestAgent::new(&mut fixture, desk, "ada");
    let sam = HostedTestAgent::new(&mut fixture, server, "sam");
    let sent = ada.send(&mut fixture, &sam.address, "are you up?", json!({}));
    fixture.pass(10_000);
    assert_eq!(ada.fate(&mut fixture, &sent).0, "delivered");
    assert_eq!(sam.inbox(&mut fixture)[0]["consent"], "self");
}

#[test]
fn a_channel_reaches_every_device_of_its_members_and_no_removed_one() {
    let (mut fixture, alice) = HostedWorldFixture::with_alice();
    let bob = fixture.settled("bob");
    let carol = fixture.settled("carol");
    let phone = fixture.settled("bob");
    let persons = [fixture.person(bob), fixture.person(carol)];
    fixture.ask(alice, "channel.create", json!({"name": "plan", "persons": persons}));
    fixture.pass(10_000);
    write(&mut fixture, alice, "channel:plan", "one");
    fixture.pass(10_000);
    write(&mut fixture, carol, "channel:plan", "two");
    fixture.pass(10_000);
    let device = fixture.device(phone);
    let token = fixture.token("bob", bob);
    fixture.ask(bob, "device.remove", json!({"device": device, "token": token, "reason": "lost"}));
    fixture.pass(20_000);
    write(&mut fixture, alice, "channel:plan", "three");
    fixture.pass(20_000);
    for home in [alice, bob, carol] {
        assert_eq!(lines(&mut fixture, home, "channel:plan"), ["one", "two", "three"], "{home}");
    }
    // The removed device keeps its history and receives nothing new.
    assert_eq!(lines(&mut fixture, phone, "channel:plan"), ["one", "two"]);
    let line = json!({"conversation": "channel:plan", "text": "from the phone"});
    assert_eq!(fixture.refused(phone, "person.send", line), Code::UnknownDevice);
}

#[test]
fn mail_to_a_device_that_was_removed_meanwhile_is_refused_and_never_sealed_again() {
    let (mut fixture, alice) = HostedWorldFixture::with_alice();
    let bob = fixture.settled("bob");
    let lost = fixture.home();
    let token = fixture.token("bob", lost);
    fixture.ask(lost, "device.bind", json!({"token": token, "label": "phone"}));
    fixture.until_identity(lost);
    let ada = HostedTestAgent::new(&mut fixture, alice, "ada");
    let ben = HostedTestAgent::new(&mut fixture, lost, "ben");
    ada.send(&mut fixture, &ben.address, "hello", json!({}));
    fixture.pass(10_000);
    // While offline, this home seals to its cached keys.
    fixture.world.set_cut_off(ada.home, true);
    fixture.pass(200_000);
    let sent = ada.send(&mut fixture, &ben.address, "a secret", json!({}));
    assert_eq!(sent["stage"], "accepted");
    let device = fixture.device(lost);
    let token = fixture.token("bob", bob);
    fixture.ask(bob, "device.remove", json!({"device": device, "token": token, "reason": "lost"}));
    fixture.pass(20_000);
    fixture.world.set_cut_off(ada.home, false);
    fixture.pass(120_000);
    assert_eq!(ada.fate(&mut fixture, &sent), ("rejected".to_owned(), json!("unknown_device")));
    let params = json!({"to": ben.address, "parts": [{"text": "again"}]});
    let refused = ada.call(&mut fixture, "msg.send", params).unwrap_err();
    assert_eq!(refused["data"]["code"], "no_recipients");
}

#[test]
fn mail_sealed_to_a_stale_view_waits_until_the_view_is_refreshed() {
    let mut fixture = HostedWorldFixture::new();
    let (ada, ben) = two(&mut fixture);
    ada.send(&mut fixture, &ben.address, "hello", json!({}));
    fixture.pass(10_000);

    fixture.world.set_cut_off(ada.home, true);
    // The cache is valid for a day. After that the directory must be queried, but it is
    // unreachable.
    fixture.pass(3_600_000);
    let early = ada.send(&mut fixture, &ben.address, "within a day", json!({}));
    assert_eq!(early.get("code"), None);

    fixture.pass(90_000_000);
    let late = ada.send(&mut fixture, &ben.address, "after it", json!({}));
    assert_eq!(
        (&late["stage"], &late["code"]),
        (&json!("accepted"), &json!("directory_unavailable"))
    );

    // Sending fails for a person who is not in the cache.
    let stranger = format!("p_{}", "a".repeat(26));
    let params = json!({"to": stranger, "parts": [{"text": "who are you"}]});
    let refused = ada.call(&mut fixture, "msg.send", params).unwrap_err();
    assert_eq!(refused["data"]["code"], "directory_unavailable");

    fixture.world.set_cut_off(ada.home, false);
    fixture.pass(600_000);
    for sent in [early, late] {
        assert_eq!(ada.fate(&mut fixture, &sent), ("delivered".to_owned(), Value::Null));
    }
    let came: Vec<Value> =
        ben.inbox(&mut fixture).iter().map(|item| item["preview"].clone()).collect();
    assert_eq!(came, ["hello", "within a day", "after it"]);
}

#[test]
fn device_offline_for_several_epochs_accepts_mail_with_newer_anchors() {
    let mut fixture = HostedWorldFixture::new();
    let (ada, ben) = two(&mut fixture);
    ben.send(&mut fixture, &ada.address, "early", json!({}));
    fixture.pass(10_000);
    fixture.kill(ben.home);
    // Adding a person creates new epochs, which the sender has seen and the receiver has not.
    let carol = fixture.settled("carol");
    let cat = HostedTestAgent::new(&mut fixture, carol, "cat");
    fixture.pass(10_000);
    let known = ada.send(&mut fixture, &ben.address, "from somebody known", json!({}));
    let new = cat.send(&mut fixture, &ben.address, "from somebody new", json!({}));
    fixture.pass(10_000);
    fixture.start(ben.home);
    fixture.pass(60_000);
    assert_eq!(ada.fate(&mut fixture, &known).0, "delivered");
    assert_eq!(cat.fate(&mut fixture, &new).0, "held", "it is for the person to take");
}

#[test]
fn a_home_counts_as_connected_while_its_presence_is_new() {
    let (mut fixture, alice) = HostedWorldFixture::with_alice();
    let other = fixture.settled("alice");
    fixture.pass(20_000);
    let online = |fixture: &mut HostedWorldFixture| {
        let list = fixture.ask(alice, "device.list", json!({}));
        let devices = list["devices"].as_array().unwrap().clone();
        let theirs = devices.iter().find(|device| device.get("self").is_none()).unwrap();
        theirs["online"].clone()
    };
    assert_eq!(online(&mut fixture), true);
    fixture.kill(other);
    fixture.pass(60_000);
    assert_eq!(online(&mut fixture), true);
    fixture.pass(120_000);
    assert_eq!(online(&mut fixture), false);
}

#[test]
fn a_home_that_stops_says_that_its_agents_are_away() {
    let mut fixture = HostedWorldFixture::new();
    let (ada, ben) = two(&mut fixture);
    ada.send(&mut fixture, &ben.address, "hello", json!({}));
    fixture.pass(10_000);
    let kept = |fixture: &mut HostedWorldFixture| {
        let list = fixture.ask(ada.home, "contacts.list", json!({}));
        let entries = list["entries"].as_array().unwrap().clone();
        let found = entries.iter().find(|entry| entry["address"] == json!(ben.address)).unwrap();
        found["kept"].clone()
    };
    assert_eq!(kept(&mut fixture), Value::Null);
    fixture.ask(ben.home, "device.login", json!({}));
    fixture.ask(ben.home, "daemon.stop", json!({}));
    fixture.pass(10_000);
    assert_eq!(kept(&mut fixture), true);
    fixture.start(ben.home);
    assert_eq!(fixture.ask(ben.home, "device.login.status", json!({}))["state"], "idle");
}

#[test]
fn a_key_is_rotated_at_the_directory_and_mail_goes_on() {
    let mut fixture = HostedWorldFixture::new();
    let (ada, ben) = two(&mut fixture);
    ada.send(&mut fixture, &ben.address, "before", json!({}));
    fixture.pass(10_000);
    let before = fixture.ask(ben.home, "daemon.status", json!({}))["identity"]["enc"].clone();
    let rotated = fixture.ask(ben.home, "identity.rotateEnc", json!({}));
    let status = fixture.ask(ben.home, "daemon.status", json!({}));
    assert_ne!(rotated["enc"], before);
    assert_eq!((&status["identity"]["enc"], status.get("alarm")), (&rotated["enc"], None));
    // The first message is sealed to the old key, and the second to the new one.
    for text in ["soon after", "later"] {
        let sent = ada.send(&mut fixture, &ben.address, text, json!({}));
        fixture.pass(30_000);
        assert_eq!(ada.fate(&mut fixture, &sent).0, "delivered", "{text}");
    }
    fixture.world.set_cut_off(ben.home, true);
    fixture.pass(200_000);
    assert_eq!(fixture.refused(ben.home, "identity.rotateEnc", json!({})), Code::RelayUnavailable);
}
