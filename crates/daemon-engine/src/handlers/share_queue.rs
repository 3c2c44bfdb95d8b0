//! Starts a run for each question to a share, one at a time, and sends its answer or says why there is none.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::PeerText;
use messaging_core::receipt::ReceiptStage;
use messaging_ipc::shapes::REPLY_EXTENSION;
use messaging_store::{StoreError, StoreReader};
use serde_json::{Value, json};

use super::msg::automatic;
use crate::access::reading::ReadingItem;
use crate::access::{self, AccessResult, Permit};
use crate::agents::shares::ShareRun;
use crate::clients::causal_budget;
use crate::clients::views::message_text;
use crate::engine::DaemonEngine;
use crate::people::notices::{self, NewAlert};
use crate::store::inbox::{self, InboxRow, ItemEvent};
use crate::store::sessions::{self, SessionRow};
use crate::store::shares::{self, SharePolicy};
use crate::store::{notices as notice_rows, sent, sent_text};
use crate::transport::receipts;
use crate::turn::ctx::{TurnContext, split_refusal};
use crate::turn::input::DaemonEffect;
use crate::turn::share_job::{ShareJob, ShareJobResult};

/// How many questions may wait behind the running one.
const MAX_WAITING: u64 = 20;
/// How often a question's run is started, if the daemon keeps stopping.
const MAX_RUNS: u32 = 3;
const RUN_MS: u64 = 5 * 60_000;
const DAY_MS: u64 = 86_400_000;
/// The limit on a question, and on the earlier part of its thread.
const TEXT_BYTES: usize = 64 * 1024;
/// How many earlier questions a follow-up quotes.
const MAX_EARLIER: usize = 10;

const BUSY: &str = "This share is busy. Ask again later.";
const FAILED: &str = "This share could not answer. Its owner has been told.";
const REMOVED: &str = "This share was removed.";
const UNLISTED: &str = "This address no longer answers your questions.";
const EMPTY: &str = "The question is empty.";
const TOO_LONG: &str = "A question can have at most 64 KiB.";

/// Ends the runs that took too long, and works through the queue if it has changed.
pub(crate) fn run_due(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
) -> Result<(), StoreError> {
    let now = cx.mono();
    while let Some(late) = engine.shares.running.values().find(|run| run.deadline <= now).copied() {
        on_run_ended(engine, cx, late.id, Err("it took more than five minutes".into()))?;
    }
    if !std::mem::take(&mut engine.shares.is_due) {
        return Ok(());
    }

    let mut queue_lengths = BTreeMap::new();
    for item in shares::unanswered(cx.tx)? {
        let ahead = queue_lengths.entry(item.session).or_insert(0);
        *ahead += u64::from(ShareQuestion::load(cx.tx, item)?.advance(engine, cx, *ahead)?);
    }
    Ok(())
}

/// Sends a run's answer, unless the run was stopped or the asker may no longer ask.
pub(crate) fn on_run_ended(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    id: Ulid,
    result: ShareJobResult,
) -> Result<(), StoreError> {
    let Some((&share, &run)) = engine.shares.running.iter().find(|(_, run)| run.id == id) else {
        return Ok(());
    };
    engine.shares.stop(cx, share);
    engine.shares.results.insert(run.question, result.clone());
    let Some(item) = inbox::by_id(cx.tx, &run.question)? else { return Ok(()) };
    let question = ShareQuestion::load(cx.tx, item)?;

    match question.permit(engine, cx)?.err() {
        Some(refusal) => question.refuse(engine, cx, refusal),
        None => question.finish(engine, cx, &result),
    }
}

/// An unanswered question, with its share.
struct ShareQuestion {
    item: InboxRow,
    share: SessionRow,
    policy: SharePolicy,
}

impl ShareQuestion {
    fn load(view: &StoreReader<'_>, item: InboxRow) -> Result<Self, StoreError> {
        let share = sessions::get(view, item.session)?.ok_or(StoreError::Corrupt)?;
        let policy = shares::policy(view, item.session)?.ok_or(StoreError::Corrupt)?;
        Ok(Self { item, share, policy })
    }

