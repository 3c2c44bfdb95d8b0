//! Drives the directory client, carries out its effects, and answers the calls that wait for it.
//! Spec: §15.9
//!
//! [`DirectoryClient`] decides what to trust and what to send. This module gives it the link, the
//! store and the key file.

mod error_text;
pub(crate) mod joining;
pub(crate) mod keys;
pub(crate) mod login;
mod lookup;
mod operations;
mod parked;
pub(crate) mod replacing;
mod succession;
mod waking;
mod xwing_alerts;

use std::collections::VecDeque;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::LinkRequest;
use messaging_core::ids::{Hash, HostedPerson};
use messaging_core::time::{Mono, Ms};
use messaging_directory_client::{
    BindingState, ClientStepContext as ClientStep, DeviceToApprove, DirectoryClient,
    DirectoryClientEffect, DirectoryClientEvent, IssuerHttpResponse, WebRequestId,
};
pub(crate) use messaging_directory_client::{DirectoryOp, PostLoginAction, RequiredFreshness};
use messaging_ipc::error::Refusal;
use messaging_store::StoreError;
use messaging_wire::directory::DirReply;
use messaging_wire::{Challenge, Nack};
use serde_json::Value;

use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::inbound;
use crate::membership::changes::{on_device_added, on_device_removed, stop_if_removed};
use crate::people::consent::signers;
use crate::people::{chats, notices};
use crate::realm::home::MemberStatus;
use crate::realm::{RealmState, RequiredLookup};
use crate::store::{key_directory as stored, references};
use crate::transport::{link, outbox};
use crate::turn::calls::CallKey;
use crate::turn::ctx::{CallResult, TurnContext};
use crate::turn::input::{DaemonEffect, SaveToken};

pub(crate) use error_text::NOT_VOUCHED;
pub(crate) use lookup::{
    ensure_looked_up, find_by_email, look_up, park_for_search, search_directory, sync_discoverable,
};
pub(crate) use operations::{DirectoryJobPurpose, begin, is_rotation_pending};
pub(crate) use parked::{
    ParkedCall, check_records_fresh, may_send_to, may_wait_for_presence, park, park_for_presence,
    pending_freshness, request_presence,
};
pub(crate) use waking::{arm, disarm};

/// Calls that wait for the directory, and keys that are being created.
#[derive(Debug, Default)]
pub(crate) struct DirectoryFlows {
    acts: operations::PendingDirectoryJobs,
    joining: joining::DirectoryJoinFlow,
    logins: login::LoginWaiters,
    making: keys::KeyCreationFlow,
    parked: parked::ParkedCallQueue,
    replacing: replacing::KeyReplacementWaiters,
    waking: waking::WakeTicketSync,
    /// Whether the link has closed and the client has not yet been notified.
    unlinked: bool,
    /// The client's pending effects, in order. An effect that causes another step queues that
    /// step's effects last.
    pending_effects: VecDeque<DirectoryClientEffect>,
    /// Whether the effects are currently being carried out.
    acting: bool,
}

impl DirectoryFlows {
    /// Records a lost connection. The client is notified at its next step.
    pub(crate) fn on_relay_disconnected(&mut self) {
        self.unlinked = true;
    }

    /// Forgets a call after the input that carried it has failed.
    pub(crate) fn drop_failed_call(&mut self, call: &CallKey) {
        self.acts.drop_failed_call(call);
        self.joining.drop_failed_call(call);
        self.logins.drop_failed_call(call);
        self.making.drop_failed_call(call);
        self.parked.drop_failed_call(call);
        self.replacing.drop_failed_call(call);
    }

    /// Resets this state after a failed write. The client's state may not be in the database, so it
    /// restarts from the stored state.
    pub(crate) fn store_failed(&mut self) {
        let parked = std::mem::take(&mut self.parked);
        let has_unreported_disconnect = self.unlinked;
        *self = Self { parked, unlinked: has_unreported_disconnect, ..Self::default() };
        self.parked.clear();
    }
}

