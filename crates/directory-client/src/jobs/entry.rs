//! Every later entry of the person's log that this device signs: it is vouched for again, lets another device in, or removes one.
//! Spec: §15.3 "Authority rules", §15.9 "Binding"

use messaging_core::code::Code;
use messaging_core::directory::{
    Authority, DeviceKind, DeviceLog, LinkRequest, LogEntry, LogOp, LogRules, LogSeq, UnbindReason,
    Vouch, sign_log_entry,
};
use messaging_core::ids::{Hash, Label, MachineId};
use messaging_core::keys::Identity;
use messaging_core::time::{Mono, Ms};
use messaging_wire::directory::DirAsk;

use super::{Doing, LOOK_MS, Newer, Next, Token};
use crate::acts::refused;
use crate::binding::BindingPhase;
use crate::line::About;
use crate::own::place_of;
use crate::{DirectoryClient, Done, JobId, Refused, Step};

/// Entries under way: one, but for an erasure.
#[derive(Debug)]
pub(super) struct Entry {
    pub(super) what: What,
    pub(super) token: Option<Token>,
    pub(super) newer: Newer,
    /// The hashes of all that was sent for it, and the number of the last one.
    sent: Vec<Hash>,
    last: Option<LogSeq>,
    /// The directory said that it took the last one.
    pub(super) is_taken: bool,
}

/// What entries do.
#[derive(Debug)]
pub(super) enum What {
    /// The account service vouches for this device again.
    Attest { label: Option<Label>, kind: Option<DeviceKind> },
    /// Another device is let in.
    Approve(Box<LinkRequest>),
    /// A device is removed.
    Unbind { device: MachineId, reason: UnbindReason },
    /// All of them are, this one last, and their person with them.
    Erase,
}

impl Entry {
    pub(super) fn new(what: What, token: Option<Token>, now: Mono) -> Self {
        Self {
            what,
            token,
            newer: Newer::than(now),
            sent: Default::default(),
            last: Default::default(),
            is_taken: false,
        }
    }

    pub(super) fn attest(
        token: Token,
        label: Option<Label>,
        kind: Option<DeviceKind>,
        now: Mono,
    ) -> Self {
        Self::new(What::Attest { label, kind }, Some(token), now)
    }
}

impl DirectoryClient {
    pub(super) fn begin_remove(
        &self,
        step: &Step<'_>,
        device: MachineId,
        reason: UnbindReason,
        token: Option<String>,
    ) -> Result<Doing, Refused> {
        self.may_remove(&device, reason)?;
        let token = match (reason, token) {
            (UnbindReason::Itself, None) => None,
            (UnbindReason::Itself, Some(_)) | (_, None) => {
                return Err(refused(Code::InvalidRequest, "token"));
            }
            (_, Some(token)) => Some(Token::look(self, token)?),
        };
        let entry = Entry::new(What::Unbind { device, reason }, token, step.now.mono);
        Ok(Doing::Entry(entry))
    }

    /// Whether this device may remove that one.
    ///
    /// Errors: as [`seated`](Self::seated); `invalid_request` for a reason that does not fit, `not_found` for a device that is not
    /// current, `forbidden` for a device that another one let in.
    pub(super) fn may_remove(
        &self,
        device: &MachineId,
        reason: UnbindReason,
    ) -> Result<(), Refused> {
        self.seated()?;
        let is_own = self.own.device.as_ref() == Some(device);
        let fits = match reason {
            UnbindReason::Itself => is_own,
            UnbindReason::Removed | UnbindReason::Lost => !is_own,
            UnbindReason::Replaced | UnbindReason::AccountDeleted => false,
        };
        if !fits {
            return Err(refused(Code::InvalidRequest, "reason"));
        }
        let Some((state, own)) = self.bound() else { return Ok(()) };
        if state.log.current(device).is_none() {
            return Err(refused(Code::NotFound, "device"));
        }
        if is_own || own.vouch == Vouch::Jelly {
            Ok(())
        } else {
            Err(refused(Code::Forbidden, "vouch"))
        }
    }

