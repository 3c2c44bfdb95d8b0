//! Turns the records of a transcript into events. Anything that is not named here is dropped.
//! Spec: §11 "Answers"

mod claude_code;
mod codex;
mod json;
mod lines;
mod prompt;
mod turns;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::ControlFlow;

use memchr::memmem::Finder;
use messaging_core::time::Ms;
use messaging_harness::table::ShareHarness;

pub(crate) use self::json::{Lenient, parse_record, parse_time};
pub(crate) use self::lines::RecordLines;
pub(crate) use self::turns::{TurnId, TurnTree};
use crate::edit::FileEdit;

/// How many calls may wait for their results.
const MAX_OPEN_CALLS: usize = 32;
/// With more texts to look for, parsing a record is quicker.
const MAX_FILTER_GROUPS: usize = 32;
const BUFFER_BYTES: usize = 1 << 16;

pub(crate) enum TranscriptEvent {
    /// The person typed this for the agent.
    Person(String),
    Pasted(String),
    /// The person ran a command of the harness or of the shell, such as `/model opus` or `!make`.
    PersonsCommand(String),
    Agent(String),
    /// The agent asked this in a dialog.
    Question(String),
    Plan(String),
    /// The conversation began with a plan that another one had made.
    AcceptedPlan(AcceptedPlan),
    Edit(FileEdit),
    Command(CommandRun),
    /// The agent called `messaging_why`, so this turn only retells another conversation.
    WhyCall,
    /// The next prompt is a worker's task, which the person did not type.
    UntypedTask,
    /// `messaging continue` began the conversation with this text.
    Handoff(String),
}

/// What a conversation says about the plan that began it.
#[derive(Clone, Debug, Default)]
pub(crate) struct AcceptedPlan {
    pub(crate) text: String,
    /// The file that it names: Claude Code's earlier transcript, or Codex's copy of the plan.
    pub(crate) path: String,
}

/// A shell command of the agent.
#[derive(Default)]
pub(crate) struct CommandRun {
    pub(crate) text: String,
    /// Where it ran, if the record says so.
    pub(crate) folder: String,
    /// When the agent asked for it, if that is known. The event has the time of its end.
    pub(crate) started_at: Option<Ms>,
    pub(crate) exit_status: Option<i64>,
    pub(crate) output: String,
    /// The files that the harness saw change meanwhile.
    pub(crate) observed_edits: Vec<FileEdit>,
}

/// Which records of a file are read.
#[derive(Clone, Copy, Default)]
pub(crate) struct RecordSelection<'a> {
    /// Selects the edits and commands that matter, by their raw bytes. Parsing a record takes far longer.
    pub(crate) calls: Option<&'a CallFilter>,
    pub(crate) copied: CopiedHistory,
}

/// The start of a file that Codex has copied from another thread, with new times.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum CopiedHistory {
    #[default]
    None,
    BeforeOrdinal(u64),
    Until(Ms),
}

/// Selects the records of edits and commands that have one of some texts.
pub(crate) struct CallFilter {
    claude_code: Vec<Finder<'static>>,
    codex: Vec<Finder<'static>>,
    /// A record needs all texts of one group. `None` selects every edit and command.
    groups: Option<Vec<Vec<Finder<'static>>>>,
}

/// A call that counts only once its result is known.
enum OpenCall {
    Edits(Vec<FileEdit>),
    /// A notebook's path, and the new source of one of its cells.
    NotebookCell(String, String),
    Command(CommandRun),
    Question(Vec<String>),
}

/// What a harness's reader knows between two records.
struct ReaderState<'a> {
    /// Each call, with a searcher for its id.
    open_calls: BTreeMap<String, (Finder<'static>, OpenCall)>,
    events: Vec<TranscriptEvent>,
    at: Ms,
    turns: &'a mut TurnTree,
    copied: CopiedHistory,
    /// Whether Codex has begun a turn, and its next prompt is no aside. Old versions do not say.
    awaits_request: Option<bool>,
    /// The goal that the person last gave Codex.
    goal: String,
}

