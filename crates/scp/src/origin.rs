//! Checks a client's process keys against the kernel, so that one agent cannot act as another by naming its process.

use messaging_harness::caller::ProcessCallerKind;
use messaging_harness::session_file;
use messaging_ipc::call as ipc;
use messaging_ipc::methods::session::{CheckCaller, ProcessRef};
use messaging_ipc::scalars::List;
use messaging_runtime::ancestry::{ProcessAncestry, ProcessIdentity};

use crate::broker::ScpBroker;
use crate::error::{ScpError, ScpResult};
use crate::store::ScpParticipant;

/// The process behind a connection, with its ancestors.
pub(crate) struct ScpClientProcess<'a> {
    broker: &'a ScpBroker,
    family: Option<ProcessAncestry>,
}

impl<'a> ScpClientProcess<'a> {
    pub(crate) fn of(broker: &'a ScpBroker, pid: Option<u32>) -> Self {
        Self { broker, family: pid.and_then(ProcessAncestry::of) }
    }

    pub(crate) fn is_person(&self) -> bool {
        self.family.as_ref().is_some_and(|family| {
            family.host().is_some()
                && !ProcessCallerKind::identify(Some(&self.broker.options.place), family).is_agent()
        })
    }

    /// Returns the client's process and its ancestors, the nearest first.
    fn processes(&self) -> impl Iterator<Item = ProcessIdentity> {
        let ancestors = self.family.iter().flat_map(|family| &family.ancestors);
        self.family.iter().map(|family| family.me).chain(ancestors.map(|(process, _)| *process))
    }

    /// If the endpoint's process key names the client's process or one of its ancestors, records
    /// that process in the endpoint.
    pub(crate) fn record_verified_process(&self, row: &mut ScpParticipant) {
        let claimed_pid = row.process.as_deref().and_then(parse_pid).filter(|pid| *pid > 1);
        let is_claimed = |process: &ProcessIdentity| Some(process.pid) == claimed_pid;
        row.client = self.processes().next().filter(is_claimed);
        row.claimed_process = self.processes().skip(1).find(is_claimed);
    }

    /// Records the client in an endpoint that has no confirmed process, so that its limits have one to follow.
    pub(crate) fn record_connection(&self, row: &ScpParticipant) -> ScpResult<()> {
        let has_process = row.verified_process().is_some()
            || row.connected_from.is_some_and(|process| process.is_running());
        let (Some(client), false) = (self.processes().next(), has_process || row.is_human()) else {
            return Ok(());
        };

        // The program that started this server is the person's.
        let started_server = ProcessAncestry::current()
            .is_some_and(|server| server.ancestors.iter().any(|(process, _)| *process == client));
        if started_server {
            return Ok(());
        }
        self.broker.update_endpoint(&row.id, |row| row.connected_from = Some(client))
    }

    /// Returns the nearest process of a native agent or of another endpoint, below which the client claims `row`.
    pub(crate) async fn starting_agent(
        &self,
        row: &ScpParticipant,
    ) -> ScpResult<Option<ProcessIdentity>> {
        for process in self.processes() {
            let runs_endpoint = row.verified_process() != Some(process)
                && !self
                    .broker
                    .endpoints(|other| other.verified_process() == Some(process))
                    .is_empty();
            let ancestors = List::new(vec![ProcessRef { pid: process.pid, start: process.start }])?;
            if runs_endpoint
                || self.broker.call::<ipc::CallerCheck>(&CheckCaller { ancestors }).await?.agent
            {
                return Ok(Some(process));
            }
        }
        Ok(None)
    }

    /// Returns the worker or scoped endpoint in whose process the client runs. The client cannot leave that endpoint's tree.
    pub(crate) fn confining_endpoint(&self) -> Option<ScpParticipant> {
        let endpoint_of_process = |process| {
            closest_to_root(self.broker, |row| {
                row.verified_process().or(row.connected_from) == Some(process)
            })
            .filter(|row| process_of(self.broker, row).is_some())
            .or_else(|| closest_to_root(self.broker, |row| row.verified_process() == Some(process)))
        };
        self.processes().find_map(endpoint_of_process).filter(|row| {
            row.scope.is_some()
                || !row.caps.is_empty()
                || row.keeper.is_some()
                || row.has_server_limits
        })
    }

    /// Checks that the client may act as a new endpoint, or as one for which it has a token.
    pub(crate) fn check(&self, row: &ScpParticipant) -> ScpResult<()> {
        let mut session_files = self
            .family
            .iter()
            .flat_map(|family| session_file::of_ancestors(&self.broker.options.place, family));
        if session_files.any(|file| file.is_worker) {
            return Err(ScpError::unauthorized(
                "a worker of `messaging spawn` uses its own tools, not this socket",
            ));
        }
        if self.confining_endpoint().is_some_and(|root| !self.broker.is_in_subtree(row, &root.id)) {
            return Err(ScpError::unauthorized(
                "this process runs below a scoped endpoint, and cannot act outside its tree",
            ));
        }
        Ok(())
    }

    /// Checks that the client may act as an endpoint whose process key or session key it names.
    pub(crate) fn check_asserted(&self, row: &ScpParticipant) -> ScpResult<()> {
        if let Some(holder) = row.verified_process().filter(ProcessIdentity::is_running)
            && !self.processes().any(|process| process == holder)
        {
            return Err(ScpError::unauthorized(
                "another process holds this endpoint; act as it from that session's own shell",
            ));
        }
        self.check(row)
    }
}

/// Returns the process that an endpoint's limits follow: the one that it named, or else its client,
/// unless that also serves an endpoint outside this one's tree.
pub(crate) fn process_of(broker: &ScpBroker, row: &ScpParticipant) -> Option<ProcessIdentity> {
    let serves_only_its_tree = |client: &ProcessIdentity| {
        let served = broker.endpoints(|other| other.connected_from == Some(*client));
        served.iter().all(|other| broker.is_in_subtree(other, &row.id))
    };
    row.verified_process().or_else(|| row.connected_from.filter(serves_only_its_tree))
}

/// Returns the process id in a key of the form `pid:<pid>[:<start time>]`.
pub(crate) fn parse_pid(key: &str) -> Option<u32> {
    key.strip_prefix("pid:")?.split(':').next()?.parse().ok()
}

pub(crate) fn is_alive(key: &str) -> bool {
    parse_pid(key).and_then(ProcessAncestry::of).is_some_and(|family| family.me.is_running())
}

/// Returns the process keys in `lineage` that can determine a client's place in the tree: the first
/// 64 that have a start time.
pub(crate) fn placement_keys(lineage: &[String]) -> impl Iterator<Item = &String> {
    lineage.iter().filter(|key| key.matches(':').count() >= 2).take(64)
}

/// Returns the agent that holds a process key.
pub(crate) fn endpoint_of_key(broker: &ScpBroker, key: &String) -> Option<ScpParticipant> {
    closest_to_root(broker, |row| row.process.as_ref() == Some(key))
}

/// Returns the agent that holds the first held process key in `lineage`.
pub(crate) fn first_lineage_endpoint(
    broker: &ScpBroker,
    lineage: &[String],
) -> Option<ScpParticipant> {
    placement_keys(lineage).find_map(|key| endpoint_of_key(broker, key))
}

fn closest_to_root(
    broker: &ScpBroker,
    test: impl Fn(&ScpParticipant) -> bool,
) -> Option<ScpParticipant> {
    broker.endpoints(test).into_iter().min_by_key(|row| broker.ancestors(row).len())
}
