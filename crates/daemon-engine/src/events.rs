//! Defines every log event of the daemon, with its level and fields.
//! Spec: §8.1, §12 "Logs"
//!
//! A field's type must be [`LogSafe`], so that text chosen by a peer or a caller cannot reach the
//! log. Only counts, codes, protocol-generated ids, this device's session names and fixed strings
//! are allowed.

use messaging_core::code::Code;
use messaging_core::ids::{ClientKind, MachineId, SessionName, Ulid};
use serde_json::Value;

/// An event's severity. A configured level shows events of that level and all more severe ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DaemonLogLevel {
    /// A bug in this program, or a state that it cannot recover from by itself.
    Error,
    /// Something a person may want to act on.
    Warn,
    /// Normal operation.
    Info,
    /// One line per envelope or call.
    Debug,
}

impl DaemonLogLevel {
    /// Parses the level name `text`. Returns `None` if it is unknown.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "error" => Some(Self::Error),
            "warn" => Some(Self::Warn),
            "info" => Some(Self::Info),
            "debug" => Some(Self::Debug),
            _ => None,
        }
    }

    /// Returns the level's name in the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Warn => "warn",
            Self::Info => "info",
            Self::Debug => "debug",
        }
    }
}

/// A value that is safe to write to the log.
pub trait LogSafe {
    /// Returns the value to log.
    fn logged(&self) -> Value;
}

impl LogSafe for u64 {
    fn logged(&self) -> Value {
        Value::from(*self)
    }
}

impl LogSafe for u32 {
    fn logged(&self) -> Value {
        Value::from(*self)
    }
}

impl LogSafe for &'static str {
    fn logged(&self) -> Value {
        Value::from(*self)
    }
}

impl LogSafe for Code {
    fn logged(&self) -> Value {
        Value::from(self.as_str())
    }
}

macro_rules! log_safe_text {
    ($($type:ty),*) => {$(
        impl LogSafe for $type {
            fn logged(&self) -> Value {
                Value::from(self.as_str())
            }
        }
    )*};
}

log_safe_text!(MachineId, Ulid, SessionName, ClientKind);

/// The name of a key in the person's own configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigKey(pub(crate) String);

impl LogSafe for ConfigKey {
    fn logged(&self) -> Value {
        Value::from(self.0.as_str())
    }
}

/// A device or member id that the supervising host issued and signed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostIssuedId(String);

impl HostIssuedId {
    /// Accepts an id of 1 to 128 printable ASCII characters.
    pub(crate) fn of(text: &str) -> Option<Self> {
        let is_valid =
            (1..=128).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
        is_valid.then(|| Self(text.to_owned()))
    }
}

impl LogSafe for HostIssuedId {
    fn logged(&self) -> Value {
        Value::from(self.0.as_str())
    }
}

impl<T: LogSafe> LogSafe for Option<T> {
    fn logged(&self) -> Value {
        self.as_ref().map_or(Value::Null, LogSafe::logged)
    }
}

macro_rules! log_events {
    ($($(#[doc = $doc:literal])* $variant:ident $name:literal $level:ident { $($field:ident: $type:ty),* $(,)? })*) => {
        /// A log entry, without its timestamp.
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub enum LogEvent {
            $(
                $(#[doc = $doc])*
                $variant {
                    $(
                        #[doc = concat!("The line's `", stringify!($field), "`.")]
                        $field: $type,
                    )*
                },
            )*
        }

        impl LogEvent {
            /// Every event's name with its level, in table order.
            pub const TABLE: &'static [(&'static str, DaemonLogLevel)] = &[$(($name, DaemonLogLevel::$level),)*];

            /// The event's name, as logged.
            #[must_use]
            pub const fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $name,)*
                }
            }

            /// Returns the event's severity.
            #[must_use]
            pub const fn level(&self) -> DaemonLogLevel {
                match self {
                    $(Self::$variant { .. } => DaemonLogLevel::$level,)*
                }
            }

            /// Returns the event's named fields in order, omitting absent ones.
            #[must_use]
            pub fn fields(&self) -> Vec<(&'static str, Value)> {
                match self {
                    $(
                        Self::$variant { $($field),* } => {
                            let fields: Vec<(&'static str, Value)> = vec![$(
                                (
                                    stringify!($field).trim_start_matches("r#"),
                                    LogSafe::logged($field),
                                ),
                            )*];
                            fields.into_iter().filter(|(_, value)| !value.is_null()).collect()
                        }
                    )*
                }
            }
        }
    };
}

