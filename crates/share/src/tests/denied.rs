//! A run cannot read what the person's deny rules keep from a window.

use serde_json::json;

use super::OwnerHome;
use crate::{RunnerSettings, ShareHarness, SharedFiles};

const SECRET: &str = "api/secrets/db [1].key";

/// Returns whether a run can read the secret, after `file` has got this text.
fn is_readable(owner: &OwnerHome, file: &str, text: &str) -> bool {
    let mut environment = owner.environment();
    environment
        .insert("CLAUDE_CONFIG_DIR".into(), owner.home.join("account").display().to_string());
    let files = SharedFiles::select(&owner.root, None, &[]).unwrap();
    let key = Some(super::KEY.to_owned());
    let settings =
        RunnerSettings::capture(ShareHarness::ClaudeCode, files, None, key, &environment).unwrap();

    // A rule counts even if it is newer than the share.
    owner.write(file, text);
    let files = settings.resolve().unwrap().list_files().unwrap();
    owner.write(file, "");
    files.iter().any(|file| file.path == SECRET)
}

fn with_secret() -> OwnerHome {
    let owner = OwnerHome::new();
    owner.write(&format!("shop/{SECRET}"), "hunter2");
    owner.write("shop/api/.claude/settings.json", "");
    owner.commit();
    std::os::unix::fs::symlink(&owner.root, owner.home.join("link")).unwrap();
    owner
}

fn claude_rule(rule: &str) -> String {
    json!({"permissions": {"deny": [rule]}}).to_string()
}

#[test]
fn each_spelling_of_a_claude_code_rule_hides_the_file() {
    let owner = with_secret();
    let absolute = format!("Read(/{}/api/secrets/**)", owner.root.display());
    let denying = [
        "Read(./api/secrets/**)",
        "Read(./secrets/**)",
        "Read(/api/secrets)",
        "Read(secrets/)",
        "Read(*.key)",
        "Read(**/*.KEY)",
        "Read(db \\[1\\].key)",
        "Read(api/**/db*)",
        "Read(sec**/*)",
        "Read(~/shop/api/secrets/*)",
        "Read(~/link/api/**)",
        "Read(//**/secrets/**)",
        &absolute,
        "Read",
    ];
    for rule in denying {
        assert!(!is_readable(&owner, "shop/.claude/settings.json", &claude_rule(rule)), "{rule}");
    }
    for rule in [
        "Read(./secret/**)",
        "Read(/secrets)",
        "Read(*.pem)",
        "Read([)",
        "Edit(**)",
        "Read(~/.messaging/**)",
    ] {
        assert!(is_readable(&owner, "shop/.claude/settings.json", &claude_rule(rule)), "{rule}");
    }
}

#[test]
fn each_file_of_settings_counts() {
    let owner = with_secret();
    let folders = ["account", "shop/.claude", "shop/api/.claude"];
    let files = folders.map(|folder| format!("{folder}/settings.json"));
    for file in files.iter().map(String::as_str).chain(["shop/.claude/settings.local.json"]) {
        assert!(!is_readable(&owner, file, &claude_rule("Read(./secrets/**)")), "{file}");
    }
}

#[test]
fn a_deny_of_a_codex_profile_hides_the_file() {
    let owner = with_secret();
    let profile = |entry: &str| format!("[permissions.mine.filesystem]\n{entry}");
    for entry in
        [r#""~/shop/api" = "deny""#, r#"":workspace_roots" = {"**/*.key" = "none", "." = "write"}"#]
    {
        for file in [".codex/config.toml", "shop/.codex/config.toml"] {
            assert!(!is_readable(&owner, file, &profile(entry)), "{file}: {entry}");
        }
    }
    for entry in [r#""~/shop/api" = "read""#, r#""~" = "deny""#] {
        assert!(is_readable(&owner, ".codex/config.toml", &profile(entry)), "{entry}");
    }
}
