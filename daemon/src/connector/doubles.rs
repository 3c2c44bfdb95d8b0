//! Others in tests: whoever signs certificates, and proxies that do what a test likes.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::ServerConfig;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;

use super::*;

/// Somebody who signs certificates, and the file that says so.
pub(crate) struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) folder: TempDir,
}

impl Authority {
    pub(crate) fn new() -> Self {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).unwrap();
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("ca.pem"), certificate.pem()).unwrap();
        Self { issuer: Issuer::new(params, key), folder }
    }

    pub(crate) fn file(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }

    /// The server's side of TLS, with a certificate for these names.
    pub(crate) fn acceptor(
        &self,
        names: &[&str],
        change: impl FnOnce(&mut CertificateParams),
    ) -> TlsAcceptor {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.issuer).unwrap();
        let private = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], private)
            .unwrap();
        TlsAcceptor::from(Arc::new(config))
    }
}

/// What a proxy does once it has been asked.
#[derive(Clone, Copy)]
pub(crate) enum Manner {
    /// Leads to this port, whatever it was asked for.
    Leads(u16),
    /// The same, for whoever brings a password.
    LeadsThe(u16, &'static str),
    /// Says this and hangs up.
    Says(&'static str),
    /// Says nothing.
    IsSilent,
}

/// A proxy, and the heads of what it was asked.
pub(crate) struct Double {
    pub(crate) port: u16,
    asked: Arc<Mutex<Vec<String>>>,
}

impl Double {
    pub(crate) async fn new(manner: Manner) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let asked = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&asked);
        tokio::spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(client.read_u8().await.unwrap());
                }
                let head = String::from_utf8(head).unwrap();
                seen.lock().unwrap().push(head.clone());
                let to = match manner {
                    Manner::Leads(port) => port,
                    Manner::LeadsThe(port, password) if head.contains(password) => port,
                    Manner::LeadsThe(..) => {
                        let no = b"HTTP/1.1 407 Who are you\r\ncontent-length: 0\r\n\r\n";
                        client.write_all(no).await.unwrap();
                        continue;
                    }
                    Manner::Says(words) => {
                        client.write_all(words.as_bytes()).await.unwrap();
                        continue;
                    }
                    Manner::IsSilent => {
                        tokio::spawn(async move {
                            std::future::pending::<()>().await;
                            drop(client);
                        });
                        continue;
                    }
                };
                client.write_all(b"HTTP/1.1 200 Go on\r\n\r\n").await.unwrap();
                let mut relay = TcpStream::connect(("127.0.0.1", to)).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut relay).await });
            }
        });
        Self { port, asked }
    }

    pub(crate) fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }
}

/// The ways out of an environment that names a proxy.
pub(crate) fn ways(proxy: Option<&str>, certificates: &Path) -> Connector {
    let proxies =
        Proxies::read(|name| proxy.filter(|_| name == "HTTPS_PROXY").map(ToOwned::to_owned));
    Connector { proxies, trust: Trust::of(Some(certificates.to_owned()), None) }
}
