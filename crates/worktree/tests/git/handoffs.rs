//! Hands the work in `the shop` to a colleague's clone in `~/team`.
//! Spec: §11 "Handoffs"
//!
//! `HANDOFF_SEEDS=100..200` runs other seeds.

use serde_json::{Value, json};

use crate::fixture::{DIRTY, GitRepoFixture, TWO_COMMITS};
use crate::property::SeededRng;

/// What a sender does besides the actions of every generated test.
const SENDER: [&str; 9] = [
    "put; echo /$F >> .git/info/exclude",
    "put; echo /$F >> .gitignore",
    "put; git add -N $F",
    "git add -A; git commit -qm $N",
    "git add -A; git commit -qm $N; git push -q origin HEAD:refs/heads/p$N",
    "git add -A; git commit -qm $N; git switch -qc s$N; echo $N > side$N; git add -A
    git commit -qm $N; git switch -q -; git merge -q --no-ff --no-edit s$N",
    r"printf '\0\377\r\n%s' $N > binary$N",
    r#"echo $N > "$(printf -- '- odd\n"name" é*\377')$N""#,
    "git checkout -q --detach",
];
/// Lists the mode, the contents and the name of each file that git does not ignore, and the last commit.
/// The copy keeps the index's time, or git would miss an edit of the same size in the same second.
const TREE: &str = "git rev-parse HEAD; cp -p \"$(git rev-parse --git-dir)/index\" ~/index
    GIT_INDEX_FILE=~/index git add -A; GIT_INDEX_FILE=~/index git ls-files -s";
const RECEIVED: &str = "cd \"$(cat ~/worker-h)\"";

fn with_colleague() -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.add_remote();
    shop
}

