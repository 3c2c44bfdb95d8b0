//! Merges with the person's hooks, signature, filters and uncommitted files.

use crate::fixture::{DIRTY, GitRepoFixture, TWO_COMMITS};

#[test]
fn each_commit_gets_the_persons_hooks_and_signature() {
    for (flags, subjects) in
        [("", "Update a, d/b a\nTwo W\n"), ("--squash", "Two a\n"), ("--message=All", "All a\n")]
    {
        let shop = GitRepoFixture::new();
        let worker = shop.work("w", TWO_COMMITS);
        shop.sh("echo mine > c; git add c; git commit -qm mine; git tag before
            git config gpg.program ~/gpg; git config commit.gpgSign true");
        shop.script(
            "../../gpg",
            r#"cat > /dev/null; echo >&2; echo "[GNUPG:] SIG_CREATED " >&2; echo signed"#,
        );
        shop.hook("commit-msg", r#"printf '\nChecked: yes\n' >> "$1""#);
        shop.hook("pre-commit", "if test -e d/b; then echo formatted > d/b; git add d/b; fi");
        shop.hook("post-commit", r#"test "$(pwd -P)" != "$SHOP" || cat d/b >> ~/after"#);
        let before = shop.sh(&format!("{DIRTY}; git status --porcelain"));

        assert!(
            shop.ok(&format!("merge w --confirmed {flags}")).contains("Your hooks changed d/b.")
        );

        assert_eq!(shop.sh("git log --format='%s %an' --grep Checked before.."), subjects);
        assert!(shop.sh("git cat-file commit HEAD").contains("gpgsig signed"));
        assert_eq!(shop.sh("git status --porcelain"), before);
        assert_eq!(shop.sh("cat ~/after"), "formatted\n");
        let own = shop.sh(&format!("cd {}; cat c d/b; git status --porcelain", worker.folder()));
        assert_eq!(own, "mine\nformatted\n");
        shop.ok("clean w");
        assert_eq!(shop.sh("ls ~/src"), "the shop\n");
    }
}

#[test]
fn a_refused_commit_leaves_the_checkout_as_it_was() {
    let shop = GitRepoFixture::new();
    shop.work("w", TWO_COMMITS);
    shop.sh(DIRTY);
    for (hook, script, said) in [
        ("pre-commit", "echo never; false", "never"),
        ("pre-commit", "! grep -r bad d", "d/b:bad"),
        ("pre-commit", "echo more >> a; echo always; false", "always"),
        (
            "pre-commit",
            "touch new; git add new",
            "a hook added files that are not in the work: new",
        ),
        ("pre-commit", r#"git branch --show-current | grep main && exit 1"#, "main"),
        (
            "pre-commit",
            "git stash -qa; git config a.b c; git clean -qffdx; rm -r .git/hooks; echo gone; false",
            "gone",
        ),
        ("prepare-commit-msg", "! grep Update $1", "Update a"),
        ("commit-msg", "! grep Update $1", "Update a"),
    ] {
        shop.hook(hook, script);
        let before = shop.state();

        shop.refuses("merge w --confirmed", said);

        assert_eq!(shop.state(), before, "{script}");
        shop.sh(&format!("rm .git/hooks/{hook}"));
    }
}

#[test]
fn files_that_git_could_not_write_are_refused_before_any_is_written() {
    let pointer =
        r"printf 'version https://git-lfs.github.com/spec/v1\noid sha256:%064d\nsize 9\n' 1";
    let commit_blob = |text: &str, name: &str| {
        format!(
            "git add -A; N={name}; git update-index --add --cacheinfo 100644,$({text} | git hash-object -w --stdin),$N
            git commit -nqm blob; git update-index --skip-worktree $N"
        )
    };
    for (person, work, said) in [
        (
            "git config filter.f.required true; git config filter.f.clean cat; git config \
             filter.f.smudge false",
            "echo 'z filter=f' > .gitattributes; echo z > z".to_owned(),
            "smudge filter f failed",
        ),
        (
            "git lfs install --skip-repo; git config lfs.repositoryformatversion 0",
            format!("echo 'z filter=lfs' > .gitattributes; {}", commit_blob(pointer, "z")),
            "filter lfs failed",
        ),
        ("true", commit_blob("echo z", "z$(printf %0300d 0)"), "is too long"),
        (
            "git config commit.gpgSign true; git config gpg.program false",
            "true".to_owned(),
            "gpg failed to sign",
        ),
    ] {
        let shop = GitRepoFixture::new();
        shop.sh(person);
        shop.work("w", &format!("echo two > a; {work}"));
        let before = shop.state();

        shop.refuses("merge w --confirmed", said);

        assert_eq!(shop.state(), before, "{said}");
    }
}

#[test]
fn a_hook_that_fixes_files_and_fails_gets_its_fix_merged() {
    let shop = GitRepoFixture::new();
    shop.work(
        "w",
        "echo 'one ' > b; echo 'one ' > c; git add .; git commit -qm first; echo 'two ' >> b",
    );
    shop.hook(
        "pre-commit",
        "for file in $(git diff --cached --name-only); do
            if grep -q ' $' $file; then tr -d ' ' < $file > ~/fixed; cat ~/fixed > $file; status=1; fi
        done; exit ${status:-0}",
    );

    shop.ok("merge w --confirmed");

    assert_eq!(
        shop.sh("git show HEAD~:b; cat b c; git status --porcelain"),
        "one\none\ntwo\none\n"
    );
}

#[test]
fn a_hook_that_adds_everything_neither_loses_nor_leaks_ignored_files() {
    for (ignore, verdict, is_merged) in
        [("", "false", false), ("", "true", true), ("!.env", "true", false)]
    {
        let shop = GitRepoFixture::new();
        shop.sh("printf '.env\ndata/\nnode_modules\n' > .gitignore; echo .env > .worktreeinclude; git add .; git commit -qm ignore
            echo secret > .env; mkdir data node_modules; echo rows > data/rows; touch node_modules/jest");
        shop.work("w", &format!("echo '{ignore}' > .gitignore"));
        shop.hook(
            "pre-commit",
            &format!("test -e .env -a -e node_modules/jest && git add -A && {verdict}"),
        );

        assert_eq!(
            shop.run("merge w --confirmed").status.success(),
            is_merged,
            "{ignore} {verdict}"
        );

        assert_eq!(shop.sh("cat .env data/rows; ls node_modules"), "secret\nrows\njest\n");
        assert_eq!(shop.sh("git log --all --oneline -- .env data node_modules"), "");
    }
}

#[test]
fn the_stage_has_submodules_and_the_setups_files_and_no_earlier_link() {
    let shop = GitRepoFixture::new();
    shop.add_submodule();
    shop.sh("echo node_modules > .gitignore; git add .; git commit -qm ignore; mkdir \
             node_modules; echo mine > node_modules/p");
    shop.hook("pre-commit", "cat lib/l node_modules/p >> ~/seen");
    let worker = shop.work("w", "echo two > a");
    assert!(shop.ok("merge w --confirmed").contains("Set messaging.setup"));

    shop.sh("git config messaging.setup 'mkdir -p node_modules; echo own > node_modules/p'");
    shop.sh(&format!("echo three > {}/a", worker.folder()));
    assert!(shop.ok("merge w --confirmed").contains(r#""warnings":[]"#));

    assert_eq!(shop.sh("cat ~/seen node_modules/p"), "lib\nmine\nlib\nown\nmine\n");
}

#[test]
fn the_setup_command_cannot_change_the_persons_hooks_or_settings() {
    let shop = GitRepoFixture::new();
    shop.hook("pre-commit", "true");
    shop.sh(r#"git config messaging.setup 'echo "$PWD/.venv/python" > "$(git rev-parse --git-common-dir)/hooks/pre-commit"
        git config core.hooksPath "$PWD/hooks"; git log -1 --format=%s > built'"#);
    let before = shop.state() + &shop.sh("cat .git/hooks/pre-commit");

    let worker = shop.work("w", "cat built; git commit -q --allow-empty -m own");

    assert_eq!(worker.output(), "first\n");
    assert!(worker.observed("commits").ends_with(" own"));
    assert_eq!(shop.state() + &shop.sh("cat .git/hooks/pre-commit"), before);
}

#[test]
fn a_branch_that_moves_during_the_hooks_is_not_merged_into() {
    for person in ["git commit -qn --allow-empty -m mine", "git switch -qc other"] {
        let shop = GitRepoFixture::new();
        shop.work("w", "echo two > a");
        shop.hook("pre-commit", &format!(r#"cd "$SHOP"; unset GIT_INDEX_FILE; {person}"#));

        shop.refuses("merge w --confirmed", "your branch changed during the merge");

        assert_eq!(shop.sh("cat a; git status --porcelain"), "one\n");
    }
}

#[test]
fn a_merge_that_meets_the_persons_work_changes_nothing() {
    let shop = GitRepoFixture::new();
    shop.sh("git config merge.autoStash true; git config branch.main.mergeOptions --squash");
    shop.work("w", "echo theirs > a; echo theirs > b");

    for (work, said) in [
        ("echo mine > a", "uncommitted work in a"),
        ("echo mine > a; git add a", "uncommitted work in a"),
        ("echo mine > b", "uncommitted work in b"),
        ("echo b > .gitignore; echo mine > b", "uncommitted work in b"),
        ("echo mine > a; git commit -qam mine", "conflicts with your branch in a"),
        ("rm a", "uncommitted work in a"),
        ("git update-index --assume-unchanged a; echo mine > a", "uncommitted work in a"),
        ("echo b > .gitignore; mkdir b; echo mine > b/c", "uncommitted work in b/c"),
        ("git rev-parse HEAD > .git/MERGE_HEAD", "unfinished `git merge`"),
        ("git bisect start", "unfinished `git bisect`"),
        (
            "git commit -q --allow-empty -m empty; ! git cherry-pick HEAD",
            "unfinished `git cherry-pick`",
        ),
        (
            "echo 2 > a; git commit -qam 2; echo 3 > a; git commit -qam 3; ! git revert HEAD~",
            "unfinished `git revert`",
        ),
        (
            "git commit -q --allow-empty -m empty; ! git rebase --exec false HEAD~",
            "unfinished `git rebase`",
        ),
        ("git switch -q --detach", "is not on a branch"),
    ] {
        let start = shop.sh("git rev-parse HEAD");
        shop.sh(work);
        let before = shop.state();
        shop.refuses("merge w", said);
        assert_eq!(shop.state(), before, "{work}");
        shop.sh(&format!(
            "git bisect reset; rm -rf .git/rebase-merge; git update-index --no-assume-unchanged a \
             || true; git checkout -qf main; git reset -q --hard {}; rm -rf b .gitignore",
            start.trim()
        ));
    }

    shop.sh("echo mine > c; git add c; git commit -qm mine; echo more >> c");
    shop.ok("merge w");
    assert_eq!(
        shop.sh("cat a c; git status --porcelain; git rev-list --merges --count HEAD"),
        "theirs\nmine\nmore\n M c\n0\n"
    );
}

#[test]
fn filters_and_drivers_that_need_the_checkout_work_from_spawn_to_merge() {
    for files in ["%A %O %B", r#"\"%A\" '%O' \"%B\""#] {
        let shop = GitRepoFixture::new();
        shop.sh(&format!(
            r#"echo 'tr a-z n-za-m' > .git/crypt; echo 'git merge-file --union "$@"' > .git/driver
            git config filter.f.clean 'sh .git/crypt'; git config filter.f.smudge 'sh .git/crypt'
            git config filter.f.required true; git config merge.m.driver "sh .git/driver {files}"
            mkdir d; echo 's filter=f merge=m' > d/.gitattributes; echo one > d/s; git add .; git commit -qm s"#
        ));
        let worker =
            shop.work("w", "cat d/s; echo two >> d/s; git commit -qam two; echo theirs > a");
        assert_eq!(worker.output(), "one\n");
        shop.sh("echo mine | tee a >> d/s; git commit -qam mine");

        shop.refuses("merge w", "your branch in a;");
        shop.ok("merge w --resolve");
        shop.sh(&format!("cd {}; echo both > a", worker.folder()));
        shop.ok("merge w --confirmed");
        let stored = shop.sh("cat a d/s; git cat-file blob HEAD:d/s; git status --porcelain");
        assert_eq!(stored, "both\none\ntwo\nmine\nbar\ngjb\nzvar\n");
    }
}

#[test]
fn a_sparse_checkout_a_split_index_and_odd_names_merge() {
    for setting in [
        "git sparse-checkout init --cone",
        "git config core.splitIndex true",
        "git config core.autocrlf true",
    ] {
        let shop = GitRepoFixture::new();
        shop.sh("mkdir d; echo one > d/b; git add .; git commit -qm d");
        shop.work(
            "w",
            r#"echo two > d/b; rm a; mkdir a; touch a/c ./-x ':(top)*' "$(printf 'new\nline')""#,
        );
        shop.sh(&format!(
            "{setting}; touch c; git add c; git commit -qm c; touch -t 200001010000 a"
        ));
        shop.ok("merge w");
        assert_eq!(
            shop.sh("git show HEAD:d/b HEAD:a/c; git status --porcelain"),
            "two\n",
            "{setting}"
        );
    }
}

#[test]
fn a_hook_is_skipped_only_with_no_verify() {
    let shop = GitRepoFixture::new();
    shop.work("w", "echo bad > a");
    shop.hook("pre-commit", "! grep bad a");
    for flags in ["", "--resolve", "--squash"] {
        shop.refuses(&format!("merge w {flags}"), "--no-verify to skip it");
    }
    shop.refuses("merge w --confirmed", "bad");
    shop.ok("merge w --no-verify");
}

#[test]
fn the_fast_forward_obeys_no_merge_setting_and_no_planted_stash() {
    let shop = GitRepoFixture::new();
    shop.sh("echo .env > .git/info/exclude; echo mine > .env; git config pull.twohead ours");
    let stash = r#"echo theirs | tee a > .env; git add -f .env; git stash create > "$SHOP/.git/MERGE_AUTOSTASH""#;
    shop.work("w", &format!("{stash}; git reset -q --hard; echo new > b"));

    shop.ok("merge w");

    assert_eq!(shop.sh("cat a b .env; git rev-list --count HEAD"), "one\nnew\nmine\n2\n");
}

#[test]
fn a_clone_with_reftable_merges_and_downloads_its_lfs_files() {
    let mut shop = GitRepoFixture::new();
    // Git before 2.45 ignores the variable.
    shop.sh(r#"git lfs install --skip-repo; git lfs track big; echo large > big; git add .; git commit -qm big
        GIT_DEFAULT_REF_FORMAT=reftable GIT_LFS_SKIP_SMUDGE=1 git clone -q "file://$(ln -s "$SHOP" ~/origin; echo ~/origin)" ~/clone"#);
    shop.cwd = shop.home.join("clone");

    let worker = shop.work("w", "cat big; echo theirs > a");
    assert_eq!(worker.output(), "large\n");

    shop.sh("echo mine > a; git commit -qm mine a");
    assert!(shop.ok("diff w").contains("+theirs"));
    shop.ok("merge w --resolve");
    shop.sh(&format!("echo both > {}/a", worker.folder()));
    shop.ok("merge w --no-verify");
    shop.ok("clean w");
    assert_eq!(shop.sh("cat a; git show HEAD:a"), "both\nboth\n");
}

#[test]
fn a_script_merges_no_secret_that_only_an_earlier_commit_has() {
    for (file, line, is_secret) in [
        ("db.py", "DB_PASSWORD = \"hunter22\"", true),
        ("db.yml", "password: correct horse battery", true),
        ("run.sh", "PGPASSWORD=swordfish psql", true),
        ("db.rs", "connect(\"postgres://shop:swordfish@db\")", true),
        ("notes.txt", "Ada earns 90,000 from March on.", true),
        ("db.py", "password = read_password(1)", false),
        ("notes.txt", "An early draft.", false),
    ] {
        let shop = GitRepoFixture::new();
        shop.sh(
            "echo private >> .git/info/exclude; echo 'Ada earns 90,000 from March on.' > private",
        );
        shop.work(
            "w",
            &format!("echo '{line}' > {file}; git add .; git commit -qm one; echo gone > {file}"),
        );
        if is_secret {
            shop.refuses("merge w", &format!("which a later one removed, in {file}"));
        }
        shop.ok(if is_secret { "merge w --squash" } else { "merge w" });
        assert_eq!(shop.sh("git log -p").contains(line), !is_secret, "{line}");
    }
}
