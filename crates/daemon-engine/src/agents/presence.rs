//! Publishes this device's sessions, and stores those of other devices.
//! Spec: §6.5

use std::collections::BTreeSet;

use messaging_core::bounded::{List, Str};
use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::envelope::End;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::limits::{FEATURE_CHARS, PRESENCE_HEARTBEAT_MS, PRESENCE_INTERVAL_MS, TTL_MS};
use messaging_core::presence::{
    Activity, Draft, Features, PresencePayload, PresenceSeq, PresenceSession, PresenceText, TASKS,
    Tier,
};
use messaging_core::seal::{self, PresenceRequest};
use messaging_core::time::{Mono, Ms};
use messaging_core::verify::Verified;
use messaging_ipc::shapes::WorkerScope;
use messaging_store::{StoreError, StoreReader};
use messaging_wire::{Nack, text};

use crate::agents::news::waiters::NewsWaiters;
use crate::agents::{own_state, wake};
use crate::clients::authorship;
use crate::config::DaemonConfig;
use crate::engine::DaemonEngine;
use crate::membership::host_wait;
use crate::people::{approvers, history};
use crate::realm;
use crate::store::presence::OwnState;
use crate::store::sessions::{self, SessionRow};
use crate::store::{kv, presence};
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;

/// The schedule for publishing presence.
#[derive(Debug, Default)]
pub(crate) struct PresenceSchedule {
    /// Whether a session has changed since the last presence, or the relay connection is new.
    changed: bool,
    last_sent: Option<Mono>,
    last_id: Option<Ulid>,
    linked: bool,
    /// Whether the supervising host reports that the person has a visible window. False at startup.
    attached: bool,
    /// The sessions that the last presence left out as [superseded](superseded_sessions).
    superseded: Vec<SessionName>,
    /// What the person's own devices get besides the last presence.
    pub(super) own_state: Option<OwnState>,
    /// The agents in that state which no other agent has started.
    pub(super) unlisted_windows: BTreeSet<SessionName>,
}

impl PresenceSchedule {
    /// Schedules a new presence, because its content has changed.
    pub(crate) fn mark_changed(&mut self) {
        self.changed = true;
    }

    /// Records whether the person has a visible window in the host.
    pub(crate) fn set_person_attached(&mut self, attached: bool) {
        self.changed |= self.attached != attached;
        self.attached = attached;
    }

    /// Schedules a presence for a new relay connection, because the relay may have none for this
    /// device.
    pub(crate) fn on_connected(&mut self) {
        self.linked = true;
        self.changed = true;
    }

    /// Schedules another presence if the relay has refused the latest one for a passing reason.
    ///
    /// After a stalled connection, several presences arrive together and exceed the relay's burst.
    /// Other devices would not know the new sessions until the next heartbeat.
    pub(crate) fn on_nack(&mut self, nack: &Nack) {
        let is_latest = self.last_id.is_some_and(|id| id.as_str() == nack.id.as_str());
        let is_transient =
            matches!(nack.code, Code::RateLimited | Code::Internal | Code::RelayUnavailable);
        self.changed |= is_latest && is_transient;
    }

    /// Records that the relay connection was lost.
    pub(crate) fn on_relay_disconnected(&mut self) {
        self.linked = false;
    }

    /// Returns when the next presence is due, or `None` while disconnected.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        if !self.linked {
            return None;
        }
        let interval_ms = if self.changed { PRESENCE_INTERVAL_MS } else { PRESENCE_HEARTBEAT_MS };
        Some(self.last_sent.map_or(Mono(0), |at| at.plus(interval_ms)))
    }
}

/// Sends a presence when one is due.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if engine.presence.deadline().is_some_and(|at| at <= cx.mono()) {
        send_presence(engine, cx)?;
        // The outbox has had its turn, and may now have a state for the person's own devices.
        outbox::flush(engine, cx)?;
    }
    Ok(())
}

