//! Tests a key directory in daily use: rate limits, a relay that is down, strangers, and a lost
//! database.
//! Spec: §6.9, §15.10, §11

use std::fs;

use messaging_testkit::programs::PtyProcess;
use serde_json::json;

use super::{DirectoryE2eFixture, arrives, person, settled};
use crate::harness::{E2eDevice, OutputExt as _, command, failure, run, wait};

/// Runs a command that must succeed, and checks that its stdout or stderr contains `words`.
#[track_caller]
fn wait_for_output(machine: &E2eDevice, args: &[&str], words: &str) {
    let ran = machine.run(args);
    assert!(ran.status == 0 && (ran.stdout.clone() + &ran.stderr).contains(words), "{ran:?}");
}

#[test]
fn a_paced_message_is_shown_as_waiting_and_goes_when_the_colleague_answers() {
    let fixture = DirectoryE2eFixture::with(&["--pace-same-org"]);
    let [alice, bob] = fixture.residents([("alice", "laptop"), ("bob", "desk")]);
    bob.ok(&["inbox"]);
    for _ in 0..20 {
        assert_eq!(alice.ok(&["send", "bob", "Hello?"]), "sent to bob\n");
    }
    wait("a paced message", || {
        alice.ok(&["send", "bob", "Anybody?"]).contains("waiting (rate_limited)").then_some(())
    });
    assert_eq!(alice.json(&["send", "bob", "Last."])["waiting"]["code"], "rate_limited");
    wait_for_output(&alice, &["chat", "bob"], "\twaiting\t");
    wait_for_output(&alice, &["chat", "bob"], "has not answered");
    alice.knows(&format!("{}/cli@desk", person(&bob)));
    wait_for_output(&alice, &["send", "bob/cli", "Mail."], "waiting (rate_limited)");
    wait_for_output(&alice, &["sent"], "waiting: rate_limited");
    alice.let_agents_write_to("bob");
    let mut planner = fixture.agent(&alice, "planner");
    let sent = planner.call("send", json!({"to": "bob/cli", "text": "Mail."}));
    assert_eq!(sent["waiting"]["code"], "rate_limited", "{sent}");
    assert_eq!(planner.call("read", json!({"id": sent["id"]}))["note"], sent["note"]);

    bob.ok(&["send", "alice", "Here."]);
    arrives(&bob, "alice", "Last.");
}

#[test]
fn a_stranger_is_shown_by_email_and_known_people_need_no_relay() {
    let mut fixture = DirectoryE2eFixture::new();
    let issuer = &fixture.directory.issuer;
    issuer.with(|service, _| service.set_email("carol", "carol@home.test")).unwrap();
    let [mut alice, bob, carol] =
        fixture.residents([("alice", "laptop"), ("bob", "desk"), ("carol", "phone")]);
    let to = "alice@example.org";
    let advice = "messaging contact request alice@example.org";
    wait_for_output(&carol, &["send", to, "Hi."], advice);
    wait("the refusal", || carol.run(&["chat", to]).stderr.contains(advice).then_some(()));
    carol.ok(&["contact", "request", to, "May I?", "--yes"]);
    let again = carol.run(&["contact", "request", to, "Please?", "--yes"]);
    assert!(again.stderr.contains("(about 7 days)"), "{again:?}");
    let request =
        wait("the request", || alice.json(&["request", "list"])["requests"].get(0).cloned());
    let id = request["id"].as_str().unwrap();
    let verified = "carol@home.test, no organisation";
    wait_for_output(&alice, &["request", "list"], verified);
    wait_for_output(&alice, &["notices"], verified);
    wait_for_output(&alice, &["request", "show", id], "Organisation\tnone");
    let preview = alice.call("request.answer.preview", json!({"id": id, "answer": "accept"}));
    assert!(preview["sentence"].as_str().unwrap().contains(verified), "{preview}");

    // Alice has looked Bob up, and has never written to him.
    bob.ok(&["inbox"]);
    alice.ok(&["people", "show", "bob"]);
    alice.knows(&format!("{}/cli@desk", person(&bob)));
    fixture.directory.relay.stop().unwrap();
    alice.stop();
    alice.start();
    wait_for_output(&alice, &["send", "bob", "Later."], "queued until the relay");
    wait_for_output(&alice, &["send", "bob/cli", "Mail."], "accepted to bob/cli");
    wait_for_output(&alice, &["chat", "bob@example.org"], "Later.");
    wait_for_output(&alice, &["people", "search", "bo"], "Only people known on this device");
    alice.ok(&["channel", "create", "ops", "bob"]);
    alice.ok(&["grant", "block", "carol@home.test", "--yes"]);
    for args in
        [&["send", "bo", "x"][..], &["chat", "dave@example.org"], &["people", "search", "dave"]]
    {
        let ran = alice.run(args);
        assert_eq!(ran.failure(), failure(7, "directory_unavailable"));
        assert!(ran.stderr.contains("the relay is unreachable"), "{ran:?}");
    }
    let mut planner = fixture.agent(&alice, "planner");
    assert_eq!(planner.call("contacts", json!({"query": "bo"}))["persons"][0]["handle"], "bob");
    let mail = json!({"to": "bob/cli", "text": "Soon."});
    assert_eq!(planner.call("send", mail)["stage"], "accepted");
    fixture.directory.relay.restart().unwrap();
    arrives(&bob, "alice", "Later.");
}

