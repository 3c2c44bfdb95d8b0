//! The context that every engine function gets: the turn's clocks, store and effects.

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{Email, HostedPerson, Ulid};
use messaging_core::random::{self, Random};
use messaging_core::time::{Mono, Ms, Now};
use messaging_directory_client::Freshness;
use messaging_ipc::error::Reason;
use messaging_ipc::error::Refusal;
use messaging_ipc::scalars::Str;
use messaging_store::{Effects, StoreError, Turn, Tx};

use crate::events::LogEvent;
use crate::store::sessions::SessionId;
use crate::turn::calls::CallKey;
use crate::turn::input::Out;

/// The context of one input's turn.
pub(crate) struct Ctx<'w, 't> {
    /// The clocks, read once.
    pub(crate) now: Now,
    /// Randomness.
    pub(crate) rng: &'w mut dyn Random,
    /// The rows.
    pub(crate) tx: &'w mut Tx<'t>,
    out: &'w mut Effects<Out>,
    answered: Vec<CallKey>,
    stirred: Vec<SessionId>,
}

impl<'w, 't> Ctx<'w, 't> {
    pub(crate) fn new(turn: &'w mut Turn<'t>, out: &'w mut Effects<Out>) -> Self {
        let answered = Vec::new();
        let stirred = Vec::new();
        Self { now: turn.now, rng: turn.rng, tx: &mut turn.tx, out, answered, stirred }
    }

    /// The wall clock.
    pub(crate) fn wall(&self) -> Ms {
        self.now.wall
    }

    /// The clock of timers.
    pub(crate) fn mono(&self) -> Mono {
        self.now.mono
    }

    /// Emits an effect once this turn is committed.
    pub(crate) fn emit(&mut self, out: Out) {
        self.out.push(out);
    }

    /// Answers a call once this turn is on disk.
    pub(crate) fn answer(&mut self, (conn, id): CallKey, line: Vec<u8>) {
        self.out.push(Out::IpcSend { conn, line, answers: true });
        self.answered.push((conn, id));
    }

    /// The calls that were answered in this turn.
    pub(crate) fn into_answered(self) -> Vec<CallKey> {
        self.answered
    }

    /// Has the session's waiter checked after this input, because its news or state changed.
    pub(crate) fn stir(&mut self, session: SessionId) {
        self.stirred.push(session);
    }

    /// Whether this input stirred a session.
    pub(crate) fn is_stirred(&self, session: SessionId) -> bool {
        self.stirred.contains(&session)
    }

    /// Takes the sessions that were stirred.
    pub(crate) fn take_stirred(&mut self) -> Vec<SessionId> {
        std::mem::take(&mut self.stirred)
    }

    /// Writes a log line once this turn is on disk.
    pub(crate) fn log(&mut self, event: LogEvent) {
        self.out.push(Out::Log(event));
    }

    /// A fresh id of this moment.
    pub(crate) fn ulid(&mut self) -> Ulid {
        random::ulid(self.now.wall, self.rng)
    }
}

/// Why a step stopped: a refusal that the caller is told, or a store failure that undoes the whole input.
///
/// A refusal undoes nothing, so a step checks everything before its first write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Halt {
    /// Nothing was done; the caller gets the refusal.
    Refused(Refusal),
    /// Nothing was done: more has to be known of a person first. The call is made again then.
    NeedsLookup(Vec<HostedPerson>, Freshness),
    /// Nothing was done. The call is retried after a directory search.
    NeedsSearch(Query),
    /// Nothing was done: this home's first keys are being written. The call is made again then.
    NeedsKeys,
    /// A read or write failed.
    Store(StoreError),
}

/// The outcome of a step.
pub(crate) type CallResult<T> = Result<T, Halt>;

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Self {
        Self::Refused(failure.into())
    }
}

impl From<Refusal> for Halt {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<StoreError> for Halt {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

impl Halt {
    /// A refusal with a reason and its default message.
    pub(crate) fn because(code: Code, reason: Reason) -> Self {
        Self::Refused(reason.refusal(code))
    }

    /// A refusal with `code` at `at`.
    pub(crate) fn refused(code: Code, at: &'static str) -> Self {
        Self::Refused(Refusal::new(code, at))
    }
}

/// Keeps a store failure a failure, and hands a refusal over as a value.
pub(crate) fn split_refusal<T>(step: CallResult<T>) -> Result<Result<T, Refusal>, StoreError> {
    match step {
        Ok(value) => Ok(Ok(value)),
        Err(Halt::Refused(refusal)) => Ok(Err(refusal)),
        // A caller that cannot wait gets a refusal.
        Err(Halt::NeedsKeys) => Ok(Err(Refusal::code(Code::NoIdentity))),
        Err(Halt::NeedsLookup(..) | Halt::NeedsSearch(_)) => {
            Ok(Err(Refusal::code(Code::DirectoryUnavailable)))
        }
        Err(Halt::Store(error)) => Err(error),
    }
}

/// A directory search.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Query {
    /// Their whole address.
    Email(Email),
    /// The start of a name, a handle or an address, within one's own organisation; and how many at most.
    Start(Str<1, 64>, u64),
}

impl std::fmt::Debug for Query {
    // The query is a name or an address.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Email(_) => "Email",
            Self::Start(..) => "Start",
        })
    }
}
