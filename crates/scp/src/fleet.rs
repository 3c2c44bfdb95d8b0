//! Who is there: addresses, the views of endpoints and native agents, and what a viewer may see of them.

use std::rc::Rc;

use messaging_core::time::Ms;
use messaging_ipc::shapes::WorkerScope;
use messaging_runtime::clock::wall;
use serde_json::{Value, json};

use crate::broker::{Broker, HUMAN, MAILBOX};
use crate::error::{Error, Result};
use crate::hello::Mode;
use crate::methods::Call;
use crate::params::{Members as _, items, one_line, text, with};
use crate::protocol::{derived_id, timestamp};
use crate::store::Endpoint;

/// A session anywhere, as the daemon names it.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address {
    pub(crate) person: String,
    pub(crate) label: String,
    pub(crate) name: String,
}

impl Address {
    /// Reads the `person`, `label` and `agent` of an answer of the daemon.
    pub(crate) fn of(peer: &Value) -> Self {
        let [person, label, name] =
            ["person", "label", "agent"].map(|member| text(&peer[member]).to_owned());
        Self { person, label, name }
    }

    /// Reads an address of SCP.
    pub(crate) fn parse(broker: &Broker, address: &str) -> Result<Self> {
        let (me, here) = broker.me.borrow().clone();
        let (person, label, name) = match address.split('/').collect::<Vec<_>>()[..] {
            [name] | ["me" | "local", name] => (&*me, &*here, name),
            [machine, name] | ["me", machine, name] => (&*me, machine, name),
            [person, machine, name] => (person, machine, name),
            _ => return Err(Error::invalid("an address has at most three parts")),
        };
        let name =
            if ["", "me", "user"].contains(&name) && !address.is_empty() { MAILBOX } else { name };
        if [person, label, name].iter().any(|part| {
            part.is_empty()
                || part.contains(|c: char| !c.is_ascii_alphanumeric() && !"._-:".contains(c))
        }) {
            return Err(Error::not_found());
        }
        Ok(Self { person: person.to_owned(), label: label.to_owned(), name: name.to_owned() })
    }

    pub(crate) fn is_own(&self, broker: &Broker) -> bool {
        self.person == broker.me.borrow().0
    }

    pub(crate) fn is_local(&self, broker: &Broker) -> bool {
        self.is_own(broker) && self.label == broker.me.borrow().1
    }

    pub(crate) fn endpoint(&self, broker: &Broker) -> Option<Endpoint> {
        broker.named(&self.name).filter(|_| self.is_local(broker))
    }

    pub(crate) fn ours(&self) -> String {
        format!("{}/{}@{}", self.person, self.name, self.label)
    }

    pub(crate) fn id(&self, broker: &Broker) -> String {
        self.endpoint(broker).map_or_else(|| derived_id("ep", Ms(0), &self.ours()), |row| row.id)
    }

    /// Writes it as SCP does.
    pub(crate) fn shown(&self, broker: &Broker) -> String {
        let (Self { person, label, .. }, name) =
            (self, if self.name == MAILBOX { "me" } else { &self.name });
        match (self.is_local(broker), self.is_own(broker)) {
            (true, _) => local(&self.name),
            (_, true) => format!("{}{label}/{name}", broker.options.protocol.pick("", "me/")),
            _ => format!("{person}/{label}/{name}"),
        }
    }
}

pub(crate) fn local(handle: &str) -> String {
    format!("me/{}", if handle == MAILBOX { "" } else { handle })
}

/// Finds an endpoint of this server by its address.
pub(crate) fn endpoint_at(broker: &Broker, address: &str) -> Result<Endpoint> {
    Address::parse(broker, address)?.endpoint(broker).ok_or_else(Error::not_found)
}

/// Returns the `from` of an envelope that an endpoint of this server sends.
pub(crate) fn sender_of(row: &Endpoint) -> Value {
    let claims =
        json!({"harness": Some(&row.harness).filter(|_| row.id != HUMAN), "model": row.model});
    with(
        json!({"address": local(&row.handle), "endpoint": row.id, "user": "me", "auth": "local-uid", "claims": claims}),
        json!({"human": (row.id == HUMAN).then_some(true)}),
    )
}

/// A session with its place in a tree.
#[derive(Clone, Default)]
pub(crate) struct Node {
    pub(crate) address: Address,
    /// The names of its ancestors, the nearest first.
    ancestors: Vec<String>,
    scope: Option<WorkerScope>,
    pub(crate) view: Value,
}

