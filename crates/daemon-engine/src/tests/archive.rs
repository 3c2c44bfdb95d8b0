//! Tests `mail.search` and `mail.export`: the person can find and export everything that this
//! device's agents sent and received.

use serde_json::{Value, json};

use super::fixture::{CONN, DaemonEngineFixture, THREE, TestSessionHandle};
use crate::tests::merged;

fn engines() -> (DaemonEngineFixture, TestSessionHandle, TestSessionHandle) {
    let mut engines = DaemonEngineFixture::connected(&THREE);
    let [api, web, _] = engines.sessions([(0, "api"), (1, "web"), (2, "db")]);
    engines.advance(2_000);
    engines.admin(0);
    (engines, api, web)
}

fn search(engines: &mut DaemonEngineFixture, params: Value) -> Value {
    engines.call(0, CONN, "mail.search", params).unwrap()
}

fn ids(hits: &Value) -> Vec<&str> {
    let hits = hits.as_array().unwrap();
    hits.iter().map(|hit| hit["id"].as_str().unwrap()).collect()
}

/// Returns every entry of an export, fetched in pages of `limit`.
fn export(engines: &mut DaemonEngineFixture, limit: u64, more: Value) -> Vec<Value> {
    let mut entries = Vec::new();
    let mut params = merged(json!({"limit": limit}), &more);
    loop {
        let page = engines.call(0, CONN, "mail.export", params.clone()).unwrap();
        entries.extend(page["entries"].as_array().unwrap().clone());
        match page.get("cursor") {
            Some(cursor) => params["cursor"] = cursor.clone(),
            None => return entries,
        }
    }
}

#[test]
fn search_finds_both_sent_and_received_mail() {
    let (mut engines, api, web) = engines();
    let out = engines.send(&api, "bob/web", "The build-server is \"green\" again 🌱");
    engines.advance(1_000);
    let came = engines.send(&web, "alice/api", "Green light from me — שלום 你好");
    engines.send(&api, "carol/db", "nothing of that");
    engines.advance(1_000);

    let found = |engines: &mut DaemonEngineFixture, query: &str| -> Vec<String> {
        let result = search(engines, json!({"query": query}));
        assert!(result.get("cursor").is_none());
        ids(&result["hits"]).into_iter().map(ToOwned::to_owned).collect()
    };

    assert_eq!(found(&mut engines, "GREEN"), [&*came, &*out]);
    assert_eq!(found(&mut engines, "again green"), [&*out]);
    for (query, id) in [
        ("build-server", &out),
        ("\"green\"", &out),
        ("🌱", &out),
        ("שלום", &came),
        ("你好", &came),
    ] {
        assert_eq!(found(&mut engines, query), [&**id], "{query}");
    }

    for query in ["OR", "green*", "NEAR(green light)", "%", "text:green", "'"] {
        assert_eq!(
            found(&mut engines, query),
            Vec::<String>::new(),
            "{query} is no query language"
        );
    }

    let hit = search(&mut engines, json!({"query": "light"}))["hits"][0].clone();
    assert_eq!(
        (&hit["direction"], &hit["peer"]["address"]),
        (&json!("in"), &json!("bob/web@desk"))
    );
    assert!(hit["excerpt"].as_str().unwrap().contains("light") && hit.get("message").is_none());
    assert_eq!(search(&mut engines, json!({"query": "that", "with": "bob"}))["hits"], json!([]));
    assert_eq!(
        search(&mut engines, json!({"query": "that", "with": "carol/db"}))["hits"]
            .as_array()
            .unwrap()
            .len(),
        1
    );
    assert_eq!(
        search(&mut engines, json!({"query": "that", "with": "#garden"}))["hits"],
        json!([])
    );

    // Searching marked nothing as read.
    assert_eq!(engines.stage(&web, &came), "delivered");

    let empty = engines.call(0, CONN, "mail.search", json!({"query": "  "}));
    assert_eq!(empty.unwrap_err(), "invalid_request");
    assert_eq!(
        engines.call(0, CONN, "mail.search", json!({"query": "x", "cursor": "x"})).unwrap_err(),
        "invalid_request"
    );
}

