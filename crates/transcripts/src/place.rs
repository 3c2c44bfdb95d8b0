//! Works out which code a person means: a line, a range, a file, a commit, several commits, or a link to one of them.
//! Spec: §11 "Answers"

mod lines;
mod link;

use std::fmt;
use std::path::{MAIN_SEPARATOR, Path, PathBuf};

use messaging_core::input;
use messaging_runtime::files;
use messaging_worktree::repository::Repository;

use self::link::ParsedLink;
use crate::error::PlaceError;
use crate::reference::LineRange;

/// A longer text is no path and no link.
const MAX_PLACE_BYTES: usize = 4_096;

/// A place in a repository.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CodePlace {
    /// A file, or lines of it.
    File(FilePlace),
    /// The commit with this id.
    Commit(String),
    /// The commits of `base..tip`.
    Commits {
        /// The id of the commit that has none of them.
        base: String,
        /// The id of the commit that has all of them.
        tip: String,
    },
}

/// A file, or lines of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilePlace {
    /// The id of the commit in which to read it, or `None` for the checkout.
    pub commit: Option<String>,
    /// Its path from the repository's root.
    pub path: String,
    /// The first and the last line, or `None` for all.
    pub lines: Option<(usize, usize)>,
}

/// Where a typed name is looked for.
#[derive(Clone, Copy)]
struct SearchStart<'a> {
    folder: &'a Path,
    /// The checkout to which the search is limited.
    only_root: Option<&'a Path>,
}

impl CodePlace {
    /// Finds a place as it was typed in `folder`, and its repository. No forge is contacted.
    pub fn find(typed: &str, folder: &Path) -> Result<(Repository, Self), PlaceError> {
        Self::find_with(typed, SearchStart { folder, only_root: None })
    }

    /// Like [`Self::find`], but a file of any other repository counts as missing, and git is not run there.
    pub fn find_inside(typed: &str, folder: &Path) -> Result<(Repository, Self), PlaceError> {
        let repository = Repository::containing(folder)?;
        Self::find_with(typed, SearchStart { folder, only_root: Some(repository.root()) })
    }

    fn find_with(typed: &str, start: SearchStart<'_>) -> Result<(Repository, Self), PlaceError> {
        let folder = start.folder;
        let typed = input::value(typed);
        if typed.is_empty() {
            return Err(PlaceError::Empty);
        }
        if typed.len() > MAX_PLACE_BYTES {
            return Err(PlaceError::Unknown(typed.chars().take(40).chain(['…']).collect()));
        }

        match ParsedLink::parse(typed) {
            Some(ParsedLink::Local(path)) => find_file_place(&path, start),
            Some(ParsedLink::Forge(link)) => {
                let repository = Repository::containing(folder)?;
                let place = link.find(&repository)?;
                Ok((repository, place))
            }
            None => {
                // A name without a line number is first tried as a commit, as in `git show`.
                if lines::split(typed).is_empty()
                    && let Ok(repository) = Repository::containing(folder)
                    && let Some(place) = find_commits(&repository, typed)
                {
                    return Ok((repository, place));
                }
                find_file_place(typed, start)
            }
        }
    }
}

/// Reads a commit's name, `A..B` or `A...B`.
fn find_commits(repository: &Repository, typed: &str) -> Option<CodePlace> {
    let Some((base, tip)) = typed.split_once("...").or(typed.split_once("..")) else {
        return repository.resolve(typed).ok().map(CodePlace::Commit);
    };
    let resolve =
        |name: &str| resolve_name(repository, if name.is_empty() { "HEAD" } else { name });
    Some(CodePlace::Commits { base: resolve(base)?, tip: resolve(tip)? })
}

/// Finds a commit, also if only `origin` has the branch.
fn resolve_name(repository: &Repository, name: &str) -> Option<String> {
    repository.resolve(name).or_else(|_| repository.resolve(&format!("origin/{name}"))).ok()
}

fn find_file_place(
    typed: &str,
    start: SearchStart<'_>,
) -> Result<(Repository, CodePlace), PlaceError> {
    let mut readings: Vec<_> =
        lines::split(typed).into_iter().map(|(name, lines)| (name, Some(lines))).collect();
    readings.push((typed, None));
    for (name, lines) in &readings {
        if let Some((repository, commit, path)) = find_file(name, start)? {
            return Ok((repository, CodePlace::File(FilePlace { commit, path, lines: *lines })));
        }
    }

    let repository = Repository::containing(start.folder)?;
    // A commit's name can end like a line number, as in `HEAD@{10:30}`.
    if let Some(place) = find_commits(&repository, typed) {
        return Ok((repository, place));
    }
    if let Some((name, after)) = typed.rsplit_once([':', '#'])
        && !name.is_empty()
        && find_file(name, start)?.is_some()
    {
        return Err(PlaceError::NotALine { path: name.to_owned(), typed: after.to_owned() });
    }
    Err(describe_unknown(&repository, readings[0].0))
}

