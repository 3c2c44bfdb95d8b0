//! Finds and redacts passwords, which have no format of their own and are known by their place.
//! Spec: §8.7

use alloc::string::String;
use alloc::vec::Vec;

use super::values::is_distinctive;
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
    let is_literal = |secret: &&str| {
        let is_parameter = text[..start_of(secret, text)].ends_with('=');
        !secret.contains(['$', '{']) && (!is_parameter || is_distinctive(secret))
    };
    let mut found = commands::find(text, source);
    found.extend(find_in_addresses(text).into_iter().filter(is_literal));
    found
}

/// Lists the secrets in URLs and database addresses. A sign-in whose user is a key counts as two.
pub(super) fn find_in_addresses(text: &str) -> Vec<&str> {
    let split = |secret| {
        let is_sign_in = text[..start_of(secret, text)].ends_with('/');
        str::splitn(secret, 1 + usize::from(is_sign_in), ':')
    };
    urls::find(text).into_iter().chain(dsn::find(text)).flat_map(split).collect()
}

/// Replaces the secrets in URLs and database addresses by `[redacted password]`. It is much faster than the others.
#[must_use]
pub fn redact_addresses(text: &str) -> String {
    replace(text, [urls::find(text), dsn::find(text)].concat())
}

/// Does that, and redacts the credentials too. It suits code and a program's output.
#[must_use]
pub fn redact_with_addresses(text: &str) -> String {
    redact::redact(&redact_addresses(text))
}

/// Does that, and also replaces the passwords of a command or a text.
///
/// Cost: linear in the text.
#[must_use]
pub fn redact_passwords(text: &str, source: PasswordSource) -> String {
    let text = redact_with_addresses(text);
    replace(&text, commands::find(&text, source))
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
            "redis://§@cache:6379",
        ] {
            let line = format!("url = {}", address.replace('§', "hunter22"));
            for redacted in [redact_with_addresses(&line), crate::output::clean(&line)] {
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

    #[test]
    fn a_password_may_have_an_angle_bracket_and_a_variable_is_none() {
        let line = "<postgres://shop:Xk3>9aQz@db/shop>";
        assert_eq!(find_passwords(line, PasswordSource::Text), ["Xk3>9aQz"]);
        for line in [
            "postgres://$user:$dbPass@$host/db",
            "x://a:<password>@b",
            "https://x/?code=abc&sig=a1",
        ] {
            assert_eq!(find_passwords(line, PasswordSource::Text), [""; 0], "{line}");
        }
    }
}
