//! Writes and reads a question about code, and recognises two questions about the same line.
//! Spec: §11 "Answers"

use std::fmt;

use messaging_core::secrets;
use messaging_worktree::repository::Repository;

use crate::change::{ChangedLines, CodeChange};
use crate::contents::read_file;
use crate::reference::CodeReference;

const QUOTE_CHARS: usize = 200;
const QUOTE_START: &str = "\n> ";
/// A line with one of these words is quoted only if it has no literal that could be their value.
const SECRET_WORDS: &[&str] =
    &["auth", "bearer", "connect", "credential", "key", "login", "pass", "pw", "secret", "token"];

/// The parts of a question's text. A colleague chooses them, so they are untrusted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodeQuestion<'a> {
    /// What the person typed.
    pub words: &'a str,
    /// A line of the code.
    pub quote: Option<&'a str>,
    /// Where that code is.
    pub reference: Option<CodeReference>,
}

/// A change as this clone has it, with which questions are compared.
#[derive(Debug)]
pub struct QuestionSubject {
    /// Where it is.
    pub reference: CodeReference,
    /// Those of its lines that the file has only once.
    unique_lines: Vec<String>,
}

impl<'a> CodeQuestion<'a> {
    /// Splits a text. Only a question about lines has a quote.
    #[must_use]
    pub fn parse(text: &'a str) -> Self {
        let (words, reference) = CodeReference::split_off(text);
        let has_lines = reference.as_ref().is_some_and(|reference| reference.lines.is_some());
        match words.rsplit_once(QUOTE_START).filter(|(_, quote)| has_lines && !quote.contains('\n'))
        {
            Some((words, quote)) => Self { words, quote: Some(quote), reference },
            None => Self { words, quote: None, reference },
        }
    }
}

impl fmt::Display for CodeQuestion<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.words)?;
        if let Some(quote) = self.quote {
            write!(f, "{QUOTE_START}{quote}")?;
        }
        if let Some(reference) = &self.reference {
            write!(f, "\n{reference}")?;
        }
        Ok(())
    }
}

impl QuestionSubject {
    /// Returns `None` for a change that is not committed.
    #[must_use]
    pub fn of(repository: &Repository, change: &CodeChange) -> Option<Self> {
        let commit = change.commit.as_ref()?;
        let reference = CodeReference {
            repository: repository.name(),
            lines: change.lines.as_ref().map(ChangedLines::range),
            commit: commit.id.clone(),
        };

        let mut unique_lines = Vec::new();
        if let Some(changed) = &change.lines {
            let file = read_file(repository, Some(&commit.id), &changed.path).unwrap_or_default();
            let mut counts = std::collections::HashMap::<_, usize>::new();
            for line in file.lines() {
                *counts.entry(line.trim()).or_default() += 1;
            }
            let texts = changed.lines.iter().map(|line| line.text.trim());
            unique_lines
                .extend(texts.filter(|text| counts.get(text) == Some(&1)).map(str::to_owned));
        }
        Some(Self { reference, unique_lines })
    }

    /// Whether a question is about this code. Its quote still finds the line after a squash or a rebase.
    #[must_use]
    pub fn is_subject_of(&self, question: &CodeQuestion<'_>) -> bool {
        let Some(other) = &question.reference else { return false };
        let is_same_commit = other.commit == self.reference.commit;
        match (&self.reference.lines, &other.lines) {
            (None, None) => is_same_commit,
            // The number decides, because a quote can be forged.
            (Some(own), Some(asked)) if own.path == asked.path && is_same_commit => {
                own.first <= asked.last && asked.first <= own.last
            }
            (Some(own), Some(asked)) if own.path == asked.path => {
                other.repository.eq_ignore_ascii_case(&self.reference.repository)
                    && self.unique_lines.iter().any(|line| question.quote == Some(line))
            }
            _ => false,
        }
    }
}

impl ChangedLines {
    /// Returns the first line with a word in it, unless that is long or may be secret.
    #[must_use]
    pub fn quote(&self) -> Option<&str> {
        // A filter may encrypt the file, so that not every colleague can read it.
        if self.is_filtered || self.are_removed {
            return None;
        }
        let mut texts = self.lines.iter().map(|line| line.text.trim());
        texts.find(|text| text.contains(char::is_alphanumeric)).filter(|text| {
            text.chars().count() <= QUOTE_CHARS
                && !text.contains(|character: char| character.is_control() && character != '\t')
                && !may_be_secret(text)
        })
    }
}

fn may_be_secret(line: &str) -> bool {
    let lowercase = line.to_lowercase();
    let has_secret_word = SECRET_WORDS.iter().any(|word| lowercase.contains(word));
    // A setting needs no quotes, so only a plain call counts as having no literal.
    let is_call = line.split_once('(').is_some_and(|(name, _)| name.ends_with(char::is_alphabetic))
        && line.trim_end_matches([';', ':', '{', ' ']).ends_with(')')
        && !line.contains('#');
    let has_literal = line.contains(['"', '\'', '`']) || !is_call;
    let mut words = line
        .split(|character: char| !character.is_ascii_alphanumeric() && !"+/".contains(character));
    let has_random_word = words.any(|word| {
        let has_both_cases = word.contains(char::is_uppercase) && word.contains(char::is_lowercase);
        word.contains(char::is_numeric) && word.len() >= if has_both_cases { 8 } else { 20 }
    });
    let has_login_flag = line.split_whitespace().any(|word| {
        word.starts_with("-u")
            || word.starts_with("--user")
            || (word.starts_with("-p") && word.len() > 2)
    });
    (has_secret_word && has_literal)
        || has_random_word
        || has_login_flag
        || secrets::redact_with_addresses(line) != line
}
