//! Tests just under, at and just over every message limit. Oversized messages are refused before
//! they are queued, the others arrive, and the relay connection is unaffected.
//! Spec: §2, §6.1, §8.2

use messaging_core::jcs;
use messaging_core::limits::{METADATA_BYTES, PLAINTEXT_BYTES};
use messaging_testkit::programs::AdminCallError;
use serde_json::{Value, json};

use crate::harness::{E2eAgentSession, E2eDevice, E2eFixture, OutputExt as _, failure, wait};

/// Test alphabets: one, two and three bytes per UTF-16 unit, a surrogate pair, and characters that
/// JSON escapes.
const ALPHABETS: [&str; 5] = ["a", "é", "語", "🧵", "\"\u{1}\\\n"];

/// A text of exactly `units` UTF-16 units.
fn units(alphabet: &str, units: usize) -> String {
    let mut text = String::new();
    let mut left = units;
    for character in alphabet.chars().cycle() {
        if character.len_utf16() > left {
            break;
        }
        left -= character.len_utf16();
        text.push(character);
    }
    text.extend(std::iter::repeat_n('x', left));
    text
}

/// A text whose JSON has exactly `bytes` bytes between the quotes.
fn json_bytes(alphabet: &str, bytes: usize) -> String {
    let cost = |character: char| jcs::canonical(&json!(character)).unwrap().len() - 2;
    let costs: Vec<(char, usize)> =
        alphabet.chars().map(|character| (character, cost(character))).collect();
    let mut text = String::new();
    let mut left = bytes;
    for (character, cost) in costs.iter().cycle() {
        if *cost > left {
            break;
        }
        left -= cost;
        text.push(*character);
    }
    text.extend(std::iter::repeat_n('x', left));
    text
}

/// The sender, the recipient, and the initial state of the relay connection.
struct MessageLimitFixture {
    alice: E2eDevice,
    writer: E2eAgentSession,
    reader: E2eAgentSession,
    link: Value,
    sent: usize,
    _bob: E2eDevice,
    _fixture: E2eFixture,
}

impl MessageLimitFixture {
    fn new() -> Self {
        let (fixture, alice, bob) = E2eFixture::alice_and_bob();
        let writer = alice.terminal("writer");
        let reader = bob.terminal("reader");
        let link = alice.call("daemon.status", json!({}))["relay"].clone();
        assert_eq!(link["state"], "connected");
        Self { alice, writer, reader, link, sent: 0, _bob: bob, _fixture: fixture }
    }

    fn send(&mut self, params: &Value) -> Result<Value, AdminCallError> {
        let mut params = params.clone();
        params["to"] = json!("bob/reader@desk");
        self.writer.try_call("msg.send", params)
    }

    /// Asserts that a message is sent and arrives with the same parts.
    #[track_caller]
    fn arrives(&mut self, what: &str, params: &Value) {
        let sent = self.send(params).unwrap_or_else(|error| panic!("{what}: {error}"));
        self.sent += 1;
        let event = self.reader.event("inbox");
        let id = &event["item"]["id"];
        assert_eq!(sent["results"][0]["envelopeId"], *id, "{what}");
        let message = self.reader.call("inbox.get", json!({"id": id, "message": true}));
        for (name, value) in params.as_object().unwrap() {
            // Provenance is added to the metadata.
            let arrived = match (name.as_str(), &value["m"]) {
                ("metadata", Value::String(_)) => json!({"m": message["message"][name]["m"]}),
                ("idempotencyKey", _) => value.clone(),
                _ => message["message"][name].clone(),
            };
            assert!(arrived == *value, "{what}: {name} arrived as something else");
        }
    }

    /// Asserts that a message is refused, and that nothing is stored or sent.
    #[track_caller]
    fn refused(&mut self, what: &str, params: &Value, code: &str) {
        let refused = self.send(params).err().unwrap_or_else(|| panic!("{what}: it was taken"));
        assert_eq!(refused.code, code, "{what}");
        let words: &[&str] = &["parts", "metadata", "messageId", "contextId", "extensions"];
        let more: &[&str] = &["referenceTaskIds", "idempotencyKey"];
        if code == "invalid_request" {
            let field = refused.field.unwrap_or_else(|| panic!("{what}: no field is named"));
            assert!(
                words.iter().chain(more).any(|word| field.starts_with(word)),
                "{what}: {field}"
            );
        }
    }

    /// Asserts that the original connection is still up without errors, and that another message
    /// gets through.
    #[track_caller]
    fn end_unharmed(mut self) {
        self.arrives("an ordinary message", &json!({"parts": [{"text": "after all that"}]}));
        assert_eq!(self.alice.call("daemon.status", json!({}))["relay"], self.link);
        assert_eq!(self.reader.texts().len(), self.sent);
        let mut ipc = self.alice.ipc();
        wait("an empty outbox", || {
            let health = ipc.call("daemon.health", &json!({})).unwrap().unwrap();
            (health["busy"] == false).then_some(())
        });
    }
}

