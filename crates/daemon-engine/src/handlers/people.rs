//! `people.*`: the realm's persons, their devices, and recent device changes.
//! Spec: §8.2 "A person's devices changed"

use std::collections::BTreeSet;

use messaging_core::consent::{self as core, Subject};
use messaging_core::ids::PersonId;
use messaging_core::limits::DIR_SEARCH_RESULTS;
use messaging_core::peer_text::PeerText;
use messaging_core::search::fold;
use messaging_core::time::Ms;
use messaging_ipc::methods::people::{
    FindContacts, FoundContacts, OnePerson, People, PeopleQuery, PersonDetail, Search,
};
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{
    ChangeKind, DeviceChangeView, GrantView, Person, Relation, RemovalReason,
};
use messaging_store::StoreError;

use super::{HandlerResponse, HandlerResult, IpcCallContext, contacts, device};
use crate::access::permissions::{is_grant_effective, relation_and_policy};
use crate::engine::DaemonEngine;
use crate::membership::key_directory;
use crate::people::consent::views;
use crate::realm::{
    DeviceMembershipSpan, RealmState, VerifiedProfile, last_changes, unknown_person_error,
};
use crate::store::{grants, presence};
use crate::turn::ctx::{CallResult, DirectorySearchQuery, TurnContext};

/// Finds persons by name prefix. In a directory it also matches handles and email addresses.
/// Outside the caller's organisation, only a full address matches.
pub(super) fn search(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Search,
) -> HandlerResult<People> {
    let limit = params.limit.as_usize();
    let mut people =
        find_matching_people(engine, cx, &params.query, (!params.local).then_some(limit))?;
    people.more |= people.persons.len() > limit;
    people.persons.truncate(limit);
    Ok(HandlerResponse::Now(people))
}

/// Searches contacts on behalf of an agent. Never returns a stranger, and never looks up an email
/// address in the directory. Spec: §11
pub(super) fn find_contacts(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: FindContacts,
) -> HandlerResult<FoundContacts> {
    let limit = params.limit.as_usize();
    let searches_directory = !params.local && matches!(params.query, PeopleQuery::Name(_));
    let People { mut persons, more } =
        find_matching_people(engine, cx, &params.query, searches_directory.then_some(limit))?;
    persons.retain(|one| one.relation != Relation::Stranger);
    let has_more = more || persons.len() > limit;
    persons.truncate(limit);
    let device_spans = engine.realm.device_spans();
    let device_changes = last_changes(device_spans.values());
    let other_persons = persons.iter().filter(|one| one.relation != Relation::Own);
    let granted_permissions = other_persons
        .map(|one| contacts::permissions_granted_by(engine, cx, &one.person, &device_changes))
        .collect::<CallResult<_>>()?;
    Ok(HandlerResponse::Now(FoundContacts { persons, reach: granted_permissions, more: has_more }))
}

/// Returns all persons who match a query, best match first. Asks the directory for up to `ask_for`
/// persons, or not at all if that is `None`.
fn find_matching_people(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    query: &PeopleQuery,
    ask_for: Option<usize>,
) -> CallResult<People> {
    let own_person = engine.active_member()?.me.person.clone();
    let (found, more) = if engine.realm.directory().is_some() {
        find_in_directory(engine, query, ask_for)?
    } else {
        (find_in_team(&engine.realm, query), false)
    };
    let mut persons = Vec::new();
    for found in &found {
        persons.push(build_person_view(engine, cx, &own_person, found)?);
    }
    let query_text = match query {
        PeopleQuery::Email(email) => email.as_str().to_owned(),
        PeopleQuery::Name(start) => fold(start.as_str()),
    };
    // Sort strangers last, behind anyone whose name they imitate, and exact handle matches before
    // prefix matches.
    persons.sort_by_cached_key(|person| {
        let is_exact_handle =
            person.handle.as_ref().is_some_and(|handle| handle.as_untrusted() == query_text);
        let is_stranger = person.relation == Relation::Stranger;
        let is_contact = person.relation == Relation::Contact;
        (is_stranger, !is_exact_handle, is_contact, person.handle.clone(), person.person.clone())
    });
    Ok(People { persons, more })
}

