//! Runs the relay connection: connect, challenge, hello, welcome, roster sync, then mail.
//! Spec: §7 "Connecting", "Paging", "Welcome, client side", §4
//!
//! There is one link at a time. For a device that is not a member yet, [`flows`] handles the frames
//! after the challenge.

mod backfill;
mod catch_up;
mod duplicate_instance;
mod errors;
mod frames;
mod rate_limit;
mod roster;

use messaging_core::backoff::Backoff;
use messaging_core::code::Code;
use messaging_core::ids::{RelayUrl, Req, Ulid};
use messaging_core::limits::{BACKOFF_MAX_MS, BACKOFF_MIN_MS, CLOCK_SKEW_MS, ROSTER_FRAME_BYTES};
use messaging_core::random;
use messaging_core::relay_auth::HostedHello;
use messaging_core::route::RoutePath;
use messaging_core::time::{Mono, Ms, Now};
use messaging_directory_client::ConnectionNeed;
use messaging_ipc::error::Refusal;
use messaging_ipc::shapes::Delay;
use messaging_store::StoreError;
use messaging_wire::{ClientFrame, CloseCode};

use crate::config::RelayAccess;
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::membership::flows;
use crate::realm::home::MemberStatus;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, LinkId, RelayLinkError};

pub use duplicate_instance::TWIN;
use duplicate_instance::{DuplicateInstanceDetector, TWIN_WAIT_MS};
pub(crate) use errors::RelayFailure;
pub(crate) use errors::from_refused_hello as hello_refused;
pub(crate) use frames::{hello, mark_ready, on_frame};
pub(crate) use roster::{sync_for_append, sync_for_outbox, sync_to};

/// The connection to the relay.
#[derive(Debug)]
pub(crate) struct RelayLink {
    id: LinkId,
    phase: RelayLinkPhase,
    /// The TLS key exchange of the link that opened last.
    pub(crate) tls_group: Option<&'static str>,
    /// Whether this home hosts the relay that it last dialled.
    pub(crate) is_to_own_relay: bool,
    /// How the packets travel, if the relay is reached by a route.
    pub(crate) route_path: Option<RoutePath>,
    /// The relay of a guest connection; `None` for a member's own link.
    guest: Option<RelayUrl>,
    /// The connection attempts since the last stable connection.
    tries: u32,
    /// The earliest time to reconnect after a database failure, during which incoming data could
    /// not be stored.
    rest_until: Mono,
    /// The earliest time at which a send may cause another attempt.
    next_send_retry: Mono,
    sync: Option<roster::RosterPageRequest>,
    /// The roster entries that the relay is missing.
    lack: Option<backfill::RosterBackfill>,
    last_req: u64,
    /// When `phase` last changed between connected, connecting and offline.
    since: Ms,
    /// When the relay became unreachable, across all attempts. `None` while connected or while no
    /// connection is needed.
    away: Option<Ms>,
    /// Since when the relay has not even sent a challenge, across all connection attempts.
    silent_since: Option<Mono>,
    /// Set from connecting until the backlog has arrived.
    pub(crate) catch_up: Option<catch_up::CatchUpState>,
    last_error: Option<LastLinkError>,
    turned_away: bool,
    /// Whether the directory has asked for a new sign-in on this link.
    pub(crate) is_sign_in_due: bool,
    /// Detects another copy of this home competing for the link.
    twin: DuplicateInstanceDetector,
    pace: rate_limit::RelaySendBudget,
}

/// The state of the connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RelayLinkPhase {
    /// No connection is needed.
    Off,
    /// Waiting between two attempts.
    Waiting { until: Mono },
    /// The daemon's I/O layer is connecting.
    Dialing { by: Mono },
    /// Connected, and waiting for the challenge.
    Open { by: Mono },
    /// A guest connection. `flows` handles the timeouts.
    Guest,
    /// The device queries its key directory before sending a hello. The realm's client handles the
    /// timeouts.
    Visiting,
    /// The hello was sent, and the welcome is awaited.
    Greeting { by: Mono },
    /// Welcomed; the roster may still be behind.
    Welcomed { at: Mono, roster_first: bool },
}

