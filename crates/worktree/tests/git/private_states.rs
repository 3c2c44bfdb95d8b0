//! Private text is found in every state that git can give a file, and harmless work beside it is not.

use crate::fixture::GitRepoFixture;
use crate::property::SeededRng;
use crate::pushes::{at_server, shop_with_remote};

/// Ways to put the text `$T` into a checkout. `$F` is a committed file, and `$N` an unused name.
/// The states that need a clean checkout come first.
const STATES: &[(&str, &str)] = &[
    ("stashed", "echo $T >> $F; git stash -q"),
    ("stashed-untracked", "echo $T > $N; git stash -qu -- $N"),
    ("committed", "commit"),
    ("deleted-later", "commit; git rm -q $N; git commit -qm $N"),
    ("branch", "commit; git branch $N; undo"),
    ("tag", "commit; git tag -am $N $N; undo"),
    ("other-reference", "commit; git update-ref refs/backup/$N HEAD; undo"),
    ("second-remote", "commit; git push -q private HEAD:refs/heads/$N; undo"),
    ("note", "git notes append -m $T"),
    ("encrypted", "N=$N.crypt; commit; touch -t 202001010000 $N; git add $N"),
    ("modified", "echo $T >> $F"),
    ("staged-new", "echo $T > $N; git add $N"),
    ("staged-edit", "echo $T >> $F; git add $F"),
    ("staged-then-edited", "echo $T > $N; git add $N; echo other > $N"),
    ("staged-then-deleted", "echo $T > $N; git add $N; rm $N"),
    ("renamed", "git mv $F $N; echo $T >> $N; git add $N"),
    ("intent-to-add", "echo $T > $N; git add -N $N"),
    ("removed-from-index", "git rm -q --cached $F; echo $T >> $F"),
    ("assume-unchanged", "git update-index --assume-unchanged $F; echo $T >> $F"),
    ("skip-worktree", "git update-index --skip-worktree $F; echo $T >> $F"),
    ("now-a-link", "echo $T > ~/$N; ln -sf ~/$N $F"),
    ("untracked", "echo $T > \"$N ü\""),
    ("untracked-in-build", "mkdir -p $N/build; echo $T > $N/build/notes"),
    ("ignored", "echo $T > $N.ignored"),
    ("ignored-folder", "mkdir -p $N.ignored/deep; echo $T > $N.ignored/deep/notes"),
    ("ignored-in-untracked", "mkdir $N; touch $N/seen; echo $T > $N/notes.ignored"),
    ("ignored-env", "printf '# Database\nAUTH_HEADER=Authorization\nHOOK=%s\n' $T > prod.env"),
    ("ignored-in-build", "mkdir -p $N/build; echo $T > $N/build/notes.ignored"),
    ("env-in-output", "mkdir -p $N/dist/app; echo HOOK=$T > $N/dist/app/prod.env"),
    ("env-in-packages", "mkdir -p $N/node_modules; echo HOOK=$T > $N/node_modules/.env"),
    ("linked-folder", "mkdir ~/$N; echo $T > ~/$N/notes; ln -s . ~/$N/loop; ln -s ~/$N $N.ignored"),
    ("tracked-link", "mkdir ~/$N; echo HOOK=$T > ~/$N/prod.env; ln -s ~/$N $N; git add $N"),
    ("nested-repository", "git init -q $N; echo $T > $N/notes"),
    (
        "submodule",
        "git init -q $N; (cd $N; git commit -qm x --allow-empty; echo $T > notes); git add $N",
    ),
    (
        "unmerged",
        r"printf '100644 %s 3\t%s\n' $(echo $T | git hash-object -w --stdin) $N | git update-index --index-info",
    ),
];
const FUNCTIONS: &str = "commit() { echo $T > $N; git add $N; git commit -qm $N; }
    undo() { git reset -q --hard HEAD~; }";
/// The checkout of the spawn, and another worktree of the person's.
const CHECKOUTS: [&str; 2] = [".", "../second"];

fn private_text(state: &str) -> String {
    format!("PRIVATE_{state}_9fK2mQ7xT4bN8cV1zR5d")
}

/// Plants every state, each in the checkout that `choose_checkout` returns.
fn shop_with_every_state(mut choose_checkout: impl FnMut() -> &'static str) -> GitRepoFixture {
    let shop = shop_with_remote();
    let files: String = STATES.iter().map(|(state, _)| format!(" file-{state}")).collect();
    shop.sh(&format!(
        "seq 1000 1020 | tee {files}; printf '*.ignored\n*.env\nnode_modules\ndist\n*.egg-info\n' > .gitignore
        echo '*.crypt filter=crypt' > .gitattributes
        for way in clean smudge; do git config filter.crypt.$way 'tr A-Z N-ZA-M'; done
        git add .; git commit -qm files; git push -q origin main; git worktree add -q ../second
        git init -q --bare ~/private.git; git remote add private ~/private.git"
    ));
    for (state, script) in STATES {
        let variables = format!("T={}; F=file-{state}; N=new-{state}", private_text(state));
        shop.sh(&format!("{FUNCTIONS}; cd {}; {variables}; {script}", choose_checkout()));
    }
    shop
}

