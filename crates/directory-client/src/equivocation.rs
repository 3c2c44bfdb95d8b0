//! Compares every tree head that the directory sends with the adopted one. Only requested heads are
//! adopted.
//! Spec: §15.6 "keeps the evidence", §15.9 "Alarms"

use messaging_core::directory::TreeHead;
use messaging_wire::directory::DirReply;
use serde_json::json;

use crate::{ClientStepContext, DirectoryClient};

impl DirectoryClient {
    /// Checks a reply for equivocation: two different signed heads of the same size.
    pub(crate) fn check_equivocation(
        &mut self,
        step: &mut ClientStepContext<'_>,
        reply: &DirReply,
    ) {
        let sth = match reply {
            DirReply::Welcome { sth, .. } | DirReply::Unbound { sth, .. } => Some(sth),
            DirReply::Changed(changed) => Some(&changed.sth),
            DirReply::Persons(at) | DirReply::HeadsAre(at) => Some(&at.sth),
            DirReply::Ok(done) => done.sth.as_ref(),
            // A requested head is verified when it is adopted.
            DirReply::SthIs(_) | DirReply::Resolved { .. } => None,
        };
        if let Some(sth) = sth {
            self.compare_head(step, sth);
        }
    }

    /// Compares a newly adopted head with the head that the directory announced earlier.
    pub(crate) fn compare_announced(&mut self, step: &mut ClientStepContext<'_>) {
        if let Some(told) = self.heads.take_reached_head() {
            self.compare_head(step, &told);
        }
    }

    fn compare_head(&mut self, step: &mut ClientStepContext<'_>, sth: &TreeHead) {
        let Some(conflicting_head) = self.heads.find_conflicting_head(sth) else { return };
        let evidence_fields = json!({"older": conflicting_head, "newer": sth});
        let evidence =
            self.heads.build_evidence(&self.pins, "fork", evidence_fields, step.now.wall);
        self.raise_directory_alarm(step, evidence);
    }
}
