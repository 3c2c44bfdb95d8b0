//! The patches of an offer, which another device wrote.

use crate::fixture::GitRepoFixture;

/// Writes the patches `~/1`, `~/2` and so on, of each script's changes in a clone, and returns their base.
fn patches(shop: &GitRepoFixture, scripts: &[&str]) -> String {
    shop.sh("git clone -q . ~/server");
    for (script, number) in scripts.iter().zip(1..) {
        shop.sh(&format!(
            "cd ~/server; {script}; git add -A; git diff --cached --binary --full-index > \
             ~/{number}; git commit -qm x"
        ));
    }
    shop.sh("git rev-parse HEAD").trim().to_owned()
}

#[test]
fn patches_apply_in_order_byte_for_byte_whether_or_not_the_first_was_merged() {
    for between in ["true", r#""$DRIVER" merge o"#, r#""$DRIVER" merge o; "$DRIVER" clean o"#] {
        let shop = GitRepoFixture::new();
        let base = patches(
            &shop,
            &[r"printf 'two \r\n' > a; printf '\0\377' > b", r"printf 'three \r\n' > a"],
        );
        shop.sh("git config apply.whitespace fix; git config messaging.setup 'touch ~/ran'; \
                 mkdir sub; echo 1 > sub/c; git add .; git commit -qm c");
        shop.sh(&format!(r#"cd sub; "$DRIVER" import o {base} ~/1; {between}"#));
        shop.sh(&format!(r#"for _ in 1 2; do "$DRIVER" import o {base} ~/1 ~/2; done"#));

        shop.ok("merge o");
        shop.sh("cmp a ~/server/a; cmp b ~/server/b; test ! -e ~/ran");
        assert_eq!(shop.sh("git rev-list --count HEAD"), "4\n", "{between}");
        shop.ok("clean o");
    }
}

#[test]
fn a_path_outside_the_repositorys_files_or_a_missing_base_is_refused_before_any_file_is_written() {
    let shop = GitRepoFixture::new();
    shop.sh("mkdir ~/out; ln -s ~/out link; git add link; git commit -qm link; echo x > ../whole");
    let base = patches(&shop, &["echo x > NAME"]);
    let before = shop.state();

    for path in [".git/hooks/x", ".GIT/x", "d/.git/x", "git~1/x", "../x", "d/../../x", "link/x"] {
        shop.sh(&format!("sed 's|NAME|{path}|g' ~/1 > ../patch"));
        shop.refuses(&format!("import o {base} ../patch"), "was refused");
        shop.refuses(&format!("import o {base} {path}=../whole"), "was refused");
    }
    shop.refuses(&format!("import o {base} ../whole"), "was refused");
    for missing in ["1".repeat(40), "HEAD".to_owned(), "--all".to_owned()] {
        shop.refuses(&format!("import o {missing} ../../1"), "fetch it first");
    }
    assert_eq!(
        (shop.state(), shop.sh("ls ~/out; git worktree list | sed 1d")),
        (before, String::new())
    );
}

#[test]
fn a_whole_file_goes_through_git_lfs_and_a_changed_hook_needs_its_confirmation() {
    let shop = GitRepoFixture::new();
    shop.script("hooks/pre-commit", "true");
    shop.sh("git lfs install --skip-repo > /dev/null; echo '*.bin filter=lfs -text' > \
             .gitattributes; git add .; git commit -qm lfs");
    let base = patches(&shop, &["echo 'touch ~/ran' >> hooks/pre-commit"]);
    shop.sh("git config core.hooksPath hooks; echo big > ../whole");

    shop.ok(&format!("import o {base} ../../1 d/x.bin=../whole"));
    shop.refuses("merge o", "the person must confirm");
    shop.ok("merge o --no-verify");
    assert_eq!(
        shop.sh("test ! -e ~/ran; cat d/x.bin; git show HEAD:d/x.bin | head -c 7"),
        "big\nversion"
    );
}
