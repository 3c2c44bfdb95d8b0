//! Tells which files of a repository the person's deny rules keep from a model.
//! Spec: §11 "Shares"

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use glob::{MatchOptions, Pattern};
use messaging_harness::read_rules::{self, ReadDenial};
use messaging_harness::settings::UserSettingsDirs;
use messaging_harness::teams::place_of;
use messaging_runtime::files;
use serde::{Deserialize, Serialize};

/// Ignoring case denies more where the disk does not, and never less.
const MATCHING: MatchOptions = MatchOptions {
    case_sensitive: false,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

/// The deny rules for one repository.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct DeniedFiles {
    /// The checkout, and the main one if that is a worktree. A rule for either counts.
    roots: BTreeSet<PathBuf>,
    denials: Vec<ReadDenial>,
}

impl DeniedFiles {
    /// Reads the person's rules, and those of the repository. `paths` are its files, some of which may be a subfolder's settings.
    pub(crate) fn read<'a>(
        places: &UserSettingsDirs,
        root: &Path,
        paths: impl Iterator<Item = &'a str>,
    ) -> Self {
        let roots = BTreeSet::from([root.to_owned(), place_of(root).project]);
        let subfolders: BTreeSet<_> = paths
            .filter_map(|path| path.split_once("/.claude/").or_else(|| path.split_once("/.codex/")))
            .map(|(folder, _)| folder)
            .chain([""])
            .collect();
        let folders =
            roots.iter().flat_map(|root| subfolders.iter().map(|folder| root.join(folder)));
        let denials = read_rules::in_folders(places, &folders.collect::<Vec<_>>());
        Self { roots, denials }
    }

    /// Returns a test for paths that are relative to the repository.
    pub fn matcher(&self) -> impl Fn(&str) -> bool + use<> {
        let patterns: Vec<_> = self.denials.iter().map(compile).collect();
        let roots = self.roots.clone();
        move |path| {
            patterns.iter().any(|(folder, pattern)| {
                roots.iter().map(|root| root.join(path)).any(|file| {
                    file.strip_prefix(folder).is_ok_and(|rest| {
                        rest.ancestors().any(|part| pattern.matches_path_with(part, MATCHING))
                    })
                })
            })
        }
    }
}

/// Returns the folder that a rule's plain start leads to, without links, and the rest of its pattern.
fn compile(ReadDenial { folder, pattern }: &ReadDenial) -> (PathBuf, Pattern) {
    let names: Vec<_> = pattern.split('/').filter(|name| !["", "."].contains(name)).collect();
    let plain = names.iter().take_while(|name| !name.contains(['*', '?', '[', '\\'])).count();
    let (start, rest) = names.split_at(plain);
    let folder =
        files::destination(&start.iter().fold(folder.clone(), |path, name| path.join(name)));

    let rest: Vec<_> = rest.iter().map(|name| to_glob(name)).collect();
    (folder, Pattern::new(&rest.join("/")).unwrap_or_default())
}

/// Rewrites one name of a `.gitignore` pattern for `glob`, which has no backslash, and refuses what git takes literally.
fn to_glob(name: &str) -> String {
    if name == "**" {
        return name.to_owned();
    }
    let mut glob = String::new();
    let mut characters = name.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => {
                glob += &Pattern::escape(&characters.next().map(String::from).unwrap_or_default())
            }
            '*' if glob.ends_with('*') => {}
            _ => glob.push(character),
        }
    }
    let glob = glob.replace("[^", "[!");
    if Pattern::new(&glob).is_ok() { glob } else { glob.replace('[', "?") }
}
