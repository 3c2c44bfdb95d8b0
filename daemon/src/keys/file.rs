//! `identity.json` and `pairing.json`: the file store of the private keys.
//!
//! Spec: §3, §4

use std::io;
use std::path::Path;

use messaging_core::code::Failure;
use messaging_core::{input, json};
use messaging_daemon_engine::identity::{IDENTITY_BYTES, IdentityFile};
use messaging_daemon_engine::pairing::PairingFile;
use serde_json::Value;
use zeroize::{Zeroize, Zeroizing};

use super::pointer::KeychainItemPointer;
use crate::exit::{DaemonStartError, PrivacyRule};
use crate::home::DaemonHome;
use crate::private_file;

/// The contents of `identity.json`.
#[derive(Debug)]
pub(super) enum IdentityFileContents {
    Keys(Box<IdentityFile>),
    Pointer(Box<KeychainItemPointer>),
}

/// Reads `identity.json`, or returns `None` when the home has none yet.
///
/// Errors: [`DaemonStartError::NotPrivate`] unless it is a regular file of this user that others cannot
/// access; [`DaemonStartError::Identity`] for invalid contents or mismatched keys.
pub(super) fn load(home: &DaemonHome) -> Result<Option<IdentityFileContents>, DaemonStartError> {
    let Some(bytes) = read(&home.identity_path(), IDENTITY)? else { return Ok(None) };
    let parse_stored = |value: &Value| match value.get("store") {
        Some(_) => KeychainItemPointer::read(value)
            .map(|pointer| IdentityFileContents::Pointer(pointer.into())),
        None => IdentityFile::read(value).map(|keys| IdentityFileContents::Keys(keys.into())),
    };
    parse(&bytes, parse_stored).map(Some).map_err(DaemonStartError::Identity)
}

/// Reads the keys that are waiting to be added to a team, or returns `None` if there are none.
///
/// Errors: as [`load`], with [`DaemonStartError::Pairing`] for the contents.
pub(crate) fn load_pairing(home: &DaemonHome) -> Result<Option<PairingFile>, DaemonStartError> {
    let Some(bytes) = read(&home.pairing_path(), PAIRING)? else { return Ok(None) };
    parse(&bytes, PairingFile::read).map(Some).map_err(DaemonStartError::Pairing)
}

/// Replaces `identity.json` atomically. Once this returns, `value` is on disk and the replaced keys
/// are erased.
pub(super) fn save(home: &DaemonHome, value: Value) -> Result<(), DaemonStartError> {
    write(&home.identity_path(), value)
        .map_err(|error| DaemonStartError::System { what: IDENTITY, error })
}

/// Returns the keys as one line of JSON, the secret of a keychain item.
pub(super) fn to_keychain_secret(identity: &IdentityFile) -> Zeroizing<String> {
    let mut value = identity.to_value();
    let text = Zeroizing::new(value.to_string());
    wipe(&mut value);
    text
}

/// Whether two identities hold the same keys.
pub(super) fn has_same_keys(one: &IdentityFile, other: &IdentityFile) -> bool {
    to_keychain_secret(one) == to_keychain_secret(other)
}

/// Replaces the pending keys in `pairing.json`, as [`save`] does.
pub(crate) fn save_pairing(home: &DaemonHome, pairing: &PairingFile) -> io::Result<()> {
    write(&home.pairing_path(), pairing.to_value())
}

/// Erases the pending keys in `pairing.json` from the disk.
pub(crate) fn erase_pairing(home: &DaemonHome) -> io::Result<()> {
    private_file::erase_private(&home.pairing_path())
}

/// Erases the temporary files of a write that a crash interrupted. They may contain keys that this
/// home must no longer have.
pub(crate) fn clear_leftovers(home: &DaemonHome) -> Result<(), DaemonStartError> {
    for (what, path) in [(IDENTITY, home.identity_path()), (PAIRING, home.pairing_path())] {
        private_file::erase_staged(&path)
            .map_err(|error| DaemonStartError::System { what, error })?;
    }
    Ok(())
}

fn read(path: &Path, what: &'static str) -> Result<Option<Zeroizing<Vec<u8>>>, DaemonStartError> {
    let not_private_error = |rule| DaemonStartError::NotPrivate { what, rule };
    let (bytes, owner) = match private_file::read_private(path, IDENTITY_BYTES) {
        Ok(Some((bytes, owner))) => (Zeroizing::new(bytes), owner),
        Ok(None) => return Ok(None),
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
            return Err(not_private_error(PrivacyRule::NotRegular));
        }
        Err(error) => return Err(DaemonStartError::System { what, error }),
    };
    if !owner.is_mine() {
        return Err(not_private_error(PrivacyRule::ForeignOwner));
    }
    if owner.mode & 0o077 != 0 {
        return Err(not_private_error(PrivacyRule::ReadableByOthers));
    }
    Ok(Some(bytes))
}

