//! `messaging_spawn`, `messaging_workers` and `messaging_note`.
//! Spec: §11 "Workers"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::output::tail;
use messaging_core::peer_text::{FenceKind, PeerText, neutral};
use messaging_core::random::Random;
use messaging_ipc::call::{
    ActivityList, AgentsPeek, NewsAck, SessionNote, WorkerList, WorkerObserved, WorkerStop,
    WorkerWait,
};
use messaging_ipc::methods::news::AckNews;
use messaging_ipc::methods::peek::{Peek, SetNote};
use messaging_ipc::methods::worker::{GetObserved, ListWorkers, StopWorkers, WaitForWorkers};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Count, List, Str};
use messaging_ipc::shapes::{Activity, ActivityState, WorkState, Worker};
use serde::Deserialize;
use serde_json::Value;

use crate::error::ToolError;
use crate::link::{AgentLink, SpawnRequest, ToolSession};
use crate::output_budget::OutputBudget;
use crate::results::Notes;
use crate::results::workers::{
    EndedWorkerOutput, NoteOutput, PeekOutput, PeekedStatus, PeekedTurn, SpawnOutput,
    WorkerListOutput, WorkerOutput, WorkersOutput,
};
use crate::{AgentTools, notes};

/// The longest wait in a single daemon call, in ms. Between calls, a wait checks for permission
/// prompts.
const POLL_MS: u64 = 1_000;
/// The shortest piece of an output that is worth showing, in bytes.
const MIN_OUTPUT_BYTES: usize = 64;

