//! Lists and reads the shared files of one commit. All text leaves this module redacted.
//! Spec: §11 "Shares"

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek as _, Write as _};
use std::process::Stdio;

use messaging_core::secrets;
use messaging_worktree::repository::Repository;
use serde::{Deserialize, Serialize};

use crate::encoding::{self, FileEncoding};
use crate::file_names::redact_path;
use crate::{DeniedFiles, ShareError, prefilter};

/// The size above which a file is listed, but neither read nor searched.
const MAX_FILE_BYTES: usize = 10_000_000;

/// Everything that the file server knows.
#[derive(Serialize, Deserialize)]
pub(crate) struct SharedCommit {
    pub(crate) repository: Repository,
    pub(crate) id: String,
    pub(crate) paths: Vec<String>,
    /// The further files of a draft, by path.
    #[serde(default)]
    pub(crate) sources: BTreeMap<String, String>,
    /// The files that count as absent.
    pub(crate) denied: DeniedFiles,
}

/// A regular file of the commit.
pub(crate) struct CommittedFile {
    pub(crate) path: String,
    blob: String,
    /// `None` if a partial clone lacks the file.
    size: Option<usize>,
}

impl CommittedFile {
    /// Parses an entry of `git ls-tree`. Links and submodules give `None`.
    fn parse(entry: &str) -> Option<Self> {
        let (header, path) = entry.strip_prefix("100")?.split_once('\t')?;
        let mut fields = header.split_ascii_whitespace();
        Some(Self {
            path: redact_path(path).replace('\n', "\\n"),
            blob: fields.nth(2)?.to_owned(),
            size: fields.next().and_then(|size| size.parse().ok()),
        })
    }

    pub(crate) fn is_readable(&self) -> bool {
        self.size.is_some_and(|size| size <= MAX_FILE_BYTES)
    }
}

impl SharedCommit {
    pub(crate) fn list_files(&self) -> Result<Vec<CommittedFile>, ShareError> {
        let mut files = self.list_tree("-rzl").or_else(|_| self.list_partial_clone())?;

        // Redacting can give several files the same name.
        let mut counts = BTreeMap::<String, usize>::new();
        for file in files.iter_mut().filter(|file| file.path.contains("[redacted")) {
            let count = counts.entry(file.path.clone()).or_default();
            *count += 1;
            if *count > 1 {
                file.path += &format!(" ({count})");
            }
        }

        // A committed file must not pass for a conversation.
        files.retain(|file| {
            self.sources.is_empty() || !file.path.starts_with(crate::draft::SOURCES_FOLDER)
        });
        let sources = self.sources.keys().map(|path| CommittedFile {
            path: path.clone(),
            blob: String::new(),
            size: Some(0),
        });
        Ok(sources.chain(files).collect())
    }

    fn list_tree(&self, flags: &str) -> Result<Vec<CommittedFile>, ShareError> {
        let mut args = vec!["ls-tree", flags, "--full-tree", &self.id, "--"];
        args.extend(self.paths.iter().map(String::as_str));
        let is_denied = self.denied.matcher();
        let entries = self.repository.run(&args)?;
        let is_shared =
            |entry: &&str| entry.split_once('\t').is_some_and(|(_, path)| !is_denied(path));
        Ok(entries.split('\0').filter(is_shared).filter_map(CommittedFile::parse).collect())
    }

    /// Asks only for the sizes of downloaded files, because git 2.39 fails at a missing one.
    fn list_partial_clone(&self) -> Result<Vec<CommittedFile>, ShareError> {
        let git = &self.repository;
        let tree = format!("{}^{{tree}}", self.id);
        let downloaded = git.run(&[
            "rev-list",
            "--objects",
            "--no-object-names",
            "--missing=allow-any",
            &tree,
            "--",
        ])?;
        let mut command =
            git.command(&["cat-file", "--batch-check=%(objectname) %(objectsize)"])?;
        let lines = git.output_of(command.stdin(input_file(&downloaded)?))?;
        let sizes: BTreeMap<_, _> = lines.lines().filter_map(|line| line.split_once(' ')).collect();

        let mut files = self.list_tree("-rz")?;
        for file in &mut files {
            file.size = sizes.get(file.blob.as_str()).and_then(|size| size.parse().ok());
        }
        Ok(files)
    }

    /// Returns the day of the commit, as in `2026-03-14`.
    pub(crate) fn date(&self) -> Result<String, ShareError> {
        let lines = self.repository.run(&["rev-list", "-1", "--format=%cs", &self.id, "--"])?;
        Ok(lines.lines().nth(1).unwrap_or("an unknown date").to_owned())
    }

    /// Calls `visit` with each readable file. The text of a file without the lowercase `query` may
    /// be empty. One file is in memory at a time.
    pub(crate) fn read_each<'a>(
        &self,
        files: &[&'a CommittedFile],
        query: &str,
        mut visit: impl FnMut(&'a CommittedFile, &str, FileEncoding),
    ) -> Result<(), ShareError> {
        for file in files {
            self.sources.get(&file.path).inspect(|text| visit(file, text, FileEncoding::Unicode));
        }

        let files =
            files.iter().copied().filter(|file| file.is_readable() && !file.blob.is_empty());
        let blobs: String = files.clone().flat_map(|file| [&file.blob, "\n"]).collect();

        let (output, writer) = io::pipe()?;
        let mut git = self
            .repository
            .command(&["cat-file", "--batch=", "--buffer"])?
            .stdin(input_file(&blobs)?)
            .stdout(writer)
            .stderr(Stdio::null())
            .spawn()?;
        let outcome = visit_blobs(BufReader::with_capacity(1 << 16, output), files, query, visit);

        // The pipe is closed now, which ends git.
        git.wait()?;
        Ok(outcome?)
    }
}

fn visit_blobs<'a>(
    mut output: impl BufRead,
    files: impl Iterator<Item = &'a CommittedFile>,
    query: &str,
    mut visit: impl FnMut(&'a CommittedFile, &str, FileEncoding),
) -> io::Result<()> {
    for file in files {
        let mut framed = vec![0; file.size.unwrap_or_default() + 2];
        output.read_exact(&mut framed)?;
        let [b'\n', bytes @ .., b'\n'] = &framed[..] else {
            return Err(io::Error::other("the repository lacks a shared file"));
        };

        let (text, encoding) = encoding::decode(bytes);
        let text = secrets::redact_addresses(&text);
        let wanted = if prefilter::may_match(&text, query) { &text } else { "" };
        visit(file, &secrets::redact(wanted), encoding);
    }
    Ok(())
}

/// Returns a file for git's standard input. A pipe would fill up while git waits for its reader.
fn input_file(text: &str) -> io::Result<File> {
    let mut file = tempfile::tempfile()?;
    file.write_all(text.as_bytes())?;
    file.rewind()?;
    Ok(file)
}
