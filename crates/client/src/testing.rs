//! A scripted daemon for tests: a private home with a socket that answers as the test specifies.
//! Spec: §8.2

use std::io::{Read as _, Write as _};
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use messaging_ipc::error::{Refusal, RpcError};
use messaging_ipc::event::Event;
use messaging_ipc::hello::Hello;
use messaging_ipc::line::{LINE_BYTES, Lines};
use messaging_ipc::reply;
use messaging_ipc::request::Request;
use messaging_runtime::{files, local};
use serde_json::Value;

/// What the scripted daemon does with one request.
#[derive(Clone, Debug)]
pub enum Step {
    /// Answers with a result.
    Result(Value),
    /// Answers with a refusal.
    Refuse(Refusal),
    /// Sends events, then answers with a result.
    Events(Vec<Event>, Value),
    /// Sends events, answers with a result, and disconnects.
    Farewell(Vec<Event>, Value),
    /// Answers with these bytes.
    Raw(Vec<u8>),
    /// Does not answer.
    Silence,
    /// Disconnects.
    HangUp,
}

/// One call that the daemon received: the method and its parameters.
pub type Seen = (String, Value);

/// A daemon in a temporary private home. Its thread ends with the test's process.
#[derive(Debug)]
pub struct FakeDaemon {
    home: tempfile::TempDir,
    seen: Arc<Mutex<Vec<Seen>>>,
}

impl FakeDaemon {
    /// Starts a daemon that reports this version.
    pub fn start(script: impl Fn(&str, &Value) -> Step + Send + Sync + 'static) -> Self {
        Self::greeting(Hello::new(std::process::id(), None).line(), script)
    }

    /// Starts a daemon that sends `greeting`, which may be empty, instead of a hello.
    pub fn greeting(
        greeting: Vec<u8>,
        script: impl Fn(&str, &Value) -> Step + Send + Sync + 'static,
    ) -> Self {
        Self::greeting_by(move || greeting.clone(), script)
    }

    /// Starts a daemon that calls `greeting` for the first bytes of each connection.
    pub fn greeting_by(
        greeting: impl Fn() -> Vec<u8> + Send + 'static,
        script: impl Fn(&str, &Value) -> Step + Send + Sync + 'static,
    ) -> Self {
        let home = private_home();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build();
        let runtime = runtime.unwrap_or_else(|error| fail("runtime", &error));
        let path = crate::Place::home(home.path()).socket(crate::Socket::Admin);
        let listener = {
            let _context = runtime.enter();
            local::LocalListener::bind(&path, 0o600, None)
                .unwrap_or_else(|error| fail("bind", &error))
        };
        let seen = Arc::default();
        let script = Arc::new(script);
        let log: Arc<Mutex<Vec<Seen>>> = Arc::clone(&seen);
        std::thread::spawn(move || {
            while let Ok(stream) =
                runtime.block_on(listener.accept()).and_then(local::into_blocking)
            {
                let greeting = greeting();
                let script = Arc::clone(&script);
                let log = Arc::clone(&log);
                std::thread::spawn(move || serve(stream, &greeting, &*script, &log));
            }
        });
        Self { home, seen }
    }

    /// Returns the daemon's home.
    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns every call so far, in order.
    pub fn seen(&self) -> Vec<Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Creates a temporary home with an empty private `run/`.
pub fn private_home() -> tempfile::TempDir {
    let home = files::private_temporary_folder(".tmp", &files::short_temp_dir());
    let home = home.unwrap_or_else(|error| fail("temporary folder", &error));
    files::create_private_folder(&home.path().join("run"))
        .unwrap_or_else(|error| fail("private folder", &error));
    home
}

fn serve(
    mut stream: local::BlockingLocalStream,
    greeting: &[u8],
    script: &dyn Fn(&str, &Value) -> Step,
    log: &Mutex<Vec<Seen>>,
) {
    let mut lines = Lines::new(LINE_BYTES);
    let mut chunk = vec![0; 65_536];
    if stream.write_all(greeting).is_err() {
        return;
    }

    loop {
        while let Ok(Some(line)) = lines.next_line() {
            let mut last = false;
            let answer = match Request::parse(&line) {
                Err(bad) => reply::error_line(bad.id(), bad.error()),
                // Every command calls this first. The fake daemon always says that the caller is
                // not an agent.
                Ok(request) if request.method == "caller.check" => {
                    reply::result_line(&request.id, &serde_json::json!({"agent": false}))
                }
                Ok(request) => {
                    let params = request.params.unwrap_or(Value::Object(serde_json::Map::new()));
                    log.lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .push((request.method.clone(), params.clone()));
                    let step = script(&request.method, &params);
                    last = matches!(step, Step::Farewell(..));
                    match step {
                        Step::Result(result) => reply::result_line(&request.id, &result),
                        Step::Refuse(why) => {
                            reply::error_line(Some(&request.id), RpcError::from(why))
                        }
                        Step::Events(events, result) | Step::Farewell(events, result) => {
                            let mut bytes: Vec<u8> = events.iter().flat_map(Event::line).collect();
                            bytes.extend(reply::result_line(&request.id, &result));
                            bytes
                        }
                        Step::Raw(bytes) => bytes,
                        Step::Silence => Vec::new(),
                        Step::HangUp => return,
                    }
                }
            };
            if stream.write_all(&answer).is_err() || last {
                return;
            }
        }

        match stream.read(&mut chunk) {
            Ok(0) | Err(_) => return,
            Ok(read) => lines.push(chunk.get(..read).unwrap_or_default()),
        }
    }
}

#[allow(clippy::panic, reason = "a test that has no home cannot run")]
fn fail(what: &str, error: &std::io::Error) -> ! {
    panic!("{what}: {error}")
}
