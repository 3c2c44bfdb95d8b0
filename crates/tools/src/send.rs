//! `messaging_send`: sends mail, a task, or a chat message to a channel.
//! Spec: §11 "send"
//!
//! The tool checks what the agent wrote, such as `me/web` or the end of an id, and turns it into the parameters of `msg.send`.
//! The daemon then chooses the device, and decides whether the message may leave.

mod report;

use messaging_core::code::Code;
use messaging_core::ids::{Address, Reference, SessionName, Ulid};
use messaging_core::random::Random;
use messaging_core::task::TaskState;
use messaging_core::{b64, jcs};
use messaging_ipc::call::{ContactsList, InboxGet, MsgSend, TaskGet};
use messaging_ipc::methods::inbox::GetItem;
use messaging_ipc::methods::msg::{ContactWish, FileRoute, OnBehalfOf, Send as SendParams};
use messaging_ipc::methods::task::Get;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Metadata, Printable, Target};
use messaging_ipc::shapes::{
    Part, REPLY_EXTENSION, SendResult, TaskOrMessage, TaskRecord, TaskRole,
};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::address::{ResolvedToolAddress, ToolAddress, ToolRecipients};
use crate::arguments::SendToolArgs;
use crate::error::ToolError;
use crate::files::text_only_parts;
use crate::link::{AgentLink, ToolSession};
use crate::results::mail::SendOutput;
use crate::schema::ToolDefinition;
use crate::{AgentTools, notes};
use report::AcceptedSend;

