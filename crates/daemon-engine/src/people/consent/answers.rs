//! Applies the person's answer to a request: delivers or declines it, and updates the sender's
//! grant.
//! Spec: §6.9 "Holds", §8.2
//!
//! One transaction stores the grant, its sync to other devices, the item or task, the receipt and
//! the notification. So a crash leaves a request either held or fully answered.

use messaging_core::code::Code;
use messaging_core::consent::{
    Arrived, AskLevel, ChatLevel, ConsentClass, Decision, EffectiveChat, Levels, Subject,
    VerifiedGrant,
};
use messaging_core::ids::{PersonId, Ulid};
use messaging_core::json;
use messaging_core::payload::MessagePayload;
use messaging_core::receipt::Receipt;
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::methods::consent::{Answer, Answered};
use messaging_ipc::shapes::Approved;
use messaging_store::{StoreError, StoreReader};

use super::{chain_persons, grants, outgoing, requests};
use crate::access::permissions::relation_and_policy;
use crate::agents::stages;
use crate::engine::DaemonEngine;
use crate::inbound::{self, ApprovedRequest};
use crate::people::consent::approval::{AllowedRequest, PersonsAnswer};
use crate::people::handoffs;
use crate::people::notices;
use crate::store::contacts::{self, ContactRow};
use crate::store::exchanges::OpenRequestFilter;
use crate::store::held::{self, HeldRequestRow};
use crate::store::inbox::{self, InboxRow, ItemKind};
use crate::store::request_approvals::EndedApprovals;
use crate::store::suggestions::{self, SuggestionRow};
use crate::store::{exchanges, guarded_mail, request_approvals, sessions, waiting_mail};
use crate::transport::receipts;
use crate::turn::ctx::{CallError, CallResult, TurnContext, split_refusal};

const ANSWERS_FOR_AGENTS: &str =
    "answer a request for an agent with once, always, decline or block";

/// The subject of an answer.
pub(crate) enum AnsweredRequest {
    /// One person's requests, oldest first: those that are held, and those that have reached an inbox.
    Asks { person: PersonId, rows: Vec<HeldRequestRow>, items: Vec<InboxRow> },
    /// A person's message request. Each person has at most one.
    Contact(ContactRow),
    /// A suggestion from one of the person's own agents.
    Suggestion(SuggestionRow),
}

/// Finds the subject of an answer, and writes nothing.
///
/// Errors: `not_found` for an unknown or expired request; `invalid_request` for an answer of the
/// wrong kind.
pub(crate) fn find_answered_request(
    view: &StoreReader<'_>,
    id: &Ulid,
    answer: Answer,
    all: bool,
    approved: Approved,
    now: Ms,
) -> CallResult<AnsweredRequest> {
    let row = held::by_id(view, id)?.filter(|row| row.exp > now && row.judged_in.is_none());
    let withheld = inbox::by_id(view, id)?.filter(|item| item.awaits_person(now));
    let sender =
        row.as_ref().map(|row| &row.person).or(withheld.as_ref().map(|item| &item.from_person));
    if let Some(person) = sender.cloned() {
        if answer == Answer::Accept {
            return Err(not_of_the_kind(ANSWERS_FOR_AGENTS));
        }
        if !all {
            return Ok(AnsweredRequest::Asks {
                person,
                rows: Vec::from_iter(row),
                items: Vec::from_iter(withheld),
            });
        }

        let mut items = waiting_mail::withheld(view, None)?;
        items.retain(|item| item.from_person == person && item.awaits_person(now));
        return Ok(AnsweredRequest::Asks {
            rows: held::open(view, Some(&person), now)?,
            person,
            items,
        });
    }
    if let Some(row) = contacts::by_id(view, id)?.filter(|row| row.exp > now) {
        if matches!(answer, Answer::Once | Answer::Always) {
            return Err(not_of_the_kind("answer a message request with accept, decline or block"));
        }
        return Ok(AnsweredRequest::Contact(row));
    }
    if let Some(row) = suggestions::get(view, id)? {
        if answer != Answer::Decline {
            return Err(not_of_the_kind(
                "decline a suggestion, or follow it by sending a message request",
            ));
        }
        return Ok(AnsweredRequest::Suggestion(row));
    }
    let delivered = |item: InboxRow| AnsweredRequest::Asks {
        person: item.from_person.clone(),
        rows: Vec::new(),
        items: vec![item],
    };
    if approved == Approved::Act
        && let Some(item) = guarded_mail::actionable_by_id(view, id, now)?
    {
        return Ok(delivered(item));
    }

    let requests = exchanges::open_requests(view, OpenRequestFilter::All, now)?;
    let mut items: Vec<_> =
        requests.into_iter().filter(|row| row.lacks_approval).map(|row| row.item).collect();
    if let Some(item) = items.iter().find(|item| item.id == *id) {
        if answer == Answer::Accept {
            return Err(not_of_the_kind(ANSWERS_FOR_AGENTS));
        }
        let person = item.from_person.clone();
        items.retain(|item| item.id == *id || (all && item.from_person == person));
        return Ok(AnsweredRequest::Asks { person, rows: Vec::new(), items });
    }
    // The person can change their mind until the agent has answered.
    if matches!(answer, Answer::Decline | Answer::Block)
        && let Some(item) = inbox::by_id(view, id)?
        && (item.consent != Some(ConsentClass::Own) || handoffs::is_received(view, id)?)
        && !item.state.is_declined
        && item.task_ended.is_none()
        && !inbox::was_answered(view, &item)?
        && sessions::get(view, item.session)?.is_some_and(|session| {
            session.kind().has_conversation() || (session.is_cli() && item.require_reply.is_some())
        })
    {
        return Ok(delivered(item));
    }
    Err(CallError::refused(Code::NotFound, "no pending request has that id"))
}

