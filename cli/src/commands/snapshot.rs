//! `messaging snapshot`.
//! Spec: §8.2 "Backups"

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use messaging_core::code::Code;
use messaging_harness::teams;
use messaging_ipc::call;
use messaging_ipc::methods::daemon::{Snapshot, SnapshotFile, Snapshotted};
use messaging_ipc::scalars::True;
use messaging_runtime::files::{self as disk, IoResultExt as _, PathError};
use messaging_store::SqlStore;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::computer::home::backup_list::{self, BackupList};
use crate::computer::home::keyring;
use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::{CliOutput, safe_line};

/// Back up your messages, contacts and settings while the daemon runs
///
/// The backup covers every team that you are in. It is a new folder, which appears only once it is complete. To restore it, copy that folder to ~/.messaging.
/// Private keys are left out unless you add --with-keys. manifest.json lists the size and SHA-256 of each file.
///
/// Examples:
///   messaging snapshot --to backup/monday
///   messaging snapshot --to backup/monday --with-keys
///   messaging snapshot --release
///
/// See also: messaging export, messaging doctor
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
#[command(group = clap::ArgGroup::new("action").required(true).args(["to", "release"]))]
pub(crate) struct SnapshotArgs {
    /// Create the backup in this new folder
    #[arg(long, value_name = "DIR")]
    to: Option<PathBuf>,
    /// Include your private keys and a hosted relay. Anyone who has this backup can act as you
    #[arg(long, conflicts_with = "release")]
    with_keys: bool,
    /// Release a snapshot that another program is still holding
    #[arg(long)]
    release: bool,
}

impl SnapshotArgs {
    pub(crate) async fn run(self, context: &CliContext) -> Result<CliOutput, CliError> {
        let Some(destination) = self.to else {
            for (_, further) in crate::teams::inside(context, &context.home()?)? {
                // A stopped daemon holds none.
                if let Ok(link) = further.connect().await {
                    release_snapshot(&link).await?;
                }
            }
            let link = context.connect().await?;
            return release_snapshot(&link).await;
        };

        if self.with_keys {
            crate::invocation::access::require_person(context)?;
        }
        back_up(context, &destination, self.with_keys).await
    }
}

