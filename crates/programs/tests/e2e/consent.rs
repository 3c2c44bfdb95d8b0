//! Tests consent for requests to a person's agents: each row of the decision table, and each answer
//! to a pending request.
//! Spec: §6.9, §11

use std::thread;

use messaging_testkit::programs::PtyProcess;
use serde_json::{Value, json};

use crate::harness::{E2eAgentSession, E2eDevice, E2eFixture, command, failure, wait};

/// Returns Alice's and Bob's devices, with no grants set, and Bob's agent, which Alice's device
/// knows.
fn strangers() -> (E2eFixture, E2eDevice, E2eDevice, E2eAgentSession) {
    let (fixture, alice, bob) = E2eFixture::strangers();
    let api = bob.agent_known_to(&alice, "bob/api@desk");
    (fixture, alice, bob, api)
}

/// Returns the requests that are waiting for approval.
fn waiting(machine: &E2eDevice) -> Vec<Value> {
    machine.json(&["request", "list"])["requests"].as_array().unwrap().clone()
}

/// Waits until `count` requests are pending, and returns their IDs.
#[track_caller]
fn requests(machine: &E2eDevice, count: usize) -> Vec<String> {
    let found = wait("requests", || {
        let found = waiting(machine);
        (found.len() == count).then_some(found)
    });
    found.iter().map(|request| request["id"].as_str().unwrap().to_owned()).collect()
}

/// Waits for a message's outcome: held, delivered, or the rejection code.
#[track_caller]
fn fate(agent: &mut E2eAgentSession, id: &str) -> String {
    wait(id, || {
        let sent = agent.call("item.read", json!({"id": id}));
        match sent["stage"].as_str().unwrap() {
            "accepted" | "relayed" => None,
            "rejected" => Some(sent["code"].as_str().unwrap().to_owned()),
            stage => Some(stage.to_owned()),
        }
    })
}

/// Returns the consent class of the newest inbox message.
fn class(agent: &mut E2eAgentSession) -> String {
    let page = agent.call("inbox.list", json!({"limit": 1}));
    page["items"][0]["consent"].as_str().unwrap().to_owned()
}

#[test]
fn a_first_message_waits_until_it_is_allowed_once() {
    let (_fixture, alice, bob, mut api) = strangers();
    let mut web = alice.agent("web");
    let first = web.send("bob/api@desk", "Is the build green?");
    assert_eq!(web.reaches(&first, "held"), ["accepted", "relayed", "held"]);
    assert_eq!(requests(&bob, 1), [first.as_str()]);
    assert_eq!(api.texts(), Vec::<String>::new());
    assert_eq!(bob.json(&["status"])["counts"]["requests"], 1);
    let shown = bob.ok(&["request", "show", &first]);
    assert!(shown.contains("alice/web@laptop") && shown.contains("Is the build green?"), "{shown}");

    // There is no terminal to prompt on, so the command needs `--yes`.
    let ran = bob.run(&["request", "once", &first]);
    assert_eq!((ran.status, waiting(&bob).len()), (2, 1), "{ran:?}");
    assert_eq!(bob.ok(&["request", "once", &first, "--yes"]), "allowed 1 request\n");
    assert_eq!(api.holds(1), ["Is the build green?"]);
    assert_eq!(class(&mut api), "guarded");
    api.call("item.read", json!({"id": first}));
    assert_eq!(web.reaches(&first, "read"), ["accepted", "relayed", "held", "read"]);
    assert_eq!(bob.fails(&["request", "once", &first, "--yes"]), failure(6, "not_found"));

    let second = web.send("bob/api@desk", "And now?");
    assert_eq!(fate(&mut web, &second), "held");
}

