//! What this device was asked to do at the directory, and how far each of it is.
//! Spec: §15.9 "Binding"
//!
//! A job is asked again after every step what there is to do. What it sent on a connection that is gone may have arrived: the
//! log tells.

mod bind;
mod entry;
mod erase;
mod link;
mod login;
mod replace;
mod token;

use messaging_core::code::{Code, Failure};
use messaging_core::ids::{EncKey, Sig};
use messaging_core::limits::EPOCH_MIN_MS;
use messaging_core::time::{Mono, Ms};
use messaging_wire::directory::{DirAsk, DirReply};
use std::collections::BTreeMap;

use crate::acts::refused;
use crate::binding::BindingPhase;
use crate::client::NEVER;
use crate::line::About;
use crate::{Act, DirectoryClient, Done, Effect, Event, JobId, LoginState, Refused, Step};

pub use link::{Newcomer, ShownLink};

use bind::Bind;
use entry::Entry;
use link::Linking;
use login::Login;
use token::Token;

/// The jobs, in the order in which they were begun.
#[derive(Debug, Default)]
pub(crate) struct Jobs {
    all: Vec<Job>,
    last: u64,
    /// Where the last sign-in stands, and what it became.
    login: LoginState,
    signed_in: Option<JobId>,
    /// Wrong codes for a link request, and when it ends.
    wrong: BTreeMap<Sig, (u8, Ms)>,
}

/// One of them.
#[derive(Debug)]
struct Job {
    id: JobId,
    /// When whoever asked is told that the directory did not answer.
    by: Mono,
    doing: Doing,
    /// An answer came that ends it.
    end: Option<Result<Done, Refused>>,
}

#[derive(Debug)]
enum Doing {
    /// Nothing is left to do.
    Over(Done),
    /// The first entry about this device.
    Bind(Bind),
    /// Any other entry.
    Entry(Entry),
    /// A key that was handed over is published.
    Publish(EncKey),
    /// The person signs in; what follows is another job under the same name.
    Login(Box<Login>),
    /// Another device is asked to let this one in.
    Link(Box<Linking>),
    /// A question or a word that changes no log.
    Ask(DirAsk),
}

/// How a job goes on.
enum Next {
    Wait,
    End(Result<Done, Refused>),
    /// It is another one from now on.
    Become(Doing),
}

/// Waits for something newer than what was seen.
#[derive(Clone, Copy, Debug)]
struct Newer {
    /// It was the latest at this time.
    since: Mono,
    /// It covers more epochs than this.
    beyond: u64,
    /// Until when an entry is signed again that came too late; from the first time on.
    until: Option<Mono>,
}

/// How long whoever asked waits, ms.
const WAIT_MS: u64 = 30_000;
/// How long an entry is signed again: two epochs and some. Spec: §2
const CONFLICT_MS: u64 = 2 * EPOCH_MIN_MS + 5_000;
/// How often the next epoch is looked for, ms.
const LOOK_MS: u64 = 1_500;

impl DirectoryClient {
    /// Begins something. It ends in an [`Event::Ended`], perhaps within this very step.
    ///
    /// Errors: what can be refused at once is. `no_identity` without keys or before this device is bound, `unknown_device` once it
    /// was removed, `directory_inconsistent` while that alarm stands; `invalid_state`, `forbidden`, `not_found`, `invalid_request`,
    /// `device_limit`, `expired` as §8.2 has them for each act; `binding_invalid` for a token of another account or device.
    pub fn begin(&mut self, step: &mut Step<'_>, act: Act) -> Result<JobId, Refused> {
        self.know_keys(step);
        let doing = match act {
            Act::Bind { token, label, kind } if self.own.replace.is_some() => {
                self.begin_replace(step, Some(token), label, kind)?
            }
            Act::Bind { token, label, kind } => self.begin_bind(step, token, label, kind)?,
            Act::Login { purpose, label, kind } => self.begin_login(step, purpose, label, kind)?,
            Act::Link { label, kind } => self.begin_link(step, label, kind)?,
            Act::Approve { link, sas } => self.begin_approve(step, link, &sas)?,
            Act::Remove { device, reason, token } => {
                self.begin_remove(step, device, reason, token)?
            }
            Act::Replace { token, label, kind } => self.begin_replace(step, token, label, kind)?,
            Act::Erase { token } => self.begin_erase(step, token)?,
            Act::Publish { enc } => {
                self.seated()?;
                if self.restored.is_some() {
                    return Err(refused(Code::InvalidState, "restored"));
                }
                Doing::Publish(enc)
            }
            Act::Resolve(resolve) => {
                self.seated()?;
                Doing::Ask(DirAsk::Resolve(resolve))
            }
            Act::Search(search) => {
                self.seated()?;
                Doing::Ask(DirAsk::Search(search))
            }
            Act::Discoverable(discoverable) => {
                self.discoverable.set(discoverable);
                Doing::Over(Done::Said)
            }
            Act::Arm(_) | Act::Disarm if self.line.linked().is_none() => {
                return Err(refused(Code::RelayUnavailable, "relay"));
            }
            Act::Arm(arm) => Doing::Ask(DirAsk::Arm(arm)),
            Act::Disarm => Doing::Ask(DirAsk::Disarm),
        };
        let id = self.add_job(step, doing);
        self.tend(step);
        Ok(id)
    }

