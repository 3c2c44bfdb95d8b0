//! `messaging mail search`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_ipc::call;
use messaging_ipc::methods::archive::{HeldMail, MailHits, SearchMail};
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::Direction;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input;
use crate::input::address::CliRecipient;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};

/// Search the mail that your agents received or sent, newest first
///
/// A message matches if it contains every word, in any order, ignoring case. There is no query syntax. Searching marks
/// nothing as read and sends no read receipts.
///
/// Examples:
///   messaging mail search "build green"
///   messaging mail search migration --with bob/api --since 7d
///   messaging mail search "index.ts" --json
///
/// See also: messaging export, messaging read
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct MailSearchArgs {
    /// Words to search for
    #[arg(value_name = "WORDS")]
    query: String,
    /// Search only mail with this person or agent
    #[arg(long, value_name = "WHO", add = ArgValueCompleter::new(complete::recipients))]
    with: Option<String>,
    /// Include only messages since this time: 12h, 7d, 2w, a date (from local midnight), or a time such as "2026-01-31
    /// 12:00"
    #[arg(long, value_name = "WHEN")]
    since: Option<String>,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=1000))]
    limit: u64,
}

impl MailSearchArgs {
    /// Searches all mail.
    pub(in crate::commands) const fn of(query: String, limit: u64) -> Self {
        Self { query, with: None, since: None, limit }
    }

    pub(in crate::commands) async fn run(
        self,
        context: &CliContext,
    ) -> Result<CliOutput, CliError> {
        let invalid_query_error =
            || CliError::usage("the query is empty or too long", "use 1 to 256 characters.");
        let query = Str::new(self.query).map_err(|_| invalid_query_error())?;
        let since = self
            .since
            .as_deref()
            .map(|text| input::parse_since(context.screen.now, text))
            .transpose()?;
        let with = self.with.as_deref().map(CliRecipient::parse).transpose()?;

        let link = context.connect().await?;
        let peer_filter = match with {
            Some(with) => Some(with.resolve(&link).await?),
            None => None,
        };

        let mut search_params =
            SearchMail { query, with: peer_filter, since, cursor: None, limit: Count::default() };
        let mut mail_hits = MailHits { hits: Vec::new(), cursor: None };
        loop {
            let hits_left = self.limit.saturating_sub(mail_hits.hits.len() as u64);
            search_params.limit = Count::clamped(hits_left.min(100));
            let page = link.call::<call::MailSearch>(&search_params).await?;
            mail_hits.hits.extend(page.hits);
            mail_hits.cursor = page.cursor;
            match &mail_hits.cursor {
                // Each call scans a limited amount of mail, so continue from the cursor.
                Some(cursor) if (mail_hits.hits.len() as u64) < self.limit => {
                    search_params.cursor = Some(Str::new(cursor.clone())?);
                }
                _ => break,
            }
        }
        if mail_hits.hits.is_empty() {
            crate::input::address::check_known(&link, search_params.with.as_ref()).await?;
        }

        let mut table = OutputTable::new(&["ID", "WITH", "WAY", "AGE", "TEXT"], "Nothing found.");
        let names = link.fetch_display_names(&mail_hits.hits).await;
        for mail in &mail_hits.hits {
            table.add_row(hit_row(context, &names, mail));
        }
        let report = CliOutput::of(&mail_hits, table.render(&context.screen));
        Ok(match mail_hits.cursor {
            Some(_) => report.with_note("There may be more results: raise the limit with -n."),
            None => report,
        })
    }
}

fn hit_row(context: &CliContext, names: &DisplayNames, mail: &HeldMail) -> [TableCell; 5] {
    let direction_label = match mail.direction {
        Direction::In => "in",
        Direction::Out => "out",
    };
    [
        TableCell::id(mail.id),
        TableCell::new(names.format_peer(&mail.peer)),
        TableCell::new(direction_label),
        TableCell::new(format_past_time(&context.screen, mail.at)),
        mail.excerpt.as_ref().map_or_else(TableCell::empty, TableCell::from_peer_text),
    ]
}