/// The last failure, and its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LastLinkError {
    pub(crate) failure: RelayFailure,
    pub(crate) at: Ms,
}

/// The link's state as clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    Connected,
    Connecting,
    Offline,
}

impl Default for RelayLink {
    fn default() -> Self {
        Self {
            id: LinkId(0),
            phase: RelayLinkPhase::Off,
            tls_group: None,
            is_to_own_relay: false,
            route_path: None,
            guest: None,
            tries: 0,
            rest_until: Mono(0),
            next_send_retry: Mono(0),
            sync: None,
            lack: None,
            last_req: 0,
            since: Ms(0),
            away: None,
            silent_since: None,
            catch_up: None,
            last_error: None,
            turned_away: false,
            is_sign_in_due: false,
            twin: DuplicateInstanceDetector::default(),
            pace: rate_limit::RelaySendBudget::default(),
        }
    }
}

impl RelayLink {
    /// Returns the link's state and its start time. A failed retry does not reset that time.
    pub(crate) fn state(&self) -> (LinkState, Ms) {
        let state = match self.phase {
            RelayLinkPhase::Off | RelayLinkPhase::Waiting { .. } => LinkState::Offline,
            RelayLinkPhase::Dialing { .. }
            | RelayLinkPhase::Open { .. }
            | RelayLinkPhase::Guest
            | RelayLinkPhase::Visiting
            | RelayLinkPhase::Greeting { .. } => LinkState::Connecting,
            RelayLinkPhase::Welcomed { .. } => LinkState::Connected,
        };
        (state, self.away.unwrap_or(self.since))
    }

    /// Returns the time since which every connection attempt has failed, or `None` while the relay
    /// responds.
    pub(crate) fn unreachable_since(&self) -> Option<Mono> {
        self.silent_since
    }

    /// Whether no relay connection is needed.
    pub(crate) fn is_off(&self) -> bool {
        self.phase == RelayLinkPhase::Off
    }

    /// Whether the relay rejected this device's last `hello` because the device is not a member.
    pub(crate) fn is_rejected(&self) -> bool {
        self.turned_away
    }

    /// Whether envelopes can be exchanged: the device is welcomed as a member, and its roster has
    /// caught up with the welcome.
    pub(crate) fn is_ready(&self) -> bool {
        matches!(self.phase, RelayLinkPhase::Welcomed { roster_first: false, .. })
    }

    /// Whether the relay accepted this device's clock at the welcome, and the clock has not jumped
    /// since.
    pub(crate) fn confirms_clock(&self, now: Now) -> bool {
        let RelayLinkPhase::Welcomed { at, .. } = self.phase else { return false };
        let expected_wall_time = self.since.plus(now.mono.since(at));
        expected_wall_time.distance(now.wall) <= CLOCK_SKEW_MS
    }

    /// Ends the pause between two attempts to connect, at most once in two seconds, because a client wants to send.
    pub(crate) fn retry_for_send(&mut self, now: Mono) {
        let may_retry =
            self.next_send_retry <= now && !self.turned_away && !self.has_duplicate_instance(now);
        if let (true, RelayLinkPhase::Waiting { until }) = (may_retry, &mut self.phase) {
            *until = now;
            self.next_send_retry = now.plus(2_000);
        }
    }

    /// Whether another copy of this home is competing for the link.
    pub(crate) fn has_duplicate_instance(&self, now: Mono) -> bool {
        self.twin.is_active(now)
    }

    /// Returns when a duplicate instance of this home was detected, if it is still running.
    pub(crate) fn duplicate_since(&self, now: Mono) -> Option<Ms> {
        self.twin.detected_at(now)
    }

