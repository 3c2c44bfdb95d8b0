//! Refuses the metaphors that once named values, in tests too.

use std::collections::BTreeSet;

use proc_macro2::{TokenStream, TokenTree};

use crate::tree::TextFile;

const METAPHORS: [&str; 18] = [
    "bench", "dice", "door", "errand", "house", "letter", "moment", "party", "scene", "seat",
    "standing", "talk", "teller", "tenure", "town", "trouble", "ways", "wish",
];
/// The names in which such a word has its literal meaning.
const LITERAL_NAMES: [&str; 3] = ["authorized_party", "is_letter", "letter_case"];
/// Where `bench` means a benchmark.
const BENCHMARKS: [&str; 2] = ["crates/bench/", "/benches/"];

pub(super) fn check(file: &TextFile, faults: &mut Vec<String>) {
    let Ok(tokens) = file.text.parse() else {
        return faults.push(format!("{}: not valid Rust", file.path));
    };

    let mut names = BTreeSet::new();
    collect_names(tokens, &mut names);
    if BENCHMARKS.iter().any(|part| file.path.contains(part)) {
        names.retain(|name| !name.contains("bench"));
    }
    for name in names.iter().filter(|name| has_metaphor(name)) {
        faults.push(format!("{}: name `{name}` after its type or role", file.path));
    }
}

/// Leaves out the names of test functions. They are sentences, in which "both ways" means what it says.
fn collect_names(tokens: TokenStream, names: &mut BTreeSet<String>) {
    let mut is_test = false;
    let mut follows_fn = false;
    for token in tokens {
        match token {
            TokenTree::Ident(name) => {
                if is_test && follows_fn {
                    is_test = false;
                } else {
                    names.insert(name.to_string());
                }
                follows_fn = name == "fn";
            }
            TokenTree::Group(group) => {
                let text = group
                    .stream()
                    .into_iter()
                    .take(4)
                    .map(|token| token.to_string())
                    .collect::<String>();
                is_test |= text == "test" || text == "tokio::test";
                collect_names(group.stream(), names);
            }
            TokenTree::Punct(_) | TokenTree::Literal(_) => {}
        }
    }
}

fn has_metaphor(name: &str) -> bool {
    let is_metaphor = |word: &str| {
        word == "parties"
            || METAPHORS
                .iter()
                .any(|metaphor| matches!(word.strip_prefix(metaphor), Some("" | "s" | "es")))
    };
    !LITERAL_NAMES.contains(&name) && name.to_lowercase().split('_').any(is_metaphor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metaphor_is_refused_as_any_name_but_that_of_a_test() {
        for (path, code, expected) in [
            ("a/src/b.rs", "fn f(seat: u8) { let wishes = [DOOR_GRACE, parties]; }", 4),
            (
                "a/src/b.rs",
                "/// A seat.\n#[serde(rename = \"seat\")] fn always(is_letter: bool) {} // a wish",
                0,
            ),
            ("a/src/b.rs", "#[cfg(test)]\nmod tests { fn seat() {} }", 1),
            ("a/tests/b.rs", "#[test] fn goes_both_ways() { let bench = 1; } fn town() {}", 2),
            ("a/benches/b.rs", "fn bench(dice: u8) {}", 1),
        ] {
            let mut faults = Vec::new();
            check(&TextFile { path: path.to_owned(), text: code.to_owned() }, &mut faults);
            assert_eq!(faults.len(), expected, "{code}: {faults:?}");
        }
    }
}
