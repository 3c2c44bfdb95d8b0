//! Reads part of a harness's transcript, which has one JSON record on each line.
//! Spec: §11 "After-tool delivery"

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::path::Path;

use messaging_runtime::log::diagnostics::LogFailure as _;
use serde::de::DeserializeOwned;

/// The most bytes of a transcript that one hook reads.
const SCAN_BYTES: u64 = 8 << 20;

/// Returns the records after the offset `from`, and skips lines of any other shape.
pub(crate) fn read<T: DeserializeOwned>(
    transcript: &Path,
    from: u64,
) -> Option<impl Iterator<Item = T> + use<T>> {
    let mut file =
        transcript.is_file().then(|| File::open(transcript).ok_or_log("read the transcript"))??;
    file.seek(SeekFrom::Start(from)).ok_or_log("read the transcript")?;
    let lines = BufReader::new(file.take(SCAN_BYTES)).split(b'\n').map_while(Result::ok);
    Some(lines.filter_map(|line| serde_json::from_slice(&line).ok()))
}

/// Returns the records at the end of a transcript.
pub(super) fn read_tail<T: DeserializeOwned>(
    transcript: &Path,
) -> Option<impl Iterator<Item = T> + use<T>> {
    read(transcript, transcript.metadata().ok()?.len().saturating_sub(SCAN_BYTES))
}
