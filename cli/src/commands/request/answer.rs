//! `messaging request once`, `always`, `accept`, `decline`, `block`.
//! Spec: §11, §8.2, §6.9

use std::io::IsTerminal as _;

use clap_complete::ArgValueCompleter;
use messaging_actions::wording::undelivered_reason;
use messaging_actions::wording::{self, count_with_noun};
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, Ulid};
use messaging_ipc::call;
use messaging_ipc::methods::consent::{Answer, AnswerRequest, Answered, ListRequests};
use messaging_ipc::shapes::RequestView;

use super::confirm::{AnswerConfirmation, confirm_answer};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::input::item::PendingRequestRef;
use crate::mail::answering::held::HeldMessage;
use crate::terminal::render::CliOutput;

/// The requests to answer.
#[derive(Debug, clap::Args)]
pub(super) struct RequestSelectionArgs {
    /// Request id, or its last four or more characters
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    pub(super) id: PendingRequestRef,
    /// Also answer all other requests of this kind from the same person
    #[arg(long)]
    pub(super) all: bool,
}

/// Allow one message, task or tool call
///
/// A colleague's request then goes to your agent itself, which has all its tools for it. What it writes back still waits until
/// you have read it. For a draft by a read-only copy, use `messaging allow`. To tell the agent to do what the message asks,
/// add --act, now or later. The colleague's next message will wait for your approval again.
///
/// When you allow your agent's tool call, the whole call is shown first. Tool calls are allowed one at a time, so --all skips
/// them.
///
/// Examples:
///   messaging request once 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request once 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all --yes
///   messaging request once 3C4D --act
///   messaging request once 3C4D --answer 2
///
/// See also: messaging allow, messaging request list, messaging request always, messaging request decline
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestOnceArgs {
    /// Let your agent do what the message asks, without asking you again; needs a terminal
    #[arg(long, conflicts_with_all = ["all", "answers"])]
    act: bool,
    #[command(flatten)]
    which: RequestSelectionArgs,
    /// When your agent asks you a question, answer with option numbers or your own words; repeat for each question
    #[arg(long = "answer", value_name = "TEXT", allow_hyphen_values = true)]
    answers: Vec<String>,
}

/// The next step for a refused `--act`.
const TYPE_IT: &str = "run it in your own terminal, or omit --act.";

/// How an approval differs from the usual one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ApprovalKind {
    #[default]
    Plain,
    /// `--act`: the agent may do what the request asks.
    Act,
    /// `--redacted`: the passages that the judge flagged are removed.
    Redacted,
}

impl ApprovalKind {
    /// Returns the requests that it can apply to. `--act` also applies to those that are already allowed.
    pub(super) fn requests(self) -> ListRequests {
        if self == Self::Act { ListRequests::FOR_ACT } else { ListRequests::WAITING }
    }
}

/// What the person adds to an answer.
#[derive(Debug, Default)]
pub(super) struct RequestAnswerOptions {
    pub(super) reason: Option<String>,
    pub(super) answers: Vec<String>,
    pub(super) approval: ApprovalKind,
    /// Whether the request is shown even if no question follows.
    pub(super) shows: bool,
    /// Whether the person gave no id, so that this may be a newer request than the one that they read.
    pub(super) is_unnamed: bool,
}

/// Allow a request, and deliver all future requests from this person and their agents
///
/// Your agent gets those requests itself, and has all its tools for them. What it writes back still waits until you have read
/// it. A later request wakes an idle agent only if you allow it, or after `messaging grant trust`.
///
/// For a worker's permission prompt, allows the identical call until the worker's work is merged or cleaned. That needs a
/// terminal, and takes no --all.
///
/// Examples:
///   messaging request always 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request always 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --yes
///
/// See also: messaging request once, messaging grant set, messaging grant trust
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestAlwaysArgs {
    #[command(flatten)]
    which: RequestSelectionArgs,
}

/// Accept a message request, so that the person can write to you
///
/// In a terminal, also offers to let them ask your agents, with your approval each time. --yes skips that offer.
///
/// Examples:
///   messaging request accept 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request accept 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --yes
///
/// See also: messaging request list, messaging request decline, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestAcceptArgs {
    #[command(flatten)]
    which: RequestSelectionArgs,
}

/// Deny a permission prompt, or deny a request and notify the sender
///
/// Examples:
///   messaging request decline 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request decline 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all
///   messaging request decline 3C4D "Use the staging database."
///
/// See also: messaging request list, messaging request block
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestDeclineArgs {
    #[command(flatten)]
    which: RequestSelectionArgs,
    /// Why: for the model, or for the sender if you agree to send it
    #[arg(value_name = "REASON")]
    reason: Option<String>,
}

/// Deny a request, and block the person and their agents
///
/// Examples:
///   messaging request block 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request block 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all
///
/// See also: messaging grant unblock, messaging request decline
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestBlockArgs {
    #[command(flatten)]
    which: RequestSelectionArgs,
}

