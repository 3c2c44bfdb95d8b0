//! What an agent's own search may reach, and which changes it puts first.

use std::fs;

use messaging_harness::table::ShareHarness::{self, ClaudeCode, Codex};
use serde_json::{Value, json};

use super::computer::ComputerFixture;
use super::{claude, claude_call, codex, codex_item};
use crate::{ChangeStory, CodePlace, RankedChanges, SearchWords, StoryQuery};

fn prompt(harness: ShareHarness, text: &str) -> Value {
    match harness {
        ClaudeCode => claude("user", json!(text)),
        Codex => codex("event_msg", json!({"type": "user_message", "message": text})),
    }
}

fn answer(harness: ShareHarness, text: &str) -> Value {
    match harness {
        ClaudeCode => claude("assistant", json!([{"type": "text", "text": text}])),
        Codex => codex("event_msg", json!({"type": "agent_message", "message": text})),
    }
}

fn write(harness: ShareHarness, text: &str) -> Vec<Value> {
    let changes = json!({"price.py": {"type": "add", "content": text}});
    match harness {
        ClaudeCode => {
            claude_call("Write", json!({"file_path": "price.py", "content": text}), "", false)
        }
        Codex => vec![codex_item(
            json!({"type": "FileChange", "status": "completed", "changes": changes}),
        )],
    }
}

/// Lists each way in which a harness records a call of one of our tools.
fn calls_of(tool: &str) -> [(ShareHarness, Vec<Value>); 3] {
    let invocation = json!({"server": "messaging", "tool": tool});
    [
        (ClaudeCode, claude_call(&format!("mcp__messaging__{tool}"), json!({}), "", false)),
        (Codex, vec![codex_item(json!({"type": "McpToolCall", "tool": tool}))]),
        (
            Codex,
            vec![codex(
                "event_msg",
                json!({"type": "mcp_tool_call_end", "invocation": invocation}),
            )],
        ),
    ]
}

#[test]
fn a_turn_that_retells_a_conversation_is_no_source() {
    const LINE: &str = "return fetch_price(item, cached=False)\n";
    for (tool, is_retelling) in [("messaging_why", true), ("messaging_tasks", false)] {
        for (harness, call) in calls_of(tool) {
            let computer = ComputerFixture::new();
            let retelling = [
                vec![prompt(harness, "Why no zebra?")],
                call,
                vec![answer(harness, "The zebra was stale.")],
            ];
            let work = [
                vec![prompt(harness, "Fetch the price.")],
                write(harness, LINE),
                vec![answer(harness, "Done.")],
            ];
            computer.save_records(
                "right",
                "acme/shop",
                harness,
                &[retelling, work].concat().concat(),
            );
            computer.commit_file("price.py", LINE, "Fetch");

            let passage = computer.passage("price.py:1", "Why no zebra?");
            assert!(passage.contains("Fetch the price."), "{passage}");
            assert_eq!(passage.contains("zebra"), !is_retelling, "{passage}");

            let query = StoryQuery { question: SearchWords::of("zebra"), ..StoryQuery::default() };
            let guess = ChangeStory::find(&computer.catalog(), &computer.repository(), query);
            assert_eq!(guess.conversations.is_empty(), is_retelling);
        }
    }
}

#[test]
fn the_change_with_the_questions_word_comes_first_wherever_that_word_is() {
    for (position, source) in (0..4)
        .flat_map(|position| ["code", "subject", "conversation"].map(|source| (position, source)))
    {
        let computer = ComputerFixture::new();
        let mut file = String::new();
        for number in 0..4 {
            let word =
                |place| if (number, place) == (position, source) { "zebra" } else { "horse" };
            let line = format!("value_number_{number} = compute_the({}, {number})\n", word("code"));
            file += &line;
            let records = [
                vec![prompt(ClaudeCode, &format!("Add the {}.", word("conversation")))],
                write(ClaudeCode, &line),
            ];
            computer.save_records(
                &format!("writer{number}"),
                "acme/shop",
                ClaudeCode,
                &records.concat(),
            );
            computer.commit_file(
                "price.py",
                &file,
                &format!("Step {number} of the {}", word("subject")),
            );
        }

        let changes = computer.history("price.py").unwrap().changes;
        let question = SearchWords::of("Why the zebra?");
        let ranked = RankedChanges::find(
            &computer.catalog(),
            &computer.repository(),
            changes,
            &question,
            |_| true,
        );
        assert_eq!(ranked.matching_count, 1, "{position} {source}");
        assert_eq!(ranked.stories[0].conversations[0].saved.id, format!("writer{position}"));
    }
}

#[test]
fn only_a_workers_task_counts_as_untyped() {
    const LINE: &str = "return fetch_price(item, cached=False)\n";
    let note = "\n\n[messaging: me/tests gave you this task. key=\"abc\"]";
    for harness in [ClaudeCode, Codex] {
        for (head, task, tail) in ["Task:\n", ""].into_iter().flat_map(|head| {
            ["Fix it.", "<b>Fix it.</b>", "[messaging: key=\"x\"] Fix it."]
                .into_iter()
                .flat_map(move |task| [note, ""].map(|tail| (head, task, tail)))
        }) {
            let computer = ComputerFixture::new();
            let records =
                [vec![prompt(harness, &format!("{head}{task}{tail}"))], write(harness, LINE)];
            computer.save_records("right", "acme/shop", harness, &records.concat());
            computer.write("price.py", LINE);

            let story = computer.story("price.py:1", "");
            assert_eq!(
                story.conversations[0].for_model().has_untyped_task(),
                !head.is_empty() && !tail.is_empty(),
                "{harness:?}: {head}{task}{tail}"
            );
        }
    }
}

#[test]
fn a_search_inside_a_repository_finds_no_file_of_another() {
    let computer = ComputerFixture::new();
    computer.commit_file("price.py", "own = 1\n", "Own");
    for folder in ["../other", "nested"] {
        computer.git(&format!("init -q {folder}"));
        fs::write(computer.shop.join(folder).join("tax.py"), "other = 1\n").unwrap();
    }
    let mut places = vec![
        "../other/tax.py".to_owned(),
        "nested/tax.py:1".to_owned(),
        "b/nested/tax.py".to_owned(),
    ];
    places.push(computer.home.join("acme/other/tax.py").display().to_string());
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink("../other/tax.py", computer.shop.join("link.py")).unwrap();
        places.push("link.py".to_owned());
    }

    for place in places {
        assert!(CodePlace::find(&place, &computer.shop).is_ok(), "{place}");
        assert!(CodePlace::find_inside(&place, &computer.shop).is_err(), "{place}");
    }
    assert!(CodePlace::find_inside("price.py:1", &computer.shop).is_ok());
}
