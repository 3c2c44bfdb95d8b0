//! Tests the grant and request commands: the summary sentence, the confirmation prompt, and the
//! complete grant that is sent.

use messaging_client::testing::{FakeDaemon, Step};
use messaging_core::code::Code;
use messaging_ipc::error::Refusal;
use serde_json::{Value, json};

use crate::asking::{MACHINE, ULID, health, held, status};
use crate::run::{OutputExt as _, params, with};
use crate::terminal::{calls, command, typed};

const SENTENCE: &str =
    "For bob: chat muted; agent chat open; requests to your agents are delivered; trust off.";

/// Starts a mock daemon on which bob is muted, his requests need no approval, and he is trusted
/// until far in the future.
fn daemon() -> FakeDaemon {
    let grant = |subject: &Value| {
        json!({"subject": subject, "id": ULID, "ts": 1_767_225_600_000_u64, "by": MACHINE, "chat": "muted",
            "ask": "open", "trustedUntil": 4_000_000_000_000_u64})
    };
    FakeDaemon::start(move |method, params| match method {
        "daemon.status" => Step::Result(status(true)),
        "daemon.health" => Step::Result(health()),
        "grant.agents.list" => Step::Result(json!({"lists": []})),
        "grant.list" => {
            let review = json!([{"subject": {"channel": ULID}, "ask": "open", "lapsedAt": 1_767_225_600_000_u64},
                {"subject": {"person": "alice"}, "discoverable": true, "lapsedAt": 1_767_225_600_000_u64}]);
            let known = match params.get("subject") {
                None => vec![
                    grant(&json!({"person": "bob"})),
                    grant(&json!({"channel": ULID, "name": "ops"})),
                ],
                Some(subject) if *subject == json!({"person": "bob"}) => vec![grant(subject)],
                Some(_) => vec![],
            };
            Step::Result(json!({"grants": known, "review": review}))
        }
        "grant.set.preview" | "request.answer.preview"
            if params["subject"]["person"] == "ghost" =>
        {
            Step::Refuse(Refusal::code(Code::NotFound))
        }
        "grant.set.preview" => Step::Result(json!({"sentence": SENTENCE})),
        "grant.send.set" => Step::Result(json!({"ok": true})),
        "grant.set" => Step::Result(json!({"grant": grant(&json!({"person": "bob"}))})),
        "request.answer.preview" => {
            Step::Result(json!({"kind": "task", "from": {"name": "bob"}, "agent": "web",
            "to": "api", "count": 2, "sentence": "Give this request from bob to api."}))
        }
        "request.answer" => Step::Result(json!({"answered": [ULID, ULID]})),
        "request.list" => Step::Result(json!({"requests": [held()]})),
        "request.get" => Step::Result(json!({"text": held()["preview"]})),
        "contact.request.preview" => {
            Step::Result(json!({"found": params["email"] == "carol@example.com"}))
        }
        "contact.request" => {
            Step::Result(json!({"id": ULID, "conversation": "dm:carol", "person": "carol"}))
        }
        "card.get" => Step::Result(json!({"sent": false})),
        _ => Step::Refuse(Refusal::code(Code::NotFound)),
    })
}

/// The commands that ask for confirmation, each with the method that it then calls.
const ASKED: &[(&[&str], &str)] = &[
    (&["grant", "set", "bob", "--chat", "open"], "grant.set"),
    (&["grant", "clear", "bob"], "grant.set"),
    (&["grant", "mute", "bob"], "grant.set"),
    (&["grant", "block", "bob"], "grant.set"),
    (&["grant", "unblock", "bob"], "grant.set"),
    (&["grant", "trust", "bob"], "grant.set"),
    (&["grant", "untrust", "bob"], "grant.set"),
    (&["grant", "discoverable", "off"], "grant.set"),
    (&["request", "once", ULID], "request.answer"),
    (&["request", "always", ULID], "request.answer"),
    (&["request", "accept", ULID], "request.answer"),
    (&["request", "decline", ULID], "request.answer"),
    (&["request", "block", ULID], "request.answer"),
    (&["contact", "request", "carol@example.com", "Hello."], "contact.request"),
];

