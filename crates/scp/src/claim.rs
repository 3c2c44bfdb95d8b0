//! Handles claims, which are a client's requests to act as an endpoint. Finds the endpoint that the
//! client asks for, or decides where in the tree a new one belongs.

mod assign;
mod subagent;

use std::rc::Rc;

use messaging_core::ids::{ClientKind, GroupName};
use messaging_runtime::clock::wall;
use serde::Deserialize;

use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::{ScpBroker, ScpPresence};
use crate::error::{ScpError, ScpResult};
use crate::limits::HOOK_ENDED_GRACE_S;
use crate::origin::{self, ScpClientProcess};
use crate::params::{self, ScpLabels};
use crate::protocol::hash;
use crate::reach::ScpAgentTreeNode;
use crate::rules::{
    self, ScpRequestedRules, ScpRuleEntry, ScpRuleParams, ScpScopeCap, ScpScopePreset,
    ScpSelectorList, persistent_selectors,
};
use crate::store::{ScpEndpointGrant, ScpParticipant};
use crate::{grants, groups, link};

pub(crate) use subagent::session_key as subagent_session;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpEndpointClaim {
    handle: Option<String>,
    harness: Option<String>,
    model: Option<String>,
    cwd: Option<String>,
    labels: ScpLabels,
    session: Option<String>,
    harness_session: Option<String>,
    process: Option<String>,
    lineage: Vec<String>,
    grant: Option<String>,
    pub(crate) exact: bool,
    subagent: Option<subagent::ScpSubagentClaim>,
    scope: Option<ScpScopePreset>,
    allow: ScpSelectorList,
    groups: groups::ScpGroupNames,
    r#in: Option<ScpSelectorList>,
    out: Option<ScpSelectorList>,
}

pub(crate) struct ScpClaimedEndpoint {
    pub(crate) id: String,
    /// Another process holds the endpoint.
    pub(crate) is_foreign: bool,
}

impl ScpEndpointClaim {
    /// Builds the claim for an agent's shell that has only a grant.
    pub(crate) fn of_shell(grant: String, lineage: Vec<String>, cwd: Option<String>) -> Self {
        Self { grant: Some(grant), lineage, cwd, ..Self::default() }
    }

    fn parse_rules(&self) -> ScpResult<ScpRequestedRules> {
        ScpRuleParams {
            scope: self.scope,
            allow: &self.allow,
            r#in: self.r#in.as_ref(),
            out: self.out.as_ref(),
        }
        .parse(None)
    }

    /// Checks the claim, and returns the endpoint that it would create.
    fn build_endpoint(&self, is_hook: bool) -> ScpResult<ScpParticipant> {
        let harness = self.harness.as_deref().unwrap_or("cli");
        if ClientKind::parse(harness).is_err() || harness.contains(['.', '_']) || harness.len() > 32
        {
            return Err(ScpError::invalid(
                "harness must have 1 to 32 lowercase letters, digits or `-`",
            ));
        }
        params::check_labels(&self.labels)?;
        params::check_sizes(
            [&self.model, &self.cwd, &self.session, &self.harness_session, &self.process]
                .into_iter()
                .flatten(),
        )?;
        for text in self.model.iter().chain(&self.cwd) {
            params::refuse_secret(text)?;
        }
        let mut row = ScpParticipant {
            model: self.model.clone(),
            cwd: self.cwd.clone(),
            labels: self.labels.clone(),
            session: self.session.clone(),
            harness_session: self.harness_session.clone(),
            process: self.process.clone(),
            last_seen: wall(),
            hook_at: is_hook.then(wall),
            ..ScpParticipant::new(
                params::parse_handle(self.handle.as_deref().unwrap_or(harness))?,
                harness,
            )?
        };
        if let Some(own_rules) = self.parse_rules()?.to_cap(&row.id) {
            row.set_cap(own_rules);
        }
        Ok(row)
    }

