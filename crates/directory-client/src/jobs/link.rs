//! A device that the account service does not enrol asks another one of its person to let it in, and that one does.
//! Spec: §15.3 "Approving a device by link", §15.9, §8.9

use std::fmt;

use messaging_core::code::Code;
use messaging_core::directory::{
    Authority, DeviceKind, LinkDraft, LinkRequest, LogEntry, LogOp, Vouch,
};
use messaging_core::ids::{HostedPerson, Label, MachineId};
use messaging_core::keys::fingerprint;
use messaging_core::limits::{DEVICES_PER_PERSON, LINK_TTL_MS};
use messaging_core::random;
use messaging_core::ticket::TextForm as _;
use messaging_core::time::{Mono, Ms};
use messaging_wire::directory::{DirAsk, PersonsAt};
use serde_json::Value;

use super::entry::{Entry, What};
use super::{Doing, Next};
use crate::acts::refused;
use crate::binding::BindingPhase;
use crate::line::About;
use crate::{DirectoryClient, Done, Refused, Step};

/// What another device of the person is shown, for ten minutes.
#[derive(Clone, PartialEq, Eq)]
pub struct ShownLink {
    /// The request: as text, or in a picture.
    pub text: String,
    /// Six digits, which a person compares on both screens.
    pub sas: String,
    /// This device's key, compared beside them.
    pub fingerprint: String,
    /// When it ends.
    pub expires: Ms,
}

impl fmt::Debug for ShownLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ShownLink(until {})", self.expires)
    }
}

/// A device that asks to be let in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Newcomer {
    /// The device.
    pub device: MachineId,
    /// What it would be called.
    pub label: Label,
    /// What it says it is.
    pub kind: DeviceKind,
    /// Six digits that it shows, too.
    pub sas: String,
    /// Its key, as it shows it, too.
    pub fingerprint: String,
}

/// A request that waits for its approval. It lives in memory.
#[derive(Debug)]
pub(super) struct Linking {
    request: LinkRequest,
    until: Mono,
    poll_at: Mono,
    /// Who let this device in, and since when that is said.
    found: Option<(HostedPerson, Mono)>,
}

/// How often the directory is asked, ms.
const POLL_MS: u64 = 1_000;
/// Wrong codes that end a request on this device. Spec: §15.9
const WRONG_CODES: u8 = 3;

impl DirectoryClient {
    pub(super) fn begin_link(
        &mut self,
        step: &mut Step<'_>,
        label: Option<Label>,
        kind: Option<DeviceKind>,
    ) -> Result<Doing, Refused> {
        self.unfrozen()?;
        if self.place() != BindingPhase::Unbound || self.own.replace.is_some() || self.is_restored()
        {
            return Err(refused(Code::InvalidState, "device"));
        }
        let Some(keys) = step.keys.filter(|_| self.has_keys()) else {
            return Err(refused(Code::NoIdentity, "keys"));
        };
        let (label, kind) = self.called(label, kind);
        let draft = LinkDraft {
            realm: self.pins.realm.realm,
            enc: *keys.enc.public(),
            label: &label,
            kind,
            nonce: random::bytes(step.rng),
            ts: step.now.wall,
        };
        let request = draft.sign(&keys.signing)?;
        // Recorded before it is shown: whatever becomes of it, an approval does not look like another copy of this home.
        self.own.asked_in(&request);
        self.keep_own(step);
        // The one before is not to be approved any more: what it leads to would not be believed.
        let now = step.now.mono;
        for job in &mut self.jobs.all {
            if matches!(job.doing, Doing::Link(_)) {
                job.end =
                    Some(Err(refused(Code::InvalidState, "the link was replaced by a newer one")));
            }
        }
        let until = now.plus(LINK_TTL_MS);
        Ok(Doing::Link(Box::new(Linking { request, until, poll_at: now, found: None })))
    }

    /// What is to be shown while this device asks to be let in.
    #[must_use]
    pub fn link(&self) -> Option<ShownLink> {
        let request = &self.linking()?.request;
        Some(ShownLink {
            text: request.encode().ok()?,
            sas: request.sas().ok()?,
            fingerprint: fingerprint(&request.device),
            expires: request.ts.plus(LINK_TTL_MS),
        })
    }

    fn linking(&self) -> Option<&Linking> {
        self.jobs.all.iter().find_map(|job| match &job.doing {
            Doing::Link(linking) if job.end.is_none() => Some(&**linking),
            _ => None,
        })
    }

    /// Who let this device in, as the directory says; their log is to be read.
    pub(crate) fn linked_person(&self) -> Option<&HostedPerson> {
        self.linking()?.found.as_ref().map(|(person, _)| person)
    }

