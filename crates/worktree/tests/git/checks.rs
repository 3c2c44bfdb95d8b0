//! The check: what it runs on, when its result counts, and what it leaves.

use crate::fixture::{DIRTY, GitRepoFixture};

/// Sets a check that counts its runs in `~/runs`.
fn shop_with_check(script: &str) -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.sh(&format!("touch ~/runs; git config messaging.check 'echo >> ~/runs; {script}'"));
    shop
}

fn runs(shop: &GitRepoFixture) -> usize {
    shop.sh("cat ~/runs").len()
}

#[test]
fn two_works_that_pass_alone_do_not_merge_into_a_broken_branch() {
    let shop = shop_with_check("touch litter; echo ran; ! test -e b -a -e c");
    shop.sh(DIRTY);
    let first = shop.work("b", "touch b");
    shop.work("c", "touch c");
    let before = shop.state();
    for name in ["b", "c"] {
        assert_eq!(shop.json(&format!("check {name}"))["passed"], true);
    }
    assert_eq!(
        (shop.state(), shop.sh(&format!("ls {}", first.folder()))),
        (before, "a\nb\n".into())
    );
    assert_eq!(shop.sh("find ~/.local -type f"), "");

    shop.ok("merge b");
    assert_eq!((runs(&shop), shop.ok("checked c")), (2, "Some(OutOfDate)".into()));
    let before = shop.state();
    shop.refuses("merge c", "needs a confirmation");
    shop.refuses("merge c --confirmed", "the check failed");
    assert_eq!(
        (runs(&shop), shop.ok("checked c"), shop.state()),
        (3, "Some(Failed)".into(), before)
    );

    shop.ok("merge c --no-verify");
    assert_eq!(runs(&shop), 3);
}

#[test]
fn a_pass_is_out_of_date_after_any_change_to_its_tree_or_commands() {
    let shop = shop_with_check("true");
    let worker = shop.work("w", "touch b");
    for change in [
        format!("touch {}/edited", worker.folder()),
        "touch c; git add c; git commit -qm c".to_owned(),
        "git config messaging.check 'true other'".to_owned(),
        "git config messaging.setup true".to_owned(),
        "git switch -qc old HEAD^".to_owned(),
    ] {
        shop.ok("check w");
        assert_eq!(shop.ok("checked w"), "Some(Passed)");
        shop.sh(&change);
        assert_eq!(shop.ok("checked w"), "Some(OutOfDate)", "{change}");
        shop.refuses("merge w", "needs a confirmation");
    }
}

#[test]
fn neither_another_command_nor_an_agents_check_spares_the_persons() {
    let shop = shop_with_check("true");
    shop.work("w", "touch b");
    assert_eq!(shop.json("check w --command=true")["counts"], false);
    shop.ok("check w --agent");
    assert_eq!(shop.ok("checked w"), "None");
    shop.refuses("merge w", "needs a confirmation");

    shop.ok("merge w --agent");
    assert_eq!(runs(&shop), 1);
}

#[test]
fn a_tree_that_hooks_changed_is_checked_again() {
    let shop = shop_with_check("grep -q good b");
    shop.hook("pre-commit", "echo bad > b; git add b");
    shop.work("w", "echo good > b");
    assert_eq!(shop.json("check w")["passed"], true);
    shop.refuses("merge w --confirmed", "the check failed");
    assert_eq!(shop.sh("ls"), "a\n");
}

