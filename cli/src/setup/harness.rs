//! The harnesses: which of their files hold servers and hooks, and in which form.
//!
//! Spec: §11

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use messaging_harness::shell::Shell;
use serde_json::{Value, json};

use super::edit::{self, Refused};
use super::generated::Generated;
use super::options::{self, Added};
use super::{hooks, toml};

/// A coding harness that can be set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Harness {
    /// Claude Code.
    ClaudeCode,
    /// Codex CLI.
    Codex,
    /// Gemini CLI.
    Gemini,
    /// OpenCode.
    Opencode,
    /// Cursor.
    Cursor,
    /// Visual Studio Code.
    Vscode,
    /// Zed.
    Zed,
}

/// Whose sessions are set up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All of this user's.
    User,
    /// Those in a folder.
    Project(PathBuf),
}

/// Where a user's settings are.
#[derive(Clone, Debug)]
pub(crate) struct Places {
    /// The user's own folder.
    pub(crate) user: PathBuf,
    /// `XDG_CONFIG_HOME`, or `~/.config`.
    pub(crate) config: PathBuf,
    /// `CLAUDE_CONFIG_DIR`, when it is set.
    pub(crate) claude: Option<PathBuf>,
    /// `CODEX_HOME`, when it is set.
    pub(crate) codex: Option<PathBuf>,
    /// Whether applications keep their settings where macOS wants them.
    pub(crate) mac: bool,
    /// `%APPDATA%`, on Windows.
    pub(crate) roaming: Option<PathBuf>,
}

/// What is to be written.
#[derive(Clone, Debug)]
pub(crate) struct Want {
    /// The `messaging` program.
    pub(crate) program: String,
    /// The server's program and its arguments.
    pub(crate) server: Vec<String>,
    /// The hook's program and its arguments; `None` for no hooks.
    pub(crate) hook: Option<Vec<String>>,
    /// Whether our tools run without a question.
    pub(crate) allow: bool,
    /// Whether mail wakes an idle agent.
    pub(crate) wake: bool,
    /// The shell that runs the hook.
    pub(crate) shell: Shell,
}

impl Want {
    /// Whether the server has the tools for workers.
    pub(super) fn has_workers(&self) -> bool {
        self.server.iter().any(|word| word == "--workers")
    }

    /// The hook as a shell command.
    pub(super) fn hook_command(&self) -> Option<String> {
        Some(self.shell.line(self.hook.as_ref()?))
    }

    /// The shell command that waits for mail; `None` without `--wake`.
    pub(super) fn waiter_command(&self) -> Option<String> {
        self.hook_command().filter(|_| self.wake).map(|hook| hook + " --wait")
    }
}

/// One file of a harness, and what stands in it.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    pub(crate) path: PathBuf,
    pub(crate) form: Form,
}

/// What a file is to the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Servers by name under a key of a JSON file.
    Servers { under: &'static str, shape: Shape },
    /// Hooks by event under `hooks` of a JSON file.
    Hooks,
    /// Claude Code's settings: hooks and permissions.
    Claude,
    /// Codex's own.
    Codex,
    /// Gemini CLI's own: servers and hooks in one file.
    Gemini,
    /// OpenCode's own: it holds the server only when there is no plugin.
    Opencode,
    /// A file that is all ours.
    Generated(Generated),
}

/// How a server is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// `command` and `args`.
    Plain,
    /// The same with `type: stdio`.
    Typed,
    /// One list, with `type: local` and `enabled`.
    Listed,
}

/// The server's name in every file.
const NAME: &str = "messaging";
/// How Gemini CLI's file holds servers.
const GEMINI: Form = Form::Servers { under: "mcpServers", shape: Shape::Plain };
/// How OpenCode's file holds servers.
const OPENCODE: Form = Form::Servers { under: "mcp", shape: Shape::Listed };