#[test]
fn consent_change_does_nothing_when_confirmation_is_impossible() {
    for (args, method) in ASKED {
        let daemon = daemon();
        let ran = with(&daemon, args);
        assert_eq!((ran.status, ran.stdout.as_str()), (2, ""), "{args:?}: {ran:?}");
        assert!(ran.stderr.contains("--yes"), "{args:?}: {ran:?}");
        assert_eq!(calls(&daemon, method), 0, "{args:?}");
        let sure = with(&daemon, &[args, &["--yes"][..]].concat());
        assert_eq!((sure.status, calls(&daemon, method)), (0, 1), "{args:?}: {sure:?}");
        let sure = with(&daemon, &[args, &["--yes", "--json"][..]].concat());
        assert!(sure.json().is_object(), "{args:?}");
    }
}

#[test]
fn preview_sentence_is_shown_before_confirmation() {
    for (args, method) in ASKED {
        for (answer, done) in [("\n", 0), ("y\n", 1)] {
            let daemon = daemon();
            let (screen, status) = typed(command(&daemon, args), "[y/N]", answer);
            let sentence = match *method {
                "grant.set" => "For bob: chat muted;",
                "request.answer" if args.contains(&"once") => "Give this request from bob/api@desk",
                "request.answer" => "Give this request from bob to api.",
                _ => "Ask carol@example.com to accept your messages",
            };
            let (before, _) = screen.split_once("Continue? [y/N]").unwrap();
            let unwrapped = before.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(unwrapped.contains(sentence), "{args:?}: {screen}");
            assert_eq!(
                unwrapped.contains("What the agent writes back still waits for you"),
                args.contains(&"once") || args.contains(&"always"),
                "{args:?}: {screen}"
            );
            assert_eq!(calls(&daemon, method), done, "{args:?}");
            assert_eq!(status, Some(1 - i32::try_from(done).unwrap()), "{args:?}");
        }
    }
}

#[test]
fn grant_change_rewrites_the_whole_grant_from_the_current_one() {
    let until = 4_000_000_000_000_u64;
    let check = |args: &[&str], expected: Value| {
        let daemon = daemon();
        let ran = with(&daemon, &[args, &["--yes"][..]].concat());
        assert!(ran.status == 0 && ran.stdout.starts_with(SENTENCE), "{args:?}: {ran:?}");
        let mut set = params(&daemon, "grant.set");
        assert_eq!(
            set,
            params(&daemon, "grant.set.preview"),
            "{args:?}: what was said is what is set"
        );
        set.as_object_mut().unwrap().remove("subject");
        assert_eq!(set, expected, "{args:?}");
    };

    let kept = || json!({"chat": "muted", "ask": "open", "trustedUntil": until});
    check(&["grant", "set", "bob", "--agent-mail", "blocked"], {
        let mut grant = kept();
        grant["agentMail"] = json!("blocked");
        grant
    });

    check(
        &["grant", "set", "bob", "--chat", "default"],
        json!({"ask": "open", "trustedUntil": until}),
    );

    check(&["grant", "set", "bob", "--ask", "request"], json!({"chat": "muted", "ask": "request"}));
    check(
        &["grant", "set", "bob", "--trusted-until", "2026-12-31T00:00:00Z"],
        json!({"chat": "muted", "ask": "open", "trustedUntil": 1_798_675_200_000_u64}),
    );
    check(
        &["grant", "set", "bob", "--trust"],
        json!({"chat": "muted", "ask": "open", "trust": true}),
    );

    check(&["grant", "clear", "bob"], json!({}));
    check(&["grant", "mute", "bob"], kept());
    check(&["grant", "block", "bob"], {
        let mut grant = kept();
        grant["chat"] = json!("blocked");
        grant
    });

    check(&["consent", "unblock", "bob"], json!({"ask": "open", "trustedUntil": until}));
    check(&["grant", "untrust", "bob"], json!({"chat": "muted", "ask": "request"}));
    check(&["grant", "discoverable", "on"], json!({"discoverable": true}));
    check(&["grant", "set", "carol", "--ask", "no"], json!({"ask": "no"}));
}

