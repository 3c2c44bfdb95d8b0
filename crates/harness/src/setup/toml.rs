//! Edits Codex's `config.toml`: the server's table, and the feature flag that hooks need.
//!
//! Spec: §11

use toml_edit::{Array, DocumentMut, InlineTable, Item, Table, TableLike, value};

use super::edit::SettingsEditError;
use super::formats::{DesiredSetup, is_our_program};
use super::hidden_home;
use super::options::{AddedSettingNames, tool_approvals, why_approval};

const SERVERS: &str = "mcp_servers";
const NAME: &str = "messaging";
const APPROVAL: &str = "approval_mode";
/// The variables that `messaging-mcp` reads. Codex passes a server only those in `env_vars`.
const VARIABLES: [&str; 7] = [
    "MESSAGING_HOME",
    "MESSAGING_RUN",
    "MESSAGING_DAEMON_UID",
    "MESSAGING_SESSION_NAME",
    "MESSAGING_SESSION_TICKET",
    "MESSAGING_WORKER",
    "CODEX_HOME",
];

/// The name under which setup records that it switched hooks on.
const FEATURE: &str = "features.hooks";

/// Returns the file with our server added. If hooks are wanted, enables them unless they are
/// explicitly disabled.
pub(crate) fn set_server(
    text: &str,
    want: &DesiredSetup,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    let mut doc = read(text)?;
    let (command, args) = want.server.split_first().ok_or_else(|| wrong_type_error(NAME))?;
    let servers = ensure_table(doc.as_table_mut(), SERVERS, true)?;
    if servers.get(NAME).is_some_and(|there| !is_our_server(there)) {
        return Err(SettingsEditError::Taken(format!("{SERVERS}.{NAME}")));
    }
    let entry = ensure_table(servers, NAME, false)?;
    set_if_different(entry, "command", &|item| item.as_str() == Some(command), value(command));
    let desired_args: Array = args.iter().map(String::as_str).collect();
    let has_same_args = |item: &Item| {
        item.as_array().is_some_and(|all| {
            all.iter().map(toml_edit::Value::as_str).eq(args.iter().map(|arg| Some(arg.as_str())))
        })
    };
    if !args.is_empty() {
        set_if_different(entry, "args", &has_same_args, value(desired_args));
    } else if entry.get("args").is_some_and(|item| !has_same_args(item)) {
        entry.remove("args");
    }
    add_env_vars(entry)?;
    set_tool_approvals(entry, want, added)?;
    hidden_home::set_codex_deny_rule(&mut doc, want)?;
    if want.hook.is_some() {
        let features = ensure_table(doc.as_table_mut(), "features", false)?;
        if features.get("hooks").is_none() && features.get("codex_hooks").is_none() {
            features.insert("hooks", value(true));
            added.insert(FEATURE.to_owned());
        }
    }
    Ok(print(&doc, text))
}

/// Returns our server's program and arguments, if the file has it.
pub(super) fn server_command(text: &str) -> Result<Option<Vec<String>>, SettingsEditError> {
    let doc = parse(text)?;
    let entry = doc.get(SERVERS).and_then(|servers| servers.get(NAME));
    Ok(entry.filter(|entry| is_our_server(entry)).map(|entry| {
        let args = entry.get("args").and_then(Item::as_array).into_iter().flatten();
        let command = entry.get("command").and_then(Item::as_str);
        command.into_iter().chain(args.filter_map(|arg| arg.as_str())).map(str::to_owned).collect()
    }))
}

/// Whether our server, or one of its tools, runs without a permission prompt.
pub(super) fn approves_any_tool(text: &str) -> bool {
    let Ok(doc) = parse(text) else { return false };
    let Some(server) = doc.get(SERVERS).and_then(|servers| servers.get(NAME)) else { return false };
    let tools = server
        .get("tools")
        .and_then(Item::as_table_like)
        .into_iter()
        .flat_map(|tools| tools.iter());
    let mut modes = tools
        .filter_map(|(_, tool)| tool.get(APPROVAL))
        .chain(server.get("default_tools_approval_mode"));
    modes.any(|mode| mode.as_str() == Some("approve"))
}