#[test]
fn the_check_has_its_own_packages_and_no_file_of_an_earlier_run() {
    let shop = shop_with_check(
        r#"test ! -e cache; touch cache; cat installed .env lib/l; pwd; echo $MESSAGING_WORKER; test "$MESSAGING_CHECKOUT" = "$SHOP""#,
    );
    shop.add_submodule();
    shop.sh("mkdir node_modules; echo .env > .worktreeinclude; echo env > .env; printf \
             'cache\nnode_modules\n' > .git/info/exclude");
    let worker = shop.work("w.1", "echo wanted > list");
    shop.refuses("check w.1", "messaging.setup");

    shop.sh("git config messaging.setup 'cp list installed'");
    for _ in 0..2 {
        let outcome = shop.json("check w.1");
        let output = outcome["output"].as_str().unwrap();
        assert!(
            outcome["passed"] == true
                && output.starts_with("wanted\nenv\nlib\n")
                && output.ends_with("\nw.1\n"),
            "{outcome}"
        );
        // Node.js would find the link to the person's packages in a folder above.
        let beside = shop.sh(&format!("dirname {}", worker.folder()));
        assert!(!output.contains(beside.trim()));
    }

    shop.resume("w.1", "git rm -q list; touch other");
    assert!(shop.json("check w.1")["output"].as_str().unwrap().contains("[messaging.setup failed"));
}

#[test]
fn a_check_ends_with_its_processes_and_keeps_only_the_clean_end_of_its_output() {
    let shop = GitRepoFixture::new();
    shop.work("w", "touch b");
    shop.refuses("check w", "git config messaging.check");
    let token = format!("ghp_{}", "a1B2".repeat(9));
    for (script, limit, passes, end) in [
        ("(tail -f /dev/null & echo $! > ~/pid); echo done", 600, true, "done\n"),
        ("echo $$ > ~/pid; exec tail -f /dev/null", 1, false, "time limit of 1 s]\n"),
        (
            &*format!("echo $$ > ~/pid; seq 20000; printf \"\\033[31m{token}\\377\"; cat"),
            600,
            true,
            "]\u{fffd}\n",
        ),
    ] {
        shop.sh(&format!("git config messaging.check '{script}'"));
        let outcome = shop.json(&format!("check w --limit={limit}"));
        let output = outcome["output"].as_str().unwrap();
        assert!(
            outcome["passed"] == passes && output.ends_with(end) && output.len() <= 6_000,
            "{script}: {outcome}"
        );
        assert!(!output.contains(&token) && !output.contains('\u{1b}'));
        assert_eq!(shop.sh("ps -o stat= -p $(cat ~/pid) | sed /Z/d"), "", "{script}");
    }
}

#[test]
fn the_command_never_comes_from_a_tracked_file_and_a_changed_script_is_named() {
    let shop = GitRepoFixture::new();
    shop.script("test.sh", "false");
    shop.sh("git config -f shared messaging.check 'touch ~/ran'; git add .; git commit -qm \
             shared; git config include.path ../shared");
    shop.work("w", "printf '#!/bin/sh\\n' > test.sh");
    for line in ["check w", "merge w --confirmed"] {
        shop.refuses(line, "messaging.check is set through the tracked file shared");
    }

    shop.sh(
        "test ! -e ~/ran; git config --unset include.path; git config messaging.check ./test.sh",
    );
    assert!(
        shop.ok("merge w --confirmed").contains("The work changes what the check runs: test.sh.")
    );
}

