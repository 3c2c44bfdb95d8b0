//! The descriptions and schemas of the tools for workers.
//! Spec: §11 "Workers"

use serde_json::{Value, json};

use super::{ToolDefinition, hint, number, object, text};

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
        output: || (json!(["worker"]), json!({ "worker": { "type": "object" } })),
    },
    ToolDefinition {
        name: "messaging_workers",
        title: "Workers",
        what: "Lists, waits for, stops or peeks at your workers. Without names, list and wait cover all running ones.",
        read_only: false,
        destructive: true,
        idempotent: true,
        input: workers_in,
        output: || {
            (json!([]), json!({ "workers": { "type": "array" }, "agent": { "type": "string" } }))
        },
    },
    ToolDefinition {
        name: "messaging_note",
        title: "Set your status",
        what: "Sets the title and status that your person and your parent agent see.",
        read_only: false,
        destructive: false,
        idempotent: true,
        input: note_in,
        output: || (json!(["title", "state", "now"]), json!({})),
    },
];

fn choice(words: &[&str]) -> Value {
    json!({ "type": "string", "enum": words })
}

fn name() -> Value {
    text(1, 64, "a name of a-z, 0-9, '.', '_' and '-'")
}

fn spawn_in() -> Value {
    let properties = json!({
        // The server adds the names, from the table of harnesses.
        "harness": {"type": "string", "description": "the agent program"},
        "prompt": text(1, 100_000, "the task"),
        "resume": hint(name(), "instead of harness: continue this ended worker of yours"),
        "name": name(),
        "title": text(1, 64, "one line"),
        "scope": hint(choice(&["none", "parent", "tree", "own", "team"]), "whom it may message; default tree"),
        "cwd": hint(text(1, 4_096, "a folder"), "at or below your folder"),
        "key": text(1, 128, "makes a repeated call start one worker"),
    });
    object(properties, &["prompt"])
}

fn workers_in() -> Value {
    let properties = json!({
        "action": hint(choice(&["list", "wait", "stop", "peek"]), "what to do"),
        "names": { "type": "array", "maxItems": 200, "items": name(), "description": "which workers" },
        "wait": hint(number(0, 50, 50), "seconds, at most 50"),
    });
    object(properties, &["action"])
}

fn note_in() -> Value {
    let properties = json!({
        "title": text(0, 64, "one line"),
        "state": hint(choice(&["working", "waiting", "blocked", "done"]), "blocked if you need your person"),
        "now": hint(text(0, 280, "one line"), "what you are doing"),
    });
    object(properties, &[])
}
