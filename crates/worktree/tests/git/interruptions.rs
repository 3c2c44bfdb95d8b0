//! Merges that are killed while they write the checkout.

use crate::fixture::{DIRTY, GitRepoFixture, TWO_COMMITS};

/// Returns a shop whose merge was killed after it had written `a`, and before `d/b`.
fn half_merged() -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.work("w", TWO_COMMITS);
    shop.sh(&format!(
        "{DIRTY}; echo 'b filter=f' > .git/info/attributes
        git config filter.f.smudge 'exec ~/filter'"
    ));
    shop.script("../../filter", "if grep -q three a && mkdir ~/once; then kill -9 $PPID; fi; cat");
    shop.refuses("merge w --confirmed", "has written only some of its files");
    shop
}

#[test]
fn the_next_command_finishes_an_interrupted_merge() {
    for command in ["merge w", "clean w", "spawn next true"] {
        for after in ["true", "mkdir -p d; touch d/b", "rm a"] {
            let shop = half_merged();
            shop.sh(after);

            shop.ok(command);

            let state = shop
                .sh("cat a d/b staged ignored; git status --porcelain; git rev-list --count HEAD");
            assert_eq!(
                state, "three\nbad\n1\n2\n4\nAM staged\n?? untracked\n3\n",
                "{command}: {after}"
            );
        }
    }
}

#[test]
fn an_edit_after_the_interruption_is_named_and_kept() {
    for (edit, named, way_out) in [
        ("mkdir -p d; echo mine > d/b", "d/b", "mv d/b ~"),
        ("rm -rf d; echo mine > d; echo d >> .git/info/exclude", "d", "mv d ~"),
        ("rm .git/index.lock; echo mine > a; git add a; echo three > a", "a", "git reset -q a"),
    ] {
        let shop = half_merged();
        shop.sh(edit);
        let files = "find . -name .git -prune -o -type f -exec cksum {} + | sort; git cat-file blob :a | grep mine || true";
        let before = shop.sh(files);

        for command in ["merge w", "clean w", "clean w --force"] {
            shop.refuses(command, &format!(" {named}; "));
            assert_eq!(shop.sh(files), before);
        }

        shop.sh(way_out);
        assert!(shop.ok("merge w").contains("was finished"));
    }
}

#[test]
fn an_interrupted_merge_is_dropped_once_the_person_has_moved_on() {
    for (after, said) in [
        ("git checkout -q a", "changed nothing"),
        ("git commit -qm mine a", "your checkout has moved on"),
        ("git switch -qc other", "your checkout has moved on"),
    ] {
        let shop = half_merged();
        shop.sh(&format!("rm .git/index.lock; {after}"));
        let before = shop.state();

        let notes = shop.work("next", "true").0["notes"].to_string();

        assert!(notes.contains(said), "{after}: {notes}");
        assert_eq!(shop.state(), before, "{after}");
        assert_eq!(shop.ok("state w"), "[Unmerged]");
    }
}

#[test]
fn another_programs_lock_stops_the_merge_and_stays() {
    let shop = GitRepoFixture::new();
    shop.work("w", TWO_COMMITS);
    shop.sh("touch .git/index.lock");

    for _ in 0..2 {
        shop.refuses("merge w", "index.lock");
    }

    shop.sh("rm .git/index.lock");
    assert!(!shop.ok("merge w").contains("interrupted"));
}
