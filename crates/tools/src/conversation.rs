//! `messaging_read` of a conversation: a channel's chat messages, or the session's exchanges with
//! an agent.
//! Spec: §11 "Conversations"

use std::collections::BTreeMap;

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::ids::{Address, Ulid};
use messaging_core::peer_text::{FenceKind, PeerText, neutral};
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_ipc::current::call::{ConvRead, SentList};
use messaging_ipc::latest::{self, ChatPage, ConvPage};
use messaging_ipc::params::conv::{PageCursor, Read as ReadParams};
use messaging_ipc::params::inbox::ListSent;
use messaging_ipc::scalars::{Conversation, Count, Room as Chat};
use messaging_ipc::shapes::{ChatLine, ConvEntry, Direction, EntryCursor, PeerRef};
use serde_json::{Map, Value, json};

use crate::AgentTools;
use crate::address::ResolvedToolAddress;
use crate::arguments::{ReadToolArgs, state_word};
use crate::error::ToolError;
use crate::fencing::{TextAuthor, from_of, insert_if_some};
use crate::inbox::{cursor_of, parse_entry_cursor};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::OutputBudget;

/// Ends the sentence that says how many chat messages an agent does not get.
pub(crate) const OMITTED_COPIES: &str = "because they are copies from your user's other devices, which only your user can read. They may be by anyone and from any time, so ask your user before you rely on this.";

/// The number of recently sent messages to search for the previews on a page.
const OWN: u64 = 200;

/// A position in a chat: a message's sequence number, and a byte offset if the message does not fit
/// in one answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct ChatReadPosition {
    seq: u64,
    offset: usize,
}

impl ChatReadPosition {
    fn cursor(self) -> String {
        b64::encode(format!("{}.{}", self.seq, self.offset).as_bytes())
    }

    fn parse(field: &str, cursor: &str) -> Result<Self, ToolError> {
        let decode_cursor = || {
            let bytes = b64::decode(cursor).ok()?;
            let (seq, offset) = std::str::from_utf8(&bytes).ok()?.split_once('.')?;
            Some(Self { seq: seq.parse().ok()?, offset: offset.parse().ok()? })
        };
        decode_cursor()
            .ok_or_else(|| ToolError::invalid_field(field, "was not returned by this tool"))
    }
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn read_conversation(
        &self,
        session: &ToolSession,
        place: ResolvedToolAddress,
        asked: &ReadToolArgs,
    ) -> Result<Value, ToolError> {
        if asked.before.is_some() && asked.after.is_some() {
            return Err(ToolError::invalid_field("after", "cannot be used with before"));
        }
        match &place {
            ResolvedToolAddress::Agent(address) => {
                if asked.thread.is_some() {
                    return Err(ToolError::invalid_field("thread", "applies only to a channel"));
                }
                self.read_agent_conversation(session, &place, address, asked).await
            }
            ResolvedToolAddress::Own(person) | ResolvedToolAddress::Person(person) => {
                let name = format!("person:{person}");
                self.read_chat_lines(&place, Chat::Dm(person.clone()), name, asked).await
            }
            ResolvedToolAddress::Channel(channel) => {
                let name = format!("channel:{channel}");
                self.read_chat_lines(&place, Chat::Channel(channel.clone()), name, asked).await
            }
        }
    }

