//! The steps in which an agent puts a marker into every field of a call.

use messaging_daemon_engine::{ClientProcessAncestry, SocketTier};
use messaging_ipc::methods::Method;
use messaging_ipc::methods::held::DraftBasis;
use serde_json::{Value, json};

use super::people::params_for;
use super::step::{MessageKind, Route, Writer};
use super::window::AGENT;
use super::{ADA, DESK, SETTLE_MS, Story};
use crate::markers::{self, marker, remove};
use crate::sim_team::AGENT_KEY;
use crate::world::SimClientId;

pub(super) const CHANNEL: &str = "ops";

/// An id that matches nothing.
const ANY_ID: &str = "01JZ3V7H2Q4W8X9Y0Z1A2B3C4D";

/// The connection and the session of one step's writer.
struct WriterSession {
    writer: Writer,
    client: Option<SimClientId>,
    key: Value,
    name: String,
    /// The key of a worker's keeper.
    keeper: Option<Value>,
}

impl Story {
    pub(super) fn write_markers(&mut self, writer: Writer, route: Route) {
        let session = self.open_writer(writer);
        if route == Route::OtherMethods {
            self.call_other_methods(&session);
        } else {
            self.send_markers(&session, route);
        }

        self.team.advance(SETTLE_MS);
        if let Some(keeper) = session.keeper {
            let end = json!({"reason": "exited", "exit": 0, "stderr": ""});
            let report = json!({"keeperKey": keeper, "output": "", "cut": false, "end": end});
            self.team.call_from(session.client, "worker.report", report, SETTLE_MS);
        }
        if writer != Writer::Server
            && let Some(client) = session.client
        {
            self.team.world.client_disconnect(client);
        }
    }

    /// Connects a command in the agent's shell.
    pub(super) fn connect_command(&mut self) -> Option<SimClientId> {
        let ancestry =
            ClientProcessAncestry { ancestors: vec![self.window.process(0)], ..Default::default() };
        self.team.world.connect_as(DESK, SocketTier::Admin, ancestry)
    }

    fn open_writer(&mut self, writer: Writer) -> WriterSession {
        let mut session = WriterSession {
            writer,
            client: self.window.server,
            key: self.key(),
            name: AGENT.into(),
            keeper: None,
        };
        if writer != Writer::Server {
            session.client = self.connect_command();
        }
        let mut registration = json!({"agent": "claude-code", "channels": [CHANNEL]});
        if matches!(writer, Writer::NewSession | Writer::Worker) {
            let number = self.disclosures.begin_call(format!("the name of a {writer:?}"), false);
            let [key, keeper] = ["session", "keeper"].map(|role| key_for(role, number));
            session.name = marker(number, "name");
            if writer == Writer::Worker {
                let worker = json!({
                    "workerKey": key, "keeperKey": keeper, "name": session.name, "title": marker(number, "title"),
                    "scope": "team", "harness": marker(number, "agent")
                });
                self.call_as(&session, "worker.spawn", worker);
                self.start_worker(&session, &keeper);
                session.keeper = Some(keeper);
            }
            session.key = key;
            registration["name"] = session.name.clone().into();
            registration["agent"] = marker(number, "agent").into();
        }

        self.call_as(&session, "session.register", registration);
        session
    }

    fn start_worker(&mut self, lead: &WriterSession, keeper: &Value) {
        self.team.call_from(lead.client, "worker.start", json!({"keeperKey": keeper}), SETTLE_MS);
        self.team.call_from(lead.client, "worker.watch", json!({"keeperKey": keeper}), 1);
    }

    fn call_as(&mut self, session: &WriterSession, method: &str, mut params: Value) -> Value {
        params["key"] = session.key.clone();
        self.team.call_from(session.client, method, params, SETTLE_MS)
    }

    /// Makes a call that the daemon may refuse, but not for its form: it would then show nothing.
    fn call_with_markers(&mut self, session: &WriterSession, method: Method, params: Value) {
        let response = self.team.call_from(session.client, method.name(), params, SETTLE_MS);
        if response["error"]["data"]["code"] == "invalid_request" && method != Method::TaskCancel {
            self.fail("invalid-call", format!("{method}: {}", response["error"]));
        }
    }

