//! `messaging allow` and `messaging deny`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_ipc::current::call;
use messaging_ipc::latest::{ListRequests, RequestView};
use messaging_ipc::params::consent::Answer;

use super::answer::{ApprovalKind, RequestAnswerOptions, RequestSelectionArgs};
use super::{conversation, sender};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::item::PendingRequestRef;
use crate::render::CliOutput;
use crate::{candidates, complete};

/// Allow a colleague's question or task, or your agent's tool call
///
/// The command shows the whole request, and asks you to confirm. If only one request is waiting, you can leave out the id.
///
/// Your agent answers under a guard that is best effort, so allowing a request may show its sender anything that this agent
/// can read. `messaging answer` and --fresh do not depend on the guard. You are also asked whether to allow up to 10 follow-up questions in the next hour.
///
/// In a script, pass the id and --yes. With --yes or --json, follow-up questions are not included.
///
/// Examples:
///   messaging allow
///   messaging allow --fresh
///   messaging allow 3C4D --always
///   messaging allow 3C4D --answer 2
///
/// See also: messaging deny, messaging request
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AllowArgs {
    /// Request id, its last four or more characters, or the person or agent that asks [default in a terminal: the only request]
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: Option<String>,
    /// Let your agent do what the message asks, such as editing files; also works on a message that you have already allowed
    #[arg(long, conflicts_with = "answers")]
    act: bool,
    /// Answer from a new conversation that can only read the last commit; your running agent never sees the question
    #[arg(long, conflicts_with_all = ["always", "act", "answers"])]
    fresh: bool,
    /// Also let this person's later requests reach an agent that is working (an idle one still waits for you), or let a worker repeat this exact tool call
    #[arg(long, conflicts_with_all = ["act", "answers"])]
    always: bool,
    /// When your agent asks you a question, answer with option numbers or your own words; repeat for each question
    #[arg(long = "answer", value_name = "TEXT", allow_hyphen_values = true, requires = "id")]
    answers: Vec<String>,
    /// Remove the passages that the judge flagged, and deliver the rest of the message
    #[arg(long, conflicts_with_all = ["always", "act", "answers", "fresh"])]
    redacted: bool,

    /// Release all the messages and tasks that have waited since you restored a backup
    #[arg(long, conflicts_with_all = ["id", "always", "act", "answers", "fresh", "redacted"])]
    restored: bool,
}

/// Deny a request, or take back your approval of one
///
/// After you deny a request that you had allowed, your agent can neither read more of it nor answer it, and its follow-ups end.
///
/// In an agent's shell, it can only end that agent's own conversations.
///
/// Examples:
///   messaging deny
///   messaging deny 3C4D "Use the staging database."
///
/// See also: messaging allow, messaging request block
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DenyArgs {
    /// Request id, its last four or more characters, or the person or agent that asks [default in a terminal: the only request]
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: Option<String>,
    /// Why: for the model, or for the sender if you agree to send it
    #[arg(value_name = "REASON")]
    reason: Option<String>,

    /// Deny all the messages and tasks that have waited since you restored a backup
    #[arg(long, conflicts_with_all = ["id", "reason"])]
    restored: bool,
}

impl AllowArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
    ) -> Result<CliOutput, CliError> {
        if self.restored {
            return super::restored::answer(context, Answer::Once).await;
        }

        let link = context.connect().await?;
        let typed_request_ref =
            self.id.as_deref().and_then(|text| text.trim().parse::<PendingRequestRef>().ok());
        let id = given_or_only_request(
            context,
            &link,
            match (self.act, self.fresh) {
                (true, _) => "allow --act",
                (_, true) => "allow --fresh",
                _ if self.always => "allow --always",
                _ if self.redacted => "allow --redacted",
                _ => "allow",
            },
            self.id,
        )
        .await?;
        if self.fresh {
            return super::fresh::allow(context, &link, &id).await;
        }

        let answer = match id.find_request(&link).await {
            Ok(RequestView::Contact { .. } | RequestView::Suggestion { .. }) => Answer::Accept,
            _ if self.always => Answer::Always,
            _ => Answer::Once,
        };

        let approval = if self.act {
            ApprovalKind::Act
        } else if self.redacted {
            ApprovalKind::Redacted
        } else {
            ApprovalKind::Plain
        };
        let answer_options = RequestAnswerOptions {
            approval,
            answers: self.answers,
            shows: true,
            is_unnamed: typed_request_ref.as_ref() != Some(&id),
            reason: None,
        };
        RequestSelectionArgs { id, all: false }.answer(context, answer, answer_options).await
    }
}

