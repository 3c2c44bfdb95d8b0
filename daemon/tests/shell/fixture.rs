//! The test fixture: an in-process daemon, and clients that talk to it line by line.

use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_daemon::exit::DaemonStartError;
use messaging_daemon::{DaemonEnvironment, DaemonInstance, DaemonStartOptions};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The timeout for any wait in a test.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Polls `look` until it returns a value. `None` if it never does.
pub(crate) fn poll<T>(mut look: impl FnMut() -> Option<T>) -> Option<T> {
    let end = std::time::Instant::now() + 3 * WAIT_TIMEOUT;
    loop {
        match look() {
            None if std::time::Instant::now() < end => std::thread::sleep(Duration::from_millis(5)),
            seen => return seen,
        }
    }
}

/// Returns the permission bits of `path`, without following a link.
pub(crate) fn mode(path: &Path) -> u32 {
    std::fs::symlink_metadata(path).unwrap().permissions().mode() & 0o777
}

/// A running daemon.
pub(crate) struct InProcessDaemonFixture {
    runtime: Runtime,
    folder: TempDir,
    stop: Option<oneshot::Sender<()>>,
    running: Option<JoinHandle<()>>,
}

/// Returns a new temporary folder and the path of a home in it.
pub(crate) fn fresh_home() -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir_in(messaging_runtime::files::short_temp_dir()).unwrap();
    let home = folder.path().join("home");
    (folder, home)
}

pub(crate) fn options(home: &Path) -> DaemonStartOptions {
    let environment = DaemonEnvironment::default();
    DaemonStartOptions { home: home.to_path_buf(), host: None, log_level: None, environment }
}

/// Starts a daemon that must fail, and returns its error.
pub(crate) fn refusal(home: &Path) -> DaemonStartError {
    let runtime = Runtime::new().unwrap();
    runtime.block_on(DaemonInstance::start(&options(home))).err().expect("the start must fail")
}

impl InProcessDaemonFixture {
    pub(crate) fn start() -> InProcessDaemonFixture {
        let (folder, _) = fresh_home();
        InProcessDaemonFixture::start_in(folder)
    }

    /// Starts a daemon on the home in `folder`.
    pub(crate) fn start_in(folder: TempDir) -> InProcessDaemonFixture {
        let runtime = Runtime::new().unwrap();
        let mut rig = InProcessDaemonFixture { runtime, folder, stop: None, running: None };
        rig.launch();
        rig
    }

    /// Starts the daemon again on the same home.
    pub(crate) fn launch(&mut self) {
        let daemon = self.runtime.block_on(DaemonInstance::start(&options(&self.home()))).unwrap();
        let (stop, stopped) = oneshot::channel();
        self.stop = Some(stop);
        self.running = Some(self.runtime.spawn(daemon.run(async move {
            // A rig that is dropped stops its daemon as well.
            let _ = stopped.await;
        })));
    }

    pub(crate) fn home(&self) -> PathBuf {
        self.folder.path().join("home")
    }

    pub(crate) fn admin(&self) -> LineIpcTestClient {
        LineIpcTestClient::connect(&self.home().join("run/admin.sock")).expect("a hello")
    }

    pub(crate) fn agent(&self) -> LineIpcTestClient {
        LineIpcTestClient::connect(&self.home().join("run/agent.sock")).expect("a hello")
    }

    /// Asks the daemon to stop, as a signal would, and waits for it to end.
    pub(crate) fn stop(&mut self) {
        drop(self.stop.take());
        self.wait();
    }

    /// Waits for the daemon to end.
    pub(crate) fn wait(&mut self) {
        let running = self.running.take().unwrap();
        // The timer must be made inside the runtime.
        let ended =
            self.runtime.block_on(async { tokio::time::timeout(WAIT_TIMEOUT, running).await });
        ended.expect("the daemon never stopped").unwrap();
    }
}

/// A client.
pub(crate) struct LineIpcTestClient {
    pub(crate) lines: BufReader<UnixStream>,
    pub(crate) hello: Value,
    calls: u64,
}

impl LineIpcTestClient {
    /// Connects and reads the hello. Returns `None` if the daemon disconnects first.
    pub(crate) fn connect(socket: &Path) -> Option<LineIpcTestClient> {
        let stream = UnixStream::connect(socket).ok()?;
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).unwrap();
        let mut client =
            LineIpcTestClient { lines: BufReader::new(stream), hello: Value::Null, calls: 0 };
        client.hello = client.read()?;
        Some(client)
    }

    /// Reads the next line, or `None` at the end of the stream.
    pub(crate) fn read(&mut self) -> Option<Value> {
        let mut line = String::new();
        match self.lines.read_line(&mut line) {
            Ok(0) => None,
            Ok(_) => Some(serde_json::from_str(&line).unwrap()),
            Err(error) if error.kind() == std::io::ErrorKind::ConnectionReset => None,
            Err(error) => panic!("the daemon says nothing: {error}"),
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.lines.get_mut().write_all(bytes).unwrap();
    }

    /// Sends a request without waiting for its answer.
    pub(crate) fn ask(&mut self, method: &str, params: &Value) -> u64 {
        self.ask_with(method, params, None)
    }

    /// Sends a request with a host's grant, without waiting for its answer.
    pub(crate) fn ask_with(&mut self, method: &str, params: &Value, grant: Option<&str>) -> u64 {
        self.calls += 1;
        let mut request =
            json!({"jsonrpc": "2.0", "id": self.calls, "method": method, "params": params});
        if let Some(grant) = grant {
            request["grant"] = json!(grant);
        }
        self.write(format!("{request}\n").as_bytes());
        self.calls
    }

    /// Sends a request and returns its result or error code.
    pub(crate) fn call(&mut self, method: &str, params: &Value) -> Result<Value, String> {
        self.call_with(method, params, None)
    }

    /// Sends a request with a host's grant, and returns its result or error code.
    pub(crate) fn call_with(
        &mut self,
        method: &str,
        params: &Value,
        grant: Option<&str>,
    ) -> Result<Value, String> {
        let id = self.ask_with(method, params, grant);
        loop {
            let answer = self.read().expect("an answer");
            if answer["id"] == id {
                return match answer.get("result") {
                    Some(result) => Ok(result.clone()),
                    None => Err(answer["error"]["data"]["code"].as_str().unwrap().to_owned()),
                };
            }
        }
    }

    /// Reads to the end of the connection.
    pub(crate) fn drain(&mut self) -> Vec<u8> {
        let mut rest = Vec::new();
        // A reset after the last line counts as a normal end.
        let _ = self.lines.read_to_end(&mut rest);
        rest
    }
}
