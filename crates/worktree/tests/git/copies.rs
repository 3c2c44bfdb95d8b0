//! The copy in which hooks and checks run answers as a branch of the person's clone does.

use crate::fixture::GitRepoFixture;

/// Prints git's references, settings and hooks. The lines that are left out are the documented differences.
const QUESTIONS: &str = r#"git for-each-ref --format='%(refname) %(tree) %(symref)' | grep -v 'worker-\|feature'
    git diff --name-only main...HEAD; git describe --abbrev=0; git notes show main; git rev-parse --abbrev-ref 'main@{u}'
    git config --list | sort | grep -v '^core.\(fsmonitor\|hookspath\|bare\|repositoryformatversion\)=\|^http.lowspeed\|^gc.auto\|^maintenance.auto\|^lfs.storage\|^include\|^remote.origin.url\|^tool.late'
    git config user.email; git config --global user.name; git config tool.late
    if git hook run --ignore-missing commit-msg -- /dev/null 2> /dev/null; then git hook run commit-msg -- /dev/null 2>&1; else echo hook; fi"#;

#[test]
fn git_gives_a_check_and_a_hook_the_answers_of_a_feature_branch() {
    let shop = GitRepoFixture::new();
    shop.add_remote();
    shop.script("../../questions", QUESTIONS);
    shop.hook("commit-msg", "echo hook");
    shop.sh(r#"git remote set-head origin main; git branch -qu origin/main; git tag -am v v1; git notes add -m note
        git config --global http.extraHeader 'A: global'; git config --add http.extraHeader 'B: local'
        git config -f ~/work user.email a@work.example; git config -f ~/work http.extraHeader 'C: work'; git config -f ~/work tool.late work
        git config --global "includeIf.gitdir:$SHOP/.path" ~/work; git config --global tool.late global; git config core.safecrlf warn
        git config messaging.check '~/questions > ~/check'; git config messaging.setup 'git branch --show-current >> ~/branches'"#);
    shop.hook("pre-push", "~/questions > ~/hook < /dev/null");
    let expected = shop.sh("git switch -qc feature; touch b; git add b; git commit -qm b 2> \
                            /dev/null; ~/questions; git switch -q main; git branch -qD feature");
    assert!(expected.contains("\nb\nv1\nnote\norigin/main\n"), "{expected}");
    assert!(expected.ends_with("\na@work.example\na\nglobal\nhook\n"), "{expected}");
    let worker = shop.work("w", "touch b");

    shop.ok("check w");
    assert_eq!(shop.sh("cat ~/check; rm ~/check"), expected);
    shop.sh("git config messaging.check '~/questions > ~/check; true'");
    shop.ok("push w --branch=feature");
    let expected = expected.replace("> ~/check\n", "> ~/check; true\n");
    assert_eq!([shop.sh("cat ~/check"), shop.sh("cat ~/hook")], [&*expected, &expected]);

    shop.sh("rm ~/branches; git config messaging.check 'git diff --name-only main | grep -q b'");
    shop.ok("merge w --confirmed");
    assert_eq!(shop.sh("cat ~/branches"), format!("main\n{}\n", worker.branch()));
}

#[test]
fn a_pass_from_the_destination_branch_is_out_of_date() {
    let shop = GitRepoFixture::new();
    shop.sh("git config messaging.check true");
    shop.work("w", "touch b");
    shop.ok("check w");

    shop.sh(r#"F=$(echo ~/state/worktrees/*/check.json); sed 's/,"is_on_own_branch":true//' $F > ~/old; cp ~/old $F"#);

    assert_eq!(shop.ok("checked w"), "Some(OutOfDate)");
    shop.refuses("merge w", "needs a confirmation");
}

#[test]
fn a_configured_hook_for_a_later_event_does_not_run_before_the_check() {
    let shop = GitRepoFixture::new();
    shop.add_remote();
    shop.work("w", "touch b");
    shop.script("../../note", r#"echo "$PWD" | sed "s|$SHOP$|checkout|; s|^/.*|stage|" >> ~/ran"#);
    shop.hook("pre-commit", "true");
    shop.sh("git config --global hook.h.command ~/note; git config messaging.check 'test -e ~/good'
        for event in pre-commit post-commit; do git config --global --add hook.h.event $event; done");
    // Git before 2.54 ignores these settings, and must then run nothing.
    let has_hooks =
        shop.sh("git hook run pre-commit 2> /dev/null || true; touch ~/ran; cat ~/ran; : > ~/ran");
    let expected = |lines| if has_hooks.is_empty() { "" } else { lines };

    shop.refuses("merge w --confirmed", "the check failed");
    shop.refuses("push w", "the check failed");
    assert_eq!(shop.sh("cat ~/ran; : > ~/ran; touch ~/good"), expected("stage\nstage\n"));
    shop.ok("merge w --confirmed");
    assert_eq!(shop.sh("cat ~/ran"), expected("stage\ncheckout\n"));
}

#[test]
fn a_committed_file_is_not_replaced_by_its_included_copy() {
    for work in ["echo theirs > conf/x", "rm -r conf; echo theirs > conf"] {
        let shop = GitRepoFixture::new();
        shop.sh("mkdir conf; echo mine > conf/x; echo conf > .worktreeinclude; git config \
                 messaging.check 'grep -rq theirs conf'");
        let worker = shop.work("w", &format!("{work}; git add -f conf; git commit -qm conf"));
        shop.add_remote();

        shop.ok("push w");
        let next = shop.json(&format!("spawn next --base={} true", worker.branch()));
        shop.sh(&format!("grep -rq theirs {}/conf", next["observed"]["folder"]));
    }
}
