//! Ends a requester's task with its worker's output and patch.
//! Spec: §11 "Offers"
//!
//! Artifacts have fixed ids, so sending them again after a restart replaces them.

use std::path::{MAIN_SEPARATOR, Path};

use messaging_client::Place;
use messaging_client::files::{self, Outgoing, Source};
use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use messaging_core::task::TaskState;
use messaging_ipc::call;
use messaging_ipc::methods::msg::FileRoute;
use messaging_ipc::methods::task::{ArtifactParam, Update};
use messaging_ipc::methods::worker::GetObserved;
use messaging_ipc::scalars::{List, Printable, Str};
use messaging_ipc::shapes::{Part, Worker};

use super::decide::final_task_state;
use super::extension::{BASE_COMMIT, OMITTED_FILES, OfferArtifactMetadata};
use super::serve::{OfferServer, run_blocking};
use crate::{WorkerError, Worktree};

const PATCH: &str = "changes.patch";
const PATCH_TYPE: &str = "text/x-diff";
const FOLLOWS: &str =
    "The patch has only the changes since the last result. Apply the earlier patches first.";

/// Says which files the patch lacks, and where they are.
fn omitted_files_note(filtered: &[String], worker: &Worker) -> String {
    format!(
        "{OMITTED_FILES} {}. They are on the branch {} of its device.",
        one_line(&filtered.join(", "), 2_000),
        one_line(worker.branch.as_deref().unwrap_or_default(), 256)
    )
}

