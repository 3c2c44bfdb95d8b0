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
use crate::process::snapshot;
use crate::realm;
use crate::realm::home::MemberStatus;
use crate::store::{LAYOUT, kv, roster};
use crate::transport::link;
use crate::turn::ctx::Ctx;
use crate::turn::input::Out;

/// Where the process is between its start and its end.
#[derive(Debug)]
pub(crate) struct Lifecycle {
    stage: Stage,
    unknown_keys: Vec<ConfigKey>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Starting,
    Running,
    /// Waits, until then at most, for what the relay owes.
    Stopping {
        until: Mono,
    },
    Stopped,
}

impl Lifecycle {
    pub(crate) fn new(unknown_keys: Vec<ConfigKey>) -> Self {
        Self { stage: Stage::Starting, unknown_keys }
    }

    /// Whether a stop was asked for.
    pub(crate) fn is_stopping(&self) -> bool {
        matches!(self.stage, Stage::Stopping { .. } | Stage::Stopped)
    }

    /// Whether the first input is through.
    pub(crate) fn is_running(&self) -> bool {
        self.stage == Stage::Running
    }

    /// Whether a stop has waited long enough.
    pub(crate) fn run_due(&self, cx: &Ctx<'_, '_>, in_flight: usize) -> bool {
        match self.stage {
            Stage::Stopping { until } => in_flight == 0 || until <= cx.mono(),
            Stage::Starting | Stage::Running | Stage::Stopped => false,
        }
    }

    /// When a stop has waited long enough.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        match self.stage {
            Stage::Stopping { until } => Some(until),
            Stage::Starting | Stage::Running | Stage::Stopped => None,
        }
    }
}

/// Before anything else: leftovers of the last process are put in order, and the link begins.
pub(crate) fn start_once(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
) -> Result<(), StoreError> {
    if engine.lifecycle.stage != Stage::Starting {
        return Ok(());
    }
    let facts = engine.facts;
    cx.log(LogEvent::DaemonStart { version: facts.version, pid: facts.pid });
    for key in engine.lifecycle.unknown_keys.clone() {
        cx.log(LogEvent::ConfigUnknownKey { key });
    }
    cx.log(LogEvent::StoreOpened { schema: u64::from(LAYOUT.schema) });
    if engine.home.machine.is_none() {
        // A roster whose machine was never written: a create or join that did not end. Spec: §3
        roster::clear(cx.tx)?;
        kv::delete(cx.tx, kv::REALM_ID)?;
    }
    key_directory::resume(engine, cx)?;
    sessions::keep_all(cx)?;
    restore_config(engine, cx)?;
    flows::record_team(engine, cx);
    notices::tell(engine, cx)?;
    flows::outgrown(engine, cx);
    if engine.is_cut_off() {
        engine.link.report(cx, realm::CUT_OFF);
    }
    engine.lifecycle.stage = Stage::Running;
    link::settle(engine, cx);
    if engine.link.is_off() {
        engine.clock.unheard();
    }
    let ms = cx.mono().since(facts.started.mono);
    cx.log(LogEvent::DaemonRunning { ms });
    Ok(())
}

/// Writes what joining should have written to the configuration, when the last process did not get there.
fn restore_config(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
    if engine.config.relay.is_some() || engine.standing() != MemberStatus::Member {
        return Ok(());
    }
    if let Some(kv::IdentityConfig { relay: Some(relay), relay_key, person, label }) =
        kv::identity_config(cx.tx)?
    {
        engine.config.relay = Some(relay.clone());
        engine.config.relay_key = relay_key;
        let token = engine.save_tokens.next();
        cx.emit(Out::SaveConfig { token, relay, relay_key, person, label });
    }
    Ok(())
}

/// The machine woke: what waited for time is done now.
pub(crate) fn woke(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) {
    link::redial_now(engine, cx);
    engine.timers.woke(cx.mono());
    engine.presence.changed();
}

/// A stop was asked for: nothing new is begun, and what the relay owes is waited for.
pub(crate) fn stop(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) -> Result<(), StoreError> {
    if !engine.is_stopping() {
        cx.log(LogEvent::DaemonStopping {});
        snapshot::release(engine, cx);
        if engine.realm.directory().is_some() {
            key_directory::login::cancel(engine, cx)?;
            // A directory does not announce a disconnect, so the device does.
            sessions::keep_all(cx)?;
            presence::say(engine, cx)?;
        }
        engine.lifecycle.stage = Stage::Stopping { until: cx.mono().plus(RELAY_GRACE_MS) };
    }
    Ok(())
}

/// Emits the final effect of the process.
pub(crate) fn finish(engine: &mut DaemonEngine, cx: &mut Ctx<'_, '_>) {
    link::hang_up(engine, cx);
    engine.lifecycle.stage = Stage::Stopped;
    let ms = cx.mono().since(engine.facts.started.mono);
    cx.log(LogEvent::DaemonStopped { ms });
    cx.emit(Out::Exit);
}

/// For acks in flight at a stop.
const RELAY_GRACE_MS: u64 = 2_000;