    /// Whether the claim comes from the same harness as `spender`, the endpoint that redeemed the
    /// grant.
    fn has_same_harness(&self, spender: &ScpParticipant, requested: &ScpParticipant) -> bool {
        match &spender.process {
            Some(process) if !self.lineage.is_empty() || self.process.is_some() => {
                self.process.as_ref() == Some(process) || self.lineage.contains(process)
            }
            _ => {
                spender.cwd.is_none()
                    || (spender.harness == requested.harness && spender.cwd == requested.cwd)
            }
        }
    }
}

/// Finds or creates the endpoint for a claim. The caller must hold the `claiming` lock.
pub(crate) async fn claim(
    broker: &Rc<ScpBroker>,
    origin: &ScpClientProcess<'_>,
    claim: &ScpEndpointClaim,
    is_hook: bool,
) -> ScpResult<ScpClaimedEndpoint> {
    let mut requested = claim.build_endpoint(is_hook)?;
    origin.record_verified_process(&mut requested);
    let of_session =
        broker.endpoints(|row| row.session.is_some() && row.session == requested.session).pop();
    let of_session = of_session.filter(|row| broker.presence(row) != ScpPresence::Offline);
    if let Some(subagent) = &claim.subagent {
        let root = of_session.or_else(|| origin::first_lineage_endpoint(broker, &claim.lineage));
        let root = root.filter(|root| is_hook && root.process == requested.process);
        let root = root.ok_or_else(|| {
            ScpError::unauthorized("only a hook of the root's own process claims a subagent")
        })?;
        origin.check_asserted(&root)?;
        return subagent::claim(broker, origin, &root, subagent, requested).await;
    }

    let presented =
        claim.grant.as_deref().map(|token| broker.db.grant(&hash(token))).transpose()?.flatten();
    let presented = presented.filter(|grant| !grant.is_over);
    let spender =
        presented.as_ref().and_then(|grant| broker.endpoint(grant.spender.as_ref()?).ok());
    if let Some(spender) = spender.filter(|spender| claim.has_same_harness(spender, &requested)) {
        origin.check(&spender)?;
        return join_endpoint(broker, spender, &requested).await;
    }
    let presented_grant = presented.filter(|grant| grant.is_redeemable(wall()));
    let is_claimable = |row: &ScpParticipant| {
        is_hook
            || (row.process == requested.process
                && broker.with_live_state(&row.id, |live| live.connections) == 0)
    };
    if let Some(row) =
        of_session.filter(|row| presented_grant.is_none() && !claim.exact && is_claimable(row))
    {
        if !is_other_live_process(&row, &requested) {
            origin.check_asserted(&row)?;
        }
        return join_endpoint(broker, row, &requested).await;
    }

    // A limited process returns to its own endpoint. Any other name becomes that endpoint's child.
    let is_returning = |row: &ScpParticipant| {
        claim.grant.is_none()
            && row.keeper.is_none()
            && (&row.handle, &row.harness, &row.process)
                == (&requested.handle, &requested.harness, &requested.process)
            && (claim.exact || assign::is_vacant(broker, row))
    };
    if let Some(row) = origin.confining_endpoint().filter(is_returning) {
        origin.check(&row)?;
        return join_endpoint(broker, row, &requested).await;
    }

    requested.started_by = origin.starting_agent(&requested).await?;
    let grant = assign_parent(broker, origin, claim, presented_grant, &mut requested)?;
    origin.check(&requested)?;
    create_endpoint(broker, origin, claim, grant, requested).await
}

