//! `messaging request show`.
//! Spec: §11, §6.9

use std::borrow::Borrow as _;
use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_actions::detail::ItemDetail;
use messaging_actions::held_text;
use messaging_actions::overview::DeviceOverview;
use messaging_core::jcs;
use messaging_ipc::shapes::RequestView;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::item::PendingRequestRef;
use crate::mail::answering::held::HeldMessage;
use crate::terminal::render::CliOutput;
use crate::terminal::render::detail::{render_choices, render_detail};
use crate::terminal::screen::OutputSettings;

/// Show a request that is waiting for your approval
///
/// Shows everything that the agent would get: the whole text, data, links, and each file's name and size. Of a
/// permission prompt it shows the tool, the folder and the whole input. Of a held message it shows all that its recipient
/// would get.
///
/// Examples:
///   messaging request show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging request show 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --json
///
/// See also: messaging request list, messaging request once
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct RequestShowArgs {
    /// Request id, or its last four or more characters
    #[arg(value_name = "ID", add = ArgValueCompleter::new(complete::requests))]
    id: PendingRequestRef,
    /// Save the files of a held message in this folder
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
}

impl RequestShowArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if let Some(folder) = &self.save {
            let request = self.id.find_request(&link).await?;
            let held = HeldMessage::find(&link, &self.id).await?.ok_or_else(|| {
                CliError::usage("only a held message's files can be saved here", "omit --save.")
            })?;
            return Ok(CliOutput::of(&request, held.save_files(context, folder).await?));
        }

        let screen = &context.screen;
        let render = |detail| render_detail(screen, &detail) + &render_choices(screen, &detail);
        if let Some(approval) = self.id.find_approval(&link).await? {
            return Ok(CliOutput::of(&approval, render(ItemDetail::of_prompt(&approval))));
        }

        let request = self.id.find_request(&link).await?;
        if screen.tty && !context.globals.json {
            let overview = read_overview(context, &link, &request).await?;
            return Ok(CliOutput::of(&request, render(overview.describe_request(&request))));
        }
        report_request(screen, &link, &request).await
    }
}

/// Reads what a request's choices depend on.
pub(super) async fn read_overview(
    context: &CliContext,
    link: &DaemonLink<'_>,
    request: &RequestView,
) -> Result<DeviceOverview, CliError> {
    let home = context.home().unwrap_or_default();
    Ok(DeviceOverview::read_for_request(link.borrow(), &home, request).await?)
}

/// Renders a request without its choices, with the full text of a message or task.
pub(super) async fn report_request(
    screen: &OutputSettings,
    link: &DaemonLink<'_>,
    request: &RequestView,
) -> Result<CliOutput, CliError> {
    let names = link.fetch_display_names(request).await;
    let mut document = jcs::to_value(request).unwrap_or_default();
    let mut content = None;
    if let RequestView::Message(held) | RequestView::Task(held) = request {
        let whole = content.insert(held_text::read(link.borrow(), held.id).await?);
        document["text"] = whole.text.as_untrusted().into();
        if let Some(question) = &whole.question {
            document["question"] = question.as_untrusted().into();
        }
    }
    let detail = ItemDetail::of_request(&names, request, content.as_ref());
    Ok(CliOutput::new(document, render_detail(screen, &detail)))
}