/// Whether the file has our server, and does not approve this tool of it.
pub(super) fn requires_tool_approval(text: &str, tool: &str) -> bool {
    let Ok(doc) = parse(text) else { return false };
    let item_at = |path: &[&str]| path.iter().try_fold(doc.as_item(), |item, key| item.get(key));
    let mode = item_at(&[SERVERS, NAME, "tools", tool, APPROVAL]).and_then(Item::as_str);
    item_at(&[SERVERS, NAME]).is_some() && mode != Some("approve")
}

fn is_our_server(entry: &Item) -> bool {
    entry.is_table_like()
        && entry.get("url").is_none()
        && entry.get("command").and_then(Item::as_str).is_none_or(is_our_program)
}

/// Adds the missing variables to the server's `env_vars`.
fn add_env_vars(server: &mut dyn TableLike) -> Result<(), SettingsEditError> {
    let list = server.entry("env_vars").or_insert(value(Array::new()));
    let list = list.as_array_mut().ok_or_else(|| wrong_type_error("env_vars"))?;
    for variable in VARIABLES {
        // An entry is a name, or a table with a name.
        let mut names = list.iter().filter_map(|entry| match entry.as_inline_table() {
            Some(table) => table.get("name")?.as_str(),
            None => entry.as_str(),
        });
        let is_listed = names.any(|name| name == variable);
        drop(names);
        if !is_listed {
            list.push(variable);
        }
    }
    Ok(())
}

/// Approves each of our tools, or removes the approvals that setup added.
fn set_tool_approvals(
    server: &mut dyn TableLike,
    want: &DesiredSetup,
    added: &mut AddedSettingNames,
) -> Result<(), SettingsEditError> {
    if !want.allow && added.iter().all(|name| name == FEATURE) {
        return Ok(());
    }
    let tools = ensure_table(server, "tools", false)?;
    let is_approve_mode = |mode: &Item| mode.as_str() == Some("approve");
    let why = why_approval(Some(want), added.contains(crate::why_tool::TOOL));
    for (tool, on) in tool_approvals(Some(want)).chain([why]) {
        let approved =
            tools.get(tool).and_then(|entry| entry.get(APPROVAL)).is_some_and(is_approve_mode);
        if on && !approved {
            tools.entry(tool).or_insert(value(InlineTable::new()));
            set_if_different(
                ensure_table(tools, tool, false)?,
                APPROVAL,
                &is_approve_mode,
                value("approve"),
            );
            added.insert(tool.to_owned());
        } else if !on && added.remove(tool) && approved {
            let entry = ensure_table(tools, tool, false)?;
            entry.remove(APPROVAL);
            if entry.is_empty() {
                tools.remove(tool);
            }
        }
    }
    if tools.is_empty() {
        server.remove("tools");
    }
    Ok(())
}

/// Whether the file switches hooks off.
pub(crate) fn hooks_are_off(text: &str) -> bool {
    let Ok(doc) = parse(text) else { return false };
    let features = doc.get("features").and_then(Item::as_table_like);
    let hooks_flag = features.and_then(|all| all.get("hooks").or_else(|| all.get("codex_hooks")));
    hooks_flag.and_then(Item::as_bool) == Some(false)
}

/// Returns the file without our server. The feature flag stays, because other hooks may need it.
pub(crate) fn remove(text: &str) -> Result<String, SettingsEditError> {
    let mut doc = read(text)?;
    let Some(servers) = doc.get_mut(SERVERS).and_then(Item::as_table_like_mut) else {
        return Ok(text.to_owned());
    };
    if !servers.get(NAME).is_some_and(is_our_server) {
        return Ok(text.to_owned());
    }
    servers.remove(NAME);
    if servers.is_empty() {
        doc.remove(SERVERS);
    }
    hidden_home::remove_codex_deny_rule(&mut doc);
    Ok(print(&doc, text))
}

