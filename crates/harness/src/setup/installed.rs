//! Reads back what is set up for a harness, for `messaging doctor`.
//!
//! Spec: §11

use std::path::PathBuf;

use crate::settings::{GeneratedSetupFile, SettingsFileFormat, SetupScope, UserSettingsDirs};
use crate::shell::HookShell;
use crate::table::{Harness, HookEventTag};
use serde_json::Value;

use super::edit::{self, SettingsEditError};
use super::formats::SettingsFormatEditor as _;
use super::hooks::{self, InstalledHookEntry};
use super::plan::SetupError;
use super::{files, generated, hidden_home, options};

/// The permission by which a plugin asks about files. An older plugin without it never asks.
const ASKS_FILES: &str = "messaging_files";

/// Whether a server's arguments guard files, or allow them on purpose.
pub(super) fn has_file_policy_flag(server: &[String]) -> bool {
    server.iter().any(|word| word == "--ask-files" || word == "--allow-files")
}

/// Our settings in one harness's files, for one scope.
#[derive(Clone, Debug, Default)]
pub struct InstalledHarnessSetup {
    /// Our programs, as the files name them.
    pub programs: Vec<String>,
    /// Whether the harness has our tools.
    pub has_server: bool,
    /// The MCP server's program and arguments; empty when Claude Code's plugin provides it.
    pub server: Vec<String>,
    /// Whether the harness runs our hook, directly or through a plugin.
    pub has_hooks: bool,
    /// Whether something differs from what this version writes.
    pub is_outdated: bool,
    /// Whether a hook or a generated file shows that it was set up with `--allow`.
    pub(super) allows: bool,
    /// Whether it was set up with `--wake`.
    pub wakes: bool,
    /// Whether a setting that `--wake` needs is missing.
    pub lacks_wake_setting: bool,
    /// Whether a hook that the form needs is missing.
    pub lacks_form_hooks: bool,
    /// Whether the person chose to let `messaging send` leave the sandbox.
    pub allows_shell: bool,
    /// Whether it was set up with `--hide-home`.
    pub hides_home: bool,
    /// Whether the setup lets the agent use files or leave its sandbox, although the person never
    /// chose that.
    pub is_unsafe: bool,
    /// Whether Claude Code has our tools from both its plugin and `messaging setup`.
    pub is_doubled: bool,
    /// The file with the hooks.
    pub hooks_file: PathBuf,
    /// The hooks, each with its event.
    pub(super) hooks: Vec<(&'static str, InstalledHookEntry)>,
}

impl InstalledHarnessSetup {
    /// Reads a harness's files. Returns `None` if they contain none of our settings.
    ///
    /// Errors: a file that mentions us cannot be parsed.
    pub fn read(
        harness: Harness,
        scope: &SetupScope,
        places: &UserSettingsDirs,
    ) -> Result<Option<Self>, SetupError> {
        let mut installed = Self::default();
        let mut lacks_wake_file = false;
        let mut is_approved = false;

        for target in (harness.row().targets)(places, scope) {
            let text = files::read(&target.path).ok().flatten().unwrap_or_default();
            lacks_wake_file |= match target.form {
                SettingsFileFormat::Generated(GeneratedSetupFile::GeminiPolicy) => {
                    !text.contains("run_shell_command")
                }
                SettingsFileFormat::Generated(kind @ GeneratedSetupFile::Waker(_)) => {
                    !generated::is_ours(kind, &text)
                }
                _ => false,
            };
            if !text.contains("messaging") {
                continue;
            }

            is_approved |= target.form.approves(&text);
            installed.hides_home |= hidden_home::is_hidden_in_codex(&text);
            // The person has since chosen a sandbox, which this project's profile overrides.
            installed.is_unsafe |= hidden_home::overrides_sandbox(&text)
                && hidden_home::has_codex_sandbox_settings(places);
            if matches!(
                target.form,
                SettingsFileFormat::Hooks
                    | SettingsFileFormat::UngroupedHooks
                    | SettingsFileFormat::Claude
                    | SettingsFileFormat::ClaudeWithServers
                    | SettingsFileFormat::Gemini
            ) {
                installed.hooks_file.clone_from(&target.path);
            }

            let add_result = installed.add_settings_file(harness, target.form, &text);
            add_result.map_err(|refused| SetupError::Text(target.path, refused))?;
        }

        installed.lacks_wake_setting =
            installed.wakes && (installed.lacks_wake_setting || lacks_wake_file);
        // If Claude Code's plugin provides the server, `installed.server` is empty. Setup never
        // approves that server's tools.
        installed.is_unsafe |=
            is_approved && !installed.server.is_empty() && !has_file_policy_flag(&installed.server);
        installed.programs.sort();
        installed.programs.dedup();
        Ok((installed.has_server || installed.has_hooks).then_some(installed))
    }

