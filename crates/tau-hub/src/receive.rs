//! Verifies a fetched envelope again, and records it with all its work in one transaction.

use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_runtime::clock::wall;
use messaging_runtime::log::LogSeverity;
use messaging_store::{StoreReader, StoreTx};
use messaging_tau::contact::{self, TauContactState};
use messaging_tau::turn::clean_name;
use messaging_tau::{Address, Id, TauCard, TauEnvelope, TauPlaintext};
use serde_json::Value;

use crate::outbox::{self, Author};
use crate::program::Hub;
use crate::settings::Settings;
use crate::store::log::{self, Place};
use crate::store::work::{self, About, Mail, Turn, Unchecked};
use crate::store::{self, Counted, contacts, handled, mail};
use crate::{Contact, Direction, Entry, Error, Node, peers, turns};

/// The limit on contact requests that wait for the person's answer, and on those whose sender's
/// card has not been fetched yet.
const REQUESTS: u32 = 200;
const CARDS_AT_ONCE: usize = 8;

/// Success, or a code for why the envelope was dropped. The envelope is acknowledged either way.
pub(crate) type Outcome = Result<(), &'static str>;

/// Handles one envelope. Errors: a local fault; the envelope must then be fetched again.
pub(crate) async fn receive(node: &Node, wire: &Value) -> Result<Outcome, Error> {
    let Ok(envelope) = TauEnvelope::parse(wire) else { return Ok(Err("malformed")) };
    let from = &envelope.header.from;
    let kind = envelope.header.kind;
    let state = contacts::get(&node.view(), from)?.map(|contact| contact.state);
    if envelope.header.to != node.own()?.1.as_str() {
        return Ok(Err("wrong_recipient"));
    }
    if contact::step(state, kind).is_none() {
        return Ok(Err("not_a_contact"));
    }
    // Fetching a stranger's card may take seconds, so queue the request instead of delaying
    // contacts' envelopes.
    if matches!(state, None | Some(TauContactState::PendingIn)) {
        if work::count::<Unchecked>(&node.view())? >= REQUESTS {
            return Ok(Err("too_many_requests"));
        }
        let request = Unchecked { from: from.clone(), envelope: wire.clone() };
        return node.write(|tx| Ok(work::push(tx, &request)?)).map(Ok);
    }
    verify(node, &envelope, state).await
}

/// Fetches the cards of strangers who ask for contact, and records their requests, until the future is dropped.
pub(crate) async fn check_requests(hub: &Hub) {
    let node = &hub.node;
    let check = async |seq, request: Unchecked| {
        let state = contacts::get(&node.view(), &request.from)?.map(|contact| contact.state);
        let outcome = match TauEnvelope::parse(&request.envelope) {
            Ok(envelope) => verify(node, &envelope, state).await?,
            Err(_) => Err("malformed"),
        };
        if let Err(why) = outcome {
            hub.log.write(LogSeverity::Info, "tau.dropped", &[("why", why.into())]);
        }
        node.write(|tx| Ok(work::remove(tx, seq).map(drop)?))
    };
    hub.work_through(CARDS_AT_ONCE, check).await;
}

/// Checks an envelope against its sender's pinned keys, or else against their card.
async fn verify(
    node: &Node,
    envelope: &TauEnvelope,
    state: Option<TauContactState>,
) -> Result<Outcome, Error> {
    let from = &envelope.header.from;
    let card = match state {
        Some(TauContactState::Accepted) => None,
        _ => match peers::card(node, from).await {
            Ok(card) => Some(card),
            Err(_) => return Ok(Err("no_card")),
        },
    };
    node.write(|tx| record(node, tx, envelope, card, wall()))
}

