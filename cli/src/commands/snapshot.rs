//! `messaging snapshot`.
//! Spec: §8.2 "Backups"

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_ipc::current::call;
use messaging_ipc::params::daemon::Snapshot;
use messaging_ipc::results::daemon::{SnapshotFile, Snapshotted};
use messaging_ipc::scalars::True;
use messaging_runtime::files::{self as disk, IoResultExt as _, PathError};
use messaging_runtime::hosting::HostedRelayConfig;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::render::CliOutput;

/// Back up the database and settings while the daemon runs
///
/// Creates a consistent backup of the database, including mail, and config.json. manifest.json lists the size and
/// SHA-256 of each file. Keys are not included: back up identity.json and the `cli` folder separately. The target
/// folder must not exist, and appears only once the backup is complete.
///
/// Examples:
///   messaging snapshot --to backup/monday
///   messaging snapshot --to backup/monday --json
///   messaging snapshot --release
///
/// See also: messaging export, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
#[group(required = true, multiple = false)]
pub(crate) struct SnapshotArgs {
    /// Create the backup in this new folder
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Release a snapshot that another program is still holding
    #[arg(long)]
    release: bool,
}

/// The reminder that `identity.json` may only point to keys in the macOS keychain.
const KEYCHAIN: &str = if cfg!(target_os = "macos") {
    "If the keys are in a keychain, identity.json only points to them: back up the keychain too.\n"
} else {
    ""
};

impl SnapshotArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let Some(destination) = self.to else {
            let link = context.connect().await?;
            return release_snapshot(&link).await;
        };

        let temp_folder = TempBackupFolder::create(&destination)?;
        // A large home takes a long time to snapshot.
        let link = context.connect_for(SNAPSHOT_TIMEOUT).await?;
        let taken = link.call::<call::DaemonSnapshot>(&Snapshot::default()).await;
        let snapshot_result = taken.map_err(|fault| {
            let remedy =
                "wait until the snapshot is released, or run `messaging snapshot --release`.";
            fault.with_remedy_for_code(Code::InvalidState, remedy)
        })?;
        let Snapshotted::Held { folder, files, store_schema, at, .. } = snapshot_result else {
            return Err(CliError::local_failure(
                "the daemon did not create a snapshot",
                "run `messaging doctor`.",
            ));
        };

        let copy_result = temp_folder.copy_files(Path::new(&folder), &files);
        // Always release the daemon's snapshot. If this call fails, the snapshot expires within an
        // hour.
        let _ = link.call::<call::DaemonSnapshot>(&Snapshot { done: Some(True) }).await;
        copy_result?;
        temp_folder.persist(&destination)?;

        let bytes: u64 = files.iter().map(|file| file.bytes).sum();
        let hosts_relay =
            context.home().is_ok_and(|home| HostedRelayConfig::certificate(&home).exists());
        let relay_note = if hosts_relay {
            "The hosted relay's key and data are not included: back up the `relay` folder too.\n"
        } else {
            ""
        };
        let text = format!(
            "{} files, {bytes} bytes\nKeys are not included: back up identity.json and the `cli` folder separately.\n{KEYCHAIN}{relay_note}",
            files.len()
        );
        let json = json!({
            "folder": destination.to_string_lossy(), "files": files, "storeSchema": store_schema, "at": at,
        });
        Ok(CliOutput::new(json, text))
    }
}

async fn release_snapshot(link: &DaemonLink<'_>) -> Result<CliOutput, CliError> {
    let release_result = link.call::<call::DaemonSnapshot>(&Snapshot { done: Some(True) }).await?;
    let released = matches!(release_result, Snapshotted::Released { released: true });
    let text = if released { "released the snapshot\n" } else { "no snapshot was held\n" };
    Ok(CliOutput::new(json!({"released": released}), text))
}

/// The backup folder under its temporary name. It is deleted on drop unless it is kept.
#[derive(Debug)]
struct TempBackupFolder {
    path: PathBuf,
}

impl TempBackupFolder {
    fn create(to: &Path) -> Result<Self, CliError> {
        if fs::symlink_metadata(to).is_ok() {
            return Err(CliError::usage(
                format!("{} already exists and will not be overwritten", to.display()),
                "choose another folder with --to.",
            ));
        }
        let mut name = to.file_name().map(ToOwned::to_owned).ok_or_else(|| {
            CliError::usage(
                "the path does not end in a folder name",
                "choose another folder with --to.",
            )
        })?;
        name.push(".part");
        let path = to.with_file_name(name);
        if let Some(above) = to.parent().filter(|above| !above.as_os_str().is_empty()) {
            // A backup contains mail, so any folder created for it is private.
            disk::create_private_folders(above)
                .with_path("create", above)
                .map_err(CliError::path_argument)?;
        }
        match disk::create_private_folder(&path) {
            Ok(()) => Ok(Self { path }),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(CliError::usage(
                "a backup to this folder is in progress, or was interrupted",
                "if no backup is running, delete the folder whose name ends in .part.",
            )),
            Err(error) => Err(CliError::path_argument(PathError::new("create", &path, error))),
        }
    }

