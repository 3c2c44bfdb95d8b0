//! One good envelope of every kind: sealed, verified, opened.

mod edges;
mod kinds;

use super::builder::{VectorFileBuilder, VectorWriteError};
use super::envelope_fixture::EnvelopeVectorFixture;

pub(super) fn vector_file() -> Result<VectorFileBuilder, VectorWriteError> {
    let mut book = VectorFileBuilder::new(
        "Envelopes of every kind: sealed with fixed randomness, received, opened with a replaced \
         key, and the heads they commit to (section 5).",
    );
    let mut cast = EnvelopeVectorFixture::new(&mut book)?;
    kinds::write(&mut book, &mut cast)?;
    edges::write(&mut book, &mut cast)?;
    Ok(book)
}
