//! Redacts the tokens in the names of shared files.
//! Spec: §11 "Shares"

use messaging_core::secrets::{self, TOKEN_BYTES};

/// How many words of a file's name are tried as the start of a token.
const NAME_WORDS: usize = 128;

/// Redacts the tokens in a path's names.
pub(crate) fn redact_path(path: &str) -> String {
    path.split('/').map(redact_name).collect::<Vec<_>>().join("/")
}

/// Tries each word, because `secrets::redact` overlooks a token far into a long name.
fn redact_name(name: &str) -> String {
    let word_starts = name.match_indices(['_', '-', '.']).map(|(index, _)| index + 1);
    let mut parts =
        std::iter::once(0).chain(word_starts).take(NAME_WORDS).map(|at| name.split_at(at));
    match parts.find(|(_, rest)| rest.len() >= TOKEN_BYTES && secrets::find(rest).is_some()) {
        Some((start, rest)) => start.to_owned() + &secrets::redact(rest),
        None => name.to_owned(),
    }
}
