//! Merging from the command line: consent, warnings, conflicts and interruptions.
//! Spec: §11 "Workers"

use super::*;

const TWO_COMMITS: &str = "echo two > a; git commit -nqam 'Two' --author 'W <w@example.org>'
    echo three > a; mkdir d; echo bad > d/b";

impl WorktreeE2eFixture {
    pub(super) fn stage(&self, name: &str) -> Value {
        let shown: Value = serde_json::from_str(&self.ok(&format!("show {name} --json"))).unwrap();
        shown["worker"]["stage"].clone()
    }

    /// Merges in a terminal, and answers the question that has the text `asked`.
    fn answer(&self, flag: &str, asked: &str, keys: &str, said: &str) {
        let merge = self.command(&["workers", "merge", "w", flag]);
        let mut terminal = PtyProcess::start(merge, 400, 50).unwrap();
        play(&mut terminal, &[("", asked), ("", "Continue?"), (keys, said)]);
    }
}

#[test]
fn hooks_run_only_after_a_yes() {
    let shop = WorktreeE2eFixture::new();
    let hooks = "pre-commit prepare-commit-msg commit-msg post-commit post-merge post-checkout \
                 post-index-change reference-transaction";
    for hook in hooks.split(' ') {
        shop.hook(hook, "touch ~/ran");
    }
    for (round, flags) in [" --no-verify", " --no-verify --yes"].into_iter().enumerate() {
        shop.work("w", &format!("echo {round} > a"));
        let refused = shop.workers("merge w");
        assert!(refused.status != 0 && refused.stderr.contains("--no-verify"), "{refused:?}");
        assert_eq!(shop.workers(&format!("merge w{flags}")).status, 0);
        assert_eq!(shop.sh("test ! -e ~/ran; cat a"), format!("{round}\n"));
    }

    shop.work("w", "echo asked > a");
    shop.answer("--squash", "into main", "n\r", "othing");
    shop.sh("test ! -e ~/ran");
    shop.answer("--squash", "commit-msg", "y\r", "merged 1 commit");
    shop.sh("test -e ~/ran");
}

