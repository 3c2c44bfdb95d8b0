//! Calls the daemon for the screen, concurrently with the draw loop, and reports the results as updates.

use std::path::PathBuf;
use std::time::Duration;

use messaging_actions::action::{AttachmentSource, UserAction};
use messaging_actions::calls::{self, ActionError, INVALID, check_limit};
use messaging_actions::content::{self, ContentRequest, LoadedContent, MessageBodyCache};
use messaging_actions::copy;
use messaging_actions::draft::{self, DraftOutcome};
use messaging_actions::feed::OverviewFeed;
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::review::{WorkerReviewOutcome, WorkerReviewStep, WorkerReviewer};
use messaging_actions::search::{self, MessageSearchResults};
use messaging_actions::{wording, workers};
use messaging_client::{Client, ClientError, Place, Socket};
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::{b64, random};
use messaging_ipc::call;
use messaging_ipc::methods::consent::{Answer, AnswerRequest, GetRequest};
use messaging_ipc::methods::notice::AckNotices;
use messaging_ipc::methods::people::OneMessage;
use messaging_ipc::methods::session::Register;
use messaging_ipc::scalars::{List, SessionKey, Str};
use messaging_ipc::shapes::{A2aObject, Part};
use messaging_runtime::entropy::SystemRandom;
use messaging_tau::Address;
use messaging_tau_hub::{TauEnvironment, TauNode, contact_actions};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

use crate::saver::AttachmentSaver;

/// An update from the backend to the screen.
#[derive(Debug)]
pub(crate) enum TuiBackendUpdate {
    Overview(Box<DeviceOverview>),
    /// The daemon cannot be used, for this reason.
    Away(String),
    /// The content or the reason why it is missing, with the names of its authors.
    Content(ContentRequest, Result<LoadedContent, String>, DisplayNames),
    Found(String, MessageSearchResults),
    /// The first action needs a yes to this question, and continues as the second.
    Ask(UserAction, String, UserAction),
    /// An action succeeded. An empty text shows no message.
    Done(String),
    Failed(UserAction, String),
    /// What needs the person in the other team at this position.
    OtherTeam(usize, Option<String>),
}

/// The part of the interface that talks to the daemon.
pub(crate) struct TuiBackend {
    pub(crate) feed: OverviewFeed,
    pub(crate) actor: TuiActionRunner,
}

/// Performs the person's actions.
pub(crate) struct TuiActionRunner {
    home: PathBuf,
    /// The registration of the mailbox that the person writes from.
    mailbox: Register,
    saver: AttachmentSaver,
    /// The last failed send and its idempotency key. The message may have been sent, so a retry
    /// must use the same key.
    unsent: Option<(UserAction, String)>,
    /// The running steps of reviews. Dropping them ends their checks.
    reviews: JoinSet<()>,
}

/// The shortest time between two reads of a worker's output or patch.
const REFRESH: Duration = Duration::from_millis(500);
/// How long a view waits before it reads again, as a multiple of the last read's time: for a worker
/// that runs, and for the patch of one that has ended.
const REST_FACTORS: [u32; 2] = [20, 500];

impl TuiBackend {
    /// Serves the screen until it stops sending actions. Actions that are already queued still run.
    pub(crate) async fn serve(
        self,
        acts: mpsc::UnboundedReceiver<UserAction>,
        wanted: watch::Receiver<Option<ContentRequest>>,
        updates: mpsc::UnboundedSender<TuiBackendUpdate>,
    ) {
        let shared =
            SharedFeed { client: watch::Sender::new(None), invalidated: Notify::new(), updates };
        let socket_location = self.actor.saver.place.clone();
        // An action such as an approval must not wait for a slow read.
        tokio::select! {
            biased;
            () = self.actor.serve(acts, &shared) => {}
            () = serve_reads(self.feed, &socket_location, wanted, &shared) => {}
        }
    }
}

