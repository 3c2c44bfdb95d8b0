//! `rules_widen`: adds selectors to an endpoint's caps, as far as the caller reaches itself.

use messaging_core::ids::SessionName;
use serde::{Deserialize, Serialize};

use super::persistent_selectors::{self, MAX_SELECTORS, ScpAllowedSelector};
use super::{
    ScpAgentSelector, ScpRuleDirection, ScpRuleEntry, ScpScopeCap, ScpSelectorList, add_patterns,
    allow, allow_named, check_widener, edit_caps, is_capped_above, native, resolve_target,
    scope_refused_error, split_names, view,
};
use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::error::{ScpErrorKind, ScpResult};
use crate::methods::ScpCallContext;
use crate::store::ScpParticipant;
use crate::view::ScpPeerList;
use crate::{address, groups};

#[derive(Deserialize)]
pub(crate) struct ScpWidenScopeParams {
    endpoint: String,
    #[serde(default)]
    r#in: ScpSelectorList,
    #[serde(default)]
    out: ScpSelectorList,
}

#[derive(Default, Serialize)]
pub(crate) struct ScpWidenScopeResult {
    added: Vec<String>,
    clipped: Vec<String>,
    mirrored: Vec<ScpMirroredRule>,
    refused: Vec<ScpUnmirroredRule>,
}

#[derive(Serialize)]
struct ScpMirroredRule {
    endpoint: String,
    dir: ScpRuleDirection,
    added: [String; 1],
}

#[derive(Serialize)]
struct ScpUnmirroredRule {
    endpoint: String,
    dir: ScpRuleDirection,
    fix: String,
}

/// Widens an endpoint, and also each named agent that would still refuse it, if the caller may.
pub(crate) async fn widen(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpWidenScopeParams,
) -> ScpResult<ScpWidenScopeResult> {
    let incoming = params.r#in.parse_all()?;
    let outgoing = params.out.parse_all()?;

    let _claiming = broker.claiming.lock().await;
    let (row, fleet) = resolve_target(call, Some(&params.endpoint)).await?;
    check_widener(call, &row)?;
    if is_capped_above(broker, &fleet, me, &row) {
        return Err(scope_refused_error("nothing to widen: the cap was set from further up"));
    }

    let node = fleet.node(&row.handle)?;
    let needs_server = |selector: &ScpAgentSelector| {
        let named = selector.name().and_then(|name| fleet.node(name).ok());
        let is_one_way = incoming.contains(selector) != outgoing.contains(selector);
        is_one_way
            || !selector.fits_allow_list()
            || named.is_some_and(|other| {
                fleet.is_under_lists(other) || fleet.policy.is_scoped(&fleet, other)
            })
    };
    let uses_lists = fleet.is_under_lists(node)
        || fleet.policy.is_scoped(&fleet, node)
        || fleet.is_admin_of(fleet.node(&me.handle)?, node)
        || incoming.iter().chain(&outgoing).any(needs_server);
    let result = if uses_lists {
        widen_lists(call, &fleet, &row, &incoming, &outgoing).await?
    } else {
        widen_allow_list(call, &fleet, &row, &outgoing).await?
    };

    native::sync_session_files(broker).await?;
    if result.added.is_empty() {
        return Err(scope_refused_error(
            "nothing to widen: the endpoint is open, you reach none of these agents, or a cap that you cannot widen excludes them",
        ));
    }
    broker.audit(&ScpAuditEntry::new(
        "scope_widen",
        row.address(),
        ScpAuditDetail::by_actor(me),
    ))?;
    Ok(result)
}

/// Widens in both directions, in the daemon, which also clips.
async fn widen_allow_list(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    fleet: &ScpPeerList,
    row: &ScpParticipant,
    selectors: &[ScpAgentSelector],
) -> ScpResult<ScpWidenScopeResult> {
    let (mut allowed_names, patterns) = split_names(selectors);
    allowed_names.sort();
    allowed_names.dedup();

    let node = fleet.node(&row.handle)?;
    let mut result = ScpWidenScopeResult::default();
    for name in allowed_names {
        if row.scope.is_none() || !allow_named(broker, me, &row.handle, &name).await? {
            result.clipped.push(view::endpoint_selector(&name));
            continue;
        }
        result.added.push(view::endpoint_selector(&name));
        let is_capped = broker
            .endpoint_by_handle(&name)
            .is_some_and(|other| is_capped_above(broker, fleet, me, &other));
        if fleet.node(&name)?.scope_includes(node) {
            if fleet.node(&name)?.is_below(me) && !is_capped {
                persistent_selectors::detach_entry(broker, &name, &row.handle)?;
            }
            continue;
        }
        let endpoint = address::format_local_address(&name);
        if !is_capped && allow(broker, me, &name, row.handle.clone()).await? {
            result.mirrored.push(ScpMirroredRule {
                endpoint,
                dir: ScpRuleDirection::In,
                added: [view::endpoint_selector(&row.handle)],
            });
        } else {
            result.refused.push(ScpUnmirroredRule {
                endpoint,
                dir: ScpRuleDirection::In,
                fix: format!("messaging workers allow {name} {}", row.handle),
            });
        }
    }

    if row.scope.is_some() {
        result.added.extend(patterns.iter().map(ToString::to_string));
        add_patterns(call, row, patterns).await?;
    }
    Ok(result)
}

