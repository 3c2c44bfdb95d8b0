//! Holds this home's keys and device id, and derives its membership status.
//! Spec: §4, §8.9, §3

use messaging_core::code::{Code, Failure};
use messaging_core::directory::DeviceKind;
use messaging_core::ids::{Label, MachineId, PersonId, RelayUrl};
use messaging_core::time::Ms;
use messaging_ipc::error::{NOT_BOUND, Reason, Refusal};
use messaging_ipc::shapes::DaemonAlarm;

use crate::engine::DaemonEngine;
use crate::identity::{IdentityFile, PrivateKeyScanner};
use crate::pairing::PairingFile;
use crate::realm::{DeviceMembershipSpan, RealmDevice, RealmState};

/// The home's keys, and the device id recorded in its database.
#[derive(Debug, Default)]
pub(crate) struct HomeIdentity {
    /// The private keys, if `identity.json` contains them.
    pub(crate) keys: Option<IdentityFile>,
    /// Finds those keys in outgoing data.
    pub(crate) own_keys: PrivateKeyScanner,
    /// The device that the database belongs to. Set once its keys are stored and the realm lists
    /// it.
    pub(crate) machine: Option<MachineId>,
    /// Keys that await admission to a team, if `pairing.json` contains any.
    pub(crate) pairing: Option<PairingFile>,
}

impl HomeIdentity {
    pub(crate) fn set_keys(&mut self, keys: IdentityFile) {
        self.own_keys = PrivateKeyScanner::of(&keys);
        self.keys = Some(keys);
    }
}

/// This home's membership in its realm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MemberStatus {
    /// In no realm yet.
    Outside,
    /// In a realm, but the private keys are missing, so the device can neither send nor decrypt.
    KeysMissing,
    /// A current member.
    Member,
    /// Removed, according to the verified realm.
    Removed,
}

/// This device as a current member, with its keys.
#[derive(Clone, Copy)]
pub(crate) struct ActiveMember<'e> {
    pub(crate) keys: &'e IdentityFile,
    pub(crate) me: &'e RealmDevice,
    pub(crate) realm: &'e RealmState,
}

/// Queries that need both the home and the realm.
impl DaemonEngine {
    /// Returns this home's membership status.
    pub(crate) fn member_status(&self) -> MemberStatus {
        let Some(machine) = &self.home.machine else { return MemberStatus::Outside };
        if !self.realm.lists_own_device(machine) {
            MemberStatus::Outside
        } else if self.realm.was_removed(machine) {
            MemberStatus::Removed
        } else if self.home.keys.is_none() {
            MemberStatus::KeysMissing
        } else {
            MemberStatus::Member
        }
    }

