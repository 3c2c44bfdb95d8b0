//! Appends: the relay orders a chain's entries, stores them, and broadcasts them. It also accepts
//! entries that it lost when its database was restored from an older backup.
//! Spec: §4 "Sequencing and forks", §7 "roster.append", "Removal"

use std::sync::Arc;

use messaging_core::code::Code;
use messaging_core::ids::{Hash, MachineId, Req};
use messaging_core::limits::CLOCK_SKEW_MS;
use messaging_core::roster::{Applied, Entry, HeadRelation, Live, Op, Role, Roster};
use messaging_core::time::Ms;
use messaging_store::{InputContext, PendingEffects};
use messaging_wire::hosting;
use messaging_wire::{CloseCode, refusals, text};
use serde_json::Value;

use crate::engine::RelayEngine;
use crate::frame_error::{FrameHandlingError, refuse};
use crate::input::{ConnId, RelayEffect};
use crate::prepare::SubmittedRosterEntry;
use crate::staged::{AppendedRosterEntry, StagedChange};
use crate::store::{self, RealmDeviceId, presence, queue};
use crate::usage::RelayLimitKind;

impl RelayEngine {
    /// Appends an entry of a member.
    pub(crate) fn append_roster_entry(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        realm_device: &RealmDeviceId,
        req: &Req,
        SubmittedRosterEntry { raw, entry }: &SubmittedRosterEntry,
    ) -> Result<(), FrameHandlingError> {
        match entry.op() {
            Op::Genesis { .. } | Op::InviteRedeem { .. } => {
                return refuse(Code::Forbidden, "op after hello");
            }
            _ if entry.team() != Some(&realm_device.realm) => {
                return refuse(Code::Forbidden, "team");
            }
            _ if *entry.by() != realm_device.machine => return refuse(Code::Forbidden, "by"),
            Op::MemberRekey { machine, .. }
                if machine == entry.by() && self.postpones_rotation(machine, turn.now.wall) =>
            {
                return refuse(Code::InvalidState, "the host waits for the members");
            }
            _ => {}
        }

        self.check_takeover(turn, realm_device)?;
        self.extend_roster(turn, conn, &realm_device.realm, req, raw)
    }

    /// Whether a member's new key must wait, because another member may hold entries that a restored host has lost (R62).
    fn postpones_rotation(&self, member: &MachineId, now: Ms) -> bool {
        self.config.host.is_some_and(|host| host != *member)
            && self.host_report.is_none_or(|report| {
                report.waits_since.is_some() || now.since(report.at) >= hosting::ABSENCE_MS
            })
    }

    /// Lets only a new host append until every member has been here. Daemons that follow only the specification do not wait by themselves, and would fork
    /// a roster that still lacks entries. The first append ends the wait.
    fn check_takeover(
        &mut self,
        turn: &mut InputContext<'_>,
        author: &RealmDeviceId,
    ) -> Result<(), FrameHandlingError> {
        let realm = author.realm;
        let Some(host) = store::teams::takeover_host(&turn.tx, &realm, turn.now.wall)? else {
            return Ok(());
        };
        if host != author.machine
            && let Some(roster) = self.realms.teams.roster(&turn.tx, &realm)?
        {
            for member in roster.members() {
                if presence::seq(&turn.tx, &RealmDeviceId { realm, machine: member.machine })?
                    .is_none()
                {
                    return refuse(Code::InvalidState, "the team is moving to this relay");
                }
            }
        }
        Ok(store::teams::end_takeover(&mut turn.tx, &realm)?)
    }

    /// Restores an entry that the chain lacks, regardless of its signer or age. Any member may
    /// submit it.
    ///
    /// This is safe because the chain only grows: an entry's hashes tie it to one position, and its
    /// signature ties it to an author who was authorized there. Only some of the time-based rules
    /// of a normal append apply here.
    pub(crate) fn backfill_entry(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        realm_device: &RealmDeviceId,
        req: &Req,
        SubmittedRosterEntry { raw, entry }: &SubmittedRosterEntry,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        if entry.team() != Some(&realm_device.realm) {
            return refuse(Code::Forbidden, "team");
        }
        let Some(roster) = self.realms.teams.roster(&turn.tx, &realm_device.realm)? else {
            return refuse(Code::NotMember, "team");
        };
        if let Some(head) = roster.head()
            && roster.relation(&entry.head()) == HeadRelation::Consistent
        {
            // Another member already restored this entry. The answer has the current head, so that
            // members share the work.
            self.send(conn, "roster.ok", text::roster_ok(req, &head), out);
            return Ok(());
        }
        let lost_since = self.host_report.and_then(|report| report.waits_since);
        check_restored_entry_time(roster, entry, &realm_device.machine, lost_since, turn.now.wall)?;
        let applied_entry = roster.apply(raw, None)?;
        self.staged.push(StagedChange::Chain { team: realm_device.realm });
        self.store_entry(turn, conn, &realm_device.realm, req, applied_entry)
    }

