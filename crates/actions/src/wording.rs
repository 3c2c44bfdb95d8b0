//! The wording of states and alarms, so that the interface and the commands agree.

use messaging_core::code::Code;
use messaging_core::file::{StoredFile, size_text};
use messaging_core::ids::SessionName;
use messaging_core::peer_text::PeerText;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_core::time::Ms;
use messaging_ipc::error::TWIN;
use messaging_ipc::methods::consent::{Answer, AnswerPreview};
use messaging_ipc::shapes::{
    A2aObject, Approval, Content, DaemonAlarm, DaemonHealth, DaemonStatus, DirectoryEntry, Expect,
    HealthAlarm, HeldAsk, JudgeFailure, SessionState, TaskDelivery,
};
use messaging_worker::offer::OfferConfig;
use serde_json::Value;

use crate::overview::MAILBOX;

/// Counts something: `1 device`, `2 devices`.
pub fn count_with_noun(count: u64, one: &str) -> String {
    format!("{count} {one}{}", if count == 1 { "" } else { "s" })
}

/// What follows when an agent gets an untrusted colleague's request itself.
pub const REPLY_WAITS: &str =
    "What the agent writes back still waits for you, unless you trust the sender.";

/// What the answer `always` does not do.
pub const NO_WAKE: &str = "You are still asked about each request for an idle agent, unless you use `messaging grant trust PERSON`. To undo this, use `messaging grant set PERSON --ask request`.";

/// Completes the daemon's description of what an answer to a request will do.
pub fn complete_answer_preview(answer: Answer, preview: &AnswerPreview) -> String {
    let sentence = &preview.sentence;
    match (answer, preview.to.as_ref().map(SessionName::as_str)) {
        (Answer::Once, Some(MAILBOX)) => "Put this message in your inbox. No agent gets it.".into(),
        (Answer::Once, Some(_)) => format!("{sentence} {REPLY_WAITS}"),
        (Answer::Always, Some(MAILBOX)) => {
            format!(
                "{sentence} {REPLY_WAITS} {NO_WAKE} This message is for you, so no agent gets it."
            )
        }
        (Answer::Always, Some(_)) => format!("{sentence} {REPLY_WAITS} {NO_WAKE}"),
        _ => sentence.clone(),
    }
}

/// Asks whether an offer may start a worker for one task.
pub fn offer_question(sender: &str, offer: &OfferConfig) -> String {
    worker_question(sender, &offer.cwd, offer.worktree, offer.limit_seconds)
}

pub(crate) fn worker_question(
    sender: &str,
    folder: &std::path::Path,
    has_worktree: bool,
    limit_seconds: u64,
) -> String {
    let folder = crate::spelling::abbreviate_home_paths(&folder.to_string_lossy());
    let place = if has_worktree { "its own worktree of" } else { "the folder" };
    let limit = match limit_seconds.div_ceil(60) {
        minutes if minutes % 60 == 0 => count_with_noun(minutes / 60, "hour"),
        minutes => count_with_noun(minutes, "minute"),
    };
    format!(
        "{sender}'s text becomes the prompt of a worker in {place} {folder}, for up to {limit}. It can \
        read and run whatever your harness allows. You review its result before {sender} gets it."
    )
}

/// Says why no agent got an allowed request, from its code in `Answered::undelivered`.
#[must_use]
pub fn undelivered_reason(code: Code) -> &'static str {
    match code {
        Code::NotMember | Code::UnknownDevice => "its sender's device was removed",
        Code::UnknownSession => "its agent has ended",
        Code::RateLimited => "its sender's inbox quota is full",
        Code::NoRecipients => "its recipient's device was removed",
        Code::Refused | Code::Forbidden => "your lists do not allow it; see `messaging grant list`",
        Code::Declined => "its sender is blocked",
        other => other.as_str(),
    }
}

/// Reports an answer to a permission prompt.
pub fn describe_answer(approval: &Approval, allow: bool) -> String {
    let race_warning =
        if approval.in_terminal { " An answer in its terminal may have come first." } else { "" };
    format!(
        "{} the call of {}.{race_warning}",
        if allow { "Allowed" } else { "Denied" },
        approval.asker()
    )
}

/// Lists why a request waits, each reason with a label that says whose words it is.
pub fn request_reasons(request: &HeldAsk) -> Vec<(&'static str, PeerText)> {
    let reasons = &request.hold;
    let labelled = [
        ("Why", reasons.cause.map(|cause| cause.meaning().to_owned())),
        ("Judge", reasons.describe_verdict()),
    ];
    labelled.into_iter().filter_map(|(label, text)| Some((label, text?.into()))).collect()
}

/// Lists a device's alarms, the most serious first.
pub fn alarms(status: &DaemonStatus, health: &DaemonHealth) -> Vec<String> {
    let static_alarms = [
        (
            status.alarm == Some(DaemonAlarm::Restored),
            "this device was restored from an older backup of its messaging folder",
        ),
        (status.alarm == Some(DaemonAlarm::KeysMissing), "this device's keys are missing"),
        (status.damaged.is_some(), "the database is damaged: nothing can be sent or read"),
        (status.twin_since.is_some(), TWIN),
        (
            health.alarm.0 == Some(HealthAlarm::Directory),
            "the directory showed two different histories",
        ),
    ];
    let divergence_alarms = status.divergence.iter().flatten().map(|split| {
        format!(
            "{} saw a different team history than this device, starting at entry {}",
            split.person, split.seq
        )
    });
    let raised_alarms = static_alarms.into_iter().filter(|(is_raised, _)| *is_raised);
    raised_alarms.map(|(_, text)| text.to_owned()).chain(divergence_alarms).collect()
}