#[test]
fn request_list_keeps_delivered_mail_apart_except_in_a_terminal() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let carol = fixture.stranger(&alice, "carol", "desk");
    let _api = bob.registered(json!({"name": "api", "agent": "claude-code", "hooks": true}));
    alice.knows("bob/api@desk");
    carol.knows("bob/api@desk");
    alice.ok(&["send", "bob/api", "delivered-message", "--wait=delivered"]);
    alice.ok(&["send", "bob/api", "delivered-task", "--task", "--wait=delivered"]);
    let held = carol.agent("web").send_until("bob/api@desk", "held-message", "held");

    assert_eq!(requests(&bob, 1), [held.as_str()]);
    let piped = bob.ok(&["request", "list"]);
    assert!(piped.contains("held-message") && !piped.contains("delivered-"), "{piped}");

    bob.ok(&["request", "decline", &held, "--yes"]);
    let listed = bob.json(&["request", "list"]);
    assert_eq!(listed["requests"], json!([]));
    let mut terminal =
        PtyProcess::start(command(bob.home(), &["request", "list"]), 200, 24).unwrap();
    for (row, text) in ["delivered-message", "delivered-task"].into_iter().enumerate() {
        assert_eq!(listed["delivered"][row]["preview"], text);
        terminal.wait_for_text(text).unwrap();
    }
}

#[test]
fn always_lets_the_sender_ask_from_now_on() {
    let (_fixture, alice, bob, mut api) = strangers();
    let mut web = alice.agent("web");
    for text in ["one", "two"] {
        let id = web.send("bob/api@desk", text);
        assert_eq!(fate(&mut web, &id), "held");
    }
    let ids = requests(&bob, 2);
    bob.ok(&["request", "always", &ids[0], "--yes"]);
    // The other request stays pending, because it arrived before the grant.
    assert_eq!(api.holds(1), ["one"]);
    assert_eq!(requests(&bob, 1), [ids[1].clone()]);
    let third = web.send("bob/api@desk", "three");
    assert_eq!(fate(&mut web, &third), "delivered");
    let grant = bob.json(&["grant", "list", "alice"])["grants"][0].clone();
    assert_eq!((&grant["ask"], grant.get("chat")), (&json!("open"), None));
    bob.ok(&["request", "once", &ids[1], "--yes"]);
    assert_eq!(api.holds(3).len(), 3);
}

#[test]
fn decline_is_reported_to_the_sender_and_a_blocked_person_reaches_no_agent() {
    let (_fixture, alice, bob, mut api) = strangers();
    let mut web = alice.agent("web");
    let ask = |web: &mut E2eAgentSession, text: &str| {
        let id = web.send("bob/api@desk", text);
        assert_eq!(fate(web, &id), "held");
        id
    };
    let first = ask(&mut web, "please");
    let denied = bob.run(&["deny", &first, "Not today", "--yes"]);
    assert!(denied.status == 0 && denied.stderr.contains("`messaging send alice "), "{denied:?}");
    assert_eq!(web.reaches(&first, "rejected"), ["accepted", "relayed", "held", "rejected"]);
    assert_eq!(fate(&mut web, &first), "declined");

    // Answer all of one person's requests at once.
    let many: Vec<String> = ["a", "b", "c"].iter().map(|text| ask(&mut web, text)).collect();
    requests(&bob, 3);
    let ran = bob.ok(&["request", "block", &many[1], "--all", "--yes"]);
    assert_eq!(ran, "blocked the sender and declined 3 requests\n");
    for id in &many {
        web.reaches(id, "rejected");
        assert_eq!(fate(&mut web, id), "declined");
    }
    let refused = web.send_until("bob/api@desk", "and now?", "rejected");
    assert_eq!(fate(&mut web, &refused), "refused");
    assert_eq!(bob.json(&["grant", "list", "alice"])["grants"][0]["chat"], "blocked");
    assert_eq!((waiting(&bob).len(), api.texts().len()), (0, 0));

    bob.ok(&["grant", "unblock", "alice", "--yes"]);
    ask(&mut web, "thank you");
}

#[test]
fn a_held_task_runs_once_it_is_allowed() {
    let (_fixture, alice, bob, mut api) = strangers();
    let task = alice.json(&["task", "send", "bob/api@desk", "find it"])["taskId"].clone();
    let task = task.as_str().unwrap();
    let ids = requests(&bob, 1);
    assert_eq!(waiting(&bob)[0]["kind"], "task");
    bob.ok(&["request", "once", &ids[0], "--yes"]);
    assert_eq!(api.event("inbox")["item"]["consent"], "guarded");
    let done =
        json!({"taskId": task, "state": "TASK_STATE_COMPLETED", "message": [{"text": "found"}]});
    api.call("task.update", done);
    wait("the result", || {
        let shown = alice.json(&["task", "show", task])["task"].clone();
        (shown["status"]["state"] == "TASK_STATE_COMPLETED").then_some(())
    });

    let declined = alice.json(&["task", "send", "bob/api@desk", "another"])["taskId"].clone();
    let ids = requests(&bob, 1);
    bob.ok(&["request", "decline", &ids[0], "--yes"]);
    wait("the refusal", || {
        let shown = alice.json(&["task", "show", declined.as_str().unwrap()])["task"].clone();
        (shown["delivery"]["code"] == "declined").then_some(())
    });
}

