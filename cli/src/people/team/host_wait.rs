//! Warns a host before it changes a roster that may lack the members' entries.
//! Spec: §4 "Sequencing and forks"

use super::membership::fetch_daemon_status;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::devices::history;
use crate::terminal::prompt;

/// Warns while this host waits for members, and asks in a terminal. Only the person knows whether the computer slept or was restored.
pub(crate) async fn confirm_change(
    context: &CliContext,
    link: &DaemonLink<'_>,
) -> Result<bool, CliError> {
    // A daemon that cannot give its status fails the change itself, with a better error.
    let status = fetch_daemon_status(link).await.ok();
    let awaited = status.and_then(|status| status.rotation_waits_for).unwrap_or_default();
    if awaited.is_empty() {
        return Ok(true);
    }

    context.print_to_stderr(&format!(
        "This computer was away, and has not seen {} since. If it was restored from a backup, a \
         change now can split the team.\n",
        awaited.join(", ")
    ));
    if history::may_offer(context) {
        prompt::confirm("Change the team, because this computer was only asleep or off.").await
    } else {
        Ok(true)
    }
}
