//! The review shows or names all that a merge brings.

use crate::fixture::GitRepoFixture;

const TOKEN: &str = "$(printf 'ghp_%s%s' aB3dE5fG7hJ9kL1mN2 pQ4rS6tU8vW0xY2zA4)";

#[test]
fn content_that_only_an_earlier_commit_has_is_named() {
    let shop = GitRepoFixture::new();
    for (round, (first, then, named)) in [
        ("echo hidden > b", "rm b", Some("b")),
        ("echo hidden >> a", "git checkout -q HEAD~ a", Some("a")),
        ("echo hidden > c", "echo shown > c", Some("c")),
        ("head -c 10000001 /dev/zero > d", "echo shown > d", Some("d")),
        ("echo shown > e", "echo more >> e", None),
    ]
    .into_iter()
    .enumerate()
    {
        shop.work(
            "w",
            &format!("{first}; git add .; git commit -qm first; {then}; echo {round} > round"),
        );

        for said in [shop.ok("diff w"), shop.ok("merge w")] {
            let listed = said
                .split_once("--squash leaves out: ")
                .and_then(|(_, rest)| rest.split('.').next());
            assert_eq!(listed, named, "{said}");
        }
    }
}

#[test]
fn a_squash_brings_no_earlier_content_and_warns_of_none() {
    let shop = GitRepoFixture::new();
    let worker = shop
        .work("w", &format!("echo {TOKEN} > b; git add b; git commit -qm b; rm b; echo two > a"));
    assert!(worker.0["warnings"].to_string().contains("credential to b."));

    assert!(shop.ok("merge w --squash").contains(r#""warnings":[]"#));
    assert_eq!(shop.sh("git log --oneline -- b"), "");
}

#[test]
fn a_credential_in_any_place_is_merged_only_with_the_persons_answer() {
    const MESSAGE: &str = "a commit's message or author";
    for (script, place) in [
        (format!("echo {TOKEN} > b"), "b"),
        (format!("echo {TOKEN} > b; git add b; git commit -qm b; echo clean > b"), "b"),
        (format!("echo {TOKEN} | iconv -t UTF-16 > b"), "b"),
        (format!("yes $(printf %0999d 0) | head -n 11000 > b; echo {TOKEN} >> b"), "b"),
        (format!("echo two > a; git commit -qam Two -m {TOKEN}"), MESSAGE),
        (format!("echo two > a; git commit -qam Two --author \"{TOKEN} <a@b>\""), MESSAGE),
        (format!("touch {TOKEN}; git add .; git commit -qm Add"), "a file's name"),
    ] {
        let shop = GitRepoFixture::new();
        shop.work("w", &script);
        let before = shop.state();
        let finding = format!("may add a credential to {place}.");

        shop.refuses("merge w --no-verify", &finding);
        assert_eq!(shop.state(), before, "{script}");
        assert!(shop.ok("merge w --confirmed").contains(&finding), "{script}");
        assert_ne!(shop.state(), before, "{script}");
    }
}

#[test]
fn a_credential_that_a_hook_adds_is_not_merged() {
    for (hook, script, place) in [
        ("pre-commit", format!("echo {TOKEN} >> a; git add a"), "a."),
        ("commit-msg", format!("echo {TOKEN} >> \"$1\""), "a commit's message"),
    ] {
        let shop = GitRepoFixture::new();
        shop.hook(hook, &script);
        shop.work("w", "echo two > a");

        shop.refuses("merge w --confirmed", &format!("may have added a credential to {place}"));
        assert_eq!(shop.sh("cat a"), "one\n");
    }
}

#[test]
fn a_file_that_the_worker_marks_as_lfs_is_named_and_arrives() {
    let shop = GitRepoFixture::new();
    shop.sh("git lfs install --skip-repo");
    shop.work("w", "echo 'run.sh filter=lfs' > .gitattributes; echo hidden > run.sh");

    for said in [shop.ok("diff w"), shop.ok("merge w")] {
        assert!(said.contains("does not show their content: run.sh."), "{said}");
    }
    assert_eq!(shop.sh("cat run.sh; git status --porcelain"), "hidden\n");
}

#[test]
fn a_fixture_with_markers_merges_if_its_attribute_lengthens_the_real_ones() {
    let fixture = r"printf '<<<<<<< ours\n=======\n>>>>>>> theirs\n' > fixture";
    let attribute = "echo 'fixture conflict-marker-size=32' > .gitattributes";
    for (person, work) in [(attribute, "true"), ("true", attribute)] {
        let shop = GitRepoFixture::new();
        shop.sh(&format!("{person}; git add .; git commit -q --allow-empty -m attribute"));
        let worker = shop
            .work("w", &format!("{work}; {fixture}; git add .; git commit -qm fixture; touch b"));
        assert!(shop.ok("merge w").contains("as 2 commits"));

        shop.sh(&format!(
            "echo mine >> fixture; git commit -qam mine; cd {}; echo theirs >> fixture",
            worker.folder()
        ));
        shop.ok("merge w --resolve");
        shop.refuses("merge w", "conflicts in fixture are unresolved");

        shop.sh(&format!("cd {}; {fixture}; echo both >> fixture", worker.folder()));
        shop.ok("merge w");
        assert!(shop.sh("cat fixture").ends_with("theirs\nboth\n"));
    }
}

#[test]
fn a_script_that_git_takes_for_binary_is_named() {
    for hiding in [
        r"printf '#\0\n' >> a",
        r#"echo '* -diff' > "$(git rev-parse --git-common-dir)/info/attributes""#,
    ] {
        let shop = GitRepoFixture::new();
        shop.work("w", &format!("echo hidden >> a; {hiding}"));

        assert!(shop.ok("diff w").contains("takes for binary: a."), "{hiding}");
    }
}
