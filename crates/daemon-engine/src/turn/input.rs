//! Lists the engine's inputs and effects.
//! Spec: §7, §8.2, §8.1

use messaging_core::ids::{Hash, Label, PersonId, RelayUrl, SessionName, Ulid};
use messaging_core::peer_text::PeerText;
use messaging_core::time::Ms;
use messaging_directory_client::{Pins, WebAnswer, WebAsk, WebId};
use messaging_ipc::request::Request;
use messaging_ipc::results::daemon::SnapshotFile;

use crate::config::WakeCommand;
use crate::events::LogEvent;
use crate::identity::IdentityFile;
use crate::pairing::PairingFile;

/// A connection to one of the two local sockets. Ids are unique across both and never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnId(pub u64);

/// Which local socket a connection came through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// `agent.sock`: the methods of agents.
    Agent,
    /// `admin.sock`: every method.
    Admin,
}

impl Tier {
    /// Returns the tier's name for the log.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Agent => "agent",
            Self::Admin => "admin",
        }
    }
}

/// A process of this machine. Ids are used again, so when it started belongs to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProcessId {
    /// Its id.
    pub pid: u32,
    /// When it started, in ticks since the machine did.
    pub start: u64,
}

/// The ancestors of a client's process, from the kernel and not from the client. Empty where the
/// kernel does not tell.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The client's own process.
    pub process: Option<ProcessId>,
    /// The program that runs the agent, if the client is an agent's server or hook: the nearest ancestor that is no shell, or
    /// the client itself when a person started it in a terminal.
    pub host: Option<ProcessId>,
    /// Whether the client is a command that a person typed in a terminal.
    pub is_typed: bool,
    /// Whether the client was seen to read a terminal.
    pub has_terminal: bool,
    /// Whether something outside this daemon shows that an agent started the client.
    pub shows_agent: bool,
    /// Every ancestor.
    pub ancestors: Vec<ProcessId>,
}

/// Identifies one connection attempt to a relay, so that a late event cannot affect its successor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct LinkId(pub u64);

/// Names one file write until its outcome is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SaveToken(pub u64);

/// Why a link ended or never began, in our own words.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkFault {
    /// The relay closed it, or the network did.
    Closed,
    /// The address's host name has no address.
    Unresolved,
    /// Nothing answered at the address.
    Refused,
    /// Nothing answered in time.
    TimedOut,
    /// An unencrypted address that is not on this machine.
    NotLoopback,
    /// The relay has no room for another connection.
    Full,
    /// The TLS handshake failed.
    Tls,
    /// This machine has no certificates by which it could know a relay.
    NoRoots,
    /// The relay's certificate is not one.
    BadCertificate,
    /// The relay's certificate has an unknown issuer.
    UnknownIssuer,
    /// The relay's certificate is for another name.
    OtherName,
    /// The relay's certificate is not valid at the time of this machine's clock.
    NotAtThisTime,
    /// The relay's certificate has expired, by this machine's clock.
    Expired,
    /// The relay uses a CA certificate as its server certificate.
    CaAsServer,
    /// A proxy is named in a way that is not understood.
    ProxyUnknown,
    /// The proxy does not answer.
    ProxySilent,
    /// The proxy wants a user and a password, or others.
    ProxyPassword,
    /// The proxy does not let this machine through.
    ProxyRefused,
    /// The upgrade to a WebSocket was refused.
    Upgrade,
    /// No frame and no answer to a ping in time.
    Silent,
    /// A frame was larger than allowed.
    FrameTooLarge,
    /// The data is not WebSocket, or not text.
    Protocol,
    /// The operating system refused.
    Io,
    /// The server did not prove that it has the pinned key.
    OtherKey,
}