/// Finds a team's persons by name prefix. Team names are lowercase, and team members have no email
/// address.
fn find_in_team(realm: &RealmState, query: &PeopleQuery) -> BTreeSet<PersonId> {
    let PeopleQuery::Name(start) = query else { return BTreeSet::new() };
    let query_prefix = fold(start.as_str());
    let mut persons = realm.known_persons();
    persons.retain(|person| person.as_str().starts_with(&query_prefix));
    persons
}

/// Finds persons in a directory realm: the directory's results plus cached matches. Also returns
/// whether the directory may have more.
fn find_in_directory(
    engine: &DaemonEngine,
    query: &PeopleQuery,
    ask_for: Option<usize>,
) -> CallResult<(BTreeSet<PersonId>, bool)> {
    let (theirs, start) = match (query, ask_for) {
        (PeopleQuery::Email(email), None) => (Vec::new(), email.as_str()),
        (PeopleQuery::Name(start), None) => (Vec::new(), start.as_str()),
        (PeopleQuery::Email(email), Some(_)) => {
            (key_directory::find_by_email(engine, email.as_core())?, email.as_str())
        }
        (PeopleQuery::Name(start), Some(limit)) => {
            let result_limit = limit.saturating_add(1).min(DIR_SEARCH_RESULTS);
            let directory_query = DirectorySearchQuery::Start(start.clone(), result_limit as u64);
            (key_directory::search_directory(engine, directory_query)?, start.as_str())
        }
    };
    let has_more = theirs.len() >= DIR_SEARCH_RESULTS;
    let query_prefix = fold(start);
    // An address may have moved to a new account while its former owner's cached profile still
    // lists it.
    let listed_emails: BTreeSet<_> =
        theirs.iter().filter_map(|person| engine.realm.profile(person).email).collect();
    let mut persons = engine.realm.known_persons();
    persons.retain(|person| {
        let profile = engine.realm.profile(person);
        if profile.email.as_ref().is_some_and(|email| listed_emails.contains(email)) {
            return false;
        }
        match query {
            PeopleQuery::Email(email) => {
                profile.email.is_some_and(|address| address.as_untrusted() == email.as_str())
            }
            PeopleQuery::Name(_) => matches_prefix(&profile, &query_prefix),
        }
    });
    persons.extend(theirs);
    Ok((persons, has_more))
}

/// Whether a person's handle, name, any word of the name, or email address starts with
/// `start`. Spec: §15.10 "Resolution"
fn matches_prefix(profile: &VerifiedProfile, start: &str) -> bool {
    let VerifiedProfile { name, handle, email, org: _ } = profile;
    let has_prefix = |text: &PeerText| fold(text.as_untrusted()).starts_with(start);
    let has_word_with_prefix = |text: &PeerText| {
        let text = fold(text.as_untrusted());
        text.split_whitespace().any(|word| word.starts_with(start))
    };
    [name, handle, email].into_iter().flatten().any(has_prefix)
        || name.as_ref().is_some_and(has_word_with_prefix)
}

