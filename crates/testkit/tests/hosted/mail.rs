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
    fn new(bench: &mut HostedWorldFixture, home: usize, name: &str) -> Self {
        let key = format!("key-of-{name:-<20}-{home}");
        let params = json!({"key": key, "agent": "opencode", "name": name});
        let session = bench.ask(home, "session.register", params);
        Self { home, key, address: session["address"].as_str().unwrap().to_owned() }
    }

    /// Calls a method of an agent.
    fn call(
        &self,
        bench: &mut HostedWorldFixture,
        method: &str,
        mut params: Value,
    ) -> Result<Value, Value> {
        params["key"] = json!(self.key);
        bench.call(self.home, method, params)
    }

    fn ask(&self, bench: &mut HostedWorldFixture, method: &str, params: Value) -> Value {
        self.call(bench, method, params).unwrap()
    }

    /// Sends a message and returns the immediate result.
    fn send(&self, bench: &mut HostedWorldFixture, to: &str, text: &str, more: Value) -> Value {
        let mut params = json!({"to": to, "parts": [{"text": text}]});
        params.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        self.ask(bench, "msg.send", params)["results"][0].clone()
    }

    /// Returns a sent message's stage and error code.
    fn fate(&self, bench: &mut HostedWorldFixture, sent: &Value) -> (String, Value) {
        let item = self.ask(bench, "item.read", json!({"id": sent["envelopeId"]}));
        (item["stage"].as_str().unwrap().to_owned(), item["code"].clone())
    }

    /// Returns the agent's inbox items, oldest first.
    fn inbox(&self, bench: &mut HostedWorldFixture) -> Vec<Value> {
        let list = self.ask(bench, "inbox.list", json!({}));
        let mut items = list["items"].as_array().unwrap().clone();
        items.reverse();
        items
    }
}

/// Creates two persons who allow each other's requests, and returns an agent of each.
fn two(bench: &mut HostedWorldFixture) -> (HostedTestAgent, HostedTestAgent) {
    let alice = bench.settled("alice");
    let bob = bench.settled("bob");
    bench.welcome(alice, bob);
    bench.welcome(bob, alice);
    (HostedTestAgent::new(bench, alice, "ada"), HostedTestAgent::new(bench, bob, "ben"))
}

/// Sends a chat message as the home's person.
fn write(bench: &mut HostedWorldFixture, home: usize, conversation: &str, text: &str) {
    bench.ask(home, "person.send", json!({"conversation": conversation, "text": text}));
}

