//! Recipient addresses, as an agent writes them in tool arguments.
//! Spec: §11 "Addresses"

use messaging_core::ids::{Address, ChannelName, Label, PersonId, SessionName};
use messaging_core::input;
use messaging_ipc::scalars::{Broadcast, Email};
use serde::{Deserialize, Deserializer};

/// `me`, `me/<agent>`, `<person>`, `<person>/<agent>[@label]` or `#<channel>`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ToolAddress {
    /// The session's own person.
    Me,
    /// An agent of the session's own person.
    MyAgent(SessionName, Option<Label>),
    /// A person.
    Person(PersonId),
    /// An agent.
    Agent(Address),
    /// A person of a key directory by email address, or one of their agents.
    Email(Email, Option<(SessionName, Option<Label>)>),
    /// A channel, by its local name.
    Channel(ChannelName),
}

/// The maximum address length.
const CHARS: usize = 200;

impl ToolAddress {
    /// Parses a single recipient's address. Returns `None` for anything else, including a group
    /// address.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text.len() > CHARS {
            return None;
        }
        let text = input::address(text);
        let text = text.as_str();
        if let Some(name) = text.strip_prefix('#').or_else(|| text.strip_prefix("channel:")) {
            return ChannelName::parse(name).ok().map(Self::Channel);
        }
        if let Some(agent) = text.strip_prefix("me/") {
            let (name, label) = parse_agent(agent)?;
            return Some(Self::MyAgent(name, label));
        }

        // Without a dot, `bob@laptop` is a mistaken device.
        let person = text.split('/').next()?;
        if person.split_once('@').is_some_and(|(_, domain)| domain.contains('.')) {
            let agent = match text.split_once('/') {
                Some((_, agent)) => Some(parse_agent(agent)?),
                None => None,
            };
            return Some(Self::Email(Email::parse(person).ok()?, agent));
        }
        match text {
            "me" => Some(Self::Me),
            _ if text.contains('/') => Address::parse(text).ok().map(Self::Agent),
            _ => PersonId::parse(text).ok().map(Self::Person),
        }
    }
}

/// Parses `<agent>[@label]`.
fn parse_agent(text: &str) -> Option<(SessionName, Option<Label>)> {
    let (name, label) = match text.split_once('@') {
        Some((name, label)) => (name, Some(Label::parse(label).ok()?)),
        None => (text, None),
    };
    Some((SessionName::parse(name).ok()?, label))
}

impl<'de> Deserialize<'de> for ToolAddress {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(from)?)
            .ok_or_else(|| serde::de::Error::custom("an address"))
    }
}

/// The recipients of a send.
#[derive(Clone, Debug)]
pub(crate) enum ToolRecipients {
    One(ToolAddress),
    Group(Broadcast),
}

impl<'de> Deserialize<'de> for ToolRecipients {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let text = String::deserialize(from)?;
        let parse_group = || Broadcast::parse(&input::address(&text)).ok().map(Self::Group);
        ToolAddress::parse(&text)
            .map(Self::One)
            .or_else(parse_group)
            .ok_or_else(|| serde::de::Error::custom("an address"))
    }
}

/// An address with `me` resolved to a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ResolvedToolAddress {
    /// The session's own person.
    Own(PersonId),
    /// Another person.
    Person(PersonId),
    /// An agent.
    Agent(Address),
    /// A channel.
    Channel(ChannelName),
}

impl ResolvedToolAddress {
    /// Returns the address of an agent. Everybody else gets a chat message.
    pub(crate) const fn agent(&self) -> Option<&Address> {
        match self {
            Self::Agent(address) => Some(address),
            Self::Own(_) | Self::Person(_) | Self::Channel(_) => None,
        }
    }
}

impl ToolAddress {
    /// Resolves `me`. Returns `None` if the address uses `me` and `own` is not given, or still has an email address.
    pub(crate) fn resolve_me(self, own: Option<&PersonId>) -> Option<ResolvedToolAddress> {
        Some(match self {
            Self::Me => ResolvedToolAddress::Own(own?.clone()),
            Self::MyAgent(session, label) => {
                ResolvedToolAddress::Agent(Address { person: own?.clone(), session, label })
            }
            Self::Person(person) if Some(&person) == own => ResolvedToolAddress::Own(person),
            Self::Person(person) => ResolvedToolAddress::Person(person),
            Self::Agent(address) => ResolvedToolAddress::Agent(address),
            Self::Email(..) => return None,
            Self::Channel(name) => ResolvedToolAddress::Channel(name),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_follow_the_grammar_and_group_forms_are_refused() {
        for good in [
            "me",
            "me/api",
            "me/api@laptop",
            "bob",
            "bob/api",
            "bob/api@laptop",
            "#ops",
            "p_aaaaaaaaaaaaaaaaaaaaaaaaaa/x",
        ] {
            assert!(ToolAddress::parse(good).is_some(), "{good}");
        }
        for bad in ["", "*", "bob/*", "repo:x", "#", "me/", "bob/", "bob@laptop", "bob/a/b"] {
            assert!(ToolAddress::parse(bad).is_none(), "{bad}");
        }
        assert!(ToolAddress::parse(&format!("bob/{}", "a".repeat(300))).is_none());
    }

    #[test]
    fn a_mention_and_capitals_are_read_as_the_address() {
        for (typed, clean) in [("@Bob", "bob"), (" Bob/API ", "bob/api"), ("#Ops", "#ops")] {
            assert_eq!(ToolAddress::parse(typed).unwrap(), ToolAddress::parse(clean).unwrap());
        }
    }

    #[test]
    fn ones_own_name_is_me() {
        let own = PersonId::parse("alice").unwrap();
        let place = |text| ToolAddress::parse(text).unwrap().resolve_me(Some(&own));
        assert_eq!(place("me"), Some(ResolvedToolAddress::Own(own.clone())));
        assert_eq!(place("alice"), Some(ResolvedToolAddress::Own(own.clone())));
        assert_eq!(place("me/api"), place("alice/api"));
        assert_eq!(ToolAddress::parse("me").unwrap().resolve_me(None), None);
    }
}
