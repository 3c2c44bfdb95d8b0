//! Takes back the approval of a request that an agent has got, for `messaging deny`.
//! Spec: §11 "Activity and approvals"

use messaging_actions::wording::count_with_noun;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::consent::RevokeApproval;
use messaging_ipc::params::Nothing;
use messaging_ipc::scalars::Printable;

use crate::context::DaemonLink;
use crate::error::CliError;
use crate::input::item::PendingRequestRef;
use crate::terminal::render::CliOutput;

/// Takes back the approval with this id. Returns `None` if there is none, or if the id names something that waits.
pub(super) async fn take_back(
    link: &DaemonLink<'_>,
    id: Option<&str>,
) -> Result<Option<CliOutput>, CliError> {
    let id = id.unwrap_or_default().trim();
    let (Ok(reference), Ok(id)) = (id.parse::<PendingRequestRef>(), Printable::parse(id)) else {
        return Ok(None);
    };
    if reference.find_request(link).await.is_ok() || reference.find_approval(link).await?.is_some()
    {
        return Ok(None);
    }

    let result = link.call::<call::RequestRevoke>(&RevokeApproval { id }).await?;
    let text = match result.stopped {
        _ if result.ended.is_empty() => return Ok(None),
        0 => "The request had already ended or been answered, as `messaging log` shows.\n\
              The agent can add nothing. If it is still working, press Esc in its window.\n"
            .to_owned(),
        open => format!(
            "Denied {}. The agent can no longer answer, and the sender is told.\n\
             If it is still working, press Esc in its window.\n",
            count_with_noun(open, "open request")
        ),
    };
    Ok(Some(CliOutput::of(&result, text)))
}

/// Lists the requests that the person has allowed and can still take back, each with a description.
pub(super) async fn list_allowed(link: &DaemonLink<'_>) -> Vec<(Ulid, String)> {
    // A daemon under a supervising host has no such list.
    let attention = link.call::<call::AgentsAttention>(&Nothing {}).await.unwrap_or_default();
    let names = link.fetch_display_names(&attention).await;
    let allowed = attention.exchanges.iter().filter(|exchange| exchange.allowed);
    allowed
        .map(|exchange| {
            let sender = names.format_peer(&exchange.peer);
            (exchange.id, format!("{sender}: {}", exchange.preview.as_untrusted()))
        })
        .collect()
}
