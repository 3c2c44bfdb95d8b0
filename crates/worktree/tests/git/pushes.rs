//! Pushes for a pull request, to a real bare repository.

use serde_json::{Value, json};

use crate::fixture::{DIRTY, GitRepoFixture, TWO_COMMITS};

const LINES: &str = "seq 20 > n; git add n; git commit -qm lines";
pub(crate) const SQUASH: &str = "cd ~/team; git fetch -q; git switch -q main; git merge -q \
                                 --squash origin/work; git commit -qm squashed; git push -q";

pub(crate) fn shop_with_remote() -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.sh(LINES);
    shop.add_remote();
    shop
}

pub(crate) fn at_server(shop: &GitRepoFixture, command: &str) -> String {
    shop.sh(&format!("git -C ../server.git {command}"))
}

/// Returns a script that replaces a line of the file `n`.
pub(crate) fn edit(line: u8, text: &str) -> String {
    format!("sed '{line}s/.*/{text}/' n > n.new; mv n.new n")
}

pub(crate) fn review(shop: &GitRepoFixture, script: &str) {
    shop.sh(&format!(
        "cd ~/team; git fetch -q; git switch -qC work origin/work; {script}; git commit -qam \
         review; git push -q origin work"
    ));
}

fn subjects(pushed: &Value) -> &Value {
    &pushed["plan"]["subjects"]
}