#[test]
fn grant_levels_decide_request_delivery_and_consent_class() {
    let (_fixture, alice, bob, mut api) = strangers();
    let mut web = alice.agent("web");
    let rows: &[(&[&str], &str, Option<&str>)] = &[
        (&["grant", "clear", "alice"], "held", None),
        (&["grant", "set", "alice", "--ask", "open"], "delivered", Some("guarded")),
        (&["grant", "trust", "alice"], "delivered", Some("trusted")),
        (&["grant", "untrust", "alice"], "held", None),
        (&["grant", "set", "alice", "--ask", "open"], "delivered", Some("guarded")),
        (&["grant", "mute", "alice"], "delivered", Some("guarded")),
        (&["grant", "set", "alice", "--agent-mail", "blocked"], "delivered", Some("guarded")),
        (&["grant", "block", "alice"], "refused", None),
        (&["grant", "unblock", "alice"], "delivered", Some("guarded")),
        (&["grant", "set", "alice", "--ask", "request"], "held", None),
        (&["grant", "set", "alice", "--ask", "no"], "refused", None),
        (&["grant", "set", "alice", "--ask", "default"], "held", None),
    ];
    for (args, becomes, consent) in rows {
        bob.ok(&[args, &["--yes"][..]].concat());
        let before = api.texts().len();
        let id = web.send("bob/api@desk", &args.join(" "));
        assert_eq!(fate(&mut web, &id), *becomes, "{args:?}");
        assert_eq!(api.texts().len(), before + usize::from(consent.is_some()), "{args:?}");
        if let Some(consent) = consent {
            assert_eq!(class(&mut api), *consent, "{args:?}");
        }
    }
}

#[test]
fn replies_and_mail_between_own_agents_need_no_approval() {
    let (_fixture, alice, bob, mut api) = strangers();
    let mut web = alice.agent_known_to(&bob, "alice/web@laptop");
    let asked = web.send("bob/api@desk", "a question");
    assert_eq!(fate(&mut web, &asked), "held");
    bob.ok(&["request", "once", &asked, "--yes"]);
    api.holds(1);

    let answer = |api: &mut E2eAgentSession, text: &str| {
        let params = json!({"to": "alice/web@laptop", "replyTo": asked, "parts": [{"text": text}]});
        let sent = api.call("msg.send", params);
        sent["results"][0]["envelopeId"].as_str().unwrap().to_owned()
    };
    let id = answer(&mut api, "an answer");
    assert_eq!(fate(&mut api, &id), "delivered");
    assert_eq!(class(&mut web), "guarded");
    alice.ok(&["grant", "trust", "bob", "--for", "1d", "--yes"]);
    let id = answer(&mut api, "a trusted answer");
    assert_eq!(fate(&mut api, &id), "delivered");
    assert_eq!(class(&mut web), "trusted");
    // A blocked person cannot bypass the block with a fake reply.
    alice.ok(&["grant", "block", "bob", "--yes"]);
    let fresh = api.send("alice/web@laptop", "no answer");
    assert_eq!(fate(&mut api, &fresh), "refused");

    let mut other = alice.agent("other");
    let own = other.send("alice/web@laptop", "between us");
    assert_eq!(fate(&mut other, &own), "delivered");
    assert_eq!(class(&mut web), "self");
}

