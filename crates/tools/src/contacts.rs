//! `messaging_contacts`: lists possible recipients and what each accepts.
//! Spec: §11 "contacts"

use std::collections::BTreeMap;

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_core::random::Random;
use messaging_core::search::fold;
use messaging_ipc::call::{ContactsList, DaemonStatus};
use messaging_ipc::methods::people::{Contacts, FoundContacts};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Room as Chat, Str};
use messaging_ipc::shapes::{
    Ask, ConversationView, DirectoryEntry, Expect, OrgTie, Person, Reach, ReachSource, RealmKind,
    RelayState, SessionState,
};

use crate::arguments::ContactsToolArgs;
use crate::error::ToolError;
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;
use crate::results::Notes;
use crate::results::contacts::{
    AgentOutput, Capabilities, ChannelOutput, ContactsOutput, OwnIdentity, PersonHeader,
    PersonOutput,
};
use crate::{AgentTools, notes};

/// One person with their agents.
#[derive(Default)]
struct PersonWithAgents<'a> {
    agents: Vec<&'a DirectoryEntry>,
    reach: Option<&'a Reach>,
    /// Set if the directory found the person for the query.
    colleague: Option<&'a Person>,
}

/// A row's sort key: the session's own person comes first, then rows sort by person and by agent
/// address. The row for a person, rather than an agent, has an empty address, and a share's address
/// follows a `!`, so that it comes before the agents.
type ContactSortKey = (bool, String, String);

fn encode_cursor(row: &ContactSortKey) -> String {
    b64::encode(format!("{}\n{}\n{}", u8::from(row.0), row.1, row.2).as_bytes())
}