#[test]
fn an_outsiders_handle_never_takes_an_agents_name() {
    let mut fixture = DirectoryE2eFixture::new();
    let outside = "billing@other.example";
    fixture.directory.issuer.with(|service, _| service.set_email("billing", outside)).unwrap();
    let [alice, bob, outsider] =
        fixture.residents(["alice", "bob", "billing"].map(|name| (name, "desk")));
    outsider.ok(&["contact", "request", "alice@example.org", "May I?", "--yes"]);
    let request =
        wait("the request", || alice.json(&["request", "list"])["requests"].get(0).cloned());
    alice.ok(&["request", "accept", request["id"].as_str().unwrap(), "--yes"]);
    assert_eq!(alice.ok(&["send", "billing", "Welcome."]), format!("sent to {outside}\n"));

    let mut billing = alice.agent("billing");
    let mut namesake = alice.agent("bob");
    alice.ok(&["send", "billing", "secret 1"]);
    wait_for_output(&alice, &["log", "billing"], "secret 1");
    assert_eq!(alice.fails(&["send", "bob", "Hello."]).1, "ambiguous_address");
    let mut terminal =
        PtyProcess::start(command(alice.home(), &["send", "person:bob", "Hello."]), 200, 50)
            .unwrap();
    terminal.wait_for_text("sent to bob@example.org").unwrap();
    arrives(&bob, "alice", "Hello.");

    fixture.directory.relay.stop().unwrap();
    alice.ok(&["send", "billing", "secret 2"]);
    assert_eq!(alice.fails(&["send", "bob", "Later."]).1, "ambiguous_address");
    assert_eq!(billing.texts(), ["secret 1", "secret 2"]);
    assert!(namesake.texts().is_empty());
    assert!(!alice.ok(&["chat", outside]).contains("secret"));

    let mail = json!({"to": "billing", "text": "secret 3"});
    let refusal = fixture.agent(&alice, "planner").refusal("send", mail);
    assert_eq!(refusal.as_deref(), Some("ambiguous_address"));
}

