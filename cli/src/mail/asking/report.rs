//! Reports how a question ended.
//! Spec: §8.4

use messaging_core::asked::Outcome;
use messaging_core::code::Code;
use messaging_core::jcs;
use messaging_ipc::call;
use messaging_ipc::methods::inbox::{ItemRead, ReadItem};
use messaging_ipc::shapes::Waiting;
use serde_json::{Value, json};

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::sending::missing_grant::missing_grant_remedy;
use crate::mail::sending::outcome::{self, is_share};
use crate::mail::sending::{JUDGE_REFUSAL_REMEDY, SubmittedMessage};
use crate::remedy;
use crate::terminal::render::message::{render_answer, render_received};
use crate::terminal::render::{CliOutput, task};

use super::progress::AnswerObstacle;
use super::{AskPollStatus, read_reply, suggest_share};

/// Where an answer goes once nobody waits for it.
const STAYS_OPEN: &str =
    "Next: the question stays open, and its answer will appear in `messaging status`.";

const CONTINUES: &str = "Next: `messaging reply TEXT` continues the conversation.";

/// Reports an open question whose answer nobody waits for.
pub(super) async fn build_sent_report(
    context: &CliContext,
    posted: &SubmittedMessage<'_>,
    key: Option<&str>,
    look: AskPollStatus,
) -> Result<CliOutput, CliError> {
    let obstacle = if look.is_too_early { None } else { look.progress.obstacle };
    let text =
        match obstacle.map(|obstacle| obstacle.describe(look.stage, look.silent_host.as_deref())) {
            Some(cause) => format!("The question waits: {cause}.\n"),
            None => "The question is on its way.\n".to_owned(),
        };
    let report = build_outcome_report(context, posted, key, look).await?;
    Ok(CliOutput::new(report.json, text)
        .with_note("Next: its answer will appear in `messaging status`."))
}

