//! Edits a JSON file with comments, preserving every byte outside the edit.
//!
//! Spec: §11
//!
//! Each edit parses its own result, and returns it only if it has the intended value.

use serde_json::Value;

use super::jsonc::{self, JsoncContainer, JsoncItem, JsoncNode};

/// The reason why a file cannot be edited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingsEditError {
    /// The file is not valid JSON at this line and column.
    Malformed(usize, usize),
    /// The value at this path has a different type than the harness expects.
    Kind(String),
    /// A key on the path is duplicated.
    Twice(String),
    /// Another program's server already uses the name.
    Taken(String),
    /// Servers are listed at the top level. The harness would ignore them once this key exists.
    Bare(String),
    /// The file has the name of a file that setup generates, but setup did not write it.
    Foreign,
    /// Editing would change other content of the file.
    Unfaithful,
    /// Hiding the home from Codex would replace the person's sandbox settings with wider ones.
    Widens,
    /// The home cannot be denied in this table of Codex's without changing the person's own lines.
    ByHand(String),
}

/// Returns the value at `path`, or `None` if there is none.
pub fn get(text: &str, path: &[&str]) -> Result<Option<Value>, SettingsEditError> {
    let root = read(text)?;
    let Some(mut node) = root.as_ref() else { return Ok(None) };
    for depth in 0..path.len() {
        match member(node, path, depth)? {
            Some(item) => node = &item.value,
            None if node.object().is_some() => return Ok(None),
            None => return Err(wrong_type_error(path.get(..depth).unwrap_or_default(), "")),
        }
    }
    Ok(Some(node.value()))
}

/// Sets the value at `path`, creating parent objects as needed.
pub fn set(text: &str, path: &[&str], value: &Value) -> Result<String, SettingsEditError> {
    let Some(root) = read(text)? else {
        let style = JsonFormattingStyle::of(text);
        let mut out = text.to_owned();
        if !out.is_empty() && !out.ends_with('\n') {
            out += style.newline;
        }
        out += &style.print(&nest_under_path(path, value), "");
        out += style.newline;
        return verify_value(out, path, Some(value));
    };
    let style = JsonFormattingStyle::of(text);
    let mut node = &root;
    for depth in 0..path.len() {
        match member(node, path, depth)? {
            Some(item) => node = &item.value,
            None => {
                let (Some(object), Some(key)) = (node.object(), path.get(depth)) else {
                    return Err(wrong_type_error(path.get(..depth).unwrap_or_default(), ""));
                };
                let nested_value =
                    nest_under_path(path.get(depth + 1..).unwrap_or_default(), value);
                let out = style.append_item(text, node, object, Some(key), &nested_value);
                return verify_value(out, path, Some(value));
            }
        }
    }
    if node.value() == *value {
        return Ok(text.to_owned());
    }
    let printed = style.print(value, &indent_at(text, node.span.start));
    verify_value(replace_spans(text, vec![(node.span.clone(), printed)]), path, Some(value))
}

/// Appends an item to the array at `path`, creating the array if needed.
pub fn push(text: &str, path: &[&str], value: &Value) -> Result<String, SettingsEditError> {
    let Some(mut wanted) = get(text, path)? else {
        return set(text, path, &Value::Array(vec![value.clone()]));
    };
    let expected_items = wanted.as_array_mut().ok_or_else(|| wrong_type_error(path, ""))?;
    expected_items.push(value.clone());
    let root = read(text)?;
    let node = node_at_path(root.as_ref(), path);
    let Some((node, array)) = node.and_then(|node| Some((node, node.container()?))) else {
        return Err(wrong_type_error(path, ""));
    };
    let out = JsonFormattingStyle::of(text).append_item(text, node, array, None, value);
    verify_value(out, path, Some(&wanted))
}

