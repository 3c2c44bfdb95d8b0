//! Starts a create or join: checks the caller, chooses the keys and stores the intent.
//! Spec: §4 "Invites", §8.9, §8.2, §3

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{Label, PersonId, RosterPerson, TeamName};
use messaging_core::roster::{Member, Role, Roster, sign_genesis};
use messaging_core::ticket::{InviteTicket, Pinned};
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::team::Create;
use serde_json::Value;

use super::guest::{self, JoinFlow, JoinFlowGoal};
use super::intent::JoinIntent;
use super::{pairing, recovery};
use crate::clients::ipc::ReplyHandle;
use crate::config::RelayAccess;
use crate::engine::DaemonEngine;
use crate::identity::IdentityFile;
use crate::realm::home::{HomeIdentity, MemberStatus};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Starts creating a team.
pub(crate) fn create_team(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    params: &Create,
    relay_access: RelayAccess,
) -> CallResult<()> {
    check_free(engine)?;
    let keys = founders_keys(&engine.home, cx)?;
    let genesis =
        sign_genesis_entry(&keys, &params.team, &params.person, &params.label, cx.wall())?;
    let chain = Roster::from_entries([&genesis])?;
    let team = *chain.team_id().ok_or_else(genesis_error)?;
    let intent = JoinIntent {
        relay: params.relay.clone(),
        relay_access,
        team,
        person: PersonId::from(&params.person),
        label: params.label.clone(),
        machine: *keys.machine(),
    };
    let join_flow =
        JoinFlow::new(JoinFlowGoal::Found { genesis }, intent, keys, Some(reply), cx.mono());
    guest::begin(engine, cx, join_flow)?;
    Ok(())
}

/// Returns the keys for a new team's creator: the prepared ones if any, otherwise the home's.
pub(super) fn founders_keys(
    home: &HomeIdentity,
    cx: &mut TurnContext<'_, '_>,
) -> CallResult<IdentityFile> {
    let prepared_keys = pairing::founding_keys(home)?.map(|held| held.identity());
    Ok(prepared_keys.unwrap_or_else(|| existing_or_new_keys(home, cx)).for_team(cx.rng))
}

/// Returns the home's keys, or generates new ones. Existing keys are reused and never overwritten,
/// because they may be the only copy of an admin's keys.
pub(super) fn existing_or_new_keys(
    home: &HomeIdentity,
    cx: &mut TurnContext<'_, '_>,
) -> IdentityFile {
    home.keys.clone().unwrap_or_else(|| IdentityFile::generate(cx.rng))
}

/// Signs the first entry of a team whose only member and admin has these keys.
pub(super) fn sign_genesis_entry(
    keys: &IdentityFile,
    team: &TeamName,
    person: &RosterPerson,
    label: &Label,
    now: Ms,
) -> Result<Value, Failure> {
    let founder = Member {
        machine: *keys.machine(),
        enc: *keys.identity.enc.public(),
        person: person.clone(),
        role: Role::Admin,
        label: label.clone(),
    };
    keys.publish_xwing(sign_genesis(team, &founder, now, &keys.identity.signing)?, &founder.enc)
}

/// Starts joining a team. An unfinished join resumes with its original keys.
pub(crate) fn join(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: ReplyHandle,
    Pinned { inner: ticket, relay_key, route, .. }: Pinned<InviteTicket>,
    label: &Label,
) -> CallResult<()> {
    check_free(engine)?;
    let person = PersonId::from(&ticket.person);
    let relay_access = RelayAccess { key: relay_key, route };

    let unfinished_join =
        JoinIntent::load(cx.tx)?.zip(engine.home.keys.clone()).filter(|(intent, keys)| {
            intent.team == ticket.team
                && intent.person == person
                && intent.label == *label
                && intent.machine == *keys.machine()
        });
    let now = cx.mono();
    if let Some((intent, keys)) = unfinished_join {
        // The device may be a member already, even if the ticket has expired, so that is checked
        // first.
        let intent = JoinIntent { relay: ticket.relay.clone(), relay_access, ..intent };
        let join_flow =
            JoinFlow::new(JoinFlowGoal::Join { ticket }, intent, keys, Some(reply), now);
        guest::continue_with_saved_keys(engine, cx, join_flow.mark_membership_unknown())?;
        return Ok(());
    }

    if ticket.expires <= cx.wall() {
        return Err(CallError::refused(Code::InviteInvalid, "the invite ticket has expired"));
    }
    let keys = existing_or_new_keys(&engine.home, cx).for_team(cx.rng);
    let intent = JoinIntent {
        relay: ticket.relay.clone(),
        relay_access,
        team: ticket.team,
        person,
        label: label.clone(),
        machine: *keys.machine(),
    };

    let guest = JoinFlow::new(JoinFlowGoal::Join { ticket }, intent, keys, Some(reply), now);
    guest::begin(engine, cx, guest)?;
    Ok(())
}

/// Checks that the home is not in a team, and that no other create or join is in progress.
pub(crate) fn check_free(engine: &DaemonEngine) -> CallResult<()> {
    let error_message = match engine.member_status() {
        MemberStatus::Outside
            if engine.flows.guest.as_ref().is_some_and(JoinFlow::has_waiting_caller) =>
        {
            "another create, join or claim is in progress"
        }
        MemberStatus::Outside
            if engine.flows.keeping.is_some() || engine.flows.creation.is_some() =>
        {
            "keys are being written or erased"
        }
        MemberStatus::Outside if recovery::is_needed(engine) => {
            return Err(CallError::with_reason(Code::InvalidState, Reason::HasKeys));
        }
        MemberStatus::Outside => return Ok(()),
        MemberStatus::Member if engine.link.is_rejected() => {
            return Err(CallError::with_reason(Code::InvalidState, Reason::TurnedAway));
        }
        MemberStatus::Member => "this device is already in a team",
        MemberStatus::Removed => {
            let words = "this device was removed from its team; leave it first";
            return Err(Refusal::new(Code::InvalidState, words).because(Reason::Removed).into());
        }
        MemberStatus::KeysMissing => "this device's keys are missing; restore identity.json",
    };
    Err(CallError::refused(Code::InvalidState, error_message))
}

pub(super) fn genesis_error() -> CallError {
    CallError::refused(Code::Internal, "genesis")
}
