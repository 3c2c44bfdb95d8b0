//! `messaging_read` of a conversation: a channel's chat messages, or the session's exchanges with
//! an agent.
//! Spec: §11 "Conversations"

use std::collections::BTreeMap;

use messaging_core::b64;
use messaging_core::code::Code;
use messaging_core::ids::{Address, Ulid};
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_ipc::call::{ConvRead, SentList};
use messaging_ipc::methods::conv::{ChatPage, ConvPage, PageCursor, Read as ReadParams};
use messaging_ipc::methods::inbox::ListSent;
use messaging_ipc::scalars::{Conversation, Count, Room as Chat};
use messaging_ipc::shapes::{ChatLine, ConvEntry, Direction, EntryCursor};

use crate::AgentTools;
use crate::address::ResolvedToolAddress;
use crate::arguments::{ReadToolArgs, state_word};
use crate::error::ToolError;
use crate::fencing::{TextAuthor, from_of};
use crate::inbox::{cursor_of, parse_entry_cursor};
use crate::link::{AgentLink, ToolSession};
use crate::output_budget::{OutputBudget, fitting_prefix};
use crate::results::ReadOutput;
use crate::results::conversation::{
    AgentConversationOutput, ChatFile, ChatLineHeader, ChatLineOutput, ChatOutput, ChatSender,
    ConversationEntry, EntryContent, SearchHit,
};

/// Ends the sentence that says how many chat messages an agent does not get.
pub(crate) const OMITTED_COPIES: &str = "because they are copies from your user's other devices, which only your user can read. They may be by anyone and from any time, so ask your user before you rely on this.";