/// Removes the value at `path`, and every parent object that is left without members or comments.
pub fn remove(text: &str, path: &[&str]) -> Result<String, SettingsEditError> {
    let Some((last, above)) = path.split_last() else { return Ok(text.to_owned()) };
    if get(text, path)?.is_none() {
        return Ok(text.to_owned());
    }
    let root = read(text)?;
    let Some((node, object)) =
        node_at_path(root.as_ref(), above).and_then(|node| Some((node, node.object()?)))
    else {
        return Err(wrong_type_error(above, last));
    };
    let item_index = object.items.iter().position(|item| item.key == *last).unwrap_or_default();
    let out = verify_value(text_without_item(text, node, object, item_index), path, None)?;
    remove_empty_containers(out, above)
}

/// Removes an item from the array at `path`, and any containers that are left empty.
pub fn remove_item(text: &str, path: &[&str], index: usize) -> Result<String, SettingsEditError> {
    let root = read(text)?;
    let found_array =
        node_at_path(root.as_ref(), path).and_then(|node| Some((node, node.container()?)));
    let Some((node, array)) = found_array.filter(|(_, array)| index < array.items.len()) else {
        return Err(wrong_type_error(path, ""));
    };
    let mut expected_value = node.value();
    if let Some(all) = expected_value.as_array_mut() {
        all.remove(index);
    }
    let out =
        verify_value(text_without_item(text, node, array, index), path, Some(&expected_value))?;
    remove_empty_containers(out, path)
}

/// Removes the container at `path` if it is completely empty, and then its parents likewise.
fn remove_empty_containers(text: String, path: &[&str]) -> Result<String, SettingsEditError> {
    let root = read(&text)?;
    let is_empty_container = node_at_path(root.as_ref(), path).is_some_and(|node| {
        node.container().is_some_and(|container| {
            container.items.is_empty() && container.filled == node.span.start + 1
        })
    });
    if is_empty_container && !path.is_empty() { remove(&text, path) } else { Ok(text) }
}

fn read(text: &str) -> Result<Option<JsoncNode>, SettingsEditError> {
    jsonc::parse(text).map_err(|malformed| {
        let text_before_error = text.get(..malformed.at).unwrap_or(text);
        let line = text_before_error.matches('\n').count() + 1;
        let column = text_before_error.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
        SettingsEditError::Malformed(line, column)
    })
}

fn wrong_type_error(path: &[&str], key: &str) -> SettingsEditError {
    let key_path: Vec<&str> =
        path.iter().copied().chain((!key.is_empty()).then_some(key)).collect();
    SettingsEditError::Kind(key_path.join("."))
}

/// Returns the item of `node` that `path[depth]` names: by key in an object, or by index in an
/// array.
fn member<'a>(
    node: &'a JsoncNode,
    path: &[&str],
    depth: usize,
) -> Result<Option<&'a JsoncItem>, SettingsEditError> {
    let (Some(object), Some(key)) = (node.container(), path.get(depth)) else { return Ok(None) };
    if !object.object {
        return Ok(key.parse().ok().and_then(|at: usize| object.items.get(at)));
    }
    let mut matching_items = object.items.iter().filter(|item| item.key == *key);
    match (matching_items.next(), matching_items.next()) {
        (Some(_), Some(_)) => {
            Err(SettingsEditError::Twice(path.get(..=depth).unwrap_or_default().join(".")))
        }
        (first, _) => Ok(first),
    }
}

fn node_at_path<'a>(root: Option<&'a JsoncNode>, path: &[&str]) -> Option<&'a JsoncNode> {
    path.iter().enumerate().try_fold(root?, |node, (depth, _)| {
        member(node, path, depth).ok().flatten().map(|item| &item.value)
    })
}

fn nest_under_path(path: &[&str], value: &Value) -> Value {
    path.iter().rev().fold(value.clone(), |inner, key| {
        Value::Object(std::iter::once(((*key).to_owned(), inner)).collect())
    })
}