    /// Appends the entry of a device that is not a member yet: it creates a team or redeems an
    /// invite.
    pub(crate) fn append_pre_auth(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        req: &Req,
        submitted: &SubmittedRosterEntry,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let SubmittedRosterEntry { raw, entry } = submitted;
        match (entry.op(), entry.team()) {
            (Op::Genesis { .. }, _) => {
                self.create_team(turn, conn, req, submitted, Some(Live::append(turn.now.wall)), out)
            }
            (Op::InviteRedeem { .. }, Some(team)) => {
                if self.realms.teams.roster(&turn.tx, team)?.is_none() {
                    return refuse(Code::InviteInvalid, "team");
                }
                self.extend_roster(turn, conn, team, req, raw)
            }
            _ => refuse(Code::Forbidden, "op before hello"),
        }
    }

    /// Creates a team from a genesis entry of any age. Used when a personal team gets its first
    /// relay, or when a team moves to this relay.
    ///
    /// The rules for a new team apply. Until the rest of the chain is submitted, only the founder
    /// can connect.
    pub(crate) fn take_team(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        req: &Req,
        submitted: &SubmittedRosterEntry,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let entry = &submitted.entry;
        if !matches!(entry.op(), Op::Genesis { .. }) {
            return refuse(Code::Forbidden, "before hello");
        }
        if entry.ts() > turn.now.wall.plus(CLOCK_SKEW_MS) {
            return refuse(Code::Expired, "ts");
        }
        self.create_team(turn, conn, req, submitted, None, out)
    }

    fn create_team(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        req: &Req,
        SubmittedRosterEntry { raw, entry }: &SubmittedRosterEntry,
        live: Option<Live>,
        out: &mut PendingEffects<RelayEffect>,
    ) -> Result<(), FrameHandlingError> {
        let limits = &self.config.limits;
        if !self.config.genesis.allows(entry.by()) {
            return refuse(Code::Forbidden, "genesis");
        }
        let usage = RelayLimitKind::Teams.usage(store::teams::total(&turn.tx)? + 1, limits);
        if !self.warnings.check(usage, turn.now.mono, out) {
            return refuse(Code::Forbidden, refusals::TEAMS);
        }
        if let Some(known) = self.conns.get(conn) {
            self.budgets.charge_team_creation(known.address, limits, turn.now.mono)?;
        }
        let team = *entry.hash();
        if store::teams::exists(&turn.tx, &team)? {
            return refuse(Code::RosterConflict, "team");
        }
        let mut roster = Roster::new();
        let applied_entry = roster.apply(raw, live)?;
        self.staged.push(StagedChange::Chain { team });
        self.realms.teams.insert_new(team, roster);
        self.store_entry(turn, conn, &team, req, applied_entry)
    }

    fn extend_roster(
        &mut self,
        turn: &mut InputContext<'_>,
        conn: ConnId,
        team: &Hash,
        req: &Req,
        raw: &Value,
    ) -> Result<(), FrameHandlingError> {
        let Some(roster) = self.realms.teams.roster(&turn.tx, team)? else {
            return refuse(Code::NotMember, "team");
        };
        let applied_entry = roster.apply(raw, Some(Live::append(turn.now.wall)))?;
        // The chain has already grown in memory, so the team is reloaded if the write fails.
        self.staged.push(StagedChange::Chain { team: *team });
        self.store_entry(turn, conn, team, req, applied_entry)
    }

    /// Stores an applied entry, and stages its notifications.
    fn store_entry(
        &mut self,
        turn: &mut InputContext<'_>,
        author: ConnId,
        team: &Hash,
        req: &Req,
        Applied { entry, removed }: Applied,
    ) -> Result<(), FrameHandlingError> {
        store::teams::append(&mut turn.tx, team, &entry, turn.now.wall)?;
        // Members check a broadcast against their clocks, and would treat a late one as forged. A
        // member who lacks a restored entry fetches it when an envelope first names it.
        let is_recent = entry.ts().distance(turn.now.wall) <= CLOCK_SKEW_MS;
        let removed = removed.map(|member| member.machine);
        if let Some(machine) = removed {
            let realm_device = RealmDeviceId { realm: *team, machine };
            self.delete_device_mail(turn, &realm_device)?;
            presence::delete(&mut turn.tx, &realm_device)?;
        }
        self.staged.push(StagedChange::Appended(Box::new(AppendedRosterEntry {
            team: *team,
            author,
            ok: text::roster_ok(req, &entry.head()).into(),
            broadcast: is_recent
                .then(|| text::roster(None, [entry.canonical().as_str()], false).into()),
            removed,
        })));
        Ok(())
    }

