//! Sets or changes a team's relay. Nothing changes until the new relay has welcomed this device as
//! a member.
//! Spec: §4, §7 "Connecting"
//!
//! Beyond the specification: see `docs/decisions/0065-personal-team-without-relay.md`.
//!
//! ```text
//! Dialing ──▶ Offering (the founder hands in the genesis) ──▶ Greeting ──▶ Comparing ──▶ Saving ──▶ answer
//! ```
//!
//! The normal member connection then uploads the rest of the roster, as it does for any relay that
//! lacks entries. Each step is safe to repeat, so nothing is stored before the last one.

use messaging_core::code::Code;
use messaging_core::ids::{RelayUrl, Req};
use messaging_core::relay_auth::Challenge;
use messaging_core::roster::{HeadRelation, RosterHead};
use messaging_core::time::{Mono, Ms};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::team::RelaySet;
use messaging_store::StoreError;
use messaging_wire::{ClientFrame, Nack, RelayFrame, RosterPage, RosterSync, text};

use crate::clients::ipc::ReplyHandle;
use crate::config::RelayAccess;
use crate::engine::DaemonEngine;
use crate::membership::{host_wait, rotation, team_move};
use crate::resending;
use crate::store::kv;
use crate::transport::link;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SaveToken};

/// A relay change in progress.
#[derive(Debug)]
pub(super) struct RelayChangeFlow {
    reply: ReplyHandle,
    result: RelaySet,
    relay_access: RelayAccess,
    /// Whether the device leaves a relay that it could not reach, so that its roster may be out of date.
    may_lack_entries: bool,
    /// Whether the relay is a new one that the other members have yet to bring up to date.
    awaits_members: bool,
    answer_by: Mono,
    stage: RelayChangeStage,
}

#[derive(Debug)]
enum RelayChangeStage {
    Dialing,
    Offering {
        req: Req,
        challenge: Challenge,
    },
    /// `refused` is why the relay rejected the genesis. It matters only if the relay lacks the
    /// team.
    Greeting {
        refused: Option<Refusal>,
    },
    /// The relay has more entries, and is asked for the one that should follow this device's last.
    Comparing(Req),
    Saving(SaveToken),
}

/// Starts moving the team to a relay. The current connection is closed in the meantime.
///
/// Errors: `invalid_state` if another change is in progress.
pub(crate) fn set_relay(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    relay: RelayUrl,
    relay_access: RelayAccess,
) -> CallResult<()> {
    if engine.flows.relocation.is_some() {
        return Err(CallError::refused(Code::InvalidState, "another relay change is in progress"));
    }
    let leaves_relay = engine
        .config
        .relay
        .as_ref()
        .is_some_and(|old| *old != relay || engine.config.relay_access.key != relay_access.key);
    let may_lack_entries = leaves_relay && !engine.link.is_ready();
    let old_key = engine.config.relay_access.key;
    let has_new_pin = relay_access.key.is_some() && relay_access.key != old_key;
    let awaits_members = has_new_pin && (old_key.is_some() || may_lack_entries);

    link::close_quietly(engine, cx);
    engine.link.connect_as_guest(cx, relay.clone(), relay_access.clone());
    engine.flows.relocation = Some(RelayChangeFlow {
        reply,
        result: RelaySet { relay, previous: engine.config.relay.clone() },
        relay_access,
        may_lack_entries,
        awaits_members,
        answer_by: cx.mono().plus(ANSWER_MS),
        stage: RelayChangeStage::Dialing,
    });
    Ok(())
}

impl RelayChangeFlow {
    /// Returns the deadline for the relay's answer.
    pub(super) fn deadline(&self) -> Option<Mono> {
        (!matches!(self.stage, RelayChangeStage::Saving(_))).then_some(self.answer_by)
    }