    /// Returns this device and its keys for signing. Use this where only an error's code matters,
    /// not its message.
    pub(crate) fn signer(&self) -> Result<ActiveMember<'_>, Failure> {
        self.active_member().map_err(|refusal| Failure::new(refusal.as_code(), "identity"))
    }

    /// Returns this device as a current member with its keys.
    ///
    /// Errors: `no_identity` without a realm or without keys, `not_member` or `unknown_device`
    /// after a removal.
    pub(crate) fn active_member(&self) -> Result<ActiveMember<'_>, Refusal> {
        let in_directory = self.realm.directory().is_some();
        let error_message = if in_directory { NOT_BOUND } else { "this device is not in a team" };
        let no_identity_error = || Refusal::new(Code::NoIdentity, error_message);
        match self.member_status() {
            MemberStatus::Outside => Err(no_identity_error()),
            MemberStatus::KeysMissing => Err(Reason::KeysMissing.refusal(Code::NoIdentity)),
            MemberStatus::Removed if in_directory => {
                Err(Reason::Unbound.refusal(Code::UnknownDevice))
            }
            MemberStatus::Removed => Err(Reason::Removed.refusal(Code::NotMember)),
            MemberStatus::Member => {
                let keys = self.home.keys.as_ref().ok_or_else(no_identity_error)?;
                let me = self.realm.device(keys.machine()).ok_or_else(no_identity_error)?;
                Ok(ActiveMember { keys, me, realm: &self.realm })
            }
        }
    }

    /// Returns this device's current entry in the realm, whether or not its keys are present.
    pub(crate) fn own_device(&self) -> Option<&RealmDevice> {
        self.realm.device(self.home.machine.as_ref()?)
    }

    /// Returns this device's id and its person, while it is a current member.
    pub(crate) fn own_device_and_person(&self) -> Option<(MachineId, PersonId)> {
        self.own_device().map(|me| (me.machine, me.person.clone()))
    }

    /// Whether a device, which may have been removed since, has the person's name and was confirmed as theirs.
    pub(crate) fn is_persons_device(&self, name: &PersonId, device: &MachineId) -> bool {
        self.own_device().is_some_and(|own| own.person == *name) && self.realm.is_confirmed(device)
    }

    /// Returns a current or former device of this home's person in the directory. Cost: one scan of
    /// the cached logs.
    pub(crate) fn own_device_span(&self, device: &MachineId) -> Option<DeviceMembershipSpan> {
        let own_person = PersonId::from(&self.realm.directory()?.own_person()?);
        self.realm.device_spans().remove(device).filter(|stay| stay.person == own_person)
    }

    /// Returns the realm's relay: pinned for a directory, from the settings for a team. `None`
    /// without a realm.
    pub(crate) fn relay(&self) -> Option<&RelayUrl> {
        match self.realm.directory() {
            Some(directory) => Some(&directory.client.pins().url),
            None => self.config.relay.as_ref(),
        }
    }

    /// Whether this home is in a personal team: one that has no relay.
    pub(crate) fn is_personal(&self) -> bool {
        self.realm.team_roster().is_some() && self.config.relay.is_none()
    }

    /// Whether a supervising host runs this home. The host binds the device, and no person signs
    /// in. Spec: §8.11
    pub(crate) fn has_host(&self) -> bool {
        self.config.deployment.is_some()
    }

    /// Returns the label and kind with which to bind this device: those from the supervising host
    /// if there is one, else the caller's.
    /// Spec: §8.11 `--label`
    pub(crate) fn label_and_kind(
        &self,
        label: Option<Label>,
        kind: Option<DeviceKind>,
    ) -> (Option<Label>, Option<DeviceKind>) {
        match &self.supervisor {
            Some(host) => host.label_and_kind(),
            None => (label, kind),
        }
    }

    /// Whether `machine` is this device.
    pub(crate) fn is_this_device(&self, machine: &MachineId) -> bool {
        self.home.machine.as_ref() == Some(machine)
    }

    /// Returns when this home was found to be restored from an older backup. The sign of that is a
    /// key that this device itself published but no longer has.
    ///
    /// A rekey by an admin does not indicate a restore. Spec: §8.9 `restored`
    pub(crate) fn restored_at(&self) -> Option<Ms> {
        if let Some(directory) = self.realm.directory() {
            return directory.client.restored_at();
        }
        self.unknown_key_replacement().filter(|(_, by)| self.is_this_device(by)).map(|(at, _)| at)
    }

    /// Whether this home was restored from an older backup.
    pub(crate) fn is_restored(&self) -> bool {
        self.restored_at().is_some()
    }

    /// Whether an admin replaced this device's key, so that it cannot decrypt new envelopes.
    pub(crate) fn is_own_key_revoked(&self) -> bool {
        self.unknown_key_replacement().is_some_and(|(_, by)| !self.is_this_device(&by))
    }

    /// Returns when and by whom this device's key was replaced with one that this home does not
    /// have.
    fn unknown_key_replacement(&self) -> Option<(Ms, MachineId)> {
        let own_device = self.own_device()?;
        let keys = self.home.keys.as_ref()?;
        let rekey_info = self.realm.last_rekey(&own_device.machine)?;
        (!keys.has_private_key(&own_device.enc)).then_some((rekey_info.at, rekey_info.by))
    }
}

/// Returns the most severe alarm about this home's keys. Spec: §8.9
pub(crate) fn alarm(engine: &DaemonEngine) -> Option<DaemonAlarm> {
    if engine.member_status() == MemberStatus::KeysMissing {
        Some(DaemonAlarm::KeysMissing)
    } else if engine.is_restored() {
        Some(DaemonAlarm::Restored)
    } else {
        None
    }
}

/// Spec: §8.2
pub(crate) const RESTORED: &str =
    "This device was restored from an older backup. Run `messaging doctor` before you use it.";

/// Spec: §8.2
pub(crate) const TWO_HISTORIES: &str = "The directory showed two different histories. Confirm new devices with their owners through another channel before you trust them.";
