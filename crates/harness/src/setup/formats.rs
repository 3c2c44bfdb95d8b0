//! Writes our server, hooks and approvals into each format of settings file, and removes them.
//!
//! Spec: §11

use std::path::{Path, PathBuf};

use crate::settings::{
    GeneratedSetupFile, McpServerEntryFormat, SettingsFileFormat, SetupScope, UserSettingsDirs,
};
use crate::shell::HookShell;
use crate::table::Harness;
use serde_json::{Value, json};

use super::edit::{self, SettingsEditError};
use super::options::{self, AddedSettingNames};
use super::{generated, hidden_home, hooks, toml};

/// The options of `messaging setup` that a harness's files can carry.
#[derive(Clone, Copy, Debug)]
pub struct SupportedSetupOptions {
    /// Whether a plugin provides both the tools and the hooks.
    pub is_all_plugin: bool,
    /// Whether it has a rule for `--allow-shell`.
    pub can_allow_shell: bool,
    /// Whether it has a profile for `--hide-home`.
    pub can_hide_home: bool,
    /// Whether denying it the home has no cost, and so needs no option.
    pub always_hides_home: bool,
}

impl SupportedSetupOptions {
    /// Reads them from the formats of the harness's files.
    #[must_use]
    pub fn of(harness: Harness, places: &UserSettingsDirs) -> Self {
        let targets = (harness.row().targets)(places, &SetupScope::User);
        let has_format = |form| targets.iter().any(|target| target.form == form);
        Self {
            is_all_plugin: targets
                .iter()
                .all(|target| matches!(target.form, SettingsFileFormat::Generated(_))),
            can_allow_shell: has_format(SettingsFileFormat::Generated(
                GeneratedSetupFile::CodexRule,
            )),
            can_hide_home: has_format(SettingsFileFormat::Codex),
            always_hides_home: has_format(SettingsFileFormat::Claude),
        }
    }
}

/// The desired setup.
#[derive(Clone, Debug)]
pub struct DesiredSetup {
    /// The `messaging` program.
    pub program: String,
    /// The server's program and its arguments.
    pub server: Vec<String>,
    /// The hook's program and its arguments; `None` for no hooks.
    pub hook: Option<Vec<String>>,
    /// Whether our tools run without a permission prompt.
    pub allow: bool,
    /// Whether `allow` newly covers `messaging_why`. A repair must not approve a tool that the person has never been shown.
    pub adds_why: bool,
    /// Whether `messaging send` may leave Codex's sandbox.
    pub allow_shell: bool,
    /// The path that the model must not read, in Claude Code or Codex.
    pub hidden: Option<PathBuf>,
    /// Whether these are a project's files, and no other file chooses Codex's sandbox.
    pub has_default_sandbox: bool,
    /// Whether the files are a project's, and not the user's.
    pub is_project: bool,
    /// Whether mail wakes an idle agent.
    pub wake: bool,
    /// The shell that runs the hook.
    pub shell: HookShell,
}

impl DesiredSetup {
    /// Returns a setup with only the server.
    #[cfg(test)]
    pub(super) fn server_only() -> Self {
        Self {
            program: "/usr/bin/messaging".into(),
            server: vec!["/usr/bin/messaging-mcp".into()],
            hook: None,
            allow: false,
            adds_why: true,
            allow_shell: false,
            hidden: None,
            has_default_sandbox: false,
            is_project: false,
            wake: false,
            shell: HookShell::Posix,
        }
    }

    /// Whether the server has the tools for workers.
    pub(super) fn has_workers(&self) -> bool {
        self.server.iter().any(|word| word == "--workers")
    }

    /// Returns the hook as a shell command, with `more` arguments.
    pub(super) fn hook_command(&self, more: &[&str]) -> Option<String> {
        let mut words = self.hook.clone()?;
        words.extend(more.iter().map(|&word| word.to_owned()));
        Some(self.shell.line_if_installed(&words))
    }

    /// Returns the command with which a model waits for mail, or `None` without `--wake`.
    pub(super) fn waiter_command(&self) -> Option<String> {
        let hook = self.hook.as_ref()?;
        self.wake.then(|| self.shell.command_line(hook) + " --wait")
    }
}

