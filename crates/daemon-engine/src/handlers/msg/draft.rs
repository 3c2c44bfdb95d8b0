//! Builds an outgoing message: its ids, its context and the payload to seal.
//! Spec: §6.1

use messaging_core::delegation::PROVENANCE;
use messaging_core::ids::Ulid;
use messaging_ipc::methods::msg::Send;
use serde_json::{Map, Value, json};

use super::MessageTaskRelation;
use crate::access::outgoing::MailPurpose;
use crate::clients::causal_budget::CausalPosition;
use crate::handlers::held::ReservedIds;
use crate::people::approvers;
use crate::realm::EnvelopeRecipient;
use crate::store::sessions::SessionRow;
use crate::transport::outbound::OutgoingMail;
use crate::turn::ctx::TurnContext;

/// An outgoing message, with defaults filled in for omitted parameters.
pub(super) struct MailDraft<'a> {
    pub(super) session: &'a SessionRow,
    pub(super) to: &'a EnvelopeRecipient,
    pub(super) params: &'a Send,
    pub(super) message_id: String,
    pub(super) context_id: String,
    /// The task that the message requests or follows up.
    pub(super) task_id: Option<Ulid>,
    pub(super) reply_to: Option<Ulid>,
    /// Whether to tell the recipient, another of the person's devices, that the person typed this.
    pub(super) marks_typed: bool,
    pub(super) purpose: MailPurpose,
    /// The envelope's id, if the message was held.
    id: Option<Ulid>,
    place: CausalPosition,
}

impl<'a> MailDraft<'a> {
    /// `answered` is the context id of the message that this one answers. A held message has its ids already.
    pub(super) fn new(
        cx: &mut TurnContext<'_, '_>,
        session: &'a SessionRow,
        to: &'a EnvelopeRecipient,
        params: &'a Send,
        about: &MessageTaskRelation,
        (answered, reserved): (Option<String>, Option<ReservedIds>),
        place: CausalPosition,
    ) -> Self {
        let id = reserved.map(|ids| ids.envelope);
        let message_id = match &params.message_id {
            Some(id) => id.as_str().to_owned(),
            None => id.unwrap_or_else(|| cx.ulid()).to_string(),
        };
        let (task_id, reply_to, context) = match about {
            MessageTaskRelation::Nothing => (None, None, None),
            // A follow-up replies to its task's request, unless the call sets another `replyTo`.
            MessageTaskRelation::Task(row) => {
                (Some(row.id), Some(row.request_id), Some(&row.context_id))
            }
            MessageTaskRelation::NewTask { .. } => {
                (Some(reserved.and_then(|ids| ids.task).unwrap_or_else(|| cx.ulid())), None, None)
            }
        };
        let context_id = match &params.context_id {
            Some(id) => id.as_str().to_owned(),
            None => answered.or(context.cloned()).unwrap_or_else(|| message_id.clone()),
        };
        let reply_to = params.reply_to.or(reply_to);
        Self {
            session,
            to,
            params,
            message_id,
            context_id,
            task_id,
            reply_to,
            marks_typed: false,
            purpose: about.purpose(),
            id,
            place,
        }
    }

    /// Builds the A2A message.
    pub(super) fn message(&self) -> Value {
        let params = self.params;
        let mut message = Map::new();
        message.insert("messageId".into(), self.message_id.as_str().into());
        message.insert("contextId".into(), self.context_id.as_str().into());
        if let Some(task) = &self.task_id {
            message.insert("taskId".into(), task.as_str().into());
        }
        message.insert("role".into(), "ROLE_USER".into());
        message.insert("parts".into(), messaging_core::file::with_note(json!(params.parts)));
        if let Some(metadata) = &params.metadata {
            let mut metadata = metadata.members().clone();
            // Only the receiver may set provenance.
            metadata.remove(PROVENANCE);
            message.insert("metadata".into(), Value::Object(metadata));
        }
        if self.marks_typed {
            message.entry("metadata").or_insert_with(|| json!({}))[approvers::EXTENSION] =
                approvers::typed_by_person_marker();
        }
        if let Some(extensions) = &params.extensions {
            message.insert("extensions".into(), json!(extensions));
        }
        if let Some(tasks) = &params.reference_task_ids {
            message.insert("referenceTaskIds".into(), json!(tasks));
        }
        Value::Object(message)
    }

    /// Builds the payload to seal.
    pub(super) fn payload(&self) -> Value {
        let mut payload = Map::new();
        payload.insert("kind".into(), "message".into());
        payload.insert("message".into(), self.message());
        if self.params.wake.unwrap_or(true) {
            payload.insert("wake".into(), true.into());
        }
        Value::Object(payload)
    }

    /// Builds the outgoing mail for a payload.
    pub(super) fn to_outgoing_mail<'d>(&'d self, payload: &'d Value) -> OutgoingMail<'d> {
        OutgoingMail {
            id: self.id,
            session: self.session,
            to: self.to,
            message_id: &self.message_id,
            context_id: &self.context_id,
            task_id: self.task_id,
            reply_to: self.reply_to,
            place: &self.place,
            purpose: self.purpose,
            payload,
        }
    }
}
