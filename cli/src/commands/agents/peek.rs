//! `messaging agents peek`.
//! Spec: §11 "Groups, notes and peek"

use std::borrow::Borrow as _;

use clap_complete::ArgValueCompleter;
use messaging_actions::names::DisplayNames;
use messaging_actions::overview::DeviceOverview;
use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_core::peer_text::{FenceKind, PeerText};
use messaging_ipc::call;
use messaging_ipc::methods::peek as params;
use messaging_ipc::methods::peek::Peeked;
use messaging_ipc::params::KeyOnly;
use messaging_ipc::scalars::Count;
use messaging_ipc::shapes::{Activity, TurnRole};

use crate::context::CliContext;
use crate::error::CliError;
use crate::help::complete;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::detail::{render_choices, render_detail};
use crate::terminal::render::{CliOutput, KeyValueList, format_past_time};
use crate::terminal::untrusted;

/// Show what an agent is doing, without interrupting it
///
/// Prints its current tool, title and status, a worker's output so far, and its latest prompts and answers if peek is on. You can peek
/// at every agent on this device. An agent can peek at itself and its workers.
///
/// Examples:
///   messaging agents peek tests
///   messaging agents peek api --on
///   messaging agents peek api --turns 2 --full
///
/// See also: messaging agents note, messaging workers
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct AgentsPeekArgs {
    /// The agent or worker
    #[arg(value_name = "NAME", add = ArgValueCompleter::new(complete::own_agents))]
    agent: SessionName,
    /// Show this many of the latest prompts and answers; 20 are kept
    #[arg(long, value_name = "N", default_value_t = 20)]
    turns: u64,
    /// Show up to 2,000 characters of each, instead of 600
    #[arg(long)]
    full: bool,
    /// Start recording its prompts and answers, in memory only
    #[arg(long, conflicts_with = "off")]
    on: bool,
    /// Stop recording, and delete the recorded turns
    #[arg(long)]
    off: bool,
}

impl AgentsPeekArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let Self { agent, turns, full, on, off } = self;
        let link = context.connect().await?;
        let mailbox_key = CliMailbox::of(context, None)?.open(&link).await?;
        let activities_result =
            link.call::<call::ActivityList>(&KeyOnly { key: mailbox_key.clone() }).await;
        let activity = activities_result.unwrap_or_default().activities.remove(&agent);
        let turns = Count::clamped(turns);
        let peek_setting = (on || off).then_some(on);
        let peeked = link
            .call::<call::AgentsPeek>(&params::Peek {
                key: mailbox_key,
                agent,
                turns,
                full,
                set: peek_setting,
            })
            .await;
        let peek_result = peeked.map_err(|fault| {
            fault
                .with_remedy_for_code(
                    Code::NotFound,
                    "see `messaging agents` and `messaging workers --all`.",
                )
                .with_remedy_for_code(
                    Code::Forbidden,
                    "start a worker with `messaging spawn --peek`.",
                )
        })?;

        // Only the person may read the overview.
        let mut detail = None;
        if context.screen.tty && !context.caller().is_agent() {
            let overview =
                DeviceOverview::read(link.borrow(), &mut DisplayNames::default()).await?;
            detail =
                overview.session(&peek_result.agent).map(|agent| overview.describe_agent(agent));
        }

        let turns = render_turns(context, &peek_result);
        let text = match &detail {
            Some(detail) => format!(
                "{}\nIts turns are {}.\n{turns}{}",
                render_detail(&context.screen, detail),
                recording_label(&peek_result),
                render_choices(&context.screen, detail)
            ),
            None => render_peek(context, &peek_result, activity.as_ref()) + &turns,
        };
        let mut report = CliOutput::of(&peek_result, text);
        report.json["activity"] = serde_json::json!(activity);
        Ok(report)
    }
}

fn render_peek(context: &CliContext, peeked: &Peeked, activity: Option<&Activity>) -> String {
    let agent_address = format!("me/{}", peeked.agent);
    let status = peeked.status.as_ref();
    let line = |text: &PeerText| untrusted::render_line(context, &agent_address, text);
    let mut facts = KeyValueList::default();
    facts.add("Agent", &peeked.agent).add_optional("Title", peeked.title.as_ref().map(line));
    facts.add_optional(
        "Activity",
        activity.map(|activity| line(&super::list::describe_activity(&context.screen, activity))),
    );
    facts.add_optional("State", status.and_then(|status| status.state).map(|state| state.as_str()));
    facts.add_optional("Now", status.and_then(|status| status.note.as_ref()).map(line));
    facts.add("Turns", recording_label(peeked));
    facts.render(&context.screen)
}

const fn recording_label(peeked: &Peeked) -> &'static str {
    if peeked.peek { "recorded" } else { "not recorded" }
}

fn render_turns(context: &CliContext, peeked: &Peeked) -> String {
    let agent_address = format!("me/{}", peeked.agent);
    let mut text = String::new();
    for turn in &peeked.turns {
        let role = match turn.role {
            TurnRole::User => "Prompt",
            TurnRole::Assistant => "Answer",
        };
        text += &format!("\n{role}, {}:\n", format_past_time(&context.screen, turn.at));
        text += &untrusted::render_block(context, &agent_address, FenceKind::Preview, &turn.text);
    }
    if let Some(output) = peeked.output.as_ref().filter(|output| !output.is_empty()) {
        text += &format!(
            "\nOutput:\n{}",
            untrusted::render_block(context, &agent_address, FenceKind::Artifact, output)
        );
    }
    text
}