const LIST_REMEDY: &str = "call messaging_workers with action list.";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WorkersToolArgs {
    action: WorkersToolAction,
    names: Option<List<SessionName, 0, 200>>,
    #[serde(default)]
    wait: Count<0, 50, 50>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum WorkersToolAction {
    List,
    Wait,
    Stop,
    Peek,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct NoteToolArgs {
    title: Option<Str<0, 64>>,
    state: Option<WorkState>,
    now: Option<Str<0, 280>>,
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    pub(crate) async fn spawn(
        &self,
        session: &ToolSession,
        mut request: SpawnRequest,
        (call, arguments): (&Value, &Value),
    ) -> Result<SpawnOutput, ToolError> {
        request.key =
            Some(request.key.map_or_else(|| self.derive_idempotency_key(call, arguments), Ok)?);
        if let Some(name) = request.resume.clone() {
            request.resumed = self.wait_for_workers(session, vec![name], 0).await?.pop();
        }

        let worker = self.link().spawn(session, request).await.map_err(|error| {
            replace_not_found_remedy(
                error.into(),
                "ask your person to install that harness, or choose another.",
            )
        })?;
        Ok(SpawnOutput { worker: self.render_worker(&worker, "", self.max_answer_bytes() / 4) })
    }

    pub(crate) async fn note(
        &self,
        session: &ToolSession,
        note: NoteToolArgs,
    ) -> Result<NoteOutput, ToolError> {
        let NoteToolArgs { title, state, now } = note;
        let updated_note = self
            .call_daemon::<SessionNote>(&SetNote { key: session.key.clone(), title, state, now })
            .await?;
        let sanitize = |text: Option<PeerText>| text.map(|text| neutral(text.as_untrusted()));
        Ok(NoteOutput {
            title: sanitize(updated_note.title),
            state: updated_note.state,
            now: sanitize(updated_note.now),
        })
    }

    pub(crate) async fn workers(
        &self,
        session: &ToolSession,
        args: WorkersToolArgs,
    ) -> Result<WorkersOutput, ToolError> {
        let key = session.key.clone();
        let names = args.names.map(List::into_vec).unwrap_or_default();
        let wait_ms = args.wait.value() * 1_000;
        let workers = match (args.action, &names[..]) {
            (WorkersToolAction::Peek, [name]) => {
                return self.peek(session, name).await.map(WorkersOutput::Peek);
            }
            (WorkersToolAction::Peek, _) => {
                return Err(ToolError::invalid_field("names", "peek needs exactly one name"));
            }
            (WorkersToolAction::Stop, []) => {
                return Err(ToolError::invalid_field("names", "name the workers to stop"));
            }
            (WorkersToolAction::List, []) => {
                self.call_daemon::<WorkerList>(&ListWorkers { key, all: false }).await?.workers
            }
            (WorkersToolAction::List, _) => self.wait_for_workers(session, names, 0).await?,
            (WorkersToolAction::Wait, _) => self.wait_for_workers(session, names, wait_ms).await?,
            (WorkersToolAction::Stop, _) => {
                self.call_daemon::<WorkerStop>(&StopWorkers {
                    key,
                    names: List::first(names.clone()),
                    all: false,
                })
                .await
                .map_err(|error| replace_not_found_remedy(error, LIST_REMEDY))?;
                self.wait_for_workers(session, names, wait_ms).await?
            }
        };
        Ok(WorkersOutput::List(self.render_workers(session, &workers).await))
    }

    async fn wait_for_workers(
        &self,
        session: &ToolSession,
        mut names: Vec<SessionName>,
        ms: u64,
    ) -> Result<Vec<Worker>, ToolError> {
        let deadline = self.link().now().saturating_add(ms);
        loop {
            let remaining_ms = deadline.saturating_sub(self.link().now());
            let key = session.key.clone();
            let wait_ms = Count::clamped(remaining_ms.min(POLL_MS));
            let params = WaitForWorkers { key, names: List::first(names), any: false, wait_ms };
            let wait_result = self
                .call_daemon::<WorkerWait>(&params)
                .await
                .map_err(|error| replace_not_found_remedy(error, LIST_REMEDY))?;
            names = wait_result.workers.iter().map(|worker| worker.name.clone()).collect();
            if wait_result.done
                || remaining_ms <= POLL_MS
                || self.has_new_prompt(session, &names).await
            {
                return Ok(wait_result.workers);
            }
        }
    }

    /// Lists the calls that wait for the person's approval, by worker.
    async fn pending_approvals(&self, session: &ToolSession) -> BTreeMap<SessionName, Activity> {
        let listed = self.call_daemon::<ActivityList>(&KeyOnly { key: session.key.clone() }).await;
        let mut prompts = listed.map(|listed| listed.activities).unwrap_or_default();
        prompts.retain(|_, activity| activity.state == ActivityState::Approval);
        prompts
    }

    /// Whether one of these workers has a permission prompt for which no wait has returned yet.
    async fn has_new_prompt(&self, session: &ToolSession, workers: &[SessionName]) -> bool {
        let prompts = self.pending_approvals(session).await;

        let mut state = self.state();
        let mut is_new = false;
        for (name, prompt) in prompts.into_iter().filter(|(name, _)| workers.contains(name)) {
            is_new |= state.reported_prompts.insert(name, prompt.since) != Some(prompt.since);
        }
        is_new
    }

    /// Adds the call that a worker wants approved, and the command that the person must run.
    fn add_prompt(&self, worker: &mut WorkerOutput, prompt: &Activity) {
        let name = &worker.name;
        worker.call = prompt
            .call()
            .map(|call| self.fence_text(call.as_untrusted(), name.as_str(), FenceKind::Status));
        worker.notes.push(format!(
            "It waits for approval of this call. Ask your person to run `messaging allow {name}` or `messaging deny {name}` in \
             their own terminal, and wait again."
        ));
    }

    /// Renders as many workers as fit, and acknowledges their results so that the harness's hooks
    /// do not show them again.
    async fn render_workers(&self, session: &ToolSession, workers: &[Worker]) -> WorkerListOutput {
        let mut observed = Vec::new();
        for worker in workers {
            let get_params = GetObserved { key: session.key.clone(), task: worker.task };
            let observed_result = self.call_daemon::<WorkerObserved>(&get_params).await;
            let facts = observed_result.ok().map(|observed| observed.describe(5));
            let held = worker.result.as_ref().and_then(|result| result.describe_held());
            observed.push(facts.into_iter().chain(held).collect::<Vec<_>>().join("\n"));
        }
        let prompts = self.pending_approvals(session).await;

        // Shorten the outputs before leaving out a worker, because `messaging_read` has the rest.
        let mut bytes = self.max_answer_bytes();
        let rendered_workers = loop {
            let mut output_budget = OutputBudget::new(self.max_answer_bytes());
            let shown = workers.iter().zip(&observed).map(|(worker, facts)| {
                let mut output = self.render_worker(worker, facts, bytes);
                if let Some(prompt) = prompts.get(&worker.name) {
                    self.add_prompt(&mut output, prompt);
                }
                output
            });
            let shown: Vec<WorkerOutput> =
                shown.take_while(|worker| output_budget.reserve(worker)).collect();
            if shown.len() == workers.len() || bytes <= MIN_OUTPUT_BYTES {
                break shown;
            }
            bytes /= 2;
        };
        let ended_workers =
            workers.iter().take(rendered_workers.len()).filter(|worker| worker.result.is_some());
        if let Ok(ids) = List::new(ended_workers.map(|worker| worker.task).collect()) {
            let ack =
                AckNews { key: session.key.clone(), ids, read: None, pointers: None, as_of: None };
            // If this fails, a result is shown twice rather than never.
            let _ = self.call_daemon::<NewsAck>(&ack).await;
        }
        for worker in workers.iter().take(rendered_workers.len()) {
            self.mark_task_shown(&worker.task);
        }
        let left_out =
            workers.iter().skip(rendered_workers.len()).map(|worker| worker.name.clone()).collect();
        WorkerListOutput { workers: rendered_workers, left_out }
    }

    /// Renders a worker, fencing the texts that it wrote. Includes at most the last `bytes` bytes
    /// of its output.
    fn render_worker(&self, worker: &Worker, observed: &str, bytes: usize) -> WorkerOutput {
        let author =
            worker.address.as_ref().map_or(worker.name.as_str(), |address| address.as_str());
        let fence_unless_empty =
            |text: &str, kind| (!text.is_empty()).then(|| self.fence_text(text, author, kind));
        let fence_tail = |text: &PeerText| {
            fence_unless_empty(tail(text.as_untrusted(), bytes), FenceKind::Artifact)
                .unwrap_or_default()
        };

        let is_cut =
            worker.result.as_ref().is_some_and(|result| result.output.as_untrusted().len() > bytes);
        let result = worker.result.as_ref().map(|result| EndedWorkerOutput {
            reason: result.reason,
            exit: result.exit,
            signal: result.signal,
            output: fence_tail(&result.output),
            stderr: fence_tail(&result.stderr),
            cut: result.cut || is_cut,
            unread: result.unread.clone(),
            ended_at: result.ended_at,
            branch: result.branch.as_deref().map(neutral),
            observed: fence_unless_empty(observed, FenceKind::Status),
        });

        WorkerOutput {
            name: worker.name.clone(),
            address: worker.address.clone(),
            parent: worker.parent.clone(),
            depth: worker.depth,
            task: worker.task,
            scope: worker.scope,
            title: self.fence_text(worker.title.as_untrusted(), author, FenceKind::Name),
            steer_key: worker.steer_key.clone(),
            state: worker.state,
            pid: worker.pid,
            keeper_pid: worker.keeper_pid,
            started_at: worker.started_at,
            cwd: worker.cwd.as_deref().map(neutral),
            harness: worker.harness.clone(),
            conversation: worker.conversation.as_deref().map(neutral),
            branch: worker.branch.as_deref().map(neutral),
            result,
            call: None,
            notes: if is_cut { Notes::one(notes::OUTPUT_CUT) } else { Notes::default() },
        }
    }

    async fn peek(
        &self,
        session: &ToolSession,
        name: &SessionName,
    ) -> Result<PeekOutput, ToolError> {
        let key = session.key.clone();
        let agent = name.clone();
        let peeked = self
            .call_daemon::<AgentsPeek>(&Peek {
                key,
                agent,
                turns: Count::clamped(3),
                full: false,
                set: None,
            })
            .await?;
        let fence_tail = |text: &PeerText, kind| {
            self.fence_text(
                tail(text.as_untrusted(), self.max_answer_bytes() / 12),
                name.as_str(),
                kind,
            )
        };
        let status = peeked.status.map(|status| PeekedStatus {
            state: status.state,
            note: status.note.map(|note| fence_tail(&note, FenceKind::Presence)),
        });
        let turns = peeked.turns.iter();
        let turns = turns.map(|turn| PeekedTurn {
            role: turn.role,
            at: turn.at,
            text: fence_tail(&turn.text, FenceKind::Message),
        });
        Ok(PeekOutput {
            agent: name.clone(),
            title: peeked.title.map(|title| fence_tail(&title, FenceKind::Name)),
            status,
            output: peeked.output.map(|output| fence_tail(&output, FenceKind::Artifact)),
            turns: turns.collect::<Vec<_>>(),
        })
    }
}

/// Replaces the suggested next step of a `not_found` error, because the default suggestion is about
/// mail.
fn replace_not_found_remedy(error: ToolError, step: &'static str) -> ToolError {
    ToolError { step: (error.code == Code::NotFound).then_some(step).or(error.step), ..error }
}