    /// Sends the genesis entry to the relay if this device signed it. Other devices do not, because
    /// they are not members of a team that has only that entry.
    pub(super) fn on_challenge(
        mut self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        challenge: &Challenge,
    ) {
        let genesis = engine.realm.team_roster().and_then(|roster| roster.entries().first());
        let Some(genesis) = genesis.filter(|genesis| engine.is_this_device(genesis.by())) else {
            return self.send_hello(engine, cx, challenge, None);
        };
        let request_id = engine.link.next_request_id();
        engine.link.send(cx, text::roster_return(&request_id, genesis.canonical().as_str()));
        self.stage = RelayChangeStage::Offering { req: request_id, challenge: challenge.clone() };
        engine.flows.relocation = Some(self);
    }

    /// Handles a frame from the relay.
    pub(super) fn on_frame(
        mut self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        frame: RelayFrame,
    ) {
        match (std::mem::replace(&mut self.stage, RelayChangeStage::Dialing), frame) {
            (RelayChangeStage::Offering { req, challenge }, RelayFrame::RosterOk(ok))
                if ok.req == req =>
            {
                self.send_hello(engine, cx, &challenge, None);
            }
            (RelayChangeStage::Offering { req, challenge }, RelayFrame::Nack(nack))
                if nack.id == req =>
            {
                self.send_hello(engine, cx, &challenge, genesis_refusal(&nack));
            }
            (RelayChangeStage::Greeting { .. }, RelayFrame::Welcome(welcome)) => {
                self.on_welcome(engine, cx, &welcome.head);
            }
            (RelayChangeStage::Greeting { refused }, RelayFrame::Error(error)) => {
                let refusal = match error.code {
                    Code::NotMember => refused.unwrap_or(Refusal::new(Code::NotMember, UNKNOWN)),
                    code => link::hello_refused(code).into(),
                };
                self.fail(engine, cx, refusal);
            }
            (RelayChangeStage::Comparing(req), RelayFrame::Roster(page))
                if page.req.as_ref() == Some(&req) =>
            {
                self.on_page(engine, cx, &page);
            }
            (stage, _) => engine.flows.relocation = Some(Self { stage, ..self }),
        }
    }

    fn send_hello(
        mut self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        challenge: &Challenge,
        refused: Option<Refusal>,
    ) {
        let Some(hello) = link::hello(engine, challenge, cx.wall()) else {
            return self.fail(engine, cx, Refusal::code(Code::NoIdentity));
        };
        engine.link.send(cx, hello);
        self.stage = RelayChangeStage::Greeting { refused };
        engine.flows.relocation = Some(self);
    }

    fn on_welcome(
        mut self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        head: &RosterHead,
    ) {
        let Some(roster) = engine.realm.team_roster() else {
            return self.fail(engine, cx, Refusal::code(Code::NoIdentity));
        };
        match roster.relation(head) {
            HeadRelation::Consistent => {
                // A relay that lacks this device's entries may lack those of others.
                self.awaits_members |=
                    self.may_lack_entries && roster.head().is_some_and(|own| head.seq < own.seq);
                self.save(engine, cx);
            }
            HeadRelation::Ahead => {
                let after = roster.head().map(|own| own.seq);
                let req = engine.link.next_request_id();
                engine.link.send(
                    cx,
                    ClientFrame::RosterSync(RosterSync { req: req.clone(), after }).print(),
                );
                self.stage = RelayChangeStage::Comparing(req);
                engine.flows.relocation = Some(self);
            }
            HeadRelation::Diverged { .. } => {
                self.fail(engine, cx, Refusal::new(Code::RosterConflict, DIVERGED))
            }
        }
    }

    fn on_page(self, engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>, page: &RosterPage) {
        let roster = engine.realm.team_roster().cloned();
        let extends_roster = roster
            .zip(page.entries.first())
            .is_some_and(|(mut roster, next)| roster.apply(next, None).is_ok());
        if extends_roster {
            self.save(engine, cx);
        } else {
            self.fail(engine, cx, Refusal::new(Code::RosterConflict, DIVERGED));
        }
    }