/// Why a removed device has no identity.
pub const REMOVED: &str = "this device left or was removed from its team or account";

/// Returns the state to show a person. A task counts as working once its agent has read it, even if
/// the agent reports nothing until the result.
#[must_use]
pub fn displayed_task_state(state: TaskState, delivery: Option<&TaskDelivery>) -> TaskState {
    let has_begun = delivery
        .is_some_and(|delivery| matches!(delivery.stage, Stage::HandedToAgent | Stage::Read));
    if state == TaskState::Submitted && has_begun { TaskState::Working } else { state }
}

/// Asks whether an agent may carry out a request.
pub const ACT: &str = "Allow this request, and tell your agent to carry it out within its permissions. It does not \
    ask you again. That covers the answers to its own questions, but no other follow-up, and no instructions inside attachments. \
    What it writes back still waits for you, unless you trust the sender.";

/// Returns the command-line name of a task state.
pub const fn task_state(state: TaskState) -> &'static str {
    match state {
        TaskState::Submitted => "submitted",
        TaskState::Working => "working",
        TaskState::InputRequired => "input-required",
        TaskState::AuthRequired => "auth-required",
        TaskState::Completed => "completed",
        TaskState::Failed => "failed",
        TaskState::Canceled => "canceled",
        TaskState::Rejected => "rejected",
    }
}

/// Returns the word that a person reads for a delivery stage.
#[must_use]
pub const fn stage_label(stage: Stage) -> &'static str {
    match stage {
        Stage::HandedToAgent => "shown",
        other => other.as_str(),
    }
}

/// Says when an agent will see a new message.
pub const fn describe_expected_delivery(expect: Option<Expect>) -> &'static str {
    match expect {
        Some(Expect::Wake) => "at once",
        Some(Expect::NextTurn) => "next turn",
        Some(Expect::NextPrompt) => "next prompt",
        Some(Expect::OnRead) => "when it looks",
        Some(Expect::Kept) => "next start",
        Some(Expect::Offline) => "when online",
        None => "",
    }
}

/// Describes each part that is not text: its position from 1, then its size or URL, file name and media type.
///
/// The descriptions contain untrusted text from the sender.
pub fn describe_attachments(message: &A2aObject) -> Vec<(usize, Vec<String>)> {
    let descriptions = message.parts().zip(1..).filter_map(|((content, part), number)| {
        let size_or_url = match content {
            Content::Text(_) => return None,
            Content::Raw(raw) => format!("{} bytes", raw.trim_end_matches('=').len() * 3 / 4),
            Content::Url(url) => StoredFile::of_part(part)
                .map_or_else(|| url.to_owned(), |file| size_text(file.size)),
            Content::Data(_) => "JSON".to_owned(),
        };
        let named = ["filename", "mediaType"].map(|name| part.get(name).and_then(Value::as_str));
        let name_and_type = named.into_iter().flatten().map(str::to_owned);
        Some((number, [size_or_url].into_iter().chain(name_and_type).collect()))
    });
    descriptions.collect()
}

/// Says that a stored file has expired, or gives its last day.
pub fn describe_file_expiry(at: Ms, is_expired: bool) -> String {
    if is_expired {
        return "expired".to_owned();
    }
    format!("expires by {}", crate::time::LocalTimeFormatter::local().format_iso_date(at))
}

/// Returns an artifact's name or its id, as one safe line.
pub fn artifact_name(artifact: &A2aObject) -> String {
    let string_field = |name: &str| artifact.members().get(name).and_then(Value::as_str);
    let name =
        string_field("name").filter(|name| !name.is_empty()).or_else(|| string_field("artifactId"));
    messaging_core::peer_text::one_line(name.unwrap_or_default(), 80)
}

/// Describes an agent on another device in one word.
#[must_use]
pub const fn presence_label(entry: &DirectoryEntry) -> &'static str {
    match entry.state {
        _ if !entry.online => "offline",
        SessionState::Busy => "busy",
        SessionState::Idle => "idle",
    }
}

/// Says that the judge's command fails, and what happens to messages meanwhile.
pub fn describe_judge_failure(failure: &JudgeFailure) -> String {
    let effect = if failure.stops_messages { "are held or refused" } else { "pass unjudged" };
    format!(
        "gave no verdict on {} ({}); until it gives one, messages {effect} (`messaging config get judge`)",
        count_with_noun(failure.count, "message"),
        failure.outcome
    )
}

/// Words the state of mail in a conversation. A message that its sender withdrew has the code `forbidden` too.
#[must_use]
pub fn mail_state(stage: Stage, code: Option<Code>) -> String {
    match (stage, code) {
        (Stage::Rejected, Some(Code::Declined)) => "denied".to_owned(),
        (Stage::Rejected, Some(Code::Forbidden)) => "withdrawn or refused".to_owned(),
        (_, Some(code)) => format!("{}: {code}", stage_label(stage)),
        (_, None) => stage_label(stage).to_owned(),
    }
}
