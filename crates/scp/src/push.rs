//! The stop push: when an agent that spawned workers is about to stop, its stop hook waits for
//! their messages and shows them.

use messaging_core::time::Ms;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::session::Update;
use messaging_ipc::scalars::{Nullable, True};
use messaging_runtime::clock::wall;
use serde::{Deserialize, Serialize};

use crate::broker::ScpBroker;
use crate::error::ScpResult;
use crate::hello::ScpConnectionMode;
use crate::inject::{self, ScpPendingDelivery};
use crate::limits::{INBOX_PAGE, PUSH_BYTES, PUSH_GAP_S, PUSHES};
use crate::methods::ScpCallContext;
use crate::params::{ScpEmptyParams, ScpWaitSeconds};
use crate::store::{ScpDelivery, ScpEndpointGrant, ScpParticipant};

/// The grants of the workers that an endpoint waits for before it stops: those without `no_push`.
pub(crate) struct ScpAwaitedWorkers(Vec<ScpEndpointGrant>);

impl ScpAwaitedWorkers {
    pub(crate) fn of(broker: &ScpBroker, spawner: &ScpParticipant) -> ScpResult<Self> {
        Ok(Self(
            broker.db.spawns_of(&spawner.id)?.into_iter().filter(|grant| !grant.no_push).collect(),
        ))
    }

    /// Returns those that are starting or running.
    pub(crate) fn live_grants(&self) -> impl Iterator<Item = &ScpEndpointGrant> {
        self.0.iter().filter(|grant| !grant.is_over)
    }

    /// Whether a delivery is a message from one of these workers, or its final result (the
    /// hand-back).
    pub(crate) fn is_sender_of(&self, one: &ScpDelivery) -> bool {
        self.0.iter().any(|grant| {
            grant.spender.as_ref() == Some(&one.head.from.endpoint)
                || (one.is_handback && grant.task == Some(one.envelope))
        })
    }

    /// Whether a push may show a delivery now. After a push, a running worker's next message is
    /// delayed, so that one worker cannot use up the limited number of pushes.
    fn is_due(&self, broker: &ScpBroker, one: &ScpDelivery) -> bool {
        let sender = &one.head.from.endpoint;
        let is_live = self.live_grants().any(|grant| grant.spender.as_ref() == Some(sender));
        self.is_sender_of(one)
            && !(is_live
                && is_in_cooldown(broker.with_live_state(sender, |live| live.pushed_at), wall()))
    }
}

fn is_in_cooldown(pushed_at: Option<Ms>, now: Ms) -> bool {
    pushed_at.is_some_and(|at| now.since(at) < PUSH_GAP_S * 1_000)
}

/// Starts the delay until the next push, for each sender whose delivery a push has shown.
pub(crate) fn start_push_delay(
    broker: &ScpBroker,
    row: &ScpParticipant,
    seqs: &[i64],
) -> ScpResult<()> {
    for seq in seqs {
        if let Some(one) = broker.db.delivery_by_seq(&row.id, *seq)? {
            broker.with_live_state(&one.head.from.endpoint, |live| live.pushed_at = Some(wall()));
        }
    }
    Ok(())
}

#[derive(Serialize)]
pub(crate) struct ScpPromptedResult {
    prompted: bool,
}

pub(crate) async fn prompted(
    ScpCallContext { broker, me, mode, .. }: &ScpCallContext<'_>,
    _: ScpEmptyParams,
) -> ScpResult<ScpPromptedResult> {
    if matches!(mode, ScpConnectionMode::ForeignHook | ScpConnectionMode::Script) {
        return Ok(ScpPromptedResult { prompted: false });
    }
    // The daemon treats a session update as an action by the person, unless the session has a
    // parent.
    let update = Update {
        key: me.key.clone(),
        state: None,
        tier: None,
        repo: Nullable::Absent,
        branch: Nullable::Absent,
        doing: Nullable::Absent,
    };
    broker.call::<ipc::SessionUpdate>(&update).await?;
    broker.update_endpoint(&me.id, |row| {
        row.budgets.prompts += 1;
        row.budgets.pushes = 0;
    })?;
    broker.wake_waiters();
    Ok(ScpPromptedResult { prompted: true })
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct ScpStopWaitParams {
    wait_s: ScpWaitSeconds,
    prompts: Option<u64>,
}

#[derive(Serialize)]
pub(crate) struct ScpStopWaitResult {
    #[serde(flatten)]
    offer: ScpPendingDelivery,
    workers: Vec<String>,
    starting: usize,
    others: usize,
    pushes_left: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    prompted: Option<True>,
}

pub(crate) async fn stop_wait(
    call @ ScpCallContext { broker, connection, me, mode }: &ScpCallContext<'_>,
    params: ScpStopWaitParams,
) -> ScpResult<ScpStopWaitResult> {
    let deadline = params.wait_s.deadline();
    let prompt_count = params.prompts.unwrap_or(me.budgets.prompts);
    loop {
        let counters = broker.endpoint(&me.id)?.budgets;
        let has_new_prompt = counters.prompts != prompt_count;
        let pushes_left = PUSHES.saturating_sub(counters.pushes);
        let is_wait_over =
            has_new_prompt || pushes_left == 0 || *mode == ScpConnectionMode::ForeignHook;
        let workers = if *mode == ScpConnectionMode::ForeignHook {
            ScpAwaitedWorkers(Vec::new())
        } else {
            ScpAwaitedWorkers::of(broker, me)?
        };
        let unread = inject::unread_deliveries(call)?;
        // This includes messages that were too large to be shown by `inject`.
        let due_deliveries: Vec<&ScpDelivery> = unread
            .iter()
            .filter(|one| workers.is_due(broker, one) && !inject::is_reserved(broker, one))
            .collect();
        if !is_wait_over
            && due_deliveries.is_empty()
            && workers.live_grants().count() > 0
            && broker.wait_for_change(connection, deadline).await
        {
            continue;
        }
        let worker_address = |grant: &ScpEndpointGrant| {
            Some(broker.endpoint(grant.spender.as_ref()?).ok()?.address())
        };
        return Ok(ScpStopWaitResult {
            offer: inject::offer(
                call,
                &due_deliveries,
                if is_wait_over { 0 } else { INBOX_PAGE },
                PUSH_BYTES,
            )
            .await?,
            workers: workers.live_grants().filter_map(worker_address).collect(),
            starting: workers.live_grants().filter(|grant| grant.spender.is_none()).count(),
            others: unread.iter().filter(|one| !workers.is_sender_of(one)).count(),
            pushes_left,
            prompted: True::when(has_new_prompt),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gap_after_a_push_lasts_30_seconds() {
        assert!(!is_in_cooldown(None, Ms(0)));
        assert!(is_in_cooldown(Some(Ms(5_000)), Ms(34_999)));
        assert!(!is_in_cooldown(Some(Ms(5_000)), Ms(35_000)));
    }
}
