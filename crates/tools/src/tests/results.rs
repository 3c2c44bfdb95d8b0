//! The results against their schemas, and results with several notes.
//! Spec: §11

use super::guarding::shared;
use super::*;
use crate::notes;
use crate::schema::{TOOLS, WORKER_TOOLS};

/// Asserts that a result or an error fits its tool's output schema.
pub(super) fn assert_fits_schema(tool: &str, answer: &ToolCallResult) {
    let definition = TOOLS.iter().chain(&WORKER_TOOLS).find(|known| known.name == tool).unwrap();
    let value = answer.result.clone().unwrap_or_else(|error| error.to_value());
    assert!(fits(&definition.output_schema(), &value), "{tool}: {value}");
}

/// Validates a value. It panics at a keyword that it does not know, so that none goes unchecked.
fn fits(schema: &Value, value: &Value) -> bool {
    schema.as_object().unwrap().iter().all(|(keyword, rule)| match (keyword.as_str(), rule) {
        ("type", _) if rule == "object" => value.is_object(),
        ("type", _) if rule == "array" => value.is_array(),
        ("type", _) if rule == "string" => value.is_string(),
        ("type", _) if rule == "integer" => value.is_i64(),
        ("type", _) if rule == "boolean" => value.is_boolean(),
        ("required", Value::Array(names)) => {
            names.iter().all(|name| value.get(name.as_str().unwrap()).is_some())
        }
        ("properties", Value::Object(properties)) => properties
            .iter()
            .all(|(name, schema)| value.get(name).is_none_or(|field| fits(schema, field))),
        ("items", _) => value.as_array().into_iter().flatten().all(|item| fits(rule, item)),
        ("anyOf", Value::Array(schemas)) => schemas.iter().any(|schema| fits(schema, value)),
        _ => panic!("unknown keyword {keyword}: {rule}"),
    })
}

pub(super) fn ended_worker() -> Value {
    json!({
        "name": "fix", "parent": "mcp", "depth": 1, "task": ID, "scope": "tree", "title": ATTACK,
        "steerKey": "k", "state": "ended", "startedAt": 1, "cwd": "/repo",
        "result": {
            "reason": "exited", "exit": 0, "output": ATTACK.repeat(400), "stderr": "",
            "cut": false, "unread": [], "endedAt": 2, "branch": "fix",
        },
    })
}

#[test]
fn every_tool_has_a_result_that_fits_its_schema() {
    let mail_script = shared().link.script;
    let tools = tools(move |method, params| match method {
        "search" => Ok(json!({"hits": [], "more": false})),
        "group.resolve" => Ok(json!({"members": ["bob/api@desk", "bob/gone@desk"]})),
        "msg.send" if params["to"] == "bob/gone@desk" => Err(Code::UnknownSession),
        "worker.list" => Ok(json!({"workers": [ended_worker()]})),
        "session.note" => Ok(json!({"state": "done"})),
        "agents.peek" => Ok(json!({
            "agent": "fix", "status": {"note": ATTACK}, "peek": true,
            "turns": [{"role": "user", "at": 1, "text": ATTACK}],
        })),
        _ => mail_script(method, params),
    });
    let calls = [
        ("contacts", json!({})),
        ("send", json!({"to": "bob/api", "text": "x"})),
        ("send", json!({"to": "group:all", "text": "x"})),
        ("inbox", json!({})),
        ("read", json!({"id": ulid(0)})),
        ("read", json!({"id": ulid(1_000)})),
        ("read", json!({"id": ulid(2_000)})),
        ("search", json!({"query": "x"})),
        ("tasks", json!({})),
        ("task_update", json!({"taskId": ulid(1_000), "state": "working"})),
        ("task_cancel", json!({"taskId": ulid(1_000)})),
        ("spawn", json!({"prompt": "x"})),
        ("workers", json!({"action": "list"})),
        ("workers", json!({"action": "peek", "names": ["fix"]})),
        ("note", json!({"state": "done"})),
    ];

    for tool in TOOLS.iter().chain(&WORKER_TOOLS) {
        assert!(calls.iter().any(|(name, _)| tool.name.ends_with(name)), "{}", tool.name);
    }
    for (tool, arguments) in calls {
        // `ok` checks the schema, here as in every other test.
        harmless(&tools.ok(tool, arguments));
    }
}

#[test]
fn a_missing_or_mistyped_field_does_not_fit_the_schema() {
    let schema = TOOLS.iter().find(|tool| tool.name == "messaging_tasks").unwrap().output_schema();

    assert!(fits(&schema, &json!({"tasks": [], "total": 0})));
    assert!(!fits(&schema, &json!({"tasks": []})));
    assert!(!fits(&schema, &json!({"tasks": [{}], "total": 1})));
    assert!(!fits(&schema, &json!({"tasks": [], "total": 0, "cursor": null})));
}

#[test]
fn a_late_result_does_not_hide_unread_follow_ups() {
    let mut record = task("requester", "TASK_STATE_CANCELED");
    record["late"] = json!({"state": "TASK_STATE_COMPLETED"});
    record["followUps"] =
        json!([{"envelopeId": ID, "messageId": "m", "at": 1, "stage": "delivered", "stageAt": 1}]);
    let tools = tools(move |method, _| match method {
        "task.get" => Ok(json!({"task": record})),
        _ => Err(Code::NotFound),
    });

    let expected = [notes::unread_follow_ups(1), notes::late_result("completed")];
    assert_eq!(tools.ok("read", json!({"id": ID}))["note"], expected.join(" "));
}
