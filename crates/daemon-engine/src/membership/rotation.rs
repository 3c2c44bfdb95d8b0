//! Rotates the encryption key on schedule or on request, and erases retired keys when they expire.
//! Spec: §4 "Encryption-key rotation", §8.9
//!
//! ```text
//! due or asked ─▶ write {pending} ─▶ append member.rekey ─┬─▶ the roster names it ─▶ write {current, retained}
//!                                          ▲              ├─▶ refused ─▶ write without {pending}
//!                                          └── next link ─┴─▶ unknown
//! retained, its time over, clock confirmed ─▶ write without it
//! ```
//!
//! The keys in memory mirror the file: each step is one write, and is complete when that write
//! succeeds. The next step is derived only from the keys and the roster, so a process that dies at
//! any point can resume.

mod keys;

use messaging_core::code::{Code, Failure};
use messaging_core::ids::EncKey;
use messaging_core::keys::Identity;
use messaging_core::limits::{RETAINED_KEYS, TTL_MS};
use messaging_core::roster::Op;
use messaging_core::rotation;
use messaging_core::time::{Mono, Ms};
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::methods::identity::Rotated;
use messaging_ipc::shapes::{DaemonAlarm, RotationView};
use messaging_store::StoreError;

use crate::clients::ipc::ReplyHandle;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::identity::IdentityFile;
use crate::membership::flows::{self, AppendPurpose};
use crate::membership::{host_wait, key_directory};
use crate::people::notices::{self, NewAlert};
use crate::realm::home::{self, ActiveMember};
use crate::store::kv;
use crate::turn::calls::CallKey;
use crate::turn::ctx::{CallError, CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SaveToken};

/// The in-memory state of a rotation. The rest is in the key file.
#[derive(Debug, Default)]
pub(crate) struct KeyRotationState {
    /// The write in progress.
    writing: Option<PendingKeyFileWrite>,
    /// The waiting callers, each with a deadline.
    waiting: Vec<(ReplyHandle, Mono)>,
    /// Whether the latest caller accepts a classical key from a relay that stores no other.
    allows_classical: bool,
    /// The missing key, once the person has confirmed the restore that lost it.
    pub(crate) confirmed_loss: Option<EncKey>,
    /// Whether the file may differ from memory, in which case it is rewritten first.
    doubt: bool,
    /// Whether the pending key may have been published without an answer.
    unsure: bool,
    /// The earliest time to start or retry a step.
    rest_until: Mono,
    /// When to next check for due work.
    look_at: Mono,
    /// The value of [`kv::ROTATION_POSTPONED_UNTIL`] at the last check.
    postponed_until: Ms,
}

#[derive(Debug)]
struct PendingKeyFileWrite {
    token: SaveToken,
    keys: Box<IdentityFile>,
    act: KeyFileWritePurpose,
}

/// The purpose of a file write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyFileWritePurpose {
    /// Saves a new key before it is published.
    Begin,
    /// Makes a published key the current one.
    Promote,
    /// Drops a key that was refused.
    Undo,
    /// Drops expired keys.
    Erase,
    /// Rewrites the keys from memory.
    Repeat,
}

/// The next step of a rotation.
enum KeyRotationStep {
    Write(Box<IdentityFile>, KeyFileWritePurpose),
    Append(EncKey),
}

impl KeyRotationState {
    /// Creates the state at startup, when it is unknown whether a pending key was published.
    pub(crate) fn new(keys: Option<&IdentityFile>) -> Self {
        Self { unsure: keys.is_some_and(|keys| keys.pending.is_some()), ..Self::default() }
    }

    /// Schedules a check in this turn, because the keys or the realm may have changed.
    pub(crate) fn schedule_check(&mut self) {
        self.look_at = Mono(0);
    }

    /// Handles a lost connection. A sent key may or may not have arrived, which is settled on the
    /// next connection.
    pub(crate) fn on_relay_disconnected(&mut self) {
        self.schedule_check();
        if self.unsure {
            self.rest_until = Mono(0);
        }
    }

