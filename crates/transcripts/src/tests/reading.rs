//! What the readers keep, and what they drop.

use std::io::Read as _;

use messaging_harness::note::NUDGE;
use messaging_harness::table::ShareHarness::{ClaudeCode, Codex};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::{claude, claude_call, codex, codex_call, codex_item, seeded, to_lines, with};
use crate::{CodeReference, Dialogue, LineRange, PassageSize, PassageWords, SearchWords};

const KEPT: &str = "KEPT";
const DROPPED: &str = "DROPPED";
const REJECTION: &str = "The user doesn't want to proceed. To tell you how, the user said:\n";

fn prompts(secret: &str) -> Vec<String> {
    let elements = [
        "system-reminder",
        "ide_selection",
        "bash-stdout",
        "local-command-stdout",
        "task-notification",
        "messaging-peer-a",
    ];
    let mut prompts = Vec::from(elements.map(|name| format!("<{name}>{secret}</{name}>\n{KEPT}")));
    prompts.extend([
        format!("<div>Vec<u8> {KEPT}</div> <system-reminder>{DROPPED}"),
        format!(
            "<command-message>{DROPPED}</command-message>\n <command-name>/fix</command-name>\n \
             <command-args>{KEPT}</command-args>"
        ),
        format!("# Context from my IDE setup:\n{secret}\n## My request for Codex:\n{KEPT}"),
        format!("# Files mentioned by the user:\n{secret}\n## My request:\n{KEPT}"),
        format!(
            "<pasted_content id=\"a1\">\nMessaging: {KEPT}\n</pasted_content id=\"a1\">\n {KEPT}"
        ),
        format!("<bash-input>echo {KEPT}</bash-input>"),
        format!("{KEPT}\n\n[messaging: key={secret}]"),
        format!("{KEPT} postgres://bob:{DROPPED}@db/shop"),
        format!("look at\n<price-tag> and [messaging: {KEPT}"),
        format!("Messaging: {secret}"),
        format!("{NUDGE} {secret}"),
    ]);
    prompts
}

/// Returns each kind of record, with `secret` in every part that must be dropped.
fn claude_records(secret: &str) -> Vec<Vec<Value>> {
    let attachment = |content| json!({"type": "attachment", "attachment": content});
    let flagged = ["isMeta", "isCompactSummary", "isSidechain"]
        .map(|flag| with(claude("user", json!(secret)), flag, json!(true)));
    let mut question = claude_call("AskUserQuestion", json!({}), secret, false);
    question[1]["toolUseResult"] = json!({"answers": {"Which?": KEPT}});
    let mut other_tool =
        claude_call("mcp__db__query", json!({"command": secret, "plan": secret}), secret, false);
    other_tool[1]["toolUseResult"] = json!({"answers": {"Which?": secret}});

    let mut approval = claude_call("Write", json!({"file_path": "a"}), secret, false);
    approval[1]["message"]["content"]
        .as_array_mut()
        .unwrap()
        .push(json!({"type": "text", "text": KEPT}));
    let local_command =
        format!("<command-name>/model</command-name>\n<command-args>{KEPT}</command-args>");

    vec![
        approval,
        vec![json!({"type": "system", "subtype": "local_command", "content": local_command})],
        prompts(secret).iter().map(|text| claude("user", json!(text))).collect(),
        flagged.into(),
        question,
        other_tool,
        vec![
            with(claude("user", json!(secret)), "origin", json!({"kind": "peer"})),
            claude(
                "user",
                json!([{"type": "document", "text": secret}, {"type": "text", "text": KEPT}]),
            ),
            claude(
                "assistant",
                json!([{"type": "thinking", "thinking": secret}, {"type": "text", "text": KEPT}]),
            ),
            with(claude("assistant", json!(secret)), "isSidechain", json!(true)),
            claude("api-request-blob", json!(secret)),
            attachment(
                json!({"type": "hook_additional_context", "content": [secret], "prompt": secret}),
            ),
            attachment(
                json!({"type": "queued_command", "commandMode": "task-notification", "prompt": secret}),
            ),
            attachment(json!({"type": "queued_command", "commandMode": "prompt", "prompt": KEPT})),
        ],
        claude_call(
            "Edit",
            json!({"file_path": KEPT, "old_string": secret, "new_string": DROPPED}),
            secret,
            false,
        ),
        claude_call("Write", json!({"content": secret}), &format!("{REJECTION}{KEPT}"), true),
        claude_call(
            "Bash",
            json!({"command": format!("{KEPT} <<END\n{secret}")}),
            &format!("Exit code 1\n{secret}"),
            true,
        ),
        claude_call("Read", json!({"file_path": secret}), &format!("{REJECTION}{secret}"), false),
        claude_call("ExitPlanMode", json!({"plan": format!("{KEPT} PLAN")}), secret, false),
    ]
}

