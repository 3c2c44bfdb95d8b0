//! `messaging ask`.
//! Spec: §8.2 "msg.send", §8.4

mod progress;

use std::cell::Cell;
use std::path::PathBuf;
use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::asked::{Outcome, Seen};
use messaging_core::code::Code;
use messaging_core::ids::{Reference, SessionAddress, SessionName, Ulid};
use messaging_core::input::{self, DurationError};
use messaging_core::stage::Stage;
use messaging_core::time::Ms;
use messaging_core::{b64, jcs, random};
use messaging_ipc::current::call;
use messaging_ipc::deletion::FoundKind;
use messaging_ipc::params::inbox::{ListItems, ReadItem};
use messaging_ipc::params::task::Get;
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::results::inbox::ItemRead;
use messaging_ipc::results::task::OneTask;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{Expect, InboxItem, TaskRole};
use messaging_runtime::entropy::SystemRandom;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use self::progress::{AnswerObstacle, QuestionProgress};
use crate::address::CliRecipient;
use crate::body::{self, TextPurpose};
use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::item::MailboxItemRef;
use crate::mailbox::CliMailbox;
use crate::render::message::render_received;
use crate::render::{CliOutput, task};
use crate::sending::missing_grant::missing_grant_remedy;
use crate::sending::outcome::{self, is_share, recipient_advice};
use crate::sending::{JUDGE_REFUSAL_REMEDY, MailOrTask, MessageArgs, SubmittedMessage};
use crate::{complete, remedy};

/// Ask an agent a question and wait for the answer
///
/// Prints the answer and marks it as read. If the agent ends its turn without replying, even after a reminder, you get an
/// automatic notice instead, with the agent's last text if it is your own. Other outcomes are `expired`, `ended` (the question was refused, or the
/// agent is gone), `held` (waiting for the other person's approval) and `pending` (the wait timed out). To keep
/// waiting, repeat the command with the same text and the --key that is printed: nothing is sent twice.
///
/// In a terminal or an agent's shell, the wait also ends if the agent asks you a question. Without --wait, it ends there
/// if the agent is not running or a device is offline.
///
/// Examples:
///   messaging ask bob/api "Which port does the test server use?"
///   messaging ask bob/api "Which port does the test server use?" --wait 10s --key port
///   messaging ask bob/api "Count the open files." --task
///
/// See also: messaging send, messaging task show, messaging inbox
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AskArgs {
    /// Agent to ask: your <agent>[@device], the harness of your only such agent, or <person>/<agent>
    #[arg(value_name = "ADDRESS", add = ArgValueCompleter::new(complete::recipients))]
    to: String,
    /// Question text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// Add standard input to the text
    #[arg(long)]
    stdin: bool,
    /// Wait this long for the answer, such as 90s or 20m [default: --timeout, else 50s, which in a terminal start after the approval]
    #[arg(long, value_name = "TIME", value_parser = parse_wait_duration)]
    wait: Option<Duration>,
    /// Send the question as a task, and wait for its result
    #[arg(long)]
    task: bool,
    /// Keep the agent from ending its turn until it has replied, if its person trusts you
    #[arg(long)]
    require_reply: bool,
    /// Attach a file (up to 8)
    #[arg(short, long, value_name = "PATH")]
    file: Vec<PathBuf>,
    /// Set an idempotency key; reuse an earlier key to keep waiting without resending
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Send from this mailbox [default: cli]
    #[arg(long = "as", value_name = "NAME", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: Option<SessionName>,
}

const WAITING: &str = "waiting for the answer";

/// The default wait, in seconds.
const WAIT: u64 = 50;
/// The longest wait, in seconds: a year.
const LONGEST: u64 = 31_536_000;
/// The polling interval. It limits the delay when an event arrives between a poll and the wait.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How long to wait for the daemon to restart.
const RESTART: Duration = Duration::from_secs(5);

/// How long a stalled question is still awaited, because a device may just be reconnecting.
const STALL_GRACE: Duration = Duration::from_secs(4);

/// What changes the length of a wait. A script's wait has none of these.
#[derive(Clone, Copy)]
struct AskWaitRules {
    /// The time starts again while the question waits for approval.
    awaits_approval: bool,
    ends_when_stalled: bool,
    ends_when_asked: bool,
}

/// The current state of a question.
struct AskPollStatus {
    outcome: Outcome,
    stage: Stage,
    code: Option<Code>,
    is_withdrawn: bool,
    task: Option<OneTask>,
    progress: QuestionProgress,
    /// A share to ask instead.
    share: Option<SessionAddress>,
    /// A question from the recipient, which may be waiting too.
    crossing_question: Option<Ulid>,
}

