//! Layer 7: asks the judge about agents' mail to and from other persons, and applies its verdicts.
//! Spec: §11 "Pre-filter and judge"
//!
//! Each question to the judge is stored as a row, so it is asked again after a restart. Running the
//! judge's command is an effect ([`DaemonEffect::Judge`]), and its answer is an input
//! ([`DaemonInput::Judged`](crate::DaemonInput::Judged)). Verdicts are applied in the order of each device's
//! messages. Owns `judging`.

mod answer;
mod cache;
pub(crate) mod failure;
mod redaction;
mod senders;

use std::collections::BTreeSet;

use messaging_core::ids::{MachineId, SessionAddress, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::prefilter::{self, Flag};
use messaging_core::stage::Stage;
use messaging_core::time::Mono;
use messaging_store::{StoreError, StoreReader};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::agents::tasks::requester;
use crate::clients::views;
use crate::config::{DaemonConfig, MailJudgeConfig};
use crate::engine::DaemonEngine;
use crate::events::LogEvent;
use crate::inbound;
use crate::people::consent::outgoing::{self, OutgoingHold};
use crate::store::inbox::ItemKind;
use crate::store::judging::{
    self as rows, JudgedMailDirection, MailJudgeCaseRow, MailJudgeDecision,
};
use crate::store::{held, sent};
use crate::transport::outbox;
use crate::turn::ctx::TurnContext;
use crate::turn::input::{DaemonEffect, MailJudgeId, WakeAttemptOutcome};
use answer::{MailJudgeAnswer, REDACT};
use cache::VerdictCache;
use redaction::JudgeRedactions;
pub(crate) use redaction::redact_request;
use senders::SendsAwaitingVerdict;

/// How many commands run at once.
const AT_ONCE: usize = 4;
/// Why a follow-up that passed is held.
pub(crate) const FOLLOWS_HELD_TASK: &str = "it follows a task that waits for approval";

/// The running commands, and the calls that wait for them.
#[derive(Debug)]
pub(crate) struct MailJudgeRunState {
    pub(crate) senders: SendsAwaitingVerdict,
    running: BTreeSet<i64>,
    cache: VerdictCache,
    /// Whether a stored question may be ready to be asked, or its verdict to be applied.
    due: bool,
}

impl MailJudgeRunState {
    /// Schedules a first check, for cases left by the previous process.
    pub(crate) fn new() -> Self {
        Self {
            senders: SendsAwaitingVerdict::default(),
            running: BTreeSet::new(),
            cache: VerdictCache::default(),
            due: true,
        }
    }

    /// Asks every open question again, because a failed turn may have lost a command or its answer.
    pub(crate) fn store_failed(&mut self) {
        self.running.clear();
        self.due = true;
    }

    /// Returns the time at which a sender stops waiting.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.senders.deadline()
    }
}

/// A message between one of this person's agents and another person's agent.
pub(crate) struct MailUnderReview<'a> {
    pub(crate) side: JudgedMailDirection,
    /// The envelope id.
    pub(crate) id: Ulid,
    /// The other person's device.
    pub(crate) device: MachineId,
    pub(crate) from: SessionAddress,
    pub(crate) to: SessionAddress,
    pub(crate) payload: &'a Value,
}

/// The JSON line passed to the judge's command.
#[derive(Serialize, Deserialize)]
struct MailJudgeInput {
    side: String,
    from: SessionAddress,
    to: SessionAddress,
    flags: Vec<Flag>,
    text: String,
}

/// Whether the messages from a device that await the judge are within that device's inbox quota.
pub(crate) fn has_room(
    config: &DaemonConfig,
    view: &StoreReader<'_>,
    device: &MachineId,
) -> Result<bool, StoreError> {
    let (items, bytes) = rows::load(view, device)?;
    let is_below_limit = |used, limit: Option<u64>| limit.is_none_or(|limit| used < limit);
    Ok(is_below_limit(items, config.quota.items) && is_below_limit(bytes, config.quota.bytes))
}

/// Stores the question about a message, and returns whether the message waits for the verdict. In
/// shadow mode, a message past the quota is not judged.
pub(crate) fn queue_question(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    mail: MailUnderReview<'_>,
) -> Result<bool, StoreError> {
    let MailUnderReview { side, id, device, from, to, payload } = mail;
    let waits_for_verdict = engine.config.judge.as_ref().is_some_and(|judge| judge.enforces);
    if waits_for_verdict || has_room(&engine.config, cx.tx, &device)? {
        let text = views::readable_content(payload);
        let flags = prefilter::flags(&text);
        let question = MailJudgeInput { side: side.as_str().to_owned(), from, to, flags, text };
        let question = serde_json::to_string(&question).map_err(|_| StoreError::Other)?;
        rows::insert(
            cx.tx,
            &MailJudgeCaseRow { seq: 0, id, side, device, waits: waits_for_verdict, verdict: None },
            &question,
        )?;
        engine.judging.due = true;
    }
    Ok(waits_for_verdict)
}

