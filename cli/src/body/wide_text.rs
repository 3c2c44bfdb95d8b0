//! Recognises and decodes UTF-16 and UTF-32, also without a byte-order mark and cut at any byte.
//! Spec: §11
//!
//! `tail` cuts such a text inside a code unit. The rest then looks like the other byte order, and only its
//! characters beyond Latin-1 tell the two apart. So each layout is tried, and the most plausible one wins.

use super::encoding::{is_rare, is_stray_control};

/// The length of a run of ASCII bytes that UTF-16 text does not contain by chance.
const NARROW_RUN_BYTES: usize = 16;

/// How bytes form code units.
#[derive(Clone, Copy, Debug)]
struct CodeUnitLayout {
    /// The bytes of one unit: 2 or 4.
    width: usize,
    is_big_endian: bool,
    /// The bytes before the first whole unit.
    skipped: usize,
}

/// Returns the text, or `None` if the bytes are not UTF-16 or UTF-32 throughout.
pub(super) fn decode(bytes: &[u8]) -> Option<String> {
    if has_narrow_text(bytes) {
        return None;
    }

    let text = match CodeUnitLayout::from_byte_order_mark(bytes) {
        Some(layout) => layout.decode(bytes),
        None => decode_unmarked(bytes)?,
    };
    let is_implausible =
        |c: char| is_stray_control(c) || matches!(c, '\0' | '\u{e000}'..='\u{f8ff}' | '\u{fffd}');
    is_rare(text.matches(is_implausible).count(), text.chars().count()).then_some(text)
}

fn decode_unmarked(bytes: &[u8]) -> Option<String> {
    if !bytes.contains(&0) {
        return None;
    }

    let layout = CodeUnitLayout::all_layouts().max_by_key(|layout| {
        let is_aligned = layout.skipped == 0 && bytes.len().is_multiple_of(layout.width);
        (layout.plausibility(bytes), is_aligned, !layout.is_big_endian)
    })?;
    let text = layout.decode(bytes);

    // UTF-8 may have NUL bytes too, as from `find -print0`. Then half of the result must be ASCII.
    let utf8_text = String::from_utf8_lossy(bytes);
    let bad_char_count =
        utf8_text.matches(|c: char| is_stray_control(c) || c == '\u{fffd}').count();
    let ascii_ratio_divisor =
        if is_rare(bad_char_count, utf8_text.chars().count()) { 2 } else { 20 };
    let ascii_count = text.matches(|c: char| is_ascii_text(c.into())).count();
    (ascii_count >= 2 && ascii_count * ascii_ratio_divisor > text.chars().count()).then_some(text)
}

/// Whether a part is in a one-byte encoding, as when two shells have written to one log.
fn has_narrow_text(bytes: &[u8]) -> bool {
    // Punctuation in UTF-16 has a space's byte too, but always in the same half of a unit.
    let has_spaces = |run: &[u8], from| run.iter().skip(from).step_by(2).any(|byte| *byte == b' ');
    // In UTF-16, a NUL would stand between the two bytes of a Windows line end.
    let ends_a_line = |end: &[u8]| matches!(end, [b' '..=b'~', b' '..=b'~', b'\r', b'\n']);
    let is_words =
        |run: &[u8]| run.len() >= NARROW_RUN_BYTES && has_spaces(run, 0) && has_spaces(run, 1);
    bytes.windows(4).any(ends_a_line)
        || bytes.split(|byte| !is_ascii_text((*byte).into())).any(is_words)
}

fn is_ascii_text(unit: u32) -> bool {
    matches!(unit, 0x09 | 0x0a | 0x0d | 0x1b | 0x20..=0x7e)
}

impl CodeUnitLayout {
    /// Returns the layout that a byte-order mark names.
    fn from_byte_order_mark(bytes: &[u8]) -> Option<Self> {
        let (width, is_big_endian) = match bytes {
            [0xff, 0xfe, 0, 0, ..] => (4, false),
            [0, 0, 0xfe, 0xff, ..] => (4, true),
            [0xff, 0xfe, ..] => (2, false),
            [0xfe, 0xff, ..] => (2, true),
            _ => return None,
        };
        Some(Self { width, is_big_endian, skipped: 0 })
    }

    fn all_layouts() -> impl Iterator<Item = Self> {
        [(2, false), (2, true), (4, false), (4, true)].into_iter().flat_map(
            |(width, is_big_endian)| {
                (0..width).map(move |skipped| Self { width, is_big_endian, skipped })
            },
        )
    }