    /// Returns the time of the next check.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        Some(self.look_at)
    }

    /// Forgets a call after the input that carried it has failed.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.waiting.retain(|(reply, _)| !reply.is_for_call(call));
    }

    /// Marks the key file as uncertain after a store failure, which may have lost a write or its
    /// result.
    pub(crate) fn store_failed(&mut self) {
        self.doubt |= self.writing.take().is_some();
        self.unsure = true;
        self.schedule_check();
    }
}

/// Abandons the rotation of the old keys, because this home's keys were replaced.
pub(crate) fn on_keys_replaced(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    let error_message = "this device's keys were replaced concurrently";
    refuse_waiters(&mut engine.rotation, cx, &Refusal::new(Code::InvalidState, error_message));
    engine.rotation = KeyRotationState::default();
}

/// Postpones the scheduled rotation by a week, in which the other members can bring a new relay the entries that this
/// device has missed. An entry that was appended before those would fork the roster.
pub(crate) fn postpone(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let until = cx.wall().plus(TTL_MS);
    engine.rotation.schedule_check();
    kv::set(cx.tx, kv::ROTATION_POSTPONED_UNTIL, &until.0.to_string())
}

/// Rotates the key now, and answers once the new key is current.
///
/// Errors: `invalid_state` when no more old keys can be kept;
/// `no_identity`; `not_member`; `relay_unavailable` while offline.
pub(crate) fn rotate_now(
    engine: &mut DaemonEngine,
    reply: ReplyHandle,
    allows_classical: bool,
    now: Mono,
) -> CallResult<()> {
    let keys = engine.active_member()?.keys;
    if keys.pending.is_none() && keys.retained.len() >= RETAINED_KEYS {
        let error_message = "the maximum number of old keys is reached; wait until one is erased";
        return Err(CallError::refused(Code::InvalidState, error_message));
    }
    if engine.is_personal() {
        return Err(CallError::with_reason(Code::InvalidState, Reason::NoRelay));
    }
    if !engine.link.is_ready() {
        return Err(CallError::refused(Code::RelayUnavailable, "the relay is not connected"));
    }
    if engine.realm.would_lose_xwing() && !allows_classical {
        return Err(CallError::refused(
            Code::InvalidState,
            "the relay no longer stores post-quantum keys, so a new key would be classical",
        ));
    }

    engine.rotation.allows_classical = allows_classical;
    engine.rotation.waiting.push((reply, now.plus(ANSWER_MS)));
    engine.rotation.rest_until = Mono(0);
    engine.rotation.schedule_check();
    Ok(())
}

/// Refuses if the home has an alarm, because such a home must not publish a key. Spec: §8.9
pub(crate) fn refuse_alarmed(engine: &DaemonEngine) -> CallResult<()> {
    let error_message = match home::alarm(engine) {
        Some(DaemonAlarm::Restored) => {
            return Err(CallError::with_reason(Code::InvalidState, Reason::Restored));
        }
        Some(DaemonAlarm::KeysMissing) => "this device's keys are missing; restore identity.json",
        None => return Ok(()),
    };
    Err(CallError::refused(Code::InvalidState, error_message))
}

/// Returns the rotation's state for `daemon.status`.
pub(crate) fn view(engine: &DaemonEngine) -> Option<RotationView> {
    let keys = engine.home.keys.as_ref()?;
    let interval_days = engine.config.rotate_enc_days.unwrap_or(0);
    // Nobody encrypts to a personal team's key, so it is not rotated until the team has a relay.
    let can_rotate =
        home::alarm(engine).is_none() && !engine.is_personal() && !engine.realm.would_lose_xwing();
    let ready = if can_rotate { engine.active_member().ok() } else { None };
    Some(RotationView {
        days: u64::from(interval_days),
        next_at: ready
            .and_then(|ready| due_at(&ready, interval_days))
            .map(|due| due.max(engine.rotation.postponed_until)),
        retained: keys.retained.len() as u64,
    })
}

/// Returns when the current key is due for rotation. `None` if the realm lists another key or the
/// schedule is off.
fn due_at(ready: &ActiveMember<'_>, days: u16) -> Option<Ms> {
    if days == 0 || ready.keys.identity.enc.public() != &ready.me.enc {
        return None;
    }
    let machine = &ready.me.machine;
    Some(rotation::due(machine, ready.realm.key_published_at(machine)?, days))
}

