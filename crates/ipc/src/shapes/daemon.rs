//! The daemon itself: status and health.
//! Spec: §8.2

use messaging_core::ids::{EncKey, Hash, Label, MachineId, PersonId, RelayUrl, TeamName, Ulid};
use messaging_core::roster::Role;
use messaging_core::time::Ms;
use serde::{Deserialize, Serialize};

use super::DeviceStatus;
use super::{Cause, Delay};
use crate::hello::Deployment;
use crate::scalars::{OrNull, True};

/// The daemon's lifecycle state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DaemonState {
    /// Not ready yet.
    Starting,
    /// Ready.
    Running,
    /// Shutting down, and accepting no new work.
    Stopping,
}

/// The kind of realm this home is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RealmKind {
    /// A team with a roster.
    Roster,
    /// A key directory.
    Directory,
    /// None yet.
    None,
}

/// A summary of the realm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RealmSummary {
    /// Its kind.
    pub kind: RealmKind,
    /// Its id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<Hash>,
}

/// This device's identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct IdentityView {
    /// The device.
    pub device: MachineId,
    /// Its person.
    pub person: PersonId,
    /// Its label.
    pub label: Label,
    /// Its public encryption key.
    pub enc: EncKey,
}

/// A summary of the team.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct TeamSummary {
    /// Its id.
    pub id: Hash,
    /// Its name.
    pub name: TeamName,
    /// The sequence number of the newest roster entry.
    pub seq: u64,
    /// The hash of that entry.
    pub hash: Hash,
    /// The number of devices in the team.
    pub members: u64,
    /// This device's role.
    pub role: Role,
    /// Present when the team has several devices, and this is its only admin.
    #[serde(rename = "onlyAdmin", skip_serializing_if = "Option::is_none")]
    pub only_admin: Option<True>,
}

/// The state of the relay connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum RelayState {
    /// Connected and authenticated.
    Connected,
    /// A connection attempt is in progress.
    Connecting,
    /// No relay is configured, or connection attempts have stopped for now.
    Offline,
}

impl DaemonStatus {
    /// Whether the device is in a personal team: one that has no relay, and so is never connected.
    #[must_use]
    pub fn is_personal(&self) -> bool {
        self.team.is_some() && self.relay.url.is_none()
    }

    /// Whether the device has a relay and no connection to it.
    pub fn is_offline(&self) -> bool {
        self.relay.state != RelayState::Connected && !self.is_personal()
    }
}

/// The connection to the relay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RelayView {
    /// Its address.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<RelayUrl>,
    /// The connection state.
    pub state: RelayState,
    /// When that state began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Ms>,
    /// The last error, as a fixed string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error: Option<String>,
    /// The time of the last error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_error_at: Option<Ms>,
}

/// A signed statement of a team history that conflicts with ours.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Divergence {
    /// The signer's device.
    pub device: MachineId,
    /// The signer.
    pub person: PersonId,
    /// The sequence number of the conflicting roster entry.
    pub seq: u64,
    /// Our hash of that entry.
    pub ours: Hash,
    /// The signer's hash of that entry.
    pub theirs: Hash,
    /// When it was seen.
    pub at: Ms,
    /// The envelope that is the evidence.
    pub envelope_id: Ulid,
}

/// An alarm about this home's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DaemonAlarm {
    /// The home was restored from an older backup.
    Restored,
    /// Its key files are gone.
    KeysMissing,
}

/// The scheduled rotation of this device's encryption key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct RotationView {
    /// The rotation period in days. 0 disables rotation.
    pub days: u64,
    /// When the next rotation is due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Ms>,
    /// How many replaced keys are still kept.
    pub retained: u64,
}

