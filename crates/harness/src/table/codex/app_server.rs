//! Talks to the server that Codex's terminal windows share: JSON-RPC over a WebSocket on a Unix socket.
//! Spec: §11 "Clients"

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_runtime::local;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use tungstenite::WebSocket;

/// How long the server has for each read and write.
const IO_TIMEOUT: Duration = Duration::from_secs(5);
/// The most notifications that may come before an answer.
const MESSAGES: usize = 1_000;

/// A connection.
pub(super) struct CodexAppServerClient {
    socket: WebSocket<local::BlockingLocalStream>,
    calls: u64,
}

/// A conversation that the server has loaded.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CodexThread {
    /// A UUID of version 7, so a newer thread's is greater.
    pub(super) id: String,

    cwd: PathBuf,
    thread_source: Option<String>,
    status: CodexThreadStatus,
}

#[derive(Deserialize)]
struct CodexThreadStatus {
    r#type: String,
}

impl CodexThread {
    /// Whether no turn is running in the thread.
    pub(super) fn is_idle(&self) -> bool {
        self.status.r#type != "active"
    }
}

impl CodexAppServerClient {
    /// Connects to this user's server; `None` if there is none, or it speaks another protocol.
    pub(super) fn connect() -> Option<Self> {
        let socket =
            open_socket(&super::inspect::home()?).ok_or_log("connect to Codex's server")?;
        let mut server = Self { socket, calls: 0 };
        let client =
            json!({"clientInfo": {"name": "messaging", "version": env!("CARGO_PKG_VERSION")}});
        server.call::<IgnoredAny>("initialize", &client)?;
        Some(server)
    }

    /// Lists the person's conversations in a folder, newest first. Skips the internal threads in
    /// which Codex generates titles.
    pub(super) fn list_threads(&mut self, folder: &Path) -> Option<Vec<CodexThread>> {
        #[derive(Deserialize)]
        struct CodexLoadedThreads {
            data: Vec<String>,
        }
        let CodexLoadedThreads { mut data } = self.call("thread/loaded/list", &json!({}))?;
        data.sort_by(|a, b| b.cmp(a));
        let is_user_thread_here = |thread: &CodexThread| {
            thread.thread_source.as_deref() == Some("user")
                && messaging_runtime::files::real(&thread.cwd).is_ok_and(|cwd| cwd == folder)
        };
        Some(
            data.iter().filter_map(|id| self.read_thread(id)).filter(is_user_thread_here).collect(),
        )
    }

    /// Reads one conversation.
    pub(super) fn read_thread(&mut self, id: &str) -> Option<CodexThread> {
        #[derive(Deserialize)]
        struct CodexThreadReadResult {
            thread: CodexThread,
        }
        self.call::<CodexThreadReadResult>("thread/read", &json!({"threadId": id}))
            .map(|read| read.thread)
    }

    /// Starts a turn with the conversation's own model, sandbox and approvals.
    pub(super) fn start_turn(&mut self, id: &str, prompt: &str) -> Option<()> {
        let params = json!({"threadId": id, "input": [{"type": "text", "text": prompt}]});
        self.call::<IgnoredAny>("turn/start", &params).map(drop)
    }

    fn call<T: DeserializeOwned>(&mut self, method: &'static str, params: &Value) -> Option<T> {
        T::deserialize(self.exchange(method, params).ok_or_log(method)?).ok_or_log(method)
    }

    fn exchange(&mut self, method: &str, params: &Value) -> io::Result<Value> {
        self.calls += 1;
        let request = json!({"id": self.calls, "method": method, "params": params});
        self.socket.send(request.to_string().into()).map_err(io::Error::other)?;

        for _ in 0..MESSAGES {
            let message = self.socket.read().map_err(io::Error::other)?.into_data();
            let Ok(mut message) = serde_json::from_slice::<Value>(&message) else { continue };
            if message["id"] == self.calls && message.get("method").is_none() {
                let code = message["error"]["code"].as_i64().unwrap_or_default();
                let result = message.get_mut("result").map(Value::take);
                return result
                    .ok_or_else(|| io::Error::other(format!("Codex refused with code {code}")));
            }
        }
        Err(io::Error::other("Codex did not answer"))
    }
}

fn open_socket(codex_home: &Path) -> io::Result<WebSocket<local::BlockingLocalStream>> {
    // Resolve the symlink, because its own path may be too long for a socket address.
    let path = codex_home.join("app-server-control/app-server-control.sock").canonicalize()?;
    let stream = local::dial(&path, IO_TIMEOUT)?;
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.set_write_timeout(Some(IO_TIMEOUT))?;

    let (socket, _) = tungstenite::client("ws://localhost/", stream)
        .map_err(|error| io::Error::other(error.to_string()))?;
    Ok(socket)
}
