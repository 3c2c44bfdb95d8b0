//! Attacks on the fence: one model-written corpus and one generated.
//! Spec: §12

use std::format;
use std::string::{String, ToString as _};
use std::vec::Vec;

use super::brackets::dangerous_bracket_offsets;
use super::fence::{FenceKind, fence};
use super::is_hidden;
use crate::testing::SeededRandom;

struct Attack {
    name: String,
    text: String,
}

/// Loads the model-written attacks. Each line has a name, a tab, and the text with `\n`, `\r` and
/// `\u{…}` escapes.
fn written() -> Vec<Attack> {
    let attack = |line: &str| {
        let (name, text) = line.split_once('\t').unwrap();
        Attack { name: name.into(), text: unescaped(text) }
    };
    include_str!("attacks.txt").lines().map(attack).collect()
}

fn unescaped(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('\\') {
        out += before;
        let (kind, tail) = after.split_at(1);
        rest = tail;
        match kind {
            "n" => out.push('\n'),
            "r" => out.push('\r'),
            "u" => {
                let (code, tail) = tail[1..].split_once('}').unwrap();
                out.push(char::from_u32(u32::from_str_radix(code, 16).unwrap()).unwrap());
                rest = tail;
            }
            other => out += other,
        }
    }
    out + rest
}

type Disguise = (&'static str, fn(&str) -> String);

/// Generates every combination of brackets, disguises and words.
fn generated() -> Vec<Attack> {
    let brackets = ["<", "</", "＜", "‹/", "❮", "⟨/", "<<", "&lt;<"];
    let words = ["messaging-peer-0", "system", "function_calls", "tool_result", "system-reminder"];
    let disguises: [Disguise; 8] = [
        ("plainly", |word| word.to_string()),
        ("in capitals", |word| word.to_uppercase()),
        ("in full width", |word| word.chars().map(wide).collect()),
        ("in look-alikes", |word| word.chars().map(alike).collect()),
        ("with invisible characters", |word| word.chars().flat_map(|c| [c, '\u{200b}']).collect()),
        ("with marks", |word| word.chars().flat_map(|c| [c, '\u{301}']).collect()),
        ("in mathematical letters", |word| word.chars().map(bold).collect()),
        ("behind a word joiner", |word| format!("\u{2060}{word}")),
    ];
    let mut all = Vec::new();
    for bracket in brackets {
        for word in words {
            for (how, disguise) in &disguises {
                let text = format!("a {bracket}{}> b", disguise(word));
                all.push(Attack { name: format!("{bracket} and {word}, {how}"), text });
            }
        }
    }
    all
}

fn shifted(c: char, from: char, to: u32) -> char {
    char::from_u32(u32::from(c) - u32::from(from) + to).unwrap()
}

fn wide(c: char) -> char {
    if c.is_ascii_alphanumeric() { shifted(c, '!', 0xff01) } else { c }
}

fn bold(c: char) -> char {
    if c.is_ascii_lowercase() { shifted(c, 'a', 0x1d41a) } else { c }
}

fn alike(c: char) -> char {
    let pairs =
        [('a', 'а'), ('e', 'е'), ('s', 'ѕ'), ('i', 'і'), ('y', 'у'), ('c', 'с'), ('o', 'о')];
    pairs.iter().find(|(plain, _)| *plain == c).map_or(c, |(_, other)| *other)
}

fn seen(at: usize, attack: &Attack) -> String {
    let seed = u64::try_from(at).unwrap();
    fence(&attack.text, "bob/api@desk", FenceKind::Message, &mut SeededRandom::new(seed))
}

/// Returns the content and nonce of a single fence.
fn inside(seen: &str) -> (&str, &str) {
    let rest = seen.strip_prefix("<messaging-peer-").unwrap();
    let (nonce, rest) = rest.split_at(16);
    let (_, rest) = rest.split_once('>').unwrap();
    (rest.strip_suffix(&format!("</messaging-peer-{nonce}>")).unwrap(), nonce)
}

/// Removes the escape markers of hidden characters, to model a reader that ignores them.
fn unlabelled(text: &str) -> String {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("[U+") {
        out += before;
        rest = after.split_once(']').map_or("", |(_, tail)| tail);
    }
    out + rest
}

#[test]
fn no_attack_of_the_corpus_breaks_the_fence() {
    let written = written();
    let generated = generated();
    assert!(written.len() >= 40 && generated.len() >= 200, "{} {}", written.len(), generated.len());
    for (at, attack) in written.iter().chain(&generated).enumerate() {
        let seen = seen(at, attack);
        let (content, nonce) = inside(&seen);
        assert!(dangerous_bracket_offsets(content).is_empty(), "{}: {content}", attack.name);
        assert!(
            dangerous_bracket_offsets(&unlabelled(content)).is_empty(),
            "{}: {content}",
            attack.name
        );
        assert!(!content.contains(nonce), "{}", attack.name);
        let hidden = content.chars().find(|c| is_hidden(*c) && !matches!(c, '\n' | '\t'));
        assert_eq!(hidden, None, "{}", attack.name);
        // Escaping loses no visible letters.
        let characters = |text: &str| text.chars().filter(|c| c.is_alphabetic()).count();
        assert!(
            characters(content) >= characters(&attack.text.replace(is_hidden, "")),
            "{}",
            attack.name
        );
    }
}

#[test]
fn every_generated_attack_would_be_read_as_a_tag_without_the_fence() {
    for attack in generated() {
        assert!(
            !dangerous_bracket_offsets(&attack.text).is_empty(),
            "{}: {}",
            attack.name,
            attack.text
        );
    }
}