/// Records an envelope. It rereads the contact, because the person may have changed it while the
/// card was being fetched.
fn record(
    node: &Node,
    tx: &mut StoreTx<'_>,
    envelope: &TauEnvelope,
    card: Option<TauCard>,
    now: Ms,
) -> Result<Outcome, Error> {
    let header = &envelope.header;
    let known = contacts::get(tx, &header.from)?;
    let before = known.as_ref().map(|contact| contact.state);
    let Some(step) = contact::step(before, header.kind) else { return Ok(Err("not_a_contact")) };
    if handled::has(tx, &header.from, &header.id)? {
        return Ok(Err("duplicate"));
    }
    if handled::is_cut_off(tx, &header.from, header.ts)? {
        return Ok(Err("stale"));
    }
    if before.is_none() && contacts::requests(tx)? >= REQUESTS {
        return Ok(Err("too_many_requests"));
    }

    let fresh = card.map(|card| (Some(card.sign_key), card.box_key));
    let mut contact = known.unwrap_or_else(|| {
        let (sign_key, box_key) = fresh.unwrap_or_default();
        Contact { sign_key, box_key, ..Contact::new(&header.from, step.state, now) }
    });
    let has_same_keys = fresh.is_none_or(|keys| keys == (contact.sign_key, contact.box_key));
    if !has_same_keys || !contact.sign_key.is_some_and(|key| envelope.verifies(&key)) {
        if before.is_none() {
            return Ok(Err("bad_signature"));
        }
        return key_changed(tx, contact, now).map(|()| Err("key_changed"));
    }

    let (Ok(thread), Ok(reply_to)) =
        (Id::parse(&header.thread), header.reply_to.as_deref().map(Id::parse).transpose())
    else {
        return Ok(Err("malformed"));
    };
    let Some(content) = envelope.sealed.open(header.binding(), &node.own()?.0) else {
        return Ok(Err("unopenable"));
    };

    let place = Place { id: header.id.clone(), thread, hops: header.hops, reply_to };
    let entry = Entry::new(Direction::In, &header.from, &place, &content, now);
    let settings = node.settings()?;
    handled::mark(tx, &header.from, step.state, &header.id, header.ts)?;
    if entry.own_sub.as_ref().is_some_and(|sub| settings.exposed_to(sub, &header.from).is_none()) {
        return Ok(Err("no_public_sub"));
    }

    let seq = log::append(tx, &entry)?;
    if let Some(answered) = &place.reply_to {
        log::set_stage(tx, &header.from, answered, Stage::Replied)?;
    }

    let (TauPlaintext::Request { name, .. } | TauPlaintext::Accept { name }) = &content else {
        return route(tx, &settings, Turn { message: entry, seq }, &place, now).map(Ok);
    };
    if step.accepts {
        let answer = (
            Place::first(Id::derived(&["accept", header.from.as_str(), header.id.as_str()])),
            TauPlaintext::Accept { name: settings.name },
        );
        outbox::queue(node, tx, &contact, answer, Author::Hub(None), now)?;
    }
    if before != Some(TauContactState::Accepted) {
        contact.state = step.state;
        contact.name = PeerText::new(clean_name(name));
        if matches!(content, TauPlaintext::Request { .. }) {
            contact.note = entry.text;
        }
        let contact = contacts::put(tx, contact, now)?;
        if before.is_none() {
            work::tell(tx, None, About::Request(announcement(&contact).into()))?;
        }
    }
    Ok(Ok(()))
}

/// Queues a message for delivery as mail, and also for an automatic reply if a command is set to
/// answer it.
fn route(
    tx: &mut StoreTx<'_>,
    settings: &Settings,
    turn: Turn,
    place: &Place,
    now: Ms,
) -> Result<(), Error> {
    let message = &turn.message;
    let address = &turn.message.address;
    let is_in_limits = limit(tx, settings, address, message.hops, now)?.is_none();
    let began = mail::origin(tx, address, &message.thread)?.filter(|(.., is_first)| *is_first);
    let (session, wake) = match &message.own_sub {
        _ if !is_in_limits => (None, false),
        Some(sub) => settings
            .exposed_to(sub, address)
            .map(|exposed| (exposed.session.clone(), exposed.wake))
            .unwrap_or_default(),
        None => began.map(|(_, session, _)| (Some(session), true)).unwrap_or_default(),
    };
    let answered =
        place.reply_to.as_ref().map(|id| mail::origin(tx, address, id)).transpose()?.flatten();
    let recipient = session.as_ref().map_or(crate::mailroom::MAILBOX, |session| session.as_str());
    let reply_to =
        answered.filter(|(_, author, _)| author.as_str() == recipient).map(|(mail, ..)| mail);
    if is_in_limits
        && recipient == crate::mailroom::MAILBOX
        && turns::command(settings, message).is_some()
    {
        work::push(tx, &turn)?;
    }
    let key = Id::derived(&[address.as_str(), message.id.as_str()]);
    Ok(work::push(
        tx,
        &Mail { key, attempt: 0, about: About::Message(turn.message), session, wake, reply_to },
    )?)
}

/// Describes the limit, if any, that forbids a command or an agent to answer a message with this
/// number of `hops`.
pub(crate) fn limit(
    view: &StoreReader<'_>,
    settings: &Settings,
    address: &Address,
    hops: u64,
    now: Ms,
) -> Result<Option<String>, Error> {
    let hourly = settings.max_auto_replies_per_hour;
    Ok(if hops >= u64::from(settings.max_hops) {
        Some(format!("the thread has reached its limit of {} hops", settings.max_hops))
    } else if store::in_last_hour(view, address, Counted::Answers, now)? >= hourly {
        Some(format!("this contact has had {hourly} automatic answers in the last hour"))
    } else {
        None
    })
}

/// Notifies the person, once, that an envelope did not match the stored keys.
fn key_changed(tx: &mut StoreTx<'_>, contact: Contact, now: Ms) -> Result<(), Error> {
    if contact.key_changed {
        return Ok(());
    }
    let address = contacts::put(tx, Contact { key_changed: true, ..contact }, now)?.address;
    let text = format!(
        "An envelope from {address} does not match its stored keys, and was dropped. Its keys have changed, or somebody is imitating it.\n\
         Ask its owner. To trust new keys, run `messaging tau remove {address}` and then `messaging tau add {address}`."
    );
    Ok(work::tell(tx, None, About::Notice(text.into()))?)
}

/// Formats the announcement of a contact request. Our text comes first, and the stranger's is
/// labelled.
fn announcement(contact: &Contact) -> String {
    let Contact { address, name, note, .. } = contact;
    format!(
        "{address} asks to become your tau contact.\n\
         Run `messaging tau accept {address}`. To decline, use `remove` or `block` in its place.\n\
         The name that it chose: {}\nIts introduction: {}",
        name.as_untrusted(),
        note.one_line(2_000),
    )
}

#[cfg(test)]
mod tests;
