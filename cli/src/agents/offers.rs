//! Lists and removes this device's offers, and looks up the people that they are for.
//! Spec: §11 "Offers"

use std::path::Path;

use messaging_core::code::Code;
use messaging_core::ids::SessionName;
use messaging_ipc::call;
use messaging_ipc::methods::offer::RemoveOffer;
use messaging_ipc::methods::people::{OnePerson, PersonDetail};
use messaging_worker::offer::OffersFile;
use serde_json::json;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::input::address::CliRecipient;
use crate::terminal::render::CliOutput;

/// Removes an offer while the daemon is stopped. The daemon cancels its tasks at the next start.
pub(crate) fn remove_stored(home: &std::path::Path, name: &SessionName) -> Result<(), CliError> {
    Ok(OffersFile::change(home, |offers| drop(offers.remove(name)))?)
}

pub(crate) async fn look_up_person(
    link: &DaemonLink<'_>,
    person: &str,
) -> Result<PersonDetail, CliError> {
    let person_params =
        OnePerson { person: CliRecipient::parse(person)?.resolve_person(link).await? };
    link.call::<call::PeopleGet>(&person_params).await
}

/// Removes an offer, cancels its tasks and stops its workers.
pub(crate) async fn remove(context: &CliContext, name: SessionName) -> Result<CliOutput, CliError> {
    let link = context.connect().await?;
    let home = context.home()?;
    // The file changes first, because the call restarts the server, which reads it.
    let was_stored = OffersFile::change(&home, |offers| offers.remove(&name).is_some())?;
    match link.call::<call::OfferRemove>(&RemoveOffer { name: name.clone() }).await {
        Err(fault) if fault.code == Code::NotFound && was_stored => {}
        removed => {
            removed.map_err(|fault| {
                fault.with_remedy_for_code(Code::NotFound, "see `messaging offer list`.")
            })?;
        }
    }
    Ok(CliOutput::new(json!({"removed": name}), format!("removed the offer {name}\n")))
}

/// Lists the names of the home's offers. An unreadable file has none, and runs none.
pub(crate) fn offer_names(home: &Path) -> Vec<SessionName> {
    OffersFile::read(home).unwrap_or_default().offers.into_keys().collect()
}
