//! Checks of each coding harness that is set up, for the user and for the current project.
//! Spec: §11
//!
//! Findings are warnings, because a broken harness does not mean that the device is broken. Only a
//! harness that drops the person's rules over our hooks is a failure.

mod history;

use std::path::{Path, PathBuf};

use messaging_harness::settings::{SetupScope, UserSettingsDirs};
use messaging_harness::setup::{
    HooksDisabledReason, InstalledHarnessSetup, ProjectSetupPart, RejectedClaudeSettings,
    SetupEditedFiles,
};
use messaging_harness::table::{Harness, WakeMethod};
use messaging_harness::version::HarnessVersion;
use messaging_ipc::call;
use messaging_ipc::methods::people::{AgentState, AgentView, ListAgents};

use crate::computer::harness_setup::errors::{describe, to_cli_error};
use crate::computer::harness_setup::programs::is_stale_hook_program;
use crate::computer::harness_setup::{
    describe_other_accounts, detect_harness_version, has_editor_extension, is_installed,
    old_version_warning, on_path, untested_version_warning, user_settings_dirs,
};
use crate::computer::health::{DoctorCheck, DoctorCheckStatus};
use crate::context::{CliContext, DaemonLink};
use crate::terminal::render;
use crate::terminal::render::path::display_path;
use crate::why::history_retention::describe_rejection;

/// The codes of the problems with which a harness gets no mail, however often it is restarted.
pub(super) const BLOCKING: [&str; 8] = [
    "hooks_off",
    "managed_settings",
    "program_missing",
    "program_outdated",
    "server_off",
    "settings_empty",
    "settings_invalid",
    "setup_missing",
];
const FIX: &str = "run `messaging doctor --fix`.";

/// Checks every harness. With a `link` to the daemon, also checks that idle agents can be woken.
pub(super) async fn check_all_harnesses(
    context: &CliContext,
    link: Option<&DaemonLink<'_>>,
) -> Vec<DoctorCheck> {
    let (Ok(places), Ok(home)) = (user_settings_dirs(context), context.setup_home()) else {
        return Vec::new();
    };
    let current_dir = std::env::current_dir().unwrap_or_else(|_| places.user.clone());
    let open_agents = list_open_agents(link).await;

    let mut checks = Vec::new();
    for &harness in Harness::EVERY {
        let runs_harness = |agent: &&AgentView| {
            agent.client.as_ref().is_some_and(|client| client.as_str() == harness.name())
        };
        let agents: Vec<_> = open_agents.iter().filter(runs_harness).cloned().collect();
        let mut has_form_hooks = false;
        let mut wake_setups = Vec::new();
        for scope in scopes(&current_dir, &places) {
            let edited_files = SetupEditedFiles::of(harness, &scope, &places, &home);
            let check_target = HarnessCheckTarget {
                harness,
                scope: &scope,
                written: edited_files,
                is_running: !agents.is_empty(),
            };
            match check_target.read(&places) {
                Ok(None) => {}
                Ok(Some(installed)) => {
                    let version = detect_harness_version(context, harness).await;
                    checks.extend(
                        check_target
                            .check_installed_setup(
                                context,
                                &installed,
                                version,
                                &places,
                                &current_dir,
                            )
                            .await,
                    );
                    has_form_hooks |= installed.wakes && !installed.lacks_form_hooks;
                    if installed.wakes {
                        wake_setups.push(scope);
                    }
                }
                Err(damage) => checks.push(damage),
            }
        }
        checks.extend(check_wake_processes(&agents, harness, &wake_setups));
        checks.extend(super::window::check_open_windows(context, &agents, harness, has_form_hooks));
        checks.extend(
            describe_other_accounts(context, harness)
                .into_iter()
                .map(|words| DoctorCheck::ok(harness.name(), words)),
        );
    }
    let history_checks = history::check_history(context, &places, &checks).await;
    checks.extend(history_checks);
    checks
}

/// Whether any harness is set up, for the user or for the current project.
pub(crate) fn is_any_set_up(context: &CliContext) -> bool {
    let Ok(places) = user_settings_dirs(context) else { return false };
    let current_dir = std::env::current_dir().unwrap_or_else(|_| places.user.clone());
    scopes(&current_dir, &places).iter().any(|scope| {
        Harness::EVERY.iter().any(|harness| {
            matches!(InstalledHarnessSetup::read(*harness, scope, &places), Ok(Some(_)))
        })
    })
}

