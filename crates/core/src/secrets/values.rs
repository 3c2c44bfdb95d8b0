//! Tells from its shape whether a value may be a secret.
//! Spec: §8.7

use super::names::ends_with_any;

/// The length of the shortest token.
pub const TOKEN_BYTES: usize = 20;
const KEY_FILE_ENDINGS: &str = ".crt .jks .json .p12 .p8 .pem .pfx .pub .yaml .yml";

/// Whether a password only names a variable, which an answer may need to quote.
pub(super) fn is_placeholder(password: &str) -> bool {
    let is_in_braces = password.trim_start_matches(['$', '#']).starts_with('{')
        && password.ends_with('}')
        && !password.contains([':', '-']);
    let is_variable = password
        .strip_prefix('$')
        .is_some_and(|name| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'));
    is_in_braces || is_variable || ["%s", "%v", "[redacted"].contains(&password)
}

/// Whether a text has a long word of letters and digits, as a key of an unknown format does.
#[must_use]
pub fn has_random_word(text: &str) -> bool {
    text.split([' ', ',', '.', ':']).any(|word| {
        word.len() >= TOKEN_BYTES
            && word.bytes().any(|byte| byte.is_ascii_digit())
            && word.bytes().any(|byte| byte.is_ascii_alphabetic())
    })
}

pub(super) fn is_key_file(value: &str) -> bool {
    ends_with_any(value, KEY_FILE_ENDINGS)
        || ["./", "../", "~/"].iter().any(|start| value.starts_with(start))
}

/// Whether a password can be told from ordinary text, which has short words such as `postgres` too.
pub(super) fn is_distinctive(word: &str) -> bool {
    word.len() >= 12 || (word.len() >= 6 && is_mixed_alphanumeric(word))
}

pub(super) fn is_mixed_alphanumeric(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit())
        && word.bytes().any(|byte| byte.is_ascii_alphabetic())
}

/// Whether a word looks generated. Such a word switches between digits, lowercase and capitals far
/// more often than a name such as `us-east-1` or `DefaultCredentialChain`.
pub(super) fn looks_random(word: &str) -> bool {
    let is_switch = |(first, second): &(u8, u8)| {
        first.is_ascii_digit() != second.is_ascii_digit()
            || (first.is_ascii_lowercase() && second.is_ascii_uppercase())
    };
    let runs = || word.split(['-', '_']);
    let switches = runs().flat_map(|run| run.bytes().zip(run.bytes().skip(1))).filter(is_switch);
    runs().any(|run| run.len() >= 12) && switches.count() >= (word.len() / 6).max(4)
}
