//! Says what a person in a key directory must allow before mail can reach their agents.
//! Spec: §6.9 "Contact cards"

use messaging_core::ids::Address;
use messaging_ipc::call;
use messaging_ipc::methods::people::OnePerson;
use messaging_ipc::shapes::{Ask, Relation};

use crate::context::DaemonLink;
use crate::input::address::own_person;
use crate::terminal::render::safe_line;

/// Returns the next step, if the owner of the agent at `address` refuses requests as far as this device knows.
pub(crate) async fn missing_grant_remedy(link: &DaemonLink<'_>, address: &str) -> Option<String> {
    let person = Address::parse(address).ok()?.person;
    if !person.is_hosted() {
        return None;
    }

    let detail = link.call::<call::PeopleGet>(&OnePerson { person: person.clone() }).await.ok()?;
    if detail.reach.as_ref()?.can.ask != Ask::No {
        return None;
    }

    let name = link.fetch_display_names(&person).await.typeable_name(&person);
    let own_name = own_email(link).await.unwrap_or_else(|| "YOUR-ADDRESS".to_owned());
    let grant = format!("ask {name} to run `messaging grant set {own_name} --ask request`.");
    Some(match detail.person.relation {
        Relation::Stranger => {
            format!("become a contact with `messaging contact request`, then {grant}")
        }
        _ => grant,
    })
}

async fn own_email(link: &DaemonLink<'_>) -> Option<String> {
    let person = own_person(link).await.ok()?;
    let detail = link.call::<call::PeopleGet>(&OnePerson { person }).await.ok()?;
    Some(safe_line(detail.person.email.as_ref()?.as_untrusted()))
}
