//! `messaging-mcp`: the MCP server through which a coding agent writes and reads messages.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! Spec: §11 "MCP server"
//!
//! It speaks MCP on standard input and output, and calls the daemon's agent socket. The tools are
//! implemented in `messaging-tools`. Nothing but MCP is ever written to standard output.
#![forbid(unsafe_code)]

mod args;
mod autostart;
mod confirm;
mod conversations;
mod files;
mod journal;
mod line_wrap;
mod link;
mod notify;
mod oversized;
mod parent;
mod pipes;
mod push;
mod replace;
mod review;
mod server;
mod spawn;
mod stdio;
mod why;
mod window_facts;

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::{CommandFactory as _, Parser as _};
use messaging_core::{b64, random};
use messaging_harness::session_file;
use messaging_harness::teams::ListedTeam;
use messaging_ipc::event::Event;
use messaging_runtime::entropy::SystemRandom;
use messaging_runtime::fatal;
use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_runtime::stop::StopSignal;
use messaging_tools::{AgentTools, AgentToolsOptions};
use rmcp::ServiceExt as _;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use args::{McpEnvironment, McpServerArgs};
use conversations::{HEARD, McpConversationSessions};
use link::{McpDaemonLink, McpLinkEvent, McpSessionOptions};
use parent::McpHostProcess;
use pipes::{McpStdioBridge, PausedMcpInput};
use replace::{CallsAwaitingUpgrade, McpUpgradeHandover, McpUpgradeRequest};
use server::McpServer;

/// The exit status for an invalid command line (`EX_USAGE`).
const USAGE: u8 = 64;
/// The exit status when the async runtime cannot start (`EX_OSERR`).
const SYSTEM: u8 = 71;
/// The timeout for flushing the last answers.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// The poll interval and the maximum number of polls, used while this process waits for its calls
/// to be answered before it is replaced.
const LOOK: Duration = Duration::from_millis(5);
const MAX_SETTLE_POLLS: u32 = 2_000;

/// Runs the program. `args` begins with its name.
///
/// Exit statuses: 0 after the end of input or a signal, and for `--help` and `--version`; 64 for
/// invalid options or variables; 70 after a panic.
pub fn main(args: Vec<OsString>) -> ExitCode {
    if let Some(status) = messaging_worker::run_if_keeper(&args) {
        return status;
    }
    let mut args = match McpServerArgs::try_parse_from(args) {
        Ok(args) => args,
        Err(error) => {
            let _ = error.print();
            return if error.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS };
        }
    };
    let log = JsonLogger::stderr(if args.verbose { LogSeverity::Info } else { LogSeverity::Warn });
    log.install();
    fatal::exit_on_panic(log.clone(), "mcp.fatal");
    let mut environment = McpEnvironment::read();
    if let Err(error) = environment.choose_team(&args) {
        return report_error(USAGE, &format!("invalid_state: {}", error.0));
    }
    if let Some(home) = args.own_home(&environment) {
        if environment.has_no_team() {
            // The session file belongs under the first home's deny rule.
            let _ = messaging_runtime::files::create_private_folders(&home);
        } else if args.start_daemon {
            autostart::start_daemon(&home);
        }
    }
    if args.start_daemon
        && let Some((table, own)) = &environment.team
    {
        // Without a service, nothing else would fetch the other teams' mail after a reboot.
        let homes: Vec<_> =
            table.teams().filter(|team| *team != own).map(|team| table.home_of(team)).collect();
        std::thread::spawn(move || {
            for home in &homes {
                autostart::start_daemon(home);
            }
        });
    }
    if let Ok(place) = args.daemon_location(&environment) {
        let worker_channels = session_file::worker::channels(&place);
        args.channels.retain(|name| !worker_channels.contains(name));
        args.channels.extend(worker_channels);
    }
    let prepared = match PreparedMcpServer::new(&args, &environment, log) {
        Ok(prepared) => prepared,
        Err(why) => return report_error(USAGE, &format!("invalid_request: {why}")),
    };
    // One thread is enough, because the tools mostly wait for the daemon.
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_all().build() else {
        return report_error(SYSTEM, "internal: cannot start the async runtime");
    };
    runtime.block_on(prepared.serve());
    // Do not wait for a read of standard input that may still be blocked.
    runtime.shutdown_timeout(Duration::ZERO);
    ExitCode::SUCCESS
}