/// Whether the user's set-up of one of `harnesses` names a hook program that is missing or damaged.
pub(crate) fn has_broken_hook_program(context: &CliContext, harnesses: &[Harness]) -> bool {
    let Ok(places) = user_settings_dirs(context) else { return false };
    let read = |harness: &Harness| {
        InstalledHarnessSetup::read(*harness, &SetupScope::User, &places).ok().flatten()
    };
    harnesses.iter().filter_map(read).flat_map(|setup| setup.programs).any(|program| {
        let path = Path::new(&program);
        (path.is_absolute() && !path.is_file()) || is_stale_hook_program(context, path)
    })
}

/// Lists the installed harnesses that are set up neither for the user nor for the current project. An editor is left
/// out, because many people use it without an agent.
pub(crate) fn find_not_set_up(context: &CliContext) -> Vec<Harness> {
    let Ok(places) = user_settings_dirs(context) else { return Vec::new() };
    let current_dir = std::env::current_dir().unwrap_or_else(|_| places.user.clone());
    let scopes = scopes(&current_dir, &places);
    let lacks_setup = |harness: &Harness| {
        harness.row().versions.is_some()
            && is_installed(context, *harness, &places)
            && scopes.iter().all(|scope| {
                matches!(InstalledHarnessSetup::read(*harness, scope, &places), Ok(None))
            })
    };
    Harness::EVERY.iter().copied().filter(lacks_setup).collect()
}

/// Warns of each installed harness that is not set up, unless one of the `earlier` checks is about it.
pub(super) fn check_not_set_up(context: &CliContext, earlier: &[DoctorCheck]) -> Vec<DoctorCheck> {
    let is_reported = |harness: &Harness| {
        earlier
            .iter()
            .any(|check| check.id == harness.name() && check.state != DoctorCheckStatus::Ok)
    };
    let warn = |harness: Harness| {
        let message = format!("{} is installed, but has no messaging tools", harness.title());
        DoctorCheck::warn("harnesses", message, "run `messaging init`.").with_code("not_set_up")
    };
    find_not_set_up(context).into_iter().filter(|harness| !is_reported(harness)).map(warn).collect()
}

/// Returns why a harness would not run our hooks in a folder, and how to fix it.
pub(crate) fn explain_missing_hooks(
    context: &CliContext,
    harness: Harness,
    folder: &Path,
) -> Option<String> {
    let settings_dirs = user_settings_dirs(context).ok()?;
    let folder = messaging_runtime::files::real(folder).unwrap_or_default();
    let mut disabled_reasons = Vec::new();
    let mut read_error = None;
    for scope in scopes(&folder, &settings_dirs) {
        match InstalledHarnessSetup::read(harness, &scope, &settings_dirs) {
            Ok(Some(setup)) if setup.has_hooks => disabled_reasons
                .push(setup.hooks_disabled_reason(harness, &scope, &settings_dirs, &folder)),
            Ok(_) => {}
            Err(error) => read_error = Some(to_cli_error(error)),
        }
    }

    match disabled_reasons.into_iter().min_by_key(Option::is_some) {
        None => Some(match read_error {
            Some(error) => format!("{}. Run `messaging doctor`.", error.message),
            None => format!("its harness is not set up. Run `messaging setup {}`.", harness.name()),
        }),
        Some(None) => None,
        Some(Some(HooksDisabledReason::Hooks)) => Some(format!(
            "{} skips our hooks until you trust them. Start `{}` once in a terminal.",
            harness.title(),
            harness.row().command
        )),
        Some(Some(_)) => {
            Some("its harness runs no hooks there. Run `messaging doctor`.".to_owned())
        }
    }
}

