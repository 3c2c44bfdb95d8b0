//! Reads and writes a remote's branches with the person's git.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use messaging_core::secrets;
use messaging_runtime::files::{self, IoResultExt as _};
use tempfile::TempDir;

use crate::create::location;
use crate::git::target::MergeTarget;
use crate::git::{self, GitRunner};

/// One of the person's remotes.
#[derive(Clone, Debug)]
pub struct GitRemote {
    /// Its name.
    pub name: String,
    /// Its address as it is configured, and as git rewrites it, both without a password.
    pub fetch_urls: [String; 2],
    /// The same for pushes.
    pub push_urls: [String; 2],
    /// What to fetch from in order to read the pushed branches. Several addresses have a line each.
    pub(crate) push_source: String,
}

/// What a remote says that it has.
#[derive(Clone)]
pub(crate) struct RemoteBranches {
    pub(crate) default: Option<String>,
    pub(crate) names: BTreeSet<String>,
    /// The ids of its branches and tags.
    pub(crate) tips: BTreeSet<String>,
}

/// Creates a temporary git folder whose only settings are these two remotes.
///
/// Errors: it cannot be written.
pub fn repository_with_remotes([base, head]: [&str; 2]) -> io::Result<TempDir> {
    // A sandboxed worker can write the system's temporary folder.
    let data_dir = location::data_folder().join("messaging");
    files::create_private_folders(&data_dir).with_path("create", &data_dir)?;
    let folder = files::private_temporary_folder("git", &data_dir)?;
    let remotes = [("remote.origin.url", base), ("remote.fork.url", head)];
    git::write_git_dir(folder.path(), "ref: refs/heads/main", "", remotes)?;
    Ok(folder)
}

/// Removes the user and the password from an address such as `https://user:token@host/path`.
fn without_login(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.to_owned() };
    let authority = rest.split('/').next().unwrap_or_default();
    let host_start = authority.rfind('@').map_or(0, |at| at + 1);
    format!("{scheme}://{}", rest.get(host_start..).unwrap_or_default())
}

impl GitRemote {
    /// Reads the addresses of a remote that exists.
    pub(crate) fn from_name(target: &MergeTarget, name: &str) -> io::Result<Self> {
        let git = target.git();
        let fetch_url = git.run(["remote", "get-url", "--", name])?;
        let push_url = git.run(["remote", "get-url", "--push", "--all", "--", name])?;
        let with_configured = |keys: &[&str], rewritten: &String| {
            let setting =
                keys.iter().find_map(|key| target.config.find(&format!("remote.{name}.{key}")));
            [setting.map_or(rewritten, |setting| &setting.value), rewritten]
                .map(|url| without_login(url))
        };

        Ok(Self {
            name: name.to_owned(),
            fetch_urls: with_configured(&["url"], &fetch_url),
            push_urls: with_configured(&["pushurl", "url"], &push_url),
            push_source: if push_url == fetch_url { name.to_owned() } else { push_url },
        })
    }

    /// Asks `source`, which is its name or its address for pushes, for its branches.
    pub(crate) fn branches(&self, git: &GitRunner<'_>, source: &str) -> io::Result<RemoteBranches> {
        let ls_remote_args =
            ["ls-remote", "--symref", "--", source, "HEAD", "refs/heads/*", "refs/tags/*"];
        let ref_listing = git.run(ls_remote_args).map_err(|error| self.error("read", &error))?;
        let rows = || ref_listing.lines().filter_map(|line| line.split_once('\t'));

        let head_row = rows().find(|(_, name)| *name == "HEAD");
        let names = rows().filter_map(|(_, name)| name.strip_prefix("refs/heads/"));
        let tips = rows().map(|(id, _)| id).filter(|id| git::is_object_id(id));
        Ok(RemoteBranches {
            default: head_row
                .and_then(|(target, _)| target.strip_prefix("ref: refs/heads/"))
                .map(str::to_owned),
            names: names.map(str::to_owned).collect(),
            tips: tips.map(str::to_owned).collect(),
        })
    }

