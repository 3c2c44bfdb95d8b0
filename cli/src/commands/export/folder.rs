//! The files of an export. They are private, hidden from git, never overwrite anything, are hashed while written,
//! and are deleted if the export fails.

use std::fs;
use std::io::{BufWriter, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use messaging_runtime::files::{self, IoResultExt as _, PathError};
use messaging_worktree::repository::{Repository, RepositoryError};
use sha2::{Digest as _, Sha256};

use crate::error::CliError;

/// The folder of an export.
#[derive(Debug)]
pub(super) struct ExportFolder {
    path: PathBuf,
    is_new: bool,
    files: Vec<PathBuf>,
}

/// A file that is being written.
#[derive(Debug)]
pub(super) struct ExportFileWriter {
    name: &'static str,
    path: PathBuf,
    file: BufWriter<fs::File>,
    hash: Sha256,
    bytes: u64,
}

/// A finished file, as the manifest lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ExportManifestEntry {
    pub(super) name: &'static str,
    pub(super) bytes: u64,
    /// SHA-256, hexadecimal.
    pub(super) sha256: String,
}

impl ExportFolder {
    /// Opens the folder at `path`, creating it if needed.
    pub(super) fn open(path: &Path) -> Result<Self, CliError> {
        let is_new = match files::create_private_folder(path) {
            Ok(()) => true,
            Err(error) if error.kind() == ErrorKind::AlreadyExists && path.is_dir() => false,
            Err(error) => {
                return Err(CliError::path_argument(PathError::new("create", path, error)));
            }
        };
        let mut folder = Self { path: path.to_owned(), is_new, files: Vec::new() };
        // A folder with other files is the person's own.
        if std::fs::read_dir(path).with_path("read", path)?.next().is_none() {
            folder.files.push(path.join(files::GIT_IGNORE.0));
            files::hide_from_git(path).with_path("write", path)?;
        }
        Ok(folder)
    }

    /// Creates a new file in the folder.
    ///
    /// Errors: `invalid_request` if the file already exists.
    pub(super) fn create_file(&mut self, name: &'static str) -> Result<ExportFileWriter, CliError> {
        let path = self.path.join(name);
        let file = match files::create_new(&path) {
            Ok(file) => file,
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {
                return Err(CliError::usage(
                    format!("{name} already exists and will not be overwritten"),
                    "choose another folder with --to, or move the file.",
                ));
            }
            Err(error) => return Err(PathError::new("create", &path, error).into()),
        };
        self.files.push(path.clone());
        Ok(ExportFileWriter {
            name,
            path,
            file: BufWriter::new(file),
            hash: Sha256::new(),
            bytes: 0,
        })
    }

    /// Makes git ignore the files that were created, also in a folder of the person's own.
    pub(super) fn hide_from_git(&self) -> Result<(), CliError> {
        let has_own_ignore_file = self.files.iter().any(|path| path.ends_with(files::GIT_IGNORE.0));
        if has_own_ignore_file {
            return Ok(());
        }
        match Repository::containing(&self.path).and_then(|around| around.ignore(&self.files)) {
            Ok(()) | Err(RepositoryError::NotInRepository(_)) => Ok(()),
            Err(error) => Err(CliError::usage(
                format!(
                    "cannot hide the export from git: {}",
                    error.to_string().trim_end_matches('.')
                ),
                "choose a new folder with --to.",
            )),
        }
    }

    /// Marks the export as complete, so that its files are not deleted on drop.
    pub(super) fn mark_complete(mut self) -> Result<(), CliError> {
        files::sync(&self.path).with_path("write", &self.path)?;
        self.files.clear();
        self.is_new = false;
        Ok(())
    }
}

impl Drop for ExportFolder {
    fn drop(&mut self) {
        for path in &self.files {
            // Ignore errors: the export has already been reported as failed.
            let _ = fs::remove_file(path);
        }
        if self.is_new {
            let _ = fs::remove_dir(&self.path);
        }
    }
}

impl ExportFileWriter {
    /// Appends bytes to the file.
    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), CliError> {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
        Ok(self.file.write_all(bytes).with_path("write", &self.path)?)
    }

    /// Flushes and syncs the file, and returns its size and hash.
    pub(super) fn finish(self) -> Result<ExportManifestEntry, CliError> {
        let file = self
            .file
            .into_inner()
            .map_err(|error| error.into_error())
            .with_path("write", &self.path)?;
        file.sync_all().with_path("write", &self.path)?;
        let sha256 = HEXLOWER.encode(&self.hash.finalize());
        Ok(ExportManifestEntry { name: self.name, bytes: self.bytes, sha256 })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    #[cfg(unix)]
    use std::os::unix::fs::PermissionsExt as _;

    #[test]
    #[cfg(unix)]
    fn a_file_is_private_and_its_hash_is_that_of_its_bytes() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("out");
        let mut folder = ExportFolder::open(&path).unwrap();
        let mut file = folder.create_file("messages.jsonl").unwrap();
        file.write(b"a").unwrap();
        file.write(b"bc").unwrap();
        let listed = file.finish().unwrap();
        folder.mark_complete().unwrap();
        assert_eq!(fs::read(path.join("messages.jsonl")).unwrap(), b"abc");
        assert_eq!(
            listed.sha256,
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        );
        assert_eq!(listed.bytes, 3);
        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&path), mode(&path.join("messages.jsonl"))), (0o700, 0o600));
    }

    #[test]
    #[cfg(unix)]
    fn git_stages_nothing_of_an_export() {
        for (setup, is_possible) in [
            ("mkdir \"$D\"", true),
            ("mkdir \"$D\"; touch \"$D/guide\"", true),
            ("mkdir \"$D\"; printf old > \"$D/.gitignore\"; rm -r .git/info", true),
            ("mkdir \"$D\"; echo '!*.json' > \"$D/.gitignore\"", false),
        ] {
            let home = tempfile::tempdir().unwrap();
            let sh = |script: &str| {
                let mut shell = std::process::Command::new("sh");
                shell.args(["-ec", script]).env("D", "my [docs]").current_dir(home.path());
                String::from_utf8(shell.output().unwrap().stdout).unwrap()
            };
            let before = sh(&format!("git init -q; {setup}; git add -A; git ls-files -s"));

            let mut folder = ExportFolder::open(&home.path().join("my [docs]")).unwrap();
            folder.create_file("manifest.json").unwrap();
            let exported = folder.hide_from_git().and_then(move |()| folder.mark_complete());
            assert_eq!(exported.is_ok(), is_possible, "{setup}");
            assert_eq!(sh("git add -A; git ls-files -s"), before, "{setup}");
        }
    }

    #[test]
    fn export_never_overwrites_and_a_failure_leaves_no_files() {
        let home = tempfile::tempdir().unwrap();
        fs::write(home.path().join("manifest.json"), "mine").unwrap();
        let mut folder = ExportFolder::open(home.path()).unwrap();
        folder.create_file("messages.jsonl").unwrap();
        let fault = folder.create_file("manifest.json").unwrap_err();
        assert!(fault.message.contains("manifest.json"));
        drop(folder);
        let left: Vec<_> =
            fs::read_dir(home.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
        assert_eq!(left, ["manifest.json"]);
        assert_eq!(fs::read(home.path().join("manifest.json")).unwrap(), b"mine");
        let new = home.path().join("new");
        drop(ExportFolder::open(&new).unwrap());
        assert!(!new.exists());
    }
}
