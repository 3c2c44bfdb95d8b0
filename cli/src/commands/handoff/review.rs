//! Shows the person their own handoff, and asks whether it leaves.
//! Spec: §11 "Handoffs"

use std::path::{Path, PathBuf};

use messaging_worktree::abbreviate_list;

use crate::context::CliContext;
use crate::error::CliError;
use crate::handoff::preview::HandoffPreview;
use crate::handoff::sending::PreparedHandoff;
use crate::mail::answering::input::{UNKNOWN_KEY, advise_scrolling, ask_menu};
use crate::teams::own_name;
use crate::terminal::render::question::render_section;
use crate::terminal::render::safe_line;
use crate::terminal::screen::OutputSettings;

pub(super) enum HandoffChoice {
    Send,
    Cancel,
    /// The uncommitted changes of these files stay behind.
    Leave(Vec<PathBuf>),
}

fn preview<'a>(prepared: &'a PreparedHandoff, note: &'a str) -> HandoffPreview<'a> {
    HandoffPreview { manifest: &prepared.manifest, note, contents: &prepared.work.contents }
}

/// Renders all but the conversation.
pub(super) fn render(prepared: &PreparedHandoff, note: &str, recipient: &str) -> String {
    let mut text = preview(prepared, note).render_for_sender(recipient, &prepared.files);
    text += &render_closed_folders(prepared);
    for finding in &prepared.findings {
        text += &render_section(&OutputSettings::for_questions(), "Warning:", &finding.sentence);
    }
    text
}

/// Names the folders that stay behind. The recipient does not learn their names.
pub(super) fn render_closed_folders(prepared: &PreparedHandoff) -> String {
    let folders = prepared.work.closed_folders.iter();
    let rows: String = folders.map(|folder| safe_line(&folder.to_string_lossy()) + "/\n").collect();
    if rows.is_empty() {
        return rows;
    }
    let heading = "Left behind, because it does not belong to this team:";
    render_section(&OutputSettings::for_questions(), heading, &rows)
}

/// Names the files that the person leaves behind. The recipient learns only the names that the note or the conversation has.
fn render_left_files(prepared: &PreparedHandoff, note: &str, left_files: &[PathBuf]) -> String {
    let dialogue = prepared.manifest.dialogue.as_ref().map(|dialogue| dialogue.to_text("You"));
    let said = dialogue.unwrap_or_default() + note;
    let (named, unnamed): (Vec<_>, Vec<_>) = left_files.iter().partition(|path| {
        path.file_name().is_some_and(|name| said.contains(&*name.to_string_lossy()))
    });
    let section = |heading, paths: Vec<&PathBuf>| {
        let names: Vec<_> = paths.iter().map(|path| safe_line(&path.to_string_lossy())).collect();
        let settings = OutputSettings::for_questions();
        if names.is_empty() {
            String::new()
        } else {
            render_section(&settings, heading, &abbreviate_list(&names))
        }
    };
    section("Left behind by you, and not named to the recipient:", unnamed)
        + &section("Left behind by you, but the conversation or your note names them:", named)
}

/// Shows what would leave, with the conversation the first time, until the person chooses.
pub(super) async fn ask(
    context: &CliContext,
    prepared: &PreparedHandoff,
    note: &str,
    recipient: &str,
    left_files: &[PathBuf],
) -> Result<HandoffChoice, CliError> {
    let PreparedHandoff { work, files, findings, .. } = prepared;
    let preview = preview(prepared, note);
    let mut text = if left_files.is_empty() { preview.render_dialogue() } else { String::new() };
    text += &render(prepared, note, recipient);
    text += &render_left_files(prepared, note, left_files);
    context.print_to_stderr(&text);
    advise_scrolling(context, text.lines().count());

    let uncommitted: Vec<_> =
        files.iter().filter(|file| file.is_uncommitted).map(|file| file.path.as_path()).collect();
    let has_warning = !findings.is_empty() || files.iter().any(|file| file.has_removed_password);
    let send = if has_warning { "send anyway" } else { "send" };
    let leave = if uncommitted.is_empty() { "" } else { "[l] leave files behind   " };
    let team = own_name(context).map(|team| format!(" in the team {team}")).unwrap_or_default();
    let menu = format!(
        "Hand this over to {recipient}{team}?\n[s] {send}   {leave}[m] read all of it   [n] cancel"
    );
    loop {
        match ask_menu(&menu).await?.unwrap_or_default().to_ascii_lowercase().as_str() {
            "s" | "send" => return Ok(HandoffChoice::Send),
            "l" if !uncommitted.is_empty() => {
                let question =
                    "Which uncommitted files? Type numbers or paths, such as 1 3-5 notes/";
                let typed = ask_menu(question).await?.unwrap_or_default();
                match select(&uncommitted, &typed) {
                    Ok(paths) if paths.is_empty() => {}
                    Ok(paths) => return Ok(HandoffChoice::Leave(paths)),
                    Err(word) => context.print_to_stderr(&format!(
                        "\"{}\" is not an uncommitted file, so no file was left behind.\n",
                        safe_line(word)
                    )),
                }
            }
            "m" => preview.page(context, "You", work.patches()),
            "" | "n" | "cancel" => return Ok(HandoffChoice::Cancel),
            _ => context.print_to_stderr(UNKNOWN_KEY),
        }
    }
}

/// Returns the files that a line names by number, range, path or folder. Errors: the first word that names none.
fn select<'a>(files: &[&Path], typed: &'a str) -> Result<Vec<PathBuf>, &'a str> {
    let select_word = |word: &str| -> Vec<PathBuf> {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        let numbered = match (first.parse::<usize>(), last.parse()) {
            (Ok(first @ 1..), Ok(last)) => files.get(first - 1..last),
            _ => None,
        };
        let named = files.iter().filter(|path| numbered.is_none() && path.starts_with(word));
        numbered.into_iter().flatten().chain(named).map(PathBuf::from).collect()
    };
    // A name may have spaces.
    if files.contains(&Path::new(typed)) && typed.contains(' ') {
        return Ok(vec![typed.into()]);
    }

    let mut selected = Vec::new();
    for word in typed.split([' ', ',']).filter(|word| !word.is_empty()) {
        selected.extend(Some(select_word(word)).filter(|paths| !paths.is_empty()).ok_or(word)?);
    }
    Ok(selected)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_selected_by_number_or_path_and_a_mistake_selects_none() {
        let files = ["a", "my notes", "d/x-1", "d/y"].map(Path::new);
        for (typed, expected) in [
            ("1, 3-4", Ok(&["a", "d/x-1", "d/y"][..])),
            ("my notes", Ok(&["my notes"])),
            ("d/ a", Ok(&["d/x-1", "d/y", "a"])),
            ("d/x-1", Ok(&["d/x-1"])),
            ("", Ok(&[])),
            ("1 5", Err("5")),
            ("0", Err("0")),
            ("4-2", Err("4-2")),
            ("d/x", Err("d/x")),
        ] {
            let expected = expected.map(|names| Vec::from_iter(names.iter().map(PathBuf::from)));
            assert_eq!(select(&files, typed), expected, "{typed}");
        }
    }
}
