//! The three tools. The model's paths are only looked up in a table, and no argument reaches git.
//! Spec: §11 "Shares"

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

use serde_json::{Value, json};

use super::page::{PAGE_BYTES, ResultPage};
use super::search::FileSearch;
use crate::commit::{CommittedFile, SharedCommit};
use crate::encoding::FileEncoding;
use crate::{ShareError, text};

/// A folder with more files is listed one level at a time.
const FLAT_LIST_FILES: usize = 200;
/// A longer line is read in several rows.
const ROW_BYTES: usize = 2000;
/// Replaces git's own words, which could name the owner's folders.
const READ_FAILED: &str = "The repository could not be read.";

type ToolResult = Result<String, &'static str>;

pub(super) fn definitions() -> [Value; 3] {
    let define = |name: &str, description: &str, mut properties: Value, required: &[&str]| {
        properties["path"] =
            json!({"type": "string", "description": "Relative to the repository's root"});
        properties["page"] = json!({"type": "integer", "description": "Of a long result, from 1"});
        json!({
            "name": name,
            "description": description,
            "inputSchema": {"type": "object", "properties": properties, "required": required},
            "annotations": {"readOnlyHint": true, "openWorldHint": false},
        })
    };

    [
        define("list", "List the files in a folder, by default the root.", json!({}), &[]),
        define(
            "search",
            "Find text in file names and lines, ignoring case and accents. Results are in the order of paths, so limit a common word to a folder or file with `path`.",
            json!({
                "text": {"type": "string", "description": "Literal text, not a regular expression"},
                "word": {"type": "boolean", "description": "Match whole words only"},
            }),
            &["text"],
        ),
        define(
            "read",
            "Read a text file, with line numbers.",
            json!({
                "line": {"type": "integer", "description": "The line to start at"},
                "lines": {"type": "integer", "description": "How many lines to read"},
            }),
            &["path"],
        ),
    ]
}

/// A commit with its table of shared files.
pub(super) struct FileTools {
    commit: SharedCommit,
    files: Vec<CommittedFile>,
    /// How many results had lines of a file.
    pub(super) reads: Cell<usize>,
}

impl FileTools {
    pub(super) fn open(commit: SharedCommit) -> Result<Self, ShareError> {
        Ok(Self { files: commit.list_files()?, commit, reads: Cell::new(0) })
    }

    pub(super) fn call(&self, name: &str, arguments: &Value) -> ToolResult {
        let names = arguments["path"].as_str().unwrap_or_default().split('/');
        let path = names.filter(|name| !["", "."].contains(name)).collect::<Vec<_>>().join("/");
        let page = parse_number(&arguments["page"])?.unwrap_or(1);

        match name {
            "list" => self.list(&path, ResultPage::new(page, PAGE_BYTES)),
            "search" => self.search(&path, arguments, page),
            "read" => self.read(&path, arguments, ResultPage::new(page, PAGE_BYTES)),
            _ => Err("Unknown tool: expected list, search or read."),
        }
    }

    /// Returns the file at a path, or the files below it.
    fn files_at(&self, path: &str) -> Result<Vec<&CommittedFile>, &'static str> {
        let folder = format!("{path}/");
        let files: Vec<_> = self
            .files
            .iter()
            .filter(|file| path.is_empty() || file.path == path || file.path.starts_with(&folder))
            .collect();
        if files.is_empty() {
            Err(
                "No shared file has this path. Links, submodules and some folders may exist without being shared. Use list or search.",
            )
        } else {
            Ok(files)
        }
    }

    fn list(&self, path: &str, mut page: ResultPage) -> ToolResult {
        let files = self.files_at(path)?;
        let mut counts = BTreeMap::<&str, usize>::new();
        for file in &files {
            let entry = match file.path.match_indices('/').find(|(index, _)| *index > path.len()) {
                Some((index, _)) if files.len() > FLAT_LIST_FILES => &file.path[..=index],
                _ => &file.path,
            };
            *counts.entry(entry).or_default() += 1;
        }

        let _ = counts.into_iter().try_for_each(|(entry, count)| {
            if entry.ends_with('/') {
                page.push(&format!("{entry} (files: {count})"))
            } else {
                page.push(entry)
            }
        });
        Ok(page.finish("No files."))
    }

    fn search(&self, path: &str, arguments: &Value, page: usize) -> ToolResult {
        let text = arguments["text"].as_str().unwrap_or_default();
        let query = messaging_core::search::fold(text);
        if query.is_empty() || query.contains('\n') {
            return Err("Invalid text: expected one line that is not empty.");
        }
        let is_whole_word = arguments["word"] == true || arguments["word"] == "true";
        let files = self.files_at(path)?;

        let mut search = FileSearch::new(text, is_whole_word, page);
        for file in &files {
            search.match_name(file);
        }
        self.commit
            .read_each(&files, &query, |file, content, encoding| {
                search.match_lines(&file.path, content, encoding);
            })
            .map_err(|_| READ_FAILED)?;

        self.reads.set(self.reads.get() + usize::from(search.has_lines));
        Ok(search.finish())
    }

    fn read(&self, path: &str, arguments: &Value, mut page: ResultPage) -> ToolResult {
        let first_line = parse_number(&arguments["line"])?.unwrap_or(1);
        let count = parse_number(&arguments["lines"])?.unwrap_or(usize::MAX);
        let file = self.files_at(path)?.into_iter().find(|file| file.path == path);
        let file = file.ok_or("This is a folder. Use list.")?;
        if !file.is_readable() {
            return Err("This file is too large, or not downloaded.");
        }

        let mut file_encoding = FileEncoding::Binary;
        let visit = |_, content: &str, encoding| {
            file_encoding = encoding;
            let _ =
                push_lines(&mut page, content.lines().enumerate().skip(first_line - 1).take(count));
        };
        self.commit.read_each(&[file], "", visit).map_err(|_| READ_FAILED)?;

        let note = match file_encoding {
            FileEncoding::Binary => return Err("This file is binary."),
            FileEncoding::Unicode => "",
            FileEncoding::Unknown => {
                "[This file's encoding is unknown. Rely only on its ASCII text.]\n"
            }
        };
        self.reads.set(self.reads.get() + usize::from(page.has_rows()));
        Ok(note.to_owned() + &page.finish("The file ends before this line."))
    }
}

/// Reads an optional number. Models also send one as a string, and 0 for none.
fn parse_number(value: &Value) -> Result<Option<usize>, &'static str> {
    if value.is_null() {
        return Ok(None);
    }
    let number = value.to_string().trim_matches('"').parse::<usize>();
    number
        .map(|number| (number > 0).then_some(number))
        .map_err(|_| "Invalid page, line or lines: expected a number from 1.")
}

fn push_lines<'a>(
    page: &mut ResultPage,
    lines: impl Iterator<Item = (usize, &'a str)>,
) -> ControlFlow<()> {
    for (index, mut line) in lines {
        loop {
            let row = text::prefix(line, ROW_BYTES);
            page.push(&format!("{}: {row}", index + 1))?;

            line = &line[row.len()..];
            if line.is_empty() {
                break;
            }
        }
    }
    ControlFlow::Continue(())
}
