//! `demo --directory`: two organisations, a contact request, a question, and a replaced key that is detected.
//! Spec: §11, §15.9

use std::time::Duration;

use messaging_client::Events;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::accounts::{DemoAccounts, RESOURCE};
use super::people::wait_for_request;
use super::printer::DemoPrinter;
use super::processes::{DemoProcesses, current_exe_command};
use super::protocol::{POLL, check_unseen, missing_result_error, timeout_error};
use super::recording_proxy::{RecordedFrames, RecordingProxy};
use super::story::read;
use super::team::{ScriptedDevice, next_item, session_key};
use crate::error::CliError;

const ALICE: &str = "alice@shop.example";
const BOB: &str = "bob@acme.example";
const GREETING: &str = "We use your API.";
const QUESTION: &str = "Which version is current?";
const ANSWER: &str = "Version 3.";
/// How long a change may take to appear. The directory commits changes every five seconds.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(40);

/// A running key directory.
struct DemoDirectory {
    url: String,
    accounts: DemoAccounts,
    frames: RecordedFrames,
}

/// A person with one device, on which the agent `api` runs.
struct DemoPerson {
    id: String,
    device: ScriptedDevice,
    events: Events,
}

pub(super) async fn run(
    processes: &mut DemoProcesses,
    printer: &mut DemoPrinter<'_>,
) -> Result<Value, CliError> {
    printer.print_line("A key directory lets you reach people outside your team by email address.");
    printer
        .print_line("Nobody needs an invitation, and your device checks every key that it serves.");
    printer
        .begin_step("Two organisations sign in, with accounts that exist only in this demo")
        .await;
    let directory = DemoDirectory::start(processes).await?;
    let mut alice = directory.sign_in(processes, "alice", ALICE).await?;
    printer.print_fact("signed in", ALICE);
    let mut bob = directory.sign_in(processes, "bob", BOB).await?;
    printer.print_fact("signed in", BOB);
    for person in [&alice, &bob] {
        wait_for(&person.device, "daemon.status", "/encryption").await?;
    }
    printer.print_fact("their keys", "are published in the directory's signed log");

    printer.begin_step("Alice asks to be Bob's contact, and he lets her ask his agents").await;
    alice.device.call("contact.request", json!({"email": BOB, "text": GREETING})).await?;
    let request = wait_for(&bob.device, "request.list", "/requests/0").await?;
    printer.print_fact(
        "Bob sees",
        format!("{}: {}", text_of(&request["email"]), text_of(&request["text"])),
    );
    bob.device.call("request.answer", json!({"id": request["id"], "answer": "accept"})).await?;
    bob.device
        .call(
            "grant.set",
            json!({"subject": {"person": alice.id}, "chat": "open", "ask": "request"}),
        )
        .await?;

    printer.begin_step("Her scripted agent asks his, and Bob allows the question").await;
    let answer = ask_question(&mut alice, &mut bob, printer).await?;
    printer.print_fact(
        "the text",
        check_unseen(processes.path(), &directory.frames, &[GREETING, QUESTION, ANSWER])?,
    );

    printer.begin_step("Bob replaces his key, and the directory still serves the old one").await;
    directory
        .frames
        .replay_first_statement(&bob.id)
        .ok_or_else(|| missing_result_error("Bob's key"))?;
    // Bob's daemon detects the old key too, so this call may get no answer.
    let rotation =
        tokio::spawn(async move { bob.device.call("identity.rotateEnc", json!({})).await.is_ok() });
    let alarm = wait_for(&alice.device, "device.status", "/alarm").await?;
    rotation.abort();
    printer.print_fact(
        "Alice's daemon",
        "raises an alarm: that key is not the one in the directory's signed log",
    );

    Ok(json!({"ok": true, "answer": answer, "alarm": alarm}))
}

/// Returns the answer that Alice's agent reads.
async fn ask_question(
    alice: &mut DemoPerson,
    bob: &mut DemoPerson,
    printer: &DemoPrinter<'_>,
) -> Result<String, CliError> {
    alice.device.send("api", &format!("{}/api@desk", bob.id), "message", QUESTION).await?;
    let request = wait_for_request(&bob.device.0).await?;
    bob.device.call("request.answer", json!({"id": request.id, "answer": "once"})).await?;

    let question = next_item(&mut bob.events).await?;
    printer.print_fact("question", read(&bob.device, "api", &question).await?);
    bob.device.reply(&session_key("api"), &question, ANSWER).await?;

    let answer = read(&alice.device, "api", &next_item(&mut alice.events).await?).await?;
    printer.print_fact("answer", &answer);
    Ok(answer)
}

impl DemoDirectory {
    async fn start(processes: &mut DemoProcesses) -> Result<Self, CliError> {
        let start_error = |error| {
            CliError::local_failure(
                format!("cannot start the demo's directory: {error}"),
                "try again later.",
            )
        };
        let accounts = DemoAccounts::start().map_err(start_error)?;
        let proxy = RecordingProxy::listen().map_err(start_error)?;
        let origin = proxy.origin();

        let [epoch_key, service_key] = ["epoch.jwk", "service.jwk"]
            .map(|name| processes.path().join(name).display().to_string());
        // If this fails, the relay says that its keys are missing.
        current_exe_command("messaging-relay")?
            .args(["keygen", &epoch_key, &service_key])
            .output()
            .map_err(start_error)?;

        let flags = [
            ["--directory", "on"],
            ["--issuer", &accounts.url],
            ["--resource", RESOURCE],
            ["--epoch-key", &epoch_key],
            ["--service-key", &service_key],
            ["--deletion-feed", "off"],
            ["--org-domains", "shop.example,acme.example"],
        ];
        let (relay, _) = processes.start_relay_with(&origin, flags.as_flattened()).await?;
        Ok(Self { url: format!("{origin}/v1/connect"), accounts, frames: proxy.forward_to(relay) })
    }

    async fn sign_in(
        &self,
        processes: &mut DemoProcesses,
        name: &'static str,
        email: &str,
    ) -> Result<DemoPerson, CliError> {
        let (client, events, _) = processes.start_daemon(name).await?;
        let device = ScriptedDevice(client);
        let found = device.call("directory.find", json!({"url": self.url})).await?;
        device.call("directory.join", json!({"url": self.url, "realm": found["realm"]})).await?;

        let token = self.accounts.sign_token(
            name,
            email,
            &wait_for(&device, "device.status", "/device").await?,
        );
        let bound = device.call("device.bind", json!({"token": token, "label": "desk"})).await?;
        device.register_agent("api", "claude-code", "main").await?;
        Ok(DemoPerson { id: text_of(&bound["person"]).to_owned(), device, events })
    }
}

/// Repeats a call until its result has a member, and returns that member.
async fn wait_for(device: &ScriptedDevice, method: &str, pointer: &str) -> Result<Value, CliError> {
    let deadline = Instant::now() + COMMIT_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(member) = device.call(method, json!({})).await?.pointer(pointer) {
            return Ok(member.clone());
        }
        sleep(POLL).await;
    }
    Err(timeout_error("a change in the directory"))
}

fn text_of(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
