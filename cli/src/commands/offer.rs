//! `messaging offer`.
//! Spec: §11 "Offers"

mod add;

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::methods::offer::OFFER_CLIENT;
use messaging_ipc::methods::people::ListAgents;
use messaging_runtime::exit_with_parent;
use messaging_runtime::home_file::HomeFileError;
use messaging_worker::offer::{self, OfferRequester, OffersFile};
use serde_json::{Value, json};

use crate::agents::offers::{look_up_person, remove};
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::{CliOutput, OutputTable, TableCell};

/// Let your other devices start workers on this one
///
/// An offer is an address. Each task that a listed device sends to it starts a worker here, and the result goes back.
///
/// Examples:
///   messaging offer add tests --harness codex --cwd ~/shop --worktree --from me@laptop
///   messaging offer list
///
/// See also: messaging task send, messaging workers, messaging device approver
#[derive(Debug, clap::Subcommand)]
#[command(verbatim_doc_comment)]
pub(crate) enum OfferCommand {
    Add(add::OfferAddArgs),
    /// List this device's offers
    ///
    /// Examples:
    ///   messaging offer list
    ///   messaging offer list --json
    ///
    /// See also: messaging offer add, messaging workers
    #[command(alias = "ls", verbatim_doc_comment)]
    List,
    /// Remove an offer, cancel its tasks and stop its workers
    ///
    /// Examples:
    ///   messaging offer remove tests
    ///   messaging offer rm tests --json
    ///
    /// See also: messaging offer list
    #[command(alias = "rm", verbatim_doc_comment)]
    Remove {
        /// The offer's name
        #[arg(value_name = "NAME")]
        name: SessionName,
    },
    /// Start the offers' workers; only the daemon runs this
    #[command(hide = true)]
    Serve,
}

impl OfferCommand {
    pub(super) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        match self {
            Self::Add(add) => add.run(context).await,
            Self::List => list(context).await,
            Self::Remove { name } => remove(context, name).await,
            Self::Serve => serve(context).await,
        }
    }
}

impl From<HomeFileError> for CliError {
    fn from(HomeFileError(why): HomeFileError) -> Self {
        Self::local_failure(why, "repair the file, or delete it and add its entries again.")
    }
}

async fn serve(context: &CliContext) -> Result<CliOutput, CliError> {
    if !exit_with_parent::parent_if_asked() {
        return Err(CliError::usage(
            "only the daemon runs this command",
            "see `messaging offer add --help`.",
        ));
    }
    let serve_result = offer::run(&context.home()?, &context.socket_location()?).await;
    serve_result.map_err(|refused| CliError::new(refused.code, refused.message))?;
    Ok(CliOutput::already_printed())
}

async fn list(context: &CliContext) -> Result<CliOutput, CliError> {
    let offers = OffersFile::read_added(&context.home()?)?;
    let link = context.connect().await?;
    let sessions = link.call::<call::AgentsList>(&ListAgents::ALL).await?.agents;
    let empty_message = "This device has no offers. Create one with `messaging offer add`.";
    let mut table =
        OutputTable::new(&["NAME", "HARNESS", "RUNNING", "FROM", "FOLDER"], empty_message);
    let mut offers_json = Vec::new();
    for (name, offer) in &offers.offers {
        let is_live = sessions.iter().any(|session| {
            session.agent == *name
                && session.client.as_ref().is_some_and(|client| client.as_str() == OFFER_CLIENT)
        });
        let running_worker_count =
            sessions.iter().filter(|child| child.parent.as_ref() == Some(name)).count();
        let mut devices = Vec::new();
        for requester in &offer.from {
            let removed_suffix =
                if is_requester_removed(&link, requester).await { " (removed)" } else { "" };
            devices.push(format!("{}{removed_suffix}", requester.name));
        }
        let devices = devices.join(", ");
        table.add_row([
            TableCell::new(name.as_str()),
            TableCell::new(&offer.harness),
            TableCell::new(if is_live {
                format!("{running_worker_count} of {}", offer.max)
            } else {
                "inactive; add it again".to_owned()
            }),
            TableCell::new(if offer.agents { devices + ", with agents" } else { devices }),
            TableCell::new(offer.cwd.to_string_lossy()),
        ]);
        let mut offer_json = offer.to_public_json(name);
        offer_json.extend([
            ("live".to_owned(), Value::from(is_live)),
            ("running".to_owned(), running_worker_count.into()),
        ]);
        offers_json.push(offer_json);
    }
    Ok(CliOutput::new(json!({"offers": offers_json}), table.render(&context.screen)))
}

/// Whether a listed device is known to have left its team or account.
async fn is_requester_removed(link: &DaemonLink<'_>, requester: &OfferRequester) -> bool {
    let (person, _) = requester.name.rsplit_once('@').unwrap_or_default();
    match look_up_person(link, person).await {
        Ok(found) => {
            !found.devices.iter().any(|device| device.current && device.device == requester.device)
        }
        Err(fault) => fault.code == Code::NotFound,
    }
}