/// Returns the texts of a conversation on a home, without change notices.
fn lines(bench: &mut HostedWorldFixture, home: usize, conversation: &str) -> Vec<String> {
    let read = bench.ask(home, "conv.read", json!({"conversation": conversation}));
    let lines = read["lines"].as_array().unwrap().iter();
    let said = lines.filter(|line| line.get("notice").is_none());
    said.map(|line| line["text"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn agents_of_two_persons_exchange_mail_and_get_delivery_receipts() {
    let mut bench = HostedWorldFixture::new();
    let (ada, ben) = two(&mut bench);
    let sent = ada.send(&mut bench, &ben.address, "hello", json!({}));
    assert_eq!((&sent["stage"], sent.get("code")), (&json!("accepted"), None));
    bench.pass(10_000);
    assert_eq!(ada.fate(&mut bench, &sent).0, "delivered");
    let item = ben.inbox(&mut bench).remove(0);
    assert_eq!(
        (&item["preview"], &item["from"]["address"]),
        (&json!("hello"), &json!(ada.address))
    );
    ben.ask(&mut bench, "item.read", json!({"id": item["id"]}));
    bench.pass(10_000);
    assert_eq!(ada.fate(&mut bench, &sent).0, "read");
    let answer = json!({"replyTo": item["id"]});
    let answer = ben.send(&mut bench, &ada.address, "and to you", answer);
    bench.pass(10_000);
    assert_eq!(ada.fate(&mut bench, &sent).0, "replied");
    assert_eq!(ada.inbox(&mut bench)[0]["replyTo"], sent["envelopeId"]);
    assert_eq!(ben.fate(&mut bench, &answer).0, "delivered");
}

#[test]
fn task_to_another_person_follows_their_replacement_device() {
    let (mut bench, alice) = HostedWorldFixture::with_alice();
    let bob = bench.host();
    bench.bind(bob, "bob");
    let ada = HostedTestAgent::new(&mut bench, alice, "ada");
    let ben = HostedTestAgent::new(&mut bench, bob, "ben");
    bench.welcome(bob, alice);
    let sent = ada.send(&mut bench, &ben.address, "count", json!({"kind": "task"}));
    bench.pass(10_000);
    let task = json!({"taskId": sent["taskId"]});
    let update = |state: &str| json!({"taskId": sent["taskId"], "state": state});
    ben.ask(&mut bench, "task.update", update("TASK_STATE_WORKING"));
    bench.pass(10_000);
    let held = ada.ask(&mut bench, "task.get", task.clone());
    assert_eq!(held["task"]["status"]["state"], "TASK_STATE_WORKING");
    bench.replace_hosted(bob, "bob");
    bench.pass(30_000);
    ben.ask(&mut bench, "task.update", update("TASK_STATE_COMPLETED"));
    bench.pass(30_000);
    let held = ada.ask(&mut bench, "task.get", task);
    assert_eq!(held["task"]["status"]["state"], "TASK_STATE_COMPLETED");
    // The address is the same, and now leads to the new device.
    let sent = ada.send(&mut bench, &ben.address, "thanks", json!({}));
    bench.pass(10_000);
    assert_eq!(ada.fate(&mut bench, &sent).0, "delivered");
}

/// Completes one of the two sign-ins that replace a home's keys, and waits for the following
/// epochs.
fn sign_in_to_replace(bench: &mut HostedWorldFixture, home: usize, account: &str) {
    let start = bench.ask(home, "identity.replace", json!({}));
    bench.decide(&start, Some(account));
    bench.look_until(home, "device.login.status", |status| status["state"] == "done");
    bench.pass(20_000);
}

#[test]
fn task_update_from_new_keys_arrives_once_the_old_keys_are_removed() {
    for reads_late in [false, true] {
        let mut bench = HostedWorldFixture::new();
        let (ada, ben) = two(&mut bench);
        let task =
            ada.send(&mut bench, &ben.address, "count", json!({"kind": "task"}))["taskId"].clone();
        bench.pass(10_000);
        sign_in_to_replace(&mut bench, ben.home, "bob");
        let sent = ben.send(&mut bench, &ada.address, "other mail does not wait", json!({}));
        bench.pass(10_000);
        assert_eq!(ben.fate(&mut bench, &sent).0, "delivered");
        for state in ["TASK_STATE_WORKING", "TASK_STATE_COMPLETED"] {
            ben.ask(&mut bench, "task.update", json!({"taskId": task, "state": state}));
        }
        bench.pass(10_000);
        bench.restart(ben.home);
        bench.pass(70_000);
        if reads_late {
            // Make the task updates arrive while the requester is still fetching the account
            // service's key, which it needs to verify the removal.
            let now = bench.world.true_time();
            let accounts = &mut bench.world.outside_mut().unwrap().accounts;
            accounts.replace_key(false, now);
            accounts.faults.slow_ms = 3_000;
        }
        sign_in_to_replace(&mut bench, ben.home, "bob");
        let held = ada.ask(&mut bench, "task.get", json!({"taskId": task}));
        assert_eq!(held["task"]["status"]["state"], "TASK_STATE_COMPLETED", "{reads_late}");
    }
}

#[test]
fn held_task_can_be_cancelled_by_the_requesters_replacement_device() {
    let mut bench = HostedWorldFixture::new();
    let alice = bench.host();
    let bob = bench.settled("bob");
    bench.bind(alice, "alice");
    let ada = HostedTestAgent::new(&mut bench, alice, "ada");
    let ben = HostedTestAgent::new(&mut bench, bob, "ben");
    let sent = ada.send(&mut bench, &ben.address, "count", json!({"kind": "task"}));
    bench.pass(10_000);
    assert_eq!(ada.fate(&mut bench, &sent).0, "held");
    bench.replace_hosted(alice, "alice");
    bench.pass(30_000);
    let task = json!({"taskId": sent["taskId"]});
    ada.ask(&mut bench, "task.cancel", task.clone());
    bench.pass(10_000);
    assert_eq!(bench.ask(bob, "request.list", json!({}))["requests"], json!([]));
    assert_eq!(
        ada.ask(&mut bench, "task.get", task)["task"]["status"]["state"],
        "TASK_STATE_CANCELED"
    );
}

#[test]
fn the_devices_of_one_person_share_their_lines_and_their_agents_write_to_each_other() {
    let (mut bench, desk) = HostedWorldFixture::with_alice();
    let bob = bench.settled("bob");
    let server = linked(&mut bench, desk);
    bench.pass(10_000);
    let alices = format!("dm:{}", bench.person(desk));
    let bobs = format!("dm:{}", bench.person(bob));
    write(&mut bench, desk, &bobs, "from the desk");
    bench.pass(10_000);
    write(&mut bench, server, &bobs, "from the server");
    bench.pass(10_000);
    write(&mut bench, bob, &alices, "to both");
    bench.pass(10_000);
    let said = ["from the desk", "from the server", "to both"];
    assert_eq!(lines(&mut bench, bob, &alices), said);
    // An outgoing message is stored only on the sending device, and an incoming one on every
    // device.
    assert_eq!(lines(&mut bench, desk, &bobs), [said[0], said[2]]);
    assert_eq!(lines(&mut bench, server, &bobs), [said[1], said[2]]);
    let ada = HostedTestAgent::new(&mut bench, desk, "ada");
    let sam = HostedTestAgent::new(&mut bench, server, "sam");
    let sent = ada.send(&mut bench, &sam.address, "are you up?", json!({}));
    bench.pass(10_000);
    assert_eq!(ada.fate(&mut bench, &sent).0, "delivered");
    assert_eq!(sam.inbox(&mut bench)[0]["consent"], "self");
}

#[test]
fn a_channel_reaches_every_device_of_its_members_and_no_removed_one() {
    let (mut bench, alice) = HostedWorldFixture::with_alice();
    let bob = bench.settled("bob");
    let carol = bench.settled("carol");
    let phone = bench.settled("bob");
    let persons = [bench.person(bob), bench.person(carol)];
    bench.ask(alice, "channel.create", json!({"name": "plan", "persons": persons}));
    bench.pass(10_000);
    write(&mut bench, alice, "channel:plan", "one");
    bench.pass(10_000);
    write(&mut bench, carol, "channel:plan", "two");
    bench.pass(10_000);
    let device = bench.device(phone);
    let token = bench.token("bob", bob);
    bench.ask(bob, "device.remove", json!({"device": device, "token": token, "reason": "lost"}));
    bench.pass(20_000);
    write(&mut bench, alice, "channel:plan", "three");
    bench.pass(20_000);
    for home in [alice, bob, carol] {
        assert_eq!(lines(&mut bench, home, "channel:plan"), ["one", "two", "three"], "{home}");
    }
    // The removed device keeps its history and receives nothing new.
    assert_eq!(lines(&mut bench, phone, "channel:plan"), ["one", "two"]);
    let line = json!({"conversation": "channel:plan", "text": "from the phone"});
    assert_eq!(bench.refused(phone, "person.send", line), Code::UnknownDevice);
}

#[test]
fn mail_to_a_device_that_was_removed_meanwhile_is_refused_and_never_sealed_again() {
    let (mut bench, alice) = HostedWorldFixture::with_alice();
    let bob = bench.settled("bob");
    let lost = bench.home();
    let token = bench.token("bob", lost);
    bench.ask(lost, "device.bind", json!({"token": token, "label": "phone"}));
    bench.until_identity(lost);
    let ada = HostedTestAgent::new(&mut bench, alice, "ada");
    let ben = HostedTestAgent::new(&mut bench, lost, "ben");
    ada.send(&mut bench, &ben.address, "hello", json!({}));
    bench.pass(10_000);
    // While offline, this home seals to its cached keys.
    bench.world.set_cut_off(ada.home, true);
    bench.pass(200_000);
    let sent = ada.send(&mut bench, &ben.address, "a secret", json!({}));
    assert_eq!(sent["stage"], "accepted");
    let device = bench.device(lost);
    let token = bench.token("bob", bob);
    bench.ask(bob, "device.remove", json!({"device": device, "token": token, "reason": "lost"}));
    bench.pass(20_000);
    bench.world.set_cut_off(ada.home, false);
    bench.pass(120_000);
    assert_eq!(ada.fate(&mut bench, &sent), ("rejected".to_owned(), json!("unknown_device")));
    let params = json!({"to": ben.address, "parts": [{"text": "again"}]});
    let refused = ada.call(&mut bench, "msg.send", params).unwrap_err();
    assert_eq!(refused["data"]["code"], "no_recipients");
}

#[test]
fn mail_sealed_to_a_stale_view_waits_until_the_view_is_refreshed() {
    let mut bench = HostedWorldFixture::new();
    let (ada, ben) = two(&mut bench);
    ada.send(&mut bench, &ben.address, "hello", json!({}));
    bench.pass(10_000);

    bench.world.set_cut_off(ada.home, true);
    // The cache is valid for a day. After that the directory must be queried, but it is
    // unreachable.
    bench.pass(3_600_000);
    let early = ada.send(&mut bench, &ben.address, "within a day", json!({}));
    assert_eq!(early.get("code"), None);

    bench.pass(90_000_000);
    let late = ada.send(&mut bench, &ben.address, "after it", json!({}));
    assert_eq!(
        (&late["stage"], &late["code"]),
        (&json!("accepted"), &json!("directory_unavailable"))
    );

    // Sending fails for a person who is not in the cache.
    let stranger = format!("p_{}", "a".repeat(26));
    let params = json!({"to": stranger, "parts": [{"text": "who are you"}]});
    let refused = ada.call(&mut bench, "msg.send", params).unwrap_err();
    assert_eq!(refused["data"]["code"], "directory_unavailable");

    bench.world.set_cut_off(ada.home, false);
    bench.pass(600_000);
    for sent in [early, late] {
        assert_eq!(ada.fate(&mut bench, &sent), ("delivered".to_owned(), Value::Null));
    }
    let came: Vec<Value> =
        ben.inbox(&mut bench).iter().map(|item| item["preview"].clone()).collect();
    assert_eq!(came, ["hello", "within a day", "after it"]);
}

#[test]
fn device_offline_for_several_epochs_accepts_mail_with_newer_anchors() {
    let mut bench = HostedWorldFixture::new();
    let (ada, ben) = two(&mut bench);
    ben.send(&mut bench, &ada.address, "early", json!({}));
    bench.pass(10_000);
    bench.kill(ben.home);
    // Adding a person creates new epochs, which the sender has seen and the receiver has not.
    let carol = bench.settled("carol");
    let cat = HostedTestAgent::new(&mut bench, carol, "cat");
    bench.pass(10_000);
    let known = ada.send(&mut bench, &ben.address, "from somebody known", json!({}));
    let new = cat.send(&mut bench, &ben.address, "from somebody new", json!({}));
    bench.pass(10_000);
    bench.start(ben.home);
    bench.pass(60_000);
    assert_eq!(ada.fate(&mut bench, &known).0, "delivered");
    assert_eq!(cat.fate(&mut bench, &new).0, "held", "it is for the person to take");
}

#[test]
fn a_home_counts_as_connected_while_its_presence_is_new() {
    let (mut bench, alice) = HostedWorldFixture::with_alice();
    let other = bench.settled("alice");
    bench.pass(20_000);
    let online = |bench: &mut HostedWorldFixture| {
        let list = bench.ask(alice, "device.list", json!({}));
        let devices = list["devices"].as_array().unwrap().clone();
        let theirs = devices.iter().find(|device| device.get("self").is_none()).unwrap();
        theirs["online"].clone()
    };
    assert_eq!(online(&mut bench), true);
    bench.kill(other);
    bench.pass(60_000);
    assert_eq!(online(&mut bench), true);
    bench.pass(120_000);
    assert_eq!(online(&mut bench), false);
}

#[test]
fn a_home_that_stops_says_that_its_agents_are_away() {
    let mut bench = HostedWorldFixture::new();
    let (ada, ben) = two(&mut bench);
    ada.send(&mut bench, &ben.address, "hello", json!({}));
    bench.pass(10_000);
    let kept = |bench: &mut HostedWorldFixture| {
        let list = bench.ask(ada.home, "contacts.list", json!({}));
        let entries = list["entries"].as_array().unwrap().clone();
        let found = entries.iter().find(|entry| entry["address"] == json!(ben.address)).unwrap();
        found["kept"].clone()
    };
    assert_eq!(kept(&mut bench), Value::Null);
    bench.ask(ben.home, "device.login", json!({}));
    bench.ask(ben.home, "daemon.stop", json!({}));
    bench.pass(10_000);
    assert_eq!(kept(&mut bench), true);
    bench.start(ben.home);
    assert_eq!(bench.ask(ben.home, "device.login.status", json!({}))["state"], "idle");
}

#[test]
fn a_key_is_rotated_at_the_directory_and_mail_goes_on() {
    let mut bench = HostedWorldFixture::new();
    let (ada, ben) = two(&mut bench);
    ada.send(&mut bench, &ben.address, "before", json!({}));
    bench.pass(10_000);
    let before = bench.ask(ben.home, "daemon.status", json!({}))["identity"]["enc"].clone();
    let rotated = bench.ask(ben.home, "identity.rotateEnc", json!({}));
    let status = bench.ask(ben.home, "daemon.status", json!({}));
    assert_ne!(rotated["enc"], before);
    assert_eq!((&status["identity"]["enc"], status.get("alarm")), (&rotated["enc"], None));
    // The first message is sealed to the old key, and the second to the new one.
    for text in ["soon after", "later"] {
        let sent = ada.send(&mut bench, &ben.address, text, json!({}));
        bench.pass(30_000);
        assert_eq!(ada.fate(&mut bench, &sent).0, "delivered", "{text}");
    }
    bench.world.set_cut_off(ben.home, true);
    bench.pass(200_000);
    assert_eq!(bench.refused(ben.home, "identity.rotateEnc", json!({})), Code::RelayUnavailable);
}
