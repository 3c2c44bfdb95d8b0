//! The program: from arguments to an exit status.
//! Spec: §11

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{Args as _, CommandFactory as _, FromArgMatches as _};
use messaging_runtime::log::diagnostics;

use crate::args::CliArgs;
use crate::commands::CliCommand;
use crate::context::CliContext;
use crate::environment::CliEnvironment;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::globals::GlobalArgs;
use crate::render::CliOutput;
use crate::screen::{self, OutputSettings};
use crate::{access, input, reference, shell_completion, usage};

/// A function that returns the clap definitions of this executable's other programs, each with its
/// manual section.
///
/// Only the manual page generator calls it, so that other commands do not pay for building them.
pub type SiblingProgramsFn = fn() -> Vec<(&'static str, clap::Command)>;

/// The output of `--version`, identical to clap's. Hosts and scripts use it to probe for the
/// program, so it skips building the parser.
const VERSION: &str = concat!("messaging ", env!("CARGO_PKG_VERSION"), "\n");

/// Runs the command line. `args` begins with the program's name.
///
/// Returns one of the exit statuses in `--help`, or 130 after Ctrl-C.
pub fn main(args: Vec<OsString>, siblings: SiblingProgramsFn) -> ExitCode {
    if matches!(&args[..], [_, only] if only == "--version") {
        // Ignore a closed stdout.
        let _ = io::stdout().write_all(VERSION.as_bytes());
        return CliExitCode::Done.into();
    }
    if shell_completion::handle_request(&args) {
        return CliExitCode::Done.into();
    }

    let environment = CliEnvironment::read();
    let cli = match parse(&args) {
        Ok(cli) => cli,
        Err(error) => {
            let status = usage::print_clap_error(&error, &args);
            // A hook must exit with success, because a harness treats a failed hook as the person's
            // own failure. Finding the command's name builds every command, so skip that when the
            // user only asked for help.
            let is_hook = status != CliExitCode::Done
                && usage::command_name_from_args(&args) == "messaging hook";
            if is_hook {
                block_guarded_call(&args, environment);
            }
            return if is_hook { CliExitCode::Done } else { status }.into();
        }
    };

    let screen = OutputSettings::detect(&cli.globals, &environment);
    let mut context = CliContext::new(cli.globals, environment, screen);
    if matches!(cli.command, CliCommand::Hook(_) | CliCommand::Ui(_)) {
        diagnostics::redirect_to_file(context.home().ok().as_deref());
    }
    if let Err(fault) = access::check_access(&context, &cli.path) {
        return print_outcome(&context, Err(fault)).into();
    }
    context.prints_whole_list =
        context.globals.json && ["inbox", "task list"].contains(&cli.path.as_str());
    if access::acts_as_agent(&context, &cli.path) {
        context.screen = context.screen.for_model();
    }

    if let CliCommand::Hook(hook) = cli.command {
        // The hook runs at every step of an agent's work, so it starts no async runtime.
        return hook.run(&context);
    }
    if let CliCommand::Tau(tau) = &cli.command
        && let Some(served) = tau.serve(&context)
    {
        // A server has its own runtime, signals and exit statuses.
        return served.unwrap_or_else(|fault| print_outcome(&context, Err(fault)).into());
    }
    if let CliCommand::Scp(crate::commands::scp::ScpCommand::Serve(serve)) = &cli.command {
        return serve
            .run(&context)
            .unwrap_or_else(|fault| print_outcome(&context, Err(fault)).into());
    }

    let runtime = match build_runtime() {
        Ok(runtime) => runtime,
        Err(fault) => return print_outcome(&context, Err(fault)).into(),
    };
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = cli.command.run(&context, siblings) => Some(outcome),
            _ = tokio::signal::ctrl_c() => None,
        }
    });
    // A terminal read cannot be cancelled, so leave it to end with the process.
    runtime.shutdown_background();

    if matches!(outcome, Some(Ok(_)))
        && input::has_unread_input()
        && let Some(warning) = input::unread_stdin_warning(&usage::command_name_from_args(&args))
    {
        // Warn even with --json and --quiet, because the input may have been the point of the
        // command.
        let _ = writeln!(io::stderr(), "{warning}");
    }
    match outcome {
        Some(outcome) => print_outcome(&context, outcome).into(),
        None => CliExitCode::Interrupted.into(),
    }
}

/// Keeps a hook with a wrong flag from letting a guarded call pass.
fn block_guarded_call(args: &[OsString], environment: CliEnvironment) -> Option<()> {
    let matches = CliArgs::command().ignore_errors(true).try_get_matches_from(args).ok()?;
    let globals = GlobalArgs::from_arg_matches(&matches).ok()?;
    let screen = OutputSettings::detect(&globals, &environment);
    let place = CliContext::new(globals, environment, screen).socket_location().ok()?;
    messaging_harness::hook::block_guarded_call(&place);
    Some(())
}

/// Builds the full clap definition, with help from the doc comments.
pub(crate) fn build_clap_command() -> clap::Command {
    let width = screen::help_width();
    crate::groups::with_everyday(
        reference::with_help(input::with_readers(CliArgs::command()), width),
        width,
    )
}

