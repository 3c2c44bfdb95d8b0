//! The JSON documents stored in the database. Their field names are part of the stored format.

use messaging_core::ids::{ClientKind, GroupName, SessionName, Ulid};
use messaging_core::time::Ms;
use messaging_harness::session_file::fresh_key;
use messaging_ipc::scalars::{SessionKey, True};
use messaging_ipc::shapes::WorkerScope;
use messaging_runtime::ancestry::ProcessIdentity;
use messaging_runtime::entropy::SystemRandom;
use serde::{Deserialize, Serialize};

use crate::address::{self, MAILBOX};
use crate::envelope::{ScpEnvelope, ScpSender, ScpSenderClaims};
use crate::error::{ScpError, ScpResult};
use crate::params::ScpLabels;
use crate::protocol::new_id;
use crate::rules::admins::ScpAdminRole;
use crate::rules::persistent_selectors::ScpPersistentSelectors;
use crate::rules::{ScpAgentSelector, ScpRuleLists, ScpScopeCap, ScpScopePreset};

/// The id of the person's endpoint.
pub(crate) const HUMAN: &str = "ep_0000000000000000000000001";
/// The sender of the server's own notices.
pub(crate) const SYSTEM: &str = "ep_0000000000000000000000002";

/// An agent that has claimed a handle, or the person. Each is a session of the daemon.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ScpParticipant {
    pub(crate) id: String,
    /// The key of its session.
    pub(crate) key: SessionKey,
    pub(crate) handle: SessionName,
    /// Empty for the person.
    pub(crate) harness: String,
    pub(crate) model: Option<String>,
    pub(crate) cwd: Option<String>,
    pub(crate) labels: ScpLabels,
    pub(crate) session: Option<String>,
    pub(crate) harness_session: Option<String>,
    /// The process key that its client asserts.
    pub(crate) process: Option<String>,
    /// The process that `process` names, if it is an ancestor of the client. The server keeps a
    /// session file for it: a file that makes `messaging` commands below that process act as this endpoint.
    #[serde(rename = "seat")]
    pub(crate) claimed_process: Option<ProcessIdentity>,
    /// The process that `process` names, if it is the client itself or a subagent's root.
    pub(crate) client: Option<ProcessIdentity>,
    /// The process that connected as this endpoint, if the kernel confirmed no `process`.
    pub(crate) connected_from: Option<ProcessIdentity>,
    /// The nearest process of another agent, among its client and that client's ancestors.
    pub(crate) started_by: Option<ProcessIdentity>,
    /// Whether lists or the policy limit it. This is kept up to date only while its process runs.
    #[serde(default)]
    pub(crate) has_server_limits: bool,
    pub(crate) parent: Option<String>,
    /// The scope that its session is registered with: the narrowest of `caps`.
    pub(crate) scope: Option<WorkerScope>,
    #[serde(default)]
    pub(crate) caps: Vec<ScpScopeCap>,
    #[serde(default, rename = "standing")]
    pub(crate) selectors: ScpPersistentSelectors,
    /// Whether its grant limited it, in place of the policy's default for children.
    #[serde(default)]
    pub(crate) has_grant_cap: bool,
    #[serde(default)]
    pub(crate) admin_roles: Vec<ScpAdminRole>,
    /// When its name last went to a new holder.
    pub(crate) reset_at: Option<Ms>,
    /// The hash of its resume token.
    pub(crate) token: Option<String>,
    /// The hash of the grant that it spent.
    pub(crate) grant: Option<String>,
    /// If the endpoint is a worker, the secret key with which this server supervises it.
    pub(crate) keeper: Option<SessionKey>,
    /// The hash of the last title that was inferred for it.
    pub(crate) inferred_title: Option<String>,
    /// A worker that has ended, or an endpoint whose name went to another.
    pub(crate) is_gone: bool,
    /// Whether its session should be registered with the daemon.
    pub(crate) is_present: bool,
    pub(crate) last_seen: Ms,
    pub(crate) hook_at: Option<Ms>,
    pub(crate) budgets: ScpHookCounters,
    /// Set on a caller's copy of the person's endpoint, if that caller has no terminal.
    #[serde(skip)]
    pub(crate) is_script: bool,
}

impl ScpParticipant {
    /// Returns an endpoint with a new id and key.
    pub(crate) fn new(handle: SessionName, harness: &str) -> ScpResult<Self> {
        Ok(Self {
            id: new_id("ep"),
            key: fresh_key(&mut SystemRandom).ok_or_else(ScpError::unavailable)?,
            handle,
            harness: harness.to_owned(),
            model: None,
            cwd: None,
            labels: ScpLabels::new(),
            session: None,
            harness_session: None,
            process: None,
            claimed_process: None,
            client: None,
            connected_from: None,
            started_by: None,
            has_server_limits: false,
            parent: None,
            scope: None,
            caps: Vec::new(),
            selectors: ScpPersistentSelectors::default(),
            has_grant_cap: false,
            admin_roles: Vec::new(),
            reset_at: None,
            token: None,
            grant: None,
            keeper: None,
            inferred_title: None,
            is_gone: false,
            is_present: false,
            last_seen: Ms(0),
            hook_at: None,
            budgets: ScpHookCounters::default(),
            is_script: false,
        })
    }

    pub(crate) fn is_human(&self) -> bool {
        self.id == HUMAN
    }

    pub(crate) fn is_at_terminal(&self) -> bool {
        self.is_human() && !self.is_script
    }

