//! `messaging contact list`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_actions::needs::AgentDisplayState;
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::call;
use messaging_ipc::methods::people::{AgentView, ListAgents};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Room;
use messaging_ipc::shapes::{DirectoryEntry, Expect, Reach, ReachSource, SessionState};

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::address::person::find_person;
use crate::people::grants::describe_request_policy;
use crate::terminal::render::agents::{finished_agents, hidden_agents_note};
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// List the agents and people that you can write to
///
/// Shares, which answer questions about a repository, come first, then your agents. The table says when each agent would read
/// a message sent now, and DOING has its description. People are listed with what they accept from you and your agents.
/// A person with no agent and no conversation with you is not listed, but you can still write to them: find them with
/// `messaging team list` or `messaging people search`.
///
/// Examples:
///   messaging contact list
///   messaging contact list bob
///   messaging contact list --json
///
/// See also: messaging send, messaging team list, messaging people search
#[derive(Debug, Default, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ContactListArgs {
    /// List only this person and their agents
    #[arg(value_name = "PERSON", add = ArgValueCompleter::new(complete::persons))]
    person: Option<String>,
    /// Also list ended agents, which are otherwise left out unless they are yours and have unread mail or open tasks
    #[arg(short, long)]
    all: bool,
}

const ONLY_KNOWN: &str = "A colleague's agents are unknown here until you look that person up: \
                          run `messaging people search <name>`, then list again.";

impl ContactListArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let person = match &self.person {
            Some(name) => Some(find_person(&link, CliRecipient::parse(name)?).await?),
            None => None,
        };

        let mut contacts = link.call::<call::ContactsList>(&Nothing {}).await?;
        if let Some(person) = &person {
            contacts.entries.retain(|entry| entry.person == *person);
            contacts.reach.retain(|reach| reach.person == *person);
            contacts.conversations.retain(|view| view.conversation == Room::Dm(person.clone()));
        }
        if let ProcessCallerKind::Agent(agent) = context.caller() {
            contacts.conversations.retain(|conversation| {
                conversation.name.as_ref().is_some_and(|name| agent.channels.contains(name))
            });
        }

        let mut agent_table = OutputTable::new(
            &["AGENT", "CLIENT", "STATE", "SINCE", "SEES IT", "DOING"],
            "No agents.",
        );
        agent_table.rename_for_terminal(&context.screen, "SEES IT", "READS A MESSAGE");
        let names = link.fetch_display_names(&(&contacts.entries, &contacts.reach)).await;
        let mut visible_entries: Vec<&DirectoryEntry> = contacts.entries.iter().collect();
        visible_entries.sort_by_key(|entry| !entry.is_share());
        let hides_finished_agents = !self.all
            && !context.globals.json
            && visible_entries.iter().any(|entry| entry.kept.is_some());
        // This call fails in an agent's shell, in which case none of the person's agents is hidden.
        let local_agents = if hides_finished_agents || context.screen.tty {
            link.call::<call::AgentsList>(&ListAgents::ALL).await.unwrap_or_default().agents
        } else {
            Vec::new()
        };
        if hides_finished_agents {
            let hidden_agents = finished_agents(&link, &local_agents).await?;
            visible_entries.retain(|entry| match entry.own {
                _ if entry.kept.is_none() || entry.expect == Some(Expect::Wake) => true,
                Some(_) => !hidden_agents.contains(&entry.agent),
                None => false,
            });
        }

        for entry in &visible_entries {
            let session = local_agents.iter().find(|session| {
                context.screen.tty && entry.own.is_some() && session.agent == entry.agent
            });
            agent_table.add_row(agent_row(context, &names, entry, session));
        }
        let screen = &context.screen;
        let folders: Vec<_> = visible_entries
            .iter()
            .map(|entry| fence_agent_text(screen, entry, entry.folder.as_ref()))
            .collect();
        let branches: Vec<_> = visible_entries
            .iter()
            .map(|entry| fence_agent_text(screen, entry, entry.branch.as_ref()))
            .collect();
        agent_table.add_optional_column("FOLDER", folders.iter().map(Option::as_ref));
        agent_table.add_optional_column("BRANCH", branches.iter().map(Option::as_ref));

        let mut text = agent_table.render(&context.screen);
        if !contacts.reach.is_empty() {
            let mut person_table =
                OutputTable::new(&["PERSON", "CHAT", "AGENT CHAT", "REQUESTS", "NAME"], "");
            person_table.rename_for_terminal(screen, "CHAT", "YOUR CHATS");
            person_table.rename_for_terminal(screen, "AGENT CHAT", "YOUR AGENTS' CHATS");
            person_table.rename_for_terminal(screen, "REQUESTS", "QUESTIONS AND TASKS");
            for reach in &contacts.reach {
                person_table.add_row(person_row(screen, &names, reach));
            }
            text += if screen.tty { "\nWhat each person accepts from you:\n" } else { "\n" };
            text += &person_table.render(&context.screen);
            if screen.tty
                && contacts
                    .reach
                    .iter()
                    .any(|reach| reach.can.ask == messaging_ipc::shapes::Ask::Open)
            {
                text +=
                    "A request wakes an idle agent only if its person allows it, or trusts you.\n";
            }
        }

        let report = CliOutput::of(&contacts, text);
        let has_others = contacts.entries.iter().any(|entry| entry.own.is_none());
        let hidden_note = hidden_agents_note(contacts.entries.len() - visible_entries.len());
        Ok(if person.is_some() {
            CliOutput { note: hidden_note, ..report }
        } else if link.is_in_directory().await {
            report.with_note(hidden_note.map(|note| note + "\n").unwrap_or_default() + ONLY_KNOWN)
        } else if has_others || !contacts.reach.is_empty() {
            CliOutput { note: hidden_note, ..report }
        } else {
            report.with_note(
                "No agents of other people are running. You can still write to a person: \
                 `messaging team list` lists the members.",
            )
        })
    }
}

