//! Holds the verified persons of a key directory, and which devices are online.
//! Spec: §15.8, §15.9
//!
//! [`DirectoryClient`] does the verification; `membership::key_directory` drives it.

mod history;

use std::collections::BTreeMap;

use messaging_core::directory::{VerifiedPerson, Vouch, email_org, hosted_handle};
use messaging_core::ids::{Hash, HostedPerson, MachineId, PersonId};
use messaging_core::peer_text::PeerText;
use messaging_core::realm::RealmView as _;
use messaging_core::roster::Role;
use messaging_core::time::{Mono, Ms};
use messaging_directory_client::{AlarmKind, BindingState, DirectoryClient, DirectoryPins};
use messaging_store::{StoreError, StoreReader};

use super::{RealmAuthority, RealmDevice, RealmState, VerifiedProfile};
use crate::store::key_directory as stored;
use crate::turn::ctx::TurnContext;

/// A key directory.
#[derive(Debug)]
pub(crate) struct DirectoryRealmState {
    pub(crate) client: DirectoryClient,
    /// Until when each device's last presence shows that it is online.
    online_until: BTreeMap<MachineId, Mono>,
    /// Whether the client has been driven since it was opened. Until then it has no work scheduled.
    pub(crate) begun: bool,
    /// Whether records were written that may not be committed yet. If so, a failed write reloads
    /// everything.
    pub(crate) unsaved: bool,
}

/// Operations of a directory realm. They do nothing in other realms.
impl RealmState {
    /// Loads a directory realm from the database.
    pub(crate) fn of_directory(
        view: &StoreReader<'_>,
        pins: DirectoryPins,
        now: Ms,
    ) -> Result<Self, StoreError> {
        let client = DirectoryClient::open(pins, stored::load(view)?, now)
            .map_err(|_| StoreError::Corrupt)?;
        let directory = DirectoryRealmState {
            client,
            online_until: BTreeMap::new(),
            begun: false,
            unsaved: false,
        };
        let mut realm = Self::default();
        for device in directory.devices() {
            realm.devices.insert(device.machine, device);
        }
        realm.authority = RealmAuthority::Directory(Box::new(directory));
        Ok(realm)
    }

    /// Returns the directory, if this is a directory realm.
    pub(crate) fn directory(&self) -> Option<&DirectoryRealmState> {
        match &self.authority {
            RealmAuthority::Directory(directory) => Some(directory),
            RealmAuthority::None | RealmAuthority::Team(_) => None,
        }
    }

    /// Whether this home's keys are being replaced and the client does not know the new ones yet.
    /// They may already be in the key file.
    pub(crate) fn awaits_keys(&self) -> bool {
        let binding = self.directory().map(|directory| directory.client.binding());
        matches!(binding, Some(BindingState::Replacing { has_keys: false, bound: false, .. }))
    }

    /// Whether the directory has not supplied one of a person's post-quantum keys. Nothing is sent to them until it does.
    pub(crate) fn lacks_companion(&self, person: &PersonId) -> bool {
        self.directory().is_some_and(|directory| {
            HostedPerson::parse(person.as_str())
                .is_ok_and(|person| directory.client.lacks_companion(&person))
        })
    }

    /// Whether a rotation would end this device's post-quantum key, because the relay can no longer store one.
    pub(crate) fn would_lose_xwing(&self) -> bool {
        self.directory().is_some_and(|directory| directory.client.would_lose_xwing())
    }

    /// Names a device for the person: `bob@desk` in a team, and `desk of bob@example.org` in a directory.
    pub(crate) fn describe_device(&self, device: &RealmDevice) -> String {
        match self.profile(&device.person).email {
            Some(email) => format!("{} of {}", device.label, email.one_line(254)),
            None => format!("{}@{}", device.person, device.label),
        }
    }

    /// Returns the directory mutably, to drive its client.
    pub(crate) fn directory_mut(&mut self) -> Option<&mut DirectoryRealmState> {
        match &mut self.authority {
            RealmAuthority::Directory(directory) => Some(directory),
            RealmAuthority::None | RealmAuthority::Team(_) => None,
        }
    }

