//! Recipient addresses: `me`, `me/<agent>[@label]`, `<person>`, `<person>/<agent>[@label]`,
//! `#<channel>`.
//! Spec: §11
//!
//! In a team, a person is addressed by name. In a key directory, a person is addressed by handle,
//! full email address or id.

mod at_sign;
pub(crate) mod labels;
pub(crate) mod own;
pub(crate) mod person;
pub(crate) mod starting;
pub(crate) mod suggest;

use messaging_core::code::Code;
use messaging_core::ids::{Address, ChannelName, Label, PersonId, SessionName};
use messaging_core::input;
use messaging_ipc::call;
use messaging_ipc::methods::consent::Subject;
use messaging_ipc::methods::people::{OnePerson, People, PeopleQuery, Search};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Email, Room, Str, Target};
use messaging_ipc::shapes::{Binding, Person, Relation};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::safe_line;

/// A recipient as it was typed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CliRecipient {
    /// The local person.
    Me,
    /// One of the person's own agents, optionally on a specific device.
    MyAgent(SessionName, Option<Label>),
    /// A person, agent or channel given by name or id.
    Named(Target),
    /// A person given by full email address, or one of their agents.
    Mailed(Email, Option<AgentNameAndLabel>),
}

/// An agent's name, with an optional device label.
type AgentNameAndLabel = (SessionName, Option<Label>);

impl CliRecipient {
    /// Parses an address. `channel:<name>` is an alias for `#<name>`, and `person:<name>` is never an agent.
    pub(crate) fn parse(text: &str) -> Result<Self, CliError> {
        let text = &input::address(text);
        let invalid_address_error = || {
            // Long input is not echoed: it may be a message or a ticket in the wrong argument.
            let quoted_input = if text.len() <= 40 {
                format!(" \"{}\"", safe_line(text))
            } else {
                format!(" of {} characters", text.chars().count())
            };
            let order_hint =
                if text.contains(' ') { " The text comes after the recipient." } else { "" };
            CliError::usage(
                format!("invalid address{quoted_input}"),
                format!(
                    "write <person>/<agent>, <person>, '#<name>', me or me/<agent>, for one recipient.{order_hint}"
                ),
            )
        };
        let parse_name_and_label = |text: &str| -> Result<AgentNameAndLabel, CliError> {
            let (name, label) = match text.split_once('@') {
                Some((name, label)) => {
                    (name, Some(Label::parse(label).map_err(|_| invalid_address_error())?))
                }
                None => (text, None),
            };
            Ok((SessionName::parse(name).map_err(|_| invalid_address_error())?, label))
        };

        if text == "me" {
            return Ok(Self::Me);
        }
        // The person's terminal on another device, as `handoff` writes it.
        let terminal = text.strip_prefix("me@").map(|label| format!("cli@{label}"));
        if let Some(own) = terminal.as_deref().or(text.strip_prefix("me/")) {
            let (name, label) = parse_name_and_label(own)?;
            return Ok(Self::MyAgent(name, label));
        }

        if let Some(name) = text.strip_prefix("person:") {
            let person = PersonId::parse(name).map_err(|_| invalid_address_error())?;
            return Ok(Self::Named(Target::Person(person)));
        }

        let (person, theirs) = match text.split_once('/') {
            Some((person, theirs)) => (person, Some(theirs)),
            None => (text.as_str(), None),
        };
        if !text.starts_with('#')
            && let Ok(email) = Email::parse(person)
        {
            return Ok(Self::Mailed(email, theirs.map(parse_name_and_label).transpose()?));
        }

        let parsed_target = match text.strip_prefix("channel:") {
            Some(name) => Target::parse(&format!("#{name}")),
            None => Target::parse(text),
        };
        parsed_target.map(Self::Named).map_err(|_| invalid_address_error())
    }

    /// Whether the address names an agent.
    pub(crate) fn is_agent(&self) -> bool {
        matches!(self, Self::MyAgent(..) | Self::Named(Target::Agent(_)) | Self::Mailed(_, Some(_)))
    }

    /// Whether the address names a person.
    pub(crate) fn is_person(&self) -> bool {
        matches!(self, Self::Me | Self::Named(Target::Person(_)) | Self::Mailed(_, None))
    }

    /// Returns the conversation that the address names.
    ///
    /// Errors: a usage error for an agent's address, because an agent has a mailbox rather than a
    /// chat with the person.
    pub(crate) async fn resolve_room(self, link: &DaemonLink<'_>) -> Result<Room, CliError> {
        match self.resolve(link).await? {
            Target::Person(person) => Ok(Room::Dm(person)),
            Target::Channel(name) => Ok(Room::Channel(name)),
            Target::Agent(_) => Err(CliError::usage(
                "expected a person or a channel, but the address is an agent",
                "name a person or '#<channel>'; `messaging agents read` shows what your agents wrote.",
            )),
        }
    }

