//! Tests setup, repeated setup and removal for every harness, with many kinds of existing files.

use std::fs;

use super::*;
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

use crate::shell::HookShell;
use serde_json::{Value, json};
use tempfile::TempDir;

struct SetupPlanFixture {
    folder: TempDir,
    places: UserSettingsDirs,
}

impl SetupPlanFixture {
    fn new() -> Self {
        let folder = tempfile::tempdir_in(messaging_runtime::files::short_temp_dir()).unwrap();
        let user = folder.path().join("user");
        let config = user.join(".config");
        let places = UserSettingsDirs { user, config, ..UserSettingsDirs::default() };
        Self { folder, places }
    }

    fn plan(
        &self,
        harness: Harness,
        scope: &SetupScope,
        want: Option<&DesiredSetup>,
    ) -> Result<HarnessSetupPlan, SetupError> {
        HarnessSetupPlan::new(harness, scope, &self.places, &self.folder.path().join("home"), want)
    }

    fn targets(&self, harness: Harness) -> Vec<PathBuf> {
        let targets = (harness.row().targets)(&self.places, &SetupScope::User);
        let edited = targets
            .into_iter()
            .filter(|target| !matches!(target.form, SettingsFileFormat::Generated(_)));
        edited.map(|target| target.path).collect()
    }

    fn set_up(&self, harness: Harness, want: &DesiredSetup) {
        self.plan(harness, &SetupScope::User, Some(want)).unwrap().apply().unwrap();
    }

    /// Returns the text of each of the harness's files.
    fn texts(&self, harness: Harness, scope: &SetupScope) -> Vec<Option<String>> {
        let targets = (harness.row().targets)(&self.places, scope);
        targets.iter().map(|target| fs::read_to_string(&target.path).ok()).collect()
    }

