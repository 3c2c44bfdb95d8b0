//! Which commits a place has, in real repositories.

use std::fs;

use super::computer::ComputerFixture;
use crate::{CodeChange, HistoryLimit};

const LINE: &str = "raise ValueError('the price must be positive', price > 0)\n";

fn filler(name: &str, count: usize) -> String {
    (0..count).map(|number| format!("{name}_{number} = load({number})\n")).collect()
}

#[test]
fn a_line_is_followed_only_through_a_commit_that_also_removed_it() {
    let others = filler("value", 9);
    let wrapped = "raise ValueError(\n    \"the price must be positive\",\n    price > 0,\n)\n";
    for (text, number, expected) in [
        (format!("{others}{LINE}"), 10, "Ada"),
        (format!("{LINE}{others}{LINE}"), 11, "Bob"),
        (format!("if strict:\n    {LINE}{others}"), 2, "Bob"),
        (LINE.replace('\'', "\"") + &others, 1, "Ada"),
        (format!("{wrapped}{others}"), 3, "Ada"),
        (LINE.replace("price must", "price, must") + &others, 1, "Bob"),
        (LINE.replace("price > 0", "pri, ce > 0") + &others, 1, "Bob"),
        (LINE.replace('>', ">=") + &others, 1, "Bob"),
        (LINE.replace('0', "0.5") + &others, 1, "Bob"),
    ] {
        let computer = ComputerFixture::new();
        computer.commit_file("a.py", &format!("{LINE}{others}"), "Ada");
        computer.write("a.py", &text);
        let place = format!("a.py:{number}");
        assert_eq!(computer.subjects(&place), [expected.replace("Bob", "uncommitted")], "{text}");

        computer.commit("Bob");
        assert_eq!(computer.subjects(&place), [expected], "{text}");
    }
}

#[test]
fn white_space_counts_in_strings_and_wherever_it_has_a_meaning() {
    let in_loop = "for row in rows:\n    check(row)\n    save_everything(rows, database)\n";
    // Each case asks about the line that has `save`.
    let meaningful = [
        ("a.py", in_loop, "for row in rows:\n    check(row)\nsave_everything(rows, database)\n"),
        ("a.py", in_loop, "save_everything(rows, database)\nfor row in rows:\n    check(row)\n"),
        ("a.py", "save(\", \".join(row))\n", "save(\",\".join(row))\n"),
        ("a.py", "save('a b')\n", "save('a  b')\n"),
        ("a.py", "save('a\\' b')\n", "save('a\\'b')\n"),
        ("a.py", "x = '''\nsave a, b\n'''\n", "x = '''\nsave a,b\n'''\n"),
        ("a.c", "save('\"', \"a \");\n", "save('\"', \"a\");\n"),
        ("a.c", "save(' ');\n", "save('\t');\n"),
        ("a.js", "save(`${a} ${b}`)\n", "save(`${a}${b}`)\n"),
        ("a.go", "x := `\nsave\n`\n", "x := `\n\tsave\n`\n"),
        ("a.rs", "f::<'a>('\"', \"\nsave\n\");\n", "f::<'a>('\"', \"\n  save\n\");\n"),
        ("a.rb", "x = <<~TEXT\n  a\n  save\nTEXT\n", "x = <<~TEXT\n  a\n    save\nTEXT\n"),
        ("a.yml", "a:\n  b: 1\n  save: 2\n", "a:\n  b: 1\nsave: 2\n"),
        ("a.yml", "save: a, b\n", "save: a,b\n"),
        ("Makefile", "all:\n    save\n", "all:\n\tsave\n"),
        ("a.sh", "save = 1\n", "save=1\n"),
        ("a.unknown", "save\n", " save\n"),
    ];
    let with_tabs = in_loop.replace("    ", "\t");
    let with_crlf = in_loop.replace('\n', "\r\n");
    let layout = [
        ("a.py", in_loop, &with_tabs[..]),
        ("a.py", in_loop, &with_crlf[..]),
        ("a.py", "x = [\n  save,\n]\n", "x = [\n        save,\n]\n"),
        ("a.py", "x = '''\n''' # it's\nsave( 'a b' )\n", "x = '''\n''' # it's\nsave(\"a b\")\n"),
        ("a.c", "/* \" */\nsave(a,b);\n", "/* \" */\nif (a) {\n    save(a, b);\n}\n"),
        ("a.js", "x = /\"/\nsave(a)\n", "x = /\"/\n  save(a);\n"),
        ("a.rs", "fn save(a:&'static str,b:u8);\n", "  fn save(a: &'static str, b: u8);\n"),
        ("a.rb", "x = <<~TEXT\nTEXT\nsave\n", "x = <<~TEXT\nTEXT\n  save\n"),
        ("a.yml", "save: 1 \r\n", "save: 1\n"),
    ];

    for (cases, expected) in [(&meaningful[..], "Bob"), (&layout[..], "Ada")] {
        for (path, old, new) in cases {
            let computer = ComputerFixture::new();
            computer.commit_file(path, old, "Ada");
            computer.write(path, new);
            let place = format!(
                "{path}:{}",
                new.lines().position(|line| line.contains("save")).unwrap() + 1
            );
            assert_eq!(
                computer.subjects(&place),
                [expected.replace("Bob", "uncommitted")],
                "{new}"
            );

            computer.commit("Bob");
            assert_eq!(computer.subjects(&place), [expected], "{new}");
        }
    }
}

