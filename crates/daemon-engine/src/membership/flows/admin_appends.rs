//! Appends an admin's roster entries, answers their callers, and does the follow-up work.
//! Spec: §4, §8.2

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{MachineId, Ulid};
use messaging_core::roster::{Applied, Op, Role, Roster, RosterHead};
use messaging_core::ticket::{InviteTicket, Pinned, TextForm};
use messaging_core::time::Ms;
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::team::{Invited, MachineRemoved, OneMember, Prepared};
use messaging_ipc::scalars::Secret;
use messaging_ipc::shapes::Done;
use messaging_store::StoreError;

use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::handlers;
use crate::membership::appends::{self, RosterAppendId};
use crate::membership::rotation;
use crate::turn::calls::CallKey;
use crate::turn::ctx::{TurnContext, split_refusal};

/// Why an entry is appended.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "only a few appends wait at once")]
pub(crate) enum AppendPurpose {
    /// Creates an invite. Its ticket goes to the caller.
    Invite { reply: ReplyHandle, ticket: Pinned<InviteTicket> },
    /// Revokes an invite.
    Revoke { reply: ReplyHandle },
    /// Admits a device without a ticket.
    Add { reply: ReplyHandle, machine: MachineId },
    /// Revokes a device's encryption key.
    Rekey { reply: ReplyHandle, result: Prepared },
    /// Changes a device's role.
    Role { reply: ReplyHandle, machine: MachineId },
    /// Removes a device.
    Remove { reply: ReplyHandle, result: MachineRemoved },
    /// Publishes this device's new encryption key; the outcome goes to [`rotation`].
    Rotate,
    /// Revokes a former admin's invite. No caller waits.
    Tidy,
}

impl AppendPurpose {
    fn reply(&self) -> Option<&ReplyHandle> {
        match self {
            Self::Invite { reply, .. }
            | Self::Revoke { reply }
            | Self::Add { reply, .. }
            | Self::Rekey { reply, .. }
            | Self::Role { reply, .. }
            | Self::Remove { reply, .. } => Some(reply),
            Self::Rotate | Self::Tidy => None,
        }
    }

    fn is_for_call(&self, call: &CallKey) -> bool {
        self.reply().is_some_and(|reply| reply.is_for_call(call))
    }
}

/// The entries in progress, with their purposes.
#[derive(Debug)]
pub(super) struct AdminRosterAppends {
    waiting: BTreeMap<RosterAppendId, AppendPurpose>,
    /// Whether former admins may have left invites open.
    untidy: bool,
}

impl Default for AdminRosterAppends {
    /// Starts with a check for open invites, because the previous process may have died between a
    /// removal and its revocations.
    fn default() -> Self {
        Self { waiting: BTreeMap::new(), untidy: true }
    }
}

impl AdminRosterAppends {
    /// Forgets the entry that a call is waiting for.
    pub(super) fn drop_failed_call(&mut self, call: &CallKey) {
        self.waiting.retain(|_, purpose| !purpose.is_for_call(call));
    }

    /// Keeps only the purposes of the entries that are still queued.
    pub(super) fn retain(&mut self, waits: impl Fn(RosterAppendId) -> bool) {
        self.waiting.retain(|ticket, purpose| {
            let is_still_queued = waits(*ticket);
            self.untidy |= !is_still_queued && matches!(purpose, AppendPurpose::Tidy);
            is_still_queued
        });
    }

    /// Whether a new encryption key waits to be published.
    pub(super) fn is_rotation_pending(&self) -> bool {
        self.waiting.values().any(|purpose| matches!(purpose, AppendPurpose::Rotate))
    }

    /// Whether an entry is in progress.
    pub(super) fn is_in_progress(&self, ticket: RosterAppendId) -> bool {
        self.waiting.contains_key(&ticket)
    }
}

/// Appends a roster entry. `purpose` is its purpose, which determines who gets the outcome.
pub(crate) fn append(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    op: Op,
    purpose: AppendPurpose,
) {
    let append_id = appends::submit(&mut engine.appends, cx, op);
    engine.flows.admin_appends.waiting.insert(append_id, purpose);
}

