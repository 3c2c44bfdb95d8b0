//! Reads line numbers as editors, compilers, grep and forges write them.
//! Spec: §11 "Answers"

/// A text has few places where its numbers could start, unless it goes on with a line of code.
const MAX_READINGS: usize = 4;

/// Lists each way to read a text as a file's name and its first and last line, starting with the shortest name.
pub(super) fn split(typed: &str) -> Vec<(&str, (usize, usize))> {
    // Python prints `File "price.py", line 4, in total`.
    if let Some((name, rest)) = typed.split_once(", line ")
        && let Some((line, _)) = take_number(rest)
    {
        return vec![(name.trim_start_matches("File ").trim_matches('"'), (line, line))];
    }

    let readings = typed.match_indices([':', '#', '(']).filter_map(|(at, sign)| {
        let (first, last) = parse_range(&typed[at + 1..])?;
        // In `price.ts(4,12)`, the second number is a column.
        (at > 0).then_some((&typed[..at], (first, if sign == "(" { first } else { last })))
    });
    readings.take(MAX_READINGS).collect()
}

/// Reads `4`, `4-8`, `4,8`, `4,+5`, `L4-L8`, `L4C1-L8C9`, `4:12: error`, Bitbucket's `lines-4:8` and cgit's `n4`.
pub(super) fn parse_range(text: &str) -> Option<(usize, usize)> {
    if let Some(numbers) = text.strip_prefix("lines-") {
        return parse_range(&numbers.replace(':', "-"));
    }

    let (first, mut rest) = take_number(text.trim_start().trim_start_matches(['L', 'n']))?;
    if let Some((_, after_column)) = rest.strip_prefix('C').and_then(take_number) {
        rest = after_column;
    }
    if let Some((count, _)) = rest.strip_prefix(",+").and_then(take_number) {
        return Some((first, first.saturating_add(count.saturating_sub(1))));
    }

    let second = ["-", "–", ",", ".."].iter().find_map(|sign| rest.trim_start().strip_prefix(sign));
    match second.and_then(|text| take_number(text.trim_start().trim_start_matches('L'))) {
        Some((last, _)) => Some((first, last)),
        None if rest.is_empty() || rest.starts_with([':', ' ', ')', ',', '.', ';']) => {
            Some((first, first))
        }
        None => None,
    }
}

fn take_number(text: &str) -> Option<(usize, &str)> {
    let end = text.find(|character: char| !character.is_ascii_digit()).unwrap_or(text.len());
    Some((text[..end].parse().ok()?, &text[end..]))
}
