//! Starts the relay that this device hosts for its team.
//! Spec: §7 "TLS", §11

pub(crate) mod address;
pub(crate) mod database;
mod interfaces;
mod options;
pub(crate) mod probe;
mod takeover;

use std::path::Path;
use std::time::{Duration, Instant};

use messaging_core::code::{Code, Failure};
use messaging_core::file::size_text;
use messaging_core::ids::{Hash, RelayUrl};
use messaging_core::roster::Role;
use messaging_core::route::{RelayRoute, Rendezvous};
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::Member;
use messaging_runtime::files::{self, IoResultExt as _};
use messaging_runtime::hosting::{FILE_BYTES, HostedRelayConfig, QUEUE_BYTES};
use serde_json::{Value, json};

use crate::computer::config_file::ConfigFile;
use crate::computer::control::logout;
use crate::computer::tailscale::{self, PendingTailscaleRoute, TailscaleRoute};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::people::team::{self, reach, relay, token};
use crate::terminal::prompt::plan;
use crate::terminal::render::path::display_path;
use crate::terminal::render::{CliOutput, KeyValueList};
use options::HostingOptions;
pub(crate) use options::RelayAddressArgs;

/// How long the relay may take to start.
const START_TIMEOUT: Duration = Duration::from_secs(15);

/// Hosts the relay and puts the team on it, after a plan and a question.
pub(crate) async fn host_relay(
    context: &CliContext,
    link: &DaemonLink<'_>,
    hosting_plan: HostingPlan,
) -> Result<CliOutput, CliError> {
    if hosting_plan.has_changes() && !plan::confirm(context, &hosting_plan.steps()).await? {
        return Ok(CliOutput::declined());
    }

    let is_takeover = hosting_plan.is_takeover;
    let mut report = hosting_plan.apply(context, link).await?;
    if is_takeover {
        report = report.with_note(
            "Next: send that line to the members. You can invite people again once every device \
             has run it or been removed.",
        );
    }
    if let Err(fault) = probe::await_rendezvous(context).await {
        context.print_to_stderr(&format!("Warning: {}. Next: {}\n", fault.message, fault.remedy));
    }
    if is_takeover
        && let Some(command) = report.json.get("command").and_then(Value::as_str)
        && let Err(fault) = takeover::offer_removal(context, link, command).await
    {
        context.print_to_stderr(&format!(
            "Warning: the old host was not removed: {}\n",
            fault.message
        ));
    }
    logout::offer_lingering(context).await;
    Ok(report)
}

/// The plan to host the team's relay on this device.
pub(crate) struct HostingPlan {
    options: HostingOptions,
    /// The settings of the relay that runs here now.
    active_config: Option<HostedRelayConfig>,
    change: Option<HostedRelayChange>,
    has_relay: bool,
    /// Whether another device may have been the host until now.
    pub(crate) is_takeover: bool,
    /// Whether the team has no other device and no open ticket.
    is_alone: bool,
}

/// A change that the members must follow.
enum HostedRelayChange {
    /// The team leaves this relay.
    Address(RelayUrl),
    /// The relay has another key at the same address, as after a restore.
    Key,
    /// The relay's route is replaced or removed.
    Route,
    /// The relay gains a route, and its address keeps working.
    FirstRoute,
}

impl HostingPlan {
    /// Works out the plan, and changes nothing. There is no `link` if the device has no team yet.
    pub(crate) async fn plan(
        context: &CliContext,
        link: Option<&DaemonLink<'_>>,
        args: RelayAddressArgs,
    ) -> Result<Self, CliError> {
        let mut old_relay = None;
        let mut old_route = None;
        let mut is_alone = true;
        if let Some(link) = link {
            require_host(link, &context.home()?).await?;
            let team = team::list(link).await?;
            is_alone = team.members.len() == 1 && team.invites.is_empty();
            let status = link.call::<call::DaemonStatus>(&Nothing {}).await?;
            old_route = status.relay_route;
            old_relay = status.relay.url;
        }

        let home = context.home()?;
        let active_config = HostedRelayConfig::read(&home);
        let last_config =
            active_config.clone().or_else(|| HostedRelayConfig::stopped(&home, old_relay.as_ref()));
        let own_listen_address = active_config.as_ref().map(|old| old.listen);
        let options = args.complete(context, last_config.as_ref(), own_listen_address).await?;

        let old_key = ConfigFile::read(&home)?.get(&["relayKey"])?;
        let keeps_key =
            hosted_relay_pin(&home).is_some_and(|key| old_key == Some(key.as_str().into()));
        let needs_endpoint_key =
            options.rendezvous.is_some() && !HostedRelayConfig::endpoint(&home).key.exists();
        let keeps_route =
            !needs_endpoint_key && own_route(&home, options.rendezvous.clone())? == old_route;
        let keeps_address = |old: &RelayUrl| match &options.address {
            Some(address) => address == old,
            None => reach::has_no_address(old) && (keeps_key || keeps_route),
        };
        let is_takeover =
            old_key.is_some() && !keeps_key && last_config.map(|last| last.relay) != old_relay;
        let has_relay = old_relay.is_some();
        let change = match old_relay {
            Some(old) if !keeps_address(&old) => Some(HostedRelayChange::Address(old)),
            Some(_) if !keeps_key => Some(HostedRelayChange::Key),
            Some(_) if !keeps_route && old_route.is_none() => Some(HostedRelayChange::FirstRoute),
            Some(_) if !keeps_route => Some(HostedRelayChange::Route),
            _ => None,
        };
        Ok(Self { options, active_config, change, has_relay, is_takeover, is_alone })
    }

