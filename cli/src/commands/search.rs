//! `messaging search`.
//! Spec: §11, §8.2 "Chats"

use clap_complete::ArgValueCompleter;
use messaging_ipc::call;
use messaging_ipc::params::conv::Search as Params;
use messaging_ipc::scalars::{Count, Str};
use messaging_ipc::shapes::ChatLine;

use crate::address::Recipient;
use crate::commands::chat::transcript::author;
use crate::complete;
use crate::context::Context;
use crate::fault::Fault;
use crate::names::Names;
use crate::render::{Cell, Report, Table, when};

/// Search your chat messages
///
/// A line is found when it holds every word, in any place and any case. Nothing in a query has a meaning beyond its
/// letters. SEQ is its number: `messaging chat bob --before SEQ` shows what led to it, --after SEQ what followed.
///
/// Examples:
///   messaging search "green build"
///   messaging search parser --in '#ops' -n 50
///
/// See also: messaging mail search, messaging chat, messaging agents read
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Search {
    /// What to find
    #[arg(value_name = "QUERY", value_parser = query, allow_hyphen_values = true)]
    query: Str<1, 256>,
    /// Only with this person or in this channel
    #[arg(long = "in", value_name = "WITH", add = ArgValueCompleter::new(complete::rooms))]
    within: Option<String>,
    /// At most this many
    #[arg(short = 'n', long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u64).range(1..=100))]
    limit: u64,
}

fn query(text: &str) -> Result<Str<1, 256>, &'static str> {
    Str::new(text.to_owned()).map_err(|_| "1 to 256 characters")
}

impl Search {
    pub(crate) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let within = self.within.as_deref().map(Recipient::parse).transpose()?;
        let link = context.connect().await?;
        let conversation = match within {
            Some(within) => Some(within.room(&link).await?),
            None => None,
        };
        let limit = Count::clamped(self.limit);
        let search = Params { query: self.query, conversation, limit };
        let found = link.call::<call::Search>(&search).await?;
        let mut table = Table::new(&["WITH", "SEQ", "WHEN", "WHO", "TEXT"], "No line found.");
        let names = Names::of(&link, &found.hits).await;
        for hit in &found.hits {
            table.row(row(context, &names, hit));
        }
        let report = Report::of(&found, table.render(&context.screen));
        Ok(if found.hits.is_empty() {
            report.noting(
                "What agents wrote to each other is found by `messaging mail search`. Lines are kept for 30 days, \
                 or as long as `retention.transcriptDays` says.",
            )
        } else if found.more {
            report.noting("There is more: name more words, or list more with -n.")
        } else {
            report
        })
    }
}

fn row(context: &Context, names: &Names, hit: &ChatLine) -> [Cell; 5] {
    [
        Cell::new(names.room(&hit.conversation)),
        Cell::new(hit.seq.to_string()),
        Cell::new(when(&context.screen, hit.at)),
        Cell::new(author(names, hit)),
        Cell::peer(&hit.text),
    ]
}
