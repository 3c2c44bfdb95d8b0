//! Describes a planned push for the person, and reads its repository's template for requests.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;

use messaging_core::peer_text::one_line;
use messaging_core::{input, secrets};

use crate::PushPlan;

/// The largest template that is used.
const TEMPLATE_BYTES: usize = 30_000;
/// The folders in which GitHub looks for a template, in its order.
const GITHUB_FOLDERS: [&str; 3] = [".github/", "", "docs/"];
const GITLAB_FOLDER: &str = ".gitlab/merge_request_templates/";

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

    /// Reads the default template for requests from the base branch, where the worker cannot have changed it.
    #[must_use]
    pub fn request_template(&self, is_gitlab: bool) -> Option<String> {
        let git = self.commits.target.git();
        let (folders, stem) = match is_gitlab {
            true => (&[GITLAB_FOLDER][..], "default"),
            false => (&GITHUB_FOLDERS[..], "pull_request_template"),
        };
        let template_in = |folder: &&str| {
            let entries =
                git.list(["ls-tree", "-z", &format!("{}:{folder}", self.base_tip)]).ok()?;
            // The modes of regular files. A link's text is only its target.
            let files = entries.iter().filter(|entry| entry.starts_with("100"));
            let (head, _) =
                files.filter_map(|entry| entry.split_once('\t')).find(|(_, name)| {
                    let name = name.to_lowercase().replace('-', "_");
                    name.strip_prefix(stem)
                        .is_some_and(|ending| ["", ".md", ".txt"].contains(&ending))
                })?;
            git.run_for_bytes(["cat-file", "blob", head.rsplit(' ').next()?], &[]).ok()
        };

        let bytes =
            folders.iter().find_map(template_in).filter(|bytes| bytes.len() <= TEMPLATE_BYTES)?;
        let text = input::text(&bytes).ok()?.replace("\r\n", "\n");
        // Like `gh`, leave out the front matter.
        let body = text.strip_prefix("---\n").and_then(|rest| rest.split_once("\n---\n"));
        Some(body.map_or(&*text, |(_, body)| body).trim_matches('\n').to_owned())
    }
}
