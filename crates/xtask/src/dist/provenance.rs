//! `provenance.json` and `SHA256SUMS`: what a release was built from, and the hashes of its files.
//! Spec: §8.10 "Packages"

use std::path::Path;
use std::process::Command;

use data_encoding::HEXLOWER;
use messaging_core::b64;
use serde_json::{Map, json};
use sha2::{Digest as _, Sha256, Sha512};

use super::ReleaseInputs;
use super::system::{self, output, with_path};
use crate::tree;

/// The state of the checkout. Each field is `None` without Git or outside a repository.
pub(super) struct SourceProvenance {
    commit: Option<String>,
    /// Whether there are uncommitted changes.
    dirty: Option<bool>,
    /// The commit's time in seconds, used as the modification time of packaged files.
    pub(super) time: Option<String>,
}

impl SourceProvenance {
    pub(super) fn read() -> Self {
        // Without this check, Git would describe an unrelated repository that contains the unpacked
        // source archive.
        let is_checkout = tree::root().join(".git").exists();
        let git = |args: &[&str]| is_checkout.then(|| in_checkout("git", args)).flatten();
        Self {
            commit: git(&["rev-parse", "HEAD"]),
            dirty: git(&["status", "--porcelain", "-uno"]).map(|changes| !changes.is_empty()),
            time: git(&["log", "-1", "--no-show-signature", "--format=%ct"]),
        }
    }
}

fn in_checkout(program: &str, args: &[&str]) -> Option<String> {
    let said = output(Command::new(program).args(args).current_dir(tree::root())).ok()?;
    Some(said.trim().to_owned())
}

/// Writes both files into `work` and adds them to `names`, whose first entry is the executable.
pub(super) fn write(
    release: &ReleaseInputs,
    work: &Path,
    names: &mut Vec<String>,
) -> Result<(), String> {
    let ReleaseInputs { platform, source, executable } = release;
    let about = &executable.about;
    let mut files = Vec::new();
    let mut sums = String::new();
    for name in names.iter() {
        let bytes = std::fs::read(work.join(name)).map_err(with_path(&work.join(name)))?;
        let sha256 = sha256(&bytes);
        let integrity = integrity(&bytes);
        sums += &format!("{sha256}  {name}\n");
        files.push(
            json!({"file": name, "size": bytes.len(), "sha256": sha256, "integrity": integrity}),
        );
    }
    let target = json!({
        "executable": files.first(),
        "packages": files.get(1..),
        "flags": executable.flags,
        "prebuilt": executable.flags.is_none(),
        "sourceCommit": source.commit,
        "sourceDirty": source.dirty,
        "storeSchema": about.store_schema,
    });
    let provenance = json!({
        "version": about.version,
        "storeSchema": about.store_schema,
        "protocol": about.protocol,
        "rustc": in_checkout("rustc", &["--version"]),
        "sourceCommit": source.commit,
        "targets": Map::from_iter([(platform.name(), target)]),
    });
    for (name, text) in [("provenance.json", format!("{provenance:#}\n")), ("SHA256SUMS", sums)] {
        system::write(&work.join(name), text)?;
        names.push(name.to_owned());
    }
    Ok(())
}

fn sha256(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes))
}

/// Returns the hash in npm's integrity format.
fn integrity(bytes: &[u8]) -> String {
    format!("sha512-{}", b64::encode_standard(&Sha512::digest(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_written_as_sha256sum_and_npm_write_them() {
        assert!(sha256(b"abc").starts_with("ba7816bf8f01cfea"));
        assert_eq!(
            integrity(b"abc"),
            "sha512-3a81oZNherrMQXNJriBBMRLm+k6JqX6iCp7u5ktV05ohkpkqJ0/BqDa6PCOj/uu9RU1EI2Q86A4qmslPpUyknw=="
        );
    }
}
