//! Collects the entries around an edit, and drops the turns that the person has retracted.
//! Spec: §11 "Answers"

use std::collections::{BTreeSet, VecDeque};
use std::io::Read;
use std::ops::ControlFlow;

use messaging_core::time::Ms;
use messaging_harness::table::ShareHarness;

use super::{Dialogue, DialogueEntry, EntryKind};
use crate::handoff::collector::HandoffCollector;
use crate::records::{
    AcceptedPlan, CopiedHistory, RecordSelection, TranscriptEvent, TurnId, TurnTree, read_events,
};

/// How much is kept before the edit, and how much after it.
const HALF_BYTES: usize = 4 << 20;

pub(super) struct DialogueBuilder {
    entries: VecDeque<DialogueEntry>,
    turns: TurnTree,
    /// When the edits were made, starting with the one that matters most.
    edits: Vec<Ms>,
    bytes_before: usize,
    bytes_after: usize,
    is_cut: bool,
    /// The turns in which the agent retold another conversation.
    retelling_turns: BTreeSet<TurnId>,
    has_untyped_task: bool,
    /// The plan with which the first transcript began.
    pub(super) accepted_plan: Option<AcceptedPlan>,
    pub(super) handoff: Option<HandoffCollector>,
}

impl DialogueBuilder {
    pub(super) fn around(edits: Vec<Ms>) -> Self {
        Self {
            entries: VecDeque::new(),
            turns: TurnTree::default(),
            edits,
            bytes_before: 0,
            bytes_after: 0,
            is_cut: false,
            retelling_turns: BTreeSet::new(),
            has_untyped_task: false,
            accepted_plan: None,
            handoff: None,
        }
    }

    /// Adds a transcript that continues the earlier ones.
    pub(super) fn read(&mut self, harness: ShareHarness, input: impl Read, copied: CopiedHistory) {
        let mut turns = std::mem::take(&mut self.turns);
        turns.begin_file();
        let selection = RecordSelection { calls: None, copied };
        let is_whole = read_events(harness, input, selection, &mut turns, |at, turn, mut event| {
            if let Some(handoff) = &mut self.handoff {
                handoff.observe(turn, &mut event);
            }
            match &event {
                TranscriptEvent::AcceptedPlan(plan) => {
                    _ = self.accepted_plan.get_or_insert_with(|| plan.clone())
                }
                TranscriptEvent::WhyCall => _ = self.retelling_turns.insert(turn),
                TranscriptEvent::UntypedTask => self.has_untyped_task = true,
                _ => {}
            }
            match DialogueEntry::of(at, event, false) {
                Some(entry) => self.add(DialogueEntry { turn, ..entry }),
                None => ControlFlow::Continue(()),
            }
        });
        self.turns = turns;
        self.is_cut |= !is_whole.unwrap_or(false);
    }

    /// Adds a subagent's edits and commands to the turn that started it.
    pub(super) fn read_subagent(
        &mut self,
        harness: ShareHarness,
        input: impl Read,
        copied: CopiedHistory,
        started_at: Ms,
    ) {
        let starter = self.entries.iter().rposition(|entry| entry.at <= started_at);
        let turn = starter.map_or(0, |index| self.entries[index].turn);
        let selection = RecordSelection { calls: None, copied };
        let mut work = Vec::new();
        let mut bytes = 0;
        let is_whole =
            read_events(harness, input, selection, &mut TurnTree::default(), |at, _, event| {
                if let Some(entry) = DialogueEntry::of(at, event, true) {
                    bytes += size_of_entry(&entry);
                    if self.bytes_before + bytes <= HALF_BYTES || self.edits.contains(&at) {
                        work.push(DialogueEntry { turn, ..entry });
                    }
                }
                ControlFlow::Continue(())
            });
        self.bytes_before += bytes;
        self.is_cut |= !is_whole.unwrap_or(false) || self.bytes_before > HALF_BYTES;

        let mut index = starter.map_or(0, |index| index + 1);
        for entry in work {
            while self
                .entries
                .get(index)
                .is_some_and(|next| next.turn == turn && next.at <= entry.at)
            {
                index += 1;
            }
            self.entries.insert(index, entry);
        }
    }

    fn add(&mut self, entry: DialogueEntry) -> ControlFlow<()> {
        // A conversation that began with a plan repeats it.
        let last_plan = || self.entries.iter().rfind(|earlier| earlier.kind == EntryKind::Plan);
        if entry.kind == EntryKind::Plan
            && last_plan().is_some_and(|plan| plan.text == entry.text && plan.turn == entry.turn)
        {
            return ControlFlow::Continue(());
        }

        if self.edits.first().is_some_and(|edit| entry.at > *edit) {
            self.bytes_after += size_of_entry(&entry);
            if self.bytes_after > HALF_BYTES {
                self.is_cut = true;
                return ControlFlow::Break(());
            }
        } else {
            self.bytes_before += size_of_entry(&entry);
        }

        self.entries.push_back(entry);
        while self.bytes_before > HALF_BYTES
            && let Some(oldest) = self.entries.pop_front()
        {
            self.bytes_before = self.bytes_before.saturating_sub(size_of_entry(&oldest));
            self.is_cut = true;
        }
        ControlFlow::Continue(())
    }

    pub(super) fn has_plan(&self, text: &str) -> bool {
        self.entries.iter().any(|entry| entry.kind == EntryKind::Plan && entry.text == text.trim())
    }

    pub(super) fn finish(self) -> Dialogue {
        let mut entries = Vec::from(self.entries);
        for entry in &mut entries {
            entry.made_change = entry.kind.is_work() && self.edits.contains(&entry.at);
        }

        let is_main_edit =
            |entry: &DialogueEntry| entry.made_change && Some(&entry.at) == self.edits.first();
        let turn = entries
            .iter()
            .rfind(|entry| is_main_edit(entry))
            .map_or(self.turns.current(), |entry| entry.turn);
        let branch = self.turns.branch_through(turn);
        entries.retain(|entry| branch.contains(&entry.turn));
        // A retelling must not pass for a source. If its turn also made the change, the person's request still explains that.
        entries.retain(|entry| {
            !self.retelling_turns.contains(&entry.turn)
                || (entry.turn == turn && !self.edits.is_empty() && entry.kind != EntryKind::Agent)
        });

        let main_edit = entries.iter().rposition(is_main_edit);
        Dialogue {
            main_edit,
            entries,
            is_cut: self.is_cut,
            has_untyped_task: self.has_untyped_task,
        }
    }
}

const fn size_of_entry(entry: &DialogueEntry) -> usize {
    size_of::<DialogueEntry>() + entry.text.len()
}
