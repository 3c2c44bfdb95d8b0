//! Finds the transcripts that make up one dialogue.
//! Spec: §11 "Answers"
//!
//! Codex starts a new file after a fork or a rewind, and names the part of the old one that still counts. Both harnesses start
//! a new conversation when the person accepts a plan with "clear context", and the request is in the one that made the plan.
//! A transcript can name any path, so only files of the same settings folder are opened.

use std::cmp::Reverse;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use messaging_runtime::files;

use super::builder::DialogueBuilder;
use super::{Dialogue, ENTRY_BYTES};
use crate::catalog::{SavedConversation, TranscriptCatalog, TranscriptFile};
use crate::evidence::WorkStep;
use crate::handoff::collector::HandoffCollector;
use crate::records::{AcceptedPlan, CopiedHistory};

/// How many forks and rewinds are followed.
const MAX_BASES: usize = 64;
/// How many earlier conversations are searched for a plan.
const MAX_PLANNERS: usize = 5;

/// Transcripts in their order, each with the number of bytes that count.
type Lineage<'a> = Vec<(&'a TranscriptFile, u64)>;

/// Reads a conversation around some of its steps, or else up to its end.
pub(crate) fn read_dialogue(
    catalog: &TranscriptCatalog,
    saved: &SavedConversation,
    steps: &[WorkStep],
) -> Dialogue {
    let edited_file =
        steps.first().map(|step| &saved.files[step.file]).filter(|file| !file.is_subagent);
    let new_builder = || DialogueBuilder::around(steps.iter().map(|step| step.at).collect());
    let mut dialogue = None;
    // The newest file has the edit in its lineage, unless the person has rewound past it.
    for last in saved.own_files().rev().take(MAX_BASES) {
        let lineage = lineage_of(catalog, saved, last);
        if edited_file.is_none_or(|edited| lineage.iter().any(|(file, _)| file.path == edited.path))
        {
            let read =
                dialogue.insert(read_with_plan(catalog, saved, &lineage, &new_builder).finish());
            if steps.is_empty() || read.main_edit.is_some() {
                break;
            }
        }
    }
    dialogue.unwrap_or_else(|| read_with_plan(catalog, saved, &Vec::new(), &new_builder).finish())
}

/// Reads a conversation up to its end, with what a handoff of the checkout at `root` adds to it.
pub(crate) fn read_for_handoff(
    catalog: &TranscriptCatalog,
    saved: &SavedConversation,
    root: &Path,
) -> (Dialogue, HandoffCollector) {
    let new_builder = || {
        let mut builder = DialogueBuilder::around(Vec::new());
        builder.handoff = Some(HandoffCollector::for_checkout(root));
        builder
    };
    let lineage = saved.own_files().next_back().map(|last| lineage_of(catalog, saved, last));
    let mut builder = read_with_plan(catalog, saved, &lineage.unwrap_or_default(), &new_builder);
    let collected = builder.handoff.take().unwrap_or_default();
    (builder.finish(), collected)
}

fn read_with_plan(
    catalog: &TranscriptCatalog,
    saved: &SavedConversation,
    lineage: &Lineage<'_>,
    new_builder: &dyn Fn() -> DialogueBuilder,
) -> DialogueBuilder {
    let mut builder = read_lineage(saved, lineage, new_builder());
    if let Some(plan) = builder.accepted_plan.take()
        && let Some(planning) = find_planning(catalog, saved, lineage[0].0, &plan)
    {
        builder = read_lineage(saved, &[planning, lineage.clone()].concat(), new_builder());
    }

    for file in saved.files.iter().filter(|file| file.is_subagent) {
        if let Ok(input) = file.open() {
            builder.read_subagent(saved.settings.harness, input, file.copied, file.started_at);
        }
    }
    builder
}

fn read_lineage(
    saved: &SavedConversation,
    lineage: &Lineage<'_>,
    mut builder: DialogueBuilder,
) -> DialogueBuilder {
    for (file, bytes) in lineage {
        if let Ok(input) = file.open() {
            builder.read(saved.settings.harness, input.take(*bytes), CopiedHistory::None);
        }
    }
    builder
}

fn lineage_of<'a>(
    catalog: &'a TranscriptCatalog,
    saved: &'a SavedConversation,
    last: &'a TranscriptFile,
) -> Lineage<'a> {
    let mut lineage = vec![(last, u64::MAX)];
    while let Some(base) = &lineage[0].0.base
        && lineage.len() <= MAX_BASES
    {
        let mut files = catalog.of_settings(&saved.settings).flat_map(SavedConversation::own_files);
        let is_new =
            |file: &&TranscriptFile| lineage.iter().all(|(known, _)| known.path != file.path);
        let Some(file) = files.find(|file| file.has_id(&base.thread_id)).filter(is_new) else {
            break;
        };
        lineage.insert(0, (file, base.end_byte_offset));
    }
    lineage
}

/// Finds the conversation that made the plan with which `first` began: the one that it names, or a recent one with that plan.
fn find_planning<'a>(
    catalog: &'a TranscriptCatalog,
    saved: &'a SavedConversation,
    first: &TranscriptFile,
    plan: &AcceptedPlan,
) -> Option<Lineage<'a>> {
    let lineage_of_last = |other: &'a SavedConversation| {
        Some(lineage_of(catalog, other, other.own_files().next_back()?))
    };
    let mut earlier: Vec<_> = catalog
        .of_settings(&saved.settings)
        .filter(|other| other.id != first.conversation && other.started_at() <= first.started_at)
        .collect();
    let named = Path::new(&plan.path).file_stem().unwrap_or_default();
    if let Some(other) = earlier.iter().find(|other| named == other.id.as_str()) {
        return lineage_of_last(other);
    }

    let text = if plan.text.is_empty() {
        read_attached_plan(saved, &plan.path)?
    } else {
        plan.text.clone()
    };
    earlier.retain(|other| other.folder == first.folder);
    earlier.sort_by_cached_key(|other| Reverse(other.ended_at()));
    let mut lineages = earlier.into_iter().take(MAX_PLANNERS).filter_map(lineage_of_last);
    lineages.find(|lineage| {
        read_lineage(saved, lineage, DialogueBuilder::around(Vec::new())).has_plan(&text)
    })
}

/// Reads Codex's copy of a plan. It is only compared, and never shown.
fn read_attached_plan(saved: &SavedConversation, path: &str) -> Option<String> {
    let folder = Path::new(path).parent()?.file_name()?;
    let path = saved.settings.path.join("attachments").join(folder).join("approved-plan.md");
    let mut text = String::new();
    let file = files::real(path)
        .ok()
        .filter(|path| path.is_file())
        .and_then(|path| File::open(path).ok())?;
    file.take(ENTRY_BYTES as u64).read_to_string(&mut text).ok()?;
    Some(text)
}
