//! The settings that deny a harness's model the messaging home, which holds the device's keys.
//!
//! Spec: §11
//!
//! A Codex permission profile replaces the person's sandbox settings, so it is written only where
//! it is known to give the same access. Comments mark our lines, which makes them removable.

use std::path::{Path, PathBuf};

use messaging_runtime::files;
use serde_json::{Value, json};
use toml_edit::{DocumentMut, Item, TableLike};

use super::edit::{self, SettingsEditError};
use super::formats::DesiredSetup;
use super::options::AddedSettingNames;
use super::toml::ensure_table;
use crate::settings::{SettingsFileFormat, SetupScope, UserSettingsDirs};
use crate::table::Harness;

const KEYS: &str = "identity.json";
const PROFILE: &str = "messaging";
const DEFAULT: &str = "default_permissions";
const MARK: &str = " # messaging setup --hide-home";
/// Marks a `default_permissions` that the file did not have.
const ADDED: &str = " # messaging setup --hide-home; this overrides sandbox_mode";

/// Returns the path to deny: the home with those of all further teams, or only its key file if the person works in that folder.
#[must_use]
pub fn path(home: &Path, places: &UserSettingsDirs) -> PathBuf {
    let home = crate::teams::first_home(home);
    let is_shared =
        resolve_links(&places.user).starts_with(resolve_links(home)) || home.join(".git").exists();
    if is_shared { home.join(KEYS) } else { home.to_owned() }
}

/// Resolves the links of a path whose end may not exist yet.
fn resolve_links(path: &Path) -> PathBuf {
    let resolve_from_ancestor = |above: &Path| {
        let relative_path = path.strip_prefix(above).ok()?;
        Some(files::real(above).ok()?.iter().chain(relative_path).collect())
    };
    path.ancestors().find_map(resolve_from_ancestor).unwrap_or_else(|| path.to_owned())
}

/// Returns Claude Code's rules that deny reading a path, under its given and its real name.
pub(crate) fn claude_rules(path: &Path) -> Vec<String> {
    let format_rule = |path: &Path| {
        let mut text = path.to_string_lossy().into_owned();
        if cfg!(windows) {
            // Claude Code matches `D:\work` as `/d/work`.
            let (drive, rest) = text.split_once(':').unwrap_or(("", &text));
            text = format!("/{}{}", drive.to_lowercase(), rest.replace('\\', "/"));
        }
        // Each of these characters has a meaning in a rule, and `?` matches it as it is.
        let text = text.trim_end_matches('/').replace(['\\', '*', '[', ']', '(', ')', ','], "?");
        format!("Read(/{text}{})", if path.ends_with(KEYS) { "" } else { "/**" })
    };
    let mut rules = vec![format_rule(path), format_rule(&resolve_links(path))];
    rules.dedup();
    rules
}

/// Adds the rules for `hidden` to Claude Code's settings, and removes others that setup added.
pub(super) fn set_claude_deny_rules(
    text: &str,
    hidden: Option<&Path>,
    added: &mut AddedSettingNames,
) -> Result<String, SettingsEditError> {
    const AT: &[&str] = &["permissions", "deny"];
    let find_rule_index = |text: &str, rule: &str| {
        let rules = edit::get(text, AT)?;
        Ok(rules.iter().filter_map(Value::as_array).flatten().position(|other| other == rule))
    };
    let desired_rules = hidden.map(claude_rules).unwrap_or_default();
    let mut text = text.to_owned();

    let is_stale = |name: &&String| name.starts_with("Read(") && !desired_rules.contains(name);
    for rule in added.iter().filter(is_stale).cloned().collect::<Vec<_>>() {
        added.remove(&rule);
        if let Some(index) = find_rule_index(&text, &rule)? {
            text = edit::remove_item(&text, AT, index)?;
        }
    }
    for rule in desired_rules {
        if find_rule_index(&text, &rule)?.is_none() {
            text = edit::push(&text, AT, &json!(rule))?;
            added.insert(rule);
        }
    }
    Ok(text)
}

/// Whether the user's own Codex settings, or an administrator's, say anything about the sandbox.
#[must_use]
pub fn has_codex_sandbox_settings(places: &UserSettingsDirs) -> bool {
    let targets = (Harness::Codex.row().targets)(places, &SetupScope::User).into_iter();
    let user_config_paths =
        targets.filter(|target| target.form == SettingsFileFormat::Codex).map(|target| target.path);
    let texts = user_config_paths
        .chain(["/etc/codex/config.toml".into()])
        .flat_map(std::fs::read_to_string);
    texts.flat_map(|text| text.parse()).any(|doc| has_sandbox_settings(&doc))
}

