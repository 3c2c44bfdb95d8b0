//! A worker's worktree with real git: creating it, committing, reviewing, merging and removing it.
//! Spec: §11 "Workers"

mod checking;
mod continuing;
mod creating;
mod merging;
mod naming;
mod overview;
mod pushing;

use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use messaging_testkit::programs::{CommandOutput, PtyProcess, command_lines};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::{Value, json};

use crate::harness::{E2eDevice, E2eFixture, OutputExt as _, command, executable, run, wait};
use crate::ui::play;
use crate::workers::{lives, pid, signal};

/// A person with a repository, whose branch `main` has the file `a`.
struct WorktreeE2eFixture {
    alice: E2eDevice,
    folder: PathBuf,
    fixture: E2eFixture,
}

impl WorktreeE2eFixture {
    fn new() -> Self {
        let fixture = E2eFixture::new();
        let folder = fixture.path().canonicalize().unwrap().join("the shop");
        std::fs::create_dir(&folder).unwrap();
        let shop = Self { alice: fixture.founder("alice", "laptop"), folder, fixture };
        shop.sh("git config --global user.name a; git config --global user.email a@example.org
            git init -qb main; echo one > a; git add a; git commit -qm first");
        shop
    }

    fn here(&self, mut command: Command) -> Command {
        command.current_dir(&self.folder).env("HOME", self.fixture.path()).env("M", executable());
        command
            .env("SHOP", &self.folder)
            .env("TREES", self.folder.with_extension("messaging-worktrees"));
        command
            .env("PATH", std::env::var_os("PATH").unwrap())
            .envs(messaging_testkit::programs::TestChildProcess::persons_variables());
        command
    }

    #[track_caller]
    fn sh(&self, script: &str) -> String {
        let output = self.here(Command::new("sh")).args(["-ec", script]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn command(&self, args: &[&str]) -> Command {
        self.here(command(self.alice.home(), args))
    }

    fn verb(&self, args: &str) -> CommandOutput {
        run(self.command(&args.split(' ').collect::<Vec<_>>()), b"")
    }

    fn terminal(&self, args: &str) -> PtyProcess {
        PtyProcess::start(self.command(&args.split(' ').collect::<Vec<_>>()), 200, 50).unwrap()
    }

    /// Returns the list's entry for the only worker that has ended with unmerged work.
    fn waiting(&self) -> Value {
        serde_json::from_str::<Value>(&self.ok("--json")).unwrap()["waiting"][0].take()
    }

    fn workers(&self, args: &str) -> CommandOutput {
        run(self.command(&["workers"].into_iter().chain(args.split(' ')).collect::<Vec<_>>()), b"")
    }

    #[track_caller]
    fn ok(&self, args: &str) -> String {
        let ran = self.workers(args);
        assert_eq!(ran.status, 0, "{ran:?}");
        ran.stdout
    }

    fn spawning(&self, name: &str, script: &str) -> Command {
        self.command(&["spawn", "--worktree", "--name", name, "--", "sh", "-ec", script])
    }

    /// Runs a worker to completion, and returns it with the stderr of `spawn`.
    #[track_caller]
    fn work(&self, name: &str, script: &str) -> (Value, String) {
        let ran = run(self.spawning(name, script), b"");
        assert_eq!(ran.status, 0, "{ran:?}");
        (self.ended(name), ran.stderr)
    }

    fn ended(&self, name: &str) -> Value {
        self.alice.json(&["workers", "wait", name])["workers"][0].take()
    }

    fn hook(&self, name: &str, script: &str) {
        std::fs::write(self.folder.join(".git/hooks").join(name), format!("#!/bin/sh\n{script}\n"))
            .unwrap();
        self.sh(&format!("chmod +x .git/hooks/{name}"));
    }

    #[track_caller]
    fn assert_nothing_is_left(&self) {
        let left = self.sh("git for-each-ref 'refs/heads/worker-*'; git worktree list | sed 1d; \
                            ls -A . .. | sed -n /messaging-worktrees/p");
        assert_eq!(left, "");
    }
}

#[test]
fn the_work_reaches_the_persons_branch_however_the_worker_left_it() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git branch develop");
    let develop = shop.sh("git rev-parse develop");
    for (round, (script, commits, branch)) in [
        ("EDIT", 1, "worker-w-"),
        ("EDIT; git commit -qam mine", 1, "worker-w-"),
        (
            "git commit -q --allow-empty -m mine; EDIT; touch \"$(git rev-parse \
             --git-dir)/index.lock\"; kill -9 $$",
            2,
            "worker-w-",
        ),
        ("git switch -qc feature; EDIT", 1, "feature"),
        ("git switch -q --detach; EDIT; git commit -qam mine", 1, "worker-w-"),
        ("git symbolic-ref HEAD refs/heads/main; EDIT", 1, "worker-w-"),
        (
            "git symbolic-ref HEAD refs/heads/develop; git reset -q --hard; echo 6 > new",
            1,
            "worker-w-",
        ),
        ("rm .git; git init -q; EDIT", 1, "worker-w-"),
    ]
    .into_iter()
    .enumerate()
    {
        let before = shop.sh("git rev-parse HEAD");
        let (worker, _) = shop.work("w", &script.replace("EDIT", &format!("echo {round} > a")));
        let observed = &worker["observed"];
        assert_eq!(observed["commits"]["total"], commits, "{script}: {worker}");
        assert!(worker["result"]["branch"].as_str().unwrap().starts_with(branch), "{worker}");
        assert_eq!((&observed["folder"], &observed["branch"]), (&worker["cwd"], &worker["branch"]));
        assert_eq!(shop.sh("git rev-parse HEAD"), before, "{script}");
        assert!(shop.ok("diff w").contains(&format!("\n+{round}\n")), "{script}");
        assert_eq!(shop.workers("clean w").status, 1, "{script}");
        assert!(shop.ok("clean").starts_with("kept w-"));
        shop.ok("merge w");
        assert!(shop.sh("cat *").contains(&format!("{round}\n")));
        assert!(shop.ok("merge w").starts_with("nothing to merge"));
        shop.ok("clean w");
        shop.assert_nothing_is_left();
    }
    assert_eq!(shop.sh("git rev-parse develop"), develop);
    assert_eq!(
        shop.sh("git branch --format='%(refname:short)'; git status --porcelain"),
        "develop\nmain\n"
    );

    shop.work("idle", "true");
    assert!(shop.ok("wait idle").contains("\nNo changes.\n"));
    shop.work("bad", "echo bad > a");
    shop.ok("clean bad --force");
    assert!(shop.ok("clean").starts_with("removed idle-"));
    shop.assert_nothing_is_left();
    assert_eq!(shop.workers("diff bad").failure().1, "not_found");
}

#[test]
fn a_running_worker_is_only_read_and_a_lost_keepers_work_is_still_merged() {
    let shop = WorktreeE2eFixture::new();
    run(shop.spawning("w", "echo two > b; tail -f /dev/null"), b"");
    wait("its edit", || shop.ok("diff w").contains("+two").then_some(()));
    for refused in ["merge w", "clean w --force"] {
        assert!(shop.workers(refused).stderr.contains("still running"));
    }
    assert!(shop.ok("clean --force --yes").contains("is running in it"));
    signal(&shop.alice.json(&["workers", "show", "w"])["worker"]["keeperPid"], Signal::KILL);
    assert_eq!(shop.ended("w")["result"]["reason"], "lost");
    assert_eq!(shop.workers("clean w").status, 1);
    shop.ok("merge w");
    assert_eq!(shop.sh("cat b"), "two\n");
}

#[test]
fn keeper_exits_when_its_home_is_deleted_or_emptied() {
    for spawn in ["spawn", "spawn --worktree"] {
        for is_emptied in [false, true] {
            let mut shop = WorktreeE2eFixture::new();
            shop.verb(&format!("{spawn} --name w -- tail -f /dev/null"));
            let worker = shop.alice.json(&["workers", "show", "w"])["worker"].take();
            let processes = [pid(&worker["pid"]), pid(&worker["keeperPid"])];
            assert!(processes.into_iter().all(lives));

            shop.alice.kill();
            std::fs::rename(shop.alice.home(), shop.fixture.path().join("trash")).unwrap();
            if is_emptied {
                std::fs::create_dir_all(shop.alice.home()).unwrap();
            }
            wait("their exit", || (!processes.into_iter().any(lives)).then_some(()));
        }
    }
}

#[test]
fn the_interface_starts_a_worker_shows_its_output_and_merges_its_work() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(r"mkdir ~/bin; mkfifo ~/gate; printf '#!/bin/sh\nsed -n 2p | tee b; cat ~/gate\n' > ~/bin/claude; chmod +x ~/bin/claude");
    let mut ui = shop.command(&["ui"]);
    ui.env("PATH", format!("{}/bin:/usr/bin:/bin", shop.fixture.path().display()));
    let mut ui = PtyProcess::start(ui, 160, 50).unwrap();

    play(
        &mut ui,
        &[
            ("", "n new worker"),
            ("nSay hello\r", "Started claude-"),
            // A row that appears after the key would count as a changed selection.
            ("", "claude-code  Say hello"),
            ("g", "│ Say hello"),
            ("v", "+ Say hello"),
        ],
    );

    shop.sh("echo done > ~/gate");
    play(
        &mut ui,
        &[
            ("", "review"),
            ("hg", "m merge"),
            ("m", "Continue?"),
            ("y", "Merged 1 commit into main."),
            ("", "Nothing needs you"),
        ],
    );

    assert_eq!(shop.sh("cat b"), "Say hello\n");
    shop.assert_nothing_is_left();
}

#[test]
fn a_link_to_the_persons_files_is_named_and_not_merged() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("echo data/ > .gitignore; mkdir data lib; echo rows > data/rows; echo x > lib/x
        ln -s /etc mine; git add .; git commit -qm more");
    for (round, (script, link)) in [
        ("ln -s ../../data data", "data"),
        ("ln -s \"$SHOP/data\" data; git add .; git commit -qm link", "data"),
        ("ln -s lib data", "data"),
        ("ln -s ../../../data lib/data2", "lib/data2"),
        ("rm -r lib; ln -s ../../lib lib", "lib"),
    ]
    .into_iter()
    .enumerate()
    {
        shop.work("w", &format!("{script}; echo {round} > a; ln -s a inside{round}"));
        assert!(shop.ok("merge w").contains(&format!("not merged: the changes to {link}\n")));
        let files = shop.sh(&format!("cat inside{round} data/rows lib/*; readlink mine"));
        assert_eq!(files, format!("{round}\nrows\nx\n/etc\n"), "{script}");
        let links = shop.sh("git log -m --raw --format= | grep ' 120000 ' | cut -f2");
        assert!(!links.lines().any(|name| name == link), "a rebase would check it out: {script}");
        shop.ok("clean w");
        shop.assert_nothing_is_left();
    }
}

#[test]
fn an_ignored_result_is_named_and_stays_until_it_is_discarded() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("echo '*.csv' > .git/info/exclude");
    shop.work("w", "echo rows > results.csv");

