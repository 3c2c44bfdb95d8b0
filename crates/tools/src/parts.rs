//! Renders the parts of messages and artifacts for an agent, in chunks if they are long.
//! Spec: §11 "Authors"

use messaging_core::b64;
use messaging_core::file::StoredFile;
use messaging_core::peer_text::{FenceKind, Lineage, fence_with};
use messaging_core::random::Random;
use messaging_ipc::shapes::{A2aObject, Content};
use serde_json::{Map, Value};

use crate::AgentTools;
use crate::fencing::TextAuthor;
use crate::link::AgentLink;
use crate::output_budget::OutputBudget;
use crate::results::tasks::SectionHeader;
use crate::results::{PartContent, PartOutput};

/// The maximum bytes of one part's content in one answer.
const MAX_PART_BYTES: usize = 65_536;

/// The parts from one author, with the fields shown alongside them.
pub(crate) struct AuthoredParts<'a> {
    pub(crate) author: TextAuthor,
    pub(crate) from: &'a str,
    pub(crate) kind: FenceKind,
    /// The sender's relation to the reader, for the fence.
    pub(crate) lineage: Option<Lineage<'a>>,
    pub(crate) object: &'a A2aObject,
    pub(crate) header: SectionHeader,
}

/// A position in a list of sections: the section, the part and the byte offset.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct PartReadPosition {
    pub(crate) section: usize,
    pub(crate) part: usize,
    pub(crate) offset: usize,
    /// The item's last update time when the cursor was created, in ms. Used to detect changes
    /// between pages.
    pub(crate) as_of: u64,
}

impl PartReadPosition {
    /// Encodes the position as a cursor.
    pub(crate) fn cursor(self) -> String {
        let Self { section, part, offset, as_of } = self;
        b64::encode(format!("{section}.{part}.{offset}.{as_of}").as_bytes())
    }

    /// Decodes a cursor.
    pub(crate) fn parse(cursor: &str) -> Option<Self> {
        let bytes = b64::decode(cursor).ok()?;
        let mut numbers = std::str::from_utf8(&bytes).ok()?.split('.');
        let mut next_number = || numbers.next()?.parse::<usize>().ok();
        let section = next_number()?;
        let part = next_number()?;
        let offset = next_number()?;
        let as_of = numbers.next().and_then(|at| at.parse().ok()).unwrap_or_default();
        Some(Self { section, part, offset, as_of })
    }
}

/// The rendered portion of a list of sections.
pub(crate) struct RenderedPartsPage {
    /// The index and rendered parts of each section shown.
    pub(crate) shown: Vec<(usize, Vec<PartOutput>)>,
    /// The position to continue at, or `None` if everything was shown.
    pub(crate) next: Option<PartReadPosition>,
}

/// A part's pageable text, and the field that shows it.
struct PageablePartText<'a> {
    kind: &'static str,
    to_content: fn(String) -> PartContent,
    text: std::borrow::Cow<'a, str>,
    bytes: Option<usize>,
}

