//! `session.*`: registering an agent's session with the daemon.
//! Spec: §8.2 "session.register"

use messaging_core::ids::{ChannelName, ClientKind, SessionAddress, SessionName};
use messaging_core::limits::{FEATURE_CHARS, FEATURES, PRESENCE_TEXT, TICKET_CHARS};
use serde::{Deserialize, Serialize};

use crate::methods::folders::FolderPlace;
use crate::params::{Params, keyed};
use crate::scalars::{List, Nullable, Printable, Secret, SessionKey, Str};
use crate::shapes::{SessionState, SessionTier};

/// The client kind of a guest.
pub const GUEST_CLIENT: &str = "guest";

/// The context id that marks a guest's mail as a contact request. The person is then notified of a
/// request rather than a message.
pub const CONTACT_REQUEST_CONTEXT: &str = "contact-request";

/// Registers a guest: a session that represents an outside party. Its mail is always guarded and
/// never leaves this device.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RegisterGuest {
    /// The guest's key, made by the client.
    pub key: SessionKey,
    /// The guest's name. A suffix is added if the name is taken.
    pub name: SessionName,
}

impl Params for RegisterGuest {}

/// Says that another agent holds a session's name from now on. Replies to earlier messages, from it
/// or to it, no longer pass a scope.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ResetSession {
    /// The session.
    pub key: SessionKey,
    /// Also ends the session, so that the new holder gets none of its mail.
    #[serde(default)]
    pub end: bool,
}

impl ResetSession {
    /// Returns the parameters.
    #[must_use]
    pub const fn new(key: SessionKey, end: bool) -> Self {
        Self { key, end }
    }
}

/// Registers a new session or resumes an existing one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Register {
    /// The session's key, made by the client.
    pub key: SessionKey,
    /// The kind of client.
    pub agent: ClientKind,
    /// The requested name. Defaults to the agent's kind. A suffix is added if the name is taken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<SessionName>,
    /// How the session receives messages. Defaults to `pull`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tier: Option<SessionTier>,
    /// Idle or busy; `idle` when left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<SessionState>,
    /// The repository it works in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repo: Option<Str<0, PRESENCE_TEXT>>,
    /// The branch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<Str<0, PRESENCE_TEXT>>,
    /// What it is doing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doing: Option<Str<0, PRESENCE_TEXT>>,
    /// The session's capabilities. Defaults to `["tasks"]`, or to none for `cli`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub features: Option<List<Str<1, FEATURE_CHARS>, 0, FEATURES>>,
    /// The host through which the daemon can wake the session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<Host>,
    /// The session ticket of a Jelly host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ticket: Option<Secret<{ 2 * TICKET_CHARS }>>,
    /// The working folder, which never leaves the device. Only a session in the same folder can
    /// take over this session's name and inbox. If omitted, an existing session keeps its folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub folder: Option<HostLocation>,
    /// Where the agent works, which decides whether colleagues see it. The default is `folder`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<FolderPlace>,
    /// Where the conversation in `conversation` or `opens` began. It keeps the team of that folder.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began_in: Option<FolderPlace>,
    /// The channels whose chat messages count as the session's news. If omitted, an existing
    /// session keeps its channels.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channels: Option<List<ChannelName, 0, 256>>,
    /// Whether the harness's hooks show the session its news and call `news.settle`. If so,
    /// receipts are not sent until that call. If omitted, the setting is kept until no client is
    /// attached to the session. `false` also ends the conversation's pending `news.wait` call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hooks: Option<bool>,
    /// The key of another session. Connections attached to that session are attached to this one
    /// too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub beside: Option<SessionKey>,
    /// The harness's id for the conversation. An approval is for one conversation. A worker's first id
    /// is kept for `spawn --resume`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub conversation: Option<Printable<1, 128>>,
    /// The key of a new session's parent. The new session's scope is at most the parent's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub parent: Option<SessionKey>,
    /// Whom a new session may exchange messages with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<crate::shapes::WorkerScope>,
    /// The client for which a proxy, such as the SCP server, registers the session. It counts
    /// only on the admin socket, outside an agent's shell.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proxied: Option<ProxiedClient>,
    /// Whether `conversation` may be a fork of another, and so have the text of any guarded sender.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub forked: bool,
    /// The conversation that a window shows before any hook has run in it. It only chooses the session's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub opens: Option<Printable<1, 128>>,
    /// Says that a model writes through this session, so that its messages to colleagues wait for the person.
    /// No later registration undoes that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<crate::methods::held::ModelRun>,
    /// Whether the client is a headless run, such as `claude -p`. It takes over no window's session, unless a wake command
    /// was just run for that session. For a known key, this counts only together with `conversation` or `opens`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub headless: bool,
    /// Whether a headless run has its folder's name. It then inherits no mail from an earlier headless run either.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub named_after_folder: bool,
}

/// A proxy's client, whose process the daemon cannot see.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct ProxiedClient {
    /// The process that runs the agent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<ProcessRef>,
    /// The process of the agent that started it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_by: Option<ProcessRef>,
    /// The agent's present scope.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scope: Option<crate::shapes::WorkerScope>,
    /// Whether it has rules that only the proxy enforces.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rules: bool,
}

