//! SCP's rules: shows, sets and lifts caps, which are the limits set on an endpoint.
//!
//! The daemon enforces the scope of the narrowest cap, and one list of further local agents. This
//! server stores who set each cap, and enforces the lists that the daemon cannot express.

pub(crate) mod admins;
mod caps;
mod decision;
mod lists;
pub(crate) mod native;
pub(crate) mod persistent_selectors;
mod selectors;
mod view;
pub(crate) mod widening;

use messaging_core::ids::SessionName;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::scope::Allow;
use messaging_ipc::scalars::List;
use messaging_ipc::shapes::WorkerScope;
use serde::Deserialize;

use crate::address::ScpAddress;
use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpErrorKind, ScpResult, not_found_as_none};
use crate::hello::ScpConnectionMode;
use crate::methods::ScpCallContext;
use crate::params::ScpEndpointParams;
use crate::store::ScpParticipant;
use crate::view::ScpPeerList;
use crate::{groups, link};

pub use caps::note_persons_scope;
pub(crate) use caps::{
    ScpScopeCap, ScpScopePreset, adopt_daemon_scopes, edit_caps, forget_scope_note,
    inherit_parent_scope, scope_if_limiting,
};
pub(crate) use lists::{
    ScpRequestedRules, ScpRuleDirection, ScpRuleEntry, ScpRuleLists, ScpRuleParams,
};
pub(crate) use selectors::{ScpAgentSelector, ScpSelectorList, split_names};
use view::ScpScopeView;
pub(crate) use view::preset_name;

/// Errors: `not_found` for the first `ep:` selector that names no agent.
pub(crate) async fn check_exist(
    broker: &ScpBroker,
    selectors: &[ScpAgentSelector],
) -> ScpResult<()> {
    if selectors.is_empty() {
        return Ok(());
    }
    let peer_list = ScpPeerList::fetch(broker).await?;
    match selectors
        .iter()
        .filter_map(ScpAgentSelector::name)
        .find(|name| peer_list.node(name).is_err())
    {
        Some(name) => {
            Err(ScpErrorKind::NotFound.error(format!("allow names {name}, which has not joined")))
        }
        None => Ok(()),
    }
}

/// Does as [`allow`], for an agent that was named: its entry stays when it leaves a group.
async fn allow_named(
    broker: &ScpBroker,
    actor: &ScpParticipant,
    agent: &SessionName,
    other: &SessionName,
) -> ScpResult<bool> {
    let is_allowed = allow(broker, actor, agent, other.clone()).await?;
    if is_allowed {
        persistent_selectors::detach_entry(broker, agent, other)?;
    }
    Ok(is_allowed)
}

/// Takes one agent off the allow lists of another and of its descendants.
async fn disallow(broker: &ScpBroker, agent: &SessionName, other: SessionName) -> ScpResult<()> {
    let others = List::new(vec![other])?;
    let remove_params = Allow {
        key: broker.human_endpoint()?.key,
        agent: agent.clone(),
        others,
        mutual: false,
        remove: true,
    };
    not_found_as_none(broker.call::<ipc::ScopeAllow>(&remove_params).await).map(drop)
}

/// Puts one agent on another's allow list. Returns `false` if the daemon finds that `actor` may not.
async fn allow(
    broker: &ScpBroker,
    actor: &ScpParticipant,
    agent: &SessionName,
    other: SessionName,
) -> ScpResult<bool> {
    if *agent == other {
        return Ok(false);
    }
    let key = link::register(broker, &actor.id).await?.key;
    let allow_params = Allow {
        key,
        agent: agent.clone(),
        others: List::new(vec![other])?,
        mutual: false,
        remove: false,
    };
    Ok(not_found_as_none(broker.call::<ipc::ScopeAllow>(&allow_params).await)?.is_some())
}

fn scope_refused_error(why: &str) -> ScpError {
    ScpErrorKind::ScopeRefused.error(why)
}

pub(crate) async fn show(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpEndpointParams,
) -> ScpResult<ScpScopeView> {
    let _claiming = broker.claiming.lock().await;
    caps::adopt_daemon_scopes(broker).await?;
    ScpScopeView::fetch(broker, me, call.session_or_caller(params.endpoint.as_deref())?).await
}

/// Finds the endpoint whose rules the caller changes: itself, or one under its authority. The caller holds `claiming`.
async fn resolve_target(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    address: Option<&str>,
) -> ScpResult<(ScpParticipant, ScpPeerList)> {
    let name = call.session_or_caller(address)?;
    caps::adopt_daemon_scopes(broker).await?;
    let peer_list = ScpPeerList::fetch_with_groups(broker).await?;
    let node = peer_list.find_visible(me, &ScpAddress::Local(name.clone()))?;
    let is_admin = peer_list.is_admin_of(peer_list.node(&me.handle)?, node);
    match broker.endpoint_by_handle(&name).filter(|row| !row.is_human()) {
        Some(row) if is_admin || broker.controls(me, &row.id) => Ok((row, peer_list)),
        Some(_) => Err(scope_refused_error(
            "only the person and an endpoint's ancestors and admins change its rules",
        )),
        None => Err(ScpError::invalid(
            "only an agent of this server has rules; for a native worker, use `messaging workers scope`",
        )),
    }
}

