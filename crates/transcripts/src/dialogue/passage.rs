//! Chooses the paragraphs of a dialogue that explain its edit.
//! Spec: §11 "Answers"
//!
//! A passage always has the request that began the work, what else the person typed in that turn, and the agent's last
//! paragraph. The paragraphs that fit the question or the code best fill the remaining room.

use std::ops::Range;

use super::paragraphs::{self, Paragraph, ParagraphKind};
use super::{Dialogue, DialogueEntry, EntryKind, GAP};
use crate::commit::CommitSummary;
use crate::records::TranscriptEvent;
use crate::words::SearchWords;

/// How many turns before the edit's are searched without a question.
const EARLIER_TURNS: usize = 3;
/// A longer request shows only its start and its end, and a longer last list only its last item.
const REQUEST_ROWS: usize = 5;
const LAST_BLOCK_ROWS: usize = 3;
/// The room that the paragraphs for a question leave to those about the code.
const CODE_ROWS: usize = 3;
/// A paragraph with less than this share of the best score would only distract.
const MIN_SHARE_OF_BEST: f64 = 0.3;
const REASON_WORDS: [&str; 16] = [
    "because",
    "instead",
    "otherwise",
    "rather than",
    "so that",
    ", so ",
    "since ",
    "avoid",
    "prevent",
    "reason",
    "cause",
    "problem",
    "the issue",
    "trade-off",
    "deliberate",
    "on purpose",
];
/// The words with which a short request points at what the agent said before.
const POINTING_WORDS: &str = "agreed ahead all both continue do go it lgtm ok okay option proceed sure that them these this those yeah yep yes";
/// How the agent announces its next step, which explains nothing.
const ANNOUNCEMENTS: [&str; 8] =
    ["now ", "let me", "let's", "i'll ", "i’ll ", "next, ", "next i", "first, "];

/// How much room a passage has.
#[derive(Clone, Copy, Debug)]
pub struct PassageSize {
    /// The width of its text.
    pub columns: usize,
    /// Its height. The paragraphs that are always shown may need more.
    pub rows: usize,
}

/// What makes a paragraph worth showing.
#[derive(Clone, Debug, Default)]
pub struct PassageWords {
    /// The words of the question, if one was asked.
    pub question: SearchWords,
    /// The names in the asked lines alone, and together with those around them.
    pub(crate) line: SearchWords,
    pub(crate) code: SearchWords,
}

struct Candidate {
    entry: usize,
    paragraph: Paragraph,
    rows: usize,
    is_chosen: bool,
}

struct PassageBuilder<'a> {
    dialogue: &'a Dialogue,
    /// The paragraphs in their order.
    candidates: Vec<Candidate>,
}

impl Default for PassageSize {
    /// The room on a page of 80 by 24.
    fn default() -> Self {
        Self { columns: 70, rows: 12 }
    }
}

impl Dialogue {
    /// Returns the chosen paragraphs of each entry, in order of time and without secrets.
    #[must_use]
    pub fn passage(&self, words: &PassageWords, size: PassageSize) -> Vec<DialogueEntry> {
        if self.entries.is_empty() {
            return Vec::new();
        }

        let searched = if words.question.is_empty() {
            self.nearby(self.main_index())
        } else {
            0..self.entries.len()
        };
        let mut builder = PassageBuilder::of(self, searched, size.columns);
        let question_scores = builder.score(&words.question);
        // Without an edit, the question's best paragraph says which turn matters.
        let best =
            best_first(&question_scores).first().map(|index| builder.candidates[*index].entry);
        let main = self.main_edit.or(best).unwrap_or(self.main_index());

        builder.choose_turn(self.turn_of(main));
        builder.fill(&question_scores, size.rows.saturating_sub(CODE_ROWS), |_text| true);
        let code_scores = builder.score_by_code(words, main);
        builder.fill(&code_scores, size.rows, |text| best.is_none() && gives_reason(text));
        builder.finish()
    }

    /// Whether anybody used any of these words.
    #[must_use]
    pub fn mentions(&self, words: &SearchWords) -> bool {
        let said = self.entries.iter().filter(|entry| !entry.kind.is_work());
        words.score_texts(said.map(|entry| entry.text.as_str())).iter().any(|score| *score > 0.0)
    }

    /// Returns the entries of a turn, and of the three before it.
    fn nearby(&self, index: usize) -> Range<usize> {
        let turn = self.turn_of(index);
        let previous = self.turn_of(turn.start.saturating_sub(1));
        let earliest = self.earlier_turns(turn.start).last().unwrap_or(previous).start;
        earliest..turn.end
    }

