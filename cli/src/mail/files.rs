//! Stores, uploads and saves files for a command, and shows their progress on a terminal.
//! Spec: §6.10, §11

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use messaging_client::Place;
use messaging_client::files::{self, Error, Observer, Outgoing, Progress};
use messaging_core::code::Code;
use messaging_core::file::{StoredFile, size_text};
use messaging_core::peer_text::{FenceKind, one_line};
use messaging_core::route::RoutePath;
use messaging_harness::save::{FileToSave, SaveFolder, plan_files, rename_autoloaded_files};
use messaging_ipc::call;
use messaging_ipc::methods::msg::FileRoute;
use messaging_ipc::params::Nothing;
use messaging_ipc::shapes::A2aObject;

use crate::context::{CliContext, DaemonLink};
use crate::error::CliError;
use crate::terminal::render::safe_line;
use crate::terminal::screen::OutputSettings;

/// The largest upload that goes through a rendezvous server without a warning.
const FORWARDED_WARNING_BYTES: u64 = 100_000_000;

/// Stores files for the recipient that `route` names.
pub(crate) async fn store(
    context: &CliContext,
    link: &DaemonLink<'_>,
    files: Vec<Outgoing>,
    route: &FileRoute,
) -> Result<Vec<StoredFile>, CliError> {
    if files.is_empty() {
        return Ok(Vec::new());
    }
    let needs_upload = link.call::<call::FileRoute>(route).await?.upload;
    let stored = run_transfer_thread(context, "encrypting", move |place, observer| {
        files::store(place, files, needs_upload, observer)
    })
    .await?;

    let bytes: u64 = stored.iter().map(|file| file.size).sum();
    if needs_upload
        && bytes > FORWARDED_WARNING_BYTES
        && let Ok(status) = link.call::<call::DaemonStatus>(&Nothing {}).await
        && let Some(RoutePath::Through { server }) = &status.route_path
    {
        context.print_note(&format!(
            "Warning: there is no direct connection, so {} will be forwarded through {}, which \
             may be slow.",
            size_text(bytes),
            safe_line(server)
        ));
    }
    Ok(stored)
}

/// Finishes a send: waits for its files to upload, or discards them if the send was refused.
pub(crate) async fn finish_uploads<T>(
    context: &CliContext,
    files: Vec<StoredFile>,
    sent: Result<T, CliError>,
) -> Result<T, CliError> {
    match &sent {
        _ if files.is_empty() => {}
        Ok(_) => {
            let deadline = context.globals.timeout.map(|_| Instant::now() + context.timeout());
            let upload_future =
                run_transfer_thread(context, "uploading", move |place, observer| {
                    files::await_uploads(place, &files, deadline, observer)
                });
            let sent_without_file_error = |fault: CliError| CliError {
                message: format!("the message was sent without its file: {}", fault.message).into(),
                ..fault
            };
            if let Some(why) = upload_future.await.map_err(sent_without_file_error)? {
                context.print_note(&format!(
                    "The file is still on its way, because {why}. The daemon has a copy, and \
                     finishes the upload when it can."
                ));
            }
        }
        // Keep the files, because the message may have been sent.
        Err(fault) if matches!(fault.code, Code::DaemonUnavailable | Code::Internal) => {}
        Err(_) => {
            run_transfer_thread(context, "", move |place, _| {
                files::discard(place, &files);
                Ok(())
            })
            .await?
        }
    }
    sent
}

/// Whether this device is still uploading a file of a message that it has sent.
pub(crate) async fn is_uploading(context: &CliContext, message: &A2aObject) -> bool {
    let files = stored_files(message);
    let check = move |place: &Place, observer: Observer<'_>| {
        files::await_uploads(place, &files, Some(Instant::now()), observer)
    };
    run_transfer_thread(context, "", check).await.is_ok_and(|pending| pending.is_some())
}

pub(crate) fn stored_files(message: &A2aObject) -> Vec<StoredFile> {
    message.parts().filter_map(|(_, part)| StoredFile::of_part(part)).collect()
}

/// Writes every part of a message into a folder, and returns the names.
pub(crate) async fn save(
    context: &CliContext,
    folder: &Path,
    message: &A2aObject,
    from: &str,
) -> Result<Vec<String>, CliError> {
    let mut entries = plan_files(message)?;
    if context.caller().is_agent() {
        rename_autoloaded_files(&mut entries);
    }
    // An error may name a file, and the sender chose that name.
    save_in(context, SaveFolder::open_for_person(folder)?, entries).await.map_err(|fault| {
        CliError {
            message: context.screen.fence_for_model(&fault.message, from, FenceKind::Name).into(),
            ..fault
        }
    })
}

/// Reports the saved files, which `from` has named.
pub(crate) fn describe_saved_files(
    screen: &OutputSettings,
    from: &str,
    names: &[String],
) -> String {
    let names =
        names.iter().map(|name| screen.fence_for_model(&safe_line(name), from, FenceKind::Name));
    names.fold(String::new(), |all, name| all + "saved " + &name + "\n")
}

/// Writes these entries, and returns their names.
pub(crate) async fn save_in(
    context: &CliContext,
    folder: SaveFolder,
    entries: Vec<FileToSave>,
) -> Result<Vec<String>, CliError> {
    let save = move |place: &Place, observer: Observer<'_>| {
        folder
            .save(&entries, place, observer)
            .map(|()| entries.into_iter().map(|entry| entry.name).collect())
    };
    run_transfer_thread(context, "saving", save).await
}

/// Formats a transfer's progress as one short, terminal-safe line.
pub(crate) fn progress_text(verb: &str, progress: Progress<'_>) -> String {
    let name = one_line(progress.name, 20);
    let percent = progress.bytes.saturating_mul(100).checked_div(progress.size).unwrap_or(100);
    match progress.waiting {
        Some(why) => format!("{percent}%, waiting: {why}"),
        None => format!("{verb} {name}: {percent}% of {}", size_text(progress.size)),
    }
}

/// Runs blocking work on a thread that does not keep the command from ending.
async fn run_transfer_thread<T: Send + 'static>(
    context: &CliContext,
    verb: &'static str,
    work: impl FnOnce(&Place, Observer<'_>) -> Result<T, Error> + Send + 'static,
) -> Result<T, CliError> {
    let socket_location = context.socket_location()?;
    let label = Arc::new(Mutex::new(verb.to_owned()));
    let (tell, told) = tokio::sync::oneshot::channel();
    let shared_label = Arc::clone(&label);
    std::thread::spawn(move || {
        tell.send(work(&socket_location, &mut |progress| {
            *shared_label.lock().unwrap_or_else(PoisonError::into_inner) =
                progress_text(verb, progress)
        }))
        .ok();
    });
    let transfer_result = context
        .with_dynamic_progress(
            || label.lock().unwrap_or_else(PoisonError::into_inner).clone(),
            told,
        )
        .await;
    Ok(transfer_result
        .map_err(|_| CliError::new(Code::Internal, "the transfer ended without a result"))??)
}

impl From<Error> for CliError {
    fn from(Error { code, message, next }: Error) -> Self {
        match code {
            Code::InvalidRequest => Self::usage(message, next),
            Code::Internal => Self::local_failure(message, next),
            _ => Self::new(code, message).with_remedy(next),
        }
    }
}
