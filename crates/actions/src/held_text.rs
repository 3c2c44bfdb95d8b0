//! Reads a request for every view. Each file of a held message is shown, or else is named as not shown.
//! Spec: §11 "Held messages"
//!
//! The daemon's text has the files that travel inside the message. One large file makes all of them travel apart, and
//! of those the daemon's engine knows only the names.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use messaging_client::{Client, ClientError, Place, files};
use messaging_core::file::StoredFile;
use messaging_core::ids::Ulid;
use messaging_core::peer_text::one_line;
use messaging_core::{b64, input};
use messaging_ipc::call;
use messaging_ipc::methods::consent::{GetRequest, RequestText};
use messaging_ipc::shapes::{Content, Part};
use messaging_worker::PatchExcerpt;
use serde_json::Value;

/// The size of the largest stored text, or change to one file in a stored patch, that is shown.
pub const SHOWN_BYTES: usize = 64 << 10;
/// How long a view waits for a file, which the daemon may have to download.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
const MOST_CACHED_FILES: usize = 256;

/// A file's text, or why it is not shown.
type FileText = Result<String, &'static str>;

/// The stored files that this process has read, because a view reads every request again after each change.
static CACHE: Mutex<BTreeMap<String, FileText>> = Mutex::new(BTreeMap::new());

/// Returns the whole text of a request.
///
/// Errors: the daemon cannot be used, or the request has been answered.
pub async fn read(client: &Client, id: Ulid) -> Result<RequestText, ClientError> {
    let mut content = client.call::<call::RequestGet>(&GetRequest { id }).await?;
    // A handoff has a preview of its own.
    if content.handoff || content.files.is_empty() {
        return Ok(content);
    }

    let mut text = content.text.as_untrusted().to_owned();
    for part in &content.files {
        let file_text = match (StoredFile::of_part(part.members()), part.content()) {
            (Some(file), _) => read_stored(client.place(), file).await,
            (None, Some(Content::Raw(raw))) => match b64::decode_standard(raw) {
                Ok(bytes) if str::from_utf8(&bytes).is_err() => decode(&bytes),
                _ => continue,
            },
            _ => continue,
        };
        let name = file_name(part);
        text += &match file_text {
            Ok(words) => format!("\n[text of {name}]\n{}", words.trim_end_matches('\n')),
            Err(why) => format!("\n[not shown, because {why}: {name}]"),
        };
    }
    content.text = text.into();
    Ok(content)
}

/// Returns the name of a message's file, as one safe line.
pub fn file_name(part: &Part) -> String {
    one_line(part.members().get("filename").and_then(Value::as_str).unwrap_or("file"), 255)
}

fn lock_cache() -> MutexGuard<'static, BTreeMap<String, FileText>> {
    CACHE.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn read_stored(place: &Place, file: StoredFile) -> FileText {
    const SLOW: FileText = Err("it is still being read");
    let key = serde_json::json!(file).to_string();
    if let Some(known) = lock_cache().get(&key) {
        return known.clone();
    }

    // A download can stall for minutes, and the runtime would wait for a thread of its own before the program exits.
    let (sender, receiver) = tokio::sync::oneshot::channel();
    let place = place.clone();
    let threads_key = key.clone();
    std::thread::spawn(move || {
        let loaded = load(&place, &file);
        let mut cache = lock_cache();
        if cache.len() >= MOST_CACHED_FILES {
            cache.clear();
        }
        match &loaded {
            Ok(text) => cache.insert(threads_key, text.clone()),
            Err(_) => cache.remove(&threads_key),
        };
        drop(sender.send(loaded.ok()));
    });
    match tokio::time::timeout(READ_TIMEOUT, receiver).await {
        Ok(loaded) => loaded.ok().flatten().unwrap_or(Err("it cannot be read")),
        Err(_) => lock_cache().entry(key).or_insert(SLOW).clone(),
    }
}

fn load(place: &Place, file: &StoredFile) -> Result<FileText, files::Error> {
    if file.size <= SHOWN_BYTES as u64 {
        return files::load(place, file).map(|bytes| decode(&bytes));
    }
    if ![".patch", ".diff"].iter().any(|ending| file.name.as_untrusted().ends_with(ending)) {
        return Ok(Err("it is too large"));
    }

    let mut excerpt = PatchExcerpt::new(SHOWN_BYTES);
    let push = |piece: &[u8]| {
        excerpt.push(piece);
        Ok(())
    };
    files::fetch(place, file, 0, push, &mut |_| {})?;
    Ok(Ok(excerpt.finish()))
}

/// Reads UTF-8, UTF-16 with its mark, and the ASCII of any older encoding.
fn decode(bytes: &[u8]) -> FileText {
    let (text, fault) = input::lossy_text(bytes);
    if fault.is_some() && text.contains('\0') { Err("it is not text") } else { Ok(text.into()) }
}
