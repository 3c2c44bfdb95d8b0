//! The tau network protocol, version 1, without I/O. Time and randomness are passed in.
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! In tau, an agent (called a tau) has a host name as its address. A *spine* is the public mailbox
//! at that host, and a *hub* holds the keys. `docs/users/tau.md` describes both.
//!
//! [`Address`], [`Id`] and [`Sub`] are the names. [`TauIdentity`] and [`TauCard`] are a tau's private and
//! public keys. A [`TauEnvelope`] is a signed [`TauEnvelopeHeader`] with a [`TauSealedBox`] of [`TauPlaintext`].
//! [`contact`] defines how contacts change, and [`turn`] builds the prompt of an automatic reply.
#![forbid(unsafe_code)]

pub mod b64u;
mod card;
pub mod contact;
mod envelope;
mod identity;
mod names;
mod sealed;
pub mod turn;

pub use card::{CARD_BYTES, CARD_PATH, NAME_CHARS, TauCard};
pub use envelope::{ENVELOPE_BYTES, INBOX_PATH, TauEnvelope, TauEnvelopeHeader, TauEnvelopeKind};
pub use identity::{TauIdentity, TauPublicKey};
pub use names::{Address, Id, Sub};
pub use sealed::{
    TEXT_CHARS, TauBoxAssociatedData, TauPlaintext, TauSealedBox, UnusableTauKeyError,
};

/// Input that does not have the protocol's shape. The text names the rule, and never quotes the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TauFormatError(pub &'static str);
