//! Finds the published copies of whole files that Git LFS stores, by their hashes.
//! Spec: §11 "Workers"

use std::fs::File;
use std::io::{BufRead as _, BufReader};
use std::path::Path;

use data_encoding::HEXLOWER;
use sha2::{Digest as _, Sha256};

use crate::push::leaks::PublishedText;

/// Returns the line by which Git LFS would name a file, if a published pointer has the file's size.
pub(crate) fn pointer_line(file: &Path, published: &PublishedText) -> Option<String> {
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
