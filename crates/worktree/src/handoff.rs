//! Moves a checkout's unpushed commits and uncommitted files to another computer, as one git bundle.
//! Spec: §11 "Handoffs"
//!
//! The bundle's only reference is `HEAD`. Its commit, the *snapshot*, has the uncommitted files, and its parent is the
//! sender's last commit.

pub(crate) mod incoming;
pub(crate) mod outgoing;

use std::io::{self, Read as _};

use crate::git::GitRunner;
use crate::git::changes::{self, GitFileChange};
use crate::merge::history::WorkerCommit;

/// How much of the patches is shown. The rest is named.
const PATCH_BYTES: u64 = 8 << 20;

/// What a bundle holds. Its texts are untrusted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BundleContents {
    /// The subject of each commit, starting with the oldest.
    pub subjects: Vec<String>,
    /// The files with uncommitted changes.
    pub uncommitted: Vec<String>,
}

/// The commits of a bundle.
struct BundledCommits {
    /// The sender's last commit.
    head: String,
    snapshot: String,
    /// The commits that the receiver needs to have already.
    bases: Vec<String>,
}

impl BundledCommits {
    /// `commits` may include the snapshot.
    fn describe(
        &self,
        git: &GitRunner<'_>,
        commits: &[WorkerCommit],
    ) -> io::Result<BundleContents> {
        let committed = commits.iter().filter(|commit| commit.id != self.snapshot);
        let subject =
            |commit: &WorkerCommit| commit.text.message.lines().next().unwrap_or_default().into();
        let uncommitted = changes::between(git, &self.head, &self.snapshot)?;
        Ok(BundleContents {
            subjects: committed.map(subject).collect(),
            uncommitted: uncommitted.iter().map(GitFileChange::name).collect(),
        })
    }

    /// Returns each commit with its patch, without running a program of the person's settings.
    fn patches(&self, git: &GitRunner<'_>) -> io::Result<String> {
        let options = "log --reverse --stat --patch --cc --no-color --no-ext-diff --no-textconv \
                       --no-show-signature --no-notes --format=medium";
        let range = [&self.snapshot, "--not"].into_iter().chain(self.bases.iter().map(|id| &**id));
        let mut text = Vec::new();
        let result = git.stream(options.split(' ').chain(range).chain(["--"]), |output| {
            output.take(PATCH_BYTES).read_to_end(&mut text)
        });
        if text.len() as u64 == PATCH_BYTES {
            text.extend(b"\n[The patches go on, but only their first 8 MB are shown.]\n");
        } else {
            result?;
        }
        Ok(String::from_utf8_lossy(&text).into_owned())
    }
}
