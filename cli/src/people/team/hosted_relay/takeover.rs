//! Lets any admin's device become the host, when the old one may be lost.
//! Spec: §4, §11

use std::path::Path;
use std::time::Duration;

use messaging_core::ids::{MachineId, RelayUrl};
use messaging_core::keys::fingerprint;
use messaging_core::roster::{Role, Roster};
use messaging_core::url;
use messaging_daemon_engine::{LAYOUT, repair};
use messaging_ipc::call;
use messaging_ipc::methods::team::OneMachine;
use messaging_runtime::clock;
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::hosting::HostedRelayConfig;
use messaging_store::{SqlStore, StoreOpenError};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::devices::history;
use crate::people::team;
use crate::terminal::prompt;
use crate::terminal::render::path::display_path;

pub(super) const WARNING: &str =
    "Members still write to the old host until they have run the line that this command prints.";

/// Copies this device's roster into the hosted relay's database. Over the network, a relay accepts a team only from its founder.
pub(super) fn copy_roster(
    home: &Path,
    relay: &RelayUrl,
    new_host: Option<&MachineId>,
) -> Result<(), CliError> {
    let roster = read_roster(home)?;
    let folder = home.join("relay");
    files::create_private_folders(&folder).with_path("create", &folder)?;

    let database = HostedRelayConfig::database(home);
    let relay_id = url::origin(relay.as_str()).unwrap_or_default();
    messaging_relay_engine::import_team(&database, &relay_id, &roster, new_host, clock::wall())
        .map_err(|error| {
            CliError::local_failure(
                format!("cannot copy the roster into {}: {error}", display_path(&database)),
                "run `messaging doctor`.",
            )
        })
}

/// Reads this device's roster.
///
/// Errors: its database is lost too, or cannot be read.
pub(super) fn read_roster(home: &Path) -> Result<Roster, CliError> {
    let read = || -> Result<_, StoreOpenError> {
        let store = SqlStore::open_to_read(&home.join("messaging.db"), &LAYOUT)?;
        Ok(store.as_ref().map(repair::longest_valid_roster).transpose()?)
    };
    match read() {
        Ok(Some((roster, 1..))) => Ok(roster),
        Ok(_) => Err(CliError::local_failure(
            "this device has lost its own copy of the team's roster, so it cannot give one to its \
             relay",
            "restore a snapshot of this device, or have another admin run `messaging team host`.",
        )),
        Err(error) => Err(CliError::local_failure(
            format!("cannot read the team's roster: {error}"),
            "run `messaging doctor`.",
        )),
    }
}

/// Offers to remove the old host. The roster does not say which device that was, so this asks about each other admin.
pub(super) async fn offer_removal(
    context: &CliContext,
    link: &DaemonLink<'_>,
    command: &str,
) -> Result<(), CliError> {
    let mut admins = team::list(link).await?.members;
    admins.retain(|member| member.role == Role::Admin && member.own.is_none());
    admins.sort_by_key(|member| member.added_at);
    if admins.is_empty() {
        return Ok(());
    }

    context.print_to_stderr(
        "If the old host is lost, remove it with `messaging team remove PERSON@LABEL`, once the \
         other members have moved.\n",
    );
    if !history::may_offer(context) {
        return Ok(());
    }

    for admin in admins {
        let name = team::member_name(&admin);
        let question = format!(
            "Optional: Remove {name}, with the fingerprint {}, from the team for good.",
            fingerprint(&admin.machine)
        );
        if prompt::confirm(&question).await? {
            await_every_member(context, link, &admin.machine, command).await?;
            link.call::<call::TeamRemove>(&OneMachine { machine: admin.machine }).await?;
            context.print_note(&format!("Removed {name}."));
            break;
        }
    }
    Ok(())
}

/// Waits until every remaining member has moved here. Any of them may be the only one with an entry that this device missed.
async fn await_every_member(
    context: &CliContext,
    link: &DaemonLink<'_>,
    old_host: &MachineId,
    command: &str,
) -> Result<(), CliError> {
    let remaining_members = async || {
        let mut members = team::relay::awaited_members(link).await?;
        members.retain(|member| member.machine != *old_host);
        Ok::<_, CliError>(members)
    };
    if remaining_members().await?.is_empty() {
        return Ok(());
    }

    context.print_to_stderr(&format!(
        "Send the members this line:\n  {command}\n\
         The removal waits until every other device has run it. Ctrl-C cancels only the removal.\n"
    ));

    let mut shown_names = Vec::new();
    loop {
        let awaited_names: Vec<_> =
            remaining_members().await?.iter().map(team::member_name).collect();
        if awaited_names.is_empty() {
            return Ok(());
        }

        if awaited_names != shown_names {
            context.print_to_stderr(&format!("Waiting for {}.\n", awaited_names.join(", ")));
            shown_names = awaited_names;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}