    /// Records proof of a duplicate instance. The link stays, but yields at once if the other
    /// instance takes it.
    pub(crate) fn record_duplicate(&mut self, cx: &mut TurnContext<'_, '_>) {
        self.twin.record_evidence(cx.mono(), cx.wall());
        self.record_failure(cx, duplicate_instance::TWIN);
    }

    /// Returns why the relay keeps this device out for now, if it does.
    pub(crate) fn refusal(&self) -> Option<(Code, Delay)> {
        if self.is_ready() {
            return None;
        }
        match self.last_error?.failure {
            RelayFailure::Suspended => Some((Code::Forbidden, Delay::Suspended)),
            RelayFailure::Full => Some((Code::RateLimited, Delay::RelayFull)),
            _ => None,
        }
    }

    /// Returns the last error.
    pub(crate) fn last_error(&self) -> Option<LastLinkError> {
        self.last_error
    }

    /// Clears the last error, because its cause is resolved.
    pub(crate) fn forget_error(&mut self) {
        self.last_error = None;
        self.turned_away = false;
        self.is_sign_in_due = false;
    }

    /// Returns the refusal of a call that could not reach the relay.
    pub(crate) fn unreachable_refusal(&self) -> Refusal {
        let default_failure = RelayFailure::Connection(RelayLinkError::Refused);
        self.last_error.map_or(default_failure, |error| error.failure).into()
    }

    /// Logs a failure, and records it as the last one.
    pub(crate) fn record_failure(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        failure: impl Into<RelayFailure>,
    ) {
        let failure = match failure.into() {
            // A host's own relay cannot have learnt of a removal that the host has missed.
            RelayFailure::NotMember if self.is_to_own_relay => RelayFailure::OwnRelayLostTeam,
            failure => failure,
        };
        self.last_error = Some(LastLinkError { failure, at: cx.wall() });
        cx.log(LogEvent::RelayError { reason: failure.message() });
    }

    /// Sends a frame on the current link.
    pub(crate) fn send(&mut self, cx: &mut TurnContext<'_, '_>, text: String) {
        self.pace.record_sent(text.len(), cx.mono());
        cx.emit(DaemonEffect::LinkSend { link: self.id, text });
    }

    /// Returns how long an envelope of `bytes` bytes must wait for the relay's budget, in ms, or 0
    /// for no wait.
    pub(crate) fn wait_for(&self, bytes: u64, now: Mono) -> u64 {
        self.pace.wait_for(bytes, now)
    }

    /// Returns a request id that is unique within this process.
    pub(crate) fn next_request_id(&mut self) -> Req {
        self.last_req += 1;
        Req::from(Ulid::from_parts(Ms(self.last_req), [0; 10]))
    }

