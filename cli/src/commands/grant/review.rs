//! `messaging grant review`.
//! Spec: §11, §6.9

use messaging_actions::names::DisplayNames;
use messaging_ipc::current::call;
use messaging_ipc::params::consent::ListGrants;

use super::list::{GrantLevels, format_subject};
use crate::context::CliContext;
use crate::error::CliError;
use crate::render::{CliOutput, OutputTable, TableCell, format_past_time};

/// List the permissions that have lapsed
///
/// A permission lapses when the device on which you granted it is removed, or when the other person's last device
/// leaves the team. Blocks never lapse. A new grant for the same person or channel clears the entry.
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
        let names = DisplayNames::of(&link, &grants.review).await;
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
        Ok(CliOutput::of(&grants, table.render(&context.screen)))
    }
}
