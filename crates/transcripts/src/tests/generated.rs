//! Builds random histories whose writers are known, and asks about every line.

use messaging_harness::table::ShareHarness::ClaudeCode;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};
use serde_json::json;

use super::computer::ComputerFixture;
use super::edit_tools::{EditTool, LineEdit, TOOLS};
use super::{claude, claude_call, seeded, with};
use crate::{MatchBasis, PassageSize, write_for_model};

#[derive(Clone, Debug)]
enum HistoryStep {
    /// Without a tool, the person does it by hand.
    Insert(Option<EditTool>, LineShape, Index),
    Modify(Option<EditTool>, Index),
    /// The person gives a line its previous value again.
    Revert(Index),
    Delete(Index),
    Move(Index),
    Rename,
    Reformat,
    /// A conversation has an existing line, and does not write it here.
    Distract(Distraction, Index),
    Commit,
    Squash,
}

#[derive(Clone, Copy, Debug)]
enum LineShape {
    Long,
    Short,
    Repeated,
}

#[derive(Clone, Copy, Debug)]
enum Distraction {
    Reader,
    RejectedEdit,
    OtherFile,
    OtherProject,
    RenamedProject,
}

#[derive(Clone, Debug)]
struct ModelLine {
    text: String,
    previous: Option<String>,
    writer: Option<String>,
    /// Whether its record says enough to find it.
    is_findable: bool,
    /// The number of commits before its last change.
    commit: usize,
}

struct HistoryModel {
    computer: ComputerFixture,
    path: String,
    lines: Vec<ModelLine>,
    commits: usize,
    counter: usize,
    /// How many steps have changed the file since the last commit.
    open_steps: usize,
}

fn history_step() -> impl Strategy<Value = HistoryStep> {
    let tool = || proptest::option::weighted(0.7, select(&TOOLS[..]));
    let shape =
        select(&[LineShape::Long, LineShape::Long, LineShape::Short, LineShape::Repeated][..]);
    let distraction = select(
        &[
            Distraction::Reader,
            Distraction::RejectedEdit,
            Distraction::OtherFile,
            Distraction::OtherProject,
            Distraction::RenamedProject,
        ][..],
    );
    prop_oneof![
        8 => (tool(), shape, any::<Index>()).prop_map(|(tool, shape, at)| HistoryStep::Insert(tool, shape, at)),
        5 => (tool(), any::<Index>()).prop_map(|(tool, at)| HistoryStep::Modify(tool, at)),
        2 => any::<Index>().prop_map(HistoryStep::Revert),
        1 => any::<Index>().prop_map(HistoryStep::Delete),
        1 => any::<Index>().prop_map(HistoryStep::Move),
        1 => Just(HistoryStep::Rename),
        1 => Just(HistoryStep::Reformat),
        4 => (distraction, any::<Index>()).prop_map(|(kind, at)| HistoryStep::Distract(kind, at)),
        10 => Just(HistoryStep::Commit),
        1 => Just(HistoryStep::Squash),
    ]
}

impl HistoryModel {
    fn new() -> Self {
        let computer = ComputerFixture::new();
        let mut model = Self {
            computer,
            path: "src/price.py".to_owned(),
            lines: Vec::new(),
            commits: 0,
            counter: 100,
            open_steps: 0,
        };
        for _ in 0..3 {
            model.insert(None, LineShape::Long, 0);
        }
        model.commit();
        model
    }

