//! Checks the `Spec:` lines, which link modules to sections of the specification.

use crate::r#gen::spec::{self, SpecSectionNumber};
use crate::tree::TextFile;

/// Checks that the `Spec:` lines in a file's opening comment name known sections.
pub(super) fn check(file: &TextFile, faults: &mut Vec<String>) {
    for token in spec::tokens(&file.text) {
        if SpecSectionNumber::parse(&token).is_none() {
            faults.push(format!("{}: `{token}` in its Spec line is no section", file.path));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(text: &str) -> usize {
        let mut faults = Vec::new();
        check(&TextFile { path: "a.rs".to_owned(), text: text.to_owned() }, &mut faults);
        faults.len()
    }

    #[test]
    fn spec_line_must_cite_known_sections() {
        assert_eq!(faults("//! X.\n//! Spec: §4, Q4.9.\n"), 1);
        assert_eq!(faults("//! X.\n//!\n//! Spec: §8.2\n"), 0);
        assert_eq!(faults("//! X.\n//! Spec: section four\n"), 1);
        assert_eq!(faults("//! X.\n"), 0);
    }
}