/// Stores the verdict of a finished command, or the `judge.fail` fallback if it gave none.
pub(crate) fn on_judge_finished(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    MailJudgeId(seq): MailJudgeId,
    output: Result<PeerText, WakeAttemptOutcome>,
) -> Result<(), StoreError> {
    engine.judging.running.remove(&seq);
    engine.judging.due = true;
    let Some(case) = rows::get(cx.tx, seq)?.filter(|case| case.verdict.is_none()) else {
        return Ok(());
    };

    let judge = engine.config.judge.as_ref();
    if let Ok(output) = &output
        && judge.is_some_and(|judge| judge.caches)
    {
        engine.judging.cache.insert(&rows::judge_input(cx.tx, seq)?, output.clone(), cx.mono());
    }

    let output = output.map_err(WakeAttemptOutcome::as_str);
    match output.and_then(|output| MailJudgeAnswer::parse(&output).ok_or("malformed")) {
        Ok(answer) => {
            failure::clear(cx.tx)?;
            record_answer(engine, cx, &case, answer)
        }
        Err(outcome) => {
            cx.log(LogEvent::JudgeFailed { outcome });
            if let Some(judge) = judge {
                failure::record(cx.tx, judge, outcome)?;
            }

            let fails_closed = judge.is_some_and(|judge| judge.fails_closed);
            let verdict =
                if fails_closed { MailJudgeDecision::Hold } else { MailJudgeDecision::Pass };
            record_verdict(cx, &case, verdict, "the judge gave no verdict")
        }
    }
}

fn record_answer(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    case: &MailJudgeCaseRow,
    answer: MailJudgeAnswer,
) -> Result<(), StoreError> {
    match answer {
        MailJudgeAnswer::Decide(verdict, reason, redactions) => {
            record_verdict(cx, case, verdict, &reason)?;
            redactions
                .map_or(Ok(()), |redactions| rows::set_redactions(cx.tx, case.seq, &redactions.0))
        }
        MailJudgeAnswer::Redact(Some(redactions))
            if !case.waits || redact(engine, cx, case, &redactions)? =>
        {
            log_verdict(cx, case, REDACT);
            rows::set_verdict(cx.tx, case.seq, MailJudgeDecision::Pass, "")
        }
        // Whatever `judge.fail` says: the judge has objected to this text.
        MailJudgeAnswer::Redact(_) => {
            let reason = "the judge's redactions could not be applied, so allowing it delivers the whole text";
            record_verdict(cx, case, MailJudgeDecision::Hold, reason)
        }
    }
}

/// Rewrites a waiting message at once, so that no quoted passage is stored with its verdict.
/// Returns whether it could.
fn redact(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    case: &MailJudgeCaseRow,
    redactions: &JudgeRedactions,
) -> Result<bool, StoreError> {
    if case.side == JudgedMailDirection::Out {
        return outbox::rewrite_payload(engine, cx, &case.id, |payload| redactions.apply(payload));
    }

    let Some(row) = held::by_id(cx.tx, &case.id)? else { return Ok(false) };
    let (_, payload) = held::contents(cx.tx, &row)?.ok_or(StoreError::Corrupt)?;
    let Some(redacted) = redactions.apply(&payload) else { return Ok(false) };
    held::set_payload(cx.tx, &row, &redacted).map(|()| true)
}

fn record_verdict(
    cx: &mut TurnContext<'_, '_>,
    case: &MailJudgeCaseRow,
    verdict: MailJudgeDecision,
    reason: &str,
) -> Result<(), StoreError> {
    log_verdict(cx, case, verdict.as_str());
    rows::set_verdict(cx.tx, case.seq, verdict, reason)
}

fn log_verdict(cx: &mut TurnContext<'_, '_>, case: &MailJudgeCaseRow, verdict: &'static str) {
    let mode = if case.waits { "enforce" } else { "shadow" };
    cx.log(LogEvent::JudgeVerdict { id: case.id, side: case.side.as_str(), mode, verdict });
}