#[test]
fn white_space_that_is_changed_back_has_the_newer_commit_also_behind_a_formatter() {
    let computer = ComputerFixture::new();
    for (text, subject) in [
        ("for row in rows:\n  check(row)\n  save(row)\n", "Write"),
        ("for row in rows:\n  check(row)\nsave(row)\n", "Break"),
        ("for row in rows:\n  check(row)\n  save(row)\n", "Fix"),
        ("for row in rows:\n    check(row)\n    save(row)\n", "Indent"),
        ("for row in rows:\n\tcheck(row)\n\tsave( row )\n", "Format"),
    ] {
        computer.commit_file("a.py", text, subject);
    }
    computer.git("mv a.py b.py");
    computer.commit("Rename");
    assert_eq!(computer.subjects("b.py:2"), ["Write"]);
    assert_eq!(computer.subjects("b.py:3"), ["Fix"]);
}

#[test]
fn a_change_of_quotes_is_passed_in_any_file_and_a_change_of_letters_in_none() {
    let table = "  'enabled',\n".repeat(6_000);
    for (attributes, old, new, expected) in [
        ("", table.as_bytes(), table.replace('\'', "\"").as_bytes(), "Ada"),
        ("* -diff", b"name = 'abc'", b"name = \"abc\";", "Ada"),
        ("", b"name = 'caf\xe9'", b"name = \"caf\xe9\"", "Ada"),
        ("", b"name = 'caf\xe9'", b"name = 'caf\xe8'", "Bob"),
    ] {
        let computer = ComputerFixture::new();
        computer.write(".gitattributes", attributes);
        for (bytes, subject) in [(old, "Ada"), (new, "Bob")] {
            fs::write(computer.shop.join("a.py"), bytes).unwrap();
            computer.commit(subject);
        }
        assert_eq!(computer.subjects("a.py"), [expected], "{attributes}");
    }
}

#[test]
fn a_line_that_moved_to_another_file_keeps_its_commit_and_its_old_place() {
    let computer = ComputerFixture::new();
    let others = filler("value", 9);
    computer.commit_file("a.py", &format!("{others}{LINE}"), "Ada");
    computer.write("a.py", &others);
    computer.commit_file("b.py", LINE, "Bob");

    let change = computer.history("b.py:1").unwrap().changes.remove(0);
    assert_eq!(
        (change.commit.unwrap().subject, change.lines.unwrap().range().to_string()),
        ("Ada".into(), "a.py:10".into())
    );
}

#[test]
fn a_range_lists_removals_and_follows_ancestry_despite_the_dates() {
    let computer = ComputerFixture::new();
    let lines = |middle: &str| format!("{}{middle}{}", filler("first", 4), filler("last", 4));
    computer.hour.set(90);
    computer.commit_file("price.py", &lines(""), "Start");
    computer.hour.set(50);
    computer.commit_file("price.py", &lines("cache = PriceCache()\nrate = 1\n"), "Add the cache");
    computer.hour.set(10);
    computer.commit_file("price.py", &lines("rate = 1\n"), "Drop the cache");

    for place in ["price.py:3-7", "price.py", "HEAD:price.py:3-7"] {
        assert_eq!(
            computer.subjects(place),
            ["Drop the cache", "Add the cache", "Start"],
            "{place}"
        );
        assert_eq!(computer.history(place).unwrap().latest(), 1);
    }
    assert_eq!(computer.subjects("price.py:1-3"), ["Start"]);
    assert_eq!(computer.subjects("HEAD~2..HEAD"), ["Drop the cache", "Add the cache"]);

    // The colleague gets only the commit and a range, and must find the same lines.
    let removal = computer.history("price.py:3-7").unwrap().changes.remove(0);
    let repository =
        messaging_worktree::repository::Repository::containing(&computer.shop).unwrap();
    let received = CodeChange::of_commit(
        &repository,
        removal.commit.unwrap(),
        Some(&removal.lines.unwrap().range()),
    );
    assert_eq!(received.lines.unwrap().lines[0].text, "cache = PriceCache()");

    computer.write("price.py", &(filler("new", 20) + &lines("rate = 1\n")));
    assert_eq!(computer.subjects("price.py:23-27"), ["Drop the cache", "Add the cache", "Start"]);
}