/// Returns the scopes to check: the user, the current folder, and its repository's root.
pub(crate) fn scopes(here: &Path, places: &UserSettingsDirs) -> Vec<SetupScope> {
    let top = here.ancestors().find(|folder| folder.join(".git").exists());
    let folders = std::iter::once(here).chain(top.filter(|top| *top != here));
    // In the user's home folder, the project files are the same as the user files.
    let projects = folders.filter(|folder| *folder != places.user).map(PathBuf::from);
    std::iter::once(SetupScope::User).chain(projects.map(SetupScope::Project)).collect()
}

/// One harness in one scope.
struct HarnessCheckTarget<'a> {
    harness: Harness,
    scope: &'a SetupScope,
    written: SetupEditedFiles,
    is_running: bool,
}

impl HarnessCheckTarget<'_> {
    /// Reads the setup. Errors: a file that had our settings is damaged.
    fn read(
        &self,
        places: &UserSettingsDirs,
    ) -> Result<Option<InstalledHarnessSetup>, DoctorCheck> {
        let invalid_setup_warning = |error| {
            let (message, next) = describe(error);
            DoctorCheck::warn(self.harness.name(), message, next).with_code("settings_invalid")
        };
        let emptied_file = self.written.find_emptied_file().map_err(invalid_setup_warning)?;
        let installed = InstalledHarnessSetup::read(self.harness, self.scope, places)
            .map_err(invalid_setup_warning)?;

        // `--no-hooks` itself can leave an empty file.
        let is_setup_complete = installed.as_ref().is_some_and(|installed| {
            installed.has_server && self.written.last_options(installed).no_hooks
        });
        if !is_setup_complete && let Some((path, backup)) = emptied_file {
            let restore_hint = backup.map(|backup| {
                format!(
                    "restore your own settings, for example from {}, and ",
                    display_path(&backup)
                )
            });
            let remedy = restore_hint.unwrap_or_default() + FIX;
            return Err(self.warn(
                "settings_empty",
                &format!("{} is empty", display_path(&path)),
                remedy,
            ));
        }
        if installed.is_none() && self.written.any_folder_exists() {
            let next = format!(
                "run `messaging doctor --fix`, or `{} --remove` if you meant that.",
                self.setup_command()
            );
            return Err(self.warn(
                "setup_missing",
                "our settings are no longer in its files",
                next,
            ));
        }
        Ok(installed)
    }

    async fn check_installed_setup(
        &self,
        context: &CliContext,
        installed: &InstalledHarnessSetup,
        version: Option<HarnessVersion>,
        places: &UserSettingsDirs,
        here: &Path,
    ) -> Vec<DoctorCheck> {
        let title = self.harness.title();
        if installed.has_hooks
            && let Some((why, next)) = old_version_warning(self.harness, version)
        {
            let remedy = next.replace(
                &format!("messaging setup {}", self.harness.name()),
                &self.setup_command(),
            );
            return vec![DoctorCheck {
                state: DoctorCheckStatus::Fail,
                ..self.warn("harness_too_old", &why, remedy)
            }];
        }

        let mut checks = Vec::new();
        let bypass_warning = "the setup lets agents get around the harness's file rules or sandbox";
        if installed.is_unsafe {
            checks.push(self.warn("setup_unsafe", bypass_warning, FIX));
        }
        let is_missing = |program: &str| {
            if program.contains(std::path::is_separator) {
                !Path::new(program).is_file()
            } else {
                on_path(context, program).is_none()
            }
        };
        let program = self.harness.row().command;
        // Only a command-line harness must be on PATH; an editor need not be.
        if self.harness.runs_unattended()
            && is_missing(program)
            && !self.is_running
            && !has_editor_extension(self.harness, places)
        {
            let next = format!(
                "install {title}, unless an editor or an app runs it. If you no longer use it, \
                 run `{} --remove`.",
                self.setup_command()
            );
            checks.push(self.warn("harness_missing", &format!("`{program}` is not on PATH"), next));
        }
        for program in installed.programs.iter().filter(|program| is_missing(program)) {
            let next =
                if program.contains(std::path::is_separator) { FIX } else { "put it on PATH." };
            let message = format!("`{}` was not found", render::safe_line(program));
            checks.push(self.warn("program_missing", &message, next));
        }

        let lacks_hooks = self.harness.has_hooks() && !installed.has_hooks;
        for (found, code, message) in [
            (
                self.written.lacks_home_deny_rule(),
                "home_readable",
                "the rule that hides your keys from the model is gone",
            ),
            (
                installed
                    .programs
                    .iter()
                    .any(|path| is_stale_hook_program(context, Path::new(path))),
                "program_outdated",
                "`messaging-harness` is damaged or of another version, so the hooks deliver nothing",
            ),
            (
                !installed.has_server,
                "server_missing",
                "the hooks are configured, but the MCP server is not",
            ),
            (
                installed.is_outdated,
                "setup_outdated",
                if installed.wakes && installed.lacks_form_hooks {
                    "the setup is from an older version, or incomplete, so a request shows no form"
                } else {
                    "the setup is from an older version, or incomplete"
                },
            ),
            (
                lacks_hooks,
                "hooks_missing",
                "no hooks, so the agent sees messages only when it calls a messaging tool",
            ),
            (
                installed.lacks_wake_setting,
                "wake_incomplete",
                "a setting that --wake needs is missing",
            ),
        ] {
            let next = if code == "hooks_missing" && self.written.last_options(installed).no_hooks {
                format!("run `{}` again, without --no-hooks.", self.setup_command())
            } else {
                FIX.to_owned()
            };
            if found {
                checks.push(self.warn(code, message, next));
            }
        }
        if installed.is_doubled {
            let message = "both the plugin and `messaging setup` add the tools";
            let next = "run `claude plugin uninstall messaging@messaging`.";
            checks.push(self.warn("setup_doubled", message, next));
        }
        if !self.written.last_options(installed).no_hooks
            && let Some(blocked) =
                installed.hooks_disabled_reason(self.harness, self.scope, places, here)
        {
            checks.push(self.disabled_hooks_check(blocked));
        } else if self.harness == Harness::ClaudeCode {
            checks.extend(self.check_claude_accepts(context, &installed.hooks_file).await);
        }

        let untested = untested_version_warning(self.harness, version);
        if let Some(why) = &untested {
            let next = "upgrade messaging, or go back to the tested version.";
            checks.push(self.warn("harness_untested", why, next));
        }
        if checks.is_empty() {
            let installed_features = match (installed.has_hooks, installed.wakes) {
                (_, true) => "tools, hooks and wake",
                (true, _) => "tools and hooks",
                _ => "tools",
            };
            checks.push(DoctorCheck::ok(
                self.harness.name(),
                format!("{installed_features} are set up{}", self.scope_suffix()),
            ));
        }
        if let Some((version, known)) = version.zip(self.harness.row().versions)
            && version > known.tested
            && untested.is_none()
        {
            let note =
                format!("version {version} is newer than {}, which was tested", known.tested);
            checks.push(DoctorCheck::ok(self.harness.name(), note));
        }
        checks
    }

    async fn check_claude_accepts(&self, context: &CliContext, file: &Path) -> Option<DoctorCheck> {
        let rejected =
            RejectedClaudeSettings::find(file, context.environment.path.as_deref()).await?;
        let (message, next) = describe_rejection(&rejected);
        Some(self.warn("settings_invalid", &message, next))
    }

    fn disabled_hooks_check(&self, blocked: HooksDisabledReason) -> DoctorCheck {
        let title = self.harness.title();
        let part_name = |part| match part {
            ProjectSetupPart::Hooks => "hooks",
            ProjectSetupPart::Server => "MCP server",
        };
        match blocked {
            HooksDisabledReason::Off(setting, path) => {
                let remedy = format!("change {setting} in {}.", display_path(&path));
                self.warn("hooks_off", "hooks are switched off", remedy)
            }
            HooksDisabledReason::ServerOff(setting, path) => {
                let next = format!("change {setting} in {}.", display_path(&path));
                self.warn("server_off", &format!("{setting} switches the MCP server off"), next)
            }
            HooksDisabledReason::Managed(setting, path) => self.warn(
                "managed_settings",
                &format!("{setting} in {} overrides our setup", display_path(&path)),
                "ask your administrator to allow the hooks, MCP server and permission rules of \
                 messaging.",
            ),
            HooksDisabledReason::Syntax(line, path) => self.warn(
                "settings_invalid",
                &format!("{title} cannot read line {line} of {}", display_path(&path)),
                "remove the trailing comma or the comment there.",
            ),
            HooksDisabledReason::Unreadable(error) => {
                self.warn("settings_invalid", &error.to_string(), error.remedy())
            }
            HooksDisabledReason::Hooks => self.warn(
                "hooks_untrusted",
                &format!("{title} skips the hooks until they are trusted and enabled"),
                format!(
                    "start `{}` in a terminal and trust the hooks when it asks, or under /hooks.",
                    self.harness.row().command
                ),
            ),
            HooksDisabledReason::Folder(folder) => self.warn(
                "folder_untrusted",
                &format!(
                    "{title} runs no hooks in {}, which it does not trust",
                    display_path(&folder)
                ),
                format!("start {title} in that folder and trust it."),
            ),
            HooksDisabledReason::Unapproved(part) => self.warn(
                "hooks_untrusted",
                &format!("{title} waits for your approval of the project's {}", part_name(part)),
                format!("start {title} in that folder, and approve when it asks."),
            ),
            HooksDisabledReason::Rejected(part, path) => self.warn(
                "hooks_untrusted",
                &format!("you have rejected the project's {} in {title}", part_name(part)),
                format!(
                    "remove the project's entry from {}, so that {title} asks again.",
                    display_path(&path)
                ),
            ),
        }
    }

    fn warn(&self, code: &'static str, message: &str, next: impl Into<String>) -> DoctorCheck {
        let mut remedy = next.into();
        if !self.written.can_repair(self.scope) {
            remedy = remedy.replace("messaging doctor --fix", &self.setup_command());
        }
        DoctorCheck::warn(self.harness.name(), format!("{message}{}", self.scope_suffix()), remedy)
            .with_code(code)
    }

    fn scope_suffix(&self) -> String {
        match self.scope {
            SetupScope::User => String::new(),
            SetupScope::Project(folder) => format!(" (project {})", display_path(folder)),
        }
    }

    fn setup_command(&self) -> String {
        let command = format!("messaging setup {}", self.harness.name());
        match self.scope {
            SetupScope::User => command,
            SetupScope::Project(folder) => format!("{command} --project={}", display_path(folder)),
        }
    }
}

