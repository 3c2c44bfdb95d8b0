//! `messaging ui`.
//! Spec: §11

use std::path::Path;

use messaging_client::Place;
use messaging_core::ids::Label;
use messaging_harness::save;
use messaging_ipc::shapes::A2aObject;
use messaging_ui::{TuiExitReason, TuiOptions};

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::mail::mailbox::CliMailbox;
use crate::teams;
use crate::terminal::prompt::require_terminal;
use crate::terminal::render::CliOutput;

/// Open a full-screen view of requests, agents, conversations and tasks
///
/// The first screen shows what needs you. Press ? for the keys, and q to quit. Looking at an agent's mail does not mark
/// it as read. The interface does not open in an agent's shell.
///
/// Examples:
///   messaging ui
///   messaging demo --ui
///
/// See also: messaging watch, messaging status, messaging request list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct UiArgs {}

impl UiArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        require_terminal(context)?;
        // The demo's interface must not keep the terminal after the demo is killed.
        messaging_runtime::exit_with_parent::parent_if_asked();

        // At startup, a missing daemon causes the usual error. If the daemon stops later, the
        // interface waits for it.
        context.connect().await?;
        let mut context = context.clone();
        loop {
            let mut others = teams::others(&context);
            // They are in the table's order, so the next one follows the present one.
            let number = |context: &CliContext| {
                context.team().ok().flatten().map(|chosen| chosen.row.number)
            };
            others.sort_by_key(|(_, other)| number(other) < number(&context));
            match open(&context, &others).await? {
                TuiExitReason::NextTeam if !others.is_empty() => context = others.swap_remove(0).1,
                TuiExitReason::Interrupted => {
                    return Ok(CliOutput {
                        exit: CliExitCode::Interrupted,
                        ..CliOutput::already_printed()
                    });
                }
                _ => return Ok(CliOutput::already_printed()),
            }
        }
    }
}

/// Runs the interface on the context's home.
async fn open(
    context: &CliContext,
    others: &[(Label, CliContext)],
) -> Result<TuiExitReason, CliError> {
    // While this connection is open, the person's answer on the terminal also counts for those of the interface.
    let _link = context.connect().await;
    let mailbox = CliMailbox::of(context, None)?;
    let options = TuiOptions {
        home: context.home()?,
        place: context.socket_location()?,
        mailbox: CliMailbox::registration(mailbox.key()?, mailbox.name)?,
        color: context.screen.color,
        save: save_to,
        team: teams::own_name(context).cloned(),
        other_teams: others
            .iter()
            .map(|(name, other)| Ok((name.clone(), other.home()?)))
            .collect::<Result<_, CliError>>()?,
    };
    messaging_ui::run(options).await.map_err(|error| {
        CliError::local_failure(
            format!("the interface failed: {error}"),
            "run `messaging ui` again.",
        )
    })
}

/// Saves a message's parts to a folder typed in the interface. Expands `~`, because no shell does.
fn save_to(
    place: &Place,
    folder: &Path,
    message: &A2aObject,
    tell: &mut dyn FnMut(String),
) -> Result<Vec<String>, String> {
    let mut save = || {
        let entries = save::plan_files(message)?;
        let folder = save::SaveFolder::open_for_person(&messaging_runtime::variables::path(
            folder.to_owned(),
        ))?;
        folder
            .save(&entries, place, &mut |progress| {
                tell(crate::mail::files::progress_text("Saving", progress))
            })
            .map(|()| entries)
    };
    Ok(save().map_err(|error| error.message)?.into_iter().map(|entry| entry.name).collect())
}
