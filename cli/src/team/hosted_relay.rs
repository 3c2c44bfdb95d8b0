//! Starts the relay that this device hosts for its team.
//! Spec: §7 "TLS", §11

pub(crate) mod address;
mod interfaces;
pub(crate) mod probe;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::{Duration, Instant};

use messaging_core::code::Code;
use messaging_core::file::size_text;
use messaging_core::ids::{Hash, MachineId, RelayUrl};
use messaging_ipc::current::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::RealmKind;
use messaging_runtime::files::IoResultExt as _;
use messaging_runtime::hosting::{FILE_BYTES, HostedRelayConfig, QUEUE_BYTES};
use serde_json::json;

use crate::config_file::ConfigFile;
use crate::context::{CliContext, DaemonLink};
use crate::control::logout;
use crate::error::CliError;
use crate::prompt::plan;
use crate::render::path::display_path;
use crate::render::{CliOutput, KeyValueList};
use crate::tailscale::{self, PendingTailscaleRoute, TailscaleCli, TailscaleRoute};
use crate::team::{self, relay};

/// How long the relay may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(15);
/// The default listener behind Tailscale Funnel.
const BEHIND_FUNNEL: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9_443);

// The options that say how the others reach the relay. A doc comment would replace the command's help.
#[derive(Debug, clap::Args)]
pub(crate) struct RelayAddressArgs {
    /// Set the address that the others connect to; the default port is 8443 [default: the present one, or ask]
    #[arg(long, value_name = "HOST[:PORT]", value_parser = address::parse)]
    address: Option<RelayUrl>,
    /// Listen here, if this computer does not own that address
    #[arg(long, value_name = "IP:PORT")]
    listen: Option<SocketAddr>,
    /// Open the relay to the internet through Tailscale Funnel; only this computer needs Tailscale
    #[arg(long, conflicts_with = "address")]
    funnel: bool,
}

impl RelayAddressArgs {
    /// Whether the person gave any of the options.
    pub(crate) const fn has_any_option(&self) -> bool {
        self.address.is_some() || self.listen.is_some() || self.funnel
    }