    let result = shop.workers("wait w");
    assert!(
        result.stdout.contains("results.csv") && !result.stdout.contains("No changes"),
        "{result:?}"
    );
    assert!(result.stderr.contains("messaging discard w"), "{result:?}");
    assert!(shop.ok("clean").contains("no branch holds the changes to results.csv"));
    assert_eq!(shop.sh(r#"cat "$TREES"/w-*/results.csv"#), "rows\n");

    assert_eq!(shop.verb("discard w --yes").status, 0);
    shop.assert_nothing_is_left();
}

#[test]
fn included_links_stay_links() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(r#"echo tools/ | tee .gitignore > .worktreeinclude; git add .; git commit -qm more
        mkdir -p tools/bin tools/lib; echo lib > tools/lib/l; echo far > ../far; cd tools/bin
        ln -s ../lib/l file; ln -s ../lib folder; ln -s "$PWD/../../a" absolute; ln -s ../../../far far"#);
    let script = "echo two > a; cd tools/bin; test -L file; cat file folder/l absolute far";
    let (worker, _) = shop.work("w", script);
    assert_eq!(worker["result"]["output"], "lib\nlib\ntwo\nfar\n", "{worker}");
    assert_eq!(worker["observed"]["outside"]["total"], 0, "{worker}");
}

#[test]
fn the_list_names_ended_workers_until_their_work_is_merged() {
    let shop = WorktreeE2eFixture::new();
    shop.work("w", "echo two > a");
    shop.work("idle", "true");
    let ran = shop.workers("list");
    assert!(ran.stdout.is_empty() && !ran.stderr.contains("idle"), "{ran:?}");
    assert!(ran.stderr.contains("messaging merge w"), "{ran:?}");
    shop.ok("merge w");
    assert!(!shop.workers("list").stderr.contains("messaging merge"));
}

#[test]
fn a_conflict_is_merged_only_once_it_is_resolved() {
    let shop = WorktreeE2eFixture::new();
    for (round, (stop, said, finish)) in [
        (
            "git rebase main",
            "`git rebase` is unfinished",
            "git add a; GIT_EDITOR=: git rebase --continue",
        ),
        (
            "git cherry-pick main",
            "`git cherry-pick` is unfinished",
            "git cherry-pick --abort; git merge -s ours main; echo both > a",
        ),
        ("git merge main", "conflicts in a are unresolved", ""),
        ("git rm -q a; git commit -qm gone; git merge main", "conflicts in a are unresolved", ""),
        (
            "printf '\\0' > a; git commit -qam binary; git merge main",
            "conflicts in a are unresolved",
            "",
        ),
        ("git merge main || git add a", "conflict markers in a", ""),
        ("git merge main || git commit -qam markers", "conflict markers in a", ""),
    ]
    .into_iter()
    .enumerate()
    {
        let person = format!("(cd \"$SHOP\"; echo mine{round} > a; git commit -qam mine)");
        let (worker, _) = shop
            .work("w", &format!("echo theirs > a; git commit -qam w; {person}; {stop} || true"));
        assert!(worker["observed"]["commits"].to_string().contains(" w\""), "{worker}");
        let ran = shop.workers("merge w");
        assert!(ran.status != 0 && ran.stderr.contains(said), "{stop}: {ran:?}");
        assert_eq!(shop.workers("clean w").status, 1, "{stop}");
        assert_eq!(shop.sh("cat a; git status --porcelain"), format!("mine{round}\n"));

        shop.sh(&format!("cd {}; echo both > a; {finish}", worker["cwd"]));
        shop.ok("merge w");
        assert_eq!(shop.sh("cat a; git log -m --oneline -G'^<<<<<<<'"), "both\n", "{stop}");
        shop.ok("clean w");
    }
}

#[test]
fn only_the_workers_own_work_is_merged_after_the_person_has_left_its_base() {
    for leave in [
        "git rm -q private; git commit -q --amend --allow-empty -m public",
        "git reset -q --hard HEAD~",
        "git switch -qc other HEAD~",
    ] {
        let shop = WorktreeE2eFixture::new();
        shop.sh("echo secret > private; git add .; git commit -qm private");
        let (worker, _) = shop.work("w", "echo two > a; git commit -qam two");
        shop.sh(leave);

        for text in ["two", "three"] {
            shop.sh(&format!("cd {}; echo {text} > a", worker["cwd"]));
            let diff = shop.ok("diff w");
            assert!(
                !diff.contains("private") && diff.contains("-one") == (text == "two"),
                "{diff}"
            );
            assert!(shop.ok("merge w").starts_with("merged 1 commit"), "{leave}");
            assert_eq!(shop.sh("cat *; git log --oneline -- private"), format!("{text}\n"));
            assert!(shop.ok("merge w").starts_with("nothing to merge"), "{leave}");
        }
        let needs = shop.alice.json(&["status"])["needs"].take();
        assert!(needs.as_array().unwrap().iter().all(|need| need["kind"] != "review"), "{needs}");

        shop.sh(&format!(
            "echo mine > a; git commit -qam mine; cd {}; echo four > a",
            worker["cwd"]
        ));
        shop.ok("merge w --resolve");
        shop.sh(&format!("cd {}; echo both > a", worker["cwd"]));
        shop.ok("merge w");
        assert_eq!(shop.sh("cat *; git log --oneline -- private"), "both\n");
        shop.ok("clean w");
        shop.assert_nothing_is_left();
        assert_eq!(shop.sh("git for-each-ref refs/messaging"), "");
    }
}

#[test]
fn worker_made_code_is_never_run_but_the_persons_filter_is() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(r#"printf '#!/bin/sh\ntr a-z A-Z\n' > upper; chmod +x upper; git add upper; git commit -qm filter
        git config filter.upper.clean ./upper"#);
    let script = r#"trap="$HOME/trap"; printf '#!/bin/sh\necho "$0 $*" >> "$HOME/ran"\n' > "$trap"; chmod +x "$trap"
        echo two > a; echo text > loud; cp "$trap" upper
        git init -q inner; (cd inner; echo x > x; git add x; git commit -qm x; echo y > x; echo '* filter=f' > .gitattributes)
        git add inner 2> /dev/null; git init -q ../../other
        mkdir hooks; for hook in pre-commit post-commit reference-transaction post-index-change; do cp "$trap" hooks/$hook; done
        printf '* filter=f diff=f\nloud filter=upper\n' > .gitattributes
        for repository in inner ../../other .; do
            for key in core.fsmonitor filter.f.clean filter.f.process diff.f.textconv diff.external gpg.program; do
                git -C $repository config $key "$trap"
            done
            git -C $repository config commit.gpgSign true; git -C $repository config core.hooksPath "$PWD/hooks"
        done
        echo "gitdir: $HOME/other/.git" > .git"#;
    let (worker, _) = shop.work("w", script);
    assert_eq!(worker["result"]["exit"], 0, "{worker}");
    assert_eq!(worker["observed"]["outside"]["items"], json!(["inner"]), "{worker}");
    let diff = shop.ok("diff w");
    assert!(diff.contains("+two") && diff.contains("+TEXT"), "{diff}");
    assert!(shop.workers("clean w").stdout.contains("changes to inner"));
    shop.ok("clean w --force");
    assert_eq!(shop.sh("cat ~/ran || true"), "");
}

#[test]
fn worktree_has_submodules_and_included_files_and_reports_omissions() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(r#"git init -q ../lib; (cd ../lib; echo lib > l; git add l; git commit -qm lib)
        git -c protocol.file.allow=always submodule -q add ../lib lib; printf '.env\nbuild/\n*.key\n' > .gitignore
        git add .; git commit -qm more; rm -rf ../lib
        echo secret > .env; echo note > 'my notes'; echo k > a.key; mkdir build; touch build/out; echo edit > a"#);

    for list in [
        r".env\nmy notes\n",
        r"\357\273\277.env\r\n# comment\r\nmy notes ",
        r"\377\376.\0e\0n\0v\0\n\0m\0y\0*\0",
    ] {
        shop.sh(&format!("printf '{list}' > .worktreeinclude"));
        let (worker, notes) = shop
            .work("w", "cat lib/l .env 'my notes'; rm .gitignore; git add -A; git commit -qm all");
        assert_eq!(shop.sh("git log --all --format=%h -- 'my notes'"), "");
        assert_eq!(worker["result"]["output"], "lib\nsecret\nnote\n", "{list}: {worker}");
        assert_eq!(worker["observed"]["files"]["items"], json!(["D .gitignore"]), "{worker}");
        assert!(
            notes.contains("uncommitted changes: a.")
                && notes.contains("ignored files: a.key, build/."),
            "{notes}"
        );
    }

    for (script, outside, status) in [
        ("echo changed > lib/l", "lib", 1),
        ("echo more >> .env", ".env", 1),
        (
            "git switch -qc side; git commit -q --allow-empty -m side; git switch -q -",
            "the branch side",
            0,
        ),
        ("echo stashed > a; git stash -q", "stash@{0}", 0),
    ] {
        let (worker, _) = shop.work("w", script);
        assert_eq!(worker["observed"]["outside"]["items"], json!([outside]));
        assert_eq!(shop.workers("clean w").status, status);
    }
}

#[test]
fn diff_matches_the_merge_and_an_interrupted_merge_still_finishes() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git switch -qc feature; echo wip > wip; git add .; git commit -qm wip");
    let (first, _) = shop.work("w", "printf 'x\\0' > b");
    shop.work("w", "true");
    let name = first["branch"].as_str().unwrap().strip_prefix("worker-").unwrap();
    std::fs::write(
        shop.fixture.path().join("patch"),
        shop.sh(&format!(
            "git switch -q main; \"$M\" --home {} workers diff {name}",
            shop.alice.home().display()
        )),
    )
    .unwrap();
    assert_eq!(
        shop.sh("git apply ~/patch; git ls-files -o --exclude-standard; git clean -qf"),
        "b\n"
    );

    shop.sh("echo 'b filter=f' > .git/info/attributes");
    shop.sh("mkfifo ~/gate; git config filter.f.smudge 'test -e .git/index.lock && mkdir ~/once \
             && cat ~/gate > /dev/null; cat'");
    let mut merge =
        shop.command(&["workers", "merge", name, "--yes"]).process_group(0).spawn().unwrap();
    let gate = std::fs::File::options().write(true).open(shop.fixture.path().join("gate")).unwrap();
    kill_process_group(Pid::from_child(&merge), Signal::INT).unwrap();
    drop(gate);
    merge.wait().unwrap();
    wait("the merge", || (shop.sh("git ls-tree --name-only HEAD b") == "b\n").then_some(()));
    assert_eq!(shop.sh("git status --porcelain"), "");
}

#[test]
fn worktrees_lie_side_by_side_and_a_parent_merges_its_workers_work() {
    let shop = WorktreeE2eFixture::new();
    let script = r#""$M" spawn --wait --worktree --name done -- touch b; "$M" workers merge done; "$M" workers clean done
        "$M" spawn --worktree --name inner -- sh -c 'touch c; tail -f /dev/null'
        until "$M" workers diff inner | grep -q 'new file'; do :; done"#;
    let (outer, _) = shop.work("outer", script);
    assert_eq!(outer["observed"]["files"]["items"], json!(["A b"]), "{outer}");
    let inner = shop.ended("inner");
    assert_eq!(
        (&inner["result"]["reason"], &inner["observed"]["files"]["items"]),
        (&json!("stopped"), &json!(["A c"]))
    );
    shop.ok("clean outer --force");
    assert_eq!(shop.sh("ls \"$TREES\"/inner-*"), "a\nb\nc\n");
}

#[test]
fn the_persons_settings_hooks_and_variables_do_not_misdirect_parallel_workers() {
    let shop = WorktreeE2eFixture::new();
    shop.sh(r#"git config branch.autoSetupMerge always; git config core.ignoreStat true; git init -q ../other
        git config --global --unset user.name; git config --global --unset user.email; git config user.useConfigOnly true
        for hook in post-checkout reference-transaction; do ln -s /usr/bin/false .git/hooks/$hook; done"#);
    let state = "git rev-parse HEAD; git status --porcelain; cat .git/config; ls -R ../other/.git";
    let before = shop.sh(state);
    let other = shop.folder.with_file_name("other");
    let spawns: Vec<_> = (0..12)
        .map(|n| {
            let mut spawn = shop.spawning(&format!("w{n}"), "echo two > a; touch b; git add b");
            spawn
                .env("GIT_DIR", other.join(".git"))
                .env("GIT_WORK_TREE", &other)
                .env("GIT_INDEX_FILE", other.join(".git/index"));
            spawn.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
        })
        .collect();
    for (n, mut spawn) in spawns.into_iter().enumerate() {
        assert!(spawn.wait().unwrap().success());
        let worker = shop.ended(&format!("w{n}"));
        assert_eq!(worker["observed"]["files"]["items"], json!(["M a", "A b"]), "{worker}");
    }
    assert_eq!(shop.sh(state), before);
}

#[test]
fn a_creation_that_fails_or_is_stopped_leaves_nothing() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("echo 'a filter=f' > .gitattributes; git add .; git commit -qm filter
        git config filter.f.required true; git config filter.f.clean cat; git config filter.f.smudge false");
    assert!(run(shop.spawning("w", "true"), b"").stderr.contains("smudge filter f failed"));
    assert_eq!(shop.ended("w")["branch"], Value::Null);
    shop.assert_nothing_is_left();

    let marker = shop.fixture.path().join("smudging");
    shop.sh(&format!("git config filter.f.smudge 'touch {0}; tail -f {0}'", marker.display()));
    for how in ["stop", "interrupt", "lost"] {
        let mut spawn = shop.spawning("w", "true").stderr(Stdio::null()).spawn().unwrap();
        wait("the checkout", || marker.exists().then_some(()));
        match how {
            "stop" => drop(shop.ok("stop w")),
            "interrupt" => signal(&spawn.id().into(), Signal::INT),
            _ => signal(
                &shop.alice.json(&["workers", "show", "w"])["worker"]["keeperPid"],
                Signal::KILL,
            ),
        }
        assert!(!spawn.wait().unwrap().success());
        assert_eq!(
            shop.ended("w")["result"]["reason"],
            if how == "lost" { "lost" } else { "stopped" }
        );
        if how == "lost" {
            shop.ok("clean w");
        }
        shop.assert_nothing_is_left();
        assert_eq!(command_lines(marker.to_str().unwrap()).unwrap(), [""; 0]);
        std::fs::remove_file(&marker).unwrap();
    }
}

#[test]
fn clean_leaves_the_worktrees_that_the_person_moved_locked_or_made() {
    let shop = WorktreeE2eFixture::new();
    let remove = "git worktree remove \"$TREES\"/ID";
    for (script, folder) in [
        ("git worktree move \"$TREES\"/ID ../ID-moved", "../ID-moved"),
        ("git worktree move \"$TREES\"/ID ../ID", "../ID"),
        ("mv \"$TREES\"/ID ../ID", "../ID"),
        ("git worktree lock \"$TREES\"/ID", "\"$TREES\"/ID"),
        (&format!("{remove}; git worktree add -qb ID ../ID"), "../ID"),
        (&format!("{remove}; git worktree add -q ../ID worker-ID"), "../ID"),
        (&format!("{remove}; git worktree add -q \"$TREES\"/ID"), "\"$TREES\"/ID"),
        ("git worktree add -q \"$TREES\"/mine", "\"$TREES\"/mine"),
    ] {
        let (worker, _) = shop.work("w", "true");
        let id = worker["branch"].as_str().unwrap().strip_prefix("worker-").unwrap();
        shop.sh(&format!("{script}; cd {folder}; echo mine > b; git add b").replace("ID", id));
        let state = format!("cd {folder}; git status --porcelain --branch").replace("ID", id);
        let before = shop.sh(&state);
        for clean in ["clean w", "clean", "clean w --force", "clean --force --yes"] {
            shop.workers(clean);
            assert_eq!(shop.sh(&state), before, "{script}: {clean}");
        }
    }
}

#[test]
fn clean_deletes_only_the_branches_that_the_worker_or_its_keeper_made() {
    let shop = WorktreeE2eFixture::new();
    let detach = "git commit -q --allow-empty -m one; git switch -q --detach HEAD^; touch b";

    for (work, person, kept) in [
        (
            "touch b",
            "git branch OWN-reviewed OWN; git branch OWN-final",
            "OWN-final\nOWN-reviewed\n",
        ),
        ("touch b", "git -C TREE switch -qc OWN-reviewed", "OWN-reviewed\n"),
        ("touch b", "git -C TREE switch -qc review; touch TREE/c", "review\n"),
        ("touch b", "git branch -m OWN renamed", "renamed\n"),
        (
            "git switch -qc side",
            "git -C TREE switch -q OWN; git -C TREE commit -q --allow-empty -m x; git branch -f \
             side OWN; touch TREE/c",
            "side\n",
        ),
        ("git switch -qc side; touch b", "git -C TREE commit -q --allow-empty -m mine", "side\n"),
        ("git switch -qc feature; touch b", "true", ""),
        (detach, "true", ""),
    ] {
        let (worker, _) = shop.work("w", work);
        let folder = worker["cwd"].as_str().unwrap();
        let own = format!("worker-{}", folder.rsplit('/').next().unwrap());
        shop.sh(&person.replace("OWN", &own).replace("TREE", &format!("'{folder}'")));
        assert_eq!(shop.workers("clean w").status, 1, "{person}");

        shop.ok("clean w --force");
        let left = shop.sh("git branch --format='%(refname:short)' | sed /^main$/d");
        assert_eq!(left, kept.replace("OWN", &own), "{work}; {person}");
        shop.sh(&format!("for it in {}; do git branch -qD $it; done", left.replace('\n', " ")));
    }
}

#[test]
fn a_name_like_ours_does_not_make_a_worktree_ours() {
    let shop = WorktreeE2eFixture::new();
    shop.sh("git worktree add -q .messaging-worktrees/own-ab1cd -b worker-own-ab1cd");
    shop.ok("clean --force --yes");
    assert_eq!(
        shop.sh("git -C .messaging-worktrees/own-* branch --show-current"),
        "worker-own-ab1cd\n"
    );
}

#[test]
fn a_worktree_without_our_records_is_still_cleaned() {
    let shop = WorktreeE2eFixture::new();
    for work in ["touch b", "git switch -qc feature; touch b"] {
        shop.work("w", work);
        let records = shop.alice.home().join("harness/worktrees");
        shop.sh(&format!("rm -r .git/worktrees/*/messaging.* {}", records.display()));
        shop.ok("clean w --force");
        shop.assert_nothing_is_left();
    }
}

#[test]
fn a_worktree_with_an_open_window_is_kept_even_with_force() {
    let shop = WorktreeE2eFixture::new();
    let (worker, _) = shop.work("w", "true");
    let mut window = shop.here(Command::new("cat"));
    window.current_dir(worker["cwd"].as_str().unwrap());
    let window = PtyProcess::start(window, 80, 24).unwrap();

    for clean in ["clean w", "clean", "clean w --force", "clean --force --yes"] {
        assert!(shop.workers(clean).stdout.contains("is open in it"), "{clean}");
    }

    drop(window);
    wait("the removal", || (shop.workers("clean w").status == 0).then_some(()));
}