/// Applies an answer, and returns the ids of the requests that it settled. The caller answers those in an inbox.
///
/// Errors: as  [`grants::sign_replacement_grant`]; then nothing is done. A request that cannot be delivered any more is
/// refused with its code, and counts as answered.
pub(crate) fn apply_answer(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    request: &AnsweredRequest,
    choice: PersonsAnswer,
) -> CallResult<Answered> {
    let settled = |answered| Answered { answered, undelivered: Default::default() };
    let answer = choice.answer;
    let (person, rows) = match request {
        AnsweredRequest::Suggestion(row) => {
            suggestions::delete(cx.tx, &row.id)?;
            notices::ack_request_notice(cx, &row.id)?;
            return Ok(settled(vec![row.id]));
        }
        AnsweredRequest::Contact(row) => {
            match implied_grant(engine, cx, &row.person, answer)? {
                // The grant answers the request.
                Some(grant) => grants::store_and_announce(engine, cx, &grant)?,
                None => requests::decline(engine, cx, row)?,
            }
            return Ok(settled(vec![row.id]));
        }
        AnsweredRequest::Asks { person, rows, .. } => (person, rows),
    };
    check_answer_to_own(engine, request, answer, choice.approved == Approved::Act)?;
    if let Some(grant) = implied_grant(engine, cx, person, answer)? {
        grants::store_and_announce(engine, cx, &grant)?;
    }
    let mut result = settled(rows.iter().map(|row| row.id).collect());
    for row in rows {
        if let (Some(code), Answer::Once | Answer::Always) =
            (answer_one(engine, cx, row, choice)?, answer)
        {
            result.undelivered.insert(row.id, code);
        }
    }
    Ok(result)
}

/// Refuses the answers that make sense only for another person's request.
pub(crate) fn check_answer_to_own(
    engine: &DaemonEngine,
    request: &AnsweredRequest,
    answer: Answer,
    has_option: bool,
) -> CallResult<()> {
    if request.is_own(engine) && (has_option || !matches!(answer, Answer::Once | Answer::Decline)) {
        return Err(not_of_the_kind("this is your own message: allow it once, or deny it"));
    }
    if request.is_from_unconfirmed_namesake(engine)
        && !matches!(answer, Answer::Once | Answer::Decline)
    {
        return Err(not_of_the_kind(
            "this is from a new device under your name: confirm or remove that device",
        ));
    }
    Ok(())
}

impl AnsweredRequest {
    /// Whether the person or one of their agents wrote it. A guest only writes under the person's name.
    pub(super) fn is_own(&self, engine: &DaemonEngine) -> bool {
        let Self::Asks { person, items, .. } = self else { return false };
        engine.own_device().is_some_and(|own| own.person == *person)
            && items.iter().all(|item| item.consent != Some(ConsentClass::Guarded))
            && !self.is_from_unconfirmed_namesake(engine)
    }

    fn is_from_unconfirmed_namesake(&self, engine: &DaemonEngine) -> bool {
        let Self::Asks { person, rows, items } = self else { return false };
        let mut devices =
            rows.iter().map(|row| &row.device).chain(items.iter().map(|item| &item.from_device));
        engine.own_device().is_some_and(|own| own.person == *person)
            && devices.any(|device| !engine.realm.is_confirmed(device))
    }
}

/// Signs the grant that this answer implies. Other levels stay unchanged.
fn implied_grant(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    person: &PersonId,
    answer: Answer,
) -> CallResult<Option<VerifiedGrant>> {
    let subject = Subject::Person(person.clone());
    let current_levels = grants::current_levels(cx, &subject)?;
    let levels = match answer {
        Answer::Always => Levels { ask: Some(AskLevel::Open), ..current_levels },
        Answer::Accept => Levels { chat: Some(ChatLevel::Open), ..current_levels },
        Answer::Block => Levels { chat: Some(ChatLevel::Blocked), ..current_levels },
        Answer::Once | Answer::Decline => return Ok(None),
    };
    if !engine.realm.knows_person(person) {
        // The sender has left, so no grant is needed.
        return Ok(None);
    }
    grants::sign_replacement_grant(engine, cx, &subject, levels).map(Some)
}

