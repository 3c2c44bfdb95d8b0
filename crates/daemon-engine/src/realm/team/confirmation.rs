//! Works out which of a team's devices are known to belong to the person whose name they have.
//! Spec: §4 "Confirmed devices"
//!
//! An admin can admit any keys under any name, so a name alone proves nothing. A device is *confirmed* if the person has
//! said so, on this device or on another confirmed one, or if a confirmed device of the same name invited it. The first
//! device of a colleague is what their name means, so it is confirmed too. Among the person's own devices an invitation
//! counts in both directions, since they accepted it themselves.
//!
//! For example, Ada invites `bob` twice. Bob's desk and the second computer do not take each other for Bob's until he has
//! confirmed them, and Carol's trust in Bob reaches only the desk.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use messaging_core::ids::{MachineId, RosterPerson};
use messaging_core::roster::{Op, Roster};
use messaging_store::{StoreError, StoreReader, StoreTx};

use super::RealmState;
use crate::store::{confirmed_devices, kv};

/// What this device knows besides the roster.
#[derive(Debug, Default)]
pub(super) struct Confirmations {
    this_device: Option<MachineId>,
    /// The devices that the person has confirmed.
    stated: BTreeSet<MachineId>,
    /// These count only here. Otherwise a device that upgrades late would confirm a newcomer for all the others.
    known_at_upgrade: BTreeSet<MachineId>,
    /// The result for the current roster, once it has been needed.
    confirmed: OnceCell<BTreeSet<MachineId>>,
}

impl Confirmations {
    pub(super) fn load(view: &StoreReader<'_>) -> Result<Self, StoreError> {
        Ok(Self {
            this_device: kv::machine(view)?,
            stated: confirmed_devices::stated(view)?,
            known_at_upgrade: confirmed_devices::known_at_upgrade(view)?,
            confirmed: OnceCell::new(),
        })
    }

    pub(super) fn on_roster_changed(&mut self) {
        self.confirmed.take();
    }

    fn work_out(&self, roster: &Roster) -> BTreeSet<MachineId> {
        let members = roster.entries().iter().filter_map(|entry| entry.op().admits());
        let names: BTreeMap<_, _> =
            members.map(|member| (member.machine, &member.person)).collect();
        let own_name = self.this_device.and_then(|device| names.get(&device).copied());

        let mut confirmed = &self.stated | &self.known_at_upgrade;
        confirmed.extend(self.this_device);
        let mut inviters = BTreeMap::new();
        let mut device_counts: BTreeMap<&RosterPerson, usize> = BTreeMap::new();
        // Each pair is a device, and one that is confirmed if that is.
        let mut vouchings = Vec::new();
        for entry in roster.entries() {
            let (member, inviter) = match entry.op() {
                Op::InviteCreate { invite_id, .. } => {
                    inviters.insert(invite_id, entry.by());
                    continue;
                }
                Op::MemberRemove { machine } => {
                    if let Some(count) =
                        names.get(machine).and_then(|name| device_counts.get_mut(name))
                    {
                        *count = count.saturating_sub(1);
                    }
                    continue;
                }
                Op::Genesis { founder, .. } => (founder, None),
                Op::MemberAdd { member } => (member, Some(entry.by())),
                Op::InviteRedeem { invite_id, member, .. } => {
                    (member, inviters.get(invite_id).copied())
                }
                Op::MemberRole { .. } | Op::MemberRekey { .. } | Op::InviteRevoke { .. } => {
                    continue;
                }
            };

            let is_own_name = own_name == Some(&member.person);
            let count = device_counts.entry(&member.person).or_default();
            *count += 1;
            if *count == 1 && !is_own_name {
                confirmed.insert(member.machine);
            }
            if let Some(inviter) = inviter
                && names.get(inviter) == Some(&&member.person)
            {
                vouchings.push((*inviter, member.machine));
                vouchings.extend(is_own_name.then_some((member.machine, *inviter)));
            }
        }

        while let Some((_, device)) = vouchings
            .iter()
            .find(|(voucher, device)| confirmed.contains(voucher) && !confirmed.contains(device))
        {
            confirmed.insert(*device);
        }
        confirmed
    }
}

impl RealmState {
    /// Whether a device is known to belong to the person whose name it has. In a key directory, each does.
    pub(crate) fn is_confirmed(&self, device: &MachineId) -> bool {
        self.as_team().is_none_or(|team| {
            let known = &team.confirmations;
            known.confirmed.get_or_init(|| known.work_out(&team.roster)).contains(device)
        })
    }

    /// Records that a device is confirmed. Returns false if it was already.
    pub(crate) fn confirm(
        &mut self,
        tx: &mut StoreTx<'_>,
        device: &MachineId,
    ) -> Result<bool, StoreError> {
        let is_new = !self.is_confirmed(device);
        if is_new && let Some(team) = self.as_team_mut() {
            confirmed_devices::add(tx, device)?;
            team.confirmations.stated.insert(*device);
            team.confirmations.confirmed.take();
        }
        Ok(is_new)
    }

    /// Lists the stated confirmations that the person's other devices need, which are those of names with several devices.
    pub(crate) fn stated_confirmations(&self) -> BTreeSet<MachineId> {
        let stated = self.as_team().into_iter().flat_map(|team| &team.confirmations.stated);
        let has_namesake = |machine: &&MachineId| {
            self.device(machine).is_some_and(|device| self.devices_of(&device.person).count() > 1)
        };
        stated.filter(has_namesake).copied().collect()
    }
}
