//! Which turns and paragraphs a passage has.

use std::fs;

use messaging_harness::table::ShareHarness::{self, ClaudeCode, Codex};
use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::{Value, json};

use super::computer::ComputerFixture;
use super::{claude, claude_call, codex, codex_item, seeded, to_lines, with};
use crate::{Dialogue, PassageSize, PassageWords, SearchWords};

const LINE: &str = "return database.lookup_price(item)";
const REQUEST: &str = "The refund test still fails with the short expiry. Take the cache out.";

fn prompt(harness: ShareHarness, text: &str) -> Vec<Value> {
    match harness {
        ClaudeCode => vec![claude("user", json!(text))],
        Codex => {
            [vec![codex("event_msg", json!({"type": "task_started"}))], aside(Codex, text)].concat()
        }
    }
}

fn aside(harness: ShareHarness, text: &str) -> Vec<Value> {
    vec![match harness {
        ClaudeCode => {
            json!({"type": "attachment", "attachment": {"type": "queued_command", "prompt": text}})
        }
        Codex => {
            codex_item(json!({"type": "UserMessage", "content": [{"type": "text", "text": text}]}))
        }
    }]
}

fn agent_text(harness: ShareHarness, text: &str) -> Vec<Value> {
    vec![match harness {
        ClaudeCode => claude("assistant", json!(text)),
        Codex => {
            codex_item(json!({"type": "AgentMessage", "content": [{"type": "Text", "text": text}]}))
        }
    }]
}

fn edit(harness: ShareHarness) -> Vec<Value> {
    let changes = json!({"price.py": {"type": "add", "content": LINE}});
    match harness {
        ClaudeCode => {
            claude_call("Write", json!({"file_path": "price.py", "content": LINE}), "", false)
        }
        Codex => vec![codex_item(
            json!({"type": "FileChange", "status": "completed", "changes": changes}),
        )],
    }
}

fn passage_of(harness: ShareHarness, records: &[Vec<Value>], question: &str) -> String {
    let computer = ComputerFixture::new();
    computer.save_records("right", "acme/shop", harness, &records.concat());
    computer.commit_file("price.py", LINE, "Change");
    computer.passage("price.py:1", question)
}

#[test]
fn a_passage_has_the_request_its_asides_the_reason_and_the_last_paragraph() {
    for harness in [ClaudeCode, Codex] {
        let records = [
            prompt(harness, "Please explain how the tax is computed in this project."),
            agent_text(harness, "It is rounded down."),
            prompt(harness, REQUEST),
            agent_text(harness, "Let me look at the tests."),
            aside(harness, "Also use tabs."),
            agent_text(
                harness,
                "I call `lookup_price` **directly**, because no expiry is short enough.",
            ),
            edit(harness),
            agent_text(harness, "## Summary\n\nThe weather is fine.\n\nAll tests pass."),
            prompt(harness, "Now something else entirely, about the invoices."),
        ];
        let expected = format!(
            "You: {REQUEST}\nYou: Also use tabs.\nAgent: I call `lookup_price` directly, because no expiry is short enough.\nAgent: All tests pass.\n"
        );
        assert_eq!(passage_of(harness, &records, ""), expected);
        assert!(
            passage_of(harness, &records, "Why is it rounded?")
                .starts_with("Agent: It is rounded down.\n")
        );
    }
}

#[test]
fn a_short_reply_is_shown_with_its_question_and_the_request_before() {
    for harness in [ClaudeCode, Codex] {
        let records = [
            prompt(harness, REQUEST),
            agent_text(harness, "I need more time."),
            prompt(harness, "go on"),
            agent_text(harness, "Shall I read from the database?"),
            prompt(harness, "Yes, do that"),
            edit(harness),
        ];
        let expected =
            format!("You: {REQUEST}\nAgent: Shall I read from the database?\nYou: Yes, do that\n");
        assert_eq!(passage_of(harness, &records, ""), expected);
    }
}

#[test]
fn a_prompt_that_interrupted_the_agent_is_shown_with_the_request_before() {
    for harness in [ClaudeCode, Codex] {
        let addition = "The whole backend is in the folder next to this one.";
        let sources = "Done.\n\nSources:\n- [The manual](https://example.org/manual)";
        let records = [
            prompt(harness, REQUEST),
            prompt(harness, addition),
            edit(harness),
            agent_text(harness, sources),
        ];
        assert_eq!(
            passage_of(harness, &records, ""),
            format!("You: {REQUEST}\nYou: {addition}\nAgent: Done. […]\n")
        );
    }
}

