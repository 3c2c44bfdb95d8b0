//! The witness file: every tree head that was published, kept apart from the database.
//! Spec: §15.10 "Restores"
//!
//! A database restored from an old backup lacks the heads that were signed later. The file still
//! has them, unless it was restored too. The engine compares the two; this module only stores
//! complete lines.

use std::fs::{File, OpenOptions};
use std::io::{
    self, BufRead as _, BufReader, ErrorKind, Read as _, Seek as _, SeekFrom, Write as _,
};
use std::path::Path;

use messaging_core::directory::WitnessLine;
use messaging_runtime::files;

/// An open witness file. A partial last line is truncated before the next append.
#[derive(Debug)]
pub(crate) struct WitnessFile {
    file: File,
    /// The total length of the complete lines, in bytes.
    length: u64,
}

/// A witness error that prevents the relay from starting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WitnessError {
    /// The witness cannot be read or written.
    #[error("cannot use the witness file: {}", match .0 {
        ErrorKind::NotFound => "its folder does not exist".to_owned(),
        kind => kind.to_string(),
    })]
    Io(ErrorKind),
    /// A line is not a valid witness line.
    #[error("line {line} of the witness file is damaged")]
    Unreadable {
        /// The line number, counted from 1.
        line: u64,
    },
    /// A line belongs to a different realm than the line before it.
    #[error("line {line} of the witness file belongs to another realm")]
    Mixed {
        /// The line number, counted from 1.
        line: u64,
    },
    /// Shared storage failed, for this reason.
    #[error("cannot use the witness: {0}")]
    Store(&'static str),
    /// Shared storage has another head of this size.
    #[error("the witness has another tree head of size {size}")]
    Taken {
        /// The size.
        size: u64,
    },
}

impl From<io::Error> for WitnessError {
    fn from(error: io::Error) -> Self {
        Self::Io(error.kind())
    }
}

/// The maximum line length, in bytes.
const LINE_BYTES: u64 = 1_024;
/// How many bytes to read from the end of a long file, which can grow by gigabytes in a busy year.
/// The file is append-only, so the largest tree head is at the end.
const TAIL_BYTES: u64 = 256 * 1_024;

impl WitnessFile {
    /// Opens or creates the file, and reads the line of the largest tree head. An incomplete last
    /// line was never served, and is truncated.
    ///
    /// Errors: see [`WitnessError`]. The file is unchanged.
    pub(crate) fn open(path: &Path) -> Result<(Self, Option<WitnessLine>), WitnessError> {
        let file = open(path, true)?;
        let (length, largest) = read(&file)?;
        let mut witness = Self { file, length };
        witness.truncate_partial_line()?;
        Ok((witness, largest))
    }

    /// Returns the line that [`open`](Self::open) would, without creating or truncating the file.
    ///
    /// Errors: as [`open`](Self::open).
    pub(crate) fn peek(path: &Path) -> Result<Option<WitnessLine>, WitnessError> {
        match open(path, false) {
            Err(WitnessError::Io(ErrorKind::NotFound)) if files::may_write(path) => Ok(None),
            file => Ok(read(&file?)?.1),
        }
    }

    /// Appends lines, and returns when they are on disk.
    ///
    /// Errors: the write failed. The file is restored to its previous length, now or by the next
    /// append.
    pub(crate) fn append(&mut self, lines: &[WitnessLine]) -> io::Result<()> {
        let mut text = String::new();
        for line in lines {
            text += &line.print().map_err(|_| io::Error::from(ErrorKind::InvalidData))?;
        }
        self.truncate_partial_line()?;
        let write_result =
            self.file.write_all(text.as_bytes()).and_then(|()| self.file.sync_data());
        match write_result {
            Ok(()) => {
                let bytes = u64::try_from(text.len()).unwrap_or(u64::MAX);
                self.length = self.length.saturating_add(bytes);
                Ok(())
            }
            Err(error) => {
                // Remove the partial write, so that it does not end up between two complete lines.
                let _ = self.truncate_partial_line();
                Err(error)
            }
        }
    }

    /// Truncates the file after the last complete line, and seeks there.
    fn truncate_partial_line(&mut self) -> io::Result<()> {
        if self.file.metadata()?.len() > self.length {
            self.file.set_len(self.length)?;
        }
        self.file.seek(SeekFrom::Start(self.length)).map(drop)
    }
}

