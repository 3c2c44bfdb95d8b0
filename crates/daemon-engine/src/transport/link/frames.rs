//! Dispatches the relay's frames, accepting each only in the right connection state.
//! Spec: §7 "Connecting", "Other frames", "Welcome, client side"

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::limits::{FRAME_BYTES, ROSTER_FRAME_BYTES};
use messaging_core::time::Ms;
use messaging_core::url::is_same_relay;
use messaging_store::StoreError;
use messaging_wire::directory::DirReply;
use messaging_wire::{Challenge, ClientFrame, FrameError, Hello, Nack, RelayFrame, Welcome};

use super::{
    GREETING_MS, ReconnectDelay, RelayLinkPhase, backfill, errors, fail, roster, target_relay,
};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::inbound;
use crate::membership::{appends, flows, key_directory};
use crate::people::notices::{self, NewAlert};
use crate::store::kv;
use crate::transport::link::RelayLink;
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;
use crate::turn::input::LinkId;

/// Handles a text frame from the relay.
pub(crate) fn on_frame(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    link: LinkId,
    text: &str,
) -> Result<(), StoreError> {
    if link != engine.link.id {
        return Ok(());
    }
    let frame = match RelayFrame::parse(text.as_bytes(), ROSTER_FRAME_BYTES) {
        Ok(frame) => frame,
        Err(FrameError::Shape { .. }) => {
            engine.link.record_failure(cx, "the relay sent a malformed frame");
            return Ok(());
        }
        Err(FrameError::NoFrame) => {
            return fail(
                engine,
                cx,
                "the relay sent data that is not a frame",
                ReconnectDelay::Usual,
            );
        }
    };

    // One person's log may be as long as a page of a roster. Spec: §7
    let may_be_long = matches!(&frame, RelayFrame::Roster(_))
        || matches!(&frame, RelayFrame::Directory(reply) if matches!(**reply, DirReply::Persons(_)));
    if text.len() > FRAME_BYTES && !may_be_long {
        return fail(engine, cx, "the relay sent an oversized frame", ReconnectDelay::Usual);
    }

    match (engine.link.phase, frame) {
        (RelayLinkPhase::Open { .. }, RelayFrame::Challenge(challenge)) => {
            on_challenge(engine, cx, &challenge)
        }
        (RelayLinkPhase::Guest, frame) => flows::on_frame(engine, cx, frame),
        (RelayLinkPhase::Greeting { .. }, RelayFrame::Welcome(welcome)) => {
            on_welcome(engine, cx, welcome)
        }
        (RelayLinkPhase::Greeting { .. }, RelayFrame::Directory(reply))
            if matches!(*reply, DirReply::Welcome { .. }) =>
        {
            on_hello_accepted(engine, cx);
            key_directory::on_reply(engine, cx, *reply)
        }
        (RelayLinkPhase::Visiting, RelayFrame::Directory(reply)) => {
            key_directory::on_reply(engine, cx, *reply)
        }
        (RelayLinkPhase::Visiting, RelayFrame::Nack(nack)) => {
            key_directory::on_nack(engine, cx, &nack).map(drop)
        }
        (
            RelayLinkPhase::Open { .. }
            | RelayLinkPhase::Visiting
            | RelayLinkPhase::Greeting { .. },
            RelayFrame::Error(error),
        ) => {
            let awaits_welcome = matches!(engine.link.phase, RelayLinkPhase::Greeting { .. });
            let failure = engine
                .realm
                .directory()
                .and(errors::from_directory_error(error.code, awaits_welcome));
            engine
                .link
                .record_failure(cx, failure.unwrap_or(errors::from_refused_hello(error.code)));
            match error.code {
                Code::Expired => engine.clock.record_rejected_by_relay(),
                Code::NotMember => engine.link.turned_away = engine.realm.team_roster().is_some(),
                _ => {}
            }
            key_directory::on_hello_refused(engine, cx, error.code)
        }
        (RelayLinkPhase::Welcomed { .. }, frame) => on_member_frame(engine, cx, frame),
        _ => Ok(()),
    }
}

fn on_challenge(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    challenge: &Challenge,
) -> Result<(), StoreError> {
    let url = engine.link.guest.clone().or_else(|| target_relay(engine));
    // A relay that claims to be another relay's origin could forward this hello to that other
    // relay.
    if !url.is_some_and(|url| is_same_relay(url.as_str(), &challenge.relay)) {
        return fail(engine, cx, errors::RelayFailure::OtherOrigin, ReconnectDelay::Long);
    }
    if engine.link.guest.is_some() {
        engine.link.set_phase(cx, RelayLinkPhase::Guest);
        return flows::on_challenge(engine, cx, challenge);
    }
    if engine.realm.directory().is_some() {
        engine.link.set_phase(cx, RelayLinkPhase::Visiting);
        return key_directory::on_challenge(engine, cx, challenge);
    }
    let Some(text) = hello(engine, challenge, cx.wall()) else {
        return fail(
            engine,
            cx,
            "this device cannot authenticate to the relay",
            ReconnectDelay::Long,
        );
    };
    engine.link.send(cx, text);
    let deadline = cx.mono().plus(GREETING_MS);
    engine.link.set_phase(cx, RelayLinkPhase::Greeting { by: deadline });
    Ok(())
}

