//! `messaging handoff`.
//! Spec: §11 "Handoffs"

mod boundary;
mod recipient;
mod review;

use std::path::Path;

use messaging_actions::handoff::HandoffManifest;
use messaging_actions::workers::{current_folder, run_blocking};
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::msg::FileRoute;
use messaging_worker::worktrees;
use messaging_worktree::repository::Repository;

use self::recipient::HandoffRecipient;
use self::review::HandoffChoice;
use crate::context::CliContext;
use crate::error::CliError;
use crate::handoff::conversation::{self, ChosenDialogue};
use crate::handoff::sending::{self, HandoffSource, PreparedHandoff};
use crate::handoff::{files as handoff_files, step_error};
use crate::input::body::{self, TextPurpose};
use crate::mail::files;
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::forecast::DeliveryCaveats;
use crate::mail::sending::outcome::report_send;
use crate::mail::sending::single_result;
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

const DEFAULT_NOTE: &str = "Please continue this work.";

/// Hand a conversation and its code to a colleague, or to your other computer
///
/// Sends your newest Claude Code or Codex conversation in this checkout, with your unpushed commits and uncommitted
/// changes. You first see the conversation and the name of every file, and can leave uncommitted files behind. Your
/// checkout stays as it is. The recipient runs `messaging continue`.
///
/// The conversation has what you and the agent said, and the names of its edits and commands. Of the tools' results,
/// only the end of the last test or build is sent. Ignored files and new .env files stay behind.
///
/// An agent can hand over only its own conversation. If that is for a colleague, it waits for `messaging allow`.
///
/// Examples:
///   messaging handoff bob "Refunds still fail. I am off until Monday."
///   messaging handoff me@server
///
/// See also: messaging continue, messaging withdraw
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct HandoffArgs {
    /// A colleague, or me@DEVICE
    #[arg(value_name = "TO")]
    to: String,
    /// What the recipient should know
    #[arg(value_name = "NOTE", allow_hyphen_values = true)]
    note: Option<String>,
    /// The harness's id of the conversation [default: the newest in this checkout]
    #[arg(long, value_name = "ID")]
    conversation: Option<String>,
    /// Send only the code and the note
    #[arg(long, conflicts_with = "conversation")]
    no_conversation: bool,
}

