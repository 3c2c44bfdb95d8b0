//! Checks that tree heads and epochs are consistent with what the directory signed earlier.
//! Spec: §15.6, §15.7

use messaging_core::directory::{EpochProof, KeyRotation, Path, TreeHead, verify_consistency};
use messaging_core::ids::Hash;
use messaging_core::time::Ms;

use super::{AuditCheckResult, AuditResponse, AuditStage, AuditStepOutput, DirectoryAuditor};
use crate::evidence::{DirectoryMisbehavior, EpochInclusion, can_follow, has_plausible_timestamp};
use crate::history::{AuditRecord, TreeHeadRelation};

impl DirectoryAuditor {
    /// Verifies the answer to a request for the latest head.
    pub(super) fn verify_latest_head(
        &mut self,
        answer: AuditResponse,
        now: Ms,
        heard: &mut AuditStepOutput,
    ) -> AuditCheckResult {
        let AuditResponse::Head { sth, head, consistency, epoch, rotations } = answer else {
            return Ok(());
        };
        self.verify_rotations(&rotations, heard)?;
        if !self.history.signers().has_signed(&sth) {
            return Err(Box::new(DirectoryMisbehavior::Unsigned { sth }));
        }
        if sth.verify_last(&head).is_err() {
            let proves_last_epoch = head.index == sth.last_epoch() && head.verify(&sth).is_ok();
            return Err(Box::new(if proves_last_epoch {
                DirectoryMisbehavior::Date { sth, head }
            } else {
                DirectoryMisbehavior::Unproven { held: None, sth, head, consistency: None }
            }));
        }
        let stored_head = self.history.latest_head().map(|(held, _)| held.clone());
        let head_comparison = self.history.compare_head(&sth);
        match (head_comparison, stored_head) {
            (TreeHeadRelation::Other(lie), _) => return Err(lie),
            (_, Some(stored_head)) if sth.size < stored_head.size => {
                return Err(Box::new(DirectoryMisbehavior::Old { held: stored_head, served: sth }));
            }
            (TreeHeadRelation::Unknown, Some(stored_head)) => {
                self.check_extends(&stored_head, &sth, &head, consistency, epoch)?;
            }
            _ => {}
        }

        // A new audit file knows no earlier head, but the saved map does.
        if let Some(map) = self.map.as_mut().filter(|map| sth.size.get() < map.next_epoch) {
            let held = map.signed.sth.clone();
            if sth.size < held.size {
                return Err(Box::new(DirectoryMisbehavior::Old { held, served: sth }));
            }
            map.next_epoch = held.size.get();
        }

        heard.implausible_time = (!has_plausible_timestamp(&sth, now)).then_some(sth.ts);
        if self.history.latest_head().is_none_or(|(stored_head, _)| stored_head.size < sth.size) {
            self.store_record(AuditRecord::Head { sth, last: head }, heard);
        }
        if heard.implausible_time.is_some() {
            // Either clock may be wrong, so this is no evidence.
            self.stage = AuditStage::Done;
            return Ok(());
        }

        // Start from the first epoch ever read, because an interrupted check may have left gaps.
        let first_epoch = self.history.heads().next().map_or(0, TreeHead::last_epoch);
        // A saved map can be older than the audit file.
        let unexamined_epoch = self.map.as_ref().map_or(first_epoch, |map| map.next_epoch);
        self.advance_to_next_epoch(first_epoch.min(unexamined_epoch));
        Ok(())
    }

    fn verify_rotations(
        &mut self,
        rotations: &[KeyRotation],
        heard: &mut AuditStepOutput,
    ) -> AuditCheckResult {
        for rotation in rotations {
            let known_rotations = self.history.signers().rotations();
            if known_rotations.contains(rotation) {
                continue;
            }
            if let Some(held) = known_rotations.iter().find(|held| held.old == rotation.old)
                && rotation.is_signed()
            {
                let stored_rotation = held.clone();
                let conflicting_rotation = rotation.clone();
                return Err(Box::new(DirectoryMisbehavior::Rotation {
                    one: stored_rotation,
                    other: conflicting_rotation,
                }));
            }
            // An invalid rotation adds no key, so the head then counts as unsigned.
            if self.history.signers().clone().rotate(rotation).is_ok() {
                self.store_record(AuditRecord::Rotation(rotation.clone()), heard);
            }
        }
        Ok(())
    }

