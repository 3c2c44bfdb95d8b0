//! Opens and reads pull requests through the person's own `gh` or `glab`. We hold no token.
//! Spec: §11 "Workers"

use std::io::{self, Seek as _, Write as _};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use messaging_core::peer_text::one_line;
use messaging_core::secrets;
use messaging_runtime::program;
use messaging_worker::{GitRemote, confine_search_paths, find_trusted};
use serde::Deserialize;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ForgeKind {
    GitHub,
    GitLab,
}

/// A repository at a forge whose program the person has.
pub(crate) struct ForgeRepository {
    kind: ForgeKind,
    program: PathBuf,
    host: String,
    /// Its `OWNER/NAME`.
    path: String,
    /// That of the repository with the request's branch, which may be a fork.
    head_path: String,
}

/// A pull request to open.
pub(crate) struct NewPullRequest<'a> {
    pub(crate) branch: &'a str,
    /// The branch's commit.
    pub(crate) commit: &'a str,
    pub(crate) base: &'a str,
    pub(crate) title: &'a str,
    pub(crate) text: &'a str,
    pub(crate) is_draft: bool,
}

/// A pull request, as either program prints it.
#[derive(Deserialize)]
pub(crate) struct ForgePullRequest {
    state: String,
    #[serde(alias = "web_url")]
    url: String,
    /// Its last commit.
    #[serde(rename = "headRefOid", alias = "sha")]
    pub(crate) head: String,
}

impl ForgePullRequest {
    pub(crate) fn is_merged(&self) -> bool {
        self.state.eq_ignore_ascii_case("merged")
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state.to_ascii_lowercase().starts_with("open")
    }
}

impl ForgeKind {
    const fn program(self) -> &'static str {
        match self {
            Self::GitHub => "gh",
            Self::GitLab => "glab",
        }
    }

    /// Returns the forge's own host, and the variable that names another.
    const fn default_host(self) -> (&'static str, &'static str) {
        match self {
            Self::GitHub => ("github.com", "GH_HOST"),
            Self::GitLab => ("gitlab.com", "GITLAB_HOST"),
        }
    }
}

impl ForgeRepository {
    /// Finds the repository that takes a request from the remote `head` into the remote `base`.
    /// Both must be at one forge.
    pub(crate) fn for_request([head, base]: [&GitRemote; 2]) -> Option<Self> {
        let is_same_remote = head.name == base.name;
        let repository = Self::find(&base.fetch_urls)
            .or_else(|| is_same_remote.then(|| Self::find(&head.push_urls))?)?;

        let mut push_targets = head.push_urls.iter().filter_map(|url| host_and_path(url));
        let (_, head_path) = push_targets.find(|(host, path)| {
            *host == repository.host || (is_same_remote && *path == repository.path)
        })?;
        Some(Self { head_path: head_path.to_owned(), ..repository })
    }

    /// Finds the repository and the number of a request, by its link.
    pub(crate) fn of_link(link: &str) -> Option<(Self, &str)> {
        let (repository, number) =
            link.rsplit_once("/-/merge_requests/").or_else(|| link.rsplit_once("/pull/"))?;
        Some((Self::find(&[repository.to_owned()])?, number))
    }

    /// Finds the program that is set up for the host of one of these addresses. Any other host must not get its token.
    fn find(urls: &[String]) -> Option<Self> {
        urls.iter().filter_map(|url| host_and_path(url)).find_map(|(host, path)| {
            [ForgeKind::GitHub, ForgeKind::GitLab].into_iter().find_map(|kind| {
                let program = find_trusted(kind.program()).ok()?;
                let path = path.to_owned();
                let forge =
                    Self { kind, program, host: host.clone(), head_path: path.clone(), path };
                forge.is_set_up().then_some(forge)
            })
        })
    }