impl Node {
    /// A session of which nothing else is known.
    pub(crate) fn at(address: Address) -> Self {
        Self { address, ..Self::default() }
    }

    pub(crate) fn with_view(self, view: Value) -> Self {
        Self { view, ..self }
    }

    pub(crate) fn of(broker: &Broker, row: &Endpoint) -> Self {
        let (person, label) = broker.me.borrow().clone();
        let ancestors = broker
            .ancestors(row)
            .iter()
            .filter_map(|id| Some(broker.endpoint(id).ok()?.handle))
            .collect();
        Self {
            address: Address { person, label, name: row.handle.clone() },
            ancestors,
            scope: row.scope,
            view: Value::Null,
        }
    }

    /// Predicts whether the daemon's scopes let `self` write to `to`, for lists and for checks before a send. The daemon decides.
    pub(crate) fn reaches(
        &self,
        broker: &Broker,
        to: &Self,
    ) -> std::result::Result<&'static str, &'static str> {
        let is_local = to.address.is_local(broker);
        let allows = |one: &Self, other: &Self| {
            let root = |node: &Self| node.ancestors.last().unwrap_or(&node.address.name).clone();
            let needed = match () {
                () if !to.address.is_own(broker) => WorkerScope::Team,
                () if !is_local => WorkerScope::Own,
                () if one.ancestors.first() == Some(&other.address.name)
                    || other.ancestors.contains(&one.address.name) =>
                {
                    WorkerScope::Parent
                }
                () if root(one) == root(other) => WorkerScope::Tree,
                () => WorkerScope::Own,
            };
            one.scope.is_none_or(|scope| scope >= needed)
        };
        match () {
            () if self.address == to.address => Ok("itself"),
            () if self.address.name == MAILBOX || (is_local && to.address.name == MAILBOX) => {
                Ok("the person is always reachable")
            }
            () if is_local && to.ancestors.contains(&self.address.name) => {
                Ok("an ancestor reaches its descendants")
            }
            () if !allows(self, to) => Err(
                "the sender's scope excludes the recipient; the person can widen it with `messaging workers scope`",
            ),
            () if !allows(to, self) => Err(
                "the recipient's scope excludes the sender; the person can widen it with `messaging workers scope`",
            ),
            () => Ok("both scopes allow it"),
        }
    }
}

/// Returns every session that the daemon knows.
pub(crate) async fn nodes(broker: &Broker) -> Result<Vec<Node>> {
    let person = broker.endpoint(HUMAN).map_err(|_| Error::unavailable())?;
    let (contacts, agents, workers) = tokio::try_join!(
        broker.call("contacts.list", json!({})),
        broker.call("agents.list", json!({})),
        broker.call_as(&person, "worker.list", json!({}))
    )?;
    let agent = |name: &str| {
        items(&agents["agents"]).iter().find(|agent| agent["agent"] == name).unwrap_or(&Value::Null)
    };
    let mut nodes: Vec<Node> = broker
        .endpoints(|_| true)
        .iter()
        .map(|row| Node { view: view(broker, row, agent(&row.handle)), ..Node::of(broker, row) })
        .collect();
    for entry in items(&contacts["entries"]) {
        let address = Address::of(entry);
        let known = if address.is_local(broker) { agent(&address.name) } else { &Value::Null };
        let worker = items(&workers["workers"])
            .iter()
            .find(|worker| !known.is_null() && worker["name"] == address.name);
        let scope = worker.and_then(|worker| worker.opt("scope").ok()?);
        // The person may have changed a worker's scope.
        if let Some(node) = nodes.iter_mut().find(|node| node.address == address) {
            node.scope = scope.or(node.scope);
            continue;
        }
        let ancestors: Vec<String> =
            std::iter::successors(known["parent"].as_str(), |name| agent(name)["parent"].as_str())
                .take(8)
                .map(str::to_owned)
                .collect();
        let is_online = entry["online"] == true && entry["kept"] != true;
        let view = json!({
            "id": address.id(broker), "address": address.shown(broker), "kind": if address.name == MAILBOX { "human" } else { "agent" },
            "harness": entry["client"], "model": null, "cwd": entry["folder"], "labels": {}, "title": known["title"], "status": status_of(known),
            "presence": if is_online { "online" } else { "offline" }, "last_seen": is_online.then(|| timestamp(wall())),
            "parent": ancestors.first().map(|name| local(name)), "depth": ancestors.len(), "scope": preset(scope),
        });
        nodes.push(Node { address, ancestors, scope, view });
    }
    Ok(nodes)
}