impl AskArgs {
    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.stdin {
            self.text =
                Some(body::with_stdin(context, self.text, TextPurpose::AgentMessage).await?);
        }
        let timeout = Duration::from_secs(context.globals.timeout.unwrap_or(WAIT));
        let deadline = Instant::now() + self.wait.unwrap_or(timeout);
        let is_agent = context.caller().is_agent();
        let is_person = context.screen.tty && !context.globals.json && !is_agent;
        let has_default_wait = self.wait.is_none() && context.globals.timeout.is_none();
        let rules = AskWaitRules {
            awaits_approval: is_person && has_default_wait,
            ends_when_stalled: (is_person || is_agent) && has_default_wait,
            ends_when_asked: is_person || is_agent,
        };
        let recipient = CliRecipient::parse_agent(context, &self.to).await?;
        if !recipient.is_agent() {
            return Err(CliError::usage(
                "only an agent can be asked, but the address is a person or a channel",
                "name an agent, as in me/api or bob/api; `messaging contact list` lists them.",
            ));
        }
        let generate_key =
            || format!("ask-{}", b64::encode(&random::bytes::<9>(&mut SystemRandom)));
        let idempotency_key = self.key.unwrap_or_else(generate_key);
        let purpose =
            if self.task { MailOrTask::Task { on_behalf: None } } else { MailOrTask::Mail };
        let mailbox = CliMailbox::of(context, self.mailbox.as_ref())?;
        let question_args = MessageArgs::question(
            self.to,
            self.text,
            self.file,
            Some(idempotency_key.clone()),
            self.mailbox,
        )
        .with_required_reply(self.require_reply);
        let mut submitted_message =
            question_args.submit_to_agent(context, recipient, purpose, true).await?;
        if let Some(advice) =
            recipient_advice(&submitted_message.link, &submitted_message.result).await
        {
            context.print_note(&advice);
        }
        if let Some((waits, delay)) = crate::waiting::deferral_after_send(
            &submitted_message.link,
            submitted_message.result.envelope_id,
        )
        .await
        {
            context.print_note(&crate::waiting::describe_delay(&context.screen, &waits, delay));
        }

        let label = Cell::new(WAITING);
        let answer_future =
            await_answer(context, &mailbox, &mut submitted_message, deadline, rules, &label);
        let report_result =
            match context.with_dynamic_progress(|| label.get().to_owned(), answer_future).await {
                Ok(look) => {
                    build_outcome_report(context, &submitted_message, &idempotency_key, look).await
                }
                Err(fault) => Err(fault),
            };
        report_result.map_err(|fault| {
            let message = format!("the question was sent, but waiting failed: {}", fault.message);
            let remedy = format!(
                "{} Then repeat the command with --key {idempotency_key}; nothing is sent twice.",
                fault.remedy
            );
            CliError { message: message.into(), ..fault }.with_remedy(remedy)
        })
    }
}

/// Polls after each event, and periodically, until the question has a final outcome or the deadline
/// passes. Prints each change, and keeps the spinner's `label` true.
async fn await_answer<'a>(
    context: &'a CliContext,
    mailbox: &CliMailbox,
    posted: &mut SubmittedMessage<'a>,
    mut until: Instant,
    rules: AskWaitRules,
    label: &Cell<&'static str>,
) -> Result<AskPollStatus, CliError> {
    let mut shown = QuestionProgress::default();
    let mut has_named_share = false;
    let mut stalled_since = None;
    // Allow one reconnect per successful poll, so that a daemon that keeps failing ends the wait.
    let mut may_reconnect = true;
    loop {
        let status = match poll_status(posted, rules).await {
            Err(fault) if fault.is_daemon_unavailable() && may_reconnect => {
                may_reconnect = false;
                posted.link = timeout_at(Instant::now() + RESTART, context.connect_again())
                    .await
                    .map_err(|_| fault)??;
                let mailbox_key = mailbox.open(&posted.link).await?;
                posted.link.call::<call::EventsSubscribe>(&KeyOnly { key: mailbox_key }).await?;
                continue;
            }
            look => look?,
        };
        may_reconnect = true;
        until = deadline(until, status.outcome, rules.awaits_approval);
        let is_stalled = rules.ends_when_stalled && status.progress.is_stalled();
        stalled_since = is_stalled.then(|| stalled_since.unwrap_or_else(Instant::now));
        if !matches!(status.outcome, Outcome::Pending | Outcome::Held)
            || status.crossing_question.is_some()
            || stalled_since.is_some_and(|since| since.elapsed() >= STALL_GRACE)
            || Instant::now() >= until
        {
            return Ok(status);
        }

        let mut notes = status.progress.describe_changes(shown, status.stage);
        if let Some(share) = &status.share
            && !is_stalled
            && !has_named_share
        {
            has_named_share = true;
            notes.push(suggest_share(posted, share).await);
        }
        for note in notes {
            context.print_note_over_progress(&note);
        }
        shown = status.progress;
        label.set(if shown.needs_approval { "waiting for approval" } else { WAITING });

        // The next poll detects a closed connection.
        let _ =
            timeout_at(until.min(Instant::now() + POLL_INTERVAL), posted.link.events.next()).await;
    }
}

