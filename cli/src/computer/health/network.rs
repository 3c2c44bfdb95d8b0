//! Checks the daemon's settings for outgoing connections.
//! Spec: §11; decision 0024

use std::path::Path;

use crate::computer::health::DoctorCheck;
use crate::computer::network::{CLASSICAL_TLS, NetworkVariablesPlan, describe, has_classical_tls};
use crate::context::CliContext;

const ID: &str = "variables";

/// Compares this shell's proxy and certificate variables with the saved ones, if there are any or a
/// service would need them. An agent's shell is not compared, because its sandbox may set a proxy.
pub(super) fn check_network_variables(
    context: &CliContext,
    home: &Path,
    has_service: bool,
) -> Option<DoctorCheck> {
    if context.caller().is_agent() {
        return None;
    }

    let plan = NetworkVariablesPlan::new(home, &context.environment.network);
    let saved_variables = match &plan.saved {
        Ok(saved) => saved,
        Err(error) => {
            let message = format!("{error}, so the daemon does not start");
            let remedy = "run `messaging init`, which replaces or removes it.";
            return Some(DoctorCheck::fail(ID, message, remedy).with_code("network_damaged"));
        }
    };
    if saved_variables.is_empty() && !has_service {
        return None;
    }

    let saved_description =
        if saved_variables.is_empty() { "none".to_owned() } else { describe(saved_variables) };
    let differing_names = saved_variables.differences(&plan.wanted).join(", ");
    if differing_names.is_empty() {
        return (!saved_variables.is_empty())
            .then(|| DoctorCheck::ok(ID, format!("the service has {saved_description}")));
    }
    let message = format!(
        "this shell and the service differ in {differing_names}; the service has {saved_description} (a password is never shown)"
    );
    let next = "if this shell's are right, run `messaging init`, which saves them.";
    Some(DoctorCheck::warn(ID, message, next).with_code("network_differs"))
}

/// Warns while TLS is classical by the person's choice, which may have outlived its network.
pub(super) fn check_classical_tls(home: &Path) -> Option<DoctorCheck> {
    let remedy = "on another network, run `messaging config unset tls.postQuantum` and `messaging daemon restart`.";
    has_classical_tls(home)
        .then(|| DoctorCheck::warn("tls", CLASSICAL_TLS, remedy).with_code("tls_classical"))
}