fn receive(shop: &GitRepoFixture, flags: &str) -> Value {
    serde_json::from_str(&shop.sh(&format!(r#"cd ~/team; "$DRIVER" continue h {flags}"#))).unwrap()
}

/// Lists every file of the colleague's clone and beside it, also in `.git`.
fn colleagues_files(shop: &GitRepoFixture) -> String {
    shop.sh("cd ~; find team* -type f -exec cksum {} + -o -print | sort")
}

#[test]
fn the_receivers_tree_equals_the_senders_and_her_checkout_is_unchanged() {
    let seeds = std::env::var("HANDOFF_SEEDS").unwrap_or_else(|_| "0..10".to_owned());
    let (first, end) = seeds.split_once("..").unwrap();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let shop = with_colleague();
        let script = SeededRng(seed).script(&SENDER, 16);
        shop.sh(&script);
        let state = || shop.state() + &shop.sh("git for-each-ref; cksum .git/index; ls .git");
        let before = state();

        shop.ok("bundle h");
        assert_eq!(state(), before, "seed {seed}: {script}");
        receive(&shop, "--fetch --agreed");
        // A staged file that its folder ignores travels too, and the receiver's index is at the last commit.
        let staged = "git ls-files -z --cached --ignored --exclude-standard > ~/staged";
        let sent = shop.sh(&format!("{staged}; {TREE}"));
        let add = "tr '\\0' '\\n' < ~/staged | while read -r F; do git add -f $F || true; done";
        assert_eq!(shop.sh(&format!("{RECEIVED}; {add}; {TREE}")), sent, "seed {seed}: {script}");
    }
}

#[test]
fn all_the_senders_work_is_merged_and_can_be_handed_back() {
    let shop = with_colleague();
    // The colleague has fetched this commit, and has yet to pull it.
    shop.sh("echo 1 > pushed; git add .; git commit -qm pushed; git push -q origin main");
    shop.sh(TWO_COMMITS);
    assert_eq!(shop.json("bundle h")["uncommitted"], json!(["a", "d/b"]));
    assert_eq!(receive(&shop, "--fetch --agreed")["subjects"], json!(["Two"]));
    assert_eq!(shop.sh(&format!("{RECEIVED}; git status --short")), " M a\n?? d/\n");
    let diff = shop.sh(r#"cd ~/team; "$DRIVER" diff h"#);
    assert!(diff.contains("-one\n+three") && !diff.contains("pushed"), "{diff}");

    shop.sh(&format!(r#"{RECEIVED}; echo good > d/b; "$DRIVER" bundle back"#));
    shop.ok("continue back --agreed");
    assert_eq!(shop.sh(r#"cd "$(cat ~/worker-back)"; cat a d/b"#), "three\ngood\n");
    shop.sh(r#"cd ~/team; git pull -q; "$DRIVER" merge h; "$DRIVER" clean h"#);
    assert_eq!(shop.sh("cd ~/team; cat a d/b; git log -1 --format=%an HEAD~"), "three\ngood\nW\n");
}

#[test]
fn a_repository_without_a_remote_sends_its_whole_history() {
    let shop = GitRepoFixture::new();
    shop.sh(&format!("git clone -q . ~/team; {TWO_COMMITS}"));
    assert_eq!(shop.json("bundle h")["subjects"], json!(["first", "Two"]));
    receive(&shop, "--agreed");
    assert_eq!(shop.sh(&format!("{RECEIVED}; {TREE}")), shop.sh(TREE));
}

#[test]
fn files_that_stay_behind_are_named_and_are_not_in_the_bundle() {
    let shop = with_colleague();
    shop.sh(&format!(
        "{DIRTY}; echo hers > CLAUDE.local.md; echo his > ~/team/CLAUDE.local.md; git init -q nested
        git lfs install --skip-repo > /dev/null; echo '*.bin filter=lfs -text' > .gitattributes
        git add .gitattributes; git commit -qm lfs .gitattributes; head -c 2000000 /dev/zero > large.bin"
    ));

    let left = json!(["CLAUDE.local.md", "ignored", "large.bin", "nested/"]);
    assert_eq!(shop.json("bundle h ignored untracked gone")["left"], left);
    let patches = receive(&shop, "--agreed")["patches"].to_string();
    assert!(patches.contains("+*.bin filter=lfs") && !patches.contains("hers"), "{patches}");
    assert_eq!(
        shop.sh(&format!("{RECEIVED}; cat CLAUDE.local.md staged; head -c 7 large.bin; ls")),
        "his\n1\n2\nversionCLAUDE.local.md\na\nlarge.bin\nstaged\nuntracked\n"
    );
}

#[test]
fn a_secret_is_found_in_a_removed_commit_and_in_the_conversation() {
    let shop = with_colleague();
    shop.sh("echo .env > .gitignore; echo DB_PASSWORD=correct-horse-7 > .env; echo 1 > ~/dialogue");
    assert_eq!(shop.json("bundle h")["findings"], "");

    shop.sh(&format!(
        "echo ghp_{} > key; git add key; git commit -qm key; git rm -q key; git commit -qm oops
        echo 'Agent: I logged in with correct-horse-7.' > ~/dialogue",
        "a1B2c3".repeat(6)
    ));
    assert_eq!(
        shop.json("bundle h")["findings"],
        "The work may add a credential to key. Text of your ignored or private files is in the conversation."
    );
}

#[test]
fn nothing_runs_or_changes_until_the_receiver_has_seen_the_settings_and_agreed() {
    let shop = GitRepoFixture::new();
    shop.sh(r#"printf '%s' '{"command": "sh \"$PWD/server.sh\""}' > .mcp.json; mkdir sub hooks
        touch server.sh install.sh hooks/post-checkout; git add .; git commit -qm settings"#);
    shop.add_remote();
    shop.sh(
        "cd ~/team; git config messaging.setup 'sh ./install.sh'; git config core.hooksPath hooks
        git config filter.mine.smudge 'touch ~/filtered; cat'",
    );
    shop.script("hooks/post-checkout", "touch ~/hooked");
    shop.sh("echo 'touch ~/set-up' > install.sh; echo x > server.sh; echo {} > sub/.mcp.json
        echo '{\"husky\": {}}' > package.json; echo '* filter=mine' > .gitattributes");
    shop.ok("bundle h");
    let before = colleagues_files(&shop);
    let ran = || shop.sh("cd ~; ls -d filtered hooked set-up 2> /dev/null || true");

    let shown = receive(&shop, "");
    let settings =
        json!(["hooks/post-checkout", "install.sh", "package.json", "server.sh", "sub/.mcp.json"]);
    assert_eq!((&shown["settings"], &shown["setup"]), (&settings, &json!("sh ./install.sh")));
    assert_eq!((colleagues_files(&shop), ran()), (before, String::new()));

    receive(&shop, "--agreed");
    assert_eq!(ran(), "filtered\nset-up\n");
}

#[test]
fn a_checkout_that_cannot_be_bundled_is_refused_with_the_cause() {
    for (script, cause) in [
        ("rm -rf .git", "needs git"),
        ("git switch -q --orphan new", "has no commit yet"),
        (
            "head -c 2000000 /dev/zero > dump",
            "over the limit of 1 MiB; remove or ignore the largest, dump",
        ),
        (
            "git switch -qc b; echo b > a; git commit -qam b; git switch -q -; echo c > a
            git commit -qam c; git merge b || true",
            "unfinished `git merge`",
        ),
    ] {
        let shop = GitRepoFixture::new();
        shop.sh(script);
        shop.refuses("bundle h", cause);
    }
}

#[test]
fn a_damaged_or_hostile_bundle_changes_nothing() {
    let mut shop = with_colleague();
    // Bundles a commit whose tree is `$T`.
    let bundle = "git update-ref --no-deref HEAD $(git commit-tree -p main -m x $T)
        git bundle create -q ~/h.bundle HEAD ^main";
    let blob = "B=$(echo x | git hash-object -w --stdin)";
    let cases = [
        (": > ~/h.bundle".to_owned(), "does not start as one"),
        ("head -c 3000000 /dev/zero > ~/h.bundle".to_owned(), "does not start as one"),
        ("head -c -9 ~/good > ~/h.bundle".to_owned(), "is damaged"),
        ("LC_ALL=C sed '2s/^-[0-9a-f]*/---all/' ~/good > ~/h.bundle".to_owned(), "is damaged"),
        (
            format!(r#"{blob}; T=$(printf '100644 blob %s\t.git\n' $B | git mktree); {bundle}"#),
            "is damaged",
        ),
        (
            format!(
                r#"{blob}; T=$(printf '100644 blob %s\tx\n' $B | git mktree); for _ in $(seq 9); do
                T=$(seq -f "040000 tree $T	%0200g" 10 | git mktree); done; {bundle}"#
            ),
            "too many files",
        ),
    ];
    shop.sh(&format!(
        r#"{TWO_COMMITS}; git push -q origin main; "$DRIVER" bundle h; mv ~/h.bundle ~/good"#
    ));
    shop.sh("cd ~/team; git pull -q");
    let before = colleagues_files(&shop);

    for (script, cause) in cases {
        shop.sh(&script);
        let sender = std::mem::replace(&mut shop.cwd, shop.home.join("team"));
        shop.refuses("continue h --agreed", cause);
        shop.cwd = sender;
        assert_eq!(colleagues_files(&shop), before, "{script}");
    }
}

#[test]
fn chosen_files_env_files_and_closed_folders_stay_behind() {
    let shop = with_colleague();
    shop.sh(
        "mkdir own; echo 1 > own/pushed; git add .; git commit -qm own; git push -q origin main
        for F in a notes prod.env own/pushed own/new; do echo PRIVATE > $F; done
        echo 1 | tee owner > .env.example",
    );
    let sent = shop.json("bundle h own/new --leave=a --leave=notes --closed=own --closed=idle");
    assert_eq!(sent["uncommitted"], json!([".env.example", "owner"]));
    assert_eq!([&sent["left"], &sent["closed"]], [&json!(["prod.env"]), &json!(["own"])]);
    assert!(!receive(&shop, "--fetch")["patches"].to_string().contains("PRIVATE"));

    shop.sh("git add own; git commit -qm private");
    shop.refuses("bundle h --closed=own", "an unpushed commit changes own");
}
