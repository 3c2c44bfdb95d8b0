//! The results of sending, listing and reading mail.
//! Spec: §11 "send", "inbox", "read"

use messaging_core::asked::Outcome;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::prefilter::Flag;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::scalars::Printable;
use messaging_ipc::shapes::{
    ConsentClass, Expect, InboxStage, Kinship, StageAt, TaskOrMessage, Waiting,
};
use serde::{Serialize, Serializer};

use super::{ItemOutput, Notes, PartOutput, PeerOutput};

/// The result of `messaging_send`.
#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum SendOutput {
    One(Box<SentMessage>),
    Group { results: Vec<GroupMemberOutput> },
}

#[derive(Serialize)]
#[serde(untagged)]
pub(crate) enum GroupMemberOutput {
    Sent(Box<SentMessage>),
    Failed { to: String, code: Option<Code> },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SentMessage {
    pub(crate) to: String,
    pub(crate) id: Ulid,
    pub(crate) stage: Stage,
    pub(crate) message_id: String,
    pub(crate) context_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) task_id: Option<Ulid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) expect: Option<ExpectedDelivery>,
    /// Why the files are still being uploaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) upload: Option<String>,
    /// Why the message is still on this device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting: Option<Waiting>,
    #[serde(flatten)]
    pub(crate) wait: Option<WaitOutput>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

/// When the recipient will see a message.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ExpectedDelivery {
    OnConsent,
    #[serde(untagged)]
    Estimated(Expect),
}

/// The fields that the argument `wait` adds.
#[derive(Serialize)]
pub(crate) struct WaitOutput {
    #[serde(serialize_with = "serialize_outcome")]
    pub(crate) outcome: Outcome,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<String>,
    /// A question that the recipient has asked meanwhile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) question: Option<Ulid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) answer: Option<ItemOutput>,
    /// The key with which the agent can wait again without sending twice.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<Printable<1, 128>>,
}

impl WaitOutput {
    pub(crate) const fn pending(key: Option<Printable<1, 128>>) -> Self {
        Self { outcome: Outcome::Pending, state: None, question: None, answer: None, key }
    }
}

fn serialize_outcome<S: Serializer>(outcome: &Outcome, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(outcome.as_str())
}

#[derive(Serialize)]
pub(crate) struct InboxOutput {
    pub(crate) items: Vec<InboxRow>,
    pub(crate) unread: u64,
    pub(crate) more: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursor: Option<String>,
}

#[derive(Serialize)]
pub(crate) struct InboxRow {
    pub(crate) kind: TaskOrMessage,
    pub(crate) preview: String,
    #[serde(flatten)]
    pub(crate) item: ReceivedItem,
}

/// The fields that an item has both in the inbox and when it is read.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReceivedItem {
    pub(crate) id: Ulid,
    pub(crate) from: PeerOutput,
    pub(crate) attachments: u64,
    pub(crate) consent: ConsentClass,
    pub(crate) stage: InboxStage,
    pub(crate) message_id: String,
    pub(crate) context_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) task_id: Option<Ulid>,
    /// The state of the item's task, if that has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) state: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) relation: Option<Kinship>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) steer_key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) require_reply: Option<bool>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) flags: Vec<Flag>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) reply_to: Option<Ulid>,
    pub(crate) at: Ms,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) chain: Option<String>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

#[derive(Serialize)]
pub(crate) struct MessageOutput {
    #[serde(flatten)]
    pub(crate) header: MessageHeader,
    pub(crate) parts: Vec<PartOutput>,
    #[serde(skip)]
    pub(crate) pictures: Vec<crate::ToolPicture>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursor: Option<String>,
}

/// The fields on every page of a message.
#[derive(Serialize)]
#[serde(tag = "kind", rename = "message")]
pub(crate) struct MessageHeader {
    /// The inbox calls this `kind`, but here `kind` names the kind of result.
    pub(crate) r#type: TaskOrMessage,
    #[serde(flatten)]
    pub(crate) item: ReceivedItem,
}

/// The status of a message that this session sent.
#[derive(Serialize)]
#[serde(tag = "kind", rename = "delivery")]
pub(crate) struct DeliveryOutput {
    pub(crate) id: Ulid,
    pub(crate) to: String,
    pub(crate) stage: Stage,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    pub(crate) history: Vec<StageAt>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) waiting: Option<Waiting>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) text: Option<String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) truncated: bool,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}

/// An earlier send that was refused, has expired, or did not leave as it was written.
#[derive(Serialize)]
pub(crate) struct UndeliveredMessage {
    pub(crate) id: Ulid,
    pub(crate) to: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) code: Option<Code>,
    #[serde(rename = "note", skip_serializing_if = "Notes::is_empty")]
    pub(crate) notes: Notes,
}
