//! Finds and redacts passwords, which have no format of their own and are known by their place.
//! Spec: §8.7

use alloc::string::String;
use alloc::vec::Vec;

use super::{commands, dsn, redact, urls};

pub(super) const MARK: &str = "[redacted password]";

/// What kind of text is searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordSource {
    /// A command line, in which any value in a password's place counts.
    Command,
    /// Prose or code. A value counts only if it has a digit, quotes or a variable's name in capitals, so that
    /// `token = next` and `password: required` stay.
    Text,
}

/// Lists the passwords in a command or a text, and in its addresses.
#[must_use]
pub fn find_passwords(text: &str, source: PasswordSource) -> Vec<&str> {
    let mut found = commands::find(text, source);
    found.extend(find_in_addresses(text));
    found
}

/// Lists the secrets in URLs and database addresses. A sign-in whose user is a key counts as two.
pub(super) fn find_in_addresses(text: &str) -> impl Iterator<Item = &str> {
    let split = |secret| {
        let is_sign_in = text[..start_of(secret, text)].ends_with('/');
        str::splitn(secret, 1 + usize::from(is_sign_in), ':')
    };
    urls::find(text)
        .into_iter()
        .chain(dsn::find(text))
        .flat_map(split)
        .collect::<Vec<_>>()
        .into_iter()
}

/// Does what [`redact()`](super::redact()) does, and also replaces the passwords of a command or a text.
///
/// Cost: linear in the text.
#[must_use]
pub fn redact_passwords(text: &str, source: PasswordSource) -> String {
    let text = redact::redact(text);
    replace(&text, commands::find(&text, source))
}

/// Replaces only the secrets in URLs and database addresses, which is much faster than [`redact()`](super::redact()).
#[must_use]
pub fn redact_addresses(text: &str) -> String {
    replace(text, [urls::find(text), dsn::find(text)].concat())
}

/// Replaces slices of `text`, which may overlap.
fn replace(text: &str, mut secrets: Vec<&str>) -> String {
    secrets.sort_by_key(|secret| secret.as_ptr());
    let mut out = String::with_capacity(text.len());
    let mut end = 0;
    for secret in secrets {
        let start = start_of(secret, text);
        out.extend(text.get(end..start).into_iter().flat_map(|before| [before, MARK]));
        end = end.max(start + secret.len());
    }
    out + &text[end..]
}

fn start_of(slice: &str, text: &str) -> usize {
    slice.as_ptr().addr() - text.as_ptr().addr()
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::secrets::{PrivateSettings, passwords_in_settings};

    #[test]
    fn every_reader_finds_the_password_of_every_address() {
        for address in [
            "postgres://shop:§@db.example/shop",
            "https://maps.example/?api_key=§&v=2",
            "https://9c1e7a4d4e9ba6c50d1f9e8b:§@errors.example/42",
            "shop:§@tcp(db:3306)/shop",
            "shop/§@db:1521/shop",
        ] {
            let line = format!("url = {}", address.replace('§', "hunter22"));
            for redacted in [redact::redact(&line), crate::output::clean(&line)] {
                assert!(!redacted.contains("hunter22"), "{redacted}");
            }
            assert!(find_passwords(&line, PasswordSource::Text).contains(&"hunter22"), "{line}");
            assert!(
                passwords_in_settings("db.ini", line.as_bytes()).contains("hunter22"),
                "{line}"
            );
            assert!(PrivateSettings::of_env_lines([&line]).parts.contains("hunter22"), "{line}");
        }
    }
}
