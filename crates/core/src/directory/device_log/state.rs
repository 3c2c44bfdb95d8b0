//! The state derived from a log: its devices, who vouches for them, and who may change them.
//! Spec: §15.3 "Authority rules"

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::super::token::{Claims, JellyToken, MintedBy};
use super::devices::Devices;
use super::entry::{Authority, DeviceKind, LogEntry, LogOp, UnbindReason};
use super::{LogRules, Logged};
use crate::bounded::Str;
use crate::code::{Code, Failure};
use crate::ids::{Email, Label, MachineId};
use crate::limits::{CLOCK_SKEW_MS, DEVICES_PER_PERSON, LINK_TTL_MS};

/// Who vouches for a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Vouch {
    /// The account service. Such a device may approve and remove others.
    Jelly,
    /// Another device, which approved its link request.
    Device,
}

/// A device that was bound.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct BoundDevice {
    /// The device.
    pub device: MachineId,
    /// The device's name, which need not be unique among the person's devices.
    pub label: Label,
    /// The device's type.
    pub kind: DeviceKind,
    /// Who vouches for the device.
    pub vouch: Vouch,
    /// Whether the device is still bound.
    pub current: bool,
}

/// The person's details from the newest token.
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct Profile {
    /// Their name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<Str<1, 200>>,
    /// Their email address, verified by the issuer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub email: Option<Email>,
}

impl core::fmt::Debug for Profile {
    // Omit the person's name and email address.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Profile")
    }
}

/// The state after the entries so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct State {
    pub(super) devices: Devices,
    pub(super) profile: Option<Profile>,
    /// Pairs of a removed device and its replacement.
    replaced: Vec<(MachineId, MachineId)>,
    /// The ids of sign-in tokens: `spent` has those used by a bind or attest, and `carried` has all
    /// of them.
    spent: BTreeSet<String>,
    carried: BTreeSet<String>,
}

fn require(good: bool, at: &'static str) -> Result<(), Failure> {
    if good { Ok(()) } else { Err(Failure::new(Code::BindingInvalid, at)) }
}

impl State {
    fn is_current(&self, device: &MachineId) -> bool {
        self.devices.find_bound(device).is_some()
    }

    fn is_vouched(&self, device: &MachineId) -> bool {
        self.devices.find_bound(device).is_some_and(|bound| bound.vouch == Vouch::Jelly)
    }

    /// Step 5 of log verification: checks that the signer is authorized to make this entry. The
    /// caller must already have checked its signature and that it extends the chain.
    pub(super) fn check_signer_authority(
        &self,
        entry: &LogEntry,
        epoch_keys: &[MachineId],
    ) -> Result<(), Failure> {
        let device = entry.device();
        let signer = entry.by();
        match entry.op() {
            LogOp::Bind { label, kind } => self.check_bind_authority(entry, label, *kind),
            LogOp::Attest { .. } => {
                require(self.is_current(device), "device")?;
                require(signer == device, "by")?;
                require(matches!(entry.authority(), Authority::Jelly { .. }), "authority")
            }
            LogOp::Unbind { reason } => {
                require(self.is_current(device), "device")?;
                match reason {
                    UnbindReason::Itself => {
                        require(signer == device, "by")?;
                        require(*entry.authority() == Authority::Itself, "authority")
                    }
                    UnbindReason::Removed | UnbindReason::Lost | UnbindReason::Replaced => {
                        require(signer != device && self.is_vouched(signer), "by")?;
                        require(matches!(entry.authority(), Authority::Jelly { .. }), "authority")
                    }
                    UnbindReason::AccountDeleted => {
                        require(*entry.authority() == Authority::Service, "authority")?;
                        require(epoch_keys.contains(signer), "by")
                    }
                }
            }
        }
    }