    pub(super) fn go_on_with_entry(
        &mut self,
        step: &mut Step<'_>,
        id: JobId,
        entry: &mut Entry,
    ) -> Next {
        if self.line.waits_for(|about| *about == About::Job(id)) {
            return Next::Wait;
        }
        // It said so, or its answer was lost and the log has it all the same.
        let said = entry.last.filter(|_| entry.is_taken);
        if let Some(seq) = said.or_else(|| self.is_logged(entry)) {
            return self.done(step, entry, seq);
        }
        if self.place() == BindingPhase::Removed {
            return Next::End(Err(refused(Code::UnknownDevice, "device")));
        }
        if self.restored.is_some() && matches!(entry.what, What::Attest { .. } | What::Approve(_)) {
            // That came to light since it began.
            return Next::End(Err(refused(Code::InvalidState, "restored")));
        }
        if !self.has_newer_log(step.now.mono, &mut entry.newer) {
            return Next::Wait;
        }
        if let Some(next) = self.is_replaced_already(step, entry) {
            return next;
        }
        if let Some(token) = &entry.token {
            match self.judge_token(step, token) {
                None => return Next::Wait,
                Some(Err(failure)) => return Next::End(Err(Refused::from(failure))),
                Some(Ok(_)) => {}
            }
        }
        match self.send_entry(step, id, entry) {
            Ok(()) => Next::Wait,
            Err(refused) => Next::End(Err(refused)),
        }
    }

    /// One whose place this device took needs no removal when another device removed it meanwhile, or when it never was bound.
    fn is_replaced_already(&mut self, step: &mut Step<'_>, entry: &Entry) -> Option<Next> {
        let What::Unbind { device, reason: UnbindReason::Replaced } = &entry.what else {
            return None;
        };
        if let Some(done) = self.pass_removed(step) {
            return Some(Next::End(Ok(done)));
        }
        let next = self.own.replace.as_ref()?.next();
        // Nothing was done with the token yet.
        let token = entry.token.clone().filter(|_| next != *device)?;
        Some(Next::Become(Self::unbind_replaced(step, next, token)))
    }

    /// The number of what was sent, when the log that was read last has it. Of somebody erased there is no log.
    fn is_logged(&self, entry: &Entry) -> Option<LogSeq> {
        let person = self.own.person.as_ref()?;
        if self.is_erased(person) {
            return entry.last;
        }
        place_of(&self.view.as_ref()?.person(person)?.log, &entry.sent)
    }

    /// Whether this person's log was read on the present connection, and as new as that; if not, it will be.
    fn has_newer_log(&mut self, now: Mono, newer: &mut Newer) -> bool {
        let (Some(linked), Some((state, _))) = (self.line.linked(), self.bound()) else {
            return false;
        };
        let person = state.log.person().clone();
        let Some(known) = self.persons.get(&person) else { return false };
        if known.at.is_since(newer.since.max(linked)) {
            if known.size > newer.beyond {
                return true;
            }
            newer.since = now.plus(LOOK_MS);
        }
        let since = newer.since.max(linked);
        if since <= now {
            self.want(&person, since)
        } else {
            self.wake_at(since)
        }
        false
    }

    fn send_entry(
        &mut self,
        step: &mut Step<'_>,
        id: JobId,
        entry: &mut Entry,
    ) -> Result<(), Refused> {
        let (Some(keys), Some((state, _))) = (step.keys, self.bound()) else { return Ok(()) };
        let acts = entry.acts(&state.log, keys.machine())?;
        let signed = self.sign(&state.log, acts, step.now.wall, keys)?;
        let values: Result<Vec<_>, _> = signed.iter().map(LogEntry::to_value).collect();
        let mut values = values?;
        let ask = match (&entry.what, &entry.token) {
            (What::Erase, Some(Token(token))) => {
                DirAsk::Erase { entries: values, token: token.clone() }
            }
            _ => DirAsk::Append(values.pop().ok_or(refused(Code::Internal, "entry"))?),
        };
        // Recorded before it leaves: a lost answer must not look like another copy of this home.
        self.signs(signed.iter().map(|entry| *entry.hash()));
        self.keep_own(step);
        if self.line.ask(step, About::Job(id), ask) {
            entry.sent.extend(signed.iter().map(LogEntry::hash));
            entry.last = signed.last().map(LogEntry::seq);
        }
        Ok(())
    }

