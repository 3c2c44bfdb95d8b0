//! Reports on a chat message that was sent.
//! Spec: §11

use messaging_actions::names::DisplayNames;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::people::OnePerson;
use messaging_ipc::scalars::{Room, Target};
use messaging_ipc::shapes::{Relation, Waiting};

use crate::context::{CliContext, DaemonLink};
use crate::mail::waiting;
use crate::terminal::render::CliOutput;

/// Reports the status of chat message `id`. `head` is the recipient as shown in the report. While
/// the relay is unreachable, the message is only queued.
pub(super) async fn report_chat_status(
    context: &CliContext,
    link: &DaemonLink<'_>,
    sent: CliOutput,
    id: Ulid,
    to: &Target,
    head: &str,
) -> CliOutput {
    // A relay that has just gone to sleep still counts as connected, so only its answer proves anything.
    let state = waiting::fetch_state_after_send(link, id, true).await;
    if let Some(state) = &state
        && let Some(waiting) = state.waiting
    {
        if waiting == Waiting::FOR_PERSON {
            return waiting::report_held_send(sent, head, id);
        }
        let deferral = (waiting, state.delay.unwrap_or_default());
        return waiting::report_deferred_send(&context.screen, sent, head, &deferral);
    }
    if state.is_some_and(|state| state.pending) || link.is_offline().await {
        if let Some(words) = link.describe_silent_host().await {
            context.print_note(&format!("The message waits, because {words}."));
        }
        let text = format!("accepted to {head} (queued until the relay is reachable)\n");
        return CliOutput { text, ..sent };
    }
    let report = CliOutput { text: format!("sent to {head}\n"), ..sent };
    if is_offline_colleague(link, to).await {
        return report.with_note(format!("{head} is offline, and gets it after reconnecting."));
    }
    report
}

/// Whether none of a teammate's devices is connected. A key directory does not say that of everybody.
async fn is_offline_colleague(link: &DaemonLink<'_>, to: &Target) -> bool {
    let Target::Person(person) = to else { return false };
    !person.is_hosted()
        && link.call::<call::PeopleGet>(&OnePerson { person: person.clone() }).await.is_ok_and(
            |found| found.person.online == Some(false) && found.person.relation != Relation::Own,
        )
}

/// Returns the email of the other person in a conversation, if they are neither a colleague nor a
/// contact.
pub(super) async fn stranger_email(link: &DaemonLink<'_>, room: &Room) -> Option<String> {
    let person = match room {
        Room::Dm(person) if person.is_hosted() => person.clone(),
        _ => return None,
    };
    let other_person = link.call::<call::PeopleGet>(&OnePerson { person }).await.ok()?.person;
    let is_stranger = other_person.relation == Relation::Stranger;
    is_stranger.then(|| {
        DisplayNames::from_persons(std::slice::from_ref(&other_person))
            .typeable_name(&other_person.person)
    })
}
