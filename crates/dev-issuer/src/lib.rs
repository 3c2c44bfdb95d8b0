//! An account service for development: it signs tokens for any caller, and fails on demand.
//! Spec: §15.2, §15.9
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
//!
//! It replaces the token issuer of a key directory, so that a directory can run on one machine and
//! tests can simulate every issuer failure. It has no passwords: an account is created on first
//! use. It must never run in production, so the relay and the load generator depend on it only with their feature `dev`.
//!
//! [`AccountService`] is the whole service as a state machine without a socket or a clock: a test
//! under virtual time sends it an [`IssuerServiceRequest`] and reads the [`IssuerServiceResponse`]. [`DevIssuer`] serves it on
//! loopback:
//!
//! ```
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! use messaging_core::keys::SigningKey;
//! use messaging_dev_issuer::DevIssuer;
//!
//! let issuer = DevIssuer::start("https://messaging.example").await.unwrap();
//! let device = *SigningKey::from_seed(&[1; 32]).machine();
//! let token = issuer.host_token("alice", &device).unwrap();
//! issuer.with(|service, _| service.faults.down = true);
//! # drop(token);
//! # });
//! ```
#![forbid(unsafe_code)]

mod faults;
mod pages;
mod serve;
mod service;
mod wake;

pub use faults::{IssuerFaultPlan, TokenSigningKeyChoice};
pub use messaging_issuer::{IssuerResponseBody, IssuerServiceRequest, IssuerServiceResponse};
pub use serve::DevIssuer;
pub use service::{AccountService, DevIssuerSettings, TokenDeniedError};
pub use wake::RecordedWakeRequest;
