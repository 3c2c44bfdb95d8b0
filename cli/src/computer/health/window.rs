//! Says what each open window does with a colleague's request, from what that window has really done.
//! Spec: §11 "Requests in the window"

use std::path::Path;

use messaging_core::ids::SessionName;
use messaging_harness::session_facts::{SessionFact, SessionFacts};
use messaging_harness::table::Harness;
use messaging_ipc::methods::people::AgentView;

use super::DoctorCheck;
use crate::computer::config_file::check::{ConfigCheckOutcome, check_file};
use crate::context::CliContext;

/// The daemon's settings for windows.
struct WindowSettings {
    has_lines: bool,
    has_forms: bool,
}

/// Checks the open windows of one harness.
pub(super) fn check_open_windows(
    context: &CliContext,
    agents: &[AgentView],
    harness: Harness,
    has_form_hooks: bool,
) -> Vec<DoctorCheck> {
    let (Ok(home), Ok(place)) = (context.home(), context.socket_location()) else {
        return Vec::new();
    };
    if !harness.has_hook_before_tool() {
        return Vec::new();
    }
    let settings = WindowSettings::read(&home);

    let mut checks = Vec::new();
    for AgentView { agent, .. } in agents {
        let Some(facts) = SessionFacts::of_agent(&place, agent) else { continue };
        checks.push(settings.check_window(harness, agent, &facts, has_form_hooks));

        if facts.has(SessionFact::ShellPrints) {
            let effect = if harness == Harness::Codex && facts.has(SessionFact::ShellPrintsBracket)
            {
                "Codex takes it for broken JSON, and may stop every tool call"
            } else {
                "Messages wait for the end of a turn, and only the window can answer its permission prompts"
            };
            let message = format!("the shell of {agent}'s hooks prints text. {effect}");
            let remedy = "make ~/.zshenv, or the file in BASH_ENV or CLAUDE_CODE_SHELL_PREFIX, print only in an interactive shell.";
            checks
                .push(DoctorCheck::warn(harness.name(), message, remedy).with_code("shell_prints"));
        }
    }
    checks
}

impl WindowSettings {
    fn read(home: &Path) -> Self {
        match check_file(&home.join("config.json")) {
            Ok(ConfigCheckOutcome::Valid { shows_window_lines, shows_window_forms, .. }) => {
                Self { has_lines: shows_window_lines, has_forms: shows_window_forms }
            }
            _ => Self { has_lines: true, has_forms: true },
        }
    }

    fn check_window(
        &self,
        harness: Harness,
        agent: &SessionName,
        facts: &SessionFacts,
        has_form_hooks: bool,
    ) -> DoctorCheck {
        if facts.has(SessionFact::HookRan) {
            let line = self.describe_line(harness, facts);
            let form = self.describe_form(harness, facts, has_form_hooks);
            DoctorCheck::ok(
                harness.name(),
                format!("in {agent}, a request shows {line} and {form}"),
            )
        } else if facts.has(SessionFact::HooksWrapped) {
            let message = format!(
                "CLAUDE_CODE_SHELL_PREFIX hides the agent {agent} from our hooks, so it sees messages only when it calls a \
                 messaging tool"
            );
            let remedy = format!("end that script with `exec`, and restart {}.", harness.title());
            DoctorCheck::warn(harness.name(), message, remedy).with_code("hooks_wrapped")
        } else {
            DoctorCheck::ok(harness.name(), format!("no hook has run in {agent} so far"))
        }
    }

    fn describe_line(&self, harness: Harness, facts: &SessionFacts) -> &'static str {
        if !self.has_lines {
            "no line (window.line is false)"
        } else if facts.has(SessionFact::LineStartedTurn) {
            "a line in the next turn (this version would call the model for an earlier one)"
        } else if facts.has(SessionFact::WaiterShowsLines) {
            "a line"
        } else if harness.row().hooks.shows_lines && !facts.has(SessionFact::ShellPrints) {
            "a line in the next turn"
        } else {
            "no line"
        }
    }

    fn describe_form(
        &self,
        harness: Harness,
        facts: &SessionFacts,
        has_form_hooks: bool,
    ) -> String {
        let obstacle = if !harness.has_form() {
            return "no form".to_owned();
        } else if !self.has_forms {
            Some("window.form is false")
        } else if !has_form_hooks {
            Some("it needs all the hooks of --wake")
        } else {
            facts.form_obstacle()
        };
        obstacle.map_or("a form".to_owned(), |why| format!("no form ({why})"))
    }
}
