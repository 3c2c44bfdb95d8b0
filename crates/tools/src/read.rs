//! `messaging_read`: one item, or one conversation.
//! Spec: §11 "read"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::{FenceKind, neutral};
use messaging_core::random::Random;
use messaging_core::stage::Stage;
use messaging_ipc::current::call::{InboxGet, ItemRead, OutboxStatus, TaskGet};
use messaging_ipc::params::inbox::{GetItem, OneSent, ReadItem};
use messaging_ipc::params::task::Get;
use messaging_ipc::results::inbox::{InboxEntry, ItemRead as Item};
use messaging_ipc::shapes::{A2aObject, Content, InboxStage, TaskRole};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::arguments::ReadToolArgs;
use crate::error::ToolError;
use crate::fencing::{TextAuthor, from_of, insert_if_some};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::{OutputBudget, fitting_prefix};
use crate::parts::{AuthoredParts, PartReadPosition};
use crate::{AgentTools, notes};

/// How much of each message part has been shown. A message read in chunks counts as read once all
/// of it has been shown.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct MessageReadProgress {
    messages: Vec<(Ulid, Vec<usize>)>,
}

/// The maximum bytes of the session's own sent text that a delivery status shows.
const OWN: usize = 4_000;
/// The maximum number of messages whose progress is tracked.
const MESSAGES: usize = 64;

