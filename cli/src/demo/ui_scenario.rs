//! The scenario of `messaging demo --ui`: Alice's and Bob's daemons, with scripted agents that react to the person.
//! Spec: §11

use std::time::Duration;

use messaging_client::{Client, Events};
use messaging_core::b64;
use messaging_ipc::event::{ConvChange, Event};
use messaging_ipc::shapes::{InboxItem, TaskOrMessage};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::processes::DemoProcesses;
use super::recording_proxy::RecordingProxy;
use super::script::{POLL, STEP_TIMEOUT};
use crate::error::CliError;

/// How long a scripted agent works on a task.
const WORK: Duration = Duration::from_secs(2);

/// Both daemons, with their agents registered.
pub(super) struct UiDemoScenario {
    alice: (UiDemoClient, Events),
    bob: (UiDemoClient, Events),
}

/// A connection that acts as a person and all their agents.
#[derive(Clone)]
struct UiDemoClient(Client);

impl UiDemoScenario {
    /// Starts the programs, and creates the history that the person sees first.
    pub(super) async fn set(household: &mut DemoProcesses) -> Result<Self, CliError> {
        let tap = RecordingProxy::listen()
            .await
            .map_err(|_| CliError::local("there is no free port", "try again later."))?;
        let origin = tap.origin();
        tap.forward_to(household.relay(&origin).await?.0);
        let (alice, alice_events, _) = household.daemon("alice").await?;
        let (bob, bob_events, _) = household.daemon("bob").await?;
        let alice = UiDemoClient(alice);
        let bob = UiDemoClient(bob);
        let relay = format!("{origin}/v1/connect");
        alice
            .call(
                "team.create",
                json!({"relay": relay, "team": "shop", "person": "alice", "label": "desk"}),
            )
            .await?;
        let invite = alice.call("team.invite", json!({"person": "bob"})).await?;
        bob.call("team.join", json!({"ticket": invite["ticket"], "label": "laptop"})).await?;
        bob.call("grant.set", json!({"subject": {"person": "alice"}, "ask": "open"})).await?;

        alice.agent("web", "claude-code", "checkout").await?;
        alice.agent("api", "codex", "refunds").await?;
        bob.agent("review", "gemini-cli", "main").await?;
        let worker = json!({
            "key": key("web"), "workerKey": key("tests"), "keeperKey": key("keeper"), "name": "tests",
            "title": "Run the checkout tests", "cwd": "/src/shop/web", "branch": "checkout",
        });
        alice.call("worker.spawn", worker).await?;
        let note = |agent, state, now| json!({"key": key(agent), "state": state, "now": now});
        alice.call("session.note", note("web", "working", "Rewriting the checkout form")).await?;
        alice
            .call(
                "session.note",
                note("api", "blocked", "The staging database refuses my password"),
            )
            .await?;

        alice
            .send("web", "alice/api", "message", "Does POST /refunds take cents or euros?")
            .await?;
        alice.send("api", "alice/web", "message", "Cents, as an integer.").await?;
        alice.send("web", "bob/review", "task", "Review the new checkout form.").await?;
        bob.send("review", "alice/web", "task", "Find out why the nightly build was slow.").await?;
        bob.send_chat_message("My review agent has a task for you. Can you approve it?").await?;
        bob.call("conv.subscribe", json!({})).await?;
        Ok(Self { alice: (alice, alice_events), bob: (bob, bob_events) })
    }

    /// Reacts to the person until the future is dropped.
    pub(super) async fn play(self) {
        let alice = self.alice.0.clone();
        // The demo's worker has no process, so its keeper (supervisor) only has to report that it
        // stopped.
        let keep = async {
            let keeper = UiDemoClient(alice.0.with_timeout(Duration::from_secs(86_400)));
            keeper.call("worker.watch", json!({"keeperKey": key("keeper")})).await?;
            let end = json!({"reason": "stopped", "stderr": ""});
            keeper
                .call(
                    "worker.report",
                    json!({"keeperKey": key("keeper"), "output": "", "cut": false, "end": end}),
                )
                .await
        };
        let _ = tokio::join!(keep, self.alice.0.serve(self.alice.1), self.bob.0.serve(self.bob.1));
    }
}

impl UiDemoClient {
    async fn call(&self, method: &str, params: Value) -> Result<Value, CliError> {
        Ok(self.0.call_raw(method, Some(params), None).await?)
    }

    async fn agent(&self, name: &str, client: &str, branch: &str) -> Result<(), CliError> {
        let register = json!({
            "key": key(name), "name": name, "agent": client, "tier": "push", "state": "busy",
            "folder": format!("/src/shop/{name}"), "branch": branch,
        });
        self.call("session.register", register).await?;
        self.call("events.subscribe", json!({"key": key(name)})).await.map(drop)
    }

    /// Sends as an agent, as soon as this daemon knows the recipient.
    async fn send(&self, from: &str, to: &str, kind: &str, text: &str) -> Result<Value, CliError> {
        let send = json!({"key": key(from), "to": to, "kind": kind, "parts": [{"text": text}]});
        let until = Instant::now() + STEP_TIMEOUT;
        loop {
            match self.call("msg.send", send.clone()).await {
                Err(_) if Instant::now() < until => sleep(POLL).await,
                sent => return sent,
            }
        }
    }

    async fn send_chat_message(&self, text: &str) -> Result<Value, CliError> {
        self.call("person.send", json!({"conversation": "dm:alice", "text": text})).await
    }

    async fn serve(self, mut events: Events) {
        while let Some(event) = events.next().await {
            // A reaction may be refused, for example after the person canceled its task.
            let _ = match event {
                Event::Inbox { key, item } => self.react(key.as_str(), &item).await,
                Event::Conv { change: ConvChange::Line, person, .. }
                    if person.as_str() == "alice" =>
                {
                    self.send_chat_message("Thanks! (This is the demo's scripted Bob.)").await
                }
                _ => continue,
            };
        }
    }

    /// Reads an inbox item. Completes it if it is a task, and replies if it is from the person.
    async fn react(&self, key: &str, item: &InboxItem) -> Result<Value, CliError> {
        let read = self.call("item.read", json!({"key": key, "id": item.id})).await?;
        if item.kind == TaskOrMessage::Task {
            let update = |state: &str| json!({"key": key, "taskId": item.task_id, "state": state});
            self.call("task.update", update("TASK_STATE_WORKING")).await?;
            sleep(WORK).await;
            let report = b64::encode_standard(b"This report was written by a script.\n");
            let mut done = update("TASK_STATE_COMPLETED");
            done["message"] = json!([{"text": "Done. The report is attached."}]);
            done["artifact"] =
                json!({"name": "report", "parts": [{"raw": report, "filename": "report.txt"}]});
            return self.call("task.update", done).await;
        }
        if item.from.agent.as_ref().is_none_or(|agent| agent.as_str() != crate::mailbox::DEFAULT) {
            return Ok(read);
        }
        self.call(
            "session.note",
            json!({"key": key, "state": "working", "now": "Following your advice"}),
        )
        .await?;
        let parts = json!([{"text": "Understood. (This is a scripted agent.)"}]);
        self.call(
            "msg.send",
            json!({"key": key, "to": item.from.address, "replyTo": item.id, "parts": parts}),
        )
        .await
    }
}

/// Returns an agent's session key. It need not be secret, because the demo's folder is private.
fn key(agent: &str) -> String {
    format!("the-key-of-the-demo-agent-{agent}")
}
