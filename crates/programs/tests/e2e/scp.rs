//! `messaging scp`: a client of the Swarm Communication Protocol against real daemons. See docs/reference/scp.md.

mod callers;
pub(crate) mod client;
mod contacts;
mod guards;
mod holds;
mod introductions;
mod lineage;
mod messages;
mod policy;
#[cfg(target_os = "linux")]
mod processes;
mod rules;
mod selectors;
mod shapes;
mod socket;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use messaging_core::random::below;
use messaging_core::testing::SeededRandom;
use serde_json::{Value, json};

use self::client::{ScpTestClient, ScpTestServer, column};
use crate::harness::{E2eDevice, E2eFixture, wait};

fn alone() -> (E2eFixture, E2eDevice, ScpTestServer) {
    let (fixture, alice) = E2eFixture::alice_alone();
    let server = ScpTestServer::start(&alice, "kyora-relay/1");
    (fixture, alice, server)
}

/// Like `alone`, with a client that has claimed the handle `lead`.
fn with_lead() -> (E2eFixture, E2eDevice, ScpTestServer, ScpTestClient) {
    let (fixture, alice, server) = alone();
    let lead = server.claim("lead");
    (fixture, alice, server, lead)
}

/// Whether a file in `folder` whose name starts with `prefix` contains `text`.
fn is_stored(folder: &Path, prefix: &str, text: &str) -> bool {
    let files = fs::read_dir(folder).unwrap().map(Result::unwrap);
    let files = files.filter(|file| file.file_name().to_string_lossy().starts_with(prefix));
    let contents: Vec<_> = files.filter_map(|file| fs::read(file.path()).ok()).collect();
    assert!(!contents.is_empty());
    contents.iter().any(|bytes| String::from_utf8_lossy(bytes).contains(text))
}

/// Starts a worker, and returns its grant and its connection.
fn spawn(server: &ScpTestServer, parent: &mut ScpTestClient, name: &str) -> (Value, ScpTestClient) {
    let grant = parent.call("grant", json!({"spawn": true, "name": name, "prompt": "Count."}));
    let claim = json!({"harness": "codex", "session": name, "grant": grant["token"]});
    (grant, server.hello(json!({"claim": claim})))
}

#[test]
fn two_people_list_ask_inject_reply_and_spawn_and_the_relay_reads_nothing() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let here = ScpTestServer::start(&alice, "kyora-relay/1");
    let there = ScpTestServer::start(&bob, "scp/1");
    let mut lead = here.claim("lead");
    let mut api = there.claim("api");
    wait("Bob's agent", || {
        let listed = lead.call("list", json!({"contacts": true}));
        column(&listed["contacts"], "/address").contains(&"bob/desk/api").then_some(())
    });
    assert!(
        !column(&lead.call("list", json!({}))["endpoints"], "/address").contains(&"bob/desk/api")
    );

    let sent = lead.send("bob/desk/api", "marzipan is coming");
    let got = api.receive();
    assert_eq!((&got["id"], &got["thread"]), (&sent["id"], &sent["thread"]));
    assert_eq!(got["from"]["address"], "alice/laptop/lead");
    assert_eq!(got["from"]["auth"], "contact");
    wait("a receipt", || {
        let receipts = lead.call("receipts", json!({"id": sent["id"]}));
        receipts["recipients"][0]["read_at"].as_str().map(drop)
    });

    lead.request("ask", json!({"to": "bob/desk/api", "body": "how much marzipan?"}));
    let mut hook = there.hook("api");
    let offer = hook.call("inject", json!({"wait_s": 30}));
    assert_eq!(column(&offer["messages"], "/body/text"), ["how much marzipan?"]);
    assert_eq!(offer["messages"][0]["kind"], "request");
    hook.call("injected", json!({"seqs": offer["offered"], "hold": offer["hold"]}));
    let (grant, _worker) = spawn(&there, &mut api, "counter");
    assert_eq!(grant["env"]["SCP_GRANT"], grant["token"]);
    let end = json!({"grant": grant["token"], "code": 0, "output": "seven marzipan"});
    let handback = api.call("spawn_exit", end)["handback"].take();
    let result = api.call("message", json!({"id": handback}))["message"]["body"]["text"].take();
    assert_eq!(result, "worker me/counter finished (exit 0)\n\nseven marzipan");
    let question = &offer["messages"][0];
    let to = &question["from"]["address"];
    let id = &question["id"];
    api.call("send", json!({"to": to, "reply_to": id, "kind": "reply", "body": result}));
    let reply = lead.result().unwrap()["reply"].take();
    assert_eq!((&reply["body"]["text"], &reply["reply_to"]), (&result, id));
    assert_eq!(reply["from"]["auth"], "kyora-contact");

    let private = json!({"to": "bob/desk/api", "body": "x", "data_class": "private"});
    assert_eq!(lead.refusal("send", private), "data_class_refused");
    assert!(is_stored(bob.home(), "", "marzipan"), "the search finds a body where there is one");
    assert!(!is_stored(fixture.path(), "relay.db", "marzipan"));
    for machine in [&alice, &bob] {
        assert!(!is_stored(&machine.home().join("scp"), "", "marzipan"));
    }
    let log = lead.call("log", json!({}));
    assert!(column(&log["rows"], "/event").contains(&"send"));
    assert!(!log.to_string().contains("marzipan"));
}

