//! Work that starts from a branch, a commit or another worker's work, and each worktree's ports.

use crate::fixture::GitRepoFixture;

/// The ways to start the worker `docs` from the work of `module`, which has ended.
const STARTS: [&str; 4] = [
    r#""$DRIVER" spawn docs --base=$(git -C "$MODULE" branch --show-current) 'cat m > docs'"#,
    r#""$DRIVER" spawn docs --base=$(git -C "$MODULE" rev-parse HEAD) 'cat m > docs'"#,
    r#"cd "$MODULE"; "$DRIVER" spawn docs 'cat m > docs'"#,
    r#""$DRIVER" push module --branch=pushed; "$DRIVER" spawn docs --base=pushed 'cat m > docs'"#,
];

fn shop_with_chain(start: &str) -> GitRepoFixture {
    let shop = GitRepoFixture::new();
    shop.add_remote();
    let module = shop.work("module", "echo one > m");
    shop.sh(&format!("MODULE={}; {start}", module.folder()));
    shop
}

#[test]
fn work_on_unmerged_work_lands_only_after_it_in_any_form() {
    for start in STARTS {
        let shop = shop_with_chain(start);
        for line in [
            "merge docs",
            "merge docs --no-verify",
            "push docs --base=main",
            "check docs --command=true",
        ] {
            shop.refuses(line, "builds on the unmerged work of module");
        }
        assert!(!shop.ok("diff docs").contains("a/m "));

        shop.resume("module", "echo two > m");
        shop.hook("pre-commit", "echo formatted > m; git add m");
        shop.ok("merge module --squash --confirmed");
        shop.ok("clean module");
        shop.refuses("push docs --base=main", "module");
        shop.ok("merge docs --no-verify");
        assert_eq!(shop.sh("cat m docs"), "formatted\none\n");
    }
}

#[test]
fn an_undone_merge_or_a_discard_does_not_release_the_work_on_it() {
    let shop = shop_with_chain(STARTS[0]);
    shop.ok("merge module");
    shop.sh("git reset -q --hard HEAD^");
    shop.refuses("merge docs", "first");
    shop.ok("clean module --force");
    shop.refuses("merge docs", "`git merge worker-docs-");
}

