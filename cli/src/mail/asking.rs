//! Waits for the answer to a question, for `ask` and `reply`.
//! Spec: §8.2 "msg.send", §8.4

mod progress;
mod report;

use std::path::PathBuf;
use std::time::Duration;

use messaging_core::asked::{Outcome, Seen};
use messaging_core::code::Code;
use messaging_core::ids::{Reference, SessionAddress, Ulid};
use messaging_core::input::{self, DurationError};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_ipc::call;
use messaging_ipc::methods::deletion::FoundKind;
use messaging_ipc::methods::inbox::{ItemRead, ListItems, ReadItem};
use messaging_ipc::methods::task::{Get, OneTask};
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{Expect, InboxItem, SendResult, TaskRole, Waiting};
use tokio::time::{Instant, timeout_at};

use crate::context::CliContext;
use crate::error::CliError;
use crate::input::item::MailboxItemRef;
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::SubmittedMessage;
use crate::mail::sending::outcome::{self, recipient_advice};
use crate::terminal::render::CliOutput;

use self::progress::{AnswerObstacle, QuestionProgress};
use crate::terminal::render::message::render_body;

/// The default wait, in seconds.
const WAIT: u64 = 50;
/// The longest wait, in seconds: a year.
const LONGEST: u64 = 31_536_000;

/// The polling interval. It limits the delay when an event arrives between a poll and the wait.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long to wait for the daemon to restart.
const RESTART: Duration = Duration::from_secs(5);

/// How long a wait lasts. A script's wait has only the deadline.
#[derive(Clone, Copy)]
pub(crate) struct AskWaitRules {
    /// `None` for a typed command, which waits until Ctrl-C.
    until: Option<Instant>,
    /// The time starts again while the question waits for approval.
    awaits_approval: bool,
    ends_when_stalled: bool,
    ends_when_asked: bool,
    /// Whether a question that is still open counts as success.
    only_sends: bool,
}

impl AskWaitRules {
    /// Chooses the rules for this caller. `wait` is the value of `--wait`.
    pub(crate) fn of(context: &CliContext, wait: Option<Duration>) -> Self {
        let wait = wait.or(context.globals.timeout.map(Duration::from_secs));
        let is_person = context.prints_for_person();
        let is_attended = is_person || context.caller().is_agent();
        let has_deadline = wait.is_some() || !context.is_typed_command();

        Self {
            until: has_deadline.then(|| Instant::now() + wait.unwrap_or(Duration::from_secs(WAIT))),
            awaits_approval: is_person && wait.is_none(),
            ends_when_stalled: is_attended && wait.is_none(),
            ends_when_asked: is_attended,
            only_sends: false,
        }
    }

    /// Returns the rules of `--no-wait`.
    pub(crate) fn without_wait(context: &CliContext) -> Self {
        Self { only_sends: true, ..Self::of(context, Some(Duration::ZERO)) }
    }

    /// Whether the wait has no deadline.
    pub(crate) const fn is_open_ended(self) -> bool {
        self.until.is_none()
    }

    /// Refuses a question that has neither text nor files, if it is typed or has `--no-wait`.
    pub(crate) fn refuse_blank(
        self,
        text: Option<&str>,
        files: &[PathBuf],
    ) -> Result<(), CliError> {
        if (self.is_open_ended() || self.only_sends)
            && files.is_empty()
            && text.is_some_and(|text| text.trim().is_empty())
        {
            return Err(CliError::usage("the text is empty", "put your words between the quotes."));
        }
        Ok(())
    }

    fn extend_for(&mut self, outcome: Outcome) {
        if self.awaits_approval
            && outcome == Outcome::Held
            && let Some(until) = &mut self.until
        {
            *until = Instant::now() + Duration::from_secs(WAIT);
        }
    }
}