    /// Whoever asked does not want it any more: it ends without a word, but for a sign-in, which tells of it. What left already may
    /// still happen.
    pub fn cancel(&mut self, step: &mut Step<'_>, job: JobId) {
        if self.jobs.signed_in == Some(job) {
            // One that was approved does what it was for, and says so.
            self.cancel_login(step);
        } else {
            self.jobs.all.retain(|it| it.id != job);
        }
        self.tend(step);
    }

    fn add_job(&mut self, step: &Step<'_>, doing: Doing) -> JobId {
        self.jobs.last = self.jobs.last.saturating_add(1);
        let id = JobId(self.jobs.last);
        let by = match &doing {
            // These know by themselves when they are over.
            Doing::Login(_) | Doing::Link(_) => NEVER,
            _ => step.now.mono.plus(WAIT_MS),
        };
        if matches!(doing, Doing::Login(_)) {
            self.jobs.signed_in = Some(id);
        }
        self.jobs.all.push(Job { id, by, doing, end: None });
        id
    }

    /// Whether this device can act as its person's.
    ///
    /// Errors: `no_identity`, `unknown_device`, `directory_inconsistent`.
    pub(crate) fn seated(&self) -> Result<(), Refused> {
        self.unfrozen()?;
        match self.place() {
            BindingPhase::Removed => Err(refused(Code::UnknownDevice, "device")),
            _ if !self.has_keys() => Err(refused(Code::NoIdentity, "keys")),
            BindingPhase::Current | BindingPhase::Admitted => Ok(()),
            BindingPhase::Unbound | BindingPhase::Unknown => {
                Err(refused(Code::NoIdentity, "device"))
            }
        }
    }

    /// Errors: `directory_inconsistent` while the directory's alarm stands: nothing new is believed, so nothing can be built on it.
    fn unfrozen(&self) -> Result<(), Refused> {
        if self.is_frozen() { Err(refused(Code::DirectoryInconsistent, "alarm")) } else { Ok(()) }
    }

    /// Goes on with every job, and tells of those that have ended.
    pub(crate) fn tend_jobs(&mut self, step: &mut Step<'_>) {
        let now = step.now.mono;
        // One entry at a time: each extends the one before.
        let mut is_free = true;
        for mut job in std::mem::take(&mut self.jobs.all) {
            let end = match job.end.take() {
                Some(end) => Some(end),
                None if job.by <= now => Some(Err(job.too_late())),
                None => self.go_on(step, &mut job, &mut is_free),
            };
            match end {
                Some(outcome) => self.end_job(step, job.id, outcome),
                None => {
                    self.wake_at(job.by);
                    self.jobs.all.push(job);
                }
            }
        }
    }

    fn end_job(&mut self, step: &mut Step<'_>, job: JobId, outcome: Result<Done, Refused>) {
        if self.jobs.signed_in == Some(job) {
            self.jobs.signed_in = None;
            self.login_ended(step, &outcome);
        }
        step.out.push(Effect::Told(Event::Ended { job, outcome }));
    }

    fn go_on(
        &mut self,
        step: &mut Step<'_>,
        job: &mut Job,
        is_free: &mut bool,
    ) -> Option<Result<Done, Refused>> {
        loop {
            let extends = matches!(job.doing, Doing::Bind(_) | Doing::Entry(_));
            if extends && !*is_free {
                // Its time begins with its turn, unless nobody gets anywhere.
                if self.line.is_up() {
                    job.by = step.now.mono.plus(WAIT_MS);
                }
                return None;
            }
            let next = match &mut job.doing {
                Doing::Over(done) => Next::End(Ok(done.clone())),
                Doing::Bind(bind) => self.go_on_with_bind(step, job.id, bind),
                Doing::Entry(entry) => self.go_on_with_entry(step, job.id, entry),
                Doing::Publish(enc) => {
                    let enc = *enc;
                    self.publish(step, &enc).map_or(Next::Wait, Next::End)
                }
                Doing::Login(login) => self.go_on_with_login(step, login),
                Doing::Link(linking) => self.go_on_with_link(step, linking),
                Doing::Ask(ask) => self.go_on_with_ask(step, job.id, ask),
            };
            match next {
                Next::Wait => {
                    *is_free &= !extends;
                    return None;
                }
                Next::End(end) => return Some(end),
                Next::Become(doing) => {
                    job.doing = doing;
                    job.by = step.now.mono.plus(WAIT_MS);
                }
            }
        }
    }

