//! Which conversation a line leads to, in real repositories.

use std::fs;

use messaging_harness::table::ShareHarness::{self, ClaudeCode, Codex};
use messaging_worktree::repository::Repository;
use serde_json::{Value, json};

use super::computer::ComputerFixture;
use super::edit_tools::{LineEdit, TOOLS};
use super::{claude, claude_call, codex_call, codex_item};
use crate::{ChangeStory, MatchBasis, SearchWords, StoryQuery};

const LINE: &str = "return fetch_price(item, cached=False)";
const THREE_LINES: &str =
    "def fetch_price(item):\n    validate_item(item)\n    return database.lookup(item)\n";
const NOTHING: [&str; 0] = [];

fn write(path: &str, text: &str) -> (ShareHarness, Vec<Value>) {
    (ClaudeCode, claude_call("Write", json!({"file_path": path, "content": text}), "", false))
}

fn bash(command: &str, output: &str) -> (ShareHarness, Vec<Value>) {
    (
        ClaudeCode,
        claude_call("Bash", json!({"command": command}), output, output.starts_with("Exit code")),
    )
}

fn replacement<'a>(old: &'a str, new: &'a str) -> LineEdit<'a> {
    LineEdit { path: "src/price.py", before: &[], old: Some(old), new, after: &[] }
}

#[test]
fn the_last_writer_before_the_commit_wins_in_any_checkout_of_the_repository() {
    let computer = ComputerFixture::new();
    computer.git("clone . ../../clone");
    computer.git("worktree add ../../worktree");
    computer.save("earlier", "acme/shop", &write("price.py", LINE));
    let hour = computer.hour.get();
    computer.tick();

    computer.save("elsewhere", "other", &write("price.py", LINE));
    computer.save("gone", "deleted", &write("price.py", LINE));
    computer.save(
        "failed",
        "acme/shop",
        &bash(&format!("cd no && echo '{LINE}' > price.py"), "Exit code 1"),
    );
    computer.save("remover", "acme/shop", &bash(&format!("sed -i 's/{LINE}/pass/' price.py"), ""));
    for (number, path) in
        ["tests/price.py", "test_price.py", "price.pyi", "../price.py"].iter().enumerate()
    {
        computer.save(&format!("tool{number}"), "acme/shop", &write(path, LINE));
        computer.save(
            &format!("shell{number}"),
            "acme/shop",
            &bash(&format!("cat > {path} <<END\n{LINE}\nEND"), ""),
        );
    }
    computer.commit_file(
        "price.py",
        "\treturn fetch_price( item, cached = False );\r\nx = 1\n",
        "Change",
    );
    computer.save("later", "acme/shop", &write("price.py", LINE));

    for folder in ["acme/shop", "clone", "worktree", "acme/shop/worktrees/deleted"] {
        for command in [
            "echo 'TEXT' >>price.py",
            "printf '%s\\n' 'TEXT' | tee -a price.py",
            "cd $ROOT; cat <<-END >>price.py\nTEXT\nEND",
        ] {
            computer.hour.set(hour);
            computer.save("right", folder, &bash(&command.replace("TEXT", LINE), ""));
            assert_eq!(computer.why("price.py:1"), ["right: Line"], "{folder} {command}");
        }
        assert_eq!(computer.why("price.py:2"), ["right: Commit"], "{folder}");
    }
}

#[test]
fn a_later_command_that_only_keeps_or_names_a_line_does_not_take_it_from_its_writer() {
    let computer = ComputerFixture::new();
    computer.save("right", "acme/shop", &write("a.py", LINE));
    computer.tick();
    computer.commit_file("a.py", LINE, "Add");
    let doubling = format!("echo '{LINE}' >a.py{}", "; sed -i s/item/itemitem/ a.py".repeat(40));

    for command in [
        "cat >a.py <<'END'\nTEXT\nEND",
        "echo 'TEXT' | tee a.py",
        "echo 'TEXT' >>$TMPDIR/a.py",
        "cd \"$(mktemp -d)\" && echo 'TEXT' >>a.py",
        "python3 <<'END'\nanchor='''TEXT\n'''\ns=open('a.py').read().replace(anchor, anchor+'log()\\n')\nopen('a.py','w').write(s)\nEND",
        "python3 <<'END'\nsys.stdout.write(str('TEXT' in open('a.py').read()))\nEND",
        &doubling,
    ] {
        computer.hour.set(1);
        computer.save("later", "acme/shop", &bash(&command.replace("TEXT", LINE), ""));
        assert_eq!(computer.why("a.py:1"), ["right: Line"], "{command}");
    }
}

