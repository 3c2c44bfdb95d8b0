//! What all connections share: the endpoints with their presence, and the way to the daemon.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::rc::{Rc, Weak};

use messaging_client::Client;
use messaging_core::time::Ms;
use messaging_harness::seat::worker::WorkerSeat;
use messaging_runtime::clock::wall;
use serde_json::{Value, json};
use tokio::sync::{Mutex, watch};
use tokio::time::{Duration, Instant, timeout_at};

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::store::{self, Db, Endpoint};
use crate::{Options, params};

/// The id of the person's endpoint, and the name of its session.
pub(crate) const HUMAN: &str = "ep_0000000000000000000000001";
pub(crate) const MAILBOX: &str = "cli";
pub(crate) const SYSTEM: &str = "ep_0000000000000000000000002";

pub(crate) struct Broker {
    pub(crate) options: Options,
    /// The `broker` member of `hello`.
    pub(crate) about: Value,
    pub(crate) db: Db,
    pub(crate) link: RefCell<Option<Rc<Link>>>,
    /// This device's person and label.
    pub(crate) me: RefCell<(String, String)>,
    endpoints: RefCell<BTreeMap<String, Endpoint>>,
    live: RefCell<HashMap<String, Live>>,
    /// Held while an endpoint is claimed, registered or ended.
    pub(crate) claiming: Mutex<()>,
    /// The ids of messages whose `send` records their deliveries itself.
    pub(crate) sending: RefCell<HashSet<String>>,
    /// Until when a delivery is offered to a hook.
    pub(crate) offers: RefCell<HashMap<i64, Ms>>,
    /// The prompts of grants that are not spent. They are bodies, so they stay in memory.
    pub(crate) prompts: RefCell<HashMap<String, String>>,
    pub(crate) activity: RefCell<VecDeque<Value>>,
    pub(crate) watchers: RefCell<Vec<Weak<Connection>>>,
    changes: watch::Sender<()>,
}

/// One connection to the daemon, and the endpoints whose keys it holds.
pub(crate) struct Link {
    pub(crate) client: Client,
    pub(crate) held: RefCell<HashSet<String>>,
}

/// What a restart forgets of an endpoint.
#[derive(Default)]
pub(crate) struct Live {
    pub(crate) connections: u32,
    /// Until when it counts as present after a restart.
    pub(crate) grace: Ms,
    pub(crate) ended_at: Option<Ms>,
    pub(crate) tool_at: Ms,
    /// The hop of the last message that it read, and when.
    pub(crate) received: Option<(u64, Ms)>,
    /// The presence that watchers were last told.
    pub(crate) told: &'static str,
    pub(crate) seat: Option<WorkerSeat>,
}

impl Broker {
    pub(crate) fn load(options: Options, about: Value, db: Db) -> Result<Self> {
        let rows: Vec<Endpoint> = db.docs("SELECT doc FROM endpoints", &[])?;
        // A hook's word outlasts the restart by itself.
        let grace = |row: &Endpoint| if row.is_present { wall().plus(60_000) } else { Ms(0) };
        let live = RefCell::new(
            rows.iter()
                .map(|row| (row.id.clone(), Live { grace: grace(row), ..Live::default() }))
                .collect(),
        );
        let endpoints = RefCell::new(rows.into_iter().map(|row| (row.id.clone(), row)).collect());
        let (link, me, claiming, sending, offers, prompts, activity, watchers) = Default::default();
        Ok(Self {
            options,
            about,
            db,
            link,
            me,
            endpoints,
            live,
            claiming,
            sending,
            offers,
            prompts,
            activity,
            watchers,
            changes: watch::Sender::new(()),
        })
    }

    pub(crate) fn endpoint(&self, id: &str) -> Result<Endpoint> {
        self.endpoints.borrow().get(id).cloned().ok_or_else(Error::not_found)
    }

