//! Lists the engine's inputs and effects.
//! Spec: §7, §8.2, §8.1

use messaging_core::file::{FileId, Hex};
use messaging_core::ids::{Hash, Label, PersonId, RelayUrl, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::route::RoutePath;
use messaging_core::time::Ms;
use messaging_directory_client::{
    DirectoryPins, IssuerHttpRequest, IssuerHttpResponse, WebRequestId,
};
use messaging_ipc::methods::daemon::SnapshotFile;
use messaging_ipc::request::Request;

use super::share_job::{ShareJob, ShareJobResult};
use crate::config::RelayAccess;
use crate::config::WakeCommand;
use crate::events::LogEvent;
use crate::identity::IdentityFile;
use crate::pairing::PairingFile;

/// A connection to one of the two local sockets. Ids are unique across both and never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnId(pub u64);

/// Which local socket a connection came through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SocketTier {
    /// `agent.sock`: only the agent methods.
    Agent,
    /// `admin.sock`: every method.
    Admin,
}

impl SocketTier {
    /// Returns the tier's name for the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Admin => "admin",
        }
    }
}

/// A local process. Its start time is part of its identity, because process ids are reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId {
    /// The process id.
    pub pid: u32,
    /// The start time, in ticks since boot.
    pub start: u64,
}

/// The ancestors of a client's process, as reported by the kernel rather than the client. Empty if
/// the kernel does not report them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientProcessAncestry {
    /// The client's own process.
    pub process: Option<ProcessId>,
    /// The program that runs the agent, if the client is an agent's server or hook: the nearest
    /// ancestor that is not a shell, or the client itself if a person started it in a terminal.
    pub host: Option<ProcessId>,
    /// Whether the client is in the process session of `host`.
    pub shares_hosts_session: bool,
    /// Whether `host` is a window of the person's that has started the client itself, and not through its agent's shell.
    pub is_started_by_window: bool,
    /// Whether the client has evidence of the person. It counts only if no agent has started the client.
    pub shows_person: bool,
    /// Whether the client is a command that a person typed in a terminal.
    pub is_typed: bool,
    /// Whether the client was found to read from a terminal.
    pub has_terminal: bool,
    /// Whether something outside this daemon shows that an agent started the client.
    pub shows_agent: bool,
    /// Every ancestor.
    pub ancestors: Vec<ProcessId>,
    /// The service that the client is, if the daemon itself started it. The other fields are then
    /// empty, because the daemon's own ancestors say nothing about its child.
    pub service: Option<SupervisedService>,
}

/// A child process that the daemon supervises, and trusts with calls that no other client may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SupervisedService {
    /// `messaging offer serve`.
    Offers,
    /// `messaging web serve`, which acts as the person for a paired browser.
    Page,
}

/// Identifies one connection attempt to a relay, so that a late event cannot affect its successor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId(pub u64);

/// Identifies one file write until its outcome is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SaveToken(pub u64);

/// Why a link closed or failed to open, as classified locally.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayLinkError {
    /// The relay or the network closed the connection.
    Closed,
    /// The host name did not resolve.
    Unresolved,
    /// Nothing answered at the address.
    Refused,
    /// Nothing answered in time.
    TimedOut,
    /// The address is unencrypted and not on localhost.
    NotLoopback,
    /// The relay has no room for another connection.
    Full,
    /// The TLS handshake failed.
    Tls,
    /// The post-quantum TLS handshake failed, but a classical one reaches the relay.
    LargeHello,
    /// None of the route's rendezvous servers can be reached.
    RendezvousUnreachable,
    /// The rendezvous server's name cannot be resolved.
    RendezvousUnresolved,
    /// The proxy gives no connection to it.
    RendezvousBehindProxy,
    /// Its port is closed.
    RendezvousPortClosed,
    /// Its certificate is not accepted.
    RendezvousCertificate,
    /// It refuses this device.
    RendezvousRefused,
    /// The relay's host does not answer on the route.
    HostSilent,
    /// The child that follows the route did not start or answer.
    TunnelFailed,
    /// The relay can be reached only by a route, and there is none.
    NoRoute,
    /// The route leads to this home's own relay, which it no longer hosts.
    HostingStopped,
    /// This device has no trusted root certificates to verify a relay with.
    NoRoots,
    /// The relay's certificate is invalid.
    BadCertificate,
    /// The relay's certificate has an unknown issuer.
    UnknownIssuer,
    /// The relay's certificate is for another name.
    OtherName,
    /// The relay's certificate is not valid at this device's current time.
    NotAtThisTime,
    /// The relay's certificate has expired, by this device's clock.
    Expired,
    /// The relay uses a CA certificate as its server certificate.
    CaAsServer,
    /// The proxy's address is invalid.
    ProxyUnknown,
    /// The proxy does not answer.
    ProxySilent,
    /// The proxy requires credentials, or rejected the given ones.
    ProxyPassword,
    /// The proxy refused the connection.
    ProxyRefused,
    /// The upgrade to a WebSocket was refused.
    Upgrade,
    /// Neither a frame nor a ping response arrived in time.
    Silent,
    /// A frame was larger than allowed.
    FrameTooLarge,
    /// The data is not WebSocket, or not text.
    Protocol,
    /// The operating system reported an I/O error.
    Io,
    /// The server did not prove that it has the pinned key.
    OtherKey,
}

