//! Finds the passwords and keys in URLs.
//! Spec: §8.7

use alloc::vec::Vec;

use super::names::{self, ends_with_any};
use super::values::{TOKEN_BYTES, has_random_word, is_mixed_alphanumeric, is_placeholder};

/// The ends of the names of parameters that hold a secret, besides those that do so anywhere.
const SECRET_PARAMETERS: &str = "pwd signature";
/// The same for names that also have ordinary values, as in `?key=name`.
const AMBIGUOUS_PARAMETERS: &str = "auth authorization code credential key pass sig";
/// The passwords that say that the user's name is a key.
const FILLER_PASSWORDS: &[&str] = &["X", "api_token", "x", "x-oauth-basic"];

/// Lists the secrets in `scheme://user:PASSWORD@host`, `scheme://TOKEN@host` and `?token=TOKEN`.
pub(super) fn find(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    // JSON may escape its slashes. `contains` is much faster than `split`.
    for separator in ["://", r":\/\/"].into_iter().filter(|separator| text.contains(separator)) {
        for (before, piece) in text.split(separator).zip(text.split(separator).skip(1)) {
            let is_quoted = before.rsplit('\n').next().is_some_and(|line| line.contains('\''));
            let is_web = ends_with_any(before, "http https ssh ws wss");
            let mut url = &piece[..url_length(piece, is_quoted)];
            if let Some((password, host)) = split_after_password(url, is_web) {
                found.push(password);
                url = host;
            }
            found.extend(url.split(['?', '&', ';']).filter_map(secret_of_parameter));
        }
    }
    found
}

/// Finds a URL's end. An apostrophe may close a string, or be a part of a password.
fn url_length(text: &str, is_quoted: bool) -> usize {
    let is_end = |character: char| character.is_whitespace() || "\"`<>".contains(character);
    // An angle bracket within a password ends nothing.
    let authority = text.split(|sign: char| sign.is_whitespace() || "/\"'`".contains(sign)).next();
    let sign_in = authority.and_then(|authority| Some(authority.rsplit_once('@')?.0));
    let start = sign_in
        .filter(|sign_in| sign_in.contains(':') && !sign_in.contains(":<"))
        .map_or(0, str::len);
    let url = &text[..text[start..].find(is_end).map_or(text.len(), |end| start + end)];
    let closes_string = |at: &usize| {
        url[at + 1..].chars().next().is_none_or(|next| is_quoted && ",;:.+)]}".contains(next))
    };
    url.match_indices('\'').map(|(at, _)| at).find(closes_string).unwrap_or(url.len())
}

/// Returns the password, and the text after it. People leave `@`, `/` and `#` in one unescaped.
fn split_after_password(url: &str, is_web: bool) -> Option<(&str, &str)> {
    let (sign_in, host) = url.split_at(sign_in_length(url, is_web)?);
    let (user, password) = sign_in.split_once(':').unwrap_or((sign_in, ""));
    if user.contains(['/', '?', '[']) || starts_with_port(user, password, is_web) {
        return None;
    }

    let least_key_bytes = if is_web { 12 } else { 6 };
    let is_key = has_random_word(user)
        || FILLER_PASSWORDS.contains(&password)
        || (password.is_empty()
            && user.len() >= least_key_bytes
            && is_mixed_alphanumeric(user)
            && !user.contains(['.', '-', '@']));
    if is_key && !is_placeholder(user) {
        return Some((sign_in, host));
    }
    (!password.is_empty() && !is_placeholder(password)).then_some((password, host))
}

/// Finds the `@` before the host. If several could be the one, the last hides the most.
fn sign_in_length(url: &str, is_web: bool) -> Option<usize> {
    let url = url.split("@sha256:").next()?.split("@sha512:").next()?;
    let first_at = url.find('@')?;
    let host_end = url[first_at..].find(['/', '?']).map_or(url.len(), |end| first_at + end);
    let (sign_in, host) = url[..host_end].rsplit_once('@')?;
    if !url[..host_end].contains(':') || (is_web && host.contains(['.', ':'])) {
        return Some(sign_in.len());
    }

    let end = query_start(&url[host_end..]).map_or(url.len(), |start| host_end + start);
    url[..end].rfind('@')
}

fn query_start(text: &str) -> Option<usize> {
    text.find(['?', ';'])
        .filter(|start| text[*start..].split('@').next().is_some_and(|query| query.contains('=')))
}

/// Tells `host:3000/@vite` from `user:2024/password@host`. In doubt, it is a password.
fn starts_with_port(host: &str, rest: &str, is_web: bool) -> bool {
    let Some((port, _)) = rest.split_once(['/', '?', ';', ',']) else { return false };
    let is_address = host == "localhost"
        || query_start(rest).is_some()
        || (is_web && (host.contains('.') || rest.ends_with('/')));
    is_placeholder(port) || (is_address && port.trim_end_matches('\\').parse::<u16>().is_ok())
}

fn secret_of_parameter(pair: &str) -> Option<&str> {
    let (name, value) = pair.split_once('=')?;
    let name = name.to_ascii_lowercase();
    let is_word =
        value.len() < 6 || (value.len() < TOKEN_BYTES && !value.contains(char::is_numeric));
    let is_password = names::is_secret(&name)
        || ends_with_any(&name, SECRET_PARAMETERS)
        || (ends_with_any(&name, AMBIGUOUS_PARAMETERS) && !is_word);
    (is_password && !value.is_empty() && !is_placeholder(value)).then_some(value)
}
