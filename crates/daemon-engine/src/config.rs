//! `config.json` as typed settings, read once at start.
//! Spec: §8.5
//!
//! An unknown key is named and left alone, so that a rolled-back daemon starts; a known key with a
//! wrong type or value ends the start, because a setting that is silently ignored is worse than none.

mod file;
mod judge;
mod keys;
mod notify;
mod reader;
mod settings;
#[cfg(test)]
mod tests;
mod wake_commands;

use std::collections::BTreeMap;

use messaging_core::code::Failure;
use messaging_core::ids::{Hash, Label, PersonId, RelayUrl, RosterPerson, SessionName};
use messaging_directory_client::Pins;
use messaging_ipc::hello::Deployment;
use serde_json::{Map, Value, json};

use crate::events::{ConfigKey, Level};
use crate::identity::KeychainChoice;
use reader::Reader;

pub use file::{FileError, parse};
pub use judge::Judge;
pub use notify::Notify;
pub use settings::{SETTINGS, Setting, Values};
pub use wake_commands::WakeCommand;

/// The largest `config.json`, bytes.
pub const CONFIG_BYTES: usize = 65_536;

/// The line and the column, from 1, at which a text stops being JSON. None when it is JSON, be it of a kind that the settings
/// refuse: with a key twice, or a number that not every reader holds.
#[must_use]
pub fn broken_at(text: &[u8]) -> Option<(usize, usize)> {
    let error = serde_json::from_slice::<Value>(text).err()?;
    Some((error.line().max(1), error.column().max(1)))
}

/// Every setting, with the defaults of §8.5 in the place of absent keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The team's relay; written on joining.
    pub relay: Option<RelayUrl>,
    /// `relayKey`: the only key to accept from that relay.
    pub relay_key: Option<Hash>,
    /// This machine's person; written on joining.
    pub person: Option<RosterPerson>,
    /// This machine's label; written on joining.
    pub label: Option<Label>,
    /// The team's id; written on joining, so that a device can recover without its database.
    pub team_id: Option<Hash>,
    /// The directory realm that this home is in for good; one with a relay and a person of its own is in none.
    pub realm: Option<Pins>,
    /// Who runs the daemon in the person's place; then always in a directory realm.
    pub deployment: Option<Deployment>,
    /// What one sender machine may hold here.
    pub quota: Quota,
    /// Which of a session's words presence tells others.
    pub share: Share,
    /// Whether a sleeping client may be woken over its host.
    pub wake_bridge: bool,
    /// What wakes the client of a session, by the session's name: the machine's person named it.
    pub wake_commands: BTreeMap<SessionName, WakeCommand>,
    /// Whether content that looks like a credential is refused.
    pub refuse_secrets: bool,
    /// How many messages agents of this machine may send on one beginning with no person's act between; `None` is no bound.
    pub causal_limit: Option<u64>,
    /// `workers.max`: how many workers may run at once.
    pub max_workers: u64,
    /// `approvals.waitSeconds`: how long an agent without a terminal waits for an answer to a permission prompt.
    pub approval_wait_seconds: u64,
    /// `collisions`: what happens before an agent changes another's uncommitted work.
    pub collisions: Collisions,
    /// `files.maxBytes`: the largest file that is sent.
    pub max_file_bytes: u64,
    /// `files.localBytes`: the most that the home keeps of stored files.
    pub local_file_bytes: u64,
    /// The judge of mail to and from other persons; `None` turns it off.
    pub judge: Option<Judge>,
    /// How the person is notified.
    pub notify: Notify,
    /// `scp.serve`: the protocol of the SCP server that the daemon runs.
    pub scp: Option<String>,
    /// The limits on mail between this daemon's own sessions.
    pub local: LocalLimits,
    /// How long finished things are kept.
    pub retention: Retention,
    /// Days between encryption-key rotations; `None` turns them off.
    pub rotate_enc_days: Option<u16>,
    /// The keychain for a new identity's private keys; `None` keeps them in `identity.json`.
    pub keychain: Option<KeychainChoice>,
    /// The group whose members may open the agent socket.
    pub agent_group: Option<u32>,
    /// The log level.
    pub log_level: Level,
}

/// What happens before an agent changes another's uncommitted work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collisions {
    /// The call is refused once.
    Stop,
    /// The call runs, and both agents are told.
    Tell,
    /// Nothing is recorded or checked.
    Off,
}

/// The inbox items and bytes held from one sender machine; `None` is no cap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// Items.
    pub items: Option<u64>,
    /// Bytes of opened payload.
    pub bytes: Option<u64>,
}

impl Quota {
    /// Whether one more message of `size` bytes exceeds it, given the count and the size of those that are stored.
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
        Config::default().local
    }
}

/// The words about a session that presence carries; none by default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share {
    /// The repository's name.
    pub repo: bool,
    /// The branch's name.
    pub branch: bool,
    /// What the session is doing.
    pub doing: bool,
}

/// Days before the sweep deletes finished rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// Read inbox items, acknowledged notices.
    pub read_days: u16,
    /// Unread items whose session is gone.
    pub orphaned_days: u16,
    /// Settled sent rows.
    pub sent_days: u16,
    /// Whether what agents sent is kept with its record, for the person.
    pub sent_text: bool,
    /// Ended tasks.
    pub task_days: u16,
    /// Chat lines.
    pub transcript_days: u16,
}

impl Default for Config {
    fn default() -> Self {
        Reader::new(&json!({})).config()
    }
}

impl Config {
    /// Reads the settings of a parsed `config.json` and names the keys it does not know.
    ///
    /// Errors: `invalid_request`, naming the key.
    pub fn read(value: &Value) -> Result<(Config, Vec<ConfigKey>), Failure> {
        let members = value.as_object().ok_or(Failure::invalid("not an object"))?;
        let reader = Reader::new(value);
        let config = reader.config();
        reader.finish().map(|()| (config, keys::unknown(members)))
    }

    /// Sets the three values that create, join and claim write, and keeps everything else of the
    /// file as it stands, keys of other releases included.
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

    /// Sets or removes the relay's pin, and keeps everything else of the file.
    #[must_use]
    pub fn with_relay_key(mut file: Map<String, Value>, key: Option<Hash>) -> Map<String, Value> {
        file.remove("relayKey");
        file.extend(key.map(|key| ("relayKey".to_owned(), json!(key))));
        file
    }

    /// Sets the names of a personal team, which has no relay.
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

    /// Sets the team's id, and keeps everything else of the file.
    #[must_use]
    pub fn with_team(file: &Map<String, Value>, team: &Hash) -> Map<String, Value> {
        let mut file = file.clone();
        file.insert("teamId".into(), team.to_string().into());
        file
    }

    /// Every key that this version reads, as a dotted path.
    pub const KEYS: &[&str] = settings::KEYS;

    /// Puts a home into a directory realm, and keeps everything else of the file as it stands. A home's realm never changes:
    /// the caller has seen that there is none.
    #[must_use]
    pub fn with_realm(file: &Map<String, Value>, realm: &Pins) -> Map<String, Value> {
        let mut file = file.clone();
        file.insert("realm".into(), realm.to_value());
        file
    }

    /// Gives a home to a supervising host: from then on no daemon serves it without the host's key. Everything else of the
    /// file is kept.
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