impl RelayLinkError {
    /// Returns the text for `daemon.status` and the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Closed => "the connection closed",
            Self::Unresolved => "the relay's host name was not found",
            Self::Refused => "the relay is not responding",
            Self::TimedOut => "the relay did not answer in time",
            Self::NotLoopback => "an unencrypted relay must be on localhost",
            Self::Full => {
                "the relay is unavailable (HTTP 503): it is starting, on standby or full, or its proxy cannot reach it"
            }
            Self::Tls => "the TLS handshake with the relay failed",
            Self::RendezvousUnreachable => "the team's rendezvous server cannot be reached",
            Self::RendezvousUnresolved => {
                "the team's rendezvous server cannot be reached, because its name cannot be resolved"
            }
            Self::RendezvousBehindProxy => {
                "the team's rendezvous server cannot be reached, because the proxy gives no connection to it"
            }
            Self::RendezvousPortClosed => {
                "the team's rendezvous server cannot be reached, because its port is closed"
            }
            Self::RendezvousCertificate => {
                "the certificate of the team's rendezvous server is not accepted"
            }
            Self::RendezvousRefused => "the team's rendezvous server refuses this device",
            Self::HostSilent => "the computer that hosts the team's relay does not answer",
            Self::TunnelFailed => "the process that connects to the relay's host has failed",
            Self::HostingStopped => {
                "this computer has stopped hosting the relay; `messaging team host` starts it again"
            }
            Self::NoRoute => "this relay has no address of its own, so it needs its --route",
            Self::LargeHello => {
                "the post-quantum TLS handshake fails but a classical one works, probably because a firewall on this network drops large handshakes"
            }
            Self::NoRoots => "this device has no trusted root certificates",
            Self::BadCertificate => "the relay's certificate was not accepted",
            Self::UnknownIssuer => "the relay's certificate has an unknown issuer",
            Self::OtherName => "the relay's certificate is for another host name",
            Self::NotAtThisTime => {
                "the relay's certificate is not valid at this device's current time"
            }
            Self::Expired => "the relay's certificate has expired",
            Self::CaAsServer => "the relay uses a CA certificate as its server certificate",
            Self::ProxyUnknown => "the proxy's address is invalid",
            Self::ProxySilent => "the proxy is not responding",
            Self::ProxyPassword => "the proxy requires a valid user name and password",
            Self::ProxyRefused => "the proxy refused the connection",
            Self::Upgrade => "the relay refused the connection",
            Self::Silent => "the relay stopped responding",
            Self::FrameTooLarge => "the relay sent an oversized frame",
            Self::Protocol => "the relay violated the protocol",
            Self::OtherKey => "the relay does not have the pinned key",
            Self::Io => "the connection failed",
        }
    }
}

