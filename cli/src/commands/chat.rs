//! `messaging chat`.
//! Spec: §11, §8.2 "Chats"

use clap_complete::ArgValueCompleter;
use messaging_actions::chat_text::excerpt_line;
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::count_with_noun;
use messaging_core::code::Code;
use messaging_core::peer_text::PeerText;
use messaging_ipc::call;
use messaging_ipc::methods::conv::{ListConversations, MarkRead};
use messaging_ipc::scalars::{Count, Target};
use messaging_ipc::shapes::ConversationView;

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::address::suggest::suggest_teammate;
use crate::mail::chat_view::ChatViewArgs;
use crate::mail::conversations::list_conversations;
use crate::mail::sending::unknown::suggest_channel;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};
use crate::terminal::screen::TextStyle;

/// List conversations, show one, or chat interactively (--follow)
///
/// Your messages have a delivery mark: `·` sending, `?` waiting for the other person, `✓` delivered to everyone, `✗`
/// not delivered. A terminal starts at the first unread message, and marks those shown as read.
/// With --follow, new messages appear as they arrive:
/// Enter sends, Alt-Enter inserts a line break, and /quit or Ctrl-D exits.
///
/// Examples:
///   messaging chat
///   messaging chat bob
///   messaging chat '#ops' --follow
///   messaging chat bob -n 100 --before 412
///
/// See also: messaging dm, messaging send, messaging search, messaging channel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ChatArgs {
    /// Conversation to show: <person>, '#<channel>' or me [default: list all conversations]
    #[arg(value_name = "WITH", add = ArgValueCompleter::new(complete::rooms))]
    with: Option<String>,
    /// Mark every chat message as read, in this conversation or in all of them
    #[arg(long, conflicts_with = "view")]
    mark_read: bool,
    #[command(flatten)]
    view: ChatViewArgs,
}

impl ChatArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.mark_read {
            return mark_all_read(context, self.with.as_deref()).await;
        }
        match self.with {
            Some(with) => match self.view.show(context, CliRecipient::parse(&with)?).await {
                Err(fault) if fault.code == Code::NotFound => {
                    let link = context.connect().await?;
                    let fault = match CliRecipient::parse(&with)? {
                        CliRecipient::Named(Target::Person(person)) => {
                            suggest_teammate(&link, fault, person.as_str()).await
                        }
                        _ => fault,
                    };
                    Err(suggest_channel(&link, fault, &with).await)
                }
                shown => shown,
            },
            None if self.view.is_default() => list(context).await,
            None => Err(CliError::usage(
                "these options need a conversation",
                "name a person or '#<channel>'.",
            )),
        }
    }
}

async fn mark_all_read(context: &CliContext, with: Option<&str>) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let only = match with {
        Some(with) => Some(CliRecipient::parse(with)?.resolve_room(&link).await?),
        None => None,
    };
    if let Some(room) = &only {
        // This marks nothing, but refuses an unknown conversation.
        link.call::<call::ConvMarkRead>(&MarkRead {
            conversation: room.clone(),
            up_to: 0,
            copies: true,
            seqs: None,
        })
        .await?;
    }

    let mut marked = 0;
    for view in list_conversations(&link).await? {
        if let Some(up_to) = view.last_seq
            && view.unread > 0
            && only.as_ref().is_none_or(|room| *room == view.conversation)
        {
            let params = MarkRead {
                conversation: view.conversation.clone(),
                up_to,
                copies: true,
                seqs: None,
            };
            marked +=
                view.unread.saturating_sub(link.call::<call::ConvMarkRead>(&params).await?.unread);
        }
    }
    Ok(CliOutput::new(
        serde_json::json!({"marked": marked}),
        format!("marked {} as read\n", count_with_noun(marked, "chat message")),
    ))
}

async fn list(context: &CliContext) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let list_params = ListConversations { limit: Count::clamped(u64::MAX), copies: true };
    let conversation_list = link.call::<call::ConvList>(&list_params).await?;
    let mut table =
        OutputTable::new(&["WITH", "UNREAD", "LAST", "MEMBERS"], "No conversations yet.");
    let names = DisplayNames::of(&link, &conversation_list).await;
    for view in &conversation_list.conversations {
        let style = if view.unread > 0 { TextStyle::Strong } else { TextStyle::Plain };
        let members = view.persons.as_ref().map(|persons| names.list(persons));
        table.add_row([
            TableCell::id(names.format_room(&view.conversation)).styled(style),
            TableCell::new(view.unread.to_string()).styled(style),
            view.last_at.map_or_else(TableCell::empty, |at| {
                TableCell::new(format_past_time(&context.screen, at))
            }),
            members.map_or_else(TableCell::empty, TableCell::new),
        ]);
    }
    if context.screen.tty {
        let last_line = |view: &ConversationView| {
            view.last.as_ref().map(|last| PeerText::new(excerpt_line(&names, last)))
        };
        let last_lines: Vec<_> = conversation_list.conversations.iter().map(last_line).collect();
        table.add_optional_column("MESSAGE", last_lines.iter().map(Option::as_ref));
    }
    Ok(CliOutput::of(&conversation_list, table.render(&context.screen)))
}
