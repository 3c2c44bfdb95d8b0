//! Unix domain sockets that are never open to others.
//! Spec: §8.2

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::net::{self, AddressFamily, SocketAddrUnix, SocketType};

use crate::access::{self, Kind};

/// One end of a connection.
pub type Stream = tokio::net::UnixStream;
/// The half of a [`Stream`] that reads.
pub type ReadHalf = tokio::net::unix::OwnedReadHalf;
/// The half of a [`Stream`] that writes.
pub type WriteHalf = tokio::net::unix::OwnedWriteHalf;
/// One end of a connection, whose calls block.
pub type Blocking = std::os::unix::net::UnixStream;

/// The longest path of an address, in bytes.
pub const PATH_BYTES: usize = if cfg!(target_os = "linux") { 107 } else { 103 };
/// What is found at an address.
pub const KIND: Kind = Kind::Socket;
pub(crate) const EXTENSION: &str = "sock";
/// Connections that the kernel holds while the accept loop is busy.
const BACKLOG: i32 = 256;

/// A bound socket, which is removed when this is dropped.
#[derive(Debug)]
pub struct Listener {
    socket: tokio::net::UnixListener,
    path: PathBuf,
}

impl Listener {
    /// Replaces a stale socket; the caller holds a lock that keeps other servers out. The mode and the group are set before
    /// anybody can connect. Call it inside a tokio runtime.
    ///
    /// Errors: something other than a socket is there, or the system refuses.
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
    pub async fn accept(&self) -> io::Result<Stream> {
        Ok(self.socket.accept().await?.0)
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        // A name that stays is removed by the next start.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Connects to a listener.
pub async fn connect(path: &Path) -> io::Result<Stream> {
    Stream::connect(path).await
}

/// Connects without waiting: the queue of a server that is suspended fills, and a connect that waits would never end.
pub fn dial(path: &Path, _patience: Duration) -> io::Result<Blocking> {
    let socket = Blocking::from(socket()?);
    net::connect(&socket, &SocketAddrUnix::new(path)?)?;
    socket.set_nonblocking(false).map(|()| socket)
}

/// Turns a connection into one for another thread, while its runtime goes on.
pub fn into_blocking(stream: Stream) -> io::Result<Blocking> {
    let socket = stream.into_std()?;
    socket.set_nonblocking(false).map(|()| socket)
}

/// Returns the process at the other end, by the kernel's word.
#[must_use]
pub fn peer(stream: &Stream) -> Option<u32> {
    stream.peer_cred().ok()?.pid()?.try_into().ok()
}

/// Returns a stream socket that no child inherits, and that never waits.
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
        let listener = Listener::bind(&path, 0o600, None).unwrap();
        assert_eq!(access::of_path(&path).unwrap().mode, 0o600);
        drop(listener);
        std::fs::write(&path, "").unwrap();
        assert!(Listener::bind(&path, 0o600, None).is_err());
    }
}
