//! Notices changes to the harness settings in a worktree, which would run commands at the next start.
//! Spec: §11 "Workers"
//!
//! Files are read by the names that a harness uses, and not through git. That also finds ignored
//! files, the targets of links, and names in another case.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, BufRead as _};
use std::path::{Path, PathBuf};

use messaging_core::b64;
use messaging_runtime::files;
use sha2::{Digest as _, Sha256};

use crate::Worktree;
use crate::records::WorktreeRecordFile;

/// The most entries that are read below one settings folder. A larger one always counts as changed.
const ENTRIES: usize = 10_000;

/// The hash of each settings file, by its path in the worktree.
type SettingsFileHashes = BTreeMap<PathBuf, String>;

impl Worktree {
    /// Records the settings that apply in `cwd` as the person's own.
    ///
    /// Errors: the record cannot be written.
    pub fn accept_settings(&self, cwd: &Path) -> io::Result<()> {
        self.accept_settings_named(cwd, &self.all.harness_settings)
    }

    pub(crate) fn accept_settings_named(&self, cwd: &Path, names: &[String]) -> io::Result<()> {
        let roots = self.settings_roots(&files::real(cwd)?, names);
        let mut accepted_hashes = self.accepted_settings();
        accepted_hashes.retain(|name, _| !roots.iter().any(|root| name.starts_with(root)));
        for root in &roots {
            accepted_hashes.extend(hashes(&self.path, root).unwrap_or_default());
        }
        self.write(WorktreeRecordFile::Settings, &accepted_hashes)
    }

    /// Lists the settings that apply in `cwd`, and are neither as they were accepted nor as in the
    /// person's checkout. `names` are the settings that the harness reads.
    #[must_use]
    pub fn changed_settings(&self, cwd: &Path, names: &[String]) -> Vec<String> {
        let accepted_hashes = self.accepted_settings();
        let mut changed = BTreeSet::new();
        for root in self.settings_roots(cwd, names) {
            let Some(now) = hashes(&self.path, &root) else {
                changed.insert(root);
                continue;
            };
            let names =
                now.keys().chain(accepted_hashes.keys().filter(|name| name.starts_with(&root)));
            let is_changed = |name: &&PathBuf| {
                let current_hash = now.get(*name);
                current_hash != accepted_hashes.get(*name)
                    && current_hash != hash(&self.checkout.folder.join(name)).as_ref()
            };
            changed.extend(names.filter(is_changed).cloned());
        }
        changed.iter().map(|name| name.display().to_string()).collect()
    }

    /// Lists the settings files and folders in `cwd` and the folders above it, within the worktree.
    fn settings_roots(&self, cwd: &Path, names: &[String]) -> BTreeSet<PathBuf> {
        let relative_cwd = cwd.strip_prefix(&self.path).unwrap_or(Path::new(""));
        let roots_in_folder = |folder: &Path| {
            names.iter().map(|name| folder.join(name.trim_end_matches('/'))).collect::<Vec<_>>()
        };
        relative_cwd.ancestors().flat_map(roots_in_folder).collect()
    }

    /// Reads the record. A worktree of an earlier version has none.
    fn accepted_settings(&self) -> SettingsFileHashes {
        self.read(WorktreeRecordFile::Settings).unwrap_or_default()
    }
}

/// Hashes the file `root`, or every file below it. Returns `None` above [`ENTRIES`], which also ends
/// a cycle of links.
fn hashes(top: &Path, root: &Path) -> Option<SettingsFileHashes> {
    let mut file_hashes = SettingsFileHashes::new();
    let mut pending = vec![root.to_owned()];
    for _ in 0..ENTRIES {
        let Some(name) = pending.pop() else { return Some(file_hashes) };
        let path = top.join(&name);
        match fs::read_dir(&path) {
            Ok(entries) => {
                pending.extend(entries.flatten().map(|entry| name.join(entry.file_name())))
            }
            Err(_) => file_hashes.extend(hash(&path).map(|hash| (name, hash))),
        }
    }
    None
}

/// Hashes a regular file. Opening a named pipe would block.
pub(crate) fn hash(path: &Path) -> Option<String> {
    let mut file = io::BufReader::new(path.is_file().then(|| fs::File::open(path).ok())??);
    let mut hasher = Sha256::new();
    loop {
        let chunk = file.fill_buf().ok()?;
        if chunk.is_empty() {
            return Some(b64::encode(&hasher.finalize()));
        }
        hasher.update(chunk);
        let length = chunk.len();
        file.consume(length);
    }
}

#[cfg(test)]
#[cfg(unix)]
mod tests {
    use super::*;
    use crate::git::checkout;

    fn names() -> Vec<String> {
        vec![".mcp.json".to_owned(), ".qwen/".to_owned()]
    }

    fn worktree(root: &Path) -> Worktree {
        let checkout = files::real(root).unwrap();
        let path = checkout.join("tree");
        let git_dir = checkout.join(".git");
        let checkout = checkout::GitCheckout { folder: checkout, common: git_dir.clone(), git_dir };
        let tree = Worktree {
            all: crate::WorktreeRegistry::new(root.join("state"), names()),
            checkout,
            path,
            id: "w".into(),
        };
        fs::create_dir_all(tree.path.join("sub")).unwrap();
        tree
    }

    fn write(path: PathBuf, text: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    #[test]
    fn a_new_edited_or_deleted_setting_is_a_change_until_it_is_accepted() {
        for listed in names() {
            let root = tempfile::tempdir().unwrap();
            let tree = worktree(root.path());
            let cwd = tree.path.join("sub");
            let file = if listed.ends_with('/') { "deep/file" } else { "" };
            for name in [format!("{listed}{file}"), format!("sub/{listed}{file}")] {
                write(tree.checkout.folder.join(&name), "the person's");
                for text in [Some("new"), Some("edited"), None] {
                    match text {
                        Some(text) => write(tree.path.join(&name), text),
                        None => fs::remove_file(tree.path.join(&name)).unwrap(),
                    }
                    assert_eq!(tree.changed_settings(&cwd, &names()), [name.as_str()]);
                    tree.accept_settings(&cwd).unwrap();
                    assert_eq!(tree.changed_settings(&cwd, &names()), [""; 0]);
                }
            }
        }
    }

    #[test]
    fn a_links_target_counts_and_the_persons_own_file_does_not() {
        let root = tempfile::tempdir().unwrap();
        let tree = worktree(root.path());
        let changed = || tree.changed_settings(&tree.path, &names());
        for top in [&tree.checkout.folder, &tree.path] {
            write(top.join("servers.json"), "{}");
            std::os::unix::fs::symlink("servers.json", top.join(".mcp.json")).unwrap();
        }
        write(tree.path.join(".codex/config.toml"), "another harness's");
        assert_eq!(changed(), [""; 0]);

        write(tree.path.join("servers.json"), "changed");
        assert_eq!(changed(), [".mcp.json"]);
    }
}
