//! Reports a message's delivery status, and advises if the agent will not see it.
//! Spec: §8.2 "expect"

use messaging_actions::wording::count_with_noun;
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::stage::Stage;
use messaging_harness::table::Harness;
use messaging_ipc::call;
use messaging_ipc::methods::inbox::OneSent;
use messaging_ipc::methods::people::ListAgents;
use messaging_ipc::methods::session::GUEST_CLIENT;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{Expect, SendResult, Waiting};
use messaging_runtime::clock;

use super::forecast::DeliveryCaveats;
use crate::context::DaemonLink;
use crate::exit::CliExitCode;
use crate::mail::waiting;
use crate::remedy;
use crate::terminal::render::CliOutput;

const UNLISTED: &str = "That device lists no agent or offer of this name, so it may reject this. \
    Next: check the name in `messaging contact list`, and the outcome in `messaging sent`.";

/// Whether the message may need the recipient's approval before the agent sees it, as far as this
/// device knows.
pub(super) async fn may_need_approval(link: &DaemonLink<'_>, result: &SendResult) -> bool {
    if !matches!(result.stage, Stage::Accepted | Stage::Relayed) {
        return false;
    }
    let known = link.call::<call::ContactsList>(&Nothing {}).await;
    known.is_ok_and(|known| known.may_ask_first(&result.to))
}

/// Whether presence lists a full address as a share.
pub(crate) async fn is_share(link: &DaemonLink<'_>, address: &str) -> bool {
    has_client_kind(link, address, messaging_ipc::methods::share::CLIENT_KIND).await
}

/// Says where a message to a tau contact is. For its guest session, `delivered` means only that this device has it.
pub(super) async fn describe_tau_send(
    link: &DaemonLink<'_>,
    result: &SendResult,
    to: &str,
) -> Option<String> {
    if !result.to.contains("/tau.") || !has_client_kind(link, &result.to, GUEST_CLIENT).await {
        return None;
    }
    match result.stage {
        Stage::Delivered => Some(format!(
            "queued for {to} (on this device until their spine accepts it; see `messaging tau log`)\n"
        )),
        Stage::HandedToAgent => Some(format!("relayed to {to} (their spine has it)\n")),
        _ => None,
    }
}

/// Whether a model reads the mail to a full address, and neither a person nor a bridge.
pub(crate) async fn is_model(link: &DaemonLink<'_>, address: &str) -> bool {
    !has_client_kind(link, address, "cli").await
        && !has_client_kind(link, address, GUEST_CLIENT).await
}

async fn has_client_kind(link: &DaemonLink<'_>, address: &str, kind: &str) -> bool {
    let contacts = link.call::<call::ContactsList>(&Nothing {}).await;
    contacts.is_ok_and(|contacts| {
        contacts.entry(address).is_some_and(|entry| entry.client.as_str() == kind)
    })
}

/// Returns advice if the recipient is unknown, or is one of the person's own coding agents and mail
/// does not wake it.
pub(crate) async fn recipient_advice(link: &DaemonLink<'_>, result: &SendResult) -> Option<String> {
    if matches!(result.expect, Some(Expect::Wake | Expect::NextTurn | Expect::Offline))
        || !is_still_to_be_seen(result.stage)
    {
        return None;
    }
    let contact_entries = link.call::<call::ContactsList>(&Nothing {}).await.ok()?.entries;
    let Some(agent) = contact_entries.iter().find(|entry| entry.address.as_str() == result.to)
    else {
        // Mail that names a device is sent anyway, because its agent may have just started.
        let (person, _) = result.to.split_once('/')?;
        let is_visible = contact_entries.iter().any(|entry| entry.person.as_str() == person);
        return (is_visible && result.stage != Stage::Delivered).then(|| UNLISTED.to_owned());
    };
    if agent.own.is_none() || result.expect.is_none() {
        return None;
    }
    let harness = Harness::parse(agent.client.as_str())?;
    if agent.kept.is_some() {
        return Some(format!(
            "me/{} is not connected. Next: start an agent in its folder, unless one is running there, which reconnects by itself.",
            agent.agent
        ));
    }

    let local_agents =
        link.call::<call::AgentsList>(&ListAgents::CURRENT).await.unwrap_or_default().agents;
    if local_agents.iter().any(|other| other.agent == agent.agent && other.worker.is_some()) {
        return Some(format!(
            "This worker's turn has ended, so it may exit without this message. Next: `messaging wait {}` tells you.",
            agent.agent
        ));
    }

    let recipient = local_agents.iter().find(|other| other.agent == agent.agent);
    if let Some(resume_at) = recipient.and_then(|recipient| recipient.wakes_resume_at) {
        let minutes = resume_at.since(clock::wall()).div_ceil(60_000).max(1);
        return Some(format!(
            "me/{} was woken ten times in ten minutes, which is the limit, so this message wakes it only in {}. Next: wait, or type any prompt in its window.",
            agent.agent,
            count_with_noun(minutes, "minute")
        ));
    }

    let wake_hint =
        harness.row().hooks.wake_step.map(|step| format!(" To let messages wake it, {step}"));
    Some(format!(
        "This message does not wake {}. Next: type any prompt in the window of me/{}.{}",
        harness.title(),
        agent.agent,
        wake_hint.as_deref().unwrap_or(" If that does not help, run `messaging doctor`."),
    ))
}

