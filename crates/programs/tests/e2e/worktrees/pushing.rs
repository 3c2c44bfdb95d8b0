//! `pr` from the command line and the interface, with a remote that is no forge.
//! Spec: §11 "Workers"

use super::*;

const LINK: &str = "https://forge.example/o/r/compare/main...work";

fn shop_with_remote() -> WorktreeE2eFixture {
    let shop = WorktreeE2eFixture::new();
    shop.sh(&format!(
        r"git clone -q --bare . ~/server.git; git remote add origin ~/server.git
        printf '#!/bin/sh\necho {LINK}\n' > ~/server.git/hooks/post-receive; chmod +x ~/server.git/hooks/*"
    ));
    shop
}

fn pushed(shop: &WorktreeE2eFixture) -> String {
    shop.sh("git -C ~/server.git branch --format='%(refname:short)' --no-merged main")
}

#[test]
fn pushed_work_is_listed_with_its_link_and_needs_nobody_until_it_changes() {
    let shop = shop_with_remote();
    shop.work("w", "touch b");
    let unconfirmed = shop.verb("pr w");
    assert!(
        unconfirmed.status == 2 && unconfirmed.stderr.contains("  Update b\n"),
        "{unconfirmed:?}"
    );
    play(
        &mut shop.terminal("pr w"),
        &[("", "Push 1 commit to the branch w-"), ("", "Continue?"), ("n\r", "othing was")],
    );
    assert_eq!(pushed(&shop), "");

    assert_eq!(
        shop.verb("pr w --branch work --yes").stdout,
        format!("pushed 1 commit to origin/work\n{LINK}\n")
    );
    assert_eq!(shop.verb("pr w").stdout, format!("origin/work has all the work\n{LINK}\n"));
    assert_eq!(
        [&shop.waiting()["stage"], &shop.waiting()["pullRequest"]["url"]],
        ["to_review", LINK]
    );
    assert_eq!(shop.alice.json(&["status"])["needs"], json!([]));
    assert!(shop.verb("status").stdout.contains(LINK));

    shop.sh(r#"cd "$TREES"/w-*; touch c"#);
    assert_eq!(shop.alice.json(&["status"])["needs"][0]["command"], "messaging pr w");
}

#[test]
fn a_credential_or_a_changed_hook_needs_an_answer_in_a_terminal() {
    let token = format!("ghp_{}", "a1B2".repeat(9));
    for (script, said) in [
        (format!("echo {token} > b"), "credential"),
        (format!("echo {token} > b; git add b; git commit -qm b; echo clean > b"), "credential"),
        (format!("touch b; git add b; git commit -qm {token}"), "credential"),
        (format!("touch b; git add b; git commit -qm b --author '{token} <a@b>'"), "credential"),
        (format!("echo {token} | iconv -t UTF-16 > b"), "credential"),
        ("head -c 11000000 /dev/zero > b".to_owned(), "10 MB"),
        ("echo true >> hooks/pre-push".to_owned(), "hooks/pre-push"),
        ("touch .lfsconfig".to_owned(), ".lfsconfig"),
    ] {
        let shop = shop_with_remote();
        shop.sh(r"mkdir hooks; printf '#!/bin/sh\n' > hooks/pre-push; chmod +x hooks/*; git add .; git commit -qm hooks
            git push -q origin main; git config core.hooksPath hooks");
        std::fs::write(shop.fixture.path().join("script"), &script).unwrap();
        shop.work("w", ". ~/script");

        let refused = shop.verb("pr w --yes --no-verify");
        assert!(
            refused.status == 5
                && refused.stderr.contains(said)
                && !refused.stderr.contains(&token),
            "{script}: {refused:?}"
        );
        assert_eq!(pushed(&shop), "");
        play(
            &mut shop.terminal("pr w --yes"),
            &[("", said), ("", "Continue?"), ("y\r", "pushed ")],
        );
    }
}

#[test]
fn the_interface_pushes_after_its_question() {
    let shop = shop_with_remote();
    shop.work("w", "touch b");
    play(
        &mut shop.terminal("ui"),
        &[("", "P pr"), ("gP", "Continue?"), ("y", LINK), ("", "Nothing needs you")],
    );
    assert!(pushed(&shop).starts_with("w-"));
}

#[test]
fn the_plan_shows_files_whole_messages_and_other_authors_also_with_yes() {
    let shop = shop_with_remote();
    shop.work(
        "w",
        "git rm -q a; touch b; git add b; git commit -qm Subject -m Body --author 'W \
         <w@example.org>'; echo '[redacted]'",
    );

    let shown = shop.verb("pr w --yes");

    let expected =
        "Commits:\n  Subject\n\n    Body\n    Author: W <w@example.org>\nFiles:\n  D a\n  A b\n";
    assert!(shown.status == 0 && shown.stderr.contains(expected), "{shown:?}");
}

#[test]
fn a_finding_asks_again_after_the_hooks_in_the_command_and_the_interface() {
    let shop = shop_with_remote();
    shop.hook("commit-msg", &format!("echo ghp_{} >> $1", "a1B2".repeat(9)));
    shop.work("w", "touch b");

    assert_eq!(shop.verb("pr w --yes").status, 5);
    play(
        &mut shop.terminal("pr w"),
        &[
            ("", "Continue?"),
            ("y\r", "may add a credential"),
            // The first question is still on the screen.
            ("", "credential.\nContinue?"),
            ("n\r", "othing was"),
        ],
    );
    let mut interface = shop.terminal("ui");
    play(&mut interface, &[("", "P pr"), ("gP", "Continue?"), ("y", "Push it anyway")]);
    assert_eq!(pushed(&shop), "");
    play(&mut interface, &[("y", LINK)]);
}

#[test]
fn resolving_work_in_review_never_merges_it() {
    let shop = shop_with_remote();
    shop.work("w", "echo worker > a");
    shop.verb("pr w --branch work --yes");
    let main = shop.sh("git rev-parse main");
    let refused = shop.verb("merge w --resolve --yes");
    assert!(refused.status == 1 && refused.stderr.contains("is in review"), "{refused:?}");

    shop.sh("git clone -q ~/server.git ~/team; cd ~/team; echo theirs > a; git commit -qam \
             theirs; git push -q; cd \"$SHOP\"; git fetch -q");
    assert_eq!(shop.waiting()["requestConflicts"], true);
    assert!(shop.verb("merge w --resolve --yes").stdout.contains("Conflicts: a"));
    assert_eq!(shop.waiting()["next"], "messaging pr w");

    shop.sh(r#"cd "$TREES"/w-*; echo both > a"#);
    assert_eq!(shop.verb("pr w --yes").status, 0);
    assert_eq!((shop.sh("git rev-parse main"), &shop.waiting()["inReview"]), (main, &json!(true)));
}

#[test]
fn a_check_that_fails_on_the_remotes_branch_is_handed_back_against_that() {
    for verb in ["merge", "pr"] {
        let shop = shop_with_remote();
        shop.work("w", "touch b");
        shop.sh(
            "git config messaging.check '! ls b c'; git clone -q ~/server.git ~/team; cd ~/team
            touch c; git add c; git commit -qm theirs; git push -q",
        );
        assert!(shop.verb("pr w --yes").stderr.contains("messaging pr w --resolve"));
        assert_eq!(shop.waiting()["next"], "messaging pr w --resolve");

        let resolved = shop.verb(&format!("{verb} w --resolve"));
        assert!(format!("{resolved:?}").contains(".messaging-worktrees/w-"), "{resolved:?}");
        assert_eq!(shop.sh(r#"cd "$TREES"/w-*; ls b c"#), "b\nc\n", "{verb}");
        assert_eq!(shop.waiting()["next"], "messaging pr w");

        shop.sh("git config messaging.check 'ls b c'");
        assert!(shop.verb("check w").stderr.contains("run `git pull` first"));
        shop.sh("git pull -q origin main");
        assert_eq!(shop.verb("check w").status, 0);
    }
}

#[test]
fn a_list_starts_no_git_for_each_checked_or_pushed_worker() {
    let shop = shop_with_remote();
    shop.sh(r#"git config messaging.check true; mkdir ~/bin
        printf '#!/bin/sh\necho >> ~/calls\nexec %s "$@"\n' "$(command -v git)" > ~/bin/git; chmod +x ~/bin/git"#);
    for (name, command) in
        [("a", "check a"), ("b", "check b"), ("c", "pr c --yes"), ("d", "pr d --yes")]
    {
        shop.work(name, &format!("mkdir new; touch new/{name}"));
        assert_eq!(shop.verb(command).status, 0);
    }
    shop.sh("git gc -q");
    let mut status = shop.command(&["--json", "workers"]);
    let path = format!("{}/bin:{}", shop.fixture.path().display(), std::env::var("PATH").unwrap());
    status.env("PATH", path);

    status.output().unwrap();
    shop.sh("rm ~/calls");
    let listed = String::from_utf8(status.output().unwrap().stdout).unwrap();

    assert_eq!([listed.matches("\"passed\"").count(), listed.matches("inReview").count()], [4, 2]);
    assert!(shop.sh("cat ~/calls").len() <= 8);
    shop.sh(r#"cd "$TREES"/a-*; echo more > new/a"#);
    assert_eq!(shop.waiting()["check"], "out_of_date");
}
