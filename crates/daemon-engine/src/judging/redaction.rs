//! Replaces the passages that a judge quotes in a message's text.
//! Spec: §11 "Pre-filter and judge"

use messaging_core::code::Code;
use messaging_core::ids::Ulid;
use messaging_core::json;
use messaging_core::limits::PLAINTEXT_BYTES;
use messaging_core::payload::MessagePayload;
use messaging_store::{StoreError, StoreTx};
use serde::Deserialize;
use serde_json::Value;

use crate::clients::views;
use crate::store::held;
use crate::turn::ctx::{CallError, CallResult};

/// Stands in the place of each passage.
const MARKER: &str = "[redacted]";
/// The most passages in one verdict.
const MAX_PASSAGES: usize = 64;

#[derive(Deserialize)]
#[serde(untagged)]
enum QuotedPassage {
    Bare(String),
    Described { quote: String },
}

/// The passages that a verdict quotes. None is empty.
pub(crate) struct JudgeRedactions(pub(super) Vec<String>);

impl JudgeRedactions {
    /// Reads a verdict's `redactions`. Returns `None` unless it lists 1 to 64 passages.
    pub(super) fn parse(list: &Value) -> Option<Self> {
        let quotes = Vec::<QuotedPassage>::deserialize(list).ok()?.into_iter().map(|passage| {
            let (QuotedPassage::Bare(quote) | QuotedPassage::Described { quote }) = passage;
            quote
        });
        let quotes: Vec<_> = quotes.into_iter().collect();
        let is_valid =
            (1..=MAX_PASSAGES).contains(&quotes.len()) && !quotes.iter().any(String::is_empty);
        is_valid.then_some(Self(quotes))
    }

    /// Returns a payload with each passage replaced in its text parts.
    ///
    /// Returns `None` if the reader might still get one: it is in no text part as quoted, or it is
    /// also in a file, a link, data or metadata. The same if the result is no valid payload.
    pub(crate) fn apply(&self, payload: &Value) -> Option<Value> {
        let mut redacted = payload.clone();
        let texts: Vec<_> = texts_of(&mut redacted).map(std::mem::take).collect();
        // `readable` decodes files, but escapes data .
        let remaining_message = &redacted["message"];
        let readable_text = views::readable_content(&redacted);
        let is_only_in_text = |quote: &String| {
            texts.iter().any(|text| text.contains(quote))
                && !readable_text.contains(quote)
                && !has_string_with(remaining_message, quote)
        };
        if !self.0.iter().all(is_only_in_text) {
            return None;
        }

        for (emptied, text) in texts_of(&mut redacted).zip(&texts) {
            *emptied = self.replace_in(text);
        }
        let is_valid = redacted.to_string().len() <= PLAINTEXT_BYTES
            && json::decode::<MessagePayload>(&redacted).is_ok();
        is_valid.then_some(redacted)
    }

    /// Finds all passages before it replaces any, so that overlapping ones go whole.
    fn replace_in(&self, text: &str) -> String {
        let mut is_quoted = vec![false; text.len()];
        for (start, quote) in self.0.iter().flat_map(|quote| text.match_indices(quote)) {
            is_quoted[start..start + quote.len()].fill(true);
        }

        let mut result = String::new();
        for (at, character) in text.char_indices() {
            if !is_quoted[at] {
                result.push(character);
            } else if at == 0 || !is_quoted[at - 1] {
                result.push_str(MARKER);
            }
        }
        result
    }
}

/// Removes from a held request the passages that the judge proposed.
///
/// Errors: `invalid_request` if there are none, or one would remain. Nothing changes then.
pub(crate) fn redact_request(tx: &mut StoreTx<'_>, id: &Ulid) -> CallResult<()> {
    let refusal = |why| CallError::refused(Code::InvalidRequest, why);
    let request = held::by_id(tx, id)?.and_then(|row| Some((row.shown.clone()?.redactions, row)));
    let (passages, row) = request
        .filter(|(passages, _)| !passages.is_empty())
        .ok_or_else(|| refusal("the judge proposed no redactions for that request"))?;

    let (_, payload) = held::contents(tx, &row)?.ok_or(StoreError::Corrupt)?;
    let redacted = JudgeRedactions(passages).apply(&payload).ok_or_else(|| {
        refusal(
            "a passage is not in the text, or is also in a file, a link or data; the request \
             still waits",
        )
    })?;
    Ok(held::set_payload(tx, &row, &redacted)?)
}

fn has_string_with(value: &Value, quote: &str) -> bool {
    match value {
        Value::String(text) => text.contains(quote),
        Value::Array(items) => items.iter().any(|item| has_string_with(item, quote)),
        Value::Object(members) => members
            .iter()
            .any(|(name, member)| name.contains(quote) || has_string_with(member, quote)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn texts_of(payload: &mut Value) -> impl Iterator<Item = &mut String> {
    let parts = payload.pointer_mut("/message/parts").and_then(Value::as_array_mut);
    parts.into_iter().flatten().filter_map(|part| match part.get_mut("text")? {
        Value::String(text) => Some(text),
        _ => None,
    })
}
