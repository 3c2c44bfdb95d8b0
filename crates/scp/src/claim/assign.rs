//! Finds a free handle for a new endpoint, or an offline endpoint for the claim to take over.

use std::rc::Rc;

use messaging_core::ids::GroupName;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::session::ResetSession;
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_runtime::clock::wall;

use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::{ScpBroker, ScpPresence};
use crate::error::{ScpError, ScpErrorKind, ScpResult};
use crate::limits::DEPTH_MAX;
use crate::origin::{self, ScpClientProcess};
use crate::rules::{self, ScpScopeCap};
use crate::store::{self, HUMAN, ScpEndpointGrant, ScpParticipant};
use crate::{groups, link, peek, workers};

#[derive(Default)]
pub(super) struct ScpClaimOptions<'a> {
    pub(super) grant: Option<&'a ScpEndpointGrant>,
    /// The groups that the endpoint must be allowed to join.
    pub(super) groups: &'a [GroupName],
    /// Only this handle will do.
    pub(super) is_exact: bool,
}

/// Takes the first handle that is free, or that belongs to an offline endpoint that this claim can
/// take over. Returns the endpoint's id.
pub(super) async fn assign_endpoint(
    broker: &Rc<ScpBroker>,
    origin: &ScpClientProcess<'_>,
    mut requested: ScpParticipant,
    wanted: &ScpClaimOptions<'_>,
) -> ScpResult<String> {
    if broker.ancestors(&requested).iter().filter(|id| *id != HUMAN).count() > DEPTH_MAX {
        return Err(ScpErrorKind::ScopeRefused
            .error(format!("endpoints can be nested at most {DEPTH_MAX} deep")));
    }
    let spawn_grant = wanted.grant.filter(|grant| grant.is_spawn());
    let base_handle = requested.handle.clone();

    for number in 1..=if wanted.is_exact { 1 } else { 999 } {
        if number > 1 {
            requested.handle = format!("{:.58}-{number}", base_handle.as_str()).parse()?;
        }
        if let Some(grant) = wanted.grant
            && let Some(old) = broker.endpoint_by_handle(&requested.handle)
            && matches_harness_and_parent(&old, &requested, spawn_grant)
            && has_left(broker, &old, &requested)
        {
            groups::check_join(broker, &requested, wanted.groups).await?;
            retire_offline_endpoint(broker, &old.id, &mut requested, grant).await?;
        }
        let Some(existing_endpoint) = broker.endpoint_by_handle(&requested.handle) else {
            groups::check_join(broker, &requested, wanted.groups).await?;
            match create(broker, &requested, spawn_grant, wanted.is_exact).await {
                Err(error) if error.kind == ScpErrorKind::NameTaken && !wanted.is_exact => continue,
                created => return created.map(|()| requested.id),
            }
        };

        let is_vacant = wanted.grant.is_none() && is_vacant(broker, &existing_endpoint);
        let is_unheld = existing_endpoint.process.is_none() && existing_endpoint.session.is_none();
        let is_joinable =
            wanted.is_exact && (is_unheld || existing_endpoint.process == requested.process);
        if !matches_harness_and_parent(&existing_endpoint, &requested, spawn_grant)
            || !(is_vacant || is_joinable)
            || is_kept_from_agents(broker, &existing_endpoint, &requested).await?
        {
            continue;
        }

        groups::check_join(broker, &existing_endpoint, wanted.groups).await?;
        let id = existing_endpoint.id.clone();
        if is_vacant {
            take_over(broker, &id, requested).await?;
        } else {
            origin.check_asserted(&existing_endpoint)?;
            super::join_endpoint(
                broker,
                existing_endpoint,
                &ScpParticipant { process: None, session: None, ..requested },
            )
            .await?;
        }
        return Ok(id);
    }

    let refusal_message = "this handle is held by another session, harness or tree; act as it from that session's own shell";
    Err(ScpError::unauthorized(refusal_message))
}

/// Whether the claim comes from another agent's shell, and asks for an endpoint on a person's list of agents.
async fn is_kept_from_agents(
    broker: &ScpBroker,
    old: &ScpParticipant,
    requested: &ScpParticipant,
) -> ScpResult<bool> {
    if [None, old.started_by, old.verified_process()].contains(&requested.started_by) {
        return Ok(false);
    }

    let lists = broker.call::<ipc::GrantAgentsList>(&Nothing {}).await?.lists;
    Ok(lists
        .iter()
        .filter_map(|list| list.agents.as_ref())
        .any(|names| names.contains(&old.handle)))
}

/// Whether an endpoint is offline, or present only because the server has just restarted.
pub(super) fn is_vacant(broker: &ScpBroker, row: &ScpParticipant) -> bool {
    broker.presence(row) == ScpPresence::Offline
        || broker.with_live_state(&row.id, |live| {
            live.connections == 0 && row.hook_at.is_none() && live.grace > wall()
        })
}

/// Whether an endpoint's holder cannot come back for its mail, or is the claim's own process.
fn has_left(broker: &ScpBroker, old: &ScpParticipant, requested: &ScpParticipant) -> bool {
    let runs_elsewhere =
        old.process != requested.process && old.process.as_deref().is_some_and(origin::is_alive);
    broker.presence(old) == ScpPresence::Offline && !runs_elsewhere
}

/// Whether a claim is for the same harness and place in the tree as an endpoint, and neither is a worker.
fn matches_harness_and_parent(
    old: &ScpParticipant,
    requested: &ScpParticipant,
    spawn: Option<&ScpEndpointGrant>,
) -> bool {
    old.harness == requested.harness
        && old.parent == requested.parent
        && old.keeper.is_none()
        && spawn.is_none()
}

