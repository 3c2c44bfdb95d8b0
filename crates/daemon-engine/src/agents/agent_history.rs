//! Lists the mail that a session sent and received, with one entry for each of its tasks.
//! Spec: §8.2 "conv.read", "Your agents"
//!
//! Reading the history changes no stage and sends no receipt.

use messaging_core::ids::{PersonId, SessionName};
use messaging_core::peer_text::PeerText;
use messaging_ipc::shapes::{ConvEntry, Direction, TaskRole};
use messaging_store::{StoreError, StoreReader};

use crate::clients::views;
use crate::store::agent_history::{self, AgentHistoryRange, AgentHistoryRow, AgentHistorySource};
use crate::store::mail_copies;
use crate::store::sessions::SessionId;
use crate::store::{inbox, tasks};

/// Returns a page of a conversation, oldest first, and whether more entries follow in the paging
/// direction.
pub(crate) fn page(
    view: &StoreReader<'_>,
    sessions: &[SessionId],
    peer: (&PersonId, &SessionName),
    part: AgentHistoryRange<'_>,
    limit: usize,
) -> Result<(Vec<ConvEntry>, bool), StoreError> {
    // One extra row shows whether there is another page.
    let mut found = Vec::new();
    for session in sessions {
        found.extend(agent_history::entries(view, *session, peer, part, limit + 1)?);
    }
    match part {
        AgentHistoryRange::After(..) => found.sort_by_key(|entry| (entry.at, entry.id)),
        _ => found.sort_by_key(|entry| std::cmp::Reverse((entry.at, entry.id))),
    }

    let has_more = found.len() > limit;
    found.truncate(limit);
    if !matches!(part, AgentHistoryRange::After(..)) {
        found.reverse();
    }
    let mut entries = Vec::with_capacity(found.len());
    for found in &found {
        entries.push(load_entry(view, found)?.ok_or(StoreError::Corrupt)?);
    }
    Ok((entries, has_more))
}

fn load_entry(
    view: &StoreReader<'_>,
    entry: &AgentHistoryRow,
) -> Result<Option<ConvEntry>, StoreError> {
    match entry.source {
        AgentHistorySource::Inbox => {
            Ok(inbox::by_id(view, &entry.id)?.map(|row| ConvEntry::Mail {
                id: row.id,
                at: row.arrived_at,
                direction: Direction::In,
                peer: views::peer(
                    &row.from_person,
                    row.from_device,
                    &row.from_label,
                    row.from_agent.as_ref(),
                ),
                preview: Some(PeerText::new(row.preview)),
                attachments: Some(row.attachments),
                stage: row.stage,
                code: None,
                message_id: PeerText::new(row.message_id),
                context_id: PeerText::new(row.context_id),
                reply_to: row.reply_to,
            }))
        }
        AgentHistorySource::Sent => {
            Ok(mail_copies::message(view, &entry.id)?.map(|row| ConvEntry::Mail {
                id: row.id,
                at: row.ts,
                direction: Direction::Out,
                peer: views::peer(
                    &row.to_person,
                    row.to_device,
                    &row.to_label,
                    row.to_agent.as_ref(),
                ),
                preview: None,
                attachments: None,
                stage: row.stage,
                code: row.code,
                message_id: PeerText::new(row.message_id),
                context_id: PeerText::new(row.context_id),
                reply_to: row.reply_to,
            }))
        }
        AgentHistorySource::Task(role) => {
            let Some(task) = &entry.task else { return Ok(None) };
            Ok(tasks::get(view, task, role)?.map(|row| ConvEntry::Task {
                id: row.request_id,
                at: row.created_at,
                direction: match role {
                    TaskRole::Requester => Direction::Out,
                    TaskRole::Executor => Direction::In,
                },
                role,
                peer: views::peer(
                    &row.peer_person,
                    row.peer_device,
                    &row.peer_label,
                    Some(&row.peer_agent),
                ),
                title: PeerText::new(row.title),
                state: row.state,
                updated_at: row.updated_at,
            }))
        }
    }
}
