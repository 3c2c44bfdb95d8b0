//! An SCP client that uses none of our code, and a server to point it at.

use std::io::{BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messaging_testkit::programs::TestChildProcess;
use serde_json::{Value, json};

use crate::harness::{E2eDevice, executable, wait};

pub(crate) struct ScpTestServer {
    pub(super) process: TestChildProcess,
    pub(crate) socket: PathBuf,
    home: PathBuf,
    protocol: &'static str,
}

impl ScpTestServer {
    pub(crate) fn start(machine: &E2eDevice, protocol: &'static str) -> Self {
        Self::at(machine.home(), protocol, &[])
    }

    pub(super) fn at(home: &Path, protocol: &'static str, flags: &[&str]) -> Self {
        let arguments = ["--home", home.to_str().unwrap(), "scp", "serve", "--protocol", protocol];
        let variables = [("HOME", home), ("XDG_STATE_HOME", &home.join("state"))]
            .map(|(name, path)| (name, path.display().to_string()));
        let arguments: Vec<_> = arguments.iter().chain(flags).map(AsRef::as_ref).collect();
        let process =
            TestChildProcess::start_in(executable(), "messaging", &arguments, 0, &variables)
                .unwrap();
        let folder = if protocol == "scp/1" { "state/scp" } else { "state/kyora/relay" };
        let socket = home.join(folder).join("relay.sock");
        wait("SCP's socket", || UnixStream::connect(&socket).ok());
        Self { process, socket, home: home.to_owned(), protocol }
    }

    pub(super) fn kill_and_start(&mut self) {
        self.process.kill().unwrap();
        *self = Self::at(&self.home, self.protocol, &[]);
    }

    pub(super) fn connect(&self) -> ScpTestClient {
        let stream = UnixStream::connect(&self.socket).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(60))).unwrap();
        ScpTestClient {
            stream: BufReader::new(stream),
            method: String::new(),
            hello: Value::Null,
            events: Vec::new(),
        }
    }

    pub(super) fn try_hello(&self, mut params: Value) -> Result<ScpTestClient, String> {
        let mut client = self.connect();
        params["protocol"] = json!(self.protocol);
        client.hello = client.try_call("hello", params)?;
        Ok(client)
    }

    #[track_caller]
    pub(super) fn hello(&self, params: Value) -> ScpTestClient {
        self.try_hello(params).unwrap()
    }

    #[track_caller]
    pub(super) fn claim(&self, handle: &str) -> ScpTestClient {
        self.hello(json!({"claim": {"handle": handle, "harness": "codex", "session": handle}}))
    }

    /// Connects as a hook process of the endpoint that [`claim`](Self::claim) created.
    pub(super) fn hook(&self, handle: &str) -> ScpTestClient {
        self.hello(json!({"transient": true, "claim": {"harness": "codex", "session": handle}}))
    }

    /// Returns a shell script that becomes a client process. It sends each list of requests on a
    /// connection of its own, and prints the responses. `pid:OWN` gets its process id, and `pid:SHELL` its parent's.
    pub(crate) fn probe(&self, connections: &Value) -> String {
        self.probe_at(&self.socket, connections)
    }

    /// Does as [`probe`](Self::probe), at another socket of this device.
    pub(super) fn probe_at(&self, socket: &Path, connections: &Value) -> String {
        let file = self.socket.with_file_name("probe.json");
        std::fs::write(&file, json!([socket, connections]).to_string()).unwrap();
        let file = file.display();
        let tests = std::env::current_exe().unwrap();
        let test = "--exact scp::client::probe --ignored --nocapture";
        format!("PROBE='{file}' exec '{}' {test} 2>&1 >/dev/null", tests.display())
    }
}

#[test]
#[ignore = "the process of `Server::probe`, which other tests start"]
fn probe() {
    let orders = std::fs::read_to_string(std::env::var("PROBE").unwrap()).unwrap();
    let orders = orders.replace("pid:OWN", &format!("pid:{}", std::process::id()));
    let orders =
        orders.replace("pid:SHELL", &format!("pid:{}", std::os::unix::process::parent_id()));
    let (socket, connections): (PathBuf, Vec<Vec<Value>>) = serde_json::from_str(&orders).unwrap();
    let converse = |requests: Vec<Value>| {
        let mut stream = BufReader::new(UnixStream::connect(&socket).unwrap());
        if socket.ends_with("agent.sock") {
            // Skip the daemon's greeting.
            stream.read_line(&mut String::new()).unwrap();
        }
        for request in requests {
            writeln!(stream.get_mut(), "{request}").unwrap();
            let mut response = String::new();
            stream.read_line(&mut response).unwrap();
            std::io::stderr().write_all(response.as_bytes()).unwrap();
        }
        stream
    };
    // The connections stay open until the last has its answer.
    let _open: Vec<_> = connections.into_iter().map(converse).collect();
}

