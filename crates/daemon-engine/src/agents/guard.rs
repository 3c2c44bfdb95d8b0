//! Decides which mail starts a guarded turn.
//! Spec: §11 "Guarded turns"
//!
//! The hooks enforce the guard, also while the daemon is down.

use messaging_core::consent::ConsentClass;
use messaging_core::ids::{PersonId, SessionAddress, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::task::TaskState;
use messaging_ipc::latest::{
    GuardExemption, GuardedMail, GuardedSender, HeldAsk, HoldReasons, RequestView,
};
use messaging_ipc::scalars::Email;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{StoreError, StoreReader};

use super::tasks::view as task_view;
use crate::access::Permit;
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::people::consent::views::request_view;
use crate::realm::RealmState;
use crate::store::guarded_senders::ConversationEvent;
use crate::store::inbox::{self, InboxRow};
use crate::store::sessions::SessionId;
use crate::store::{guard, tasks};
use crate::store::{guarded_senders, reminders};
use crate::turn::ctx::TurnContext;

/// Describes a session's item or task, if a guarded sender wrote its text.
pub(crate) fn classify(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    id: Ulid,
) -> Result<Option<GuardedMail>, StoreError> {
    let Some(mut mail) = find_guarded_mail(engine, cx, session, id)? else { return Ok(None) };
    mail.sender_email = sender_email(&engine.realm, &mail.sender);
    Ok(Some(mail))
}

/// Notes that a turn is the person's own if it is shown their message, or goes on with their work.
pub(crate) fn on_news_shown(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    ids: &[Ulid],
) -> Result<(), StoreError> {
    if guarded_senders::list(cx.tx, session)?.is_empty() {
        return Ok(());
    }

    for id in ids {
        if reminders::load_record(cx.tx, id)?.is_typed
            && inbox::is_awaiting_handover(cx.tx, session, id)?
        {
            guarded_senders::apply(cx.tx, session, ConversationEvent::Prompted)?;
        } else if find_guarded_mail(engine, cx, session, *id)?
            .is_some_and(|mail| mail.may_wake && mail.exemption.is_some())
        {
            guarded_senders::apply(cx.tx, session, ConversationEvent::WorkContinued)?;
        }
    }
    Ok(())
}

/// Returns the verified address by which prompts and notes name a sender, unless another known person has it too.
pub(crate) fn sender_email(realm: &RealmState, sender: &GuardedSender) -> Option<Email> {
    let email = realm.profile(&sender.person).email?;
    let is_namesake = |other: &PersonId| {
        *other != sender.person && realm.profile(other).email.as_ref() == Some(&email)
    };
    if sender.guest.is_some()
        || !is_plain(email.as_untrusted())
        || realm.known_persons().iter().any(is_namesake)
    {
        return None;
    }
    Email::parse(email.as_untrusted()).ok()
}

/// Whether an address may stand outside a fence. Its owner chose it, so it could hold markup or look-alike letters.
fn is_plain(email: &str) -> bool {
    email.len() <= 64
        && email.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"@.-_+".contains(&byte))
}

fn find_guarded_mail(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    session: SessionId,
    id: Ulid,
) -> Result<Option<GuardedMail>, StoreError> {
    let sender = |person: PersonId, agent: Option<SessionName>| {
        let is_guest = engine.own_device_and_person().is_some_and(|(_, own)| own == person);
        GuardedSender::new(person, if is_guest { agent } else { None })
    };
    if let Some(item) = inbox::by_id(cx.tx, &id)?.filter(|item| item.session == session) {
        let sender = sender(item.from_person, item.from_agent);
        return Ok(guard::facts_for_item(cx.tx, &id)?
            .map(|facts| GuardedMail::new(id, sender, facts.may_wake, facts.exemption)));
    }

    let find_session_task = |role| {
        Ok::<_, StoreError>(tasks::get(cx.tx, &id, role)?.filter(|task| task.session == session))
    };
    let is_guarded =
        |person| Ok::<_, StoreError>(engine.rules(cx).class_of(person)? == ConsentClass::Guarded);
    if let Some(task) = find_session_task(TaskRole::Executor)? {
        let has_request = inbox::by_id(cx.tx, &task.request_id)?.is_some();
        let has_guarded_request = guard::facts_for_item(cx.tx, &task.request_id)?.is_some();
        let has_reason = task.state == TaskState::Canceled
            && task_view::build_list_item(&task)?.status.message.is_some();
        let starts_guard = (has_reason && (has_guarded_request || is_guarded(&task.peer_person)?))
            || guard::has_guarded_text(cx.tx, session, &id)?
            || (!has_request && is_guarded(&task.peer_person)?);
        let exemption = (!starts_guard).then_some(GuardExemption::Awaited);
        let mail =
            GuardedMail::new(id, sender(task.peer_person, Some(task.peer_agent)), false, exemption);
        return Ok((starts_guard || has_guarded_request).then_some(mail));
    }

    let Some(task) = find_session_task(TaskRole::Requester)? else { return Ok(None) };
    if !is_guarded(&task.peer_person)? {
        return Ok(None);
    }
    let exemption =
        guard::was_sent_unguarded(cx.tx, &task.request_id)?.then_some(GuardExemption::Awaited);
    Ok(Some(GuardedMail::new(id, sender(task.peer_person, Some(task.peer_agent)), true, exemption)))
}

/// Shows a delivered item as a request. Returns `None` if it has no sending agent.
pub(crate) fn as_request(
    view: &StoreReader<'_>,
    item: InboxRow,
) -> Result<Option<RequestView>, StoreError> {
    let mut reasons = HoldReasons::default();
    reasons.cause = item.state.withheld;
    reasons.stopped_call = guard::denied_call(view, &item.id)?.map(PeerText::new);

    let chain = views::to_inbox_item(&Permit::for_person(&item)).chain;
    let Some(agent) = item.from_agent else { return Ok(None) };

    let request = messaging_ipc::shapes::HeldAsk {
        id: item.id,
        address: SessionAddress::new(&item.from_person, &agent, &item.from_label),
        person: item.from_person,
        device: item.from_device,
        label: item.from_label,
        agent,
        to: item.session_name,
        preview: PeerText::new(item.preview),
        flags: item.flags,
        reason: None,
        held_at: item.arrived_at,
        exp: item.exp,
        chain,
    };
    Ok(Some(request_view(item.kind, HeldAsk::new(request, reasons))))
}