impl MessageReadProgress {
    /// Records that a part was shown from `start` to `end`.
    fn record_shown(&mut self, id: &Ulid, part: usize, start: usize, end: usize) {
        let index = self.messages.iter().position(|(known, _)| known == id);
        let entry = match index {
            Some(index) => self.messages.get_mut(index),
            None => {
                if self.messages.len() >= MESSAGES {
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
        asked: ReadToolArgs,
    ) -> Result<Value, ToolError> {
        let has_paging_args =
            asked.part.is_some() || asked.offset.is_some() || asked.cursor.is_some();
        let has_conversation_args = asked.thread.is_some()
            || asked.before.is_some()
            || asked.after.is_some()
            || asked.limit.is_some();
        match (asked.id.clone(), asked.with.clone()) {
            (Some(reference), None) => {
                if has_conversation_args {
                    return Err(ToolError::invalid_field(
                        "with",
                        "required by thread, before, after and limit",
                    ));
                }
                let id = self.resolve("id", reference, &session.key, true).await?;
                if asked.save {
                    return self.save(session, id).await;
                }
                let start = start_position(&asked)?;
                self.read_id(session, &id, start).await
            }
            (None, Some(with)) => {
                if asked.save {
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
                self.read_conversation(session, resolved_address, &asked).await
            }
            _ => Err(ToolError::invalid_field("id", "exactly one of id and with")),
        }
    }

    /// Renders one item from position `start`, and updates its read state. That may guard the turn.
    pub(crate) async fn read_id(
        &self,
        session: &ToolSession,
        id: &Ulid,
        start: PartReadPosition,
    ) -> Result<Value, ToolError> {
        let rules = self.link().release(*id).await?;
        let mut rendered_item = self.read_released(session, id, start).await?;

        if let Some((rules, members)) = rules.zip(rendered_item.as_object_mut()) {
            let existing_note = members.get("note").and_then(Value::as_str).unwrap_or_default();
            members.insert("note".into(), format!("{existing_note} {rules}").trim_start().into());
        }
        Ok(rendered_item)
    }

    async fn read_released(
        &self,
        session: &ToolSession,
        id: &Ulid,
        start: PartReadPosition,
    ) -> Result<Value, ToolError> {
        let params = GetItem { key: session.key.clone(), id: *id, message: true };
        match self.call_daemon::<InboxGet>(&params).await {
            Ok(entry) => return self.message(session, entry, start).await,
            Err(error) if error.code == Code::NotFound => {}
            Err(error) => return Err(error),
        }

        let params = Get { key: session.key.clone(), task_id: *id, role: None };
        match self.call_daemon::<TaskGet>(&params).await {
            Ok(found) => {
                let task = &found.task;
                let consent_class =
                    self.request_consent_class(session, task.role, task.request_id).await?;
                let output_fields = self.render_task(session, task, consent_class, start);
                // A note names a request by its task, so reading the whole task reads the request.
                let is_whole =
                    start == PartReadPosition::default() && output_fields.get("cursor").is_none();
                if is_whole && task.role == TaskRole::Executor {
                    self.mark_read(session, task.request_id).await;
                }
                return Ok(output_fields);
            }
            Err(error) if error.code == Code::NotFound => {}
            Err(error) => return Err(error),
        }

        let params = ReadItem { key: session.key.clone(), id: *id };
        match self.call_daemon::<ItemRead>(&params).await? {
            Item::Sent { envelope_id, to, stage, code, waiting, history, message } => {
                let history: Vec<Value> = history
                    .iter()
                    .map(|step| {
                        let mut shown = Map::new();
                        shown.insert("stage".into(), json!(step.stage));
                        insert_if_some(&mut shown, "code", step.code.map(Code::as_str));
                        shown.insert("at".into(), step.at.0.into());
                        Value::Object(shown)
                    })
                    .collect();
                let mut shown = Map::new();
                shown.insert("kind".into(), "delivery".into());
                shown.insert("id".into(), envelope_id.as_str().into());
                shown.insert("to".into(), to.into());
                shown.insert("stage".into(), json!(stage));
                insert_if_some(&mut shown, "code", code.map(Code::as_str));
                shown.insert("history".into(), history.into());
                insert_if_some(&mut shown, "waiting", waiting.map(|waiting| json!(waiting)));
                let may_wait = waiting.is_some() || matches!(stage, Stage::Accepted | Stage::Held);
                let state = if may_wait {
                    self.call_daemon::<OutboxStatus>(&OneSent { id: envelope_id }).await.ok()
                } else {
                    None
                };
                let note = match state {
                    state if waiting.is_some() => {
                        notes::deferred_by_relay(state.and_then(|state| state.delay))
                    }
                    Some(state) if state.held_for.is_some() => notes::HELD_HERE.to_owned(),
                    Some(state) if state.approved => notes::stage_note(Stage::Delivered, None),
                    _ => notes::stage_note(stage, code),
                };
                shown.insert("note".into(), note.into());
                let text = message.as_ref().map(A2aObject::text).filter(|text| !text.is_empty());
                if let Some(text) = text {
                    let (start, whole) = fitting_prefix(&text, OWN);
                    shown.insert("text".into(), neutral(start).into());
                    insert_if_some(&mut shown, "truncated", (!whole).then_some(true));
                }
                Ok(Value::Object(shown))
            }
            // The item arrived between the two calls, so a retry will find it.
            Item::Received { .. } => {
                Err(ToolError::new(Code::Internal, "the item changed; read it again"))
            }
        }
    }

    async fn message(
        &self,
        session: &ToolSession,
        entry: InboxEntry,
        start: PartReadPosition,
    ) -> Result<Value, ToolError> {
        let item = &entry.item;
        let message = entry.message.unwrap_or_default();
        let from = from_of(&item.from).to_owned();

        let mut fields = self.render_item(session, item);
        // The parts already include the preview's text.
        fields.remove("preview");
        if message.typed_in().is_some() && item.task_ended.is_none() {
            fields.insert("note".into(), notes::TYPED.into());
        }
        if item.task_ended.is_none() {
            insert_if_some(&mut fields, "note", message.approved().map(notes::approval_note));
        }
        // Move the item's kind to `type`, because `kind` names the kind of result here.
        let kind = fields.insert("kind".into(), "message".into());
        fields.insert("type".into(), kind.unwrap_or_default());

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        output_budget.reserve(&Value::Object(fields.clone()));
        let section = AuthoredParts {
            lineage: crate::fencing::lineage(item),
            author: TextAuthor::Peer,
            from: &from,
            kind: FenceKind::Message,
            object: &message,
            beside: Map::new(),
        };
        let page = self.render_page(&[section], start, &mut output_budget);

        let lengths: Vec<usize> = message
            .parts()
            .map(|(content, part)| {
                if messaging_core::file::StoredFile::of_part(part).is_some() {
                    0
                } else {
                    shown_part_bytes(content)
                }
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

        let parts: Vec<Value> = page.shown.into_iter().flat_map(|(_, parts)| parts).collect();
        fields.insert("parts".into(), parts.into());
        if let Some(next) = page.next {
            fields.insert("truncated".into(), true.into());
            fields.insert("cursor".into(), next.cursor().into());
        }

        // Send the receipt only now that the result is built, and mark the message as read only if
        // all of it has been shown.
        if is_fully_shown {
            let params = ReadItem { key: session.key.clone(), id: item.id };
            self.call_daemon::<ItemRead>(&params).await?;
        } else if item.stage == InboxStage::Delivered {
            self.mark_handed_to_agent(session, vec![item.id]).await?;
        }
        Ok(Value::Object(fields))
    }
}

/// Returns the start position that a call requests.
fn start_position(asked: &ReadToolArgs) -> Result<PartReadPosition, ToolError> {
    let has_part_args = asked.part.is_some() || asked.offset.is_some();
    match &asked.cursor {
        Some(_) if has_part_args => {
            Err(ToolError::invalid_field("cursor", "cannot be used with part or offset"))
        }
        Some(cursor) => PartReadPosition::parse(cursor)
            .ok_or_else(|| ToolError::invalid_field("cursor", "was not returned by this tool")),
        None => Ok(PartReadPosition {
            section: 0,
            part: asked.part.map_or(0, |part| part.as_usize()),
            offset: asked.offset.map_or(0, |offset| offset.as_usize()),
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