    fn save(mut self, engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
        let Some(me) = engine.own_device() else {
            return self.fail(engine, cx, Refusal::new(Code::RosterConflict, DIVERGED));
        };
        let relay = self.result.relay.clone();
        let person = me.person.clone();
        let label = me.label.clone();
        let save_token = engine.save_tokens.next();
        cx.emit(DaemonEffect::SaveConfig {
            token: save_token,
            relay,
            relay_access: self.relay_access.clone(),
            person,
            label,
        });
        self.stage = RelayChangeStage::Saving(save_token);
        engine.flows.relocation = Some(self);
    }

    /// Fails the call, and reconnects to the team's previous relay.
    fn fail(self, engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>, refusal: Refusal) {
        self.reply.refuse(cx, refusal);
        engine.link.forget_error();
        link::reconnect_as_member(engine, cx);
    }
}

/// Gives up on a relay that takes too long.
pub(super) fn run_due(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let is_overdue =
        |relocation: &mut RelayChangeFlow| relocation.deadline().is_some_and(|by| by <= cx.mono());
    if let Some(relocation) = engine.flows.relocation.take_if(is_overdue) {
        let error_message = "the relay did not answer in time";
        relocation.fail(engine, cx, Refusal::new(Code::RelayUnavailable, error_message));
    }
}

/// Gives up on a relay that is unreachable, or that disconnected before its welcome.
pub(super) fn on_connection_lost(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if let Some(relocation) =
        engine.flows.relocation.take_if(|relocation| relocation.deadline().is_some())
    {
        let unreachable_refusal = engine.link.unreachable_refusal();
        relocation.fail(engine, cx, unreachable_refusal);
    }
}

/// Switches to the new relay once the settings are saved.
pub(super) fn on_settings_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) -> Result<(), StoreError> {
    let matches_save_token = |relocation: &mut RelayChangeFlow| matches!(relocation.stage, RelayChangeStage::Saving(own) if own == token);
    let Some(relocation) = engine.flows.relocation.take_if(matches_save_token) else {
        return Ok(());
    };
    if !ok {
        let error_message = "config.json could not be written";
        relocation.fail(engine, cx, Refusal::new(Code::Internal, error_message));
        return Ok(());
    }
    if relocation.may_lack_entries || relocation.awaits_members {
        if engine.link.is_to_own_relay {
            host_wait::start(cx, true)?;
        } else {
            rotation::postpone(engine, cx)?;
        }
    }
    if relocation.awaits_members
        && let Some((own, _)) = engine.own_device_and_person()
    {
        team_move::start(cx, own, Ms(0))?;
    }

    // A relay that keeps its key has only a new address, and still has its queues.
    let key = relocation.relay_access.key;
    if key != engine.config.relay_access.key
        || (key.is_none() && engine.config.relay.as_ref() != Some(&relocation.result.relay))
    {
        resending::requeue_after_move(engine, cx)?;
    }

    engine.config.relay = Some(relocation.result.relay.clone());
    let relay_access = relocation.relay_access.clone();
    engine.config.relay_access = relay_access.clone();
    if let Some(config) = kv::identity_config(cx.tx)? {
        let relay = engine.config.relay.clone();
        kv::set_identity_config(cx.tx, &kv::IdentityConfig { relay, relay_access, ..config })?;
    }
    engine.link.forget_error();
    link::reconnect_as_member(engine, cx);
    relocation.reply.send_result(cx, &relocation.result);
    Ok(())
}

/// Converts a rejected genesis to an error. Returns `None` if the relay already has the team.
fn genesis_refusal(nack: &Nack) -> Option<Refusal> {
    Some(match nack.code {
        Code::RosterConflict => return None,
        Code::Forbidden => Refusal::new(Code::Forbidden, NOT_ALLOWED),
        _ => super::guest::refusal_from_nack(nack),
    })
}

const DIVERGED: &str = "that relay holds a different history of this team";
const NOT_ALLOWED: &str =
    "the relay does not let this device create a team, or is too old to accept an existing one";
const UNKNOWN: &str = "the relay does not know this team or this device";
/// How long a caller waits, in ms.
const ANSWER_MS: u64 = 25_000;
