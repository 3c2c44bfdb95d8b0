//! The entries of an agent's conversation, each with its full text.

use messaging_actions::content::DisplayedBody;
use messaging_actions::exchange::{ExchangeMessage, MessageAuthor, MessageRole};
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::task_state;
use messaging_core::code::Code;
use messaging_core::jcs;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::people::OneMessage;
use messaging_ipc::methods::task::GetAny;
use messaging_ipc::shapes::{A2aObject, ChatLine, ConvEntry, Direction};
use serde_json::{Map, Value, json};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::mail::chat_view::transcript::state_word;
use crate::mail::exchange::PersonsExchangeReader;
use crate::terminal::render::message::render_attachment_list;
use crate::terminal::render::{
    OutputTable, TableCell, format_past_time, safe_line, truncate_to_width, wrap_with_prefix,
};
use crate::terminal::screen::{OutputSettings, TextStyle};

/// What an entry is.
enum TranscriptSource {
    Mail(Box<ConvEntry>),
    /// The agent's chat message to a person or a channel.
    Post(Box<ChatLine>),
}

/// A message, a task or a chat message.
pub(super) struct AgentTranscriptEntry {
    source: TranscriptSource,
    /// The message, or the task's request and follow-ups. Empty when no copy was kept (`retention.sentText`).
    said: Vec<A2aObject>,
    /// A task's status message and artifacts.
    results: Vec<A2aObject>,
    /// What a person decided about sent mail, which a terminal shows in place of its stage.
    decision: Option<&'static str>,
    /// A message's place in its exchange, if the output is for the person.
    exchange: Option<ExchangeMessage>,
    /// Who wrote a task's status message.
    status_author: MessageAuthor,
}

/// Fetches each entry's full text separately, because a page of whole messages could exceed the IPC
/// protocol's line length limit.
pub(super) async fn fetch_full_entries(
    context: &CliContext,
    link: &DaemonLink<'_>,
    entries: &[ConvEntry],
) -> Result<Vec<AgentTranscriptEntry>, CliError> {
    let reader = PersonsExchangeReader::new(context, link);
    let mut full_entries = Vec::new();
    for listed in entries {
        let (said, results, status_author) = match fetch_contents(link, listed).await {
            // The entry was deleted after it was listed.
            Err(fault) if fault.code == Code::NotFound => {
                (Vec::from_iter(entry_preview(listed)), Vec::new(), MessageAuthor::Agent)
            }
            contents => contents?,
        };
        let decision = match *listed {
            ConvEntry::Mail { id, stage, code, direction: Direction::Out, .. } => {
                crate::mail::sending::outcome::fetch_decision(link, id, stage, code).await
            }
            _ => None,
        };
        let exchange = match *listed {
            ConvEntry::Mail { id, .. } => reader.load(id).await,
            ConvEntry::Task { .. } => None,
        };
        full_entries.push(AgentTranscriptEntry {
            exchange,
            status_author,
            decision,
            source: TranscriptSource::Mail(Box::new(listed.clone())),
            said,
            results,
        });
    }
    Ok(full_entries)
}

/// Returns the preview or title that the listing has for an entry.
fn entry_preview(listed: &ConvEntry) -> Option<A2aObject> {
    let text = match listed {
        ConvEntry::Mail { preview, .. } => preview.as_ref()?,
        ConvEntry::Task { title, .. } => title,
    };
    let parts = json!([{"text": text.as_untrusted()}]);
    Some(A2aObject::new(Map::from_iter([("parts".to_owned(), parts)])))
}

async fn fetch_contents(
    link: &DaemonLink<'_>,
    listed: &ConvEntry,
) -> Result<(Vec<A2aObject>, Vec<A2aObject>, MessageAuthor), CliError> {
    Ok(match *listed {
        ConvEntry::Mail { id, .. } => {
            let mail = link.call::<call::AgentsMessage>(&OneMessage { id }).await?;
            (mail.message.into_iter().collect(), Vec::new(), MessageAuthor::Agent)
        }
        ConvEntry::Task { id, .. } => {
            let task = link.call::<call::AgentsTask>(&GetAny { task_id: id }).await?.task;
            let author = DisplayedBody::of_task_status(&task).map(|status| status.author);
            let results = task.status.message.into_iter().chain(task.artifacts).collect();
            (task.history, results, author.unwrap_or_default())
        }
    })
}

/// Renders entries as paragraphs on a terminal, or one row each in a pipe.
pub(super) fn render(
    screen: &OutputSettings,
    names: &DisplayNames,
    entries: &[AgentTranscriptEntry],
) -> String {
    if screen.tty && !entries.is_empty() {
        return entries.iter().map(|entry| entry.render_paragraph(screen, names)).collect();
    }
    let mut table = OutputTable::new(
        &["WHEN", "WAY", "WITH", "WHAT", "STATE", "TEXT", "RESULT"],
        "No messages.",
    );
    for entry in entries {
        let [at, way, peer, kind, state] = entry.header_fields(screen, names);
        table.add_row(
            [
                at,
                way,
                peer,
                kind,
                state,
                join_part_texts(&entry.said),
                join_part_texts(&entry.results),
            ]
            .map(TableCell::new),
        );
    }
    table.render(screen)
}

