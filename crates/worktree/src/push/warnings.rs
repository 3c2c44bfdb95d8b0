//! Finds what a person should know before a worker's commits are published.
//! Spec: §11 "Workers"

use std::collections::BTreeSet;

use crate::MergePlan;
use crate::git::changes::GitFileChange;
use crate::merge::warnings;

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
    pub(crate) fn find_push_warnings(&mut self) {
        let names: BTreeSet<_> = self.changes.iter().map(GitFileChange::name).collect();
        let changed_among = |files: &[&str]| {
            let files: Vec<_> = files.iter().map(|&file| file.to_owned()).collect();
            names
                .iter()
                .filter(|name| warnings::is_settings_path(name, &files))
                .cloned()
                .collect::<BTreeSet<_>>()
        };
        self.warnings.extend(warnings::sentence_with_names(
            "The work changes what your CI runs:",
            &changed_among(&CI_FILES),
        ));
        let scripts = changed_among(&PUSH_FILES).into_iter().chain(self.changed_scripts.drain(..));
        self.changed_scripts = scripts.into_iter().collect::<BTreeSet<_>>().into_iter().collect();

        if self.moves_submodule {
            self.warnings
                .push("The work moves a submodule, whose commits are not pushed.".to_owned());
        }
        let omitted_paths = self.outside.iter().cloned().collect();
        self.warnings
            .extend(warnings::sentence_with_names("No commit has the changes to", &omitted_paths));
    }
}
