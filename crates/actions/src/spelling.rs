//! Spells agents and paths in one way: `shop` on this computer, `shop@server` on the person's other
//! device, `bob/shop` for another person's, and `~` for the home folder.

use std::collections::BTreeSet;

use messaging_core::ids::{Address, PersonId, SessionAddress, SessionName};
use messaging_ipc::shapes::{ConvEntry, Direction, PeerRef, TaskListItem, TaskRole};

use crate::content::{ConversationEntry, ConversationRef};
use crate::overview::{DeviceOverview, MAILBOX};

pub fn format_address(overview: &DeviceOverview, address: &SessionAddress) -> String {
    let Ok(Address { person, session, label: Some(label) }) = Address::parse(address.as_str())
    else {
        return address.to_string();
    };
    let is_this_device = overview.status.identity.as_ref().is_some_and(|me| me.label == label);
    if overview.is_me(&person) {
        if is_this_device {
            overview.own_session_name(&session)
        } else {
            format!("{session}@{label}")
        }
    } else if matching_addresses(overview, &person, &session).len() > 1 {
        overview.names.format_address(address)
    } else {
        overview.agent_name(&person, &session)
    }
}

/// Names an agent whose device is not given.
pub fn format_agent(overview: &DeviceOverview, person: &PersonId, name: &SessionName) -> String {
    match matching_addresses(overview, person, name).into_iter().collect::<Vec<_>>()[..] {
        [only] => format_address(overview, only),
        _ if overview.is_me(person) => overview.own_session_name(name),
        _ => overview.agent_name(person, name),
    }
}

/// Finds the addresses of a person's agents with this name.
fn matching_addresses<'a>(
    overview: &'a DeviceOverview,
    person: &PersonId,
    name: &SessionName,
) -> BTreeSet<&'a SessionAddress> {
    let directory_addresses = overview.directory.iter().map(|entry| &entry.address);
    let known_addresses = directory_addresses
        .chain(overview.tasks.iter().filter_map(|task| task.peer.address.as_ref()));
    known_addresses
        .filter(|address| address.person() == person.as_str() && address.session() == name.as_str())
        .collect()
}

pub fn format_peer(overview: &DeviceOverview, peer: &PeerRef) -> String {
    match (&peer.address, &peer.agent) {
        (Some(full), _) => format_address(overview, full),
        (None, Some(name)) => format_agent(overview, &peer.person, name),
        (None, None) => overview.names.typeable_name(&peer.person),
    }
}

/// Whether a peer is another person's own mailbox.
pub fn is_person(overview: &DeviceOverview, peer: &PeerRef) -> bool {
    peer.agent.as_ref().is_some_and(|name| name.as_str() == MAILBOX)
        && !overview.is_me(&peer.person)
}

/// Names who wrote a message: `bob` for the person, and `bob/shop` for an agent.
pub fn format_author(overview: &DeviceOverview, peer: &PeerRef) -> String {
    if is_person(overview, peer) {
        overview.names.typeable_name(&peer.person)
    } else {
        format_peer(overview, peer)
    }
}

/// Names who wrote a message or a task's request in a conversation of `session`.
pub fn format_entry_author(
    overview: &DeviceOverview,
    session: &SessionName,
    shown: &ConversationEntry,
) -> String {
    let (ConvEntry::Mail { direction, peer, .. } | ConvEntry::Task { direction, peer, .. }) =
        &shown.entry;
    shown.message.author.person_name(&overview.names).unwrap_or_else(|| match direction {
        Direction::Out => overview.own_session_name(session),
        Direction::In => format_author(overview, peer),
    })
}

/// Names a task's requester and its executor.
pub fn task_addresses(overview: &DeviceOverview, task: &TaskListItem) -> (String, String) {
    let own = overview.own_session_name(&task.session);
    let other = format_peer(overview, &task.peer);
    if task.role == TaskRole::Requester { (own, other) } else { (other, own) }
}

pub fn format_thread(overview: &DeviceOverview, thread: &ConversationRef) -> String {
    match thread {
        ConversationRef::Room(_) => overview.conversation_title(thread),
        _ if overview.is_between_people(thread) => overview.conversation_title(thread),
        ConversationRef::Mail { session, person, agent: name } => {
            format!(
                "{} ↔ {}",
                overview.own_session_name(session),
                format_agent(overview, person, name)
            )
        }
    }
}

/// Shortens each word that is a path in this user's home folder.
pub fn abbreviate_home_paths(text: &str) -> String {
    let home = std::env::home_dir().unwrap_or_default();
    let Some(home) = home.to_str().filter(|home| home.len() > 1) else { return text.to_owned() };
    let abbreviate_word = |word: &str| match word.strip_prefix(home) {
        Some(rest) if rest.starts_with(std::path::is_separator) => format!("~{rest}"),
        _ => word.to_owned(),
    };
    text.split_inclusive(' ').map(abbreviate_word).collect()
}