fn preset(scope: Option<WorkerScope>) -> &'static str {
    match scope {
        None | Some(WorkerScope::Team) => "open",
        Some(WorkerScope::Own) => "custom",
        Some(scope) => scope.as_str(),
    }
}

pub(crate) fn status_of(agent: &Value) -> Value {
    let status = &agent["status"];
    if status.is_null() {
        Value::Null
    } else {
        json!({"state": status["state"].as_str().unwrap_or("working"), "note": text(&status["note"])})
    }
}

/// Returns the view of an endpoint. `agent` is the daemon's row of its session.
pub(crate) fn view(broker: &Broker, row: &Endpoint, agent: &Value) -> Value {
    let (is_agent, ancestors) = (row.id != HUMAN, Node::of(broker, row).ancestors);
    let mut view = json!({
        "id": row.id, "address": local(&row.handle), "kind": if is_agent { "agent" } else { "human" }, "harness": is_agent.then_some(&row.harness),
        "model": row.model, "cwd": row.cwd, "labels": row.labels, "title": agent["title"], "presence": broker.presence(row),
        "status": status_of(agent), "last_seen": (row.last_seen > Ms(0)).then(|| timestamp(row.last_seen)),
    });
    if is_agent {
        (view["parent"], view["depth"], view["scope"]) = (
            json!(ancestors.first().map(|name| local(name))),
            json!(ancestors.len()),
            json!(preset(row.scope)),
        );
    }
    view
}

pub(crate) async fn view_of(broker: &Broker, id: &str) -> Result {
    let (row, agents) = (broker.endpoint(id)?, broker.call("agents.list", json!({})).await?);
    Ok(view(
        broker,
        &row,
        items(&agents["agents"])
            .iter()
            .find(|agent| agent["agent"] == row.handle)
            .unwrap_or(&Value::Null),
    ))
}

/// Returns the sessions that the caller may see, each with the reason. An observer sees all, as an agent without a scope does.
pub(crate) async fn visible(
    Call { broker, me, .. }: &Call<'_>,
) -> Result<Vec<(Node, &'static str)>> {
    let nodes = nodes(broker).await?;
    let viewer = nodes.iter().find(|node| node.view["id"] == me.id).cloned();
    let reason = |node: &Node| {
        viewer.as_ref().map_or(Some("an observer"), |viewer| viewer.reaches(broker, node).ok())
    };
    Ok(nodes.into_iter().filter_map(|node| reason(&node).map(|reason| (node, reason))).collect())
}

/// Tells the watchers that may see `about`.
pub(crate) fn notify(broker: &Broker, about: &Endpoint, mut event: Value) {
    if broker.watchers.borrow().is_empty() {
        return;
    }
    let about = Node::of(broker, about);
    event["at"] = json!(timestamp(wall()));
    broker.watchers.borrow_mut().retain(|watcher| {
        let Some(watcher) = watcher.upgrade() else { return false };
        let viewer = watcher
            .binding
            .borrow()
            .as_ref()
            .and_then(|binding| broker.endpoint(binding.endpoint.as_ref()?).ok());
        viewer.is_some_and(|viewer| Node::of(broker, &viewer).reaches(broker, &about).is_err())
            || watcher.notify(&event)
    });
}

pub(crate) async fn whoami(call: &Call<'_>) -> Result {
    view_of(call.broker, &call.me.id).await
}

pub(crate) async fn title(call @ Call { broker, me, params, .. }: &Call<'_>) -> Result {
    if me.id == HUMAN {
        return Err(Error::invalid("only agents have titles"));
    }
    // An explicit null clears the title, as an empty text does.
    let text = match params.get("text") {
        Some(Value::Null) => String::new(),
        _ => params.need("text")?,
    };
    broker.call_as(me, "session.note", json!({"title": one_line("title", &text, 64)?})).await?;
    whoami(call).await
}

pub(crate) async fn status(call @ Call { broker, me, params, mode, .. }: &Call<'_>) -> Result {
    let state = params.word("state", &["working", "waiting", "blocked", "done"])?;
    let now = params.opt::<String>("note")?.map(|note| one_line("note", &note, 280)).transpose()?;
    if *mode == Mode::ForeignHook {
        return whoami(call).await;
    }
    let state = state.or_else(|| now.is_none().then(|| "working".to_owned()));
    broker.call_as(me, "session.note", json!({"state": state, "now": now})).await?;
    let view = whoami(call).await?;
    notify(
        broker,
        me,
        json!({"type": "status", "endpoint": view["address"], "status": view["status"]}),
    );
    broker.stir();
    Ok(view)
}

