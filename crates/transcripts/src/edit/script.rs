//! Reads the old and the new text of a change out of a `sed` script, or out of a small program in Python or JavaScript.
//! Spec: §11 "Answers"

use super::{FileEdit, TextReplacement};
use crate::diff::DiffHunk;

/// How many commands of a `sed` script count, and how many texts of a program.
const MAX_PARTS: usize = 32;
const MAX_LITERALS: usize = 400;

/// A quoted text in a program.
struct TextLiteral<'a> {
    /// The code between the literal before and this one.
    before: &'a str,
    text: String,
}

/// Reads the arguments of `sed -i` or `perl -pi -e`.
pub(super) fn edits_of_sed(arguments: &[String]) -> Vec<FileEdit> {
    let is_extended =
        arguments.iter().any(|word| word.starts_with('-') && word.contains(['E', 'r', 'p']));
    let names_script =
        |word: &String| word.starts_with('-') && word.ends_with('e') && !word.starts_with("--");
    let mut scripts = Vec::new();
    let mut files = Vec::new();
    for (index, word) in arguments.iter().enumerate() {
        // BSD's sed takes an empty word after `-i`.
        if word.starts_with('-') || word.is_empty() {
            continue;
        }
        let is_script = scripts.is_empty() || arguments[..index].last().is_some_and(names_script);
        if is_script { &mut scripts } else { &mut files }.push(word);
    }

    let mut edit = FileEdit::default();
    for script in scripts {
        read_sed_script(script, is_extended, &mut edit);
    }
    edit.in_files(files)
}

fn read_sed_script(script: &str, is_extended: bool, edit: &mut FileEdit) {
    let mut rest = script;
    for _ in 0..MAX_PARTS {
        // An address has numbers and patterns.
        rest = rest
            .trim_start_matches(|next: char| next.is_ascii_digit() || " \n;,$!+{}".contains(next));
        let mut characters = rest.chars();
        let Some(command) = characters.next() else { return };
        rest = characters.as_str();
        match (command, characters.next()) {
            ('/', _) => rest = split_at_delimiter(rest, '/').1,
            ('a' | 'i' | 'c', _) => {
                let text = unescape(rest.trim_start_matches(['\\', ' ']));
                return edit.hunks.push(DiffHunk::replacing("", &text));
            }
            ('s', Some(delimiter)) => {
                let (pattern, after) = split_at_delimiter(characters.as_str(), delimiter);
                let (new, flags) = split_at_delimiter(after, delimiter);
                add_substitution(pattern, new, is_extended, edit);
                rest = flags.trim_start_matches(char::is_alphanumeric);
            }
            _ => {}
        }
    }
}

fn add_substitution(pattern: &str, new: &str, is_extended: bool, edit: &mut FileEdit) {
    let old = longest_fixed_text(
        pattern,
        if is_extended { "^$.*[]()+?{}|" } else { "^$.*[]" },
        is_extended,
    );
    let new = new.replace("\\n", "\n");
    let new_lines: Vec<_> = new.lines().map(|line| longest_fixed_text(line, "&", true)).collect();
    edit.replacements
        .extend(TextReplacement::readings(&old, new_lines.first().map_or("", String::as_str)));

    // `s/old/first\nold/` inserts a line, and keeps the old one.
    if new.contains('\n') {
        let inserted: Vec<_> =
            new_lines.iter().map(String::as_str).filter(|line| *line != old).collect();
        edit.hunks.push(DiffHunk::replacing("", &inserted.join("\n")));
    }
}

/// Returns the longest part of a pattern that stands for itself.
fn longest_fixed_text(pattern: &str, special: &str, is_extended: bool) -> String {
    let mut parts = vec![String::new()];
    let mut characters = pattern.chars();
    while let Some(character) = characters.next() {
        let fixed = match character {
            '\\' => characters.next().filter(|next| {
                !next.is_alphanumeric() && (is_extended || !"(){}+?|<>".contains(*next))
            }),
            '[' if special.contains('[') => characters.find(|next| *next == ']').and(None),
            // People rarely escape a dot, and mostly mean one.
            '.' if !characters.as_str().starts_with(['*', '+']) => Some('.'),
            _ => Some(character).filter(|character| !special.contains(*character)),
        };
        match (fixed, parts.last_mut()) {
            (Some(character), Some(part)) => part.push(character),
            _ => parts.push(String::new()),
        }
    }
    parts.into_iter().max_by_key(String::len).unwrap_or_default()
}

