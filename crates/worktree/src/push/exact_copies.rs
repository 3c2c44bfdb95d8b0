//! Finds the published copies of whole files by their hashes, which works at any size.
//! Spec: §11 "Workers"
//!
//! A file is read only if the push has a file of a fitting size.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use crate::git::GitRunner;
use crate::push::leaks::PublishedText;

/// How many paths go on one command line.
const BATCH_PATHS: usize = 100;

/// Returns the ids that a published copy of these files could have.
pub(crate) fn blob_ids(
    git: &GitRunner<'_>,
    paths: &[PathBuf],
    published: &PublishedText,
) -> io::Result<BTreeSet<String>> {
    // Git may have turned each CRLF of the copy into LF.
    let git = git.clone().with_setting("core.autocrlf", "input");
    let may_be_published = |path: &&Path| {
        let metadata = File::open(git.folder().join(path)).and_then(|file| file.metadata());
        metadata.is_ok_and(|found| published.has_blob_of_size(found.len() / 2..=found.len()))
    };
    let candidates: Vec<_> = paths.iter().map(PathBuf::as_path).filter(may_be_published).collect();

    let mut ids = BTreeSet::new();
    for batch in candidates.chunks(BATCH_PATHS) {
        for command in [&["hash-object", "--"][..], &["hash-object", "--no-filters", "--"]] {
            let output = git.run(command.iter().map(Path::new).chain(batch.iter().copied()))?;
            ids.extend(output.lines().map(str::to_owned));
        }
    }
    Ok(ids)
}

/// Returns the line by which Git LFS would name a file, if a published pointer has the file's size.
pub(crate) fn lfs_pointer_line(file: &Path, published: &PublishedText) -> Option<String> {
    published.places_of(&format!("size {}", file.metadata().ok()?.len()))?;

    let mut reader = BufReader::new(File::open(file).ok()?);
    let mut hasher = Sha256::new();
    while let bytes @ [_, ..] = reader.fill_buf().ok()? {
        hasher.update(bytes);
        let length = bytes.len();
        reader.consume(length);
    }

    let digits = HEXLOWER.encode(&hasher.finalize());
    Some(format!("oid sha256:{digits}"))
}
