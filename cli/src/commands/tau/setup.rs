//! `messaging tau init`, `status` and `set`.

use std::path::PathBuf;
use std::time::Duration;

use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_tau_hub::settings::{TauMailWaitMode, TauSettings};
use messaging_tau_hub::status::{TauHubFetchState, TauHubStatus};
use messaging_tau_hub::{TauEnvironment, TauNode};
use serde_json::{Value, json};

use crate::context::CliContext;
use crate::error::CliError;
use crate::mail::mailbox::CliMailbox;
use crate::terminal::render::{CliOutput, KeyValueList};

const NO_SPINE: &str = "No spine is set up, or its token is missing. Run `messaging tau init \
                        --name NAME --spine URL --token-file FILE`.";

#[derive(Debug, clap::Args)]
pub(crate) struct TauInitArgs {
    /// Display name on your card, up to 80 characters
    #[arg(long, value_name = "NAME")]
    name: String,
    /// URL of your spine
    #[arg(long, value_name = "URL")]
    spine: Option<String>,
    /// File that holds the spine's HUB_TOKEN
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// Use the keys in this identity.json instead of new ones
    #[arg(long, value_name = "FILE")]
    import: Option<PathBuf>,
    /// Replace a card with other keys at the spine; its waiting mail and its contacts are lost
    #[arg(long)]
    replace: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TauSetArgs {
    /// Name of the setting
    #[arg(value_name = "KEY")]
    key: String,
    /// New value
    #[arg(value_name = "VALUE", allow_hyphen_values = true)]
    value: String,
}

impl TauInitArgs {
    /// Runs `tau init`. Saves the settings for a spine (the public mailbox server) only after it
    /// has accepted this tau's card, so a typo cannot break a working setup.
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let mut requested_settings = TauSettings::default();
        requested_settings.set("name", &self.name)?;
        let node = super::open_existing_node(context)?.map_or_else(
            || Ok::<_, CliError>(TauNode::create(&context.home()?, TauEnvironment::read())?),
            Ok,
        )?;

        let spine = node.spine_client(self.spine.as_deref(), self.token_file.as_deref())?;
        if spine.is_none() && self.token_file.is_some() {
            return Err(CliError::usage("--token-file needs a spine", "add --spine URL."));
        }
        // Check the card before storing new keys, because stored keys would prevent a later
        // --import.
        if !self.replace
            && let Some(spine) = &spine
        {
            context
                .with_progress("reading the card", node.check_card(spine, self.import.as_deref()))
                .await?;
        }

        let identity_created = node.ensure_identity(self.import.as_deref())?;
        let identity = node.find_identity()?.ok_or_else(TauNode::not_set_up_error)?;
        match &spine {
            Some(spine) => drop(
                context
                    .with_progress(
                        "publishing the card",
                        spine.publish_card(&node, &requested_settings.name, &identity),
                    )
                    .await?,
            ),
            None => context.print_note(NO_SPINE),
        }
        node.save(&requested_settings.name, spine.as_ref())?;
        if self.import.is_some() && !identity_created {
            context.print_to_stderr(
                "This messaging folder already has tau keys, so --import was not used.\n",
            );
        }
        reload_hub(context, &node).await?;

        let (mut json, mut facts) = describe_identity(&node)?;
        json["created"] = identity_created.into();
        facts.add(
            "Keys",
            if identity_created {
                "saved in tau/identity.json in messaging's folder; keep a backup"
            } else {
                "unchanged"
            },
        );
        Ok(CliOutput::new(json, facts.render(&context.screen)))
    }
}

impl TauSetArgs {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let node = super::open(context)?;
        let key = self.key.trim().to_ascii_lowercase().replace('-', "_");
        let settings = json!(node.change_settings(|settings| settings.set(&key, &self.value))?);
        // Only these settings need a reload. The hub rereads the others for each envelope.
        if matches!(key.as_str(), "enabled" | "name" | "link" | "poll_timeout_seconds") {
            reload_hub(context, &node).await?;
        }
        let text = format!("{key} = {}\n", context.format_json(&settings[&key], false));
        Ok(CliOutput::new(settings, text))
    }
}

pub(super) fn status(context: &CliContext) -> Result<CliOutput, CliError> {
    let Some(node) = super::open_existing_node(context)? else {
        let json = json!({"configured": false, "address": null, "name": null, "signKey": null, "boxKey": null, "outbox": 0, "hub": TauHubStatus::default()});
        return Ok(CliOutput::new(
            json,
            "Tau is not set up. Run `messaging tau init --name NAME`.\n",
        ));
    };
    let (mut json, mut facts) = describe_identity(&node)?;
    let hub = TauHubStatus::read(&node)?;
    let outbox_count = node.outbox_count()?;
    let configured = !json["signKey"].is_null()
        && node.spine_client(None, None).is_ok_and(|spine| spine.is_some());
    facts.add(
        "Hub",
        match (hub.state, hub.link) {
            (TauHubFetchState::Stopped, _) if !node.settings()?.enabled => {
                "turned off; `messaging tau set enabled true` starts it"
            }
            (TauHubFetchState::Stopped, _) => "stopped; `messaging daemon start` starts it",
            (TauHubFetchState::Failed, _) => "failed",
            (TauHubFetchState::Polling, Some(TauMailWaitMode::Poll)) => {
                "waiting for mail by long poll"
            }
            (TauHubFetchState::Polling, _) => "waiting for mail on the doorbell",
        },
    );
    facts.add_optional("Last error", hub.last_error.as_ref()).add("Outbox", outbox_count);
    json["configured"] = configured.into();
    json["outbox"] = outbox_count.into();
    json["hub"] = json!(hub);
    let report = CliOutput::new(json, facts.render(&context.screen));
    Ok(if configured { report } else { report.with_note(NO_SPINE) })
}

/// Returns this tau's address, name and public keys.
fn describe_identity(node: &TauNode) -> Result<(Value, KeyValueList), CliError> {
    let keys =
        node.find_identity()?.map(|identity| (identity.sign_key(), identity.box_key())).unzip();
    let json = json!({"address": node.find_address()?, "name": node.settings()?.name, "signKey": keys.0, "boxKey": keys.1});
    let mut facts = KeyValueList::default();
    for (label, key) in
        [("Address", "address"), ("Name", "name"), ("Sign key", "signKey"), ("Box key", "boxKey")]
    {
        facts.add_optional(label, json[key].as_str());
    }
    Ok((json, facts))
}

/// Opens the person's mailbox, asks the daemon to restart or stop the hub, and waits briefly for
/// that.
async fn reload_hub(context: &CliContext, node: &TauNode) -> Result<(), CliError> {
    let is_enabled = node.settings()?.enabled;
    let link = match context.connect().await {
        Err(fault) if fault.is_daemon_unavailable() => {
            if is_enabled {
                context.print_note(
                    "The daemon is not running, so no mail arrives yet. Run `messaging daemon \
                     start`.",
                );
            }
            return Ok(());
        }
        link => link?,
    };
    CliMailbox::of(context, None)?.open(&link).await?;
    let previous_pid = TauHubStatus::read(node)?.pid;
    link.call::<call::TauReload>(&Nothing {}).await?;
    for _ in 0..100 {
        let pid = TauHubStatus::read(node)?.pid;
        if if is_enabled { pid.is_some() && pid != previous_pid } else { pid.is_none() } {
            break;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}
