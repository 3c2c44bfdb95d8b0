//! Runs a command in its team, or in every team.
//! Spec: §11 "Several teams"

use std::ffi::OsString;

use messaging_core::code::Code;
use messaging_harness::teams::news;
use serde_json::json;

use crate::args::{parse, positional_values};
use crate::commands::CliCommand;
use crate::context::CliContext;
use crate::error::{CliError, ErrorFormat};
use crate::exit::CliExitCode;
use crate::help::reference::SiblingProgramsFn;
use crate::invocation::evidence;
use crate::teams::{folders, lookup, others, own_name, require_team, with_team_option};
use crate::terminal::render::CliOutput;
use crate::usage;

/// The commands that use no team's home. A hook finds its own.
const WITHOUT_HOME: &[&str] =
    &["completions", "demo", "help", "hook", "man", "tau spine", "version"];
/// The commands that start from the first home, and cover the further ones by themselves.
const IN_FIRST_HOME: &[&str] = &["keep-history", "setup", "snapshot", "uninstall"];
/// The commands that show every team, and so also work in a folder of none.
const OVERVIEWS: &[&str] = &["doctor", "status", "ui"];
/// The commands that are repeated for every team.
const REPEATED: &[&str] =
    &["daemon install", "daemon restart", "daemon start", "daemon stop", "daemon uninstall"];
/// The other commands that work in a folder of no team.
const WITHOUT_TEAM: &[&str] = &["invite", "join", "login", "why"];
/// The commands that write to the recipient that they name.
const WRITING: &[&str] = &["ask", "chat", "dm", "handoff", "send", "task send"];
/// The other commands that say in which team they act, because two teams may each have a Bob.
const NAMING_TEAM: &[&str] = &[
    "allow",
    "answer",
    "continue",
    "deny",
    "grant set",
    "grant trust",
    "invite",
    "offer add",
    "reply",
    "request always",
    "request once",
    "share",
    "team leave",
    "team remove",
];

/// Errors: the table is damaged, or an agent asks for another team.
pub(crate) fn check(context: &CliContext, command: &str) -> Result<(), CliError> {
    if WITHOUT_HOME.contains(&command) {
        return Ok(());
    }
    if context.globals.in_team.is_some() {
        // This comes first, because the error for a wrong name lists the teams.
        if context.caller().is_agent() {
            return Err(CliError::new(Code::Forbidden, "only the person can choose a team")
                .with_remedy("omit --in."));
        }
    }
    if context.team()?.is_some() && context.caller().is_agent() && !WITHOUT_TEAM.contains(&command)
    {
        return require_team(context);
    }
    Ok(())
}

