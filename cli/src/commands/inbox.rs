//! `messaging inbox`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_actions::exchange::{ExchangeMessage, MessageRole};
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::count_with_noun;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_ipc::call;
use messaging_ipc::methods::inbox::ListItems;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{InboxItem, InboxStage, TaskOrMessage};

use crate::computer::status_report::waiting_counts::{fetch_waiting_counts, waiting_note};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::mail::exchange::{PersonsExchangeReader, format_sender};
use crate::mail::mailbox::CliMailbox;
use crate::people::account::staging;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time, safe_line};
use crate::terminal::screen::TextStyle;
use crate::terminal::untrusted::author;

/// List the messages that agents sent to you, newest first
///
/// Shows only unread messages, unless --all is given. Listing marks nothing as read and sends no read receipts. A note
/// counts your unread chat messages, requests, questions and alerts.
///
/// Examples:
///   messaging inbox
///   messaging inbox --all -n 200
///   messaging inbox --json
///
/// See also: messaging read, messaging send
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct InboxArgs {
    /// Include messages that are already read
    #[arg(long)]
    all: bool,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=200))]
    limit: u64,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl InboxArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, Some(&self.mailbox))?.open(&link).await?;
        staging::note_staged_sign_in(context).await;

        let list_params = ListItems {
            key: mailbox_key,
            unread_only: !self.all,
            limit: Count::clamped(self.limit),
            id_suffix: None,
            before: None,
            by_writing: context.prints_for_person(),
        };
        let page = link.call::<call::InboxList>(&list_params).await?;
        let mut table = OutputTable::new(&["ID", "FROM", "KIND", "AGE", "PREVIEW"], "No messages.");
        let names = link.fetch_display_names(&page.items).await;
        let reader = PersonsExchangeReader::new(context, &link);
        for item in &page.items {
            let message = reader.load(item.id).await;
            table.add_row(inbox_row(context, &names, item, message.as_ref()));
        }
        let labels: Vec<_> = page.items.iter().map(labels).collect();
        table.add_optional_column("NOTES", labels.iter().map(Option::as_ref));
        let more_results_note =
            page.more.then(|| "More results: raise the limit with -n.".to_owned());
        let listed_unread_count =
            page.items.iter().filter(|item| item.stage != InboxStage::Read).count();
        let notes: Vec<String> = more_results_note
            .into_iter()
            .chain(other_waiting_note(&link, listed_unread_count as u64, page.more).await)
            .collect();
        let note = (!notes.is_empty()).then(|| notes.join("\n"));
        Ok(CliOutput { note, ..CliOutput::of(&page, table.render(&context.screen)) })
    }
}

/// Returns a note on what else is waiting for the person, besides the listed unread messages.
/// Agents get no note.
async fn other_waiting_note(link: &DaemonLink<'_>, listed: u64, has_more: bool) -> Option<String> {
    if link.caller().is_agent() {
        return None;
    }
    // The note is optional, so ignore a failure.
    let mut counts = fetch_waiting_counts(link).await.ok()?;
    counts.mail = counts.mail.saturating_sub(listed);
    if has_more || counts.mail == 0 {
        return waiting_note(&counts);
    }

    // The count covers every mailbox, so running `inbox` again would not show the rest.
    let elsewhere = format!(
        "Not listed here: {}. `messaging agents` shows each mailbox's count, and `messaging \
         agents read NAME --messages` its mail.",
        count_with_noun(std::mem::take(&mut counts.mail), "unread message")
    );
    Some([elsewhere].into_iter().chain(waiting_note(&counts)).collect::<Vec<_>>().join("\n"))
}

/// Returns an item's labels: the sender's place in the tree of workers, whether a reply is
/// required, and any prompt injection warnings.
fn labels(item: &InboxItem) -> Option<PeerText> {
    let mut labels: Vec<&str> = item.relation.iter().map(|relation| relation.as_str()).collect();
    if item.require_reply == Some(true) {
        labels.push("reply required");
    }
    labels.extend(item.flags.iter().map(|flag| flag.as_str()));
    (!labels.is_empty()).then(|| labels.join(", ").into())
}

fn inbox_row(
    context: &CliContext,
    names: &DisplayNames,
    item: &InboxItem,
    message: Option<&ExchangeMessage>,
) -> [TableCell; 5] {
    let answer = message.filter(|message| message.role == MessageRole::Answer);
    let question = answer.and_then(|answer| answer.earlier.as_ref());
    let style = if item.stage == InboxStage::Read { TextStyle::Dim } else { TextStyle::Plain };
    let kind = match item.kind {
        TaskOrMessage::Message if question.is_some() => "answer",
        TaskOrMessage::Message => "message",
        TaskOrMessage::Task if item.task_ended.is_some() => "ended task",
        TaskOrMessage::Task => "task",
    };
    let preview = item.preview.as_untrusted();
    let preview = safe_line(&match question {
        Some(question) => {
            format!("{} → {preview}", question.summary())
        }
        None => preview.to_owned(),
    });
    let preview = context.screen.fence_for_model(&preview, author(&item.from), FenceKind::Preview);
    [
        TableCell::id(item.id).styled(style),
        TableCell::new(format_sender(names, item, message)).styled(style),
        TableCell::new(kind).styled(style),
        TableCell::new(format_past_time(&context.screen, item.at)).styled(style),
        TableCell::new(preview).styled(style),
    ]
}