    /// Returns the link's next deadline.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        let phase_deadline = match self.phase {
            RelayLinkPhase::Off | RelayLinkPhase::Guest | RelayLinkPhase::Visiting => None,
            RelayLinkPhase::Waiting { until } => Some(until.max(self.rest_until)),
            RelayLinkPhase::Dialing { by }
            | RelayLinkPhase::Open { by }
            | RelayLinkPhase::Greeting { by } => Some(by),
            RelayLinkPhase::Welcomed { .. } => None,
        };
        let sync_deadline = self.sync.as_ref().map(|sync| sync.by);
        phase_deadline.into_iter().chain(sync_deadline).chain(self.next_backfill_at()).min()
    }

    fn set_phase(&mut self, cx: &TurnContext<'_, '_>, phase: RelayLinkPhase) {
        let previous_state = self.state().0;
        self.phase = phase;
        if self.state().0 != previous_state {
            self.since = cx.wall();
        }
        self.away = match self.phase {
            RelayLinkPhase::Off | RelayLinkPhase::Welcomed { .. } => None,
            _ => self.away.or(Some(cx.wall())),
        };
        let is_disconnected = matches!(
            phase,
            RelayLinkPhase::Waiting { .. }
                | RelayLinkPhase::Dialing { .. }
                | RelayLinkPhase::Open { .. }
        );
        self.silent_since = is_disconnected.then(|| self.silent_since.unwrap_or(cx.mono()));
    }

    /// Connects as a guest, abandoning any open link.
    pub(crate) fn connect_as_guest(
        &mut self,
        cx: &mut TurnContext<'_, '_>,
        url: RelayUrl,
        relay_access: RelayAccess,
    ) {
        self.sync = None;
        self.guest = Some(url.clone());
        self.dial(cx, url, relay_access);
    }

    fn dial(&mut self, cx: &mut TurnContext<'_, '_>, url: RelayUrl, relay_access: RelayAccess) {
        self.id = LinkId(self.id.0 + 1);
        self.tries = self.tries.saturating_add(1);
        cx.log(LogEvent::RelayConnecting { attempt: self.tries });
        cx.emit(DaemonEffect::Dial {
            link: self.id,
            url,
            relay_access,
            max_frame: ROSTER_FRAME_BYTES,
        });
        self.set_phase(cx, RelayLinkPhase::Dialing { by: cx.mono().plus(CONNECT_MS) });
    }

    /// Drops the link after a store failure, because its last frames may not have been sent. It
    /// restarts from the stored state.
    pub(crate) fn drop_for_store(&mut self, until: Mono, now: Ms) -> Option<LinkId> {
        self.rest_until = until;
        self.sync = None;
        let is_open = !matches!(self.phase, RelayLinkPhase::Off | RelayLinkPhase::Waiting { .. });
        if is_open {
            self.since = now;
            self.away = self.away.or(Some(now));
        }
        if self.phase != RelayLinkPhase::Off {
            self.phase = RelayLinkPhase::Waiting { until };
        }
        self.guest = None;
        is_open.then_some(self.id)
    }
}

/// Returns the relay to connect to; `None` while no connection is needed.
fn target_relay(engine: &DaemonEngine) -> Option<RelayUrl> {
    let needs_connection = match engine.realm.directory() {
        Some(directory) => directory.client.needed_connection() != ConnectionNeed::Nothing,
        None => engine.member_status() == MemberStatus::Member,
    };
    if needs_connection { engine.relay().cloned() } else { None }
}

/// Sends the relay a hello as a device of a person in a key directory.
pub(crate) fn send_directory_hello(
    link: &mut RelayLink,
    cx: &mut TurnContext<'_, '_>,
    hello: HostedHello,
) {
    let text = ClientFrame::HostedHello(hello).print();
    link.send(cx, text);
    let deadline = cx.mono().plus(GREETING_MS);
    link.set_phase(cx, RelayLinkPhase::Greeting { by: deadline });
}

/// Closes this connection and reconnects at once, without counting a failure.
pub(crate) fn reconnect(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    close_quietly(engine, cx);
    let until = cx.mono();
    engine.link.set_phase(cx, RelayLinkPhase::Waiting { until });
}

/// Starts the member's link if the home's membership requires one. Leaves a guest connection
/// unchanged.
pub(crate) fn connect_if_member(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if engine.link.guest.is_some() {
        return;
    }
    if target_relay(engine).is_some() && engine.link.phase == RelayLinkPhase::Off {
        let until = cx.mono();
        engine.link.set_phase(cx, RelayLinkPhase::Waiting { until });
    }
}

/// Ends the guest connection, and connects as a member at once.
pub(crate) fn reconnect_as_member(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    close_quietly(engine, cx);
    engine.link.tries = 0;
    connect_if_member(engine, cx);
}