fn deadline(until: Instant, outcome: Outcome, awaits_approval: bool) -> Instant {
    if awaits_approval && outcome == Outcome::Held {
        Instant::now() + Duration::from_secs(WAIT)
    } else {
        until
    }
}

async fn poll_status(
    posted: &SubmittedMessage<'_>,
    rules: AskWaitRules,
) -> Result<AskPollStatus, CliError> {
    let SubmittedMessage { link, key, result } = posted;
    let read_params = ReadItem { key: key.clone(), id: result.envelope_id };
    let (stage, code, sent_at, has_text) = match link.call::<call::ItemRead>(&read_params).await? {
        ItemRead::Sent { stage, code, history, message, .. } => {
            (stage, code, history.first().map(|step| step.at), message.is_some())
        }
        // Not expected: the id of a sent message never names a received one.
        ItemRead::Received { .. } => (result.stage, result.code, None, true),
    };
    let task = match result.task_id {
        Some(task_id) => {
            let get_task_params =
                Get { key: key.clone(), task_id, role: Some(TaskRole::Requester) };
            Some(link.call::<call::TaskGet>(&get_task_params).await?)
        }
        None => None,
    };
    let state = task.as_ref().map(|found| found.task.status.state);
    let is_approved = stage == Stage::Held && outcome::is_approved(link, result.envelope_id).await;
    let seen = Seen {
        stage: if is_approved { Stage::Delivered } else { stage },
        task: state,
        present: true,
    };
    let outcome = Outcome::of(seen);
    let progress =
        QuestionProgress { needs_approval: outcome == Outcome::Held, is_approved, obstacle: None };
    let mut status = AskPollStatus {
        outcome,
        stage,
        code,
        // A withdrawal erases the text, which a refusal leaves.
        is_withdrawn: code == Some(Code::Forbidden) && !has_text && may_be_withdrawn(posted).await,
        task,
        progress,
        share: None,
        crossing_question: None,
    };
    if !matches!(outcome, Outcome::Pending | Outcome::Held) {
        return Ok(status);
    }

    let contacts = link.call::<call::ContactsList>(&Nothing {}).await?;
    let recipient = contacts.entry(&result.to);
    let expect = recipient.and_then(|entry| entry.expect);
    let may_be_offline = expect == Some(Expect::Offline) || stage == Stage::Accepted;
    let is_offline = may_be_offline && link.is_offline().await;
    status.outcome = Outcome::of(Seen { present: recipient.is_some(), ..seen });
    status.progress.obstacle = AnswerObstacle::of(stage, expect, is_offline);
    if stage == Stage::Accepted && crate::waiting::is_held_here(link, result.envelope_id).await {
        status.progress.obstacle = Some(AnswerObstacle::HeldByJudge);
        return Ok(status);
    }

    if state.is_none() && (progress.needs_approval || status.progress.obstacle.is_some()) {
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

/// Returns only the question's id, because reading its text may start a guard.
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
        before: None,
    };
    Ok(posted.link.call::<call::InboxList>(&params).await?.items)
}

async fn suggest_share(posted: &SubmittedMessage<'_>, share: &SessionAddress) -> String {
    let address = posted.link.fetch_display_names(share).await.format_address(share);
    format!("You can also ask their share: `messaging ask {address} TEXT`.")
}

