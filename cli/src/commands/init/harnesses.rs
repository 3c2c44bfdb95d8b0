//! The harness step of `init`: finds the installed harnesses and sets each up.
//! Spec: §11

use messaging_harness::settings::{SetupScope, UserSettingsDirs};
use messaging_harness::setup::{HarnessSetupPlan, InstalledHarnessSetup, SetupError};
use messaging_harness::table::Harness;
use messaging_harness::why_tool;
use messaging_runtime::program::quoted;
use serde_json::{Value, json};

use crate::commands::setup::SetupArgs;
use crate::computer::harness_setup::errors::describe;
use crate::computer::harness_setup::{
    change_lines, describe_permissions, detect_harness_version, is_installed, other_home_of,
    untested_version_warning, user_settings_dirs, version_refusal,
};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::prompt::plan::explanation;
use crate::terminal::render::KeyValueList;
use crate::terminal::render::path::display_path;
use crate::terminal::screen::TextStyle;

/// The installed harnesses. A harness whose files cannot be edited is skipped and does not stop the
/// others.
#[derive(Default)]
pub(super) struct InitHarnessPlan {
    statuses: Vec<(Harness, HarnessSetupStatus)>,
    /// The warning for each harness whose major version nobody has run.
    untested: Vec<(Harness, String)>,
}

enum HarnessSetupStatus {
    /// The harness needs no change.
    Done,
    /// The planned changes, with sentences that describe what they allow.
    Planned(HarnessSetupPlan, Vec<String>),
    /// The harness's files were changed.
    Changed,
    /// The harness is set up for another home, and stays there. This says how to move it.
    Elsewhere(String),
    /// The harness was not set up, for this reason.
    Failed(String),
}

impl From<SetupError> for HarnessSetupStatus {
    fn from(error: SetupError) -> Self {
        let (message, next) = describe(error);
        Self::Failed(format!("{message}; {next}"))
    }
}

impl InitHarnessPlan {
    /// Finds each harness whose program or settings folder exists, and works out its changes.
    pub(super) async fn plan(context: &CliContext) -> Result<Self, CliError> {
        let settings_dirs = user_settings_dirs(context)?;
        let mut harness_statuses = Vec::new();
        let mut untested = Vec::new();
        for &harness in Harness::EVERY {
            if is_installed(context, harness, &settings_dirs) {
                let version = detect_harness_version(context, harness).await;
                untested
                    .extend(untested_version_warning(harness, version).map(|why| (harness, why)));
                let state = match version_refusal(context, harness, version) {
                    Some((why, next)) => HarnessSetupStatus::Failed(format!("{why}; {next}")),
                    None => plan_harness_setup(context, harness, &settings_dirs)?,
                };
                harness_statuses.push((harness, state));
            }
        }
        Ok(Self { statuses: harness_statuses, untested })
    }

    /// Describes the planned steps.
    pub(super) fn steps(&self, are_keys_in_keyring: bool) -> Vec<String> {
        let mut steps = Vec::new();
        let mut permission_lines = Vec::new();
        for (harness, state) in &self.statuses {
            let HarnessSetupStatus::Planned(plan, permissions) = state else { continue };
            for line in permissions {
                if !permission_lines.contains(line) {
                    permission_lines.push(line.clone());
                }
            }
            let effect = if harness.runs_unattended() {
                "add our tools, and let messages wake idle agents"
            } else {
                "add the messaging tools"
            };
            steps.push(format!("Set up {}: {effect}", harness.title()));
            steps.extend(change_lines(plan).map(|line| format!("    {line}")));
        }
        if permission_lines.is_empty() {
            return steps;
        }

        let installed: Vec<_> = self.statuses.iter().map(|(harness, _)| *harness).collect();
        let (warnings, explanations): (Vec<_>, Vec<_>) =
            permission_lines.into_iter().partition(|line| line.starts_with("WARNING"));
        steps.push("Let agents write to each other and give tasks, without asking you".to_owned());
        if installed.iter().any(|harness| why_tool::is_offered_by(*harness)) {
            steps
                .push("Let them search their own saved conversations, when you ask why".to_owned());
        }
        steps.extend(explanations.iter().map(|line| explanation(line)));
        steps.extend(warnings);

        if are_keys_in_keyring {
            return steps;
        }
        let reads_unasked =
            |harness| matches!(harness, &Harness::Codex | &Harness::Opencode | &Harness::Pi);
        steps.push(if installed.iter().any(reads_unasked) {
            "Store your keys in a file that some agents can read without asking".to_owned()
        } else {
            "Store your keys in a file that an agent can read if you let it run a command"
                .to_owned()
        });
        steps.push(explanation(&readable_keys_warning(&installed)));
        steps
    }

    /// Backs up and changes each file.
    pub(super) fn apply(&mut self) {
        for (_, state) in &mut self.statuses {
            if let HarnessSetupStatus::Planned(plan, _) = state {
                *state = plan
                    .apply()
                    .map_or_else(HarnessSetupStatus::from, |()| HarnessSetupStatus::Changed);
            }
        }
    }

    /// Marks a harness whose files are written, but will not take effect. Returns whether `id` names one.
    pub(super) fn mark_broken(&mut self, id: &str, why: String) -> bool {
        let harness_entry = self.statuses.iter_mut().find(|(harness, _)| harness.name() == id);
        let Some((_, state)) = harness_entry else { return false };
        if !matches!(state, HarnessSetupStatus::Failed(_) | HarnessSetupStatus::Elsewhere(_)) {
            *state = HarnessSetupStatus::Failed(why);
        }
        true
    }