fn agent_row(
    context: &CliContext,
    names: &DisplayNames,
    entry: &DirectoryEntry,
    session: Option<&AgentView>,
) -> [TableCell; 6] {
    let style = if entry.online { TextStyle::Plain } else { TextStyle::Dim };
    let state = match (entry.online, entry.kept.is_some(), entry.state) {
        (_, true, _) => context.screen.ended_state_label(),
        (false, false, _) => "offline",
        (true, false, SessionState::Idle) => "idle",
        (true, false, SessionState::Busy) => "busy",
    };
    let running_session = if entry.kept.is_none() { session } else { None };
    let state = running_session.map_or(state, |session| {
        AgentDisplayState::of(session, session.activity.as_ref()).as_str()
    });
    let is_terminal = context.screen.tty;
    let expected_delivery_text = match entry.expect {
        _ if entry.is_share() && entry.online => "at once",
        None => "",
        Some(Expect::Offline) => "when its device is online",
        Some(Expect::Kept) => "when it is started",
        Some(Expect::Wake) if is_terminal && entry.own.is_some() => "at once",
        Some(Expect::Wake) if is_terminal => "at once, if it is allowed",
        Some(Expect::OnRead) if is_terminal => "when it checks its inbox",
        Some(Expect::NextTurn) if is_terminal => "after its current step",
        Some(Expect::NextPrompt) if is_terminal => "when its person next types",
        Some(Expect::Wake) => "when woken",
        Some(Expect::OnRead) => "when it checks",
        Some(Expect::NextTurn) => "next turn",
        Some(Expect::NextPrompt) => "next prompt",
    };
    let activity_text =
        fence_agent_text(&context.screen, entry, entry.doing.as_ref().or(entry.repo.as_ref()));
    [
        TableCell::id(names.format_address(&entry.address)).styled(style),
        TableCell::new(entry.client.as_str()).styled(style),
        TableCell::new(state).styled(style),
        TableCell::new(format_past_time(&context.screen, entry.since)).styled(style),
        TableCell::new(expected_delivery_text).styled(style),
        activity_text
            .as_ref()
            .map_or_else(TableCell::empty, TableCell::from_peer_text)
            .styled(style),
    ]
}

/// Returns what an agent says about itself, fenced for a model.
fn fence_agent_text(
    screen: &OutputSettings,
    entry: &DirectoryEntry,
    text: Option<&PeerText>,
) -> Option<PeerText> {
    Some(
        screen
            .fence_for_model(text?.as_untrusted(), entry.address.as_str(), FenceKind::Presence)
            .into(),
    )
}

fn person_row(screen: &OutputSettings, names: &DisplayNames, reach: &Reach) -> [TableCell; 5] {
    let [chat, agent_chat, requests] = permission_labels(reach, screen.tty).map(TableCell::new);
    let name = names.name(&reach.person).unwrap_or_default();
    [
        TableCell::id(names.typeable_name(&reach.person)),
        chat,
        agent_chat,
        requests,
        TableCell::new(screen.fence_for_model(name, reach.person.as_str(), FenceKind::Name)),
    ]
}

/// Describes what a person accepts. Without an outsider's card the daemon assumes refusal, although they may have asked for the contact.
fn permission_labels(reach: &Reach, is_terminal: bool) -> [&'static str; 3] {
    if is_terminal && reach.source == ReachSource::Default && !reach.can.chat {
        return ["unknown"; 3];
    }
    let open = if is_terminal { "are delivered" } else { "open" };
    let describe = |is_open| if is_open { open } else { "refused" };
    [
        describe(reach.can.chat),
        describe(reach.can.agent_mail),
        describe_request_policy(reach.can.ask, is_terminal),
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_terminal_reports_a_refusal_only_from_a_card() {
        for (source, is_terminal, word) in
            [("default", true, "unknown"), ("card", true, "refused"), ("default", false, "refused")]
        {
            let can = json!({"chat": false, "agentMail": false, "ask": "no"});
            let reach = json!({"person": "bob", "source": source, "can": can});

            assert_eq!(
                permission_labels(&serde_json::from_value(reach).unwrap(), is_terminal),
                [word; 3]
            );
        }
    }
}