/// The server's name in every file.
pub(super) const NAME: &str = "messaging";
/// The format of servers in a file that also has hooks.
const SERVERS: SettingsFileFormat =
    SettingsFileFormat::Servers { under: "mcpServers", shape: McpServerEntryFormat::Plain };
/// The format of servers in OpenCode's file.
const OPENCODE: SettingsFileFormat =
    SettingsFileFormat::Servers { under: "mcp", shape: McpServerEntryFormat::Listed };

/// The edit operations for one file format.
pub(super) trait SettingsFormatEditor {
    /// Returns the file with the wanted settings, and updates the record of `added` settings.
    fn set(
        self,
        text: &str,
        harness: Harness,
        want: &DesiredSetup,
        added: &mut AddedSettingNames,
    ) -> Result<String, SettingsEditError>;

    /// Returns our server's program and arguments, if the file has it.
    fn server(self, text: &str) -> Result<Option<Vec<String>>, SettingsEditError>;

    /// Whether the file lets one of our tools that can use files run without a permission prompt.
    fn approves(self, text: &str) -> bool;

    /// Returns the file without any of our settings.
    fn remove(
        self,
        text: &str,
        harness: Harness,
        added: &AddedSettingNames,
    ) -> Result<String, SettingsEditError>;
}

impl SettingsFormatEditor for SettingsFileFormat {
    fn approves(self, text: &str) -> bool {
        let lists_tool_rule = |at: &[&str], prefix: &str| {
            let rules = edit::get(text, at).ok().flatten().unwrap_or_default();
            rules
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str)
                .any(|rule| rule.starts_with(prefix.trim_end_matches('_')))
        };
        match self {
            Self::Claude | Self::ClaudeWithServers => {
                lists_tool_rule(&["permissions", "allow"], options::CLAUDE)
            }
            Self::Gemini => lists_tool_rule(&["tools", "allowed"], options::GEMINI),
            Self::Codex => toml::approves_any_tool(text),
            _ => false,
        }
    }

    fn set(
        self,
        text: &str,
        harness: Harness,
        want: &DesiredSetup,
        added: &mut AddedSettingNames,
    ) -> Result<String, SettingsEditError> {
        match self {
            Self::Servers { under, shape } => set_server(text, under, shape, &want.server),
            Self::Hooks => hooks::set(text, harness, Some(want)),
            Self::UngroupedHooks => hooks::set_ungrouped(text, harness, want),
            Self::Claude => {
                let text = hooks::set(text, harness, Some(want))?;
                let text = options::set_claude_approvals(&text, Some(want), added)?;
                hidden_home::set_claude_deny_rules(&text, want.hidden.as_deref(), added)
            }
            Self::ClaudeWithServers => {
                Self::Claude.set(&SERVERS.set(text, harness, want, added)?, harness, want, added)
            }
            Self::Codex => toml::set_server(text, want, added),
            Self::Gemini => {
                let text = SERVERS.set(text, harness, want, added)?;
                let text = hooks::set(&text, harness, Some(want))?;
                let text = options::set_gemini_project_approvals(&text, want, added)?;
                options::set_gemini_wake(&text, want.wake, added)
            }
            Self::Opencode if want.hook.is_some() => OPENCODE.remove(text, harness, added),
            Self::Opencode => OPENCODE.set(text, harness, want, added),
            Self::Generated(kind) => match generated::render_file(kind, want) {
                Some(wanted) if text.is_empty() || generated::is_ours(kind, text) => Ok(wanted),
                Some(_) => Err(SettingsEditError::Foreign),
                None => self.remove(text, harness, added),
            },
        }
    }

    fn server(self, text: &str) -> Result<Option<Vec<String>>, SettingsEditError> {
        match self {
            Self::Servers { under, .. } => {
                Ok(edit::get(text, &[under, NAME])?.filter(is_our_server).map(|entry| {
                    let values = ["command", "args"].into_iter().filter_map(|key| entry.get(key));
                    let words = values.flat_map(|value| {
                        value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
                    });
                    words.filter_map(Value::as_str).map(str::to_owned).collect()
                }))
            }
            Self::Codex => toml::server_command(text),
            Self::Gemini | Self::ClaudeWithServers => SERVERS.server(text),
            Self::Opencode => OPENCODE.server(text),
            Self::Hooks | Self::UngroupedHooks | Self::Claude | Self::Generated(_) => Ok(None),
        }
    }

    fn remove(
        self,
        text: &str,
        harness: Harness,
        added: &AddedSettingNames,
    ) -> Result<String, SettingsEditError> {
        match self {
            Self::Servers { under, .. } => match edit::get(text, &[under, NAME])? {
                Some(there) if is_our_server(&there) => edit::remove(text, &[under, NAME]),
                _ => Ok(text.to_owned()),
            },
            Self::Hooks | Self::UngroupedHooks => hooks::set(text, harness, None),
            Self::Claude => {
                // Remove the tool approvals together with the server, including those written by
                // hand.
                let mut tool_rules: AddedSettingNames =
                    options::tool_rule_names(options::CLAUDE).collect();
                tool_rules.insert(format!("{}{}", options::CLAUDE, crate::why_tool::TOOL));
                let text = options::set_claude_approvals(
                    &hooks::set(text, harness, None)?,
                    None,
                    &mut tool_rules,
                )?;
                hidden_home::set_claude_deny_rules(&text, None, &mut added.clone())
            }
            Self::ClaudeWithServers => {
                Self::Claude.remove(&SERVERS.remove(text, harness, added)?, harness, added)
            }
            Self::Codex => toml::remove(text),
            Self::Gemini => {
                let text = hooks::set(&SERVERS.remove(text, harness, added)?, harness, None)?;
                let mut all = options::tool_rule_names(options::GEMINI).collect();
                let text = options::set_gemini_allowed_tools(&text, None, &mut all)?;
                options::set_gemini_wake(&text, false, &mut added.clone())
            }
            Self::Opencode => OPENCODE.remove(text, harness, added),
            Self::Generated(kind) if generated::is_ours(kind, text) => Ok(String::new()),
            Self::Generated(_) => Ok(text.to_owned()),
        }
    }
}