/// Widens each direction by itself.
async fn widen_lists(
    call @ ScpCallContext { me, .. }: &ScpCallContext<'_>,
    fleet: &ScpPeerList,
    row: &ScpParticipant,
    incoming: &[ScpAgentSelector],
    outgoing: &[ScpAgentSelector],
) -> ScpResult<ScpWidenScopeResult> {
    let mut result = ScpWidenScopeResult::default();
    let mut additions = Vec::new();
    for direction in ScpRuleDirection::BOTH {
        for selector in direction.pick(incoming, outgoing) {
            let report = if is_clipped(fleet, me, row, direction, selector)? {
                &mut result.clipped
            } else {
                additions.push((direction, selector.clone()));
                &mut result.added
            };
            if !report.contains(&selector.to_string()) {
                report.push(selector.to_string());
            }
        }
    }
    add_entries(call, fleet, &row.id, &additions).await?;

    for (direction, selector) in additions {
        if let Some(name) = selector.name() {
            let opposite = direction.pick(ScpRuleDirection::Out, ScpRuleDirection::In);
            widen_back(call, fleet, (name, opposite), row, &mut result).await?;
        }
    }
    Ok(result)
}

/// Whether a selector would add nothing: the caller reaches none of its matches, or a cap that it cannot widen excludes them.
fn is_clipped(
    fleet: &ScpPeerList,
    me: &ScpParticipant,
    row: &ScpParticipant,
    direction: ScpRuleDirection,
    selector: &ScpAgentSelector,
) -> ScpResult<bool> {
    let node = fleet.node(&row.handle)?;
    let inherited = row.caps.iter().find(|cap| cap.is_inherited());
    let others =
        fleet.peers.iter().map(|peer| &peer.node).filter(|other| other.address != node.address);
    let mut matches = others.filter(|other| selector.matches(fleet, node, other)).peekable();

    // A missing agent is reported as a hidden one is.
    let may_match_later = matches.peek().is_none() && selector.name().is_none();
    let adds_one = matches.any(|other| {
        // The daemon's allow lists, which override an inherited scope, hold only local agents.
        (other.address.is_local()
            || inherited.is_none_or(|cap| cap.scope >= selector.required_scope()))
            && selector.admits(fleet, node, other, me.is_human())
            && fleet.may_pass_on(&me.id, direction, other)
            && (me.is_human() || !fleet.inherits_persons_limit(node, direction, other))
            && fleet.policy.limiting_cap(fleet, node, direction, other).is_none()
    });
    Ok(row.caps.is_empty() || fleet.confinement(node).is_some() || !(may_match_later || adds_one))
}

/// Adds selectors to each cap of an endpoint. The caller has checked that it may loosen them.
async fn add_entries(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    fleet: &ScpPeerList,
    id: &str,
    additions: &[(ScpRuleDirection, ScpAgentSelector)],
) -> ScpResult<()> {
    if additions.is_empty() {
        return Ok(());
    }
    let row = broker.endpoint(id)?;
    groups::reserve_for_person(broker, me, additions.iter().map(|(_, selector)| selector))?;
    let mut widened = row.clone();
    for cap in row.caps.iter().filter(|cap| !cap.is_inherited()) {
        let mut lists = cap.to_lists(&row, fleet.node(&row.handle)?);
        for (direction, selector) in additions {
            lists.add(
                *direction,
                ScpRuleEntry { selector: selector.clone(), via: Some(me.id.clone()) },
            );
        }
        if lists.r#in.len().max(lists.out.len()) > MAX_SELECTORS {
            return Err(ScpErrorKind::TooLarge
                .error(format!("a widened list has at most {MAX_SELECTORS} selectors")));
        }
        widened.set_cap(ScpScopeCap::with_lists(&cap.by, lists));
    }

    // Setting the same scope again would empty the daemon's allow lists.
    if widened.narrowest_cap() == row.narrowest_cap() {
        broker.save(&widened)?;
    } else {
        edit_caps(broker, id, |row| {
            for cap in widened.caps {
                row.set_cap(cap);
            }
        })
        .await?;
    }

    if row.caps.iter().any(ScpScopeCap::is_inherited) {
        let allowances = additions.iter().cloned().map(|(direction, selector)| {
            ScpAllowedSelector { selector, by: me.id.clone(), direction: Some(direction) }
        });
        persistent_selectors::add_allowances(broker, id, allowances.collect())?;
        persistent_selectors::fill_allow_lists(broker, &row.handle).await?;
    }
    Ok(())
}

/// Adds `row` to a list of the agent `name` that excludes it, or reports who can.
async fn widen_back(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    fleet: &ScpPeerList,
    (name, dir): (&SessionName, ScpRuleDirection),
    row: &ScpParticipant,
    result: &mut ScpWidenScopeResult,
) -> ScpResult<()> {
    let node = fleet.node(&row.handle)?;
    let other = fleet.node(name)?;
    let limit = fleet.limiting_list(other, dir, node);
    if limit.is_none() && other.scope_includes(node) {
        return Ok(());
    }

    let endpoint = address::format_local_address(name);
    let selector = ScpAgentSelector::Agent(row.handle.clone());
    if let Some(other_row) = fleet.endpoint_of(other)
        && fleet.has_authority(fleet.node(&me.handle)?, other)
        && !is_capped_above(broker, fleet, me, other_row)
        && !is_clipped(fleet, me, other_row, dir, &selector)?
    {
        result.mirrored.push(ScpMirroredRule { endpoint, dir, added: [selector.to_string()] });
        return add_entries(call, fleet, &other_row.id, &[(dir, selector)]).await;
    }

    // A native worker's entry has no direction, but the lists of `row` have one.
    if limit.is_none()
        && fleet.endpoint_of(other).is_none()
        && allow(broker, me, name, row.handle.clone()).await?
    {
        result.mirrored.push(ScpMirroredRule { endpoint, dir, added: [selector.to_string()] });
        return Ok(());
    }

    let fix = limit.map_or_else(
        || format!("messaging workers allow {name} {}", row.handle),
        |limit| format!("it is limited by {limit}"),
    );
    result.refused.push(ScpUnmirroredRule { endpoint, dir, fix });
    Ok(())
}
