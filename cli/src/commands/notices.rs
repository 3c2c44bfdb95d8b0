//! `messaging notices`.
//! Spec: §11, §8.2

mod ack;
mod list;
mod watch;

use messaging_actions::names::{DisplayNames, format_requester};
use messaging_ipc::scalars::{Conversation, Room};
use messaging_ipc::shapes::{Notice, NoticeCategory};

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, safe_line};

/// List, watch and acknowledge notifications
///
/// Notifications cover new chat messages, mail to you, questions about your tasks, requests, changes to your devices,
/// and alarms. They contain no message text, unless you pass --lines.
///
/// Examples:
///   messaging notices
///   messaging notices watch --lines
///   messaging notices ack --all
///
/// See also: messaging chat, messaging request list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment, args_conflicts_with_subcommands = true)]
pub(crate) struct NoticesArgs {
    #[command(flatten)]
    list: list::NoticesListArgs,
    #[command(subcommand)]
    verb: Option<NoticesCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum NoticesCommand {
    #[command(alias = "ls")]
    List(list::NoticesListArgs),
    Watch(watch::NoticesWatchArgs),
    Ack(ack::NoticesAckArgs),
}

impl NoticesArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self.verb {
            None => self.list.run(context).await,
            Some(NoticesCommand::List(command)) => command.run(context).await,
            Some(NoticesCommand::Watch(command)) => command.run(context).await,
            Some(NoticesCommand::Ack(command)) => command.run(context).await,
        }
    }
}

const fn category_name(notice: &Notice) -> &'static str {
    match notice.category {
        NoticeCategory::Message => "message",
        NoticeCategory::Request => "request",
        NoticeCategory::Alert => "alert",
    }
}

/// Returns a notification's sender. For a request in a directory, that is the verified email and
/// organisation.
fn sender_name(notice: &Notice) -> String {
    let Some(sender) = &notice.from else { return String::new() };
    match (&notice.conversation, notice.category) {
        (
            Some(Conversation::Room(Room::Dm(person)) | Conversation::Agent { person, .. }),
            NoticeCategory::Request,
        ) if person.is_hosted() => format_requester(sender),
        _ => safe_line(sender.name.as_untrusted()),
    }
}

/// Returns a notification's conversation: `bob`, `#ops`, `bob/api`.
fn conversation_name(names: &DisplayNames, notice: &Notice) -> String {
    notice
        .conversation
        .as_ref()
        .map(|conversation| names.format_conversation(conversation))
        .unwrap_or_default()
}