/// Returns one person, fetching them from the directory first if they are unknown.
pub(super) fn get(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: OnePerson,
) -> HandlerResult<PersonDetail> {
    let own_person = engine.active_member()?.me.person.clone();
    let person_id = params.person;
    key_directory::ensure_looked_up(engine, &person_id)?;
    let mut device_spans = engine.realm.device_spans_of(&person_id);
    // A person with no devices left can still be shown, because their chat messages remain.
    if device_spans.is_empty() && !engine.realm.knows_person(&person_id) {
        return Err(unknown_person_error());
    }
    let is_own = person_id == own_person;
    device_spans.sort_by_key(|stay| (stay.since, stay.machine));
    let now = cx.wall();
    let mut devices = Vec::new();
    for stay in device_spans.iter().filter(|stay| stay.removed.is_none()) {
        let mut view = device::view(engine, stay);
        let is_away = if engine.is_this_device(&stay.machine) {
            crate::agents::presence::is_away(engine)
        } else {
            presence::is_away(cx.tx, &stay.machine, now.minus(crate::realm::ONLINE_MS))?
        };
        view.away = is_away.then_some(True);
        devices.push(view);
    }
    let last_device_changes = last_changes(&device_spans);
    let granted_permissions = (!is_own)
        .then(|| contacts::permissions_granted_by(engine, cx, &person_id, &last_device_changes))
        .transpose()?;
    let detail = PersonDetail {
        person: build_person_view(engine, cx, &own_person, &person_id)?,
        devices,
        reach: granted_permissions,
        grant: effective_grant(&engine.realm, cx, &own_person, &person_id)?,
        device_changes: (!is_own).then(|| recent_device_changes(&device_spans, now)),
    };
    Ok(HandlerResponse::Now(detail))
}

/// Returns the grant in effect for a person.
fn effective_grant(
    realm: &RealmState,
    cx: &TurnContext<'_, '_>,
    own: &PersonId,
    person: &PersonId,
) -> Result<Option<GrantView>, StoreError> {
    let held = grants::get(cx.tx, &Subject::Person(person.clone()))?;
    let stored_grant = held.filter(|grant| is_grant_effective(realm, own, grant));
    stored_grant.map(|grant| views::grant(cx.tx, &grant, cx.wall())).transpose()
}

fn build_person_view(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    own: &PersonId,
    found: &PersonId,
) -> Result<Person, StoreError> {
    let online = engine.realm.devices_of(found).any(|device| engine.is_online(&device.machine));
    let VerifiedProfile { name, handle, email, org } = engine.realm.profile(found);
    Ok(Person {
        person: found.clone(),
        name,
        handle,
        email,
        org,
        relation: match relation_and_policy(&engine.realm, cx.tx, own, found, cx.wall())?.0 {
            core::Relation::Own => Relation::Own,
            core::Relation::Org => Relation::Org,
            core::Relation::Contact => Relation::Contact,
            core::Relation::Stranger => Relation::Stranger,
        },
        online: Some(online),
    })
}

/// Lists a person's recent device changes from the realm's history, newest first.
fn recent_device_changes(stays: &[DeviceMembershipSpan], now: Ms) -> Vec<DeviceChangeView> {
    let to_change_view = |stay: &DeviceMembershipSpan, change, at| DeviceChangeView {
        change,
        device: stay.machine,
        label: stay.label.clone(),
        kind: stay.kind,
        vouch: stay.vouch,
        via: stay.via,
        approver: stay.approver.clone(),
        at,
    };
    let mut changes: Vec<DeviceChangeView> = Vec::new();
    for stay in stays {
        if !stay.founder {
            changes.push(to_change_view(stay, ChangeKind::Added, stay.since));
        }
        if let Some(removal) = &stay.removed {
            let is_replaced = removal.reason == RemovalReason::Replaced;
            let change = if is_replaced { ChangeKind::Replaced } else { ChangeKind::Removed };
            changes.push(to_change_view(stay, change, removal.at));
        }
    }
    changes.retain(|change| now.since(change.at) < CHANGES_SHOWN_MS);
    // At equal timestamps, a removal counts as later than an addition.
    changes.sort_by_key(|change| (change.at, change.change != ChangeKind::Added));
    changes.reverse();
    changes.truncate(MAX_CHANGES);
    changes
}

/// How long a device change is shown, in ms.
const CHANGES_SHOWN_MS: u64 = 7 * 24 * 60 * 60 * 1000;
/// The maximum number of device changes in one response.
const MAX_CHANGES: usize = 10;