impl RequestOnceArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let answer_options = RequestAnswerOptions {
            approval: if self.act { ApprovalKind::Act } else { ApprovalKind::Plain },
            answers: self.answers,
            ..RequestAnswerOptions::default()
        };
        self.which.answer(context, Answer::Once, answer_options).await
    }
}

impl RequestAlwaysArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.which.answer(context, Answer::Always, RequestAnswerOptions::default()).await
    }
}

impl RequestAcceptArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.which.answer(context, Answer::Accept, RequestAnswerOptions::default()).await
    }
}

impl RequestDeclineArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let answer_options =
            RequestAnswerOptions { reason: self.reason, ..RequestAnswerOptions::default() };
        self.which.answer(context, Answer::Decline, answer_options).await
    }
}

impl RequestBlockArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        self.which.answer(context, Answer::Block, RequestAnswerOptions::default()).await
    }
}

impl RequestSelectionArgs {
    /// Previews the answer's effect, asks for confirmation, and sends the answer.
    pub(super) async fn answer(
        self,
        context: &CliContext,
        answer: Answer,
        extra: RequestAnswerOptions,
    ) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if let Some(approval) = self.id.find_approval(&link).await? {
            if extra.approval == ApprovalKind::Redacted {
                return Err(CliError::usage(
                    "a permission prompt has no redactions",
                    "omit --redacted.",
                ));
            }
            return super::approval::answer(context, &link, &approval, answer, self.all, extra)
                .await;
        }
        if let Some(held) = HeldMessage::find(&link, &self.id).await? {
            return answer_held(context, &held, answer, self.all, &extra).await;
        }
        if !extra.answers.is_empty() {
            self.id.find_request(&link).await?;
            return Err(CliError::usage("only a permission prompt takes --answer", "omit it."));
        }
        let explained = match &extra.reason {
            Some(reason) => Some((self.id.find_request(&link).await?, reason)),
            None => None,
        };
        if extra.approval == ApprovalKind::Act && !std::io::stdin().is_terminal() {
            return Err(CliError::new(Code::Forbidden, "--act must be typed in a terminal")
                .with_remedy(TYPE_IT));
        }

        let id = if extra.approval == ApprovalKind::Act {
            self.id.find_request_among(&link, extra.approval.requests()).await?.id()
        } else {
            self.id.id(&link).await?
        };
        let params = AnswerRequest { all: self.all, ..AnswerRequest::new(id, answer) };
        match confirm_answer(context, &link, &params, &extra).await? {
            AnswerConfirmation::Declined => return Ok(CliOutput::declined()),
            AnswerConfirmation::AsGiven => {}
            AnswerConfirmation::Shown(ids) => {
                return answer_each(context, &link, &ids, answer).await;
            }
        }

        let request = PendingRequestRef::from(id).find_request(&link).await.ok();
        let params = AnswerRequest {
            act: extra.approval == ApprovalKind::Act,
            redacted: extra.approval == ApprovalKind::Redacted,
            ..params
        };
        let remedy = if params.act { TYPE_IT } else { "run it in your own terminal." };
        let answer_result = link
            .call::<call::RequestAnswer>(&params)
            .await
            .map_err(|fault| fault.with_remedy_for_code(Code::Forbidden, remedy))?;

        if let Some(RequestView::Contact { person, .. }) = &request
            && answer == Answer::Accept
            && let Err(fault) = super::contact::offer_asking(context, &link, person).await
        {
            context.print_note(&format!(
                "Their access to your agents is unchanged: {}.",
                fault.message
            ));
        }
        if let Some((request, reason)) = explained {
            super::reason::offer_to_send(context, &link, &request, reason).await?;
        }

        if answer == Answer::Always && context.globals.yes && context.screen.tty {
            context.print_note(wording::NO_WAKE);
        }

        let (verb, done) = command_and_wording(answer, context.screen.tty);
        let failures = describe_undelivered(&answer_result);
        let text = match answer_result.answered.len() - answer_result.undelivered.len() {
            0 => String::new(),
            1 if extra.approval == ApprovalKind::Act && context.screen.tty => {
                format!("{done} 1 request\nTo take that back, run `messaging deny {id}`.\n")
            }
            1 if extra.approval == ApprovalKind::Redacted => {
                format!("{done} 1 request, without the judge's passages\n")
            }
            1 => format!("{done} 1 request\n"),
            count => format!("{done} {count} requests\n"),
        };
        let exit = if text.is_empty() { CliExitCode::Failed } else { CliExitCode::Done };
        let report = CliOutput { exit, ..CliOutput::of(&answer_result, text + &failures) };
        // The answered id is no longer valid, so suggest one that is still waiting.
        let mut other_request_ids = match request.as_ref().and_then(request_sender) {
            Some(sender) if !self.all && !params.act => waiting_requests_from(&link, sender).await,
            _ => Vec::new(),
        };
        other_request_ids.retain(|other| *other != id);
        let Some(next_request_id) = other_request_ids.first() else { return Ok(report) };
        let more_waiting_note = match other_request_ids.len() {
            1 => "1 more request from the same person is waiting".to_owned(),
            count => format!("{count} more requests from the same person are waiting"),
        };
        Ok(report.with_note(format!(
            "{more_waiting_note}: give the same answer with `messaging request {verb} {next_request_id} --all`."
        )))
    }
}

