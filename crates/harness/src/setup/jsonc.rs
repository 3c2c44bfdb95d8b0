//! Parses JSON with comments into byte spans, so that one value can be edited and every other byte
//! preserved.
//!
//! Spec: §11
//!
//! Comments (`//`, `/* */`) and trailing commas are accepted, because some harnesses accept them.
//!
//! `jsonc-parser` 0.34 cannot replace this: it spreads a one-line object over several lines when it adds a member, and
//! deletes the comments beside one that it removes.

use std::ops::Range;

use serde_json::{Map, Value};

/// A syntax error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct JsoncSyntaxError {
    /// The byte offset of the error.
    pub(crate) at: usize,
}

/// A value and its position.
#[derive(Clone, Debug)]
pub(crate) struct JsoncNode {
    /// The value's byte range.
    pub(crate) span: Range<usize>,
    /// The value's type and content.
    pub(crate) kind: JsoncNodeKind,
}

/// The kinds of value.
#[derive(Clone, Debug)]
pub(crate) enum JsoncNodeKind {
    /// An object or an array, with its items.
    Container(JsoncContainer),
    /// Any other value.
    Scalar(Value),
}

/// An object or an array.
#[derive(Clone, Debug)]
pub(crate) struct JsoncContainer {
    /// Whether this is an object rather than an array.
    pub(crate) object: bool,
    /// Its items, in order.
    pub(crate) items: Vec<JsoncItem>,
    /// The offset after the last content that is not white space: an item, a comma, a comment or
    /// the opening bracket.
    pub(crate) filled: usize,
    /// Whether the content that ends at `filled` is a line comment.
    pub(crate) ends_in_line_comment: bool,
}

/// One item of a container.
#[derive(Clone, Debug)]
pub(crate) struct JsoncItem {
    /// The offset after the last content before the item that is not white space.
    pub(crate) lead: usize,
    /// Whether that content is a line comment.
    pub(crate) after_line_comment: bool,
    /// The byte range from the key (in an array, the value) to the end of the value.
    pub(crate) span: Range<usize>,
    /// Its key; empty in an array.
    pub(crate) key: String,
    /// Its value.
    pub(crate) value: JsoncNode,
    /// The offset of the comma after the item.
    pub(crate) comma: Option<usize>,
}

/// The maximum nesting depth.
const DEPTH: usize = 128;

/// Parses a file. Returns `None` if it contains only white space and comments.
///
/// Errors: the offset of a syntax error.
pub(crate) fn parse(text: &str) -> Result<Option<JsoncNode>, JsoncSyntaxError> {
    let mut reader = JsoncParser { text, at: 0, filled: 0, in_line_comment: false };
    if text.starts_with('\u{feff}') {
        reader.at = '\u{feff}'.len_utf8();
    }
    reader.skip_trivia()?;
    if reader.at == text.len() {
        return Ok(None);
    }
    let node = reader.parse_value(0)?;
    reader.skip_trivia()?;
    if reader.at < text.len() {
        return Err(reader.syntax_error());
    }
    Ok(Some(node))
}

impl JsoncNode {
    /// Returns the value without spans. For a duplicate key the last one wins, as in the harnesses.
    pub(crate) fn value(&self) -> Value {
        match &self.kind {
            JsoncNodeKind::Scalar(value) => value.clone(),
            JsoncNodeKind::Container(JsoncContainer { object: true, items, .. }) => {
                let members = items.iter().map(|item| (item.key.clone(), item.value.value()));
                Value::Object(members.collect::<Map<_, _>>())
            }
            JsoncNodeKind::Container(JsoncContainer { items, .. }) => {
                Value::Array(items.iter().map(|item| item.value.value()).collect())
            }
        }
    }

    /// Returns the offset of the first comma that no item follows.
    pub(crate) fn trailing_comma(&self) -> Option<usize> {
        let items = &self.container()?.items;
        items.iter().find_map(|item| item.value.trailing_comma()).or(items.last()?.comma)
    }

    /// Returns the container, if the node is one.
    pub(crate) fn container(&self) -> Option<&JsoncContainer> {
        match &self.kind {
            JsoncNodeKind::Container(container) => Some(container),
            JsoncNodeKind::Scalar(_) => None,
        }
    }

    /// Returns the container, if the node is an object.
    pub(crate) fn object(&self) -> Option<&JsoncContainer> {
        self.container().filter(|container| container.object)
    }
}

struct JsoncParser<'a> {
    text: &'a str,
    at: usize,
    /// The offset after the last content that was not white space.
    filled: usize,
    in_line_comment: bool,
}