/// The engine's inputs.
#[derive(Debug)]
pub enum DaemonInput {
    /// The first input: the store is open and loaded.
    Start,
    /// A client connected, and the daemon's I/O layer has sent it the hello.
    IpcOpened {
        /// The new connection.
        conn: ConnId,
        /// The socket that the client connected to.
        tier: SocketTier,
        /// The client's ancestors.
        lineage: ClientProcessAncestry,
    },
    /// A client sent a well-formed request.
    IpcRequest {
        /// The connection.
        conn: ConnId,
        /// The request.
        request: Request,
    },
    /// A client disconnected.
    IpcClosed {
        /// The closed connection.
        conn: ConnId,
    },
    /// The WebSocket is open; no frame has come yet.
    LinkUp {
        /// The link that opened.
        link: LinkId,
        /// The name of its key exchange, if it has TLS.
        tls_group: Option<&'static str>,
    },
    /// The packets on the route to the relay now take this path.
    RoutePathChanged(Option<RoutePath>),
    /// A text frame arrived from the relay.
    LinkFrame {
        /// The link that received the frame.
        link: LinkId,
        /// The frame's text.
        text: String,
    },
    /// The link closed, or failed to open.
    LinkDown {
        /// The link that closed.
        link: LinkId,
        /// The close code, when one was received.
        close: Option<u16>,
        /// The reason.
        why: RelayLinkError,
    },
    /// A requested file write has ended.
    Saved {
        /// The write's token.
        token: SaveToken,
        /// Whether the write is durable.
        ok: bool,
    },
    /// An attempt to wake a client has ended.
    Woken {
        /// The attempt's id.
        call: WakeId,
        /// The outcome.
        end: WakeAttemptOutcome,
    },
    /// The share's run with this id has ended.
    ShareRunEnded(Ulid, ShareJobResult),
    /// The judge's command has ended.
    Judged {
        /// The question's id.
        call: MailJudgeId,
        /// The command's output, or why it gave none.
        output: Result<PeerText, WakeAttemptOutcome>,
    },
    /// The answer to [`DaemonEffect::ReadChatRetention`].
    ChatRetentionRead(crate::config::ChatRetention),
    /// A folder of [`DaemonEffect::CheckFolders`] no longer exists.
    FolderMissing(String),
    /// A worker's keeper and all processes of its command are gone.
    KeeperLost {
        /// The worker's task.
        task: Ulid,
    },
    /// A stored file will never reach the relay, although its message may have been sent.
    UploadFailed {
        /// The file.
        id: FileId,
        /// The cause, as a locally written text.
        why: String,
    },
    /// A stored file is only at the team's old relay, because this device had no room for a copy.
    UploadLeftBehind(FileId),
    /// Whether the link that is being dialled leads to the relay that this home hosts.
    DialsOwnRelay(bool),
    /// Another computer runs a relay with the keys of this home's.
    DuplicateRelay,
    /// A file of [`DaemonEffect::KeepFiles`] is on disk, and has this size.
    FileKept(FileId, u64),
    /// A request to the account service has ended.
    Answered {
        /// The request's id.
        id: WebRequestId,
        /// The response, if any.
        answer: Option<IssuerHttpResponse>,
    },
    /// The device resumed from sleep, or its clock was set.
    Woke,
    /// A requested snapshot is complete, or has failed and is deleted.
    Snapshotted {
        /// The snapshot's token.
        token: SaveToken,
        /// The snapshot, or `None` if it failed.
        copied: Option<CompletedSnapshot>,
    },
    /// The deadline passed.
    Tick,
    /// The process was asked to stop.
    Stop,
}

