//! `news.endTurn`: reminds an agent of unanswered items, and tells their senders and its person why
//! no answer has come.
//! Spec: §11 "After-tool delivery"

use messaging_core::consent::ConsentClass;
use messaging_core::ids::Ulid;
use messaging_core::task::TaskState;
use messaging_core::{output, secrets};
use messaging_ipc::methods::news::{EndTurn, TurnEnded};
use messaging_ipc::shapes::{LastWords, TaskRole};
use messaging_store::StoreError;
use serde_json::{Value, json};

use super::msg::automatic;
use super::{HandlerResponse, HandlerResult, IpcCallContext};
use crate::access;
use crate::access::reading::ReadingItem;
use crate::agents::addresses;
use crate::agents::tasks::executor::{self, DAEMON, ExecutorReport};
use crate::clients::views;
use crate::engine::DaemonEngine;
use crate::store::inbox::{InboxRow, ItemEvent, UnseenItemFilter};
use crate::store::reminders::{self, AnswerDelayReason, ReminderRecord, TurnInterruption};
use crate::store::sessions::SessionRow;
use crate::store::tasks;
use crate::store::{awaited, held_sends, inbox, kv, stalled, workers};
use crate::turn::ctx::{TurnContext, split_refusal};
use crate::turn::input::{DaemonEffect, NotificationKind, UserNotification};

/// How a turn ended.
struct AgentTurnEnd<'a> {
    session: &'a SessionRow,
    /// The model's last text, or the error.
    said: String,
    /// The requests for which an answer waits for the person.
    awaiting_approval: Vec<Ulid>,
}

/// What the end of a turn means for an item that is owed an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReminderAction {
    /// The agent is still at it.
    Wait,
    /// The answer will be late, and the sender is told once.
    Late(AnswerDelayReason),
    /// The model's last text is the reply.
    Reply,
    /// The item needs nothing more.
    Close,
    Remind,
    /// The sender is told that no answer came.
    GiveUp,
    /// The sender asked for no answer, so it is told without a wake that none came.
    TellQuietly,
}

/// Lists the items that are due a reminder, and answers for the agent where it has not.
pub(super) fn end_turn(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    call: &IpcCallContext,
    params: EndTurn,
) -> HandlerResult<TurnEnded> {
    let session = call.session()?;
    let said = params.error.as_deref().or(params.text.as_deref()).unwrap_or_default();
    let agent_text = secrets::redact(output::clean(said).trim());
    let awaiting_approval =
        held_sends::waiting(cx.tx)?.into_iter().filter_map(|held| held.answers).collect();
    let turn_end = AgentTurnEnd { session, said: agent_text, awaiting_approval };
    let audience = UnseenItemFilter::of(params.peer.as_ref(), params.peer_turns);

    let mut ended = TurnEnded::default();
    let mut answered_senders = Vec::new();
    let mut notified_senders = Vec::new();
    let mut final_text = turn_end.said.clone();
    // The newest comes first, so that it gets the one reply to several typed messages.
    for row in reminders::items_needing_answer(cx.tx, session.id, audience, cx.wall())?.iter().rev()
    {
        let record = reminders::load_record(cx.tx, &row.id)?;
        let sender = (row.from_device, row.from_agent.clone());
        let action = match choose_reminder_action(engine, cx, &params, &turn_end, row, &record)? {
            ReminderAction::Reply
                if row.require_reply.is_none() && answered_senders.contains(&sender) =>
            {
                ReminderAction::Close
            }
            ReminderAction::TellQuietly if notified_senders.contains(&sender) => {
                ReminderAction::Close
            }
            step => step,
        };
        match action {
            ReminderAction::Remind => {
                if let Ok(permit) = access::decide(&engine.rules(cx), cx, ReadingItem(row))? {
                    ended.remind.insert(0, views::to_inbox_item(&permit));
                }
            }
            ReminderAction::Reply => answered_senders.push(sender),
            ReminderAction::TellQuietly => notified_senders.push(sender),
            // What the agent asked its person came before the reminder.
            ReminderAction::GiveUp => final_text = join_agent_texts(&record.said, &turn_end.said),
            _ => {}
        }
        if !params.dry_run {
            apply_step(engine, cx, action, &turn_end, row, &record)?;
        }
    }

    if !params.dry_run && params.peer.is_none() && session.tree.is_worker {
        let answer = params.background_since.map(|_| final_text.as_str().into());
        engine.activities.set_answer(session.id, answer);
    }
    if !params.dry_run && params.peer.is_none() && !session.tree.is_worker {
        let has_failed = params.error.is_some();
        let is_unanswered_while_away =
            kv::get(cx.tx, kv::AWAY)?.is_some() && answered_senders.is_empty();
        let needs_attention =
            has_failed || is_unanswered_while_away || stalled::has_others_task(cx.tx, session.id)?;
        let words = (needs_attention && !final_text.is_empty())
            .then(|| LastWords::new(final_text.as_str().into(), has_failed, cx.wall()));
        stalled::set_last_words(cx.tx, session.id, words.as_ref())?;
        if ended.remind.is_empty()
            && let Some(words) = words
        {
            notify_turn_ended(engine, cx, session, words);
        }
    }
    Ok(HandlerResponse::Now(ended))
}

