//! `messaging read`.
//! Spec: §11, §8.2 "item.read"

use std::path::PathBuf;

use clap_complete::ArgValueCompleter;
use messaging_actions::exchange::{EarlierMessage, ExchangeMessage, MessageAuthor, MessageRole};
use messaging_actions::names::DisplayNames;
use messaging_actions::wording::describe_file_expiry;
use messaging_core::code::Code;
use messaging_core::ids::{Reference, SessionName, Ulid};
use messaging_core::limits::TTL_MS;
use messaging_ipc::call;
use messaging_ipc::methods::conv::OneLine;
use messaging_ipc::methods::exchange::ExchangeState;
use messaging_ipc::methods::inbox::{GetItem, ItemRead, ListItems, ReadItem};
use messaging_ipc::methods::task::Get as GetTask;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Count, SessionKey};
use messaging_ipc::shapes::{A2aObject, ChatLine, InboxItem, StageAt};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::help::complete;
use crate::input::item::MailboxItemRef;
use crate::mail::exchange::PersonsExchangeReader;
use crate::mail::mailbox::CliMailbox;
use crate::mail::{files, last_chat, last_read};
use crate::terminal::render::message::{
    attachments_section, render_answer, render_body, render_received,
};
use crate::terminal::render::question::render_question;
use crate::terminal::render::{
    CliOutput, KeyValueList, format_past_time, safe_line, task, wrap_with_prefix,
};
use crate::terminal::untrusted::author;

const ON_ITS_WAY: &str = "A file of this message is still on its way.";

/// Read a message, or show the delivery status of one that you sent
///
/// In a terminal you can leave out the id, and get the oldest unread message. An answer is shown with its question.
///
/// The first read sends a read receipt, unless you pass --peek. Terminal control characters are shown as [U+XXXX];
/// --raw and --save give the exact bytes.
///
/// Examples:
///   messaging read
///   messaging read last
///   messaging read 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --peek --raw
///   messaging read 01JZ3V7H2Q4W8X9Y0Z1A2B3C4D --save attachments
///
/// See also: messaging inbox, messaging send, messaging task show
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ReadArgs {
    /// Id of a message, chat message or task (from `messaging inbox`, or `envelopeId` of `messaging send --json`), its last four or more
    /// characters, or `last` for the newest message
    #[arg(value_name = "ID")]
    id: Option<MailboxItemRef>,
    /// Print the whole A2A message as JSON
    #[arg(long)]
    raw: bool,
    /// Do not mark the message as read
    #[arg(long)]
    peek: bool,
    /// Save the message's parts to this folder, and download its files; existing files are never overwritten
    #[arg(long, value_name = "DIR")]
    save: Option<PathBuf>,
    /// Use this mailbox
    #[arg(long = "as", value_name = "NAME", default_value = "cli", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: SessionName,
}

/// Received mail, with the question that it answers, or the answer that it follows up.
struct ShownMail<'a> {
    item: &'a InboxItem,
    message: &'a A2aObject,
    exchange: Option<ExchangeMessage>,
}

