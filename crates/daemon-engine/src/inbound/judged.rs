//! Keeps incoming mail in `held` while the judge reads it, and carries out the verdict.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::code::Code;
use messaging_core::consent::ConsentClass;
use messaging_core::ids::{MachineId, SessionAddress, Ulid};
use messaging_core::json;
use messaging_core::receipt::Receipt;
use messaging_ipc::shapes::Approved;
use messaging_store::{StoreError, StoreReader};

use super::deliver::{IncomingMail, StorePayloadResult};
use super::release::{ApprovedRequest, release_held_request};
use crate::engine::DaemonEngine;
use crate::judging::{self, MailUnderReview};
use crate::people::consent::holds;
use crate::store::held::{self, HeldRequestRow};
use crate::store::inbox::ItemKind;
use crate::store::judging::{JudgedMailDirection, MailJudgeDecision};
use crate::store::request_approvals;
use crate::store::request_approvals::EndedApprovals;
use crate::store::sessions::SessionRow;
use crate::transport::receipts;
use crate::turn::ctx::TurnContext;

/// Stores a message that passed consent with `class`, until the judge's verdict. Sends no receipt
/// or notification.
///
/// Refuses with `rate_limited`, writing nothing, past the sender's quota.
pub(super) fn hold_for_verdict(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
    session: &SessionRow,
    class: ConsentClass,
    approved: Option<Approved>,
) -> Result<StorePayloadResult, StoreError> {
    if !judging::has_room(&engine.config, cx.tx, &incoming.envelope.from.device)? {
        return Ok(Err(Code::RateLimited));
    }
    let row = holds::build_held_row(&incoming.approval_request(session), cx.wall());
    let may_act = approved == Some(Approved::Act);
    let request_summary = row.shown.map(|shown| held::HeldRequestSummary {
        approved: approved.is_some(),
        acts: may_act,
        ..shown
    });
    let row = HeldRequestRow { judged_in: Some(class), shown: request_summary, ..row };
    held::insert(cx.tx, &row, incoming.wire, incoming.raw)?;
    queue_for_judge(engine, cx, incoming).map(Ok)
}

/// Queues an incoming message for the judge.
pub(super) fn queue_for_judge(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    incoming: &IncomingMail<'_>,
) -> Result<(), StoreError> {
    let id = incoming.envelope.id;
    let device = incoming.envelope.from.device;
    let format_address = |machine: Option<&MachineId>, agent| {
        let realm_device = machine.and_then(|machine| engine.realm.device(machine));
        realm_device
            .map(|device| SessionAddress::new(&device.person, agent, &device.label))
            .ok_or(StoreError::Other)
    };
    let from = format_address(Some(&device), incoming.from)?;
    let to = format_address(engine.home.machine.as_ref(), incoming.to)?;

    judging::queue_question(
        engine,
        cx,
        MailUnderReview {
            side: JudgedMailDirection::In,
            id,
            device,
            from,
            to,
            payload: incoming.raw,
        },
    )
    .map(drop)
}

/// Returns the request for a task, if it waits for the judge or for the person.
pub(super) fn request_of(
    view: &StoreReader<'_>,
    device: &MachineId,
    task: &Ulid,
) -> Result<Option<HeldRequestRow>, StoreError> {
    Ok(held::of_task(view, device, task)?.into_iter().find(|row| row.kind == ItemKind::Task))
}

/// Delivers, holds or refuses the message `id`, unless it was canceled or has expired.
pub(crate) fn apply_verdict(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    verdict: MailJudgeDecision,
    reason: String,
) -> Result<(), StoreError> {
    let Some(mut row) = held::by_id(cx.tx, id)?.filter(|row| row.exp > cx.wall()) else {
        return Ok(());
    };
    let Some(consent_class) = row.judged_in.take() else { return Ok(()) };
    let (envelope, payload) = held::contents(cx.tx, &row)?.ok_or(StoreError::Corrupt)?;
    held::delete(cx.tx, &row)?;

    let device = row.device;
    let follow_up_task = if row.kind == ItemKind::Message { row.task } else { None };
    let request =
        follow_up_task.map(|task| request_of(cx.tx, &device, &task)).transpose()?.flatten();
    let reason = match verdict {
        MailJudgeDecision::Pass => request.map(|_| judging::FOLLOWS_HELD_TASK.to_owned()),
        MailJudgeDecision::Hold | MailJudgeDecision::Refuse => Some(reason),
    };
    let needs_person =
        reason.is_some() || row.shown.as_ref().is_some_and(|shown| shown.cause.is_some());
    let store_result = if verdict == MailJudgeDecision::Refuse
        || (needs_person && engine.rules(cx).is_blocked(&row.person)?)
    {
        Err(Code::Refused)
    } else if needs_person {
        request_approvals::end(cx.tx, EndedApprovals::Request(id))?;
        row.shown = row.shown.map(|shown| held::HeldRequestSummary { reason, ..shown });
        holds::hold_row_for_approval(engine, cx, &row, &envelope, &payload)?
    } else {
        let message = json::decode(&payload).map_err(|_| StoreError::Corrupt)?;
        let approved = row.shown.filter(|shown| shown.approved);

        let approved =
            approved.map(|approval| if approval.acts { Approved::Act } else { Approved::Answer });
        release_held_request(
            engine,
            cx,
            ApprovedRequest {
                envelope,
                payload,
                message,
                class: consent_class,
                approved,
                was_judged: true,
            },
        )?
    };

    match store_result {
        Ok(()) => Ok(()),
        Err(code) => receipts::send(engine, cx, &device, &Receipt::rejected(*id, code)),
    }
}