log_events! {
    /// The engine has loaded its database, identity and realm.
    DaemonStart "daemon.start" Info { version: &'static str, pid: u32 }
    /// The engine is serving requests.
    DaemonRunning "daemon.running" Info { ms: u64 }
    /// The device resumed from sleep, or its clock was set.
    DaemonWoke "daemon.woke" Info {}
    /// A stop was requested.
    DaemonStopping "daemon.stopping" Info {}
    /// Shutdown is complete.
    DaemonStopped "daemon.stopped" Info { ms: u64 }
    /// Other users can write to the home's parent directory.
    HomeParentWritable "home.parent_writable" Warn {}
    /// `config.json` contains a key that this version does not know.
    ConfigUnknownKey "config.unknown_key" Warn { key: ConfigKey }
    /// The store opened.
    StoreOpened "store.opened" Info { schema: u64 }
    /// A database write failed. `error` is the store's name for the failure.
    StoreFailing "store.failing" Error { error: &'static str }
    /// A database write succeeded after a failure.
    StoreRecovered "store.recovered" Info {}
    /// The database's write-ahead log is very large because of a long-running reader.
    StoreLogLarge "store.log_large" Warn { bytes: u64 }
    /// A connection opened.
    IpcOpen "ipc.open" Debug { conn: u64, tier: &'static str }
    /// A connection closed.
    IpcClose "ipc.close" Debug { conn: u64 }
    /// A connection was refused.
    IpcRefused "ipc.refused" Warn { reason: &'static str }
    /// A call was answered with an error. `method` is `?` for an unknown method.
    IpcError "ipc.error" Info { method: &'static str, code: Code }
    /// A grant from the supervising host authorized a call. The grant covers either one method, or
    /// the methods that the host may call on its own behalf.
    GrantAllowed "grant.allowed" Info { method: &'static str, scope: &'static str, dev: Option<HostIssuedId>, mbr: Option<HostIssuedId> }
    /// A call's grant was rejected. `reason` names the rule that it violated.
    GrantRefused "grant.refused" Warn { method: &'static str, reason: &'static str }
    /// A session's ticket was rejected. `reason` names the rule that it violated.
    TicketRefused "ticket.refused" Warn { reason: &'static str }
    /// A session registered for the first time.
    SessionRegistered "session.registered" Info { name: SessionName, agent: ClientKind }
    /// A session lost its last connection or unregistered, but stays addressable.
    SessionKept "session.kept" Info { name: SessionName, agent: ClientKind }
    /// A worker was created.
    WorkerSpawned "worker.spawned" Info { name: SessionName }
    /// A worker's result was stored.
    WorkerEnded "worker.ended" Info { name: SessionName }
    /// The judge decided about a message.
    JudgeVerdict "judge.verdict" Info { id: Ulid, side: &'static str, mode: &'static str, verdict: &'static str }
    /// The judge's command gave no verdict.
    JudgeFailed "judge.failed" Warn { outcome: &'static str }
    /// A notification was not delivered, through `desktop` or `command`.
    NotifyFailed "notify.failed" Warn { through: &'static str, outcome: &'static str }
    /// A session read an agent's note, output and recent turns.
    AgentPeeked "agent.peeked" Info { name: SessionName, by: SessionName, turns: u64 }
    /// A session with a new key took over a disconnected session's name.
    SessionTakenOver "session.taken_over" Info { name: SessionName, agent: ClientKind }
    /// A disconnected session expired.
    SessionExpired "session.expired" Info { name: SessionName, agent: ClientKind }
    /// The daemon is connecting to the relay. `attempt` counts from 1 since the last welcome.
    RelayConnecting "relay.connecting" Debug { attempt: u32 }
    /// The relay accepted the hello. `head` is its roster's last sequence number.
    RelayWelcome "relay.welcome" Info { head: u64 }
    /// The link closed.
    RelayClosed "relay.closed" Info { code: Option<u32> }
    /// The relay or the connection to it had a problem. `reason` is a fixed string of the daemon.
    RelayError "relay.error" Warn { reason: &'static str }
    /// A roster entry was applied.
    RosterApplied "roster.applied" Info { seq: u64, op: &'static str }
    /// A roster entry was refused.
    RosterRefused "roster.refused" Warn { seq: u64, code: Code }
    /// Two valid roster entries have the same sequence number.
    RosterFork "roster.fork" Error { seq: u64 }
    /// Another member was shown a different roster chain than this device.
    RosterDiverged "roster.diverged" Error { seq: u64, device: MachineId }
    /// A larger tree head of the key directory was adopted.
    DirAdopted "dir.adopted" Debug { size: u64 }
    /// Fetching a person from the key directory failed.
    DirFetch "dir.fetch" Warn { code: Code }
    /// The key directory contradicted itself, or this home was restored from an older backup.
    DirAlarm "dir.alarm" Error { kind: &'static str }
    /// This device was removed from its person's account.
    DirUnbound "dir.unbound" Warn {}
    /// A browser sign-in changed state.
    LoginState "login.state" Info { state: &'static str, purpose: Option<&'static str>, code: Option<Code> }
    /// An envelope was deferred until its sender's rate limit allows it.
    InboundDeferred "inbound.deferred" Debug { device: MachineId, r#type: &'static str }
    /// An envelope was dropped without an answer.
    InboundDropped "inbound.dropped" Info { device: Option<MachineId>, r#type: &'static str, code: Code }
    /// An envelope was answered with a rejection.
    InboundRejected "inbound.rejected" Info { device: MachineId, r#type: &'static str, code: Code }
    /// A request is waiting for the person's approval.
    InboundHeld "inbound.held" Info { device: MachineId }
    /// A request that awaits approval cannot be shown, because its stored data is damaged.
    HeldDamaged "held.damaged" Error { device: MachineId }
    /// A grant from another of the person's devices was rejected.
    GrantSkipped "grant.skipped" Warn { device: MachineId, code: Code }
    /// A device was linked for copying chats, or removed.
    HistorySet "history.set" Info { device: MachineId, action: &'static str }
    /// A device was added to the approvers, or removed from them.
    ApproverSet "approver.set" Info { device: MachineId, action: &'static str }
    /// A device was confirmed as that of the person whose name it has.
    DeviceConfirmed "device.confirmed" Info { device: MachineId }
    /// A browser was paired with the phone page, or removed.
    BrowserSet "web.browser" Info { name: SessionName, action: &'static str }
    /// An offer was added, changed or removed.
    OfferSet "offer.set" Info { name: SessionName, action: &'static str }
    /// Another device answered a permission prompt, and the hook was given the answer.
    ApproverAnswered "approver.answered" Info { device: MachineId, decision: &'static str }
    /// Another device's message about a permission prompt had no effect.
    ApproverRefused "approver.refused" Warn { device: MachineId, code: Code }
    /// Another person's card was not stored.
    CardSkipped "card.skipped" Debug { device: MachineId, code: Code }
    /// The consent grants that a removed device had signed were signed again. `lapsed` counts those
    /// of which some part needs the person's confirmation.
    GrantsResigned "grant.resigned" Info { kept: u64, lapsed: u64 }
    /// A sent envelope ended without being relayed.
    OutboxFinal "outbox.final" Info { id: Ulid, code: Code }
    /// A sent envelope expired in the outbox.
    OutboxExpired "outbox.expired" Info { id: Ulid }
    /// A call was refused because it contained something that looks like a credential.
    SecretRefused "secret.refused" Warn { method: &'static str, kind: &'static str }
    /// An agent's message was refused, because its message chain reached the limit without human
    /// input.
    LoopRefused "loop.refused" Warn { session: SessionName, root: Ulid }
    /// This device has a new encryption key.
    RotateDone "rotate.done" Info {}
    /// A new encryption key was not published, or a replaced one was not erased. `reason` is a
    /// fixed string of the daemon.
    RotateFailed "rotate.failed" Warn { reason: &'static str }
    /// A host or a command was called to wake a client. `ids` counts the items waiting for the
    /// client.
    WakeCall "wake.call" Info { outcome: &'static str, ids: u64 }
    /// The tau hub exited unexpectedly, and restarts after `seconds`.
    TauEnded "tau.ended" Warn { seconds: u64 }
    /// The SCP server exited unexpectedly, and restarts after `seconds`.
    ScpEnded "scp.ended" Warn { seconds: u64 }
    /// The phone page's server exited unexpectedly, and restarts after `seconds`.
    PageEnded "web.ended" Warn { seconds: u64 }
    /// The server of the offers exited unexpectedly, and restarts after `seconds`.
    OffersEnded "offers.ended" Warn { seconds: u64 }
    /// The relay that this device hosts exited unexpectedly, and restarts after `seconds`.
    HostedRelayEnded "host.relay_ended" Warn { seconds: u64 }
    /// The home was deleted, so the daemon stops.
    HomeGone "home.gone" Warn {}
    /// Another version has replaced the daemon's program. The daemon restarts into it, unless the outcome says why not.
    ProgramReplaced "program.replaced" Info { outcome: &'static str }
    /// The outcome of giving the relay the ticket with which it can wake this daemon's host.
    WakeArmed "wake.armed" Info { outcome: &'static str }
    /// The relay was asked to delete the wake ticket.
    WakeDisarmed "wake.disarmed" Info { outcome: &'static str }
    /// A snapshot of the home is held for the caller.
    SnapshotHeld "snapshot.held" Info { files: u64, bytes: u64 }
    /// The snapshot of the home was released.
    SnapshotReleased "snapshot.released" Info {}
    /// A retention sweep deleted rows.
    SweepDone "sweep.done" Debug { rows: u64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_dotted() {
        let mut names: Vec<&str> = LogEvent::TABLE.iter().map(|(name, _)| *name).collect();
        names.sort_unstable();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count);
        assert!(names.iter().all(|name| name.contains('.')));
    }

    #[test]
    fn an_absent_field_is_left_out() {
        let event = LogEvent::RelayClosed { code: None };
        assert_eq!(event.name(), "relay.closed");
        assert_eq!(event.level(), DaemonLogLevel::Info);
        assert!(event.fields().is_empty());
        let event = LogEvent::RosterRefused { seq: 7, code: Code::Expired };
        assert_eq!(event.fields(), [("seq", 7.into()), ("code", "expired".into())]);
    }

    #[test]
    fn raw_identifiers_are_written_without_their_mark() {
        let device = MachineId::parse("AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA").unwrap();
        let event = LogEvent::InboundDeferred { device, r#type: "message" };
        assert_eq!(event.fields().last(), Some(&("type", Value::from("message"))));
    }

    #[test]
    fn levels_are_ordered_loudest_first() {
        assert!(DaemonLogLevel::Error < DaemonLogLevel::Debug);
        assert_eq!(DaemonLogLevel::parse("warn"), Some(DaemonLogLevel::Warn));
        assert_eq!(DaemonLogLevel::parse("WARN"), None);
    }
}
