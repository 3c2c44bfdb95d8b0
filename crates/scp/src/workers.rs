//! Workers created from spawn grants. This server supervises each one, and delivers its final
//! result (the hand-back) to the spawner once.

use std::rc::Rc;

use messaging_core::output::{self, OUTPUT_BYTES, STDERR_BYTES};
use messaging_core::time::Ms;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::worker::{End, External, Report, Spawn, Start, Watch};
use messaging_ipc::scalars::{List, SessionKey, Str};
use messaging_ipc::shapes::{EndReason, Kinship, WorkState, WorkerScope};
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::clock::wall;
use messaging_runtime::process::{kill, terminate};
use serde::{Deserialize, Serialize};
use tokio::time::{Duration, sleep};

use crate::audit::{ScpAuditDetail, ScpAuditEntry};
use crate::broker::ScpBroker;
use crate::envelope::{ScpEnvelope, ScpMessageKind};
use crate::error::{ScpError, ScpResult};
use crate::limits::HOP_MAX;
use crate::methods::ScpCallContext;
use crate::protocol::{derived_id, hash};
use crate::reach::ScpAgentTreeNode;
use crate::store::{self, ScpDelivery, ScpEndpointGrant, ScpParticipant};
use crate::view::{ScpAgentStatus, ScpEndpointView};
use crate::{delivery, groups, inbox, link, origin, rules};

/// Creates the worker of a spawn grant, and returns the spent grant. The caller holds `claiming`.
pub(crate) async fn spawn(
    broker: &Rc<ScpBroker>,
    mut row: ScpParticipant,
    mut grant: ScpEndpointGrant,
) -> ScpResult<ScpEndpointGrant> {
    let issuer = link::register(broker, &grant.issuer).await?;
    // Derive both secrets from the grant, so that a retry after a crash finds the same worker.
    let derive_key = |purpose| {
        SessionKey::parse(&format!(
            "{:.43}",
            hash(&format!("{purpose} {} {}", issuer.key.as_str(), grant.id))
        ))
    };
    let keeper_key = derive_key("keeper")?;
    row.key = derive_key("worker")?;

    let spawn_params = Spawn {
        key: issuer.key.clone(),
        worker_key: row.key.clone(),
        keeper_key: keeper_key.clone(),
        name: row.handle.clone(),
        title: grant
            .title
            .as_deref()
            .and_then(Str::cut)
            .map_or_else(|| Str::new(row.handle.as_str()), Ok)?,
        prompt: broker.prompts.borrow().get(&grant.id).and_then(|prompt| Str::cut(prompt)),
        scope: Some(row.scope.unwrap_or(WorkerScope::Team)),
        harness: Some(row.client_kind()?),
        cwd: row.cwd.as_deref().and_then(Str::cut),
        branch: None,
        no_push: grant.no_push,
        groups: List::default(),
        peek: grant.peek,
        idempotency_key: Some(grant.id.parse()?),
        external: Some(External { stoppable: row.claimed_process.is_some() }),
    };
    let worker = broker.call::<ipc::WorkerSpawn>(&spawn_params).await?.worker;

    row.keeper = Some(keeper_key.clone());
    row.handle = worker.name;
    row.is_present = true;
    rules::forget_scope_note(broker, &row.handle);
    grant.spender = Some(row.id.clone());
    grant.task = Some(worker.task);
    broker.db.write(|tx| store::put_endpoint(tx, &row).and(store::put_grant(tx, &grant)))?;
    broker.cache_endpoint(&row);
    broker.prompts.borrow_mut().remove(&grant.id);

    supervise(broker, row, grant.id.clone());
    broker.call::<ipc::WorkerStart>(&Start { keeper_key, continues: None }).await?;
    Ok(grant)
}