/// Refuses a file of servers that lists them at its top level, and not below `under`.
pub(super) fn check_nesting(text: &str, under: &str) -> Result<(), SettingsEditError> {
    let root = edit::get(text, &[])?.unwrap_or_default();
    let is_server =
        |entry: &Value| entry.get("command").or(entry.get("url")).is_some_and(Value::is_string);
    match root.as_object() {
        Some(all) if !all.is_empty() && all.values().all(is_server) => {
            Err(SettingsEditError::Bare(under.to_owned()))
        }
        _ => Ok(()),
    }
}

/// Whether a program is one of this project's.
pub(crate) fn is_our_program(command: &str) -> bool {
    let name = Path::new(command).file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.starts_with(NAME))
}

fn is_our_server(entry: &Value) -> bool {
    match entry.get("command") {
        Some(Value::String(command)) => is_our_program(command),
        Some(Value::Array(words)) => {
            words.first().and_then(Value::as_str).is_some_and(is_our_program)
        }
        _ => false,
    }
}

fn set_server(
    text: &str,
    under: &str,
    shape: McpServerEntryFormat,
    server: &[String],
) -> Result<String, SettingsEditError> {
    let (command, args) = match server.split_first() {
        Some((command, args)) => (command, args),
        None => return Ok(text.to_owned()),
    };
    let desired_entry = match shape {
        McpServerEntryFormat::Plain => json!({"command": command, "args": args}),
        McpServerEntryFormat::Typed => json!({"type": "stdio", "command": command, "args": args}),
        McpServerEntryFormat::Listed => {
            json!({"type": "local", "command": server, "enabled": true})
        }
    };
    let Some(existing_entry) = edit::get(text, &[under, NAME])? else {
        return edit::set(text, &[under, NAME], &desired_entry);
    };
    if !is_our_server(&existing_entry) {
        return Err(SettingsEditError::Taken(format!("{under}.{NAME}")));
    }
    // Keep any other members that the person added to the entry.
    let mut text = text.to_owned();
    for (key, value) in desired_entry.as_object().into_iter().flatten() {
        let keeps_enabled_flag = key == "enabled" && existing_entry.get(key).is_some();
        let omits_empty_args =
            key == "args" && args.is_empty() && existing_entry.get(key).is_none();
        if !keeps_enabled_flag && !omits_empty_args {
            text = edit::set(&text, &[under, NAME, key], value)?;
        }
    }
    Ok(text)
}
