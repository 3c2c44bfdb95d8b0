//! Tells a person's other devices that one of them has dealt with a message.
//! Spec: §3 "Resolution"
//!
//! The sender does that for an answer or a denial, once it has arrived. For a note, the device on which it was read does,
//! because a receipt that waits for an absent sender expires. The signal travels like a withdrawal, so it is sent again
//! until the device confirms it.

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::stage::Stage;
use messaging_core::withdrawal::CLOSING_KIND;
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::{post, resend};
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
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

/// Asks the person's other devices to close their copies of an item that has just been read, if it is a colleague's note.
pub(crate) fn close_own_copies(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
) -> Result<(), StoreError> {
    let is_note = item.session_name.as_str() == mailbox::NAME
        && item.require_reply.is_none()
        && item.reply_to.or(item.task_id).is_none()
        && !engine.rules(cx).is_own(&item.from_person);
    let (true, Some(own), Ok(message)) =
        (is_note, engine.own_device(), Ulid::parse(&item.message_id))
    else {
        return Ok(());
    };

    let mut to = post::recipient_devices(engine, [&own.person]);
    to.retain(|to| engine.realm.is_confirmed(&to.device));
    let signal = json!({"kind": CLOSING_KIND, "message": message, "from": item.from_person});
    send_signal(engine, cx, to, signal)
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
