//! Sends a message or a task, for every command that does so.
//! Spec: §11, §8.2 "msg.send"

mod broadcast;
mod chat_report;
mod draft;
pub(crate) mod forecast;
mod interrupted;
pub(crate) mod missing_grant;
pub(crate) mod outcome;
pub(crate) mod reply;
pub(crate) mod unknown;
mod wait;

use std::path::PathBuf;
use std::time::Duration;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::input;
use messaging_core::stage::Stage;
use messaging_harness::caller::ProcessCallerKind;
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::error::Reason;
use messaging_ipc::methods::conv::PersonSend;
use messaging_ipc::methods::msg::{self, FileRoute, OnBehalfOf, Sent};
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::{Broadcast, List, Printable, Room, SessionKey, Str, Target};
use messaging_ipc::shapes::{Part, SendResult, TaskOrMessage};
use messaging_worker::WorkerRunRecord;
use tokio::time::Instant;

use crate::agents::workers::restart;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::help::complete;
use crate::input::address::person::to_colleagues_mailbox;
use crate::input::address::starting::{parse_starting_agent, wait_for_recipient};
use crate::input::address::suggest::agent_required_error;
use crate::input::address::{CliRecipient, reported_name};
use crate::input::body::{self, TextPurpose};
use crate::input::item::MailboxItemRef;
use crate::mail::mailbox::CliMailbox;
use crate::mail::{exchange, files, waiting};
use crate::terminal::render::CliOutput;
use chat_report::{report_chat_status, stranger_email};
use forecast::DeliveryCaveats;
pub(crate) use interrupted::{CHECK_SENT, explain_unknown_outcome};
use missing_grant::missing_grant_remedy;
use outcome::{is_share, recipient_advice, report_send};
use unknown::{suggest_agent_address, suggest_agents, suggest_recipient};
use wait::{AwaitedDeliveryStage, wait_for_stage};

/// What is sent, and to whom.
#[derive(Debug, clap::Args)]
pub(crate) struct MessageArgs {
    /// Recipient: your <agent>[@device], <person>/<agent>, <person>, #<channel>, me, group:<name>, group:all or tree:children
    #[arg(value_name = "TO", add = ArgValueCompleter::new(complete::recipients))]
    to: String,
    /// Message text, or `-` to read standard input
    #[arg(value_name = "TEXT", allow_hyphen_values = true)]
    text: Option<String>,
    /// Add standard input to the text
    #[arg(long)]
    stdin: bool,
    /// Attach a file: up to 8 files of 2 GiB each
    #[arg(short, long, value_name = "PATH")]
    file: Vec<PathBuf>,
    /// Reply to this message id; for mail, the end of the id also works, or `last` once the message is read
    #[arg(long, value_name = "ID")]
    reply: Option<MailboxItemRef>,
    /// Set the A2A context id (agents only)
    #[arg(long, value_name = "ID")]
    context: Option<String>,
    /// Do not ask the recipient's host to wake the agent
    #[arg(long)]
    no_wake: bool,
    /// Keep the agent from ending its turn until it has replied, if its person trusts you (agents only)
    #[arg(long)]
    require_reply: bool,
    /// Whether it asks for a reply, even without requiring one.
    #[arg(skip)]
    is_question: bool,
    /// Set an idempotency key, so that repeating the command sends only once
    #[arg(long, value_name = "KEY")]
    key: Option<String>,
    /// Wait until the message is delivered, read or replied to, for 60 seconds or --timeout (agents only)
    #[arg(long, value_name = "STAGE", num_args = 0..=1, require_equals = true, default_missing_value = "delivered")]
    wait: Option<AwaitedDeliveryStage>,
    /// Send from this mailbox [default: cli]
    #[arg(long = "as", value_name = "NAME", add = ArgValueCompleter::new(complete::mailboxes))]
    mailbox: Option<SessionName>,
}

const WAIT: Duration = Duration::from_secs(60);
/// The longest that a healthy daemon takes to answer a send: a lookup, a presence and a verdict. A shorter timeout would report it as missing.
const DAEMON_SEND_TIME: Duration = Duration::from_secs(21);
/// The next step after this device's judge, an optional message check, has refused a message.
pub(crate) const JUDGE_REFUSAL_REMEDY: &str = "Next: if `messaging status` says that the judge \
                                               gave no verdict, repair it. Otherwise, change the \
                                               message.";