/// Runs the next rotation step if one is due.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    if now < engine.rotation.look_at {
        return Ok(());
    }
    refuse_late(&mut engine.rotation, cx);
    let reply_deadline = engine.rotation.waiting.iter().map(|(_, by)| *by).min();
    engine.rotation.look_at = now.plus(LOOK_MS).min(reply_deadline.unwrap_or(now.plus(LOOK_MS)));
    if engine.rotation.writing.is_some() {
        return Ok(());
    }
    engine.rotation.postponed_until = Ms(kv::get_number(cx.tx, kv::ROTATION_POSTPONED_UNTIL)?);
    let is_postponed = host_wait::postpones_rotation(&engine.link, cx)?;
    match next_step(engine, cx, is_postponed) {
        Some(KeyRotationStep::Write(keys, act)) => {
            if act == KeyFileWritePurpose::Begin {
                alert_lost_seed(engine, cx)?;
            }
            write(engine, cx, keys, act);
        }
        Some(KeyRotationStep::Append(enc)) => {
            publish(engine, cx, enc)?;
        }
        None => {}
    }
    Ok(())
}

/// Publishes the new key to the realm.
fn publish(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    enc: EncKey,
) -> Result<(), StoreError> {
    if engine.realm.directory().is_some() {
        let directory_op = key_directory::DirectoryOp::Publish { enc };
        if let Err(refusal) = key_directory::begin(
            engine,
            cx,
            directory_op,
            key_directory::DirectoryJobPurpose::Rotate,
        )? {
            on_publish_failed(
                engine,
                cx,
                Failure::new(refusal.as_code(), "the directory is not accepting keys now"),
            );
        }
    } else if let Some(machine) = engine.home.machine {
        flows::append(engine, cx, Op::MemberRekey { machine, enc }, AppendPurpose::Rotate);
    }
    Ok(())
}

/// Fails the waiting callers whose deadline has passed.
fn refuse_late(rotation: &mut KeyRotationState, cx: &mut TurnContext<'_, '_>) {
    let now = cx.mono();
    for (reply, by) in std::mem::take(&mut rotation.waiting) {
        if by <= now {
            let error_message =
                "the relay did not answer; the rotation will be resolved when it reconnects";
            reply.refuse(cx, Refusal::new(Code::RelayUnavailable, error_message));
        } else {
            rotation.waiting.push((reply, by));
        }
    }
}