    /// Resolves the address to the subject of a grant.
    ///
    /// Errors: a usage error for an agent's address, because a grant to a person covers all their
    /// agents.
    pub(crate) async fn resolve_subject(self, link: &DaemonLink<'_>) -> Result<Subject, CliError> {
        match self.resolve(link).await? {
            Target::Person(person) => Ok(Subject { person: Some(person), channel: None }),
            Target::Channel(name) => Ok(Subject { person: None, channel: Some(name) }),
            Target::Agent(_) => Err(CliError::usage(
                "a grant applies to a person (with all their agents) or a channel, not to one agent",
                "name the person, as in bob, or '#<channel>'.",
            )),
        }
    }

    /// Resolves the address to a person.
    ///
    /// Errors: a usage error for the address of an agent or a channel.
    pub(crate) async fn resolve_person(self, link: &DaemonLink<'_>) -> Result<PersonId, CliError> {
        match self.resolve(link).await? {
            Target::Person(person) => Ok(person),
            Target::Channel(_) | Target::Agent(_) => Err(CliError::usage(
                "expected a person, but the address is an agent or a channel",
                "name a person, as in bob.",
            )),
        }
    }

    /// Resolves the address to the daemon's form, replacing `me` and directory names with ids.
    ///
    /// Errors: `not_found`, or `ambiguous_address` with the choices, for a name in a directory.
    pub(crate) async fn resolve(self, link: &DaemonLink<'_>) -> Result<Target, CliError> {
        Ok(match self {
            Self::Named(Target::Person(name)) => Target::Person(person(link, name).await?),
            Self::Named(Target::Agent(address)) => {
                let person_id = person(link, address.person).await?;
                Target::Agent(Address { person: person_id, ..address })
            }
            Self::Named(channel @ Target::Channel(_)) => channel,
            Self::Mailed(email, None) => Target::Person(resolve_email(link, email).await?),
            Self::Mailed(email, Some((session, label))) => {
                Target::Agent(Address { person: resolve_email(link, email).await?, session, label })
            }
            Self::Me => Target::Person(own_person(link).await?),
            Self::MyAgent(session, label) => {
                Target::Agent(Address { person: own_person(link).await?, session, label })
            }
        })
    }
}

/// Resolves a name to a person id. In a team the name is the id; in a directory it must be the
/// handle of exactly one person.
async fn person(link: &DaemonLink<'_>, name: PersonId) -> Result<PersonId, CliError> {
    if name.is_hosted() || !link.is_in_directory().await {
        return Ok(name);
    }
    let query = Str::new(name.to_string()).map(PeopleQuery::Name)?;
    // A handle comes from an email address that its owner chose, so a stranger must be named by
    // full address.
    let is_match =
        |one: &Person| has_handle(one, name.as_str()) && one.relation != Relation::Stranger;
    find_unique_person(link, name.as_str(), query, is_match).await
}

fn has_handle(person: &Person, name: &str) -> bool {
    person.handle.as_ref().is_some_and(|handle| handle.as_untrusted() == name)
}

fn is_colleague(person: &Person) -> bool {
    matches!(person.relation, Relation::Own | Relation::Org)
}

/// Lists the persons of a directory that have this handle, and that this device knows.
async fn known_persons_with_handle(
    link: &DaemonLink<'_>,
    name: &str,
) -> Result<Vec<Person>, CliError> {
    let query = Str::new(name).map(PeopleQuery::Name)?;
    let search = Search { query, limit: Count::clamped(u64::MAX), local: true };
    let mut persons = link.call::<call::PeopleSearch>(&search).await?.persons;
    persons.retain(|person| has_handle(person, name));
    Ok(persons)
}

/// Returns a chat's recipient for a report: the whole address if `typed` is a handle.
/// Outside a terminal a colleague keeps the handle, which scripts may read.
pub(crate) async fn reported_name(
    context: &CliContext,
    link: &DaemonLink<'_>,
    typed: &str,
    to: &Target,
) -> String {
    let typed = input::address(typed);
    let typed = typed.strip_prefix("person:").unwrap_or(&typed).to_owned();
    let id = match to {
        Target::Person(id) if id.is_hosted() => id,
        _ => return typed,
    };
    let known = known_persons_with_handle(link, &typed).await.unwrap_or_default();
    let person = known.iter().find(|person| person.person == *id);
    let person = person.filter(|person| context.screen.tty || !is_colleague(person));
    let email = person.and_then(|person| Email::parse(person.email.as_ref()?.as_untrusted()).ok());
    email.map_or(typed, |email| safe_line(email.as_str()))
}

