//! What all connections share: the endpoints with their presence, and the connection to the daemon.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::rc::{Rc, Weak};

use messaging_client::Client;
use messaging_core::ids::SessionName;
use messaging_core::time::Ms;
use messaging_harness::session_file::worker::WorkerSessionFile;
use messaging_ipc::call::Call;
use messaging_ipc::methods::session::ProxiedClient;
use messaging_runtime::clock::{SystemClock, wall};
use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, watch};
use tokio::time::{Duration, Instant, timeout_at};

use crate::ScpServerOptions;
use crate::activity::ScpActivity;
use crate::address::{ScpAddress, ScpLocalDevice};
use crate::audit::ScpAuditEntry;
use crate::connection::ScpConnection;
use crate::error::{ScpError, ScpResult};
use crate::inject::ScpDeliveryReservation;
use crate::limits::{
    CAUSAL_WINDOW_S, DEPTH_MAX, HOOK_IDLE_S, HOOK_ONLINE_S, ONLINE_WITHIN_S, RESTART_GRACE_S,
};
use crate::peek::{ScpPeekRates, ScpTurnTools};
use crate::policy::{self, ScpPolicyFile};
use crate::protocol::derived_id;
use crate::store::{self, HUMAN, ScpDatabase, ScpParticipant};
use crate::watch::ScpNativeWatchState;

pub(crate) struct ScpBroker {
    pub(crate) options: ScpServerOptions,
    pub(crate) about: ScpBrokerInfo,
    pub(crate) db: ScpDatabase,
    pub(crate) policy: ScpPolicyFile,

    pub(crate) link: RefCell<Option<Rc<ScpDaemonLink>>>,
    endpoints: RefCell<BTreeMap<String, ScpParticipant>>,
    live: RefCell<HashMap<String, ScpEndpointLiveState>>,
    /// Locked while an endpoint is being claimed, registered, given a scope or ended.
    pub(crate) claiming: Mutex<()>,
    /// The ids of messages that are being sent. `send` records the deliveries of these messages
    /// itself.
    pub(crate) sending: RefCell<HashSet<String>>,
    /// For each delivery that is offered to a hook, who has it and until when.
    pub(crate) offers: RefCell<HashMap<i64, ScpDeliveryReservation>>,
    /// The prompts of unspent grants. They count as message bodies, so they are kept in memory
    /// only.
    pub(crate) prompts: RefCell<HashMap<String, String>>,
    pub(crate) activity: RefCell<VecDeque<ScpActivity>>,
    pub(crate) watchers: RefCell<Vec<Weak<ScpConnection>>>,
    /// `None` until there is a watcher.
    pub(crate) native_watch: Mutex<Option<ScpNativeWatchState>>,
    pub(crate) peek_rates: RefCell<ScpPeekRates>,
    pub(crate) clock: SystemClock,
    changes: watch::Sender<()>,
}

/// The `broker` member of `hello`.
#[derive(Clone, Default, Serialize)]
pub(crate) struct ScpBrokerInfo {
    pub(crate) name: &'static str,
    pub(crate) conformance: &'static str,
    pub(crate) socket: String,
    pub(crate) dir: String,
    pub(crate) pid: u32,
}

/// One connection to the daemon.
pub(crate) struct ScpDaemonLink {
    pub(crate) client: Client,
    pub(crate) device: ScpLocalDevice,
    /// The ids of the endpoints whose sessions are registered on this connection.
    pub(crate) held: RefCell<HashSet<String>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ScpPresence {
    Online,
    Idle,
    Offline,
}

/// The part of an endpoint's state that is lost when the server restarts.
#[derive(Default)]
pub(crate) struct ScpEndpointLiveState {
    pub(crate) connections: u32,
    /// Whether all its unread mail in the daemon is recorded, so that new mail overtakes none.
    pub(crate) is_caught_up: bool,
    /// The time until which the endpoint counts as present after a server restart.
    pub(crate) grace: Ms,
    pub(crate) ended_at: Option<Ms>,
    pub(crate) tool_at: Ms,
    pub(crate) tools: ScpTurnTools,
    /// When one of this endpoint's messages was last shown to its spawner's stop hook (a stop
    /// push).
    pub(crate) pushed_at: Option<Ms>,
    /// The hop count of the last message that the endpoint read, and when it read it.
    pub(crate) received: Option<(u64, Ms)>,
    /// The presence that was last reported to watchers.
    pub(crate) told: Option<ScpPresence>,
    /// What the daemon was last told about its process.
    pub(crate) reported_client: ProxiedClient,
    /// Whether it has a rule that only this server enforces.
    pub(crate) has_server_rules: bool,
    pub(crate) session_file: Option<WorkerSessionFile>,
}

impl ScpEndpointLiveState {
    /// Returns the hop count of the last message that the endpoint read, if it read it recently.
    pub(crate) fn causal_hop(&self, now: Ms) -> Option<u64> {
        self.received
            .filter(|(_, at)| now.since(*at) <= CAUSAL_WINDOW_S * 1_000)
            .map(|(hop, _)| hop)
    }