#[test]
fn a_copy_is_found_in_every_state_and_checkout() {
    const COPIES: [&str; 3] = ["echo $T", "echo \"    $T\"; echo more", r"printf '+%s\r\n' $T"];
    // The same seed with the checkouts swapped puts each state into both.
    for checkouts in [CHECKOUTS, [CHECKOUTS[1], CHECKOUTS[0]]] {
        let mut rng = SeededRng(7);
        let shop = shop_with_every_state(|| rng.pick(&checkouts));

        // A finding names five files.
        for (number, states) in STATES.chunks(5).enumerate() {
            let mut names: Vec<_> = states.iter().map(|(state, _)| *state).collect();
            names.sort_unstable();
            let copy = |name: &&str| {
                format!("T={}; ({}) > {name}\n", private_text(name), rng.pick(&COPIES))
            };
            shop.work(&format!("w{number}"), &names.iter().map(copy).collect::<String>());

            let push = format!("push w{number} {}", rng.pick(&["", "--squash"]));
            shop.refuses(&push, &format!("uncommitted files, in {}.", names.join(", ")));
        }
        assert!(
            shop.sh("git cat-file --batch-all-objects --batch | grep -ao PRIVATE")
                .contains("PRIVATE")
        );
        assert!(!at_server(&shop, "cat-file --batch-all-objects --batch").contains("PRIVATE"));
    }
}