/// What the reads and the actions share.
struct SharedFeed {
    /// The connection of the last read.
    client: watch::Sender<Option<Client>>,
    /// Notified after a change that the daemon does not see.
    invalidated: Notify,
    updates: mpsc::UnboundedSender<TuiBackendUpdate>,
}

impl SharedFeed {
    fn send_update(&self, update: TuiBackendUpdate) {
        // The screen may be gone while the last actions run.
        let _ = self.updates.send(update);
    }
}

/// Keeps the overview and the `wanted` content current. It never returns.
async fn serve_reads(
    mut feed: OverviewFeed,
    place: &Place,
    mut wanted: watch::Receiver<Option<ContentRequest>>,
    shared: &SharedFeed,
) {
    let mut bodies = MessageBodyCache::new();
    let mut running_folders = Vec::new();
    // When to reload a worker's output or patch. They are polled because the daemon does not
    // see them change.
    let mut refresh_at = None;

    loop {
        tokio::select! {
            biased;
            () = shared.invalidated.notified() => {
                feed.invalidate();
                refresh_at = None;
                continue;
            }
            Ok(()) = wanted.changed() => refresh_at = None,
            () = sleep_until(refresh_at.unwrap_or_else(Instant::now)), if refresh_at.is_some() => {}
            () = feed.wait_for_change() => {
                let overview_result = feed.read().await;
                shared.client.send_replace(feed.client_and_names().ok().map(|(client, _)| client.clone()));
                let running_workers = overview_result.iter().flat_map(|overview| &overview.running);
                let folders: Vec<_> = running_workers.filter_map(|record| record.worker.cwd.clone()).collect();
                if folders != running_folders {
                    running_folders = folders;
                    refresh_at = None;
                }
                shared.send_update(overview_update(overview_result));
            }
        }

        if refresh_at.take_if(|at| *at <= Instant::now()).is_none() && refresh_at.is_some() {
            continue;
        }
        let wanted = wanted.borrow_and_update().clone();
        let (Some(wanted), Ok((client, names))) = (wanted, feed.client_and_names()) else {
            continue;
        };

        let began = Instant::now();
        let content = content::load(client, place, &wanted, &mut bodies).await;
        let [while_running, after_end] = REST_FACTORS;
        let factor = match &wanted {
            ContentRequest::Diff(request) if !running_folders.contains(&request.cwd) => {
                Some(after_end)
            }
            ContentRequest::Diff(_) | ContentRequest::Output(_) => Some(while_running),
            _ => None,
        };
        refresh_at = factor.map(|factor| Instant::now() + REFRESH.max(began.elapsed() * factor));

        if let Ok(LoadedContent::Lines { lines, .. }) = &content {
            let people: Vec<_> = lines
                .iter()
                .map(|line| (&line.person, line.quote.as_ref().map(|quote| &quote.person)))
                .collect();
            names.load_more(client, &people).await;
        }
        // Without a daemon, the old content stays on the screen.
        if !content.as_ref().is_err_and(|failure| failure.is_daemon_away) {
            let content = content.map_err(|failure| failure.why.into_owned());
            shared.send_update(TuiBackendUpdate::Content(wanted, content, names.clone()));
        }
    }
}

fn overview_update(read: Result<DeviceOverview, ClientError>) -> TuiBackendUpdate {
    match read {
        Ok(overview) => TuiBackendUpdate::Overview(Box::new(overview)),
        Err(error) if error.code() == Code::DaemonUnavailable => TuiBackendUpdate::Away(
            "The daemon is not running. Start it with `messaging daemon start`.".to_owned(),
        ),
        Err(error) => {
            TuiBackendUpdate::Away(format!("Cannot use the daemon: {}.", error.message()))
        }
    }
}

impl TuiActionRunner {
    pub(crate) fn new(home: PathBuf, mailbox: Register, saver: AttachmentSaver) -> Self {
        Self { home, mailbox, saver, unsent: None, reviews: JoinSet::new() }
    }

