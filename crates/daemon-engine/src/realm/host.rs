//! Supports a supervising host, which authorises the person's calls and names its agents' sessions.
//! Spec: §8.11
//!
//! A grant is spent in the same transaction as the call that it admits, so it counts exactly once
//! despite crashes and failed writes.

mod grants;
mod tickets;

use std::collections::BTreeMap;

use messaging_core::directory::DeviceKind;
use messaging_core::host_grant::ActionKey;
use messaging_core::ids::Label;
use messaging_core::time::Ms;

use crate::turn::input::ConnId;

pub(crate) use grants::Access;
pub(crate) use tickets::{LAPSED, check_key, predecessor};

/// The host of a daemon, as its start names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Host {
    /// The key that verifies its grants and tickets.
    pub action_key: ActionKey,
    /// This device's label, which overrides a call's.
    pub label: Label,
    /// This device's kind, which overrides a call's.
    pub kind: DeviceKind,
}

/// The host, and which connections it speaks on.
#[derive(Debug)]
pub(crate) struct Supervisor {
    host: Host,
    /// Grants of host scope by their names: the connection that presented each first, and until when it may again. Memory only:
    /// after a restart none of them counts.
    bound: BTreeMap<String, (ConnId, Ms)>,
}

impl Supervisor {
    pub(crate) fn new(host: Host) -> Self {
        Self { host, bound: BTreeMap::new() }
    }

    /// This device's label and kind.
    pub(crate) fn names(&self) -> (Option<Label>, Option<DeviceKind>) {
        (Some(self.host.label.clone()), Some(self.host.kind))
    }
}

#[cfg(test)]
mod tests;
