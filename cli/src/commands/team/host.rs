//! `messaging team host`.
//! Spec: §7 "TLS", §11

mod address;

use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::file::size_text;
use messaging_core::ids::{Hash, MachineId, RelayUrl};
use messaging_ipc::latest::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::RealmKind;
use messaging_runtime::hosting::{FILE_BYTES, Hosting, QUEUE_BYTES};
use serde_json::json;

use crate::commands::setup::path_of;
use crate::context::{Context, Link};
use crate::fault::Fault;
use crate::render::{Facts, Report};

/// How long the relay may take to start.
const START: Duration = Duration::from_secs(15);
/// How long the relay may take to release its port.
const STOP: Duration = Duration::from_secs(5);

/// Host your team's relay on this computer
///
/// The daemon runs a relay with a self-signed key, and your invites carry that key's pin. No domain or certificate authority
/// is needed, but the others must be able to reach this computer. It shows a plan and asks once, because it opens a port.
///
/// Examples:
///   messaging team host
///   messaging team host --address 100.64.0.7
///   messaging team host --address 203.0.113.5:443 --listen 10.0.0.4:8443
///   messaging team host --stop
///
/// See also: messaging team invite, messaging team relay
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Host {
    /// Set the address that the others connect to; the default port is 8443 [default: the present one, or ask]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = address::parse)]
    address: Option<RelayUrl>,
    /// Listen here, if this computer does not own that address
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// Stop the relay, and keep its key and data
    #[arg(long, conflicts_with_all = ["address", "listen"])]
    stop: bool,
}

impl Host {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        let link = context.connect().await?;
        let home = context.home()?;
        let before = Hosting::read(&home);
        if self.stop {
            return stop(context, &link, &home, before.as_ref()).await;
        }
        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        if status.realm.kind == RealmKind::Directory {
            let fault = Fault::new(
                Code::InvalidState,
                "this device is in a key directory, which has its own relay",
            );
            return Err(fault.next("use another home (--home) for a team."));
        }
        let founder = founder(&link).await?;
        let stopped = Hosting::stopped(&home, status.relay.url.as_ref());
        let kept = before.as_ref().or(stopped.as_ref()).filter(|_| self.address.is_none());
        let relay = match self.address.or(kept.map(|it| it.relay.clone())) {
            Some(relay) => relay,
            None => address::choose().await?,
        };
        let own = before.as_ref().map(|it| it.listen);
        let listen = address::listener(&relay, self.listen.or(kept.map(|it| it.listen)), own)?;
        let hosting = Hosting { relay, listen, founder };
        let moved_from = status.released.relay.url.filter(|old| *old != hosting.relay);
        let is_new = before.as_ref() != Some(&hosting) || moved_from.is_some();
        if is_new
            && !crate::commands::init::confirm(context, &plan(&hosting, moved_from.as_ref()))
                .await?
        {
            return Ok(Report::declined());
        }

        apply(&link, &home, Some(&hosting)).await?;
        let key = match connect(&link, &home, &hosting.relay).await {
            Ok(key) => key,
            Err(fault) => return apply(&link, &home, before.as_ref()).await.and(Err(fault)),
        };
        let certificate = Hosting::certificate(&home);
        let mut facts = Facts::default();
        facts
            .add("Relay", &hosting.relay)
            .add("Key", key)
            .add("Certificate", path_of(&certificate));
        let mut text = facts.render(&context.screen);
        let command = format!("messaging team relay {} --key {key}", hosting.relay);
        if moved_from.is_some() {
            text +=
                &format!("Open tickets name the old address. Each member must run:\n  {command}\n");
        }
        let document = json!({
            "relay": hosting.relay, "relayKey": key, "listen": listen, "certificate": certificate.to_string_lossy(), "command": command,
        });
        Ok(Report::new(document, text)
            .noting("Next: invite a teammate with `messaging team invite <person>`."))
    }
}

/// Returns this device, if it created the team. A new relay accepts the team only from that device.
async fn founder(link: &Link<'_>) -> Result<MachineId, Fault> {
    let team = super::list(link)
        .await
        .map_err(|it| it.next_if(Code::NoIdentity, "run `messaging init` first."))?;
    let oldest = team.members.into_iter().min_by_key(|member| member.added_at);
    oldest.filter(|member| member.own.is_some()).map(|member| member.machine).ok_or_else(|| {
        Fault::new(Code::Forbidden, "only the device that created the team can host it")
            .next("run this on that device.")
    })
}

fn plan(hosting: &Hosting, moved_from: Option<&RelayUrl>) -> Vec<String> {
    let mut steps = vec![
        format!("Run a relay that listens on {}, whenever the daemon runs", hosting.listen),
        format!("Put the team on it, at {}", hosting.relay),
        "While this computer sleeps or is off, no mail moves between devices; it waits in the senders' outboxes.".to_owned(),
        format!("The relay may use {} of disk for files, and {} for mail.", size_text(FILE_BYTES), size_text(QUEUE_BYTES)),
    ];
    steps.extend(
        moved_from.map(|old| format!("The team leaves {old}, so every member must move too.")),
    );
    steps
}

async fn stop(
    context: &Context,
    link: &Link<'_>,
    home: &Path,
    hosting: Option<&Hosting>,
) -> Result<Report, Fault> {
    let Some(hosting) = hosting else {
        return Ok(Report::new(json!({"stopped": false}), "This computer hosts no relay.\n"));
    };
    if !context
        .confirm(
            "Stop the relay. No mail moves between your team's devices until it has a relay again.",
        )
        .await?
    {
        return Ok(Report::declined());
    }
    apply(link, home, None).await?;
    // Wait until the port is free: the daemon answers before the relay has exited.
    let until = Instant::now() + STOP;
    while address::is_taken(hosting.listen) && Instant::now() < until {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(Report::new(
        json!({"stopped": true}),
        "Stopped the relay. `messaging team host` resumes it, with its key and data.\n",
    ))
}

/// Writes the hosting settings, and asks the daemon to reload them.
async fn apply(link: &Link<'_>, home: &Path, hosting: Option<&Hosting>) -> Result<(), Fault> {
    // Call this first, so that an older daemon fails before anything is written.
    link.call::<call::TeamReloadHost>(&Nothing {}).await?;
    Hosting::write(home, hosting).map_err(|error| {
        Fault::local(
            format!("cannot write relay/host.json: {}", error.kind()),
            "check the home's permissions and free space.",
        )
    })?;
    link.call::<call::TeamReloadHost>(&Nothing {}).await.map(drop)
}

/// Waits for the relay to start, moves the team to it, and returns the pin of the relay's key.
async fn connect(link: &Link<'_>, home: &Path, relay: &RelayUrl) -> Result<Hash, Fault> {
    let until = Instant::now() + START;
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let fault = match messaging_egress::pin_of_pem(
            &std::fs::read(Hosting::certificate(home)).unwrap_or_default(),
        ) {
            Some(key) => match super::relay::set(link, relay.clone(), Some(key)).await {
                Ok(_) => return Ok(key),
                Err(fault) => fault,
            },
            None => Fault::new(Code::RelayUnavailable, "the relay did not start"),
        };
        if fault.code != Code::RelayUnavailable || Instant::now() >= until {
            let log = path_of(&Hosting::log(home));
            return Err(fault.next_if(
                Code::RelayUnavailable,
                format!("check that this computer can reach that address, and see {log}."),
            ));
        }
    }
}
