//! Reads the links of forges and editors, without contacting them.
//! Spec: §11 "Answers"

mod form;

use messaging_worktree::repository::Repository;
use percent_encoding::percent_decode_str;

use self::form::{LinkTarget, is_id};
use super::{CodePlace, FilePlace, has_file, lines};
use crate::error::PlaceError;

/// How many parts the name of a branch may have, with `refs/heads`.
const MAX_NAME_PARTS: usize = 8;

pub(super) enum ParsedLink {
    /// A path on this computer, perhaps with line numbers.
    Local(String),
    Forge(ForgeLink),
}

pub(super) struct ForgeLink {
    host: String,
    parts: Vec<String>,
    parameters: Vec<(String, String)>,
    fragment: String,
}

/// A remote of the clone.
struct NamedRemote {
    name: String,
    /// The last two parts of its address.
    owner: String,
    repository: String,
}

/// Finds the commits that a link's names have at the forge, as of the last fetch.
struct NameResolver<'a> {
    repository: &'a Repository,
    /// The parts of the link that name its repository.
    location: &'a [String],
    remotes: &'a [NamedRemote],
    /// Whether those parts have the name of this clone, or of one of its remotes.
    is_own: bool,
}

impl ParsedLink {
    pub(super) fn parse(typed: &str) -> Option<Self> {
        let is_scheme =
            |scheme: &str| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let (scheme, rest) = typed.split_once("://").filter(|(scheme, _)| is_scheme(scheme))?;
        let (rest, fragment) = rest.split_once('#').unwrap_or((rest, ""));
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let link = ForgeLink {
            host: path.split('/').next().unwrap_or_default().to_ascii_lowercase(),
            parts: path.split('/').skip(1).filter(|part| !part.is_empty()).map(decode).collect(),
            parameters: query
                .split('&')
                .filter_map(|pair| pair.split_once('='))
                .map(|(name, value)| (name.to_owned(), decode(value)))
                .collect(),
            fragment: decode(fragment),
        };
        if ["http", "https", "ssh", "git"].contains(&scheme.to_ascii_lowercase().as_str()) {
            return Some(Self::Forge(link));
        }

        // These are file:///PATH#L4, vscode://file/PATH:4 and idea://open?file=PATH&line=4.
        let from_root = format!("{}{}", if cfg!(windows) { "" } else { "/" }, link.parts.join("/"));
        let path = link.parameter("file").unwrap_or(&from_root);
        Some(Self::Local(match link.lines() {
            Some((first, last)) => format!("{path}:{first}-{last}"),
            None => path.to_owned(),
        }))
    }
}

impl ForgeLink {
    /// Finds the place at the link's own commit.
    pub(super) fn find(&self, repository: &Repository) -> Result<CodePlace, PlaceError> {
        let remotes = NamedRemote::list(repository);
        let own_name = repository.name();
        let is_own = |part: &str| {
            let mut names = remotes.iter().map(|remote| &remote.repository).chain([&own_name]);
            names.any(|name| is_same_name(name, part))
        };
        let Some((location, target)) = self.read_form(is_own) else {
            let is_elsewhere =
                self.read_form(|_| true).is_some() && !self.parts.iter().any(|part| is_own(part));
            return Err(if is_elsewhere {
                PlaceError::OtherRepository
            } else {
                PlaceError::UnknownLink
            });
        };

        let is_own = location.last().is_some_and(|part| is_own(part));
        let names = NameResolver { repository, location, remotes: &remotes, is_own };
        match target {
            LinkTarget::Commit(name) => names.resolve(&name).map(CodePlace::Commit),
            LinkTarget::Comparison { base, tip } => {
                Ok(CodePlace::Commits { base: names.resolve(&base)?, tip: names.resolve(&tip)? })
            }
            LinkTarget::File { name, path } => self.find_file(&names, &name, &path),
            LinkTarget::NameAndPath(text) => self.find_name_and_path(&names, &text),
        }
    }

    fn find_name_and_path(
        &self,
        names: &NameResolver<'_>,
        text: &str,
    ) -> Result<CodePlace, PlaceError> {
        let ends = text.match_indices('/').map(|(at, _)| at).chain([text.len()]);
        let split = ends.take(MAX_NAME_PARTS).find_map(|end| {
            let (name, path) = text.split_at(end);
            Some((name, names.resolve(name).ok()?, path.trim_start_matches('/')))
        });
        let Some((name, id, path)) = split else {
            // A link of cgit names no branch for a file of the default one.
            return self.find_file(names, "", text).or_else(|_| {
                let count = if text.starts_with("refs/") { 3 } else { 1 };
                let name = text.split('/').take(count).collect::<Vec<_>>().join("/");
                names.resolve(&name).and(Err(PlaceError::UnknownLink))
            });
        };

        match path.strip_prefix("item/") {
            // SourceHut puts `item` before the path.
            Some(item) if !has_file(names.repository, &id, path) => {
                self.find_file(names, name, item)
            }
            // A branch's page lists files or commits, except in Gitiles.
            _ if path.is_empty() => {
                let is_gitiles = self.parts.iter().any(|part| part == "+" || part == "+show");
                let is_commit = is_gitiles || is_id(name);
                is_commit.then_some(CodePlace::Commit(id)).ok_or(PlaceError::UnknownLink)
            }
            _ => self.find_file(names, name, path),
        }
    }

