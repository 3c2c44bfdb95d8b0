//! Ends a requester's task with its worker's output and patch.
//! Spec: §11 "Offers"
//!
//! Artifacts have fixed ids, so sending them again after a restart replaces them.

use std::path::Path;

use crate::worker::Worktree;
use messaging_client::files::{self, Outgoing, Source};
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use messaging_core::task::TaskState;
use messaging_ipc::latest::call;
use messaging_ipc::params::msg::FileRoute;
use messaging_ipc::params::task::{ArtifactParam, Update};
use messaging_ipc::params::worker::GetObserved;
use messaging_ipc::scalars::{List, Printable, Str};
use messaging_ipc::shapes::{Part, Worker};

use super::decide::outcome;
use super::serve::{Server, apart};
use crate::worker::Refused;

const PATCH: &str = "changes.patch";
const PATCH_TYPE: &str = "text/x-diff";

/// Says which files the patch lacks, and where they are.
fn left_out(filtered: &[String], worker: &Worker) -> String {
    format!(
        "The patch lacks the files that a filter such as Git LFS stores: {}. They are on the branch {} of its device.",
        one_line(&filtered.join(", "), 2_000),
        one_line(worker.branch.as_deref().unwrap_or_default(), 256)
    )
}

impl Server<'_> {
    /// Sends an ended worker's result. `missed` counts the follow-ups that came too late to pass on.
    pub(super) async fn hand_back(
        &self,
        task: Ulid,
        worker: &Worker,
        missed: usize,
    ) -> Result<(), Refused> {
        let Some(result) = &worker.result else { return Ok(()) };
        let get = GetObserved { key: self.offer.key.clone(), task: worker.task };
        let mut observed = self.client.call::<call::WorkerObserved>(&get).await?;
        let mut lines = vec![format!("The worker {} {}.", worker.name, result.summary())];
        let mut state = outcome(result.reason, result.exit == Some(0));
        let mut sent = Vec::new();
        for (name, text) in [("output", &result.output), ("stderr", &result.stderr)] {
            if !text.is_empty() {
                let part = Part::text(secrets::redact(text.as_untrusted()));
                sent.push((name, self.attach(task, name, part).await));
            }
        }
        let cwd = worker.cwd.as_deref().filter(|_| worker.branch.is_some());
        let worktree = cwd.and_then(|cwd| Worktree::containing(Path::new(cwd)));
        if let Some(worktree) = worktree.clone() {
            let checkout = self.offer.cwd.clone();
            let attached = match apart(move || worktree.portable_patch(&checkout)).await? {
                Ok((patch, filtered)) => {
                    lines.extend((!filtered.is_empty()).then(|| left_out(&filtered, worker)));
                    self.attach_patch(task, patch).await
                }
                Err(error) => Err(Refused::new(Code::Internal, error.to_string())),
            };
            sent.push(("patch", attached));
        }
        for (name, fault) in sent.into_iter().filter_map(|(name, sent)| Some((name, sent.err()?))) {
            if fault.code == Code::DaemonUnavailable {
                return Err(fault);
            }
            state = TaskState::Failed;
            lines.push(format!(
                "Its {name} could not be sent, and stays on its device: {}.",
                fault.message
            ));
        }
        let whole = format!("`messaging workers logs {}` on its device has more", worker.name);
        lines.extend(result.cut.then(|| format!("The start of its output is cut; {whole}.")));
        let missed = missed + result.unread.len();
        lines
            .extend((missed > 0).then(|| format!("Follow-ups that it may have missed: {missed}.")));
        // The folder and the branch are of no use on the requester's device.
        let has_no_changes = observed.folder.take().is_some() && observed.files.total == 0;
        observed.branch = None;
        lines.extend(has_no_changes.then(|| "No changes.".to_owned()));
        lines.push(observed.describe(10));
        self.end(task, state, lines.join("\n").trim_end()).await?;
        if let Some(worktree) = worktree {
            let checkout = self.offer.cwd.clone();
            // This fails for a worktree with changes, which stays until its owner cleans it.
            let _ = apart(move || worktree.remove(&checkout, false)).await?;
        }
        Ok(())
    }

    async fn attach_patch(&self, task: Ulid, patch: Vec<u8>) -> Result<(), Refused> {
        if patch.is_empty() {
            return Ok(());
        }
        let inline = Part::file(&patch, PATCH, Some(PATCH_TYPE));
        if Part::fit_inline(std::slice::from_ref(&inline)) {
            return self.attach(task, "patch", inline).await;
        }
        let key = Some(self.offer.key.clone());
        let route = FileRoute { key, to: None, reply_to: None, task_id: Some(task) };
        let upload = self.client.call::<call::FileRoute>(&route).await?.upload;
        let file = Outgoing {
            name: PATCH.to_owned(),
            media_type: Some(PATCH_TYPE.to_owned()),
            source: Source::Bytes(patch),
        };
        let place = self.place.clone();
        for stored in apart(move || files::store(&place, vec![file], upload, &mut |_| {})).await?? {
            self.attach(task, "patch", Part::stored(&stored)).await?;
        }
        Ok(())
    }

    async fn attach(&self, task: Ulid, name: &str, part: Part) -> Result<(), Refused> {
        let artifact = Some(ArtifactParam {
            artifact_id: Printable::parse(name).ok(),
            name: Str::cut(name),
            description: None,
            parts: List::new(vec![part])?,
            metadata: None,
            extensions: None,
        });
        self.client.call::<call::TaskUpdate>(&Update { artifact, ..self.update(task) }).await?;
        Ok(())
    }
}
