//! Rebuilds a chat message or a change for a device that has not confirmed it. `resending` says when.
//! Spec: §6.8 "Sending again"

use messaging_core::code::Code;
use messaging_core::time::Ms;
use messaging_ipc::error::Refusal;
use messaging_store::{StoreError, StoreReader, StoreTx};
use serde_json::Value;

use super::order::RESEND_MS;
use super::post::{self, ChatMessageDraft, SealedChatCopy};
use super::{changes, delivery};
use crate::engine::DaemonEngine;
use crate::realm::EnvelopeRecipient;
use crate::store::rooms::RoomKey;
use crate::store::unconfirmed::{UnconfirmedKind, UnconfirmedRow};
use crate::store::{channels, copies, lines, unconfirmed};
use crate::transport::receipts::is_undecrypted;
use crate::turn::ctx::{CallResult, TurnContext, split_refusal};
use crate::turn::input::DaemonEffect;

/// Tracks a chat message's envelopes.
pub(super) fn track_message(
    tx: &mut StoreTx<'_>,
    copies: &[SealedChatCopy],
    at: Ms,
) -> Result<(), StoreError> {
    track(tx, copies, None, at, 0)
}

/// Tracks the envelopes of a change, whose payload no other table keeps.
pub(super) fn track_change(
    tx: &mut StoreTx<'_>,
    copies: &[SealedChatCopy],
    payload: &Value,
    at: Ms,
) -> Result<(), StoreError> {
    track(tx, copies, Some(payload), at, 0)
}

fn track(
    tx: &mut StoreTx<'_>,
    copies: &[SealedChatCopy],
    change: Option<&Value>,
    made_at: Ms,
    tries: u64,
) -> Result<(), StoreError> {
    let kind = if change.is_some() { UnconfirmedKind::Change } else { UnconfirmedKind::Chat };
    let content = change.map(Value::to_string);
    for SealedChatCopy { to, sealed } in copies {
        let Ok(sealed) = sealed else { continue };
        unconfirmed::put(
            tx,
            &UnconfirmedRow { envelope: sealed.id, device: to.device, kind, made_at, tries },
            content.as_deref(),
        )?;
    }
    Ok(())
}

/// Whether a device's refusal may pass, for example once it has heard of the channel.
pub(crate) fn may_pass(
    view: &StoreReader<'_>,
    row: &UnconfirmedRow,
    code: Code,
) -> Result<bool, StoreError> {
    Ok(match (row.kind, code) {
        (UnconfirmedKind::Sealed, _) => false,
        (UnconfirmedKind::Change, Code::NotFound | Code::Forbidden) => {
            // A device that has the channel refuses `create`, and one that needs no repair refuses that.
            let conv = &stored_payload(view, row)?["conv"];
            // One that never heard of a person refuses their removal, and nobody will send it that invitation any more.
            let is_moot = row.tries >= 2
                && (conv["op"] == "leave" || (conv["op"] == "remove" && code == Code::NotFound));
            !is_moot
                && conv["repeated"] != true
                && (code == Code::NotFound || conv["op"] != "create")
        }
        (_, Code::NotFound | Code::Forbidden | Code::RateLimited) => true,
        _ => is_undecrypted(Some(code)),
    })
}

/// Replaces a row's envelope with a new one, or gives it up. Returns whether anything was sent.
pub(crate) fn resend(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &UnconfirmedRow,
    to: &EnvelopeRecipient,
) -> Result<bool, StoreError> {
    let sealed = match row.kind {
        _ if cx.wall().since(row.made_at) >= RESEND_MS => Err(Refusal::code(Code::Expired).into()),
        UnconfirmedKind::Chat => seal_message(engine, cx, row, to),
        UnconfirmedKind::Change | UnconfirmedKind::Sealed => seal_change(engine, cx, row, to),
    };
    let sealed = split_refusal(sealed)?;
    unconfirmed::delete(cx.tx, &row.envelope)?;

    let first = sealed.iter().flatten().next().map(|copy| copy.sealed.as_ref());
    match (&sealed, first) {
        (Err(refusal), _) => delivery::give_up(engine, cx, &row.envelope, refusal.as_code())?,
        (_, Some(Err(code))) => delivery::give_up(engine, cx, &row.envelope, *code)?,
        (_, Some(Ok(new))) if row.kind == UnconfirmedKind::Chat => {
            copies::set_envelope(cx.tx, &row.envelope, &new.id)?
        }
        // The device may have had the change from somebody else, so its answer is no longer worth a note.
        _ if row.kind == UnconfirmedKind::Change => copies::delete(cx.tx, &row.envelope)?,
        _ => {}
    }

    let was_sent = first.is_some();
    post::send_unrecorded(engine, cx, sealed.unwrap_or_default())?;
    Ok(was_sent)
}

fn seal_message(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &UnconfirmedRow,
    to: &EnvelopeRecipient,
) -> CallResult<Vec<SealedChatCopy>> {
    let copy = copies::get(cx.tx, &row.envelope)?.filter(|copy| !copy.state.is_settled());
    let line = copy.map(|copy| lines::get(cx.tx, &copy.line)).transpose()?.flatten();
    let Some(line) = line.filter(|line| !line.notice) else { return Ok(Vec::new()) };
    let conv = match &line.room {
        RoomKey::Dm(person) if engine.rules(cx).is_blocked(person)? => {
            return Err(Refusal::code(Code::Forbidden).into());
        }
        RoomKey::Dm(_) => None,
        RoomKey::Channel(id) => {
            let Some(channel) = channels::get(cx.tx, id)? else { return Ok(Vec::new()) };
            Some(post::channel_post_metadata(cx.tx, &channel.record)?)
        }
    };

    let agent = line.agent.as_ref();
    let draft = ChatMessageDraft {
        room: &line.room,
        text: &line.text,
        files: &line.files,
        thread: line.thread,
        agent,
        asks: false,
    };
    let sealed = post::seal(
        engine,
        cx,
        Some(&line.room),
        agent,
        &draft.payload(&line.id, line.at, conv),
        vec![to.clone()],
    )?;
    track(cx.tx, &sealed, None, row.made_at, row.tries + 1)?;

    if sealed.iter().any(|copy| copy.sealed.is_ok()) {
        for file in line.files.iter().filter(|file| engine.kept_files.contains(file.id)) {
            cx.emit(DaemonEffect::RenewKeptFile(file.id));
        }
    }
    Ok(sealed)
}

fn seal_change(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &UnconfirmedRow,
    to: &EnvelopeRecipient,
) -> CallResult<Vec<SealedChatCopy>> {
    let stored = stored_payload(cx.tx, row)?;
    if super::withdrawal::excludes(engine, cx, &stored, &to.person)? {
        return Ok(Vec::new());
    }

    let mut all = Vec::new();
    for payload in changes::remaining_payloads(&engine.realm, cx, stored, row.made_at, &to.person)?
    {
        let sealed = post::seal(engine, cx, None, None, &payload, vec![to.clone()])?;
        track(cx.tx, &sealed, Some(&payload), row.made_at, row.tries + 1)?;
        all.extend(sealed);
    }
    Ok(all)
}

pub(super) fn stored_payload(
    view: &StoreReader<'_>,
    row: &UnconfirmedRow,
) -> Result<Value, StoreError> {
    serde_json::from_str(&unconfirmed::content(view, &row.envelope)?).or(Err(StoreError::Corrupt))
}