    /// Applies a person's current record. Returns the added and the removed devices.
    pub(crate) fn apply_person(
        &mut self,
        person: &HostedPerson,
    ) -> (Vec<MachineId>, Vec<RealmDevice>) {
        let RealmAuthority::Directory(directory) = &self.authority else {
            return (Vec::new(), Vec::new());
        };
        let now: BTreeMap<MachineId, RealmDevice> =
            directory.devices_of(person).map(|device| (device.machine, device)).collect();
        let id = PersonId::from(person);
        let removed_devices: Vec<RealmDevice> = self
            .devices
            .values()
            .filter(|device| device.person == id && !now.contains_key(&device.machine))
            .cloned()
            .collect();
        for device in &removed_devices {
            self.devices.remove(&device.machine);
        }
        let mut added_devices = Vec::new();
        for (machine, device) in now {
            if self.devices.insert(machine, device).is_none() {
                added_devices.push(machine);
            }
        }
        (added_devices, removed_devices)
    }
}

/// The queries that every kind of realm supports.
impl DirectoryRealmState {
    /// Records that a device's presence arrived `age_ms` ago.
    pub(crate) fn mark_online(&mut self, device: MachineId, age_ms: u64, now: Mono) {
        self.forget_silent(now);
        if let Some(remaining_ms) = ONLINE_MS.checked_sub(age_ms) {
            self.online_until.insert(device, now.plus(remaining_ms));
        }
    }

    /// Forgets devices whose last presence is too old to count as online.
    pub(crate) fn forget_silent(&mut self, now: Mono) {
        self.online_until.retain(|_, until| now <= *until);
    }

    pub(super) fn is_online(&self, machine: &MachineId) -> bool {
        self.online_until.contains_key(machine)
    }

    fn devices(&self) -> impl Iterator<Item = RealmDevice> {
        let persons = self.client.view().into_iter().flat_map(|view| view.persons());
        persons.flat_map(|(person, held)| devices(&self.client, person, held))
    }

    fn devices_of(&self, person: &HostedPerson) -> impl Iterator<Item = RealmDevice> {
        let held = self.verified_person(person);
        held.into_iter().flat_map(move |held| devices(&self.client, held.log.person(), held))
    }

    /// Returns the verified record of a person who was not erased.
    pub(crate) fn verified_person(&self, person: &HostedPerson) -> Option<&VerifiedPerson> {
        self.client.view()?.person(person)
    }

    /// Whether the directory showed two histories. Nothing new is accepted from it then.
    pub(crate) fn has_contradicted_itself(&self) -> bool {
        self.client.alarm().is_some_and(|alarm| alarm.kind == AlarmKind::Directory)
    }

    /// Whether the account service vouches for this home's device, which lets it remove its
    /// person's other devices.
    pub(crate) fn is_vouched(&self) -> bool {
        matches!(self.client.binding(), BindingState::Bound(bound) if bound.vouch == Some(Vouch::Jelly))
    }

    /// Whether a person has ever had a device and was not erased.
    pub(super) fn knows_person(&self, person: &PersonId) -> bool {
        self.cached_person(person).is_some_and(|held| held.log.head().is_some())
    }

    /// Lists the known persons.
    pub(super) fn people(&self) -> impl Iterator<Item = PersonId> {
        let persons = self.client.view().into_iter().flat_map(|view| view.persons());
        persons.filter(|(_, held)| held.log.head().is_some()).map(|(person, _)| person.into())
    }

    /// Whether a person was looked up, even if they turned out absent or erased.
    pub(crate) fn has_read(&self, person: &HostedPerson) -> bool {
        self.verified_person(person).is_some() || self.client.is_erased(person)
    }

    /// Whether the directory proved that a person was erased.
    pub(super) fn is_erased(&self, person: &PersonId) -> bool {
        HostedPerson::parse(person.as_str()).is_ok_and(|person| self.client.is_erased(&person))
    }

    /// Returns this home's person, once one of its devices has been bound.
    pub(crate) fn own_person(&self) -> Option<HostedPerson> {
        self.client.person().cloned()
    }

    /// Whether the directory lists this home's device, or its predecessor while the new key is
    /// uncommitted.
    pub(super) fn lists_own_device(&self, machine: &MachineId) -> bool {
        let is_own = self.client.device() == Some(machine);
        let is_known = match self.client.binding() {
            BindingState::Bound(_)
            | BindingState::Removed { .. }
            | BindingState::Replacing { .. } => true,
            BindingState::Unbound | BindingState::Binding { .. } => false,
        };
        is_own && is_known
    }

