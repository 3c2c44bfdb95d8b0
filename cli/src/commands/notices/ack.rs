//! `messaging notices ack`.
//! Spec: §11

use clap_complete::ArgValueCompleter;
use messaging_ipc::call;
use messaging_ipc::methods::notice::{AckNotices, ListNotices, NoticesAcked};
use messaging_ipc::scalars::{Count, List, Str};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::render::CliOutput;

/// Acknowledge notifications, removing them from the list
///
/// This does not answer a request, which keeps waiting for your approval.
///
/// Examples:
///   messaging notices ack m_01JZ3V7H2Q4W8X9Y0Z1A2B3C4D
///   messaging notices ack --all
///
/// See also: messaging notices list, messaging request list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct NoticesAckArgs {
    /// Notification ids
    #[arg(value_name = "ID", value_parser = id, required_unless_present = "all", conflicts_with = "all", add = ArgValueCompleter::new(complete::notices))]
    ids: Vec<NotificationIdArg>,
    /// Acknowledge all current notifications
    #[arg(long)]
    all: bool,
}

type NotificationIdArg = Str<0, 64>;

fn id(text: &str) -> Result<NotificationIdArg, &'static str> {
    Str::new(text.to_owned()).map_err(|_| "at most 64 characters")
}

/// The maximum number of notifications that one call lists or acknowledges.
const AT_ONCE: usize = 500;

impl NoticesAckArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let mut acked_count = 0;
        if self.all {
            loop {
                let list_params = ListNotices { lines: false, limit: Count::clamped(u64::MAX) };
                let notices = link.call::<call::NoticeList>(&list_params).await?.notices;
                let ids =
                    notices.iter().map(|notice| id(&notice.id)).collect::<Result<Vec<_>, _>>();
                let ids = ids.map_err(|_| {
                    CliError::local_failure(
                        "the daemon returned an invalid notification id",
                        "run `messaging doctor`.",
                    )
                })?;
                let ack_result = send(&link, &ids).await?;
                acked_count += ack_result;
                if ids.len() < AT_ONCE || ack_result == 0 {
                    break;
                }
            }
        } else {
            for ids in self.ids.chunks(AT_ONCE) {
                acked_count += send(&link, ids).await?;
            }
        }
        let text = match acked_count {
            1 => "acknowledged 1 notification\n".to_owned(),
            count => format!("acknowledged {count} notifications\n"),
        };
        Ok(CliOutput::of(&NoticesAcked { acked: acked_count }, text))
    }
}

async fn send(link: &DaemonLink<'_>, ids: &[NotificationIdArg]) -> Result<u64, CliError> {
    if ids.is_empty() {
        return Ok(0);
    }
    let ack = AckNotices { ids: List::new(ids.to_vec())? };
    Ok(link.call::<call::NoticeAck>(&ack).await?.acked)
}
