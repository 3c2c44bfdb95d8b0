//! Replaying a worker's commits: the person's hooks and settings, filters, warnings and interruptions.
//! Spec: §11 "Workers"

use super::*;

/// Leaves a staged, an edited, an untracked and an ignored file.
const DIRTY: &str = "echo 1 > staged; git add staged; echo 2 >> staged; echo 3 > untracked
    echo ignored >> .git/info/exclude; echo 4 > ignored";
const STATE: &str = "git rev-parse HEAD; git ls-files -s; git status --porcelain --ignored; ls -R; grep -r . * | sort";
const TWO_COMMITS: &str = "echo two > a; git commit -nqam 'Two' --author 'W <w@example.org>'
    echo three > a; mkdir d; echo bad > d/b";

impl Shop {
    fn stage(&self, name: &str) -> Value {
        let shown: Value = serde_json::from_str(&self.ok(&format!("show {name} --json"))).unwrap();
        shown["worker"]["stage"].clone()
    }

    /// Merges in a terminal, and answers the question that has the text `asked`.
    fn answer(&self, flag: &str, asked: &str, keys: &str, said: &str) {
        let merge = self.command(&["workers", "merge", "w", flag]);
        let mut terminal = Terminal::start(merge, 400, 50).unwrap();
        play(&mut terminal, &[("", asked), ("", "Continue?"), (keys, said)]);
    }
}

