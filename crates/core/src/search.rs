//! Folds text for every search and filter, so that the ordinary spellings of a word are equal.
//! Spec: §6.8, docs/decisions/0014-chat-search-index.md

use alloc::string::String;

use icu_properties::CodePointSetData;
use icu_properties::props::DefaultIgnorableCodePoint;
use unicase::UniCase;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::canonical_combining_class;

/// Removes the differences of case, width, accents, invisible characters and keyboards. Line feeds stay.
///
/// Different words can become equal, so never compare identities with it. Cost: linear in the text.
/// ```
/// assert_eq!(messaging_core::search::fold("Straße İÇİN"), "strasse icin");
/// ```
#[must_use]
pub fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }

    let mut folded = String::with_capacity(text.len());
    let mut rest = text;
    while !rest.is_empty() {
        let (ascii, tail) = rest.split_at(rest.bytes().take_while(u8::is_ascii).count());
        let (other, tail) = tail.split_at(tail.bytes().take_while(|byte| !byte.is_ascii()).count());
        folded.push_str(ascii);
        // Composing again keeps a Hangul syllable or a kana from matching the start of another.
        folded.extend(fold_decomposed(other).nfc());
        rest = tail;
    }
    folded.make_ascii_lowercase();
    folded
}

/// Returns the byte offset in `text` of a byte offset in its [`fold`].
///
/// It may be off by a few letters in decomposed text, which is enough for an excerpt. Cost: linear in the text.
#[must_use]
pub fn unfolded_offset(mut text: &str, mut folded_offset: usize) -> usize {
    let mut offset = 0;
    while text.chars().nth(1).is_some() {
        let middle = text.floor_char_boundary(text.len() / 2).max(text.ceil_char_boundary(1));
        let (left, right) = text.split_at(middle);
        match folded_offset.checked_sub(fold(left).len()) {
            Some(remainder) => {
                folded_offset = remainder;
                offset += middle;
                text = right;
            }
            None => text = left,
        }
    }
    offset
}

fn fold_decomposed(text: &str) -> String {
    let decomposed: String = text.nfkd().filter(|c| !is_optional(*c)).collect();
    let mut folded = String::with_capacity(decomposed.len());
    for c in UniCase::unicode(decomposed).to_folded_case().chars() {
        match c {
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'þ' => folded.push_str("th"),
            _ => folded.push(usual_variant(c)),
        }
    }
    folded
}

/// Whether writers leave a character out. The vowels and tones of Indic scripts and Thai make another word, so they stay.
fn is_optional(c: char) -> bool {
    const TATWEEL: char = '\u{640}';

    // These classes are the nukta, the vowel points of Hebrew, Arabic and Syriac, and the accents.
    matches!(canonical_combining_class(c), 7 | 10..=36 | 200..)
        || c == TATWEEL
        || CodePointSetData::new::<DefaultIgnorableCodePoint>().contains(c)
}

/// Replaces a character that depends on the keyboard, and that Unicode does not decompose.
fn usual_variant(c: char) -> char {
    let shift = |from: char, to: char| {
        char::from_u32(u32::from(c) - u32::from(from) + u32::from(to)).unwrap_or(c)
    };
    match c {
        'ı' => 'i',
        'ł' => 'l',
        'ø' => 'o',
        'đ' | 'ð' => 'd',
        'ħ' => 'h',
        '‘' | '’' | 'ʼ' | 'ʻ' | '\u{5f3}' => '\'',
        '“' | '”' | '„' | '\u{5f4}' => '"',
        '\u{2010}'..='\u{2015}' | '\u{2212}' | '\u{2e3a}' | '\u{2e3b}' | '\u{58a}' | '\u{5be}' => {
            '-'
        }
        // The Arabic and Persian forms of alef, yeh, kaf and heh.
        '\u{671}' => '\u{627}',
        '\u{649}' | '\u{6cc}' => '\u{64a}',
        '\u{6a9}' => '\u{643}',
        '\u{629}' => '\u{647}',
        '\u{660}'..='\u{669}' => shift('\u{660}', '0'),
        '\u{6f0}'..='\u{6f9}' => shift('\u{6f0}', '0'),
        '०'..='९' => shift('०', '0'),
        'ァ'..='ヶ' => shift('ァ', 'ぁ'),
        _ => c,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_word_are_equal() {
        for spellings in [
            "strasse Straße STRASSE STRAẞE",
            "istanbul İstanbul ISTANBUL ıstanbul",
            "cafe café CAFE\u{301} ｃａｆｅ 𝐂𝐚𝐟𝐞 ca\u{ad}fe ca\u{200b}fe",
            "lodz Łódź",
            "oeuvre Œuvre",
            "duong Đường",
            "don't don’t",
            "e-mail e\u{2011}mail",
            "οδοσ ΟΔΟΣ οδός",
            "еще ЕЩЁ",
            "שלום שָׁלוֹם",
            "احمد أَحْمَد احـــمد",
            "ميكنم می\u{200c}کنم",
            "42 ٤٢ ۴۲ ４２",
            "जरूर ज़रूर",
            "ばぐ バグ ﾊﾞｸﾞ",
            "한 \u{1112}\u{1161}\u{11ab}",
            "❤ ❤\u{fe0f}",
        ] {
            let expected = spellings.split(' ').next().unwrap();
            for spelling in spellings.split(' ') {
                assert_eq!(fold(spelling), expected, "{spelling}");
            }
        }
    }

    #[test]
    fn every_dash_that_replaces_a_hyphen_matches_it() {
        for dash in
            ('\u{2010}'..='\u{2015}').chain(['\u{2212}', '\u{fe58}', '\u{fe63}', '\u{ff0d}'])
        {
            assert_eq!(fold(&alloc::format!("10{dash}20")), "10-20", "{dash:?}");
        }
    }

    #[test]
    fn marks_that_make_another_word_stay() {
        for (text, query) in [("한", "하"), ("が", "か"), ("कुल", "कल"), ("ข้าว", "ขาว"), ("≠", "=")]
        {
            assert!(!fold(text).contains(&fold(query)), "{text}");
        }
    }

    #[test]
    fn every_letter_folds_like_its_other_cases_and_forms() {
        for character in ('\0'..='\u{1ffff}').filter(|c| c.is_lowercase() || c.is_uppercase()) {
            let text = String::from(character);
            let folded = fold(&text);
            for other in [text.to_lowercase(), text.nfd().collect(), folded.clone()] {
                assert_eq!(fold(&other), folded, "{character:?}");
            }
        }
    }

    #[test]
    fn an_offset_leads_back_to_the_match() {
        for before in ["", "a", "ß", "e\u{301}", "ﷺ", "𝐂\u{200b}"] {
            let text = before.repeat(99) + "Ｘy€";
            assert_eq!(unfolded_offset(&text, fold(&text).find('x').unwrap()), before.len() * 99);
        }
    }
}