/// Derives the next step from the keys and the roster.
fn next_step(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    is_postponed: bool,
) -> Option<KeyRotationStep> {
    if key_directory::keys::needs_new_keys(engine) {
        return None;
    }
    let active_member = engine.active_member().ok()?;
    let keys = active_member.keys;
    let published_key = &active_member.me.enc;
    let now = cx.wall();
    let is_backing_off = cx.mono() < engine.rotation.rest_until;
    if engine.rotation.doubt {
        return (!is_backing_off)
            .then(|| KeyRotationStep::Write(Box::new(keys.clone()), KeyFileWritePurpose::Repeat));
    }

    let connected = engine.link.accepts_mail();
    if published_key != keys.identity.enc.public() {
        // Only an up-to-date roster can show that a retired key is current after all.
        let is_pending =
            keys.pending.as_ref().is_some_and(|key| key.secret.public() == published_key);
        if (is_pending || connected)
            && !is_backing_off
            && let Some(keys) = keys::promote_key(keys, published_key, now)
        {
            return Some(KeyRotationStep::Write(Box::new(keys), KeyFileWritePurpose::Promote));
        }
    }
    if !connected
        || (home::alarm(engine).is_some() && engine.rotation.confirmed_loss != Some(*published_key))
        || flows::is_rotation_pending(&engine.flows)
        || key_directory::is_rotation_pending(&engine.key_directory)
    {
        return None;
    }

    let is_requested = !engine.rotation.waiting.is_empty();
    let would_lose_xwing = engine.realm.would_lose_xwing();
    // Only the person gives up a working post-quantum key, or the relay could cause a fallback.
    let may_be_classical =
        (is_requested && engine.rotation.allows_classical) || lacks_seed(&active_member);
    let is_paused = (would_lose_xwing && !may_be_classical)
        || (is_postponed && !is_requested && !lacks_seed(&active_member));

    if !is_paused && let Some(pending) = &keys.pending {
        if would_lose_xwing && keys.xwing.contains_key(pending.secret.public()) {
            let keys = keys::without_pending_key(keys, engine.rotation.unsure, now);
            return Some(KeyRotationStep::Write(Box::new(keys), KeyFileWritePurpose::Repeat));
        }
        if was_rekeyed_by_admin(&active_member, pending.at) {
            let keys = keys::without_pending_key(keys, engine.rotation.unsure, now);
            return Some(KeyRotationStep::Write(Box::new(keys), KeyFileWritePurpose::Undo));
        }
        return (!is_backing_off).then(|| KeyRotationStep::Append(*pending.secret.public()));
    }
    // A wrong clock must not erase keys that are still needed.
    if !is_backing_off
        && engine.link.confirms_clock(cx.now)
        && let Some(keys) = keys::without_expired_keys(keys, published_key, now)
    {
        return Some(KeyRotationStep::Write(Box::new(keys), KeyFileWritePurpose::Erase));
    }

    let interval_days = engine.config.rotate_enc_days.unwrap_or(0);
    let is_due = due_at(&active_member, interval_days)
        .is_some_and(|due| due.max(engine.rotation.postponed_until) <= now);
    let should_rotate = !is_paused
        && (is_due && !is_backing_off || is_requested)
        && keys.retained.len() < RETAINED_KEYS;
    // Without its seed the device opens no new mail, which outweighs keeping the oldest key.
    if should_rotate || (!is_backing_off && lacks_seed(&active_member)) {
        let mut keys = keys.clone();
        let secret = match engine.realm.directory() {
            Some(_) if !would_lose_xwing => keys.add_directory_xwing(cx.rng),
            _ => Identity::generate(cx.rng).enc,
        };
        let enc = *secret.public();
        // An admin's clock may be ahead, so never date the new key before the admin's rekey.
        let key_timestamp = active_member
            .realm
            .last_rekey(&active_member.me.machine)
            .map_or(now, |rekeyed| now.max(rekeyed.at));
        let mut keys = keys::with_pending(&keys, secret, key_timestamp);
        if active_member.realm.team_roster().is_some() {
            keys.add_xwing(enc, cx.rng);
        }
        return Some(KeyRotationStep::Write(Box::new(keys), KeyFileWritePurpose::Begin));
    }
    None
}

/// Whether senders seal to an X-Wing key that this device lacks, although it has its `enc`.
fn lacks_seed(ActiveMember { keys, me, .. }: &ActiveMember<'_>) -> bool {
    let local_xwing_key = keys.xwing.get(&me.enc).map(|secret| secret.public());
    *keys.identity.enc.public() == me.enc && me.xwing.is_some() && me.xwing != local_xwing_key
}

/// Tells the person if a rotation begins because the seed is missing.
fn alert_lost_seed(engine: &DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    let Some(active_member) = engine.active_member().ok().filter(lacks_seed) else { return Ok(()) };
    let text = "This device's post-quantum key was missing or wrong in identity.json, so it gets a new one. Messages for the old key \
        are rejected, and their senders are told. Back up identity.json again.";
    let alert_source = format!("seed_{}", active_member.me.enc);
    notices::alert(
        engine,
        cx,
        NewAlert {
            source: alert_source,
            person: None,
            device: None,
            text: text.into(),
            at: cx.wall(),
        },
    )
}

/// Whether an admin replaced this device's key after the rotation began. Finishing the rotation
/// must not undo that.
fn was_rekeyed_by_admin(ready: &ActiveMember<'_>, began: Ms) -> bool {
    let own_device_id = &ready.me.machine;
    ready
        .realm
        .last_rekey(own_device_id)
        .is_some_and(|rekeyed| rekeyed.by != *own_device_id && rekeyed.at > began)
}