    fn apply(&mut self, step: &HistoryStep) {
        let count = self.lines.len();
        match step {
            HistoryStep::Insert(tool, shape, at) => self.insert(*tool, *shape, at.index(count) + 1),
            HistoryStep::Modify(tool, at) => self.modify(*tool, at.index(count)),
            HistoryStep::Revert(at) => {
                // A value that is set back before any commit has not changed.
                self.commit();
                if let Some(text) = self.lines[at.index(count)].previous.take() {
                    self.change(None, at.index(count), text, true);
                }
            }
            HistoryStep::Delete(at) if count > 3 => {
                self.lines.remove(at.index(count));
                self.save_file();
            }
            HistoryStep::Move(at) if self.lines.iter().all(is_long) => {
                self.in_own_commit(|model| {
                    let line = model.lines.remove(at.index(count));
                    model.lines.push(line);
                })
            }
            HistoryStep::Rename => self.in_own_commit(|model| {
                let path = format!("lib/price{}.py", model.next_number());
                std::fs::remove_file(
                    model.computer.shop.join(std::mem::replace(&mut model.path, path)),
                )
                .unwrap();
            }),
            HistoryStep::Reformat => self.in_own_commit(|model| {
                for line in &mut model.lines {
                    line.text = line.text.replace('\'', "\"").replace(" =", "  =");
                }
            }),
            HistoryStep::Distract(kind, at) => self.distract(*kind, at.index(count)),
            HistoryStep::Commit => self.commit(),
            HistoryStep::Squash => self.squash(),
            HistoryStep::Delete(_) | HistoryStep::Move(_) => {}
        }
    }

    fn next_number(&mut self) -> usize {
        self.counter += 1;
        self.counter
    }

    fn insert(&mut self, tool: Option<EditTool>, shape: LineShape, index: usize) {
        let number = self.next_number();
        let text = match shape {
            LineShape::Long => format!("total{number} = compute_price('item', quantity, {number})"),
            LineShape::Short => format!("N{number} = {number}"),
            LineShape::Repeated => "raise ValueError('invalid price')".to_owned(),
        };
        // Git cannot tell which of two equal neighbours is the new one, nor a deleted copy from a moved one.
        let is_near_copy = self.lines.iter().skip(index.saturating_sub(1)).take(2).any(is_repeated);
        if matches!(shape, LineShape::Repeated) {
            if !is_near_copy {
                self.commit();
                self.change(tool, index, text, false);
                self.commit();
            }
        } else {
            self.change(tool, index, text, false);
        }
    }

    fn modify(&mut self, tool: Option<EditTool>, index: usize) {
        let number = self.next_number();
        let line = &self.lines[index];
        if !is_repeated(line) {
            let (start, last) = line.text.rsplit_once(' ').unwrap();
            self.change(tool, index, format!("{start} {number}{}", &last[3..]), true);
        }
    }

    fn change(&mut self, tool: Option<EditTool>, index: usize, text: String, replaces: bool) {
        let old = replaces.then(|| self.lines.remove(index));
        let texts: Vec<_> = self.lines.iter().map(|line| line.text.clone()).collect();
        let (before, after) = texts.split_at(index);
        let old_text = old.as_ref().map(|line| line.text.as_str());
        let edit = LineEdit { path: &self.path, before, old: old_text, new: &text, after };
        let writer = tool.map(|tool| self.save_writer(tool, &edit));

        let was_committed = old.as_ref().is_some_and(|line| line.commit < self.commits);
        let mut line = ModelLine {
            text,
            previous: old.map(|line| line.text),
            writer,
            is_findable: false,
            commit: self.commits,
        };
        let has_patch = tool.is_some_and(EditTool::has_patch);
        line.is_findable = match (replaces, is_long(&line)) {
            (true, true) => has_patch || was_committed,
            (true, false) => was_committed && self.open_steps == 0,
            (false, true) => true,
            (false, false) => {
                has_patch && (before.len() > 2 || after.len() > 2) && self.open_steps == 0
            }
        };

        // A further change before the commit can take away the neighbours that identify a line.
        self.forget_weak_lines(self.commits);
        self.lines.insert(index, line);
        self.write_file();
    }

    /// Saves a conversation in which the person first rewinds a turn.
    fn save_writer(&self, tool: EditTool, edit: &LineEdit<'_>) -> String {
        let name = format!("writer{}", self.computer.hour.get());
        let (harness, work) = tool.record(edit);
        let prompt = |text: &str| match harness {
            ClaudeCode => with(claude("user", json!(text)), "parentUuid", json!(null)),
            _ => super::codex("event_msg", json!({"type": "user_message", "message": text})),
        };
        let rollback =
            super::codex("event_msg", json!({"type": "thread_rolled_back", "num_turns": 1}));
        let records = [vec![prompt("RETRACTED"), rollback, prompt(&name)], work].concat();
        self.computer.save_records(&name, "acme/shop", harness, &records);
        name
    }

