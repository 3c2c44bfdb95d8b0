//! Delivers notifications to the desktop, the person's command and the phone page's server.
//!
//! Spec: §8.5
//!
//! Each destination has a task and one slot. Notifications that arrive while the task is busy or
//! pausing are merged in the slot, so a command that hangs delays nothing else and memory stays
//! constant.

mod desktop;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use messaging_core::ids::Label;
use messaging_core::peer_text::PeerText;
use messaging_daemon_engine::UserNotification;
use messaging_daemon_engine::config::NotifyConfig;
use messaging_daemon_engine::events::LogEvent;
use messaging_daemon_engine::wake::{WakeAttemptOutcome, WakeCommand};
use messaging_harness::teams::{self, TeamTable};
use messaging_runtime::log::JsonLogger;
use serde_json::json;
use tokio::sync::{mpsc, watch};

use crate::log;
use crate::wake::command::{self, CommandLimits};
use crate::wake::{LIMIT, WakeEnvironment};

/// The slots of the configured destinations. Dropping it ends their tasks.
pub(crate) struct NotificationDispatcher(Vec<NotificationSlot>);

struct NotificationSlot {
    waiting: Arc<Mutex<Option<NotificationBatch>>>,
    doorbell: mpsc::Sender<()>,
}

impl NotificationDispatcher {
    /// Starts a task for each destination. Must be called in a tokio runtime.
    pub(crate) fn start(
        settings: NotifyConfig,
        shows_window_lines: bool,
        page: watch::Sender<String>,
        places: &Arc<WakeEnvironment>,
        log: &JsonLogger,
    ) -> Self {
        let desktop = settings.desktop.then_some(NotificationTarget::Desktop);
        let destinations =
            desktop.into_iter().chain(settings.command.map(NotificationTarget::Command));
        let destinations = destinations.chain([NotificationTarget::Page(page)]);
        let destinations =
            destinations.chain(shows_window_lines.then_some(NotificationTarget::OtherTeams));
        let start = |destination: NotificationTarget| {
            let shared = Arc::new((destination, Arc::clone(places), log.clone()));
            spawn_delivery_task(move |burst| {
                let shared = Arc::clone(&shared);
                async move { shared.0.deliver(burst, &shared.1, &shared.2).await }
            })
        };
        Self(destinations.map(start).collect())
    }

    /// Queues a notification for every destination, without waiting.
    pub(crate) fn send(&self, notification: &UserNotification) {
        for slot in &self.0 {
            let mut pending_batch = slot.waiting.lock().unwrap_or_else(PoisonError::into_inner);
            *pending_batch = Some(NotificationBatch::merge(pending_batch.take(), notification));
            // A full channel means that a wake-up is already pending.
            let _ = slot.doorbell.try_send(());
        }
    }
}

/// Starts a task that delivers the notifications put into the returned slot, and pauses after each
/// delivery.
fn spawn_delivery_task<F: Future<Output = ()> + Send>(
    deliver: impl Fn(NotificationBatch) -> F + Send + 'static,
) -> NotificationSlot {
    let (doorbell, mut rings) = mpsc::channel(1);
    let slot = NotificationSlot { waiting: Arc::default(), doorbell };
    let pending_batch = Arc::clone(&slot.waiting);
    tokio::spawn(async move {
        while rings.recv().await.is_some() {
            let burst = pending_batch.lock().unwrap_or_else(PoisonError::into_inner).take();
            if let Some(burst) = burst {
                deliver(burst).await;
                tokio::time::sleep(PAUSE).await;
            }
        }
    });
    slot
}

/// Notifications that are shown as one.
#[derive(Debug)]
struct NotificationBatch {
    /// The most urgent one; among equals, the latest.
    lead: UserNotification,
    count: u64,
    /// The person's name for this team, if they are in several.
    team: Option<Label>,
}

impl NotificationBatch {
    fn merge(earlier: Option<Self>, new: &UserNotification) -> Self {
        match earlier {
            Some(burst) if burst.lead.kind > new.kind => Self { count: burst.count + 1, ..burst },
            _ => Self {
                lead: new.clone(),
                count: earlier.map_or(0, |burst| burst.count) + 1,
                team: None,
            },
        }
    }

