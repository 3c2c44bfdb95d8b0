//! `news.*`.
//! Spec: §11 "After-tool delivery"

use std::collections::BTreeSet;

use messaging_core::ids::{PersonId, Ulid};
use messaging_core::receipt::ReceiptStage;
use messaging_ipc::methods::news::{
    AckNews, Dismiss, ListNews, NewsEntry, NewsMark, NewsPage, SettleNews, WaitForNews, Waited,
};
use messaging_ipc::scalars::{Email, List};
use messaging_ipc::shapes::Done;

use super::inbox::load_session_item;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::access::saved_conversations;
use crate::agents::news::{self, pending_delivery};
use crate::agents::windows::WindowAbilities;
use crate::clients::{sessions, views};
use crate::engine::DaemonEngine;
use crate::realm::RealmState;
use crate::store::conversation_purposes::{self, PurposeEvent};
use crate::store::inbox::{self, ItemEvent, UnseenItemFilter};
use crate::store::{news as rows, reminders, sessions as session_rows};
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// Lists the session's news, and changes nothing.
pub(super) fn list(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: ListNews,
) -> HandlerResult<NewsPage> {
    let session = call.session()?.id;
    let audience = UnseenItemFilter::of(params.peer.as_ref(), params.peer_turns);
    let unanswered_items = if params.at_stop {
        inbox::unanswered(cx.tx, session, engine.home.machine.as_ref(), cx.wall())?
    } else {
        Vec::new()
    };
    let entries = news::list(engine, cx, session, audience, params.limit.as_usize())?;

    let mut senders = BTreeSet::new();
    if engine.own_device().is_some_and(|own| own.person.is_hosted()) {
        senders.extend(entries.iter().filter_map(|entry| match entry {
            NewsEntry::Item { item, .. } => Some(item.from.person.clone()),
            NewsEntry::Task { task, .. } => Some(task.peer.person.clone()),
            _ => None,
        }));
        let open_requests = reminders::items_needing_answer(cx.tx, session, audience, cx.wall())?;
        senders.extend(open_requests.into_iter().map(|item| item.from_person));
        senders.retain(|person| !engine.rules(cx).is_own(person));
    }
    let with_email = |person| plain_email(&engine.realm, &person).map(|email| (person, email));

    Ok(HandlerResponse::Now(NewsPage {
        emails: senders.into_iter().filter_map(with_email).collect(),
        entries,
        items: inbox::count_unseen(cx.tx, session, audience)?,
        mark: rows::max_seq(cx.tx)?,
        has_waiter: engine.waiters.has_waiter(session),
        unanswered: views::readable_items(engine, cx, &unanswered_items)?,
    }))
}

/// Returns a person's verified address, unless another known person has it too. Its owner chose it, so one that could
/// hold markup or look-alike letters is left out.
fn plain_email(realm: &RealmState, person: &PersonId) -> Option<Email> {
    let email = realm.profile(person).email?;
    let text = email.as_untrusted();
    let is_plain = text.len() <= 64
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"@.-_+".contains(&byte));
    let is_namesake =
        |other: &PersonId| other != person && realm.profile(other).email.as_ref() == Some(&email);
    if !is_plain || realm.known_persons().iter().any(is_namesake) {
        return None;
    }
    Email::parse(text).ok()
}

/// Removes entries from the news.
pub(super) fn ack(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: AckNews,
) -> HandlerResult<NewsMark> {
    let session = call.session()?;
    let contains_id =
        |list: &Option<List<Ulid, 0, 100>>, id| list.as_ref().is_some_and(|ids| ids.contains(id));
    conversation_purposes::apply(cx.tx, session.id, PurposeEvent::NewsShown)?;
    for id in &params.ids {
        saved_conversations::record_shown_task_or_post(
            cx.tx,
            |person, device| engine.is_persons_device(person, device),
            session,
            id,
        )?;
        let Some(item) = load_session_item(cx.tx, session, id)? else { continue };
        if contains_id(&params.pointers, id) {
            inbox::apply(cx.tx, id, ItemEvent::PointerShown)?;
            saved_conversations::record_shown_item(
                cx.tx,
                engine.home.machine.as_ref(),
                session,
                &item,
            )?;
            if session.hooks {
                pending_delivery::record_offered_item(cx, &item, None)?;
            }
        } else {
            let is_read = contains_id(&params.read, id);
            let stage = if is_read { ReceiptStage::Read } else { ReceiptStage::HandedToAgent };
            receipts::advance_item_stage(engine, cx, session, &item, stage)?;
        }
    }
    pending_delivery::mark_entries_offered(engine, cx, session, &params.ids, params.as_of)?;
    Ok(HandlerResponse::Now(NewsMark { mark: rows::max_seq(cx.tx)? }))
}

/// Confirms that offered news entries reached the model, or puts them back into the news.
pub(super) fn settle(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: SettleNews,
) -> HandlerResult<Done> {
    let session = call.session()?.id;
    let selection =
        pending_delivery::PendingDeliveryFilter { up_to: params.up_to, peer: params.peer.as_ref() };
    if params.interrupted {
        reminders::record_interruption(cx.tx, session, cx.now.wall)?;
    }
    if params.sent {
        pending_delivery::confirm(engine, cx, session, selection)?;
    } else {
        pending_delivery::retract(cx, session, selection)?;
        engine.consent.recheck_mail();
    }
    Ok(HandlerResponse::Now(Done::OK))
}

/// Responds when the session should be woken. Any caller that knows the session's key is
/// authorized.
pub(super) fn wait(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: WaitForNews,
) -> HandlerResult<Waited> {
    let Some(session) = session_rows::by_key(cx.tx, &sessions::key_hash(&params.key)?)? else {
        return Ok(HandlerResponse::Now(Waited::Gone));
    };
    // A new window's first hook often runs before its server, and so could not register.
    if params.lines.is_some() && !session.hooks && session.kept_at.or(session.closed_at).is_none() {
        session_rows::update(cx.tx, &session_rows::SessionRow { hooks: true, ..session.clone() })?;
        engine.presence.mark_changed();
    }

    let abilities = WindowAbilities { lines: params.lines, forms: params.forms };
    engine.waiters.add(cx, session.id, call.reply.clone(), params.peer_turns, abilities);
    Ok(HandlerResponse::Later)
}

/// Ends the session's waiter. Any caller that knows the session's key is authorized.
pub(super) fn dismiss(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    _: &IpcCallContext,
    params: Dismiss,
) -> HandlerResult<Done> {
    let session = session_rows::by_key(cx.tx, &sessions::key_hash(&params.key)?)?;
    if let Some(session) = session {
        if engine.waiters.dismiss(cx, session.id) && params.waking {
            engine.waiters.begin_wake(session.id, cx.mono());
        }
        engine.presence.mark_changed();
    }
    Ok(HandlerResponse::Now(Done::OK))
}