/// Returns the command-line definition, for generating the manual page.
pub fn command() -> clap::Command {
    McpServerArgs::command()
}

fn report_error(status: u8, what: &str) -> ExitCode {
    // A host that closed stderr still sees the status.
    let _ = writeln!(std::io::stderr(), "{what}\nNext: run messaging-mcp --help.");
    ExitCode::from(status)
}

/// The server's state before the first message.
struct PreparedMcpServer {
    tools: Arc<AgentTools<McpDaemonLink, SystemRandom>>,
    server: McpServer,
    met: McpHostProcess,
    heard: mpsc::Receiver<McpLinkEvent>,
    asks: mpsc::Receiver<McpUpgradeRequest>,
    instance: String,
    handover: McpUpgradeHandover,
    /// The server's row in the table of teams, if there is one.
    team: Option<ListedTeam>,
}

impl PreparedMcpServer {
    fn new(
        args: &McpServerArgs,
        environment: &McpEnvironment,
        log: JsonLogger,
    ) -> Result<Self, &'static str> {
        let (told, heard) = mpsc::channel(HEARD);
        let (ask, asks) = mpsc::channel(HEARD);
        let handover = McpUpgradeHandover::read().unwrap_or_default();

        let socket_location = args.daemon_location(environment)?;
        let session_options = McpSessionOptions {
            name: args.name(environment)?,
            is_named: args.has_explicit_name(environment),
            agent: args.agent.clone(),
            ticket_file: args.ticket_file(environment),
            files: args.attachment_policy(environment, &socket_location),
            workers: args.workers,
            wake: args.wake,
            is_script: args.headless,
            cwd: environment.folder.clone(),
            channels: args.channels.clone(),
        };
        let fresh = handover.key.clone().or_else(|| session_file::fresh_key(&mut SystemRandom));
        let fallback_key = fresh.ok_or("cannot generate a session key")?;
        let awaiting_upgrade = CallsAwaitingUpgrade::new(ask);
        let link = McpDaemonLink::new(
            socket_location,
            session_options,
            fallback_key,
            awaiting_upgrade,
            told,
            log,
        );
        if let Some(kind) = &handover.borrower {
            link.borrower.get_or_init(|| kind.clone());
        }

        let random_token = || b64::encode(&random::bytes::<16>(&mut SystemRandom));
        let instance = handover.instance.clone().unwrap_or_else(random_token);
        let options = AgentToolsOptions {
            channels: args.channels.clone(),
            persons: false,
            answer_bytes: args.max_answer_bytes,
            instance: instance.clone(),
        };
        let tools = Arc::new(
            AgentTools::new(link, SystemRandom, options.clone())
                .with_chat_recipients(args.persons.clone()),
        );
        tools.restore_state(&handover.memory);