impl Register {
    /// Creates a registration with no optional fields.
    #[must_use]
    pub const fn new(key: SessionKey, agent: ClientKind) -> Self {
        Self {
            key,
            agent,
            name: None,
            tier: None,
            state: None,
            repo: None,
            branch: None,
            doing: None,
            features: None,
            host: None,
            ticket: None,
            folder: None,
            place: None,
            began_in: None,
            channels: None,
            hooks: None,
            beside: None,
            conversation: None,
            parent: None,
            scope: None,
            proxied: None,
            forked: false,
            opens: None,
            model: None,
            headless: false,
            named_after_folder: false,
        }
    }
}

/// The host that can wake a session while no client is attached.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Host {
    /// The kind of host; must equal `agent`.
    pub kind: HostKind,
    /// An absolute path to a directory, other than a drive's root: `/…`, or `C:\…`.
    pub location: HostLocation,
    /// The host's own id of the session.
    #[serde(rename = "sessionID")]
    pub session_id: Printable<1, 128>,
    /// The host's process id.
    pub pid: u32,
}

/// The hosts that can wake a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum HostKind {
    /// OpenCode.
    Opencode,
}

impl HostKind {
    /// The agent kind that a session of this host has.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Opencode => "opencode",
        }
    }
}

/// An absolute directory: a POSIX path, or a drive path below the drive's root; no UNC, no drive-relative path.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
#[cfg_attr(feature = "schema", schemars(inline))]
pub struct HostLocation(String);

impl HostLocation {
    /// Parses a POSIX or drive path of at most 4,096 bytes, without control characters.
    pub fn parse(text: &str) -> Option<Self> {
        let is_drive_path = matches!(text.as_bytes(), [first, b':', b'\\' | b'/', _, ..] if first.is_ascii_alphabetic());
        let is_posix_path = text.starts_with('/');
        let is_valid_text = text.len() <= 4_096 && !text.chars().any(char::is_control);
        ((is_drive_path || is_posix_path) && is_valid_text).then(|| Self(text.to_owned()))
    }

    /// The path.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<'de> Deserialize<'de> for HostLocation {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(from)?)
            .ok_or_else(|| serde::de::Error::custom("an absolute directory"))
    }
}

impl Params for Register {
    fn check(&self) -> Result<(), &'static str> {
        if !self.place.iter().chain(&self.began_in).all(FolderPlace::is_valid) {
            return Err("place");
        }
        match &self.host {
            Some(host) if host.kind.as_str() != self.agent.as_str() => Err("host.kind"),
            _ => Ok(()),
        }
    }

    // `key()` is not overridden, because that would require the key to be bound to this connection
    // already, and registering is what binds it.
}

/// Updates a session's presence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Update {
    /// The session.
    pub key: SessionKey,
    /// Idle or busy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state: Option<SessionState>,
    /// Push or pull.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tier: Option<SessionTier>,
    /// The repository; `null` clears it.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub repo: Nullable<Str<0, PRESENCE_TEXT>>,
    /// The branch; `null` clears it.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub branch: Nullable<Str<0, PRESENCE_TEXT>>,
    /// What it is doing; `null` clears it.
    #[serde(default, skip_serializing_if = "Nullable::is_absent")]
    pub doing: Nullable<Str<0, PRESENCE_TEXT>>,
}

keyed!(ResetSession, Update);

/// Asks whether a process runs in an agent's shell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CheckCaller {
    /// The process's ancestors.
    pub ancestors: List<ProcessRef, 0, 64>,
}

impl Params for CheckCaller {}

/// Evidence of the person that the daemon cannot see by itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ConfirmCaller {
    /// Whether the person has answered a question on the client's terminal, so that what they type there is their own.
    pub answered: bool,
}

impl Params for ConfirmCaller {}

/// A process of this device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ProcessRef {
    /// Its id.
    pub pid: u32,
    /// The start time, as reported by the system's process table.
    pub start: u64,
}

/// The session as it is registered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Registered {
    /// Its key.
    pub key: SessionKey,
    /// Its name, which may have a suffix.
    pub name: SessionName,
    /// Its full address; absent before this device is set up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub address: Option<SessionAddress>,
    /// Whether it took over an offline session's name and inbox.
    pub taken_over: bool,
    /// The number of unread items.
    pub unread: u64,
    /// Whether hooks should record the session's prompts and answers by calling `session.turn`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub peek: bool,
}

/// The result of `caller.check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CheckedCaller {
    /// Whether one of the ancestor processes runs an agent.
    pub agent: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locations_are_absolute_and_below_a_root() {
        for good in ["/", "/home/x", "C:\\x", "d:/x"] {
            assert!(HostLocation::parse(good).is_some(), "{good}");
        }
        for bad in ["", "x", "C:", "C:\\", "C:x", "\\\\host\\share", "/a\nb"] {
            assert!(HostLocation::parse(bad).is_none(), "{bad}");
        }
    }
}