/// Answers one request. Returns why it was not delivered.
pub(crate) fn answer_one(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &HeldRequestRow,
    choice: PersonsAnswer,
) -> Result<Option<Code>, StoreError> {
    let PersonsAnswer { answer, approved } = choice;
    // Load the contents only for delivery, so that a damaged request can still be declined.
    let contents = match answer {
        Answer::Once | Answer::Always => {
            Some(held::contents(cx.tx, row)?.ok_or(StoreError::Corrupt)?)
        }
        Answer::Decline | Answer::Block | Answer::Accept => None,
    };
    remove_held(engine, cx, row, contents.is_none())?;

    let sender = engine.realm.device(&row.device);
    if sender.is_none_or(|device| device.person != row.person) {
        // The sender has left, so no receipt is sent.
        return Ok(Some(engine.realm.unknown_device_code()));
    }

    if row.shown.as_ref().is_some_and(|shown| shown.outgoing_to.is_some()) {
        let refusal = match contents {
            Some((envelope, payload)) => {
                split_refusal(outgoing::release(engine, cx, envelope, &payload))?
                    .err()
                    .map(|refusal| refusal.as_code())
            }
            None => Some(Code::Declined),
        };

        // A restored message may have left after the snapshot, so nobody can say that it was rejected.
        match (refusal, row.is_restored_send()) {
            (None, false) => {}
            (None, true) => crate::store::outbox::set_resealed(cx.tx, &row.id)?,
            (Some(_), false) => stages::advance(engine, cx, &row.id, Stage::Rejected, refusal)?,
            (Some(_), true) => stages::advance(engine, cx, &row.id, Stage::Expired, None)?,
        }
        return Ok(refusal);
    }

    let refusal = match contents {
        None => Some(Code::Declined),
        Some((envelope, payload)) => {
            let message: MessagePayload =
                json::decode(&payload).map_err(|_| StoreError::Corrupt)?;
            match consent_class_for_answer(engine, cx, row, &message, answer)? {
                Ok(class) => {
                    if class != ConsentClass::Own {
                        let shown = row.shown.as_ref().ok_or(StoreError::Corrupt)?;
                        AllowedRequest {
                            id: row.id,
                            person: &row.person,
                            device: row.device,
                            from: &shown.from,
                            to: &shown.to,
                        }
                        .record(cx)?;
                    }
                    let was_judged = row.shown.as_ref().is_some_and(|shown| shown.reason.is_some());
                    let approved_request = ApprovedRequest {
                        envelope,
                        payload,
                        message,
                        class,
                        approved: (class != ConsentClass::Own).then_some(approved),
                        was_judged,
                    };
                    inbound::release_held_request(engine, cx, approved_request)?.err()
                }
                Err(code) => Some(code),
            }
        }
    };
    if let Some(code) = refusal {
        request_approvals::end(cx.tx, EndedApprovals::Request(&row.id))?;
        receipts::send(engine, cx, &row.device, &Receipt::rejected(row.id, code))?;
    }
    Ok(refusal)
}

/// Ends a request's wait. If that `ends_task`, the task's held follow-ups are declined.
pub(crate) fn remove_held(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    row: &HeldRequestRow,
    ends_task: bool,
) -> Result<(), StoreError> {
    held::delete(cx.tx, row)?;
    super::holds::mark_agent_changed(cx, row)?;
    notices::ack_request_notice(cx, &row.id)?;
    if let (true, ItemKind::Task, Some(task)) = (ends_task, row.kind, &row.task) {
        for follow_up in held::of_task(cx.tx, &row.device, task)? {
            answer_one(engine, cx, &follow_up, PersonsAnswer::NO)?;
        }
    }
    Ok(())
}

/// Returns the consent class for delivering a request: guarded for "once", and the class that the
/// current grants give for "always". The request is declined if its sender has been blocked
/// meanwhile.
fn consent_class_for_answer(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    row: &HeldRequestRow,
    message: &MessagePayload,
    answer: Answer,
) -> Result<Result<ConsentClass, Code>, StoreError> {
    let now = cx.wall();
    let Some((_, own)) = engine.own_device_and_person() else {
        return Ok(Err(engine.realm.unknown_device_code()));
    };
    if relation_and_policy(&engine.realm, cx.tx, &own, &row.person, now)?.1.chat
        == EffectiveChat::Blocked
    {
        return Ok(Err(Code::Declined));
    }
    if answer == Answer::Once && !engine.rules(cx).is_own_device(&row.device) {
        return Ok(Ok(ConsentClass::Guarded));
    }
    let chain = chain_persons(message);
    Ok(
        match engine.rules(cx).consent_for_device(
            &row.person,
            &row.device,
            &Arrived::Ask { chain: &chain },
        )? {
            Decision::Deliver { class, .. } => Ok(class),
            // The person has just allowed it.
            Decision::Hold => Ok(ConsentClass::Guarded),
            Decision::Refuse(code) => Err(code),
        },
    )
}

fn not_of_the_kind(words: &'static str) -> CallError {
    CallError::refused(Code::InvalidRequest, words)
}