    /// Limits further checks to the hook that sees each prompt, and returns its program.
    pub(crate) fn keep_only_prompt_hook(&mut self, harness: Harness) -> Option<&str> {
        let [_, prompt_event, ..] = harness.event_names();
        self.hooks
            .retain(|(event, hook)| *event == prompt_event && hook.entry["asyncRewake"] != true);
        self.hooks.first().map(|(_, hook)| hook.program.as_str())
    }

    fn add_settings_file(
        &mut self,
        harness: Harness,
        form: SettingsFileFormat,
        text: &str,
    ) -> Result<(), SettingsEditError> {
        if let Some(server) = form.server(text)? {
            self.has_server = true;
            self.is_outdated |= !server.iter().any(|word| word == "--compact");
            self.programs.extend(server.first().cloned());
            self.server = server;
        }
        match form {
            SettingsFileFormat::Hooks
            | SettingsFileFormat::UngroupedHooks
            | SettingsFileFormat::ClaudeWithServers => self.read_hooks(harness, text)?,
            SettingsFileFormat::Claude => {
                self.read_hooks(harness, text)?;
                let plugin_enabled = edit::get(text, &["enabledPlugins", "messaging@messaging"])?;
                if plugin_enabled == Some(Value::Bool(true)) {
                    self.is_doubled = self.has_server;
                    self.has_server = true;
                    self.has_hooks = true;
                    self.programs.extend(["messaging", "messaging-mcp"].map(str::to_owned));
                }
            }
            SettingsFileFormat::Gemini => {
                self.read_hooks(harness, text)?;
                let is_trusted = edit::get(text, options::GEMINI_TRUST)? == Some(Value::Bool(true));
                self.is_unsafe |=
                    is_trusted && !self.server.iter().any(|word| word == "--allow-files");
                for (path, value) in options::gemini_wake_settings() {
                    self.lacks_wake_setting |= edit::get(text, path)? != Some(value);
                }
            }
            SettingsFileFormat::Generated(kind @ GeneratedSetupFile::Plugin(source))
                if generated::is_ours(kind, text) =>
            {
                let options = generated::plugin_options(text).unwrap_or_default();
                self.has_server = true;
                self.has_hooks = true;
                self.is_unsafe |= source.contains(ASKS_FILES) && !text.contains(ASKS_FILES);
                self.is_outdated |=
                    !generated::render_plugin(source, &options).lines().eq(text.lines());
                let server = options.get("server").cloned().unwrap_or_default();
                self.server = serde_json::from_value(server).unwrap_or_default();
                self.allows = options.get("allow") == Some(&Value::Bool(true));
                self.wakes = options.get("wake") == Some(&Value::Bool(true));
                let programs = ["/server/0", "/hook/0"].map(|at| options.pointer(at)?.as_str());
                self.programs.extend(programs.into_iter().flatten().map(str::to_owned));
            }
            SettingsFileFormat::Generated(kind @ GeneratedSetupFile::CodexRule)
                if generated::is_ours(kind, text) =>
            {
                self.allows_shell = text.contains(generated::ALLOW_SHELL);
                self.is_unsafe |= !self.allows_shell;
            }
            SettingsFileFormat::Generated(GeneratedSetupFile::GeminiPolicy) => {
                self.allows = text.contains("messaging_send")
            }
            _ => {}
        }
        Ok(())
    }

    fn read_hooks(&mut self, harness: Harness, text: &str) -> Result<(), SettingsEditError> {
        let has_option = |hook: &InstalledHookEntry, option: &str| {
            hook.command.split(' ').any(|word| word == option)
        };
        let mut lacks_event = false;
        for event in harness.row().hooks.events {
            let installed_hooks = hooks::find(text, harness, event)?;
            if event.serves_form() {
                self.lacks_form_hooks |= installed_hooks.is_empty();
                continue;
            }
            lacks_event |= !installed_hooks
                .iter()
                .any(|hook| has_option(hook, "--pointers") && !has_option(hook, "--wait"));
            lacks_event |= event.kind == HookEventTag::Stop
                && !installed_hooks.iter().any(|hook| has_option(hook, "--wait-workers"));
            lacks_event |= event.matcher.is_some()
                && !installed_hooks.iter().any(|hook| hook.matcher.as_deref() == event.matcher);
            self.lacks_wake_setting |=
                event.waits && !installed_hooks.iter().any(|hook| has_option(hook, "--wait"));
            self.is_outdated |=
                installed_hooks.iter().any(|hook| HookShell::strip_guard(&hook.command).is_none());
            self.allows |= installed_hooks.iter().any(|hook| has_option(hook, "--allow"));
            self.wakes |= installed_hooks.iter().any(|hook| has_option(hook, "--wake"));
            self.programs.extend(installed_hooks.iter().map(|hook| hook.program.clone()));
            self.hooks.extend(installed_hooks.into_iter().map(|hook| (event.name, hook)));
        }
        self.has_hooks = !self.hooks.is_empty();
        self.is_outdated |=
            (self.has_hooks && lacks_event) || (self.wakes && self.lacks_form_hooks);
        Ok(())
    }
}
