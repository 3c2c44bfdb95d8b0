//! Draws what was said, with a label before each speaker.
//! Spec: §11 "Answers"

use std::path::Path;

use messaging_transcripts::{DialogueEntry, EntryKind, FoundConversation};

use super::PageStyle;
use crate::terminal::render::wrap_with_prefix;
use crate::terminal::screen::TextStyle;

/// The width of a label, with the space around it.
pub(super) const LABEL_COLUMNS: usize = 10;
pub(super) const EDIT_MARK: &str = ">>";
/// Deeper indentation would leave no room for the text.
const MAX_INDENT: usize = 12;

pub(super) fn entry_rows(entry: &DialogueEntry, style: &PageStyle) -> Vec<String> {
    let (label, label_style) = match entry.kind {
        EntryKind::Person | EntryKind::PersonsCommand => ("You:", TextStyle::Person(0)),
        EntryKind::Pasted => ("Pasted:", TextStyle::Person(0)),
        EntryKind::Agent | EntryKind::Question => ("Agent:", TextStyle::Good),
        EntryKind::Plan => ("Plan:", TextStyle::Good),
        EntryKind::Edit => ("Edited", TextStyle::Dim),
        EntryKind::Command => ("Ran", TextStyle::Dim),
    };
    let (mark, label_style) =
        if entry.made_change { (EDIT_MARK, TextStyle::Warn) } else { ("  ", label_style) };

    let mut rows = wrap_paragraphs(&entry.text, &" ".repeat(LABEL_COLUMNS), style.columns());
    if let Some(first) = rows.first_mut() {
        let label = format!("{mark}{label:0$}", LABEL_COLUMNS - mark.len());
        *first = style.screen.paint(label_style, &label)
            + first.get(LABEL_COLUMNS..).unwrap_or_default();
    }
    rows
}

/// Draws a whole dialogue, with an empty row before each prompt.
pub(super) fn full_rows(found: &FoundConversation, style: &PageStyle) -> Vec<String> {
    let mut rows = Vec::new();
    let mut follows_person = true;
    for mut entry in found.dialogue.entries() {
        if entry.kind == EntryKind::Edit
            && let Ok(path) = Path::new(&entry.text).strip_prefix(&found.saved.folder)
        {
            entry.text = path.to_string_lossy().into_owned();
        }
        let is_persons = entry.kind.speaker() == "person";
        if is_persons && !follows_person {
            rows.push(String::new());
        }
        follows_person = is_persons;
        rows.extend(entry_rows(&entry, style));
    }
    rows
}

/// Wraps each line after a margin. The further rows of a list's item start below its text.
pub(super) fn wrap_paragraphs(text: &str, margin: &str, columns: usize) -> Vec<String> {
    let mut rows = Vec::new();
    for line in text.lines() {
        let words = line.trim_start_matches(' ');
        let first = format!("{margin}{}", " ".repeat((line.len() - words.len()).min(MAX_INDENT)));
        let marker = words.split_once(' ').map_or("", |(marker, _)| marker);
        let is_item = marker == "-"
            || marker.strip_suffix('.').is_some_and(|number| number.parse::<u8>().is_ok());
        let next = format!("{first}{}", " ".repeat(if is_item { marker.len() + 1 } else { 0 }));
        rows.extend(wrap_with_prefix(columns, &first, &next, words));
    }
    rows
}
