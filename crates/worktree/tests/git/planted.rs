//! Programs that a worker plants never run unasked.

use crate::shop::Shop;

/// Writes `~/trap`, which logs each of its runs to `~/ran`.
fn with_trap() -> Shop {
    let shop = Shop::new();
    shop.script("../../trap", r#"echo "$0 $*" >> "$HOME/ran""#);
    shop
}

#[track_caller]
fn assert_nothing_ran(shop: &Shop) {
    assert_eq!(shop.sh("test ! -e ~/ran || cat ~/ran"), "");
}

#[test]
fn search_paths_never_reach_a_workers_files() {
    let mut shop = with_trap();
    shop.sh("echo '* filter=f' > .gitattributes; git add .; git commit -qm filter; git config filter.f.clean cat");
    let path = std::env::var("PATH").unwrap();
    shop.variables = vec![
        ("PATH", format!("./node_modules/.bin::{}/link:{path}", shop.home.display())),
        ("LD_LIBRARY_PATH", ":lib".to_owned()),
    ];

    let worker = shop.work(
        "w",
        r#"echo two > a; mkdir -p node_modules/.bin bin lib; ln -s "$PWD/bin" ~/link
        printf '*\n!a\n' > .gitignore; echo broken > ~/broken
        for folder in node_modules/.bin . bin; do
            /bin/cp ~/trap $folder/git; /bin/cp ~/trap $folder/cat; /bin/cp ~/trap $folder/sh
        done
        /bin/cp ~/broken lib/libz.so.1; /bin/cp ~/broken libz.so.1"#,
    );

    assert_eq!(worker.observed("files"), "M a", "{}", worker.0);
    for command in ["diff w", "state w", "merge w", "clean w"] {
        shop.ok(command);
    }
    assert_nothing_ran(&shop);
}

#[test]
fn setup_is_never_read_from_or_through_a_tracked_file() {
    let tracked =
        "git config -f shared messaging.setup ~/trap; git add shared; git commit -qm shared";
    let library = "git init -q ../lib; git -C ../lib commit -q --allow-empty -m lib
        git -c protocol.file.allow=always submodule -q add ../lib lib; git commit -qm lib";
    for (layout, cwd) in [
        (format!("{tracked}; git config include.path ../shared"), "."),
        (
            format!("{tracked}; git config include.path ../shared; git worktree add -q ../linked"),
            "../linked",
        ),
        (format!("{library}; {tracked}; git -C lib config include.path \"$SHOP/shared\""), "lib"),
        (format!("{library}; (cd lib; {tracked}); git config include.path ../lib/shared"), "."),
        (
            format!(
                "{tracked}; ln -s \"$SHOP/shared\" ~/link; git config --global includeIf.onbranch:main.path ~/link"
            ),
            ".",
        ),
        (
            "git config -f ~/own messaging.setup ~/trap; git config -f shared include.path ~/own
            git add shared; git config include.path ../shared"
                .to_owned(),
            ".",
        ),
        (
            "git config -f ~/own messaging.setup ~/trap; ln -s ~/own shared; git add shared
            git config include.path ../shared"
                .to_owned(),
            ".",
        ),
    ] {
        let mut shop = with_trap();
        shop.sh(&layout);
        shop.cwd.push(cwd);

        shop.refuses("spawn w true", "through the tracked file");
        assert_nothing_ran(&shop);
    }
}

#[test]
fn setup_is_read_from_the_persons_own_include() {
    let shop = Shop::new();
    shop.sh(
        "git init -q ~; git config -f ~/work messaging.setup 'echo made > built'; git -C ~ add work
        git config --global includeIf.gitdir:~/src/.path work",
    );

    assert_eq!(shop.work("w", "cat built").output(), "made\n");
}

#[test]
fn programs_in_a_writable_part_of_the_git_folder_are_refused() {
    let in_worktree_file = "git config extensions.worktreeConfig true; F=.git/config.worktree";
    let in_included_file = "git config include.path extra; F=.git/extra";
    for prepare in [in_worktree_file, in_included_file] {
        for key in [
            "filter.f.smudge",
            "merge.f.driver",
            "gpg.program",
            "messaging.setup",
            "core.sshCommand",
        ] {
            let shop = with_trap();
            shop.work("w", "echo two > a");
            shop.sh(&format!(
                "{prepare}; git config -f $F {key} ~/trap; git config -f $F commit.gpgSign true
                echo '* filter=f merge=f' > .git/info/attributes"
            ));

            shop.refuses("merge w --confirmed", "could run a worker's code");
            shop.refuses("spawn other true", "could run a worker's code");
            assert!(shop.ok("diff w").contains("+two"));
            shop.ok("clean w --force");
            assert_nothing_ran(&shop);
        }
    }
}
