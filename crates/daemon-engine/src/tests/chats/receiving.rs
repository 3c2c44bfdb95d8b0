//! Tests the handling of incoming chat messages, both honest and forged.
//! Spec: §6.8 "Delivery", "Transcript"

use serde_json::{Value, json};

use super::{
    ALICE, ALICE_PAD, BOB, CAROL, CONN, DaemonEngineFixture, arrives, engines, id, line, lines,
    room, texts,
};
use crate::tests::notices::notices;

#[test]
fn incoming_chat_is_stored_acknowledged_and_announced_without_an_inbox_item() {
    let mut engines = engines();
    let web = engines.session(ALICE, "web", json!({"tier": "push"}));
    engines.call(ALICE, CONN, "conv.subscribe", json!({})).unwrap();
    assert_eq!(arrives(&mut engines, BOB, ALICE, None, line(1, "hi")), "delivered");
    let filed = lines(&mut engines, ALICE, "dm:bob").remove(0);
    assert_eq!((&filed["person"], &filed["direction"]), (&json!("bob"), &json!("in")));
    assert_eq!(filed["device"], json!(engines.machine(BOB)));
    assert!(filed.get("state").is_none());
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM inbox"), 0);
    assert_eq!(engines.texts(&web), Vec::<String>::new());
    assert_eq!(engines.daemons[ALICE].events_of("inbox").len(), 0);
    let events = engines.daemons[ALICE].events_of("conv");
    assert_eq!(events.len(), 1);
    assert_eq!((&events[0]["person"], events[0].get("text")), (&json!("bob"), None));
    let told = notices(&mut engines, ALICE);
    assert_eq!(told[0]["id"], format!("m_{}", id(1)));
    assert_eq!((&told[0]["from"], &told[0]["line"]), (&json!({"name": "bob"}), &json!("hi")));
}

#[test]
fn a_notice_copies_no_text_and_shows_the_first_line_cleaned_and_cut() {
    let mut engines = engines();
    let long = format!("\u{1b}[31m{}\nsecond line", "é".repeat(200));
    arrives(&mut engines, BOB, ALICE, None, line(1, &long));
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM notices WHERE text IS NOT NULL"), 0);
    let shown = notices(&mut engines, ALICE)[0]["line"].as_str().unwrap().to_owned();
    assert!(shown.starts_with("[U+001B][31mé") && shown.ends_with('…'), "{shown}");
    assert_eq!(shown.encode_utf16().count(), 120);
    let plain = engines.call(ALICE, CONN, "notice.list", json!({})).unwrap();
    assert!(plain["notices"][0].get("line").is_none());
}

#[test]
fn a_notice_shows_the_first_line_that_is_not_blank() {
    let mut engines = engines();
    arrives(&mut engines, BOB, ALICE, None, line(1, "\n \t\r\nhello\nmore"));
    arrives(&mut engines, CAROL, ALICE, None, line(2, "\n \n"));
    let shown = notices(&mut engines, ALICE);
    assert_eq!((&shown[1]["line"], &shown[0]["line"]), (&json!("hello"), &json!("")));
}

#[test]
fn duplicate_message_id_is_stored_once_and_still_acknowledged() {
    let mut engines = engines();
    assert_eq!(arrives(&mut engines, BOB, ALICE, None, line(1, "first")), "delivered");
    assert_eq!(arrives(&mut engines, BOB, ALICE, None, line(1, "second")), "delivered");
    assert_eq!(arrives(&mut engines, CAROL, ALICE, None, line(1, "third")), "delivered");
    assert_eq!(texts(&mut engines, ALICE, "dm:bob"), ["first"]);

    // Another author's message is no duplicate, but its repetition is.
    assert_eq!(arrives(&mut engines, CAROL, ALICE, None, line(1, "third")), "delivered");
    assert_eq!(texts(&mut engines, ALICE, "dm:carol"), ["third"]);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM notices"), 2);
}