#[test]
fn login_keeps_the_keys_of_a_home_that_lost_its_database() {
    let fixture = DirectoryE2eFixture::new();
    let [mut alice] = fixture.residents([("alice", "laptop")]);
    let keys = |machine: &E2eDevice| fs::read(machine.home().join("identity.json")).unwrap();
    let before = (keys(&alice), settled(&alice)["device"].clone());
    alice.stop();
    fs::remove_file(alice.home().join("messaging.db")).unwrap();
    alice.start();
    let ran = fixture.signing("alice", &alice, &["login", "--yes"]);
    assert!(ran.status == 1 && ran.stderr.contains("`messaging replace`"), "{ran:?}");
    assert_eq!((keys(&alice), settled(&alice)["device"].clone()), before);
    let ran = fixture.signing("alice", &alice, &["replace", "--yes"]);
    assert_eq!(ran.status, 0, "{ran:?}");
}

#[test]
fn each_email_address_reaches_its_own_person_also_without_the_relay() {
    let mut fixture = DirectoryE2eFixture::new();
    // Unicode's lowercase would merge each pair.
    let people = [
        ("a", "Émile@Example.org"),
        ("b", "émile@example.org"),
        ("c", "\u{212a}im@example.org"),
        ("d", "Kim@example.org"),
    ];
    for (account, email) in people {
        fixture.directory.issuer.with(|service, _| service.set_email(account, email)).unwrap();
    }
    let [alice, others @ ..] =
        fixture.residents(["alice", "a", "b", "c", "d"].map(|name| (name, "desk")));

    wait_for_output(&alice, &["people", "search", "émi"], "Émile@example.org");
    for ((_, email), other) in people.iter().zip(&others) {
        alice.ok(&["send", email, email]);
        arrives(other, "alice", email);
    }

    fixture.directory.relay.kill().unwrap();
    for ((_, email), other) in people.iter().zip(&others) {
        let found = alice.json(&["people", "search", &email.to_ascii_uppercase()]);
        assert_eq!(found["persons"].as_array().unwrap().len(), 1, "{found}");
        assert_eq!(found["persons"][0]["person"], person(other));
    }
}

#[test]
fn every_view_names_the_relays_limit_and_blames_no_recipient() {
    for (flag, cause) in
        [("--seen-rows=3", "the relay is full"), ("--seen-per-sender=3", "allows in a week")]
    {
        let fixture = DirectoryE2eFixture::with(&[flag]);
        let issuer = &fixture.directory.issuer;
        issuer.with(|service, _| service.set_email("carol", "carol@home.test")).unwrap();
        let [alice, bob, _carol] =
            fixture.residents([("alice", "laptop"), ("bob", "desk"), ("carol", "home")]);
        bob.ok(&["inbox"]);
        wait("the limit", || alice.ok(&["send", "bob", "Hello?"]).contains(cause).then_some(()));

        alice.knows(&format!("{}/cli@desk", person(&bob)));
        for view in [&["send", "bob/cli", "Hi."][..], &["sent"], &["chat", "bob"], &["status"]] {
            wait_for_output(&alice, view, cause);
        }
        let doctor = alice.run(&["doctor"]);
        assert!(doctor.status != 0 && doctor.stdout.contains(cause), "{doctor:?}");

        // A contact request waits too, and is not rejected.
        alice.ok(&["contact", "request", "carol@home.test", "Hello.", "--yes"]);
        wait("the request", || {
            alice.ok(&["chat", "carol@home.test"]).contains("\twaiting\t").then_some(())
        });

        alice.let_agents_write_to("bob");
        let sent =
            fixture.agent(&alice, "planner").call("send", json!({"to": "bob/cli", "text": "Hi."}));
        assert!(sent["note"].as_str().unwrap().contains(cause), "{sent}");
    }
}

fn archived_keys(home: &std::path::Path) -> Vec<Vec<u8>> {
    (1..)
        .map_while(|number| fs::read(home.join(format!("archive/{number}/identity.json"))).ok())
        .collect()
}