    /// Checks that a larger head's log extends the known head's log.
    fn check_extends(
        &self,
        held: &TreeHead,
        sth: &TreeHead,
        head: &EpochProof,
        consistency: Option<Path>,
        epoch: Option<EpochProof>,
    ) -> AuditCheckResult {
        let path: Vec<_> =
            consistency.iter().flat_map(|path| path.iter()).map(Hash::to_bytes).collect();
        let old_root = held.root.to_bytes();
        let new_root = sth.root.to_bytes();
        let is_consistent =
            verify_consistency(held.size.get(), sth.size.get(), &old_root, &new_root, &path);
        let epoch = epoch.filter(|epoch| epoch.index == held.last_epoch());
        match epoch.as_ref().map(|epoch| epoch.root_then(sth)) {
            // The proof for the known head's last epoch yields the root at that size, so the
            // directory's own proof shows the fork.
            Some(Ok(root)) if root != held.root => {
                return Err(Box::new(DirectoryMisbehavior::Fork {
                    older: held.clone(),
                    newer: sth.clone(),
                    epoch,
                }));
            }
            _ if is_consistent => {}
            _ => {
                let stored_head = Some(held.clone());
                let sth = sth.clone();
                let head = head.clone();
                return Err(Box::new(DirectoryMisbehavior::Unproven {
                    held: stored_head,
                    sth,
                    head,
                    consistency,
                }));
            }
        }
        self.check_epoch_order(sth, head)
    }

    /// Checks that an epoch can follow the nearest earlier epoch that was read.
    fn check_epoch_order(&self, sth: &TreeHead, epoch: &EpochProof) -> AuditCheckResult {
        let later_epoch = EpochInclusion { sth: sth.clone(), epoch: epoch.clone() };
        let earlier_epoch = match self.history.epoch_before(epoch.index) {
            Some((epoch, sth)) => EpochInclusion { sth: sth.clone(), epoch: epoch.clone() },
            None => later_epoch.clone(),
        };
        if can_follow(&earlier_epoch.epoch, &later_epoch.epoch) {
            Ok(())
        } else {
            Err(Box::new(DirectoryMisbehavior::Epochs {
                earlier: Box::new(earlier_epoch),
                later: Box::new(later_epoch),
            }))
        }
    }

    /// Verifies the answer to a request for an epoch.
    pub(super) fn verify_epoch(
        &mut self,
        sth: &TreeHead,
        epoch: EpochProof,
        heard: &mut AuditStepOutput,
    ) -> AuditCheckResult {
        self.check_same_log(sth)?;
        let index = epoch.index;
        if epoch.verify(sth).is_err() {
            let stored_head = None;
            let sth = sth.clone();
            return Err(Box::new(DirectoryMisbehavior::Unproven {
                held: stored_head,
                sth,
                head: epoch,
                consistency: None,
            }));
        }
        self.check_epoch_order(sth, &epoch)?;
        if let Some((next, over)) = self.history.epoch_after(index)
            && !can_follow(&epoch, next)
        {
            let earlier = Box::new(EpochInclusion { sth: sth.clone(), epoch });
            let later = Box::new(EpochInclusion { sth: over.clone(), epoch: next.clone() });
            return Err(Box::new(DirectoryMisbehavior::Epochs { earlier, later }));
        }
        self.tally.epochs = self.tally.epochs.saturating_add(1);
        self.store_record(AuditRecord::Epoch { epoch, size: sth.size.get() }, heard);
        self.advance_to_next_epoch(index);
        Ok(())
    }

    /// Checks that a head served with an answer is signed by the directory and belongs to the known
    /// log.
    pub(super) fn check_same_log(&self, sth: &TreeHead) -> AuditCheckResult {
        if !self.history.signers().has_signed(sth) {
            return Err(Box::new(DirectoryMisbehavior::Unsigned { sth: sth.clone() }));
        }
        match self.history.compare_head(sth) {
            TreeHeadRelation::Other(lie) => Err(lie),
            TreeHeadRelation::Same | TreeHeadRelation::Unknown => Ok(()),
        }
    }
}
