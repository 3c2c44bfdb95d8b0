//! Turns a checkout and a conversation into the message of a handoff.
//! Spec: §11 "Handoffs"

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use messaging_actions::handoff::{BUNDLE_FILE, HandoffManifest, MANIFEST_FILE};
use messaging_client::files::{Outgoing, Source};
use messaging_core::code::Code;
use messaging_core::file::{DEFAULT_MAX_BYTES, StoredFile};
use messaging_ipc::methods::msg;
use messaging_ipc::scalars::{List, Metadata, SessionKey, Target};
use messaging_ipc::shapes::{Part, REPLY_EXTENSION};
use messaging_transcripts::HandoffDialogue;
use messaging_worker::handoff;
use messaging_worktree::repository::Repository;
use messaging_worktree::{BundleOptions, BundledFile, OutgoingWork, PushFinding, WorktreeRegistry};
use serde_json::json;

use super::step_error;
use crate::error::CliError;

/// How many of the files that stay behind are named.
const MOST_NAMES: usize = 100;

/// The checkout and the words from which a handoff is made.
#[derive(Clone)]
pub(crate) struct HandoffSource {
    pub(crate) registry: WorktreeRegistry,
    pub(crate) repository: Repository,
    pub(crate) dialogue: Option<HandoffDialogue>,
    pub(crate) note: String,
    /// The files whose uncommitted changes the person leaves behind.
    pub(crate) left_files: Vec<PathBuf>,
    /// The folders in the checkout that are not this team's.
    pub(crate) closed_folders: Vec<PathBuf>,
}

/// A handoff that is ready to be shown and sent.
pub(crate) struct PreparedHandoff {
    pub(crate) manifest: HandoffManifest,
    pub(crate) work: OutgoingWork,
    pub(crate) files: Vec<BundledFile>,
    pub(crate) findings: Vec<PushFinding>,
}

/// Bundles the work, and searches all that would leave.
pub(crate) fn prepare(source: HandoffSource, bundle: &Path) -> io::Result<PreparedHandoff> {
    let HandoffSource { registry, repository, dialogue, note, left_files, closed_folders } = source;
    let options = BundleOptions {
        private_names: &handoff::private_names(),
        left_files: &left_files,
        closed_folders: &closed_folders,
        edited: &dialogue.as_ref().map(HandoffDialogue::edited_files).unwrap_or_default(),
        max_bytes: DEFAULT_MAX_BYTES,
    };
    let work = OutgoingWork::collect(&registry, repository.root(), &options)?;
    work.write_bundle(bundle)?;

    // Without the labels, a line that was pasted from a private file matches that file's line.
    let said = dialogue.iter().flat_map(HandoffDialogue::texts).collect::<Vec<_>>().join("\n");
    let findings = work.find_leaks(&[("the note", &note), ("the conversation", &said)])?;
    let manifest = HandoffManifest {
        repository: repository.name(),
        root_commit: work.root_commit()?,
        branch: work.branch.clone(),
        left_behind: work.left_behind.iter().take(MOST_NAMES).cloned().collect(),
        dialogue,
    };
    Ok(PreparedHandoff { manifest, files: work.files()?, work, findings })
}

/// Lists the files that travel with a handoff.
pub(crate) fn files(manifest: &HandoffManifest, bundle: &Path) -> Result<Vec<Outgoing>, CliError> {
    let sources = [
        (MANIFEST_FILE, Source::Bytes(json!(manifest).to_string().into_bytes())),
        (BUNDLE_FILE, Source::File(File::open(bundle).map_err(step_error("read the bundle"))?)),
    ];
    let outgoing =
        sources.map(|(name, source)| Outgoing { name: name.to_owned(), media_type: None, source });
    Ok(outgoing.into())
}

/// Returns the message that carries the note and the stored [`files`].
pub(crate) fn message(
    key: SessionKey,
    to: Target,
    note: String,
    stored: &[StoredFile],
) -> Result<msg::Send, CliError> {
    let parts = [Part::text(note)].into_iter().chain(stored.iter().map(Part::stored));
    let mark = (REPLY_EXTENSION.to_owned(), json!({"required": false, "handoff": true}));
    let metadata = Metadata::parse([mark].into_iter().collect());
    Ok(msg::Send {
        metadata: Some(metadata.map_err(|rule| CliError::new(Code::Internal, rule.0))?),
        ..msg::Send::new(key, to, List::new(parts.collect())?)
    })
}
