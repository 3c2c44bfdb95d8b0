//! What becomes of the files that a worker leaves.

use crate::fixture::GitRepoFixture;

#[test]
fn a_file_stays_under_the_filter_that_it_started_with() {
    for hide in [
        "rm d/.gitattributes",
        "echo '* -filter' >> d/.gitattributes",
        r#"echo '* -filter' > "$SHOP/.git/info/attributes""#,
    ] {
        let shop = GitRepoFixture::new();
        shop.sh("git config filter.crypt.clean 'tr a-z n-za-m'; git config filter.crypt.smudge 'tr a-z n-za-m'
            mkdir d; echo 's* filter=crypt' > d/.gitattributes; echo one > d/s; git add .; git commit -qm secret");

        let worker =
            shop.work("w", &format!(r#"{hide}; echo two | tee d/s d/plain > 'd/s [*] "é\'"#));

        let stored = shop
            .sh(&format!(r#"B={}; git show $B:d/s $B:'d/s [*] "é\' $B:d/plain"#, worker.branch()));
        assert_eq!(stored, "gjb\ngjb\ntwo\n", "{hide}");
    }
}

#[test]
fn a_submodules_pointer_is_shown_and_merges_once_the_person_has_its_commit() {
    let commit = "(cd lib; echo two > l; git commit -qam two)";
    for ignore in ["none", "all"] {
        for work in [commit.to_owned(), format!("{commit}; git add -f lib; git commit -qm pointer")]
        {
            let shop = GitRepoFixture::new();
            shop.add_submodule();
            shop.sh(&format!(
                "git config -f .gitmodules submodule.lib.ignore {ignore}; git commit -qam ignore"
            ));
            let worker = shop.work("w", &work);
            assert_eq!(worker.observed("files"), "M lib");
            assert!(shop.ok("diff w").contains("+Subproject commit"));

            let refusal = String::from_utf8(shop.run("merge w").stderr).unwrap();
            assert!(refusal.contains("your submodule lib lacks"), "{refusal}");
            shop.refuses("clean w", "lib");

            shop.sh(refusal.split('`').nth(1).unwrap());
            assert!(shop.ok("merge w").contains(r#""outside":[]"#));
            shop.ok("clean w");
            assert_eq!(shop.sh("git submodule -q update --no-fetch; cat lib/l"), "two\n");
        }
    }
}

#[test]
fn a_workers_old_submodule_does_not_undo_the_persons_newer_one() {
    let shop = GitRepoFixture::new();
    shop.add_submodule();
    let worker = shop.work("w", "echo two > a");
    shop.sh("(cd lib; git commit -q --allow-empty -m newer); git commit -qam newer");
    shop.ok("merge w");

    shop.sh(&format!("echo three > {}/a", worker.folder()));
    shop.ok("merge w");

    assert_eq!(shop.sh("cat a; git status --porcelain"), "three\n");
}

#[test]
fn every_kind_of_index_and_repository_keeps_the_workers_edits() {
    for layout in [
        "git config core.splitIndex true; git update-index --split-index",
        "git config index.version 4",
        "git sparse-checkout init --cone --sparse-index",
        "rm -rf .git; git init -qb main --object-format=sha256; git add .; git commit -qm first",
        "git config uploadpack.allowFilter true; mv \"$SHOP\" ~/origin; cd ~
        git clone -q --sparse --filter=blob:none \"file://$HOME/origin\" \"$SHOP\"",
    ] {
        let shop = GitRepoFixture::new();
        shop.sh("mkdir d e; echo one > d/b; echo other > e/c; git add .; git commit -qm folders");
        shop.sh(layout);

        let worker = shop
            .work("w", "touch staged; git add staged; echo two > a; mkdir -p d; echo new > d/new");

        assert_eq!(worker.observed("files"), "M a, A d/new, A staged", "{layout}");
        shop.ok("merge w");
        assert_eq!(
            shop.sh("git show HEAD:a HEAD:d/new; git status --porcelain"),
            "two\nnew\n",
            "{layout}"
        );
    }
}