#[test]
fn finishing_an_interrupted_switch_archives_the_team_that_was_in_use() {
    let fixture = DirectoryE2eFixture::new();
    let [signed_in] = fixture.residents([("alice", "desk")]);
    let laptop = fixture.machine("laptop");
    laptop.ok(&["init", "--no-service", "--no-setup", "--no-notify", "--yes"]);
    let keys = fs::read(laptop.home().join("identity.json")).unwrap();
    let account = person(&signed_in);
    signed_in.ok(&["daemon", "stop"]);
    fs::rename(signed_in.home(), laptop.home().join("joined")).unwrap();

    laptop.ok(&["login", "status"]);

    assert_eq!(person(&laptop), account);
    assert_eq!(archived_keys(laptop.home()), [keys]);
    laptop.ok(&["daemon", "stop"]);
}

#[test]
fn a_personal_team_is_archived_only_after_a_login_or_link_has_succeeded() {
    let mut fixture = DirectoryE2eFixture::new();
    let relay = fixture.directory.relay.host();
    let init = ["init", "--no-service", "--no-setup", "--no-notify", "--yes"];
    let [laptop, server] = ["laptop", "server"].map(|name| fixture.machine(name));
    laptop.ok(&init);
    server.ok(&init);
    let keys = fs::read(laptop.home().join("identity.json")).unwrap();
    let before = settled(&laptop);
    let sign_in = |account| {
        let start = laptop.json(&["login", &relay, "--yes", "--no-wait", "--label", "laptop"]);
        assert!(fixture.directory.decide(start["userCode"].as_str().unwrap(), account));
        assert!(laptop.run(&["status"]).stderr.contains("A sign-in is unfinished"));
        laptop.run(&["login", "status", "--wait", "60"])
    };

    assert_eq!(laptop.run(&["link", "127.0.0.1:1"]).status, 7);
    assert_eq!(sign_in(None).status, 4);
    assert_eq!(settled(&laptop), before);
    assert!(!archived_keys(laptop.home()).contains(&keys));

    let staged_keys = fs::read(laptop.home().join("login/identity.json")).unwrap();
    let ran = sign_in(Some("alice"));
    assert!(ran.status == 0 && ran.stderr.contains("is archived in"), "{ran:?}");
    assert!([keys, staged_keys].iter().all(|keys| archived_keys(laptop.home()).contains(keys)));
    wait_for_output(&laptop, &init, "alice@laptop");
    wait_for_output(&laptop, &["contact", "list"], "unknown here until");

    let link = server.json(&["link", &relay, "--yes", "--label", "server", "--no-wait"]);
    let answers =
        format!("{}\n{}\n", link["link"].as_str().unwrap(), link["sas"].as_str().unwrap());
    assert_eq!(laptop.fed(answers.as_bytes(), &["device", "add"]).status, 0);
    wait("the switch", || {
        server.run(&["login", "status"]).stderr.contains("is archived in").then_some(())
    });
    assert_eq!(person(&server), person(&laptop));

    // A worker's name spends none of the thirty searches a minute, and needs no relay.
    laptop.ok(&["spawn", "--name", "job", "--", "tail", "-f", "/dev/null"]);
    for _ in 0..34 {
        laptop.ok(&["log", "job"]);
    }
    laptop.ok(&["people", "search", "nobody"]);
    fixture.directory.relay.stop().unwrap();
    wait_for_output(&laptop, &["send", "job", "Hello."], "delivered");
    laptop.ok(&["stop", "job"]);
    assert_eq!(laptop.run(&["wait", "job"]).status, 1);
    laptop.ok(&["daemon", "stop"]);
    server.ok(&["daemon", "stop"]);
}

