//! The client: its inputs, and the order in which it processes pending work.
//! Spec: §15.9
//!
//! The client does not track the progress of request sequences. Each step inspects the known state
//! (is this device bound? does the directory have its key? which persons need reading?) and does
//! what is missing. So a lost answer, a reconnect or a restart needs no special handling.

use std::collections::BTreeMap;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{LogRules, PersonState, TreeHead};
use messaging_core::ids::{HostedPerson, Label, MachineId};
use messaging_core::realm::DirectoryView;
use messaging_core::relay_auth::Challenge;
use messaging_core::time::{Mono, Ms};
use messaging_core::url;
use messaging_wire::Nack;
use messaging_wire::directory::{ChangedPersons, DirReply};

use crate::alarm::{DirectoryAlarm, restored_alarm};
use crate::anchors::AnchorChecks;
use crate::binding::{BindingPhase, PendingBindingCheck};
use crate::companions::CompanionCache;
use crate::connection::{DirectoryConnection, DirectoryRequestPurpose};
use crate::discoverable::DiscoverabilitySync;
use crate::heads::TrustedTreeHeads;
use crate::issuer::{IssuerKeyCache, IssuerRequest};
use crate::jobs::DirectoryJobQueue;
use crate::own_device::OwnDeviceState;
use crate::persons::{self, CachedPersonInfo};
use crate::reads::PersonReadQueue;
use crate::stamp::DualClockTime;
use crate::statement::KeysStatementState;
use crate::watches::PersonWatchList;
use crate::{
    ClientStepContext, ConnectionNeed, DirectoryOpError, DirectoryPins, IssuerHttpResponse,
    StoredDirectoryState, WebRequestId,
};

/// A device's side of a key directory.
///
/// The client never blocks: each method takes an input, appends its effects to [`ClientStepContext::out`], and
/// returns. After every step, check [`needed_connection`](Self::needed_connection) and [`deadline`](Self::deadline).
#[derive(Debug)]
pub struct DirectoryClient {
    pub(crate) pins: DirectoryPins,
    pub(crate) heads: TrustedTreeHeads,
    pub(crate) view: Option<DirectoryView>,
    pub(crate) persons: BTreeMap<HostedPerson, CachedPersonInfo>,
    pub(crate) companions: CompanionCache,
    pub(crate) issuer: IssuerKeyCache,
    pub(crate) own: OwnDeviceState,
    /// The directory alarm.
    pub(crate) alarm: Option<DirectoryAlarm>,
    pub(crate) restored: Option<DirectoryAlarm>,
    pub(crate) line: DirectoryConnection,
    pub(crate) reads: PersonReadQueue,
    pub(crate) jobs: DirectoryJobQueue,
    pub(crate) statement: KeysStatementState,
    pub(crate) watches: PersonWatchList,
    pub(crate) discoverable: DiscoverabilitySync,
    pub(crate) anchors: AnchorChecks,
    /// The device ID of the keys passed in with each step.
    pub(crate) machine: Option<MachineId>,
    /// A pending check of whether this device still belongs to the person.
    pub(crate) question: Option<PendingBindingCheck>,
    /// When a connection was last closed because the directory reported this device as removed.
    doubted: Option<Mono>,
    /// When the directory accepted this device's first binding, while no epoch seen so far commits
    /// it.
    pub(crate) admitted: Option<Mono>,
    /// The binding phase last reported to the owner.
    pub(crate) told: BindingPhase,
    /// Envelopes may flow on this connection.
    pub(crate) ready: bool,
    pub(crate) opened: DualClockTime,
    /// The default device name.
    pub(crate) nameless: Label,
    visit: ConnectionNeed,
    wake: Option<Mono>,
}

/// Minimum and maximum retry delay after a refusal, in ms. Quotas are counted per day.
const RETRY_DELAY_RANGE_MS: (u64, u64) = (1_000, 86_400_000);
/// Minimum interval between reconnects caused by the directory reporting this device as removed, in
/// ms.
const DOUBT_MS: u64 = 60_000;

/// The deadline of a job that handles its own timeout.
pub(crate) const NEVER: Mono = Mono(u64::MAX);