/// Builds this device's `hello` frame as a team member.
pub(crate) fn hello(engine: &DaemonEngine, challenge: &Challenge, now: Ms) -> Option<String> {
    let signing_key = &engine.active_member().ok()?.keys.identity.signing;
    let hello = Hello::sign(challenge, engine.realm.id()?, now, signing_key).ok()?;
    Some(ClientFrame::Hello(hello).print())
}

/// Records that the relay accepted the `hello`, which also confirms this device's clock.
fn on_hello_accepted(engine: &mut DaemonEngine, cx: &mut TurnContext<'_, '_>) {
    engine.link.set_phase(cx, RelayLinkPhase::Welcomed { at: cx.mono(), roster_first: true });
    engine.link.turned_away = false;
    engine.link.is_sign_in_due = false;
    engine.clock.record_accepted_by_relay(cx.now);
}

fn on_welcome(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    welcome: Welcome,
) -> Result<(), StoreError> {
    cx.log(LogEvent::RelayWelcome { head: welcome.head.seq });
    on_hello_accepted(engine, cx);
    engine.realm.set_online(welcome.online);
    // The relay may have caught up since the last connection.
    engine.link.lack = None;
    roster::catch_up(engine, cx, &welcome.head)
}

/// Marks the link as ready for envelopes, once this device's roster and the relay's have caught up.
pub(crate) fn mark_ready(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !engine.link.is_ready() {
        engine.link.start_catching_up(cx)?;
        let stored = Ms(kv::get_number(cx.tx, kv::ONLINE_AT)?);
        engine.budgets.chat_credit.on_connected(stored, cx.wall());
    }
    if let RelayLinkPhase::Welcomed { roster_first, .. } = &mut engine.link.phase {
        *roster_first = false;
    }
    engine.presence.on_connected();
    outbox::on_connected(engine, cx)?;
    appends::on_connected(&mut engine.appends);
    engine.consent.mark_due();
    engine.rotation.schedule_check();
    inbound::resume_deferred(engine, cx)
}

fn on_member_frame(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    frame: RelayFrame,
) -> Result<(), StoreError> {
    match frame {
        RelayFrame::Roster(page) => roster::on_roster_page(engine, cx, page),
        RelayFrame::RosterOk(ok) if is_backfill_request(&engine.link, &ok.req) => {
            backfill::on_entry_accepted(engine, cx, &ok)
        }
        RelayFrame::RosterOk(ok) => appends::on_accepted(engine, cx, &ok),
        RelayFrame::Ack(id) => outbox::on_ack(engine, cx, &id),
        RelayFrame::Nack(nack) => on_nack(engine, cx, &nack),
        RelayFrame::Error(error) => on_error_frame(engine, cx, error.code),
        RelayFrame::Deliver(deliver) => inbound::on_envelope_arrived(engine, cx, deliver),
        RelayFrame::Pong(_) => {
            engine.link.on_pong();
            engine.budgets.chat_credit.note_online(cx.wall());
            inbound::backlog::on_pong(engine, cx)
        }
        RelayFrame::Peer(peer) => {
            engine.realm.set_peer_online(peer.machine, peer.online);
            Ok(())
        }
        RelayFrame::Directory(reply) => key_directory::on_reply(engine, cx, *reply),
        RelayFrame::Challenge(_) | RelayFrame::Welcome(_) | RelayFrame::Unknown => Ok(()),
    }
}

/// Handles an error frame after the welcome. A directory sends one before a sign-in lapses, and
/// another once it has.
fn on_error_frame(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    code: Code,
) -> Result<(), StoreError> {
    let is_directory = engine.realm.directory().is_some();
    if !(is_directory && code == Code::AdmissionInvalid) {
        let failure = if is_directory { errors::from_directory_error(code, false) } else { None };
        engine.link.record_failure(cx, failure.unwrap_or(errors::from_error_frame(code)));
    }
    let admission_status = match code {
        Code::AdmissionInvalid if is_directory => "lapses within a week",
        Code::AdmissionRequired if is_directory => "has lapsed",
        _ => return Ok(()),
    };
    engine.link.is_sign_in_due = true;
    let alert = NewAlert {
        // At most one a day, however often the device reconnects.
        source: format!("sign_in_{code}_{}", cx.wall().0 / 86_400_000),
        person: None,
        device: None,
        text: format!(
            "This device's sign-in {admission_status}. Without one, mail waits. Run `messaging login`."
        ),
        at: cx.wall(),
    };
    notices::alert(engine, cx, alert)
}

/// Whether `req` is the pending backfill request.
fn is_backfill_request(link: &RelayLink, req: &Req) -> bool {
    link.lack.as_ref().is_some_and(|lack| lack.is_pending_request(req))
}

fn on_nack(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    nack: &Nack,
) -> Result<(), StoreError> {
    if engine.link.sync.as_ref().is_some_and(|sync| sync.req == nack.id) {
        let reconnect_delay = if nack.code == Code::RateLimited {
            ReconnectDelay::Long
        } else {
            ReconnectDelay::Usual
        };
        return fail(engine, cx, "the relay refused to send roster entries", reconnect_delay);
    }
    if is_backfill_request(&engine.link, &nack.id) {
        return backfill::on_entry_refused(engine, cx, nack);
    }
    if key_directory::on_nack(engine, cx, nack)? {
        return Ok(());
    }
    if engine.appends.is_in_flight_id(&nack.id) {
        return appends::on_refused(engine, cx, nack);
    }
    engine.presence.on_nack(nack);
    outbox::on_nack(engine, cx, nack)
}
