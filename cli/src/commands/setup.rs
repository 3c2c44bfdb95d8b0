//! `messaging setup`.
//! Spec: §11

mod earlier_options;

use std::path::PathBuf;

use messaging_core::code::Code;
use messaging_core::ids::{ChannelName, PersonId, SessionName};
use messaging_harness::settings::{SetupScope, UserSettingsDirs};
use messaging_harness::setup::{
    DesiredSetup, HarnessSetupPlan, InstalledHarnessSetup, SetupEditedFiles, SetupFileAction,
    SupportedSetupOptions, hidden_home,
};
use messaging_harness::shell::HookShell;
use messaging_harness::table::{Harness, WakeMethod};
use messaging_harness::why_tool;
use messaging_worker::WorkerHarness;
use serde_json::{Value, json};

use crate::computer::harness_setup::errors::to_cli_error;
use crate::computer::harness_setup::programs::{find_program, hook_program};
use crate::computer::harness_setup::{
    action_name, describe_permissions, detect_harness_version, other_home_of,
    untested_version_warning, user_settings_dirs, version_refusal,
};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::path::display_path;
use crate::terminal::render::{self, CliOutput};

/// Add the messaging tools to a coding harness, or remove them
///
/// Adds the MCP server to the harness's settings, with hooks that show new mail between tool calls (OpenCode and pi
/// get a plugin; VS Code and Zed have no hooks). The changed lines are shown first, the rest of each file is kept, and a backup
/// goes to setup/ in messaging's folder. Each run replaces the options of the last, except for the naming and
/// --start-daemon. Use --add to keep them all.
///
/// Examples:
///   messaging setup claude-code
///   messaging setup codex --allow --wake --name-from-folder
///   messaging setup codex --add --workers
///   messaging setup codex --print
///   messaging setup vscode --project
///   messaging setup claude-code --remove
///
/// See also: messaging doctor, messaging agents
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct SetupArgs {
    /// Harness to configure
    #[arg(value_name = "HARNESS", value_parser = Harness::value_parser(|_| true))]
    harness: Harness,
    /// Configure only this project folder (the current folder if none is given); the file can be shared with others
    #[arg(long, value_name = "DIR", num_args = 0..=1, require_equals = true, default_missing_value = ".")]
    project: Option<PathBuf>,
    /// Keep the options of the last setup, and add the ones that you give
    #[arg(long, conflicts_with_all = ["remove", "no_hooks"])]
    add: bool,
    /// Remove what `messaging setup` added
    #[arg(long)]
    remove: bool,
    /// Show the changes without making them
    #[arg(long)]
    print: bool,
    /// Do not add hooks; for OpenCode, add the MCP server instead of the plugin
    #[arg(long, conflicts_with = "remove")]
    no_hooks: bool,
    /// Set the agent's name in addresses [default: mcp]
    #[arg(long, value_name = "SESSION", conflicts_with = "remove")]
    name: Option<SessionName>,
    /// Name each agent after its repository or worktree
    #[arg(long, conflicts_with_all = ["remove", "name"])]
    name_from_folder: bool,
    /// Allow messaging in advance, so that a headless agent can use it; files and workers still need approval
    #[arg(long, conflicts_with = "remove")]
    allow: bool,
    /// Let the agent attach files by their path and save received files without asking, whatever the harness's file rules say
    #[arg(long, conflicts_with = "remove")]
    allow_files: bool,
    /// Let `messaging send` run outside Codex's sandbox; an agent that can write to a folder on PATH can then run anything
    #[arg(long, conflicts_with = "remove")]
    allow_shell: bool,
    /// Hide messaging's folder, which holds your keys, from Codex's commands. Add --project if you have no Codex sandbox settings. Commands that you allow then have no network
    #[arg(long, conflicts_with_all = ["remove", "allow_shell"])]
    hide_home: bool,
    /// Wake an idle agent when mail arrives from you or from a person you trust
    #[arg(long, conflicts_with_all = ["remove", "no_hooks"])]
    wake: bool,
    /// Add the tools that start and collect workers; --allow never covers messaging_spawn
    #[arg(long, conflicts_with = "remove")]
    workers: bool,
    /// Start the daemon when an agent starts, unless it is running
    #[arg(long, conflicts_with = "remove")]
    start_daemon: bool,
    /// Turn off the --start-daemon of an earlier setup
    #[arg(long, conflicts_with_all = ["remove", "start_daemon"])]
    no_start_daemon: bool,
    /// Move a harness that is set up for another messaging folder to this one
    #[arg(long = "move", conflicts_with = "remove")]
    moves: bool,
    /// Let the agent use this channel; repeatable
    #[arg(long = "channel", value_name = "NAME", conflicts_with = "remove")]
    channels: Vec<ChannelName>,
    /// Let the agent write to this person's chat, as it may to yours; repeatable
    #[arg(long = "person", value_name = "NAME", conflicts_with = "remove")]
    persons: Vec<PersonId>,
}