fn open(path: &Path, make: bool) -> Result<File, WitnessError> {
    let mut options = OpenOptions::new();
    let file = options.read(true).write(true).create(make).truncate(false).open(path)?;
    if file.metadata()?.is_file() {
        Ok(file)
    } else {
        Err(WitnessError::Io(ErrorKind::InvalidInput))
    }
}

/// Returns the end offset of the last complete line, and the line of the largest tree head. Cost:
/// bounded, however long the file is.
fn read(mut file: &File) -> Result<(u64, Option<WitnessLine>), WitnessError> {
    let mut length = 0;
    let mut largest_head = None;
    let tail_offset = file.metadata()?.len().saturating_sub(TAIL_BYTES);
    if tail_offset > 0 {
        // The first line identifies the realm.
        read_lines(file, 1, &mut length, &mut largest_head)?;
        file.seek(SeekFrom::Start(tail_offset))?;
        let mut tail_reader = BufReader::new(file).take(LINE_BYTES);
        let mut partial_line = Vec::new();
        tail_reader.read_until(b'\n', &mut partial_line)?;
        length = tail_offset.saturating_add(u64::try_from(partial_line.len()).unwrap_or(u64::MAX));
    }
    read_lines(file, u64::MAX, &mut length, &mut largest_head)?;
    Ok((length, largest_head))
}

/// Reads up to `most` lines from offset `length`, and advances `length` past each complete line.
fn read_lines(
    mut file: &File,
    most: u64,
    length: &mut u64,
    largest: &mut Option<WitnessLine>,
) -> Result<(), WitnessError> {
    file.seek(SeekFrom::Start(*length))?;
    let mut lines = BufReader::with_capacity(64 * 1024, file);
    let mut text = Vec::new();
    for _ in 0..most {
        text.clear();
        let mut limited_reader = io::Read::take(&mut lines, LINE_BYTES);
        let bytes_read =
            u64::try_from(limited_reader.read_until(b'\n', &mut text)?).unwrap_or(u64::MAX);
        let complete_line = text.strip_suffix(b"\n");
        if complete_line.is_none() && bytes_read < LINE_BYTES {
            // The end of the file, or a line that was torn by a crash.
            return Ok(());
        }
        let Some(line) = complete_line.and_then(|line| WitnessLine::read(line).ok()) else {
            return Err(WitnessError::Unreadable { line: line_number_at(file, *length)? });
        };
        if largest.is_some_and(|largest| largest.realm != line.realm) {
            return Err(WitnessError::Mixed { line: line_number_at(file, *length)? });
        }
        *largest = largest.filter(|largest| largest.size > line.size).or(Some(line));
        *length = length.saturating_add(bytes_read);
    }
    Ok(())
}

