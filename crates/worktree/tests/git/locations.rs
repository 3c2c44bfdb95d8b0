//! Where a worktree lies, and which packages it finds.

use crate::fixture::GitRepoFixture;

#[test]
fn no_git_command_on_another_folder_deletes_a_worktree() {
    let library = "git init -qb main ~/super; cd ~/super; git -c protocol.file.allow=always submodule -q add \"$SHOP\" lib
        git commit -qm lib";
    for (layout, cwd, destroy) in [
        ("true", "src/the shop", "true"),
        (
            "git init -q ..",
            "src/the shop",
            "git -C .. add 'the shop' 2> /dev/null; git -C .. clean -qffdx",
        ),
        ("touch \"$SHOP.messaging-worktrees\"", "src/the shop", "true"),
        ("ln -s ~ \"$SHOP.messaging-worktrees\"", "src/the shop", "true"),
        (library, "super/lib", "cd ..; git clean -qffdx; git submodule -q deinit -f lib"),
        (
            "git worktree add -q .trees/mine",
            "src/the shop/.trees/mine",
            "cd ../..; git worktree remove -f .trees/mine; git clean -qffdx",
        ),
        (
            "git clone -q --bare . ~/bare.git; git -C ~/bare.git worktree add -q main",
            "bare.git/main",
            "cd ..; git worktree remove -f main",
        ),
        (
            "git clone -q --bare . ~/p/.bare; echo gitdir: .bare > ~/p/.git; git -C ~/p worktree \
             add -q main",
            "p/main",
            "cd ..; git worktree remove -f main",
        ),
    ] {
        let mut shop = GitRepoFixture::new();
        shop.sh(layout);
        shop.cwd = shop.home.join(cwd);
        shop.work("merged", "echo two > a");
        shop.ok("merge merged");
        shop.ok("clean merged");
        let worker = shop.work("w", "echo three > a");

        shop.sh(&format!("git clean -qffdx; git gc -q; {destroy}"));

        shop.cwd = shop.home.clone();
        assert_eq!(
            shop.sh(&format!("git -C {} show HEAD:a", worker.folder())),
            "three\n",
            "{layout}"
        );
    }
}

#[test]
fn a_checkout_that_contains_the_data_folder_ignores_its_worktrees() {
    let mut shop = GitRepoFixture::new();
    shop.sh("touch \"$SHOP.messaging-worktrees\"");
    shop.variables.push(("XDG_DATA_HOME", shop.cwd.join("data").display().to_string()));

    shop.work("w", "echo two > a");

    assert_eq!(shop.sh("cat data/messaging/*/*/a; git status --porcelain"), "two\n");
}

#[test]
fn a_workspaces_packages_are_not_linked() {
    for link in [
        "ln -s ../cart node_modules/cart",
        "mkdir node_modules/@shop; ln -s ../../cart node_modules/@shop/cart",
    ] {
        let shop = GitRepoFixture::new();
        shop.sh("mkdir cart node_modules; touch cart/index.js node_modules/jest; echo node_modules > .gitignore
            ln -s jest node_modules/alias; git add .; git commit -qm cart");
        shop.work("earlier", "test -e ../node_modules/jest");
        shop.sh(link);

        let worker = shop.work("w", "test ! -e ../node_modules");
        assert!(worker.0["notes"].to_string().contains("messaging.setup"), "{}", worker.0);

        shop.sh("git config messaging.setup 'mkdir node_modules'");
        assert_eq!(shop.work("w", "true").0["notes"].to_string(), "[]");
    }
}
