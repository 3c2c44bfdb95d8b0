//! Removes what was installed for one home, and may delete its files.
//! Spec: §11

use std::io;
use std::path::{Path, PathBuf};

use messaging_actions::shares_file::SharesFile;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_harness::settings::SetupScope;
use messaging_harness::setup::{
    HarnessSetupPlan, InstalledHarnessSetup, OtherAccount, SettingsBackup, SetupError,
};
use messaging_harness::table::Harness;
use messaging_harness::teams::first_home;
use messaging_ipc::call;
use messaging_ipc::methods::worker::{ListWorkers, StopWorkers};
use messaging_ipc::shapes::Worker;
use messaging_runtime::files::{self, PathError};
use messaging_runtime::hosting::HostedRelayConfig;
use messaging_web::WebSettings;
use messaging_worker::offer::OffersFile;
use messaging_worker::{Worktree, WorktreeRegistry, worktrees};
use serde_json::{Value, json};

use crate::agents::{offers, shares};
use crate::computer::config_file::ConfigFile;
use crate::computer::control;
use crate::computer::control::service::DaemonUserService;
use crate::computer::harness_setup::errors::describe;
use crate::computer::harness_setup::{change_lines, home_of_setup, user_settings_dirs};
use crate::computer::home::inventory::HomeFileInventory;
use crate::computer::home::keyring;
use crate::computer::tailscale::{self, TailscaleRoute};
use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::people::account::staging;
use crate::terminal::render;
use crate::terminal::render::path::display_path;

/// What is installed for one home.
pub(crate) struct UninstallPlan<'a> {
    context: &'a CliContext,
    pub(crate) steps: Vec<String>,
    should_purge: bool,
    plans: Vec<(Harness, HarnessSetupPlan)>,
    service: Option<DaemonUserService>,
    is_running: bool,
    workers: Vec<Worker>,
    offers: Vec<SessionName>,
    shares: Vec<SessionName>,
    has_web_page: bool,
    routes: [Option<TailscaleRoute>; 2],
}

pub(crate) struct UninstallReport {
    /// A line for each thing that is left for the person.
    pub(crate) kept_work: String,
    pub(crate) json: Value,
}