        let host_process = McpHostProcess::from_predecessor(handover.host);
        let mut server = McpServer::new(
            McpConversationSessions::new(Arc::clone(&tools), options),
            args,
            host_process.clone(),
        );
        if environment.has_no_team() {
            server = server.without_tools();
        }
        let team = environment.team.as_ref().map(|(_, team)| team.clone());
        Ok(Self { tools, server, met: host_process, heard, asks, instance, handover, team })
    }

    /// Serves until the host is gone or a signal comes.
    async fn serve(self) {
        let Self { tools, server, met, heard, asks, instance, handover, team } = self;

        let (to_push, pushed) = mpsc::channel(HEARD);
        tokio::spawn(conversations::forward_events(Arc::downgrade(&tools), heard, move |event| {
            if let Event::Inbox { item, .. } = event
                && item.wake
            {
                // If the channel is full, the item is not pushed but is still in the inbox.
                let _ = to_push.try_send(item.id);
            }
        }));

        let registration_tools = Arc::clone(&tools);
        let host = met.clone();
        let home_gone = tokio::spawn(async move {
            // Register the session after the host's first request of any kind, so that others can
            // see it.
            host.wait_for_first_message().await;
            if let Some(team) = team {
                // Even without a daemon, the session file tells hooks and commands this agent's team.
                registration_tools.link().key();
                if team.is_none() {
                    std::future::pending::<()>().await;
                }
            }
            registration_tools.link().stay_registered().await;
        });

        let (reader, whole) = stdio::input();
        let pipes = McpStdioBridge::new(handover.answered.clone(), stdio::output());
        let (inside, running) = pipes.run(reader, handover.replay_bytes());
        let upgrade_context = McpSelfUpgradeContext {
            asks,
            pipes: Arc::clone(&pipes),
            tools: Arc::clone(&tools),
            met: met.clone(),
            instance,
            whole,
        };
        tokio::spawn(upgrade_context.run(running.listening));

        let output_task = running.telling;
        let session = async move {
            // A host that disconnects before its first message leaves nothing to do.
            let Ok(running_server) = server.serve(inside).await else { return };
            tokio::spawn(notify::push_items(tools, pushed, running_server.peer().clone()));
            let _ = running_server.waiting().await;
            // Flush the remaining answers, in case the host is still reading.
            let _ = tokio::time::timeout(FLUSH_TIMEOUT, output_task).await;
        };
        let stop_requested = async {
            match StopSignal::listen() {
                Ok(mut stop) => stop.requested().await,
                // Without handlers, the signals' default action ends the process.
                Err(_) => std::future::pending().await,
            }
        };
        tokio::select! {
            () = session => {}
            () = stop_requested => {}
            () = met.wait_for_host_exit() => {}
            _ = home_gone => {}
        }
    }
}

/// The state that this process needs to replace itself.
struct McpSelfUpgradeContext {
    asks: mpsc::Receiver<McpUpgradeRequest>,
    pipes: Arc<McpStdioBridge>,
    tools: Arc<AgentTools<McpDaemonLink, SystemRandom>>,
    met: McpHostProcess,
    instance: String,
    /// Whether a read of standard input can be cancelled without losing data.
    whole: bool,
}

impl McpSelfUpgradeContext {
    /// Replaces this process whenever a call asks for it, using the program that the call found.
    /// The call is notified if the replacement fails.
    async fn run(mut self, mut listening: JoinHandle<PausedMcpInput>) {
        while let Some((path, failed)) = self.asks.recv().await {
            if self.whole {
                self.pipes.pause();
                let Ok(paused_input) = listening.await else { return };
                if !paused_input.ended && self.wait_until_settled().await {
                    let _turn = self.pipes.lock_between_lines().await;
                    self.build_handover(&paused_input).exec(&path);
                }
                listening = self.pipes.start_reading(paused_input);
            }
            drop(failed);
        }
    }

    /// Waits until all requests are answered, except those waiting for the replacement. Returns
    /// false on timeout.
    async fn wait_until_settled(&self) -> bool {
        for _ in 0..MAX_SETTLE_POLLS {
            if self.pipes.journal().open.len() <= self.tools.link().calls_awaiting_upgrade().count()
            {
                return true;
            }
            tokio::time::sleep(LOOK).await;
        }
        false
    }

    fn build_handover(&self, paused: &PausedMcpInput) -> McpUpgradeHandover {
        let journal = self.pipes.journal();
        McpUpgradeHandover {
            key: Some(self.tools.link().key()),
            instance: Some(self.instance.clone()),
            host: self.met.pid(),
            borrower: self.tools.link().borrower.get().cloned(),
            lines: journal.lines_to_replay(),
            answered: journal.answered_initialize_id(),
            rest: b64::encode(&paused.rest),
            memory: self.tools.export_state(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(args: &[&str]) -> String {
        let args = std::iter::once("messaging-mcp").chain(args.iter().copied());
        format!("{:?}", main(args.map(OsString::from).collect()))
    }

    #[test]
    fn help_and_version_succeed_and_bad_options_do_not() {
        let code = |code| format!("{:?}", ExitCode::from(code));
        assert_eq!(status(&["--version"]), code(0));
        assert_eq!(status(&["--help"]), code(0));
        assert_eq!(status(&["--serve"]), code(64));
        assert_eq!(status(&["word"]), code(64));
        assert_eq!(status(&["--channel", "Not a channel"]), code(64));
    }
}
