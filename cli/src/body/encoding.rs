//! Decodes standard input, or says why it is not text.
//! Spec: §11

use super::wide_text;
use crate::error::CliError;

/// How many bytes of a short text may be invalid.
const STRAY_BYTES: usize = 4;

/// Why standard input cannot be read as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TextDecodeError {
    Packed {
        format: &'static str,
        /// The command that prints the content.
        unpack: &'static str,
    },
    Binary,
    /// The input is in a code page, and no program can tell reliably in which.
    CodePage {
        /// The line of the first byte that is not UTF-8.
        line: usize,
    },
}

/// A text in which invalid bytes have become U+FFFD.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct RepairedText {
    pub(super) text: String,
    /// The line of the first such byte.
    pub(super) damaged_line: Option<usize>,
}

/// Decodes a message. UTF-8 is kept byte for byte, and UTF-16 and UTF-32 are converted.
pub(super) fn decode_strict(bytes: &[u8]) -> Result<String, TextDecodeError> {
    if let Some(text) = wide_text::decode(bytes) {
        return Ok(text);
    }
    str::from_utf8(bytes).map(str::to_owned).map_err(|_| classify_decode_error(bytes))
}

/// Decodes a log or a diff, which a few stray bytes must not keep from the agent.
pub(super) fn decode_lossy(bytes: &[u8]) -> Result<RepairedText, TextDecodeError> {
    let undamaged_result = |text: String| Ok(RepairedText { text, damaged_line: None });
    if let Some(text) = wide_text::decode(bytes) {
        return undamaged_result(text);
    }
    if let Some(refusal) =
        compressed_format_error(bytes).or(is_binary(bytes).then_some(TextDecodeError::Binary))
    {
        return Err(refusal);
    }
    if let Some(text) = trim_partial_characters(bytes) {
        return undamaged_result(text.to_owned());
    }

    let invalid_byte_count: usize = bytes.utf8_chunks().map(|chunk| chunk.invalid().len()).sum();
    let valid_beyond_ascii =
        bytes.iter().filter(|byte| !byte.is_ascii()).count() - invalid_byte_count;
    let is_mostly_utf8 = is_rare(invalid_byte_count, bytes.len())
        || (invalid_byte_count <= STRAY_BYTES && 2 * invalid_byte_count < bytes.len())
        || valid_beyond_ascii >= 4 * invalid_byte_count;
    // Many NULs beside invalid bytes are a part in UTF-16.
    let has_wide_part = invalid_byte_count > 0
        && !is_rare(bytes.iter().filter(|byte| **byte == 0).count(), bytes.len());
    if !is_mostly_utf8 || has_wide_part {
        return Err(classify_decode_error(bytes));
    }
    Ok(RepairedText {
        text: String::from_utf8_lossy(bytes).into_owned(),
        damaged_line: (invalid_byte_count > 0).then(|| first_invalid_line(bytes)),
    })
}

/// Whether `part` is at most 2 % of `all`.
pub(super) const fn is_rare(part: usize, all: usize) -> bool {
    part * 50 <= all
}

/// Whether this is a control character that text and terminal output rarely have. NUL is not one.
pub(super) fn is_stray_control(c: char) -> bool {
    c.is_control() && !matches!(c, '\0' | '\u{7}'..='\r' | '\u{1b}')
}

/// Returns UTF-8 without the parts of characters that `tail -c` or `head -c` left at its ends.
fn trim_partial_characters(bytes: &[u8]) -> Option<&str> {
    let start = bytes.iter().take(3).take_while(|byte| (0x80..0xc0).contains(*byte)).count();
    let remaining_bytes = bytes.get(start..)?;
    let end = match str::from_utf8(remaining_bytes) {
        Ok(_) => remaining_bytes.len(),
        Err(error) if error.error_len().is_none() => error.valid_up_to(),
        Err(_) => return None,
    };
    // Beside plain ASCII, such a byte may as well be a code page's letter.
    str::from_utf8(remaining_bytes.get(..end)?).ok().filter(|text| !text.is_ascii())
}