/// Runs the command that `args` name.
pub(crate) async fn run(
    context: &CliContext,
    command: CliCommand,
    path: &str,
    args: &[OsString],
    siblings: SiblingProgramsFn,
) -> Result<CliOutput, CliError> {
    let chosen = if WITHOUT_HOME.contains(&path) { None } else { context.team()? };
    let Some(chosen) = chosen else { return run_here(context, command, siblings).await };
    if context.caller().is_agent() {
        let folder = std::env::current_dir().unwrap_or_default();
        if *chosen.table.of_folder(&folder) != chosen.row {
            context.print_note(
                "This folder is outside the team in which you started. The command does not act in another.",
            );
        }
        return run_here(context, command, siblings).await;
    }
    if IN_FIRST_HOME.contains(&path) {
        if context.globals.in_team.is_some() {
            return Err(CliError::usage(format!("`{path}` covers every team"), "omit --in."));
        }
        return Box::pin(command.run(&context.with_team(None), siblings)).await;
    }

    let covers_all = OVERVIEWS.contains(&path) || REPEATED.contains(&path);
    let values = if others(context).is_empty() { Vec::new() } else { positional_values(args) };
    let mut owner = lookup::team_of_id(context, &values).await?;
    let folder = messaging_actions::workers::current_folder();
    if owner.is_none()
        && !values.is_empty()
        && WRITING.contains(&path)
        && folders::is_undecided(context, &folder).await
        && lookup::may_mean_other_team(context, &values).await
    {
        let team = folders::ask_team(context, &chosen.table, &folder, "add --in TEAM.").await?;
        let Some(team) = team else { return Ok(CliOutput::declined()) };
        owner = Some(context.with_team(Some(chosen.sibling(&team))));
    }
    let first = (covers_all && chosen.row.is_none())
        .then(|| context.with_team(Some(chosen.sibling(chosen.table.first()))));
    let is_elsewhere = owner.is_some() || context.globals.in_team.is_some();
    let is_named = owner.is_some() || WRITING.contains(&path) || NAMING_TEAM.contains(&path);
    let context = owner.as_ref().or(first.as_ref()).unwrap_or(context);
    if !WITHOUT_TEAM.contains(&path) && !path.starts_with("teams") {
        require_team(context)?;
    }
    if path == "reply" {
        lookup::check_last_read(context, &values)?;
    }
    if REPEATED.contains(&path) && !others(context).is_empty() {
        return run_in_each(context, args, siblings).await;
    }

    let starts_team = args.iter().any(|word| {
        ["--new-team", "--folder"].iter().any(|option| word.to_string_lossy().starts_with(option))
    });
    if let Some(name) = own_name(context) {
        if is_named && !starts_team && context.prints_for_person() {
            context.print_note(&format!("In the team {name}."));
        }
        if matches!(path, "phone" | "web start") {
            context.print_note(&format!("The phone page shows only the team {name}."));
        }
    }
    if context.prints_for_person() {
        news::clear(&context.home()?);
    }
    let mut outcome = run_here(context, command, siblings).await;
    if is_elsewhere && let Some(name) = own_name(context) {
        outcome = outcome
            .map(|output| CliOutput {
                note: output.note.as_ref().map(|note| with_team_option(note, name)),
                ..output
            })
            .map_err(|fault| CliError {
                remedy: with_team_option(&fault.remedy, name).into(),
                ..fault
            });
    }
    match outcome {
        Err(fault) => Err(lookup::name_other_team(context, &values, fault).await),
        done => done,
    }
}

async fn run_here(
    context: &CliContext,
    command: CliCommand,
    siblings: SiblingProgramsFn,
) -> Result<CliOutput, CliError> {
    let output = Box::pin(command.run(context, siblings)).await?;
    Ok(Box::pin(evidence::fail_if_held(context, output)).await)
}

/// Goes on after a team's failure. The JSON is that of the command's own team, with the others in `otherTeams`.
async fn run_in_each(
    context: &CliContext,
    args: &[OsString],
    siblings: SiblingProgramsFn,
) -> Result<CliOutput, CliError> {
    let own = own_name(context).map(|name| (name.clone(), context.clone()));
    let mut all = CliOutput::already_printed();
    let mut documents = Vec::new();
    for (name, context) in own.into_iter().chain(others(context)) {
        let cli = parse(args).map_err(|error| usage::to_cli_error(&error, args))?;
        let output = Box::pin(cli.command.run(&context, siblings)).await.unwrap_or_else(|fault| {
            let error = json!({"error": {"code": fault.code, "message": fault.message}});
            CliOutput {
                exit: fault.exit,
                ..CliOutput::new(error, fault.render(ErrorFormat::Terminal))
            }
        });
        all.text += &context.screen.wrap(&format!("{name}: {}", output.text));
        if let Some(note) =
            output.note.filter(|note| all.note.as_ref().is_none_or(|all| !all.contains(note)))
        {
            all.note = Some(all.note.into_iter().chain([note]).collect::<Vec<_>>().join("\n"));
        }
        if all.exit == CliExitCode::Done {
            all.exit = output.exit;
        }
        documents.push(json!({"name": name, "result": output.json}));
    }
    all.json = documents.remove(0)["result"].take();
    if let Some(members) = all.json.as_object_mut() {
        members.insert("otherTeams".to_owned(), documents.into());
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invocation::environment::CliEnvironment;
    use crate::terminal::screen::OutputSettings;

    #[test]
    fn user_without_a_home_directory_has_no_table_of_teams() {
        let cli = parse(&["messaging", "status"].map(OsString::from)).unwrap();
        let context =
            CliContext::new(cli.globals, CliEnvironment::default(), OutputSettings::pipe());

        assert!(context.team().unwrap().is_none());
        assert!(context.home().is_err());
    }
}