    /// Has a model draft the answer to a new question.
    pub(super) fn draft(&mut self, basis: DraftBasis) {
        let id = self.send_request(MessageKind::Question)["envelopeId"].clone();
        let has_yes = basis == DraftBasis::Commits && self.may_send_unseen(false);
        let text = marker(self.disclosures.begin_call(format!("{basis:?}"), has_yes), "text");
        self.team.call(DESK, "request.draft", json!({"id": id, "text": text, "basis": basis}));
    }

    /// Sends a request from Ada to the window, and returns its ids.
    fn send_request(&mut self, kind: MessageKind) -> Value {
        let mut params = params_for(kind);
        params["key"] = AGENT_KEY.into();
        params["to"] = self.team.address(DESK, AGENT).into();
        params["parts"] = json!([{"text": "Tell me."}]);
        let sent = self.team.call(ADA, "msg.send", params)["result"]["results"][0].clone();
        self.team.advance(SETTLE_MS);
        sent
    }

    /// Has Bob hand a request of Ada's to the window, and returns its ids. She does not know the other writers' names.
    fn receive_request(&mut self, session: &WriterSession, kind: MessageKind) -> Option<Value> {
        let sent = self.send_request(kind);
        let id = &sent["envelopeId"];
        self.team.call(DESK, "request.answer", json!({"id": id, "answer": "once", "act": true}));
        self.call_as(session, "item.read", json!({"id": id}))["result"].as_object()?;
        if kind == MessageKind::Task {
            let report = json!({"taskId": sent["taskId"], "state": "TASK_STATE_WORKING"});
            self.call_as(session, "task.update", report);
        }
        Some(sent)
    }

    /// Gives Ada a task without markers, and returns its id.
    fn give_task(&mut self, session: &WriterSession) -> Option<Value> {
        let to = self.team.address(ADA, "shop");
        let task = json!({"to": to, "kind": "task", "parts": [{"text": "Do it."}]});
        let sent = self.call_as(session, "msg.send", task)["result"]["results"][0].clone();
        if sent["waiting"].is_object() {
            self.show_and_send(&sent["envelopeId"], None);
        }
        sent.get("taskId").cloned()
    }

    fn send_markers(&mut self, session: &WriterSession, route: Route) -> Option<()> {
        let method = match route {
            Route::Progress | Route::Result => Method::TaskUpdate,
            Route::Cancel => Method::TaskCancel,
            _ => Method::MsgSend,
        };
        let has_yes = self.may_send_unseen(route == Route::Channel);
        let number = self.disclosures.begin_call(format!("{route:?}"), has_yes);
        let mut params = markers::params(method, number);
        let mut delegation = remove(&mut params, "onBehalfOf");
        if method == Method::MsgSend {
            params["to"] = self.team.address(ADA, "shop").into();
        }

        match route {
            Route::Mail => {
                if let Some(mut question) = self.receive_request(session, MessageKind::Question) {
                    params["replyTo"] = question["envelopeId"].take();
                }
            }
            Route::Mailbox => params["to"] = self.team.address(ADA, "cli").into(),
            Route::Address => params["to"] = self.team.address(ADA, &marker(number, "to")).into(),
            Route::NewTask => params["kind"] = "task".into(),
            Route::PassedOnTask => {
                delegation["taskId"] =
                    self.receive_request(session, MessageKind::Task)?["taskId"].take();
                params["onBehalfOf"] = delegation;
                params["to"] = self.team.address(ADA, "docs").into();
                params["kind"] = "task".into();
            }
            Route::FollowUp | Route::Cancel => {
                // A follow-up has its task's context.
                remove(&mut params, "contextId");
                params["taskId"] = self.give_task(session)?;
            }
            Route::Progress | Route::Result => {
                params["taskId"] =
                    self.receive_request(session, MessageKind::Task)?["taskId"].take();
                let state = if route == Route::Result { "COMPLETED" } else { "WORKING" };
                params["state"] = format!("TASK_STATE_{state}").into();
            }
            Route::Chat | Route::Channel => {
                let person = self.team.persons[ADA].clone();
                let to = if route == Route::Chat { person } else { format!("#{CHANNEL}") };
                params = json!({"to": to, "parts": [{"text": marker(number, "text")}]});
            }
            Route::OtherMethods => return None,
        }
        params["key"] = session.key.clone();
        self.call_with_markers(session, method, params);
        Some(())
    }

