//! Checks this device's address on the tau network: the token, the clock, the published card as
//! others see it, and the local hub's connection.

use std::path::Path;
use std::time::SystemTime;

use messaging_tau_hub::settings::TauMailWaitMode;
use messaging_tau_hub::spine::TauSpineHealthReport;
use messaging_tau_hub::status::{TauHubFetchState, TauHubStatus};
use messaging_tau_hub::{TauEnvironment, TauHubError, TauNode};

use crate::computer::health::DoctorCheck;

const INIT: &str = "run `messaging tau init --name NAME` again.";

/// Runs the tau checks. There are none for a home without tau.
pub(super) async fn run_tau_checks(home: &Path) -> Vec<DoctorCheck> {
    let mut checks = Vec::new();
    if let Err(error) = run(home, &mut checks).await {
        checks.push(failed_check("tau", error));
    }
    checks
}

async fn run(home: &Path, checks: &mut Vec<DoctorCheck>) -> Result<(), TauHubError> {
    let Some(node) = TauNode::open(home, TauEnvironment::read())? else { return Ok(()) };
    if !node.settings()?.enabled {
        checks.push(DoctorCheck::ok("tau", "turned off"));
        return Ok(());
    }
    let Some(spine) = node.spine_client(None, None)? else {
        checks.push(DoctorCheck::warn(
            "tau",
            "no spine is set up",
            "run `messaging tau init --name NAME --spine URL --token-file FILE`.",
        ));
        return Ok(());
    };
    match spine.health().await {
        Ok(health) => {
            checks.push(DoctorCheck::ok(
                "tau_token",
                format!("the spine of {} accepts it", health.address),
            ));
            checks.extend(check_clock(&health));
            checks.push(
                check_card(&node, &health)
                    .await
                    .unwrap_or_else(|error| failed_check("tau_card", error)),
            );
        }
        Err(error) => checks.push(failed_check("tau_token", error)),
    }
    checks.push(check_hub_link(&TauHubStatus::read(&node)?));
    Ok(())
}

/// Checks the clock against the spine (the tau server), which refuses an envelope whose time is
/// more than five minutes off.
fn check_clock(health: &TauSpineHealthReport) -> Option<DoctorCheck> {
    let skew_seconds = SystemTime::now()
        .duration_since(health.date?)
        .unwrap_or_else(|ahead| ahead.duration())
        .as_secs();
    let text = format!("this device's clock is {skew_seconds} s from the spine's");
    let remedy = "correct the clock that is wrong.";
    Some(match skew_seconds {
        0..60 => DoctorCheck::ok("tau_clock", "it agrees with the spine's"),
        60..=300 => DoctorCheck::warn("tau_clock", text, remedy),
        _ => DoctorCheck::fail("tau_clock", text, remedy),
    })
}

async fn check_card(
    node: &TauNode,
    health: &TauSpineHealthReport,
) -> Result<DoctorCheck, TauHubError> {
    let card = messaging_tau_hub::fetch_card(node, &health.address).await?;
    let own_identity = node.find_identity()?.ok_or_else(TauNode::not_set_up_error)?;
    Ok(
        if (card.sign_key, card.box_key) == (own_identity.sign_key(), Some(own_identity.box_key()))
        {
            DoctorCheck::ok("tau_card", format!("{} serves this device's keys", health.address))
        } else {
            DoctorCheck::fail(
                "tau_card",
                format!("{} serves other keys than this device's", health.address),
                INIT,
            )
        },
    )
}

fn check_hub_link(status: &TauHubStatus) -> DoctorCheck {
    match (status.state, &status.last_error) {
        (TauHubFetchState::Stopped, _) => DoctorCheck::fail(
            "tau_link",
            "the hub is not running",
            "run `messaging daemon restart`, and see logs/tau.log in messaging's folder.",
        ),
        (TauHubFetchState::Failed, error) => DoctorCheck::fail(
            "tau_link",
            format!("the hub has failed: {}", error.as_deref().unwrap_or_default()),
            INIT,
        ),
        (TauHubFetchState::Polling, Some(error)) => {
            DoctorCheck::warn("tau_link", error, "wait: the hub keeps trying.")
        }
        (TauHubFetchState::Polling, None) if status.link == Some(TauMailWaitMode::Poll) => {
            DoctorCheck::ok("tau_link", "the hub waits by long poll")
        }
        (TauHubFetchState::Polling, None) => {
            DoctorCheck::ok("tau_link", "the hub waits on the doorbell")
        }
    }
}

fn failed_check(id: &'static str, error: TauHubError) -> DoctorCheck {
    DoctorCheck::fail(id, error.message, error.next.as_deref().unwrap_or(INIT))
        .with_code(error.code.as_str())
}