    /// Whether the plan does more than restart the relay.
    pub(crate) fn has_changes(&self) -> bool {
        let options = &self.options;
        let is_running = self.active_config.as_ref().is_some_and(|active| {
            options.address.as_ref().is_none_or(|address| *address == active.relay)
                && (active.listen, active.funnel, &active.rendezvous)
                    == (options.listen, options.funnel, &options.rendezvous)
        });
        !is_running
            || !self.has_relay
            || self.change.is_some()
            || options.funnel_opening.is_some()
            || options.new_token.is_some()
    }

    /// Whether the members have to run the command in the report.
    pub(crate) const fn affects_members(&self) -> bool {
        self.change.is_some() && !self.is_alone
    }

    /// Describes the planned steps.
    pub(crate) fn steps(&self) -> Vec<String> {
        let options = &self.options;
        let mut steps = match &options.address {
            Some(address) => vec![
                format!("Run a relay that listens on {}, whenever the daemon runs", options.listen),
                format!("Put the team on it, at {address}"),
            ],
            None => {
                vec!["Host the team's relay on this computer, whenever the daemon runs".to_owned()]
            }
        };
        if let Some(rendezvous) = &options.rendezvous {
            steps.extend(reach::consent_lines(rendezvous));
            if options.new_token.is_some() {
                steps.push(
                    "Save the server's access token, and put it into your invitations".to_owned(),
                );
            }
        } else if let Some(warning) =
            options.address.as_ref().and_then(reach::private_address_warning)
        {
            steps.push(format!("{warning}. For people elsewhere, use {}.", reach::ADD_ROUTE));
        }

        steps.push(
            "While this computer sleeps or is off, no message moves between devices".to_owned(),
        );
        steps.push(plan::explanation("Each one waits in its sender's outbox."));
        steps.push(plan::explanation(&format!(
            "The relay may use {} of disk for files, and {} for mail.",
            size_text(FILE_BYTES),
            size_text(QUEUE_BYTES)
        )));
        steps.extend(options.funnel_opening.as_ref().map(PendingTailscaleRoute::describe_step));
        if options.funnel {
            steps.push(
                "Anyone on the internet can connect to the relay; only your team can use it."
                    .to_owned(),
            );
        }

        let change = if self.is_alone { None } else { self.change.as_ref() };
        steps.extend(change.map(|change| match change {
            HostedRelayChange::Address(old) => {
                format!("The team leaves {old}, so every member must move too.")
            }
            HostedRelayChange::Key => {
                "The relay has a new key, which every member must accept.".to_owned()
            }
            HostedRelayChange::Route => {
                "The relay's route changes, so every member who uses it must follow.".to_owned()
            }
            HostedRelayChange::FirstRoute => {
                "Members keep using the address until they choose the route.".to_owned()
            }
        }));
        steps.extend(self.is_takeover.then(|| takeover::WARNING.to_owned()));
        steps
    }