impl Harness {
    /// Its name for people.
    pub(crate) const fn title(self) -> &'static str {
        match self {
            Self::ClaudeCode => "Claude Code",
            Self::Codex => "Codex",
            Self::Gemini => "Gemini CLI",
            Self::Opencode => "OpenCode",
            Self::Cursor => "Cursor",
            Self::Vscode => "VS Code",
            Self::Zed => "Zed",
        }
    }

    /// Its name on the command line.
    pub(crate) const fn word(self) -> &'static str {
        match self {
            Self::ClaudeCode => "claude-code",
            Self::Codex => "codex",
            Self::Gemini => "gemini",
            Self::Opencode => "opencode",
            Self::Cursor => "cursor",
            Self::Vscode => "vscode",
            Self::Zed => "zed",
        }
    }

    /// Its program; `None` for an editor, which need not be on PATH.
    pub(crate) const fn program(self) -> Option<&'static str> {
        if self.runs_unattended() { Some(self.command()) } else { None }
    }

    /// The command that starts it.
    pub(crate) const fn command(self) -> &'static str {
        match self {
            Self::ClaudeCode => "claude",
            Self::Vscode => "code",
            _ => self.word(),
        }
    }

    /// The folder of its settings for this user.
    pub(crate) fn folder(self, places: &Places) -> PathBuf {
        let user = &places.user;
        match self {
            Self::ClaudeCode => places.claude.clone().unwrap_or_else(|| user.join(".claude")),
            Self::Codex => places.codex.clone().unwrap_or_else(|| user.join(".codex")),
            Self::Gemini => user.join(".gemini"),
            Self::Opencode => places.config.join("opencode"),
            Self::Cursor => user.join(".cursor"),
            Self::Vscode if places.mac => user.join("Library/Application Support/Code/User"),
            Self::Vscode => places.roaming.as_ref().unwrap_or(&places.config).join("Code/User"),
            // On macOS Zed ignores XDG_CONFIG_HOME.
            Self::Zed if places.mac => user.join(".config/zed"),
            Self::Zed => places
                .roaming
                .as_ref()
                .map_or(places.config.join("zed"), |roaming| roaming.join("Zed")),
        }
    }

    /// Whether it calls hooks of ours.
    pub(crate) const fn has_hooks(self) -> bool {
        !matches!(self, Self::Vscode | Self::Zed)
    }

    /// Whether it supports `--allow` and `--wake`.
    pub(crate) const fn runs_unattended(self) -> bool {
        matches!(self, Self::ClaudeCode | Self::Codex | Self::Gemini | Self::Opencode)
    }

    /// The files that hold its servers and hooks.
    pub(crate) fn targets(self, places: &Places, scope: &Scope) -> Vec<Target> {
        let json =
            |path: PathBuf, under, shape| Target { path, form: Form::Servers { under, shape } };
        let hooks = |path: PathBuf| Target { path, form: Form::Hooks };
        let generated = |path: PathBuf, kind| Target { path, form: Form::Generated(kind) };
        let at = |user: PathBuf, project: &str| match scope {
            Scope::User => user,
            Scope::Project(folder) => folder.join(project),
        };
        let user = &places.user;
        match self {
            Self::ClaudeCode => {
                let (servers, settings) = match &places.claude {
                    Some(folder) => (folder.join(".claude.json"), folder.join("settings.json")),
                    None => (user.join(".claude.json"), user.join(".claude/settings.json")),
                };
                vec![
                    json(at(servers, ".mcp.json"), "mcpServers", Shape::Typed),
                    Target { path: at(settings, ".claude/settings.json"), form: Form::Claude },
                ]
            }
            Self::Codex => {
                let folder = self.folder(places);
                let config = at(folder.join("config.toml"), ".codex/config.toml");
                let rule = at(folder.join("rules/messaging.rules"), ".codex/rules/messaging.rules");
                vec![
                    Target { path: config, form: Form::Codex },
                    hooks(at(folder.join("hooks.json"), ".codex/hooks.json")),
                    generated(rule, Generated::CodexRule),
                ]
            }
            Self::Gemini => {
                let settings = at(user.join(".gemini/settings.json"), ".gemini/settings.json");
                let mut targets = vec![Target { path: settings, form: Form::Gemini }];
                // Gemini CLI ignores a project's policies.
                if *scope == Scope::User {
                    let policy = user.join(".gemini/policies/messaging.toml");
                    targets.push(generated(policy, Generated::GeminiPolicy));
                }
                targets
            }
            Self::Opencode => {
                let folder = match scope {
                    Scope::User => self.folder(places),
                    Scope::Project(folder) => folder.clone(),
                };
                // It reads either; the one that is there is the person's.
                let commented = folder.join("opencode.jsonc");
                let plain = folder.join("opencode.json");
                let path = if commented.exists() && !plain.exists() { commented } else { plain };
                let plugin =
                    at(folder.join("plugins/messaging.js"), ".opencode/plugins/messaging.js");
                vec![
                    Target { path, form: Form::Opencode },
                    generated(plugin, Generated::OpencodePlugin),
                ]
            }
            Self::Cursor => {
                let path = at(user.join(".cursor/mcp.json"), ".cursor/mcp.json");
                vec![
                    json(path, "mcpServers", Shape::Plain),
                    hooks(at(user.join(".cursor/hooks.json"), ".cursor/hooks.json")),
                ]
            }
            Self::Vscode => {
                let path = at(self.folder(places).join("mcp.json"), ".vscode/mcp.json");
                vec![json(path, "servers", Shape::Typed)]
            }
            Self::Zed => {
                let path = at(self.folder(places).join("settings.json"), ".zed/settings.json");
                vec![json(path, "context_servers", Shape::Plain)]
            }
        }
    }
}

