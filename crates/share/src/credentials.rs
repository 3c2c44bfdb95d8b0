//! Recognises the owner's own credentials in a provider's settings, which a share must not send.
//! Spec: §11 "Shares"

use messaging_core::secrets;

/// The names of ids that look as random as a key.
const ID_WORDS: &[&str] =
    &["beta", "model", "organization", "project", "team", "tenant", "version", "workspace"];

/// A header, query parameter or address that goes out with every request.
pub(crate) struct RequestField {
    /// Where the owner finds it.
    pub(crate) name: String,
    pub(crate) value: String,
}

impl RequestField {
    pub(crate) fn is_credential(&self) -> bool {
        is_secret_name(&self.name) || holds_credential(&self.name, &self.value)
    }

    pub(crate) fn has_credential_besides(&self, key: &str) -> bool {
        if self.value.contains(key) {
            holds_credential(&self.name, &self.value.replace(key, ""))
        } else {
            self.is_credential()
        }
    }
}

/// Judges each member of a value, which may be JSON, a list or a URL with a query.
fn holds_credential(name: &str, value: &str) -> bool {
    let value = value.replace('\\', "");
    let is_secret_member = |member: &str| match member.split_once([':', '=']) {
        Some((inner_name, inner_value)) if !inner_value.starts_with("//") => {
            let inner_value = inner_value.trim_matches([' ', '"', '\'', '[', ']']);
            // For example, `"max_tokens": 4096`.
            let is_plain = ["", "Bearer", "false", "null", "true"].contains(&inner_value)
                || (inner_name.contains("tokens") && inner_value.parse::<u32>().is_ok());
            (is_secret_name(inner_name) && !is_plain)
                || looks_like_key(name, inner_name)
                || looks_like_key(inner_name, inner_value)
        }
        _ => looks_like_key(name, member),
    };

    secrets::redact_addresses(&value) != value
        || secrets::find(&value).is_some()
        || value.split([',', ';', '?', '&', '{', '}']).any(is_secret_member)
}

/// Whether a value is random, and no id. A gateway's host and path often have an account's id.
fn looks_like_key(name: &str, value: &str) -> bool {
    let mut words = name.split(|character: char| !character.is_ascii_alphanumeric());
    let is_id = has_word(name, ID_WORDS)
        || words.any(|word| word.eq_ignore_ascii_case("id") || word.ends_with("Id"));
    !is_id
        && value
            .split([' ', '"'])
            .any(|word| !word.contains("://") && secrets::has_random_word(word))
}

pub(crate) fn is_secret_name(name: &str) -> bool {
    secrets::suggests_secret(name, "cookie jwt signature")
}

fn has_word(name: &str, words: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    words.iter().any(|word| name.contains(word))
}