    /// Lists the turns before an entry in which the agent said something, starting with the nearest.
    fn earlier_turns(&self, start: usize) -> impl Iterator<Item = Range<usize>> {
        let before = |start: usize| Some(self.turn_of(start.checked_sub(1)?));
        std::iter::successors(before(start), move |turn| before(turn.start))
            .filter(|turn| {
                self.entries[turn.clone()].iter().any(|entry| entry.kind.speaker() == "agent")
            })
            .take(EARLIER_TURNS)
    }

    /// Returns the index of the request with which a turn began.
    fn request_of(&self, turn: &Range<usize>) -> Option<usize> {
        let opening =
            turn.clone().take_while(|index| self.entries[*index].kind.speaker() == "person");
        let of_kind = |kind| opening.clone().find(|index| self.entries[*index].kind == kind);
        of_kind(EntryKind::Person).or(of_kind(EntryKind::Pasted))
    }
}

impl<'a> PassageBuilder<'a> {
    fn of(dialogue: &'a Dialogue, entries: Range<usize>, columns: usize) -> Self {
        let mut candidates = Vec::new();
        for entry in entries.filter(|index| !dialogue.entries[*index].kind.is_work()) {
            for paragraph in paragraphs::split(&dialogue.entries[entry]) {
                let rows = count_rows(&paragraph.text, columns);
                candidates.push(Candidate { entry, paragraph, rows, is_chosen: false });
            }
        }
        Self { dialogue, candidates }
    }

    /// Chooses what is always shown of the turn that made the change.
    fn choose_turn(&mut self, turn: Range<usize>) {
        let entries = &self.dialogue.entries;
        let mut request = self.dialogue.request_of(&turn);
        for index in turn
            .clone()
            .filter(|index| entries[*index].kind == EntryKind::Person || Some(*index) == request)
        {
            self.choose_request(index);
            // An answer in a dialog makes no sense without its question.
            let question = (turn.start..index)
                .rev()
                .take_while(|earlier| entries[*earlier].kind != EntryKind::Person);
            if let Some(question) =
                question.into_iter().find(|earlier| entries[*earlier].kind == EntryKind::Question)
            {
                self.choose_first(question);
            }
        }
        if request.is_none()
            && let Some(plan) = turn.clone().find(|index| entries[*index].kind == EntryKind::Plan)
        {
            self.choose_first(plan);
        }
        self.choose_last_words(turn.clone());

        // A prompt that interrupted the agent adds to the request before it.
        if let Some(last) = turn.start.checked_sub(1)
            && request.is_some()
            && entries[last].kind.speaker() != "agent"
            && let Some(earlier) = self.dialogue.request_of(&self.dialogue.turn_of(last))
            && entries[last].kind != EntryKind::PersonsCommand
            && !entries[earlier].text.starts_with('/')
        {
            self.choose_request(earlier);
            request = Some(earlier);
        }

        // "Yes, do that" needs what it answers, and the request before that.
        let is_reply = |request: Option<usize>| {
            request.is_some_and(|index| is_short_reply(&entries[index].text))
        };
        for (distance, earlier) in self.dialogue.earlier_turns(turn.start).enumerate() {
            if !is_reply(request) {
                break;
            }
            request = self.dialogue.request_of(&earlier);
            if distance == 0 {
                self.choose_last_words(earlier);
            }
            if let Some(index) = request
                && !is_reply(request)
            {
                self.choose_request(index);
            }
        }
    }

    fn choose_request(&mut self, entry: usize) {
        let parts = self.parts_of(entry);
        if self.rows_of(parts.clone()) <= REQUEST_ROWS {
            self.choose(parts);
        } else {
            // People type their own words before or after a long paste.
            self.choose([parts.start, parts.end - 1]);
        }
    }

    /// Chooses the first paragraph that is no heading, and what it introduces.
    fn choose_first(&mut self, entry: usize) {
        let paragraph = |index: usize| &self.candidates[index].paragraph;
        let parts = self.parts_of(entry);
        let Some(first) =
            parts.clone().find(|index| paragraph(*index).kind == ParagraphKind::Prose)
        else {
            return;
        };
        let count = if paragraph(first).text.ends_with(':') { 2 } else { 1 };
        self.choose(first..parts.end.min(first + count));
    }