    fn title(&self) -> String {
        let team = self.team.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
        match self.count - 1 {
            0 => format!("{team}{}", self.lead.title),
            more => format!("{team}{} (and {more} more)", self.lead.title),
        }
    }

    /// Formats the burst as one line of JSON.
    fn to_json_line(&self) -> String {
        let UserNotification { kind, id, from, at, .. } = &self.lead;
        let mut line = json!({"kind": kind, "id": id, "from": from, "title": self.title(),
            "text": self.text(), "count": self.count, "at": at});
        if let Some(name) = &self.team {
            line["team"] = name.as_str().into();
        }
        line.to_string()
    }

    fn text(&self) -> Option<&str> {
        self.lead.text.as_ref().map(PeerText::as_untrusted)
    }
}

enum NotificationTarget {
    Desktop,
    Command(Vec<String>),
    Page(watch::Sender<String>),
    /// The windows of the agents in the person's other teams.
    OtherTeams,
}

impl NotificationTarget {
    /// Delivers a burst once. A failure is logged; `messaging notices` still lists everything.
    async fn deliver(
        &self,
        mut burst: NotificationBatch,
        places: &WakeEnvironment,
        log: &JsonLogger,
    ) {
        let listed = TeamTable::around(&places.home).ok().flatten();
        burst.team = listed.filter(|(table, _)| table.has_several()).map(|(_, team)| team.name);
        let (through, argv, line) = match self {
            Self::OtherTeams => {
                if burst.team.is_some() && teams::news::announce(&places.home).is_err() {
                    log::write(
                        log,
                        &LogEvent::NotifyFailed { through: "window", outcome: "failed" },
                    );
                }
                return;
            }
            Self::Desktop => {
                let title = burst.title();
                let text = burst.text().unwrap_or_default();
                ("desktop", desktop::command(&places.environment, &title, text), String::new())
            }
            Self::Command(argv) => ("command", Some(argv.clone()), burst.to_json_line()),
            Self::Page(page) => return drop(page.send_replace(burst.to_json_line())),
        };
        let limits = CommandLimits { time: LIMIT, output_bytes: 0 };
        let command_result = match argv {
            Some(argv) => {
                command::run_with_input(&WakeCommand { argv, folder: None }, line, limits, places)
                    .await
            }
            None => Err(WakeAttemptOutcome::NotStarted),
        };
        if let Err(end) = command_result {
            log::write(log, &LogEvent::NotifyFailed { through, outcome: end.as_str() });
        }
    }
}

/// The time after a delivery in which notifications are merged.
const PAUSE: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use messaging_core::time::Ms;
    use messaging_daemon_engine::NotificationKind as Kind;
    use tokio::time::Instant;

    use super::*;

    fn notification(kind: Kind, title: &str) -> UserNotification {
        let id = String::new();
        let title = title.to_owned();
        UserNotification { kind, id, from: None, title, text: None, at: Ms(1) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_merged_under_its_most_urgent_and_a_hanging_destination_delays_no_other() {
        let (shown, mut seen) = mpsc::unbounded_channel();
        let show = spawn_delivery_task(move |burst| {
            shown.send(burst.title()).unwrap();
            async {}
        });
        let notifier =
            NotificationDispatcher(vec![spawn_delivery_task(|_| std::future::pending()), show]);
        let began = Instant::now();
        notifier.send(&notification(Kind::Agent, "first"));
        assert_eq!(
            (seen.recv().await.unwrap().as_str(), began.elapsed()),
            ("first", Duration::ZERO)
        );

        notifier.send(&notification(Kind::Request, "old request"));
        notifier.send(&notification(Kind::Request, "new request"));
        for _ in 0..1_000 {
            notifier.send(&notification(Kind::Message, "chat"));
        }
        assert_eq!(seen.recv().await.unwrap(), "new request (and 1001 more)");
        assert_eq!(began.elapsed(), PAUSE);
        drop(notifier);
        assert_eq!(seen.recv().await, None);
    }
}
