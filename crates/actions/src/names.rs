//! Display names for the persons of a directory. In a team, a person's ID is their name.
//! Spec: §11, §15.8 "handle"
//!
//! A person in the reader's organisation is shown by their handle, and everyone else by their full
//! email address. Handles derive from addresses that others choose, so a stranger's could match a
//! colleague's. Every displayed name is also valid input.

use std::borrow::Borrow;
use std::collections::{BTreeMap, BTreeSet};

use messaging_client::Client;
use messaging_core::code::Code;
use messaging_core::ids::{Address, Label, PersonId, RosterPerson, SessionAddress};
use messaging_core::jcs;
use messaging_core::peer_text::PeerText;
use messaging_ipc::call;
use messaging_ipc::methods::people::OnePerson;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Conversation, Email, Room};
use messaging_ipc::shapes::{NoticeFrom, PeerRef, Person, Relation};
use serde::Serialize;
use serde_json::Value;

use crate::text::safe_line;

/// The names of the persons in a result, as far as the daemon knows them.
#[derive(Clone, Debug, Default)]
pub struct DisplayNames {
    known: BTreeMap<PersonId, Option<PersonNames>>,
    /// Set after the daemon fails to answer, to stop further lookups.
    silent: bool,
    /// Set if agents get their short names.
    reader: Option<NameShorteningContext>,
}

/// What decides how short an agent's name can be.
#[derive(Clone, Debug)]
struct NameShorteningContext {
    person: PersonId,
    label: Label,
    /// The names of people, for which an agent must not be mistaken.
    people: BTreeSet<String>,
    agents: Vec<SessionAddress>,
}

/// One person's names.
#[derive(Clone, Debug, PartialEq, Eq)]
struct PersonNames {
    handle: Option<String>,
    email: Option<String>,
    name: Option<String>,
}

/// The maximum number of persons looked up per command.
const MAX_LOOKUPS: usize = 200;
/// The maximum displayed length of a name, in UTF-16 units.
const NAME: usize = 80;

impl DisplayNames {
    /// Looks up every person that a result mentions. In a team, no lookup is needed.
    pub async fn of(link: &impl Borrow<Client>, result: &impl Serialize) -> Self {
        let mut names = Self::default();
        names.load_more(link, result).await;
        names
    }

    /// Builds the names from persons that the daemon has already returned.
    pub fn from_persons(persons: &[Person]) -> Self {
        let names_by_person =
            persons.iter().map(|one| (one.person.clone(), Some(PersonNames::of(one))));
        Self { known: names_by_person.collect(), ..Self::default() }
    }

    /// Looks up the persons in another result. A person unknown to the daemon is shown by ID.
    pub async fn load_more(&mut self, link: &impl Borrow<Client>, result: &impl Serialize) {
        let client = link.borrow();
        let mut mentioned_persons = Vec::new();
        // A result came from JSON, so it can become JSON again.
        collect_directory_persons(
            &jcs::to_value(result).unwrap_or_default(),
            &mut mentioned_persons,
        );
        for person in mentioned_persons {
            if self.silent || self.known.len() >= MAX_LOOKUPS || self.known.contains_key(&person) {
                continue;
            }
            let person_params = OnePerson { person: person.clone() };
            let person_names = match client.call::<call::PeopleGet>(&person_params).await {
                Ok(detail) => Some(PersonNames::of(&detail.person)),
                Err(fault) => {
                    // Keep going if the relay is offline: each lookup then returns immediately, and
                    // persons the daemon already knows still have names.
                    self.silent = match fault.code() {
                        Code::NotFound => false,
                        Code::DirectoryUnavailable => {
                            let status = client.call::<call::DaemonStatus>(&Nothing {}).await;
                            !status.is_ok_and(|status| status.is_offline())
                        }
                        _ => true,
                    };
                    None
                }
            };
            self.known.insert(person, person_names);
        }
    }

    /// Spells agents as `shop`, `shop@server` and `bob/shop` from now on, wherever that is unambiguous.
    pub async fn enable_short_names(&mut self, client: &Client) {
        if self.reader.is_some() {
            return;
        }
        let (status, contacts, team) = tokio::join!(
            client.call::<call::DaemonStatus>(&Nothing {}),
            client.call::<call::ContactsList>(&Nothing {}),
            client.call::<call::TeamList>(&Nothing {}),
        );
        let (Some(me), Ok(contacts)) = (status.ok().and_then(|status| status.identity), contacts)
        else {
            return;
        };

        let members =
            team.iter().flat_map(|team| &team.members).map(|member| member.person.to_string());
        let handles =
            contacts.entries.iter().filter_map(|entry| Some(entry.handle.as_ref()?.one_line(NAME)));
        let people = members.chain(handles).chain(["me".to_owned()]).collect();
        let agents = contacts.entries.into_iter().map(|entry| entry.address).collect();
        self.reader =
            Some(NameShorteningContext { person: me.person, label: me.label, people, agents });
    }