    /// Calls each other method of the agent socket that takes words, while Ada waits for an answer and for a task.
    fn call_other_methods(&mut self, session: &WriterSession) {
        self.receive_request(session, MessageKind::Question);
        self.receive_request(session, MessageKind::Task);
        let first = self.disclosures.begin_call("a worker's keys".into(), false);

        for method in Method::ALL.iter().copied().filter(|method| method.is_agent()) {
            for name in markers::unclassified_types(method) {
                self.fail("unclassified", format!("say in markers.rs what {name} of {method} is"));
            }
            // No standing yes covers these words: they are not addressed to anybody.
            let number = self.disclosures.begin_call(method.to_string(), false);
            let mut params = markers::params(method, number);
            if markers::has_marker(&params) && make_valid(method, &mut params, session, first) {
                self.call_with_markers(session, method, params);
            }
            if method == Method::WorkerSpawn {
                self.start_worker(session, &key_for("keeper", first));
            }
        }

        // The first ending gets a reminder, and the second an automatic reply.
        let text = marker(self.disclosures.begin_call("the last text".into(), false), "text");
        for _ in 0..2 {
            self.call_as(session, "news.endTurn", json!({"text": text}));
        }
    }
}

fn key_for(role: &str, number: usize) -> Value {
    format!("the-key-of-the-{role}-number-{number}").into()
}

/// Adds the ids and keys that a method needs. Returns false if this is not the place to call it.
fn make_valid(method: Method, params: &mut Value, session: &WriterSession, worker: usize) -> bool {
    let add_worker_keys = |spawn: &mut Value| {
        spawn["key"] = session.key.clone();
        spawn["workerKey"] = key_for("session", worker);
        spawn["keeperKey"] = key_for("keeper", worker);
        spawn["scope"] = "team".into();
    };
    match method {
        // Each has its own routes.
        Method::MsgSend | Method::TaskUpdate | Method::TaskCancel => return false,
        // Only the key directory gets the token.
        Method::DeviceBind => return false,
        Method::ContactsFind | Method::Search => return true,
        Method::WorkerReport | Method::WorkerFinish | Method::WorkerRest => {
            params["keeperKey"] = key_for("keeper", worker);
            match method {
                Method::WorkerReport => _ = remove(params, "end"),
                Method::WorkerRest => add_worker_keys(&mut params["next"]),
                _ => {}
            }
            return true;
        }
        Method::WorkerSpawn => add_worker_keys(params),
        Method::SessionRegister => {
            remove(params, "ticket");
            // Only an OpenCode session has a host.
            remove(params, "host");
            params["folder"] = format!("/{}", params["folder"].as_str().unwrap_or_default()).into();
            for place in ["place", "beganIn"] {
                params[place] = json!({"path": params["folder"], "project": params["folder"]});
            }
            // The window's server takes these two from its harness, and not from the model.
            if session.writer == Writer::Server {
                params["agent"] = "claude-code".into();
                params["name"] = AGENT.into();
            }
        }
        Method::TaskList => _ = remove(params, "cursor"),
        Method::GroupChange => params["agents"] = json!([session.name]),
        Method::HeldConfirm => params["id"] = ANY_ID.into(),
        Method::FormConfirm | Method::FormAnswer => {
            params["token"] = ANY_ID.into();
            params["choice"] = "write".into();
        }
        _ => {}
    }
    params["key"] = session.key.clone();
    true
}