#[test]
fn the_reason_in_a_long_list_stays_an_item_of_its_own() {
    let items: Vec<_> = (1..=8)
        .map(|number| {
            format!(
                "* Step {number} tidies a helper that nothing else in this module needs any longer"
            )
        })
        .collect();
    let reason = "No cache, because a refund reads the price within 20 ms";
    for ending in ["", "\n\nAll tests pass."] {
        let list = format!("Done:\n\n{}\n* {reason}{ending}", items.join("\n"));
        let passage = passage_of(
            ClaudeCode,
            &[prompt(ClaudeCode, REQUEST), edit(ClaudeCode), agent_text(ClaudeCode, &list)],
            "",
        );
        assert!(passage.contains(&format!("Agent: - {reason}\n")), "{passage}");
    }
}

#[test]
fn signs_in_names_and_patterns_are_no_emphasis() {
    for text in ["src/**/*.md and lib/**/*.rs", "*.md or docs/*", "__init__.py", "a*b*c", "Vec<u8>"]
    {
        let transcript = to_lines(&agent_text(ClaudeCode, &format!("See *this*: {text}")));
        let entry = Dialogue::of_transcript(ClaudeCode, transcript.as_bytes()).entries().next();
        assert_eq!(entry.unwrap().text, format!("See this: {text}"));
    }
}

#[test]
fn the_typed_words_are_shown_after_a_paste_or_an_editors_context() {
    let log = "error: the price is stale at line 7\n".repeat(60);
    for (harness, text) in [
        (
            ClaudeCode,
            format!(
                "\n\n<pasted_content id=\"e1\">\n{log}</pasted_content id=\"e1\">\n\n {REQUEST}"
            ),
        ),
        (
            Codex,
            format!(
                "# Context from my IDE setup:\n\n## Open tabs:\n{log}\n## My request:\n{REQUEST}"
            ),
        ),
    ] {
        assert_eq!(
            passage_of(harness, &[prompt(harness, &text), edit(harness)], ""),
            format!("You: {REQUEST}\n")
        );
    }

    let unmarked = passage_of(Codex, &[prompt(Codex, &format!("{log}{REQUEST}")), edit(Codex)], "");
    assert!(
        unmarked.ends_with(&format!("{REQUEST}\n")) && unmarked.lines().count() < 10,
        "{unmarked}"
    );
}

#[test]
fn work_that_a_message_began_is_not_given_to_the_persons_last_request() {
    for harness in [ClaudeCode, Codex] {
        let records = [
            prompt(harness, REQUEST),
            prompt(harness, messaging_harness::note::NUDGE),
            edit(harness),
            agent_text(harness, "Done."),
        ];
        assert_eq!(passage_of(harness, &records, ""), "Agent: Done.\n");
    }
}

#[test]
fn a_rewind_in_claude_code_keeps_the_turns_that_the_edit_had() {
    let linked = |records: Vec<Value>, id: &str, parent: Option<&str>| {
        let first = with(with(records[0].clone(), "uuid", json!(id)), "parentUuid", json!(parent));
        [&[first], &records[1..]].concat()
    };
    let start = [
        linked(prompt(ClaudeCode, REQUEST), "a", None),
        linked(agent_text(ClaudeCode, "Shall I?"), "b", Some("a")),
    ]
    .concat();
    let turn = |text, id| {
        [
            linked(prompt(ClaudeCode, text), id, Some("b")),
            agent_text(ClaudeCode, &format!("{text} it is.")),
        ]
        .concat()
    };
    let compaction =
        json!({"type": "system", "subtype": "compact_boundary", "uuid": "c", "parentUuid": null});

    // The person can also rewind the conversation, and keep the code.
    for records in [
        [start.clone(), turn("No", "d"), turn("Yes", "e"), vec![compaction], edit(ClaudeCode)],
        [start.clone(), turn("Yes", "d"), edit(ClaudeCode), turn("No", "e"), Vec::new()],
    ] {
        assert_eq!(
            passage_of(ClaudeCode, &records, "No?"),
            format!("You: {REQUEST}\nAgent: Shall I?\nYou: Yes\nAgent: Yes it is.\n")
        );
    }
}

