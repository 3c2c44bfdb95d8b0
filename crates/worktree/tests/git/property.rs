//! Mixes the person's and a worker's git actions with merges, and checks that the person loses nothing.
//! Spec: §11 "Workers"
//!
//! `MERGE_SEEDS=100..200` runs other seeds.

use std::collections::BTreeSet;

use crate::fixture::{DIRTY, GitRepoFixture, TWO_COMMITS};

/// Each action changes the path `$F`, and `$N` is a text that no other action writes.
const ACTIONS: [&str; 10] = [
    "put",
    "put; git add -f $F",
    "put; git add -f $F; echo more >> $F",
    "put; git add -f $F; git commit -qm $N $F",
    "put; git add -f $F; git commit -qm $N $F",
    "rm -r $F",
    "git rm -rq $F",
    "git mv $F moved$N",
    "chmod +x $F",
    "rm -rf $F; ln -s gone$N $F",
];
const PERSON: [&str; 6] = [
    "put; echo /$F >> .git/info/exclude",
    "put; git add -N $F",
    "git commit -qam $N",
    "git commit -q --amend -m $N",
    "git switch -qc b$N HEAD~",
    "put; git stash -q",
];
const WORKER: [&str; 4] =
    ["git merge main", "git rebase main", "git commit -qam $N", "git reset -q HEAD~"];
const PATHS: [&str; 9] = ["a", "b", "c", "d", "d/x", "d/y", "e/x", "f", "g"];
const PUT: &str = "put() { rm -f ${F%/*}; rm -rf $F; mkdir -p $(dirname $F); echo $N > $F; }";
/// Hooks that pass, refuse, fix, destroy what they can reach, or kill the merge.
const HOOKS: [&str; 10] = [
    "true",
    "false",
    "kill -9 0",
    "mkdir ~/once || kill -9 0",
    "git add -Af; false",
    "echo > .gitignore; git add -A",
    "mkdir ~/once || exit 0; for F in $(git diff --cached --name-only); do test -L $F || echo fix \
     >> $F; done; false",
    "git stash -qa; git clean -qffdx; false",
    "rm -rf ./* .git; false",
    "git config core.bare true; git update-ref -d refs/heads/main; git gc -q --prune=now; false",
];
/// A git that kills the whole merge before its call number `$KILL_AT`. It notes the fast-forward in `~/landing`.
const DEADLY_GIT: &str = r#"echo >> ~/calls
    if test $(wc -l < ~/calls) = "$KILL_AT"; then kill -9 -$(cat ~/group); kill -9 $$; fi
    case "$*" in *"read-tree -m -u"*) touch ~/landing;; esac
    PATH=${PATH#*:} exec git "$@""#;

pub(crate) struct SeededRng(pub(crate) u64);

impl SeededRng {
    pub(crate) fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        choices[(self.0 >> 33) as usize % choices.len()]
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.pick(&[""]);
        (self.0 >> 33) % limit
    }

    /// Returns a script of actions, any of which may fail.
    pub(crate) fn script(&mut self, own: &[&str], length: usize) -> String {
        let choices = [&ACTIONS, own].concat();
        let action =
            |_| format!("F={}; N={}; {}\n", self.pick(&PATHS), self.0 >> 40, self.pick(&choices));
        format!("set +e; {PUT}\n{}true", (0..length).map(action).collect::<String>())
    }
}