    fn write(&self, path: &Path, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

fn want(harness: Harness) -> DesiredSetup {
    let hook = ["/usr/bin/messaging", "hook", harness.name()].map(str::to_owned);
    DesiredSetup { hook: harness.has_hooks().then(|| hook.to_vec()), ..DesiredSetup::server_only() }
}

/// Returns a setup with `--allow` and `--wake`, where the harness supports them.
fn want_all(harness: Harness) -> DesiredSetup {
    DesiredSetup {
        allow: harness.runs_unattended(),
        allow_shell: true,
        wake: harness.runs_unattended(),
        ..want(harness)
    }
}

/// Returns a realistic settings file, with comments where the format allows them.
fn fixture(path: &Path) -> String {
    let name = path.file_name().unwrap().to_str().unwrap();
    match name {
        "config.toml" => {
            "# mine\nmodel = \"x\"\n\n[mcp_servers.other]\ncommand = \"other\" # theirs\n".into()
        }
        "hooks.json" => "{\n\t\"hooks\": {\n\t\t\"Stop\": [{\"hooks\": [{\"type\": \"command\", \
                         \"command\": \"say done\"}]}]\n\t}\n}\n"
            .into(),
        _ => "// mine\n{\n    \"theme\": \"dark\", // of course\n    /* servers */\n    \
              \"mcpServers\": {\"other\": {\"command\": \"x\"}},\n    \"hooks\": {\"Stop\": \
              []},\n    \"last\": [1, 2,],\n}\n"
            .into(),
    }
}

fn there_and_back(machine: &SetupPlanFixture, harness: Harness, scope: &SetupScope) {
    let files = |machine: &SetupPlanFixture| machine.texts(harness, scope);
    let before = files(machine);
    let wanted = want_all(harness);
    let plan = machine.plan(harness, scope, Some(&wanted)).unwrap();
    assert!(!plan.has_no_changes());
    assert_eq!(files(machine), before, "a plan changes nothing");
    plan.apply().unwrap();
    let after = files(machine);
    // With the plugin, OpenCode's own file needs no change.
    let mut written = after.iter().skip(usize::from(harness == Harness::Opencode));
    assert!(written.all(|text| text.as_ref().unwrap().contains("messaging")));
    assert!(
        machine.plan(harness, scope, Some(&wanted)).unwrap().has_no_changes(),
        "once is enough"
    );
    // Change the settings, then remove them.
    let other = DesiredSetup {
        server: vec!["/opt/messaging-mcp".into(), "--name".into(), "x".into()],
        ..wanted
    };
    machine.plan(harness, scope, Some(&other)).unwrap().apply().unwrap();
    assert_ne!(files(machine), after);
    machine.plan(harness, scope, None).unwrap().apply().unwrap();
    assert_eq!(files(machine), before, "{harness:?}");
    assert!(machine.plan(harness, scope, None).unwrap().has_no_changes());
}

#[test]
fn setup_creates_files_on_a_fresh_machine_and_removal_deletes_them() {
    for &harness in Harness::EVERY {
        let machine = SetupPlanFixture::new();
        there_and_back(&machine, harness, &SetupScope::User);
        assert!(!machine.places.user.exists(), "{harness:?}: the folders that were made are gone");
        let project = machine.folder.path().join("project");
        fs::create_dir(&project).unwrap();
        there_and_back(&machine, harness, &SetupScope::Project(project.clone()));
        assert_eq!(fs::read_dir(&project).unwrap().count(), 0);
    }
}

#[test]
fn files_with_comments_keep_every_line_and_come_back_byte_for_byte() {
    for &harness in Harness::EVERY {
        let machine = SetupPlanFixture::new();
        for path in machine.targets(harness) {
            machine.write(&path, &fixture(&path));
        }
        machine.plan(harness, &SetupScope::User, Some(&want(harness))).unwrap().apply().unwrap();
        for path in machine.targets(harness) {
            let text = fs::read_to_string(&path).unwrap();
            for kept in
                ["// mine", "// of course", "/* servers */", "# mine", "# theirs", "say done"]
            {
                assert_eq!(
                    text.contains(kept),
                    fixture(&path).contains(kept),
                    "{harness:?} {kept} {text}"
                );
            }
        }
        machine.plan(harness, &SetupScope::User, None).unwrap().apply().unwrap();
        there_and_back(&machine, harness, &SetupScope::User);
    }
}

#[test]
fn setup_removal_keeps_the_users_later_edits() {
    for &harness in Harness::EVERY {
        let machine = SetupPlanFixture::new();
        for path in machine.targets(harness) {
            machine.write(&path, &fixture(&path));
        }
        machine.set_up(harness, &want_all(harness));
        for path in machine.targets(harness) {
            let comment = if path.extension().is_some_and(|end| end == "toml") {
                "# later\n"
            } else {
                "// later\n"
            };
            let text = fs::read_to_string(&path).unwrap();
            fs::write(&path, comment.to_owned() + &text).unwrap();
        }
        machine.plan(harness, &SetupScope::User, None).unwrap().apply().unwrap();
        for path in machine.targets(harness) {
            let text = fs::read_to_string(&path).unwrap();
            assert!(text.contains("later") && !text.contains("messaging"), "{harness:?}: {text}");
            assert!(!text.contains("modelSteering"), "{text}");
            assert!(text.contains("mine") || text.contains("say done"));
        }
    }
}

#[test]
fn a_file_that_is_malformed_is_named_and_no_file_is_touched() {
    for &harness in Harness::EVERY {
        let machine = SetupPlanFixture::new();
        let targets = machine.targets(harness);
        let Some(last) = targets.last() else {
            assert_eq!(harness, Harness::Pi, "only pi has no file but a generated one");
            continue;
        };
        machine.write(last, "{ \"a\": \n");
        let error = machine.plan(harness, &SetupScope::User, Some(&want(harness))).unwrap_err();
        assert!(
            matches!(&error, SetupError::Text(path, SettingsEditError::Malformed(..)) if path == last),
            "{error:?}"
        );
        assert_eq!(fs::read_to_string(last).unwrap(), "{ \"a\": \n");
        for other in targets.iter().filter(|path| *path != last) {
            assert!(!other.exists());
        }
        fs::write(last, b"\xff\xfe").unwrap();
        let error = machine.plan(harness, &SetupScope::User, None).unwrap_err();
        assert_eq!(error, SetupError::File(last.clone(), SettingsFileError::NotText));
    }
}

#[test]
fn servers_at_the_top_level_of_a_file_are_not_hidden() {
    for harness in [Harness::Copilot, Harness::ClaudeCode, Harness::Cursor] {
        let machine = SetupPlanFixture::new();
        machine.write(&machine.targets(harness)[0], r#"{"other": {"command": "true"}}"#);
        let error = machine.plan(harness, &SetupScope::User, Some(&want(harness))).unwrap_err();
        assert!(matches!(error, SetupError::Text(_, SettingsEditError::Bare(_))), "{error:?}");
    }
}

fn json_of(path: &Path) -> Value {
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

#[test]
fn each_harness_finds_the_server_in_its_own_form() {
    let machine = SetupPlanFixture::new();
    for &harness in Harness::EVERY {
        machine.set_up(harness, &want(harness));
    }
    machine.set_up(Harness::Opencode, &DesiredSetup { hook: None, ..want(Harness::Opencode) });

    let user = |path: &str| json_of(&machine.places.user.join(path));
    let plain = json!({"command": "/usr/bin/messaging-mcp", "args": []});
    let typed = json!({"type": "stdio", "command": "/usr/bin/messaging-mcp", "args": []});
    assert_eq!(user(".claude.json")["mcpServers"]["messaging"], typed);
    assert_eq!(user(".gemini/settings.json")["mcpServers"]["messaging"], plain);
    assert_eq!(user(".cursor/mcp.json")["mcpServers"]["messaging"], plain);
    assert_eq!(user(".config/Code/User/mcp.json")["servers"]["messaging"], typed);
    assert_eq!(user(".config/zed/settings.json")["context_servers"]["messaging"], plain);
    assert_eq!(
        user(".config/opencode/opencode.json")["mcp"]["messaging"],
        json!({"type": "local", "command": ["/usr/bin/messaging-mcp"], "enabled": true})
    );

    for (file, word) in [(".claude/settings.json", "claude-code"), (".codex/hooks.json", "codex")] {
        let hooks = &user(file)["hooks"];
        for event in ["SessionStart", "UserPromptSubmit", "PostToolUse"] {
            let command =
                format!("[ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook {word}");
            let hook = json!([{"type": "command", "command": command, "timeout": 5}]);
            assert_eq!(hooks[event][0]["hooks"], hook);
        }
    }

    // Gemini CLI has its own event names, and timeouts in milliseconds.
    let command = "[ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook gemini";
    let hook = json!([{"hooks": [{"type": "command", "command": command, "name": "messaging", "timeout": 5000}]}]);
    let hooks = &user(".gemini/settings.json")["hooks"];
    for event in ["SessionStart", "BeforeAgent", "BeforeModel", "AfterTool"] {
        assert_eq!(hooks[event], hook);
    }
    assert!(hooks["BeforeTool"][0]["matcher"].as_str().unwrap().contains("write_file|"));

    let hook = json!([{"command": "[ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook cursor", "timeout": 5}]);
    let stop = json!([{"command": "[ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook cursor --wait-workers 600", "timeout": 630}]);
    let hooks = json!({
        "sessionStart": hook, "beforeSubmitPrompt": hook, "postToolUse": hook,
        "postToolUseFailure": hook, "stop": stop,
    });
    assert_eq!(user(".cursor/hooks.json"), json!({"version": 1, "hooks": hooks}));
}

#[test]
fn setup_replaces_the_hooks_of_the_guard() {
    let machine = SetupPlanFixture::new();
    let path = &machine.targets(Harness::Qwen)[0];
    let command =
        "( [ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook qwen ) || exit 2";
    let hooks = json!([{"matcher": ".*", "hooks": [{"type": "command", "command": command}]}]);
    machine
        .write(path, &json!({"hooks": {"PreToolUse": hooks, "PostToolBatch": hooks}}).to_string());

    machine.set_up(Harness::Qwen, &want(Harness::Qwen));
    let text = fs::read_to_string(path).unwrap();
    assert!(text.contains("run_shell_command|") && !text.contains("exit 2"), "{text}");
}

#[test]
fn an_option_that_is_left_out_is_taken_out() {
    for harness in Harness::EVERY.iter().copied().filter(|harness| harness.runs_unattended()) {
        let machine = SetupPlanFixture::new();
        machine.set_up(harness, &want(harness));
        let plain = machine.texts(harness, &SetupScope::User);
        machine.set_up(harness, &want_all(harness));
        assert_ne!(machine.texts(harness, &SetupScope::User), plain);
        machine.set_up(harness, &want(harness));
        assert_eq!(machine.texts(harness, &SetupScope::User), plain);
    }
}

#[test]
fn settings_that_a_user_wrote_outlive_the_options() {
    let gemini = r#"{"mcpServers": {"messaging": {"command": "messaging-mcp", "trust": true}}, "experimental": {"modelSteering": true}}"#;
    let codex = "[mcp_servers.messaging.tools.messaging_read]\napproval_mode = \"approve\"\n";
    let claude = r#"{"permissions": {"allow": ["mcp__messaging__messaging_read"]}}"#;
    for (harness, file, text, stays, goes) in [
        (Harness::Gemini, ".gemini/settings.json", gemini, "\"trust\": true", "inject"),
        (Harness::Gemini, ".gemini/settings.json", gemini, "modelSteering", "inject"),
        (Harness::Codex, ".codex/config.toml", codex, codex, "messaging_send"),
        (Harness::ClaudeCode, ".claude/settings.json", claude, "messaging_read", "messaging_send"),
    ] {
        let machine = SetupPlanFixture::new();
        let path = machine.places.user.join(file);
        machine.write(&path, text);
        machine.set_up(harness, &want_all(harness));
        assert!(fs::read_to_string(&path).unwrap().contains(goes));
        machine.set_up(harness, &want(harness));
        let text = fs::read_to_string(&path).unwrap();
        assert!(text.contains(stays) && !text.contains(goes), "{text}");
    }
}

#[test]
fn allow_never_approves_spawning() {
    // These two keep no approvals in files. The lab's `test_allow_does_not_approve_spawning` covers them.
    let has_rules = |harness: &Harness| {
        harness.runs_unattended() && ![Harness::Copilot, Harness::Pi].contains(harness)
    };
    for harness in Harness::EVERY.iter().copied().filter(has_rules) {
        let machine = SetupPlanFixture::new();
        let mut workers = want_all(harness);
        // An earlier run may have approved the whole server.
        machine.set_up(harness, &workers);
        let before = machine.texts(harness, &SetupScope::User);
        workers.server.push("--workers".into());
        machine.set_up(harness, &workers);
        let all: String = machine.texts(harness, &SetupScope::User).into_iter().flatten().collect();
        assert!(all.contains("--workers") && all.contains("messaging_workers"), "{all}");
        if harness == Harness::Opencode {
            assert!(all.contains(r#"ASKED = ["messaging_spawn""#));
        } else {
            for approval in ["spawn", "trust", "\"mcp__messaging\"", "_*", "default_tools"] {
                assert!(!all.contains(approval), "{harness:?}: {approval}");
            }
        }
        machine.set_up(harness, &want_all(harness));
        let after = machine.texts(harness, &SetupScope::User);
        let has_tool = |texts: &[Option<String>]| {
            texts.iter().flatten().any(|text| text.contains("messaging_workers"))
        };
        assert_eq!(has_tool(&after), has_tool(&before), "{harness:?}");
    }
}

#[test]
fn only_the_stop_hook_waits_for_workers() {
    for (harness, file, stop, timeout) in [
        (Harness::ClaudeCode, ".claude/settings.json", "Stop", 630),
        (Harness::Codex, ".codex/hooks.json", "Stop", 630),
        (Harness::Gemini, ".gemini/settings.json", "AfterAgent", 630_000),
        (Harness::Cursor, ".cursor/hooks.json", "stop", 630),
    ] {
        let machine = SetupPlanFixture::new();
        machine.set_up(harness, &want_all(harness));
        let hooks = json_of(&machine.places.user.join(file))["hooks"].take();
        assert_eq!(hooks.to_string().matches("--wait-workers").count(), 1);
        let hook = hooks[stop][0].pointer("/hooks/0").unwrap_or(&hooks[stop][0]);
        assert!(hook["command"].as_str().unwrap().ends_with(" --wait-workers 600"));
        assert_eq!(hook["timeout"], timeout);
    }
}

#[test]
fn claude_code_gets_a_waiter_at_its_start_and_with_each_prompt() {
    let machine = SetupPlanFixture::new();
    machine.set_up(Harness::ClaudeCode, &want_all(Harness::ClaudeCode));
    let hooks = json_of(&machine.places.user.join(".claude/settings.json"))["hooks"].take();
    let command =
        "[ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook claude-code --wait";
    let waiter = json!([{"type": "command", "command": command, "asyncRewake": true, "timeout": 604_800,
        "rewakeSummary": "New message", "rewakeMessage": "New message."}]);
    let events = hooks.as_object().unwrap().iter();
    let waits = events.filter(|(_, groups)| groups[1]["hooks"] == waiter).map(|(event, _)| event);
    assert_eq!(waits.into_iter().collect::<Vec<_>>(), ["SessionStart", "UserPromptSubmit"]);
    assert_eq!(hooks["Notification"][0]["matcher"], "idle_prompt");
}

#[test]
fn a_file_with_our_name_that_setup_did_not_write_is_left_alone() {
    let machine = SetupPlanFixture::new();
    let path = machine.places.user.join(".codex/rules/messaging.rules");
    machine.write(&path, "# mine\n");
    let error = machine.plan(Harness::Codex, &SetupScope::User, Some(&want_all(Harness::Codex)));
    assert_eq!(error.unwrap_err(), SetupError::Text(path.clone(), SettingsEditError::Foreign));
    machine.set_up(Harness::Codex, &want(Harness::Codex));
    machine.plan(Harness::Codex, &SetupScope::User, None).unwrap().apply().unwrap();
    assert_eq!(fs::read_to_string(&path).unwrap(), "# mine\n");
}

#[test]
fn the_variables_of_harnesses_name_their_folders() {
    let mut machine = SetupPlanFixture::new();
    let at = machine.folder.path().join("elsewhere");
    machine.places.moved.insert("CLAUDE_CONFIG_DIR", at.join("claude"));
    machine.places.moved.insert("CODEX_HOME", at.join("codex"));
    machine.places.mac = true;
    let paths = |harness| machine.targets(harness);
    assert_eq!(
        paths(Harness::ClaudeCode),
        [at.join("claude/.claude.json"), at.join("claude/settings.json")]
    );
    assert_eq!(paths(Harness::Codex), [at.join("codex/config.toml"), at.join("codex/hooks.json")]);
    let mac = machine.places.user.join("Library/Application Support/Code/User/mcp.json");
    assert_eq!(paths(Harness::Vscode), [mac]);
}

#[test]
fn an_opencode_file_with_comments_is_the_one_that_is_edited() {
    let machine = SetupPlanFixture::new();
    let commented = machine.places.config.join("opencode/opencode.jsonc");
    machine.write(&commented, "{} // mine\n");
    assert_eq!(machine.targets(Harness::Opencode), [commented]);
}

#[test]
fn foreign_server_with_the_same_name_is_left_alone() {
    let machine = SetupPlanFixture::new();
    let path = machine.places.user.join(".cursor/mcp.json");
    let theirs = "{\"mcpServers\": {\"messaging\": {\"command\": \"slack-mcp\"}}}";
    machine.write(&path, theirs);
    let error = machine.plan(Harness::Cursor, &SetupScope::User, Some(&want(Harness::Cursor)));
    assert!(matches!(error, Err(SetupError::Text(_, SettingsEditError::Taken(_)))));
    assert!(machine.plan(Harness::Cursor, &SetupScope::User, None).unwrap().has_no_changes());
    assert_eq!(fs::read_to_string(&path).unwrap(), theirs);
}

#[test]
fn user_additions_to_our_entry_are_kept() {
    let machine = SetupPlanFixture::new();
    let path = machine.places.config.join("opencode/opencode.json");
    machine.write(
        &path,
        "{\"mcp\": {\"messaging\": {\"type\": \"local\", \"command\": [\"messaging-mcp\"], \
         \"enabled\": false, \"timeout\": 9}}}",
    );
    machine.set_up(Harness::Opencode, &DesiredSetup { hook: None, ..want(Harness::Opencode) });
    let entry = json!({"type": "local", "command": ["/usr/bin/messaging-mcp"], "enabled": false, "timeout": 9});
    assert_eq!(json_of(&path)["mcp"]["messaging"], entry);
}

#[test]
fn hooks_of_others_in_one_group_with_ours_stay() {
    let machine = SetupPlanFixture::new();
    let path = machine.places.user.join(".claude/settings.json");
    let group = json!({"matcher": "Bash", "hooks": [
        {"type": "command", "command": "'/my tools/messaging' hook claude-code"}, {"type": "command", "command": "say hook claude-code"}
    ]});
    machine.write(&path, &json!({"hooks": {"Stop": [group]}}).to_string());
    machine
        .plan(Harness::ClaudeCode, &SetupScope::User, Some(&want(Harness::ClaudeCode)))
        .unwrap()
        .apply()
        .unwrap();
    let stop = &json_of(&path)["hooks"]["Stop"];
    assert_eq!(stop[0]["hooks"], json!([{"type": "command", "command": "say hook claude-code"}]));
    assert_eq!(
        stop[1]["hooks"][0]["command"],
        "[ -x /usr/bin/messaging ] || exit 0; exec /usr/bin/messaging hook claude-code \
         --wait-workers 600"
    );
    let none = DesiredSetup { hook: None, ..want(Harness::ClaudeCode) };
    machine.plan(Harness::ClaudeCode, &SetupScope::User, Some(&none)).unwrap().apply().unwrap();
    assert!(!fs::read_to_string(&path).unwrap().contains("bin/messaging hook"));
}

#[test]
#[cfg(unix)]
fn setup_keeps_symlinks_and_modes_and_backups_are_private() {
    let machine = SetupPlanFixture::new();
    let real = machine.folder.path().join("dotfiles.json");
    machine.write(&real, "{}\n");
    fs::set_permissions(&real, fs::Permissions::from_mode(0o640)).unwrap();
    let path = machine.places.user.join(".cursor/mcp.json");
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    symlink(&real, &path).unwrap();
    let plan =
        machine.plan(Harness::Cursor, &SetupScope::User, Some(&want(Harness::Cursor))).unwrap();
    let backup = plan.changes[0].backup_path().unwrap();
    plan.apply().unwrap();
    assert!(fs::symlink_metadata(&path).unwrap().is_symlink());
    assert!(fs::read_to_string(&real).unwrap().contains("messaging-mcp"));
    assert_eq!(fs::metadata(&real).unwrap().mode() & 0o777, 0o640);
    assert_eq!(fs::read_to_string(&backup).unwrap(), "{}\n");
    assert_eq!(fs::metadata(&backup).unwrap().mode() & 0o777, 0o600);
    assert_eq!(fs::metadata(backup.parent().unwrap()).unwrap().mode() & 0o777, 0o700);
}

#[test]
#[cfg(unix)]
fn a_link_that_leads_nowhere_and_a_read_only_file_are_left_alone() {
    let machine = SetupPlanFixture::new();
    let path = machine.places.user.join(".cursor/mcp.json");
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    symlink(machine.folder.path().join("gone.json"), &path).unwrap();
    let wanted = want(Harness::Cursor);
    let error = machine.plan(Harness::Cursor, &SetupScope::User, Some(&wanted)).unwrap_err();
    assert_eq!(error, SetupError::File(path.clone(), SettingsFileError::Dangling));
    fs::remove_file(&path).unwrap();
    machine.write(&path, "{}");
    fs::set_permissions(&path, fs::Permissions::from_mode(0o444)).unwrap();
    let plan = machine.plan(Harness::Cursor, &SetupScope::User, Some(&wanted)).unwrap();
    assert_eq!(plan.apply(), Err(SetupError::File(path.clone(), SettingsFileError::Locked)));
    assert_eq!(fs::read_to_string(&path).unwrap(), "{}");
}

#[test]
fn harness_writes_during_confirmation_survive_setup_and_removal() {
    let harness = Harness::ClaudeCode;
    for at in 0..2 {
        let machine = SetupPlanFixture::new();
        let file = &machine.targets(harness)[at];
        let plan = machine.plan(harness, &SetupScope::User, Some(&want(harness))).unwrap();
        machine.write(file, "{\"mine\": 1}");
        plan.apply().unwrap();
        assert_eq!(json_of(file)["mine"], 1);
        assert!(
            machine
                .plan(harness, &SetupScope::User, Some(&want(harness)))
                .unwrap()
                .has_no_changes()
        );

        let removal = machine.plan(harness, &SetupScope::User, None).unwrap();
        machine.write(file, &fs::read_to_string(file).unwrap().replace("mine", "later"));
        removal.apply().unwrap();
        assert_eq!(json_of(file), serde_json::json!({"later": 1}));
    }
}

#[test]
fn claude_code_plugin_matches_the_setup_output() {
    let plugin = |file: &str| -> Value {
        let folder =
            Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/claude-code-plugin"));
        json_of(&folder.join(file))
    };
    let machine = SetupPlanFixture::new();
    let words = |line: &str| line.split(' ').map(str::to_owned).collect();
    let shared = DesiredSetup {
        server: words("messaging-mcp --agent claude-code --compact"),
        hook: Some(words("messaging hook claude-code --pointers")),
        ..want(Harness::ClaudeCode)
    };
    let project = machine.folder.path().join("project");
    let scope = SetupScope::Project(project.clone());
    machine.plan(Harness::ClaudeCode, &scope, Some(&shared)).unwrap().apply().unwrap();
    assert_eq!(plugin(".mcp.json"), json_of(&project.join(".mcp.json")));
    assert_eq!(
        plugin("hooks/hooks.json")["hooks"],
        json_of(&project.join(".claude/settings.json"))["hooks"]
    );
    assert_eq!(plugin(".claude-plugin/plugin.json")["name"], "messaging");
}

#[test]
fn windows_gets_its_folders_and_a_hook_that_powershell_runs() {
    let mut machine = SetupPlanFixture::new();
    let roaming = machine.folder.path().join("Roaming");
    machine.places.roaming = Some(roaming.clone());
    assert_eq!(machine.targets(Harness::Vscode), [roaming.join("Code/User/mcp.json")]);
    assert_eq!(machine.targets(Harness::Zed), [roaming.join("Zed/settings.json")]);

    let hook = [r"C:\O'Neil tools\messaging.exe", "hook", "gemini"].map(str::to_owned).to_vec();
    let want =
        DesiredSetup { hook: Some(hook), shell: HookShell::PowerShell, ..want(Harness::Gemini) };
    let text = || fs::read_to_string(&machine.targets(Harness::Gemini)[0]);
    for _ in 0..2 {
        machine.set_up(Harness::Gemini, &want);
        let command = r#""trap { exit 0 }; & 'C:/O''Neil tools/messaging.exe' hook gemini"#;
        assert_eq!(text().unwrap().matches(command).count(), 7);
    }
    machine.plan(Harness::Gemini, &SetupScope::User, None).unwrap().apply().unwrap();
    assert!(text().is_err());
}

#[test]
fn removal_restores_every_harness_file_exactly_for_any_line_ending() {
    for &harness in Harness::EVERY {
        for [first, last] in [["\r\n", "\n"], ["\n", "\r\n"], ["\n", ""], ["\r\n", ""]] {
            let machine = SetupPlanFixture::new();
            for path in machine.targets(harness) {
                let text = if path.extension().is_some_and(|extension| extension == "toml") {
                    format!("a = 1{first}b = 2{last}")
                } else {
                    format!("{{{first}  \"a\": 1\n}}{last}")
                };
                machine.write(&path, &text);
            }
            let before = machine.texts(harness, &SetupScope::User);

            machine.set_up(harness, &want(harness));
            machine.set_up(harness, &want_all(harness));
            machine.plan(harness, &SetupScope::User, None).unwrap().apply().unwrap();
            assert_eq!(machine.texts(harness, &SetupScope::User), before, "{harness:?}");
        }
    }
}
