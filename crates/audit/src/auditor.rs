//! The auditor's state machine: which requests each check of a directory makes, and what the
//! answers prove.
//! Spec: §15.6 "Adopting an STH", §15.7, §7 "Directory frames"
//!
//! ```text
//! the latest head ─▶ each new epoch ─▶ the followed persons, wherever the map changed ─▶ the change feed
//! ```
//!
//! A client only asks for proof that a new head extends the one that it has. An auditor also reads
//! every epoch, so it knows the log's root at every size, and can check any head that the directory
//! signed for anyone else. Without the change feed it reads only the persons that it follows.
//! If no one else changed, it can recompute the map's root from them.

mod feed;
mod head;
mod persons;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::Range;

use messaging_core::code::{Code, Failure};
use messaging_core::directory::{EpochProof, KeyRotation, Path, PersonHead, TreeHead};
use messaging_core::ids::HostedPerson;
use messaging_core::time::Ms;

use crate::changes::ChangesPage;
use crate::evidence::{DirectoryMisbehavior, MisbehaviorEvidence, PersonCommitment};
use crate::history::{AuditHistory, AuditRecord};
use crate::map::AuditedMap;

/// A request to the directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditRequest {
    /// A tree head: `dir.sth`.
    Head {
        /// The head's size, or `None` for the latest.
        size: Option<u64>,
        /// Also request a consistency proof from the head of this size.
        from: Option<u64>,
        /// Also request this epoch.
        epoch: Option<u64>,
    },
    /// The map values that a tree head commits to for persons: `dir.heads`.
    Persons {
        /// The persons.
        persons: Vec<HostedPerson>,
        /// The size of the head.
        size: u64,
    },
    /// A page of the change feed: `dir.changes`.
    Changes {
        /// The epoch.
        epoch: u64,
        /// Whether to list everyone in the epoch's map, and not only its changes.
        is_snapshot: bool,
        /// The last person of the previous page.
        after: Option<HostedPerson>,
    },
}

/// The directory's answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuditResponse {
    /// `dir.sthIs`.
    Head {
        /// The tree head.
        sth: TreeHead,
        /// Its last epoch.
        head: EpochProof,
        /// The consistency proof from the requested size.
        consistency: Option<Path>,
        /// The epoch that was asked for.
        epoch: Option<EpochProof>,
        /// The rotations of the signing key, oldest first.
        rotations: Vec<KeyRotation>,
    },
    /// `dir.headsAre`.
    Persons {
        /// The tree head.
        sth: TreeHead,
        /// Its last epoch.
        head: EpochProof,
        /// As many of the persons as fit in the frame, in the requested order.
        persons: Vec<PersonHead>,
    },
    /// `dir.changesAre`.
    Changes(ChangesPage),
    /// A refusal that is not temporary.
    Refused(Code),
}

/// The result of processing an answer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditStepOutput {
    /// Records to append to the audit file.
    pub records: Vec<AuditRecord>,
    /// Evidence of misbehaviour, which ends the check.
    pub evidence: Option<MisbehaviorEvidence>,
    /// The latest head's time, if it is too far from the auditor's. The check then ends incomplete.
    pub implausible_time: Option<Ms>,
}

/// Counters since the auditor started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AuditCounters {
    /// Completed checks.
    pub looks: u64,
    /// Epochs read.
    pub epochs: u64,
    /// Epochs whose new map root could be recomputed from the followed persons alone.
    pub derived: u64,
    /// Epochs in which other persons changed too.
    pub others: u64,
    /// Epochs at which the followed persons could not be read any more.
    pub missed: u64,
}

/// Follows one directory.
#[derive(Clone, Debug)]
pub struct DirectoryAuditor {
    history: AuditHistory,
    followed: Vec<HostedPerson>,
    stage: AuditStage,
    /// Tree head sizes at which the followed persons still have to be read.
    changed: VecDeque<u64>,
    /// The persons read so far at the current size.
    read: Vec<PersonCommitment>,
    tally: AuditCounters,
    reads_feed: bool,
    map: Option<AuditedMap>,
    download: Option<feed::FeedDownload>,
    unaudited: Vec<Range<u64>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AuditStage {
    Head,
    /// Request only the latest head, because the directory's log is shorter than the known head.
    Bare,
    Epoch(u64),
    Persons(u64),
    Feed,
    Done,
}

impl DirectoryAuditor {
    /// Creates an auditor that resumes from `history`. It reads the `followed` persons at every
    /// change of the map.
    #[must_use]
    pub fn new(history: AuditHistory, mut followed: Vec<HostedPerson>) -> Self {
        followed.sort_unstable();
        followed.dedup();
        Self {
            history,
            followed,
            stage: AuditStage::Head,
            changed: Default::default(),
            read: Default::default(),
            tally: Default::default(),
            reads_feed: false,
            map: None,
            download: None,
            unaudited: Vec::new(),
        }
    }

    /// Starts another check.
    pub fn start_check(&mut self) {
        self.changed.clear();
        self.read.clear();
        self.stage = AuditStage::Head;
    }

    /// Returns the recorded history.
    #[must_use]
    pub fn history(&self) -> &AuditHistory {
        &self.history
    }

    /// Returns the counters.
    #[must_use]
    pub fn counters(&self) -> AuditCounters {
        self.tally
    }

