//! The script of `demo --protocol`: two people, a team, a message that needs approval, a receipt, a
//! chat message and a task.
//! Spec: §11

use std::path::Path;
use std::time::Duration;

use messaging_client::{Client, Events};
use messaging_core::code::Code;
use messaging_core::ids::{ClientKind, Label, RelayUrl, RosterPerson, SessionName, TeamName};
use messaging_core::stage::Stage;
use messaging_core::{b64, jcs, random};
use messaging_ipc::call::{self, MsgSend};
use messaging_ipc::event::Event;
use messaging_ipc::methods::consent::Answer;
use messaging_ipc::methods::inbox::{ItemRead, ReadItem};
use messaging_ipc::methods::session::Register;
use messaging_ipc::methods::{msg, team};
use messaging_ipc::params::{KeyOnly, Nothing};
use messaging_ipc::scalars::{Count, List, Secret, SessionKey, Target};
use messaging_ipc::shapes::{InboxItem, Part, SessionState, SessionTier};
use messaging_runtime::entropy::SystemRandom;
use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep, timeout_at};

use super::people;
use super::printer::DemoPrinter;
use super::processes::DemoProcesses;
use super::recording_proxy::{RecordedFrames, RecordingProxy};
use crate::error::CliError;
use crate::terminal::render;

/// The timeout of one step of the demo.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(15);
pub(super) const POLL: Duration = Duration::from_millis(50);
/// The message from one agent to the other.
const TEXT: &str = "The build is green again. Ship it? The word is heliotrope.";

/// One person's side: their daemon, and their agent's session on it.
pub(super) struct DemoParticipant {
    pub(super) client: Client,
    events: Events,
    key: Option<SessionKey>,
}

impl DemoParticipant {
    pub(super) async fn call<C: call::Call>(
        &self,
        params: &C::Params,
    ) -> Result<C::Result, CliError> {
        Ok(self.client.call::<C>(params).await?)
    }

    /// Registers the agent and subscribes to its events.
    async fn register_agent(&mut self, name: &str) -> Result<String, CliError> {
        let key = SessionKey::parse(&b64::encode(&random::bytes::<32>(&mut SystemRandom)))
            .map_err(|_| missing_result_error("a session key"))?;
        let register_params = Register {
            name: Some(SessionName::parse(name)?),
            tier: Some(SessionTier::Push),
            state: Some(SessionState::Idle),
            ..Register::new(key.clone(), ClientKind::parse("demo")?)
        };
        let registered = self.call::<call::SessionRegister>(&register_params).await?;
        self.call::<call::EventsSubscribe>(&KeyOnly { key: key.clone() }).await?;
        self.key = Some(key);
        registered
            .address
            .map(|address| address.to_string())
            .ok_or_else(|| missing_result_error("an address"))
    }

    pub(super) fn key(&self) -> Result<SessionKey, CliError> {
        self.key.clone().ok_or_else(|| missing_result_error("a session"))
    }

    /// Waits for an event.
    pub(super) async fn wait_for_event<T>(
        &mut self,
        what: &'static str,
        want: impl Fn(Event) -> Option<T>,
    ) -> Result<T, CliError> {
        let deadline = Instant::now() + STEP_TIMEOUT;
        loop {
            match timeout_at(deadline, self.events.next()).await {
                Ok(Some(event)) => {
                    if let Some(found) = want(event) {
                        return Ok(found);
                    }
                }
                Ok(None) | Err(_) => return Err(timeout_error(what)),
            }
        }
    }
}

