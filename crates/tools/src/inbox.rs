//! `messaging_inbox`: lists the session's incoming mail and task requests.
//! Spec: §11 "inbox"

use messaging_core::bounded::List;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::{AFTER_STEER, FenceKind, fence_with};
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_core::{b64, json as wire};
use messaging_ipc::call::{InboxAck, InboxList};
use messaging_ipc::methods::inbox::{Ack, AckStage, ListItems};
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{EntryCursor, InboxItem, InboxStage};

use crate::address::ResolvedToolAddress;
use crate::arguments::{InboxToolArgs, state_word};
use crate::error::ToolError;
use crate::fencing::{consent_of, from_of, lineage};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;
use crate::results::mail::{InboxOutput, InboxRow, ReceivedItem};
use crate::results::{Notes, to_json};
use crate::{AgentTools, notes};

/// The maximum number of daemon pages that one call searches for items from one sender.
const MAX_PAGES: usize = 10;

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn inbox(
        &self,
        session: &ToolSession,
        args: InboxToolArgs,
    ) -> Result<InboxOutput, ToolError> {
        let from = match args.from {
            Some(from) => Some(self.resolve_address(from, session).await?),
            None => None,
        };
        if matches!(from, Some(ResolvedToolAddress::Channel(_))) {
            return Err(ToolError::invalid_field("from", "a person or an agent"));
        }
        let mut before =
            args.cursor.as_ref().map(|cursor| parse_entry_cursor("cursor", cursor)).transpose()?;

        // Reset the flag that marks unreported arrivals before listing, so that anything that
        // arrives later sets it again.
        self.mark_unread_reported();
        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut items = Vec::new();
        let mut shown_ids = Vec::new();
        let mut has_more = true;
        let mut unread = 0;
        'pages: for _ in 0..MAX_PAGES {
            let params = ListItems {
                key: session.key.clone(),
                unread_only: args.unread,
                limit: Count::clamped(if from.is_some() { 200 } else { args.limit.value() }),
                by_writing: false,
                id_suffix: None,
                before: before.clone(),
            };
            let page = self.call_daemon::<InboxList>(&params).await?;
            unread = page.unread;
            has_more = page.more;
            for item in &page.items {
                let matches_sender = from.as_ref().is_none_or(|from| is_from(item, from));
                if matches_sender {
                    let rendered_item = self.render_inbox_row(session, item);
                    if items.len() >= args.limit.as_usize()
                        || !output_budget.reserve(&rendered_item)
                    {
                        has_more = true;
                        break 'pages;
                    }
                    items.push(rendered_item);
                    if item.stage == InboxStage::Delivered {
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
        let cursor = if has_more { before.as_ref().map(cursor_of) } else { None };
        Ok(InboxOutput { items, unread, more: has_more, cursor })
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

    fn render_inbox_row(&self, session: &ToolSession, item: &InboxItem) -> InboxRow {
        let preview = fence_with(
            item.preview.as_untrusted(),
            from_of(&item.from),
            FenceKind::Preview,
            lineage(item),
            &mut *self.rng(),
        );
        InboxRow { kind: item.kind, preview, item: self.render_item(session, item) }
    }

    /// Renders an inbox item without its text.
    pub(crate) fn render_item(&self, session: &ToolSession, item: &InboxItem) -> ReceivedItem {
        let from = from_of(&item.from);
        let notes = match (item.task_ended, &item.steer_key) {
            (Some(_), _) => Notes::one(notes::ENDED),
            (None, Some(_)) => Notes::one(AFTER_STEER),
            (None, None) => Notes::default(),
        };

        ReceivedItem {
            id: item.id,
            from: self.render_peer(&item.from),
            attachments: item.attachments,
            consent: consent_of(session, &item.from.person, item.consent),
            stage: item.stage,
            message_id: self.render_a2a_id(&item.message_id, from),
            context_id: self.render_a2a_id(&item.context_id, from),
            task_id: item.task_id,
            state: item.task_ended.map(state_word),
            relation: item.relation,
            steer_key: item.steer_key.clone(),
            require_reply: item.require_reply,
            flags: item.flags.clone(),
            reply_to: item.reply_to,
            at: item.at,
            chain: self.render_delegation_chain(item.chain.as_ref(), from),
            notes,
        }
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
    b64::encode(wire::print(&to_json(at)).as_bytes())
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