#[test]
fn message_text_size_limit_is_exact() {
    let mut pair = MessageLimitFixture::new();
    let frame = json!({"kind": "message", "wake": true, "message": {
        "contextId": "0".repeat(26), "messageId": "0".repeat(26), "role": "ROLE_USER",
        "parts": [{"text": ""}],
    }});
    let room = PLAINTEXT_BYTES - jcs::canonical(&frame).unwrap().len();
    for alphabet in ALPHABETS {
        let text = |bytes| json!({"parts": [{"text": json_bytes(alphabet, bytes)}]});
        for bytes in [room - 1, room] {
            pair.arrives(&format!("{bytes} bytes of {alphabet:?}"), &text(bytes));
        }
        for bytes in [room + 1, PLAINTEXT_BYTES, PLAINTEXT_BYTES + 1, 2 * PLAINTEXT_BYTES] {
            pair.refused(&format!("{bytes} bytes of {alphabet:?}"), &text(bytes), "too_large");
        }
    }
    pair.end_unharmed();
}

#[test]
fn send_command_refuses_oversized_text_but_sends_large_files() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = bob.agent("api");
    let too_large = failure(1, "too_large");
    for text in [
        "a".repeat(PLAINTEXT_BYTES),
        "🧵".repeat(PLAINTEXT_BYTES / 4),
        "\n".repeat(PLAINTEXT_BYTES - 1),
    ] {
        assert_eq!(alice.fed(text.as_bytes(), &["send", "bob/api@desk", "-"]).failure(), too_large);
    }
    let file = fixture.path().join("file");
    // A file that does not fit into the message is stored separately.
    for bytes in [PLAINTEXT_BYTES + 1, PLAINTEXT_BYTES, 390_000] {
        std::fs::write(&file, vec![0; bytes]).unwrap();
        alice.ok(&["send", "bob/api@desk", "--file", file.to_str().unwrap()]);
    }
    alice.ok(&["send", "bob/api@desk", "after"]);
    assert_eq!(api.holds(4).last().unwrap(), "after");
}

#[test]
fn part_field_length_limits_are_exact() {
    let mut pair = MessageLimitFixture::new();
    for alphabet in ALPHABETS {
        // A file name cannot contain control characters or slashes. The other fields can.
        let name = alphabet.replace(['\u{1}', '\\', '\n'], "'");
        let part = |field: &str, length: usize| {
            let alphabet = if field == "filename" { &name } else { alphabet };
            let mut part = json!({"text": "x"});
            if field == "url" {
                part = json!({});
            }
            part[field] = json!(units(alphabet, length));
            json!({"parts": [part]})
        };
        for (field, most) in [("filename", 255), ("mediaType", 127), ("url", 2_048)] {
            let what = format!("{field} of {alphabet:?}");
            for length in [most - 1, most] {
                pair.arrives(&what, &part(field, length));
            }
            pair.refused(&what, &part(field, most + 1), "invalid_request");
            pair.refused(&what, &part(field, 0), "invalid_request");
        }
    }
    pair.end_unharmed();
}

#[test]
fn message_field_size_limits_are_exact() {
    let mut pair = MessageLimitFixture::new();
    let with = |field: &str, value: Value| {
        let mut params = json!({"parts": [{"text": "x"}]});
        params[field] = value;
        params
    };

    for alphabet in ALPHABETS {
        for (field, most) in [("extensions", 256), ("referenceTaskIds", 128)] {
            let list = |length| with(field, json!([units(alphabet, length)]));
            let what = format!("{field} of {alphabet:?}");
            pair.arrives(&what, &list(most));
            pair.refused(&what, &list(most + 1), "invalid_request");
            pair.refused(&what, &list(0), "invalid_request");
        }
        let metadata = |bytes: usize| with("metadata", json!({"m": json_bytes(alphabet, bytes)}));
        let room = METADATA_BYTES - jcs::canonical(&json!({"m": ""})).unwrap().len();
        let what = format!("metadata of {alphabet:?}");
        for bytes in [room - 1, room] {
            pair.arrives(&what, &metadata(bytes));
        }
        pair.refused(&what, &metadata(room + 1), "invalid_request");
    }

    for (field, most) in [("messageId", 128), ("contextId", 128), ("idempotencyKey", 128)] {
        for length in [most - 1, most] {
            pair.arrives(field, &with(field, json!("~".repeat(length))));
        }
        for value in ["~".repeat(most + 1), String::new(), "é".into(), "a\nb".into()] {
            pair.refused(field, &with(field, json!(value)), "invalid_request");
        }
    }

    for (field, most) in [("extensions", 32), ("referenceTaskIds", 32)] {
        pair.arrives(field, &with(field, json!(vec!["e"; most])));
        pair.refused(field, &with(field, json!(vec!["e"; most + 1])), "invalid_request");
    }

    pair.end_unharmed();
}

