//! Looks up or searches for the persons that a call needs, then retries the call.
//! Spec: §15.10 "Resolution", §8.2, §3, §15.9
//!
//! Search results are unverified. A person is shown or written to only after their log is verified.

use messaging_core::consent::Subject;
use messaging_core::ids::{Email, HostedPerson, PersonId};
use messaging_directory_client::{DirectoryOp, RequiredFreshness};
use messaging_store::{StoreError, StoreReader};
use messaging_wire::directory::{Resolve, Search};

use super::operations::{self, DirectoryJobPurpose};
use super::parked::ParkedCall;
use super::{drive_client, error_text};
use crate::engine::DaemonEngine;
use crate::realm::{DirectoryRealmState, RealmState};
use crate::store::{channels, grants};
use crate::turn::ctx::{CallError, CallResult, DirectorySearchQuery, TurnContext};

/// Ensures that a person has been looked up. In a team, no lookup is needed.
///
/// Errors: [`CallError::NeedsLookup`] until the person has been looked up for this call; then the
/// lookup's error.
pub(crate) fn ensure_looked_up(engine: &DaemonEngine, person: &PersonId) -> CallResult<()> {
    ensure_all_looked_up(engine, [person], RequiredFreshness::Usual)?;
    match engine.key_directory.parked.learned.read.get(person) {
        Some(Err(failure)) if !engine.realm.knows_person(person) => {
            Err(error_text::lookup_refusal(failure).into())
        }
        _ => Ok(()),
    }
}

/// Looks up several persons. Those whose lookup fails stay unknown.
///
/// Errors: [`CallError::NeedsLookup`] until they have been looked up for this call.
fn ensure_all_looked_up<'p>(
    engine: &DaemonEngine,
    persons: impl IntoIterator<Item = &'p PersonId>,
    fresh: RequiredFreshness,
) -> CallResult<()> {
    let attempted_lookups = &engine.key_directory.parked.learned.read;
    let persons = persons.into_iter().filter(|person| !attempted_lookups.contains_key(*person));
    let unfetched_persons = never_looked_up(&engine.realm, persons);
    if unfetched_persons.is_empty() {
        Ok(())
    } else {
        Err(CallError::NeedsLookup(unfetched_persons, fresh))
    }
}

/// Lists the persons among these who were never looked up.
fn never_looked_up<'p>(
    realm: &RealmState,
    persons: impl IntoIterator<Item = &'p PersonId>,
) -> Vec<HostedPerson> {
    let Some(directory) = realm.directory() else { return Vec::new() };
    let hosted_persons =
        persons.into_iter().filter_map(|person| HostedPerson::parse(person.as_str()).ok());
    hosted_persons.filter(|person| !directory.has_read(person)).collect()
}

/// Looks up and watches persons in the background. Spec: §6.8
pub(crate) fn look_up<'p>(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    persons: impl IntoIterator<Item = &'p PersonId>,
) -> Result<(), StoreError> {
    let unfetched_persons = never_looked_up(&engine.realm, persons);
    if unfetched_persons.is_empty() {
        return Ok(());
    }
    drive_client(engine, cx, |client, step| {
        client.read(step, unfetched_persons, RequiredFreshness::Usual)
    })
    .map(drop)
}

/// Retries the lookups of channel members after the directory comes back.
pub(super) fn look_up_members(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let members = all_channel_members(cx.tx)?;
    look_up(engine, cx, &members)
}

fn all_channel_members(view: &StoreReader<'_>) -> Result<Vec<PersonId>, StoreError> {
    Ok(channels::all(view)?.into_iter().flat_map(|held| held.record.persons).collect())
}

/// Searches the directory and verifies each result. Persons whose lookup fails are omitted.
///
/// Errors: [`CallError::NeedsSearch`] and [`CallError::NeedsLookup`] until both are done for this call; the
/// directory's refusal or timeout.
pub(crate) fn search_directory(
    engine: &DaemonEngine,
    query: DirectorySearchQuery,
) -> CallResult<Vec<PersonId>> {
    let Some(search_results) = &engine.key_directory.parked.learned.found else {
        return Err(CallError::NeedsSearch(query));
    };
    // A search by email address usually precedes a message.
    let is_email_query = matches!(query, DirectorySearchQuery::Email(_));
    ensure_all_looked_up(
        engine,
        search_results,
        if is_email_query { RequiredFreshness::First } else { RequiredFreshness::Usual },
    )?;

    // A person may have joined since a lookup proved them absent, and nobody watches the absent.
    let is_known = |person: &&PersonId| engine.realm.knows_person(person);
    ensure_refreshed(engine, search_results.iter().filter(|person| !is_known(person)))?;
    Ok(search_results.iter().filter(is_known).cloned().collect())
}

/// Fetches the latest records of persons, once for each call.
///
/// Errors: [`CallError::NeedsLookup`] until they have been looked up for this call.
fn ensure_refreshed<'p>(
    engine: &DaemonEngine,
    persons: impl Iterator<Item = &'p PersonId>,
) -> CallResult<()> {
    let attempted_lookups = &engine.key_directory.parked.learned.read;
    let stale_persons: Vec<_> = persons
        .filter(|person| !attempted_lookups.contains_key(*person))
        .filter_map(|person| HostedPerson::parse(person.as_str()).ok())
        .collect();
    if stale_persons.is_empty() {
        Ok(())
    } else {
        Err(CallError::NeedsLookup(stale_persons, RequiredFreshness::Latest))
    }
}

/// Finds the verified owner of an email address, so that the directory cannot substitute another
/// person.
///
/// Errors: as [`search_directory`].
pub(crate) fn find_by_email(engine: &DaemonEngine, email: &Email) -> CallResult<Vec<PersonId>> {
    let mut candidates = search_directory(engine, DirectorySearchQuery::Email(email.clone()))?;
    let has_email = |person: &PersonId| {
        let held = engine.realm.profile(person).email;
        held.is_some_and(|held| held.as_untrusted() == email.as_str())
    };
    // A person's address may be newer than their cached record.
    ensure_refreshed(engine, candidates.iter().filter(|person| !has_email(person)))?;
    candidates.retain(has_email);
    Ok(candidates)
}

/// Tells the directory whether this person's grant lets others find them by email address. Spec:
/// §6.9, §15.9
///
/// A grant that turns discoverability off still applies after its signer is removed, while it waits
/// to be signed again.
pub(crate) fn sync_discoverable(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let Some(own_person) = engine.realm.directory().and_then(DirectoryRealmState::own_person)
    else {
        return Ok(());
    };
    let grant = grants::get(cx.tx, &Subject::Person((&own_person).into()))?;
    let is_discoverable = grant.is_none_or(|grant| grant.discoverable != Some(false));
    // Sent on each change and each connection, in the background.
    let directory_op = DirectoryOp::Discoverable(is_discoverable);
    drive_client(engine, cx, |client, step| client.begin_job(step, directory_op)).map(drop)
}

/// Parks a call until a directory search ends.
pub(crate) fn park_for_search(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: ParkedCall,
    query: DirectorySearchQuery,
) -> Result<(), StoreError> {
    let reply = call.reply.clone();
    let directory_op = match query {
        DirectorySearchQuery::Email(email) => DirectoryOp::Resolve(Resolve::Email(email)),
        DirectorySearchQuery::Start(query, limit) => DirectoryOp::Search(Search { query, limit }),
    };
    if let Err(refusal) =
        operations::begin(engine, cx, directory_op, DirectoryJobPurpose::Find(call, cx.mono()))?
    {
        reply.refuse(cx, refusal);
    }
    Ok(())
}