/// Builds the report of the outcome, as JSON and as text.
pub(super) async fn build_outcome_report(
    context: &CliContext,
    posted: &SubmittedMessage<'_>,
    key: Option<&str>,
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
        if obstacle == AnswerObstacle::HeldForPerson {
            set_field("waiting", json!(Waiting::FOR_PERSON));
        }
        if !look.is_too_early {
            reason_suffix +=
                &format!("; {}", obstacle.describe(look.stage, look.silent_host.as_deref()));
        }
    }
    if let Some(id) = look.crossing_question {
        set_field("question", json!(id));
        reason_suffix +=
            &format!("; it has asked you a question, so answer that first: `messaging read {id}`");
    }

    let repeat_hint = |when| {
        key.map_or_else(
            || STAYS_OPEN.to_owned(),
            |key| format!("Next: repeat the command with --key {key} {when}."),
        )
    };
    let mut exit_code = CliExitCode::Done;
    let mut note = None;
    let mut shows_task = false;
    let text = match look.outcome {
        Outcome::Reply => match &look.task {
            Some(found) => task::report_task(&context.screen, &names, found).text,
            None => {
                let answer = read_reply(posted).await?;
                set_field("answer", jcs::to_value(&answer).unwrap_or_default());
                match &answer {
                    Some(ItemRead::Received { item, message }) => {
                        crate::mail::last_read::record(context, item.id);
                        if message.is_automatic() {
                            set_field("automatic", json!(true));
                            // An automatic reply has the notice as its first part. The agent's own
                            // text, if there is any, is the second.
                            exit_code = if message.is_denial() {
                                CliExitCode::of(Code::Declined)
                            } else if message.parts().count() > 1 {
                                CliExitCode::Done
                            } else {
                                CliExitCode::WaitEnded
                            };
                        }
                        if context.prints_for_person()
                            && item.attachments == 0
                            && item.flags.is_empty()
                        {
                            note = (exit_code == CliExitCode::Done).then(|| CONTINUES.to_owned());
                            render_answer(&context.screen, &names, item, message)
                        } else {
                            render_received(context, &names, item, message)
                        }
                    }
                    _ => format!("answered by {recipient}; the answer is no longer in the inbox\n"),
                }
            }
        },
        Outcome::Pending => {
            exit_code = CliExitCode::WaitEnded;
            note = Some(repeat_hint("to keep waiting; nothing is sent twice"));
            format!("pending: no answer from {recipient} yet{reason_suffix}\n")
        }
        Outcome::Held => {
            exit_code = CliExitCode::WaitEnded;
            note = Some(repeat_hint("after they answer or allow the question"));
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
                note = Some(
                    "Next: do not resend. If they send a reason, it is in `messaging chat`."
                        .to_owned(),
                );
            }
            match (&look.task, look.code) {
                (Some(found), None) if found.task.status.state.is_terminal() => {
                    exit_code = CliExitCode::Failed;
                    shows_task = true;
                    task::report_task(&context.screen, &names, found).text
                }
                _ if look.is_discarded => {
                    set_field("discarded", json!(true));
                    note = Some(crate::mail::waiting::DISCARD_REMEDY.to_owned());
                    format!("ended: your person discarded the question to {recipient}\n")
                }
                _ if look.is_withdrawn => {
                    note = None;
                    format!("ended: the question to {recipient} was withdrawn on this device\n")
                }
                (_, Some(Code::Refused))
                    if posted.result.code == look.code
                        || outcome::is_refused_here(&posted.link, posted.result.envelope_id)
                            .await =>
                {
                    note = Some(JUDGE_REFUSAL_REMEDY.to_owned());
                    format!("ended: the judge on this device refused the question to {recipient}\n")
                }
                (_, Some(Code::Refused)) if is_share(&posted.link, &posted.result.to).await => {
                    note = Some(
                        "Next: ask its owner to list you with `messaging share --with`, or to \
                         check `messaging status` if they have."
                            .to_owned(),
                    );
                    format!(
                        "ended: {recipient} refused the question: a share answers only the people \
                         whom it lists, and whom its owner has not limited\n"
                    )
                }
                (_, Some(Code::UnknownSession)) if context.prints_for_person() => {
                    format!(
                        "ended: the question did not reach {recipient}, because that device has \
                         no such agent\n"
                    )
                }
                (_, Some(code @ (Code::NotMember | Code::UnknownDevice))) => {
                    note =
                        Some("Next: ask again, to reach their other or new devices. `messaging contact list` shows whom you can ask.".to_owned());
                    format!(
                        "ended: {recipient} cannot answer, because a device left or was removed: {code}\n"
                    )
                }
                (_, Some(code)) => {
                    if matches!(code, Code::Refused | Code::RequestRequired)
                        && let Some(remedy) =
                            missing_grant_remedy(&posted.link, &posted.result.to).await
                    {
                        note = Some(format!("Next: {remedy}"));
                    }
                    let refuser = names.with_person_name(&fetch_refuser(posted).await);
                    format!("ended: {refuser} refused the question: {code}\n")
                }
                (_, None) => format!("ended: {recipient} is gone and cannot answer\n"),
            }
        }
    };

    if let (Some(note), Some(share)) = (&mut note, &look.share) {
        *note += &format!("\n{}", suggest_share(posted, share).await);
    }

    // An answer and a task's report are laid out already.
    let is_prose = look.outcome != Outcome::Reply && !shows_task;
    let text = if is_prose { context.screen.wrap(&text) } else { text };
    let report = CliOutput { exit: exit_code, ..CliOutput::new(document, text) };
    Ok(match note {
        Some(note) => report.with_note(note),
        None => report,
    })
}

/// Returns the address that has refused a question. Each device of a colleague has a copy, and any may do so.
async fn fetch_refuser(posted: &SubmittedMessage<'_>) -> String {
    let params = ReadItem { key: posted.key.clone(), id: posted.result.envelope_id };
    match posted.link.call::<call::ItemRead>(&params).await {
        Ok(ItemRead::Sent { to, .. }) => to,
        _ => posted.result.to.clone(),
    }
}
