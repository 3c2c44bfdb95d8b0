//! Locates a daemon's sockets, and checks that this process can trust them.
//! Spec: §8.2

use std::path::{Path, PathBuf};

use messaging_core::code::Code;
use messaging_runtime::access::{self, FileStatus};
use messaging_runtime::local;

use crate::ClientError;

const ABSENT: &str = "no daemon is running";

/// One of the daemon's two sockets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Socket {
    /// The socket that serves only the methods that agents may call.
    Agent,
    /// The socket that serves all methods.
    Admin,
}

impl Socket {
    const fn file_name(self) -> &'static str {
        match self {
            Self::Agent => "agent.sock",
            Self::Admin => "admin.sock",
        }
    }
}

/// The location of a daemon's sockets: a home's `run/`, or a separate folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    run: PathBuf,
    /// The socket folder's parent, which is the home unless the folder is separate.
    above: PathBuf,
    is_home: bool,
    daemon_uid: Option<u32>,
}

impl Place {
    /// Returns the location of a home's sockets.
    pub fn home(home: &Path) -> Self {
        Self { run: home.join("run"), above: home.to_owned(), is_home: true, daemon_uid: None }
    }

    /// Returns the location of sockets in a separate folder. The home need not be visible.
    pub fn run(run: &Path) -> Self {
        let parent_folder = run.parent().unwrap_or(Path::new("/")).to_owned();
        Self { run: run.to_owned(), above: parent_folder, is_home: false, daemon_uid: None }
    }

    /// Also trusts `uid`, for a daemon that runs as its own user.
    #[must_use]
    pub fn trusting(mut self, uid: Option<u32>) -> Self {
        self.daemon_uid = uid;
        self
    }

    /// Returns the additional trusted user.
    pub fn trusted(&self) -> Option<u32> {
        self.daemon_uid
    }

    /// The folder of the sockets.
    pub fn folder(&self) -> &Path {
        &self.run
    }

    /// The home that contains the sockets, or `None` for a separate folder.
    pub fn home_folder(&self) -> Option<&Path> {
        self.is_home.then_some(self.above.as_path())
    }

    /// The path of a socket.
    pub fn socket(&self, socket: Socket) -> PathBuf {
        local::address(&self.run, socket.file_name())
    }

    /// Checks that a socket is safe to connect to, and returns its path. The folders must be real
    /// directories that others cannot write, and the path must be a socket. All must be owned by
    /// this user or the daemon's user.
    ///
    /// Errors: `daemon_unavailable` if a folder or the socket is missing, `forbidden` if one is not
    /// private, `invalid_request` if the path is invalid for a socket.
    pub fn check(&self, socket: Socket) -> Result<PathBuf, ClientError> {
        self.check_path(self.socket(socket))
    }

    /// Runs the same checks on the socket for [stored files](crate::files).
    pub(crate) fn check_files(&self) -> Result<PathBuf, ClientError> {
        self.check_path(local::address(&self.run, messaging_ipc::files::SOCKET))
    }

    fn check_path(&self, path: PathBuf) -> Result<PathBuf, ClientError> {
        if path.as_os_str().len() > local::PATH_BYTES {
            return Err(ClientError::Unfit {
                code: Code::InvalidRequest,
                message: "the path of messaging's folder is too long for a socket; use a shorter one",
            });
        }
        if self.daemon_uid.is_some() && !access::HAS_MODES {
            let message = "MESSAGING_DAEMON_UID is not supported on Windows; unset it";
            return Err(ClientError::Unfit { code: Code::InvalidRequest, message });
        }
        self.check_above()?;
        let run_dir_status = lstat(
            &self.run,
            ClientError::Unavailable("no daemon has run here: the socket folder is missing"),
        )?;
        if !run_dir_status.is_directory() {
            return Err(ClientError::Untrusted("the socket folder is not a real directory"));
        }
        if !self.trusts_uid(run_dir_status.uid) || run_dir_status.writable_by_others() {
            return Err(ClientError::Untrusted(
                "the socket folder is owned or writable by another user",
            ));
        }
        // On Windows a file points to the daemon's named pipe. Access to that file is denied while
        // a stopping daemon removes it.
        let socket_status = lstat(&path, ClientError::Unavailable(ABSENT)).map_err(|error| {
            if access::HAS_MODES { error } else { ClientError::Unavailable(ABSENT) }
        })?;
        if socket_status.kind != local::KIND {
            return Err(ClientError::Untrusted("the daemon's socket path is not a socket"));
        }
        if !self.trusts_uid(socket_status.uid) {
            return Err(ClientError::Untrusted("the daemon's socket is owned by another user"));
        }
        Ok(path)
    }