#[test]
fn only_the_workers_commits_are_pushed_and_the_checkout_stays_as_it_is() {
    let shop = shop_with_remote();
    shop.sh("echo private > secret; git add secret; git commit -qm private; git tag -am v v; git config push.followTags true
        cd ~/team; touch theirs; git add theirs; git commit -qm theirs; git push -q");
    shop.work("w", TWO_COMMITS);
    shop.sh(DIRTY);
    let before = shop.state();

    let pushed = shop.json("push w");
    let branch = pushed["pushed"]["branch"].as_str().unwrap();
    assert!(branch.starts_with("w-") && pushed["pushed"]["base"] == "main", "{pushed}");
    assert_eq!(
        at_server(&shop, &format!("log --format=%s,%an {branch}")),
        "Update a, d/b,a\nTwo,W\ntheirs,a\nlines,a\nfirst,a\n"
    );
    shop.sh("! git -C ../server.git cat-file -e $(git rev-parse HEAD:secret)");
    assert_eq!(
        (shop.state(), at_server(&shop, "tag"), shop.ok("state w")),
        (before, String::new(), "[Unmerged]".into())
    );
    assert_eq!(subjects(&shop.json("push w")), &json!([]));
}

#[test]
fn later_work_joins_the_commits_of_reviewers_and_the_fixes_of_hooks() {
    let shop = shop_with_remote();
    shop.hook("pre-commit", "test -e f || exit 0; tr a-z A-Z < f > g; mv g f; git add f");
    shop.work("w", &format!("echo one > f; {}", edit(1, "worker")));
    shop.ok("push w --branch=work");
    review(&shop, &edit(10, "reviewer"));

    for (round, text) in ["two", "three"].into_iter().enumerate() {
        shop.resume(
            "w",
            &format!(
                "echo {text} > f; {}; git commit -nqa {} -m {text}",
                edit(20, text),
                ["", "--amend"][round]
            ),
        );
        let earlier = at_server(&shop, "rev-parse work");
        assert_eq!(subjects(&shop.json("push w")), &json!([text]));
        assert_eq!(at_server(&shop, "rev-parse work^"), earlier);
        assert_eq!(
            at_server(&shop, "show work:f work:n | tr -d '0-9\n'"),
            format!("{}workerreviewer{text}", text.to_uppercase())
        );
    }

    shop.resume("w", &edit(10, "mine"));
    shop.refuses("push w", "conflicts with other people's commits on work in n");
    shop.ok("push w --branch=other");
}

#[test]
fn a_squashed_request_is_merged_after_a_fetch_and_later_work_gets_a_new_branch() {
    for is_reviewed in [false, true] {
        let shop = shop_with_remote();
        shop.work("w", &edit(1, "worker"));
        shop.ok("push w --branch=work");
        if is_reviewed {
            review(&shop, &edit(1, "reviewer"));
        }
        shop.sh(SQUASH);
        assert_eq!(shop.ok("state w"), "[Unmerged]");
        shop.sh("git fetch -q");
        assert_eq!(shop.ok("state w"), "[Merged]");
        assert_eq!(shop.json("push w")["plan"]["merged"], true);

        shop.resume("w", &format!("{}; git commit -qam later", edit(20, "later")));
        let pushed = shop.json("push w");
        let branch = pushed["pushed"]["branch"].as_str().unwrap();
        assert_eq!(
            at_server(&shop, &format!("log --format=%s work..{branch}")),
            "later\nsquashed\n"
        );
        shop.refuses("clean w", "not merged");
    }
}

#[test]
fn the_forges_word_counts_only_for_the_commits_that_its_request_had() {
    for has_later_push in [false, true] {
        let shop = shop_with_remote();
        shop.work("w", &edit(1, "worker"));
        shop.ok("push w --branch=work");
        let head = at_server(&shop, "rev-parse work");
        if has_later_push {
            shop.resume("w", "touch late");
            shop.ok("push w");
        }

        let pushed = shop.json(&format!("push w --merged-head={head}"));
        assert_eq!(pushed["plan"]["merged"], !has_later_push);
        assert_eq!(pushed["pushed"]["branch"] == "work", !has_later_push);
        assert_eq!(shop.ok("state w") == "[Merged]", !has_later_push);
    }
}

#[test]
fn a_resolved_conflict_reaches_the_request_without_the_persons_unpushed_commits() {
    let shop = shop_with_remote();
    shop.work("w", &edit(1, "worker"));
    shop.ok("push w --branch=work");
    shop.sh(&format!(
        "(cd ~/team; {}; git commit -qam theirs; git push -q); git pull -q origin main",
        edit(1, "theirs")
    ));
    shop.sh("touch secret; git add secret; git commit -qm private");
    shop.ok("merge w --resolve");
    shop.resume("w", &format!("seq 20 > n; {}", edit(1, "both")));

    shop.ok("push w");
    assert_eq!(at_server(&shop, "diff --name-only main work"), "n\n");
    assert_eq!(at_server(&shop, "rev-parse work^2"), at_server(&shop, "rev-parse main"));
    assert!(shop.sh("git log main").contains("private"));
    assert!(!at_server(&shop, "log work").contains("private"));
}

#[test]
fn work_that_is_also_merged_locally_is_not_taken_out_of_its_request() {
    let shop = shop_with_remote();
    shop.work("w", "touch b");
    shop.ok("push w --branch=work");
    shop.ok("merge w");
    shop.resume("w", "touch c");
    shop.refuses("push w", "also merged into your own branch");
}

#[test]
fn a_branch_that_is_not_ours_a_bad_name_and_a_missing_remote_are_refused() {
    let shop = GitRepoFixture::new();
    shop.work("w", "echo two > a");
    shop.work("idle", "true");
    shop.refuses("push w", "git remote add origin");
    shop.add_remote();
    at_server(&shop, "branch theirs main");
    shop.sh("echo mine > a; git commit -qam mine");
    shop.work("late", "echo later > a");

    let before = at_server(&shop, "for-each-ref");
    for (line, said) in [
        ("push w --branch=main", "is the base branch"),
        ("push w --branch=main --base=theirs", "already has a branch main"),
        ("push w --branch=theirs", "already has a branch theirs"),
        ("push w --branch=a:b", "not a valid name"),
        ("push w --branch=--force", "not a valid name"),
        ("push w --branch=refs/tags/v", "not a valid name"),
        ("push w --branch=", "not a valid name"),
        ("push w --base=nowhere", "has no branch nowhere"),
        ("push idle", "no work to push"),
        ("push late", "conflicts with the remote's base branch"),
    ] {
        shop.refuses(line, said);
    }
    assert_eq!(at_server(&shop, "for-each-ref"), before);
    shop.sh("git remote set-url origin ../gone");
    shop.refuses("push w", "cannot read origin");
}

#[test]
fn a_repeat_continues_after_a_failed_check_a_refusal_or_a_lost_answer() {
    let shop = shop_with_remote();
    shop.work("w", "touch b");
    shop.sh("git config messaging.check false");
    shop.refuses("push w --branch=work", "the check failed");
    shop.sh("git config messaging.check true");

    shop.script("../server.git/hooks/pre-receive", "echo closed today; exit 1");
    shop.refuses("push w --branch=work", "closed today");
    shop.sh("rm ../server.git/hooks/pre-receive");
    shop.script("../server.git/hooks/post-receive", "kill -9 0");
    assert!(!shop.run("push w").status.success());

    shop.sh("rm ../server.git/hooks/post-receive");
    assert_eq!(subjects(&shop.json("push w")), &json!([]));
    assert_eq!(at_server(&shop, "diff --name-only main work"), "b\n");
}

#[test]
fn the_persons_hook_sees_the_pushed_files_and_the_commits_are_signed() {
    let shop = GitRepoFixture::new();
    shop.script("hooks/pre-push", "ls > ~/seen; test ! -e bad");
    shop.sh("git add .; git commit -qm hooks");
    shop.add_remote();
    shop.script("../sign", r#"cat > /dev/null; echo '[GNUPG:] SIG_CREATED ' >&2; echo >&2; echo '[GNUPG:] SIG_CREATED ' >&2; echo SIGNED"#);
    shop.sh("git config core.hooksPath hooks; git config commit.gpgSign true; git config \
             gpg.program ~/src/sign");

    shop.work("bad", "touch bad; echo true > hooks/pre-push");
    shop.refuses("push bad", "cannot push to origin");
    shop.work(
        "w",
        "mkdir -p .github/workflows; touch b .github/workflows/ci.yml; echo 'exit 0' >> \
         hooks/pre-push",
    );
    let risks = shop.json("push w --branch=work")["plan"]["risks"].to_string();
    assert!(
        risks.contains("worker changed: hooks/pre-push")
            && risks.contains("CI runs: .github/workflows/ci.yml"),
        "{risks}"
    );
    assert_eq!(shop.sh("cat ~/seen"), "a\nb\nhooks\n");
    assert!(at_server(&shop, "cat-file commit work").contains("gpgsig SIGNED"));
}

#[test]
fn git_lfs_files_are_pushed_also_without_hooks() {
    let shop = GitRepoFixture::new();
    shop.sh("git lfs install > /dev/null; git lfs track '*.bin'; git add .; git commit -qm lfs");
    shop.add_remote();
    shop.sh("git remote set-url origin file://$HOME/src/server.git");
    for (name, flag) in [("one", "--no-verify"), ("two", "")] {
        shop.work(name, &format!("echo {name} > big.bin"));
        shop.ok(&format!("push {name} --branch={name} {flag}"));
        assert_eq!(
            shop.sh(&format!(
                "git clone -qb {name} file://$HOME/src/server.git ~/{name}; cat ~/{name}/big.bin"
            )),
            format!("{name}\n")
        );
    }
}

#[test]
fn a_branch_that_no_longer_has_the_work_is_not_ours() {
    for replace in
        ["git push -q origin :work; git push -q origin HEAD:work", "git push -qf origin HEAD:work"]
    {
        let shop = shop_with_remote();
        shop.work("w", "touch b");
        shop.ok("push w --branch=work");
        shop.sh(&format!(
            "cd ~/team; git switch -qc theirs; touch t; git add t; git commit -qm theirs; \
             {replace}"
        ));

        shop.refuses("push w --branch=work", "already has a branch work");
        assert_ne!(shop.json("push w")["pushed"]["branch"], "work");
        shop.sh(&format!("({SQUASH}); git fetch -q"));
        shop.refuses("clean w", "not merged");
    }
}

#[test]
fn the_pushed_branch_is_read_where_it_is_pushed() {
    let shop = shop_with_remote();
    shop.sh("git clone -q --bare . ../fork.git; git -C ../fork.git branch release main; git \
             remote set-url --push origin ../fork.git");
    shop.work("w", "touch b");
    shop.refuses("push w --branch=release", "already has a branch release");

    shop.ok("push w --branch=work");
    shop.resume("w", "touch c");
    shop.ok("push w");
    assert_eq!(shop.sh("git -C ../fork.git diff --name-only main work"), "b\nc\n");
    shop.sh("git remote set-url --push --add origin ../server.git");
    shop.refuses("push w", "several addresses");
}

#[test]
fn commits_that_the_worker_pulled_are_neither_shown_nor_merged_as_its_own() {
    for persons in ["true", "touch private; git add private; git commit -qm private"] {
        let shop = shop_with_remote();
        shop.sh(&format!(
            "{persons}; cd ~/team; touch theirs; git add theirs; git commit -qm theirs; git push \
             -q"
        ));
        let worker = shop.work(
            "w",
            "touch b; git add b; git commit -qm b; git -C \"$SHOP\" fetch -q; git merge -q \
             --no-edit origin/main",
        );

        assert_eq!(worker.observed("files"), "A b");
        assert_eq!(shop.ok("diff w").matches("diff --git").count(), 1);
        assert!(shop.ok("merge w").contains("builds on commits of your remote"));
        assert_eq!(shop.sh("git show --format= --name-only"), "b\n");
    }
}