/// Resolves a full email address to a person id.
async fn resolve_email(link: &DaemonLink<'_>, email: Email) -> Result<PersonId, CliError> {
    if !link.is_in_directory().await {
        return Err(CliError::usage(
            "team members are addressed by name, not by email",
            "use their name, as in bob; `messaging people search` finds members.",
        ));
    }
    find_unique_person(link, email.as_str(), PeopleQuery::Email(email.clone()), |_| true).await
}

/// Returns the only search result for which `fits` is true. If the directory is unavailable, only
/// people known on this device are searched.
async fn find_unique_person(
    link: &DaemonLink<'_>,
    name: &str,
    query: PeopleQuery,
    fits: impl Fn(&Person) -> bool,
) -> Result<PersonId, CliError> {
    let (found, failed) = search(link, query, Count::clamped(u64::MAX)).await?;
    let mut matching_persons = found.persons.iter().filter(|one| fits(one)).peekable();
    match failed {
        Some(fault) if matching_persons.peek().is_none() => {
            let message = format!("\"{name}\" is not known on this device, and {}", fault.message);
            Err(CliError { message: message.into(), ..fault })
        }
        _ => single_person(name, matching_persons),
    }
}

/// Searches the directory. If it does not answer, returns only the matches known on this device,
/// together with the directory's error. Spec: §11
pub(crate) async fn search(
    link: &DaemonLink<'_>,
    query: PeopleQuery,
    limit: Count<1, 25, 10>,
) -> Result<(People, Option<CliError>), CliError> {
    let search = Search { query, limit, local: false };
    match link.call::<call::PeopleSearch>(&search).await {
        Err(fault) if matches!(fault.code, Code::DirectoryUnavailable | Code::RateLimited) => {
            match link.call::<call::PeopleSearch>(&Search { local: true, ..search }).await {
                Ok(known) => Ok((known, Some(fault))),
                Err(_) => Err(fault),
            }
        }
        found => Ok((found?, None)),
    }
}

/// Returns the only person in `fitting`, or fails if there are none or several.
fn single_person<'a>(
    name: &str,
    mut fitting: impl Iterator<Item = &'a Person>,
) -> Result<PersonId, CliError> {
    let Some(first) = fitting.next() else {
        return Err(CliError::new(Code::NotFound, format!("unknown person \"{name}\""))
            .with_remedy(
                "search with `messaging people search`, or use their full email address.",
            ));
    };
    let others: Vec<&Person> = fitting.collect();
    if others.is_empty() {
        return Ok(first.person.clone());
    }
    let candidates: Vec<_> = std::iter::once(first).chain(others).collect();
    let format_choice = |one: &&Person| {
        let is_unique = candidates.iter().filter(|other| other.email == one.email).count() == 1;
        match &one.email {
            Some(email) if is_unique => safe_line(email.as_untrusted()),
            _ => one.person.to_string(),
        }
    };
    let choices: Vec<String> = candidates.iter().map(format_choice).collect();
    Err(CliError::new(
        Code::AmbiguousAddress,
        format!("{} people are called {name}", choices.len()),
    )
    .with_remedy(format!("use one of {}.", choices.join(", "))))
}

/// Checks that the person or channel in a filter exists. Called when the filter matched nothing, so
/// that a typo does not look like an empty result.
///
/// Errors: `not_found`.
pub(crate) async fn check_known(
    link: &DaemonLink<'_>,
    with: Option<&Target>,
) -> Result<(), CliError> {
    let Some(target) = with else { return Ok(()) };
    let room = match target {
        Target::Person(person) | Target::Agent(Address { person, .. }) => Room::Dm(person.clone()),
        Target::Channel(name) => Room::Channel(name.clone()),
    };
    let contacts = link.call::<call::ContactsList>(&Nothing {}).await?;
    if contacts.conversations.iter().any(|view| view.conversation == room) {
        return Ok(());
    }
    let message = match room {
        Room::Channel(name) => format!("unknown channel \"#{name}\""),
        Room::Dm(person) => {
            let message = format!("unknown person \"{person}\"");
            match link.call::<call::PeopleGet>(&OnePerson { person: person.clone() }).await {
                Err(fault) if fault.code == Code::NotFound => message,
                // An agent may only search.
                Err(fault) if fault.code == Code::Forbidden && !person.is_hosted() => {
                    let query = Str::new(person.to_string()).map(PeopleQuery::Name)?;
                    match search(link, query, Count::clamped(u64::MAX)).await {
                        Ok((found, _)) if found.persons.iter().all(|one| one.person != person) => {
                            message
                        }
                        _ => return Ok(()),
                    }
                }
                _ => return Ok(()),
            }
        }
    };
    Err(CliError::new(Code::NotFound, message)
        .with_remedy("check the name with `messaging contact list`."))
}