    /// Whether a device was removed.
    pub(super) fn was_removed(&self, machine: &MachineId) -> bool {
        if let (BindingState::Removed { .. }, Some(own)) =
            (self.client.binding(), self.client.device())
            && own == machine
        {
            return true;
        }
        let persons = self.client.view().into_iter().flat_map(|view| view.persons());
        persons.filter_map(|(_, held)| held.log.ever_bound(machine)).any(|bound| !bound.current)
    }

    /// Returns a person's organisation, as verified by the directory.
    pub(super) fn org(&self, person: &PersonId) -> Option<String> {
        let email = self.cached_person(person)?.log.profile()?.email.as_ref()?;
        email_org(email, self.client.pins().org_domains.iter().map(String::as_str))
    }

    /// Returns a person's names from the newest token in their log.
    pub(super) fn profile(&self, person: &PersonId) -> VerifiedProfile {
        let Some(token_profile) = self.cached_person(person).and_then(|held| held.log.profile())
        else {
            return VerifiedProfile::default();
        };
        VerifiedProfile {
            name: token_profile.name.as_ref().map(|name| PeerText::new(name.as_str())),
            handle: token_profile
                .email
                .as_ref()
                .map(|email| PeerText::new(hosted_handle(email).as_str())),
            email: token_profile
                .email
                .as_ref()
                .map(|email| PeerText::new(email.normalized().as_str())),
            org: self.org(person).map(PeerText::new),
        }
    }

    /// Returns when a device's current key was published.
    pub(super) fn key_published_at(&self, device: &RealmDevice) -> Option<Ms> {
        self.cached_person(&device.person)?.keys.get(&device.machine).map(|statement| statement.ts)
    }

    fn cached_person(&self, person: &PersonId) -> Option<&VerifiedPerson> {
        self.verified_person(&HostedPerson::parse(person.as_str()).ok()?)
    }

    /// Returns the device that replaced a removed one.
    pub(super) fn successor(&self, device: &MachineId) -> Option<MachineId> {
        self.client.view()?.successor(device)
    }
}

/// Returns a person's current devices. A device without a key is omitted. Spec: §15.9
fn devices<'a>(
    client: &'a DirectoryClient,
    person: &'a HostedPerson,
    held: &'a VerifiedPerson,
) -> impl Iterator<Item = RealmDevice> + 'a {
    held.log.current_devices().into_iter().filter_map(move |bound| {
        let statement = held.keys.get(&bound.device)?;
        Some(RealmDevice {
            xwing: client.xwing_key(person, &bound.device).cloned(),
            is_marked: statement.seq.is_marked(),
            machine: bound.device,
            enc: statement.enc,
            person: person.into(),
            label: bound.label.clone(),
            role: Role::Member,
        })
    })
}

/// How long a device counts as online after a presence, in ms. Spec: §15.9 "Online"
pub(crate) const ONLINE_MS: u64 = 150_000;

/// A directory lookup that an envelope needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RequiredLookup {
    /// A person's devices: the sender is unknown here, or may have replaced another device.
    Person(HostedPerson),
    /// The relation of the sender's tree head to this device's.
    Anchor(u64, Hash),
}

/// Records an exchange with a person. If very many persons are known, the directory client watches
/// and caches only those with the most recent exchanges. This takes effect at the client's next
/// step.
pub(crate) fn note_contact(realm: &mut RealmState, cx: &TurnContext<'_, '_>, person: &PersonId) {
    if let Some(directory) = realm.directory_mut()
        && let Ok(person) = HostedPerson::parse(person.as_str())
    {
        directory.client.record_contact(&person, cx.wall());
    }
}

/// Marks a device as online, because its presence arrived.
pub(crate) fn note_presence(
    realm: &mut RealmState,
    cx: &TurnContext<'_, '_>,
    device: MachineId,
    arrived_at: Ms,
) {
    let now = cx.mono();
    if let Some(directory) = realm.directory_mut() {
        directory.mark_online(device, cx.wall().since(arrived_at), now);
    }
}
