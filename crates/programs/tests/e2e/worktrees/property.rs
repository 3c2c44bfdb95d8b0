//! Mixes the person's and a worker's git actions with merges, and checks that the person loses nothing.
//! Spec: §11 "Workers"
//!
//! `MERGE_SEEDS=100..200` runs other seeds.

use std::collections::BTreeMap;

use super::*;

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
/// Hooks that pass, refuse, or kill the merge, at its first or its second commit.
const HOOKS: [&str; 6] =
    ["true", "true", "false", "kill -9 0", "mkdir ~/once", "mkdir ~/once || kill -9 0"];

struct Dice(u64);

impl Dice {
    fn pick<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        choices[(self.0 >> 33) as usize % choices.len()]
    }

    /// Returns a script of actions, any of which may fail.
    fn script(&mut self, own: &[&str], length: usize) -> String {
        let choices = [&ACTIONS, own].concat();
        let action =
            |_| format!("F={}; N={}; {}\n", self.pick(&PATHS), self.0 >> 40, self.pick(&choices));
        format!("set +e; {PUT}\n{}true", String::from_iter((0..length).map(action)))
    }
}

/// Describes each uncommitted, staged and ignored file: its state, index entry, mode and contents.
fn uncommitted(shop: &Shop) -> String {
    shop.sh("set -f; git stash list; git status --porcelain=2 --no-renames --ignored -uall | while read -r line; do
        F=${line##* }; echo $line; if test -L $F; then readlink $F; elif test -f $F; then cat $F; fi; done")
}

#[test]
fn no_merge_loses_or_changes_the_persons_files() {
    let seeds = std::env::var("MERGE_SEEDS").unwrap_or_else(|_| "0..8".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    let mut outcomes = BTreeMap::<_, u32>::new();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let mut dice = Dice(seed);
        let shop = Shop::new();
        shop.sh(
            "mkdir d; for it in b c d/x; do echo $it > $it; done; git add .; git commit -qm more",
        );
        for _ in 0..6 {
            *outcomes.entry(round(&shop, &mut dice, seed)).or_default() += 1;
        }
    }
    assert_eq!(outcomes.len(), 3, "some merges must succeed, fail and be killed: {outcomes:?}");
}

/// Merges one worker, and returns the merge's exit status.
fn round(shop: &Shop, dice: &mut Dice, seed: u64) -> Option<i32> {
    let (worker, _) = shop.work("w", &dice.script(&[], 2));
    shop.sh(&dice.script(&PERSON, 2));
    shop.sh(&format!("cd {}; {}", worker["cwd"], dice.script(&WORKER, 2)));
    let before = uncommitted(shop);
    let head = shop.sh("git rev-parse HEAD");

    shop.hook("pre-commit", dice.pick(&HOOKS));
    let flag = dice.pick(&["--json", "--squash", "--resolve", "--no-verify"]);
    let merge =
        shop.command(&["workers", "merge", "w", "--yes", flag]).process_group(0).output().unwrap();
    let case = format!("seed {seed}: {merge:?}");
    shop.sh("rm -rf .git/hooks/pre-commit ~/once");
    if merge.status.code().is_none() {
        shop.workers("clean w");
    }

    assert_eq!(uncommitted(shop), before, "{case}");
    if merge.status.success() && !merge.stdout.starts_with(b"Make your work") {
        shop.sh(&format!(
            "git merge-base --is-ancestor {} HEAD; ! git grep '^<<<<<<<' HEAD",
            head.trim()
        ));
        assert!(shop.ok("merge w").starts_with("nothing to merge"), "{case}");
    } else {
        assert_eq!(shop.sh("git rev-parse HEAD"), head, "{case}");
    }
    shop.ok("clean w --force");
    assert_eq!(uncommitted(shop), before, "{case}");
    shop.sh(dice.pick(&["true", "git add -Af; git commit -q --allow-empty -m all"]));
    merge.status.code().map(i32::signum)
}