fn write(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mut keys: Box<IdentityFile>,
    act: KeyFileWritePurpose,
) {
    keys.prune_xwing_keys(cx.rng);
    let save_token = engine.save_tokens.next();
    cx.emit(DaemonEffect::SaveIdentity { token: save_token, identity: keys.clone() });
    engine.rotation.writing = Some(PendingKeyFileWrite { token: save_token, keys, act });
}

/// Handles the result of a key file write.
pub(crate) fn on_keys_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) {
    let Some(PendingKeyFileWrite { keys, act, .. }) =
        engine.rotation.writing.take_if(|writing| writing.token == token)
    else {
        return;
    };
    engine.rotation.schedule_check();

    if !ok {
        // The file's content is unknown, so it is rewritten before anything depends on it.
        engine.rotation.doubt = true;
        engine.rotation.rest_until = cx.mono().plus(SHORT_REST_MS);
        cx.log(LogEvent::RotateFailed { reason: "identity.json could not be written" });
        if act != KeyFileWritePurpose::Erase {
            let error_message = "the keys could not be saved; a keychain may have no room until an old key is erased";
            refuse_waiters(&mut engine.rotation, cx, &Refusal::new(Code::Internal, error_message));
        }
        return;
    }

    engine.rotation.doubt = false;
    match act {
        KeyFileWritePurpose::Begin => engine.rotation.unsure = false,
        KeyFileWritePurpose::Promote => {
            cx.log(LogEvent::RotateDone {});
            engine.rotation.unsure = false;
            engine.rotation.rest_until = Mono(0);
            let rotated = Rotated {
                enc: *keys.identity.enc.public(),
                until: keys.retained.first().map_or(cx.wall(), |key| key.until),
            };
            for (reply, _) in std::mem::take(&mut engine.rotation.waiting) {
                reply.send_result(cx, &rotated);
            }
        }
        KeyFileWritePurpose::Undo => {
            engine.rotation.unsure = false;
            let words = "an admin replaced this device's key during the rotation; rotate again";
            refuse_waiters(&mut engine.rotation, cx, &Refusal::new(Code::InvalidState, words));
        }
        KeyFileWritePurpose::Erase | KeyFileWritePurpose::Repeat => {}
    }
    engine.home.set_keys(*keys);
}

/// Handles a failure to publish the new key. A success is detected from the roster instead.
pub(crate) fn on_publish_failed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    failure: Failure,
) {
    let now = cx.mono();
    engine.rotation.schedule_check();
    let is_outcome_unknown = matches!(
        failure.code,
        Code::RelayUnavailable | Code::DirectoryUnavailable | Code::Internal
    );
    let backoff_ms = match failure.code {
        Code::RosterConflict => SHORT_REST_MS,
        _ if is_outcome_unknown => SHORT_REST_MS,
        _ => LONG_REST_MS,
    };
    engine.rotation.rest_until = now.plus(backoff_ms);
    cx.log(LogEvent::RotateFailed { reason: failure.at });
    refuse_waiters(&mut engine.rotation, cx, &failure.into());
    if is_outcome_unknown {
        engine.rotation.unsure = true;
    } else if let (None, Some(keys)) = (&engine.rotation.writing, &engine.home.keys) {
        let keys = keys::without_pending_key(keys, engine.rotation.unsure, cx.wall());
        write(engine, cx, Box::new(keys), KeyFileWritePurpose::Undo);
    }
}

fn refuse_waiters(
    rotation: &mut KeyRotationState,
    cx: &mut TurnContext<'_, '_>,
    refusal: &Refusal,
) {
    for (reply, _) in std::mem::take(&mut rotation.waiting) {
        reply.refuse(cx, refusal.clone());
    }
}

/// How long a caller waits for the relay.
const ANSWER_MS: u64 = 25_000;
/// The interval between checks of the schedule.
const LOOK_MS: u64 = 60_000;
/// The retry delay after a transient failure.
const SHORT_REST_MS: u64 = 60_000;
/// The retry delay after a refusal.
const LONG_REST_MS: u64 = 3_600_000;
