//! Prepares a conflict in the worktree, so that editing files is enough to resolve it.
//! Spec: §11 "Workers"

use std::path::Path;
use std::{fs, io};

use messaging_core::peer_text::one_line;
use messaging_runtime::files;

use crate::git::Git;
use crate::journal::Journal;
use crate::target::Target;
use crate::{Claimed, Worktree, conflicts, merge, trial};

impl Worktree {
    /// Merges the person's branch into the worktree, and returns the instruction for the worker. A
    /// conflict that is already open there comes first. The next snapshot completes the merge.
    ///
    /// Errors: the worktree is in use, or git's message.
    pub fn start_resolving(&self, cwd: &Path) -> io::Result<String> {
        let target = Target::at(self.target(cwd), &self.all)?;
        Journal::recover(&target)?;
        let (into, theirs) = target.head()?;
        let mut claimed = self.claim()?;
        // Use the same merge drivers as the trial merge.
        let drivers = target.programs.iter().filter(|(key, _)| key.starts_with("merge."));
        claimed.origin.programs.extend(drivers.map(|(key, value)| (key.clone(), value.clone())));
        let git = self.git(&claimed.origin, None)?;

        let mut names = trial::unmerged(&git)?;
        if let Some(command) = conflicts::unfinished(&self.git_dir()) {
            names.extend(claimed.leave(&git, command)?);
        } else if conflicts::check_resolved(&git, &self.git_dir(), &Default::default()).is_ok() {
            names.clear();
        }
        if names.is_empty() {
            names = claimed.merge_in(&git, &target, theirs)?;
        }

        names.sort();
        names.dedup();
        let progress = &mut claimed.origin.progress;
        let has_markers = |name: &String| conflicts::has_markers(&self.path.join(name));
        for name in &names {
            progress.handed_back.entry(name.clone()).or_insert_with(|| has_markers(name));
        }
        self.record(progress)?;
        let is_ours = progress.resolving.is_some();

        let (marked, unmarked): (Vec<_>, Vec<_>) = names.into_iter().partition(has_markers);
        Ok(instruction(&into, is_ours, &marked, &unmarked))
    }
}

impl Claimed {
    /// Starts a merge of the person's commit, and returns the files that conflict or have markers.
    fn merge_in(
        &mut self,
        git: &Git<'_>,
        target: &Target,
        theirs: String,
    ) -> io::Result<Vec<String>> {
        self.commit_left_over()?;
        let tip = git.run(["rev-parse", "--verify", "HEAD"])?;
        let start = self.origin.start(&target.git(), &tip).ok_or_else(merge::unrelated)?;
        let mut names = conflicts::with_added_markers(git, &start, &tip)?;
        if start != theirs {
            names.extend(self.open_merge(git, &start, &theirs)?);
            self.origin.progress.resolving = Some(theirs);
        }
        Ok(names)
    }

    fn open_merge(&self, git: &Git<'_>, start: &str, theirs: &str) -> io::Result<Vec<String>> {
        git.run(["update-index", "-q", "--refresh"])?;
        let names = trial::merge(git, start, "HEAD", theirs)?;
        files::replace(
            &self.worktree.git_dir().join("MERGE_HEAD"),
            format!("{theirs}\n").as_bytes(),
        )?;
        Ok(names)
    }

    /// Ends an unfinished command and keeps the files as they are. The commits that a rebase had not
    /// reached become a merge, whose conflicts are returned.
    fn leave(&self, git: &Git<'_>, command: &str) -> io::Result<Vec<String>> {
        let git_dir = self.worktree.git_dir();
        let read = |folder| fs::read_to_string(git_dir.join(folder).join("orig-head")).ok();
        let rebased = read("rebase-merge").or_else(|| read("rebase-apply"));
        let mut names = Vec::new();

        if let Some(rebased) = rebased.and_then(|it| git.resolve(it.trim())) {
            let reached =
                git.resolve("REBASE_HEAD").unwrap_or_else(|| git.fork_point("HEAD", &rebased));
            let tree = self.worktree.snapshot(git, &self.origin)?.tree;
            let commit = git.commit(&tree, &["HEAD"], "")?;
            git.run(["update-ref", "--no-deref", "HEAD", &commit])?;
            git.run(["read-tree", "--reset", &commit])?;
            names = self.open_merge(git, &reached, &rebased)?;
        }
        git.clone().with_identity().run([command, "--quit"])?;
        Ok(names)
    }
}

/// `is_ours` says that we began the merge, and so know its sides.
fn instruction(into: &str, is_ours: bool, marked: &[String], unmarked: &[String]) -> String {
    let mut text = format!("Make your work ready to merge into {}.", one_line(into, 256));
    for (names, task) in [
        (
            marked,
            "Resolve the conflicts in these files, keeping what both sides meant, and remove every conflict marker",
        ),
        (
            unmarked,
            "These files conflict without markers, such as binary or deleted files. Keep, replace or delete each, and report your choice",
        ),
    ] {
        if !names.is_empty() {
            text.push_str(&format!(" {task}: {}.", one_line(&names.join(", "), 4_000)));
        }
    }
    if is_ours {
        text += " HEAD is your side, and MERGE_HEAD the other: `git log -p HEAD..MERGE_HEAD` shows its reasons.";
    }
    if is_ours && !unmarked.is_empty() {
        text += " A file without markers has your version, or the other if you deleted it.";
    }
    text + " Then test the result if you can. Do not stage, commit, merge or rebase, because the merge is completed when you finish."
}
