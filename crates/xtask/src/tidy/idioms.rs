//! Checks that closure parameters are nouns, conditions are `if`s, and tests' names start with their subject.

use crate::tree::TextFile;

/// The words that stand in a test's name in place of its subject.
const PRONOUNS: [&str; 5] = ["what", "whatever", "who", "whoever", "whom"];

pub(super) fn check(file: &TextFile, faults: &mut Vec<String>) {
    let mut is_test = false;
    for (number, line) in (1..).zip(file.text.lines().map(str::trim)) {
        let mut report = |fault| faults.push(format!("{}:{number}: {fault}", file.path));
        if has_unnamed_parameter(line) {
            report("name the closure's parameter after its value");
        }
        if line.contains(concat!(".filter(", "|_|")) {
            report("write the condition as an `if`");
        }

        is_test |= line.starts_with("#[test]") || line.starts_with("#[tokio::test");
        if is_test && let Some((_, name)) = line.split_once("fn ") {
            is_test = false;
            if name.split(['_', '(']).any(|word| PRONOUNS.contains(&word)) {
                report("start the test's name with its subject, and use no pronoun for it");
            }
        }
    }
}

fn has_unnamed_parameter(line: &str) -> bool {
    // An `or` has a space beside its bars.
    let lists = line.split('|').skip(1).step_by(2).filter(|list| !list.starts_with(' '));
    let mut words = lists.flat_map(|list| {
        list.split(|character: char| !character.is_alphanumeric() && character != '_')
    });
    !line.starts_with("//") && words.any(|word| word == "it")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_idioms_and_a_test_without_a_subject_are_found() {
        for (code, expected) in [
            ("a.map(!it! it.b)", 1),
            ("a.map(!item! item.b).fold(0, !sum, (_, &it)! sum + it)", 1),
            ("a.filter(!_! b)", 1),
            ("a.filter(!it_is! b !! c) // it", 0),
            ("#[test]\nfn what_is_lost_is_told() {}", 1),
            ("#[tokio::test]\nasync fn a_relay_refuses_whoever_knocks() {}", 1),
            ("#[test]\nfn backup_is_whole() {}\nfn who() {}", 0),
        ] {
            let file = TextFile { path: "a.rs".to_owned(), text: code.replace('!', "|") };
            let mut faults = Vec::new();
            check(&file, &mut faults);
            assert_eq!(faults.len(), expected, "{code}");
        }
    }
}