    pub(crate) fn is_subagent(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.starts_with("sub:"))
    }

    pub(crate) fn address(&self) -> String {
        address::format_local_address(&self.handle)
    }

    /// Returns its process, if the kernel confirmed the claim's key.
    pub(crate) fn verified_process(&self) -> Option<ProcessIdentity> {
        self.claimed_process.or(self.client)
    }

    /// Returns the kind of its session. The daemon reserves `cli` for the person.
    pub(crate) fn client_kind(&self) -> ScpResult<ClientKind> {
        Ok(ClientKind::parse(if self.harness == MAILBOX { "scp" } else { &self.harness })?)
    }

    pub(crate) fn claims(&self) -> ScpSenderClaims {
        ScpSenderClaims {
            harness: (!self.is_human()).then(|| self.harness.clone()),
            model: self.model.clone(),
            tty: self.is_script.then_some(false),
        }
    }

    /// Returns the `from` of its envelopes.
    pub(crate) fn sender(&self) -> ScpSender {
        ScpSender {
            human: True::when(self.is_human()),
            ..ScpSender::local(self.address(), self.id.clone(), self.claims())
        }
    }
}

/// What hooks have shown the agent since its session or its current prompt began. The counts are
/// checked against limits.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ScpHookCounters {
    pub(crate) stops: u64,
    pub(crate) directives: u64,
    pub(crate) pushes: u64,
    pub(crate) prompts: u64,
    pub(crate) is_briefed: bool,
    pub(crate) is_introduced: bool,
}

/// A token that gives a new endpoint its place in the tree of agents.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct ScpEndpointGrant {
    /// The token's hash.
    pub(crate) id: String,
    pub(crate) issuer: String,
    pub(crate) under: String,
    pub(crate) name: Option<SessionName>,
    pub(crate) title: Option<String>,
    pub(crate) labels: ScpLabels,
    pub(crate) scope: Option<WorkerScope>,
    /// The preset that `scope` stands for.
    pub(crate) preset: Option<ScpScopePreset>,
    pub(crate) lists: Option<ScpRuleLists>,
    pub(crate) allow: Vec<SessionName>,
    /// The selectors of `allow` other than `ep:`.
    pub(crate) patterns: Vec<ScpAgentSelector>,
    pub(crate) groups: Vec<GroupName>,
    pub(crate) expires: Ms,
    pub(crate) bind_process: Option<String>,
    /// The secret that marks the parent's messages to a worker. Set only for a spawn grant.
    pub(crate) steer_key: Option<String>,
    pub(crate) no_push: bool,
    pub(crate) peek: bool,
    pub(crate) spender: Option<String>,
    /// The worker's task.
    pub(crate) task: Option<Ulid>,
    pub(crate) is_over: bool,
}

impl ScpEndpointGrant {
    pub(crate) fn selectors(&self) -> impl Iterator<Item = ScpAgentSelector> {
        self.allow.iter().cloned().map(ScpAgentSelector::Agent).chain(self.patterns.clone())
    }

    pub(crate) fn is_spawn(&self) -> bool {
        self.steer_key.is_some()
    }

    pub(crate) fn is_redeemable(&self, now: Ms) -> bool {
        !self.is_over && self.spender.is_none() && self.expires > now
    }
}

/// A group's owner. The daemon has the members.
#[derive(Serialize, Deserialize)]
pub(crate) struct ScpGroupRecord {
    pub(crate) name: GroupName,
    pub(crate) owner: String,
}

/// A message in an endpoint's inbox. The daemon has its text.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ScpDelivery {
    pub(crate) seq: i64,
    pub(crate) endpoint: String,
    /// The daemon's id of the mail. For a hand-back (a worker's final result), the id of the
    /// worker's task.
    pub(crate) envelope: Ulid,
    pub(crate) head: ScpEnvelope,
    /// Text written by the server itself: a notice, or the first line of a hand-back.
    pub(crate) notice: Option<String>,
    pub(crate) is_handback: bool,
    /// The task that the first reply completes.
    pub(crate) task: Option<Ulid>,
    pub(crate) expires: Ms,
    pub(crate) injected_at: Option<Ms>,
    pub(crate) is_acked: bool,
    pub(crate) is_answered: bool,
    pub(crate) is_nudged: bool,
    pub(crate) is_restated: bool,
}

impl ScpDelivery {
    pub(crate) fn new(to: &ScpParticipant, envelope: Ulid, head: ScpEnvelope) -> Self {
        Self {
            seq: 0,
            endpoint: to.id.clone(),
            envelope,
            expires: head.expires_at.0,
            head,
            notice: None,
            is_handback: false,
            task: None,
            injected_at: None,
            is_acked: false,
            is_answered: false,
            is_nudged: false,
            is_restated: false,
        }
    }

    /// Returns the daemon's id of the mail; `None` for the server's own words.
    pub(crate) fn mail_id(&self) -> Option<Ulid> {
        self.notice.is_none().then_some(self.envelope)
    }
}

/// One recipient's copy of a message that an endpoint sent.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ScpSentCopy {
    pub(crate) envelope: Ulid,
    pub(crate) endpoint: String,
    pub(crate) id: String,
    pub(crate) thread: String,
    /// The recipient, as SCP writes it.
    pub(crate) address: String,
    pub(crate) hop: u64,
    /// A hash of the message's content, which a repeated send with the same `client_id` must match.
    pub(crate) digest: String,
    /// `None` in the records of older versions.
    pub(crate) sent_at: Option<Ms>,
    pub(crate) expires: Ms,
    /// Whether another device, the judge or the person may still refuse it.
    pub(crate) is_pending: bool,
}

/// A message's place in its thread, for any sender and recipient.
#[derive(Deserialize)]
pub(crate) struct ScpThreadPosition {
    pub(crate) id: String,
    pub(crate) thread: String,
    pub(crate) hop: u64,
}
