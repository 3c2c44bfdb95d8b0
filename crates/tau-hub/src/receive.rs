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

use crate::outbox::{self, TauEnvelopeOrigin};
use crate::program::TauHub;
use crate::settings::TauSettings;
use crate::store::log::{self, TauThreadPosition};
use crate::store::work::{
    self, TauAutoReplyJob, TauContactCheckJob, TauMailContent, TauMailDeliveryJob,
};
use crate::store::{self, TauHourlyLimitKind, contacts, handled, mail};
use crate::{
    TauContact, TauEnvelopeDirection, TauHubError, TauLogEntry, TauNode, auto_reply, peers,
};

/// The limit on contact requests that wait for the person's answer, and on those whose sender's
/// card has not been fetched yet.
const REQUESTS: u32 = 200;
const CARDS_AT_ONCE: usize = 8;

/// Success, or a code for why the envelope was dropped. The envelope is acknowledged either way.
pub(crate) type TauReceiveResult = Result<(), &'static str>;

/// Handles one envelope. Errors: a local fault; the envelope must then be fetched again.
pub(crate) async fn receive(node: &TauNode, wire: &Value) -> Result<TauReceiveResult, TauHubError> {
    let Ok(envelope) = TauEnvelope::parse(wire) else { return Ok(Err("malformed")) };
    let from = &envelope.header.from;
    let kind = envelope.header.kind;
    let state = contacts::get(&node.view(), from)?.map(|contact| contact.state);
    if envelope.header.to != node.identity_and_address()?.1.as_str() {
        return Ok(Err("wrong_recipient"));
    }
    if contact::transition_for(state, kind).is_none() {
        return Ok(Err("not_a_contact"));
    }
    // Fetching a stranger's card may take seconds, so queue the request instead of delaying
    // contacts' envelopes.
    if matches!(state, None | Some(TauContactState::PendingIn)) {
        if work::count::<TauContactCheckJob>(&node.view())? >= REQUESTS {
            return Ok(Err("too_many_requests"));
        }
        let request = TauContactCheckJob { from: from.clone(), envelope: wire.clone() };
        return node.write(|tx| Ok(work::push(tx, &request)?)).map(Ok);
    }
    verify(node, &envelope, state).await
}

