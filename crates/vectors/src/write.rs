//! Generates the files in `spec-vectors/`: our own known-answer tests, reproducible byte for byte
//! from fixed seeds.
//!
//! Each case states its expectation in code: the result that a published standard gives, an error
//! code, or any successful result, which the file then records as the expected one. A case with a
//! different outcome is not written.

mod binding;
mod builder;
mod cards;
mod delegation;
mod directory;
mod envelope;
mod envelope_fixture;
mod grants;
mod host;
mod jcs;
mod keys;
mod negative;
mod padding;
mod personview;
mod rfc;
mod roster;
mod signature;
mod wire;
mod xwing;

pub use builder::{VectorFileBuilder, VectorWriteError};

/// A file of `spec-vectors/`: its name, and its text.
pub type GeneratedVectorFile = (&'static str, String);

/// Generates every file.
///
/// Errors: a case did not have its expected outcome.
pub fn all() -> Result<Vec<GeneratedVectorFile>, VectorWriteError> {
    [
        ("binding.json", binding::book as fn() -> Result<VectorFileBuilder, VectorWriteError>),
        ("cards.json", cards::book),
        ("delegation.json", delegation::book),
        ("directory.json", directory::book),
        ("envelope.json", envelope::book),
        ("extension-padding.json", padding::book),
        ("extension-xwing.json", xwing::book),
        ("grants.json", grants::book),
        ("host.json", host::book),
        ("jcs.json", jcs::book),
        ("keys.json", keys::book),
        ("negative.json", negative::book),
        ("personview.json", personview::book),
        ("rfc.json", rfc::book),
        ("roster.json", roster::book),
        ("signature.json", signature::book),
        ("wire.json", wire::book),
    ]
    .into_iter()
    .map(|(name, book)| Ok((name, book()?.print())))
    .collect()
}