    /// Refuses, queues or starts the question, which has `ahead` others before it. Returns whether it stays in the queue.
    fn advance(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        ahead: u64,
    ) -> Result<bool, StoreError> {
        let running = engine.shares.running.get(&self.share.id).map(|run| run.question);
        let is_running = running == Some(self.item.id);
        let permit = match self.permit(engine, cx)? {
            Ok(permit) => permit,
            Err(refusal) => {
                if is_running {
                    engine.shares.stop(cx, self.share.id);
                }
                return self.refuse(engine, cx, refusal).map(|()| false);
            }
        };
        if is_running {
            return Ok(true);
        }

        if let Some(result) = engine.shares.results.get(&self.item.id).cloned() {
            return self.finish(engine, cx, &result).map(|()| false);
        }

        let run_count = match shares::run_count(cx.tx, &self.item)? {
            Some(count) => count,
            None if self.enqueue(engine, cx, &permit, ahead)? => 0,
            None => return Ok(false),
        };
        if run_count >= MAX_RUNS {
            return self.fail(engine, cx, "its run was interrupted three times").map(|()| false);
        }
        if running.is_none() {
            inbox::apply(cx.tx, &self.item.id, ItemEvent::ShareRunsCounted(run_count + 1))?;
            self.start(engine, cx, &permit)?;
        }
        Ok(true)
    }

    /// Returns the question's permit, or what to tell an asker who has lost access since it arrived.
    fn permit<'turn>(
        &self,
        engine: &DaemonEngine,
        cx: &TurnContext<'turn, '_>,
    ) -> AccessResult<Permit<'turn, &InboxRow>, &'static str> {
        let is_removed = self.share.closed_at.is_some();
        Ok(access::decide(&engine.rules(cx), cx, ReadingItem(&self.item))?.or(Err(if is_removed {
            REMOVED
        } else {
            UNLISTED
        })))
    }

    /// Applies the limits to a new question. Returns whether it was accepted.
    fn enqueue(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        permit: &Permit<'_, &InboxRow>,
        ahead: u64,
    ) -> Result<bool, StoreError> {
        let message = inbox::message(cx.tx, permit)?.unwrap_or_default();
        // Answering an automatic reply could start a loop.
        if is_automatic(&message) {
            return self.mark(engine, cx, ReceiptStage::Read).map(|()| false);
        }
        let limit_reached_at = shares::nth_latest_arrival(
            cx.tx,
            &self.item,
            self.policy.askers.per_day,
            cx.wall().minus(DAY_MS),
        )?;

        let refusal = match limit_reached_at {
            Some(at) => {
                let minute = at.0.div_ceil(60_000);
                let time = format!("{:02}:{:02} UTC", minute / 60 % 24, minute % 60);
                let hours = at.plus(DAY_MS).0.saturating_sub(cx.wall().0).div_ceil(3_600_000);
                format!(
                    "You have reached this share's daily limit. Ask again after {time}, in about {hours} h."
                )
            }
            None if message_text(&message).len() > TEXT_BYTES => TOO_LONG.to_owned(),
            None if message_text(&message).trim().is_empty() => EMPTY.to_owned(),
            None if ahead > MAX_WAITING => BUSY.to_owned(),
            None => {
                return inbox::apply(cx.tx, &self.item.id, ItemEvent::ShareRunsCounted(0))
                    .map(|()| true);
            }
        };
        self.refuse(engine, cx, &refusal).map(|()| false)
    }

    fn start(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        permit: &Permit<'_, &InboxRow>,
    ) -> Result<(), StoreError> {
        let asker = &permit.from_person;
        let job = ShareJob {
            settings: self.policy.settings,
            asker: engine
                .realm
                .profile(asker)
                .email
                .map_or(asker.to_string(), |email| email.one_line(254)),
            text: question_text(cx.tx, permit)?.into(),
            earlier: earlier_exchanges(engine, cx, permit)?,
        };
        self.mark(engine, cx, ReceiptStage::HandedToAgent)?;

        let run = ShareRun {
            id: cx.ulid(),
            question: self.item.id,
            deadline: cx.mono().plus(RUN_MS),
            is_committed: false,
        };
        engine.shares.running.insert(self.share.id, run);
        cx.emit(DaemonEffect::StartShareRun(run.id, Box::new(job)));
        Ok(())
    }

    fn finish(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        result: &ShareJobResult,
    ) -> Result<(), StoreError> {
        match result {
            Ok(answer) => self.send_answer(engine, cx, answer),
            Err(cause) => self.fail(engine, cx, &cause.one_line(400)),
        }
    }

    fn send_answer(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        answer: &PeerText,
    ) -> Result<(), StoreError> {
        let mut parts = json!([{"text": answer}]);
        engine.home.own_keys.mask(&mut parts);

        // No person ever prompts a share, so its daily limit takes the place of this budget.
        causal_budget::reset_for_session(cx, self.share.id)?;
        match split_refusal(automatic::answer(engine, cx, &self.share, &self.item, parts))? {
            Ok(()) => self.mark(engine, cx, ReceiptStage::Read),
            Err(refusal) => self.fail(
                engine,
                cx,
                &format!("the answer could not be sent ({})", refusal.as_code()),
            ),
        }
    }

    /// Tells the owner the cause, and the asker only that there is no answer.
    fn fail(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        cause: &str,
    ) -> Result<(), StoreError> {
        let name = &self.share.name;
        let text = format!(
            "The share {name} could not answer: {}. `messaging log {name}` shows the question, which must be asked again.",
            cause.trim_end_matches('.')
        );

        // Further failures add no alert until the person has seen this one.
        let source = format!("share_{}", self.policy.settings);
        notice_rows::forget_seen(cx.tx, &format!("a_{source}"))?;
        let at = cx.wall();
        notices::alert(engine, cx, NewAlert { source, person: None, device: None, text, at })?;

        inbox::apply(cx.tx, &self.item.id, ItemEvent::ShareRunsCounted(MAX_RUNS))?;
        self.refuse(engine, cx, FAILED)
    }

    /// Replies that there is no answer. While the outbox is full, the question stays for the next pass.
    fn refuse(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        text: &str,
    ) -> Result<(), StoreError> {
        causal_budget::reset_for_session(cx, self.share.id)?;
        let sent =
            automatic::reply(engine, cx, &self.share, &self.item, json!([{"text": text}]), true);
        match split_refusal(sent)? {
            Err(refusal) if refusal.as_code() == Code::RateLimited => Ok(()),
            _ => self.mark(engine, cx, ReceiptStage::Read),
        }
    }

    fn mark(
        &self,
        engine: &mut DaemonEngine,
        cx: &mut TurnContext<'_, '_>,
        stage: ReceiptStage,
    ) -> Result<(), StoreError> {
        receipts::advance_item_stage(engine, cx, &self.share, &self.item, stage).map(drop)
    }
}

