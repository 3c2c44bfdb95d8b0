//! `messaging agents describe`.
//! Spec: §6.5

use clap_complete::ArgValueCompleter;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::methods::people::DescribeAgent;

use super::note::parse_single_line;
use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::terminal::render::CliOutput;

/// Describe an agent in one line, so that others know what to ask it
///
/// Others see the description in `messaging contact list` while the agent runs. It stays with the address when you reopen
/// the window. It is not end-to-end encrypted: the relay can read it.
///
/// Examples:
///   messaging agents describe shop "The shop's API and its database"
///   messaging agents describe shop ""
///
/// See also: messaging contact list, messaging agents note
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AgentsDescribeArgs {
    /// The agent on this device
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    agent: SessionName,
    /// One line of up to 200 characters; an empty text removes the description
    #[arg(value_name = "TEXT")]
    about: String,
}

impl AgentsDescribeArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let params = DescribeAgent::new(self.agent, parse_single_line("TEXT", &self.about)?);
        context.connect().await?.call::<call::AgentsDescribe>(&params).await?;

        let agent = &params.agent;
        if params.about.is_empty() {
            return Ok(CliOutput::of(&params, format!("removed the description of {agent}\n")));
        }
        Ok(CliOutput::of(&params, format!("described {agent}\n"))
            .with_note("The relay, and everyone who sees your agents, can read the description."))
    }
}
