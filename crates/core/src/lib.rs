//! The data types and validation rules of the `messaging/1` protocol.
//!
//! This crate uses no files, sockets, clocks, threads or randomness sources. Callers pass in bytes,
//! the time and random bytes, and get a value or an error code. It is `no_std`, so the compiler
//! enforces this.
//!
//! # Encodings
//! [`json`] parses and decodes strict wire JSON, [`jcs`] canonicalizes it, and [`b64`] handles
//! base64.
//! # Values
//! [`ids`] (names and keys as text), [`version`] (the protocol's name), [`url`] (relay addresses),
//! [`bounded`] (length-limited strings and lists), [`time`] (clock readings), [`bucket`] (rate
//! limits), [`backoff`] (retry delays), [`limits`] (every constant) and [`code`] (error codes).
//! # Keys
//! [`domain`] (signing prefixes), [`keys`] (signatures and key agreement) and [`random`]
//! (caller-supplied randomness).
//! # Trust
//! [`realm`] maps devices to persons, and [`roster`] is a team's membership chain. [`invite`],
//! [`ticket`] and [`relay_auth`] cover joining and authentication. [`directory`] is the other kind
//! of realm: an issuer's persons, their devices, and proofs for both. [`jws`] is the format of the
//! issuer's tokens.
//! # Messages
//! [`envelope`] is the unit of transport, which [`seal`] encrypts and [`verify`] authenticates.
//! [`payload`], [`conv`] and [`meaning`] describe its contents, and [`receipt`] and [`stage`] track
//! its delivery. [`presence`] lists sessions and [`channel`] tracks channel members. [`a2a`] and
//! [`task`] model work, and [`delegation`] and [`consent`] control who may request it.
//! # Hosts
//! [`host_grant`] verifies the grants and tickets that a supervising host signs for a call or a
//! session.
//! # Guards
//! [`secrets`] detects credentials in outgoing text. [`loop_guard`] stops agents from replying to
//! each other forever, using the counter in [`window`]. [`prefilter`] flags suspicious message
//! text, and [`peek`] cleans an agent's prompts and answers so that others can view them without
//! seeing its mail.
//! # For readers elsewhere
//! [`schema`] generates JSON Schemas, [`peer_text`] displays untrusted text safely, and [`input`]
//! parses values as people type and save them. [`search`] makes the spellings of a word equal.
//!
//! # Example
//! Two spellings of one value have the same canonical form, which is what devices sign. The example `seal` encrypts a whole message.
//! ```
//! use messaging_core::{jcs, json};
//!
//! let value = json::parse(br#"{ "to": "bob", "count": 1 }"#, 1_024)?;
//! assert_eq!(jcs::canonical(&value)?.as_str(), r#"{"count":1,"to":"bob"}"#);
//!
//! // Two readers could disagree about a repeated name, so it is refused.
//! assert!(json::parse(br#"{"to": "bob", "to": "eve"}"#, 1_024).is_err());
//! # Ok::<(), messaging_core::code::Failure>(())
//! ```
#![no_std]
#![forbid(unsafe_code)]
#![warn(clippy::indexing_slicing)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod a2a;
pub mod asked;
pub mod b64;
pub mod backoff;
pub mod bounded;
pub mod bucket;
pub mod channel;
pub mod code;
pub mod consent;
pub mod conv;
pub mod delegation;
pub mod directory;
pub mod domain;
pub mod envelope;
pub mod file;
pub mod history;
pub mod host_grant;
pub mod ids;
pub mod input;
pub mod invite;
pub mod jcs;
pub mod json;
pub mod jws;
pub mod keys;
pub mod limits;
pub mod loop_guard;
pub mod meaning;
pub mod output;
pub mod payload;
pub mod peek;
pub mod peer_text;
pub mod prefilter;
pub mod presence;
pub mod random;
pub mod realm;
pub mod receipt;
pub mod relay_auth;
pub mod roster;
pub mod rotation;
pub mod route;
#[cfg(feature = "schema")]
pub mod schema;
pub mod seal;
pub mod search;
pub mod secrets;
pub mod stage;
pub mod task;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod ticket;
pub mod time;
pub mod url;
pub mod verify;
pub mod version;
pub mod window;
pub mod withdrawal;
#[cfg(test)]
mod work;
pub mod xwing;
