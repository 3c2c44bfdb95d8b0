//! Tests that an agent's limits follow its process, whichever name or program it uses next.

use std::fs::{self, File};
use std::path::Path;

use serde_json::{Value, json};

use super::alone;
use super::client::{ScpTestServer, column};
use super::lineage::{outcomes, prober};
use super::policy::write_policy;
use crate::agents::TestMcpAgent;
use crate::harness::{E2eFixture, wait};
use crate::shells::MockHarness;

/// Has a harness run a command that starts an MCP server.
fn start_server(fixture: &E2eFixture, harness: &mut MockHarness, command: &str) -> TestMcpAgent {
    let folder = tempfile::tempdir_in(fixture.path()).unwrap().keep();
    let path = folder.display();
    harness.shell(&format!("mkfifo {path}/to {path}/from"));
    harness.order(&format!("{command} < {path}/to > {path}/from &"));

    let to = File::options().write(true).open(folder.join("to")).unwrap();
    TestMcpAgent::greeted(None, to, File::open(folder.join("from")).unwrap())
}

fn refusal(agent: &mut TestMcpAgent, to: &str) -> Option<String> {
    agent.refusal("send", json!({"to": to, "text": "x"}))
}

/// Writes a script that claims an endpoint for its own shell, and then starts an MCP server.
fn write_claiming_script(server: &ScpTestServer, path: &Path, mut claim: Value) {
    claim["process"] = json!("pid:SHELL:start");
    let probe = prober(server, &[json!({"transient": true, "claim": claim})]);
    fs::write(path, format!("({probe}) > /dev/null; messaging-mcp --name second; true")).unwrap();
}

#[test]
fn limited_endpoint_gains_nothing_by_a_second_name() {
    let rules = [
        json!({"match": "boxed", "send_to": []}),
        json!({"match": "boxed", "accept_from": []}),
        json!({"match": "boxed", "scope": "none"}),
    ];
    let keys = [Some("pid:OWN:start"), None];
    for (rule, process) in rules.iter().flat_map(|rule| keys.map(|key| (rule, key))) {
        let (_fixture, alice, server) = alone();
        let _web = server.claim("web");
        write_policy(&alice, json!({"rules": [rule]}));

        let first = json!({"claim": {"handle": "boxed", "process": process}});
        let script = prober(&server, &[first, json!({"claim": {"handle": "second"}})]);
        std::process::Command::new("sh").args(["-c", &script]).output().unwrap();

        let mut person = server.hello(json!({"human": true}));
        let pair =
            if rule["accept_from"].is_null() { ["second", "web"] } else { ["web", "second"] };
        assert_eq!(
            person.call("why", json!({"from": pair[0], "to": pair[1]}))["allowed"],
            false,
            "{rule} {process:?}"
        );
    }
}

#[test]
fn limited_endpoint_gains_nothing_by_starting_an_mcp_server() {
    let (fixture, alice, server) = alone();
    let mut web = alice.agent("web");
    let (mut harness, _agent) = MockHarness::start(&fixture, &alice, "outer");
    write_policy(&alice, json!({"rules": [{"match": "ruled", "send_to": []}]}));

    for (claim, expected) in [
        (json!({"handle": "scoped", "scope": "none"}), Some("forbidden")),
        (json!({"handle": "listed", "in": ["*"], "out": []}), Some("forbidden")),
        (json!({"handle": "ruled"}), Some("forbidden")),
        (json!({"handle": "free"}), None),
    ] {
        let script = fixture.path().join(claim["handle"].as_str().unwrap());
        write_claiming_script(&server, &script, claim.clone());
        let mut second =
            start_server(&fixture, &mut harness, &format!("./claude {}", script.display()));
        assert_eq!(refusal(&mut second, "alice/web").as_deref(), expected, "{claim}");
    }
    assert_eq!(web.texts(), ["x"]);
}

#[test]
fn later_limit_reaches_a_server_that_the_endpoint_has_started() {
    let (fixture, alice, server) = alone();
    let _web = alice.agent("web");
    let mut person = server.hello(json!({"human": true, "tty": true}));
    let (mut harness, mut outer) = MockHarness::start(&fixture, &alice, "outer");

    for rules in [json!({"endpoint": "a", "scope": "none"}), json!({"endpoint": "b", "out": []})] {
        let script = fixture.path().join(rules["endpoint"].as_str().unwrap());
        write_claiming_script(&server, &script, json!({"handle": rules["endpoint"]}));
        let mut second =
            start_server(&fixture, &mut harness, &format!("./claude {}", script.display()));
        assert_eq!(refusal(&mut second, "alice/web"), None);

        person.call("rules_set", rules.clone());
        assert_eq!(refusal(&mut second, "alice/web").as_deref(), Some("forbidden"), "{rules}");
    }
    assert_eq!(refusal(&mut outer, "alice/web"), None);
}