/// Resolves several names to person ids. One argument may be a comma-separated list.
pub(crate) async fn resolve_persons(
    link: &DaemonLink<'_>,
    names: &[String],
) -> Result<Vec<PersonId>, CliError> {
    let mut persons = Vec::with_capacity(names.len());
    for name in names.iter().flat_map(|names| input::list(names)) {
        persons.push(CliRecipient::parse(name)?.resolve_person(link).await?);
    }
    Ok(persons)
}

/// Parses a channel name written as `#ops`, `channel:ops` or `ops`.
pub(crate) fn parse_channel_name(text: &str) -> Result<ChannelName, &'static str> {
    let text = &input::address(text);
    let name = text.strip_prefix('#').or_else(|| text.strip_prefix("channel:")).unwrap_or(text);
    ChannelName::parse(name).map_err(|_| "a channel name of letters, digits and dashes")
}

/// Returns the person's own id.
///
/// Errors: `no_identity` on a device that is not set up, or was removed.
pub(crate) async fn own_person(link: &DaemonLink<'_>) -> Result<PersonId, CliError> {
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    if let Some(identity) = status.identity {
        return Ok(identity.person);
    }
    Err(match link.call::<call::DeviceStatus>(&Nothing {}).await {
        Ok(device) if device.binding == Binding::Removed => {
            CliError::new(Code::NoIdentity, messaging_actions::wording::REMOVED)
                .with_remedy("see `messaging status`.")
        }
        _ => CliError::new(Code::NoIdentity, "this device is not set up, so \"me\" cannot be used"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_parser_distinguishes_each_address_form() {
        assert_eq!(CliRecipient::parse("me").unwrap(), CliRecipient::Me);
        assert!(matches!(CliRecipient::parse("me/api").unwrap(), CliRecipient::MyAgent(_, None)));
        assert!(matches!(
            CliRecipient::parse("me/api@desk").unwrap(),
            CliRecipient::MyAgent(_, Some(_))
        ));
        for (text, agent) in
            [("bob/api", true), ("bob/api@desk", true), ("bob", false), ("#ops", false)]
        {
            assert_eq!(CliRecipient::parse(text).unwrap().is_agent(), agent);
        }
        assert_eq!(
            CliRecipient::parse("channel:ops").unwrap(),
            CliRecipient::parse("#ops").unwrap()
        );
        for (typed, clean) in
            [("Bob", "bob"), ("@bob", "bob"), (" Me/API\r", "me/api"), ("me@desk", "me/cli@desk")]
        {
            assert_eq!(CliRecipient::parse(typed).unwrap(), CliRecipient::parse(clean).unwrap());
        }
    }

    #[test]
    fn an_email_names_a_person_and_their_agents() {
        let email = Email::parse("bob@example.org").unwrap();
        for (text, agent) in [
            ("Bob@Example.org", None),
            ("bob@example.org/api", Some(("api", None))),
            ("bob@example.org/api@desk", Some(("api", Some("desk")))),
        ] {
            let agent = agent.map(|(name, label): (&str, Option<&str>)| {
                (SessionName::parse(name).unwrap(), label.map(|label| Label::parse(label).unwrap()))
            });
            let is_agent = agent.is_some();
            let read = CliRecipient::parse(text).unwrap();
            assert_eq!(read, CliRecipient::Mailed(email.clone(), agent), "{text}");
            assert_eq!((read.is_agent(), read.is_person()), (is_agent, !is_agent));
        }
    }

    #[test]
    fn ambiguous_name_lists_all_matches() {
        let person = |id: char, email: &str| -> Person {
            let id = format!("p_{}", id.to_string().repeat(26));
            serde_json::from_value(
                serde_json::json!({"person": id, "email": email, "relation": "org"}),
            )
            .unwrap()
        };
        let two = [person('a', "bob@a.example"), person('b', "bob@b.example")];
        assert_eq!(single_person("bob", two.iter().take(1)).unwrap(), two[0].person);
        let fault = single_person("bob", two.iter()).unwrap_err();
        assert_eq!(fault.code, Code::AmbiguousAddress);
        assert_eq!(fault.remedy, "use one of bob@a.example, bob@b.example.");
        assert_eq!(single_person("bob", [].iter()).unwrap_err().code, Code::NotFound);
    }

    #[test]
    fn a_channel_is_named_in_three_ways() {
        for text in ["ops", "#Ops", "channel:ops"] {
            assert_eq!(parse_channel_name(text).unwrap().as_str(), "ops");
        }
        for text in ["", "#", "##ops", "dm:ops", "a b"] {
            assert!(parse_channel_name(text).is_err(), "{text}");
        }
    }

    #[test]
    fn groups_and_malformed_addresses_are_usage_errors() {
        for text in
            ["", "bob/*", "*", "me/", "me/api@", "repo:x", "channel:#", "a,b", "bob/api@", "a b"]
        {
            let fault = CliRecipient::parse(text).unwrap_err();
            assert_eq!(fault.exit, crate::exit::CliExitCode::Usage, "{text}");
        }
    }
}