    fn short_agent_name(
        &self,
        full: &str,
        Address { person, session, label }: &Address,
    ) -> Option<String> {
        let reader = self.reader.as_ref()?;
        if *person != reader.person {
            let mut same_name_agents = reader.agents.iter().filter(|agent| {
                agent.person() == person.as_str() && agent.session() == session.as_str()
            });
            return same_name_agents
                .all(|agent| agent.as_str() == full)
                .then(|| format!("{}/{session}", self.typeable_name(person)));
        }

        let label = label.as_ref()?;
        let can_use_bare_name = *label == reader.label && !reader.people.contains(session.as_str());
        Some(if can_use_bare_name { session.to_string() } else { format!("{session}@{label}") })
    }

    /// Returns a person's name in typeable form: `bob`, `bob@example.org`, or the ID if nothing
    /// else is known.
    pub fn typeable_name(&self, person: &PersonId) -> String {
        let Some(Some(called)) = self.known.get(person) else { return person.to_string() };
        let others = self.known.iter().filter(|(other, _)| *other != person);
        let mut other_names = others.filter_map(|(_, called)| called.as_ref());
        let is_unique = !other_names.any(|other| other.handle == called.handle);
        let handle = if is_unique { called.handle.as_ref() } else { None };
        handle.or(called.email.as_ref()).cloned().unwrap_or_else(|| person.to_string())
    }

    /// Returns the person's display name, if the directory has one.
    pub fn name(&self, person: &PersonId) -> Option<&str> {
        self.known.get(person)?.as_ref()?.name.as_deref()
    }

    /// Returns the display name, if any, followed by the typeable name: `Bob Builder (bob)`.
    pub fn full_name(&self, person: &PersonId) -> String {
        let short_name = self.typeable_name(person);
        match self.name(person) {
            Some(name) => format!("{name} ({short_name})"),
            None => short_name,
        }
    }

    /// Formats several persons: `bob, carol`.
    pub fn list<'a>(&self, persons: impl IntoIterator<Item = &'a PersonId>) -> String {
        let names: Vec<String> =
            persons.into_iter().map(|person| self.typeable_name(person)).collect();
        names.join(", ")
    }

    /// Formats an agent's address: `bob/api@laptop`, unless [shortened](Self::enable_short_names).
    pub fn format_address(&self, address: &SessionAddress) -> String {
        self.with_person_name(address.as_str())
    }

    /// Formats a peer: an agent, or a person who wrote directly.
    pub fn format_peer(&self, peer: &PeerRef) -> String {
        match &peer.address {
            Some(address) => self.format_address(address),
            None => self.typeable_name(&peer.person),
        }
    }

    /// Formats a room: `bob`, `#ops`.
    pub fn format_room(&self, room: &Room) -> String {
        match room {
            Room::Dm(person) => self.typeable_name(person),
            Room::Channel(name) => format!("#{name}"),
        }
    }

    /// Formats a conversation: a room, or `bob/api` for mail between two agents.
    pub fn format_conversation(&self, conversation: &Conversation) -> String {
        match conversation {
            Conversation::Room(room) => self.format_room(room),
            Conversation::Agent { person, agent } => {
                format!("{}/{agent}", self.typeable_name(person))
            }
        }
    }

    /// Replaces the person ID in an address or conversation string with its name. Other text is
    /// unchanged.
    pub fn with_person_name(&self, text: &str) -> String {
        if let Some(person) = text.strip_prefix("dm:") {
            return format!("dm:{}", self.with_person_name(person));
        }
        match (text.split_once('/'), Address::parse(text)) {
            (Some((_, agent)), Ok(address)) => self
                .short_agent_name(text, &address)
                .unwrap_or_else(|| format!("{}/{agent}", self.typeable_name(&address.person))),
            _ => PersonId::parse(text)
                .map_or_else(|_| text.to_owned(), |one| self.typeable_name(&one)),
        }
    }
}

