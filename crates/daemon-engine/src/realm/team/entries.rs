//! Verifies and stores incoming roster entries, and applies their effects.
//! Spec: §4 "Sequencing and forks"

use messaging_core::code::{Code, Failure};
use messaging_core::ids::MachineId;
use messaging_core::roster::{Applied, Entry, EntryStanding, Live, Op, Roster};
use messaging_store::StoreError;
use serde_json::Value;

use super::{Confirmations, RealmState, TeamRealmState};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::changes::{on_device_added, on_device_removed};
use crate::membership::{appends, flows, host_wait};
use crate::people::notices::{self, NewAlert};
use crate::store::{self, evidence, kv, roster};
use crate::turn::ctx::TurnContext;

/// The outcome of a roster entry.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum RosterEntryOutcome {
    /// The entry is the new head.
    Applied,
    /// The chain already contains the entry.
    Held,
    /// Earlier entries are missing.
    Gap,
    /// The entry is valid but contradicts the chain, which stays unchanged.
    Fork,
    /// The entry does not verify. The chain stays unchanged.
    Refused(Failure),
}

impl RealmState {
    /// Applies an entry as the team's new head. An invalid one changes nothing.
    fn apply(&mut self, raw: &Value, live: Option<Live>) -> Result<Applied, Failure> {
        let team = self.as_team_mut().ok_or(Failure::new(Code::NotMember, "team"))?;
        let applied = team.roster.apply(raw, live)?;
        team.confirmations.on_roster_changed();
        // Only this one device can have changed. Rebuilding the whole map for each entry would be
        // slow on a long chain.
        if let Some(machine) = affected_device(applied.entry.op()) {
            match team.roster.member(machine).map(|member| team.device(member)) {
                Some(device) => self.devices.insert(*machine, device),
                None => self.devices.remove(machine),
            };
        }
        Ok(applied)
    }
}

impl TeamRealmState {
    /// Lifts the send pauses that the new head satisfies, or that a removed member caused.
    fn unpause(&mut self) {
        let head = self.roster.head().map_or(0, |head| head.seq);
        let roster = &self.roster;
        self.ahead.retain(|signer, ahead| ahead.seq > head && roster.member(signer).is_some());
    }
}

/// Returns the device that an entry affects.
fn affected_device(op: &Op) -> Option<&MachineId> {
    match op {
        Op::Genesis { founder: member, .. }
        | Op::MemberAdd { member }
        | Op::InviteRedeem { member, .. } => Some(&member.machine),
        Op::MemberRemove { machine }
        | Op::MemberRole { machine, .. }
        | Op::MemberRekey { machine, .. } => Some(machine),
        Op::InviteCreate { .. } | Op::InviteRevoke { .. } => None,
    }
}

/// Handles an entry from a page or a broadcast (`live`). If it is the next one, stores it and
/// applies its effects.
pub(crate) fn handle_entry(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    raw: &Value,
    live: Option<Live>,
) -> Result<RosterEntryOutcome, StoreError> {
    let machine = raw.get("machine").and_then(Value::as_str).and_then(|id| id.parse().ok());
    let device_with_xwing =
        machine.filter(|id| engine.realm.device(id).is_some_and(|device| device.xwing.is_some()));

    match engine.realm.apply(raw, live) {
        Ok(applied) => {
            store(cx, &applied.entry)?;
            cx.log(LogEvent::RosterApplied {
                seq: applied.entry.seq(),
                op: applied.entry.op().name(),
            });
            if let Some(machine) = device_with_xwing {
                alert_downgrade(engine, cx, &machine, &applied.entry)?;
            }
            on_head_changed(engine, cx, &applied)?;
            Ok(RosterEntryOutcome::Applied)
        }
        Err(failure) => classify_refused(&mut engine.realm, cx, raw, failure),
    }
}

/// Tells the person if `entry` took away the X-Wing key that a member had.
fn alert_downgrade(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    machine: &MachineId,
    entry: &Entry,
) -> Result<(), StoreError> {
    let Some(device) = engine.realm.device(machine).filter(|device| device.xwing.is_none()) else {
        return Ok(());
    };
    let (source, why) = if entry.by() == machine {
        (format!("classical_{}", entry.seq()), "it published a classical key")
    } else {
        (
            format!("revoked_{machine}"),
            "an admin revoked it. Unless `messaging identity rotate-enc` has run there since, it can read nothing new",
        )
    };
    store::notices::forget_seen(cx.tx, &format!("a_{source}"))?;

    let alert = NewAlert {
        source,
        person: Some(device.person.clone()),
        device: None,
        text: format!(
            "{}@{} lost its post-quantum key: {why}. `messaging doctor` shows whether it has a new one.",
            device.person, device.label
        ),
        at: cx.wall(),
    };
    notices::alert(engine, cx, alert)
}

