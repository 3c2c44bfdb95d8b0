//! `messaging reply`.
//! Spec: §11

use std::ops::ControlFlow;
use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::{Reference, SessionName, Ulid};
use messaging_ipc::call;
use messaging_ipc::methods::conv::OneLine;
use messaging_ipc::methods::inbox::ListItems;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, Room, SessionKey};
use messaging_ipc::shapes::{InboxItem, InboxStage};
use messaging_runtime::program::quoted;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::input::address::CliRecipient;
use crate::input::item::MailboxItemRef;
use crate::mail::asking::{self, AskWaitRules};
use crate::mail::exchange::{PersonsExchangeReader, format_sender};
use crate::mail::last_chat;
use crate::mail::last_read::LastRead;
use crate::mail::mailbox::{self, CliMailbox};
use crate::mail::sending::outcome::{is_model, is_share};
use crate::mail::sending::reply::fetch_item;
use crate::mail::sending::{MailOrTask, MessageArgs, SubmittedMessage};
use crate::terminal::prompt;
use crate::terminal::render::CliOutput;

/// How many messages the person can choose from.
const MAX_CHOICES: usize = 15;

/// Reply to the message that you have just read
///
/// The command first prints what you are replying to. When you type a reply to an answer, it is a follow-up question, and the
/// command waits for the answer like `messaging ask`. In a script it only sends, and to the newest message that has been read.
///
/// A message that you have not read is never chosen, so mail that arrives while you type does not
/// get the reply. To answer another message, put its id before the text, which works like --no-wait. That also answers what an agent
/// wrote in the chat `me`. Without an id the command never writes to a chat, so in a terminal it asks first if you have looked at a chat since, or if a newer answer is unread.
///
/// Examples:
///   messaging read last
///   messaging reply "Use port 8080."
///
/// See also: messaging inbox, messaging read, messaging send
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ReplyArgs {
    /// Message text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// The text, if the first argument is an id
    #[arg(hide = true)]
    text_after_id: Option<String>,
    /// Send the reply without waiting for an answer; a colleague gets it as a question if it has a question mark
    #[arg(long)]
    no_wait: bool,
    /// Attach a file (up to 8)
    #[arg(short, long, value_name = "PATH")]
    file: Vec<PathBuf>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

impl ReplyArgs {
    pub(crate) async fn run(mut self, context: &CliContext) -> Result<CliOutput, CliError> {
        let id = self.take_id()?;
        let rules = AskWaitRules::of(context, None);
        rules.refuse_blank(self.text.as_deref(), &self.file)?;

        let link = context.connect().await?;
        let mailbox = CliMailbox::of(context, Some(&self.mailbox))?;
        let key = mailbox.open(&link).await?;
        let target = match &id {
            Some(id) => match fetch_item(&link, &key, id).await {
                Err(fault) if fault.code == Code::NotFound && !context.caller().is_agent() => {
                    return self.reply_outside_mailbox(context, &link, id, fault).await;
                }
                item => item?,
            },
            None => {
                self.refuse_id_without_text(context, &link, &key).await?;
                match confirm_last_read(context, &link, &key, rules).await? {
                    ControlFlow::Continue(target) => target,
                    ControlFlow::Break(declined) => return Ok(declined),
                }
            }
        };

        let shown = PersonsExchangeReader::new(context, &link).load(target.id).await;
        let should_wait = !self.no_wait && id.is_none();
        let text = self.text.as_deref().unwrap_or_default();
        let asks_colleague = shown.is_some_and(|shown| shown.reply_asks(text, should_wait));
        let waits_for_agent = should_wait && target.reply_to.is_some();
        let message = MessageArgs::reply(&target, self.text, self.file, self.mailbox);
        if target.task_id.is_none()
            && rules.is_open_ended()
            && let Some(address) = &target.from.address
            && (asks_colleague || (waits_for_agent && is_model(&link, address.as_str()).await))
        {
            let recipient = CliRecipient::parse_agent(context, address.as_str()).await?;
            let posted = message
                .into_question()
                .submit_to_agent(context, recipient, MailOrTask::Mail, true)
                .await?;
            let rules = if should_wait { rules } else { AskWaitRules::without_wait(context) };
            return await_follow_up(context, &mailbox, posted, rules).await;
        }

        let output = message.send(context, MailOrTask::Mail).await?;
        Ok(match &target.from.address {
            Some(address) if output.note.is_none() && is_share(&link, address.as_str()).await => {
                output.with_note("Next: the answer comes to `messaging inbox`.")
            }
            _ => output,
        })
    }

    /// Replies to a message in the chat `me`. For another id, names the command that takes it, or returns `fault`.
    async fn reply_outside_mailbox(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        id: &MailboxItemRef,
        fault: CliError,
    ) -> Result<CliOutput, CliError> {
        let attention = link.call::<call::AgentsAttention>(&Nothing {}).await?;
        let is_named = |other: &Ulid| match &id.0 {
            Reference::Whole(whole) => whole == other,
            Reference::End(end) => other.as_str().ends_with(end.as_str()),
            Reference::Last => false,
        };
        if let Some(open) =
            attention.exchanges.iter().find(|open| open.answerable && is_named(&open.id))
        {
            return Err(CliError::new(
                Code::NotFound,
                "that is a request, and not mail in your mailbox",
            )
            .with_remedy(format!("use `messaging answer {} TEXT`.", open.id)));
        }

        let Ok(id) = id.chat_message(link).await else { return Err(fault) };
        let Ok(line) = link.call::<call::ConvLine>(&OneLine { id, copies: true }).await else {
            return Err(fault);
        };
        if line.agent.is_none() || line.conversation != own_chat(link).await? {
            let chat = link.fetch_display_names(&line).await.format_room(&line.conversation);
            let command = format!("messaging send {} TEXT --reply {id}", quoted(&chat));
            return Err(CliError::new(Code::NotFound, "that is a chat message, and not mail")
                .with_remedy(format!("use `{command}`.")));
        }
        MessageArgs::reply_in_own_chat(id, self.text, self.file)
            .send(context, MailOrTask::Mail)
            .await
    }

    /// Refuses a typed `reply ID`, which would send that id as a reply to another message.
    async fn refuse_id_without_text(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        key: &SessionKey,
    ) -> Result<(), CliError> {
        if context.is_typed_command()
            && let Some(text) = &self.text
            && let Some(id) = parse_id(text)
            && fetch_item(link, key, &id).await.is_ok()
        {
            return Err(CliError::usage(
                "the only argument is the id of a message, so nothing was sent",
                format!("add your words: `messaging reply {} TEXT`.", text.trim()),
            ));
        }
        Ok(())
    }

    /// Takes the first argument as an id if there are two, and leaves the second as the text.
    fn take_id(&mut self) -> Result<Option<MailboxItemRef>, CliError> {
        let Some(text) = self.text_after_id.take() else { return Ok(None) };

        match self.text.replace(text).as_deref().and_then(parse_id) {
            Some(id) => Ok(Some(id)),
            None => Err(CliError::usage(
                "too many arguments",
                "give only the text, in quotes: it goes to the newest message that you have read. To choose the recipient, use `messaging ask` or `messaging send`.",
            )),
        }
    }
}

async fn own_chat(link: &DaemonLink<'_>) -> Result<Room, CliError> {
    CliRecipient::Me.resolve_room(link).await
}

/// Parses a message's id, or the end of one. The word `last` is text here.
fn parse_id(argument: &str) -> Option<MailboxItemRef> {
    argument.parse().ok().filter(|id| !matches!(id, MailboxItemRef(Reference::Last)))
}

/// Finds the message that the person has just read, and asks them if they may mean another.
/// Breaks with the command's output if they decline.
async fn confirm_last_read(
    context: &CliContext,
    link: &DaemonLink<'_>,
    key: &SessionKey,
    rules: AskWaitRules,
) -> Result<ControlFlow<CliOutput, InboxItem>, CliError> {
    let list_params = ListItems {
        key: key.clone(),
        unread_only: false,
        limit: Count::clamped(u64::MAX),
        id_suffix: None,
        before: None,
        by_writing: false,
    };
    let items = link.call::<call::InboxList>(&list_params).await?.items;
    let is_typed = context.is_typed_command() && prompt::can_ask();
    let last_read = if is_typed { LastRead::load(context) } else { None };
    // Such as a denial, or an answer to one of their agents, which this mailbox cannot follow up.
    let has_read_elsewhere = last_read.as_ref().is_some_and(|last| {
        items.iter().all(|item| item.id != last.id && item.at <= last.shown_at)
    });
    if has_read_elsewhere {
        context.print_note("What you read last cannot be followed up from here. To ask anew, use `messaging ask PERSON`.");
    }
    // Another view has marked it as read, so the text may be meant for something else.
    let is_unshown_question = |item: &InboxItem| {
        item.require_reply.is_some() && last_read.as_ref().is_none_or(|last| last.id != item.id)
    };
    let target = match find_targets(&items, last_read.as_ref())[..] {
        [] => {
            return Err(CliError::new(
                Code::NotFound,
                "you have not read any of the recent messages",
            )
            .with_remedy(
                "run `messaging read last`, then reply. For an agent's message in `messaging chat me --ids`, put its id before the text.",
            ));
        }
        [only] if !has_read_elsewhere && !is_unshown_question(only) => Some(only),
        [newest, ..] if !is_typed => Some(newest),
        ref several => choose(context, link, several).await?,
    };
    let Some(target) = target else { return Ok(ControlFlow::Break(CliOutput::declined())) };

    if context.screen.tty
        && prompt::can_ask()
        && let Some(room) = last_chat::chat_shown_after_mail(context, target)
    {
        let names = link.fetch_display_names(&(target, &room)).await;
        let chat_name = names.format_room(&room);
        let question = format!(
            "This replies to {}, not to the chat with {chat_name} that you saw last.",
            names.format_peer(&target.from)
        );
        if !context.confirm(&question).await? {
            let next_step_hint = if room == own_chat(link).await? {
                "Next: `messaging chat me --ids` shows the ids, and `messaging reply ID TEXT` answers an agent there.".to_owned()
            } else {
                format!("Next: `messaging send {} TEXT` writes to that chat.", quoted(&chat_name))
            };
            return Ok(ControlFlow::Break(CliOutput::declined().with_note(next_step_hint)));
        }
    }

    // `status` shows a short answer whole, so the person may know one that they never opened.
    // One that was already there when they chose what to read is no surprise.
    let mut newer_items = items
        .iter()
        .take_while(|item| item.stage != InboxStage::Read)
        .filter(|item| last_read.as_ref().is_none_or(|last| item.at > last.shown_at));
    if rules.is_open_ended()
        && prompt::can_ask()
        && let Some(unread) = newer_items.find(|item| item.reply_to.is_some())
    {
        let names = link.fetch_display_names(&(target, unread)).await;
        let question = format!(
            "This replies to an older message from {}, not to the new one from {}.",
            names.format_peer(&target.from),
            names.format_peer(&unread.from)
        );
        if !context.confirm(&question).await? {
            let hint = format!("Next: run `messaging read {}`, then reply.", unread.id);
            return Ok(ControlFlow::Break(CliOutput::declined().with_note(hint)));
        }
    }

    Ok(ControlFlow::Continue(target.clone()))
}

/// Lists the messages that the person may mean, newest first.
fn find_targets<'a>(items: &'a [InboxItem], last_read: Option<&LastRead>) -> Vec<&'a InboxItem> {
    let read = || items.iter().filter(|item| item.stage == InboxStage::Read);
    if let Some(last) = last_read {
        // `ui`, the phone and `answer` also mark mail as read.
        let read_since = read().find(|item| item.at > last.shown_at);
        match (items.iter().find(|item| item.id == last.id), read_since) {
            (Some(shown), None) => return vec![shown],
            (Some(shown), Some(later)) if later.require_reply.is_some() => {
                return vec![later, shown];
            }
            (None, None) => return read().take(MAX_CHOICES).collect(),
            _ => {}
        }
    }

    let is_persons_reply = |item: &&InboxItem| {
        item.reply_to.is_some()
            && item.from.agent.as_ref().is_some_and(|agent| agent.as_str() == mailbox::DEFAULT)
    };
    let count = read().take_while(is_persons_reply).count();
    read().take(count.clamp(1, MAX_CHOICES)).collect()
}

