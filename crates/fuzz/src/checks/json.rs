//! Compares strict JSON with `serde_json`, and canonical JSON with `serde_jcs`.

use messaging_core::envelope::Written;
use messaging_core::limits::JSON_DEPTH;
use messaging_core::{jcs, json};
use serde_json::Value;

/// The strict reader returns what `serde_json` returns, unless depth, a number or a duplicate member forbids the text.
pub(super) fn strict(input: &[u8]) -> bool {
    let expected = serde_json::from_slice::<Value>(input)
        .ok()
        .filter(|value| within_limits(value, JSON_DEPTH) && !has_duplicates(input, value));
    let parsed = json::parse(input, input.len()).ok();
    assert_eq!(parsed, expected);
    let Some(value) = parsed else { return false };
    assert!(json::parse(input, input.len() - 1).is_err());
    assert_eq!(json::parse(json::print(&value).as_bytes(), usize::MAX).ok(), Some(value));
    true
}

/// The writer agrees with `serde_jcs`, and the recogniser accepts only what the writer would write.
pub(super) fn canonical(input: &[u8]) -> bool {
    let recognised = str::from_utf8(input).ok().and_then(Written::recognise).is_some();
    let Ok(value) = serde_json::from_slice::<Value>(input) else {
        assert!(!recognised);
        return false;
    };
    let written = jcs::canonical(&value).ok();
    assert_eq!(written.is_some(), within_limits(&value, JSON_DEPTH));
    assert_eq!(written.is_some(), json::check(&value).is_ok());
    assert!(!recognised || written.as_ref().is_some_and(|text| text.as_bytes() == input));
    let Some(written) = written else { return false };
    assert_eq!(written.as_str(), serde_jcs::to_string(&value).unwrap());
    let reread = json::parse(written.as_bytes(), usize::MAX).unwrap();
    assert_eq!(jcs::canonical(&reread).unwrap(), written);
    if let Some(mut members) = value.as_object().cloned() {
        members.remove("sig");
        let unsigned = jcs::canonical_without(&value, "sig").unwrap();
        assert_eq!(unsigned.as_str(), serde_jcs::to_string(&members).unwrap());
    }
    true
}

fn within_limits(value: &Value, depth: usize) -> bool {
    match value {
        Value::Number(number) => number.as_f64().unwrap().abs() < 2_f64.powi(53),
        Value::Array(items) => depth > 0 && items.iter().all(|v| within_limits(v, depth - 1)),
        Value::Object(members) => {
            depth > 0 && members.values().all(|v| within_limits(v, depth - 1))
        }
        _ => true,
    }
}

/// Whether `value` has fewer members than `text`, from which `serde_json` read it.
fn has_duplicates(text: &[u8], value: &Value) -> bool {
    members(text) > members(value.to_string().as_bytes())
}

/// Counts the colons outside strings.
fn members(text: &[u8]) -> usize {
    let mut count = 0;
    let mut quoted = false;
    let mut bytes = text.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => quoted = !quoted,
            b':' if !quoted => count += 1,
            _ => {}
        }
    }
    count
}
