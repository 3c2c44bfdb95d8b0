//! Recognises each form of link that the forges have, without looking at the repository.
//! Spec: §11 "Answers"
//!
//! A link has a repository, then a word for the kind of page, and then that page's own parts. Any forge can run on any
//! host, so only this shape counts.

use super::ForgeLink;

/// What a link shows. An empty name stands for the default branch.
pub(super) enum LinkTarget {
    Commit(String),
    Comparison {
        base: String,
        tip: String,
    },
    File {
        name: String,
        path: String,
    },
    /// A name and then a path. Both can have slashes, so only the repository can tell where the name ends.
    NameAndPath(String),
}

/// The pages that a commit, a branch or a tag follows, and then a path.
const FILE_PAGES: [&str; 15] = [
    "+",
    "+blame",
    "+doc",
    "+log",
    "+show",
    "annotate",
    "blame",
    "blob",
    "edit",
    "history-node",
    "log",
    "media",
    "raw",
    "render",
    "src",
];
const REQUEST_PAGES: [&str; 4] = ["merge_requests", "pull", "pull-requests", "pulls"];
const OTHER_PAGES: [&str; 10] = [
    "+diff", "branches", "browse", "commit", "commits", "compare", "diff", "patch", "plain", "tree",
];

impl ForgeLink {
    /// Returns the parts that name the repository, and what the link shows of it. `is_own` recognises the name of a
    /// repository that this clone knows.
    pub(super) fn read_form(
        &self,
        is_own: impl Fn(&str) -> bool,
    ) -> Option<(&[String], LinkTarget)> {
        let parts: Vec<_> = self.parts.iter().map(String::as_str).collect();
        let (length, target) = match parts[..] {
            [_, _, _, _, ..] if self.host == "raw.githubusercontent.com" => {
                (2, LinkTarget::NameAndPath(parts[2..].join("/")))
            }
            ["projects" | "users", _, "repos", _, ref page @ ..] => {
                (4, self.read_bitbucket_server(page)?)
            }
            // Gerrit puts the number of a change where Gitiles has a commit.
            ["c", .., "+", _] | ["c", .., "+", _, _] => return None,
            _ if parts.contains(&"_git") => {
                let length = parts.iter().position(|part| *part == "_git")? + 2;
                (length, self.read_azure(parts.get(length..)?)?)
            }
            _ => {
                let (length, page) = self.find_page(&parts, is_own)?;
                (length, self.read_page(&parts[page..])?)
            }
        };
        Some((&self.parts[..length], target))
    }

    /// Returns how many parts the repository has, and the index of the page. An owner, a group or a folder can also
    /// be called `src`, so a page must follow a repository's name, or lead to a commit's id.
    fn find_page(&self, parts: &[&str], is_own: impl Fn(&str) -> bool) -> Option<(usize, usize)> {
        (1..parts.len()).find_map(|index| {
            let page = parts[index];
            if page == "-" {
                return Some((index, index + 1));
            }

            let is_request = REQUEST_PAGES.contains(&page);
            let names = match parts[index + 1..] {
                ["commit", name, ..] => name,
                [_, _, name, ..] if is_request => name,
                [name, ..] => name,
                [] => "",
            };
            let has_id = names.split(['.', '^']).chain(self.parameter("id")).any(is_id);
            let is_page = is_request || FILE_PAGES.contains(&page) || OTHER_PAGES.contains(&page);
            (is_page && (has_id || is_own(parts[index - 1]))).then_some((index, index))
        })
    }

