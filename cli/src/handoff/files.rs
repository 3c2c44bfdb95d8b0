//! Keeps a handoff's two files in a private folder while a command works on them.
//! Spec: §11 "Handoffs"

use std::fs;
use std::path::PathBuf;

use messaging_actions::handoff::{BUNDLE_FILE, HandoffManifest, MANIFEST_BYTES, MANIFEST_FILE};
use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_ipc::methods::consent::RequestText;
use messaging_ipc::shapes::{A2aObject, Part};
use messaging_runtime::files;
use messaging_worktree::ReceivedBundle;
use messaging_worktree::git::is_object_id;
use tempfile::TempDir;

use super::step_error;
use crate::context::CliContext;
use crate::error::CliError;

/// The downloaded files of a handoff. They are deleted when this is dropped.
pub(crate) struct HandoffFiles {
    pub(crate) note: String,
    pub(crate) manifest: HandoffManifest,
    /// Whether the manifest's file has nothing that a preview would leave out.
    pub(crate) has_plain_manifest: bool,
    pub(crate) bundle: ReceivedBundle,
    _folder: TempDir,
}

/// Returns a folder that no sandboxed agent can write, and the path of the bundle in it.
pub(crate) fn create_folder(context: &CliContext) -> Result<(TempDir, PathBuf), CliError> {
    let parent = messaging_draft::runs_folder(&context.home()?);
    let folder = files::create_private_folders(&parent)
        .and_then(|()| files::private_temporary_folder("handoff", &parent))
        .map_err(step_error("create a temporary folder"))?;
    let bundle = folder.path().join(BUNDLE_FILE);
    Ok((folder, bundle))
}

impl HandoffFiles {
    pub(crate) async fn download(
        context: &CliContext,
        content: &RequestText,
        sender: &str,
    ) -> Result<Self, CliError> {
        let damaged = |why: &str| {
            CliError::new(Code::InvalidRequest, format!("the handoff is damaged: {why}"))
                .with_remedy(format!("ask {sender} to hand the work over again."))
        };
        let stored: Vec<_> =
            content.files.iter().filter_map(|part| StoredFile::of_part(part.members())).collect();
        let names: Vec<_> = stored.iter().map(|file| file.name.as_untrusted()).collect();
        if names != [MANIFEST_FILE, BUNDLE_FILE] || content.files.len() != names.len() {
            return Err(damaged("it does not have the two files of one"));
        }
        if stored[0].size > MANIFEST_BYTES {
            return Err(damaged("its description is over the limit of 2 MiB"));
        }

        let (folder, bundle) = create_folder(context)?;
        let parts = A2aObject::of_parts(content.files.iter().cloned().map(Part::into_value));
        crate::mail::files::save(context, folder.path(), &parts, sender).await?;
        let bytes =
            fs::read(folder.path().join(MANIFEST_FILE)).map_err(step_error("read the handoff"))?;
        // The parser's own message would quote the sender's text.
        let manifest: HandoffManifest = serde_json::from_slice(&bytes)
            .map_err(|_| damaged("this version cannot read its description"))?;
        Ok(Self {
            note: content.editable.clone().unwrap_or_default().as_untrusted().to_owned(),
            has_plain_manifest: serde_json::json!(manifest).to_string().as_bytes() == bytes
                && is_object_id(&manifest.root_commit),
            manifest,
            bundle: ReceivedBundle::open(&bundle).map_err(|error| damaged(&error.to_string()))?,
            _folder: folder,
        })
    }
}
