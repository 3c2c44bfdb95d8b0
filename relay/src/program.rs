//! The entry point of `messaging-relay`: parses the flags, runs, and returns the exit status.
//! Spec: §7

use std::ffi::OsString;
use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;

use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_runtime::stop::{HangupSignal, StopSignal};
use messaging_runtime::{fatal, files};

use crate::commands::RelayInvocation;
use crate::config::RelayServerConfig;
use crate::serve::RelayServer;
use crate::start::RelayStartError;

/// The exit status when the relay refuses to start.
const REFUSED: u8 = 1;
/// The exit status for an unhandled error.
const ESCAPED: u8 = 70;

/// Runs the relay until SIGTERM or SIGINT, or the command that `args` names. `args` begins with the program's name.
/// With TLS, SIGHUP reloads the certificate.
///
/// Exit statuses: 0 for a clean stop, 1 for a refused start, 2 for bad flags, 70 for an unhandled
/// error.
#[must_use]
pub fn main(args: Vec<OsString>) -> ExitCode {
    let config = match RelayInvocation::read(args) {
        Ok(RelayInvocation::Serve(config)) => *config,
        Ok(RelayInvocation::Run(command)) => return command.run(),
        Err(error) => {
            // Help and version go to stdout, the rest to stderr.
            let _ = error.print();
            return ExitCode::from(u8::try_from(error.exit_code()).unwrap_or(2));
        }
    };
    let log = JsonLogger::stderr(config.log_level);
    log.install();
    fatal::exit_on_panic(log.clone(), "relay.fatal");
    let runtime = match tokio::runtime::Builder::new_multi_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            return report_start_error(&log, &config, RelayStartError::Thread(error.kind()));
        }
    };
    let status = runtime.block_on(run(config, log));
    // Connections that did not end in time are left behind.
    runtime.shutdown_background();
    status
}

async fn run(config: RelayServerConfig, log: JsonLogger) -> ExitCode {
    let signals = files::survive_size_limit().and_then(|()| {
        let hangup = config.tls.as_ref().map(|_| HangupSignal::listen()).transpose()?;
        Ok((StopSignal::listen()?, hangup))
    });
    let (mut stop, hangup) = match signals {
        Ok(signals) => signals,
        Err(error) => {
            return report_start_error(&log, &config, RelayStartError::Thread(error.kind()));
        }
    };
    let relay = match RelayServer::start(config.clone(), log.clone()).await {
        Ok(relay) => relay,
        Err(error) => return report_start_error(&log, &config, error),
    };
    if let Some(pin) = config.own_pin() {
        let _ = writeln!(std::io::stdout(), "Relay key: {pin}");
        if let Some(route) = relay.route() {
            let _ = writeln!(
                std::io::stdout(),
                "Members run: messaging team relay {}/v1/connect --key {pin} --route {route}",
                relay.relay_id()
            );
        }
    }
    if let Some((certificate, hangup)) = relay.certificate.clone().zip(hangup) {
        tokio::spawn(certificate.keep_current(hangup, log.clone()));
    }
    match relay.serve(stop.requested()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let error = error.to_string();
            let fields =
                [("origin", "owner".into()), ("error", error.into()), ("at", "owner".into())];
            log.write(LogSeverity::Error, "relay.fatal", &fields);
            ExitCode::from(ESCAPED)
        }
    }
}

/// Logs why the relay cannot start, and also prints a readable message if stderr is a terminal.
fn report_start_error(
    log: &JsonLogger,
    config: &RelayServerConfig,
    error: RelayStartError,
) -> ExitCode {
    error.log(log, config);
    let mut stderr = std::io::stderr();
    if stderr.is_terminal() {
        let _ = writeln!(stderr, "messaging-relay: {error}\nNext: {}", error.remedy());
    }
    ExitCode::from(REFUSED)
}