    /// Reads the pages of GitHub, GitLab, Gitea, Bitbucket Cloud, SourceHut, cgit and Gitiles.
    fn read_page(&self, parts: &[&str]) -> Option<LinkTarget> {
        let (&page, rest) = parts.split_first()?;
        let text = rest.join("/");
        let cgit_name = self.parameter("id").or(self.parameter("h"));
        let is_cgit = cgit_name.is_some()
            || page == "plain"
            || self.fragment.strip_prefix('n').is_some_and(|line| line.parse::<u32>().is_ok());

        match (page, rest) {
            ("commit" | "diff" | "patch", _) if is_cgit || rest.is_empty() => {
                let tip = cgit_name.unwrap_or_default();
                Some(match self.parameter("id2") {
                    Some(base) => comparison(base, tip),
                    None => LinkTarget::Commit(tip.to_owned()),
                })
            }
            ("tree" | "blame" | "plain" | "log", _) if is_cgit => file(cgit_name, &text),
            ("commit", [id, ..]) if is_id(without_format(id)) => Some(commit_or_range(id)),
            ("commit", _) => Some(commit_or_range(&text)),
            ("compare", []) => Some(comparison(self.parameter("from")?, self.parameter("to")?)),
            ("compare", _) if text.contains("..") => Some(commit_or_range(&text)),
            ("compare", _) => Some(comparison("", without_format(&text))),
            // Bitbucket names the newer commit first.
            ("branches", ["compare", names @ ..]) => {
                let names = names.join("/");
                let (tip, base) = names.split_once('\r').or(names.split_once(".."))?;
                Some(comparison(base, tip))
            }
            ("merge_requests", [_, "diffs"]) => self.parameter("commit_id").map(commit_or_range),
            (_, [_, "commits" | "changes" | "files", names]) if REQUEST_PAGES.contains(&page) => {
                Some(commit_or_range(names))
            }
            ("+" | "+diff" | "+log", _) if text.contains("^!") => {
                text.split("^!").next().map(commit_or_range)
            }
            ("+" | "+diff" | "+log", [names, ..]) if names.contains("..") => {
                let has_path = names.rsplit('.').next().is_some_and(is_id);
                Some(commit_or_range(if has_path { names } else { &text }))
            }
            ("+diff", [name, ..]) => Some(commit_or_range(if is_id(name) { name } else { &text })),
            (_, [_, ..]) if FILE_PAGES.contains(&page) || ["commits", "tree"].contains(&page) => {
                Some(LinkTarget::NameAndPath(match (page, rest) {
                    ("blob" | "tree", _) => self.with_kind(text),
                    // Gitea says which kind of name follows.
                    (_, ["branch", _, ..]) => text.replacen("branch", "refs/heads", 1),
                    (_, ["tag", _, ..]) => text.replacen("tag", "refs/tags", 1),
                    (_, ["commit", id, ..]) if is_id(id) => rest[1..].join("/"),
                    _ => self.with_kind(text),
                }))
            }
            _ => None,
        }
    }

    /// GitLab says in a parameter that a name is a tag's.
    fn with_kind(&self, name: String) -> String {
        if self.parameter("ref_type") == Some("tags") { format!("refs/tags/{name}") } else { name }
    }

    fn read_bitbucket_server(&self, page: &[&str]) -> Option<LinkTarget> {
        match page {
            ["browse" | "raw" | "diff", path @ ..] => {
                let path = path.join("/");
                let name = self.parameter("until").or(self.parameter("at"));
                file(name, self.parameter("untilPath").unwrap_or(&path))
            }
            ["commits", id] | ["pull-requests", _, "commits", id] => Some(commit_or_range(id)),
            ["compare", ..] => Some(comparison(
                self.parameter("targetBranch").unwrap_or_default(),
                self.parameter("sourceBranch")?,
            )),
            _ => None,
        }
    }

    fn read_azure(&self, page: &[&str]) -> Option<LinkTarget> {
        let version = |key| {
            let (kind, name) = self.parameter(key)?.split_at_checked(2)?;
            let kinds = [("GB", "refs/heads/"), ("GT", "refs/tags/"), ("GC", "")];
            kinds.iter().find(|(code, _)| *code == kind).map(|(_, start)| format!("{start}{name}"))
        };
        let path = self.parameter("path").unwrap_or_default();
        match page {
            [] if self.parameter("version").is_none() => file(None, path),
            [] => file(Some(&version("version")?), path),
            ["commit", id] if self.parameter("line").is_some() => file(Some(id), path),
            ["commit", id] => Some(commit_or_range(id)),
            ["branchCompare" | "branches"] => {
                Some(comparison(&version("baseVersion")?, &version("targetVersion")?))
            }
            _ => None,
        }
    }
}

/// Whether a name can only be a commit's id.
pub(super) fn is_id(name: &str) -> bool {
    (7..=64).contains(&name.len()) && name.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Without a path the page lists files, and stands for a commit only if it has that commit's id.
fn file(name: Option<&str>, path: &str) -> Option<LinkTarget> {
    let name = name.unwrap_or_default().to_owned();
    match path.trim_matches('/') {
        "" => is_id(&name).then_some(LinkTarget::Commit(name)),
        path => Some(LinkTarget::File { name, path: path.to_owned() }),
    }
}

fn commit_or_range(names: &str) -> LinkTarget {
    let names = without_format(names);
    match names.split_once("...").or(names.split_once("..")) {
        Some((base, tip)) => comparison(base, tip),
        None => LinkTarget::Commit(names.to_owned()),
    }
}

fn comparison(base: &str, tip: &str) -> LinkTarget {
    LinkTarget::Comparison { base: base.to_owned(), tip: tip.to_owned() }
}

fn without_format(name: &str) -> &str {
    name.strip_suffix(".patch").or(name.strip_suffix(".diff")).unwrap_or(name)
}