/// Classifies an entry that did not extend the chain. Spec: §4 "Sequencing and forks"
fn classify_refused(
    realm: &mut RealmState,
    cx: &mut TurnContext<'_, '_>,
    raw: &Value,
    failure: Failure,
) -> Result<RosterEntryOutcome, StoreError> {
    let seq = raw.get("seq").and_then(Value::as_u64).unwrap_or(0);
    let next_seq = realm.head().map_or(0, |head| head.seq + 1);
    if seq > next_seq {
        return Ok(RosterEntryOutcome::Gap);
    }
    if let Some(roster) = realm.team_roster()
        && seq < next_seq
    {
        if contains_entry(roster, seq, raw) {
            return Ok(RosterEntryOutcome::Held);
        }
        match roster.check_at(raw) {
            Ok(EntryStanding::Held | EntryStanding::Next) => return Ok(RosterEntryOutcome::Held),
            Ok(EntryStanding::Fork) => {
                evidence::insert(
                    cx.tx,
                    evidence::RosterEvidenceKind::Fork,
                    cx.wall(),
                    &raw.to_string(),
                )?;
                cx.log(LogEvent::RosterFork { seq });
                return Ok(RosterEntryOutcome::Fork);
            }
            Err(_) => {}
        }
    }
    cx.log(LogEvent::RosterRefused { seq, code: failure.code });
    Ok(RosterEntryOutcome::Refused(failure))
}

/// Whether the chain has exactly this entry at its sequence number.
fn contains_entry(roster: &Roster, seq: u64, raw: &Value) -> bool {
    let stored_entry = usize::try_from(seq).ok().and_then(|at| roster.entries().get(at));
    match (stored_entry, Entry::read(raw)) {
        (Some(stored_entry), Ok(entry)) => stored_entry.hash() == entry.hash(),
        _ => false,
    }
}

fn store(cx: &mut TurnContext<'_, '_>, entry: &Entry) -> Result<(), StoreError> {
    roster::append(cx.tx, entry.seq(), entry.hash(), entry.canonical().as_str())
}

/// Applies the effects of a new head.
fn on_head_changed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    applied: &Applied,
) -> Result<(), StoreError> {
    if let Some(team) = engine.realm.as_team_mut() {
        team.unpause();
        if let Some(removed) = &applied.removed {
            team.online.remove(&removed.machine);
        }
    }
    engine.consent.mark_due();
    engine.rotation.schedule_check();
    if let Some(removed) = &applied.removed {
        on_device_removed(engine, cx, &removed.into())?;
    }
    if let Op::MemberAdd { member } | Op::InviteRedeem { member, .. } = applied.entry.op() {
        on_device_added(engine, cx, &member.machine)?;
    }
    if let Op::MemberRekey { machine, .. } = applied.entry.op() {
        if engine.realm.device(machine).is_some_and(|device| device.xwing.is_some()) {
            store::notices::ack(cx.tx, &format!("a_revoked_{machine}"), cx.now.wall)?;
        }
        engine.resends.look_after(cx, *machine, 1);
        if engine.is_own_key_revoked() {
            engine.link.record_failure(cx, CUT_OFF);
        }
    }
    notices::notify_changes(engine, cx)?;
    notices::sync_alarm_notices(engine, cx)?;
    host_wait::on_entry_applied(engine, cx, &applied.entry)?;
    appends::on_entry_applied(engine, cx, applied)?;
    flows::on_roster_changed(engine, cx, applied)
}

/// Adopts a verified roster as this home's realm, which completes a create or join.
///
/// The keys are saved already. The chain, the device and the pending settings are stored in one
/// transaction.
pub(crate) fn adopt_roster(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    verified: Roster,
    config: &kv::IdentityConfig,
) -> Result<(), StoreError> {
    roster::clear(cx.tx)?;
    for entry in verified.entries() {
        store(cx, entry)?;
    }
    let Some((keys, team)) = engine.home.keys.as_ref().zip(verified.team_id()) else {
        return Err(StoreError::Other);
    };
    let machine = *keys.machine();
    kv::set(cx.tx, kv::REALM_ID, team.as_str())?;
    kv::set(cx.tx, kv::IDENTITY_MACHINE, machine.as_str())?;
    kv::set_identity_config(cx.tx, config)?;
    let confirmations = Confirmations::load(cx.tx)?;
    engine.realm = RealmState::from_roster(TeamRealmState {
        roster: verified,
        confirmations,
        ..TeamRealmState::default()
    });
    engine.home.machine = Some(machine);
    engine.config.relay.clone_from(&config.relay);
    engine.config.relay_access = config.relay_access.clone();
    notices::init_history_cursor(engine, cx)
}

/// The error shown after an admin replaced this device's key.
pub(crate) const CUT_OFF: &str = "an admin replaced this device's encryption key";