impl DirectoryClient {
    /// Restores the client from stored state. The tree head and persons are verified again, and
    /// persons that fail verification are fetched again.
    ///
    /// Call [`tick`](Self::tick) next. Cost: one or two signature checks for each entry of each person. Errors:
    /// `invalid_request` for a damaged `dir.head`, `dir.own` or `dir.alarm`, which no directory can replace.
    pub fn open(pins: DirectoryPins, kept: StoredDirectoryState, now: Ms) -> Result<Self, Failure> {
        let heads = match kept.head.as_deref() {
            Some(text) => TrustedTreeHeads::from_stored_row(text, &pins)?,
            None => TrustedTreeHeads::new(&pins),
        };
        let own_device_state =
            kept.own.as_deref().map(OwnDeviceState::read).transpose()?.unwrap_or_default();
        let alarm = kept.alarm.as_deref().map(DirectoryAlarm::read).transpose()?;

        let mut client = Self {
            view: heads.adopted_head().map(|held| DirectoryView::new(&held.sth)),
            persons: BTreeMap::new(),
            companions: CompanionCache::default(),
            issuer: IssuerKeyCache::from_stored_keys(kept.archive),
            restored: own_device_state.restored.map(restored_alarm),
            alarm,
            line: DirectoryConnection::default(),
            reads: PersonReadQueue::default(),
            jobs: DirectoryJobQueue::default(),
            statement: KeysStatementState::default(),
            watches: PersonWatchList::default(),
            discoverable: DiscoverabilitySync::default(),
            anchors: AnchorChecks::default(),
            machine: None,
            question: None,
            doubted: None,
            admitted: None,
            told: BindingPhase::Unbound,
            ready: false,
            opened: DualClockTime::from_stored_time(now),
            nameless: Label::parse("device")?,
            visit: ConnectionNeed::Nothing,
            wake: None,
            pins,
            heads,
            own: own_device_state,
        };

        for row in kept.persons {
            client.restore_person_row(&row);
        }
        client.told = client.binding_phase();
        Ok(client)
    }

    fn restore_person_row(&mut self, row: &crate::PersonRow) {
        let rules = LogRules {
            realm: &self.pins.realm,
            keys: &self.issuer.keys,
            epoch_keys: self.heads.keys(),
        };
        let state = persons::restore_from_row(row, &rules);
        match (state, &mut self.view) {
            (Ok(state), Some(view)) if row.size <= self.heads.size() => {
                // The time of the last message to or from a person is not stored, so treat every
                // person who has a log as a contact.
                let has_log_entries =
                    matches!(&state, PersonState::Live(live) if live.log.head().is_some());
                let cache_info = CachedPersonInfo {
                    size: row.size,
                    at: DualClockTime::from_stored_time(row.verified_at),
                    erased: state == PersonState::Erased,
                    changed: None,
                    dealt: if has_log_entries { row.verified_at } else { Ms(0) },
                };
                self.companions
                    .set_candidates(&serde_json::from_str(&row.companions).unwrap_or_default());
                self.companions.update(&row.person, &state);
                view.hold(&row.person, state);
                self.persons.insert(row.person.clone(), cache_info);

                // A marked statement may have been stored without its companion.
                if self.lacks_companion(&row.person) {
                    self.schedule_read(&row.person, Mono(0));
                }
            }
            _ => self.schedule_read(&row.person, Mono(0)),
        }
    }

    /// Returns the realm's view for the verifier, or `None` before the first tree head.
    #[must_use]
    pub fn view(&self) -> Option<&DirectoryView> {
        self.view.as_ref()
    }

    /// The adopted tree head.
    #[must_use]
    pub fn head(&self) -> Option<&TreeHead> {
        self.heads.adopted_head().map(|held| &held.sth)
    }

    /// Returns the home's pinned realm settings.
    #[must_use]
    pub fn pins(&self) -> &DirectoryPins {
        &self.pins
    }

    /// Whether the directory proved that a person was erased. False for a person who is not cached.
    #[must_use]
    pub fn is_erased(&self, person: &HostedPerson) -> bool {
        self.persons.get(person).is_some_and(|known| known.erased)
    }

    /// Returns the purpose for which a connection is needed. The caller should connect unless this
    /// is [`ConnectionNeed::Nothing`], and disconnect when it becomes that.
    #[must_use]
    pub fn needed_connection(&self) -> ConnectionNeed {
        self.visit
    }

    /// When to call [`tick`](Self::tick).
    #[must_use]
    pub fn deadline(&self) -> Option<Mono> {
        self.wake
    }

    /// Handles the challenge on a new connection. Nothing is sent to a relay whose origin differs
    /// from the pinned one, because that relay could forward what this device signs.
    pub fn on_challenge(&mut self, step: &mut ClientStepContext<'_>, challenge: &Challenge) {
        self.reset_connection_state();
        if url::is_same_relay(self.pins.url.as_str(), &challenge.relay) {
            self.line.start_visitor(challenge.clone(), step.now.mono);
        } else {
            self.line.mark_closed();
        }
        self.run_pending(step);
    }

