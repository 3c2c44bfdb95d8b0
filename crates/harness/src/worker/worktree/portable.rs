//! Makes a worker's changes fit for another clone of the repository.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::Worktree;
use super::review::PATCH;

impl Worktree {
    /// Returns the patch for another clone, and the changed files that it leaves out because a content
    /// filter stores them. Applied there, such a file's pointer would replace its contents.
    pub(crate) fn portable_patch(&self, cwd: &Path) -> io::Result<(Vec<u8>, Vec<String>)> {
        let (git, [start, now]) = self.changes(cwd)?;
        let names = git.bytes(["diff-tree", "-r", "-z", "--name-only", &start, &now, "--"], &[])?;

        // The worker may have added or removed an attribute, so ask on both sides.
        let own = self.is_filled().then(|| self.git(&self.origin()?, None)).transpose()?;
        let mut filtered = BTreeSet::new();
        for side in own.iter().chain([&git]) {
            let found = side.feed(["check-attr", "-z", "--stdin", "filter"], &names)?;
            for entry in Vec::from_iter(found.split_terminator('\0')).chunks(3) {
                if let [name, _, value] = entry
                    && !["unspecified", "unset"].contains(value)
                {
                    filtered.insert((*name).to_owned());
                }
            }
        }

        let skipped = filtered.iter().map(|name| format!(":(exclude,literal){name}"));
        let ends = [start, now, "--".to_owned()];
        let patch =
            git.bytes(PATCH.map(str::to_owned).into_iter().chain(ends).chain(skipped), &[])?;
        Ok((patch, filtered.into_iter().collect()))
    }
}
