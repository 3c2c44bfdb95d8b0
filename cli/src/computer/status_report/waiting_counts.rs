//! Counts and describes the items that wait for the person.
//! Spec: §11

use messaging_actions::wording::count_with_noun;
use messaging_ipc::call;
use messaging_ipc::methods::notice::{Counts, ListNotices};

use crate::context::DaemonLink;
use crate::error::CliError;

/// Describes each kind of item waiting for the person, with the command that shows it.
pub(super) fn describe_waiting_items(counts: &Counts) -> Vec<String> {
    let kinds = [
        (counts.mail, "unread message", "inbox"),
        (counts.unread, "unread chat message", "chat"),
        (counts.requests, "request", "request list"),
        (counts.questions, "task question", "task list --state input-required"),
        (counts.alerts, "alert", "notices"),
    ];
    let nonempty_kinds = kinds.into_iter().filter(|(count, ..)| *count > 0);
    nonempty_kinds
        .map(|(count, kind, command)| {
            format!("{} (`messaging {command}`)", count_with_noun(count, kind))
        })
        .collect()
}

/// Formats the waiting items as a note below a list. Returns `None` if nothing is waiting.
pub(crate) fn waiting_note(counts: &Counts) -> Option<String> {
    let waiting_descriptions = describe_waiting_items(counts);
    let hint = if counts.requests > 0 {
        "\n`messaging answer` takes you through colleagues' questions."
    } else {
        ""
    };
    (!waiting_descriptions.is_empty())
        .then(|| format!("Waiting for you:\n  {}{hint}", waiting_descriptions.join("\n  ")))
}

/// Fetches the counts of items waiting for the person.
pub(crate) async fn fetch_waiting_counts(link: &DaemonLink<'_>) -> Result<Counts, CliError> {
    Ok(link.call::<call::NoticeList>(&ListNotices::default()).await?.counts)
}
