//! `config.json` as typed settings, read once at start.
//! Spec: §8.5
//!
//! An unknown key is reported and ignored, so that a downgraded daemon still starts. A known key
//! with a wrong type or value aborts startup, because a silently ignored setting is worse than
//! none.

mod file;
mod judge;
mod keys;
mod notify;
mod reader;
mod relay_access;
mod settings;
mod teams;
#[cfg(test)]
mod tests;
mod wake_commands;

use std::collections::BTreeMap;

use messaging_core::code::Failure;
use messaging_core::ids::{Hash, Label, PersonId, RelayUrl, RosterPerson, SessionName};
use messaging_directory_client::DirectoryPins;
use messaging_ipc::hello::Deployment;
use serde_json::{Map, Value, json};

use crate::events::{ConfigKey, DaemonLogLevel};
use crate::identity::KeychainChoice;
use reader::ConfigReader;

pub use self::teams::{ComputerTeams, TeamTableView};
pub use file::{ConfigFileError, parse};
pub use judge::MailJudgeConfig;
pub use notify::NotifyConfig;
pub use relay_access::RelayAccess;
pub use settings::{AllowedSettingValues, SETTINGS, SettingSpec};
pub use wake_commands::WakeCommand;

/// The maximum size of `config.json`, in bytes.
pub const CONFIG_BYTES: usize = 65_536;

/// Returns the 1-based line and column of the first JSON syntax error. Returns `None` for valid
/// JSON, even if the settings would reject it for a duplicate key or a number that not every parser
/// can represent.
#[must_use]
pub fn syntax_error_position(text: &[u8]) -> Option<(usize, usize)> {
    let error = serde_json::from_slice::<Value>(text).err()?;
    Some((error.line().max(1), error.column().max(1)))
}

/// All settings, with the defaults of §8.5 for absent keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DaemonConfig {
    /// The team's relay; written on joining.
    pub relay: Option<RelayUrl>,
    /// `relayKey` and `relayRoute`.
    pub relay_access: RelayAccess,
    /// This device's person; written on joining.
    pub person: Option<RosterPerson>,
    /// This device's label; written on joining.
    pub label: Option<Label>,
    /// The team's id; written on joining, so that a device can recover without its database.
    pub team_id: Option<Hash>,
    /// The directory realm that this home permanently belongs to. A home with its own relay and
    /// person has none.
    pub realm: Option<DirectoryPins>,
    /// The host that runs the daemon on the person's behalf. Requires a directory realm.
    pub deployment: Option<Deployment>,
    /// The inbox quota for each sending device.
    pub quota: InboxQuota,
    /// The session details that presence shares with others.
    pub share: PresenceSharing,
    /// Whether an idle client may be woken through the OpenCode service that hosts it.
    pub wake_bridge: bool,
    /// The commands that the person configured to wake clients, by session name.
    pub wake_commands: BTreeMap<SessionName, WakeCommand>,
    /// Whether content that looks like a credential is refused.
    pub refuse_secrets: bool,
    /// How many messages this device's agents may send in one message chain without human input.
    /// `None` means no limit.
    pub causal_limit: Option<u64>,
    /// `workers.max`: how many workers may run at once.
    pub max_workers: u64,
    /// `approvals.waitSeconds`: how long an agent without a terminal waits for an answer to a permission prompt.
    pub approval_wait_seconds: u64,
    /// `collisions`: what happens before an agent changes another agent's uncommitted work.
    pub collisions: CollisionPolicy,
    /// `window.line`: whether an agent's window names the senders of requests and follow-ups.
    pub shows_window_lines: bool,
    /// `window.form`: whether Claude Code asks about a request in a form.
    pub shows_window_forms: bool,
    /// `files.maxBytes`: the maximum size of a file to send.
    pub max_file_bytes: u64,
    /// `files.localBytes`: the maximum total size of the stored files kept in the home.
    pub local_file_bytes: u64,
    /// `files.keepBytes`: the maximum total size of the chats' small files that the home keeps; 0 keeps none.
    pub keep_file_bytes: u64,
    /// The settings of the judge, which reviews mail to and from other persons. `None` turns it
    /// off.
    pub judge: Option<MailJudgeConfig>,
    /// How the person is notified.
    pub notify: NotifyConfig,
    /// `tls.postQuantum`: whether TLS clients offer the post-quantum key exchange.
    pub tls_post_quantum: bool,
    /// Whether the phone page sends pushes to loopback addresses.
    pub push_local: bool,
    /// `scp.serve`: the protocol of the SCP server that the daemon runs.
    pub scp: Option<String>,
    /// The limits on mail between this daemon's own sessions.
    pub local: LocalLimits,
    /// The retention periods for finished records.
    pub retention: RetentionConfig,
    /// Days between encryption-key rotations; `None` turns them off.
    pub rotate_enc_days: Option<u16>,
    /// The keychain for a new identity's private keys; `None` keeps them in `identity.json`.
    pub keychain: Option<KeychainChoice>,
    /// The group whose members may open the agent socket.
    pub agent_group: Option<u32>,
    /// The log level.
    pub log_level: DaemonLogLevel,
}

