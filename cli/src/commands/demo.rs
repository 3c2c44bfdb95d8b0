//! `messaging demo`.
//! Spec: §11

use std::time::Duration;

use clap::ValueEnum;

use crate::context::CliContext;
use crate::demo;
use crate::error::CliError;
use crate::render::CliOutput;

/// Run a local demo: two agents exchange an encrypted message and a task
///
/// Starts a relay and two daemons in a temporary folder, creates a team and invites a second person. One agent sends a
/// message to another, and the message waits for approval. The demo then shows what the relay saw, runs a task, stops
/// everything and deletes the folder. Your own data is not touched, and nothing leaves this computer.
///
/// With --ui, opens `messaging ui` on a small team with scripted agents, which answer what you send and approve.
///
/// Examples:
///   messaging demo
///   messaging demo --ui
///   messaging demo --speed slow
///   messaging demo --json
///
/// See also: messaging team create, messaging send
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct DemoArgs {
    /// Open the terminal interface on a live scene
    #[arg(long, conflicts_with = "speed")]
    ui: bool,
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
        demo::run(context, self.keep, pause).await
    }
}