/// Builds the report of a send. `to` is the recipient's display name.
pub(crate) fn report_send(
    result: &SendResult,
    to: &str,
    exit: CliExitCode,
    caveats: DeliveryCaveats,
) -> CliOutput {
    let mut text = format!("{} {to}", stage_phrase(result.stage));
    // Mail that is waiting for the key directory also has a code, but it is not refused. It is
    // queued, and must not be sent again.
    let refusal = if result.stage == Stage::Accepted { None } else { result.code };
    if let Some(code) = refusal {
        text += &format!(": {code}");
    } else if result.code.is_some() {
        text += " (queued until the key directory supplies the recipient's keys)";
    } else if (exit == CliExitCode::Done || caveats.has_local_fault())
        && is_still_to_be_seen(result.stage)
    {
        text.extend(caveats.describe(result).map(|hints| format!(" ({hints})")));
    }
    if let Some(task) = result.task_id {
        text += &format!("\ntask {task}");
    }
    let report = CliOutput::of(result, text + "\n");
    match refusal {
        None if result.waiting == Some(Waiting::FOR_PERSON) => {
            waiting::report_held_send(CliOutput { exit, ..report }, to, result.envelope_id)
        }
        // The result goes to stdout, and the next step for its code is a note for the person.
        Some(code) => {
            let rejection_remedy = remedy::for_rejected_message(code);
            CliOutput { exit: CliExitCode::of(code), ..report }
                .with_note(format!("Next: {rejection_remedy}"))
        }
        None if result.stage == Stage::Expired => CliOutput { exit: CliExitCode::Failed, ..report },
        None => CliOutput { exit, ..report },
    }
}

/// Reports an agent's message that waits for its person, or that they have discarded.
pub(super) async fn report_review(
    link: &DaemonLink<'_>,
    result: &mut SendResult,
    exit: CliExitCode,
) -> Option<CliOutput> {
    let id = result.envelope_id;
    let is_discarded = result.code == Some(Code::Declined) && waiting::is_discarded(link, id).await;
    // The person may have sent it during a wait.
    if result.waiting.is_some() && !waiting::is_held_for_person(link, id).await {
        result.waiting = None;
    }
    if !is_discarded && result.waiting.is_none() {
        return None;
    }

    let to = link.fetch_display_names(&result.to).await.with_person_name(&result.to);
    let report = report_send(result, &to, exit, DeliveryCaveats::default());
    Some(if is_discarded {
        let text = format!("not sent to {to}: your person discarded it\n");
        CliOutput { text, ..report }.with_note(waiting::DISCARD_REMEDY)
    } else {
        report
    })
}

/// Whether the message is only waiting for the agent. A held message needs the person's approval
/// first.
const fn is_still_to_be_seen(stage: Stage) -> bool {
    matches!(stage, Stage::Accepted | Stage::Relayed | Stage::Delivered)
}

const fn stage_phrase(stage: Stage) -> &'static str {
    match stage {
        Stage::Accepted => "accepted to",
        Stage::Relayed => "relayed to",
        Stage::Delivered => "delivered to",
        Stage::Held => "waiting for approval to reach",
        Stage::HandedToAgent => "handed to",
        Stage::Read => "read by",
        Stage::Replied => "answered by",
        Stage::Rejected => "rejected by",
        Stage::Expired => "expired, unconfirmed by",
    }
}

/// Whether the recipient has approved a held message.
pub(crate) async fn is_approved(link: &DaemonLink<'_>, id: Ulid) -> bool {
    link.call::<call::OutboxStatus>(&OneSent { id }).await.is_ok_and(|state| state.approved)
}

/// Whether a refusal came from this device.
pub(crate) async fn is_refused_here(link: &DaemonLink<'_>, id: Ulid) -> bool {
    link.call::<call::OutboxStatus>(&OneSent { id }).await.is_ok_and(|state| state.refused_here)
}

/// Whether the latest reply to a question only says that the answer will be late.
pub(crate) async fn is_answer_late(link: &DaemonLink<'_>, id: Ulid) -> bool {
    link.call::<call::OutboxStatus>(&OneSent { id }).await.is_ok_and(|state| state.answer_is_late)
}

/// Names what a person decided about a message, which its stage does not show.
pub(crate) async fn fetch_decision(
    link: &DaemonLink<'_>,
    id: Ulid,
    stage: Stage,
    code: Option<Code>,
) -> Option<&'static str> {
    match (stage, code) {
        (Stage::Held, _) => is_approved(link, id).await.then_some("allowed"),
        (Stage::Rejected, Some(Code::Declined)) => {
            Some(if waiting::is_discarded(link, id).await { "discarded" } else { "denied" })
        }
        (Stage::Rejected, Some(Code::Forbidden)) | (Stage::Replied, _) => {
            let state = link.call::<call::OutboxStatus>(&OneSent { id }).await.ok()?;
            state.withdrawn.then_some("withdrawn").or(state.denied.then_some("denied"))
        }
        _ => None,
    }
}
