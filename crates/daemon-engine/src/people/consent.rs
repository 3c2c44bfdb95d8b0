//! Keeps the person's grants, and the requests that wait for their answer.
//! Spec: §6.9
//!
//! `access` applies the grants. [`holds`] and [`requests`] store what waits for approval,
//! and [`answers`] applies the person's answer. [`grants`] sets permissions, [`signers`] re-signs
//! those of a removed device, [`sync`] sends them to the person's other devices, and [`cards`] to
//! contacts. [`previews`] writes the previews.

pub(crate) mod answers;
pub(crate) mod approval;
pub(crate) mod cards;
pub(crate) mod confirming;
pub(crate) mod grants;
pub(crate) mod holds;
pub(crate) mod lifetime;
pub(crate) mod names;
pub(crate) mod outgoing;
mod previews;
pub(crate) mod requests;
pub(crate) mod signers;
pub(crate) mod sync;
pub(crate) mod views;

use messaging_core::payload::MessagePayload;
use messaging_core::time::Ms;

/// The in-memory state of consent.
#[derive(Debug)]
pub(crate) struct ConsentState {
    /// Whether the grants' signers and their synchronisation must be checked.
    due: bool,
    /// Whether one of the person's devices was removed. The others may then disagree, so each sends
    /// all its grants.
    parted: bool,
    /// When the rights of waiting mail must next be checked.
    pub(crate) recheck_at: Option<Ms>,
}

impl Default for ConsentState {
    fn default() -> Self {
        Self { due: true, parted: false, recheck_at: Some(Ms(0)) }
    }
}

impl ConsentState {
    /// Schedules a full check by [`signers::run_due`], after the realm changed or the relay
    /// connected.
    pub(crate) fn mark_due(&mut self) {
        self.due = true;
    }

    /// Has the rights of waiting mail checked before this input ends.
    pub(crate) fn recheck_mail(&mut self) {
        self.recheck_at = Some(Ms(0));
    }

    /// Records that one of this person's own devices left the team.
    pub(crate) fn on_own_device_left(&mut self) {
        self.parted = true;
        self.due = true;
    }
}

/// Returns the persons in a task request's delegation chain, root first. The chain is verified
/// separately, before anything is stored.
pub(crate) fn chain_persons(payload: &MessagePayload) -> Vec<&str> {
    let Some(chain) = &payload.delegation else { return Vec::new() };
    let root_person = chain.first().map(|grant| grant.from.person());
    root_person.into_iter().chain(chain.iter().map(|grant| grant.to.person())).collect()
}