    fn find_file(
        &self,
        names: &NameResolver<'_>,
        name: &str,
        path: &str,
    ) -> Result<CodePlace, PlaceError> {
        let id = names.resolve(name)?;
        let path = path.to_owned();
        match names.repository.run(&["cat-file", "-t", &format!("{id}:{path}")]).as_deref() {
            Ok("blob") => {
                Ok(CodePlace::File(FilePlace { commit: Some(id), path, lines: self.lines() }))
            }
            Ok(_) => Err(PlaceError::NotText { path, problem: "a folder" }),
            // No fetch changes a commit.
            Err(_) if is_id(name) => {
                Err(PlaceError::NotInCommit { path, commit: format!("{id:.7}") })
            }
            Err(_) => Err(PlaceError::NotFetched(format!("file {path} in the commit {id:.7}"))),
        }
    }

    fn lines(&self) -> Option<(usize, usize)> {
        let Some(first) = self.parameter("line").and_then(|line| line.parse().ok()) else {
            return lines::parse_range(&self.fragment);
        };
        // Azure DevOps ends a selection of whole lines at the start of the next one.
        let is_past_end = self.parameter("lineEndColumn") == Some("1");
        let last = self.parameter("lineEnd").and_then(|line| line.parse::<usize>().ok());
        Some((first, last.map_or(first, |last| last.saturating_sub(is_past_end.into()).max(first))))
    }

    fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }
}

impl NamedRemote {
    fn list(repository: &Repository) -> Vec<Self> {
        let settings = repository.run(&["config", "--get-regexp", r"^remote\..*\.url$"]);
        let parse = |line: &str| {
            let (name, url) = line.strip_prefix("remote.")?.split_once(".url ")?;
            let parts = url.rsplit(['/', ':']).filter(|part| !["", "_git"].contains(part));
            let mut parts = parts.map(str::to_owned);
            let repository = parts.next()?;
            Some(Self {
                name: name.to_owned(),
                owner: parts.next().unwrap_or_default(),
                repository,
            })
        };
        settings.unwrap_or_default().lines().filter_map(parse).collect()
    }
}

impl NameResolver<'_> {
    /// Reads a name such as `3f2a9c1`, `main~2`, `tags/v1`, or `bob:main` for a branch of Bob's fork.
    fn resolve(&self, full_name: &str) -> Result<String, PlaceError> {
        let (fork, revision) = full_name.rsplit_once(':').unwrap_or(("", full_name));
        let (name, steps) = revision.split_at(revision.find(['^', '~']).unwrap_or(revision.len()));
        // Git would look up a date such as `main@{1day}` in this clone's own reflog.
        if revision.contains("@{") {
            return Err(PlaceError::UnknownLink);
        }

        let references = if is_id(name) {
            vec![name.to_owned()]
        } else {
            self.references(fork.split([':', '/']).next().unwrap_or_default(), name)?
        };
        let resolve = |reference: &String| self.repository.resolve(reference).ok();
        let found = references.iter().find_map(resolve).and_then(|id| resolve(&(id + steps)));
        found.ok_or_else(|| {
            let name = if revision.is_empty() { "HEAD" } else { revision };
            PlaceError::NotFetched(format!("commit or branch {name}"))
        })
    }

    /// Lists where the clone may have a branch or a tag. A remote's branch comes before the person's own, which may
    /// be behind it or have unpushed commits.
    fn references(&self, fork_owner: &str, name: &str) -> Result<Vec<String>, PlaceError> {
        // Every repository has a `main`.
        if !self.is_own {
            return Err(PlaceError::OtherRepository);
        }
        let is_in_link = |name: &str| self.location.iter().any(|part| is_same_name(part, name));
        let is_fork = !fork_owner.is_empty() && !is_in_link(fork_owner);
        let is_meant = |remote: &&NamedRemote| {
            if is_fork {
                is_same_name(&remote.owner, fork_owner)
            } else {
                is_in_link(&remote.repository)
            }
        };
        let mut remotes: Vec<_> = self.remotes.iter().filter(is_meant).collect();
        if is_fork && remotes.is_empty() {
            return Err(PlaceError::OtherRepository);
        }
        // Another fork can have a branch of the same name.
        if !is_fork && remotes.iter().any(|remote| is_in_link(&remote.owner)) {
            remotes.retain(|remote| is_in_link(&remote.owner));
        }
        remotes.sort_by_key(|remote| remote.name != "origin");

        if name.starts_with("refs/") && !name.starts_with("refs/heads/") {
            return Ok(vec![name.to_owned()]);
        }
        let branches = match name.strip_prefix("refs/heads/").unwrap_or(name) {
            "" | "HEAD" => vec!["HEAD", "main", "master"],
            branch => vec![branch],
        };
        let fetched = remotes.iter().map(|remote| format!("refs/remotes/{}", remote.name));
        let folders = fetched.chain((!is_fork).then(|| "refs/heads".to_owned()));
        let mut references = Vec::new();
        for folder in folders {
            references.extend(branches.iter().map(|branch| format!("{folder}/{branch}")));
        }
        references.push(format!("refs/tags/{}", name.strip_prefix("tags/").unwrap_or(name)));
        Ok(references)
    }
}

fn is_same_name(one: &str, other: &str) -> bool {
    one.trim_end_matches(".git").eq_ignore_ascii_case(other.trim_end_matches(".git"))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
