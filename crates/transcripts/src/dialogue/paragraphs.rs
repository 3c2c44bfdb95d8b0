//! Splits an entry into paragraphs of plain text. The agent writes Markdown, and a list stays a list.
//! Spec: §11 "Answers"

use messaging_core::secrets;
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::{DialogueEntry, EntryKind};

/// A longer paragraph is offered in parts, each of whole sentences or lines.
const PART_BYTES: usize = 200;
/// A text that has no sentences, such as minified JSON, is split between words beyond this.
const SENTENCE_BYTES: usize = 700;
const MAX_INDENT: usize = 3;

/// A paragraph, an item of a list, or a part of a long one.
#[derive(Debug)]
pub(super) struct Paragraph {
    pub(super) text: String,
    pub(super) kind: ParagraphKind,
    /// The items of one list, and the parts of one paragraph, have the same number.
    pub(super) block: usize,
    /// Whether it goes on in the line of the part before it.
    pub(super) continues_line: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ParagraphKind {
    #[default]
    Prose,
    Heading,
    /// Code, or a table.
    Verbatim,
}

#[derive(Default)]
struct MarkdownWriter {
    paragraphs: Vec<Paragraph>,
    text: String,
    kind: ParagraphKind,
    block: usize,
    depth: usize,
    /// The next number of each open list, if it has numbers.
    lists: Vec<Option<u64>>,
    /// Where the text of the open link starts, and its address.
    link: Option<(usize, String)>,
}

/// Returns the paragraphs of an entry, without secrets.
pub(super) fn split(entry: &DialogueEntry) -> Vec<Paragraph> {
    split_whole(entry).into_iter().flat_map(split_long).collect()
}

/// Returns an entry as plain text, with an empty line between its blocks.
pub(super) fn to_plain_text(entry: &DialogueEntry) -> String {
    let paragraphs = split_whole(entry);
    let blocks = paragraphs.chunk_by(|one, next| one.block == next.block);
    let join = |block: &[Paragraph]| {
        block.iter().map(|part| part.text.as_str()).collect::<Vec<_>>().join("\n")
    };
    blocks.map(join).collect::<Vec<_>>().join("\n\n")
}

fn split_whole(entry: &DialogueEntry) -> Vec<Paragraph> {
    let text =
        secrets::redact_with_addresses(&entry.text.replace("\r\n", "\n")).replace('\t', "    ");
    // People rarely mean Markdown, and it would swallow the underscores of `__init__`.
    if !matches!(entry.kind, EntryKind::Agent | EntryKind::Question | EntryKind::Plan) {
        let blocks = text
            .split("\n\n")
            .map(|block| block.trim_matches('\n'))
            .filter(|block| !block.trim().is_empty());
        let to_paragraph = |(block, text): (usize, &str)| Paragraph {
            text: text.trim_end().to_owned(),
            kind: ParagraphKind::Prose,
            block,
            continues_line: false,
        };
        return blocks.enumerate().map(to_paragraph).collect();
    }

    let mut writer = MarkdownWriter::default();
    for (event, range) in Parser::new_ext(&text, Options::ENABLE_TABLES).into_offset_iter() {
        writer.write(event, &text[..range.start], &text[range]);
    }
    writer.end_paragraph();
    writer.paragraphs
}

impl MarkdownWriter {
    fn write(&mut self, event: Event<'_>, before: &str, source: &str) {
        match event {
            Event::Start(Tag::Strong) | Event::End(TagEnd::Strong)
                if !is_emphasis(before, source) =>
            {
                self.text += &source[..2];
            }
            Event::Start(Tag::Emphasis) | Event::End(TagEnd::Emphasis)
                if !is_emphasis(before, source) =>
            {
                self.text += &source[..1];
            }
            Event::Start(Tag::Emphasis | Tag::Strong | Tag::Image { .. })
            | Event::End(TagEnd::Emphasis | TagEnd::Strong | TagEnd::Image) => {}
            Event::Start(Tag::Link { dest_url, .. }) => {
                self.link = Some((self.text.len(), dest_url.into_string()))
            }
            Event::End(TagEnd::Link) => self.end_link(),
            Event::Start(Tag::TableCell) if !self.text.is_empty() => self.text += " | ",
            Event::Start(Tag::TableCell) | Event::End(TagEnd::TableCell) => {}
            Event::Start(tag) => self.begin_block(&tag),
            Event::End(tag) => self.end_block(tag),
            Event::Code(code) => self.text.extend(["`", &code, "`"]),
            Event::Text(text) | Event::Html(text) | Event::InlineHtml(text) => self.text += &text,
            Event::SoftBreak => self.text.push(' '),
            Event::HardBreak => self.text.push('\n'),
            _ => {}
        }
    }

