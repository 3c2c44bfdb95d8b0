//! Says why the server's certificate was refused. libpq accepts several kinds that rustls does not.

use rustls::{AlertDescription, CertificateError};

/// What is wrong with the server's certificate, or with `sslrootcert`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CertificateFault {
    /// It is X.509 version 1, as `openssl x509 -req` makes it without extensions.
    Version1,
    /// It is an authority's, as `openssl req -x509` makes it.
    Authority,
    /// No trusted certificate signed it.
    UnknownIssuer,
    /// Its `subjectAltName` lacks the host.
    WrongName,
    /// It has expired, or is not valid yet.
    WrongDate,
    /// The server has no key or cipher that rustls offers. It does not say which.
    UnsupportedKey,
    /// Its authority signed it with an algorithm that rustls lacks.
    UnsupportedSignature,
    /// `sslrootcert` is unreadable, or has no certificate.
    NoRoots,
}

impl CertificateFault {
    /// Finds the fault in a failed handshake's error.
    pub(crate) fn of(error: &std::io::Error) -> Option<Self> {
        let error = match error.get_ref()?.downcast_ref()? {
            rustls::Error::InvalidCertificate(error) => error,
            rustls::Error::AlertReceived(AlertDescription::HandshakeFailure) => {
                return Some(Self::UnsupportedKey);
            }
            _ => return None,
        };
        match error {
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
                Some(Self::UnsupportedSignature)
            }
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                Some(Self::UnknownIssuer)
            }
            CertificateError::NotValidForNameContext { .. } => Some(Self::WrongName),
            CertificateError::ExpiredContext { .. }
            | CertificateError::NotValidYetContext { .. } => Some(Self::WrongDate),
            CertificateError::Other(other) => match other.0.downcast_ref()? {
                webpki::Error::UnsupportedCertVersion => Some(Self::Version1),
                webpki::Error::CaUsedAsEndEntity => Some(Self::Authority),
                _ => None,
            },
            _ => None,
        }
    }

    /// Returns the cause and the next step.
    pub(crate) const fn descriptions(self) -> (&'static str, &'static str) {
        match self {
            Self::Version1 => (
                "PostgreSQL's TLS certificate is X.509 version 1, which is not supported",
                "sign it again, and add `-extfile <(echo subjectAltName=DNS:HOST)` to `openssl x509 -req`",
            ),
            Self::Authority => (
                "PostgreSQL's TLS certificate is marked as an authority's (CA:TRUE), so it cannot be verified as a server's",
                "make it again, and add `-addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:HOST` to `openssl req -x509`",
            ),
            Self::UnknownIssuer => (
                "no trusted authority signed PostgreSQL's TLS certificate",
                "set sslrootcert to that authority's certificate",
            ),
            Self::WrongName => (
                "PostgreSQL's TLS certificate does not list this host in subjectAltName; its common name does not count",
                "connect by a listed name, or add subjectAltName=DNS:HOST to the certificate",
            ),
            Self::WrongDate => (
                "PostgreSQL's TLS certificate has expired, or is not valid yet",
                "renew it, and check this computer's clock",
            ),
            Self::UnsupportedKey => (
                "PostgreSQL has no TLS algorithm in common with the relay, which does not support P-521, Ed448 or RSA-PSS keys",
                "give its certificate a P-256, P-384 or plain RSA key, and check its ssl_ecdh_curve and ssl_ciphers",
            ),
            Self::UnsupportedSignature => (
                "PostgreSQL's TLS certificate has an unsupported signature, such as one with P-521, SHA-1 or a long RSA-PSS salt",
                "have it signed with SHA-256 or SHA-384, by a P-256, P-384 or plain RSA key",
            ),
            Self::NoRoots => (
                "sslrootcert cannot be read, or has no TLS certificate",
                "check its path and permissions, and that it is PEM",
            ),
        }
    }
}
