//! Delivers each notification to every subscription, retries, and records failures for `doctor`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_client::Client;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::one_line;
use messaging_egress::EgressResponse;
use messaging_ipc::call;
use messaging_ipc::methods::web::{SetPush, Subscription};
use messaging_ipc::params::Nothing;
use messaging_runtime::files;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use serde::Deserialize;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, BufReader};
use tokio::task::JoinSet;

use crate::WebSettings;
use crate::push::WebPushSender;

/// The seconds before each retry, unless the push service names a time.
const PAUSES: [u64; 3] = [5, 30, 120];
/// The longest `Retry-After` that is waited for.
const LONGEST_PAUSE: Duration = Duration::from_secs(3_600);
/// The most pushes that wait for a retry.
const WAITING: usize = 64;

/// The members of the daemon's notification line that a push uses.
#[derive(Deserialize)]
struct WebPushNotification {
    kind: String,
    id: String,
    title: String,
    text: Option<String>,
}

#[derive(Clone)]
struct PendingWebPush {
    payload: String,
    /// The only browser that gets a retry.
    only: Option<SessionName>,
    retries: usize,
}

/// Returns the browsers whose last push failed, each with the push service's status if it answered.
#[must_use]
pub fn push_failures(home: &Path) -> BTreeMap<SessionName, Option<u16>> {
    serde_json::from_slice(&std::fs::read(failures_file(home)).unwrap_or_default())
        .unwrap_or_default()
}

fn failures_file(home: &Path) -> PathBuf {
    WebSettings::folder(home).join("push-failures.json")
}

/// The pushes of one server.
pub(crate) struct WebPushQueue<'a> {
    home: &'a Path,
    client: &'a Client,
    pusher: &'a WebPushSender,
    log: JsonLogger,
    waiting: JoinSet<PendingWebPush>,
}

impl<'a> WebPushQueue<'a> {
    pub(crate) fn new(home: &'a Path, client: &'a Client, pusher: &'a WebPushSender) -> Self {
        let log = JsonLogger::file(LogSeverity::Info, &home.join("logs/web.log"))
            .unwrap_or_else(|_| JsonLogger::stderr(LogSeverity::Info));
        Self { home, client, pusher, log, waiting: JoinSet::new() }
    }

    /// Pushes each line of `input`, until `input` ends.
    pub(crate) async fn forward(mut self, input: impl AsyncRead + Unpin) {
        let mut lines = BufReader::new(input).lines();
        loop {
            let push = tokio::select! {
                Some(due) = self.waiting.join_next() => due.ok(),
                line = lines.next_line() => match line {
                    Ok(Some(line)) => PendingWebPush::of(&line),
                    _ => return,
                },
            };
            if let Some(push) = push {
                self.send(push).await;
            }
        }
    }

    /// Sends to the current subscriptions, so that an unpaired browser gets no retry.
    async fn send(&mut self, push: PendingWebPush) {
        let Some(subscriptions) = self.subscriptions().await else { return };
        let previous_failures = push_failures(self.home);
        let mut failures = previous_failures.clone();
        failures.retain(|name, _| subscriptions.contains_key(name));

        let mut requests = JoinSet::new();
        for (name, to) in subscriptions {
            if push.only.as_ref().is_none_or(|only| *only == name) {
                let reply = self.pusher.send(&to, push.payload.as_bytes());
                requests.spawn(async move { (name, to, reply.await) });
            }
        }

        while let Some(Ok((name, to, reply))) = requests.join_next().await {
            let status = reply.as_ref().map(|reply| reply.status);
            if matches!(status, Some(200..300)) {
                failures.remove(&name);
                continue;
            }
            self.log_failure(&name, status);
            failures.insert(name.clone(), status);
            match status {
                Some(404 | 410) => self.unsubscribe(name, &to).await,
                None | Some(429 | 500..) => {
                    self.retry(PendingWebPush { only: Some(name), ..push.clone() }, reply)
                }
                Some(_) => {}
            }
        }

        if failures != previous_failures {
            // The log has the failure too.
            let _ =
                files::replace(&failures_file(self.home), json!(failures).to_string().as_bytes());
        }
    }

    async fn subscriptions(&self) -> Option<BTreeMap<SessionName, Subscription>> {
        Some(self.client.call::<call::WebSubscriptions>(&Nothing {}).await.ok()?.subscriptions)
    }

    /// Deletes an expired subscription, unless the browser has replaced it meanwhile.
    async fn unsubscribe(&self, name: SessionName, expired: &Subscription) {
        if self.subscriptions().await.is_some_and(|all| all.get(&name) == Some(expired)) {
            // If this fails, the next push tries again.
            let _ =
                self.client.call::<call::WebSetPush>(&SetPush { name, subscription: None }).await;
        }
    }

    fn retry(&mut self, push: PendingWebPush, reply: Option<EgressResponse>) {
        let Some(&seconds) = PAUSES.get(push.retries) else { return };
        let retry_after = reply.and_then(|reply| reply.retry_after_ms).map(Duration::from_millis);
        let pause = retry_after.unwrap_or(Duration::from_secs(seconds));
        if pause <= LONGEST_PAUSE && self.waiting.len() < WAITING {
            self.waiting.spawn(async move {
                tokio::time::sleep(pause).await;
                PendingWebPush { retries: push.retries + 1, ..push }
            });
        }
    }

    fn log_failure(&self, name: &SessionName, status: Option<u16>) {
        let outcome = if status.is_some() { "refused" } else { "unreachable" };
        let mut fields = vec![("name", name.as_str().into()), ("outcome", outcome.into())];
        fields.extend(status.map(|status| ("status", u64::from(status).into())));
        self.log.write(LogSeverity::Warn, "push.failed", &fields);
    }
}

impl PendingWebPush {
    fn of(line: &str) -> Option<Self> {
        let WebPushNotification { kind, id, title, text } = serde_json::from_str(line).ok()?;
        let text = text.map(|text| one_line(&text, 300));
        let payload = json!({"kind": kind, "id": id, "title": one_line(&title, 200), "text": text});
        Some(Self { payload: payload.to_string(), only: None, retries: 0 })
    }
}