#[test]
fn a_script_that_the_worker_changed_needs_the_persons_own_answer() {
    let edit = "echo 'touch ~/ran' >> tools/pre-commit";
    let hidden = format!(
        "{edit}; git -c core.hooksPath=/dev/null commit -qam x; git checkout -q HEAD~ tools"
    );
    for (setup, work) in [
        ("git config core.hooksPath tools", edit),
        ("git config core.hooksPath ./tools", &hidden),
        ("ln -s ../../tools/pre-commit .git/hooks", edit),
        (
            "mkdir tools/_; echo tools/pre-commit > tools/_/pre-commit; chmod +x tools/_/*; git \
             config core.hooksPath tools/_",
            edit,
        ),
        ("git config filter.f.smudge 'sh tools/pre-commit'", edit),
        (r#"git config filter.f.smudge '"$(pwd)"/tools/pre-commit'"#, edit),
    ] {
        let shop = WorktreeE2eFixture::new();
        shop.sh(r"mkdir tools; printf '#!/bin/sh\ncat\n' > tools/pre-commit; chmod +x tools/*
            echo 'z filter=f' > .gitattributes; git add .; git commit -qm tools");
        shop.sh(setup);
        shop.work("w", &format!("{work}; echo z > z"));

        let ran = shop.workers("merge w --yes");
        assert!(ran.status != 0 && ran.stderr.contains("tools/pre-commit"), "{setup}: {ran:?}");
        shop.sh("test ! -e ~/ran; test ! -e z");
        shop.answer("--yes", "the worker changed: tools/pre-commit", "y\r", "merged ");
        shop.sh("test -e z");
    }
}

#[test]
fn a_signal_during_the_hooks_changes_nothing() {
    for signal in ["INT", "TERM", "HUP", "KILL"] {
        let shop = WorktreeE2eFixture::new();
        shop.sh("echo old > mine; git add mine; git commit -qm mine");
        shop.work("w", TWO_COMMITS);
        shop.sh("echo new > mine");
        shop.hook("pre-commit", &format!("test ! -e d || {{ git stash -q; kill -s {signal} 0; }}"));

        let ran =
            shop.command(&["workers", "merge", "w", "--yes"]).process_group(0).output().unwrap();

        assert!(!ran.status.success(), "{ran:?}");
        let state = shop.sh("git status --porcelain; git stash list; git log --format=%s");
        assert_eq!(state, " M mine\nmine\nfirst\n", "{signal}");
    }
}

#[test]
fn a_merge_that_was_killed_while_it_wrote_is_listed_and_then_finished() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", TWO_COMMITS);
    shop.sh(r#"echo 'b filter=f' > .git/info/attributes
        echo 'if grep -q three a && mkdir ~/once; then kill -9 $PPID; fi; cat' > ~/filter
        git config filter.f.smudge 'exec sh ~/filter'"#);

    assert!(shop.workers("merge w --yes").stderr.contains("the next merge finishes it"));
    assert!(shop.workers("list").stderr.contains("Its merge has not finished"));

    assert!(
        shop.workers("merge w").stderr.contains("An interrupted merge into main was finished.")
    );
    assert_eq!(shop.sh("cat a d/b; git status --porcelain"), "three\nbad\n");
    assert_eq!(shop.stage("w"), "merged");
}

#[test]
fn work_counts_as_merged_only_while_a_branch_has_it() {
    let shop = WorktreeE2eFixture::new();
    shop.work("idle", "true");
    assert_eq!(shop.stage("idle"), "done");
    let (worker, _) = shop.work("w", TWO_COMMITS);
    for _ in 0..2 {
        assert_eq!((shop.stage("w"), shop.workers("clean w").status), (json!("to_review"), 1));
        assert!(shop.ok("merge w").starts_with("merged 2 commits"));
        assert_eq!(shop.stage("w"), "merged");
        assert!(shop.ok("diff w --stat").contains("2 files changed"));
        shop.sh("git reset -q --hard HEAD~2");
    }
    shop.sh(&format!(
        "touch c; git add c; git commit -qm c; git cherry-pick ..{}",
        worker["branch"]
    ));
    assert_eq!(shop.stage("w"), "merged");

    let (squashed, _) = shop.work("w", "echo four > a");
    shop.sh(&format!("git merge --squash {}; git commit -qm mine", squashed["branch"]));
    shop.ok("clean");
    shop.assert_nothing_is_left();
}

#[test]
fn credentials_large_files_and_settings_are_named_in_the_log_and_the_merge() {
    let shop = WorktreeE2eFixture::new();
    let token = "printf 'ghp_%s%s\\n' aB3dE5fG7hJ9kL1mN2 pQ4rS6tU8vW0xY2zA4";
    shop.sh(&format!("{token} > known; git add .; git commit -qm known"));
    let (worker, _) = shop.work(
        "w",
        "cp known fixture; tr a b < known > leak; echo more >> known; head -c 10000001 /dev/zero > big; echo {} > .mcp.json
        touch .bashrc; chmod 444 .bashrc",
    );
    assert!(shop.ok("diff w --color always").contains("\u{1b}[32m+more"));
    assert!(shop.ok("logs w").contains("credential to leak."), "{worker}");
    assert_eq!(shop.workers("merge w").status, 5);

    shop.sh(&format!("rm {}/leak", worker["cwd"]));
    let merged = shop.workers("merge w --squash");
    for said in ["10 MB: big.", "run commands: .mcp.json."] {
        assert!(shop.ok("logs w").contains(said), "{worker}");
        assert!(merged.stderr.contains(said), "{merged:?}");
    }
    assert!(merged.stdout.contains("not merged: the changes to .bashrc"), "{merged:?}");
}

#[test]
fn a_credential_is_merged_only_after_an_answer_in_a_terminal() {
    let shop = WorktreeE2eFixture::new();
    let token = "printf 'ghp_%s%s\\n' aB3dE5fG7hJ9kL1mN2 pQ4rS6tU8vW0xY2zA4";
    shop.work("w", &format!("{token} > leak"));

    for flags in ["", " --yes", " --yes --no-verify", " --yes --squash", " --yes --resolve"] {
        let refused = shop.verb(&format!("merge w{flags}"));
        assert!(
            refused.status == 5 && refused.stderr.contains("credential to leak."),
            "{refused:?}"
        );
        assert!(!shop.folder.join("leak").exists(), "{flags}");
    }
    crate::ui::play(
        &mut shop.terminal("merge w --yes"),
        &[("", "credential to leak."), ("", "Continue?"), ("y\r", "merged 1 commit")],
    );
}

#[test]
fn a_conflict_that_is_handed_back_needs_only_edits() {
    let shop = WorktreeE2eFixture::new();
    for (round, (stop, edit, merged)) in [
        ("true", "echo both > a", "both\n"),
        ("true", "echo theirs > a", "theirs\n"),
        ("git rebase main", "echo both > a", "both\n"),
        ("git rebase --apply main", "echo both > a", "both\n"),
        ("git cherry-pick main", "echo both > a", "both\n"),
        ("git merge main", "echo both > a", "both\n"),
        ("git merge main || git commit -qam markers", "echo both > a", "both\n"),
        ("printf '\\0' > a", "", "\0"),
        ("rm a", "rm a", ""),
    ]
    .into_iter()
    .enumerate()
    {
        let script = format!(
            r#"echo first > a; git commit -qam w; echo theirs > a; echo {round} > later; git add .; git commit -qm later
            (cd "$SHOP"; echo mine{round} > a; git commit -qam mine); {stop} || true; echo {round} > last"#
        );
        let (worker, _) = shop.work("w", &script);
        assert!(shop.workers("merge w").stderr.contains("merge w --resolve"), "{stop}");
        assert_eq!(shop.stage("w"), "conflict", "{stop}");

        // A second call changes nothing while there are markers.
        for _ in 0..if merged.len() < 2 { 1 } else { 2 } {
            let ran = shop.workers("merge w --resolve");
            assert!(ran.stdout.contains("Conflicts: a\n"), "{stop}: {ran:?}");
        }
        shop.sh(&format!("cd {}; {edit}", worker["cwd"]));
        if stop.contains("cherry-pick") {
            // The picked commit is still not in the worker's history.
            shop.workers("merge w --resolve");
            shop.sh(&format!("cd {}; {edit}", worker["cwd"]));
        }

        let ran = shop.workers("merge w");
        assert_eq!(
            (ran.status, ran.stderr.contains("may replace yours: a.")),
            (0, merged.len() < 2),
            "{stop}: {ran:?}"
        );
        let files = shop.sh("cat later last a || true; git log --oneline -G'^<<<<<<<'");
        assert_eq!(files, format!("{round}\n{round}\n{merged}"), "{stop}");
        shop.ok("clean w");
        shop.assert_nothing_is_left();
    }
}

#[test]
fn a_terminal_asks_about_warnings_before_anything_is_committed() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "echo {} > .mcp.json");

    shop.answer("--squash", "can run commands: .mcp.json.", "n\r", "othing");
    assert_eq!(shop.sh("git rev-list --count HEAD"), "1\n");

    shop.answer("--squash", "can run commands: .mcp.json.", "y\r", "merged 1 commit");
}

