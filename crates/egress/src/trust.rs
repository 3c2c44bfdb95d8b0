//! The certificates that verify servers, and the explicit choice of TLS provider.
//! Spec: §7 "TLS"

use std::path::{Path, PathBuf};
use std::sync::Arc;

use messaging_core::ids::Hash;
use messaging_tls::{classical_provider, provider};
use rustls::pki_types::CertificateDer;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use rustls_native_certs::{load_certs_from_paths, load_native_certs};
use tokio::sync::OnceCell;

use crate::pin::PinVerifier;

/// The trusted certificates: the system's, or those in a given file and folder. They are loaded on
/// first use, and a failed load is retried on the next use. Clones share the loaded certificates.
#[derive(Clone, Debug, Default)]
pub struct TlsTrustStore {
    file: Option<PathBuf>,
    folder: Option<PathBuf>,
    pin: Option<Hash>,
    is_classical: bool,
    config: Arc<OnceCell<Arc<ClientConfig>>>,
}

/// Why no TLS client configuration could be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrustStoreError {
    /// No trusted certificates were found.
    NoRoots,
    /// The TLS library failed to initialize.
    Tls,
}

impl TlsTrustStore {
    /// Trusts the certificates in `file` and `folder`. Without either, trusts the system's, or
    /// those that `SSL_CERT_FILE` and `SSL_CERT_DIR` name.
    #[must_use]
    pub fn of(file: Option<PathBuf>, folder: Option<PathBuf>) -> Self {
        Self { file, folder, ..Self::default() }
    }

    /// Returns a `TlsTrustStore` that accepts only the key with this pin, or a clone of `self` if there is
    /// no pin.
    #[must_use]
    pub fn with_optional_pin(&self, pin: Option<Hash>) -> Self {
        Self { pin: pin.or(self.pin), ..self.clone() }
    }

    /// Returns a `TlsTrustStore` whose clients offer the post-quantum key exchange, as by default, or only the classical ones.
    #[must_use]
    pub fn with_post_quantum(&self, is_offered: bool) -> Self {
        Self { is_classical: !is_offered, config: Arc::default(), ..self.clone() }
    }

    /// Whether clients offer the post-quantum key exchange.
    #[must_use]
    pub fn is_post_quantum(&self) -> bool {
        !self.is_classical
    }

    /// Reads the trusted certificates, for a library that makes its own configuration.
    #[must_use]
    pub fn read_certificates(&self) -> Vec<CertificateDer<'static>> {
        certificates(self.file.as_deref(), self.folder.as_deref())
    }

    /// Returns the TLS client configuration.
    ///
    /// Errors: [`TrustStoreError`].
    pub async fn config(&self) -> Result<Arc<ClientConfig>, TrustStoreError> {
        if let Some(pin) = self.pin {
            let algorithms = provider().signature_verification_algorithms;
            let builder = builder(self.is_classical)?
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(PinVerifier { pin, algorithms }));
            return Ok(Arc::new(builder.with_no_client_auth()));
        }
        let load = || load(self.file.clone(), self.folder.clone(), self.is_classical);
        self.config.get_or_try_init(load).await.cloned()
    }
}

/// Loads the certificates. `folders` is a list, as in `PATH`.
fn certificates(file: Option<&Path>, folders: Option<&Path>) -> Vec<CertificateDer<'static>> {
    if file.is_none() && folders.is_none() {
        return load_native_certs().certs;
    }

    let mut loaded_certs = load_certs_from_paths(file, None).certs;
    for folder in folders.into_iter().flat_map(std::env::split_paths) {
        loaded_certs.extend(load_certs_from_paths(None, Some(&folder)).certs);
    }
    loaded_certs
}

async fn load(
    file: Option<PathBuf>,
    folder: Option<PathBuf>,
    is_classical: bool,
) -> Result<Arc<ClientConfig>, TrustStoreError> {
    let roots = tokio::task::spawn_blocking(move || {
        let mut roots = RootCertStore::empty();
        let loaded_certs = certificates(file.as_deref(), folder.as_deref());
        roots.add_parsable_certificates(loaded_certs);
        roots
    })
    .await
    .map_err(|_| TrustStoreError::NoRoots)?;
    if roots.is_empty() {
        return Err(TrustStoreError::NoRoots);
    }
    Ok(Arc::new(builder(is_classical)?.with_root_certificates(roots).with_no_client_auth()))
}

/// Sets the crypto provider explicitly, because a process-wide default would depend on which crate
/// sets it first.
fn builder(
    is_classical: bool,
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, TrustStoreError> {
    let provider = if is_classical { classical_provider() } else { provider() };
    let builder = ClientConfig::builder_with_provider(Arc::new(provider));
    builder.with_safe_default_protocol_versions().map_err(|_| TrustStoreError::Tls)
}
