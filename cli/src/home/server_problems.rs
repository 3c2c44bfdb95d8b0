//! Finds what keeps a home's tau hub or SCP server from working, without using the network.

use std::path::Path;

use messaging_tau_hub::status::TauHubStatus;
use messaging_tau_hub::{TauEnvironment, TauNode};

use crate::config_file::ConfigFile;

/// Says what a restore has left out of the folder `tau`, and what to do.
pub(crate) fn missing_tau_data(home: &Path) -> Option<(&'static str, &'static str)> {
    match TauNode::open(home, TauEnvironment::read()).ok()? {
        None => home.join("tau/identity.json").exists().then_some((
            "tau is off, because its keys are here but tau/settings.json is missing",
            "put the whole folder `tau` back, or run `messaging tau init`.",
        )),
        Some(node) => node.has_lost_contacts().ok()?.then_some((
            "your contacts were lost with tau/tau.db, so their mail is dropped",
            "put that file back, or run `messaging tau add` for each contact.",
        )),
    }
}

/// Says why tau mail does not arrive.
pub(crate) fn tau_problem(home: &Path) -> Option<String> {
    if let Some((problem, remedy)) = missing_tau_data(home) {
        return Some(format!("{problem}; {remedy}"));
    }
    let node = TauNode::open(home, TauEnvironment::read()).ok()??;
    TauHubStatus::read(&node).ok()?.last_error
}

/// Says why the policy stops a running SCP server, or keeps the daemon's own from starting.
pub(crate) fn scp_policy_error(home: &Path) -> Option<String> {
    let servers = messaging_scp::servers(home);
    if !servers.is_empty() {
        return servers.iter().find_map(|server| server["policyError"].as_str()).map(str::to_owned);
    }
    let protocol = ConfigFile::read(home).ok()?.get(&["scp", "serve"]).ok()??;
    messaging_scp::policy_error(protocol.as_str()?)
}
