//! Shows held messages to the person, and tells their agents when one does not leave as it was written.
//! Spec: §11 "Held messages"
//!
//! `access::holding` decides what is held, and `handlers::held` stores and releases the calls.

use messaging_core::file::StoredFile;
use messaging_core::ids::{SessionAddress, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_core::task::TaskState;
use messaging_ipc::methods::held::HeldOutcome;
use messaging_ipc::methods::msg::Send;
use messaging_ipc::methods::task::{ArtifactParam, Update};
use messaging_ipc::readable::is_generated_id;
use messaging_ipc::scalars::{List, Metadata};
use messaging_ipc::shapes::{Content, HeldAsk, HoldReasons, Part, REPLY_EXTENSION, RequestView};
use messaging_store::StoreError;
use serde_json::{Value, json};

use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::consent::views::request_view;
use crate::people::notices;
use crate::realm::RealmDevice;
use crate::store::held_sends::{self, HeldCall, HeldSend};
use crate::store::inbox::ItemKind;
use crate::store::news::{self, NewsRowKind};
use crate::store::sessions;
use crate::turn::ctx::TurnContext;

/// How long the person has to confirm a message in its window, before they are notified of it.
const CONFIRMATION_MS: u64 = 30_000;

/// The parameters that say where a call goes, and in which an agent can put no words.
const ROUTING: [&str; 8] =
    ["key", "to", "kind", "replyTo", "taskId", "wake", "append", "lastChunk"];

impl HeldCall {
    /// Returns all that the recipient could read. A parameter that is added later is shown unless it is in [`ROUTING`].
    pub(crate) fn readable_text(&self) -> String {
        let mut text = views::readable_with_chain(&self.as_message(), None);
        // These are random if our client stored the file, but an agent can bring a client of its own.
        for file in self.parts().filter_map(|part| StoredFile::of_part(part.members())) {
            let fields = json!(file);
            for name in ["id", "key", "sha256"] {
                let hex = fields[name].as_str().unwrap_or_default();
                text.push_str(&format!("\n[file {name}] {hex}"));
            }
        }
        text
    }

    /// Whether it is all of a worker's result.
    pub(crate) fn is_whole_result(&self) -> bool {
        let Self::TaskUpdates(updates) = self else { return false };
        updates.last().and_then(|last| last.state).is_some_and(TaskState::is_terminal)
    }

    pub(crate) fn preview(&self) -> String {
        views::preview(&self.as_message())
    }

    /// Whether the recipient would get anything but text.
    pub(crate) fn has_attachments(&self) -> bool {
        self.parts().any(|part| text_of(part).is_none())
    }

    pub(crate) fn files(&self) -> Vec<Part> {
        let is_file = |part: &&Part| {
            matches!(part.content(), Some(Content::Raw(_)))
                || StoredFile::of_part(part.members()).is_some()
        };
        self.parts().filter(is_file).cloned().collect()
    }

    /// Returns the text with which an edit starts: that of every text part.
    pub(crate) fn editable_text(&self) -> String {
        match self {
            Self::Send(_) | Self::TaskUpdate(_) => {
                self.parts().filter_map(text_of).collect::<Vec<_>>().join("\n")
            }
            Self::TaskUpdates(_) => String::new(),
            Self::Draft { text, .. } => text.clone(),
        }
    }

    /// Returns the call that sends only the person's text, or `None` for a worker's result, which cannot be edited.
    ///
    /// It is built from what says where the call goes, so a parameter that is added later stays behind too.
    pub(crate) fn with_only_text(&self, text: &str) -> Option<Self> {
        let parts = List::new(vec![Part::text(text)]).ok()?;
        Some(match self {
            Self::Send(send) => Self::Send(Box::new(Send {
                kind: send.kind,
                task_id: send.task_id,
                reply_to: send.reply_to,
                wake: send.wake,
                on_behalf_of: send.on_behalf_of.clone(),
                context_id: send.context_id.clone().filter(|id| is_generated_id(id.as_str())),
                message_id: send.message_id.clone().filter(|id| is_generated_id(id.as_str())),
                metadata: send.metadata.as_ref().and_then(request_for_reply),
                ..Send::new(send.key.clone(), send.to.clone(), parts)
            })),
            Self::TaskUpdate(update) => {
                let is_artifact = update.message.is_none() && update.artifact.is_some();
                let artifact = is_artifact.then(|| ArtifactParam {
                    artifact_id: None,
                    name: None,
                    description: None,
                    parts: parts.clone(),
                    metadata: None,
                    extensions: None,
                });
                Self::TaskUpdate(Box::new(Update {
                    key: update.key.clone(),
                    task_id: update.task_id,
                    state: update.state,
                    message: (!is_artifact).then_some(parts),
                    artifact,
                    append: false,
                    last_chunk: None,
                    metadata: None,
                }))
            }
            Self::TaskUpdates(_) => return None,
            Self::Draft { basis, .. } => Self::Draft { text: text.to_owned(), basis: *basis },
        })
    }

    fn parts(&self) -> impl Iterator<Item = &Part> {
        let (send, updates) = match self {
            Self::Send(send) => (Some(&send.parts), &[][..]),
            Self::TaskUpdate(update) => (None, std::slice::from_ref(&**update)),
            Self::TaskUpdates(updates) => (None, &updates[..]),
            Self::Draft { .. } => (None, &[][..]),
        };
        let reported = updates.iter().flat_map(|update| {
            update.message.iter().chain(update.artifact.iter().map(|artifact| &artifact.parts))
        });
        send.into_iter().chain(reported).flat_map(|parts| parts.iter())
    }

    fn as_message(&self) -> Value {
        let mut message = match self {
            Self::Send(send) => json!(send),
            Self::TaskUpdate(update) => json!(update),
            // Our server has written all but the parts.
            Self::TaskUpdates(_) => json!({}),
            Self::Draft { text, .. } => return json!({"parts": [{"text": text}]}),
        };
        if let Some(artifact) = message.get_mut("artifact").and_then(Value::as_object_mut) {
            artifact.remove("parts");
        }
        if let Some(members) = message.as_object_mut() {
            // Under their own names, ids that look generated would be left out. But the agent has chosen these.
            for (name, label) in [("messageId", "message id"), ("contextId", "context id")] {
                if let Some(id) = members.remove(name) {
                    members.insert(label.to_owned(), id);
                }
            }
            members.retain(|name, value| {
                !ROUTING.contains(&name.as_str()) && name != "message" && *value != json!({})
            });
        }
        message["parts"] = json!(self.parts().collect::<Vec<_>>());
        message
    }
}

/// Reduces a message's metadata to the flag that asks for a reply.
fn request_for_reply(metadata: &Metadata) -> Option<Metadata> {
    let required = metadata.members().get(REPLY_EXTENSION)?["required"].as_bool()?;
    let flag = (REPLY_EXTENSION.to_owned(), json!({"required": required}));
    Metadata::parse([flag].into_iter().collect()).ok()
}

fn text_of(part: &Part) -> Option<&str> {
    match part.content() {
        Some(Content::Text(text)) => Some(text),
        _ => None,
    }
}

/// Shows a held message among the requests.
pub(crate) fn as_request(own: &RealmDevice, held: HeldSend) -> RequestView {
    let HeldSend { id, agent, at, summary, .. } = held;
    let reasons = HoldReasons {
        cause: Some(summary.cause),
        outgoing_to: Some(summary.recipient.into()),
        headless: summary.is_headless,
        team: summary.team,
        ..HoldReasons::default()
    };

    let request = HeldAsk {
        id,
        person: own.person.clone(),
        device: own.machine,
        label: own.label.clone(),
        address: SessionAddress::new(&own.person, &agent, &own.label),
        to: summary.recipient_agent.unwrap_or_else(|| agent.clone()),
        agent,
        preview: summary.preview.into(),
        flags: Vec::new(),
        reason: reasons.describe(),
        held_at: at,
        exp: at.plus(TTL_MS),
        chain: None,
        hold: Box::new(reasons),
    };
    let kind = if summary.new_task.is_some() { ItemKind::Task } else { ItemKind::Message };
    request_view(kind, request)
}

/// Ends a message's wait, and tells its agent. `edited` is the call that was made instead, if the person changed it.
pub(crate) fn finish(
    cx: &mut TurnContext<'_, '_>,
    mut held: HeldSend,
    outcome: HeldOutcome,
    edited: Option<&HeldCall>,
) -> Result<(), StoreError> {
    notices::ack_request_notice(cx, &held.id)?;
    if held.is_draft() {
        // Its question waits again.
        if let Some(asked) = sessions::by_name(cx.tx, &held.agent)? {
            cx.mark_session_changed(asked.id);
        }
        return held_sends::delete(cx.tx, &held.id);
    }

    held.outcome = Some(outcome);
    held.at = cx.wall();
    held.summary.preview.clear();
    held_sends::put(cx.tx, &held, edited)?;
    if sessions::get(cx.tx, held.session)?.is_some_and(|author| author.closed_at.is_none()) {
        news::add(cx.tx, held.session, NewsRowKind::Reviewed, held.id)?;
        cx.mark_session_changed(held.session);
    }
    Ok(())
}

/// Discards the held answers to a request. Returns whether there were any.
pub(crate) fn discard_answers(
    cx: &mut TurnContext<'_, '_>,
    request: &Ulid,
) -> Result<bool, StoreError> {
    let answers = held_sends::answers_to(cx.tx, request)?;
    let has_any = !answers.is_empty();
    for answer in answers {
        finish(cx, answer, HeldOutcome::Discarded, None)?;
    }
    Ok(has_any)
}

/// Deletes the draft of a question's answer, if there is one.
pub(crate) fn discard_drafts(
    cx: &mut TurnContext<'_, '_>,
    question: &Ulid,
) -> Result<(), StoreError> {
    for draft in held_sends::answers_to(cx.tx, question)?.into_iter().filter(HeldSend::is_draft) {
        finish(cx, draft, HeldOutcome::Discarded, None)?;
    }
    Ok(())
}

/// Ends the messages that have waited for a week, and deletes what no agent needs to know any more.
pub(crate) fn expire(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    let week_ago = cx.wall().minus(TTL_MS);
    for held in held_sends::waiting(cx.tx)?.into_iter().filter(|held| held.at <= week_ago) {
        finish(cx, held, HeldOutcome::Expired, None)?;
    }
    for id in held_sends::delete_finished(cx.tx, week_ago)? {
        notices::ack_request_notice(cx, &id)?;
    }
    Ok(())
}

/// Notifies the person of a held message, once.
pub(crate) fn notify(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    held: &HeldSend,
) -> Result<(), StoreError> {
    let Some(own) = engine.own_device() else { return Ok(()) };
    notices::record_request_notice(engine, cx, &held.id, &own.person, Some(&held.agent))
}

/// Notifies the person of the messages that they could have confirmed in a window, but have not.
pub(crate) fn notify_of_unconfirmed(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for held in held_sends::waiting(cx.tx)? {
        if cx.wall().since(held.at) >= CONFIRMATION_MS {
            notify(engine, cx, &held)?;
        }
    }
    Ok(())
}
