//! Describes commits, and orders them by ancestry.
//! Spec: §11 "Answers"

use messaging_core::secrets;
use messaging_core::time::Ms;
use messaging_worktree::repository::{Repository, RepositoryError};

/// How many ids one command line of git gets. Windows allows 32,000 characters.
const IDS_PER_COMMAND: usize = 400;
const FORMAT: &str = "--format=%x00%H%x00%aN%x00%aE%x00%ae%x00%at%x00%ct%x00%P%x00%s%x00%b%x00";

/// A commit. Its author can be forged.
#[derive(Clone, Debug, Default)]
pub struct CommitSummary {
    /// Its full id.
    pub id: String,
    /// The author's name, after `.mailmap`.
    pub author: String,
    /// The author's email address, after `.mailmap`.
    pub email: String,
    /// That address as the commit has it.
    pub recorded_email: String,
    /// When it was first made.
    pub authored_at: Ms,
    /// The first line of its message, without secrets.
    pub subject: String,
    pub(crate) body: String,
    pub(crate) committed_at: Ms,
    pub(crate) parent: Option<String>,
}

impl CommitSummary {
    /// Returns its message after the first line, without secrets.
    #[must_use]
    pub fn explanation(&self) -> String {
        secrets::redact_with_addresses(self.body.trim())
    }

    /// Reads the commit with this name.
    pub fn read(repository: &Repository, name: &str) -> Result<Self, RepositoryError> {
        let found = Self::read_all(repository, &[&repository.resolve(name)?])?.pop();
        found.ok_or_else(|| RepositoryError::NoCommit {
            root: repository.root().to_owned(),
            name: name.to_owned(),
        })
    }

    /// Reads the commits with these full ids, in the same order.
    pub(crate) fn read_all(
        repository: &Repository,
        ids: &[&str],
    ) -> Result<Vec<Self>, RepositoryError> {
        let mut commits = Vec::new();
        for ids in ids.chunks(IDS_PER_COMMAND) {
            let flags = ["rev-list", "--no-walk=unsorted", "--encoding=UTF-8", FORMAT];
            let output = repository.run(&[&flags[..], ids, &["--"]].concat())?;
            let fields: Vec<_> = output.split('\0').collect();
            commits.extend(fields.chunks(10).filter_map(Self::parse));
        }
        Ok(commits)
    }

    fn parse(fields: &[&str]) -> Option<Self> {
        let &[_, id, author, email, recorded_email, authored, committed, parents, subject, body] =
            fields
        else {
            return None;
        };
        Some(Self {
            id: id.to_owned(),
            author: author.to_owned(),
            email: email.to_owned(),
            recorded_email: recorded_email.to_owned(),
            authored_at: parse_seconds(authored),
            subject: secrets::redact_with_addresses(subject),
            body: body.trim().to_owned(),
            committed_at: parse_seconds(committed),
            parent: parents.split_whitespace().next().map(str::to_owned),
        })
    }

    /// Returns the start of its id.
    #[must_use]
    pub fn short_id(&self) -> &str {
        self.id.get(..7).unwrap_or(&self.id)
    }

    /// Whether a shallow clone ends here, so that the commit seems to have written every line.
    pub(crate) fn is_cut_off(&self, repository: &Repository) -> bool {
        self.parent.is_none()
            && repository.run(&["cat-file", "commit", &self.id]).is_ok_and(|text| {
                text.lines().nth(1).is_some_and(|line| line.starts_with("parent "))
            })
    }
}

/// Orders ancestors of `tip` so that each comes before its own ancestors. A rebase gives many commits the same time.
pub(crate) fn newest_first(
    repository: &Repository,
    tip: &str,
    ids: &[&str],
) -> Result<Vec<String>, RepositoryError> {
    if ids.len() < 2 {
        return Ok(ids.iter().map(|id| (*id).to_owned()).collect());
    }

    // The walk can end at their common ancestor. Unrelated histories have none.
    let base = ids.chunks(IDS_PER_COMMAND).try_fold(tip.to_owned(), |base, ids| {
        repository.run(&[&["merge-base", "--octopus", &base], ids].concat()).ok()
    });
    let end = base.map_or(tip.to_owned(), |base| format!("^{base}^@"));
    let history = repository.run(&["rev-list", "--date-order", tip, &end, "--"])?;

    let wanted: std::collections::BTreeSet<_> = ids.iter().collect();
    Ok(history.lines().filter(|id| wanted.contains(id)).map(str::to_owned).collect())
}

/// Returns when the latest commit of a file, up to `tip`, was first made.
pub(crate) fn last_change_time(repository: &Repository, tip: &str, path: &str) -> Option<Ms> {
    let output = repository.run(&["rev-list", "-1", "--format=%at", tip, "--", path]).ok()?;
    output.lines().nth(1).map(parse_seconds)
}

/// Returns when a commit up to `tip` last added a text to a file, or removed it.
pub(crate) fn last_use_time(
    repository: &Repository,
    tip: &str,
    path: &str,
    text: &str,
) -> Option<Ms> {
    let flags = ["log", "-1", "--no-textconv", "--no-show-signature", "--no-notes", "--format=%at"];
    let output = repository.run(&[&flags[..], &[&format!("-S{text}"), tip, "--", path]].concat());
    output.ok()?.lines().next().map(parse_seconds)
}

fn parse_seconds(seconds: &str) -> Ms {
    Ms(seconds.parse::<u64>().unwrap_or_default().saturating_mul(1_000))
}