    fn go_on_with_ask(&mut self, step: &mut Step<'_>, id: JobId, ask: &DirAsk) -> Next {
        if self.line.linked().is_none() {
            // A ticket is its host's to hand over again.
            return match ask {
                DirAsk::Arm(_) | DirAsk::Disarm => {
                    Next::End(Err(refused(Code::RelayUnavailable, "relay")))
                }
                _ => Next::Wait,
            };
        }
        if !self.line.waits_for(|about| *about == About::Job(id)) {
            self.line.ask(step, About::Job(id), ask.clone());
        }
        Next::Wait
    }

    /// The directory took what a job sent.
    pub(crate) fn job_answered(&mut self, step: &Step<'_>, id: JobId, reply: DirReply) {
        let Some(job) = self.jobs.all.iter_mut().find(|job| job.id == id) else { return };
        match (&mut job.doing, reply) {
            // The job goes on by itself from there.
            (Doing::Bind(_), DirReply::Ok(_)) => self.admitted = Some(step.now.mono),
            (Doing::Entry(entry), DirReply::Ok(_)) => entry.is_taken = true,
            (Doing::Ask(_), DirReply::Ok(_)) => job.end = Some(Ok(Done::Said)),
            (Doing::Ask(_), DirReply::Resolved { persons, .. }) => {
                job.end = Some(Ok(Done::Found(persons)));
            }
            _ => job.end = Some(Err(refused(Code::Internal, "answer"))),
        }
    }

    /// The directory refused what a job sent.
    pub(crate) fn job_refused(&mut self, step: &mut Step<'_>, id: JobId, refused: Refused) {
        let now = step.now.mono;
        let size = self.heads.size();
        let code = refused.failure.code;
        let Some(job) = self.jobs.all.iter_mut().find(|job| job.id == id) else { return };
        let is_bind = matches!(job.doing, Doing::Bind(_));
        let newer = match &mut job.doing {
            Doing::Bind(bind) => Some(&mut bind.newer),
            Doing::Entry(entry) => Some(&mut entry.newer),
            _ => None,
        };
        // An entry that the directory took moments before is in no epoch yet: this one does not extend what was read. What it could
        // not store may stand all the same.
        let is_behind = matches!(code, Code::LogConflict | Code::Internal);
        if is_behind && newer.is_some_and(|newer| newer.again(now, size)) {
            job.by = job.by.max(now.plus(CONFLICT_MS));
        } else if let (Doing::Bind(bind), Code::BindingInvalid) = (&mut job.doing, code) {
            // A device that it knows is refused like that, too.
            bind.refused = Some(refused);
        } else {
            job.end = Some(Err(refused));
        }
        if is_bind && !matches!(code, Code::BindingInvalid | Code::Internal) {
            self.not_bound(step);
        }
    }

    /// Whether the adopted tree head is as new as that; if not, it is asked for.
    fn has_newer_head(&mut self, now: Mono, newer: &mut Newer) -> bool {
        let fetched = self.heads.held().map(|held| held.fetched);
        if fetched.is_some_and(|at| at.is_since(newer.since)) {
            if self.heads.size() > newer.beyond {
                return true;
            }
            newer.since = now.plus(LOOK_MS);
        }
        if newer.since <= now {
            self.want_head(newer.since)
        } else {
            self.wake_at(newer.since)
        }
        false
    }
}

impl Jobs {
    /// Whether a device that is not bound has something to say to the directory.
    pub(crate) fn needs_visit(&self) -> bool {
        self.all.iter().any(|job| matches!(job.doing, Doing::Bind(_) | Doing::Link(_)))
    }
}

impl Newer {
    fn than(now: Mono) -> Self {
        Self { since: now, beyond: 0, until: None }
    }

    /// What was sent came too late: whatever comes next extends a later epoch. Says whether it is tried again.
    fn again(&mut self, now: Mono, size: u64) -> bool {
        let until = *self.until.get_or_insert(now.plus(CONFLICT_MS));
        *self = Self { since: now.plus(LOOK_MS), beyond: size, until: Some(until) };
        now < until
    }
}

impl Job {
    /// Its time is over.
    fn too_late(&self) -> Refused {
        let newer = match &self.doing {
            Doing::Bind(Bind { refused: Some(refused), .. }) => return *refused,
            Doing::Bind(bind) => bind.newer.until,
            Doing::Entry(entry) => entry.newer.until,
            _ => None,
        };
        match newer {
            Some(_) => refused(Code::LogConflict, "the device log changed concurrently"),
            None => Refused::from(Failure::new(Code::DirectoryUnavailable, "directory")),
        }
    }
}
