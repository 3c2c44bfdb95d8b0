//! What the relay says, frame by frame: who may say what depends on how far the conversation is.
//! Spec: §7 "Connecting", "Other frames", "Welcome, client side"

use messaging_core::code::Code;
use messaging_core::ids::Req;
use messaging_core::limits::{FRAME_BYTES, ROSTER_FRAME_BYTES};
use messaging_core::time::Ms;
use messaging_core::url::is_same_relay;
use messaging_store::StoreError;
use messaging_wire::directory::DirReply;
use messaging_wire::{Challenge, ClientFrame, FrameError, Hello, Nack, RelayFrame, Welcome};

use super::{GREETING_MS, Phase, Wait, fail, lack, place, roster, words};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::inbound;
use crate::membership::{appends, flows, key_directory};
use crate::transport::outbox;
use crate::turn::input::LinkId;
use crate::turn::work::Work;

/// A text frame came.
pub(crate) fn frame(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    link: LinkId,
    text: &str,
) -> Result<(), StoreError> {
    if link != engine.link.id {
        return Ok(());
    }
    let frame = match RelayFrame::parse(text.as_bytes(), ROSTER_FRAME_BYTES) {
        Ok(frame) => frame,
        Err(FrameError::Shape { .. }) => {
            engine.link.report(work, "the relay sent a frame of a wrong shape");
            return Ok(());
        }
        Err(FrameError::NoFrame) => {
            return fail(engine, work, "the relay sent something that is no frame", Wait::Usual);
        }
    };
    // One person's log may be as long as a page of a roster. Spec: §7
    let may_be_long = matches!(&frame, RelayFrame::Roster(_))
        || matches!(&frame, RelayFrame::Directory(reply) if matches!(**reply, DirReply::Persons(_)));
    if text.len() > FRAME_BYTES && !may_be_long {
        return fail(engine, work, "the relay sent too large a frame", Wait::Usual);
    }
    match (engine.link.phase, frame) {
        (Phase::Open { .. }, RelayFrame::Challenge(challenge)) => {
            challenged(engine, work, &challenge)
        }
        (Phase::Guest, frame) => flows::frame(engine, work, frame),
        (Phase::Greeting { .. }, RelayFrame::Welcome(welcome)) => welcomed(engine, work, welcome),
        (Phase::Greeting { .. }, RelayFrame::Directory(reply))
            if matches!(*reply, DirReply::Welcome(_)) =>
        {
            admitted(engine, work);
            key_directory::heard(engine, work, *reply)
        }
        (Phase::Visiting, RelayFrame::Directory(reply)) => {
            key_directory::heard(engine, work, *reply)
        }
        (Phase::Visiting, RelayFrame::Nack(nack)) => {
            key_directory::refused(engine, work, &nack).map(drop)
        }
        (
            Phase::Open { .. } | Phase::Visiting | Phase::Greeting { .. },
            RelayFrame::Error(error),
        ) => {
            engine.link.report(work, words::of_hello(error.code));
            match error.code {
                Code::Expired => engine.clock.contradict(),
                Code::NotMember => engine.link.turned_away = engine.realm.team().is_some(),
                _ => {}
            }
            key_directory::turned_away(engine, work, error.code)
        }
        (Phase::Welcomed { .. }, frame) => served(engine, work, frame),
        _ => Ok(()),
    }
}

fn challenged(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    challenge: &Challenge,
) -> Result<(), StoreError> {
    let url = engine.link.guest.clone().or_else(|| place(engine));
    // A relay that names another origin could pass this hello on to it.
    if !url.is_some_and(|url| is_same_relay(url.as_str(), &challenge.relay)) {
        return fail(engine, work, words::OTHER_ORIGIN, Wait::Long);
    }
    if engine.link.guest.is_some() {
        engine.link.become_phase(work, Phase::Guest);
        return flows::challenge(engine, work, challenge);
    }
    if engine.realm.directory().is_some() {
        engine.link.become_phase(work, Phase::Visiting);
        return key_directory::challenged(engine, work, challenge);
    }
    let Some(text) = hello(engine, challenge, work.wall()) else {
        return fail(engine, work, "this machine cannot greet the relay", Wait::Long);
    };
    engine.link.send(work, text);
    let by = work.mono().plus(GREETING_MS);
    engine.link.become_phase(work, Phase::Greeting { by });
    Ok(())
}

