//! Finds the servers that run, and says what they serve and where they differ from SCP.

use std::fs;
use std::path::{Path, PathBuf};

use messaging_runtime::ancestry::ProcessIdentity;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::limits::NOT_APPLIED;
use crate::methods::{NOT_SERVED, SERVED};
use crate::policy::ScpPolicyFile;
use crate::protocol::{CAPABILITIES, ScpProtocolRevision};

pub(crate) const CONFORMANCE: &str = "subset";

/// What differs from the specification, by its sections.
const DIFFERENCES: &[&str] = &[
    "5.1: The server exits when idle only with --idle-exit, and not while an endpoint is present. At SIGTERM it does not wait for pending requests.",
    "6.4: A claim that joins its session keeps that endpoint's handle. At most 150 endpoints are present; the oldest subagent then goes offline. An absent endpoint's inbox and allow list are kept for a day.",
    "6.5: Process keys are checked with the kernel where they can be. A process below an endpoint that a scope, a list or the policy limits cannot act outside that endpoint's tree, and a worker of `messaging spawn` cannot bind an endpoint.",
    "6.6: A human must pass the daemon's test for the person, and has a terminal unless tty is false. Without one it changes no rules and does not peek, but native agents and the daemon's guards still see the mailbox cli. join and live are refused.",
    "6.10: An incarnation through a grant is a new endpoint, with a new id and no descendants. Any other may join the earlier holder's groups again in its claim. Delivered messages keep their relation. A claim without a process is an incarnation; a client returns as the same holder with its resume token.",
    "7.3: Private data and attachments never leave the machine, and a message expires after 7 days at most. Thread names are ASCII. All recipients are checked first; one that is refused after another has the message is named in warnings.",
    "7.6: A first reply is not exempt from the inbox limit. require_reply of a person who is not trusted holds no stop.",
    "7.8, 12.2: The daemon's credential patterns, quotas, rates and causal budget replace SCP's. The causal budget, hops, a thread's length and a full inbox give no retry_after. prompted is a person's act, except from an endpoint with a parent.",
    "7.12: A recipient has ended when it is an ended worker or subagent, or has been offline for 10 s; a status of done is not enough.",
    "8.6: A worker is live until spawn_exit, whatever its status. wake changes nothing.",
    "9.1: A grant places a new or offline endpoint, and a spawn only directly below its issuer. In scp/1, a spawn grant without a scope is open. Spawns nest at most 4 deep, and count against workers.max. An endpoint has at most 256 unspent grants.",
    "9.3: A worker's endpoint ends with spawn_exit, which reads only grant, code, output and stderr. A hand-back counts as late every message that the worker has not acknowledged. spawn_steers gives no transcript.",
    "9.4: An offline agent keeps its status.",
    "10.2, 10.3: The daemon enforces presets with ep:, group: and tree:siblings, in both directions and for at most 64 agents of this device. In those rules, only a grant's ep: may name an agent that has not joined, a native agent or subagent that starts later is missed, and parent also admits descendants. This server enforces all other rules; a native sender learns of a refusal from an automatic reply. A child also inherits its parent's own rules, and its preset relative to itself.",
    "10.4: A reply passes scope whatever its kind.",
    "10.5: Groups have no rules or pins, and are not dropped when idle. A native agent, or an endpoint with rules of its own, gets no member allowance. A claim or a grant creates a group that does not exist.",
    "10.6: Admins change rules, but not groups, grants or their own ancestors. rules_widen also adds to an endpoint's own rules. In rules that the daemon enforces, it is clipped only when it is called, and narrowing an endpoint removes the selectors of its whole tree. rules_lift lifts both directions, and no inherited cap.",
    "10.9: The policy only narrows: its groups and symmetric_presets apply only within the file, and children always inherit, send_to and accept_from too. A judge section that is not off is an error. The method policy shows the rules only to the person.",
    "10.10, 11: why checks guards only for a sender that is a present endpoint, and its pair has only paused_until. Views have no peekable, and whoami has no peeks. watch tells of a message once for each recipient, if the viewer sees both ends. Of native agents it tells presence and mail, with hop 0, and no status or activity.",
    "13: Only its ancestors and the person can peek at a native agent. An ancestor also sees an endpoint's status while peek is off. A turn lists at most 10 tools.",
    "14: No hub method is served. Other devices and people are reached through the messaging relay, end-to-end encrypted; seq is 0 for them and for native agents. A contact's allowlist is `messaging grant set --agents`, and an answer passes its direction.",
    "15: The judge is the daemon's, with judge.own, judge.holdOutgoing and judge.cache in place of boundaries and budgets. Holds are requests that wait for this device's person; none is kept once answered, and hold_refuse sends no reason.",
    "16: log has the events of this server, at most 200,000. Activity is lost at a restart.",
];

/// What a running server writes into the home.
#[derive(Serialize, Deserialize)]
pub(crate) struct ScpRunningServerFile {
    pub(crate) socket: String,
    pub(crate) process: Option<ProcessIdentity>,
    /// The policy file; `None` with `--ignore-policy`.
    pub(crate) policy_file: Option<PathBuf>,
}

impl ScpRunningServerFile {
    pub(crate) fn path(home: &Path, protocol: ScpProtocolRevision) -> PathBuf {
        home.join(format!("scp/{}.json", protocol.slug()))
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ScpServerStatus {
    protocol: &'static str,
    socket: String,
    pid: u32,
    conformance: &'static str,
    capabilities: &'static [&'static str],
    served: &'static [&'static str],
    not_served: &'static [&'static str],
    differences: Vec<String>,
    /// The policy file, while it stops every send.
    #[serde(skip_serializing_if = "Option::is_none")]
    blocked_by: Option<PathBuf>,
    #[serde(skip_serializing_if = "Option::is_none")]
    policy_error: Option<String>,
}

/// Describes the servers that run for a home.
#[must_use]
pub fn servers(home: &Path) -> Vec<Value> {
    let describe = |protocol: ScpProtocolRevision| {
        let ScpRunningServerFile { socket, process, policy_file } =
            serde_json::from_slice(&fs::read(ScpRunningServerFile::path(home, protocol)).ok()?)
                .ok()?;
        let pid = process.filter(ProcessIdentity::is_running)?.pid;
        let unapplied_limits = NOT_APPLIED.map(|(name, _)| name).join(", ");
        let limits_note = format!(
            "Appendix D: hello reports these limits with the values that the schema requires, but they do not apply: {unapplied_limits}."
        );
        let differences =
            DIFFERENCES.iter().map(ToString::to_string).chain([limits_note]).collect();
        let policy_error = ScpPolicyFile::load(policy_file.clone()).error();
        let server = ScpServerStatus {
            protocol: protocol.name(),
            socket,
            pid,
            conformance: CONFORMANCE,
            capabilities: &CAPABILITIES,
            served: SERVED,
            not_served: &NOT_SERVED,
            differences,
            blocked_by: policy_error.as_ref().and(policy_file),
            policy_error,
        };
        serde_json::to_value(server).ok()
    };
    ScpProtocolRevision::ALL.into_iter().filter_map(describe).collect()
}

/// Says why the policy file of the protocol with this name is invalid.
#[must_use]
pub fn policy_error(protocol: &str) -> Option<String> {
    let protocol = ScpProtocolRevision::ALL.into_iter().find(|known| known.name() == protocol)?;
    ScpPolicyFile::load(protocol.policy_file()).error()
}
