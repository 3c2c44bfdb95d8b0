//! Where a worktree lies, and what it starts with.
//! Spec: §11 "Workers"

use super::*;

#[test]
fn a_worktree_is_outside_the_checkout_and_finds_its_packages() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(
        "mkdir node_modules; echo jest > node_modules/p; echo node_modules/ > .git/info/exclude",
    );
    let (worker, notes) = shop.work("w", "cat ../node_modules/p; touch failing.test.js");
    assert_eq!(worker["result"]["output"], "jest\n");
    assert!(!notes.contains("The worktree"), "{notes}");
    assert_eq!(shop.sh("find . -name '*.test.js'"), "");

    shop.ok("clean w --force");
    shop.assert_nothing_is_left();
    assert_eq!(shop.sh("cat node_modules/p"), "jest\n");
}

#[test]
fn spawn_names_the_unmerged_work_whose_name_it_takes() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "touch merged");
    shop.ok("merge w");
    let (_, notes) = shop.work("w", "echo earlier > a");
    assert!(!notes.contains("keeps its work"), "{notes}");

    let (_, notes) = shop.work("w", "echo later > a");

    let (_, rest) = notes.split_once("keeps its work, as ").unwrap();
    shop.ok(&format!("merge {}", rest.split_once('.').unwrap().0));
    assert_eq!(shop.sh("cat a"), "earlier\n");
}

#[test]
fn the_setup_command_runs_first_and_its_files_are_not_work() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git config messaging.setup 'echo made | tee a built > edited'");
    shop.work("w", "cat built > b; git add -A; git commit -qm all; echo mine > edited");
    shop.ok("merge w --yes");
    assert_eq!(shop.sh("cat *; git log --format=%s -- a built"), "one\nmade\nmine\nfirst\n");
    shop.ok("clean w");

    let tracked =
        "git config --unset messaging.setup; git config -f shared messaging.setup 'touch ~/ran'
        git add shared; git config include.path ../shared";
    for (setting, said) in [
        ("git config messaging.setup 'echo no network; false'", "failed: no network"),
        (tracked, "tracked file shared"),
    ] {
        shop.sh(setting);
        let ran = run(shop.spawning("w", "touch ~/ran"), b"");
        assert!(ran.status != 0 && ran.stderr.contains(said), "{ran:?}");
        shop.ended("w");
        shop.sh("test ! -e ~/ran");
        shop.assert_nothing_is_left();
    }
}

#[test]
fn a_worker_can_start_from_uncommitted_files_which_are_not_merged() {
    let shop = WorktreeE2eFixture::new();
    let before = shop.sh(
        "echo two > a; echo new > n; echo i | tee i > .git/info/exclude; git status --porcelain",
    );
    for (name, script) in
        [("reads", "cat * > b"), ("edits", "echo more >> a"), ("extends", "echo more >> n")]
    {
        let spawn = [
            "spawn",
            "--uncommitted",
            "--wait",
            "--name",
            name,
            "--title",
            name,
            "--",
            "sh",
            "-c",
            script,
        ];
        assert_eq!(run(shop.command(&spawn), b"").status, 0);
    }
    shop.ok("merge reads");
    assert_eq!(
        shop.sh("cat b; git log --format=%s; git status --porcelain"),
        format!("two\nnew\nreads\nfirst\n{before}")
    );

    for (name, file) in [("edits", "a"), ("extends", "n")] {
        let ran = shop.workers(&format!("merge {name}"));
        assert!(ran.stderr.contains(&format!("uncommitted work in {file}; commit")), "{ran:?}");
        shop.sh(&format!("git add {file}; git commit -qm mine"));
        shop.ok(&format!("merge {name}"));
    }
    assert_eq!(shop.sh("cat a n"), "two\nmore\nnew\nmore\n");
    shop.ok("clean");
    shop.assert_nothing_is_left();
}
