//! A blocking client for a daemon's admin socket.
//! Spec: §8.2

use std::collections::VecDeque;
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::{TestRunError, WAIT_TIMEOUT};

/// One connection.
#[derive(Debug)]
pub struct BlockingAdminClient {
    socket: UnixStream,
    /// Received bytes that do not yet form a complete line.
    read: Vec<u8>,
    calls: u64,
    events: VecDeque<Value>,
}

/// The daemon's error response to a call.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}{}", field.as_ref().map(|field| format!(": {field}")).unwrap_or_default())]
pub struct AdminCallError {
    /// The code of §13.
    pub code: String,
    /// The failing parameter, when one is named.
    pub field: Option<String>,
}

impl BlockingAdminClient {
    /// Connects to a home's daemon as the person. Returns `None` if no daemon responds.
    ///
    /// Errors: the first line is not a hello.
    pub fn connect(home: &Path) -> Result<Option<Self>, TestRunError> {
        let Some(mut ipc) = Self::connect_as_script(home)? else { return Ok(None) };
        // A daemon with a supervising host refuses this, and does not need it.
        Ok(ipc.call("caller.confirm", &json!({"answered": false})).is_ok().then_some(ipc))
    }

    /// Connects to a home's daemon and reads its hello. Returns `None` if no daemon responds.
    ///
    /// Errors: the first line is not a hello.
    pub fn connect_as_script(home: &Path) -> Result<Option<Self>, TestRunError> {
        let Ok(socket) = UnixStream::connect(home.join("run/admin.sock")) else { return Ok(None) };
        let mut ipc = Self { socket, read: Vec::new(), calls: 0, events: VecDeque::new() };
        match ipc.line(WAIT_TIMEOUT) {
            Ok(Some(hello)) if hello["method"] == "hello" => Ok(Some(ipc)),
            Ok(_) => Err("the daemon said no hello".into()),
            // The daemon was killed or is stopping.
            Err(_) => Ok(None),
        }
    }

    /// Calls a method. The outer error means that the connection closed and the outcome is unknown.
    ///
    /// The inner error is the daemon's refusal.
    pub fn call(
        &mut self,
        method: &str,
        params: &Value,
    ) -> Result<Result<Value, AdminCallError>, TestRunError> {
        let id = self.send_request(method, params)?;
        let end = Instant::now() + WAIT_TIMEOUT;
        while let Some(line) = self.line(end.saturating_duration_since(Instant::now()))? {
            // The response to a malformed request has no ID.
            if line["id"] == id || (line["id"].is_null() && line.get("error").is_some()) {
                return Ok(match line.get("result") {
                    Some(result) => Ok(result.clone()),
                    None => Err(AdminCallError::read(&line)),
                });
            }
            self.queue_event(line);
        }
        Err(format!("{method} was not answered").into())
    }

    /// Sends a request without waiting for its answer.
    ///
    /// Errors: the connection ended.
    pub fn send_request(&mut self, method: &str, params: &Value) -> Result<u64, TestRunError> {
        self.calls += 1;
        let request =
            json!({"jsonrpc": "2.0", "id": self.calls, "method": method, "params": params});
        self.socket.write_all(format!("{request}\n").as_bytes())?;
        Ok(self.calls)
    }

    /// Waits up to `patience` for the next event.
    ///
    /// Errors: the connection ended.
    pub fn event(&mut self, patience: Duration) -> Result<Option<Value>, TestRunError> {
        let end = Instant::now() + patience;
        while self.events.is_empty() {
            match self.line(end.saturating_duration_since(Instant::now()))? {
                Some(line) => self.queue_event(line),
                None => break,
            }
        }
        Ok(self.events.pop_front())
    }

    fn queue_event(&mut self, mut line: Value) {
        if line["method"] == "event" {
            self.events.push_back(line["params"].take());
        }
    }

    /// Reads the next line. Returns `None` on timeout.
    fn line(&mut self, patience: Duration) -> Result<Option<Value>, TestRunError> {
        let end = Instant::now() + patience;
        let mut chunk = [0; 65_536];
        loop {
            if let Some(at) = self.read.iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.read.drain(..=at).collect();
                return Ok(Some(serde_json::from_slice(&line)?));
            }
            // A zero timeout would mean waiting forever.
            let left = end.saturating_duration_since(Instant::now());
            self.socket.set_read_timeout(Some(left.max(Duration::from_millis(1))))?;
            match self.socket.read(&mut chunk) {
                Ok(0) => return Err("the daemon hung up".into()),
                Ok(read) => self.read.extend_from_slice(chunk.get(..read).unwrap_or_default()),
                Err(error)
                    if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) =>
                {
                    if Instant::now() >= end {
                        return Ok(None);
                    }
                }
                Err(error) => return Err(error.into()),
            }
        }
    }
}

impl AdminCallError {
    fn read(line: &Value) -> Self {
        let data = &line["error"]["data"];
        let word = |name: &str| data[name].as_str().map(ToOwned::to_owned);
        Self { code: word("code").unwrap_or_else(|| "internal".into()), field: word("field") }
    }
}
