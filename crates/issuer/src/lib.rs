//! The account service of a key directory: it signs people in at an OpenID Connect provider, and issues binding tokens.
//! Spec: §15.2, §15.9
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! [`Service`] implements the routes that daemons and directories call. It has no socket or clock
//! of its own, and the development issuer uses it too. [`Issuer`] adds the sign-in page, the
//! provider and the database.
#![forbid(unsafe_code)]

mod answer;
mod assertion;
mod feed;
pub mod http;
mod keys;
mod oidc;
mod pages;
mod records;
mod server;
mod service;
mod sign_in;
mod visits;

pub use answer::{Answer, Ask, Body};
pub use assertion::Clients;
pub use feed::Feed;
pub use keys::{KeyChain, KeyRecord, Signer};
pub use oidc::ProviderSettings;
pub use records::{Account, Records};
pub use server::{Config, Issuer};
pub use service::{CLIENT, Outcome, Service};
pub use sign_in::{SignIn, SignIns};
