//! Reads git attributes as a tree sets them, at a cost that does not grow with the tree.
//! Spec: §11 "Workers"

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::git::changes::{self, GitTreeEntry};
use crate::git::{self, GitRunner};

/// A temporary index with the `.gitattributes` of a tree that apply to some paths.
pub(crate) struct TreeAttributes<'a> {
    pub(crate) git: GitRunner<'a>,
    pub(crate) scratch: TempDir,
    paths: Vec<u8>,
}

impl<'a> TreeAttributes<'a> {
    pub(crate) fn of(git: &GitRunner<'a>, tree: &str, paths: &[&Path]) -> io::Result<Self> {
        let folders: BTreeSet<_> = paths.iter().flat_map(|path| path.ancestors().skip(1)).collect();
        // A request ends at a line break, and uses slashes on every system.
        let names =
            folders.iter().filter_map(|folder| folder.to_str().filter(|name| !name.contains('\n')));
        let files: Vec<_> = names
            .map(|name| format!("{name}/.gitattributes").trim_start_matches('/').to_owned())
            .collect();
        let requests: String = files.iter().map(|file| format!("{tree}:{file}\n")).collect();
        let answers = git.run_with_input(
            ["cat-file", "--batch-check=%(objecttype) %(objectname)"],
            requests.as_bytes(),
        )?;

        let blobs = files.iter().zip(answers.lines()).filter_map(|(file, answer)| {
            let id = answer.strip_prefix("blob ").filter(|id| git::is_object_id(id))?;
            Some((Path::new(file), GitTreeEntry::file(id)))
        });
        let blobs: Vec<_> = blobs.into_iter().collect();
        let scratch = tempfile::tempdir()?;
        let git = git.clone().with_new_index(&scratch.path().join("index"));
        changes::stage(
            &git,
            &blobs.iter().map(|(path, entry)| (*path, entry)).collect::<Vec<_>>(),
        )?;
        Ok(Self { git, scratch, paths: git::nul_terminated(paths) })
    }

    /// Returns an attribute's value for each path that has one.
    pub(crate) fn values(&self, attribute: &str) -> io::Result<BTreeMap<PathBuf, String>> {
        let fields = self
            .git
            .run_for_paths(["check-attr", "--cached", "-z", "--stdin", attribute], &self.paths)?;
        let parse_entry = |entry: &[PathBuf]| {
            let [path, _, value] = entry else { return None };
            let value =
                value.to_str().filter(|value| !["unspecified", "unset", "set"].contains(value))?;
            Some((path.clone(), value.to_owned()))
        };
        Ok(fields.chunks(3).filter_map(parse_entry).collect())
    }
}

/// Returns a pattern, for an attributes file, that matches exactly one path.
pub(crate) fn exact_pattern(path: &Path) -> String {
    let escaped = path.as_os_str().as_encoded_bytes().iter().map(|&byte| match byte {
        b'*' | b'?' | b'[' | b'\\' => format!(r"\\\{byte:03o}"),
        _ => format!(r"\{byte:03o}"),
    });
    format!("\"/{}\"", escaped.into_iter().collect::<String>())
}