    /// Returns the next request, or `None` when the check is done. It stays the same until it is
    /// answered.
    #[must_use]
    pub fn next_request(&self) -> Option<AuditRequest> {
        let latest = self.history.latest_head().map(|(sth, _)| sth);
        match self.stage {
            AuditStage::Head => Some(AuditRequest::Head {
                size: None,
                from: latest.map(|sth| sth.size.get()),
                epoch: latest.map(TreeHead::last_epoch),
            }),
            AuditStage::Bare => Some(AuditRequest::Head { size: None, from: None, epoch: None }),
            AuditStage::Epoch(index) => {
                let size = latest.map(|sth| sth.size.get());
                Some(AuditRequest::Head { size, from: None, epoch: Some(index) })
            }
            AuditStage::Persons(size) => {
                let next_persons = self.followed.iter().skip(self.read.len()).take(ASKED_AT_ONCE);
                Some(AuditRequest::Persons { persons: next_persons.cloned().collect(), size })
            }
            AuditStage::Feed => self.download.as_ref().map(feed::FeedDownload::next_request),
            AuditStage::Done => None,
        }
    }

    /// Handles the answer to the current request.
    ///
    /// Errors: the code of a refusal; `invalid_request` for an answer to a different request. Both
    /// end the check, and neither is evidence against the directory.
    pub fn on_response(
        &mut self,
        answer: AuditResponse,
        now: Ms,
    ) -> Result<AuditStepOutput, Failure> {
        let mut step_output = AuditStepOutput::default();
        let check_result = match (self.stage, answer) {
            (AuditStage::Persons(_), AuditResponse::Refused(Code::InvalidRequest)) => {
                // The directory answers for its last epochs only.
                self.tally.missed = self.tally.missed.saturating_add(1);
                self.advance_to_next_change();
                Ok(())
            }
            (AuditStage::Head, AuditResponse::Refused(Code::InvalidRequest))
                if self.history.latest_head().is_some() =>
            {
                // A directory restored from an old backup answers this way. Ask for its latest head
                // without a proof to find out.
                self.stage = AuditStage::Bare;
                Ok(())
            }
            (AuditStage::Feed, AuditResponse::Refused(Code::NotFound)) => {
                self.fall_back_to_snapshot().map(Ok)?
            }
            (AuditStage::Feed, AuditResponse::Changes(page)) => match self.verify_page(page, now) {
                Some(check_result) => check_result,
                None => self.fall_back_to_snapshot().map(Ok)?,
            },
            (_, AuditResponse::Refused(code)) => {
                self.stage = AuditStage::Done;
                return Err(Failure::new(code, "directory"));
            }
            (AuditStage::Head, answer @ AuditResponse::Head { .. }) => {
                self.verify_latest_head(answer, now, &mut step_output)
            }
            (AuditStage::Bare, answer @ AuditResponse::Head { .. })
                if !self.has_larger_head(&answer) =>
            {
                self.verify_latest_head(answer, now, &mut step_output)
            }
            // An epoch under a head that is not stored would count as read, and never be audited.
            (AuditStage::Epoch(index), AuditResponse::Head { sth, epoch: Some(epoch), .. })
                if epoch.index == index
                    && self
                        .history
                        .latest_head()
                        .is_some_and(|(held, _)| held.size == sth.size) =>
            {
                self.verify_epoch(&sth, epoch, &mut step_output)
            }
            (AuditStage::Persons(size), AuditResponse::Persons { sth, head, persons })
                if sth.size.get() == size
                    && !persons.is_empty()
                    && persons.len() <= self.followed.len().saturating_sub(self.read.len()) =>
            {
                self.verify_persons(&sth, &head, persons, &mut step_output)
            }
            _ => {
                self.stage = AuditStage::Done;
                return Err(Failure::invalid("answer"));
            }
        };

        if let Err(lie) = check_result {
            self.stage = AuditStage::Done;
            let pin = self.history.pin();
            let signers = self.history.signers();
            step_output.evidence = Some(MisbehaviorEvidence::new(pin, signers, now, *lie));
        }
        Ok(step_output)
    }

    /// Whether an answer's head is larger than the known one, and so needs a consistency proof.
    fn has_larger_head(&self, answer: &AuditResponse) -> bool {
        match (answer, self.history.latest_head()) {
            (AuditResponse::Head { sth, .. }, Some((held, _))) => sth.size > held.size,
            _ => false,
        }
    }

    fn store_record(&mut self, record: AuditRecord, heard: &mut AuditStepOutput) {
        self.history.add_record(record.clone());
        heard.records.push(record);
    }

    /// Advances to the next unread epoch, or to the persons once all epochs are read.
    fn advance_to_next_epoch(&mut self, after: u64) {
        let latest_epoch = self.history.latest_head().map_or(0, |(sth, _)| sth.last_epoch());
        let unread_epoch = self.history.first_unread_epoch(after);
        if unread_epoch <= latest_epoch {
            self.stage = AuditStage::Epoch(unread_epoch);
        } else {
            self.plan_person_reads(latest_epoch.saturating_add(1));
            self.advance_to_next_change();
        }
    }
}

/// The result of a verification: an error is a lie that was found.
type AuditCheckResult = Result<(), Box<DirectoryMisbehavior>>;

/// Maximum persons per request. A frame before `hello` may have 32 KiB, and the answer a megabyte.
const ASKED_AT_ONCE: usize = messaging_core::limits::DIR_LOOKUP_PERSONS;
