//! Lets the person open a held message's files before they send it.
//! Spec: §11 "The phone page"

use std::io;

use messaging_actions::calls::ActionError;
use messaging_actions::held_text::file_name;
use messaging_actions::overview::DeviceOverview;
use messaging_actions::workers::run_blocking;
use messaging_client::{Client, Place, files};
use messaging_core::b64;
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_ipc::call;
use messaging_ipc::methods::consent::GetRequest;
use messaging_ipc::shapes::Content;

use super::{WebAction, WebActionResponse, WebButton, WebColorTone};

/// The largest file that is returned, because the response is one text in memory.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// Returns a button for each file of a held message.
pub(super) fn buttons(overview: &DeviceOverview, id: Ulid) -> impl Iterator<Item = WebButton> {
    let parts = overview.request_texts.get(&id).into_iter().flat_map(|content| &content.files);
    parts.enumerate().map(move |(index, part)| {
        let label = format!("Open {}", file_name(part));
        WebButton::new(&label, WebAction::HeldFile(id, index), WebColorTone::Plain)
    })
}

/// Reads one file from the daemon.
pub(super) async fn load(
    client: &Client,
    place: Place,
    id: Ulid,
    index: usize,
) -> Result<WebActionResponse, ActionError> {
    let parts = client.call::<call::RequestGet>(&GetRequest { id }).await?.files;
    let no_file = || ActionError::new("the message has no such file");
    let part = parts.get(index).ok_or_else(no_file)?;
    let name = file_name(part);
    if let Some(Content::Raw(raw)) = part.content() {
        return Ok(WebActionResponse::File { name, base64: raw.to_owned() });
    }
    let file = StoredFile::of_part(part.members()).ok_or_else(no_file)?;
    if file.size > MAX_FILE_BYTES {
        return Err(ActionError::new("this file is over 16 MiB, so open it on your computer"));
    }

    let read = move || {
        let bytes = files::load(&place, &file).map_err(|error| io::Error::other(error.message))?;
        Ok(WebActionResponse::File { name, base64: b64::encode_standard(&bytes) })
    };
    Ok(run_blocking(read).await?)
}