fn codex_records(secret: &str) -> Vec<Vec<Value>> {
    let as_prompt = |text: &String| {
        codex_item(
            json!({"type": "UserMessage", "content": [{"type": "text", "text": text}, {"type": "image", "text": secret}]}),
        )
    };
    let as_message = |role| {
        codex(
            "response_item",
            json!({"type": "message", "role": role, "content": [{"type": "text", "text": secret}]}),
        )
    };
    vec![
        prompts(secret).iter().map(as_prompt).collect(),
        ["user", "developer", "assistant"].map(as_message).into(),
        ["Reasoning", "HookPrompt", "McpToolCall"]
            .map(|kind| codex_item(json!({"type": kind, "text": secret})))
            .into(),
        ["user_message", "agent_message"]
            .map(|kind| codex("event_msg", json!({"type": kind, "message": KEPT})))
            .into(),
        vec![
            codex("compacted", json!({"message": secret})),
            codex_item(json!({"type": "Plan", "text": format!("{KEPT} PLAN")})),
            codex_item(
                json!({"type": "FileChange", "status": "completed", "changes": {KEPT: {"type": "add", "content": secret}}}),
            ),
            codex_item(
                json!({"type": "CommandExecution", "command": ["sh", "-lc", format!("{KEPT}\n{secret}")], "aggregated_output": secret}),
            ),
        ],
        codex_call(
            "apply_patch",
            &format!("*** Add File: {KEPT}\n+{secret}"),
            &format!("Success. Updated {secret}"),
        ),
        codex_call("exec_command", &json!({"cmd": KEPT}).to_string(), secret),
        codex_call(
            "request_user_input",
            "{}",
            &json!({"answers": {"1": {"answers": [KEPT]}}}).to_string(),
        ),
    ]
}

proptest! {
    #![proptest_config(seeded(48))]

    #[test]
    fn no_dropped_part_reaches_a_screen_or_a_model(
        pieces in vec(select(&["\n", "\"}", "é", "</system-reminder>", "</ide_selection>", "\n<command-args>", "## My request for Codex:", REJECTION]), 0..4),
        order in vec(0..40_usize, 1..12),
    ) {
        let secret = pieces.iter().fold(DROPPED.to_owned(), |text, piece| text + piece + DROPPED);
        for (harness, kinds) in [(ClaudeCode, claude_records(&secret)), (Codex, codex_records(&secret))] {
            let records: String = order.iter().map(|index| to_lines(&kinds[index % kinds.len()])).collect();
            // A plan that is repeated in one turn counts once.
            let records = records.split("PLAN").zip(0..).fold(String::new(), |text, (part, number)| format!("{text}{}{part}", if number > 0 { number.to_string() } else { String::new() }));
            let transcript = format!("{DROPPED}\n{records}{{\"type\":\"user\",\"message\":\"{DROPPED}");
            let dialogue = Dialogue::of_transcript(harness, transcript.as_bytes());

            let for_model = dialogue.to_text("Bob");
            let words = PassageWords { question: SearchWords::of("kept dropped"), ..PassageWords::default() };
            let for_screen = [dialogue.passage(&words, PassageSize::default()), dialogue.entries().collect()];
            prop_assert!(!format!("{for_model}{for_screen:?}").contains(DROPPED), "{}", for_model);
            prop_assert_eq!(for_model.matches(KEPT).count(), transcript.matches(KEPT).count(), "{}", for_model);
        }
    }

    #[test]
    fn half_a_character_loses_no_record(pieces in vec(select(vec![&br"\ud83d"[..], br"\ude00", br"\ud83d\ude00", br"\\ud83d", b"\xff", b"\xe4\xb8", br"\n"]), 1..5)) {
        for (harness, record) in [(ClaudeCode, claude("user", json!("KEPT CUT"))), (Codex, codex("event_msg", json!({"type": "user_message", "message": "KEPT CUT"})))] {
            let line = to_lines(&[record]);
            let (before, after) = line.split_once("CUT").unwrap();
            let bytes = [before.as_bytes(), &pieces.concat(), after.as_bytes()].concat();
            let dialogue = Dialogue::of_transcript(harness, &bytes[..]);
            prop_assert!(dialogue.to_text("Bob").starts_with("Bob: KEPT") && !dialogue.is_cut);
        }
    }

    #[test]
    fn a_reference_survives_any_question_and_path(question in "[a-z (),:\n]{0,20}", path in "[a-z][a-z é(),/]{0,12}", first in 1..99_usize, more in 0..3_usize) {
        let lines = Some(LineRange { path, first, last: first + more });
        let reference = CodeReference { repository: "shop".to_owned(), lines, commit: "abcdef0123".to_owned() };
        let text = format!("{question}\n{reference}");
        prop_assert_eq!(CodeReference::split_off(&text), (question.as_str(), Some(reference)));
        prop_assert_eq!(CodeReference::split_off(&text.replace("abcdef0123", "--output=x")).1, None);
    }
}

#[test]
fn an_overlong_line_is_skipped_and_reported() {
    let prompt = to_lines(&[claude("user", json!(KEPT))]);
    let after = format!("\n{prompt}");
    for extra in [0, 1, 70_000] {
        let long = std::io::repeat(b'x').take((16 << 20) + extra);
        let input = prompt.as_bytes().chain(long).chain(after.as_bytes());
        let dialogue = Dialogue::of_transcript(ClaudeCode, input);
        assert!(dialogue.is_cut);
        assert_eq!(dialogue.to_text("Bob").matches(KEPT).count(), 2);
    }
}
