//! `clean` breaks nothing that still needs a worktree.

use std::process::Stdio;

use crate::fixture::GitRepoFixture;

#[test]
fn a_worktree_stays_while_a_program_works_in_it() {
    let shop = GitRepoFixture::new();
    let worker = shop.work("w", "mkdir deep");
    let folder = format!("{}/deep", worker.0["observed"]["folder"].as_str().unwrap());
    let mut program =
        shop.command("cat").current_dir(folder).stdin(Stdio::piped()).spawn().unwrap();

    shop.refuses("clean w", &format!("cat (process {}) is open in it", program.id()));

    drop(program.stdin.take());
    program.wait().unwrap();
    shop.sh(&format!(r#"cd {}; "$DRIVER" clean w; true"#, worker.folder()));
    assert_eq!(shop.sh("ls ~/src"), "the shop\n");
}

#[test]
fn a_worktree_stays_while_a_hook_runs_a_program_in_it() {
    let shop = GitRepoFixture::new();
    let worker = shop.work("w", "true");
    shop.hook(
        "pre-push",
        &format!("exec {}/.venv/bin/python", worker.0["observed"]["folder"].as_str().unwrap()),
    );

    shop.refuses("clean w", "hooks/pre-push runs a program in it");

    shop.hook("pre-push", "exec .venv/bin/python");
    shop.ok("clean w");
}

#[test]
fn work_that_git_status_does_not_show_keeps_the_worktree() {
    for (work, named) in [
        ("git update-index --assume-unchanged a; echo two > a", "a"),
        ("git update-index --skip-worktree a; echo two > a", "a"),
        ("cd lib; echo two > l; git stash -q", "lib"),
        (
            "cd lib; git switch -qc side; git commit -q --allow-empty -m side; git checkout -q --detach HEAD~",
            "lib",
        ),
    ] {
        let shop = GitRepoFixture::new();
        shop.add_submodule();

        assert_eq!(shop.work("w", work).observed("outside"), named, "{work}");
        shop.refuses("clean w", "no branch holds");
    }
}

/// Returns a shop that ignores everything but `a` and `*.json`, also in its submodule.
fn shop_that_ignores() -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.add_submodule();
    shop.sh(r"printf '*\n!*/\n!a\n!*.json\n' | tee .gitignore > lib/.gitignore
        git -C lib add -f .gitignore; git -C lib commit -qm ignore
        mkdir web; echo {} > web/package.json; git add -f .gitignore lib web; git commit -qm ignore
        git config messaging.setup 'mkdir gen; echo setup | tee gen/client.ts local.db lib/built'");
    shop
}

#[test]
fn an_ignored_file_is_named_and_keeps_the_worktree_until_it_is_discarded() {
    let shop = shop_that_ignores();
    for (number, (work, named)) in [
        ("echo rows > results.csv", "results.csv"),
        ("echo rows > 'web/my results.csv'; echo two > a", "web/my results.csv"),
        (
            "mkdir -p out/run build; echo rows | tee out/run/r.csv build/r.csv",
            "build/r.csv, out/run/r.csv",
        ),
        ("mkdir runs; seq 20 | split -l 1 - runs/", "runs/"),
        ("echo rows > gen/results.csv", "gen/results.csv"),
        ("echo rows >> local.db", "local.db"),
        ("echo rows > lib/results.csv", "lib"),
    ]
    .into_iter()
    .enumerate()
    {
        let name = format!("w{number}");
        let worker = shop.work(&name, work);
        assert_eq!(worker.observed("outside"), named, "{work}");

        shop.ok(&format!("merge {name}"));
        shop.refuses(&format!("clean {name}"), &format!("no branch holds the changes to {named};"));
        shop.refuses(&format!("expire {name}"), "does not have all its work");
        shop.sh(&format!("test -d {}", worker.folder()));
        shop.ok(&format!("clean {name} --force"));
        shop.sh(&format!("test ! -e {}", worker.folder()));
    }

    let worker = shop.work("late", "true");
    shop.sh(&format!("echo mine > {}/notes.txt", worker.folder()));
    shop.refuses("clean late", "no branch holds the changes to notes.txt;");
}

#[test]
fn caches_copies_and_the_setups_output_do_not_keep_the_worktree() {
    let shop = shop_that_ignores();
    shop.sh("echo secret > .env; echo .env > .worktreeinclude");
    let work = "for file in node_modules/pad/index.js web/__pycache__/a.pyc web/dist/app.js .pytest_cache/v/x
        do mkdir -p $(dirname $file); echo made > $file; done
        mkdir -p tool lib/__pycache__; echo made | tee tool/CACHEDIR.TAG tool/data .DS_Store main.o lib/__pycache__/x
        touch empty; ln -s ~ link; cat .env local.db";

    for removal in ["clean", "expire"] {
        let worker = shop.work(removal, work);
        assert_eq!(worker.observed("outside"), "");
        shop.ok(&format!("{removal} {removal}"));
        shop.sh(&format!("test ! -e {}", worker.folder()));
    }
}

#[test]
fn a_branch_that_the_person_made_during_the_run_is_neither_moved_nor_deleted() {
    for make in [
        "git branch mine",
        "git switch -qc mine; git switch -q main",
        "git switch -qc mine; git commit -q --allow-empty -m mine; git switch -q main",
        "git commit -q --allow-empty -m later; git branch mine HEAD",
        "git update-ref refs/heads/mine main",
        "git branch mine $(git branch --list 'worker-*' --format='%(refname:short)')",
    ] {
        let shop = GitRepoFixture::new();
        let worker = shop.work(
            "w",
            &format!(r#"(cd "$SHOP"; {make}); git rev-parse mine; git switch -q mine; touch b"#),
        );

        assert_eq!(worker.observed("files"), "A b", "{make}");
        shop.ok("clean w --force");
        assert_eq!(shop.sh("git rev-parse mine"), worker.output(), "{make}");
    }

    // Nothing shows who has renamed a branch.
    for (make, person, left) in [
        ("git switch -qc own", "true", ""),
        ("git branch -m own", "true", "  own\n"),
        (
            "git switch -qc own",
            "rm .git/logs/refs/heads/own; git update-ref refs/heads/own own",
            "  own\n",
        ),
    ] {
        let shop = GitRepoFixture::new();
        assert_eq!(shop.work("w", &format!("{make}; touch b")).branch(), "own");
        shop.sh(person);
        shop.ok("clean w --force");
        assert_eq!(shop.sh("git branch"), format!("* main\n{left}"), "{make}");
    }
}
