//! Tests which events of a harness give an answer.

use serde_json::{Value, json};

use super::{KEY, OwnerHome, github_token};
use crate::claude_code::events::{ClaudeRunEnd, read_run};
use crate::{Exchange, Question, ShareError, ShareHarness, codex};

fn init_event() -> Value {
    json!({"type": "system", "subtype": "init", "tools": ["mcp__share__list", "mcp__share__read", "mcp__share__search"]})
}

fn result_event(text: &str, is_error: bool) -> Value {
    json!({"type": "result", "subtype": "success", "is_error": is_error, "result": text})
}

fn replay(events: Vec<Value>) -> impl FnMut() -> Result<Value, ShareError> {
    let mut events = events.into_iter();
    move || Ok(events.next().unwrap())
}

fn text_event(id: &str, text: &str) -> Value {
    json!({"type": "assistant", "message": {"id": id, "content": [{"type": "text", "text": text}]}})
}

fn read_claude(events: impl FnMut() -> Result<Value, ShareError>) -> Result<String, ShareError> {
    read_run(&mut 0, events).map(|end| match end {
        ClaudeRunEnd::Answer(answer) => answer,
        ClaudeRunEnd::OutOfBudget { .. } => panic!("out of budget"),
    })
}

/// Only this test may start a harness: ending one ends all that this process has started.
#[test]
fn answers_and_errors_are_short_and_redacted() {
    let owner = OwnerHome::new();
    let settings = owner.capture(ShareHarness::ClaudeCode, Some(KEY), &[]).unwrap();
    let question =
        Question { asker: "ada".into(), text: "Which \"port\"?".into(), earlier: Vec::new() };
    owner.run(r"printf '#!/bin/sh\ncat $0.events; echo crashed >&2' > ../bin/claude");
    let ask = |event: Value| {
        let text = text_event("1", event["result"].as_str().unwrap_or_default());
        owner.write("bin/claude.events", format!("{}\n{text}\n{event}\n", init_event()));
        crate::answer(
            &settings,
            &question,
            &["unused".into()],
            tempfile::tempdir().unwrap().path(),
            Default::default(),
        )
    };
    let words =
        format!("{KEY} {} {1} {1:?} {2}", github_token(), question.text, "€".repeat(20_000));

    let answer = ask(result_event(&words, false)).unwrap();
    assert!(answer.starts_with("[redacted key] [redacted ") && answer.len() <= 30_000);
    let commit = owner.run("git log -1 --abbrev=12 --format='%h of %cs'");
    assert!(answer.ends_with(&format!(
        "(No file was read for this answer. The files are at commit {commit}.)"
    )));

    let error = ask(result_event(&words, true)).unwrap_err().to_string();
    assert!(
        error.contains("[redacted key] [redacted ") && !error.contains("port") && error.len() < 500
    );

    assert!(ask(result_event(" ", false)).is_err());
    assert_eq!(ask(Value::Null), Err(ShareError::Harness("it exited. crashed".into())));
}

#[test]
fn claude_code_must_list_exactly_our_tools() {
    let mut with_shell = init_event();
    with_shell["tools"].as_array_mut().unwrap().push("Bash".into());
    let without_tools = json!({"type": "system", "subtype": "init", "tools": []});

    for first in [with_shell, without_tools, Value::Null] {
        let outcome = read_claude(replay(vec![first, result_event("8123", false)]));
        assert!(matches!(outcome, Err(ShareError::ToolsUnconfirmed(_))));
    }
}

#[test]
fn an_old_claude_code_is_told_to_update() {
    let event = json!({"type": "log", "message": "error: unknown option '--restricted'"});
    let error = read_claude(replay(vec![event])).unwrap_err();

    assert!(error.to_string().contains("claude update"));
}

#[test]
fn codex_tools_are_found_anywhere_in_a_request() {
    let namespace = json!({"type": "namespace", "name": "other", "tools": [{"name": "read"}]});
    let request = json!({"tools": [{"type": "web_search"}], "input": [{"tools": [namespace]}]});

    assert!(codex::probe::offered_tools(&request).iter().eq(["other.read", "web_search"]));
}

#[test]
fn codex_gives_no_answer_after_using_another_tool() {
    for item in
        [json!({"type": "command_execution"}), json!({"type": "mcp_tool_call", "server": "other"})]
    {
        let outcome =
            codex::read_answer(replay(vec![json!({"type": "item.started", "item": item})]));
        assert!(matches!(outcome, Err(ShareError::ToolsUnconfirmed(_))));
    }
}

#[test]
fn the_forty_first_call_ends_a_run() {
    for (calls, error) in [(40, None), (41, Some(ShareError::TooManyCalls))] {
        let batch = json!({"type": "assistant", "message": {"content": vec![json!({"type": "tool_use"}); calls]}});
        let events = vec![init_event(), batch, result_event("8123", false)];
        assert_eq!(read_claude(replay(events)).err(), error);

        let mut events = vec![
            json!({"type": "item.started", "item": {"type": "mcp_tool_call", "server": "share"}});
            calls
        ];
        events.push(json!({"type": "turn.completed"}));
        assert_eq!(codex::read_answer(replay(events)).err(), error);
    }
}

#[test]
fn a_long_thread_keeps_its_newest_exchanges() {
    let earlier = ["first", "second", "third"]
        .map(|text| Exchange { question: text.into(), answer: "x".repeat(30_000) });
    let prompt =
        Question { asker: "ada".into(), text: "/help".into(), earlier: earlier.into() }.prompt();

    assert!(prompt.starts_with("The teammate") && !prompt.contains("first"));
    assert!(prompt.find("second").unwrap() < prompt.find("third").unwrap());
}

#[test]
fn a_retry_replaces_its_response_and_one_rejection_is_forgiven() {
    let retry =
        |status: u64| json!({"type": "system", "subtype": "api_retry", "error_status": status});
    let run = |first, second| {
        read_claude(replay(vec![
            init_event(),
            text_event("1", "It"),
            retry(first),
            retry(second),
            text_event("2", "It is "),
            text_event("2", "8123."),
            result_event("8123.", false),
        ]))
    };

    assert_eq!(run(529, 401).unwrap(), "It is 8123.");
    assert_eq!(run(403, 403), Err(ShareError::KeyRejected(403)));
}

#[test]
fn an_answer_says_when_its_branch_is_behind() {
    let tracked = "git remote add team ../none; git update-ref refs/remotes/team/trunk HEAD; git branch -u team/trunk";
    for fetch in ["git update-ref refs/remotes/origin/main HEAD", tracked] {
        let owner = OwnerHome::new();
        let basis = |name| {
            let files = crate::SharedFiles::select(&owner.root, Some(name), &[]).unwrap();
            let commit = files.resolve(owner.environment()["PATH"].as_ref()).unwrap();
            crate::answer::describe_basis(&commit, &files.git_ref, true).unwrap()
        };
        owner.run("git tag v1; for n in 1 2; do git commit -qm $n --allow-empty; done");
        owner.run(fetch);
        assert!(!basis("main").contains("behind"));

        owner.run("git reset -q v1");
        assert!(basis("main").ends_with("The branch is 2 commits behind its remote.)"));
        assert_eq!(basis("HEAD"), basis("main"));
        assert!(!basis("v1").contains("behind"));
    }
}