/// Watches the running workers again, on a new connection to the daemon.
pub(crate) fn resume_supervision(broker: &Rc<ScpBroker>) -> ScpResult<()> {
    for grant in broker.db.open_grants()?.into_iter().filter(ScpEndpointGrant::is_spawn) {
        if let Some(row) = grant.spender.and_then(|id| broker.endpoint(&id).ok()) {
            supervise(broker, row, grant.id);
        }
    }
    Ok(())
}

/// Waits until the daemon wants a worker stopped, or has its result, and then ends it.
fn supervise(broker: &Rc<ScpBroker>, row: ScpParticipant, grant: String) {
    let Some(keeper_key) = row.keeper else { return };
    let broker = Rc::clone(broker);
    tokio::task::spawn_local(async move {
        broker.call::<ipc::WorkerWatch>(&Watch { keeper_key }).await?;
        // Lets a `spawn_exit` that is under way finish.
        drop(broker.claiming.lock().await);
        let row = broker.endpoint(&row.id)?;
        if !row.is_gone
            && let Some(process) = row.claimed_process
        {
            stop(process).await;
        }
        end_spawn(&broker, &grant, &ScpWorkerExit::without_output(EndReason::Stopped, 143)).await
    });
}

/// Sends SIGTERM, and SIGKILL after five seconds.
async fn stop(process: ProcessIdentity) {
    for (signal, polls) in [(terminate as fn(u32) -> _, 50), (kill, 10)] {
        let _ = process.is_running().then(|| signal(process.pid));
        for _ in (0..polls).take_while(|_| process.is_running()) {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// Ends the spawns whose spawner has died, and those whose grant expired before a worker joined.
pub(crate) async fn end_orphans(broker: &Rc<ScpBroker>) -> ScpResult<()> {
    for grant in broker.db.open_grants()?.into_iter().filter(ScpEndpointGrant::is_spawn) {
        let is_orphan =
            grant.bind_process.as_deref().is_some_and(|process| !origin::is_alive(process));
        if grant.spender.is_some() && is_orphan {
            end_spawn(broker, &grant.id, &ScpWorkerExit::without_output(EndReason::Lost, 1))
                .await?;
        } else if is_orphan || grant.expires <= wall() {
            let _claiming = broker.claiming.lock().await;
            if let Some(unspent) =
                broker.db.grant(&grant.id)?.filter(|grant| grant.spender.is_none())
            {
                broker.prompts.borrow_mut().remove(&grant.id);
                broker.db.write(|tx| {
                    store::put_grant(tx, &ScpEndpointGrant { is_over: true, ..unspent })
                })?;
            }
        }
    }
    Ok(())
}

/// Finds a spawn that the caller may end or look at.
fn find_controlled_spawn(
    ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    token: &str,
) -> ScpResult<ScpEndpointGrant> {
    let grant = broker
        .db
        .grant(&hash(token))?
        .filter(|grant| grant.is_spawn() && broker.controls(me, &grant.issuer));
    grant.ok_or_else(|| ScpError::unauthorized("grant refused: it is not one of your spawns"))
}

/// How a worker ended, with its cleaned output.
struct ScpWorkerExit {
    reason: EndReason,
    code: u8,
    output: String,
    is_cut: bool,
    stderr: String,
}

impl ScpWorkerExit {
    fn without_output(reason: EndReason, code: u8) -> Self {
        Self { reason, code, output: String::new(), is_cut: false, stderr: String::new() }
    }
}

#[derive(Deserialize)]
pub(crate) struct ScpSpawnExitParams {
    grant: String,
    code: u8,
    #[serde(default)]
    output: String,
    #[serde(default)]
    stderr: String,
}

#[derive(Serialize)]
pub(crate) struct ScpSpawnExitResult {
    joined: bool,
    name: String,
    endpoint: Option<ScpEndpointView>,
    /// The id of the hand-back; `None` for a repeated call.
    handback: Option<String>,
}

pub(crate) async fn spawn_exit(
    call: &ScpCallContext<'_>,
    params: ScpSpawnExitParams,
) -> ScpResult<ScpSpawnExitResult> {
    let grant = find_controlled_spawn(call, &params.grant)?;
    let full_output = output::clean(&params.output);
    let output = output::tail(&full_output, OUTPUT_BYTES).to_owned();
    let stderr = output::tail(&output::clean(&params.stderr), STDERR_BYTES).to_owned();
    let worker_exit = ScpWorkerExit {
        reason: EndReason::Exited,
        code: params.code,
        is_cut: output.len() < full_output.len(),
        output,
        stderr,
    };
    end_spawn(call.broker, &grant.id, &worker_exit).await
}

/// Ends a spawn, unless it has ended.
async fn end_spawn(
    broker: &Rc<ScpBroker>,
    id: &str,
    ending: &ScpWorkerExit,
) -> ScpResult<ScpSpawnExitResult> {
    let _claiming = broker.claiming.lock().await;
    let mut grant = broker.db.grant(id)?.ok_or_else(ScpError::not_found)?;
    let name = grant.name.as_ref().map_or_else(|| format!("worker-{id:.6}"), ToString::to_string);

    if grant.spender.is_none() && !grant.is_over {
        // The worker never joined, so create a stand-in under which the daemon can store its
        // output.
        let placeholder_endpoint =
            ScpParticipant::new(format!("{name:.56}-{id:.6}").parse()?, "cli")?;
        grant = spawn(
            broker,
            ScpParticipant {
                parent: Some(grant.issuer.clone()),
                scope: Some(WorkerScope::None),
                ..placeholder_endpoint
            },
            grant,
        )
        .await?;
    }

    let worker = grant.spender.as_ref().map(|id| broker.endpoint(id)).transpose()?;
    let handback = match worker.clone() {
        Some(row) if !grant.is_over => {
            Some(deliver_result(broker, grant.clone(), row, &name, ending).await?)
        }
        _ => None,
    };

    let ended_endpoint =
        worker.filter(|row| row.grant.is_some()).map(|row| ScpParticipant { is_gone: true, ..row });
    let last_view = |row: &ScpParticipant| {
        // The daemon's session has ended, so the grant gives the title.
        let mut view = ScpEndpointView::of(broker, row, &ScpAgentTreeNode::of(broker, row));
        view.title = grant.title.clone().map(Into::into);
        view.status = Some(ScpAgentStatus {
            state: WorkState::Done,
            note: format!("exited {}", ending.code).into(),
        });
        view
    };
    Ok(ScpSpawnExitResult {
        joined: ended_endpoint.is_some(),
        name: ended_endpoint.as_ref().map_or(name, |row| row.handle.to_string()),
        endpoint: ended_endpoint.as_ref().map(last_view),
        handback,
    })
}

/// Reports a worker's end to the daemon, which keeps its output, and delivers the hand-back. Returns that message's id.
async fn deliver_result(
    broker: &ScpBroker,
    grant: ScpEndpointGrant,
    row: ScpParticipant,
    name: &str,
    ending: &ScpWorkerExit,
) -> ScpResult<String> {
    let (keeper_key, task) = row.keeper.clone().zip(grant.task).ok_or_else(ScpError::not_found)?;
    let end_params = End {
        reason: ending.reason,
        exit: Some(ending.code.into()),
        signal: None,
        stderr: Str::new(&*ending.stderr)?,
    };
    broker
        .call::<ipc::WorkerReport>(&Report {
            keeper_key,
            output: Str::new(&*ending.output)?,
            cut: ending.is_cut,
            end: Some(end_params),
        })
        .await?;

    let issuer = broker.endpoint(&grant.issuer)?;
    groups::transfer_ownership(broker, &row.id, &issuer.id)?;
    let last = broker.db.newest_delivery_from(&issuer.id, &row.id)?;
    let unread = broker.db.unread_deliveries(&row.id)?;
    let unread_message_ids: Vec<&str> = unread
        .iter()
        .filter(|one| one.head.from.endpoint == issuer.id)
        .filter_map(|one| one.head.id.get(23..))
        .collect();
    let address = row.grant.is_some().then(|| row.address());
    let notice_text =
        result_heading(address.as_deref(), name, last.is_some(), &unread_message_ids, ending);
    let thread = last.map_or_else(|| derived_id("thr", Ms(0), &grant.id), |last| last.head.thread);
    let mut handback = ScpDelivery {
        is_handback: true,
        ..delivery::build_notice(&issuer, task, thread, notice_text)
    };
    handback.head.kind = ScpMessageKind::Message;
    if address.is_some() {
        handback.head.from = row.sender();
        handback.head.relation = Some(Kinship::Child);
        handback.head.hop = broker
            .with_live_state(&row.id, |live| live.causal_hop(wall()))
            .map_or(0, |hop| (hop + 1).min(HOP_MAX));
    }
    let entry = ScpAuditEntry::new(
        "spawn_exit",
        row.address(),
        ScpAuditDetail { code: Some(ending.code), ..ScpAuditDetail::default() },
    )
    .with_reference(&handback.head.id);
    let row = ScpParticipant { is_gone: true, is_present: false, ..row };
    broker.db.write(|tx| {
        store::insert_delivery(tx, &handback)?;
        store::append_audit_entry(tx, &entry)?;
        store::put_grant(tx, &ScpEndpointGrant { is_over: true, ..grant })?;
        store::put_endpoint(tx, &row)
    })?;
    broker.cache_endpoint(&row);
    broker.with_live_state(&row.id, |live| live.session_file = None);
    delivery::announce(broker, &handback).await;
    Ok(handback.head.id)
}

/// Returns the text before a hand-back's output. `address` is `None` for a worker that never joined.
fn result_heading(
    address: Option<&str>,
    name: &str,
    has_written: bool,
    late: &[&str],
    ending: &ScpWorkerExit,
) -> String {
    let exit_code = ending.code;
    let mut text = match address {
        None => format!("worker {name} never joined the relay (exit {exit_code})"),
        Some(address) if !ending.output.trim().is_empty() => {
            format!("worker {address} finished (exit {exit_code})")
        }
        Some(address) if has_written => {
            format!("worker {address} exited (exit {exit_code}) with no final output")
        }
        Some(address) => format!("worker {address} exited without replying (exit {exit_code})"),
    };
    if !late.is_empty() {
        let ids = late.join(", ");
        text += &format!(
            "\n{} of your messages to it arrived after it finished and were not applied: {ids}",
            late.len()
        );
    }
    text + if ending.is_cut { "\n\n[...]" } else { "\n\n" }
}

#[derive(Deserialize)]
pub(crate) struct ScpSteersParams {
    grant: String,
    #[serde(default)]
    take: bool,
}

#[derive(Serialize)]
pub(crate) struct ScpSteersResult {
    joined: bool,
    session: Option<String>,
    steers: Vec<ScpEnvelope>,
    transcript: Option<String>,
}

/// Returns the caller's messages that its worker has not read.
pub(crate) async fn spawn_steers(
    call @ ScpCallContext { broker, me, .. }: &ScpCallContext<'_>,
    params: ScpSteersParams,
) -> ScpResult<ScpSteersResult> {
    let worker_id = find_controlled_spawn(call, &params.grant)?.spender;
    let worker =
        worker_id.and_then(|id| broker.endpoint(&id).ok()).filter(|row| row.grant.is_some());
    let mut steers = Vec::new();
    if let Some(row) = worker.as_ref().filter(|row| !row.is_gone) {
        let unread = broker
            .db
            .unread_deliveries(&row.id)?
            .into_iter()
            .filter(|one| one.head.from.endpoint == me.id);
        steers = inbox::read(broker, row, unread).await?;
        if params.take {
            inbox::acknowledge(broker, row, &inbox::seqs(&steers)).await?;
        }
    }
    Ok(ScpSteersResult {
        joined: worker.is_some(),
        session: worker.and_then(|row| row.harness_session),
        steers,
        transcript: None,
    })
}
