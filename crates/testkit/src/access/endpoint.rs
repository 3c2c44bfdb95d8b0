//! Who writes and reads in the access scenario. All rules are set on Bob's desk, and they limit Alice.

/// The device of Cleo, who is the team's admin and whom no rule limits.
pub(super) const CLEO: usize = 0;
pub(super) const ALICE: usize = 1;
pub(super) const DESK: usize = 2;
pub(super) const LAPTOP: usize = 3;
/// Each device's person and label.
pub(super) const DEVICES: [(&str, &str); 4] =
    [("cleo", "pad"), ("alice", "pc"), ("bob", "desk"), ("bob", "laptop")];

/// One end of a message. All but the first two variants are sessions on the desk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Endpoint {
    /// A device's owner, on the admin socket.
    Person(usize),
    /// An agent on another device.
    Remote(usize),
    Terminal,
    /// A window.
    Shop,
    /// A window that has sessions below it.
    Lead,
    Worker,
    Subworker,
    /// A session that registered with a `parent`.
    Child,
    TerminalWorker,
    Share,
    Offer,
    Guest,
}

impl Endpoint {
    /// The sessions that a list of agents can name.
    pub(super) const LISTABLE: [Self; 9] = [
        Self::Shop,
        Self::Lead,
        Self::Worker,
        Self::Subworker,
        Self::Child,
        Self::TerminalWorker,
        Self::Share,
        Self::Offer,
        Self::Guest,
    ];

    pub(super) fn device(self) -> usize {
        match self {
            Self::Person(device) | Self::Remote(device) => device,
            _ => DESK,
        }
    }

    pub(super) fn person(self) -> &'static str {
        DEVICES[self.device()].0
    }

    pub(super) fn parent(self) -> Option<Self> {
        match self {
            Self::Worker | Self::Child => Some(Self::Lead),
            Self::Subworker => Some(Self::Worker),
            Self::TerminalWorker => Some(Self::Terminal),
            _ => None,
        }
    }

    pub(super) fn is_below(self, other: Self) -> bool {
        self.parent().is_some_and(|parent| parent == other || parent.is_below(other))
    }

    pub(super) fn is_worker(self) -> bool {
        matches!(self, Self::Worker | Self::Subworker | Self::TerminalWorker)
    }

    pub(super) fn name(self) -> String {
        match self {
            Self::Remote(_) => "api".to_owned(),
            _ => format!("{self:?}").to_lowercase(),
        }
    }

    pub(super) fn key(self) -> String {
        format!("the-key-of-the-session-{}", self.name())
    }

    pub(super) fn address(self) -> String {
        let (person, label) = DEVICES[self.device()];
        match self {
            Self::Person(_) => person.to_owned(),
            _ => format!("{person}/{}@{label}", self.name()),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageKind {
    Mail,
    /// Mail to a window, in reply to a share's answer.
    ReplyToShare,
    Task,
    /// A task that Cleo passes on for Alice.
    PassedOn,
    /// A reply that follows this many others to the same message.
    Reply(usize),
    /// A follow-up to a task that has begun.
    FollowUp,
    TaskResult,
    ShareAnswer,
    /// A direct chat message.
    Chat,
    /// A message in Bob's channel.
    Post,
    /// The copy of a chat message for a linked device.
    HistoryCopy,
}

/// A message's author, kind and reader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Flow {
    pub(super) from: Endpoint,
    pub(super) kind: MessageKind,
    pub(super) to: Endpoint,
}

impl Flow {
    pub(super) fn is_incoming(self) -> bool {
        self.from.device() != DESK
    }

    pub(super) fn is_chat(self) -> bool {
        matches!(self.to, Endpoint::Person(_))
    }

    /// Returns the end on the desk, and then the other end.
    pub(super) fn ends(self) -> (Endpoint, Endpoint) {
        if self.is_incoming() { (self.to, self.from) } else { (self.from, self.to) }
    }
}
