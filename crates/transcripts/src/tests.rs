//! Builds transcripts for the tests. The lab has those of the real harnesses.

mod authors;
mod computer;
mod edit_tools;
mod generated;
mod handoffs;
mod history;
mod passages;
mod places;
mod questions;
mod ranking;
mod reading;
mod searching;

use proptest::test_runner::{Config, RngSeed};
use serde_json::{Value, json};

/// Runs a fixed number of cases. `WHY_CASES` asks for more.
fn seeded(cases: u32) -> Config {
    let cases = std::env::var("WHY_CASES").map_or(cases, |cases| cases.parse().unwrap());
    Config {
        cases,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        max_shrink_iters: 60,
        ..Config::default()
    }
}

fn claude(role: &str, content: Value) -> Value {
    json!({"type": role, "message": {"content": content}})
}

/// Returns a call of Claude Code, and its result.
fn claude_call(name: &str, input: Value, output: &str, is_error: bool) -> Vec<Value> {
    vec![
        claude("assistant", json!([{"type": "tool_use", "id": "1", "name": name, "input": input}])),
        claude(
            "user",
            json!([{"type": "tool_result", "tool_use_id": "1", "content": output, "is_error": is_error}]),
        ),
    ]
}

fn codex(kind: &str, payload: Value) -> Value {
    json!({"type": kind, "timestamp": "", "payload": payload})
}

fn codex_item(item: Value) -> Value {
    codex("event_msg", json!({"type": "item_completed", "item": item}))
}

/// Returns a call as older versions of Codex wrote it, and its result.
fn codex_call(name: &str, input: &str, output: &str) -> Vec<Value> {
    vec![
        codex(
            "response_item",
            json!({"type": "function_call", "call_id": "1", "name": name, "arguments": input}),
        ),
        codex(
            "response_item",
            json!({"type": "function_call_output", "call_id": "1", "output": output}),
        ),
    ]
}

fn with(mut record: Value, name: &str, value: Value) -> Value {
    record[name] = value;
    record
}

fn to_lines(records: &[Value]) -> String {
    records.iter().map(|record| record.to_string() + "\n").collect()
}