    /// Fetches a branch to its tracking reference, and returns its commit.
    pub(crate) fn fetch_branch(
        &self,
        git: &GitRunner<'_>,
        source: &str,
        branch: &str,
    ) -> io::Result<String> {
        let tracking_ref = self.tracking_reference(branch);
        self.fetch(git, source, &format!("+refs/heads/{branch}:{tracking_ref}"))?;
        git.run(["rev-parse", "--verify", &tracking_ref])
    }

    /// Fetches one reference or commit, and nothing that the person's settings would add.
    pub(crate) fn fetch(&self, git: &GitRunner<'_>, source: &str, what: &str) -> io::Result<()> {
        let options = [
            "--quiet",
            "--no-tags",
            "--no-prune",
            "--no-write-fetch-head",
            "--no-recurse-submodules",
            "--refmap=",
        ];
        let fetch_result =
            git.run(["fetch"].into_iter().chain(options).chain(["--", source, what]));
        fetch_result.map(drop).map_err(|error| self.error("fetch from", &error))
    }

    /// Creates a branch at `commit`, or moves it there from its ancestor `expected`. Returns the link
    /// to a pull request, if the remote gives one.
    ///
    /// Errors: the remote refuses, or somebody has created or moved the branch meanwhile.
    pub(crate) fn push(
        &self,
        git: &GitRunner<'_>,
        commit: &str,
        branch: &str,
        expected: Option<&str>,
    ) -> io::Result<Option<String>> {
        let refspec = format!("{commit}:refs/heads/{branch}");
        let lease =
            format!("--force-with-lease=refs/heads/{branch}:{}", expected.unwrap_or_default());
        let push_args =
            ["push", "--no-follow-tags", "--recurse-submodules=no", &lease, &self.name, &refspec];
        let push_output = git.run_with_output_tail(push_args).map_err(|error| {
            if error.to_string().contains("(stale info)") {
                io::Error::other(format!("somebody has changed its branch {branch} meanwhile"))
            } else {
                error
            }
        });
        Ok(request_link(&push_output.map_err(|error| self.error("push to", &error))?))
    }

    pub(crate) fn tracking_reference(&self, branch: &str) -> String {
        format!("refs/remotes/{}/{branch}", self.name)
    }

    pub(crate) fn error(&self, verb: &str, cause: &io::Error) -> io::Error {
        let text = format!(
            "cannot {verb} {}: {}",
            self.name,
            secrets::redact_with_addresses(&cause.to_string())
        );
        io::Error::new(cause.kind(), text)
    }
}

/// Finds the link to a new or an existing pull request among the remote's lines of a push.
fn request_link(output: &str) -> Option<String> {
    const PATHS: [&str; 3] = ["/pull", "/compare/", "/merge_requests"];
    let words = output
        .lines()
        .filter_map(|line| line.strip_prefix("remote:"))
        .flat_map(str::split_whitespace);
    let mut links = words.filter(|word| {
        (word.starts_with("https://") || word.starts_with("http://"))
            && word.bytes().all(|byte| byte.is_ascii_graphic())
            && PATHS.iter().any(|path| word.contains(path))
    });
    links.next_back().map(without_login)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_of_each_forge_is_found_among_other_lines() {
        for link in [
            "https://github.com/o/r/pull/new/b",
            "https://gitlab.com/o/r/-/merge_requests/new?merge_request%5Bsource_branch%5D=b",
            "http://127.0.0.1:3000/o/r/compare/main...b",
            "https://codeberg.org/o/r/pulls/7",
            "https://bitbucket.org/o/r/pull-requests/new?source=b&t=1",
        ] {
            let output = format!(
                "see https://hook.example/pull/1\nremote:   {link}   \nremote: https://github.com/o/r/security/dependabot\nTo o/r"
            );
            assert_eq!(request_link(&output).as_deref(), Some(link));
        }
        assert_eq!(request_link("remote: https://x/pull/\u{1b}[2J"), None);
    }

    #[test]
    fn a_shown_address_has_no_password() {
        assert_eq!(without_login("https://me:p@ss@host/a@b.git"), "https://host/a@b.git");
        assert_eq!(without_login("git@host:o/r"), "git@host:o/r");
    }
}