/// Reconnects at once after the computer wakes, because a connection from before the sleep is
/// probably dead. A guest connection keeps its own timeout.
pub(crate) fn redial_now(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if engine.link.guest.is_some() {
        return;
    }
    if !matches!(engine.link.phase, RelayLinkPhase::Off | RelayLinkPhase::Waiting { .. }) {
        close_quietly(engine, cx);
        connect_if_member(engine, cx);
    }
    if let RelayLinkPhase::Waiting { until } = &mut engine.link.phase {
        *until = cx.now.mono;
    }
}

/// Closes the guest connection or the current link, without reporting an error.
pub(crate) fn close_quietly(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    if !matches!(engine.link.phase, RelayLinkPhase::Off | RelayLinkPhase::Waiting { .. }) {
        cx.emit(DaemonEffect::LinkClose { link: engine.link.id });
    }
    engine.link.guest = None;
    engine.link.sync = None;
    engine.link.set_phase(cx, RelayLinkPhase::Off);
    forget_link(engine);
}

/// Closes the link permanently, because this device was removed.
pub(crate) fn close_permanently(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    close_quietly(engine, cx);
    engine.link.record_failure(cx, "this device left or was removed from its team");
}

/// Handles the link's timeouts and reconnects.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    match engine.link.phase {
        RelayLinkPhase::Off => connect_if_member(engine, cx),
        // No connection is needed any more.
        RelayLinkPhase::Visiting | RelayLinkPhase::Welcomed { .. }
            if engine.realm.directory().is_some() && target_relay(engine).is_none() =>
        {
            close_quietly(engine, cx);
        }
        RelayLinkPhase::Waiting { .. }
        | RelayLinkPhase::Guest
        | RelayLinkPhase::Visiting
        | RelayLinkPhase::Welcomed { .. } => {}
        RelayLinkPhase::Dialing { by }
        | RelayLinkPhase::Open { by }
        | RelayLinkPhase::Greeting { by } => {
            if by <= now {
                fail(engine, cx, "the relay did not answer in time", ReconnectDelay::Usual)?;
            }
        }
    }
    if engine.link.sync.as_ref().is_some_and(|sync| sync.by <= now) {
        fail(engine, cx, "the relay did not send roster entries in time", ReconnectDelay::Usual)?;
    }
    backfill::run_due(engine, cx);
    if let RelayLinkPhase::Waiting { until } = engine.link.phase
        && until.max(engine.link.rest_until) <= now
    {
        match target_relay(engine) {
            Some(url) => engine.link.dial(cx, url, engine.config.relay_access.clone()),
            None => engine.link.set_phase(cx, RelayLinkPhase::Off),
        }
    }
    Ok(())
}

/// Handles the WebSocket opening.
pub(crate) fn on_link_up(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    link: LinkId,
    tls_group: Option<&'static str>,
) {
    if link == engine.link.id && matches!(engine.link.phase, RelayLinkPhase::Dialing { .. }) {
        let deadline = cx.mono().plus(GREETING_MS);
        engine.link.tls_group = tls_group;
        engine.link.set_phase(cx, RelayLinkPhase::Open { by: deadline });
    }
}

/// Handles the loss of the link.
pub(crate) fn on_link_down(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    link: LinkId,
    close: Option<u16>,
    why: RelayLinkError,
) -> Result<(), StoreError> {
    if link != engine.link.id
        || matches!(engine.link.phase, RelayLinkPhase::Off | RelayLinkPhase::Waiting { .. })
    {
        return Ok(());
    }
    cx.log(LogEvent::RelayClosed { code: close.map(u32::from) });
    let code = close.and_then(CloseCode::of);
    let is_error_reported =
        matches!(code, Some(CloseCode::AuthFailed | CloseCode::Protocol | CloseCode::Full))
            && engine.link.last_error.is_some_and(|error| error.at >= engine.link.since);
    let is_duplicate_instance = code == Some(CloseCode::Replaced)
        && engine.link.twin.record_link_replaced(cx.mono(), cx.wall());
    if is_duplicate_instance {
        engine.link.record_failure(cx, duplicate_instance::TWIN);
    } else if !is_error_reported {
        engine.link.record_failure(cx, errors::of_close(code, why));
    }
    let reconnect_delay = match code {
        Some(CloseCode::Replaced) if is_duplicate_instance => ReconnectDelay::Twin,
        Some(CloseCode::AuthFailed | CloseCode::Removed | CloseCode::Replaced) => {
            ReconnectDelay::Long
        }
        _ => ReconnectDelay::Usual,
    };
    on_disconnected(engine, cx, reconnect_delay)
}