    fn presence(&self, row: &ScpParticipant, now: Ms) -> ScpPresence {
        let is_within = |at: Ms, seconds: u64| now.since(at) < seconds * 1_000;
        let has_recent_hook = |seconds| row.hook_at.is_some_and(|at| is_within(at, seconds));
        let is_connected = self.connections > 0;
        if row.is_gone {
            ScpPresence::Offline
        } else if (is_connected && is_within(row.last_seen, ONLINE_WITHIN_S))
            || has_recent_hook(HOOK_ONLINE_S)
        {
            ScpPresence::Online
        } else if is_connected || has_recent_hook(HOOK_IDLE_S) || self.grace > now {
            ScpPresence::Idle
        } else {
            ScpPresence::Offline
        }
    }
}

impl ScpBroker {
    pub(crate) fn load(
        options: ScpServerOptions,
        about: ScpBrokerInfo,
        db: ScpDatabase,
    ) -> ScpResult<Self> {
        let rows = db.endpoints()?;
        let grace_deadline = wall().plus(RESTART_GRACE_S * 1_000);
        let present_endpoints = rows.iter().filter(|row| row.is_present);
        let live_states = present_endpoints
            .map(|row| {
                (
                    row.id.clone(),
                    ScpEndpointLiveState {
                        grace: grace_deadline,
                        ..ScpEndpointLiveState::default()
                    },
                )
            })
            .collect();
        Ok(Self {
            policy: ScpPolicyFile::load(policy::watched_file(&options)),

            options,
            about,
            db,
            link: RefCell::default(),
            endpoints: RefCell::new(rows.into_iter().map(|row| (row.id.clone(), row)).collect()),
            live: RefCell::new(live_states),
            claiming: Mutex::default(),
            sending: RefCell::default(),
            offers: RefCell::default(),
            prompts: RefCell::default(),
            activity: RefCell::default(),
            watchers: RefCell::default(),
            native_watch: Mutex::default(),
            peek_rates: RefCell::default(),
            clock: SystemClock::start_sleepless(),
            changes: watch::Sender::new(()),
        })
    }

    pub(crate) fn endpoint(&self, id: &str) -> ScpResult<ScpParticipant> {
        self.endpoints.borrow().get(id).cloned().ok_or_else(ScpError::not_found)
    }

    /// Returns the person's endpoint, which exists once the daemon has answered.
    pub(crate) fn human_endpoint(&self) -> ScpResult<ScpParticipant> {
        self.endpoint(HUMAN).map_err(|_| ScpError::unavailable())
    }

    /// Returns the endpoints that are not gone and pass `test`, the oldest first.
    pub(crate) fn endpoints(&self, test: impl Fn(&ScpParticipant) -> bool) -> Vec<ScpParticipant> {
        self.endpoints.borrow().values().filter(|row| !row.is_gone && test(row)).cloned().collect()
    }

    /// Whether there is a policy, an admin or a cap with lists. Otherwise the daemon decides alone.
    pub(crate) fn has_rules(&self) -> bool {
        self.policy.exists()
            || self
                .endpoints
                .borrow()
                .values()
                .any(|row| row.has_lists() || !row.admin_roles.is_empty())
    }

    pub(crate) fn endpoint_by_handle(&self, handle: &SessionName) -> Option<ScpParticipant> {
        self.endpoints(|row| row.handle == *handle).pop()
    }

    pub(crate) fn endpoint_at(&self, address: &ScpAddress) -> Option<ScpParticipant> {
        self.endpoint_by_handle(address.local_name()?)
    }

    /// Finds an endpoint by the address that a client wrote.
    pub(crate) fn find_endpoint(&self, address: &str) -> ScpResult<ScpParticipant> {
        self.endpoint_at(&self.parse_address(address)?).ok_or_else(ScpError::not_found)
    }

    pub(crate) fn parse_address(&self, address: &str) -> ScpResult<ScpAddress> {
        self.daemon_link()?.device.parse(address)
    }

    pub(crate) fn format_address(&self, address: &ScpAddress) -> String {
        address.to_scp_string(self.options.protocol)
    }

    /// Returns an endpoint's id, or a stable one for a session that is no endpoint.
    pub(crate) fn id_of(&self, address: &ScpAddress) -> ScpResult<String> {
        match self.endpoint_at(address) {
            Some(row) => Ok(row.id),
            None => Ok(derived_id(
                "ep",
                Ms(0),
                self.daemon_link()?.device.to_session_address(address).as_str(),
            )),
        }
    }

    /// Returns the ids of an endpoint's ancestors, the nearest first.
    pub(crate) fn ancestors(&self, row: &ScpParticipant) -> Vec<String> {
        let parent_of = |id: &String| self.endpoints.borrow().get(id)?.parent.clone();
        std::iter::successors(row.parent.clone(), parent_of).take(DEPTH_MAX + 1).collect()
    }