#[test]
fn a_command_that_failed_or_never_ended_is_no_lines_writer() {
    let computer = ComputerFixture::new();
    computer.tick();
    computer.commit_file("a.py", LINE, "Add");
    let append = format!("echo '{LINE}' >>a.py");
    let with_details = |details: Value| {
        let (harness, mut records) = bash(&append, "");
        records[1]["toolUseResult"] = details;
        (harness, records)
    };
    let call =
        |output| (Codex, codex_call("exec_command", &json!({"cmd": append}).to_string(), output));
    let item = |status: &str, code: Option<i64>| {
        let item = json!({"type": "CommandExecution", "command": ["sh", "-c", append], "status": status, "exit_code": code});
        (Codex, vec![codex_item(item)])
    };
    let failures = [
        bash(&append, "Exit code 1"),
        bash(&format!("cd missing && {append}"), "Exit code 1"),
        bash(&format!("set -e; false\n{append}"), "Exit code 1"),
        bash(&format!("{append}; ls"), "sh: a.py: Permission denied\na.py"),
        bash(&format!("sed -i '1i {LINE}' a.py | tail"), "sed: 1: invalid command code"),
        with_details(json!({"interrupted": true})),
        with_details(json!({"backgroundTaskId": "b1"})),
        call("Wall time: 0 seconds\nProcess exited with code 1\nOutput:"),
        call("exec command rejected by user"),
        item("failed", Some(2)),
        item("failed", None),
    ];
    let successes = [
        bash(&append, ""),
        call("Wall time: 0 seconds\nProcess exited with code 0\nOutput:"),
        item("completed", Some(0)),
    ];

    for (conversations, expected) in [(&failures[..], 0), (&successes[..], 1)] {
        for conversation in conversations {
            computer.hour.set(0);
            let saved = computer.save("shell", "acme/shop", conversation);
            assert_eq!(computer.why("a.py:1").len(), expected, "{:?}", conversation.1);
            fs::remove_file(saved).unwrap();
        }
    }
}

#[test]
fn a_changed_value_leads_to_the_conversation_that_set_it_with_any_tool() {
    let computer = ComputerFixture::new();
    computer.save("older", "acme/shop", &write("src/price.py", "MAX_ITEMS = 500\n"));
    computer.commit_file("src/price.py", "MAX_ITEMS = 500\n", "Limit");
    let hour = computer.hour.get();
    computer.tick();
    computer.save("reader", "acme/shop", &bash("grep -n 'MAX_ITEMS = 200' src/price.py", ""));
    computer.save("longer", "acme/shop", &bash("sed -i s/500/2000/ src/price.py", ""));
    computer.commit_file("src/price.py", "MAX_ITEMS = 200\n", "Lower");

    for tool in TOOLS {
        computer.hour.set(hour);
        let saved = computer.save(
            "right",
            "acme/shop",
            &tool.record(&replacement("MAX_ITEMS = 500", "MAX_ITEMS = 200")),
        );
        assert_eq!(computer.why("src/price.py:1"), ["right: Line"], "{tool:?}");
        fs::remove_file(saved).unwrap();
    }
    assert_eq!(computer.why("src/price.py:1"), NOTHING);

    computer.hour.set(hour + 9);
    computer.commit_file("src/price.py", "MAX_ITEMS = 500\n", "Raise by hand");
    assert_eq!(computer.why("src/price.py:1"), NOTHING);
}

#[test]
fn a_line_that_a_conversation_wrote_and_then_changed_in_part_is_found() {
    let computer = ComputerFixture::new();
    let (_, mut records) = write("price.py", "call(timeout=30)\n");
    records.extend(bash("sed -i s/30/60/ price.py; sed -i s/60/90/ price.py", "").1);
    computer.save("right", "acme/shop", &(ClaudeCode, records));
    computer.commit_file("price.py", "call(timeout=90)\n", "Add");
    assert_eq!(computer.why("price.py:1"), ["right: Line"]);
}