/// Calls `visit` with the time, the turn and the event of each selected record. Returns false if a record was too long, or damaged.
pub(crate) fn read_events(
    harness: ShareHarness,
    input: impl Read,
    selection: RecordSelection<'_>,
    turns: &mut TurnTree,
    mut visit: impl FnMut(Ms, TurnId, TranscriptEvent) -> ControlFlow<()>,
) -> io::Result<bool> {
    let mut lines = RecordLines::new(input, BUFFER_BYTES);
    let mut state = ReaderState::new(turns, selection.copied);
    let mut is_damaged = false;
    let mut skipped = claude_code::SkippedCalls::new();
    let markers = selection.calls.map_or(&[][..], |filter| filter.markers(harness));
    loop {
        // A result does not repeat what its call was about, but it has the call's id.
        let is_waiting = !state.open_calls.is_empty();
        let Some(line) = lines.next_with(if is_waiting { &[] } else { markers })? else { break };
        if let Some(filter) = selection.calls
            && !state.is_result(line)
        {
            if is_waiting && !has_any(line, markers) {
                continue;
            }
            if !filter.has_texts_of(line) {
                skipped.add(line);
                continue;
            }
            skipped.read_call_of(line, &mut state);
        }

        let outcome = match harness {
            ShareHarness::ClaudeCode => claude_code::read(line, &mut state),
            ShareHarness::Codex => codex::read(line, &mut state),
        };
        // The last line may still be being written.
        is_damaged |= outcome.is_err_and(|error| !error.is_data()) && line.ends_with(b"\n");
        let turn = state.turns.current();
        if state.events.drain(..).try_for_each(|event| visit(state.at, turn, event)).is_break() {
            break;
        }
    }
    Ok(!lines.has_skipped && !is_damaged)
}

impl CallFilter {
    pub(crate) fn new(mut groups: Vec<Vec<String>>) -> Self {
        let to_finder = |text: &str| Finder::new(text).into_owned();
        groups.sort();
        groups.dedup();
        let finders = groups.iter().map(|texts| texts.iter().map(|text| to_finder(text)).collect());
        Self {
            claude_code: claude_code::CALL_MARKERS.map(to_finder).into(),
            codex: codex::CALL_MARKERS.map(to_finder).into(),
            groups: (groups.len() <= MAX_FILTER_GROUPS).then(|| finders.collect()),
        }
    }

    fn has_texts_of(&self, line: &[u8]) -> bool {
        let has_all = |texts: &Vec<Finder<'_>>| texts.iter().all(|text| text.find(line).is_some());
        self.groups.as_ref().is_none_or(|groups| groups.iter().any(has_all))
    }

    fn markers(&self, harness: ShareHarness) -> &[Finder<'static>] {
        match harness {
            ShareHarness::ClaudeCode => &self.claude_code,
            ShareHarness::Codex => &self.codex,
        }
    }
}

fn has_any(line: &[u8], texts: &[Finder<'_>]) -> bool {
    texts.iter().any(|text| text.find(line).is_some())
}

impl<'a> ReaderState<'a> {
    fn new(turns: &'a mut TurnTree, copied: CopiedHistory) -> Self {
        Self {
            open_calls: BTreeMap::new(),
            events: Vec::new(),
            at: Ms(0),
            turns,
            copied,
            awaits_request: None,
            goal: String::new(),
        }
    }

    fn set_time(&mut self, timestamp: &str) {
        self.at = parse_time(timestamp).unwrap_or(self.at);
    }

    fn open_call(&mut self, id: String, call: OpenCall) {
        if self.open_calls.len() >= MAX_OPEN_CALLS {
            self.open_calls.clear();
        }
        let finder = Finder::new(&id).into_owned();
        self.open_calls.insert(id, (finder, call));
    }

    fn close_call(&mut self, id: &str) -> Option<OpenCall> {
        self.open_calls.remove(id).map(|(_, call)| call)
    }

    fn is_result(&self, line: &[u8]) -> bool {
        self.open_calls.values().any(|(id, _)| id.find(line).is_some())
    }

    /// Adds what the person said while the agent worked, or in a dialog.
    fn add_aside(&mut self, text: &str) {
        self.events.extend(prompt::parse(text).events);
    }

    /// Adds a text that the person did not type, if it is a handoff.
    fn add_if_handoff(&mut self, text: &str) {
        // Claude Code puts a line of its own before it.
        let is_handoff = text.lines().take(2).any(|line| line.starts_with(crate::HANDOFF_HEAD));
        let fenced = || {
            let (_, rest) = text.split_once("\n<messaging-peer-")?.1.split_once('\n')?;
            Some(rest.rsplit_once("\n</messaging-peer-")?.0.to_owned())
        };
        self.events.extend(is_handoff.then(fenced).flatten().map(TranscriptEvent::Handoff));
    }

    /// Adds a prompt, which begins a turn unless it only continues the work.
    fn add_prompt(&mut self, text: &str) {
        if prompt::is_untyped_task(text) {
            self.events.push(TranscriptEvent::UntypedTask);
        }

        let prompt = prompt::parse(text);
        if prompt.begins_turn {
            self.turns.begin();
        }
        self.events.extend(prompt.events);
    }
}

/// Reads the number that follows the first `label`.
fn number_after(text: &str, label: &str) -> Option<i64> {
    text.split_once(label)?
        .1
        .split(|character: char| !character.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}