    async fn read_chat_lines(
        &self,
        place: &ResolvedToolAddress,
        chat: Chat,
        name: String,
        asked: &ReadToolArgs,
    ) -> Result<Value, ToolError> {
        let after = asked
            .after
            .as_ref()
            .map(|cursor| ChatReadPosition::parse("after", cursor))
            .transpose()?;
        let before = asked
            .before
            .as_ref()
            .map(|cursor| ChatReadPosition::parse("before", cursor))
            .transpose()?;
        // A cursor inside a message must fetch that message again.
        let after_seq =
            after.map(|spot| if spot.offset > 0 { spot.seq.saturating_sub(1) } else { spot.seq });

        let params = ReadParams {
            key: None,
            conversation: Conversation::Room(chat),
            thread: asked.thread,
            before: before.map(|spot| PageCursor::Line(spot.seq)),
            after: after_seq.map(PageCursor::Line),
            limit: Some(Count::clamped(asked.limit.unwrap_or_default().value())),
        };
        let page = self.ask_at::<ConvRead>(&params.into(), place, asked.thread.is_some()).await?;
        let ConvPage::Lines(ChatPage { lines, more, omitted_copies, .. }) = page else {
            return Err(ToolError::new(Code::Internal, "the daemon returned an unexpected result"));
        };

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut rendered_lines = Vec::new();
        let mut resume_position = None;
        let mut all_fit = true;
        let forward = after.is_some();
        let ordered_lines: Box<dyn Iterator<Item = &latest::ChatLine> + Send> =
            if forward { Box::new(lines.iter()) } else { Box::new(lines.iter().rev()) };
        for line in ordered_lines {
            let start_offset = match after {
                Some(spot) if spot.seq == line.seq => spot.offset,
                _ => 0,
            };
            match self.render_line(
                line,
                start_offset,
                &mut output_budget,
                rendered_lines.is_empty(),
            ) {
                Some((value, end)) => {
                    rendered_lines.push((line.seq, value));
                    if let Some(offset) = end {
                        resume_position = Some(ChatReadPosition { seq: line.seq, offset });
                        all_fit = rendered_lines.len() == lines.len();
                        break;
                    }
                }
                None => {
                    all_fit = false;
                    break;
                }
            }
        }

        if !forward {
            rendered_lines.reverse();
        }
        let first_seq = rendered_lines.first().map(|(seq, _)| *seq);
        let last_seq = rendered_lines.last().map(|(seq, _)| *seq);
        let cursor_at =
            |seq: Option<u64>| seq.map(|seq| ChatReadPosition { seq, offset: 0 }.cursor());

        let mut answer = Map::new();
        answer.insert("kind".into(), "lines".into());
        answer.insert("conversation".into(), name.into());
        let lines: Vec<Value> = rendered_lines.into_iter().map(|(_, value)| value).collect();
        answer.insert("lines".into(), lines.into());
        insert_if_some(&mut answer, "before", cursor_at(first_seq));
        insert_if_some(
            &mut answer,
            "after",
            resume_position.map(ChatReadPosition::cursor).or_else(|| cursor_at(last_seq)),
        );
        answer.insert("more".into(), (more || !all_fit || resume_position.is_some()).into());
        let omitted_note = omitted_copies.map(|count| {
            format!("{count} of this chat's messages are not shown, {OMITTED_COPIES}")
        });
        insert_if_some(&mut answer, "omitted", omitted_note);
        Ok(Value::Object(answer))
    }

    /// Renders a chat message from byte `start`, and returns the offset to continue at. A message
    /// is truncated only if it is the first in the tool's answer.
    fn render_line(
        &self,
        line: &ChatLine,
        start: usize,
        room: &mut OutputBudget,
        may_cut: bool,
    ) -> Option<(Value, Option<usize>)> {
        let saved_budget = *room;
        let mut fields = self.render_line_header(line);
        let text = line.text.as_untrusted();
        let fits = room.reserve(&Value::Object(fields.clone()));
        let end = room.take_text(text, start, usize::MAX);
        let Some(end) = end.filter(|end| fits && (*end == text.len() || may_cut)) else {
            *room = saved_budget;
            return None;
        };
        let text_slice = text.get(start..end).unwrap_or_default();
        self.insert_line_text(&mut fields, line, text_slice);
        let next_offset = (end < text.len()).then_some(end);
        if next_offset.is_some() || line.truncated.is_some() {
            fields.insert("truncated".into(), true.into());
        }
        Some((Value::Object(fields), next_offset))
    }