impl Form {
    /// Returns the file with what is wanted in it, and updates the record of `added` settings.
    pub(crate) fn set(
        self,
        text: &str,
        harness: Harness,
        want: &Want,
        added: &mut Added,
    ) -> Result<String, Refused> {
        match self {
            Self::Servers { under, shape } => set_server(text, under, shape, &want.server),
            Self::Hooks => hooks::set(text, harness, Some(want)),
            Self::Claude => {
                options::claude_allow(&hooks::set(text, harness, Some(want))?, Some(want), added)
            }
            Self::Codex => toml::set(text, want, added),
            Self::Gemini => {
                let text = GEMINI.set(text, harness, want, added)?;
                let text = hooks::set(&text, harness, Some(want))?;
                let text = options::gemini_allow(&text, want, added)?;
                options::gemini_wake(&text, want.wake, added)
            }
            Self::Opencode if want.hook.is_some() => OPENCODE.remove(text, harness, added),
            Self::Opencode => OPENCODE.set(text, harness, want, added),
            Self::Generated(kind) => match kind.text(want) {
                Some(wanted) if text.is_empty() || kind.is_ours(text) => Ok(wanted),
                Some(_) => Err(Refused::Foreign),
                None => self.remove(text, harness, added),
            },
        }
    }

    /// Returns our server's program and arguments, if the file has it.
    pub(super) fn server(self, text: &str) -> Result<Option<Vec<String>>, Refused> {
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
            Self::Codex => toml::server(text),
            Self::Gemini => GEMINI.server(text),
            Self::Opencode => OPENCODE.server(text),
            Self::Hooks | Self::Claude | Self::Generated(_) => Ok(None),
        }
    }

    /// Returns the file without anything of ours.
    pub(crate) fn remove(
        self,
        text: &str,
        harness: Harness,
        added: &Added,
    ) -> Result<String, Refused> {
        match self {
            Self::Servers { under, .. } => match edit::get(text, &[under, NAME])? {
                Some(there) if is_our_server(&there) => edit::remove(text, &[under, NAME]),
                _ => Ok(text.to_owned()),
            },
            Self::Hooks => hooks::set(text, harness, None),
            Self::Claude => {
                // Approvals are removed with the server, hand-written ones too.
                let mut all = options::rules(options::CLAUDE).collect();
                options::claude_allow(&hooks::set(text, harness, None)?, None, &mut all)
            }
            Self::Codex => toml::remove(text),
            Self::Gemini => {
                let text = hooks::set(&GEMINI.remove(text, harness, added)?, harness, None)?;
                let mut all = options::rules(options::GEMINI).collect();
                let text = options::gemini_tools(&text, None, &mut all)?;
                options::gemini_wake(&text, false, &mut added.clone())
            }
            Self::Opencode => OPENCODE.remove(text, harness, added),
            Self::Generated(kind) if kind.is_ours(text) => Ok(String::new()),
            Self::Generated(_) => Ok(text.to_owned()),
        }
    }
}

/// Whether a program is one of this project's.
pub(crate) fn is_ours(command: &str) -> bool {
    let name = Path::new(command).file_name().and_then(|name| name.to_str());
    name.is_some_and(|name| name.starts_with(NAME))
}

fn is_our_server(entry: &Value) -> bool {
    match entry.get("command") {
        Some(Value::String(command)) => is_ours(command),
        Some(Value::Array(words)) => words.first().and_then(Value::as_str).is_some_and(is_ours),
        _ => false,
    }
}

fn set_server(text: &str, under: &str, shape: Shape, server: &[String]) -> Result<String, Refused> {
    let (command, args) = match server.split_first() {
        Some((command, args)) => (command, args),
        None => return Ok(text.to_owned()),
    };
    let wanted = match shape {
        Shape::Plain => json!({"command": command, "args": args}),
        Shape::Typed => json!({"type": "stdio", "command": command, "args": args}),
        Shape::Listed => json!({"type": "local", "command": server, "enabled": true}),
    };
    let Some(there) = edit::get(text, &[under, NAME])? else {
        return edit::set(text, &[under, NAME], &wanted);
    };
    if !is_our_server(&there) {
        return Err(Refused::Taken(format!("{under}.{NAME}")));
    }
    // Whatever else a person wrote into the entry stays.
    let mut text = text.to_owned();
    for (key, value) in wanted.as_object().into_iter().flatten() {
        let switch = key == "enabled" && there.get(key).is_some();
        let none = key == "args" && args.is_empty() && there.get(key).is_none();
        if !switch && !none {
            text = edit::set(&text, &[under, NAME, key], value)?;
        }
    }
    Ok(text)
}
