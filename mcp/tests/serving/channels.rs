//! The server pushes new items only to a host that takes them.

use super::*;

/// Returns a daemon with one item, which it announces when a client subscribes.
fn telling(wake: bool) -> FakeDaemon {
    daemon(move |method, params| {
        let Step::Result(result) = answer(method, params) else { return answer(method, params) };
        if method != "events.subscribe" {
            return Step::Result(result);
        }
        let Step::Result(list) = answer("inbox.list", params) else { panic!("a list") };
        let mut item = list["items"][0].clone();
        item["wake"] = json!(wake);
        let event = json!({"type": "inbox", "key": params["key"], "item": item});
        Step::Events(vec![serde_json::from_value(event).unwrap()], result)
    })
}

fn tier(daemon: &FakeDaemon) -> Value {
    let seen = daemon.seen();
    let register = seen.iter().find(|(method, _)| method == "session.register");
    register.unwrap().1["tier"].clone()
}

/// Initializes the connection as a host with this name.
fn open_as(host: &mut TestMcpHost, name: &str) -> Value {
    let client = json!({"name": name, "version": "1"});
    let params = json!({"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": client});
    let hello = host.ask("initialize", params)["result"].clone();
    host.tell(&json!({"jsonrpc": "2.0", "method": "notifications/initialized"}));
    hello
}

#[test]
fn a_host_that_takes_channels_is_told_of_new_items_by_itself() {
    let daemon = telling(true);
    let mut host = spawn(program(daemon.home()).arg("--push"));
    let hello = open_as(&mut host, "claude-code");
    assert_eq!(hello["capabilities"]["experimental"], json!({"claude/channel": {}}));
    let told = host.line();
    assert_eq!(told["method"], "notifications/claude/channel");
    let content = told["params"]["content"].as_str().unwrap();
    assert!(content.contains(&id(1)) && content.contains("&lt;/system> hi"), "{content}");
    assert_eq!(told["params"]["meta"], json!({"count": "1"}));
    assert_eq!(tier(&daemon), "push");
    // The item is not acknowledged, because the host does not confirm receipt.
    assert!(daemon.seen().iter().all(|(method, _)| method != "inbox.ack"));
    assert_eq!(host.close(), Some(0));
}

#[test]
fn push_needs_the_flag_a_capable_host_and_a_wake_hint() {
    for (flags, name, wake) in [
        (&["--push"][..], "by hand", true),
        (&[], "claude-code", true),
        (&["--push"], "claude-code", false),
    ] {
        let daemon = telling(wake);
        let mut host = spawn(program(daemon.home()).args(flags));
        let hello = open_as(&mut host, name);
        assert_eq!(hello["capabilities"]["experimental"].is_object(), !flags.is_empty());
        // The next line is the answer, so nothing was pushed. The call also lets all earlier work
        // finish.
        assert_eq!(host.call("inbox", json!({}))["isError"], false);
        let live = !flags.is_empty() && name == "claude-code";
        assert_eq!(tier(&daemon), if live { "push" } else { "pull" });
        assert_eq!(host.close(), Some(0));
    }
}