/// Removes the entries in which Codex records its trust in these hooks. Also removes the hooks
/// feature flag, if setup added it and no other hook is trusted.
pub(super) fn remove_hooks(text: &str, keys: &[String], added: &AddedSettingNames) -> String {
    let Ok(mut doc) = read(text) else { return text.to_owned() };
    let original_text = doc.to_string();

    if let Some(hooks) = doc.get_mut("hooks").and_then(Item::as_table_like_mut) {
        if let Some(state) = hooks.get_mut("state").and_then(Item::as_table_like_mut) {
            for key in keys {
                drop(state.remove(key));
            }
            if state.is_empty() {
                hooks.remove("state");
            }
        }
        if hooks.is_empty() {
            doc.remove("hooks");
        }
    }
    let is_unused = added.contains(FEATURE) && !doc.contains_key("hooks");
    if let Some(features) = doc.get_mut("features").and_then(Item::as_table_like_mut)
        && is_unused
        && features.get("hooks").and_then(Item::as_bool) == Some(true)
    {
        features.remove("hooks");
        if features.is_empty() {
            doc.remove("features");
        }
    }

    // Printing would even out the line ends of the person's original file.
    if doc.to_string() == original_text { text.to_owned() } else { print(&doc, text) }
}

fn parse(text: &str) -> Result<DocumentMut, SettingsEditError> {
    text.parse().map_err(|error: toml_edit::TomlError| {
        let error_offset = error.span().map_or(0, |span| span.start);
        let text_before_error = text.get(..error_offset).unwrap_or_default();
        let column = text_before_error.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        SettingsEditError::Malformed(text_before_error.matches('\n').count() + 1, column)
    })
}

/// Parses a file that is to be edited. Refuses the file if printing it back unedited would change
/// more than its line endings.
fn read(text: &str) -> Result<DocumentMut, SettingsEditError> {
    let doc = parse(text)?;
    if print(&doc, text).lines().eq(text.lines()) {
        Ok(doc)
    } else {
        Err(SettingsEditError::Unfaithful)
    }
}

/// Prints a document with the byte order mark and line endings of the `original`, which the parser drops.
fn print(doc: &DocumentMut, original: &str) -> String {
    let mut text = doc.to_string();
    if original.contains("\r\n") {
        text = text.replace("\r\n", "\n").replace('\n', "\r\n");
    }
    if original.starts_with('\u{feff}') && !text.starts_with('\u{feff}') {
        text.insert(0, '\u{feff}');
    }
    text
}

fn wrong_type_error(key: &str) -> SettingsEditError {
    SettingsEditError::Kind(key.to_owned())
}

/// Returns the table `name`, creating it if needed. An implicit table has no header of its own.
pub(super) fn ensure_table<'a>(
    within: &'a mut dyn TableLike,
    name: &str,
    implicit: bool,
) -> Result<&'a mut dyn TableLike, SettingsEditError> {
    if within.get(name).is_none() {
        let mut new_table = Table::new();
        new_table.set_implicit(implicit);
        within.insert(name, Item::Table(new_table));
    }
    within.get_mut(name).and_then(Item::as_table_like_mut).ok_or_else(|| wrong_type_error(name))
}