/// Errors: `scope_refused` unless the caller may widen `row`.
fn check_widener(
    ScpCallContext { me, mode, .. }: &ScpCallContext<'_>,
    row: &ScpParticipant,
) -> ScpResult<()> {
    if row.id == me.id || *mode == ScpConnectionMode::Lineage {
        return Err(scope_refused_error(
            "only the person, or an ancestor's or admin's own session, widens an endpoint's rules",
        ));
    }
    Ok(())
}

/// Errors: `scope_refused` unless the caller may loosen what it has set itself. That includes its own
/// rules, because the caps of others are stored apart and still apply.
fn check_replacer(call: &ScpCallContext<'_>) -> ScpResult<()> {
    if call.mode == ScpConnectionMode::Lineage {
        return Err(scope_refused_error(
            "a process below an endpoint can only narrow rules; use the endpoint's own session",
        ));
    }
    Ok(())
}

/// Whether a cap set by someone above `actor` in the tree forbids `actor` to add to the endpoint's
/// allow list.
fn is_capped_above(
    broker: &ScpBroker,
    fleet: &ScpPeerList,
    actor: &ScpParticipant,
    row: &ScpParticipant,
) -> bool {
    row.caps
        .iter()
        .any(|cap| !cap.is_inherited() && !admins::may_loosen(broker, fleet, actor, row, cap))
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpSetScopeParams {
    endpoint: Option<String>,
    scope: Option<ScpScopePreset>,
    allow: ScpSelectorList,
    r#in: Option<ScpSelectorList>,
    out: Option<ScpSelectorList>,
}

/// Sets the caller's own rules, or its cap on a descendant.
pub(crate) async fn set(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpSetScopeParams,
) -> ScpResult<ScpScopeView> {
    let _claiming = broker.claiming.lock().await;
    let (row, fleet) = resolve_target(call, params.endpoint.as_deref()).await?;
    let node = fleet.node(&row.handle)?;
    let old = row.caps.iter().find(|old| old.by == me.id);
    let old_lists = old.map(|old| old.to_lists(&row, node));

    let rule_params = ScpRuleParams {
        scope: params.scope,
        allow: &params.allow,
        r#in: params.r#in.as_ref(),
        out: params.out.as_ref(),
    };
    let requested = rule_params.parse(old_lists.clone())?;
    let is_in_scope = |selector: &ScpAgentSelector| {
        selector
            .name()
            .is_some_and(|name| fleet.node(name).is_ok_and(|other| node.scope_includes(other)))
    };
    let may_exceed_caps = row.id == me.id
        && row.caps.iter().any(|cap| cap.by != me.id)
        && !requested.selectors.iter().all(is_in_scope);
    // The daemon's allow list would override those caps, and give an admin's selectors the person's authority.
    let needs_lists = requested.lists.is_some()
        || may_exceed_caps
        || (!me.admin_roles.is_empty() && !requested.selectors.is_empty())
        || (fleet.is_under_lists(node) && (row.id == me.id || !requested.selectors.is_empty()));
    match (requested.to_lists(), requested.preset) {
        (Some(lists), _) if needs_lists => set_lists(call, &row, lists, old_lists.as_ref()).await?,
        (_, Some(_)) => set_preset(call, &fleet, &row, &requested).await?,
        _ => {
            return Err(ScpError::invalid(
                "give scope, in, out, or at least one selector in allow",
            ));
        }
    }

    broker.audit(&ScpAuditEntry::new("scope_set", row.address(), ScpAuditDetail::by_actor(me)))?;
    native::sync_session_files(broker).await?;
    ScpScopeView::fetch(broker, me, row.handle).await
}

/// Sets a cap that this server enforces. Every other cap still applies.
async fn set_lists(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    row: &ScpParticipant,
    lists: ScpRuleLists,
    old: Option<&ScpRuleLists>,
) -> ScpResult<()> {
    let subset = old.and_then(|old| lists.as_subset_of(old));
    if old.is_some() && subset.is_none() {
        check_replacer(call)?;
    }

    groups::reserve_for_person(broker, me, lists.selectors())?;
    let cap = ScpScopeCap::with_lists(&me.id, subset.unwrap_or(lists));
    replace_cap(call, row, Some(cap)).await
}

/// Replaces or removes the caller's cap on an endpoint.
async fn replace_cap(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    row: &ScpParticipant,
    cap: Option<ScpScopeCap>,
) -> ScpResult<()> {
    let edit = |row: &mut ScpParticipant| match &cap {
        Some(cap) => row.set_cap(cap.clone()),
        None => row.remove_cap(&me.id),
    };
    let mut edited = row.clone();
    edit(&mut edited);

    // Setting the same scope again would take away the agents that others have allowed the endpoint.
    let keeps_allow_list = row.id == me.id
        && row.caps.iter().any(|cap| cap.by != me.id)
        && cap.as_ref().is_none_or(|cap| cap.lists.is_some())
        && edited.narrowest_cap() == row.narrowest_cap();
    if keeps_allow_list {
        broker.update_endpoint(&row.id, edit)
    } else {
        edit_caps(broker, &row.id, edit).await
    }
}

/// Sets or removes a cap that the daemon enforces.
async fn set_preset(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    fleet: &ScpPeerList,
    row: &ScpParticipant,
    requested: &ScpRequestedRules,
) -> ScpResult<()> {
    let cap = requested.to_cap(&me.id);
    let old = row.caps.iter().find(|old| old.by == me.id);
    let is_wider = |new: &ScpScopeCap, old: &ScpScopeCap| {
        new.scope > if old.lists.is_some() { WorkerScope::None } else { old.scope }
    };
    if old.is_some_and(|old| cap.as_ref().is_none_or(|new| is_wider(new, old))) {
        check_replacer(call)?;
    }

    let (allowed_names, patterns) = split_names(&requested.selectors);
    let mut adds_patterns = row.scope.is_some() && !patterns.is_empty();
    let node = fleet.node(&row.handle)?;
    let is_only_self_limited = row.id == me.id && row.caps.iter().all(|cap| cap.by == me.id);
    let may_name_any =
        is_only_self_limited && check_replacer(call).is_ok() && !fleet.policy.limits(fleet, node);
    for name in &allowed_names {
        let other = if may_name_any {
            fleet.node(name)?
        } else {
            fleet.find_visible(me, &ScpAddress::Local(name.clone()))?
        };
        adds_patterns |= !node.scope_includes(other);
    }
    if adds_patterns {
        check_replacer(call)?;
        if is_capped_above(broker, fleet, me, row) {
            return Err(scope_refused_error("a cap from further up excludes an agent in allow"));
        }
    }

    if is_only_self_limited && cap.is_some() && old.is_some() {
        // Drop the selectors of the old rules, which a wider scope would keep.
        edit_caps(broker, &row.id, |_| ()).await?;
    }
    replace_cap(call, row, cap).await?;
    // Permission was checked above. Act as the person, because the daemon does not let an endpoint
    // change its own allow list.
    for other in &allowed_names {
        allow_named(broker, &broker.human_endpoint()?, &row.handle, other).await?;
    }
    add_patterns(call, row, patterns).await
}

async fn add_patterns(
    call: &ScpCallContext<'_>,
    row: &ScpParticipant,
    patterns: Vec<ScpAgentSelector>,
) -> ScpResult<()> {
    if patterns.is_empty() {
        return Ok(());
    }
    persistent_selectors::add_selectors(call.broker, &row.id, &call.me.id, patterns)?;
    persistent_selectors::fill_allow_lists(call.broker, &row.handle).await
}

#[derive(Deserialize)]
pub(crate) struct ScpLiftCapParams {
    endpoint: String,
    cap: String,
}

pub(crate) async fn lift_cap(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpLiftCapParams,
) -> ScpResult<ScpScopeView> {
    let _claiming = broker.claiming.lock().await;
    let (row, fleet) = resolve_target(call, Some(&params.endpoint)).await?;
    check_widener(call, &row)?;
    if params.cap.starts_with("policy:") {
        return Err(scope_refused_error("only an edit of the policy file lifts its caps"));
    }
    let is_requested_cap = |cap: &&ScpScopeCap| {
        cap.by != row.id
            && ScpRuleDirection::BOTH
                .iter()
                .any(|direction| direction.cap_id(&cap.by) == params.cap)
    };
    let cap = row
        .caps
        .iter()
        .find(is_requested_cap)
        .ok_or_else(|| ScpErrorKind::NotFound.error("no such cap"))?;
    if cap.is_inherited() {
        return Err(scope_refused_error(
            "an inherited cap follows the parent's scope; widen the parent",
        ));
    }
    if !admins::may_loosen(broker, &fleet, me, &row, cap) {
        return Err(scope_refused_error("this cap was set from further up"));
    }
    edit_caps(broker, &row.id, |row| row.remove_cap(&cap.by)).await?;
    native::sync_session_files(broker).await?;
    broker.audit(&ScpAuditEntry::new("scope_lift", row.address(), ScpAuditDetail::by_actor(me)))?;
    ScpScopeView::fetch(broker, me, row.handle).await
}
