//! Turns the `http` and `https` addresses in a message into links, without changing its text.

use super::WebCard;
use super::markdown::MarkdownElementKind::{Block, Code, Link, Span};
use super::markdown::MarkdownNode::{self, Element, Numbered, Text};

/// Links the addresses in a card's texts, except in code.
pub(super) fn add_links(card: &mut WebCard) {
    for (_, node) in &mut card.texts {
        link_node(node);
    }
}

fn link_node(node: &mut MarkdownNode) {
    match node {
        Text(text) if text.contains("://") => *node = Element(Span, split_at_addresses(text)),
        Text(_) | Element(Code | Block | Link, _) => {}
        Element(_, children) | Numbered(_, children) => {
            // The Markdown parser splits a text at characters such as `_` and `&`.
            children.dedup_by(|next, previous| {
                let (Text(next), Text(previous)) = (next, previous) else { return false };
                previous.push_str(next);
                true
            });
            for child in children.iter_mut() {
                link_node(child);
            }
        }
    }
}

fn split_at_addresses(text: &str) -> Vec<MarkdownNode> {
    let is_separator = |character: char| character.is_whitespace() || "<>\"`".contains(character);
    let mut nodes = Vec::new();
    let mut plain = String::new();
    for word in text.split_inclusive(is_separator) {
        let address = trim_punctuation(word.trim_end_matches(is_separator));
        if is_web_address(address)
            && let Some((before, after)) = word.split_once(address)
        {
            nodes.extend([Text(plain + before), Element(Link, vec![address.into()])]);
            plain = after.to_owned();
        } else {
            plain.push_str(word);
        }
    }
    nodes.push(Text(plain));
    nodes
}

/// Removes the sentence's punctuation around a word, but keeps the parenthesis of `Rust_(film)`.
fn trim_punctuation(word: &str) -> &str {
    let word = word.trim_start_matches(['(', '[', '\'']);
    let trimmed = word.trim_end_matches(['.', ',', ';', ':', '!', '?', '\'', ')', ']']);
    let is_unclosed = trimmed.rfind('(') > trimmed.rfind(')');
    word.get(..=trimmed.len())
        .filter(|longer| is_unclosed && longer.ends_with(')'))
        .unwrap_or(trimmed)
}

/// Whether a browser would go to the host that the reader sees. A user name, an escape in the host
/// or a letter outside ASCII could disguise it.
fn is_web_address(word: &str) -> bool {
    let Some(("http" | "https", rest)) = word.split_once("://") else { return false };
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    !host.is_empty()
        && host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:[]".contains(&byte))
        && rest.bytes().all(|byte| byte.is_ascii_graphic())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::page::markdown;

    /// Returns the text, with braces around each link.
    fn render(node: &MarkdownNode) -> String {
        match node {
            Text(text) => text.clone(),
            Element(Link, children) => format!("{{{}}}", render(&children[0])),
            Element(_, children) | Numbered(_, children) => children.iter().map(render).collect(),
        }
    }

    fn check(mut node: MarkdownNode, expected: &str) {
        link_node(&mut node);
        assert_eq!(render(&node), expected);
    }

    #[test]
    fn only_undisguised_web_addresses_become_links() {
        for expected in [
            "See {https://a.example/b?c=d#e}, or\n<{http://a.example:80}>.",
            "({https://a.example/Rust_(film)}).",
            "javascript:alert(1) javascript://https://a.example file:///a data:text/html,a",
            "https:// https:///a https://a.example@b.example https://a.example\\.b.example",
            "https://\u{430}.example https://%61.example https://a.example/\u{202e}b",
        ] {
            check(Text(expected.replace(['{', '}'], "")), expected);
        }
    }

    #[test]
    fn a_markdown_link_shows_the_whole_address() {
        check(markdown::parse("[a](https://b.example)"), "a ({https://b.example})");
        check(markdown::parse("https://a.example/_b?c&d"), "{https://a.example/_b?c&d}");
        check(markdown::parse("`https://a.example`"), "https://a.example");
    }
}
