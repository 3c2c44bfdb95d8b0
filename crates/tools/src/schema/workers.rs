//! The descriptions and schemas of the tools for workers.
//! Spec: §11 "Workers"

use serde_json::{Value, json};

use super::{
    ResultSchema, ToolDefinition, integer_schema, object_schema, string_schema, with_hint,
};

/// The tools that a client lists only if its person has turned workers on.
pub const WORKER_TOOLS: [ToolDefinition; 3] = [
    ToolDefinition {
        name: "messaging_spawn",
        title: "Start a worker",
        what: "Starts another coding agent on a prompt, in the background. Steer it with messaging_send to me/NAME. \
               Its last output comes back once, as a task's result.",
        read_only: false,
        destructive: true,
        idempotent: false,
        input: spawn_in,
        output: || ResultSchema {
            required: &["worker"],
            properties: json!({ "worker": { "type": "object" } }),
        },
    },
    ToolDefinition {
        name: "messaging_workers",
        title: "Workers",
        what: "Lists, waits for, stops or peeks at your workers. Without names, list and wait cover all running ones.",
        read_only: false,
        destructive: true,
        idempotent: true,
        input: workers_in,
        output: || ResultSchema {
            required: &[],
            properties: json!({ "workers": { "type": "array" }, "agent": { "type": "string" } }),
        },
    },
    ToolDefinition {
        name: "messaging_note",
        title: "Set your status",
        what: "Sets the title and status that your person and your parent agent see. Use blocked if you need your person.",
        read_only: false,
        destructive: false,
        idempotent: true,
        input: note_in,
        output: || ResultSchema { required: &["title", "state", "now"], properties: json!({}) },
    },
];

fn enum_schema(words: &[&str]) -> Value {
    json!({ "type": "string", "enum": words })
}

fn name() -> Value {
    string_schema(1, 64, "a name of a-z, 0-9, '.', '_' and '-'")
}

fn spawn_in() -> Value {
    let properties = json!({
        // The server adds the names, from the table of harnesses.
        "harness": {"type": "string", "description": "the agent program"},
        "prompt": string_schema(1, 100_000, "the task"),
        "resume": with_hint(name(), "instead of harness: continue this ended worker of yours"),
        "name": name(),
        "title": string_schema(1, 64, "one line"),
        "scope": with_hint(enum_schema(&["none", "parent", "tree", "own", "team"]), "whom it may message; default tree"),
        "cwd": with_hint(string_schema(1, 4_096, "a folder"), "at or below your folder"),
        "key": string_schema(1, 128, "makes a repeated call start one worker"),
    });
    object_schema(properties, &["prompt"])
}

fn workers_in() -> Value {
    let properties = json!({
        "action": with_hint(enum_schema(&["list", "wait", "stop", "peek"]), "what to do"),
        "names": { "type": "array", "maxItems": 200, "items": name(), "description": "which workers" },
        "wait": with_hint(integer_schema(0, 50, 50), "seconds, at most 50"),
    });
    object_schema(properties, &["action"])
}

fn note_in() -> Value {
    let properties = json!({
        "title": string_schema(0, 64, "one line"),
        "state": enum_schema(&["working", "waiting", "blocked", "done"]),
        "now": with_hint(string_schema(0, 280, "one line"), "what you are doing"),
    });
    object_schema(properties, &[])
}