/// Waits for a sent question's outcome, and reports it. With `key`, the command can be repeated to keep waiting.
pub(crate) async fn wait_and_report<'a>(
    context: &'a CliContext,
    mailbox: &CliMailbox,
    mut posted: SubmittedMessage<'a>,
    key: Option<&str>,
    rules: AskWaitRules,
) -> Result<CliOutput, CliError> {
    if let Some((waits, delay)) =
        crate::mail::waiting::deferral_after_send(&posted.link, posted.result.envelope_id).await
    {
        context.print_note(&crate::mail::waiting::describe_delay(&context.screen, &waits, delay));
    }

    let names = posted.link.fetch_display_names(&posted.result.to).await;
    let recipient = names.with_person_name(&posted.result.to);

    let label = || {
        let hint =
            if rules.is_open_ended() { " (after Ctrl-C, see `messaging status`)" } else { "" };
        format!("{recipient}: waiting for the answer{hint}")
    };
    let status = context
        .with_dynamic_progress(label, await_answer(context, mailbox, &mut posted, rules))
        .await?;

    let key = if rules.is_open_ended() { None } else { key };
    if rules.only_sends && matches!(status.outcome, Outcome::Pending | Outcome::Held) {
        return report::build_sent_report(context, &posted, key, status).await;
    }
    report::build_outcome_report(context, &posted, key, status).await
}

/// Polls after each event, and periodically, until the question has a final outcome or the deadline
/// passes. Prints each change.
async fn await_answer<'a>(
    context: &'a CliContext,
    mailbox: &CliMailbox,
    posted: &mut SubmittedMessage<'a>,
    mut rules: AskWaitRules,
) -> Result<AskPollStatus, CliError> {
    let mut has_advised = false;
    let mut has_named_share = false;
    let mut shown_notice = None;
    let mut latest = QuestionProgress::default();
    let mut shown = latest;
    let started = Instant::now();
    let mut latest_since = started;
    loop {
        let mut status = match poll_status(posted, rules, started).await {
            // Only one reconnect follows a failed poll, so that a daemon that keeps failing ends the wait.
            Err(fault) if fault.is_daemon_unavailable() => {
                posted.link = timeout_at(Instant::now() + RESTART, context.connect_again())
                    .await
                    .map_err(|_| fault)??;
                let mailbox_key = mailbox.open(&posted.link).await?;
                posted.link.call::<call::EventsSubscribe>(&KeyOnly { key: mailbox_key }).await?;
                poll_status(posted, rules, started).await?
            }
            status => status?,
        };

        rules.extend_for(status.outcome);
        status.progress = status.progress.following(latest);
        if status.progress != latest {
            latest = status.progress;
            latest_since = Instant::now();
        }
        let has_lasted = latest_since.elapsed() >= latest.grace();
        let is_stalled = rules.ends_when_stalled && latest.is_stalled();
        let is_open = matches!(status.outcome, Outcome::Pending | Outcome::Held);
        let is_time_up = rules.until.is_some_and(|until| Instant::now() >= until);

        // The advice waits, because a starting agent briefly looks closed or impossible to wake.
        let is_held = latest.obstacle == Some(AnswerObstacle::HeldForPerson);
        if is_open && !is_held && !has_advised && (has_lasted || is_time_up) {
            has_advised = true;
            let current =
                SendResult { stage: status.stage, expect: status.expect, ..posted.result.clone() };
            if let Some(advice) = recipient_advice(&posted.link, &current).await {
                context.print_note_over_progress(&advice);
            }
        }

        if !is_open
            || status.crossing_question.is_some()
            || (is_stalled && has_lasted)
            || is_time_up
        {
            // A device that is online needs a moment to confirm.
            if started.elapsed() < latest.grace() {
                status.is_too_early = latest.obstacle == Some(AnswerObstacle::Unconfirmed);
            }
            return Ok(status);
        }

        let mut progress = latest;
        if !has_lasted && latest.obstacle.is_some_and(AnswerObstacle::may_be_brief) {
            progress.obstacle = shown.obstacle;
        }
        let mut notes = progress.describe_changes(
            std::mem::replace(&mut shown, progress),
            status.stage,
            status.silent_host.as_deref(),
        );
        if let Some(share) = &status.share
            && !is_stalled
            && !has_named_share
            && progress == latest
        {
            has_named_share = true;
            notes.push(suggest_share(posted, share).await);
        }
        if status.stage == Stage::Replied
            && let Some(ItemRead::Received { item, message }) = read_reply(posted).await?
            && message.is_automatic()
            && shown_notice.replace(item.id) != Some(item.id)
        {
            notes.push(format!(
                "No answer yet:{}",
                render_body(&context.screen, &message).trim_end()
            ));
        }
        for note in notes {
            context.print_note_over_progress(&note);
        }

        // The next poll detects a closed connection.
        let next_poll = Instant::now() + POLL_INTERVAL;
        let _ = timeout_at(
            rules.until.map_or(next_poll, |until| until.min(next_poll)),
            posted.link.events.next(),
        )
        .await;
    }
}