#[test]
fn native_agents_and_endpoints_reach_each_other() {
    let (_fixture, alice, server) = alone();
    let mut native = alice.agent("web");
    let mut api = server.claim("api");
    assert!(column(&api.call("list", json!({}))["endpoints"], "/address").contains(&"me/web"));
    api.send("web", "from the socket");
    assert_eq!(native.texts(), ["from the socket"]);
    let id = native.send("alice/api", "from a tool");
    let got = api.receive();
    assert_eq!(got["body"]["text"], "from a tool");
    assert_eq!(got["from"]["address"], "me/web");
    native.reaches(&id, "read");

    api.send("me/", "for the person");
    assert!(alice.ok(&["inbox"]).contains("for the person"));
    let task = alice.json(&["task", "send", "me/api", "Add up."])["taskId"].take();
    let request = api.receive();
    assert_eq!(request["kind"], "request");
    api.call("send", json!({"to": "me/", "reply_to": request["id"], "body": "It is 7."}));
    let shown = alice.ok(&["task", "show", task.as_str().unwrap()]);
    assert!(shown.contains("completed") && shown.contains("It is 7."), "{shown}");
}

#[test]
fn strangers_message_awaits_approval_through_the_hold_methods() {
    let (_fixture, alice, bob) = E2eFixture::strangers();
    alice.welcome("bob");
    let here = ScpTestServer::start(&alice, "scp/1");
    let there = ScpTestServer::start(&bob, "scp/1");
    let mut lead = here.claim("lead");
    let mut api = there.claim("api");
    let mut person = there.hello(json!({"human": true}));
    alice.knows("bob/cli@desk");
    let mut ask = |body: &str| {
        let asked = lead.call("ask", json!({"to": "bob/desk/api", "body": body}));
        assert_eq!(asked["held"]["side"], "ingress", "{asked}");
    };
    ask("may I?");
    assert_eq!(api.call("inbox", json!({}))["messages"], json!([]));
    assert_eq!(api.refusal("holds", json!({})), "unauthorized");
    let hold = json!({"id": person.call("holds", json!({}))["holds"][0]["id"]});
    let shown = person.call("hold_show", hold.clone());
    assert!(shown["body"].as_str().unwrap().starts_with("may I?\n[urn:"), "{shown}");
    person.call("hold_release", hold);
    assert_eq!(api.receive()["body"]["text"], "may I?");

    ask("and again?");
    let hold = json!({"id": person.call("holds", json!({}))["holds"][0]["id"]});
    assert_eq!(person.call("hold_refuse", hold)["state"], "refused");
    let notice = lead.receive();
    assert_eq!(notice["from"]["address"], "me/relay");
    assert!(notice["body"].to_string().contains("was not delivered: declined"), "{notice}");
}

