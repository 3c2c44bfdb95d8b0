//! `messaging offer`.
//! Spec: §11 "Offers"

mod add;
mod file;
mod result;
mod serve;

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::params::Nothing;
use messaging_ipc::params::offer::{OFFER_CLIENT, RemoveOffer};
use serde_json::{Value, json};

use crate::context::Context;
use crate::fault::Fault;
use crate::render::{Cell, Report, Table};
use file::Offers;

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
pub(crate) enum Offer {
    Add(add::Add),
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

impl Offer {
    pub(super) async fn run(self, context: &Context) -> Result<Report, Fault> {
        match self {
            Self::Add(add) => add.run(context).await,
            Self::List => list(context).await,
            Self::Remove { name } => remove(context, name).await,
            Self::Serve => serve::run(context).await,
        }
    }
}

/// Checks that the home's offers can be read.
pub(super) fn check_file(home: &std::path::Path) -> Result<(), Fault> {
    Offers::read(home).map(drop)
}

async fn list(context: &Context) -> Result<Report, Fault> {
    let offers = Offers::read(&context.home()?)?;
    let sessions = context.connect().await?.call::<call::AgentsList>(&Nothing {}).await?.agents;
    let none = "This device has no offers. Create one with `messaging offer add`.";
    let mut table = Table::new(&["NAME", "HARNESS", "RUNNING", "FROM", "FOLDER"], none);
    let mut listed = Vec::new();
    for (name, offer) in &offers.offers {
        let is_live = sessions.iter().any(|session| {
            session.agent == *name
                && session.client.as_ref().is_some_and(|it| it.as_str() == OFFER_CLIENT)
        });
        let running = sessions.iter().filter(|it| it.parent.as_ref() == Some(name)).count();
        let devices =
            Vec::from_iter(offer.from.iter().map(|device| device.name.as_str())).join(", ");
        table.row([
            Cell::new(name.as_str()),
            Cell::new(&offer.harness),
            Cell::new(match is_live {
                true => format!("{running} of {}", offer.max),
                false => "inactive; add it again".to_owned(),
            }),
            Cell::new(if offer.agents { devices + ", with agents" } else { devices }),
            Cell::new(offer.cwd.to_string_lossy()),
        ]);
        let mut shown = offer.shown(name);
        shown.extend([
            ("live".to_owned(), Value::from(is_live)),
            ("running".to_owned(), running.into()),
        ]);
        listed.push(shown);
    }
    Ok(Report::new(json!({"offers": listed}), table.render(&context.screen)))
}

async fn remove(context: &Context, name: SessionName) -> Result<Report, Fault> {
    let link = context.connect().await?;
    let home = context.home()?;
    // The file changes first, because the call restarts the server, which reads it.
    let was_stored = Offers::change(&home, |offers| offers.remove(&name).is_some())?;
    match link.call::<call::OfferRemove>(&RemoveOffer { name: name.clone() }).await {
        Err(fault) if fault.code == Code::NotFound && was_stored => {}
        removed => {
            removed
                .map_err(|fault| fault.next_if(Code::NotFound, "see `messaging offer list`."))?;
        }
    }
    Ok(Report::new(json!({"removed": name}), format!("removed the offer {name}\n")))
}
