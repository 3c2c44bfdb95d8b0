//! `messaging demo`.
//! Spec: §11

use std::time::Duration;

use clap::ValueEnum;

use crate::context::CliContext;
use crate::demo::{self, DemoScript};
use crate::error::CliError;
use crate::terminal::render::CliOutput;

/// Watch agents talk across computers, ask a colleague, and hand work over
///
/// You also see what the relay saw of it. With --agents, two workers run in parallel and are merged. The handoff and the
/// workers need git, and are left out on Windows.
///
/// The demo runs a relay and a daemon for each computer in a temporary folder, and scripts play the agents. Your own data
/// is not touched, and nothing leaves this computer.
///
/// With --ui, opens `messaging ui` on a question to answer, a worker to review, and scripted agents that answer what you send and allow.
///
/// Examples:
///   messaging demo
///   messaging demo --agents
///   messaging demo --ui
///   messaging demo --directory
///   messaging demo --protocol --speed slow
///   messaging demo --json
///
/// See also: messaging init, messaging spawn
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DemoArgs {
    /// Open the terminal interface on a live scene
    #[arg(long, conflicts_with = "speed")]
    ui: bool,
    /// Walk through the protocol instead: a team, an envelope, receipts and a task. --json implies it
    #[arg(long, conflicts_with = "ui")]
    protocol: bool,
    /// Show a key directory instead: two organisations, a contact request, a question, and a replaced key that is detected
    #[arg(long, conflicts_with_all = ["ui", "protocol"])]
    directory: bool,
    /// Show your own agents and two workers instead
    #[arg(long, conflicts_with_all = ["ui", "protocol", "directory"])]
    agents: bool,
    /// Keep the temporary folder and print its path
    #[arg(long)]
    keep: bool,
    /// Set the pause between steps on a terminal
    #[arg(long, value_name = "SPEED", default_value = "normal")]
    speed: DemoSpeed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum DemoSpeed {
    /// Two seconds.
    Slow,
    /// Half a second.
    Normal,
    /// No pause.
    Fast,
}

impl DemoArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        if self.ui {
            return demo::run_ui(context, self.keep).await;
        }
        let pause = match self.speed {
            _ if !context.screen.tty || context.globals.json => Duration::ZERO,
            DemoSpeed::Slow => Duration::from_secs(2),
            DemoSpeed::Normal => Duration::from_millis(500),
            DemoSpeed::Fast => Duration::ZERO,
        };
        let is_protocol = self.protocol || context.globals.json;
        let script = match (self.directory, is_protocol) {
            (true, _) => DemoScript::Directory,
            (_, true) => DemoScript::Protocol,
            _ if self.agents => DemoScript::Agents,
            _ => DemoScript::Story,
        };
        demo::run(context, script, self.keep, pause).await
    }
}
