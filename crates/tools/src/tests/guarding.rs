//! Guarded peer turns.
//! Spec: §11 "Peer turns"

use super::*;
use messaging_core::ids::PersonId;

/// Sets an item's id and owner from `n`. Even numbers belong to Bob and odd numbers to Carol.
/// Numbers below 1,000 are received mail, those from 1,000 are tasks, and those from 2,000 are sent
/// mail.
fn owned(mut value: Value, member: &str, n: usize) -> Value {
    value["id"] = json!(ulid(n));
    if member == "peer" {
        value["requestId"] = json!(ulid(n % 2));
    }
    if n % 2 == 1 {
        value[member]["person"] = json!("carol");
        value[member]["address"] = json!("carol/api@desk");
    }
    value
}

pub(super) fn shared() -> ToolsUnderTest {
    tools(|method, params| {
        let number = |id: &Value| id.as_str().map(|id| id[16..].parse::<usize>().unwrap());
        let mail = |n| owned(item(&ulid(n), "hi"), "from", n);
        let id = number(&params["id"]).or(number(&params["taskId"]));
        let one = |n| owned(task("executor", "TASK_STATE_WORKING"), "peer", n);
        Ok(match (method, id) {
            ("inbox.list", _) => {
                let start = number(&params["before"]["id"]).map_or(0, |n| n + 1);
                let end = (start + 200).min(450);
                page((start..end).map(mail).collect(), 450, end < 450)
            }
            ("inbox.get", Some(n @ ..1_000)) => json!({"item": mail(n), "message": {"parts": []}}),
            ("item.read", Some(n @ ..1_000)) => {
                json!({"kind": "received", "item": mail(n), "message": {"parts": []}})
            }
            ("item.read", Some(n @ 2_000..)) => json!({
                "kind": "sent", "envelopeId": ulid(n), "to": mail(n)["from"]["address"], "stage": "read", "history": []
            }),
            ("task.get" | "task.update", Some(n @ 1_000..2_000)) => json!({"task": one(n)}),
            ("task.cancel", Some(n)) => json!({"task": one(n), "sent": true}),
            ("task.list", _) => {
                let start = params["cursor"].as_str().map_or(1_000, |at| at.parse().unwrap());
                let tasks: Vec<Value> =
                    (start..start + 4).map(|n| owned(listed("requester"), "peer", n)).collect();
                let mut page = json!({"tasks": tasks, "total": 8});
                if start == 1_000 {
                    page["nextCursor"] = json!("1004");
                }
                page
            }
            ("contacts.list", _) => json!({
                "entries": [lists::entry("bob", "api", "codex"), lists::entry("carol", "api", "codex")],
                "conversations": [
                    {"conversation": "channel:ops", "kind": "channel", "readUpTo": 0, "unread": 3},
                    {"conversation": "dm:carol", "kind": "dm", "readUpTo": 0, "unread": 0}
                ],
                "reach": []
            }),
            ("daemon.status", _) => lists::status(),
            ("inbox.ack", _) => json!({"acked": []}),
            ("msg.send", _) => json!({"results": [{
                "to": "bob/api@desk", "envelopeId": ulid(2_000), "messageId": "m", "contextId": "c", "stage": "delivered"
            }]}),
            _ => return Err(Code::NotFound),
        })
    })
}

fn guarded(tools: &ToolsUnderTest, tool: &str, arguments: Value) -> Result<Value, Code> {
    let bob = PersonId::parse("bob").unwrap();
    let tool = format!("messaging_{tool}");
    let answer = wait(tools.call_guarded(&bob, &tool, arguments, &json!(1))).unwrap();
    assert_eq!(answer.news, None);
    results::assert_fits_schema(&tool, &answer);
    answer.result.map_err(|error| error.code)
}

#[test]
fn guarded_turn_can_use_the_peers_items_but_not_another_persons() {
    let calls = |n: usize, agent: &str| {
        [
            ("read", json!({"id": ulid(n)})),
            ("read", json!({"id": ulid(1_000 + n)})),
            ("read", json!({"id": ulid(2_000 + n)})),
            ("send", json!({"to": agent, "text": "x"})),
            ("send", json!({"to": "bob/api", "text": "x", "replyTo": ulid(n)})),
            ("send", json!({"to": "bob/api", "text": "x", "replyTo": ulid(1_000 + n)})),
            ("task_update", json!({"taskId": ulid(1_000 + n), "state": "working"})),
            ("task_cancel", json!({"taskId": ulid(1_000 + n)})),
        ]
    };

    let tools = shared();
    let never = [
        ("read", json!({"with": "carol/api"})),
        ("read", json!({"with": "#ops"})),
        ("search", json!({"query": "x"})),
        ("send", json!({"to": "#ops", "text": "x"})),
        ("send", json!({"to": "me/api", "text": "x"})),
        ("send", json!({"to": "bob/api", "text": "x", "ask": true})),
        ("send", json!({"to": "bob/api", "text": "x", "ask": true, "onBehalfOf": ulid(1_000)})),
        ("send", json!({"to": "bob/api", "text": "x", "files": [{"path": "a"}]})),
        ("send", json!({"to": "bob/api", "text": "x", "files": [{"name": "a", "content": "b"}]})),
        (
            "task_update",
            json!({"taskId": ulid(1_000), "artifact": {"files": [{"name": "a", "content": "b"}]}}),
        ),
        ("task_update", json!({"taskId": ulid(1_000), "artifact": {"files": [{"path": "a"}]}})),
    ];

    for (tool, arguments) in calls(1, "carol/api").into_iter().chain(never) {
        assert_eq!(guarded(&tools, tool, arguments.clone()), Err(Code::GuardedTurn), "{arguments}");
    }
    for method in ["msg.send", "task.update", "task.cancel", "inbox.ack", "conv.read", "search"] {
        assert_eq!(tools.calls(method), [] as [Value; 0], "{method}");
    }
    assert!(tools.calls("item.read").iter().all(|read| read["id"] != ulid(1)));

    let tools = shared();
    for (tool, arguments) in calls(0, "bob/api") {
        assert_eq!(guarded(&tools, tool, arguments.clone()).err(), None, "{arguments}");
    }
}

#[test]
fn lists_hold_and_count_only_the_peers_items_on_every_page() {
    let tools = shared();
    for (tool, list, count, total, limit) in
        [("inbox", "items", "unread", 225, 50), ("tasks", "tasks", "total", 4, 3)]
    {
        let mut seen = 0;
        let mut asked = json!({"limit": limit});
        loop {
            let page = guarded(&tools, tool, asked.clone()).unwrap();
            assert!(!page.to_string().contains("carol"));
            assert_eq!(page[count], total);
            seen += page[list].as_array().unwrap().len();
            let Some(cursor) = page.get("cursor") else { break };
            asked["cursor"] = cursor.clone();
        }
        assert_eq!(seen, total, "{tool}");
    }
    let contacts = guarded(&tools, "contacts", json!({})).unwrap().to_string();
    assert!(
        contacts.contains("bob/api") && !contacts.contains("carol") && !contacts.contains("#ops")
    );
    assert!(tools.run("tasks", json!({})).news.is_some(), "the session still gets its news");
}