#[test]
fn of_many_concurrent_answers_only_a_denial_can_follow_the_first() {
    let (_fixture, alice, bob, mut api) = strangers();
    let mut web = alice.agent("web");
    let id = web.send("bob/api@desk", "once");
    requests(&bob, 1);
    let words = ["once", "once", "always", "decline", "once", "always", "decline", "once"];
    let statuses: Vec<i32> = thread::scope(|scope| {
        let bob = &bob;
        let id = &id;
        let runs: Vec<_> = words
            .iter()
            .map(|word| scope.spawn(move || bob.run(&["request", word, id, "--yes"]).status))
            .collect();
        runs.into_iter().map(|run| run.join().unwrap()).collect()
    });
    assert!(statuses.iter().all(|status| [0, 6].contains(status)), "{statuses:?}");
    let [approvals, denials] = [false, true].map(|is_denial| {
        words
            .iter()
            .zip(&statuses)
            .filter(|(word, status)| (**word == "decline") == is_denial && **status == 0)
            .count()
    });
    assert_eq!(approvals.max(denials), 1, "{statuses:?}");
    if approvals == 0 {
        web.reaches(&id, "rejected");
    }
    if denials == 1 {
        assert_eq!(api.texts().len(), 0);
    } else {
        assert_eq!(api.holds(1), ["once"]);
    }
    assert_eq!(waiting(&bob).len(), 0);
}

#[test]
fn two_machines_of_one_person_that_answer_at_the_same_moment_agree() {
    let (fixture, alice, desk, mut at_desk) = strangers();
    let phone = fixture.bobs_phone(&alice, &desk);
    let mut at_phone = phone.agent_known_to(&alice, "bob/api@phone");
    let mut web = alice.agent("web");

    let ids = ["desk", "phone"].map(|label| {
        let id = web.send(&format!("bob/api@{label}"), "may I?");
        assert_eq!(fate(&mut web, &id), "held");
        id
    });

    thread::scope(|scope| {
        let one = scope.spawn(|| desk.run(&["request", "always", &ids[0], "--yes"]));
        let other = scope.spawn(|| phone.run(&["request", "block", &ids[1], "--yes"]));
        // The faster answer can reach the other device and settle its request first.
        let answers = [one, other].map(|answer| answer.join().unwrap());
        assert!(answers.iter().any(|ran| ran.status == 0), "{answers:?}");
    });

    let grant = |machine: &E2eDevice| machine.json(&["grant", "list", "alice"])["grants"].clone();
    let agreed = wait("one grant on both machines", || {
        let here = grant(&desk);
        let there = grant(&phone);
        // Until the sync arrives, each device has its own grant.
        let settled = here == there && here[0]["id"].is_string();
        settled.then(|| here[0].clone())
    });

    let blocked = agreed["chat"] == "blocked";
    for (label, api) in [("desk", &mut at_desk), ("phone", &mut at_phone)] {
        let before = api.texts().len();
        let id = web.send(&format!("bob/api@{label}"), "and now?");
        assert_eq!(fate(&mut web, &id), if blocked { "refused" } else { "delivered" }, "{agreed}");
        assert_eq!(api.texts().len(), before + usize::from(!blocked));
    }
}

#[test]
fn removed_devices_permissions_lapse_and_its_blocks_stay() {
    let (fixture, alice, desk, _api) = strangers();
    let carol = fixture.stranger(&alice, "carol", "pc");
    let phone = fixture.bobs_phone(&alice, &desk);
    let mut web = alice.agent("web");
    let mut tool = carol.agent("tool");
    carol.knows("bob/api@desk");
    phone.ok(&["grant", "set", "alice", "--ask", "open", "--yes"]);
    phone.ok(&["grant", "block", "carol", "--yes"]);
    wait("the grants on the other machine", || {
        (desk.json(&["grant", "list"])["grants"].as_array().unwrap().len() == 2).then_some(())
    });
    let open = web.send("bob/api@desk", "open");
    assert_eq!(fate(&mut web, &open), "delivered");

    alice.ok(&["team", "remove", "bob@phone", "--yes"]);
    let review = wait("the review", || {
        let review = desk.json(&["grant", "review"])["review"].as_array().unwrap().clone();
        (!review.is_empty()).then_some(review)
    });
    assert_eq!((review.len(), &review[0]["ask"]), (1, &json!("open")));
    assert_eq!(review[0]["subject"]["person"], "alice");
    let held = web.send("bob/api@desk", "held again");
    assert_eq!(fate(&mut web, &held), "held");
    let refused = tool.send("bob/api@desk", "still blocked");
    assert_eq!(fate(&mut tool, &refused), "refused");
    desk.ok(&["grant", "set", "alice", "--ask", "open", "--yes"]);
    assert_eq!(desk.json(&["grant", "review"])["review"], json!([]));
}

