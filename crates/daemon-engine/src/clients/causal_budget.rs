//! Loop protection: limits how many messages agents may send in one message chain without human
//! input.
//! Spec: §8.3 "Loop guard"
//!
//! The loop guard counts messages per pair of agents, but a ring of agents has many pairs. This
//! module instead traces each message back to the start of its chain, the root, through `replyTo`,
//! task, delegation and context. All of an agent's messages, except replies to the sender, share
//! one root until a person acts, so a ring through other devices is limited too. None of this is
//! sent on the wire. See `docs/decisions/0012-loop-protection.md`.

use messaging_core::code::Code;
use messaging_core::ids::{MachineId, SessionName, Ulid};
use messaging_ipc::error::Refusal;
use messaging_ipc::shapes::TaskRole;
use messaging_store::{StoreError, StoreReader};
use serde_json::Value;

use crate::config::DaemonConfig;
use crate::events::LogEvent;
use crate::realm::EnvelopeRecipient;
use crate::store::causal_budget::{self, MessageChainRecord, NewMessageChainRecord, UnattendedRun};
use crate::store::inbox::InboxRow;
use crate::store::mail_copies;
use crate::store::sessions::{self, SessionId, SessionRow};
use crate::store::tasks::{self, TaskRow};
use crate::turn::ctx::{CallResult, TurnContext};

/// The links from an outgoing message to earlier ones.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CausalLinks<'a> {
    /// The task that the message continues, or on whose behalf it requests another task.
    pub(crate) task: Option<&'a TaskRow>,
    /// The inbox item or sent message that the message replies to.
    pub(crate) reply_to: Option<&'a Ulid>,
    /// The context id that the sender specified.
    pub(crate) context: Option<&'a str>,
}

/// An outgoing message's position in a message chain.
#[derive(Clone, Debug)]
pub(crate) struct CausalPosition {
    /// The chain's root. `None` if the message is itself the root.
    root: Option<Ulid>,
    /// The sending session and its state since a person last acted. Present only if this message
    /// sets the root for the messages that the session sends on its own initiative.
    opens: Option<(SessionId, UnattendedRun)>,
    /// Whether the sender is an agent rather than a person at a terminal.
    counts: bool,
}

/// Finds a message's chain, and checks that the chain is within its limit.
///
/// Errors: `loop_guard`, naming the root.
pub(crate) fn chain_position(
    config: &DaemonConfig,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    to: &EnvelopeRecipient,
    ties: &CausalLinks<'_>,
) -> CallResult<CausalPosition> {
    if !session.kind().is_persons_agent() {
        return Ok(CausalPosition { root: None, opens: None, counts: false });
    }
    let budget_run = causal_budget::run(cx.tx, session.id)?;
    let referenced_record =
        referenced_chain(cx.tx, ties)?.filter(|trace| trace.at > budget_run.since);
    let uses_session_budget = match &referenced_record {
        // A delegation carries its own chain, which has its own limit.
        Some(trace) if ties.task.is_none() => is_forwarding_chain(cx.tx, &trace.root, to)?,
        Some(_) => false,
        None => true,
    };
    let position = if uses_session_budget {
        let root = match (budget_run.root, referenced_record) {
            (Some(root), _) => Some(root),
            (None, Some(trace)) => Some(trace.root),
            (None, None) => causal_budget::last_shown(cx.tx, session.id, budget_run.since)?
                .map(|trace| trace.root),
        };
        let opened_run =
            budget_run.root.is_none().then_some((session.id, UnattendedRun { root, ..budget_run }));
        CausalPosition { root, opens: opened_run, counts: true }
    } else {
        CausalPosition {
            root: referenced_record.map(|trace| trace.root),
            opens: None,
            counts: true,
        }
    };
    position.check_room(cx, config.causal_limit, session, 1)?;
    Ok(position)
}

impl CausalPosition {
    /// Errors: `loop_guard` if `count` more messages would take the chain past `limit`.
    pub(crate) fn check_room(
        &self,
        cx: &mut TurnContext<'_, '_>,
        limit: Option<u64>,
        session: &SessionRow,
        count: u64,
    ) -> CallResult<()> {
        let (Some(root), Some(limit)) = (&self.root, limit) else { return Ok(()) };
        if causal_budget::count(cx.tx, root, limit)? + count <= limit {
            return Ok(());
        }
        cx.log(LogEvent::LoopRefused { session: session.name.clone(), root: *root });
        let error_message = format!(
            "loop protection: agents on this device sent {limit} messages in a chain started by {root}, without human input"
        );
        Err(Refusal::new(Code::LoopGuard, error_message).into())
    }

    /// Records the message under envelope `id`.
    pub(crate) fn write(
        &self,
        cx: &mut TurnContext<'_, '_>,
        id: &Ulid,
        context: &str,
    ) -> Result<(), StoreError> {
        let root = self.root.as_ref().unwrap_or(id);
        let at = cx.wall();
        let context = generated_context_id(context);
        causal_budget::insert(
            cx.tx,
            &NewMessageChainRecord { id, root, context, counts: self.counts, at },
        )?;
        if let Some((session, run)) = &self.opens {
            causal_budget::set_run(cx.tx, *session, &UnattendedRun { root: Some(*root), ..*run })?;
        }
        Ok(())
    }
}

