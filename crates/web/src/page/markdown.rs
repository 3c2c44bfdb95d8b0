//! Parses a model's Markdown into a tree that has no HTML, no images and no links.

use pulldown_cmark::{CodeBlockKind, Event, Options, Parser, Tag};
use serde::Serialize;

/// The deepest nesting that is formatted.
const DEPTH: usize = 16;

/// A text, or a part of one.
#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub(super) enum MarkdownNode {
    Text(String),
    Element(MarkdownElementKind, Vec<MarkdownNode>),
    /// A numbered list, with its first number.
    Numbered(u64, Vec<MarkdownNode>),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum MarkdownElementKind {
    Document,
    Paragraph,
    Heading,
    Quote,
    List,
    Item,
    Emphasis,
    Strong,
    Code,
    Block,
    Span,
    /// A web address. Its text is its target.
    Link,
}

impl From<&str> for MarkdownNode {
    fn from(text: &str) -> Self {
        Self::Text(text.to_owned())
    }
}

/// Formats a text. It stays plain if it nests too deeply, or has link definitions, which would vanish.
pub(super) fn parse(source: &str) -> MarkdownNode {
    let parser = Parser::new_ext(source, Options::ENABLE_TABLES);
    if parser.reference_definitions().iter().next().is_some() {
        return source.into();
    }

    let mut parents = Vec::new();
    let mut nodes = Vec::new();
    let mut text_end = 0;
    for (event, range) in parser.into_offset_iter() {
        let preceding_text = source.get(..range.start).unwrap_or_default();
        let source_text = source.get(range.clone()).unwrap_or_default();
        let is_text = matches!(event, Event::Text(_));
        match event {
            Event::Start(_) if parents.len() == DEPTH => return source.into(),
            Event::Start(tag) => parents.push((tag, std::mem::take(&mut nodes))),
            Event::End(_) => {
                let Some((tag, siblings)) = parents.pop() else { return source.into() };
                let children = std::mem::replace(&mut nodes, siblings);
                nodes.push(if !changes_meaning(&tag, &children, preceding_text, source_text) {
                    element(&tag, children, source_text)
                } else if matches!(tag, Tag::List(_)) {
                    MarkdownNode::Element(MarkdownElementKind::Block, vec![source_text.into()])
                } else {
                    source_text.into()
                });
            }
            // An escape or an entity stays as it was written, as in `C:\.config` or `&amp;`.
            Event::Text(_) if source_text.starts_with('&') => nodes.push(source_text.into()),
            Event::Text(text)
                if preceding_text.ends_with('\\') && text_end < preceding_text.len() =>
            {
                nodes.push(MarkdownNode::Text(format!("\\{text}")));
            }
            Event::Text(text) => nodes.push(MarkdownNode::Text(text.into_string())),
            Event::Code(text) => nodes.push(MarkdownNode::Element(
                MarkdownElementKind::Code,
                vec![MarkdownNode::Text(text.into_string())],
            )),
            Event::SoftBreak | Event::HardBreak => nodes.push("\n".into()),
            _ => nodes.push(source_text.into()),
        }
        if is_text {
            text_end = range.end;
        }
    }
    MarkdownNode::Element(MarkdownElementKind::Document, nodes)
}

/// Formats only the fenced code blocks of a person's text. Every character stays, also the fences.
pub(super) fn parse_code_blocks(source: &str) -> MarkdownNode {
    let mut nodes = Vec::new();
    let mut shown_end = 0;
    for (event, range) in Parser::new(source).into_offset_iter() {
        if let Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(_))) = event
            && let Some(before) = source.get(shown_end..range.start)
            && let Some(code) = source.get(range.clone())
        {
            nodes.extend([
                before.into(),
                MarkdownNode::Element(MarkdownElementKind::Block, vec![code.into()]),
            ]);
            shown_end = range.end;
        }
    }
    if nodes.is_empty() {
        return source.into();
    }
    nodes.extend(source.get(shown_end..).map(Into::into));
    MarkdownNode::Element(MarkdownElementKind::Document, nodes)
}

/// Whether formatting would drop the stars of `2*3*4` or `src/*.rs`, a diff's plus, or a list's own numbers.
fn changes_meaning(tag: &Tag<'_>, children: &[MarkdownNode], before: &str, written: &str) -> bool {
    match tag {
        Tag::Emphasis | Tag::Strong => {
            before.ends_with(|c: char| c.is_alphanumeric() || "/.".contains(c))
        }
        Tag::List(None) => written.trim_start().starts_with('+'),
        Tag::List(Some(first)) => {
            let mut numbers = written
                .lines()
                .filter_map(|line| line.trim_start().split_once(['.', ')'])?.0.parse::<u64>().ok());
            !(*first..).take(children.len()).all(|shown| numbers.any(|number| number == shown))
        }
        _ => false,
    }
}

fn element(tag: &Tag<'_>, mut children: Vec<MarkdownNode>, written: &str) -> MarkdownNode {
    let kind = match tag {
        Tag::Paragraph | Tag::HtmlBlock => MarkdownElementKind::Paragraph,
        Tag::Heading { .. } => MarkdownElementKind::Heading,
        Tag::BlockQuote(_) => MarkdownElementKind::Quote,
        Tag::CodeBlock(_) => MarkdownElementKind::Block,
        Tag::List(Some(first)) => return MarkdownNode::Numbered(*first, children),
        Tag::List(None) => MarkdownElementKind::List,
        Tag::Item => MarkdownElementKind::Item,
        // Keep names such as `__init__.py` whole.
        Tag::Strong if written.starts_with('_') => return written.into(),
        Tag::Strong => MarkdownElementKind::Strong,
        Tag::Emphasis => MarkdownElementKind::Emphasis,
        Tag::Table(_) => {
            return MarkdownNode::Element(MarkdownElementKind::Block, vec![written.into()]);
        }
        Tag::Link { dest_url, title, .. } if title.is_empty() => {
            if children != [MarkdownNode::Text(dest_url.to_string())] {
                children.push(MarkdownNode::Text(format!(" ({dest_url})")));
            }
            MarkdownElementKind::Span
        }
        _ => return written.into(),
    };
    MarkdownNode::Element(kind, children)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(node: &MarkdownNode) -> String {
        match node {
            MarkdownNode::Text(text) => text.clone(),
            MarkdownNode::Element(_, all) | MarkdownNode::Numbered(_, all) => {
                all.iter().map(text).collect()
            }
        }
    }

    #[test]
    fn only_the_code_blocks_of_a_person_are_formatted() {
        let parsed = serde_json::json!(parse_code_blocks("*a*\n```sh\nls\n```\n# b"));
        assert_eq!(parsed[1], serde_json::json!(["*a*\n", ["block", ["```sh\nls\n```"]], "\n# b"]));
        for source in ["```", "```é\r\nb", "> ```\n> a\nb", "- ~~~\n\ta\n```"] {
            assert_eq!(text(&parse_code_blocks(source)), source);
        }
    }

    #[test]
    fn unsupported_markdown_is_shown_as_written() {
        let deep = ">".repeat(20_000);
        for source in
            ["<!-- a -->", "a <b>c</b>", "![a](b)", "[a](b 'c')", "[a]: b", "__init__.py", &deep]
        {
            assert_eq!(text(&parse(source)), source);
        }
        for source in ["2*3*4", "src/*.rs,lib/*.rs", "2. two\n5. five", "+ new"] {
            assert_eq!(text(&parse(source)), source);
        }
        assert_eq!(text(&parse("1. *a*\n2. **b**")), "ab");
        assert_eq!(text(&parse("[a](b) <https://c>")), "a (b) https://c");
    }
}