/// Returns the number of the line that begins at `at`, counted from 1.
fn line_number_at(mut file: &File, at: u64) -> io::Result<u64> {
    file.seek(SeekFrom::Start(0))?;
    let mut prefix_reader = BufReader::new(file).take(at);
    let mut number = 1_u64;
    while prefix_reader.skip_until(b'\n')? > 0 {
        number = number.saturating_add(1);
    }
    Ok(number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use messaging_core::ids::Hash;
    use messaging_core::time::Ms;
    use std::num::NonZeroU64;
    use tempfile::TempDir;

    fn line(realm: u8, size: u64) -> WitnessLine {
        let hash = |n: u64| Hash::from_bytes(&[u8::try_from(n).unwrap(); 32]);
        WitnessLine {
            realm: hash(realm.into()),
            size: NonZeroU64::new(size).unwrap(),
            root: hash(size),
            ts: Ms(size * 1_000),
            leaf: hash(size),
        }
    }

    #[test]
    fn witness_lines_are_kept_and_the_largest_is_found_at_any_position() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("w");
        assert_eq!(WitnessFile::peek(&path), Ok(None));
        assert!(!path.exists() && WitnessFile::peek(&path.join("w")).is_err());
        let (mut witness, last) = WitnessFile::open(&path).unwrap();
        assert_eq!(last, None, "a new file");
        witness.append(&[line(1, 1), line(1, 2), line(1, 3)]).unwrap();
        witness.append(&[]).unwrap();
        witness.append(&[line(1, 2)]).unwrap();
        drop(witness);
        assert_eq!(WitnessFile::open(&path).unwrap().1, Some(line(1, 3)));
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(text.lines().count(), 4);
    }

    #[test]
    fn a_torn_line_is_cut_off_at_every_byte_and_the_next_one_follows_whole() {
        let folder = TempDir::new().unwrap();
        let one = line(1, 1).print().unwrap();
        let two = line(1, 2).print().unwrap();
        for kept in 0..two.len() {
            let path = folder.path().join("w");
            let torn = format!("{one}{}", &two[..kept]);
            std::fs::write(&path, &torn).unwrap();
            assert_eq!(WitnessFile::peek(&path), Ok(Some(line(1, 1))));
            assert_eq!(std::fs::read_to_string(&path).unwrap(), torn, "a look changes nothing");
            let (mut witness, last) = WitnessFile::open(&path).unwrap();
            assert_eq!(last, Some(line(1, 1)), "{kept}");
            assert_eq!(std::fs::read_to_string(&path).unwrap(), one);
            witness.append(&[line(1, 2)]).unwrap();
            assert_eq!(std::fs::read_to_string(&path).unwrap(), format!("{one}{two}"));
        }
    }

    #[test]
    fn half_an_append_that_failed_does_not_stay() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("w");
        let (mut witness, _) = WitnessFile::open(&path).unwrap();
        witness.append(&[line(1, 1)]).unwrap();
        // A partial line, as left by a full disk when the truncation fails too.
        let mut other = OpenOptions::new().append(true).open(&path).unwrap();
        other.write_all(b"{\"leaf\":").unwrap();
        witness.append(&[line(1, 2)]).unwrap();
        assert_eq!(WitnessFile::open(&path).unwrap().1, Some(line(1, 2)));
    }

    #[test]
    fn of_a_long_file_the_first_line_and_the_end_are_read() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("w");
        let text = |number: u64| {
            let size = NonZeroU64::new(number).unwrap();
            WitnessLine { size, ..line(1, 1) }.print().unwrap()
        };

        let lines: Vec<String> = (1..=5_000).map(text).collect();
        let long = lines.concat();
        assert!(long.len() as u64 > 2 * TAIL_BYTES);

        // The middle is not read, because that would take time proportional to the file's length.
        let damaged = |at: usize| {
            let mut lines = lines.clone();
            lines[at] = lines[at].replace("realm", "reals");
            lines.concat()
        };

        for (text, last) in [
            (long.clone(), Ok(5_000)),
            (format!("{long}{{\"leaf"), Ok(5_000)),
            (damaged(2_000), Ok(5_000)),
            (damaged(0), Err(WitnessError::Unreadable { line: 1 })),
            (damaged(4_990), Err(WitnessError::Unreadable { line: 4_991 })),
            (
                format!("{}{long}", line(2, 1).print().unwrap()),
                Err(WitnessError::Mixed { line: 0 }),
            ),
        ] {
            std::fs::write(&path, &text).unwrap();
            let found = WitnessFile::open(&path).map(|(_, last)| last.unwrap().size.get());
            match (found, last) {
                (Err(WitnessError::Mixed { line }), Err(WitnessError::Mixed { .. })) => {
                    assert!(line > 2_001, "behind what is not looked at: {line}");
                }
                (found, last) => assert_eq!(found, last),
            }
        }

        std::fs::write(&path, &long).unwrap();
        let (mut witness, _) = WitnessFile::open(&path).unwrap();
        witness.append(&[line(1, 200)]).unwrap();
        assert!(
            std::fs::read_to_string(&path).unwrap().starts_with(&long),
            "it goes on at its end"
        );
    }

    #[test]
    fn another_realm_and_any_other_text_stop_the_start_and_are_left_alone() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("w");
        let good = line(1, 1).print().unwrap();
        for (text, expected) in [
            (format!("{good}{}", line(2, 2).print().unwrap()), WitnessError::Mixed { line: 2 }),
            (format!("{good}\n{good}"), WitnessError::Unreadable { line: 2 }),
            (format!("notes\n{good}"), WitnessError::Unreadable { line: 1 }),
            ("x".repeat(5_000), WitnessError::Unreadable { line: 1 }),
        ] {
            std::fs::write(&path, &text).unwrap();
            assert_eq!(WitnessFile::open(&path).unwrap_err(), expected);
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        }
        assert!(WitnessFile::open(folder.path()).is_err(), "a folder");
    }
}