/// Returns `text` if its value at `path` is `wanted`.
fn verify_value(
    text: String,
    path: &[&str],
    wanted: Option<&Value>,
) -> Result<String, SettingsEditError> {
    if get(&text, path)?.as_ref() == wanted { Ok(text) } else { Err(wrong_type_error(path, "")) }
}

/// Replaces spans that do not overlap.
fn replace_spans(text: &str, mut edits: Vec<(std::ops::Range<usize>, String)>) -> String {
    edits.sort_by_key(|(span, _)| span.start);
    let mut out = String::with_capacity(text.len());
    let mut copied_offset = 0;
    for (span, with) in edits {
        out += text.get(copied_offset..span.start).unwrap_or_default();
        out += &with;
        copied_offset = span.end;
    }
    out + text.get(copied_offset..).unwrap_or_default()
}

/// Returns the text without one item and its leftover comma. Comments are kept.
fn text_without_item(
    text: &str,
    node: &JsoncNode,
    container: &JsoncContainer,
    at: usize,
) -> String {
    let Some(item) = container.items.get(at) else { return text.to_owned() };
    let end = item.comma.map_or(item.span.end, |comma| comma + 1);
    let is_only_content = container.items.len() == 1
        && item.lead == node.span.start + 1
        && container.filled <= end.max(item.span.end)
        // There may be a comment between the item and its comma.
        && is_blank_span(text, item.span.end..item.comma.unwrap_or(item.span.end));
    if is_only_content {
        return replace_spans(text, vec![(node.span.start + 1..node.span.end - 1, String::new())]);
    }

    let mut start = item.lead;
    if item.after_line_comment {
        // Keep the line feed that ends the comment, unless another one directly follows the item.
        let text_after_item =
            text.get(end..).unwrap_or_default().trim_start_matches([' ', '\t', '\r']);
        if !text_after_item.starts_with('\n') {
            let leading_gap = text.get(start..item.span.start).unwrap_or_default();
            start += leading_gap.find('\n').map_or(leading_gap.len(), |at| at + 1);
        }
    }

    let mut edits = Vec::new();
    match item.comma {
        Some(comma) if is_blank_span(text, item.span.end..comma) => {
            edits.push((start..end, String::new()))
        }
        Some(comma) => {
            edits.push((start..item.span.end, String::new()));
            edits.push((comma..comma + 1, String::new()));
        }
        None => {
            edits.push((start..item.span.end, String::new()));
            let before = at.checked_sub(1).and_then(|before| container.items.get(before));
            if let Some(comma) = before.and_then(|before| before.comma) {
                if comma + 1 == start {
                    edits.clear();
                    edits.push((comma..item.span.end, String::new()));
                } else {
                    edits.push((comma..comma + 1, String::new()));
                }
            }
        }
    }
    replace_spans(text, edits)
}

fn is_blank_span(text: &str, span: std::ops::Range<usize>) -> bool {
    text.get(span).is_none_or(|between| between.trim().is_empty())
}

/// Returns the indentation of the line that contains offset `at`.
fn indent_at(text: &str, at: usize) -> String {
    let preceding_text = text.get(..at).unwrap_or_default();
    let line = preceding_text.rsplit('\n').next().unwrap_or_default();
    line.chars().take_while(|c| matches!(c, ' ' | '\t')).collect()
}

/// A file's line ending and indentation.
struct JsonFormattingStyle {
    newline: &'static str,
    unit: String,
}

impl JsonFormattingStyle {
    fn of(text: &str) -> Self {
        let newline = if text.contains("\r\n") { "\r\n" } else { "\n" };
        let split_lines = text.lines().map(|line| {
            let unindented_line = line.trim_start_matches([' ', '\t']);
            (line.get(..line.len() - unindented_line.len()).unwrap_or_default(), unindented_line)
        });
        let indent_unit = split_lines
            .filter(|(indent, rest)| !indent.is_empty() && rest.starts_with(['"', '{', '[']))
            .map(|(indent, _)| if indent.starts_with('\t') { "\t" } else { indent })
            .next();
        Self { newline, unit: indent_unit.unwrap_or("  ").to_owned() }
    }

