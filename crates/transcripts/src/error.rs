//! The reasons why a place has no history to show, and what to type instead.
//! Spec: §11 "Answers"

use messaging_runtime::files::PathError;
use messaging_worktree::abbreviate_list;
use messaging_worktree::repository::RepositoryError;

const EXAMPLES: &str = "type a line, a file or a commit, as in `messaging why src/price.py:42`.";

/// Why a place cannot be read. Its text may repeat what the person typed.
#[derive(Debug, thiserror::Error)]
pub enum PlaceError {
    /// The place is empty.
    #[error("the place is empty")]
    Empty,
    /// No file and no commit has this name.
    #[error("there is no file or commit \"{0}\" in this repository")]
    Unknown(String),
    /// The file is gone.
    #[error("{path} was deleted")]
    Deleted {
        /// Its path.
        path: String,
        /// The start of the id of the commit that deleted it.
        commit: String,
    },
    /// A link to a branch names a repository that is none of this one's remotes.
    #[error("the link is to another repository than this one")]
    OtherRepository,
    /// The end of several paths is this name.
    #[error("several files are called {name}: {}", abbreviate_list(paths))]
    Ambiguous {
        /// The name, as it was typed.
        name: String,
        /// The paths, from the repository's root.
        paths: Vec<String>,
    },
    /// What follows a file's name is not a number.
    #[error("\"{typed}\" is not a line number")]
    NotALine {
        /// The file.
        path: String,
        /// The text after its name.
        typed: String,
    },
    /// The file lacks these lines.
    #[error("there is no {place}: the file's lines go from 1 to {count}")]
    OutOfRange {
        /// The lines that were asked for.
        place: crate::LineRange,
        /// How many the file has.
        count: usize,
    },
    /// The path is a folder or a special file, or the file is empty, binary or too large.
    #[error("{path} is {problem}")]
    NotText {
        /// The path.
        path: String,
        /// What it is instead, such as "empty".
        problem: &'static str,
    },
    /// A link has none of the forms that name a commit, a comparison or a file.
    #[error("the link has an unknown form: it names no commit, comparison or file")]
    UnknownLink,
    /// A link names a file that its commit lacks.
    #[error("the commit {commit} has no file {path}")]
    NotInCommit {
        /// The path in the link.
        path: String,
        /// The start of the commit's id.
        commit: String,
    },
    /// The repository lacks the commit or the file of a link or a range.
    #[error("this repository has no {0}")]
    NotFetched(String),
    /// A range such as `main..HEAD` has no commit.
    #[error("{0} has no commits")]
    EmptyRange(String),
    /// A shallow clone lacks the commit that wrote the lines.
    #[error("this shallow clone cannot tell who wrote {0}")]
    Shallow(String),
    /// A partial clone lacks the older versions of this file.
    #[error("this partial clone has not downloaded the history of {0}")]
    Partial(String),
    /// A filter cannot be switched off.
    #[error("this repository has a filter whose name is not UTF-8, which git would run")]
    FilterName,
    /// Git or a file failed.
    #[error(transparent)]
    Repository(#[from] RepositoryError),
}

impl PlaceError {
    /// Says what to type instead.
    #[must_use]
    pub fn remedy(&self) -> String {
        let quoted = messaging_runtime::program::quoted;
        match self {
            Self::Unknown(typed) if typed.contains(' ') && !typed.contains('/') => {
                "put the place first, as in `messaging why src/price.py:42 \"Why no cache?\"`. For a question without a line, use `messaging ask`.".to_owned()
            }
            Self::Deleted { commit, .. } => format!("run `messaging why {commit}`, which is the commit that deleted it."),
            Self::OtherRepository => "run the command in a clone that has that repository as a remote, or type FILE:LINE.".to_owned(),
            Self::Empty | Self::Unknown(_) => EXAMPLES.to_owned(),
            Self::Ambiguous { .. } => "type the whole path of one of them.".to_owned(),
            Self::NotALine { path, .. } => {
                format!("type {path}:42 for a line, {path}:40-48 for several, or only {path}.")
            }
            Self::OutOfRange { place, count } if place.first > place.last => {
                let first = place.last.clamp(1, *count);
                let last = place.first.min(*count);
                format!("put the smaller number first, as in {}:{first}-{last}.", place.path)
            }
            Self::OutOfRange { place, count } => {
                format!("type one of those, as in {}:{count}, or only {0}.", place.path)
            }
            Self::NotText { path, .. } => format!(
                "name a text file, or one of the commits that `git log --oneline -- {}` lists.",
                quoted(path)
            ),
            Self::UnknownLink => {
                "copy the link of a commit or the permalink of a line, or type FILE:LINE."
                    .to_owned()
            }
            Self::NotInCommit { .. } => "copy the whole link again, or type FILE:LINE.".to_owned(),
            Self::NotFetched(_) => {
                "run `git fetch` in its repository, and then this command there.".to_owned()
            }
            Self::EmptyRange(_) => "name an older commit, and then a newer one, as in main..HEAD.".to_owned(),
            Self::Shallow(_) => "run `git fetch --unshallow`, and then this command.".to_owned(),
            Self::Partial(path) => {
                format!("run `git blame {}` once, which downloads it.", quoted(path))
            }
            Self::FilterName => "remove that filter from .git/config.".to_owned(),
            Self::Repository(RepositoryError::NotInRepository(_)) => {
                "run the command in a git repository, or type the path of a file in one.".to_owned()
            }
            Self::Repository(RepositoryError::NoCommit { .. }) => {
                "type a commit that `git log --oneline` lists.".to_owned()
            }
            Self::Repository(RepositoryError::NoProgram { .. }) => "install git.".to_owned(),
            Self::Repository(RepositoryError::Git { .. } | RepositoryError::Io(_)) => {
                "check that `git status` and `git log` work there.".to_owned()
            }
        }
    }
}

impl From<PathError> for PlaceError {
    fn from(error: PathError) -> Self {
        Self::Repository(error.into())
    }
}
