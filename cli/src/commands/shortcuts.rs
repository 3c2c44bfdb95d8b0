//! `messaging log`, `wait` and `stop`.
//! Spec: §11
//!
//! Each expands to a longer command, which is then parsed and admitted as if it had been typed.

mod target;

use clap_complete::ArgValueCompleter;
use messaging_core::code::Code;
use messaging_core::ids::{PersonId, SessionAddress};
use messaging_ipc::scalars::Target;

use crate::agents::workers::caller::WorkerApiClient;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::input::address::labels::{describe_unknown_label, suggest_label};
use crate::input::item::MailboxItemRef;
use crate::mail::mailbox;
use crate::terminal::render::safe_line;
use target::CommandTarget;

/// Show what an agent or a worker did, a task, or a chat
///
/// With a colleague's name, a terminal also shows their latest questions, and what you and your agents answered.
///
/// Examples:
///   messaging log tests --follow
///   messaging log bob/shop
///   messaging log '#ops'
///
/// See also: messaging workers logs, messaging agents read, messaging task show, messaging chat
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct LogArgs {
    /// An agent, a worker, a task's id, a person or '#channel' [default in a terminal: your only agent or worker]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::recipients))]
    name: Option<String>,
    /// Keep printing what is new
    #[arg(long, short)]
    follow: bool,
}

/// Wait for a worker or a task, and print its result
///
/// An agent's name stands for the task that you gave it. Exits with 0 after a success, 1 after a failure or a stop, and 8 if it has not ended.
///
/// Examples:
///   messaging wait tests docs
///   messaging wait bob/shop --timeout 10m
///
/// See also: messaging workers wait, messaging task wait
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct WaitArgs {
    /// Workers, or one agent or task's id [default in a terminal: your only open task, else the last]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    names: Vec<String>,
}

/// Stop a worker, or cancel a task
///
/// An agent's name stands for the open task that you gave it. Its window stays open.
///
/// Examples:
///   messaging stop tests
///   messaging stop 3C4D
///
/// See also: messaging workers stop, messaging task cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct StopArgs {
    /// A worker, an agent or a task's id [default in a terminal: your only open task]
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    name: Option<String>,
}

impl LogArgs {
    /// Also returns the person whom it names, if any.
    pub(super) async fn expand(
        self,
        context: &CliContext,
    ) -> Result<(String, Option<PersonId>), CliError> {
        let worker_client = WorkerApiClient::open_default(context).await?;
        let name = match self.name {
            Some(name) => name,
            None => target::only_agent(context, &worker_client).await?,
        };

        let named_target = match CommandTarget::find(context, &worker_client, &name).await {
            Err(fault) if fault.code == Code::NotFound => {
                target::ended_agent(&worker_client, &name).await.ok_or(fault)?
            }
            found => found?,
        };
        let person = match &named_target {
            CommandTarget::Chat(Target::Person(person)) => Some(person.clone()),
            _ => None,
        };
        let line = match named_target {
            CommandTarget::Worker(name) => format!("workers logs {name}"),
            CommandTarget::Task(id) => format!("task show {id}"),
            CommandTarget::Agent { address, is_local: true } => {
                format!("agents read {} --messages", address.session)
            }
            CommandTarget::Agent { address, .. } => {
                // A conversation belongs to an agent's name on every device, so any label would find it.
                if let Ok(full) = SessionAddress::parse(&address.to_string())
                    && let Some(advice) =
                        describe_unknown_label(&worker_client.link, &full, &name).await
                {
                    let message = format!("nothing is called \"{}\"", safe_line(&name));
                    return Err(CliError::new(Code::NotFound, message)
                        .with_remedy(format!("check the label. {advice}")));
                }
                format!("agents read cli {address}")
            }
            CommandTarget::Chat(with) => format!("chat {with}"),
        };
        Ok(if self.follow { (line + " --follow", None) } else { (line, person) })
    }
}

impl WaitArgs {
    pub(super) async fn expand(mut self, context: &CliContext) -> Result<String, CliError> {
        if self.names.len() < 2 {
            return expand_job(context, self.names.pop(), "wait", "wait").await;
        }

        let worker_client = WorkerApiClient::open_default(context).await?;
        let mut line = "workers wait --check".to_owned();
        for name in &self.names {
            let CommandTarget::Worker(worker) =
                CommandTarget::find_job(context, &worker_client, name).await?
            else {
                return Err(CliError::usage(
                    "only workers can be waited for together",
                    "run `messaging wait NAME` for each task or agent.",
                ));
            };
            line += &format!(" {worker}");
        }
        Ok(line)
    }
}

impl StopArgs {
    pub(super) async fn expand(self, context: &CliContext) -> Result<String, CliError> {
        let id = self.name.as_ref().and_then(|name| name.parse::<MailboxItemRef>().ok());
        let fault = match expand_job(context, self.name, "stop", "cancel").await {
            Err(fault) if fault.code == Code::NotFound => fault,
            line => return line,
        };

        let Some(id) = id else { return Err(fault) };
        Err(match id.find_any_message(&context.connect().await?).await {
            Ok(message) => {
                CliError::new(Code::NotFound, "that id is a message's, and not a task's")
                    .with_remedy(format!(
                        "to take it back, run `messaging withdraw {}`.",
                        message.id
                    ))
            }
            Err(_) => fault,
        })
    }
}

/// Expands to a worker's `verb`, or to a task's.
async fn expand_job(
    context: &CliContext,
    name: Option<String>,
    verb: &str,
    task_verb: &str,
) -> Result<String, CliError> {
    let worker_client = WorkerApiClient::open_default(context).await?;
    let named_target = match name {
        Some(name) => CommandTarget::find_job(context, &worker_client, &name).await?,
        None => target::only_job(&worker_client, verb, None).await?,
    };
    let job = match named_target {
        CommandTarget::Agent { address, .. } => {
            match target::only_job(&worker_client, verb, Some(&address)).await {
                // A person's mailbox has no tasks on any device.
                Err(fault)
                    if fault.code == Code::NotFound
                        && address.session.as_str() != mailbox::DEFAULT =>
                {
                    return Err(suggest_label(&worker_client.link, fault, &address).await);
                }
                job => job?,
            }
        }
        other => other,
    };

    match job {
        CommandTarget::Worker(name) if verb == "wait" => Ok(format!("workers wait {name} --check")),
        CommandTarget::Worker(name) => Ok(format!("workers {verb} {name}")),
        CommandTarget::Task(id) => Ok(format!("task {task_verb} {id}")),
        CommandTarget::Agent { .. } | CommandTarget::Chat(_) => Err(CliError::usage(
            "that is a person or a channel",
            "name a worker, an agent or a task; `messaging contact list` has their names.",
        )),
    }
}