/// Sends or discards one held message. Without `--yes`, the person decides after they have seen it.
async fn answer_held(
    context: &CliContext,
    held: &HeldMessage,
    answer: Answer,
    all: bool,
    extra: &RequestAnswerOptions,
) -> Result<CliOutput, CliError> {
    let has_option = all || extra.approval != ApprovalKind::Plain || !extra.answers.is_empty();
    if has_option || !matches!(answer, Answer::Once | Answer::Decline) {
        let remedy = "use `messaging allow ID` or `messaging deny ID`, with no option.";
        return Err(CliError::usage("this is a held message, which you send or discard", remedy));
    }

    let asks = !context.globals.yes && crate::terminal::prompt::can_ask();
    if asks || answer == Answer::Once {
        held.show_question(context);
    }
    if answer == Answer::Once {
        if held.is_handoff() && !crate::terminal::prompt::can_ask() {
            let why = "you must see a handoff in a terminal before it leaves";
            return Err(CliError::usage(why, "run the command in your own terminal."));
        }
        if asks || held.is_handoff() {
            return Ok(held.review(context).await?.into_output());
        }
        held.show(context);
        // Without a terminal, this fails unless --yes was given.
        context.confirm("Send this message.").await?;
        return held.send(context).await;
    }

    if asks {
        held.show(context);
    }
    if !context.confirm(&held.describe_discard(context).await?).await? {
        return Ok(CliOutput::declined());
    }
    let output = held.discard(context).await?;
    Ok(if extra.reason.is_some() {
        output.with_note("Your reason was not passed on.")
    } else {
        output
    })
}

/// Gives exactly these requests the same answer. One that fails does not keep the others waiting.
pub(super) async fn answer_each(
    context: &CliContext,
    link: &DaemonLink<'_>,
    ids: &[Ulid],
    answer: Answer,
) -> Result<CliOutput, CliError> {
    let mut total = messaging_ipc::methods::consent::Answered {
        answered: Vec::new(),
        undelivered: Default::default(),
    };
    let mut failures = String::new();
    for &id in ids {
        match link.call::<call::RequestAnswer>(&AnswerRequest::new(id, answer)).await {
            Ok(result) => {
                total.answered.extend(&result.answered);
                total.undelivered.extend(result.undelivered);
            }
            Err(fault) => {
                failures += &format!("request {id} was not answered: {}\n", fault.message)
            }
        }
    }

    let count = total.answered.len() - total.undelivered.len();
    let (_, done) = command_and_wording(answer, context.screen.tty);
    let text = format!(
        "{done} {}\n{}{failures}",
        count_with_noun(count as u64, "request"),
        describe_undelivered(&total)
    );
    let exit =
        if count == 0 || !failures.is_empty() { CliExitCode::Failed } else { CliExitCode::Done };
    Ok(CliOutput { exit, ..CliOutput::of(&total, text) })
}

fn describe_undelivered(result: &Answered) -> String {
    result
        .undelivered
        .iter()
        .map(|(id, code)| {
            format!("request {id} was not delivered: {}\n", undelivered_reason(*code))
        })
        .collect()
}

/// Returns a sender's waiting messages and tasks, oldest first.
async fn waiting_requests_from(link: &DaemonLink<'_>, sender: &PersonId) -> Vec<Ulid> {
    // The result is used only for a hint, so a failure must not block the answer.
    let Ok(waiting_requests) = link.call::<call::RequestList>(&ListRequests::WAITING).await else {
        return Vec::new();
    };
    let requests = waiting_requests.requests.iter();
    requests
        .filter(|request| request_sender(request) == Some(sender))
        .filter(|request| match request {
            RequestView::Message(held) | RequestView::Task(held) => held.hold.outgoing_to.is_none(),
            _ => false,
        })
        .map(RequestView::id)
        .collect()
}

/// Returns an answer's subcommand, and the words that report it.
fn command_and_wording(answer: Answer, is_terminal: bool) -> (&'static str, &'static str) {
    match answer {
        Answer::Once => ("once", "allowed"),
        Answer::Always if is_terminal => ("always", "later requests will be delivered; allowed"),
        Answer::Always => ("always", "allowed, now and in future,"),
        Answer::Accept => ("accept", "accepted"),
        Answer::Decline if is_terminal => ("decline", "denied"),
        Answer::Decline => ("decline", "declined"),
        Answer::Block if is_terminal => ("block", "blocked the sender and denied"),
        Answer::Block => ("block", "blocked the sender and declined"),
    }
}

/// Returns the sender of a message or task.
pub(super) fn request_sender(request: &RequestView) -> Option<&PersonId> {
    match request {
        RequestView::Message(held) | RequestView::Task(held) => Some(&held.person),
        _ => None,
    }
}