impl SetupArgs {
    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        let settings_dirs = user_settings_dirs(context)?;
        self.check_options(&settings_dirs)?;
        let scope = match &self.project {
            Some(folder) => SetupScope::Project(std::path::absolute(folder).map_err(|error| {
                CliError::usage(
                    format!("cannot resolve the project path: {error}"),
                    "give a folder.",
                )
            })?),
            None => SetupScope::User,
        };

        // The plan reports a file that cannot be read.
        let installed =
            InstalledHarnessSetup::read(self.harness, &scope, &settings_dirs).ok().flatten();
        let home = context.setup_home()?;
        let edited_files = SetupEditedFiles::of(self.harness, &scope, &settings_dirs, &home);
        // A project's record holds even if somebody deleted the files.
        let has_project_record = self.project.is_some() && edited_files.can_repair(&scope);
        let installed =
            installed.or_else(|| has_project_record.then(InstalledHarnessSetup::default));
        if let Some(installed) = &installed {
            if !self.moves
                && !self.print
                && self.project.is_none()
                && let Some(other) = other_home_of(context, installed, &settings_dirs)?
            {
                let other = display_path(&other);
                let why = format!(
                    "{} is set up for {other}, so nothing was changed",
                    self.harness.title()
                );
                return Err(CliError::new(Code::InvalidState, why).with_remedy(if self.remove {
                    format!("to remove it from there, pass --home {other}.")
                } else {
                    format!(
                        "to move all its agents, in every folder, to {}, add --move.",
                        display_path(&home)
                    )
                }));
            }
            self.keep_naming_and_start(context, &edited_files, installed, &scope);
            if self.add {
                self.keep_other_options(&edited_files, installed, &scope)?;
            }
        }

        let writes_hooks = !self.remove && !self.no_hooks;
        let version =
            if writes_hooks { detect_harness_version(context, self.harness).await } else { None };
        if let Some(why) = untested_version_warning(self.harness, version) {
            context.print_note(&format!("{}: {why}.", self.harness.title()));
        }
        if writes_hooks && let Some((why, next)) = version_refusal(context, self.harness, version) {
            return Err(CliError::new(Code::InvalidState, format!("{why}; nothing was changed"))
                .with_remedy(next));
        }

        let desired_setup =
            if self.remove { None } else { Some(self.desired_setup(context, &scope)?) };
        let plan = HarnessSetupPlan::new(
            self.harness,
            &scope,
            &settings_dirs,
            &home,
            desired_setup.as_ref(),
        )
        .map_err(to_cli_error)?;
        if plan.has_no_changes() {
            // This changes only our own record of the options.
            (!self.print).then(|| plan.apply()).transpose().map_err(to_cli_error)?;
            let text = if self.remove { "not set up, nothing to remove" } else { "already set up" };
            return Ok(self.report_changes(
                &plan,
                false,
                format!("{}: {text}\n", self.harness.title()),
            ));
        }