/// Builds the report of the outcome, as JSON and as text.
async fn build_outcome_report(
    context: &CliContext,
    posted: &SubmittedMessage<'_>,
    key: &str,
    look: AskPollStatus,
) -> Result<CliOutput, CliError> {
    let names = posted
        .link
        .fetch_display_names(&(&posted.result.to, &look.task.as_ref().map(|found| &found.task)))
        .await;
    let recipient = &names.with_person_name(&posted.result.to);
    let mut document = json!({
        "outcome": look.outcome.as_str(), "id": posted.result.envelope_id, "to": posted.result.to, "stage": look.stage, "key": key,
    });
    let mut set_field = |name: &str, value: Value| document[name] = value;
    if let Some(code) = look.code {
        set_field("code", json!(code));
    }
    if let Some(found) = &look.task {
        set_field("task", jcs::to_value(&found.task).unwrap_or_default());
    }

    if look.progress.is_approved {
        set_field("approved", json!(true));
    }
    if let Some(share) = &look.share {
        set_field("share", json!(share));
    }

    let mut reason_suffix = String::new();
    if let Some(obstacle) = look.progress.obstacle {
        set_field("obstacle", json!(obstacle.as_str()));
        reason_suffix += &format!("; {}", obstacle.describe(look.stage));
    }
    if let Some(id) = look.crossing_question {
        set_field("question", json!(id));
        reason_suffix +=
            &format!("; it has asked you a question, so answer that first: `messaging read {id}`");
    }

    let mut exit_code = CliExitCode::Done;
    let mut note = None;
    let text = match look.outcome {
        Outcome::Reply => match &look.task {
            Some(found) => task::report_task(&context.screen, &names, found).text,
            None => {
                let answer = read_reply(posted).await?;
                set_field("answer", jcs::to_value(&answer).unwrap_or_default());
                match &answer {
                    Some(ItemRead::Received { item, message }) => {
                        if message.is_automatic() {
                            set_field("automatic", json!(true));
                            // An automatic reply has the notice as its first part. The agent's own
                            // text, if there is any, is the second.
                            exit_code = if message.parts().count() > 1 {
                                CliExitCode::Done
                            } else {
                                CliExitCode::WaitEnded
                            };
                        }
                        render_received(context, &names, item, message)
                    }
                    _ => format!("answered by {recipient}; the answer is no longer in the inbox\n"),
                }
            }
        },
        Outcome::Pending => {
            exit_code = CliExitCode::WaitEnded;
            note = Some(format!(
                "Next: repeat the command with --key {key} to keep waiting; nothing is sent twice."
            ));
            format!("pending: no answer from {recipient} yet{reason_suffix}\n")
        }
        Outcome::Held => {
            exit_code = CliExitCode::WaitEnded;
            note = Some(format!(
                "Next: repeat the command with --key {key} after they approve the question."
            ));
            format!("held: waiting for approval from the owner of {recipient}{reason_suffix}\n")
        }
        Outcome::Expired => {
            exit_code = CliExitCode::Failed;
            format!("expired: {recipient} did not confirm the question in time\n")
        }
        Outcome::Ended => {
            exit_code = look.code.map_or(CliExitCode::NotFound, CliExitCode::of);
            note = look.code.map(|code| format!("Next: {}", remedy::for_rejected_message(code)));
            if look.code == Some(Code::Declined) && !context.caller().is_agent() {
                note = note.map(|note| note + " If they send a reason, it is in `messaging chat`.");
            }
            match (&look.task, look.code) {
                (Some(found), None) if found.task.status.state.is_terminal() => {
                    exit_code = CliExitCode::Failed;
                    task::report_task(&context.screen, &names, found).text
                }
                _ if look.is_withdrawn => {
                    note = None;
                    format!("ended: the question to {recipient} was withdrawn on this device\n")
                }
                // A refusal in the send's own result must come from this device, because the
                // recipient's refusal arrives later, as a receipt.
                _ if posted.result.code == Some(Code::Refused) => {
                    note = Some(JUDGE_REFUSAL_REMEDY.to_owned());
                    format!("ended: the judge on this device refused the question to {recipient}\n")
                }
                (_, Some(Code::Refused)) if is_share(&posted.link, &posted.result.to).await => {
                    note = Some(
                        "Next: ask its owner to list you with `messaging share --with`, or to check `messaging status` if they have.".to_owned(),
                    );
                    format!(
                        "ended: {recipient} refused the question: a share answers only the people whom it lists, and whom its owner has not limited\n"
                    )
                }
                (_, Some(code)) => {
                    if matches!(code, Code::Refused | Code::RequestRequired)
                        && let Some(remedy) =
                            missing_grant_remedy(&posted.link, &posted.result.to).await
                    {
                        note = Some(format!("Next: {remedy}"));
                    }
                    format!("ended: {recipient} refused the question: {code}\n")
                }
                (_, None) => format!("ended: {recipient} is gone and cannot answer\n"),
            }
        }
    };

    if let (Some(note), Some(share)) = (&mut note, &look.share) {
        *note += &format!("\n{}", suggest_share(posted, share).await);
    }

    let report = CliOutput { exit: exit_code, ..CliOutput::new(document, text) };
    Ok(match note {
        Some(note) => report.with_note(note),
        None => report,
    })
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

fn parse_wait_duration(text: &str) -> Result<Duration, DurationError> {
    input::seconds(0, LONGEST)(text).map(Duration::from_secs)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_wait_for_approval_moves_the_deadline() {
        let until = Instant::now();
        assert!(deadline(until, Outcome::Held, true) > until);
        assert_eq!(deadline(until, Outcome::Held, false), until);
        assert_eq!(deadline(until, Outcome::Pending, true), until);
    }

    #[test]
    fn wait_duration_parses_to_seconds_and_has_a_maximum() {
        assert_eq!(parse_wait_duration("20m"), Ok(Duration::from_secs(1_200)));
        assert_eq!(parse_wait_duration("0"), Ok(Duration::ZERO));
        for bad in ["400d", "", "s", "-1"] {
            assert!(parse_wait_duration(bad).is_err(), "{bad}");
        }
    }
}