fn choose_reminder_action(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    params: &EndTurn,
    ending: &AgentTurnEnd<'_>,
    row: &InboxRow,
    record: &ReminderRecord,
) -> Result<ReminderAction, StoreError> {
    let session = ending.session;
    // A report answers its task's request, and not the latest follow-up.
    let task = row.task_id.map(|id| tasks::get(cx.tx, &id, TaskRole::Executor)).transpose()?;
    let request = task.flatten().map_or(row.id, |task| task.request_id);
    let is_question = row.require_reply.is_some();
    let is_mail = row.task_id.is_none() || session.tree.is_worker;
    let is_non_question_mail = is_mail && !is_question;
    let is_agent_remark = is_non_question_mail && !record.is_typed;
    let has_just_reported =
        row.task_id.is_some() && row.task_id == engine.activities.last_progress_task(session.id);
    let is_reply_required =
        row.require_reply == Some(true) && row.consent != Some(ConsentClass::Guarded);

    Ok(match () {
        // A worker's last text is its result.
        () if is_non_question_mail && session.tree.is_worker => ReminderAction::Close,
        () if is_agent_remark && is_from_terminal(engine, cx, row)? => ReminderAction::Close,
        () if is_agent_remark => {
            let may_still_reply = params.error.is_some()
                || params.background_since >= Some(row.arrived_at)
                || reminders::is_awaiting_others(cx.tx, session.id, row.arrived_at)?;
            if may_still_reply { ReminderAction::Wait } else { ReminderAction::TellQuietly }
        }
        () if ending.awaiting_approval.iter().any(|id| [row.id, request].contains(id)) => {
            ReminderAction::Late(AnswerDelayReason::Approval)
        }
        () if params.error.is_some() => ReminderAction::Late(AnswerDelayReason::Failure),
        () if params.background_since >= Some(row.arrived_at) => {
            ReminderAction::Late(AnswerDelayReason::Background)
        }
        () if !is_non_question_mail
            && reminders::is_awaiting_others(cx.tx, session.id, row.arrived_at)? =>
        {
            ReminderAction::Wait
        }
        () if is_mail && record.is_typed && !texts_about(record, &ending.said).0.is_empty() => {
            ReminderAction::Reply
        }
        () if is_non_question_mail && record.interruption == TurnInterruption::Unmentioned => {
            ReminderAction::TellQuietly
        }
        () if is_non_question_mail => ReminderAction::Close,
        // The agent's person is shown its last text. Nobody would see a stalled task of their own.
        () if has_just_reported && !has_own_consent_class(row) => ReminderAction::Wait,
        () if has_just_reported => ReminderAction::GiveUp,
        () if record.reminders < if is_reply_required { REQUIRED_REMINDERS } else { 1 } => {
            ReminderAction::Remind
        }
        () => ReminderAction::GiveUp,
    })
}

