//! `messaging agents read --follow`.

use std::collections::HashMap;
use std::slice;

use messaging_actions::names::DisplayNames;
use messaging_core::ids::Ulid;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::event::Event;
use messaging_ipc::methods::conv::{FindLines, Subscribe};
use messaging_ipc::methods::people::{AgentRead, ReadAgent};
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{ConvEntry, Direction};

use super::transcript::{self, AgentTranscriptEntry};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// The entries that were seen, each with the time of its last change.
#[derive(Default)]
struct SeenConversationEntries(HashMap<(Ulid, bool), Ms>);

impl SeenConversationEntries {
    /// Records an entry and returns its previous change time, or `None` if the entry is new.
    fn record_entry(&mut self, entry: &ConvEntry) -> Option<Ms> {
        let (ConvEntry::Mail { id, direction, .. } | ConvEntry::Task { id, direction, .. }) = entry;
        self.0.insert((*id, *direction == Direction::In), entry.changed_at())
    }
}

/// Prints the newest entries, then each new entry and each task update. Reconnects if the daemon
/// goes away.
pub(super) async fn follow<'c>(
    context: &'c CliContext,
    mut link: DaemonLink<'c>,
    params: ReadAgent,
) -> Result<CliOutput, CliError> {
    let mut seen_entries = SeenConversationEntries::default();
    let mut entry_limit = Some(params.limit.as_usize());
    let mut names = DisplayNames::default();

    loop {
        let entries =
            match fetch_changes(context, &link, &params, &mut seen_entries, entry_limit).await {
                Err(fault) if fault.is_daemon_unavailable() => {
                    link = context.connect_again().await?;
                    continue;
                }
                entries => entries?,
            };
        entry_limit = None;
        // Programs that read the JSON lines know only mail and tasks.
        for entry in entries.iter().filter(|entry| !(context.globals.json && entry.is_post())) {
            let json = entry.to_json();
            link.load_names(&mut names, &json).await;
            let screen = crate::terminal::screen::OutputSettings {
                now: messaging_runtime::clock::wall(),
                header: false,
                ..context.screen.clone()
            };
            if context
                .print_event(&json, &transcript::render(&screen, &names, slice::from_ref(entry)))
                .is_err()
            {
                return Ok(CliOutput::already_printed());
            }
        }

        loop {
            match link.events.next().await {
                Some(Event::Agent { agent }) if agent == params.agent => break,
                Some(Event::Conv { .. }) => break,
                Some(_) => {}
                None => {
                    link = context.connect_again().await?;
                    break;
                }
            }
        }
    }
}

/// Reports the entries with which [`follow`] starts.
pub(super) async fn report_latest_entries(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &ReadAgent,
) -> Result<CliOutput, CliError> {
    let mut seen_entries = SeenConversationEntries::default();
    let entries =
        fetch_changes(context, link, params, &mut seen_entries, Some(params.limit.as_usize()))
            .await?;
    let to_json = |is_post: bool| -> Vec<_> {
        entries
            .iter()
            .filter(|entry| entry.is_post() == is_post)
            .map(AgentTranscriptEntry::to_json)
            .collect()
    };
    let json = serde_json::json!({"entries": to_json(false), "posts": to_json(true)});
    let text =
        transcript::render(&context.screen, &link.fetch_display_names(&json).await, &entries);

    let note = (seen_entries.0.len() > entries.len()).then(|| {
        format!("Older messages are not shown: see `messaging agents read {}`.", params.agent)
    });
    Ok(CliOutput { note, ..CliOutput::new(json, text) })
}

/// Subscribes, then fetches new and changed entries, oldest first. On the first call, `most` limits
/// the number of entries.
async fn fetch_changes(
    context: &CliContext,
    link: &DaemonLink<'_>,
    params: &ReadAgent,
    seen: &mut SeenConversationEntries,
    most: Option<usize>,
) -> Result<Vec<AgentTranscriptEntry>, CliError> {
    link.call::<call::AgentsSubscribe>(&Nothing {}).await?;
    let mut page_params = ReadAgent { limit: Count::clamped(100), ..params.clone() };
    let mut conversations: Vec<_> = params.conversation.clone().into_iter().collect();
    if conversations.is_empty()
        && let AgentRead::Conversations { conversations: all } =
            link.call::<call::AgentsRead>(&page_params).await?
    {
        conversations.extend(all.into_iter().map(|one| one.conversation));
    }

    // Entries count as seen only once their full text is fetched, so a daemon restart in between
    // loses none.
    let mut updated_seen_entries = SeenConversationEntries(seen.0.clone());
    let mut changed_entries = Vec::new();
    for conversation in conversations {
        page_params.conversation = Some(conversation);
        page_params.before = None;
        while let AgentRead::Entries { entries, more, .. } =
            link.call::<call::AgentsRead>(&page_params).await?
        {
            page_params.before = entries.first().map(ConvEntry::cursor);
            let mut needs_next_page = more && most.is_none();
            for entry in entries {
                let previous_change_time = updated_seen_entries.record_entry(&entry);
                needs_next_page &= previous_change_time.is_none();
                if previous_change_time != Some(entry.changed_at()) {
                    changed_entries.push(entry);
                }
            }
            if !needs_next_page {
                break;
            }
        }
    }

    changed_entries.sort_by_key(|entry| (entry.changed_at(), entry.cursor().id));
    changed_entries.drain(..changed_entries.len().saturating_sub(most.unwrap_or(usize::MAX)));
    let mut full_entries = transcript::fetch_full_entries(context, link, &changed_entries).await?;

    if params.conversation.is_none() {
        // A removed device refuses the subscription, and posts nothing new.
        let _ = link.call::<call::ConvSubscribe>(&Subscribe::default()).await;
        let mut posts = link.find_chat_lines(&FindLines::of_agent(params.agent.clone())).await;
        posts.retain(|line| updated_seen_entries.0.insert((line.id, false), line.at).is_none());
        posts.truncate(most.unwrap_or(usize::MAX));
        full_entries.extend(posts.into_iter().rev().map(AgentTranscriptEntry::of_post));
        full_entries.sort_by_key(AgentTranscriptEntry::changed_at);
    }

    *seen = updated_seen_entries;
    Ok(full_entries)
}
