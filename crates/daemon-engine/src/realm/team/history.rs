//! Derives device histories from the roster.
//! Spec: §8.2 "Devices", "Device alerts"

use std::collections::BTreeMap;
use std::sync::Arc;

use messaging_core::ids::{Label, MachineId};
use messaging_core::roster::{Entry, Op, Role};
use messaging_ipc::shapes::{NoticeChange, NoticeDevice, Removal, RemovalReason, Vouch};

use super::TeamRealmState;
use crate::realm::{DeviceHistoryChange, DeviceHistoryEvent, DeviceMembershipSpan};

impl TeamRealmState {
    /// Returns every current or former device of the team, by id. Cost: one scan of the chain.
    pub(in crate::realm) fn device_spans(&self) -> BTreeMap<MachineId, DeviceMembershipSpan> {
        let mut spans: BTreeMap<MachineId, DeviceMembershipSpan> = BTreeMap::new();
        for entry in self.roster.entries() {
            if let Some(member) = entry.op().admits() {
                let membership_span = DeviceMembershipSpan {
                    machine: member.machine,
                    person: (&member.person).into(),
                    label: member.label.clone(),
                    kind: None,
                    vouch: Vouch::Roster,
                    via: None,
                    approver: None,
                    since: entry.ts(),
                    founder: matches!(entry.op(), Op::Genesis { .. }),
                    removed: None,
                };
                spans.insert(member.machine, membership_span);
            } else if let Op::MemberRemove { machine } = entry.op()
                && let Some(stay) = spans.get_mut(machine)
            {
                let signer = *entry.by();
                let reason =
                    if signer == *machine { RemovalReason::Own } else { RemovalReason::Removed };
                stay.removed = Some(Removal { at: entry.ts(), reason, by: Some(signer) });
            }
        }
        spans
    }

    /// Returns the sequence number of the entry that admitted a device.
    pub(in crate::realm) fn admission_position(&self, machine: &MachineId) -> Option<u64> {
        let admits_device = |entry: &&Arc<Entry>| {
            entry.op().admits().is_some_and(|member| member.machine == *machine)
        };
        self.roster.entries().iter().rev().find(admits_device).map(|entry| entry.seq())
    }

    /// Lists the device and role changes after position `place` for the person who owns the device
    /// `own`.
    pub(in crate::realm) fn events_after(
        &self,
        place: u64,
        own: &MachineId,
    ) -> Vec<DeviceHistoryEvent> {
        let reportable_changes: Vec<_> = self
            .roster
            .entries_after(Some(place))
            .iter()
            .filter(|entry| entry.by() != own)
            .filter_map(|entry| {
                device_change(entry.op()).map(|(what, machine)| (entry, what, machine))
            })
            .filter(|(_, what, machine)| {
                machine != own || matches!(what, RosterChangeKind::Role(_))
            })
            .collect();
        if reportable_changes.is_empty() {
            return Vec::new();
        }
        let spans = self.device_spans();
        let Some(DeviceMembershipSpan { person, .. }) = spans.get(own) else { return Vec::new() };
        let to_event = |(entry, what, machine): (&Arc<Entry>, RosterChangeKind, MachineId)| {
            let span = spans.get(&machine).filter(|stay| stay.person == *person)?;
            let is_by_own_person =
                spans.get(entry.by()).is_some_and(|author| author.person == *person);
            let label = span.label.clone();
            let change = match what {
                // The person has just asked for this, so an alert would only alarm them.
                RosterChangeKind::Role(Role::Admin) if machine == *own && is_by_own_person => {
                    return None;
                }
                RosterChangeKind::Device(change) => {
                    DeviceHistoryChange::Device(to_notice_device(change, machine, label, entry))
                }
                RosterChangeKind::Role(role) => DeviceHistoryChange::Role(label, role),
            };
            Some(DeviceHistoryEvent { place: entry.seq(), change })
        };
        reportable_changes.into_iter().filter_map(to_event).collect()
    }
}

#[derive(Clone, Copy, Debug)]
enum RosterChangeKind {
    Device(NoticeChange),
    Role(Role),
}

/// Returns the change and device for an entry that adds or removes a device or changes its role.
/// The genesis does not count as an addition.
fn device_change(op: &Op) -> Option<(RosterChangeKind, MachineId)> {
    match op {
        Op::MemberAdd { member } | Op::InviteRedeem { member, .. } => {
            Some((RosterChangeKind::Device(NoticeChange::Added), member.machine))
        }
        Op::MemberRemove { machine } => {
            Some((RosterChangeKind::Device(NoticeChange::Removed), *machine))
        }
        Op::MemberRole { machine, role } => Some((RosterChangeKind::Role(*role), *machine)),
        Op::Genesis { .. }
        | Op::MemberRekey { .. }
        | Op::InviteCreate { .. }
        | Op::InviteRevoke { .. } => None,
    }
}

/// Describes a team device for a notification. Team devices have no kind and no successor.
fn to_notice_device(
    change: NoticeChange,
    device: MachineId,
    label: Label,
    entry: &Entry,
) -> NoticeDevice {
    NoticeDevice {
        change,
        device,
        label,
        kind: None,
        vouch: Vouch::Roster,
        via: None,
        approver: None,
        replaces: None,
        current: false,
        remove: None,
        at: entry.ts(),
    }
}