    fn choose_last_words(&mut self, turn: Range<usize>) {
        let entries = &self.dialogue.entries;
        let Some(entry) = turn.into_iter().rfind(|index| entries[*index].kind.speaker() == "agent")
        else {
            return;
        };
        let parts = self.parts_of(entry);
        let paragraph = |index: usize| &self.candidates[index].paragraph;
        let is_prose = |index: &usize| {
            paragraph(*index).kind == ParagraphKind::Prose && !paragraph(*index).text.ends_with(':')
        };
        let Some(last) = parts.clone().rfind(is_prose).or(parts.clone().next_back()) else {
            return;
        };

        let block_start = parts
            .clone()
            .find(|index| paragraph(*index).block == paragraph(last).block)
            .unwrap_or(last);
        let has_introduction =
            block_start > parts.start && paragraph(block_start - 1).text.ends_with(':');
        let starts = [block_start - usize::from(has_introduction), block_start];
        let start =
            starts.into_iter().find(|start| self.rows_of(*start..last + 1) <= LAST_BLOCK_ROWS);
        self.choose(start.unwrap_or(last)..last + 1);
    }

    fn score(&self, words: &SearchWords) -> Vec<f64> {
        let mut scores = words
            .score_texts(self.candidates.iter().map(|candidate| candidate.paragraph.text.as_str()));
        for (score, candidate) in scores.iter_mut().zip(&self.candidates) {
            *score *= weight_of(&candidate.paragraph);
        }
        scores
    }

    /// Scores the paragraphs of the nearby turns. The agent's words just before the edit count even without any name.
    fn score_by_code(&self, words: &PassageWords, main: usize) -> Vec<f64> {
        let entries = &self.dialogue.entries;
        let nearby = self.dialogue.nearby(main);
        let turn = self.dialogue.turn_of(main);
        let before_edit =
            (turn.start..main).rfind(|index| entries[*index].kind == EntryKind::Agent);
        let mut scores = self.score(&words.code);
        // The neighbouring lines often come from the turn before, whose reasons were for them.
        let line_scores = self.score(&words.line);
        for (index, (score, Candidate { entry, paragraph, .. })) in
            scores.iter_mut().zip(&self.candidates).enumerate()
        {
            let is_said = match entries[*entry].kind {
                EntryKind::Pasted | EntryKind::PersonsCommand => false,
                // Codex does not mark a pasted log.
                EntryKind::Person => {
                    !paragraph.text.contains('\n') || gives_reason(&paragraph.text)
                }
                _ => true,
            };
            if !is_said || !nearby.contains(entry) {
                *score = 0.0;
            } else if !turn.contains(entry) {
                *score = 0.6 * line_scores[index];
            } else if gives_reason(&paragraph.text) {
                *score += if Some(*entry) == before_edit { 2.0 } else { 1.0 };
            }
        }
        scores
    }

    /// Chooses the best paragraphs that fit. The very best is chosen even without room, if `is_needed` says so.
    fn fill(&mut self, scores: &[f64], rows: usize, is_needed: impl Fn(&str) -> bool) {
        let ranked = best_first(scores);
        let Some(&best) = ranked.first() else { return };
        if is_needed(&self.candidates[best].paragraph.text) {
            self.choose([best]);
        }

        let chosen = self.candidates.iter().filter(|candidate| candidate.is_chosen);
        let mut used: usize = chosen.map(|candidate| candidate.rows).sum();
        for index in ranked
            .into_iter()
            .take_while(|index| scores[*index] >= scores[best] * MIN_SHARE_OF_BEST)
        {
            let candidate = &mut self.candidates[index];
            if !candidate.is_chosen && used + candidate.rows <= rows {
                candidate.is_chosen = true;
                used += candidate.rows;
            }
        }
    }

    fn finish(self) -> Vec<DialogueEntry> {
        let by_entry = self.candidates.chunk_by(|one, next| one.entry == next.entry);
        let shown = by_entry.filter(|parts| parts.iter().any(|part| part.is_chosen));
        shown
            .map(|parts| DialogueEntry {
                text: join_chosen(parts),
                ..self.dialogue.entries[parts[0].entry]
            })
            .collect()
    }

    fn parts_of(&self, entry: usize) -> Range<usize> {
        let start = self.candidates.partition_point(|candidate| candidate.entry < entry);
        start..self.candidates.partition_point(|candidate| candidate.entry <= entry)
    }

    fn rows_of(&self, parts: Range<usize>) -> usize {
        self.candidates[parts].iter().map(|candidate| candidate.rows).sum()
    }