/// Runs the demo up to stopping the daemons, and returns its observations as one JSON document.
pub(super) async fn run_demo(
    household: &mut DemoProcesses,
    printer: &mut DemoPrinter<'_>,
) -> Result<Value, CliError> {
    printer.begin_step("A relay and two daemons start on loopback, in a temporary folder").await;
    let proxy = RecordingProxy::listen().map_err(|error| {
        CliError::local_failure(
            format!("cannot listen on a local port: {error}"),
            "try again later.",
        )
    })?;
    let origin = proxy.origin();
    let (relay, pid) = household.start_relay(&origin).await?;
    let recorded_frames = proxy.forward_to(relay);
    printer.print_fact("folder", household.path().display());
    printer.print_fact("relay", format!("{origin}, process {pid}"));
    let (client, events, pid) = household.start_daemon("alice").await?;
    let mut alice = DemoParticipant { client, events, key: None };
    printer.print_fact("alice's daemon", format!("process {pid}"));
    let (client, events, pid) = household.start_daemon("bob").await?;
    let mut bob = DemoParticipant { client, events, key: None };
    printer.print_fact("bob's daemon", format!("process {pid}"));

    let team = create_team(&alice, printer, &origin).await?;
    invite_and_join(&alice, &bob, printer).await?;

    printer.begin_step("Each daemon has an agent, and announces it to the other").await;
    let sender_address = alice.register_agent("web").await?;
    let recipient_address = bob.register_agent("api").await?;
    printer.print_fact("alice's agent", &sender_address);
    printer.print_fact("bob's agent", &recipient_address);
    wait_for_discovery(&alice, &recipient_address).await?;

    printer.begin_step("Alice's agent writes to Bob's").await;
    let target = Target::parse("bob/api").map_err(|_| missing_result_error("an address"))?;
    let parts = List::new(vec![Part::text(TEXT)])?;
    let sent = alice.call::<MsgSend>(&msg::Send::new(alice.key()?, target, parts)).await?;
    let send_result = sent
        .results
        .into_iter()
        .next()
        .ok_or_else(|| missing_result_error("the message's status"))?;
    printer.print_fact("text", TEXT);
    printer.print_fact("envelope", send_result.envelope_id);

    printer
        .begin_step("The message waits for approval: Bob has not allowed Alice's agents yet")
        .await;
    let approval_preview = people::approve_next_request(&bob, printer, Answer::Once).await?;
    let item = bob
        .wait_for_event("the message", |event| match event {
            Event::Inbox { item, .. } => Some(item),
            _ => None,
        })
        .await?;
    let relay_view = inspect_envelope(household.path(), printer, &recorded_frames, &item).await?;

    printer
        .begin_step("Bob's agent reads the message, and Alice's agent gets a read receipt")
        .await;
    let read_result =
        bob.call::<call::ItemRead>(&ReadItem { key: bob.key()?, id: item.id }).await?;
    let received_text = match &read_result {
        ItemRead::Received { message, .. } => message.text(),
        ItemRead::Sent { .. } => String::new(),
    };
    printer.print_fact("bob reads", &received_text);
    let stages = wait_until_read(&mut alice, &send_result.envelope_id).await?;
    let stage_names: Vec<&str> = stages.iter().map(|stage| stage.as_str()).collect();
    printer.print_fact("alice sees", stage_names.join(" → "));
    if received_text != TEXT {
        return Err(missing_result_error("the original text"));
    }

    let line = people::run_chat_step(&alice, &bob, printer).await?;
    let task = people::run_task_step(&mut alice, &mut bob, printer).await?;

    stop_daemon(&alice).await?;
    stop_daemon(&bob).await?;
    Ok(json!({
        "ok": true,
        "team": team,
        "from": sender_address,
        "to": recipient_address,
        "envelopeId": send_result.envelope_id,
        "text": received_text,
        "stages": stage_names,
        "allowed": approval_preview,
        "relaySaw": relay_view,
        "line": line,
        "task": task,
    }))
}

async fn create_team(
    alice: &DemoParticipant,
    printer: &mut DemoPrinter<'_>,
    origin: &str,
) -> Result<String, CliError> {
    printer.begin_step("Alice creates a team on the relay").await;
    let create_params = team::Create {
        relay: RelayUrl::parse(&format!("{origin}/v1/connect"))?,
        team: TeamName::parse("garden")?,
        person: RosterPerson::parse("alice")?,
        label: Label::parse("desk")?,
        relay_key: None,
    };
    let created = alice.call::<call::TeamCreate>(&create_params).await?;
    printer.print_fact("team", format!("garden, {}", created.team));
    printer.print_fact("alice", format!("{}@{}, admin", created.person, created.label));
    Ok(created.team.to_string())
}

async fn invite_and_join(
    alice: &DemoParticipant,
    bob: &DemoParticipant,
    printer: &mut DemoPrinter<'_>,
) -> Result<(), CliError> {
    printer.begin_step("Alice invites Bob, who joins with the ticket").await;
    let invite = team::Invite { person: RosterPerson::parse("bob")?, ttl_ms: Count::default() };
    let invite_result = alice.call::<call::TeamInvite>(&invite).await?;
    let ticket = invite_result.ticket.expose();
    let ticket_prefix: String = ticket.chars().take(24).collect();
    printer
        .print_fact("ticket", format!("{ticket_prefix}… ({} characters, used once)", ticket.len()));
    let ticket = Secret::parse(ticket).map_err(|_| missing_result_error("a ticket"))?;
    let join_result =
        bob.call::<call::TeamJoin>(&team::Join { ticket, label: Label::parse("laptop")? }).await?;
    printer.print_fact("bob", format!("{}@{}, member", join_result.person, join_result.label));
    Ok(())
}

