//! Describes a planned push for the person.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;

use messaging_core::peer_text::one_line;
use messaging_core::secrets;

use crate::PushPlan;

/// A commit that will be pushed, without any credential. Escape its texts for a terminal.
#[derive(Clone, Debug)]
pub struct ShownCommit {
    /// Its whole message.
    pub message: String,
    /// Its author, unless that is the person.
    pub author: Option<String>,
}

impl PushPlan {
    /// Returns the number of new commits.
    #[must_use]
    pub const fn commit_count(&self) -> u64 {
        self.commits.steps.len() as u64
    }

    /// Lists the new commits, oldest first.
    #[must_use]
    pub fn shown_commits(&self) -> Vec<ShownCommit> {
        let person = self.commits.target.git().with_identity().run(["var", "GIT_AUTHOR_IDENT"]);
        let person = person.unwrap_or_default();
        let commits = self.commits.steps.iter().map(|step| {
            let author =
                step.text.author.as_ref().map(|[name, address, _]| format!("{name} <{address}>"));
            ShownCommit {
                message: secrets::redact(step.text.message.trim()),
                author: author
                    .filter(|author| !person.starts_with(author))
                    .map(|author| secrets::redact(&author)),
            }
        });
        commits.collect()
    }

    /// Lists the files that the new commits change, each after `A`, `M` or `D`, and safe for a terminal.
    /// A file that one commit adds and another deletes has two entries.
    #[must_use]
    pub fn shown_files(&self) -> Vec<String> {
        let mut files = BTreeSet::new();
        for change in &self.commits.changes {
            let status = match (change.old.is_absent(), change.new.is_absent()) {
                (true, _) => 'A',
                (_, true) => 'D',
                _ if files.contains(&(change.name(), 'A')) => continue,
                _ => 'M',
            };
            files.insert((change.name(), status));
        }
        let line = |(name, status): (String, char)| {
            one_line(&format!("{status} {}", secrets::redact(&name)), 4_096)
        };
        files.into_iter().map(line).collect()
    }

    /// Returns the subject of the branch's first commit, safe for a terminal.
    #[must_use]
    pub fn first_subject(&self) -> Option<String> {
        let pushed_subjects = self.record.done.as_ref().and_then(|done| {
            let rev_list_args = ["rev-list", "--first-parent", "--no-commit-header", "--format=%s"];
            let range = [done.commit.as_str(), "--not", &done.onto];
            self.commits.target.git().run(rev_list_args.into_iter().chain(range)).ok()
        });
        let planned_subject = || self.commits.steps.first()?.text.message.trim().lines().next();
        let subject = pushed_subjects
            .as_ref()
            .and_then(|subjects| subjects.lines().last())
            .or_else(planned_subject)?;
        Some(one_line(&secrets::redact(subject), 200))
    }
}
