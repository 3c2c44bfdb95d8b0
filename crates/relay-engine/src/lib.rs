//! The relay engine: a synchronous state machine over one database, without sockets, clocks or
//! randomness of its own.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! The I/O layer prepares frames in its connection tasks ([`Preparer`]), feeds [`In`]s to a
//! [`Loop`](messaging_store::Loop) that runs one [`RelayEngine`], and carries out the [`Out`]s that
//! the loop releases after its commit.
//!
//! # Frames and links
//! `prepare` does the stateless work, `admit` handles connections until `hello`, `route` accepts
//! envelopes, `deliver` sends them, and `presence` handles presence.
//! # Realms
//! `realms` is routing's view of a realm. `teams` handles roster chains, appends, pages and
//! removals. `directory` implements a relay that serves a key directory instead of teams.
//! # Bounds
//! `limits` has the rate limits, `quota` the queue's caps, `buffers` drops slow sockets, `purge`
//! deletes expired rows, and [`Config`] has the operator's settings.
//! # Store and watch
//! `store` contains all SQL, and `staged` the changes that wait for a commit. `health`, [`Event`]
//! and [`Metrics`] are for monitoring.
#![forbid(unsafe_code)]

mod admit;
mod buffers;
mod config;
mod conns;
mod deliver;
mod directory;
mod engine;
mod events;
mod halt;
mod health;
mod input;
mod limits;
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
mod standing;
mod store;
mod teams;
mod usage;

pub use config::{Config, GenesisPolicy, RelayLimits};
pub use directory::{
    Answer, DirectoryConfig, DirectoryRefused, Documents, EpochPlan, ErasedBy, Errand, FeedAnswer,
    FeedAsk, ListedDevice, ListedPerson, PlannedEpoch, Polled, ServiceKey, WITNESS_LINES,
    WakeAnswer, WakeAsk, WakeOutcome, Why, directory_records, people, witness_lines,
};
pub use engine::{RelayEngine, Ticket};
pub use events::{Event, Field, Level, Place, Slow};
pub use health::Unready;
pub use input::{ConnId, In, Out};
pub use metrics::{COMMIT_BUCKETS_NS, DirectoryGauges, Gauges, Metrics};
pub use prepare::{Prepared, Preparer};
pub use standing::Standing;
pub use store::{DIRECTORY_RELAY, TEAM_RELAY, first_records};
pub use usage::Usage;

#[cfg(test)]
mod tests;