fn classify_decode_error(bytes: &[u8]) -> TextDecodeError {
    compressed_format_error(bytes).unwrap_or_else(|| {
        if is_binary(bytes) || bytes.contains(&0) {
            TextDecodeError::Binary
        } else {
            TextDecodeError::CodePage { line: first_invalid_line(bytes) }
        }
    })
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

/// Whether there are many control characters. They alone prove nothing: some logs separate fields with them.
fn is_binary(bytes: &[u8]) -> bool {
    let control_bytes =
        bytes.iter().filter(|byte| byte.is_ascii() && is_stray_control((**byte).into()));
    !is_rare(control_bytes.count(), bytes.len())
        && (bytes.contains(&0) || str::from_utf8(bytes).is_err())
}

fn first_invalid_line(bytes: &[u8]) -> usize {
    bytes.utf8_chunks().next().map_or(1, |chunk| chunk.valid().split('\n').count())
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
                "standard input is binary data, or mixes several encodings; nothing was sent",
                "pipe text in UTF-8, or attach the data with `messaging send <to> --file PATH`.",
            ),
            TextDecodeError::CodePage { line } => Self::usage(
                format!(
                    "standard input is not UTF-8 or UTF-16 text (line {line}); nothing was sent"
                ),
                CONVERT,
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn repair(bytes: &[u8]) -> (String, Option<usize>) {
        let RepairedText { text, damaged_line } = decode_lossy(bytes).unwrap();
        (text, damaged_line)
    }

    #[test]
    fn utf8_that_is_cut_at_any_byte_loses_only_the_cut_characters() {
        let log = "👍é✓ the test — failed ✓é👍";
        for start in 0..10 {
            for end in log.len() - 9..=log.len() {
                let (text, damaged_line) = repair(&log.as_bytes()[start..end]);
                assert!(log.contains(&text) && text.contains(" the test — failed "), "{text}");
                assert_eq!(damaged_line, None);
            }
        }
    }

    #[test]
    fn stray_bytes_are_replaced_and_their_line_is_named() {
        assert_eq!(repair(b"ok\ncaf\xe9"), ("ok\ncaf\u{fffd}".to_owned(), Some(2)));
        let long = ["a passing test\n".repeat(99).as_bytes(), &[0xff; 20]].concat();
        assert_eq!(repair(&long).1, Some(100));
        let chinese = ["构建失败".repeat(9).as_bytes(), &[0xff; 9]].concat();
        assert_eq!(repair(&chinese).1, Some(1));
        assert_eq!(repair(b"8=FIX\x019=5\x01"), ("8=FIX\u{1}9=5\u{1}".to_owned(), None));
    }

    #[test]
    fn code_pages_are_refused_with_their_first_line() {
        for (page, text) in [
            ("1252", &b"Gr\xf6\xdfe \xfcberschritten: \x84a.txt\x93 f\xe4llt weg"[..]),
            ("850", b"Gr\x94\xe1e \x81berschritten, Pr\x81fung f\x84llt aus"),
            ("437", b"\xda\xc4\xc4\xc4\xc4\xc4\xc4\xc4\xbf FAILED"),
            ("1251", b"\xce\xf8\xe8\xe1\xea\xe0 \xf1\xe1\xee\xf0\xea\xe8"),
            ("932", b"\x83\x72\x83\x8b\x83\x68\x82\xc9\x8e\xb8\x94\x73"),
            ("936", b"\xb9\xb9\xbd\xa8\xca\xa7\xb0\xdc\xa3\xba\xd5\xd2\xb2\xbb\xb5\xbd"),
        ] {
            let log = [&b"build\r\n"[..], text].concat();
            assert_eq!(decode_lossy(&log), Err(TextDecodeError::CodePage { line: 2 }), "{page}");
            assert_eq!(decode_strict(&log), Err(TextDecodeError::CodePage { line: 2 }), "{page}");
        }
    }

    #[test]
    fn log_that_powershell_has_appended_to_is_refused_in_any_proportion() {
        for mark in ["", "\u{feff}"] {
            for (narrow, wide) in [(1, 7), (2, 7), (2, 98), (50, 7)] {
                let appended = format!("{mark}{}", "test café ok\r\n".repeat(wide));
                let mut log = b"Start build!\r\n".repeat(narrow);
                log.extend(appended.encode_utf16().flat_map(u16::to_le_bytes));

                assert_eq!(decode_lossy(&log), Err(TextDecodeError::Binary), "{narrow} {wide}");
            }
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
            let message = CliError::from(decode_lossy(bytes).unwrap_err()).message;
            assert!(message.contains(cause), "{cause}: {message}");
        }
    }

    proptest! {
        #[test]
        fn utf8_without_nul_is_kept_byte_for_byte(text in "[^\\x00]{0,200}") {
            prop_assert_eq!(decode_strict(text.as_bytes()), Ok(text));
        }

        #[test]
        fn decoding_never_panics(bytes in prop::collection::vec(prop_oneof![Just(0), any::<u8>()], 0..40)) {
            let _ = (decode_strict(&bytes), decode_lossy(&bytes));
        }
    }
}