    /// Pretty-prints a value, without indenting its first line.
    fn print(&self, value: &Value, indent: &str) -> String {
        let inner_indent = format!("{indent}{}", self.unit);
        let newline = self.newline;
        let rows: Vec<String> = match value {
            Value::Object(members) => members
                .iter()
                .map(|(key, value)| {
                    format!("{}: {}", Value::from(key.as_str()), self.print(value, &inner_indent))
                })
                .collect(),
            Value::Array(items) => {
                items.iter().map(|item| self.print(item, &inner_indent)).collect()
            }
            _ => return value.to_string(),
        };
        let (open, close) = if value.is_object() { ('{', '}') } else { ('[', ']') };
        // An array without objects goes on one line, as people write it.
        let is_inline_array =
            value.as_array().is_some_and(|all| all.iter().all(|item| !item.is_object()));
        if rows.is_empty() {
            format!("{open}{close}")
        } else if is_inline_array {
            format!("{open}{}{close}", rows.join(", "))
        } else {
            let rows = rows.join(&format!(",{newline}{inner_indent}"));
            format!("{open}{newline}{inner_indent}{rows}{newline}{indent}{close}")
        }
    }

    /// Returns the text with an item appended to a container.
    fn append_item(
        &self,
        text: &str,
        node: &JsoncNode,
        container: &JsoncContainer,
        key: Option<&str>,
        value: &Value,
    ) -> String {
        let close_offset = node.span.end - 1;
        let container_text = text.get(node.span.start..close_offset).unwrap_or_default();
        let label = key.map(|key| format!("{}: ", Value::from(key))).unwrap_or_default();
        let outer_indent = indent_at(text, node.span.start);
        let newline = self.newline;

        let Some(last) = container.items.last() else {
            let inner_indent = format!("{outer_indent}{}", self.unit);
            let item =
                format!("{newline}{inner_indent}{label}{}", self.print(value, &inner_indent));
            // Replace plain white space, but leave a comment in place.
            let is_empty_container = container.filled == node.span.start + 1;
            let tail = text.get(container.filled..close_offset).unwrap_or_default();
            return if is_empty_container || !tail.contains('\n') {
                replace_spans(
                    text,
                    vec![(
                        container.filled..close_offset,
                        format!("{item}{newline}{outer_indent}"),
                    )],
                )
            } else {
                replace_spans(text, vec![(container.filled..container.filled, item)])
            };
        };

        let has_trailing_comma = last.comma.is_some();
        let is_multiline = container_text.contains('\n');
        let starts_own_line = |item: &&JsoncItem| {
            let gap = text.get(item.lead..item.span.start).unwrap_or_default();
            gap.contains('\n')
        };
        let printed = if is_multiline {
            let indented_sibling = container.items.iter().find(starts_own_line);
            let inner = indented_sibling.map_or_else(
                || format!("{outer_indent}{}", self.unit),
                |item| indent_at(text, item.span.start),
            );
            format!("{newline}{inner}{label}{}", self.print(value, &inner))
        } else {
            format!(" {label}{value}")
        };
        let tail = if has_trailing_comma { "," } else { "" };
        let mut item = format!("{printed}{tail}");

        if container.ends_in_line_comment
            && !text.get(container.filled..close_offset).unwrap_or_default().contains('\n')
        {
            item += newline;
        }
        let mut edits = vec![(container.filled..container.filled, item)];
        if !has_trailing_comma {
            edits.push((last.span.end..last.span.end, ",".to_owned()));
            // If both insertions are at the same offset, the comma must come first.
            if last.span.end == container.filled {
                edits.reverse();
            }
        }
        replace_spans(text, edits)
    }
}

#[cfg(test)]
#[path = "edit_tests.rs"]
mod tests;