#[test]
fn a_change_of_white_space_leads_to_the_conversation_that_made_it() {
    let before = ["for row in rows:".to_owned(), "    check(row)".to_owned()];
    let text = |line: &str| format!("{}\n{line}\n", before.join("\n"));
    for (old, new, command) in [
        ("    save_everything(rows)", "save_everything(rows)", None),
        ("print(', '.join(rows))", "print(','.join(rows))", None),
        (
            "print('no such row')",
            "print('no  row here')",
            Some("sed -i 's/no such row/no  row here/' src/price.py"),
        ),
    ] {
        let computer = ComputerFixture::new();
        computer.save("older", "acme/shop", &write("src/price.py", &text(old)));
        computer.commit_file("src/price.py", &text(old), "Add");
        let edit = LineEdit { before: &before, ..replacement(old, new) };
        let records = command.map_or_else(|| TOOLS[0].record(&edit), |command| bash(command, ""));
        computer.save("right", "acme/shop", &records);
        computer.commit_file("src/price.py", &text(new), "Fix");
        assert_eq!(computer.why("src/price.py:3"), ["right: Line"], "{new}");
    }
}

#[test]
fn a_line_that_a_formatter_wrapped_before_the_commit_is_found() {
    let computer = ComputerFixture::new();
    computer.save(
        "right",
        "acme/shop",
        &write("price.py", "total = fetch_price(item, 'EUR', cached=False)\n"),
    );
    computer.commit_file(
        "price.py",
        "total = fetch_price(\n    item,\n    \"EUR\",\n    cached=False,\n)\n",
        "Add",
    );
    for number in 1..=5 {
        assert_eq!(computer.why(&format!("price.py:{number}")), ["right: Line"], "{number}");
    }
}

#[test]
fn lines_that_a_command_only_brought_have_no_writer() {
    let computer = ComputerFixture::new();
    let hour = computer.hour.get();
    computer.tick();
    computer.commit_file("price.py", LINE, "Add");
    for (command, expected) in [
        ("./generate", 1),
        ("git stash pop", 0),
        ("git -C . checkout main -- .", 0),
        ("cp ../old/* .", 0),
    ] {
        let (_, mut records) = bash(command, "");
        let files = json!([{"filePath": "price.py", "hunks": [{"lines": [format!("+{LINE}")]}]}]);
        records[1]["toolUseResult"] = json!({"bashEditDiff": {"files": files}});
        computer.hour.set(hour);
        computer.save("shell", "acme/shop", &(ClaudeCode, records));
        assert_eq!(computer.why("price.py:1").len(), expected, "{command}");
    }
}

#[test]
fn a_subagents_edit_leads_to_the_persons_words() {
    for tool in TOOLS {
        let computer = ComputerFixture::new();
        computer.commit_file("src/price.py", "timeout = 30\n", "Add");
        let edit = tool.record(&replacement("timeout = 30", "timeout = 90"));
        computer.save("right", "acme/shop", &(edit.0, Vec::new()));
        computer.save("agent-1", "acme/shop", &edit);
        computer.commit_file("src/price.py", "timeout = 90\n", "Raise");

        assert_eq!(
            computer.passage("src/price.py:1", ""),
            "You: Refunds fail, so please look into it in right.\n",
            "{tool:?}"
        );
    }
}

#[test]
fn the_conversation_that_ran_git_commit_has_only_committed() {
    let computer = ComputerFixture::new();
    computer.commit_file("price.py", "old_name(item)\n", "Add");
    let hour = computer.hour.get();
    computer.commit_file("price.py", "new_name(item)\n", "Rename the function");
    let id = computer.git("rev-parse --short HEAD");
    let rename = "git ls-files | xargs sed -i s/old_name/new_name/";

    for (command, output, hours_before, expected) in [
        ("git commit -a -F message", format!("[main {id}] Rename"), 0, 1),
        (
            "git -C . commit -qam \"$(cat <<'END'\nRename the function\nEND\n)\"",
            String::new(),
            0,
            1,
        ),
        ("git commit -qam 'Rename the function'", String::new(), 1, 0),
        ("git commit -qam 'Rename the function'", "Exit code 1".to_owned(), 0, 0),
        ("git commit -qam Other; git log --oneline", format!("{id} Rename the function"), 1, 0),
        ("echo git commit -m 'Rename the function'", format!("[main {id}]"), 0, 0),
    ] {
        computer.hour.set(hour - hours_before);
        computer.save(
            "right",
            "acme/shop",
            &(ClaudeCode, [bash(rename, "").1, bash(command, &output).1].concat()),
        );
        assert_eq!(computer.why("price.py:1"), ["right: Committed"][..expected], "{command}");
    }
}