    fn begin_block(&mut self, tag: &Tag<'_>) {
        // The first paragraph of an item follows its marker.
        let is_after_marker =
            matches!(tag, Tag::Paragraph) && !self.lists.is_empty() && self.text.ends_with(' ');
        if !is_after_marker {
            self.end_paragraph();
        }
        self.block += usize::from(self.depth == 0);
        self.depth += 1;

        let indent = "  ".repeat(self.lists.len().min(MAX_INDENT));
        match (tag, self.lists.last_mut()) {
            (Tag::List(first), _) => self.lists.push(*first),
            (Tag::Item, Some(Some(number))) => {
                self.text = format!("{}{number}. ", &indent[2..]);
                *number += 1;
            }
            (Tag::Item, Some(None)) => self.text = format!("{}- ", &indent[2..]),
            (Tag::Paragraph, _) if !is_after_marker => self.text = indent,
            (Tag::Heading { .. }, _) => self.kind = ParagraphKind::Heading,
            (Tag::CodeBlock(_) | Tag::TableHead | Tag::TableRow | Tag::HtmlBlock, _) => {
                self.kind = ParagraphKind::Verbatim
            }
            _ => {}
        }
    }

    fn end_block(&mut self, tag: TagEnd) {
        self.end_paragraph();
        self.depth = self.depth.saturating_sub(1);
        if matches!(tag, TagEnd::List(_)) {
            self.lists.pop();
        }
    }

    /// Keeps an address on the web. Codex also links each file name to its long path, which says nothing new.
    fn end_link(&mut self) {
        if let Some((start, address)) = self.link.take()
            && address.starts_with("http")
            && self.text.get(start..) != Some(&address)
        {
            self.text += &format!(" ({address})");
            // An item that starts with a link is most often one of a list of sources.
            if !self.lists.is_empty() && start <= "1. ".len() {
                self.kind = ParagraphKind::Verbatim;
            }
        }
    }

    fn end_paragraph(&mut self) {
        let text = std::mem::take(&mut self.text);
        let kind = std::mem::take(&mut self.kind);
        if !text.trim().is_empty() {
            // Markdown can spell a key with escapes or emphasis.
            let text = secrets::redact_with_addresses(text.trim_end());
            self.paragraphs.push(Paragraph {
                text,
                kind,
                block: self.block,
                continues_line: false,
            });
        }
    }
}

/// Whether Markdown's emphasis was meant. The signs in `__init__`, `src/**/*.md` and `a*b*c` are text.
fn is_emphasis(before: &str, source: &str) -> bool {
    let inner = source.trim_matches(['*', '_']);
    let is_in_word = before.ends_with(|last: char| last.is_ascii_alphanumeric() || last == '/');
    !is_in_word
        && !source.starts_with("__")
        && !inner.starts_with(['.', '/'])
        && !inner.ends_with('/')
}

fn split_long(paragraph: Paragraph) -> Vec<Paragraph> {
    let mut parts = Vec::new();
    let mut rest = paragraph.text.as_str();
    let mut continues_line = false;
    while !rest.is_empty() {
        let (text, after) = rest.split_at(part_length(rest));
        parts.push(Paragraph { text: text.trim_end().to_owned(), continues_line, ..paragraph });
        continues_line = !text.ends_with('\n');
        rest = after;
    }
    parts.retain(|part| !part.text.is_empty());
    parts
}

/// Returns the length of the sentences or lines that fit into one part, which are at least one.
fn part_length(text: &str) -> usize {
    const PART_LINES: usize = 3;

    let start = &text[..text.floor_char_boundary(SENTENCE_BYTES)];
    let last_line_end =
        start.match_indices('\n').nth(PART_LINES - 1).map_or(usize::MAX, |(at, _)| at + 1);
    let limit = PART_BYTES.min(last_line_end);
    if text.len() <= limit {
        return text.len();
    }

    let mut ends =
        start.char_indices().filter_map(|(at, sign)| sentence_end(start, at, sign)).peekable();
    let first = ends.peek().copied();
    let between_words = || start.rfind(' ').map_or(start.len(), |space| space + 1);
    let without_end = || if text.len() == start.len() { text.len() } else { between_words() };
    ends.take_while(|end| *end <= limit).last().or(first).unwrap_or_else(without_end)
}

/// Returns where the next sentence or line starts, if one ends with this sign.
fn sentence_end(text: &str, at: usize, sign: char) -> Option<usize> {
    let end = at + sign.len_utf8();
    if matches!(sign, '\n' | '。' | '！' | '？') {
        return Some(end);
    }

    let next = text[end..].strip_prefix(' ')?;
    let line = text[..at].rsplit('\n').next().unwrap_or_default();
    let word = line.rsplit([' ', '(']).next().unwrap_or_default();
    let is_item_number =
        line.trim_start() == word && word.bytes().all(|byte| byte.is_ascii_digit());
    let is_abbreviation = is_item_number || ["e.g", "i.e", "vs", "cf"].contains(&word);
    (matches!(sign, '.' | '!' | '?') && !is_abbreviation && !next.starts_with(' '))
        .then_some(end + 1)
}
