//! Finds the passwords in database addresses that are not URLs: those of Go's MySQL driver and of Oracle.
//! Spec: §8.7

use alloc::vec::Vec;

use super::values::is_placeholder;

const MYSQL_NETWORKS: &[&str] = &["cloudsql(", "tcp(", "tcp4(", "tcp6(", "unix("];
/// The words that mark `user/password@alias` in their line as Oracle's.
const ORACLE_WORDS: &[&str] = &["expdp ", "impdp ", "oracle", "sqlldr ", "sqlplus "];

/// Lists the passwords in `user:PASSWORD@tcp(host)/db` and `user/PASSWORD@host:1521/service`.
pub(super) fn find(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    if !text.contains('@') {
        return found;
    }
    for line in text.split_inclusive('\n').filter(|line| line.contains('@')) {
        let lowercase = line.to_ascii_lowercase();
        let names_oracle = ORACLE_WORDS.iter().any(|word| lowercase.contains(word));
        for word in line.split_inclusive(char::is_whitespace) {
            find_in_word(word, names_oracle, &mut found);
        }
    }
    found
}

fn find_in_word<'a>(word: &'a str, names_oracle: bool, found: &mut Vec<&'a str>) {
    let mut start = 0;
    for (at, _) in word.match_indices('@') {
        let address = word[at + 1..].split_inclusive(['@', '"', '\'']).next().unwrap_or_default();
        if word[at + 1 + address.len()..].starts_with('@') {
            // This `@` is in a quoted password.
            continue;
        }
        let Some(separator) = password_separator(address, names_oracle) else { continue };

        found.extend(find_password(&word[start..at], separator));
        start = at;
    }
}

/// Returns the character between the user and the password, if the text after an `@` is a database's.
fn password_separator(address: &str, names_oracle: bool) -> Option<char> {
    if MYSQL_NETWORKS.iter().any(|network| address.starts_with(network)) {
        return Some(':');
    }
    // An `@` that another follows is a part of the password.
    if address.ends_with('@') || address.starts_with("sha256:") {
        return None;
    }

    let port = address.split([':', '/', '"', '\'']).nth(1);
    let is_version = address.trim_start_matches(['v', '^', '~']).starts_with(char::is_numeric);
    let is_oracle = address.starts_with("//")
        || address.to_ascii_lowercase().starts_with("(description")
        || (address.contains(':')
            && port.and_then(|port| port.trim_end().parse::<u16>().ok()) > Some(1023))
        || (names_oracle && !is_version);
    if is_oracle { Some('/') } else { address.starts_with(['/', '(']).then_some(':') }
}

/// Returns the password at the end of the text before an `@`.
fn find_password(before: &str, separator: char) -> Option<&str> {
    // Oracle allows quotes around a password.
    let quoted_at =
        if separator == '/' && before.ends_with('"') { before.rfind("/\"") } else { None };
    let start =
        before[..quoted_at.unwrap_or(before.len())].rfind(['"', '`']).map_or(0, |at| at + 1);
    let (user, password) = before[start..].split_once(separator)?;

    let is_code = password.is_empty() || password.starts_with("//") || password.ends_with('\'');
    (user.ends_with(|last: char| last.is_alphanumeric() || last == '}')
        && !is_code
        && !is_placeholder(password))
    .then_some(password)
}
