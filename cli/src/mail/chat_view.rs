//! Shows one conversation, for `chat` and `dm`.
//! Spec: §11, §8.2 "Chats"

mod follow;
mod live;
pub(crate) mod transcript;

use std::io::IsTerminal as _;

use messaging_actions::chat_text::missing_message_notes;
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::count_with_noun;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::conv::{ChatPage, ConvPage, MarkRead, PageCursor, Read};
use messaging_ipc::scalars::{Conversation, Count, List, Room};
use messaging_ipc::shapes::ChatLine;
use messaging_runtime::program::quoted;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::CliRecipient;
use crate::mail::last_chat::{self, FollowedChatGuard};
use crate::terminal::render::CliOutput;
use transcript::ChatRenderer;

/// Which lines are shown, and how.
#[derive(Debug, clap::Args)]
#[group(id = "view", multiple = true)]
pub(crate) struct ChatViewArgs {
    /// Show at most this many chat messages [default: 50]
    #[arg(short = 'n', long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100))]
    limit: Option<u64>,
    /// Show the messages just before this sequence number
    #[arg(long, value_name = "SEQ", conflicts_with_all = ["after", "follow"])]
    before: Option<u64>,
    /// Show the messages just after this sequence number
    #[arg(long, value_name = "SEQ", conflicts_with = "follow")]
    after: Option<u64>,
    /// Show only the thread that contains this message
    #[arg(long, value_name = "ID")]
    thread: Option<Ulid>,
    /// Keep running and show new messages
    #[arg(short, long)]
    follow: bool,
    /// Do not mark messages as read
    #[arg(long)]
    keep_unread: bool,
    /// Show message ids, for use with `send --reply`
    #[arg(long)]
    ids: bool,
}

impl ChatViewArgs {
    pub(crate) fn is_default(&self) -> bool {
        let Self { limit, before, after, thread, follow, keep_unread, ids } = self;
        limit.is_none()
            && before.is_none()
            && after.is_none()
            && thread.is_none()
            && !follow
            && !keep_unread
            && !ids
    }

    /// Shows the conversation with a person or a channel.
    pub(crate) async fn show(
        self,
        context: &CliContext,
        with: CliRecipient,
    ) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let room = with.resolve_room(&link).await?;

        // A thread view omits messages, and moving the read cursor past them would hide them.
        let should_mark_read = context.screen.tty && !self.keep_unread && self.thread.is_none();
        let mut renderer = ChatRenderer::new(&context.screen, self.ids);

        last_chat::record_chat(context, &room);
        if self.follow {
            let _followed = FollowedChatGuard(context, room.clone());
            let room_name = DisplayNames::of(&link, &room).await.format_room(&room);
            let follower =
                follow::ChatFollower::new(context, room, room_name, self.thread, should_mark_read);
            return follower.run(renderer, self.limit).await;
        }

        let mut params = page_params(&room, self.thread, self.after, self.limit);
        params.before = self.before.map(PageCursor::Line);
        // A reader wants what was said next, and a script everything that has arrived since.
        params.by_time =
            !context.globals.json && self.after.is_none_or(|seq| seq > 0 && context.screen.tty);
        params.from_unread = should_mark_read && self.before.is_none() && self.after.is_none();
        let page = fetch_page(&link, &params).await?;
        let unread =
            if should_mark_read { mark_shown(&link, &room, &page.lines).await? } else { 0 };

        renderer.load_names(&link, &page.lines).await;
        // On a terminal the advice is printed below each message instead.
        let last_piped_line = if context.screen.tty { None } else { page.lines.last() };
        let advice =
            last_piped_line.and_then(|last| renderer.delivery_advice(&context.screen, last));
        let text = renderer.render_page(&context.screen, &page.lines);

        let note = match (page.lines.first(), page.lines.last()) {
            _ if unread > 0 => Some(format!(
                "{} not shown: run `messaging chat {}` to continue.",
                count_with_noun(unread, "unread chat message"),
                quoted(&DisplayNames::of(&link, &room).await.format_room(&room))
            )),
            _ if page.newer => Some("Newer messages follow: run this command again.".to_owned()),
            (_, Some(last)) if page.more && self.after.is_some() => {
                Some(format!("More results: --after {}", last.seq))
            }
            (Some(first), _) if page.more => Some(format!("More results: --before {}", first.seq)),
            _ => None,
        };
        let notes = missing_message_notes(&page).into_iter().chain(advice);
        let note = notes.chain(note).reduce(|first, next| format!("{first}\n{next}"));
        let report = CliOutput::of(&ConvPage::Lines(page), text);
        Ok(match note {
            Some(note) => report.with_note(note),
            None => report,
        })
    }
}

/// Whether the person can type messages interactively.
fn can_type(context: &CliContext) -> bool {
    context.screen.tty && !context.globals.json && std::io::stdin().is_terminal()
}

/// Asks for the latest messages, or those after a sequence number.
fn page_params(room: &Room, thread: Option<Ulid>, after: Option<u64>, limit: Option<u64>) -> Read {
    Read {
        key: None,
        conversation: Conversation::Room(room.clone()),
        thread,
        before: None,
        after: after.map(PageCursor::Line),
        limit: limit.map(Count::clamped),
        copies: true,
        from_unread: false,
        by_time: false,
    }
}

async fn fetch_page(link: &DaemonLink<'_>, params: &Read) -> Result<ChatPage, CliError> {
    match link.call::<call::ConvRead>(params).await? {
        ConvPage::Lines(page) => Ok(page),
        ConvPage::Agent { .. } => Err(CliError::local_failure(
            "the daemon returned an unexpected kind of page",
            "run `messaging doctor`.",
        )),
    }
}

/// Marks exactly these messages as read, and returns how many others are unread.
async fn mark_shown(
    link: &DaemonLink<'_>,
    room: &Room,
    lines: &[ChatLine],
) -> Result<u64, CliError> {
    let seqs = List::new(lines.iter().map(|line| line.seq).collect())?;
    let params = MarkRead { conversation: room.clone(), up_to: 0, copies: true, seqs: Some(seqs) };
    Ok(link.call::<call::ConvMarkRead>(&params).await?.unread)
}
