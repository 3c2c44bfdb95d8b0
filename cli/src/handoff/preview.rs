//! Shows a handoff to the person who is about to send or continue it.
//! Spec: §11 "Handoffs"

use std::io;

use messaging_actions::handoff::HandoffManifest;
use messaging_actions::text::{expand_tabs, safe_with_tabs};
use messaging_core::peer_text::one_line;
use messaging_ipc::methods::consent::RequestText;
use messaging_worktree::{BundleContents, BundledChange, BundledFile, abbreviate_list};

use super::files::HandoffFiles;
use super::{clone, step_error};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::pager;
use crate::terminal::render::question::render_section;
use crate::terminal::render::{safe_line, wrap_with_prefix};
use crate::terminal::screen::OutputSettings;
use crate::why::passages::read_catalog;

/// How many rows of the agent's last words the receiver is shown.
const LAST_ROWS: usize = 8;

pub(crate) struct HandoffPreview<'a> {
    pub(crate) manifest: &'a HandoffManifest,
    pub(crate) note: &'a str,
    pub(crate) contents: &'a BundleContents,
}

impl HandoffPreview<'_> {
    /// Renders all of the conversation that leaves.
    pub(crate) fn render_dialogue(&self) -> String {
        let Some(dialogue) = &self.manifest.dialogue else { return String::new() };
        let text = expand_tabs(&dialogue.to_text("You"));
        render_section(&OutputSettings::for_questions(), "The conversation:", &text)
    }

    /// Renders all else that leaves, and names every file. The uncommitted ones are numbered, in the order of `files`.
    pub(crate) fn render_for_sender(&self, recipient: &str, files: &[BundledFile]) -> String {
        let Self { manifest, note, contents } = self;
        let section = |heading: &str, rows: Vec<String>| match &rows[..] {
            [] => String::new(),
            _ => render_section(&OutputSettings::for_questions(), heading, &rows.join("\n")),
        };
        let safe_lines = |texts: &[String]| texts.iter().map(|text| safe_line(text)).collect();
        let heading = format!("Hand {} over to {recipient}:", manifest.repository);
        let summary = vec![
            format!("Note: {}", expand_tabs(note).replace('\n', "\n  ")),
            manifest.describe_dialogue(),
            manifest.describe_code(contents),
        ];
        let with_password = files.iter().filter(|file| file.has_removed_password);
        let warning = |file: &BundledFile| {
            format!(
                "A removed line of {} may have a password, which still leaves unless you squash the commits.",
                name_of(file)
            )
        };
        [
            section(&heading, summary),
            section(
                "Commits, whose full messages are not shown here:",
                safe_lines(&contents.subjects),
            ),
            section("Files, whose contents are not shown here:", list_files(files)),
            section("Left behind:", safe_lines(&manifest.left_behind)),
            section("Warning:", with_password.map(warning).collect()),
        ]
        .concat()
    }

    /// Renders the note, the agent's last words and the summary, because the window will show none of them.
    pub(crate) fn render_for_receiver(&self, sender: &str) -> String {
        let screen = OutputSettings::for_questions();
        let repository = one_line(&self.manifest.repository, 60);
        let mut text =
            render_section(&screen, &format!("{sender} hands over {repository}:"), self.note);
        if let Some(words) = self.manifest.last_words() {
            let mut rows = wrap_with_prefix(screen.columns().saturating_sub(3), "", "", words);
            rows.retain(|row| !row.trim().is_empty());
            let skipped = rows.len().saturating_sub(LAST_ROWS);
            rows.splice(..skipped, (skipped > 0).then(|| "[…]".to_owned()));
            text += &render_section(&screen, "The agent's last words:", &rows.join("\n"));
        }
        text + &render_section(&screen, "You get:", &self.summary())
    }

    fn summary(&self) -> String {
        let Self { manifest, contents, .. } = self;
        let list = |label: &str, names: &[String]| {
            (!names.is_empty())
                .then(|| format!("{label}: {}", one_line(&abbreviate_list(names), 300)))
        };
        let rows = [
            Some(manifest.describe_dialogue()),
            Some(manifest.describe_code(contents)),
            list("Uncommitted", &contents.uncommitted),
            list("Left behind", &manifest.left_behind),
        ];
        rows.into_iter().flatten().collect::<Vec<_>>().join("\n")
    }

    /// Shows all of it in the pager. `person` labels the sender's own words.
    pub(crate) fn page(&self, context: &CliContext, person: &str, patches: io::Result<String>) {
        let patches =
            patches.unwrap_or_else(|error| format!("The patches cannot be shown: {error}"));
        let text = self.manifest.to_text(person, self.note, self.contents);
        let text = safe_with_tabs(&format!("{text}\n{patches}"));
        if !pager::show_coloured(context, &text) {
            context.print_to_stderr(&text);
        }
    }
}

fn name_of(file: &BundledFile) -> String {
    safe_line(&file.path.to_string_lossy())
}

fn list_files(files: &[BundledFile]) -> Vec<String> {
    let mut numbers = 1..;
    let describe = |file: &BundledFile| {
        let number = if file.is_uncommitted { numbers.next() } else { None };
        let number = number.map(|number: u32| number.to_string()).unwrap_or_default();
        let change = match file.change {
            BundledChange::New => "new",
            BundledChange::OnlyInHistory => "history",
            BundledChange::Changed => "changed",
            BundledChange::Deleted => "deleted",
        };
        let remarks = [
            file.is_uncommitted.then_some("uncommitted"),
            match file.change {
                BundledChange::OnlyInHistory => Some("deleted, but an earlier commit has it"),
                _ => file.has_removed_lines.then_some("an earlier commit has removed lines"),
            },
        ];
        let remarks = remarks.into_iter().flatten().collect::<Vec<_>>().join("; ");
        let remarks = if remarks.is_empty() { remarks } else { format!(" ({remarks})") };
        format!("{number:>2} {change:<7} {}{remarks}", name_of(file))
    };
    files.iter().map(describe).collect()
}

/// Shows a handoff that the person's agent wants to send, from the very files that would leave.
pub(crate) async fn show_held(
    context: &CliContext,
    content: &RequestText,
    recipient: &str,
    is_whole: bool,
) -> Result<(), CliError> {
    let files = HandoffFiles::download(context, content, "your agent").await?;
    if !files.has_plain_manifest {
        let why = io::Error::other("its description has text that `handoff` does not write");
        return Err(step_error("show the handoff")(why));
    }
    let clone = clone::find(context, &files, &read_catalog(&context.home()?)?).await?;
    let clone = clone
        .ok_or_else(|| step_error("show the handoff")(io::Error::other("no clone was chosen")))?;
    let work = clone::check_work(context, &files, &clone)?;
    let preview =
        HandoffPreview { manifest: &files.manifest, note: &files.note, contents: &work.contents };
    if is_whole {
        preview.page(context, "You", work.patches());
    } else {
        let files = work.files().map_err(step_error("list the files of the handoff"))?;
        context.print_to_stderr(&preview.render_dialogue());
        context.print_to_stderr(&preview.render_for_sender(recipient, &files));
        if files.iter().any(|file| file.is_uncommitted) {
            context.print_to_stderr(
                "To leave a file behind, discard this and hand the work over in your own terminal.\n",
            );
        }
    }
    Ok(())
}