    /// Copies and verifies the files, then copies the manifest.
    fn copy_files(&self, from: &Path, files: &[SnapshotFile]) -> Result<(), CliError> {
        for file in files {
            let name = check_file_name(&file.name)?;
            let (bytes, sha256) = self.copy_and_hash(from, name)?;
            if bytes != file.bytes || sha256 != file.sha256 {
                return Err(CliError::local_failure(
                    "the backup does not match the daemon's snapshot",
                    "run it again.",
                ));
            }
        }
        self.copy_and_hash(from, MANIFEST)?;
        Ok(disk::sync(&self.path).with_path("write", &self.path)?)
    }

    fn copy_and_hash(&self, from: &Path, name: &str) -> Result<(u64, String), PathError> {
        let source_path = from.join(name);
        let target_path = self.path.join(name);
        let mut source = File::open(&source_path).with_path("read", &source_path)?;
        let mut target = disk::create_new(&target_path).with_path("create", &target_path)?;

        let mut hash = Sha256::new();
        let mut bytes = 0;
        let mut chunk = vec![0; CHUNK];
        loop {
            let bytes_read = source.read(&mut chunk).with_path("read", &source_path)?;
            let Some(part) = chunk.get(..bytes_read).filter(|part| !part.is_empty()) else { break };
            hash.update(part);
            target.write_all(part).with_path("write", &target_path)?;
            bytes += part.len() as u64;
        }
        target.sync_all().with_path("write", &target_path)?;
        let sha256 = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok((bytes, sha256))
    }

    /// Renames the complete backup to its final name.
    fn persist(self, to: &Path) -> Result<(), CliError> {
        disk::rename(&self.path, to).with_path("create", to)?;
        // Ignore errors: at worst, a crash leaves the folder under its temporary name.
        let _ = disk::sync(disk::folder_of(to));
        Ok(())
    }
}

impl Drop for TempBackupFolder {
    fn drop(&mut self) {
        // After `keep`, this path no longer exists. In any other case the backup was already
        // reported as failed, so errors can be ignored.
        let _ = fs::remove_dir_all(&self.path);
    }
}

/// Checks that a file name cannot escape its folder.
fn check_file_name(name: &str) -> Result<&str, CliError> {
    let is_plain = !name.is_empty() && !name.contains('/') && name != "." && name != "..";
    is_plain.then_some(name).ok_or_else(|| {
        CliError::local_failure("the snapshot has an invalid file name", "run `messaging doctor`.")
    })
}

const MANIFEST: &str = "manifest.json";
const CHUNK: usize = 256 * 1_024;
/// The timeout for the daemon to create the snapshot.
const SNAPSHOT_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1_800);

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn listed(name: &str, bytes: &[u8]) -> SnapshotFile {
        let sha256 = Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect();
        SnapshotFile { name: name.to_owned(), bytes: bytes.len() as u64, sha256 }
    }

    #[test]
    fn backup_file_is_named_only_when_complete_and_removed_on_failure() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("held");
        let to = folder.path().join("backup/monday");
        fs::create_dir(&from).unwrap();
        fs::write(from.join("messaging.db"), b"store").unwrap();
        fs::write(from.join("manifest.json"), b"{}").unwrap();
        let files = [listed("messaging.db", b"store")];

        let staged = TempBackupFolder::create(&to).unwrap();
        assert!(TempBackupFolder::create(&to).is_err(), "one at a time");
        staged.copy_files(&from, &files).unwrap();
        assert!(!to.exists());
        staged.persist(&to).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&to), mode(&to.join("messaging.db"))), (0o700, 0o600));
        assert_eq!(fs::read(to.join("manifest.json")).unwrap(), b"{}");
        assert!(TempBackupFolder::create(&to).is_err(), "will not be overwritten");
        let backup = folder.path().join("backup");
        assert_eq!(mode(&backup), 0o700, "a folder that was made on the way is private too");

        let to = backup.join("tuesday");
        let staged = TempBackupFolder::create(&to).unwrap();
        assert!(staged.copy_files(&from, &[listed("messaging.db", b"other")]).is_err());
        drop(staged);
        let staged = TempBackupFolder::create(&to).unwrap();
        assert!(staged.copy_files(&from, &[listed("../monday/messaging.db", b"store")]).is_err());
        drop(staged);
        let left: Vec<_> = fs::read_dir(backup).unwrap().map(|e| e.unwrap().file_name()).collect();
        assert_eq!(left, ["monday"]);
    }
}