impl<'a> UninstallPlan<'a> {
    pub(crate) async fn plan(context: &'a CliContext, purges: bool) -> Result<Self, CliError> {
        let home = context.home()?;
        let should_purge = purges && home.exists();
        if should_purge
            && first_home(&home) == home
            && !home.join("run/messagingd.lock.db").exists()
            && !home.join("setup").is_dir()
        {
            let message = format!(
                "{} is not a messaging folder, so it will not be deleted",
                display_path(&home)
            );
            return Err(CliError::new(Code::InvalidState, message)
                .with_remedy("check --home and MESSAGING_HOME."));
        }
        if should_purge {
            require_no_open_merge(&worktrees(&context.socket_location()?))?;
        }

        let plans = plan_harness_removals(context, &home)?;
        let warn = |cause: &str| {
            context.print_to_stderr(&format!("Warning: {cause}, so it is not removed.\n"))
        };
        let service = DaemonUserService::of(context, None).ok().filter(|service| {
            matches!(
                service.read_installed_file().inspect_err(|fault| warn(&fault.message)),
                Ok(Some(_))
            )
        });
        if !should_purge && let Err(error) = OffersFile::read(&home) {
            warn(&error.0);
        }

        let is_running = control::is_running(context).await?;
        let workers = if is_running { list_workers(context).await } else { Vec::new() };
        let running_worker_names: Vec<_> = workers
            .iter()
            .filter(|worker| worker.result.is_none())
            .map(|worker| worker.name.as_str())
            .collect();
        let offers = offers::offer_names(&home);
        let shares = SharesFile::names(&home);
        let web_settings = WebSettings::read(&home).unwrap_or_default();
        let has_web_page = web_settings.is_some();
        let routes = [
            web_settings.as_ref().and_then(TailscaleRoute::of_page),
            HostedRelayConfig::read(&home).as_ref().and_then(TailscaleRoute::of_relay),
        ];

        let mut steps = Vec::new();
        for (harness, plan) in &plans {
            steps.push(format!("Remove messaging from {}", harness.title()));
            steps.extend(change_lines(plan).map(|line| format!("    {line}")));
        }
        steps.extend(offers.iter().map(|name| format!("Remove the offer {name}")));
        steps.extend(shares.iter().map(|name| format!("Remove the share {name} and its key")));
        if has_web_page {
            steps.push("Turn off the phone page".to_owned());
        }
        steps.extend(
            routes
                .iter()
                .flatten()
                .map(|route| format!("Turn off our Tailscale entry for port {}", route.port())),
        );
        if !running_worker_names.is_empty() {
            steps.push(format!("Stop the workers {}", running_worker_names.join(", ")));
        }
        steps.extend(
            service
                .as_ref()
                .map(|service| format!("Remove the user service: {}", display_path(&service.file))),
        );
        if is_running {
            steps.push("Stop the daemon".to_owned());
        }
        if HostedRelayConfig::read(&home).is_some() && (is_running || should_purge) {
            steps.push(
                "This computer hosts your team's relay, so THE TEAM LOSES ITS RELAY.".to_owned(),
            );
        }
        if should_purge {
            steps.push(format!(
                "Delete messaging's files in {}, with your PRIVATE KEYS and all messages",
                display_path(&home)
            ));
            if keyring::is_pointer(&home.join(keyring::IDENTITY)) {
                steps.push(
                    "Delete your keys from the keyring. A backup from before version 0.8.0 does not have them."
                        .to_owned(),
                );
            }
        }
        if should_purge
            && ConfigFile::read(&home).is_ok_and(|file| matches!(file.get(&["relay"]), Ok(Some(_))))
        {
            steps.push(
                "This device stays in its team's roster, unless you run `messaging team leave` \
                 first."
                    .to_owned(),
            );
        }
        Ok(Self {
            context,
            steps,
            should_purge,
            plans,
            service,
            is_running,
            workers,
            offers,
            shares,
            has_web_page,
            routes,
        })
    }

    pub(crate) async fn apply(self) -> Result<UninstallReport, CliError> {
        let Self {
            context,
            should_purge,
            plans,
            service,
            is_running,
            workers,
            offers,
            shares,
            has_web_page,
            routes,
            ..
        } = self;
        let home = context.home()?;
        let worktrees = worktrees(&context.socket_location()?);
        let check_merges = || if should_purge { require_no_open_merge(&worktrees) } else { Ok(()) };
        // A merge may have begun while the question waited.
        check_merges()?;

        for (_, plan) in &plans {
            plan.apply().map_err(to_cli_error)?;
        }
        // The offers go before the workers, or a queued task would start another worker.
        for name in offers {
            if is_running {
                offers::remove(context, name).await.map(drop)?
            } else {
                offers::remove_stored(&home, &name)?
            }
        }
        if is_running {
            for name in shares {
                shares::remove(context, name).await?;
            }
        }
        if let Err(error) = SharesFile::clear(&home) {
            context.print_to_stderr(&format!(
                "Warning: {}. It may hold an API key, so delete it.\n",
                error.0
            ));
        }
        for route in routes {
            tailscale::close_route(context, route).await;
        }
        if has_web_page {
            WebSettings::stop(&home).map_err(|error| {
                CliError::local_failure(
                    format!("the phone page could not be turned off: {error}"),
                    "run `messaging web stop`.",
                )
            })?;
        }
        // This also ends the rests of finished workers.
        if !workers.is_empty() {
            stop_workers(context).await?;
        }
        service.as_ref().map(DaemonUserService::uninstall).transpose()?;
        staging::stop_staged_daemon(context).await?;
        control::stop(context).await?;
        // Stopping a worker or the phone page may have interrupted its merge.
        check_merges().map_err(|fault| {
            let message = format!(
                "{}. The rest is uninstalled; `messaging daemon start` lets you merge",
                fault.message
            );
            CliError { message: message.into(), ..fault }
        })?;

        let unmerged_paths = unmerged_worktrees(&worktrees, &workers);
        let projects = SettingsBackup::changed_paths(&home);
        let mut text = String::new();
        for folder in &unmerged_paths {
            text += &format!("Unmerged work is kept in {}\n", display_path(folder));
        }
        let mut branches = Vec::new();
        for (branch, checkout) in worktrees.branches_without_worktree() {
            text += &format!(
                "The branch {} is kept in {}; its worktree was moved or deleted.\n",
                render::safe_line(&branch),
                display_path(&checkout)
            );
            branches.push(json!({"branch": branch, "checkout": checkout.to_string_lossy()}));
        }
        for file in &projects {
            text += &format!(
                "{} is kept; in a project, run `messaging setup HARNESS --project --remove`.\n",
                display_path(file)
            );
        }
        if first_home(&home) == home {
            text += &crate::why::history_retention::uninstall_note(context).unwrap_or_default();
        }
        let mut leftover_paths = Vec::new();
        if should_purge {
            let user_home = user_settings_dirs(context)?.user;
            if let Err(fault) = keyring::delete_items(context).await {
                text +=
                    &format!("Your keys are still in the keyring, because {}.\n", fault.message);
                text += &keychain_note(&home).unwrap_or_default();
            }
            leftover_paths = purge(&home, &user_home).map_err(|error| {
                CliError::from(PathError::new("empty", &home, error))
                    .with_remedy("delete messaging's files there yourself.")
            })?;
            text += &leftover_files_note(&leftover_paths);
            // All homes share the record of host processes, so delete it only when the default home
            // is deleted.
            if home == user_home.join(".messaging") {
                messaging_harness::caller::forget_hosts();
            }
        }
        let paths_to_strings = |paths: &[PathBuf]| {
            paths.iter().map(|path| path.to_string_lossy().into_owned()).collect::<Vec<_>>()
        };
        let document = json!({"done": true, "changed": true, "purged": should_purge, "unmerged": paths_to_strings(&unmerged_paths), "branches": branches, "kept": paths_to_strings(&projects), "left": paths_to_strings(&leftover_paths)});
        Ok(UninstallReport { kept_work: text, json: document })
    }
}