impl JsoncParser<'_> {
    fn syntax_error(&self) -> JsoncSyntaxError {
        JsoncSyntaxError { at: self.at }
    }

    fn remaining_text(&self) -> &str {
        self.text.get(self.at..).unwrap_or_default()
    }

    fn peek_byte(&self) -> Option<u8> {
        self.remaining_text().bytes().next()
    }

    /// Advances past `bytes` bytes of content other than white space.
    fn advance(&mut self, bytes: usize) {
        self.at += bytes;
        self.filled = self.at;
        self.in_line_comment = false;
    }

    fn skip_trivia(&mut self) -> Result<(), JsoncSyntaxError> {
        loop {
            let rest = self.remaining_text();
            let whitespace_len =
                rest.len() - rest.trim_start_matches([' ', '\t', '\r', '\n']).len();
            self.at += whitespace_len;
            let rest = self.remaining_text();
            if rest.starts_with("//") {
                let line = rest.find('\n').unwrap_or(rest.len());
                let line = rest.get(..line).unwrap_or(rest).trim_end_matches('\r').len();
                self.advance(line);
                self.in_line_comment = true;
            } else if rest.starts_with("/*") {
                let end = rest.get(2..).and_then(|inner| inner.find("*/"));
                let end = end.ok_or_else(|| self.syntax_error())?;
                self.advance(end + 4);
            } else {
                return Ok(());
            }
        }
    }

    fn parse_value(&mut self, depth: usize) -> Result<JsoncNode, JsoncSyntaxError> {
        let start = self.at;
        let kind = match self.peek_byte() {
            Some(b'{' | b'[') if depth < DEPTH => {
                JsoncNodeKind::Container(self.parse_container(depth)?)
            }
            Some(b'"') => JsoncNodeKind::Scalar(Value::String(self.parse_string()?)),
            Some(_) => {
                let remaining_text = self.remaining_text();
                let is_literal_byte = |b: u8| b.is_ascii_alphanumeric() || b"+-.".contains(&b);
                let length = remaining_text.bytes().take_while(|b| is_literal_byte(*b)).count();
                let scalar = remaining_text.get(..length).unwrap_or_default();
                let scalar = serde_json::from_str(scalar).map_err(|_| self.syntax_error())?;
                self.advance(length);
                JsoncNodeKind::Scalar(scalar)
            }
            None => return Err(self.syntax_error()),
        };
        Ok(JsoncNode { span: start..self.at, kind })
    }

    fn parse_string(&mut self) -> Result<String, JsoncSyntaxError> {
        let remaining_text = self.remaining_text();
        let mut escaped = true;
        let mut end = None;
        for (at, b) in remaining_text.bytes().enumerate() {
            match b {
                _ if escaped => escaped = false,
                b'\\' => escaped = true,
                b'"' => {
                    end = Some(at + 1);
                    break;
                }
                _ => {}
            }
        }
        let end = end.ok_or_else(|| self.syntax_error())?;
        let text = remaining_text.get(..end).unwrap_or_default();
        let text = serde_json::from_str(text).map_err(|_| self.syntax_error())?;
        self.advance(end);
        Ok(text)
    }

    fn parse_container(&mut self, depth: usize) -> Result<JsoncContainer, JsoncSyntaxError> {
        let is_object = self.peek_byte() == Some(b'{');
        let closing_byte = if is_object { b'}' } else { b']' };
        self.advance(1);

        let mut items: Vec<JsoncItem> = Vec::new();
        loop {
            self.skip_trivia()?;
            if self.peek_byte() == Some(closing_byte) {
                break;
            }
            // Two items must be separated by a comma, which is recorded with the item before it.
            if items.last().is_some_and(|last| last.comma.is_none()) {
                return Err(self.syntax_error());
            }

            let previous_content_end = self.filled;
            let after_line_comment = self.in_line_comment;
            let start = self.at;
            let key = if is_object {
                if self.peek_byte() != Some(b'"') {
                    return Err(self.syntax_error());
                }
                let key = self.parse_string()?;
                self.skip_trivia()?;
                if self.peek_byte() != Some(b':') {
                    return Err(self.syntax_error());
                }
                self.advance(1);
                self.skip_trivia()?;
                key
            } else {
                String::new()
            };
            let value = self.parse_value(depth + 1)?;
            let span = start..self.at;

            self.skip_trivia()?;
            let comma = (self.peek_byte() == Some(b',')).then_some(self.at);
            if comma.is_some() {
                self.advance(1);
            }
            items.push(JsoncItem {
                lead: previous_content_end,
                after_line_comment,
                span,
                key,
                value,
                comma,
            });
        }

        let content_end = self.filled;
        let ends_in_line_comment = self.in_line_comment;
        self.advance(1);
        Ok(JsoncContainer { object: is_object, items, filled: content_end, ends_in_line_comment })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn comments_and_trailing_commas_are_parsed() {
        let text = "\u{feff}// top\n{ /* a */ \"a\": [1, 2.5e3, /* two */ true,], // end\n \"b\": {\"c\": \"\\\"}\"}, }\n// after";
        let node = parse(text).unwrap().unwrap();
        assert_eq!(node.value(), json!({"a": [1, 2.5e3, true], "b": {"c": "\"}"}}));
        assert!(parse(" // nothing\n /* at all */").unwrap().is_none());
        assert!(parse("").unwrap().is_none());
    }

    #[test]
    fn malformed_json_is_refused_with_the_error_position() {
        for (bad, at) in [
            ("{", 1),
            ("{,}", 1),
            ("{\"a\" 1}", 5),
            ("{\"a\": 1 \"b\": 2}", 8),
            ("[1,,2]", 3),
            ("{} x", 3),
            ("{\"a\": nope}", 6),
            ("[\"open]", 1),
            ("/* open", 0),
            ("{a: 1}", 1),
        ] {
            assert_eq!(parse(bad).map(|_| ()).unwrap_err(), JsoncSyntaxError { at }, "{bad}");
        }
        assert!(parse(&"[".repeat(100_000)).is_err());
    }
}
