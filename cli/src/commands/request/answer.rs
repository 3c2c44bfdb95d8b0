//! `messaging request once`, `always`, `accept`, `decline`, `block`.
//! Spec: §11, §8.2, §6.9

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::consent::{Answer, AnswerRequest};
use messaging_ipc::shapes::RequestView;

use crate::complete;
use crate::context::{Context, Link};
use crate::fault::Fault;
use crate::item::Asked;
use crate::render::Report;

/// Follows the sentence that says so. It promises no more than a mark: what an agent makes of one is its harness's affair.
const GUARDED: &str =
    " Guarded: marked so that the agent asks you before it does anything for them but answer.";

/// What is answered.
#[derive(Debug, clap::Args)]
struct Which {
    /// The request: its id, or the last four or more characters of it
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: Asked,
    /// Everything of this kind from the same person
    #[arg(long)]
    all: bool,
}

/// Allow one message or task for an agent of yours
///
/// The agent gets it guarded: marked so that it asks you before it does anything for them but answer. The next one
/// waits for you again.
///
/// Examples:
///   messaging request once 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request once 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all --yes
///
/// See also: messaging request list, messaging request always, messaging request decline
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Once {
    #[command(flatten)]
    which: Which,
}

/// Allow it, and let this person and their agents ask your agents from now on
///
/// Examples:
///   messaging request always 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request always 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --yes
///
/// See also: messaging request once, messaging grant set, messaging grant trust
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Always {
    #[command(flatten)]
    which: Which,
}

/// Accept a message request: this person can write to you from now on
///
/// Examples:
///   messaging request accept 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request accept 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --yes
///
/// See also: messaging request list, messaging request decline, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Accept {
    #[command(flatten)]
    which: Which,
}

/// Decline it; whoever asked is told so
///
/// Examples:
///   messaging request decline 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request decline 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all
///
/// See also: messaging request list, messaging request block
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Decline {
    #[command(flatten)]
    which: Which,
}

/// Decline it, and refuse everything that this person or their agents send from now on
///
/// Examples:
///   messaging request block 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request block 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --all
///
/// See also: messaging grant unblock, messaging request decline
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Block {
    #[command(flatten)]
    which: Which,
}

impl Once {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        self.which.answer(context, Answer::Once, "allowed").await
    }
}

impl Always {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        self.which.answer(context, Answer::Always, "allowed, now and from now on,").await
    }
}

impl Accept {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        self.which.answer(context, Answer::Accept, "accepted").await
    }
}

impl Decline {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        self.which.answer(context, Answer::Decline, "declined").await
    }
}

impl Block {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        self.which.answer(context, Answer::Block, "blocked the sender and declined").await
    }
}

impl Which {
    /// Says what the answer means, asks, and answers.
    async fn answer(self, context: &Context, answer: Answer, done: &str) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let params = AnswerRequest { id: self.id.id(&link).await?, answer, all: self.all };
        let preview = link.call::<call::RequestAnswerPreview>(&params).await;
        let preview = preview.map_err(|fault| {
            fault.next_if(Code::InvalidRequest, "see what it is with `messaging request show`.")
        })?;
        let meaning = if answer == Answer::Once { GUARDED } else { "" };
        if !context.confirm(&format!("{}{meaning}", preview.sentence)).await? {
            return Ok(Report::declined());
        }
        let others = if self.all { Vec::new() } else { others(&link, &params.id).await };
        let answered = link.call::<call::RequestAnswer>(&params).await?;
        let text = match answered.answered.len() {
            1 => format!("{done} 1 request\n"),
            count => format!("{done} {count} requests\n"),
        };
        let report = Report::of(&answered, text);
        // The id that was answered names nothing any more: one that waits does.
        let Some(next) = others.first() else { return Ok(report) };
        let wait = match others.len() {
            1 => "1 more from the same person waits".to_owned(),
            count => format!("{count} more from the same person wait"),
        };
        let verb = verb(answer);
        Ok(report
            .noting(format!("{wait}: answer alike with `messaging request {verb} {next} --all`.")))
    }
}

/// The other messages and tasks of whoever sent this one, the oldest first.
async fn others(link: &Link<'_>, id: &Ulid) -> Vec<Ulid> {
    // The answer is given without this.
    let Ok(waiting) = link.call::<call::RequestList>(&Nothing {}).await else { return Vec::new() };
    let asks = || {
        waiting.requests.iter().filter_map(|request| match request {
            RequestView::Message(held) | RequestView::Task(held) => Some(held),
            RequestView::Contact { .. } | RequestView::Suggestion { .. } => None,
        })
    };
    let Some(this) = asks().find(|held| held.id == *id) else { return Vec::new() };
    let others = asks().filter(|held| held.person == this.person && held.id != *id);
    others.map(|held| held.id).collect()
}

/// The command that gives an answer.
fn verb(answer: Answer) -> &'static str {
    match answer {
        Answer::Once => "once",
        Answer::Always => "always",
        Answer::Accept => "accept",
        Answer::Decline => "decline",
        Answer::Block => "block",
    }
}
