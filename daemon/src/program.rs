//! `messagingd` as a program: arguments, signals, exit status.
//!
//! Spec: §8.1 "Process", §8.10

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use messaging_daemon_engine::LAYOUT;
use messaging_ipc::hello::release;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_runtime::stop::StopSignal;
use messaging_runtime::{access, fatal, files};

use crate::args::DaemonProgramArgs;
use crate::daemon::{DaemonInstance, DaemonStartOptions};
use crate::environment::DaemonEnvironment;
use crate::exit::{DaemonStartError, status};
use crate::upgrade::{self, PROTOCOL, ProgramFile, ProgramVersion};
use crate::{keys, repair};

/// Runs `messagingd` with a command line whose first word is the program's name.
#[must_use]
pub fn run_as_program(words: Vec<OsString>) -> ExitCode {
    let args = match DaemonProgramArgs::read(words) {
        Ok(args) => args,
        Err(error) => {
            // clap prints help to stdout and usage errors to stderr.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { status::USAGE } else { status::DONE });
        }
    };
    if args.version {
        let text = version(args.json);
        return match writeln!(std::io::stdout(), "{text}") {
            Ok(()) => ExitCode::from(status::DONE),
            Err(_) => ExitCode::from(status::FATAL),
        };
    }
    access::set_private_umask();
    fatal::exit_on_panic(JsonLogger::stderr(LogSeverity::Error), FATAL_EVENT);
    let result = if args.repair || args.check_start || args.is_key_migration() {
        run_maintenance(&args)
    } else {
        start(&args)
    };
    match result {
        Ok(()) => ExitCode::from(status::DONE),
        Err(error) => {
            let text = error.report();
            // Without stderr the exit status still says what happened.
            let _ = std::io::stderr().write_all(text.as_bytes());
            let exit = error.exit_status();
            let is_final = args.launchd && !matches!(exit, status::FATAL | status::TRY_AGAIN);
            ExitCode::from(if is_final { status::DONE } else { exit })
        }
    }
}

/// Returns the command-line definition, for generating the manual page.
#[must_use]
pub fn command() -> clap::Command {
    <DaemonProgramArgs as clap::CommandFactory>::command()
}

/// Repairs the store, checks a start or moves the keys, and prints the result as JSON.
fn run_maintenance(args: &DaemonProgramArgs) -> Result<(), DaemonStartError> {
    let home = args.home()?;
    let report = if args.repair {
        repair::run(&home)?
    } else if args.check_start {
        upgrade::check_start(&home)?
    } else if args.delete_keychain_items {
        keys::delete_items(&home)?
    } else {
        keys::migrate(&home, args.target_keychain())?
    };
    writeln!(std::io::stdout(), "{report}")
        .map_err(|error| DaemonStartError::System { what: "standard output", error })
}

fn start(args: &DaemonProgramArgs) -> Result<(), DaemonStartError> {
    // The default limit on macOS is 256 open files, and each agent holds several connections.
    let _ = files::allow(OPEN_FILES);
    let (home, host) = args.home_and_host(&messaging_runtime::variables::variable)?;
    let options = DaemonStartOptions {
        home,
        host,
        log_level: DaemonProgramArgs::log_level()?,
        environment: DaemonEnvironment::of_process(),
    };

    // A supervising host decides by itself which version runs.
    let program_file = if options.host.is_none() { ProgramFile::of_this_process() } else { None };
    let mut successor = None;
    let is_stop_requested = Arc::new(AtomicBool::new(false));

    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(WORKERS)
        .enable_all()
        .build()
        .map_err(|error| DaemonStartError::System { what: "threads", error })?;
    let serve_result = runtime.block_on(async {
        let mut stop_signal = StopSignal::listen()
            .map_err(|error| DaemonStartError::System { what: "signals", error })?;
        messaging_runtime::stop::HangupSignal::listen()
            .map_err(|error| DaemonStartError::System { what: "signals", error })?;
        files::survive_size_limit()
            .map_err(|error| DaemonStartError::System { what: "signals", error })?;
        let daemon = tokio::select! {
            biased;
            started = DaemonInstance::start(&options) => started?,
            () = stop_signal.requested() => return Ok(()),
        };
        daemon.log().install();
        fatal::exit_on_panic(daemon.log().clone(), FATAL_EVENT);
        let home = daemon.home().to_owned();
        let log = daemon.log().clone();
        let replaced = async {
            match program_file {
                Some(file) => file.wait_for_successor(home, log).await,
                None => std::future::pending().await,
            }
        };
        let (stop, stopped) = tokio::sync::oneshot::channel();
        let is_stop_requested = Arc::clone(&is_stop_requested);
        tokio::spawn(async move {
            stop_signal.requested().await;
            is_stop_requested.store(true, Ordering::SeqCst);
            let _ = stop.send(());
            stop_signal.requested().await;
            std::process::exit(i32::from(status::INTERRUPTED));
        });
        daemon
            .run(async {
                tokio::select! {
                    _ = stopped => {}
                    path = replaced => successor = Some(path),
                }
            })
            .await;
        Ok(())
    });

    // Tasks that still wait for a silent peer end with the process.
    runtime.shutdown_background();
    match successor {
        // A signal during the restart still ends the daemon.
        Some(path) if !is_stop_requested.load(Ordering::SeqCst) => Err(DaemonStartError::System {
            what: "the new program",
            error: upgrade::restart_into(&path),
        }),
        _ => serve_result,
    }
}

/// Returns the output of `--version`.
fn version(as_json: bool) -> String {
    if as_json {
        serde_json::json!(ProgramVersion::of_this_build()).to_string()
    } else {
        format!("messagingd {} (store schema {}, protocol {PROTOCOL})", release(), LAYOUT.schema)
    }
}

/// The open-file limit to request, which is the usual limit on Linux.
const OPEN_FILES: u64 = 1_024;
const FATAL_EVENT: &str = "daemon.fatal";
/// The number of runtime threads. Connection tasks do little, because the work is on the owner
/// thread.
const WORKERS: usize = 2;