/// Parses a command line.
///
/// Building every command and its help costs more than parsing, so that is done only if the fast
/// parse fails.
pub(crate) fn parse(args: &[OsString]) -> Result<CliArgs, clap::Error> {
    let args = &input::with_values_joined(args);
    let matches = match input::with_readers(definition_for_args(args)).try_get_matches_from(args) {
        Ok(matches) if input::has_option_as_text(&matches, args) => {
            input::without_dashed_text(build_clap_command()).try_get_matches_from(args)?
        }
        Ok(matches) if matches.subcommand_name().is_some() => matches,
        Err(error) if error.kind() == ErrorKind::DisplayVersion => return Err(error),
        _ => build_clap_command().try_get_matches_from(args)?,
    };
    let names = std::iter::successors(matches.subcommand(), |(_, inner)| inner.subcommand());
    let path = names.map(|(name, _)| name).collect::<Vec<_>>().join(" ");
    Ok(CliArgs { path, ..CliArgs::from_arg_matches(&matches)? })
}

/// Builds a clap definition with only the first command that `args` name.
///
/// Any input that it accepts parses the same with the full definition, because only the same global
/// options can precede a command.
fn definition_for_args(args: &[OsString]) -> clap::Command {
    let root = clap::Command::new("messaging")
        .version(env!("CARGO_PKG_VERSION"))
        .propagate_version(true)
        .disable_help_flag(true)
        .disable_help_subcommand(true)
        .disable_version_flag(true);
    let root = GlobalArgs::augment_args(root);
    let mut words = args.iter().skip(1);
    let known_command =
        words.find_map(|word| CliCommand::GRAMMARS.iter().find(|(name, _)| word == name));
    let Some((name, grammar)) = known_command else { return root };
    let command = grammar(clap::Command::new(*name));
    let has_subcommands = command.has_subcommands();
    root.subcommand(command.subcommand_required(has_subcommands))
}

/// Prints a command's report or its error.
fn print_outcome(context: &CliContext, outcome: Result<CliOutput, CliError>) -> CliExitCode {
    match outcome {
        Ok(report) => match print(context, &report) {
            Ok(()) => report.exit,
            // The reader closed the pipe, which is not an error.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => report.exit,
            Err(error) => {
                let fault = CliError::local_failure(
                    format!("cannot write the result: {error}"),
                    "check standard output.",
                );
                print_outcome(context, Err(fault))
            }
        },
        Err(fault) => {
            let text = fault.render(context.globals.json);
            context.print_to_stderr(&if context.globals.json {
                context.escape_json_for_agent(text)
            } else {
                text
            });
            fault.exit
        }
    }
}

fn print(context: &CliContext, report: &CliOutput) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    if !context.globals.json {
        stdout.write_all(context.escape_for_output(&report.text).as_bytes())?;
        stdout.flush()?;
        if let Some(note) = &report.note {
            context.print_note(note);
        }
        return Ok(());
    }
    if !report.json.is_null() {
        writeln!(stdout, "{}", context.format_json(&report.json, context.screen.tty))?;
    }
    stdout.flush()
}

pub(crate) fn build_runtime() -> Result<tokio::runtime::Runtime, CliError> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| {
        CliError::local_failure(format!("cannot start the event loop: {error}"), "try again later.")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_the_same_with_and_without_a_grammar() {
        assert_eq!(VERSION, build_clap_command().render_version());
    }

    #[test]
    fn each_subcommand_built_alone_matches_the_full_grammar() {
        for whole in CliArgs::command().get_subcommands() {
            let name = whole.get_name();
            let args = ["messaging", "--json", name].map(OsString::from);
            let alone = definition_for_args(&args);
            let found = alone.find_subcommand(name).unwrap_or_else(|| panic!("{name}"));
            let parts = |command: &clap::Command| {
                let args = command.get_arguments().map(|arg| arg.get_id().to_string());
                let verbs = command.get_subcommands().map(|verb| verb.get_name().to_owned());
                args.chain(verbs).collect::<Vec<_>>()
            };
            assert_eq!(parts(found), parts(whole), "{name}");
        }
    }

    #[test]
    fn a_machine_whose_id_begins_like_an_option_can_be_named() {
        let id = format!("-{}", "A".repeat(42));
        for line in ["remove ID --yes", "remove --json ID", "role ID admin", "rekey ID -y"] {
            let line = format!("messaging team {}", line.replace("ID", &id));
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert!(parse(&args).is_ok(), "{line}: {:?}", parse(&args).err());
        }
    }

    #[test]
    fn a_command_is_found_behind_the_values_of_options() {
        for line in [
            "messaging --home status send bob hi",
            "messaging grant list",
            "messaging consent list",
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert!(parse(&args).is_ok(), "{line}");
        }
        for (line, kind) in [
            ("messaging", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
            ("messaging --json", ErrorKind::MissingSubcommand),
            ("messaging task", ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand),
            ("messaging --version", ErrorKind::DisplayVersion),
            ("messaging -V", ErrorKind::DisplayVersion),
            ("messaging send --help", ErrorKind::DisplayHelp),
        ] {
            let args: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(parse(&args).map(|_| ()).unwrap_err().kind(), kind, "{line}");
        }
    }
}
