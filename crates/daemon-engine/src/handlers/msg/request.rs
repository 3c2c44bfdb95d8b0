//! Builds and sends a task request: its delegation chain, the requester's record and the message.
//! Spec: §6.1, §6.7, §8.2 "onBehalfOf"

use messaging_core::code::{Code, Failure};
use messaging_core::delegation::{DelegationSummary, GrantRequest, extend_chain};
use messaging_core::ids::{ScopeLabel, SessionAddress, Ulid};
use messaging_core::jcs;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Content, TaskRole};
use messaging_store::StoreError;
use serde_json::Value;

use super::draft::MailDraft;
use crate::agents::tasks::{self, requester};
use crate::engine::DaemonEngine;
use crate::store::sent::SentRow;
use crate::store::tasks::{self as rows, TaskContents, TaskRequestDelivery, TaskRow};
use crate::transport::outbound;
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// Requests a task. If the recipient would refuse the delegation chain, nothing is sent and the
/// task is rejected locally.
///
/// Errors: those of [`outbound::prepare`]; nothing is written then.
pub(super) fn send(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    parent: Option<&TaskRow>,
) -> CallResult<SentRow> {
    // A request's draft always has a task id.
    let task = draft.task_id.ok_or(CallError::Store(StoreError::Other))?;
    let parent_grants = match parent {
        Some(parent) => Some(rows::grants(cx.tx, parent)?.ok_or(StoreError::Corrupt)?),
        None => None,
    };
    let (chain, summary) =
        match build_delegation_chain(engine, cx, draft, &task, parent_grants.as_ref()) {
            Ok(chain) => chain,
            Err(failure) => return record_rejected_request(engine, cx, draft, &task, failure.code),
        };
    let mut payload = draft.payload();
    if let Some(payload) = payload.as_object_mut() {
        payload.insert("kind".into(), "task".into());
        payload.insert("delegation".into(), chain);
    }
    let prepared_mail = outbound::prepare(engine, cx, &draft.to_outgoing_mail(&payload))?;
    let delivery =
        TaskRequestDelivery { stage: prepared_mail.row.stage, code: None, at: cx.wall() };
    let (mut row, contents) = build_task_record(cx, draft, &task, &prepared_mail.row, delivery);
    row.chain = Some(jcs::to_value(&summary)?);
    requester::record_new_task(engine, cx, &row, &contents)?;
    outbound::send(engine, cx, prepared_mail)
}

/// Errors: the code with which [`send`] would reject a request on behalf of `parent`.
pub(super) fn check_chain(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    parent: &TaskRow,
) -> CallResult<()> {
    let task = draft.task_id.ok_or(StoreError::Other)?;
    let grants = rows::grants(cx.tx, parent)?.ok_or(StoreError::Corrupt)?;
    build_delegation_chain(engine, cx, draft, &task, Some(&grants)).map(drop).map_err(|failure| {
        CallError::refused(failure.code, "this task cannot be passed on to that agent")
    })
}

/// Signs this hop, and verifies the whole chain as the recipient will.
fn build_delegation_chain(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    task: &Ulid,
    held: Option<&Value>,
) -> Result<(Value, DelegationSummary), Failure> {
    let signer = engine.signer()?;
    let view = engine.realm.view().ok_or(Failure::new(Code::NotMember, "realm"))?;
    let realm = engine.realm.id().ok_or(Failure::new(Code::NotMember, "realm"))?;
    let agent = draft.to.agent.as_ref().ok_or(Failure::invalid("to"))?;
    let sender_address =
        SessionAddress::new(&signer.me.person, &draft.session.name, &signer.me.label);
    let recipient_address = SessionAddress::new(&draft.to.person, agent, &draft.to.label);
    let on_behalf_of = draft.params.on_behalf_of.as_ref();
    let scope: Option<Vec<ScopeLabel>> =
        on_behalf_of.and_then(|options| options.scope.as_ref()).map(|scope| scope.to_vec());
    let max_depth = on_behalf_of.and_then(|options| options.max_depth);
    let request = GrantRequest {
        realm: *realm,
        task: *task,
        from: &sender_address,
        to: &recipient_address,
        ts: cx.wall(),
        exp: None,
        max_depth: max_depth.and_then(|depth| u8::try_from(depth.value()).ok()),
        scope,
    };
    extend_chain(held, &request, &signer.keys.identity.signing, &*view, cx.wall())
}

/// Records a request that is not sent.
fn record_rejected_request(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    task: &Ulid,
    code: Code,
) -> CallResult<SentRow> {
    let sent_row = outbound::record_refused(cx, &draft.to_outgoing_mail(&Value::Null), code)?;
    let delivery = TaskRequestDelivery { stage: Stage::Rejected, code: Some(code), at: cx.wall() };
    let (mut row, contents) = build_task_record(cx, draft, task, &sent_row, delivery);
    let created_at = row.created_at;
    (row.state, row.status) = requester::build_undelivered_status(cx, &row, Some(code), created_at);
    requester::record_new_task(engine, cx, &row, &contents)?;
    Ok(sent_row)
}

fn build_task_record(
    cx: &TurnContext<'_, '_>,
    draft: &MailDraft<'_>,
    task: &Ulid,
    sent: &SentRow,
    delivery: TaskRequestDelivery,
) -> (TaskRow, TaskContents) {
    let at = cx.wall();
    let contents =
        TaskContents { request: draft.message(), follow_ups: Vec::new(), artifacts: Vec::new() };
    let status = tasks::submitted_status(at);
    let texts = draft.params.parts.iter().filter_map(|part| match part.content() {
        Some(Content::Text(text)) => Some(text),
        _ => None,
    });

    let row = TaskRow {
        id: *task,
        role: TaskRole::Requester,
        session: draft.session.id,
        session_name: draft.session.name.clone(),
        peer_person: draft.to.person.clone(),
        peer_device: draft.to.device,
        peer_label: draft.to.label.clone(),
        peer_agent: draft.to.agent.clone().unwrap_or_else(|| draft.session.name.clone()),
        context_id: draft.context_id.clone(),
        request_id: sent.id,
        title: tasks::title(texts),
        state: TaskState::Submitted,
        bytes: tasks::record_size(&contents, &status),
        status,
        delivery: Some(delivery),
        chain: None,
        created_at: at,
        updated_at: at,
        touched_at: Ms(0),
        ended_here: false,
        late: None,
    };
    (row, contents)
}
