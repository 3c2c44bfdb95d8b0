//! Seals mail for a person again once its envelope has expired, for 90 days or until their device confirms it.
//! Spec: §8.4 "Mail between people"
//!
//! The new envelope has the same id, so that replies still match and the recipient stores it once.
//! It is always addressed to the person's mailbox: an agent must never get an old instruction.

use messaging_core::code::Code;
use messaging_core::envelope::SealedType;
use messaging_core::file::StoredFile;
use messaging_core::ids::SessionName;
use messaging_core::limits::TTL_MS;
use messaging_core::stage::Stage;
use messaging_store::StoreError;

use crate::access::Permit;
use crate::agents::stages;
use crate::clients::sessions::mailbox;
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::sent::{self, SentRow};
use crate::store::{inbox, reminders, renewals, unconfirmed};
use crate::transport::outbound::{self, UnsealedEnvelope};
use crate::transport::outbox;
use crate::turn::ctx::{TurnContext, split_refusal};
use crate::turn::input::DaemonEffect;

/// The most messages that are renewed in a minute.
const PER_MINUTE: u32 = 50;

/// Renews the mail that is due. Receipts that waited at the relay have been applied by then.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if !super::can_resend(engine) {
        return Ok(());
    }

    for id in renewals::due(cx.tx, cx.wall(), PER_MINUTE)? {
        if split_refusal(outbox::check_room(cx.tx))?.is_err() {
            break;
        }
        let mail = sent::get(cx.tx, &id)?;
        let ending = match &mail {
            Some(mail) => renew(engine, cx, mail)?.err(),
            None => Some(Code::NotFound),
        };

        let Some(code) = ending else { continue };
        renewals::delete(cx.tx, &id)?;
        match code {
            Code::Expired => stages::advance(engine, cx, &id, Stage::Expired, None)?,
            code => stages::advance(engine, cx, &id, Stage::Rejected, Some(code))?,
        }
    }
    Ok(())
}

/// Queues a new envelope, or returns why the message must end.
fn renew(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: &SentRow,
) -> Result<Result<(), Code>, StoreError> {
    let now = cx.wall();
    if now >= mail.exp {
        return Ok(Err(Code::Expired));
    }
    if engine.rules(cx).is_blocked(&mail.to_person)? || answers_denied_request(cx, mail)? {
        return Ok(Err(Code::Forbidden));
    }
    let device = engine.realm.device(&mail.to_device);
    let Some(device) = device.filter(|device| !engine.realm.is_key_revoked(&device.machine)) else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };

    let mut payload = renewals::payload(cx.tx, &mail.id)?;
    payload["at"] = mail.ts.0.into();
    let unsealed = UnsealedEnvelope {
        kind: SealedType::Message,
        from_agent: mail.session_name.as_ref(),
        to: &EnvelopeRecipient::of(device, SessionName::parse(mailbox::NAME).ok()),
        reply_to: mail.reply_to,
        payload: &payload,
        at: now,
    };
    let permit = Permit::for_resealing(cx, unsealed);
    let sealed = match outbound::seal_until(engine, cx, &permit, Some(mail.id), now.plus(TTL_MS)) {
        Ok(sealed) => sealed,
        Err(failure) => return Ok(Err(failure.code)),
    };

    unconfirmed::delete(cx.tx, &mail.id)?;
    outbound::queue(engine, cx, &sealed)?;
    // An earlier envelope may have arrived, so a withdrawal must still be sent.
    engine.outbox.never_sent.remove(&mail.id);
    for file in StoredFile::all_in(&payload["message"]["parts"]) {
        if engine.kept_files.contains(file.id) {
            cx.emit(DaemonEffect::RenewKeptFile(file.id));
        }
    }
    Ok(Ok(()))
}

/// Whether mail answers a request that the person has denied since. The notice of that denial does not.
fn answers_denied_request(cx: &TurnContext<'_, '_>, mail: &SentRow) -> Result<bool, StoreError> {
    let Some(request) = &mail.reply_to else { return Ok(false) };
    Ok(inbox::by_id(cx.tx, request)?.is_some_and(|item| item.state.is_declined)
        && !reminders::is_automatic(cx.tx, &mail.id)?)
}