/// Returns the next deadline of the client or of a call that waits for it.
pub(crate) fn deadline(engine: &DaemonEngine) -> Option<Mono> {
    let client = engine.realm.directory()?.client.deadline();
    let flow_deadlines = [
        operations::deadline(engine),
        parked::deadline(engine),
        login::deadline(&engine.key_directory),
        keys::deadline(engine),
    ];
    client.into_iter().chain(flow_deadlines.into_iter().flatten()).min()
}

/// Runs one step of the client and carries out its effects. `None` outside a directory.
pub(crate) fn drive_client<R>(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    act: impl FnOnce(&mut DirectoryClient, &mut ClientStep<'_>) -> R,
) -> Result<Option<R>, StoreError> {
    init_client(engine, cx)?;
    let mut effects = Vec::new();
    let result = run_client_step(engine, cx, &mut effects, act);
    apply_effects(engine, cx, effects)?;
    Ok(result)
}

/// Gives a newly opened client the state that it does not store itself.
fn init_client(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    let Some(directory) = engine.realm.directory_mut() else { return Ok(()) };
    let has_begun = std::mem::replace(&mut directory.begun, true);
    if has_begun { Ok(()) } else { sync_discoverable(engine, cx) }
}

fn run_client_step<R>(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    out: &mut Vec<DirectoryClientEffect>,
    act: impl FnOnce(&mut DirectoryClient, &mut ClientStep<'_>) -> R,
) -> Option<R> {
    let directory = engine.realm.directory_mut()?;
    let keys = engine.home.keys.as_ref().map(|keys| &keys.identity);
    let seeds = engine.home.keys.as_ref().map(|keys| &keys.xwing);
    let mut step = ClientStep { now: cx.now, rng: &mut *cx.rng, keys, seeds, out };
    if std::mem::take(&mut engine.key_directory.unlinked) {
        directory.client.on_connection_closed(&mut step);
    }
    Some(act(&mut directory.client, &mut step))
}

fn apply_effects(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    effects: Vec<DirectoryClientEffect>,
) -> Result<(), StoreError> {
    engine.key_directory.pending_effects.extend(effects);
    if std::mem::replace(&mut engine.key_directory.acting, true) {
        return Ok(());
    }
    let mut result = Ok(());
    while result.is_ok()
        && let Some(effect) = engine.key_directory.pending_effects.pop_front()
    {
        result = apply_effect(engine, cx, effect);
    }
    engine.key_directory.acting = false;
    engine.key_directory.pending_effects.clear();
    result
}

fn apply_effect(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    effect: DirectoryClientEffect,
) -> Result<(), StoreError> {
    match effect {
        DirectoryClientEffect::Ask(request) => {
            let keys = engine.home.keys.as_ref().map(|keys| (&keys.identity.signing, &keys.xwing));
            let text = messaging_directory_client::print_request(request, keys);
            engine.link.send(cx, text);
        }
        DirectoryClientEffect::Hello(hello) => {
            link::send_directory_hello(&mut engine.link, cx, hello)
        }
        DirectoryClientEffect::Redial => link::reconnect(engine, cx),
        DirectoryClientEffect::Web { id, ask } => cx.emit(DaemonEffect::Web { id, ask }),
        DirectoryClientEffect::Keep(record) => {
            if let Some(directory) = engine.realm.directory_mut() {
                directory.unsaved = true;
            }
            stored::save(cx.tx, &record)?;
        }
        DirectoryClientEffect::Told(event) => on_client_event(engine, cx, event)?,
    }
    Ok(())
}

/// Handles an event from the client.
fn on_client_event(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    event: DirectoryClientEvent,
) -> Result<(), StoreError> {
    match event {
        DirectoryClientEvent::Ready => {
            lookup::look_up_members(engine, cx)?;
            link::mark_ready(engine, cx)?;
            xwing_alerts::update_for_relay(engine, cx)?;
            waking::on_connected(engine, cx)
        }
        DirectoryClientEvent::Adopted { size } => {
            cx.log(LogEvent::DirAdopted { size });
            inbound::resume_deferred(engine, cx)
        }
        DirectoryClientEvent::Person(person) => on_person_changed(engine, cx, &person),
        DirectoryClientEvent::Read { person, outcome } => read(engine, cx, &person, outcome),
        DirectoryClientEvent::Ended { job, outcome } => {
            operations::on_job_ended(engine, cx, job, outcome)
        }
        DirectoryClientEvent::Bound(_) => on_bound(engine, cx),
        DirectoryClientEvent::Login(state) => {
            login::on_state_changed(engine, cx, &state);
            Ok(())
        }
        DirectoryClientEvent::Settled { size, root, outcome } => {
            let outcome = outcome.map(drop).map_err(|failure| failure.code);
            inbound::on_lookup_done(engine, cx, RequiredLookup::Anchor(size, root), outcome)
        }
        DirectoryClientEvent::Removed => {
            cx.log(LogEvent::DirUnbound {});
            on_own_device_removed(engine, cx)
        }
        DirectoryClientEvent::Alarm(kind) => {
            cx.log(LogEvent::DirAlarm { kind: operations::alarm_name(kind) });
            notices::sync_alarm_notices(engine, cx)
        }
    }
}

/// Handles the binding of this device to an account. If it replaces an older device, it re-signs
/// that device's grants now, because that device is removed next.
fn on_bound(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    let binding = engine.realm.directory().map(|directory| directory.client.binding());
    match binding {
        Some(BindingState::Replacing { predecessor, .. }) => {
            signers::take_over(&engine.home, cx, &predecessor)
        }
        _ => Ok(()),
    }
}

/// Applies a change in a person's verified record.
fn on_person_changed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &HostedPerson,
) -> Result<(), StoreError> {
    let id = person.into();
    let earlier: Vec<_> = engine.realm.devices_of(&id).cloned().collect();
    let (new, old) = engine.realm.apply_person(person);
    xwing_alerts::alert_downgrades(engine, cx, &earlier)?;
    xwing_alerts::update_for_person(engine, cx, &id)?;
    xwing_alerts::update_for_relay(engine, cx)?;

    engine.consent.mark_due();
    engine.rotation.schedule_check();
    for device in &old {
        // The old device's tasks and grants pass to its successor.
        if let Some(new) = engine.realm.successor(&device.machine) {
            let label = engine.realm.label_of(&new);
            references::move_to_successor(cx.tx, &device.machine, &new, label.as_ref())?;
        }
        on_device_removed(engine, cx, device)?;
    }
    if !old.is_empty() {
        // The removed device may be this device's predecessor, and queued mail may have been
        // waiting for that removal.
        outbox::on_lookup_done(&mut engine.outbox, cx)?;
    }
    chats::name(engine, cx, &person.into())?;
    // Do this even if no device was removed, because an erased person may already have had none.
    chats::remove_departed_person(engine, cx, &person.into(), None)?;
    for machine in &new {
        on_device_added(engine, cx, machine)?;
    }
    notices::notify_changes(engine, cx)?;
    notices::sync_alarm_notices(engine, cx)
}

/// Handles the end of a person's lookup.
fn read(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &HostedPerson,
    outcome: Result<(), Failure>,
) -> Result<(), StoreError> {
    if let Err(failure) = &outcome {
        cx.log(LogEvent::DirFetch { code: failure.code });
    }
    if outcome == Err(messaging_directory_client::MISSING_COMPANION) {
        xwing_alerts::update_for_person(engine, cx, &person.into())?;
    }
    parked::read(engine, cx, person, outcome)?;
    let outcome = outcome.map_err(|failure| failure.code);
    inbound::on_lookup_done(engine, cx, RequiredLookup::Person(person.clone()), outcome)?;
    if outcome.is_ok() { outbox::on_lookup_done(&mut engine.outbox, cx) } else { Ok(()) }
}

/// Describes a device that asks to be linked.
///
/// Errors: the same as for approving the device, except that the verification digits are not
/// checked.
pub(crate) fn preview_link(
    realm: &RealmState,
    link: &LinkRequest,
    now: Ms,
) -> CallResult<DeviceToApprove> {
    let client = realm.directory().map(|directory| &directory.client);
    let client = client.ok_or(Refusal::code(Code::InvalidState))?;
    Ok(client.preview_link(link, now).map_err(error_text::to_refusal)?)
}

/// Starts the directory lookup that an envelope needs.
pub(crate) fn start_lookup(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    need: RequiredLookup,
) -> Result<(), StoreError> {
    drive_client(engine, cx, |client, step| match need {
        RequiredLookup::Person(person) => client.read(step, [person], RequiredFreshness::Latest),
        RequiredLookup::Anchor(size, root) => client.check_anchor(step, size, root),
    })
    .map(drop)
}

/// Reports an envelope whose sender was shown a different history.
pub(crate) fn report_divergence(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    size: u64,
    root: &Hash,
    envelope: &Value,
) -> Result<(), StoreError> {
    drive_client(engine, cx, |client, step| client.add_anchor_evidence(step, size, root, envelope))
        .map(drop)
}

/// Handles this device's removal.
fn on_own_device_removed(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.member_status() == MemberStatus::Removed {
        waking::clear_ticket_state(cx.tx)?;
    }
    stop_if_removed(engine, cx)
}

/// Handles the relay's challenge.
pub(crate) fn on_challenge(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    challenge: &Challenge,
) -> Result<(), StoreError> {
    drive_client(engine, cx, |client, step| client.on_challenge(step, challenge)).map(drop)
}

/// Handles a reply from the directory.
pub(crate) fn on_reply(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    reply: DirReply,
) -> Result<(), StoreError> {
    drive_client(engine, cx, |client, step| client.on_message(step, reply)).map(drop)
}

/// Handles a nack. Returns whether it was for the client.
pub(crate) fn on_nack(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    nack: &Nack,
) -> Result<bool, StoreError> {
    let was_handled = drive_client(engine, cx, |client, step| client.on_nack(step, nack))?;
    Ok(was_handled.unwrap_or(false))
}

/// Handles the relay's rejection of the hello.
pub(crate) fn on_hello_refused(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    code: Code,
) -> Result<(), StoreError> {
    drive_client(engine, cx, |client, step| client.on_hello_rejected(step, code)).map(drop)
}

/// Handles the account service's response, or its absence.
pub(crate) fn on_account_service_response(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: WebRequestId,
    answer: Option<IssuerHttpResponse>,
) -> Result<(), StoreError> {
    if joining::on_relay_response(engine, cx, id, answer.as_ref()) {
        return Ok(());
    }
    drive_client(engine, cx, |client, step| client.on_account_service_response(step, id, answer))
        .map(drop)
}

/// Handles the result of a file write.
pub(crate) fn on_file_saved(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    token: SaveToken,
    ok: bool,
) -> Result<(), StoreError> {
    joining::on_settings_saved(engine, cx, token, ok)?;
    keys::on_keys_saved(engine, cx, token, ok)
}

/// Runs the due work of the client and of the waiting calls.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    let Some(directory) = engine.realm.directory_mut() else { return Ok(()) };
    directory.forget_silent(now);
    let is_due = directory.client.deadline().is_some_and(|at| at <= now);
    if is_due || !directory.begun || engine.key_directory.unlinked {
        drive_client(engine, cx, |client, step| client.tick(step))?;
    }
    keys::run_due(engine, cx)?;
    login::run_due(engine, cx);
    operations::run_due(engine, cx)?;
    parked::run_due(engine, cx)
}

/// Resumes what the previous process left unfinished.
pub(crate) fn resume(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    keys::resume(engine, cx)
}