/// The effects that the engine can emit. The daemon's I/O layer carries them out in order.
#[derive(Debug)]
pub enum DaemonEffect {
    /// Sends a line to a client.
    IpcSend {
        /// The connection.
        conn: ConnId,
        /// The line, with its line feed.
        line: Vec<u8>,
        /// Whether the line answers a request, which frees one of the connection's slots for
        /// pending requests.
        answers: bool,
    },
    /// Closes a client's connection.
    IpcClose {
        /// The connection.
        conn: ConnId,
    },
    /// Opens a link, abandoning any that is still open.
    Dial {
        /// The new link's id.
        link: LinkId,
        /// The full connect address.
        url: RelayUrl,
        /// The only key to accept from the relay; without one, certificate authorities decide.
        relay_access: RelayAccess,
        /// The maximum frame size to accept, in bytes.
        max_frame: usize,
    },
    /// Sends a text frame.
    LinkSend {
        /// The link to send on.
        link: LinkId,
        /// The frame.
        text: String,
    },
    /// Closes a link.
    LinkClose {
        /// The link to close.
        link: LinkId,
    },
    /// Writes `identity.json`, durably, and answers with [`DaemonInput::Saved`].
    SaveIdentity {
        /// Identifies the write.
        token: SaveToken,
        /// The keys to write.
        identity: Box<IdentityFile>,
    },
    /// Writes `pairing.json`, durably, and answers with [`DaemonInput::Saved`].
    SavePairing {
        /// Identifies the write.
        token: SaveToken,
        /// The keys to write, and their purpose.
        pairing: Box<PairingFile>,
    },
    /// Erases `pairing.json`, durably, and answers with [`DaemonInput::Saved`]. A missing file counts as
    /// erased.
    ErasePairing {
        /// Identifies the operation.
        token: SaveToken,
    },
    /// Writes these fields of `config.json`, keeps the others, and answers with [`DaemonInput::Saved`].
    SaveConfig {
        /// Identifies the write.
        token: SaveToken,
        /// The relay.
        relay: RelayUrl,
        /// The relay's pinned key. `None` removes the old one.
        relay_access: RelayAccess,
        /// This device's person.
        person: PersonId,
        /// This device's label.
        label: Label,
    },
    /// Writes a personal team's names into `config.json`, keeps the other fields, and answers with
    /// [`DaemonInput::Saved`].
    SaveNames {
        /// Identifies the write.
        token: SaveToken,
        /// This device's person.
        person: PersonId,
        /// This device's label.
        label: Label,
    },
    /// Writes the team's id into `config.json` and keeps the other fields. Nothing waits for the
    /// result: a failed write is repeated at the next start.
    SaveTeam {
        /// The team's id.
        team: Hash,
    },
    /// Writes the directory realm into `config.json`, keeps the other fields, and answers with
    /// [`DaemonInput::Saved`].
    SaveRealm {
        /// Identifies the write.
        token: SaveToken,
        /// The realm.
        realm: Box<DirectoryPins>,
    },
    /// Asks a host to reload a client, with a 10 s timeout, and answers with [`DaemonInput::Woken`].
    Wake {
        /// Identifies the attempt.
        call: WakeId,
        /// The host to call.
        host: WakeHost,
        /// The ids of the waiting envelopes, at most 16.
        ids: Vec<Ulid>,
    },
    /// Starts, restarts or stops the relay that this device hosts.
    ReloadRelay,
    /// Starts, restarts or stops a service, as its settings say.
    Reload(SupervisedService),
    /// Starts or stops preventing the computer's idle sleep.
    StayAwake(bool),
    /// Notifies the person, as the `notify` settings say.
    Notify(UserNotification),
    /// Reads the project folders that macOS protects, while the person can answer its dialog.
    ReadProtectedFolders,
    /// Starts a share's run under this id, and answers with [`DaemonInput::ShareRunEnded`].
    StartShareRun(Ulid, Box<ShareJob>),
    /// Ends the processes of a share's run.
    StopShareRun(Ulid),
    /// Runs the judge's command, and answers with [`DaemonInput::Judged`].
    Judge {
        /// Identifies the question.
        call: MailJudgeId,
        /// The program and its arguments.
        argv: Vec<String>,
        /// The timeout after which the command is killed.
        timeout_seconds: u16,
        /// The line for the command's standard input, without the line feed.
        question: PeerText,
    },
    /// Read the chats' retention from `config.json` again. An unreadable file gets no answer, so that nothing is deleted.
    ReadChatRetention,
    /// Answer with [`DaemonInput::FolderMissing`] for each of these folders that no longer exists.
    CheckFolders(Vec<String>),
    /// Replaces the list of files to download. Each success is answered with [`DaemonInput::FileKept`].
    KeepFiles(Vec<FileToKeep>),
    /// Deletes a kept file.
    DeleteKeptFile(FileId),
    /// Deletes the copy of an upload, so that no later relay gets it.
    DeleteUploadCopy(FileId),
    /// Makes the relay hold a kept file for another seven days.
    RenewKeptFile(FileId),
    /// Checks that a worker's keeper is alive. If not, kills the command's process group, and
    /// answers with [`DaemonInput::KeeperLost`] once the group is empty.
    CheckKeeper {
        /// The worker's task.
        task: Ulid,
        /// The keeper.
        keeper: ProcessId,
        /// The leader of the command's group, once it has started.
        command: Option<ProcessId>,
    },
    /// Sends a request to the account service, with a 10 s timeout, and answers with
    /// [`DaemonInput::Answered`].
    Web {
        /// Identifies the request.
        id: WebRequestId,
        /// The request.
        ask: IssuerHttpRequest,
    },
    /// Copies the database and the configuration into `run/snapshot` in the background, and answers
    /// with [`DaemonInput::Snapshotted`].
    TakeSnapshot {
        /// Identifies the snapshot.
        token: SaveToken,
        /// The time recorded in the snapshot's manifest.
        at: Ms,
    },
    /// Deletes the snapshot, or cancels one in progress, and answers with [`DaemonInput::Saved`]. A missing
    /// snapshot counts as deleted.
    DropSnapshot {
        /// Identifies the operation.
        token: SaveToken,
    },
    /// Starts, restarts or stops the tau hub, as its settings say.
    ReloadTau,
    /// Writes a line to the log.
    Log(LogEvent),
    /// Closes the database and exits with status 0.
    Exit,
}

