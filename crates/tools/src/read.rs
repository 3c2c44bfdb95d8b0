//! `messaging_read`: one item, or one conversation.
//! Spec: §11 "read"

use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::{FenceKind, neutral};
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_ipc::call::{InboxGet, ItemRead, OutboxStatus, TaskGet};
use messaging_ipc::methods::inbox::{GetItem, InboxEntry, ItemRead as Item, OneSent, ReadItem};
use messaging_ipc::methods::task::Get;
use messaging_ipc::shapes::{A2aObject, ConsentClass, Content, InboxStage, TaskRole};
use serde::{Deserialize, Serialize};

use crate::arguments::ReadToolArgs;
use crate::error::ToolError;
use crate::fencing::{TextAuthor, from_of};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::{OutputBudget, fitting_prefix};
use crate::parts::{AuthoredParts, PartReadPosition};
use crate::results::mail::{DeliveryOutput, MessageHeader, MessageOutput};
use crate::results::tasks::SectionHeader;
use crate::results::{ItemOutput, Notes, ReadOutput};
use crate::{AgentTools, notes};

/// How much of each message part has been shown. A message read in chunks counts as read once all
/// of it has been shown.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct MessageReadProgress {
    messages: Vec<(Ulid, Vec<usize>)>,
}

/// The maximum bytes of the session's own sent text that a delivery status shows.
const MAX_SENT_TEXT_BYTES: usize = 4_000;
/// The maximum number of messages whose progress is tracked.
const MAX_TRACKED_MESSAGES: usize = 64;

impl MessageReadProgress {
    /// Records that a part was shown from `start` to `end`.
    fn record_shown(&mut self, id: &Ulid, part: usize, start: usize, end: usize) {
        let index = self.messages.iter().position(|(known, _)| known == id);
        let entry = match index {
            Some(index) => self.messages.get_mut(index),
            None => {
                if self.messages.len() >= MAX_TRACKED_MESSAGES {
                    self.messages.remove(0);
                }
                self.messages.push((*id, Vec::new()));
                self.messages.last_mut()
            }
        };
        if let Some((_, parts)) = entry {
            if parts.len() <= part {
                parts.resize(part.saturating_add(1), 0);
            }
            if let Some(reached) = parts.get_mut(part)
                && start <= *reached
            {
                *reached = end.max(*reached);
            }
        }
    }

    /// Whether every part of a message was shown to its end.
    fn is_fully_shown(&self, id: &Ulid, lengths: &[usize]) -> bool {
        let progress = self.messages.iter().find(|(known, _)| known == id);
        let parts = progress.map_or(&[][..], |(_, parts)| parts.as_slice());
        lengths.iter().enumerate().all(|(at, length)| parts.get(at).unwrap_or(&0) >= length)
    }
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn read(
        &self,
        session: &ToolSession,
        args: ReadToolArgs,
    ) -> Result<ReadOutput, ToolError> {
        let has_paging_args = args.part.is_some() || args.offset.is_some() || args.cursor.is_some();
        let has_conversation_args = args.thread.is_some()
            || args.before.is_some()
            || args.after.is_some()
            || args.limit.is_some();
        match (args.id.clone(), args.with.clone()) {
            (Some(reference), None) => {
                if has_conversation_args {
                    return Err(ToolError::invalid_field(
                        "with",
                        "required by thread, before, after and limit",
                    ));
                }
                let id = self.resolve("id", reference, &session.key, true).await?;
                if args.save {
                    return self.save(session, id).await.map(ReadOutput::Saved);
                }
                let start = start_position(&args)?;
                self.read_id(session, &id, start).await.map(ReadOutput::Item)
            }
            (None, Some(with)) => {
                if args.save {
                    return Err(ToolError::invalid_field("id", "required by save"));
                }
                if has_paging_args {
                    return Err(ToolError::invalid_field(
                        "id",
                        "required by part, offset and cursor",
                    ));
                }
                let resolved_address = self.resolve_address(with, session).await?;
                self.check_access(&resolved_address)?;
                self.read_conversation(session, resolved_address, &args).await
            }
            _ => Err(ToolError::invalid_field("id", "exactly one of id and with")),
        }
    }

