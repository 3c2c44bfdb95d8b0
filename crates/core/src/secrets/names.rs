//! Tells from a name whether its value is a secret.
//! Spec: §8.7

use alloc::vec::Vec;

/// The ends of the names of secrets, without their punctuation. A reader adds those that count only in its place.
const ENDINGS: &str = "accesskey apikey encryptionkey jwt keypass masterkey passphrase passwd password privatekey \
    requirepass secret secretkey secretkeybase signingkey sshpass storepass token";
/// The parts of a name that suggest a secret.
const PARTS: &str = "auth credential key passw secret token";
/// The words that have such a part by chance.
const HARMLESS_WORDS: &str = "author authority authors bypass compass keyboard keycloak keyspace keyword keywords \
    passenger ping tokenizer";

/// Whether a name such as `DB_PASSWORD_2` or `authToken` is that of a secret wherever it stands.
pub(super) fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let name = name.trim_end_matches(|sign: char| sign.is_ascii_digit() || sign == '_');
    let mut words = name.rsplit(['_', '-', '.']);
    ends_with_any(&name.replace(['_', '-', '.'], ""), ENDINGS)
        || (has("dev live prod production staging test", words.next().unwrap_or_default())
            && words.any(|word| has("pass password secret token", word)))
}

/// Whether any part of a name suggests a secret. That is too eager for code, and right for a file or header of credentials.
/// `more_parts` lists, between blanks, those that do so only in the caller's place.
#[must_use]
pub fn suggests_secret(name: &str, more_parts: &str) -> bool {
    let name = ["_", &name.to_lowercase()].concat();
    let words = name.split(['_', '-', '.', ' ']).filter(|word| !has(HARMLESS_WORDS, word));
    let name = words.collect::<Vec<_>>().join("_");
    PARTS.split(' ').chain(more_parts.split_whitespace()).any(|part| name.contains(part))
}

/// Whether a list with blanks between its words has this one.
pub(super) fn has(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Whether a text ends in a word of such a list.
pub(super) fn ends_with_any(text: &str, endings: &str) -> bool {
    endings.split(' ').any(|ending| text.ends_with(ending))
}