    fn is_set_up(&self) -> bool {
        let (public, variable) = self.kind.default_host();
        let named = std::env::var(variable).unwrap_or_default();
        let configured_host = named.rsplit("://").next().unwrap_or_default().trim_end_matches('/');
        let user_for_host = |host: &str| {
            self.run(&["config", "get", "--host", host, "user"], "").unwrap_or_default()
        };
        // Both programs fall back to a user that is set for no host.
        let has_own_user = || {
            let host_user = user_for_host(&self.host);
            !host_user.is_empty() && host_user != user_for_host("no-such-host.invalid")
        };
        self.host == public || self.host.eq_ignore_ascii_case(configured_host) || has_own_user()
    }

    pub(crate) fn is_gitlab(&self) -> bool {
        self.kind == ForgeKind::GitLab
    }

    /// Returns its `HOST/OWNER/NAME`.
    pub(crate) fn name(&self) -> String {
        format!("{}/{}", self.host, self.path)
    }

    fn url(&self) -> String {
        format!("https://{}", self.name())
    }

    fn head_url(&self) -> String {
        format!("https://{}/{}", self.host, self.head_path)
    }

    pub(crate) const fn program(&self) -> &'static str {
        self.kind.program()
    }

    /// Reads the request with this number, or of this branch.
    pub(crate) fn fetch_pull_request(&self, which: &str) -> io::Result<ForgePullRequest> {
        let url = self.url();
        let json = match self.kind {
            ForgeKind::GitHub => self.run(
                &["pr", "view", "--repo", &url, "--json=state,url,headRefOid", "--", which],
                "",
            ),
            ForgeKind::GitLab => {
                self.run(&["mr", "view", "--repo", &url, "--output=json", "--", which], "")
            }
        };
        serde_json::from_str(&json?).map_err(|error| {
            io::Error::other(format!("{} printed no request: {error}", self.program()))
        })
    }

    /// Opens a request, unless its branch has an open one, and returns the link.
    pub(crate) fn open(&self, request: &NewPullRequest<'_>) -> io::Result<String> {
        let NewPullRequest { branch, commit, base, title, text, is_draft } = *request;
        let title = format!("--title={title}");
        // The line break keeps the text from being `-`, which opens an editor.
        let description = format!("--description={text}\n");
        let url = self.url();
        let head_url = self.head_url();
        let head = match (self.kind, self.head_path.split_once('/')) {
            (ForgeKind::GitHub, Some((owner, _)))
                if !self.head_path.eq_ignore_ascii_case(&self.path) =>
            {
                format!("{owner}:{branch}")
            }
            _ => branch.to_owned(),
        };

        let mut arguments = match self.kind {
            ForgeKind::GitHub => {
                vec!["pr", "create", "--head", &head, "--base", base, "--body-file=-"]
            }
            ForgeKind::GitLab => vec![
                "mr",
                "create",
                "--head",
                &head_url,
                "--source-branch",
                branch,
                "--target-branch",
                base,
                &description,
                "--yes",
            ],
        };
        arguments.extend(["--repo", &url, &title]);
        arguments.extend(is_draft.then_some("--draft"));

        let output = if head != branch && self.is_organisations_fork() {
            self.create_through_api(request, &head)
        } else {
            self.run(&arguments, text)
        };
        // Some versions of glab exit with 0 after a failure.
        let create_result = output.and_then(|said| {
            let link =
                said.split_whitespace().rfind(|word| word.starts_with("http")).map(str::to_owned);
            link.ok_or_else(|| io::Error::other(format!("{} printed no link", self.program())))
        });
        // Another fork may have a branch of the same name.
        let is_open_for_commit = |found: &ForgePullRequest| found.is_open() && found.head == commit;
        let find_existing_url =
            || self.fetch_pull_request(&head).ok().filter(is_open_for_commit).map(|open| open.url);
        create_result
            .or_else(|error| find_existing_url().ok_or(error))
            .map(|link| one_line(&link, 2_000))
    }

    /// Whether an organisation owns the fork at GitHub. Only an organisation can fork its own repository.
    fn is_organisations_fork(&self) -> bool {
        let owner = |path: &str| path.split('/').next().map(str::to_ascii_lowercase);
        let endpoint = format!("repos/{}", self.head_path);
        let arguments = ["api", "--hostname", &self.host, &endpoint, "--jq=.owner.type"];
        owner(&self.head_path) == owner(&self.path)
            || self.run(&arguments, "").is_ok_and(|kind| kind == "Organization")
    }

    /// Opens a request at GitHub, and returns its link. `gh pr create` names only a fork's owner, and an organisation can own several.
    fn create_through_api(&self, request: &NewPullRequest<'_>, head: &str) -> io::Result<String> {
        let body = serde_json::json!({
            "head": head,
            "head_repo": self.head_path,
            "base": request.base,
            "title": request.title,
            "body": request.text,
            "draft": request.is_draft,
            // Only a user's fork can grant this.
            "maintainer_can_modify": false,
        });
        let endpoint = format!("repos/{}/pulls", self.path);
        self.run(
            &["api", "--hostname", &self.host, &endpoint, "--input=-", "--jq=.html_url"],
            &body.to_string(),
        )
    }

    /// Runs the program in an empty repository, so that it reads no setting that a worker can write.
    fn run(&self, arguments: &[&str], input: &str) -> io::Result<String> {
        // glab would fetch a whole fork that is not among the remotes.
        let folder = messaging_worker::repository_with_remotes([&self.url(), &self.head_url()])?;
        let mut text = tempfile::tempfile()?;
        text.write_all(input.as_bytes())?;
        text.rewind()?;

        let mut command: Command = program::command(self.program.as_os_str());
        confine_search_paths(&mut command);
        command
            .args(arguments)
            .current_dir(folder.path())
            .env("GIT_DIR", folder.path())
            .stdin(Stdio::from(text));
        command.envs([
            ("GH_PROMPT_DISABLED", "1"),
            ("GH_NO_UPDATE_NOTIFIER", "1"),
            ("GLAB_NO_PROMPT", "1"),
            ("GLAB_CHECK_UPDATE", "false"),
            ("NO_COLOR", "1"),
        ]);
        // glab takes `USER` for the user of every host.
        for name in ["CLICOLOR_FORCE", "GH_FORCE_TTY", "USER"] {
            command.env_remove(name);
        }
        let output = command.output()?;

        if !output.status.success() {
            let stderr_text =
                secrets::redact_with_addresses(String::from_utf8_lossy(&output.stderr).trim());
            return Err(io::Error::other(format!(
                "{} failed: {}",
                self.program(),
                one_line(&stderr_text, 600)
            )));
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }
}

