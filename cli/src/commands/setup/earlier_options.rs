//! What a run of `setup` keeps of the run before it.
//! Spec: §11

use messaging_core::ids::SessionName;
use messaging_harness::settings::SetupScope;
use messaging_harness::setup::{
    DesiredSetup, InstalledHarnessSetup, RecordedSetupOptions, SetupEditedFiles,
};
use messaging_harness::table::Harness;

use super::SetupArgs;
use crate::context::CliContext;
use crate::error::CliError;

impl SetupArgs {
    /// Returns the command that has these options.
    pub(crate) fn as_chosen(harness: Harness, chosen: &RecordedSetupOptions) -> Self {
        let server_args = &chosen.server;
        let has_option = |option: &str| server_args.iter().any(|word| word == option);
        let option_values = |option: &'static str| {
            server_args
                .iter()
                .zip(server_args.iter().skip(1))
                .filter(move |(word, _)| *word == option)
        };
        Self {
            harness,
            project: None,
            add: false,
            moves: false,
            remove: false,
            print: false,
            no_hooks: chosen.no_hooks,
            name: option_values("--name").find_map(|(_, name)| SessionName::parse(name).ok()),
            name_from_folder: has_option("--name-from-folder"),
            allow: chosen.allow,
            allow_files: has_option("--allow-files"),
            allow_shell: chosen.allow_shell,
            hide_home: chosen.hide_home,
            wake: chosen.wake,
            workers: has_option("--workers"),
            start_daemon: has_option("--start-daemon"),
            no_start_daemon: false,
            channels: option_values("--channel")
                .filter_map(|(_, name)| name.parse().ok())
                .collect(),
            persons: option_values("--person").filter_map(|(_, name)| name.parse().ok()).collect(),
        }
    }

    /// Keeps the earlier options that give an agent no rights, unless the line sets them. A project's come from this
    /// home's record, because an agent could write another agent's name into the project's files, and get its mail.
    pub(super) fn keep_naming_and_start(
        &mut self,
        context: &CliContext,
        edited_files: &SetupEditedFiles,
        installed: &InstalledHarnessSetup,
        scope: &SetupScope,
    ) {
        let options = match scope {
            SetupScope::User => installed.into(),
            SetupScope::Project(_) if edited_files.can_repair(scope) => {
                edited_files.repair_options(installed, scope)
            }
            SetupScope::Project(_) => return,
        };
        let previous_args = Self::as_chosen(self.harness, &options);
        if self.name.is_none() && !self.name_from_folder {
            self.name = previous_args.name;
            self.name_from_folder = previous_args.name_from_folder;
        }

        // Only its host can start a daemon with a separate socket folder.
        let has_home = context.globals.home.is_some() || context.environment.home.is_some();
        let can_start = context.globals.run.is_none()
            && (has_home || self.project.is_some() || context.environment.run.is_none());
        self.start_daemon |= previous_args.start_daemon && can_start && !self.no_start_daemon;
    }

    /// Keeps every earlier option that the line does not contradict. They come from this home's record, because an agent
    /// can write a project's files.
    pub(super) fn keep_other_options(
        &mut self,
        edited_files: &SetupEditedFiles,
        installed: &InstalledHarnessSetup,
        scope: &SetupScope,
    ) -> Result<(), CliError> {
        const REMEDY: &str = "omit --add, and give all the options that you want.";
        if matches!(scope, SetupScope::Project(_)) && !edited_files.can_repair(scope) {
            return Err(CliError::usage(
                "this messaging folder has no record of that project's setup",
                REMEDY,
            ));
        }
        if edited_files.has_revoked_approval() {
            return Err(CliError::usage(
                "you withdrew the approval of a tool, which --add would restore",
                REMEDY,
            ));
        }

        let earlier = Self::as_chosen(self.harness, &edited_files.repair_options(installed, scope));
        let needs_hooks = self.wake || (self.allow && self.harness.row().hooks.allow.is_some());
        self.no_hooks = earlier.no_hooks && !needs_hooks;
        self.allow |= earlier.allow;
        self.allow_files |= earlier.allow_files;
        self.allow_shell |= earlier.allow_shell && !self.hide_home;
        self.hide_home |= earlier.hide_home && !self.allow_shell;
        self.wake |= earlier.wake;
        self.workers |= earlier.workers;

        self.channels.retain(|channel| !earlier.channels.contains(channel));
        self.channels.splice(..0, earlier.channels);
        self.persons.retain(|person| !earlier.persons.contains(person));
        self.persons.splice(..0, earlier.persons);
        Ok(())
    }

    /// Returns the plan's lines about the options that this run turns off or lacks.
    pub(super) fn describe_losses(
        &self,
        earlier: Option<&RecordedSetupOptions>,
        desired: &DesiredSetup,
    ) -> Vec<String> {
        let new_args = Self::as_chosen(self.harness, &desired.into());
        let old_args = earlier.map(|earlier| Self {
            wake: earlier.wake || earlier.server.iter().any(|word| word == "--wake"),
            ..Self::as_chosen(self.harness, earlier)
        });
        let find_lost = |list_flags: fn(&Self) -> Vec<String>| -> Vec<String> {
            let new_flags = list_flags(&new_args);
            old_args.iter().flat_map(list_flags).filter(|flag| !new_flags.contains(flag)).collect()
        };
        let lost_flags = find_lost(Self::replaced_flags);
        let lost_naming_and_start = find_lost(Self::naming_and_start_flags);

        let mut lines = Vec::new();
        if self.project.is_some() && !lost_naming_and_start.is_empty() {
            lines.push(format!(
                "This removes {} from the project's files. To keep an option, add it to this \
                 command.",
                lost_naming_and_start.join(", ")
            ));
        }
        if !lost_flags.is_empty() {
            let hint = if self.add || self.no_hooks {
                ""
            } else {
                " To keep your other options, use --add."
            };
            lines.push(format!("This turns off {}.{hint}", lost_flags.join(", ")));
        }
        if self.harness == Harness::ClaudeCode && !self.wake {
            lines.push(
                "Without --wake, an idle window shows no teammate's request, and no message wakes \
                 its agent."
                    .to_owned(),
            );
        }
        lines
    }

    /// Lists the options that a later run keeps even without `--add`.
    fn naming_and_start_flags(&self) -> Vec<String> {
        let flags = [
            self.name.as_ref().map(|name| format!("--name {name}")),
            self.name_from_folder.then(|| "--name-from-folder".to_owned()),
            self.start_daemon.then(|| "--start-daemon".to_owned()),
        ];
        flags.into_iter().flatten().collect()
    }

    /// Lists the options that a later run drops unless it repeats them.
    fn replaced_flags(&self) -> Vec<String> {
        let switches = [
            (self.allow, "--allow"),
            (self.allow_files, "--allow-files"),
            (self.allow_shell, "--allow-shell"),
            (self.hide_home, "--hide-home"),
            (self.wake, "--wake"),
            (self.workers, "--workers"),
        ];
        switches
            .into_iter()
            .filter(|(is_on, _)| *is_on)
            .map(|(_, flag)| flag.to_owned())
            .chain(self.channels.iter().map(|channel| format!("--channel {channel}")))
            .chain(self.persons.iter().map(|person| format!("--person {person}")))
            .collect()
    }
}
