//! The successors of results. Each holds its released type, and dereferences to it.
//! Spec: §8.2

use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

use messaging_core::code::Code;
use messaging_core::ids::{SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use serde::{Deserialize, Serialize};

use super::{Cause, Delay};
use crate::results::notice::Counts;
use crate::results::{activity, people};
use crate::scalars::or_null;
use crate::shapes::{self, Activity, LastWords};

macro_rules! grown {
    ($($(#[$meta:meta])* $name:ident($released:ty) adds { $($(#[$new_meta:meta])* $new:ident: $type:ty,)* })*) => {$(
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
        #[serde(rename_all = "camelCase")]
        #[non_exhaustive]
        pub struct $name {
            /// The released members.
            #[serde(flatten)]
            pub released: $released,
            $($(#[$new_meta])* #[serde(default)] pub $new: $type,)*
        }

        impl From<$released> for $name {
            fn from(released: $released) -> Self {
                Self { released, $($new: Default::default(),)* }
            }
        }

        impl Deref for $name {
            type Target = $released;

            fn deref(&self) -> &$released {
                &self.released
            }
        }

        impl DerefMut for $name {
            fn deref_mut(&mut self) -> &mut $released {
                &mut self.released
            }
        }
    )*};
}
pub(super) use grown;

grown! {
    /// One of the person's agents on this device.
    AgentView(people::AgentView) adds {
        /// What it is doing, if one of its hooks has run since the daemon started.
        #[serde(deserialize_with = "or_null")]
        activity: Option<Activity>,
        /// How its last turn ended, if that waits for the person.
        #[serde(skip_serializing_if = "Option::is_none")]
        last_words: Option<LastWords>,
        /// When mail can wake it again, if it has been woken ten times in ten minutes.
        #[serde(skip_serializing_if = "Option::is_none")]
        wakes_resume_at: Option<messaging_core::time::Ms>,
    }

    /// A pending permission prompt.
    Approval(shapes::Approval) adds {
        /// The files that the input names through a symbolic link, with the links resolved.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        real_paths: Vec<PeerText>,
        /// The title of the task, if a worker asks.
        #[serde(skip_serializing_if = "Option::is_none")]
        task_title: Option<PeerText>,
        /// Whether the answer may also allow the worker's later identical calls.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        can_always: bool,
    }

    /// The daemon's full status.
    DaemonStatus(shapes::DaemonStatus) adds {
        /// The cause of `relay.lastError`, if waiting does not fix it.
        #[serde(skip_serializing_if = "Option::is_none")]
        relay_cause: Option<Cause>,
        /// The most serious reason for which the relay defers messages of this device.
        #[serde(skip_serializing_if = "Option::is_none")]
        delay: Option<Delay>,
        /// How mail to the team's devices is sealed. Absent in a personal team and in a key directory.
        #[serde(skip_serializing_if = "Option::is_none")]
        encryption: Option<Encryption>,
        /// Set if an admin replaced this device's encryption key, so that it cannot decrypt new messages.
        #[serde(skip_serializing_if = "Option::is_none")]
        key_revoked: Option<crate::scalars::True>,
        /// The key exchange of the TLS connection to the relay, such as `X25519MLKEM768`.
        #[serde(skip_serializing_if = "Option::is_none")]
        tls_group: Option<String>,
        /// The route by which the team's devices reach the relay.
        #[serde(skip_serializing_if = "Option::is_none")]
        relay_route: Option<messaging_core::route::RelayRoute>,
        /// How this device's packets travel on that route. Absent while it is disconnected, and on the relay's host.
        #[serde(skip_serializing_if = "Option::is_none")]
        route_path: Option<messaging_core::route::RoutePath>,
        /// Set if the judge's command gave no verdict the last time that it ran.
        #[serde(skip_serializing_if = "Option::is_none")]
        judge_failure: Option<JudgeFailure>,
        /// The devices that have yet to connect to the team's new relay, before this one changes the roster.
        #[serde(skip_serializing_if = "Option::is_none")]
        awaited_devices: Option<Vec<messaging_core::ids::MachineId>>,
        /// Set while the team's host postpones key rotations. On the host, it names the devices that have yet to connect.
        #[serde(skip_serializing_if = "Option::is_none")]
        rotation_waits_for: Option<Vec<String>>,
        /// The person whose device says that it hosts the team's relay.
        #[serde(skip_serializing_if = "Option::is_none")]
        relay_host: Option<messaging_core::ids::PersonId>,
        /// Set if this device hosts the team's relay.
        #[serde(skip_serializing_if = "Option::is_none")]
        hosts_relay: Option<crate::scalars::True>,
        /// Set if this device has hosted the team's present relay, whether or not it still does.
        #[serde(skip_serializing_if = "Option::is_none")]
        has_hosted_relay: Option<crate::scalars::True>,
        /// On a host that waits for members, the restored devices that cannot publish a new key until it stops waiting.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        blocked_members: Vec<String>,
        /// When the key that a restored device of a team lacks was published.
        #[serde(skip_serializing_if = "Option::is_none")]
        missing_key_at: Option<messaging_core::time::Ms>,
    }

    /// The whole of a request.
    RequestText(crate::results::request::RequestText) adds {
        /// Up to ten questions that it follows up, oldest first.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        earlier: Vec<crate::answer::EarlierAnswer>,
        /// The harness's id of the conversation that its agent has, or had last.
        #[serde(skip_serializing_if = "Option::is_none")]
        conversation: Option<String>,
        /// For a held message, the part of `text` that an edit replaces.
        #[serde(skip_serializing_if = "Option::is_none")]
        editable: Option<PeerText>,
        /// For a held message, the text of the request that it answers.
        #[serde(skip_serializing_if = "Option::is_none")]
        question: Option<PeerText>,
        /// For a held message, its files. Of a stored one, `text` has only the name and size.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        files: Vec<shapes::Part>,
    }

    /// The outbox status of a message or chat message.
    OutboxState(crate::results::inbox::OutboxState) adds {
        /// The cause of `waiting`, or why the relay will probably defer a pending message.
        #[serde(skip_serializing_if = "Option::is_none")]
        delay: Option<Delay>,
        /// Whether the recipient has approved a held message. Its stage stays `held` until the agent gets it.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        approved: bool,
        /// The recipient, while the message waits for this device's person.
        #[serde(skip_serializing_if = "Option::is_none")]
        held_for: Option<messaging_core::ids::SessionAddress>,
        /// Whether this device refused the message, so that its recipient never got it.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        refused_here: bool,
        /// Whether its only replies are automatic ones, which say that the answer will be late.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        answer_is_late: bool,
        /// Whether its reply only says that the recipient denied it.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        denied: bool,
        /// Whether its sender withdrew it in time. Its stage is then `rejected`, with the code `forbidden`.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        withdrawn: bool,
        /// Whether this device's person discarded it. Its stage is then `rejected`, with the code `declined`.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        discarded: bool,
    }

    /// The result of `approval.ask`.
    Decision(activity::Decision) adds {
        /// The person's answer to each of the prompt's questions.
        #[serde(skip_serializing_if = "Vec::is_empty")]
        answers: Vec<String>,
    }

    /// The result of `worker.report`.
    Reported(crate::results::Done) adds {
        /// The harness's id of the worker's conversation, once a hook has reported it.
        #[serde(skip_serializing_if = "Option::is_none")]
        conversation: Option<String>,
    }

    /// The requests that were answered.
    Answered(crate::results::request::Answered) adds {
        /// Why each allowed request that no agent got was dropped.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        undelivered: BTreeMap<Ulid, Code>,
    }

    /// One notification.
    Notice(shapes::Notice) adds {
        /// What an alert is about, if clients treat it specially.
        #[serde(skip_serializing_if = "Option::is_none")]
        kind: Option<NoticeKind>,
    }
}

/// Which known devices, this one included, get post-quantum sealing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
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

/// What an alert is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NoticeKind {
    /// A browser was paired.
    BrowserPaired,
    /// A restore turned off an approver, a browser or an offer.
    TurnedOff,
    /// A kind from a later version.
    #[serde(other)]
    Unknown,
}

/// The person's agents, most recent first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Agents {
    /// The agents.
    pub agents: Vec<AgentView>,
    /// How many agents `omitFinished` left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
}

/// The result of `worker.list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Workers {
    /// The workers, oldest first.
    pub workers: Vec<shapes::Worker>,
    /// How many older workers `all` left out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub omitted: Option<u64>,
    /// The calls that the person has allowed each of these workers for all its runs.
    #[serde(default, rename = "allowedCalls", skip_serializing_if = "BTreeMap::is_empty")]
    pub allowed_calls: BTreeMap<SessionName, Vec<PeerText>>,
}

/// The activity of running agents. An agent is left out if none of its hooks has run since the
/// daemon started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Activities {
    /// By the agent's name.
    pub activities: BTreeMap<SessionName, Activity>,
    /// The answer of each worker that only background commands keep running.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub answers: BTreeMap<SessionName, PeerText>,
}

/// The result of `approval.list`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Approvals {
    /// The pending prompts, oldest first. If their tool inputs total more than 2 MiB, the newest
    /// are omitted.
    pub approvals: Vec<Approval>,
    /// The latest 256 prompts of this device that were answered or withdrawn, and as many of other devices.
    pub ended: Vec<Ulid>,
    /// Why each ended prompt of another device can no longer be answered here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reasons: BTreeMap<Ulid, String>,
    /// Whether the person is away.
    pub away: bool,
}

/// The unseen notifications, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[non_exhaustive]
pub struct Notices {
    /// The notifications.
    pub notices: Vec<Notice>,
    /// The person's counts.
    pub counts: Counts,
}

/// The failures of the judge's command since its last verdict, or since the daemon started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub struct JudgeFailure {
    /// How many messages got no verdict.
    pub count: u64,
    /// How the last run ended, as in the log event `judge.failed`.
    pub outcome: String,
    /// Whether such a message is held or refused. Otherwise it passes.
    pub stops_messages: bool,
}