/// The kind of item sent to an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MailOrTask {
    /// A plain message.
    Mail,
    /// A task, optionally a subtask of another.
    Task {
        /// The parent task.
        on_behalf: Option<Ulid>,
    },
}

impl MessageArgs {
    /// Creates a plain chat message from the person, with no options.
    pub(crate) fn chat_message_to(to: String, text: String) -> Self {
        Self { is_question: false, ..Self::question(to, Some(text), Vec::new(), None, None) }
    }

    /// Makes the message ask for a reply.
    pub(crate) fn into_question(self) -> Self {
        Self { is_question: true, ..self }
    }

    /// Sets whether a reply is required.
    pub(crate) fn with_required_reply(self, require_reply: bool) -> Self {
        Self { require_reply, ..self }
    }

    /// Creates a message that asks for a reply.
    pub(crate) fn question(
        to: String,
        text: Option<String>,
        file: Vec<PathBuf>,
        key: Option<String>,
        mailbox: Option<SessionName>,
    ) -> Self {
        Self {
            to,
            text,
            stdin: false,
            file,
            reply: None,
            context: None,
            no_wake: false,
            require_reply: false,
            is_question: true,
            key,
            wait: None,
            mailbox,
        }
    }

    /// Sends the message.
    pub(crate) async fn send(
        mut self,
        context: &CliContext,
        purpose: MailOrTask,
    ) -> Result<CliOutput, CliError> {
        if self.stdin {
            self.text =
                Some(body::with_stdin(context, self.text, TextPurpose::AgentMessage).await?);
        }
        if Broadcast::is_meant(&input::address(&self.to)) {
            return broadcast::send(context, self, purpose).await;
        }
        let recipient = match purpose {
            // An agent cannot write in its person's chats.
            MailOrTask::Mail if context.caller().is_agent() => {
                let recipient = CliRecipient::parse_any(context, &self.to).await?;
                to_colleagues_mailbox(context, recipient.clone()).await.unwrap_or(recipient)
            }
            MailOrTask::Mail => CliRecipient::parse_any(context, &self.to).await?,
            MailOrTask::Task { .. } => parse_starting_agent(context, &self.to).await?,
        };
        match purpose {
            _ if recipient.is_agent() => self.send_and_report(context, recipient, purpose).await,
            MailOrTask::Mail => {
                let typed_address = input::address(&self.to);
                let is_reply = self.reply.is_some();
                match self.send_line(context, recipient).await {
                    Err(fault) if fault.code == Code::NotFound && is_reply => Err(fault
                        .with_remedy(
                            "check the recipient, and take the id from `messaging chat WITH \
                             --ids`.",
                        )),
                    Err(fault) if fault.code == Code::NotFound => {
                        Err(suggest_recipient(context, fault, &typed_address).await)
                    }
                    Err(fault) if context.caller().is_agent() => Err(suggest_agent_address(fault)),
                    sent => sent,
                }
            }
            MailOrTask::Task { .. } => Err(agent_required_error(context, "a task", &self.to).await),
        }
    }

