//! Decodes standard input, or says why it is not text.
//! Spec: §11

use messaging_core::input::{self, NotText};

use crate::error::CliError;

/// Why standard input cannot be read as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextDecodeError {
    Packed {
        format: &'static str,
        /// The command that prints the content.
        unpack: &'static str,
    },
    Binary,
}

/// Decodes piped text, and refuses binary data. Invalid bytes become U+FFFD, and the first one is reported beside the text.
pub(super) fn decode(bytes: &[u8]) -> Result<(String, Option<NotText>), TextDecodeError> {
    if let Some(error) = compressed_format_error(bytes) {
        return Err(error);
    }
    let (text, damage) = input::lossy_text(bytes);
    if is_binary(&text, damage.is_some()) {
        return Err(TextDecodeError::Binary);
    }
    Ok((text.into_owned(), damage))
}

fn compressed_format_error(bytes: &[u8]) -> Option<TextDecodeError> {
    let (format, unpack) = match bytes {
        [0x1f, 0x8b, ..] => ("gzip", "gzip -dc"),
        [b'P', b'K', 3, 4, ..] => ("zip", "unzip -p"),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => ("zstd", "zstd -dc"),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => ("xz", "xz -dc"),
        [b'B', b'Z', b'h', _, b'1', b'A', b'Y', ..] => ("bzip2", "bzip2 -dc"),
        _ if matches!(bytes.get(257..263), Some(b"ustar\0" | b"ustar ")) && bytes.contains(&0) => {
            ("tar", "tar -xOf")
        }
        _ => return None,
    };
    Some(TextDecodeError::Packed { format, unpack })
}

/// Whether over a quarter of a text is NUL, or over a third is control characters that terminal output rarely has.
/// Beside a NUL or an invalid byte, 2 % of those are enough. Otherwise they may separate the fields of a log.
fn is_binary(text: &str, is_damaged: bool) -> bool {
    let is_stray = |c: char| c.is_control() && !matches!(c, '\0' | '\u{7}'..='\r' | '\u{1b}');
    let length = text.chars().count();
    let nul_count = text.matches('\0').count();
    let stray_weight = if is_damaged || nul_count > 0 { 50 } else { 3 };
    4 * nul_count > length || stray_weight * text.matches(is_stray).count() > length
}

/// The next step for text in a code page.
pub(super) const CONVERT: &str = "convert it from its code page, as with `iconv -f CP1252 -t UTF-8`. A Windows console writes CP437 or CP850.";

impl From<TextDecodeError> for CliError {
    fn from(error: TextDecodeError) -> Self {
        match error {
            TextDecodeError::Packed { format, unpack } => Self::usage(
                format!("standard input is {format} data, not text; nothing was sent"),
                format!("unpack it first, as with `{unpack} FILE`."),
            ),
            TextDecodeError::Binary => Self::usage(
                "standard input is binary data, or UTF-16 without a byte-order mark; nothing was sent",
                "pipe text in UTF-8, or attach the data with `messaging send <to> --file PATH`.",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_bytes_are_replaced_and_their_line_is_named() {
        for (bytes, text, line) in [
            (&b"ok\ncaf\xe9"[..], "ok\ncaf\u{fffd}", Some(2)),
            (b"\x9c\x93 cut \xe2\x9c", "\u{fffd}\u{fffd} cut \u{fffd}", Some(1)),
            (b"8=FIX\x019=5\x01", "8=FIX\u{1}9=5\u{1}", None),
            (b"a.rs\0b.rs\0", "a.rs\0b.rs\0", None),
        ] {
            assert_eq!(decode(bytes), Ok((text.to_owned(), line.map(|line| NotText { line }))));
        }
    }

    #[test]
    fn utf16_needs_its_byte_order_mark() {
        let utf16 =
            |text: &str| -> Vec<u8> { text.encode_utf16().flat_map(u16::to_le_bytes).collect() };
        for text in ["a test passed\r\n", "Ошибка сборки\r\n", "Привет"] {
            assert_eq!(decode(&utf16(&format!("\u{feff}{text}"))), Ok((text.to_owned(), None)));
            assert_eq!(decode(&utf16(text)), Err(TextDecodeError::Binary), "{text}");
        }
    }

    #[test]
    fn archives_and_binary_data_are_refused_by_name() {
        let tar = [&[0_u8; 257][..], b"ustar\0", &[0; 249], b"a line of the file in it\n"].concat();
        let noise: Vec<_> = (0..=255_u8).map(|byte| byte.wrapping_mul(167)).collect();
        for (bytes, cause) in [
            (&b"\x1f\x8b\x08\0\0\0\0\0\0\x03\xcb\xc8\xe4\x02\0"[..], "gzip"),
            (b"PK\x03\x04\x14\0\0\0\x08\0", "zip"),
            (b"\x28\xb5\x2f\xfd\x04\x58\x19\0", "zstd"),
            (b"\xfd7zXZ\0\0\x04", "xz"),
            (b"BZh91AY&SY\xc1\xc0\x80\xe2", "bzip2"),
            (&tar, "tar"),
            (b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR\0\0\0\x01", "binary"),
            (b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x03\0>\0\x01\0\0\0", "binary"),
            (&noise, "binary"),
        ] {
            let message = CliError::from(decode(bytes).unwrap_err()).message;
            assert!(message.contains(cause), "{cause}: {message}");
        }
    }
}