    /// Renders one item from position `start`, and updates its read state.
    pub(crate) async fn read_id(
        &self,
        session: &ToolSession,
        id: &Ulid,
        start: PartReadPosition,
    ) -> Result<ItemOutput, ToolError> {
        let params = GetItem { key: session.key.clone(), id: *id, message: true };
        match self.call_daemon::<InboxGet>(&params).await {
            Ok(entry) => return self.read_message(session, entry, start).await,
            Err(error) if error.code == Code::NotFound => {}
            Err(error) => return Err(error),
        }

        let params = Get { key: session.key.clone(), task_id: *id, role: None };
        match self.call_daemon::<TaskGet>(&params).await {
            Ok(found) => {
                let task = &found.task;
                let consent_class =
                    self.request_consent_class(session, task.role, task.request_id).await?;
                let output = self.render_task(session, task, consent_class, start);
                // A note names a request by its task, so reading the whole task reads the request.
                let is_whole = start == PartReadPosition::default() && output.cursor.is_none();
                if is_whole && task.role == TaskRole::Executor {
                    self.mark_read(session, task.request_id).await;
                }
                return Ok(ItemOutput::Task(Box::new(output)));
            }
            Err(error) if error.code == Code::NotFound => {}
            Err(error) => return Err(error),
        }

        let params = ReadItem { key: session.key.clone(), id: *id };
        match self.call_daemon::<ItemRead>(&params).await? {
            Item::Sent { envelope_id, to, stage, code, waiting, history, message } => {
                let may_wait = waiting.is_some() || matches!(stage, Stage::Accepted | Stage::Held);
                let state = if may_wait {
                    self.call_daemon::<OutboxStatus>(&OneSent { id: envelope_id }).await.ok()
                } else {
                    None
                };
                let note = match (state.as_ref().and_then(notes::delay_note), &state) {
                    (Some(note), _) => note,
                    (None, Some(state)) if state.approved => {
                        notes::stage_note(Stage::Delivered, None)
                    }
                    _ => notes::stage_note(stage, code),
                };

                let text = message.as_ref().map(A2aObject::text).unwrap_or_default();
                let (prefix, is_whole) = fitting_prefix(&text, MAX_SENT_TEXT_BYTES);
                Ok(ItemOutput::Delivery(Box::new(DeliveryOutput {
                    id: envelope_id,
                    to,
                    stage,
                    code,
                    history,
                    waiting,
                    text: (!text.is_empty()).then(|| neutral(prefix)),
                    truncated: !is_whole,
                    notes: Notes::one(note),
                })))
            }
            // The item arrived between the two calls, so a retry will find it.
            Item::Received { .. } => {
                Err(ToolError::new(Code::Internal, "the item changed; read it again"))
            }
        }
    }

