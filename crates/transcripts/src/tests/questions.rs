//! What a question quotes, and which questions are about the same line.

use proptest::prelude::*;

use super::computer::ComputerFixture;
use super::seeded;
use crate::{ChangedLines, CodeQuestion, CodeReference, LineRange, QuestionSubject};

fn lines(first: usize, last: usize) -> LineRange {
    LineRange { path: "a.py".to_owned(), first, last }
}

fn quote_of(line: &str) -> Option<String> {
    ChangedLines::of_text(line, &lines(1, 1)).quote().map(str::to_owned)
}

proptest! {
    #![proptest_config(seeded(300))]

    #[test]
    fn splitting_a_question_hides_none_of_it(words in "[a> (\n]{0,12}", quote in proptest::option::of("[a> (,)]{1,8}")) {
        let reference = CodeReference { repository: "shop".to_owned(), lines: Some(lines(4, 4)), commit: "3f2a9c1".to_owned() };
        let sent = CodeQuestion { words: &words, quote: quote.as_deref(), reference: Some(reference) };
        let text = sent.to_string();

        let received = CodeQuestion::parse(&text);
        prop_assert_eq!(received.to_string(), text.clone());
        prop_assert!(quote.is_none() || received == sent);
    }

    #[test]
    fn no_password_of_a_command_is_quoted(command in "(mysql -p|curl -u ada:|curl --user ada:|login [A-Z][0-9])", value in "[a-z]{6,12}") {
        prop_assert_eq!(quote_of(&format!("{command}{value} prod")), None);
    }

    #[test]
    fn no_assigned_secret_is_quoted(name in "(DB_PASSWORD|apiKey|client_secret|token)", sign in "( = |=|: )", mark in "['\"`]?", value in "[a-z]{4,12}", end in "(| # \\(prod\\)| # see\\(it\\)|\\(x)") {
        prop_assert_eq!(quote_of(&format!("{name}{sign}{mark}{value}{mark}{end}")), None);
    }
}

#[test]
fn only_a_short_line_without_a_secret_is_quoted() {
    assert_eq!(quote_of("\treturn cache.get(key)\r").as_deref(), Some("return cache.get(key)"));
    assert_eq!(quote_of(&"é".repeat(200)), Some("é".repeat(200)));
    for line in [
        &"é".repeat(201),
        "}",
        "connect('postgres://a:hunter22@db')",
        "x = f('9f86d081884c7d659a2feaa0c')",
        "a\u{1b}[2J",
    ] {
        assert_eq!(quote_of(line), None, "{line}");
    }

    let encrypted =
        ChangedLines { is_filtered: true, ..ChangedLines::of_text("limit = 5", &lines(1, 1)) };
    assert_eq!(encrypted.quote(), None);
}

#[test]
fn a_question_is_about_a_line_by_its_number_in_the_commit_or_by_a_unique_quote() {
    let texts = ["limit = 5", "retry()", "retry()"];
    let computer = ComputerFixture::new();
    computer.commit_file("a.py", &texts.join("\n"), "Add");

    for number in 1..=3 {
        let change = computer.history(&format!("a.py:{number}")).unwrap().changes.remove(0);
        let subject = QuestionSubject::of(&computer.repository(), &change).unwrap();
        for (asked, quote) in (1..).zip(texts) {
            for difference in ["none", "quote", "commit", "path", "repository"] {
                let mut reference =
                    CodeReference { lines: Some(lines(asked, asked)), ..subject.reference.clone() };
                match difference {
                    "commit" => reference.commit = "3f2a9c1".to_owned(),
                    "path" => reference.lines.as_mut().unwrap().path = "b.py".to_owned(),
                    "repository" => {
                        (reference.repository, reference.commit) =
                            ("other".to_owned(), "3f2a9c1".to_owned())
                    }
                    _ => {}
                }

                let quote = if difference == "quote" { texts[0] } else { quote };
                let question =
                    CodeQuestion { words: "Why?", quote: Some(quote), reference: Some(reference) };
                let expected = asked == number
                    && (["none", "quote"].contains(&difference)
                        || (difference == "commit" && number == 1));
                assert_eq!(
                    subject.is_subject_of(&question),
                    expected,
                    "{number} {asked} {difference}"
                );
            }
        }
    }
}
