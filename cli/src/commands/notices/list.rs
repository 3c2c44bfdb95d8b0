//! `messaging notices list`.
//! Spec: §11

use messaging_actions::names::DisplayNames;
use messaging_ipc::call;
use messaging_ipc::methods::notice::ListNotices;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{Notice, NoticeCategory};

use crate::computer::status_report::waiting_counts::waiting_note;
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::terminal::screen::TextStyle;

/// List unacknowledged notifications, newest first
///
/// Examples:
///   messaging notices list
///   messaging notices --lines -n 200
///
/// See also: messaging notices watch, messaging notices ack
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct NoticesListArgs {
    /// Include the start of each chat message
    #[arg(long)]
    lines: bool,
    /// Show at most this many results
    #[arg(short = 'n', long, value_name = "N", default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=500))]
    limit: u64,
}

impl NoticesListArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let list_params = ListNotices { lines: self.lines, limit: Count::clamped(self.limit) };
        let notice_list = link.call::<call::NoticeList>(&list_params).await?;
        let mut table =
            OutputTable::new(&["ID", "KIND", "FROM", "WHERE", "AGE", "TEXT"], "No notifications.");
        let names = DisplayNames::of(&link, &notice_list.notices).await;
        for notice in &notice_list.notices {
            table.add_row(notice_row(context, &names, notice));
        }
        let note = waiting_note(&notice_list.counts);
        Ok(CliOutput { note, ..CliOutput::of(&notice_list, table.render(&context.screen)) })
    }
}

fn notice_row(context: &CliContext, names: &DisplayNames, notice: &Notice) -> [TableCell; 6] {
    let style = match notice.category {
        NoticeCategory::Alert => TextStyle::Warn,
        NoticeCategory::Message | NoticeCategory::Request => TextStyle::Plain,
    };
    [
        TableCell::id(&notice.id),
        TableCell::new(super::category_name(notice)).styled(style),
        TableCell::new(super::sender_name(notice)),
        TableCell::new(super::conversation_name(names, notice)),
        TableCell::new(format_past_time(&context.screen, notice.at)),
        notice.line.as_ref().map_or_else(TableCell::empty, TableCell::new).styled(style),
    ]
}
