//! Offers to let a new contact ask the person's agents.
//! Spec: §11, §6.9

use messaging_core::ids::PersonId;
use messaging_ipc::call;
use messaging_ipc::methods::consent::Subject;
use messaging_ipc::shapes::Ask;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::grants::fetch_grant;
use crate::terminal::prompt;

/// Asks in a terminal, and otherwise names the command.
pub(super) async fn offer_asking(
    context: &CliContext,
    link: &DaemonLink<'_>,
    person: &PersonId,
) -> Result<(), CliError> {
    let subject = Subject { person: Some(person.clone()), channel: None };
    let mut grant = fetch_grant(context, link, subject).await?;
    if grant.ask.is_some() {
        return Ok(());
    }

    let name = link.fetch_display_names(person).await.typeable_name(person);
    let question =
        format!("Also let {name} ask your agents. Each request will wait for your approval.");
    if context.globals.yes || !prompt::can_ask() || !prompt::confirm(&question).await? {
        context.print_note(&format!(
            "{name} cannot ask your agents. To allow that, run `messaging grant set PERSON --ask \
             request`."
        ));
        return Ok(());
    }

    grant.ask = Some(Ask::Request);
    link.call::<call::GrantSet>(&grant).await?;
    context.print_note(&format!("{name} can now ask your agents."));
    Ok(())
}