    async fn send_and_report(
        self,
        context: &CliContext,
        to: CliRecipient,
        purpose: MailOrTask,
    ) -> Result<CliOutput, CliError> {
        let wanted = self.wait;
        let is_reply = self.reply.is_some();
        let is_mail = purpose == MailOrTask::Mail;
        let expects_nothing = is_mail && !is_reply && wanted.is_none() && !self.require_reply;
        let SubmittedMessage { mut link, key, mut result } =
            self.submit_to_agent(context, to, purpose, wanted.is_some()).await?;
        // A recipient's refusal arrives later, as a receipt.
        let is_refused_at_once = result.code == Some(Code::Refused);
        let mut exit_code = CliExitCode::Done;
        if let Some(wanted) = wanted {
            let deadline =
                Instant::now() + context.globals.timeout.map_or(WAIT, Duration::from_secs);
            let mut results = [&mut result];
            let stage_future = wait_for_stage(&mut link, &key, &mut results, wanted, deadline);
            if !context.with_progress("waiting for the recipient", stage_future).await {
                exit_code = CliExitCode::WaitEnded;
            }
        }
        if let Some(report) = outcome::report_review(&link, &mut result, exit_code).await {
            return Ok(report);
        }
        if is_refused_at_once
            || (result.code == Some(Code::Refused)
                && outcome::is_refused_here(&link, result.envelope_id).await)
        {
            let recipient_name =
                link.fetch_display_names(&result.to).await.with_person_name(&result.to);
            let report = CliOutput::of(
                &result,
                format!("not sent to {recipient_name}: refused by the judge on this device\n"),
            );
            return Ok(CliOutput { exit: CliExitCode::of(Code::Refused), ..report }
                .with_note(JUDGE_REFUSAL_REMEDY));
        }
        // Only a finished worker turns a message into a task.
        if is_mail && let Some(task) = result.task_id {
            let name = result.to.split(['/', '@']).nth(1).unwrap_or_default();
            let report = CliOutput {
                exit: exit_code,
                ..CliOutput::of(&result, format!("continued {name}\ntask {task}\n"))
            };
            let socket_location = context.socket_location()?;
            let record = SessionName::parse(name)
                .ok()
                .and_then(|name| WorkerRunRecord::find_by_name(&socket_location, &name));
            let start_delay_note =
                if record.is_some_and(|record| record.has_window(&socket_location)) {
                    "It starts when you close its window.\n"
                } else {
                    ""
                };
            return Ok(report.with_note(format!(
                "{start_delay_note}Next: `messaging wait {name}` prints its result."
            )));
        }

        let mut caveats = DeliveryCaveats::fetch(context, &link, &result).await;
        caveats.asks_first =
            !is_reply && !context.globals.json && outcome::may_need_approval(&link, &result).await;
        let to = link.fetch_display_names(&result.to).await.with_person_name(&result.to);
        let mut send_report = report_send(&result, &to, exit_code, caveats);
        if let Some(text) = outcome::describe_tau_send(&link, &result, &to).await {
            send_report.text = text;
        }
        let id = result.envelope_id;
        if matches!(result.stage, Stage::Accepted | Stage::Held)
            && waiting::is_held_here(&link, id).await
        {
            let details = send_report.text.split_once('\n').map_or("", |(_, rest)| rest);
            send_report.text =
                format!("not sent yet to {to}: held by the judge on this device\n{details}");
            send_report.json["heldHere"] = true.into();
            return Ok(send_report.with_note(format!(
                "Next: this device's owner runs `messaging allow {id}` or `messaging deny {id}`."
            )));
        }

        send_report.text = context.screen.wrap(&send_report.text);

        let may_be_refused = !is_reply && matches!(result.stage, Stage::Accepted | Stage::Relayed);
        if (may_be_refused || matches!(result.code, Some(Code::Refused | Code::RequestRequired)))
            && !context.globals.json
            && let Some(remedy) = missing_grant_remedy(&link, &result.to).await
            && !is_share(&link, &result.to).await
        {
            send_report.note =
                Some(format!("Its owner has not allowed your requests. Next: {remedy}"));
        }
        if send_report.note.is_none() && !context.globals.json && !caveats.has_local_fault() {
            send_report.note = recipient_advice(&link, &result).await;
        }
        if send_report.note.is_none()
            && send_report.exit == CliExitCode::WaitEnded
            && !context.globals.json
        {
            let note = "The time to wait is up. Next: `messaging sent` shows how far the message has come.";
            send_report.note = Some(note.to_owned());
        }
        if send_report.note.is_none()
            && expects_nothing
            && context.is_typed_command()
            && outcome::is_model(&link, &result.to).await
        {
            send_report.note =
                Some("`send` expects no answer. To wait for one, use `messaging ask`.".to_owned());
        }
        if result.stage != Stage::Accepted {
            return Ok(send_report);
        }
        Ok(match waiting::deferral_after_send(&link, result.envelope_id).await {
            Some(waiting) => {
                waiting::report_deferred_send(&context.screen, send_report, &to, &waiting)
            }
            None => send_report,
        })
    }

