//! Recognises the owner's own credentials in a provider's settings, which a share must not send.
//! Spec: §11 "Shares"

use messaging_core::secrets;

use crate::redact;

const SECRET_WORDS: &[&str] =
    &["auth", "cookie", "credential", "jwt", "key", "passw", "secret", "signature", "token"];
/// The names of ids that look as random as a key.
const ID_WORDS: &[&str] = &["beta", "organization", "project", "tenant", "version", "workspace"];

/// A header, query parameter or address that goes out with every request.
pub(crate) struct RequestField {
    /// Where the owner finds it.
    pub(crate) name: String,
    pub(crate) value: String,
}

impl RequestField {
    pub(crate) fn is_credential(&self) -> bool {
        if self.value.contains("://") {
            return redact::url_passwords(&self.value) != self.value
                || secrets::find(&self.value).is_some();
        }
        is_secret_name(&self.name)
            || (!has_word(&self.name, ID_WORDS) && redact::has_random_word(&self.value))
    }
}

pub(crate) fn is_secret_name(name: &str) -> bool {
    has_word(name, SECRET_WORDS)
}

fn has_word(name: &str, words: &[&str]) -> bool {
    let name = name.to_ascii_lowercase();
    words.iter().any(|word| name.contains(word))
}
