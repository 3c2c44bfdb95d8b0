//! The person's actions on contacts. Each is one transaction, and returns any envelope that it
//! queues for [`try_send_now`](crate::outbox::try_send_now).

use messaging_core::code::Code;
use messaging_core::peer_text::PeerText;
use messaging_runtime::clock::wall;
use messaging_runtime::entropy::SystemRandom;
use messaging_store::{StoreReader, StoreTx};
use messaging_tau::contact::TauContactState;
use messaging_tau::turn::clean_name;
use messaging_tau::{Address, Id, Sub, TauEnvelopeKind, TauPlaintext};

use crate::outbox::{self, TauEnvelopeOrigin};
use crate::store::log::{self, TauThreadPosition};
use crate::store::{contacts, work};
use crate::{TauContact, TauEnvelopeDirection, TauHubError, TauLogEntry, TauNode, peers};

/// Describes what accepting a contact does.
pub fn accept_sentence(address: &Address) -> String {
    format!(
        "Accept {address} as a tau contact, and pin its keys. It can then write to you, and reach \
         your auto-reply command and the sub-taus that you expose to all contacts."
    )
}

/// Finds a contact. Errors: `not_found`.
pub fn find(node: &TauNode, address: &Address) -> Result<TauContact, TauHubError> {
    require_contact(&node.view(), address)
}

/// Queues a contact request to another tau and tries to send it. If that tau has already asked,
/// accepts it instead.
pub async fn add(
    node: &TauNode,
    address: &Address,
    text: &str,
) -> Result<(TauContact, TauLogEntry), TauHubError> {
    if node.identity_and_address()?.1 == *address {
        return Err(TauHubError::invalid(
            format!("{address} is your own address"),
            "use the other tau's address.",
        ));
    }
    let existing_contact = contacts::get(&node.view(), address)?;
    let (contact, entry) = match existing_contact.as_ref().map(|contact| contact.state) {
        Some(TauContactState::PendingIn | TauContactState::Blocked) => accept(node, address)?,
        _ => queue_request(node, address, &peers::fetch_card(node, address).await?, text)?,
    };
    let send_result = outbox::try_send_now(node, entry).await;
    if send_result.is_err() && existing_contact.is_none() {
        remove(node, address)?;
    }
    Ok((contact, send_result?))
}

fn queue_request(
    node: &TauNode,
    address: &Address,
    card: &messaging_tau::TauCard,
    text: &str,
) -> Result<(TauContact, TauLogEntry), TauHubError> {
    let content = TauPlaintext::Request { name: node.settings()?.name, text: text.to_owned() };
    let now = wall();
    node.write(|tx| {
        let sign_key = Some(card.sign_key);
        let box_key = card.box_key;
        let name = PeerText::new(clean_name(&card.name));
        let mut contact = contacts::get(tx, address)?.unwrap_or(TauContact {
            name,
            sign_key,
            box_key,
            ..TauContact::new(address, TauContactState::PendingOut, now)
        });
        if (contact.sign_key, contact.box_key) != (sign_key, box_key) {
            let remedy = format!(
                "ask its owner why. To trust the new keys, run `messaging tau remove {address}` \
                 and add it again."
            );
            return Err(TauHubError::new(
                Code::InvalidState,
                format!("the keys of {address} have changed"),
            )
            .with_remedy(remedy));
        }
        if contact.state == TauContactState::PendingIn {
            // Their request arrived while the card was being fetched, so ours counts as an
            // acceptance.
            contact.state = TauContactState::Accepted;
        }
        let entry = outbox::queue(
            node,
            tx,
            &contact,
            (TauThreadPosition::first(Id::random(&mut SystemRandom)), content),
            TauEnvelopeOrigin::Command,
            now,
        )?;
        Ok((contacts::put(tx, contact, now)?, entry))
    })
}

/// Accepts a request, and queues the answer.
pub fn accept(node: &TauNode, address: &Address) -> Result<(TauContact, TauLogEntry), TauHubError> {
    let content = TauPlaintext::Accept { name: node.settings()?.name };
    let now = wall();
    node.write(|tx| {
        let contact = require_contact(tx, address)?;
        let invalid_state_error = |why: &str, next: String| {
            Err(TauHubError::new(Code::InvalidState, format!("{address} {why}")).with_remedy(next))
        };
        match contact.state {
            TauContactState::Blocked => {
                return invalid_state_error(
                    "is blocked",
                    format!("to unblock it, run `messaging tau remove {address}`."),
                );
            }
            TauContactState::PendingOut => {
                return invalid_state_error(
                    "has not asked to be your contact",
                    "wait for its owner to accept your request.".to_owned(),
                );
            }
            TauContactState::PendingIn | TauContactState::Accepted => {}
        }
        let entry = outbox::queue(
            node,
            tx,
            &contact,
            (TauThreadPosition::first(Id::random(&mut SystemRandom)), content),
            TauEnvelopeOrigin::Command,
            now,
        )?;
        Ok((
            contacts::put(tx, TauContact { state: TauContactState::Accepted, ..contact }, now)?,
            entry,
        ))
    })
}

