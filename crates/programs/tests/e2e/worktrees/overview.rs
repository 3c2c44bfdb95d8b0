//! What a terminal shows of several workers, and `diff` with paths and a pager.
//! Spec: §11 "Workers"

use super::*;

impl WorktreeE2eFixture {
    /// Runs a command in a terminal of 80 columns, and returns the screen that it leaves.
    fn screen(command: Command) -> String {
        let mut terminal = PtyProcess::start(command, 80, 60).unwrap();
        assert!(terminal.ended().unwrap().success());
        terminal.wait_for_text("").unwrap().trim_end().to_owned()
    }

    fn screen_of(&self, args: &str) -> String {
        Self::screen(self.command(&args.split(' ').collect::<Vec<_>>()))
    }
}

#[test]
fn status_shows_six_workers_in_18_lines_and_each_by_one_name() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git config messaging.check 'test ! -e bad'");
    let report = format!("printf 'Done.\\n\\033[2J{}'", "word ".repeat(40));
    shop.work("tax", &format!("touch b c; {report}"));
    shop.work("coupons", &format!("touch bad; {report}"));
    shop.work("crash", "touch d; exit 3");
    shop.work("search", "echo two > a");
    shop.work(&"long".repeat(15), "touch e");
    assert_eq!(run(shop.spawning("running", "sleep 600"), b"").status, 0);
    shop.sh("echo three > a; git commit -qam three");
    let statuses =
        ["check tax", "check coupons", "merge search"].map(|args| shop.verb(args).status);
    assert_eq!(statuses, [0, 1, 1]);

    let status = shop.screen_of("status");

    assert!(status.lines().count() <= 18, "{status}");
    let rows: Vec<_> =
        status.lines().map(|row| row.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
    for start in [
        "conflict search messaging merge search --resolve",
        "NAME REPO STATE FILES CHECK AGE REPORT",
        "tax the shop to review 2 passed",
        "coupons the shop to review 1 failed",
        "crash the shop failed 1",
        "search the shop conflict 1",
        "running the shop working",
        "alice@laptop",
    ] {
        assert!(rows.iter().any(|row| row.starts_with(start)), "{start}\n{status}");
    }
    assert!(shop.screen_of("status --verbose").contains("Daemon "));
    assert!(shop.verb("status").stdout.contains("Daemon\t"));

    let id = shop.sh(r#"basename "$TREES"/tax-*"#);
    for args in
        ["status", "workers --all", "wait tax", "merge tax --yes", "workers clean tax --yes"]
    {
        let screen = shop.screen_of(args);
        assert!(screen.contains("tax") && !screen.contains(id.trim()), "{args}\n{screen}");
    }
    shop.ok("stop running");
}

#[test]
fn diff_takes_paths_as_git_does() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("mkdir src; touch src/old; git add .; git commit -qm src");
    shop.work("w", "echo 1 > src/x.rs; echo 2 > src/y.lock; echo 3 > x.rs; echo 4 > ./-p");
    let absolute = format!("{}/x.rs", shop.folder.display());

    for (folder, paths, expected) in [
        (".", &["src/"][..], "src/x.rs src/y.lock"),
        (".", &["*.rs"], "src/x.rs x.rs"),
        (".", &["./src", ":!*.lock"], "src/x.rs"),
        (".", &["-p"], "-p"),
        (".", &["missing"], ""),
        ("src", &["x.rs"], "src/x.rs"),
        ("src", &["../x.rs"], "x.rs"),
        ("src", &[&absolute], "x.rs"),
    ] {
        let mut diff = shop.command(&[&["diff", "w", "--"], paths].concat());
        diff.current_dir(shop.folder.join(folder));
        let ran = run(diff, b"");

        let files: Vec<_> =
            ran.stdout.lines().filter_map(|line| line.strip_prefix("+++ b/")).collect();
        assert_eq!((ran.status, files.join(" ").as_str()), (0, expected), "{paths:?}: {ran:?}");
    }
}

#[test]
fn diff_gives_escaped_text_to_gits_pager_outside_the_repository() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", r"printf '\tx\033[2J\n' > b");
    shop.sh("git config core.pager 'echo \"core in $(pwd)\"; cat'");

    let paged = shop.screen_of("diff w");
    assert!(paged.starts_with("core in /\n") && paged.contains("+    x[U+001B][2J"), "{paged}");
    assert!(!shop.screen_of("diff w --no-pager").contains("core in"));
    assert!(!shop.verb("diff w").stdout.contains("core in"));

    for (value, start) in
        [("echo own", "own"), ("false", "diff --git"), ("no-such-pager 2>/dev/null", "diff --git")]
    {
        shop.sh(&format!("git config pager.diff '{value}'"));
        assert!(shop.screen_of("diff w").starts_with(start), "{value}");
    }
}

#[test]
fn a_worker_cannot_choose_or_write_the_pager() {
    for setting in [
        "git config core.pager ./pager",
        "git config core.pager pager",
        r#"git config core.pager "sh '$(echo "$TREES"/w-*)/pager'""#,
        "git config -f team core.pager 'touch ~/ran'; git add team; git commit -qm team; git config include.path ../team",
        "git config extensions.worktreeConfig true; git config --worktree core.pager 'touch ~/ran'",
    ] {
        let shop = WorktreeE2eFixture::new();
        shop.work("w", r"printf '#!/bin/sh\ntouch ~/ran\n' > pager; chmod +x pager");
        shop.sh(setting);
        let folder = shop.sh(r#"printf %s "$TREES"/w-*"#);

        let mut diff = shop.command(&["diff", "w"]);
        diff.current_dir(&folder).env("PATH", format!(".:{folder}:/usr/bin:/bin"));
        let screen = WorktreeE2eFixture::screen(diff);

        assert!(screen.contains("+touch ~/ran"), "{setting}\n{screen}");
        assert!(!shop.fixture.path().join("ran").exists(), "{setting}");
    }
}

#[test]
fn the_next_step_after_handing_back_to_a_plain_command_is_the_merge() {
    for (work, stage) in [("echo two > a", "conflict"), ("touch bad", "to_review")] {
        let shop = WorktreeE2eFixture::new();
        shop.sh("git config messaging.check 'test ! -e bad'");
        shop.work("w", work);
        shop.sh("echo three > a; git commit -qam three");
        assert_eq!(shop.verb("merge w --yes").status, 1);
        assert_eq!(shop.waiting()["next"], "messaging merge w --resolve");

        shop.verb("merge w --resolve");

        assert_eq!(
            [&shop.waiting()["stage"], &shop.waiting()["next"]],
            [stage, "messaging merge w"]
        );
    }
}
