//! Finds what a person should know before a worker's commits are published.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;
use std::io;

use crate::changes::GitFileChange;
use crate::history::{self, CommitText};
use crate::{BRANCH_PREFIX, MergePlan, warnings};

/// The files and folders that tell a forge or a CI service what to run.
const CI_FILES: [&str; 17] = [
    ".buildkite",
    ".circleci",
    ".cirrus.yml",
    ".drone.yml",
    ".forgejo",
    ".gitea",
    ".github/actions",
    ".github/workflows",
    ".gitlab-ci.yml",
    ".gitlab/ci",
    ".semaphore",
    ".travis.yml",
    ".woodpecker",
    ".woodpecker.yml",
    "azure-pipelines.yml",
    "bitbucket-pipelines.yml",
    "Jenkinsfile",
];
/// The files that choose what a push runs, and where Git LFS sends its objects.
const PUSH_FILES: [&str; 2] = ["pre-push", ".lfsconfig"];

impl MergePlan {
    pub(crate) fn find_push_warnings(&mut self) -> io::Result<()> {
        let names = BTreeSet::from_iter(self.changes.iter().map(GitFileChange::name));
        let among = |files: &[&str]| {
            let files = Vec::from_iter(files.iter().map(|&file| file.to_owned()));
            BTreeSet::from_iter(
                names.iter().filter(|name| warnings::is_setting(name, &files)).cloned(),
            )
        };
        self.warnings
            .extend(warnings::sentence("The work changes what your CI runs:", &among(&CI_FILES)));
        let scripts = among(&PUSH_FILES).into_iter().chain(self.changed_scripts.drain(..));
        self.changed_scripts = BTreeSet::from_iter(scripts).into_iter().collect();

        if let Some(warning) = warnings::sentence(
            "The work has copies of your unpushed commits:",
            &self.copied_commits()?,
        ) {
            self.private_content = Some("your unpushed commits");
            self.warnings.push(warning);
        }
        if self.moves_submodule {
            self.warnings
                .push("The work moves a submodule, whose commits are not pushed.".to_owned());
        }
        let outside = self.outside.iter().cloned().collect();
        self.warnings.extend(warnings::sentence("No commit has the changes to", &outside));
        Ok(())
    }

    /// Names the person's unpushed commits that a rebase or a merge has brought among the worker's own.
    fn copied_commits(&self) -> io::Result<BTreeSet<String>> {
        let git = self.target.git();
        let excluded =
            [format!("--exclude={BRANCH_PREFIX}*"), format!("--exclude={}", self.branch)];
        let base = &self.claimed.origin.base;
        let range = [
            "--max-count=10000",
            "--ignore-missing",
            base,
            &excluded[0],
            &excluded[1],
            "--branches",
            "--not",
            "--remotes",
            "--",
        ];
        let key = |text: &CommitText| (text.author.clone(), text.message.trim().to_owned());
        let unpushed = BTreeSet::from_iter(
            history::read(&git, &range)?.iter().map(|commit| key(&commit.text)),
        );

        let own = history::read(&git, &self.range())?;
        let copies = own.iter().filter(|commit| unpushed.contains(&key(&commit.text)));
        Ok(copies
            .map(|commit| commit.text.message.lines().next().unwrap_or_default().to_owned())
            .collect())
    }
}