fn describe_unknown(repository: &Repository, name: &str) -> PlaceError {
    if let Ok(id) = repository.run(&["rev-list", "-1", "HEAD", "--", name])
        && !id.is_empty()
        && !has_file(repository, "HEAD", name)
    {
        return PlaceError::Deleted { path: name.to_owned(), commit: format!("{id:.7}") };
    }

    // Only one end of a range may be wrong.
    let ends = name.split("..").filter(|end| !end.is_empty() && !name.contains("../"));
    let missing = ends
        .map(|end| end.trim_start_matches('.'))
        .find(|end| resolve_name(repository, end).is_none());
    PlaceError::Unknown(missing.unwrap_or(name).to_owned())
}

/// Returns a file's repository, its commit if the name has one, and its path from the root.
fn find_file(
    name: &str,
    SearchStart { folder, only_root }: SearchStart<'_>,
) -> Result<Option<(Repository, Option<String>, String)>, PlaceError> {
    // An agent's prompt puts `@` before a path, and a diff puts `a/` or `b/`.
    let with_slashes = name.replace('\\', "/");
    let unprefixed = ["@", "a/", "b/"].iter().filter_map(|start| with_slashes.strip_prefix(start));
    let names: Vec<_> = [name, &with_slashes].into_iter().chain(unprefixed).collect();
    let root = Repository::root_of(folder).unwrap_or(folder);
    let in_home = name.strip_prefix("~/").and_then(|rest| Some(std::env::home_dir()?.join(rest)));
    let paths = names.iter().flat_map(|name| [folder.join(name), root.join(name)]).chain(in_home);
    let is_allowed =
        |file: &PathBuf| only_root.is_none_or(|root| Repository::root_of(file) == Some(root));
    if let Some(file) = paths.filter_map(|path| files::real(path).ok()).find(is_allowed) {
        let repository =
            Repository::containing(if file.is_dir() { &file } else { files::folder_of(&file) })?;
        let path = file.strip_prefix(repository.root()).unwrap_or(&file).to_string_lossy();
        let path = if path.is_empty() { ".".to_owned() } else { path.replace(MAIN_SEPARATOR, "/") };
        return Ok(Some((repository, None, path)));
    }

    let Ok(repository) = Repository::containing(folder) else { return Ok(None) };
    // `git grep` prints COMMIT:FILE.
    if let Some((commit, path)) = name.split_once(':')
        && let Ok(id) = repository.resolve(commit)
        && has_file(&repository, &id, path)
    {
        return Ok(Some((repository, Some(id), path.to_owned())));
    }
    // A tracked link may lead anywhere.
    let path = find_by_end(&repository, &names)?
        .filter(|path| is_allowed(&files::destination(&repository.root().join(path))));
    Ok(path.map(|path| (repository, None, path)))
}

/// Finds the only file whose path ends with one of the names.
fn find_by_end(repository: &Repository, names: &[&str]) -> Result<Option<String>, PlaceError> {
    let listed =
        repository.run(&["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
    for name in names.iter().filter(|name| !name.is_empty()) {
        let is_meant =
            |path: &&str| Path::new(path).ends_with(name) && repository.root().join(path).exists();
        let mut paths: Vec<_> =
            listed.split_terminator('\0').filter(is_meant).map(str::to_owned).collect();
        paths.dedup();
        if paths.len() > 1 {
            return Err(PlaceError::Ambiguous { name: (*name).to_owned(), paths });
        }
        if !paths.is_empty() {
            return Ok(paths.pop());
        }
    }
    Ok(None)
}

fn has_file(repository: &Repository, commit: &str, path: &str) -> bool {
    let kind = repository.run(&["cat-file", "-t", &format!("{commit}:{path}")]);
    kind.is_ok_and(|kind| kind == "blob")
}

/// Writes a place so that [`CodePlace::find`] reads it again.
impl fmt::Display for CodePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Commit(id) => write!(f, "{id:.10}"),
            Self::Commits { base, tip } => write!(f, "{base:.10}..{tip:.10}"),
            Self::File(FilePlace { commit, path, lines }) => {
                if let Some(id) = commit {
                    write!(f, "{id:.10}:")?;
                }
                match *lines {
                    Some((first, last)) => LineRange { path: path.clone(), first, last }.fmt(f),
                    None => f.write_str(path),
                }
            }
        }
    }
}
