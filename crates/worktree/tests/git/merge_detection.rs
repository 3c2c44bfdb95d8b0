//! Work counts as merged once a branch has it, under any commits.

use crate::fixture::GitRepoFixture;

/// Returns a shop whose worker has changed two lines in two commits, and that worker's branch.
fn with_work() -> (GitRepoFixture, String) {
    let shop = GitRepoFixture::new();
    shop.sh("seq 20 > a; git commit -qam lines");
    shop.script(
        "../../edit",
        r#"sed "$1s/.*/$2/" a > ~/edited; cat ~/edited > a; git commit -qam "$2""#,
    );
    let worker = shop.work("w", "~/edit 5 five; ~/edit 15 fifteen");
    (shop, worker.branch().to_owned())
}

#[test]
fn squashed_or_rebased_work_is_merged_also_after_its_lines_have_changed() {
    let squash = "git merge -q --squash $W; git commit -qm squashed";
    let rebase = "git cherry-pick $W~2..$W";
    let at_remote = "git update-ref refs/remotes/origin/main HEAD; git reset -q --hard $W~2";
    for arrival in [squash, rebase] {
        for afterwards in ["true", at_remote] {
            let (shop, branch) = with_work();
            shop.sh("~/edit 7 nearby");
            assert_eq!(shop.ok("state w"), "[Unmerged]");

            shop.sh(&format!(
                "W={branch}; {arrival}; ~/edit 5 later; ~/edit 15 later; {afterwards}"
            ));

            assert_eq!(shop.ok("state w"), "[Merged]", "{arrival}; {afterwards}");
            if afterwards != at_remote {
                assert!(shop.ok("merge w").contains("changes nothing"));
            } else {
                shop.refuses("merge w", "pull it instead");
            }
            shop.ok("clean w");
        }
    }
}

#[test]
fn work_that_no_branch_has_whole_is_not_merged() {
    for person in [
        "git cherry-pick $W~",
        "git merge -q --squash $W; ~/edit 5 edited",
        "git checkout -q --detach $W",
        "git checkout -q --detach $W; git commit -q --allow-empty -m look",
        "git checkout -q --detach; git merge -q --squash $W; git commit -qm look",
        "git update-ref refs/remotes/origin/$W $W",
        "git merge -q --squash $W; git commit -qm squashed; \"$DRIVER\" state w; git reset -q --hard HEAD~",
    ] {
        let (shop, branch) = with_work();
        shop.sh(&format!("W={branch}; {person}"));

        assert_eq!(shop.ok("state w"), "[Unmerged]", "{person}");
        shop.refuses("clean w", "is not merged");
    }
}

#[test]
fn an_undoing_is_not_merged_by_a_branch_that_never_had_the_change() {
    let shop = GitRepoFixture::new();
    shop.sh(
        "seq 20 > a; git commit -qam lines; git branch old; seq 21 > a; git commit -qam longer",
    );
    shop.work("w", "seq 20 > a");
    shop.sh("git switch -q old; seq 0 20 > a; git commit -qam other");

    shop.refuses("clean w", "is not merged");
}
