//! The relay engine: a synchronous state machine over one database, without sockets, clocks or
//! randomness of its own.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! The I/O layer prepares frames in its connection tasks ([`FramePreparer`]), feeds [`RelayInput`]s to a
//! [`TurnLoop`](messaging_store::TurnLoop) that runs one [`RelayEngine`], and carries out the [`RelayEffect`]s that
//! the loop releases after its commit.
//!
//! # Frames and links
//! `prepare` does the stateless work, `admit` handles connections until `hello`, `route` accepts
//! envelopes, `deliver` sends them, and `presence` handles presence.
//! # Realms
//! `realms` is routing's view of a realm. `teams` handles roster chains, appends, pages and
//! removals. `directory` implements a relay that serves a key directory instead of teams.
//! # Limits
//! `limits` has the rate limits, `quota` the queue's caps, `buffers` drops slow sockets, `purge`
//! deletes expired rows, and [`RelayEngineConfig`] has the operator's settings.
//! # Storage and monitoring
//! `store` contains all SQL, and `staged` the changes that wait for a commit. `health`, [`RelayLogEvent`]
//! and [`RelayEngineCounters`] are for monitoring.
#![forbid(unsafe_code)]

mod admit;
mod buffers;
mod config;
mod conns;
mod deliver;
mod directory;
mod engine;
mod events;
mod frame_error;
mod health;
mod import;
mod input;
mod limits;
mod membership;
mod metrics;
mod prepare;
mod presence;
mod purge;
mod quota;
mod realms;
mod reply;
mod route;
mod settle;
mod signer;
mod staged;
mod store;
mod teams;
mod usage;

pub use config::{GenesisPolicy, RelayEngineConfig, RelayLimits};
pub use directory::{
    AccountFeedRequest, AccountFeedResponse, BackgroundJobResult, DirectoryConfig,
    DirectoryStartError, EpochPlan, ErasureCause, FeedPollOutcome, HostWakeReason, HostWakeRequest,
    HostWakeResponse, ListedDevice, ListedPerson, PlannedEpoch, RelayBackgroundJob, ServiceKey,
    SignInLimit, WITNESS_LINES, WakeOutcome, WellKnownDocuments, directory_records, list_people,
    witness_lines,
};
pub use engine::{RelayEngine, RelayInputTicket};
pub use events::{
    InternalErrorSite, LogFieldValue, RelayLogEvent, RelayLogLevel, SlowSocketReason,
};
pub use health::NotReadyReason;
pub use import::{has_team, import_team, import_team_into};
pub use input::{ConnId, RelayEffect, RelayInput};
pub use membership::DeviceMembership;
pub use metrics::{COMMIT_BUCKETS_NS, DirectoryGauges, RelayEngineCounters, RelayEngineGauges};
pub use prepare::{FramePreparer, PreparedFrame};
pub use store::{DIRECTORY_RELAY, PROBE_BYTES, TEAM_RELAY, initial_meta_records};
pub use usage::LimitUsage;

#[cfg(test)]
mod tests;
