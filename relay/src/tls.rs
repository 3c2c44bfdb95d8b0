//! TLS that the relay terminates itself: the certificate in use, its reload, and the handshake.
//! Spec: §7 "HTTP"

mod error;
mod pem;
mod self_signed;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::{Duration, SystemTime};

use messaging_runtime::log::{JsonLogger, LogSeverity};
use messaging_runtime::stop::HangupSignal;
use rustls::{InconsistentKeys, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

pub use error::TlsError;

/// The PEM files of the relay's certificate and private key. Both may be the same file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate chain, the relay's own certificate first.
    pub cert: PathBuf,
    /// The private key.
    pub key: PathBuf,
}

impl TlsFiles {
    /// Reads both files and checks that the key belongs to the certificate.
    pub(crate) fn load(&self) -> Result<Arc<ServerConfig>, TlsError> {
        let chain = pem::certificates(&pem::read(&self.cert).map_err(TlsError::CertUnreadable)?)?;
        let key = pem::private_key(&pem::read(&self.key).map_err(TlsError::KeyUnreadable)?)?;
        let provider = Arc::new(messaging_tls::provider());
        let mut config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| match error {
                rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                    TlsError::KeyMismatch
                }
                rustls::Error::InvalidCertificate(_) => TlsError::CertInvalid,
                _ => TlsError::KeyInvalid,
            })?;
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Arc::new(config))
    }

    /// Returns when each file last changed. It follows links, which is how certbot and Kubernetes replace a file.
    fn modification_times(&self) -> [Option<SystemTime>; 2] {
        [&self.cert, &self.key].map(|path| path.metadata().and_then(|file| file.modified()).ok())
    }

    /// Returns the file that caused an error.
    pub(crate) fn failing_file(&self, error: TlsError) -> &Path {
        if error.is_about_key() { &self.key } else { &self.cert }
    }

    /// Logs an error with its file, its cause and the remedy.
    pub(crate) fn log(&self, log: &JsonLogger, event: &'static str, error: TlsError) {
        let fields = [
            ("file", self.failing_file(error).display().to_string().into()),
            ("error", error.name().into()),
            ("message", error.to_string().into()),
            ("next", error.remedy().into()),
        ];
        log.write(LogSeverity::Error, event, &fields);
    }
}

/// The certificate that new connections get.
pub(crate) struct ReloadableCertificate {
    files: TlsFiles,
    config: RwLock<Arc<ServerConfig>>,
    /// The files' modification times at the last attempt to load them.
    read_versions: Mutex<[Option<SystemTime>; 2]>,
}

impl ReloadableCertificate {
    pub(crate) fn load(files: &TlsFiles) -> Result<Self, TlsError> {
        let read_versions = Mutex::new(files.modification_times());
        Ok(Self { config: RwLock::new(files.load()?), files: files.clone(), read_versions })
    }

    /// Reloads the files at every signal, and soon after they change. Open connections are not affected.
    pub(crate) async fn keep_current(self: Arc<Self>, mut signal: HangupSignal, log: JsonLogger) {
        loop {
            let is_requested = tokio::time::timeout(CHECK_INTERVAL, signal.next()).await.is_ok();
            let certificate = Arc::clone(&self);
            let log = log.clone();
            let _ =
                tokio::task::spawn_blocking(move || certificate.reload(&log, is_requested)).await;
        }
    }

    /// Loads the files if they have changed, or if that is requested. Keeps the old certificate when they cannot be used.
    fn reload(&self, log: &JsonLogger, is_requested: bool) {
        let versions = self.files.modification_times();
        let mut read_versions = self.read_versions.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(&mut *read_versions, versions) == versions && !is_requested {
            return;
        }

        match self.files.load() {
            Ok(config) => {
                *self.config.write().unwrap_or_else(PoisonError::into_inner) = config;
                log.write(LogSeverity::Info, "tls.reloaded", &[]);
            }
            Err(error) => self.files.log(log, "tls.reload_failed", error),
        }
    }

    /// Performs the server's side of a handshake. The caller limits the time.
    pub(crate) async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let config = Arc::clone(&self.config.read().unwrap_or_else(PoisonError::into_inner));
        TlsAcceptor::from(config).accept(stream).await
    }
}

/// Waits for the peer's first byte and returns whether it starts a TLS handshake.
pub(crate) async fn is_handshake(stream: &TcpStream) -> io::Result<bool> {
    const HANDSHAKE_RECORD: u8 = 22;
    let mut first_byte = [0];
    stream.peek(&mut first_byte).await?;
    Ok(first_byte == [HANDSHAKE_RECORD])
}

/// How often the files are checked for a renewal.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewed_certificate_is_used_without_a_signal_and_a_broken_one_is_not() {
        let folder = tempfile::tempdir().unwrap();
        let files = TlsFiles::default_for_db(&folder.path().join("relay.db"));
        let write = |contents: &str, path: &Path, seconds| {
            std::fs::write(path, contents).unwrap();
            let file = std::fs::File::options().write(true).open(path).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds)).unwrap();
        };
        let renew = |seconds| {
            let issued = rcgen::generate_simple_self_signed(["relay.example".to_owned()]).unwrap();
            write(&issued.cert.pem(), &files.cert, seconds);
            write(&issued.signing_key.serialize_pem(), &files.key, seconds);
        };
        renew(1);
        let certificate = ReloadableCertificate::load(&files).unwrap();
        let log = JsonLogger::stderr(LogSeverity::Error);
        let is_replaced_at_next_check = || {
            let before = Arc::clone(&certificate.config.read().unwrap());
            certificate.reload(&log, false);
            !Arc::ptr_eq(&before, &certificate.config.read().unwrap())
        };

        assert!(!is_replaced_at_next_check());
        write("half written", &files.cert, 2);
        assert!(!is_replaced_at_next_check());
        renew(3);
        assert!(is_replaced_at_next_check());
        assert!(!is_replaced_at_next_check());
    }
}