/// Describes each uncommitted, staged and ignored file: its state, index entry, mode and contents.
fn uncommitted(shop: &GitRepoFixture) -> String {
    shop.sh("set -f; git stash list; git status --porcelain=2 --no-renames --ignored -uall | while read -r line; do
        F=${line##* }; echo $line; if test -L $F; then readlink $F; elif test -f $F; then cat $F; fi; done")
}

/// Merges `w`, and kills every process of the merge before git's call number `kill_at`. Returns
/// its exit status, and whether the fast-forward began.
fn merge(shop: &GitRepoFixture, flags: &str, kill_at: u64) -> (Option<i32>, bool) {
    let merge = format!(
        r#"rm -rf ~/calls ~/landing ~/once; echo $$ > ~/group
        KILL_AT={kill_at} PATH=~/bin:$PATH exec "$DRIVER" merge w --confirmed {flags} > ~/said 2>&1"#
    );
    let status = shop.command("sh").args(["-c", &merge]).status().unwrap();
    (status.code(), shop.home.join("landing").exists())
}

#[test]
fn a_kill_at_any_step_leaves_the_checkout_unchanged_or_merged() {
    let shop = GitRepoFixture::new();
    shop.script("../../bin/git", DEADLY_GIT);
    shop.work("w", TWO_COMMITS);
    shop.hook("pre-commit", "test ! -e d/b || grep -q fixed d/b || { echo fixed > d/b; false; }");
    shop.sh(&format!("touch c; git add c; git commit -nqm mine; {DIRTY}"));
    let before = shop.state();
    let files = uncommitted(&shop);

    // Each try starts from what the last kill left.
    let steps = (1..).take_while(|kill_at| {
        let (status, has_landed) = merge(&shop, "", *kill_at);
        assert!(
            has_landed || (status.is_none() && shop.state() == before),
            "{kill_at}: {}",
            shop.sh("cat ~/said")
        );
        !has_landed
    });
    assert!(steps.count() > 40);

    shop.ok("merge w --confirmed");
    assert_eq!(shop.sh("cat a d/b; git rev-list --count HEAD"), "three\nfixed\n4\n");
    assert_eq!(uncommitted(&shop), files);
    shop.ok("clean w");
}

#[test]
fn killed_merge_is_finished_after_a_path_has_changed_its_kind() {
    let kinds = ["echo file > p", "mkdir p; echo inner > p/x", "ln -s gone p"];
    let pairs = kinds.iter().flat_map(|old| kinds.iter().map(move |new| (old, new)));
    for (old, new) in pairs.filter(|(old, new)| old != new) {
        let shop = GitRepoFixture::new();
        let dies_before_branch_moves =
            r#"case "$*" in *Fast-forward*) kill -9 -$(cat ~/group);; esac"#;
        shop.script("../../bin/git", &format!("{dies_before_branch_moves}\n{DEADLY_GIT}"));
        shop.sh(&format!("{old}; git add p; git commit -qm old"));
        shop.work("w", &format!("rm -r p; {new}; git add -A; git commit -qm new"));
        assert_eq!(merge(&shop, "", 0), (None, true), "{old}, {new}");

        shop.ok("merge w --confirmed");
        assert_eq!(shop.sh("git status --short; git log -1 --format=%s"), "new\n", "{old}, {new}");
    }
}

#[test]
fn no_merge_loses_or_changes_the_persons_files() {
    let seeds = std::env::var("MERGE_SEEDS").unwrap_or_else(|_| "0..3".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    let mut outcomes = BTreeSet::new();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let mut rng = SeededRng(seed);
        let shop = GitRepoFixture::new();
        shop.script("../../bin/git", DEADLY_GIT);
        shop.sh("mkdir d; for F in b c d/x; do echo $F > $F; done; git add .; git commit -qm more");
        outcomes.extend((0..6).map(|_| round(&shop, &mut rng, seed)));
    }
    assert_eq!(outcomes.len(), 3, "some merges must succeed, fail and be killed: {outcomes:?}");
}

/// Merges one worker, and returns the merge's exit status.
fn round(shop: &GitRepoFixture, rng: &mut SeededRng, seed: u64) -> Option<i32> {
    let worker = shop.work("w", &rng.script(&[], 2));
    shop.sh(&rng.script(&PERSON, 2));
    shop.sh(&format!("cd {}; {}", worker.folder(), rng.script(&WORKER, 2)));
    let files = uncommitted(shop);
    let head = shop.sh("git rev-parse HEAD");
    let hook = rng.pick(&HOOKS);
    shop.hook("pre-commit", hook);
    let before = shop.state();

    let flags = rng.pick(&["", "--squash", "--resolve", "--no-verify"]);
    let (status, has_landed) = merge(shop, flags, rng.below(200));
    let case = format!("seed {seed}, {hook}, {flags}: {status:?} {}", shop.sh("cat ~/said"));
    assert!(has_landed || shop.state() == before, "{case}");

    shop.sh("rm .git/hooks/pre-commit");
    if has_landed {
        assert!(shop.ok("merge w").contains("changes nothing"), "{case}");
        shop.sh(&format!(
            "git merge-base --is-ancestor {} HEAD; ! git grep '^<<<<<<<' HEAD",
            head.trim()
        ));
    }
    shop.ok("clean w --force");
    assert_eq!(uncommitted(shop), files, "{case}");

    shop.sh(rng.pick(&["true", "git add -Af; git commit -q --allow-empty -m all"]));
    status
}
