//! Stores and saves an agent's files, within the limits of its working folder.
//! Spec: §11 "send", §6.10

use std::path::Path;
use std::time::{Duration, Instant};

use messaging_client::Place;
use messaging_client::files::{self, Error, Outgoing, Source};
use messaging_core::code::Code;
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_harness::attach::{AttachmentPathError, AttachmentPolicy};
use messaging_harness::save::{SAVED, SaveFolder, plan_files, rename_autoloaded_files};
use messaging_ipc::shapes::A2aObject;
use messaging_tools::link::{LinkError, ToolAttachment};

/// How long a tool call waits for an upload. MCP hosts give up on a call after a minute.
const UPLOAD_WAIT: Duration = Duration::from_secs(20);

pub(crate) async fn store(
    place: Place,
    allowed: &AttachmentPolicy,
    files: Vec<ToolAttachment>,
    upload: bool,
) -> Result<Vec<StoredFile>, LinkError> {
    let open = |ToolAttachment { name, media_type, content }| {
        let source = content.map(Source::Bytes).or_else(|path| {
            allowed.open(Path::new(&path)).map(Source::File).map_err(attachment_error)
        })?;
        Ok(Outgoing { name, media_type, source })
    };
    let files = files.into_iter().map(open).collect::<Result<_, LinkError>>()?;
    run_blocking(move || files::store(&place, files, upload, &mut |_| {})).await
}

pub(crate) async fn discard(place: Place, files: Vec<StoredFile>) {
    let _ = tokio::task::spawn_blocking(move || files::discard(&place, &files)).await;
}

pub(crate) async fn await_uploads(
    place: Place,
    files: Vec<StoredFile>,
) -> Result<Option<String>, LinkError> {
    run_blocking(move || {
        files::await_uploads(&place, &files, Some(Instant::now() + UPLOAD_WAIT), &mut |_| {})
    })
    .await
}

pub(crate) async fn load(place: Place, file: StoredFile) -> Result<Vec<u8>, LinkError> {
    run_blocking(move || files::load(&place, &file)).await
}

/// Saves a message's files in `.messaging-files/ID/`, and returns their paths relative to the
/// working folder.
pub(crate) async fn save(
    place: Place,
    allowed: &AttachmentPolicy,
    id: Ulid,
    parts: A2aObject,
) -> Result<Vec<String>, LinkError> {
    let no_folder_message = "files cannot be saved: the agent's working folder is unknown, or is the home folder or above it";
    let root = allowed
        .folder()
        .map_err(|_| LinkError::new(Code::Forbidden, no_folder_message))?
        .to_owned();
    run_blocking(move || {
        let mut entries = plan_files(&parts)?;
        entries.retain(|entry| entry.is_file);
        if entries.is_empty() {
            return Err(Error::new(Code::NotFound, "this item has no files", ""));
        }
        rename_autoloaded_files(&mut entries);
        let saved = SaveFolder::for_agent(&root, &id)?.save(&entries, &place, &mut |_| {});
        // Errors are shown outside the delimiters that mark untrusted text, so they must not
        // contain the sender's file names.
        let strip_file_names = |error: Error| {
            let names =
                entries.iter().map(|entry| messaging_core::peer_text::one_line(&entry.name, 80));
            let rest = names
                .filter_map(|name| error.message.strip_prefix(&name))
                .min_by_key(|rest| rest.len());
            Error {
                message: rest.map_or_else(
                    || error.message.clone(),
                    |rest| format!("a file in {SAVED}/{id}/{rest}"),
                ),
                ..error.clone()
            }
        };
        saved
            .map_err(strip_file_names)
            .map(|()| entries.iter().map(|entry| format!("{SAVED}/{id}/{}", entry.name)).collect())
    })
    .await
}

fn attachment_error(refusal: AttachmentPathError) -> LinkError {
    LinkError::new(refusal.code(), refusal.message())
}

async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, LinkError> {
    let result = tokio::task::spawn_blocking(work)
        .await
        .map_err(|_| LinkError::new(Code::Internal, "the transfer ended without a result"))?;
    result.map_err(|error| LinkError::new(error.code, &error.message))
}
