//! Joins a home to a directory realm: shows the directory, asks for confirmation, then pins it.
//! Spec: §15.8

use messaging_core::code::Code;
use messaging_core::ids::RelayUrl;
use messaging_core::url::{is_same_relay, origin};
use messaging_ipc::call;
use messaging_ipc::methods::directory::{Directory, Find, Join};
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::{RealmKind, RelayState};

use crate::computer::home::team_archive;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::teams::folders::JoiningRepository;
use crate::terminal::render::KeyValueList;
use crate::terminal::render::path::display_path;

/// Joins this home to a directory, unless it is already in it. Returns false if the person
/// declined. `command` is the calling command, for error messages.
///
/// Errors: a usage error if no directory is given and the home has none; `invalid_state` if the
/// home is in a team or another directory.
pub(crate) async fn ensure_joined(
    context: &CliContext,
    link: &DaemonLink<'_>,
    wished: Option<RelayUrl>,
    command: &str,
) -> Result<bool, CliError> {
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    match (status.realm.kind, wished) {
        (RealmKind::Directory, None) => Ok(true),
        (RealmKind::Directory, Some(url)) => {
            let current_origin = status.relay.url.as_ref().and_then(|url| origin(url.as_str()));
            if current_origin.as_ref().is_some_and(|id| is_same_relay(url.as_str(), id)) {
                return Ok(true);
            }
            Err(CliError::new(
                Code::InvalidState,
                "this messaging folder belongs to another key directory and cannot switch",
            )
            .with_remedy("to be in both, run `messaging login DIRECTORY --folder DIR`. Otherwise omit the directory."))
        }
        (RealmKind::Roster, None) if status.is_personal() => Err(CliError::new(
            Code::InvalidState,
            "no key directory was given, and this messaging folder has only a personal team",
        )
        .with_remedy(format!(
            "give the directory's relay, as in `messaging {command} relay.example`. To connect \
             another computer to the team, run `messaging device add`."
        ))),
        (RealmKind::Roster, _) => Err(CliError::new(
            Code::InvalidState,
            "this messaging folder belongs to a team, and teams have no accounts",
        )
        .with_remedy(
            "to be in both, run `messaging login DIRECTORY --folder DIR`. To connect another computer \
             to the team, run `messaging device add`.",
        )),
        (RealmKind::None, None) => Err(CliError::usage(
            "no key directory was given, and this messaging folder has not joined one",
            format!(
                "give the directory's relay, as in `messaging {command} relay.example`; for a \
                 team, run `messaging team join`."
            ),
        )),
        (RealmKind::None, Some(url)) => join(context, link, url).await,
    }
}

async fn join(
    context: &CliContext,
    link: &DaemonLink<'_>,
    url: RelayUrl,
) -> Result<bool, CliError> {
    let find_params = Find { url: url.clone() };
    let found =
        link.call_with_progress::<call::DirectoryFind>("reading the directory", &find_params).await;
    let discovered_realm = found.map_err(suggest_address_check)?;
    context.print_required_facts(|_| describe_directory(&discovered_realm));
    let mut confirm_prompt =
        "This messaging folder will join that directory and cannot switch later. \
                              Compare the key's fingerprint with the one from the directory's \
                              operator."
            .to_owned();
    let repository = JoiningRepository::current(context);
    if let Some(repository) = &repository {
        confirm_prompt += &format!("\n{}.", repository.step());
    }
    if !context.confirm(&confirm_prompt).await? {
        return Ok(false);
    }
    if let Some(repository) = &repository {
        repository.apply(context).await?;
    }
    link.call::<call::DirectoryJoin>(&Join { url, realm: discovered_realm.realm }).await?;
    Ok(true)
}

/// Returns the directory now at this home's relay address, if it differs from the one that the home
/// joined.
pub(crate) async fn find_replacement_directory(
    link: &DaemonLink<'_>,
) -> Result<Option<(RelayUrl, Directory)>, CliError> {
    let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
    let is_directory_disconnected =
        status.realm.kind == RealmKind::Directory && status.relay.state != RelayState::Connected;
    if !is_directory_disconnected {
        return Ok(None);
    }
    let Some(url) = status.relay.url.clone() else { return Ok(None) };
    let found = link
        .call_with_progress::<call::DirectoryFind>(
            "reading the directory",
            &Find { url: url.clone() },
        )
        .await;
    Ok(found.ok().filter(|found| Some(found.realm) != status.realm.id).map(|found| (url, found)))
}

/// Archives the home's history and keys, and joins the new directory. Returns false if the person
/// declined.
pub(crate) async fn rejoin(
    context: &CliContext,
    url: RelayUrl,
    found: &Directory,
) -> Result<bool, CliError> {
    context.print_required_facts(|_| describe_directory(found));
    let confirm_prompt = "This is not the directory that this messaging folder joined, and an \
                          attack would look the same. Compare the fingerprint with the one from \
                          its operator. Your history moves to an archive, and this device gets \
                          new keys.";
    if !context.confirm(&team_archive::with_workers_warning(context, confirm_prompt)?).await? {
        return Ok(false);
    }
    let archive = display_path(&team_archive::archive_and_restart(context, None).await?);
    context.print_required_facts(|_| {
        let mut facts = KeyValueList::default();
        facts.add(
            "History",
            format!("in {archive}, a messaging folder of its own: use it with --home"),
        );
        facts
    });
    context.connect().await?.call::<call::DirectoryJoin>(&Join { url, realm: found.realm }).await?;
    Ok(true)
}

/// Suggests checking the typed address. The home has no realm yet, so `messaging status` would not
/// help.
fn suggest_address_check(fault: CliError) -> CliError {
    const CHECK: &str = "check the directory's address, and that this device can reach it.";
    fault
        .with_remedy_for_code(Code::DirectoryUnavailable, CHECK)
        .with_remedy_for_code(Code::RelayUnavailable, CHECK)
}

/// Describes the directory that would be pinned.
fn describe_directory(found: &Directory) -> KeyValueList {
    let mut facts = KeyValueList::default();
    facts.add("Directory", &found.relay);
    facts.add("Accounts", found.issuer.as_untrusted());
    facts.add("Fingerprint", &found.fingerprint);
    if !found.org_domains.is_empty() {
        let domains: Vec<&str> = found.org_domains.iter().map(|name| name.as_untrusted()).collect();
        facts.add("Organisations", domains.join(", "));
    }
    facts
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unreachable_directory_suggests_checking_the_address() {
        for code in [Code::DirectoryUnavailable, Code::RelayUnavailable] {
            assert!(
                suggest_address_check(CliError::new(code, "x")).remedy.contains("address"),
                "{code}"
            );
        }
    }
}