#[test]
fn the_mailbox_keeps_its_name_after_each_kind_of_sign_in() {
    let fixture = DirectoryE2eFixture::new();
    let relay = fixture.directory.relay.host();
    let [desk] = fixture.residents([("alice", "desk")]);

    for verb in ["login", "link"] {
        for has_personal_team in [false, true] {
            let label = format!("{verb}-{has_personal_team}");
            let laptop = fixture.machine(&label);
            if has_personal_team {
                laptop.ok(&["init", "--no-service", "--no-setup", "--no-notify", "--yes"]);
            }

            let start = laptop.json(&[verb, &relay, "--yes", "--no-wait", "--label", &label]);
            let text = |key: &str| start[key].as_str().unwrap();
            if verb == "login" {
                assert!(fixture.directory.decide(text("userCode"), Some(&label)));
            } else {
                let answers = format!("{}\n{}\n", text("link"), text("sas"));
                assert_eq!(desk.fed(answers.as_bytes(), &["device", "add"]).status, 0);
            }
            wait("the sign-in", || {
                laptop.run(&["login", "status"]);
                let status = laptop.call("daemon.status", json!({}));
                let is_in_directory = status["realm"]["kind"] == "directory";
                (is_in_directory && status["identity"].is_object()).then_some(())
            });

            laptop.ok(&["inbox"]);
            let agents = laptop.ok(&["agents"]);
            let names: Vec<_> = agents.lines().filter_map(|row| row.split('\t').next()).collect();
            assert_eq!(names, ["cli"], "{label}");
            laptop.ok(&["daemon", "stop"]);
        }
    }
}

#[test]
fn an_unfinished_sign_in_is_named_until_the_switch_or_a_cancel() {
    let fixture = DirectoryE2eFixture::new();
    let relay = fixture.directory.relay.host();
    let [desk] = fixture.residents([("alice", "desk")]);

    for (verb, is_approved) in ["login", "link"].into_iter().flat_map(|v| [(v, true), (v, false)]) {
        let label = format!("{verb}-{is_approved}");
        let laptop = fixture.machine(&label);
        let assert_reminders = |expected: bool| {
            for command in ["status", "inbox", "doctor"] {
                let ran = laptop.run(&[command]);
                assert_eq!(ran.stderr.contains("is unfinished"), expected, "{label}: {ran:?}");
            }
        };
        laptop.ok(&["init", "--no-service", "--no-setup", "--no-notify", "--yes"]);
        let start = laptop.json(&[verb, &relay, "--yes", "--no-wait", "--label", &label]);
        let text = |key: &str| start[key].as_str().unwrap();
        // A script's wait must not end the sign-in.
        assert_ne!(laptop.run(&["login", "status", "--wait", "0"]).status, 0);

        if is_approved {
            if verb == "login" {
                assert!(fixture.directory.decide(text("userCode"), Some(&label)));
            } else {
                let answers = format!("{}\n{}\n", text("link"), text("sas"));
                assert_eq!(desk.fed(answers.as_bytes(), &["device", "add"]).status, 0);
            }
            let staged = || run(command(&laptop.home().join("login"), &["device", "status"]), b"");
            wait("the approval", || staged().stdout.contains("current").then_some(()));
        }
        laptop.ok(&["daemon", "stop"]);
        laptop.ok(&["daemon", "start"]);
        assert_reminders(true);

        if is_approved {
            // A daemon that stopped right after the approval must ask the directory again.
            let switch = wait("the switch", || {
                Some(laptop.run(&["login", "status"])).filter(|ran| ran.stderr.contains("archived"))
            });
            assert!(switch.stdout.contains("in your account"), "{label}: {switch:?}");
            assert!(
                !laptop.home().join("login").exists() && !laptop.home().join("joined").exists()
            );
        } else {
            wait_for_output(&laptop, &["login", "status"], "in no account yet");
            assert_reminders(true);
            laptop.ok(&["login", "cancel"]);
            assert!(!laptop.run(&["login", "status"]).stderr.contains("stays in use"));
        }
        assert_reminders(false);
        laptop.ok(&["daemon", "stop"]);
    }
}

