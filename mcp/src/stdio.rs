//! The streams to the host, and whether a program that replaces this one in place can take them
//! over. On Windows it cannot.
//! Spec: §11

#[cfg(unix)]
mod unix;

use tokio::io::{AsyncRead, AsyncWrite};
#[cfg(unix)]
pub(crate) use unix::{exec_with, input, output};
#[cfg(windows)]
pub(crate) use windows::{exec_with, input, output};

pub(crate) type McpInputStream = Box<dyn AsyncRead + Send + Unpin>;
pub(crate) type McpOutputStream = Box<dyn AsyncWrite + Send + Unpin>;

#[cfg(windows)]
mod windows {
    pub(crate) fn input() -> (super::McpInputStream, bool) {
        (Box::new(tokio::io::stdin()), false)
    }

    pub(crate) fn output() -> super::McpOutputStream {
        Box::new(tokio::io::stdout())
    }

    pub(crate) const fn exec_with(_: &mut std::process::Command, _: &str, _: &std::fs::File) {}
}
