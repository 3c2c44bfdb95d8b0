//! Makes all daemon calls, concurrently with the draw loop, and reports the results as updates.

use std::borrow::Cow;
use std::path::PathBuf;
use std::time::Duration;

use messaging_client::{Client, ClientError};
use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::{b64, random};
use messaging_ipc::call;
use messaging_ipc::params::activity::AnswerApproval;
use messaging_ipc::params::consent::{Answer, AnswerRequest};
use messaging_ipc::params::conv::{MarkRead, PersonSend};
use messaging_ipc::params::group::Resolve;
use messaging_ipc::params::inbox::{Ack, AckStage};
use messaging_ipc::params::msg;
use messaging_ipc::params::notice::AckNotices;
use messaging_ipc::params::people::OneMessage;
use messaging_ipc::params::session::Register;
use messaging_ipc::params::task::CancelAny;
use messaging_ipc::params::worker::StopWorkers;
use messaging_ipc::scalars::{Broadcast, List, Printable, SessionKey, Str, Target};
use messaging_ipc::shapes::{Expect, Part, TaskOrMessage};
use messaging_runtime::entropy::SystemRandom;
use messaging_tau::Address;
use messaging_tau_hub::{Node, Variables, acts};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use crate::actions::{Act, Recipient, Source};
use crate::content::{self, Bodies, Content, Hit, Wanted};
use crate::feed::Feed;
use crate::names::Names;
use crate::overview::Overview;
use crate::saver::Saver;
use crate::words::{self, counted};
use crate::workers::{self, apart};

/// An update from the backend to the screen.
#[derive(Debug)]
pub(crate) enum Update {
    Overview(Box<Overview>),
    /// The daemon cannot be used, for this reason.
    Away(String),
    /// The content or the reason why it is missing, with the names of its authors.
    Content(Wanted, Result<Content, String>, Names),
    Found(String, Vec<Hit>),
    /// The sentence to show before an answer to a request.
    Preview(Ulid, Answer, String),
    /// An action succeeded. An empty text shows no message.
    Done(String),
    Failed(Act, String),
}

/// The part of the interface that talks to the daemon.
pub(crate) struct Backend {
    pub(crate) feed: Feed,
    pub(crate) actor: Actor,
}

/// Performs the person's actions.
pub(crate) struct Actor {
    home: PathBuf,
    /// The registration of the mailbox that the person writes from.
    mailbox: Register,
    saver: Saver,
    /// The last failed send and its idempotency key. The message may have been sent, so a retry
    /// must use the same key.
    unsent: Option<(Act, String)>,
}

/// Why an action failed, as a sentence for the person.
pub(crate) struct Failure {
    why: Cow<'static, str>,
    is_daemon_away: bool,
}

impl Failure {
    fn new(why: impl Into<Cow<'static, str>>) -> Self {
        Self { why: why.into(), is_daemon_away: false }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self {
            why: error.message().into_owned().into(),
            is_daemon_away: error.code() == Code::DaemonUnavailable,
        }
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::new(error.to_string())
    }
}

/// Converts a violated limit of an IPC type into a failure.
fn checked<T, E>(value: Result<T, E>, why: &'static str) -> Result<T, Failure> {
    value.map_err(|_| Failure::new(why))
}

/// The shortest time between two reads of a worker's output or patch.
const REFRESH: Duration = Duration::from_millis(500);
const INVALID: &str = "the daemon would not accept this request";

impl Backend {
    /// Serves the screen until it stops sending actions. Actions that are already queued still run.
    pub(crate) async fn serve(
        mut self,
        mut acts: mpsc::UnboundedReceiver<Act>,
        mut wanted: watch::Receiver<Option<Wanted>>,
        updates: mpsc::UnboundedSender<Update>,
    ) {
        let mut bodies = Bodies::new();
        // When to reload a worker's output or patch. They are polled because the daemon does not
        // see them change.
        let mut refresh_at = None;
        // The screen may be gone while the last actions run.
        let tell = |update| drop(updates.send(update));
        loop {
            tokio::select! {
                biased;
                act = acts.recv() => {
                    let Some(act) = act else { return };
                    let done = match self.feed.link() {
                        Ok((client, _)) => self.actor.run(client, &act).await,
                        Err(error) => Err(error.into()),
                    };
                    if matches!(act, Act::Tau(..) | Act::Merge(_) | Act::Discard(_)) {
                        self.feed.invalidate();
                    }
                    tell(done.unwrap_or_else(|Failure { why, .. }| Update::Failed(act, why.into_owned())));
                    continue;
                }
                Ok(()) = wanted.changed() => refresh_at = None,
                () = sleep_until(refresh_at.unwrap_or_else(Instant::now)), if refresh_at.is_some() => {}
                () = self.feed.changed() => tell(match self.feed.read().await {
                    Ok(overview) => Update::Overview(Box::new(overview)),
                    Err(error) if error.code() == Code::DaemonUnavailable => {
                        Update::Away("The daemon is not running. Start it with `messaging daemon start`.".to_owned())
                    }
                    Err(error) => Update::Away(format!("Cannot use the daemon: {}.", error.message())),
                }),
            }
            if refresh_at.take_if(|at| *at <= Instant::now()).is_none() && refresh_at.is_some() {
                continue;
            }
            let wanted = wanted.borrow_and_update().clone();
            let (Some(wanted), Ok((client, names))) = (wanted, self.feed.link()) else { continue };
            let began = Instant::now();
            let content =
                content::load(client, &self.actor.saver.place, &wanted, &mut bodies).await;
            if matches!(wanted, Wanted::Output(_) | Wanted::Diff(_)) {
                refresh_at = Some(Instant::now() + REFRESH.max(began.elapsed() * 20));
            }
            if let Ok(Content::Lines { lines, .. }) = &content {
                names.learn(client, &Vec::from_iter(lines.iter().map(|line| &line.person))).await;
            }
            // Without a daemon, the old content stays on the screen.
            if !content.as_ref().is_err_and(|failure| failure.is_daemon_away) {
                let content = content.map_err(|failure| failure.why.into_owned());
                tell(Update::Content(wanted, content, names.clone()));
            }
        }
    }
}