#[test]
fn an_export_of_questions_has_only_them_and_their_replies() {
    let (mut engines, api, web) = engines();
    let [asked, _] = ["asked", "other"].map(|text| engines.send(&api, "bob/web", text));
    engines.advance(1_000);
    let reply = json!({"to": "alice/api", "replyTo": asked, "parts": [{"text": "answer"}]});
    let reply = engines.ask(&web, "msg.send", reply).unwrap()["results"][0]["envelopeId"].take();
    engines.advance(1_000);

    let entries = export(&mut engines, 1, json!({"questions": [asked]}));
    let found: Vec<_> = entries.iter().map(|entry| entry["id"].clone()).collect();
    assert_eq!(found, [json!(asked), reply]);
}

#[test]
fn search_index_matches_a_full_scan_and_drops_deleted_mail() {
    let (mut engines, api, web) = engines();
    engines.configure(0, |config| config.retention.keeps_sent = false);
    engines.admin(0);
    let api = engines.resume(&api);
    let texts =
        ["İstanbul STRAßE", "say \"hi\" OR NOT (x*)", "before\0after", "日本語のテキスト", "ab"];
    let queries = ["i̇stanbul traß", "\"hi\" (x*)", "after", "本語の", "ab", "nowhere"];
    for text in texts {
        engines.send(&api, "bob/web", text);
        engines.send(&web, "alice/api", text);
    }

    let indexed =
        "SELECT (SELECT count(*) FROM inbox_found) + (SELECT count(*) FROM sent_text_found)";
    let found = |engines: &mut DaemonEngineFixture| {
        queries.map(|query| ids(&search(engines, json!({"query": query}))["hits"]).len())
    };

    let scanned = found(&mut engines);
    assert_eq!(engines.count(0, indexed), 0);

    engines.advance(61_000);
    assert!(
        engines.count(0, indexed) >= 5
            && scanned[..5].iter().all(|hits| *hits > 0)
            && scanned[5] == 0
    );
    assert_eq!(found(&mut engines), scanned);

    // The delivery of unread mail counts as finished when the mail expires, and its record is kept
    // for 30 days from then.
    for days in [8, 31] {
        engines.skip(days * 86_400_000);
        engines.advance(61_000);
    }
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent_text"), 0);
    assert_eq!(engines.count(0, "SELECT count(*) FROM sent_text_found"), 0);
}

#[test]
fn a_search_goes_on_from_its_cursor_and_finds_each_message_once() {
    let (mut engines, api, _) = engines();
    let mut sent: Vec<String> = (0..7)
        .map(|n| {
            // Give some messages the same timestamp.
            engines.advance(u64::from(n % 3 == 0));
            engines.send(&api, "bob/web", &format!("needle {n}"))
        })
        .collect();
    sent.reverse();
    let mut found = Vec::new();
    let mut params = json!({"query": "needle", "limit": 2});
    loop {
        let page = search(&mut engines, params.clone());
        found.extend(ids(&page["hits"]).into_iter().map(ToOwned::to_owned));
        match page.get("cursor") {
            Some(cursor) => params["cursor"] = cursor.clone(),
            None => break,
        }
    }
    found.sort();
    sent.sort();
    assert_eq!(found, sent);
}