/// The `hello` frame of this machine as a member of its team.
pub(crate) fn hello(engine: &DaemonEngine, challenge: &Challenge, now: Ms) -> Option<String> {
    let signing = &engine.ready().ok()?.keys.identity.signing;
    let hello = Hello::sign(challenge, engine.realm.id()?, now, signing).ok()?;
    Some(ClientFrame::Hello(hello).print())
}

/// The relay accepted the `hello`, and with it this device's clock.
fn admitted(engine: &mut DaemonEngine, work: &mut Work<'_, '_>) {
    engine.link.become_phase(work, Phase::Welcomed { at: work.mono(), roster_first: true });
    engine.link.turned_away = false;
    engine.clock.confirm(work.now);
}

fn welcomed(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    welcome: Welcome,
) -> Result<(), StoreError> {
    work.log(LogEvent::RelayWelcome { head: welcome.head.seq });
    admitted(engine, work);
    engine.realm.set_online(welcome.online);
    // What it lacked on the last link is not known of it now.
    engine.link.lack = None;
    roster::catch_up(engine, work, &welcome.head)
}

/// The roster is up to the welcome, or the relay's up to this machine's: envelopes may flow.
pub(crate) fn ready(engine: &mut DaemonEngine, work: &mut Work<'_, '_>) -> Result<(), StoreError> {
    if let Phase::Welcomed { roster_first, .. } = &mut engine.link.phase {
        *roster_first = false;
    }
    engine.presence.linked();
    outbox::linked(engine, work)?;
    appends::linked(engine);
    engine.consent.look();
    engine.rotation.changed();
    inbound::resume(engine, work)
}

fn served(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    frame: RelayFrame,
) -> Result<(), StoreError> {
    match frame {
        RelayFrame::Roster(page) => roster::page(engine, work, page),
        RelayFrame::RosterOk(ok) if gave_back(engine, &ok.req) => lack::taken(engine, work, &ok),
        RelayFrame::RosterOk(ok) => appends::accepted(engine, work, &ok),
        RelayFrame::Ack(id) => outbox::acked(engine, work, &id),
        RelayFrame::Nack(nack) => nacked(engine, work, &nack),
        RelayFrame::Error(error) => {
            engine.link.report(work, words::of_error(error.code));
            Ok(())
        }
        RelayFrame::Deliver(deliver) => inbound::arrived(engine, work, deliver),
        RelayFrame::Peer(peer) => {
            engine.realm.peer(peer.machine, peer.online);
            Ok(())
        }
        RelayFrame::Directory(reply) => key_directory::heard(engine, work, *reply),
        RelayFrame::Challenge(_)
        | RelayFrame::Welcome(_)
        | RelayFrame::Pong(_)
        | RelayFrame::Unknown => Ok(()),
    }
}

/// Whether `req` named an entry that was given back to the relay.
fn gave_back(engine: &DaemonEngine, req: &Req) -> bool {
    engine.link.lack.as_ref().is_some_and(|lack| lack.awaits(req))
}

fn nacked(
    engine: &mut DaemonEngine,
    work: &mut Work<'_, '_>,
    nack: &Nack,
) -> Result<(), StoreError> {
    if engine.link.sync.as_ref().is_some_and(|sync| sync.req == nack.id) {
        let wait = if nack.code == Code::RateLimited { Wait::Long } else { Wait::Usual };
        return fail(engine, work, "the relay refused to send roster entries", wait);
    }
    if gave_back(engine, &nack.id) {
        return lack::refused(engine, work, nack);
    }
    if key_directory::refused(engine, work, nack)? {
        return Ok(());
    }
    if engine.appends.names(&nack.id) {
        return appends::refused(engine, work, nack);
    }
    outbox::nacked(engine, work, nack)
}
