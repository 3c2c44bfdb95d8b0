//! Finds the text of the person's checkouts that no commit has, on disk and in the index.
//! Spec: §11 "Workers"
//!
//! Every file counts, unless git knows that it is as committed, or it is a package or build output.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use messaging_core::secrets::is_env_file;

use crate::git::changes::{self, GitFileChange, GitTreeEntry};
use crate::git::checkout::{GitCheckout, read_text};
use crate::git::config::GitConfig;
use crate::git::{GitRunner, blobs, path_from_bytes, pinned};
use crate::merge::added_lines;
use crate::push::leaks::{PublishedText, SearchGaps};
use crate::push::lfs_copies;
use crate::push::private_lines::{MatchRule, PrivateLines};
use crate::push::untracked_files::{self, is_package};
use crate::worktrees::list_folder;
use crate::{MergePlan, is_among_worktrees};

/// The search of one of the person's checkouts.
struct CheckoutSearch<'a> {
    checkout: &'a GitCheckout,
    git: GitRunner<'static>,
    published: &'a PublishedText,
    gaps: &'a mut SearchGaps,
    found: &'a mut Vec<PrivateLines>,
}

impl MergePlan {
    /// Finds the published lines that the person's checkouts have, and their `HEAD` lacks.
    pub(crate) fn find_uncommitted_text(
        &self,
        published: &PublishedText,
        gaps: &mut SearchGaps,
    ) -> io::Result<Vec<PrivateLines>> {
        let main_checkout = &self.target.main_checkout;
        // Comparing a file would run its filter, and a worker can write another worktree's settings.
        let mut config = GitConfig(self.target.config.0.clone());
        config.0.retain(|setting| {
            setting.key.starts_with("core.") || setting.key.starts_with("extensions.")
        });

        let mut found = Vec::new();
        for checkout in &persons_checkouts(main_checkout) {
            let git =
                pinned::pinned_git(checkout, &config, main_checkout, &self.target.worktrees.state)?;
            let search =
                CheckoutSearch { checkout, git: git.offline(), published, gaps, found: &mut found };
            search.run().map_err(|error| {
                let folder = checkout.folder.display();
                io::Error::other(format!("cannot search {folder} for private text: {error}"))
            })?;
        }
        Ok(found)
    }
}

/// Lists the checkouts of a repository, without those of workers.
fn persons_checkouts(own: &GitCheckout) -> Vec<GitCheckout> {
    let links = list_folder(&own.common.join("worktrees"))
        .filter_map(|entry| Some(entry.join(read_text(&entry.join("gitdir"))?.trim_end())));
    let checkouts =
        links.chain([own.common.clone()]).filter_map(|link| GitCheckout::at(link.parent()?));
    let others = checkouts.filter(|other| {
        other.common == own.common && other != own && !is_among_worktrees(&other.folder)
    });
    others.chain([own.clone()]).collect()
}

impl CheckoutSearch<'_> {
    fn run(mut self) -> io::Result<()> {
        let empty_tree = self.git.run(["hash-object", "-t", "tree", "--stdin"])?;
        let head = self.checkout.git().resolve("HEAD");
        let files = changes::between(&self.git, &empty_tree, head.as_ref().unwrap_or(&empty_tree))?;
        let committed: HashMap<_, _> =
            files.into_iter().map(|file| (file.path, file.new)).collect();

        let index = changes::index_entries(&self.git)?;
        self.search_index(&index, &committed)?;

        let links = index.into_iter().filter(|(_, entry)| entry.is_submodule() || entry.is_link());
        let paths = self.list_files(links.map(|(path, _)| path))?;
        let folder = &self.checkout.folder;
        let published = self.published;
        let pointers =
            paths.iter().filter_map(|path| lfs_copies::pointer_line(&folder.join(path), published));
        self.found.extend(PrivateLines::new_if_published(
            pointers.collect(),
            MatchRule::AnyLine,
            published,
        ));

        let mut edited = Vec::new();
        for path in &paths {
            match committed.get(path).filter(|entry| entry.is_blob()) {
                Some(entry) => edited.push((path, entry.id.as_str())),
                None => self.search_file(path, &[]),
            }
        }
        blobs::read_each(&self.git.clone(), &edited, |path, committed_text| {
            self.search_file(path, committed_text.unwrap_or_default());
        })
    }

    /// Searches the staged files and each side of a conflict, which need not be on disk.
    fn search_index(
        &mut self,
        index: &[(PathBuf, GitTreeEntry)],
        committed: &HashMap<PathBuf, GitTreeEntry>,
    ) -> io::Result<()> {
        let committed_ids: HashSet<_> = committed.values().map(|entry| &entry.id).collect();
        let mut staged = Vec::new();
        for (path, entry) in index {
            if !committed_ids.contains(&entry.id) && !is_package(path) {
                let old = committed
                    .get(path)
                    .cloned()
                    .unwrap_or_else(|| GitTreeEntry::absent_like(entry));
                staged.push(GitFileChange { path: path.clone(), old, new: entry.clone() });
            }
        }

        let Self { git, published, found, .. } = self;
        added_lines::try_for_each(git, &staged, |change, lines| {
            let name = change.name();
            found.extend(match lines {
                Some(lines) => {
                    let text = lines.join(&b'\n');
                    PrivateLines::of_file(&name, &text[..], &[], is_env_file(&name), published)?
                }
                None => PrivateLines::of_large_blob(git, change, published)?,
            });
            Ok(())
        })
    }

    fn search_file(&mut self, path: &Path, committed_text: &[u8]) {
        let name = path.to_string_lossy().into_owned();
        let search = |file| {
            PrivateLines::of_file(&name, file, committed_text, is_env_file(&name), self.published)
        };
        match File::open(self.checkout.folder.join(path)).and_then(search) {
            Ok(found) => self.found.extend(found),
            Err(error) => self.gaps.add_unreadable(name, &error),
        }
    }

    /// Lists the files on disk that may differ from their committed version, or have none.
    fn list_files(
        &mut self,
        links_and_submodules: impl Iterator<Item = PathBuf>,
    ) -> io::Result<Vec<PathBuf>> {
        let list =
            |flags: &[&str]| self.git.run_for_paths(["ls-files", "-z"].iter().chain(flags), &[]);
        let mut unignored =
            BTreeSet::from_iter(list(&["--modified", "--others", "--exclude-standard"])?);
        // A filter such as git-crypt commits other text than the file has.
        unignored.extend(list(&["--", ":(exclude,attr:!filter)", ":(exclude,attr:filter=lfs)"])?);
        // Git does not compare a file that is marked `assume-unchanged` or `skip-worktree`.
        let tagged = self.git.run_for_bytes(["ls-files", "-z", "-v"], &[])?;
        let marked = tagged.split(|byte| *byte == 0).filter(|line| !line.starts_with(b"H"));
        unignored.extend(marked.filter_map(|line| line.get(2..)).map(path_from_bytes));

        let untracked = list(&["--others", "--directory"])?;
        unignored.retain(|path| !is_package(path));
        let folders = links_and_submodules
            .chain(unignored.iter().cloned())
            .filter(|path| self.checkout.folder.join(path).is_dir());
        let below = untracked_files::list(
            self.checkout,
            &self.git,
            untracked.into_iter().chain(folders),
            self.gaps,
        )?;
        let mut paths = Vec::from_iter(&below | &unignored);
        paths.retain(|path| self.checkout.folder.join(path).is_file());
        Ok(paths)
    }
}
