//! Chooses the remote that takes a push, and the one that takes its request. With a fork they differ.
//! Spec: §11 "Workers"

use std::io;

use messaging_core::peer_text::one_line;

use crate::Worktree;
use crate::git::target::MergeTarget;

/// The settings of a remote with which `gh` and `glab` mark their default repository.
const DEFAULT_REPOSITORY_KEYS: [&str; 3] = ["gh-resolved", "glab-resolved-base", "glab-resolved"];

/// A checkout's remotes, and the settings that choose among them.
pub(crate) struct RemoteChoice<'a> {
    target: &'a MergeTarget,
    names: Vec<String>,
    /// The person's current branch.
    branch: Option<String>,
}

impl Worktree {
    /// Whether its repository has a remote to push to.
    #[must_use]
    pub fn has_remote(&self) -> bool {
        self.checkout.git().run(["remote"]).is_ok_and(|names| !names.is_empty())
    }
}

impl<'a> RemoteChoice<'a> {
    pub(crate) fn of(target: &'a MergeTarget) -> io::Result<Self> {
        let git = target.git();
        let remote_listing = git.run(["remote"])?;
        let names = remote_listing.lines().filter(|name| !name.starts_with('-')).map(str::to_owned);
        Ok(Self { target, names: names.collect(), branch: git.branch_of("HEAD") })
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name)
    }

    /// Returns the `requested` remote, or else the one that `git push` would use.
    ///
    /// Errors: there is none, or the chosen name is not a remote's.
    pub(crate) fn push_remote(&self, requested: Option<&str>) -> io::Result<String> {
        let branch_setting =
            |key: &str| self.trusted_setting(&format!("branch.{}.{key}", self.branch.as_ref()?));
        let chosen_remote = requested
            .or_else(|| branch_setting("pushremote"))
            .or_else(|| self.trusted_setting("remote.pushdefault"));
        // Another remote must not get what was meant for this one.
        if let Some(name) = chosen_remote.filter(|name| !self.has(name)) {
            let source =
                if requested.is_some() { "--remote" } else { "git's pushRemote or pushDefault" };
            let display_name = if name.contains([':', '@']) {
                "an address".to_owned()
            } else {
                format!("\"{}\"", one_line(name, 100))
            };
            return Err(io::Error::other(format!(
                "{source} names {display_name}, but must name one of your remotes: {}",
                self.names.join(", ")
            )));
        }

        let sole_remote = if let [only] = &self.names[..] { Some(only.as_str()) } else { None };
        let candidates = [chosen_remote, branch_setting("remote"), Some("origin"), sole_remote];
        candidates.into_iter().flatten().find(|name| self.has(name)).map(str::to_owned).ok_or_else(
            || {
                io::Error::other(
                    "your repository has no remote `origin`; add it with `git remote add origin \
                     URL`, or name another with --remote",
                )
            },
        )
    }

    /// Returns the remote of the default repository of `gh` or `glab`, or else the one that the
    /// local branch `base` or the current branch tracks.
    ///
    /// Errors: that default repository has no remote.
    pub(crate) fn pull_request_remote(&self, base: Option<&str>) -> io::Result<Option<String>> {
        for key in DEFAULT_REPOSITORY_KEYS {
            for name in &self.names {
                match self.trusted_setting(&format!("remote.{name}.{key}")) {
                    None | Some("head") => {}
                    Some("base") => return Ok(Some(name.clone())),
                    Some(value) if value.starts_with("head:") => {}
                    Some(value) => {
                        return self.with_repository(value.trim_start_matches("base:")).map(Some);
                    }
                }
            }
        }

        let branches = base.into_iter().chain(self.branch.as_deref());
        let mut tracked_remotes =
            branches.filter_map(|branch| self.trusted_setting(&format!("branch.{branch}.remote")));
        Ok(tracked_remotes.find(|name| self.has(name)).map(str::to_owned))
    }

    /// Finds the remote of `OWNER/NAME` or `HOST/OWNER/NAME`.
    fn with_repository(&self, repository: &str) -> io::Result<String> {
        let url_suffix = format!("/{}", repository.to_lowercase());
        let matches_repository = |name: &&String| {
            let url = self.trusted_setting(&format!("remote.{name}.url")).unwrap_or_default();
            let url = url.to_lowercase().replace([':', '@'], "/");
            url.trim_end_matches('/').trim_end_matches(".git").ends_with(&url_suffix)
        };
        self.names.iter().find(matches_repository).cloned().ok_or_else(|| {
            io::Error::other(format!(
                "your default repository {} has no remote; add one with `git remote add upstream \
                 URL`",
                one_line(repository, 200)
            ))
        })
    }

    /// Reads a setting, unless a worker could have added it in order to send its work elsewhere.
    fn trusted_setting(&self, key: &str) -> Option<&'a str> {
        let MergeTarget { config, main_checkout, .. } = self.target;
        let mut settings = config.0.iter().filter(|setting| setting.key == key);
        let trusted = settings.rfind(|setting| {
            setting.is_in_main_file(main_checkout) || !config.is_untrusted(setting, main_checkout)
        });
        trusted.map(|setting| setting.value.as_str())
    }
}