impl ReadArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.id.is_none() && !context.prints_for_person() {
            return Err(CliError::usage(
                "a script must say which message to read",
                "add an id from `messaging inbox`, or `last`.",
            ));
        }
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, Some(&self.mailbox))?.open(&link).await?;
        let Some(typed) = &self.id else {
            return self.read_oldest_unread(context, &link, mailbox_key).await;
        };

        let id = match typed.message(&link, &mailbox_key, true).await {
            Err(fault) if fault.code == Code::NotFound && typed.0 != Reference::Last => {
                typed.chat_message(&link).await?
            }
            found => found?,
        };
        self.read(context, &link, mailbox_key, id).await
    }

    async fn read_oldest_unread(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        key: SessionKey,
    ) -> Result<CliOutput, CliError> {
        let params = ListItems {
            key: key.clone(),
            unread_only: true,
            limit: Count::clamped(u64::MAX),
            id_suffix: None,
            before: None,
            by_writing: context.is_typed_command(),
        };
        let items = link.call::<call::InboxList>(&params).await?.items;
        let mut unread = self.list_unread_failures(link).await;
        unread.extend(items.iter().map(|item| item.id));
        let oldest = unread.pop().ok_or_else(|| {
            CliError::new(Code::NotFound, "there is no unread message")
                .with_remedy("`messaging inbox --all` lists those that you have read.")
        })?;

        let output = self.read(context, link, key, oldest).await?;
        Ok(match unread.len() {
            count if count == 0 || self.peek => output,
            count => output
                .with_note(format!("Next: `messaging read` shows the next one ({count} unread).")),
        })
    }

    /// Lists the person's questions that were denied or will not be answered, newest first. No message says so.
    async fn list_unread_failures(&self, link: &DaemonLink<'_>) -> Vec<Ulid> {
        let attention = link.call::<call::AgentsAttention>(&Nothing {}).await.unwrap_or_default();
        let exchanges = attention.exchanges.into_iter().rev();
        exchanges
            .filter(|open| open.denied || open.state == ExchangeState::Undelivered)
            .filter(|open| open.session == self.mailbox && open.task_id.is_none())
            .map(|open| open.id)
            .collect()
    }

    async fn read(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        mailbox_key: SessionKey,
        id: Ulid,
    ) -> Result<CliOutput, CliError> {
        if self.peek || self.save.is_some() {
            // A message is marked read only after its parts are safe on disk.
            let get_params = GetItem { key: mailbox_key.clone(), id, message: true };
            let entry = match link.call::<call::InboxGet>(&get_params).await {
                Err(fault) if fault.code == Code::NotFound => {
                    return self.show_task_or_chat(context, link, mailbox_key, id, fault).await;
                }
                entry => entry?,
            };
            let message = entry.message.clone().unwrap_or_default();
            let names = link.fetch_display_names(&entry.item).await;
            let has_expired = context.screen.now.since(entry.item.sent_at) >= TTL_MS;
            let saved_files =
                self.save(context, &message, author(&entry.item.from), has_expired).await?;
            let exchange = PersonsExchangeReader::new(context, link).load(id).await;
            let shown = ShownMail { item: &entry.item, message: &message, exchange };
            if self.peek {
                let report = CliOutput::of(&entry, "");
                return Ok(self.show(context, &names, report, &shown, &saved_files));
            }
            let read_result =
                link.call::<call::ItemRead>(&ReadItem { key: mailbox_key, id }).await?;
            let report = CliOutput::of(&read_result, "");
            return Ok(self.show(context, &names, report, &shown, &saved_files));
        }

        let read =
            match link.call::<call::ItemRead>(&ReadItem { key: mailbox_key.clone(), id }).await {
                Err(fault) if fault.code == Code::NotFound => {
                    return self.show_task_or_chat(context, link, mailbox_key, id, fault).await;
                }
                read => read?,
            };
        let report = CliOutput::of(&read, "");
        let names = link.fetch_display_names(&read).await;
        match &read {
            ItemRead::Received { item, message } => {
                let params = GetItem { key: mailbox_key, id, message: false };
                let is_arriving = !files::stored_files(message).is_empty()
                    && link.call::<call::InboxGet>(&params).await?.files_arriving;
                let report = if is_arriving { report.with_note(ON_ITS_WAY) } else { report };
                let exchange = PersonsExchangeReader::new(context, link).load(id).await;
                Ok(self.show(context, &names, report, &ShownMail { item, message, exchange }, ""))
            }
            ItemRead::Sent { message: Some(message), .. } if self.raw => {
                let message_json = message.clone().into_value();
                let text = context.format_json(&message_json, context.screen.tty) + "\n";
                Ok(CliOutput { json: message_json, text, ..report })
            }
            ItemRead::Sent { .. } if self.raw => {
                Err(CliError::new(Code::NotFound, "the text of this sent message was not stored"))
            }
            ItemRead::Sent { to, code: Some(Code::Declined), message: Some(message), .. }
                if context.prints_for_person() && to.contains("/cli@") =>
            {
                // `reply` must not follow up an earlier answer in its place.
                last_read::record(context, id);
                let address = names.with_person_name(to);
                let person = safe_line(address.split('/').next().unwrap_or_default());
                let question = render_question(&context.screen, "You asked", &message.text());
                Ok(CliOutput {
                    text: format!("{question}{person} denied the question.\n"),
                    ..report
                })
            }
            ItemRead::Sent { to, history, message, waiting, .. } => {
                let mut text = render_sent(context, &names.with_person_name(to), history);
                let code = history.last().and_then(|step| step.code);
                if matches!(code, Some(Code::NotMember | Code::UnknownDevice)) {
                    text += "A device was removed before this was answered. If it still matters, send it again.\n";
                }
                if let Some(waiting) = waiting {
                    let delay_cause = crate::mail::waiting::fetch_delay_cause(link, id).await;
                    text += &(crate::mail::waiting::describe_delay(
                        &context.screen,
                        waiting,
                        delay_cause,
                    ) + "\n");
                }
                if let Some(message) = message {
                    text += &render_body(&context.screen, message);
                    if files::is_uploading(context, message).await {
                        return Ok(CliOutput { text, ..report.with_note(ON_ITS_WAY) });
                    }
                }
                Ok(CliOutput { text, ..report })
            }
        }
    }

    /// Shows the task or chat message with this id, after no mail matched. Returns `fault` if there
    /// is neither.
    async fn show_task_or_chat(
        &self,
        context: &CliContext,
        link: &DaemonLink<'_>,
        key: SessionKey,
        id: Ulid,
        fault: CliError,
    ) -> Result<CliOutput, CliError> {
        let (mut report, parts, from, has_expired) = if let Ok(found) =
            link.call::<call::TaskGet>(&GetTask { key, task_id: id, role: None }).await
        {
            (
                task::report_task(&context.screen, &link.fetch_display_names(&found).await, &found),
                found.task.results(),
                author(&found.task.peer).to_owned(),
                false,
            )
        } else if let Ok(line) = link.call::<call::ConvLine>(&OneLine { id, copies: true }).await {
            if self.save.is_some() && line.files.is_empty() {
                let remedy = "if its text names one, it arrived before your upgrade and was dropped: ask the sender to send it again.";
                return Err(CliError::new(
                    Code::NotFound,
                    "this chat message has no attachment to save",
                )
                .with_remedy(remedy));
            }
            last_chat::record_chat(context, &line.conversation);
            (
                render_chat_message(context, &link.fetch_display_names(&line).await, &line),
                line.attachments(),
                line.person.to_string(),
                line.expiring_files.iter().any(|expiry| expiry.expired),
            )
        } else {
            return Err(fault);
        };
        report.text += &self.save(context, &parts, &from, has_expired).await?;
        Ok(report)
    }

    /// Saves the parts if that was asked for, and returns the lines that report it.
    async fn save(
        &self,
        context: &CliContext,
        message: &A2aObject,
        from: &str,
        has_expired: bool,
    ) -> Result<String, CliError> {
        let Some(folder) = &self.save else { return Ok(String::new()) };
        let saved_file_names =
            match crate::mail::files::save(context, folder, message, from).await {
                Err(fault) if has_expired && fault.code == Code::NotFound => {
                    return Err(fault
                        .with_remedy("the file has expired, so ask the sender to send it again."));
                }
                saved => saved?,
            };
        Ok(crate::mail::files::describe_saved_files(&context.screen, from, &saved_file_names))
    }

    fn show(
        &self,
        context: &CliContext,
        names: &DisplayNames,
        report: CliOutput,
        &ShownMail { item, message, ref exchange }: &ShownMail<'_>,
        saved: &str,
    ) -> CliOutput {
        last_chat::record_mail(context, item.id);
        last_read::record(context, item.id);
        if self.raw {
            let message_json = message.clone().into_value();
            let text = context.format_json(&message_json, context.screen.tty) + "\n";
            return CliOutput { json: message_json, text, ..report };
        }

        let screen = &context.screen;
        let is_plain = item.attachments == 0 && item.flags.is_empty();
        let render_earlier = |earlier: &EarlierMessage| {
            let heading = match earlier.role {
                MessageRole::Question => "You asked",
                MessageRole::Answer => "You answered",
                MessageRole::Note => "You wrote",
            };
            render_question(screen, heading, &earlier.text)
        };
        let exchange = exchange.as_ref();
        let is_colleagues_answer = exchange.is_some_and(|exchange| {
            exchange.role == MessageRole::Answer && exchange.author != MessageAuthor::Agent
        });
        let text = match exchange.and_then(|exchange| exchange.earlier.as_ref()).map(render_earlier)
        {
            Some(question) if is_plain && (is_colleagues_answer || message.is_denial()) => {
                question + &render_answer(screen, names, item, message)
            }
            Some(question) => question + "\n" + &render_received(context, names, item, message),
            None => render_received(context, names, item, message),
        };
        CliOutput { text: text + saved, ..report }
    }
}