fn parse_cursor(cursor: &str) -> Result<ContactSortKey, ToolError> {
    let invalid_cursor_error =
        || ToolError::invalid_field("cursor", "was not returned by this tool");
    let text = b64::decode(cursor).ok().and_then(|bytes| String::from_utf8(bytes).ok());
    let text = text.ok_or_else(invalid_cursor_error)?;
    let mut rows = text.split('\n').map(str::to_owned);
    match (rows.next().as_deref(), rows.next(), rows.next(), rows.next()) {
        (Some(other @ ("0" | "1")), Some(person), Some(address), None) => {
            Ok((other == "1", person, address))
        }
        _ => Err(invalid_cursor_error()),
    }
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn contacts(
        &self,
        session: &ToolSession,
        args: ContactsToolArgs,
    ) -> Result<ContactsOutput, ToolError> {
        let after = args.cursor.as_ref().map(|cursor| parse_cursor(cursor)).transpose()?;
        let status = self.call_daemon::<DaemonStatus>(&Nothing {}).await?;
        let name_prefix = args.query.as_ref().and_then(|query| Str::new(query.as_str()).ok());
        let colleagues = match name_prefix {
            Some(name_prefix) if status.realm.kind == RealmKind::Directory => {
                Some(self.find_contacts(name_prefix).await?.0)
            }
            _ => None,
        };
        let contact_list = self.call_daemon::<ContactsList>(&Nothing {}).await?;
        let no_identity_error =
            || ToolError::new(Code::NoIdentity, "this device has no identity yet");
        let address = session.address.as_ref().ok_or_else(no_identity_error)?;
        let own_person = session.person().ok_or_else(no_identity_error)?;
        let is_team = status.realm.kind == RealmKind::Roster;
        let relay_state = match status.relay.state {
            RelayState::Connected => "connected",
            _ if status.is_personal() => "none",
            _ => "offline",
        };

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let channels = self.channel_list(&contact_list.conversations, &mut output_budget);
        let persons = group_by_person(&contact_list, colleagues.as_ref(), &own_person);
        let mut rendered_persons: Vec<PersonOutput> = Vec::new();
        let mut last_sort_key = after.clone();
        let mut has_more = false;
        let mut has_share = false;
        for (row, person, found, entry) in matching_rows(&persons, &own_person, &args) {
            let is_self = entry.is_some_and(|entry| entry.address == *address);
            if is_self || after.as_ref().is_some_and(|after| row <= *after) {
                continue;
            }
            if rendered_persons.last().is_none_or(|last| last.header.person != *person) {
                let header = self.render_person(person, found, is_team, &own_person);
                if rendered_persons.len() >= args.limit.as_usize()
                    || !output_budget.reserve(&header)
                {
                    has_more = true;
                    break;
                }
                rendered_persons.push(PersonOutput { header, agents: Vec::new() });
            }
            if let Some(entry) = entry {
                let agent = self.render_agent(entry, found);
                if !output_budget.reserve(&agent) {
                    has_more = true;
                    break;
                }
                if let Some(PersonOutput { agents, .. }) = rendered_persons.last_mut() {
                    agents.push(agent);
                    has_share |= entry.is_share();
                }
            }
            last_sort_key = Some(row);
        }

        let mut notes = Notes::default();
        if colleagues.as_ref().is_some_and(|found| found.more) {
            notes.push(notes::MORE_COLLEAGUES);
        }
        if has_share {
            notes.push(notes::SHARES);
        }

        Ok(ContactsOutput {
            me: OwnIdentity {
                address: address.clone(),
                person: own_person,
                agent: address.session().to_owned(),
                label: address.label().to_owned(),
                relay: relay_state,
            },
            persons: rendered_persons,
            channels,
            more: has_more,
            cursor: if has_more { last_sort_key.as_ref().map(encode_cursor) } else { None },
            notes,
        })
    }

    /// Whether this device is known to be offline.
    pub(crate) async fn is_device_offline(&self) -> bool {
        self.call_daemon::<ContactsList>(&Nothing {}).await.is_ok_and(|listed| is_offline(&listed))
            || self
                .call_daemon::<DaemonStatus>(&Nothing {})
                .await
                .is_ok_and(|status| status.is_offline())
    }

    fn render_person(
        &self,
        person: &PersonId,
        found: &PersonWithAgents<'_>,
        is_team: bool,
        own: &PersonId,
    ) -> PersonHeader {
        let name = found.agents.iter().find_map(|entry| entry.name.as_ref());
        let name = name.or_else(|| found.colleague?.name.as_ref());
        let org_relation = found.reach.and_then(|reach| reach.org).unwrap_or(OrgTie::None);
        let org = if is_team || person == own { OrgTie::Same } else { org_relation };

        // A handle that matches the address grammar is harmless, so it needs no fence. The handle
        // of someone outside the organisation is hidden, because it may equal a colleague's.
        let handle = found.agents.iter().find_map(|entry| entry.handle.as_ref());
        let handle = if org == OrgTie::Same { handle } else { None };
        let handle = handle.or_else(|| found.colleague?.handle.as_ref());
        let handle = handle.and_then(|handle| PersonId::parse(handle.as_untrusted()).ok());
        let online = found.agents.iter().any(|entry| entry.online)
            || found.colleague.is_some_and(|one| one.online == Some(true));

        PersonHeader {
            person: person.clone(),
            name: name
                .map(|name| self.fenced_presence_text(name, person.as_str(), FenceKind::Name)),
            org,
            handle: handle.filter(|handle| !handle.is_hosted()),
            presence: presence_label(online),
            can: capabilities(found.reach, self.options().persons && person != own),
            devices_changed_at: found.reach.and_then(|reach| reach.devices_changed_at),
        }
    }

    fn render_agent(&self, entry: &DirectoryEntry, found: &PersonWithAgents<'_>) -> AgentOutput {
        let from = entry.address.as_str();
        let state = match entry.state {
            _ if entry.kept.is_some() => "kept",
            SessionState::Idle => "idle",
            SessionState::Busy => "busy",
        };
        let ask = match ask_of(found.reach) {
            _ if !takes_tasks(entry) => Ask::No,
            // A share answers without waiting for its owner's approval.
            Ask::Request if entry.is_share() => Ask::Open,
            ask => ask,
        };
        let render_presence = |text: &Option<PeerText>| {
            let text = text.as_ref().filter(|text| !text.is_empty())?;
            Some(self.fenced_presence_text(text, from, FenceKind::Presence))
        };

        AgentOutput {
            address: entry.address.clone(),
            agent: self.fence_text(entry.agent.as_str(), from, FenceKind::Name),
            label: entry.label.clone(),
            client: entry.client.as_str().to_owned(),
            state,
            presence: presence_label(entry.online),
            expect: entry.expect,
            can: Capabilities { ask, source: None, card: None, ..capabilities(found.reach, false) },
            repo: render_presence(&entry.repo),
            folder: render_presence(&entry.folder),
            branch: render_presence(&entry.branch),
            doing: render_presence(&entry.doing),
        }
    }

    fn channel_list(
        &self,
        conversations: &[ConversationView],
        budget: &mut OutputBudget,
    ) -> Vec<ChannelOutput> {
        let mut rendered_channels = Vec::new();
        for view in conversations {
            let Chat::Channel(local) = &view.conversation else { continue };
            if !self.options().channels.contains(local) {
                continue;
            }
            let name = view.name.as_ref().filter(|name| *name != local);
            let channel = ChannelOutput {
                channel: format!("#{local}"),
                name: name.map(|name| self.fence_text(name.as_str(), "unknown", FenceKind::Name)),
                unread: view.unread,
                can: "default",
                presence: "unknown",
            };
            if budget.reserve(&channel) {
                rendered_channels.push(channel);
            }
        }
        rendered_channels
    }

    /// Truncates and fences a presence text. Only the sender's daemon limits its length, and that
    /// daemon is not trusted.
    fn fenced_presence_text(&self, text: &PeerText, from: &str, kind: FenceKind) -> String {
        self.fence_text(messaging_core::json::utf16_cut(text.as_untrusted(), 200), from, kind)
    }
}

