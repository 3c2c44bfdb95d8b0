//! Keeps a second daemon out of a home on a file system whose locks do not work across computers.
//! It uses a claim file, which only one daemon can create.
//! Spec: §8.1
//!
//! Another computer's claim never expires, because that computer may be asleep and would continue
//! writing when it wakes.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use messaging_core::peer_text::one_line;
use messaging_runtime::ancestry::{self, ProcessIdentity};
use messaging_runtime::{files, process};
use serde::{Deserialize, Serialize};

use crate::exit::DaemonStartError;

/// The file `run/messagingd.owner`, which is removed when this is dropped.
#[derive(Debug)]
pub(super) struct HomeClaimFile(PathBuf);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct HomeClaimOwner {
    host: String,
    /// The scope in which the process id is valid: the boot id, a space, and the container.
    world: String,
    process: Option<ProcessIdentity>,
    /// Whether the daemon sees the home on a shared file system.
    shared: bool,
}

impl HomeClaimFile {
    /// Claims the home whose locks this process holds.
    pub(super) fn take(home: &Path) -> Result<Self, DaemonStartError> {
        let path = home.join("run/messagingd.owner");
        let claim_owner = HomeClaimOwner {
            host: process::host_name(),
            world: ancestry::pid_scope().unwrap_or_default(),
            process: ProcessIdentity::own(),
            shared: files::shared_kind(home).is_some(),
        };
        if let Ok(bytes) = std::fs::read(&path) {
            match serde_json::from_slice::<HomeClaimOwner>(&bytes) {
                Ok(other) if other.may_run(&claim_owner) => {
                    return Err(DaemonStartError::Claimed { host: one_line(&other.host, 64) });
                }
                // Another daemon may be writing the file right now.
                Err(_) if claim_owner.shared => {
                    return Err(DaemonStartError::Claimed { host: "another computer".to_owned() });
                }
                _ => std::fs::remove_file(&path).map_err(super::lock_io_error)?,
            }
        }
        match files::write_new(&path, &serde_json::to_vec(&claim_owner).unwrap_or_default()) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                Err(DaemonStartError::Owned { pid: None })
            }
            Err(error) if claim_owner.shared => Err(super::lock_io_error(error)),
            // A full local disk must not keep the daemon from starting.
            _ => Ok(Self(path)),
        }
    }
}

impl Drop for HomeClaimFile {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

impl HomeClaimOwner {
    /// Whether the daemon that wrote this claim may still be running, although `me` holds the
    /// locks.
    fn may_run(&self, me: &Self) -> bool {
        let is_same_boot = self.world.split(' ').next() == me.world.split(' ').next();
        if !self.shared && !me.shared {
            false
        } else if self.host != me.host {
            true
        } else if self.world == me.world {
            self.process.is_some_and(|process| process.is_running())
        } else {
            is_same_boot
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_holds_where_either_side_is_shared_until_its_process_is_known_to_be_gone() {
        let me = HomeClaimOwner {
            host: "desk".into(),
            world: "boot ns".into(),
            process: ProcessIdentity::own(),
            shared: true,
        };
        let local = HomeClaimOwner { shared: false, ..me.clone() };
        let dead = HomeClaimOwner {
            process: me
                .process
                .map(|process| ProcessIdentity { start: process.start + 1, ..process }),
            ..me.clone()
        };
        for (other, may_run) in [
            (me.clone(), true),
            (local.clone(), true),
            (dead.clone(), false),
            (HomeClaimOwner { host: "laptop".into(), ..dead.clone() }, true),
            (HomeClaimOwner { world: "boot container".into(), ..dead }, true),
            (HomeClaimOwner { world: "earlier ns".into(), ..me.clone() }, false),
        ] {
            assert_eq!(other.may_run(&me), may_run, "{other:?}");
            assert_eq!(other.may_run(&local), may_run && other.shared, "{other:?}");
        }
    }
}