fn set_if_different(
    entry: &mut dyn TableLike,
    key: &str,
    same: &dyn Fn(&Item) -> bool,
    wanted: Item,
) {
    match entry.get_mut(key) {
        Some(there) if same(there) => {}
        Some(there) => {
            // Keep the comment that follows the old value.
            let decor = there.as_value().map(|old| old.decor().clone());
            *there = wanted;
            if let (Some(decor), Some(new)) = (decor, there.as_value_mut()) {
                *new.decor_mut() = decor;
            }
        }
        None => {
            entry.insert(key, wanted);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn server(words: &[&str]) -> Vec<String> {
        words.iter().map(|word| (*word).to_owned()).collect()
    }

    fn set(text: &str, server: &[String], hooks: bool) -> Result<String, SettingsEditError> {
        let want = DesiredSetup {
            server: server.to_vec(),
            hook: hooks.then(Vec::new),
            ..DesiredSetup::server_only()
        };
        super::set_server(text, &want, &mut AddedSettingNames::new())
    }

    const ENV: &str = "env_vars = [\"MESSAGING_HOME\", \"MESSAGING_RUN\", \
                       \"MESSAGING_DAEMON_UID\", \"MESSAGING_SESSION_NAME\", \
                       \"MESSAGING_SESSION_TICKET\", \"MESSAGING_WORKER\", \"CODEX_HOME\"]\n";

    const MINE: &str = "# mine\nmodel = \"x\" # best\n\n[mcp_servers.other] # theirs\ncommand = \
                        \"o\"\n\n[features]\n# on\nweb = true\n";

    #[test]
    fn a_table_is_added_and_taken_out_again() {
        let made = set(MINE, &server(&["/bin/messaging-mcp", "--name", "x"]), false).unwrap();
        assert!(
            made.contains(
                "[mcp_servers.messaging]\ncommand = \"/bin/messaging-mcp\"\nargs = [\"--name\", \
                 \"x\"]\n"
            ),
            "{made}"
        );
        for line in MINE.lines() {
            assert!(made.contains(line), "{line}");
        }
        assert_eq!(
            set(&made, &server(&["/bin/messaging-mcp", "--name", "x"]), false).unwrap(),
            made
        );
        assert_eq!(remove(&made).unwrap(), MINE);
    }

    #[test]
    fn the_feature_is_switched_on_unless_it_was_switched_off() {
        let made = set(MINE, &server(&["messaging-mcp"]), true).unwrap();
        assert!(made.contains("web = true\nhooks = true\n"), "{made}");
        let made = set("", &server(&["messaging-mcp"]), true).unwrap();
        assert_eq!(
            made,
            format!(
                "[mcp_servers.messaging]\ncommand = \"messaging-mcp\"\n{ENV}\n[features]\nhooks = \
                 true\n"
            )
        );
        let off = "[features]\nhooks = false\n";
        assert!(hooks_are_off(off) && !hooks_are_off(MINE));
        assert!(!set(off, &server(&["messaging-mcp"]), true).unwrap().contains("hooks = true"));
    }

    #[test]
    fn an_entry_of_ours_is_brought_up_to_date_and_keeps_its_comments() {
        let old = "[mcp_servers.messaging]\ncommand = \"messaging-mcp\" # old\nargs = \
                   [\"--name\", \"y\"]\nstartup_timeout_sec = 20\n";
        let new = set(old, &server(&["/opt/messaging-mcp"]), false).unwrap();
        assert_eq!(
            new,
            format!(
                "[mcp_servers.messaging]\ncommand = \"/opt/messaging-mcp\" # \
                 old\nstartup_timeout_sec = 20\n{ENV}"
            )
        );
    }

    #[test]
    fn variables_that_a_user_listed_stay_and_are_not_repeated() {
        let old = "[mcp_servers.messaging]\nenv_vars = [\"MINE\", { name = \"MESSAGING_RUN\" }]\n";
        let new = set(old, &server(&["messaging-mcp"]), false).unwrap();
        assert!(
            new.contains("[\"MINE\", { name = \"MESSAGING_RUN\" }, \"MESSAGING_HOME\""),
            "{new}"
        );
        assert_eq!(new.matches("MESSAGING_RUN").count(), 1);
    }

    #[test]
    fn line_endings_and_a_byte_order_mark_are_kept() {
        let windows = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n"));
        let set = |text: &str| set(text, &server(&["messaging-mcp"]), true).unwrap();
        assert_eq!(set(&windows(MINE)), windows(&set(MINE)));
        assert_eq!(set(MINE.trim_end()), set(MINE));
        assert_eq!(set(&windows(MINE).replacen('\r', "", 1)), windows(&set(MINE)));
    }

    #[test]
    fn malformed_toml_or_a_foreign_entry_is_refused() {
        assert_eq!(set("a = \n", &server(&["m"]), false), Err(SettingsEditError::Malformed(1, 5)));
        let theirs = "[mcp_servers.messaging]\ncommand = \"slack-mcp\"\n";
        assert!(matches!(set(theirs, &server(&["m"]), false), Err(SettingsEditError::Taken(_))));
        assert_eq!(remove(theirs).unwrap(), theirs);
        assert!(matches!(
            set("mcp_servers = 1\n", &server(&["m"]), false),
            Err(SettingsEditError::Kind(_))
        ));
    }
}
