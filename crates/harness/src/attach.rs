//! Reads a file that an agent attaches by its path.
//! Spec: §11 "send"
//!
//! The MCP server and an approved `messaging send` run outside the harness's sandbox. Without these limits a path would let
//! the model read any file of the user.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Component, Path, PathBuf};

use messaging_client::{Place, Socket};
use messaging_core::code::Code;
use messaging_core::limits::PLAINTEXT_BYTES;
use messaging_runtime::files;

/// The files that an agent may attach: those at or below its working folder.
#[derive(Clone, Debug)]
pub struct AttachmentPolicy {
    root: Option<PathBuf>,
    private: Vec<PathBuf>,
}

/// Why a path cannot be attached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AttachmentPathError {
    /// The agent's working folder is unknown, or is the user's home folder or above it.
    NoFolder,
    /// The file is missing or outside the working folder. Both give the same error, so that an
    /// agent cannot probe for files outside it.
    NotInFolder,
    /// The name of the file or of a folder on its path starts with a dot.
    Hidden,
    /// The file is in a messaging home.
    Private,
    /// The path names a folder, a FIFO, a socket or a device.
    NotRegular,
    /// The file has a second hard link, which may be outside the working folder.
    HardLinked,
    /// The file does not fit inside a message.
    TooLarge,
    /// Opening or reading the file failed, with this message.
    Unreadable(String),
}

impl From<io::Error> for AttachmentPathError {
    fn from(error: io::Error) -> Self {
        Self::Unreadable(format!("cannot read the file: {error}"))
    }
}

impl AttachmentPathError {
    /// The error code.
    pub const fn code(&self) -> Code {
        match self {
            Self::NoFolder
            | Self::NotInFolder
            | Self::Hidden
            | Self::Private
            | Self::HardLinked => Code::Forbidden,
            Self::NotRegular | Self::Unreadable(_) => Code::InvalidRequest,
            Self::TooLarge => Code::TooLarge,
        }
    }

    /// The error message. It does not contain the path.
    pub fn message(&self) -> &str {
        match self {
            Self::NoFolder => {
                "files cannot be attached by path: the agent's working folder is unknown, or is the home folder or above it"
            }
            Self::NotInFolder => "no such file at or below the agent's working folder",
            Self::Hidden => "dot-files and files in dot-folders cannot be attached",
            Self::Private => "files in the messaging home cannot be attached",
            Self::NotRegular => "only a regular file can be attached",
            Self::HardLinked => "a file with several hard links cannot be attached",
            Self::TooLarge => "the file is too large: a message can contain 383 KiB of files",
            Self::Unreadable(message) => message,
        }
    }
}

/// The size of the largest file that could fit in a message once it is base64-encoded. A file of
/// 383 KiB leaves room for the rest of the message.
pub const FILE_BYTES: usize = PLAINTEXT_BYTES / 4 * 3;

const _: () = assert!(PLAINTEXT_BYTES == 512 * 1_024, "the message of TooLarge names this limit");

impl AttachmentPolicy {
    /// The files at or below `folder`, except those of the daemon at `place`. Nothing is attachable if `folder` or the
    /// user's home folder is unknown, or if `folder` contains the user's home folder.
    pub fn new(folder: Option<&Path>, user_home: Option<&Path>, place: &Place) -> Self {
        let root = folder.and_then(|folder| files::real(folder).ok());
        let root = root.filter(|root| {
            root.parent().is_some()
                && user_home.is_some_and(|home| !canonical_path(home).starts_with(root))
        });
        let private_paths =
            vec![place.home_folder().map_or(place.folder(), crate::teams::first_home).to_owned()];
        Self { root, private: private_paths }
    }

    /// Also refuses the files in `home`, a messaging home whose sockets are elsewhere.
    #[must_use]
    pub fn excluding_home(mut self, home: Option<PathBuf>) -> Self {
        self.private.extend(home);
        self
    }

    /// Returns the working folder. Errors: [`AttachmentPathError::NoFolder`].
    pub fn folder(&self) -> Result<&Path, AttachmentPathError> {
        self.root.as_deref().ok_or(AttachmentPathError::NoFolder)
    }

    /// Reads a file that is small enough to travel inside a message.
    ///
    /// Errors: see [`AttachmentPathError`].
    pub fn read(&self, path: &Path) -> Result<Vec<u8>, AttachmentPathError> {
        let mut bytes = Vec::new();
        self.open(path)?.take(FILE_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() > FILE_BYTES { Err(AttachmentPathError::TooLarge) } else { Ok(bytes) }
    }

    /// Opens a file. A relative path starts at the working folder.
    ///
    /// Errors: see [`AttachmentPathError`].
    pub fn open(&self, path: &Path) -> Result<File, AttachmentPathError> {
        let root = self.folder()?;
        // The cause is dropped, because it would reveal what exists outside the working folder.
        let resolved =
            files::real(root.join(path)).map_err(|_| AttachmentPathError::NotInFolder)?;
        let relative_path =
            resolved.strip_prefix(root).map_err(|_| AttachmentPathError::NotInFolder)?;
        if is_hidden(relative_path) || is_hidden(path.strip_prefix(root).unwrap_or(path)) {
            return Err(AttachmentPathError::Hidden);
        }
        let mut folders = resolved.ancestors().take_while(|folder| folder.starts_with(root));
        if self.private.iter().any(|folder| resolved.starts_with(canonical_path(folder)))
            || folders.any(|folder| Place::home(folder).socket(Socket::Agent).exists())
        {
            return Err(AttachmentPathError::Private);
        }
        // Check early, because opening a device or a FIFO can have side effects. The authoritative
        // check is on the open file, below.
        if !resolved.is_file() {
            return Err(AttachmentPathError::NotRegular);
        }
        // If a symlink is swapped in after the checks, the open fails.
        let file = files::open_without_links(root, relative_path)?;
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Err(AttachmentPathError::NotRegular);
        }
        if files::number_and_links(&file)?.1 > 1 {
            return Err(AttachmentPathError::HardLinked);
        }
        Ok(file)
    }
}