    /// Handles a message from the directory.
    pub fn on_message(&mut self, step: &mut ClientStepContext<'_>, reply: DirReply) {
        self.read_companions(&reply);
        self.check_equivocation(step, &reply);
        match reply {
            DirReply::Welcome { sth, .. } => {
                self.mark_before(step.now.mono);
                if self.line.on_welcome(step.now.mono, sth.size.get()) {
                    self.question = None;
                }
            }
            DirReply::Changed(ChangedPersons { persons, .. }) => {
                self.mark_before(step.now.mono);
                for person in persons {
                    self.on_person_changed(step, &person);
                }
            }
            DirReply::Unbound { .. } => {
                // Only the log can confirm the removal, and it can be read without authenticating.
                // If the notice repeats, check the log without reconnecting.
                let now = step.now.mono;
                let is_new = self.doubted.is_none_or(|at| now.since(at) >= DOUBT_MS);
                self.start_removal_check(now);
                if is_new {
                    self.doubted = Some(now);
                    self.redial(step);
                }
            }
            reply => {
                if let Some(about) = reply.req().and_then(|req| self.line.take_pending_request(req))
                {
                    self.dispatch_reply(step, about, reply);
                }
            }
        }
        self.run_pending(step);
    }

    /// Handles a refusal. Returns whether it answers one of this client's requests; if not, the
    /// caller must handle it.
    pub fn on_nack(&mut self, step: &mut ClientStepContext<'_>, nack: &Nack) -> bool {
        let Some(purpose) = self.line.take_pending_request(&nack.id) else { return false };
        let failure = Failure::new(nack.code, "the directory refused");
        // Clamp the delay, so that the directory can neither force an immediate retry nor postpone
        // it forever.
        let retry_after_ms =
            nack.retry_after_ms.map(|ms| ms.clamp(RETRY_DELAY_RANGE_MS.0, RETRY_DELAY_RANGE_MS.1));
        let op_error = DirectoryOpError { failure, retry_after_ms };
        self.dispatch_refusal(step, &purpose, op_error);
        self.run_pending(step);
        true
    }

    /// Handles the relay's rejection of the `hello` with this code. The relay closes the
    /// connection.
    pub fn on_hello_rejected(&mut self, step: &mut ClientStepContext<'_>, code: Code) {
        if code == Code::UnknownDevice && self.line.awaits_welcome() {
            self.start_removal_check(step.now.mono);
        }
        self.run_pending(step);
    }

    /// Handles a closed connection.
    pub fn on_connection_closed(&mut self, step: &mut ClientStepContext<'_>) {
        self.line.mark_closed();
        self.reset_connection_state();
        self.run_pending(step);
    }

    /// Handles the account service's answer. `None` means that the service was unreachable, or its
    /// answer was too late or too large.
    pub fn on_account_service_response(
        &mut self,
        step: &mut ClientStepContext<'_>,
        id: WebRequestId,
        answer: Option<IssuerHttpResponse>,
    ) {
        self.dispatch_issuer_response(step, id, answer);
        self.run_pending(step);
    }

    /// Runs any work that is due. Safe to call at any time.
    pub fn tick(&mut self, step: &mut ClientStepContext<'_>) {
        self.run_pending(step);
    }

    /// Runs all pending work. Each part that has to wait registers its deadline.
    pub(crate) fn run_pending(&mut self, step: &mut ClientStepContext<'_>) {
        self.wake = None;
        self.update_keys(step);
        self.time_out_requests(step);
        self.verify_views(step);
        self.apply_own_status(step);
        self.poll_jobs(step);
        self.apply_own_status(step);
        if self.poll_binding_check(step) {
            // A binding may have been waiting for this check.
            self.poll_jobs(step);
            self.apply_own_status(step);
        }
        self.poll_visitor(step);
        self.poll_statement(step);
        self.poll_watches(step);
        self.poll_discoverable(step);
        self.schedule_self_check(step.now.mono);
        self.poll_anchors(step);
        self.poll_reads(step);
        self.report_ready(step);
        self.issuer.save_if_changed(step);
        self.visit = self.connection_need();
    }

    /// Requests a tick at this time.
    pub(crate) fn wake_at(&mut self, at: Mono) {
        self.wake = Some(self.wake.map_or(at, |wake| wake.min(at))).filter(|at| *at != NEVER);
    }

    pub(crate) fn wake_at_if_set(&mut self, at: Option<Mono>) {
        if let Some(at) = at {
            self.wake_at(at);
        }
    }

    /// Times out overdue requests. Reconnects if the relay does not answer.
    fn time_out_requests(&mut self, step: &mut ClientStepContext<'_>) {
        let now = step.now.mono;
        if self.line.overdue_at().is_some_and(|by| by <= now) {
            self.redial(step);
        }
        while let Some(id) = self.issuer.overdue_request(now) {
            self.dispatch_issuer_response(step, id, None);
        }
        self.expire_reads(step);
        self.wake_at_if_set(self.line.overdue_at());
        self.wake_at_if_set(self.issuer.overdue_at());
    }

