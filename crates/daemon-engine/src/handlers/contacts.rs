//! `contacts.list`.
//! Spec: §8.2 "contacts.list", §6.9 "Contact cards"

use std::collections::{BTreeMap, BTreeSet};

use messaging_core::consent::card_can;
use messaging_core::ids::PersonId;
use messaging_core::peer_text::PeerText;
use messaging_core::presence::{Activity, PresenceText, Tier};
use messaging_core::time::Ms;
use messaging_ipc::line::LINE_BYTES;
use messaging_ipc::methods::people::Contacts;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::True;
use messaging_ipc::shapes::{DirectoryEntry, Reach, ReachSource, SessionState, SessionTier};
use messaging_store::{StoreError, StoreReader};

use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::agents::addresses::{self, KnownSession};
use crate::engine::DaemonEngine;
use crate::people::chats;
use crate::people::consent::cards;
use crate::realm::{RealmState, VerifiedProfile, last_changes};
use crate::store::lines::ChatTable;
use crate::store::sessions;
use crate::turn::ctx::{CallResult, TurnContext};
use crate::turn::input::SocketTier as Socket;

/// Lists the known agent sessions, and what each other person accepts.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    _: Nothing,
) -> HandlerResult<Contacts> {
    let active_member = engine.active_member()?;
    let mut known_sessions = addresses::all_known_sessions(engine, cx.tx)?;
    known_sessions.sort_by_cached_key(|session| (!session.own, session.address()));
    known_sessions.truncate(MAX_ENTRIES);

    let conversations = chats::conversations(cx.tx, &[ChatTable::Originals], MAX_CONVERSATIONS)?;
    let chat_partners: BTreeSet<&str> = conversations
        .iter()
        .filter_map(|room| room.person.as_ref().map(PersonId::as_str))
        .collect();
    let carded = cards::persons_with_cards(&engine.realm, cx.tx)?;
    let persons_with_cards: BTreeSet<&str> = carded.iter().map(PersonId::as_str).collect();
    let has_chat_or_card = |person: &&PersonId| {
        chat_partners.contains(person.as_str()) || persons_with_cards.contains(person.as_str())
    };
    let session_owners = known_sessions.iter().map(|session| &session.device.person);
    let device_owners = active_member.realm.devices().map(|device| &device.person);
    let other_persons: BTreeSet<&PersonId> = session_owners
        .chain(device_owners.filter(has_chat_or_card))
        .filter(|person| **person != active_member.me.person)
        .collect();

    let device_spans = active_member.realm.device_spans();
    let device_changes = last_changes(device_spans.values());
    let granted_permissions = other_persons
        .into_iter()
        .map(|person| permissions_granted_by(engine, cx, person, &device_changes))
        .collect::<CallResult<_>>()?;

    let mut entries = Vec::new();
    for session in &known_sessions {
        entries.push(build_directory_entry(
            &engine.realm,
            session,
            session.would_wake(engine, cx, &[])?,
        ));
    }
    // A supervising host keeps its agents apart.
    if engine.supervisor.is_none() || engine.ipc.tier(call.conn()) == Some(Socket::Admin) {
        add_folders(cx.tx, &mut entries)?;
    }
    let entries = truncate_to_fit(entries.into_iter());
    Ok(HandlerResponse::Now(Contacts { entries, conversations, reach: granted_permissions }))
}

/// Returns as many leading entries as fit in one IPC line, so that data published by others cannot
/// make the response too long.
fn truncate_to_fit(entries: impl Iterator<Item = DirectoryEntry>) -> Vec<DirectoryEntry> {
    let mut bytes_left = ENTRY_BYTES;
    entries
        .take_while(|entry| {
            let bytes = messaging_ipc::line::print(entry).len();
            let fits = bytes <= bytes_left;
            bytes_left = bytes_left.saturating_sub(bytes);
            fits
        })
        .collect()
}

/// Adds the folder and branch to the entries for this device's sessions. The person and their agents see these even
/// if they are not shared with others.
fn add_folders(view: &StoreReader<'_>, entries: &mut [DirectoryEntry]) -> Result<(), StoreError> {
    for entry in entries.iter_mut().filter(|entry| entry.own.is_some()) {
        if let Some(row) = sessions::by_name(view, &entry.agent)?.filter(|row| row.folder.is_some())
        {
            entry.folder = row.folder.map(PeerText::new);
            entry.branch = row.branch.map(PeerText::new);
        }
    }
    Ok(())
}

fn build_directory_entry(
    realm: &RealmState,
    known: &KnownSession<'_>,
    wakes: bool,
) -> DirectoryEntry {
    let session = &known.session;
    let VerifiedProfile { name, handle, .. } = realm.profile(&known.device.person);
    let to_peer_text =
        |text: &Option<PresenceText>| text.as_ref().map(|text| PeerText::new(text.as_str()));
    DirectoryEntry {
        address: known.address(),
        person: known.device.person.clone(),
        device: known.device.machine,
        label: known.device.label.clone(),
        agent: session.agent.clone(),
        client: session.client.clone(),
        state: match session.state {
            Activity::Idle => SessionState::Idle,
            Activity::Busy => SessionState::Busy,
        },
        tier: match session.tier {
            Tier::Push => SessionTier::Push,
            Tier::Pull => SessionTier::Pull,
        },
        since: session.since,
        online: known.online && !session.kept,
        kept: session.kept.then_some(True),
        wake: wakes.then_some(True),
        own: known.own.then_some(True),
        folder: None,
        repo: to_peer_text(&session.repo),
        branch: to_peer_text(&session.branch),
        doing: to_peer_text(&session.doing),
        features: known.features.iter().map(|feature| PeerText::new(feature.as_str())).collect(),
        name,
        handle,
        expect: Some(known.expected_delivery(wakes)),
    }
}

/// Returns what `person` accepts from this device's person: what their contact card says or,
/// without a card, the default for the relation between the two. The grants that `person` has made
/// are not known here, so everyone outside their organisation counts as a stranger.
pub(super) fn permissions_granted_by(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    person: &PersonId,
    changes: &BTreeMap<&PersonId, Ms>,
) -> CallResult<Reach> {
    let own_person = engine.active_member()?.me.person.clone();
    let now = cx.wall();
    let is_recent = |at: &Ms| now.since(*at) < CHANGE_SHOWN_MS;
    let (can, source, at) = match cards::card_permissions(&engine.realm, cx.tx, person, now)? {
        Some((can, at)) => (can, ReachSource::Card, Some(at)),
        None => {
            let relation = engine.realm.relation(&own_person, person, false);
            (card_can(relation, None, now), ReachSource::Default, None)
        }
    };
    let devices_changed_at = changes.get(person).copied().filter(is_recent);
    let org = engine.realm.org_relation(&own_person, person);
    Ok(Reach { person: person.clone(), can, source, at, devices_changed_at, org })
}

/// The maximum number of conversations in one response.
const MAX_CONVERSATIONS: usize = 200;
/// The maximum number of entries in one response.
const MAX_ENTRIES: usize = 2_000;
/// The maximum size of a response's entries, in bytes: one IPC line minus room for the rest.
const ENTRY_BYTES: usize = LINE_BYTES - 1_048_576;
/// How long a change to a person's devices is shown, in ms.
const CHANGE_SHOWN_MS: u64 = 7 * 24 * 60 * 60 * 1000;