#[test]
fn list_admits_no_name_that_an_unlisted_agent_chose() {
    let (fixture, mut alice, bob) = E2eFixture::alice_and_bob();
    let _api = bob.agent_known_to(&alice, "bob/api@desk");
    let (mut harness, mut docs) = MockHarness::start(&fixture, &alice, "docs");
    docs.call("contacts", json!({}));
    alice.ok(&["grant", "set", "bob", "--agents", "a,b,c,d,window", "--yes"]);

    let commands = [
        "sh -c 'cd ..; messaging-mcp --name a; true'",
        "./claude -c 'cd ..; messaging-mcp --name b; true'",
        "sh -c 'exec messaging-mcp --name c'",
        "setsid sh -c 'cd /; exec messaging-mcp --name d'",
    ];
    let mut chosen = commands.map(|command| start_server(&fixture, &mut harness, command));
    for agent in &mut chosen {
        assert_eq!(refusal(agent, "bob/api").as_deref(), Some("forbidden"));
    }
    assert_ne!(harness.shell("messaging send --as window bob/api x").status, 0);

    // An editor starts the server of a second window itself.
    let mut window =
        start_server(&fixture, &mut harness, "(cd ..; exec messaging-mcp --name window)");
    assert_eq!(refusal(&mut window, "bob/api"), None);

    drop((docs, harness));
    alice.stop();
    alice.start_connected();
    alice.knows("bob/api@desk");
    for (names, expected) in [("a,b,c", Some("forbidden")), ("a,b,c,docs", None)] {
        alice.ok(&["grant", "set", "bob", "--agents", names, "--yes"]);
        let nested = &mut chosen[1];
        wait("its return", || nested.refusal("contacts", json!({})).is_none().then_some(()));
        assert_eq!(refusal(nested, "bob/api").as_deref(), expected, "{names}");
    }
}

#[test]
fn unlisted_agent_takes_over_no_listed_window_or_endpoint() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let mut api = bob.agent_known_to(&alice, "bob/api@desk");
    let server = ScpTestServer::start(&alice, "kyora-relay/1");
    let mut person = server.hello(json!({"human": true}));
    let (mut harness, mut docs) = MockHarness::start(&fixture, &alice, "docs");
    docs.call("contacts", json!({}));
    alice.ok(&["grant", "set", "bob", "--agents", "shop,till,free", "--yes"]);

    let claim = |handle| json!({"claim": {"handle": handle}});
    let (mut window, mut shop) = MockHarness::start(&fixture, &alice, "shop");
    shop.call("contacts", json!({}));
    drop((shop, server.hello(claim("till"))));
    wait("their leaving", || {
        let offline = person.call("list", json!({"presence": "offline"}));
        let addresses = column(&offline["endpoints"], "/address");
        (addresses.contains(&"me/shop") && addresses.contains(&"me/till")).then_some(())
    });
    alice.agent("web").send("alice/shop", "marzipan");

    let command = "sh -c 'cd ../harness-shop; messaging-mcp --name shop; true'";
    let mut second = start_server(&fixture, &mut harness, command);
    assert!(!second.call("inbox", json!({})).to_string().contains("marzipan"));
    let mut reopened = start_server(&fixture, &mut window, "messaging-mcp --name shop");
    assert!(reopened.call("inbox", json!({})).to_string().contains("marzipan"));
    assert_eq!(refusal(&mut reopened, "bob/api"), None);

    let printed = harness.shell(&prober(&server, &[claim("till"), claim("free")])).stdout;
    assert_eq!(outcomes(&printed), "me/till-2:open\nme/free:open\n");
    api.send_until("alice/free@laptop", "x", "rejected");
}

#[test]
fn hook_counts_as_a_window_only_under_the_name_of_a_server() {
    let (fixture, alice, bob) = E2eFixture::alice_and_bob();
    let _api = bob.agent_known_to(&alice, "bob/api@desk");
    let server = ScpTestServer::start(&alice, "kyora-relay/1");
    let (mut harness, mut docs) = MockHarness::start(&fixture, &alice, "docs");
    docs.call("contacts", json!({}));
    alice.ok(&["grant", "set", "bob", "--agents", "shop,docs-2", "--yes"]);

    for (name, expected) in [("shop", "forbidden"), ("shop", "forbidden"), ("docs", "envelopeId")] {
        let key = name.repeat(8);
        let register = json!({"key": key, "agent": "codex", "name": name, "hooks": true});
        let send = json!({"key": key, "to": "bob/api", "parts": [{"text": "x"}]});
        let calls = [("session.register", register), ("msg.send", send)].map(|(method, params)| {
            json!({"jsonrpc": "2.0", "id": method, "method": method, "params": params})
        });

        let script = server.probe_at(&alice.home().join("run/agent.sock"), &json!([calls]));
        let printed = harness.shell(&script).stdout;
        assert!(printed.contains(expected), "{name}: {printed}");
    }
}