#[test]
fn each_commit_is_replayed_with_the_persons_hooks_and_signature() {
    for (flags, subjects) in
        [("", "Update a, d/b a\nTwo W\n"), (" --squash", "Two a\n"), (" -m All", "All a\n")]
    {
        let shop = Shop::new();
        let (worker, _) = shop.work("w", TWO_COMMITS);
        shop.sh(r#"echo mine > c; git add c; git commit -qm mine; git tag before
            printf '#!/bin/sh\ncat > /dev/null; echo >&2; echo "[GNUPG:] SIG_CREATED " >&2; echo signed\n' > ~/gpg
            chmod +x ~/gpg; git config gpg.program ~/gpg; git config commit.gpgSign true"#);
        shop.hook("commit-msg", r#"printf '\nChecked: yes\n' >> "$1""#);
        shop.hook("pre-commit", "if test -e d/b; then echo formatted > d/b; git add d/b; fi");
        let before = shop.sh(&format!("{DIRTY}; git status --porcelain"));

        shop.ok(&format!("merge w --yes{flags}"));
        assert_eq!(shop.sh("git log --format='%s %an' --grep Checked before.."), subjects);
        assert!(shop.sh("git cat-file commit HEAD").contains("gpgsig signed"));
        assert_eq!(shop.sh("git status --porcelain"), before);
        assert!(shop.sh("git branch --merged").contains("worker-w-"));
        let own = shop.sh(&format!("cd {}; cat c d/b; git status --porcelain", worker["cwd"]));
        assert_eq!(own, "mine\nformatted\n");
        shop.ok("clean w");
    }
}

#[test]
fn a_refused_commit_leaves_the_checkout_as_it_was() {
    let shop = Shop::new();
    shop.work("w", TWO_COMMITS);
    shop.sh(DIRTY);
    let before = shop.sh(STATE);
    for (hook, script, said) in [
        ("pre-commit", "echo never; false", "never"),
        ("pre-commit", "! grep -r bad d", "d/b:bad"),
        ("pre-commit", "test ! -e d || { echo fixed | tee a > d/b; false; }", "are saved in"),
        ("pre-commit", "git add -A", "a hook added your uncommitted work"),
        ("prepare-commit-msg", "! grep Update $1", "Update a"),
        ("commit-msg", "! grep Update $1", "Update a"),
    ] {
        shop.hook(hook, script);
        let ran = shop.workers("merge w --yes");
        assert!(ran.status != 0 && ran.stderr.contains(said), "{script}: {ran:?}");
        assert_eq!(shop.sh(STATE), before, "{script}");
        shop.sh(&format!("rm .git/hooks/{hook}"));
    }

    shop.sh("echo 'b filter=f' > .git/info/attributes; git config filter.f.required true
        git config filter.f.clean cat; git config filter.f.smudge false");
    assert!(shop.workers("merge w").stderr.contains("smudge filter f failed"));
    assert!(shop.workers("merge w --message=").stderr.contains("message is empty"));
    assert_eq!(shop.sh(STATE), before);
}

#[test]
fn hooks_run_only_after_a_yes() {
    let shop = Shop::new();
    let hooks = "pre-commit prepare-commit-msg commit-msg post-commit post-merge post-checkout post-index-change reference-transaction";
    hooks.split(' ').for_each(|hook| shop.hook(hook, "touch ~/ran"));
    for (round, flags) in ["", " --no-verify", " --no-verify --yes"].into_iter().enumerate() {
        shop.work("w", &format!("echo {round} > a"));
        let ran = shop.workers(&format!("merge w{flags}"));
        assert_eq!(ran.stderr.contains("hooks did not run"), flags.is_empty(), "{ran:?}");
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
            "mkdir tools/_; echo tools/pre-commit > tools/_/pre-commit; chmod +x tools/_/*; git config core.hooksPath tools/_",
            edit,
        ),
        ("git config filter.f.smudge 'sh tools/pre-commit'", edit),
        (r#"git config filter.f.smudge '"$(pwd)"/tools/pre-commit'"#, edit),
    ] {
        let shop = Shop::new();
        shop.sh(r"mkdir tools; printf '#!/bin/sh\ncat\n' > tools/pre-commit; chmod +x tools/*
            echo 'z filter=f' > .gitattributes; git add .; git commit -qm tools");
        shop.sh(setup);
        shop.work("w", &format!("{work}; echo z > z"));

        let ran = shop.workers("merge w --yes");
        assert!(ran.status != 0 && ran.stderr.contains("tools/pre-commit"), "{setup}: {ran:?}");
        shop.sh("test ! -e ~/ran; test ! -e z");
        shop.answer("--yes", "the worker changed: tools/pre-commit", "y\r", "merged ");
        shop.sh("test -e ~/ran");
    }
}

#[test]
fn an_interrupted_merge_is_undone_at_once_or_by_the_next_command() {
    let pause = "echo $PPID > ~/git; cat ~/gate > /dev/null";
    for (place, stop, kills_git, is_merged) in [
        ("pre-commit", Signal::INT, true, false),
        ("pre-commit", Signal::KILL, true, false),
        ("pre-commit", Signal::KILL, false, true),
        ("post-commit", Signal::KILL, true, true),
        ("smudge", Signal::KILL, true, false),
        ("smudge", Signal::KILL, false, false),
    ] {
        let case = format!("{place} {stop:?} {kills_git}");
        let shop = Shop::new();
        shop.work("w", TWO_COMMITS);
        let status = shop.sh(&format!("{DIRTY}; mkfifo ~/gate; git status --porcelain"));
        shop.sh("echo 'b filter=f' > .git/info/attributes");
        match place {
            "smudge" => drop(shop.sh(&format!("git config filter.f.smudge '{pause}; cat'"))),
            hook => shop.hook(hook, &format!("if test -e d; then {pause}; fi")),
        }
        let before = shop.sh(STATE);

        let mut merge = shop.command(&["workers", "merge", "w", "--yes"]);
        let mut merge = merge.process_group(0).stderr(Stdio::null()).spawn().unwrap();
        let gate =
            std::fs::File::options().write(true).open(shop.house.path().join("gate")).unwrap();
        match kills_git {
            true => kill_process_group(Pid::from_child(&merge), stop).unwrap(),
            false => merge.kill().unwrap(),
        }
        assert!(!merge.wait().unwrap().success());
        if kills_git && place == "smudge" {
            shop.sh("kill -9 $(cat ~/git)");
        }
        drop(gate);
        assert!(stop == Signal::KILL || shop.sh(STATE) == before, "{case}");

        shop.sh("rm .git/info/attributes");
        let ran = shop.workers("clean w");
        assert_eq!(ran.status == 0, is_merged, "{case}: {ran:?}");
        if !is_merged {
            assert_eq!(shop.sh(STATE), before, "{case}: {ran:?}");
            shop.ok("merge w --no-verify");
        }
        assert_eq!(shop.sh("cat a; git status --porcelain"), format!("three\n{status}"), "{case}");
    }
}

#[test]
fn any_signal_but_a_kill_undoes_the_merge_and_names_what_a_hook_left_stashed() {
    for signal in ["INT", "TERM", "HUP"] {
        let shop = Shop::new();
        shop.sh("echo old > mine; git add mine; git commit -qm mine");
        shop.work("w", TWO_COMMITS);
        shop.sh("echo new > mine");
        shop.hook(
            "pre-commit",
            &format!("test ! -e d || {{ git stash -qk; kill -s {signal} 0; }}"),
        );

        let ran =
            shop.command(&["workers", "merge", "w", "--yes"]).process_group(0).output().unwrap();
        let told = String::from_utf8_lossy(&ran.stderr);
        assert!(told.contains("stopped and undone") && told.contains("work in mine"), "{told}");
        assert_eq!(shop.sh("git status --porcelain; git log --format=%s"), "mine\nfirst\n");
    }
}

#[test]
fn what_the_person_did_after_a_killed_merge_stays() {
    for (after, state) in [
        ("echo mine > a", "mine\n M a\nfirst\n"),
        ("echo mine > a; git add a", "mine\nM  a\nfirst\n"),
        ("echo mine > a; git commit -nqm mine a", "mine\nmine\nTwo\nfirst\n"),
        ("git update-ref refs/remotes/origin/main HEAD", "two\nTwo\nfirst\n"),
    ] {
        let shop = Shop::new();
        shop.work("w", TWO_COMMITS);
        shop.hook("pre-commit", "test ! -e d || kill -9 0");
        shop.command(&["workers", "merge", "w", "--yes"]).process_group(0).status().unwrap();
        assert!(shop.workers("list").stderr.contains("Its merge has not finished"));
        shop.sh(after);
        let told = shop.workers("clean w --force").stderr;
        assert!(
            told.contains(if state.contains("Two") { "may have left" } else { "was undone" }),
            "{told}"
        );
        assert_eq!(shop.sh("cat *; git status --porcelain; git log --format=%s"), state);
    }
}

#[test]
fn work_counts_as_merged_only_while_a_branch_has_it() {
    let shop = Shop::new();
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
    let shop = Shop::new();
    let token = "printf 'ghp_%s%s\\n' aB3dE5fG7hJ9kL1mN2 pQ4rS6tU8vW0xY2zA4";
    shop.sh(&format!("{token} > known; git add .; git commit -qm known"));
    let (worker, _) = shop.work(
        "w",
        "cp known leak; echo more >> known; head -c 10000001 /dev/zero > big; echo {} > .mcp.json
        touch .bashrc; chmod 444 .bashrc",
    );
    assert!(shop.ok("diff w --color always").contains("\u{1b}[32m+more"));
    let merged = shop.workers("merge w");
    for said in ["credential to leak.", "10 MB: big.", "run commands: .mcp.json."] {
        assert!(shop.ok("logs w").contains(said), "{worker}");
        assert!(merged.stderr.contains(said), "{merged:?}");
    }
    assert!(merged.stdout.contains("not merged: the changes to .bashrc"), "{merged:?}");
}

#[test]
fn filters_and_drivers_that_need_the_checkout_work_from_spawn_to_merge() {
    for files in ["%A %O %B", r#"\"%A\" '%O' \"%B\""#] {
        let shop = Shop::new();
        shop.sh(&format!(
            r#"echo 'tr a-z n-za-m' > .git/crypt; echo 'git merge-file --union "$@"' > .git/driver
            git config filter.f.clean 'sh .git/crypt'; git config filter.f.smudge 'sh .git/crypt'
            git config filter.f.required true; git config merge.m.driver "sh .git/driver {files}"
            mkdir d; echo 's filter=f merge=m' > d/.gitattributes; echo one > d/s; git add .; git commit -qm s"#
        ));
        let (worker, _) =
            shop.work("w", "cat d/s; echo two >> d/s; git commit -qam two; echo theirs > a");
        assert_eq!(
            (&worker["result"]["output"], &worker["result"]["exit"]),
            (&json!("one\n"), &json!(0))
        );
        shop.sh("echo mine | tee a >> d/s; git commit -qam mine");

        assert!(shop.workers("merge w").stderr.contains("your branch in a;"));
        shop.workers("merge w --resolve");
        shop.sh(&format!("cd {}; echo both > a", worker["cwd"]));
        shop.ok("merge w");
        let stored = shop.sh("cat a d/s; git cat-file blob HEAD:d/s; git status --porcelain");
        assert_eq!(stored, "both\none\ntwo\nmine\nbar\ngjb\nzvar\n");
    }
}

#[test]
fn a_conflict_that_is_handed_back_needs_only_edits() {
    let shop = Shop::new();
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
            assert!(ran.stdout.contains(": a. "), "{stop}: {ran:?}");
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
fn a_sparse_checkout_a_split_index_and_odd_names_merge() {
    for setting in [
        "git sparse-checkout init --cone",
        "git config core.splitIndex true",
        "git config core.autocrlf true",
    ] {
        let shop = Shop::new();
        shop.sh("mkdir d; echo one > d/b; git add .; git commit -qm d");
        shop.work(
            "w",
            r#"echo two > d/b; rm a; mkdir a; touch a/c ./-x ':(top)*' "$(printf 'new\nline')""#,
        );
        shop.sh(&format!(
            "{setting}; touch c; git add c; git commit -qm c; touch -t 200001010000 a"
        ));
        shop.ok("merge w");
        assert_eq!(
            shop.sh("git show HEAD:d/b HEAD:a/c; git status --porcelain"),
            "two\n",
            "{setting}"
        );
    }
}
