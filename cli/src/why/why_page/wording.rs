//! Says what ties a conversation to a change, or why there is none.
//! Spec: §11 "Answers"

use messaging_actions::wording::count_with_noun;
use messaging_core::peer_text::one_line;
use messaging_core::time::Ms;
use messaging_transcripts::{
    ChangeStory, FoundConversation, HistoryLimit, MatchBasis, MissingCause,
};

use super::PageStyle;
use crate::terminal::render::path::display_path;

const UNITS: [(u64, &str); 3] = [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute")];

pub(super) fn evidence(
    story: &ChangeStory,
    found: &FoundConversation,
    style: &PageStyle,
) -> String {
    let harness = found.saved.settings.harness.table_entry().title();
    let day = style.clock.format_recent_date(found.at, style.screen.now);
    let change = story.change.as_ref();
    let lines = change.and_then(|change| change.lines.as_ref());
    let is_exact = lines.is_none_or(|lines| !lines.is_filtered);
    // After an amend or a rebase, the edit can be later than the commit's date.
    let when = match change.and_then(|change| change.commit.as_ref()) {
        Some(commit) if is_exact && found.at <= commit.authored_at.plus(1_000) => {
            format!(", {} before the commit", describe_span(commit.authored_at.since(found.at)))
        }
        _ => format!(" on {day}"),
    };

    let verb = if lines.is_some_and(|lines| lines.are_removed) { "removed" } else { "wrote" };
    let object = match lines.map_or(0, |lines| lines.lines.len()) {
        1 => "this line",
        _ if found.has_every_line => "these lines",
        _ => "some of these lines",
    };
    let mut sentence = match found.basis {
        MatchBasis::Line => format!("{harness} {verb} {object}{when}."),
        MatchBasis::Commit => {
            format!("{harness} wrote much of this commit{}.", when.replace("the commit", "it"))
        }
        MatchBasis::Committed => format!("{harness} committed this. It may not have written it."),
        MatchBasis::Words => format!(
            "This is only a guess: your {harness} conversation of {day} has some of the same words."
        ),
        MatchBasis::Window => format!(
            "This is only a guess: your {harness} conversation of {day} is the one that was asked."
        ),
    };
    if found.is_from_other_project {
        let folder = one_line(&display_path(&found.saved.folder), 120);
        sentence += &format!(" That conversation began in another project, {folder}.");
    }
    sentence
}

pub(super) fn nothing_found(story: &ChangeStory, is_own: bool, now: Ms) -> String {
    let name = one_line(&story.repository.name(), 60);
    let saved = count_with_noun(story.conversation_count as u64, "saved conversation");
    if story.change.is_none() {
        return format!(
            "Nothing found in your {saved} of Claude Code and Codex in {name} on this computer."
        );
    }

    let cause = match story.missing_cause(now) {
        _ if !is_own => ". The commit is somebody else's, so they may have one.".to_owned(),
        MissingCause::Deleted => ", unless it has been deleted. Claude Code does that after 30 days, unless `messaging keep-history` raises its setting cleanupPeriodDays.".to_owned(),
        MissingCause::NoConversations => ". Neither Claude Code nor Codex has saved one for this repository on this computer.".to_owned(),
        MissingCause::MadeElsewhere => format!(". It was probably written by hand, on another computer or with another tool. This repository has {saved}."),
    };
    format!("Nothing found. No conversation on this computer wrote this{cause}")
}

pub(crate) fn history_limit(limit: &HistoryLimit) -> String {
    match limit {
        HistoryLimit::IgnoreListUnused => "Git refused the list of revisions to ignore, so it was not used. A list such as .git-blame-ignore-revs needs whole ids.".to_owned(),
        HistoryLimit::MissingObjects => "This clone lacks some older files, so a line that was moved or removed may be missed.".to_owned(),
        HistoryLimit::Shallow => "Some lines are older than this shallow clone. `git fetch --unshallow` gets their history.".to_owned(),
        HistoryLimit::Filtered(name) => format!("Git stores this file through the filter {}, so its lines cannot be traced. The commit is the file's latest, and may not have written this line.", one_line(name, 40)),
    }
}

fn describe_span(ms: u64) -> String {
    let unit = UNITS.iter().find(|(length, _)| ms >= *length);
    unit.map_or("just".to_owned(), |(length, name)| count_with_noun(ms / length, name))
}