fn apply_step(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    step: ReminderAction,
    ending: &AgentTurnEnd<'_>,
    row: &InboxRow,
    record: &ReminderRecord,
) -> Result<(), StoreError> {
    let (final_text, combined_text) = texts_about(record, &ending.said);
    let (said, so_far, error) = if has_own_consent_class(row) {
        (final_text, combined_text.as_str(), ending.said.as_str())
    } else {
        ("", "", "")
    };
    let delay = if let ReminderAction::Late(delay) = step { Some(delay) } else { None };
    inbox::apply(cx.tx, &row.id, ItemEvent::Delayed(delay))?;
    if let Some(task) = &row.task_id {
        let [had_failed, has_failed] =
            [record.told, delay].map(|delay| delay == Some(AnswerDelayReason::Failure));
        match (had_failed, has_failed) {
            (false, true) => awaited::expect_retry(cx.tx, ending.session.id, task)?,
            (true, false) => _ = awaited::take_question(cx.tx, ending.session.id, task)?,
            _ => {}
        }
    }

    let (state, parts) = match step {
        ReminderAction::Wait => return Ok(()),
        ReminderAction::Late(_) if record.told == delay => return Ok(()),
        ReminderAction::Remind => {
            // An unrelated text is stored too, so that it can be removed if the harness repeats it.
            let is_related = record.interruption == TurnInterruption::Uninterrupted;
            let text = if is_related { &combined_text } else { &ending.said };
            return inbox::apply(cx.tx, &row.id, ItemEvent::Reminded(text));
        }
        ReminderAction::Close => return inbox::apply(cx.tx, &row.id, ItemEvent::Reported),
        ReminderAction::TellQuietly => {
            inbox::apply(cx.tx, &row.id, ItemEvent::Reported)?;
            let notice = build_notice_parts(UNANSWERED, "It said", said);
            let reply_result = automatic::reply(engine, cx, ending.session, row, notice, false);
            return split_refusal(reply_result).map(drop);
        }
        ReminderAction::Late(delay @ AnswerDelayReason::Failure) => {
            (TaskState::InputRequired, build_notice_parts(delay.notice(), "The error", error))
        }
        ReminderAction::Late(delay @ AnswerDelayReason::Background) => {
            (TaskState::Working, build_notice_parts(delay.notice(), "It said", said))
        }
        ReminderAction::Late(delay @ AnswerDelayReason::Approval) => {
            (TaskState::Working, json!([{"text": delay.notice()}]))
        }
        // `messaging ask` takes a second part for the agent's own text.
        ReminderAction::Reply if row.require_reply.is_some() => {
            (TaskState::InputRequired, build_notice_parts("[automatic]", "It said", said))
        }
        ReminderAction::Reply => {
            (TaskState::InputRequired, json!([{"text": format!("[automatic] {said}")}]))
        }
        ReminderAction::GiveUp if row.task_id.is_some() && !ending.session.tree.is_worker => {
            (TaskState::InputRequired, build_notice_parts(UNREPORTED, "It said", so_far))
        }
        ReminderAction::GiveUp => {
            (TaskState::InputRequired, build_notice_parts(UNANSWERED, "It said", so_far))
        }
    };
    if delay.is_none() {
        inbox::apply(cx.tx, &row.id, ItemEvent::Reported)?;
    }
    answer_for_agent(engine, cx, ending, row, state, parts, delay)
}

/// Checks the consent class rather than the sender's person, because a guest's mail also counts as
/// coming from this device's person.
fn has_own_consent_class(row: &InboxRow) -> bool {
    row.consent == Some(ConsentClass::Own)
}

