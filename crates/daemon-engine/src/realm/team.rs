//! Holds a team's verified roster, its online members and its alarms.
//! Spec: §4, §5 "Roster head check"
//!
//! An entry is applied and stored in one step. After a failed write the roster is reloaded.

mod confirmation;
mod divergence;
mod entries;
mod history;

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::ids::MachineId;
use messaging_core::realm::Anchor;
use messaging_core::roster::{Member, Roster, RosterHead};
use messaging_core::time::Mono;
use messaging_store::{StoreError, StoreReader};

use super::{DeviceRekeyInfo, RealmAuthority, RealmDevice, RealmState};
use crate::store::roster;

use confirmation::Confirmations;
pub(crate) use divergence::{DivergenceAlarm, raise as raise_divergence};
pub(crate) use entries::{CUT_OFF, RosterEntryOutcome, adopt_roster, handle_entry};

/// A team.
#[derive(Debug, Default)]
pub(super) struct TeamRealmState {
    roster: Roster,
    /// The other members that the relay says are connected.
    online: BTreeSet<MachineId>,
    /// Members that claimed a roster head that the relay did not provide. Sending is paused until
    /// this device's roster reaches that head.
    ahead: BTreeMap<MachineId, WithheldRosterHead>,
    /// The active alarms, as stored.
    divergence: Vec<DivergenceAlarm>,
    confirmations: Confirmations,
}

/// A head that a member claimed and the relay did not provide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct WithheldRosterHead {
    seq: u64,
    /// When the relay last failed to provide it.
    at: Mono,
}

impl From<&Member> for RealmDevice {
    fn from(member: &Member) -> Self {
        Self {
            machine: member.machine,
            enc: member.enc,
            xwing: None,
            is_marked: false,
            person: (&member.person).into(),
            label: member.label.clone(),
            role: member.role,
        }
    }
}

/// Operations of a team realm. They do nothing in other realms.
impl RealmState {
    /// Returns the verified roster.
    pub(crate) fn team_roster(&self) -> Option<&Roster> {
        self.as_team().map(|team| &team.roster)
    }

    /// Returns the roster's head.
    pub(crate) fn head(&self) -> Option<RosterHead> {
        self.team_roster()?.head()
    }

    /// Returns the active divergence alarms, oldest first.
    pub(crate) fn divergence(&self) -> &[DivergenceAlarm] {
        self.as_team().map_or(&[], |team| &team.divergence)
    }

    /// Stores the relay's list of connected members.
    pub(crate) fn set_online(&mut self, online: impl IntoIterator<Item = MachineId>) {
        if let Some(team) = self.as_team_mut() {
            team.online = online.into_iter().collect();
        }
    }

    /// Records that a member connected or disconnected.
    pub(crate) fn set_peer_online(&mut self, machine: MachineId, online: bool) {
        let Some(team) = self.as_team_mut() else { return };
        if online && team.roster.member(&machine).is_some() {
            team.online.insert(machine);
        } else {
            team.online.remove(&machine);
        }
    }

    /// Pauses sending until the roster reaches `seq`, or until `signer`, who claimed that head, is
    /// no longer a member.
    pub(crate) fn pause_sends_until_seq(&mut self, signer: MachineId, seq: u64, now: Mono) {
        let Some(team) = self.as_team_mut() else { return };
        if team.roster.member(&signer).is_some() {
            let claimed_head =
                team.ahead.entry(signer).or_insert(WithheldRosterHead { seq, at: now });
            claimed_head.seq = claimed_head.seq.max(seq);
            claimed_head.at = now;
        }
    }

    /// Whether the entries that this member claims were recently requested without success. This
    /// stops a member from causing a request with every message.
    pub(crate) fn was_recently_requested(&self, signer: &MachineId, now: Mono) -> bool {
        let ahead = self.as_team().and_then(|team| team.ahead.get(signer));
        ahead.is_some_and(|ahead| now.since(ahead.at) < ASK_AGAIN_MS)
    }

    fn as_team(&self) -> Option<&TeamRealmState> {
        match &self.authority {
            RealmAuthority::None | RealmAuthority::Directory(_) => None,
            RealmAuthority::Team(team) => Some(team),
        }
    }

    fn as_team_mut(&mut self) -> Option<&mut TeamRealmState> {
        match &mut self.authority {
            RealmAuthority::None | RealmAuthority::Directory(_) => None,
            RealmAuthority::Team(team) => Some(team),
        }
    }
}

/// The queries that every kind of realm supports.
impl TeamRealmState {
    /// Loads the stored team, or `None` if there is none.
    pub(super) fn load(view: &StoreReader<'_>) -> Result<Option<Self>, StoreError> {
        let roster = load_roster(view)?;
        if roster.head().is_none() {
            return Ok(None);
        }
        let divergence = divergence::load(view, &roster)?;
        let confirmations = Confirmations::load(view)?;
        Ok(Some(Self { roster, divergence, confirmations, ..Self::default() }))
    }

    /// Reloads the stored state, and returns whether the roster changed. A chain with the same head
    /// is the same chain, so it is not verified again. That matters because every failed call runs
    /// this while the disk is full.
    pub(super) fn reload(&mut self, view: &StoreReader<'_>) -> Result<bool, StoreError> {
        let current_head = self.roster.head().map(|head| (head.seq, head.hash));
        let reloaded_roster = if roster::last_seq_and_hash(view)? == current_head {
            None
        } else {
            Some(load_roster(view)?)
        };
        self.divergence = divergence::load(view, reloaded_roster.as_ref().unwrap_or(&self.roster))?;
        self.confirmations = Confirmations::load(view)?;
        let roster_changed = reloaded_roster.is_some();
        if let Some(roster) = reloaded_roster {
            self.roster = roster;
        }
        Ok(roster_changed)
    }

    pub(super) fn roster(&self) -> &Roster {
        &self.roster
    }

    pub(super) fn devices(&self) -> BTreeMap<MachineId, RealmDevice> {
        self.roster.members().map(|member| (member.machine, self.device(member))).collect()
    }

    fn device(&self, member: &Member) -> RealmDevice {
        RealmDevice { xwing: self.roster.xwing_key(&member.machine), ..member.into() }
    }

    pub(super) fn is_online(&self, machine: &MachineId) -> bool {
        self.online.contains(machine)
    }

    /// Whether a member has seen entries that this device has not.
    pub(super) fn is_behind(&self) -> bool {
        !self.ahead.is_empty()
    }

    pub(super) fn last_rekey(&self, machine: &MachineId) -> Option<DeviceRekeyInfo> {
        let rekey = self.roster.latest_rekey(machine)?;
        let entry = self.roster.entries().get(usize::try_from(rekey.seq).ok()?)?;
        Some(DeviceRekeyInfo { at: entry.ts(), by: rekey.by })
    }

    pub(super) fn anchor_predates_key(&self, anchor: &Anchor, machine: &MachineId) -> bool {
        match (self.roster.latest_rekey(machine), anchor) {
            (Some(rekey), Anchor::Roster { seq, .. }) => *seq < rekey.seq,
            _ => false,
        }
    }
}

fn load_roster(view: &StoreReader<'_>) -> Result<Roster, StoreError> {
    let entries = roster::entries(view)?;
    if entries.is_empty() {
        return Ok(Roster::new());
    }
    Roster::from_entries(&entries).map_err(|_| StoreError::Corrupt)
}

/// How long to wait before the same member can cause another request for roster entries, in ms. A
/// relay redelivers after ten seconds.
const ASK_AGAIN_MS: u64 = 5_000;
