//! Decides whether a `git commit` of an agent made a certain commit.
//! Spec: §11 "Answers"

use super::WorkStep;
use crate::checkouts::FolderRelation;
use crate::code_text::is_distinctive;
use crate::commit::CommitSummary;
use crate::records::CommandRun;

/// How far the command may be from the commit's author date.
const SUBJECT_SLACK_MS: u64 = 5 * 60_000;
/// Git's times have whole seconds.
const SECOND_MS: u64 = 1_000;
/// How many subjects of a squash are looked for.
const MAX_SUBJECTS: usize = 250;

/// Why a command seems to have made a commit. The greatest is the surest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CommitClaim {
    /// The commit is a squash that lists the command's subject.
    SquashedSubject,
    Subject,
    Id,
}

impl CommitClaim {
    pub(super) fn of(
        run: &CommandRun,
        folder: FolderRelation,
        step: WorkStep,
        commit: &CommitSummary,
    ) -> Option<Self> {
        let ran_near =
            |time, slack| step.started_at.minus(slack) <= time && time <= step.at.plus(slack);
        // Git prints `[main 3f2a9c1] Subject`. Any other line with the id may be from a `git log` of older commits.
        let has_id = run.output.match_indices(commit.short_id()).any(|(start, _)| {
            let after_id =
                run.output[start..].trim_start_matches(|digit: char| digit.is_ascii_hexdigit());
            after_id.starts_with(']') || ran_near(commit.committed_at, SECOND_MS)
        });
        if has_id {
            return Some(Self::Id);
        }
        if folder == FolderRelation::Unrelated || run.exit_status.is_some_and(|status| status != 0)
        {
            return None;
        }

        let command = std::cell::LazyCell::new(|| alphanumeric(&run.text));
        let subject = alphanumeric(without_request_number(&commit.subject));
        let is_specific = folder == FolderRelation::Inside || is_distinctive(&subject);
        if is_specific
            && !subject.is_empty()
            && ran_near(commit.authored_at, SUBJECT_SLACK_MS)
            && command.contains(&subject)
        {
            return Some(Self::Subject);
        }

        let mut subjects = squashed_subjects(commit).take(MAX_SUBJECTS).map(alphanumeric);
        subjects
            .any(|subject| is_distinctive(&subject) && command.contains(&subject))
            .then_some(Self::SquashedSubject)
    }
}

/// Lists the subjects that a forge or `git merge --squash` has put into a commit's message.
fn squashed_subjects(commit: &CommitSummary) -> impl Iterator<Item = &str> {
    let own =
        Some(without_request_number(&commit.subject)).filter(|subject| *subject != commit.subject);
    let is_local =
        format!("{}{}", commit.subject, commit.body).contains("Squashed commit of the following");
    let listed = commit
        .body
        .lines()
        .filter_map(move |line| line.strip_prefix(if is_local { "    " } else { "* " }));
    own.into_iter().chain(listed)
}

/// Removes the ` (#12)` with which a forge ends the subject of a squash.
fn without_request_number(subject: &str) -> &str {
    subject
        .rsplit_once(" (#")
        .filter(|(_, number)| number.ends_with(')'))
        .map_or(subject, |(start, _)| start)
}

/// A shell's quotes and escapes are no part of a subject.
fn alphanumeric(text: &str) -> String {
    text.chars().filter(|character| character.is_alphanumeric()).collect()
}