/// Sends a presence, if sending is allowed. Stores its sequence number first.
pub(crate) fn send_presence(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.link.accepts_mail() || engine.realm.sends_paused() {
        return Ok(());
    }

    engine.presence.changed = false;
    engine.presence.last_sent = Some(cx.mono());
    let hosting_features = host_wait::update(engine, cx)?;
    // The sequence number is at least the wall clock time, so that peers do not ignore presence as
    // stale after a database rollback.
    let seq = kv::get_number(cx.tx, kv::PRESENCE_SEQ)?.saturating_add(1).max(cx.wall().0);
    kv::set(cx.tx, kv::PRESENCE_SEQ, &seq.to_string())?;
    kv::set(cx.tx, kv::PRESENCE_SENT_AT, &cx.wall().0.to_string())?;

    let mut rows = sessions::open(cx.tx)?;
    // The relay never learns the names of guests, nor of workers that other devices cannot reach.
    rows.retain(|row| {
        !row.is_guest && row.tree.scope.is_none_or(|scope| scope >= WorkerScope::Own)
    });
    for index in (0..rows.len()).rev() {
        if super::offers::is_for_copies(cx.tx, &rows[index])? {
            rows.remove(index);
        }
    }
    engine.presence.superseded = superseded_sessions(engine, cx.tx)?;
    rows.retain(|row| !engine.presence.superseded.contains(&row.name));
    let unlisted = take_unlisted(engine, cx, &mut rows)?;
    let windows = unlisted.iter().filter(|row| row.tree.parent.is_none());
    engine.presence.unlisted_windows = windows.map(|row| row.name.clone()).collect();
    let unlisted_sessions =
        unlisted.into_iter().map(|row| to_presence_session(&engine.config, &engine.waiters, row));
    engine.presence.own_state =
        Some(own_state::build(&engine.realm, cx.tx, seq, unlisted_sessions)?);
    own_state::send_changes(engine, cx)?;

    let id = cx.ulid();
    engine.presence.last_id = Some(id);
    let Ok(active_member) = engine.active_member() else { return Ok(()) };
    let Some((realm, anchor)) = active_member.realm.id().zip(active_member.realm.anchor()) else {
        return Ok(());
    };

    let (kept, live): (Vec<_>, Vec<_>) = rows.into_iter().partition(|row| row.kept_at.is_some());
    let to_presence_sessions = |rows: Vec<SessionRow>| {
        rows.into_iter().map(|row| to_presence_session(&engine.config, &engine.waiters, row))
    };
    let payload = Draft {
        seq: PresenceSeq(seq),
        label: active_member.me.label.clone(),
        live: to_presence_sessions(live).collect(),
        kept: to_presence_sessions(kept).collect(),
        features: features(engine.has_host(), &hosting_features),
        away: is_away(engine),
    }
    .fit();

    let from = End {
        person: active_member.me.person.clone(),
        device: active_member.me.machine,
        agent: None,
    };
    let ts = cx.wall();
    let request = PresenceRequest {
        id,
        realm: *realm,
        from: &from,
        ts,
        exp: ts.plus(TTL_MS),
        anchor,
        payload: &payload,
    };
    // `fit` has trimmed the payload to a valid size. If sealing fails anyway, nothing is sent.
    if let Ok(envelope) = seal::presence(&request, &active_member.keys.identity.signing) {
        engine.link.send(cx, text::presence(envelope.text.as_str()));
    }
    Ok(())
}

/// Removes and returns the sessions that only the person's own devices may know: those whose folders are not in the team,
/// and those whose names an agent chose, if anybody who is not trusted reads the presence. A name is text too.
fn take_unlisted(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    rows: &mut Vec<SessionRow>,
) -> Result<Vec<SessionRow>, StoreError> {
    let rules = engine.rules(cx);
    // In a key directory, the whole organisation can ask for it.
    let mut has_untrusted_reader = engine.realm.directory().is_some();
    for device in engine.realm.devices() {
        has_untrusted_reader = has_untrusted_reader
            || rules.class_of_device(&device.person, &device.machine)? == ConsentClass::Guarded;
    }

    let mut unlisted = Vec::new();
    if !engine.has_host() {
        for row in std::mem::take(rows) {
            if rules.membership_of(&row)?.is_hidden()
                || (has_untrusted_reader && authorship::has_agents_name(cx.tx, &row)?)
            {
                unlisted.push(row);
            } else {
                rows.push(row);
            }
        }
    }
    Ok(unlisted)
}

