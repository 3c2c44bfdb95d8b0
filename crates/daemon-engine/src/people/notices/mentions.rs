//! Finds the `@name` that a reader would take for a mention.
//! Spec: §6.8
//!
//! Names are ASCII, so a letter of another script ends one, as in `@bobさん`.

use messaging_core::search::fold;
use pulldown_cmark::{CodeBlockKind, Event, Parser, Tag};

const EMPHASIS: [char; 3] = ['*', '_', '~'];

/// Whether `text` mentions the lowercase `name`, outside code and web addresses.
pub(crate) fn mentions(text: &str, name: &str) -> bool {
    if !text.contains(['@', '＠', '﹫']) || !fold(text).contains(name) {
        return false;
    }

    // A dash ends a name, but would be folded to a hyphen, which does not.
    let prose = fold(&without_code(text).replace(['‒', '–', '—', '―', '⸺', '⸻'], " "));
    let ends_address =
        |c: char| !(c.is_ascii_graphic() || c.is_lowercase()) || "()[]<>\",|".contains(c);
    prose.split(ends_address).any(|word| {
        let word = word.split_once("://").map_or(word, |(before_address, _)| before_address);
        word.match_indices('@').any(|(at, _)| {
            let after_name = word[at + 1..].trim_start_matches('*').strip_prefix(name);
            after_name.is_some_and(ends_name) && starts_mention(&word[..at])
        })
    })
}

/// Replaces code with a space. Indented text stays, because people also indent sentences.
fn without_code(text: &str) -> String {
    let mut prose = String::new();
    let mut position = 0;
    let mut code_tag_start = None;
    for (event, mut range) in Parser::new(text).into_offset_iter() {
        match event {
            Event::Code(_) | Event::Start(Tag::CodeBlock(CodeBlockKind::Fenced(_))) => {}
            Event::Start(Tag::HtmlBlock) if text[range.clone()].starts_with("<pre") => {}
            Event::InlineHtml(tag) if &*tag == "</code>" => {
                range.start = code_tag_start.take().unwrap_or(range.start);
            }
            Event::InlineHtml(tag) if tag.starts_with("<code") => {
                code_tag_start = Some(range.start);
                continue;
            }
            _ => continue,
        }
        prose.extend([text.get(position..range.start).unwrap_or_default(), " "]);
        position = range.end;
    }
    prose + &text[position..]
}

/// Whether an `@` after this text is no part of an email address, a device's address, a path or an option.
fn starts_mention(before: &str) -> bool {
    let before = before.trim_end_matches(EMPHASIS);
    match before.strip_suffix('/') {
        // `@al/@bob` lists two people.
        Some(list) => list.trim_start_matches(EMPHASIS).starts_with('@'),
        None => !before.ends_with(|c: char| c.is_alphanumeric() || "@=\\$".contains(c)),
    }
}

/// Whether this text does not make the name before it a longer name, an agent, a host or a package.
fn ends_name(after: &str) -> bool {
    let rest = after.strip_prefix(['-', '.', '/', '@']).unwrap_or(after).trim_start_matches('_');
    !rest.starts_with(|c: char| c.is_ascii_alphanumeric()) && !after.starts_with("/*")
}

#[cfg(test)]
mod tests {
    use super::mentions;

    #[test]
    fn mentions_are_found_in_any_language_and_markup() {
        let texts = "@bob¦hi @Bob, look¦ask @bob.¦(@bob)¦x\n@bob's turn¦@bob’s¦@bob...ok¦@bob…ok¦@bob--look¦\
            @bob—look¦@bob- look¦-@bob¦done.@bob¦cc:@bob¦@al/@bob¦@bob/@al¦@al,@bob¦¿@bob?¦«@bob»¦👋@bob👋¦\
            请@bob看一下¦@bobさん¦＠ｂｏｂ¦@bob님¦ถึง@bobครับ¦و@bob¦ל-@bob¦@bobу¦@Böb¦@\u{2068}bob\u{2069}¦\
            _@bob_¦**@bob**¦@**bob**¦<@bob>¦<b>@bob</b>¦> @bob¦|@bob|¦    @bob¦`x`@bob¦it`s @bob¦\
            [@bob](https://x.example)¦https://x.example，@bob¦@bob:https://x.example¦```\nx\n```\n@bob";
        for text in texts.split('¦') {
            assert!(mentions(text, "bob"), "{text}");
        }
    }

    #[test]
    fn longer_names_addresses_and_code_are_no_mentions() {
        let texts = "bob¦@¦@ bob¦@bobby¦@bobé¦@bob\u{ad}by¦@bob-2¦@bob_2¦@bob/api¦@bob/*¦@bob.org¦al@bob¦al_@bob¦\
            jose\u{301}@bob¦иван@bob¦用户@bob.org¦@bob@x.example¦@@bob¦\\@bob¦--data=@bob¦x.example/@bob¦\
            https://x.example/?@bob¦[x](https://x.example#@bob)¦`@bob`¦``a ` @bob``¦```java\n@Bob\n```¦\
            ~~~\r\n@bob¦> ```\n> @bob\n> ```¦a <code>@bob</code>¦<pre>\n@bob\n</pre>";
        for text in texts.split('¦') {
            assert!(!mentions(text, "bob"), "{text}");
        }
    }
}
