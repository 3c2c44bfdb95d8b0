//! Message requests: somebody of another organisation asks to write to the person, and the person asks others.
//! Spec: §6.9 "Message requests"
//!
//! What the person says about whoever asks is their answer, on whichever device and in whichever way they say it: a grant that
//! opens lines accepts, one that blocks declines. So the devices of a person answer alike without a word about the request.

use messaging_core::a2a::Message;
use messaging_core::code::Code;
use messaging_core::consent::{
    Arrived, ChatLevel, Decision, EffectiveChat, Levels, Subject, VerifiedGrant,
};
use messaging_core::envelope::Envelope;
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::json;
use messaging_core::limits::{HELD_TOTAL, REQUESTS_PER_DAY, TTL_MS};
use messaging_core::payload::MessagePayload;
use messaging_core::receipt::{Receipt, ReceiptStage};
use messaging_core::time::Ms;
use messaging_ipc::error::Refusal;
use messaging_ipc::shapes::Direction;
use messaging_store::{StoreError, View};
use serde_json::Value;

use super::{grants, judge, policy};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::people::chats::{self, Draft, NewLine};
use crate::people::notices;
use crate::store::contacts::{self, ContactRow};
use crate::store::lines;
use crate::store::rooms::RoomKey;
use crate::transport::receipts;
use crate::turn::ctx::{CallResult, Ctx, Halt};

/// What the person's consent makes of a message request that came.
pub(crate) enum Taken {
    /// It waits for the person, and its sender knows.
    Held,
    /// Its sender may write: it is a line like any other.
    Line,
    /// It is refused; nothing was written.
    Refused(Code),
}

/// Judges a message request, and holds a stranger's for the person. No agent hears of it.
pub(crate) fn receive(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    envelope: &Envelope,
    wire: &Value,
    payload: &Value,
) -> Result<Taken, StoreError> {
    if engine.realm.directory().is_none() {
        // Everybody in a team may write to each other already.
        return Ok(Taken::Refused(Code::InvalidRequest));
    }
    let (person, now) = (&envelope.from.person, cx.wall());
    match judge(engine, cx.tx, person, &Arrived::Request, now)? {
        Decision::Deliver { .. } => return Ok(Taken::Line),
        Decision::Refuse(code) => return Ok(Taken::Refused(code)),
        Decision::Hold => {}
    }
    let waits = contacts::of_person(cx.tx, person, now)?.is_some();
    if waits || contacts::count(cx.tx, now)? >= HELD_TOTAL as u64 {
        return Ok(Taken::Refused(Code::RateLimited));
    }
    let row = ContactRow {
        device: envelope.from.device,
        id: envelope.id,
        person: person.clone(),
        at: now,
        exp: envelope.exp,
    };
    contacts::insert(cx.tx, &row, wire, payload)?;
    receipts::send(engine, cx, &row.device, &Receipt::of(row.id, ReceiptStage::Held))?;
    notices::request(engine, cx, &row.id, person, None)?;
    cx.log(LogEvent::InboundHeld { device: row.device });
    Ok(Taken::Held)
}

/// The person said something about somebody, here or on another device: that answers what they asked.
pub(crate) fn said(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    grant: &VerifiedGrant,
) -> Result<(), StoreError> {
    let Subject::Person(person) = &grant.subject else { return Ok(()) };
    let accepts = match grant.chat {
        Some(ChatLevel::Open) => true,
        Some(ChatLevel::Blocked) => {
            crate::agents::tasks::endings::blocked(engine, cx, person)?;
            false
        }
        Some(ChatLevel::Muted) | None => return Ok(()),
    };
    match contacts::of_person(cx.tx, person, cx.wall())? {
        Some(row) if accepts => accept(engine, cx, &row),
        Some(row) => decline(engine, cx, &row),
        None => Ok(()),
    }
}

/// What was asked becomes the first line of whoever asked. Of a damaged request nothing is left to read: it ends as declined.
fn accept(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: &ContactRow,
) -> Result<(), StoreError> {
    let Some((at, said)) = words(cx.tx, row)? else { return decline(engine, cx, row) };
    end(cx, row)?;
    if let Ok(id) = Ulid::parse(said.message_id.as_str())
        && lines::get(cx.tx, &id)?.is_none()
    {
        let line = NewLine {
            id,
            room: RoomKey::Dm(row.person.clone()),
            person: row.person.clone(),
            device: row.device,
            label: engine.realm.label_of(&row.device),
            agent: None,
            direction: Direction::In,
            text: said.texts().collect(),
            thread: None,
            notice: false,
            truncated: false,
            state: None,
            at: at.min(cx.wall()),
            silent: false,
        };
        chats::file(engine, cx, line)?;
    }
    let receipt = Receipt::of(row.id, ReceiptStage::Delivered);
    receipts::send(engine, cx, &row.device, &receipt)
}