#[derive(Debug)]
pub(super) struct ScpTestClient {
    stream: BufReader<UnixStream>,
    /// The method of the last request.
    method: String,
    /// The result of `hello`.
    pub(super) hello: Value,
    /// The notifications so far.
    pub(super) events: Vec<Value>,
}

impl ScpTestClient {
    pub(super) fn write(&mut self, bytes: &[u8]) -> bool {
        self.stream.get_mut().write_all(bytes).is_ok()
    }

    pub(super) fn request(&mut self, method: &str, params: Value) -> bool {
        let mut frame = json!({"jsonrpc": "2.0", "id": 1, "method": method});
        frame["params"] = params;
        self.method = method.to_owned();
        self.write(format!("{frame}\n").as_bytes())
    }

    /// Reads the next response. `None` when the server has closed the connection.
    pub(super) fn response(&mut self) -> Option<Value> {
        loop {
            let mut line = String::new();
            self.stream.read_line(&mut line).ok()?;
            let mut frame: Value = serde_json::from_str(&line).ok()?;
            if frame["method"] != "fleet" {
                return Some(frame);
            }
            self.events.push(frame["params"].take());
        }
    }

    /// Returns the next result, or the error's code.
    pub(super) fn result(&mut self) -> Result<Value, String> {
        let mut frame = self.response().ok_or("closed")?;
        match frame.get("error") {
            Some(error) => {
                Err(error["data"]["code"].as_str().map_or(error.to_string(), Into::into))
            }
            None => Ok(self.checked(frame["result"].take())),
        }
    }

    pub(super) fn try_call(&mut self, method: &str, params: Value) -> Result<Value, String> {
        self.request(method, params);
        self.result()
    }

    #[track_caller]
    pub(super) fn call(&mut self, method: &str, params: Value) -> Value {
        self.request(method, params);
        let mut frame = self.response().unwrap();
        assert!(frame["error"].is_null(), "{method}: {frame}");
        self.checked(frame["result"].take())
    }

    #[track_caller]
    fn checked(&self, result: Value) -> Value {
        super::shapes::check(&self.method, &result);
        result
    }

    #[track_caller]
    pub(super) fn refusal(&mut self, method: &str, params: Value) -> String {
        self.try_call(method, params).unwrap_err()
    }

    #[track_caller]
    pub(super) fn send(&mut self, to: &str, body: &str) -> Value {
        self.call("send", json!({"to": to, "body": body}))
    }

    /// Waits for the oldest unread message, and acknowledges it.
    #[track_caller]
    pub(super) fn receive(&mut self) -> Value {
        let message = self.call("inbox", json!({"wait_s": 30}))["messages"][0].take();
        assert_eq!(self.call("ack", json!({"seqs": [message["seq"]]}))["acked"], 1);
        message
    }

    /// Returns those of the space-separated addresses that accept a message. `why` must predict each.
    #[track_caller]
    pub(super) fn reached(&mut self, addresses: &str) -> String {
        let accepts = |to: &&str| {
            let why = self.try_call("why", json!({"from": self.address(), "to": to}));
            let sent = self.try_call("send", json!({"to": to, "body": "x"}));
            assert_eq!(why.is_ok_and(|why| why["allowed"] == true), sent.is_ok(), "{to}: {sent:?}");
            assert!(
                sent.as_ref()
                    .err()
                    .is_none_or(|code| code == "not_found" || code.ends_with("_refused")),
                "{to}: {sent:?}"
            );
            sent.is_ok()
        };
        addresses.split(' ').filter(accepts).collect::<Vec<_>>().join(" ")
    }

    pub(super) fn address(&self) -> &str {
        self.hello["endpoint"]["address"].as_str().unwrap()
    }
}

/// Returns the string at a JSON pointer in each item of a list.
#[track_caller]
pub(super) fn column<'a>(list: &'a Value, pointer: &str) -> Vec<&'a str> {
    let items = list.as_array().unwrap().iter();
    items.map(|item| item.pointer(pointer).unwrap().as_str().unwrap()).collect()
}