    /// Sends the message to an agent. If `follows` is set, also subscribes to its delivery events.
    pub(crate) async fn submit_to_agent(
        self,
        context: &CliContext,
        to: CliRecipient,
        purpose: MailOrTask,
        follows: bool,
    ) -> Result<SubmittedMessage<'_>, CliError> {
        let (draft, body) = self.prepare_draft(context).await?;
        let link = context.connect_for(DAEMON_SEND_TIME.saturating_sub(context.timeout())).await?;
        // A device's label or an answered message already says which agent is meant.
        let is_short_name = matches!(to, CliRecipient::MyAgent(..))
            && !input::address(&self.to).contains('@')
            && self.reply.is_none();
        let mut target = to.resolve(&link).await?;
        let mailbox_key = CliMailbox::of(context, self.mailbox.as_ref())?.open(&link).await?;
        if is_short_name && let Target::Agent(address) = &mut target {
            address.session =
                restart::resolve_worker_recipient(context, &link, &mailbox_key, &address.session)
                    .await?;
        }
        let reply_to = match &self.reply {
            Some(item) => Some(item.message(&link, &mailbox_key, false).await?),
            None => None,
        };
        if let Some(id) = reply_to {
            exchange::print_reply_heading(context, &link, &mailbox_key, id).await;
        }
        if follows {
            // Subscribe before sending, so that no delivery event is missed.
            link.call::<call::EventsSubscribe>(&KeyOnly { key: mailbox_key.clone() }).await?;
        }

        let (kind, on_behalf_of) = match purpose {
            MailOrTask::Mail => (None, None),
            MailOrTask::Task { on_behalf } => (
                Some(TaskOrMessage::Task),
                on_behalf.map(|task_id| OnBehalfOf { task_id, scope: None, max_depth: None }),
            ),
        };
        let route = FileRoute {
            key: Some(mailbox_key.clone()),
            to: Some(target.clone()),
            reply_to,
            task_id: None,
        };
        wait_for_recipient(context, &link, &route).await;

        let send_result = async {
            let (parts, stored) = body.store_attachments(context, &link, &route).await?;
            let send_params = msg::Send {
                kind,
                on_behalf_of,
                reply_to,
                ..draft.build_send_params(mailbox_key.clone(), target.clone(), parts)
            };
            let sent = match link.call::<MsgSend>(&send_params).await {
                Err(fault) if fault.code == Code::UnknownSession => {
                    restart::restart(context, &link, &send_params).await?.ok_or(fault)
                }
                sent => sent,
            };
            let sent = sent.map_err(|fault| {
                explain_unknown_outcome(fault, self.key.as_deref(), CHECK_SENT)
                    .with_remedy_for_code(
                        Code::TooLarge,
                        TextPurpose::AgentMessage.too_long_remedy(),
                    )
            });
            files::finish_uploads(context, stored, sent).await
        };

