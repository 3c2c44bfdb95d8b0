//! A supervising host: it runs the daemon in the person's place, grants the calls that are the person's, and names the
//! sessions that its agents may register.
//! Spec: §8.11
//!
//! What admits a call is a row: a grant is spent in the same transaction as the call that it admits, so neither a crash nor a
//! failed write lets it count twice, or not at all.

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
    /// What its grants and tickets are verified with.
    pub action_key: ActionKey,
    /// This device's label, whatever a call says.
    pub label: Label,
    /// This device's kind, whatever a call says.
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