fn is_from_terminal(
    engine: &DaemonEngine,
    cx: &TurnContext<'_, '_>,
    row: &InboxRow,
) -> Result<bool, StoreError> {
    let terminals = addresses::own_terminals(engine, cx.tx)?;
    Ok(terminals
        .iter()
        .any(|(device, name)| *device == row.from_device && Some(name) == row.from_agent.as_ref()))
}

/// Moves an item's task to `state`, or else replies to the item. A task is never completed, because
/// nothing confirms that the work was done. A refusal is ignored: then there is nobody to tell.
fn answer_for_agent(
    engine: &mut DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    ending: &AgentTurnEnd<'_>,
    row: &InboxRow,
    state: TaskState,
    parts: Value,
    delay: Option<AnswerDelayReason>,
) -> Result<(), StoreError> {
    let task = match &row.task_id {
        Some(id) if workers::by_task(cx.tx, id)?.is_none() => executor::load_task(cx, id)?,
        _ => None,
    };
    let Some(mut task) = task else {
        let reply_result = automatic::send_reply(
            engine,
            cx,
            ending.session,
            row,
            parts,
            automatic::ReplyKind::Automatic {
                wakes: delay != Some(AnswerDelayReason::Approval),
                delay,
            },
        );
        return split_refusal(reply_result).map(drop);
    };

    // A task that is already `input_required` can re-enter that state only through `working`.
    let resume_transition = (!task.state.may_become(state)).then_some((TaskState::Working, None));
    for state in resume_transition.into_iter().chain([(state, Some(parts))]) {
        let report = ExecutorReport { state: Some(state), delay, ..ExecutorReport::default() };
        let report_result =
            split_refusal(executor::apply_report(engine, cx, task.clone(), report, DAEMON))?;
        task = report_result.unwrap_or(task);
    }
    Ok(())
}

fn notify_turn_ended(
    engine: &DaemonEngine,
    cx: &mut TurnContext<'_, '_>,
    session: &SessionRow,
    words: LastWords,
) {
    let name = &session.name;
    let title = if words.has_failed {
        format!("The turn of {name} failed")
    } else {
        format!("{name} has ended its turn")
    };
    let text = engine.config.notify.preview.then(|| words.text.one_line(140).into());
    let id = format!("w_{name}");
    let kind = NotificationKind::Agent;
    cx.emit(DaemonEffect::Notify(UserNotification {
        kind,
        id,
        from: None,
        title,
        text,
        at: words.at,
    }));
}

/// Returns the fixed notice, and the agent's text if there is any.
fn build_notice_parts(notice: &str, label: &str, said: &str) -> Value {
    match said {
        "" => json!([{"text": notice}]),
        _ => json!([{"text": format!("{notice} {label}:")}, {"text": said}]),
    }
}

/// Returns the part of a turn's last text that may answer an item, and all such text so far. Only a turn that was shown
/// the item, or reminded of it, can answer it (R72).
fn texts_about<'a>(record: &ReminderRecord, last_text: &'a str) -> (&'a str, String) {
    match record.interruption {
        TurnInterruption::Uninterrupted => (last_text, join_agent_texts(&record.said, last_text)),
        TurnInterruption::Unmentioned => ("", record.said.clone()),
        TurnInterruption::Reminded => {
            let text = last_text.strip_prefix(&record.said).unwrap_or(last_text).trim();
            (text, text.to_owned())
        }
    }
}

/// Joins the model's texts from before and after a reminder. A harness may repeat the first text in
/// the second, so repetition is removed.
fn join_agent_texts(before: &str, after: &str) -> String {
    let after = after.trim();
    let after = after.strip_prefix(before).unwrap_or(after).trim();
    let after = if before.ends_with(after) { "" } else { after };
    format!("{before}\n\n{after}").trim().to_owned()
}

/// The number of reminders when the agent's own person or a trusted sender requires a reply.
const REQUIRED_REMINDERS: u64 = 3;
const UNANSWERED: &str = "[automatic] The agent ended its turn without sending a reply.";
const UNREPORTED: &str = "[automatic] The agent ended its turn without reporting a result.";
