//! Finds the installed harnesses, and describes the changes to their settings.
//! Spec: §11

pub(crate) mod errors;
pub(crate) mod programs;

use std::path::PathBuf;

use messaging_harness::settings::UserSettingsDirs;
use messaging_harness::setup::{
    DesiredSetup, HarnessSetupPlan, InstalledHarnessSetup, OtherAccount, SetupFileAction,
};
use messaging_harness::table::Harness;
use messaging_harness::version::HarnessVersion;
use messaging_runtime::files;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::path::display_path;

/// Describes what agents may do without asking after this setup.
pub(crate) fn describe_permissions(want: &DesiredSetup) -> Vec<String> {
    let allows_files = want.server.iter().any(|word| word == "--allow-files");
    let lines = [
        (
            want.allow,
            "Agents may then, without asking: write to other agents, read their own messages, and give and take tasks.",
        ),
        (
            want.allow && want.adds_why,
            "Claude Code and Codex may also search their own saved conversations, when you ask them why.",
        ),
        (
            want.allow && !allows_files,
            "Attaching a file by its path, saving a file and starting a worker still need your approval.",
        ),
        (
            want.hidden.is_some() && want.is_project,
            "Do not commit this file: it names a path of this device, and would override a teammate's sandbox settings.",
        ),
        (
            allows_files,
            "WARNING: agents may send any file of their working folder, and save received files there, without asking. \
            The harness's file rules and sandbox do not apply to that.",
        ),
        (
            want.allow_shell,
            "WARNING: `messaging send` runs outside Codex's sandbox. An agent that can write to a folder on PATH, such \
            as .venv/bin, can then run anything.",
        ),
    ];
    lines.into_iter().filter(|(applies, _)| *applies).map(|(_, line)| line.to_owned()).collect()
}

pub(crate) fn user_settings_dirs(context: &CliContext) -> Result<UserSettingsDirs, CliError> {
    let environment = &context.environment;
    let user_home = environment
        .user
        .clone()
        .ok_or_else(|| CliError::usage("cannot find the user's home folder", "set HOME."))?;
    Ok(UserSettingsDirs {
        config: environment.config.clone().unwrap_or_else(|| user_home.join(".config")),
        moved: environment.moved.clone(),
        mac: cfg!(target_os = "macos"),
        roaming: environment.roaming.clone(),
        user: user_home,
    })
}

/// Whether the harness's program or settings folder exists.
pub(crate) fn is_installed(
    context: &CliContext,
    harness: Harness,
    settings_dirs: &UserSettingsDirs,
) -> bool {
    (harness.row().folder)(settings_dirs).is_dir()
        || on_path(context, harness.row().command).is_some()
}

/// Returns the version of an installed harness, if it tells.
pub(crate) async fn detect_harness_version(
    context: &CliContext,
    harness: Harness,
) -> Option<HarnessVersion> {
    if on_path(context, harness.row().command).is_none() {
        return HarnessVersion::last_used(harness, &user_settings_dirs(context).ok()?);
    }
    HarnessVersion::installed(harness, context.environment.path.as_ref()?).await
}

/// Says that a version may not accept our hooks, with the next step.
pub(crate) fn old_version_warning(
    harness: Harness,
    version: Option<HarnessVersion>,
) -> Option<(String, String)> {
    let oldest_supported = harness.row().versions?.oldest;
    let version = version.filter(|version| *version < oldest_supported)?;
    let title = harness.title();
    Some((
        format!(
            "{title} {version} is too old for our hooks, and may ignore its whole settings file over them"
        ),
        format!(
            "upgrade {title} to {oldest_supported} or later. Until then, remove any earlier setup with `messaging setup {} --remove`.",
            harness.name()
        ),
    ))
}

/// Says why our hooks must not be written for a harness, with the next step. A program that does not tell its version
/// may be too old.
pub(crate) fn version_refusal(
    context: &CliContext,
    harness: Harness,
    version: Option<HarnessVersion>,
) -> Option<(String, String)> {
    let command = harness.row().command;
    let is_unknown = version.is_none()
        && harness.row().versions.is_some()
        && on_path(context, command)
            .is_some_and(|program| messaging_runtime::program::is_executable(&program));
    if !is_unknown {
        return old_version_warning(harness, version);
    }
    Some((
        format!(
            "{} did not tell its version, and an old one may ignore its whole settings file over our hooks",
            harness.title()
        ),
        format!(
            "check that `{command} --version` answers and that only you can change that program, and try again."
        ),
    ))
}