#[test]
fn an_export_holds_everything_once_and_to_the_byte() {
    let (mut engines, api, web) = engines();
    let parts = json!([
        {"text": "line\u{0}\r\n\u{1b}[2J \u{202e}x"}, {"raw": "AAEC/w==", "filename": "x.bin", "mediaType": "a/b"},
        {"data": {"b": 1, "a": [null, 2.5]}}, {"url": "https://a.example/x"},
    ]);
    let sent = engines.ask(&api, "msg.send", json!({"to": "bob/web", "parts": parts})).unwrap();
    engines.advance(1_000);

    engines
        .ask(
            &web,
            "msg.send",
            json!({"to": "alice/api", "parts": parts,
        "replyTo": sent["results"][0]["envelopeId"]}),
        )
        .unwrap();
    engines.send(&api, "carol/db", "to carol");
    // Mail to a local session appears as both sent and received.
    engines.session(0, "own", json!({}));
    let local = engines.send(&api, "alice/own", "to myself");
    engines.advance(1_000);

    let whole = export(&mut engines, 200, json!({}));
    assert_eq!(whole.len(), 5);
    for limit in 1..4 {
        assert_eq!(export(&mut engines, limit, json!({})), whole, "pages of {limit}");
    }

    let directions: Vec<&Value> = whole.iter().map(|entry| &entry["direction"]).collect();
    assert_eq!(directions.iter().filter(|way| **way == "in").count(), 2);
    let mine: Vec<&Value> = whole.iter().filter(|entry| entry["id"] == local).collect();
    assert_eq!(mine.len(), 2);
    for entry in whole.iter().filter(|entry| entry["peer"]["person"] == "bob") {
        assert_eq!(entry["message"]["parts"], parts, "{entry}");
    }

    let first = whole.iter().find(|entry| entry["direction"] == "out").unwrap();
    assert_eq!(first["history"].as_array().unwrap().last().unwrap()["stage"], "replied");
    assert_eq!(first["stage"], "replied");
    assert!(whole.windows(2).all(|two| two[0]["at"].as_u64() <= two[1]["at"].as_u64()));
    assert_eq!(export(&mut engines, 200, json!({"with": "carol"})).len(), 1);

    let later = engines.now.wall.plus(1);
    assert_eq!(export(&mut engines, 200, json!({"since": later})).len(), 0);

    // Exporting changes no stage.
    assert_eq!(engines.count(0, "SELECT count(*) FROM inbox WHERE stage <> 'delivered'"), 0);
}

#[test]
fn an_export_holds_the_lines_of_direct_conversations_and_channels_too() {
    let (mut engines, api, web) = engines();
    engines.admin(1);
    let say = |engines: &mut DaemonEngineFixture, at: usize, room: &str, text: &str| {
        let line = json!({"conversation": room, "text": text});
        engines.call(at, CONN, "person.send", line).unwrap();
        engines.advance(1_000);
    };

    say(&mut engines, 0, "dm:bob", "to bob");
    engines.send(&web, "alice/api", "mail");
    engines.advance(1_000);
    engines
        .ask(&web, "msg.send", json!({"to": "alice", "parts": [{"text": "agent's line"}]}))
        .unwrap();

    // The person's own agent with the same name is a different agent.
    let own = engines.session(0, "web", json!({}));
    engines
        .ask(&own, "msg.send", json!({"to": "bob", "parts": [{"text": "own agent's"}]}))
        .unwrap();
    engines.advance(1_000);

    engines.call(0, CONN, "channel.create", json!({"name": "ops", "persons": ["carol"]})).unwrap();
    say(&mut engines, 0, "channel:ops", "in the channel");
    say(&mut engines, 0, "dm:carol", "to carol");

    let what = |entries: &[Value]| -> Vec<String> {
        let text = |entry: &Value| entry["text"].as_str().unwrap_or("(mail)").to_owned();
        entries.iter().map(text).collect()
    };

    let whole = export(&mut engines, 200, json!({}));
    assert_eq!(
        what(&whole),
        [
            "to bob",
            "(mail)",
            "agent's line",
            "own agent's",
            "alice created #ops",
            "in the channel",
            "to carol"
        ]
    );
    assert_eq!((&whole[0]["type"], &whole[0]["conversation"]), (&json!("line"), &json!("dm:bob")));
    assert_eq!(whole[5]["conversation"], "channel:ops");
    for limit in 1..4 {
        assert_eq!(export(&mut engines, limit, json!({})), whole, "pages of {limit}");
    }

    for (with, expected) in [
        ("bob", vec!["to bob", "(mail)", "agent's line", "own agent's"]),
        ("bob/web", vec!["(mail)", "agent's line"]),
        ("bob/web@desk", vec!["(mail)", "agent's line"]),
        ("bob/web@phone", vec![]),
        ("carol", vec!["to carol"]),
        ("#ops", vec!["alice created #ops", "in the channel"]),
        ("#none", vec![]),
    ] {
        assert_eq!(what(&export(&mut engines, 2, json!({"with": with}))), expected, "{with}");
    }
    assert_eq!(
        search(&mut engines, json!({"query": "channel", "with": "#ops"}))["hits"],
        json!([])
    );
    assert_eq!(search(&mut engines, json!({"query": "carol"}))["hits"], json!([]));

    engines.call(0, CONN, "channel.leave", json!({"name": "ops"})).unwrap();
    assert_eq!(export(&mut engines, 200, json!({})).len(), 5);
    drop(api);
}