    /// Runs the actions in order, and then waits for the running reviews.
    async fn serve(mut self, mut acts: mpsc::UnboundedReceiver<UserAction>, shared: &SharedFeed) {
        loop {
            let act = tokio::select! {
                biased;
                act = acts.recv() => act,
                Some(_) = self.reviews.join_next() => {
                    shared.invalidated.notify_one();
                    continue;
                }
            };
            let Some(act) = act else { break };

            // An action can arrive before the first read, or between two retries.
            let current_client = shared.client.borrow().clone();
            let client = match current_client {
                Some(client) => Ok(client),
                None => Client::connect(&self.saver.place, Socket::Admin)
                    .await
                    .map(|(client, _)| client),
            };
            let result = match client {
                Ok(client) => self.run(&client, &act).await,
                Err(error) => Err(error.into()),
            };
            if matches!(act, UserAction::Tau(..)) {
                shared.invalidated.notify_one();
            }
            shared.send_update(result.unwrap_or_else(|ActionError { why, .. }| {
                TuiBackendUpdate::Failed(act, why.into_owned())
            }));
        }
        while self.reviews.join_next().await.is_some() {}
    }

    async fn run(
        &mut self,
        client: &Client,
        act: &UserAction,
    ) -> Result<TuiBackendUpdate, ActionError> {
        let outcome = match act {
            &UserAction::Preview(id, answer) => {
                let params = AnswerRequest::new(id, answer);
                let preview = client.call::<call::RequestAnswerPreview>(&params).await?;
                let question = wording::complete_answer_preview(answer, &preview);
                return Ok(TuiBackendUpdate::Ask(
                    act.clone(),
                    question,
                    UserAction::Answer(id, answer),
                ));
            }
            UserAction::Search(text) => {
                let query =
                    check_limit(Str::new(text.clone()), "the search has more than 256 characters")?;
                return Ok(TuiBackendUpdate::Found(
                    text.clone(),
                    search::search(client, query).await?,
                ));
            }
            UserAction::Tau(address, answer) => self
                .answer_tau(address, *answer)
                .map_err(|error| ActionError::new(error.message))?
                .to_owned(),
            UserAction::Dismiss(id) => {
                let ids =
                    check_limit(Str::new(id.clone()).and_then(|id| List::new(vec![id])), INVALID)?;
                client.call::<call::NoticeAck>(&AckNotices { ids }).await?;
                "Dismissed.".to_owned()
            }
            UserAction::Spawn(preset, cwd, name, prompt) => {
                let parent = calls::register_mailbox(client, &self.mailbox).await?;
                let spawn = {
                    let socket_location = self.saver.place.clone();
                    let preset = *preset;
                    let cwd = cwd.clone();
                    let name = name.clone();
                    let prompt = prompt.clone();
                    move || workers::spawn(&socket_location, parent, preset, cwd, name, prompt)
                };
                self.saver.run(act.clone(), spawn);
                "Starting the worker…".to_owned()
            }
            UserAction::Review(step) => {
                let mailbox_key = calls::register_mailbox(client, &self.mailbox).await?;
                let place = self.saver.place.clone();
                self.start_review(client.clone(), mailbox_key, place, step.clone());
                String::new()
            }
            UserAction::Draft(id, confirmed) => {
                self.start_model(client.clone(), UserAction::Draft, *id, confirmed.clone());
                confirmed.as_ref().map_or("", |_| "Drafting the answer…").to_owned()
            }
            UserAction::Copy(id, confirmed) => {
                self.start_model(client.clone(), UserAction::Copy, *id, confirmed.clone());
                confirmed.as_ref().map_or("", |_| "Starting the worker…").to_owned()
            }
            UserAction::Jump(pane) => workers::focus_tmux_pane(pane)?,
            UserAction::Save(source, folder) => {
                self.saver.start(
                    act.clone(),
                    folder.clone(),
                    Self::fetch_parts(client, *source).await?,
                );
                String::new()
            }
            UserAction::Send(to, text) => {
                let idempotency_key = match self.unsent.take() {
                    Some((unsent, key)) if unsent == *act => key,
                    _ => b64::encode(&random::bytes::<16>(&mut SystemRandom)),
                };
                let send_result =
                    calls::send(client, &self.mailbox, to, text, &idempotency_key).await;
                self.unsent = send_result.is_err().then(|| (act.clone(), idempotency_key));
                send_result?
            }
            other => calls::run(client, &self.mailbox, other).await?,
        };
        Ok(TuiBackendUpdate::Done(outcome))
    }

