//! Tests that search works in any script, and that a query is never parsed as a command.
//! Spec: §8.2 `search`, §6.8

use serde_json::{Value, json};

use super::{ALICE, BOB, CAROL, CONN, DaemonEngineFixture, arrives, engines, found, line, say};

fn find(engines: &mut DaemonEngineFixture, query: &str) -> Vec<String> {
    let hits = engines.call(ALICE, CONN, "search", json!({"query": query, "limit": 100})).unwrap();
    let hits = hits["hits"].as_array().unwrap().iter();
    hits.map(|hit| hit["text"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn every_word_must_occur_somewhere_newest_first() {
    let mut engines = engines();
    found(&mut engines, ALICE, "ops", &["bob"]);
    arrives(&mut engines, BOB, ALICE, None, line(1, "the deployment failed"));
    arrives(&mut engines, CAROL, ALICE, None, line(2, "failed: redeployment of ops"));
    say(&mut engines, ALICE, "channel:ops", "deployment works").unwrap();

    assert_eq!(
        find(&mut engines, "deployment"),
        ["deployment works", "failed: redeployment of ops", "the deployment failed"]
    );
    assert_eq!(find(&mut engines, " FAILED  ployment\t").len(), 2);
    assert_eq!(
        find(&mut engines, "failed of"),
        ["failed: redeployment of ops"],
        "short words count too"
    );
    assert_eq!(find(&mut engines, "failed xy"), Vec::<String>::new());
    assert_eq!(find(&mut engines, "   "), Vec::<String>::new());

    let hits =
        engines.call(ALICE, CONN, "search", json!({"query": "deployment", "limit": 2})).unwrap();
    assert_eq!(
        (&hits["more"], &hits["hits"][0]["conversation"]),
        (&json!(true), &json!("channel:ops"))
    );

    let hits =
        engines.call(ALICE, CONN, "search", json!({"query": "deployment", "limit": 3})).unwrap();
    assert_eq!(hits["more"], false);

    for (room, count) in [("dm:bob", 1), ("dm:carol", 1), ("channel:ops", 1), ("dm:alice", 0)] {
        let params = json!({"query": "deployment", "conversation": room});
        let hits = engines.call(ALICE, CONN, "search", params).unwrap();
        assert_eq!(hits["hits"].as_array().unwrap().len(), count, "{room}");
    }
}

#[test]
fn substring_search_finds_chat_messages_in_any_script() {
    let mut engines = engines();
    let lines = [
        ("state-of-the-art", "of-the"),
        ("she said \"no\"", "\"no\""),
        ("it's 100% done", "100%"),
        ("rocket 🚀👍🏽 launch", "🚀👍🏽"),
        ("会議は明日です", "明日"),
        ("会議は今日です", "会議は今"),
        ("שלום עולם", "עול"),
        ("مرحبا بالعالم", "بالعا"),
        ("Ｆｕｌｌｗｉｄｔｈ ﬁle", "fullwidth file"),
        ("ÄÖÜ straße", "aou STRASSE"),
        ("café", "cafe\u{301}"),
        ("ΟΔΟΣ", "οδος"),
        ("a\u{0}b null", "null"),
        ("under_score and %percent%", "_score %per"),
    ];
    for (n, (text, _)) in lines.iter().enumerate() {
        arrives(&mut engines, BOB, ALICE, None, line(n as u64, text));
        engines.advance(1_000);
    }
    for (text, query) in lines {
        assert_eq!(find(&mut engines, query), [text], "{query}");
    }
}

#[test]
fn a_query_is_never_a_command() {
    let mut engines = engines();
    arrives(&mut engines, BOB, ALICE, None, line(1, "alpha beta"));
    for query in [
        "alpha OR gamma",
        "alpha NOT beta",
        "NEAR(alpha beta)",
        "alp*",
        "fold:alpha",
        "\"alpha",
        "alpha\"",
        "-alpha",
        "^alpha",
        "(alpha",
        "alpha; DROP TABLE lines",
        "{fold}: alpha",
        "alpha AND",
        "'' OR 1=1 --",
        "\u{0}\u{0}\u{0}",
        "al_ha",
        "alph%",
    ] {
        assert_eq!(find(&mut engines, query), Vec::<String>::new(), "{query}");
    }
    assert_eq!(find(&mut engines, "alpha and"), Vec::<String>::new());
    assert_eq!(find(&mut engines, "alpha"), ["alpha beta"]);
}

#[test]
fn agents_search_the_persons_rooms_and_nobodys_mail() {
    let mut engines = engines();
    let [api, _] = engines.sessions([(ALICE, "api"), (BOB, "web")]);
    engines.advance(3_000);
    engines.send(&api, "bob/web@desk", "findme in mail");
    arrives(&mut engines, BOB, ALICE, None, line(1, "findme in a line"));
    let hits = engines.call(ALICE, api.conn, "search", json!({"query": "findme"})).unwrap();
    let texts: Vec<&Value> =
        hits["hits"].as_array().unwrap().iter().map(|hit| &hit["text"]).collect();
    assert_eq!(texts, ["findme in a line"]);
}

#[test]
fn a_large_room_is_searched_like_a_small_one() {
    let mut engines = engines();
    let store = engines.kill(ALICE);
    let store = super::super::fixture::write(store, |tx| {
        for n in 0..5_100_u64 {
            super::filed(tx, 9_000 + n, &format!("line number {n}"))?;
        }
        Ok(())
    });
    engines.start(ALICE, store);
    engines.settle();
    engines.admin(ALICE);

    for room in [json!("dm:bob"), Value::Null] {
        let mut params = json!({"query": "number 17", "limit": 100});
        if !room.is_null() {
            params["conversation"] = room;
        }
        let hits = engines.call(ALICE, CONN, "search", params).unwrap();
        assert_eq!(hits["hits"].as_array().unwrap().len(), 100);
        assert_eq!(hits["hits"][0]["text"], "line number 5017");
    }
    assert_eq!(find(&mut engines, "5099"), ["line number 5099"]);

    // One- and two-character terms: in the newest messages, in much older ones, and at the end of a
    // text.
    for (query, count, first) in [
        ("17", 100, "line number 5017"),
        ("r 7", 100, "line number 5097"),
        ("日", 0, ""),
        ("明日", 0, ""),
    ] {
        let found = find(&mut engines, query);
        assert_eq!(
            (found.len(), found.first().map_or("", String::as_str)),
            (count, first),
            "{query}"
        );
    }

    let store = engines.kill(ALICE);
    let store = super::super::fixture::write(store, |tx| {
        for n in 0..3_000_u64 {
            let text = match n {
                0 => "会議は明日",
                1 => "q",
                2 => "xq",
                _ => "line",
            };
            super::filed(tx, 20_000 + n, text)?;
        }
        Ok(())
    });
    engines.start(ALICE, store);
    engines.settle();
    engines.admin(ALICE);

    assert_eq!(find(&mut engines, "明日"), ["会議は明日"]);
    assert_eq!(find(&mut engines, "日"), ["会議は明日"]);
    assert_eq!(find(&mut engines, "q"), ["xq", "q"]);
    assert_eq!(find(&mut engines, "xq"), ["xq"]);
    assert_eq!(find(&mut engines, "xz"), Vec::<String>::new());
}

#[test]
fn search_call_limits_its_work_and_reports_more_results() {
    use crate::store::lines::{ChatScanBudget, ChatSearchTerms, find};
    let store = messaging_store::SqlStore::open_in_memory(&crate::store::LAYOUT, &[]).unwrap();
    let store = super::super::fixture::write(store, |tx| {
        super::filed(tx, 0, "needle")?;
        for n in 1..1_000_u32 {
            // Each of the two letters starts more trigrams than one index query allows.
            let c = char::from_u32(0x4e00 + n).unwrap();
            super::filed(tx, u64::from(n), &format!("{}{c}{c} abc", ['x', 'y'][n as usize % 2]))?;
        }
        Ok(())
    });

    let bob = "dm:bob".parse().unwrap();
    let asked = |query: &str, room: bool, looks: ChatScanBudget| {
        let terms = ChatSearchTerms::of(query).unwrap();
        let (found, more) = find(
            &store.view(),
            crate::store::lines::ChatTable::Originals,
            &terms,
            room.then_some(&bob),
            5,
            looks,
        )
        .unwrap();
        (found.len(), more)
    };
    let lines = |lines| ChatScanBudget { lines, bytes: usize::MAX };
    let bytes = |bytes| ChatScanBudget { lines: u32::MAX, bytes };

    for room in [true, false] {
        for (query, few, all) in [
            ("x y", (0, true), (0, false)),
            ("abc q", (0, true), (0, false)),
            ("zz", (0, false), (0, false)),
            ("needle", (1, false), (1, false)),
            ("ne", (1, false), (1, false)),
            ("x", (5, false), (5, false)),
        ] {
            for looks in [lines(50), bytes(500)] {
                assert_eq!(asked(query, room, looks), few, "{query} {room} {looks:?}");
            }
            assert_eq!(asked(query, room, ChatScanBudget::ONE_CALL), all, "{query} {room}");
        }
    }
}

#[test]
fn database_with_a_search_index_passes_the_integrity_check() {
    use crate::store::LAYOUT;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("messaging.db");
    let store = messaging_store::SqlStore::open(&path, &LAYOUT, &[]).unwrap();
    let bob = "dm:bob".parse().unwrap();
    drop(super::super::fixture::write(store, move |tx| {
        super::filed(tx, 1, "some text")?;
        super::filed(tx, 2, "more text")?;
        crate::store::lines::forget_room(tx, &bob, 2)?;
        super::filed(tx, 3, "the last")
    }));
    assert!(messaging_store::SqlStore::passes_integrity_check(&path, &LAYOUT).unwrap());
}

#[test]
fn index_with_an_earlier_folding_is_rebuilt_in_steps() {
    let mut engines = engines();
    let indexed = |engines: &DaemonEngineFixture, word: &str| {
        engines.count(ALICE, &format!("SELECT count(*) FROM lines_found('{word}')"))
    };

    for (first, total) in [(0, 1_000), (1_000, 2_000)] {
        let store = engines.kill(ALICE);
        let text = |n| format!("straße n{n}.");
        store
            .write(|tx| (first..first + 1_000).try_for_each(|n| super::filed(tx, n, &text(n))))
            .unwrap();
        engines.start(ALICE, store);
        engines.admin(ALICE);
        let last = text(first + 999);
        assert!(indexed(&engines, "strasse") < total);

        engines.advance(9_000);
        assert_eq!([indexed(&engines, "strasse"), indexed(&engines, "straße")], [total, 0]);
        for query in [last.clone(), last.to_uppercase()] {
            assert_eq!(find(&mut engines, &query), [last.as_str()]);
        }
    }

    let store = engines.kill(ALICE);
    store
        .write(|tx| crate::store::lines::forget_room(tx, &"dm:bob".parse().unwrap(), 2_000))
        .unwrap();
    engines.start(ALICE, store);
    assert_eq!(engines.count(ALICE, "SELECT count(*) FROM lines_terms"), 0);
}