    async fn read_message(
        &self,
        session: &ToolSession,
        entry: InboxEntry,
        start: PartReadPosition,
    ) -> Result<ItemOutput, ToolError> {
        let item = &entry.item;
        let message = entry.message.unwrap_or_default();
        let from = from_of(&item.from).to_owned();

        let mut header = MessageHeader { r#type: item.kind, item: self.render_item(session, item) };
        if item.task_ended.is_none() {
            if message.typed_in().is_some() {
                // This replaces the note on steering, which says that an agent wrote the message.
                header.item.notes = Notes::one(notes::TYPED);
            }
            header.item.notes.extend(message.approved().map(notes::approval_note));
        }
        if item.consent != Some(ConsentClass::Own) {
            let automatic = if message.is_denial() { notes::DENIED } else { notes::AUTOMATIC };
            header.item.notes.extend(message.is_automatic().then_some(automatic));
            header.item.notes.extend(message.is_persons_answer().then_some(notes::BY_PERSON));
        }

        let mut pictures = Vec::new();
        if item.consent == Some(ConsentClass::Own) && start == PartReadPosition::default() {
            let note;
            (pictures, note) = self.load_pictures(session, item.id, &message).await;
            header.item.notes.extend(note);
        }

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        output_budget.reserve(&header);
        let section = AuthoredParts {
            lineage: crate::fencing::lineage(item),
            author: TextAuthor::Peer,
            from: &from,
            kind: FenceKind::Message,
            object: &message,
            header: SectionHeader::Empty {},
        };
        let page = self.render_page(&[section], start, &mut output_budget);

        let lengths: Vec<usize> =
            message
                .parts()
                .map(|(content, part)| {
                    if StoredFile::of_part(part).is_some() { 0 } else { shown_part_bytes(content) }
                })
                .collect();
        let is_fully_shown = {
            let mut state = self.state();
            let stop_position =
                page.next.unwrap_or(PartReadPosition { section: 1, ..PartReadPosition::default() });
            for (at, length) in lengths.iter().enumerate() {
                let is_first_part = at == start.part;
                let is_part_complete = stop_position.section > 0 || at < stop_position.part;
                let end = if is_part_complete {
                    *length
                } else if at == stop_position.part {
                    stop_position.offset
                } else {
                    0
                };
                if at >= start.part && end > 0 {
                    state.progress.record_shown(
                        &item.id,
                        at,
                        if is_first_part { start.offset } else { 0 },
                        end,
                    );
                }
            }
            state.progress.is_fully_shown(&item.id, &lengths)
        };

        let output = MessageOutput {
            header,
            pictures,
            parts: page.shown.into_iter().flat_map(|(_, parts)| parts).collect(),
            truncated: page.next.is_some(),
            cursor: page.next.map(PartReadPosition::cursor),
        };

        // Send the receipt only now that the result is built, and mark the message as read only if
        // all of it has been shown.
        if is_fully_shown {
            let params = ReadItem { key: session.key.clone(), id: item.id };
            self.call_daemon::<ItemRead>(&params).await?;
        } else if item.stage == InboxStage::Delivered {
            self.mark_handed_to_agent(session, vec![item.id]).await?;
        }
        Ok(ItemOutput::Message(Box::new(output)))
    }
}

/// Returns the start position that a call requests.
fn start_position(args: &ReadToolArgs) -> Result<PartReadPosition, ToolError> {
    let has_part_args = args.part.is_some() || args.offset.is_some();
    match &args.cursor {
        Some(_) if has_part_args => {
            Err(ToolError::invalid_field("cursor", "cannot be used with part or offset"))
        }
        Some(cursor) => PartReadPosition::parse(cursor)
            .ok_or_else(|| ToolError::invalid_field("cursor", "was not returned by this tool")),
        None => Ok(PartReadPosition {
            section: 0,
            part: args.part.map_or(0, |part| part.as_usize()),
            offset: args.offset.map_or(0, |offset| offset.as_usize()),
            as_of: 0,
        }),
    }
}

/// Returns the number of bytes shown for a complete part.
fn shown_part_bytes(content: Content<'_>) -> usize {
    match content {
        Content::Text(text) => text.len(),
        Content::Url(url) => url.len(),
        Content::Data(data) => messaging_core::json::print(data).len(),
        Content::Raw(raw) => messaging_core::b64::decode_standard(raw)
            .ok()
            .and_then(|bytes| String::from_utf8(bytes).ok())
            .map_or(0, |text| text.len()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_ranges_keep_a_message_from_counting_as_fully_read() {
        let id = Ulid::parse("01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
        let mut progress = MessageReadProgress::default();
        assert!(progress.is_fully_shown(&id, &[0, 0]));
        progress.record_shown(&id, 0, 0, 10);
        progress.record_shown(&id, 1, 50, 100);
        assert!(!progress.is_fully_shown(&id, &[10, 100]));
        progress.record_shown(&id, 1, 0, 60);
        assert!(!progress.is_fully_shown(&id, &[10, 100]));
        progress.record_shown(&id, 1, 60, 100);
        assert!(progress.is_fully_shown(&id, &[10, 100]));
        let memory = serde_json::to_value(&progress).unwrap();
        let recalled: MessageReadProgress = messaging_core::json::decode(&memory).unwrap();
        assert!(
            recalled.is_fully_shown(&id, &[10, 100]) && !recalled.is_fully_shown(&id, &[11, 100])
        );
    }
}