/// What happens before an agent changes another agent's uncommitted work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CollisionPolicy {
    /// The call is refused once.
    Stop,
    /// The call runs, and both agents are notified.
    Tell,
    /// Nothing is recorded or checked.
    Off,
}

/// The limits on inbox items and bytes stored from one sending device. `None` means no limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InboxQuota {
    /// The maximum number of items.
    pub items: Option<u64>,
    /// The maximum bytes of decrypted payload.
    pub bytes: Option<u64>,
}

impl InboxQuota {
    /// Whether one more message of `size` bytes would exceed the quota, given the count and total
    /// size of the stored messages.
    pub(crate) fn is_exceeded(self, (items, bytes): (u64, u64), size: u64) -> bool {
        self.items.is_some_and(|most| items >= most)
            || self.bytes.is_some_and(|most| bytes.saturating_add(size) > most)
    }
}

/// The limits on mail between sessions of one daemon; `None` is no limit. Spec: §8.3
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalLimits {
    /// Messages and task requests that one session may send in a minute.
    pub per_minute: Option<u64>,
    /// Messages that one agent may send to one other agent in ten minutes.
    pub per_pair: Option<u64>,
}

impl Default for LocalLimits {
    fn default() -> Self {
        DaemonConfig::default().local
    }
}

/// The session details that presence includes. All are off by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PresenceSharing {
    /// The repository's name.
    pub repo: bool,
    /// The branch's name.
    pub branch: bool,
    /// What the session is doing.
    pub doing: bool,
}

/// Days before the sweep deletes finished rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetentionConfig {
    /// Days for read inbox items and acknowledged notifications.
    pub read_days: u16,
    /// Days for unread items whose session has ended.
    pub orphaned_days: u16,
    /// Days for sent messages whose delivery has finished.
    pub sent_days: u16,
    /// Whether the content of agents' sent messages is stored for the person to read.
    pub sent_text: bool,
    /// Days for ended tasks.
    pub task_days: u16,
    /// Whether received mail lasts as long as chats, because the owner has set no limit for it.
    pub keeps_read: bool,
    /// The same for sent mail.
    pub keeps_sent: bool,
    /// The same for tasks.
    pub keeps_tasks: bool,
    /// Whether `keeps_read` includes the unread items of ended sessions.
    pub keeps_orphaned: bool,
    /// The limit for chat messages.
    pub chats: ChatRetention,
}

/// How long chat messages are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChatRetention {
    /// For this many days.
    Days(u16),
    /// For good.
    Unlimited,
}

impl ChatRetention {
    /// Returns the limit, if there is one.
    #[must_use]
    pub const fn days(self) -> Option<u16> {
        match self {
            Self::Days(days) => Some(days),
            Self::Unlimited => None,
        }
    }
}

impl Default for DaemonConfig {
    fn default() -> Self {
        ConfigReader::new(&json!({})).read_config()
    }
}

impl DaemonConfig {
    /// Reads the settings from a parsed `config.json`, and also returns the unknown keys.
    ///
    /// Errors: `invalid_request`, naming the key.
    pub fn read(value: &Value) -> Result<(DaemonConfig, Vec<ConfigKey>), Failure> {
        let members = value.as_object().ok_or(Failure::invalid("not an object"))?;
        let reader = ConfigReader::new(value);
        let config = reader.read_config();
        reader.finish().map(|()| (config, keys::find_unknown_keys(members)))
    }

    /// Sets the relay, person and label, as the create, join and claim commands do. Preserves the
    /// rest of the file, including keys from other versions.
    #[must_use]
    pub fn with_membership(
        file: &Map<String, Value>,
        relay: &RelayUrl,
        person: &PersonId,
        label: &Label,
    ) -> Map<String, Value> {
        let mut file = Self::with_names(file, person, label);
        file.insert("relay".into(), relay.as_str().into());
        file
    }

    /// Sets the person and label for a personal team, which has no relay.
    #[must_use]
    pub fn with_names(
        file: &Map<String, Value>,
        person: &PersonId,
        label: &Label,
    ) -> Map<String, Value> {
        let mut file = file.clone();
        file.insert("person".into(), person.as_str().into());
        file.insert("label".into(), label.as_str().into());
        file
    }

    /// Sets the team's id, and preserves the rest of the file.
    #[must_use]
    pub fn with_team(file: &Map<String, Value>, team: &Hash) -> Map<String, Value> {
        let mut file = file.clone();
        file.insert("teamId".into(), team.to_string().into());
        file
    }

    /// Every key that this version reads, as a dotted path.
    pub const KEYS: &[&str] = settings::KEYS;

    /// Sets the home's directory realm, and preserves the rest of the file. A home's realm never
    /// changes, so the caller must have checked that none is set.
    #[must_use]
    pub fn with_realm(file: &Map<String, Value>, realm: &DirectoryPins) -> Map<String, Value> {
        let mut file = file.clone();
        file.insert("realm".into(), realm.to_value());
        file
    }

    /// Assigns the home to a supervising host, and preserves the rest of the file. From then on, no
    /// daemon serves the home without the host's key.
    #[must_use]
    pub fn with_deployment(
        file: &Map<String, Value>,
        deployment: Deployment,
    ) -> Map<String, Value> {
        let mut file = file.clone();
        file.insert("deployment".into(), json!(deployment));
        file
    }
}
