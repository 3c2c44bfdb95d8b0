//! `messaging allow --restored` and `messaging deny --restored`.
//! Spec: §8.2 "Backups"

use messaging_actions::wording::count_with_noun;
use messaging_core::code::Code;
use messaging_ipc::call;
use messaging_ipc::methods::consent::{Answer, ListRequests};
use messaging_ipc::shapes::{HoldCause, RequestView};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::CliOutput;
use crate::terminal::screen::OutputSettings;

/// Shows all that has waited since a restore, and gives it one answer.
pub(super) async fn answer(context: &CliContext, answer: Answer) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let requests = list(&link).await?;
    if requests.is_empty() {
        return Err(CliError::new(Code::NotFound, "nothing from a restored backup is waiting")
            .with_remedy("see `messaging status`."));
    }

    for request in &requests {
        let report =
            super::show::report_request(&OutputSettings::for_questions(), &link, request).await?;
        context.print_to_stderr(&(report.text + "\n"));
    }
    let count = count_with_noun(requests.len() as u64, "request");
    let question = match answer {
        Answer::Once => {
            format!("Release {count} from the backup. To leave one out, deny it first.")
        }
        _ => format!("Deny {count} from the backup. Their senders are told, and their tasks fail."),
    };
    if !context.confirm(&question).await? {
        return Ok(CliOutput::declined());
    }

    let ids: Vec<_> = requests.iter().map(RequestView::id).collect();
    let output = super::answer::answer_each(context, &link, &ids, answer).await?;
    Ok(if list(&link).await?.is_empty() {
        output
    } else {
        output.with_note("More from the backup is waiting: see `messaging request list`.")
    })
}

async fn list(link: &DaemonLink<'_>) -> Result<Vec<RequestView>, CliError> {
    let mut requests = link.call::<call::RequestList>(&ListRequests::default()).await?.requests;
    requests.retain(|request| match request {
        RequestView::Message(held) | RequestView::Task(held) => {
            held.hold.cause == Some(HoldCause::Restored)
        }
        RequestView::Contact { .. } | RequestView::Suggestion { .. } => false,
    });
    Ok(requests)
}