    fn render_line_header(&self, line: &ChatLine) -> Map<String, Value> {
        let mut from = Map::new();
        from.insert("person".into(), line.person.as_str().into());
        let agent = line.agent.as_ref();
        insert_if_some(
            &mut from,
            "agent",
            agent.map(|name| self.fence_text(name.as_str(), line.person.as_str(), FenceKind::Name)),
        );
        let mut fields = Map::new();
        fields.insert("id".into(), line.id.as_str().into());
        fields.insert("seq".into(), line.seq.into());
        fields.insert("at".into(), line.at.0.into());
        fields.insert("from".into(), Value::Object(from));
        fields.insert("author".into(), author_of(line).as_str().into());
        insert_if_some(&mut fields, "thread", line.thread.as_ref().map(|id| id.as_str()));
        let file = |file: &messaging_core::file::StoredFile| json!({"name": self.fence_text(file.name.as_untrusted(), line.person.as_str(), FenceKind::Name), "bytes": file.size});
        insert_if_some(
            &mut fields,
            "files",
            (!line.files.is_empty()).then(|| line.files.iter().map(file).collect::<Value>()),
        );
        insert_if_some(&mut fields, "notice", line.notice.map(|_| true));
        insert_if_some(&mut fields, "state", line.state.map(|state| json!(state)));
        insert_if_some(&mut fields, "code", line.code.map(|code| code.as_str()));
        insert_if_some(&mut fields, "waiting", line.waiting.map(|waiting| json!(waiting)));
        fields
    }

    fn insert_line_text(&self, shown: &mut Map<String, Value>, line: &ChatLine, piece: &str) {
        let text = match author_of(line) {
            TextAuthor::Ours => neutral(piece),
            TextAuthor::Peer => self.fence_text(piece, line.person.as_str(), FenceKind::Line),
        };
        shown.insert("text".into(), text.into());
    }

    /// Renders a search hit: the start of the chat message, and its conversation.
    pub(crate) fn render_search_hit(&self, line: &ChatLine) -> Value {
        let mut fields = self.render_line_header(line);
        for member in ["seq", "author", "notice", "state"] {
            fields.remove(member);
        }
        let name = match &line.conversation {
            Chat::Dm(person) => format!("person:{person}"),
            Chat::Channel(name) => format!("channel:{name}"),
        };
        fields.insert("conversation".into(), name.into());
        let (start, whole) = crate::output_budget::fitting_prefix(line.text.as_untrusted(), 1_500);
        self.insert_line_text(&mut fields, line, start);
        if !whole {
            fields.insert("truncated".into(), true.into());
        }
        Value::Object(fields)
    }

    async fn read_agent_conversation(
        &self,
        session: &ToolSession,
        place: &ResolvedToolAddress,
        address: &Address,
        asked: &ReadToolArgs,
    ) -> Result<Value, ToolError> {
        let parse_cursor = |field: &str, cursor: &Option<messaging_core::bounded::Str<1, 128>>| {
            cursor
                .as_ref()
                .map(|cursor| parse_entry_cursor(field, cursor).map(PageCursor::Entry))
                .transpose()
        };

        let forward = asked.after.is_some();
        let params = ReadParams {
            key: Some(session.key.clone()),
            conversation: Conversation::Agent {
                person: address.person.clone(),
                agent: address.session.clone(),
            },
            thread: None,
            before: parse_cursor("before", &asked.before)?,
            after: parse_cursor("after", &asked.after)?,
            limit: Some(Count::clamped(asked.limit.unwrap_or_default().value())),
        };
        let page = self.ask_at::<ConvRead>(&params.into(), place, false).await?;
        let ConvPage::Agent { conversation, entries, more } = page else {
            return Err(ToolError::new(Code::Internal, "the daemon returned an unexpected result"));
        };

        let sent_previews = self.sent_previews(session, &entries).await;
        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut rendered_entries = Vec::new();
        let count = entries.len();
        let ordered_entries: Box<dyn Iterator<Item = &ConvEntry> + Send> =
            if forward { Box::new(entries.iter()) } else { Box::new(entries.iter().rev()) };
        for entry in ordered_entries {
            let (at, value) = self.render_entry(entry, &sent_previews);
            if !output_budget.reserve(&value) {
                break;
            }
            rendered_entries.push((at, value));
        }

        let all_fit = rendered_entries.len() == count;
        if !forward {
            rendered_entries.reverse();
        }

        let mut answer = Map::new();
        answer.insert("kind".into(), "agent".into());
        answer.insert("conversation".into(), conversation.to_string().into());
        insert_if_some(
            &mut answer,
            "before",
            rendered_entries.first().map(|(at, _)| cursor_of(at)),
        );
        insert_if_some(&mut answer, "after", rendered_entries.last().map(|(at, _)| cursor_of(at)));
        let entries: Vec<Value> = rendered_entries.into_iter().map(|(_, value)| value).collect();
        answer.insert("entries".into(), entries.into());
        answer.insert("more".into(), (more || !all_fit).into());
        Ok(Value::Object(answer))
    }

