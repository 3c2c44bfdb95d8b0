//! TLS for the relay link: the trusted certificates, and the mapping of certificate errors.
//!
//! Spec: §7 "TLS"; decision 0024

use messaging_daemon_engine::LinkFault;
use messaging_egress::{CertificateFault, NoTrust, Trust};
use tokio_tungstenite::{Connector, MaybeTlsStream};

/// Returns the connector for `wss://`.
pub(crate) async fn connector(trust: &Trust) -> Result<Connector, LinkFault> {
    match trust.config().await {
        Ok(config) => Ok(Connector::Rustls(config)),
        Err(NoTrust::NoRoots) => Err(LinkFault::NoRoots),
        Err(NoTrust::Tls) => Err(LinkFault::Tls),
    }
}

/// Returns the connector for `ws://`, which never leaves this device.
pub(crate) fn plain() -> Connector {
    Connector::Plain
}

/// Returns the name of a connection's key exchange, if it has TLS.
pub(crate) fn group<S>(stream: &MaybeTlsStream<S>) -> Option<&'static str> {
    let MaybeTlsStream::Rustls(stream) = stream else { return None };
    let (_, connection) = stream.get_ref();
    connection.negotiated_key_exchange_group()?.name().as_str()
}

/// Maps a failed TLS handshake to a `LinkFault`, naming the certificate problem if there is one.
pub(crate) fn fault_of(error: &std::io::Error) -> LinkFault {
    match CertificateFault::of(error) {
        None => LinkFault::Tls,
        Some(CertificateFault::CaAsServer) => LinkFault::CaAsServer,
        Some(CertificateFault::UnknownIssuer) => LinkFault::UnknownIssuer,
        Some(CertificateFault::WrongName) => LinkFault::OtherName,
        Some(CertificateFault::Expired) => LinkFault::Expired,
        Some(CertificateFault::NotYetValid) => LinkFault::NotAtThisTime,
        Some(CertificateFault::Invalid) => LinkFault::BadCertificate,
    }
}