    fn distract(&mut self, kind: Distraction, index: usize) {
        let name = format!("distraction{}", self.next_number());
        let text = &self.lines[index].text;
        let write = |path: &str, is_error| {
            claude_call("Write", json!({"file_path": path, "content": text}), "No.", is_error)
        };
        let (folder, records) = match kind {
            Distraction::Reader => {
                let command =
                    format!("grep -F {} {} >hits; sed -i /^$/d {1}", json!(text), self.path);
                ("acme/shop", claude_call("Bash", json!({"command": command}), text, false))
            }
            Distraction::RejectedEdit => ("acme/shop", write(&self.path, true)),
            Distraction::OtherFile => ("acme/shop", write(&format!("tests/{}", self.path), false)),
            Distraction::OtherProject => ("other", write(&self.path, false)),
            Distraction::RenamedProject => ("renamed", write(&self.path, false)),
        };
        self.computer.save(&name, folder, &(ClaudeCode, records));
    }

    fn forget_weak_lines(&mut self, since_commit: usize) {
        for line in
            self.lines.iter_mut().filter(|line| line.commit >= since_commit && !is_long(line))
        {
            line.is_findable = false;
        }
    }

    fn in_own_commit(&mut self, change: impl FnOnce(&mut Self)) {
        self.commit();
        change(self);
        self.save_file();
        self.commit();
    }

    fn save_file(&mut self) {
        self.forget_weak_lines(self.commits);
        self.write_file();
    }

    fn write_file(&mut self) {
        self.open_steps += 1;
        self.computer.write(
            &self.path,
            &self.lines.iter().map(|line| format!("{}\n", line.text)).collect::<String>(),
        );
    }

    fn commit(&mut self) {
        if std::mem::take(&mut self.open_steps) > 0 {
            self.computer.commit(&self.commits.to_string());
            self.commits += 1;
        }
    }

    /// Squashes the open changes with a further one.
    fn squash(&mut self) {
        self.commit();
        self.insert(Some(EditTool::Edit), LineShape::Long, 0);
        self.commit();
        self.insert(Some(EditTool::FileChange), LineShape::Long, 0);
        self.commit();
        self.computer.git("reset --soft HEAD~2");
        self.commits -= 2;
        for line in &mut self.lines {
            line.commit = line.commit.min(self.commits);
        }
        self.open_steps = 2;
        self.commit();
    }

    fn check_line(&self, number: usize, line: &ModelLine) -> Result<(), TestCaseError> {
        let story = self.computer.story(&format!("{}:{number}", self.path), "");
        let writers: Vec<_> =
            story.conversations.iter().filter(|found| found.basis == MatchBasis::Line).collect();
        let names: Vec<_> = writers.iter().map(|found| &found.saved.id).collect();
        prop_assert!(
            names.iter().all(|name| Some(*name) == line.writer.as_ref()),
            "{line:?} is given to {names:?}"
        );
        prop_assert!(
            story.conversations.iter().all(|found| !found.saved.id.starts_with("distraction")),
            "{line:?}"
        );

        if is_long(line) {
            let subject = story
                .change
                .as_ref()
                .and_then(|change| change.commit.as_ref())
                .map(|commit| commit.subject.clone());
            prop_assert_eq!(
                subject,
                (line.commit < self.commits).then(|| line.commit.to_string()),
                "{:?}",
                line
            );
        }
        if let Some(writer) = &line.writer
            && line.is_findable
        {
            prop_assert_eq!(names, [writer], "{:?}", line);
            let passage = writers[0].dialogue.passage(&story.words, PassageSize::default());
            prop_assert_eq!(write_for_model(&passage, "You"), format!("You: {writer}\n"));
        }
        Ok(())
    }
}

fn is_long(line: &ModelLine) -> bool {
    line.text.contains("compute_price")
}

fn is_repeated(line: &ModelLine) -> bool {
    line.text.contains("raise")
}

proptest! {
    #![proptest_config(seeded(16))]

    #[test]
    fn each_recorded_writer_is_found_and_nobody_else(steps in vec(history_step(), 8..28)) {
        let mut model = HistoryModel::new();
        for step in &steps {
            model.apply(step);
        }
        for (number, line) in (1..).zip(&model.lines) {
            model.check_line(number, line)?;
        }
    }
}