impl AgentTranscriptEntry {
    pub(super) fn of_post(line: ChatLine) -> Self {
        let files = line.files.iter().map(|file| file.to_part().into());
        let message = A2aObject::of_parts([json!({"text": line.text})].into_iter().chain(files));
        Self {
            source: TranscriptSource::Post(Box::new(line)),
            said: vec![message],
            results: Vec::new(),
            decision: None,
            exchange: None,
            status_author: MessageAuthor::Agent,
        }
    }

    pub(super) const fn is_post(&self) -> bool {
        matches!(self.source, TranscriptSource::Post(_))
    }

    pub(super) fn changed_at(&self) -> Ms {
        match &self.source {
            TranscriptSource::Mail(listed) => listed.changed_at(),
            TranscriptSource::Post(line) => line.at,
        }
    }

    /// Returns the entry as JSON, with `text` and a task's `result` added.
    pub(super) fn to_json(&self) -> Value {
        let mut json = match &self.source {
            TranscriptSource::Mail(listed) => jcs::to_value(listed).unwrap_or_default(),
            TranscriptSource::Post(line) => return json!(line),
        };
        for (key, parts) in [("text", &self.said), ("result", &self.results)] {
            if !parts.is_empty()
                && let Some(members) = json.as_object_mut()
            {
                members.insert(key.to_owned(), join_part_texts(parts).into());
            }
        }
        json
    }

    fn header_fields(&self, screen: &OutputSettings, names: &DisplayNames) -> [String; 5] {
        let listed = match &self.source {
            TranscriptSource::Mail(listed) => &**listed,
            TranscriptSource::Post(line) => {
                let state = line.state.map_or("delivered", state_word);
                return [
                    &format_past_time(screen, line.at),
                    "out",
                    &names.format_room(&line.conversation),
                    "post",
                    state,
                ]
                .map(str::to_owned);
            }
        };

        let (ConvEntry::Mail { at, direction, peer, .. }
        | ConvEntry::Task { at, direction, peer, .. }) = listed;
        let (kind, state) = match listed {
            ConvEntry::Mail { stage, code: Some(code), .. } => {
                ("message", format!("{}: {code}", screen.stage_label(*stage)))
            }
            ConvEntry::Mail { stage, .. } => ("message", screen.stage_label(*stage).to_owned()),
            ConvEntry::Task { state, .. } => ("task", task_state(*state).to_owned()),
        };
        let direction_label = if *direction == Direction::In { "in" } else { "out" };
        [
            format_past_time(screen, *at),
            direction_label.to_owned(),
            names.format_peer(peer),
            kind.to_owned(),
            state,
        ]
    }

    /// Renders the entry with its text indented, so that the text cannot imitate an entry's header.
    fn render_paragraph(&self, screen: &OutputSettings, names: &DisplayNames) -> String {
        let [at, way, peer, kind, state] = self.header_fields(screen, names);
        let state = self.decision.unwrap_or(&state);
        let exchange = self.exchange.as_ref();
        let author = exchange.map_or(&MessageAuthor::Agent, |exchange| &exchange.author);
        let kind = match exchange.map(|exchange| exchange.role) {
            Some(MessageRole::Question) => "question",
            Some(MessageRole::Answer) => "answer",
            Some(MessageRole::Note) | None => &kind,
        };
        let route = match (way.as_str(), author.person_name(names)) {
            ("in", name) => format!("{kind} from {}", name.unwrap_or(peer)),
            (_, Some(_)) => format!("your {kind} to {peer}"),
            (_, None) => format!("{kind} to {peer}"),
        };
        let answered = self.status_author.person_name(names).map(|name| format!(" by {name}"));
        let header_line = format!("{at}  {route} ({state}{})", answered.unwrap_or_default());
        let mut paragraph = screen.paint(TextStyle::Strong, &safe_line(&header_line)) + "\n";

        if let Some(earlier) = exchange.and_then(|exchange| exchange.earlier.as_ref()) {
            // It starts left of the text, so that no text can imitate it.
            let quote = truncate_to_width(&format!("Re: {}", earlier.summary()), screen.columns());
            paragraph += &(screen.paint(TextStyle::Dim, &quote) + "\n");
        }
        for (margin, parts) in [("  ", &self.said), ("  > ", &self.results)] {
            for part in parts {
                for row in wrap_with_prefix(screen.columns(), margin, margin, &part.text()) {
                    paragraph += &(row + "\n");
                }
                paragraph += &render_attachment_list(screen, part);
            }
        }
        paragraph + "\n"
    }
}

fn join_part_texts(parts: &[A2aObject]) -> String {
    parts.iter().map(A2aObject::text).collect::<Vec<_>>().join("\n")
}
