//! `messaging scp`: serves the socket of the Swarm Communication Protocol (SCP), and reports the
//! running servers.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use messaging_core::peer_text::one_line;
use messaging_runtime::exit_with_parent;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_scp::{ScpProtocolRevision, ScpServerOptions, ScpStartError};
use serde_json::{Value, json};

use crate::computer::home;
use crate::context::CliContext;
use crate::error::CliError;
use crate::invocation::event_loop;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::CliOutput;

/// Serve clients of the Swarm Communication Protocol (SCP)
///
/// An SCP integration connects to this socket unchanged. Its messages to other devices and people are end-to-end encrypted.
///
/// Examples:
///   messaging scp serve --protocol scp/1
///   messaging scp status
///
/// See also: messaging config, messaging agents
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum ScpCommand {
    Serve(ScpServeArgs),
    /// Show the running servers, what they serve, and what differs from SCP
    ///
    /// Examples:
    ///   messaging scp status
    ///   messaging scp status --json
    ///
    /// See also: messaging scp serve
    #[command(verbatim_doc_comment)]
    Status,
}

/// Serve SCP's socket in the foreground
///
/// It starts the daemon, and creates a personal team in a new messaging folder. It changes no harness and installs no service.
/// To let the daemon run it, set `scp.serve` with `messaging config set`.
///
/// Examples:
///   messaging scp serve
///   messaging scp serve --protocol scp/1 --dir ~/scp
///
/// See also: messaging scp status, messaging config set
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct ScpServeArgs {
    /// Speak this protocol: kyora-relay/1 or scp/1
    #[arg(long, value_name = "NAME", default_value = "kyora-relay/1")]
    protocol: ScpProtocolRevision,
    /// Put the socket in this folder, not where clients look by default
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
    /// Do not read SCP's policy file
    #[arg(long)]
    ignore_policy: bool,
    /// Exit after this long without a connection or a present endpoint, such as 30m
    #[arg(long, value_name = "DURATION", value_parser = messaging_core::input::seconds(1, 604_800))]
    idle_exit: Option<u64>,
}

impl ScpServeArgs {
    pub(crate) fn run(&self, context: &CliContext) -> Result<ExitCode, CliError> {
        let home = context.home()?;
        let is_daemon_child = exit_with_parent::parent_if_asked();
        if !is_daemon_child {
            event_loop::build_runtime()?.block_on(home::prepare_home(context))?;
        }

        let log = is_daemon_child
            .then(|| JsonLogger::file(LogSeverity::Info, &home.join("logs/scp.log")).ok())
            .flatten()
            .unwrap_or_else(|| JsonLogger::stderr(LogSeverity::Info));
        log.install();
        let mailbox = CliMailbox::of(context, None)?;
        let mailbox_registration = Box::new(move || {
            CliMailbox::registration(mailbox.key().ok()?, mailbox.name.clone()).ok()
        });
        let socket_location = context.socket_location()?;
        let protocol = self.protocol;
        let folder = self.dir.clone();
        let options = ScpServerOptions {
            home,
            place: socket_location,
            protocol,
            folder,
            ignores_policy: self.ignore_policy,
            idle_exit: self.idle_exit.map(Duration::from_secs),
            mailbox: mailbox_registration,
            log: log.clone(),
        };
        messaging_scp::main(options).map(|()| ExitCode::SUCCESS).map_err(
            |ScpStartError(code, message, next)| {
                if is_daemon_child {
                    log.write(
                        LogSeverity::Error,
                        "scp.failed",
                        &[("error", message.as_str().into())],
                    );
                }
                CliError::new(code, message).with_remedy(next)
            },
        )
    }
}

pub(super) fn status(context: &CliContext) -> Result<CliOutput, CliError> {
    let servers = messaging_scp::servers(&context.home()?);
    let describe_server = |server: &Value| {
        let text = |name: &str| one_line(server[name].as_str().unwrap_or_default(), 4_096);
        let join_array_field = |name: &str, between: &str| {
            server[name]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str)
                .collect::<Vec<_>>()
                .join(between)
        };
        let warning = server["policyError"].as_str().map_or_else(String::new, |error| {
            format!("Every send is refused because {}.\n", one_line(error, 4_096))
        });
        format!(
            "{} (subset) at {}, pid {}\n{warning}\nServed: {}\n\nNot served: \
             {}\n\nDifferences:\n- {}\n",
            text("protocol"),
            text("socket"),
            server["pid"],
            join_array_field("served", ", "),
            join_array_field("notServed", ", "),
            join_array_field("differences", "\n- "),
        )
    };
    let text = servers.iter().map(describe_server).reduce(|all, one| all + "\n" + &one);
    Ok(CliOutput::new(
        json!({"servers": servers}),
        text.unwrap_or_else(|| {
            "No SCP server is running. Start one with `messaging scp serve`, which says why if it \
             cannot start.\n"
                .to_owned()
        }),
    ))
}
