//! The relay's brain: a synchronous state machine over one store, without sockets, clocks or randomness of its own.
//! Spec: §7
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! A shell prepares frames in its connection tasks ([`Preparer`]), puts [`In`]s into a
//! [`Loop`](messaging_store::Loop) of one [`RelayEngine`], and carries out the [`Out`]s that the loop releases after its
//! commit.
//!
//! # Frames and links
//! `prepare` the work that needs no state, `admit` until `hello`, `route` an envelope in, `deliver` it out, `presence`.
//! # Realms
//! `realms` what routing sees; `teams` chains, appends, pages, removals; `directory` the other kind of relay.
//! # Bounds
//! `limits` budgets, `quota` the queue's caps, `buffers` slow sockets, `purge` expiry, [`Config`] what an operator sets.
//! # Store and watch
//! `store` the only SQL, `staged` what waits for a commit, `health`, [`Event`], [`Metrics`].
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
pub use store::{DIRECTORY_RELAY, TEAM_RELAY, first_records};

#[cfg(test)]
mod tests;
pub use standing::Standing;