    /// Starts the relay and puts the team on it. A failure restores the earlier settings.
    pub(crate) async fn apply(
        self,
        context: &CliContext,
        link: &DaemonLink<'_>,
    ) -> Result<CliOutput, CliError> {
        let HostingOptions { address, listen, funnel, funnel_opening, rendezvous, new_token } =
            self.options;
        let home = context.home()?;
        let host = require_host(link, &home).await?;
        token::save(context, new_token.as_ref(), rendezvous.as_ref())?;
        let route = own_route(&home, rendezvous.clone())?;
        let relay = match address {
            Some(address) => address,
            None => route.as_ref().ok_or(Failure::invalid("route"))?.relay_url()?,
        };
        let hosting =
            HostedRelayConfig { relay, listen, founder: host.machine, funnel, rendezvous };
        if self.has_relay && host.role == Role::Admin {
            takeover::copy_roster(
                &home,
                &hosting.relay,
                self.is_takeover.then_some(&host.machine),
            )?;
        }

        // Funnel comes first, so that its refusal leaves the team where it is.
        if let Some(opening) = &funnel_opening {
            opening.apply().await?;
        }
        save_and_reload(link, &home, Some(&hosting)).await?;
        let relay_key = match connect(link, &home, &hosting.relay, route.as_ref()).await {
            Ok(key) => key,
            Err(fault) => {
                tailscale::close_route(
                    context,
                    funnel_opening.and(TailscaleRoute::of_relay(&hosting)),
                )
                .await;
                return save_and_reload(link, &home, self.active_config.as_ref())
                    .await
                    .and(Err(fault));
            }
        };
        let abandoned_config = self.active_config.filter(|old| {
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
        Ok(report_hosted_relay(context, &home, &hosting, relay_key, route, self.change))
    }
}

/// Returns the hosted relay's route, after creating its endpoint key if there is none.
fn own_route(home: &Path, rendezvous: Option<Rendezvous>) -> Result<Option<RelayRoute>, CliError> {
    let Some(rendezvous) = rendezvous else { return Ok(None) };
    let endpoint = HostedRelayConfig::endpoint(home);
    let folder = files::folder_of(&endpoint.key);
    files::create_private_folders(folder).with_path("create", folder)?;

    endpoint.route(rendezvous).with_path("use", &endpoint.key).map(Some).map_err(|error| {
        CliError::from(error).with_remedy(
            "restore that file from a backup, or delete it and run this again, which gives the \
             members a new route.",
        )
    })
}

fn report_hosted_relay(
    context: &CliContext,
    home: &Path,
    hosting: &HostedRelayConfig,
    key: Hash,
    route: Option<RelayRoute>,
    change: Option<HostedRelayChange>,
) -> CliOutput {
    let certificate = HostedRelayConfig::certificate(home);
    let mut facts = KeyValueList::default();
    facts.add("Relay", &hosting.relay).add("Key", key);
    facts.add_optional("Route", route.as_ref());
    facts.add("Certificate", display_path(&certificate));

    let mut command = format!("messaging team relay {} --key {key}", hosting.relay);
    if let Some(route) = route.as_ref().map(RelayRoute::to_string) {
        // PowerShell splits a word at a comma, and zsh takes brackets for a pattern.
        let quote = if route.contains([',', '[']) { "\"" } else { "" };
        command += &format!(" --route {quote}{route}{quote}");
    }

    let mut text = facts.render(&context.screen);
    if let Some(change) = change {
        let instruction = match change {
            HostedRelayChange::Address(_) => {
                "Open tickets name the old address. Each member must run"
            }
            HostedRelayChange::Key => "Open tickets name the old key. Each member must run",
            HostedRelayChange::Route => "Open tickets name the old route. Each member must run",
            HostedRelayChange::FirstRoute => "To connect from any network, each member runs",
        };
        text += &format!("{instruction}:\n  {command}\n");
    }

    let document = json!({
        "relay": hosting.relay, "relayKey": key, "route": route, "listen": hosting.listen, "certificate": certificate.to_string_lossy(), "command": command,
    });
    CliOutput::new(document, text)
        .with_note("Next: invite a teammate with `messaging invite NAME`.")
}

/// Returns the pin of the hosted relay's key, once the relay has made one.
fn hosted_relay_pin(home: &Path) -> Option<Hash> {
    messaging_egress::pin_of_pem(&std::fs::read(HostedRelayConfig::certificate(home)).ok()?)
}

/// Returns this device, if it is an admin, created the team, or has hosted before.
async fn require_host(link: &DaemonLink<'_>, home: &Path) -> Result<Member, CliError> {
    if link.is_in_directory().await {
        return Err(CliError::new(
            Code::InvalidState,
            "this device is in a key directory, which has its own relay",
        )
        .with_remedy("use another folder (--home) for a team."));
    }

    let team = team::list(link).await.map_err(|fault| {
        fault.with_remedy_for_code(Code::NoIdentity, "run `messaging init` first.")
    })?;
    let first_added = team.members.iter().map(|member| member.added_at).min();
    let may_host = |member: &Member| {
        member.role == Role::Admin
            || Some(member.added_at) == first_added
            || hosted_relay_pin(home).is_some()
    };
    team.members.into_iter().find(|member| member.own.is_some()).filter(may_host).ok_or_else(|| {
        CliError::new(
            Code::Forbidden,
            "only an admin's device, or the one that created the team, can host it",
        )
        .with_remedy(
            "run this there, or ask an admin to run `messaging team role PERSON@LABEL admin` for \
             this device.",
        )
    })
}

/// Writes the hosting settings, and asks the daemon to reload them.
pub(crate) async fn save_and_reload(
    link: &DaemonLink<'_>,
    home: &Path,
    hosting: Option<&HostedRelayConfig>,
) -> Result<(), CliError> {
    // Call this first, so that a caller who is refused writes nothing.
    link.call::<call::TeamReloadHost>(&Nothing {}).await?;
    HostedRelayConfig::write(home, hosting).with_path("write", home.join("relay/host.json"))?;
    link.call::<call::TeamReloadHost>(&Nothing {}).await.map(drop)
}

/// Waits for the relay to start, moves the team to it, and returns the pin of the relay's key.
async fn connect(
    link: &DaemonLink<'_>,
    home: &Path,
    relay: &RelayUrl,
    route: Option<&RelayRoute>,
) -> Result<Hash, CliError> {
    let deadline = Instant::now() + START_TIMEOUT;
    loop {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let fault = match hosted_relay_pin(home) {
            Some(key) => match relay::set(link, relay.clone(), Some(key), route.cloned()).await {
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
