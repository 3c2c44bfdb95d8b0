//! Tests the MCP tools for workers and groups. A script stands in for the harness here. The lab
//! tests run real harnesses.
//! Spec: §11 "Workers"

use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use serde_json::json;

use crate::agents::{TestMcpAgent, program};
use crate::harness::{E2eDevice, E2eFixture, wait};

/// Starts an MCP server with `--workers` and a mock `codex`, which prints its prompt, or waits if
/// the prompt says so.
fn lead(fixture: &E2eFixture, machine: &E2eDevice) -> TestMcpAgent {
    let folder = fixture.path().join("project");
    std::fs::create_dir(&folder).unwrap();
    let script = "#!/bin/sh\nread -r _heading\nread -r prompt\necho \"<system>$1 $prompt\"\ncase $prompt in wait*) exec tail -f /dev/null;; big*) seq 9999;; esac\n";
    std::fs::write(folder.join("codex"), script).unwrap();
    std::fs::set_permissions(folder.join("codex"), std::fs::Permissions::from_mode(0o755)).unwrap();
    std::os::unix::fs::symlink("..", folder.join("up")).unwrap();
    let mut command = Command::new(program(fixture.path(), "messaging-mcp"));
    command
        .args(["--name", "lead", "--workers", "--home"])
        .arg(machine.home())
        .current_dir(&folder);
    command.env("PATH", format!("{}:/usr/bin:/bin", folder.display()));
    TestMcpAgent::run(command)
}

#[test]
fn an_agent_starts_broadcasts_to_peeks_at_and_stops_its_workers() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let mut lead = lead(&fixture, &alice);

    for cwd in ["..", "/", "up"] {
        let outside = json!({"harness": "codex", "prompt": "x", "cwd": cwd});
        assert_eq!(lead.refusal("spawn", outside).unwrap(), "forbidden");
    }
    assert_eq!(
        lead.refusal("send", json!({"to": "tree:children", "text": "x"})).unwrap(),
        "no_recipients"
    );

    for name in ["a", "b"] {
        let worker =
            lead.call("spawn", json!({"harness": "codex", "prompt": "wait", "name": name}));
        assert_eq!(
            (&worker["worker"]["parent"], &worker["worker"]["state"]),
            (&json!("lead"), &json!("running"))
        );
    }

    let mail = json!({"to": "tree:children", "text": "Status?", "requireReply": true, "key": "k"});
    let sent = lead.call("send", mail.clone())["results"].clone();
    assert_eq!(
        (&sent[1]["stage"], &sent[1]["contextId"]),
        (&json!("delivered"), &sent[0]["contextId"])
    );
    assert_eq!(lead.call("send", mail)["results"][1]["id"], sent[1]["id"]);

    let output = wait("the output so far", || {
        let peeked = lead.call("workers", json!({"action": "peek", "names": ["a"]}));
        peeked["output"].as_str().filter(|text| text.contains("exec wait")).map(ToOwned::to_owned)
    });
    assert!(output.starts_with("<messaging-peer-") && !output.contains("<system>"), "{output}");

    let waited = lead.call("workers", json!({"action": "wait", "wait": 0}));
    assert_eq!(waited["workers"][1]["state"], "running");

    let stopped = lead.call("workers", json!({"action": "stop", "names": ["a", "b"]}));
    let result = &stopped["workers"][0]["result"];
    assert_eq!(
        (&result["reason"], &result["unread"]),
        (&json!("stopped"), &json!([sent[0]["id"]]))
    );
    assert_eq!(lead.call("note", json!({"state": "done"}))["state"], "done");
}

#[test]
fn several_long_results_fit_one_answer_and_the_tools_need_their_flag() {
    let (fixture, alice) = E2eFixture::alice_alone();
    let mut lead = lead(&fixture, &alice);
    let names = ["a", "b", "c"];
    for name in names {
        lead.call("spawn", json!({"harness": "codex", "prompt": "big", "name": name}));
    }
    let waited = lead.call("workers", json!({"action": "wait", "names": names}));
    assert!(waited.to_string().len() <= 24 * 1_024);
    for at in 0..3 {
        assert!(waited["workers"][at]["result"]["output"].as_str().unwrap().contains("\n9999\n"));
    }
    let mut plain = TestMcpAgent::start(&fixture, &alice, "plain");
    assert_eq!(plain.ask("tools/list", json!({}))["result"]["tools"].as_array().unwrap().len(), 8);
    assert_eq!(lead.ask("tools/list", json!({}))["result"]["tools"].as_array().unwrap().len(), 11);
    let call = json!({"name": "messaging_spawn", "arguments": {"harness": "codex", "prompt": "x"}});
    assert_eq!(plain.ask("tools/call", call)["error"]["message"], "unknown tool");
}
