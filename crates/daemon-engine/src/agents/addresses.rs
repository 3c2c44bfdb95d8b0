//! Resolves addresses to agent sessions, and predicts when a session will see a message.
//! Spec: §3 "Resolution", §8.2 "expect", §6.5
//!
//! This device's sessions come from the database. Other sessions come from their device's latest
//! presence, whether or not it is online. Both use the presence format.

use messaging_core::code::Code;
use messaging_core::ids::{Address, MachineId, PersonId, SessionAddress, SessionName};
use messaging_core::presence::{Activity, PresenceSession, Tier};
use messaging_core::time::Ms;
use messaging_ipc::error::{Reason, Refusal};
use messaging_ipc::shapes::Expect;
use messaging_store::{StoreError, StoreReader};

use crate::agents::presence;
use crate::clients::sessions::KEPT_MS;
use crate::engine::DaemonEngine;
use crate::people::consent::cards;
use crate::realm::{self, EnvelopeRecipient, RealmDevice, RealmState};
use crate::store::presence::{self as rows, PresenceRow};
use crate::store::{sessions, workers};
use crate::turn::ctx::{CallError, CallResult, TurnContext};

/// A session of a current member, as its device's presence describes it.
#[derive(Clone, Debug)]
pub(crate) struct KnownSession<'e> {
    pub(crate) device: &'e RealmDevice,
    pub(crate) session: PresenceSession,
    pub(crate) features: Vec<String>,
    /// Whether the session runs on this device.
    pub(crate) own: bool,
    /// Whether the session's device is connected. Always true for this device.
    pub(crate) online: bool,
}

/// A resolved address.
#[derive(Clone, Debug)]
pub(crate) struct ResolvedAddress<'e> {
    pub(crate) target: EnvelopeRecipient,
    /// The session, if a presence lists it. Otherwise the target device decides whether the session
    /// exists.
    pub(crate) known: Option<KnownSession<'e>>,
}

impl KnownSession<'_> {
    /// Returns the session's full address.
    pub(crate) fn address(&self) -> SessionAddress {
        SessionAddress::new(&self.device.person, &self.session.agent, &self.device.label)
    }

    /// Whether the session is a person's terminal, which accepts no tasks.
    pub(crate) fn is_terminal(&self) -> bool {
        self.session.client.as_str() == "cli"
    }

    /// Whether the session is an offer, which accepts only tasks.
    pub(crate) fn is_offer(&self) -> bool {
        self.session.client.as_str() == messaging_ipc::methods::offer::OFFER_CLIENT
    }

    /// Whether a wake request from this device's person would wake the session. `chain` lists the
    /// persons who forwarded the request: trust does not extend to a third person.
    pub(crate) fn would_wake(
        &self,
        engine: &DaemonEngine,
        cx: &TurnContext<'_, '_>,
        chain: &[PersonId],
    ) -> Result<bool, StoreError> {
        let (Some((_, own)), true) = (engine.own_device_and_person(), self.session.wake_trusted)
        else {
            return Ok(self.session.wake);
        };
        let session_owner = &self.device.person;
        if own == *session_owner {
            return Ok(true);
        }
        let card = cards::card_permissions(&engine.realm, cx.tx, session_owner, cx.wall())?;
        let is_trusted_by_owner =
            card.and_then(|(can, _)| can.trusted_until).is_some_and(|end| cx.wall() < end);
        Ok(is_trusted_by_owner
            && chain.iter().all(|person| *person == own || person == session_owner))
    }

    /// Predicts when the session will see a message, given whether the message `wakes` it. The
    /// first matching rule applies.
    pub(crate) fn expected_delivery(&self, wakes: bool) -> Expect {
        if !self.online {
            Expect::Offline
        } else if self.session.kept {
            if wakes { Expect::Wake } else { Expect::Kept }
        } else if self.session.tier == Tier::Pull {
            Expect::OnRead
        } else if self.session.state == Activity::Busy {
            Expect::NextTurn
        } else if wakes {
            Expect::Wake
        } else {
            Expect::NextPrompt
        }
    }
}

