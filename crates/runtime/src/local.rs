//! Local connections between programs: Unix sockets, or named pipes on Windows.
//! Spec: §8.2

use std::path::{Path, PathBuf};

pub use crate::os::local::{
    BlockingLocalStream, KIND, LocalListener, LocalStream, PATH_BYTES, ReadHalf, WriteHalf,
    connect, dial, into_blocking, peer,
};

/// Returns the address of a socket in a folder. On Windows it is a pointer file, whose name ends in `.pipe` instead of `.sock`.
#[must_use]
pub fn address(folder: &Path, socket: &str) -> PathBuf {
    folder.join(socket).with_extension(crate::os::local::EXTENSION)
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read as _, Write as _};
    use std::time::Duration;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    fn listen() -> (tempfile::TempDir, PathBuf, LocalListener) {
        let folder = crate::files::private_temporary_folder("t", &std::env::temp_dir()).unwrap();
        let path = address(folder.path(), "agent.sock");
        let listener = LocalListener::bind(&path, 0o600, None).unwrap();
        (folder, path, listener)
    }

    #[tokio::test]
    async fn each_of_many_clients_reads_all_that_was_written_before_the_close() {
        let (_folder, path, listener) = listen();
        let bytes: Vec<u8> = (0..=250).cycle().take(300_000).collect();
        let clients = [(); 8].map(|()| {
            let path = path.clone();
            tokio::spawn(async move {
                let mut read = Vec::new();
                connect(&path).await.unwrap().read_to_end(&mut read).await.map(|_| read)
            })
        });
        for _ in &clients {
            let mut stream = listener.accept().await.unwrap();
            assert_eq!(peer(&stream), Some(std::process::id()));
            stream.write_all(&bytes).await.unwrap();
        }
        for client in clients {
            assert!(client.await.unwrap().unwrap() == bytes);
        }
        drop(listener);
        assert_eq!(connect(&path).await.unwrap_err().kind(), ErrorKind::NotFound);
    }

    #[tokio::test]
    async fn blocking_ends_exchange_bytes_and_give_up_in_time() {
        let (_folder, path, listener) = listen();
        let mut client = dial(&path, Duration::from_secs(10)).unwrap();
        let mut server = into_blocking(listener.accept().await.unwrap()).unwrap();
        let exchange = move || {
            let limit = Some(Duration::from_millis(1));
            let mut read = [0; 2];
            client.write_all(b"hi").and_then(|()| server.read_exact(&mut read)).unwrap();
            assert_eq!(&read, b"hi");
            client.set_read_timeout(limit).and(client.set_write_timeout(limit)).unwrap();
            for error in [client.read(&mut read).err(), client.write_all(&vec![0; 1 << 24]).err()] {
                assert!(matches!(
                    error.unwrap().kind(),
                    ErrorKind::WouldBlock | ErrorKind::TimedOut
                ));
            }
        };
        tokio::task::spawn_blocking(exchange).await.unwrap();
    }
}