/// Refuses a purge that would delete the records that an interrupted merge needs to finish.
fn require_no_open_merge(worktrees: &WorktreeRegistry) -> Result<(), CliError> {
    let Some(merge) = worktrees.unfinished_merges().pop() else { return Ok(()) };
    let message = "a merge has not ended, so messaging's folder was not purged";
    Err(CliError::new(Code::InvalidState, message).with_remedy(merge.remedy() + "."))
}

/// Plans the removal from each account of a harness that is set up for this home.
fn plan_harness_removals(
    context: &CliContext,
    home: &Path,
) -> Result<Vec<(Harness, HarnessSetupPlan)>, CliError> {
    let settings_dirs = user_settings_dirs(context)?;
    let mut plans = Vec::new();
    let accounts = Harness::EVERY.iter().flat_map(|&harness| {
        let others = OtherAccount::all(harness, &settings_dirs, home)
            .into_iter()
            .map(|account| account.places);
        [settings_dirs.clone()].into_iter().chain(others).map(move |places| (harness, places))
    });
    for (harness, settings_dirs) in accounts {
        let Some(installed_setup) =
            InstalledHarnessSetup::read(harness, &SetupScope::User, &settings_dirs)
                .map_err(to_cli_error)?
        else {
            continue;
        };
        if home_of_setup(&installed_setup, &settings_dirs) == home {
            plans.push((
                harness,
                HarnessSetupPlan::new(harness, &SetupScope::User, &settings_dirs, home, None)
                    .map_err(to_cli_error)?,
            ));
        }
    }
    plans.retain(|(_, plan)| !plan.has_no_changes());
    Ok(plans)
}

fn to_cli_error(error: SetupError) -> CliError {
    let (message, next) = describe(error);
    CliError::new(Code::InvalidState, message).with_remedy(next)
}

/// Lists every worker. A daemon that is in no team, or too old, has none.
async fn list_workers(context: &CliContext) -> Vec<Worker> {
    let list_future = async {
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, None)?.open(&link).await?;
        link.call::<call::WorkerList>(&ListWorkers { key: mailbox_key, all: true }).await
    };
    list_future.await.map(|listed| listed.workers).unwrap_or_default()
}