impl DenyArgs {
    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
    ) -> Result<CliOutput, CliError> {
        if self.restored {
            return super::restored::answer(context, Answer::Decline).await;
        }

        let (id, reason) = match (self.id, self.reason) {
            (Some(words), None) if words.trim().contains(' ') => (None, Some(words)),
            given => given,
        };

        let link = context.connect().await?;
        if context.caller().is_agent() {
            return conversation::end_own(context, &link, id.as_deref()).await;
        }
        if let Some(output) = conversation::end_named(context, &link, id.as_deref()).await? {
            return Ok(match reason {
                Some(_) => {
                    output.with_note("Your reason was not sent. To explain, use `messaging send`.")
                }
                None => output,
            });
        }

        if id.is_none()
            && let Some(output) = take_back_only_approval(context, &link).await?
        {
            return Ok(output);
        }
        // The person may mean a request that they had allowed, and not know of this one.
        let typed_request_ref = id.as_deref().and_then(|text| text.trim().parse().ok());
        let id = given_or_only_request(context, &link, "deny", id).await?;
        let shows = typed_request_ref.as_ref() != Some(&id)
            && !context.globals.yes
            && crate::prompt::can_ask();
        let answer_options =
            RequestAnswerOptions { reason, shows, ..RequestAnswerOptions::default() };
        RequestSelectionArgs { id, all: false }
            .answer(context, Answer::Decline, answer_options)
            .await
    }
}

/// Offers to take back the only approval, if no request is waiting.
async fn take_back_only_approval(
    context: &CliContext,
    link: &DaemonLink<'_>,
) -> Result<Option<CliOutput>, CliError> {
    if context.globals.yes
        || !crate::prompt::can_ask()
        || !link.approvals().await.approvals.is_empty()
        || !link.call::<call::RequestList>(&ListRequests::WAITING).await?.requests.is_empty()
    {
        return Ok(None);
    }
    let allowed = conversation::list_allowed(link).await;
    let Some((_, description)) = allowed.first() else { return Ok(None) };

    let question = format!("Take back your approval for {}", crate::render::safe_line(description));
    let id = candidates::single_candidate("deny", "no request is waiting", allowed)?;
    if !context.confirm(&question).await? {
        return Ok(Some(CliOutput::declined()));
    }
    conversation::end_named(context, link, Some(id.as_str())).await
}

/// Returns the given id, or that of the only request, or the only one of the named agent or person.
async fn given_or_only_request(
    context: &CliContext,
    link: &DaemonLink<'_>,
    verb: &str,
    id: Option<String>,
) -> Result<PendingRequestRef, CliError> {
    let mut prompts = link.approvals().await.approvals;
    if let Some(text) = id.as_deref().map(str::trim) {
        // An id wins, so that no agent can take another's answer by its name.
        let parsed_ref = text.parse::<PendingRequestRef>();
        let is_id = match &parsed_ref {
            Ok(parsed_ref) => {
                parsed_ref.find_approval(link).await?.is_some()
                    || parsed_ref.find_request(link).await.is_ok()
            }
            Err(_) => false,
        };
        prompts.retain(|prompt| !is_id && prompt.asker().eq_ignore_ascii_case(text));
        if prompts.is_empty() {
            if !is_id && let Some(id) = sender::only_request_from(context, link, verb, text).await?
            {
                return Ok(id.into());
            }
            let why = "no request has that id, or comes from that agent or person";
            return parsed_ref.map_err(|_| {
                CliError::new(Code::NotFound, why).with_remedy("see `messaging status`.")
            });
        }
    }

    if context.globals.yes {
        let why = "--yes needs the id, because another request may have come since you looked";
        return Err(CliError::usage(why, "see `messaging status` for it."));
    }
    candidates::require_terminal(verb)?;

    let mut waiting_requests = link.call::<call::RequestList>(&ListRequests::WAITING).await?;
    // A call that the guard stopped stands for its request.
    waiting_requests
        .requests
        .retain(|request| prompts.iter().all(|prompt| prompt.request != Some(request.id())));
    let names = link.fetch_display_names(&waiting_requests).await;
    let describe_request = |request: &RequestView| match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            format!("{}: {}", names.format_address(&held.address), held.preview.as_untrusted())
        }
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => "a new contact".to_owned(),
    };
    let requests = if id.is_none() { &waiting_requests.requests[..] } else { &[] };
    let requests = requests.iter().map(|request| (request.id(), describe_request(request)));
    let prompts = prompts.into_iter();
    let prompts = prompts
        .map(|prompt| (prompt.id, format!("{}: {}", prompt.asker(), prompt.detail.as_untrusted())));
    candidates::single_candidate(verb, "no request is waiting", prompts.chain(requests))
        .map(PendingRequestRef::from)
}
