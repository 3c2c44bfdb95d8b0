//! Tests the later runs of a worker, with a mock harness.
//! Spec: §11 "Workers"

use super::WorktreeE2eFixture;
use crate::harness::run;

/// Installs a mock `codex`, which reports its prompt. It fails to resume while `~/error` has a text.
pub(super) fn install_codex(shop: &WorktreeE2eFixture) {
    shop.sh(r#"mkdir ~/bin; cat > ~/bin/codex <<'END'
#!/bin/sh
case "$*" in *" resume "*) if [ -s ~/error ]; then cat ~/error >&2; exit 1; fi;; esac
echo '{"type":"thread.started","thread_id":"thread"}'
grep -o '[A-Z]*-TASK' | tr '\n' ' '
END
        chmod +x ~/bin/codex"#);
}

/// Runs a command that finds the mock, and returns its standard output.
pub(super) fn stdout(shop: &WorktreeE2eFixture, args: &[&str]) -> String {
    let mut command = shop.command(args);
    command.env("PATH", format!("{}/bin:/usr/bin:/bin", shop.fixture.path().display()));
    run(command, b"").stdout
}

#[test]
fn log_and_show_keep_each_run_until_clean() {
    let shop = WorktreeE2eFixture::new();
    install_codex(&shop);
    stdout(&shop, &["spawn", "codex", "FIRST-TASK", "--name", "w", "--worktree", "--wait"]);
    stdout(&shop, &["send", "me/w", "SECOND-TASK"]);
    stdout(&shop, &["wait", "w"]);
    stdout(&shop, &["spawn", "--resume", "w", "THIRD-TASK", "--wait"]);

    let all = "FIRST-TASK \n--- next run ---\nSECOND-TASK \n--- next run ---\nTHIRD-TASK \n";
    assert_eq!(stdout(&shop, &["workers", "logs", "w"]), all);
    assert_eq!(stdout(&shop, &["workers", "logs", "w", "--follow"]), all);
    let json: serde_json::Value =
        stdout(&shop, &["workers", "logs", "w", "--json"]).parse().unwrap();
    assert_eq!([&json["earlier"][0]["log"], &json["log"]], ["FIRST-TASK \n", "THIRD-TASK \n"]);
    assert!(stdout(&shop, &["workers", "show", "w"]).contains("SECOND-TASK"));

    stdout(&shop, &["workers", "clean", "w"]);
    assert_eq!(shop.sh("find ~ -path '*/harness/logs/*'"), "");
}

#[test]
fn only_a_lost_conversation_is_replaced_by_a_new_one() {
    let shop = WorktreeE2eFixture::new();
    install_codex(&shop);
    stdout(&shop, &["spawn", "codex", "FIRST-TASK", "--name", "w", "--worktree", "--wait"]);
    stdout(&shop, &["spawn", "--resume", "w", "SECOND-TASK", "--wait"]);

    for (error, is_lost) in [("429: session limit", false), ("no rollout found for thread", true)] {
        shop.sh(&format!("echo '{error}' > ~/error"));
        stdout(&shop, &["send", "me/w", "THIRD-TASK"]);
        let result = stdout(&shop, &["wait", "w"]);
        for text in ["FIRST-TASK SECOND-TASK THIRD-TASK", "had lost the conversation"] {
            assert_eq!(result.contains(text), is_lost, "{result}");
        }
    }
}

#[test]
fn a_conversations_id_never_becomes_an_option() {
    let shop = WorktreeE2eFixture::new();
    install_codex(&shop);
    shop.sh(r#"printf '#!/bin/sh\necho "$*" >> ~/runs\n' > ~/bin/codex"#);
    stdout(&shop, &["spawn", "codex", "FIRST-TASK", "--name", "w", "--worktree", "--wait"]);
    shop.sh(r#"record=$(find ~ -path '*/workers/open/*.json')
        sed 's/"conversation":null/"conversation":"--yolo"/' "$record" > ~/edited
        grep -q yolo ~/edited; cat ~/edited > "$record""#);

    stdout(&shop, &["spawn", "--resume", "w", "SECOND-TASK", "--wait"]);

    assert!(!shop.sh("cat ~/runs").contains("--yolo"));
}