#[test]
fn pending_request_survives_a_daemon_crash() {
    let (_fixture, alice, mut bob, _) = strangers();
    let mut web = alice.agent("web");
    let id = web.send("bob/api@desk", "remember me");
    requests(&bob, 1);
    bob.kill();
    bob.start();
    assert_eq!(requests(&bob, 1), [id.as_str()]);
    let mut api = bob.agent("api");
    bob.ok(&["request", "once", &id, "--yes"]);
    assert_eq!(api.holds(1), ["remember me"]);
    api.call("item.read", json!({"id": id}));
    web.reaches(&id, "read");
}

#[test]
fn team_refuses_contact_requests_and_grants_for_invalid_subjects() {
    let (_fixture, alice, _bob, _) = strangers();
    let request = ["contact", "request", "carol@example.com", "Hello.", "--yes"];
    assert_eq!(alice.fails(&request), failure(1, "invalid_request"));
    let own = ["grant", "set", "me", "--ask", "open", "--yes"];
    assert_eq!(alice.fails(&own), failure(1, "invalid_request"));
    assert_eq!(alice.fails(&["grant", "block", "nobody", "--yes"]), failure(6, "not_found"));
    let off = alice.json(&["grant", "discoverable", "off", "--yes"]);
    assert_eq!(off["grant"]["discoverable"], false);
}

#[test]
#[cfg(debug_assertions)]
fn a_held_task_that_nobody_answers_ends_at_its_expiry() {
    const DAYS_MS: u64 = 8 * 86_400_000;
    let (_fixture, alice, mut bob, _api) = strangers();
    let sent = alice.json(&["task", "send", "bob/api@desk", "Build it."]);
    let id = sent["envelopeId"].as_str().unwrap();
    let task = sent["taskId"].as_str().unwrap();
    assert_eq!(requests(&bob, 1), [id]);
    bob.stop();
    bob.daemon().set_ahead(DAYS_MS);
    bob.start();
    assert!(waiting(&bob).is_empty());
    assert_eq!(bob.json(&["notices"])["counts"]["requests"], 0);
    for answer in ["once", "always", "decline", "block"] {
        let args = ["request", answer, id, "--yes"];
        assert_eq!(bob.fails(&args), failure(6, "not_found"), "{answer}");
    }
    assert_eq!(bob.json(&["grant", "list"])["grants"], json!([]));
    // The requester was not notified, so its copy of the task expires by its own clock.
    let shown = alice.json(&["task", "show", task])["task"].clone();
    assert_eq!(
        (&shown["status"]["state"], &shown["delivery"]["stage"]),
        (&json!("TASK_STATE_SUBMITTED"), &json!("held"))
    );
}

#[test]
fn contact_card_shows_the_permissions_a_person_granted() {
    let (_fixture, alice, bob, _api) = strangers();
    let reach = |of: &str| alice.json(&["people", "show", of])["reach"].clone();
    assert_eq!(
        (&reach("bob")["source"], &reach("bob")["can"]["ask"]),
        (&json!("default"), &json!("request"))
    );
    bob.ok(&["grant", "set", "alice", "--ask", "no", "--agent-mail", "blocked", "--yes"]);
    wait("a card", || (reach("bob")["source"] == "card").then_some(()));
    let can = reach("bob")["can"].clone();
    assert_eq!(can, json!({"chat": true, "agentMail": false, "ask": "no"}));
    let shown = alice.ok(&["people", "show", "bob"]);
    assert!(shown.contains("requests refused (as of 20"), "{shown}");
    // A block is not announced. The sender drops the contact card when a message is refused.
    bob.ok(&["grant", "block", "alice", "--yes"]);
    alice.ok(&["send", "bob", "hello?"]);
    wait("no card", || (reach("bob")["source"] == "default").then_some(()));
    assert_eq!(
        alice.json(&["contact", "card", "bob"])["sent"],
        false,
        "it was asked for by itself"
    );
    bob.ok(&["grant", "unblock", "alice", "--yes"]);
    wait("a card again", || (reach("bob")["source"] == "card").then_some(()));
    assert_eq!(bob.json(&["contact", "card", "alice"])["sent"], true);
    assert_eq!(bob.fails(&["contact", "card", "carol"]), failure(6, "not_found"));
}
