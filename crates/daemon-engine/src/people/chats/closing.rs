//! Tells a person's other devices that one of them has dealt with a message.
//! Spec: §3 "Resolution"
//!
//! That device does so at once, because the sender may be away. The sender does so too for an answer or a denial, which
//! also reaches a device that the person has not confirmed. The signal travels like a withdrawal, so it is sent again
//! until the device confirms it.

use messaging_core::code::Code;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::stage::Stage;
use messaging_core::withdrawal::CLOSING_KIND;
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use super::{post, resend};
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::held::{self, HeldRequestRow};
use crate::store::inbox::InboxRow;
use crate::store::sent::SentRow;
use crate::store::{mail_copies, renewals};
use crate::transport::{outbound, outbox};
use crate::turn::ctx::{TurnContext, split_refusal};

/// Whether the person has answered or denied this copy.
pub(crate) fn is_decided(copy: &SentRow) -> bool {
    copy.stage == Stage::Replied || copy.code == Some(Code::Declined)
}

/// Stops sending a message's open copies, and asks their devices to close them.
pub(crate) fn close_open_copies(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    message: &SentRow,
) -> Result<(), StoreError> {
    let now = cx.wall();
    for copy in mail_copies::list(cx.tx, &message.id)? {
        if copy.stage == Stage::Replied || copy.stage.is_final() {
            continue;
        }
        outbox::withdraw(&mut engine.outbox, cx, &copy.id)?;
        renewals::delete(cx.tx, &copy.id)?;
        mail_copies::close(cx.tx, &copy.id, now)?;

        let Some(device) = engine.realm.device(&copy.to_device) else { continue };
        let to = vec![EnvelopeRecipient::of(device, None)];
        send_signal(engine, cx, to, json!({"kind": CLOSING_KIND, "message": copy.id}))?;
    }
    Ok(())
}

/// A colleague's message to the person, of which each of their devices may have a copy.
pub(crate) struct CopiedMessage {
    sender: PersonId,
    /// The id that all copies share.
    message_id: Ulid,
}

impl CopiedMessage {
    /// Returns `None` for mail that goes to only one device, such as a reply.
    pub(crate) fn of_item(item: &InboxRow) -> Option<Self> {
        if item.session_name.as_str() != mailbox::NAME || item.reply_to.or(item.task_id).is_some() {
            return None;
        }
        let message_id = Ulid::parse(&item.message_id).ok()?;
        Some(Self { sender: item.from_person.clone(), message_id })
    }

    /// Like [`Self::of_item`], for a message that waits for approval. A damaged one has no copies.
    pub(crate) fn of_request(view: &StoreReader<'_>, request: &HeldRequestRow) -> Option<Self> {
        let (envelope, payload) = held::contents(view, request).ok()??;
        if envelope["to"]["agent"] != mailbox::NAME || envelope.get("replyTo").is_some() {
            return None;
        }
        let message_id = Ulid::parse(payload["message"]["messageId"].as_str()?).ok()?;
        Some(Self { sender: request.person.clone(), message_id })
    }

    /// Asks the person's other devices to close their copies.
    pub(crate) fn close_elsewhere(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
    ) -> Result<(), StoreError> {
        let Some(own) = engine.own_device().filter(|own| own.person != self.sender) else {
            return Ok(());
        };
        let mut to = post::recipient_devices(engine, [&own.person]);
        to.retain(|to| engine.realm.is_confirmed(&to.device));
        let signal = json!({"kind": CLOSING_KIND, "message": self.message_id, "from": self.sender});
        send_signal(engine, cx, to, signal)
    }
}

/// Closes the other copies of an item that has just been read, unless it asks for an answer.
pub(crate) fn on_item_read(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<(), StoreError> {
    match CopiedMessage::of_item(item) {
        Some(note) if item.require_reply.is_none() => note.close_elsewhere(engine, cx),
        _ => Ok(()),
    }
}

fn send_signal(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    to: Vec<EnvelopeRecipient>,
    signal: Value,
) -> Result<(), StoreError> {
    let now = cx.wall();
    let payload = post::payload((&cx.ulid(), now), CLOSING_KIND, None, Some(signal));
    let Ok(copies) = split_refusal(post::seal(engine, cx, None, None, &payload, to))? else {
        return Ok(());
    };
    resend::track_change(cx.tx, &copies, &payload, now)?;
    // These do not count towards the chats' rate limit, or reading many notes would block the person's next chat message.
    for sealed in copies.iter().filter_map(|copy| copy.sealed.as_ref().ok()) {
        outbound::queue(engine, cx, sealed)?;
    }
    Ok(())
}
