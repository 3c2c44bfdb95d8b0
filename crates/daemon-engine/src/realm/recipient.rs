//! The addressee of an envelope.

use messaging_core::ids::{Label, MachineId, PersonId, SessionName};

use super::RealmDevice;

/// The session, or the device, that an envelope is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EnvelopeRecipient {
    pub(crate) person: PersonId,
    pub(crate) device: MachineId,
    pub(crate) label: Label,
    pub(crate) agent: Option<SessionName>,
}

impl EnvelopeRecipient {
    /// Creates a recipient for a device, or for a session on it.
    pub(crate) fn of(device: &RealmDevice, agent: Option<SessionName>) -> Self {
        Self {
            person: device.person.clone(),
            device: device.machine,
            label: device.label.clone(),
            agent,
        }
    }
}