fn is_hidden(path: &Path) -> bool {
    path.components().any(
        |part| matches!(part, Component::Normal(name) if name.as_encoded_bytes().starts_with(b".")),
    )
}

fn canonical_path(path: &Path) -> PathBuf {
    files::real(path).unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;

    /// A user's home with a secret, and a project in a dot-folder, where harnesses keep worktrees.
    fn tree() -> (tempfile::TempDir, PathBuf) {
        let home = tempfile::tempdir().unwrap();
        let work = files::real(home.path()).unwrap().join(".trees/work");
        for file in [
            "src/a.txt",
            ".env",
            ".git/config",
            "state/key",
            "moved/key",
            "other/key",
            "other/run/agent.sock",
            "../secret",
            "../work-2/a.txt",
        ] {
            let path = work.join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, file).unwrap();
        }
        (home, work)
    }

    #[test]
    fn only_plain_files_below_the_working_folder_are_read() {
        let (home, work) = tree();
        for (target, link) in [
            ("src/a.txt", "inner"),
            ("src/a.txt", ".alias"),
            ("../secret", "outer"),
            ("..", "up"),
            (".env", "env"),
            ("state", "store"),
            ("loop", "loop"),
        ] {
            symlink(target, work.join(link)).unwrap();
        }
        std::fs::hard_link(work.join("../secret"), work.join("hard")).unwrap();
        let made = std::process::Command::new("mkfifo").arg(work.join("fifo")).status().unwrap();
        assert!(made.success());
        std::fs::write(work.join("full"), vec![0; FILE_BYTES]).unwrap();
        std::fs::write(work.join("large"), vec![0; FILE_BYTES + 1]).unwrap();

        let place = Place::home(&work.join("state"));
        let files = AttachmentPolicy::new(Some(&work), Some(home.path()), &place)
            .excluding_home(Some(work.join("moved")));

        for path in ["src/a.txt", "./src/../src/a.txt", "inner"] {
            assert_eq!(files.read(Path::new(path)).unwrap(), b"src/a.txt", "{path}");
            assert_eq!(files.read(&work.join(path)).unwrap(), b"src/a.txt", "{path}");
        }
        assert_eq!(files.read(Path::new("full")).unwrap().len(), FILE_BYTES);

        for (refusal, paths) in [
            (
                AttachmentPathError::NotInFolder,
                &[
                    "none",
                    "../secret",
                    "../none",
                    "../work-2/a.txt",
                    "outer",
                    "up/secret",
                    "loop",
                    "a\0",
                ][..],
            ),
            (AttachmentPathError::Hidden, &[".env", ".git/config", "env", ".alias"]),
            (AttachmentPathError::Private, &["state/key", "store/key", "moved/key", "other/key"]),
            (AttachmentPathError::NotRegular, &["", "src", "fifo"]),
            (AttachmentPathError::HardLinked, &["hard"]),
            (AttachmentPathError::TooLarge, &["large"]),
        ] {
            for path in paths {
                assert_eq!(files.read(Path::new(path)), Err(refusal.clone()), "{path}");
                assert_eq!(files.read(&work.join(path)), Err(refusal.clone()), "{path}");
            }
        }
    }

    #[test]
    fn attachments_are_not_read_from_the_home_folder_or_above() {
        let (home, work) = tree();
        symlink(&work, home.path().join("link")).unwrap();
        let link = home.path().join("link");
        let below = work.join("src");
        for (folder, user) in [
            (Some(&*work), Some(&*work)),
            (Some(&work), Some(&link)),
            (Some(&link), Some(&work)),
            (Some(&work), Some(&below)),
            (Some(Path::new("/")), Some(Path::new("relative"))),
            (Some(&work), None),
            (None, Some(home.path())),
        ] {
            let files = AttachmentPolicy::new(folder, user, &Place::home(&work.join("state")));
            assert_eq!(
                files.read(&work.join("src/a.txt")),
                Err(AttachmentPathError::NoFolder),
                "{folder:?}"
            );
        }
    }

    #[test]
    fn a_link_that_appears_after_the_checks_is_not_followed() {
        let (_home, work) = tree();
        symlink("..", work.join("up")).unwrap();
        symlink("../secret", work.join("outer")).unwrap();
        assert!(files::open_without_links(&work, Path::new("src/a.txt")).is_ok());
        for path in ["up/secret", "outer"] {
            assert!(files::open_without_links(&work, Path::new(path)).is_err(), "{path}");
        }
    }
}