/// Sets a new endpoint's parent. Returns the grant that the endpoint redeems: the presented one, or
/// one that is bound to a process in the claim's lineage (its ancestor processes).
fn assign_parent(
    broker: &ScpBroker,
    origin: &ScpClientProcess<'_>,
    claim: &ScpEndpointClaim,
    presented: Option<ScpEndpointGrant>,
    requested: &mut ScpParticipant,
) -> ScpResult<Option<ScpEndpointGrant>> {
    let (above, bound) = search_ancestor_processes(broker, claim)?;
    let above = match origin.confining_endpoint() {
        Some(root) => above.filter(|above| broker.is_in_subtree(above, &root.id)).or(Some(root)),
        None => above,
    };
    requested.parent = above.as_ref().map(|above| above.id.clone());

    if claim.grant.is_some() && presented.is_none() {
        let ancestor_endpoint = above
            .ok_or_else(|| ScpError::unauthorized("grant refused: it is unknown, spent or over"))?;
        broker.audit(&ScpAuditEntry::new(
            "grant_ignored",
            ancestor_endpoint.address(),
            ScpAuditDetail::default(),
        ))?;
        return Ok(None);
    }
    let name = presented.as_ref().and_then(|grant| grant.name.as_ref());
    if claim.handle.is_some() && name.is_some_and(|name| *name != requested.handle) {
        return Err(ScpError::unauthorized("grant refused: it is for another name"));
    }

    let Some(grant) = presented.or(bound) else { return Ok(None) };
    let under = broker.endpoint(&grant.under).ok().filter(|under| !under.is_gone);
    let grant_parent =
        under.ok_or_else(|| ScpError::unauthorized("grant refused: its parent has ended"))?;
    if !grant_parent.is_human()
        && above.is_some_and(|above| !broker.is_in_subtree(&grant_parent, &above.id))
    {
        return Err(ScpError::unauthorized(
            "grant refused: it places the claim outside its lineage",
        ));
    }

    requested.parent = Some(grant_parent.id);
    requested.grant = Some(grant.id.clone());
    if let Some(name) = &grant.name {
        requested.handle = name.clone();
    }
    if let Some(scope) = grant.scope {
        requested.set_cap(ScpScopeCap {
            by: grant.issuer.clone(),
            scope,
            preset: grant.preset,
            lists: grant.lists.clone(),
        });
        requested.has_grant_cap = true;
    }
    requested.labels.extend(grant.labels.clone());
    params::check_labels(&requested.labels)?;
    Ok(Some(grant))
}

/// Walks up a claim's ancestor processes. Returns the nearest agent, and any unspent grant that is
/// bound to one of the processes on the way.
fn search_ancestor_processes(
    broker: &ScpBroker,
    claim: &ScpEndpointClaim,
) -> ScpResult<(Option<ScpParticipant>, Option<ScpEndpointGrant>)> {
    let grants = if claim.lineage.is_empty() { Vec::new() } else { broker.db.open_grants()? };
    let mut unspent_grant = None;
    for key in
        origin::placement_keys(&claim.lineage).filter(|key| Some(*key) != claim.process.as_ref())
    {
        let bound_grants =
            || grants.iter().filter(|grant| grant.bind_process.as_ref() == Some(key));
        unspent_grant = unspent_grant
            .or_else(|| bound_grants().find(|grant| grant.is_redeemable(wall())).cloned());
        // Another process of the same worker is placed below that worker, even though it does not
        // have the grant's token.
        let redeemer_of = |grant: &ScpEndpointGrant| {
            broker.endpoint(grant.spender.as_ref()?).ok().filter(|row| !row.is_gone)
        };
        let find_bound_worker =
            || if unspent_grant.is_none() { bound_grants().find_map(redeemer_of) } else { None };
        if let Some(above) = origin::endpoint_of_key(broker, key).or_else(find_bound_worker) {
            return Ok((Some(above), unspent_grant));
        }
    }
    Ok((None, unspent_grant))
}

/// Creates an endpoint, and gives it the groups and allow list entries from its claim and its
/// grant.
async fn create_endpoint(
    broker: &Rc<ScpBroker>,
    origin: &ScpClientProcess<'_>,
    claim: &ScpEndpointClaim,
    grant: Option<ScpEndpointGrant>,
    mut requested: ScpParticipant,
) -> ScpResult<ScpClaimedEndpoint> {
    rules::inherit_parent_scope(broker, &mut requested).await?;
    let granted_groups = grant.as_ref().map_or(&[][..], |grant| &grant.groups);
    let requested_groups: Vec<GroupName> =
        claim.groups.iter().filter(|name| !granted_groups.contains(name)).cloned().collect();
    let mut allowed_selectors =
        requested.initial_selectors(claim.parse_rules()?.selectors, grant.as_ref());
    // Lists need the daemon's allow list only to get past a scope.
    if requested.caps.iter().all(|cap| cap.lists.is_some()) {
        allowed_selectors.clear();
    }
    if grant.is_none() {
        rules::check_exist(broker, &allowed_selectors).await?;
    }
    let claim_options = assign::ScpClaimOptions {
        grant: grant.as_ref(),
        groups: &requested_groups,
        is_exact: claim.exact,
    };
    let id = assign::assign_endpoint(broker, origin, requested, &claim_options).await?;
    let row = link::register(broker, &id).await?;
    groups::join(broker, &row, &row.id, &requested_groups).await?;
    if let Some(grant) = &grant {
        grants::redeem(broker, &row, grant).await?;
    }

    let granter_id = grant.as_ref().map_or(&id, |grant| &grant.issuer);
    persistent_selectors::add_selectors(broker, &id, granter_id, allowed_selectors)?;
    persistent_selectors::prune(broker).await?;
    persistent_selectors::fill_allow_lists(broker, &row.handle).await?;
    Ok(ScpClaimedEndpoint { id, is_foreign: false })
}