    fn check_bind_authority(
        &self,
        entry: &LogEntry,
        label: &Label,
        kind: DeviceKind,
    ) -> Result<(), Failure> {
        let device = entry.device();
        let signer = entry.by();
        require(entry.seq().0 > 0 || matches!(entry.authority(), Authority::Jelly { .. }), "seq")?;
        require(self.devices.find_ever_bound(device).is_none(), "device")?;
        if self.devices.current().count() >= DEVICES_PER_PERSON {
            return Err(Failure::new(Code::DeviceLimit, "device"));
        }
        match entry.authority() {
            Authority::Jelly { .. } => require(signer == device, "by"),
            Authority::Device { approver, link } => {
                require(signer == approver && self.is_vouched(approver), "authority.approver")?;
                require(link.is_signed(), "authority.link.sig")?;
                require(link.device == *device, "authority.link.device")?;
                require(link.realm == *entry.realm(), "authority.link.realm")?;
                require(link.label == *label, "authority.link.label")?;
                require(link.kind == kind, "authority.link.kind")?;
                let ts = entry.ts();
                let is_link_fresh =
                    ts.since(link.ts) <= LINK_TTL_MS && ts >= link.ts.minus(CLOCK_SKEW_MS);
                require(is_link_fresh, "authority.link.ts")
            }
            Authority::Service | Authority::Itself => require(false, "authority"),
        }
    }

    /// Step 7 of log verification: checks that a sign-in token is not being reused.
    pub(super) fn check_token_unused(
        &self,
        entry: &LogEntry,
        claims: &Claims,
    ) -> Result<(), Failure> {
        if claims.minted_by() != Some(MintedBy::SignIn) {
            return Ok(());
        }
        // Compare by `jti`, which is the same for every encoding of a token.
        let used_tokens = match entry.op() {
            LogOp::Bind { .. } | LogOp::Attest { .. } => &self.carried,
            LogOp::Unbind { .. } => &self.spent,
        };
        require(!used_tokens.contains(claims.jti.as_str()), "authority.token")
    }

    /// Applies a verified entry.
    pub(super) fn apply_entry(&mut self, logged: &Logged) {
        let entry = &logged.entry;
        match entry.op() {
            LogOp::Bind { label, kind } => self.devices.bind(BoundDevice {
                device: *entry.device(),
                label: label.clone(),
                kind: *kind,
                vouch: match entry.authority() {
                    Authority::Jelly { .. } => Vouch::Jelly,
                    _ => Vouch::Device,
                },
                current: true,
            }),
            LogOp::Attest { label, kind } => {
                if let Some(bound) = self.devices.find_bound_mut(entry.device()) {
                    bound.vouch = Vouch::Jelly;
                    bound.kind = kind.unwrap_or(bound.kind);
                    if let Some(label) = label {
                        bound.label = label.clone();
                    }
                }
            }
            LogOp::Unbind { reason } => {
                self.devices.remove(entry.device());
                if *reason == UnbindReason::Replaced {
                    self.replaced.push((*entry.device(), *entry.by()));
                }
            }
        }
        if let Some(claims) = &logged.claims {
            self.profile = Some(Profile { name: claims.name.clone(), email: claims.email.clone() });
            if claims.minted_by() == Some(MintedBy::SignIn) {
                let jti = String::from(claims.jti.as_str());
                if !matches!(entry.op(), LogOp::Unbind { .. }) {
                    self.spent.insert(jti.clone());
                }
                self.carried.insert(jti);
            }
        }
    }

    pub(super) fn successor(&self, device: &MachineId) -> Option<&BoundDevice> {
        let mut latest_successor = None;
        // A device is removed only once, and only after any device that it replaced. The pairs are
        // therefore already in chain order, and one pass is enough.
        for (old, new) in &self.replaced {
            if old == latest_successor.unwrap_or(device) {
                latest_successor = Some(new);
            }
        }
        self.devices.find_bound(latest_successor?)
    }
}

/// Step 6 of log verification: verifies the token of an entry that the account service authorizes.
pub(super) fn verify_entry_token(
    entry: &LogEntry,
    rules: &LogRules<'_>,
) -> Result<Option<Claims>, Failure> {
    let Authority::Jelly { token } = entry.authority() else {
        return Ok(None);
    };
    // The token must be bound to the signer: the device itself for a bind or attest, and the
    // removing device for an unbind.
    let token = JellyToken::decode(token)?;
    let claims = token.verify(rules.realm, rules.keys, Some(entry.by()), None)?;
    require(claims.person()? == *entry.person(), "authority.token.sub")?;
    require(claims.is_fresh_at(entry.ts()), "authority.token.iat")?;
    Ok(Some(claims.clone()))
}