        match send_result.await {
            Ok(send_result) => {
                Ok(SubmittedMessage { link, key: mailbox_key, result: single_result(send_result)? })
            }
            Err(fault)
                if matches!(fault.code, Code::UnknownSession | Code::NoRecipients)
                    && fault.source.is_some() =>
            {
                Err(suggest_agents(&link, fault, &target).await)
            }
            Err(fault) => Err(fault),
        }
    }

    /// Sends the message as a chat message to a person or a channel.
    pub(crate) async fn send_line(
        self,
        context: &CliContext,
        to: CliRecipient,
    ) -> Result<CliOutput, CliError> {
        let agent_only_options = [
            (self.context.is_some(), "--context"),
            (self.no_wake, "--no-wake"),
            (self.require_reply, "--require-reply"),
            (self.wait.is_some(), "--wait"),
            (self.mailbox.is_some(), "--as"),
        ];
        if let Some((_, option)) = agent_only_options.iter().find(|(given, _)| *given) {
            return Err(CliError::usage(
                format!("{option} needs an agent, but the address is a person or a channel"),
                "name an agent, as in bob/api, or omit the option.",
            ));
        }

        let thread = match &self.reply {
            Some(message) => Some(message.chat_message(&context.connect().await?).await?),
            None => None,
        };
        let client_id =
            self.key.as_deref().map(|text| parse_printable_option("--key", text)).transpose()?;

        let attachments = body::open_attachments(context, &self.file)?;
        let attachment_names =
            attachments.iter().map(|file| file.name.clone()).reduce(|all, name| all + ", " + &name);
        let text =
            body::read_chat_text(context, self.text.or(attachment_names), TextPurpose::ChatMessage)
                .await?;
        let text = Str::new(text).map_err(|_| {
            CliError::usage("a chat message cannot be empty", "give the message text.")
        })?;

        let link = context.connect().await?;
        let explain_failure = |fault| {
            explain_unknown_outcome(fault, self.key.as_deref(), "look for it with `messaging chat`")
        };
        let send_as_session = async |key, to: &Target, text: &str, stored_files: &[StoredFile]| {
            let parts = [Part::text(text.to_owned())]
                .into_iter()
                .chain(stored_files.iter().map(Part::stored));
            let line = msg::Send {
                reply_to: thread,
                idempotency_key: client_id.clone(),
                ..msg::Send::new(key, to.clone(), List::new(parts.collect())?)
            };
            single_result(link.call::<MsgSend>(&line).await.map_err(explain_failure)?)
        };
        let report_as = async |sent: SendResult, to: &Target, author: &str| {
            let head = reported_name(context, &link, &self.to, to).await + author;
            let output = CliOutput::of(&sent, "");
            report_chat_status(context, &link, output, sent.envelope_id, to, &head).await
        };
        if let ProcessCallerKind::Agent(agent) = link.caller() {
            // In an agent's shell, the message is sent and labelled as that agent's.
            let (key, name) = CliMailbox::register_as_agent(&link, agent).await?;
            let to = to.resolve(&link).await?;
            let route = FileRoute { to: Some(to.clone()), ..FileRoute::default() };
            let stored = files::store(context, &link, attachments, &route).await?;
            let sent = send_as_session(key, &to, text.as_str(), &stored).await;
            let sent = files::finish_uploads(context, stored, sent).await?;
            return Ok(report_as(sent, &to, &format!(" as the agent {name}")).await);
        }

        let conversation = to.resolve_room(&link).await?;
        let to = match conversation.clone() {
            Room::Dm(person) => Target::Person(person),
            Room::Channel(name) => Target::Channel(name),
        };
        let route = FileRoute { to: Some(to.clone()), ..FileRoute::default() };
        let stored = files::store(context, &link, attachments, &route).await?;

        let files = (!stored.is_empty()).then(|| List::new(stored.clone())).transpose()?;
        let line = PersonSend { conversation, text, files, thread, client_id: client_id.clone() };
        let sent = link.call::<call::PersonSend>(&line).await.map_err(explain_failure);
        if sent.as_ref().is_err_and(|fault| fault.reason() == Some(Reason::NeedsPerson)) {
            // The daemon can hold only what a session sends.
            let key = CliMailbox::of(context, None)?.open(&link).await?;
            let sent = send_as_session(key, &to, line.text.as_str(), &stored).await;
            let sent = files::finish_uploads(context, stored, sent).await?;
            return Ok(report_as(sent, &to, "").await);
        }
        let sent = files::finish_uploads(context, stored, sent).await?;

        let head = reported_name(context, &link, &self.to, &to).await;
        let report =
            report_chat_status(context, &link, CliOutput::of(&sent, ""), sent.id, &to, &head).await;
        if let Some(note) = sent.describe_agents() {
            return Ok(report.with_note(note));
        }
        Ok(match stranger_email(&link, &sent.conversation).await {
            Some(email) => report.with_note(format!(
                "{email} is not a contact, so the message will probably be refused.\n\
                 Next: send a request first, with `messaging contact request {email} <text>`."
            )),
            None => report,
        })
    }
}