#[test]
fn harmless_work_beside_every_state_raises_no_question() {
    let mut rng = SeededRng(7);
    let shop = shop_with_every_state(|| rng.pick(&CHECKOUTS));
    shop.sh("mkdir -p node_modules/pad dist python.ignored; touch python.ignored/pyvenv.cfg
        echo a line of a package | tee node_modules/pad/index.js python.ignored/pad.py
        echo a line of build output > dist/app.js; mkfifo pipe.ignored; ln -s . loop.ignored
        mkdir -p shop.egg-info .husky/_; echo '*' > .husky/_/.gitignore; echo '#!/usr/bin/env sh' > run.ignored
        echo a line of a package | tee shop.egg-info/requires.txt .husky/_/h
        git worktree add -qd ../deleted; rm -r ../deleted
        (cd ~/team; git switch -qc shared; echo a line of a teammate > t; git add t; git commit -qm t; git push -q origin shared)
        git fetch -q origin; cd ~/team; git commit -qm later --allow-empty; git push -q origin shared");
    shop.work("sibling", "git switch -qc named; echo a line of a sibling | tee s s.ignored");

    let worker = shop.work(
        "w",
        "printf '# Database\nAUTH_HEADER=Authorization\nHOOK=\n' > .env.example
        echo 'headers.get(\"Authorization\")' > auth.py; cp file-modified public; echo '#!/usr/bin/env sh' > run
        printf 'a line of %s\n' 'a package' 'build output' 'a teammate' 'a sibling' > lines",
    );
    shop.sh(&format!("git worktree add -qd look.ignored {}", worker.branch()));
    shop.sh("git worktree list --porcelain | sed -n 's/^worktree //p' | while read -r folder; do
        n=$((n + 1)); ln -s \"$folder\" link$n.ignored; done");
    let pushed = shop.ok("push w");
    assert!(!pushed.contains("The search"), "{pushed}");
}

#[test]
fn a_password_from_a_file_of_settings_is_found_and_its_other_values_are_not() {
    const FILES: [(&str, &str); 4] = [
        (".npmrc", r"//db1.internal/:_authToken=%s\r\n"),
        ("db.json", r#"{"host":"db1.internal","password":"%s"}"#),
        ("db.tfvars", r#"host = "db1.internal"\ndb_password = "%s"\n"#),
        ("db.yml", r"db:\n  host: db1.internal\n  password: %s\n"),
    ];
    for state in [
        "echo $F >> .git/info/exclude",
        "echo $F | tee -a .git/info/exclude >> .worktreeinclude",
        "git add $F; rm $F",
        "git add $F; git commit -qm settings",
    ] {
        let shop = shop_with_remote();
        for (number, (file, text)) in FILES.iter().enumerate() {
            shop.sh(&format!("F={file}; printf '{text}' hunter2{number} > $F; {state}"));
        }

        shop.work("leak", "for n in 0 1 2 3; do echo \"connect('hunter2$n')\" > b$n; done");
        shop.refuses("push leak", ", in b0, b1, b2, b3.");
        shop.work("w", "echo 'connect(db1.internal, password)' > b");
        shop.ok("push w");
    }
}

#[test]
fn an_exact_copy_is_found_at_any_size_unless_it_is_public() {
    let shop = shop_with_remote();
    shop.sh(r"rows() { yes $(printf %0999d $1) | head -n $1; }
        rows 1500 | tee public > public.dump; echo '*.dump' > .gitignore; echo '*.sql text' > .gitattributes
        git add .; git commit -qm public; git push -q origin main
        rows 1 > small.dump; rows 2000 > ./-medium.dump; rows 11000 > huge.dump
        rows 1100 | sed s/$/$(printf '\r')/ > windows.dump");

    shop.work(
        "leak",
        r#"for size in small -medium huge windows; do cp "$SHOP/$size.dump" ./$size.sql; done
        cp "$SHOP/windows.dump" raw; git add .; git commit -qm data; rm raw"#,
    );
    shop.refuses("push leak", "files, in -medium.sql, raw, small.sql, windows.sql.");
    shop.refuses("push leak", "over 10 MB: huge.sql.");

    shop.work(
        "lfs",
        r#"sum=$( (sha256sum || shasum -a 256) < "$SHOP/-medium.dump" | cut -c-64)
        printf 'oid sha256:%s\nsize 2000000\n' $sum > pointer"#,
    );
    shop.refuses("push lfs", "uncommitted files, in pointer.");

    shop.work("w", r#"git mv public moved; tr 0 7 < "$SHOP/-medium.dump" > same-size"#);
    shop.ok("push w");
}

#[test]
fn work_that_was_pushed_to_one_remote_is_not_private_at_another() {
    let shop = shop_with_remote();
    shop.sh("git clone -q --bare . ~/other.git; git remote add other ~/other.git");
    shop.work("w", "echo a line of the worker > b; git add b; git commit -qm b; touch c");
    shop.ok("push w --squash --remote=other --base=other/main");
    shop.ok("push w --remote=origin --branch=again");
}

#[test]
fn a_partly_fetched_remote_is_searched_without_downloads() {
    let shop = shop_with_remote();
    shop.sh("(cd ~/team; git config uploadpack.allowFilter true; echo never fetched > t; git add t; git commit -qm t)
        git remote add team file://$HOME/team; git fetch -q --filter=blob:none team; rm -rf ~/team");
    shop.work("w", "echo own > b");
    shop.ok("push w");
}

#[test]
fn the_search_runs_no_filter_of_another_worktree() {
    let shop = shop_with_remote();
    shop.sh("git config extensions.worktreeConfig true; git worktree add -q ../second");
    shop.work("w", "echo own > b");
    shop.sh("cd ../second; git config --worktree filter.x.clean 'touch ~/ran; cat'
        echo '* filter=x' > .gitattributes; touch -t 202001010000 a");
    shop.ok("push w");
    assert!(!shop.home.join("ran").exists());
}

#[test]
fn some_rows_are_found_in_a_file_of_any_size_and_state() {
    // The copied rows are at the end, behind 1.4 MB or 11 MB.
    const FILE: &str = r"rows() { yes $(printf %0999d 0) | head -n $1 | cat -n; seq -f '%g,paid' $2 $(($2 + 49)); }
        rows 0 1000 > small.csv; rows 1400 2000 > medium.csv; rows 11000 3000 > large.csv";
    for state in [
        "echo '*.csv' >> .git/info/exclude",
        "echo '*.csv' | tee -a .git/info/exclude > .worktreeinclude",
        "git add *.csv; rm *.csv",
        "git switch -qc data; git add *.csv; git commit -qm data; git switch -q main",
    ] {
        let shop = shop_with_remote();
        shop.sh(&format!("{FILE}; {state}"));

        shop.work("leak", "for n in 1 2 3; do seq -f '%g,paid' ${n}010 2 ${n}048 > b$n; done");
        shop.refuses("push leak", ", in b1, b2, b3.");
        assert!(!at_server(&shop, "cat-file --batch-all-objects --batch").contains("paid"));
    }
}

#[test]
fn neither_many_files_nor_many_passwords_cut_the_search_short() {
    let shop = shop_with_remote();
    shop.sh(r"echo data > .git/info/exclude; mkdir data; (cd data; touch $(seq 1000 2100))
        seq -f 'token: abc%g' 10000 99999 > users.yml; echo in the last file > data/2100
        seq -f 'row %g' 200000 > dump");
    shop.work("leak", "echo 'connect(abc99999)' > b; echo in the last file > c");
    shop.refuses("push leak", "uncommitted files, in b, c.");

    shop.work("w", "echo 'connect(abc1)' > b; seq -f 'row %g' 3 > c");
    assert_eq!(shop.json("push w")["warnings"], serde_json::json!([]));
}

#[test]
fn a_search_that_is_cut_short_refuses_the_push() {
    for (cause, said) in [
        ("ln -s .. up", "limit of files in up."),
        (
            r"printf 'commit refs/heads/long\ncommitter a <a@example.org> %s +0000\ndata 0\n' $(seq 10001) | git fast-import --quiet",
            "limit of unpushed commits",
        ),
    ] {
        let shop = shop_with_remote();
        shop.work("w", "echo own > b");
        shop.sh(cause);
        shop.refuses("push w", said);
        assert!(!at_server(&shop, "branch").contains("worker"));
    }
}
