//! Writes to the socket on which a harness accepts prompts from its own child processes.
//! Spec: §11 "Clients"

use std::io::Write;
use std::path::PathBuf;

use messaging_runtime::log::diagnostics::LogFailure as _;
use serde_json::Value;

/// Sends a greeting and a message to the address in an environment variable.
pub(super) fn post(variable: &str, hello: &Value, message: &Value) -> Option<()> {
    let mut inbox =
        connect(std::env::var_os(variable)?.into()).ok_or_log("connect to the harness's inbox")?;
    inbox
        .write_all(format!("{hello}\n{message}\n").as_bytes())
        .ok_or_log("write to the harness's inbox")
}

#[cfg(unix)]
fn connect(path: PathBuf) -> std::io::Result<impl Write> {
    std::os::unix::net::UnixStream::connect(path)
}

/// Opens a named pipe.
#[cfg(windows)]
fn connect(path: PathBuf) -> std::io::Result<impl Write> {
    std::fs::File::options().read(true).write(true).open(path)
}