/// A message that was handed to the daemon.
#[derive(Debug)]
pub(crate) struct SubmittedMessage<'a> {
    /// The connection that it was sent on.
    pub(crate) link: DaemonLink<'a>,
    /// The session that sent it.
    pub(crate) key: SessionKey,
    /// The delivery status so far.
    pub(crate) result: SendResult,
}

/// Returns the single result of a send.
pub(crate) fn single_result(sent: Sent) -> Result<SendResult, CliError> {
    let missing_result_error =
        || CliError::new(Code::Internal, "the daemon did not report the message's status");
    sent.results.into_iter().next().ok_or_else(missing_result_error)
}

pub(crate) fn parse_printable_option<const MIN: usize, const MAX: usize>(
    option: &str,
    text: &str,
) -> Result<Printable<MIN, MAX>, CliError> {
    Printable::parse(text).map_err(|_| {
        CliError::usage(
            format!("invalid value for {option}"),
            format!("use {MIN} to {MAX} printable ASCII characters."),
        )
    })
}

#[cfg(test)]
mod tests {
    use messaging_ipc::shapes::Expect;

    use super::*;

    /// The recipient in these tests.
    const TO: &str = "alice/api@laptop";
    use messaging_core::peer_text::PeerText;

    fn sent(stage: Stage, code: Option<Code>, expect: Option<Expect>) -> SendResult {
        let id = Ulid::parse("01ARZ3NDEKTSV4RRFFQ69G5FAV").unwrap();
        SendResult {
            to: "alice/api@laptop".into(),
            envelope_id: id,
            message_id: id.to_string(),
            context_id: PeerText::new(id.to_string()),
            task_id: None,
            stage,
            code,
            expect,
            waiting: None,
        }
    }

    #[test]
    fn a_send_says_when_it_will_be_seen() {
        let report = report_send(
            &sent(Stage::Accepted, None, Some(Expect::NextTurn)),
            TO,
            CliExitCode::Done,
            DeliveryCaveats::default(),
        );
        assert_eq!(report.text, "accepted to alice/api@laptop (will see it at its next turn)\n");
        assert_eq!(report.exit, CliExitCode::Done);
    }

    #[test]
    fn send_report_says_a_held_message_is_waiting_for_approval() {
        let report = report_send(
            &sent(Stage::Held, None, Some(Expect::OnRead)),
            TO,
            CliExitCode::Done,
            DeliveryCaveats::default(),
        );
        assert_eq!(report.text, "waiting for approval to reach alice/api@laptop\n");
    }

    #[test]
    fn a_message_that_has_moved_on_no_longer_waits_for_a_device() {
        for stage in [Stage::Accepted, Stage::Relayed, Stage::Delivered, Stage::Read] {
            let result = sent(stage, None, Some(Expect::Offline));
            let report = report_send(&result, TO, CliExitCode::Done, DeliveryCaveats::default());
            assert_eq!(report.text.contains("offline"), stage == Stage::Accepted, "{stage:?}");
        }
    }

    #[test]
    fn send_report_prints_the_task_id() {
        let mut task = sent(Stage::Accepted, None, None);
        task.task_id = Some(task.envelope_id);
        let report = report_send(&task, TO, CliExitCode::Done, DeliveryCaveats::default());
        assert_eq!(report.text, "accepted to alice/api@laptop\ntask 01ARZ3NDEKTSV4RRFFQ69G5FAV\n");
    }

    #[test]
    fn a_rejected_send_has_its_codes_status_and_remedy() {
        let report = report_send(
            &sent(Stage::Rejected, Some(Code::Refused), None),
            TO,
            CliExitCode::Done,
            DeliveryCaveats::default(),
        );
        assert_eq!(report.text, "rejected by alice/api@laptop: refused\n");
        assert_eq!(report.exit, CliExitCode::Refused);
        assert_eq!(report.note.as_deref(), Some("Next: contact the person another way."));
    }

    #[test]
    fn wait_timeout_has_its_own_exit_status() {
        let report = report_send(
            &sent(Stage::Delivered, None, None),
            TO,
            CliExitCode::WaitEnded,
            DeliveryCaveats::default(),
        );
        assert_eq!(report.exit, CliExitCode::WaitEnded);
        assert_eq!(report.json["stage"], "delivered");
    }
}