    fn units(self, bytes: &[u8]) -> impl Iterator<Item = u32> {
        let append_byte = |unit: u32, byte: &u8| (unit << 8) | u32::from(*byte);
        let chunks = bytes.get(self.skipped..).unwrap_or_default().chunks(self.width);
        chunks.filter_map(move |chunk| {
            let unit = if self.is_big_endian {
                chunk.iter().fold(0, append_byte)
            } else {
                chunk.iter().rev().fold(0, append_byte)
            };
            // `head` and `grep` end a little-endian text after the first byte of its line feed.
            let is_cut_line_feed = !self.is_big_endian && unit == 0x0a;
            (chunk.len() == self.width || is_cut_line_feed).then_some(unit)
        })
    }

    /// Scores how much the units look like text. White space counts most, because every script has it.
    fn plausibility(self, bytes: &[u8]) -> i64 {
        let first_low_byte = self.skipped + if self.is_big_endian { self.width - 1 } else { 0 };
        // A unit at either end is whole in only one byte order, so it must not decide.
        let is_inner = |at: usize| at + 1 >= self.width && at + self.width <= bytes.len();
        let scores = (first_low_byte..)
            .step_by(self.width)
            .zip(self.units(bytes))
            .filter(|(at, _)| is_inner(*at))
            .map(|(_, unit)| match unit {
                0x0a | 0x0d | 0x20 => 2,
                _ if is_ascii_text(unit) => 1,
                ..0xa0 | 0x11_0000.. => -2,
                _ => 0_i64,
            });
        // UTF-32 has half as many units.
        scores.sum::<i64>() * if self.width == 4 { 2 } else { 1 }
    }

    /// Decodes the units, without byte-order marks and without a character that was cut at either end.
    fn decode(self, bytes: &[u8]) -> String {
        let units = self.units(bytes);
        let text: String = match self.width {
            2 => char::decode_utf16(units.filter_map(|unit| u16::try_from(unit).ok()))
                .map(|decoded| decoded.unwrap_or('\u{fffd}'))
                .collect(),
            _ => units.map(|unit| char::from_u32(unit).unwrap_or('\u{fffd}')).collect(),
        };
        text.trim_matches('\u{fffd}').replace('\u{feff}', "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOGS: [&str; 9] = [
        "running 3 tests\r\ntest tax::rounds ... FAILED\r\n",
        "Größe überschritten — Datei „a.txt“ fehlt ✓\r\nEnde der Datei\r\n",
        "Ошибка сборки: файл не найден\r\nТест провален, код 1\r\n",
        "构建失败：找不到文件 main.c\r\n测试未通过，上一步错误 1\r\n",
        "ビルドに失敗しました。ファイルがありません…\nテスト 3 件のうち 1 件が失敗\n",
        "빌드 실패: 파일 없음\n테스트 1 실패\n",
        "┌──────┐\n│ ok 👍 │\n└──────┘\n• one → two\n",
        "Čeština: příliš žluťoučký kůň\nchyba\n",
        "\u{1b}[31merror\u{1b}[0m: “x” failed\n",
    ];

    fn encodings(text: &str) -> [Vec<u8>; 4] {
        [
            text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            text.chars().map(u32::from).flat_map(u32::to_le_bytes).collect(),
            text.chars().map(u32::from).flat_map(u32::to_be_bytes).collect(),
        ]
    }

    #[test]
    fn whole_log_is_decoded_with_or_without_a_mark() {
        for log in LOGS {
            for bytes in [encodings(log), encodings(&format!("\u{feff}{log}"))].concat() {
                assert_eq!(decode(&bytes).as_deref(), Some(log), "{bytes:02x?}");
            }
        }
    }

    #[test]
    fn log_that_is_cut_at_any_byte_keeps_its_whole_lines() {
        for log in LOGS {
            let twice = log.repeat(2);
            for bytes in encodings(&twice) {
                for start in 0..bytes.len() / 2 - 8 {
                    for end in bytes.len() - 3..=bytes.len() {
                        let text = decode(&bytes[start..end]).unwrap_or_default();
                        let text = text.trim_end();
                        assert!(twice.contains(text), "{start}..{end}: {text}");
                        let mut kept = log.trim_end().chars();
                        kept.next_back();
                        assert!(text.contains(kept.as_str()), "{start}..{end}: {text}");
                    }
                }
            }
        }
    }

    #[test]
    fn narrow_text_with_nul_bytes_is_not_taken_for_wide_text() {
        let [wide, ..] = encodings(&format!("\u{feff}{}", LOGS[0].repeat(9)));
        let mixed = [&wide[..], b"and a line that cmd.exe added\r\n"].concat();
        for bytes in [
            &b"a.rs\0b.rs\0src/x\0"[..],
            b"ab\0cd\0ef\0",
            b"text\0\nmore\n",
            b"hi\0",
            &[0; 50],
            &mixed,
        ] {
            assert_eq!(decode(bytes), None, "{bytes:?}");
        }
    }
}