#[test]
fn the_advice_recovers_a_device_whose_link_was_approved_after_a_restart() {
    let fixture = DirectoryE2eFixture::new();
    let relay = fixture.directory.relay.host();
    let [desk] = fixture.residents([("alice", "desk")]);
    let approve = |link: &serde_json::Value| {
        let [link, digits] = ["link", "sas"].map(|key| link[key].as_str().unwrap());
        desk.fed(format!("{link}\n{digits}\n").as_bytes(), &["device", "add"])
    };

    for has_personal_team in [false, true] {
        let label = format!("server-{has_personal_team}");
        let server = fixture.machine(&label);
        if has_personal_team {
            server.ok(&["init", "--no-service", "--no-setup", "--no-notify", "--yes"]);
        }
        let old_link = server.json(&["link", &relay, "--yes", "--no-wait", "--label", &label]);
        server.ok(&["daemon", "stop"]);
        server.ok(&["daemon", "start"]);
        assert_eq!(approve(&old_link).status, 0);
        wait_for_output(
            &server,
            &["login", "status"],
            "approved the old one, run `messaging login`",
        );

        let refused = approve(&server.json(&["link", "--no-wait", "--label", &label]));
        assert!(refused.stderr.contains("run `messaging login` there"), "{refused:?}");

        let start = server.json(&["login", "--no-wait", "--label", &label]);
        assert!(fixture.directory.decide(start["userCode"].as_str().unwrap(), Some("alice")));
        wait("the sign-in", || {
            server.run(&["login", "status"]);
            server.run(&["device", "status"]).stdout.contains("current").then_some(())
        });
        server.ok(&["daemon", "stop"]);
    }
}

#[test]
fn a_contact_is_told_which_grant_is_missing_and_accepting_offers_it() {
    let fixture = DirectoryE2eFixture::new();
    let email = "bob@acme.example";
    let shop = "bob@acme.example/shop";
    fixture.directory.issuer.with(|service, _| service.set_email("bob", email)).unwrap();
    let [alice, bob, carol] =
        fixture.residents(["alice", "bob", "carol"].map(|name| (name, "desk")));
    let _shop = bob.agent("shop");
    let next_request = || {
        wait("a request", || {
            bob.json(&["request", "list"])["requests"][0]["id"].as_str().map(str::to_owned)
        })
    };
    let grant = "`messaging grant set alice@example.org --ask request`";

    let ran = alice.run(&["ask", shop, "Which port?"]);
    assert!(ran.stderr.contains("`messaging contact request`"), "{ran:?}");
    alice.ok(&["contact", "request", email, "May I?", "--yes"]);
    wait_for_output(
        &bob,
        &["request", "accept", &next_request(), "--yes"],
        "cannot ask your agents",
    );
    for _before_and_after_presence in 0..2 {
        let ran = alice.run(&["ask", shop, "Which port?"]);
        assert!(ran.status != 0 && ran.stderr.contains(grant), "{ran:?}");
        alice.knows(&format!("{}/shop@desk", person(&bob)));
    }
    wait_for_output(&alice, &["send", shop, "Hello."], grant);

    carol.ok(&["contact", "request", email, "May I?", "--yes"]);
    let accept = command(bob.home(), &["request", "accept", &next_request()]);
    let mut terminal = PtyProcess::start(accept, 200, 50).unwrap();
    for question in ["Continue?", "Also let carol@example.org ask"] {
        terminal.wait_for_text(question).unwrap();
        terminal.press("y\n").unwrap();
    }
    terminal.wait_for_text("accepted 1 request").unwrap();

    wait("the card", || {
        (carol.json(&["contact", "list"])["reach"][0]["can"]["ask"] == "request").then_some(())
    });
    carol.let_agents_write_to(email);
    let mut planner = fixture.agent(&carol, "planner");
    let mail = |to| json!({"to": to, "text": "Which port?"});
    planner.call("send", mail(shop));
    wait_for_output(&bob, &["request", "show", &next_request()], "Which port?");
    planner.call("send", mail("alice@example.org/cli"));
    assert_eq!(
        planner.refusal("send", mail("bob@example.org/shop")).as_deref(),
        Some("unknown_address")
    );
}
