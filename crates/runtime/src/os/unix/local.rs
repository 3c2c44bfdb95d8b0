//! Unix domain sockets whose permissions are set before any client can connect.
//! Spec: §8.2

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketType};

use crate::access::{self, FileEntryKind};

/// One end of a connection.
pub type LocalStream = tokio::net::UnixStream;
/// The half of a [`LocalStream`] that reads.
pub type ReadHalf = tokio::net::unix::OwnedReadHalf;
/// The half of a [`LocalStream`] that writes.
pub type WriteHalf = tokio::net::unix::OwnedWriteHalf;
/// One end of a blocking connection.
pub type BlockingLocalStream = std::os::unix::net::UnixStream;

/// The maximum length of an address's path, in bytes.
pub const PATH_BYTES: usize = if cfg!(target_os = "linux") { 107 } else { 103 };
/// The file type at an address.
pub const KIND: FileEntryKind = FileEntryKind::Socket;
pub(crate) const EXTENSION: &str = "sock";
/// The listen backlog.
const BACKLOG: i32 = 256;

/// A bound socket, which is removed when this is dropped.
#[derive(Debug)]
pub struct LocalListener {
    socket: tokio::net::UnixListener,
    path: PathBuf,
}

impl LocalListener {
    /// Binds a socket, replacing a stale one. The caller must hold a lock that keeps other servers
    /// out. The mode and group are set before any client can connect. Must be called inside a tokio
    /// runtime.
    ///
    /// Errors: the path exists and is not a socket, or a system call fails.
    pub fn bind(path: &Path, mode: u32, group: Option<u32>) -> io::Result<Self> {
        match access::stat(path)? {
            None => {}
            Some(found) if found.kind == KIND => std::fs::remove_file(path)?,
            Some(_) => return Err(io::ErrorKind::AlreadyExists.into()),
        }
        let socket = socket()?;
        net::bind(&socket, &SocketAddrUnix::new(path)?)?;
        access::set_mode_and_group(path, mode, group)?;
        net::listen(&socket, BACKLOG)?;
        Ok(Self { socket: tokio::net::UnixListener::from_std(socket.into())?, path: path.into() })
    }

    /// Waits for the next connection.
    pub async fn accept(&self) -> io::Result<LocalStream> {
        Ok(self.socket.accept().await?.0)
    }
}

impl Drop for LocalListener {
    fn drop(&mut self) {
        // If this fails, the next start removes the file.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Connects to a listener.
pub async fn connect(path: &Path) -> io::Result<LocalStream> {
    LocalStream::connect(path).await
}

/// Connects without waiting, because a blocking connect to a suspended server with a full backlog
/// would never return.
pub fn dial(path: &Path, _patience: Duration) -> io::Result<BlockingLocalStream> {
    let socket = BlockingLocalStream::from(socket()?);
    net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    socket.set_nonblocking(false).map(|()| socket)
}

/// Converts a connection into a blocking one, for use on another thread while the runtime keeps
/// running.
pub fn into_blocking(stream: LocalStream) -> io::Result<BlockingLocalStream> {
    let socket = stream.into_std()?;
    socket.set_nonblocking(false).map(|()| socket)
}

/// Returns the peer's process id, as reported by the kernel.
#[must_use]
pub fn peer(stream: &LocalStream) -> Option<u32> {
    stream.peer_cred().ok()?.pid()?.try_into().ok()
}

/// Returns a non-blocking stream socket that children do not inherit.
#[cfg(not(target_vendor = "apple"))]
fn socket() -> io::Result<OwnedFd> {
    let flags = net::SocketFlags::CLOEXEC | net::SocketFlags::NONBLOCK;
    Ok(net::socket_with(AddressFamily::UNIX, SocketType::STREAM, flags, None)?)
}

/// macOS sets the flags in a second step, so a child that starts at this very moment may inherit the socket.
#[cfg(target_vendor = "apple")]
fn socket() -> io::Result<OwnedFd> {
    let socket = net::socket(AddressFamily::UNIX, SocketType::STREAM, None)?;
    rustix::io::fcntl_setfd(&socket, rustix::io::FdFlags::CLOEXEC)?;
    rustix::io::ioctl_fionbio(&socket, true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_socket_has_its_mode_and_replaces_only_a_socket() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("s.sock");
        drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
        let listener = LocalListener::bind(&path, 0o600, None).unwrap();
        assert_eq!(access::of_path(&path).unwrap().mode, 0o600);
        drop(listener);
        std::fs::write(&path, "").unwrap();
        assert!(LocalListener::bind(&path, 0o600, None).is_err());
    }
}