impl HandoffArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let is_agent = context.caller().is_agent();
        let repository = Repository::containing(&current_folder()).map_err(|error| {
            CliError::usage(
                error.to_string().trim_end_matches('.').to_owned(),
                "run it in the checkout that has the work.",
            )
        })?;
        let closed_folders = boundary::find_closed_folders(context, repository.root())?;
        let recipient = HandoffRecipient::find(context, &self.to).await?;
        let may_skip_preview = context.globals.yes && recipient.is_own_confirmed_device;
        if !is_agent && !may_skip_preview && !prompt::can_ask() {
            return Err(CliError::usage(
                "you must see a handoff in a terminal before it leaves",
                "run the command in your own terminal.",
            ));
        }
        let note = match self.note.clone() {
            Some(note) => {
                body::read_chat_text(context, Some(note), TextPurpose::AgentMessage).await?
            }
            None => DEFAULT_NOTE.to_owned(),
        };

        let dialogue = match self.choose_dialogue(context, repository.root()).await? {
            ChosenDialogue::Found(dialogue) => Some(dialogue),
            ChosenDialogue::Missing => None,
            ChosenDialogue::Declined => return Ok(not_sent()),
        };
        let (_folder, bundle) = handoff_files::create_folder(context)?;
        let registry = worktrees(&context.socket_location()?);
        let left_files = Vec::new();
        let mut source =
            HandoffSource { registry, repository, dialogue, note, left_files, closed_folders };
        let mut prepared = prepare(context, &source, &bundle).await?;
        if source.dialogue.is_none()
            && !self.no_conversation
            && !confirm_code_alone(context).await?
        {
            return Ok(not_sent());
        }

        let name = &recipient.name;
        if is_agent {
            if let Some(finding) = prepared.findings.first()
                && !recipient.is_own_person
            {
                let why = format!(
                    "your person must hand this over, because it may have {}",
                    finding.what
                );
                return Err(CliError::new(Code::Forbidden, why)
                    .with_remedy("ask them to run `messaging handoff NAME` in a terminal."));
            }
            context.print_to_stderr(&review::render_closed_folders(&prepared));
        } else if may_skip_preview {
            context.print_note(review::render(&prepared, &source.note, name).trim_end());
        } else {
            loop {
                match review::ask(context, &prepared, &source.note, name, &source.left_files)
                    .await?
                {
                    HandoffChoice::Send => break,
                    HandoffChoice::Cancel => return Ok(not_sent()),
                    HandoffChoice::Leave(paths) => source.left_files.extend(paths),
                }
                prepared = prepare(context, &source, &bundle).await?;
            }
        }
        send(context, &recipient, &prepared.manifest, source.note, &bundle).await
    }

    async fn choose_dialogue(
        &self,
        context: &CliContext,
        root: &Path,
    ) -> Result<ChosenDialogue, CliError> {
        match (&self.conversation, context.caller().is_agent()) {
            _ if self.no_conversation => Ok(ChosenDialogue::Missing),
            (Some(_), true) => Err(CliError::new(
                Code::Forbidden,
                "an agent can hand over only its own conversation",
            )
            .with_remedy("omit --conversation.")),
            (None, true) => conversation::of_agent(context, root),
            (id, false) => conversation::of_person(context, root, id.as_deref()).await,
        }
    }
}

fn not_sent() -> CliOutput {
    CliOutput { text: "Nothing was sent.\n".to_owned(), ..CliOutput::declined() }
}

async fn confirm_code_alone(context: &CliContext) -> Result<bool, CliError> {
    const MISSING: &str = "no conversation of Claude Code or Codex in this checkout can be read";
    if context.caller().is_agent() || context.globals.yes || !prompt::can_ask() {
        return Err(CliError::new(Code::NotFound, MISSING)
            .with_remedy("add --no-conversation to send the code and the note alone."));
    }
    prompt::confirm(&format!("Send the code and the note alone, because {MISSING}.")).await
}

async fn prepare(
    context: &CliContext,
    source: &HandoffSource,
    bundle: &Path,
) -> Result<PreparedHandoff, CliError> {
    let source = source.clone();
    let bundle = bundle.to_owned();
    let prepare = run_blocking(move || sending::prepare(source, &bundle));
    let prepared = context.with_progress("collecting the work", prepare).await;
    prepared.map_err(step_error("hand the work over"))
}

async fn send(
    context: &CliContext,
    recipient: &HandoffRecipient,
    manifest: &HandoffManifest,
    note: String,
    bundle: &Path,
) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let key = CliMailbox::of(context, None)?.open(&link).await?;
    let route = FileRoute { to: Some(recipient.target.clone()), ..FileRoute::default() };
    let outgoing = sending::files(manifest, bundle)?;
    let stored = files::store(context, &link, outgoing, &route).await?;

    let message = sending::message(key, recipient.target.clone(), note, &stored)?;
    let sent = link.call::<call::MsgSend>(&message).await;
    let result = single_result(files::finish_uploads(context, stored, sent).await?)?;

    let name = &recipient.name;
    if result.waiting.is_some() || result.stage.is_final() {
        return Ok(report_send(
            &result,
            name,
            crate::exit::CliExitCode::Done,
            DeliveryCaveats::default(),
        ));
    }
    let text = format!("Handed over to {name}, as {}.\n", result.envelope_id);
    Ok(CliOutput::of(&result, text).with_note(format!(
        "Next: {name} runs `messaging continue`. `messaging status` shows when that has happened."
    )))
}
