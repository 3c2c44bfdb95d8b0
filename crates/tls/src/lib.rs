//! The cryptography of every TLS client and server: `ring`, and a post-quantum key exchange.
//! Spec: §7 "TLS"
//!
//! This crate is internal. Programs should use `messaging-core`, `messaging-wire`, `messaging-ipc` and `messaging-client`.
#![forbid(unsafe_code)]

mod hybrid;

use rustls::crypto::{CryptoProvider, ring};

/// Returns a provider that prefers `X25519MLKEM768`, and also has the classical groups.
#[must_use]
pub fn provider() -> CryptoProvider {
    let mut provider = classical_provider();
    provider.kx_groups.insert(0, &hybrid::X25519MlKem768);
    provider
}

/// Returns a provider with only the classical groups, whose hello fits in one packet.
#[must_use]
pub fn classical_provider() -> CryptoProvider {
    ring::default_provider()
}

#[cfg(test)]
mod tests;
