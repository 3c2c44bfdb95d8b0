//! Tells the person why their device does not work in its team, and what to do.
//! Spec: §4 "Sequencing and forks", §8.9

use messaging_ipc::shapes::{Cause, DaemonStatus, RelayState, TeamRepair};

/// Returns the advice for a step.
#[must_use]
pub const fn describe_repair(repair: TeamRepair) -> &'static str {
    match repair {
        TeamRepair::StopDuplicate => {
            "find the other copy of this messaging folder and stop its daemon; then run `messaging daemon restart`."
        }
        TeamRepair::JoinAgain => {
            "compare `messaging team list` with an admin, who must repeat any removal that is missing there. If the host was restored or replaced, have them remove and invite you, and run `messaging join -`. If you are the only admin, run `messaging team host`."
        }
        TeamRepair::StopWaiting => {
            "if this computer was only asleep or off, run `messaging team finish-move`. Then have them run `messaging identity rotate-enc --restored` again."
        }
        TeamRepair::HostAgain => {
            "run `messaging team host`, and send the members the line that it prints."
        }
        TeamRepair::ConfirmRestore => {
            "if you restored this device, run `messaging identity rotate-enc --restored`. Until then, it rejects new messages. If you did not, somebody else has its keys: have an admin run `messaging team remove PERSON@DEVICE` for it."
        }
    }
}

/// Says whose computer keeps this device offline, if a member hosts the relay and nothing else is at fault.
#[must_use]
pub fn describe_silent_host(status: &DaemonStatus) -> Option<String> {
    // A removed device has no identity, and one of two copies is disconnected by a relay that does answer.
    if status.relay.state == RelayState::Connected
        || status.identity.is_none()
        || status.twin_since.is_some()
    {
        return None;
    }

    match (&status.relay_host, status.relay_cause) {
        (Some(host), None | Some(Cause::HostSilent)) => {
            let is_own = status.identity.as_ref().is_some_and(|me| me.person == *host);
            let computer = if is_own {
                "your other computer".to_owned()
            } else {
                format!("{host}'s computer")
            };
            Some(format!("{computer} carries the team's messages, and does not answer"))
        }
        (None, Some(Cause::HostSilent)) => {
            Some("the computer that carries the team's messages does not answer".to_owned())
        }
        _ => None,
    }
}