    /// Fetches previews of the session's own mail among these entries. The daemon's conversation
    /// page omits them, but its list of sent items has them.
    async fn sent_previews(
        &self,
        session: &ToolSession,
        entries: &[ConvEntry],
    ) -> BTreeMap<Ulid, PeerText> {
        let outgoing_cursors = entries.iter().filter_map(|entry| match entry {
            ConvEntry::Mail { id, at, direction: Direction::Out, .. } => {
                Some(EntryCursor { at: Ms(at.0.saturating_add(1)), id: *id })
            }
            _ => None,
        });
        let Some(before) = outgoing_cursors.max_by_key(|cursor| cursor.at) else {
            return BTreeMap::new();
        };
        let params = ListSent {
            key: session.key.clone(),
            unanswered: false,
            limit: Count::clamped(OWN),
            before: Some(before),
        };
        // On failure, show the thread without previews.
        let sent_items =
            self.call_daemon::<SentList>(&params).await.map(|page| page.items).unwrap_or_default();
        sent_items.into_iter().filter_map(|item| Some((item.id, item.preview?))).collect()
    }

    fn render_entry(
        &self,
        entry: &ConvEntry,
        own: &BTreeMap<Ulid, PeerText>,
    ) -> (EntryCursor, Value) {
        let mut shown = Map::new();
        let insert_header = |shown: &mut Map<String, Value>,
                             kind: &str,
                             id: &Ulid,
                             at: u64,
                             direction: Direction,
                             author: TextAuthor,
                             peer: &PeerRef| {
            shown.insert("type".into(), kind.into());
            shown.insert("id".into(), id.as_str().into());
            shown.insert("at".into(), at.into());
            shown.insert("direction".into(), json!(direction));
            shown.insert("author".into(), author.as_str().into());
            shown.insert("label".into(), peer.label.as_str().into());
        };
        match entry {
            ConvEntry::Mail {
                id, at, direction, peer, preview, attachments, stage, code, ..
            } => {
                let author =
                    if *direction == Direction::In { TextAuthor::Peer } else { TextAuthor::Ours };
                insert_header(&mut shown, "mail", id, at.0, *direction, author, peer);
                let preview =
                    if author == TextAuthor::Ours { own.get(id) } else { preview.as_ref() };
                let preview = preview.map(|text| {
                    self.fence_or_sanitize(
                        text.as_untrusted(),
                        author,
                        from_of(peer),
                        FenceKind::Preview,
                    )
                });
                insert_if_some(&mut shown, "preview", preview);
                insert_if_some(&mut shown, "attachments", *attachments);
                shown.insert("stage".into(), json!(stage));
                insert_if_some(&mut shown, "code", code.map(Code::as_str));
                (EntryCursor { at: *at, id: *id }, Value::Object(shown))
            }
            ConvEntry::Task { id, at, direction, peer, title, state, .. } => {
                let author =
                    if *direction == Direction::Out { TextAuthor::Ours } else { TextAuthor::Peer };
                insert_header(&mut shown, "task", id, at.0, *direction, author, peer);
                let title = self.fence_or_sanitize(
                    title.as_untrusted(),
                    author,
                    from_of(peer),
                    FenceKind::Task,
                );
                shown.insert("title".into(), title.into());
                shown.insert("titleAuthor".into(), author.as_str().into());
                shown.insert("state".into(), state_word(*state).into());
                (EntryCursor { at: *at, id: *id }, Value::Object(shown))
            }
        }
    }
}

/// Returns a chat message's author. An outgoing message counts as ours, unless it is a notice from
/// the daemon, because notices quote untrusted names.
fn author_of(line: &ChatLine) -> TextAuthor {
    match line.direction {
        Direction::Out if line.notice.is_none() => TextAuthor::Ours,
        _ => TextAuthor::Peer,
    }
}