impl Actor {
    pub(crate) fn new(home: PathBuf, mailbox: Register, saver: Saver) -> Self {
        Self { home, mailbox, saver, unsent: None }
    }

    async fn run(&mut self, client: &Client, act: &Act) -> Result<Update, Failure> {
        let done = match act {
            &Act::Preview(id, answer) => {
                let params = AnswerRequest { id, answer, all: false };
                let preview = client.call::<call::RequestAnswerPreview>(&params).await?;
                return Ok(Update::Preview(id, answer, words::preview(&preview.sentence, answer)));
            }
            Act::Search(text) => {
                let query =
                    checked(Str::new(text.clone()), "the search has more than 256 characters")?;
                return Ok(Update::Found(text.clone(), content::search(client, query).await?));
            }
            &Act::Answer(id, answer) => {
                client
                    .call::<call::RequestAnswer>(&AnswerRequest { id, answer, all: false })
                    .await?;
                match answer {
                    Answer::Once => "Approved.",
                    Answer::Always => "Approved, now and in future.",
                    Answer::Accept => "Accepted.",
                    Answer::Decline => "Declined.",
                    Answer::Block => "Blocked.",
                }
                .to_owned()
            }
            Act::Tau(address, answer) => self
                .answer_tau(address, *answer)
                .map_err(|error| Failure::new(error.message))?
                .to_owned(),
            Act::Dismiss(id) => {
                let ids =
                    checked(Str::new(id.clone()).and_then(|id| List::new(vec![id])), INVALID)?;
                client.call::<call::NoticeAck>(&AckNotices { ids }).await?;
                "Dismissed.".to_owned()
            }
            Act::ReadRoom(room, up_to) => {
                let mark = MarkRead { conversation: room.clone(), up_to: *up_to };
                client.call::<call::ConvMarkRead>(&mark).await?;
                String::new()
            }
            Act::ReadMail(ids) => {
                let key = self.mailbox(client).await?;
                for ids in ids.chunks(100) {
                    let ids = checked(List::new(ids.to_vec()), INVALID)?;
                    let ack = Ack { key: key.clone(), ids, stage: AckStage::Read };
                    client.call::<call::InboxAck>(&ack).await?;
                }
                String::new()
            }
            Act::Allow(id, done) => {
                client
                    .call::<call::ApprovalAnswer>(&AnswerApproval {
                        id: *id,
                        allow: true,
                        reason: None,
                    })
                    .await?;
                done.clone()
            }
            Act::Deny(id, reason, done) => {
                client
                    .call::<call::ApprovalAnswer>(&AnswerApproval {
                        id: *id,
                        allow: false,
                        reason: Str::cut(reason),
                    })
                    .await?;
                done.clone()
            }
            Act::Spawn(preset, cwd, prompt) => {
                let parent = self.mailbox(client).await?;
                let spawn = {
                    let place = self.saver.place.clone();
                    let preset = *preset;
                    let cwd = cwd.clone();
                    let prompt = prompt.clone();
                    move || workers::spawn(&place, parent, preset, cwd, prompt)
                };
                self.saver.run(act.clone(), spawn);
                "Starting the worker…".to_owned()
            }
            Act::Merge(cwd) => {
                let cwd = cwd.clone();
                apart(move || workers::merge(&cwd)).await?
            }
            Act::Discard(cwd) => {
                let cwd = cwd.clone();
                apart(move || workers::discard(&cwd)).await?
            }
            Act::Jump(pane) => workers::jump(pane)?,
            Act::Stop(name) => self.stop(client, name).await?,
            &Act::Cancel(task_id) => {
                let cancel = CancelAny { task_id, reason: None };
                let sent = client.call::<call::AgentsCancelTask>(&cancel).await?.sent;
                if sent { "Cancel sent." } else { "The task had already ended." }.to_owned()
            }
            Act::Save(source, folder) => {
                self.saver.start(act.clone(), folder.clone(), Self::parts(client, *source).await?);
                String::new()
            }
            Act::Send(to, text) => {
                let key = match self.unsent.take() {
                    Some((unsent, key)) if unsent == *act => key,
                    _ => b64::encode(&random::bytes::<16>(&mut SystemRandom)),
                };
                let sent = self.send(client, to, text, &key).await;
                self.unsent = sent.is_err().then(|| (act.clone(), key));
                sent?
            }
        };
        Ok(Update::Done(done))
    }

