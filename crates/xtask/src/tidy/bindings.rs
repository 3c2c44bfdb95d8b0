//! Checks that each statement binds one value, because `let (a, b) = (x, y);` hides which name gets
//! which value.

use crate::tree::TextFile;

pub(super) fn check(file: &TextFile, faults: &mut Vec<String>) {
    let mut start = 0;
    for (number, line) in (1..).zip(file.text.split_inclusive('\n')) {
        if file.text.get(start..).is_some_and(|rest| packs_values(rest.trim_start_matches(' '))) {
            faults.push(format!("{}:{number}: write one binding a statement", file.path));
        }
        start += line.len();
    }
}

/// Whether the text starts with a statement that assigns a tuple expression to a tuple pattern.
fn packs_values(text: &str) -> bool {
    let after_value = || {
        let mut rest = after_parentheses(text.strip_prefix("let ").unwrap_or(text))?;
        if let Some(types) = rest.strip_prefix(": ") {
            rest = after_parentheses(types)?;
        }
        let value = rest.strip_prefix(" =")?.trim_start();
        value.strip_prefix("Default::default()").or_else(|| after_parentheses(value))
    };
    after_value().is_some_and(|rest| rest.starts_with(';'))
}

/// Returns the text after the parenthesised group that it starts with.
fn after_parentheses(text: &str) -> Option<&str> {
    let inner = text.strip_prefix('(')?;
    let mut depth = 1;
    let (end, _) = inner.char_indices().find(|(_, character)| {
        depth += i32::from(*character == '(') - i32::from(*character == ')');
        depth == 0
    })?;
    inner.get(end + 1..)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_tuple_that_is_built_to_be_taken_apart_is_a_fault() {
        for (statement, expected) in [
            ("let (a, mut b) = (f(x), y);", 1),
            ("let (a, b): (u8, u8) =\n    (x, y);", 1),
            ("(self.a, self.b) = (x, y);", 1),
            ("let (a, b) = Default::default();", 1),
            ("let (a, b) = pair();", 0),
            ("let (a, b) = (x + y).halves();", 0),
            ("let (Some(a), Some(b)) = (x, y) else { return };", 0),
            ("let pair = (x, y);", 0),
        ] {
            let file =
                TextFile { path: "a.rs".to_owned(), text: format!("{{\n    {statement}\n}}") };
            let mut faults = Vec::new();
            check(&file, &mut faults);
            assert_eq!(faults.len(), expected, "{statement}");
        }
    }
}