#[test]
fn a_chain_names_its_first_missing_link_also_through_a_reviewer() {
    let shop = shop_with_chain(STARTS[0]);
    shop.sh(r#""$DRIVER" spawn review --base=$(git -C "$(cat ~/worker-docs)" rev-parse HEAD) true
        cd "$(cat ~/worker-review)"; "$DRIVER" spawn last 'touch last'"#);
    shop.ok("clean review");
    for name in ["module", "docs"] {
        shop.refuses("merge last", &format!("work of {name};"));
        shop.ok(&format!("merge {name}"));
    }
    shop.ok("merge last");
}

#[test]
fn requests_stack_and_a_lead_takes_its_own_workers_work() {
    let shop = shop_with_chain(STARTS[2]);
    shop.ok("push module --branch=module");
    shop.ok("push docs --branch=docs --base=module");
    assert_eq!(shop.sh("git -C ../server.git diff --name-only module docs"), "docs\n");

    shop.refuses("push docs --base=main", "module");
    shop.sh("cd ~/team; git fetch -q; git merge -q --squash origin/module; git commit -qm \
             squashed; git push -q origin main :module");
    shop.resume("docs", "touch later");
    assert_eq!(shop.json("push docs")["pushed"]["branch"], "docs");
    assert_eq!(shop.sh("git -C ../server.git diff --name-only main...docs"), "docs\nlater\n");

    shop.sh(r#"cd "$(cat ~/worker-module)"; "$DRIVER" merge docs; test -e docs"#);
    shop.resume("docs", "touch more");
    shop.refuses("merge docs", "module");
}

#[test]
fn a_branch_of_the_remote_is_a_base_and_becomes_that_of_the_request() {
    let shop = GitRepoFixture::new();
    shop.add_remote();
    shop.sh("(cd ~/team; git switch -qc release; touch r; git add r; git commit -qm r; git push \
             -q origin release); git fetch -q");
    shop.work("w --base=release", "test -e r; touch b; ! git rev-parse '@{upstream}'");
    assert_eq!(shop.json("push w")["pushed"]["base"], "release");
    assert!(shop.ok("merge w").contains("commits that its destination lacks"));
    for base in ["nowhere", "--all", "HEAD:a", "main..main", ""] {
        shop.refuses(&format!("spawn x --base={base} true"), "no branch, commit or worker");
    }
}

#[test]
fn the_setup_command_runs_unmerged_scripts_only_if_that_is_confirmed() {
    let shop = GitRepoFixture::new();
    shop.script("setup", "echo mine >> ~/ran");
    shop.sh("git add .; git commit -qm setup");
    let first = shop.work("first", "echo 'echo theirs >> ~/ran' > setup");
    shop.sh("git config messaging.setup 'sh setup'");

    let unconfirmed = shop.work(&format!("a --base={}", first.branch()), "grep -q theirs setup");
    assert!(unconfirmed.0["notes"].to_string().contains("nobody confirmed"));
    shop.work(&format!("b --confirmed --base={}", first.branch()), "true");
    assert_eq!(shop.sh("cat ~/ran"), "mine\ntheirs\n");
}

#[test]
fn a_filter_that_unmerged_work_removed_still_applies() {
    let shop = GitRepoFixture::new();
    shop.sh("git config filter.hide.clean 'tr a-z A-Z'; echo '*.key filter=hide' > \
             .gitattributes; git add .; git commit -qm filter");
    let first = shop.work("first", "rm .gitattributes");
    let second = shop.work(&format!("second --base={}", first.branch()), "echo plain > x.key");
    assert_eq!(shop.sh(&format!("git show {}:x.key", second.branch())), "PLAIN\n");
}

#[test]
fn each_worktree_has_ten_ports_of_its_own_until_it_is_removed() {
    let shop = GitRepoFixture::new();
    shop.sh(r#"git config messaging.setup 'echo $MESSAGING_PORT $MESSAGING_WORKER "$MESSAGING_CHECKOUT" > ~/setup-$MESSAGING_WORKER'"#);
    let script =
        r#"'test "$(cat ~/setup-$MESSAGING_WORKER)" = "$MESSAGING_PORT $MESSAGING_WORKER $SHOP"'"#;
    shop.sh(&format!(r#"for name in a b c; do "$DRIVER" spawn $name {script} & done; wait"#));
    shop.ok("clean a");
    shop.sh(&format!(r#""$DRIVER" spawn d {script}"#));

    let ports = shop.sh("cut -d' ' -f1 ~/setup-[bcd] | sort");
    let ports: Vec<_> = ports.lines().map(|port| port.parse::<u16>().unwrap()).collect();
    assert!(ports.len() == 3 && ports.windows(2).all(|pair| pair[1] - pair[0] >= 10), "{ports:?}");
    shop.resume("b", script.trim_matches('\''));
}

#[test]
fn no_link_in_a_base_starts_a_worker_outside_its_worktree() {
    for links in [
        r#"ln -s "$SHOP/sub" sub"#,
        "ln -s '../../the shop/sub' sub",
        "ln -s . here; ln -s 'here/../../the shop/sub' sub",
        "ln -s ../gone sub",
    ] {
        let mut shop = GitRepoFixture::new();
        shop.sh(&format!(
            "git switch -qc linked; {links}; git add .; git commit -qm link; git switch -q main; \
             mkdir -p sub/deep"
        ));
        let before = shop.state();
        let top = std::mem::replace(&mut shop.cwd, shop.home.join("src/the shop/sub/deep"));

        shop.refuses("spawn w --base=linked >escaped", "link that leaves the worktree");
        shop.cwd = top;
        assert_eq!((shop.state(), shop.sh("ls ..")), (before, "the shop\n".into()), "{links}");
    }
}

#[test]
fn a_link_that_leaves_through_another_is_not_work() {
    let shop = GitRepoFixture::new();
    let worker = shop.work("w", "ln -s . here; ln -s 'here/../../the shop' out");
    assert_eq!([worker.observed("files"), worker.observed("outside")], ["A here", "out"]);
}
