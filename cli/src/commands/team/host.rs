//! `messaging team host`.
//! Spec: §7 "TLS", §11

use std::time::{Duration, Instant};

use messaging_runtime::hosting::HostedRelayConfig;
use serde_json::json;

use crate::computer::tailscale::{self, TailscaleRoute};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::team::hosted_relay::{
    HostingPlan, RelayAddressArgs, address, host_relay, save_and_reload,
};
use crate::terminal::render::CliOutput;

/// How long the relay may take to release its port.
const STOP: Duration = Duration::from_secs(5);

/// Host your team's relay on this computer
///
/// The daemon runs a relay with a self-signed key, and your invites carry that key's pin. No domain or certificate authority
/// is needed, but the others must be able to reach this computer. With --rendezvous, they can do so from any network.
/// It shows a plan and asks once, because it opens a port.
///
/// If the team's host is lost, run this on any admin's device. It prints the line that each member must run.
///
/// Examples:
///   messaging team host
///   messaging team host --rendezvous https://iroh.example
///   messaging team host --funnel
///   messaging team host --address 100.64.0.7
///   messaging team host --address 203.0.113.5:443 --listen 10.0.0.4:8443
///   messaging team host --stop
///
/// See also: messaging invite, messaging team relay
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct TeamHostArgs {
    #[command(flatten)]
    reach: RelayAddressArgs,
    /// Stop the relay, and keep its key and data
    #[arg(long, conflicts_with_all = ["address", "listen", "funnel", "rendezvous", "rendezvous_token_file"])]
    stop: bool,
}

impl TeamHostArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let link = context.connect().await?;
        if self.stop {
            stop(context, &link).await
        } else {
            let plan = HostingPlan::plan(context, Some(&link), self.reach).await?;
            host_relay(context, &link, plan).await
        }
    }
}

async fn stop(context: &CliContext, link: &DaemonLink<'_>) -> Result<CliOutput, CliError> {
    let home = context.home()?;
    let Some(relay_config) = HostedRelayConfig::read(&home) else {
        return Ok(CliOutput::new(json!({"stopped": false}), "This computer hosts no relay.\n"));
    };
    if !context
        .confirm(
            "Stop the relay. No message moves between your team's devices until it has a relay \
             again.",
        )
        .await?
    {
        return Ok(CliOutput::declined());
    }
    save_and_reload(link, &home, None).await?;
    tailscale::close_route(context, TailscaleRoute::of_relay(&relay_config)).await;
    // Wait until the port is free: the daemon answers before the relay has exited.
    let deadline = Instant::now() + STOP;
    while address::is_address_in_use(relay_config.listen) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(CliOutput::new(
        json!({"stopped": true}),
        "Stopped the relay. `messaging team host` resumes it, with its key and data.\n",
    ))
}
