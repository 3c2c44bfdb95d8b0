//! The people of a directory and their devices, for its operator.
//! Spec: §15.10

use messaging_core::directory::{Authority, JellyToken, LogEntry};
use messaging_core::ids::{AccountId, Email, HostedPerson, Label, MachineId};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};

use super::access::last_sign_in_time;
use crate::store::blocks::{self, SuspensionSubject};
use crate::store::{devices, logs, persons};

/// A person who was not erased.
#[derive(Clone, Debug)]
pub struct ListedPerson {
    /// Their id in the directory.
    pub person: HostedPerson,
    /// Their id at the account service.
    pub account: Option<AccountId>,
    /// Their address, unless another person has signed in with it since.
    pub email: Option<Email>,
    /// Whether the account service has suspended them.
    pub is_suspended: bool,
    /// Their current devices, oldest first.
    pub devices: Vec<ListedDevice>,
}

/// A current device.
#[derive(Clone, Debug)]
pub struct ListedDevice {
    /// Its id.
    pub device: MachineId,
    /// The name that its owner gave it.
    pub label: Option<Label>,
    /// Its last sign-in. For a device that was approved by another device and never signed in, its
    /// person's last sign-in.
    pub signed_in_at: Ms,
    /// Whether the account service has suspended it.
    pub is_cut_off: bool,
}

/// Lists the people in a directory's database, ordered by email address.
pub fn list_people(rows: &StoreReader<'_>) -> Result<Vec<ListedPerson>, StoreError> {
    let mut people = Vec::new();
    for person in persons::all(rows)? {
        let mut listed_devices = Vec::new();
        for device in devices::ever_bound(rows, &person)? {
            let Some(row) = devices::get(rows, &device)?.filter(|row| row.current) else {
                continue;
            };
            listed_devices.push(ListedDevice {
                device,
                label: row.label,
                signed_in_at: last_sign_in_time(rows, &person, &device)?,
                is_cut_off: blocks::contains_subject(rows, &SuspensionSubject::Device(device))?,
            });
        }
        people.push(ListedPerson {
            account: logs::entries_with_token(rows, &person)?
                .first()
                .and_then(|entry| account_of_entry(entry)),
            email: persons::get(rows, &person)?.and_then(|named| named.email),
            is_suspended: blocks::contains_subject(
                rows,
                &SuspensionSubject::Person(person.clone()),
            )?,
            devices: listed_devices,
            person,
        });
    }
    Ok(people)
}

fn account_of_entry(entry: &str) -> Option<AccountId> {
    let entry = LogEntry::read(&serde_json::from_str(entry).ok()?).ok()?;
    let Authority::Jelly { token } = entry.authority() else { return None };
    Some(JellyToken::decode(token).ok()?.claims().sub.clone())
}