#[test]
fn each_hello_mode_binds_only_its_permitted_identity() {
    let (_fixture, _alice, server) = alone();
    let mut api = server.claim("api");
    assert_eq!(api.hello["broker"]["conformance"], "subset");
    assert_eq!(api.refusal("hello", json!({"protocol": "kyora-relay/1"})), "invalid_params");
    assert_eq!(server.connect().refusal("hello", json!({"protocol": "scp/1"})), "invalid_params");
    assert_eq!(server.hello(json!({"resume": api.hello["token"]})).address(), "me/api");
    assert_eq!(server.hello(json!({"human": true})).address(), "me/");

    let mut observer = server.hello(json!({"observe": true}));
    let mut hook = server.hook("api");
    assert_eq!((hook.address(), &hook.hello["token"]), ("me/api", &Value::Null));
    for client in [&mut observer, &mut hook] {
        assert_eq!(client.refusal("send", json!({"to": "api", "body": "x"})), "unauthorized");
    }

    observer.call("watch", json!({}));
    hook.call("event", json!({"kind": "tool", "tool": "Bash"}));
    hook.call("status", json!({"state": "blocked", "note": "stuck"}));
    api.send("me/", "a body");
    assert_eq!(observer.call("snapshot", json!({}))["unread"]["me/"], 1);

    for (params, rows) in [(json!({}), 1), (json!({"activity": 0}), 0)] {
        assert_eq!(observer.call("snapshot", params)["activity"].as_array().unwrap().len(), rows);
    }
    assert_eq!(column(&json!(observer.events), "/type"), ["activity", "status", "message"]);
    assert!(!json!(observer.events).to_string().contains("a body"));

    for (params, code) in [
        (json!({"resume": "kre_0"}), "unauthorized"),
        (json!({"claim": {"grant": "krt_0"}}), "unauthorized"),
        (json!({"claim": {"handle": "relay"}}), "invalid_params"),
        (json!({"claim": {"handle": "web", "out": ["me/api"]}}), "invalid_params"),
        (json!({}), "invalid_params"),
    ] {
        assert_eq!(server.try_hello(params).unwrap_err(), code);
    }
    assert_eq!(api.refusal("adopt", json!({})), "method_not_found");
}

#[test]
fn a_handle_is_numbered_while_it_is_held_and_taken_over_with_its_mail_afterwards() {
    let (_fixture, _alice, server) = alone();
    let claim = |session: &str| json!({"claim": {"handle": "api", "session": session}});
    let first = server.hello(claim("one"));
    let mut second = server.hello(claim("two"));
    assert_eq!(second.address(), "me/api-2");
    let exact = json!({"claim": {"handle": "api", "exact": true, "harness": "codex"}});
    assert_eq!(server.try_hello(exact).unwrap_err(), "unauthorized");
    let id = first.hello["endpoint"]["id"].clone();
    drop(first);
    wait("its leaving", || {
        let offline = second.call("list", json!({"presence": "offline", "kind": "agent"}));
        (column(&offline["endpoints"], "/address") == ["me/api"]).then_some(())
    });
    assert_eq!(second.send("api", "while away")["deliveries"][0]["offline"], true);
    let mut third = server.hello(claim("three"));
    assert_eq!(third.hello["endpoint"]["id"], id);
    assert_eq!(third.receive()["body"]["text"], "while away");

    let grant = third.call("grant", json!({"name": "helper", "title": "Helps"}));
    let redeem =
        |harness| json!({"claim": {"grant": grant["token"], "harness": harness, "cwd": "/"}});
    let helper = server.hello(redeem("codex"));
    let view = &helper.hello["endpoint"];
    assert_eq!(
        [&view["address"], &view["parent"], &view["title"]],
        ["me/helper", "me/api", "Helps"]
    );
    assert_eq!(server.try_hello(redeem("claude")).unwrap_err(), "unauthorized");
}

#[test]
fn a_send_is_checked_in_order_and_a_repeat_is_delivered_once() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut api = server.claim("api");
    let secret = format!("AKIA{}", "Q7".repeat(8));
    // Each message would also fail the later checks, so the code shows which check runs first.
    for (params, code) in [
        (json!({"to": "nobody", "body": "x".repeat(65_537), "client_id": ""}), "invalid_params"),
        (json!({"to": "nobody", "body": "x".repeat(65_537), "kind": "odd"}), "too_large"),
        (json!({"to": "nobody", "body": secret, "kind": "odd"}), "invalid_params"),
        (json!({"to": [], "body": secret}), "secret_refused"),
        (json!({"to": [], "body": "x", "reply_to": "msg_0"}), "invalid_params"),
        (json!({"to": ["api", "nobody"], "body": "x"}), "not_found"),
    ] {
        assert_eq!(lead.refusal("send", params), code);
    }
    for member in ["from", "id", "seq", "hop", "created_at", "auth", "expires_at", "relation"] {
        let forged = json!({"to": "api", "body": "x", member: "me/"});
        assert_eq!(lead.refusal("send", forged), "invalid_params");
    }
    let once = |body| json!({"to": "api", "body": body, "client_id": "first"});
    let first = lead.call("send", once("x"));
    let again = lead.call("send", once("x"));
    assert_eq!((&again["id"], &again["duplicate"]), (&first["id"], &json!(true)));
    assert_eq!(lead.refusal("send", once("y")), "invalid_params");
    assert_eq!(column(&api.call("inbox", json!({}))["messages"], "/id"), [&first["id"]]);
}