pub(super) fn parse<T>(bytes: &[u8], read: fn(&Value) -> Result<T, Failure>) -> Result<T, Failure> {
    let text = input::text(bytes).map_err(|_| Failure::invalid("not text"))?;
    let text = Zeroizing::new(text.into_owned());
    let mut value = json::parse(text.as_bytes(), IDENTITY_BYTES)?;
    let keys = read(&value);
    wipe(&mut value);
    keys
}

fn write(path: &Path, mut value: Value) -> io::Result<()> {
    let text = serde_json::to_vec_pretty(&value).map(Zeroizing::new);
    wipe(&mut value);
    private_file::write_secret(path, &text.map_err(io::Error::other)?)
}

/// Zeroes every string in a value that contains private keys, before its memory is freed.
fn wipe(value: &mut Value) {
    match value {
        Value::String(text) => text.zeroize(),
        Value::Array(items) => {
            for item in items.iter_mut() {
                wipe(item);
            }
        }
        Value::Object(members) => {
            for member in members.values_mut() {
                wipe(member);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

const IDENTITY: &str = "identity.json";
const PAIRING: &str = "pairing.json";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::home::temporary_home;
    use messaging_runtime::access;
    #[cfg(unix)]
    use std::os::unix::fs::{PermissionsExt, symlink};

    use messaging_core::testing::SeededRandom;

    fn identity() -> IdentityFile {
        IdentityFile::generate(&mut SeededRandom::new(7))
    }

    #[cfg(unix)]
    fn chmod(home: &DaemonHome, mode: u32) {
        std::fs::set_permissions(home.identity_path(), std::fs::Permissions::from_mode(mode))
            .unwrap();
    }

    #[test]
    fn an_identity_reads_back_as_it_was_saved_and_is_0600() {
        let (_base, home) = temporary_home();
        assert!(load(&home).unwrap().is_none());
        let saved = identity();
        save(&home, saved.to_value()).unwrap();
        assert!(access::of_path(&home.identity_path()).unwrap().is_private());
        assert!(
            matches!(load(&home), Ok(Some(IdentityFileContents::Keys(loaded))) if has_same_keys(&loaded, &saved))
        );
    }

    #[test]
    fn an_identity_that_an_editor_saved_has_the_same_keys() {
        let saved = identity();
        let text = format!("\u{feff}{:#}\n", saved.to_value()).replace('\n', "\r\n");
        let utf16 = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.into_bytes(), utf16] {
            assert!(has_same_keys(&parse(&bytes, IdentityFile::read).unwrap(), &saved));
        }
    }

    #[test]
    #[cfg(unix)]
    fn a_file_others_can_read_is_refused() {
        let (_base, home) = temporary_home();
        save(&home, identity().to_value()).unwrap();
        for mode in [0o640, 0o604, 0o660, 0o644] {
            chmod(&home, mode);
            assert_eq!(load(&home).unwrap_err().exit_status(), 77, "{mode:o}");
        }
        chmod(&home, 0o600);
        assert!(load(&home).unwrap().is_some());
    }

    #[test]
    #[cfg(unix)]
    fn a_link_or_anothers_file_is_refused() {
        let (base, home) = temporary_home();
        save(&home, identity().to_value()).unwrap();
        let real = base.path().join("real.json");
        std::fs::rename(home.identity_path(), &real).unwrap();
        symlink(&real, home.identity_path()).unwrap();
        assert_eq!(load(&home).unwrap_err().exit_status(), 77);
        if access::user_id() == 0 {
            std::fs::remove_file(home.identity_path()).unwrap();
            std::fs::rename(&real, home.identity_path()).unwrap();
            std::os::unix::fs::chown(home.identity_path(), Some(65534), None).unwrap();
            assert_eq!(load(&home).unwrap_err().exit_status(), 77);
        }
    }

    #[test]
    fn keys_that_do_not_belong_together_are_refused_and_not_quoted() {
        let (_base, home) = temporary_home();
        let other = IdentityFile::generate(&mut SeededRandom::new(8)).to_value();
        for member in ["signingKey", "encKey", "machine", "enc"] {
            let mut value = identity().to_value();
            value[member] = other[member].clone();
            private_file::write_private(&home.identity_path(), value.to_string().as_bytes())
                .unwrap();
            let error = load(&home).unwrap_err();
            assert_eq!(error.exit_status(), 78);
            assert!(!error.to_string().contains(other[member].as_str().unwrap()));
        }
    }
}
