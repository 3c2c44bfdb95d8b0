//! Finds the secrets that `secrets::redact` leaves: those in URLs and in file names.
//! Spec: §11 "Shares"

use messaging_core::secrets;

const MARK: &str = "[redacted";
const PASSWORD: &str = "[redacted password]";
/// The length of the shortest token.
const TOKEN_BYTES: usize = 20;
/// How many words of a file's name are tried as the start of a token.
const NAME_WORDS: usize = 128;

/// Redacts `scheme://user:PASSWORD@host`, `scheme://TOKEN@host` and `?password=PASSWORD`.
pub(crate) fn url_passwords(text: &str) -> String {
    // JSON may escape its slashes.
    redact_urls_after(r":\/\/", &redact_urls_after("://", text))
}

fn redact_urls_after(separator: &str, text: &str) -> String {
    // `contains` is much faster than `split`.
    if !text.contains(separator) {
        return text.to_owned();
    }

    let mut pieces = text.split(separator);
    let mut output = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let end =
            piece.find(|character: char| character.is_whitespace() || "\"'`<>".contains(character));
        let (mut url, after) = piece.split_at(end.unwrap_or(piece.len()));

        output += separator;
        if let Some((user, host)) = split_around_password(url) {
            output.extend([user, PASSWORD]);
            url = host;
        }
        output.extend(url.split_inclusive(['?', '&', ';']).flat_map(redact_parameter));
        output += after;
    }
    output
}

/// Returns the text before and after the password. People leave `@`, `/` and `#` in one unescaped.
fn split_around_password(url: &str) -> Option<(&str, &str)> {
    let first_at = url.find('@')?;
    let host_end = url[first_at..].find(['/', '?']).map_or(url.len(), |end| first_at + end);
    let (sign_in, host) = url.split_at(url[..host_end].rfind('@')?);
    let (user, password) = sign_in.split_once(':').unwrap_or((sign_in, ""));
    if user.contains(['/', '?', '[']) {
        return None;
    }
    if password.is_empty() || password == "x-oauth-basic" {
        return has_random_word(user).then_some(("", host));
    }

    let is_port = password.split_once(['/', '?', ';']).is_some_and(|(port, _)| {
        port.trim_end_matches('\\').parse::<u16>().is_ok() || is_placeholder(port)
    });
    (!is_port && !is_placeholder(password)).then(|| (&url[..=user.len()], host))
}

fn redact_parameter(parameter: &str) -> [&str; 3] {
    let pair = parameter.trim_end_matches(['?', '&', ';']);
    let (name, value) = pair.split_once('=').unwrap_or_default();
    let lowercase = name.to_ascii_lowercase();
    let is_password = ["password", "passwd", "pwd"].iter().any(|end| lowercase.ends_with(end));

    if is_password && !value.is_empty() && !is_placeholder(value) {
        [&pair[..=name.len()], PASSWORD, &parameter[pair.len()..]]
    } else {
        [parameter, "", ""]
    }
}

/// Whether a password only names a variable, which an answer may need to quote.
fn is_placeholder(password: &str) -> bool {
    let is_in_braces = password.trim_start_matches(['$', '#']).starts_with('{')
        && password.ends_with('}')
        && !password.contains([':', '-']);
    let is_variable = password
        .strip_prefix('$')
        .is_some_and(|name| name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'));
    is_in_braces || is_variable || ["%s", MARK].contains(&password)
}

/// Redacts the tokens in a path's names.
pub(crate) fn path(path: &str) -> String {
    path.split('/').map(redact_name).collect::<Vec<_>>().join("/")
}

/// Tries each word, because `secrets::redact` overlooks a token after `backup_`.
fn redact_name(name: &str) -> String {
    let word_starts = name.match_indices(['_', '-', '.']).map(|(index, _)| index + 1);
    let mut parts =
        std::iter::once(0).chain(word_starts).take(NAME_WORDS).map(|at| name.split_at(at));
    match parts.find(|(_, rest)| rest.len() >= TOKEN_BYTES && secrets::find(rest).is_some()) {
        Some((start, rest)) => start.to_owned() + &secrets::redact(rest),
        None => name.to_owned(),
    }
}

/// Whether a text has a long word of letters and digits, as a key of an unknown format does.
pub(crate) fn has_random_word(text: &str) -> bool {
    text.split([' ', ',', '.', ':']).any(|word| {
        word.len() >= TOKEN_BYTES
            && word.bytes().any(|byte| byte.is_ascii_digit())
            && word.bytes().any(|byte| byte.is_ascii_alphabetic())
    })
}
