//! What a handoff takes from a conversation.

use messaging_harness::table::ShareHarness::{self, ClaudeCode, Codex};
use serde_json::{Value, json};

use super::computer::ComputerFixture;
use super::{claude, claude_call, codex, with};
use crate::{HANDOFF_HEAD, HandoffDialogue};

fn read(computer: &ComputerFixture, harness: ShareHarness, records: &[Value]) -> HandoffDialogue {
    computer.save_records("one", "acme/shop", harness, records);
    let catalog = computer.catalog();
    HandoffDialogue::read(&catalog, catalog.in_checkout(&computer.shop)[0].0, &computer.shop)
        .unwrap()
}

#[test]
fn of_all_results_only_the_end_of_the_last_test_is_kept() {
    let computer = ComputerFixture::new();
    let shop = computer.shop.display();
    let run =
        |line: &str, output: &str| claude_call("Bash", json!({"command": line}), output, false);
    let records = [
        vec![claude("user", json!("Fix it."))],
        run("make test", "OLD"),
        claude_call(
            "Write",
            json!({"file_path": format!("{shop}/a.py"), "content": "x"}),
            "",
            false,
        ),
        run(
            &format!("cd {shop}\npytest | tail"),
            &format!("START\n{}\u{1b}[31m{shop}/a.py failed", "ok\n".repeat(39)),
        ),
        run("cat .env", "PRIVATE"),
    ];

    let dialogue = read(&computer, ClaudeCode, &records.concat());
    assert_eq!(dialogue.edited_files(), ["a.py"]);
    assert_eq!(
        dialogue.to_text("ada").replace("  ok\n", ""),
        "ada: Fix it.\nRan: make test (exit status 0)\nEdited: a.py\nRan: pytest | tail (exit status unknown)\n\
         Ran: cat .env (exit status 0)\nThe end of the last test or build: pytest | tail\n  a.py failed\n"
    );
}

#[test]
fn a_long_conversation_keeps_its_first_request_and_its_end() {
    let records: Vec<_> = (0..400)
        .map(|number| claude("user", json!(format!("{number} {}", "word ".repeat(200)))))
        .collect();
    let text = read(&ComputerFixture::new(), ClaudeCode, &records).to_text("ada");
    assert!(
        text.starts_with("ada: 0 word")
            && text.contains("left out here")
            && text.contains("ada: 399 ")
    );
    assert!((140_000..160_000).contains(&text.len()), "{}", text.len());
}

#[test]
fn the_handoff_that_began_a_conversation_is_kept_and_no_other_added_text() {
    for (head, earlier) in [(HANDOFF_HEAD, Some("ada: Fix it.")), ("# AGENTS.md", None)] {
        let text = format!(
            "{head} Words.\n<messaging-peer-1 from=\"ada\">\nada: Fix it.\n</messaging-peer-1>"
        );
        let item = json!({"type": "message", "role": "user", "content": [{"type": "input_text", "text": text}]});
        let typed = codex("event_msg", json!({"type": "user_message", "message": "Go on."}));
        let added =
            with(claude("user", json!(format!("[NOT USER INPUT]\n{text}"))), "isMeta", json!(true));
        for (harness, records) in [
            (Codex, [codex("response_item", item), typed]),
            (ClaudeCode, [added, claude("user", json!("Go on."))]),
        ] {
            let dialogue = read(&ComputerFixture::new(), harness, &records);
            assert_eq!(
                (dialogue.earlier.as_deref(), dialogue.steps.len()),
                (earlier, 1),
                "{harness:?}"
            );
        }
    }
}

#[test]
fn a_commands_password_is_removed_wherever_it_is_repeated() {
    let line = "PGPASSWORD=swordfish make test";
    let records = [
        vec![claude("user", json!(format!("Run {line}")))],
        claude_call("Bash", json!({"command": line}), &format!("+ {line}"), false),
        claude_call("Bash", json!({"command": "mysql -pswordfish shop"}), "", false),
        vec![claude("assistant", json!([{"type": "text", "text": format!("I ran `{line}`.")}]))],
    ];
    let text = read(&ComputerFixture::new(), ClaudeCode, &records.concat()).to_text("ada");
    assert!(
        !text.contains("swordfish") && text.matches("[redacted password]").count() == 6,
        "{text}"
    );
}
