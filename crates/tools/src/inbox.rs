//! `messaging_inbox`: lists the session's incoming mail and task requests.
//! Spec: §11 "inbox"

use messaging_core::bounded::List;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::{AFTER_STEER, FenceKind, fence_with};
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_core::{b64, json as wire};
use messaging_ipc::current::call::{InboxAck, InboxList};
use messaging_ipc::latest::GuardedMail;
use messaging_ipc::params::inbox::{Ack, AckStage, ListItems};
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{EntryCursor, InboxItem, InboxStage, Kinship};
use serde_json::{Map, Value, json};

use crate::address::ResolvedToolAddress;
use crate::arguments::{InboxToolArgs, state_word};
use crate::error::ToolError;
use crate::fencing::{consent_of, from_of, insert_if_some, lineage};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;
use crate::{AgentTools, notes};

/// The maximum number of daemon pages that one call searches for items from one sender.
const PAGES: usize = 10;

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn inbox(
        &self,
        session: &ToolSession,
        asked: InboxToolArgs,
    ) -> Result<Value, ToolError> {
        let from = match asked.from {
            Some(from) => Some(self.resolve_address(from, session).await?),
            None => None,
        };
        if matches!(from, Some(ResolvedToolAddress::Channel(_))) {
            return Err(ToolError::invalid_field("from", "a person or an agent"));
        }
        let mut before =
            asked.cursor.as_ref().map(|cursor| parse_entry_cursor("cursor", cursor)).transpose()?;

        // Reset the flag that marks unreported arrivals before listing, so that anything that
        // arrives later sets it again.
        self.mark_unread_reported();
        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut items = Vec::new();
        let mut shown_ids = Vec::new();
        let mut has_more = true;
        let mut unread = 0;
        'pages: for _ in 0..PAGES {
            let params = ListItems {
                key: session.key.clone(),
                unread_only: asked.unread,
                limit: Count::clamped(if from.is_some() { 200 } else { asked.limit.value() }),
                before: before.clone(),
            };
            let page = self.call_daemon::<InboxList>(&params).await?;
            unread = page.unread;
            has_more = page.more;
            for item in &page.items {
                let matches_sender = from.as_ref().is_none_or(|from| is_from(item, from));
                if matches_sender {
                    let rendered_item = Value::Object(self.render_item(session, item));
                    if items.len() >= asked.limit.as_usize()
                        || !output_budget.reserve(&rendered_item)
                    {
                        has_more = true;
                        break 'pages;
                    }
                    items.push(rendered_item);
                    if item.stage == InboxStage::Delivered
                        && item.preview.as_untrusted() != GuardedMail::WITHHELD
                    {
                        shown_ids.push(item.id);
                    }
                }
                before = Some(EntryCursor { at: item.at, id: item.id });
            }
            if from.is_none() || !has_more || page.items.is_empty() {
                break;
            }
        }

        self.mark_handed_to_agent(session, shown_ids).await?;
        let mut answer = Map::new();
        answer.insert("items".into(), items.into());
        answer.insert("unread".into(), unread.into());
        answer.insert("more".into(), has_more.into());
        if has_more {
            insert_if_some(&mut answer, "cursor", before.map(|at| cursor_of(&at)));
        }
        Ok(Value::Object(answer))
    }

    /// Acknowledges items as handed to the agent. Pass only items that a finished tool result
    /// shows.
    pub(crate) async fn mark_handed_to_agent(
        &self,
        session: &ToolSession,
        ids: Vec<Ulid>,
    ) -> Result<(), ToolError> {
        for some in ids.chunks(100) {
            if let Ok(ids) = List::new(some.to_vec()) {
                let params = Ack { key: session.key.clone(), ids, stage: AckStage::HandedToAgent };
                self.call_daemon::<InboxAck>(&params).await?;
            }
        }
        Ok(())
    }

    /// Marks an item as read, because the agent answered it or ended its task. Errors are ignored.
    pub(crate) async fn mark_read(&self, session: &ToolSession, id: Ulid) {
        if let Ok(ids) = List::new(vec![id]) {
            let params = Ack { key: session.key.clone(), ids, stage: AckStage::Read };
            // The item may be gone, or never have been in this inbox.
            let _ = self.call_daemon::<InboxAck>(&params).await;
        }
    }

    /// Renders an inbox item's fields.
    pub(crate) fn render_item(
        &self,
        session: &ToolSession,
        item: &InboxItem,
    ) -> Map<String, Value> {
        let from = from_of(&item.from);
        let mut fields = Map::new();
        fields.insert("id".into(), item.id.as_str().into());
        fields.insert("kind".into(), json!(item.kind));
        fields.insert("from".into(), self.render_peer(&item.from));
        let preview = fence_with(
            item.preview.as_untrusted(),
            from,
            FenceKind::Preview,
            lineage(item),
            &mut *self.rng(),
        );
        fields.insert("preview".into(), preview.into());
        fields.insert("attachments".into(), item.attachments.into());
        let consent = consent_of(session, &item.from.person, item.consent);
        fields.insert("consent".into(), consent);
        fields.insert("stage".into(), json!(item.stage));
        fields.insert("messageId".into(), self.render_a2a_id(&item.message_id, from).into());
        fields.insert("contextId".into(), self.render_a2a_id(&item.context_id, from).into());
        insert_if_some(&mut fields, "taskId", item.task_id.as_ref().map(Ulid::as_str));
        if let Some(state) = item.task_ended {
            fields.insert("state".into(), state_word(state).into());
            fields.insert("note".into(), notes::ENDED.into());
        }
        insert_if_some(&mut fields, "relation", item.relation.map(Kinship::as_str));
        insert_if_some(&mut fields, "steerKey", item.steer_key.as_deref());
        if item.steer_key.is_some() && item.task_ended.is_none() {
            fields.insert("note".into(), AFTER_STEER.into());
        }
        insert_if_some(&mut fields, "requireReply", item.require_reply);
        insert_if_some(&mut fields, "flags", (!item.flags.is_empty()).then(|| json!(item.flags)));
        insert_if_some(&mut fields, "replyTo", item.reply_to.as_ref().map(Ulid::as_str));
        fields.insert("at".into(), item.at.0.into());
        insert_if_some(
            &mut fields,
            "chain",
            self.render_delegation_chain(item.chain.as_ref(), from),
        );
        fields
    }
}