/// Whether this device is offline, in which case all remote agents appear offline too.
fn is_offline(listed: &Contacts) -> bool {
    let mut own_entries = listed.entries.iter().filter(|entry| entry.own.is_some());
    own_entries.any(|entry| entry.expect == Some(Expect::Offline))
}

fn group_by_person<'a>(
    listed: &'a Contacts,
    colleagues: Option<&'a FoundContacts>,
    own: &PersonId,
) -> BTreeMap<PersonId, PersonWithAgents<'a>> {
    let mut persons: BTreeMap<PersonId, PersonWithAgents<'a>> = BTreeMap::new();
    persons.entry(own.clone()).or_default();
    for entry in &listed.entries {
        persons.entry(entry.person.clone()).or_default().agents.push(entry);
    }
    for one in colleagues.iter().flat_map(|found| &found.persons) {
        persons.entry(one.person.clone()).or_default().colleague = Some(one);
    }
    for reach in listed.reach.iter().chain(colleagues.iter().flat_map(|found| &found.reach)) {
        persons.entry(reach.person.clone()).or_default().reach = Some(reach);
    }
    for view in &listed.conversations {
        if let Chat::Dm(person) = &view.conversation {
            persons.entry(person.clone()).or_default();
        }
    }
    for found in persons.values_mut() {
        found.agents.sort_by(|a, b| a.address.cmp(&b.address));
    }
    persons
}

/// Returns the rows that match the call, sorted.
fn matching_rows<'a>(
    persons: &'a BTreeMap<PersonId, PersonWithAgents<'a>>,
    own: &PersonId,
    args: &ContactsToolArgs,
) -> Vec<(ContactSortKey, &'a PersonId, &'a PersonWithAgents<'a>, Option<&'a DirectoryEntry>)> {
    let folded_query = args.query.as_ref().map(|query| fold(query)).unwrap_or_default();
    let contains_query = |text: &str| fold(text).contains(&folded_query);
    let mut rows = Vec::new();
    for (person, found) in persons {
        if args.can.is_some() && ask_of(found.reach) == Ask::No {
            continue;
        }
        // A hosted person's id is random, so a short query would find strangers in it by chance.
        let ignored_prefix = if person.is_hosted() && !folded_query.starts_with("p_") {
            person.as_str()
        } else {
            ""
        };
        let name_matches =
            |text: &str| contains_query(text.strip_prefix(ignored_prefix).unwrap_or(text));
        let person_matches = name_matches(person.as_str())
            || found.colleague.is_some()
            || found.agents.iter().any(|entry| {
                entry.name.as_ref().is_some_and(|name| contains_query(name.as_untrusted()))
            });
        if person_matches && args.can.is_none() {
            rows.push(((person != own, person.to_string(), String::new()), person, found, None));
        }
        for entry in &found.agents {
            let activity_matches =
                entry.doing.as_ref().is_some_and(|doing| contains_query(doing.as_untrusted()));
            if (person_matches || activity_matches || name_matches(entry.address.as_str()))
                && (args.can.is_none() || takes_tasks(entry))
            {
                let rank = if entry.is_share() { "!" } else { "" };
                let row = (person != own, person.to_string(), format!("{rank}{}", entry.address));
                rows.push((row, person, found, Some(*entry)));
            }
        }
    }
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    rows
}

fn capabilities(reach: Option<&Reach>, may_chat: bool) -> Capabilities {
    let card = reach.filter(|reach| reach.source == ReachSource::Card);
    Capabilities {
        chat: may_chat && reach.is_none_or(|reach| reach.can.chat),
        agent_mail: reach.is_none_or(|reach| reach.can.agent_mail),
        ask: ask_of(reach),
        trusted_until: reach.and_then(|reach| reach.can.trusted_until),
        source: Some(if card.is_some() { "card" } else { "default" }),
        card: card.and_then(|card| card.at),
    }
}

const fn presence_label(online: bool) -> &'static str {
    if online { "online" } else { "offline" }
}

/// Returns how a person's agents handle requests. Defaults to open.
fn ask_of(reach: Option<&Reach>) -> Ask {
    reach.map_or(Ask::Open, |reach| reach.can.ask)
}

/// Whether the session accepts tasks. A `cli` session does not.
fn takes_tasks(entry: &DirectoryEntry) -> bool {
    entry.client.as_str() != "cli"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_read_back() {
        let row = (true, "bob".to_owned(), "bob/api@laptop".to_owned());
        assert_eq!(parse_cursor(&encode_cursor(&row)), Ok(row));
        assert!(parse_cursor("xx").is_err());
        assert!(parse_cursor(&b64::encode(b"1\na")).is_err());
    }
}
