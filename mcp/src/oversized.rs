//! Refuses a line that the server would drop without an answer: one that is too long, or that its parser rejects.
//! Spec: §11

use messaging_ipc::request::RequestIdScanner;
use serde_json::{Value, json};

/// The longest line that a host may send, in bytes. The largest message fits even if JSON escapes each of its bytes.
pub(crate) const LINE_BYTES: usize = 4 * 1_024 * 1_024;
/// JSON-RPC's "Invalid Request".
const INVALID_REQUEST: i32 = -32_600;

/// A line that is being discarded. It is scanned for the request's id, because a host waits for an answer with that id
/// and some hosts write it last.
#[derive(Debug, Default)]
pub(crate) struct OversizedLineScanner {
    id: RequestIdScanner,
    refused: bool,
}

impl OversizedLineScanner {
    /// Discards the next bytes of the line. Returns the error response once: as soon as the id is known, or else when
    /// the line `ends`.
    pub(crate) fn discard(&mut self, bytes: &[u8], ends: bool) -> Option<Vec<u8>> {
        if self.refused {
            return None;
        }
        let id = self.id.scan(bytes).or(ends.then_some(Value::Null))?;
        self.refused = true;
        let message =
            format!("too_large: the request is longer than {LINE_BYTES} bytes and was not run");
        Some(error_line(&id, &message))
    }
}

/// Returns the error response for a request that is JSON, but which the server's parser rejects.
pub(crate) fn refuse_unreadable(line: &[u8]) -> Option<Vec<u8>> {
    // Skipping a value checks neither its depth nor the contents of its strings and numbers.
    if serde_json::from_slice::<Value>(line).is_ok()
        || serde_json::from_slice::<serde::de::IgnoredAny>(line).is_err()
    {
        return None;
    }
    let id = RequestIdScanner::default().scan(line)?;
    let message = "invalid_request: the request has 128 or more levels, half of a surrogate pair or too large a number, and was not run";
    Some(error_line(&id, message))
}

fn error_line(id: &Value, message: &str) -> Vec<u8> {
    let error = json!({ "code": INVALID_REQUEST, "message": message });
    format!("{}\n", json!({ "jsonrpc": "2.0", "id": id, "error": error })).into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_refusal_comes_once_and_has_the_requests_id_wherever_that_is() {
        for (line, id) in [
            (r#"{"id":7,"params":{"id":8}}"#, json!(7)),
            (r#"{"params":{"id":8,"a":["}\",\"id\":9,\\"]}, "id" : "a,}" }"#, json!("a,}")),
            (r#"{"method":"x","params":{"id":8}}"#, Value::Null),
            (r#"{"id":[1]}"#, Value::Null),
            ("]]}not json", Value::Null),
        ] {
            for size in 1..=line.len() {
                let mut oversized = OversizedLineScanner::default();
                let chunks = line.as_bytes().chunks(size).map(|chunk| (chunk, false));
                let answers: Vec<Value> = chunks
                    .chain([(&b"\n"[..], true)])
                    .filter_map(|(chunk, ends)| oversized.discard(chunk, ends))
                    .map(|answer| serde_json::from_slice(&answer).unwrap())
                    .collect();
                assert_eq!((answers.len(), &answers[0]["id"]), (1, &id), "{line}");
            }
        }
    }
}