#[test]
fn chat_text_joins_its_parts_and_is_truncated_on_a_character_boundary() {
    let mut engines = engines();
    let mut payload = line(1, "x");
    payload["message"]["parts"] =
        json!([{"text": "one"}, {"data": 1}, {"text": "two"}, {"url": "https://a.example/"}]);
    arrives(&mut engines, BOB, ALICE, None, payload);
    let long = format!("x{}", "😀".repeat(4_000));
    arrives(&mut engines, BOB, ALICE, None, line(2, &long));
    let filed = lines(&mut engines, ALICE, "dm:bob");
    assert_eq!((&filed[0]["text"], filed[0].get("truncated")), (&json!("one\ntwo"), None));
    assert_eq!(filed[1]["text"], format!("x{}", "😀".repeat(3_999)));
    assert_eq!(filed[1]["truncated"], true);
}

#[test]
fn a_chat_messages_time_stays_near_its_envelopes() {
    let mut engines = engines();
    let now = engines.now.wall.0;
    let cases = [
        (json!(0), now - 90 * 86_400_000),
        (json!(now + 5), now + 5),
        (json!("soon"), now + 6),
        (json!(2 * now), now + 600_000),
    ];
    for (number, (stated, expected)) in (1..).zip(cases) {
        let mut payload = line(number, "hello");
        payload["at"] = stated;
        arrives(&mut engines, BOB, ALICE, None, payload);
        assert_eq!(lines(&mut engines, ALICE, "dm:bob").pop().unwrap()["at"], expected);
    }
}

#[test]
fn own_lines_from_another_machine_are_outgoing_and_own_agents_lines_are_for_the_person() {
    let mut engines = engines();
    arrives(&mut engines, ALICE_PAD, ALICE, None, line(1, "mine"));
    arrives(&mut engines, ALICE_PAD, ALICE, Some("api"), line(2, "my agent's"));
    let directions: Vec<Value> = lines(&mut engines, ALICE, "dm:alice")
        .iter()
        .map(|line| line["direction"].clone())
        .collect();
    assert_eq!(directions, ["out", "in"]);
    assert_eq!(room(&mut engines, ALICE, "dm:alice")["unread"], 1);
    assert_eq!(notices(&mut engines, ALICE).len(), 1);
}

#[test]
fn malformed_chat_message_is_refused() {
    let mut engines = engines();
    let cases =
        [("messageId", json!("not-a-ulid")), ("taskId", json!(id(5))), ("contextId", json!("c"))];
    for (n, (member, value)) in cases.into_iter().enumerate() {
        let mut payload = line(10 + n as u64, "x");
        payload["message"][member] = value;
        let mut env =
            engines.forge(BOB, ALICE, super::personal(super::SealedType::Message, line(99, "x")));
        env["id"] = json!(id(50 + n as u64));
        let env = engines.reseal(BOB, ALICE, env, &payload);
        engines.deliver(ALICE, &env);
        assert_eq!(
            engines.answer_to(ALICE, BOB, &env).as_deref(),
            Some("rejected invalid_request"),
            "{member}"
        );
    }
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM lines"), 0);
}

#[test]
fn expired_chat_messages_are_deleted_and_no_longer_searchable() {
    let mut engines = engines();
    engines
        .configure(ALICE, |config| config.retention.chats = crate::config::ChatRetention::Days(30));
    engines.admin(ALICE);
    arrives(&mut engines, BOB, ALICE, None, line(1, "forget me"));
    let found = |engines: &mut DaemonEngineFixture| {
        let hits = engines.call(ALICE, CONN, "search", json!({"query": "forget"})).unwrap();
        hits["hits"].as_array().unwrap().len()
    };
    assert_eq!(found(&mut engines), 1);
    engines.now.wall = engines.now.wall.plus(28 * 86_400_000);
    engines.skip(6 * 3_600_000);
    engines.advance(2_000);
    assert_eq!(found(&mut engines), 1);
    engines.now.wall = engines.now.wall.plus(2 * 86_400_000);
    engines.skip(6 * 3_600_000);
    engines.advance(2_000);
    assert_eq!(found(&mut engines), 0);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM lines"), 0);
    let index = "SELECT count(*) FROM lines_found WHERE lines_found MATCH '\"forget\"'";
    assert_eq!(engines.count(ALICE, index), 0);
    arrives(&mut engines, BOB, ALICE, None, line(2, "later"));
    assert_eq!(lines(&mut engines, ALICE, "dm:bob")[0]["seq"], 2, "no number is used again");
}
