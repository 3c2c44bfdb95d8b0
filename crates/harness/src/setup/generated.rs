//! The files that setup generates entirely: Codex's rule, Gemini CLI's policy, and plugins.
//!
//! Spec: §11

use std::path::Path;

use crate::settings::GeneratedSetupFile;
use serde_json::{Value, json};

use super::formats::DesiredSetup;
use super::options;

/// Returns the file's text, or `None` if the options do not need the file.
pub(super) fn render_file(kind: GeneratedSetupFile, want: &DesiredSetup) -> Option<String> {
    match kind {
        GeneratedSetupFile::CodexRule => want.allow_shell.then(|| codex_rule(&want.program)),
        GeneratedSetupFile::GeminiPolicy => gemini_policy(want),
        GeneratedSetupFile::Waker(_) if !want.wake => None,
        GeneratedSetupFile::Plugin(source) | GeneratedSetupFile::Waker(source) => want.hook.as_ref().map(|hook| {
            let options =
                json!({"server": want.server, "hook": hook, "allow": want.allow, "wake": want.wake});
            render_plugin(source, &options)
        }),
    }
}

/// Whether a file's text is ours, from this version or an older one.
pub(super) fn is_ours(kind: GeneratedSetupFile, text: &str) -> bool {
    let mark = match kind {
        GeneratedSetupFile::CodexRule | GeneratedSetupFile::GeminiPolicy => MARK,
        GeneratedSetupFile::Plugin(source) | GeneratedSetupFile::Waker(source) => {
            source.lines().next().unwrap_or(MARK)
        }
    };
    text.trim_start_matches('\u{feff}').starts_with(mark)
}

/// Returns a plugin's source with its options line replaced.
pub(super) fn render_plugin(source: &str, options: &Value) -> String {
    let line = |line: &str| {
        if line.starts_with(OPTIONS) {
            format!("{OPTIONS}{options}\n")
        } else {
            format!("{line}\n")
        }
    };
    source.lines().map(line).collect()
}

/// Parses the options of an installed plugin.
pub(super) fn plugin_options(text: &str) -> Option<Value> {
    serde_json::from_str(text.lines().find_map(|line| line.strip_prefix(OPTIONS))?).ok()
}

fn codex_rule(program: &str) -> String {
    // Without `host_executable` the rule also matches any path that ends in /messaging, such as a script that the agent wrote.
    let paths =
        json!(Path::new(program).is_absolute().then_some(program).into_iter().collect::<Vec<_>>());
    format!(
        "{MARK} codex {ALLOW_SHELL}`. Runs `messaging send` outside the sandbox, which blocks the daemon's socket.\n\
         prefix_rule(pattern = [\"messaging\", \"send\"], decision = \"allow\")\n\
         host_executable(name = \"messaging\", paths = {paths})\n"
    )
}

fn gemini_policy(want: &DesiredSetup) -> Option<String> {
    let approved_tools = options::tool_approvals(Some(want)).filter(|(_, on)| *on);
    let format_rule = |(tool, _)| {
        format!(
            "[[rule]]\nmcpName = \"messaging\"\ntoolName = \"{tool}\"\ndecision = \"allow\"\npriority = 100\n"
        )
    };
    let rules: Vec<String> = approved_tools
        .map(format_rule)
        .chain(want.waiter_command().as_deref().map(waiter_rule))
        .collect();
    (!rules.is_empty()).then(|| format!("{MARK} gemini`.\n{}", rules.join("\n")))
}

/// Returns the policy rule that allows the waiter (the command that waits for mail). A policy file
/// is used because a command in `tools.allowed` makes Gemini CLI deny every other command.
fn waiter_rule(waiter: &str) -> String {
    // The pattern is matched against the command as a JSON string. Its closing quote makes the match exact.
    let mut pattern = String::new();
    for character in json!(waiter).to_string().chars().skip(1) {
        if r"\.+*?()|[]{}^$".contains(character) {
            pattern.push('\\');
        }
        pattern.push(character);
    }
    format!(
        "# Lets the model start the command that waits for mail.\n\
         [[rule]]\n\
         toolName = \"run_shell_command\"\n\
         commandRegex = {}\n\
         decision = \"allow\"\n\
         priority = 100\n\
         interactive = true\n",
        toml_edit::Value::from(pattern)
    )
}

/// The option named in the first line of Codex's rule. It is missing if an older version wrote the
/// rule without the person asking for it.
pub(super) const ALLOW_SHELL: &str = "--allow-shell";
const MARK: &str = "# Written by `messaging setup";
const OPTIONS: &str = "const OPTIONS = ";
