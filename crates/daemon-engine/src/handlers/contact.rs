//! `contact.request*`: the person asks someone in another organisation for permission to write to
//! them. A team counts as one organisation.
//! Spec: §6.9 "Message requests", §8.2

use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_ipc::methods::people::{
    ContactFound, ContactPreview, ContactRequest, ContactRequested,
};
use messaging_ipc::scalars::{Email, Room};

use super::{HandlerResponse, HandlerResult, IpcCallContext, invalid_field_error, not_found};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::consent::requests;
use crate::people::notices;
use crate::store::suggestions;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Sends a contact request to the person with exactly this email address. Also resolves the given
/// suggestion, and any other for that address.
pub(super) fn request(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ContactRequest,
) -> HandlerResult<ContactRequested> {
    check(engine, &params.email)?;
    if let Some(id) = &params.suggestion
        && suggestions::get(cx.tx, id)?.is_none()
    {
        return Err(not_found("no pending suggestion has that id"));
    }
    // Check before the directory learns whom the person is looking for.
    call.refuse_secrets(cx)?;
    let mut recipients = reachable_persons(engine, &params.email)?;
    let Some(person) = recipients.pop() else { return Err(not_found(NOBODY)) };
    if !recipients.is_empty() {
        return Err(CallError::refused(
            Code::AmbiguousAddress,
            "several people have that email address",
        ));
    }
    key_directory::check_records_fresh(engine, cx, [&person])?;
    let id = requests::send(engine, cx, &person, params.text.as_str())?;
    for suggestion in suggestions::all(cx.tx)? {
        if params.suggestion == Some(suggestion.id) || suggestion.email == params.email.as_str() {
            suggestions::delete(cx.tx, &suggestion.id)?;
            notices::ack_request_notice(cx, &suggestion.id)?;
        }
    }
    Ok(HandlerResponse::Now(ContactRequested {
        id,
        conversation: Room::Dm(person.clone()),
        person,
    }))
}

/// Returns whether the request would find exactly one person. Only the directory sees the lookup.
pub(super) fn request_preview(
    engine: &mut DaemonEngine,
    _: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: ContactPreview,
) -> HandlerResult<ContactFound> {
    check(engine, &params.email)?;
    let found = reachable_persons(engine, &params.email)?.len() == 1;
    Ok(HandlerResponse::Now(ContactFound { found }))
}

/// Errors: `invalid_request` in a team, and for one's own address.
fn check(engine: &DaemonEngine, email: &Email) -> CallResult<()> {
    let own_person = &engine.active_member()?.me.person;
    if engine.realm.directory().is_none() {
        let error_message = "team members can already write to each other";
        return Err(CallError::refused(Code::InvalidRequest, error_message));
    }
    let address = engine.realm.profile(own_person).email;
    if address.is_some_and(|address| address.as_untrusted() == email.as_str()) {
        return Err(own_address_error());
    }
    Ok(())
}

/// Returns the persons who have this address and a reachable device. A person who is not
/// discoverable is treated as nonexistent.
fn reachable_persons(engine: &DaemonEngine, email: &Email) -> CallResult<Vec<PersonId>> {
    let own_person = engine.active_member()?.me.person.clone();
    let mut matching_persons = key_directory::find_by_email(engine, email.as_core())?;
    if matching_persons.contains(&own_person) {
        return Err(own_address_error());
    }
    matching_persons.retain(|person| engine.realm.has_current_device(person));
    Ok(matching_persons)
}

fn own_address_error() -> CallError {
    invalid_field_error("email", "that is your own address")
}

const NOBODY: &str = "no Messaging user with that email accepts requests";