fn pageable_text(content: Content<'_>) -> PageablePartText<'_> {
    use std::borrow::Cow;
    match content {
        Content::Text(text) => PageablePartText {
            kind: "text",
            to_content: PartContent::Text,
            text: Cow::Borrowed(text),
            bytes: None,
        },
        Content::Url(url) => PageablePartText {
            kind: "url",
            to_content: PartContent::Url,
            text: Cow::Borrowed(url),
            bytes: None,
        },
        Content::Data(data) => {
            let text = Cow::Owned(messaging_core::json::print(data));
            PageablePartText { kind: "data", to_content: PartContent::Data, text, bytes: None }
        }
        Content::Raw(raw) => {
            let bytes = b64::decode_standard(raw).unwrap_or_default();
            let length = bytes.len();
            // For binary data, show only the size.
            let text = String::from_utf8(bytes).unwrap_or_default();
            PageablePartText {
                kind: "file",
                to_content: PartContent::File,
                text: Cow::Owned(text),
                bytes: Some(length),
            }
        }
    }
}

impl<L: AgentLink, R: Random + Send> AgentTools<L, R> {
    /// Renders sections from `start` until the budget runs out.
    pub(crate) fn render_page(
        &self,
        sections: &[AuthoredParts<'_>],
        start: PartReadPosition,
        budget: &mut OutputBudget,
    ) -> RenderedPartsPage {
        let mut rendered_parts = Vec::new();
        for (number, section) in sections.iter().enumerate().skip(start.section) {
            let first_part = if number == start.section { start.part } else { 0 };
            let mut parts = Vec::new();
            if !budget.reserve(&section.header) {
                let next =
                    PartReadPosition { section: number, part: first_part, offset: 0, ..start };
                return RenderedPartsPage { shown: rendered_parts, next: Some(next) };
            }
            for (at, (content, members)) in section.object.parts().enumerate().skip(first_part) {
                let part_position =
                    PartReadPosition { section: number, part: at, offset: 0, ..start };
                let offset = if part_position == (PartReadPosition { offset: 0, ..start }) {
                    start.offset
                } else {
                    0
                };
                let (part, next) = match self.render_part(section, content, members, offset, budget)
                {
                    Some((part, end)) => {
                        (Some(part), end.map(|offset| PartReadPosition { offset, ..part_position }))
                    }
                    None => (None, Some(PartReadPosition { offset, ..part_position })),
                };
                parts.extend(part);
                if let Some(next) = next {
                    rendered_parts.push((number, parts));
                    return RenderedPartsPage { shown: rendered_parts, next: Some(next) };
                }
            }
            rendered_parts.push((number, parts));
        }
        RenderedPartsPage { shown: rendered_parts, next: None }
    }

    /// Renders one part from byte `offset`, and returns the offset to continue at. Returns `None`
    /// if none of it fits.
    fn render_part(
        &self,
        section: &AuthoredParts<'_>,
        content: Content<'_>,
        members: &Map<String, Value>,
        offset: usize,
        budget: &mut OutputBudget,
    ) -> Option<(PartOutput, Option<usize>)> {
        let render_text = |text: &str, kind| {
            if kind == section.kind && section.lineage.is_some() {
                fence_with(text, section.from, kind, section.lineage, &mut *self.rng())
            } else {
                self.fence_or_sanitize(text, section.author, section.from, kind)
            }
        };
        let body = match StoredFile::of_part(members) {
            Some(file) => PageablePartText {
                kind: "file",
                to_content: PartContent::File,
                text: "".into(),
                bytes: usize::try_from(file.size).ok(),
            },
            None => pageable_text(content),
        };

        let render_name =
            |member| Some(render_text(members.get(member)?.as_str()?, FenceKind::Name));
        let mut part = PartOutput {
            author: section.author,
            r#type: body.kind,
            name: render_name("filename"),
            media_type: render_name("mediaType"),
            bytes: body.bytes,
            content: None,
            offset: None,
            truncated: false,
            next: None,
        };

        let start = floor_to_char_boundary(&body.text, offset);
        let saved_budget = *budget;
        if !budget.reserve(&part) {
            return None;
        }
        let binary = body.bytes.is_some_and(|bytes| bytes > 0) && body.text.is_empty();
        // Omit the content of a file that this session attached to its own request.
        let is_own_attachment = body.bytes.is_some()
            && section.author == TextAuthor::Ours
            && section.kind == FenceKind::Task;
        if binary || is_own_attachment {
            return Some((part, None));
        }

        let Some(end) = budget.take_text(&body.text, start, MAX_PART_BYTES) else {
            *budget = saved_budget;
            return None;
        };
        let text_slice = body.text.get(start..end).unwrap_or_default();
        let next = (end < body.text.len()).then_some(end);
        part.content = Some((body.to_content)(render_text(text_slice, section.kind)));
        part.offset = (start > 0).then_some(start);
        part.truncated = next.is_some();
        part.next = next;
        Some((part, next))
    }
}

/// Rounds `offset` down to a character boundary.
fn floor_to_char_boundary(text: &str, offset: usize) -> usize {
    let mut boundary = offset.min(text.len());
    while !text.is_char_boundary(boundary) {
        boundary = boundary.saturating_sub(1);
    }
    boundary
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_read_back() {
        let position =
            PartReadPosition { section: 3, part: 0, offset: 65_536, as_of: 1_766_000_000_000 };
        assert_eq!(PartReadPosition::parse(&position.cursor()), Some(position));
        for bad in ["", "x", "AAAA", "MS4y"] {
            assert_eq!(PartReadPosition::parse(bad), None, "{bad}");
        }
    }

    #[test]
    fn an_offset_inside_a_character_goes_back_to_its_beginning() {
        assert_eq!(floor_to_char_boundary("aé", 2), 1);
        assert_eq!(floor_to_char_boundary("aé", 9), 3);
    }
}
