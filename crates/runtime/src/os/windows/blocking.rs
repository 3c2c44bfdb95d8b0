//! Blocking reads and writes of a pipe, with timeouts. A plain handle has no timeouts, so these use
//! a runtime on another thread.
//! Spec: §8.2 "Windows"

use std::cell::Cell;
use std::io::{self, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::{Arc, LazyLock};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::runtime::{Builder, Handle};

use super::local::{LocalStream, PAUSE, open};

/// One end of a blocking connection.
#[derive(Debug)]
pub struct BlockingLocalStream {
    stream: LocalStream,
    read_limit: Cell<Option<Duration>>,
    write_limit: Cell<Option<Duration>>,
}

/// The runtime that drives the pipes opened by `dial`.
static DRIVER: LazyLock<Option<Handle>> = LazyLock::new(|| {
    let runtime = Builder::new_current_thread().enable_io().build().ok()?;
    let handle = runtime.handle().clone();
    let drive = move || runtime.block_on(std::future::pending::<()>());
    thread::Builder::new().name("pipes".to_owned()).spawn(drive).ok().map(|_| handle)
});

/// Connects to a listener, waiting at most `patience` if it is busy.
pub fn dial(path: &Path, patience: Duration) -> io::Result<BlockingLocalStream> {
    let _context = DRIVER.as_ref().ok_or(ErrorKind::OutOfMemory)?.enter();
    let began = Instant::now();
    loop {
        match open(path)? {
            Some(stream) => return into_blocking(stream),
            None if began.elapsed() >= patience => return Err(ErrorKind::TimedOut.into()),
            None => thread::sleep(PAUSE),
        }
    }
}

/// Converts a connection into a blocking one, for use on another thread while the runtime keeps
/// running.
pub fn into_blocking(stream: LocalStream) -> io::Result<BlockingLocalStream> {
    Ok(BlockingLocalStream { stream, read_limit: Cell::default(), write_limit: Cell::default() })
}

impl BlockingLocalStream {
    /// Limits how long a read waits.
    pub fn set_read_timeout(&self, limit: Option<Duration>) -> io::Result<()> {
        self.read_limit.set(limit);
        Ok(())
    }

    /// Limits how long a write waits.
    pub fn set_write_timeout(&self, limit: Option<Duration>) -> io::Result<()> {
        self.write_limit.set(limit);
        Ok(())
    }
}

impl Read for BlockingLocalStream {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        wait(self.stream.read(into), self.read_limit.get())
    }
}

impl Write for BlockingLocalStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        wait(self.stream.write(bytes), self.write_limit.get())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct ThreadUnparkWaker(Thread);

impl Wake for ThreadUnparkWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs a future on this thread. Unlike `block_on`, it also works on a thread of a runtime.
fn wait<T>(future: impl Future<Output = io::Result<T>>, limit: Option<Duration>) -> io::Result<T> {
    // Opt out of tokio's cooperative budget. A caller inside a task would otherwise hang, because
    // only yielding renews the budget.
    let mut future = std::pin::pin!(tokio::task::unconstrained(future));
    let waker = Waker::from(Arc::new(ThreadUnparkWaker(thread::current())));
    let began = Instant::now();
    loop {
        if let Poll::Ready(result) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return result;
        }
        match limit {
            Some(limit) => {
                thread::park_timeout(limit.checked_sub(began.elapsed()).ok_or(ErrorKind::TimedOut)?)
            }
            None => thread::park(),
        }
    }
}