/// Starts commands, applies verdicts, and answers the senders whose wait has timed out.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    if std::mem::take(&mut engine.judging.due) {
        start_pending_cases(engine, cx)?;
        apply_verdicts(engine, cx)?;
    }
    engine.judging.senders.answer_due_senders(cx, None)
}

fn start_pending_cases(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    for case in rows::all(cx.tx)?.iter().filter(|case| case.verdict.is_none()) {
        match engine.config.judge.as_ref().filter(|judge| judge.enforces || !case.waits) {
            // The person has since turned off the judge or its enforcement.
            None => rows::set_verdict(cx.tx, case.seq, MailJudgeDecision::Pass, "")?,
            Some(MailJudgeConfig { argv: None, .. }) => {
                let question = serde_json::from_str(&rows::judge_input(cx.tx, case.seq)?);
                let MailJudgeInput { mut flags, .. } = question.map_err(|_| StoreError::Corrupt)?;
                flags.retain(|flag| flag.is_warning());
                let verdict = if flags.is_empty() {
                    MailJudgeDecision::Pass
                } else {
                    MailJudgeDecision::Hold
                };
                record_verdict(
                    cx,
                    case,
                    verdict,
                    &format!("flagged: {}", prefilter::names(&flags)),
                )?;
            }
            Some(MailJudgeConfig { argv: Some(argv), timeout_seconds, .. }) => {
                let running = &engine.judging.running;
                if running.len() >= AT_ONCE || running.contains(&case.seq) {
                    continue;
                }

                let question = rows::judge_input(cx.tx, case.seq)?;
                if let Some(answer) =
                    engine.judging.cache.get(&question, cx.mono()).and_then(MailJudgeAnswer::parse)
                {
                    record_answer(engine, cx, case, answer)?;
                    continue;
                }

                engine.judging.running.insert(case.seq);
                cx.emit(DaemonEffect::Judge {
                    call: MailJudgeId(case.seq),
                    argv: argv.clone(),
                    timeout_seconds: *timeout_seconds,
                    question: PeerText::new(question),
                });
            }
        }
    }
    Ok(())
}

fn apply_verdicts(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let mut blocked_queues = Vec::new();
    for case in rows::all(cx.tx)? {
        let queue_key = (case.side, case.device);
        if case.waits && blocked_queues.contains(&queue_key) {
            continue;
        }
        let Some((verdict, reason)) = case.verdict else {
            if case.waits {
                blocked_queues.push(queue_key);
            }
            continue;
        };
        match case.side {
            _ if !case.waits => {}
            JudgedMailDirection::In => {
                inbound::apply_verdict(engine, cx, &case.id, verdict, reason)?
            }
            JudgedMailDirection::Out => {
                apply_outgoing_verdict(engine, cx, &case.id, verdict, reason)?
            }
        }
        rows::copy_redactions_to_request(cx.tx, case.seq)?;
        rows::delete(cx.tx, case.seq)?;
        engine.judging.senders.answer_due_senders(cx, Some(&case.id))?;
    }
    Ok(())
}

fn apply_outgoing_verdict(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: &Ulid,
    verdict: MailJudgeDecision,
    reason: String,
) -> Result<(), StoreError> {
    let task = sent::get(cx.tx, id)?.and_then(|row| row.task_id);
    let earlier = engine
        .home
        .machine
        .zip(task)
        .map(|(own, task)| held::of_task(cx.tx, &own, &task))
        .transpose()?;
    let follows_held_task = earlier.iter().flatten().any(|row| row.kind == ItemKind::Task);
    let holds_outgoing = engine.config.judge.as_ref().is_some_and(|judge| judge.holds_outgoing);

    let record = task.map(|task| requester::load_task(cx, &task)).transpose()?.flatten();
    let follows_unsent_task = record
        .and_then(|record| record.delivery)
        .is_some_and(|delivery| delivery.stage == Stage::Rejected);

    let is_kept = match verdict {
        _ if holds_outgoing && follows_unsent_task => false,
        MailJudgeDecision::Pass if follows_held_task => {
            outgoing::hold(engine, cx, id, OutgoingHold::Judge(FOLLOWS_HELD_TASK.to_owned()))?
        }
        MailJudgeDecision::Pass => true,
        MailJudgeDecision::Hold => {
            holds_outgoing && outgoing::hold(engine, cx, id, OutgoingHold::Judge(reason))?
        }
        MailJudgeDecision::Refuse => false,
    };
    outbox::apply_verdict(engine, cx, id, is_kept)
}
