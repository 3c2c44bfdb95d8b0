//! The warnings with which every form of the status begins.

use std::path::Path;

use messaging_actions::wording::describe_judge_failure;
use messaging_core::code::Code;
use messaging_ipc::shapes::{DaemonStatus, RelayState};
use messaging_runtime::hosting::HostedRelayConfig;

use super::StatusCommandData;
use crate::computer::home::server_problems;
use crate::error::CliError;
use crate::terminal::render::KeyValueList;
use crate::terminal::screen::TextStyle;

/// Lists why the disk, the hosted relay, tau or SCP does not work, each with its row's label.
pub(super) fn find_server_problems(
    home: &Path,
    status: &DaemonStatus,
) -> Vec<(&'static str, String)> {
    let mut problems = Vec::new();
    if server_problems::is_disk_full(home) {
        let text = "full, so no message can be sent or received; free some space";
        problems.push(("Disk", text.to_owned()));
    }
    if status.relay.state != RelayState::Connected
        && HostedRelayConfig::read(home).is_none()
        && HostedRelayConfig::stopped(home, status.relay.url.as_ref()).is_some()
    {
        let text = "this computer has stopped hosting the relay; run `messaging team host`";
        problems.push(("Host", text.to_owned()));
    }
    problems.extend(server_problems::tau_problem(home).map(|text| ("Tau", text)));
    problems.extend(server_problems::scp_policy_error(home).map(|text| ("SCP policy", text)));
    problems
}

impl StatusCommandData {
    /// Lists the warnings with which every form of the status begins.
    pub(crate) fn warning_rows(&self) -> KeyValueList {
        let mut facts = KeyValueList::default();
        for alarm in self.alarms() {
            facts.add_styled("Alarm", alarm, TextStyle::Bad);
        }
        if let Some(failure) = &self.status.judge_failure {
            facts.add_styled("Judge", describe_judge_failure(failure), TextStyle::Bad);
        }
        match &self.route_failure {
            Some(failure) if self.is_route_starting && failure.code == Code::RelayUnavailable => {
                facts.add_styled("Route", "connecting to the rendezvous server", TextStyle::Warn);
            }
            Some(CliError { message, remedy, .. }) => {
                facts.add_styled("Route", format!("{message}; {remedy}"), TextStyle::Bad);
            }
            None => {}
        }
        if let Some(text) = self.describe_move() {
            facts.add_styled("Moving", text, TextStyle::Warn);
        }
        for (label, problem) in &self.server_problems {
            facts.add_styled(label, problem, TextStyle::Bad);
        }
        if !self.not_set_up.is_empty() {
            let titles: Vec<_> = self.not_set_up.iter().map(|harness| harness.title()).collect();
            facts.add("Not set up", format!("{}; run `messaging init`", titles.join(", ")));
        }
        for advice in &self.channel_advice {
            facts.add_styled("Channel", advice, TextStyle::Warn);
        }
        for text in self.turned_off.iter().filter_map(|notice| notice.line.as_ref()) {
            facts.add_styled("Turned off", text, TextStyle::Warn);
        }
        facts
    }

    /// Names the devices that have yet to move to the team's new host.
    pub(crate) fn describe_move(&self) -> Option<String> {
        let names = self.awaited_devices.join(", ");
        (!names.is_empty()).then(|| {
            format!(
                "changes to the team wait for {names} to connect to the new or restored host, for up to a week"
            )
        })
    }
}