#[test]
fn a_reply_names_its_message_by_id_by_its_end_by_seq_or_as_last() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut api = server.claim("api");
    let sent = lead.send("api", "x");
    let reply = |reference: &str| json!({"to": "lead", "body": reference, "reply_to": reference});
    assert_eq!(api.refusal("send", reply("last")), "invalid_params", "it was never shown");
    let id = sent["id"].as_str().unwrap();
    let seq = api.receive()["seq"].to_string();
    for reference in [id, &id[21..], &seq, "last"] {
        let answer = api.call("send", reply(reference));
        assert_eq!((&answer["thread"], &answer["hop"]), (&sent["thread"], &json!(1)));
        assert_eq!(lead.receive()["reply_to"], id);
    }
}

#[test]
fn an_injection_keeps_its_budget_and_a_stop_is_held_for_replies_and_steers() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut api = server.claim("api");
    let mut hook = server.hook("api");
    for body in ["x".repeat(5_000)].into_iter().chain((0..6).map(|number| number.to_string())) {
        lead.send("api", &body);
    }
    let one = hook.call("inject", json!({}));
    let two = hook.call("inject", json!({}));
    assert_eq!(column(&one["messages"], "/body/text"), ["0", "1", "2", "3"]);
    assert_eq!(column(&two["messages"], "/body/text"), ["4", "5"], "the others are held");
    assert_eq!(
        hook.call("injected", json!({"seqs": two["offered"], "read": two["offered"]}))["injected"],
        2
    );
    assert_eq!(hook.call("inject", json!({"count": true}))["unread"], 5);

    let stop = json!({"stop": true, "directives": true});
    let question = lead.call("ask", json!({"to": "api", "body": "well?", "wait_s": 0}));
    assert_eq!(question["pending"], true);
    let nudge = hook.call("inject", stop.clone())["nudge"][0].take();
    assert_eq!(nudge["id"], question["id"]);
    hook.call("injected", json!({"seqs": [], "nudged": [nudge["seq"]]}));
    assert_eq!(hook.call("inject", stop.clone())["block"], false);
    lead.call(
        "send",
        json!({"to": "api", "body": "answer!", "kind": "request", "require_reply": true}),
    );
    for is_held in [true, true, true, false] {
        assert_eq!(hook.call("inject", stop.clone())["block"], is_held);
        hook.call("injected", json!({"seqs": [], "stop": true}));
    }

    let (grant, mut worker) = spawn(&server, &mut api, "counter");
    api.send("counter", "count faster");
    let late = worker.call("inject", stop.clone())["directives"][0].take();
    assert_eq!(
        (&late["relation"], &late["parent_key"]),
        (&json!("parent"), &grant["steer"]["key"])
    );
    assert_eq!(hook.call("inject", stop)["workers"], 1);
    hook.request("stop_wait", json!({"wait_s": 30}));
    let end = json!({"grant": grant["token"], "code": 3, "output": "seven"});
    let handback = api.call("spawn_exit", end.clone())["handback"].take();
    assert_eq!(column(&hook.result().unwrap()["messages"], "/id"), [&handback]);
    assert_eq!(api.call("spawn_exit", end)["handback"], Value::Null);
}

