//! Chooses the step that makes a team's device work again. `doctor` names it, and the simulator takes it.
//! Spec: §4 "Sequencing and forks", §8.9

use super::{Cause, DaemonStatus, RelayState};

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
}
