//! Finds a request by its sender's name, for `messaging allow cleo`.
//! Spec: §11

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::input;
use messaging_ipc::call;
use messaging_ipc::methods::consent::ListRequests;
use messaging_ipc::shapes::RequestView;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::person::find_person;
use crate::input::address::{CliRecipient, own_person};
use crate::input::candidates;
use crate::terminal::prompt;

/// Returns the only waiting request from the person or agent `typed`, or `None` if that names nobody.
///
/// Errors: `not_found` if none is waiting, or if the person would not be asked to confirm it; usage for several.
pub(super) async fn only_request_from(
    context: &CliContext,
    link: &DaemonLink<'_>,
    verb: &str,
    typed: &str,
) -> Result<Option<Ulid>, CliError> {
    let typed = input::address(typed);
    let (name, agent) = typed.split_once('/').unwrap_or((&typed, ""));
    let Ok(recipient) = CliRecipient::parse(name) else { return Ok(None) };
    let Ok(sender) = find_person(link, recipient).await else { return Ok(None) };

    let waiting = link.call::<call::RequestList>(&ListRequests::WAITING).await?.requests;
    let is_from_agent = |address: &str| {
        let session = address.split_once('/').map_or("", |(_, session)| session);
        agent.is_empty() || session == agent || session.split('@').next() == Some(agent)
    };
    let describe = |request: &RequestView| match request {
        RequestView::Message(held) | RequestView::Task(held)
            if held.person == sender && is_from_agent(held.address.as_str()) =>
        {
            Some((held.id, held.preview.as_untrusted().to_owned()))
        }
        RequestView::Message(held) | RequestView::Task(held)
            if held.hold.is_held_message()
                && held.hold.outgoing_to.as_ref().is_some_and(|to| {
                    to.as_untrusted() == typed
                        || to.as_untrusted().split('/').next() == Some(&typed)
                }) =>
        {
            Some((held.id, format!("to {typed}: {}", held.preview.as_untrusted())))
        }
        RequestView::Contact { person, .. } if *person == sender => {
            Some((request.id(), "a new contact".to_owned()))
        }
        _ => None,
    };
    let requests: Vec<_> = waiting.iter().filter_map(describe).collect();

    let Some((first, _)) = requests.first() else {
        if own_person(link).await? == sender {
            return Ok(None);
        }
        let remedy = if verb == "deny" {
            format!(
                "to take back an approval, run `messaging deny`. To refuse everything from them, run `messaging grant block {name}`."
            )
        } else {
            format!(
                "you allow each request when it arrives. To let your agents act on all of theirs, run `messaging grant trust {name}`."
            )
        };
        return Err(CliError::new(Code::NotFound, format!("no request from {typed} is waiting"))
            .with_remedy(remedy));
    };
    if context.globals.yes || !prompt::can_ask() {
        let why = "a name works only if you confirm the request in a terminal, because another may have come since you looked";
        return Err(CliError::new(Code::NotFound, why).with_remedy(format!(
            "read it with `messaging request show {first}`, and then run `messaging {verb} {first}`."
        )));
    }
    candidates::single_candidate(verb, "no request is waiting", requests).map(Some)
}