/// The number of recently sent messages to search for the previews on a page.
const SENT_ITEMS_SEARCHED: u64 = 200;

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
        args: &ReadToolArgs,
    ) -> Result<ReadOutput, ToolError> {
        if args.before.is_some() && args.after.is_some() {
            return Err(ToolError::invalid_field("after", "cannot be used with before"));
        }
        match &place {
            ResolvedToolAddress::Agent(address) => {
                if args.thread.is_some() {
                    return Err(ToolError::invalid_field("thread", "applies only to a channel"));
                }
                self.read_agent_conversation(session, &place, address, args).await
            }
            ResolvedToolAddress::Own(person) | ResolvedToolAddress::Person(person) => {
                let name = format!("person:{person}");
                self.read_chat_lines(&place, Chat::Dm(person.clone()), name, args).await
            }
            ResolvedToolAddress::Channel(channel) => {
                let name = format!("channel:{channel}");
                self.read_chat_lines(&place, Chat::Channel(channel.clone()), name, args).await
            }
        }
    }

    async fn read_chat_lines(
        &self,
        place: &ResolvedToolAddress,
        chat: Chat,
        name: String,
        args: &ReadToolArgs,
    ) -> Result<ReadOutput, ToolError> {
        let after = args
            .after
            .as_ref()
            .map(|cursor| ChatReadPosition::parse("after", cursor))
            .transpose()?;
        let before = args
            .before
            .as_ref()
            .map(|cursor| ChatReadPosition::parse("before", cursor))
            .transpose()?;
        // A cursor inside a message must fetch that message again.
        let after_seq = after.map(|position| {
            if position.offset > 0 { position.seq.saturating_sub(1) } else { position.seq }
        });

        let params = ReadParams {
            key: None,
            conversation: Conversation::Room(chat),
            thread: args.thread,
            before: before.map(|position| PageCursor::Line(position.seq)),
            after: after_seq.map(PageCursor::Line),
            limit: Some(Count::clamped(args.limit.unwrap_or_default().value())),
            copies: false,
            from_unread: false,
            by_time: false,
        };
        // Polling with `after` follows the order of arrival, so that it finds a late message too.
        let params = ReadParams { by_time: after.is_none(), ..params };
        let page = self.call_for_address::<ConvRead>(&params, place, args.thread.is_some()).await?;
        let ConvPage::Lines(ChatPage { mut lines, more, omitted_copies, .. }) = page else {
            return Err(ToolError::new(Code::Internal, "the daemon returned an unexpected result"));
        };

        // The daemon knows only what the person has read.
        let order: Vec<_> = lines
            .iter()
            .filter(|line| line.notice.is_none())
            .map(|line| (line.at, line.seq))
            .collect();
        for line in &mut lines {
            line.late |= order.iter().any(|(at, seq)| *at > line.at && *seq < line.seq);
        }

        let mut output_budget = OutputBudget::new(self.max_answer_bytes());
        let mut rendered_lines = Vec::new();
        let mut resume_position = None;
        let mut all_fit = true;
        let forward = after.is_some();
        let ordered_lines: Box<dyn Iterator<Item = &ChatLine> + Send> =
            if forward { Box::new(lines.iter()) } else { Box::new(lines.iter().rev()) };
        for line in ordered_lines {
            let start_offset = match after {
                Some(position) if position.seq == line.seq => position.offset,
                _ => 0,
            };
            match self.render_line(
                line,
                start_offset,
                &mut output_budget,
                rendered_lines.is_empty(),
            ) {
                Some((output, end)) => {
                    rendered_lines.push(output);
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
        let first_seq = rendered_lines.first().map(|line| line.seq);
        let last_seq = rendered_lines.iter().map(|line| line.seq).max();
        let cursor_at =
            |seq: Option<u64>| seq.map(|seq| ChatReadPosition { seq, offset: 0 }.cursor());

        let omitted = omitted_copies.map(|count| {
            format!("{count} of this chat's messages are not shown, {OMITTED_COPIES}")
        });
        Ok(ReadOutput::Chat(ChatOutput {
            conversation: name,
            lines: rendered_lines,
            before: cursor_at(first_seq),
            after: resume_position.map(ChatReadPosition::cursor).or_else(|| cursor_at(last_seq)),
            more: more || !all_fit || resume_position.is_some(),
            omitted,
        }))
    }

    /// Renders a chat message from byte `start`, and returns the offset to continue at. A message
    /// is truncated only if it is the first in the tool's answer.
    fn render_line(
        &self,
        line: &ChatLine,
        start: usize,
        budget: &mut OutputBudget,
        may_cut: bool,
    ) -> Option<(ChatLineOutput, Option<usize>)> {
        let saved_budget = *budget;
        let mut output = ChatLineOutput {
            header: self.render_line_header(line),
            seq: line.seq,
            author: author_of(line),
            notice: line.notice.is_some(),
            late: line
                .late
                .then_some("This arrived after newer messages, so they may not be answers to it."),
            state: line.state,
            text: None,
            truncated: false,
        };
        let text = line.text.as_untrusted();
        let fits = budget.reserve(&output);
        let end = budget.take_text(text, start, usize::MAX);
        let Some(end) = end.filter(|end| fits && (*end == text.len() || may_cut)) else {
            *budget = saved_budget;
            return None;
        };
        let text_slice = text.get(start..end).unwrap_or_default();
        let next_offset = (end < text.len()).then_some(end);
        output.text = Some(self.render_line_text(line, text_slice));
        output.truncated = next_offset.is_some() || line.truncated.is_some();
        Some((output, next_offset))
    }

    fn render_line_header(&self, line: &ChatLine) -> ChatLineHeader {
        let fence_name = |name| self.fence_text(name, line.person.as_str(), FenceKind::Name);
        let agent = line.agent.as_ref().map(|name| fence_name(name.as_str()));
        let files = line.files.iter().enumerate().map(|(index, file)| ChatFile {
            name: fence_name(file.name.as_untrusted()),
            bytes: file.size,
            expires_at: line.file_expiry(index).map(|expiry| expiry.at),
            expired: line.file_expiry(index).is_some_and(|expiry| expiry.expired),
        });

        ChatLineHeader {
            id: line.id,
            at: line.at,
            from: ChatSender { person: line.person.clone(), agent },
            thread: line.thread,
            files: files.collect(),
            code: line.code,
            waiting: line.waiting,
        }
    }

    fn render_line_text(&self, line: &ChatLine, text: &str) -> String {
        self.fence_or_sanitize(text, author_of(line), line.person.as_str(), FenceKind::Line)
    }

    /// Renders a search hit: the start of the chat message, and its conversation.
    pub(crate) fn render_search_hit(&self, line: &ChatLine) -> SearchHit {
        let conversation = match &line.conversation {
            Chat::Dm(person) => format!("person:{person}"),
            Chat::Channel(name) => format!("channel:{name}"),
        };
        let (prefix, is_whole) = fitting_prefix(line.text.as_untrusted(), 1_500);
        SearchHit {
            header: self.render_line_header(line),
            conversation,
            text: self.render_line_text(line, prefix),
            truncated: !is_whole,
        }
    }

    async fn read_agent_conversation(
        &self,
        session: &ToolSession,
        place: &ResolvedToolAddress,
        address: &Address,
        args: &ReadToolArgs,
    ) -> Result<ReadOutput, ToolError> {
        let parse_cursor = |field: &str, cursor: &Option<messaging_core::bounded::Str<1, 128>>| {
            cursor
                .as_ref()
                .map(|cursor| parse_entry_cursor(field, cursor).map(PageCursor::Entry))
                .transpose()
        };

        let forward = args.after.is_some();
        let params = ReadParams {
            key: Some(session.key.clone()),
            conversation: Conversation::Agent {
                person: address.person.clone(),
                agent: address.session.clone(),
            },
            thread: None,
            before: parse_cursor("before", &args.before)?,
            after: parse_cursor("after", &args.after)?,
            limit: Some(Count::clamped(args.limit.unwrap_or_default().value())),
            copies: false,
            from_unread: false,
            by_time: false,
        };
        let page = self.call_for_address::<ConvRead>(&params, place, false).await?;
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
            let output = self.render_entry(entry, &sent_previews);
            if !output_budget.reserve(&output) {
                break;
            }
            rendered_entries.push(output);
        }

        let all_fit = rendered_entries.len() == count;
        if !forward {
            rendered_entries.reverse();
        }

        let cursor_at =
            |entry: &ConversationEntry| cursor_of(&EntryCursor { at: entry.at, id: entry.id });
        Ok(ReadOutput::Agent(AgentConversationOutput {
            conversation: conversation.to_string(),
            before: rendered_entries.first().map(cursor_at),
            after: rendered_entries.last().map(cursor_at),
            entries: rendered_entries,
            more: more || !all_fit,
        }))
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
            limit: Count::clamped(SENT_ITEMS_SEARCHED),
            id_suffix: None,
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
        sent_previews: &BTreeMap<Ulid, PeerText>,
    ) -> ConversationEntry {
        let (ConvEntry::Mail { id, at, direction, peer, .. }
        | ConvEntry::Task { id, at, direction, peer, .. }) = entry;
        let author = match direction {
            Direction::In => TextAuthor::Peer,
            Direction::Out => TextAuthor::Ours,
        };
        let render_text = |text: &PeerText, kind| {
            self.fence_or_sanitize(text.as_untrusted(), author, from_of(peer), kind)
        };

        let content = match entry {
            ConvEntry::Mail { preview, attachments, stage, code, .. } => {
                let preview = if author == TextAuthor::Ours {
                    sent_previews.get(id)
                } else {
                    preview.as_ref()
                };
                EntryContent::Mail {
                    preview: preview.map(|text| render_text(text, FenceKind::Preview)),
                    attachments: *attachments,
                    stage: *stage,
                    code: *code,
                }
            }
            ConvEntry::Task { title, state, .. } => EntryContent::Task {
                title: render_text(title, FenceKind::Task),
                title_author: author,
                state: state_word(*state),
            },
        };
        ConversationEntry {
            id: *id,
            at: *at,
            direction: *direction,
            author,
            label: peer.label.clone(),
            content,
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