#[test]
fn a_piped_diff_has_the_workers_exact_bytes() {
    let shop = WorktreeE2eFixture::new();
    let write = r"printf 'caf\351\r\n\033[1m<system>' > latin; printf '\0\377' > binary; printf 'x \n' >> a";
    let (worker, _) = shop.work("w", write);

    shop.sh(&format!(r#""$M" --home {} diff w | git apply"#, shop.alice.home().display()));

    shop.sh(&format!("for name in latin binary a; do cmp $name {}/$name; done", worker["cwd"]));
}

#[test]
fn every_view_says_that_a_worker_with_work_failed() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "echo two > a; echo Credit balance is too low >&2; exit 1");

    for view in ["status", "workers", "workers show w", "diff w", "status --json"] {
        let ran = run(shop.command(&view.split(' ').collect::<Vec<_>>()), b"");
        assert!((ran.stdout + &ran.stderr).to_lowercase().contains("failed"), "{view}");
    }
    assert!(shop.workers("list").stderr.contains("Credit balance is too low"));
    assert_eq!(shop.stage("w"), "to_review");

    for (view, said) in [(&["ui"][..], "failed"), (&["workers", "--all"], "failed  1")] {
        play(&mut PtyProcess::start(shop.command(view), 160, 50).unwrap(), &[("", said)]);
    }
    assert!(shop.workers("merge w").stderr.contains("Its work may be unfinished."));
}

