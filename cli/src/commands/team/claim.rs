//! `messaging team claim`.
//! Spec: §11, §8.2 "Admitting a machine without a ticket"

use std::time::{Duration, Instant};

use messaging_ipc::call;
use messaging_ipc::methods::device::Wait;
use messaging_ipc::methods::team::Claimed;
use messaging_ipc::scalars::Count;

use crate::context::CliContext;
use crate::error::CliError;
use crate::exit::CliExitCode;
use crate::terminal::render::{CliOutput, KeyValueList};

/// Finish joining a team after an admin has added this device
///
/// Without --wait, checks the relay once. Exit status 8 means that no admin has added the device yet.
///
/// Examples:
///   messaging team claim
///   messaging team claim --wait 600
///
/// See also: messaging team pair, messaging team cancel
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamClaimArgs {
    /// Wait this long for an admin to add this device: seconds, or a duration such as 10m
    #[arg(long, value_name = "TIME", default_value = "0", value_parser = messaging_core::input::seconds(0, 86_400))]
    wait: u64,
}

impl TeamClaimArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let start = Instant::now();
        let total_wait = Duration::from_secs(self.wait);
        let link = context.connect_for(LONGEST).await?;
        loop {
            let time_left = total_wait.saturating_sub(start.elapsed()).min(LONGEST);
            let wait_ms = u64::try_from(time_left.as_millis()).unwrap_or(0);
            let params = Wait { wait_ms: Count::parse(wait_ms).unwrap_or_default() };
            let claim_result = link.call::<call::TeamClaim>(&params).await?;
            match &claim_result {
                Claimed::Waiting if start.elapsed() < total_wait => {}
                Claimed::Waiting => {
                    let text = "waiting: no admin has added this device yet\n";
                    let report = CliOutput {
                        exit: CliExitCode::WaitEnded,
                        ..CliOutput::of(&claim_result, text)
                    };
                    return Ok(report.with_note(
                        "Next: give an admin the card from `messaging team pair`, then run \
                         `messaging team claim` again.",
                    ));
                }
                Claimed::Joined { team, person, label, .. } => {
                    let mut facts = KeyValueList::default();
                    facts.add("Team", team);
                    facts.add("You", format!("{person}@{label}"));
                    return Ok(CliOutput::of(&claim_result, facts.render(&context.screen)));
                }
            }
        }
    }
}

/// The maximum wait of one call.
const LONGEST: Duration = Duration::from_secs(120);