/// Returns the questions and answers that a follow-up continues, oldest first. It quotes only what the asker's device was sent.
fn earlier_exchanges(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    follow_up: &InboxRow,
) -> Result<Vec<(PeerText, PeerText)>, StoreError> {
    let view = &*cx.tx;
    let mut exchanges = Vec::new();
    let mut bytes = 0;
    let mut replied_to = follow_up.reply_to;
    for _ in 0..MAX_EARLIER {
        let Some(id) = replied_to else { break };
        let answer_row = sent::get(view, &id)?.filter(|row| row.to_device == follow_up.from_device);
        let Some(question_id) = answer_row.and_then(|row| row.reply_to) else { break };
        let Some((item, message)) =
            inbox::by_id(view, &question_id)?.zip(sent_text::get(view, &id)?)
        else {
            break;
        };

        let Ok(permit) = access::decide(&engine.rules(cx), cx, ReadingItem(&item))? else { break };
        let question = question_text(view, &permit)?;
        let answer = message_text(&message);
        bytes += question.len() + answer.len();
        if bytes > TEXT_BYTES || !shares::is_answer(view, &id)? {
            break;
        }
        exchanges.push((question.into(), answer.into()));
        replied_to = item.reply_to;
    }

    exchanges.reverse();
    Ok(exchanges)
}

fn question_text(
    view: &StoreReader<'_>,
    item: &Permit<'_, &InboxRow>,
) -> Result<String, StoreError> {
    Ok(message_text(&inbox::message(view, item)?.unwrap_or_default()))
}

fn is_automatic(message: &Value) -> bool {
    message["metadata"][REPLY_EXTENSION]["automatic"] == true
}