fn has_sandbox_settings(doc: &DocumentMut) -> bool {
    [DEFAULT, "sandbox_mode", "sandbox_workspace_write"].iter().any(|key| doc.contains_key(key))
}

/// Denies Codex the home, or undoes that.
///
/// Errors: [`SettingsEditError::Widens`] if no profile is known to match the person's settings.
pub(super) fn set_codex_deny_rule(
    doc: &mut DocumentMut,
    want: &DesiredSetup,
) -> Result<(), SettingsEditError> {
    remove_codex_deny_rule(doc);
    let Some(hidden_home_path) = &want.hidden else { return Ok(()) };
    let text = |key| doc.get(key).and_then(Item::as_str).map(str::to_owned);
    let default_profile = text(DEFAULT);
    let base_profile = match (default_profile.as_deref(), text("sandbox_mode").as_deref()) {
        (Some(":danger-full-access"), _) => return Err(SettingsEditError::Widens),
        (Some(name), _) => name,
        (None, Some("read-only")) => ":read-only",
        // A project's file loads only in a trusted folder, where this is the default.
        _ if want.has_default_sandbox && !has_sandbox_settings(doc) => ":workspace",
        _ => return Err(SettingsEditError::Widens),
    };

    let profiles = ensure_table(doc.as_table_mut(), "permissions", true)?;
    let is_user_profile = profiles.contains_key(base_profile);
    let is_inline = profiles.get(base_profile).is_some_and(|profile| {
        !profile.is_table() || profile.get("filesystem").is_some_and(Item::is_inline_table)
    });
    if !is_user_profile && profiles.contains_key(PROFILE) {
        return Err(SettingsEditError::ByHand(format!("permissions.{PROFILE}.filesystem")));
    }
    let profile =
        ensure_table(profiles, if is_user_profile { base_profile } else { PROFILE }, false)?;
    if !is_user_profile {
        profile.insert("extends", toml_edit::value(base_profile));
    }
    let paths = ensure_table(profile, "filesystem", false)?;
    let path = hidden_home_path.to_string_lossy();
    if paths.get(&path).and_then(Item::as_str) != Some("deny") {
        // A comment cannot be in an inline table, and the person's own entry must stay.
        if is_inline || paths.contains_key(&path) {
            return Err(SettingsEditError::ByHand(format!(
                "permissions.{base_profile}.filesystem"
            )));
        }
        paths.insert(&path, marked_value("deny", MARK));
    }
    if !is_user_profile {
        doc[DEFAULT] = marked_value(PROFILE, if default_profile.is_some() { MARK } else { ADDED });
    }
    Ok(())
}

/// Removes what [`set_codex_deny_rule`] wrote.
pub(super) fn remove_codex_deny_rule(doc: &mut DocumentMut) {
    let default_profile_item = doc.get(DEFAULT).filter(|item| item.as_str() == Some(PROFILE));
    let mark = default_profile_item.and_then(mark_of).map(str::to_owned);
    let Some(profiles) = doc.get_mut("permissions").and_then(Item::as_table_like_mut) else {
        return;
    };
    for (_, profile) in profiles.iter_mut() {
        let Some(profile) = profile.as_table_like_mut() else { continue };
        remove_marked(profile);
    }

    // Our profile stays if the person has added to it.
    let our_profile =
        profiles.get(PROFILE).and_then(Item::as_table_like).filter(|profile| profile.len() == 1);
    let base = our_profile.and_then(|profile| profile.get("extends")?.as_str()).map(str::to_owned);
    let (Some(mark), Some(base)) = (mark, base) else { return };
    profiles.remove(PROFILE);
    if profiles.is_empty() {
        doc.remove("permissions");
    }
    if mark == ADDED { drop(doc.remove(DEFAULT)) } else { doc[DEFAULT] = toml_edit::value(base) }
}

fn remove_marked(profile: &mut dyn TableLike) {
    let Some(paths) = profile.get_mut("filesystem").and_then(Item::as_table_mut) else { return };
    let count_before = paths.len();
    paths.retain(|_, access| mark_of(access).is_none());
    if paths.is_empty() && count_before > 0 {
        profile.remove("filesystem");
    }
}

/// Whether a Codex file has the lines of `--hide-home`.
pub(super) fn is_hidden_in_codex(text: &str) -> bool {
    text.contains(MARK)
}

