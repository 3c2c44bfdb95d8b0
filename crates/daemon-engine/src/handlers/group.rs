//! `group.*`. A group does not widen any scope: each message of a broadcast is checked like any
//! other.
//! Spec: §11 "Groups, notes and peek"

use messaging_core::code::Code;
use messaging_core::ids::{GroupName, SessionAddress};
use messaging_ipc::error::Refusal;
use messaging_ipc::methods::group::{
    ChangeGroup, GROUPS_PER_AGENT, Group, GroupAction, Groups, Recipients, Resolve,
};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::Broadcast;
use messaging_store::{StoreError, StoreReader};

use super::worker::{WorkerControlScope, refuse_under_host};
use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error};
use crate::clients::lineage::{self, MessageCounterpart};
use crate::engine::DaemonEngine;
use crate::store::{groups, sessions};
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};

/// Atomically adds or removes members, and lists the groups.
pub(super) fn change(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ChangeGroup,
) -> HandlerResult<Groups> {
    let control_scope = WorkerControlScope::of(engine, call)?;
    let caller = call.session()?.id;
    let ChangeGroup { action, group, agents, .. } = params;
    check_name(&group, "group")?;
    let mut members = Vec::new();
    for name in &agents {
        let unknown_agent_error =
            || Refusal::new(Code::NotFound, format!("there is no agent \"{name}\" on this device"));
        let id = sessions::by_name(cx.tx, name)?.ok_or_else(unknown_agent_error)?.id;
        if id != caller && !control_scope.covers(cx.tx, id)? {
            let refusal_message =
                format!("an agent can add and remove only itself and its workers, not \"{name}\"");
            return Err(Refusal::new(Code::Forbidden, refusal_message).into());
        }
        let joined_groups = groups::list_for_session(cx.tx, id)?;
        if action == GroupAction::Add
            && joined_groups.len() >= GROUPS_PER_AGENT
            && !joined_groups.contains(&group)
        {
            let words = format!("\"{name}\" is in {GROUPS_PER_AGENT} groups, which is the limit");
            return Err(Refusal::new(Code::TooLarge, words).into());
        }
        members.push(id);
    }
    for id in members {
        match action {
            GroupAction::Add => groups::add(cx.tx, &group, id)?,
            GroupAction::Remove => groups::remove(cx.tx, Some(&group), id)?,
        }
    }
    Ok(HandlerResponse::Now(load_groups(cx.tx)?))
}

/// Errors: `invalid_request` for the reserved name `all`.
pub(super) fn check_name(group: &GroupName, parameter: &'static str) -> CallResult<()> {
    if group.as_str() == "all" {
        return Err(invalid_field_error(
            parameter,
            "the name \"all\" is reserved for every running agent",
        ));
    }
    Ok(())
}

/// Lists the groups.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: KeyOnly,
) -> HandlerResult<Groups> {
    refuse_under_host(engine)?;
    Ok(HandlerResponse::Now(load_groups(cx.tx)?))
}

fn load_groups(view: &StoreReader<'_>) -> Result<Groups, StoreError> {
    let mut groups: Vec<Group> = Vec::new();
    for (name, member) in groups::all(view)? {
        match groups.last_mut().filter(|last| last.name == name) {
            Some(last) => last.members.push(member),
            None => groups.push(Group { name, members: vec![member] }),
        }
    }
    Ok(Groups { groups })
}

/// Lists the recipients of the caller's broadcast.
pub(super) fn resolve(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Resolve,
) -> HandlerResult<Recipients> {
    refuse_under_host(engine)?;
    let own_device = engine.active_member()?.me;
    let session = call.session()?;
    let sender = session.id;
    let broadcast = &params.to;
    let mut members = Vec::new();
    let mut has_reachable_member = false;
    for row in sessions::open(cx.tx)?.iter().filter(|row| row.id != sender && !row.is_dormant) {
        let is_member = match broadcast {
            Broadcast::Group(name) => groups::list_for_session(cx.tx, row.id)?.contains(name),
            Broadcast::All => row.kept_at.is_none() && row.kind().has_conversation(),
            Broadcast::Children => row.tree.parent == Some(sender) && row.kept_at.is_none(),
        };
        if is_member {
            has_reachable_member = has_reachable_member
                || split_refusal(lineage::check_send(
                    cx.tx,
                    session,
                    MessageCounterpart::Local(row),
                ))?
                .is_ok();
            members.push(SessionAddress::new(&own_device.person, &row.name, &own_device.label));
        }
    }
    members.sort_by(|a, b| a.session().cmp(b.session()));

    // An agent that reaches no member must not use up the members' rate.
    if let Broadcast::Group(name) = broadcast
        && has_reachable_member
        && !session.is_cli()
    {
        engine.budgets.take_group(name, cx.mono()).map_err(Refusal::rate_limited)?;
    }
    let (code, words) = match members.len() {
        0 => (Code::NoRecipients, format!("{broadcast} has no agent to send to")),
        1..=Broadcast::MAX_RECIPIENTS => return Ok(HandlerResponse::Now(Recipients { members })),
        count => {
            let max_recipients = Broadcast::MAX_RECIPIENTS;
            (
                Code::TooLarge,
                format!(
                    "{broadcast} has {count} agents; a broadcast reaches at most {max_recipients}"
                ),
            )
        }
    };
    Err(Refusal::new(code, words).into())
}