/// The daemon's full status.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DaemonStatus {
    /// The daemon's version.
    pub version: String,
    /// The IPC protocol version.
    pub protocol: u64,
    /// The database schema version.
    pub store_schema: u64,
    /// The process id.
    pub pid: u32,
    /// When it started.
    pub started_at: Ms,
    /// The lifecycle state.
    pub state: DaemonState,
    /// Set if the daemon runs under a supervising host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deployment: Option<Deployment>,
    /// The realm.
    pub realm: RealmSummary,
    /// This device's identity. Absent before it is set up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identity: Option<IdentityView>,
    /// The team; roster realms only.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub team: Option<TeamSummary>,
    /// The relay.
    pub relay: RelayView,
    /// The device in a directory realm.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directory: Option<DeviceStatus>,
    /// An alarm about this home's keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alarm: Option<DaemonAlarm>,
    /// When a duplicate instance of this home was detected running with the same keys. Our
    /// extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub twin_since: Option<Ms>,
    /// Set if this device could not be checked against the key directory for two hours. Our
    /// extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unchecked: Option<True>,
    /// Set while the database contains unreadable data. Our extension.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damaged: Option<True>,
    /// Histories that contradict ours.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub divergence: Option<Vec<Divergence>>,
    /// The key rotation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation: Option<RotationView>,
    /// The cause of `relay.lastError`, if waiting does not fix it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_cause: Option<Cause>,
    /// The most serious reason for which the relay defers messages of this device.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delay: Option<Delay>,
    /// How mail to the team's devices is sealed. Absent in a personal team and in a key directory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// Set if an admin replaced this device's encryption key, so that it cannot decrypt new messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key_revoked: Option<True>,
    /// The key exchange of the TLS connection to the relay, such as `X25519MLKEM768`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tls_group: Option<String>,
    /// The route by which the team's devices reach the relay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_route: Option<messaging_core::route::RelayRoute>,
    /// How this device's packets travel on that route. Absent while it is disconnected, and on the relay's host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub route_path: Option<messaging_core::route::RoutePath>,
    /// Set if the judge's command gave no verdict the last time that it ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub judge_failure: Option<JudgeFailure>,
    /// The devices that have yet to connect to the team's new relay, before this one changes the roster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaited_devices: Option<Vec<messaging_core::ids::MachineId>>,
    /// Set while the team's host postpones key rotations. On the host, it names the devices that have yet to connect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation_waits_for: Option<Vec<String>>,
    /// The person whose device says that it hosts the team's relay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub relay_host: Option<messaging_core::ids::PersonId>,
    /// Set if this device hosts the team's relay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hosts_relay: Option<True>,
    /// Set if this device has hosted the team's present relay, whether or not it still does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_hosted_relay: Option<True>,
    /// On a host that waits for members, the restored devices that cannot publish a new key until it stops waiting.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocked_members: Vec<String>,
    /// When the key that a restored device of a team lacks was published.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_key_at: Option<Ms>,
}

/// The key directory's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DirectoryHealth {
    /// The directory responds, or there is no directory.
    Ok,
    /// The connection to the directory is down.
    Unavailable,
    /// It contradicted itself.
    Alarm,
}

/// The most severe alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum HealthAlarm {
    /// This home was restored from an older backup.
    Restored,
    /// Its key files are gone.
    KeysMissing,
    /// The directory contradicted itself.
    Directory,
}

/// A quick health summary, read from memory only. It contains no secrets or counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct DaemonHealth {
    /// The lifecycle state.
    pub state: DaemonState,
    /// The state of the relay connection.
    pub relay: RelayState,
    /// The key directory's health.
    pub directory: DirectoryHealth,
    /// The most severe alarm, or null.
    pub alarm: OrNull<HealthAlarm>,
    /// Whether the outbox is being sent, or an inbox item is waiting for its client.
    pub busy: bool,
    /// The daemon's version.
    pub version: String,
    /// The database schema version.
    pub store_schema: u64,
}

/// Which known devices, this one included, get post-quantum sealing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    /// How many do.
    pub post_quantum: u64,
    /// The others, as `person@label`.
    pub classical: Vec<String>,
    /// Those of the others whose key an admin replaced, so that they can read nothing new.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub revoked: Vec<String>,
    /// The devices whose post-quantum key the directory has not supplied. Nothing is sent to their people.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub withheld: Vec<String>,
    /// Whether the directory's relay says that it cannot store post-quantum keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub relay_is_classical: bool,
    /// Whether this device therefore keeps its post-quantum key, and does not rotate.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rotation_paused: bool,
}

/// The failures of the judge's command since its last verdict, or since the daemon started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct JudgeFailure {
    /// How many messages got no verdict.
    pub count: u64,
    /// How the last run ended, as in the log event `judge.failed`.
    pub outcome: String,
    /// Whether such a message is held or refused. Otherwise it passes.
    pub stops_messages: bool,
}