#[test]
fn a_fork_or_a_rewind_in_codex_continues_the_part_of_the_thread_that_it_names() {
    for name in ["fork", "first_rewound"] {
        let computer = ComputerFixture::new();
        let records = [
            prompt(Codex, REQUEST),
            agent_text(Codex, "Shall I?"),
            prompt(Codex, "RETRACTED"),
            agent_text(Codex, "RETRACTED"),
        ];
        let first = fs::read_to_string(computer.save_records(
            "first",
            "acme/shop",
            Codex,
            &records.concat(),
        ))
        .unwrap();
        let offset: usize = first.split_inclusive('\n').take(4).map(str::len).sum();
        let base = vec![json!({"history_base": {"thread_id": "first", "end_byte_offset": offset}})];
        computer.save_records(
            name,
            "acme/shop",
            Codex,
            &[base, prompt(Codex, "Yes"), edit(Codex)].concat(),
        );
        computer.commit_file("price.py", LINE, "Change");

        assert_eq!(
            computer.passage("price.py:1", "retracted"),
            format!("You: {REQUEST}\nAgent: Shall I?\nYou: Yes\n")
        );
    }
}

#[test]
fn an_accepted_plan_leads_back_to_the_request_and_is_never_the_persons() {
    let plan = "Read every price from the database.";
    let note = "\n\nIf you need specific details from before exiting plan mode, read the full transcript at:";
    for (harness, opening) in [
        (ClaudeCode, format!("Implement the following plan:\n\n{plan}{note} /moved/planner.jsonl")),
        (ClaudeCode, format!("Implement the following plan:\n\n{plan}{note} /REDACTED.jsonl")),
        (
            Codex,
            "Read the approved plan at /old/attachments/7/approved-plan.md and implement it."
                .to_owned(),
        ),
        (Codex, format!("A previous agent produced the plan below.\n\n{plan}")),
    ] {
        let computer = ComputerFixture::new();
        computer.write("../../attachments/7/approved-plan.md", plan);
        let made = |plan| match harness {
            ClaudeCode => claude_call("ExitPlanMode", json!({"plan": plan}), "", true),
            Codex => vec![codex_item(json!({"type": "Plan", "text": plan}))],
        };
        let planner = computer.save_records(
            "planner",
            "acme/shop",
            harness,
            &[prompt(harness, REQUEST), made(plan)].concat(),
        );
        computer.save_records(
            "other",
            "acme/shop",
            harness,
            &[prompt(harness, "OTHER"), made("Another plan.")].concat(),
        );
        computer.save_records(
            "right",
            "acme/shop",
            harness,
            &[prompt(harness, &opening), edit(harness), agent_text(harness, "Done.")].concat(),
        );
        computer.commit_file("price.py", LINE, "Change");

        assert_eq!(
            computer.passage("price.py:1", ""),
            format!("You: {REQUEST}\nAgent: {plan}\nAgent: Done.\n")
        );
        fs::remove_file(planner).unwrap();
        assert!(!computer.passage("price.py:1", "").contains("You:"));
    }
}

proptest! {
    #![proptest_config(seeded(64))]

    #[test]
    fn no_sentence_is_cut(lengths in vec(vec(1..60_usize, 1..9), 1..6), rows in 0..20_usize, is_list: bool) {
        let sentence = |words: &usize| format!("Begin {}e.g. end.", "cache ".repeat(*words));
        let paragraphs: Vec<_> = lengths.iter().map(|lengths| lengths.iter().map(sentence).collect::<Vec<_>>().join(" ")).collect();
        let text = if is_list { format!("1. {}", paragraphs.join("\n1. ")) } else { paragraphs.join("\n\n") };
        let transcript = to_lines(&[prompt(ClaudeCode, &text), agent_text(ClaudeCode, &text)].concat());

        let words = PassageWords { question: SearchWords::of("cache"), ..PassageWords::default() };
        let passage = Dialogue::of_transcript(ClaudeCode, transcript.as_bytes()).passage(&words, PassageSize { columns: 70, rows });
        prop_assert_eq!(passage.len(), 2);
        for line in passage.iter().flat_map(|entry| entry.text.lines()) {
            let line = line.trim_matches(|sign: char| "[…] ".contains(sign)).trim_start_matches(|sign: char| sign.is_ascii_digit() || ". ".contains(sign));
            prop_assert!(line.starts_with("Begin") && line.ends_with("end."), "{}", line);
        }
    }
}