#[test]
fn a_subject_in_a_squash_counts_only_for_a_conversation_that_touched_the_file() {
    let computer = ComputerFixture::new();
    let commit = "git commit -am 'Rename the function'";
    computer.save("right", "acme/shop", &bash(&format!("git add price.py; {commit}"), ""));
    computer.save("elsewhere", "acme/shop", &bash(&format!("git add tax.py; {commit}"), ""));
    computer.commit_file("price.py", LINE, "Clean up (#12)\n\n* Rename the function\n* Other");
    assert_eq!(computer.why("price.py:1"), ["right: Committed"]);
}

#[test]
fn a_conversation_belongs_to_the_repository_that_it_edited() {
    let computer = ComputerFixture::new();
    let hour = computer.hour.get();
    computer.tick();
    computer.commit_file("b.py", LINE, "Add");
    for (folder, path, is_other) in
        [("acme", "shop/b.py", false), ("other", "../acme/shop/b.py", true)]
    {
        let mut records =
            vec![claude("assistant", json!("PRIVATE")), claude("user", json!("Now the shop."))];
        records.extend(write(path, LINE).1);
        computer.hour.set(hour);
        computer.save("right", folder, &(ClaudeCode, records));

        let found = computer.story("b.py:1", "").conversations.remove(0);
        assert_eq!((found.basis, found.is_from_other_project), (MatchBasis::Line, is_other));
        let for_model = found.for_model().to_text("Bob");
        assert!(
            for_model.contains("Now the shop.") && for_model.contains("PRIVATE") != is_other,
            "{for_model}"
        );
    }
}

#[test]
fn another_path_or_a_gone_folder_needs_three_lines_and_half_of_the_file() {
    let by_hand = (0..4).map(|number| format!("written_by_hand({number})\n")).collect::<String>();
    for (folder, path) in [("acme/shop", "draft.py"), ("renamed", "price.py")] {
        for (written, rest, expected) in [
            (THREE_LINES, "", 1),
            ("from __future__ import annotations\n", "", 0),
            (THREE_LINES, &by_hand, 0),
        ] {
            let computer = ComputerFixture::new();
            computer.save("right", folder, &write(path, written));
            computer.commit_file("price.py", &format!("{written}{rest}"), "Add");
            assert_eq!(
                computer.why("price.py:1"),
                ["right: Line"][..expected],
                "{folder} {written} {rest}"
            );
        }
    }
}

#[test]
fn conversations_that_write_the_same_lines_each_keep_their_own_file() {
    let names = ["a", "b", "c"];
    for folder in ["acme/shop", "acme/shop/worktrees/deleted"] {
        for commits_each in [false, true] {
            let computer = ComputerFixture::new();
            computer.write("by-hand.py", THREE_LINES);
            for name in names {
                computer.save(name, folder, &write(&format!("{name}.py"), THREE_LINES));
                computer.write(&format!("{name}.py"), THREE_LINES);
                if commits_each {
                    computer.git(&format!("add {name}.py"));
                    computer.git("commit -m Add");
                }
            }
            let check = |names: &[&str]| {
                for name in names {
                    let found = computer.why(&format!("{name}.py:1"));
                    assert_eq!(found, [format!("{name}: Line")], "{folder} {commits_each}");
                }
                let found = computer.why("by-hand.py:1");
                assert!(found.iter().all(|one| !one.ends_with("Line")), "{folder}: {found:?}");
            };

            check(&names);
            computer.commit("Add");
            check(&names);
            computer.git("rm c.py");
            computer.commit("Delete");
            check(&names[..2]);
        }
    }
}

#[test]
fn a_later_draft_that_is_gone_does_not_take_a_line_from_its_own_file() {
    for own in [write("a.py", THREE_LINES), bash(&format!("cat >a.py <<END\n{THREE_LINES}END"), "")]
    {
        let computer = ComputerFixture::new();
        computer.save("right", "acme/shop", &own);
        computer.save("draft", "acme/shop", &write("draft.py", THREE_LINES));
        computer.commit_file("a.py", THREE_LINES, "Add");
        assert_eq!(computer.why("a.py:1"), ["right: Line"]);
    }
}

#[test]
fn a_gone_worktrees_edit_counts_if_the_commit_removed_its_old_text() {
    let computer = ComputerFixture::new();
    computer.commit_file("src/price.py", "timeout = 30\n", "Add");
    computer.save(
        "right",
        "deleted",
        &TOOLS[0].record(&replacement("timeout = 30", "timeout = 90")),
    );
    computer.commit_file("src/price.py", "timeout = 90\n", "Raise");
    assert_eq!(computer.why("src/price.py:1"), ["right: Line"]);
}

