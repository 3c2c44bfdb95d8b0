//! Shortens a patch of any size for a person, so that a large file cannot hide the small changes beside it.
//! Spec: §11 "Held messages"

use std::io;

use messaging_core::file::size_text;

/// The starts of the lines with which a file's change or a commit begins.
const HEADERS: [&[u8]; 3] = [b"diff --git ", b"diff --cc ", b"commit "];
/// After this much text, only changes of at most [`TINY_BYTES`] are shown. After twice as much, none is.
const TOTAL_BYTES: usize = 8 << 20;
const TINY_BYTES: usize = 2 << 10;

/// Takes the bytes of a patch. It keeps the change to each file, or else names that change as not shown.
pub struct PatchExcerpt {
    most_bytes: usize,
    text: String,
    /// The start of the current change, and its whole size.
    change: (Vec<u8>, u64),
    /// The same for the current line.
    line: (Vec<u8>, u64),
    /// The size of what came after the text was full.
    unnamed_bytes: u64,
}

impl PatchExcerpt {
    /// `most_bytes` is the size of the largest change that is shown.
    #[must_use]
    pub fn new(most_bytes: usize) -> Self {
        let empty = (Vec::new(), 0);
        let text = String::new();
        Self { most_bytes, text, change: empty.clone(), line: empty, unnamed_bytes: 0 }
    }

    /// Adds the next bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            extend(&mut self.line, piece, piece.len() as u64, self.most_bytes);
            if piece.ends_with(b"\n") {
                self.end_line();
            }
        }
    }

    /// Returns the text, which is untrusted.
    #[must_use]
    pub fn finish(mut self) -> String {
        self.end_line();
        self.end_change();
        if self.unnamed_bytes > 0 {
            let size = size_text(self.unnamed_bytes);
            self.text += &format!("[not shown, because it is too large: the last {size}]\n");
        }
        self.text
    }

    fn end_line(&mut self) {
        if HEADERS.iter().any(|header| self.line.0.starts_with(header)) {
            self.end_change();
        }
        extend(&mut self.change, &self.line.0, self.line.1, self.most_bytes);
        self.line.0.clear();
        self.line.1 = 0;
    }

    fn end_change(&mut self) {
        let (start, size) = std::mem::take(&mut self.change);
        let limit = if self.text.len() < TOTAL_BYTES { self.most_bytes } else { TINY_BYTES };
        let text = String::from_utf8_lossy(&start);
        if self.text.len() >= 2 * TOTAL_BYTES {
            self.unnamed_bytes += size;
        } else if size <= limit as u64 {
            self.text += &text;
        } else {
            let header = text.lines().next().unwrap_or_default();
            let header = &header[..header.floor_char_boundary(TINY_BYTES)];
            self.text +=
                &format!("{header}\n[not shown, because it is too large: {}]\n", size_text(size));
        }
    }
}

fn extend((start, size): &mut (Vec<u8>, u64), more: &[u8], more_size: u64, most_bytes: usize) {
    start.extend(&more[..more.len().min(most_bytes.saturating_sub(start.len()))]);
    *size += more_size;
}

impl io::Write for PatchExcerpt {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.push(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patch_keeps_its_small_changes_however_it_is_read() {
        let small = "diff --git a/a b/a\n+diff --git a/b b/b\n";
        let lock = "diff --git a/lock b/lock\n";
        for large in ["+pin\n".repeat(400), format!("+{}\n", "x".repeat(1_998))] {
            let patch = format!("{small}{lock}{large}{small}+no line feed");
            for step in [1, 7, patch.len()] {
                let mut excerpt = PatchExcerpt::new(100);
                for piece in patch.as_bytes().chunks(step) {
                    excerpt.push(piece);
                }
                let named = "[not shown, because it is too large: 1.9 KiB]\n";
                assert_eq!(excerpt.finish(), format!("{small}{lock}{named}{small}+no line feed"));
            }
        }
    }
}