    /// Answers a contact request from the tau network. If it is accepted, the hub sends the reply.
    fn answer_tau(
        &self,
        address: &Address,
        answer: Answer,
    ) -> Result<&'static str, messaging_tau_hub::Error> {
        let node = Node::open(&self.home, Variables::default())?.ok_or_else(Node::not_set_up)?;
        match answer {
            Answer::Accept => acts::accept(&node, address).map(|_| "Accepted."),
            Answer::Block => acts::block(&node, address).map(|_| "Blocked."),
            _ => acts::remove(&node, address).map(|_| "Declined."),
        }
    }

    /// Registers the person's mailbox on this connection, and returns its key.
    async fn mailbox(&self, client: &Client) -> Result<SessionKey, ClientError> {
        Ok(client.call::<call::SessionRegister>(&self.mailbox).await?.key)
    }

    async fn stop(&self, client: &Client, name: &SessionName) -> Result<String, Failure> {
        let names = checked(List::new(vec![name.clone()]), INVALID)?;
        let stop = StopWorkers { key: self.mailbox(client).await?, names, all: false };
        client.call::<call::WorkerStop>(&stop).await?;
        Ok(format!("Stopping {name}."))
    }

    async fn parts(
        client: &Client,
        source: Source,
    ) -> Result<messaging_ipc::shapes::A2aObject, Failure> {
        let message = match source {
            Source::Mail(id) => {
                client.call::<call::AgentsMessage>(&OneMessage { id }).await?.message
            }
            Source::Line(id) => Some(
                client
                    .call::<call::ConvLine>(&messaging_ipc::params::conv::OneLine { id })
                    .await?
                    .attachments(),
            ),
            Source::Task(id) => Some(content::task(client, id).await?.results()),
        };
        message.ok_or(Failure::new("no copy of this message was kept"))
    }

    async fn send(
        &self,
        client: &Client,
        to: &Recipient,
        text: &str,
        key: &str,
    ) -> Result<String, Failure> {
        let letter = async |to: &str, key: &str| -> Result<msg::Send, Failure> {
            let parts = checked(List::new(vec![Part::text(text)]), INVALID)?;
            let to = checked(Target::parse(to), INVALID)?;
            let send = msg::Send::new(self.mailbox(client).await?, to, parts);
            Ok(msg::Send { idempotency_key: Printable::parse(key).ok(), ..send })
        };
        match to {
            Recipient::Room { room, thread } => {
                let send = PersonSend {
                    files: None,
                    conversation: room.clone(),
                    text: checked(Str::new(text), "the message is too long")?,
                    thread: *thread,
                    client_id: Printable::parse(key).ok(),
                };
                client.call::<call::PersonSend>(&send).await?;
                Ok(String::new())
            }
            Recipient::Agent { address, reply_to, task } => {
                let letter = letter(address, key).await?;
                let send = msg::Send { reply_to: *reply_to, task_id: *task, ..letter };
                Ok(format!("Sent: {}.", deliver(client, &send).await?))
            }
            Recipient::Task(address) => {
                let send =
                    msg::Send { kind: Some(TaskOrMessage::Task), ..letter(address, key).await? };
                Ok(format!("Task sent: {}.", deliver(client, &send).await?))
            }
            Recipient::All => {
                let resolve = Resolve { key: self.mailbox(client).await?, to: Broadcast::All };
                let members = client.call::<call::GroupResolve>(&resolve).await?.members;
                let mut missed = Vec::new();
                for member in &members {
                    let letter =
                        letter(member.as_str(), &format!("{key}-{}", member.session())).await?;
                    let send = msg::Send { context_id: Printable::parse(key).ok(), ..letter };
                    if let Err(Failure { why, .. }) = deliver(client, &send).await {
                        missed.push(format!("{} missed it: {why}", member.session()));
                    }
                }
                if !missed.is_empty() {
                    return Err(Failure::new(missed.join("; ")));
                }
                Ok(format!("Sent to {}.", counted(members.len() as u64, "agent")))
            }
        }
    }
}

/// Sends one message and describes the outcome. A rejection is a failure.
async fn deliver(client: &Client, send: &msg::Send) -> Result<String, Failure> {
    let sent = client.call::<call::MsgSend>(send).await?;
    let result = sent.results.first().ok_or(ClientError::Unreadable)?;
    match result.code {
        Some(code) => Err(Failure::new(format!("the message was rejected ({code})"))),
        None if result.expect == Some(Expect::NextPrompt) => {
            Ok(format!("{}, but the agent sees it only at its next prompt", result.stage.as_str()))
        }
        None => Ok(result.stage.as_str().to_owned()),
    }
}