/// Fetches the cards of strangers who ask for contact, and records their requests, until the future is dropped.
pub(crate) async fn check_requests(hub: &TauHub) {
    let node = &hub.node;
    let check = async |seq, request: TauContactCheckJob| {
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
    hub.process_queue(CARDS_AT_ONCE, check).await;
}

/// Checks an envelope against its sender's pinned keys, or else against their card.
async fn verify(
    node: &TauNode,
    envelope: &TauEnvelope,
    state: Option<TauContactState>,
) -> Result<TauReceiveResult, TauHubError> {
    let from = &envelope.header.from;
    let card = match state {
        Some(TauContactState::Accepted) => None,
        _ => match peers::fetch_card(node, from).await {
            Ok(card) => Some(card),
            Err(_) => return Ok(Err("no_card")),
        },
    };
    node.write(|tx| record_envelope(node, tx, envelope, card, wall()))
}

/// Records an envelope. It rereads the contact, because the person may have changed it while the
/// card was being fetched.
fn record_envelope(
    node: &TauNode,
    tx: &mut StoreTx<'_>,
    envelope: &TauEnvelope,
    card: Option<TauCard>,
    now: Ms,
) -> Result<TauReceiveResult, TauHubError> {
    let header = &envelope.header;
    let known_contact = contacts::get(tx, &header.from)?;
    let previous_state = known_contact.as_ref().map(|contact| contact.state);
    let Some(transition) = contact::transition_for(previous_state, header.kind) else {
        return Ok(Err("not_a_contact"));
    };
    if handled::has(tx, &header.from, &header.id)? {
        return Ok(Err("duplicate"));
    }
    if handled::is_before_replay_cutoff(tx, &header.from, header.ts)? {
        return Ok(Err("stale"));
    }
    if previous_state.is_none() && contacts::pending_request_count(tx)? >= REQUESTS {
        return Ok(Err("too_many_requests"));
    }

    let card_keys = card.map(|card| (Some(card.sign_key), card.box_key));
    let mut contact = known_contact.unwrap_or_else(|| {
        let (sign_key, box_key) = card_keys.unwrap_or_default();
        TauContact { sign_key, box_key, ..TauContact::new(&header.from, transition.state, now) }
    });
    let has_same_keys = card_keys.is_none_or(|keys| keys == (contact.sign_key, contact.box_key));
    if !has_same_keys || !contact.sign_key.is_some_and(|key| envelope.is_signed_by(&key)) {
        if previous_state.is_none() {
            return Ok(Err("bad_signature"));
        }
        return report_key_change(tx, contact, now).map(|()| Err("key_changed"));
    }

    let (Ok(thread), Ok(reply_to)) =
        (Id::parse(&header.thread), header.reply_to.as_deref().map(Id::parse).transpose())
    else {
        return Ok(Err("malformed"));
    };
    let Some(content) =
        envelope.sealed.open(header.associated_data(), &node.identity_and_address()?.0)
    else {
        return Ok(Err("unopenable"));
    };

    let thread_position =
        TauThreadPosition { id: header.id.clone(), thread, hops: header.hops, reply_to };
    let entry =
        TauLogEntry::new(TauEnvelopeDirection::In, &header.from, &thread_position, &content, now);
    let settings = node.settings()?;
    handled::mark(tx, &header.from, transition.state, &header.id, header.ts)?;
    if entry
        .own_sub
        .as_ref()
        .is_some_and(|sub| settings.find_exposed_sub(sub, &header.from).is_none())
    {
        return Ok(Err("no_public_sub"));
    }

    let seq = log::append(tx, &entry)?;
    if let Some(answered) = &thread_position.reply_to {
        log::set_stage(tx, &header.from, answered, Stage::Replied)?;
    }

    let (TauPlaintext::Request { name, .. } | TauPlaintext::Accept { name }) = &content else {
        return route(
            tx,
            &settings,
            TauAutoReplyJob { message: entry, seq },
            &thread_position,
            now,
        )
        .map(Ok);
    };
    if transition.accepts {
        let accept_reply = (
            TauThreadPosition::first(Id::derived(&[
                "accept",
                header.from.as_str(),
                header.id.as_str(),
            ])),
            TauPlaintext::Accept { name: settings.name },
        );
        outbox::queue(node, tx, &contact, accept_reply, TauEnvelopeOrigin::Hub(None), now)?;
    }
    if previous_state != Some(TauContactState::Accepted) {
        contact.state = transition.state;
        contact.name = PeerText::new(clean_name(name));
        if matches!(content, TauPlaintext::Request { .. }) {
            contact.note = entry.text;
        }
        let contact = contacts::put(tx, contact, now)?;
        if previous_state.is_none() {
            work::queue_notice(
                tx,
                None,
                TauMailContent::Request(contact_request_notice(&contact).into()),
            )?;
        }
    }
    Ok(Ok(()))
}

/// Queues a message for delivery as mail, and also for an automatic reply if a command is set to
/// answer it.
fn route(
    tx: &mut StoreTx<'_>,
    settings: &TauSettings,
    turn: TauAutoReplyJob,
    place: &TauThreadPosition,
    now: Ms,
) -> Result<(), TauHubError> {
    let message = &turn.message;
    let address = &turn.message.address;
    let is_in_limits = exceeded_reply_limit(tx, settings, address, message.hops, now)?.is_none();
    let thread_origin =
        mail::find_origin_mail(tx, address, &message.thread)?.filter(|(.., is_first)| *is_first);
    let (session, wake) = match &message.own_sub {
        _ if !is_in_limits => (None, false),
        Some(sub) => settings
            .find_exposed_sub(sub, address)
            .filter(|exposed| exposed.confirmed)
            .map(|exposed| (exposed.session.clone(), exposed.wake))
            .unwrap_or_default(),
        // An agent gets one answer to each of its messages. Anything more is a request that nobody has approved.
        None if !log::follows_own(tx, message, turn.seq)? => (None, false),
        None => thread_origin.map(|(_, session, _)| (Some(session), true)).unwrap_or_default(),
    };
    let replied_to_origin = place
        .reply_to
        .as_ref()
        .map(|id| mail::find_origin_mail(tx, address, id))
        .transpose()?
        .flatten();
    let recipient =
        session.as_ref().map_or(crate::daemon_bridge::MAILBOX, |session| session.as_str());
    let reply_to = replied_to_origin
        .filter(|(_, author, _)| author.as_str() == recipient)
        .map(|(mail, ..)| mail);
    if is_in_limits
        && recipient == crate::daemon_bridge::MAILBOX
        && auto_reply::reply_command(settings, message).is_some()
    {
        work::push(tx, &turn)?;
    }
    let key = Id::derived(&[address.as_str(), message.id.as_str()]);
    Ok(work::push(
        tx,
        &TauMailDeliveryJob {
            key,
            attempt: 0,
            about: TauMailContent::Message(turn.message),
            session,
            wake,
            reply_to,
        },
    )?)
}

/// Describes the limit, if any, that forbids a command or an agent to answer a message with this
/// number of `hops`.
pub(crate) fn exceeded_reply_limit(
    view: &StoreReader<'_>,
    settings: &TauSettings,
    address: &Address,
    hops: u64,
    now: Ms,
) -> Result<Option<String>, TauHubError> {
    let hourly_limit = settings.max_auto_replies_per_hour;
    Ok(if hops >= u64::from(settings.max_hops) {
        Some(format!("the thread has reached its limit of {} hops", settings.max_hops))
    } else if store::count_in_last_hour(view, address, TauHourlyLimitKind::Answers, now)?
        >= hourly_limit
    {
        Some(format!("this contact has had {hourly_limit} automatic answers in the last hour"))
    } else {
        None
    })
}

/// Notifies the person, once, that an envelope did not match the stored keys.
fn report_key_change(
    tx: &mut StoreTx<'_>,
    contact: TauContact,
    now: Ms,
) -> Result<(), TauHubError> {
    if contact.key_changed {
        return Ok(());
    }
    let address = contacts::put(tx, TauContact { key_changed: true, ..contact }, now)?.address;
    let text = format!(
        "An envelope from {address} does not match its stored keys, and was dropped. Its keys have changed, or somebody is imitating it.\n\
         Ask its owner. To trust new keys, run `messaging tau remove {address}` and then `messaging tau add {address}`."
    );
    Ok(work::queue_notice(tx, None, TauMailContent::Notice(text.into()))?)
}

/// Formats the announcement of a contact request. Our text comes first, and the stranger's is
/// labelled.
fn contact_request_notice(contact: &TauContact) -> String {
    let TauContact { address, name, note, .. } = contact;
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
