//! The demo's team: Alice's and Bob's daemons on a relay, with scripted agents.
//! Spec: §11

use messaging_client::{Client, Events};
use messaging_ipc::event::Event;
use messaging_ipc::shapes::InboxItem;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::processes::DemoProcesses;
use super::protocol::{POLL, STEP_TIMEOUT, timeout_error};
use super::recording_proxy::{RecordedFrames, RecordingProxy};
use super::shell::{DemoShell, ShownOutput};
use crate::error::CliError;

/// Both daemons, and a record of their traffic with the relay.
pub(super) struct DemoTeam {
    pub(super) alice: ScriptedDevice,
    pub(super) alice_events: Events,
    pub(super) bob: ScriptedDevice,
    pub(super) bob_events: Events,
    pub(super) frames: RecordedFrames,
}

/// A connection that acts as a person and all their agents.
#[derive(Clone)]
pub(super) struct ScriptedDevice(pub(super) Client);

impl DemoTeam {
    /// Starts the relay and the daemons. Alice creates a team, and Bob joins it.
    pub(super) async fn start(processes: &mut DemoProcesses) -> Result<Self, CliError> {
        let proxy = RecordingProxy::listen().map_err(|error| {
            CliError::local_failure(
                format!("cannot listen on a local port: {error}"),
                "try again later.",
            )
        })?;
        let origin = proxy.origin();
        let frames = proxy.forward_to(processes.start_relay(&origin).await?.0);
        let (alice, alice_events, _) = processes.start_daemon("alice").await?;
        let (bob, bob_events, _) = processes.start_daemon("bob").await?;
        let alice = ScriptedDevice(alice);
        let bob = ScriptedDevice(bob);

        let relay = format!("{origin}/v1/connect");
        let team_params =
            json!({"relay": relay, "team": "shop", "person": "alice", "label": "desk"});
        alice.call("team.create", team_params).await?;
        let invite = alice.call("team.invite", json!({"person": "bob"})).await?;
        bob.call("team.join", json!({"ticket": invite["ticket"], "label": "laptop"})).await?;
        Ok(Self { alice, alice_events, bob, bob_events, frames })
    }

    /// Starts a second device of Alice's. She confirms her desk on it.
    pub(super) async fn add_server(
        &self,
        processes: &mut DemoProcesses,
        shell: &DemoShell<'_>,
    ) -> Result<(ScriptedDevice, Events), CliError> {
        let (server, events, _) = processes.start_daemon("server").await?;
        let server = ScriptedDevice(server);
        let invite = self.alice.call("team.invite", json!({"person": "alice"})).await?;
        server.call("team.join", json!({"ticket": invite["ticket"], "label": "server"})).await?;

        let desk = shell.read_messaging(&["device", "status"])?;
        let confirm = ["device", "confirm", desk["fingerprint"].as_str().unwrap_or_default()];
        shell.for_home("server").run_messaging(&confirm, ShownOutput::Nothing, 0)?;
        Ok((server, events))
    }
}

impl ScriptedDevice {
    pub(super) async fn call(&self, method: &str, params: Value) -> Result<Value, CliError> {
        Ok(self.0.call_raw(method, Some(params), None).await?)
    }

    /// Registers an agent, and subscribes to its events. It has no folder, because the interface
    /// starts a new worker in the selected agent's.
    pub(super) async fn register_agent(
        &self,
        name: &str,
        client: &str,
        branch: &str,
    ) -> Result<(), CliError> {
        self.register(name, json!({"agent": client, "branch": branch})).await
    }

    /// Registers an agent whose mail to a colleague waits for its person, as a model's does.
    pub(super) async fn register_model(&self, name: &str, client: &str) -> Result<(), CliError> {
        self.register(name, json!({"agent": client, "model": "window"})).await
    }

    async fn register(&self, name: &str, mut params: Value) -> Result<(), CliError> {
        let key = session_key(name);
        for (member, value) in [("key", &*key), ("name", name), ("tier", "push"), ("state", "busy")]
        {
            params[member] = value.into();
        }
        self.call("session.register", params).await?;
        self.call("events.subscribe", json!({"key": key})).await.map(drop)
    }

    /// Sends as an agent, as soon as this daemon knows the recipient.
    pub(super) async fn send(
        &self,
        from: &str,
        to: &str,
        kind: &str,
        text: &str,
    ) -> Result<Value, CliError> {
        let send_params =
            json!({"key": session_key(from), "to": to, "kind": kind, "parts": [{"text": text}]});
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match self.call("msg.send", send_params.clone()).await {
                Err(_) if Instant::now() < deadline => sleep(POLL).await,
                sent => return sent,
            }
        }
    }

    /// Replies as the agent with this session key.
    pub(super) async fn reply(
        &self,
        key: &str,
        item: &InboxItem,
        text: &str,
    ) -> Result<Value, CliError> {
        let recipient = &item.from.address;
        let reply =
            json!({"key": key, "to": recipient, "replyTo": item.id, "parts": [{"text": text}]});
        self.call("msg.send", reply).await
    }
}

/// Waits for the next message or task for any agent of a device.
pub(super) async fn next_item(events: &mut Events) -> Result<InboxItem, CliError> {
    let item_future = async {
        loop {
            if let Event::Inbox { item, .. } = events.next().await? {
                return Some(item);
            }
        }
    };
    timeout(STEP_TIMEOUT, item_future)
        .await
        .ok()
        .flatten()
        .ok_or_else(|| timeout_error("a message"))
}

/// Returns an agent's session key. It need not be secret, because the demo's folder is private.
pub(super) fn session_key(agent: &str) -> String {
    format!("the-key-of-the-demo-agent-{agent}")
}
