//! Names the reason why a server's certificate was refused.
//! Spec: §7 "TLS"

use rustls::CertificateError;

/// Why a server's certificate was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerCertError {
    /// It is a CA certificate, which is what `openssl req -x509` makes by default.
    CaAsServer,
    /// No trusted authority signed it.
    UnknownIssuer,
    /// It does not list the host name that was connected to.
    WrongName,
    /// It has expired, by this machine's clock.
    Expired,
    /// It is not valid yet, by this machine's clock.
    NotYetValid,
    /// Any other reason.
    Invalid,
}

impl ServerCertError {
    /// Reads the reason from the error of a TLS handshake. Returns `None` if the certificate was not the cause.
    #[must_use]
    pub fn of(error: &std::io::Error) -> Option<Self> {
        let rustls::Error::InvalidCertificate(why) = error.get_ref()?.downcast_ref()? else {
            return None;
        };
        Some(match why {
            // A bad signature means that the issuer has the same name as a trusted issuer, but a
            // different key.
            CertificateError::UnknownIssuer | CertificateError::BadSignature => Self::UnknownIssuer,
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => Self::Expired,
            CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
                Self::NotYetValid
            }
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
                Self::WrongName
            }
            CertificateError::Other(other)
                if matches!(other.0.downcast_ref(), Some(webpki::Error::CaUsedAsEndEntity)) =>
            {
                Self::CaAsServer
            }
            _ => Self::Invalid,
        })
    }

    /// Returns the fault's name for logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::CaAsServer => "certificate_is_ca",
            Self::UnknownIssuer => "certificate_unknown",
            Self::WrongName => "certificate_wrong",
            Self::Expired => "certificate_expired",
            Self::NotYetValid => "certificate_not_yet_valid",
            Self::Invalid => "certificate_invalid",
        }
    }
}