fn is_from(item: &InboxItem, from: &ResolvedToolAddress) -> bool {
    match from {
        ResolvedToolAddress::Own(person) | ResolvedToolAddress::Person(person) => {
            item.from.person == *person
        }
        ResolvedToolAddress::Agent(address) => {
            item.from.person == address.person
                && item.from.agent.as_ref() == Some(&address.session)
                && address.label.as_ref().is_none_or(|label| *label == item.from.label)
        }
        ResolvedToolAddress::Channel(_) => false,
    }
}

/// Encodes an entry's position as a cursor.
pub(crate) fn cursor_of(at: &EntryCursor) -> String {
    b64::encode(wire::print(&json!({"at": at.at.0, "id": at.id.as_str()})).as_bytes())
}

/// Decodes a cursor into an entry's position.
pub(crate) fn parse_entry_cursor(field: &str, cursor: &str) -> Result<EntryCursor, ToolError> {
    let decode_cursor = || {
        let bytes = b64::decode(cursor).ok()?;
        let value = wire::parse(&bytes, 256).ok()?;
        Some(EntryCursor {
            at: Ms(value.get("at")?.as_u64()?),
            id: Ulid::parse(value.get("id")?.as_str()?).ok()?,
        })
    };
    decode_cursor().ok_or_else(|| ToolError::invalid_field(field, "was not returned by this tool"))
}