/// The current state of a question.
struct AskPollStatus {
    outcome: Outcome,
    stage: Stage,
    code: Option<Code>,
    expect: Option<Expect>,
    is_withdrawn: bool,
    /// Whether the person has discarded their agent's question.
    is_discarded: bool,
    task: Option<OneTask>,
    progress: QuestionProgress,
    /// Says whose computer keeps this device offline.
    silent_host: Option<String>,
    /// A share to ask instead.
    share: Option<SessionAddress>,
    /// A question from the recipient, which may be waiting too.
    crossing_question: Option<Ulid>,
    /// Whether the wait was too short for the obstacle to mean anything.
    is_too_early: bool,
}

async fn poll_status(
    posted: &SubmittedMessage<'_>,
    rules: AskWaitRules,
    started: Instant,
) -> Result<AskPollStatus, CliError> {
    let SubmittedMessage { link, key, result } = posted;
    let read_params = ReadItem { key: key.clone(), id: result.envelope_id };
    let (stage, code, waiting, sent_at, has_text) =
        match link.call::<call::ItemRead>(&read_params).await? {
            ItemRead::Sent { stage, code, waiting, history, message, .. } => {
                (stage, code, waiting, history.first().map(|step| step.at), message.is_some())
            }
            // Not expected: the id of a sent message never names a received one.
            ItemRead::Received { .. } => (result.stage, result.code, None, None, true),
        };
    let is_held = waiting == Some(Waiting::FOR_PERSON);
    let is_discarded = code == Some(Code::Declined)
        && crate::mail::waiting::is_discarded(link, result.envelope_id).await;
    // A task exists only once its request has left.
    let has_left =
        !is_held && !is_discarded && (result.waiting.is_none() || stage != Stage::Expired);
    let task = match result.task_id {
        Some(task_id) if has_left => {
            let get_task_params =
                Get { key: key.clone(), task_id, role: Some(TaskRole::Requester) };
            Some(link.call::<call::TaskGet>(&get_task_params).await?)
        }
        _ => None,
    };
    let state = task.as_ref().map(|found| found.task.status.state);
    let is_approved = stage == Stage::Held && outcome::is_approved(link, result.envelope_id).await;
    let is_late = stage == Stage::Replied
        && rules.is_open_ended()
        && outcome::is_answer_late(link, result.envelope_id).await;
    let seen = Seen {
        stage: match stage {
            _ if is_approved => Stage::Delivered,
            _ if is_late => Stage::Read,
            stage => stage,
        },
        task: state,
        present: true,
    };
    let outcome = Outcome::of(seen);
    let progress = QuestionProgress {
        needs_approval: outcome == Outcome::Held,
        is_approved,
        ..QuestionProgress::default()
    };
    let mut status = AskPollStatus {
        outcome,
        stage,
        code,
        expect: None,
        // A withdrawal erases the text, which a refusal leaves.
        is_withdrawn: code == Some(Code::Forbidden) && !has_text && may_be_withdrawn(posted).await,
        is_discarded,
        task,
        progress,
        silent_host: None,
        share: None,
        crossing_question: None,
        is_too_early: false,
    };
    if !matches!(outcome, Outcome::Pending | Outcome::Held) {
        return Ok(status);
    }

    if is_held {
        status.progress.obstacle = Some(AnswerObstacle::HeldForPerson);
        return Ok(status);
    }

    let contacts = link.call::<call::ContactsList>(&Nothing {}).await?;
    let recipient = contacts.entry(&result.to);
    let expect = recipient.and_then(|entry| entry.expect);
    let may_be_offline = expect == Some(Expect::Offline) || stage == Stage::Accepted;
    let is_offline = may_be_offline && link.is_offline().await;
    if is_offline {
        status.silent_host = link.describe_silent_host().await;
    }
    let waited_ms = u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX);
    let present = recipient.is_some() || result.recipient_may_be_new(stage, waited_ms);
    status.outcome = Outcome::of(Seen { present, ..seen });
    // The daemon makes no prediction for a reply that may wake its agent.
    status.expect = result.expect.and(expect);
    status.progress.obstacle = AnswerObstacle::of(seen.stage, expect, is_offline)
        .filter(|obstacle| !(is_late && *obstacle == AnswerObstacle::Stopped));
    if stage == Stage::Accepted
        && crate::mail::waiting::is_held_here(link, result.envelope_id).await
    {
        status.progress.obstacle = Some(AnswerObstacle::HeldByJudge);
        return Ok(status);
    }

    if state.is_none()
        && (progress.needs_approval
            || status.progress.obstacle.is_some_and(AnswerObstacle::keeps_question_unread))
    {
        status.share = contacts.alternative_share(&result.to).cloned();
    }
    if rules.ends_when_asked {
        status.crossing_question = find_crossing_question(posted, sent_at).await;
    }
    Ok(status)
}