    fn dispatch_issuer_response(
        &mut self,
        step: &mut ClientStepContext<'_>,
        id: WebRequestId,
        answer: Option<IssuerHttpResponse>,
    ) {
        match self.issuer.take_pending_request(id) {
            Some(IssuerRequest::Keys(document)) => {
                self.issuer.on_document_fetched(step, document, answer.as_ref())
            }
            Some(IssuerRequest::SignIn) => self.on_login_response(step, id, answer),
            None => {}
        }
    }

    /// Closes this connection and requests a new one.
    pub(crate) fn redial(&mut self, step: &mut ClientStepContext<'_>) {
        self.line.redial(step);
        self.reset_connection_state();
    }

    /// Resets the per-connection state.
    fn reset_connection_state(&mut self) {
        self.ready = false;
        self.watches.on_disconnected();
        self.discoverable.on_disconnected();
    }

    /// Marks everything read so far as older than `now`, even if the clock has not advanced.
    pub(crate) fn mark_before(&mut self, now: Mono) {
        self.heads.mark_before(now);
        for known in self.persons.values_mut() {
            known.at.mark_before(now);
        }
    }

    /// Schedules a read of a changed person, at a tree head at least as new as the change
    /// notification.
    fn on_person_changed(&mut self, step: &ClientStepContext<'_>, person: &HostedPerson) {
        let now = step.now.mono;
        if let Some(known) = self.persons.get_mut(person) {
            known.changed = Some(now);
            self.schedule_read(person, now);
        } else if self.is_own_person(person) {
            self.schedule_read(person, now);
        }
    }

    fn dispatch_reply(
        &mut self,
        step: &mut ClientStepContext<'_>,
        about: DirectoryRequestPurpose,
        reply: DirReply,
    ) {
        match (about, reply) {
            (DirectoryRequestPurpose::Head(asked), DirReply::SthIs(is)) => {
                self.on_head(step, asked, &is)
            }
            (DirectoryRequestPurpose::Views, DirReply::Persons(reply)) => {
                self.on_views(step, reply)
            }
            (DirectoryRequestPurpose::PersonHead { person, asked }, DirReply::HeadsAre(reply)) => {
                self.on_person_head(step, person, asked, &reply);
            }
            (DirectoryRequestPurpose::Job(job), reply) => self.on_job_accepted(step, job, reply),
            (DirectoryRequestPurpose::Statement, DirReply::Ok(_)) => {
                self.on_statement_accepted(step)
            }
            (DirectoryRequestPurpose::Watch, DirReply::Ok(_)) => self.watches.on_accepted(),
            (DirectoryRequestPurpose::WatchPresence, DirReply::Ok(_)) => {}
            (DirectoryRequestPurpose::Owner, DirReply::HeadsAre(reply)) => {
                self.on_owner_response(step, &reply)
            }
            (DirectoryRequestPurpose::Anchor(asked), DirReply::SthIs(is)) => {
                self.on_anchor_proof(step, &asked, &is)
            }
            (DirectoryRequestPurpose::Discoverable(said), DirReply::Ok(_)) => {
                self.discoverable.on_accepted(said)
            }
            // Treat an answer of the wrong kind as a refusal.
            (about, _) => {
                let failure = Failure::new(Code::Internal, "answer");
                self.dispatch_refusal(step, &about, DirectoryOpError::from(failure));
            }
        }
    }

    fn dispatch_refusal(
        &mut self,
        step: &mut ClientStepContext<'_>,
        about: &DirectoryRequestPurpose,
        refused: DirectoryOpError,
    ) {
        match about {
            DirectoryRequestPurpose::Head(_)
            | DirectoryRequestPurpose::Views
            | DirectoryRequestPurpose::PersonHead { .. } => {
                self.read_refused(step, about, refused);
            }
            DirectoryRequestPurpose::Owner => self.on_owner_query_refused(step, refused),
            DirectoryRequestPurpose::Anchor(asked) => self.on_anchor_proof_refused(step, asked),
            DirectoryRequestPurpose::Job(job) => self.on_job_refused(step, *job, refused),
            DirectoryRequestPurpose::Discoverable(_) => {
                self.discoverable.on_refused(step.now.mono, refused)
            }
            DirectoryRequestPurpose::Statement => self.on_statement_refused(step, refused),
            DirectoryRequestPurpose::Watch | DirectoryRequestPurpose::WatchPresence => {
                self.watches.on_refused(step.now.mono, refused)
            }
        }
    }
}