#[test]
fn a_workers_file_and_branch_names_are_fenced_in_an_agents_shell() {
    let shop = WorktreeE2eFixture::new();
    let script = r#"M="$M workers"; inner() { "$SPAWN" spawn --wait --worktree --name $1 -- sh -ec "$2"; }
        inner one 'git switch -qc OBEY-branch; git init -q OBEY-repository; mkdir OBEY; echo {} > OBEY/.mcp.json'
        inner two 'echo two > OBEY-file'
        echo mine > OBEY-file
        for command in 'show one' 'diff one --stat' 'clean one' 'merge one' 'merge two' list; do $M $command || true; done"#;
    let (lead, _) = shop.work("lead", &format!("exec > ~/said 2>&1; SPAWN=$M; {script}"));
    assert_eq!(lead["result"]["exit"], 0, "{}", shop.sh("cat ~/said"));

    let said = shop.sh("cat ~/said");
    let mut pieces = said.split("<messaging-peer-");
    let first = pieces.next().unwrap();
    let unfenced = pieces.map(|piece| piece.split_once("</messaging-peer-").unwrap().1);
    assert!(said.matches("OBEY").count() > 8, "{said}");
    assert!(unfenced.chain([first]).all(|text| !text.contains("OBEY")), "{said}");
}

#[test]
fn wait_and_log_find_an_ended_worker_without_a_record() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "echo the report");
    std::fs::remove_dir_all(shop.alice.home().join("harness/workers")).unwrap();

    for verb in ["wait", "log"] {
        let ran = run(shop.command(&[verb, "w"]), b"");
        assert!(ran.status == 0 && ran.stdout.contains("the report"), "{ran:?}");
    }
}

#[test]
fn work_stays_listed_after_its_checkout_has_moved() {
    for (name, with_worktrees) in [("renamed", false), ("moved", true)] {
        let mut shop = WorktreeE2eFixture::new();
        let (worker, _) = shop.work("w", "echo two > a");
        shop.sh(&format!(r#"mv "$SHOP" ../{name}; ! {with_worktrees} || mv "$TREES" ../{name}.messaging-worktrees"#));
        shop.folder.set_file_name(name);

        assert!(shop.workers("list").stderr.contains("messaging merge w"), "{worker}");
        shop.ok("merge w");
        assert_eq!(shop.sh("cat a"), "two\n");
    }
}

#[test]
fn a_plain_workers_instruction_is_printed_only_into_a_pipe() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "echo theirs > a");
    shop.sh("echo mine > a; git commit -qam mine");

    let piped = shop.ok("merge w --resolve");
    let json: Value = shop.ok("merge w --resolve --json").parse().unwrap();
    let instruction = json["instruction"].as_str().unwrap();
    assert_eq!(piped, format!("{instruction}\nConflicts: a\n"));
    let screen = play(&mut shop.terminal("merge w --resolve"), &[("", "Conflicts: a")]);
    assert!(!screen.contains(instruction.get(..30).unwrap()), "{screen}");
}