/// Splits a remote's address. The port of SSH is not the forge's.
fn host_and_path(url: &str) -> Option<(String, &str)> {
    let (host, path) = match url.split_once("://") {
        Some(("http" | "https", rest)) => rest.split_once('/')?,
        Some(("ssh", rest)) => rest
            .split_once('/')
            .map(|(host, path)| (host.split(':').next().unwrap_or(host), path))?,
        Some(_) => return None,
        None => url.split_once(':').filter(|(host, _)| host.len() > 1 && !host.contains('/'))?,
    };
    let host = host.rsplit('@').next()?.to_ascii_lowercase();
    let host = match &*host {
        "ssh.github.com" | "altssh.gitlab.com" => host.split_once('.')?.1.to_owned(),
        _ => host,
    };
    let path = path.trim_matches('/');
    Some((host, path.strip_suffix(".git").unwrap_or(path)))
        .filter(|(host, _)| !host.is_empty() && !host.starts_with('-'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_a_remote_gives_its_host_and_repository() {
        for url in [
            "https://GitHub.com/o/r.git/",
            "git@github.com:o/r.git",
            "github.com:/o/r",
            "ssh://github.com:2222/o/r.git",
            "ssh://git@ssh.github.com:443/o/r",
        ] {
            assert_eq!(host_and_path(url), Some(("github.com".to_owned(), "o/r")), "{url}");
        }
        assert_eq!(
            host_and_path("https://git.example:8443/a/b/c"),
            Some(("git.example:8443".to_owned(), "a/b/c"))
        );
        for local in
            ["../server.git", "/srv/a:b", "C:/repos/r", "file:///srv/r", "-oProxyCommand=x:r"]
        {
            assert_eq!(host_and_path(local), None, "{local}");
        }
    }
}
