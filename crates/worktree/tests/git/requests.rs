//! A request's life: forks, reviewers, and a base that moves on.

use crate::fixture::GitRepoFixture;
use crate::pushes::{at_server, edit, review, shop_with_remote};

const PRIVATE: &str = "echo private > secret; git add secret; git commit -qm private";
/// Merges a branch of the remote in a worktree, where the remote's relative path does not work.
const PULL: &str = r#"git -C "$SHOP" fetch -q; git merge -q --no-edit"#;

fn move_main(shop: &GitRepoFixture, script: &str) {
    shop.sh(&format!(
        "cd ~/team; git switch -q main; {script}; git add .; git commit -qm theirs; git push -q"
    ));
}

/// Returns the lines that the request adds.
fn added(shop: &GitRepoFixture) -> String {
    at_server(shop, "diff main...work | sed -n 's/^+\\([^+]\\)/\\1/p' | tr '\\n' ' '")
}

fn shop_with_fork() -> GitRepoFixture {
    let shop = shop_with_remote();
    shop.sh("git clone -q --bare . ../fork.git; git remote add fork ../fork.git; git fetch -q fork
        git remote set-url --push origin DISABLED; git branch -qu origin/main");
    move_main(&shop, "touch theirs");
    shop
}

#[test]
fn the_branch_goes_where_git_would_push_and_its_base_is_upstreams() {
    for (setting, flag) in [
        ("git config remote.pushDefault fork", ""),
        ("git config remote.pushDefault origin; git config branch.main.pushRemote fork", ""),
        ("true", "--remote=fork"),
        ("git switch -qc feature; git branch -qu fork/main", ""),
        ("git branch -qu fork/main; git config remote.origin.gh-resolved base", ""),
        ("git branch -qu fork/main; git config remote.fork.gh-resolved ../Server", ""),
        ("git branch -qu fork/main", "--base=origin/main"),
    ] {
        let shop = shop_with_fork();
        shop.sh(&format!("git remote set-url origin ./../server.git; {setting}"));
        shop.work("w", "touch b");

        let pushed = &shop.json(&format!("push w --branch=work {flag}"))["pushed"];
        assert_eq!([&pushed["remote"], &pushed["baseRemote"]], ["fork", "origin"], "{setting}");
        assert_eq!(shop.sh("git rev-parse fork/work^"), at_server(&shop, "rev-parse main"));

        shop.sh("git config remote.pushDefault origin; git config branch.main.pushRemote origin; \
                 git branch -qu fork/main");
        shop.resume("w", "touch c");
        assert_eq!(&shop.json("push w")["pushed"], pushed, "{setting}");
        shop.refuses("push w --remote=origin", "is pushed to fork/work");
    }
}

#[test]
fn a_refused_push_does_not_keep_its_remote_and_a_stack_stays_in_the_fork() {
    let shop = shop_with_fork();
    shop.sh("git config --unset remote.origin.pushurl");
    shop.script("../server.git/hooks/pre-receive", "exit 1");
    let worker = shop.work("w", "touch b");
    shop.refuses("push w", "cannot push to origin");
    shop.refuses(
        "push w --remote=frok",
        "\"frok\", but must name one of your remotes: fork, origin",
    );
    shop.sh("git config remote.pushDefault https://me:word@host/r");
    shop.refuses("push w", "pushDefault names an address");
    shop.sh("git config remote.pushDefault fork; git config remote.fork.gh-resolved other/shop");
    shop.refuses("push w", "other/shop has no remote");

    shop.sh("git config --unset remote.fork.gh-resolved");
    shop.ok("push w --branch=work");
    shop.ok(&format!("spawn next --base={} >c", worker.branch()));
    let stacked = shop.json("push next --base=work");
    assert!(stacked["pushed"]["baseRemote"].is_null(), "{stacked}");
}

#[test]
fn a_branch_that_somebody_creates_or_rewinds_during_the_check_is_not_moved() {
    let shop = shop_with_remote();
    shop.work("w", "touch b");
    shop.sh("git config messaging.check 'git -C ~/src/server.git branch -f work main'");
    shop.refuses("push w --branch=work", "somebody has changed its branch work");
    assert_eq!(added(&shop), "");

    at_server(&shop, "branch -D work");
    shop.ok("push w --branch=work --no-verify");
    shop.resume("w", "echo c > c");
    shop.refuses("push w", "somebody has changed its branch work");
    assert_eq!(added(&shop), "");
}

#[test]
fn a_conflict_with_the_base_is_shown_after_a_fetch_and_resolved_against_the_remote() {
    for (persons, is_reviewed, kept) in [
        ("true", false, "both"),
        (PRIVATE, false, "worker"),
        ("true", true, "both"),
        (PRIVATE, true, "both"),
    ] {
        let shop = shop_with_remote();
        shop.hook("pre-commit", "true");
        shop.sh(persons);
        let worker = shop.work("w", &edit(1, "worker"));
        shop.ok("push w --branch=work");
        if is_reviewed {
            review(&shop, &format!("{}; {}", edit(1, "reviewed"), edit(10, "reviewer")));
        }
        move_main(&shop, &edit(1, "theirs"));
        let checkout = shop.state();
        assert_eq!(shop.ok("pushed w"), "Some((true, false))");
        shop.sh("git fetch -q");
        assert_eq!(shop.ok("pushed w"), "Some((true, true))");
        assert_eq!(shop.json("push w")["plan"]["conflicts"][0], "n");

        assert!(shop.ok("push w --resolve").contains("conflict marker: n."));
        shop.sh(&format!(
            "cd {}; sed '/^<<<</,/^====/d; /^>>>>/d' n > m; mv m n; {}",
            worker.folder(),
            edit(1, kept)
        ));
        shop.ok("push w");

        assert_eq!(added(&shop), format!("{kept} {}", if is_reviewed { "reviewer " } else { "" }));
        at_server(&shop, "merge-base --is-ancestor main work");
        assert_eq!((shop.ok("pushed w"), shop.state()), ("Some((true, false))".into(), checkout));
        assert_eq!(
            at_server(&shop, "log -1 --format=%s work"),
            "Merge the base branch into work\n"
        );

        // The person's branch is only behind, which the worker cannot resolve.
        shop.refuses("merge w", "run `git pull` first");
        assert_eq!(shop.ok("pushed w"), "Some((true, false))");
    }
}

#[test]
fn a_conflict_names_unpushed_commits_also_after_the_remote_has_moved() {
    let shop = shop_with_remote();
    shop.sh(PRIVATE);
    shop.work("w", "echo more >> secret");
    move_main(&shop, &edit(1, "theirs"));

    shop.refuses("push w", "It builds on commits that the remote lacks");
}

#[test]
fn a_conflict_with_a_reviewer_is_handed_back() {
    let shop = shop_with_remote();
    shop.sh(PRIVATE);
    shop.work("w", &edit(1, "worker"));
    shop.ok("push w --branch=work");
    review(&shop, &edit(10, "reviewer"));
    shop.resume("w", &format!("{}; {}", edit(1, "again"), edit(10, "mine")));
    shop.refuses("push w", "conflicts with other people's commits");

    assert!(shop.ok("push w --resolve").contains("MERGE_HEAD the other"));
    shop.resume(
        "w",
        "test $(grep -c '^<<<<' n) = 1; sed '/^<<<</,/^====/d; /^>>>>/d' n > m; mv m n; echo end \
         >> n",
    );
    shop.ok("push w");
    assert_eq!(added(&shop), "again reviewer end ");
}

#[test]
fn commits_that_the_worker_pulled_are_not_pushed_as_its_own() {
    for persons in ["true", PRIVATE] {
        let shop = shop_with_remote();
        shop.sh(persons);
        shop.work("w", &edit(1, "worker"));
        move_main(&shop, "touch early");
        shop.ok("push w --branch=work");

        review(&shop, &edit(10, "reviewer"));
        shop.resume("w", &format!("{PULL} origin/work; {}", edit(11, "next")));
        shop.ok("push w");
        assert_eq!(added(&shop), "worker reviewer next ");
        assert_eq!(at_server(&shop, "rev-list --merges work"), "");

        move_main(&shop, &format!("{}; echo colleague > c", edit(1, "theirs")));
        shop.resume("w", &format!("{PULL} -X ours origin/main"));
        let pushed = shop.json("push w");
        assert_eq!(added(&shop), "worker reviewer next ", "{pushed}");
        at_server(&shop, "merge-base --is-ancestor main work");
    }
}

#[test]
fn the_template_is_the_base_branchs_regular_file() {
    let shop = shop_with_remote();
    shop.work("w", "mkdir .github; echo worker > .github/pull_request_template.md");
    for (script, flag, expected) in [
        ("ln -s n pull_request_template.md", "", None),
        (
            r"mkdir docs; printf '\357\273\277---\r\nname: x\r\n---\r\n## Why\r\n' > docs/PULL_REQUEST_TEMPLATE.md",
            "",
            Some("## Why"),
        ),
        ("mkdir .github; echo first > .github/pull-request-template.txt", "", Some("first")),
        (
            "mkdir -p .gitlab/merge_request_templates; echo lab > \
             .gitlab/merge_request_templates/Default.md",
            "--gitlab",
            Some("lab"),
        ),
    ] {
        move_main(&shop, script);
        assert_eq!(shop.json(&format!("push w {flag}"))["plan"]["template"].as_str(), expected);
    }
}

#[test]
fn a_template_is_never_left_out_silently() {
    let shop = shop_with_remote();
    shop.work("w", "echo work > work");
    for (script, warning) in [
        (r"printf '\204Gr\366\337e\223 \200\r\n' >", "because it is not UTF-8"),
        ("seq 9000 >", "larger than 30 kB"),
        ("ln -sf n", "symbolic link"),
    ] {
        move_main(&shop, &format!("{script} pull_request_template.md"));
        let plan = &shop.json("push w")["plan"];
        assert_eq!(plan["template"].as_str(), None);
        assert!(plan["risks"].to_string().contains(warning), "{plan}");
    }
}

#[test]
fn a_reviews_search_marks_the_files_with_any_spelling() {
    let shop = shop_with_remote();
    let script = r"printf '\0' > a; touch b; ln -sf a n; echo Straße > o; echo x > strasse; echo ++ STRASSE > z";
    shop.work("w", script);
    assert_eq!(shop.json("search w straße"), serde_json::json!(["o", "z"]));
}
