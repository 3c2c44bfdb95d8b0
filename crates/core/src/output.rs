//! Cleans a program's output, so that it can be stored and shown as text.
//! Spec: §11 "Workers"

use alloc::string::String;
use alloc::vec::Vec;

use crate::secrets;

/// The maximum size of the output in a worker agent's result, in bytes. After JSON escaping, the
/// output must still fit in one task update.
pub const RESULT_BYTES: usize = 131_072;
/// The maximum bytes of a running worker's output that are kept for the `peek` command to show.
pub const OUTPUT_BYTES: usize = 16_384;
/// The maximum bytes of a worker's standard error that are kept.
pub const STDERR_BYTES: usize = 1_024;

/// The most text that is held back while waiting for the end of a line or a private key.
const PENDING_BYTES: usize = 65_536;

/// [Cleans](clean) output that arrives in pieces. It holds back an unfinished line or private key,
/// because half a credential would not be recognised.
#[derive(Default)]
pub struct OutputCleaner {
    pending: Vec<u8>,
}

impl core::fmt::Debug for OutputCleaner {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "OutputCleaner({} bytes)", self.pending.len())
    }
}

impl OutputCleaner {
    /// Adds bytes, and returns the text that is ready.
    #[must_use]
    pub fn push(&mut self, bytes: &[u8]) -> String {
        let pending_bytes = &mut self.pending;
        pending_bytes.extend(bytes);
        let offset_after_last =
            |is_end: fn(&u8) -> bool| pending_bytes.iter().rposition(is_end).map(|at| at + 1);
        let lines = offset_after_last(|byte| *byte == b'\n')
            .filter(|end| !is_inside_key(pending_bytes.get(..*end).unwrap_or_default()));
        let overflow_cut_offset =
            || offset_after_last(u8::is_ascii_whitespace).unwrap_or(pending_bytes.len());

        let ready_len =
            lines.or_else(|| (pending_bytes.len() > PENDING_BYTES).then(overflow_cut_offset));
        let ready_bytes: Vec<u8> = pending_bytes.drain(..ready_len.unwrap_or_default()).collect();
        clean(&String::from_utf8_lossy(&ready_bytes))
    }

    /// Ends an unfinished line, and returns the text that is ready.
    #[must_use]
    pub fn end_line(&mut self) -> String {
        match self.pending.last() {
            None | Some(b'\n') => String::new(),
            Some(_) => self.push(b"\n"),
        }
    }

    /// Returns all the text that was held back.
    #[must_use]
    pub fn finish(&mut self) -> String {
        self.end_line() + &clean(&String::from_utf8_lossy(&core::mem::take(&mut self.pending)))
    }
}

/// Whether a text ends between the first and the last line of a private key.
fn is_inside_key(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    // Says of a key's first or last line whether it is the first.
    let parse_key_marker = |line: &str| {
        let line = without_escapes(line);
        let (before, _) = line.rsplit_once("PRIVATE KEY")?;
        match before.rsplit_once("-----")?.1.split(' ').next()? {
            "BEGIN" => Some(true),
            "END" => Some(false),
            _ => None,
        }
    };
    text.lines().rev().find_map(parse_key_marker) == Some(true)
}

/// Removes escape sequences and control characters, and redacts credentials. Where carriage returns
/// overwrite a line, keeps only its last version.
#[must_use]
pub fn clean(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let plain_line = without_escapes(line.trim_end_matches('\n'));
        let visible_text =
            plain_line.rsplit('\r').find(|part| !part.is_empty()).unwrap_or_default();
        out.extend(visible_text.chars().filter(|c| !c.is_control() || *c == '\t'));
        if line.ends_with('\n') {
            out.push('\n');
        }
    }
    secrets::redact_with_addresses(&out)
}

/// Returns the last `bytes` of a text, from a character boundary.
#[must_use]
pub fn tail(text: &str, bytes: usize) -> &str {
    (text.len().saturating_sub(bytes)..).find_map(|start| text.get(start..)).unwrap_or_default()
}

/// Removes the escape sequences from one line, and keeps all other characters.
///
/// `anstream` needs `std`, which this crate must not use. It also drops the backspaces that callers apply, and all the
/// text after one of Buildkite's timestamps, which end with BEL.
#[must_use]
pub fn without_escapes(line: &str) -> String {
    let mut out = String::with_capacity(line.len());
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        let introducer = match c {
            '\u{1b}' => chars.next(),
            '\u{9b}' => Some('['),
            _ => {
                out.push(c);
                continue;
            }
        };
        match introducer {
            Some('[') => _ = chars.find(|c| ('@'..='~').contains(c)),
            // A control string, such as a window title or a hyperlink. It ends at BEL, or at ESC
            // followed by a backslash.
            Some(']' | 'P' | 'X' | '^' | '_') => {
                let terminator = chars.find(|c| matches!(c, '\u{7}' | '\u{1b}' | '\u{9c}'));
                _ = (terminator == Some('\u{1b}')).then(|| chars.next());
            }
            Some(' '..='/') => _ = chars.find(|c| ('0'..='~').contains(c)),
            _ => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use alloc::format;

    use super::*;
    use crate::secrets::{Kind, testing};

    #[test]
    fn a_urls_password_is_redacted_and_other_urls_stay() {
        assert_eq!(
            clean("A=http://bob:S3cr%40t@10.0.0.1:3128 'redis://:p@ss@db/0'"),
            "A=http://bob:[redacted password]@10.0.0.1:3128 'redis://:[redacted password]@db/0'"
        );
        for text in [
            "http://a.example:80/b@c",
            "ssh://git@a:22",
            "http://a:80 b@c",
            "x://a:$PASSWORD@b",
            "://",
        ] {
            assert_eq!(clean(text), text);
        }
    }

    #[test]
    fn only_the_visible_text_is_kept() {
        for (raw, cleaned) in [
            ("\u{1b}[1;31mred\u{1b}[0m\r\n", "red\n"),
            ("10%\r50%\r100%\r\ndone", "100%\ndone"),
            ("50%\r\u{1b}[K", "50%"),
            ("\u{1b}]0;title\u{7}a\u{1b}]8;;url\u{1b}\\b\u{1b}(Bc", "abc"),
            ("\u{1b}]unended\nnext\tline\0\u{8}", "\nnext\tline"),
        ] {
            assert_eq!(clean(raw), cleaned, "{raw:?}");
        }
        assert_eq!(tail("aéb", 2), "b");
        assert_eq!(tail("ab", 9), "ab");
    }

    #[test]
    fn every_kind_of_credential_is_redacted_and_its_surroundings_stay() {
        for (kind, [secret, _], _) in &testing::table() {
            let cleaned = clean(&format!("before \"{secret}\" after\n"));
            assert!(cleaned.contains(&format!("[redacted {}]", kind.as_str())), "{cleaned}");
            assert!(cleaned.starts_with("before \"") && cleaned.len() < 70, "{cleaned}");
            assert!(*kind == Kind::PrivateKey || cleaned.ends_with("\" after\n"), "{cleaned}");
            let (head, rest) = secret.split_at(3);
            assert_eq!(clean(&format!("{head}\u{1b}[0m{rest}")), clean(secret), "{kind:?}");
        }
    }

    #[test]
    fn the_rest_of_a_cut_private_key_is_dropped() {
        let cut = "QUJDREVG\nR0hJSktM\n-----END RSA PRIVATE KEY-----\nafter";
        assert_eq!(clean(cut), "[redacted private_key]\nafter");
    }
}
