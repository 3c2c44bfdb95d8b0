//! Reads PEM files, tolerating the encodings and formatting that editors and shells produce.
//! Spec: §7

use std::fs::File;
use std::io::{ErrorKind, Read as _};
use std::path::Path;

use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::TlsError;

/// The file size limit, which is larger than any certificate chain.
const MOST_BYTES: u64 = 1 << 20;

/// Reads a file as UTF-8 or UTF-16 text, without indentation or carriage returns.
pub(super) fn read(path: &Path) -> Result<String, ErrorKind> {
    let mut bytes = Vec::new();
    let mut file = File::open(path).map_err(|error| error.kind())?.take(MOST_BYTES);
    file.read_to_end(&mut bytes).map_err(|error| error.kind())?;
    if file.limit() == 0 {
        return Err(ErrorKind::FileTooLarge);
    }
    // The parser skips the text around a block, which may be in any encoding, and refuses invalid bytes inside one.
    let (text, _) = messaging_core::input::lossy_text(&bytes);
    // Files joined with `cat` have their END and BEGIN markers on one line if the first has no
    // final newline.
    let text = text.replace("-----BEGIN", "\n-----BEGIN");
    Ok(text.split(['\r', '\n']).flat_map(|line| [line.trim(), "\n"]).collect())
}

/// Parses every certificate in the text, in order.
pub(super) fn certificates(text: &str) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let chain: Vec<_> =
        CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<_, _>>().map_err(
            |_| if is_encrypted(text) { TlsError::KeyEncrypted } else { TlsError::CertInvalid },
        )?;
    if chain.is_empty() { Err(TlsError::CertMissing) } else { Ok(chain) }
}

/// Parses the first private key in the text: PKCS#8, SEC1 or PKCS#1.
pub(super) fn private_key(text: &str) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| match error {
        _ if is_encrypted(text) => TlsError::KeyEncrypted,
        pem::Error::NoItemsFound => TlsError::KeyMissing,
        _ => TlsError::KeyInvalid,
    })
}

fn is_encrypted(text: &str) -> bool {
    text.contains("BEGIN ENCRYPTED") || text.contains("Proc-Type: 4,ENCRYPTED")
}