    /// Runs a step beside the other actions, because a check can take long.
    fn start_review(
        &mut self,
        client: Client,
        key: SessionKey,
        place: Place,
        step: WorkerReviewStep,
    ) {
        let updates = self.saver.updates.clone();
        self.reviews.spawn(async move {
            let current_folder = workers::current_folder();
            let reviewer = WorkerReviewer {
                client: &client,
                key,
                place,
                here: current_folder,
                is_terminal: true,
            };
            let action = UserAction::Review(step.clone());
            let _ = updates.send(match reviewer.run(step).await {
                Ok(WorkerReviewOutcome::Done(text)) => TuiBackendUpdate::Done(text),
                Ok(WorkerReviewOutcome::Ask(question, next)) => {
                    TuiBackendUpdate::Ask(action, question, UserAction::Review(next))
                }
                Err(ActionError { why, .. }) => TuiBackendUpdate::Failed(action, why.into_owned()),
            });
        });
    }

    /// Runs a draft, or starts a copy, beside the other actions. Quitting does not wait for it, and stops a draft's model.
    fn start_model(
        &self,
        client: Client,
        to_action: fn(Ulid, Option<String>) -> UserAction,
        id: Ulid,
        confirmed: Option<String>,
    ) {
        let AttachmentSaver { place, updates, .. } = self.saver.clone();
        tokio::spawn(async move {
            let action = to_action(id, confirmed.clone());
            let outcome = match action {
                UserAction::Copy(..) => {
                    copy::confirm_and_start(&client, &place, id, confirmed.as_deref()).await
                }
                _ => draft::confirm_and_run(&client, &place, id, confirmed.as_deref()).await,
            };
            let _ = updates.send(match outcome {
                Ok(DraftOutcome::Done(text)) => TuiBackendUpdate::Done(text),
                Ok(DraftOutcome::Ask(question)) => {
                    TuiBackendUpdate::Ask(action, question.clone(), to_action(id, Some(question)))
                }
                Err(ActionError { why, .. }) => TuiBackendUpdate::Failed(action, why.into_owned()),
            });
        });
    }

    /// Answers a contact request from the tau network. If it is accepted, the hub sends the reply.
    fn answer_tau(
        &self,
        address: &Address,
        answer: Answer,
    ) -> Result<&'static str, messaging_tau_hub::TauHubError> {
        let node = TauNode::open(&self.home, TauEnvironment::default())?
            .ok_or_else(TauNode::not_set_up_error)?;
        match answer {
            Answer::Accept => contact_actions::accept(&node, address).map(|_| "Accepted."),
            Answer::Block => contact_actions::block(&node, address).map(|_| "Blocked."),
            _ => contact_actions::remove(&node, address).map(|_| "Denied."),
        }
    }

    async fn fetch_parts(
        client: &Client,
        source: AttachmentSource,
    ) -> Result<A2aObject, ActionError> {
        let message = match source {
            AttachmentSource::Mail(id) => {
                client.call::<call::AgentsMessage>(&OneMessage { id }).await?.message
            }
            AttachmentSource::Line(id) => Some(
                client
                    .call::<call::ConvLine>(&messaging_ipc::methods::conv::OneLine {
                        id,
                        copies: true,
                    })
                    .await?
                    .attachments(),
            ),
            AttachmentSource::Held(id) => {
                let files = client.call::<call::RequestGet>(&GetRequest { id }).await?.files;
                Some(A2aObject::of_parts(files.into_iter().map(Part::into_value)))
            }
            AttachmentSource::Task(id) => Some(content::load_task(client, id).await?.results()),
        };
        message.ok_or(ActionError::new("no copy of this message was kept"))
    }
}