/// Records a delivered item. One that a person wrote at a terminal starts a new chain for its
/// session.
pub(crate) fn record_delivered_item(
    cx: &mut TurnContext<'_, '_>,
    item: &InboxRow,
    grants: Option<&Value>,
    is_person: bool,
) -> Result<(), StoreError> {
    let budget_started_at = causal_budget::run(cx.tx, item.session)?.since;
    let known = if is_person { None } else { chain_of_item(cx.tx, item, grants)? };
    // A person's action ends the earlier chain.
    let known_chain = known.filter(|trace| trace.at > budget_started_at);
    let root = known_chain.map_or(item.id, |trace| trace.root);
    causal_budget::insert(
        cx.tx,
        &NewMessageChainRecord {
            id: &item.id,
            root: &root,
            context: generated_context_id(&item.context_id),
            counts: false,
            at: item.arrived_at,
        },
    )?;
    if is_person {
        reset_for_session(cx, item.session)?;
    }
    Ok(())
}

/// Starts a new causal budget for a session, because a person acted on it.
pub(crate) fn reset_for_session(
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
) -> Result<(), StoreError> {
    let run = UnattendedRun { since: cx.wall(), root: None };
    causal_budget::set_run(cx.tx, session, &run)
}

/// Makes a worker's messages count against the chain of the request that started it.
pub(crate) fn inherit_request_chain(
    cx: &mut TurnContext<'_, '_>,
    worker: SessionId,
    request: &Ulid,
) -> Result<(), StoreError> {
    let root = causal_budget::get(cx.tx, request)?.map(|trace| trace.root);
    let budget_run = causal_budget::run(cx.tx, worker)?;
    causal_budget::set_run(cx.tx, worker, &UnattendedRun { root, ..budget_run })
}

/// Makes a session that runs under a worker share that worker's causal budget.
pub(crate) fn share_worker_budget(
    cx: &mut TurnContext<'_, '_>,
    session: SessionId,
    worker: SessionId,
) -> Result<(), StoreError> {
    let budget_run = causal_budget::run(cx.tx, worker)?;
    causal_budget::set_run(cx.tx, session, &budget_run)
}

/// Starts a new causal budget for every local agent, because the person wrote in their own
/// conversation.
pub(crate) fn reset_for_all_agents(cx: &mut TurnContext<'_, '_>) -> Result<(), StoreError> {
    for row in sessions::open(cx.tx)?.into_iter().filter(|row| !row.is_cli()) {
        reset_for_session(cx, row.id)?;
    }
    Ok(())
}

/// Returns the chain record of the earlier message that an outgoing message refers to: by task,
/// else by reply, else by context.
fn referenced_chain(
    view: &StoreReader<'_>,
    ties: &CausalLinks<'_>,
) -> Result<Option<MessageChainRecord>, StoreError> {
    if let Some(task) = ties.task
        && let Some(trace) = causal_budget::get(view, &task.request_id)?
    {
        return Ok(Some(trace));
    }
    if let Some(id) = ties.reply_to
        && let Some(trace) = causal_budget::get(view, id)?
    {
        return Ok(Some(trace));
    }
    match ties.context.and_then(generated_context_id) {
        Some(context) => causal_budget::latest_in_context(view, context),
        None => Ok(None),
    }
}

/// Whether a message to `to` forwards a chain that another sender started here.
fn is_forwarding_chain(
    view: &StoreReader<'_>,
    root: &Ulid,
    to: &EnvelopeRecipient,
) -> Result<bool, StoreError> {
    let is_recipient = |(device, agent): (MachineId, Option<SessionName>)| {
        device == to.device && agent == to.agent
    };
    Ok(causal_budget::author(view, root)?.is_some_and(|author| !is_recipient(author)))
}

/// Finds an inbox item's chain through the messages, tasks and context that it refers to. A reply
/// counts only if it answers mail that was sent from here to the item's sender.
fn chain_of_item(
    view: &StoreReader<'_>,
    item: &InboxRow,
    grants: Option<&Value>,
) -> Result<Option<MessageChainRecord>, StoreError> {
    if let Some(id) = &item.reply_to
        && mail_copies::sent_to(view, id, &item.from_device)?.is_some()
        && let Some(trace) = causal_budget::get(view, id)?
    {
        return Ok(Some(trace));
    }
    if let Some(task) = &item.task_id
        && let Some(row) = tasks::get(view, task, TaskRole::Executor)?
        && let Some(trace) = causal_budget::get(view, &row.request_id)?
    {
        return Ok(Some(trace));
    }
    let chain = grants.and_then(Value::as_array).map(Vec::as_slice).unwrap_or_default();
    for grant in chain {
        let task = grant.get("task").and_then(Value::as_str).and_then(|id| Ulid::parse(id).ok());
        if let Some(task) = task
            && let Some(row) = tasks::get(view, &task, TaskRole::Requester)?
            && let Some(trace) = causal_budget::get(view, &row.request_id)?
        {
            return Ok(Some(trace));
        }
    }
    match generated_context_id(&item.context_id) {
        Some(context) => causal_budget::latest_in_context(view, context),
        None => Ok(None),
    }
}

/// Returns the context id only if a daemon generated it. A chosen name like `main` is ignored,
/// because it covers many conversations.
fn generated_context_id(context: &str) -> Option<&str> {
    Ulid::parse(context).ok().map(|_| context)
}