/// Stops every worker, and waits until each worker's keeper (the process that supervises it) has
/// committed the worker's changes.
async fn stop_workers(context: &CliContext) -> Result<(), CliError> {
    let link = context.connect().await?;
    let mailbox_key = CliMailbox::of(context, None)?.open(&link).await?;
    link.call::<call::WorkerStop>(&StopWorkers {
        key: mailbox_key,
        names: Default::default(),
        all: true,
    })
    .await?;
    let all_ended_future = async {
        while list_workers(context).await.iter().any(|worker| worker.result.is_none()) {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    };
    let wait_result = tokio::time::timeout(
        context.timeout(),
        context.with_progress("stopping the workers", all_ended_future),
    )
    .await;
    wait_result.map_err(|_| {
        CliError::new(Code::InvalidState, "a worker is still stopping")
            .with_remedy("wait a moment, then run this again.")
    })
}

/// Lists the worktrees that have unmerged work. Those of earlier versions have no record in the
/// home, and are found through these workers or the current folder.
fn unmerged_worktrees(worktrees: &WorktreeRegistry, workers: &[Worker]) -> Vec<PathBuf> {
    let current_dir = files::real(".").unwrap_or_default();
    let worker_worktrees =
        workers.iter().filter_map(|worker| worktrees.containing(Path::new(worker.cwd.as_ref()?)));
    let has_work = |worktree: &Worktree| {
        worktree.has_unmerged_commits(&current_dir)
            || worktree.has_uncommitted_files()
            || worktree.changes_outside_branch().is_ok_and(|names| !names.is_empty())
    };
    let mut all_worktrees: Vec<_> = worktrees
        .recorded_worktrees()
        .chain(worker_worktrees)
        .chain(worktrees.all_of_checkout(&current_dir))
        .collect();
    all_worktrees.sort_by(|one, other| one.path().cmp(other.path()));
    all_worktrees.dedup();
    all_worktrees.retain(|worktree| worktree.path().exists());
    all_worktrees.into_iter().filter(has_work).map(|worktree| worktree.path().to_owned()).collect()
}

/// Returns instructions for deleting keys from the keychain.
fn keychain_note(home: &Path) -> Option<String> {
    let identity: Value =
        serde_json::from_slice(&std::fs::read(home.join("identity.json")).ok()?).ok()?;
    let account = render::safe_line(identity.get("account")?.as_str()?);
    let command = if cfg!(target_os = "linux") {
        "secret-tool clear service messaging account"
    } else {
        "security delete-generic-password -s messaging -a"
    };
    Some(format!("To delete your keys from the keychain, run: {command} '{account}'\n"))
}

/// Deletes our files in the home, and the home too if it has no others and is not the user's own
/// folder. Returns the entries that are left.
fn purge(home: &Path, user: &Path) -> io::Result<Vec<PathBuf>> {
    let mut inventory = HomeFileInventory::scan(home, &[])?;
    if files::real(user).is_ok_and(|user| files::real(home).is_ok_and(|home| home == user)) {
        inventory.keep_folder(home);
    } else if inventory.others.is_empty() {
        // Rename the home first, so that a running agent's hook cannot write into it meanwhile.
        let renamed_home = home.with_extension(format!("deleted-{}", std::process::id()));
        if files::is_gone(&renamed_home) && std::fs::rename(home, &renamed_home).is_ok() {
            inventory = HomeFileInventory::scan(&renamed_home, &[])?;
        }
    }
    inventory.delete_own_files()?;
    Ok(inventory.others)
}

/// Lists the first entries that a purge left, and counts the rest.
fn leftover_files_note(left: &[PathBuf]) -> String {
    const SHOWN: usize = 20;
    if left.is_empty() {
        return String::new();
    }
    let mut text =
        "These entries are kept, because messaging does not know them as its own:\n".to_owned();
    text.extend(left.iter().take(SHOWN).map(|path| format!("  {}\n", display_path(path))));
    if left.len() > SHOWN {
        text.push_str(&format!("  and {} more\n", left.len() - SHOWN));
    }
    text
}