/// Takes away what belonged to an endpoint's holder: its groups go to `heir`, and its spent grant and
/// its right to replies end. Do this first, so that a crash cannot leave them to the new holder.
async fn revoke_holder_rights(
    broker: &ScpBroker,
    old: &ScpParticipant,
    heir: &str,
    end: bool,
) -> ScpResult<()> {
    groups::transfer_ownership(broker, &old.id, heir)?;
    if let Some(spent) = old.grant.as_ref().map(|id| broker.db.grant(id)).transpose()?.flatten() {
        broker.db.write(|tx| store::put_grant(tx, &ScpEndpointGrant { is_over: true, ..spent }))?;
    }
    broker.call::<ipc::SessionReset>(&ResetSession::new(old.key.clone(), end)).await?;

    let dropped_count = if end { Some(broker.db.unread_deliveries(&old.id)?.len()) } else { None };
    let detail = ScpAuditDetail { dropped: dropped_count, ..ScpAuditDetail::default() };
    broker.audit(&ScpAuditEntry::new("scope_reset", old.address(), detail))
}

/// Ends an offline endpoint, so that a grant's new endpoint gets its name and none of its mail. Only
/// the person's cap passes on.
async fn retire_offline_endpoint(
    broker: &ScpBroker,
    id: &str,
    requested: &mut ScpParticipant,
    grant: &ScpEndpointGrant,
) -> ScpResult<()> {
    link::register(broker, id).await?;
    rules::adopt_daemon_scopes(broker).await?;
    let old_endpoint = broker.endpoint(id)?;
    if grant.issuer != HUMAN
        && let Some(cap) = old_endpoint.caps.iter().find(|cap| cap.by == HUMAN)
    {
        requested.set_cap(cap.clone());
    }

    revoke_holder_rights(broker, &old_endpoint, &grant.issuer, true).await?;
    broker.daemon_link()?.held.borrow_mut().remove(id);
    broker.with_live_state(id, |live| live.session_file = None);
    broker.save(&ScpParticipant { is_gone: true, is_present: false, ..old_endpoint })
}

/// Gives an offline endpoint to a claim without a grant, together with its mail and its caps (scope limits).
async fn take_over(broker: &ScpBroker, id: &str, requested: ScpParticipant) -> ScpResult<()> {
    let mut old_endpoint = broker.endpoint(id)?;
    // A claim that names no process must at least name the same session.
    let is_identified = requested.process.is_some()
        || (requested.session.is_some() && old_endpoint.session == requested.session);
    let is_new_instance = !is_identified || old_endpoint.process != requested.process;
    if is_new_instance {
        old_endpoint = link::register(broker, id).await?;
        revoke_holder_rights(broker, &old_endpoint, HUMAN, false).await?;
    }

    let mut row = ScpParticipant {
        id: old_endpoint.id,
        key: old_endpoint.key,
        is_present: old_endpoint.is_present,
        scope: old_endpoint.scope,
        caps: old_endpoint.caps,
        selectors: old_endpoint.selectors,
        has_grant_cap: old_endpoint.has_grant_cap,
        reset_at: if is_new_instance { Some(wall()) } else { old_endpoint.reset_at },
        ..requested.clone()
    };
    row.selectors.allowances.retain(|one| !is_new_instance && one.by != row.id);
    if !is_new_instance {
        row.budgets = old_endpoint.budgets;
        row.token = old_endpoint.token;
        row.admin_roles = old_endpoint.admin_roles;
    } else {
        // A new holder gets none of the old one's widenings.
        for lists in row.caps.iter_mut().filter_map(|cap| cap.lists.as_mut()) {
            lists.r#in.retain(|entry| entry.via.is_none());
            lists.out.retain(|entry| entry.via.is_none());
        }
    }
    broker.save(&row)?;
    link::register(broker, &row.id).await?;
    link::create_session_file(broker, &row);
    if requested.scope != row.scope
        || requested.has_lists()
        || row.has_lists()
        || (is_new_instance && row.scope.is_some())
    {
        let id = &row.id;
        let reset_caps = |row: &mut ScpParticipant| {
            // Drop the rules that the endpoint set for itself, because each claim supplies them
            // again.
            row.remove_cap(id);
            for cap in requested.caps {
                row.set_cap(if cap.by == requested.id {
                    ScpScopeCap { by: id.clone(), ..cap }
                } else {
                    cap
                });
            }
        };
        rules::edit_caps(broker, id, reset_caps).await?;
    }
    if is_new_instance {
        groups::leave_all(broker, &row).await?;
        broker.with_live_state(id, |live| live.tools = peek::ScpTurnTools::default());
        peek::set_peek_enabled(broker, &row, row.handle.clone(), Some(false)).await?;
    }
    Ok(())
}

async fn create(
    broker: &Rc<ScpBroker>,
    requested: &ScpParticipant,
    spawn: Option<&ScpEndpointGrant>,
    is_exact: bool,
) -> ScpResult<()> {
    if let Some(grant) = spawn {
        return workers::spawn(broker, requested.clone(), grant.clone()).await.map(drop);
    }
    broker.save(requested)?;
    let error = match link::register(broker, &requested.id).await {
        Ok(row) if is_exact && row.handle != requested.handle => {
            broker.call::<ipc::SessionUnregister>(&KeyOnly { key: row.key }).await?;
            ScpError::unauthorized("another agent of this device has this handle")
        }
        Ok(_) => return Ok(()),
        Err(error) => error,
    };
    broker.delete_endpoint(&requested.id).and(Err(error))
}
