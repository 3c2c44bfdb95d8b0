//! Key files: one private Ed25519 key each, as a JWK that only its owner can read.
//! Spec: §7

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

use messaging_core::ids::MachineId;
use messaging_core::keys::SigningKey;
use messaging_core::{b64, jcs, json};
use messaging_runtime::{access, files};
use serde_json::{Value, json};

use crate::config::RelayConfigError;

/// A private key and its name. `Debug` shows the public half only.
#[derive(Clone, Debug)]
pub struct KeyFile {
    /// The key's id in a key set. Defaults to the key's thumbprint (RFC 7638), which others can
    /// derive too.
    pub kid: String,
    /// The key.
    pub key: SigningKey,
}

/// The maximum file size, in bytes.
const MOST_BYTES: u64 = 4_096;
/// The maximum length of a key id, in characters.
const KID_CHARS: usize = 200;

const NOT_A_KEY: RelayConfigError = RelayConfigError(
    "the file has no private Ed25519 key (kty, crv, x, d); create one with `messaging-relay keygen`",
);

impl KeyFile {
    /// Wraps a key, using its thumbprint as the id.
    #[must_use]
    pub fn new(key: SigningKey) -> Self {
        let public_jwk = json!({"crv": "Ed25519", "kty": "OKP", "x": key.machine()});
        // Canonicalizing three strings cannot fail.
        let kid = jcs::canonical(&public_jwk).map(|text| b64::encode(&text.digest()));
        Self { kid: kid.unwrap_or_default(), key }
    }

    /// Reads a key file.
    ///
    /// Errors: the rule that the file breaks. Its contents are never shown.
    pub fn read(path: &Path) -> Result<Self, RelayConfigError> {
        const UNREADABLE: RelayConfigError =
            RelayConfigError("the file does not exist, or cannot be read");
        const IRREGULAR: RelayConfigError = RelayConfigError("not a regular file");
        // Check the file type before opening, because opening a pipe would block.
        if !std::fs::metadata(path).map_err(|_| UNREADABLE)?.is_file() {
            return Err(IRREGULAR);
        }
        let file = File::open(path).map_err(|_| UNREADABLE)?;
        let file_access = access::of_file(&file).map_err(|_| UNREADABLE)?;
        if !file_access.is_regular() {
            return Err(IRREGULAR);
        }
        if file_access.open_to_others() {
            return Err(RelayConfigError(if access::HAS_MODES {
                "the file is readable by other users; run chmod 600 on it"
            } else {
                "the file is not private; close it to other users with icacls (see docs/users/windows.md)"
            }));
        }
        let mut text = Vec::new();
        file.take(MOST_BYTES.saturating_add(1)).read_to_end(&mut text).map_err(|_| UNREADABLE)?;
        Self::parse(&text).ok_or(NOT_A_KEY)
    }

    fn parse(text: &[u8]) -> Option<Self> {
        let text = messaging_core::input::text(text).ok()?;
        let jwk = json::parse(text.as_bytes(), usize::try_from(MOST_BYTES).ok()?).ok()?;
        let string_member = |name: &str| jwk.get(name).and_then(Value::as_str);
        if string_member("kty") != Some("OKP") || string_member("crv") != Some("Ed25519") {
            return None;
        }
        let key = SigningKey::from_seed(&b64::decode_array(string_member("d")?).ok()?);
        if MachineId::parse(string_member("x")?).ok()? != *key.machine() {
            return None;
        }
        let key_file = Self::new(key);
        match jwk.get("kid") {
            None => Some(key_file),
            Some(kid) => {
                let kid = kid.as_str().filter(|kid| (1..=KID_CHARS).contains(&kid.len()))?;
                let printable = kid.bytes().all(|byte| byte.is_ascii_graphic());
                printable.then(|| Self { kid: kid.to_owned(), ..key_file })
            }
        }
    }

