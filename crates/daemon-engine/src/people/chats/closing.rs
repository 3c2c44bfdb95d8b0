//! Tells a person's other devices that one of them has answered or denied a message.
//! Spec: §3 "Resolution"
//!
//! The signal travels like a withdrawal, so it is sent again until the device confirms it.

use messaging_core::code::Code;
use messaging_core::stage::Stage;
use messaging_core::withdrawal::CLOSING_KIND;
use messaging_store::StoreError;
use serde_json::json;

use super::{post, resend};
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::sent::SentRow;
use crate::store::{mail_copies, renewals};
use crate::transport::outbox;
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
        let signal = json!({"kind": CLOSING_KIND, "message": copy.id});
        let payload = post::payload((&cx.ulid(), now), CLOSING_KIND, None, Some(signal));
        if let Ok(sealed) = split_refusal(post::seal(engine, cx, None, None, &payload, to))? {
            resend::track_change(cx.tx, &sealed, &payload, now)?;
            post::send_unrecorded(engine, cx, sealed)?;
        }
    }
    Ok(())
}