#[test]
fn part_count_and_data_depth_limits_are_exact() {
    let mut pair = MessageLimitFixture::new();
    let parts = |count: usize| json!({"parts": vec![json!({"text": "p"}); count]});
    for count in [1, 99, 100] {
        pair.arrives(&format!("{count} parts"), &parts(count));
    }
    pair.refused("101 parts", &parts(101), "invalid_request");
    pair.refused("no parts", &parts(0), "invalid_request");

    // `data` is at depth four in both a payload and a request: payload, message, parts, part.
    let data = |depth: usize| {
        let value = (0..depth).fold(json!("bottom"), |inner, _| json!([inner]));
        json!({"parts": [{"data": value}]})
    };
    let mut most = 0;
    while pair.send(&data(most + 1)).is_ok() {
        most += 1;
        pair.sent += 1;
        pair.reader.event("inbox");
    }
    assert_eq!(most, 28);
    for depth in [most + 1, 31, 32, 33, 200] {
        let refused = pair.send(&data(depth)).unwrap_err();
        assert_eq!(refused.code, "invalid_request", "{depth}");
    }
    pair.end_unharmed();
}

#[test]
fn team_person_label_and_agent_names_work_at_maximum_length() {
    let fixture = E2eFixture::new();
    let person = "p".repeat(32);
    let label = "l".repeat(32);
    let agent = "s".repeat(64);
    let url = fixture.relay.url();

    let mut machines = Vec::new();
    for (n, alphabet) in ALPHABETS.iter().enumerate() {
        let machine = fixture.machine(&format!("m{n}"));
        let create = |name: &str, person: &str, label: &str| {
            let words = ["team", "create", "--relay", &url, "--name", name, "--person", person];
            machine.run(&[&words[..], &["--label", label]].concat())
        };
        let over = failure(2, "invalid_request");
        assert_eq!(create(&units(alphabet, 65), &person, &label).failure(), over);
        assert_eq!(create("", &person, &label).failure(), over);
        assert_eq!(create("t", &format!("{person}p"), &label).failure(), over);
        assert_eq!(create("t", &person, &format!("{label}l")).failure(), over);
        let created = create(&units(alphabet, 64), &person, &label);
        assert_eq!(created.status, 0, "{created:?}");
        assert_eq!(machine.json(&["team", "list"])["name"], units(alphabet, 64));
        machines.push(machine);
    }

    let founder = &machines[0];
    let guest = fixture.machine("guest");
    let ticket = founder.ok(&["team", "invite", &"q".repeat(32)]);
    assert_eq!(guest.join(&ticket, &label).status, 0);

    guest.welcome_all();
    let mut writer = founder.agent(&agent);
    let mut reader = guest.agent(&agent);
    let to = format!("{}/{agent}@{label}", "q".repeat(32));
    let id = writer.send(&to, "between long names");
    assert_eq!(reader.holds(1), ["between long names"]);
    writer.reaches(&id, "delivered");
    assert_eq!(
        founder.run(&["send", &format!("{to}x"), "x"]).failure(),
        failure(2, "invalid_request")
    );
}

#[test]
fn presence_with_the_maximum_number_of_sessions_is_delivered() {
    let fixture = E2eFixture::new();
    let bob_home = fixture.path().join("bob");
    std::fs::create_dir(&bob_home).unwrap();
    let config = json!({"presence": {"share": ["repo", "branch", "doing"]}}).to_string();
    std::fs::write(bob_home.join("config.json"), config).unwrap();
    let alice = fixture.founder("alice", "laptop");
    let bob = fixture.machine("bob");
    let ticket = alice.ok(&["team", "invite", "bob"]);
    assert_eq!(bob.join(&ticket, "desk").status, 0);

    let mut ipc = bob.ipc();
    let mut register = |n: usize, text: &str| {
        let name = format!("{n:0>64}");
        let key = format!("key-of-session-number-{n:0>4}");
        let params = json!({"key": key, "agent": "a".repeat(32), "name": name, "repo": text, "branch": text, "doing": text});
        ipc.call("session.register", &params).unwrap()
    };
    // Bob's mailbox is the 200th.
    for n in 0..199 {
        let text = units(ALPHABETS[n % ALPHABETS.len()], 200);
        assert!(register(n, &text).is_ok(), "{n}");
    }
    assert_eq!(register(200, "x").unwrap_err().code, "rate_limited");
    let over = register(0, &units("é", 201)).unwrap_err();
    assert_eq!((over.code.as_str(), over.field.as_deref()), ("invalid_request", Some("branch")));

    // The total far exceeds the 64 KiB limit on presence, so the sessions' descriptions are dropped
    // first and every session is still announced.
    wait("every session", || {
        let found = alice.call("contacts.list", json!({}));
        let entries = found["entries"].as_array()?;
        let theirs = entries.iter().filter(|entry| entry["person"] == "bob");
        (theirs.count() == 200).then_some(())
    });
    let relay = &bob.call("daemon.status", json!({}))["relay"];
    assert_eq!((&relay["state"], &relay["lastError"]), (&json!("connected"), &Value::Null));
}
