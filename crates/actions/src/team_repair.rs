//! Chooses the step that makes a team's device work again. `doctor` names it, and the simulator takes it.
//! Spec: §4 "Sequencing and forks", §8.9

use messaging_ipc::shapes::{Cause, DaemonStatus, RelayState};

/// What a person must do about a device that does not work in its team.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TeamRepair {
    /// Another computer runs with this device's keys.
    StopDuplicate,
    /// The relay's roster contradicts this device's.
    JoinAgain,
    /// The device lacks a key that it has published.
    ConfirmRestore,
    /// The host waits for absent members, and so refuses the new key of a restored one.
    StopWaiting,
    /// The device has hosted the team's relay, and no longer does.
    HostAgain,
}

impl TeamRepair {
    /// Returns the step that comes first. A new key cannot be published before the other two are done.
    #[must_use]
    pub fn of(status: &DaemonStatus) -> Option<Self> {
        let is_forked = status.relay_cause == Some(Cause::RosterForked)
            && status.relay.last_error_at >= status.relay.since;
        if status.twin_since.is_some() {
            Some(Self::StopDuplicate)
        } else if is_forked {
            Some(Self::JoinAgain)
        } else if status.has_hosted_relay.is_some()
            && status.hosts_relay.is_none()
            && status.relay.state != RelayState::Connected
        {
            Some(Self::HostAgain)
        } else if !status.blocked_members.is_empty() {
            Some(Self::StopWaiting)
        } else {
            status.missing_key_at.map(|_| Self::ConfirmRestore)
        }
    }

    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::StopDuplicate => {
                "find the other copy of this messaging folder and stop its daemon; then run `messaging daemon restart`."
            }
            Self::JoinAgain => {
                "compare `messaging team list` with an admin, who must repeat any removal that is missing there. If the host was restored or replaced, have them remove and invite you, and run `messaging join -`. If you are the only admin, run `messaging team host`."
            }
            Self::StopWaiting => {
                "if this computer was only asleep or off, run `messaging team finish-move`. Then have them run `messaging identity rotate-enc --restored` again."
            }
            Self::HostAgain => {
                "run `messaging team host`, and send the members the line that it prints."
            }
            Self::ConfirmRestore => {
                "if you restored this device, run `messaging identity rotate-enc --restored`. Until then, it rejects new messages. If you did not, somebody else has its keys: have an admin run `messaging team remove PERSON@DEVICE` for it."
            }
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