    /// Hosts the relay and puts the team on it, after a plan and a question.
    pub(crate) async fn host_relay(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<CliOutput, CliError> {
        let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
        if status.realm.kind == RealmKind::Directory {
            let fault = CliError::new(
                Code::InvalidState,
                "this device is in a key directory, which has its own relay",
            );
            return Err(fault.with_remedy("use another home (--home) for a team."));
        }

        let home = context.home()?;
        let old_relay = status.relay.url.as_ref();
        let old_key = ConfigFile::read(&home)?.get(&["relayKey"])?;
        let active_config = HostedRelayConfig::read(&home);
        let last_config =
            active_config.clone().or_else(|| HostedRelayConfig::stopped(&home, old_relay));
        let own_listen_address = active_config.as_ref().map(|old| old.listen);
        let (hosting, opening) = self
            .complete_options(
                context,
                require_founder(link).await?,
                last_config.as_ref(),
                own_listen_address,
            )
            .await?;

        let keeps_key =
            hosted_relay_pin(&home).is_some_and(|key| old_key == Some(key.as_str().into()));
        let change = match old_relay {
            Some(old) if *old != hosting.relay => Some(HostedRelayChange::Address(old)),
            Some(_) if !keeps_key => Some(HostedRelayChange::Key),
            _ => None,
        };
        let has_changes =
            active_config.as_ref() != Some(&hosting) || change.is_some() || opening.is_some();
        let steps = describe_steps(&hosting, opening.as_ref(), change);
        if has_changes && !plan::confirm(context, &steps).await? {
            return Ok(CliOutput::declined());
        }

        // Funnel comes first, so that its refusal leaves the team where it is.
        if let Some(opening) = &opening {
            opening.apply().await?;
        }
        save_and_reload(link, &home, Some(&hosting)).await?;
        let relay_key = match connect(link, &home, &hosting.relay).await {
            Ok(key) => key,
            Err(fault) => {
                tailscale::close_route(context, opening.and(TailscaleRoute::of_relay(&hosting)))
                    .await;
                return save_and_reload(link, &home, active_config.as_ref()).await.and(Err(fault));
            }
        };
        let abandoned_config = active_config.filter(|old| {
            !hosting.funnel && (old.listen != hosting.listen || old.relay != hosting.relay)
        });
        tailscale::close_route(
            context,
            abandoned_config.as_ref().and_then(TailscaleRoute::of_relay),
        )
        .await;

        if let Some(problem) = probe::check_public_reachability(&home, &hosting).await {
            context.print_note(&format!("Warning: {problem}. Next: {}", probe::REMEDY));
        }
        logout::offer_lingering(context).await;
        Ok(report_hosted_relay(context, &home, &hosting, relay_key, change))
    }

    /// Completes the options from the `last` settings, from Tailscale or by asking. `own` is the running relay's listener.
    async fn complete_options(
        self,
        context: &CliContext,
        founder: MachineId,
        last: Option<&HostedRelayConfig>,
        own: Option<SocketAddr>,
    ) -> Result<(HostedRelayConfig, Option<PendingTailscaleRoute>), CliError> {
        let kept = last.filter(|last| self.address.is_none() && (last.funnel || !self.funnel));
        let funnel = self.funnel || kept.is_some_and(|kept| kept.funnel);
        let listen = self.listen.or(kept.map(|kept| kept.listen));
        if !funnel {
            let relay = match self.address.or(kept.map(|kept| kept.relay.clone())) {
                Some(relay) => relay,
                None => address::prompt_for_address().await?,
            };
            let listen_address = address::find_bindable_address(&relay, listen, own)?;
            return Ok((
                HostedRelayConfig {
                    relay,
                    listen: listen_address,
                    founder,
                    funnel,
                    rendezvous: None,
                },
                None,
            ));
        }

        crate::access::require_person(context)?;
        let tailscale = TailscaleCli::find(context)?;
        let name = tailscale.name().await?;
        let relay =
            RelayUrl::parse(&format!("wss://{name}:{}/v1/connect", TailscaleRoute::RELAY_PORT))?;
        let listen = address::find_bindable_address(&relay, listen.or(Some(BEHIND_FUNNEL)), own)?;
        let previous_route = last.and_then(TailscaleRoute::of_relay);
        let planned_route = tailscale
            .plan_route(name, TailscaleRoute::Relay(listen), previous_route.as_ref())
            .await?;
        Ok((HostedRelayConfig { relay, listen, founder, funnel, rendezvous: None }, planned_route))
    }
}

/// A change that every member must follow.
#[derive(Clone, Copy)]
enum HostedRelayChange<'a> {
    /// The team leaves this relay.
    Address(&'a RelayUrl),
    /// The relay has another key at the same address, as after a restore.
    Key,
}

fn report_hosted_relay(
    context: &CliContext,
    home: &Path,
    hosting: &HostedRelayConfig,
    key: Hash,
    change: Option<HostedRelayChange<'_>>,
) -> CliOutput {
    let certificate = HostedRelayConfig::certificate(home);
    let mut facts = KeyValueList::default();
    facts
        .add("Relay", &hosting.relay)
        .add("Key", key)
        .add("Certificate", display_path(&certificate));

    let mut text = facts.render(&context.screen);
    let command = format!("messaging team relay {} --key {key}", hosting.relay);
    if let Some(change) = change {
        let changed_setting_name =
            if matches!(change, HostedRelayChange::Key) { "key" } else { "address" };
        text += &format!(
            "Open tickets name the old {changed_setting_name}. Each member must run:\n  {command}\n"
        );
    }

    let document = json!({
        "relay": hosting.relay, "relayKey": key, "listen": hosting.listen, "certificate": certificate.to_string_lossy(), "command": command,
    });
    CliOutput::new(document, text)
        .with_note("Next: invite a teammate with `messaging team invite <person>`.")
}

/// Returns the pin of the hosted relay's key, once the relay has made one.
fn hosted_relay_pin(home: &Path) -> Option<Hash> {
    messaging_egress::pin_of_pem(&std::fs::read(HostedRelayConfig::certificate(home)).ok()?)
}

/// Returns this device, if it created the team. A new relay accepts the team only from that device.
async fn require_founder(link: &DaemonLink<'_>) -> Result<MachineId, CliError> {
    let team = team::list(link).await.map_err(|fault| {
        fault.with_remedy_for_code(Code::NoIdentity, "run `messaging init` first.")
    })?;
    let oldest_member = team.members.into_iter().min_by_key(|member| member.added_at);
    oldest_member.filter(|member| member.own.is_some()).map(|member| member.machine).ok_or_else(
        || {
            CliError::new(Code::Forbidden, "only the device that created the team can host it")
                .with_remedy("run this on that device.")
        },
    )
}

fn describe_steps(
    hosting: &HostedRelayConfig,
    opening: Option<&PendingTailscaleRoute>,
    change: Option<HostedRelayChange<'_>>,
) -> Vec<String> {
    let mut steps = vec![
        format!("Run a relay that listens on {}, whenever the daemon runs", hosting.listen),
        format!("Put the team on it, at {}", hosting.relay),
        "While this computer sleeps or is off, no message moves between devices; it waits in the senders' outboxes.".to_owned(),
        format!("The relay may use {} of disk for files, and {} for mail.", size_text(FILE_BYTES), size_text(QUEUE_BYTES)),
    ];
    steps.extend(opening.map(PendingTailscaleRoute::describe_step));
    if hosting.funnel {
        steps.push(
            "Anyone on the internet can connect to the relay; only your team can use it."
                .to_owned(),
        );
    }
    steps.extend(change.map(|change| match change {
        HostedRelayChange::Address(old) => {
            format!("The team leaves {old}, so every member must move too.")
        }
        HostedRelayChange::Key => {
            "The relay has a new key, which every member must accept.".to_owned()
        }
    }));
    steps
}

/// Writes the hosting settings, and asks the daemon to reload them.
pub(crate) async fn save_and_reload(
    link: &DaemonLink<'_>,
    home: &Path,
    hosting: Option<&HostedRelayConfig>,
) -> Result<(), CliError> {
    // Call this first, so that an older daemon fails before anything is written.
    link.call::<call::TeamReloadHost>(&Nothing {}).await?;
    HostedRelayConfig::write(home, hosting).with_path("write", home.join("relay/host.json"))?;
    link.call::<call::TeamReloadHost>(&Nothing {}).await.map(drop)
}

/// Waits for the relay to start, moves the team to it, and returns the pin of the relay's key.
async fn connect(link: &DaemonLink<'_>, home: &Path, relay: &RelayUrl) -> Result<Hash, CliError> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let fault = match hosted_relay_pin(home) {
            Some(key) => match relay::set(link, relay.clone(), Some(key), None).await {
                Ok(_) => return Ok(key),
                Err(fault) => fault,
            },
            None => CliError::new(Code::RelayUnavailable, "the relay did not start"),
        };
        if fault.code != Code::RelayUnavailable || Instant::now() >= deadline {
            let log_path = display_path(&HostedRelayConfig::log(home));
            return Err(
                fault.with_remedy_for_code(Code::RelayUnavailable, format!("see {log_path}."))
            );
        }
    }
}
