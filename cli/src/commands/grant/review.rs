//! `messaging grant review`.
//! Spec: §11, §6.9

use messaging_actions::names::DisplayNames;
use messaging_ipc::call;
use messaging_ipc::methods::consent::ListGrants;
use messaging_ipc::shapes::Ask;

use super::list::{GrantLevels, format_subject};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{CliOutput, OutputTable, TableCell, format_past_time};

const OPEN_AGAIN: &str = "These levels no longer apply, so those requests wait for you. `messaging grant set PERSON \
    --ask open` gives them to your agents again, which have all their tools for them. `messaging grant trust \
    PERSON` gives trust again, and `--send open` lets your agents write unseen. `--ask request` clears the entry.";

/// List the permissions that have lapsed
///
/// A permission lapses when the device on which you granted it is removed, when the other person's last device
/// leaves the team, or when you restore a backup. Blocks never lapse. A new grant for the same person or channel
/// clears the entry.
///
/// An upgrade that widens what a permission allows also puts it here.
///
/// Examples:
///   messaging grant review
///   messaging grant review --json
///
/// See also: messaging grant set, messaging grant list
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct GrantReviewArgs {}

impl GrantReviewArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        let grants = link.call::<call::GrantList>(&ListGrants { subject: None }).await?;
        let mut table = OutputTable::new(
            &["SUBJECT", "CHAT", "AGENT CHAT", "REQUESTS", "TRUST", "LAPSED"],
            "Nothing to review.",
        );
        let names = DisplayNames::of(&link, &grants).await;
        for item in &grants.review {
            let levels = GrantLevels {
                chat: item.chat,
                agent_mail: item.agent_mail,
                ask: item.ask,
                trusted_until: item.trusted_until,
                discoverable: item.discoverable,
            };
            let [lines, agents, requests, trust] = levels.cells(&context.screen);
            let lapsed_at_cell = TableCell::new(format_past_time(&context.screen, item.lapsed_at));
            table.add_row([
                TableCell::new(format_subject(&names, &item.subject)),
                lines,
                agents,
                requests,
                trust,
                lapsed_at_cell,
            ]);
        }
        let lapsed = grants.send.iter().filter(|send| send.lapsed).map(|send| {
            let whom = format_subject(&names, &send.subject);
            format!("`--send open` for {whom} has lapsed, so your agents' messages wait for you.\n")
        });
        let lapsed: String = lapsed.collect();
        let has_table = !grants.review.is_empty() || lapsed.is_empty();
        let table = if has_table { table.render(&context.screen) } else { String::new() };
        let report = CliOutput::of(&grants, table + &lapsed);

        let has_open = grants.review.iter().any(|item| item.ask == Some(Ask::Open));
        Ok(if has_open { report.with_note(OPEN_AGAIN) } else { report })
    }
}