#[test]
fn a_spawner_takes_late_steers_and_is_told_of_a_worker_that_ended_or_never_joined() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let (grant, mut worker) = spawn(&server, &mut lead, "counter");
    lead.send("counter", "count faster");
    let take = json!({"grant": grant["token"], "take": true});
    assert_eq!(worker.refusal("spawn_steers", take.clone()), "unauthorized");
    assert_eq!(
        column(&lead.call("spawn_steers", take.clone())["steers"], "/body/text"),
        ["count faster"]
    );
    assert_eq!(lead.call("spawn_steers", take)["steers"], json!([]));

    let question = lead.call("ask", json!({"to": "counter", "body": "how many?", "wait_s": 0}));
    for _ in 0..2 {
        let view =
            lead.call("spawn_exit", json!({"grant": grant["token"], "code": 0}))["endpoint"].take();
        assert_eq!(
            [&view["address"], &view["parent"], &view["presence"]],
            ["me/counter", "me/lead", "offline"]
        );
    }
    assert_eq!(
        column(&lead.call("ask_wait", json!({"id": question["id"]}))["ended"], "/state"),
        ["done"]
    );
    assert!(lead.receive()["body"]["text"].as_str().unwrap().contains("1 of your messages"));

    let grant = lead.call("grant", json!({"spawn": true, "name": "absent"}));
    let end = lead.call("spawn_exit", json!({"grant": grant["token"], "code": 127}));
    assert_eq!((&end["joined"], &end["endpoint"]), (&json!(false), &Value::Null));
    assert_eq!(lead.receive()["id"], end["handback"]);
}

#[test]
fn an_answer_can_be_awaited_later_and_a_member_of_its_thread_sees_no_body() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut api = server.claim("api");
    let mut web = server.claim("web");
    let question = lead.call("ask", json!({"to": ["api", "web"], "body": "well?", "wait_s": 0}));
    let now = json!({"id": question["id"], "wait_s": 0});
    assert_eq!(lead.call("ask_wait", now.clone())["pending"], true);
    assert_eq!(api.refusal("ask_wait", now), "not_found");
    lead.request("ask_wait", json!({"id": question["id"]}));
    let reply = api.call(
        "send",
        json!({"to": "lead", "reply_to": question["id"], "kind": "reply", "body": "yes"}),
    );
    assert_eq!(lead.result().unwrap()["reply"]["id"], reply["id"]);
    assert_eq!(web.call("message", json!({"id": reply["id"]}))["message"], Value::Null);
    let head = web.call("message", json!({"id": reply["id"], "member": true}))["message"].take();
    assert_eq!((&head["from"]["address"], &head["body"]), (&json!("me/api"), &Value::Null));
}

#[test]
fn agent_outside_the_scope_is_indistinguishable_from_a_missing_one() {
    let (_fixture, alice, server, mut lead) = with_lead();
    let mut other = server.claim("other");
    let (_, mut worker) = spawn(&server, &mut lead, "counter");
    let _native = alice.agent("web");
    let errors = ["nobody", "other", "web"].map(|to| {
        worker.request("send", json!({"to": to, "body": "x"}));
        worker.response().unwrap()["error"].take()
    });
    assert!(errors.iter().all(|error| *error == errors[0] && error["data"]["code"] == "not_found"));
    assert_eq!(other.refusal("send", json!({"to": "counter", "body": "x"})), "not_found");
    assert_eq!(column(&worker.call("peers", json!({}))["peers"], "/address"), ["me/", "me/lead"]);
    let why = json!({"from": "counter", "to": "other"});
    assert_eq!(lead.call("why", why.clone())["allowed"], false);
    assert_eq!(other.refusal("why", why), "not_found");
    assert_eq!(worker.refusal("grant", json!({"under": "other"})), "scope_refused");
    // The person widens the scope in the daemon.
    alice.ok(&["workers", "scope", "counter", "own", "--yes"]);
    worker.send("other", "now");
    assert_eq!(other.receive()["body"]["text"], "now");
}