/// Lists the dormant sessions whose name another of the person's devices has used later. They would make that address ambiguous.
fn superseded_sessions(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<SessionName>, StoreError> {
    let Some(own) = engine.own_device() else { return Ok(Vec::new()) };
    let mut others = presence::of_person(view, &own.person)?;
    others.retain(|other| engine.realm.is_confirmed(&other.device));
    let is_superseded = |row: &SessionRow| {
        let mut sessions = others.iter().flat_map(|other| other.body.sessions.iter());
        row.is_dormant && sessions.any(|other| other.agent == row.name && other.since > row.since)
    };
    Ok(sessions::open(view)?.into_iter().filter(is_superseded).map(|row| row.name).collect())
}

/// Whether the host reports that the person has no visible window. False without a host. Spec: §6.5
pub(crate) fn is_away(engine: &DaemonEngine) -> bool {
    engine.has_host() && !engine.presence.attached
}

/// Lists the protocol features of this device.
fn features(has_host: bool, hosting: &[String]) -> Features {
    // A daemon under a supervising host refuses every answer to a prompt, so it does not offer that
    // feature.
    let own_features = if has_host { &[][..] } else { &[approvers::FEATURE, own_state::FEATURE] };
    let names = [TASKS].into_iter().chain(own_features.iter().copied());
    List::first(
        names.chain(hosting.iter().map(String::as_str)).flat_map(PresenceFeature::new).collect(),
    )
}

type PresenceFeature = Str<1, FEATURE_CHARS>;

/// Describes a session for presence.
pub(crate) fn to_presence_session(
    config: &DaemonConfig,
    waiters: &NewsWaiters,
    row: SessionRow,
) -> PresenceSession {
    let is_kept = row.kept_at.is_some();
    let waking_senders = waiters.waking_senders(row.id);
    let can_wake = row.is_offer()
        || row.is_share()
        || wake::can_wake(config, &row)
        || (waking_senders.trusted && waking_senders.guarded);
    let text_if_shared = |share: bool, text: Option<String>| {
        if share { text.and_then(|text| PresenceText::new(text).ok()) } else { None }
    };
    PresenceSession {
        agent: row.name,
        client: row.agent,
        state: if is_kept { Activity::Idle } else { row.state },
        // Hooks deliver mail to the agent without the agent polling.
        tier: if row.hooks || waking_senders.trusted { Tier::Push } else { row.tier },
        since: row.since,
        kept: is_kept,
        wake: can_wake,
        wake_trusted: waking_senders.trusted && !can_wake,
        repo: text_if_shared(config.share.repo, row.repo),
        branch: text_if_shared(config.share.branch, row.branch),
        doing: text_if_shared(true, row.about)
            .or_else(|| text_if_shared(config.share.doing && !is_kept, row.doing)),
    }
}

/// Stores another device's presence, unless it is not newer than the stored one or its device label
/// differs from the realm's.
///
/// Returns `Ok(Err(code))` if the presence is rejected: `too_large` for an oversized payload, or
/// `invalid_request` if the envelope is not a presence.
pub(crate) fn on_presence_received(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    verified: &Verified<'_>,
) -> Result<Result<(), Code>, StoreError> {
    let envelope = verified.envelope();
    let body = match verified.presence() {
        Ok(Some(body)) => body,
        Ok(None) => return Ok(Err(Code::InvalidRequest)),
        Err(failure) => return Ok(Err(failure.code)),
    };
    let device = &envelope.from.device;
    if engine.home.machine.as_ref() == Some(device) {
        // A presence from this very device either comes from a running copy of this home, or was
        // sent before this home was restored.
        let last_seq = kv::get_number(cx.tx, kv::PRESENCE_SEQ)?;
        if body.seq.0 > last_seq && engine.was_running_at(envelope.ts) {
            engine.link.record_duplicate(cx);
        }
        return Ok(Ok(()));
    }
    let label_matches =
        engine.realm.device(device).is_some_and(|member| member.label == body.label);
    if !label_matches {
        return Ok(Ok(()));
    }
    if let Some((last_seq, arrived_at)) = presence::last_arrival(cx.tx, device)?
        && body.seq.0 <= last_seq
    {
        // After a restart the relay repeats the stored presence, which may still be recent.
        realm::note_presence(&mut engine.realm, cx, *device, arrived_at);
        return Ok(Ok(()));
    }

    store(cx, envelope.ts, &envelope.from, body)?;
    engine.resends.on_device_active(cx, *device, envelope.ts)?;
    crate::transport::outbox::on_device_back(&mut engine.outbox, cx, &envelope.from)?;
    let is_own = engine.own_device().is_some_and(|own| own.person == envelope.from.person);
    if is_own {
        engine.presence.changed |=
            superseded_sessions(engine, cx.tx)? != engine.presence.superseded;
        // A linked device may have come back online.
        history::schedule_if_linked(&mut engine.history, cx)?;
    }
    realm::note_presence(&mut engine.realm, cx, *device, cx.wall());
    if is_own {
        own_state::send_changes(engine, cx)?;
    }
    Ok(Ok(()))
}

fn store(
    cx: &mut TurnContext<'_, '_>,
    ts: Ms,
    from: &End,
    body: &PresencePayload,
) -> Result<(), StoreError> {
    let text = serde_json::to_string(body).map_err(|_| StoreError::Other)?;
    let received_at = cx.wall();
    presence::put(cx.tx, &from.device, &from.person, body.seq.0, ts, &text, received_at)
}
