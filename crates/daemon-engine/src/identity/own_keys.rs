//! Finds this device's private keys in outgoing data.
//! Spec: §8.7
//!
//! A key is recognised as bytes and as the text in `identity.json`, each also in base64 and in hex.
//! This catches accidents. Any other encoding passes.

use std::fmt;

use data_encoding::HEXLOWER;
use messaging_core::b64;
use serde_json::Value;

use super::IdentityFile;

/// A piece of an encoded key. Pieces are matched singly, so that a line break inside a key hides
/// only one.
type EncodedKeyFragment = [u8; PIECE];
const PIECE: usize = 16;
/// The stride of a search. Wherever a piece starts, it contains a whole aligned word.
const WORD: usize = 8;

/// The encodings of a device's private keys. The default value finds nothing.
#[derive(Clone, Default)]
pub struct PrivateKeyScanner {
    /// Sorted.
    pieces: Vec<EncodedKeyFragment>,
    /// A Bloom filter of the pieces' words, with one hash.
    filter: Vec<u64>,
}

impl PrivateKeyScanner {
    /// Collects every private key of the file.
    #[must_use]
    pub fn of(file: &IdentityFile) -> Self {
        let seeds = file.xwing.values().map(|key| key.seed()).chain([file.identity.signing.seed()]);
        let keys = file.secrets().map(|secret| secret.to_bytes()).chain(seeds);

        let mut key_fragments = Vec::<EncodedKeyFragment>::new();
        for key in keys {
            let text = b64::encode(key.as_slice());
            for form in [key.as_slice(), text.as_bytes()].into_iter().flat_map(encodings) {
                key_fragments.extend(form.as_chunks().0.iter().chain(form.last_chunk()));
            }
        }
        key_fragments.sort_unstable();
        key_fragments.dedup();

        let mut filter = vec![0; 1 << 12];
        let words = key_fragments.iter().flat_map(|piece| piece.windows(WORD).take(WORD));
        for (index, bit) in words.filter_map(<[u8]>::first_chunk).map(filter_position) {
            filter[index] |= bit;
        }
        Self { pieces: key_fragments, filter }
    }

    /// Whether `bytes` contain a key. Cost: linear.
    #[must_use]
    pub fn contains_key(&self, bytes: &[u8]) -> bool {
        self.match_offsets(bytes).next().is_some()
    }

    /// Whether any string or member name contains a key. A `raw` member is also decoded.
    pub(crate) fn json_contains_key(&self, value: &Value) -> bool {
        let is_in_raw =
            |raw: &str| b64::decode_standard(raw).is_ok_and(|bytes| self.contains_key(&bytes));
        match value {
            Value::String(text) => self.contains_key(text.as_bytes()),
            Value::Array(items) => items.iter().any(|item| self.json_contains_key(item)),
            Value::Object(members) => members.iter().any(|(name, value)| {
                self.contains_key(name.as_bytes())
                    || self.json_contains_key(value)
                    || (name == "raw" && value.as_str().is_some_and(is_in_raw))
            }),
            _ => false,
        }
    }

    /// Overwrites each word that holds part of a key with asterisks. Lengths stay as they are.
    pub(crate) fn mask(&self, value: &mut Value) {
        let is_encoded = |byte: &&mut u8| byte.is_ascii_alphanumeric() || b"+/-_".contains(byte);
        match value {
            Value::String(text) => {
                let mut bytes = text.clone().into_bytes();
                for start in self.match_offsets(text.as_bytes()) {
                    let (before, after) = bytes.split_at_mut(start);
                    let preceding_bytes = before.iter_mut().rev().take_while(is_encoded);
                    let word = preceding_bytes.chain(after.iter_mut().take_while(is_encoded));
                    for byte in word {
                        *byte = b'*';
                    }
                }
                *text = String::from_utf8_lossy(&bytes).into_owned();
            }
            Value::Array(items) => {
                for item in items.iter_mut() {
                    self.mask(item);
                }
            }
            Value::Object(members) => {
                for value in members.values_mut() {
                    self.mask(value);
                }
            }
            _ => {}
        }
    }