const MAILBOX: &str = "cli";

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Adds the recipient to the arguments of a reply that names none.
    pub(crate) async fn with_reply_recipient(
        &self,
        session: &ToolSession,
        tool: &ToolDefinition,
        arguments: &Value,
    ) -> Result<Value, ToolError> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct ReplyToArgument {
            reply_to: Reference,
        }

        let mut arguments = arguments.clone();
        let is_reply = arguments.get("to").is_none() && arguments.get("replyTo").is_some();
        if !is_reply || !self.link().may_omit_recipient() {
            return Ok(arguments);
        }

        let ReplyToArgument { reply_to } = crate::decode(tool, &arguments)?;
        let key = session.key.clone();
        let id = self.resolve("replyTo", reply_to, &key, false).await?;
        let peer = match self
            .call_daemon::<InboxGet>(&GetItem { key: key.clone(), id, message: false })
            .await
        {
            Ok(entry) => Ok(entry.item.from),
            Err(_) => self
                .call_daemon::<TaskGet>(&Get { key, task_id: id, role: None })
                .await
                .map(|found| found.task.peer),
        };
        let address = peer.ok().and_then(|peer| peer.address);
        let missing_recipient_error = || {
            ToolError::invalid_field(
                "to",
                "needed unless replyTo names mail that you received, or a task",
            )
        };
        arguments["to"] = address.ok_or_else(missing_recipient_error)?.as_str().into();
        Ok(arguments)
    }

    /// Sends one message, and tells the agent what became of it.
    pub(crate) async fn send(
        &self,
        session: &ToolSession,
        mut args: SendToolArgs,
        call: &Value,
        arguments: &Value,
    ) -> Result<SendOutput, ToolError> {
        let to = match args.to.clone() {
            ToolRecipients::One(to) => to,
            ToolRecipients::Group(to) => {
                return self.broadcast(session, to, args, (call, arguments)).await;
            }
        };
        let until = args
            .wait
            .map(|wait| self.link().now().saturating_add(wait.value().saturating_mul(1_000)));

        let recipient = self.choose_recipient(session, to, &args).await?;
        // A mailbox takes no tasks, and models set `ask` for a question.
        let asks_person =
            args.ask && args.on_behalf_of.is_none() && is_colleagues_mailbox(session, &recipient);
        args.ask &= !asks_person;
        check_arguments(&args, &recipient)?;

        let mut params = new_params(session, &recipient, &args, asks_person)?;
        params.idempotency_key = Some(match &args.key {
            Some(key) => key.clone(),
            None => self.derive_idempotency_key(call, arguments)?,
        });
        self.set_reply_target(session, &recipient, &args, &mut params).await?;
        if let Some(reference) = args.on_behalf_of.clone() {
            params.on_behalf_of = Some(self.resolve_parent_task(session, reference).await?);
        }

        let (result, upload) = self.submit(session, &recipient, &args, &mut params).await?;
        let send = AcceptedSend { session, recipient, params, result, until };
        let mut output = self.describe_send(&send).await;
        output.upload = upload;
        self.add_outcome(&send, &mut output).await;
        Ok(SendOutput::One(Box::new(output)))
    }

    /// Resolves an address, and refuses one that this agent may not write to. A colleague's name stands for their
    /// mailbox, unless the agent may chat with them and asks nothing.
    async fn choose_recipient(
        &self,
        session: &ToolSession,
        to: ToolAddress,
        args: &SendToolArgs,
    ) -> Result<ResolvedToolAddress, ToolError> {
        let recipient = self.resolve_address(to.clone(), session).await?;
        let access = if self.is_allowed_recipient(&recipient, session).await {
            Ok(())
        } else {
            self.check_access(&recipient)
        };
        let asks = args.ask || args.wait.is_some() || args.require_reply == Some(true);
        match recipient {
            ResolvedToolAddress::Person(person) if asks || access.is_err() => {
                if self.names_own_agent(session, &to).await {
                    let message = "both a colleague and one of your person's agents have that name";
                    let step = Some("write me/NAME for the agent, or NAME/cli for the colleague.");
                    return Err(ToolError {
                        step,
                        ..ToolError::new(Code::AmbiguousAddress, message)
                    });
                }
                let mailbox = SessionName::parse(MAILBOX)
                    .map_err(|error| ToolError::new(error.code, "invalid mailbox"))?;
                Ok(ResolvedToolAddress::Agent(Address { person, session: mailbox, label: None }))
            }
            _ if access.is_ok() => Ok(recipient),
            _ => check_arguments(args, &recipient).and(access).map(|()| recipient),
        }
    }

    /// Whether a bare name may mean an agent of the same person, whose mail must not go to a colleague.
    async fn names_own_agent(&self, session: &ToolSession, to: &ToolAddress) -> bool {
        let ToolAddress::Person(name) = to else { return false };
        let own_person = session.person();
        self.call_daemon::<ContactsList>(&Nothing {}).await.is_ok_and(|contacts| {
            contacts.entries.iter().any(|entry| {
                Some(&entry.person) == own_person.as_ref() && entry.agent.as_str() == name.as_str()
            })
        })
    }

    /// Turns `replyTo` into the message that is answered, or the task that is followed up.
    async fn set_reply_target(
        &self,
        session: &ToolSession,
        recipient: &ResolvedToolAddress,
        args: &SendToolArgs,
        params: &mut SendParams,
    ) -> Result<(), ToolError> {
        let Some(reference) = args.reply_to.clone() else { return Ok(()) };
        let id = self.resolve("replyTo", reference, &session.key, false).await?;
        let Some(address) = recipient.agent() else {
            params.reply_to = Some(id);
            return Ok(());
        };

        let Some(task) = self.find_task(session, &id, TaskRole::Requester).await? else {
            // The executor knows a task by its id, but answers its request.
            let assigned_task = self.find_task(session, &id, TaskRole::Executor).await?;
            params.reply_to = Some(assigned_task.map_or(id, |task| task.request_id));
            return Ok(());
        };
        if args.ask || !is_task_executor(address, &task) {
            let error_message = "a follow-up goes to the agent that runs the task, without ask";
            return Err(ToolError::invalid_field("replyTo", error_message));
        }

        let is_colleagues = session.person().as_ref() != Some(&address.person);
        if task.status.state == TaskState::Completed && is_colleagues {
            // A completed task takes no more messages, so this is a question about its result.
            params.reply_to = Some(task.request_id);
            params.metadata = reply_metadata(args.require_reply, true);
        } else {
            params.task_id = Some(task.id);
        }
        Ok(())
    }

    /// Finds the running task on whose behalf the agent gives a new one.
    async fn resolve_parent_task(
        &self,
        session: &ToolSession,
        reference: Reference,
    ) -> Result<OnBehalfOf, ToolError> {
        let id =
            self.resolve_task("onBehalfOf", reference, &session.key, TaskRole::Executor).await?;
        let Some(task) = self.find_task(session, &id, TaskRole::Executor).await? else {
            let message = "onBehalfOf is not a task that this session is running";
            return Err(ToolError::new(Code::NotFound, message));
        };
        if task.status.state.is_terminal() {
            return Err(ToolError::new(Code::InvalidState, "the onBehalfOf task has ended"));
        }
        Ok(OnBehalfOf { task_id: task.id, scope: None, max_depth: None })
    }

    /// Attaches the files, and hands the message to the daemon. Also returns a note on uploads that are still running.
    async fn submit(
        &self,
        session: &ToolSession,
        recipient: &ResolvedToolAddress,
        args: &SendToolArgs,
        params: &mut SendParams,
    ) -> Result<(SendResult, Option<String>), ToolError> {
        let route = FileRoute {
            key: Some(session.key.clone()),
            to: Some(params.to.clone()),
            reply_to: params.reply_to,
            task_id: params.task_id,
        };
        let text = Part::text(args.text.as_str().to_owned());
        let (parts, stored) =
            self.build_parts(Some(text), args.files.as_deref(), "files", &route).await?;
        params.parts = parts;

        let if_unknown = match &params.idempotency_key {
            Some(key) if args.key.is_none() => {
                format!("it may have been sent under key \"{}\"", key.as_str())
            }
            _ => "it may have been sent under your key".to_owned(),
        };
        let result = self
            .call_send(recipient, params)
            .await
            .map_err(|error| error.warn_if_maybe_executed(&if_unknown, notes::REPEAT_SEND));
        let (result, upload) = self.finish_uploads(stored, result).await?;

        self.remember_sent(result.envelope_id);
        if recipient.agent().is_some()
            && let Some(id) = params.reply_to
        {
            self.mark_read(session, id).await;
        }
        Ok((result, upload))
    }

    async fn call_send(
        &self,
        recipient: &ResolvedToolAddress,
        params: &SendParams,
    ) -> Result<SendResult, ToolError> {
        let is_reply = params.reply_to.is_some();
        let sent = self.call_for_address::<MsgSend>(params, recipient, is_reply).await;
        let sent = sent.map_err(|error| match error.code {
            Code::InvalidState if is_reply => ToolError { step: Some(notes::SEND_ANEW), ..error },
            _ => error,
        })?;
        let result = sent.results.into_iter().next();
        result.ok_or_else(|| ToolError::new(Code::Internal, "the daemon's answer has no result"))
    }

    /// Looks up the task with this id in which the session has `role`.
    pub(crate) async fn find_task(
        &self,
        session: &ToolSession,
        id: &Ulid,
        role: TaskRole,
    ) -> Result<Option<TaskRecord>, ToolError> {
        let params = Get { key: session.key.clone(), task_id: *id, role: Some(role) };
        match self.call_daemon::<TaskGet>(&params).await {
            Ok(found) => Ok(Some(found.task)),
            Err(error) if error.code == Code::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Derives an idempotency key from the client instance and the call, so that a repeated call
    /// sends only once.
    pub(crate) fn derive_idempotency_key(
        &self,
        call: &Value,
        arguments: &Value,
    ) -> Result<Printable<1, 128>, ToolError> {
        // A client's call id may be an integer too large for wire JSON. If so, hash it as a string.
        let id = if jcs::canonical(call).is_ok() { call.clone() } else { call.to_string().into() };
        let key_input = json!({ "instance": self.options().instance, "id": id, "args": arguments });
        let invalid_json_error = || {
            ToolError::new(
                Code::InvalidRequest,
                "the arguments are not valid JSON for this protocol",
            )
        };
        let digest = jcs::canonical(&key_input).map_err(|_| invalid_json_error())?.digest();
        let text: String = b64::encode(&digest).chars().take(32).collect();
        Printable::parse(&format!("mcp-{text}")).map_err(|_| invalid_json_error())
    }
}

fn is_colleagues_mailbox(session: &ToolSession, recipient: &ResolvedToolAddress) -> bool {
    recipient.agent().is_some_and(|to| {
        to.session.as_str() == MAILBOX && session.person().as_ref() != Some(&to.person)
    })
}

/// Refuses the arguments that do not fit this kind of recipient, or each other.
fn check_arguments(args: &SendToolArgs, recipient: &ResolvedToolAddress) -> Result<(), ToolError> {
    let is_chat = recipient.agent().is_none();
    let (field, reason) = if args.ask && is_chat {
        (
            "ask",
            "only an agent or a colleague can be asked; to ask your person, write to me/cli with wait",
        )
    } else if args.wait.is_some() && is_chat {
        ("wait", "only an agent or a colleague can answer; to ask your person, write to me/cli")
    } else if args.require_reply == Some(true) && is_chat {
        ("requireReply", "only an agent can be required to reply")
    } else if args.request.is_some() && !matches!(recipient, ResolvedToolAddress::Own(_)) {
        ("request", "only with to \"me\"")
    } else if args.on_behalf_of.is_some() && !args.ask {
        ("onBehalfOf", "only with ask")
    } else {
        return Ok(());
    };
    Err(ToolError::invalid_field(field, reason))
}

/// Fills in the parameters that need no call to the daemon.
fn new_params(
    session: &ToolSession,
    recipient: &ResolvedToolAddress,
    args: &SendToolArgs,
    asks_person: bool,
) -> Result<SendParams, ToolError> {
    let target = match recipient {
        ResolvedToolAddress::Own(person) | ResolvedToolAddress::Person(person) => {
            Target::Person(person.clone())
        }
        ResolvedToolAddress::Agent(address) => Target::Agent(address.clone()),
        ResolvedToolAddress::Channel(name) => Target::Channel(name.clone()),
    };
    let text = Part::text(args.text.as_str().to_owned());

    let mut params = SendParams::new(session.key.clone(), target, text_only_parts(text)?);
    params.kind = args.ask.then_some(TaskOrMessage::Task);
    let waits_for_reply = asks_person || (args.wait.is_some() && !args.ask);
    params.metadata = reply_metadata(args.require_reply, waits_for_reply);
    params.request =
        args.request.as_ref().map(|request| ContactWish { contact: request.contact.clone() });
    Ok(params)
}

/// Whether an address names the executor of a task.
fn is_task_executor(address: &Address, task: &TaskRecord) -> bool {
    task.peer.person == address.person
        && task.peer.agent.as_ref() == Some(&address.session)
        && address.label.as_ref().is_none_or(|label| *label == task.peer.label)
}

/// Returns the metadata that asks for a reply, if the agent requires one or waits for one.
pub(crate) fn reply_metadata(required: Option<bool>, waits: bool) -> Option<Metadata> {
    let required = required == Some(true);
    let member = (REPLY_EXTENSION.to_owned(), json!({"required": required}));
    if required || waits { Metadata::parse(Map::from_iter([member])).ok() } else { None }
}
