//! The account service of a key directory: it signs people in at an OpenID Connect provider, and issues binding tokens.
//! Spec: §15.2, §15.9
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! [`IssuerService`] implements the routes that daemons and directories call. It has no socket or clock
//! of its own, and the development issuer uses it too. [`IssuerServer`] adds the sign-in page, the
//! provider and the database.
#![forbid(unsafe_code)]

mod answer;
mod assertion;
mod browser_sessions;
mod feed;
pub mod http;
mod keys;
mod oidc;
mod pages;
mod records;
mod server;
mod service;
mod sign_in;

pub use answer::{IssuerResponseBody, IssuerServiceRequest, IssuerServiceResponse};
pub use assertion::ClientAssertionVerifier;
pub use feed::AccountEventFeed;
pub use keys::{KeyRecord, SigningKeyHistory, TokenSigner};
pub use oidc::ProviderSettings;
pub use records::{IssuerAccount, IssuerDatabase};
pub use server::{IssuerConfig, IssuerServer};
pub use service::{CLIENT, IssuerRouteOutcome, IssuerService};
pub use sign_in::{DeviceSignIn, PendingSignIns};