fn is_other_live_process(row: &ScpParticipant, requested: &ScpParticipant) -> bool {
    requested.process.is_some()
        && row.process != requested.process
        && row.process.as_deref().is_some_and(origin::is_alive)
}

/// Joins an endpoint that exists. Its scope can only become narrower.
async fn join_endpoint(
    broker: &ScpBroker,
    mut row: ScpParticipant,
    requested: &ScpParticipant,
) -> ScpResult<ScpClaimedEndpoint> {
    let id = row.id.clone();
    if is_other_live_process(&row, requested) {
        return Ok(ScpClaimedEndpoint { id, is_foreign: true });
    }
    let has_new_process = requested.process.is_some() && row.process != requested.process;
    let has_ended = broker
        .with_live_state(&id, |live| live.ended_at)
        .is_some_and(|at| wall().since(at) < HOOK_ENDED_GRACE_S * 1_000);
    // Most hooks change only a timestamp, which is not worth a database commit.
    let needs_commit = has_new_process
        || (row.hook_at.is_none() && requested.hook_at.is_some())
        || (row.session.is_none() && requested.session.is_some());
    if !has_ended {
        row.hook_at = requested.hook_at.or(row.hook_at);
    }
    row.session = row.session.or(requested.session.clone());
    row.model = requested.model.clone().or(row.model);
    row.harness_session = requested.harness_session.clone().or(row.harness_session);
    if has_new_process {
        row.process = requested.process.clone();
        row.claimed_process = requested.claimed_process;
        row.client = requested.client;
        link::create_session_file(broker, &row);
    }
    if needs_commit {
        broker.save(&row)?;
    } else {
        broker.cache_endpoint(&row);
    }
    if let Some(cap) = narrowed_own_rules(broker, &row, requested) {
        rules::edit_caps(broker, &id, |row| row.set_cap(cap)).await?;
    }
    Ok(ScpClaimedEndpoint { id, is_foreign: false })
}

/// Returns the rules of a claim that joins `row`, if they are narrower than its own.
fn narrowed_own_rules(
    broker: &ScpBroker,
    row: &ScpParticipant,
    requested: &ScpParticipant,
) -> Option<ScpScopeCap> {
    let claimed = requested.caps.iter().find(|cap| cap.by == requested.id)?;
    let cap = ScpScopeCap { by: row.id.clone(), ..claimed.clone() };
    if cap.lists.is_none() && !row.has_lists() {
        return row.scope.is_none_or(|scope| cap.scope < scope).then_some(cap);
    }
    let Some(old) = row.caps.iter().find(|old| old.by == row.id) else { return Some(cap) };

    // Every hook repeats its claim, which must not undo a widening.
    let node = ScpAgentTreeNode::of(broker, row);
    let old_lists = old.to_lists(row, &node);
    let lists = cap.to_lists(row, &node).as_subset_of(&old_lists)?;
    let drops_entry = |old: &[ScpRuleEntry], new: &[ScpRuleEntry]| {
        old.iter().any(|entry| entry.via.is_none() && !new.contains(entry))
    };
    (drops_entry(&old_lists.r#in, &lists.r#in) || drops_entry(&old_lists.out, &lists.out))
        .then(|| ScpScopeCap::with_lists(&row.id, lists))
}