#[test]
fn an_author_is_read_through_the_mailmap() {
    let computer = ComputerFixture::new();
    computer.commit_file(".mailmap", "Robert <robert@example.org> <bob@example.org>\n", "Add");
    let commit = computer.history(".mailmap:1").unwrap().changes.remove(0).commit.unwrap();
    assert_eq!(
        [commit.author, commit.email, commit.recorded_email],
        ["Robert", "robert@example.org", "bob@example.org"]
    );
}

#[test]
fn a_list_of_ignored_revisions_is_used_or_else_reported() {
    let computer = ComputerFixture::new();
    computer.commit_file("a.py", "x = y => z\n", "Write");
    computer.commit_file("a.py", "x = (y) => z\n", "Format");
    computer.git("config blame.ignoreRevsFile missing");
    let id = computer.git("rev-parse HEAD");

    for (list, subject, limits) in
        [(&id[..], "Write", vec![]), (&id[..7], "Format", vec![HistoryLimit::IgnoreListUnused])]
    {
        computer.write(".git-blame-ignore-revs", &format!("{list}\n"));
        assert_eq!(computer.subjects("a.py:1"), [subject]);
        assert_eq!(computer.history("a.py:1").unwrap().limits, limits);
    }
}

#[test]
fn a_partial_or_shallow_clone_names_its_limit() {
    let mut computer = ComputerFixture::new();
    computer.write("other.py", "old\n");
    computer.commit_file("a.py", LINE, "Write");
    computer.commit_file("other.py", "new\n", "Other");
    computer.git("config uploadpack.allowFilter true");
    computer.git("clone --no-local --filter=blob:none . ../../partial");
    computer.git("clone --no-local --depth=1 . ../../shallow");

    computer.shop = computer.home.join("partial");
    assert_eq!(computer.subjects("a.py:1"), ["Write"]);
    assert_eq!(computer.history("a.py:1").unwrap().limits, [HistoryLimit::MissingObjects]);
    assert!(computer.history("other.py:1").unwrap_err().remedy().contains("git blame other.py"));
    computer.git("blame other.py");
    assert_eq!(computer.subjects("other.py:1"), ["Other"]);

    computer.shop = computer.home.join("shallow");
    assert!(computer.history("a.py:1").unwrap_err().remedy().contains("--unshallow"));
}

#[cfg(unix)]
#[test]
fn a_filtered_file_gets_its_latest_commit_and_no_program_of_the_repository_runs() {
    let computer = ComputerFixture::new();
    computer.write(".gitattributes", "secret.py filter=a=b\n* diff=x\n");
    computer.git("config filter.a=b.clean >ran;tr_a-y_b-z");
    computer.write("plain.py", &filler("value", 5));
    computer.commit_file("secret.py", LINE, "Hide");
    computer.commit_file("plain.py", &filler("value", 4), "Shorten");
    computer.write("plain.py", &filler("value", 3));
    for key in [
        "diff.x.textconv",
        "diff.x.command",
        "diff.external",
        "core.fsmonitor",
        "gpg.program",
        "core.pager",
    ] {
        computer.git(&format!("config {key} >ran;cat"));
    }
    computer.git("config log.showSignature true");
    let mark = computer.shop.join("ran");
    fs::remove_file(&mark).unwrap();

    assert_eq!(computer.subjects("secret.py:1"), ["Hide"]);
    assert_eq!(
        computer.history("secret.py:1").unwrap().limits,
        [HistoryLimit::Filtered("a=b".into())]
    );
    for place in ["secret.py", "plain.py", "plain.py:1-3", "HEAD", "HEAD~..HEAD"] {
        computer.story(place, "");
        assert!(!mark.exists(), "{place}");
    }
    computer.git("blame secret.py");
    assert!(mark.exists());
}