fn render_chat_message(context: &CliContext, names: &DisplayNames, of: &ChatLine) -> CliOutput {
    let mut facts = KeyValueList::default();
    let agent_suffix = of.agent.as_ref().map(|agent| format!("/{agent}")).unwrap_or_default();
    facts
        .add("From", names.typeable_name(&of.person) + &agent_suffix)
        .add("Chat", names.with_person_name(&of.conversation.to_string()));
    facts.add("Sent", format_past_time(&context.screen, of.at)).add("Id", of.id);
    facts.add_optional("Copied from", of.copied_from.as_ref().map(|source| &source.label));
    for expiry in &of.expiring_files {
        let when = describe_file_expiry(expiry.at, expiry.expired);
        facts.add("File", format!("attachment {} {when}", expiry.index + 1));
    }
    let text =
        wrap_with_prefix(context.screen.columns(), "  ", "  ", of.text.as_untrusted()).join("\n");
    CliOutput::of(
        of,
        format!(
            "{}\n{text}\n{}",
            facts.render(&context.screen),
            attachments_section(&context.screen, &of.attachments())
        ),
    )
}

fn render_sent(context: &CliContext, to: &str, history: &[StageAt]) -> String {
    let mut facts = KeyValueList::default();
    facts.add("To", to);
    for step in history {
        let code_suffix = step.code.map(|code| format!(", {code}")).unwrap_or_default();
        facts.add(
            context.screen.stage_label(step.stage),
            format!("{}{code_suffix}", format_past_time(&context.screen, step.at)),
        );
    }
    facts.render(&context.screen)
}