/// The delay before the next connection attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReconnectDelay {
    /// The usual backoff.
    Usual,
    /// At least 15 s, because an earlier retry would get the same answer.
    Long,
    /// Twenty minutes or more, because each attempt disconnects the duplicate instance.
    Twin,
}

/// Closes the link because of a locally detected error.
fn fail(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    failure: impl Into<RelayFailure>,
    wait: ReconnectDelay,
) -> Result<(), StoreError> {
    engine.link.record_failure(cx, failure);
    cx.emit(DaemonEffect::LinkClose { link: engine.link.id });
    on_disconnected(engine, cx, wait)
}

/// Closes a link on which the relay has stopped answering.
pub(crate) fn close_unresponsive(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    words: &'static str,
) -> Result<(), StoreError> {
    fail(engine, cx, words, ReconnectDelay::Usual)
}

/// Marks in-flight envelopes as unconfirmed, and schedules the next try.
fn on_disconnected(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    wait: ReconnectDelay,
) -> Result<(), StoreError> {
    if let RelayLinkPhase::Welcomed { at, .. } = engine.link.phase
        && cx.mono().since(at) >= STABLE_MS
    {
        engine.link.tries = 0;
    }
    engine.clock.on_relay_unreachable();
    let was_guest = engine.link.guest.take().is_some();
    engine.link.sync = None;
    forget_link(engine);
    let until = cx.mono().plus(backoff(engine.link.tries, wait, cx));
    engine.link.set_phase(cx, RelayLinkPhase::Waiting { until });
    if was_guest {
        engine.link.set_phase(cx, RelayLinkPhase::Off);
        flows::on_connection_lost(engine, cx)?;
    }
    Ok(())
}

/// Clears the state that is valid for only one link.
pub(crate) fn forget_link(engine: &mut DaemonEngine) {
    engine.outbox.on_relay_disconnected();
    engine.inbound.on_relay_disconnected();
    engine.presence.on_relay_disconnected();
    engine.appends.on_relay_disconnected();
    engine.rotation.on_relay_disconnected();
    engine.realm.set_online([]);
    engine.key_directory.on_relay_disconnected();
}

/// Computes an exponential backoff with full jitter. Spec: §2
fn backoff(tries: u32, wait: ReconnectDelay, cx: &mut TurnContext<'_, '_>) -> u64 {
    let max_delay_ms = Backoff::new(BACKOFF_MIN_MS, BACKOFF_MAX_MS).nth(tries.saturating_sub(1));
    let jittered_delay_ms = random::below(cx.rng, max_delay_ms + 1);
    match wait {
        ReconnectDelay::Usual => jittered_delay_ms,
        ReconnectDelay::Long => jittered_delay_ms.max(LONG_WAIT_MS),
        ReconnectDelay::Twin => TWIN_WAIT_MS + random::below(cx.rng, TWIN_WAIT_MS),
    }
}

/// The timeout for the daemon's I/O layer to connect, in ms.
const CONNECT_MS: u64 = 30_000;
/// The timeout for each of the relay's frames before the welcome. The relay's own limit for a hello
/// is 10 s.
const GREETING_MS: u64 = 15_000;
/// A connection that stays welcomed this long resets the backoff.
const STABLE_MS: u64 = 30_000;
/// The minimum delay in ms after a disconnect whose cause would only recur on a quick retry.
const LONG_WAIT_MS: u64 = 15_000;
