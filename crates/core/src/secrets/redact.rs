//! Replaces credentials in a text by their kind.
//! Spec: §8.7

use alloc::string::String;
use alloc::vec::Vec;

use super::detect;
use super::kinds::Kind;

/// Replaces each credential by `[redacted <kind>]`. If the text has a private key's END line
/// without its BEGIN line, everything up to that line is redacted too.
///
/// It hides only what would also be refused, so it suits a text that somebody approves, or that the person typed.
///
/// Cost: linear in the text.
#[must_use]
pub fn redact(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut remaining_bytes = text.as_bytes();
    let mut saw_key = false;
    while let Some((byte, more)) = remaining_bytes.split_first() {
        let (kind, after) = match detect::credential_at_start(&out, remaining_bytes) {
            Some(Kind::PrivateKey) => (Kind::PrivateKey, skip_private_key(remaining_bytes)),
            Some(kind) => (kind, skip_token(kind, &out, remaining_bytes)),
            None => match strip_key_end_marker(remaining_bytes) {
                Some(after) if !saw_key => {
                    out.clear();
                    (Kind::PrivateKey, after)
                }
                _ => {
                    out.push(*byte);
                    remaining_bytes = more;
                    continue;
                }
            },
        };
        saw_key |= kind == Kind::PrivateKey;
        out.extend(["[redacted ", kind.as_str(), "]"].iter().flat_map(|part| part.bytes()));
        remaining_bytes = after;
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Returns the text after the credential that starts `text`. The credential is taken to end at the
/// first word boundary up to which the detector matches.
fn skip_token<'a>(kind: Kind, before: &[u8], text: &'a [u8]) -> &'a [u8] {
    let is_token_byte = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_./+=~".contains(byte);
    let candidate_ends = text.iter().zip(text.iter().skip(1)).zip(1..);
    candidate_ends
        .filter(|((last, next), _)| is_token_byte(last) && !is_token_byte(next))
        .filter_map(|(_, end)| text.split_at_checked(end))
        .find(|(token, _)| detect::credential_at_start(before, token) == Some(kind))
        .map_or(&[], |(_, after)| after)
}

/// Returns the text after a private key's END line, or an empty slice if there is no such line.
fn skip_private_key(text: &[u8]) -> &[u8] {
    (0..text.len()).find_map(|at| strip_key_end_marker(text.get(at..)?)).unwrap_or_default()
}

/// If `text` starts with `-----END … PRIVATE KEY-----`, returns what follows.
fn strip_key_end_marker(text: &[u8]) -> Option<&[u8]> {
    let after_prefix = text.strip_prefix(b"-----END ")?;
    let (label, after) =
        after_prefix.split_at_checked(after_prefix.iter().position(|byte| *byte == b'-')?)?;
    label.windows(11).any(|word| word == b"PRIVATE KEY").then(|| after.strip_prefix(b"-----"))?
}