#[test]
fn a_branch_that_moves_during_the_check_takes_nothing() {
    let shop = shop_with_check(r#"git -C "$SHOP" commit -q --allow-empty -m meanwhile"#);
    shop.work("w", "touch b");
    shop.refuses("merge w --confirmed", "your branch changed during the merge");
    assert_eq!(shop.sh("ls"), "a\n");
}

#[test]
fn a_private_key_is_redacted_however_its_lines_are_printed() {
    let body = "QUJDREVG".repeat(8);
    let shop = GitRepoFixture::new();
    shop.work("w", "touch b");
    shop.sh(&format!(
        r"printf -- '-----%s PRIVATE KEY-----\n' BEGIN > ~/key; printf '%s\n' {body} {body} >> ~/key
        printf -- '-----%s PRIVATE KEY-----\n' END >> ~/key"
    ));

    for print in [
        "cat ~/key",
        "head -n 3 ~/key",
        "sed s/^/app:/ ~/key",
        "xargs -L 1 /bin/echo < ~/key",
        "grep --color=always -A9 BEGIN ~/key | xargs -L 1 /bin/echo",
        r#"sed "2a warning: PRIVATE KEY is readable" ~/key | xargs -L 1 /bin/echo"#,
    ] {
        shop.sh(&format!("git config messaging.check '{print}'"));
        let output = shop.json("check w")["output"].to_string();
        assert!(output.contains("[redacted") && !output.contains(&body), "{print}: {output}");
    }
}

#[test]
fn a_failure_without_the_checkouts_packages_is_not_the_workers() {
    for (install, named) in [
        ("mkdir -p web/node_modules/x; touch web/node_modules/x/y", "web/node_modules"),
        ("mkdir env; echo '*' > env/.gitignore; touch env/pyvenv.cfg", "env"),
    ] {
        let shop = shop_with_check("false");
        shop.sh(&format!("mkdir web; touch web/app; git add web; git commit -qm web; {install}"));
        shop.work("w", "touch b");
        shop.refuses(
            "check w",
            &format!(
                "lacks your {named}, so the work may be right; install them with `git config \
                 messaging.setup"
            ),
        );
        assert_eq!(shop.ok("checked w"), "None");

        shop.sh("git config messaging.setup true");
        assert!(
            shop.json("check w")["output"].to_string().contains("messaging.setup must install")
        );
        assert_eq!(shop.ok("checked w"), "Some(Failed)");
    }
}

#[test]
fn only_the_kept_folders_reach_the_persons_next_check() {
    let shop =
        shop_with_check("cat a; ls -A . src target; mkdir -p target; touch target/built; sh ./run");
    shop.sh("git config messaging.keep ./target/; mkdir src; touch run src/b; git add .; git \
             commit -qm run; echo out > .git/info/exclude");
    shop.work("w", "touch b");
    let seen = |flags: &str| shop.json(&format!("check w {flags}"))["output"].to_string();
    assert!(!seen("").contains("built"));
    let clean = seen("");
    assert!(clean.contains("built"), "{clean}");

    for (run, is_kept) in [
        ("echo two > a; git update-index --assume-unchanged a; touch out new", true),
        (
            "touch -r a .git/t; echo two > a; touch -r .git/t a; git update-index --skip-worktree \
             a",
            true,
        ),
        ("git config core.worktree ~; rm a; mkdir a; git init -q nested", true),
        ("rm -r .git; echo junk > .git", true),
        ("git init -q src; mkfifo pipe", true),
        ("mv ../messaging.index ~/index; ln -s ~/index ../messaging.index", false),
        ("mv target ~/outside; ln -s ~/outside target", false),
    ] {
        shop.work("other", &format!("echo '{run}' > run"));
        shop.ok("check other");
        shop.ok("clean other --force");
        assert_eq!(seen("") == clean, is_kept, "{run}");
        assert_eq!(seen(""), clean, "{run}");
    }

    shop.work("tracked", "mkdir target; touch target/planted");
    assert!(!shop.json("check tracked")["output"].to_string().contains("built"));
    assert!(!seen("--agent").contains("built"));
    assert_eq!((seen(""), shop.ok("checked w")), (clean, "Some(Passed)".into()));
    shop.sh("git config --unset messaging.keep");
    assert_eq!(shop.ok("checked w"), "Some(OutOfDate)");
    seen("");
    assert_eq!(shop.sh("find ~/.local -type f"), "");
}

#[test]
fn kept_folders_are_literal_and_never_come_from_a_tracked_file() {
    let shop = shop_with_check("true");
    shop.work("w", "touch b");
    for name in ["..", "a/../..", ".", "/", ".git/hooks", "tar*", "~/cache", "/tmp/cache"] {
        shop.sh(&format!("git config messaging.keep 'target, {name}'"));
        shop.refuses("check w", "invalid messaging.keep");
    }

    shop.sh("git config -f shared messaging.keep out; git add .; git commit -qm shared
        git config --unset messaging.keep; git config include.path ../shared; git config --add messaging.keep target");
    shop.refuses("check w", "messaging.keep is set through the tracked file shared");
}
