//! Test doubles: a certificate authority and scripted proxies.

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

/// A test certificate authority, with its certificate in a file.
pub(crate) struct TestCertAuthority {
    issuer: Issuer<'static, KeyPair>,
    pub(crate) folder: TempDir,
}

impl TestCertAuthority {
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

    /// Returns a TLS acceptor with a certificate for these names.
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
        let private_key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(key.serialize_der()));
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], private_key)
            .unwrap();
        TlsAcceptor::from(Arc::new(config))
    }
}

/// How a test proxy responds to a request.
#[derive(Clone, Copy)]
pub(crate) enum MockProxyBehavior {
    /// Tunnels to this port, whatever the request names.
    Leads(u16),
    /// Tunnels to this port if the request contains this password.
    LeadsThe(u16, &'static str),
    /// Sends this response and disconnects.
    Responds(&'static str),
    /// Never responds.
    IsSilent,
}

/// A test proxy that records the headers of its requests.
pub(crate) struct MockProxy {
    pub(crate) port: u16,
    asked: Arc<Mutex<Vec<String>>>,
}

impl MockProxy {
    pub(crate) async fn new(manner: MockProxyBehavior) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let received_requests = Arc::new(Mutex::new(Vec::new()));
        let request_log = Arc::clone(&received_requests);

        tokio::spawn(async move {
            loop {
                let (mut client, _) = listener.accept().await.unwrap();
                let mut head = Vec::new();
                while !head.ends_with(b"\r\n\r\n") {
                    head.push(client.read_u8().await.unwrap());
                }
                let head = String::from_utf8(head).unwrap();
                request_log.lock().unwrap().push(head.clone());
                let target_port = match manner {
                    MockProxyBehavior::Leads(port) => port,
                    MockProxyBehavior::LeadsThe(port, password) if head.contains(password) => port,
                    MockProxyBehavior::LeadsThe(..) => {
                        let auth_required_response =
                            b"HTTP/1.1 407 Who are you\r\ncontent-length: 0\r\n\r\n";
                        client.write_all(auth_required_response).await.unwrap();
                        continue;
                    }
                    MockProxyBehavior::Responds(words) => {
                        client.write_all(words.as_bytes()).await.unwrap();
                        continue;
                    }
                    MockProxyBehavior::IsSilent => {
                        tokio::spawn(async move {
                            std::future::pending::<()>().await;
                            drop(client);
                        });
                        continue;
                    }
                };
                client.write_all(b"HTTP/1.1 200 Go on\r\n\r\n").await.unwrap();
                let mut relay = TcpStream::connect(("127.0.0.1", target_port)).await.unwrap();
                tokio::spawn(async move { copy_bidirectional(&mut client, &mut relay).await });
            }
        });
        Self { port, asked: received_requests }
    }

    pub(crate) fn received_requests(&self) -> Vec<String> {
        self.asked.lock().unwrap().clone()
    }
}

/// Returns a connector for an environment with this proxy and these certificates.
pub(crate) fn test_connector(proxy: Option<&str>, certificates: &Path) -> OutboundConnector {
    let variable =
        |name: &str| if name == "HTTPS_PROXY" { proxy.map(ToOwned::to_owned) } else { None };
    let proxies = ProxySettings::read(variable);
    OutboundConnector {
        proxies,
        trust: TlsTrustStore::of(Some(certificates.to_owned()), None),
        ..OutboundConnector::default()
    }
}