/// Copies a home, with the further teams in it.
async fn back_up(
    context: &CliContext,
    destination: &Path,
    with_keys: bool,
) -> Result<CliOutput, CliError> {
    let temp_folder = TempBackupFolder::create(destination)?;
    disk::hide_from_git(&temp_folder.path).with_path("write", &temp_folder.path)?;
    if let (Ok(target), Ok(home)) =
        (temp_folder.path.canonicalize(), context.home()?.canonicalize())
        && target.starts_with(home)
    {
        let problem = "a backup inside messaging's folder is lost with that folder";
        if with_keys {
            return Err(CliError::usage(problem, "choose another folder with --to."));
        }
        context.print_note(&format!("Warning: {problem}."));
    }

    // A large home takes a long time to snapshot.
    let link = context.connect_for(SNAPSHOT_TIMEOUT).await?;
    let taken = link.call::<call::DaemonSnapshot>(&Snapshot::default()).await;
    let snapshot_result = taken.map_err(|fault| {
        let remedy = "wait until the snapshot is released, or run `messaging snapshot --release`.";
        fault.with_remedy_for_code(Code::InvalidState, remedy)
    })?;
    let Snapshotted::Held { folder, mut files, store_schema, at, .. } = snapshot_result else {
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

    let home = context.home()?;
    let list = match BackupList::scan(&home, with_keys) {
        // A supervising host's backup program may read only the daemon's snapshot.
        Err(_) if !with_keys && !home.join("messaging.db").exists() => BackupList::default(),
        list => list.with_path("read", &home)?,
    };
    if with_keys && let Some(name) = list.unusable_key(&home) {
        return Err(CliError::new(
            Code::InvalidState,
            format!(
                "no backup was made, because {} is missing, damaged or a link",
                safe_line(name)
            ),
        )
        .with_remedy("keep your older backups, and run `messaging doctor`."));
    }
    let mut pointers = Vec::new();
    for name in &list.included {
        let source = home.join(name);
        if !keyring::is_pointer(&source) {
            files.extend(temp_folder.add_file(&home, name)?);
            continue;
        }
        match keyring::export(context, &source).await {
            Ok(exported) => {
                files.push(temp_folder.add_as(&exported.path().join(keyring::IDENTITY), name)?)
            }
            Err(fault) if name == keyring::IDENTITY => return Err(fault),
            // The keys of a team that was archived must not prevent every later backup.
            Err(_) => pointers.push(name.as_str()),
        }
    }
    temp_folder.write_manifest(&json!({"storeSchema": store_schema, "at": at, "files": files}))?;
    let keys_note = if with_keys {
        "It includes your private keys, so store it as you would a password."
    } else {
        "Keys are not included. To restore this device you also need a backup made with --with-keys."
    };
    let mut further = Vec::new();
    let mut further_text = String::new();
    for (team, context) in crate::teams::inside(context, &home)? {
        let name = &team.name;
        if !context.home()?.join("identity.json").exists()
            && !context.home()?.join("archive").exists()
        {
            continue;
        }
        let inner = Path::new(teams::FOLDER).join(team.number.to_string());
        let output = Box::pin(back_up(&context, &temp_folder.path.join(&inner), with_keys)).await;
        let mut output = output.map_err(|fault| CliError {
            message: format!("in the team {name}, {}", fault.message).into(),
            ..fault
        })?;
        output.json["folder"] = json!(destination.join(inner).to_string_lossy());
        further.push(json!({"name": name, "result": output.json}));
        let lines = output.text.lines().filter(|line| *line != keys_note);
        further_text.extend(lines.map(|line| format!("{name}: {line}\n")));
    }
    temp_folder.persist(destination)?;

    let bytes: u64 = files.iter().map(|file| file.bytes).sum();
    let mut text = format!("{} files, {bytes} bytes\n{keys_note}\n", files.len());
    if !pointers.is_empty() {
        text += &format!(
            "Left out, because the keyring did not return their keys: {}\n",
            safe_line(&pointers.join(", "))
        );
    }
    if !list.unknown.is_empty() {
        text += &format!(
            "Left out, because messaging does not recognise them: {}\n",
            safe_line(&list.unknown.join(", "))
        );
    }

    let mut json = json!({
        "folder": destination.to_string_lossy(), "files": files, "storeSchema": store_schema, "at": at,
        "unknown": list.unknown,
    });
    if !further.is_empty() {
        json["otherTeams"] = further.into();
    }
    Ok(CliOutput::new(json, text + &further_text))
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

    /// Copies and verifies the files of the daemon's snapshot.
    fn copy_files(&self, from: &Path, files: &[SnapshotFile]) -> Result<(), CliError> {
        for file in files {
            let name = check_file_name(&file.name)?;
            let (bytes, sha256) = self.copy_and_hash(&from.join(name), name)?;
            if bytes != file.bytes || sha256 != file.sha256 {
                return Err(CliError::local_failure(
                    "the backup does not match the daemon's snapshot",
                    "run it again.",
                ));
            }
        }
        Ok(())
    }

    /// Copies one of the home's files. Returns `None` if the daemon has deleted it meanwhile.
    fn add_file(&self, home: &Path, name: &str) -> Result<Option<SnapshotFile>, CliError> {
        let source = home.join(name);
        let target = self.path.join(name);
        let folder = disk::folder_of(&target);
        disk::create_private_folders(folder).with_path("create", folder)?;

        let copied = match backup_list::database_layout(name) {
            Some(layout) => SqlStore::copy(&source, &target, layout, &[], || false)
                .map_err(io::Error::other)
                .with_path("copy", &source)
                .and_then(|()| hash_file(&target)),
            None => self.copy_and_hash(&source, name),
        };
        let (bytes, sha256) = match copied {
            Err(_) if !source.exists() => return Ok(None),
            copied => copied?,
        };
        disk::sync(folder).with_path("write", folder)?;
        Ok(Some(SnapshotFile { name: name.to_owned(), bytes, sha256 }))
    }

    /// Copies a file under another name.
    fn add_as(&self, source: &Path, name: &str) -> Result<SnapshotFile, CliError> {
        let target = self.path.join(name);
        let folder = disk::folder_of(&target);
        disk::create_private_folders(folder).with_path("create", folder)?;
        let (bytes, sha256) = self.copy_and_hash(source, name)?;
        disk::sync(folder).with_path("write", folder)?;
        Ok(SnapshotFile { name: name.to_owned(), bytes, sha256 })
    }

    fn write_manifest(&self, manifest: &Value) -> Result<(), CliError> {
        let path = self.path.join(MANIFEST);
        disk::write_new(&path, format!("{manifest}\n").as_bytes()).with_path("write", &path)?;
        Ok(disk::sync(&self.path).with_path("write", &self.path)?)
    }

    fn copy_and_hash(&self, source_path: &Path, name: &str) -> Result<(u64, String), PathError> {
        let target_path = self.path.join(name);
        let mut source = File::open(source_path).with_path("read", source_path)?;
        let mut target = disk::create_new(&target_path).with_path("create", &target_path)?;

        io::copy(&mut source, &mut target)
            .and_then(|_| target.sync_all())
            .with_path("write", &target_path)?;
        hash_file(&target_path)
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

/// Returns a file's size and SHA-256.
fn hash_file(path: &Path) -> Result<(u64, String), PathError> {
    let mut file = File::open(path).with_path("read", path)?;
    let mut hash = Sha256::new();
    let mut bytes = 0;
    let mut chunk = vec![0; CHUNK];
    while let count @ 1.. = file.read(&mut chunk).with_path("read", path)? {
        hash.update(chunk.get(..count).unwrap_or_default());
        bytes += count as u64;
    }
    Ok((bytes, HEXLOWER.encode(&hash.finalize())))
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
        let sha256 = HEXLOWER.encode(&Sha256::digest(bytes));
        SnapshotFile { name: name.to_owned(), bytes: bytes.len() as u64, sha256 }
    }

    #[test]
    fn backup_file_is_named_only_when_complete_and_removed_on_failure() {
        let folder = tempfile::tempdir().unwrap();
        let from = folder.path().join("held");
        let to = folder.path().join("backup/monday");
        fs::create_dir(&from).unwrap();
        fs::write(from.join("messaging.db"), b"store").unwrap();

        let files = [listed("messaging.db", b"store")];

        let staged = TempBackupFolder::create(&to).unwrap();
        assert!(TempBackupFolder::create(&to).is_err(), "one at a time");
        staged.copy_files(&from, &files).unwrap();
        assert!(!to.exists());
        staged.persist(&to).unwrap();
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&to), mode(&to.join("messaging.db"))), (0o700, 0o600));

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