#[test]
fn a_notebooks_line_is_found_in_both_of_its_forms() {
    let cell = "prices = load_prices(\"EUR\")\nplot_histogram(prices)";
    for source in [json!(cell), json!(cell.split_inclusive('\n').collect::<Vec<_>>())] {
        let computer = ComputerFixture::new();
        let call = claude_call(
            "NotebookEdit",
            json!({"notebook_path": "a.ipynb", "new_source": cell}),
            "",
            false,
        );
        computer.save("right", "acme/shop", &(ClaudeCode, call));
        let text = format!("{:#}", json!({"cells": [{"source": source}]}));
        computer.commit_file("a.ipynb", &text, "Plot");

        let number = text.lines().position(|line| line.contains("load_prices")).unwrap() + 1;
        assert_eq!(computer.why(&format!("a.ipynb:{number}")), ["right: Line"]);
    }
}

#[test]
fn words_are_a_guess_only_for_a_question_without_code() {
    let computer = ComputerFixture::new();
    computer.commit_file("refund.py", LINE, "Fix the refund");
    for (name, folder) in [("right", "acme/shop"), ("other", "other"), ("gone", "deleted")] {
        computer.save(name, folder, &(Codex, Vec::new()));
    }
    assert_eq!(computer.why("refund.py:1"), NOTHING);

    let query =
        StoryQuery { question: SearchWords::of("Why the refund?"), ..StoryQuery::default() };
    let story = ChangeStory::find(
        &computer.catalog(),
        &Repository::containing(&computer.shop).unwrap(),
        query,
    );
    let found: Vec<_> =
        story.conversations.iter().map(|found| (found.saved.id.as_str(), found.basis)).collect();
    assert_eq!(found, [("right", MatchBasis::Words)]);
}

#[test]
fn an_uncommitted_line_is_found_whether_or_not_its_file_is_tracked() {
    let computer = ComputerFixture::new();
    computer.save("right", "acme/shop", &write("price.py", LINE));
    computer.write("price.py", LINE);
    for line in ["status", "add price.py"] {
        computer.git(line);
        assert_eq!(computer.why("price.py:1"), ["right: Line"], "{line}");
    }
}

#[test]
fn a_compressed_conversation_is_read_and_a_damaged_one_is_reported() {
    let computer = ComputerFixture::new();
    let patch =
        codex_call("apply_patch", &format!("*** Add File: price.py\n+{LINE}"), "Success. Updated");
    let path = computer.save("right", "acme/shop", &(Codex, patch));
    computer.commit_file("price.py", LINE, "Add");
    let compressed = zstd::encode_all(&fs::read(&path).unwrap()[..], 3).unwrap();
    fs::remove_file(&path).unwrap();

    for (length, found, unreadable) in [(compressed.len(), 1, 0), (compressed.len() / 2, 0, 1)] {
        fs::write(path.with_extension("jsonl.zst"), &compressed[..length]).unwrap();
        let story = computer.story("price.py:1", "");
        assert_eq!((story.conversations.len(), story.unreadable.len()), (found, unreadable));
    }
}

#[cfg(unix)]
#[test]
fn a_linked_folder_is_read_once_and_no_special_file_is_opened() {
    use std::os::unix::fs::symlink;

    let computer = ComputerFixture::new();
    computer.save("right", "acme/shop", &write("price.py", LINE));
    computer.commit_file("price.py", LINE, "Add");
    let projects = computer.home.join("projects");
    fs::rename(projects.join("shop"), computer.home.join("moved")).unwrap();
    for (target, name) in
        [("../moved", "shop"), ("../moved", "again"), (".", "loop"), ("/dev/zero", "zero.jsonl")]
    {
        symlink(target, projects.join(name)).unwrap();
    }
    assert!(
        std::process::Command::new("mkfifo")
            .arg(projects.join("pipe.jsonl"))
            .status()
            .unwrap()
            .success()
    );
    fs::write(projects.join("shop/journal.jsonl"), "{\"type\":\"started\"}\n".repeat(400)).unwrap();

    let story = computer.story("price.py:1", "");
    assert_eq!(story.conversations[0].saved.files.len(), 1);
    assert_eq!(
        story.unreadable,
        ["pipe.jsonl", "zero.jsonl"].map(|name| projects.join(name)).into()
    );
}