/// Says that nobody has run messaging with this major version, which may have changed how hooks and plugins work.
pub(crate) fn untested_version_warning(
    harness: Harness,
    version: Option<HarnessVersion>,
) -> Option<String> {
    let tested = harness.row().versions?.tested;
    let version = version.filter(|version| version.0 > tested.0)?;
    Some(format!(
        "version {version} is untested (the last is {tested}), so it may have no tools or delivery"
    ))
}

/// Looks a program up on PATH.
pub(crate) fn on_path(context: &CliContext, name: &str) -> Option<PathBuf> {
    messaging_runtime::program::on_path(context.environment.path.as_ref()?, name)
}

/// Lists the files that a plan changes, each after its action.
pub(crate) fn change_lines(plan: &HarnessSetupPlan) -> impl Iterator<Item = String> {
    let changes = plan.changes.iter().filter(|change| change.action() != SetupFileAction::Nothing);
    changes.map(|change| format!("{} {}", action_name(change.action()), display_path(&change.path)))
}

pub(crate) const fn action_name(action: SetupFileAction) -> &'static str {
    match action {
        SetupFileAction::Nothing => "unchanged",
        SetupFileAction::Create => "create",
        SetupFileAction::Edit => "edit",
        SetupFileAction::Delete => "delete",
    }
}

/// Whether VS Code or one of its forks has the harness's extension, which brings its own program.
pub(crate) fn has_editor_extension(harness: Harness, settings_dirs: &UserSettingsDirs) -> bool {
    let name = match harness {
        Harness::ClaudeCode => "anthropic.claude-code-",
        Harness::Codex => "openai.chatgpt-",
        _ => return false,
    };

    let editors = [
        ".vscode",
        ".vscode-insiders",
        ".vscode-oss",
        ".vscode-server",
        ".cursor",
        ".cursor-server",
        ".windsurf",
    ];
    let folders = editors.map(|editor| settings_dirs.user.join(editor).join("extensions"));
    let mut extensions = folders.iter().flat_map(std::fs::read_dir).flatten().flatten();
    extensions.any(|entry| entry.file_name().to_string_lossy().starts_with(name))
}

/// Names each further account of a harness, with the command that sets it up or checks it.
pub(crate) fn describe_other_accounts(context: &CliContext, harness: Harness) -> Vec<String> {
    let (Ok(settings_dirs), Ok(home)) = (user_settings_dirs(context), context.setup_home()) else {
        return Vec::new();
    };
    let describe = |account: OtherAccount| {
        let folder = display_path(&account.folder);
        let prefix = crate::terminal::render::safe_line(&account.command_prefix);
        if account.has_user_setup(harness) {
            format!(
                "the account in {folder} is set up too; to check it, run `{prefix} messaging doctor`"
            )
        } else {
            format!(
                "the account in {folder} is not set up; to add it, run `{prefix} messaging init`"
            )
        }
    };
    OtherAccount::all(harness, &settings_dirs, &home).into_iter().map(describe).collect()
}

/// Returns the home for which a harness is set up.
pub(crate) fn home_of_setup(
    installed: &InstalledHarnessSetup,
    places: &UserSettingsDirs,
) -> PathBuf {
    let home = installed.server.iter().skip_while(|word| *word != "--home").nth(1);
    home.map_or_else(|| places.user.join(".messaging"), PathBuf::from)
}

/// Returns the home that a harness uses now, if set-up would take it away from there.
pub(crate) fn other_home_of(
    context: &CliContext,
    installed: &InstalledHarnessSetup,
    places: &UserSettingsDirs,
) -> Result<Option<PathBuf>, CliError> {
    // A supervising host's daemon is named by its sockets.
    if installed.server.is_empty() || installed.server.iter().any(|word| word == "--run") {
        return Ok(None);
    }
    let other = home_of_setup(installed, places);
    let is_other = files::real(&other).ok() != files::real(context.setup_home()?).ok();
    Ok((is_other && other.join("identity.json").exists()).then_some(other))
}
