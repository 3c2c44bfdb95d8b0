//! Reads a message's text, files and options, before its recipient and sender are resolved.
//! Spec: §8.2 "msg.send"

use messaging_core::code::Code;
use messaging_core::limits::A2A_ID_CHARS;
use messaging_ipc::methods::msg;
use messaging_ipc::scalars::{Metadata, Printable, SessionKey, Target};
use messaging_ipc::shapes::REPLY_EXTENSION;
use serde_json::json;

use super::{MessageArgs, parse_printable_option};
use crate::context::CliContext;
use crate::error::CliError;
use crate::input::body::{CliMessageParts, OutgoingMessageBody};

/// The validated options of a message to an agent.
#[derive(Clone, Debug)]
pub(super) struct ValidatedSendOptions {
    pub(super) context_id: Option<Printable<1, A2A_ID_CHARS>>,
    idempotency_key: Option<Printable<1, 128>>,
    metadata: Option<Metadata>,
    wake: Option<bool>,
}

impl MessageArgs {
    /// Checks the options, and reads the text and the files.
    pub(super) async fn prepare_draft(
        &self,
        context: &CliContext,
    ) -> Result<(ValidatedSendOptions, OutgoingMessageBody), CliError> {
        let required = (self.require_reply || self.is_question).then_some(self.require_reply);
        let metadata = required.map(|required| {
            let reply_metadata_entry = (REPLY_EXTENSION.to_owned(), json!({"required": required}));
            Metadata::parse([reply_metadata_entry].into_iter().collect())
                .map_err(|rule| CliError::new(Code::Internal, rule.0))
        });
        let draft = ValidatedSendOptions {
            context_id: self
                .context
                .as_deref()
                .map(|text| parse_printable_option("--context", text))
                .transpose()?,
            idempotency_key: self
                .key
                .as_deref()
                .map(|text| parse_printable_option("--key", text))
                .transpose()?,
            metadata: metadata.transpose()?,
            wake: self.no_wake.then_some(false),
        };
        Ok((draft, OutgoingMessageBody::read(context, self.text.clone(), &self.file).await?))
    }
}

impl ValidatedSendOptions {
    /// Builds the parameters for sending the message from the session `key`.
    pub(super) fn build_send_params(
        self,
        key: SessionKey,
        to: Target,
        parts: CliMessageParts,
    ) -> msg::Send {
        let Self { context_id, idempotency_key, metadata, wake } = self;
        msg::Send { context_id, idempotency_key, metadata, wake, ..msg::Send::new(key, to, parts) }
    }
}