async fn listed(call @ Call { broker, params, .. }: &Call<'_>) -> Result<Vec<Node>> {
    let (all, day_ago) = (params.flag("all")?, timestamp(wall().minus(86_400_000)));
    let is_recent = |view: &Value| {
        view["presence"] != "offline"
            || view["last_seen"].as_str().is_none_or(|seen| *seen > *day_ago)
    };
    let is_wanted = |view: &Value| {
        ["harness", "kind", "presence"]
            .iter()
            .all(|name| params[name].is_null() || params[name] == view[name])
    };
    Ok(visible(call)
        .await?
        .into_iter()
        .map(|(node, _)| node)
        .filter(|node| {
            node.address.is_own(broker) && (all || is_recent(&node.view)) && is_wanted(&node.view)
        })
        .collect())
}

pub(crate) async fn list(call: &Call<'_>) -> Result {
    if !call.params.flag("contacts")? {
        return Ok(
            json!({"endpoints": listed(call).await?.into_iter().map(|node| node.view).collect::<Vec<_>>()}),
        );
    }
    let others = visible(call)
        .await?
        .into_iter()
        .filter(|(node, _)| !node.address.is_own(call.broker) && node.view["kind"] == "agent");
    Ok(
        json!({"contacts": others.map(|(node, _)| pick(&node.view, &["address", "harness", "presence"])).collect::<Vec<_>>()}),
    )
}

fn pick(view: &Value, names: &[&str]) -> Value {
    names.iter().map(|name| (*name, view[name].clone())).collect()
}

pub(crate) async fn peers(call: &Call<'_>) -> Result {
    let others = visible(call)
        .await?
        .into_iter()
        .filter(|(node, _)| node.address.is_own(call.broker) && node.view["id"] != call.me.id);
    let peer = |(node, reason): (Node, _)| {
        with(
            pick(&node.view, &["address", "kind", "presence", "title", "status"]),
            json!({"reason": reason}),
        )
    };
    Ok(json!({"peers": others.map(peer).collect::<Vec<_>>()}))
}

pub(crate) async fn snapshot(call @ Call { broker, params, .. }: &Call<'_>) -> Result {
    let (views, mut unread): (Vec<Value>, _) =
        (listed(call).await?.into_iter().map(|node| node.view).collect(), json!({}));
    for view in &views {
        unread[text(&view["address"])] = json!(broker.db.unread(text(&view["id"]))?.len());
    }
    let activity = broker.activity.borrow();
    let activity: Vec<&Value> = activity
        .iter()
        .rev()
        .filter(|row| unread.get(text(&row["endpoint"])).is_some())
        .take(params.opt("activity")?.unwrap_or(200))
        .collect();
    Ok(json!({"endpoints": views, "activity": activity, "unread": unread, "broker": broker.about}))
}

pub(crate) async fn watch(call: &Call<'_>) -> Result {
    let (snapshot, watcher) = (snapshot(call).await?, Rc::downgrade(call.connection));
    let mut watchers = call.broker.watchers.borrow_mut();
    watchers.retain(|other| !other.ptr_eq(&watcher));
    watchers.push(watcher);
    Ok(snapshot)
}

pub(crate) async fn why(call @ Call { broker, me, params, .. }: &Call<'_>) -> Result {
    let seen = visible(call).await?;
    let find = |name| {
        let address = Address::parse(broker, &params.need::<String>(name)?)?;
        seen.iter()
            .map(|(node, _)| node)
            .find(|node| node.address == address)
            .ok_or_else(Error::not_found)
    };
    let (from, to) = (find("from")?, find("to")?);
    let is_mine = |node: &Node| {
        me.id == HUMAN || node.view["id"] == me.id || node.ancestors.contains(&me.handle)
    };
    if !from.address.is_local(broker) || !(is_mine(from) || is_mine(to)) {
        return Err(Error::not_found());
    }
    let verdict = from.reaches(broker, to);
    let consent = (verdict.is_ok() && !to.address.is_own(broker))
        .then_some("the other person's consent decides on arrival");
    let reasons: Vec<_> = [verdict.unwrap_or_else(|why| why)].into_iter().chain(consent).collect();
    Ok(json!({"allowed": verdict.is_ok(), "reasons": reasons}))
}