    /// Writes the key atomically to a new file that only its owner can read.
    ///
    /// Errors: the file already exists, or cannot be created.
    pub fn create(&self, path: &Path) -> io::Result<()> {
        let jwk = json!({
            "kty": "OKP", "crv": "Ed25519", "kid": self.kid,
            "x": self.key.machine(), "d": b64::encode(&*self.key.seed()),
        });
        // Write under a temporary name that is unique to the key, because a partial file would be
        // mistaken for a key in use.
        let mut part = path.as_os_str().to_owned();
        part.push(format!(".{}.part", self.key.machine()));
        let partial_path = Path::new(&part);
        let write_result = files::write_new(partial_path, format!("{jwk}\n").as_bytes());
        // Unlike a rename, a hard link never replaces an existing file.
        let link_result = write_result.and_then(|()| std::fs::hard_link(partial_path, path));
        let _ = std::fs::remove_file(partial_path);
        link_result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::testing::shows_key;
    use tempfile::TempDir;

    fn key() -> KeyFile {
        KeyFile::new(SigningKey::from_seed(&[1; 32]))
    }

    #[test]
    fn a_key_is_written_once_and_read_back() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("epoch.jwk");
        key().create(&path).unwrap();
        let read = KeyFile::read(&path).unwrap();
        assert_eq!((&read.kid, read.key.machine()), (&key().kid, key().key.machine()));
        let text = format!("{read:?}");
        assert!(shows_key(&std::fs::read_to_string(&path).unwrap(), &[1; 32]));
        assert!(!shows_key(&text, &[1; 32]), "the seed is not shown: {text}");
        let again = key().create(&path).unwrap_err();
        assert_eq!(again.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "nothing is left beside");
    }

    /// The example of RFC 8037, appendix A.3.
    #[test]
    fn a_key_without_a_name_is_called_by_its_thumbprint() {
        let jwk = json!({"kty": "OKP", "crv": "Ed25519", "d": "nWGxne_9WmC6hEr0kuwsxERJxWl7MmkZcDusAxyuf2A",
            "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"});
        let file = KeyFile::parse(jwk.to_string().as_bytes()).unwrap();
        assert_eq!(file.kid, "kPrK_qmxVWaYVA9wwBF6Iuo3vVzz7TxHCTwXBygrS4k");
    }

    #[cfg(unix)]
    #[test]
    fn a_file_that_others_can_read_a_folder_and_a_pipe_are_refused() {
        use std::os::unix::fs::PermissionsExt as _;
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("epoch.jwk");
        key().create(&path).unwrap();
        for (mode, good) in [(0o400, true), (0o640, false), (0o604, false), (0o620, false)] {
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(mode)).unwrap();
            assert_eq!(KeyFile::read(&path).is_ok(), good, "{mode:o}");
        }
        assert!(KeyFile::read(folder.path()).is_err());
        assert!(KeyFile::read(&folder.path().join("none")).is_err());
        let pipe = folder.path().join("pipe");
        assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
        assert!(KeyFile::read(&pipe).is_err(), "nobody waits for its writer");
    }

    #[test]
    fn partial_wrong_type_or_mismatched_key_file_is_refused() {
        let x = key().key.machine().to_string();
        let d = b64::encode(&[1; 32]);
        let jwk = |change: &dyn Fn(&mut Value)| {
            let mut jwk = json!({"kty": "OKP", "crv": "Ed25519", "x": x, "d": d});
            change(&mut jwk);
            KeyFile::parse(jwk.to_string().as_bytes())
        };
        assert!(jwk(&|_| {}).is_some());
        assert_eq!(jwk(&|jwk| jwk["kid"] = json!("s-1")).unwrap().kid, "s-1");
        let other = SigningKey::from_seed(&[2; 32]);
        let bad: [&dyn Fn(&mut Value); 6] = [
            &|jwk| jwk["x"] = json!(other.machine()),
            &|jwk| jwk["d"] = json!("AQEB"),
            &|jwk| jwk["crv"] = json!("X25519"),
            &|jwk| jwk["kid"] = json!(""),
            &|jwk| jwk["kid"] = json!("two words"),
            &|jwk| drop(jwk.as_object_mut().unwrap().remove("d")),
        ];
        for (number, change) in bad.into_iter().enumerate() {
            assert!(jwk(change).is_none(), "{number}");
        }
        assert!(KeyFile::parse(b"").is_none() && KeyFile::parse(&[b' '; 5_000]).is_none());
    }
}