    /// Lists the offsets at which a piece starts.
    fn match_offsets(&self, bytes: &[u8]) -> impl Iterator<Item = usize> {
        let may_match = |word: &[u8; WORD]| {
            let (index, bit) = filter_position(word);
            self.filter.get(index).is_some_and(|bits| bits & bit != 0)
        };
        let is_key_fragment = |start: &usize| {
            bytes[*start..]
                .first_chunk()
                .is_some_and(|piece| self.pieces.binary_search(piece).is_ok())
        };
        let words = bytes.as_chunks().0.iter().enumerate().filter(move |(_, word)| may_match(word));
        words
            .flat_map(|(at, _)| (at * WORD).saturating_sub(WORD - 1)..=at * WORD)
            .filter(is_key_fragment)
    }
}

impl fmt::Debug for PrivateKeyScanner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("OwnKeys")
    }
}

/// Lists `bytes` as they are, in hex, and in base64 from each of three offsets, because the text
/// before them shifts their encoding.
fn encodings(bytes: &[u8]) -> Vec<Vec<u8>> {
    let hex = HEXLOWER.encode(bytes);
    let mut forms = vec![bytes.to_vec(), hex.to_uppercase().into(), hex.into()];
    for offset in 0..3 {
        let groups = bytes[offset..].as_chunks::<3>().0.as_flattened();
        forms.extend([b64::encode(groups).into(), b64::encode_standard(groups).into()]);
    }
    forms
}

/// Returns a word's place in the filter, by Fibonacci hashing.
fn filter_position(word: &[u8; WORD]) -> (usize, u64) {
    let hash = u64::from_le_bytes(*word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((hash >> 52) as usize, 1 << ((hash >> 46) & 63))
}

#[cfg(test)]
mod tests {
    use messaging_core::testing::SeededRandom;
    use serde_json::json;

    use super::*;

    /// Encodes bytes as common tools do, with their line breaks.
    fn as_tools_print(bytes: &[u8]) -> [String; 4] {
        let hex = HEXLOWER.encode(bytes);
        let wrap = |text: String, width| {
            let lines: Vec<_> =
                text.as_bytes().chunks(width).map(String::from_utf8_lossy).collect();
            lines.join("\n")
        };
        [
            wrap(b64::encode_standard(bytes), 76),
            b64::encode(bytes),
            hex.to_uppercase(),
            wrap(hex, 60),
        ]
    }

    #[test]
    fn every_key_is_found_and_masked_in_every_encoding_at_every_offset() {
        let file = crate::identity::tests::file();
        let keys = PrivateKeyScanner::of(&file);
        let stored = file.to_value();
        for at in [
            "/signingKey",
            "/encKey",
            "/retained/1/encKey",
            "/pending/encKey",
            "/xwingKey",
            "/retained/0/xwingKey",
        ] {
            let text = stored.pointer(at).unwrap().as_str().unwrap();
            for key in [text.as_bytes().to_vec(), b64::decode(text).unwrap()] {
                for offset in 0..60 {
                    let bytes = [&vec![b' '; offset], &key[..], b" end"].concat();
                    assert!(keys.contains_key(&bytes));
                    for printed in as_tools_print(&bytes) {
                        let mut value = json!({"text": [format!("Here: {printed}.")]});
                        assert!(keys.json_contains_key(&value), "{at} {offset}");
                        let attached = b64::encode_standard(printed.as_bytes());
                        assert!(keys.json_contains_key(&json!({"raw": attached})), "{at} {offset}");
                        keys.mask(&mut value);
                        assert!(
                            !keys.json_contains_key(&value) && value.to_string().contains("Here: ")
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn public_keys_and_another_devices_keys_pass() {
        let file = crate::identity::tests::file();
        let keys = PrivateKeyScanner::of(&file);
        assert!(!keys.json_contains_key(&json!([file.machine(), file.identity.enc.public()])));
        assert!(
            !keys.json_contains_key(&IdentityFile::generate(&mut SeededRandom::new(9)).to_value())
        );
        assert!(!PrivateKeyScanner::default().json_contains_key(&file.to_value()));
    }
}
