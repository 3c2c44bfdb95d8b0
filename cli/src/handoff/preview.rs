//! Shows a handoff to the person who is about to send or continue it.
//! Spec: §11 "Handoffs"

use std::io;

use messaging_actions::handoff::HandoffManifest;
use messaging_actions::text::{expand_tabs, safe_with_tabs};
use messaging_core::peer_text::one_line;
use messaging_ipc::methods::consent::RequestText;
use messaging_transcripts::EntryKind;
use messaging_worktree::{BundleContents, abbreviate_list};

use super::files::HandoffFiles;
use super::{clone, step_error};
use crate::context::CliContext;
use crate::error::CliError;
use crate::terminal::pager;
use crate::terminal::render::question::render_section;
use crate::terminal::render::{truncate_to_width, wrap_with_prefix};
use crate::terminal::screen::OutputSettings;
use crate::why::passages::read_catalog;

/// How many of the sender's prompts are shown, and how many rows of the agent's last words.
const PROMPTS: usize = 8;
const LAST_ROWS: usize = 8;

pub(crate) struct HandoffPreview<'a> {
    pub(crate) manifest: &'a HandoffManifest,
    pub(crate) note: &'a str,
    pub(crate) contents: &'a BundleContents,
}

impl HandoffPreview<'_> {
    /// Renders the sender's own words and the one tool result that leaves, and then the summary.
    pub(crate) fn render_for_sender(&self, recipient: &str) -> String {
        let screen = OutputSettings::for_questions();
        let mut text = String::new();
        if let Some(dialogue) = &self.manifest.dialogue {
            let typed = dialogue.steps.iter().filter(|step| step.kind.speaker() == "person");
            let mut rows: Vec<_> = typed
                .map(|step| {
                    let mark = if step.kind == EntryKind::Pasted { "(pasted) " } else { "" };
                    let row = format!("{mark}{}", one_line(&step.text, 400));
                    truncate_to_width(&row, screen.columns().saturating_sub(3))
                })
                .collect();
            let skipped = rows.len().saturating_sub(PROMPTS);
            rows.splice(..skipped, (skipped > 0).then(|| format!("[{skipped} earlier]")));
            if !rows.is_empty() {
                text += &render_section(&screen, "You said:", &rows.join("\n"));
            }
            if let Some(test) = &dialogue.last_test {
                let heading = format!("The end of the output of `{}`:", test.command);
                text += &render_section(&screen, &heading, &expand_tabs(&test.output));
            }
        }
        let rows = format!("Note: {}\n{}", one_line(self.note, 300), self.summary());
        text + &render_section(&screen, &format!("Hand over to {recipient}:"), &rows)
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

/// Shows a handoff that the person's agent wants to send, from the very files that would leave.
pub(crate) async fn show_held(
    context: &CliContext,
    content: &RequestText,
    recipient: &str,
    is_whole: bool,
) -> Result<(), CliError> {
    let files = HandoffFiles::download(context, content, "your agent").await?;
    let clone = clone::find(context, &files, &read_catalog(&context.home()?)?).await?;
    let clone = clone
        .ok_or_else(|| step_error("show the handoff")(io::Error::other("no clone was chosen")))?;
    let work = clone::check_work(context, &files, &clone)?;
    let preview =
        HandoffPreview { manifest: &files.manifest, note: &files.note, contents: &work.contents };
    if is_whole {
        preview.page(context, "You", work.patches());
    } else {
        context.print_to_stderr(&preview.render_for_sender(recipient));
    }
    Ok(())
}