#[test]
fn trust_opens_requests_and_ends_by_itself() {
    let daemon = daemon();
    let now = || u64::try_from(std::time::UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    let day = 86_400_000;
    for (args, days) in
        [(&["grant", "trust", "carol"][..], 30), (&["grant", "trust", "carol", "--for", "7d"], 7)]
    {
        let before = now();
        assert_eq!(with(&daemon, &[args, &["--yes"][..]].concat()).status, 0);
        let set = params(&daemon, "grant.set");
        assert_eq!(set["ask"], "open");
        let until = set["trustedUntil"].as_u64().unwrap();
        assert!((before + days * day..=now() + days * day).contains(&until));
    }
    assert_eq!(with(&daemon, &["grant", "trust", "carol", "--for", "91d", "--yes"]).status, 2);
}

#[test]
fn subjects_are_persons_and_channels() {
    let daemon = daemon();
    for (word, subject) in [
        ("bob", json!({"person": "bob"})),
        ("me", json!({"person": "alice"})),
        ("#ops", json!({"channel": "ops"})),
        ("channel:ops", json!({"channel": "ops"})),
    ] {
        assert_eq!(with(&daemon, &["grant", "set", word, "--ask", "no", "--yes"]).status, 0);
        assert_eq!(params(&daemon, "grant.set")["subject"], subject);
    }
    for args in [
        &["grant", "set", "bob/api", "--ask", "no", "--yes"][..],
        &["grant", "set", "bob"],
        &["grant", "set", "bob", "--ask", "maybe"],
        &["grant", "set", "bob", "--trust", "--trusted-until", "2027-01-01"],
        &["grant", "trust", "b b"],
        &["grant", "discoverable", "perhaps"],
    ] {
        let ran = with(&daemon, args);
        assert_eq!(ran.status, 2, "{args:?}: {ran:?}");
    }
    assert_eq!(with(&daemon, &["grant", "block", "ghost", "--yes"]).status, 6);
}

#[test]
fn grants_and_lapsed_grants_print_as_tables() {
    let daemon = daemon();
    let ran = with(&daemon, &["grant", "list", "--header"]);
    insta::assert_snapshot!("grants", ran.transcript(daemon.home()));
    let ran = with(&daemon, &["consent", "review", "--header"]);
    insta::assert_snapshot!("grants_to_review", ran.transcript(daemon.home()));
    assert_eq!(with(&daemon, &["grant", "ls", "carol", "--json"]).json()["grants"], json!([]));
    assert_eq!(params(&daemon, "grant.list"), json!({"subject": {"person": "carol"}}));
}

#[test]
fn an_answer_names_the_request_and_says_how_many_it_settled() {
    let daemon = daemon();
    for (word, text) in [
        ("once", "allowed 2 requests\n"),
        ("always", "allowed, now and in future, 2 requests\n"),
        ("accept", "accepted 2 requests\n"),
        ("decline", "declined 2 requests\n"),
        ("block", "blocked the sender and declined 2 requests\n"),
    ] {
        let ran = with(&daemon, &["request", word, ULID, "--yes"]);
        assert_eq!((ran.status, ran.stdout.as_str()), (0, text));
        let expected = json!({"id": ULID, "answer": word, "all": false});
        assert_eq!(params(&daemon, "request.answer"), expected);
        assert_eq!(params(&daemon, "request.answer.preview"), expected);
        with(&daemon, &["request", word, ULID, "--all", "--yes"]);
        assert_eq!(params(&daemon, "request.answer")["all"], true);
    }
}

#[test]
fn answer_mentions_the_senders_other_pending_requests() {
    let ask = |id: &str, person: &str| {
        let mut ask = held();
        ask["id"] = json!(id);
        ask["person"] = json!(person);
        ask
    };

    let second = "01ARZ3NDEKTSV4RRFFQ69G5FAW";
    let third = "01ARZ3NDEKTSV4RRFFQ69G5FAX";
    let check = |waiting: Vec<Value>, args: &[&str], expected: &str| {
        let daemon = FakeDaemon::start(move |method, _| match method {
            "request.list" => Step::Result(json!({"requests": waiting})),
            "request.answer.preview" => Step::Result(json!({"kind": "message",
                "from": {"name": "bob"}, "count": 1, "sentence": "Deliver it."})),
            "request.answer" => Step::Result(json!({"answered": [ULID]})),
            _ => Step::Refuse(Refusal::code(Code::NotFound)),
        });
        let ran = with(&daemon, args);
        assert_eq!((ran.status, ran.stderr.as_str()), (0, expected), "{args:?}: {ran:?}");
    };

    let all = || vec![ask(ULID, "bob"), ask(second, "bob"), ask(third, "bob")];
    let always = ["request", "always", ULID, "--yes"];
    check(
        all(),
        &always,
        "2 more requests from the same person are waiting: give the same answer with `messaging request always \
         01ARZ3NDEKTSV4RRFFQ69G5FAW --all`.\n",
    );
    check(
        vec![ask(ULID, "bob"), ask(second, "carol"), ask(third, "bob")],
        &["request", "decline", ULID, "--yes"],
        "1 more request from the same person is waiting: give the same answer with `messaging request decline \
         01ARZ3NDEKTSV4RRFFQ69G5FAX --all`.\n",
    );
    check(vec![ask(ULID, "bob"), ask(second, "carol")], &always, "");
    check(all(), &["request", "always", ULID, "--all", "--yes"], "");
}

#[test]
fn a_request_is_named_by_the_end_of_its_id() {
    let daemon = daemon();
    assert_eq!(with(&daemon, &["request", "once", "g5fav", "--yes"]).status, 0);
    assert_eq!(params(&daemon, "request.answer")["id"], ULID);
    assert!(with(&daemon, &["request", "show", "5FAV"]).stdout.contains(ULID));
    let unknown = with(&daemon, &["request", "once", "0000", "--yes"]);
    assert_eq!(unknown.status, 6, "{unknown:?}");
    // `last` is refused, because the newest request may not be the one that the person reviewed.
    assert_eq!(with(&daemon, &["request", "once", "last", "--yes"]).status, 2);
    assert_eq!(calls(&daemon, "request.answer"), 1);
}

#[test]
fn contact_request_is_sent_only_to_a_discoverable_email() {
    let daemon = daemon();
    let ran = with(&daemon, &["contact", "request", "nobody@example.com", "Hello.", "--yes"]);
    assert_eq!((ran.status, calls(&daemon, "contact.request")), (6, 0), "{ran:?}");
    assert!(ran.stderr.contains("no Messaging user with that email accepts requests"));
    let args = ["contact", "request", "Carol@Example.com", "Hello.", "--suggestion", ULID, "--yes"];
    let ran = with(&daemon, &args);
    assert_eq!(
        (ran.status, ran.stdout.as_str()),
        (0, "sent a request to carol\n"),
        "{}",
        ran.stderr
    );
    let sent = params(&daemon, "contact.request");
    assert_eq!(sent, json!({"email": "carol@example.com", "text": "Hello.", "suggestion": ULID}));
    assert_eq!(with(&daemon, &["contact", "request", "carol", "x"]).status, 2);
    let ran = with(&daemon, &["contact", "card", "bob"]);
    assert_eq!(ran.stdout, "bob was asked within the last day\n");
}
