//! Worktrees stay usable when their checkout moves or their records are an earlier version's.

use crate::fixture::GitRepoFixture;

#[test]
fn workers_work_is_still_merged_after_the_checkout_is_renamed() {
    for (rename, folder) in [("mv \"$SHOP\" ../store", "src/store"), ("mv \"$SHOP\" ~/far", "far")]
    {
        for records in ["true", "rm -r ~/state"] {
            let mut shop = GitRepoFixture::new();
            let worker = shop.work("w", "echo two > a");
            shop.sh(&format!("{records}; {rename}; echo later > {}/b", worker.folder()));
            shop.cwd = shop.home.join(folder);

            assert_eq!(shop.ok("state w"), "[Unmerged]");
            shop.ok("merge w");
            assert_eq!(shop.sh("cat a b"), "two\nlater\n");
            shop.ok("clean w");
            assert_eq!(shop.sh("git worktree list | sed 1d; ls ~/state/worktrees"), "");
        }
    }
}

#[test]
fn work_of_a_checkout_that_is_not_found_is_named_and_kept() {
    let mut shop = GitRepoFixture::new();
    let worker = shop.work("w", "echo two > a");
    shop.sh("mv \"$SHOP\" ~/far");
    shop.cwd = shop.home.clone();

    assert_eq!(shop.ok("state w"), "[Unreachable]");
    for command in ["diff w", "merge w", "clean w"] {
        shop.refuses(command, worker.branch());
    }

    shop.ok("clean w --force");
    assert_eq!(shop.sh(&format!("git -C far show {}:a", worker.branch())), "two\n");
}

#[test]
fn work_outlives_the_linked_worktree_that_it_started_from() {
    let mut shop = GitRepoFixture::new();
    let main = shop.cwd.clone();
    shop.sh("git worktree add -q ../linked");
    shop.cwd.set_file_name("linked");
    shop.work("w", "echo two > a");
    shop.cwd = main;
    shop.sh("git worktree remove ../linked");

    shop.ok("merge w");
    assert_eq!(shop.sh("cat a"), "two\n");
}

#[test]
fn a_record_in_the_repository_supplies_no_program_and_no_option() {
    for records in ["true", "rm -r ~/state"] {
        let shop = GitRepoFixture::new();
        shop.work("w", "echo two > a; echo '* filter=f' > .gitattributes");
        shop.sh(&format!(
            r#"{records}; cd .git/worktrees/*; echo three > "$(dirname "$(cat gitdir)")/a"
            sed 's|"programs":{{|&"filter.f.clean":"touch ~/ran"|' messaging.json > forged; mv forged messaging.json
            grep -q touch messaging.json; echo "{{\"base\":\"--output=$HOME/ran\"}}" > messaging.progress.json"#
        ));

        assert!(shop.ok("diff w").contains("+three"));
        shop.ok("merge w");
        shop.sh("test ! -e ~/ran");
    }
}

#[test]
fn records_of_a_worktree_that_git_removed_are_deleted_at_the_next_spawn() {
    let shop = GitRepoFixture::new();
    let worker = shop.work("old", "true");
    shop.sh(&format!("git worktree remove {}", worker.folder()));

    shop.work("new", "true");
    assert_eq!(shop.sh("ls ~/state/worktrees | cut -d- -f1"), "new\n");
}
