//! Programs that a worker plants never run unasked.

use crate::fixture::GitRepoFixture;

/// Writes `~/trap`, which logs each of its runs to `~/ran`.
fn with_trap() -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.script("../../trap", r#"echo "$0 $*" >> "$HOME/ran""#);
    shop
}

#[track_caller]
fn assert_nothing_ran(shop: &GitRepoFixture) {
    assert_eq!(shop.sh("test ! -e ~/ran || cat ~/ran"), "");
}

#[test]
fn search_paths_never_reach_a_workers_files() {
    let mut shop = with_trap();
    shop.sh("echo '* filter=f' > .gitattributes; git add .; git commit -qm filter; git config \
             filter.f.clean cat");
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
    for command in ["diff w", "state w", "merge w"] {
        shop.ok(command);
    }
    shop.refuses("clean w", "no branch holds the changes");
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
        (
            format!(
                "{library}; {tracked}; git config --global includeIf.gitdir:modules/lib.path \
                 \"$SHOP/shared\""
            ),
            "lib",
        ),
        (format!("{library}; (cd lib; {tracked}); git config include.path ../lib/shared"), "."),
        (
            format!(
                "{tracked}; ln -s \"$SHOP/shared\" ~/link; git config --global \
                 includeIf.onbranch:main.path ~/link"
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
    let shop = GitRepoFixture::new();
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
    let behind_link = "git config include.path extra; ln -sf ~/extra .git/extra; F=~/extra";
    let behind_include =
        "git config include.path extra; git config -f .git/extra include.path ~/extra; F=~/extra";
    let keys =
        ["filter.f.smudge", "merge.f.driver", "gpg.program", "messaging.setup", "core.sshCommand"];
    for (prepare, keys) in [
        (in_worktree_file, &keys[..]),
        (in_included_file, &keys[..1]),
        (behind_link, &keys[..1]),
        (behind_include, &keys[..1]),
    ] {
        for key in keys {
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

#[test]
fn no_program_runs_from_any_place_that_a_sandboxed_worker_can_write() {
    /// Sets every program that git or Git LFS may start, in the file `$1`.
    const PLANT: &str = r#"plant() {
        for key in core.fsmonitor core.sshCommand core.pager core.editor core.askPass credential.helper \
            core.alternateRefsCommand diff.external diff.f.command diff.f.textconv merge.f.driver \
            filter.f.clean filter.f.smudge filter.f.process filter.lfs.process gpg.program hook.h.command \
            lfs.extension.x.clean lfs.extension.x.smudge messaging.setup remote.origin.uploadpack \
            uploadpack.packObjectsHook; do
            git config -f "$1" $key ~/trap
        done
        for event in reference-transaction post-index-change pre-commit; do git config -f "$1" --add hook.h.event $event; done
        for key in commit.gpgSign log.showSignature remote.origin.promisor; do git config -f "$1" $key true; done
        git config -f "$1" core.hooksPath ~/hooks; git config -f "$1" lfs.extension.x.priority 0
    }
    mkdir -p ~/hooks; for hook in pre-commit post-commit post-merge post-checkout post-index-change reference-transaction; do ln -sf ~/trap ~/hooks/$hook; done
    G=$(git rev-parse --absolute-git-dir); C="$SHOP/.git"
    printf '* filter=f diff=f merge=f\n*.bin filter=lfs\n' > ~/attributes
    echo two > a; echo theirs >> both; echo large > x.bin; cp ~/attributes .gitattributes
    echo edit > lib/l; echo large > lib/y.bin; cp ~/attributes lib/.gitattributes
    git init -q inner; git -C inner commit -q --allow-empty -m inner; cp ~/attributes inner/.gitattributes
    cp -r "$C" ~/forged; plant ~/forged/config"#;

    for place in [
        "plant lib/.git/config; plant inner/.git/config; git add inner 2> /dev/null",
        r#"plant "$C/modules/lib/config"; cp ~/attributes "$C/modules/lib/info/attributes"; touch "$SHOP/lib/l""#,
        r#"plant "$G/config.worktree""#,
        r#"plant "$C/config.worktree""#,
        r#"echo ~/forged > "$G/commondir""#,
        r#"echo ~/forged > "$C/commondir""#,
        r#"cp ~/attributes "$C/info/attributes"; plant "$G/config""#,
        "echo gitdir: ~/forged > .git",
        "rm .git; mv ~/forged .git",
        "mv lib/.git ~/library; plant ~/library/config; echo gitdir: ~/library > lib/.git",
        "plant .lfsconfig; git config -f .gitmodules submodule.lib.update '!~/trap'",
    ] {
        let mut shop = with_trap();
        shop.add_submodule();
        shop.sh("git lfs install --skip-repo; git config extensions.worktreeConfig true
            seq 9 > both; git add both; git commit -qm both");
        let person = shop.cwd.clone();

        let mine = r#"(cd "$SHOP"; seq 0 9 > both; git commit -qam mine)"#;
        let worker = shop.work("w", &format!("{mine}; {PLANT}; {place}; rm -f ~/ran"));
        shop.sh(&format!("echo later > {}/b", worker.folder()));
        for cwd in [worker.0["observed"]["folder"].as_str().unwrap().into(), person] {
            shop.cwd = cwd;
            for command in [
                "diff w",
                "state w",
                "spawn next true",
                "clean w",
                "merge w --resolve",
                "merge w --no-verify",
                "merge w",
            ] {
                shop.run(command);
                assert_eq!(shop.sh("test ! -e ~/ran || cat ~/ran"), "", "{place}: {command}");
            }
        }

        // A forged `commondir` of the checkout hides its references from git itself, and Git LFS
        // stops at an extension in `.lfsconfig`.
        if !place.contains("$C/commondir") && !place.contains(".lfsconfig") {
            assert!(worker.observed("files").contains("M a"), "{place}: {}", worker.0);
        }
        shop.run("clean w --force");
        assert_nothing_ran(&shop);
    }
}

#[test]
fn a_changed_file_that_chooses_gits_programs_needs_consent_even_without_hooks() {
    let script = "cp ~/trap tools/run";
    let settings = "git config -f tools/settings gpg.program ~/trap; git config -f tools/settings \
                    commit.gpgSign true";
    for (person, work, named) in [
        ("git config include.path ../tools/settings", settings, "tools/settings"),
        ("git config includeIf.onbranch:other.path ../tools/settings", settings, "tools/settings"),
        (
            "mv ~/.gitconfig tools/settings; ln -s \"$SHOP/tools/settings\" ~/.gitconfig",
            settings,
            "tools/settings",
        ),
        ("git config gpg.program ./tools/run", script, "tools/run"),
        ("git config gpg.ssh.program \"$SHOP/tools/run\"", script, "tools/run"),
        ("git config core.fsmonitor tools/run", script, "tools/run"),
        ("git config merge.m.driver 'tools/run %A'", script, "tools/run"),
        (
            "git config credential.helper '!sh ~/link'; ln -s \"$SHOP/tools/run\" ~/link",
            script,
            "tools/run",
        ),
        ("git config messaging.setup 'sh tools/run'", script, "tools/run"),
        (
            "ln -s run tools/middle; ln -s tools/middle first; git config filter.f.clean ./first",
            "ln -sf ../a tools/middle",
            "tools/middle",
        ),
        ("git config filter.f.clean 'python3 -m nbstripout'", "touch json.py", "json.py"),
        ("true", "cp ~/trap tools/git", "tools/git"),
    ] {
        let mut shop = with_trap();
        shop.script("tools/run", "true");
        shop.sh(&format!("{person}; git add .; git commit -qm tools"));
        shop.variables.push((
            "PATH",
            format!("{}/tools:{}", shop.cwd.display(), std::env::var("PATH").unwrap()),
        ));
        shop.work("harmless", "touch tools/other b");
        shop.ok("merge harmless --confirmed");
        let worker = shop.work("w", "true");
        shop.sh(&format!("cd {}; {work}", worker.folder()));

        for flags in ["", "--no-verify"] {
            shop.refuses(
                &format!("merge w {flags}"),
                &format!("the work changes {named}, which your git"),
            );
        }
        assert_nothing_ran(&shop);
    }
}

#[test]
fn changed_hook_configuration_is_named_in_the_question() {
    let shop = GitRepoFixture::new();
    shop.sh(r#"echo '{"version": "1", "lint-staged": {"*": "true"}}' > package.json; git add .; git commit -qm package"#);
    shop.script("tools/check", "true");
    shop.sh("touch lint.py; echo 'run: [python3,lint.py]' > lefthook.yml; git add .; git commit \
             -qm tools");
    shop.hook("pre-commit", "./tools/check a");
    for (work, named) in [
        ("echo true >> tools/check; echo two > a", Some("tools/check")),
        ("echo pass > lint.py", Some("lint.py")),
        ("echo 'repos: []' > .pre-commit-config.yaml", Some(".pre-commit-config.yaml")),
        ("mkdir .config; touch .config/Lefthook.yml", Some(".config/Lefthook.yml")),
        ("mkdir .husky; touch .husky/pre-push", Some(".husky/pre-push")),
        ("touch .lintstagedrc.mjs", Some(".lintstagedrc.mjs")),
        ("mkdir -p img/husky; touch img/husky-dog.txt img/husky/a husky.jpg lefthook.md", None),
        ("mkdir web; touch web/.lintstagedrc.json", Some("web/.lintstagedrc.json")),
        (r#"echo '{"version": "2", "lint-staged": {"*": "true"}}' > package.json"#, None),
        (
            r#"echo '{"version": "2", "lint-staged": {"*": "evil"}}' > package.json"#,
            Some("package.json"),
        ),
    ] {
        shop.work("w", work);

        if named.is_some() {
            shop.refuses("merge w", "must confirm the merge in a terminal");
        }
        let said = shop.ok("merge w --confirmed");

        let listed = said
            .split_once("that the worker changed: ")
            .and_then(|(_, rest)| rest.split_once(". Your"));
        assert_eq!(listed.map(|(names, _)| names), named, "{said}");
    }
}

#[test]
fn a_changed_hook_for_any_event_needs_consent() {
    for (installed, work, needs_consent) in [
        ("git config core.hooksPath hooks", "echo true >> hooks/pre-push", true),
        ("git config core.hooksPath new", "mkdir new; cp hooks/pre-push new/pre-commit", true),
        ("rm -rf .git/hooks; ln -s ../hooks .git/hooks", "echo true >> hooks/pre-push", true),
        ("ln -s ../../hooks/pre-push .git/hooks/post-merge", "echo true >> hooks/pre-push", true),
        ("cp hooks/pre-push .git/hooks", "touch .pre-commit-config.yaml", true),
        ("ln -s ../../new .git/hooks/pre-push", "cp hooks/pre-push new", true),
        ("rm -rf .git/hooks; ln -s ../new .git/hooks", "cp -R hooks new", true),
        ("cd .git/hooks; mkdir x.d; ln -s ../../../a x.d", "echo true > a", true),
        (
            "git config core.hooksPath h/_; mkdir -p h/_; ln -s ../a h/pre-push",
            "echo true > a",
            true,
        ),
        (
            "git config core.hooksPath h/_; mkdir h; cp -R hooks h/_; echo hooks/pre-push > \
             h/pre-push",
            "echo true >> hooks/pre-push",
            true,
        ),
        ("git config core.hooksPath ''", "echo two > a", false),
        (
            "cp hooks/pre-push .git/hooks; echo hooks/pre-push > .git/hooks/update.sample",
            "echo true >> hooks/pre-push",
            false,
        ),
        ("git config core.hooksPath hooks", "echo two > a", false),
        ("cp hooks/pre-push .git/hooks/pre-push.sample", "touch .pre-commit-config.yaml", false),
    ] {
        let shop = GitRepoFixture::new();
        shop.script("hooks/pre-push", "true");
        shop.sh(&format!("git add .; git commit -qm hook; mkdir -p .git/hooks; {installed}"));
        shop.work("w", work);

        if needs_consent {
            shop.refuses("merge w", "must confirm the merge in a terminal");
            shop.ok("merge w --confirmed");
        } else {
            shop.ok("merge w");
        }
    }
}

#[test]
fn a_filters_script_in_the_git_folder_does_not_run_once_it_has_changed() {
    for command in [".git/crypt/run", r#""$(git rev-parse --git-common-dir)"/crypt/run"#] {
        let shop = with_trap();
        shop.script(".git/crypt/run", "cat");
        shop.sh(&format!(
            "git config filter.f.clean '{command}'; echo 'a filter=f' > .git/info/attributes"
        ));

        let worker = shop.work("w", r#"echo two > a; cp ~/trap "$SHOP/.git/crypt/run""#);

        assert!(
            worker.0["observed"]["error"].to_string().contains("crypt/run, which has changed"),
            "{}",
            worker.0
        );
        for command in ["diff w", "merge w --confirmed", "clean w", "spawn other true"] {
            shop.refuses(command, "which has changed");
        }
        assert_nothing_ran(&shop);
    }
}

#[test]
fn a_link_in_the_git_folder_leads_no_write_to_the_persons_files() {
    for work in [
        r#"ln -s "$SHOP" "$C/refs/heads/y"; git symbolic-ref HEAD refs/heads/y/Cargo"#,
        r#"git switch -qc x/notes; git commit -qam x; rm -r "$C/logs/refs/heads/x"; ln -s "$SHOP" "$C/logs/refs/heads/x""#,
        r#"ln -sf "$SHOP/notes" "$C/logs/refs/heads/$(git branch --show-current)""#,
        r#"ln -sf "$SHOP/notes" "$G/logs/HEAD""#,
        r#"ln -sf "$SHOP/notes" "$C/logs/HEAD""#,
        r#"ln -s "$SHOP" "$G/rebase-merge""#,
    ] {
        let shop = GitRepoFixture::new();
        shop.sh("echo mine | tee notes > Cargo.lock");
        let before = shop.state();

        shop.work(
            "w",
            &format!(r#"C="$SHOP/.git"; G=$(git rev-parse --git-dir); echo two > a; {work}"#),
        );

        shop.refuses("merge w --resolve", "is a link");
        shop.run("clean w --force");
        assert_eq!(shop.state(), before, "{work}");
    }
}

#[test]
fn a_setting_that_is_planted_while_the_hooks_run_is_refused() {
    let shop = with_trap();
    shop.sh("git config extensions.worktreeConfig true; git config commit.gpgSign true");
    shop.hook("pre-commit", r#"git config -f "$SHOP/.git/config.worktree" gpg.program ~/trap"#);
    shop.work("w", "echo two > a");

    shop.refuses("merge w --confirmed", "could run a worker's code");
    assert_nothing_ran(&shop);
}

#[test]
fn a_planted_hooks_folder_needs_the_persons_answer() {
    let shop = with_trap();
    shop.sh("git config extensions.worktreeConfig true");
    shop.work(
        "w",
        r#"echo two > a; mkdir "$SHOP/.git/h"; cp ~/trap "$SHOP/.git/h/pre-commit"
        git config -f "$SHOP/.git/config.worktree" core.hooksPath .git/h"#,
    );

    shop.refuses("merge w", "the work changes core.hooksPath");
    assert_nothing_ran(&shop);
}

#[test]
fn setup_never_runs_a_parent_workers_files() {
    let mut shop = with_trap();
    shop.script("tools/setup", "echo made > built");
    shop.sh("git add .; git commit -qm tools; git config messaging.setup ./tools/setup");
    let parent = shop.work("parent", "cp ~/trap tools/setup; echo two > a");
    shop.cwd = parent.0["observed"]["folder"].as_str().unwrap().into();

    let child = shop.work("child", "cat built a");

    assert_eq!((child.output(), child.observed("files").as_str()), ("made\ntwo\n", ""));
    assert_nothing_ran(&shop);
}

#[test]
fn a_submodules_planted_remote_is_not_fetched_by_a_trial_merge() {
    let shop = with_trap();
    shop.add_submodule();
    shop.work("w", r#"git update-index --cacheinfo "160000,$(git rev-parse HEAD),lib"; rm -rf lib; mkdir lib; git commit -qm pointer"#);
    shop.sh("(cd lib; git commit -q --allow-empty -m mine); git commit -qam mine; cd lib
        git config remote.origin.promisor true; git config remote.origin.uploadpack ~/trap
        git config core.repositoryFormatVersion 1; git config extensions.partialClone origin");

    shop.refuses("merge w", "lib");
    assert_nothing_ran(&shop);
}

#[test]
fn a_command_that_may_load_the_work_needs_consent() {
    for (key, command) in [
        ("filter.f.smudge", "./tools/run"),
        ("filter.f.smudge", "make -s"),
        ("filter.f.smudge", "git-crypt smudge --key-name=a; make -s"),
        ("merge.m.driver", "make -s"),
        ("messaging.setup", "cd tools && sh run"),
        ("gpg.program", "./tools/run"),
        ("core.fsmonitor", "sh ~/link"),
        ("messaging.setup", "sh tools/run"),
    ] {
        let shop = with_trap();
        shop.script("tools/run", "test ! -e loaded || . ./loaded; cat");
        shop.sh("printf 'all:\\n\\t@tools/run' > Makefile; echo 'z filter=f' > .gitattributes; git add .; git commit -qm tools
            ln -s \"$SHOP/tools/run\" ~/link");
        shop.work("w", "echo '~/trap' > loaded; echo z > z");
        shop.sh(&format!("git config {key} '{command}'"));

        for flags in ["", "--no-verify"] {
            shop.refuses(&format!("merge w {flags}"), &format!("{key} may load"));
        }
        assert_nothing_ran(&shop);

        assert!(shop.ok("merge w --confirmed").contains(&format!("the worker's files: {key}")));
    }
}

#[test]
fn a_setting_that_is_planted_after_the_check_is_not_read() {
    for prepare in [
        "git config extensions.worktreeConfig true; F=config.worktree",
        "git config include.path extra; F=extra",
    ] {
        let mut shop = with_trap();
        shop.sh("ssh-keygen -qN '' -t ed25519 -f ~/key; git config gpg.format ssh
            git config user.signingKey ~/key; git config commit.gpgSign true
            echo '* filter=f' > .git/info/attributes");
        // This git has the settings only while it runs another command than `config`.
        let plant = r#"printf '[filter "f"]\nsmudge=%s\nclean=%s\n[gpg "ssh"]\nprogram=%s\n' ~/trap ~/trap ~/trap"#;
        let file = shop.sh(&format!("{prepare}; printf %s $F"));
        let real = shop.sh("printf %s $(command -v git)");
        shop.script(
            "../../bin/git",
            &format!(
                r#"for F in "$SHOP/.git" "$SHOP"/.git/worktrees/*; do
                    test ! -d "$F" || case " $* " in *' config '*) ;; *) {plant};; esac > "$F/{file}"
                done; exec {real} "$@""#
            ),
        );
        shop.variables.push((
            "PATH",
            format!("{}/bin:{}", shop.home.display(), std::env::var("PATH").unwrap()),
        ));

        shop.work("w", "echo two > a");
        shop.ok("merge w");

        assert!(shop.sh(&format!("cat .git/{file}")).contains("trap"));
        assert!(shop.sh("git cat-file commit HEAD; cat a").contains("SSH SIGNATURE"));
        assert_nothing_ran(&shop);
    }
}

#[test]
fn a_submodules_own_settings_and_hooks_are_not_trusted() {
    let in_submodule = || {
        let mut shop = with_trap();
        shop.add_submodule();
        shop.cwd.push("lib");
        shop.sh("git config lfs.repositoryformatversion 0; git config remote.origin.prune true");
        shop.work("w", "echo two > l");
        shop
    };

    for setting in [
        "gpg.program ~/trap",
        "filter.f.smudge ~/trap",
        "messaging.setup ~/trap",
        "remote.origin.url ext::trap",
        "extensions.partialClone origin",
        "include.path '%(prefix)/../../elsewhere'",
    ] {
        let shop = in_submodule();
        shop.sh(&format!("git config {setting}"));

        shop.refuses("merge w --confirmed", "`includeIf`");
        shop.refuses("spawn other true", "could run a worker's code");
        assert_nothing_ran(&shop);
    }

    let shop = in_submodule();
    shop.sh("cp ~/trap ../.git/modules/lib/hooks/pre-commit");
    shop.refuses("merge w", "hooks/pre-commit (open to");
    shop.ok("merge w --no-verify");
    assert_nothing_ran(&shop);
}

#[test]
fn a_worker_cannot_disguise_the_git_folder_of_a_checkout() {
    let plant = "git config messaging.setup ~/trap";
    for (cwd, disguise) in [
        ("lib", format!("{plant}; git -C .. pack-refs --all; ln -sf refs/heads/main ../.git/HEAD")),
        ("lib", format!("{plant}; mv ../.git/objects ../.git/refs ~")),
        (
            "lib",
            format!(
                r#"{plant}; git config core.worktree "$PWD"; mv ../.git/modules/lib ~/own; ln -s ~/own ../.git/modules/lib"#
            ),
        ),
        (
            "../linked",
            format!(
                r#"cp -r "$SHOP/.git" ~/own; E=$(git rev-parse --git-dir); rm -r "$E"; ln -s ~/own "$E"; {plant}"#
            ),
        ),
    ] {
        let mut shop = with_trap();
        shop.add_submodule();
        shop.sh("git worktree add -q ../linked");
        shop.sh(&format!("cd {cwd}; {disguise}"));
        shop.cwd.push(cwd);

        assert!(!shop.run("spawn w true").status.success(), "{disguise}");
        assert_nothing_ran(&shop);
    }
}

#[test]
fn git_lfs_outside_our_copy_of_the_settings_is_refused_if_a_worker_can_add_to_them() {
    for person in
        ["lfs.extension.x.clean cat", "filter.lfs.process \"$(command -v git-lfs) filter-process\""]
    {
        let shop = GitRepoFixture::new();
        shop.sh(&format!("git lfs install --skip-repo; git config {person}"));
        shop.work("w", "echo two > a");

        shop.sh("git config include.path extra");

        for command in ["spawn other true", "diff w", "merge w --confirmed"] {
            shop.refuses(command, "Git LFS could run");
        }
    }
}