        let earlier_options =
            installed.as_ref().map(|installed| edited_files.last_options(installed));
        let plan_text = render_plan(&plan)
            + &desired_setup
                .iter()
                .flat_map(|desired| {
                    [
                        describe_permissions(desired),
                        self.describe_losses(earlier_options.as_ref(), desired),
                    ]
                    .concat()
                })
                .map(|line| line + "\n")
                .collect::<String>();
        if self.print {
            return Ok(self.report_changes(&plan, false, plan_text));
        }
        context.print_note(plan_text.trim_end());
        let title = self.harness.title();
        let confirm_prompt = if self.remove {
            format!("These changes remove the messaging tools from {title}.")
        } else {
            format!("These changes add the messaging tools to {title}.")
        };
        if !self.remove {
            crate::invocation::access::require_person(context)?;
        }
        if !context.confirm(&confirm_prompt).await? {
            return Ok(CliOutput::declined());
        }

        plan.apply().map_err(to_cli_error)?;
        let mut text = String::new();
        for change in
            plan.changes.iter().filter(|change| change.action() != SetupFileAction::Nothing)
        {
            text += &format!("{} {}\n", action_name(change.action()), display_path(&change.path));
            if let Some(backup) = change.backup_path() {
                text += &format!("  backup: {}\n", display_path(&backup));
            }
        }
        let report = self.report_changes(&plan, true, text);
        Ok(report.with_note(match self.harness.row() {
            _ if plan.hooks_off => {
                format!(
                    "Hooks are disabled in its config.toml; that setting was not changed.\nNext: \
                     restart {title}."
                )
            }
            row if row.hooks.needs_trust && !self.remove && !self.no_hooks => {
                format!("Next: restart {title}, and trust the hooks when it asks.")
            }
            row if row.wake == Some(WakeMethod::Background)
                && self.wake
                && self.project.is_some() =>
            {
                format!(
                    "{title} ignores a project's policies, so it asks before it starts the \
                     command that waits for mail.\nNext: restart {title}."
                )
            }
            row => match row.hooks.wake_step {
                Some(step) if self.wake => {
                    format!("Next: restart {title}. To let messages wake it, {step}")
                }
                _ => format!("Next: restart {title}."),
            },
        }))
    }

    /// Returns the settings that `messaging init` writes. Keeps the existing name, channels,
    /// persons, `--workers` and permissions.
    pub(super) fn recommended_setup(
        context: &CliContext,
        harness: Harness,
        installed: &InstalledHarnessSetup,
    ) -> Result<DesiredSetup, CliError> {
        let previous_args = Self::as_chosen(harness, &installed.into());
        let setup = Self {
            name_from_folder: previous_args.name.is_none(),
            allow: harness.runs_unattended(),
            wake: harness.runs_unattended(),
            start_daemon: true,
            ..previous_args
        };
        setup.desired_setup(context, &SetupScope::User)
    }

    /// Refuses an option that the harness does not support.
    fn check_options(&self, places: &UserSettingsDirs) -> Result<(), CliError> {
        let row = self.harness.row();
        let supported_options = SupportedSetupOptions::of(self.harness, places);
        let is_all_plugin = supported_options.is_all_plugin;
        if self.no_hooks && (is_all_plugin || (self.allow && row.hooks.allow.is_some())) {
            let feature_name = if is_all_plugin { "the tools" } else { "--allow" };
            let message = format!("in {}, the hooks also provide {feature_name}", row.title);
            return Err(CliError::usage(message, "omit --no-hooks."));
        }
        if self.allow_shell && !supported_options.can_allow_shell {
            let message = format!("--allow-shell is not supported for {}", self.harness.title());
            return Err(CliError::usage(message, "omit it: only Codex's sandbox needs it."));
        }
        if self.hide_home && !supported_options.can_hide_home {
            let message = format!("--hide-home is not supported for {}", self.harness.title());
            return Err(CliError::usage(
                message,
                "omit it: it is for Codex. Claude Code is always denied messaging's folder.",
            ));
        }
        let option = match (self.allow, self.wake) {
            _ if self.harness.runs_unattended() => return Ok(()),
            (true, _) => "--allow",
            (_, true) => "--wake",
            _ => return Ok(()),
        };
        Err(CliError::usage(
            format!("{option} is not supported for {}", self.harness.title()),
            format!("omit {option}; it works with {}.", WorkerHarness::names().join(", ")),
        ))
    }

    pub(super) fn desired_setup(
        &self,
        context: &CliContext,
        scope: &SetupScope,
    ) -> Result<DesiredSetup, CliError> {
        let is_project_scope = matches!(scope, SetupScope::Project(_));
        let program = |name: &str| {
            if is_project_scope {
                // A shared project file must not contain this device's paths.
                Ok(name.to_owned())
            } else {
                find_program(context, name)
            }
        };
        let mut location_args: Vec<String> = Vec::new();
        let resolve_path_option = |flag: &Option<PathBuf>, variable: &Option<PathBuf>| {
            let variable = if is_project_scope { None } else { variable.clone() };
            flag.clone().or(variable).and_then(|path| std::path::absolute(path).ok())
        };
        let home = resolve_path_option(&context.globals.home, &context.environment.home);
        // A harness that names the default home would not choose a team by its folder.
        let default_home = context.environment.user.as_ref().map(|user| user.join(".messaging"));
        let has_variable = context.environment.home.is_some() || context.environment.run.is_some();
        let home = home.filter(|home| has_variable || Some(home) != default_home.as_ref());
        let run_dir = resolve_path_option(&context.globals.run, &context.environment.run);
        // As everywhere, an option takes precedence over an environment variable.
        let (option, path) = match (home, run_dir) {
            (Some(home), _) if context.globals.run.is_none() => ("--home", Some(home)),
            (_, Some(run_dir)) => ("--run", Some(run_dir)),
            (home, None) => ("--home", home),
        };
        if let Some(path) = path {
            let path = path.to_str().map(str::to_owned).ok_or_else(|| {
                CliError::usage(
                    "the path of messaging's folder is not valid UTF-8",
                    "choose another folder with --home.",
                )
            })?;
            location_args = vec![option.to_owned(), path];
        }
        if self.start_daemon && option == "--run" {
            return Err(CliError::usage(
                "--start-daemon cannot start a daemon with a separate socket folder",
                "omit --start-daemon: the host starts that daemon.",
            ));
        }
        let server_command = self.mcp_server_command(program("messaging-mcp")?, &location_args);
        let installs_hooks = self.harness.has_hooks() && !self.no_hooks;
        let program =
            if installs_hooks || self.allow_shell { program("messaging")? } else { String::new() };
        let hook = installs_hooks.then(|| {
            let mut hook_command =
                vec![hook_program(&program), "hook".to_owned(), self.harness.name().to_owned()];
            hook_command.extend(location_args);
            hook_command.push("--pointers".to_owned());
            let has_ask_hook = self.harness.row().hooks.ask.is_some();
            if has_ask_hook && self.allow_files {
                hook_command.push("--allow-files".to_owned());
            }
            let has_allow_hook = self.harness.row().hooks.allow.is_some();
            if has_allow_hook && self.allow {
                hook_command.push("--allow".to_owned());
            }
            if self.wake {
                hook_command.push("--wake".to_owned());
            }
            hook_command
        });
        let shell = HookShell::of(self.harness.row().hooks.uses_git_bash);

        let settings_dirs = user_settings_dirs(context)?;
        let has_deny_rules = !is_project_scope
            && SupportedSetupOptions::of(self.harness, &settings_dirs).always_hides_home;
        let hidden_home_path = if self.hide_home || has_deny_rules {
            Some(hidden_home::path(&context.setup_home()?, &settings_dirs))
        } else {
            None
        };
        Ok(DesiredSetup {
            program,
            server: server_command,
            hook,
            allow: self.allow,
            adds_why: why_tool::is_offered_by(self.harness),
            allow_shell: self.allow_shell,
            hidden: hidden_home_path,
            has_default_sandbox: is_project_scope
                && !hidden_home::has_codex_sandbox_settings(&settings_dirs),
            is_project: is_project_scope,
            wake: self.wake,
            shell,
        })
    }

    /// Returns the MCP server's program and arguments. Contacts can see the harness's name.
    fn mcp_server_command(&self, program: String, place: &[String]) -> Vec<String> {
        let mut server_command =
            vec![program, "--agent".to_owned(), self.harness.name().to_owned()];
        server_command.extend(place.iter().cloned());
        server_command.push("--compact".to_owned());
        if self.workers {
            server_command.push("--workers".to_owned());
        }
        // `--ask-files` is not needed for OpenCode, whose plugin asks for approval itself before it
        // calls the server.
        let wakes_by_plugin = self.harness.row().wake == Some(WakeMethod::Plugin);
        if self.allow_files {
            server_command.push("--allow-files".to_owned());
        }
        if self.allow && !self.allow_files && !wakes_by_plugin {
            server_command.push("--ask-files".to_owned());
        }
        let server_waits = matches!(
            self.harness.row().wake,
            Some(WakeMethod::Rewake | WakeMethod::Queue | WakeMethod::Server { .. })
        );
        if self.wake && server_waits {
            server_command.push("--wake".to_owned());
        }
        if self.start_daemon {
            server_command.push("--start-daemon".to_owned());
        }
        if self.name_from_folder {
            server_command.push("--name-from-folder".to_owned());
        }
        if let Some(name) = &self.name {
            server_command.extend(["--name".to_owned(), name.to_string()]);
        }
        for channel in &self.channels {
            server_command.extend(["--channel".to_owned(), channel.to_string()]);
        }
        for person in &self.persons {
            server_command.extend(["--person".to_owned(), person.to_string()]);
        }
        server_command
    }

    fn report_changes(&self, plan: &HarnessSetupPlan, done: bool, text: String) -> CliOutput {
        let changes: Vec<Value> = plan
            .changes
            .iter()
            .map(|change| {
                json!({
                    "path": change.path.to_string_lossy(), "change": action_name(change.action()), "diff": change.diff(),
                })
            })
            .collect();
        let json = json!({"harness": self.harness.name(), "done": done, "changes": changes});
        CliOutput::new(json, text)
    }
}

fn render_plan(plan: &HarnessSetupPlan) -> String {
    let mut text = String::new();
    for change in plan.changes.iter().filter(|change| change.action() != SetupFileAction::Nothing) {
        text += &format!("{} {}\n", action_name(change.action()), display_path(&change.path));
        for row in change.diff() {
            text += &format!("  {}\n", render::safe_line(&row));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_is_told_which_harness_it_serves() {
        let setup = SetupArgs {
            harness: Harness::Gemini,
            project: None,
            add: false,
            moves: false,
            remove: false,
            print: false,
            no_hooks: false,
            name: Some(SessionName::parse("api").unwrap()),
            name_from_folder: false,
            allow: false,
            allow_files: false,
            allow_shell: false,
            hide_home: false,
            wake: false,
            workers: false,
            start_daemon: false,
            no_start_daemon: false,
            channels: Vec::new(),
            persons: Vec::new(),
        };
        let place = ["--home".to_owned(), "/h".to_owned()];
        assert_eq!(
            setup.mcp_server_command("messaging-mcp".to_owned(), &place),
            ["messaging-mcp", "--agent", "gemini", "--home", "/h", "--compact", "--name", "api"]
        );
    }
}