    /// Returns the endpoints that are not gone and pass `test`, the oldest first.
    pub(crate) fn endpoints(&self, test: impl Fn(&Endpoint) -> bool) -> Vec<Endpoint> {
        self.endpoints.borrow().values().filter(|row| !row.is_gone && test(row)).cloned().collect()
    }

    pub(crate) fn named(&self, handle: &str) -> Option<Endpoint> {
        self.endpoints(|row| row.handle == handle).pop()
    }

    /// Returns an endpoint's ancestors, the nearest first.
    pub(crate) fn ancestors(&self, row: &Endpoint) -> Vec<String> {
        std::iter::successors(row.parent.clone(), |id| {
            self.endpoints.borrow().get(id)?.parent.clone()
        })
        .take(8)
        .collect()
    }

    pub(crate) fn save(&self, row: &Endpoint) -> Result<()> {
        self.db.write(|tx| store::put(tx, "endpoints", &row.id, row))?;
        self.remember(row);
        Ok(())
    }

    /// Changes an endpoint in memory only.
    pub(crate) fn remember(&self, row: &Endpoint) {
        self.endpoints.borrow_mut().insert(row.id.clone(), row.clone());
    }

    pub(crate) fn forget(&self, id: &str) -> Result<()> {
        self.db.write(|tx| tx.execute("DELETE FROM endpoints WHERE id = ?1", [id]))?;
        self.endpoints.borrow_mut().remove(id);
        self.live.borrow_mut().remove(id);
        Ok(())
    }

    pub(crate) fn touch(&self, id: &str) {
        self.endpoints.borrow_mut().get_mut(id).into_iter().for_each(|row| row.last_seen = wall());
    }

    /// Changes an endpoint durably.
    pub(crate) fn update(&self, id: &str, change: impl FnOnce(&mut Endpoint)) -> Result<()> {
        let mut row = self.endpoint(id)?;
        change(&mut row);
        self.save(&row)
    }

    pub(crate) fn live<T>(&self, id: &str, act: impl FnOnce(&mut Live) -> T) -> T {
        act(self.live.borrow_mut().entry(id.to_owned()).or_default())
    }

    pub(crate) fn presence(&self, row: &Endpoint) -> &'static str {
        let (now, (connections, grace)) =
            (wall(), self.live(&row.id, |live| (live.connections, live.grace)));
        let hooked = |ms| row.hook_at.is_some_and(|at| now.since(at) < ms);
        match () {
            () if row.is_gone => "offline",
            () if (connections > 0 && now.since(row.last_seen) < 60_000) || hooked(300_000) => {
                "online"
            }
            () if connections > 0 || hooked(1_800_000) || grace > now => "idle",
            () => "offline",
        }
    }

    pub(crate) fn link(&self) -> Result<Rc<Link>> {
        self.link.borrow().clone().ok_or_else(Error::unavailable)
    }

    /// Calls the daemon. Members that are `null` are left out.
    pub(crate) async fn call(&self, method: &str, params: Value) -> Result {
        Ok(self.link()?.client.call_raw(method, Some(params::present(params)), None).await?)
    }

    /// Calls the daemon as an endpoint's session.
    pub(crate) async fn call_as(&self, row: &Endpoint, method: &str, params: Value) -> Result {
        self.call(method, params::with(params, json!({"key": row.key}))).await
    }

    pub(crate) fn audit(
        &self,
        event: &str,
        endpoint: &str,
        about: Option<&str>,
        detail: &Value,
    ) -> Result<()> {
        Ok(self.db.write(|tx| store::audit(tx, event, endpoint, about, detail))?)
    }

    /// Wakes the calls that wait.
    pub(crate) fn stir(&self) {
        self.changes.send_replace(());
    }

    /// Waits for a change, or a second. Returns `false` if the time is over or the client has gone.
    pub(crate) async fn wait(&self, connection: &Connection, until: Instant) -> bool {
        if Instant::now() >= until || connection.is_closing() {
            return false;
        }
        let _ = timeout_at(
            until.min(Instant::now() + Duration::from_secs(1)),
            self.changes.subscribe().changed(),
        )
        .await;
        true
    }
}