impl PersonNames {
    fn of(person: &Person) -> Self {
        let is_colleague = matches!(person.relation, Relation::Own | Relation::Org);
        let text =
            |text: &Option<PeerText>| text.as_ref().map(|text| text.as_untrusted().to_owned());
        let handle = text(&person.handle).filter(|handle| RosterPerson::parse(handle).is_ok());
        let email = text(&person.email).filter(|email| Email::parse(email).is_ok());
        let name = person.name.as_ref().map(|name| safe_line(&name.one_line(NAME)));
        Self {
            handle: if is_colleague { handle } else { None },
            email: email.map(|email| safe_line(&email)),
            name: name.filter(|name| !name.is_empty()),
        }
    }
}

/// The sender of a request in a directory. The verified part comes first, because the sender chose the name.
pub fn format_requester(from: &NoticeFrom) -> String {
    safe_line(&format!("{}, \"{}\"", from.verified(), from.name.one_line(NAME / 2)))
}

/// Collects the directory persons in a document, whether as a bare ID or at the start of an address
/// or a conversation.
fn collect_directory_persons(value: &Value, out: &mut Vec<PersonId>) {
    match value {
        Value::String(text) => {
            let id_prefixes = ["dm:", "agent:"];
            let text = id_prefixes.iter().find_map(|kind| text.strip_prefix(kind)).unwrap_or(text);
            let person = text.split('/').next().unwrap_or_default();
            out.extend(PersonId::parse(person).ok().filter(PersonId::is_hosted));
        }
        Value::Array(items) => {
            for item in items {
                collect_directory_persons(item, out);
            }
        }
        Value::Object(members) => {
            for member in members.values() {
                collect_directory_persons(member, out);
            }
        }
        _ => {}
    }
}

#[cfg(test)]
impl DisplayNames {
    /// Builds the names from `people.get` results.
    pub fn from_results(persons: &[Value]) -> Self {
        let parse_person =
            |person: &Value| -> Person { serde_json::from_value(person.clone()).unwrap() };
        Self::from_persons(&persons.iter().map(parse_person).collect::<Vec<_>>())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const BOB: &str = "p_aaaaaaaaaaaaaaaaaaaaaaaaaa";
    const EVE: &str = "p_bbbbbbbbbbbbbbbbbbbbbbbbbb";

    fn person(id: &str, handle: &str, email: &str, relation: &str) -> Value {
        json!({"person": id, "name": "Bob\u{202e} Builder", "handle": handle, "email": email, "relation": relation})
    }

    fn id(text: &str) -> PersonId {
        PersonId::parse(text).unwrap()
    }

    #[test]
    fn a_colleague_is_called_by_their_handle_and_a_stranger_by_their_address() {
        let names = DisplayNames::from_results(&[
            person(BOB, "bob", "bob@home.example", "org"),
            person(EVE, "bob", "bob@evil.example", "stranger"),
        ]);
        assert_eq!(names.typeable_name(&id(BOB)), "bob");
        assert_eq!(names.typeable_name(&id(EVE)), "bob@evil.example");
        assert_eq!(names.with_person_name(&format!("{EVE}/api@desk")), "bob@evil.example/api@desk");
        assert!(names.full_name(&id(BOB)).ends_with(" Builder (bob)"));
        assert!(!names.full_name(&id(BOB)).contains('\u{202e}'));
    }

    #[test]
    fn two_of_one_handle_are_called_by_their_addresses() {
        let names = DisplayNames::from_results(&[
            person(BOB, "bob", "b.ob@home.example", "org"),
            person(EVE, "bob", "b-ob@home.example", "org"),
        ]);
        assert_eq!(names.list(&[id(BOB), id(EVE)]), "b.ob@home.example, b-ob@home.example");
    }

    #[test]
    fn unknown_persons_keep_their_id_and_team_names_are_unchanged() {
        let names = DisplayNames::from_results(&[person(BOB, "No Handle", "none", "org")]);
        for text in [BOB, EVE, "alice"] {
            assert_eq!(names.typeable_name(&id(text)), text);
        }
        assert_eq!(names.with_person_name("alice/api@desk"), "alice/api@desk");
        assert_eq!(names.with_person_name("#ops"), "#ops");
    }

    #[test]
    fn persons_are_found_wherever_a_result_names_them() {
        let mut found = Vec::new();
        let document = json!({"a": [BOB, format!("dm:{EVE}")], "b": {"c": format!("{BOB}/api@desk")},
            "d": "alice", "e": format!("about {EVE}"), "f": 1});
        collect_directory_persons(&document, &mut found);
        assert_eq!(found, [id(BOB), id(EVE), id(BOB)]);
    }
}
