//! Remembers the folder in which each conversation began, so that resuming it elsewhere does not change its team.
//! Spec: §11 "Folders of a team"
//!
//! All teams share the records, in the first home. None expires, because some harnesses keep a conversation for ever.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use messaging_client::Place;
use messaging_ipc::methods::folders::FolderPlace;
use messaging_runtime::files;
use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::Deserialize;

use super::{first_home, registered_place};
use crate::folder;
use crate::session_file::short_hash;
use crate::table::json_lines;

/// The records' folder, in a home's `harness/`.
pub const FOLDER: &str = "conversations";

/// How many lines of a transcript are searched for its first folder.
const FIRST_LINES: usize = 20;

/// Returns where a conversation began, if that is recorded.
pub(crate) fn find(daemon: &Place, conversation: &str) -> Option<FolderPlace> {
    serde_json::from_str(&folder::read(&record_path(daemon, conversation)?)?).ok()
}

/// Records where a conversation began, unless that is known. It is `here`, or the transcript's first folder if the
/// conversation has run without our hooks.
pub(crate) fn record(
    daemon: &Place,
    conversation: &str,
    transcript: Option<&Path>,
    here: Option<&Path>,
) -> Option<()> {
    if find(daemon, conversation).is_some() {
        return Some(());
    }
    let earlier = transcript.and_then(first_folder);
    let start = registered_place(earlier.as_deref().or(here)?);
    let path = record_path(daemon, conversation)?;
    // Syncing would delay every conversation's first hook.
    files::create_private_folders(files::folder_of(&path))
        .and_then(|()| {
            files::open_unfollowed(files::private().write(true).create(true).truncate(true), &path)
        })
        .and_then(|mut file| file.write_all(&serde_json::to_vec(&start)?))
        .ok_or_log("record the conversation's folder")
}

fn record_path(daemon: &Place, conversation: &str) -> Option<PathBuf> {
    let first = Place::home(first_home(daemon.home_folder().filter(|home| home.exists())?));
    let records = folder::state_dir(&first)?.join(FOLDER);
    Some(records.join(short_hash(conversation.to_owned())?).with_extension("json"))
}

fn first_folder(transcript: &Path) -> Option<PathBuf> {
    /// Claude Code names the folder in a line, and Codex in its payload.
    #[derive(Deserialize)]
    struct TranscriptLine {
        cwd: Option<PathBuf>,
        payload: Option<Box<Self>>,
    }

    let mut lines = json_lines::read::<TranscriptLine>(transcript, 0)?.take(FIRST_LINES);
    lines
        .find_map(|line| line.cwd.or_else(|| line.payload?.cwd))
        .filter(|folder| folder.is_absolute())
}
