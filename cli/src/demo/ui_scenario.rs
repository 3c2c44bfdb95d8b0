//! The scenario of `messaging demo --ui`: Alice's and Bob's daemons, with scripted agents that react to the person.
//! Spec: §11

use std::time::Duration;

use messaging_client::Events;
use messaging_core::b64;
use messaging_ipc::event::{ConvChange, Event};
use messaging_ipc::shapes::{InboxItem, TaskOrMessage};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::people::wait_for_request;
use super::processes::DemoProcesses;
use super::repository::FILE;
use super::shell::{DemoShell, ShownOutput};
use super::team::{DemoTeam, ScriptedDevice, session_key};
use crate::error::CliError;

const QUESTION: &str = "Why no cache?";
/// How long a scripted agent works on a task.
const WORK: Duration = Duration::from_secs(2);

/// Both daemons, with their agents registered.
pub(super) struct UiDemoScenario(DemoTeam);

impl UiDemoScenario {
    /// Starts the programs, and creates the history that the person sees first.
    pub(super) async fn set_up(
        processes: &mut DemoProcesses,
        shell: &DemoShell<'_>,
        has_repository: bool,
    ) -> Result<Self, CliError> {
        let team = DemoTeam::start(processes).await?;
        let DemoTeam { alice, bob, .. } = &team;
        bob.call("grant.set", json!({"subject": {"person": "alice"}, "ask": "open"})).await?;

        alice.register_agent("web", "claude-code", "checkout").await?;
        alice.register_agent("api", "codex", "refunds").await?;
        bob.register_agent("review", "gemini-cli", "main").await?;
        alice
            .set_session_note(&session_key("web"), "working", "Rewriting the checkout form")
            .await?;

        alice
            .send("web", "alice/api", "message", "Does POST /refunds take cents or euros?")
            .await?;
        alice.send("api", "alice/web", "message", "Cents, as an integer.").await?;
        alice.send("web", "bob/review", "task", "Review the new checkout form.").await?;
        bob.call("conv.subscribe", json!({})).await?;

        // This creates the mailbox that the interface opens.
        shell.run_messaging(&["inbox"], ShownOutput::Nothing, 0)?;
        let place = format!("{FILE}:1");
        let question = if has_repository && shell.for_home("bob").clone_project().is_ok() {
            vec!["why", &place, QUESTION, "--to=alice/cli@desk", "--no-wait"]
        } else {
            vec!["ask", "alice/cli@desk", QUESTION, "--no-wait"]
        };
        shell.for_home("bob").run_messaging(&question, ShownOutput::Nothing, 0)?;
        wait_for_request(&alice.0).await?;

        if has_repository {
            let spawn_args =
                ["spawn", "codex", "--worktree", "--wait", "--name=tax", "Add the tax."];
            shell.run_messaging(&spawn_args, ShownOutput::Nothing, 0)?;
        }
        Ok(Self(team))
    }

    /// Reacts to the person until the future is dropped.
    pub(super) async fn play(self) {
        let DemoTeam { alice, alice_events, bob, bob_events, .. } = self.0;
        // These come later, so that the interface opens on Bob's question.
        let interrupt = async {
            sleep(WORK).await;
            alice
                .set_session_note(
                    &session_key("api"),
                    "blocked",
                    "The staging database refuses my password",
                )
                .await?;
            bob.send("review", "alice/web", "task", "Find out why the nightly build was slow.")
                .await?;
            bob.send_chat_message("My review agent has a task for you. Can you allow it?").await
        };
        let _ = tokio::join!(
            interrupt,
            alice.react_to_events(alice_events),
            bob.react_to_events(bob_events)
        );
    }
}

impl ScriptedDevice {
    async fn set_session_note(&self, key: &str, state: &str, now: &str) -> Result<Value, CliError> {
        self.call("session.note", json!({"key": key, "state": state, "now": now})).await
    }

    async fn send_chat_message(&self, text: &str) -> Result<Value, CliError> {
        self.call("person.send", json!({"conversation": "dm:alice", "text": text})).await
    }

    async fn react_to_events(&self, mut events: Events) {
        while let Some(event) = events.next().await {
            // A reaction may be refused, for example after the person canceled its task.
            let _ = match event {
                Event::Inbox { key, item } => self.on_inbox_item(key.as_str(), &item).await,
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
    async fn on_inbox_item(&self, key: &str, item: &InboxItem) -> Result<Value, CliError> {
        let read_result = self.call("item.read", json!({"key": key, "id": item.id})).await?;
        if item.kind == TaskOrMessage::Task {
            let build_task_update =
                |state: &str| json!({"key": key, "taskId": item.task_id, "state": state});
            self.call("task.update", build_task_update("TASK_STATE_WORKING")).await?;
            sleep(WORK).await;
            let report = b64::encode_standard(b"This report was written by a script.\n");
            let mut completion_update = build_task_update("TASK_STATE_COMPLETED");
            completion_update["message"] = json!([{"text": "Done. The report is attached."}]);
            completion_update["artifact"] =
                json!({"name": "report", "parts": [{"raw": report, "filename": "report.txt"}]});
            return self.call("task.update", completion_update).await;
        }
        if item
            .from
            .agent
            .as_ref()
            .is_none_or(|agent| agent.as_str() != crate::mail::mailbox::DEFAULT)
        {
            return Ok(read_result);
        }
        self.set_session_note(key, "working", "Following your advice").await?;
        self.reply(key, item, "Understood. (This is a scripted agent.)").await
    }
}
