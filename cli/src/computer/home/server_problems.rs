//! Finds what keeps a home's daemon, judge, tau hub or SCP server from working, without using the network.

use std::path::Path;

use messaging_runtime::{command, files, program};
use messaging_tau_hub::status::TauHubStatus;
use messaging_tau_hub::{TauEnvironment, TauNode};

use crate::computer::config_file::ConfigFile;

/// Says what a restore has left out of the folder `tau`, and what to do.
pub(crate) fn missing_tau_data(home: &Path) -> Option<(&'static str, &'static str)> {
    match TauNode::open(home, TauEnvironment::read()).ok()? {
        None => home.join("tau/identity.json").exists().then_some((
            "tau is off, because its keys are here but tau/settings.json is missing",
            "put the whole folder `tau` back, or run `messaging tau init --name NAME`.",
        )),
        Some(node) if node.find_identity().ok()?.is_none() => Some((
            "tau/identity.json is missing",
            "put it and tau/token back from a backup with keys, and run `messaging daemon restart`.",
        )),
        Some(node) => node.has_lost_contacts().ok()?.then_some((
            "your contacts were lost with tau/tau.db, so their mail is dropped",
            "put that file back, or run `messaging tau add ADDRESS` for each contact.",
        )),
    }
}

/// Says why tau mail does not arrive.
pub(crate) fn tau_problem(home: &Path) -> Option<String> {
    if let Some((problem, remedy)) = missing_tau_data(home) {
        return Some(format!("{problem}; {remedy}"));
    }

    let node = TauNode::open(home, TauEnvironment::read()).transpose()?;
    match node.and_then(|node| TauHubStatus::read(&node)) {
        Ok(status) => status.last_error,
        Err(error) => Some(error.message),
    }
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

/// The free space, in bytes, below which the database cannot work.
pub(crate) const MIN_FREE_BYTES: u64 = 1 << 20;

pub(crate) fn is_disk_full(home: &Path) -> bool {
    files::free_bytes(home).is_some_and(|bytes| bytes < MIN_FREE_BYTES)
}

/// Returns the program of a setting that names a command, if the daemon cannot or would not run it.
pub(crate) fn unusable_program(home: &Path, setting: &[&str]) -> Option<String> {
    let argv = ConfigFile::read(home).ok()?.get(setting).ok()??;
    let is_usable = |path| command::check_program(path).is_ok() && program::is_executable(path);
    argv[0].as_str().filter(|path| !is_usable(Path::new(*path))).map(str::to_owned)
}
