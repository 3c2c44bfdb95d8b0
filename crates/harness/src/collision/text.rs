//! Formats collision messages for the model.
//! Spec: §11 "Collisions"

use std::path::Path;

use messaging_core::peer_text::{FenceKind, fence, one_line};
use messaging_core::random::Random;
use messaging_core::time::Ms;
use messaging_ipc::shapes::{Action, Collision};

use crate::workspace::GitCheckoutInfo;

/// Writes the reason for refusing a call.
pub(crate) fn refusal(collisions: &[Collision], now: Ms, rng: &mut impl Random) -> String {
    let lines: Vec<_> =
        collisions.iter().map(|collision| describe_collision(collision, now, rng)).collect();
    let has_git =
        collisions.iter().any(|collision| matches!(collision.change.action, Action::Git { .. }));
    let advice = if has_git {
        "Name only your own files in the command, or ask that agent first."
    } else {
        "Read the file again and keep those changes, or ask that agent first."
    };
    format!(
        "{}\nNothing was run. {advice} This is refused only once: if you repeat the call, it goes through.",
        lines.join("\n")
    )
}

/// Describes one collision, either to the agent that caused it or to the agent whose work is at
/// risk.
pub(crate) fn describe_collision(collision: &Collision, now: Ms, rng: &mut impl Random) -> String {
    let Collision { by, change, edits, total, is_refused, is_for_owner } = collision;
    let Some(newest) = edits.first() else { return String::new() };
    let other_agent = format!("me/{}", if *is_for_owner { by } else { &newest.agent });

    let mut name = |text: String| fence(&text, &other_agent, FenceKind::Name, rng);
    let paths: Vec<_> = edits
        .iter()
        .map(|edit| one_line(&edit.file.path.as_str().replace('\n', "\\n"), 200))
        .collect();
    let files = match total.saturating_sub(paths.len() as u64) {
        0 => name(paths.join(", ")),
        more => format!("{} and {more} more", name(paths.join(", "))),
    };

    if *is_for_owner {
        let action = match change.action {
            Action::Edit { .. } => "edit".to_owned(),
            Action::Git { command } => format!("run `git {}` over", command.as_str()),
        };
        let outcome_phrase =
            if *is_refused { "was warned, and may still" } else { "went ahead to" };
        return format!(
            "Messaging: agent {other_agent} {outcome_phrase} {action} your uncommitted work in {files}. Read again before you edit."
        );
    }

    let age = format_age(now.0.saturating_sub(newest.at.0));
    if newest.file.worktree != change.worktree {
        let checkout = GitCheckoutInfo::containing(Path::new(newest.file.worktree.as_str()));
        let branch = checkout
            .as_ref()
            .and_then(GitCheckoutInfo::branch)
            .map(|branch| format!(" on branch {}", name(one_line(branch, 200))));
        let branch = branch.unwrap_or_default();
        return format!(
            "Messaging: agent {other_agent} is also changing {files} in another worktree{branch}, last {age} ago."
        );
    }

    let risk = match change.action {
        Action::Edit { .. } => String::new(),
        Action::Git { command } => format!(" `git {}` can take or discard it.", command.as_str()),
    };
    format!(
        "Messaging: agent {other_agent} has uncommitted work in {files}, last edited {age} ago.{risk}"
    )
}

fn format_age(ms: u64) -> String {
    match ms / 1_000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    }
}
