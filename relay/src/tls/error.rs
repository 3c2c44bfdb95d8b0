//! Why a certificate or its key cannot be used, and how to fix it.
//! Spec: §7

use std::io::ErrorKind;

/// An error in the certificate or key file. It never includes the content of either.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlsError {
    /// The certificate file cannot be read.
    #[error("the TLS certificate file {}", describe_unreadable(*.0))]
    CertUnreadable(ErrorKind),
    /// The certificate file has no PEM certificate.
    #[error("the TLS certificate file has no PEM certificate")]
    CertMissing,
    /// A certificate is damaged, or is not X.509 version 3.
    #[error("the TLS certificate file is damaged, or is not X.509 version 3")]
    CertInvalid,
    /// The key file cannot be read.
    #[error("the TLS key file {}", describe_unreadable(*.0))]
    KeyUnreadable(ErrorKind),
    /// The key file has no PEM private key.
    #[error("the TLS key file has no PEM private key")]
    KeyMissing,
    /// The key is protected by a passphrase.
    #[error("the TLS key file is protected by a passphrase")]
    KeyEncrypted,
    /// The key is damaged, or of an unsupported type.
    #[error("the TLS key file is damaged, or has an unsupported key type")]
    KeyInvalid,
    /// The key does not belong to the first certificate.
    #[error("the TLS key file does not match the first certificate")]
    KeyMismatch,
}

impl TlsError {
    /// The error's name in logs.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::CertUnreadable(_) => "cert_unreadable",
            Self::CertMissing => "cert_missing",
            Self::CertInvalid => "cert_invalid",
            Self::KeyUnreadable(_) => "key_unreadable",
            Self::KeyMissing => "key_missing",
            Self::KeyEncrypted => "key_encrypted",
            Self::KeyInvalid => "key_invalid",
            Self::KeyMismatch => "key_mismatch",
        }
    }

    /// What the operator can do.
    #[must_use]
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::CertUnreadable(_) => "give --tls-cert a file that the relay's user can read",
            Self::CertMissing => {
                "give --tls-cert a file with a BEGIN CERTIFICATE line; convert DER with `openssl x509 -inform der`"
            }
            Self::CertInvalid => {
                "copy the whole certificate again, or issue one with a subjectAltName extension"
            }
            Self::KeyUnreadable(_) => "give --tls-key a file that the relay's user can read",
            Self::KeyMissing => "give --tls-key a file with a BEGIN PRIVATE KEY line",
            Self::KeyEncrypted => "remove the passphrase with `openssl pkey -in KEY -out NEW`",
            Self::KeyInvalid => "use an ECDSA P-256 or P-384, Ed25519, or RSA 2048 to 4096 key",
            Self::KeyMismatch => {
                "give --tls-key the key of this certificate, and put the relay's certificate before its issuers"
            }
        }
    }

    pub(super) const fn is_about_key(self) -> bool {
        !matches!(self, Self::CertUnreadable(_) | Self::CertMissing | Self::CertInvalid)
    }
}

fn describe_unreadable(kind: ErrorKind) -> String {
    match kind {
        ErrorKind::NotFound => "does not exist".to_owned(),
        kind => format!("cannot be read: {kind}"),
    }
}