    /// Deletes all envelopes to and from a device that is no longer a member.
    pub(crate) fn delete_device_mail(
        &mut self,
        turn: &mut InputContext<'_>,
        realm_device: &RealmDeviceId,
    ) -> Result<(), FrameHandlingError> {
        let mut pairs: Vec<(RealmDeviceId, MachineId)> = self
            .quotas
            .senders(&turn.tx, realm_device)?
            .into_iter()
            .map(|sender| (*realm_device, sender))
            .collect();
        let other_devices: Vec<MachineId> = if self.realms.directory.is_some() {
            queue::recipients(&turn.tx, realm_device)?
        } else {
            // Only current members have queues, since a removed member's queue was emptied on
            // removal.
            let roster = self.realms.teams.roster(&turn.tx, &realm_device.realm)?;
            let members = roster.into_iter().flat_map(|roster| roster.members());
            members.map(|member| member.machine).collect()
        };
        let to_realm_device = |machine| RealmDeviceId { machine, ..*realm_device };
        pairs.extend(
            other_devices.into_iter().map(|other| (to_realm_device(other), realm_device.machine)),
        );
        let mut rows = 0;
        let mut bytes = 0;
        let mut recipients = vec![*realm_device];
        self.prefetched.queued.clear();
        for (recipient, sender) in &pairs {
            let deleted_totals = queue::delete_pair(&mut turn.tx, recipient, sender)?;
            rows += deleted_totals.0;
            bytes += deleted_totals.1;
            if deleted_totals.0 > 0 && recipient != realm_device {
                recipients.push(*recipient);
            }
        }
        self.staged.push(StagedChange::Emptied {
            machine: realm_device.machine,
            recipients,
            rows,
            bytes,
        });
        Ok(())
    }

    /// Notifies the author and the other members of an appended entry, and disconnects a removed
    /// device.
    pub(crate) fn on_entry_appended(
        &mut self,
        appended: AppendedRosterEntry,
        out: &mut PendingEffects<RelayEffect>,
    ) {
        let AppendedRosterEntry { team, author, ok, broadcast, removed } = appended;
        self.send(author, "roster.ok", ok, out);
        if let Some(broadcast) = &broadcast {
            let other_conns: Vec<ConnId> = self
                .conns
                .online_in_realm(&team)
                .map(|(_, conn)| conn)
                .filter(|conn| *conn != author)
                .collect();
            for conn in other_conns {
                self.send(conn, "roster", Arc::clone(broadcast), out);
            }
        }
        let Some(machine) = removed else { return };
        if let Some(conn) = self.conns.online_conn(&RealmDeviceId { realm: team, machine }) {
            if let Some(broadcast) = broadcast
                && conn == author
            {
                self.send(conn, "roster", broadcast, out);
            }
            // The device now has its signed removal to verify, unless the entry is old. The close
            // code is only a hint.
            self.close(conn, CloseCode::Removed, out);
        }
    }

    /// Updates the quotas and in-flight deliveries after a device's queues were emptied.
    ///
    /// Cost: proportional to the recipients that had envelopes from the device. A pending presence
    /// of the device is skipped when its turn comes.
    pub(crate) fn on_queues_emptied(
        &mut self,
        machine: &MachineId,
        recipients: &[RealmDeviceId],
        rows: u64,
        bytes: u64,
    ) {
        self.quotas.clear_device(recipients, rows, bytes);
        for recipient in recipients {
            let conn = self.conns.online_conn(recipient);
            if let Some(link) = conn.and_then(|conn| self.conns.link_mut(conn)) {
                link.deliveries.forget_sender(machine);
            }
        }
    }
}

/// Checks the time-based rules for a restored entry.
///
/// Errors: `expired` for an entry dated in the future, because until that date every append would
/// be refused as older. `invite_invalid` for redeeming an invite that has since expired, unless an
/// admin submits it: otherwise the invite's holder could backdate the redemption with the help of
/// any member. A restored host may be the only admin, so it also accepts one from after `lost_since`, and alerts its person.
fn check_restored_entry_time(
    roster: &Roster,
    entry: &Entry,
    by: &MachineId,
    lost_since: Option<Ms>,
    now: Ms,
) -> Result<(), FrameHandlingError> {
    if entry.ts() > now.plus(CLOCK_SKEW_MS) {
        return refuse(Code::Expired, "ts");
    }
    let Op::InviteRedeem { invite_id, .. } = entry.op() else { return Ok(()) };
    let is_invite_expired =
        roster.invite(invite_id).is_some_and(|invite| invite.expires.plus(CLOCK_SKEW_MS) <= now);
    let is_admin = roster.member(by).is_some_and(|member| member.role == Role::Admin);
    let may_be_lost = lost_since.is_some_and(|since| since <= entry.ts().plus(CLOCK_SKEW_MS));
    if is_invite_expired && !is_admin && !may_be_lost {
        refuse(Code::InviteInvalid, "expires")
    } else {
        Ok(())
    }
}