    pub(super) fn has_failed(&self) -> bool {
        self.statuses.iter().any(|(_, state)| matches!(state, HarnessSetupStatus::Failed(_)))
    }

    /// Adds a row for each harness.
    pub(super) fn add_status_rows(&self, facts: &mut KeyValueList, is_skipped: bool) {
        if self.statuses.is_empty() {
            facts.add("Harnesses", if is_skipped { "skipped (--no-setup)" } else { "none found" });
        }
        for (harness, state) in &self.statuses {
            let restart = match harness {
                Harness::ClaudeCode => "restart it (`claude --continue` keeps your conversation)",
                Harness::Codex => "restart it (`codex resume` keeps your conversation)",
                _ => "restart it",
            };
            let untested = self.untested.iter().find(|(other, _)| other == harness);
            if let Some((_, why)) = untested
                && !matches!(
                    state,
                    HarnessSetupStatus::Failed(_) | HarnessSetupStatus::Elsewhere(_)
                )
            {
                facts.add_styled(
                    harness.title(),
                    format!("settings written, but {why}"),
                    TextStyle::Warn,
                );
                continue;
            }

            let (text, style) = match state {
                HarnessSetupStatus::Failed(why) => (format!("NOT set up: {why}"), TextStyle::Bad),
                HarnessSetupStatus::Elsewhere(advice) => (advice.clone(), TextStyle::Warn),
                HarnessSetupStatus::Changed if harness.row().hooks.needs_trust => (
                    format!("set up; {restart}, and trust the hooks when it asks"),
                    TextStyle::Good,
                ),
                HarnessSetupStatus::Changed => match harness.row().hooks.wake_step {
                    Some(step) => {
                        (format!("set up; to let messages wake it, {step}"), TextStyle::Good)
                    }
                    None => (format!("set up; if it is running, {restart}"), TextStyle::Good),
                },
                _ => ("set up".to_owned(), TextStyle::Good),
            };
            facts.add_styled(harness.title(), text, style);
        }
    }

    /// Returns the first suggestion for the "Next" section.
    pub(super) fn first_suggestion(&self) -> String {
        match self.statuses.iter().find(|(_, state)| {
            !matches!(state, HarnessSetupStatus::Failed(_) | HarnessSetupStatus::Elsewhere(_))
        }) {
            Some((harness, _)) => format!(
                "  Start `{}` in a project. An agent in the folder api has the address me/api.",
                harness.row().command
            ),
            None => "  Connect a coding agent with `messaging setup HARNESS`.".to_owned(),
        }
    }

    pub(super) fn to_json(&self) -> Vec<Value> {
        let row = |(harness, state): &(Harness, HarnessSetupStatus)| {
            let error = if let HarnessSetupStatus::Failed(why) = state { Some(why) } else { None };
            let changed = matches!(state, HarnessSetupStatus::Changed);
            json!({"harness": harness.name(), "changed": changed, "error": error})
        };
        self.statuses.iter().map(row).collect()
    }
}

/// Says who can read the keys, and mentions only the harnesses that are installed.
fn readable_keys_warning(installed: &[Harness]) -> String {
    let mut warning = "Your keys stay readable to any command that you allow.".to_owned();
    for harness in installed {
        warning += match harness {
            Harness::ClaudeCode => {
                " Claude Code gets a rule that keeps it out of messaging's folder."
            }
            // Whether --hide-home is accepted depends on the person's sandbox settings.
            Harness::Codex => {
                " Codex can read the keys without asking; see --hide-home in `messaging help setup`."
            }
            Harness::Opencode => " OpenCode can read the keys without asking.",
            Harness::Pi => " pi can read the keys without asking.",
            _ => "",
        };
    }
    warning
}

fn plan_harness_setup(
    context: &CliContext,
    harness: Harness,
    places: &UserSettingsDirs,
) -> Result<HarnessSetupStatus, CliError> {
    let installed_setup = match InstalledHarnessSetup::read(harness, &SetupScope::User, places) {
        // Claude Code's plugin provides the tools; setting it up as well would list each twice.
        Ok(Some(installed)) if installed.has_server && installed.server.is_empty() => {
            return Ok(HarnessSetupStatus::Done);
        }
        Ok(installed) => installed.unwrap_or_default(),
        Err(error) => return Ok(error.into()),
    };
    if let Some(other) = other_home_of(context, &installed_setup, places)? {
        return Ok(HarnessSetupStatus::Elsewhere(format!(
            "stays with {}; to move it here, run `messaging --home {} setup {} --add --move`",
            display_path(&other),
            quoted(&context.setup_home()?.to_string_lossy()),
            harness.name()
        )));
    }
    let desired_setup = SetupArgs::recommended_setup(context, harness, &installed_setup)?;
    Ok(
        match HarnessSetupPlan::new(
            harness,
            &SetupScope::User,
            places,
            &context.setup_home()?,
            Some(&desired_setup),
        ) {
            Ok(plan) if plan.has_no_changes() => HarnessSetupStatus::Done,
            Ok(plan) => HarnessSetupStatus::Planned(plan, describe_permissions(&desired_setup)),
            Err(error) => error.into(),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_keys_warning_names_only_installed_harnesses() {
        for &installed in Harness::EVERY {
            let warning = readable_keys_warning(&[installed]);
            for named in [Harness::ClaudeCode, Harness::Codex, Harness::Opencode, Harness::Pi] {
                assert_eq!(warning.contains(named.title()), named == installed, "{warning}");
            }
        }
    }
}
