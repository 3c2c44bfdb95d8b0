//! The sections of the specification, and the parser for the `Spec:` lines that cite them.

use std::fmt;

/// The list of the protocol's sections, one `§ title` per line.
const SECTIONS: &str = include_str!("../../spec-sections.txt");

/// A section's number: `8`, or `8.2`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SpecSectionNumber {
    chapter: u8,
    article: Option<u8>,
}

impl SpecSectionNumber {
    /// Parses a reference such as `§8.2`. Returns `None` if `docs/protocol` has no such section.
    pub(crate) fn parse(token: &str) -> Option<Self> {
        let (chapter, article) = bare(token.strip_prefix('§')?)?;
        Some(Self { chapter, article })
            .filter(|section| all_sections().any(|listed| listed.section == *section))
    }
}

impl fmt::Display for SpecSectionNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "§{}", self.chapter)?;
        self.article.map_or(Ok(()), |article| write!(f, ".{article}"))
    }
}

/// A section of the protocol, as `spec-sections.txt` lists it.
pub(crate) struct SpecSectionEntry {
    pub(crate) section: SpecSectionNumber,
    pub(crate) title: &'static str,
}

impl SpecSectionEntry {
    /// Whether the section is only a heading for numbered articles, which are listed separately.
    pub(crate) fn is_heading(&self) -> bool {
        let under = |other: &SpecSectionEntry| {
            other.section.chapter == self.section.chapter && other.section.article.is_some()
        };
        self.section.article.is_none() && all_sections().any(|other| under(&other))
    }
}

/// Lists every section of the protocol, in order.
pub(crate) fn all_sections() -> impl Iterator<Item = SpecSectionEntry> {
    SECTIONS.lines().filter(|line| line.starts_with('§')).filter_map(|line| {
        let (number, title) = line.trim_start_matches('§').split_once(' ')?;
        let (chapter, article) = bare(number)?;
        let section = SpecSectionNumber { chapter, article };
        Some(SpecSectionEntry { section, title })
    })
}

/// Returns the section references in a file's `Spec:` lines. A line without any is returned whole.
pub(crate) fn tokens(text: &str) -> Vec<String> {
    let mut tokens = Vec::new();
    for line in text.lines().take_while(|line| line.starts_with("//!")) {
        let Some(list) = line.strip_prefix("//! Spec:") else {
            continue;
        };
        let before = tokens.len();
        for word in list.split([',', ';', ' ', '(', ')', '"']) {
            let word = word.trim_end_matches('.');
            if looks_like_a_section(word) {
                tokens.extend(span(word));
            }
        }
        if tokens.len() == before {
            tokens.push(list.trim().to_owned());
        }
    }
    tokens
}

/// Whether a word looks like a section reference. A capital letter followed by a digit also counts,
/// so that a citation of another document is reported.
fn looks_like_a_section(word: &str) -> bool {
    let mut characters = word.chars();
    match characters.next() {
        Some('§') => true,
        Some('A'..='Z') => characters.next().is_some_and(|c| c.is_ascii_digit()),
        _ => false,
    }
}

/// Expands a range: `§6.1-6.3` and `§6.1–6.3` are three sections.
fn span(word: &str) -> Vec<String> {
    let Some((first, last)) = word.split_once(['-', '–']) else {
        return vec![word.to_owned()];
    };
    let sign: String = word.chars().take(1).collect();
    let last = if last.starts_with(&sign) { last.to_owned() } else { format!("{sign}{last}") };
    let (Some(from), Some(to)) = (bare(first), bare(&last)) else {
        return vec![word.to_owned()];
    };
    match (from, to) {
        ((a, Some(from)), (b, Some(to))) if a == b && from < to => {
            (from..=to).map(|article| format!("{sign}{a}.{article}")).collect()
        }
        ((from, None), (to, None)) if from < to => {
            (from..=to).map(|chapter| format!("{sign}{chapter}")).collect()
        }
        _ => vec![first.to_owned(), last],
    }
}

fn bare(token: &str) -> Option<(u8, Option<u8>)> {
    let number = token.trim_start_matches('§');
    match number.split_once('.') {
        Some((chapter, article)) => Some((chapter.parse().ok()?, Some(article.parse().ok()?))),
        None => Some((number.parse().ok()?, None)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sections_parse_and_print() {
        for token in ["§4", "§8.2"] {
            assert_eq!(
                SpecSectionNumber::parse(token).map(|section| section.to_string()),
                Some(token.to_owned())
            );
        }
        for token in ["§16", "§8.99", "Q1", "§", "4"] {
            assert!(SpecSectionNumber::parse(token).is_none(), "{token}");
        }
    }

    #[test]
    fn a_line_gives_its_sections() {
        let tokens =
            |line: &str| tokens(&format!("//! X.\n//!\n//! Spec: {line}\n\nfn x() {{}}\n"));
        assert_eq!(tokens("§4, §8.2, Q1."), ["§4", "§8.2", "Q1"]);
        assert_eq!(tokens("§5 (steps 1–6); §6.1–6.3"), ["§5", "§6.1", "§6.2", "§6.3"]);
        assert_eq!(tokens("§2-4"), ["§2", "§3", "§4"]);
        assert_eq!(tokens("none of these"), ["none of these"]);
    }

    #[test]
    fn the_list_is_in_order() {
        let sections: Vec<SpecSectionNumber> =
            all_sections().map(|listed| listed.section).collect();
        assert!(sections.len() > 40);
        assert!(sections.is_sorted());
    }
}
