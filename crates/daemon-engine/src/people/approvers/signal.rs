//! The messages that two daemons exchange about a permission prompt.
//! Spec: §6.11

use messaging_core::envelope::SealedType;
use messaging_core::ids::{Hash, Ulid};
use messaging_core::jcs;
use messaging_core::time::Ms;
use messaging_ipc::scalars::Str;
use messaging_ipc::shapes::Approval;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::EXTENSION;
use crate::access::Permit;
use crate::engine::DaemonEngine;
use crate::realm::{EnvelopeRecipient, RealmDevice};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::turn::ctx::{CallResult, TurnContext};

/// The least lifetime of an envelope, so that an outcome is delivered after its prompt's deadline.
const MIN_LIFETIME_MS: u64 = 60_000;

#[derive(Debug, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum ApproverMessage {
    Prompt { prompt: Box<Approval> },
    Answer(RemotePromptAnswer),
    Outcome { id: Ulid, outcome: RemotePromptOutcome },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RemotePromptAnswer {
    pub(super) id: Ulid,
    /// The [`prompt_digest`] of the prompt as the person saw it.
    pub(super) digest: Hash,
    pub(super) allow: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<Str<1, 2_000>>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) answers: Vec<Str<1, 2_000>>,
}

/// Why the recipient can no longer answer a prompt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum RemotePromptOutcome {
    /// The hook was given the recipient's answer.
    Taken,
    /// The recipient is not an approver.
    NotListed,
    /// The answer was for other input, or allowed input that was not shown.
    OtherInput,
    /// The prompt was answered elsewhere, was withdrawn, or timed out.
    #[serde(other)]
    Over,
}

/// Returns the SHA-256 of the canonical JSON of a prompt's tool, input and folder.
pub(super) fn prompt_digest(prompt: &Approval) -> Option<Hash> {
    let tool_call_json =
        json!({"tool": prompt.tool, "input": prompt.input, "folder": prompt.folder});
    Some(jcs::canonical(&tool_call_json).ok()?.hash())
}

impl ApproverMessage {
    /// Reads the signal of a decrypted payload.
    pub(super) fn read(payload: &Value) -> Option<Self> {
        Self::deserialize(payload.pointer("/message/parts/0/data")?).ok()
    }

    /// Queues this signal in an envelope that expires at about `deadline`.
    ///
    /// Errors: as [`outbound::seal_envelope`].
    pub(super) fn send(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        device: &RealmDevice,
        deadline: Ms,
    ) -> CallResult<()> {
        let message = json!({
            "messageId": cx.ulid(),
            "role": "ROLE_USER",
            "parts": [{"data": self}],
            "metadata": {EXTENSION: {"type": "signal"}},
        });
        let unsealed = UnsealedEnvelope {
            kind: SealedType::Message,
            from_agent: None,
            to: &EnvelopeRecipient::of(device, None),
            reply_to: None,
            payload: &json!({"kind": "message", "message": message}),
            at: cx.wall(),
        };
        let exp = deadline.max(cx.wall().plus(MIN_LIFETIME_MS));
        let sealed =
            outbound::seal_until(engine, cx, &Permit::for_protocol(cx, unsealed), None, exp)?;
        Ok(outbound::queue(engine, cx, &sealed)?)
    }
}