    /// Whether `row` is `root`, or descends from it.
    pub(crate) fn is_in_subtree(&self, row: &ScpParticipant, root: &str) -> bool {
        row.id == root || self.ancestors(row).iter().any(|id| id == root)
    }

    /// Whether `actor` is the person at a terminal, the endpoint `id`, or one of its ancestors.
    pub(crate) fn controls(&self, actor: &ScpParticipant, id: &str) -> bool {
        if actor.is_human() {
            return actor.is_at_terminal();
        }
        self.endpoint(id).is_ok_and(|row| self.is_in_subtree(&row, &actor.id))
    }

    pub(crate) fn save(&self, row: &ScpParticipant) -> ScpResult<()> {
        self.db.write(|tx| store::put_endpoint(tx, row))?;
        self.cache_endpoint(row);
        Ok(())
    }

    /// Changes an endpoint in memory only.
    pub(crate) fn cache_endpoint(&self, row: &ScpParticipant) {
        self.endpoints.borrow_mut().insert(row.id.clone(), row.clone());
    }

    pub(crate) fn delete_endpoint(&self, id: &str) -> ScpResult<()> {
        self.db.write(|tx| store::delete_endpoint(tx, id))?;
        self.endpoints.borrow_mut().remove(id);
        self.live.borrow_mut().remove(id);
        Ok(())
    }

    /// Deletes the absent endpoints that were last seen before `time`.
    pub(crate) fn forget_before(&self, time: Ms) -> ScpResult<()> {
        for row in self
            .db
            .endpoints()?
            .iter()
            .filter(|row| !row.is_present && row.last_seen < time)
            // Its children still inherit its rules.
            .filter(|row| {
                self.endpoints(|below| self.ancestors(below).contains(&row.id)).is_empty()
            })
        {
            self.delete_endpoint(&row.id)?;
        }
        Ok(())
    }

    pub(crate) fn touch(&self, id: &str) {
        if let Some(row) = self.endpoints.borrow_mut().get_mut(id) {
            row.last_seen = wall();
        }
    }

    /// Changes an endpoint durably.
    pub(crate) fn update_endpoint(
        &self,
        id: &str,
        change: impl FnOnce(&mut ScpParticipant),
    ) -> ScpResult<()> {
        let mut row = self.endpoint(id)?;
        change(&mut row);
        self.save(&row)
    }

    pub(crate) fn with_live_state<T>(
        &self,
        id: &str,
        act: impl FnOnce(&mut ScpEndpointLiveState) -> T,
    ) -> T {
        act(self.live.borrow_mut().entry(id.to_owned()).or_default())
    }

    pub(crate) fn presence(&self, row: &ScpParticipant) -> ScpPresence {
        let presence_of =
            |row: &ScpParticipant| self.with_live_state(&row.id, |live| live.presence(row, wall()));
        // A subagent runs in its root's process, and ends with it.
        if row.is_subagent()
            && let Some(id) = &row.parent
            && self.endpoint(id).is_ok_and(|root| presence_of(&root) == ScpPresence::Offline)
        {
            ScpPresence::Offline
        } else {
            presence_of(row)
        }
    }

    pub(crate) fn daemon_link(&self) -> ScpResult<Rc<ScpDaemonLink>> {
        self.link.borrow().clone().ok_or_else(ScpError::unavailable)
    }

    /// Calls the daemon.
    pub(crate) async fn call<C: Call>(&self, params: &C::Params) -> ScpResult<C::Result> {
        Ok(self.daemon_link()?.client.call::<C>(params).await?)
    }

    pub(crate) fn audit(&self, entry: &ScpAuditEntry) -> ScpResult<()> {
        Ok(self.db.write(|tx| store::append_audit_entry(tx, entry))?)
    }

    /// Wakes the calls that wait.
    pub(crate) fn wake_waiters(&self) {
        self.changes.send_replace(());
    }

    /// Waits for a change, for at most a second. Returns `false` if `until` has passed or the
    /// client has disconnected.
    pub(crate) async fn wait_for_change(&self, connection: &ScpConnection, until: Instant) -> bool {
        if Instant::now() >= until || connection.is_closing() {
            return false;
        }
        let recheck_at = until.min(Instant::now() + Duration::from_secs(1));
        let _ = timeout_at(recheck_at, self.changes.subscribe().changed()).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn presence_fades_with_the_time_since_the_last_call_or_hook() {
        let mut row = ScpParticipant::new("api".parse().unwrap(), "codex").unwrap();
        let connected = ScpEndpointLiveState { connections: 1, ..ScpEndpointLiveState::default() };
        assert_eq!(connected.presence(&row, Ms(59_999)), ScpPresence::Online);
        assert_eq!(connected.presence(&row, Ms(60_000)), ScpPresence::Idle);
        row.hook_at = Some(Ms(0));
        let hooked = [299_999, 300_000, 1_800_000]
            .map(|now| ScpEndpointLiveState::default().presence(&row, Ms(now)));
        assert_eq!(hooked, [ScpPresence::Online, ScpPresence::Idle, ScpPresence::Offline]);
    }
}
