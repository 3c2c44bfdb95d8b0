//! Starts and stops the engine: prepares the store before the first call, and drains before the
//! exit.
//! Spec: §8.1, §3

use messaging_core::time::Mono;
use messaging_store::StoreError;

use crate::agents::presence;
use crate::clients::sessions;
use crate::engine::DaemonEngine;
use crate::events::{ConfigKey, LogEvent};
use crate::membership::{flows, key_directory};
use crate::people::notices;
use crate::process::restore::{self, OfferKeys};
use crate::process::snapshot;
use crate::realm;
use crate::realm::home::MemberStatus;
use crate::store::{LAYOUT, kv, roster};
use crate::transport::link;
use crate::turn::ctx::TurnContext;
use crate::turn::input::DaemonEffect;

/// The process's lifecycle state.
#[derive(Debug)]
pub(crate) struct DaemonLifecycle {
    stage: DaemonLifecycleStage,
    unknown_keys: Vec<ConfigKey>,
    pub(super) offers: Option<OfferKeys>,
    pub(super) feature_files: Vec<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DaemonLifecycleStage {
    Starting,
    Running,
    /// Waiting for the relay's outstanding acknowledgements, until `until` at the latest.
    Stopping {
        until: Mono,
    },
    Stopped,
}

impl DaemonLifecycle {
    pub(crate) fn new(
        unknown_keys: Vec<ConfigKey>,
        offers: Option<OfferKeys>,
        feature_files: Vec<&'static str>,
    ) -> Self {
        Self { feature_files, stage: DaemonLifecycleStage::Starting, unknown_keys, offers }
    }

    /// Whether a stop was requested.
    pub(crate) fn is_stopping(&self) -> bool {
        matches!(self.stage, DaemonLifecycleStage::Stopping { .. } | DaemonLifecycleStage::Stopped)
    }

    /// Whether startup is complete and no stop was requested.
    pub(crate) fn is_running(&self) -> bool {
        self.stage == DaemonLifecycleStage::Running
    }

    /// Whether a stop can finish, because nothing is in flight or the grace period is over.
    pub(crate) fn run_due(&self, cx: &TurnContext<'_, '_>, in_flight: usize) -> bool {
        match self.stage {
            DaemonLifecycleStage::Stopping { until } => in_flight == 0 || until <= cx.mono(),
            DaemonLifecycleStage::Starting
            | DaemonLifecycleStage::Running
            | DaemonLifecycleStage::Stopped => false,
        }
    }

    /// Returns when a stop's grace period ends.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        match self.stage {
            DaemonLifecycleStage::Stopping { until } => Some(until),
            DaemonLifecycleStage::Starting
            | DaemonLifecycleStage::Running
            | DaemonLifecycleStage::Stopped => None,
        }
    }
}

/// Runs once before any other work: cleans up after the previous process, and starts the relay
/// connection.
pub(crate) fn start_once(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.lifecycle.stage != DaemonLifecycleStage::Starting {
        return Ok(());
    }

    let startup_facts = engine.facts;
    cx.log(LogEvent::DaemonStart { version: startup_facts.version, pid: startup_facts.pid });
    for key in engine.lifecycle.unknown_keys.clone() {
        cx.log(LogEvent::ConfigUnknownKey { key });
    }
    cx.log(LogEvent::StoreOpened { schema: u64::from(LAYOUT.schema) });

    if engine.home.machine.is_none() {
        // A roster without a stored device id comes from an unfinished create or join. Spec: §3
        roster::clear(cx.tx)?;
        kv::delete(cx.tx, kv::REALM_ID)?;
    }
    key_directory::resume(engine, cx)?;
    super::listed_folders::keep(engine, cx)?;
    sessions::mark_all_kept(cx)?;
    engine.ipc.sessions_at_start =
        crate::store::sessions::open(cx.tx)?.iter().map(|row| row.id).collect();
    let offers = engine.lifecycle.offers.clone();
    restore::run(engine, cx, offers.as_ref())?;
    restore_config(engine, cx)?;
    if kv::get(cx.tx, kv::AWAY)?.is_some() {
        cx.emit(DaemonEffect::StayAwake(true));
    }

    flows::record_team(engine, cx);
    notices::notify_changes(engine, cx)?;
    flows::erase_if_member(engine, cx);
    if engine.is_own_key_revoked() {
        engine.link.record_failure(cx, realm::CUT_OFF);
    }

    engine.lifecycle.stage = DaemonLifecycleStage::Running;
    link::connect_if_member(engine, cx);
    if engine.link.is_off() {
        engine.clock.on_relay_unreachable();
    }
    let startup_ms = cx.mono().since(startup_facts.started.mono);
    cx.log(LogEvent::DaemonRunning { ms: startup_ms });
    Ok(())
}

/// Writes the membership to the configuration, if the previous process joined but stopped before
/// writing it.
fn restore_config(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.config.relay.is_some() || engine.member_status() != MemberStatus::Member {
        return Ok(());
    }
    if let Some(kv::IdentityConfig { relay: Some(relay), relay_access, person, label }) =
        kv::identity_config(cx.tx)?
    {
        engine.config.relay = Some(relay.clone());
        engine.config.relay_access = relay_access.clone();
        let save_token = engine.save_tokens.next();
        cx.emit(DaemonEffect::SaveConfig { token: save_token, relay, relay_access, person, label });
    }
    Ok(())
}

/// Handles a resume from sleep: reconnects, and runs the work that was waiting on timers.
pub(crate) fn on_system_resume(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    link::redial_now(engine, cx);
    engine.timers.on_system_resume(cx.mono());
    engine.presence.mark_changed();
}

/// Begins a graceful stop: starts no new work, and waits for the relay's outstanding
/// acknowledgements.
pub(crate) fn stop(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.is_stopping() {
        cx.log(LogEvent::DaemonStopping {});
        snapshot::release(engine, cx);
        if engine.realm.directory().is_some() {
            key_directory::login::cancel(engine, cx)?;
            // In a directory realm, peers are not told when a device disconnects, so send a last
            // presence that marks every session as disconnected.
            sessions::mark_all_kept(cx)?;
            presence::send_presence(engine, cx)?;
        }
        engine.lifecycle.stage =
            DaemonLifecycleStage::Stopping { until: cx.mono().plus(RELAY_GRACE_MS) };
    }
    Ok(())
}

/// Emits the final effect of the process.
pub(crate) fn finish(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    link::close_quietly(engine, cx);
    engine.lifecycle.stage = DaemonLifecycleStage::Stopped;
    let uptime_ms = cx.mono().since(engine.facts.started.mono);
    cx.log(LogEvent::DaemonStopped { ms: uptime_ms });
    cx.emit(DaemonEffect::Exit);
}

/// How long a stop waits for acks in flight, in ms.
const RELAY_GRACE_MS: u64 = 2_000;