/// Handles the outcome of an append.
pub(crate) fn on_append_finished(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    ticket: RosterAppendId,
    outcome: Result<RosterHead, Failure>,
) -> Result<(), StoreError> {
    let Some(purpose) = engine.flows.admin_appends.waiting.remove(&ticket) else { return Ok(()) };
    if let Err(failure) = outcome {
        match purpose.reply() {
            None if matches!(purpose, AppendPurpose::Rotate) => {
                rotation::on_publish_failed(engine, cx, failure)
            }
            Some(reply) => reply.refuse(cx, failure.into()),
            // Retry only if the relay was unavailable.
            None => engine.flows.admin_appends.untidy |= failure.code == Code::RelayUnavailable,
        }
        return Ok(());
    }
    match purpose {
        AppendPurpose::Invite { reply, ticket } => reply_with_invite(cx, &reply, &ticket),
        AppendPurpose::Revoke { reply } => reply.send_result(cx, &Done::OK),
        AppendPurpose::Rekey { reply, result } => reply.send_result(cx, &result),
        AppendPurpose::Add { reply, machine } | AppendPurpose::Role { reply, machine } => {
            match split_refusal(handlers::one_member(engine, &machine))? {
                Ok(member) => reply.send_result(cx, &OneMember { member }),
                Err(refusal) => reply.refuse(cx, refusal),
            }
        }
        AppendPurpose::Remove { reply, result } => reply.send_result(cx, &result),
        // No caller to answer. A rotation continues when it sees its key in the roster.
        AppendPurpose::Rotate | AppendPurpose::Tidy => {}
    }
    Ok(())
}

fn reply_with_invite(
    cx: &mut TurnContext<'_, '_>,
    reply: &ReplyHandle,
    pinned: &Pinned<InviteTicket>,
) {
    let ticket = &pinned.inner;
    let text = pinned.encode().ok().and_then(|text| Secret::parse(&text).ok());
    match text {
        Some(text) => reply.send_result(
            cx,
            &Invited {
                invite_id: ticket.invite_id,
                ticket: text,
                person: ticket.person.clone(),
                expires: ticket.expires,
            },
        ),
        // Unreachable: a ticket always fits if the relay's address is within its length limit.
        None => reply.refuse(cx, Refusal::code(Code::Internal)),
    }
}

/// Handles a new roster head. If this device removed or demoted an admin, schedules the revocation
/// of that admin's invites.
pub(crate) fn on_roster_changed(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    applied: &Applied,
) -> Result<(), StoreError> {
    let revokes_admin_rights = matches!(
        applied.entry.op(),
        Op::MemberRemove { .. } | Op::MemberRole { role: Role::Member, .. }
    );
    engine.flows.admin_appends.untidy |=
        revokes_admin_rights && engine.is_this_device(applied.entry.by());
    Ok(())
}

/// Revokes former admins' open invites once the relay is connected.
pub(super) fn revoke_orphaned_invites(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if !engine.flows.admin_appends.untidy || !engine.link.accepts_mail() {
        return;
    }
    engine.flows.admin_appends.untidy = false;
    let Ok(active_member) = engine.active_member() else { return };
    if active_member.me.role != Role::Admin {
        return;
    }
    let Some(roster) = active_member.realm.team_roster() else { return };
    for invite_id in orphaned_invites(roster, &active_member.me.machine, cx.wall()) {
        append(engine, cx, Op::InviteRevoke { invite_id }, AppendPurpose::Tidy);
    }
}

/// Returns the still usable invites of admins that `me` removed or demoted.
fn orphaned_invites(roster: &Roster, me: &MachineId, now: Ms) -> Vec<Ulid> {
    let mut former_admins = BTreeSet::new();
    for entry in roster.entries() {
        match entry.op() {
            Op::MemberRemove { machine } | Op::MemberRole { machine, role: Role::Member }
                if entry.by() == me =>
            {
                former_admins.insert(*machine);
            }
            Op::MemberRole { machine, .. } => {
                former_admins.remove(machine);
            }
            _ => {}
        }
    }
    roster
        .open_invites()
        .filter(|invite| invite.expires > now && former_admins.contains(&invite.by))
        .map(|invite| invite.id)
        .collect()
}
