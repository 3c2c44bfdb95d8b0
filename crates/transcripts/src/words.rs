//! Scores texts by the words of a question, or by the names in some code.
//! Spec: §11 "Answers"

use messaging_core::search::fold;

const MAX_WORDS: usize = 32;
/// The words that any question may have.
const COMMON_WORDS: &str = "about agent and any are but can change changed code commit could did does for from had has have her here him his how \
    instead its line made make not one our out please reason she should tell than that the their them then there they this use was way were what when where which who why will with would you your";
/// The words that any code may have.
const KEYWORDS: &str = "async await bool class const def else err error export false fmt func function import int let new nil none null \
    pub return self str string true type var void";

/// The stems of the words that tell one text from another, each with its weight.
#[derive(Clone, Debug, Default)]
pub struct SearchWords(Vec<(String, f64)>);

/// How often a text has each of those words.
#[derive(Clone, Default)]
pub(crate) struct WordCounts {
    counts: [u32; MAX_WORDS],
    bytes: usize,
}

impl SearchWords {
    /// Takes the first 32 words of a question that are not common.
    #[must_use]
    pub fn of(question: &str) -> Self {
        let mut words = Self::default();
        words.add_prose(question, 1.0);
        words
    }

    pub(crate) fn add_prose(&mut self, text: &str, weight: f64) {
        for stem in
            fold(text).split(|character: char| !character.is_alphanumeric()).flat_map(stems_of)
        {
            self.add(stem, weight);
        }
    }

    /// Adds the names and numbers in a line of code. A name such as `MAX_ITEMS` or `fetchPrice` counts twice.
    pub(crate) fn add_code(&mut self, line: &str, weight: f64) {
        for name in line.split(|character: char| !character.is_alphanumeric() && character != '_') {
            let has_inner_capital =
                name.chars().skip(1).any(char::is_uppercase) && name.contains(char::is_lowercase);
            let folded = fold(name);
            if name.trim_matches('_').contains('_') || has_inner_capital {
                self.add(folded.to_string(), 2.0 * weight);
            } else if name.len() > 1 && name.bytes().all(|byte| byte.is_ascii_digit()) {
                self.add(name.to_owned(), weight);
            } else if !KEYWORDS.split(' ').any(|keyword| keyword == folded) {
                self.add_prose(name, weight);
            }
        }
    }

    fn add(&mut self, stem: String, weight: f64) {
        if self.0.len() < MAX_WORDS && self.0.iter().all(|(known, _)| *known != stem) {
            self.0.push((stem, weight));
        }
    }

    /// Whether there is no word that could tell one text from another.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add_counts(&self, text: &str, total: &mut WordCounts) {
        let folded = fold(text);
        total.bytes += text.len();
        for ((stem, _), count) in self.0.iter().zip(&mut total.counts) {
            let found = u32::try_from(word_starts(&folded, stem).count()).unwrap_or(u32::MAX);
            *count = count.saturating_add(found);
        }
    }

    pub(crate) fn score_texts<'a>(&self, texts: impl Iterator<Item = &'a str>) -> Vec<f64> {
        let count = |text| {
            let mut counts = WordCounts::default();
            self.add_counts(text, &mut counts);
            counts
        };
        self.score(&texts.map(count).collect::<Vec<_>>())
    }

    /// Scores each text with BM25, so that a word which few of them have counts most. A text without any word gets 0.
    pub(crate) fn score(&self, texts: &[WordCounts]) -> Vec<f64> {
        const SATURATION: f64 = 1.2;
        const LENGTH_WEIGHT: f64 = 0.5;

        let total = texts.len() as f64;
        let mean_bytes = (texts.iter().map(|text| text.bytes as f64).sum::<f64>() / total).max(1.0);
        let weigh = |(word, (_, weight)): (usize, &(String, f64))| {
            let having = texts.iter().filter(|text| text.counts[word] > 0).count() as f64;
            weight * ((total - having + 0.5) / (having + 0.5)).ln_1p()
        };
        let weights: Vec<_> = self.0.iter().enumerate().map(weigh).collect();

        let score = |text: &WordCounts| -> f64 {
            let damping =
                SATURATION * (1.0 - LENGTH_WEIGHT + LENGTH_WEIGHT * text.bytes as f64 / mean_bytes);
            let counts = text.counts.map(f64::from);
            counts
                .iter()
                .zip(&weights)
                .map(|(count, weight)| weight * count / (count + damping))
                .sum()
        };
        texts.iter().map(score).collect()
    }
}

fn word_starts<'a>(folded: &'a str, stem: &'a str) -> impl Iterator<Item = usize> {
    let starts_word = |start: &usize| {
        !stem.is_ascii() || !folded[..*start].ends_with(|before: char| before.is_ascii_alphabetic())
    };
    memchr::memmem::find_iter(folded.as_bytes(), stem).filter(starts_word)
}

/// Cuts off an English ending. Chinese and Japanese have no spaces, so each pair of their characters counts as a word.
fn stems_of(word: &str) -> Vec<String> {
    if word.contains(|character| character >= '\u{2e80}') {
        return word
            .chars()
            .zip(word.chars().skip(1))
            .map(|(first, second)| format!("{first}{second}"))
            .collect();
    }
    if word.len() < 3 || COMMON_WORDS.split(' ').any(|common| common == word) {
        return Vec::new();
    }

    let mut stems = ["ing", "ies", "ed", "es", "s", "e", "y"]
        .iter()
        .filter_map(|ending| word.strip_suffix(ending));
    let mut stem = stems.find(|stem| stem.len() > 3).unwrap_or(word).to_owned();
    if matches!(stem.as_bytes(), [_, _, _, .., before, last] if before == last && last.is_ascii_alphabetic())
    {
        stem.pop();
    }
    vec![stem]
}
