//! `messaging search`.
//! Spec: §11, §8.2 "Chats"

use clap_complete::ArgValueCompleter;
use messaging_actions::chat_text::copy_mark;
use messaging_actions::names::DisplayNames;
use messaging_core::peer_text::PeerText;
use messaging_ipc::call;
use messaging_ipc::methods::conv::Search as Params;
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::ChatLine;

use super::mail::MailSearchArgs;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::mail::chat_view::transcript::{author, expired_files_mark};
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::terminal::screen::TextStyle;

/// Search your chat messages and, in a terminal, your agents' mail
///
/// A message matches if its text or its files' names contain every word, in any order, ignoring case and accents. There is no query syntax. SEQ is the
/// message's sequence number: `messaging chat bob --before SEQ` shows earlier messages, and --after SEQ shows later
/// ones.
///
/// Examples:
///   messaging search "green build"
///   messaging search parser --in '#ops' -n 50
///
/// See also: messaging mail search, messaging chat, messaging agents read
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct SearchArgs {
    /// Words to search for
    #[arg(value_name = "QUERY", value_parser = parse_query, allow_hyphen_values = true)]
    query: Str<1, 256>,
    /// Search only the conversation with this person or channel
    #[arg(long = "in", value_name = "WITH", add = ArgValueCompleter::new(complete::rooms))]
    within: Option<String>,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=100))]
    limit: u64,
}

fn parse_query(text: &str) -> Result<Str<1, 256>, &'static str> {
    Str::new(text.to_owned()).map_err(|_| "1 to 256 characters")
}

impl SearchArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let conversation_filter = self.within.as_deref().map(CliRecipient::parse).transpose()?;
        let link = context.connect().await?;
        let conversation = match conversation_filter {
            Some(conversation_filter) => Some(conversation_filter.resolve_room(&link).await?),
            None => None,
        };
        let limit = Count::clamped(self.limit);
        let includes_mail = context.screen.tty
            && !context.globals.json
            && conversation.is_none()
            && !self.query.trim().is_empty();
        let mail_search =
            includes_mail.then(|| MailSearchArgs::of(self.query.as_str().to_owned(), self.limit));
        let search_params = Params { query: self.query, conversation, limit, copies: true };
        let search_results = link.call::<call::Search>(&search_params).await?;
        let mut table =
            OutputTable::new(&["WITH", "SEQ", "WHEN", "WHO", "TEXT"], "No chat messages found.");
        let names = DisplayNames::of(&link, &search_results.hits).await;
        for hit in &search_results.hits {
            table.add_row(hit_row(context, &names, hit));
        }
        let hits = search_results.hits.iter();
        let file_marks: Vec<_> =
            hits.clone().map(|hit| expired_files_mark(hit).map(PeerText::new)).collect();
        // In a pipe, FILES must not move into the column of COPY.
        let filler =
            (!context.screen.tty && file_marks.iter().any(Option::is_some)).then(String::new);
        let copy_marks: Vec<_> = hits
            .map(|hit| {
                hit.copied_from.as_ref().map(copy_mark).or(filler.clone()).map(PeerText::new)
            })
            .collect();
        table.add_optional_column("COPY", copy_marks.iter().map(Option::as_ref));
        table.add_optional_column("FILES", file_marks.iter().map(Option::as_ref));

        let mut report = CliOutput::of(&search_results, table.render(&context.screen));
        if let Some(mail_search) = mail_search {
            let mail = mail_search.run(context).await?;
            let heading = |text| context.screen.paint(TextStyle::Strong, text);
            report.text = format!(
                "{}\n{}\n{}\n{}",
                heading("Chats"),
                report.text,
                heading("Questions, answers and agents' mail"),
                mail.text
            );
            report.note = mail.note;
        }

        Ok(if search_results.hits.is_empty() && !includes_mail {
            report.with_note("To search agents' mail, use `messaging mail search`.")
        } else if search_results.more {
            report.with_note("More results: add words, or raise the limit with -n.")
        } else {
            report
        })
    }
}

fn hit_row(context: &CliContext, names: &DisplayNames, hit: &ChatLine) -> [TableCell; 5] {
    let mut text = hit.text.as_untrusted().to_owned();
    if context.screen.tty {
        text.extend(hit.files.iter().map(|file| format!(" [attached: {}]", file.describe())));
    }

    [
        TableCell::new(names.format_room(&hit.conversation)),
        TableCell::new(hit.seq.to_string()),
        TableCell::new(format_past_time(&context.screen, hit.at)),
        TableCell::new(author(names, hit)),
        TableCell::from_peer_text(&PeerText::new(text)),
    ]
}