    fn check_above(&self) -> Result<(), ClientError> {
        let missing_error = if self.is_home {
            ClientError::NO_HOME
        } else {
            ClientError::Unavailable("the socket folder is missing")
        };
        let parent_status = lstat(&self.above, missing_error)?;
        // A separate socket folder is often inside a system folder such as /run.
        let has_trusted_owner =
            self.trusts_uid(parent_status.uid) || (!self.is_home && parent_status.uid == 0);
        if !parent_status.is_directory() {
            return Err(ClientError::Untrusted("messaging's folder is not a real directory"));
        }
        if !has_trusted_owner || parent_status.writable_by_others() {
            return Err(ClientError::Untrusted(
                "messaging's folder is owned or writable by another user",
            ));
        }
        Ok(())
    }

    fn trusts_uid(&self, uid: u32) -> bool {
        uid == access::user_id() || self.daemon_uid == Some(uid)
    }
}

fn lstat(path: &Path, missing: ClientError) -> Result<FileStatus, ClientError> {
    access::of_path(path).map_err(|error| match error.kind() {
        std::io::ErrorKind::PermissionDenied => {
            ClientError::Untrusted("this user has no access to the daemon's socket folder")
        }
        _ => missing,
    })
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use std::fs::{Permissions, create_dir, set_permissions};
    use std::os::unix::fs::{PermissionsExt as _, symlink};
    use std::os::unix::net::UnixListener;

    struct Home {
        root: tempfile::TempDir,
        _listener: UnixListener,
    }

    fn home() -> Home {
        let root = tempfile::tempdir().unwrap();
        chmod(root.path(), 0o700);
        let run = root.path().join("run");
        create_dir(&run).unwrap();
        chmod(&run, 0o700);
        let listener = UnixListener::bind(run.join("admin.sock")).unwrap();
        Home { root, _listener: listener }
    }

    fn chmod(path: &Path, mode: u32) {
        set_permissions(path, Permissions::from_mode(mode)).unwrap();
    }

    #[track_caller]
    fn code(place: &Place) -> Option<Code> {
        place.check(Socket::Admin).err().map(|error| error.code())
    }

    #[test]
    fn a_private_home_is_trusted() {
        let home = home();
        assert_eq!(code(&Place::home(home.root.path())), None);
        assert_eq!(code(&Place::run(&home.root.path().join("run"))), None);
        chmod(home.root.path(), 0o755);
        assert_eq!(code(&Place::home(home.root.path())), None);
    }

    #[test]
    fn folders_writable_by_others_are_not_trusted() {
        for mode in [0o720, 0o702, 0o777] {
            let home = home();
            chmod(home.root.path(), mode);
            assert_eq!(code(&Place::home(home.root.path())), Some(Code::Forbidden), "{mode:o}");
            chmod(home.root.path(), 0o700);
            chmod(&home.root.path().join("run"), mode);
            assert_eq!(code(&Place::home(home.root.path())), Some(Code::Forbidden), "{mode:o}");
        }
    }

    #[test]
    fn links_and_files_are_rejected_as_folders_and_files_as_sockets() {
        let home = home();
        let other = tempfile::tempdir().unwrap();
        symlink(home.root.path(), other.path().join("home")).unwrap();
        assert_eq!(code(&Place::home(&other.path().join("home"))), Some(Code::Forbidden));
        symlink(home.root.path().join("run"), other.path().join("run")).unwrap();
        chmod(other.path(), 0o700);
        assert_eq!(code(&Place::home(other.path())), Some(Code::Forbidden));
        let socket = home.root.path().join("run/admin.sock");
        std::fs::remove_file(&socket).unwrap();
        std::fs::write(&socket, "").unwrap();
        assert_eq!(code(&Place::home(home.root.path())), Some(Code::Forbidden));
    }

    #[test]
    fn missing_home_or_socket_is_daemon_unavailable() {
        let empty = tempfile::tempdir().unwrap();
        chmod(empty.path(), 0o700);
        assert_eq!(code(&Place::home(&empty.path().join("none"))), Some(Code::DaemonUnavailable));
        assert_eq!(code(&Place::home(empty.path())), Some(Code::DaemonUnavailable));
        create_dir(empty.path().join("run")).unwrap();
        chmod(&empty.path().join("run"), 0o700);
        assert_eq!(code(&Place::home(empty.path())), Some(Code::DaemonUnavailable));
    }

    #[test]
    fn another_users_home_needs_the_daemons_uid() {
        let home = home();
        let path = home.root.path();
        if std::os::unix::fs::chown(path, Some(65_534), None).is_err() {
            let skipped = b"skipped: only root can change a folder's owner\n";
            return std::io::Write::write_all(&mut std::io::stderr(), skipped).unwrap();
        }
        assert_eq!(code(&Place::home(path)), Some(Code::Forbidden));
        assert_eq!(code(&Place::home(path).trusting(Some(65_534))), None);
        assert_eq!(code(&Place::home(path).trusting(Some(65_533))), Some(Code::Forbidden));
    }

    #[test]
    fn unusable_socket_path_is_reported() {
        let place = Place::home(Path::new(&format!("/{}", "x".repeat(120))));
        assert_eq!(code(&place), Some(Code::InvalidRequest));
    }
}
