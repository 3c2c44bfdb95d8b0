//! The program: from arguments to an exit status.
//! Spec: §11

use std::ffi::OsString;
use std::io::{self, Write as _};
use std::process::ExitCode;

use messaging_runtime::log::diagnostics;

use crate::args::{build_clap_command, parse};
use crate::commands::CliCommand;
use crate::context::CliContext;
use crate::error::{CliError, ErrorFormat};
use crate::exit::CliExitCode;
use crate::help::reference::SiblingProgramsFn;
use crate::help::shell_completion;
use crate::invocation::access;
use crate::invocation::environment::CliEnvironment;
use crate::invocation::event_loop::build_runtime;
use crate::routing;
use crate::terminal::render::CliOutput;
use crate::terminal::screen::OutputSettings;
use crate::{input, usage};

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
    if shell_completion::handle_request(&args, build_clap_command) {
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
            return if is_hook { CliExitCode::Done } else { status }.into();
        }
    };

    let screen = OutputSettings::detect(&cli.globals, &environment);
    let mut context = CliContext::new(cli.globals, environment, screen);
    if matches!(cli.command, CliCommand::Ui(_)) {
        diagnostics::redirect_to_file(context.setup_home().ok().as_deref());
    }
    if let Err(fault) = routing::check(&context, &cli.path) {
        return print_outcome(&context, Err(fault)).into();
    }
    if let Err(fault) = access::check_access(&context, &cli.path) {
        return print_outcome(&context, Err(fault)).into();
    }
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
            outcome = routing::run(&context, cli.command, &cli.path, &args, siblings) => Some(outcome),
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
            let text = fault.render(ErrorFormat::for_stderr(context.globals.json));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_is_the_same_with_and_without_a_grammar() {
        assert_eq!(VERSION, build_clap_command().render_version());
    }
}