#[test]
fn groups_and_peeks_are_the_daemons() {
    let (_fixture, _alice, server, mut lead) = with_lead();
    let mut other = server.claim("other");
    let (_, mut worker) = spawn(&server, &mut lead, "counter");
    lead.call("group", json!({"action": "create", "name": "crew"}));
    for member in ["lead", "counter"] {
        lead.call("group", json!({"action": "add", "name": "crew", "endpoint": member}));
    }
    assert_eq!(lead.call("group", json!({"action": "ls"}))[0]["members"], 2);
    assert_eq!(
        column(&lead.send("group:crew", "all hands")["deliveries"], "/address"),
        ["me/counter"]
    );
    assert_eq!(other.refusal("send", json!({"to": "group:crew", "body": "x"})), "not_found");
    assert_eq!(lead.call("group", json!({"action": "drop", "name": "crew"}))["dropped"], true);

    for none in [json!(""), Value::Null] {
        assert_eq!(worker.call("title", json!({"text": "Counts\nsheep"}))["title"], "Counts sheep");
        assert_eq!(worker.call("title", json!({"text": none}))["title"], Value::Null);
    }
    assert_eq!(worker.call("peek_set", json!({"level": "local"}))["peek"], "local");
    let turn = json!({"role": "assistant", "text": "one, two"});
    assert_eq!(server.hook("counter").call("peek_turn", turn)["stored"], true);
    let peek = json!({"endpoint": "counter"});
    assert_eq!(column(&lead.call("peek", peek.clone())["turns"], "/text"), ["one, two"]);
    assert_eq!(other.refusal("peek", peek), "not_found");
    assert_eq!(column(&worker.call("peek_who", json!({}))["peeked_by"], "/by"), ["me/lead"]);
}

#[test]
fn two_endpoints_that_answer_each_other_for_ever_are_stopped() {
    let (_fixture, alice, server) = alone();
    let mut pair = [server.claim("ping"), server.claim("pong")];
    pair[0].send("pong", "0");
    let refusal = (1..100).find_map(|hop| {
        let client = &mut pair[hop % 2];
        let got = client.receive();
        let reply =
            json!({"to": got["from"]["address"], "reply_to": got["id"], "body": hop.to_string()});
        client.try_call("send", reply).err()
    });
    assert_eq!(refusal.unwrap(), "loop_guard");
    let status = alice.json(&["status"]).to_string();
    assert!(status.contains("Loop protection stopped the messages of pong"), "{status}");
    let why = json!({"from": "pong", "to": "ping"});
    assert_eq!(pair[1].call("why", why.clone())["allowed"], false);

    alice.ok(&["send", "me/pong", "Go on."]);
    assert_eq!(pair[1].receive()["body"]["text"], "Go on.");
    assert_eq!(pair[1].call("why", why)["allowed"], true);
}

#[test]
fn a_hundred_kills_of_the_server_or_the_daemon_lose_no_message_and_reuse_no_seq() {
    let (_fixture, mut alice, mut server) = alone();
    let mut rng = SeededRandom::new(31);
    let mut api = server.claim("api");
    let hellos = [json!({"human": true}), json!({"resume": api.hello["token"]})];
    let connect = |server: &ScpTestServer, who: usize| {
        wait("a hello", || server.try_hello(hellos[who].clone()).ok())
    };
    let mut person = connect(&server, 0);
    let mut seen = BTreeMap::new();
    let mut last = json!([]);

    for round in 0..100 {
        let send = json!({"to": "api", "body": round.to_string(), "client_id": round.to_string()});
        let mut native = alice.ipc();
        api.request("ack", json!({"seqs": last}));
        person.request("send", send.clone());
        // Each call takes a few microseconds, which varies how far the message gets before the
        // kill.
        for _ in 0..below(&mut rng, 12) {
            native.call("daemon.health", &json!({})).unwrap().unwrap();
        }

        if below(&mut rng, 2) == 0 {
            server.kill_and_start();
        } else {
            alice.kill();
            alice.start();
        }

        let first = person.result();
        person = connect(&server, 0);
        api = connect(&server, 1);
        let sent = wait("the repeat", || person.try_call("send", send.clone()).ok());
        if let Ok(first) = first {
            assert_eq!(first["deliveries"][0]["seq"], sent["deliveries"][0]["seq"]);
        }

        let unread = wait("the inbox", || api.try_call("inbox", json!({})).ok())["messages"].take();
        for message in unread.as_array().unwrap() {
            let text = &message["body"]["text"];
            assert_eq!(seen.entry(message["seq"].as_u64()).or_insert(text.clone()), text);
        }
        last = unread.as_array().unwrap().iter().map(|message| message["seq"].clone()).collect();
    }

    let all: Vec<Value> = (0..100).map(|round| json!(round.to_string())).collect();
    assert_eq!(seen.into_values().collect::<Vec<_>>(), all);
}
