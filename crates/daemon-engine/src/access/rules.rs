//! Gives the access rules a read-only view of the daemon's state.
//! Spec: §6.9 "Enforcement"

use messaging_core::ids::{MachineId, PersonId, SessionName};
use messaging_core::time::Ms;
use messaging_store::{StoreError, StoreReader};

use crate::clients::lineage::MessageCounterpart;
use crate::config::{ComputerTeams, DaemonConfig};
use crate::realm::{EnvelopeRecipient, RealmState};
use crate::store::{presence, sessions};

/// Everything on which a decision may depend.
pub(crate) struct AccessRules<'a> {
    pub(crate) realm: &'a RealmState,
    /// This device.
    pub(crate) machine: Option<&'a MachineId>,
    pub(crate) config: &'a DaemonConfig,
    pub(crate) teams: &'a ComputerTeams,
    pub(crate) view: &'a StoreReader<'a>,
    pub(crate) now: Ms,
}

/// A session of any device, as far as the rules need to know it.
pub(super) struct ListedSession {
    pub(super) is_terminal: bool,
    pub(super) since: Ms,
}

impl AccessRules<'_> {
    /// Returns this device's person, while it is a current member.
    pub(super) fn own_person(&self) -> Option<&PersonId> {
        self.realm.device(self.machine?).map(|device| &device.person)
    }

    pub(crate) fn is_own(&self, person: &PersonId) -> bool {
        self.own_person() == Some(person)
    }

    /// Whether a device has the person's name, and is confirmed as theirs.
    pub(crate) fn is_own_device(&self, device: &MachineId) -> bool {
        self.realm.device(device).is_some_and(|device| self.is_own(&device.person))
            && self.realm.is_confirmed(device)
    }

    /// Whether a device has the person's name, but may be anybody's.
    pub(crate) fn is_unconfirmed_namesake(&self, person: &PersonId, device: &MachineId) -> bool {
        self.is_own(person) && !self.realm.is_confirmed(device)
    }

    pub(super) fn is_this_device(&self, device: &MachineId) -> bool {
        self.machine == Some(device)
    }

    /// Finds a session of this device, or one in another device's presence.
    pub(super) fn find_session(
        &self,
        device: &MachineId,
        name: &SessionName,
    ) -> Result<Option<ListedSession>, StoreError> {
        if self.is_this_device(device) {
            let row = sessions::by_name(self.view, name)?;
            return Ok(row.map(|row| ListedSession { is_terminal: row.is_cli(), since: row.since }));
        }

        let Some(owner) = self.realm.device(device) else { return Ok(None) };
        let rows = presence::of_person(self.view, &owner.person)?;
        let mut listed = rows
            .iter()
            .filter(|row| row.device == *device)
            .flat_map(|row| row.body.sessions.iter());
        Ok(listed.rfind(|session| session.agent == *name).map(|session| ListedSession {
            is_terminal: session.client.as_str() == "cli",
            since: session.since,
        }))
    }

    pub(crate) fn is_terminal(
        &self,
        device: &MachineId,
        name: &SessionName,
    ) -> Result<bool, StoreError> {
        Ok(self.find_session(device, name)?.is_some_and(|session| session.is_terminal))
    }

    /// Classifies a session on another device for a scope check.
    pub(crate) fn classify_remote_session(
        &self,
        other: &EnvelopeRecipient,
    ) -> Result<MessageCounterpart<'static>, StoreError> {
        Ok(match &other.agent {
            _ if !self.is_own(&other.person) || !self.realm.is_confirmed(&other.device) => {
                MessageCounterpart::Other
            }
            Some(name) if self.is_terminal(&other.device, name)? => MessageCounterpart::Person,
            _ => MessageCounterpart::Own,
        })
    }
}