/// A chat's file, as a message describes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FileToKeep {
    /// The file.
    pub id: FileId,
    /// The key that checks its segments.
    pub key: Hex<32>,
    /// The plaintext's size in bytes.
    pub size: u64,
}

/// A notification for the person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserNotification {
    /// The cause of the notification.
    pub kind: NotificationKind,
    /// The id that `messaging notices` shows.
    pub id: String,
    /// The sender, or the person that an alarm concerns.
    pub from: Option<PersonId>,
    /// A one-line summary that names the sender, safe to display.
    pub title: String,
    /// The daemon's explanation or, with `notify.preview`, the start of the message.
    pub text: Option<PeerText>,
    /// When the event happened.
    pub at: Ms,
}

/// The causes of notifications, the least urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NotificationKind {
    /// An agent wrote to the person, asks for input, or has ended their task.
    Agent,
    /// A channel message mentions the person.
    Mention,
    /// A person sent a direct message.
    Message,
    /// A request waits for the person's answer.
    Request,
    /// An alert about keys, devices or the connection.
    Alarm,
}

/// Identifies one question to the judge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MailJudgeId(pub i64);

/// The maximum bytes read from the judge's output.
pub const JUDGE_OUTPUT_BYTES: usize = 65_536;

/// Identifies one attempt to wake a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct WakeId(pub u64);

/// The way to wake a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WakeHost {
    /// An OpenCode service, as the session described it.
    Opencode {
        /// The service's process.
        pid: u32,
        /// The folder whose plugin is to be loaded.
        location: String,
        /// OpenCode's id of the session.
        session_id: String,
    },
    /// A command that the device's person configured in `config.json`.
    Command {
        /// The session's name.
        session: SessionName,
        /// The command to run.
        command: WakeCommand,
    },
}

/// The outcome of a wake attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeAttemptOutcome {
    /// The host accepted the call.
    Done,
    /// The connection failed, or broke before an answer. Retried.
    Unreachable,
    /// The host did not answer in time, or the command did not exit in time. Retried for a host.
    TimedOut,
    /// The host answered with a 5xx status. Retried.
    ServerError,
    /// The command requested a retry (exit status 75). Retried.
    AgainLater,
    /// The host answered with any other status.
    Refused,
    /// The host's registration file does not exist.
    NoRegistration,
    /// Another user can write the registration, or it is not a regular file.
    NotPrivate,
    /// The registration is malformed.
    Malformed,
    /// The registration belongs to another process, or the host's process has exited.
    OtherProcess,
    /// The registration's address is not a loopback address.
    NotLoopback,
    /// The command does not exist or cannot be started.
    NotStarted,
    /// Another user can write the command, or it is not a regular file.
    UnsafeCommand,
    /// The command exited with another status.
    Failed,
    /// The command was killed because it ran past its timeout.
    Killed,
}

impl WakeAttemptOutcome {
    /// Returns the name for the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Unreachable => "unreachable",
            Self::TimedOut => "timed_out",
            Self::ServerError => "server_error",
            Self::AgainLater => "again_later",
            Self::Refused => "refused",
            Self::NoRegistration => "no_registration",
            Self::NotPrivate => "not_private",
            Self::Malformed => "malformed",
            Self::OtherProcess => "other_process",
            Self::NotLoopback => "not_loopback",
            Self::NotStarted => "not_started",
            Self::UnsafeCommand => "unsafe_command",
            Self::Failed => "failed",
            Self::Killed => "killed",
        }
    }

    /// Whether the failure is transient, so that the call may be retried.
    pub(crate) const fn is_transient(self) -> bool {
        matches!(self, Self::Unreachable | Self::TimedOut | Self::ServerError | Self::AgainLater)
    }
}

/// A complete snapshot, as listed in its manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompletedSnapshot {
    /// The snapshot's folder.
    pub folder: String,
    /// The snapshot's files.
    pub files: Vec<SnapshotFile>,
}

/// Issues the tokens that match a file write to its result.
#[derive(Debug, Default)]
pub(crate) struct SaveTokens(u64);

impl SaveTokens {
    /// Returns a token that this process has not used.
    pub(crate) fn next(&mut self) -> SaveToken {
        self.0 += 1;
        SaveToken(self.0)
    }
}

/// Whether an input is a status query or a stop request. Neither needs the database.
pub(crate) fn is_about_the_process(input: &DaemonInput) -> bool {
    match input {
        DaemonInput::Stop => true,
        DaemonInput::IpcRequest { request, .. } => {
            matches!(&*request.method, "daemon.status" | "daemon.health" | "daemon.stop")
        }
        _ => false,
    }
}
