//! Has the person confirm a held message in the window where their agent wrote it.
//! Spec: §11 "Confirming in the window"
//!
//! `messaging_send` reports that a message to Bob is held. In Codex, the same call then shows it in a [`form`]. In Claude
//! Code, the model calls a second tool, and the harness's own [`dialog`] shows it. After a yes, the first call is made
//! again. That sends nothing twice, and can wait for the answer. In every other case the message stays held.

pub(crate) mod dialog;
pub(crate) mod form;

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use messaging_core::ids::Ulid;
use messaging_core::limits::HELD_PER_SENDER;
use messaging_ipc::call::{HeldConfirm, HeldGet};
use messaging_ipc::methods::held::{ConfirmHeld, GetHeld, HeldText};
use messaging_ipc::shapes::Waiting;
use messaging_tools::ToolCallResult;
use serde::Deserialize;
use serde_json::Value;

use crate::conversations::SessionTools;

/// The tool whose messages can be confirmed.
pub(crate) const SEND_TOOL: &str = "messaging_send";

/// A call of `messaging_send`.
#[derive(Clone)]
pub(crate) struct SendCall {
    pub(crate) arguments: Value,
    /// The host's id of the call, which makes a repetition send nothing.
    pub(crate) id: Value,
}

/// A held message that the daemon would let this window confirm.
pub(crate) struct HeldMessage {
    call: SendCall,
    id: Ulid,
    /// The recipient's full address, as the model was told it.
    address: String,
    text: HeldText,
}

impl SendCall {
    async fn run(&self, tools: &SessionTools) -> Option<ToolCallResult> {
        tools.call(SEND_TOOL, self.arguments.clone(), &self.id).await
    }
}

impl HeldMessage {
    /// Returns the message that a call's result reports as held, if this window can confirm it.
    pub(crate) async fn of(
        tools: &SessionTools,
        call: SendCall,
        result: &ToolCallResult,
    ) -> Option<Self> {
        #[derive(Deserialize)]
        struct SentMessage {
            id: Ulid,
            to: String,
            waiting: Waiting,
        }

        let SentMessage { id, to, waiting } =
            Deserialize::deserialize(result.result.as_ref().ok()?).ok()?;
        (waiting == Waiting::FOR_PERSON).then_some(())?;
        let link = tools.link();
        let text =
            link.client().await.ok()?.call::<HeldGet>(&GetHeld { key: link.key(), id }).await;
        Some(Self { call, id, address: to, text: text.ok()? })
    }

    /// Reports the person's yes, and goes on with the call that wrote the message.
    async fn send(self, tools: &SessionTools) -> Option<ToolCallResult> {
        let link = tools.link();
        let params = ConfirmHeld { key: link.key(), id: self.id, shown: self.text };
        let confirmed = async { link.client().await?.call::<HeldConfirm>(&params).await }.await;

        let mut result = self.call.run(tools).await?;
        // The person may have decided elsewhere meanwhile, which the result then shows.
        if let Err(error) = confirmed
            && result.result.as_ref().is_ok_and(|sent| sent.get("waiting").is_some())
        {
            let cause = error.message();
            set_note(
                &mut result,
                format!("Not sent, because {cause}. It still waits for `messaging allow`."),
            );
        }
        Some(result)
    }
}

fn set_note(result: &mut ToolCallResult, note: String) {
    if let Ok(sent) = &mut result.result {
        sent["note"] = note.into();
    }
}

/// The latest confirmations that have begun. An older one is forgotten, and its message stays held.
pub(crate) struct OpenConfirmations<T>(Mutex<VecDeque<T>>);

impl<T> Default for OpenConfirmations<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> OpenConfirmations<T> {
    fn add(&self, confirmation: T) {
        let mut open = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        open.truncate(HELD_PER_SENDER - 1);
        open.push_front(confirmation);
    }

    fn take(&self, is_wanted: impl Fn(&T) -> bool) -> Option<T> {
        let mut open = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let index = open.iter().position(is_wanted)?;
        open.remove(index)
    }
}
