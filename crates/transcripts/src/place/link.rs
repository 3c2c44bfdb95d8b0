//! Reads the links of forges and editors, without contacting them.
//! Spec: §11 "Answers"

use messaging_worktree::repository::Repository;
use percent_encoding::percent_decode_str;

use super::{CodePlace, FilePlace, find_commits, has_file, lines, resolve_name};
use crate::error::PlaceError;
use crate::reference::CodeReference;

/// The parts of a link after which a commit or a branch follows, and then perhaps a path.
const MARKERS: [&str; 11] = [
    "blob", "blame", "tree", "src", "raw", "annotate", "+", "commit", "commits", "changes",
    "compare",
];
/// How many slashes the name of a branch may have, and how many markers a link.
const MAX_PARTS: usize = 4;

pub(super) enum ParsedLink {
    /// A path on this computer, perhaps with line numbers.
    Local(String),
    Forge(ForgeLink),
}

pub(super) struct ForgeLink {
    parts: Vec<String>,
    parameters: Vec<(String, String)>,
    fragment: String,
}

impl ParsedLink {
    pub(super) fn parse(typed: &str) -> Option<Self> {
        let is_scheme =
            |scheme: &str| scheme.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        let (scheme, rest) = typed.split_once("://").filter(|(scheme, _)| is_scheme(scheme))?;
        let (rest, fragment) = rest.split_once('#').unwrap_or((rest, ""));
        let (path, query) = rest.split_once('?').unwrap_or((rest, ""));
        let link = ForgeLink {
            parts: path.split('/').skip(1).filter(|part| !part.is_empty()).map(decode).collect(),
            parameters: query
                .split('&')
                .filter_map(|pair| pair.split_once('='))
                .map(|(name, value)| (name.to_owned(), decode(value)))
                .collect(),
            fragment: decode(fragment),
        };
        if scheme.to_ascii_lowercase().starts_with("http") {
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
        if self.is_to_other_repository(repository) {
            return Err(PlaceError::OtherRepository);
        }
        if let Some(place) = self.find_by_parameters(repository) {
            return place;
        }

        let mut missing = None;
        let markers =
            self.parts.iter().enumerate().filter(|(_, part)| MARKERS.contains(&part.as_str()));
        for (index, marker) in markers.take(MAX_PARTS) {
            let mut rest = &self.parts[index + 1..];
            // Gitea says which kind of name follows.
            if let [kind, name @ ..] = rest
                && ["commit", "branch", "tag"].contains(&kind.as_str())
            {
                rest = name;
            }
            let Some(name) = rest.first() else { continue };

            if let Some(place) = self.find_after(repository, marker, rest) {
                return place;
            }
            missing.get_or_insert(format!("commit or branch {name}"));
        }
        Err(missing.map_or(PlaceError::UnknownLink, PlaceError::NotFetched))
    }

    /// Every repository has a `main`, so a link without a commit's id must have this one's name, or that of a remote.
    fn is_to_other_repository(&self, repository: &Repository) -> bool {
        let remotes =
            repository.run(&["config", "--get-regexp", r"^remote\..*\.url$"]).unwrap_or_default();
        let own_name = repository.name();
        let urls = remotes
            .lines()
            .filter_map(|url| url.trim_end_matches('/').rsplit(['/', ':', ' ']).next());
        let names: Vec<_> =
            urls.chain([own_name.as_str()]).map(|name| name.trim_end_matches(".git")).collect();

        let is_own = |part: &String| {
            names.iter().any(|name| name.eq_ignore_ascii_case(part.trim_end_matches(".git")))
        };
        let mut words = self.parts.iter().chain(self.parameters.iter().map(|(_, value)| value));
        let has_id = words
            .any(|word| CodeReference::commit_ids(word.trim_start_matches("GC")).next().is_some());
        !has_id && !self.parts.iter().any(is_own)
    }

    /// Reads the parts after a marker. A branch may have slashes, so each split into a name and a path is tried.
    fn find_after(
        &self,
        repository: &Repository,
        marker: &str,
        parts: &[String],
    ) -> Option<Result<CodePlace, PlaceError>> {
        if marker == "compare" || parts[0].contains("..") {
            return find_commits(repository, &parts.join("/")).map(Ok);
        }

        (1..=parts.len().min(MAX_PARTS + 1)).find_map(|count| {
            let (name, mut path) = parts.split_at(count);
            let name = name.join("/");
            let id = resolve_name(
                repository,
                name.trim_end_matches(".patch").trim_end_matches(".diff"),
            )?;
            // SourceHut puts `item` before the path.
            if let [first, rest @ ..] = path
                && first == "item"
                && has_file(repository, &id, &rest.join("/"))
            {
                path = rest;
            }
            Some(self.place_in(repository, id, &path.join("/")))
        })
    }

    /// Reads the links of Azure DevOps, Bitbucket Server and cgit, which name the commit in a parameter.
    fn find_by_parameters(&self, repository: &Repository) -> Option<Result<CodePlace, PlaceError>> {
        let version = self.parameter("version").and_then(|version| version.get(2..));
        let name = version.or(self.parameter("at")).or(self.parameter("id"))?;
        let Some(id) = resolve_name(repository, name.trim_start_matches("refs/heads/")) else {
            return Some(Err(PlaceError::NotFetched(format!("commit or branch {name}"))));
        };

        let marker =
            self.parts.iter().position(|part| ["browse", "tree", "blame"].contains(&part.as_str()));
        let after_marker =
            marker.map(|index| self.parts[index + 1..].join("/")).unwrap_or_default();
        let path = self.parameter("path").unwrap_or(&after_marker);
        Some(self.place_in(repository, id, path.trim_start_matches('/')))
    }

    fn place_in(
        &self,
        repository: &Repository,
        id: String,
        path: &str,
    ) -> Result<CodePlace, PlaceError> {
        if path.is_empty() {
            return Ok(CodePlace::Commit(id));
        }
        if !has_file(repository, &id, path) {
            return Err(PlaceError::NotFetched(format!("file {path} in the commit {id:.7}")));
        }
        Ok(CodePlace::File(FilePlace {
            commit: Some(id),
            path: path.to_owned(),
            lines: self.lines(),
        }))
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

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