/// For a harness that is set up with `--wake`, checks that each idle agent has a background process
/// waiting to wake it.
fn check_wake_processes(
    agents: &[AgentView],
    harness: Harness,
    scopes: &[SetupScope],
) -> Vec<DoctorCheck> {
    let remedy = match (harness.row().wake, harness.row().hooks.wake_step) {
        (_, Some(step)) => step.to_owned(),
        (Some(WakeMethod::Background), _) => "send the agent a prompt: only its model can start \
                                              the command that waits for mail."
            .to_owned(),
        _ => format!(
            "send the agent a prompt. If it started before the setup, restart {}.",
            harness.title()
        ),
    };
    let is_in_setup_scope = |agent: &AgentView| {
        let folder = agent.folder.as_ref().map(|folder| Path::new(folder.as_untrusted()));
        scopes.iter().any(|scope| match scope {
            SetupScope::User => true,
            SetupScope::Project(top) => folder.is_some_and(|folder| folder.starts_with(top)),
        })
    };
    let idle_agents =
        agents.iter().filter(|agent| agent.state == AgentState::Idle && is_in_setup_scope(agent));
    idle_agents
        .map(|AgentView { agent, wakes, .. }| {
            if *wakes {
                DoctorCheck::ok(harness.name(), format!("messages wake the idle agent {agent}"))
            } else {
                let message = format!("messages cannot wake the idle agent {agent}");
                DoctorCheck::warn(harness.name(), message, &remedy).with_code("wake_not_live")
            }
        })
        .collect()
}

/// Lists none in an agent's shell, where the call is refused.
async fn list_open_agents(link: Option<&DaemonLink<'_>>) -> Vec<AgentView> {
    let Some(link) = link else { return Vec::new() };
    let listed = link.call::<call::AgentsList>(&ListAgents::ALL).await;
    let agents = listed.into_iter().flat_map(|list| list.agents);
    agents.filter(|agent| matches!(agent.state, AgentState::Idle | AgentState::Busy)).collect()
}