    /// Signs entries on a log, and judges each as the directory will: what can be known here needs no network.
    fn sign(
        &self,
        log: &DeviceLog,
        acts: Vec<(LogOp, MachineId, Authority)>,
        now: Ms,
        keys: &Identity,
    ) -> Result<Vec<LogEntry>, Refused> {
        let rules = LogRules {
            realm: &self.pins.realm,
            keys: &self.issuer.keys,
            epoch_keys: self.heads.keys(),
        };
        let mut log = log.clone();
        let mut signed = Vec::new();
        for (op, device, authority) in acts {
            let realm = &self.pins.realm.realm;
            let head = log.head();
            let act = (&op, &device, authority);
            let entry =
                sign_log_entry(realm, log.person(), head.as_ref(), act, now, &keys.signing)?;
            log.append_entry(entry.clone(), &rules, Some(now))?;
            signed.push(entry);
        }
        Ok(signed)
    }

    fn done(&mut self, step: &mut Step<'_>, entry: &Entry, seq: LogSeq) -> Next {
        let (Some(person), Some(own)) = (self.own.person.clone(), self.own.device) else {
            return Next::Wait;
        };
        let device = match &entry.what {
            What::Attest { .. } => own,
            What::Approve(link) => link.device,
            What::Unbind { device, reason: UnbindReason::Replaced } => {
                if let Some(done) = self.replaced(step, *device, seq) {
                    return Next::End(Ok(done));
                }
                // Another one is left.
                let next = entry.token.as_ref().and_then(|token| self.replaces_next(step, token));
                if let Some(next) = next {
                    return next;
                }
                *device
            }
            What::Unbind { device, .. } => *device,
            What::Erase => {
                let devices = entry.sent.len();
                return Next::End(Ok(Done::Erased { person, devices, seq }));
            }
        };
        Next::End(Ok(Done::Entry { person, device, seq }))
    }
}

impl Entry {
    /// What is to be signed, on this log.
    fn acts(
        &self,
        log: &DeviceLog,
        own: &MachineId,
    ) -> Result<Vec<(LogOp, MachineId, Authority)>, Refused> {
        let jelly = || match &self.token {
            Some(Token(token)) => Authority::Jelly { token: token.clone() },
            None => Authority::Itself,
        };
        Ok(match &self.what {
            What::Attest { label, kind } => {
                vec![(LogOp::Attest { label: label.clone(), kind: *kind }, *own, jelly())]
            }
            What::Approve(link) => {
                let op = LogOp::Bind { label: link.label.clone(), kind: link.kind };
                let authority = Authority::Device { approver: *own, link: link.clone() };
                vec![(op, link.device, authority)]
            }
            What::Unbind { device, reason } => {
                if log.current(device).is_none() {
                    return Err(refused(Code::NotFound, "device"));
                }
                vec![(LogOp::Unbind { reason: *reason }, *device, jelly())]
            }
            What::Erase => {
                let others = log.current_devices().into_iter().filter(|it| it.device != *own);
                let removed = || LogOp::Unbind { reason: UnbindReason::Removed };
                let itself = LogOp::Unbind { reason: UnbindReason::Itself };
                others
                    .map(|it| (removed(), it.device, jelly()))
                    .chain([(itself, *own, Authority::Itself)])
                    .collect()
            }
        })
    }
}
