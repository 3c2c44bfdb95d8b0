//! By which certificates a server is known, and the one TLS provider, named.
//! Spec: §7 "TLS"

use std::path::{Path, PathBuf};
use std::sync::Arc;

use messaging_core::ids::Hash;
use rustls::crypto::ring::default_provider;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use rustls_native_certs::{CertificateResult, load_certs_from_paths, load_native_certs};
use tokio::sync::OnceCell;

use crate::pin::PinVerifier;

/// The system's certificates, or those of a file and a folder in their place. They are read when they are first needed; a
/// reading that failed is tried again at the next need. Clones share what was read.
#[derive(Clone, Debug, Default)]
pub struct Trust {
    file: Option<PathBuf>,
    folder: Option<PathBuf>,
    pin: Option<Hash>,
    config: Arc<OnceCell<Arc<ClientConfig>>>,
}

/// Why nobody can be known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoTrust {
    /// There are no certificates.
    NoRoots,
    /// The TLS library refuses to start.
    Tls,
}

impl Trust {
    /// The system's certificates, unless a file or a folder is named. The default is the system's, or what `SSL_CERT_FILE` and
    /// `SSL_CERT_DIR` name.
    #[must_use]
    pub fn of(file: Option<PathBuf>, folder: Option<PathBuf>) -> Self {
        Self { file, folder, pin: None, config: Arc::default() }
    }

    /// Returns a trust in exactly the key with this pin, or without a pin the same trust.
    #[must_use]
    pub fn or_pinned(&self, pin: Option<Hash>) -> Self {
        if pin.is_some() { Self { pin, ..Self::default() } } else { self.clone() }
    }

    /// What a TLS client is made with.
    ///
    /// Errors: [`NoTrust`].
    pub async fn config(&self) -> Result<Arc<ClientConfig>, NoTrust> {
        if let Some(pin) = self.pin {
            let algorithms = default_provider().signature_verification_algorithms;
            let builder = builder()?
                .dangerous()
                .with_custom_certificate_verifier(Arc::new(PinVerifier { pin, algorithms }));
            return Ok(Arc::new(builder.with_no_client_auth()));
        }
        let load = || load(self.file.clone(), self.folder.clone());
        self.config.get_or_try_init(load).await.cloned()
    }
}

fn certificates(file: Option<&Path>, folder: Option<&Path>) -> CertificateResult {
    if file.is_none() && folder.is_none() {
        load_native_certs()
    } else {
        load_certs_from_paths(file, folder)
    }
}

async fn load(
    file: Option<PathBuf>,
    folder: Option<PathBuf>,
) -> Result<Arc<ClientConfig>, NoTrust> {
    let roots = tokio::task::spawn_blocking(move || {
        let mut roots = RootCertStore::empty();
        let found = certificates(file.as_deref(), folder.as_deref());
        roots.add_parsable_certificates(found.certs);
        roots
    })
    .await
    .map_err(|_| NoTrust::NoRoots)?;
    if roots.is_empty() {
        return Err(NoTrust::NoRoots);
    }
    Ok(Arc::new(builder()?.with_root_certificates(roots).with_no_client_auth()))
}

/// Names the provider, because a process-wide default would depend on which crate sets it first.
fn builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, NoTrust> {
    let builder = ClientConfig::builder_with_provider(Arc::new(default_provider()));
    builder.with_safe_default_protocol_versions().map_err(|_| NoTrust::Tls)
}