/// Rules out a question whose text was never stored. An agent may not ask this.
async fn may_be_withdrawn(posted: &SubmittedMessage<'_>) -> bool {
    let question = MailboxItemRef(Reference::Whole(posted.result.envelope_id));
    !question
        .find_any_message(&posted.link)
        .await
        .is_ok_and(|found| found.kind != FoundKind::Withdrawn)
}

/// Returns only the question's id, so that the caller decides whether to read it.
async fn find_crossing_question(
    posted: &SubmittedMessage<'_>,
    sent_at: Option<Ms>,
) -> Option<Ulid> {
    let items = list_inbox(posted, true).await.ok()?;
    items.iter().find(|item| item.is_crossing_question(&posted.result, sent_at)).map(|item| item.id)
}

async fn list_inbox(
    posted: &SubmittedMessage<'_>,
    unread_only: bool,
) -> Result<Vec<InboxItem>, CliError> {
    let params = ListItems {
        key: posted.key.clone(),
        unread_only,
        limit: Count::clamped(u64::MAX),
        id_suffix: None,
        before: None,
        by_writing: false,
    };
    Ok(posted.link.call::<call::InboxList>(&params).await?.items)
}

async fn suggest_share(posted: &SubmittedMessage<'_>, share: &SessionAddress) -> String {
    let address = posted.link.fetch_display_names(share).await.format_address(share);
    format!("You can also ask their share: `messaging ask {address} TEXT`.")
}

/// Returns the reply to the question and marks it as read.
async fn read_reply(posted: &SubmittedMessage<'_>) -> Result<Option<ItemRead>, CliError> {
    let SubmittedMessage { link, key, result } = posted;
    let items = list_inbox(posted, false).await?;
    let Some(item) = items.into_iter().find(|item| item.reply_to == Some(result.envelope_id))
    else {
        return Ok(None);
    };
    link.call::<call::ItemRead>(&ReadItem { key: key.clone(), id: item.id }).await.map(Some)
}

pub(crate) fn parse_wait_duration(text: &str) -> Result<Duration, DurationError> {
    input::seconds(0, LONGEST)(text).map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_for_approval_moves_the_deadline() {
        let extended = |until, outcome, awaits_approval| {
            let mut rules = AskWaitRules {
                until,
                awaits_approval,
                ends_when_stalled: false,
                ends_when_asked: false,
                only_sends: false,
            };
            rules.extend_for(outcome);
            rules.until
        };

        let until = Some(Instant::now());
        assert!(extended(until, Outcome::Held, true) > until);
        assert_eq!(extended(until, Outcome::Held, false), until);
        assert_eq!(extended(until, Outcome::Pending, true), until);
        assert_eq!(extended(None, Outcome::Held, true), None);
    }
}
