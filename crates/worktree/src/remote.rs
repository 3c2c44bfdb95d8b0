//! Chooses a checkout's remote, and reads and writes its branches with the person's git.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use messaging_core::secrets;
use messaging_runtime::files;
use tempfile::TempDir;

use crate::git::{self, GitRunner};
use crate::target::MergeTarget;
use crate::{Worktree, location};

/// The remote that a worker's work is pushed to.
#[derive(Clone, Debug)]
pub struct GitRemote {
    /// Its name.
    pub name: String,
    /// Its address as it is configured, and as git rewrites it, both without a password.
    pub urls: [String; 2],
    /// The address that takes its pushes, if it fetches from another.
    push_url: Option<String>,
}

/// The branches of a remote.
pub(crate) struct RemoteBranches {
    pub(crate) default: Option<String>,
    pub(crate) names: BTreeSet<String>,
    /// Those of the repository that takes the pushes, which may be a fork.
    pub(crate) at_push_url: BTreeSet<String>,
}

impl Worktree {
    /// Returns the remote that it was pushed to. Otherwise it is that of the person's branch,
    /// `origin`, or the only one.
    ///
    /// Errors: there is none.
    pub fn remote(&self) -> io::Result<GitRemote> {
        self.require_checkout()?;
        let target = MergeTarget::at(self.checkout.clone(), &self.all)?;
        let git = target.git();
        let all = git.run(["remote"])?;
        let all = Vec::from_iter(all.lines());
        let setting = |key: String| target.config.find(&key).map(|setting| setting.value.clone());

        let tracked =
            git.branch_of("HEAD").and_then(|branch| setting(format!("branch.{branch}.remote")));
        let only = (all.len() == 1).then(|| all.concat());
        let names = [
            self.push_record().map(|pushed| pushed.remote),
            tracked,
            Some("origin".to_owned()),
            only,
        ];
        let name = names
            .into_iter()
            .flatten()
            .find(|name| all.contains(&&**name) && !name.starts_with('-'));
        let name = name.ok_or_else(|| {
            io::Error::other(
                "your repository has no remote `origin`; add it with `git remote add origin URL`",
            )
        })?;

        let rewritten = git.run(["remote", "get-url", "--push", "--all", "--", &name])?;
        if rewritten.contains('\n') {
            return Err(io::Error::other(format!(
                "{name} pushes to several addresses, whose branches cannot be checked"
            )));
        }
        let push_url =
            (git.run(["remote", "get-url", "--", &name])? != rewritten).then(|| rewritten.clone());
        let configured =
            ["pushurl", "url"].into_iter().find_map(|key| setting(format!("remote.{name}.{key}")));
        let urls =
            [configured.as_ref().unwrap_or(&rewritten), &rewritten].map(|url| without_login(url));
        Ok(GitRemote { name, urls, push_url })
    }
}

/// Creates a temporary git folder whose only setting is this address of `origin`.
///
/// Errors: it cannot be written.
pub fn repository_with_remote(url: &str) -> io::Result<TempDir> {
    // A sandboxed worker can write the system's temporary folder.
    let data = location::data_folder().join("messaging");
    files::create_private_folders(&data)?;
    let folder = files::private_temporary_folder("git", &data)?;
    git::write_git_dir(folder.path(), "ref: refs/heads/main", "", [("remote.origin.url", url)])?;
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
    /// Lists its branches.
    pub(crate) fn branches(&self, git: &GitRunner<'_>) -> io::Result<RemoteBranches> {
        let list = |source: &str| {
            let listed = git.run(["ls-remote", "--symref", "--", source, "HEAD", "refs/heads/*"]);
            listed.map_err(|error| self.error("read", &error))
        };
        let names_in = |listed: &str| {
            let names = listed.lines().filter_map(|line| line.split_once("\trefs/heads/"));
            BTreeSet::from_iter(names.map(|(_, name)| name.to_owned()))
        };

        let listed = list(&self.name)?;
        let default = listed
            .lines()
            .find_map(|line| line.strip_prefix("ref: refs/heads/")?.strip_suffix("\tHEAD"));
        let at_push_url = self.push_url.as_deref().map(list).transpose()?;
        Ok(RemoteBranches {
            default: default.map(str::to_owned),
            names: names_in(&listed),
            at_push_url: names_in(at_push_url.as_ref().unwrap_or(&listed)),
        })
    }

    /// Returns what to fetch from in order to read the pushed branches.
    pub(crate) fn push_source(&self) -> &str {
        self.push_url.as_ref().unwrap_or(&self.name)
    }

    /// Fetches a branch to its tracking reference, and returns its commit.
    pub(crate) fn fetch_branch(
        &self,
        git: &GitRunner<'_>,
        source: &str,
        branch: &str,
    ) -> io::Result<String> {
        let tracking = self.tracking_reference(branch);
        self.fetch(git, source, &format!("+refs/heads/{branch}:{tracking}"))?;
        git.run(["rev-parse", "--verify", &tracking])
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
        let fetched = git.run(["fetch"].into_iter().chain(options).chain(["--", source, what]));
        fetched.map(drop).map_err(|error| self.error("fetch from", &error))
    }

    /// Pushes a commit to a branch, without force. Returns the link to a pull request, if the remote gives one.
    pub(crate) fn push(
        &self,
        git: &GitRunner<'_>,
        commit: &str,
        branch: &str,
    ) -> io::Result<Option<String>> {
        let refspec = format!("{commit}:refs/heads/{branch}");
        let said = git.capture([
            "push",
            "--no-follow-tags",
            "--recurse-submodules=no",
            &self.name,
            &refspec,
        ]);
        Ok(request_link(&said.map_err(|error| self.error("push to", &error))?))
    }

    pub(crate) fn tracking_reference(&self, branch: &str) -> String {
        format!("refs/remotes/{}/{branch}", self.name)
    }

    pub(crate) fn error(&self, verb: &str, cause: &io::Error) -> io::Error {
        let text = format!("cannot {verb} {}: {}", self.name, secrets::redact(&cause.to_string()));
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
