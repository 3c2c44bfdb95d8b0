//! `messaging agents read`.
//! Spec: §11

mod follow;
mod transcript;

use std::borrow::Borrow as _;
use std::collections::BTreeSet;

use clap_complete::ArgValueCompleter;
use messaging_actions::action::list_outcomes;
use messaging_actions::calls::dismiss_outcomes;
use messaging_actions::content::show_approved_as_delivered;
use messaging_actions::exchange::in_order_of_writing;
use messaging_actions::wording::count_with_noun;
use messaging_core::ids::{PersonId, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::exchange::{ExchangeStep, OpenExchange};
use messaging_ipc::methods::people::{AgentRead, ListAgents, ReadAgent};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Conversation, Count, Target};
use messaging_ipc::shapes::{ConvEntry, EntryCursor};
use messaging_runtime::program::quoted;

use self::transcript::AgentTranscriptEntry;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::mail::last_read;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time, safe_line};

/// Show an agent's conversations, or the messages in one
///
/// Without WITH, lists the conversations. With WITH, shows the full messages and tasks in both directions, oldest
/// first. --follow keeps running and prints new entries, from every conversation if WITH is omitted; with --json, it
/// prints one entry per line. Nothing is marked as read for the agent.
///
/// Examples:
///   messaging agents read api
///   messaging agents read api --follow
///   messaging agents read api bob/web -n 100
///   messaging agents read api bob/web --before 1767225600000:01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///
/// See also: messaging agents list, messaging inbox
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AgentsReadArgs {
    /// Name of your agent
    #[arg(value_name = "AGENT", add = ArgValueCompleter::new(complete::own_agents))]
    agent: SessionName,
    /// Show the conversation with this agent: <person>/<agent> or me/<agent>
    #[arg(value_name = "WITH", add = ArgValueCompleter::new(complete::recipients))]
    with: Option<String>,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=100))]
    limit: u64,
    /// Show entries before this one (printed at the end of the previous page)
    #[arg(long, value_name = "AT:ID", requires = "with", value_parser = parse_cursor)]
    before: Option<EntryCursor>,
    /// Keep running and print new messages
    #[arg(short = 'f', long, conflicts_with = "before")]
    follow: bool,
    /// Show the latest messages of all its conversations
    #[arg(long, conflicts_with = "with")]
    messages: bool,
}

fn parse_cursor(text: &str) -> Result<EntryCursor, &'static str> {
    const DUE: &str = "<at>:<id>, as the note under a page names it";
    let (at, id) = text.split_once(':').ok_or(DUE)?;
    Ok(EntryCursor {
        at: at.parse().map(Ms).map_err(|_| DUE)?,
        id: Ulid::parse(id).map_err(|_| DUE)?,
    })
}

impl AgentsReadArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let peer_filter = match &self.with {
            Some(with) => Some(CliRecipient::parse_agent(context, with).await?),
            None => None,
        };
        let link = context.connect().await?;
        let conversation = match peer_filter {
            Some(peer_filter) => Some(resolve_conversation(peer_filter, &link).await?),
            None => None,
        };

        let limit = Count::clamped(self.limit);
        let params = ReadAgent { agent: self.agent, conversation, before: self.before, limit };
        if self.follow {
            return follow::follow(context, link, params).await;
        }

        if self.messages {
            return follow::report_latest_entries(context, &link, &params).await;
        }

        let mut entry_page = link.call::<call::AgentsRead>(&params).await?;
        if let AgentRead::Entries { entries, .. } = &mut entry_page
            && context.screen.tty
            && !context.globals.json
        {
            show_approved_as_delivered(link.borrow(), entries).await;
        }
        let names = link.fetch_display_names(&entry_page).await;
        let report =
            |table: &OutputTable| CliOutput::of(&entry_page, table.render(&context.screen));
        match &entry_page {
            AgentRead::Conversations { conversations } => {
                let mut table = OutputTable::new(&["WITH", "UNREAD", "LAST"], "No messages.");
                for one in conversations {
                    table.add_row([
                        TableCell::id(names.format_conversation(&one.conversation)),
                        TableCell::new(one.unread.to_string()),
                        TableCell::new(format_past_time(&context.screen, one.last_at)),
                    ]);
                }
                Ok(report(&table))
            }
            AgentRead::Entries { entries, more, .. } => {
                // A program takes its next cursor from the first entry.
                let shown = if context.prints_for_person() {
                    in_order_of_writing(entries)
                } else {
                    entries.clone()
                };
                let full_entries = transcript::fetch_full_entries(context, &link, &shown).await?;
                if context.prints_for_person() {
                    note_shown_outcomes(context, &link, entries).await;
                }
                let mut report = CliOutput::of(
                    &entry_page,
                    transcript::render(&context.screen, &names, &full_entries),
                );
                if let Some(listed) = report.json.get_mut("entries") {
                    *listed = full_entries.iter().map(AgentTranscriptEntry::to_json).collect();
                }
                Ok(match entries.first() {
                    Some(first) if *more => {
                        let EntryCursor { at, id } = first.cursor();
                        report.with_note(format!("More results: --before {at}:{id}"))
                    }
                    _ => report,
                })
            }
        }
    }
}