/// Ends a request without a line; its sender is told so, unless they left.
pub(super) fn decline(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    row: &ContactRow,
) -> Result<(), StoreError> {
    end(cx, row)?;
    receipts::send(engine, cx, &row.device, &Receipt::rejected(row.id, Code::Declined))
}

fn end(cx: &mut Ctx<'_, '_>, row: &ContactRow) -> Result<(), StoreError> {
    contacts::delete(cx.tx, row)?;
    notices::answered(cx, &row.id)
}

/// What somebody asks, and when they sent it; none when that is damaged.
fn words(view: &View<'_>, row: &ContactRow) -> Result<Option<(Ms, Message)>, StoreError> {
    let Some((envelope, payload)) = contacts::contents(view, row)? else { return Ok(None) };
    let said: Option<MessagePayload> = json::decode(&payload).ok();
    let sent = envelope.get("ts").and_then(Value::as_u64).map(Ms);
    Ok(sent.zip(said.map(|said| said.message)))
}

/// What somebody asks, in their words; none when that is damaged.
pub(super) fn text(view: &View<'_>, row: &ContactRow) -> Result<Option<String>, StoreError> {
    Ok(words(view, row)?.map(|(_, said)| said.texts().collect()))
}

/// Asks a person whether this one may write to them: the request goes to each of their devices, and whatever they answer reaches
/// the person here.
///
/// Errors: `invalid_state` for somebody who is blocked; `rate_limited` while they have not written back since the last one, for
/// more persons than may be asked a day, and for the pace of lines. Nothing is written then.
pub(crate) fn send(
    engine: &mut DaemonEngine,
    cx: &mut Ctx<'_, '_>,
    person: &PersonId,
    text: &str,
) -> CallResult<Ulid> {
    let (own, now) = (engine.ready()?.me.person.clone(), cx.wall());
    if policy(engine, cx.tx, &own, person, now)?.1.chat == EffectiveChat::Blocked {
        return Err(Halt::refused(Code::InvalidState, "you block them; lift that first"));
    }
    check_pace(cx, person)?;
    let subject = Subject::Person(person.clone());
    let held = grants::current(cx, &subject)?;
    let grant = match held.chat {
        Some(_) => None,
        None => {
            let levels = Levels { chat: Some(ChatLevel::Open), ..held };
            Some(grants::prepare(engine, cx, &subject, levels)?)
        }
    };
    let room = RoomKey::Dm(person.clone());
    let draft = Draft { room: &room, text, thread: None, agent: None, asks: true };
    let line = chats::write(engine, cx, &draft)?.id;
    contacts::asked(cx.tx, person, &line, now)?;
    match grant {
        // Whoever asks this person at the same time is accepted with it, and told so.
        Some(grant) if contacts::of_person(cx.tx, person, now)?.is_some() => {
            grants::keep(engine, cx, &grant)?;
        }
        // Nobody else would keep a card of a stranger. Spec: §6.9
        Some(grant) => grants::keep_untold(engine, cx, &grant)?,
        None => {}
    }
    Ok(line)
}

/// One request waits for a person, and so many persons are asked a day. What was noted while the clock was ahead holds nobody up.
fn check_pace(cx: &Ctx<'_, '_>, person: &PersonId) -> CallResult<()> {
    let now = cx.wall();
    if let Some(last) = contacts::unanswered(cx.tx, person)?
        && last <= now
        && now.since(last) < TTL_MS
    {
        return Err(Refusal::rate_limited(last.plus(TTL_MS).since(now)).into());
    }
    let today = Ms(now.0 - now.0 % DAY_MS);
    if contacts::asked_since(cx.tx, person, today, now)? >= REQUESTS_PER_DAY {
        return Err(Refusal::rate_limited(today.plus(DAY_MS).since(now)).into());
    }
    Ok(())
}

const DAY_MS: u64 = 86_400_000;
