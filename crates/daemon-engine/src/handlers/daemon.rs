//! `daemon.*`.
//! Spec: §8.2, §8.1

use messaging_ipc::methods::daemon::{Snapshot, Snapshotted, Stopping};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{DaemonHealth, DaemonStatus, Done, Encryption};
use messaging_store::StoreReader;

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::engine::DaemonEngine;
use crate::judging;
use crate::membership::team_move;
use crate::membership::{host_wait, key_directory};
use crate::process::{lifecycle, snapshot as copies, status};
use crate::realm::RealmState;
use crate::store::outbox::OutboxFilter;
use crate::turn::ctx::TurnContext;

/// Returns the daemon's status.
pub(super) fn status(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<DaemonStatus> {
    let mut status = status::daemon_status(engine, cx.wall());
    status.twin_since = engine.link.duplicate_since(cx.mono());
    status.key_revoked = engine.is_own_key_revoked().then_some(True);
    if let Some(judge) = &engine.config.judge {
        status.judge_failure = judging::failure::current(cx.tx, judge).unwrap_or_default();
    }
    let awaited = team_move::awaited_members(&engine.realm, cx).unwrap_or_default();
    status.awaited_devices =
        (!awaited.is_empty()).then(|| awaited.iter().map(|member| member.machine).collect());
    describe_host(engine, cx.tx, &mut status);
    status.missing_key_at = engine.realm.team_roster().and(engine.restored_at());
    status.relay_route = engine.config.relay_access.route.clone();
    status.route_path = if engine.link.is_ready() { engine.link.route_path.clone() } else { None };
    status.tls_group =
        if engine.link.is_ready() { engine.link.tls_group.map(String::from) } else { None };
    status.relay_cause = engine.link.last_error().and_then(|error| error.failure.cause());
    if engine.link.is_ready() || engine.link.refusal().is_some() {
        // The status is given even if the database is damaged.
        status.delay =
            engine.outbox.delays.most_serious_cause(cx.tx, OutboxFilter::All).unwrap_or_default();
    }
    if engine.realm.devices().next().is_some() && !engine.is_personal() {
        status.encryption = Some(encryption_summary(&engine.realm));
    }
    Ok(HandlerResponse::Now(status))
}

/// Adds nothing if the database is damaged.
fn describe_host(engine: &DaemonEngine, view: &StoreReader<'_>, status: &mut DaemonStatus) {
    let awaited = host_wait::awaited_members(engine, view).unwrap_or_default();
    status.hosts_relay = engine.link.is_to_own_relay.then_some(True);
    status.has_hosted_relay =
        host_wait::has_hosted_relay(engine, view).unwrap_or_default().then_some(True);
    status.blocked_members = host_wait::blocked_members(engine, view).unwrap_or_default();
    status.rotation_waits_for = (!awaited.is_empty()).then(|| {
        awaited.iter().map(|member| format!("{}@{}", member.person, member.label)).collect()
    });

    if let Ok(Some(host)) = host_wait::hosts_presence(engine, view) {
        let waits_since = messaging_wire::hosting::waits_since(
            host.body.features.iter().map(|feature| feature.as_str()),
        );
        status.rotation_waits_for = waits_since.map(|_| Vec::new());
        status.relay_host = Some(host.person);
    }
}

fn encryption_summary(realm: &RealmState) -> Encryption {
    let mut encryption = Encryption::default();
    for device in realm.devices() {
        let name = || realm.describe_device(device);
        if realm.is_key_revoked(&device.machine) {
            encryption.revoked.push(name());
        }
        match device.xwing {
            Some(_) => encryption.post_quantum += 1,
            None if device.is_marked => encryption.withheld.push(name()),
            None => encryption.classical.push(name()),
        }
    }

    encryption.classical.sort();
    encryption.relay_is_classical =
        realm.directory().is_some_and(|directory| directory.client.is_relay_classical());
    encryption.rotation_paused = realm.would_lose_xwing();
    encryption
}

/// Returns a short status, without reading the database.
pub(super) fn health(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<DaemonHealth> {
    Ok(HandlerResponse::Now(status::health(engine)))
}

/// Answers, then stops.
pub(super) fn stop(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Stopping> {
    let pid = engine.facts.pid;
    lifecycle::stop(engine, cx)?;
    Ok(HandlerResponse::Now(Stopping { ok: True, pid }))
}

/// Takes a snapshot of the home, or releases it.
pub(super) fn snapshot(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: Snapshot,
) -> HandlerResult<Snapshotted> {
    let reply = call.reply.clone();
    match params.done {
        None => copies::take(engine, cx, reply)?,
        Some(True) if copies::release_and_reply(engine, cx, reply)? => {}
        Some(True) => return Ok(HandlerResponse::Now(Snapshotted::Released { released: false })),
    }
    Ok(HandlerResponse::Later)
}

/// Handles a resume from sleep: runs the work that was waiting on timers, and disarms the wake
/// ticket.
pub(super) fn woke(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Done> {
    lifecycle::on_system_resume(engine, cx);
    key_directory::disarm(engine, cx)?;
    Ok(HandlerResponse::Now(Done::OK))
}
