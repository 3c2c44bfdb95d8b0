//! Shows a menu or a text that is about to be sent, and reads what the person types or edits.
//! Spec: §11 "Answers"

use messaging_actions::text::{expand_tabs, safe_with_tabs};
use messaging_core::peer_text::terminal_safe;
use messaging_runtime::files;

use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::render::{safe_line, wrap_with_prefix};
use crate::terminal::{prompt, screen};

pub(crate) const UNKNOWN_KEY: &str = "Type one of the letters in brackets, and then Enter.\n";

/// Returns a line that was typed after the menu appeared, or `None` at the end of the input.
pub(crate) async fn ask_menu(menu: &str) -> Result<Option<String>, CliError> {
    let width = screen::prompt_terminal_width();
    let rows = menu.lines().flat_map(|row| wrap_with_prefix(width, "", "    ", row));
    let menu = rows.collect::<Vec<_>>().join("\n");
    messaging_runtime::terminal::discard_typed(&std::io::stdin());
    let line = prompt::ask(&format!("{menu}\n> ")).await?;
    Ok((!line.is_empty()).then(|| line.trim().to_owned()))
}

/// Prints all of a text, with a bar before each row so that it cannot imitate ours.
pub(super) fn show_outgoing_text(context: &CliContext, heading: &str, text: &str) {
    let width = screen::prompt_terminal_width();
    let mut rows = wrap_with_prefix(width, "", "    ", &safe_line(heading));
    rows.extend(wrap_with_prefix(width, "  | ", "  | ", &expand_tabs(text)));
    context.print_to_stderr(&(rows.join("\n") + "\n"));
    advise_scrolling(context, rows.len());
}

/// Says so if the rows that were just printed do not fit above a menu.
pub(crate) fn advise_scrolling(context: &CliContext, rows: usize) {
    if screen::prompt_terminal_size().is_some_and(|(_, height)| rows + 3 > height) {
        context.print_to_stderr(&format!("It has {rows} lines. Scroll up to read them all.\n"));
    }
}

/// Returns a typed text as it is shown and sent. Invisible characters are written out, and the blank lines around it dropped.
pub(super) fn sendable_text(text: &str) -> String {
    let text = safe_with_tabs(text);
    let lines = text.trim_end().lines().skip_while(|line| line.trim().is_empty());
    lines.collect::<Vec<_>>().join("\n")
}

/// Opens a text in the person's editor. After a failure, which it reports, the text is unchanged.
pub(super) fn edit(context: &CliContext, text: &str) -> Result<String, CliError> {
    let parent = messaging_draft::runs_folder(&context.home()?);
    let edit = || {
        files::create_private_folders(&parent)?;
        let folder = files::private_temporary_folder("edit", &parent)?;
        messaging_worker::edit_text([], &folder.path().join("ANSWER.md"), &format!("{text}\n"))
    };
    Ok(edit().unwrap_or_else(|error| {
        report(context, "The text is unchanged", &error.to_string());
        text.to_owned()
    }))
}

/// Reads an answer that begins with the line `start`, unless that is empty.
pub(super) async fn read_typed_answer(
    context: &CliContext,
    start: &str,
) -> Result<String, CliError> {
    let start = if start.is_empty() { String::new() } else { format!("{start}\n") };
    context.print_to_stderr(&format!(
        "Your answer (an empty line ends it):\n{}",
        terminal_safe(&start)
    ));
    prompt::editor::read_paragraphs(start).await
}

/// Prints a failure after which the person can choose again.
pub(super) fn report(context: &CliContext, outcome: &str, cause: &str) {
    let text = format!("{outcome}: {}.", safe_line(cause.trim_end_matches('.')));
    let rows = wrap_with_prefix(screen::prompt_terminal_width(), "", "  ", &text);
    context.print_to_stderr(&(rows.join("\n") + "\n"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sendable_text_keeps_tabs_and_indentation() {
        let typed = "\n \n\tmake\tall\n\n\n  b\t\u{feff}\u{1b}\n\n";
        assert_eq!(sendable_text(typed), "\tmake\tall\n\n\n  b\t[U+FEFF][U+001B]");
    }
}
