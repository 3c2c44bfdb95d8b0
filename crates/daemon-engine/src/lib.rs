//! The daemon's brain, synchronous: what arrives goes in, what is to be done comes out.
//!
//! The engine knows nothing of sockets, files, threads, clocks or randomness sources: they are lent, or asked for by a wish
//! and answered by an input. A whole daemon runs inside a test as a [`Loop`](messaging_store::Loop) over a store in memory.
//!
//! # The machine
//! [`DaemonEngine`] is started from a store and a [`Boot`]; [`In`] and [`Out`] list everything that can happen and be wished.
//! # The link to the relay
//! `link` (the conversation), `realm` (who the devices are, whichever kind of realm says so; in `realm/team` the roster and
//! its alarms), `appends` (entries of this machine), `inbound` (what arrives, in §5's order), `outbound` and `outbox` (what is
//! said), `receipts` and `stages` (how far things came), `tasks` (work between agents, each side's record), `ancestry` (how much
//! one beginning may set off), `consent` (what the person lets in), `presence`.
//! # The clients
//! `chats` (the person's lines and channels), `consent` (what the person takes), `notices` (what they are told), `ipc` and
//! `subscriptions` (connections, keys, events), `handlers` (one file per noun), `flows` (calls that wait), `sessions`,
//! `news` (what an agent has not been told),
//! `wake` (a client that is away), `addresses` (whom an address names), `dealings` and `archive` (what agents exchanged), `views` (rows
//! as clients see them).
//! # The home
//! [`config`], [`identity`], [`pairing`], `home` (which machine this is, and in which realm), `rotation` (its encryption key over
//! time), `lifecycle`, `timers`, `snapshot` (a copy for a backup), [`repair`] (what was saved of a damaged store), `trouble` (a
//! failing store), `status`.
//! # The home in a key directory
//! `key_directory` drives the client of the realm, a crate of its own, and answers the calls that wait for it: in `joining` a home
//! comes in, in `login` a person signs in, in `replacing` it gets new keys, in `finding` persons are looked for, in `parked` calls
//! wait until they were read, in `waking` its host's wake ticket is renewed. `realm/directory` is what was verified, `host` a
//! supervising host: its grants and its tickets.
//! # The record
//! `store` is the only SQL, [`events`] every line of the log.
#![forbid(unsafe_code)]

mod agents;
mod clients;
pub mod config;
mod engine;
pub mod events;
mod handlers;
pub mod identity;
mod inbound;
mod membership;
pub mod pairing;
mod people;
mod process;
mod realm;
mod store;
#[cfg(test)]
mod tests;
mod transport;
mod turn;

pub use agents::wake;
pub use engine::{Boot, DaemonEngine, StartError, Ticket};
pub use realm::host::Host;
pub use realm::repair;
pub use store::LAYOUT;
pub use transport::link::{Cause, TWIN, cause_of};
pub use turn::input::{
    ConnId, Copied, In, Lineage, LinkFault, LinkId, Out, ProcessId, SaveToken, Tier,
};
