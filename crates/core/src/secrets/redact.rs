//! Replaces credentials in a text by their kind.
//! Spec: §8.7

use alloc::string::String;
use alloc::vec::Vec;

use super::detect;
use super::kinds::Kind;

/// Replaces each credential by `[redacted <kind>]`. If the text has a private key's END line
/// without its BEGIN line, everything up to that line is redacted too.
///
/// Cost: linear in the text.
#[must_use]
pub fn redact(text: &str) -> String {
    let mut out = Vec::with_capacity(text.len());
    let mut before = None;
    let mut rest = text.as_bytes();
    let mut saw_key = false;
    while let Some((byte, more)) = rest.split_first() {
        let (kind, after) = match detect::at(before, rest) {
            Some(Kind::PrivateKey) => (Kind::PrivateKey, after_key(rest)),
            Some(kind) => (kind, after_token(kind, before, rest)),
            None => match key_end(rest) {
                Some(after) if !saw_key => {
                    out.clear();
                    (Kind::PrivateKey, after)
                }
                _ => {
                    out.push(*byte);
                    before = Some(*byte);
                    rest = more;
                    continue;
                }
            },
        };
        saw_key |= kind == Kind::PrivateKey;
        out.extend(["[redacted ", kind.as_str(), "]"].iter().flat_map(|part| part.bytes()));
        before = Some(b']');
        rest = after;
    }
    String::from_utf8_lossy(&out).into_owned()
}

/// Returns the text after the credential that starts `text`. The credential is taken to end at the
/// first word boundary up to which the detector matches.
fn after_token(kind: Kind, before: Option<u8>, text: &[u8]) -> &[u8] {
    let in_token = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_./+=~".contains(byte);
    let ends = text.iter().zip(text.iter().skip(1)).zip(1..);
    ends.filter(|((last, next), _)| in_token(last) && !in_token(next))
        .filter_map(|(_, end)| text.split_at_checked(end))
        .find(|(token, _)| detect::at(before, token) == Some(kind))
        .map_or(&[], |(_, after)| after)
}

/// Returns the text after a private key's END line, or an empty slice if there is no such line.
fn after_key(text: &[u8]) -> &[u8] {
    (0..text.len()).find_map(|at| key_end(text.get(at..)?)).unwrap_or_default()
}

/// If `text` starts with `-----END … PRIVATE KEY-----`, returns what follows.
fn key_end(text: &[u8]) -> Option<&[u8]> {
    let rest = text.strip_prefix(b"-----END ")?;
    let (label, after) = rest.split_at_checked(rest.iter().position(|byte| *byte == b'-')?)?;
    label.windows(11).any(|word| word == b"PRIVATE KEY").then(|| after.strip_prefix(b"-----"))?
}
