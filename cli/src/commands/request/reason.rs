//! Tells the sender of a declined request why, if the person agrees.
//! Spec: §11

use messaging_ipc::call;
use messaging_ipc::methods::conv::PersonSend;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::{Room, Str};
use messaging_ipc::shapes::RequestView;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::prompt;

const NOT_SENT: &str =
    "Your reason is not sent: the sender only learns that you denied the request.";

/// Offers, in a terminal, to send the reason as a chat message.
pub(super) async fn offer_to_send(
    context: &CliContext,
    link: &DaemonLink<'_>,
    request: &RequestView,
    reason: &str,
) -> Result<(), CliError> {
    let (RequestView::Message(held) | RequestView::Task(held)) = request else {
        context.print_to_stderr(&format!("{NOT_SENT}\n"));
        return Ok(());
    };
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    if status.identity.as_ref().is_some_and(|own| own.person == held.person) {
        context.print_to_stderr(&format!(
            "{NOT_SENT} Tell it with `messaging send me/{} TEXT`.\n",
            held.agent
        ));
        return Ok(());
    }

    let person = link.fetch_display_names(request).await.typeable_name(&held.person);
    let advice = format!("Tell them with `messaging send {person} TEXT`.");

    let may_ask = !context.globals.yes && prompt::can_ask() && !reason.trim().is_empty();
    let text = match Str::new(format!("I declined your request to {}: {}", held.to, reason.trim()))
    {
        Ok(text)
            if may_ask
                && prompt::confirm(&format!(
                    "Send your reason to {person}, as a chat message."
                ))
                .await? =>
        {
            text
        }
        _ => {
            context.print_to_stderr(&format!("{NOT_SENT} {advice}\n"));
            return Ok(());
        }
    };

    let params = PersonSend {
        conversation: Room::Dm(held.person.clone()),
        text,
        files: None,
        thread: None,
        client_id: None,
    };
    context.print_to_stderr(&match link.call::<call::PersonSend>(&params).await {
        Ok(_) => format!("Sent your reason to {person}.\n"),
        Err(fault) => format!("Your reason was not sent: {}. {advice}\n", fault.message),
    });
    Ok(())
}