/// Waits until Alice's daemon knows Bob's agent.
async fn wait_for_discovery(alice: &DemoParticipant, address: &str) -> Result<(), CliError> {
    let deadline = Instant::now() + STEP_TIMEOUT;
    while Instant::now() < deadline {
        let contacts = alice.call::<call::ContactsList>(&Nothing {}).await?;
        if contacts.entries.iter().any(|entry| entry.address.as_str() == address && entry.online) {
            return Ok(());
        }
        sleep(POLL).await;
    }
    Err(timeout_error("the other agent"))
}

/// Shows the envelope as the relay saw it, and checks that the plaintext is neither on the wire nor
/// in the relay's files.
async fn inspect_envelope(
    folder: &Path,
    printer: &mut DemoPrinter<'_>,
    seen: &RecordedFrames,
    item: &InboxItem,
) -> Result<Value, CliError> {
    printer.begin_step("What the relay saw").await;
    let envelope =
        seen.find_envelope(&item.id).ok_or_else(|| timeout_error("the envelope on the wire"))?;
    let mut header: Map<String, Value> = envelope.clone();
    let body = header.remove("body").unwrap_or_default();
    let body = body.as_str().unwrap_or_default();
    for (name, value) in &header {
        printer.print_fact(name, truncate_to_line(&render::format_json(value, false)));
    }
    let body_prefix: String = body.chars().take(40).collect();
    printer.print_fact("body", format!("{body_prefix}… ({} characters of ciphertext)", body.len()));

    printer.print_fact("the text", check_unseen(folder, seen, &["heliotrope"])?);

    let header = jcs::to_value(&header)?;
    Ok(
        json!({"header": header, "bodyChars": body.len(), "frames": seen.count(), "plaintext": false}),
    )
}

/// Checks that the texts are neither on the wire nor in the relay's files, and says so.
pub(super) fn check_unseen(
    folder: &Path,
    frames: &RecordedFrames,
    texts: &[&str],
) -> Result<String, CliError> {
    let was_seen =
        |text: &&str| frames.contains(text) || files_contain(folder, "relay.db", text.as_bytes());
    if texts.iter().any(was_seen) {
        return Err(CliError::new(
            Code::BadSignature,
            "the relay saw the text of an encrypted message",
        ));
    }
    Ok(format!("is in none of the {} frames, nor in the relay's files", frames.count()))
}

/// Whether `bytes` are in a file whose name starts with `name`, or below such a folder.
fn files_contain(folder: &Path, name: &str, bytes: &[u8]) -> bool {
    let entries = std::fs::read_dir(folder).into_iter().flatten().filter_map(Result::ok);
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(name)).any(|entry| {
        let content = std::fs::read(entry.path()).unwrap_or_default();
        content.windows(bytes.len()).any(|window| window == bytes)
            || files_contain(&entry.path(), "", bytes)
    })
}

fn truncate_to_line(text: &str) -> String {
    messaging_core::peer_text::one_line(text, 100)
}

/// Waits until the message is read, and returns every stage in order.
async fn wait_until_read(
    alice: &mut DemoParticipant,
    id: &messaging_core::ids::Ulid,
) -> Result<Vec<Stage>, CliError> {
    let mut stages = vec![Stage::Accepted];
    while stages.last() != Some(&Stage::Read) {
        let stage = alice
            .wait_for_event("the read receipt", |event| match event {
                Event::Delivery { envelope_id, stage, .. } if envelope_id == *id => Some(stage),
                _ => None,
            })
            .await?;
        if stage.is_final() {
            return Err(missing_result_error("a delivery"));
        }
        stages.push(stage);
    }
    Ok(stages)
}

async fn stop_daemon(side: &DemoParticipant) -> Result<(), CliError> {
    side.call::<call::DaemonStop>(&Nothing {}).await.map(|_| ())
}

pub(super) fn timeout_error(what: &str) -> CliError {
    CliError::new(Code::DaemonUnavailable, format!("timed out waiting for {what}"))
        .with_remedy("run the demo again with --keep, and check the logs in its folder.")
}

pub(super) fn missing_result_error(what: &str) -> CliError {
    CliError::new(Code::Internal, format!("the demo did not get {what}"))
        .with_remedy("run the demo again with --keep, and check the logs in its folder.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_relays_files_are_searched_and_no_others() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("relay.db-wal"), b"xx secret yy").unwrap();
        std::fs::write(folder.path().join("other"), b"hidden").unwrap();
        assert!(files_contain(folder.path(), "relay.db", b"secret"));
        assert!(!files_contain(folder.path(), "relay.db", b"hidden"));
    }
}
