//! Who runs a command: a person, an agent in its shell, or somebody whom nobody can see.
//! Spec: §8.2 "Two sockets"
//!
//! Beyond the specification: see `docs/decisions/0026-an-agents-shell.md`.

use messaging_client::Place;
use messaging_core::code::Code;
use messaging_harness::seat::{self, Record};
use messaging_ipc::error::AGENTS_SHELL;
use messaging_ipc::methods::Method;
use messaging_runtime::family::Family;

use crate::context::Context;
use crate::fault::Fault;
use crate::prompt;

/// What a person does who was taken for an agent, or for nobody.
pub(crate) const OWN_TERMINAL: &str = "run it in your own terminal.";

/// Who runs this command.
#[derive(Clone, Debug)]
pub(crate) enum Speaker {
    /// A person, as far as anybody can tell.
    Person,
    /// The agent in whose shell this runs.
    Agent(Box<Record>),
    /// One of several agents that one program runs.
    SomeAgent,
    /// Whoever started this is gone or out of sight.
    Unseen,
    /// The system's process table cannot be read, so an agent's shell looks like a person's.
    Unknown,
}

impl Speaker {
    /// Looks at the processes above this one.
    pub(crate) fn find(place: &Place) -> Self {
        // A sandbox may hide a worker's keeper, so its variable counts when no agent is found.
        let worker = || seat::worker::named(place).map(|found| Self::Agent(Box::new(found.record)));
        let Some(family) = Family::mine() else { return worker().unwrap_or(Self::Unknown) };
        let mut above = seat::above(place, &family);
        if let Some(worker) = above.is_empty().then(worker).flatten() {
            return worker;
        }
        match (above.pop(), above.is_empty()) {
            (Some(record), true) => Self::Agent(Box::new(record)),
            (Some(_), false) => Self::SomeAgent,
            (None, _) if family.host().is_none() => Self::Unseen,
            (None, _) => Self::Person,
        }
    }

    /// Whether a model reads what is printed.
    pub(crate) fn is_agent(&self) -> bool {
        matches!(self, Self::Agent(_) | Self::SomeAgent)
    }

    /// Checks that the speaker may call `method`.
    ///
    /// Errors: as [`Self::require_person`], for a method that only the person may call.
    pub(crate) fn admit(&self, context: &Context, method: Method) -> Result<(), Fault> {
        if method.is_persons_act() { self.require_person(context) } else { Ok(()) }
    }

    /// Checks that the speaker is the person.
    ///
    /// Errors: `forbidden` for an agent. An unidentified caller needs `--yes` and `MESSAGING_AS_PERSON=1`. A terminal is enough
    /// only if the process table can be read.
    pub(crate) fn require_person(&self, context: &Context) -> Result<(), Fault> {
        match self {
            Self::Person => Ok(()),
            Self::Agent(_) | Self::SomeAgent => {
                Err(Fault::new(Code::Forbidden, AGENTS_SHELL).next(OWN_TERMINAL))
            }
            Self::Unseen | Self::Unknown
                if context.globals.yes && context.environment.as_person =>
            {
                Ok(())
            }
            Self::Unseen if prompt::can_ask() => Ok(()),
            Self::Unseen => Err(Fault::new(
                Code::Forbidden,
                "cannot tell whether an agent ran this command: the parent process is hidden, and there is no terminal",
            )
            .next("run it in your own terminal, or with --yes and MESSAGING_AS_PERSON=1.")),
            Self::Unknown => Err(Fault::new(
                Code::Forbidden,
                "the process table cannot be read, so this shell may belong to an agent",
            )
            .next("if you are the person, run it with --yes and MESSAGING_AS_PERSON=1.")),
        }
    }
}