impl OfferServer<'_> {
    /// Sends an ended worker's result. `missed` counts the follow-ups that came too late to pass on.
    pub(super) async fn send_result(
        &self,
        task: Ulid,
        worker: &Worker,
        missed: usize,
    ) -> Result<(), WorkerError> {
        let Some(result) = &worker.result else { return Ok(()) };
        let get_params = GetObserved { key: self.offer.key.clone(), task: worker.task };
        let mut observed = self.client.call::<call::WorkerObserved>(&get_params).await?;

        let mut lines = vec![format!("The worker {} {}.", worker.name, result.summary())];
        let mut state = final_task_state(result.reason, result.exit == Some(0));
        let artifact_metadata = OfferArtifactMetadata {
            conversation: worker.conversation.clone(),
            ..OfferArtifactMetadata::default()
        };

        let mut attach_results = Vec::new();
        for (name, text) in [("output", &result.output), ("stderr", &result.stderr)] {
            if !text.is_empty() {
                let part = Part::text(redact_for_requester(&self.place, text.as_untrusted()));
                attach_results
                    .push((name, self.attach(task, name, part, &artifact_metadata).await));
            }
        }
        if worker.branch.is_some()
            && let Some(cwd) = worker.cwd.as_deref()
            && let Some(worktree) = crate::worktrees(&self.place).containing(Path::new(cwd))
        {
            let notes = self.attach_changes(task, worker, worktree, &artifact_metadata).await;
            attach_results.push(("patch", notes.map(|notes| lines.extend(notes))));
        }

        for (name, fault) in attach_results
            .into_iter()
            .filter_map(|(name, attach_results)| Some((name, attach_results.err()?)))
        {
            if fault.code == Code::DaemonUnavailable {
                return Err(fault);
            }
            state = TaskState::Failed;
            lines.push(format!(
                "Its {name} could not be sent, and stays on its device: {}.",
                fault.message
            ));
        }

        let log_hint = format!("`messaging log {}` on its device has more", worker.name);
        if result.cut {
            lines.push(format!("The start of its output is cut; {log_hint}."));
        }
        let missed_count = missed + result.unread.len();
        if missed_count > 0 {
            lines.push(format!("Follow-ups that it may have missed: {missed_count}."));
        }
        // The folder and the branch are of no use on the requester's device.
        let has_no_changes =
            observed.folder.take().is_some() && observed.files.total + observed.outside.total == 0;
        observed.branch = None;
        if has_no_changes {
            lines.push("No changes.".to_owned());
        }
        lines.push(observed.describe(10));

        self.end_task(task, state, lines.join("\n").trim_end()).await
    }

    /// Attaches the patch and the Git LFS files, and returns the lines that describe them.
    async fn attach_changes(
        &self,
        task: Ulid,
        worker: &Worker,
        worktree: Worktree,
        facts: &OfferArtifactMetadata,
    ) -> Result<Vec<String>, WorkerError> {
        let internal_error =
            |error: std::io::Error| WorkerError::new(Code::Internal, error.to_string());
        let mut discarded = None;
        if let Some(last) = worktree.last_sent_task()
            && self.task(last).await.is_ok_and(|record| record.artifacts.is_empty())
        {
            discarded = Some(last);
        }
        let source = worktree.clone();
        let mut changes = run_blocking(move || source.portable_patch(task, discarded))
            .await?
            .map_err(internal_error)?;
        let base = &changes.span.base;
        let branch_suffix =
            worktree.base_branch().map(|branch| format!(" of {}", one_line(&branch, 256)));
        let mut lines = vec![format!("{BASE_COMMIT}{base}{}.", branch_suffix.unwrap_or_default())];

        if !changes.patch.is_empty() {
            let metadata = OfferArtifactMetadata { base: Some(base.clone()), ..facts.clone() };
            self.attach_patch(task, changes.patch, &metadata).await?;
            if changes.span.needs_earlier_patches() {
                lines.push(FOLLOWS.to_owned());
            }
        }
        for ((path, file), number) in changes.whole.into_iter().zip(1..) {
            let name = path.rsplit('/').next().unwrap_or_default().to_owned();
            let file = Outgoing { name, media_type: None, source: Source::File(file) };
            let facts = OfferArtifactMetadata { path: Some(path.clone()), ..facts.clone() };
            let display_path = one_line(&path, 256);
            match self.attach_file(task, &format!("file-{number}"), file, &facts).await {
                Ok(()) => {
                    lines.push(format!("Attached whole, because Git LFS stores it: {display_path}"))
                }
                Err(fault) if fault.code == Code::DaemonUnavailable => return Err(fault),
                Err(fault) => {
                    lines.push(format!("{display_path} could not be attached: {}.", fault.message));
                    changes.left_out.push(path);
                }
            }
        }
        if !changes.left_out.is_empty() {
            lines.push(omitted_files_note(&changes.left_out, worker));
        }

        worktree.mark_sent(&changes.span).map_err(internal_error)?;
        Ok(lines)
    }

    async fn attach_patch(
        &self,
        task: Ulid,
        patch: Vec<u8>,
        facts: &OfferArtifactMetadata,
    ) -> Result<(), WorkerError> {
        let inline = Part::file(&patch, PATCH, Some(PATCH_TYPE));
        if Part::fit_inline(std::slice::from_ref(&inline)) {
            return self.attach(task, "patch", inline, facts).await;
        }
        let file = Outgoing {
            name: PATCH.to_owned(),
            media_type: Some(PATCH_TYPE.to_owned()),
            source: Source::Bytes(patch),
        };
        self.attach_file(task, "patch", file, facts).await
    }

    async fn attach_file(
        &self,
        task: Ulid,
        name: &str,
        file: Outgoing,
        facts: &OfferArtifactMetadata,
    ) -> Result<(), WorkerError> {
        let key = Some(self.offer.key.clone());
        let route = FileRoute { key, to: None, reply_to: None, task_id: Some(task) };
        let upload = self.client.call::<call::FileRoute>(&route).await?.upload;
        let socket_location = self.place.clone();
        for stored in
            run_blocking(move || files::store(&socket_location, vec![file], upload, &mut |_| {}))
                .await??
        {
            self.attach(task, name, Part::stored(&stored), facts).await?;
        }
        Ok(())
    }

    async fn attach(
        &self,
        task: Ulid,
        name: &str,
        part: Part,
        facts: &OfferArtifactMetadata,
    ) -> Result<(), WorkerError> {
        let artifact = Some(ArtifactParam {
            artifact_id: Printable::parse(name).ok(),
            name: Str::cut(name),
            description: None,
            parts: List::new(vec![part])?,
            metadata: facts.metadata(),
            extensions: None,
        });
        self.client
            .call::<call::TaskUpdate>(&Update { artifact, ..self.empty_task_update(task) })
            .await?;
        Ok(())
    }
}

/// Removes credentials from a text for another device, and the home's path, which a local error can name.
pub(super) fn redact_for_requester(place: &Place, text: &str) -> String {
    let text = secrets::redact(text);
    match place.home_folder().and_then(Path::to_str) {
        Some(home) => text.replace(&format!("{home}{MAIN_SEPARATOR}"), "[home]/"),
        None => text,
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;

    #[test]
    fn requester_learns_an_errors_reason_but_not_the_homes_path() {
        let place = Place::home(Path::new("/srv/ada/.messaging"));
        let error = "cannot create /srv/ada/.messaging/harness: Not a directory";
        assert_eq!(
            redact_for_requester(&place, error),
            "cannot create [home]/harness: Not a directory"
        );
    }
}