fn split_at_delimiter(text: &str, delimiter: char) -> (&str, &str) {
    let mut characters = text.char_indices();
    while let Some((at, character)) = characters.next() {
        if character == delimiter {
            return (&text[..at], characters.as_str());
        }
        if character == '\\' {
            characters.next();
        }
    }
    (text, "")
}

/// Reads a program that writes files. Each file that it names gets all of its texts.
pub(super) fn edits_of_program(program: &str) -> Vec<FileEdit> {
    let printed = ["stdout.write", "stderr.write"].map(|call| program.matches(call).count());
    if program.matches("write").count() <= printed.iter().sum() {
        return Vec::new();
    }

    let mut paths = Vec::new();
    let mut edit = FileEdit::default();
    let literals = literals_of(program);
    let mut literals = literals.iter().take(MAX_LITERALS).peekable();
    while let Some(literal) = literals.next() {
        let is_old = ["replace(", "replaceAll(", "sub(", "old"]
            .iter()
            .any(|sign| literal.before.contains(sign));
        let is_new = |next: &&TextLiteral<'_>| {
            is_old && (next.before.trim() == "," || next.before.contains("new"))
        };
        if let Some(new) = literals.next_if(is_new) {
            let replaced = FileEdit::replacing_part("", &literal.text, &new.text);
            edit.hunks.extend(replaced.hunks);
            edit.replacements.extend(replaced.replacements);
        } else if is_path(&literal.text) && !paths.contains(&&literal.text) {
            paths.push(&literal.text);
        } else if is_written(literal, program) {
            edit.hunks.push(DiffHunk::replacing("", &literal.text));
        }
    }
    edit.in_files(paths)
}

/// Whether a text goes into a file, and does not only mark a place in it.
fn is_written(literal: &TextLiteral<'_>, program: &str) -> bool {
    let statement =
        literal.before.lines().last().unwrap_or_default().trim_end_matches(['r', 'f', ' ']);
    let Some(assigned) = statement.strip_suffix('=') else {
        return literal.text.contains('\n')
            || statement.ends_with("write(")
            || statement.ends_with("write_text(");
    };

    let name = assigned.trim_end().rsplit([' ', ';']).next().unwrap_or_default();
    let is_searched = ["replace(", "index(", "find(", "split(", "assert "]
        .iter()
        .any(|call| program.contains(&format!("{call}{name}")));
    literal.text.contains('\n') && !is_searched && !name.contains("old")
}

fn literals_of(program: &str) -> Vec<TextLiteral<'_>> {
    let mut literals = Vec::new();
    let mut rest = program;
    while let Some(start) = rest.find(['"', '\'', '`']) {
        let (before, quoted) = rest.split_at(start);
        // An apostrophe in a comment opens nothing.
        if before.rsplit('\n').next().is_some_and(|line| line.contains('#') || line.contains("//"))
        {
            rest = quoted.split_once('\n').map_or("", |(_, after)| after);
            continue;
        }

        let triple = ["\"\"\"", "'''"].into_iter().find(|triple| quoted.starts_with(triple));
        let (text, after) = match triple {
            Some(triple) => quoted[3..].split_once(triple).unwrap_or((&quoted[3..], "")),
            None => split_at_delimiter(&quoted[1..], char::from(quoted.as_bytes()[0])),
        };
        let is_raw = before.ends_with('r');
        literals.push(TextLiteral {
            before,
            text: if is_raw { text.to_owned() } else { unescape(text) },
        });
        rest = after;
    }
    literals
}

fn is_path(text: &str) -> bool {
    text.contains(['.', '/'])
        && text
            .chars()
            .all(|character| character.is_alphanumeric() || "./_-~@[]".contains(character))
}

/// Replaces `\n`, `\t`, and the escapes of quotes and backslashes.
pub(super) fn unescape(text: &str) -> String {
    let mut output = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        match characters.next_if(|next| character == '\\' && "nt\"'`\\\n".contains(*next)) {
            Some('n') => output.push('\n'),
            Some('t') => output.push('\t'),
            escaped => output.push(escaped.unwrap_or(character)),
        }
    }
    output
}
