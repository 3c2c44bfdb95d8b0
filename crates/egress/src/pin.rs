//! Accepts a server by its public key alone.
//! Spec: §7 "TLS"

use messaging_core::ids::Hash;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use sha2::{Digest as _, Sha256};

/// Returns the pin of a PEM file's first certificate: the SHA-256 of its SubjectPublicKeyInfo.
#[must_use]
pub fn pin_of_pem(pem: &[u8]) -> Option<Hash> {
    pin_of(&CertificateDer::from_pem_slice(pem).ok()?)
}

fn pin_of(certificate: &CertificateDer<'_>) -> Option<Hash> {
    let key = webpki::EndEntityCert::try_from(certificate).ok()?.subject_public_key_info();
    Some(Hash::from_bytes(&Sha256::digest(key).into()))
}

/// A verifier that checks only the pinned key, and ignores names, dates and authorities. The
/// handshake's signature proves that the server has the key.
#[derive(Debug)]
pub(crate) struct PinVerifier {
    pub(crate) pin: Hash,
    pub(crate) algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PinVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if pin_of(end_entity) == Some(self.pin) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::ApplicationVerificationFailure.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rustls::ServerConfig;
    use rustls::crypto::ring;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::sign::{CertifiedKey, SingleCertAndKey};
    use rustls::version::{TLS12, TLS13};
    use tokio_rustls::{TlsAcceptor, TlsConnector};

    use super::*;
    use crate::TlsTrustStore;

    #[tokio::test]
    async fn a_server_needs_the_pinned_certificate_and_its_private_key() {
        let [ours, theirs] =
            [(); 2].map(|()| rcgen::generate_simple_self_signed(["elsewhere".to_owned()]).unwrap());
        let trust =
            TlsTrustStore::default().with_optional_pin(pin_of_pem(ours.cert.pem().as_bytes()));
        for version in [&TLS12, &TLS13] {
            for (shown, signer, is_accepted) in
                [(&ours, &ours, true), (&theirs, &theirs, false), (&ours, &theirs, false)]
            {
                let key = PrivateKeyDer::try_from(signer.signing_key.serialize_der()).unwrap();
                let served = CertifiedKey::new(
                    vec![shown.cert.der().clone()],
                    ring::sign::any_supported_type(&key).unwrap(),
                );
                let server =
                    ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
                        .with_protocol_versions(&[version])
                        .unwrap()
                        .with_no_client_auth()
                        .with_cert_resolver(Arc::new(SingleCertAndKey::from(served)));
                let (near, far) = tokio::io::duplex(1 << 16);
                let connector = TlsConnector::from(trust.config().await.unwrap());
                let (connected, _) = tokio::join!(
                    connector.connect("relay.example".try_into().unwrap(), near),
                    TlsAcceptor::from(Arc::new(server)).accept(far)
                );
                assert_eq!(connected.is_ok(), is_accepted, "{version:?}");
            }
        }
    }
}