    fn choose(&mut self, indices: impl IntoIterator<Item = usize>) {
        for index in indices {
            self.candidates[index].is_chosen = true;
        }
    }
}

impl CommitSummary {
    /// Returns the first paragraphs of its body as plain text, as far as whole sentences fit. Trailers are left out.
    #[must_use]
    pub fn body_start(&self, paragraph_count: usize, size: PassageSize) -> String {
        let is_trailer = |line: &str| {
            line.split_once(": ").is_some_and(|(name, _)| name.contains('-') && !name.contains(' '))
        };
        let lines: Vec<_> = self.body.lines().take(200).filter(|line| !is_trailer(line)).collect();
        let body =
            DialogueEntry::of(self.authored_at, TranscriptEvent::Agent(lines.join("\n")), false);
        let dialogue = Dialogue { entries: body.into_iter().collect(), ..Dialogue::default() };

        let mut parts =
            PassageBuilder::of(&dialogue, 0..dialogue.entries.len(), size.columns).candidates;
        let first_block = parts.first().map_or(0, |part| part.paragraph.block);
        let introduces = parts
            .iter()
            .any(|part| part.paragraph.block == first_block && part.paragraph.text.ends_with(':'));
        let paragraph_count = paragraph_count.saturating_add(introduces.into());
        parts.retain(|part| part.paragraph.block - first_block < paragraph_count);
        let mut rows = 0;
        for part in &mut parts {
            part.is_chosen = rows == 0 || rows + part.rows <= size.rows;
            rows += part.rows;
        }
        join_chosen(&parts)
    }
}

/// Joins the chosen parts of one entry, and marks where text is left out after one, or within a paragraph before it.
fn join_chosen(parts: &[Candidate]) -> String {
    let mut text = String::new();
    let mut follows_chosen = false;
    for Candidate { paragraph, is_chosen, .. } in parts {
        if *is_chosen {
            text += match (paragraph.continues_line, follows_chosen, text.is_empty()) {
                (true, true, _) => " ",
                (.., true) => "",
                _ => "\n",
            };
            if paragraph.continues_line && text.is_empty() {
                text.extend([GAP, " "]);
            }
            text += &paragraph.text;
        } else if follows_chosen {
            text.extend([" ", GAP]);
        }
        follows_chosen = *is_chosen;
    }
    text
}

fn weight_of(paragraph: &Paragraph) -> f64 {
    let start = paragraph.text.chars().take(12).collect::<String>().to_lowercase();
    match paragraph.kind {
        ParagraphKind::Heading => 0.0,
        ParagraphKind::Verbatim => 0.3,
        ParagraphKind::Prose if gives_reason(&paragraph.text) => 2.0,
        // It only introduces a list or some code.
        ParagraphKind::Prose if paragraph.text.ends_with(':') => 0.0,
        ParagraphKind::Prose if ANNOUNCEMENTS.iter().any(|words| start.starts_with(words)) => 0.4,
        ParagraphKind::Prose => 1.0,
    }
}

fn gives_reason(text: &str) -> bool {
    let text = text.to_lowercase();
    REASON_WORDS.iter().any(|words| text.contains(words))
}

fn is_short_reply(request: &str) -> bool {
    let request = request.to_lowercase();
    let words: Vec<_> = request
        .split(|character: char| !character.is_alphanumeric())
        .filter(|word| !word.is_empty())
        .take(13)
        .collect();
    let points_back = |word: &&str| {
        POINTING_WORDS.split(' ').any(|pointing| pointing == *word) || word.parse::<u8>().is_ok()
    };
    match words.len() {
        _ if request.starts_with('/') => false,
        0..=3 => request.len() < 40,
        4..=7 => words.iter().any(points_back),
        8..=12 => points_back(&words[0]),
        _ => false,
    }
}

/// Returns the indices of the scores above 0, starting with the greatest.
fn best_first(scores: &[f64]) -> Vec<usize> {
    let mut indices: Vec<_> = (0..scores.len()).filter(|index| scores[*index] > 0.0).collect();
    indices.sort_by(|one, other| scores[*other].total_cmp(&scores[*one]));
    indices
}

/// Estimates the rows of a text. Wrapping between words loses a few columns of each.
fn count_rows(text: &str, columns: usize) -> usize {
    let usable = columns.saturating_sub(5).max(8);
    text.lines().map(|line| line.chars().count().div_ceil(usable).max(1)).sum()
}