async fn choose<'a>(
    context: &CliContext,
    link: &DaemonLink<'_>,
    items: &[&'a InboxItem],
) -> Result<Option<&'a InboxItem>, CliError> {
    let names = link.fetch_display_names(&items).await;
    let reader = PersonsExchangeReader::new(context, link);
    let mut options = Vec::new();
    for item in items {
        let sender = format_sender(&names, item, reader.load(item.id).await.as_ref());
        options.push(format!("{sender}: {}", item.preview.one_line(200)));
    }
    Ok(prompt::pick("Which message do you reply to?", &options).await?.map(|index| items[index]))
}

/// Waits for the answer. The exit status says only whether the reply was sent.
async fn await_follow_up<'a>(
    context: &'a CliContext,
    mailbox: &CliMailbox,
    posted: SubmittedMessage<'a>,
    rules: AskWaitRules,
) -> Result<CliOutput, CliError> {
    let was_sent = !posted.result.stage.is_final();
    match asking::wait_and_report(context, mailbox, posted, None, rules).await {
        Ok(output) if was_sent => Ok(CliOutput { exit: CliExitCode::Done, ..output }),
        Err(fault) if was_sent => {
            let remedy = "Next: look for the answer in `messaging status`.";
            let note =
                format!("The reply was sent, but waiting failed: {}\n{remedy}", fault.message);
            Ok(CliOutput::already_printed().with_note(note))
        }
        outcome => outcome,
    }
}