/// Blocks an address, known or not, so that everything from it is dropped.
pub fn block(node: &TauNode, address: &Address) -> Result<TauContact, TauHubError> {
    let now = wall();
    node.write(|tx| {
        let contact = contacts::get(tx, address)?
            .unwrap_or_else(|| TauContact::new(address, TauContactState::Blocked, now));
        drop_queued_work(tx, address)?;
        Ok(contacts::put(
            tx,
            TauContact { state: TauContactState::Blocked, agents: false, ..contact },
            now,
        )?)
    })
}

/// Forgets a contact and its keys, and sends nothing. Returns whether there was one.
pub fn remove(node: &TauNode, address: &Address) -> Result<bool, TauHubError> {
    node.write(|tx| {
        drop_queued_work(tx, address)?;
        Ok(contacts::delete(tx, address)?)
    })
}

/// Sets whether agents may start threads with an accepted contact.
pub fn set_agents_allowed(
    node: &TauNode,
    address: &Address,
    agents: bool,
) -> Result<TauContact, TauHubError> {
    node.write(|tx| {
        let contact =
            if agents { require_accepted(tx, address)? } else { require_contact(tx, address)? };
        Ok(contacts::put(tx, TauContact { agents, ..contact }, wall())?)
    })
}

/// Queues the person's message to an accepted contact. With `reply_to` it stays in that message's thread.
pub fn send(
    node: &TauNode,
    address: &Address,
    sub: Option<Sub>,
    text: &str,
    reply_to: Option<&Id>,
) -> Result<TauLogEntry, TauHubError> {
    node.identity_and_address()?;
    node.write(|tx| {
        let contact = require_accepted(tx, address)?;
        let id = Id::random(&mut SystemRandom);
        let message = match reply_to {
            None => {
                (TauThreadPosition::first(id), TauPlaintext::Message { text: text.to_owned(), sub })
            }
            Some(answered) => {
                let log_entry = log::find(tx, TauEnvelopeDirection::In, address, answered)?
                    .filter(|entry| entry.kind == TauEnvelopeKind::Message);
                let not_found_error = || {
                    TauHubError::new(
                        Code::NotFound,
                        format!("the log has no message {answered} from {address}"),
                    )
                };
                let replied_to_entry = log_entry.ok_or_else(|| {
                    not_found_error().with_remedy(format!("see `messaging tau log {address}`."))
                })?;
                if sub.is_some() && sub.as_ref() != replied_to_entry.sub() {
                    return Err(TauHubError::invalid(
                        "a reply cannot go to another sub-tau than its thread's",
                        "leave out the sub-tau, or --reply.",
                    ));
                }
                replied_to_entry.build_reply(id, text)
            }
        };
        outbox::queue(node, tx, &contact, message, TauEnvelopeOrigin::Command, wall())
    })
}

/// Finds an accepted contact. Errors: `request_required`.
pub(crate) fn require_accepted(
    view: &StoreReader<'_>,
    address: &Address,
) -> Result<TauContact, TauHubError> {
    contacts::get(view, address)?
        .filter(|contact| contact.state == TauContactState::Accepted)
        .ok_or_else(|| {
            TauHubError::new(Code::RequestRequired, format!("{address} is not an accepted contact"))
                .with_remedy(format!(
                    "run `messaging tau add {address}`, and wait until its owner accepts."
                ))
        })
}

fn require_contact(view: &StoreReader<'_>, address: &Address) -> Result<TauContact, TauHubError> {
    let not_found_error = || {
        TauHubError::new(Code::NotFound, format!("{address} is not among your tau contacts"))
            .with_remedy("see `messaging tau contacts`.")
    };
    contacts::get(view, address)?.ok_or_else(not_found_error)
}

/// Drops the queued envelopes and the queued work for an address.
fn drop_queued_work(tx: &mut StoreTx<'_>, address: &Address) -> Result<(), TauHubError> {
    outbox::clear(tx, address)?;
    Ok(work::clear(tx, address)?)
}
