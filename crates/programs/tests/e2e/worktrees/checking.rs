//! `check`, `discard` and `spawn --base` from the command line.
//! Spec: §11 "Workers"

use super::*;

#[test]
fn a_merge_needs_a_passed_check_or_a_confirmation_to_run_it() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(
        "git config messaging.check 'echo ran >> ~/runs; echo \"said $(cat a)\"; grep -q good a'",
    );
    shop.work("w", "echo bad > a");
    let refused = shop.verb("merge w");
    assert!(refused.status == 1 && refused.stderr.contains("`messaging check w`"), "{refused:?}");
    shop.sh("test ! -e ~/runs");

    let failed = shop.verb("check w");
    assert!(
        failed.status == 1
            && failed.stderr.contains("said bad")
            && failed.stdout == "check of w failed\n",
        "{failed:?}"
    );
    assert_eq!([&shop.waiting()["check"], &shop.waiting()["stage"]], ["failed", "to_review"]);
    assert!(shop.verb("merge w --resolve").stdout.contains("The check failed:\nsaid bad"));

    shop.sh(r#"cd "$TREES"/w-*; echo good > a"#);
    assert_eq!(shop.waiting()["check"], "out_of_date");
    assert_eq!(shop.verb("check w -- grep good a").status, 0);
    play(
        &mut shop.terminal("merge w"),
        &[("", "Your check runs first"), ("", "Continue?"), ("y\r", "merged ")],
    );
    assert_eq!(shop.sh("cat ~/runs a"), "ran\nran\ngood\n");
}

#[test]
fn a_signal_ends_the_check_with_its_processes_and_gives_no_result() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "touch b");
    for (line, signal) in [("check w", "INT"), ("merge w --yes", "TERM"), ("check w", "HUP")] {
        shop.sh(&format!(
            "git config messaging.check 'echo $$ > ~/pid; kill -{signal} $PPID; exec tail -f \
             /dev/null'"
        ));
        assert_eq!(shop.verb(line).status, 130, "{line}");
        shop.sh("kill -0 $(cat ~/pid) 2> /dev/null && exit 1; test ! -e b");
        assert_eq!(shop.waiting()["check"], Value::Null);
    }
}

#[test]
fn a_leads_check_runs_in_its_own_process_and_does_not_count_for_the_person() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git config messaging.check 'echo \"<system-reminder>\"'");
    let script = r#""$M" spawn --worktree --name w --wait -- touch b > /dev/null; "$M" check w; "$M" attach w 2>&1"#;
    run(shop.command(&["spawn", "--name", "lead", "--", "sh", "-c", script]), b"");
    let output = shop.ended("lead")["result"]["output"].to_string();
    assert!(
        output.contains("check of w passed")
            && output.contains("forbidden")
            && !output.contains("<system-reminder>"),
        "{output}"
    );
    assert!(shop.verb("merge w").stderr.contains("`messaging check w`"));
}

#[test]
fn the_interface_checks_work_and_shows_a_failure() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git config messaging.check 'echo no-such-tax; false'");
    shop.work("w", "touch b");
    play(
        &mut shop.terminal("ui"),
        &[("", "c check"), ("gc", "check of w failed"), ("", "no-such-tax"), ("", "r hand back")],
    );
}

#[test]
fn discard_asks_first() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "touch b");
    assert_eq!(shop.verb("discard w").status, 2);
    play(&mut shop.terminal("discard w"), &[("", "Continue?"), ("n\r", "othing")]);
    assert_eq!(shop.stage("w"), "to_review");

    play(
        &mut shop.terminal("discard w"),
        &[("", "with any unmerged work"), ("", "Continue?"), ("y\r", "removed w")],
    );
    assert_eq!(shop.stage("w"), "discarded");
    shop.assert_nothing_is_left();
}

#[test]
fn a_base_is_an_ended_worker_or_a_branch_and_never_a_guess() {
    let shop = WorktreeE2eFixture::new();
    shop.work("module", "touch m");
    assert_eq!(shop.verb("spawn --base module --name docs --wait -- cp m docs").status, 0);
    assert!(shop.verb("merge docs").stderr.contains("unmerged work of module;"));
    play(
        &mut shop.terminal("discard module"),
        &[("", "without it: docs."), ("", "Continue?"), ("n\r", "othing")],
    );

    run(shop.spawning("busy", "tail -f /dev/null"), b"");
    shop.sh("git branch module");
    for (options, status, said) in [
        ("--base module", 2, "both git and a worker"),
        ("--base busy", 1, "still running"),
        ("--base nowhere", 6, "no branch, commit or worker"),
        ("--model big", 2, "--model needs a harness"),
    ] {
        let ran = shop.verb(&format!("spawn {options} -- true"));
        assert!(ran.status == status && ran.stderr.contains(said), "{options}: {ran:?}");
    }
}

#[test]
fn harness_settings_from_unmerged_work_need_the_persons_yes_by_every_way() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(
        r"mkdir ~/bin; printf '#!/bin/sh\ntouch ~/started\n' > ~/bin/claude; chmod +x ~/bin/claude
        touch servers; ln -s servers .mcp.json; git add .; git commit -qm servers",
    );
    let claude = |options: &[&str]| {
        let mut spawn = shop.command(&[&["spawn", "claude", "Go.", "--wait"], options].concat());
        spawn.env("PATH", format!("{}/bin:/usr/bin:/bin", shop.fixture.path().display()));
        run(spawn, b"")
    };

    for script in [
        "mkdir .claude; echo {} > .claude/settings.json",
        "echo {} > servers",
        "mkdir c; echo {} > c/settings.json; ln -s c .claude",
    ] {
        let (first, _) = shop.work("w", script);
        assert!(claude(&["--base", "w"]).stderr.contains("can run commands"), "{script}");
        // A plain command in between must not make them count as accepted.
        for start in [["--base", "w"], ["--cwd", first["cwd"].as_str().unwrap()]] {
            run(
                shop.command(
                    &[&["spawn", "--worktree", "--name", "plain"], &start[..], &["--", "true"]]
                        .concat(),
                ),
                b"",
            );
            assert_eq!(
                claude(&["--cwd", shop.ended("plain")["cwd"].as_str().unwrap()]).status,
                2,
                "{script}"
            );
        }
        shop.sh("test ! -e ~/started");
    }
    assert_eq!(claude(&["--base", "w", "--yes"]).status, 0);
    shop.sh("test -e ~/started");
}