impl LinkFault {
    /// The words that `daemon.status` and the log show.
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

/// Everything that can happen to the engine.
#[derive(Debug)]
pub enum In {
    /// The first input: the store is open and loaded.
    Start,
    /// A client connected; the shell has sent it the hello.
    IpcOpened {
        /// The new connection.
        conn: ConnId,
        /// Its socket.
        tier: Tier,
        /// The client's ancestors.
        lineage: Lineage,
    },
    /// A client's request, its shape checked.
    IpcRequest {
        /// The connection.
        conn: ConnId,
        /// The request.
        request: Request,
    },
    /// A client is gone.
    IpcClosed {
        /// Which.
        conn: ConnId,
    },
    /// The WebSocket is open; no frame has come yet.
    LinkUp {
        /// Which link.
        link: LinkId,
    },
    /// A text frame.
    LinkFrame {
        /// Which link.
        link: LinkId,
        /// Its text.
        text: String,
    },
    /// The link is gone, or never came up.
    LinkDown {
        /// Which link.
        link: LinkId,
        /// The close code, when one was received.
        close: Option<u16>,
        /// The reason.
        why: LinkFault,
    },
    /// A requested file write has ended.
    Saved {
        /// Which.
        token: SaveToken,
        /// Whether the write is durable.
        ok: bool,
    },
    /// An attempt to wake a client has ended.
    Woken {
        /// Which.
        call: WakeId,
        /// The outcome.
        end: WakeEnd,
    },
    /// The judge's command has ended.
    Judged {
        /// The question.
        call: JudgeId,
        /// What it printed, or why it gave no answer.
        output: Result<PeerText, WakeEnd>,
    },
    /// A worker's keeper and all processes of its command are gone.
    KeeperLost {
        /// The worker's task.
        task: Ulid,
    },
    /// A stored file will never reach the relay, although its message may have been sent.
    UploadFailed {
        /// The file.
        id: messaging_core::file::FileId,
        /// The cause, in our own words.
        why: String,
    },
    /// A request to the account service has ended.
    Answered {
        /// Which.
        id: WebId,
        /// The response, if any.
        answer: Option<WebAnswer>,
    },
    /// The machine slept, or its clock was set.
    Woke,
    /// A requested snapshot is complete, or has failed and is deleted.
    Snapshotted {
        /// Which.
        token: SaveToken,
        /// The copy.
        copied: Option<Copied>,
    },
    /// The deadline passed.
    Tick,
    /// The process was asked to stop.
    Stop,
}

/// The effects that the engine can emit. The shell carries them out in order.
#[derive(Debug)]
pub enum Out {
    /// Sends a line to a client.
    IpcSend {
        /// The connection.
        conn: ConnId,
        /// The line, with its line feed.
        line: Vec<u8>,
        /// Whether it answers a request, which frees one of the connection's slots.
        answers: bool,
    },
    /// Closes a client's connection.
    IpcClose {
        /// The connection.
        conn: ConnId,
    },
    /// Opens a link. One that is still open is given up.
    Dial {
        /// The new link's name.
        link: LinkId,
        /// The full connect address.
        url: RelayUrl,
        /// The only key to accept from the relay; without one, certificate authorities decide.
        relay_key: Option<Hash>,
        /// The largest frame to accept, bytes.
        max_frame: usize,
    },
    /// Sends a text frame.
    LinkSend {
        /// On which link.
        link: LinkId,
        /// The frame.
        text: String,
    },
    /// Closes a link.
    LinkClose {
        /// Which.
        link: LinkId,
    },
    /// Writes `identity.json`, durably, and answers with [`In::Saved`].
    SaveIdentity {
        /// Names the write.
        token: SaveToken,
        /// The keys to write.
        identity: Box<IdentityFile>,
    },
    /// Writes `pairing.json`, durably, and answers with [`In::Saved`].
    SavePairing {
        /// Names the write.
        token: SaveToken,
        /// The keys to write, and what they wait for.
        pairing: Box<PairingFile>,
    },
    /// Erases `pairing.json`, durably, and answers with [`In::Saved`]. One that is not there is erased.
    ErasePairing {
        /// Names the act.
        token: SaveToken,
    },
    /// Writes these members of `config.json`, keeps the others, and answers with [`In::Saved`].
    SaveConfig {
        /// Names the write.
        token: SaveToken,
        /// The relay.
        relay: RelayUrl,
        /// Its pin. `None` removes the old one.
        relay_key: Option<Hash>,
        /// This machine's person.
        person: PersonId,
        /// This machine's label.
        label: Label,
    },
    /// Writes the names of a personal team into `config.json`, keeps the other members, and answers with [`In::Saved`].
    SaveNames {
        /// Names the write.
        token: SaveToken,
        /// This machine's person.
        person: PersonId,
        /// This machine's label.
        label: Label,
    },
    /// Writes the team's id into `config.json` and keeps the other members. Nothing waits for it: a write that fails is
    /// repeated at the next start.
    SaveTeam {
        /// The id.
        team: Hash,
    },
    /// Writes the directory realm into `config.json`, keeps the other members, and answers with [`In::Saved`].
    SaveRealm {
        /// Names the write.
        token: SaveToken,
        /// The realm.
        realm: Box<Pins>,
    },
    /// Asks a host to load a client again, within 10 s, and answers with [`In::Woken`].
    Wake {
        /// Names the attempt.
        call: WakeId,
        /// The host to call.
        host: WakeHost,
        /// The envelopes that wait, at most 16.
        ids: Vec<Ulid>,
    },
    /// Starts, restarts or stops the relay that this device hosts.
    ReloadRelay,
    /// Notifies the person, as the `notify` settings say.
    Notify(Notification),
    /// Runs the judge's command, and answers with [`In::Judged`].
    Judge {
        /// Names the question.
        call: JudgeId,
        /// The program and its arguments.
        argv: Vec<String>,
        /// The time after which it is killed.
        timeout_seconds: u16,
        /// The line for its standard input, without the line feed.
        question: PeerText,
    },
    /// Checks that a worker's keeper lives. If not, kills the command's process group, and answers
    /// with [`In::KeeperLost`] once that is empty.
    CheckKeeper {
        /// The worker's task.
        task: Ulid,
        /// The keeper.
        keeper: ProcessId,
        /// The leader of the command's group, once it has started.
        command: Option<ProcessId>,
    },
    /// Asks the account service, within 10 s, and answers with [`In::Answered`].
    Web {
        /// Names the request.
        id: WebId,
        /// The request.
        ask: WebAsk,
    },
    /// Copies the store and the configuration into `run/snapshot`, beside the owner's work, and answers with
    /// [`In::Snapshotted`].
    TakeSnapshot {
        /// Names the copy.
        token: SaveToken,
        /// The time that its manifest names.
        at: Ms,
    },
    /// Deletes the copy, or ends one that is being made, and answers with [`In::Saved`]. One that is not there is deleted.
    DropSnapshot {
        /// Names the act.
        token: SaveToken,
    },
    /// Starts, restarts or stops the tau hub, as its settings say.
    ReloadTau,
    /// Writes a line to the log.
    Log(LogEvent),
    /// Everything is done: close the store and leave with status 0.
    Exit,
}

/// Something that waits for the person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// What happened.
    pub kind: NotificationKind,
    /// The id that `messaging notices` shows.
    pub id: String,
    /// The sender, or the person that an alarm concerns.
    pub from: Option<PersonId>,
    /// One line that says who wants what, safe to display.
    pub title: String,
    /// The daemon's explanation or, with `notify.preview`, the start of the message.
    pub text: Option<PeerText>,
    /// When it happened.
    pub at: Ms,
}