    pub(super) fn go_on_with_link(&mut self, step: &mut Step<'_>, linking: &mut Linking) -> Next {
        let now = step.now.mono;
        if linking.until <= now {
            return Next::End(Err(refused(Code::Expired, "link")));
        }
        self.wake_at(linking.until);
        if self.place() != BindingPhase::Unbound {
            return Next::End(Err(refused(Code::InvalidState, "device")));
        }
        let Some((person, since)) = &linking.found else {
            let asks = self.line.waits_for(|about| *about == About::Owner);
            if linking.poll_at > now {
                self.wake_at(linking.poll_at);
            } else if self.line.challenge().is_some() && !asks {
                let ask = DirAsk::Device(linking.request.device);
                if self.line.ask(step, About::Owner, ask) {
                    linking.poll_at = now.plus(POLL_MS);
                }
            }
            return Next::Wait;
        };
        if !self.persons.get(person).is_some_and(|known| known.at.is_since(*since)) {
            self.want(person, *since);
            return Next::Wait;
        }
        let person = person.clone();
        match self.approval(&person, &linking.request) {
            Some(entry) => self.let_in(step, person, &entry, &linking.request),
            // Somebody approved another request: this device asked for nothing that they could have.
            None => Next::End(Err(refused(Code::BindingInvalid, "link"))),
        }
    }

    /// The entry that binds this device by this very request.
    fn approval(&self, person: &HostedPerson, request: &LinkRequest) -> Option<LogEntry> {
        let log = &self.view.as_ref()?.person(person)?.log;
        log.current(&request.device)?;
        let approves = |entry: &LogEntry| {
            let carries =
                matches!(entry.authority(), Authority::Device { link, .. } if **link == *request);
            carries && matches!(entry.op(), LogOp::Bind { .. })
        };
        log.entries().iter().map(|it| &it.entry).find(|entry| approves(entry)).cloned()
    }

    /// The entry is this device's own from now on: another copy of this home did not sign it.
    fn let_in(
        &mut self,
        step: &mut Step<'_>,
        person: HostedPerson,
        entry: &LogEntry,
        request: &LinkRequest,
    ) -> Next {
        self.own.entries.insert(*entry.hash());
        self.own.person = Some(person.clone());
        self.own.label = Some(request.label.clone());
        self.own.kind = Some(request.kind);
        self.keep_own(step);
        let device = request.device;
        let seq = entry.seq();
        Next::End(Ok(Done::Entry { person, device, seq }))
    }

    /// The directory said whose this device is; nobody's, while nobody let it in.
    pub(crate) fn owner_came(&mut self, step: &Step<'_>, reply: &PersonsAt) {
        let named = reply.persons.first().and_then(|head| head.get("person"));
        let person = named.and_then(Value::as_str).and_then(|it| HostedPerson::parse(it).ok());
        for job in &mut self.jobs.all {
            if let Doing::Link(linking) = &mut job.doing {
                linking.found = person.clone().map(|person| (person, step.now.mono));
            }
        }
    }

    /// The directory refused to say it.
    pub(crate) fn owner_refused(&mut self, step: &Step<'_>, refused: Refused) {
        let at = step.now.mono.plus(refused.retry_after_ms.unwrap_or(POLL_MS));
        for job in &mut self.jobs.all {
            if let Doing::Link(linking) = &mut job.doing {
                linking.poll_at = at;
            }
        }
    }

    /// Says what a link request is, without doing anything: a person compares digits and key with the other screen before
    /// [`Act::Approve`](crate::Act::Approve).
    ///
    /// Errors: as [`begin`](Self::begin); `binding_invalid` for another realm's request or one that its device did not sign,
    /// `expired`, `forbidden` for a device that another one let in.
    pub fn preview(&self, link: &LinkRequest, now: Ms) -> Result<Newcomer, Refused> {
        self.seated()?;
        if self.is_restored() {
            return Err(refused(Code::InvalidState, "restored"));
        }
        link.verify(&self.pins.realm.realm, now)?;
        if self.bound().is_some_and(|(_, own)| own.vouch != Vouch::Jelly) {
            return Err(refused(Code::Forbidden, "vouch"));
        }
        Ok(Newcomer {
            device: link.device,
            label: link.label.clone(),
            kind: link.kind,
            sas: link.sas()?,
            fingerprint: fingerprint(&link.device),
        })
    }

    pub(super) fn begin_approve(
        &mut self,
        step: &Step<'_>,
        link: Box<LinkRequest>,
        sas: &str,
    ) -> Result<Doing, Refused> {
        let now = step.now.wall;
        let newcomer = self.preview(&link, now)?;
        self.jobs.wrong.retain(|_, (_, until)| *until > now);
        let wrong = self.jobs.wrong.entry(link.sig).or_insert((0, link.ts.plus(LINK_TTL_MS)));
        if wrong.0 >= WRONG_CODES {
            return Err(refused(Code::Forbidden, "too many wrong codes"));
        }
        if !is_same(sas, &newcomer.sas) {
            wrong.0 = wrong.0.saturating_add(1);
            return Err(refused(Code::InvalidRequest, "sas"));
        }
        let devices = self.bound().map(|(state, _)| state.log.current_devices().len());
        if devices.is_some_and(|devices| devices >= DEVICES_PER_PERSON) {
            return Err(refused(Code::DeviceLimit, "device"));
        }
        Ok(Doing::Entry(Entry::new(What::Approve(link), None, step.now.mono)))
    }
}

/// Whether two codes are the same, in a time that does not tell where they differ.
fn is_same(a: &str, b: &str) -> bool {
    let differ = a.bytes().zip(b.bytes()).fold(0, |differ, (a, b)| differ | (a ^ b));
    a.len() == b.len() && differ == 0
}
