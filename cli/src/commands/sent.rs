//! `messaging sent`.
//! Spec: §11, §8.4

use std::collections::BTreeMap;

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_core::ids::SessionName;
use messaging_core::stage::Stage;
use messaging_core::task::TaskState;
use messaging_ipc::call;
use messaging_ipc::methods::conv::FindLines;
use messaging_ipc::methods::inbox::{ListSent, SentItem};
use messaging_ipc::methods::task::Get;
use messaging_ipc::scalars::{Count, SessionKey};
use messaging_ipc::shapes::{ChatLine, EntryCursor, TaskRole};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::mail::mailbox::CliMailbox;
use crate::mail::sending::outcome::fetch_decision;
use crate::mail::waiting;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::terminal::screen::TextStyle;

/// List the messages that you sent to agents, and your chat messages that still wait
///
/// --unanswered lists only messages that the recipient saw but did not answer. A message about a task counts as
/// answered at the task's next status update.
///
/// Examples:
///   messaging sent
///   messaging sent --unanswered
///   messaging sent -n 200 --json
///
/// See also: messaging read, messaging inbox, messaging send
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct SentArgs {
    /// Show only messages that were seen but not answered
    #[arg(long)]
    unanswered: bool,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=200))]
    limit: u64,
    /// Continue from the end of the previous page
    #[arg(long, value_name = "AT:ID", value_parser = parse_cursor)]
    before: Option<EntryCursor>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl SentArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, Some(&self.mailbox))?.open(&link).await?;
        let list_params = ListSent {
            key: mailbox_key,
            unanswered: self.unanswered,
            limit: Count::clamped(self.limit),
            id_suffix: None,
            before: self.before,
        };
        let page = link.call::<call::SentList>(&list_params).await?;
        let empty_message =
            if self.unanswered { "No unanswered messages." } else { "Nothing sent." };
        let mut table = OutputTable::new(&["ID", "TO", "STAGE", "AGE", "TEXT"], empty_message);
        let shows_chats = !self.unanswered
            && list_params.before.is_none()
            && self.mailbox.as_str() == crate::mail::mailbox::DEFAULT;
        let mut chats = if shows_chats {
            link.find_chat_lines(&FindLines::UNDELIVERED).await
        } else {
            Vec::new()
        };
        chats.truncate(list_params.limit.as_usize());
        let names = link.fetch_display_names(&(&page.items, &chats)).await;
        for item in &page.items {
            // Scripts get the stage and the code.
            let decision = if !context.screen.tty {
                None
            } else if is_canceled_while_held(&link, &list_params.key, item).await {
                Some("canceled")
            } else {
                fetch_decision(&link, item.id, item.stage, item.code).await
            };
            table.add_row(sent_row(context, &names, item, decision));
        }
        for line in &chats {
            table.add_row(chat_row(context, &names, line));
        }
        let mut report = CliOutput::of(&page, table.render(&context.screen));
        if !chats.is_empty() {
            report.json["chats"] = serde_json::json!(chats);
        }

        let mut delays = BTreeMap::new();
        let waiting_chats = chats.iter().map(|line| (line.id, &line.waiting));
        for (id, waits) in
            page.items.iter().map(|item| (item.id, &item.waiting)).chain(waiting_chats)
        {
            if let Some(waits) = waits {
                delays.entry(waiting::fetch_delay_cause(&link, id).await).or_insert(waits);
            }
        }
        let reasons = delays
            .iter()
            .map(|(delay, waits)| waiting::describe_delay(&context.screen, waits, *delay));
        let mut notes: Vec<_> = reasons.into_iter().collect();
        if context.prints_for_person() {
            // A narrow table has no room for the code.
            if page.items.iter().any(|item| item.stage == Stage::Rejected) {
                notes
                    .push("To see why a message was rejected, run `messaging read ID`.".to_owned());
            }
            notes.push(
                "For your answers and those of your agents, run `messaging log PERSON`.".to_owned(),
            );
        }
        if page.more
            && let Some(last) = page.items.last()
        {
            notes.push(format!("More results: --before {}:{}", last.at, last.id));
        }
        Ok(if notes.is_empty() { report } else { report.with_note(notes.join("\n")) })
    }
}

/// Whether a task was canceled before its recipient decided about it. Its request then stays at the stage `held`.
async fn is_canceled_while_held(link: &DaemonLink<'_>, key: &SessionKey, item: &SentItem) -> bool {
    let (Stage::Held, Some(task_id)) = (item.stage, item.task_id) else { return false };
    let params = Get { key: key.clone(), task_id, role: Some(TaskRole::Requester) };
    let found = link.call::<call::TaskGet>(&params).await;
    found.is_ok_and(|found| found.task.status.state == TaskState::Canceled)
}

fn sent_row(
    context: &CliContext,
    names: &DisplayNames,
    item: &SentItem,
    decision: Option<&str>,
) -> [TableCell; 5] {
    let style = if item.stage.is_final() { TextStyle::Dim } else { TextStyle::Plain };
    let stage = match (item.waiting, item.code) {
        (Some(waiting), _) => format!("waiting: {}", waiting.code),
        (None, Some(code)) => format!("{}: {code}", context.screen.stage_label(item.stage)),
        (None, None) => context.screen.stage_label(item.stage).to_owned(),
    };
    let text = item.preview.as_ref().map_or_else(TableCell::empty, TableCell::from_peer_text);
    [
        TableCell::id(item.id).styled(style),
        TableCell::new(names.format_address(&item.to)).styled(style),
        TableCell::new(decision.map_or(stage, str::to_owned)).styled(style),
        TableCell::new(format_past_time(&context.screen, item.at)).styled(style),
        text.styled(style),
    ]
}

fn chat_row(context: &CliContext, names: &DisplayNames, line: &ChatLine) -> [TableCell; 5] {
    [
        TableCell::id(line.id),
        TableCell::new(names.format_room(&line.conversation)),
        TableCell::new(
            line.waiting
                .map_or("waiting".to_owned(), |waiting| format!("waiting: {}", waiting.code)),
        ),
        TableCell::new(format_past_time(&context.screen, line.at)),
        TableCell::from_peer_text(&line.text),
    ]
}

/// Parses a list cursor, written as `AT:ID`.
pub(in crate::commands) fn parse_cursor(text: &str) -> Result<EntryCursor, String> {
    let format_error = || "<at>:<id>, as the list shows it".to_owned();
    let (at, id) = text.split_once(':').ok_or_else(format_error)?;
    let at = at.parse().map_err(|_| format_error())?;
    let id = id.parse().map_err(|_| format_error())?;
    Ok(EntryCursor { at: messaging_core::time::Ms(at), id })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursor_parses_as_a_time_and_an_id() {
        let id = "01ARZ3NDEKTSV4RRFFQ69G5FAV";
        let read = parse_cursor(&format!("1800000000000:{id}")).unwrap();
        assert_eq!((read.at.0, read.id.as_str()), (1_800_000_000_000, id));
        for text in
            ["", "1", ":", "x:01ARZ3NDEKTSV4RRFFQ69G5FAV", "1:x", "-1:01ARZ3NDEKTSV4RRFFQ69G5FAV"]
        {
            assert!(parse_cursor(text).is_err());
        }
    }
}