#[test]
fn pages_of_large_messages_fit_the_ipc_line_limit() {
    let (mut engines, api, _) = engines();
    let text = "x".repeat(250_000);
    for _ in 0..20 {
        engines.send(&api, "bob/web", &text);
    }
    let first = engines.call(0, CONN, "mail.export", json!({"limit": 200})).unwrap();
    let entries = first["entries"].as_array().unwrap().len();
    assert!((2..20).contains(&entries), "{entries}");
    assert_eq!(export(&mut engines, 200, json!({})).len(), 20);
}

#[test]
fn mail_sent_with_text_retention_off_is_exported_without_text() {
    let (mut engines, api, _) = engines();
    engines.configure(0, |config| config.retention.sent_text = false);
    let api = engines.resume(&api);
    engines.admin(0);
    engines.send(&api, "bob/web", "unkept");
    let whole = export(&mut engines, 200, json!({}));
    assert_eq!(whole.len(), 1);
    assert!(whole[0].get("message").is_none());
    assert_eq!(search(&mut engines, json!({"query": "unkept"}))["hits"], json!([]));
}

#[test]
fn mail_is_found_in_any_spelling_after_an_older_version_has_indexed_it() {
    let (mut engines, _, web) = engines();
    for total in 1..=2 {
        engines.send(&web, "alice/api", "Straße café");
        let store = engines.kill(0);
        let sql = "INSERT INTO inbox_found (rowid, text) SELECT max(seq), 'straße café' FROM inbox";
        store.write(|tx| tx.execute(sql, ())).unwrap();
        let waiting = crate::store::mail_index::candidates(&store.view(), &["strasse".to_owned()]);
        assert_eq!(waiting.unwrap().unwrap().len(), total);

        engines.start(0, store);
        engines.admin(0);
        engines.advance(5_000);
        for query in ["STRASSE", "straße cafe\u{301}", "ｃａｆｅ"] {
            assert_eq!(
                ids(&search(&mut engines, json!({"query": query}))["hits"]).len(),
                total,
                "{query}"
            );
        }
    }
}

#[test]
fn a_word_of_one_or_two_letters_is_found_anywhere_before_and_after_indexing() {
    let (mut engines, api, _) = engines();
    let sent = ["zq first", "in azqa word", "last zq", "none"]
        .map(|text| engines.send(&api, "bob/web", text));
    for is_indexed in [false, true] {
        if is_indexed {
            engines.doze(3_600_000);
        }
        let indexed = engines.count(0, "SELECT count(*) FROM sent_text_found_docsize");
        assert_eq!(indexed > 0, is_indexed);
        for (query, expected) in [
            ("ZQ", &sent[..3]),
            ("q z", &sent[..3]),
            ("zq la", &sent[2..3]),
            ("qz", &[]),
            ("\"", &[]),
        ] {
            let result = search(&mut engines, json!({"query": query}));
            let mut hits = ids(&result["hits"]);
            let mut expected = expected.to_vec();
            hits.sort();
            expected.sort();
            assert_eq!(hits, expected, "{query}, indexed: {is_indexed}");
        }
    }
}
