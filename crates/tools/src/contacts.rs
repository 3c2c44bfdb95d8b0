//! `messaging_contacts`: lists possible recipients and what each accepts.
//! Spec: §11 "contacts"

use std::collections::BTreeMap;

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::ids::PersonId;
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_core::random::Random;
use messaging_ipc::current::call::{ContactsList, DaemonStatus};
use messaging_ipc::params::Nothing;
use messaging_ipc::results::people::FoundContacts;
use messaging_ipc::results::session::Contacts as Listed;
use messaging_ipc::scalars::{Room as Chat, Str};
use messaging_ipc::shapes::{
    Ask, ConversationView, DirectoryEntry, Expect, OrgTie, Person, Reach, ReachSource, RealmKind,
    RelayState,
};
use serde_json::{Map, Value, json};

use crate::arguments::ContactsToolArgs;
use crate::error::ToolError;
use crate::fencing::insert_if_some;
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;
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
        asked: ContactsToolArgs,
    ) -> Result<Value, ToolError> {
        let after = asked.cursor.as_ref().map(|cursor| parse_cursor(cursor)).transpose()?;
        let status = self.call_daemon::<DaemonStatus>(&Nothing {}).await?;
        let name_prefix = asked.query.as_ref().and_then(|query| Str::new(query.as_str()).ok());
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
        let mut rendered_persons: Vec<(&PersonId, Value, Vec<Value>)> = Vec::new();
        let mut last_sort_key = after.clone();
        let mut has_more = false;
        let mut has_share = false;
        for (row, person, found, entry) in matching_rows(&persons, &own_person, &asked) {
            let is_self = entry.is_some_and(|entry| entry.address == *address);
            if is_self || after.as_ref().is_some_and(|after| row <= *after) {
                continue;
            }
            if rendered_persons.last().is_none_or(|(before, ..)| *before != person) {
                let person_json = self.render_person(person, found, is_team, &own_person);
                if rendered_persons.len() >= asked.limit.as_usize()
                    || !output_budget.reserve(&person_json)
                {
                    has_more = true;
                    break;
                }
                rendered_persons.push((person, person_json, Vec::new()));
            }
            if let Some(entry) = entry {
                let agent = self.render_agent(entry, found);
                if !output_budget.reserve(&agent) {
                    has_more = true;
                    break;
                }
                if let Some((.., agents)) = rendered_persons.last_mut() {
                    agents.push(agent);
                    has_share |= entry.is_share();
                }
            }
            last_sort_key = Some(row);
        }
        let persons: Vec<Value> = rendered_persons
            .into_iter()
            .map(|(_, head, agents)| with_agents(head, agents))
            .collect();
        let mut answer = Map::new();
        answer.insert(
            "me".into(),
            json!({
                "address": address.as_str(), "person": address.person(),
                "agent": address.session(), "label": address.label(), "relay": relay_state,
            }),
        );
        answer.insert("persons".into(), persons.into());
        answer.insert("channels".into(), channels.into());
        answer.insert("more".into(), has_more.into());
        if has_more {
            insert_if_some(&mut answer, "cursor", last_sort_key.map(|row| encode_cursor(&row)));
        }
        if colleagues.as_ref().is_some_and(|found| found.more) {
            answer.insert("note".into(), "More colleagues match. Use a longer query.".into());
        } else if has_share {
            answer.insert("note".into(), notes::SHARES.into());
        }
        Ok(Value::Object(answer))
    }

    /// Whether this device is known to be offline.
    pub(crate) async fn is_device_offline(&self) -> bool {
        self.call_daemon::<ContactsList>(&Nothing {}).await.is_ok_and(|listed| is_cut_off(&listed))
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
    ) -> Value {
        let mut fields = Map::new();
        fields.insert("person".into(), person.as_str().into());
        let name = found.agents.iter().find_map(|entry| entry.name.as_ref());
        let name = name.or_else(|| found.colleague?.name.as_ref());
        insert_if_some(
            &mut fields,
            "name",
            name.map(|name| self.fenced_presence_text(name, person.as_str(), FenceKind::Name)),
        );
        let org_relation = found.reach.and_then(|reach| reach.org).unwrap_or(OrgTie::None);
        let org = if is_team || person == own { OrgTie::Same } else { org_relation };
        fields.insert("org".into(), json!(org));
        // A handle that matches the address grammar is harmless, so it needs no fence. The handle
        // of someone outside the organisation is hidden, because it may equal a colleague's.
        let handle = found.agents.iter().find_map(|entry| entry.handle.as_ref());
        let handle = if org == OrgTie::Same { handle } else { None };
        let handle = handle.or_else(|| found.colleague?.handle.as_ref());
        let handle = handle.and_then(|handle| PersonId::parse(handle.as_untrusted()).ok());
        insert_if_some(
            &mut fields,
            "handle",
            handle.filter(|handle| !handle.is_hosted()).map(|handle| handle.to_string()),
        );
        let online = found.agents.iter().any(|entry| entry.online)
            || found.colleague.is_some_and(|one| one.online == Some(true));
        fields.insert("presence".into(), presence_label(online).into());
        let capabilities = self.capabilities(found.reach, person == own);
        fields.insert("can".into(), capabilities);
        insert_if_some(
            &mut fields,
            "devicesChangedAt",
            found.reach.and_then(|reach| reach.devices_changed_at).map(|at| at.0),
        );
        Value::Object(fields)
    }

    fn capabilities(&self, reach: Option<&Reach>, own: bool) -> Value {
        let mut fields = Map::new();
        let may_chat = self.options().persons && !own;
        fields.insert("chat".into(), (may_chat && reach.is_none_or(|reach| reach.can.chat)).into());
        fields.insert("agentMail".into(), reach.is_none_or(|reach| reach.can.agent_mail).into());
        fields.insert("ask".into(), json!(ask_of(reach)));
        insert_if_some(
            &mut fields,
            "trustedUntil",
            reach.and_then(|reach| reach.can.trusted_until).map(|at| at.0),
        );
        let is_from_card = reach.is_some_and(|reach| reach.source == ReachSource::Card);
        fields.insert("source".into(), if is_from_card { "card" } else { "default" }.into());
        if is_from_card {
            insert_if_some(&mut fields, "card", reach.and_then(|reach| reach.at).map(|at| at.0));
        }
        Value::Object(fields)
    }

    fn render_agent(&self, entry: &DirectoryEntry, found: &PersonWithAgents<'_>) -> Value {
        let from = entry.address.as_str();
        let mut fields = Map::new();
        fields.insert("address".into(), from.into());
        let name = self.fence_text(entry.agent.as_str(), from, FenceKind::Name);
        fields.insert("agent".into(), name.into());
        fields.insert("label".into(), entry.label.as_str().into());
        fields.insert("client".into(), entry.client.as_str().into());
        let state = if entry.kept.is_some() { json!("kept") } else { json!(entry.state) };
        fields.insert("state".into(), state);
        fields.insert("presence".into(), presence_label(entry.online).into());
        insert_if_some(&mut fields, "expect", entry.expect.map(|expect| json!(expect)));
        let mut can = self.capabilities(found.reach, false);
        if let Some(can) = can.as_object_mut() {
            can.insert("chat".into(), false.into());
            for member in ["source", "card"] {
                can.remove(member);
            }
            if !takes_tasks(entry) {
                can.insert("ask".into(), "no".into());
            } else if entry.is_share() && ask_of(found.reach) == Ask::Request {
                can.insert("ask".into(), json!(Ask::Open));
            }
        }
        fields.insert("can".into(), can);
        for (member, text) in [
            ("repo", &entry.repo),
            ("folder", &entry.folder),
            ("branch", &entry.branch),
            ("doing", &entry.doing),
        ] {
            let text = text.as_ref().filter(|text| !text.is_empty());
            insert_if_some(
                &mut fields,
                member,
                text.map(|text| self.fenced_presence_text(text, from, FenceKind::Presence)),
            );
        }
        Value::Object(fields)
    }

    fn channel_list(
        &self,
        conversations: &[ConversationView],
        room: &mut OutputBudget,
    ) -> Vec<Value> {
        let mut rendered_channels = Vec::new();
        for view in conversations {
            let Chat::Channel(local) = &view.conversation else { continue };
            if !self.options().channels.contains(local) {
                continue;
            }
            let mut channel = Map::new();
            channel.insert("channel".into(), format!("#{local}").into());
            let name = view.name.as_ref().filter(|name| *name != local);
            insert_if_some(
                &mut channel,
                "name",
                name.map(|name| self.fence_text(name.as_str(), "unknown", FenceKind::Name)),
            );
            channel.insert("unread".into(), view.unread.into());
            channel.insert("can".into(), "default".into());
            channel.insert("presence".into(), "unknown".into());
            let channel = Value::Object(channel);
            if room.reserve(&channel) {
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
fn is_cut_off(listed: &Listed) -> bool {
    let mut own_entries = listed.entries.iter().filter(|entry| entry.own.is_some());
    own_entries.any(|entry| entry.expect == Some(Expect::Offline))
}

fn group_by_person<'a>(
    listed: &'a Listed,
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
    asked: &ContactsToolArgs,
) -> Vec<(ContactSortKey, &'a PersonId, &'a PersonWithAgents<'a>, Option<&'a DirectoryEntry>)> {
    let lowercase_query =
        asked.query.as_ref().map(|query| query.to_lowercase()).unwrap_or_default();
    let contains_query = |text: &str| text.to_lowercase().contains(&lowercase_query);
    let mut rows = Vec::new();
    for (person, found) in persons {
        if asked.can.is_some() && ask_of(found.reach) == Ask::No {
            continue;
        }
        // A hosted person's id is random, so a short query would find strangers in it by chance.
        let ignored_prefix = if person.is_hosted() && !lowercase_query.starts_with("p_") {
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
        if person_matches && asked.can.is_none() {
            rows.push(((person != own, person.to_string(), String::new()), person, found, None));
        }
        for entry in &found.agents {
            let activity_matches =
                entry.doing.as_ref().is_some_and(|doing| contains_query(doing.as_untrusted()));
            if (person_matches || activity_matches || name_matches(entry.address.as_str()))
                && (asked.can.is_none() || takes_tasks(entry))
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

fn with_agents(head: Value, agents: Vec<Value>) -> Value {
    let mut person_json = head;
    if let Some(members) = person_json.as_object_mut() {
        members.insert("agents".into(), agents.into());
    }
    person_json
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