impl DaemonEngine {
    /// Whether a device is connected, as far as this daemon knows.
    pub(crate) fn is_online(&self, machine: &MachineId) -> bool {
        if self.is_this_device(machine) {
            self.link.is_ready() || self.is_personal()
        } else {
            self.realm.is_online(machine)
        }
    }
}

/// Returns all known sessions: this device's first, in presence order, then the others by device.
pub(crate) fn all_known_sessions<'e>(
    engine: &'e DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<KnownSession<'e>>, StoreError> {
    let mut known_sessions = local_known_sessions(engine, sessions::open(view)?);
    for row in rows::all(view)? {
        known_sessions.extend(sessions_from_presence(engine, row));
    }
    Ok(known_sessions)
}

/// Returns a person's sessions that have this name.
fn sessions_named<'e>(
    engine: &'e DaemonEngine,
    view: &StoreReader<'_>,
    person: &PersonId,
    name: &SessionName,
) -> Result<Vec<KnownSession<'e>>, StoreError> {
    let mut known_sessions = local_known_sessions(engine, sessions::by_name(view, name)?);
    known_sessions.retain(|session| session.device.person == *person);
    for row in rows::of_person(view, person)? {
        known_sessions.extend(
            sessions_from_presence(engine, row)
                .into_iter()
                .filter(|listed| listed.session.agent == *name),
        );
    }
    Ok(known_sessions)
}

/// Returns the terminals of this device's person, on all their devices.
pub(crate) fn own_terminals(
    engine: &DaemonEngine,
    view: &StoreReader<'_>,
) -> Result<Vec<(MachineId, SessionName)>, StoreError> {
    let Some((_, person)) = engine.own_device_and_person() else { return Ok(Vec::new()) };
    let mut known = local_known_sessions(engine, sessions::open(view)?);
    for row in rows::of_person(view, &person)? {
        known.extend(sessions_from_presence(engine, row));
    }
    let terminals = known
        .into_iter()
        .filter(|known| known.is_terminal() && engine.realm.is_confirmed(&known.device.machine));
    Ok(terminals.map(|known| (known.device.machine, known.session.agent)).collect())
}

fn local_known_sessions(
    engine: &DaemonEngine,
    rows: impl IntoIterator<Item = sessions::SessionRow>,
) -> Vec<KnownSession<'_>> {
    let Ok(active_member) = engine.active_member() else { return Vec::new() };
    let to_known_session = |row: sessions::SessionRow| KnownSession {
        device: active_member.me,
        features: row.features.clone(),
        session: presence::to_presence_session(&engine.config, &engine.waiters, row),
        own: true,
        online: true,
    };
    rows.into_iter().map(to_known_session).collect()
}

/// Returns the sessions in a stored presence, if its device is still a member and belongs to that
/// person.
fn sessions_from_presence(engine: &DaemonEngine, row: PresenceRow) -> Vec<KnownSession<'_>> {
    let Some(device) = engine.realm.device(&row.device) else { return Vec::new() };
    if device.person != row.person || engine.is_this_device(&row.device) {
        return Vec::new();
    }
    let online = engine.realm.is_online(&row.device);
    let features: Vec<String> =
        row.body.features.iter().map(|feature| feature.as_str().to_owned()).collect();
    let to_known_session = |session: PresenceSession| KnownSession {
        device,
        session,
        features: features.clone(),
        own: false,
        online,
    };
    row.body.sessions.into_vec().into_iter().map(to_known_session).collect()
}

