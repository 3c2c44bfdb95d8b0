//! Calls the bench's daemons, as a person or as a session.

use messaging_ipc::request::{Request, RequestId};
use serde_json::{Value, json};

use super::{CONN, DaemonEngineFixture, TestSessionHandle};
use crate::tests::merged;
use crate::turn::input::{ConnId, DaemonInput, SocketTier};

impl DaemonEngineFixture {
    /// Opens the admin connection [`CONN`] of a daemon.
    pub(crate) fn admin(&mut self, at: usize) {
        self.connect_client(at, ConnId(CONN));
    }

    /// Opens an admin connection for the person.
    fn connect_client(&mut self, at: usize, conn: ConnId) {
        let lineage = crate::ClientProcessAncestry::default();
        self.input(at, DaemonInput::IpcOpened { conn, tier: SocketTier::Admin, lineage });
    }

    /// Registers a session on a connection of its own.
    pub(crate) fn session(&mut self, at: usize, name: &str, more: Value) -> TestSessionHandle {
        let conn = self.daemons[at].calls + 1;
        self.connect_client(at, ConnId(conn));
        let key = format!("{name}-{conn}-the-key-of-a-session");
        let params = merged(json!({"key": key, "agent": "codex", "name": name}), &more);
        self.call(at, conn, "session.register", params).unwrap();
        let session = TestSessionHandle { daemon: at, conn, key };
        self.ask(&session, "events.subscribe", json!({})).unwrap();
        session
    }

    /// Registers `api` on the first daemon and `web` on the second, and waits for their presence.
    pub(crate) fn api_and_web(&mut self) -> (TestSessionHandle, TestSessionHandle) {
        let api = self.session(0, "api", json!({}));
        let web = self.session(1, "web", json!({}));
        self.advance(3_000);
        (api, web)
    }

    /// Registers a session again, on a new connection.
    pub(crate) fn resume(&mut self, session: &TestSessionHandle) -> TestSessionHandle {
        let at = session.daemon;
        self.daemons[at].calls += 1;
        let conn = 1_000_000 + self.daemons[at].calls;
        self.connect_client(at, ConnId(conn));
        let params = json!({"key": session.key, "agent": "codex"});
        self.call(at, conn, "session.register", params).unwrap();
        let session = TestSessionHandle { daemon: at, conn, key: session.key.clone() };
        self.ask(&session, "events.subscribe", json!({})).unwrap();
        session
    }

    /// Ends a session's connection.
    pub(crate) fn leave(&mut self, session: &TestSessionHandle) {
        self.input(session.daemon, DaemonInput::IpcClosed { conn: ConnId(session.conn) });
    }

    /// Makes a call as a session.
    pub(crate) fn ask(
        &mut self,
        session: &TestSessionHandle,
        method: &str,
        mut params: Value,
    ) -> Result<Value, String> {
        params["key"] = json!(session.key);
        self.call(session.daemon, session.conn, method, params)
    }

    /// Makes a call. An error is returned as its code.
    pub(crate) fn call(
        &mut self,
        at: usize,
        conn: u64,
        method: &str,
        params: Value,
    ) -> Result<Value, String> {
        let id = self.begin(at, conn, method, params);
        self.settle();
        self.answer(at, &id).unwrap_or_else(|| panic!("{method} was not answered"))
    }

    /// Begins a call that may be answered later.
    pub(crate) fn begin(&mut self, at: usize, conn: u64, method: &str, params: Value) -> String {
        let daemon = &mut self.daemons[at];
        daemon.calls += 1;
        let id = format!("c{}", daemon.calls);
        let request = Request {
            id: RequestId::Text(id.clone()),
            method: method.to_owned(),
            params: Some(params),
            grant: None,
        };
        self.turn(at, [DaemonInput::IpcRequest { conn: ConnId(conn), request }]);
        id
    }

    /// Removes and returns a call's answer.
    pub(crate) fn answer(&mut self, at: usize, id: &str) -> Option<Result<Value, String>> {
        let answer = self.daemons[at].answers.remove(id)?;
        Some(answer.map_err(|error| error["data"]["code"].as_str().unwrap().to_owned()))
    }

    /// Returns the full error with which a call was answered.
    pub(crate) fn error(&mut self, at: usize, id: &str) -> Value {
        self.daemons[at].answers.remove(id).expect("an answer").expect_err("an error")
    }

    /// Sends a text and returns its envelope's id.
    pub(crate) fn send(&mut self, from: &TestSessionHandle, to: &str, text: &str) -> String {
        let params = json!({"to": to, "parts": [{"text": text}]});
        let result = self.ask(from, "msg.send", params).unwrap();
        result["results"][0]["envelopeId"].as_str().unwrap().to_owned()
    }

    /// Returns the texts in a session's inbox, oldest first.
    pub(crate) fn texts(&mut self, session: &TestSessionHandle) -> Vec<String> {
        let result = self.ask(session, "inbox.list", json!({"limit": 200})).unwrap();
        let items = result["items"].as_array().unwrap();
        items.iter().rev().map(|item| item["preview"].as_str().unwrap().to_owned()).collect()
    }

    /// Returns the stage and code of a session's sent message.
    pub(crate) fn stage(&mut self, session: &TestSessionHandle, id: &str) -> String {
        let result = self.ask(session, "item.read", json!({"id": id})).unwrap();
        let stage = result["stage"].as_str().unwrap();
        match result["code"].as_str() {
            Some(code) => format!("{stage} {code}"),
            None => stage.to_owned(),
        }
    }
}
