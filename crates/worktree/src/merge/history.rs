//! Reads a worker's commits, and creates the person's from them.
//! Spec: §11 "Workers"

use std::io;

use crate::git::target::MergeTarget;
use crate::git::{GitRunner, config};

/// A commit of the worker's.
pub(crate) struct WorkerCommit {
    pub(crate) id: String,
    pub(crate) parents: Vec<String>,
    pub(crate) text: CommitText,
}

/// A commit's message and author.
#[derive(Clone, Debug)]
pub(crate) struct CommitText {
    pub(crate) message: String,
    /// The name, address and date. Without them the person is the author.
    pub(crate) author: Option<[String; 3]>,
}

/// A commit to create.
#[derive(Debug)]
pub(crate) struct PlannedCommit {
    pub(crate) text: CommitText,
    /// The tree that it was planned on.
    pub(crate) onto: String,
    pub(crate) tree: String,
}

/// Reads the commits that `range` selects for `rev-list`, oldest first.
pub(crate) fn read(git: &GitRunner<'_>, range: &[&str]) -> io::Result<Vec<WorkerCommit>> {
    read_selected(git, range, "")
}

/// Reads the commits that have one of `tips` and none of `excluded`, oldest first, and of many only
/// the newest `most`. Ids that the repository lacks are skipped.
pub(crate) fn read_between<'a, 'b>(
    git: &GitRunner<'_>,
    tips: impl IntoIterator<Item = &'a str>,
    excluded: impl IntoIterator<Item = &'b String>,
    most: Option<usize>,
) -> io::Result<Vec<WorkerCommit>> {
    let excluded = excluded.into_iter().map(|id| format!("^{id}\n"));
    let input: String = tips.into_iter().map(|tip| format!("{tip}\n")).chain(excluded).collect();
    let limit = most.map(|most| format!("--max-count={most}"));
    let range: Vec<_> =
        limit.as_deref().into_iter().chain(["--ignore-missing", "--stdin"]).collect();
    read_selected(&git.clone().offline(), &range, &input)
}

fn read_selected(
    git: &GitRunner<'_>,
    range: &[&str],
    input: &str,
) -> io::Result<Vec<WorkerCommit>> {
    let format = "--format=%H %P%x00%an%x00%ae%x00@%ad%x00%B%x00";
    let rev_list_args = [
        "rev-list",
        "--reverse",
        "--topo-order",
        "--no-commit-header",
        "--date=raw",
        "--encoding=UTF-8",
        format,
    ];
    let output = git.run_with_input(rev_list_args.iter().chain(range), input.as_bytes())?;
    let fields: Vec<_> = output.split_terminator('\0').map(str::to_owned).collect();

    let parse_commit = |fields: &[String]| {
        let [ids, name, address, date, message] = fields else { return None };
        let mut ids = ids.split_whitespace().map(str::to_owned);
        let text = CommitText {
            message: without_bookkeeping(message),
            author: Some([name, address, date].map(String::clone)),
        };
        Some(WorkerCommit { id: ids.next()?, parents: ids.collect(), text })
    };
    Ok(fields.chunks(5).filter_map(parse_commit).collect())
}

/// Removes the sentence with which earlier versions described their own commits.
fn without_bookkeeping(message: &str) -> String {
    let is_generated_body = |body: &str| {
        body == "The files left in a worker's worktree."
            || (body.starts_with("The files that worker ") && body.ends_with(" left uncommitted."))
    };
    match message.trim_end().split_once("\n\n") {
        Some((subject, body)) if is_generated_body(body) => format!("{subject}\n"),
        _ => message.to_owned(),
    }
}

impl CommitText {
    /// Makes git commit as this author.
    pub(crate) fn with_author<'a>(&self, git: &GitRunner<'a>) -> GitRunner<'a> {
        let names = ["GIT_AUTHOR_NAME", "GIT_AUTHOR_EMAIL", "GIT_AUTHOR_DATE"];
        let git = git.clone().with_setting("i18n.commitEncoding", "UTF-8");
        names
            .into_iter()
            .zip(self.author.iter().flatten())
            .fold(git, |git, (name, value)| git.with_variable(name, value))
    }
}

/// Creates the commits on top of `parent`, signed if the person signs theirs, and returns the last.
/// The first also gets the parent `merged`. No branch moves.
pub(crate) fn create_commits(
    target: &MergeTarget,
    parent: &str,
    commits: &[PlannedCommit],
    mut merged: Option<&str>,
) -> io::Result<String> {
    let should_sign =
        target.config.find("commit.gpgsign").is_some_and(|setting| config::is_true(&setting.value));
    let signing_flag = if should_sign { "-S" } else { "--no-gpg-sign" };
    // The signer may ask for a passphrase.
    let git = target.persons_git()?.with_identity().in_foreground();

    commits.iter().try_fold(parent.to_owned(), |parent, PlannedCommit { text, tree, .. }| {
        let message = format!("{}\n", text.message.trim());
        let parents = [parent.as_str()].into_iter().chain(merged.take()).flat_map(|id| ["-p", id]);
        let command = ["commit-tree", signing_flag, tree].into_iter().chain(parents);
        let id = text.with_author(&git).run_with_input(command, message.as_bytes())?;
        Ok(id.trim_end().to_owned())
    })
}