/// Whether a Codex file overrides the sandbox settings of the files below it, because of `--hide-home`.
pub(super) fn overrides_sandbox(text: &str) -> bool {
    text.contains(ADDED) && text.contains("\":workspace\"")
}

fn marked_value(text: &str, mark: &str) -> Item {
    Item::Value(toml_edit::Value::from(text).decorated(" ", mark))
}

fn mark_of(item: &Item) -> Option<&str> {
    item.as_value()?.decor().suffix()?.as_str().filter(|comment| comment.starts_with(MARK))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::setup::toml;

    fn set(
        text: &str,
        hides: bool,
        has_default_sandbox: bool,
    ) -> Result<String, SettingsEditError> {
        let hidden = hides.then(|| "/h/.messaging".into());
        toml::set_server(
            text,
            &DesiredSetup { hidden, has_default_sandbox, ..DesiredSetup::server_only() },
            &mut AddedSettingNames::new(),
        )
    }

    #[test]
    fn codex_gets_a_profile_only_where_it_widens_nothing_and_removal_restores_the_file() {
        let own =
            "default_permissions = \"mine\"\n\n[permissions.mine]\nextends = \":workspace\"\n";
        let with_paths = format!("{own}\n[permissions.mine.filesystem]\n\"/secret\" = \"deny\"\n");
        for (text, is_default, base) in [
            ("", false, None),
            ("sandbox_mode = \"workspace-write\"\n", false, None),
            ("sandbox_mode = \"danger-full-access\"\n", true, None),
            ("default_permissions = \":danger-full-access\"\n", true, None),
            ("[sandbox_workspace_write]\nexclude_slash_tmp = true\n", true, None),
            ("[other]\nkey = 1\n", true, Some(":workspace")),
            ("sandbox_mode = \"read-only\"\n", false, Some(":read-only")),
            ("# mine\ndefault_permissions = \":read-only\"\n", false, Some(":read-only")),
            (own, false, Some(":workspace")),
            (&with_paths, false, Some(":workspace")),
        ] {
            let Some(base) = base else {
                assert_eq!(set(text, true, is_default), Err(SettingsEditError::Widens), "{text}");
                continue;
            };
            let made = set(text, true, is_default).unwrap();
            let doc: DocumentMut = made.parse().unwrap();
            let profile = &doc["permissions"][doc[DEFAULT].as_str().unwrap()];
            assert_eq!(profile["extends"].as_str(), Some(base), "{made}");
            assert_eq!(profile["filesystem"]["/h/.messaging"].as_str(), Some("deny"), "{made}");
            assert_eq!(set(&made, true, is_default).unwrap(), made);
            assert_eq!(set(&made, false, is_default), set(text, false, is_default));
            assert_eq!(toml::remove(&made).unwrap(), text);
        }
    }

    #[test]
    #[cfg(unix)]
    fn claudes_rules_cover_each_name_of_the_home_and_never_the_persons_own_files() {
        let root = tempfile::tempdir().unwrap();
        let user = files::real(root.path()).unwrap();
        let places = UserSettingsDirs { user: user.clone(), ..UserSettingsDirs::default() };
        std::fs::create_dir_all(user.join("repo/.git")).unwrap();
        std::os::unix::fs::symlink("repo", user.join("link")).unwrap();
        let rules = |home: &str| {
            let rules = claude_rules(&path(&user.join(home), &places)).join(" ");
            rules.replace(user.to_str().unwrap(), "~")
        };

        assert_eq!(rules("a [b] (c)"), "Read(/~/a ?b? ?c?/**)");
        assert_eq!(rules("link/new"), "Read(/~/link/new/**) Read(/~/repo/new/**)");
        assert_eq!(rules(""), "Read(/~/identity.json)");
        assert_eq!(rules("repo"), "Read(/~/repo/identity.json)");
    }

    #[test]
    fn only_a_rule_that_setup_added_is_removed() {
        let hidden = Path::new("/h");
        let by_hand = json!({"permissions": {"deny": claude_rules(hidden)}}).to_string();
        for text in [r#"{"permissions": {"deny": ["Read(.env)"]}}"#, &by_hand] {
            let mut added = AddedSettingNames::new();
            let made = set_claude_deny_rules(text, Some(hidden), &mut added).unwrap();
            assert_eq!(made.matches("/h/**").count(), by_hand.matches("/h/**").count());
            assert_eq!(set_claude_deny_rules(&made, None, &mut added).unwrap(), text);
        }
    }
}