/// Resolves an address to exactly one session.
///
/// Errors: `ambiguous_address`, `unknown_session`, `no_recipients`.
pub(crate) fn resolve<'e>(
    engine: &'e DaemonEngine,
    view: &StoreReader<'_>,
    address: &Address,
    now: Ms,
) -> CallResult<ResolvedAddress<'e>> {
    let mut matches = sessions_named(engine, view, &address.person, &address.session)?;
    matches.retain(|known| address.label.as_ref().is_none_or(|label| known.device.label == *label));
    // A device that may be anybody's must not catch the mail for one of the person's own agents.
    let is_own = engine.active_member().is_ok_and(|ready| ready.me.person == address.person);
    if is_own && address.label.is_none() {
        matches.retain(|known| engine.realm.is_confirmed(&known.device.machine));
    }
    // A name that a device lists twice counts as one session.
    matches.dedup_by_key(|known| known.device.machine);
    // A window that has been closed for a day yields to a later one, even if its device is offline and still lists it.
    let latest = matches.iter().map(|known| known.session.since).max();
    matches.retain(|KnownSession { session, .. }| {
        !session.kept || now.since(session.since) < KEPT_MS || Some(session.since) == latest
    });
    if matches.len() > 1 {
        let error_message = match &address.label {
            None => {
                let labels: Vec<_> =
                    matches.iter().map(|known| known.device.label.as_str()).collect();
                format!("the address matches agents on the devices {}", labels.join(", "))
            }
            Some(_) => ONE_LABEL.to_owned(),
        };
        return Err(CallError::Refused(Refusal::new(Code::AmbiguousAddress, error_message)));
    }

    if let Some(known) = matches.pop() {
        let target = EnvelopeRecipient::of(known.device, Some(known.session.agent.clone()));
        return Ok(ResolvedAddress { target, known: Some(known) });
    }

    let has_other_device = engine
        .realm
        .devices_of(&address.person)
        .any(|device| !engine.is_this_device(&device.machine));
    let unknown_session_error = if is_own
        && !workers::sessions(view, Some(&address.session))?.is_empty()
    {
        CallError::with_reason(Code::UnknownSession, Reason::WorkerEnded)
    } else if !engine.link.is_ready() && address.label.is_none() && has_other_device {
        CallError::with_reason(Code::UnknownSession, Reason::AgentsUnknown)
    } else if !is_own {
        CallError::refused(
            Code::UnknownSession,
            "that person lists no agent with that name; write to the person instead, without an agent's name",
        )
    } else {
        CallError::refused(
            Code::UnknownSession,
            "that person lists no agent with that name; a new agent is listed a few seconds after it starts",
        )
    };
    match &address.label {
        Some(label) => {
            let devices = engine.realm.devices_of(&address.person);
            let mut devices = devices.filter(|device| device.label == *label);
            match (devices.next(), devices.next()) {
                // In a realm that uses a key directory, two devices of one person may share a
                // label.
                (Some(_), Some(_)) => Err(CallError::refused(Code::AmbiguousAddress, ONE_LABEL)),
                // This device knows all its own sessions, so an unlisted one does not exist.
                (Some(device), _) if engine.is_this_device(&device.machine) => {
                    Err(unknown_session_error)
                }
                (Some(device), _) => {
                    let target = EnvelopeRecipient::of(device, Some(address.session.clone()));
                    Ok(ResolvedAddress { target, known: None })
                }
                (None, _) => Err(no_recipient_error(&engine.realm, &address.person)),
            }
        }
        None if engine.realm.has_current_device(&address.person) => Err(unknown_session_error),
        None => Err(no_recipient_error(&engine.realm, &address.person)),
    }
}

/// Returns the recipient's session, if a presence lists it.
pub(crate) fn find_recipient_session<'e>(
    engine: &'e DaemonEngine,
    view: &StoreReader<'_>,
    to: &EnvelopeRecipient,
) -> Result<Option<KnownSession<'e>>, StoreError> {
    let Some(name) = &to.agent else { return Ok(None) };
    let mut known = sessions_named(engine, view, &to.person, name)?;
    known.retain(|known| known.device.machine == to.device);
    Ok(known.pop())
}

/// The error for a label that matches several of a person's devices.
const ONE_LABEL: &str =
    "that person has several devices with this label, and the agent could be on any of them";

fn no_recipient_error(realm: &RealmState, person: &PersonId) -> CallError {
    match realm::name_usage_hint(realm, person) {
        Some(reason) => CallError::with_reason(Code::NoRecipients, reason),
        None => CallError::refused(Code::NoRecipients, "the address matches no active device"),
    }
}