/// Takes the answers and denials that the person now sees off their list.
async fn note_shown_outcomes(context: &CliContext, link: &DaemonLink<'_>, entries: &[ConvEntry]) {
    let ids = list_outcomes(entries.iter());
    if let Some(id) = ids.last() {
        last_read::record(context, *id);
    }
    // A full disk must not keep the person from reading.
    let _ = dismiss_outcomes(link.borrow(), &ids).await;
}

async fn resolve_conversation(
    with: CliRecipient,
    link: &DaemonLink<'_>,
) -> Result<Conversation, CliError> {
    match with.resolve(link).await? {
        Target::Agent(address) => {
            Ok(Conversation::Agent { person: address.person, agent: address.session })
        }
        Target::Person(_) | Target::Channel(_) => Err(CliError::usage(
            "expected an agent, but the address is a person or a channel",
            "use <person>/<agent>; `messaging chat` shows people and channels.",
        )),
    }
}

/// Adds to a chat the latest mail between that person and this device's agents and mailboxes.
pub(in crate::commands) async fn with_mail_of(
    context: &CliContext,
    person: &PersonId,
    mut chat: CliOutput,
) -> Result<CliOutput, CliError> {
    const SHOWN: u64 = 30;

    let link = context.connect().await?;
    let agents = link.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
    let mut sections = Vec::new();
    for agent in agents.iter().map(|agent| &agent.agent).collect::<BTreeSet<_>>() {
        let mut params = ReadAgent {
            agent: agent.clone(),
            conversation: None,
            before: None,
            limit: Count::clamped(100),
        };
        let AgentRead::Conversations { conversations } =
            link.call::<call::AgentsRead>(&params).await?
        else {
            continue;
        };
        for listed in conversations {
            params.limit = Count::clamped(SHOWN);
            params.conversation = Some(listed.conversation.clone());
            if matches!(&params.conversation, Some(Conversation::Agent { person: other, .. }) if other == person)
                && let AgentRead::Entries { entries, more, .. } =
                    link.call::<call::AgentsRead>(&params).await?
            {
                let names = link.fetch_display_names(&entries).await;
                let with = safe_line(&names.format_conversation(&listed.conversation));
                let mut text = format!("{} and {with}:\n", context.screen.format_own_agent(agent));
                let shown = in_order_of_writing(&entries);
                let full_entries = transcript::fetch_full_entries(context, &link, &shown).await?;
                text += &transcript::render(&context.screen, &names, &full_entries);
                if more && let Some(EntryCursor { at, id }) = entries.first().map(ConvEntry::cursor)
                {
                    text += &format!(
                        "Older messages are not shown. To see them, run:\n\
                         messaging agents read {agent} {} --before {at}:{id}\n\n",
                        quoted(&with)
                    );
                }
                sections.push((listed.last_at, text));
            }
        }
    }

    sections.sort();
    if !sections.is_empty() && chat.json["lines"].as_array().is_some_and(Vec::is_empty) {
        chat.text.clear();
        // No chat is shown, so `reply` need not warn about one.
        let _ = std::fs::remove_file(context.home()?.join(crate::mail::last_chat::FILE));
    } else if !sections.is_empty() {
        chat.text = format!("Chat:\n{}\n", chat.text);
    }
    chat.text.extend(sections.into_iter().map(|(_, text)| text));

    let exchanges = link.call::<call::AgentsAttention>(&Nothing {}).await?.exchanges;
    let is_left_out = |open: &&OpenExchange| {
        open.peer.person == *person && open.next_step() == Some(ExchangeStep::Allow)
    };
    let count = exchanges.iter().filter(is_left_out).count();
    if count > 0 {
        let requests = count_with_noun(count as u64, "request");
        chat.text += &format!("Not shown: {requests} for you, in `messaging request list`.\n");
    }
    Ok(chat)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_parses_as_a_time_and_an_id() {
        let read = parse_cursor("5:01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
        assert_eq!((read.at, read.id.to_string().as_str()), (Ms(5), "01ARZ3NDEKTSV4RRFFQ69G5FAV"));
        for bad in ["", "5", "5:", ":01ARZ3NDEKTSV4RRFFQ69G5FAV", "x:01ARZ3NDEKTSV4RRFFQ69G5FAV"] {
            assert!(parse_cursor(bad).is_err(), "{bad}");
        }
    }
}
