//! `messaging doctor --fix`: repeats each setup that this home recorded, and rebuilds a hosted relay's database. It gives no access that is gone.
//! Spec: §11

use messaging_harness::settings::SetupScope;
use messaging_harness::setup::{
    DesiredSetup, HarnessSetupPlan, InstalledHarnessSetup, SetupEditedFiles, SetupFileChange,
};
use messaging_harness::table::Harness;
use messaging_runtime::files;

use crate::commands::setup::SetupArgs;
use crate::computer::harness_setup::errors::to_cli_error;
use crate::computer::harness_setup::{
    change_lines, describe_permissions, detect_harness_version, user_settings_dirs, version_refusal,
};
use crate::computer::health::harnesses::scopes;
use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::access;
use crate::people::team::hosted_relay::database::BrokenRelayDatabase;
use crate::terminal::prompt::plan;
use crate::terminal::render::path::display_path;

/// Shows one plan, and applies it. Returns false if the person declines.
pub(super) async fn run(context: &CliContext) -> Result<bool, CliError> {
    access::require_person(context)?;
    let settings_dirs = user_settings_dirs(context)?;
    let current_dir = std::env::current_dir().unwrap_or_else(|_| settings_dirs.user.clone());

    let mut plans = Vec::new();
    let mut steps = Vec::new();
    for &harness in Harness::EVERY {
        for scope in scopes(&current_dir, &settings_dirs) {
            match plan_setup_repair(context, harness, &scope).await {
                Ok(None) => {}
                Ok(Some((plan, want))) => {
                    steps.push(format!("Set up {} again", harness.title()));
                    let lines = change_lines(&plan).chain(describe_permissions(&want));
                    let lines = lines.chain(describe_hook_fallback(&want));
                    steps.extend(lines.map(|line| format!("    {line}")));
                    steps.extend(
                        plan.changes.iter().filter_map(SetupFileChange::rescue_backup_path).map(
                            |copy| {
                                format!(
                                    "    Your own settings are not restored. A copy will be in {}.",
                                    display_path(&copy)
                                )
                            },
                        ),
                    );
                    plans.push(plan);
                }
                Err(why) => context.print_note(&format!(
                    "{} is left as it is: {}.",
                    harness.title(),
                    why.message
                )),
            }
        }
    }

    let broken_database = BrokenRelayDatabase::find(&context.home()?);
    steps.extend(broken_database.iter().flat_map(BrokenRelayDatabase::steps));
    if steps.is_empty() {
        context.print_note("No setup was repeated.");
        return Ok(true);
    }
    if !plan::confirm(context, &steps).await? {
        return Ok(false);
    }

    if let Some(database) = broken_database {
        database.rebuild(context).await?;
        context.print_note("Rebuilt the relay's database.");
    }
    if !plans.is_empty() {
        for plan in &plans {
            plan.apply().map_err(to_cli_error)?;
        }
        context.print_note("Done. Restart those harnesses.");
    }
    Ok(true)
}

/// Plans one setup, if there was one and it would change a file.
async fn plan_setup_repair(
    context: &CliContext,
    harness: Harness,
    scope: &SetupScope,
) -> Result<Option<(HarnessSetupPlan, DesiredSetup)>, CliError> {
    let settings_dirs = user_settings_dirs(context)?;
    let home = context.setup_home()?;
    let edited_files = SetupEditedFiles::of(harness, scope, &settings_dirs, &home);
    let installed_setup = match InstalledHarnessSetup::read(harness, scope, &settings_dirs)
        .map_err(to_cli_error)?
    {
        // Claude Code's plugin provides the tools.
        Some(installed) if installed.has_server && installed.server.is_empty() => return Ok(None),
        None if !edited_files.any_folder_exists() => return Ok(None),
        found => found.unwrap_or_default(),
    };

    if !edited_files.can_repair(scope) {
        let skip_reason = format!(
            "this messaging folder has no record of that setup, so only `messaging setup {}` changes it",
            harness.name()
        );
        return Err(CliError::usage(skip_reason, "run that with the options that you want."));
    }
    if let SetupScope::Project(project) = scope {
        let project_root = files::destination(project);
        let targets = (harness.row().targets)(&settings_dirs, scope);
        if let Some(link) = targets
            .iter()
            .find(|target| !files::destination(&target.path).starts_with(&project_root))
        {
            return Err(CliError::usage(
                format!("{} leads out of the project", display_path(&link.path)),
                "remove the link.",
            ));
        }
    }
    if edited_files.has_revoked_approval() {
        let why = format!(
            "you withdrew the approval of a tool, so only `messaging setup {}` changes it",
            harness.name()
        );
        return Err(CliError::usage(why, "run that with the options that you want."));
    }

    let chosen_options = edited_files.repair_options(&installed_setup, scope);
    if let Some((why, next)) =
        version_refusal(context, harness, detect_harness_version(context, harness).await)
        && !chosen_options.no_hooks
    {
        return Err(CliError::usage(why, next));
    }
    let mut desired_setup =
        SetupArgs::as_chosen(harness, &chosen_options).desired_setup(context, scope)?;
    desired_setup.adds_why = false;
    if !chosen_options.server.is_empty()
        && daemon_folder_argument(&desired_setup.server)
            != daemon_folder_argument(&chosen_options.server)
    {
        return Err(CliError::usage(
            "it was set up with another --home or --run",
            "repeat that option.",
        ));
    }

    let plan = HarnessSetupPlan::new(harness, scope, &settings_dirs, &home, Some(&desired_setup))
        .map_err(to_cli_error)?;
    Ok((!plan.has_no_changes()).then_some((plan, desired_setup)))
}

/// Says that the hooks run `messaging`, if they do so because the small program is unusable.
fn describe_hook_fallback(want: &DesiredSetup) -> Option<String> {
    let is_fallback = !want.is_project && want.hook.as_ref()?.first() == Some(&want.program);
    is_fallback.then(|| {
        "The hooks run `messaging`, which is slower, because no working `messaging-harness` of this version is beside it. \
         Repeat this command when there is one."
            .to_owned()
    })
}

/// Returns the folder that a server's arguments name for its daemon.
fn daemon_folder_argument(server: &[String]) -> Option<&String> {
    server.iter().skip_while(|word| *word != "--home" && *word != "--run").nth(1)
}