/// The causes of notifications, the least urgent first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum NotificationKind {
    /// An agent wrote to the person, or asks for input.
    Agent,
    /// A channel message names the person.
    Mention,
    /// A person sent a direct message.
    Message,
    /// A request waits for the person's answer.
    Request,
    /// An alert about keys, devices or the connection.
    Alarm,
}

/// One question to the judge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JudgeId(pub i64);

/// The most bytes of the judge's output that are read.
pub const JUDGE_OUTPUT_BYTES: usize = 65_536;

/// One attempt to wake a client.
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
    /// A command that the machine's person named in `config.json`.
    Command {
        /// The session's name.
        session: SessionName,
        /// The command to run.
        command: WakeCommand,
    },
}

/// How an attempt ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeEnd {
    /// The host took it.
    Done,
    /// No connection, or one that broke before an answer. Tried again.
    Unreachable,
    /// No answer in time, or the command did not end in time. Tried again when it was a host.
    TimedOut,
    /// The host answered with a 5xx. Tried again.
    ServerError,
    /// The command asked for another try (status 75). Tried again.
    AgainLater,
    /// The host answered with anything else.
    Refused,
    /// The host's registration is not there.
    NoRegistration,
    /// Another user can write the registration, or it is not a regular file.
    NotPrivate,
    /// The registration is not what it should be.
    Malformed,
    /// The host's process is another one, or gone.
    OtherProcess,
    /// The registration names another place than this machine.
    NotLoopback,
    /// The command is not there or cannot be started.
    NotStarted,
    /// Another user can write the command, or it is not a regular file.
    UnsafeCommand,
    /// The command ended with another status.
    Failed,
    /// The command was still running when its time was over.
    Killed,
}

impl WakeEnd {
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

    /// Whether the same call may be made again.
    pub(crate) const fn is_passing(self) -> bool {
        matches!(self, Self::Unreachable | Self::TimedOut | Self::ServerError | Self::AgainLater)
    }
}

/// A copy that is whole, as its manifest lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Copied {
    /// The folder it lies in.
    pub folder: String,
    /// Its files.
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
